/*
 * adapter/healing.c - decides when the open entities of this node are reconciled (meerkat/reconcile.h)
 *
 * The causes are a node that is lost or back, and dropped messages, which each end reports to the other.
 * Reconciling waits until all nodes are settled: each has seen no change of membership for a moment, has the
 * whole directory, and has written the rows that it had queued. If that takes too long, entities are
 * reconciled anyway, and once more when the nodes have settled.
 *
 * All state belongs to worker 0.
 */
#include "cluster/adapter/reconcile.h"

#include "base/log.h"
#include "base/metric.h"
#include "cluster/adapter/adapter.h"
#include "cluster/node/inner.h"
#include "cluster/wire/field.h"
#include "loop/job.h"
#include "route/nodes.h"
#include "store/store.h"
#include "base/ban.h"

#define REPORT  "missed"               /* causes, and for how many ms           */
#define SETTLED "settled"              /* the answer is 0 or -MK_EAGAIN         */
enum { VERSION = 1, POLL_MS = 300, BACKLOG_MS = 600000 };
#define QUIET_MS      mk_nodes_timeout(700)    /* until the homes have moved    */
#define DETECTION_MS  mk_nodes_timeout(6000)   /* from a fault until a node is declared lost, at most */
#define ANSWER_MS     mk_nodes_timeout(3000)
#define SETTLE_MAX_MS mk_nodes_timeout(10000)

struct peer {
	bool is_up;
	bool was_up;                   /* ever                                  */
	int64_t lost_ms;
	struct mk_missed to_report;    /* until the peer has confirmed it       */
	uint32_t reports;              /* counts additions to to_report         */
	uint32_t sent;                 /* its value when the last report went   */
};

static struct {
	int64_t failover_delay;
	int64_t started_ms, changed_ms;
	struct mk_append_point rows;   /* as of changed_ms                      */
	struct peer peer[MK_NODES_MAX];
	struct mk_missed missed;       /* waits for the nodes to settle; times are monotonic, as all here */
	int64_t deadline_ms;           /* for that; 0: it has passed            */
	bool is_asking;
	struct mk_wtimer timer;
	struct mk_adapter_later cleanup;
} here;

static int64_t now_ms(void) { return mk_now_usec() / 1000; }

int64_t mk_cluster_detection_ms(void)
{
	return DETECTION_MS + here.failover_delay + mk_node_ms_since_pause();
}

static void note_change(void)
{
	here.changed_ms = now_ms();
	mk_append_point(&here.rows);
}

static bool is_quiet(void) { return now_ms() - here.changed_ms >= QUIET_MS; }

/* ---- whether this node is settled ------------------------------------------------- */

struct check { struct mk_job job; struct mk_cluster_question *question; };

static void check_directory(struct mk_job *job, void *)
{
	struct check *c = MK_CONTAINER(job, struct check, job);

	mk_cluster_answer(&c->question, mk_node_check_directory(), MK_STR_NONE);
}

static void check_free(struct mk_job *job) { mk_free(MK_CONTAINER(job, struct check, job)); }

struct question { struct mk_msg msg; struct mk_cluster_question *question; };

static void answer_settled(struct mk_msg *m)
{
	struct question *q = MK_CONTAINER(m, struct question, msg);

	if (is_quiet() && mk_append_is_past(&here.rows)) {
		struct check *c = mk_alloc(sizeof *c);

		*c = (struct check){ { .run = check_directory, .done = check_free }, q->question };
		mk_pool_submit(mk_cpu_pool(), &c->job);
	} else {
		mk_cluster_answer(&q->question, -MK_EAGAIN, MK_STR_NONE);
	}
	mk_free(q);
}

static void on_settled(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *question)
{
	struct question *q;

	if (question == NULL)
		return;
	q = mk_alloc(sizeof *q);
	*q = (struct question){ .msg.fn = answer_settled, .question = question };
	mk_worker_post(mk_worker(0), &q->msg);
}

/* ---- waiting for all nodes -------------------------------------------------------- */

static void reconcile_now(void)
{
	struct mk_missed missed = here.missed;

	missed.since_ms += mk_wall_ms() - now_ms();
	mk_reconcile_all(missed);
	mk_metric_bump(mk_metric_id("meerkat_cluster_reconciles_total",
		"Times that this node began to reconcile its accounts and rooms.", MK_COUNTER, NULL), 1);
	here.deadline_ms = 0;
}

static void have_answers(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *)
{
	bool are_settled = replies != NULL && is_quiet();

	here.is_asking = false;
	for (size_t k = 0; are_settled && k < n; k++)
		are_settled = replies[k].err == 0;
	if (!are_settled)
		return;
	reconcile_now();
	here.missed.causes = 0;
}

static void stop_polling(struct mk_adapter_later *l)
{
	mk_list_remove(&l->node);
	mk_wtimer_stop(&here.timer);
	mk_nodes_count_repairs(-1);
}

static void poll_nodes(struct mk_wtimer *t)
{
	if (here.missed.causes == 0) {
		stop_polling(&here.cleanup);
		return;
	}
	if (here.deadline_ms != 0 && now_ms() >= here.deadline_ms)
		reconcile_now();
	if (!here.is_asking && is_quiet()) {
		here.is_asking = true;
		mk_cluster_ask(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = VERSION, .name = SETTLED, .node = MK_CLUSTER_ALL }, ANSWER_MS,
			have_answers, NULL);
	}
	mk_wtimer_start(t, POLL_MS, poll_nodes);
}

