/*
 * meerkat/pack.h - what a plugin keeps of a session, an account or a room, as bytes (since 1.31)
 *
 * A session can go on in another process: in a new version of the server program, or on another
 * node. Its client notices nothing. For that, plugins write down what they keep in their slots
 * (struct mk_slot in meerkat/slot.h), and read it there.
 *
 * What is written has no names, only an order. A plugin that wants to write more adds it at the
 * end, and raises the slot's version. So a newer plugin can read what an older one wrote, and an
 * older one leaves the rest unread.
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
/* A moment of the monotonic clock, which another machine does not share. 0 stays 0. */
MK_API void mk_pack_usec(struct mk_pack *p, mk_usec at);
/* These may be NULL. */
MK_API void mk_pack_jid(struct mk_pack *p, const struct mk_jid *j);
MK_API void mk_pack_elem(struct mk_pack *p, const struct mk_elem *e);
/* With its uid and time. */
MK_API void mk_pack_stanza(struct mk_pack *p, const struct mk_stanza *s);

/*
 * Reading never goes wrong by itself: after something that can't be there, all further values
 * are the smallest number, or NULL. So a plugin may read everything, and ask once at the end.
 */
MK_API bool mk_unpack_ok(const struct mk_unpack *u);
/* For the plugin's own checks: what was read makes no sense. */
MK_API void mk_unpack_fail(struct mk_unpack *u);
MK_API int64_t mk_unpack_int(struct mk_unpack *u, int64_t min, int64_t max);
/* The number of things that follow, written by mk_pack_int: never more than there are bytes, so
 * memory may be allocated for them. */
MK_API uint32_t mk_unpack_count(struct mk_unpack *u);
/* Valid until unpack() returns. */
MK_API struct mk_str mk_unpack_str(struct mk_unpack *u);
MK_API mk_usec mk_unpack_usec(struct mk_unpack *u);
/* References of the caller's; of arena a. */
MK_API struct mk_jid *mk_unpack_jid(struct mk_unpack *u);
MK_API struct mk_elem *mk_unpack_elem(struct mk_unpack *u, struct mk_arena *a);
/*
 * Sealed. Several slots that kept the same stanza get the same one again. If the journal has it,
 * its record stays for as long as somebody holds a reference (mk_stanza_keep).
 */
MK_API struct mk_stanza *mk_unpack_stanza(struct mk_unpack *u);

MK_END_DECLS
#endif
