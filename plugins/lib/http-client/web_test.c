/*
 * http-client/web_test.c - requests to a web server of this program's own
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "url.h"
#include "web.h"

static unsigned port;
static struct mk_arena *arena;
static const struct web_conf conf = { .timeout = 20000 };

/* ---- the web server ------------------------------------------------------------------------ */

/* Answers by path: /N is N bytes, /echo what was sent, /away a redirect. Each connection has a thread. */
static void *serve(void *data)
{
	int fd = *(int *)data;
	char text[4096], head[256];
	size_t n = 0;

	mk_free(data);
	for (;;) {
		ssize_t got = read(fd, text + n, sizeof text - 1 - n);
		if (got <= 0)
			break;
		n += (size_t)got;
		text[n] = '\0';
		const char *body = strstr(text, "\r\n\r\n"), *length = strstr(text, "Content-Length: ");
		size_t body_n = length != NULL ? (size_t)atoi(length + 16) : 0;
		if (body == NULL || n < (size_t)(body + 4 - text) + body_n)
			continue;
		bool is_echo = strstr(text, " /echo") != NULL, is_away = strstr(text, " /away") != NULL;
		size_t answer_n = is_echo ? body_n : (size_t)atoi(strchr(text, '/') + 1);
		int head_n = snprintf(head, sizeof head, "HTTP/1.1 %s\r\nContent-Length: %zu\r\n%s\r\n",
			is_away ? "302 Found" : "200 OK", answer_n, is_away ? "Location: /7\r\n" : "");
		char *all = mk_alloc((size_t)head_n + answer_n);
		memcpy(all, head, (size_t)head_n);
		if (is_echo)
			memcpy(all + head_n, body + 4, answer_n);
		got = write(fd, all, (size_t)head_n + answer_n);
		mk_free(all);
		n = 0;
		if (got < 0)
			break;
	}
	close(fd);
	return NULL;
}

static void *listen_on(void *data)
{
	for (;;) {
		int *fd = mk_alloc(sizeof *fd);
		pthread_t t;

		*fd = accept(*(int *)data, NULL, NULL);
		if (*fd < 0 || pthread_create(&t, NULL, serve, fd) != 0)
			abort();
		pthread_detach(t);
	}
	return NULL;
}

static void start_server(void)
{
	static int fd;
	struct sockaddr_in a = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t n = sizeof a;
	pthread_t t;

	fd = socket(AF_INET, SOCK_STREAM, 0);
	if (bind(fd, (struct sockaddr *)&a, n) < 0 || listen(fd, 64) < 0 ||
	    getsockname(fd, (struct sockaddr *)&a, &n) < 0 || pthread_create(&t, NULL, listen_on, &fd) != 0)
		abort();
	port = ntohs(a.sin_port);
}

static const char *at(const char *path)
{
	return mk_arena_printf(arena, "http://127.0.0.1:%u%s", port, path);
}

/* ---- requests -------------------------------------------------------------------------------- */

static void test_an_answer_has_a_limit(void **state)
{
	struct web_call call = { .url = at("/100"), .answer_max = 100 };
	struct web *w = web_new();

	(void)state;
	assert_int_equal(web_ask(w, &conf, arena, &call), 0);
	assert_int_equal(call.status, 200);
	assert_int_equal(call.answer.n, 100);
	call.url = at("/101");
	assert_int_equal(web_ask(w, &conf, arena, &call), -MK_EIO);
	assert_string_equal(call.why, "its answer is too long");
	/* Nobody wants to read it. */
	call = (struct web_call){ .url = at("/1000") };
	assert_int_equal(web_ask(w, &conf, arena, &call), 0);
	assert_int_equal(call.answer.n, 0);
	/* It is not read to its end, and counts all the same. */
	call.url = at("/1000000");
	assert_int_equal(web_ask(w, &conf, arena, &call), 0);
	assert_int_equal(call.status, 200);
	assert_null(call.why);
	web_free(&w);
	assert_null(w);
}

static void test_a_redirect_is_told_and_not_followed(void **state)
{
	struct web_call call = { .url = at("/away"), .answer_max = 100 };
	struct web *w = web_new();

	(void)state;
	assert_int_equal(web_ask(w, &conf, arena, &call), 0);
	assert_int_equal(call.status, 302);
	assert_string_equal(call.location, at("/7"));
	web_free(&w);
}

static void test_what_is_sent(void **state)
{
	char name[] = "/tmp/web_test-XXXXXX", room[5];
	int fd = mkstemp(name);
	const struct web_file file = { fd, 4 };
	struct web_call post = { .url = at("/echo"), .body = MK_STR("hello"), .answer_max = 100 },
		put = { .url = at("/echo"), .file = &file, .room = room, .answer_max = sizeof room };
	struct web *w = web_new();

	(void)state;
	assert_int_equal(web_ask(w, &conf, arena, &post), 0);
	assert_string_equal(post.answer.p, "hello");
	assert_int_equal(write(fd, "file, and more", 14), 14);
	assert_int_equal(web_ask(w, &conf, arena, &put), 0);
	assert_ptr_equal(put.answer.p, room);
	assert_int_equal(put.answer.n, 4);
	assert_memory_equal(room, "file", 4);
	close(fd);
	unlink(name);
	web_free(&w);
}

