/*
 * mam/retention.c - the shorter retention that a user has set for her archive, a conversation or a room
 *
 * Only an hourly round reads the table, so a message costs nothing more. Unlike the site's retention
 * (keep.c), this is a purge of one archive, in which the other person's row takes over the text.
 */
#include "history.h"

#include <meerkat/full.h>
#include <meerkat/removal.h>
#include <meerkat/rights.h>

#define NS_RETENTION "urn:meerkat:portable:retention"

enum { DOMAIN, USER, PEER, DAYS, SINCE, COLUMNS };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[USER] = { "user", MK_TEXT, MK_COL_PARTITION },
	[PEER] = { "peer", MK_TEXT, MK_COL_SORT },
	[DAYS] = { "days", MK_INT, 0 },
	[SINCE] = { "since", MK_INT, 0 }, /* mk_uid */
	{ 0 },
};
const struct mk_table archive_retention = {
	.size = sizeof archive_retention,
	.version = 1,
	.name = "history_retention",
	.columns = columns,
	.flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(0),
	.addresses = MK_ADDRESSES({ "peer", MK_ADDRESS_KEPT, "another user's setting for her archive" }),
};

static int64_t last_expired(int64_t days)
{
	return mk_retention_uid(days * HISTORY_DAY_MS) - 1;
}

/* Whether the row is of a destroyed room, whose address may be another room's now: 1, 0 or -MK_EAGAIN. */
static int has_ended(struct mk_store *st, const struct mk_jid *owner, const struct mk_value *row)
{
	return owner_is_room(owner_of(owner)) ? mk_account_removed_since(st, owner, row[SINCE].as.i) : 0;
}

static int check_limit(struct mk_store *st, const struct mk_value *row)
{
	const struct mk_range all = { .size = sizeof all };
	struct mk_row old;
	uint64_t n = 0;
	int r = mk_store_failure(mk_count_rows(st, &archive_retention, row, &all, &n));

	if (r == 0 && n >= RETENTIONS_MAX)
		r = mk_store_code(mk_get(st, &archive_retention, row, &old));
	return r == -MK_ENOENT ? -MK_ELIMIT : r;
}

int retention_set(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, struct mk_str peer,
	int64_t days)
{
	const struct owner o = owner_of(owner);
	const struct mk_value row[COLUMNS] = { mk_text(o.domain), mk_text(o.user), mk_text(peer),
		mk_int(days), mk_int(mk_uid()) };

	if (days == 0)
		return mk_store_failure(mk_delete(st, &archive_retention, row));
	int r = owner_is_room(o) ? mk_removal_track(st, owner) : check_limit(st, row);
	if (r == 0)
		r = mk_store_code(mk_put(st, &archive_retention, row, MK_ANY));
	/* If this fails, the next round deletes the same messages. */
	if (r == 0 && last_expired(days) > 0)
		deletion_request(i, st, owner, peer, last_expired(days));
	return r;
}

int retention_each(struct mk_store *st, const struct mk_jid *owner,
	void (*fn)(void *arg, struct mk_str peer, int64_t days), void *arg)
{
	const struct owner o = owner_of(owner);
	const struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	struct mk_cursor c = { .table = &archive_retention, .partition = partition };

	MK_EACH_ROW(row, st, &c) {
		int r = has_ended(st, owner, row->v);

		if (r < 0)
			return r;
		if (r == 0)
			fn(arg, mk_value_str(&row->v[PEER]), row->v[DAYS].as.i);
	}
	return mk_store_code(c.status);
}

/* rooms is NULL unless this round also reaches the copies of their members. */
static int apply(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_value *key, struct room_purges *rooms)
{
	struct mk_deleted n = { 0 };
	struct mk_row row;
	/* A round can be long, and the user may have changed her mind since its page was read. */
	enum mk_store_status s = mk_get(st, &archive_retention, key, &row);

	if (s != MK_STORE_OK)
		return mk_store_failure(s);
	int r = has_ended(st, owner, row.v);
	if (r != 0)
		return r < 0 ? r : mk_store_failure(mk_delete(st, &archive_retention, key));
	struct mk_deletion d = { .size = sizeof d,
		.reason = MK_DELETE_PURGED,
		.owner = owner,
		.peer = mk_value_str(&row.v[PEER]),
		.until = last_expired(row.v[DAYS].as.i) };
	if (d.until <= 0)
		return 0;
	if (mk_deletion_is_of_room(&d)) {
		r = room_purge_archive(i, st, &d, &n.archived);
		if (r == 0 && rooms != NULL)
			room_purges_add(rooms, &d);
	} else {
		/* A purge stores tombstones, which an idle archive must not get every hour. */
		d.is_dry_run = true;
		if ((r = deletion_run(st, &d, &n)) < 0 || n.archived + n.others == 0)
			return r;
		d.is_dry_run = false;
		r = deletion_run(st, &d, &n);
	}
	mk_metric_add(i, EXPIRED, (int64_t)n.archived);
	return r;
}

