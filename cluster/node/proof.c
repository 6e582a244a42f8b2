/*
 * node/proof.c - stores this process's proof that it shares the database, and verifies those of others
 */
#include "cluster/node/proof.h"

#include <meerkat/full.h>
#include <meerkat/log.h>
#include "cluster/node/id.h"
#include "cluster/node/lease_row.h"
#include "cluster/node/local.h"
#include "store/generation.h"
#include "store/store.h"
#include "base/ban.h"

#define SCOPE "*process"               /* number: -1 - the node's id; name: the epoch */
#define PROCESSES (4 * MK_NODES_MAX)
/* These grow with the timeout factor. */
#define MISSING_TIME INT64_C(3000000)  /* for storing a proof again that the database has lost */
#define AWAITED_TIME INT64_C(5000000)  /* longer than the pause between two dials */
#define COMPARE_TIME INT64_C(2000000)  /* between two comparisons of the database's hosts */
#define SERVING_TIME INT64_C(15000000) /* the same, if the only reason is that a node is missing */

struct process {
	uint64_t epoch;
	mk_usec used_at;
	mk_usec missing_since;         /* 0: its proof has not been asked for   */
	mk_usec awaits_until;
	mk_usec refuses_since;         /* 0: it does not refuse this process    */
	mk_usec returned_at;           /* after it was taken over; 0: it has not */
	bool is_proven, is_foreign;
};

/* The result of one access. */
struct proofs { mk_usec began; uint32_t n; uint64_t epoch[MK_NODE_IDS]; };

static struct {
	int64_t number;                /* of this node's row                    */
	bool is_busy;
	struct proofs stored;
	struct process process[PROCESSES];
} here;

static struct {
	struct mk_pool *pool;          /* NULL: each database has one host      */
	struct mk_job job;
	struct mk_msg msg;
	mk_usec began, next;
	mk_usec compared_at;           /* when the last complete comparison began */
	enum mk_host_comparison result;        /* written by the job            */
	bool is_wanted, is_unsure, was_refused, is_trusted;
	bool is_current;               /* by the last comparison                */
	int heard, up;                 /* peers                                 */
	mk_usec lost_at;               /* when one of those numbers last fell   */
	_Atomic int nodes;             /* that the database knows, with this one */
} hosts;

static _Atomic bool is_in_doubt;

/* ---- the rows ------------------------------------------------------------------------ */

static bool has_proof(const struct proofs *p, uint64_t epoch)
{
	for (uint32_t k = 0; k < p->n; k++)
		if (p->epoch[k] == epoch)
			return true;
	return false;
}

/* Reads all proofs, and stores that of this process if it is missing. *out is untouched after a failure. */
static void exchange(struct mk_store *st, uint64_t own, struct proofs *out)
{
	const struct mk_range range = { .size = sizeof range, .limit = MK_NODE_IDS };
	const struct mk_value row[] = { mk_textz(SCOPE), mk_int(here.number),
		mk_textz(mk_arena_printf(mk_store_arena(st), "%lld", (long long)own)) };
	struct mk_rows rows = { 0 };
	mk_usec began = mk_now_usec();
	int64_t epoch;

	if (mk_query(st, &mk_node_id_table, row, &range, &rows) > MK_STORE_NOTFOUND)
		return;
	out->began = began;
	out->n = 0;
	for (uint32_t k = 0; k < rows.n; k++)
		if (mk_parse_int(mk_value_str(&rows.row[k].v[2]), INT64_MIN, INT64_MAX, &epoch) == 0)
			out->epoch[out->n++] = (uint64_t)epoch;
	if (has_proof(out, own))
		return;
	mk_reserve_begin();
	mk_put(st, &mk_node_id_table, row, MK_ANY);
	mk_reserve_end();
}

void mk_proof_count_nodes(struct mk_store *st)
{
	int n = mk_node_id_count(st);

	if (n > 0)
		hosts.nodes = n;
}

void mk_proof_open(struct mk_store *st, int node_id)
{
	here.number = -1 - node_id;
	exchange(st, mk_local.epoch, &here.stored);
	/* A host that does not answer must not hold up the thread of the lease. */
	if (hosts.pool == NULL && mk_generation_is_watched()) {
		hosts.pool = mk_store_pool_new("hosts", 1);
		hosts.nodes = MK_NODE_IDS;
		mk_proof_count_nodes(st);
		hosts.lost_at = mk_now_usec();
		is_in_doubt = true;
	}
}

void mk_proof_close(void)
{
	if (hosts.pool != NULL)
		mk_pool_free(&hosts.pool);
}

struct access { struct mk_job job; struct mk_msg msg; uint64_t own; struct proofs found; };

static void end_access(struct mk_msg *m)
{
	struct access *a = MK_CONTAINER(m, struct access, msg);

	if (a->found.began != 0)
		here.stored = a->found;
	here.is_busy = false;
	mk_free(a);
}

static void run_access(struct mk_job *j, void *st)
{
	struct access *a = MK_CONTAINER(j, struct access, job);

	mk_store_ignore_pause(st);
	exchange(st, a->own, &a->found);
	mk_store_job_end(st);
	a->msg.fn = end_access;
	if (!mk_node_post(&a->msg))
		mk_free(a);
}

static void refresh(void)
{
	if (here.is_busy)
		return;
	struct access *a = mk_alloc(sizeof *a);

	here.is_busy = true;
	a->own = mk_local.epoch;
	a->job.run = run_access;
	mk_lease_row_submit(&a->job);
}

/* ---- whether this process uses a former primary -------------------------------------- */

