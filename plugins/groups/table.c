/*
 * groups/table.c - groups in storage
 *
 * After each write, all nodes copy the changed part into their index. Its key is "DOMAIN", "DOMAIN/GROUP" or
 * "DOMAIN/GROUP/ADDRESS". A row of a member or a room that is older than its group is a leftover of an
 * earlier group of that name, and does not count. Nor does one that is older than the removal of its account
 * or room, which the plugin misses while it is off.
 */
#include <meerkat/array.h>
#include <meerkat/cache.h>
#include <meerkat/cursor.h>
#include <meerkat/reads.h>
#include <meerkat/reconcile.h>
#include <meerkat/removal.h>
#include <meerkat/rights.h>
#include <meerkat/table_home.h>

#include "../lib/text/text.h"
#include "table.h"

#define CACHE "mirror"
enum { NAME_BYTES = 200, PAGE = 1000 };
/* Free places. Other nodes do not fill so many before this one hears of it. */
enum { NEARLY_FULL = 20 };

static const struct mk_column group_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION }, { "group_name", MK_TEXT, MK_COL_SORT },
	{ "title", MK_TEXT, 0 }, { "flags", MK_INT, 0 }, { "created", MK_INT, 0 }, { 0 }
};
const struct mk_table group_table = { .size = sizeof group_table, .version = 1, .name = "group_info",
	.columns = group_columns, .needs = MK_NEEDS(MK_NEED_HOME_CONDITIONS), .traits = MK_HOME_DOMAIN,
	.addresses = MK_ADDRESSES({ "group_name title", MK_ADDRESS_NONE, NULL }) };

static const struct mk_column member_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION }, { "group_name", MK_TEXT, MK_COL_SORT },
	{ "address", MK_TEXT, MK_COL_SORT }, { "group_created", MK_INT, 0 },
	{ "account", MK_TEXT, MK_COL_INDEX }, { 0 }            /* the address again, for mk_table.user */
};
const struct mk_table member_table = { .size = sizeof member_table, .version = 1, .name = "group_member",
	.columns = member_columns, .user = "account", .needs = MK_NEEDS(0),
	.traits = MK_HOME_DOMAIN | MK_TRAIT_NO_SWEEP | MK_TRAIT_SURVIVES_ERASE,
	.addresses = MK_ADDRESSES({ "address account", MK_ADDRESS_HOME, NULL },
		{ "group_name", MK_ADDRESS_NONE, NULL }) };

static const struct mk_column room_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION }, { "group_name", MK_TEXT, MK_COL_SORT },
	{ "address", MK_TEXT, MK_COL_SORT }, { "group_created", MK_INT, 0 }, { 0 }
};
const struct mk_table room_table = { .size = sizeof room_table, .version = 1, .name = "group_room",
	.columns = room_columns, .needs = MK_NEEDS(0), .traits = MK_HOME_DOMAIN,
	.addresses = MK_ADDRESSES({ "group_name address", MK_ADDRESS_NONE, NULL }) };

/* No name has a control character, so no other one sorts before name + "\x01". */
struct mk_range range_of(struct mk_store *st, struct group_id id)
{
	struct mk_value *bounds = mk_arena_alloc(mk_store_arena(st), 4 * sizeof *bounds);

	bounds[0] = mk_textz(id.name);
	bounds[2] = mk_textz(mk_arena_printf(mk_store_arena(st), "%s\x01", id.name));
	bounds[1] = bounds[3] = mk_textz("");
	return (struct mk_range){ .size = sizeof(struct mk_range), .after = bounds, .before = bounds + 2 };
}

/* ---- reading --------------------------------------------------------------------------------- */

static int forget_given(struct mk_store *st, const struct mk_table *t, const struct group *g,
	const struct mk_jid *removed)
{
	return t == &member_table ? rooms_forget_user(st, removed)
		: rooms_forget_room(st, removed, g->members);
}

/* Whether a row of a member or a room counts: 1, 0 or -MK_EAGAIN. Deletes it if a removal was missed. */
static int check_row(struct mk_store *st, const struct mk_table *t, const struct group *g,
	const struct mk_value *row)
{
	struct mk_str address = mk_value_str(&row[C_ADDRESS]);
	struct mk_jid *jid = NULL;
	int removed;

	if (row[C_ADDED].as.i < g->created)
		return 0;
	/* It was checked when it entered the index, and the plugin has run since. */
	if (index_has_member(g->id, address))
		return 1;
	if (mk_jid_parse(address, &jid) < 0)
		return 0;
	removed = mk_account_removed_since(st, jid, row[C_ADDED].as.i);
	if (removed > 0 && (forget_given(st, t, g, jid) < 0 || mk_store_failure(mk_delete(st, t, row)) < 0))
		removed = -MK_EAGAIN;
	mk_jid_unref(&jid);
	return removed < 0 ? removed : !removed;
}

