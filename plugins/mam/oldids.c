/*
 * mam/oldids.c - the ids that imported messages had at their former server
 *
 * Clients remember these ids, and reactions, replies and markers name them. So an imported message keeps its
 * id towards clients: it stands in an attribute of the stored text, which counts only with BOX_OLD_ID.
 *
 * The way back to our id is an index with one row for each piece of an import, since a row for each message
 * would slow the import. A row has pairs of a hash of the old id and our id, and lies at the highest of
 * these, so it expires with its last message. Clients mostly name recent messages, so a search begins with
 * the newest row. The ends of pages are remembered, so paging needs no search.
 */
#include <meerkat/append.h>
#include <meerkat/hash.h>
#include <stdatomic.h>

#include "mam.h"

#define ATTRIBUTE  "meerkat-id"
#define PAIR       16                  /* bytes                                 */
#define FIRST_ROWS 2
#define SERVED     4096
#define SAME_TIME  (INT64_C(1000) << 22)       /* ids of one second             */
/* Reached in July 2020. Counters and timestamps of other servers are below it. */
#define OWN_MIN    (INT64_C(1) << 56)

enum { DOMAIN, USER, ID, PAIRS, COLUMNS };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[USER] = { "user", MK_TEXT, MK_COL_PARTITION },
	[ID] = { "id", MK_INT, MK_COL_SORT },
	[PAIRS] = { "pairs", MK_BLOB, 0 },
	{ 0 }
};
const struct mk_table archive_old_ids = { .size = sizeof archive_old_ids, .version = 1,
	.name = "archive_old_ids", .columns = columns, .flags = MK_TABLE_OWNED | MK_TABLE_TIME,
	.traits = MK_TRAIT_INDEPENDENT_OWNERS,
	.needs = MK_NEEDS(0), .duplicates = MK_DUPLICATES_BACKDATE, .feature = "archive",
	.addresses = MK_ADDRESSES({ "pairs", MK_ADDRESS_NONE, NULL }) };

/* ---- in the stored message ------------------------------------------------------------------ */

void old_id_set(struct mk_elem *message, const char *old) { mk_elem_set(message, ATTRIBUTE, old); }

const char *old_id_take(const struct entry *e, struct mk_elem *message)
{
	const char *old = e->flags & BOX_OLD_ID ? mk_elem_attr(message, ATTRIBUTE) : NULL;

	if (old != NULL)
		mk_elem_set(message, ATTRIBUTE, NULL);
	return old;
}

struct mk_str old_id_keep(struct mk_arena *a, const struct entry *e, struct mk_str xml)
{
	struct mk_elem *before, *after;

	if (!(e->flags & BOX_OLD_ID) || mk_elem_read(a, xml, &after) < 0)
		return xml;
	old_id_set(after, mk_elem_read(a, e->xml, &before) == 0 ? mk_elem_attr(before, ATTRIBUTE) : NULL);
	return mk_elem_write(a, after);
}

/* ---- the index ------------------------------------------------------------------------------ */

static void put64(uint8_t *p, uint64_t v)
{
	for (int k = 0; k < 8; k++)
		p[k] = (uint8_t)(v >> (56 - 8 * k));
}

static uint64_t get64(const uint8_t *p)
{
	uint64_t v = 0;

	for (int k = 0; k < 8; k++)
		v = v << 8 | p[k];
	return v;
}

static uint64_t hash_of(struct mk_str old) { return mk_fnv64(MK_FNV64_INIT, old); }

void old_ids_append(struct mk_inst *i, struct mk_arena *a, struct owner o, const struct named *v, uint32_t n)
{
	uint8_t *pairs = mk_arena_alloc(a, (size_t)n * PAIR + 1);
	int64_t last = 0;
	size_t used = 0;
	bool has_text = false;

	for (uint32_t k = 0; k < n; k++) {
		struct mk_str text = v[k].text;

		has_text |= text.n != 0;
		if (!has_text && k == n - 1)
			text = mk_strz(mk_arena_printf(a, "%lld", (long long)v[k].id));
		if (text.n == 0 || v[k].is_found)
			continue;
		put64(pairs + used, hash_of(text));
		put64(pairs + used + 8, (uint64_t)v[k].id);
		used += PAIR;
		last = v[k].id > last ? v[k].id : last;
	}
	if (used == 0)
		return;
	const struct mk_value row[COLUMNS] = { mk_text(o.domain), mk_text(o.user), mk_int(last),
		mk_blob(pairs, used) };
	mk_append_deferred(i, NULL, &archive_old_ids, row, MK_REPLAY_NONE);
	box_note_appended(o, &archive_old_ids);
}

enum mk_store_status old_ids_exist(struct mk_store *st, struct owner o, bool *exist_out)
{
	const struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	struct mk_cursor c = { .table = &archive_old_ids, .partition = partition, .first_page = 1 };
	enum mk_store_status s = see_appended(st, o);

	if (s != MK_STORE_OK)
		return s;
	*exist_out = false;
	MK_EACH_PAGE(page, st, &c) {
		*exist_out = page->n != 0;
		if (*exist_out)
			break;
	}
	return c.status;
}

enum mk_store_status old_ids_delete(struct mk_store *st, struct owner o, int64_t before)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) }, end = mk_int(before);
	struct mk_range range = { .size = sizeof range, .before = &end };

	return mk_delete_range(st, &archive_old_ids, partition, &range, NULL);
}

