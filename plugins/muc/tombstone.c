/*
 * muc/tombstone.c - keeps the address of a destroyed persistent room from being created again
 *
 * Members who were offline still have the room in their bookmarks. Without a tombstone, the first of them
 * to log in would create an open room at the address, and the others would join it. For `keep_destroyed`,
 * only the owner who destroyed the room, the service's administrators and operators can create it.
 *
 * A tombstone has two rows. The first has an empty `jid`. The second names the owner, so that the removal
 * of that account erases only the owner's right. All of it runs in jobs.
 */
#include "storage.h"

#include <meerkat/cursor.h>
#include <meerkat/reads.h>
#include <meerkat/removal.h>
#include <meerkat/retention.h>
#include <meerkat/status.h>
#include <meerkat/table_home.h>

enum { T_DOMAIN, T_ROOM, T_JID, T_USER, T_TIME, T_VENUE, T_REASON, T_COLUMNS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "room", MK_TEXT, MK_COL_SORT },
	{ "jid", MK_TEXT, MK_COL_SORT },           /* empty, or the owner       */
	{ "user", MK_TEXT, MK_COL_INDEX },         /* the same, to look for     */
	{ "time", MK_INT, 0 },                     /* ms since 1970             */
	{ "venue", MK_TEXT, 0 },                   /* the successor, or empty   */
	{ "reason", MK_TEXT, 0 },
	{ 0 }
};
const struct mk_table tombstone_table = {
	.size = sizeof tombstone_table, .version = 1, .name = "muc_tombstone", .columns = columns,
	.user = "user",
	.needs = MK_NEEDS(0), .feature = "rooms",
	.traits = MK_HOME_ROOM | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES(
		{ "jid", MK_ADDRESS_ERASED, NULL },
		{ "room venue reason", MK_ADDRESS_NONE, NULL }),
};

enum { SWEPT_ROWS = 100, NEAR_ROWS = 8 };

static void key_make(struct mk_value *v, const struct mk_jid *room, struct mk_str jid)
{
	v[T_DOMAIN] = mk_text(mk_claim_domain(room));
	v[T_ROOM] = mk_text(mk_jid_bare(room));
	v[T_JID] = mk_text(jid);
}

static bool has_expired(const struct muc_conf *c, const struct mk_value *row)
{
	return mk_retention_ms() - row[T_TIME].as.i >= c->keep_destroyed;
}

/* Deletes the expired rows of one range. After an error, a later call deletes them. */
static void sweep(const struct muc_conf *c, struct mk_store *st, const struct mk_value *domain,
	const struct mk_range *range)
{
	struct mk_write w[SWEPT_ROWS];
	struct mk_rows rows;
	uint32_t n = 0;

	if (mk_query(st, &tombstone_table, domain, range, &rows) != MK_STORE_OK)
		return;
	for (uint32_t k = 0; k < rows.n && n < SWEPT_ROWS; k++)
		if (has_expired(c, rows.row[k].v))
			w[n++] = (struct mk_write){ MK_WRITE_DELETE, &tombstone_table, rows.row[k].v,
				MK_ANY };
	if (n != 0)
		mk_write_each(st, w, n, NULL);
}

/* Each new tombstone pays for the removal of expired ones on both sides of it, if one of them is near. */
static void sweep_around(const struct muc_conf *c, struct mk_store *st, const struct mk_value *key)
{
	struct mk_range sides[2] = { { .size = sizeof *sides, .after = key + T_ROOM, .limit = NEAR_ROWS },
		{ .size = sizeof *sides, .before = key + T_ROOM, .limit = NEAR_ROWS, .backward = true } };
	struct mk_read near[2];

	for (int side = 0; side < 2; side++)
		near[side] = (struct mk_read){ .op = MK_READ_QUERY, .table = &tombstone_table, .key = key,
			.range = &sides[side] };
	if (mk_read_many(st, near, 2) != MK_STORE_OK)
		return;
	for (int side = 0; side < 2; side++) {
		bool is_due = false;

		for (uint32_t k = 0; k < near[side].rows.n; k++)
			is_due |= has_expired(c, near[side].rows.row[k].v);
		sides[side].limit = SWEPT_ROWS;
		if (is_due)
			sweep(c, st, key, &sides[side]);
	}
}

