/*
 * pubsub/pep.h - an account's nodes and the clients of its contacts (XEP-0163)
 */
#ifndef PUBSUB_PEP_H
#define PUBSUB_PEP_H

#include <meerkat/plugin.h>

int pep_load(struct mk_module *m);
int pep_start(struct mk_inst *i);
void pep_worker_stop(struct mk_inst *i);

/* True if this plugin, at the account's home, chooses the clients that get an event. Otherwise the
 * account is on another server. Any thread. */
bool pep_is_served(struct mk_inst *i, const struct mk_jid *account);
/* The instance of this plugin that serves the account, or NULL. Valid until the callback returns. */
struct mk_inst *pep_inst_of(struct mk_inst *i, const struct mk_jid *account);
/* Whether the capabilities of a session here name the node; false if that is not known. At its home. */
bool pep_session_wants(struct mk_inst *i, const struct mk_session *s, const char *node);
/* Calls fn for each node that the session's capabilities name. The name lasts until the callback
 * returns. */
void pep_session_each_node(struct mk_inst *i, const struct mk_session *s,
	void (*fn)(void *arg, const char *node), void *arg);
/* Whether the session has begun, or has asked its contacts for last items, since that time. */
bool pep_session_is_new(const struct mk_session *s, int64_t since_ms);
/* The enum show bits of the clients at a federated address; 0 if unknown. e: as in far_send. */
int64_t far_shows(const struct mk_entity *e, const struct mk_jid *who);
/* Sends an event to the interested clients of a federated contact. e: the account, at its home, or NULL. */
void far_send(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *contact,
	const char *node, struct mk_stanza *message);

#endif
