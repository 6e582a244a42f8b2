/*
 * base/map_test.c - the hash table, and the hash
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include <string.h>
#include <meerkat/types.h>
#include "base/assert.h"
#include "base/map.h"
#include "base/map_scan.h"

struct thing {
	char key[16];
	struct mk_map_node node;
	bool is_in;
};

static bool thing_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	const struct thing *t = MK_CONTAINER(n, struct thing, node);

	return strlen(t->key) == key_n && memcmp(t->key, key, key_n) == 0;
}

static struct thing *find(const struct mk_map *m, const char *key)
{
	size_t n = strlen(key);
	struct mk_map_node *node = mk_map_find(m, mk_hash_bytes(key, n), key, n);

	return node != NULL ? MK_CONTAINER(node, struct thing, node) : NULL;
}

static struct thing *things_in(struct mk_map *m, int n)
{
	struct thing *t = mk_alloc((size_t)n * sizeof(*t));

	for (int i = 0; i < n; i++) {
		snprintf(t[i].key, sizeof(t[i].key), "key-%d", i);
		t[i].is_in = true;
		mk_map_insert(m, &t[i].node, mk_hash_bytes(t[i].key, strlen(t[i].key)));
	}
	return t;
}

static void test_it_grows_finds_and_shrinks(void **state)
{
	enum { N = 20000 };
	struct mk_map m;
	struct thing *t;
	uint32_t widest;

	(void)state;
	mk_map_init(&m, thing_eq);
	assert_null(find(&m, "key-0"));
	t = things_in(&m, N);
	assert_int_equal(m.count, N);
	widest = m.mask;
	assert_true(widest + 1 >= N && widest < 2 * N);
	for (int i = 0; i < N; i++)
		assert_ptr_equal(find(&m, t[i].key), &t[i]);
	assert_null(find(&m, "key-20000"));
	for (int i = 0; i < N; i++) {
		mk_map_remove(&m, &t[i].node);
		assert_null(find(&m, t[i].key));
	}
	assert_int_equal(m.count, 0);
	assert_true(m.mask < 64);
	mk_map_fini(&m);
	mk_free(t);
}

static void test_equal_hashes_are_told_apart(void **state)
{
	struct mk_map m;
	struct thing t[3] = { { .key = "a" }, { .key = "b" }, { .key = "c" } };

	(void)state;
	mk_map_init(&m, thing_eq);
	for (int i = 0; i < 3; i++)
		mk_map_insert(&m, &t[i].node, 42);
	for (int i = 0; i < 3; i++)
		assert_ptr_equal(mk_map_find(&m, 42, t[i].key, 1), &t[i].node);
	mk_map_remove(&m, &t[1].node);
	assert_null(mk_map_find(&m, 42, "b", 1));
	assert_ptr_equal(mk_map_find(&m, 42, "a", 1), &t[0].node);
	assert_ptr_equal(mk_map_find(&m, 42, "c", 1), &t[2].node);
	mk_map_fini(&m);
}

static struct mk_map *walked;
static int seen, stop_after;

static bool remove_odd(struct mk_map_node *n, void *arg)
{
	struct thing *t = MK_CONTAINER(n, struct thing, node);

	assert_null(arg);
	assert_true(t->is_in);
	seen++;
	if ((t->key[strlen(t->key) - 1] - '0') % 2 == 1) {
		mk_map_remove(walked, n);
		t->is_in = false;
		memset(&t->node, 0xff, sizeof(t->node));       /* as if freed   */
	}
	return true;
}

static bool remove_all(struct mk_map_node *n, void *arg)
{
	(void)arg;
	seen++;
	mk_map_remove(walked, n);
	return true;
}

static bool count_some(struct mk_map_node *n, void *arg)
{
	(void)n;
	(void)arg;
	return ++seen < stop_after;
}

