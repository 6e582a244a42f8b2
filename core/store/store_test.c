/*
 * store/store_test.c - declarations, breaker, write-behind, by a made-up backend
 *
 * The operations themselves are tested by storage/suite.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>
#include <meerkat/tombstone.h>

#include "store/inner.h"
#include "base/log.h"
#include "base/metric.h"
#include "xml/stanza.h"

/* ---- a backend that does as it is told ------------------------------------------- */

static struct {
	_Atomic int status;            /* what calls answer                     */
	_Atomic bool refuses_conn, connects_slowly;
	_Atomic unsigned calls, conns, open_conns, rows;
	_Atomic uint64_t sum;          /* of appended numbers, in order         */
	_Atomic bool ordered;
	int64_t poison;                /* an appended number that is INVALID    */
	char declared[256];
} fake;
struct mk_backend_db { int unused; };
struct mk_backend_conn { int unused; };

static int fake_declare(struct mk_backend_db *db, const struct mk_table *const *t,
	struct mk_diag *d)
{
	(void)db, (void)d;
	for (; t != NULL && *t != NULL; t++)
		snprintf(fake.declared + strlen(fake.declared),
			sizeof fake.declared - strlen(fake.declared), "%s ", (*t)->name);
	return 0;
}
static int fake_open(struct mk_inst *i, const void *conf, const struct mk_table *const *t,
	bool dry_run, struct mk_diag *d, struct mk_backend_db **out)
{
	(void)i, (void)conf;
	if (dry_run)
		return 0;
	*out = mk_alloc(sizeof **out);
	return fake_declare(*out, t, d);
}
static void fake_close(struct mk_backend_db *db)
{
	mk_free(db);
}
static int fake_conn_open(struct mk_backend_db *db, struct mk_backend_conn **out)
{
	(void)db;
	if (fake.connects_slowly)
		usleep(2100 * 1000);
	if (fake.refuses_conn)
		return -MK_EIO;
	fake.conns++;
	fake.open_conns++;
	*out = mk_alloc(sizeof **out);
	return 0;
}
static void fake_conn_close(struct mk_backend_conn *c)
{
	fake.open_conns--;
	mk_free(c);
}
static enum mk_store_status fake_get(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *key, struct mk_arena *a, struct mk_row *out)
{
	(void)c, (void)t, (void)key, (void)a, (void)out;
	fake.calls++;
	return fake.status;
}
static enum mk_store_status fake_append(struct mk_backend_conn *c, const struct mk_write *w,
	uint32_t n)
{
	(void)c;
	fake.calls++;
	if (fake.status != MK_STORE_OK)
		return fake.status;
	for (uint32_t i = 0; i < n; i++)
		if (w[i].row[1].as.i == fake.poison)
			return MK_STORE_INVALID;
	for (uint32_t i = 0; i < n; i++) {
		if ((uint64_t)w[i].row[1].as.i < fake.sum)
			fake.ordered = false;
		fake.sum = (uint64_t)w[i].row[1].as.i;
	}
	fake.rows += n;
	return MK_STORE_OK;
}
static const struct mk_backend fake_backend = { .size = sizeof fake_backend,
	.caps = MK_CAP_RANGE, .db_open = fake_open, .db_declare = fake_declare,
	.db_close = fake_close, .conn_open = fake_conn_open, .conn_close = fake_conn_close,
	.get = fake_get, .append = fake_append };

/* ---- fixture ------------------------------------------------------------------- */

#define COLUMNS(...) (const struct mk_column[]){ __VA_ARGS__, { 0 } }
#define DOMAIN { "domain", MK_TEXT, MK_COL_PARTITION }
static const struct mk_column row_columns[] = { DOMAIN, { "n", MK_INT, MK_COL_SORT }, { 0 } };
static const struct mk_table row_table = { .size = sizeof row_table, .version = 1, .name = "rows",
	.columns = row_columns };
static const struct mk_table other_table = { .size = sizeof other_table, .version = 1, .name = "others",
	.columns = row_columns };
static const struct mk_table *const tables[] = { &row_table, &other_table, NULL };

static int open_fakes(const struct mk_config *c, struct mk_diag *d)
{
	struct mk_store_backend_conf b[] = {
		{ .name = "first", .backend = &fake_backend, .threads = 1 },
		{ .name = "second", .backend = &fake_backend, .threads = 1 },
	};

	return mk_stores_open(c, b, 2, tables, false, d);
}

static int setup(void **state)
{
	struct mk_config c = { .storage_default = "first", .append_queue = 2000,
		.append_memory = 4 << 20 };
	struct mk_diag d = { 0 };

	memset(&fake, 0, sizeof fake);
	fake.ordered = true;
	fake.poison = -1;
	*state = NULL;
	return open_fakes(&c, &d);
}

static int teardown(void **state)
{
	(void)state;
	mk_stores_close();
	assert_int_equal(fake.open_conns, 0);
	return 0;
}

static bool wait_until(bool (*is_so)(void))
{
	mk_usec until = mk_now_usec() + 20 * 1000000;

	while (!is_so() && mk_now_usec() < until)
		usleep(200);
	return is_so();
}
static bool queue_is_empty(void) { return mk_append_queued() == 0; }

