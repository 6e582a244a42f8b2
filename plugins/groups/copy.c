/*
 * groups/copy.c - the rows of one group as JSON, on their way between regions
 *
 *	{ "title": "Staff", "flags": 0, "created": UID, "members": { ADDRESS: UID, ... }, "rooms": { ... } }
 *
 * Each address keeps the time at which it was added, so that a removal which is later still ends it.
 */
#include <meerkat/cursor.h>
#include <meerkat/region.h>
#include <meerkat/rights.h>

#include "../lib/text/text.h"
#include "table.h"

static const char *list_name(const struct mk_table *t) { return t == &member_table ? "members" : "rooms"; }

static int read_list(struct mk_store *st, const struct mk_table *t, struct group_id id, int64_t created,
	struct mk_json *to)
{
	const struct mk_value domain = mk_text(id.domain);
	struct mk_range range = range_of(st, id);
	struct mk_cursor c = { .table = t, .partition = &domain, .after = range.after,
		.before = range.before };

	MK_EACH_ROW(row, st, &c)
		if (row->v[C_ADDED].as.i >= created)
			mk_json_put(to, column_text(st, &row->v[C_ADDRESS]),
				mk_json_new_int(row->v[C_ADDED].as.i));
	return mk_store_code(c.status);
}

int copy_read(struct mk_store *st, struct group_id id, struct mk_json **out)
{
	const struct mk_value key[] = { mk_text(id.domain), mk_textz(id.name) };
	struct mk_json *o, *members, *rooms;
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &group_table, key, &row);
	int r;

	if (s != MK_STORE_OK)
		return mk_store_failure(s);
	o = mk_json_object();
	members = mk_json_object();
	rooms = mk_json_object();
	r = read_list(st, &member_table, id, row.v[C_CREATED].as.i, members);
	if (r == 0)
		r = read_list(st, &room_table, id, row.v[C_CREATED].as.i, rooms);
	mk_json_put(o, "title", mk_json_new_text(mk_value_str(&row.v[C_TITLE])));
	mk_json_put(o, "flags", mk_json_new_int(row.v[C_FLAGS].as.i & ~GROUP_COPY));
	mk_json_put(o, "created", mk_json_new_int(row.v[C_CREATED].as.i));
	mk_json_put(o, "members", members);
	mk_json_put(o, "rooms", rooms);
	if (r < 0)
		mk_json_free(&o);
	*out = o;
	return r;
}

/* ---- writing --------------------------------------------------------------------------------- */

struct writing {
	struct mk_store *st;
	const struct mk_table *table;
	struct group_id id;
	int64_t created;               /* of the group as it will be            */
	const struct mk_json *own, *theirs;            /* lists                 */
	bool merges;                   /* the own list only grows               */
	int result;
};

/* 1 if the account or room was removed after it was added, as this region knows. Otherwise 0 or an error. */
static int is_removed(struct mk_store *st, const char *address, int64_t added)
{
	struct mk_jid *j = NULL;
	int r = mk_jid_parsez(address, &j) < 0 ? 1 : mk_account_removed_since(st, j, added);

	mk_jid_unref(&j);
	return r;
}

static bool put_address(void *writing, const char *address, const struct mk_json *time)
{
	struct writing *w = writing;
	const struct mk_json *own = mk_json_get(w->own, address);
	int64_t added = mk_json_int(time, 0);
	int r;

	if (own != NULL && (w->merges || mk_json_int(own, 0) == added))
		return true;
	r = is_removed(w->st, address, added);
	if (r == 0)
		r = put_address_row(w->st, w->table, w->id, address, added > w->created ? added : w->created);
	w->result = r < 0 ? r : 0;
	return r >= 0;
}

static bool delete_address(void *writing, const char *address, const struct mk_json *)
{
	struct writing *w = writing;
	const struct mk_value key[] = { mk_text(w->id.domain), mk_textz(w->id.name), mk_textz(address) };

	if (mk_json_get(w->theirs, address) == NULL)
		w->result = mk_store_failure(mk_delete(w->st, w->table, key));
	return w->result == 0;
}

static int write_lists(struct writing w, const struct mk_json *own, const struct mk_json *theirs)
{
	for (int k = 0; k < 2 && w.result == 0; k++) {
		w.table = k == 0 ? &member_table : &room_table;
		w.own = mk_json_get(own, list_name(w.table));
		w.theirs = mk_json_get(theirs, list_name(w.table));
		if (!w.merges)
			mk_json_each(w.own, delete_address, &w);
		if (w.result == 0)
			mk_json_each(w.theirs, put_address, &w);
	}
	return w.result;
}

static int write_group(struct mk_inst *i, struct mk_store *st, struct group_id id, const struct mk_json *rows,
	bool merges)
{
	struct group g = { .id = id, .title = mk_json_text(mk_json_get(rows, "title"), ""),
		.flags = (uint32_t)mk_json_int(mk_json_get(rows, "flags"), 0) | (merges ? 0 : GROUP_COPY),
		.created = mk_json_int(mk_json_get(rows, "created"), 0) };
	struct mk_json *own = NULL;
	int r = g.created > 0 ? copy_read(st, id, &own) : -MK_EINVAL;
	const bool keeps_group = merges && own != NULL;

	if (keeps_group)
		g.created = mk_json_int(mk_json_get(own, "created"), 0);
	/* Rows that a deleted group has left could count for an older group that takes its name. */
	if (r == 0 && own == NULL)
		r = delete_address_rows(st, id);
	if (r == 0)
		r = write_lists((struct writing){ .st = st, .id = id, .created = g.created,
			.merges = merges }, own, rows);
	mk_json_free(&own);
	if (r < 0)
		return r;
	if (keeps_group)
		group_rooms_written(i, st, id);
	return keeps_group ? 0 : put_group(st, &g, g.title, MK_ANY);
}

int copy_store(struct mk_inst *i, struct mk_store *st, struct group_id id, const struct mk_json *rows)
{
	if (rows == NULL)
		return -MK_EINVAL;
	return mk_json_type_of(rows) == MK_JSON_NULL
		? table_change(i, st, &(struct change){ .kind = CHANGE_DELETE, .id = id })
		: write_group(i, st, id, rows, false);
}

int copy_merge(struct mk_inst *i, struct mk_store *st, struct group_id id, const struct mk_json *rows)
{
	return write_group(i, st, id, rows, true);
}

struct finding { struct mk_store *st; struct addresses found; };

static bool note_if_destroyed(void *finding, const char *address, const struct mk_json *time)
{
	struct finding *f = finding;
	struct mk_jid *room = NULL;

	if (mk_jid_parsez(address, &room) == 0 && !mk_region_is_remote(room) &&
	    is_removed(f->st, address, mk_json_int(time, 0)) > 0)
		f->found.v[f->found.n++] = mk_arena_strdup(mk_store_arena(f->st), address);
	mk_jid_unref(&room);
	return true;
}

struct addresses copy_destroyed_rooms(struct mk_store *st, const struct mk_json *rows)
{
	const struct mk_json *rooms = mk_json_get(rows, "rooms");
	struct finding f = { .st = st };

	f.found.v = mk_arena_alloc(mk_store_arena(st), (mk_json_count(rooms) + 1) * sizeof *f.found.v);
	mk_json_each(rooms, note_if_destroyed, &f);
	return f.found;
}
