/*
 * home/home_test.c - what the simulator does not check: frame counts, the winner of a conflict, bad input
 *
 * Three nodes run in one process. Time advances only when a test advances it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include "cluster/home/home.h"
#include "cluster/sim/dice.h"
#include "loop/quiesce.h"

enum { NODES = 3, NOT_ANSWERED = -9 };
#define MS INT64_C(1000)

struct node {
	struct mk_directory *directory;
	struct mk_share *share;
	struct mk_homes *homes;
	bool is_busy;                  /* does not settle accounts by itself */
	uint64_t ticket, lost;
	unsigned requests, answers;    /* frames that it sent                   */
};

static struct node node[NODES];
static mk_usec now;
static struct mk_buf wire[NODES][NODES];       /* from, to                  */

static mk_usec env_now(struct mk_env *)
{
	return now;
}
static const struct mk_env_ops ops = { .now = env_now };
static struct mk_env env = { .ops = &ops };

static uint64_t account_of(unsigned k) { return (k + 1) * UINT64_C(0x9e3779b97f4a7c15) >> 8; }

/* ---- three nodes --------------------------------------------------------------- */

static bool send_to(void *arg, int peer, const struct mk_control *c)
{
	struct node *n = arg;

	n->requests += c->type == MK_FRAME_OWNER_REQ;
	n->answers += c->type == MK_FRAME_OWNER_RES;
	mk_control_write(&wire[n - node][peer], c);
	return true;
}

static bool share_to(void *arg, const char *to, const struct mk_control *c)
{
	return send_to(arg, to[0] - 'a', c);
}

static void on_answered(void *, void *context, int home)
{
	assert_int_equal(*(int *)context, NOT_ANSWERED);
	*(int *)context = home;
}

static void on_settle(void *arg, uint64_t, uint64_t ticket)
{
	struct node *n = arg;

	n->ticket = ticket;
	if (!n->is_busy)
		mk_homes_settled(n->homes, ticket);
}

static void on_lost(void *arg, uint64_t account)
{
	struct node *n = arg;

	assert_int_equal(n->lost, 0);
	n->lost = account;
}

static void receive(int from, int to)
{
	static struct mk_control c;
	struct mk_buf b = wire[from][to];
	struct mk_frame f;
	char name[] = { (char)('a' + from), '\0' };

	wire[from][to] = (struct mk_buf){ 0 };
	for (size_t at = 0; at < b.n;) {
		int r = mk_frame_read(b.p + at, b.n - at, MK_FRAME_CONTROL_MAX, &f);

		assert_true(r > 0);
		at += (size_t)r;
		assert_int_equal(mk_control_read(&f, &c), 0);
		mk_share_receive(node[to].share, name, &c);
		mk_homes_receive(node[to].homes, from, &c);
	}
	mk_buf_free(&b);
}

static void pass(mk_usec time)
{
	for (mk_usec end = now + time; now <= end; now += MS) {
		for (int k = 0; k < NODES; k++) {
			mk_homes_flush(node[k].homes, now);
			mk_share_flush(node[k].share, now);
		}
		for (int k = 0; k < NODES * NODES; k++)
			receive(k / NODES, k % NODES);
	}
}

static void meet(int a, int b, enum mk_member_state state)
{
	struct mk_member m = { .name = { (char)('a' + b) }, .epoch = 1, .state = state, .since = now };

	mk_share_changed(node[a].share, &m);
	mk_homes_changed(node[a].homes, b, &m);
	if (state == MK_MEMBER_ALIVE) {
		mk_share_linked(node[a].share, m.name, 1);
		mk_homes_linked(node[a].homes, b);
	} else {
		mk_share_unlinked(node[a].share, m.name);
		mk_homes_unlinked(node[a].homes, b);
	}
}

static void link_nodes(int a, int b, enum mk_member_state state)
{
	meet(a, b, state);
	meet(b, a, state);
}

/* others: as in mk_homes_conf. */
static void make_nodes(int others)
{
	for (int k = 0; k < NODES; k++) {
		struct node *n = &node[k];
		char name[] = { (char)('a' + k), '\0' };

		*n = (struct node){ .directory = mk_directory_new() };
		n->share = mk_share_new(&(struct mk_share_conf){ .directory = n->directory,
			.log_size = 4096, .arg = n, .send = share_to });
		n->homes = mk_homes_new(&(struct mk_homes_conf){ .env = &env, .directory = n->directory,
			.share = n->share, .name = name, .clock = 1000, .arg = n, .send = send_to,
			.answered = on_answered, .settle = on_settle, .lost = on_lost, .others = others });
	}
}

