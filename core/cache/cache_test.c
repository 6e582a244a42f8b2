/*
 * cache/cache_test.c - limits, expiry, invalidation and metrics of the caches of plugins
 */
#include "session/test_house.h"

#include <meerkat/cache.h>

#include "base/memory.h"
#include "base/metric.h"
#include "cache/cache.h"
#include "route/nodes.h"

#define BIG 10000                      /* so that bookkeeping does not decide what fits */

static _Thread_local mk_usec skipped;  /* other threads wait by the real clock */
mk_usec __real_mk_now_usec(void);
mk_usec __wrap_mk_now_usec(void);
mk_usec __wrap_mk_now_usec(void) { return __real_mk_now_usec() + skipped; }

PLUGIN(plugin, "cached")

static struct mk_inst *inst;
static struct mk_cache_spec spec;
static _Atomic int alive, told;        /* values; calls of forgotten            */

static void *value_copy(void *text)
{
	alive++;
	return mk_strdup(text);
}

static void value_free(void *text)
{
	alive--;
	mk_free(text);
}

static void forgotten(struct mk_inst *, struct mk_str)
{
	told++;
}

static int registers(struct mk_inst *i) { return mk_cache_add(i, &spec); }

static void begin(const char *name, uint32_t flags, int64_t max_age_ms)
{
	spec = (struct mk_cache_spec){ .size = sizeof spec, .flags = flags, .name = name,
		.max_bytes = 3 * BIG + BIG / 2, .max_age_ms = max_age_ms, .free = value_free,
		.copy = value_copy, .forgotten = forgotten };
	told = 0;
	inst = plugin(registers);
}

static int64_t metric(const char *name, enum mk_metric_kind kind)
{
	char labels[100];

	snprintf(labels, sizeof labels, "plugin=\"cached\",cache=\"%s\",type=\"people\"", spec.name);
	return mk_metric_value(mk_metric_id(name, "", kind, labels));
}

static void end(void)
{
	stop(inst);
	until(alive == 0 && metric("meerkat_cache_entries", MK_GAUGE) == 0);
	assert_int_equal(metric("meerkat_cache_bytes", MK_GAUGE), 0);
}

static uint64_t ticket(const char *key) { return mk_cache_ticket(inst, spec.name, mk_strz(key)); }

static bool put_with(const char *key, const char *text, size_t bytes, uint64_t t)
{
	void *value = text != NULL ? value_copy((void *)text) : NULL;
	bool is_taken = mk_cache_put(inst, spec.name, mk_strz(key), value, bytes, t);

	if (!is_taken && value != NULL)
		value_free(value);
	return is_taken;
}

static void put(const char *key, const char *text) { mk_assert(put_with(key, text, BIG, ticket(key))); }

/* The value; "none" for a negative entry; "-" for a miss. */
static const char *get(const char *key)
{
	static _Thread_local char text[32];
	void *value;

	if (!mk_cache_get(inst, spec.name, mk_strz(key), &value))
		return "-";
	if (value == NULL)
		return "none";
	snprintf(text, sizeof text, "%s", (char *)value);
	value_free(value);
	return text;
}

static void test_the_least_recently_used_entry_makes_room(void **)
{
	begin("lru", MK_CACHE_SHARED, 0);
	put("a", "1");
	put("b", "2");
	put("c", NULL);
	assert_string_equal(get("a"), "1");
	put("d", "4");
	assert_string_equal(get("b"), "-");
	assert_string_equal(get("c"), "none");
	put("a", "5");
	assert_string_equal(get("a"), "5");
	assert_string_equal(get("d"), "4");
	assert_int_equal(alive, 2);
	assert_int_equal(metric("meerkat_cache_hits_total", MK_COUNTER), 4);
	assert_int_equal(metric("meerkat_cache_misses_total", MK_COUNTER), 1);
	assert_int_equal(metric("meerkat_cache_evictions_total", MK_COUNTER), 1);
	assert_int_equal(metric("meerkat_cache_entries", MK_GAUGE), 3);
	assert_in_range(metric("meerkat_cache_bytes", MK_GAUGE), 3 * BIG + 1, spec.max_bytes);

	mk_cache_resize(inst, spec.name, spec.max_bytes, 2);
	put("e", "6");
	assert_int_equal(metric("meerkat_cache_entries", MK_GAUGE), 2);
	assert_string_equal(get("d"), "4");
	end();
}

static void test_an_entry_that_is_too_large_removes_only_its_old_value(void **)
{
	begin("large", MK_CACHE_SHARED, 0);
	put("a", "1");
	put("b", "2");
	assert_false(put_with("a", "3", spec.max_bytes, ticket("a")));
	assert_false(put_with("c", "3", SIZE_MAX, ticket("c")));
	assert_string_equal(get("a"), "-");
	assert_string_equal(get("b"), "2");
	end();
}