static enum mk_store_status get(struct mk_store *st)
{
	struct mk_value key[] = { mk_textz("d"), mk_int(1) };
	struct mk_row row;

	return mk_get(st, &row_table, key, &row);
}

/* ---- declarations ----------------------------------------------------------------- */

static void test_a_faulty_declaration_is_refused_with_its_reason(void **state)
{
	static const struct {
		const char *reason;
		const char *name;
		uint32_t version, flags;
		struct mk_column columns[4];
	} bad[] = {
		{ "not a valid name", "Upper", 1, 0, { DOMAIN } },
		{ "not a valid name", "a-b", 1, 0, { DOMAIN } },
		{ "not a valid name", "x\"; DROP", 1, 0, { DOMAIN } },
		{ "not a valid name", "", 1, 0, { DOMAIN } },
		{ "not a valid name", "t", 1, 0, { DOMAIN, { "a b", MK_INT, 0 } } },
		{ "not a valid name", "t", 1, 0, { DOMAIN, { "_version", MK_INT, 0 } } },
		{ "is empty", "t", 0, 0, { DOMAIN } },
		{ "domain", "t", 1, 0, { { "n", MK_INT, 0 } } },
		{ "domain", "t", 1, 0, { { "domain", MK_INT, MK_COL_PARTITION } } },
		{ "has no type", "t", 1, 0, { DOMAIN, { "n", 0, 0 } } },
		{ "has no type", "t", 1, 0, { DOMAIN, { "n", 4, 0 } } },
		{ "out of order", "t", 1, 0, { DOMAIN, { "n", MK_INT, 0 }, { "s", MK_INT, MK_COL_SORT } } },
		{ "out of order", "t", 1, 0, { DOMAIN, { "s", MK_INT, MK_COL_SORT },
			{ "p", MK_INT, MK_COL_PARTITION } } },
		{ "PARTITION and SORT", "t", 1, 0, { DOMAIN,
			{ "s", MK_INT, MK_COL_SORT | MK_COL_PARTITION } } },
		{ "can't be NULL", "t", 1, 0, { DOMAIN, { "s", MK_INT, MK_COL_SORT | MK_COL_NULL } } },
		{ "needs TEXT", "t", 1, 0, { DOMAIN, { "s", MK_INT, MK_COL_SEARCH } } },
		{ "SEARCH or UNIQUE", "t", 1, 0, { DOMAIN, { "s", MK_INT, MK_COL_SORT | MK_COL_UNIQUE } } },
		{ "twice", "t", 1, 0, { DOMAIN, { "domain", MK_INT, 0 } } },
		{ "user", "t", 1, MK_TABLE_OWNED, { DOMAIN, { "user", MK_TEXT, MK_COL_SORT } } },
		{ "two different declarations", "rows", 1, 0, { DOMAIN, { "n", MK_TEXT, MK_COL_SORT } } },
		{ "two different declarations", "rows", 2, 0, { DOMAIN } },
		{ "two different declarations", "rows", 1, 0, { DOMAIN, { "n", MK_INT, MK_COL_SORT },
			{ "x", MK_INT, MK_COL_NULL } } },
		{ "two different declarations", "rows", 2, 0, { DOMAIN, { "n", MK_INT, MK_COL_SORT },
			{ "x", MK_INT, 0 } } },
		{ "search", "t", 1, 0, { DOMAIN, { "s", MK_TEXT, MK_COL_SEARCH } } },
	};

	(void)state;
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
		struct mk_table t = { .size = sizeof t, .version = bad[i].version, .name = bad[i].name,
			.columns = bad[i].columns, .flags = bad[i].flags };
		const struct mk_table *const one[] = { &t, NULL };
		struct mk_diag d = { 0 };
		assert_int_equal(mk_stores_declare(one, &d), -MK_EINVAL);
		if (strstr(mk_buf_z(&d.text), bad[i].reason) == NULL)
			fail_msg("'%s' is not in: %s", bad[i].reason, mk_buf_z(&d.text));
		assert_null(mk_table_find(&t));
		mk_diag_fini(&d);
	}
}

static void test_the_column_of_a_user_must_be_one(void **state)
{
	static const struct { const char *reason; struct mk_column columns[4]; } bad[] = {
		{ "INDEX column", { DOMAIN } },
		{ "INDEX column", { DOMAIN, { "who", MK_TEXT, 0 } } },
		{ "INDEX column", { DOMAIN, { "who", MK_INT, MK_COL_INDEX } } },
		{ "not OWNED", { DOMAIN, { "p", MK_INT, MK_COL_PARTITION }, { "who", MK_TEXT, MK_COL_INDEX } } },
	};

	(void)state;
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
		struct mk_table t = { .size = sizeof t, .version = 1, .name = "t",
			.columns = bad[i].columns, .user = "who" };
		const struct mk_table *const one[] = { &t, NULL };
		struct mk_diag d = { 0 };
		assert_int_equal(mk_stores_declare(one, &d), -MK_EINVAL);
		assert_non_null(strstr(mk_buf_z(&d.text), bad[i].reason));
		mk_diag_fini(&d);
	}
}