/* Names that are looked for, sorted by their hashes. */
struct sought { uint64_t hash; struct named *name; };
struct search {
	struct sought *v;
	uint32_t n, missing;
	bool is_near;                  /* a name's id tells its time, and another time is another message */
	int64_t high;                  /* with is_near: no row that begins above it matters */
};

static int by_hash(const void *pa, const void *pb)
{
	const struct sought *a = pa, *b = pb;

	return (a->hash > b->hash) - (a->hash < b->hash);
}

static void search_begin(struct search *s, struct mk_arena *a, struct named *v, uint32_t n)
{
	s->v = mk_arena_alloc(a, (n + 1) * sizeof *s->v);
	for (uint32_t k = 0; k < n; k++)
		if (v[k].text.n != 0 && !v[k].is_found)
			s->v[s->n++] = (struct sought){ hash_of(v[k].text), &v[k] };
	qsort(s->v, s->n, sizeof *s->v, by_hash);
	s->missing = s->n;
}

static void search_pair(struct search *s, uint64_t hash, int64_t id)
{
	uint32_t low = 0, high = s->n;

	while (low < high) {
		uint32_t middle = (low + high) / 2;
		if (s->v[middle].hash < hash)
			low = middle + 1;
		else
			high = middle;
	}
	for (; low < s->n && s->v[low].hash == hash; low++) {
		struct named *name = s->v[low].name;
		if (name->is_found || (s->is_near && llabs(name->id - id) >= SAME_TIME))
			continue;
		name->id = id;
		name->is_found = true;
		s->missing--;
	}
}

static enum mk_store_status search_rows(struct mk_store *st, struct owner o, struct search *s,
	struct mk_cursor c)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	enum mk_store_status status = MK_STORE_OK;

	if (s->missing == 0 || (status = see_appended(st, o)) != MK_STORE_OK)
		return status;
	c.table = &archive_old_ids;
	c.partition = partition;
	c.first_page = FIRST_ROWS;
	MK_EACH_PAGE(page, st, &c) {
		bool is_past = false;

		for (uint32_t k = 0; k < page->n; k++) {
			struct mk_str blob = mk_value_str(&page->row[k].v[PAIRS]);
			const uint8_t *p = (const uint8_t *)blob.p;
			for (size_t at = 0; at + PAIR <= blob.n; at += PAIR)
				search_pair(s, get64(p + at), (int64_t)(get64(p + at + 8) & INT64_MAX));
			if (s->is_near && blob.n >= PAIR && (int64_t)get64(p + 8) - SAME_TIME > s->high)
				is_past = true;
		}
		if (is_past || s->missing == 0)
			break;
	}
	return c.status;
}

enum mk_store_status old_ids_match(struct mk_store *st, struct owner o, struct named *v, uint32_t n)
{
	struct search s = { .is_near = true };
	int64_t low = INT64_MAX;

	search_begin(&s, mk_store_arena(st), v, n);
	for (uint32_t k = 0; k < n; k++) {
		low = v[k].id < low ? v[k].id : low;
		s.high = v[k].id > s.high ? v[k].id : s.high;
	}
	struct mk_value after = mk_int(low - SAME_TIME);
	return search_rows(st, o, &s, (struct mk_cursor){ .after = &after });
}

/* ---- what clients name ---------------------------------------------------------------------- */

/* check is the key XOR the id, so a place that two threads write at once matches no key. */
static struct { _Atomic uint64_t check, id; } served[SERVED];

static uint64_t key_of(struct owner o, struct mk_str old) { return hash_more(owner_hash(o), old); }

void old_id_served(struct owner o, const char *old, int64_t id)
{
	uint64_t key = key_of(o, mk_strz(old));

	atomic_store(&served[key % SERVED].check, key ^ (uint64_t)id);
	atomic_store(&served[key % SERVED].id, (uint64_t)id);
}

bool named_parse(struct named *name, struct mk_str text)
{
	*name = (struct named){ .text = text };
	return mk_parse_int(text, 1, INT64_MAX, &name->id) == 0 && name->id >= OWN_MIN;
}

enum mk_store_status old_ids_find(struct mk_store *st, struct owner o, struct named *v, uint32_t n)
{
	struct search s = { 0 };

	for (uint32_t k = 0; k < n; k++) {
		uint64_t key = key_of(o, v[k].text), id = atomic_load(&served[key % SERVED].id);
		if (!v[k].is_found && id != 0 && atomic_load(&served[key % SERVED].check) == (key ^ id)) {
			v[k].id = (int64_t)id;
			v[k].is_found = true;
		}
	}
	search_begin(&s, mk_store_arena(st), v, n);
	return search_rows(st, o, &s,
		(struct mk_cursor){ .backward = true, .until = mk_now_usec() + MK_SEARCH_USEC });
}

enum mk_store_status id_find(struct mk_store *st, struct owner o, const char *text, int64_t *id_out)
{
	struct named name;
	struct box_page page = { 0 };
	enum mk_store_status s = named_parse(&name, mk_strz(text)) ? box_find(st, o, &name.id, 1, &page)
		: MK_STORE_OK;

	if (s == MK_STORE_OK && page.n == 0)
		s = old_ids_find(st, o, &name, 1);
	if (s != MK_STORE_OK || name.id == 0)
		return s != MK_STORE_OK ? s : MK_STORE_NOTFOUND;
	*id_out = name.id;
	return s;
}

int svc_find(struct mk_inst *, struct mk_store *st, const struct mk_jid *owner, const char *id,
	int64_t *id_out)
{
	return mk_store_code(id_find(st, owner_of(owner), id, id_out));
}
