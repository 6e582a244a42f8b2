/*
 * muc-light/portable.c - import and export of rooms and users' block lists
 *
 * A room is represented as the request that would create it. No notifications are sent: its members
 * were in it already.
 */
#include "light.h"

#include <meerkat/retention.h>
#include <meerkat/svc/portable.h>

static int find(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, struct mk_portable *p)
{
	struct room *r;
	int err = room_read(st, room, &r, NULL);

	if (err < 0)
		return err;
	if (r != NULL) {
		room_unref(&r);
		return 1;
	}
	err = mk_room_check_address(i, st, room);
	return err < 0 || mk_portable_is_trial(p) ? err : archive_erase(i, st, room);
}

static int discard(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, struct mk_portable *p)
{
	struct room *r = NULL;
	uint64_t row;

	if (mk_portable_is_trial(p))
		return 0;
	int err = room_read(st, room, &r, &row);

	if (err == 0 && r != NULL && (err = room_write(st, r, NULL, row)) == 0)
		room_changed(i, room, mk_uid());
	room_unref(&r);
	return err == 0 ? archive_erase(i, st, room) : err == -MK_ECONFLICT ? -MK_EAGAIN : err;
}

/* Each field that can be set, on top of what is stored (or NULL). */
static struct mk_elem *configured(struct mk_inst *i, struct mk_arena *a, struct mk_elem *stored,
	const struct mk_elem *wish, struct mk_portable *p)
{
	const struct light_conf *c = mk_inst_conf(i);
	const struct mk_elem *e = wish != NULL ? mk_elem_first(wish) : NULL;

	for (; e != NULL; e = mk_elem_next(e)) {
		struct mk_elem *one = mk_elem_new(a, "configuration", NS_CONFIG);
		mk_elem_add_copy(one, e);
		const char *why = config_check(config_fields(&c->fields), a, one);
		if (why == NULL)
			stored = config_merge(a, stored, one);
		mk_portable_took(p, why == NULL);
		mk_portable_left(p, why != NULL, "the service has no such field, or none with this value");
	}
	return stored;
}

/* Adds the imported members to l. Those already in it keep their entry. */
static void add_people(struct affs *l, const struct mk_elem *wish, int64_t version, struct mk_portable *p)
{
	const struct mk_elem *e = wish != NULL ? mk_elem_first(wish) : NULL;

	for (; e != NULL; e = mk_elem_next(e)) {
		struct mk_jid *who = NULL;
		struct occupant *there;
		enum aff is;
		if (mk_jid_parse(mk_elem_text(e), &who) < 0 || mk_jid_local(who).n == 0 ||
		    !mk_jid_is_bare(who) || !aff_parse(mk_strz(mk_elem_attr(e, "affiliation")), &is) ||
		    is == AFF_NONE) {
			mk_portable_left(p, 1, "they are no members");
		} else {
			there = affs_find(l, who);
			if (there != NULL)
				there->is = (uint8_t)is;
			else
				affs_add(l, who, is, version);
			affs_sort(l);
			mk_portable_took(p, 1);
		}
		mk_jid_unref(&who);
	}
}

static int make(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, const struct mk_elem *all,
	struct mk_portable *p)
{
	const struct mk_elem *wish = mk_elem_child(all, "query", NS_CREATE);
	struct room *before = NULL, *after;
	struct affs people = { 0 };
	struct mk_elem *config;
	int64_t version = mk_uid();
	uint64_t row;
	int err = room_read(st, room, &before, &row);

	if (err < 0)
		return err;
	if (before != NULL) {
		affs_copy(&people, &before->occupants);
		if (version <= before->version)
			version = before->version + 1;
	}
	if (wish != NULL)
		add_people(&people, mk_elem_child(wish, "occupants", NULL), version, p);
	config = configured(i, mk_store_arena(st), before != NULL ? before->config : NULL,
		wish != NULL ? mk_elem_child(wish, "configuration", NULL) : NULL, p);
	/* A room ends with its last member. */
	err = people.n == 0 ? -MK_EINVAL : 0;
	after = room_new(room, version, config, &people);
	if (err == 0 && !mk_portable_is_trial(p)) {
		err = room_write(st, before, after, row);
		err = err == -MK_ECONFLICT ? -MK_EAGAIN : err;
		if (err == 0)
			room_changed(i, room, version);
	}
	room_unref(&before);
	room_unref(&after);
	return err;
}

static int write_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	struct mk_portable *p)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct mk_elem *query = mk_elem_new(mk_store_arena(st), "query", NS_CREATE), *people;
	struct room *r = NULL;
	int err = room_read(st, room, &r, NULL);

	if (err < 0 || r == NULL)
		return err;
	config_write(config_fields(&c->fields), r->config, mk_elem_add(query, "configuration", NULL));
	people = mk_elem_add(query, "occupants", NULL);
	for (uint32_t k = 0; k < r->occupants.n; k++)
		mk_elem_set(mk_elem_add_text(people, "user", NULL, mk_jid_bare(r->occupants.v[k].jid)),
			"affiliation", aff_name((enum aff)r->occupants.v[k].is));
	mk_portable_put(p, query);
	room_unref(&r);
	return 0;
}

