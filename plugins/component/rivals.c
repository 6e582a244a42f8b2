/*
 * component/rivals.c - one component that is connected to several nodes
 *
 * Each node tells the others which component has connected to it, and when. If only one connection may
 * stay, both nodes come to the same result, also if it connected to both at the same moment.
 */
#include "component.h"

#include <string.h>

#define RIVAL "connected"
enum { VERSION = 1 };

/* "?" or "!", the id, a space, the address. A "!" answers. */
void rivals_tell(struct mk_inst *i, int node, const char *address, int64_t since, bool is_answer)
{
	const char *text = mk_arena_printf(mk_turn_arena(), "%c%lld %s", is_answer ? '!' : '?',
		(long long)since, address);

	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = VERSION, .name = RIVAL, .node = node, .bytes = mk_strz(text) });
}

static void on_rival(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	const char *text = mk_arena_strndup(mk_turn_arena(), m->bytes.p, m->bytes.n);
	const char *address = strchr(text, ' ');
	int64_t theirs, ours;

	if (m->node < 0 || address == NULL || mk_parse_int((struct mk_str){ text + 1,
	    (size_t)(address - text - 1) }, 0, INT64_MAX, &theirs) < 0)
		return;
	/* The other node learns from our reply whether its connection must end. */
	if (hosts_meet(i, address + 1, theirs, &ours) && *text == '?')
		rivals_tell(i, m->node, address + 1, ours, true);
}

static void on_node(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	if (mk_worker_here() == 0 && (what == MK_CLUSTER_UP || what == MK_CLUSTER_MISSED))
		hosts_tell(i, node);
}

int rivals_start(struct mk_inst *i)
{
	int r = mk_cluster_handle(i, RIVAL, VERSION, on_rival);

	return r < 0 ? r : mk_cluster_watch(i, on_node);
}
