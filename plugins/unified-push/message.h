/*
 * unified-push/message.h - push messages that wait for their client's answer, in storage. Jobs only.
 */
#ifndef UNIFIED_PUSH_MESSAGE_H
#define UNIFIED_PUSH_MESSAGE_H

#include <meerkat/quota.h>

#include "endpoint.h"

#define NS "http://gultsch.de/xmpp/drafts/unified-push"

struct message {
	int64_t id, endpoint;
	struct mk_str topic;           /* RFC 8030 5.4; n 0: none               */
	struct mk_str body;
	int64_t expires_ms;
};

extern const struct mk_table message_table;
extern const struct mk_quota message_quota;

/* These return 0 or -MK_EIO. user may be a full address. */
/* Also -MK_ELIMIT: the account has max_messages waiting, or the endpoint half of that. */
int message_add(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const struct message *m);
int message_delete(struct mk_store *st, const struct mk_jid *user, int64_t id);
int messages_delete_of(struct mk_store *st, const struct mk_jid *user, int64_t endpoint);
/* Sends what waits for the endpoints of this full address, oldest first. */
int messages_send_waiting(struct mk_store *st, const struct mk_jid *client);

/* Sends m as an IQ, whose id names the message and its endpoint. So the answer needs no state in memory. */
void message_send(const struct mk_jid *user, const struct endpoint *e, const struct message *m);
/* Whether an IQ's id is one of those. Any thread. */
bool message_read_id(const char *iq_id, int64_t *endpoint_out, int64_t *id_out);

#endif
