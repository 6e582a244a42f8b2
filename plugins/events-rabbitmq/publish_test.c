/*
 * events-rabbitmq/publish_test.c - routing keys, and the bookkeeping of publisher confirms
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <cmocka.h>
#undef stop                    /* a macro of cmocka 2 */

#include "confirm.h"
#include "route.h"

#define ONLINE "{\"event\":\"online\"}"
#define EVENT(event, type) "{\"event\":\"" event "\",\"type\":\"" type "\"}"

static const struct routes routes = { "presence", { "chats", "out", "in" }, { "rooms", "said", "heard" } };

static bool route(struct mk_arena *a, const struct routes *r, const char *user, const char *json,
	struct link_message *m)
{
	const struct mk_event e = { .id = "7-0", .user = mk_strz(user), .json = mk_strz(json) };

	return route_event(a, r, &e, m);
}

static void test_exchanges_and_keys(void **)
{
	static const struct { const char *json, *exchange, *key; } cases[] = {
		{ ONLINE, "presence", "a@b" },
		{ EVENT("sent", "chat"), "chats", "a@b.out" },
		{ EVENT("received", "chat"), "chats", "a@b.in" },
		{ EVENT("sent", "groupchat"), "rooms", "a@b.said" },
		{ EVENT("received", "groupchat"), "rooms", "a@b.heard" },
		{ EVENT("unacknowledged", "chat"), "chats", "a@b.unacknowledged" },
		{ EVENT("unacknowledged", "groupchat"), "rooms", "a@b.unacknowledged" },
		{ "{\"event\":\"chat\",\"type\":\"groupchat\",\"data\":{}}", "rooms", "a@b.chat" },
		{ "{\"event\":\"report\",\"data\":{}}", "presence", "a@b.report" },
	};
	struct mk_arena *a = mk_arena_new();
	struct link_message m;

	for (size_t k = 0; k < sizeof cases / sizeof *cases; k++) {
		assert_true(route(a, &routes, "a@b", cases[k].json, &m));
		assert_string_equal(m.exchange, cases[k].exchange);
		assert_string_equal(m.key, cases[k].key);
		assert_string_equal(m.id, "7-0");
		assert_true(mk_str_eqz(m.body, cases[k].json));
	}
	mk_arena_free(&a);
}

static void test_an_exchange_that_is_turned_off(void **)
{
	const struct routes only_rooms = { NULL, { "", "out", "in" }, routes.groupchat };
	struct mk_arena *a = mk_arena_new();
	struct link_message m;

	assert_false(route(a, &only_rooms, "a@b", ONLINE, &m));
	assert_false(route(a, &only_rooms, "a@b", EVENT("sent", "chat"), &m));
	assert_true(route(a, &only_rooms, "a@b", EVENT("sent", "groupchat"), &m));
	mk_arena_free(&a);
}

static void test_a_key_has_at_most_255_bytes(void **)
{
	struct mk_arena *a = mk_arena_new();
	const char *user = mk_arena_printf(a, "%0250d@b", 0);
	struct link_message m;

	assert_true(route(a, &routes, user, EVENT("received", "chat"), &m));
	assert_false(route(a, &routes, user, EVENT("sent", "chat"), &m));
	mk_arena_free(&a);
}

/* The server may answer in any order; an answer for several messages leaves earlier answers as they are. */
static void test_confirms(void **)
{
	struct link_message m[4] = { 0 };
	bool is_answered[4] = { false };
	struct confirmed c = { .first = 11, .message = m, .is_answered = is_answered, .n = 4 };

	confirm(&c, 10, true, true);
	assert_int_equal(c.answered, 0);
	confirm(&c, 12, false, false);
	assert_int_equal(c.answered, 1);
	confirm(&c, 13, true, true);
	assert_int_equal(c.answered, 3);
	assert_true(m[0].is_taken && !m[1].is_taken && m[2].is_taken && !m[3].is_taken);
	confirm(&c, 14, false, true);
	assert_int_equal(c.answered, 4);
	assert_true(m[3].is_taken);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_exchanges_and_keys),
		cmocka_unit_test(test_an_exchange_that_is_turned_off),
		cmocka_unit_test(test_a_key_has_at_most_255_bytes),
		cmocka_unit_test(test_confirms),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