/* 1 if the owner has as many tombstones as `max_rooms` allows, else 0 or -MK_E... */
static int has_too_many(const struct muc_conf *c, struct mk_store *st, const struct mk_value *key,
	struct mk_str owner)
{
	const struct mk_value equals[T_COLUMNS] = { [T_USER] = mk_text(owner) };
	const struct mk_range range = { .size = sizeof range, .equals = equals };
	uint64_t n = 0;
	int err;

	if (c->max_rooms == 0)
		return 0;
	err = mk_store_failure(mk_count_rows(st, &tombstone_table, key, &range, &n));
	if (err < 0 || n < (uint64_t)c->max_rooms)
		return err;
	sweep(c, st, key, &(struct mk_range){ .size = sizeof range, .equals = equals, .limit = SWEPT_ROWS });
	err = mk_store_failure(mk_count_rows(st, &tombstone_table, key, &range, &n));
	return err < 0 ? err : n >= (uint64_t)c->max_rooms;
}

int tombstone_erase(struct mk_store *st, const struct mk_jid *room)
{
	struct mk_str name = mk_jid_bare(room);
	const struct mk_value before[] = {
		mk_textz(mk_arena_printf(mk_store_arena(st), "%.*s\x01", (int)name.n, name.p)),
		mk_textz("") };
	struct mk_value key[T_COLUMNS];
	struct mk_range owners = { .size = sizeof owners, .after = key + T_ROOM, .before = before };
	struct mk_read reads[2] = { { .op = MK_READ_GET, .table = &tombstone_table, .key = key },
		{ .op = MK_READ_COUNT, .table = &tombstone_table, .key = key, .range = &owners } };
	uint64_t n;
	int err;

	key_make(key, room, MK_STR_NONE);
	err = mk_store_code(mk_read_many(st, reads, 2));
	if (err < 0 || reads[0].rows.n + reads[1].count == 0)
		return err;
	err = mk_store_failure(mk_delete(st, &tombstone_table, key));
	return err < 0 ? err : mk_store_failure(mk_delete_range(st, &tombstone_table, key, &owners, &n));
}

int tombstone_prepare(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *by, const char *venue, const char *reason, struct mk_write w[TOMBSTONE_ROWS])
{
	const struct muc_conf *c = mk_inst_conf(i);
	bool is_operator = mk_jid_bare_eq(by, room);
	struct mk_value (*rows)[T_COLUMNS] = mk_arena_alloc(mk_store_arena(st),
		TOMBSTONE_ROWS * sizeof *rows);
	int err;

	for (int k = 0; k < TOMBSTONE_ROWS; k++) {
		key_make(rows[k], room, k == 0 ? MK_STR_NONE : mk_jid_bare(by));
		rows[k][T_USER] = rows[k][T_JID];
		rows[k][T_TIME] = mk_int(mk_retention_start_ms());
		rows[k][T_VENUE] = mk_textz(k == 0 ? venue : NULL);
		rows[k][T_REASON] = mk_textz(k == 0 ? reason : NULL);
		w[k] = (struct mk_write){ MK_WRITE_PUT, &tombstone_table, rows[k], MK_ANY };
	}
	sweep_around(c, st, rows[0]);
	if (c->keep_destroyed == 0)
		return 0;
	err = is_operator || is_service_admin(c, by) ? 0 : has_too_many(c, st, rows[0], mk_jid_bare(by));
	if (err == 1)
		mk_log(i, MK_NOTICE, "a destroyed room's address is not reserved, because its owner has "
			"destroyed max_rooms rooms", "room=%s user=%s", mk_jid_full(room), mk_jid_full(by));
	if (err != 0)
		return err < 0 ? err : 0;
	return is_operator ? 1 : 2;
}

static int tombstone_write(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *by, const char *venue, const char *reason)
{
	struct mk_write w[TOMBSTONE_ROWS];
	const int n = tombstone_prepare(i, st, room, by, venue, reason, w);

	return n <= 0 ? n : mk_store_failure(mk_write_each(st, w, (uint32_t)n, NULL));
}

static char *text_or_null(const struct mk_value *v)
{
	struct mk_str s = mk_value_str(v);

	return s.n != 0 ? mk_strndup(s.p, s.n) : NULL;
}

