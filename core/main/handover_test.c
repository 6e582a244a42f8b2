/*
 * handover_test.c - what two processes say to each other, both ends in this one
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "main/handover.h"

static struct mk_said said;            /* too big for a stack                   */

static void close_said(void)
{
	for (unsigned i = 0; i < said.fds_n; i++)
		close(said.fds[i]);
}

static void test_words_bring_text_and_descriptors(void **)
{
	int pair[2], fds[3] = { 0, 1, 2 };

	assert_int_equal(mk_handover_pair(pair), 0);
	assert_int_equal(mk_hear(pair[1], 0, &said), -MK_EAGAIN);
	assert_int_equal(mk_say(pair[0], MK_WORD_LISTENER, 5222, "::1", fds, 3), 0);
	assert_int_equal(mk_hear(pair[1], 0, &said), 0);
	assert_true(said.word == MK_WORD_LISTENER && said.number == 5222 && said.fds_n == 3);
	assert_string_equal(said.text, "::1");
	close_said();
	close(pair[0]);
	assert_int_equal(mk_hear(pair[1], 0, &said), -MK_ECLOSED);
	close(pair[1]);
}

/* With some of them missing, clients would get each other's connections. */
static void test_descriptors_that_are_lost_are_missed(void **)
{
	int pair[2], fds[5] = { 0, 1, 2, 0, 1 };
	struct rlimit before, few;

	assert_int_equal(mk_handover_pair(pair), 0);
	assert_int_equal(mk_say(pair[0], MK_WORD_SOCKETS, 0, NULL, fds, 5), 0);
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
	few = (struct rlimit){ (rlim_t)pair[1] + 3, before.rlim_max };
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
	assert_int_equal(mk_hear(pair[1], 0, &said), -MK_ELIMIT);
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
	close_said();
	close(pair[0]);
	close(pair[1]);
}

static void test_who_does_not_listen_holds_nobody_up(void **)
{
	const struct timeval soon = { .tv_usec = 10000 };
	int pair[2], r = 0;

	assert_int_equal(mk_handover_pair(pair), 0);
	assert_int_equal(setsockopt(pair[0], SOL_SOCKET, SO_SNDTIMEO, &soon, sizeof soon), 0);
	for (int i = 0; r == 0 && i < 100000; i++)
		r = mk_say(pair[0], MK_WORD_SOCKETS, 0, NULL, NULL, 0);
	assert_int_equal(r, -MK_ECLOSED);
	close(pair[0]);
	close(pair[1]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_words_bring_text_and_descriptors),
		cmocka_unit_test(test_descriptors_that_are_lost_are_missed),
		cmocka_unit_test(test_who_does_not_listen_holds_nobody_up),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
