/*
 * lease/lease_test.c - the protocol under random faults: never two owners, and always progress
 *
 * usage: lease_test [FIRST-SEED [LAST-SEED]]
 *
 * The network delays and drops messages, but keeps their order. A storage call takes time before and after
 * it has its effect, and may have an effect although it fails.
 *
 * The one exception is a member that a newcomer has removed from the view. It may serve, but not use storage.
 */
#include <stdio.h>
#include <stdlib.h>
#include "base/list.h"
#include "cluster/lease/lease.h"
#include "cluster/sim/dice.h"

#define MS      INT64_C(1000)
#define SECOND  (1000 * MS)
#define STEP    (20 * MS)
#define NODES   7
#define FAULTS  14
#define WAIT    (6 * SECOND)           /* takeover_wait, unless a fault changes it */
#define LONG_WAIT (180 * SECOND)       /* its default, which is longer than a process stays paused */
#define FOR_EVER  (100000 * SECOND)
#define SEEDS   60

struct packet { struct mk_list node; mk_usec due; uint64_t from; size_t n; char bytes[]; };

struct node {
	char name[4];
	struct mk_lease *lease;        /* NULL: no process runs                 */
	struct mk_lease_conf conf;
	struct mk_lease_memory disk;
	struct mk_buf waited;          /* what a process that restarts hands on */
	mk_usec promised_at;           /* while it waits for storage            */
	int64_t drift_ppm;
	mk_usec stalled_until, runs_since, starts_at;
	bool has_database;
	mk_usec heard[NODES];          /* the failure detector                  */
	uint64_t heard_process[NODES];
	uint64_t shown[NODES];         /* the member that it routes to; 0: none */
	struct mk_list inbox[NODES];
	struct { mk_usec acts, ends; bool writes, probes; uint64_t version; struct mk_view view;
		struct mk_lease_row row; } call;       /* ends 0: none is running */
};

static struct {
	uint64_t seed;
	struct mk_dice dice;
	mk_usec now, wait;
	unsigned n;
	struct node node[NODES];
	bool is_cut[NODES][NODES];
	struct mk_view row;
	uint64_t version, processes;
	bool is_taken_over[1024];      /* by process                            */
	bool is_replaced[1024];        /* a newcomer has removed it             */
	bool is_read_only;
	bool promises_pass_cuts;       /* as when members refuse links, because they lack the database */
	unsigned restarts;
} w;

static void check(bool holds, const char *what)
{
	struct mk_buf row = { 0 };

	if (holds)
		return;
	mk_view_write(&row, &w.row);
	printf("seed %llu at %lld ms: %s\nrow: %s\n", (unsigned long long)w.seed, (long long)(w.now / MS), what,
		mk_buf_z(&row));
	exit(1);
}

static int64_t between(int64_t least, int64_t most) { return (int64_t)mk_dice_in(&w.dice, least, most); }
static unsigned index_of(const struct node *n) { return (unsigned)(n - w.node); }
static struct node *named(const char *name) { return &w.node[name[0] - 'a']; }
static mk_usec clock_of(const struct node *n) { return SECOND + w.now + w.now * n->drift_ppm / 1000000; }
static bool serves(const struct node *n) { return n->lease != NULL && clock_of(n) < mk_lease_end(n->lease); }

/* ---- the world around a process ---------------------------------------------------------- */

static void send_packet(void *node, const char *name, struct mk_str message)
{
	const struct node *from = node;
	struct node *to = named(name);
	struct packet *p;

	if (to->lease == NULL || w.is_cut[index_of(from)][index_of(to)])
		return;
	p = mk_alloc(sizeof *p + message.n);
	p->due = w.now + between(0, mk_dice_is(&w.dice, 2) ? 300 * MS : 10 * MS);
	p->from = from->conf.process;
	p->n = message.n;
	memcpy(p->bytes, message.p, message.n);
	mk_list_push(&to->inbox[index_of(from)], &p->node);
}

static bool is_reachable(void *node, const char *name, uint64_t process)
{
	const struct node *n = node;
	unsigned k = index_of(named(name));

	return n->heard_process[k] == process && w.now - n->heard[k] < 1500 * MS;
}

