/*
 * meerkat/upgrade.h - packing for `meerkatctl upgrade` and `plugin reload`
 */
#ifndef MK_UPGRADE_H
#define MK_UPGRADE_H

#include <meerkat/pack.h>

MK_BEGIN_DECLS

/*
 * True: p is for the process or the reloaded plugin that replaces this one, and this node changes nothing in
 * between. False: it is for another node, which may use it much later. So pack a copy of stored rows only if
 * this is true.
 */
MK_API bool mk_pack_is_for_upgrade(const struct mk_pack *p);

/*
 * `plugin reload` packs the plugin's slots, ends them, and unpacks them for the new instances.
 * In between, this is true. The fini of a slot with pack should then only free it, and neither say goodbye
 * nor give stanzas back. i may be NULL. Any thread.
 */
MK_API bool mk_inst_is_reloaded(const struct mk_inst *i);

MK_END_DECLS
#endif