/* stored without the fields of gone, which so have their defaults again. Both may be NULL. */
static struct mk_elem *without_fields(struct mk_arena *a, const struct mk_elem *stored,
	const struct mk_elem *gone, struct mk_portable *p)
{
	struct mk_elem *config = config_merge(a, stored, NULL), *field;

	for (const struct mk_elem *e = gone != NULL ? mk_elem_first(gone) : NULL; e != NULL;
	     e = mk_elem_next(e)) {
		if ((field = mk_elem_child(config, mk_elem_name(e), NULL)) != NULL)
			mk_elem_remove(config, field);
		mk_portable_took(p, 1);
	}
	return config;
}

static int remove_gone(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_elem *gone, struct mk_portable *p)
{
	const struct mk_elem *list = mk_elem_child(gone, "occupants", NULL);
	struct room *before = NULL, *after;
	struct affs people = { 0 };
	uint64_t row;
	int err = room_read(st, room, &before, &row);

	if (err < 0 || before == NULL)
		return err;
	affs_copy(&people, &before->occupants);
	for (const struct mk_elem *e = list != NULL ? mk_elem_first(list) : NULL; e != NULL;
	     e = mk_elem_next(e)) {
		uint32_t k = 0;
		while (k < people.n && !mk_str_eq(mk_jid_bare(people.v[k].jid), mk_elem_text(e)))
			k++;
		mk_portable_left(p, k < people.n && people.n == 1,
			"a room keeps its last member; repeat --sync if it has a new one");
		if (k < people.n && people.n > 1) {
			affs_remove(&people, k);
			mk_portable_took(p, 1);
		}
	}
	int64_t version = mk_uid();
	if (version <= before->version)
		version = before->version + 1;
	after = room_new(room, version, without_fields(mk_store_arena(st), before->config,
		mk_elem_child(gone, "configuration", NULL), p), &people);
	err = mk_portable_is_trial(p) ? 0 : room_write(st, before, after, row);
	if (err == 0 && !mk_portable_is_trial(p))
		room_changed(i, room, after->version);
	room_unref(&before);
	room_unref(&after);
	return err == -MK_ECONFLICT ? -MK_EAGAIN : err;
}

/* ---- whom an account blocks at the service of its domain ---------------------------------------- */

static int write_blocked(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_portable *p)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct mk_elem *query = mk_elem_new(mk_store_arena(st), "query", NS_BLOCKING);
	struct mk_jid *service = NULL;
	int err = mk_claim_address(c->host, mk_jid_domain(user), &service) == 0
		? blocked_list(st, service, user, query) : 0;

	if (err == 0 && mk_elem_first(query) != NULL)
		mk_portable_put(p, query);
	mk_jid_unref(&service);
	return err;
}

static int read_blocked(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *query, struct mk_portable *p)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct blocked_counts n = { 0 };
	struct mk_jid *service = NULL;
	int err = mk_claim_address(c->host, mk_jid_domain(user), &service);

	if (err == 0)
		err = blocked_add(st, service, user, query, mk_portable_is_trial(p), &n);
	mk_portable_took(p, n.listed);
	mk_portable_left(p, n.invalid, "they deny no room and no user");
	mk_portable_left(p, n.surplus, "the account's list is full");
	mk_jid_unref(&service);
	return err;
}

static int remove_blocked(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *query, struct mk_portable *p)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct mk_jid *service = NULL;
	int err = mk_claim_address(c->host, mk_jid_domain(user), &service);

	for (const struct mk_elem *e = mk_elem_first(query); e != NULL && err == 0; e = mk_elem_next(e)) {
		err = mk_portable_is_trial(p) ? 0 : blocked_remove(st, service, user, e);
		mk_portable_took(p, 1);
	}
	mk_jid_unref(&service);
	return err;
}

int portable_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "query", NS_CREATE, 0 }, { 0 } };
	static const struct mk_portable_svc svc = { .size = sizeof svc,
		.what = "settings and people of rooms", .takes = takes, .find = find, .make = make,
		.write_room = write_room, .remove = remove_gone, .each_address = rooms_each,
		.discard = discard,
		.tables = "muc_light_room muc_light_occupant" };
	static const struct mk_portable_takes blocked[] = { { "query", NS_BLOCKING, 1 }, { 0 } };
	static const struct mk_portable_svc of_blocked = { .size = sizeof of_blocked,
		.what = "blocks of MUC Light", .takes = blocked, .write = write_blocked,
		.read = read_blocked, .remove = remove_blocked,
		.tables = "muc_light_blocked:address" };
	int err = mk_service_offer(i, "portable", 1, &svc);

	return err < 0 ? err : mk_service_offer(i, "portable", 1, &of_blocked);
}