static void test_search_words_are_made_plain(void **state)
{
	static const struct { const char *search, *words; } t[] = {
		{ "Hello, World!", "hello world" }, { "  a--b  ", "a b" }, { "\xc3\x84\xc3\xa4", "\xc3\x84\xc3\xa4" },
		{ "a\"b*c:d", "a b c d" }, { "", NULL }, { " \t-!", NULL }, { "\xff", NULL }, { "x1 2", "x1 2" },
	};
	struct mk_arena *a = mk_arena_new();

	(void)state;
	for (size_t i = 0; i < sizeof t / sizeof *t; i++) {
		const char *words = mk_search_words(t[i].search, a);
		if (t[i].words == NULL)
			assert_null(words);
		else
			assert_string_equal(words, t[i].words);
	}
	mk_arena_free(&a);
}

static struct mk_node scalar(const char *key, const char *text)
{
	return (struct mk_node){ .kind = MK_NODE_SCALAR, .key = key, .text = text,
		.file = "m.yml", .line = 7, .column = 3 };
}

static void test_tables_live_where_the_configuration_says(void **state)
{
	struct mk_node n = scalar("others", "second"), map = { .kind = MK_NODE_MAP, .first = &n };
	struct mk_config c = { .storage_default = "first", .storage_tables = &map };
	struct mk_diag d = { 0 };

	(void)state;
	mk_stores_close();
	assert_int_equal(open_fakes(&c, &d), 0);
	assert_string_equal(mk_table_find(&row_table)->backend->name, "first");
	assert_string_equal(mk_table_find(&other_table)->backend->name, "second");
	const struct mk_table *const others[] = { &other_table, NULL };
	assert_string_equal(mk_pool_name(mk_store_pool(others)), "second");
	assert_string_equal(mk_pool_name(mk_store_pool(NULL)), "first");
	mk_stores_close();
	n = scalar("others", "secnd");
	assert_int_equal(open_fakes(&c, &d), -MK_ENOENT);
	assert_non_null(strstr(mk_buf_z(&d.text), "m.yml:7"));
	assert_non_null(strstr(mk_buf_z(&d.text), "did you mean 'second'"));
	mk_diag_fini(&d);
	c.storage_default = "third";
	assert_int_equal(open_fakes(&c, &d), -MK_ENOENT);
	assert_non_null(strstr(mk_buf_z(&d.text), "third"));
	mk_diag_fini(&d);
}

/* ---- breaker ---------------------------------------------------------------------- */

static void test_a_failing_backend_is_left_alone_and_tried_again(void **state)
{
	struct mk_store *st = mk_store_new();
	struct mk_store_backend *b = mk_store_backend("first");

	(void)state;
	fake.status = MK_STORE_OK;
	assert_int_equal(get(st), MK_STORE_OK);
	fake.status = MK_STORE_RETRY;
	mk_usec began = mk_now_usec();
	for (int i = 0; i < 5; i++) {
		assert_int_equal(atomic_load(&b->open_until), 0);
		assert_int_equal(get(st), MK_STORE_RETRY);
	}
	/* The pause ends when this test says so. */
	assert_true(atomic_exchange(&b->open_until, INT64_MAX) >= began + b->breaker_delay / 2);
	assert_int_equal(fake.conns, 5);       /* one each after a failure      */
	unsigned calls = fake.calls;
	for (int i = 0; i < 100; i++)
		assert_int_equal(get(st), MK_STORE_RETRY);
	assert_int_equal(fake.calls, calls);
	/* the pause grows while it stays away */
	mk_usec first = b->breaker_delay;
	atomic_store(&b->open_until, 1);
	assert_int_equal(get(st), MK_STORE_RETRY);
	assert_int_equal(fake.calls, calls + 1);
	assert_true(b->breaker_delay > first);
	assert_true(atomic_exchange(&b->open_until, INT64_MAX) > began);
	fake.status = MK_STORE_NOTFOUND;       /* an answer, not a failure      */
	assert_int_equal(get(st), MK_STORE_RETRY);
	atomic_store(&b->open_until, 1);
	assert_int_equal(get(st), MK_STORE_NOTFOUND);
	assert_int_equal(atomic_load(&b->open_until), 0);
	assert_int_equal(get(st), MK_STORE_NOTFOUND);
	mk_store_free(&st);
}

static void test_failures_of_one_user_count_once(void **state)
{
	static const struct mk_column columns[] = { DOMAIN, { "name", MK_TEXT, MK_COL_PARTITION }, { 0 } };
	static const struct mk_table people = { .size = sizeof people, .version = 1, .name = "people",
		.columns = columns };
	static const struct mk_table *const more[] = { &people, NULL };
	static const char *const names[] = { "a", "b", "c", "d", "e" };
	struct mk_store_backend *b = mk_store_backend("first");
	struct mk_diag d = { 0 };
	struct mk_row row;

	(void)state;
	assert_int_equal(mk_stores_declare(more, &d), 0);
	struct mk_store *st = mk_store_new();
	fake.status = MK_STORE_RETRY;
	for (int i = 0; i <= 40; i++) {
		const struct mk_value key[] = { mk_textz("d"), mk_textz(names[i < 40 ? i % 4 : 4]) };

		assert_int_equal(atomic_load(&b->open_until), 0);
		assert_int_equal(mk_get(st, &people, key, &row), MK_STORE_RETRY);
	}
	assert_true(atomic_load(&b->open_until) > 0);
	mk_store_free(&st);
}

