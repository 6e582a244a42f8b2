/*
 * muc-light/change.c - whether a change is allowed, and what it leads to
 *
 * In a job. The room is read, changed and written; if somebody else has changed it meanwhile, all
 * of that is done again. To a requester who is not a member, the error says that the room does not
 * exist.
 */
#include "light.h"

#include <meerkat/retention.h>
#include <meerkat/address_state.h>
#include <meerkat/auth.h>
#include <meerkat/batched.h>
#include <meerkat/copies.h>
#include <meerkat/update.h>

#include <meerkat/svc/blocking.h>
#include <meerkat/svc/room-invitations.h>

void wish_clear(struct wish *w)
{
	mk_jid_unref(&w->room);
	mk_jid_unref(&w->by);
	affs_clear(&w->affs);
}

void outcome_clear(struct outcome *o)
{
	room_unref(&o->before);
	room_unref(&o->after);
	affs_clear(&o->changes);
}

static int refuse(struct outcome *o, uint16_t error, const char *why)
{
	o->error = error;
	o->why = why;
	return 0;
}

static struct aff_rules rules_of(const struct light_conf *c)
{
	return (struct aff_rules){ .equal = c->equal_occupants, .several_owners = c->allow_multiple_owners,
		.promotes = c->promote_on_last_owner_leave, .most = (uint32_t)c->max_occupants };
}

/* A version higher than before's, even if a node whose clock is ahead wrote that. */
static int64_t version_after(const struct room *before)
{
	int64_t version = mk_uid();

	return before != NULL && version <= before->version ? before->version + 1 : version;
}

static bool lacks_self_service(const struct light_conf *c, const struct wish *w)
{
	return !c->self_service && w->by != NULL && !w->is_by_backend;
}

/* ---- the limit on a user's rooms ----------------------------------------------------- */

/* At the service of the account's own domain. */
static int count_rooms(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct mk_jid *service = NULL;
	uint64_t n = 0;
	int err = 0;

	if (mk_claim_address(c->host, mk_jid_domain(account), &service) == 0)
		err = rooms_count(st, service, &account, 1, 0, &n);
	mk_jid_unref(&service);
	out->count = (int64_t)n;
	return err;
}

const struct mk_quota rooms_quota = { .size = sizeof rooms_quota, .name = "rooms", .what = "rooms",
	.count_setting = "rooms_per_user", .measure = count_rooms, .error = MK_ERR_BAD_REQUEST };

/* Whether each of n users, who may be of any domain, can be in one more room of that service. */
static int check_rooms(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *const *users, uint32_t n, bool *fits)
{
	int64_t limit = mk_quota_limit(i, &rooms_quota).count;
	uint64_t *counts = mk_arena_alloc(mk_store_arena(st), (n + 1) * sizeof *counts);
	int err = limit >= 0 ? rooms_count(st, room, users, n, (uint32_t)limit, counts) : 0;

	for (uint32_t k = 0; err == 0 && k < n; k++)
		fits[k] = mk_quota_fits(i, &rooms_quota, (struct mk_quota_amount){ (int64_t)counts[k], -1 },
				  1, 0) == 0;
	return err;
}

static int refuse_quota(struct mk_inst *i, struct mk_arena *a, struct outcome *o)
{
	return refuse(o, mk_quota_error(&rooms_quota),
		mk_quota_text(i, &rooms_quota, mk_arena_alloc(a, MK_QUOTA_TEXT)));
}

static int write_new(struct mk_store *st, void *room) { return room_write(st, NULL, room, MK_NEW); }

static void undo_new(struct mk_store *st, void *room) { room_write(st, room, NULL, MK_ANY); }

/* A user's requests to create rooms run at the homes of those rooms, so at the same time. */
static int store_new(struct mk_inst *i, struct mk_store *st, struct mk_arena *a, const struct wish *w,
	struct outcome *o)
{
	const struct mk_quota_write write = { .size = sizeof write, .count = 1, .write = write_new,
		.undo = undo_new, .arg = o->after };
	int err = mk_str_eq(mk_jid_domain(w->by), mk_claim_domain(w->room))
		? mk_quota_store(i, st, &rooms_quota, w->by, &write) : write_new(st, o->after);

	return err == -MK_ELIMIT ? refuse_quota(i, a, o) : err;
}

/* ---- who is not added ---------------------------------------------------------------- */

