/*
 * net/connect_test.c - servers with several addresses, on loopback, by both families
 */
#include <errno.h>
#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>
#include <cmocka.h>
#include "base/log.h"
#include "net/connect.h"

enum kind { LISTENS, REFUSES, HANGS };         /* HANGS: nothing comes back */

/* A place on this machine. */
struct place { int fd, client; struct mk_link_at at; };

static int connected(const struct sockaddr_storage *a, socklen_t n)
{
	int fd = socket(a->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_int_equal(connect(fd, (const struct sockaddr *)a, n), 0);
	return fd;
}

/* The kernel answers nobody while one waits for accept(2) who may not wait. */
static struct place place_new(const char *address, enum kind kind)
{
	struct place p = { .client = -1, .at.address = address };
	struct sockaddr_storage a;
	socklen_t n;

	memset(&a, 0, sizeof a);
	if (strchr(address, ':') != NULL) {
		struct sockaddr_in6 *six = (struct sockaddr_in6 *)&a;
		six->sin6_family = AF_INET6;
		six->sin6_addr = in6addr_loopback;
		n = sizeof *six;
	} else {
		struct sockaddr_in *four = (struct sockaddr_in *)&a;
		four->sin_family = AF_INET;
		four->sin_addr.s_addr = htonl(INADDR_LOOPBACK);
		n = sizeof *four;
	}
	p.fd = socket(a.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
	assert_int_equal(bind(p.fd, (struct sockaddr *)&a, n), 0);
	assert_int_equal(getsockname(p.fd, (struct sockaddr *)&a, &n), 0);
	p.at.port = ntohs(a.ss_family == AF_INET ? ((struct sockaddr_in *)&a)->sin_port
		: ((struct sockaddr_in6 *)&a)->sin6_port);
	if (kind != REFUSES)
		assert_int_equal(listen(p.fd, kind == HANGS ? 0 : 10), 0);
	if (kind == HANGS)
		p.client = connected(&a, n);
	return p;
}

static void place_free(const struct place *p)
{
	close(p->fd);
	if (p->client >= 0)
		close(p->client);
}

/* What a worker is asked to reach, and what came of it. */
struct wish {
	struct mk_msg msg;
	struct mk_link_at at[3];
	unsigned n;
	int64_t last_ms;
	struct mk_reach *reach;
	int begun, fd;
	unsigned k;
	struct mk_addr peer;
	_Atomic bool is_over;
};

static void on_reached(void *data, int fd, unsigned k, const struct mk_addr *peer)
{
	struct wish *w = data;

	w->fd = fd;
	w->k = k;
	w->peer = *peer;
	mk_reach_stop(&w->reach);
	w->is_over = true;
}

static void begin(struct mk_msg *m)
{
	struct wish *w = MK_CONTAINER(m, struct wish, msg);

	w->begun = mk_reach(w->at, w->n, w->last_ms, on_reached, w, &w->reach);
	if (w->begun < 0)
		w->is_over = true;
}

static void reach(struct wish *w)
{
	mk_usec end = mk_now_usec() + 10000000;

	w->msg.fn = begin;
	mk_worker_post(mk_worker(0), &w->msg);
	while (!w->is_over) {
		assert_true(mk_now_usec() < end);
		poll(NULL, 0, 1);
	}
}

static const struct {
	enum kind first, second;
	int reached;                   /* -1: neither                           */
} cases[] = {
	{ LISTENS, LISTENS, 0 }, { REFUSES, LISTENS, 1 }, { HANGS, LISTENS, 1 }, { LISTENS, HANGS, 0 },
	{ REFUSES, REFUSES, -1 },
};

static void test_the_first_that_answers_is_used(void **)
{
	static const char *const addresses[] = { "::1", "127.0.0.1" };

	for (size_t i = 0; i < 2 * sizeof cases / sizeof *cases; i++) {
		const struct place p[] = { place_new(addresses[i % 2], cases[i / 2].first),
			place_new(addresses[1 - i % 2], cases[i / 2].second) };
		struct wish w = { .at = { p[0].at, p[1].at }, .n = 2, .last_ms = 60000 };
		char text[INET6_ADDRSTRLEN];

		reach(&w);
		assert_int_equal(w.begun, 0);
		if (cases[i / 2].reached < 0) {
			assert_int_equal(w.fd, -ECONNREFUSED);
		} else {
			assert_int_equal(w.k, cases[i / 2].reached);
			assert_int_equal(w.peer.port, p[w.k].at.port);
			mk_addr_format(&w.peer, text);
			assert_string_equal(text, p[w.k].at.address);
			assert_int_equal(close(w.fd), 0);
		}
		place_free(&p[0]);
		place_free(&p[1]);
	}
}

static void test_nothing_comes_back(void **)
{
	const struct place p = place_new("127.0.0.1", HANGS);
	struct wish w = { .at = { p.at }, .n = 1, .last_ms = 1 };

	reach(&w);
	assert_int_equal(w.fd, -ETIMEDOUT);
	place_free(&p);
}

static void test_what_is_no_address(void **)
{
	struct wish w = { .at = { { "127.0.0.1", 1 }, { "localhost", 5269 } }, .n = 2, .last_ms = 1 };

	reach(&w);
	assert_int_equal(w.begun, -MK_EINVAL);
	w = (struct wish){ .at = { { "127.0.0.1", 0 } }, .n = 1, .last_ms = 1 };
	reach(&w);
	assert_int_equal(w.begun, -MK_EINVAL);
}

static int group_setup(void **)
{
	return mk_workers_start(1, NULL, NULL);
}

static int group_teardown(void **)
{
	mk_workers_stop();
	return 0;
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_first_that_answers_is_used),
		cmocka_unit_test(test_nothing_comes_back),
		cmocka_unit_test(test_what_is_no_address),
	};
	return cmocka_run_group_tests(tests, group_setup, group_teardown);
}
