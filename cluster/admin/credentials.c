/*
 * admin/credentials.c - confirms that this node knows the passwords of meerkat/credential.h
 *
 * A node of version 0.4.0 makes none unless all others confirm that.
 */
#include "cluster/admin/admin.h"

#include "base/ban.h"

#define QUESTION "credentials"

static void on_question(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

void mk_admin_credentials_start(void) { mk_cluster_handle(NULL, QUESTION, 1, on_question); }