static void test_no_connection_is_a_failure_too(void **state)
{
	struct mk_store *st = mk_store_new();
	struct mk_store_backend *b = mk_store_backend("first");

	(void)state;
	fake.refuses_conn = true;
	for (int i = 0; i < 5; i++)
		assert_int_equal(get(st), MK_STORE_RETRY);
	assert_true(atomic_load(&b->open_until) > 0);
	fake.refuses_conn = false;
	atomic_store(&b->open_until, 1);
	assert_int_equal(get(st), MK_STORE_OK);
	mk_store_free(&st);
}

static void test_a_connection_that_times_out_opens_the_breaker_after_one_failure(void **state)
{
	struct mk_store *st = mk_store_new();
	struct mk_store_backend *b = mk_store_backend("first");

	(void)state;
	fake.refuses_conn = fake.connects_slowly = true;
	assert_int_equal(get(st), MK_STORE_RETRY);
	assert_int_equal(atomic_load(&b->open_until), 0);
	assert_int_equal(get(st), MK_STORE_RETRY);
	assert_true(atomic_load(&b->open_until) > 0);
	fake.refuses_conn = fake.connects_slowly = false;
	atomic_store(&b->open_until, 1);
	assert_int_equal(get(st), MK_STORE_OK);
	assert_int_equal(atomic_load(&b->open_until), 0);
	mk_store_free(&st);
}

static void test_conflicts_do_not_trip_the_breaker(void **state)
{
	struct mk_store *st = mk_store_new();

	(void)state;
	fake.status = MK_STORE_CONFLICT;
	for (int i = 0; i < 50; i++)
		assert_int_equal(get(st), MK_STORE_CONFLICT);
	assert_int_equal(fake.conns, 1);
	mk_store_free(&st);
}

/* ---- write-behind ------------------------------------------------------------------ */

static void append(int64_t n)
{
	struct mk_value row[] = { mk_textz("d"), mk_int(n) };

	mk_append(NULL, NULL, &row_table, row);
}

static void test_appended_rows_wait_for_the_backend_in_order(void **state)
{
	(void)state;
	fake.status = MK_STORE_RETRY;
	for (int i = 1; i <= 1000; i++)
		append(i);
	assert_int_equal(mk_append_queued(), 1000);
	assert_false(mk_append_full());
	for (int i = 1001; i <= 2000; i++)
		append(i);
	assert_true(mk_append_full());                 /* the limit is 2000     */
	fake.status = MK_STORE_OK;
	assert_true(wait_until(queue_is_empty));
	assert_int_equal(fake.rows, 2000);
	assert_true(fake.ordered);
	assert_false(mk_append_full());
}

enum { APPENDERS = 4, APPENDS = 5000 };
static _Atomic unsigned appended, missed;

static void *append_and_wait(void *arg)
{
	struct mk_store *st = mk_store_new();

	for (unsigned k = 1; k <= APPENDS; k++) {
		append(1);
		unsigned before = ++appended;

		if (k % 50 == 0)
			missed += mk_append_wait(st, &row_table, mk_append_mark(&row_table)) != MK_STORE_OK ||
				fake.rows < before;
	}
	mk_store_free(&st);
	mk_arena_thread_end();
	return arg;
}

static void test_a_mark_covers_the_rows_of_all_threads(void **state)
{
	pthread_t threads[APPENDERS];

	(void)state;
	for (unsigned k = 0; k < APPENDERS; k++)
		assert_int_equal(pthread_create(&threads[k], NULL, append_and_wait, NULL), 0);
	for (unsigned k = 0; k < APPENDERS; k++)
		pthread_join(threads[k], NULL);
	assert_int_equal(missed, 0);
	assert_int_equal(fake.rows, APPENDERS * APPENDS);
	assert_int_equal(mk_append_queued_bytes(), 0);
}

static void test_memory_of_rows_is_bounded(void **state)
{
	struct mk_value row[] = { mk_textz("d"), mk_int(0) };
	char big[20001] = { 0 };
	unsigned n = 0;

	(void)state;
	fake.status = MK_STORE_RETRY;
	memset(big, 'x', sizeof big - 1);
	/* Nobody waits because of a few, whatever they send. */
	assert_true(mk_append_has_room(1 << 20));
	while (!mk_append_is_crowded()) {
		struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, NULL, NULL);
		struct mk_ev_stanza ev = { .stanza = s };
		mk_elem_add_text(mk_stanza_root(s), "body", NULL, mk_strz(big));
		mk_stanza_seal(s);
		s->awaited = MK_AWAITED_ROWS;          /* so it stays with its rows     */
		row[1] = mk_int(++n);
		mk_append(NULL, &ev, &row_table, row);
		/* The same stanza's second row takes no more than itself. */
		int64_t before = mk_append_queued_bytes();
		mk_append(NULL, &ev, &other_table, row);
		assert_in_range(mk_append_queued_bytes() - before, 1, 1000);
		mk_stanza_unref(&s);
	}
	assert_in_range(n, 80, 110);                   /* half of 4 MB          */
	/* Who sends large ones waits first. */
	assert_true(mk_append_has_room(1000));
	assert_false(mk_append_has_room(20000));
	assert_false(mk_append_full());
	fake.status = MK_STORE_OK;
	assert_true(wait_until(queue_is_empty));
	assert_int_equal(mk_append_queued_bytes(), 0);
	assert_true(mk_append_has_room(20000));
}

