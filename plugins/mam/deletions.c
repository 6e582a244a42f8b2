/*
 * mam/deletions.c - deletions that finish by themselves, also after a restart
 *
 * A request is stored with its highest id, so repeating the purge never reaches later messages. A small one
 * is carried out at once. For the others each node has one job, which takes those of its own accounts and
 * rooms, and also applies their retention. Rows never change, so nodes need no lock.
 */
#include "history.h"

#include <meerkat/fair.h>
#include <meerkat/full.h>
#include <meerkat/move.h>
#include <meerkat/region.h>
#include <meerkat/svc/self-service.h>
#include <stdatomic.h>

#define PAUSE_FACTOR 9 /* searches for the copies of rooms take a tenth of the time at most */
#define RETRY_USEC (30 * INT64_C(1000000))
#define HOUR_USEC (3600 * INT64_C(1000000))
#define AT_ONCE 1000 /* messages that a request deletes before it answers */
#define CACHE "deletions"

enum { DOMAIN, USER, UNTIL, PEER, COLUMNS };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[USER] = { "user", MK_TEXT, MK_COL_PARTITION },
	[UNTIL] = { "last", MK_INT, MK_COL_SORT },
	[PEER] = { "peer", MK_TEXT, MK_COL_SORT },
	{ 0 },
};
const struct mk_table archive_deletions = {
	.size = sizeof archive_deletions,
	.version = 1,
	.name = "history_deletion",
	.columns = columns,
	.flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(0),
	.addresses = MK_ADDRESSES({ "peer", MK_ADDRESS_KEPT, "another user's unfinished deletion" }),
};

struct mk_jid *served_owner(struct mk_inst *i, struct mk_store *st, const struct mk_value *row)
{
	const struct owner o = { mk_value_str(&row[DOMAIN]), mk_value_str(&row[USER]) };
	struct mk_jid *j = NULL;

	if (instance_of(o) != i || mk_jid_parse(owner_address(mk_store_arena(st), o), &j) < 0)
		return NULL;
	/* While a room's plugin is off, its address would be taken for an account's. */
	if (!mk_str_eq(owner_of(j).user, o.user) || mk_region_is_remote(j))
		mk_jid_unref(&j);
	return j;
}

bool is_at_home(const struct mk_jid *owner)
{
	return mk_cluster_home(owner) == MK_CLUSTER_HERE && !mk_account_is_moving(owner);
}

/* Otherwise each later deletion would read all the emptied rows again. */
static int forget_days(struct mk_store *st, const struct mk_deletion *d)
{
	if (d->peer.n == 0 || d->is_dry_run)
		return 0;
	return mk_store_failure(days_delete_with(st, owner_of(d->owner), d->peer, d->until));
}

int deletion_run(struct mk_store *st, const struct mk_deletion *d, struct mk_deleted *out)
{
	const struct owner o = owner_of(d->owner);
	/* Our queued rows first: those of a peer may share their text. */
	int r = mk_store_code(see_appended(st, o));

	if (r == 0)
		r = mk_copies_delete(st, d, out);
	return r < 0 ? r : forget_days(st, d);
}

static struct mk_deletion deletion_of(const struct mk_jid *owner, const struct mk_value *row)
{
	return (struct mk_deletion){ .size = sizeof(struct mk_deletion),
		.reason = MK_DELETE_PURGED,
		.owner = owner,
		.peer = mk_value_str(&row[PEER]),
		.until = row[UNTIL].as.i };
}

static int finish(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_value *row)
{
	const struct mk_deletion d = deletion_of(owner, row);
	struct mk_deleted n = { 0 };
	int r = deletion_run(st, &d, &n);

	if (r < 0) {
		mk_log(i, MK_NOTICE, "a deletion was interrupted, and goes on later", "owner=%s",
			mk_jid_full(owner));
		return r;
	}
	mk_log(i, MK_INFO, "history deleted", "owner=%s messages=%llu copies=%llu", mk_jid_full(owner),
		(unsigned long long)n.archived, (unsigned long long)n.others);
	return mk_store_failure(mk_delete(st, &archive_deletions, row));
}

/* ---- requests ---- */