/* The users whom a change adds, or those whom it removes, in its order. */
struct users {
	struct mk_inst *inst;
	struct mk_store *st;
	const struct wish *wish;
	struct mk_jid *there; /* the requester's address in the room   */
	const struct mk_jid **v;
	bool *may_join;
	uint32_t n;
};

static struct users users_of(struct mk_inst *i, struct mk_store *st, const struct wish *w,
	const struct affs *changes, bool are_new)
{
	struct users u = { i, st, w, .v = mk_arena_alloc(mk_store_arena(st), (changes->n + 1) * sizeof *u.v),
		.may_join = mk_arena_alloc(mk_store_arena(st), changes->n + 1) };

	for (uint32_t k = 0; k < changes->n; k++)
		if ((are_new ? changes->v[k].was : changes->v[k].is) == AFF_NONE)
			u.v[u.n++] = changes->v[k].jid;
	return u;
}

static void drop_refused(const struct users *u, struct affs *changes)
{
	for (uint32_t k = changes->n, n = u->n; k-- > 0;)
		if (changes->v[k].was == AFF_NONE && !u->may_join[--n])
			affs_remove(changes, k);
}

/* Drops new members who have reached their limit of rooms. */
static int drop_full(struct mk_inst *i, struct mk_store *st, const struct wish *w, struct affs *changes)
{
	const struct users u = users_of(i, st, w, changes, true);
	const int err = check_rooms(i, st, w->room, u.v, u.n, u.may_join);

	if (err < 0)
		return err;
	for (uint32_t k = 0; k < u.n; k++)
		if (!u.may_join[k])
			mk_log(i, MK_NOTICE, "a user is in too many rooms, and is not added to another",
				"user=%s room=%s", mk_jid_full(u.v[k]), mk_jid_full(w->room));
	drop_refused(&u, changes);
	return 0;
}

static int ask_user(void *users, uint32_t k)
{
	const struct users *u = users;
	const struct wish *w = u->wish;
	int may = mk_blocking_check(u->inst, u->st, u->v[k], w->by, MK_BLOCKING_MESSAGE_IN);

	if (may == 1)
		may = mk_blocking_check(u->inst, u->st, u->v[k], u->there, MK_BLOCKING_MESSAGE_IN);
	if (may == 1)
		may = mk_member_guard_check(u->inst, u->st,
			&(struct mk_room_addition){ .size = sizeof(struct mk_room_addition),
				.room = w->room,
				.by = w->by,
				.user = u->v[k] });
	u->may_join[k] = may > 0;
	return may;
}

/* Those whose own block list (XEP-0191) has the one who adds them, or what he would be in the room; and
 * those for whom a guard, such as antispam, refuses him. */
static int drop_blocking(struct mk_inst *i, struct mk_store *st, const struct wish *w, struct affs *changes)
{
	struct users u = users_of(i, st, w, changes, true);

	if (w->by == NULL || mk_jid_with_resource(w->room, mk_jid_bare(w->by), &u.there) < 0)
		return 0;
	const int err = mk_each_batched(st, u.v, u.n, ask_user, &u);

	if (err == 0)
		drop_refused(&u, changes);
	mk_jid_unref(&u.there);
	return err;
}

/* Silently drops users who must not be added. */
static int drop_unwilling(struct mk_inst *i, struct mk_store *st, const struct wish *w,
	struct affs *changes)
{
	const struct light_conf *c = mk_inst_conf(i);
	int err = c->blocking ? blocked_drop(st, w->room, w->by, changes) : 0;

	if (err == 0)
		err = drop_blocking(i, st, w, changes);
	return err < 0 ? err : drop_full(i, st, w, changes);
}

/* ---- a new room ---------------------------------------------------------------------- */

/* Adds the creator as an owner, unless somebody else is to be the only one. */
static void add_creator(const struct light_conf *c, const struct wish *w, struct affs *changes)
{
	bool is_owned = false;

	for (uint32_t k = 0; k < changes->n; k++)
		is_owned |= changes->v[k].is == AFF_OWNER;
	affs_add(changes, w->by, c->equal_occupants || (is_owned && !c->allow_multiple_owners) ? AFF_MEMBER
		: AFF_OWNER, 0);
	affs_sort(changes);
}

