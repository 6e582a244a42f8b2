/*
 * node/id.c - the table cluster_node: node ids, and values that all nodes must agree on
 *
 * Rows are inserted with MK_NEW, so one of several concurrent writers wins. Each step is a single write, so
 * a process that is killed leaves nothing half done. heartbeat.c and lease_row.c have partitions of their
 * own in this table.
 */
#include "base/buf.h"
#include "cluster/node/id.h"
#include "cluster/node/heartbeat.h"
#include "cluster/node/lease_row.h"
#include "store/shared.h"
#include <meerkat/full.h>
#include <meerkat/hash.h>
#include <meerkat/svc/node-data.h>
#include <meerkat/table_home.h>
#include "base/ban.h"

#define CLUSTER (-1)                   /* the row with the cluster's id         */
#define SECRET  (-2)                   /* the row with the installation's secret */
#define SHARED_MAX 32
_Static_assert(MK_CLUSTER_ID <= SHARED_MAX && MK_SECRET_LEN <= SHARED_MAX, "each has room");

static const struct mk_column columns[] = {
	{ "scope", MK_TEXT, MK_COL_PARTITION },        /* begins with "*", so it is not a domain */
	{ "number", MK_INT, MK_COL_SORT },
	{ "name", MK_TEXT, 0 },
	{ NULL, 0, 0 }
};
const struct mk_table mk_node_id_table = { .size = sizeof(struct mk_table), .version = 1,
	.name = "cluster_node", .columns = columns,
	.needs = MK_NEEDS(MK_NEED_CONDITIONS), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "name", MK_ADDRESS_NONE, NULL }) };

static struct mk_value scope(void) { return mk_textz("*"); }

static enum mk_store_status read_all(struct mk_store *st, struct mk_rows *out)
{
	const struct mk_range range = { .size = sizeof(range), .limit = MK_NODE_IDS + 2 };
	struct mk_value partition = scope();

	return mk_query(st, &mk_node_id_table, &partition, &range, out);
}

static enum mk_store_status insert(struct mk_store *st, int number, struct mk_str name)
{
	struct mk_value row[3] = { scope(), mk_int(number), mk_text(name) };

	return mk_put(st, &mk_node_id_table, row, MK_NEW);
}

int mk_node_id_of(struct mk_store *st, const char *name)
{
	for (;;) {
		struct mk_rows rows;
		enum mk_store_status s = read_all(st, &rows);
		int unused = 0;

		if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
			return -MK_EAGAIN;
		for (uint32_t k = 0; s == MK_STORE_OK && k < rows.n; k++) {
			const struct mk_value *v = rows.row[k].v;

			if (v[1].as.i >= 0 && mk_str_eqz(mk_value_str(&v[2]), name))
				return (int)v[1].as.i;
			unused += v[1].as.i == unused;     /* rows are sorted */
		}
		if (unused >= MK_NODE_IDS)
			return -MK_ELIMIT;
		/* On a conflict, read again: another node was faster, or an unanswered write succeeded. */
		s = insert(st, unused, mk_strz(name));
		if (s == MK_STORE_OK)
			return unused;
		if (s != MK_STORE_CONFLICT)
			return -MK_EAGAIN;
	}
}

int mk_node_id_count(struct mk_store *st)
{
	struct mk_rows rows;
	int n = 0;

	if (read_all(st, &rows) != MK_STORE_OK)
		return -MK_EAGAIN;
	for (uint32_t k = 0; k < rows.n; k++)
		n += rows.row[k].v[1].as.i >= 0;
	return n;
}

int mk_cluster_count_members(struct mk_store *st) { return mk_node_id_count(st); }

bool mk_node_id_is_forgotten(struct mk_store *st, const char *name)
{
	struct mk_rows rows;

	if (read_all(st, &rows) != MK_STORE_OK)
		return false;
	for (uint32_t k = 0; k < rows.n; k++)
		if (rows.row[k].v[1].as.i >= 0 && mk_str_eqz(mk_value_str(&rows.row[k].v[2]), name))
			return false;
	return true;
}

/* Reads a value of n bytes. If there is none yet, stores own. */
static int agree_on(struct mk_store *st, int number, size_t n, const uint8_t *own, uint8_t *out)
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
		s = insert(st, number, mk_strz(text));
		if (s != MK_STORE_OK && s != MK_STORE_CONFLICT)
			return -MK_EAGAIN;
	}
	return -MK_EAGAIN;
}

int mk_node_cluster_id(struct mk_store *st, uint8_t id_out[MK_CLUSTER_ID])
{
	uint8_t id[MK_CLUSTER_ID];

	mk_random(id, sizeof(id));
	return agree_on(st, CLUSTER, sizeof(id), id, id_out);
}

int mk_node_shared_secret(struct mk_store *st, const uint8_t own[MK_SECRET_LEN], uint8_t out[MK_SECRET_LEN])
{
	return agree_on(st, SECRET, MK_SECRET_LEN, own, out);
}

