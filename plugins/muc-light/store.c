/*
 * muc-light/store.c - rooms in storage
 *
 * The partition of each table is the domain, so that a room and its occupants change in one
 * transaction. A room is read with the version of its row, and written only if that is still the
 * same: whoever changes it at the same time, on whatever node, begins again.
 */
#include "light.h"

#include <meerkat/cursor.h>
#include <meerkat/reads.h>
#include <meerkat/removal.h>
#include <meerkat/svc/profiles.h>
#include <meerkat/table_home.h>
#include <meerkat/utf8.h>

enum { R_DOMAIN, R_ROOM, R_VERSION, R_CONFIG, R_COLUMNS };
static const struct mk_column room_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "room", MK_TEXT, MK_COL_SORT },          /* bare JID                  */
	{ "version", MK_INT, 0 },
	{ "config", MK_TEXT, 0 },                  /* an element, see config.h  */
	{ 0 }
};
static const struct mk_table room_table = {
	.size = sizeof room_table, .version = 1, .name = "muc_light_room", .columns = room_columns,
	.needs = MK_NEEDS(MK_NEED_BATCH | MK_NEED_CONDITIONS), .group = "muc_light", .feature = "rooms",
	.traits = MK_HOME_ROOM,
	.addresses = MK_ADDRESSES({ "room config", MK_ADDRESS_NONE, NULL }),
};
enum { O_DOMAIN, O_ROOM, O_JID, O_USER, O_AFFILIATION, O_SINCE, O_COLUMNS };
static const struct mk_column occupant_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "room", MK_TEXT, MK_COL_SORT },
	{ "jid", MK_TEXT, MK_COL_SORT },           /* bare                      */
	{ "user", MK_TEXT, MK_COL_INDEX },         /* the same, to look for     */
	{ "affiliation", MK_INT, 0 },              /* enum aff                  */
	{ "since", MK_INT, 0 },                    /* struct occupant                */
	{ 0 }
};
const uint32_t occupant_user_column = O_USER;
const struct mk_table occupant_table = {
	.size = sizeof occupant_table, .version = 1, .name = "muc_light_occupant",
	.columns = occupant_columns, .user = "user",
	.needs = MK_NEEDS(MK_NEED_BATCH), .group = "muc_light", .feature = "rooms",
	.traits = MK_HOME_ROOM | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES(
		{ "jid", MK_ADDRESS_ERASED, NULL },
		{ "room", MK_ADDRESS_NONE, NULL }),
};
const struct mk_table *const light_tables[] = { &room_table, &occupant_table, &blocked_table, NULL };

enum { PAGE = 1000 };

/* ---- reading ------------------------------------------------------------------------- */

/* The keys between which a room's occupants are. No address has a control character. */
struct bounds { struct mk_value after[2], before[2]; };
static struct bounds bounds_of(struct mk_store *st, struct mk_str room)
{
	const char *behind = mk_arena_printf(mk_store_arena(st), "%.*s\x01", (int)room.n, room.p);

	return (struct bounds){ { mk_text(room), mk_textz("") }, { mk_textz(behind), mk_textz("") } };
}

int occupants_each(struct mk_store *st, struct mk_str domain, const struct mk_str *rooms, uint32_t n,
	uint32_t max_members, void (*fn)(void *arg, struct mk_str member), void *arg)
{
	const struct mk_value partition = mk_text(domain);
	struct mk_read *reads = mk_arena_alloc(mk_store_arena(st), n * sizeof *reads);

	for (uint32_t k = 0; k < n; k++) {
		struct { struct bounds b; struct mk_range range; } *x = mk_arena_alloc(mk_store_arena(st),
			sizeof *x);

		x->b = bounds_of(st, rooms[k]);
		x->range = (struct mk_range){ .size = sizeof x->range, .after = x->b.after,
			.before = x->b.before, .limit = max_members + 1 };
		reads[k] = (struct mk_read){ MK_READ_QUERY, &occupant_table, &partition,
			.range = &x->range };
	}
	const enum mk_store_status s = mk_read_many(st, reads, n);

	for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++)
		for (uint32_t m = 0; m < reads[k].rows.n && reads[k].rows.n <= max_members; m++)
			fn(arg, mk_value_str(&reads[k].rows.row[m].v[O_JID]));
	return mk_store_code(s);
}

static int occupants_read(struct mk_store *st, const struct mk_jid *room, struct affs *l)
{
	struct mk_value domain = mk_text(mk_claim_domain(room));
	struct bounds b = bounds_of(st, mk_strz(mk_jid_full(room)));
	struct mk_cursor c = { .table = &occupant_table, .partition = &domain, .after = b.after,
		.before = b.before, .first_page = PAGE };

	MK_EACH_ROW(row, st, &c) {
		struct mk_jid *jid = NULL;
		if (mk_jid_parse(mk_value_str(&row->v[O_JID]), &jid) == 0)
			affs_add(l, jid, row->v[O_AFFILIATION].as.i == AFF_OWNER ? AFF_OWNER : AFF_MEMBER,
				row->v[O_SINCE].as.i);
		mk_jid_unref(&jid);
	}
	return mk_store_code(c.status);
}

