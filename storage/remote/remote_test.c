/*
 * remote/remote_test.c - settings, failover, and the outcomes of HTTP requests against small servers
 */
#include "http.h"

#include <arpa/inet.h>
#include <curl/curl.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

/* ---- a server that does what the path says ---------------------------------------------------- */

struct server {
	int fd;
	unsigned port;
	pthread_t thread;
	_Atomic unsigned requests;
	_Atomic bool is_stopped;
};

/* Requests have no body, or one that ends with "!". false: the connection is to be closed. */
static bool serve_request(struct server *s, int fd)
{
	char text[2048], answer[2200];
	size_t n = 0;

	do {
		ssize_t got = read(fd, text + n, sizeof text - 1 - n);
		if (got <= 0)
			return false;
		n += (size_t)got;
		text[n] = '\0';
	} while (strstr(text, strstr(text, "Content-Length") != NULL ? "!" : "\r\n\r\n") == NULL);
	s->requests++;
	if (strstr(text, " /close ") != NULL)
		return false;
	if (strstr(text, " /silent ") != NULL)
		return true;
	n = (size_t)snprintf(answer, sizeof answer, "HTTP/1.1 %d X\r\nContent-Length: %zu"
		"\r\n\r\n%s", strstr(text, " /busy ") != NULL ? 503 : 200, n, text);
	return send(fd, answer, n, MSG_NOSIGNAL) == (ssize_t)n;
}

static void *serve(void *arg)
{
	struct server *s = arg;
	struct pollfd fds[64] = { { .fd = s->fd, .events = POLLIN } };
	nfds_t n = 1;

	while (!s->is_stopped) {
		if (poll(fds, n, 10) <= 0)
			continue;
		for (nfds_t k = n - 1; k > 0; k--)
			if (fds[k].revents != 0 && !serve_request(s, fds[k].fd)) {
				close(fds[k].fd);
				fds[k] = fds[--n];
			}
		if (fds[0].revents != 0 && n < 64)
			fds[n++] = (struct pollfd){ .fd = accept(s->fd, NULL, NULL), .events = POLLIN };
	}
	while (n > 1)
		close(fds[--n].fd);
	return NULL;
}

/* The third one holds its port without listening, so it refuses connections. */
static struct server servers[3];
static struct mk_arena *arena;
static struct remote_conf conf;
static struct remote_hosts *hosts;
static struct remote_http *http;

static int setup(void **)
{
	arena = mk_arena_new();
	for (struct server *s = servers; s < servers + 3; s++) {
		struct sockaddr_in at = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
		socklen_t size = sizeof at;
		*s = (struct server){ .fd = socket(AF_INET, SOCK_STREAM, 0) };
		assert_int_equal(bind(s->fd, (struct sockaddr *)&at, size), 0);
		assert_int_equal(getsockname(s->fd, (struct sockaddr *)&at, &size), 0);
		s->port = ntohs(at.sin_port);
		if (s < servers + 2) {
			assert_int_equal(listen(s->fd, 64), 0);
			assert_int_equal(pthread_create(&s->thread, NULL, serve, s), 0);
		}
	}
	conf = (struct remote_conf){ .timeout = 60000 };
	return 0;
}

static int teardown(void **)
{
	remote_http_free(&http);
	remote_hosts_free(&hosts);
	for (struct server *s = servers; s < servers + 3; s++) {
		s->is_stopped = true;
		if (s < servers + 2)
			pthread_join(s->thread, NULL);
		close(s->fd);
	}
	mk_arena_free(&arena);
	return 0;
}

/* which: the numbers of the servers, as digits. */
static void use(const char *which)
{
	conf.host = "";
	for (; *which != '\0'; which++)
		conf.host = mk_arena_printf(arena, "%s127.0.0.1:%u,", conf.host, servers[*which - '0'].port);
	hosts = remote_hosts_new(NULL, &conf);
	http = remote_http_new(NULL, hosts, &conf);
}

static struct remote_request post(const char *path, bool is_repeatable)
{
	struct remote_request q = { .method = "POST", .path = path, .body = MK_STR("body!"),
		.is_repeatable = is_repeatable };

	remote_http_run(http, &q, 1, arena);
	return q;
}

/* ---- tests ------------------------------------------------------------------------------------ */

