/*
 * meerkat/fanout.h - one message to many accounts
 *
 * Each member's copy becomes rows and waits in queues, so a few messages to a large group could take all
 * memory. The core therefore journals the copies at once, but routes only as many as it has room for. The
 * rest follow in order, and their sender is read more slowly meanwhile.
 */
#ifndef MK_FANOUT_H
#define MK_FANOUT_H

#include <meerkat/hook.h>

MK_BEGIN_DECLS

/*
 * Sends the open message *s, which is from a room and to one of the n addresses, to all of them. Takes *s,
 * and borrows the addresses. If it is storable, each gets a copy with the same uid, as by mk_ev_keep and
 * mk_send_once. ev: the message that *s was made of, or NULL.
 *
 * A room's messages keep their order only if they all go this way. The room's home worker only.
 */
MK_API void mk_send_to_members(const struct mk_ev_stanza *ev, struct mk_stanza **s,
	const struct mk_jid *const *to, uint32_t n);

/* mk_send_to for one of many recipients of s, which has no 'to'. It may wait as a room's copy does, and then
 * all that follows from the same home waits behind it. Only on the worker of home, a bare address. */
MK_API void mk_send_paced(const struct mk_jid *home, struct mk_stanza *s, const struct mk_jid *to);
/* The same for a caller with a queue of its own. False: nothing is sent, so try again later. Any thread. */
MK_API bool mk_send_if_room(struct mk_stanza *s, const struct mk_jid *to);

MK_END_DECLS
#endif