static void test_an_impossible_row_does_not_stop_others(void **state)
{
	(void)state;
	fake.poison = 40;
	fake.status = MK_STORE_RETRY;
	for (int i = 1; i <= 100; i++)
		append(i);
	fake.status = MK_STORE_OK;
	assert_true(wait_until(queue_is_empty));
	assert_int_equal(fake.rows, 99);
}

static _Atomic int retired;
static void retire(const struct mk_stanza_record *r) { retired += r->journal == &retired; }

static void test_a_record_is_kept_until_the_rows_of_its_stanza_are_durable(void **state)
{
	struct mk_value row[] = { mk_textz("d"), mk_int(1) };
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, NULL, NULL);
	struct mk_ev_stanza ev = { .stanza = s };

	(void)state;
	retired = 0;
	mk_stanza_retire = retire;
	fake.status = MK_STORE_RETRY;
	mk_append(NULL, &ev, &row_table, row);
	mk_append(NULL, &ev, &other_table, row);
	s->journal = (void *)&retired;
	assert_int_equal(atomic_load(&s->refs), 1);
	mk_stanza_unref(&s);
	assert_int_equal(retired, 0);
	fake.status = MK_STORE_OK;
	assert_true(wait_until(queue_is_empty));
	assert_int_equal(retired, 1);
	mk_stanza_retire = NULL;
}

static void test_rows_against_the_declaration_are_dropped(void **state)
{
	struct mk_value bad[] = { mk_textz("d"), mk_textz("not a number") };

	(void)state;
	mk_append(NULL, NULL, &row_table, bad);
	assert_int_equal(mk_append_queued(), 0);
	append(1);
	assert_true(wait_until(queue_is_empty));
	assert_int_equal(fake.rows, 1);
}

struct late_row { int64_t number; _Atomic int filled, freed; };

static void late_fill(void *data, struct mk_value *row)
{
	struct late_row *l = data;

	row[0] = mk_textz("d");
	row[1] = l->number < 0 ? mk_textz("not a number") : mk_int(l->number);
	l->filled++;
}

static void late_free(void *data) { ((struct late_row *)data)->freed++; }

static void test_a_late_row_is_as_it_was_when_it_was_taken(void **state)
{
	struct late_row good = { .number = 2 }, bad = { .number = -1 };
	struct mk_config c = { .storage_default = "first", .append_queue = 2000,
		.append_wait_ms = 60000 };
	struct mk_diag d = { 0 };
	struct mk_store *st;

	(void)state;
	mk_stores_close();
	assert_int_equal(open_fakes(&c, &d), 0);
	st = mk_store_new();
	append(1);
	mk_append_late_for(NULL, 0, &row_table, 100, late_fill, late_free, &good);
	mk_append_late_for(NULL, 0, &row_table, 100, late_fill, late_free, &bad);
	append(5);
	good.number = 4;
	assert_int_equal(good.filled, 0);
	assert_int_equal(mk_append_wait(st, &row_table, mk_append_mark(&row_table)), MK_STORE_OK);
	assert_int_equal(fake.rows, 3);
	assert_true(fake.ordered);
	assert_int_equal(good.filled, 1);
	assert_int_equal(good.freed, 1);
	assert_int_equal(bad.freed, 1);
	mk_store_free(&st);
}

static void test_a_late_row_is_made_once_whatever_the_backend_says(void **state)
{
	struct late_row late = { .number = 1 };

	(void)state;
	fake.status = MK_STORE_RETRY;
	mk_append_late_for(NULL, 0, &row_table, 100, late_fill, late_free, &late);
	while (fake.calls < 3)
		usleep(200);
	assert_int_equal(late.freed, 0);
	fake.status = MK_STORE_OK;
	assert_true(wait_until(queue_is_empty));
	assert_int_equal(fake.rows, 1);
	assert_int_equal(late.filled, 1);
	assert_int_equal(late.freed, 1);
}

/* Rows wait a minute for company, but not if somebody waits for them. */
static void test_who_waits_for_rows_ends_their_wait(void **state)
{
	struct mk_config c = { .storage_default = "first", .append_queue = 2000,
		.append_wait_ms = 60000 };
	struct mk_diag d = { 0 };
	struct mk_store *st;

	(void)state;
	mk_stores_close();
	assert_int_equal(open_fakes(&c, &d), 0);
	st = mk_store_new();
	assert_int_equal(mk_append_wait(st, &row_table, mk_append_mark(&row_table)), MK_STORE_OK);
	for (int i = 1; i <= 10; i++)
		append(i);
	assert_int_equal(mk_append_queued(), 10);
	assert_int_equal(fake.rows, 0);
	assert_int_equal(mk_append_wait(st, &row_table, mk_append_mark(&row_table)), MK_STORE_OK);
	assert_int_equal(fake.rows, 10);
	/* A quarter of what may be queued waits for nobody. */
	for (int i = 11; i <= 510; i++)
		append(i);
	assert_true(wait_until(queue_is_empty));
	assert_int_equal(fake.rows, 510);
	assert_true(fake.ordered);
	mk_store_free(&st);
}