int tombstone_check(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *who, struct tombstone *out)
{
	const struct muc_conf *c = mk_inst_conf(i);
	struct mk_value key[T_COLUMNS];
	struct mk_row row, owner;
	enum mk_store_status s;

	if (c->keep_destroyed == 0 || is_service_admin(c, who))
		return 0;
	key_make(key, room, MK_STR_NONE);
	s = mk_get(st, &tombstone_table, key, &row);
	if (s != MK_STORE_OK || has_expired(c, row.v))
		return mk_store_failure(s);
	key_make(key, room, mk_jid_bare(who));
	s = mk_get(st, &tombstone_table, key, &owner);
	if (s != MK_STORE_NOTFOUND)
		return mk_store_failure(s);
	if (out != NULL)
		*out = (struct tombstone){ text_or_null(&row.v[T_VENUE]), text_or_null(&row.v[T_REASON]) };
	return -MK_EPERM;
}

void tombstone_clear(struct tombstone *t)
{
	mk_free(t->venue);
	mk_free(t->reason);
}

/* ---- export and import ------------------------------------------------------------------- */

static void set_if_any(struct mk_elem *e, const char *name, const struct mk_value *v)
{
	if (mk_value_str(v).n != 0)
		mk_elem_set_str(e, name, mk_value_str(v));
}

static int export_all(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	struct mk_portable *p)
{
	const struct mk_value domain = mk_text(mk_claim_domain(service));
	struct mk_cursor c = { .table = &tombstone_table, .partition = &domain };

	MK_EACH_ROW(row, st, &c) {
		const struct mk_value *v = row->v;
		const struct mk_range behind = { .size = sizeof behind, .after = v + T_ROOM, .limit = 1 };
		struct mk_elem *e = mk_elem_new(mk_store_arena(st), "destroyed", MK_NS_PORTABLE_SERVICE);
		struct mk_rows next = { 0 };

		if (mk_value_str(&v[T_JID]).n != 0 || has_expired(mk_inst_conf(i), v))
			continue;
		if (mk_query(st, &tombstone_table, &domain, &behind, &next) > MK_STORE_NOTFOUND)
			return -MK_EAGAIN;
		set_if_any(e, "jid", &v[T_ROOM]);
		set_if_any(e, "venue", &v[T_VENUE]);
		set_if_any(e, "reason", &v[T_REASON]);
		if (next.n != 0 && mk_str_eq(mk_value_str(&next.row[0].v[T_ROOM]), mk_value_str(&v[T_ROOM])))
			set_if_any(e, "by", &next.row[0].v[T_JID]);
		mk_portable_put(p, e);
	}
	return mk_store_code(c.status);
}

/* keep_destroyed counts from now. */
static int import_one(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const struct mk_elem *e, struct mk_portable *p)
{
	struct mk_jid *room = NULL, *by = NULL;
	const char *why = NULL;
	int r = 0;

	mk_jid_parse(mk_strz(mk_elem_attr(e, "jid")), &room);
	mk_jid_parse(mk_strz(mk_elem_attr(e, "by")), &by);
	if (room == NULL || !mk_str_eq(mk_jid_domain(room), mk_jid_domain(service)))
		why = "they are not of this service";
	else if (((const struct muc_conf *)mk_inst_conf(i))->keep_destroyed == 0)
		why = "keep_destroyed is 0, so anybody can create them";
	else if ((r = store_has_room(i, st, room)) > 0)
		why = "they exist here";
	else if (r == 0 && !mk_portable_is_trial(p))
		r = tombstone_write(i, st, room, by != NULL ? by : room, mk_elem_attr(e, "venue"),
			mk_elem_attr(e, "reason"));
	mk_portable_took(p, why == NULL);
	mk_portable_left(p, why != NULL, why);
	mk_jid_unref(&room);
	mk_jid_unref(&by);
	return r < 0 ? r : 0;
}

static const struct mk_portable_takes takes[] = { { "destroyed", MK_NS_PORTABLE_SERVICE, 0 }, { 0 } };
const struct mk_portable_svc tombstone_portable = { .size = sizeof tombstone_portable,
	.what = "addresses of destroyed rooms", .takes = takes, .read = import_one, .of_services = true,
	.write_room = export_all, .why_kept = "they are reserved until keep_destroyed ends" };