/* A message that is still on its way has an older id. It now gets a new one when it arrives. */
static void raise_order(struct mk_inst *, struct mk_entity *, const struct mk_jid *account, void *)
{
	order_note(account, mk_uid());
}

/* The purge of a room is never small, because it searches the inboxes of all accounts. */
static bool is_small(struct mk_store *st, struct owner o, struct mk_str peer, int64_t until)
{
	const struct box_range r = { .after = INT64_MIN,
		.before = until + 1,
		.with = peer,
		.limit = AT_ONCE + 1 };
	uint64_t n;

	return !owner_is_room(o) && box_count(st, o, &r, &n) == MK_STORE_OK && n <= AT_ONCE;
}

int deletion_request(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, struct mk_str peer,
	int64_t until)
{
	const struct owner o = owner_of(owner);
	struct mk_value row[COLUMNS] = { mk_text(o.domain), mk_text(o.user), mk_int(until), mk_text(peer) };
	const struct mk_range all = { .size = sizeof all };
	uint64_t unfinished = 0;
	int r = mk_store_failure(mk_count_rows(st, &archive_deletions, row, &all, &unfinished));

	if (r < 0 || unfinished >= DELETIONS_MAX)
		return r < 0 ? r : -MK_ELIMIT;
	if (until == INT64_MAX) {
		row[UNTIL].as.i = until = mk_deletion_now();
		if (!owner_is_room(o))
			mk_entity_post(i, owner, raise_order, NULL, NULL);
	}
	r = mk_store_code(mk_put(st, &archive_deletions, row, MK_ANY));
	if (r == 0 && unfinished == 0 && is_small(st, o, peer, until) && finish(i, st, owner, row) == 0)
		return 0;
	/* A replay after a crash could give a message an id above `until`. The purge repeats this write. */
	struct mk_jid *with = NULL;
	if (r == 0 && (peer.n == 0 || mk_jid_parse(peer, &with) == 0))
		mk_tombstone_purge(st, owner, with, until);
	mk_jid_unref(&with);
	mk_cluster_forget(i, CACHE, MK_STR_NONE);
	return r < 0 ? r : 1;
}

int deletions_each(struct mk_store *st, const struct mk_jid *owner,
	void (*fn)(void *arg, struct mk_str peer, int64_t until), void *arg)
{
	const struct owner o = owner_of(owner);
	const struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	struct mk_cursor c = { .table = &archive_deletions, .partition = partition };

	MK_EACH_ROW(row, st, &c)
		fn(arg, mk_value_str(&row->v[PEER]), row->v[UNTIL].as.i);
	return mk_store_code(c.status);
}

/* ---- the job ---- */

void deletions_expect(struct mk_inst *i)
{
	((struct mam *)mk_inst_data(i))->has_deletions = true;
}

static void on_request(struct mk_inst *i, struct mk_str)
{
	deletions_expect(i);
}

/* A lost node may have stored a request, and told nobody. */
static void on_node(struct mk_inst *i, enum mk_cluster_event what, int)
{
	if (what == MK_CLUSTER_LOST)
		deletions_expect(i);
}

/* Returns whether the room's purge is now one of `rooms`. Its archive does not wait for the search. */
static bool begin_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_value *row, struct room_purges *rooms)
{
	const struct mk_deletion d = deletion_of(room, row);
	uint64_t n = 0;
	const bool is_added = room_purge_archive(i, st, &d, &n) == 0 && rooms->n < ROOM_PURGES_MAX;

	if (n != 0)
		mk_log(i, MK_INFO, "history deleted", "owner=%s messages=%llu", mk_jid_full(room),
			(unsigned long long)n);
	if (is_added)
		room_purges_add(rooms, &d);
	return is_added;
}