static void test_each_may_remove_what_it_is_given(void **state)
{
	enum { N = 1000 };
	struct mk_map m;
	struct thing *t;

	(void)state;
	mk_map_init(&m, thing_eq);
	walked = &m;
	mk_map_each(&m, remove_odd, NULL);
	t = things_in(&m, N);
	seen = 0;
	mk_map_each(&m, remove_odd, NULL);
	assert_int_equal(seen, N);
	assert_int_equal(m.count, N / 2);
	for (int i = 0; i < N; i++)
		assert_ptr_equal(find(&m, t[i].key), i % 2 == 0 ? &t[i] : NULL);
	seen = 0;
	stop_after = 10;
	mk_map_each(&m, count_some, NULL);
	assert_int_equal(seen, 10);
	seen = 0;
	mk_map_each(&m, remove_all, NULL);
	assert_int_equal(seen, N / 2);
	assert_int_equal(m.count, 0);
	assert_true(m.mask < 64);                      /* shrunk afterwards     */
	mk_map_fini(&m);
	mk_free(t);
}

static void test_the_hash_depends_on_every_byte_and_the_length(void **state)
{
	unsigned char p[40] = { 0 };
	uint64_t h[41 + 40];
	int n = 0;

	(void)state;
	for (size_t len = 0; len <= sizeof(p); len++)
		h[n++] = mk_hash_bytes(p, len);
	for (size_t i = 0; i < sizeof(p); i++) {
		p[i] = 1;
		h[n++] = mk_hash_bytes(p, sizeof(p));
		p[i] = 0;
	}
	for (int i = 0; i < n; i++) {
		for (int k = 0; k < i; k++)
			assert_true(h[i] != h[k]);
	}
	assert_true(mk_hash_bytes(p, 9) == mk_hash_bytes(p + 3, 9));
	assert_true(mk_hash_bytes(NULL, 0) == h[0]);
}

static void test_a_zeroed_map_takes_items(void **state)
{
	struct word { int number; struct mk_map_item item; } a = { .number = 1 }, b = { .number = 2 }, empty = { .number = 3 };
	struct mk_map m = { 0 };

	(void)state;
	assert_null(mk_map_get(&m, MK_STR("a")));
	mk_map_add(&m, &a.item, MK_STR("a"));
	mk_map_add(&m, &b.item, MK_STR("a\0b"));
	mk_map_add(&m, &empty.item, MK_STR_NONE);
	assert_ptr_equal(MK_MAP_GET(&m, MK_STR("a"), struct word, item), &a);
	assert_ptr_equal(MK_MAP_GET(&m, MK_STR("a\0b"), struct word, item), &b);
	assert_ptr_equal(MK_MAP_GET(&m, MK_STR(""), struct word, item), &empty);
	mk_map_remove(&m, &a.item.node);
	assert_null(MK_MAP_GET(&m, MK_STR("a"), struct word, item));
	assert_int_equal(m.count, 2);
	mk_map_fini(&m);
}

static void test_a_loop_visits_each_node_once(void **state)
{
	struct mk_map m;
	struct thing *t;
	int seen = 0;

	(void)state;
	mk_map_init(&m, thing_eq);
	assert_null(mk_map_next(&m, NULL));
	t = things_in(&m, 1000);
	MK_MAP_EACH(n, &m) {
		struct thing *one = MK_CONTAINER(n, struct thing, node);

		assert_true(one->is_in);
		*one = (struct thing){ .is_in = false };
		seen++;
	}
	assert_int_equal(seen, 1000);
	mk_map_fini(&m);
	mk_free(t);
}

static void test_equal_keys_are_all_found(void **state)
{
	struct thing t[] = { { .key = "a" }, { .key = "b" }, { .key = "a" } };
	struct mk_map m;
	unsigned found = 0;

	(void)state;
	mk_map_init(&m, thing_eq);
	for (int k = 0; k < 3; k++)
		mk_map_insert(&m, &t[k].node, 7);
	for (struct mk_map_node *n = mk_map_find(&m, 7, "a", 1); n != NULL; n = mk_map_find_next(&m, n, "a", 1))
		found += 1u << (MK_CONTAINER(n, struct thing, node) - t);
	assert_int_equal(found, 5);
	mk_map_fini(&m);
}

struct counted { struct mk_map_node node; int visits; };

static bool count_visit(struct mk_map_node *n, void *arg)
{
	(void)arg;
	MK_CONTAINER(n, struct counted, node)->visits++;
	return true;
}