static void access_row(void *node, const struct mk_view *next, uint64_t version)
{
	struct node *n = node;
	mk_usec most = mk_dice_is(&w.dice, 3) ? 2 * SECOND : 20 * MS;

	n->disk = *mk_lease_memory(n->lease);
	n->call.probes = mk_lease_needs_probe(n->lease);
	n->call.acts = w.now + between(1, most);
	n->call.ends = n->call.acts + between(1, most);
	n->call.writes = next != NULL;
	n->call.version = version;
	if (next != NULL)
		n->call.view = *next;
}

static void note_replaced(const struct node *writer)
{
	int k = mk_view_named(&w.row, writer->name);

	if (k >= 0 && !(w.row.member[k].flags & (MK_VIEW_JOINING | MK_VIEW_LEFT)))
		return;
	for (const struct mk_view_member *m = w.row.member; m < w.row.member + w.row.n; m++)
		w.is_replaced[m->process] |= mk_view_find(&writer->call.view, m->process) < 0;
}

/* This goes on while the process stalls, and after it has ended. */
static void run_database(struct node *n)
{
	if (n->call.acts == 0 || w.now < n->call.acts)
		return;
	n->call.acts = 0;
	n->call.row = (struct mk_lease_row){ 0 };
	n->call.row.is_probed = n->call.probes && n->has_database && !w.is_read_only;
	if (n->call.writes && n->call.version == w.version && !w.is_read_only &&
	    (n->has_database || mk_dice_is(&w.dice, 5))) {
		note_replaced(n);
		w.row = n->call.view;
		w.version++;
		n->call.row.is_written = n->has_database;
	}
	n->call.view = w.row;
	n->call.row.is_read = n->has_database;
	n->call.row.view = w.version != 0 ? &n->call.view : NULL;
	n->call.row.version = w.version;
}

static void empty_inbox(struct node *n)
{
	for (unsigned k = 0; k < NODES; k++)
		for (struct mk_list *p; (p = mk_list_pop(&n->inbox[k])) != NULL;)
			mk_free(MK_CONTAINER(p, struct packet, node));
}

static void end_process(struct node *n, mk_usec downtime)
{
	mk_lease_free(&n->lease);
	mk_buf_free(&n->waited);
	n->promised_at = 0;
	empty_inbox(n);
	n->call.ends = 0;
	n->starts_at = w.now + downtime;
}

static void start_process(struct node *n)
{
	n->conf.process = ++w.processes;
	check(w.processes < sizeof w.is_taken_over, "processes restart without end");
	n->conf.before = n->disk;
	n->lease = mk_lease_new(&n->conf, clock_of(n));
	mk_lease_unpack_wait(n->lease, (struct mk_str){ n->waited.p, n->waited.n }, clock_of(n));
	mk_lease_note_promise(n->lease, n->promised_at);
	n->stalled_until = 0;
	memset(n->shown, 0, sizeof n->shown);
	memset(n->heard_process, 0, sizeof n->heard_process);
}

static void receive_from(struct node *n, const struct node *from)
{
	unsigned k = index_of(from);

	if (from->lease != NULL && !w.is_cut[k][index_of(n)] && !w.is_cut[index_of(n)][k] &&
	    w.now >= from->stalled_until) {
		if (n->heard_process[k] != from->conf.process)
			mk_lease_linked(n->lease, from->name, from->conf.process, clock_of(n));
		n->heard_process[k] = from->conf.process;
		n->heard[k] = w.now;
	}
	for (struct mk_list *first; (first = mk_list_first(&n->inbox[k])) != NULL;) {
		struct packet *p = MK_CONTAINER(first, struct packet, node);

		if (p->due > w.now)
			break;
		check(mk_lease_receive(n->lease, from->name, p->from, (struct mk_str){ p->bytes, p->n },
			clock_of(n)), "a message is refused");
		mk_list_remove(first);
		mk_free(p);
	}
}

/* As node/visible.c: a node that serves takes over from a member that is none any more. */
static void take_over(struct node *n)
{
	const struct mk_view *v = mk_lease_view(n->lease);

	for (unsigned k = 0; k < w.n && mk_view_find(v, n->conf.process) >= 0; k++) {
		int at = mk_view_named(v, w.node[k].name);

		if (n->shown[k] != 0 && !mk_lease_is_member(n->lease, n->shown[k]) && serves(n)) {
			w.is_taken_over[n->shown[k]] = true;
			n->shown[k] = 0;
		}
		if (n->shown[k] == 0 && at >= 0 && mk_lease_is_member(n->lease, v->member[at].process))
			n->shown[k] = v->member[at].process;
	}
}