static void note_missed(uint32_t causes, int64_t since_ms)
{
	mk_missed_add(&here.missed, (struct mk_missed){ causes, since_ms - mk_cluster_detection_ms() });
	note_change();
	if (here.deadline_ms == 0 || now_ms() >= here.deadline_ms)
		here.deadline_ms = now_ms() + SETTLE_MAX_MS;
	if (!mk_list_linked(&here.cleanup.node)) {
		mk_adapter_later(&here.cleanup, stop_polling);
		mk_nodes_count_repairs(1);
	}
	if (!mk_wtimer_is_running(&here.timer))
		mk_wtimer_start(&here.timer, POLL_MS, poll_nodes);
}

/* ---- telling a peer what it has missed -------------------------------------------- */

static void send_report(struct peer *p);

static void report_answered(struct mk_inst *, const struct mk_cluster_reply *replies, size_t, void *data)
{
	struct peer *p = data;
	bool is_latest = p->sent == p->reports;

	p->sent = 0;
	if (replies == NULL)
		return;
	if (is_latest && replies->err == 0)
		p->to_report.causes = 0;
	else if (p->is_up && mk_node_is_running() && replies->err != -MK_EINVAL)
		send_report(p);
}

static void send_report(struct peer *p)
{
	struct mk_buf b = { 0 };

	if (p->sent != 0)
		return;
	p->sent = p->reports;
	mk_field_add_int(&b, p->to_report.causes);
	mk_field_add_int(&b, (uint64_t)(now_ms() - p->to_report.since_ms));
	mk_cluster_ask(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = VERSION, .name = REPORT, .node = (int)(p - here.peer), .bytes = { b.p, b.n } },
		ANSWER_MS, report_answered, p);
	mk_buf_free(&b);
}

static void report(struct peer *p, uint32_t causes, int64_t since_ms)
{
	mk_missed_add(&p->to_report, (struct mk_missed){ causes, since_ms });
	p->reports++;
	if (p->is_up)
		send_report(p);
}

struct received { struct mk_msg msg; struct mk_missed missed; };

static void take_report(struct mk_msg *m)
{
	struct received *r = MK_CONTAINER(m, struct received, msg);

	note_missed(r->missed.causes, r->missed.since_ms);
	mk_free(r);
}

static void on_report(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_fields b = mk_fields_of(m->bytes);
	struct mk_missed missed = { .causes = (uint32_t)mk_field_int(&b, UINT32_MAX) };
	bool is_valid;

	missed.since_ms = now_ms() - (int64_t)mk_field_int(&b, INT64_MAX / 2);
	is_valid = mk_fields_end(&b) == 0 && m->node >= 0;
	if (is_valid) {
		struct received *r = mk_alloc(sizeof *r);

		*r = (struct received){ .msg.fn = take_report, .missed = missed };
		mk_worker_post(mk_worker(0), &r->msg);
	}
	if (q != NULL)
		mk_cluster_answer(&q, is_valid ? 0 : -MK_EINVAL, MK_STR_NONE);
}

/* ---- changes of membership -------------------------------------------------------- */

static void peer_is_lost(struct peer *p)
{
	p->is_up = false;
	p->lost_ms = now_ms();
	note_missed(MK_RECONCILE_NODE_LOST, p->lost_ms);
}

/* A process that was lost never comes back, and a new one has missed nothing. */
static void peer_is_up(struct peer *p)
{
	if (p->was_up)
		note_missed(MK_RECONCILE_NODE_BACK, p->lost_ms);
	p->is_up = p->was_up = true;
	p->to_report.causes = 0;
}

static void on_node(struct mk_inst *, enum mk_cluster_event what, int node)
{
	struct peer *p = node >= 0 ? &here.peer[node] : NULL;

	if (mk_worker_here() != 0)
		return;
	note_change();
	if (p == NULL)
		return;
	if (what == MK_CLUSTER_UP) {
		peer_is_up(p);
	} else if (what == MK_CLUSTER_LOST) {
		peer_is_lost(p);
	} else if (what == MK_CLUSTER_MISSED) {
		/* The time of the first drop is not recorded, so assume a long backlog. */
		int64_t since_ms = now_ms() - BACKLOG_MS;

		since_ms = since_ms > here.started_ms ? since_ms : here.started_ms;
		note_missed(MK_RECONCILE_DROPPED, since_ms);
		report(p, MK_RECONCILE_DROPPED, since_ms);
	}
}

struct reset { struct mk_msg msg; int peer; };

static void take_reset(struct mk_msg *m)
{
	struct reset *r = MK_CONTAINER(m, struct reset, msg);

	if (mk_adapter_is_up(r->peer))
		note_missed(MK_RECONCILE_DROPPED, now_ms());
	mk_free(r);
}

void mk_healing_frames_lost(int peer)
{
	struct reset *r;

	if (!mk_adapter_is_up(peer))
		return;
	r = mk_alloc(sizeof *r);
	*r = (struct reset){ .msg.fn = take_reset, .peer = peer };
	mk_worker_post(mk_worker(0), &r->msg);
}

void mk_healing_begin(const struct mk_config_cluster *c)
{
	here.failover_delay = c->failover_delay;
	here.started_ms = now_ms();
	mk_cluster_handle(NULL, REPORT, VERSION, on_report);
	mk_cluster_handle(NULL, SETTLED, VERSION, on_settled);
	mk_cluster_watch(NULL, on_node);
	mk_reconcile_begin();
}
