/*
 * meerkat/send.h - sending stanzas on behalf of an account, without an XMPP client
 *
 * While the server has no room (admission.h), a message without an actor is refused with
 * MK_ERR_RESOURCE_CONSTRAINT. The functions for jobs then return -MK_EAGAIN, and set *why_out.
 */
#ifndef MK_SEND_H
#define MK_SEND_H

#include <meerkat/iq.h>
#include <meerkat/stanza.h>
#include <meerkat/store.h>

MK_BEGIN_DECLS

/*
 * Sends *s, a message, or presence about a subscription, from the bare address of an account, as if
 * one of its clients had. Handlers of stanza_in (hook.h) see it, with session NULL: so archives,
 * copies for the account's clients, block lists and limits apply as usual. Takes *s.
 *
 * Call it at the account's home, from a callback of mk_entity_post or mk_cluster_handle for that
 * account. done runs on this worker, once. error 0 means that the server has taken responsibility
 * for the stanza, as far as the host type's durability says. Otherwise it was refused, with an enum
 * mk_stanza_error and a text, which may be NULL.
 */
MK_API void mk_send_as_client(struct mk_inst *i, struct mk_stanza **s,
	void (*done)(struct mk_inst *i, uint16_t error, const char *text, void *data), void *data);
/*
 * *s may be from the full address of a client that is connected, and may be any presence. Then
 * it is as if this client had sent it: handlers see its session, and answers go to the client.
 * MK_ERR_RECIPIENT_UNAVAILABLE: there is no such client.
 */

/*
 * mk_send_as_client for a job, which waits until it is done. At the account's home node: for
 * commands with MK_CMD_HOME. Takes *s. 0; -MK_ENOENT: there is no such client; -MK_EPERM: it was refused,
 * and *why_out, of st's arena, tells a person why; -MK_EAGAIN: the server is stopping, or the room does not
 * answer. It also reports that a room of this server has refused a message with an id.
 */
MK_API int mk_send_and_wait(struct mk_inst *i, struct mk_store *st, struct mk_stanza **s,
	const char **why_out);

/*
 * mk_send for a command, which waits until the recipient's handlers have dealt with the message.
 * *s is open, has both addresses, and gets an id if it has none. Takes *s. At the recipient's home node
 * (MK_CMD_HOME). Errors that come later, as from another server or a component, only go to the sender.
 *
 * 0; -MK_EPERM: it was refused, and *why_out, of st's arena, tells a person why; -MK_EAGAIN: the server is
 * stopping, and the outcome is unknown.
 */
MK_API int mk_send_checked(struct mk_inst *i, struct mk_store *st, struct mk_stanza **s,
	const char **why_out);

/*
 * mk_send_as_client for a message whose 'from' may have any resource. If no such client is
 * connected, handlers see no session, and the recipient still sees that address.
 */
MK_API void mk_send_as_account(struct mk_inst *i, struct mk_stanza **s,
	void (*done)(struct mk_inst *i, uint16_t error, const char *text, void *data), void *data);
/*
 * mk_send_as_account for a command at the sender's home node; the rest is as for
 * mk_send_checked. A refusal by a recipient on another node only goes to the sender.
 */
MK_API int mk_send_as_account_checked(struct mk_inst *i, struct mk_store *st, struct mk_stanza **s,
	const char **why_out);

/* In stanza_in: whether the stanza is from mk_send_as_account_checked. */
struct mk_ev_stanza;
MK_API bool mk_ev_is_from_command(const struct mk_ev_stanza *ev);

/*
 * Why a client could not have sent e, by the settings stanza, elements, depth and attributes of
 * `limits`: a static text, or NULL if it could. The functions of this header refuse such a stanza with
 * MK_ERR_POLICY_VIOLATION, unless it has an actor, whose connection has its own limits. Any thread.
 */
MK_API const char *mk_exceeded_limit(const struct mk_elem *e);

/*
 * mk_send_as_client for a message that actor, such as a gateway, sends in the account's name.
 * If there is no such account, the message is only routed, so that nothing is stored under that name.
 */
MK_API void mk_send_for(struct mk_inst *i, struct mk_stanza **s, const struct mk_jid *actor,
	void (*done)(struct mk_inst *i, uint16_t error, const char *text, void *data), void *data);
/* In stanza_in: the actor of mk_send_for, or NULL. Borrowed. */
MK_API const struct mk_jid *mk_ev_actor(const struct mk_ev_stanza *ev);

/* mk_iq_ask for a request in an account's name, at that account's home. actor is NULL if the
 * user or an administrator asks. */
MK_API void mk_iq_ask_for(struct mk_inst *i, struct mk_stanza **s, const struct mk_jid *actor,
	int64_t timeout_ms, mk_iq_answer_fn *fn, void *data);
/* That actor, if the request is to the account itself; otherwise NULL. Inline handlers only, and
 * valid until the handler returns. */
MK_API const struct mk_jid *mk_iq_actor(const struct mk_iq_req *r);

MK_END_DECLS
#endif
