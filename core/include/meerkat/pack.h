/*
 * meerkat/pack.h - serialising a plugin's state for a session, account or room
 *
 * A session can move to another process, at an upgrade or to another node, without its client
 * noticing. For that, plugins serialise their slots (struct mk_slot in meerkat/slot.h), and restore
 * them in the other process.
 *
 * Fields are identified only by their order. To add one, append it and raise the slot's version. A
 * newer plugin can then read what an older one wrote, and an older one ignores the extra fields.
 */
#ifndef MK_PACK_H
#define MK_PACK_H

#include <meerkat/stanza.h>

MK_BEGIN_DECLS

struct mk_pack;                /* writes                                  */
struct mk_unpack;              /* reads                                   */

MK_API void mk_pack_int(struct mk_pack *p, int64_t v);
/* MK_STR_NONE and an empty string stay different. */
MK_API void mk_pack_str(struct mk_pack *p, struct mk_str s);
/* Writes a monotonic time so that it stays valid on a machine with another clock. 0 stays 0. */
MK_API void mk_pack_usec(struct mk_pack *p, mk_usec at);
/* These may be NULL. */
MK_API void mk_pack_jid(struct mk_pack *p, const struct mk_jid *j);
MK_API void mk_pack_elem(struct mk_pack *p, const struct mk_elem *e);
/* Includes the stanza's uid and time. */
MK_API void mk_pack_stanza(struct mk_pack *p, const struct mk_stanza *s);

/*
 * False after malformed input. The readers below return no errors: after a bad value, they all
 * return the minimum or NULL. So a plugin may read everything and check once at the end.
 */
MK_API bool mk_unpack_ok(const struct mk_unpack *u);
/* Marks the input as malformed, when one of the plugin's own checks fails. */
MK_API void mk_unpack_fail(struct mk_unpack *u);
MK_API int64_t mk_unpack_int(struct mk_unpack *u, int64_t min, int64_t max);
/* The number of things that follow, written by mk_pack_int: never more than there are bytes, so
 * memory may be allocated for them. */
MK_API uint32_t mk_unpack_count(struct mk_unpack *u);
/* Valid until unpack() returns. */
MK_API struct mk_str mk_unpack_str(struct mk_unpack *u);
MK_API mk_usec mk_unpack_usec(struct mk_unpack *u);
/* The caller owns the JID reference. The element is allocated in a. */
MK_API struct mk_jid *mk_unpack_jid(struct mk_unpack *u);
MK_API struct mk_elem *mk_unpack_elem(struct mk_unpack *u, struct mk_arena *a);
/*
 * Sealed. Several slots that kept the same stanza get the same one again. If the journal has it,
 * its record stays for as long as somebody holds a reference (mk_stanza_keep).
 */
MK_API struct mk_stanza *mk_unpack_stanza(struct mk_unpack *u);

MK_END_DECLS
#endif