static void begin(void)
{
	make_nodes(0);
	for (int k = 0; k < NODES; k++)
		link_nodes(k, (k + 1) % NODES, MK_MEMBER_ALIVE);
	pass(1000 * MS);
}

static void end(void)
{
	for (int k = 0; k < NODES; k++) {
		mk_homes_free(&node[k].homes);
		mk_share_free(&node[k].share);
		mk_directory_free(&node[k].directory);
	}
	for (int k = 0; k < NODES * NODES; k++)
		mk_buf_free(&wire[k / NODES][k % NODES]);
}

/* Returns the first account with this default owner. */
static uint64_t account_with(int default_owner)
{
	unsigned k = 0;

	while (mk_homes_find(node[(default_owner + 1) % NODES].homes, account_of(k)) != default_owner)
		k++;
	return account_of(k);
}

/* ---- tests --------------------------------------------------------------------- */

static void test_concurrent_requests_are_batched(void **)
{
	enum { REQUESTS = 3000 };
	static int home[REQUESTS];
	unsigned requests, answers;

	begin();
	requests = node[0].requests;
	answers = node[1].answers;
	for (unsigned k = 0; k < REQUESTS; k++) {
		home[k] = NOT_ANSWERED;
		mk_homes_acquire(node[0].homes, account_of(k), &home[k]);
	}
	pass(5 * MS);
	for (unsigned k = 0; k < REQUESTS; k++) {
		assert_int_equal(home[k], MK_HOME_HERE);
		assert_int_equal(mk_homes_find(node[0].homes, account_of(k)), MK_HOME_HERE);
		assert_int_equal(mk_homes_find(node[1].homes, account_of(k)), 0);
	}
	/* One to each other node, and one back. */
	assert_int_equal(node[0].requests - requests, 2);
	assert_int_equal(node[1].answers - answers, 1);
	end();
}

static void test_each_node_is_default_owner_of_its_share(void **)
{
	unsigned of[NODES] = { 0 };

	begin();
	for (unsigned k = 0; k < 3000; k++) {
		int home = mk_homes_find(node[0].homes, account_of(k));

		of[home == MK_HOME_HERE ? 0 : home]++;
		assert_int_equal(mk_homes_find(node[1].homes, account_of(k)),
			home == MK_HOME_HERE ? 0 : home == 1 ? MK_HOME_HERE : home);
	}
	for (int k = 0; k < NODES; k++)
		assert_in_range(of[k], 900, 1100);
	end();
}

/* Nodes of two versions must agree on them. */
static void test_default_owners_are_the_same_in_every_version(void **)
{
	char owners[33] = "";

	begin();
	for (unsigned k = 0; k < sizeof owners - 1; k++) {
		int home = mk_homes_find(node[0].homes, account_of(k));

		owners[k] = (char)('a' + (home == MK_HOME_HERE ? 0 : home));
	}
	assert_string_equal(owners, "acbaababaccaccaabbaaaabaaabcbacc");
	end();
}

static void test_all_nodes_agree_on_the_successor(void **)
{
	int successor[3000];

	begin();
	for (unsigned k = 0; k < 3000; k++) {
		successor[k] = mk_homes_successor(node[1].homes, account_of(k));
		assert_int_not_equal(successor[k], mk_homes_find(node[1].homes, account_of(k)));
		assert_int_equal(mk_homes_successor(node[0].homes, account_of(k)),
			successor[k] == 0 ? MK_HOME_HERE : successor[k] == MK_HOME_HERE ? 1 : successor[k]);
	}
	/* The home node of some accounts is lost. */
	meet(1, 2, MK_MEMBER_DEAD);
	for (unsigned k = 0; k < 3000; k++) {
		int home = mk_homes_find(node[1].homes, account_of(k));

		assert_true(home == successor[k] || mk_homes_successor(node[1].homes, account_of(k)) ==
			(home == 0 ? MK_HOME_HERE : 0));
	}
	meet(1, 0, MK_MEMBER_DEAD);
	assert_int_equal(mk_homes_successor(node[1].homes, account_of(0)), MK_HOME_NONE);
	end();
}

static void test_the_former_default_owner_is_known_for_ten_seconds(void **)
{
	begin();
	const uint64_t moves = account_with(2), stays = account_with(0);
	mk_homes_retire(node[2].homes);
	pass(11000 * MS);
	const int former = mk_homes_find(node[2].homes, moves);
	assert_int_equal(mk_homes_former_owner(node[2].homes, moves), MK_HOME_NONE);
	mk_homes_end_retirement(node[2].homes);
	pass(9000 * MS);
	assert_int_equal(mk_homes_former_owner(node[2].homes, moves), former);
	assert_int_equal(mk_homes_former_owner(node[former].homes, moves), MK_HOME_HERE);
	assert_int_equal(mk_homes_former_owner(node[2].homes, stays), MK_HOME_NONE);
	pass(2000 * MS);
	assert_int_equal(mk_homes_former_owner(node[2].homes, moves), MK_HOME_NONE);
	end();
}

