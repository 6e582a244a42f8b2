/*
 * riak/object_fuzz.c - any bytes as Riak's answer to a GET
 *
 * The rows of an accepted object are in order. Written back with one row more and read again, it has the same
 * rows and the new one.
 */
#include <assert.h>

#include "messages.h"
#include "object.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION }, { "user", MK_TEXT, MK_COL_SORT },
	{ "n", MK_INT, MK_COL_INDEX | MK_COL_NULL }, { "data", MK_BLOB, MK_COL_NULL }, { 0 }
};
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = "t", .columns = columns };

static void write_back(struct object *o, struct mk_str input)
{
	const struct mk_value row[] = { mk_textz("d"), mk_text(input), mk_int(-1), mk_absent() };
	struct object again = { .arena = o->arena, .bucket = "b", .key = "k" };
	struct pb_out answer = { .arena = o->arena };
	struct mk_value values[4];

	object_put(o, &table, row, 1);
	pb_add_bytes(&answer, OBJECT_CONTENT, object_content(o, &table, 1));
	if (o->newest == INT64_MAX)
		return;
	bool is_read = object_read(&again, pb_written(&answer));

	assert(is_read && again.n == o->n);
	for (size_t k = 0; k < o->n; k++)
		assert(mk_str_eq(again.rows[k].stored, o->rows[k].stored));
	is_read = row_values(object_find(&again, &table, row), &table, values);
	assert(is_read && mk_str_eq(mk_value_str(&values[1]), input) && values[2].as.i == -1);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	struct mk_str input = { (const char *)p, n };
	struct object o = { .arena = mk_arena_new(), .bucket = "b", .key = "k" };
	struct mk_value values[4];

	if (pb_is_valid(input) && object_read(&o, input)) {
		for (size_t k = 0; k < o.n; k++) {
			assert(k == 0 || id_compare(o.rows[k - 1].id, o.rows[k].id) < 0);
			row_values(&o.rows[k], &table, values);
		}
		if (o.n > 1)
			object_delete(&o, &(size_t){ 1 }, 1, 1);
		write_back(&o, input);
	}
	mk_arena_free(&o.arena);
	return 0;
}
