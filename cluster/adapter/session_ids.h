/*
 * adapter/session_ids.h - what lets a restored session deliver a message once, and under one id
 *
 * Two lists travel with an account's replica (session_replicas.c):
 * - Messages that its sessions have queued lately. Their senders' nodes may send them again in a failover.
 * - Messages from its clients that the replica does not count as handled. The clients send them again after
 *   they have resumed, and the messages must get the ids that they had on the lost node.
 *
 * The account's home worker.
 */
#ifndef MK_CLUSTER_ADAPTER_SESSION_IDS_H
#define MK_CLUSTER_ADAPTER_SESSION_IDS_H

#include "cluster/wire/field.h"
#include "session/session.h"

/* Starts zeroed. */
struct mk_session_ids {
	struct mk_buf queued, received;        /* oldest first                  */
	/* The same from the lost node, if the account was restored. The first is sorted. */
	struct mk_buf had, expected;
	mk_usec restored_at;
};
void mk_session_ids_fini(struct mk_session_ids *ids);

/* s has queued the message st for its client. */
void mk_session_ids_queued(struct mk_session_ids *ids, const struct mk_session *s,
	const struct mk_stanza *st);
/* s is being restored with the stanza of this uid in its queue. */
void mk_session_ids_holds(struct mk_session_ids *ids, const struct mk_session *s, int64_t uid);
bool mk_session_ids_had(const struct mk_session_ids *ids, const struct mk_session *s,
	const struct mk_stanza *st);
/* The client of s has sent the message st, which gets its uid here. Adds to out what has to be appended to
 * the replica: nothing if the message has neither an id nor a body. */
void mk_session_ids_received(struct mk_session_ids *ids, const struct mk_session *s, struct mk_stanza *st,
	struct mk_buf *out);

/* Adds both lists to a replica, as its last part, and forgets what is no longer needed. e may be NULL. */
void mk_session_ids_encode(struct mk_session_ids *ids, const struct mk_entity *e, struct mk_buf *out);
/* Reads them, and all that was appended. */
void mk_session_ids_decode(struct mk_session_ids *ids, struct mk_fields *f);

#endif