static void test_the_accounts_of_a_lost_node_are_known_after_its_return(void **)
{
	int home = NOT_ANSWERED;
	uint64_t account;

	begin();
	account = account_with(2);
	mk_homes_acquire(node[2].homes, account, &home);
	pass(100 * MS);
	meet(1, 2, MK_MEMBER_UNREACHABLE);
	meet(1, 2, MK_MEMBER_DEAD);
	mk_homes_release(node[2].homes, account);
	meet(1, 2, MK_MEMBER_ALIVE);
	pass(1000 * MS);
	assert_true(mk_homes_was_at(node[1].homes, account, 2));
	now += 59000 * MS;
	pass(1000 * MS);
	assert_false(mk_homes_was_at(node[1].homes, account, 2));
	end();
}

static void test_the_default_owner_settles_before_another_node_opens(void **)
{
	int home = NOT_ANSWERED, other = NOT_ANSWERED;
	uint64_t account;

	begin();
	account = account_with(1);
	node[1].is_busy = true;
	mk_homes_acquire(node[0].homes, account, &home);
	pass(100 * MS);
	/* From now on its stanzas go to the other node, whose request is still pending. */
	assert_int_equal(home, NOT_ANSWERED);
	assert_int_equal(mk_homes_find(node[1].homes, account), 0);
	assert_int_equal(mk_homes_find(node[0].homes, account), MK_HOME_HERE);
	mk_homes_acquire(node[2].homes, account, &other);
	mk_homes_settled(node[1].homes, node[1].ticket + 1);           /* a wrong ticket */
	pass(10 * MS);
	assert_int_equal(home, NOT_ANSWERED);
	assert_int_equal(other, 0);
	mk_homes_settled(node[1].homes, node[1].ticket);
	pass(10 * MS);
	assert_int_equal(home, MK_HOME_HERE);
	mk_homes_settled(node[1].homes, node[1].ticket);               /* once more */
	mk_homes_release(node[0].homes, account);
	pass(10 * MS);
	assert_int_equal(mk_homes_find(node[0].homes, account), 1);
	/* A default owner that never settles is not waited for. */
	home = NOT_ANSWERED;
	mk_homes_acquire(node[0].homes, account, &home);
	pass(3100 * MS);
	assert_int_equal(home, MK_HOME_HERE);
	end();
}

static void test_the_first_owner_wins_a_conflict(void **)
{
	for (int first = 0; first < 2; first++) {
		int home[2] = { NOT_ANSWERED, NOT_ANSWERED }, again = NOT_ANSWERED;

		begin();
		link_nodes(0, 1, MK_MEMBER_UNREACHABLE);
		link_nodes(0, 2, MK_MEMBER_UNREACHABLE);
		pass(1000 * MS);
		mk_homes_acquire(node[first].homes, account_of(7), &home[first]);
		pass(2000 * MS);
		mk_homes_acquire(node[1 - first].homes, account_of(7), &home[1 - first]);
		pass(100 * MS);
		assert_int_equal(home[0], MK_HOME_HERE);
		assert_int_equal(home[1], MK_HOME_HERE);
		link_nodes(0, 1, MK_MEMBER_ALIVE);
		link_nodes(0, 2, MK_MEMBER_ALIVE);
		pass(700 * MS);
		assert_int_equal(node[first].lost, 0);
		assert_int_equal(node[1 - first].lost, account_of(7));
		for (int k = 0; k < NODES; k++)
			assert_int_equal(mk_homes_find(node[k].homes, account_of(7)),
				k == first ? MK_HOME_HERE : first);
		mk_homes_acquire(node[1 - first].homes, account_of(7), &again);
		assert_int_equal(again, first);
		mk_homes_release(node[1 - first].homes, account_of(7));
		pass(10 * MS);
		assert_int_equal(mk_homes_find(node[1 - first].homes, account_of(7)), first);
		end();
	}
}

static void test_requests_of_one_node_share_an_answer(void **)
{
	int home[3] = { NOT_ANSWERED, NOT_ANSWERED, NOT_ANSWERED };
	uint64_t account;

	begin();
	account = account_with(1);
	mk_homes_acquire(node[0].homes, account, &home[0]);
	mk_homes_acquire(node[0].homes, account, &home[1]);
	pass(5 * MS);
	assert_int_equal(home[0], MK_HOME_HERE);
	assert_int_equal(home[1], MK_HOME_HERE);
	mk_homes_acquire(node[0].homes, account, &home[2]);
	assert_int_equal(home[2], MK_HOME_HERE);
	/* Some stay without an answer. */
	home[0] = NOT_ANSWERED;
	mk_homes_acquire(node[0].homes, account_with(2), &home[0]);
	mk_homes_acquire(node[0].homes, account_with(2), &home[0]);
	end();
	assert_int_equal(home[0], NOT_ANSWERED);
}

