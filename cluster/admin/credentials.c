/*
 * admin/credentials.c - asks whether all nodes know the passwords of meerkat/credential.h
 *
 * If an account's home node is of an older version, it gives such a session all rights of the account, and
 * keeps it after the revocation.
 */
#include "cluster/admin/admin.h"

#include "account/credential.h"
#include "base/ban.h"

#define QUESTION "credentials"
#define ASK_MS 1000

static void on_question(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	(void)i, (void)m, (void)e;
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

/* A node that does not answer must not stop the chat. */
static bool ask_nodes(void)
{
	const struct mk_cluster_msg m = { .size = sizeof m,
		.version = 1,
		.name = QUESTION,
		.node = MK_CLUSTER_ALL };
	struct mk_node_replies replies = mk_nodes_ask(&m, ASK_MS);
	bool all_know = true;

	for (size_t k = 0; k < replies.n; k++)
		all_know &= replies.v[k].err != -MK_EVERSION;
	mk_node_replies_fini(&replies);
	return all_know;
}

void mk_admin_credentials_start(void)
{
	mk_cluster_handle(NULL, QUESTION, 1, on_question);
	mk_nodes_know_credentials = ask_nodes;
}