/* As node/promise.c. */
static void offer_promise(struct node *n)
{
	struct mk_lease_memory m = n->disk;

	if (w.now < n->starts_at || w.now < n->stalled_until || w.now % SECOND != 0 ||
	    (n->lease != NULL && !mk_lease_may_promise(n->lease, &m)))
		return;
	for (struct node *to = w.node; to < w.node + w.n; to++) {
		bool is_cut = w.is_cut[index_of(n)][index_of(to)] || w.is_cut[index_of(to)][index_of(n)];

		if (to == n || to->lease == NULL || w.now < to->stalled_until ||
		    (is_cut && !w.promises_pass_cuts) ||
		    !mk_lease_wants_promise(to->lease, n->name, &m, clock_of(to)))
			continue;
		n->promised_at = clock_of(n);
		if (n->lease != NULL)
			mk_lease_note_promise(n->lease, n->promised_at);
		mk_lease_take_promise(to->lease, n->name, &m, clock_of(to));
	}
}

static void restart(struct node *n)
{
	struct mk_buf waited = { 0 };

	mk_lease_pack_wait(n->lease, &waited);
	end_process(n, 100 * MS);
	n->waited = waited;
	w.restarts++;
}

static void run_node(struct node *n)
{
	run_database(n);
	offer_promise(n);
	if (n->lease == NULL && w.now >= n->starts_at && n->has_database && n->call.acts == 0)
		start_process(n);
	if (n->lease == NULL || w.now < n->stalled_until)
		return;
	for (const struct node *from = w.node; from < w.node + w.n; from++)
		if (from != n)
			receive_from(n, from);
	if (n->call.ends != 0 && n->call.acts == 0 && w.now >= n->call.ends) {
		n->call.ends = 0;
		mk_lease_stored(n->lease, &n->call.row, clock_of(n));
	}
	mk_lease_run(n->lease, clock_of(n));
	take_over(n);
	if (mk_lease_is_over(n->lease))
		restart(n);
}

static bool may_use_storage(const struct node *n) { return clock_of(n) < mk_lease_storage_end(n->lease); }

static bool is_owner(const struct node *n)
{
	return serves(n) && (!w.is_replaced[n->conf.process] || may_use_storage(n));
}

/* Each node that serves must leave alone the accounts of each other one that does. */
static void check_one_owner(void)
{
	for (const struct node *a = w.node; a < w.node + w.n; a++)
		for (const struct node *b = w.node; b < w.node + w.n && is_owner(a); b++)
			check(!is_owner(b) || a == b || a->shown[index_of(b)] == b->conf.process,
				"two owners");
}

static void run_for(mk_usec time)
{
	for (mk_usec until = w.now + time; w.now < until; w.now += STEP) {
		for (struct node *n = w.node; n < w.node + w.n; n++) {
			run_node(n);
			check_one_owner();
		}
	}
}

/* ---- faults ------------------------------------------------------------------------------ */

static void split(unsigned parts)
{
	int64_t part[NODES] = { 0 };

	for (unsigned k = 0; k < w.n; k++)
		part[k] = between(1, parts);
	for (unsigned a = 0; a < w.n; a++)
		for (unsigned b = 0; b < w.n; b++)
			w.is_cut[a][b] = part[a] != part[b];
}

static void set_database(bool is_there)
{
	for (struct node *n = w.node; n < w.node + w.n; n++)
		n->has_database = is_there;
}

static void stop_in_order(struct node *n)
{
	if (!serves(n) || w.now < n->stalled_until)
		return;
	n->disk.has_left = true;
	mk_lease_give_back(n->lease, MK_VIEW_LEFT, clock_of(n));
	end_process(n, between(0, 10 * SECOND));
}

static void upgrade(struct node *n)
{
	struct mk_buf state = { 0 };

	if (!serves(n) || w.now < n->stalled_until || n->call.acts != 0)
		return;
	mk_lease_pack(n->lease, &state);
	end_process(n, 0);
	n->conf.before = n->disk;
	n->conf.before.process = 0;
	n->lease = mk_lease_new(&n->conf, clock_of(n));
	check(mk_lease_unpack(n->lease, (struct mk_str){ state.p, state.n }, clock_of(n)), "a state is refused");
	memset(n->heard_process, 0, sizeof n->heard_process);
	mk_buf_free(&state);
}

