/*
 * portable/local.c - digests of the rows that many accounts or rooms have here
 *
 * Each table of mk_portable_svc.tables is read once along the sorted names. A digest is a sum, so the order
 * of the rows does not matter. Jobs.
 */
#include "import.h"

#include <meerkat/cursor.h>
#include <meerkat/hash.h>
#include <stdlib.h>

#define GAP_ROWS 200  /* of other names; then a new query is cheaper than reading on */
#define QUERY_ROWS 32 /* cost about as much as a query */
#define KEY_COLUMNS 16
#define LAST_CHARACTER "\xf4\x8f\xbf\xbf"

struct name {
	struct mk_str text;
	struct local_digest *of;
};

struct summing {
	struct mk_store *st;
	const struct mk_jid *domain;
	bool of_rooms;
	struct name *locals, *addresses; /* each in its order */
	size_t n;
	int result;
};

/* The reading of one table. */
struct walk {
	const struct summing *s;
	const struct mk_table *table;
	const struct name *names;
	uint64_t seed;
};

static int compare_texts(struct mk_str a, struct mk_str b)
{
	const int d = a.n != 0 && b.n != 0 ? memcmp(a.p, b.p, a.n < b.n ? a.n : b.n) : 0;

	return d != 0 ? d : (a.n > b.n) - (a.n < b.n);
}

static int by_text(const void *a, const void *b)
{
	return compare_texts(((const struct name *)a)->text, ((const struct name *)b)->text);
}

static uint64_t text_digest(uint64_t seed, struct mk_str text)
{
	return digest_mixed(mk_fnv64(seed, text));
}

static uint64_t row_digest(const struct walk *w, const struct mk_row *row)
{
	uint64_t h = w->seed;

	for (const struct mk_value *v = row->v + 1; v < row->v + row->n; v++)
		h = text_digest(mk_fnv64_step(h, v->type == MK_INT ? (uint64_t)v->as.i : v->type),
			mk_value_str(v));
	return h;
}

/* A name occurs once for each of its sources. */
static void add_row(const struct walk *w, size_t k, const struct mk_row *row)
{
	const uint64_t h = row_digest(w, row);

	do
		w->names[k].of->pending += h;
	while (++k < w->s->n && mk_str_eq(w->names[k].text, w->names[k - 1].text));
}

static int add_rows(const struct walk *w, size_t k, struct mk_cursor *c)
{
	MK_EACH_ROW(row, w->s->st, c)
		w->names[k].of->pending += row_digest(w, row);
	return mk_store_code(c->status);
}

/* ---- tables whose key begins with the owner ---- */

static struct mk_value text_before(struct mk_arena *a, struct mk_str text)
{
	size_t n = text.n - 1;

	if (text.p[n] > ' ' && text.p[n] < 0x7f)
		return mk_textz(mk_arena_printf(a, "%.*s%c" LAST_CHARACTER, (int)n, text.p, text.p[n] - 1));
	while (n > 0 && (text.p[n] & 0xc0) == 0x80)
		n--;
	return mk_text((struct mk_str){ text.p, n });
}

/* Reads from name *k on, until the next name is far away. */
static int read_run(const struct walk *w, size_t *k)
{
	struct mk_store *st = w->s->st;
	MK_SCRATCH(st);
	const struct mk_column *columns = w->table->columns;
	struct mk_value key[KEY_COLUMNS] = { mk_text(mk_jid_domain(w->s->domain)),
		text_before(mk_store_arena(st), w->names[*k].text) };
	struct mk_cursor c = { .table = w->table, .partition = key, .after = key + 1, .must_finish = true };
	const size_t first = *k;
	unsigned gap = 0;

	for (int i = 2; i < KEY_COLUMNS && (columns[i].flags & (MK_COL_PARTITION | MK_COL_SORT)); i++)
		key[i] = columns[i].type == MK_INT   ? mk_int(0)
			: columns[i].type == MK_TEXT ? mk_textz("")
						     : mk_blob("", 0);
	if (columns[1].flags & MK_COL_PARTITION)
		c = (struct mk_cursor){ .table = w->table,
			.domain = mk_jid_domain(w->s->domain),
			.after = key,
			.must_finish = true };
	MK_EACH_ROW(row, st, &c) {
		int d = 0;

		while (*k < w->s->n && (d = compare_texts(w->names[*k].text, mk_value_str(&row->v[1]))) < 0)
			++*k;
		gap = d == 0 ? 0 : gap + 1;
		if (*k == w->s->n || (gap > GAP_ROWS && *k != first))
			return 0;
		if (d == 0)
			add_row(w, *k, row);
	}
	*k = w->s->n;
	return mk_store_code(c.status);
}

static int read_by_key(const struct walk *w, bool is_ordered)
{
	int r = 0;

	for (size_t k = 0; r == 0 && k < w->s->n;) {
		const struct mk_value partition[] = { mk_text(mk_jid_domain(w->s->domain)),
			mk_text(w->names[k].text) };
		struct mk_cursor c = { .table = w->table, .partition = partition, .must_finish = true };

		r = is_ordered || !(w->table->columns[1].flags & MK_COL_PARTITION) ? read_run(w, &k)
										   : add_rows(w, k++, &c);
	}
	return r;
}

/* ---- tables with mk_table.user ---- */

/* 1 if the domain has too many rows to read them all for these names; 0 or an error. */
static int read_domain(const struct walk *w, const struct mk_value *domain, size_t column)
{
	struct mk_cursor c = { .table = w->table, .partition = domain, .must_finish = true };
	size_t rows = 0;

	MK_EACH_ROW(row, w->s->st, &c) {
		const struct name wanted = { .text = mk_value_str(&row->v[column]) };
		const struct name *found = bsearch(&wanted, w->names, w->s->n, sizeof wanted, by_text);

		if (++rows > w->s->n * QUERY_ROWS)
			return 1;
		while (found != NULL && found != w->names && by_text(found - 1, found) == 0)
			found--;
		if (found != NULL)
			add_row(w, (size_t)(found - w->names), row);
	}
	return mk_store_code(c.status);
}