static int create(struct mk_inst *i, struct mk_store *st, struct mk_arena *a, const struct wish *w,
	struct outcome *o)
{
	static const struct affs nobody = { 0 };
	const struct light_conf *c = mk_inst_conf(i);
	const struct aff_rules rules = rules_of(c);
	struct affs after = { 0 };
	int64_t version = version_after(NULL);
	const char *why = affs_compare(&nobody, &o->changes);
	bool fits = false;
	int err;

	if (why == NULL && affs_find(&o->changes, w->by) != NULL)
		why = "The creator is in the room anyway";
	if (why == NULL && w->config != NULL)
		why = config_check(config_fields(&c->fields), a, w->config);
	if (why != NULL)
		return refuse(o, MK_ERR_BAD_REQUEST, why);
	err = mk_room_check_address(i, st, w->room);
	if (err < 0)
		return err == -MK_EPERM ? refuse(o, MK_ERR_RESOURCE_CONSTRAINT, MK_ROOM_IN_DOUBT_TEXT) : err;
	err = check_rooms(i, st, w->room, (const struct mk_jid *[]){ w->by }, 1, &fits);
	if (err < 0 || !fits)
		return err < 0 ? err : refuse_quota(i, a, o);
	err = drop_unwilling(i, st, w, &o->changes);
	if (err < 0)
		return err;
	if (w->must_add && o->changes.n != w->affs.n)
		return refuse(o, MK_ERR_BAD_REQUEST,
			"A member is in too many rooms, or has blocked this one or its owner");
	add_creator(c, w, &o->changes);
	why = affs_settle(&nobody, &o->changes, &rules, version, &after);
	if (why != NULL) {
		affs_clear(&after);
		return refuse(o, MK_ERR_BAD_REQUEST, why);
	}
	o->after = room_new(w->room, version, config_merge(a, NULL, w->config), &after);
	return 0;
}

/* ---- a room that there is ------------------------------------------------------------ */

static int configure(struct mk_inst *i, struct mk_arena *a, const struct wish *w, enum aff by,
	struct outcome *o)
{
	const struct light_conf *c = mk_inst_conf(i);
	const struct mk_conf_map *fields = config_fields(&c->fields);
	const struct mk_elem *only = mk_elem_first(w->config);
	bool is_subject = only != NULL && mk_elem_next(only) == NULL &&
		mk_streq(mk_elem_name(only), "subject");
	const char *why = config_check(fields, a, w->config);
	struct affs same;

	if (only == NULL)
		return refuse(o, MK_ERR_BAD_REQUEST, "There is nothing to set");
	if (by != AFF_OWNER && !is_subject && !config_allows(fields, o->before->config,
			MEANS_ALL_CAN_CONFIGURE, c->all_can_configure))
		return refuse(o, MK_ERR_NOT_ALLOWED, NULL);
	if (why != NULL)
		return refuse(o, MK_ERR_BAD_REQUEST, why);
	affs_copy(&same, &o->before->occupants);
	o->after = room_new(w->room, version_after(o->before),
		config_merge(a, o->before->config, w->config), &same);
	return 0;
}

/* A member may leave, and add others as members if all can. */
static bool may_change(const struct wish *w, const struct affs *changes, bool all_can_invite)
{
	for (uint32_t k = 0; k < changes->n; k++) {
		const struct occupant *c = &changes->v[k];
		bool leaves = c->is == AFF_NONE && mk_jid_eq(c->jid, w->by);
		bool adds = c->is == AFF_MEMBER && c->was == AFF_NONE;
		if (!leaves && !(adds && all_can_invite))
			return false;
	}
	return true;
}

static bool adds_somebody(const struct affs *changes)
{
	for (uint32_t k = 0; k < changes->n; k++)
		if (changes->v[k].was == AFF_NONE && changes->v[k].is != AFF_NONE)
			return true;
	return false;
}