static void configure(struct node *n)
{
	n->conf.extra_time = between(0, 1) * between(0, 8 * SECOND);
	n->conf.takeover_wait = between(3 * SECOND, 2 * w.wait);
	if (n->lease != NULL)
		mk_lease_configure(n->lease, n->conf.extra_time, n->conf.takeover_wait, clock_of(n));
}

/* A process without its disk can't know that its node has left, so the protocol assumes that it has not. */
static void lose_disk(struct node *n)
{
	if (!serves(n))
		return;
	end_process(n, between(0, 10 * SECOND));
	n->disk = (struct mk_lease_memory){ 0 };
}

static void cause_fault(void)
{
	struct node *n = &w.node[between(0, w.n - 1)];

	switch (between(0, 13)) {
	case 0: case 1: split(2); break;
	case 2: split(3); break;
	case 3: split(1); break;
	case 4: w.is_cut[index_of(n)][between(0, w.n - 1)] = true; break;
	case 5: n->stalled_until = w.now + between(0, 2 * WAIT); break;
	case 6: end_process(n, between(0, 2 * WAIT)); break;
	case 7: lose_disk(n); break;
	case 8: stop_in_order(n); break;
	case 9: upgrade(n); break;
	case 10: configure(n); break;
	case 11: set_database(mk_dice_is(&w.dice, 50)); break;
	default: n->has_database = !n->has_database; break;
	}
}

/* ---- runs -------------------------------------------------------------------------------- */

static unsigned serving(void)
{
	unsigned count = 0;

	for (const struct node *n = w.node; n < w.node + w.n; n++)
		count += serves(n);
	return count;
}

/* Runs until that many nodes serve, and fails if that takes longer. */
static void expect_serving(unsigned count, mk_usec within, const char *what)
{
	for (mk_usec until = w.now + within; serving() != count; run_for(STEP))
		check(w.now < until, what);
}

static void begin_with(uint64_t seed, unsigned nodes, mk_usec wait)
{
	for (struct node *n = w.node; n < w.node + w.n; n++)
		end_process(n, 0);
	memset(&w, 0, sizeof w);
	w.seed = seed;
	w.wait = wait;
	w.dice = (struct mk_dice){ seed };
	w.n = nodes != 0 ? nodes : (unsigned)between(1, NODES);
	for (struct node *n = w.node; n < w.node + NODES; n++) {
		n->name[0] = (char)('a' + index_of(n));
		n->conf = (struct mk_lease_conf){ .name = n->name, .timeout_factor = 1, .takeover_wait = wait,
			.arg = n, .send = send_packet, .is_reachable = is_reachable, .access_row = access_row };
		n->drift_ppm = between(-9000, 9000);
		n->has_database = true;
		for (unsigned k = 0; k < NODES; k++)
			mk_list_init(&n->inbox[k]);
	}
	expect_serving(w.n, 60 * SECOND, "the first start does not end");
	run_for(3 * SECOND);
}

static void begin(uint64_t seed, unsigned nodes) { begin_with(seed, nodes, WAIT); }

/* In every third run, some nodes never come back. */
static void play_random_faults(uint64_t seed, mk_usec wait)
{
	unsigned rest;

	begin_with(seed, 0, wait);
	w.promises_pass_cuts = seed % 4 == 2;
	for (int k = 0; k < FAULTS; k++) {
		cause_fault();
		run_for(between(0, mk_dice_is(&w.dice, 40) ? 100 * MS
			: mk_dice_is(&w.dice, 60) ? wait : 3 * wait));
	}
	rest = seed % 3 == 0 ? (unsigned)between(1, w.n) : w.n;
	for (unsigned k = rest; k < w.n; k++)
		end_process(&w.node[k], FOR_EVER);
	split(1);
	set_database(true);
	run_for(2 * WAIT);
	expect_serving(rest, 96 * SECOND + 4 * wait, "not all nodes serve after the faults");
}

static void cut_off(unsigned first, unsigned count)
{
	for (unsigned a = first; a < first + count; a++)
		for (unsigned b = 0; b < w.n; b++)
			w.is_cut[a][b] = w.is_cut[b][a] = b < first || b >= first + count;
}

/* The last confirmation is a grant from all members, or after a short outage a change of the row. */
static void majority_takes_over_without_database(uint64_t seed, mk_usec outage)
{
	begin(seed, 3);
	set_database(false);
	run_for(outage);
	check(serving() == 3, "nodes pause although they reach each other");
	cut_off(2, 1);
	run_for(3 * SECOND);
	check(serving() == 2 && w.is_taken_over[w.node[2].conf.process], "the majority does not take over");
	expect_serving(0, WAIT - 2 * SECOND, "the majority does not pause");
	w.node[2].has_database = true;
	expect_serving(1, WAIT + 6 * SECOND, "the minority does not take over");
}

