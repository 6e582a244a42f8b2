/*
 * meerkat/svc/sm.h - "svc:sm/1": what clients have acknowledged (XEP-0198)
 *
 * For who has much for a session that can wait, as stored messages: so that a client
 * gets them as fast as it takes them. Functions take the instance that mk_service_get
 * gave, and run on the session's worker.
 */
#ifndef MK_SVC_SM_H
#define MK_SVC_SM_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_sm_svc {
	uint32_t size;
	/*
	 * How many more stanzas that can wait s should be given now; 0: its client has yet
	 * to acknowledge a good part of what a session may have unacknowledged. There is no
	 * word when that changes: ask again.
	 * -MK_ENOENT: nothing that s gets is kept for its client. What is kept goes back
	 * to routing (mk_redeliver) when s ends without an acknowledgement, behind
	 * session_close's handlers up to MK_PRIO_ROUTED.
	 */
	int (*room)(struct mk_inst *i, const struct mk_session *s);
	/* Each stanza that s was to get and has not acknowledged, oldest first. */
	void (*unacked)(struct mk_inst *i, const struct mk_session *s,
		void (*fn)(const struct mk_stanza *stanza, void *arg), void *arg);
	/* can_wake (below) may now say no for a client of e. Its session then ends. */
	void (*review)(struct mk_inst *i, struct mk_entity *e);
	/* Offline storage has delivered all that it had for e. Resumed sessions then no longer
	 * need to recognize its copies of what they got while they hibernated. */
	void (*offline_done)(struct mk_inst *i, struct mk_entity *e);
	/* Whether s waits for its client; in session_close, whether it did so until now. */
	bool (*is_detached)(struct mk_inst *i, const struct mk_session *s);
};

/*
 * "svc:sm-wake/1": offered by a plugin that can wake a client without a connection. The session
 * of such a client hibernates instead of ending: it waits for days, and stays in its rooms.
 */
#define MK_SM_WAKE "sm-wake"
struct mk_sm_wake_svc {
	uint32_t size;
	/* In a job. client: the session's full JID. Returns 1, 0, or -MK_EIO. */
	int (*can_wake)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *client);
	/* At the account's home: wakes the client for s, which waits for it and is not a message.
	 * The client need not have a session. */
	void (*wake)(struct mk_inst *i, const struct mk_jid *client, const struct mk_stanza *s);
};

MK_END_DECLS
#endif
