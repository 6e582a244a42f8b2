/*
 * events/prompt.c - lets a quiet server deliver an event as soon as its row is durable
 *
 * Otherwise the row waits for storage.append_wait, and then for MK_EVENTS_PERIOD. A busy server keeps both
 * waits, since they make its transactions and deliveries large. The node that delivers may be another one.
 */
#include "events.h"

#include <meerkat/pool.h>
#include <stdatomic.h>

#define BUSY 50           /* events in a second, on this node      */
#define WRITTEN "written" /* a message to all nodes; its bytes are a domain */

struct prompt {
	struct mk_jid *domain;
	struct mk_store *store;
	bool is_written;
};

/* Workers that race may lose a count, which only moves the limit a little. */
static bool count_event(struct state *s)
{
	const int64_t now = mk_now_usec() / 1000000, was = atomic_load(&s->second);

	if (now > was) {
		atomic_store(&s->second, now);
		atomic_store(&s->queued_before, now == was + 1 ? atomic_load(&s->queued) : 0);
		atomic_store(&s->queued, 0);
	}
	/* Beyond the limit workers only read, so that they do not contend. */
	return atomic_load(&s->queued) < BUSY && atomic_fetch_add(&s->queued, 1) < BUSY &&
		atomic_load(&s->queued_before) < BUSY;
}

static bool wait_for_table(struct mk_inst *, const void *fns, void *prompt)
{
	const struct mk_table *t = ((const struct mk_events_to *)fns)->table;
	struct prompt *p = prompt;

	p->is_written = mk_append_wait(p->store, t, mk_append_mark(t)) == MK_STORE_OK;
	return p->is_written;
}

static void wait_for_rows(struct mk_inst *i, struct mk_store *st, void *prompt)
{
	struct state *s = mk_inst_data(i);
	struct prompt *p = prompt;

	atomic_store(&s->is_prompting, false);
	p->store = st;
	mk_service_each(i, mk_jid_domain(p->domain), MK_EVENTS_TO, 1, wait_for_table, p);
}

static void tell_nodes(struct mk_inst *i, void *prompt)
{
	struct prompt *p = prompt;

	if (p->is_written)
		mk_cluster_tell(i,
			&(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
				.version = 1,
				.name = WRITTEN,
				.node = MK_CLUSTER_ALL,
				.bytes = mk_jid_domain(p->domain) });
	mk_jid_unref(&p->domain);
	mk_free(p);
}

void prompt_delivery(struct mk_inst *i, const struct mk_jid *who)
{
	struct state *s = mk_inst_data(i);

	if (!count_event(s) || atomic_exchange(&s->is_prompting, true))
		return;
	struct prompt *p = mk_alloc(sizeof *p);

	p->domain = mk_jid_to_domain(who);
	mk_job(i, wait_for_rows, tell_nodes, p);
}

static bool hurry(struct mk_inst *giver, const void *, void *)
{
	mk_cluster_every_hurry(giver);
	return true;
}

static void on_written(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	mk_service_each(i, m->bytes, MK_EVENTS_TO, 1, hurry, NULL);
}

int prompt_start(struct mk_inst *i)
{
	return mk_cluster_handle_read_only(i, WRITTEN, 1, on_written);
}