int occupant_read(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *user)
{
	const struct mk_value key[] = { mk_text(mk_claim_domain(room)), mk_textz(mk_jid_full(room)),
		mk_text(mk_jid_bare(user)) };
	struct mk_row row;
	const enum mk_store_status s = mk_get(st, &occupant_table, key, &row);

	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? AFF_NONE : mk_store_failure(s);
	return row.v[O_AFFILIATION].as.i == AFF_OWNER ? AFF_OWNER : AFF_MEMBER;
}

static struct mk_elem *config_in(struct mk_arena *a, const struct mk_row *room)
{
	struct mk_elem *config;

	return mk_elem_read(a, mk_value_str(&room->v[R_CONFIG]), &config) == 0 ? config : NULL;
}

const struct mk_elem *room_read_config(struct mk_store *st, const struct mk_jid *jid)
{
	const struct mk_value key[] = { mk_text(mk_claim_domain(jid)), mk_textz(mk_jid_full(jid)) };
	struct mk_row row;

	return mk_get(st, &room_table, key, &row) == MK_STORE_OK ? config_in(mk_store_arena(st), &row) : NULL;
}

static int one_occupant_read(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *user,
	struct affs *out)
{
	const int is = occupant_read(st, room, user);
	struct mk_jid *bare = mk_jid_to_bare(user);

	if (is > AFF_NONE)
		affs_add(out, bare, (enum aff)is, 0);
	mk_jid_unref(&bare);
	return is;
}

int room_read(struct mk_store *st, const struct mk_jid *jid, struct room **out, uint64_t *row)
{
	return room_read_with(st, jid, NULL, out, row);
}

int room_read_with(struct mk_store *st, const struct mk_jid *jid, const struct mk_jid *only,
	struct room **out, uint64_t *row)
{
	const struct mk_value key[2] = { mk_text(mk_claim_domain(jid)), mk_textz(mk_jid_full(jid)) };
	struct affs occupants = { 0 };
	struct mk_row found;
	enum mk_store_status s;
	int err;

	*out = NULL;
	if (row != NULL)
		*row = MK_NEW;
	s = mk_get(st, &room_table, key, &found);
	if (s != MK_STORE_OK)
		return mk_store_failure(s);
	err = only != NULL ? one_occupant_read(st, jid, only, &occupants)
		: occupants_read(st, jid, &occupants);
	if (err < 0) {
		affs_clear(&occupants);
		return err;
	}
	affs_sort(&occupants);
	mk_uid_seen(found.v[R_VERSION].as.i);
	*out = room_new(jid, found.v[R_VERSION].as.i, config_in(mk_store_arena(st), &found), &occupants);
	if (row != NULL)
		*row = found.version;
	return 0;
}

/* ---- writing ------------------------------------------------------------------------- */

struct batch { struct mk_write *w; uint32_t n; struct mk_arena *arena; };

static struct mk_value *batch_row(struct batch *b, uint32_t op, const struct mk_table *t,
	uint32_t columns, uint64_t expect)
{
	struct mk_value *row = mk_arena_alloc(b->arena, columns * sizeof *row);

	b->w[b->n++] = (struct mk_write){ op, t, row, expect };
	return row;
}

static void batch_room(struct batch *b, uint32_t op, const struct room *r, uint64_t expect)
{
	struct mk_value *v = batch_row(b, op, &room_table, R_COLUMNS, expect);

	v[R_DOMAIN] = mk_text(mk_claim_domain(r->jid));
	v[R_ROOM] = mk_textz(mk_jid_full(r->jid));
	v[R_VERSION] = mk_int(r->version);
	v[R_CONFIG] = mk_text(r->config != NULL ? mk_elem_write(b->arena, r->config) : MK_STR_NONE);
}

static void batch_occupant(struct batch *b, uint32_t op, const struct room *r, const struct occupant *a)
{
	struct mk_value *v = batch_row(b, op, &occupant_table, O_COLUMNS, MK_ANY);

	v[O_DOMAIN] = mk_text(mk_claim_domain(r->jid));
	v[O_ROOM] = mk_textz(mk_jid_full(r->jid));
	v[O_JID] = v[O_USER] = mk_textz(mk_jid_full(a->jid));
	v[O_AFFILIATION] = mk_int(a->is);
	v[O_SINCE] = mk_int(a->since);
}

