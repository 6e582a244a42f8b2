/*
 * dqlite/server/transfers_test.c - what a leader sends over a link that takes minutes for one message
 */
#include "tuning.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define MEMBER 2
#define MINUTE 60000

static raft_time clock_ms = 1;
static unsigned sent, finished;
static raft_io_send_cb last_callback;

static raft_time read_clock(struct raft_io *)
{
	return clock_ms;
}

static int count_message(struct raft_io *, struct raft_io_send *, const struct raft_message *,
	raft_io_send_cb done)
{
	sent++;
	last_callback = done;
	return 0;
}

static void count_finished(struct raft_io_send *, int)
{
	finished++;
}

static struct raft_io network = { .time = read_clock, .send = count_message };
static struct raft_server server = { .id = MEMBER };
static struct raft_progress progress;
static struct raft leader = { .io = &network, .state = RAFT_LEADER, .election_timeout = 1500,
	.install_snapshot_timeout = MINUTE / 2, .configuration = { &server, 1 },
	.leader_state.progress = &progress };

static bool is_sent(struct raft_io_send *request, raft_index after, size_t bytes)
{
	struct raft_entry entry = { .buf.len = bytes };
	struct raft_message m = { .type = RAFT_IO_APPEND_ENTRIES, .server_id = MEMBER,
		.append_entries = { .prev_log_index = after, .entries = &entry, .n_entries = bytes != 0 } };
	unsigned before = sent;

	network.send(&network, request, &m, count_finished);
	return sent > before;
}

static void test_entries_are_repeated_only_if_they_may_be_lost(void **)
{
	static struct raft_io_send first, second;

	assert_true(is_sent(&first, 7, 1 << 20));
	clock_ms += MINUTE;
	assert_false(is_sent(&second, 7, 2 << 20));
	assert_true(transfers_need_log());
	last_callback(&first, RAFT_IOERR);
	assert_true(is_sent(&first, 7, 2 << 20));
	last_callback(&first, 0);
	assert_int_equal(finished, 2);
	assert_false(is_sent(&first, 7, 2 << 20));
	assert_true(is_sent(&second, 8, 1 << 20));
	clock_ms += MINUTE;
	assert_true(is_sent(&first, 7, 2 << 20));
}

static void test_a_snapshot_does_not_time_out_while_it_is_sent(void **)
{
	static struct raft_io_send snapshot, heartbeat;
	const struct raft_message m = { .type = RAFT_IO_INSTALL_SNAPSHOT, .server_id = MEMBER };

	assert_int_equal(network.send(&network, &snapshot, &m, count_finished), 0);
	raft_io_send_cb finish = last_callback;
	clock_ms += MINUTE;
	assert_true(is_sent(&heartbeat, 9, 0));
	assert_int_equal(progress.snapshot_last_send, clock_ms);
	assert_true(transfers_need_log());
	finish(&snapshot, 0);
	clock_ms += MINUTE;
	assert_true(is_sent(&heartbeat, 9, 0));
	assert_false(transfers_need_log());
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_entries_are_repeated_only_if_they_may_be_lost),
		cmocka_unit_test(test_a_snapshot_does_not_time_out_while_it_is_sent),
	};

	transfers_attach(&leader);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