static void test_entries_expire_even_if_they_are_used(void **)
{
	const int64_t hour = 3600 * 1000;

	begin("age", MK_CACHE_SHARED, 3 * hour);
	put("a", "1");
	assert_true(mk_cache_put_for(inst, spec.name, MK_STR("short"), NULL, 0, ticket("short"), hour));
	assert_true(mk_cache_put_for(inst, spec.name, MK_STR("long"), NULL, 0, ticket("long"), 9 * hour));
	skipped += 2 * hour * 1000;
	assert_string_equal(get("short"), "-");
	assert_string_equal(get("long"), "none");
	assert_string_equal(get("a"), "1");
	skipped += hour * 1000;
	assert_string_equal(get("a"), "-");
	/* A put removes what has expired, though there is room, and that is no eviction. */
	put("b", "2");
	assert_int_equal(metric("meerkat_cache_entries", MK_GAUGE), 1);
	assert_int_equal(metric("meerkat_cache_evictions_total", MK_COUNTER), 0);
	end();
}

static void test_an_expired_entry_can_stay_until_it_is_forgotten(void **)
{
	void *value;

	begin("stale", MK_CACHE_SHARED | MK_CACHE_KEEP_STALE, 1000);
	put("a", "1");
	skipped += 1000000;
	put("b", "2");
	assert_string_equal(get("a"), "-");
	assert_true(mk_cache_get_stale(inst, spec.name, MK_STR("a"), &value));
	assert_string_equal(value, "1");
	value_free(value);
	mk_cache_forget(inst, spec.name, MK_STR("a"));
	assert_false(mk_cache_get_stale(inst, spec.name, MK_STR("a"), &value));
	end();
}

static void test_a_value_from_before_an_invalidation_is_refused(void **)
{
	uint64_t before;

	begin("race", MK_CACHE_SHARED, 0);
	before = ticket("a");
	mk_cluster_forget(inst, spec.name, MK_STR("a"));       /* as from another node */
	until(told == 2);
	put("a", "new");
	assert_false(put_with("a", "old", BIG, before));
	assert_string_equal(get("a"), "new");

	before = ticket("b");
	mk_cache_remove(inst, spec.name, MK_STR_NONE);
	assert_false(put_with("b", "old", BIG, before));
	assert_string_equal(get("a"), "-");
	end();
}

static void test_a_shared_cache_forgets_at_once(void **)
{
	for (uint32_t all = 0; all <= MK_CACHE_FORGET_ALL; all += MK_CACHE_FORGET_ALL) {
		begin("once", MK_CACHE_SHARED | all, 0);
		put("a", "1");
		put("b", "2");
		mk_cache_forget(inst, spec.name, MK_STR("a"));
		assert_string_equal(get("a"), "-");
		assert_string_equal(get("b"), all != 0 ? "-" : "2");
		until(told == 2);
		end();
	}
}

static void fill(struct mk_worker *w, void *)
{
	put("a", w->index == 0 ? "0" : "1");
	put("b", NULL);
}

static void look(struct mk_worker *w, void *arg)
{
	char (*seen)[16] = arg;

	snprintf(seen[w->index], sizeof *seen, "%s %s", get("a"), get("b"));
}

static void expect_at_workers(const char *first, const char *second)
{
	char seen[2][16];

	mk_workers_call(look, seen);
	assert_string_equal(seen[0], first);
	assert_string_equal(seen[1], second);
}

static void test_each_worker_has_its_own_part(void **)
{
	begin("parts", 0, 0);
	mk_workers_call(fill, NULL);
	expect_at_workers("0 none", "1 none");
	mk_cache_forget(inst, spec.name, MK_STR("a"));
	until(told == 2);
	expect_at_workers("- none", "- none");
	mk_nodes_missed();
	until(told == 4);
	expect_at_workers("- -", "- -");
	mk_workers_call(fill, NULL);
	end();
}

static void fill_address(struct mk_worker *, void *)
{
	put("juliet@localhost", "1");
}

static void count_address(struct mk_worker *w, void *count)
{
	struct mk_jid *juliet = NULL;
	const bool has_it = !mk_streq(get("juliet@localhost"), "-");

	mk_assert(mk_jid_parsez("juliet@localhost", &juliet) == 0 && !(has_it && mk_home_of(juliet) == w));
	*(_Atomic int *)count += has_it;
	mk_jid_unref(&juliet);
}

static void test_only_the_worker_of_an_address_forgets_it(void **)
{
	begin("home", MK_CACHE_HOME_WORKER, 0);
	for (int is_remote = 0; is_remote <= 1; is_remote++) {
		_Atomic int left = 0;

		told = 0;
		mk_workers_call(fill_address, NULL);
		(is_remote ? mk_cluster_forget : mk_cache_forget)(inst, spec.name, MK_STR("juliet@localhost"));
		until(told != 0);
		mk_workers_call(count_address, &left);
		assert_int_equal(left, 1);
		assert_int_equal(told, 1);
	}
	mk_cache_forget(inst, spec.name, MK_STR_NONE);
	until(told == 3);
	end();
}

