/*
 * muc/placement.c - see placement.h
 */
#include "placement.h"

#include <meerkat/carry.h>
#include <meerkat/placement.h>
#include <meerkat/region.h>

#include "storage.h"

/* ---- a room that a command creates ------------------------------------------------------ */

/* Job. A tombstone stays in this region, so its address must stay too. */
static int place(struct mk_inst *i, struct mk_iq_req *q, struct mk_store *st)
{
	const struct mk_elem *payload = mk_iq_payload(q);
	struct mk_jid *owner = NULL;
	int err = mk_jid_parse(mk_strz(mk_elem_attr(payload, "owner")), &owner);

	if (err == 0 && mk_elem_attr(payload, "for") != NULL && !may_create(i, owner))
		err = -MK_EPERM;
	if (err == 0)
		err = tombstone_check(i, st, mk_iq_to(q), owner, NULL);
	if (err == 0)
		err = mk_region_place_room(st, mk_iq_to(q), owner);
	mk_jid_unref(&owner);
	if (err < 0 && err != -MK_EPERM)
		return err;
	mk_iq_result(q, NULL);
	return 0;
}

enum mk_verdict placement_iq(struct mk_inst *, struct mk_iq_req *q, bool room_exists)
{
	if (!room_exists)
		return mk_iq_job(q, place);
	mk_iq_result(q, NULL);
	return MK_DONE;
}

/* ---- questions to all regions ----------------------------------------------------------- */

/* On the worker that asks. */
struct gathering {
	struct mk_arena *arena;
	struct mk_cluster_reply *replies;
	size_t n;
	unsigned waiting;
	bool has_stopped;
	replies_fn *done;
	void *data;
};

static void gather(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *gathering)
{
	struct gathering *g = gathering;
	struct mk_arena *a = g->arena;

	g->has_stopped |= replies == NULL;
	for (size_t k = 0; replies != NULL && k < n; k++) {
		const struct mk_cluster_reply *r = &replies[k];
		char *bytes = mk_arena_alloc(a, r->bytes.n + 1);

		if (r->bytes.n != 0)
			memcpy(bytes, r->bytes.p, r->bytes.n);
		MK_PUSH(g->replies, g->n) =
			(struct mk_cluster_reply){ r->node, r->err, { bytes, r->bytes.n } };
	}
	if (--g->waiting != 0)
		return;
	g->done(i, g->has_stopped ? NULL : g->replies, g->n, g->data);
	mk_free(g->replies);
	mk_arena_free(&a);
}

void ask_nodes_and_regions(struct mk_inst *i, const struct mk_cluster_msg *m, const char *region_name,
	int64_t limit_ms, replies_fn *done, void *data)
{
	const uint64_t others = mk_region_others();
	struct mk_arena *a;
	struct gathering *g;

	if (others == 0) {
		mk_cluster_ask(i, m, limit_ms, done, data);
		return;
	}
	a = mk_arena_new();
	g = mk_arena_alloc(a, sizeof *g);
	*g = (struct gathering){ .arena = a, .waiting = 1, .done = done, .data = data };
	for (unsigned region = 1; region <= MK_REGION_MAX; region++) {
		struct mk_jid *address = NULL;

		if (!(others >> region & 1) ||
		    mk_jid_parsez(mk_arena_printf(a, "%u@" MK_REGION_HOST, region), &address) < 0)
			continue;
		g->waiting++;
		/* The region waits for its own nodes first. */
		mk_region_ask(i, &(struct mk_cluster_msg){ .size = sizeof *m, .version = 1,
			.name = region_name, .node = MK_CLUSTER_HOME, .about = address, .bytes = m->bytes },
			limit_ms * 3 / 2, gather, g);
		mk_jid_unref(&address);
	}
	mk_cluster_ask(i, m, limit_ms, gather, g);
}
