/*
 * store/split.c - see split.h
 *
 * Owners are identified by a hash alone. Two with the same hash are written together, which does no harm.
 */
#include "store/split.h"

#include <meerkat/hash.h>
#include <meerkat/table_home.h>
#include <stdlib.h>

#include "store/tombstone.h"
#include "base/ban.h"

#define NONE UINT32_MAX

/* ---- describing a row ---------------------------------------------------------------------- */

bool mk_split_is_independent(const struct mk_table *t)
{
	return (mk_table_traits(t) & MK_TRAIT_INDEPENDENT_OWNERS) != 0;
}

/* Never 0. */
static uint64_t hash_of(const struct mk_value *v, uint32_t columns)
{
	uint64_t h = MK_FNV64_INIT;

	for (uint32_t k = 0; k < columns; k++)
		h = mk_fnv64_step(h,
			v[k].type == MK_INT ? mk_hash_bytes(&v[k].as.i, sizeof v[k].as.i)
					    : mk_hash_str(mk_value_str(&v[k])));
	return h | UINT64_C(1) << 63;
}

struct mk_split_row mk_split_describe(struct mk_append_row *row)
{
	struct mk_split_row r = { .row = row, .kind = MK_SPLIT_SKIPPED };

	if (!mk_append_row_is_due(row))
		return r;
	if (!mk_split_is_independent(row->table)) {
		r.kind = row->table == &mk_tombstone_table ? MK_SPLIT_BARRIER : MK_SPLIT_ORDERED;
		return r;
	}
	const struct mk_table_info *i = mk_table_find(row->table);
	const struct mk_table_link *link = mk_table_link(row->table);
	struct mk_value key[MK_COLUMNS_MAX];

	r.kind = MK_SPLIT_INDEPENDENT;
	r.owner = hash_of(row->v, i->parts < 2 ? i->parts : 2);
	if (link != NULL) {
		r.key = hash_of(row->v, i->keys);
		r.link = link->key(row->v, key) ? hash_of(key, i->keys) : 0;
	}
	return r;
}

/* ---- groups of owners ---------------------------------------------------------------------- */

/* Finds the first row that had a hash. Open addressing; never full. */
struct index {
	uint32_t mask;
	struct entry {
		uint64_t hash;
		uint32_t row;
	} *entries;
};

static struct index index_new(unsigned rows)
{
	uint32_t size = 16;

	while (size < 2 * rows)
		size *= 2;
	return (struct index){ size - 1, mk_alloc(size * sizeof(struct entry)) };
}

static struct entry *index_place(const struct index *x, uint64_t hash)
{
	uint32_t at = (uint32_t)(hash ^ hash >> 32) & x->mask;

	while (x->entries[at].hash != 0 && x->entries[at].hash != hash)
		at = (at + 1) & x->mask;
	return &x->entries[at];
}

static uint32_t index_add(const struct index *x, uint64_t hash, uint32_t row)
{
	struct entry *e = index_place(x, hash);

	if (e->hash == 0)
		*e = (struct entry){ hash, row };
	return e->row;
}

/* One for each row. A group is a tree, whose root is its own parent and has the other two values. */
struct member {
	uint32_t parent, rows, part;
};

static struct member *root_of(struct member *m, uint32_t k)
{
	while (m[k].parent != k)
		k = m[k].parent = m[m[k].parent].parent;
	return &m[k];
}

/* False if row can't do without held, or only seemed to link to it. */
static bool stand_alone(struct mk_append_row *row, const struct mk_split_row *held)
{
	const struct mk_table_link *link = mk_table_link(row->table);
	struct mk_value key[MK_COLUMNS_MAX];

	if (held->link != 0 || held->row->table != row->table || !link->key(row->v, key) ||
		!mk_values_equal(key, held->row->v, mk_table_find(row->table)->keys))
		return false;
	link->take(row->v, held->row->v);
	return true;
}

static void group_by_owner(const struct mk_split_row *rows, unsigned n, struct member *m)
{
	struct index owners = index_new(n);

	for (uint32_t k = 0; k < n; k++) {
		m[k].parent = rows[k].kind == MK_SPLIT_INDEPENDENT ? index_add(&owners, rows[k].owner, k)
								   : NONE;
		if (m[k].parent != NONE)
			m[m[k].parent].rows++;
	}
	mk_free(owners.entries);
}

static void group_by_links(const struct mk_split_row *rows, unsigned n, unsigned group_max, struct member *m)
{
	struct index keys = index_new(n);

	for (uint32_t k = 0; k < n; k++) {
		const struct entry *held = rows[k].link != 0 ? index_place(&keys, rows[k].link) : NULL;

		if (held != NULL && held->hash != 0) {
			struct member *a = root_of(m, k), *b = root_of(m, held->row);

			if (a != b &&
				(a->rows + b->rows <= group_max ||
					!stand_alone(rows[k].row, &rows[held->row]))) {
				a->parent = b->parent;
				b->rows += a->rows;
			}
		}
		if (rows[k].key != 0)
			index_add(&keys, rows[k].key, k);
	}
	mk_free(keys.entries);
}

/* ---- parts --------------------------------------------------------------------------------- */

static unsigned emptiest(const unsigned *load, unsigned parts)
{
	unsigned best = 0;

	for (unsigned k = 1; k < parts; k++)
		if (load[k] < load[best])
			best = k;
	return best;
}

static int largest_first(const void *pa, const void *pb)
{
	const struct member *a = *(struct member *const *)pa, *b = *(struct member *const *)pb;

	return a->rows != b->rows ? (a->rows < b->rows) - (a->rows > b->rows) : (a > b) - (a < b);
}

static void choose_parts(struct member *m, unsigned n, unsigned parts)
{
	struct member **roots = mk_alloc(n * sizeof(struct member *));
	unsigned *load = mk_alloc(parts * sizeof *load), groups = 0, large = 0;

	/* Most groups are small, and even out the parts in any order. */
	for (uint32_t k = 0; k < n; k++) {
		if (m[k].parent != k)
			continue;
		roots[groups++] = &m[k];
		if (m[k].rows > n / parts / 16) {
			roots[groups - 1] = roots[large];
			roots[large++] = &m[k];
		}
	}
	qsort((void *)roots, large, sizeof(struct member *), largest_first);
	for (unsigned k = 0; k < groups; k++) {
		roots[k]->part = emptiest(load, parts);
		load[roots[k]->part] += roots[k]->rows;
	}
	mk_free(load);
	mk_free((void *)roots);
}

void mk_split(const struct mk_split_row *rows, unsigned n, unsigned group_max, struct mk_append_batch *out,
	unsigned parts)
{
	struct member *m = mk_alloc(n * sizeof *m);

	group_by_owner(rows, n, m);
	group_by_links(rows, n, group_max, m);
	choose_parts(m, n, parts);
	for (uint32_t k = 0; k < n; k++)
		if (m[k].parent != NONE)
			mk_append_batch_add(&out[root_of(m, k)->part], rows[k].row);
	mk_free(m);
}
