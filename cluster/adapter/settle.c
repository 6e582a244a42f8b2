/*
 * adapter/settle.c - finishes the default owner's work on an account before another node becomes its home
 *
 * The default owner stores what comes for an account that is open nowhere. A login on another node must
 * find those rows, so it waits here, but only if a stanza came for this very account a moment ago. Worker 0
 * polls.
 *
 * When a node joins, it becomes the default owner of accounts on which another node may still be working. So
 * for some seconds, a login also asks the former default owner.
 */
#include "cluster/adapter/adapter.h"

#include "cluster/table/activity.h"
#include "cluster/table/counts.h"
#include "loop/worker.h"
#include "route/nodes.h"
#include "store/store.h"
#include "base/ban.h"

#define MESSAGE      "settle"
#define VERSION      1
#define ASK_MS       mk_nodes_timeout(3000)     /* as long as cluster/home waits */
#define ROUTED_USEC  100000            /* until a job has posted a stanza that it has routed */
#define GIVE_UP_USEC mk_nodes_timeout(10000000) /* cluster/home has stopped waiting long before */
#define POLL_MIN_MS  2
#define POLL_MAX_MS  100

static struct mk_counts held = MK_COUNTS_INIT; /* entities for which a job works */

void mk_adapter_entity_held(const struct mk_jid *who, bool is_held)
{
	if (is_held)
		mk_counts_increment(&held, mk_node_fingerprint(who));
	else
		mk_counts_decrement(&held, mk_node_fingerprint(who));
}

static bool has_new_home(uint64_t account)
{
	return mk_node_look_for(account, &(bool){ false }) != MK_NODE_HERE && !mk_adapter_is_leaving(account);
}

bool mk_adapter_works_for_others(void) { return mk_counts_any(&held, has_new_home); }

struct settling {
	struct mk_adapter_later later;
	struct mk_msg msg;
	struct mk_task task;
	unsigned visits;               /* of workers */
	struct mk_wtimer timer;
	uint64_t account, ticket;
	struct mk_cluster_question *question;  /* instead of a ticket */
	mk_usec since, last_stanza;
	struct mk_append_point rows;
	bool has_rows;
};

static void settling_free(struct mk_adapter_later *l)
{
	struct settling *s = MK_CONTAINER(l, struct settling, later);

	mk_list_remove(&l->node);
	mk_wtimer_stop(&s->timer);
	if (s->question != NULL)
		mk_cluster_answer(&s->question, 0, MK_STR_NONE);
	mk_free(s);
}

static bool is_settled(struct settling *s, mk_usec now)
{
	if (!s->has_rows) {
		if (now - s->last_stanza < ROUTED_USEC || mk_counts_has(&held, s->account))
			return false;
		mk_append_point(&s->rows);
		s->has_rows = true;
		/* A login waits, so write-behind must not wait for a fuller batch. */
		if (!mk_append_is_past(&s->rows))
			mk_append_hurry_backlog();
	}
	return mk_append_is_past(&s->rows);
}

static void check(struct mk_wtimer *t)
{
	struct settling *s = MK_CONTAINER(t, struct settling, timer);
	const mk_usec now = mk_now_usec();
	const int64_t poll_ms = POLL_MIN_MS + (now - s->since) / 8000;

	if (is_settled(s, now)) {
		if (s->question == NULL)
			mk_node_settled(s->ticket);
	} else if (now - s->since < GIVE_UP_USEC) {
		mk_wtimer_start(t, poll_ms < POLL_MAX_MS ? poll_ms : POLL_MAX_MS, check);
		return;
	}
	settling_free(&s->later);
}

/*
 * Stanzas that were routed before the grant may still wait in a mailbox or a run queue. So s first queues
 * behind them on every worker, twice: after one round all senders have posted, and after the second all
 * recipients have begun. An idle worker has nothing to queue behind.
 */
static void visit(struct mk_task *t)
{
	struct settling *s = MK_CONTAINER(t, struct settling, task);

	while (++s->visits < 2 * mk_worker_count) {
		struct mk_worker *w = mk_worker(s->visits % mk_worker_count);

		if (!mk_mailbox_is_idle(&w->mailbox)) {
			mk_worker_post(w, &s->msg);
			return;
		}
	}
	mk_adapter_later(&s->later, settling_free);
	check(&s->timer);
}

static void arrived(struct mk_msg *m) { mk_worker_run(&MK_CONTAINER(m, struct settling, msg)->task); }

/* False if there is no work for the account. */
static bool settle(uint64_t account, uint64_t ticket, struct mk_cluster_question *question)
{
	const mk_usec last_stanza = mk_activity_last(account);
	struct settling *s;

	if (last_stanza == 0 && !mk_counts_has(&held, account))
		return false;
	s = mk_alloc(sizeof *s);
	*s = (struct settling){ .msg.fn = arrived, .task.run = visit, .account = account, .ticket = ticket,
		.question = question, .since = mk_now_usec(), .last_stanza = last_stanza };
	mk_worker_post(mk_worker(0), &s->msg);
	return true;
}

void mk_adapter_settle(uint64_t account, uint64_t ticket)
{
	if (!settle(account, ticket, NULL))
		mk_node_settled(ticket);
}

/* ---- for the successor of this node as the default owner -------------------------------------- */

static void on_question(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q != NULL && (m->about == NULL || !settle(mk_node_fingerprint(m->about), 0, q)))
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

void mk_adapter_settle_begin(void) { mk_cluster_handle_read_only(NULL, MESSAGE, VERSION, on_question); }

void mk_adapter_settle_at(int node, const struct mk_jid *account,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data),
	void *data)
{
	const struct mk_cluster_msg m = { .size = sizeof m, .version = VERSION, .name = MESSAGE, .node = node,
		.about = account };

	mk_cluster_ask(NULL, &m, ASK_MS, done, data);
}