/* ---- deferred rows ---------------------------------------------------------------- */

#define HOUR_MS (60 * 60 * 1000)

static struct mk_store *open_deferring(struct mk_config c, uint32_t caps)
{
	static struct mk_backend backend;
	struct mk_store_backend_conf b = { .name = "first", .backend = &backend, .threads = 1 };
	struct mk_diag d = { 0 };

	backend = fake_backend;
	backend.caps |= caps;
	c.storage_default = "first";
	mk_stores_close();
	assert_int_equal(mk_stores_open(&c, &b, 1, tables, false, &d), 0);
	return mk_store_new();
}

static struct mk_store *open_deferring_long(void)
{
	return open_deferring((struct mk_config){ .archive_wait_ms = HOUR_MS, .append_queue = 2000 },
		MK_CAP_DURABLE);
}

/* Returns when the row is written or deferred. */
static void append_deferred(struct mk_store *st, const char *partition, int64_t n, enum mk_replay replay)
{
	struct mk_value row[] = { mk_textz(partition), mk_int(n) };
	struct mk_ev_stanza ev = { .stanza = mk_stanza_new(MK_MESSAGE, NULL, NULL, NULL) };

	mk_append_deferred(NULL, &ev, &row_table, row, replay);
	mk_stanza_unref(&ev.stanza);
	assert_int_equal(mk_append_wait(st, &row_table, mk_append_mark(&row_table)), MK_STORE_OK);
}

static void test_a_reader_has_only_its_partition_written(void **state)
{
	struct mk_store *st = open_deferring_long();
	struct mk_value key[] = { mk_textz("e"), mk_int(2) };
	struct mk_row row;

	(void)state;
	append_deferred(st, "d", 1, MK_REPLAY_SENDER);
	append_deferred(st, "e", 4, MK_REPLAY_SENDER);
	append_deferred(st, "d", 3, MK_REPLAY_RECIPIENT);
	assert_int_equal(mk_get(st, &other_table, key, &row), MK_STORE_OK);
	assert_int_equal(fake.rows, 0);
	assert_int_equal(get(st), MK_STORE_OK);
	assert_int_equal(fake.rows, 2);
	assert_int_equal(get(st), MK_STORE_OK);
	assert_int_equal(mk_append_queued(), 1);
	assert_int_equal(mk_append_flush(), MK_STORE_OK);
	assert_int_equal(fake.rows, 3);
	assert_true(fake.ordered);
	mk_store_free(&st);
}

static void test_a_row_that_must_not_wait_takes_its_partition_along(void **state)
{
	struct mk_store *st = open_deferring_long();

	(void)state;
	append_deferred(st, "d", 1, MK_REPLAY_SENDER);
	append_deferred(st, "e", 3, MK_REPLAY_SENDER);
	append_deferred(st, "d", 2, MK_REPLAY_NONE);
	assert_int_equal(fake.rows, 2);
	mk_store_free(&st);
	mk_stores_close();
	assert_int_equal(fake.rows, 3);
	assert_true(fake.ordered);
}

static void test_deferred_rows_are_written_sorted_when_they_are_many(void **state)
{
	struct mk_store *st = open_deferring_long();
	char partition[16];

	(void)state;
	/* A quarter of append_queue. */
	for (int i = 500; i > 0; i--) {
		assert_int_equal(fake.rows, 0);
		snprintf(partition, sizeof partition, "%03d", i);
		append_deferred(st, partition, i, MK_REPLAY_SENDER);
	}
	assert_true(wait_until(queue_is_empty));
	assert_int_equal(fake.rows, 500);
	assert_true(fake.ordered);
	mk_store_free(&st);
}

static void test_deferred_rows_are_no_backlog_and_a_partition_keeps_few(void **state)
{
	struct mk_store *st = open_deferring_long();
	int64_t rows, bytes;

	(void)state;
	append_deferred(st, "e", 1000, MK_REPLAY_SENDER);
	for (int i = 1; i <= 257; i++) {
		assert_int_equal(fake.rows, 0);
		append_deferred(st, "d", i, MK_REPLAY_SENDER);
	}
	assert_int_equal(fake.rows, 257);
	assert_true(fake.ordered);
	assert_int_equal(mk_append_queued(), 1);
	mk_append_backlog(&rows, &bytes);
	assert_int_equal(rows, 0);
	assert_int_equal(bytes, 0);
	mk_store_free(&st);
}

static void test_deferred_rows_are_written_in_time(void **state)
{
	struct mk_store *st = open_deferring((struct mk_config){ .archive_wait_ms = 20 }, MK_CAP_DURABLE);

	(void)state;
	append_deferred(st, "d", 1, MK_REPLAY_SENDER);
	assert_true(wait_until(queue_is_empty));
	assert_int_equal(fake.rows, 1);
	mk_store_free(&st);
}

static void test_rows_for_a_database_server_are_not_deferred(void **state)
{
	struct mk_store *st = open_deferring((struct mk_config){ .archive_wait_ms = HOUR_MS },
		MK_CAP_DURABLE | MK_CAP_SHARED);

	(void)state;
	append_deferred(st, "d", 1, MK_REPLAY_SENDER);
	assert_int_equal(fake.rows, 1);
	mk_store_free(&st);
}