static bool forget_replayed(struct mk_store *st, const char *name)
{
	const struct mk_value partition =
		mk_textz(mk_arena_printf(mk_store_arena(st), MK_REPLAYED_SCOPE "%s", name));

	return mk_delete_range(st, &mk_node_id_table, &partition, NULL, &(uint64_t){ 0 }) <=
		MK_STORE_NOTFOUND;
}

int mk_node_id_forget(struct mk_store *st, const char *name)
{
	struct mk_rows rows;
	enum mk_store_status s = read_all(st, &rows);

	for (uint32_t k = 0; s == MK_STORE_OK && k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;
		const struct mk_value key[2] = { scope(), v[1] };

		if (v[1].as.i < 0 || !mk_str_eqz(mk_value_str(&v[2]), name))
			continue;
		if (!forget_replayed(st, name))
			return -MK_EAGAIN;
		return mk_delete(st, &mk_node_id_table, key) == MK_STORE_OK ? 0 : -MK_EAGAIN;
	}
	return s == MK_STORE_OK || s == MK_STORE_NOTFOUND ? -MK_ENOENT : -MK_EAGAIN;
}

/* ---- notes -------------------------------------------------------------------------- */

/* Only the rows of node ids have positive numbers. */
static struct mk_value note_number(const char *node)
{
	return mk_int(-2 - (int64_t)(mk_fnv64(0, mk_strz(node)) >> 12));
}

const char *mk_node_note_get(struct mk_store *st, const char *scope, const char *node, uint64_t *version_out)
{
	const struct mk_value key[] = { mk_textz(scope), note_number(node) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &mk_node_id_table, key, &row);
	struct mk_str text;

	if (version_out != NULL)
		*version_out = s == MK_STORE_OK ? row.version : MK_NEW;
	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? "" : NULL;
	text = mk_value_str(&row.v[2]);
	return mk_arena_strndup(mk_store_arena(st), text.p, text.n);
}

bool mk_node_note_put(struct mk_store *st, const char *scope, const char *node, const char *text,
	uint64_t version)
{
	const struct mk_value row[] = { mk_textz(scope), note_number(node), mk_textz(text) };
	enum mk_store_status s;

	mk_reserve_begin();
	s = mk_put(st, &mk_node_id_table, row, version);
	mk_reserve_end();
	return s == MK_STORE_OK;
}

static bool note_restore(struct mk_store *st)
{
	unsigned long long id;

	mk_random(&id, sizeof id);
	return mk_node_note_put(st, MK_RESTORE_SCOPE, "", mk_arena_printf(mk_store_arena(st), "%llx", id),
		MK_ANY);
}

/* ---- the cluster's CA --------------------------------------------------------------- */

#define CA_SCOPE "*ca"                 /* one row; its name is the fingerprint, or "" after a restore */
#define CA_ROW   (-1)

int mk_node_ca_get(struct mk_store *st, struct mk_node_ca *out)
{
	const struct mk_value key[] = { mk_textz(CA_SCOPE), mk_int(CA_ROW) };
	struct mk_row row;
	struct mk_rows rows = { 0 };
	enum mk_store_status s = mk_get(st, &mk_node_id_table, key, &row);

	*out = (struct mk_node_ca){ .version = MK_NEW };
	if (s == MK_STORE_OK) {
		struct mk_str text = mk_value_str(&row.v[2]);

		if (text.n == MK_CA_FINGERPRINT)
			memcpy(out->fingerprint, text.p, text.n);
		out->version = row.version;
	} else if (s == MK_STORE_NOTFOUND) {
		s = read_all(st, &rows);
		out->is_unknown = s == MK_STORE_OK && rows.n > 0 && rows.row[rows.n - 1].v[1].as.i >= 0;
	}
	return s <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

int mk_node_ca_put(struct mk_store *st, const char *fingerprint, uint64_t version)
{
	const struct mk_value row[] = { mk_textz(CA_SCOPE), mk_int(CA_ROW), mk_textz(fingerprint) };
	enum mk_store_status s = mk_put(st, &mk_node_id_table, row, version);

	return s == MK_STORE_OK ? 0 : s == MK_STORE_CONFLICT ? -MK_ECONFLICT : -MK_EAGAIN;
}

/* ---- the table as a whole ------------------------------------------------------------ */

bool mk_node_table_exists(void) { return mk_stores_have_table(mk_node_id_table.name); }

int mk_node_table_declare(struct mk_diag *d)
{
	return mk_stores_declare((const struct mk_table *const[]){ &mk_node_id_table, NULL }, d);
}

int mk_node_table_restored(struct mk_diag *d)
{
	struct mk_store *st;
	int r;

	if (!mk_node_table_exists())
		return 0;
	if ((r = mk_node_table_declare(d)) < 0)
		return r;
	st = mk_store_new();
	r = mk_heartbeat_clear(st) <= MK_STORE_NOTFOUND && mk_lease_row_reset(st) == MK_STORE_OK &&
		note_restore(st) ? mk_node_ca_put(st, "", MK_ANY) : -MK_EAGAIN;
	if (r < 0)
		mk_diag_add(d, "table %s can't be written", mk_node_id_table.name);
	mk_store_job_end(st);
	mk_store_free(&st);
	return r;
}