static void one_half_goes_on(uint64_t seed)
{
	begin(seed, seed % 2 == 0 ? 2 : 4);
	cut_off(0, w.n / 2);
	run_for(2 * SECOND);
	expect_serving(w.n / 2, 12 * SECOND, "no half goes on");
}

static void nobody_restarts_if_all_stall(uint64_t seed)
{
	begin(seed, 3);
	for (struct node *n = w.node; n < w.node + w.n; n++)
		n->stalled_until = w.now + 10 * WAIT;
	run_for(11 * WAIT);
	check(serving() == 3 && w.restarts == 0, "a node restarts after a stall of all");
}

static void lost_commits_are_written_again(uint64_t seed)
{
	uint64_t epoch;

	begin(seed, 3);
	epoch = w.row.epoch;
	end_process(&w.node[2], 0);
	cut_off(2, 1);
	w.row.epoch = 1;
	w.row.n = 0;
	w.version++;
	run_for(3 * WAIT);
	check(serving() == 2 && w.row.epoch > epoch, "an older view holds after the database was restored");
}

static void expect_steady(unsigned count, mk_usec time, const char *what)
{
	for (mk_usec until = w.now + time; w.now < until; run_for(STEP))
		check(serving() == count, what);
}

static void a_promise_lifts_the_limit(uint64_t seed, mk_usec downtime)
{
	begin(seed, 3);
	set_database(false);
	end_process(&w.node[2], downtime);
	run_for(downtime + 2 * SECOND);
	expect_steady(2, 5 * WAIT, "the majority pauses although the lost node has promised");
	cut_off(2, 1);
	w.node[2].has_database = true;
	w.promises_pass_cuts = true;
	expect_steady(2, 3 * WAIT, "a node takes over while it promises not to");
	w.promises_pass_cuts = false;
	expect_serving(0, WAIT + SECOND, "a promise lasts for ever");
	expect_serving(1, 5 * WAIT, "the node never takes over after its promise");
}

static void no_promise_follows_a_takeover(uint64_t seed)
{
	begin(seed, 3);
	w.node[0].has_database = w.node[1].has_database = false;
	cut_off(2, 1);
	for (mk_usec until = w.now + 5 * WAIT; w.row.n == 3; run_for(STEP))
		check(w.now < until, "the minority does not take over");
	end_process(&w.node[2], 0);
	set_database(false);
	split(1);
	expect_steady(0, WAIT, "members go on that were taken over");
}

static void the_wait_outlasts_a_restart(uint64_t seed)
{
	unsigned rest = 1 + seed % 2;

	begin_with(seed, 2 * rest + 1, LONG_WAIT);
	for (unsigned k = rest; k < w.n; k++)
		end_process(&w.node[k], FOR_EVER);
	run_for(64 * SECOND);
	check(w.restarts == rest, "a paused node keeps its clients for over a minute");
	expect_steady(0, LONG_WAIT - 64 * SECOND, "the rest does not wait");
	expect_serving(rest, 30 * SECOND, "the wait begins anew after a restart");
}

static void a_node_that_returns_ends_the_wait(uint64_t seed, mk_usec downtime)
{
	begin_with(seed, 3, LONG_WAIT);
	end_process(&w.node[1], downtime);
	end_process(&w.node[2], FOR_EVER);
	run_for(downtime);
	expect_serving(2, 25 * SECOND, "two of three nodes wait");
}

/* Adds a node that reaches no other one. */
static struct node *add_newcomer(void)
{
	cut_off(w.n++, 1);
	return &w.node[w.n - 1];
}

static void newcomers_take_over(uint64_t seed)
{
	begin(seed, 3);
	add_newcomer();
	expect_steady(3, 3 * WAIT, "a newcomer takes over from members that write the row");
	w.is_read_only = true;
	expect_steady(3, 3 * WAIT, "members pause while the database takes no writes");
	w.is_read_only = false;
	expect_steady(3, 3 * WAIT, "a newcomer counts the time in which nobody could write");
	for (unsigned k = 0; k < 3; k++)
		w.node[k].has_database = false;
	w.is_cut[3][0] = w.is_cut[0][3] = false;
	expect_steady(3, 3 * WAIT, "a newcomer takes over although it reaches a member");
	cut_off(3, 1);
	expect_steady(3, WAIT, "a newcomer does not wait");
	expect_serving(4, 8 * WAIT, "a newcomer waits for ever");
	set_database(true);
	expect_serving(1, WAIT, "members go on after they have read the row");
}

