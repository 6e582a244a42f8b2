/*
 * muc/ownerless.c - tells the operator of stored rooms without an owner, in jobs
 */
#include "tables.h"

#include <meerkat/check.h>
#include <meerkat/cursor.h>
#include <meerkat/removal.h>

#define NAME_AN_OWNER "name a new one with `meerkatctl muc affiliation ROOM USER owner`"

enum { OWNERLESS_NAMED = 20 };

/* The owners of the room with this key, and of the rooms that follow it in its domain. */
static enum mk_store_status read_owners(struct mk_store *st, const struct mk_value *key, uint32_t limit,
	struct mk_rows *out)
{
	const struct mk_value first[] = { key[R_ROOM], mk_textz("") };
	const struct mk_value equals[A_COLUMNS] = { [A_AFFILIATION] = mk_int(AFFIL_OWNER) };
	const struct mk_range r = { .size = sizeof r, .after = first, .equals = equals, .limit = limit };

	return mk_query(st, &affil_table, &key[R_DOMAIN], &r, out);
}

static bool is_of_room(const struct mk_row *affiliation, const struct mk_value *key)
{
	return mk_str_eq(mk_value_str(&affiliation->v[A_ROOM]), mk_value_str(&key[R_ROOM]));
}

static bool has_owner_among(const struct mk_rows *owners, const struct mk_value *key)
{
	for (uint32_t k = 0; k < owners->n; k++)
		if (is_of_room(&owners->row[k], key))
			return true;
	return false;
}

static bool is_checked(struct mk_inst *i, struct mk_check *c, struct mk_str name)
{
	struct mk_jid *domain = NULL;
	bool is = mk_jid_parse(name, &domain) == 0 && mk_streq(mk_domain_type(domain), mk_inst_type(i)) &&
		mk_check_covers(c, mk_jid_full(domain));

	mk_jid_unref(&domain);
	return is;
}

/* Nobody can enter a members-only room without members. `setup` makes one before there are accounts. */
static bool is_unused(struct mk_store *st, const struct mk_value *room)
{
	const struct mk_value first[] = { room[R_ROOM], mk_textz("") };
	const struct mk_range r = { .size = sizeof r, .after = first, .limit = 1 };
	struct mk_rows rows;

	return room[R_is_members_only].as.i != 0 &&
		mk_query(st, &affil_table, &room[R_DOMAIN], &r, &rows) == MK_STORE_OK &&
		(rows.n == 0 || !is_of_room(rows.row, room));
}

/* Adds to *found, and reports the first ones. False: storage has failed. */
static bool report_ownerless(struct mk_inst *i, struct mk_check *c, struct mk_store *st,
	const struct mk_rows *rooms, unsigned *found)
{
	struct mk_rows owners = { 0 };

	for (uint32_t k = 0; k < rooms->n && *found <= OWNERLESS_NAMED; k++) {
		const struct mk_value *v = rooms->row[k].v;

		if (has_owner_among(&owners, v) || !is_checked(i, c, mk_value_str(&v[R_DOMAIN])))
			continue;
		if (read_owners(st, v, 100, &owners) != MK_STORE_OK)
			return false;
		if (has_owner_among(&owners, v) || is_unused(st, v))
			continue;
		mk_check_report(c, MK_CHECK_WARNING, "muc", value_copy(st, &v[R_ROOM]), NAME_AN_OWNER,
			"has no owner%s", ++*found > OWNERLESS_NAMED ? "; no further rooms were read" : "");
	}
	return true;
}

void store_check_owners(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	const struct muc_conf *conf = mk_inst_conf(i);
	struct mk_cursor rooms = { .table = &room_table,
		.until = mk_now_usec() + 1000 * mk_check_timeout_ms(c) };
	unsigned found = 0;
	bool is_read = true;

	/* The admins own every room. Reading all rooms is too much for the run of every few minutes. */
	if (conf->admins.n != 0 || !mk_check_may_probe(c))
		return;
	MK_EACH_PAGE(page, st, &rooms)
		if (!(is_read = report_ownerless(i, c, st, page, &found)) || found > OWNERLESS_NAMED)
			break;
	if (!is_read || rooms.status != MK_STORE_OK)
		mk_check_report(c, MK_CHECK_SKIPPED, "muc", mk_inst_type(i), NULL,
			"not all rooms were checked for an owner, because %s",
			rooms.has_timed_out ? "that takes longer than check.timeout" : "storage has failed");
}

void warn_if_last_owner(struct mk_inst *i, struct mk_store *st, const struct mk_value *v)
{
	struct mk_str room = mk_value_str(&v[A_ROOM]);
	struct mk_rows owners;

	if (v[A_AFFILIATION].as.i != AFFIL_OWNER || read_owners(st, v, 2, &owners) != MK_STORE_OK ||
		(owners.n == 2 && is_of_room(&owners.row[1], v)))
		return;
	mk_log(i, MK_WARN, "a removed account was a room's only owner; " NAME_AN_OWNER, "room=%.*s",
		(int)room.n, room.p);
	mk_removal_warn(mk_arena_printf(mk_store_arena(st), "%.*s has lost its only owner; " NAME_AN_OWNER,
		(int)room.n, room.p));
}
