/*
 * groups/rooms.c - membership in a group's rooms, and bookmarks for them
 *
 * A table records what each user was given. So she gets a bookmark once, and may then delete it. And when
 * she leaves, she keeps the affiliations and bookmarks that she had without the group.
 */
#include <meerkat/append.h>
#include <meerkat/batched.h>
#include <meerkat/cursor.h>
#include <meerkat/region.h>
#include <meerkat/rights.h>
#include <meerkat/svc/portable.h>
#include <meerkat/svc/rooms.h>
#include <pthread.h>

#include "groups.h"

/* These numbers are stored, and their rows are taken back in this order. */
enum given { GIVEN_COMPLETE = 1, GIVEN_MEMBERSHIP, GIVEN_BOOKMARK, GIVEN_PASSWORD };
enum { C_ROOM = 2, C_WHAT, C_SINCE, C_NAME, COLUMNS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION }, { "user", MK_TEXT, MK_COL_PARTITION },
	{ "room", MK_TEXT, MK_COL_SORT }, { "what", MK_INT, MK_COL_SORT }, { "since", MK_INT, 0 },
	{ "name", MK_TEXT, MK_COL_NULL },      /* that the bookmark was given; since version 2 */
	{ 0 }
};
const struct mk_table given_table = { .size = sizeof given_table, .version = 2, .name = "group_given",
	.columns = columns, .flags = MK_TABLE_OWNED, .needs = MK_NEEDS(0),
	.addresses = MK_ADDRESSES({ "room name", MK_ADDRESS_NONE, NULL }) };

struct update {
	struct mk_inst *inst;
	struct mk_store *st;
	const struct mk_jid *user;
	struct groups groups;          /* that the user is in                   */
	struct mk_inst *muc_inst, *bookmarks_inst;
	const struct mk_room_members_svc *muc;         /* may be NULL           */
	const struct mk_bookmarks_svc *bookmarks;      /* may be NULL           */
	const struct mk_jid *destroyed;                /* only this room, which is not asked; or NULL */
};

static int first_error(int a, int b) { return a < 0 ? a : b < 0 ? b : 0; }

/* 1, 0 or -MK_EAGAIN. */
static int read_record(const struct update *u, const struct mk_jid *room, enum given what, struct mk_row *out)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(u->user)), mk_text(mk_jid_local(u->user)),
		mk_text(mk_jid_bare(room)), mk_int(what) };
	enum mk_store_status s = mk_get(u->st, &given_table, key, out);

	return s > MK_STORE_NOTFOUND ? -MK_EAGAIN : s == MK_STORE_OK;
}

static const struct mk_value *record_row(struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *room, enum given what, const char *name)
{
	const struct mk_value row[COLUMNS] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_text(mk_jid_bare(room)), mk_int(what), mk_int(mk_wall_ms()),
		name != NULL ? mk_textz(name) : mk_absent() };

	return memcpy(mk_arena_alloc(mk_store_arena(st), sizeof row), row, sizeof row);
}