/* The caller frees out->v. */
static int read_addresses(struct mk_store *st, const struct mk_table *t, const struct group *g,
	struct addresses *out)
{
	const struct mk_value domain = mk_text(g->id.domain);
	struct mk_range range = range_of(st, g->id);
	struct mk_cursor c = { .table = t, .partition = &domain, .after = range.after,
		.before = range.before, .first_page = PAGE };
	struct mk_arena *a = mk_store_arena(st);

	MK_GROW(out->v, out->n + 1);
	MK_EACH_PAGE(page, st, &c) {
		MK_GROW(out->v, out->n + page->n);
		for (const struct mk_row *row = page->row; row < page->row + page->n; row++) {
			int counts = check_row(st, t, g, row->v);

			if (counts < 0)
				return counts;
			if (counts)
				out->v[out->n++] = mk_str_copy(a, mk_value_str(&row->v[C_ADDRESS])).p;
		}
	}
	return mk_store_code(c.status);
}

static int read_from_row(struct mk_store *st, const struct mk_row *row)
{
	struct group g = { .id = { mk_value_str(&row->v[C_DOMAIN]), column_text(st, &row->v[C_GROUP]) },
		.title = column_text(st, &row->v[C_TITLE]), .flags = (uint32_t)row->v[C_FLAGS].as.i,
		.created = row->v[C_CREATED].as.i };
	int r = read_addresses(st, &member_table, &g, &g.members);

	if (r == 0)
		r = read_addresses(st, &room_table, &g, &g.rooms);
	if (r == 0)
		index_put(g.id, &g);
	mk_free(g.members.v);
	mk_free(g.rooms.v);
	return r;
}

/* A group that has no row leaves the index. */
static enum mk_store_status find_row(struct mk_store *st, struct group_id id, struct mk_row *out)
{
	const struct mk_value key[] = { mk_text(id.domain), mk_textz(id.name) };
	enum mk_store_status s = mk_get(st, &group_table, key, out);

	if (s == MK_STORE_NOTFOUND)
		index_put(id, NULL);
	return s;
}

static int read_group(struct mk_store *st, struct group_id id)
{
	struct mk_row row;
	enum mk_store_status s = find_row(st, id, &row);

	return s == MK_STORE_OK ? read_from_row(st, &row) : mk_store_failure(s);
}

static int read_member(struct mk_store *st, struct group_id id, const char *address)
{
	const struct mk_value key[] = { mk_text(id.domain), mk_textz(id.name), mk_textz(address) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &member_table, key, &row);
	struct group g;

	if (s > MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	/* An address that is no member, here or in storage, may be a room. */
	if (!index_get(mk_store_arena(st), id, false, &g) ||
	    (s == MK_STORE_NOTFOUND && !index_has_member(id, mk_strz(address))) ||
	    (s == MK_STORE_OK && check_row(st, &member_table, &g, row.v) != 1))
		return read_group(st, id);
	index_put_member(id, address, s == MK_STORE_OK);
	return 0;
}

static int read_all(struct mk_store *st, struct mk_str domain)
{
	struct groups known = index_list(mk_store_arena(st), domain);
	struct mk_cursor rows = { .table = &group_table, .domain = domain };
	struct mk_row row;

	for (uint32_t k = 0; k < known.n; k++)
		if (find_row(st, known.v[k].id, &row) > MK_STORE_NOTFOUND)
			return -MK_EAGAIN;
	MK_EACH_ROW(stored, st, &rows)
		if (read_from_row(st, stored) < 0)
			return -MK_EAGAIN;
	return mk_store_failure(rows.status);
}

static int load(struct mk_inst *i, struct mk_store *st, const char *key)
{
	char *rest = mk_arena_strdup(mk_store_arena(st), key);
	struct group_id id = { .domain = mk_strz(strsep(&rest, "/")) };
	int r;

	id.name = strsep(&rest, "/");
	r = id.name == NULL ? read_all(st, id.domain)
		: rest == NULL ? read_group(st, id) : read_member(st, id, rest);
	groups_push_soon(i);
	return r;
}

static struct mk_table_cache *cache;

int table_start(struct mk_inst *i)
{
	static const struct mk_table *const cached[] = { &group_table, &member_table, &room_table, NULL };
	/* Older nodes know it by this name. */
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .name = CACHE, .tables = cached,
		.key_columns = 3, .load = load };

	return mk_table_cache_add(i, &spec, &cache);
}

static struct mk_str key_of(struct mk_store *st, struct group_id id)
{
	return mk_strz(mk_arena_printf(mk_store_arena(st), "%.*s/%s", (int)id.domain.n, id.domain.p,
		id.name));
}