static void without_a_wait_only_the_operator_decides(uint64_t seed)
{
	struct mk_buf names = { 0 };

	begin_with(seed, 3, 0);
	for (unsigned k = 0; k < 3; k++)
		end_process(&w.node[k], FOR_EVER);
	add_newcomer()->conf.takeover_wait = WAIT;
	expect_steady(0, 5 * WAIT, "a newcomer takes over from members that have no time limit");
	mk_lease_declare_off(w.node[3].lease, &names);
	expect_serving(1, 15 * SECOND, "a newcomer ignores the operator");
	mk_buf_free(&names);
}

/* Whatever state the faults have left the node in. */
static void the_operator_ends_every_wait(uint64_t seed)
{
	struct mk_buf names = { 0 };

	begin_with(seed, 0, LONG_WAIT);
	for (int k = 0; k < FAULTS; k++) {
		cause_fault();
		run_for(between(0, 2 * SECOND));
	}
	for (unsigned k = 1; k < w.n; k++)
		end_process(&w.node[k], FOR_EVER);
	set_database(true);
	for (run_for(4 * WAIT); w.node[0].lease == NULL;)
		run_for(WAIT);
	mk_lease_declare_off(w.node[0].lease, &names);
	expect_serving(1, 15 * SECOND, "a node ignores the operator");
	mk_buf_free(&names);
}

/* The database's own tools bring back a view whose processes no node remembers. */
static void a_restored_view_has_a_short_wait(uint64_t seed)
{
	static struct mk_view dump;

	begin_with(seed, 3, LONG_WAIT);
	dump = w.row;
	for (unsigned k = 0; k < 3; k++)
		end_process(&w.node[k], 0);
	expect_serving(3, 60 * SECOND, "a cold start waits");
	run_for(WAIT);
	for (unsigned k = 0; k < 3; k++)
		end_process(&w.node[k], k == 0 ? 0 : FOR_EVER);
	w.row = dump;
	w.version++;
	expect_serving(1, 45 * SECOND, "a start from a restored view takes as long as takeover_wait");
}

static void an_upgrade_brings_its_wait(uint64_t seed)
{
	begin(seed, 3);
	while (w.node[0].call.acts != 0)
		run_for(STEP);
	w.node[0].conf.takeover_wait = LONG_WAIT;
	upgrade(&w.node[0]);
	check(may_use_storage(&w.node[0]), "an upgrade holds up storage");
	run_for(3 * WAIT);
	check(w.row.wait == LONG_WAIT && w.row.former_wait == LONG_WAIT, "the former default stays");
}

int main(int argc, char **argv)
{
	uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1;
	uint64_t last = argc > 2 ? strtoull(argv[2], NULL, 10) : argc > 1 ? first : SEEDS;

	for (uint64_t seed = first; seed <= last; seed++) {
		play_random_faults(seed, seed % 20 == 0 ? LONG_WAIT / 2 : WAIT);
		the_operator_ends_every_wait(seed);
		if (seed % 10 > 1)
			continue;
		majority_takes_over_without_database(seed, 0);
		majority_takes_over_without_database(seed, 3 * WAIT);
		one_half_goes_on(seed);
		nobody_restarts_if_all_stall(seed);
		lost_commits_are_written_again(seed);
		a_promise_lifts_the_limit(seed, SECOND);
		a_promise_lifts_the_limit(seed, 2 * WAIT);
		no_promise_follows_a_takeover(seed);
		the_wait_outlasts_a_restart(seed);
		a_node_that_returns_ends_the_wait(seed, seed % 2 == 0 ? 10 * SECOND : 90 * SECOND);
		newcomers_take_over(seed);
		without_a_wait_only_the_operator_decides(seed);
		a_restored_view_has_a_short_wait(seed);
		an_upgrade_brings_its_wait(seed);
	}
	play_random_faults(533, WAIT); /* half of the members crash while another one joins */
	lost_commits_are_written_again(1040);  /* a node serves before its first write has returned */
	for (struct node *n = w.node; n < w.node + w.n; n++)
		end_process(n, 0);
	return 0;
}