static void end_comparison(struct mk_msg *)
{
	hosts.is_unsure = hosts.result == MK_HOST_UNSURE;
	hosts.is_current = hosts.result == MK_HOST_CURRENT;
	if (hosts.result == MK_HOST_BEHIND)
		mk_node_restart("another host of the database has newer data");
	else
		hosts.compared_at = hosts.began;
	hosts.next = mk_now_usec() + COMPARE_TIME * mk_local.timeout_factor;
}

static void run_comparison(struct mk_job *, void *)
{
	hosts.result = mk_generation_compare();
	hosts.msg = (struct mk_msg){ .fn = end_comparison };
	mk_node_post(&hosts.msg);
}

/* True if some node is silent or down. */
static bool count_peers(mk_usec now)
{
	int heard = 0;

	for (const struct peer *p = mk_local.peer; p < mk_local.peer + MK_NODES_MAX; p++)
		heard += p->is_up && p->shown.state == MK_MEMBER_ALIVE;
	if (heard < hosts.heard || mk_local.others_up < hosts.up)
		hosts.lost_at = now;
	hosts.heard = heard;
	hosts.up = mk_local.others_up;
	if (hosts.nodes <= hosts.up)
		hosts.nodes = hosts.up + 1;
	return heard + 1 < hosts.nodes;
}

bool mk_proof_doubts_host(void) { return atomic_load_explicit(&is_in_doubt, memory_order_relaxed); }

void mk_proof_compare_hosts(bool is_waiting, mk_usec now)
{
	if (hosts.pool == NULL)
		return;
	bool misses_node = count_peers(now), is_stale = hosts.compared_at < hosts.lost_at;
	bool is_due = misses_node &&
		(is_stale || now - hosts.began >= SERVING_TIME * mk_local.timeout_factor);

	is_in_doubt = misses_node && (is_stale || !hosts.is_current);
	if (now < hosts.next || !(is_waiting || hosts.is_wanted || is_due))
		return;
	hosts.is_wanted = false;
	hosts.began = now;
	hosts.next = INT64_MAX;
	hosts.job = (struct mk_job){ .run = run_comparison };
	mk_pool_submit(hosts.pool, &hosts.job);
}

bool mk_proof_suspects_host(void)
{
	return hosts.was_refused && hosts.is_unsure && !hosts.is_trusted && !mk_local.has_served;
}

void mk_proof_trust_host(void) { hosts.is_trusted = true; }

/* ---- other processes ----------------------------------------------------------------- */

/* A new one replaces the entry that was used least recently. */
static struct process *process_of(uint64_t epoch)
{
	struct process *found = here.process;

	for (struct process *p = here.process; p < here.process + PROCESSES && found->epoch != epoch; p++)
		if (p->epoch == epoch || p->used_at < found->used_at)
			found = p;
	if (found->epoch != epoch)
		*found = (struct process){ .epoch = epoch };
	found->used_at = mk_now_usec();
	return found;
}

/*
 * A process that was taken over may have gone on with another host, so its proof is outdated. Over a link,
 * the higher view would win, and not the newer data. So each side compares the hosts first.
 */
static bool awaits_comparison(struct process *p, struct mk_str name)
{
	int k = mk_node_named(name);

	if (hosts.pool == NULL || k < 0 || mk_local.peer[k].is_up ||
	    mk_local.peer[k].shown.epoch != p->epoch ||
	    mk_view_find(mk_lease_view(mk_local.lease), p->epoch) >= 0)
		return false;
	if (p->returned_at == 0) {
		p->returned_at = p->used_at;
		hosts.is_wanted = true;
	}
	return hosts.compared_at < p->returned_at;
}

enum mk_refusal mk_proof_verify(const struct mk_who *who)
{
	struct process *p = process_of(who->epoch);

	if (awaits_comparison(p, who->name))
		return MK_REFUSED_UNPROVEN;
	/* A member needs no database to open its links again. */
	p->is_proven |= mk_view_find(mk_lease_view(mk_local.lease), who->epoch) >= 0 ||
		has_proof(&here.stored, who->epoch);
	if (p->is_proven)
		return MK_REFUSED_NOT;
	if (p->missing_since == 0)
		p->missing_since = p->used_at;
	if (!p->is_foreign && here.stored.began - p->missing_since > MISSING_TIME * mk_local.timeout_factor) {
		p->is_foreign = true;
		mk_log(NULL, MK_WARN, "a process with this cluster's credentials uses another database, and "
			"is refused", "node=%.*s address=%.*s", (int)who->name.n, who->name.p,
			(int)who->address.n, who->address.p);
	}
	refresh();
	return p->is_foreign ? MK_REFUSED_CLUSTER : MK_REFUSED_UNPROVEN;
}

void mk_proof_vouch(uint64_t process) { process_of(process)->is_proven = true; }

void mk_proof_doubted(uint64_t process, enum mk_refusal why)
{
	struct process *p = process_of(process);

	if (why == MK_REFUSED_CLUSTER && hosts.pool != NULL) {
		hosts.is_wanted = hosts.was_refused = true;
		if (p->refuses_since == 0)
			p->refuses_since = p->used_at;
	}
	p->awaits_until =
		why == MK_REFUSED_UNPROVEN ? mk_now_usec() + AWAITED_TIME * mk_local.timeout_factor : 0;
	refresh();
}

bool mk_proof_is_awaited_by(uint64_t process)
{
	const struct process *p = process_of(process);

	return mk_now_usec() < p->awaits_until || hosts.compared_at < p->refuses_since ||
	       mk_proof_suspects_host();
}

void mk_proof_linked(uint64_t process) { process_of(process)->awaits_until = 0; }
