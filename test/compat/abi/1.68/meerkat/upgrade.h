/*
 * meerkat/upgrade.h - packing for `meerkatctl upgrade` only (since 1.60)
 */
#ifndef MK_UPGRADE_H
#define MK_UPGRADE_H

#include <meerkat/pack.h>

MK_BEGIN_DECLS

/*
 * True: p is for the process that replaces this one, and this node changes nothing in between. False:
 * it is for another node, which may use it much later. So pack a copy of stored rows only if this is true.
 */
MK_API bool mk_pack_is_for_upgrade(const struct mk_pack *p);

MK_END_DECLS
#endif