static int read_by_index(const struct walk *w)
{
	const struct mk_value domain = mk_text(mk_jid_domain(w->s->domain));
	size_t column = 0, columns = 0;

	for (; w->table->columns[columns].name != NULL; columns++)
		if (mk_streq(w->table->columns[columns].name, w->table->user))
			column = columns;
	int r = column != 0 ? read_domain(w, &domain, column) : -MK_EINVAL;

	if (r <= 0)
		return r;
	struct mk_value *equals = mk_alloc(columns * sizeof *equals);

	for (size_t k = 0; r >= 0 && k < w->s->n; k++) {
		struct mk_cursor c = { .table = w->table, .partition = &domain, .equals = equals };

		equals[column] = mk_text(w->names[k].text);
		w->names[k].of->pending = 0;
		r = add_rows(w, k, &c);
	}
	mk_free(equals);
	return r;
}

/* ---- parts ---- */

/* word: one of mk_portable_svc.tables. A table that nobody declares has no rows. */
static int add_table(const struct summing *s, struct mk_str word)
{
	char *name = mk_strndup(word.p, word.n), *form = name;
	bool is_ordered = false;
	const struct mk_table *t = mk_table_by_name(strsep(&form, ":"), &is_ordered);
	const struct walk w = { s, t, s->of_rooms || form != NULL ? s->addresses : s->locals,
		mk_fnv64(MK_FNV64_INIT, word) };
	int r = 0;

	if (t != NULL)
		r = !s->of_rooms && mk_streq(form, "user") ? read_by_index(&w) : read_by_key(&w, is_ordered);
	for (size_t k = 0; k < s->n; k++) {
		struct local_digest *d = s->locals[k].of;

		d->has_keys |= d->pending != 0 && mk_streq(name, "account");
		d->sum += d->pending;
		d->pending = 0;
	}
	mk_free(name);
	return r;
}

static int add_tables(const struct summing *s, const char *words)
{
	int r = 0;

	for (const char *p = words; r == 0 && *p != '\0'; p += strspn(p, " ")) {
		const struct mk_str word = { p, strcspn(p, " ") };

		r = add_table(s, word);
		p += word.n;
	}
	return r;
}

static int add_written(const struct summing *s, struct mk_inst *i, const struct mk_portable_svc *part,
	struct local_digest *d)
{
	if ((s->of_rooms ? part->write_room : part->write) == NULL ||
		!import_owns(&(struct account){ .user = d->address, .is_claimed = s->of_rooms }, i, part))
		return 0;
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *all = mk_elem_new(a, "user", NS_PIE);
	struct mk_portable p = HANDLE(.arena = a, .into = all);
	int r = 1;

	while (r > 0) {
		MK_SCRATCH(s->st);

		r = (s->of_rooms ? part->write_room : part->write)(i, s->st, d->address, &p);
	}
	if (mk_elem_first(all) != NULL)
		d->sum += text_digest(MK_FNV64_INIT, mk_elem_write(a, all));
	mk_arena_free(&a);
	return r;
}

static bool add_part(struct mk_inst *i, const struct mk_portable_svc *part, void *summing)
{
	struct summing *s = summing;
	const bool is_of_rooms_only = part->make != NULL;

	if (part->of_services || (s->of_rooms ? !is_of_rooms_only && !part->of_rooms : is_of_rooms_only))
		return true;
	if (part->tables != NULL)
		s->result = add_tables(s, part->tables);
	else if (part->compare != NULL)
		s->result = -MK_EINVAL;
	for (size_t k = 0; s->result == 0 && k < s->n; k++) {
		/* A plugin that has come or gone changes what an import takes. */
		s->locals[k].of->sum += text_digest(MK_FNV64_INIT, mk_strz(part->what));
		if (part->tables == NULL)
			s->result = add_written(s, i, part, s->locals[k].of);
	}
	return s->result == 0;
}

static int add_all(struct summing *s, struct local_digest *all, size_t n)
{
	s->n = 0;
	for (struct local_digest *d = all; d < all + n; d++) {
		if (d->is_room != s->of_rooms)
			continue;
		s->locals[s->n] = (struct name){ mk_jid_local(d->address), d };
		s->addresses[s->n++] = (struct name){ mk_jid_bare(d->address), d };
	}
	if (s->n == 0)
		return 0;
	qsort(s->locals, s->n, sizeof *s->locals, by_text);
	qsort(s->addresses, s->n, sizeof *s->addresses, by_text);
	s->result = add_tables(s,
		s->of_rooms ? "import_baseline" : "import_baseline account account_suspended");
	if (s->result == 0)
		parts_each(s->domain, add_part, s);
	return s->result;
}

bool local_digests(const struct importing *x, const struct mk_jid *domain, struct local_digest *all, size_t n)
{
	if (n == 0 || mk_domain_type(domain) == NULL)
		return false;
	struct name *names = mk_alloc(2 * n * sizeof *names);
	struct summing s = { .st = x->st, .domain = domain, .locals = names, .addresses = names + n };

	for (size_t k = 0; k < n; k++)
		all[k].sum = text_digest(MK_FNV64_INIT, mk_strz(x->c->source));
	int r = add_all(&s, all, n);

	s.of_rooms = true;
	if (r == 0)
		r = add_all(&s, all, n);
	mk_free(names);
	return r == 0;
}