/* Any owner can ask for a search, so a pause follows each, in which further requests gather. */
static bool finish_rooms(struct mk_inst *i, struct mk_store *st, struct room_purges *rooms)
{
	struct mam *m = mk_inst_data(i);
	const mk_usec began = mk_now_usec();

	if (began < m->search_due)
		return false;
	int r = mk_copies_purge_rooms(st, rooms->v, rooms->n);
	const mk_usec pause = r == 0 ? PAUSE_FACTOR * (mk_now_usec() - began) : RETRY_USEC;

	m->search_due = mk_now_usec() + (pause < HOUR_USEC ? pause : HOUR_USEC);
	for (const struct mk_deletion *d = rooms->v; r == 0 && d < rooms->v + rooms->n; d++) {
		MK_SCRATCH(st);
		const struct owner o = owner_of(d->owner);
		const struct mk_value key[] = { mk_text(o.domain), mk_text(o.user), mk_int(d->until),
			mk_text(d->peer) };

		if ((r = forget_days(st, d)) == 0)
			r = mk_store_failure(mk_delete(st, &archive_deletions, key));
	}
	if (r < 0)
		mk_log(i, MK_NOTICE, "a deletion was interrupted, and goes on later", "rooms=%zu", rooms->n);
	return r == 0;
}

void deletions_finish(struct mk_inst *i, struct mk_store *st)
{
	struct mam *m = mk_inst_data(i);
	struct mk_cursor c = { .table = &archive_deletions };
	struct room_purges rooms = { 0 };
	bool has_left = false, has_unserved = false;

	if (!atomic_exchange(&m->has_deletions, false) && mk_now_usec() < m->deletions_due)
		return;
	mk_reserve_begin();
	MK_EACH_ROW(row, st, &c) {
		struct mk_jid *owner = served_owner(i, st, row->v);

		if (owner == NULL)
			has_unserved = true; /* its domain or its rooms' plugin may come back */
		else if (!is_at_home(owner))
			has_left = true; /* it becomes ours if that node is lost */
		else if (owner_is_room(owner_of(owner)))
			has_left |= !begin_room(i, st, owner, row->v, &rooms);
		else
			has_left |= finish(i, st, owner, row->v) < 0;
		mk_jid_unref(&owner);
	}
	has_left |= rooms.n != 0 && !finish_rooms(i, st, &rooms);
	mk_reserve_end();
	room_purges_clear(&rooms);
	if (has_left || c.status != MK_STORE_OK)
		m->deletions_due = mk_now_usec() + RETRY_USEC;
	else
		m->deletions_due = has_unserved ? mk_now_usec() + HOUR_USEC : INT64_MAX;
}

static bool allows(struct mk_inst *i, uint32_t action)
{
	return action == MK_SELF_DELETION && ((const struct mam_conf *)mk_inst_conf(i))->user_deletion;
}

static void step(struct mk_inst *i, struct mk_store *st, void *mam)
{
	struct mam *m = mam;
	const mk_usec now = mk_now_usec();

	deletions_finish(i, st);
	if (now < m->retention_due || !allows(i, MK_SELF_DELETION))
		return;
	const bool sweeps_rooms = now >= m->sweep_due;
	if (retention_apply(i, st, sweeps_rooms) < 0)
		mk_log(i, MK_NOTICE, "messages that users' retention covers are left for the next hour",
			NULL);
	else if (sweeps_rooms)
		m->sweep_due = now + 24 * HOUR_USEC;
	m->retention_due = mk_now_usec() + HOUR_USEC;
}

static void step_done(struct mk_inst *, void *mam)
{
	((struct mam *)mam)->is_deleting = false;
}

static void start_step(struct mk_inst *i, void *mam)
{
	mk_job_for(i, NULL, step, step_done, mam);
}

void deletions_poll(struct mk_inst *i)
{
	struct mam *m = mk_inst_data(i);
	const mk_usec now = mk_now_usec();

	if (m->is_deleting)
		return;
	if (m->has_deletions || now >= m->deletions_due ||
		(now >= m->retention_due && allows(i, MK_SELF_DELETION))) {
		m->is_deleting = true;
		mk_worker_ask(i, 0, start_step, m);
	}
}

int deletions_start(struct mk_inst *i)
{
	static const struct mk_self_service_permit_svc permit = { sizeof permit, allows };
	int r = mk_service_offer(i, MK_SELF_SERVICE_PERMIT, 1, &permit);

	if (r == 0)
		r = mk_cluster_watch(i, on_node);
	return r < 0 ? r : mk_cluster_cache(i, CACHE, on_request);
}
