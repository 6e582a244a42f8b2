/*
 * node/id.c - numbers of nodes, in a table
 *
 * Whoever writes a new row has it: MK_NEW lets one of several win. A process that is killed between
 * two steps leaves nothing that the next one could not go on with.
 */
#include "base/buf.h"
#include "cluster/node/id.h"
#include "base/ban.h"

#define NUMBERS 1024
#define CLUSTER (-1)                   /* the row with the cluster's id         */
#define SECRET  (-2)                   /* that with the secret of all nodes     */
#define SHARED_MAX 32
_Static_assert(MK_CLUSTER_ID <= SHARED_MAX && MK_SECRET_LEN <= SHARED_MAX, "each has room");

static const struct mk_column columns[] = {
	{ "scope", MK_TEXT, MK_COL_PARTITION },        /* "*", which is no domain */
	{ "number", MK_INT, MK_COL_SORT },
	{ "name", MK_TEXT, 0 },
	{ NULL, 0, 0 }
};
const struct mk_table mk_node_id_table = { .size = sizeof(struct mk_table), .version = 1,
	.name = "cluster_node", .columns = columns,
	.addresses = MK_ADDRESSES({ "name", MK_ADDRESS_NONE, NULL }) };

static struct mk_value scope(void) { return mk_textz("*"); }

static enum mk_store_status all(struct mk_store *st, struct mk_rows *out)
{
	const struct mk_range range = { .size = sizeof(range), .limit = NUMBERS + 2 };
	struct mk_value partition = scope();

	return mk_query(st, &mk_node_id_table, &partition, &range, out);
}

static enum mk_store_status take(struct mk_store *st, int number, struct mk_str name)
{
	struct mk_value row[3] = { scope(), mk_int(number), mk_text(name) };

	return mk_put(st, &mk_node_id_table, row, MK_NEW);
}

int mk_node_id_of(struct mk_store *st, const char *name)
{
	for (;;) {
		struct mk_rows rows;
		enum mk_store_status s = all(st, &rows);
		int free_one = 0;

		if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
			return -MK_EAGAIN;
		for (uint32_t k = 0; s == MK_STORE_OK && k < rows.n; k++) {
			const struct mk_value *v = rows.row[k].v;

			if (v[1].as.i >= 0 && mk_str_eqz(mk_value_str(&v[2]), name))
				return (int)v[1].as.i;
			free_one += v[1].as.i == free_one;     /* they come in order */
		}
		if (free_one >= NUMBERS)
			return -MK_ELIMIT;
		/* Somebody may have been faster, or it may have worked without an answer. */
		s = take(st, free_one, mk_strz(name));
		if (s == MK_STORE_OK)
			return free_one;
		if (s != MK_STORE_CONFLICT)
			return -MK_EAGAIN;
	}
}

/* What a node has stored for all of them: n bytes, or own if nobody has. */
static int shared(struct mk_store *st, int number, size_t n, const uint8_t *own, uint8_t *out)
{
	const struct mk_value key[2] = { scope(), mk_int(number) };
	uint8_t bytes[SHARED_MAX + 3];
	char text[4 * ((SHARED_MAX + 2) / 3) + 1];
	struct mk_row row;
	struct mk_str found;

	mk_base64_encode(text, own, n);
	for (int tries = 0; tries < 2; tries++) {
		enum mk_store_status s = mk_get(st, &mk_node_id_table, key, &row);

		if (s == MK_STORE_OK) {
			found = mk_value_str(&row.v[2]);
			if (found.n != strlen(text) || mk_base64_decode(bytes, found.p, found.n) != (int)n)
				return -MK_EINVAL;
			memcpy(out, bytes, n);
			return 0;
		}
		if (s != MK_STORE_NOTFOUND)
			return -MK_EAGAIN;
		s = take(st, number, mk_strz(text));
		if (s != MK_STORE_OK && s != MK_STORE_CONFLICT)
			return -MK_EAGAIN;
	}
	return -MK_EAGAIN;
}

int mk_node_cluster_id(struct mk_store *st, uint8_t id_out[MK_CLUSTER_ID])
{
	uint8_t id[MK_CLUSTER_ID];

	mk_random(id, sizeof(id));
	return shared(st, CLUSTER, sizeof(id), id, id_out);
}

int mk_node_shared_secret(struct mk_store *st, const uint8_t own[MK_SECRET_LEN], uint8_t out[MK_SECRET_LEN])
{
	return shared(st, SECRET, MK_SECRET_LEN, own, out);
}

int mk_node_id_forget(struct mk_store *st, const char *name)
{
	struct mk_rows rows;
	enum mk_store_status s = all(st, &rows);

	for (uint32_t k = 0; s == MK_STORE_OK && k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;
		const struct mk_value key[2] = { scope(), v[1] };

		if (v[1].as.i < 0 || !mk_str_eqz(mk_value_str(&v[2]), name))
			continue;
		return mk_delete(st, &mk_node_id_table, key) == MK_STORE_OK ? 0 : -MK_EAGAIN;
	}
	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? -MK_ENOENT : -MK_EAGAIN;
}