static int affiliate(struct mk_inst *i, struct mk_store *st, const struct wish *w, enum aff by,
	struct outcome *o)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct aff_rules rules = rules_of(c);
	const struct affs *now = &o->before->occupants;
	int64_t version = version_after(o->before);
	struct affs after = { 0 };
	const char *why = affs_compare(now, &o->changes);
	int err;

	if (by != AFF_OWNER && !may_change(w, &o->changes, config_allows(config_fields(&c->fields),
			o->before->config, MEANS_ALL_CAN_INVITE, c->all_can_invite)))
		return refuse(o, MK_ERR_NOT_ALLOWED, NULL);
	if (why == NULL && o->changes.n == 0)
		why = "The request would change nothing";
	if (why != NULL)
		return refuse(o, MK_ERR_BAD_REQUEST, why);
	if (lacks_self_service(c, w) && adds_somebody(&o->changes))
		return refuse(o, MK_ERR_NOT_ALLOWED, "Users can't add people here");
	err = drop_unwilling(i, st, w, &o->changes);
	if (err < 0)
		return err;
	if (w->must_add && o->changes.n == 0)
		return refuse(o, MK_ERR_BAD_REQUEST,
			"The user is in too many rooms, or has blocked this one");
	rules.promotes |= w->by == NULL;       /* an account that is removed goes in any case */
	why = affs_settle(now, &o->changes, &rules, version, &after);
	if (why != NULL)
		refuse(o, MK_ERR_BAD_REQUEST, why);
	else if (o->changes.n == 0)
		o->after = room_ref(o->before);
	else if (after.n != 0)
		o->after = room_new(w->room, version, o->before->config, &after);
	affs_clear(&after);
	return 0;
}

static int destroy(enum aff by, struct outcome *o)
{
	return by == AFF_OWNER ? 0 : refuse(o, MK_ERR_NOT_ALLOWED, NULL);
}

/* ---- all of them --------------------------------------------------------------------- */

static int note_departure(void *users, uint32_t k)
{
	const struct users *u = users;

	if (mk_address_has_owner(u->st, u->v[k]) != 0)
		mk_copies_member_left(u->wish->room, u->v[k]);
	return 0;
}

static int attempt(struct mk_inst *i, struct mk_store *st, struct mk_arena *a, const struct wish *w,
	struct outcome *o)
{
	enum aff by = AFF_OWNER;
	uint64_t row;
	int err = room_read(st, w->room, &o->before, &row);

	if (err < 0)
		return err;
	affs_copy(&o->changes, &w->affs);
	if (w->what != CREATE && w->by != NULL)
		by = o->before != NULL ? affs_of(&o->before->occupants, w->by) : AFF_NONE;
	if (w->what == CREATE && lacks_self_service(mk_inst_conf(i), w))
		err = refuse(o, MK_ERR_NOT_ALLOWED, "Users can't create rooms here");
	else if (w->what == CREATE)
		err = o->before == NULL ? create(i, st, a, w, o)
			: refuse(o, MK_ERR_CONFLICT, "A room has this address already");
	else if (o->before == NULL || by == AFF_NONE)
		err = refuse(o, MK_ERR_ITEM_NOT_FOUND, NULL);
	else if (w->what == CONFIGURE)
		err = configure(i, a, w, by, o);
	else if (w->what == AFFILIATE)
		err = affiliate(i, st, w, by, o);
	else
		err = destroy(by, o);
	if (err < 0 || o->error != 0 || o->after == o->before)
		return err;
	/* A new room must not inherit the archive of an earlier one with that name. */
	if (o->before == NULL && (err = archive_erase(i, st, w->room)) < 0)
		return err;
	if (o->after == NULL && (err = mk_tombstone_purge(st, w->room, NULL, INT64_MAX)) < 0)
		return err;
	err = o->before == NULL ? store_new(i, st, a, w, o) : room_write(st, o->before, o->after, row);
	if (err == 0 && o->after != NULL) {
		struct users gone = users_of(i, st, w, &o->changes, false);

		mk_each_batched(st, gone.v, gone.n, note_departure, &gone);
	}
	if (err == 0 && o->after == NULL && archive_erase(i, st, w->room) < 0)
		mk_log(i, MK_WARN, "the archive of a room that is gone could not be removed", "room=%s",
			mk_jid_full(w->room));
	return err;
}

int change_make(struct mk_inst *i, struct mk_store *st, struct mk_arena *a, const struct wish *w,
	struct outcome *o)
{
	int err = -MK_ECONFLICT;

	if (mk_claim_domain(w->room).n == 0)
		return -MK_EAGAIN;     /* the domain is gone, and its rows          */
	MK_UPDATE(&occupant_table, mk_jid_bare(w->room), MK_STR_NONE, err == -MK_ECONFLICT) {
		*o = (struct outcome){ 0 };
		err = attempt(i, st, a, w, o);
		if (err < 0)
			outcome_clear(o);
	}
	if (err == 0 && o->error == 0 && o->before == NULL)
		mk_metric_add(i, CREATED, 1);
	return err == -MK_ECONFLICT ? -MK_EAGAIN : err;
}
