/*
 * totp/share.c - tells the other nodes of a cluster which codes were used, so that none counts twice
 */
#include "totp.h"

#include <meerkat/cluster.h>

#define MESSAGE "code-used"            /* the six digits                        */

static void on_used(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	totp_mark_used(mk_arena_strndup(mk_turn_arena(), m->bytes.p, m->bytes.n), mk_wall_ms() / 1000);
}

int totp_start(struct mk_inst *i) { return mk_cluster_handle(i, MESSAGE, 1, on_used); }

void totp_share_use(struct mk_inst *i, const char *code)
{
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = MESSAGE, .node = MK_CLUSTER_ALL, .bytes = mk_strz(code) });
}
