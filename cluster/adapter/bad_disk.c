/*
 * adapter/bad_disk.c - drains a node that can't sync its journal, for as long as a healthy node exists
 *
 * Nodes may share their storage system, and an idle journal notices no fault. So a node counts as healthy
 * only if it has just synced a test file. Nothing is asked or written while all journals work. The state
 * belongs to worker 0.
 */
#include "cluster/adapter/drain.h"

#include <meerkat/server.h>
#include <unistd.h>

#include "base/file.h"
#include "base/log.h"
#include "ctl/cmd.h"
#include "ctl/server.h"
#include "loop/job.h"
#include "route/nodes.h"
#include "store/journal.h"
#include "base/ban.h"

#define ROUND_MS       mk_nodes_timeout(2000)
#define SUSPECT_MS     (5 * ROUND_MS)  /* of a stall; then the nodes are asked  */
#define HAND_OVER_MS   (10 * ROUND_MS)
#define PROOF_MS       (3 * ROUND_MS)  /* for which a test counts, from its start */
#define HEALTHY_ROUNDS 15              /* of this node's disk, before it takes clients again */
#define LONELY_ROUNDS  3               /* without a peer that serves, likewise  */

/* A request to all nodes. The answer is one byte. */
#define HEALTH "disk-health"
enum { VERSION = 1 };
enum health { BAD, SYNCS, SERVES, READY };     /* each includes those before it */

static _Atomic bool is_testing, is_switching;
static _Atomic mk_usec proved_until;
static struct {
	struct mk_wtimer timer;
	unsigned healthy_rounds, lonely_rounds;
	bool is_running;
} here;

static void submit(_Atomic bool *is_busy, void (*run)(struct mk_job *j, void *store))
{
	struct mk_job *j;

	if (atomic_exchange(is_busy, true))
		return;
	j = mk_alloc(sizeof *j);
	j->run = run;
	mk_pool_submit(mk_cmd_pool, j);
}

/* ---- each node's health ---------------------------------------------------------------- */

static void test_disk(struct mk_job *j, void *)
{
	mk_usec until = mk_now_usec() + PROOF_MS * 1000;
	struct mk_buf path = { 0 };

	mk_buf_printf(&path, "%s/journal/sync-test", mk_server->config()->data_dir);
	proved_until = mk_file_replace(mk_buf_z(&path), "\n", 1) == 0 ? until : 0;
	unlink(mk_buf_z(&path));
	mk_buf_free(&path);
	mk_free(j);
	is_testing = false;
}

static enum health own_health(void)
{
	const char *why;

	if (mk_now_usec() >= proved_until || mk_journal_stalled_ms() >= ROUND_MS)
		return BAD;
	return mk_server_is_ready(&why) ? READY : mk_server_is_serving(&why) ? SERVES : SYNCS;
}

/* The test that it starts counts for the next round. */
static void on_question(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *q)
{
	const char health = (char)own_health();

	submit(&is_testing, test_disk);
	if (q != NULL)
		mk_cluster_answer(&q, 0, (struct mk_str){ &health, 1 });
}

/* ---- the node whose journal stalls ----------------------------------------------------- */

static void hand_over(struct mk_job *j, void *)
{
	mk_log(NULL, MK_ERROR, "the journal can't be synced, so this node hands its users to other nodes",
		"stalled_ms=%lld", (long long)mk_journal_stalled_ms());
	/* An account can't move while it waits for the journal, nor can a peer's frames be acknowledged. */
	if (mk_adapter_drain(MK_WAITING_DISK))
		mk_journal_skip_syncs(true);
	mk_free(j);
	is_switching = false;
}

static void take_back(struct mk_job *j, void *)
{
	mk_log(NULL, MK_NOTICE, "this node no longer hands its users to other nodes", "reason=%s",
		own_health() != BAD ? "its disk works again" : "no other node is healthy");
	mk_journal_skip_syncs(false);
	mk_adapter_end_disk_drain();
	mk_free(j);
	is_switching = false;
}

static void on_answers(struct mk_inst *, const struct mk_cluster_reply *r, size_t n, void *)
{
	uint8_t best = BAD;

	if (r == NULL || !here.is_running)
		return;
	for (size_t k = 1; k < n; k++)
		if (r[k].err == 0 && r[k].bytes.n == 1 && (uint8_t)r[k].bytes.p[0] > best)
			best = (uint8_t)r[k].bytes.p[0];
	here.healthy_rounds = own_health() != BAD ? here.healthy_rounds + 1 : 0;
	here.lonely_rounds = best < SERVES ? here.lonely_rounds + 1 : 0;
	if (!mk_waiting_has(MK_WAITING_DISK)) {
		if (best >= READY && mk_journal_stalled_ms() >= HAND_OVER_MS)
			submit(&is_switching, hand_over);
	} else if (here.healthy_rounds >= HEALTHY_ROUNDS || here.lonely_rounds >= LONELY_ROUNDS) {
		submit(&is_switching, take_back);
	}
}

static void run_round(struct mk_wtimer *t)
{
	const struct mk_cluster_msg m = { .size = sizeof m, .version = VERSION, .name = HEALTH,
		.node = MK_CLUSTER_ALL };

	if (mk_waiting_has(MK_WAITING_DISK) || mk_journal_stalled_ms() >= SUSPECT_MS)
		mk_cluster_ask(NULL, &m, ROUND_MS, on_answers, NULL);
	mk_wtimer_start(t, ROUND_MS, run_round);
}

void mk_bad_disk_init(void) { mk_cluster_handle(NULL, HEALTH, VERSION, on_question); }

void mk_bad_disk_start(struct mk_worker *w, void *)
{
	if (w->index != 0)
		return;
	here.is_running = true;
	mk_wtimer_start(&here.timer, ROUND_MS, run_round);
}

void mk_bad_disk_stop(struct mk_worker *w, void *)
{
	if (w->index != 0)
		return;
	here.is_running = false;
	mk_wtimer_stop(&here.timer);
}