static void test_a_reader_is_told_when_deferred_rows_can_not_be_written(void **state)
{
	struct mk_store *st = open_deferring_long();

	(void)state;
	append_deferred(st, "d", 1, MK_REPLAY_SENDER);
	fake.status = MK_STORE_RETRY;
	assert_int_equal(get(st), MK_STORE_RETRY);
	fake.status = MK_STORE_OK;
	assert_true(wait_until(queue_is_empty));
	assert_int_equal(fake.rows, 1);
	mk_store_free(&st);
}

static _Atomic int settled, settled_for_recipient;

static void settle(const struct mk_stanza_record *r, bool is_for_recipient)
{
	settled += r->journal == &retired;
	settled_for_recipient += is_for_recipient;
}

static void test_a_record_is_settled_when_only_deferred_rows_need_it(void **state)
{
	struct mk_store *st = open_deferring_long();
	struct mk_value own[] = { mk_textz("d"), mk_int(1) }, other[] = { mk_textz("e"), mk_int(1) };
	struct mk_ev_stanza ev = { .stanza = mk_stanza_new(MK_MESSAGE, NULL, NULL, NULL) };

	(void)state;
	retired = 0;
	mk_stanza_retire = retire;
	mk_stanza_settle = settle;
	mk_append_deferred(NULL, &ev, &row_table, own, MK_REPLAY_DELIVERY);
	mk_append_deferred(NULL, &ev, &row_table, other, MK_REPLAY_RECIPIENT);
	ev.stanza->journal = (void *)&retired;
	mk_stanza_unref(&ev.stanza);
	assert_int_equal(mk_append_wait(st, &row_table, mk_append_mark(&row_table)), MK_STORE_OK);
	assert_int_equal(settled, 0);
	assert_int_equal(get(st), MK_STORE_OK);
	assert_int_equal(settled, 1);
	assert_int_equal(settled_for_recipient, 1);
	assert_int_equal(retired, 0);
	assert_int_equal(mk_append_flush(), MK_STORE_OK);
	assert_int_equal(retired, 1);
	mk_stanza_retire = NULL;
	mk_stanza_settle = NULL;
	mk_store_free(&st);
}

static void test_nobody_waits_for_a_backend_that_is_away(void **state)
{
	struct mk_store *st = mk_store_new();

	(void)state;
	fake.status = MK_STORE_RETRY;
	append(1);
	assert_int_equal(mk_append_wait(st, &row_table, mk_append_mark(&row_table)), MK_STORE_RETRY);
	fake.status = MK_STORE_OK;
	assert_true(wait_until(queue_is_empty));
	assert_int_equal(mk_append_wait(st, &row_table, mk_append_mark(&row_table)), MK_STORE_OK);
	mk_store_free(&st);
}

static void test_closing_with_a_backend_away_ends(void **state)
{
	(void)state;
	fake.status = MK_STORE_RETRY;
	for (int i = 1; i <= 1000; i++)
		append(i);
	mk_stores_close();             /* teardown's second close is harmless  */
	assert_int_equal(fake.rows, 0);
}

/* ---- the rest ----------------------------------------------------------------------- */

static void see_backend(void *arg, const char *name, const char *plugin, bool healthy,
	unsigned queued, unsigned threads)
{
	struct mk_buf *b = arg;

	mk_buf_printf(b, "%s/%s/%d/%u/%u ", name, plugin, healthy, queued, threads);
}

static void test_tables_are_checked_without_a_database(void **state)
{
	static const struct mk_column words[] = { DOMAIN, { "s", MK_TEXT, MK_COL_SEARCH }, { 0 } };
	static const struct mk_table searched = { .size = sizeof searched, .version = 1, .name = "searched",
		.columns = words };
	static const struct mk_table *const good[] = { &row_table, NULL };
	static const struct mk_table *const bad[] = { &row_table, &searched, NULL };
	const struct mk_store_backend_conf b[] = { { .name = "first", .backend = &fake_backend } };
	struct mk_config c = { .storage_default = "first" };
	struct mk_diag d = { 0 };

	(void)state;
	mk_stores_close();
	memset(&fake, 0, sizeof fake);
	assert_int_equal(mk_stores_check(&c, b, 1, good, &d), 0);
	assert_int_equal(mk_stores_check(&c, b, 1, bad, &d), -MK_EINVAL);
	assert_non_null(strstr(mk_diag_text(&d), "searched needs free text search"));
	assert_int_equal(fake.conns, 0);
	mk_diag_fini(&d);
}

static void test_a_cluster_needs_storage_that_all_nodes_see(void **state)
{
	static const struct mk_table *const tables[] = { &row_table, NULL };
	struct mk_backend shared = fake_backend;
	const struct mk_store_backend_conf b[] = { { .name = "first", .backend = &fake_backend },
		{ .name = "second", .backend = &shared } };
	struct mk_config c = { .storage_default = "first", .cluster.name = "a" };
	struct mk_diag d = { 0 };

	(void)state;
	mk_stores_close();
	shared.caps |= MK_CAP_SHARED;
	assert_int_equal(mk_stores_check(&c, b, 2, tables, &d), -MK_EINVAL);
	assert_non_null(strstr(mk_diag_text(&d), "only this node sees backend first, which keeps all"));
	c.storage_default = "second";
	assert_int_equal(mk_stores_check(&c, b, 2, tables, NULL), 0);
	mk_diag_fini(&d);
}