static void test_many_requests_get_their_own_answers(void **)
{
	struct remote_request q[50];

	conf.user = "ann";
	conf.password = "secret";
	use("01");
	for (int k = 0; k < 50; k++)
		q[k] = (struct remote_request){ .method = k % 3 ? "PUT" : "GET",
			.path = mk_arena_printf(arena, "/../%d", k), .body = k % 3 ? MK_STR("!") : MK_STR_NONE };
	remote_http_run(http, q, 50, arena);
	for (int k = 0; k < 50; k++) {
		assert_int_equal(q[k].status, 200);
		assert_non_null(strstr(q[k].answer.p, mk_arena_printf(arena, "%s %s ", q[k].method, q[k].path)));
		assert_non_null(strstr(q[k].answer.p, "Authorization: Basic YW5uOnNlY3JldA=="));
	}
	assert_int_equal(servers[0].requests, 25);
}

static void test_a_refused_write_goes_to_the_next_host(void **)
{
	use("20");
	for (int k = 0; k < 4; k++)
		assert_int_equal(post("/", false).status, 200);
	assert_int_equal(servers[0].requests, 4);
}

static void test_a_write_that_no_host_took_may_be_retried(void **)
{
	use("2");
	struct remote_request q = post("/", false);
	assert_int_equal(q.outcome, REMOTE_NOT_SENT);
	assert_int_equal(remote_failure(&q, true), MK_STORE_RETRY);
	assert_string_not_equal(q.reason, "");
}

static void test_a_write_without_an_answer_is_not_repeated(void **)
{
	use("01");
	/* With connections to reuse, libcurl would repeat it. */
	assert_int_equal(post("/", false).status, 200);
	assert_int_equal(post("/", false).status, 200);
	struct remote_request q = post("/close", false);
	assert_int_equal(q.outcome, REMOTE_NO_ANSWER);
	assert_int_equal(remote_failure(&q, true), MK_STORE_UNCERTAIN);
	assert_int_equal(servers[0].requests + servers[1].requests, 3);
}

static void test_a_repeatable_request_tries_each_host(void **)
{
	use("01");
	assert_int_equal(post("/busy", true).status, 503);
	assert_int_equal(servers[0].requests, 1);
	assert_int_equal(servers[1].requests, 1);
	/* Both are left out now, but a request is still tried. */
	assert_int_equal(post("/", true).status, 200);
}

static void test_silence_ends_at_the_time_limit(void **)
{
	conf.timeout = 100;
	use("0");
	assert_int_not_equal(post("/silent", true).outcome, REMOTE_ANSWERED);
}

static void test_hosts_are_read_from_a_list(void **)
{
	static const char *const bad[] = { "a:0", "a:", "a:65536", "a b", "[::1", "::1", ",b", "a/b", "u@a" };
	const char *cursor = "one, [::1]:7";
	struct remote_address address;

	conf.port = 9;
	assert_int_equal(remote_address_next(&conf, &cursor, &address), 1);
	assert_string_equal(address.text, "one:9");
	assert_int_equal(remote_address_next(&conf, &cursor, &address), 1);
	assert_string_equal(address.text, "[::1]:7");
	assert_string_equal(address.name, "::1");
	assert_int_equal(remote_address_next(&conf, &cursor, &address), 0);
	for (size_t k = 0; k < sizeof bad / sizeof *bad; k++) {
		cursor = bad[k];
		assert_int_equal(remote_address_next(&conf, &cursor, &address), -MK_EINVAL);
	}
}

/* ---- libcurl can't wait ------------------------------------------------------------------------ */

static bool polls_fail;
static unsigned failed_polls;

/* Replaces libcurl's function. */
CURLMcode curl_multi_poll(CURLM *multi_handle, struct curl_waitfd extra_fds[], unsigned int extra_nfds,
	int timeout_ms, int *ret)
{
	failed_polls += polls_fail;
	return polls_fail ? CURLM_OUT_OF_MEMORY
		: curl_multi_wait(multi_handle, extra_fds, extra_nfds, timeout_ms, ret);
}

static void test_a_failing_poll_is_not_repeated_at_once(void **)
{
	conf.timeout = 300;
	use("0");
	polls_fail = true;
	assert_int_not_equal(post("/silent", false).outcome, REMOTE_ANSWERED);
	polls_fail = false;
	assert_in_range(failed_polls, 0, 100);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_many_requests_get_their_own_answers),
		TEST(test_a_refused_write_goes_to_the_next_host),
		TEST(test_a_write_that_no_host_took_may_be_retried),
		TEST(test_a_write_without_an_answer_is_not_repeated),
		TEST(test_a_repeatable_request_tries_each_host),
		TEST(test_silence_ends_at_the_time_limit),
		TEST(test_a_failing_poll_is_not_repeated_at_once),
		TEST(test_hosts_are_read_from_a_list),
	};

	return cmocka_run_group_tests_name("remote", tests, NULL, NULL);
}