int room_write(struct mk_store *st, const struct room *before, const struct room *after, uint64_t row)
{
	static const struct affs nobody = { 0 };
	const struct room *r = after != NULL ? after : before;
	const struct affs *old = before != NULL ? &before->occupants : &nobody;
	const struct affs *now = after != NULL ? &after->occupants : &nobody;
	struct batch b = { .arena = mk_store_arena(st) };

	if (r == NULL)
		return 0;
	b.w = mk_arena_alloc(b.arena, (old->n + now->n + 2) * sizeof *b.w);
	/* This write goes first: its version check shows whether the others are still valid. */
	batch_room(&b, MK_WRITE_PUT, r, row);
	if (after == NULL)
		batch_room(&b, MK_WRITE_DELETE, r, MK_ANY);
	for (uint32_t k = 0; k < old->n; k++)
		if (affs_find(now, old->v[k].jid) == NULL)
			batch_occupant(&b, MK_WRITE_DELETE, r, &old->v[k]);
	for (uint32_t k = 0; k < now->n; k++)
		if (affs_of(old, now->v[k].jid) != (enum aff)now->v[k].is)
			batch_occupant(&b, MK_WRITE_PUT, r, &now->v[k]);
	return mk_store_failure(mk_batch(st, b.w, b.n, NULL));
}

/* ---- whose rooms --------------------------------------------------------------------- */

/* equals takes a value for each column. */
static const struct mk_value *of_user(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_value *all = mk_arena_alloc(mk_store_arena(st), O_COLUMNS * sizeof *all);

	all[O_USER] = mk_text(mk_jid_bare(user));
	return all;
}

int rooms_count(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *const *users, uint32_t n,
	uint32_t most, uint64_t *out)
{
	MK_SCRATCH(st);
	const struct mk_value domain = mk_text(mk_claim_domain(room));
	struct mk_range *ranges = mk_arena_alloc(mk_store_arena(st), (n + 1) * sizeof *ranges);
	struct mk_read *reads = mk_arena_alloc(mk_store_arena(st), (n + 1) * sizeof *reads);

	for (uint32_t k = 0; k < n; k++) {
		ranges[k] = (struct mk_range){ sizeof *ranges, .limit = most,
			.equals = of_user(st, users[k]) };
		reads[k] = (struct mk_read){ MK_READ_COUNT, &occupant_table, &domain, .range = &ranges[k] };
	}
	const enum mk_store_status s = mk_read_many(st, reads, n);

	for (uint32_t k = 0; k < n; k++)
		out[k] = reads[k].count;
	return mk_store_failure(s);
}

int rooms_of(struct mk_store *st, const struct mk_jid *service, const struct mk_jid *user,
	struct mk_str **out, uint32_t *n_out)
{
	const struct mk_value domain = mk_text(mk_claim_domain(service));
	struct mk_cursor c = { .table = &occupant_table, .partition = &domain, .equals = of_user(st, user),
		.first_page = PAGE, .must_finish = true };
	struct mk_arena *a = mk_store_arena(st);
	uint32_t n = 0, size = 0;

	*out = NULL;
	MK_EACH_ROW(row, st, &c) {
		if (n == size) {
			struct mk_str *more = mk_arena_alloc(a, (size = 2 * n + 16) * sizeof *more);
			*out = n != 0 ? memcpy(more, *out, n * sizeof *more) : more;
		}
		(*out)[n++] = mk_str_copy(a, mk_value_str(&row->v[O_ROOM]));
	}
	*n_out = c.status == MK_STORE_OK ? n : 0;
	return mk_store_code(c.status);
}

int rooms_each_owned(struct mk_store *st, const struct mk_jid *user,
	void (*fn)(void *arg, struct mk_str room), void *arg)
{
	const struct mk_value domain = mk_text(mk_jid_domain(user));
	struct mk_cursor c = { .table = &occupant_table, .partition = &domain, .equals = of_user(st, user) };

	MK_EACH_ROW(row, st, &c)
		if (row->v[O_AFFILIATION].as.i == AFF_OWNER)
			fn(arg, mk_value_str(&row->v[O_ROOM]));
	return mk_store_code(c.status);
}

int rooms_count_all(struct mk_store *st, const struct mk_jid *service, uint64_t *out)
{
	struct mk_value domain = mk_text(mk_claim_domain(service));
	struct mk_range all = { .size = sizeof all };

	return mk_store_failure(mk_count_rows(st, &room_table, &domain, &all, out));
}

int rooms_all(struct mk_store *st, const struct mk_jid *service, struct mk_str after, uint32_t limit,
	struct mk_str **out, uint32_t *n_out)
{
	struct mk_value domain = mk_text(mk_claim_domain(service)), low = mk_text(after);
	struct mk_range range = { .size = sizeof range, .limit = limit, .after = after.n != 0 ? &low : NULL };
	struct mk_rows rows = { 0 };
	enum mk_store_status s = mk_query(st, &room_table, &domain, &range, &rows);

