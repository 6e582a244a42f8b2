/*
 * cassandra/layout.c - where a table's rows are, and their keys and cells as bytes
 *
 * In a key, an INT is 8 bytes, big-endian, with the sign bit inverted. TEXT and BLOB end with 00 01, and a
 * 00 within them is followed by FF. A cell is empty if the value is absent, because a null would be a
 * tombstone; otherwise it is an INT's 8 bytes, or a byte 01 and the value.
 */
#include "inner.h"

#define SIGN (UINT64_C(1) << 63)

/* A batch is atomic only within a partition, so its tables can't be divided. */
bool table_has_periods(const struct mk_table *t)
{
	return (t->flags & MK_TABLE_TIME) && mk_table_group(t) == NULL;
}

const struct layout *layout_of(struct call *k, const struct mk_table *t)
{
	struct layout *l = mk_arena_alloc(k->arena, sizeof *l);
	const char *group = mk_table_group(t), *prefix = k->db->conf->prefix;
	uint32_t needs = mk_table_needs(t);

	l->table = t;
	l->shape = sql_measure(t);
	l->cells = l->shape.columns - l->shape.keys;
	l->list = mk_strz(mk_arena_printf(k->arena, "%s:%s", prefix, t->name));
	l->space = group != NULL ? mk_strz(mk_arena_printf(k->arena, "%s:%s", prefix, group)) : l->list;
	l->end = mk_strz(mk_arena_printf(k->arena, "%s\1", group != NULL ? t->name : ""));
	l->start = (struct mk_str){ group != NULL ? t->name : "", l->end.n };  /* with the NUL */
	l->has_periods = table_has_periods(t);
	l->is_backdated = l->has_periods && t->duplicates == MK_DUPLICATES_BACKDATE;
	l->is_counted = (needs & MK_NEED_DELETE_COUNT) != 0;
	/* Another table of the group may have conditions. */
	l->is_transactional = l->is_counted || group != NULL ||
		(needs & (MK_NEED_CONDITIONS | MK_NEED_HOME_CONDITIONS));
	return l;
}

int key_compare(struct mk_str a, struct mk_str b)
{
	size_t n = a.n < b.n ? a.n : b.n;
	int order = n != 0 ? memcmp(a.p, b.p, n) : 0;

	return order != 0 ? order : (a.n > b.n) - (a.n < b.n);
}

struct mk_str key_encode(struct mk_arena *a, struct mk_str start, const struct mk_value *v, uint32_t n)
{
	size_t size = start.n + 1;

	for (uint32_t i = 0; i < n; i++)
		size += v[i].type == MK_INT ? 8 : (v[i].type == MK_BLOB ? 2 : 1) * v[i].as.b.n + 2;
	char *key = mk_arena_alloc(a, size), *p = key + start.n;

	if (start.n != 0)
		memcpy(key, start.p, start.n);
	for (; n > 0; n--, v++) {
		struct mk_str s = mk_value_str(v);

		if (v->type == MK_INT) {
			for (int shift = 56; shift >= 0; shift -= 8)
				*p++ = (char)(((uint64_t)v->as.i ^ SIGN) >> shift);
			continue;
		}
		for (size_t i = 0; i < s.n; i++) {
			*p++ = s.p[i];
			if (s.p[i] == '\0')
				*p++ = (char)0xff;
		}
		*p++ = 0;
		*p++ = 1;
	}
	return (struct mk_str){ key, (size_t)(p - key) };
}

struct mk_str key_next(struct mk_arena *a, struct mk_str key)
{
	return (struct mk_str){ key_encode(a, key, NULL, 0).p, key.n + 1 };
}

bool key_decode(struct mk_arena *a, struct mk_str key, const struct mk_table *t, uint32_t first, uint32_t end,
	struct mk_value *row)
{
	size_t at = 0;

	for (uint32_t i = first; i < end; i++) {
		if (t->columns[i].type == MK_INT) {
			if (key.n - at < 8)
				return false;
			uint64_t number = (uint64_t)cql_integer((struct mk_str){ key.p + at, 8 });

			row[i] = mk_int((int64_t)(number ^ SIGN));
			at += 8;
			continue;
		}
		char *value = mk_arena_alloc(a, key.n - at + 1);
		size_t n = 0;

		for (; at + 1 < key.n && (key.p[at] != 0 || key.p[at + 1] != 1); at += 1 + (key.p[at] == 0))
			value[n++] = key.p[at];
		if (at + 2 > key.n)
			return false;
		at += 2;
		row[i] = mk_blob(value, n);
		row[i].type = (uint8_t)t->columns[i].type;
	}
	return at == key.n;
}

struct mk_str key_of_sort(struct call *k, const struct layout *l, const struct mk_value *sort)
{
	return key_encode(k->arena, l->start, sort, l->shape.keys - l->shape.parts);
}

enum mk_store_status owner_encode(struct call *k, const struct layout *l, const struct mk_value *partition,
	struct mk_str *out)
{
	*out = key_encode(k->arena, MK_STR_NONE, partition, l->shape.parts);
	return out->n <= KEY_MAX ? MK_STORE_OK : log_invalid(k, l->table, "its key is over 60,000 bytes");
}

enum mk_store_status row_locate(struct call *k, const struct layout *l, const struct mk_value *row,
	struct place *place_out, struct mk_str *key_out)
{
	const struct mk_value *sort = row + l->shape.parts;

	*place_out = (struct place){ .layout = l, .period = l->has_periods ? sort->as.i >> PERIOD_SHIFT : 0 };
	*key_out = key_of_sort(k, l, sort);
	return key_out->n <= KEY_MAX ? owner_encode(k, l, row, &place_out->owner)
		: log_invalid(k, l->table, "its key is over 60,000 bytes");
}

struct mk_value cell_encode(struct mk_arena *a, const struct mk_value *v)
{
	if (v->type == MK_INT)
		return *v;
	if (v->type == 0)
		return mk_blob("", 0);
	char *cell = mk_arena_alloc(a, v->as.b.n + 1);

	*cell = 1;
	if (v->as.b.n != 0)
		memcpy(cell + 1, v->as.b.p, v->as.b.n);
	return mk_blob(cell, v->as.b.n + 1);
}

struct mk_value cell_decode(struct mk_str cell, uint16_t type)
{
	if (cell.n == 0)
		return mk_absent();
	if (type == MK_INT)
		return mk_int(cql_integer(cell));
	struct mk_value v = mk_blob(cell.p + 1, cell.n - 1);

	v.type = (uint8_t)type;
	return v;
}
