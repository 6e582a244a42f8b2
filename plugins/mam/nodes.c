/*
 * mam/nodes.c - whether other nodes may have put rows into an archive that this one does not know of
 *
 * Clocks: a node that archives an id above what all nodes expect tells them. With clocks in step that is
 * one message a minute. So each node has an upper bound of the ids in all archives.
 *
 * Failovers: a lost node's last batch can reach the database after another node has taken its accounts over,
 * and its journal is replayed when it returns. For a while after either event, archives may have two writers.
 */
#include <meerkat/cluster.h>
#include <meerkat/reconcile.h>
#include <meerkat/table_home.h>
#include <pthread.h>
#include <stdatomic.h>

#include "moved.h"

#define CLOCK_MESSAGE "clock"
#define AHEAD_MS      50               /* of an id, above the bound, until it is announced */
#define OLD_MS        100              /* of an id, below the bound             */
#define BOUND_RUNS_MS (60 * 1000)      /* the bound grows with time for so long */
#define LOST_MS       (60 * 1000)      /* a failover lasts so long after a loss */
#define BACK_MS       (10 * 1000)      /* and after the node's return           */
#define MARGIN_MS     1000             /* for the directory to show a new home  */
#define NODES_MAX     1024

/* Only releases without leases use this table. It stays, so that their backups can be restored. */
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },       /* always "*"            */
	{ "node", MK_TEXT, MK_COL_SORT },
	{ "counter", MK_INT, 0 },
	{ 0 }
};
const struct mk_table archive_writers = { .size = sizeof archive_writers, .version = 1,
	.name = "archive_writers", .columns = columns,
	.needs = MK_NEEDS(MK_NEED_CONDITIONS), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "node", MK_ADDRESS_NONE, NULL }) };

_Atomic bool is_clustered;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* Written under the lock. The bound is offset_ms plus the monotonic time, up to until_ms of that. */
static _Atomic int64_t offset_ms, until_ms;
static _Atomic int64_t failover_until_ms, started_ms;
static unsigned lost_n;                /* under the lock, like is_lost          */
static bool is_lost[NODES_MAX];

static int64_t now_ms(void) { return mk_now_usec() / 1000; }

/* ---- clocks ------------------------------------------------------------------------------------ */

static int64_t bound_ms(void)
{
	int64_t now = now_ms(), until = until_ms;

	return offset_ms + (now < until ? now : until);
}

static void bound_raise(int64_t ms)
{
	pthread_mutex_lock(&lock);
	if (ms > bound_ms()) {
		offset_ms = ms - now_ms();
		until_ms = now_ms() + BOUND_RUNS_MS;
	}
	pthread_mutex_unlock(&lock);
}

static void announce(struct mk_inst *i, int node, int64_t ms)
{
	char text[24];

	snprintf(text, sizeof text, "%lld", (long long)ms);
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = CLOCK_MESSAGE, .node = node, .bytes = mk_strz(text) });
}

static void on_clock(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	int64_t ms;
	int r = mk_parse_int(m->bytes, 0, INT64_MAX / 2, &ms);

	if (r == 0)
		bound_raise(ms);
	if (q != NULL)
		mk_cluster_answer(&q, r, MK_STR_NONE);
}

bool nodes_id_is_old(struct mk_inst *i, int64_t id)
{
	int64_t ms = mk_uid_wall_ms(id), bound = bound_ms();

	if (ms > bound + AHEAD_MS) {
		bound_raise(ms);
		announce(i, MK_CLUSTER_ALL, ms);
	}
	return ms < bound - OLD_MS || ms < mk_wall_ms() - OLD_MS;
}

bool nodes_may_have_shared(struct mk_arena *a, struct owner o, int64_t id)
{
	const int64_t bound = bound_ms(), wall = mk_wall_ms();
	const int64_t since_ms = now_ms() - ((bound > wall ? bound : wall) - mk_uid_wall_ms(id)) - MARGIN_MS;

	/* What this node wrote before the plugin started is as unknown as another node's rows. */
	return since_ms <= started_ms || mk_cluster_may_have_moved(owner_address(a, o), since_ms * 1000);
}

/* ---- failovers --------------------------------------------------------------------------------- */

static void on_node(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	if ((what != MK_CLUSTER_UP && what != MK_CLUSTER_LOST) || node < 0 || node >= NODES_MAX)
		return;
	if (what == MK_CLUSTER_UP && until_ms != 0)
		announce(i, node, bound_ms());
	pthread_mutex_lock(&lock);
	if (what == MK_CLUSTER_LOST && !is_lost[node]) {
		lost_n++;
		undecided_expect();
		failover_until_ms = now_ms() + LOST_MS;
	} else if (what == MK_CLUSTER_UP && is_lost[node]) {
		if (--lost_n == 0 || failover_until_ms < now_ms() + BACK_MS)
			failover_until_ms = now_ms() + BACK_MS;
	}
	is_lost[node] = what == MK_CLUSTER_LOST;
	pthread_mutex_unlock(&lock);
}

bool nodes_fail_over(void) { return now_ms() < failover_until_ms; }

int nodes_start(struct mk_inst *i)
{
	char name[MK_CLUSTER_NAME];
	int r;

	mk_cluster_name(MK_CLUSTER_HERE, name);
	if (name[0] == '\0')
		return 0;
	if (!is_clustered) {
		bound_raise(mk_uid_wall_ms(mk_uid()));
		started_ms = now_ms();
		is_clustered = true;
	}
	r = mk_cluster_handle(i, CLOCK_MESSAGE, 1, on_clock);
	return r < 0 ? r : mk_cluster_watch(i, on_node);
}
