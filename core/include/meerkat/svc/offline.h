/*
 * meerkat/svc/offline.h - "svc:offline/1": storing messages for offline users
 *
 * Messages that no session takes reach the plugin automatically (stanza_failed). This service is
 * for plugins that return many undelivered messages of one account at once. Functions take the
 * instance that mk_service_get gave.
 */
#ifndef MK_SVC_OFFLINE_H
#define MK_SVC_OFFLINE_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* The text of the error service-unavailable, for a sender who may learn that the recipient does not exist. */
#define MK_OFFLINE_NO_ACCOUNT "There is no such account."

struct mk_offline_item { struct mk_stanza *stanza; const struct mk_jid *to; };

struct mk_offline_svc {
	uint32_t size;
	/*
	 * Stores n messages that went to a session of e and were not acknowledged, oldest
	 * first, in one job. Meanwhile e is held. What can't be stored goes back to routing
	 * (mk_redeliver). Only when no session of e could take them, or while is_delivering. e's worker;
	 * borrows.
	 */
	void (*store)(struct mk_inst *i, struct mk_entity *e, const struct mk_offline_item *items,
		uint32_t n);
	/* In a job: stores a message that has waited in the archive and can't stay there. It was
	 * accepted already, so no limit applies. 0 or -MK_EAGAIN. */
	int (*put)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, int64_t uid,
		const struct mk_elem *message);
	/* Whether e's only available session is being given stored messages, so that further ones
	 * are stored behind those. e's worker. */
	bool (*is_delivering)(struct mk_inst *i, const struct mk_entity *e);
	/* In a job; may be NULL. Retention deletes a message that has waited for the account. Its sender gets
	 * an error, if it is a direct message with content, and a limit on the rate of such errors
	 * allows. */
	void (*expired)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, int64_t uid,
		const struct mk_elem *message);
	/* In a job; may be NULL. A message was accepted during an outage, and its recipient turns out not to
	 * exist. Its sender gets the error that she would have got at once. 0 or -MK_EAGAIN. */
	int (*no_account)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *name,
		const struct mk_elem *message);
};

MK_END_DECLS
#endif
