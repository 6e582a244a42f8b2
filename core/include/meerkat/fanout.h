/*
 * meerkat/fanout.h - a room's message to the accounts of all its members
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

MK_END_DECLS
#endif
