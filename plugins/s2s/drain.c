/*
 * s2s/drain.c - ends streams in order before an upgrade or a stop (meerkat/drain.h, RFC 6120 4.4)
 *
 * A stream that just ends leaves both sides in doubt about the last stanzas: they are sent twice, or never.
 * So this server waits for the acknowledgement of what it has sent, acknowledges what it has received, closes
 * its half of the stream, and reads on until the other server closes the other half.
 */
#include "remote.h"

#include <search.h>

enum mk_drain_stage drain_stage(void)
{
	return ((const struct remotes *)mk_worker_slot(remotes_slot))->stage;
}

bool drain_is_stopping(void) { return ((const struct remotes *)mk_worker_slot(remotes_slot))->is_stopping; }

/* The items of a tree, copied, because draining one may remove it from the tree. */
struct items { void **v; size_t n; };

static void collect(const void *node, VISIT which, void *arg)
{
	struct items *all = arg;

	if (which != postorder && which != leaf)
		return;
	if (all->v != NULL)
		all->v[all->n] = *(void *const *)node;
	all->n++;
}

static struct items items_of(const void *tree)
{
	struct items all = { NULL, 0 };

	twalk_r(tree, collect, &all);
	all = (struct items){ mk_arena_alloc(mk_turn_arena(), (all.n + 1) * sizeof *all.v), 0 };
	twalk_r(tree, collect, &all);
	return all;
}

/* Runs fn for each stream that carries our stanzas; fn frees nothing. True if all calls return true. */
static bool each_out(const struct remotes *all, bool (*fn)(struct out *o))
{
	struct items remotes = items_of(all->tree);
	bool is_done = true;

	for (size_t k = 0; k < remotes.n; k++)
		for (struct out *o = ((struct remote *)remotes.v[k])->outs; o != NULL; o = out_next(o))
			is_done &= fn(o);
	return is_done;
}

static bool close_streams(const struct remotes *all)
{
	bool is_done = each_out(all, out_drain);
	struct items ins = items_of(((const struct ins *)mk_worker_slot(ins_slot))->tree);

	for (size_t k = 0; k < ins.n; k++)
		is_done &= in_drain(ins.v[k]);
	return is_done;
}

static bool send_again(struct out *o)
{
	routes_flush(o);
	return true;
}

static void save(struct remotes *all)
{
	struct items remotes = items_of(all->tree);

	for (size_t k = 0; k < remotes.n; k++)
		remote_save(remotes.v[k]);
}

static bool step(struct mk_inst *i, enum mk_drain_stage stage)
{
	struct remotes *all = mk_worker_slot(remotes_slot);

	if (all->stage == MK_DRAIN_NONE && stage != MK_DRAIN_NONE && all->tree != NULL)
		mk_log(i, MK_INFO, "streams to other servers are being closed", "worker=%u",
			mk_worker_here());
	if (all->stage != stage)
		all->stage_since = mk_now_usec();
	all->stage = stage;
	switch (stage) {
	case MK_DRAIN_NONE:
		return each_out(all, send_again);
	case MK_DRAIN_FLUSH:
		all->is_stopping = true;
		return each_out(all, out_flush);
	case MK_DRAIN_SAVE:
		save(all);
		return true;
	case MK_DRAIN_FAREWELL:
		return each_out(all, out_flush);
	case MK_DRAIN_UPGRADE:
	case MK_DRAIN_CLOSE:
		return close_streams(all);
	}
	return true;
}

const struct mk_drain drain = { .size = sizeof drain, .step = step };