static unsigned conns_for_two_stores(uint32_t caps)
{
	struct mk_backend shared = fake_backend;
	const struct mk_store_backend_conf b = { .name = "first", .backend = &shared, .threads = 1 };
	struct mk_config c = { .storage_default = "first", .append_queue = 2000, .append_memory = 4 << 20 };
	const struct mk_value key[] = { mk_textz("example.org"), mk_int(1) };
	struct mk_diag d = { 0 };
	struct mk_store *st[2];
	struct mk_row row;

	mk_stores_close();
	shared.caps |= caps;
	fake.conns = 0;
	fake.status = MK_STORE_NOTFOUND;
	assert_int_equal(mk_stores_open(&c, &b, 1, tables, false, &d), 0);
	for (int k = 0; k < 2; k++) {
		st[k] = mk_store_new();
		assert_int_equal(mk_get(st[k], &row_table, key, &row), MK_STORE_NOTFOUND);
	}
	for (int k = 0; k < 2; k++)
		mk_store_free(&st[k]);
	mk_stores_close();
	mk_diag_fini(&d);
	return fake.conns;
}

static void test_only_a_shared_backend_has_a_pool(void **state)
{
	(void)state;
	assert_int_equal(conns_for_two_stores(MK_CAP_SHARED), 1);
	assert_int_equal(conns_for_two_stores(0), 2);
}

static void test_backends_can_be_listed(void **state)
{
	struct mk_buf b = { 0 };

	(void)state;
	mk_stores_each(see_backend, &b);
	assert_string_equal(mk_buf_z(&b), "first/first/1/0/1 second/second/1/0/1 ");
	mk_buf_free(&b);
}

static void test_statuses_become_stanza_errors(void **state)
{
	(void)state;
	assert_int_equal(mk_store_error(MK_STORE_OK), MK_ERR_NONE);
	assert_int_equal(mk_store_error(MK_STORE_NOTFOUND), MK_ERR_ITEM_NOT_FOUND);
	assert_int_equal(mk_store_error(MK_STORE_CONFLICT), MK_ERR_CONFLICT);
	assert_int_equal(mk_store_error(MK_STORE_RETRY), MK_ERR_INTERNAL_SERVER_ERROR);
	assert_int_equal(mk_store_error(MK_STORE_UNCERTAIN), MK_ERR_INTERNAL_SERVER_ERROR);
	assert_int_equal(mk_store_error(MK_STORE_INVALID), MK_ERR_INTERNAL_SERVER_ERROR);
}

static void no_log(const char *line, size_t n)
{
	(void)line, (void)n;
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_a_faulty_declaration_is_refused_with_its_reason),
		TEST(test_the_column_of_a_user_must_be_one),
		TEST(test_search_words_are_made_plain),
		TEST(test_tables_live_where_the_configuration_says),
		TEST(test_a_failing_backend_is_left_alone_and_tried_again),
		TEST(test_no_connection_is_a_failure_too),
		TEST(test_failures_of_one_user_count_once),
		TEST(test_a_connection_that_times_out_opens_the_breaker_after_one_failure),
		TEST(test_conflicts_do_not_trip_the_breaker),
		TEST(test_appended_rows_wait_for_the_backend_in_order),
		TEST(test_a_mark_covers_the_rows_of_all_threads),
		TEST(test_who_waits_for_rows_ends_their_wait),
		TEST(test_a_reader_has_only_its_partition_written),
		TEST(test_a_row_that_must_not_wait_takes_its_partition_along),
		TEST(test_deferred_rows_are_written_sorted_when_they_are_many),
		TEST(test_deferred_rows_are_no_backlog_and_a_partition_keeps_few),
		TEST(test_deferred_rows_are_written_in_time),
		TEST(test_rows_for_a_database_server_are_not_deferred),
		TEST(test_a_reader_is_told_when_deferred_rows_can_not_be_written),
		TEST(test_a_record_is_settled_when_only_deferred_rows_need_it),
		TEST(test_nobody_waits_for_a_backend_that_is_away),
		TEST(test_memory_of_rows_is_bounded),
		TEST(test_an_impossible_row_does_not_stop_others),
		TEST(test_a_record_is_kept_until_the_rows_of_its_stanza_are_durable),
		TEST(test_rows_against_the_declaration_are_dropped),
		TEST(test_a_late_row_is_as_it_was_when_it_was_taken),
		TEST(test_a_late_row_is_made_once_whatever_the_backend_says),
		TEST(test_closing_with_a_backend_away_ends),
		TEST(test_tables_are_checked_without_a_database),
		TEST(test_a_cluster_needs_storage_that_all_nodes_see),
		TEST(test_only_a_shared_backend_has_a_pool),
		TEST(test_backends_can_be_listed),
		TEST(test_statuses_become_stanza_errors),
	};

	if (getenv("MK_TEST_LOG") == NULL)
		mk_log_capture(no_log);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