int group_refresh(struct mk_store *st, struct group_id id)
{
	return mk_table_cache_refresh(cache, st, key_of(st, id));
}

/* Whether storage has g's own row, its rooms and this one member as the index has them. */
static bool is_current(struct mk_store *st, const struct group *g, const char *address)
{
	const struct mk_value key[] = { mk_text(g->id.domain), mk_textz(g->id.name), mk_textz(address) };
	struct mk_range range = range_of(st, g->id);
	struct mk_read reads[] = { { .op = MK_READ_GET, .table = &group_table, .key = key },
		{ .op = MK_READ_GET, .table = &member_table, .key = key },
		{ .op = MK_READ_QUERY, .table = &room_table, .key = key, .range = &range } };
	const struct mk_rows *own = &reads[0].rows, *member = &reads[1].rows, *rooms = &reads[2].rows;

	range.limit = g->rooms.n + 1;
	if (mk_read_many(st, reads, 3) != MK_STORE_OK || own->n == 0 ||
	    own->row->v[C_CREATED].as.i != g->created || rooms->n != g->rooms.n || rooms->more ||
	    (member->n != 0) != index_has_member(g->id, mk_strz(address)))
		return false;
	for (uint32_t k = 0; k < rooms->n; k++)
		if (!addresses_have(g->rooms, mk_value_str(&rooms->row[k].v[C_ADDRESS])))
			return false;
	return true;
}

int group_refresh_member(struct mk_inst *i, struct mk_store *st, struct group_id id, const char *address)
{
	const struct groups_conf *conf = mk_inst_conf(i);
	struct group g;

	return index_get(mk_store_arena(st), id, false, &g) &&
		g.members.n + NEARLY_FULL < conf->max_members && is_current(st, &g, address)
		? 0 : group_refresh(st, id);
}

/* ---- writing --------------------------------------------------------------------------------- */

void group_rooms_written(struct mk_inst *i, struct mk_store *st, struct group_id id)
{
	if (mk_reconcile_is_active())
		mk_cluster_forget(i, CACHE, key_of(st, id));
}

/* A title becomes XML, which has no U+FFFE and U+FFFF. */
static bool is_title(const char *text)
{
	size_t n = strlen(text);

	for (size_t k = 0; k < n; k++)
		if ((unsigned char)text[k] < ' ' || text[k] == 0x7f)
			return false;
	return n != 0 && n <= NAME_BYTES && mk_utf8_valid(text, n) && strstr(text, "\xef\xbf\xbe") == NULL &&
		strstr(text, "\xef\xbf\xbf") == NULL;
}

bool group_name_is_valid(const char *name) { return is_title(name) && strchr(name, '/') == NULL; }

int put_group(struct mk_store *st, const struct group *g, const char *title,
	uint64_t expect)
{
	const struct mk_value row[] = { mk_text(g->id.domain), mk_textz(g->id.name), mk_textz(title),
		mk_int(g->flags), mk_int(g->created) };

	if (!group_name_is_valid(g->id.name) || !is_title(title))
		return -MK_EINVAL;
	enum mk_store_status s = mk_put(st, &group_table, row, expect);
	return s != MK_STORE_CONFLICT ? mk_store_failure(s) : group_refresh(st, g->id) < 0 ? -MK_EAGAIN
		: -MK_EEXIST;
}

static int create(struct mk_inst *i, struct mk_store *st, const struct change *c)
{
	const struct groups_conf *conf = mk_inst_conf(i);

	if (index_list(mk_store_arena(st), c->id.domain).n >= conf->max_groups)
		return -MK_ELIMIT;
	return put_group(st, &(struct group){ .id = c->id, .flags = c->flags, .created = mk_uid() },
		c->title, MK_NEW);
}

static int retitle(struct mk_store *st, const struct change *c)
{
	struct group g;

	return index_get(mk_store_arena(st), c->id, false, &g) ? put_group(st, &g, c->title, MK_ANY)
		: -MK_ENOENT;
}

int delete_address_rows(struct mk_store *st, struct group_id id)
{
	const struct mk_value domain = mk_text(id.domain);
	const struct mk_range range = range_of(st, id);
	uint64_t n;
	int r = mk_store_failure(mk_delete_range(st, &member_table, &domain, &range, &n));

	return r < 0 ? r : mk_store_failure(mk_delete_range(st, &room_table, &domain, &range, &n));
}

static int delete(struct mk_inst *i, struct mk_store *st, struct group_id id)
{
	const struct mk_value key[] = { mk_text(id.domain), mk_textz(id.name) };

	/* The index drops the members with their group. */
	mk_cache_bypass(st, true);
	int r = delete_address_rows(st, id);
	mk_cache_bypass(st, false);
	if (r < 0 || (r = mk_store_failure(mk_delete(st, &group_table, key))) < 0)
		mk_cluster_forget(i, CACHE, key_of(st, id));
	return r;
}