static void test_after_an_upgrade_a_node_waits_for_those_that_were_there(void **)
{
	make_nodes(2);
	link_nodes(0, 1, MK_MEMBER_ALIVE);
	pass(1000 * MS);
	assert_false(mk_homes_is_ready(node[0].homes));
	link_nodes(0, 2, MK_MEMBER_ALIVE);
	pass(100 * MS);
	assert_true(mk_homes_is_ready(node[0].homes));
	/* This one never meets the third. */
	assert_false(mk_homes_is_ready(node[1].homes));
	pass(2000 * MS);
	assert_true(mk_homes_is_ready(node[1].homes));
	end();
}

static void test_malformed_cells_do_no_harm(void **)
{
	static struct mk_control c;
	struct mk_dice d = { 1 };
	int home = NOT_ANSWERED;

	begin();
	node[0].is_busy = true;
	mk_homes_acquire(node[0].homes, account_with(1), &home);
	for (int k = 0; k < 2000; k++) {
		struct mk_buf cells = { 0 };

		for (int64_t n = mk_dice_in(&d, 0, 100); n > 0; n--)
			mk_cells_add(&cells, (struct mk_cell){ mk_dice_is(&d, 50) ? mk_dice_u64(&d) :
				account_of((unsigned)mk_dice_in(&d, 0, 100)), mk_dice_u64(&d) >> mk_dice_in(&d, 0, 63) });
		c = (struct mk_control){ .type = mk_dice_is(&d, 50) ? MK_FRAME_OWNER_REQ : MK_FRAME_OWNER_RES,
			.is_ready = mk_dice_is(&d, 90), .cells = { cells.p, cells.n } };
		mk_homes_receive(node[0].homes, (int)mk_dice_in(&d, 1, 2), &c);
		mk_buf_free(&cells);
		if (k % 100 == 0)
			pass(MS);
	}
	/* All of it is forgotten. */
	c = (struct mk_control){ .type = MK_FRAME_OWNER_RES, .is_ready = 1 };
	mk_homes_receive(node[0].homes, 1, &c);
	mk_homes_receive(node[0].homes, 2, &c);
	pass(7000 * MS);
	assert_int_equal(home, MK_HOME_HERE);
	assert_int_equal(mk_directory_count(node[0].directory), 1);
	end();
}

static _Atomic bool is_over;

static void *look(void *)
{
	struct mk_quiet quiet = { 0 };
	uintptr_t wrong = 0;

	mk_quiet_join(&quiet, NULL);
	for (unsigned k = 0; !atomic_load(&is_over); k++) {
		int home = mk_homes_find(node[0].homes, account_of(k % 1000));

		wrong += home < MK_HOME_HERE || home >= NODES;
		mk_quiet_pass(&quiet);
	}
	mk_quiet_leave(&quiet);
	return (void *)wrong;
}

static void test_any_thread_may_look_while_nodes_come_and_go(void **)
{
	pthread_t reader;
	void *wrong;

	begin();
	assert_int_equal(pthread_create(&reader, NULL, look, NULL), 0);
	for (int k = 0; k < 300; k++) {
		link_nodes(0, 1 + k % 2, k % 4 < 2 ? MK_MEMBER_UNREACHABLE : MK_MEMBER_ALIVE);
		pass(MS);
	}
	atomic_store(&is_over, true);
	pthread_join(reader, &wrong);
	assert_null(wrong);
	mk_quiet_drain();
	end();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_concurrent_requests_are_batched),
		cmocka_unit_test(test_each_node_is_default_owner_of_its_share),
		cmocka_unit_test(test_default_owners_are_the_same_in_every_version),
		cmocka_unit_test(test_all_nodes_agree_on_the_successor),
		cmocka_unit_test(test_the_former_default_owner_is_known_for_ten_seconds),
		cmocka_unit_test(test_the_accounts_of_a_lost_node_are_known_after_its_return),
		cmocka_unit_test(test_the_default_owner_settles_before_another_node_opens),
		cmocka_unit_test(test_the_first_owner_wins_a_conflict),
		cmocka_unit_test(test_requests_of_one_node_share_an_answer),
		cmocka_unit_test(test_after_an_upgrade_a_node_waits_for_those_that_were_there),
		cmocka_unit_test(test_malformed_cells_do_no_harm),
		cmocka_unit_test(test_any_thread_may_look_while_nodes_come_and_go),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
