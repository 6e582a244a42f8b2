/*
 * riak/key.h - which object holds a row, and keys as text
 *
 * Key text is printable, and sorts as the values do. Each value ends with a space, so the text of some
 * columns is a prefix of the text of more columns. Pure functions; any thread.
 */
#ifndef RIAK_KEY_H
#define RIAK_KEY_H

#include <meerkat/store.h>

/* Appended to key text, these give a text behind it and before the next key, and one behind all keys that
 * begin with it. */
#define KEY_NEXT "!"
#define KEY_END  "\x7f"

struct layout {
	uint32_t columns, parts, keys; /* all; PARTITION; PARTITION and SORT    */
	uint32_t object_keys;          /* the first key columns: they name the object */
	/* The partition is a whole domain. It is spread over objects by the first SORT column, unless the
	 * table needs atomic batches. */
	bool is_spread;
};
struct layout layout_of(const struct mk_table *t);
/* Without the prefix. The tables of a group share their objects. */
const char *bucket_name(const struct mk_table *t);

const char *key_text(struct mk_arena *a, const struct mk_value *v, uint32_t n);

/* An object's terms in the secondary index are these prefixes, each followed by its key. The first lists the
 * objects of a table. The second lists those of a spread table that have a value in an INDEX column. */
const char *table_term(struct mk_arena *a, const struct mk_table *t);
const char *value_term(struct mk_arena *a, const struct mk_table *t, uint32_t column,
	const struct mk_value *v);

#endif