int put_address_row(struct mk_store *st, const struct mk_table *t, struct group_id id, const char *address,
	int64_t added)
{
	const struct mk_value row[] = { mk_text(id.domain), mk_textz(id.name), mk_textz(address),
		[C_ADDED] = mk_int(added), [C_ACCOUNT] = mk_textz(address) };
	struct mk_jid *room = NULL;
	int r = t == &room_table && mk_jid_parsez(address, &room) == 0 ? mk_removal_track(st, room) : 0;

	mk_jid_unref(&room);
	return r < 0 ? r : mk_store_failure(mk_put(st, t, row, MK_ANY));
}

/* Reading the last removal makes the next mk_uid newer than it, whatever the clock says. */
static int prepare_id(struct mk_store *st, const char *address)
{
	struct mk_jid *jid = NULL;
	int r = mk_jid_parsez(address, &jid);

	if (r == 0)
		r = mk_account_removed_since(st, jid, 0);
	mk_jid_unref(&jid);
	return r;
}

static int set_address(struct mk_inst *i, struct mk_store *st, const struct mk_table *t, struct group_id id,
	const char *address, bool is_in)
{
	const struct groups_conf *conf = mk_inst_conf(i);
	const struct mk_value row[] = { mk_text(id.domain), mk_textz(id.name), mk_textz(address) };
	struct group g;

	if (!is_in)
		return mk_store_failure(mk_delete(st, t, row));
	if (!index_get(mk_store_arena(st), id, false, &g))
		return -MK_ENOENT;
	if (t == &member_table && g.members.n >= conf->max_members && !index_has_member(id, mk_strz(address)))
		return -MK_ELIMIT;
	if (prepare_id(st, address) < 0)
		return -MK_EAGAIN;
	mk_uid_seen(g.created);
	return put_address_row(st, t, id, address, mk_uid()) < 0 ? -MK_EAGAIN : 0;
}

int table_change(struct mk_inst *i, struct mk_store *st, const struct change *c)
{
	const bool is_member = c->kind == CHANGE_ADD_MEMBERS || c->kind == CHANGE_REMOVE_MEMBERS;
	int r = 0;

	if (c->kind == CHANGE_CREATE)
		return create(i, st, c);
	if (c->kind == CHANGE_RETITLE)
		return retitle(st, c);
	if (c->kind == CHANGE_DELETE)
		return delete(i, st, c->id);
	if (c->kind == CHANGE_MERGE)
		return copy_merge(i, st, c->id, c->rows);
	for (uint32_t k = 0; r == 0 && k < c->addresses.n; k++)
		r = set_address(i, st, is_member ? &member_table : &room_table, c->id, c->addresses.v[k],
			c->kind == CHANGE_ADD_MEMBERS || c->kind == CHANGE_ADD_ROOMS);
	if (!is_member)
		group_rooms_written(i, st, c->id);
	return r;
}

/* ---- changes for all regions ----------------------------------------------------------------- */

int group_create(struct mk_inst *i, struct mk_store *st, struct group_id id, const char *title,
	uint32_t flags)
{
	if (!is_title(title))
		return -MK_EINVAL;
	return regions_change(i, st, &(struct change){ .kind = CHANGE_CREATE, .id = id, .title = title,
		.flags = flags });
}

int group_retitle(struct mk_inst *i, struct mk_store *st, const struct group *g, const char *title)
{
	if (!is_title(title))
		return -MK_EINVAL;
	return regions_change(i, st, &(struct change){ .kind = CHANGE_RETITLE, .id = g->id, .title = title });
}

int group_delete(struct mk_inst *i, struct mk_store *st, struct group_id id)
{
	return regions_change(i, st, &(struct change){ .kind = CHANGE_DELETE, .id = id });
}

int group_add_members(struct mk_inst *i, struct mk_store *st, struct group_id id, struct addresses members)
{
	return members.n == 0 ? 0 : regions_change(i, st, &(struct change){ .kind = CHANGE_ADD_MEMBERS,
		.id = id, .addresses = members });
}

int group_set_member(struct mk_inst *i, struct mk_store *st, struct group_id id, const char *address,
	bool is_in)
{
	return regions_change(i, st, &(struct change){ .id = id, .addresses = { &address, 1 },
		.kind = is_in ? CHANGE_ADD_MEMBERS : CHANGE_REMOVE_MEMBERS });
}

int group_set_room(struct mk_inst *i, struct mk_store *st, struct group_id id, const char *address,
	bool is_in)
{
	return regions_change(i, st, &(struct change){ .id = id, .addresses = { &address, 1 },
		.kind = is_in ? CHANGE_ADD_ROOMS : CHANGE_REMOVE_ROOMS });
}