	*out = mk_arena_alloc(mk_store_arena(st), (rows.n + 1) * sizeof **out);
	for (uint32_t k = 0; k < rows.n; k++)
		(*out)[k] = mk_value_str(&rows.row[k].v[R_ROOM]);
	*n_out = rows.n;
	return mk_store_failure(s);
}

int rooms_each(struct mk_inst *, struct mk_store *st, struct mk_str domain,
	int (*fn)(void *arg, struct mk_str room), void *arg)
{
	const struct mk_value key = mk_text(domain);
	struct mk_cursor c = { .table = &room_table, .partition = &key };

	MK_EACH_ROW(row, st, &c) {
		const int r = fn(arg, mk_value_str(&row->v[R_ROOM]));

		if (r < 0)
			return r;
	}
	return mk_store_code(c.status);
}

/* p is NULL if the rooms have no such field. */
static struct mk_str title_in(struct mk_inst *i, struct mk_arena *a, const struct mk_row *room)
{
	const struct light_conf *c = mk_inst_conf(i);

	return config_value(config_fields(&c->fields), config_in(a, room), "roomname");
}

int rooms_read_titles(struct mk_inst *i, struct mk_store *st, const struct mk_jid *viewer,
	struct mk_profile *const *rooms, uint32_t n)
{
	struct mk_arena *a = mk_store_arena(st);
	const struct mk_value **keys = mk_arena_alloc(a, n * sizeof *keys);
	struct mk_row *member = mk_arena_alloc(a, n * sizeof *member);
	struct mk_row *room = mk_arena_alloc(a, n * sizeof *room);

	/* The key of an occupant begins with that of the room. */
	for (uint32_t k = 0; k < n; k++) {
		struct mk_value *key = mk_arena_alloc(a, (O_JID + 1) * sizeof *key);

		key[O_DOMAIN] = mk_text(mk_claim_domain(rooms[k]->jid));
		key[O_ROOM] = mk_text(mk_jid_bare(rooms[k]->jid));
		key[O_JID] = mk_text(mk_jid_bare(viewer));
		keys[k] = key;
	}
	enum mk_store_status s = mk_get_many(st, &occupant_table, keys, n, member);

	if (s == MK_STORE_OK)
		s = mk_get_many(st, &room_table, keys, n, room);
	for (uint32_t k = 0; s == MK_STORE_OK && k < n; k++) {
		if (member[k].v == NULL || room[k].v == NULL)
			continue;
		const struct mk_str title = mk_utf8_cut(title_in(i, a, &room[k]), MK_PROFILE_NAME_BYTES);

		rooms[k]->name = title.n != 0 ? mk_arena_strndup(a, title.p, title.n) : NULL;
	}
	return mk_store_failure(s);
}

/* Describes at most PAGE rooms. */
static int describe(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const struct mk_str *rooms, uint32_t n, struct room_line *out)
{
	const struct light_conf *c = mk_inst_conf(i);
	const struct mk_conf_map *fields = config_fields(&c->fields);
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value *keys = mk_arena_alloc(a, 2 * (n + 1) * sizeof *keys);
	const struct mk_value **key = mk_arena_alloc(a, (n + 1) * sizeof *key);
	struct mk_row *row = mk_arena_alloc(a, (n + 1) * sizeof *row);
	enum mk_store_status s;

	for (uint32_t k = 0; k < n; k++) {
		keys[2 * k] = mk_text(mk_claim_domain(service));
		keys[2 * k + 1] = mk_text(rooms[k]);
		key[k] = &keys[2 * k];
	}
	s = mk_get_many(st, &room_table, key, n, row);
	if (s != MK_STORE_OK)
		return mk_store_failure(s);
	for (uint32_t k = 0; k < n; k++) {
		const char *at = memchr(rooms[k].p, '@', rooms[k].n);
		out[k] = (struct room_line){ .room = rooms[k] };
		if (row[k].v == NULL)
			continue;
		out[k].version = row[k].v[R_VERSION].as.i;
		const struct mk_elem *config = config_in(a, &row[k]);

		out[k].name = config_value(fields, config, "roomname");
		out[k].subject = config_value(fields, config, "subject");
		if (out[k].name.p == NULL && at != NULL)
			out[k].name = (struct mk_str){ rooms[k].p, (size_t)(at - rooms[k].p) };
	}
	return 0;
}

int rooms_describe(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const struct mk_str *rooms, uint32_t n, struct room_line *out)
{
	int err = 0;

	for (uint32_t k = 0; err == 0 && k < n; k += PAGE)
		err = describe(i, st, service, rooms + k, n - k < PAGE ? n - k : PAGE, out + k);
	return err;
}