static void insert_range(struct mk_map *m, struct counted *v, int from, int to)
{
	for (int k = from; k < to; k++)
		mk_map_insert(m, &v[k].node, mk_hash_bytes(&k, sizeof k));
}

static void test_a_large_table_doubles_without_moving_its_nodes(void **state)
{
	enum { N = 16384 };
	struct counted *v = mk_alloc((N + 1) * sizeof *v), *before = mk_alloc(N * sizeof *v);
	struct mk_map m = { 0 };
	int moved = 0;

	(void)state;
	insert_range(&m, v, 0, N);
	memcpy(before, v, N * sizeof *v);
	insert_range(&m, v, N, N + 1);
	assert_int_equal(m.mask + 1, 2 * N);
	for (int k = 0; k < N; k++) {
		moved += v[k].node.next != before[k].node.next;
		assert_ptr_equal(mk_map_find_hash(&m, v[k].node.hash), &v[k].node);
	}
	assert_in_range(moved, 0, 40);
	for (int k = 0; k < N; k += 3)
		mk_map_remove(&m, &v[k].node);
	MK_MAP_EACH(n, &m)
		count_visit(n, NULL);
	mk_map_each(&m, count_visit, NULL);
	for (int k = 0; k < N; k++)
		assert_int_equal(v[k].visits, k % 3 != 0 ? 2 : 0);
	mk_map_fini(&m);
	mk_free(before);
	mk_free(v);
}

static void test_a_scan_visits_each_node_once_while_the_table_changes(void **state)
{
	enum { STAYING = 500, N = 9000 };
	struct counted *v = mk_alloc(N * sizeof *v);
	struct mk_map m = { 0 };
	uint32_t cursor = 0;

	(void)state;
	insert_range(&m, v, 0, STAYING);
	for (int step = 0; step == 0 || cursor != 0; step++) {
		if (step % 2 == 0)
			insert_range(&m, v, STAYING, N);
		for (int k = STAYING; step % 2 == 1 && k < N; k++)
			mk_map_remove(&m, &v[k].node);
		assert_true(mk_map_scan(&m, &cursor, 23, count_visit, NULL));
	}
	for (int k = 0; k < N; k++)
		assert_in_range(v[k].visits, k < STAYING, 1);
	mk_map_fini(&m);
	mk_free(v);
}

/* Databases and other nodes hold these values. */
static void test_fnv_has_the_published_values(void **state)
{
	(void)state;
	assert_int_equal(mk_fnv64(MK_FNV64_INIT, MK_STR_NONE), MK_FNV64_INIT);
	assert_int_equal(mk_fnv64(MK_FNV64_INIT, MK_STR("a")), UINT64_C(0xaf63dc4c8601ec8c));
	assert_int_equal(mk_fnv64(mk_fnv64(MK_FNV64_INIT, MK_STR("foo")), MK_STR("bar")),
		UINT64_C(0x85944171f73967e8));
	assert_int_equal(mk_fnv32(MK_FNV32_INIT, MK_STR("a")), 0xe40c292c);
	assert_int_equal(mk_fnv32(MK_FNV32_INIT, MK_STR("foobar")), 0xbf9cf968);
	assert_int_equal(mk_fnv64(MK_FNV64_INIT, MK_STR("\xff")), mk_fnv64_step(MK_FNV64_INIT, 255));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_large_table_doubles_without_moving_its_nodes),
		cmocka_unit_test(test_a_scan_visits_each_node_once_while_the_table_changes),
		cmocka_unit_test(test_a_zeroed_map_takes_items),
		cmocka_unit_test(test_a_loop_visits_each_node_once),
		cmocka_unit_test(test_equal_keys_are_all_found),
		cmocka_unit_test(test_fnv_has_the_published_values),
		cmocka_unit_test(test_it_grows_finds_and_shrinks),
		cmocka_unit_test(test_equal_hashes_are_told_apart),
		cmocka_unit_test(test_each_may_remove_what_it_is_given),
		cmocka_unit_test(test_the_hash_depends_on_every_byte_and_the_length),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