static int sweep(struct mk_store *st, struct room_purges *rooms)
{
	const int r = mk_copies_purge_rooms(st, rooms->v, rooms->n);

	room_purges_clear(rooms);
	return r;
}

int retention_apply(struct mk_inst *i, struct mk_store *st, bool sweeps_rooms)
{
	struct mk_cursor c = { .table = &archive_retention };
	struct room_purges rooms = { 0 };
	bool has_failed = false;

	MK_EACH_ROW(row, st, &c) {
		if (!((const struct mam_conf *)mk_inst_conf(i))->user_deletion)
			break;
		struct mk_jid *owner = served_owner(i, st, row->v);

		mk_reserve_begin();
		has_failed |= owner != NULL && is_at_home(owner) &&
			apply(i, st, owner, row->v, sweeps_rooms ? &rooms : NULL) < 0;
		mk_reserve_end();
		mk_jid_unref(&owner);
		has_failed |= rooms.n == ROOM_PURGES_MAX && sweep(st, &rooms) < 0;
		/* People wait for those. */
		deletions_finish(i, st);
	}
	has_failed |= sweep(st, &rooms) < 0;
	return has_failed ? -MK_EAGAIN : mk_store_code(c.status);
}

/* ---- export and import ---- */

static void add_item(void *list, struct mk_str peer, int64_t days)
{
	struct mk_elem *item = mk_elem_add(list, "item", NS_RETENTION);

	if (peer.n != 0)
		mk_elem_set_str(item, "jid", peer);
	mk_elem_set_int(item, "days", days);
}

static int export_all(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	struct mk_portable *p)
{
	struct mk_elem *list = mk_elem_new(mk_store_arena(st), "retention", NS_RETENTION);
	const int r = retention_each(st, user, add_item, list);

	if (r == 0 && mk_elem_first(list) != NULL)
		mk_portable_put(p, list);
	return r;
}

/* The next round deletes what it covers. An existing account may have ended the retention since. */
static int import_one(struct mk_store *st, struct owner o, struct mk_str peer, int64_t days,
	struct mk_portable *p)
{
	const struct mk_value row[COLUMNS] = { mk_text(o.domain), mk_text(o.user), mk_text(peer),
		mk_int(days), mk_int(mk_uid()) };
	struct mk_row old;
	int r = 0;

	if (!mk_portable_is_new(p)) {
		r = mk_store_code(mk_get(st, &archive_retention, row, &old));
		if (r == -MK_ENOENT || (r == 0 && old.v[DAYS].as.i != days)) {
			mk_portable_left(p, 1, "they could delete newer messages; use 'mam retention-set'");
			return 0;
		}
	} else if (!mk_portable_is_trial(p) && (r = check_limit(st, row)) == 0) {
		r = mk_store_code(mk_put(st, &archive_retention, row, MK_ANY));
	}
	mk_portable_took(p, r == 0);
	return r;
}

static int import_all(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *list, struct mk_portable *p)
{
	const struct owner o = owner_of(user);
	int r = owner_is_room(o) && !mk_portable_is_trial(p) ? mk_removal_track(st, user) : 0;

	for (const struct mk_elem *e = mk_elem_first(list); e != NULL && r == 0; e = mk_elem_next(e)) {
		const char *address = mk_elem_attr(e, "jid");
		struct mk_jid *peer = NULL;
		int64_t days;

		if (mk_parse_int(mk_strz(mk_elem_attr(e, "days")), 1, DAYS_MAX, &days) < 0 ||
			(address != NULL && mk_jid_parsez(address, &peer) < 0))
			mk_portable_left(p, 1, "their days or addresses are invalid");
		else
			r = import_one(st, o, peer != NULL ? mk_jid_bare(peer) : MK_STR_NONE, days, p);
		mk_jid_unref(&peer);
	}
	return r;
}

static const struct mk_portable_takes takes[] = { { "retention", NS_RETENTION, 0 }, { 0 } };
const struct mk_portable_svc retention_portable = {
	.size = sizeof retention_portable,
	.what = "retentions",
	.takes = takes,
	.write = export_all,
	.read = import_all,
	.why_kept = "only 'mam retention-set' changes a retention here",
	.of_rooms = true,
	.write_room = export_all,
	.tables = "history_retention",
};