static _Atomic int row;
static _Atomic bool is_written;

static void *read_through(void *arg)
{
	char text[16];

	while (!is_written) {
		uint64_t t = ticket("row");

		snprintf(text, sizeof text, "%d", row);
		put_with("row", text, 1, t);
	}
	return arg;
}

static void test_a_reader_never_puts_back_an_old_row(void **)
{
	pthread_t reader;
	int stale = 0;
	int64_t seen;

	begin("threads", MK_CACHE_SHARED, 0);
	assert_int_equal(pthread_create(&reader, NULL, read_through, NULL), 0);
	for (int k = 1; k <= 20000; k++) {
		row = k;
		mk_cache_remove(inst, spec.name, MK_STR("row"));
		stale += mk_parse_int(mk_strz(get("row")), 0, INT32_MAX, &seen) == 0 && seen != k;
	}
	is_written = true;
	pthread_join(reader, NULL);
	assert_int_equal(stale, 0);
	end();
}

static int registers_wrongly(struct mk_inst *i)
{
	const struct mk_cache_spec good = { .size = sizeof good, .name = "good", .max_bytes = 1 };
	struct mk_cache_spec bad[] = { good, good, good, good, good };

	bad[0].name = NULL;
	bad[1].max_bytes = 0;
	bad[2].max_age_ms = -1;
	bad[3].flags = 1u << 31;
	bad[4].flags = MK_CACHE_SHARED;
	bad[4].free = mk_free;
	for (size_t k = 0; k < sizeof bad / sizeof *bad; k++)
		assert_int_equal(mk_cache_add(i, &bad[k]), -MK_EINVAL);
	assert_int_equal(mk_cache_add(i, &good), 0);
	assert_int_equal(mk_cache_add(i, &good), -MK_EEXIST);
	return 0;
}

static void test_a_wrong_spec_is_refused(void **)
{
	const struct mk_cache_spec late = { .size = sizeof late, .name = "late", .max_bytes = 1 };

	inst = plugin(registers_wrongly);
	assert_int_equal(mk_cache_add(inst, &late), -MK_EINVAL);
	stop(inst);
}

static void shrink(struct mk_worker *, void *)
{
	mk_caches_shrink();
}

static void test_a_cache_shrinks_only_while_memory_is_short(void **)
{
	char key[16];

	mk_memory_set_limits(INT64_MAX, INT64_MAX);
	begin("budget", MK_CACHE_SHARED, 0);
	mk_cache_resize(inst, spec.name, SIZE_MAX, 0);
	for (int k = 100; k < 200; k++) {
		snprintf(key, sizeof key, "%d", k);
		put(key, "x");
	}
	mk_workers_call(shrink, NULL);
	assert_int_equal(alive, 100);
	assert_int_equal(mk_memory_charged(MK_MEMORY_CACHES), metric("meerkat_cache_bytes", MK_GAUGE));
	mk_memory_set_limits(BIG, INT64_MAX);
	mk_workers_call(shrink, NULL);
	put("new", "y");
	assert_int_equal(alive, 75);
	assert_string_equal(get("100"), "-");
	assert_string_equal(get("199"), "x");
	mk_memory_set_limits(INT64_MAX, INT64_MAX);
	end();
}

static void charge(struct mk_worker *, void *)
{
	mk_memory_charge(inst, MK_MEMORY_CACHES, BIG);
}

static void test_the_charges_of_a_plugin_end_with_it(void **)
{
	mk_memory_set_limits(INT64_MAX, INT64_MAX);
	begin("charges", 0, 0);
	mk_workers_call(charge, NULL);
	mk_memory_charge(inst, MK_MEMORY_CACHES, -1);
	assert_int_equal(mk_memory_charged(MK_MEMORY_CACHES), mk_worker_count * BIG - 1);
	end();
	until(mk_memory_charged(MK_MEMORY_CACHES) == 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_the_least_recently_used_entry_makes_room),
		cmocka_unit_test(test_an_entry_that_is_too_large_removes_only_its_old_value),
		cmocka_unit_test(test_entries_expire_even_if_they_are_used),
		cmocka_unit_test(test_an_expired_entry_can_stay_until_it_is_forgotten),
		cmocka_unit_test(test_a_value_from_before_an_invalidation_is_refused),
		cmocka_unit_test(test_a_shared_cache_forgets_at_once),
		cmocka_unit_test(test_each_worker_has_its_own_part),
		cmocka_unit_test(test_only_the_worker_of_an_address_forgets_it),
		cmocka_unit_test(test_a_reader_never_puts_back_an_old_row),
		cmocka_unit_test(test_a_wrong_spec_is_refused),
		cmocka_unit_test(test_a_cache_shrinks_only_while_memory_is_short),
		cmocka_unit_test(test_the_charges_of_a_plugin_end_with_it),
	};

	return cmocka_run_group_tests(tests, house_open, house_close_all);
}
