/*
 * portable/baseline.c - the table of baselines
 *
 * The list of sections is stored behind the digests of the keys. Earlier versions ignore it there, and drop
 * it when they write the row, whose items are then of unknown origin again.
 */
#include "baseline.h"

#include <endian.h>
#include <meerkat/append.h>
#include <meerkat/cursor.h>

#include "inner.h"

#define ITEM_BYTES  16
#define KEY_DIGESTS 6
_Static_assert(KEY_DIGESTS == MK_HASH_LAST_, "stored sections begin behind this many digests");

enum { DOMAIN, USER, ADDITION, ITEMS, KEYS, SUSPENDED, COLUMNS };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[USER] = { "user", MK_TEXT, MK_COL_PARTITION },        /* or the address of a room or a service */
	[ADDITION] = { "addition", MK_INT, MK_COL_SORT },
	[ITEMS] = { "items", MK_BLOB, MK_COL_NULL },
	[KEYS] = { "credentials", MK_BLOB, 0 },
	[SUSPENDED] = { "suspended", MK_INT, 0 },
	{ 0 }
};
const struct mk_table baseline_table = { .size = sizeof baseline_table, .version = 1,
	.name = "import_baseline", .columns = columns, .flags = MK_TABLE_OWNED, .needs = MK_NEEDS(0),
	.addresses = MK_ADDRESSES({ "items credentials", MK_ADDRESS_NONE, NULL }) };

/* Big-endian. It ends where the next one begins. */
struct section { uint64_t id, kind, first; };

void baseline_begin_section(struct baseline *b, struct source from)
{
	const struct section s = { htobe64(from.id), htobe64(from.kind), htobe64(b->items.n / ITEM_BYTES) };

	mk_buf_add(&b->sections, &s, sizeof s);
}

bool baseline_section(const struct baseline *b, size_t k, struct source *out, size_t *first_out,
	size_t *end_out)
{
	struct section s[2] = { [1].first = htobe64(b->items.n / ITEM_BYTES) };
	const size_t n = b->sections.n / sizeof *s;

	if (k >= n)
		return false;
	memcpy(s, b->sections.p + k * sizeof *s, k + 1 < n ? sizeof s : sizeof *s);
	*out = (struct source){ be64toh(s[0].id), be64toh(s[0].kind) };
	*first_out = (size_t)be64toh(s[0].first);
	*end_out = (size_t)be64toh(s[1].first);
	return true;
}

/* -1 if the source has no section. */
static int64_t count_items_of(const struct baseline *b, const struct source *from)
{
	struct source s;
	size_t first, end;

	for (size_t k = 0; baseline_section(b, k, &s, &first, &end); k++)
		if (s.id == from->id)
			return (int64_t)(end - first);
	return -1;
}

bool baseline_is_of(const struct baseline *b, const struct source *from)
{
	return count_items_of(b, from) >= 0;
}

void baseline_add(struct baseline *b, uint64_t key, uint64_t digest)
{
	const uint64_t item[] = { htobe64(key), htobe64(digest) };

	if (b->items.n < (size_t)BASELINE_ITEMS * ITEM_BYTES)
		mk_buf_add(&b->items, item, sizeof item);
}

bool baseline_item(const struct baseline *b, size_t k, uint64_t *key_out, uint64_t *digest_out)
{
	uint64_t item[2];

	if (k >= b->items.n / ITEM_BYTES)
		return false;
	memcpy(item, b->items.p + k * ITEM_BYTES, sizeof item);
	*key_out = be64toh(item[0]);
	*digest_out = be64toh(item[1]);
	return true;
}

static bool buf_eq(const struct mk_buf *a, const struct mk_buf *b)
{
	return mk_str_eq((struct mk_str){ a->p, a->n }, (struct mk_str){ b->p, b->n });
}

bool baseline_eq(const struct baseline *a, const struct baseline *b)
{
	return a->is_suspended == b->is_suspended && memcmp(&a->keys, &b->keys, sizeof a->keys) == 0 &&
		buf_eq(&a->items, &b->items) && buf_eq(&a->sections, &b->sections);
}

void baseline_fini(struct baseline *b)
{
	mk_buf_free(&b->items);
	mk_buf_free(&b->sections);
}

static void key_make(struct mk_value *row, struct baseline_key key)
{
	bool is_account = mk_jid_local(key.user).n != 0 &&
		mk_str_eq(mk_jid_domain(key.user), mk_jid_domain(key.domain));

	row[DOMAIN] = mk_text(mk_jid_domain(key.domain));
	row[USER] = mk_text(is_account ? mk_jid_local(key.user) : mk_jid_bare(key.user));
	row[ADDITION] = mk_int(key.is_addition);
}

struct row { struct mk_value v[COLUMNS]; struct mk_buf keys; };