static bool nowhere(const struct sockaddr *address) { return address->sa_family != AF_INET; }

static void test_where_it_may_go(void **state)
{
	const struct web_conf c = { .timeout = 20000, .may_reach = nowhere };
	struct web_call call = { .url = at("/1"), .answer_max = 1 };
	struct web *w = web_new();

	(void)state;
	assert_int_equal(web_ask(w, &c, arena, &call), -MK_EPERM);
	assert_int_equal(call.status, 0);
	/* It is told the address, so the name need not exist. */
	call.addresses = "127.0.0.1";
	call.url = mk_arena_printf(arena, "http://no.such.name.invalid:%u/1", port);
	assert_int_equal(web_ask(w, &conf, arena, &call), 0);
	call.url = mk_arena_printf(arena, "ftp://127.0.0.1:%u/1", port);
	assert_int_equal(web_ask(w, &conf, arena, &call), -MK_EIO);
	web_free(&w);
}

/* ---- several at a time ------------------------------------------------------------------------- */

#define CALLS 100
struct batch { struct web_call call[CALLS]; unsigned begun, ended, most; };

static struct web_call *next(void *data)
{
	struct batch *b = data;

	if (b->begun == CALLS)
		return NULL;
	if (b->begun - b->ended + 1 > b->most)
		b->most = b->begun - b->ended + 1;
	return &b->call[b->begun++];
}

static void ended(void *data, struct web_call *call, int r)
{
	struct batch *b = data;

	assert_int_equal(r, 0);
	assert_int_equal(call->answer.n, call - b->call);
	b->ended++;
}

static void test_many_run_side_by_side(void **state)
{
	static struct batch b;
	struct web *w = web_new();

	(void)state;
	for (int i = 0; i < CALLS; i++)
		b.call[i] = (struct web_call){ .url = at(mk_arena_printf(arena, "/%d", i)), .answer_max = CALLS };
	web_ask_many(w, &conf, arena, &(struct web_many){ next, ended, &b });
	assert_int_equal(b.ended, CALLS);
	assert_int_equal(b.most, WEB_MANY);
	web_free(&w);
}

/* A plugin that stops does not wait for them. */
static struct web *ending;
static bool end_it(const struct sockaddr *address)
{
	(void)address;
	web_free(&ending);
	return true;
}

static void test_who_is_under_way_ends(void **state)
{
	const struct web_conf c = { .timeout = 20000, .may_reach = end_it };
	struct web_call call = { .url = at("/5"), .answer_max = 5 };

	(void)state;
	ending = web_new();
	assert_int_equal(web_ask(ending, &c, arena, &call), 0);
	assert_null(ending);
	assert_int_equal(call.answer.n, 5);
}

/* ---- addresses ---------------------------------------------------------------------------------- */

static void test_addresses(void **state)
{
	static const struct { const char *text; bool is, is_https; const char *host, *port; } cases[] = {
		{ "https://example.org/x?y", true, true, "example.org", "443" },
		{ "http://[::1]:8080", true, false, "[::1]", "8080" }, { "ftp://example.org/", false, false, NULL, NULL },
		{ "example.org", false, false, NULL, NULL }, { "", false, false, NULL, NULL } };
	struct url u;

	(void)state;
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		assert_int_equal(url_read(arena, cases[i].text, &u), cases[i].is);
		if (cases[i].is) {
			assert_int_equal(u.is_https, cases[i].is_https);
			assert_string_equal(u.host, cases[i].host);
			assert_string_equal(u.port, cases[i].port);
		}
	}
	assert_null(url_fault("https://example.org/"));
	assert_string_equal(url_fault("https://a:b@example.org/"), "must not have a password in it");
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_an_answer_has_a_limit),
		cmocka_unit_test(test_a_redirect_is_told_and_not_followed), cmocka_unit_test(test_what_is_sent),
		cmocka_unit_test(test_where_it_may_go), cmocka_unit_test(test_many_run_side_by_side),
		cmocka_unit_test(test_who_is_under_way_ends), cmocka_unit_test(test_addresses) };
	int r;

	signal(SIGPIPE, SIG_IGN);              /* clients that have heard enough    */
	if (web_load(NULL) < 0)
		return 1;
	arena = mk_arena_new();
	start_server();
	r = cmocka_run_group_tests(tests, NULL, NULL);
	mk_arena_free(&arena);
	return r;
}
