/*
 * presence/batch.c - checks the probes of one client for many offline contacts in one read
 *
 * The first probe waits for the next loop iteration, and those that follow it join its batch. Then its job
 * reads for all. Each probe holds its recipient meanwhile, as with a job of its own. On their home worker.
 */
#include "presence.h"

#include <meerkat/async.h>

#define BATCH_MAX 64

struct probe {
	struct mk_jid *user;           /* ref                                   */
	batch_fn *then;
	struct mk_async *wait;
	int result;                    /* for then                              */
};
struct batch {
	struct mk_inst *inst;
	struct mk_jid *asker;          /* ref                                   */
	uint32_t n;
	struct probe *probes[BATCH_MAX];
};
static _Thread_local struct batch *collecting;

static enum mk_verdict finish_probe(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct probe p = *(struct probe *)data;

	mk_free(data);
	mk_jid_unref(&p.user);
	return p.then(i, ev, p.result);
}

static enum mk_verdict finish_batch(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct batch *b = data;
	struct probe *first = b->probes[0];

	for (uint32_t k = 1; k < b->n; k++)
		mk_async_end(&b->probes[k]->wait);
	mk_jid_unref(&b->asker);
	mk_free(b);
	return finish_probe(i, ev, first);
}

static void read_batch(struct mk_inst *i, struct mk_ev_stanza *, struct mk_store *st, void *data)
{
	const struct batch *b = data;
	struct mk_inst *giver;
	const struct mk_roster_svc *svc = rosters(i, &giver);
	const struct mk_jid *users[BATCH_MAX] = { NULL };
	bool is_stored[BATCH_MAX] = { false };
	const uint32_t n = b->n;
	int r;

	if (svc == NULL)
		return;
	for (uint32_t k = 0; k < n; k++)
		users[k] = b->probes[k]->user;
	r = svc->have_subscriber(giver, st, users, n, b->asker, is_stored);
	for (uint32_t k = 0; k < n; k++)
		b->probes[k]->result = r < 0 ? r : is_stored[k];
}

static void open_batch(struct mk_inst *, struct mk_async *wait, void *batch)
{
	collecting = batch;
	mk_async_end(&wait);
}

static void join_batch(struct mk_inst *, struct mk_async *wait, void *data)
{
	struct probe *p = data;

	p->wait = wait;
	collecting->probes[collecting->n++] = p;
}

static enum mk_verdict close_batch(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct batch *b = data;

	if (collecting == b)
		collecting = NULL;
	return b->n > 1 ? mk_ev_job_then(ev, read_batch, finish_batch, b) : finish_batch(i, ev, b);
}

enum mk_verdict batch_check(struct mk_inst *i, struct mk_ev_stanza *ev, batch_fn *then)
{
	struct probe *p = mk_alloc(sizeof *p);
	struct batch *b = collecting;

	*p = (struct probe){ .user = mk_jid_ref(ev->to), .then = then };
	if (b != NULL && b->inst == i && b->n < BATCH_MAX && mk_jid_bare_eq(b->asker, ev->from))
		return mk_ev_async(ev, join_batch, finish_probe, p);
	b = mk_alloc(sizeof *b);
	*b = (struct batch){ .inst = i, .asker = mk_jid_ref(ev->from), .n = 1, .probes = { p } };
	return mk_ev_async(ev, open_batch, close_batch, b);
}