static void row_make(struct row *row, struct baseline_key key, const struct baseline *b)
{
	key_make(row->v, key);
	row->keys = (struct mk_buf){ 0 };
	for (int h = 0; h < KEY_DIGESTS; h++)
		mk_buf_add(&row->keys, &(uint64_t){ htobe64(b->keys.of[h]) }, sizeof(uint64_t));
	if (b->sections.n != 0)
		mk_buf_add(&row->keys, b->sections.p, b->sections.n);
	row->v[ITEMS] = b->items.n != 0 ? mk_blob(b->items.p, b->items.n) : mk_absent();
	row->v[KEYS] = mk_blob(row->keys.p, row->keys.n);
	row->v[SUSPENDED] = mk_int(b->is_suspended);
}

static void row_read(const struct mk_value *v, struct baseline *out)
{
	const struct mk_str items = mk_value_str(&v[ITEMS]), keys = mk_value_str(&v[KEYS]);

	*out = (struct baseline){ .is_suspended = v[SUSPENDED].as.i != 0 };
	if (keys.n > sizeof out->keys)
		mk_buf_add(&out->sections, keys.p + sizeof out->keys, keys.n - sizeof out->keys);
	else
		baseline_begin_section(out, (struct source){ 0 });
	if (items.n != 0)
		mk_buf_add(&out->items, items.p, items.n);
	if (keys.n != 0)
		memcpy(&out->keys, keys.p, keys.n < sizeof out->keys ? keys.n : sizeof out->keys);
	for (int h = 0; h < MK_HASH_LAST_; h++)
		out->keys.of[h] = be64toh(out->keys.of[h]);
}

int baseline_read(struct mk_store *st, struct baseline_key key, struct baseline *out)
{
	struct mk_value v[COLUMNS];
	struct mk_row row;

	key_make(v, key);
	enum mk_store_status s = mk_get(st, &baseline_table, v, &row);
	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
	row_read(row.v, out);
	return 1;
}

int baseline_write(struct mk_store *st, struct baseline_key key, const struct baseline *b)
{
	struct row row;

	row_make(&row, key, b);
	const enum mk_store_status s = mk_put(st, &baseline_table, row.v, MK_ANY);

	mk_buf_free(&row.keys);
	return s == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

void baseline_append(struct baseline_key key, const struct baseline *b)
{
	struct row row;

	row_make(&row, key, b);
	mk_append_deferred(NULL, NULL, &baseline_table, row.v, MK_REPLAY_NONE);
	mk_buf_free(&row.keys);
}

int baseline_each_row(struct mk_store *st, const struct mk_jid *domain, baseline_fn *fn, void *arg)
{
	struct mk_cursor c = { .table = &baseline_table, .domain = mk_jid_domain(domain) };

	MK_EACH_ROW(row, st, &c) {
		const struct mk_str name = mk_value_str(&row->v[USER]);
		struct mk_jid *user;
		struct baseline b;

		if ((name.n != 0 && memchr(name.p, '@', name.n) != NULL ? mk_jid_parse(name, &user)
			: mk_jid_make(name, c.domain, MK_STR_NONE, &user)) < 0)
			continue;
		row_read(row->v, &b);
		const int r = fn((struct baseline_key){ domain, user, row->v[ADDITION].as.i != 0 }, &b, arg);

		baseline_fini(&b);
		mk_jid_unref(&user);
		if (r != 0)
			return r;
	}
	return mk_store_code(c.status);
}

int baseline_each_of(struct mk_store *st, const struct baseline_key *keys, uint32_t n,
	void (*fn)(uint32_t at, const struct baseline *b, void *arg), void *arg)
{
	MK_SCRATCH(st);
	struct mk_arena *a = mk_store_arena(st);
	const struct mk_value **wanted = mk_arena_alloc(a, (n + 1) * sizeof *wanted);
	struct mk_row *rows = mk_arena_alloc(a, (n + 1) * sizeof *rows);

	for (uint32_t k = 0; k < n; k++) {
		struct mk_value *key = mk_arena_alloc(a, ITEMS * sizeof *key);

		key_make(key, keys[k]);
		wanted[k] = key;
	}
	if (mk_get_many(st, &baseline_table, wanted, n, rows) > MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	for (uint32_t k = 0; k < n; k++) {
		struct baseline b;

		if (rows[k].v == NULL)
			continue;
		row_read(rows[k].v, &b);
		fn(k, &b, arg);
		baseline_fini(&b);
	}
	return 0;
}

/* from: NULL for accounts and rooms. */
struct visit { const struct source *from; int (*fn)(const struct mk_jid *user, void *arg); void *arg; };

static int visit(struct baseline_key key, const struct baseline *b, void *arg)
{
	const struct visit *v = arg;

	return (v->from == NULL ? !key.is_addition : key.is_addition && count_items_of(b, v->from) > 0)
		? v->fn(key.user, v->arg) : 0;
}

int baseline_each(struct mk_store *st, const struct mk_jid *domain,
	int (*fn)(const struct mk_jid *user, void *arg), void *arg)
{
	return baseline_each_row(st, domain, visit, &(struct visit){ NULL, fn, arg });
}

int baseline_each_addition(struct mk_store *st, const struct mk_jid *domain, const struct source *from,
	int (*fn)(const struct mk_jid *user, void *arg), void *arg)
{
	return baseline_each_row(st, domain, visit, &(struct visit){ from, fn, arg });
}