static int record(const struct update *u, const struct mk_jid *room, enum given what, const char *name)
{
	const struct mk_value *row = record_row(u->st, u->user, room, what, name);

	return mk_put(u->st, &given_table, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

static int add_bookmark(const struct update *u, const struct mk_jid *room)
{
	const char *name = NULL, *password = NULL;
	int r = u->muc->describe(u->muc_inst, u->st, room, &name, &password);

	if (r == 0)
		r = u->bookmarks->add_named(u->bookmarks_inst, u->st, u->user, room, name, password);
	if (r <= 0 || (r = record(u, room, GIVEN_BOOKMARK, name)) < 0)
		return r;
	return password != NULL ? record(u, room, GIVEN_PASSWORD, NULL) : 0;
}

/* Only a bookmark that the group gave follows the room. The recorded name shows if the user renamed it. */
static int update_bookmark(const struct update *u, const struct mk_jid *room)
{
	const char *given = NULL, *name, *password;
	struct mk_row row;
	int r = u->bookmarks != NULL ? read_record(u, room, GIVEN_BOOKMARK, &row) : 0;

	if (r <= 0 || (r = u->muc->describe(u->muc_inst, u->st, room, &name, &password)) < 0)
		return r;
	if (row.v[C_NAME].type != 0)
		given = mk_arena_strndup(mk_store_arena(u->st), row.v[C_NAME].as.b.p, row.v[C_NAME].as.b.n);
	const bool is_renamed = !mk_str_eq(mk_strz(given), mk_strz(name));
	/* A password that the user has entered herself stays. */
	const int had_password = read_record(u, room, GIVEN_PASSWORD, &row);

	if (had_password < 0)
		return had_password;
	const bool loses_password = had_password && password == NULL;

	if (!had_password && password != NULL)
		r = record(u, room, GIVEN_PASSWORD, NULL);
	if (r == 0 && (is_renamed || password != NULL || loses_password))
		r = u->bookmarks->update(u->bookmarks_inst, u->st, u->user, room, given, name,
			loses_password ? "" : password);
	if (r == 0 && loses_password && mk_delete(u->st, &given_table, row.v) > MK_STORE_NOTFOUND)
		r = -MK_EAGAIN;
	return r == 0 && is_renamed ? record(u, room, GIVEN_BOOKMARK, name) : r;
}

static bool may_own(struct mk_inst *i, const struct mk_jid *user)
{
	const struct groups_conf *conf = mk_inst_conf(i);

	return conf->admin_as_owner && mk_account_rights(user) == MK_RIGHTS_SERVER;
}

/* `setup` creates a family's room before there is an account that could own it. */
static int give_ownership(const struct update *u, const struct mk_jid *room)
{
	if (!may_own(u->inst, u->user))
		return 0;
	const int r = u->muc->set_missing_owner(u->muc_inst, u->st, room, u->user);

	if (r > 0)
		mk_log(u->inst, MK_INFO, "an administrator now owns a room that had no owner",
			"user=%s room=%s", mk_jid_full(u->user), mk_jid_full(room));
	return r;
}

/* The room is asked each time, because a membership can end there, as it does with a registration. */
static int give(const struct update *u, const struct mk_jid *room)
{
	int r = u->muc != NULL ? u->muc->standing(u->muc_inst, u->st, room, u->user) : -MK_ENOENT;
	struct mk_row row;

	if (r == -MK_ENOENT || r == MK_ROOM_BANNED)
		return 0;
	/* The record comes first, so that a membership is never left behind. */
	if (r == MK_ROOM_STRANGER && (r = record(u, room, GIVEN_MEMBERSHIP, NULL)) == 0)
		r = u->muc->set_member(u->muc_inst, u->st, room, u->user, true);
	if (r >= 0)
		r = give_ownership(u, room);
	if (r < 0 || (r = read_record(u, room, GIVEN_COMPLETE, &row)) < 0)
		return r;
	if (r > 0)
		return update_bookmark(u, room);
	if (u->bookmarks != NULL)
		r = add_bookmark(u, room);
	return r < 0 ? r : record(u, room, GIVEN_COMPLETE, NULL);
}

static int take_back(const struct update *u, const struct mk_jid *room, const struct mk_row *row)
{
	int r = 0;

	if (row->v[C_WHAT].as.i == GIVEN_MEMBERSHIP && u->destroyed == NULL) {
		/* The row stays until rooms run again. */
		if (u->muc == NULL)
			return 0;
		r = u->muc->standing(u->muc_inst, u->st, room, u->user);
		if (r == MK_ROOM_MEMBER)
			r = u->muc->set_member(u->muc_inst, u->st, room, u->user, false);
	} else if (row->v[C_WHAT].as.i == GIVEN_BOOKMARK && u->bookmarks != NULL) {
		r = u->bookmarks->remove(u->bookmarks_inst, u->st, u->user, room);
	}
	if (r < 0 && r != -MK_ENOENT)
		return r;
	return mk_delete(u->st, &given_table, row->v) > MK_STORE_NOTFOUND ? -MK_EAGAIN : 0;
}

static bool stays(const struct update *u, struct mk_str room)
{
	if (u->destroyed != NULL)
		return !mk_str_eq(room, mk_jid_bare(u->destroyed));
	for (uint32_t k = 0; k < u->groups.n; k++)
		if (addresses_have(u->groups.v[k].rooms, room))
			return true;
	return false;
}

static int take_back_others(const struct update *u)
{
	const struct mk_value owner[] = { mk_text(mk_jid_domain(u->user)), mk_text(mk_jid_local(u->user)) };
	struct mk_cursor c = { .table = &given_table, .partition = owner, .first_page = 1000 };
	int r = 0;

	MK_EACH_ROW(row, u->st, &c) {
		struct mk_str address = mk_value_str(&row->v[C_ROOM]);
		struct mk_jid *room = NULL;

		if (!stays(u, address) && mk_jid_parse(address, &room) == 0)
			r = first_error(r, take_back(u, room, row));
		mk_jid_unref(&room);
	}
	return c.status == MK_STORE_OK ? r : -MK_EAGAIN;
}

static int give_all(const struct update *u, struct addresses rooms)
{
	int r = 0;

	for (uint32_t k = 0; k < rooms.n; k++) {
		MK_SCRATCH(u->st);
		struct mk_jid *room = NULL;

		if (mk_jid_parsez(rooms.v[k], &room) == 0)
			r = first_error(r, give(u, room));
		mk_jid_unref(&room);
	}
	return r;
}

static struct update update_of(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *destroyed)
{
	struct groups all = index_list_for(mk_store_arena(st), user);
	struct update u = { .inst = i, .st = st, .user = user, .groups.v = all.v, .destroyed = destroyed };

	u.muc = mk_service_get(i, "room-members", 1, &u.muc_inst);
	u.bookmarks = mk_service_get(i, "bookmarks", 1, &u.bookmarks_inst);
	for (uint32_t k = 0; k < all.n && destroyed == NULL; k++)
		if (index_has_member(all.v[k].id, mk_jid_bare(user)))
			u.groups.v[u.groups.n++] = all.v[k];
	return u;
}

static int update_user(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *destroyed)
{
	if (mk_region_is_remote(user))
		return 0;
	const struct update u = update_of(i, st, user, destroyed);
	int r = take_back_others(&u);

	for (uint32_t k = 0; k < u.groups.n; k++)
		r = first_error(r, give_all(&u, u.groups.v[k].rooms));
	if (r < 0)
		mk_log(i, MK_WARN, "a user's group rooms could not be updated", "user=%s reason=%s",
			mk_jid_full(user), mk_strerror(-r));
	return r;
}

/* One user's full quota does not stop the others, but an outage does. */
static int update_users(struct mk_inst *i, struct mk_store *st, struct addresses users,
	const struct mk_jid *destroyed)
{
	int result = 0;

	for (uint32_t k = 0; k < users.n; k++) {
		MK_SCRATCH(st);
		struct mk_jid *user = NULL;
		int r = mk_jid_parsez(users.v[k], &user) == 0 ? update_user(i, st, user, destroyed) : 0;

		mk_jid_unref(&user);
		if (r < 0 && r != -MK_ELIMIT)
			return r;
		result = first_error(result, r);
	}
	return result;
}

int rooms_update(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	return update_user(i, st, user, NULL);
}

int rooms_update_all(struct mk_inst *i, struct mk_store *st, struct addresses users)
{
	return update_users(i, st, users, NULL);
}

/* As give() does for one user. -MK_EVERSION: the room can't do it for several. */
static int give_memberships(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *const *users, uint32_t n)
{
	MK_SCRATCH(st);
	struct mk_inst *giver;
	const struct mk_room_members_svc *muc = mk_service_get(i, "room-members", 1, &giver);
	enum mk_room_standing standings[MK_ROOM_MEMBERS_MAX];
	const struct mk_jid *strangers[MK_ROOM_MEMBERS_MAX];
	const struct mk_value *rows[MK_ROOM_MEMBERS_MAX];
	uint32_t count = 0;

	if (muc == NULL || muc->standings == NULL || muc->set_members == NULL)
		return -MK_EVERSION;
	int r = muc->standings(giver, st, room, users, n, standings);

	for (uint32_t k = 0; k < n && r == 0; k++)
		if (standings[k] == MK_ROOM_STRANGER) {
			strangers[count] = users[k];
			rows[count++] = record_row(st, users[k], room, GIVEN_MEMBERSHIP, NULL);
		}
	if (count != 0 && mk_insert_many(st, &given_table, rows, count) != MK_STORE_OK)
		return -MK_EAGAIN;
	return count != 0 ? muc->set_members(giver, st, room, strangers, count, true) : r;
}

typedef int some_fn(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *const *users, uint32_t n);

static int give_to_some(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *const *users, uint32_t n)
{
	int r = give_memberships(i, st, room, users, n);

	for (uint32_t k = 0; k < n && r == 0; k++)
		if (may_own(i, users[k]))
			r = update_user(i, st, users[k], NULL);
	return r;
}

/* Calls fn for up to MK_ROOM_MEMBERS_MAX users at a time. If the room has no place for all, or can't take
 * several, they are updated one by one. */
static int in_batches(struct mk_inst *i, struct mk_store *st, struct addresses all, const struct mk_jid *room,
	some_fn *fn)
{
	int result = 0;

	for (uint32_t first = 0; first < all.n; first += MK_ROOM_MEMBERS_MAX) {
		const struct addresses some = { all.v + first,
			all.n - first < MK_ROOM_MEMBERS_MAX ? all.n - first : MK_ROOM_MEMBERS_MAX };
		struct mk_jid *users[MK_ROOM_MEMBERS_MAX] = { 0 };
		uint32_t n = 0;

		for (uint32_t k = 0; k < some.n; k++)
			if (mk_jid_parsez(some.v[k], &users[n]) == 0 && !mk_region_is_remote(users[n]))
				n++;
			else
				mk_jid_unref(&users[n]);
		int r = n != 0 ? fn(i, st, room, (const struct mk_jid *const *)users, n) : 0;

		while (n > 0)
			mk_jid_unref(&users[--n]);
		if (r == -MK_ELIMIT || r == -MK_EVERSION)
			r = update_users(i, st, some, NULL);
		else if (r == -MK_ENOENT)
			r = 0;
		if (r < 0 && r != -MK_ELIMIT)
			return r;
		result = first_error(result, r);
	}
	return result;
}

/* A bookmark takes many writes, and is of no use before a login, which makes it. */
int rooms_give(struct mk_inst *i, struct mk_store *st, struct addresses users, const struct mk_jid *room)
{
	const int r = in_batches(i, st, users, room, give_to_some);

	if (r < 0 && r != -MK_ELIMIT)
		return r;
	return first_error(r, update_users(i, st, connected_among(i, st, users), NULL));
}

/* What a room's removal from a group takes from some users. */
struct taking {
	struct mk_inst *inst;
	struct mk_store *st;
	const struct mk_jid *room, *const *users;
	const struct mk_jid *members[MK_ROOM_MEMBERS_MAX], *with_more[MK_ROOM_MEMBERS_MAX];
	uint32_t members_n, with_more_n;
	int err;
};

static int find_given(void *taking, uint32_t k)
{
	struct taking *t = taking;
	MK_SCRATCH(t->st);
	const struct update u = update_of(t->inst, t->st, t->users[k], NULL);
	const struct mk_value owner[] = { mk_text(mk_jid_domain(u.user)), mk_text(mk_jid_local(u.user)) };
	struct mk_cursor c = { .table = &given_table, .partition = owner, .first_page = 100 };
	bool has_more = false;

	MK_EACH_ROW(row, t->st, &c) {
		const struct mk_str room = mk_value_str(&row->v[C_ROOM]);

		if (stays(&u, room))
			continue;
		if (t->room != NULL && mk_str_eq(room, mk_jid_bare(t->room)) &&
			row->v[C_WHAT].as.i == GIVEN_MEMBERSHIP)
			t->members[t->members_n++] = u.user;
		else
			has_more = true;
	}
	if (has_more)
		t->with_more[t->with_more_n++] = u.user;
	return c.status == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

static void note_failure(struct mk_store *, const struct mk_write *, uint32_t, enum mk_store_status s,
	void *taking)
{
	if (s != MK_STORE_OK)
		((struct taking *)taking)->err = -MK_EAGAIN;
}

static int forget_membership(void *taking, uint32_t k)
{
	struct taking *t = taking;
	const struct mk_value *key = record_row(t->st, t->members[k], t->room, GIVEN_MEMBERSHIP, NULL);

	mk_batch_later(t->st, &(struct mk_write){ MK_WRITE_DELETE, &given_table, key, MK_ANY }, 1,
		note_failure, t);
	return t->err;
}

/* As take_back() does for one user. */
static int take_memberships(struct taking *t)
{
	struct mk_inst *giver;
	const struct mk_room_members_svc *muc = mk_service_get(t->inst, "room-members", 1, &giver);
	enum mk_room_standing standings[MK_ROOM_MEMBERS_MAX];
	const struct mk_jid *leaving[MK_ROOM_MEMBERS_MAX];
	uint32_t n = 0;

	if (muc == NULL || muc->standings == NULL || muc->set_members == NULL)
		return -MK_EVERSION;
	int r = muc->standings(giver, t->st, t->room, t->members, t->members_n, standings);

	for (uint32_t k = 0; k < t->members_n && r == 0; k++)
		if (standings[k] == MK_ROOM_MEMBER)
			leaving[n++] = t->members[k];
	if (n != 0)
		r = muc->set_members(giver, t->st, t->room, leaving, n, false);
	if (r == 0 || r == -MK_ENOENT)
		r = mk_each_batched(t->st, t->members, t->members_n, forget_membership, t);
	return first_error(r, t->err);
}

static int take_from_some(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *const *users, uint32_t n)
{
	MK_SCRATCH(st);
	struct taking t = { i, st, room, users, .err = 0 };
	int r = mk_each_batched(st, users, n, find_given, &t);

	if (r == 0 && t.members_n != 0)
		r = take_memberships(&t);
	for (uint32_t k = 0; k < t.with_more_n && r == 0; k++) {
		MK_SCRATCH(st);

		r = update_user(i, st, t.with_more[k], NULL);
	}
	return r;
}

int rooms_take(struct mk_inst *i, struct mk_store *st, struct addresses users, const char *address)
{
	struct mk_jid *room = NULL;

	if (address != NULL)
		mk_jid_parsez(address, &room);
	const int r = in_batches(i, st, users, room, take_from_some);

	mk_jid_unref(&room);
	return r;
}

int rooms_take_back(struct mk_inst *i, struct mk_store *st, struct addresses users, const struct mk_jid *room)
{
	return update_users(i, st, users, room);
}

int rooms_check(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room)
{
	struct mk_inst *giver;
	const struct mk_room_members_svc *muc = mk_service_get(i, "room-members", 1, &giver);
	int r = muc != NULL ? muc->is_persistent(giver, st, room) : 0;

	return r < 0 ? r : r == 0 ? -MK_ENOENT : 0;
}

int rooms_has_given(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *user)
{
	const struct update u = { .inst = i, .st = st, .user = user };
	struct mk_row row;

	return read_record(&u, room, GIVEN_MEMBERSHIP, &row);
}

int rooms_forget_user(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_value owner[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	uint64_t n;

	return mk_delete_range(st, &given_table, owner, NULL, &n) > MK_STORE_NOTFOUND ? -MK_EAGAIN : 0;
}

/* The record of a bookmark stays, so that the user's next update takes the bookmark back. */
int rooms_forget_room(struct mk_store *st, const struct mk_jid *room, struct addresses users)
{
	for (uint32_t k = 0; k < users.n; k++)
		for (int what = GIVEN_COMPLETE; what < GIVEN_BOOKMARK; what++) {
			const struct mk_str name = { users.v[k], strcspn(users.v[k], "@") };
			const struct mk_value key[] = { mk_textz(name.p + name.n + 1), mk_text(name),
				mk_text(mk_jid_bare(room)), mk_int(what) };

			if (mk_delete(st, &given_table, key) > MK_STORE_NOTFOUND)
				return -MK_EAGAIN;
		}
	return 0;
}

/* Otherwise anybody could create a room of that name, and the group would join it. */
static int on_room_gone(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room)
{
	struct groups all = index_list(mk_store_arena(st), mk_claim_domain(room));
	const char *address = mk_jid_full(room);
	struct group g;

	for (uint32_t k = 0; k < all.n; k++) {
		if (!addresses_have(all.v[k].rooms, mk_jid_bare(room)) ||
		    !index_get(mk_store_arena(st), all.v[k].id, true, &g))
			continue;
		if (regions_change(i, st, &(struct change){ .kind = CHANGE_ROOM_DESTROYED, .id = g.id,
		                   .addresses = { &address, 1 } }) < 0)
			return -MK_EAGAIN;
		rooms_take_back(i, st, g.members, room);       /* it logs its failures */
	}
	return 0;
}

/* ---- a room has a new name or password ------------------------------------------------------- */

/* A room has one job at a time, so that its owner can't occupy the threads that logins wait for. */
struct renaming { struct renaming *next; struct mk_jid *room; bool is_outdated; };
static struct renaming *renamings;
static pthread_mutex_t renamings_lock = PTHREAD_MUTEX_INITIALIZER;

static struct renaming **find_renaming(const struct mk_jid *room)
{
	struct renaming **at = &renamings;

	while (*at != NULL && !mk_jid_eq((*at)->room, room))
		at = &(*at)->next;
	return at;
}

/* For a member who is not connected or in another region, and after a failure, her next login catches up. */
static void renaming_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct renaming *x = data;
	struct groups all = index_list(mk_store_arena(st), mk_claim_domain(x->room));
	struct group g;

	for (uint32_t k = 0; k < all.n; k++)
		if (addresses_have(all.v[k].rooms, mk_jid_bare(x->room)) &&
		    index_get(mk_store_arena(st), all.v[k].id, true, &g))
			rooms_update_all(i, st, connected_among(i, st, g.members));
}

static void on_room_described(struct mk_inst *i, const struct mk_jid *room);

static void renaming_done(struct mk_inst *i, void *data)
{
	struct renaming *x = data;

	pthread_mutex_lock(&renamings_lock);
	*find_renaming(x->room) = x->next;
	pthread_mutex_unlock(&renamings_lock);
	if (x->is_outdated)
		on_room_described(i, x->room);
	mk_jid_unref(&x->room);
	mk_free(x);
}

static void on_room_described(struct mk_inst *i, const struct mk_jid *room)
{
	struct renaming **at, *x = NULL;

	pthread_mutex_lock(&renamings_lock);
	at = find_renaming(room);
	if (*at != NULL) {
		(*at)->is_outdated = true;
	} else {
		*at = x = mk_alloc(sizeof *x);
		x->room = mk_jid_ref(room);
	}
	pthread_mutex_unlock(&renamings_lock);
	if (x != NULL)
		mk_job(i, renaming_work, renaming_done, x);
}

/* ---- the records move with an account, so that she still loses the rooms when she leaves ----- */

static int export_records(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	struct mk_portable *p)
{
	const struct mk_value owner[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_cursor c = { .table = &given_table, .partition = owner };

	MK_EACH_ROW(row, st, &c) {
		struct mk_elem *e = mk_elem_new(mk_store_arena(st), "given", MK_NS_PORTABLE_GROUPS);

		mk_elem_set_str(e, "jid", mk_value_str(&row->v[C_ROOM]));
		mk_elem_set_int(e, "id", row->v[C_WHAT].as.i);
		if (row->v[C_NAME].type != 0)
			mk_elem_set_str(e, "title", mk_value_str(&row->v[C_NAME]));
		mk_portable_put(p, e);
	}
	return mk_store_code(c.status);
}

static int import_record(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *e, struct mk_portable *p)
{
	struct mk_jid *room = NULL;
	int64_t what;

	if (mk_parse_int(mk_strz(mk_elem_attr(e, "id")), GIVEN_COMPLETE, GIVEN_PASSWORD, &what) < 0 ||
	    mk_jid_parse(mk_strz(mk_elem_attr(e, "jid")), &room) < 0)
		return -MK_EINVAL;
	const struct update u = { .st = st, .user = user };
	const int r = mk_portable_is_trial(p) ? 0
		: record(&u, room, (enum given)what, mk_elem_attr(e, "title"));

	mk_jid_unref(&room);
	mk_portable_took(p, 1);
	return r;
}

int rooms_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "given", MK_NS_PORTABLE_GROUPS, 0 }, { 0 } };
	static const struct mk_portable_svc records = { .size = sizeof records, .takes = takes,
		.what = "records of groups' rooms", .write = export_records, .read = import_record,
		.why_kept = "they end when the user leaves the group",
		.tables = "group_given" };
	static const struct mk_room_data_svc data = { sizeof data, on_room_gone };
	static const struct mk_room_description_svc description = { sizeof description, on_room_described };
	int r = mk_service_offer(i, "room-data", 1, &data);

	if (r == 0)
		r = mk_service_offer(i, "portable", 1, &records);
	return r < 0 ? r : mk_service_offer(i, "room-description", 1, &description);
}
