/*
 * mam/keep.c - old messages go: by age, and by a user's quota
 *
 * A round of walks, a step at a time (mk_every, so in a job, never two at once), that
 * begins again PAUSE_MS after it came to the end, or when a limit changes. What is too old goes by mk_expire,
 * which drops partitions where the backend has some: first what is found by search, then
 * the messages and what is noted of their number, then the days on which there are none any
 * more. For quotas and room_retention all owners are walked over. Rows go in batches, oldest first, so that
 * an archive has no holes. What goes because of one user's quota the other's row takes over;
 * what goes by age is as old in both. Before all that, the senders of unread messages are told.
 */
#include "moved.h"

#include <meerkat/full.h>

#define OWNERS   200                   /* in a step                             */
#define DROPS    20000                 /* deletions in a step                   */
#define UNREAD_USEC 2000000            /* of a step                             */
#define PAUSE_MS (60 * 60 * 1000)
/* 2024. This server has made no older id, but the numbers of other servers look like older ones. */
#define FIRST_ID_MS INT64_C(1704067200000)

enum phase { UNREAD, TEXT, BOX, RUNS, MOVED, OLD_IDS, DAYS, COPIES, QUOTA, END };

#define PLACE 4                        /* values of a place, at most            */
struct keep {
	enum phase phase;
	int64_t before;                /* ids of the round that are too old     */
	int64_t days_done;             /* the day before which none are left    */
	mk_usec next;                  /* when the next round begins            */
	int64_t limits[5];             /* the settings when the last one began  */
	/* Where the walk stands: n values, of texts copies; 0: it begins. */
	struct mk_value place[PLACE];
	uint32_t n;
};

struct keep *keep_new(void) { return mk_alloc(sizeof(struct keep)); }

static void place_clear(struct keep *k)
{
	for (uint32_t i = 0; i < k->n; i++)
		if (k->place[i].type == MK_TEXT)
			mk_free((void *)(uintptr_t)k->place[i].as.b.p);
	k->n = 0;
}

static void place_set(struct keep *k, const struct mk_value *v, uint32_t n)
{
	if (v == k->place)
		return;
	place_clear(k);
	for (uint32_t i = 0; i < n; i++) {
		struct mk_str s = mk_value_str(&v[i]);
		k->place[i] = v[i];
		if (v[i].type == MK_TEXT)
			k->place[i].as.b.p = mk_strndup(s.p, s.n);
	}
	k->n = n;
}

static const struct mk_value *place_get(const struct keep *k)
{
	return k->n != 0 ? k->place : NULL;
}

void keep_free(struct keep **k)
{
	if (*k == NULL)
		return;
	place_clear(*k);
	mk_free(*k);
	*k = NULL;
}

/* The settings are a host type's; rows are there of all. */
static bool is_ours(void *arg, struct mk_str domain)
{
	const struct mk_inst *i = arg;
	const char *type;
	struct mk_jid *j;

	if (mk_jid_parse(domain, &j) < 0)
		return false;
	type = mk_domain_type(j);
	mk_jid_unref(&j);
	return type != NULL && strcmp(type, mk_inst_type(i)) == 0 && !mk_domain_keeps_all(domain);
}

/* ---- quotas ------------------------------------------------------------------------- */

struct dropping {
	struct mk_inst *inst;
	struct mk_store *st;
	struct owner owner;
	uint32_t *left;                /* deletions of this step                */
	enum mk_store_status status;
	enum mam_metric reason;
};

static bool drop(void *arg, struct box_page *part)
{
	struct dropping *d = arg;

	/* The note outlasts a change of room_retention. A full backend takes none, but must still delete. */
	if (d->reason == EXPIRED && part->n != 0)
		purged_note(d->st, d->owner, part->e[part->n - 1].id);
	if ((d->status = box_delete(d->st, d->owner, part->e, part->n)) != MK_STORE_OK)
		return false;
	mk_metric_add(d->inst, d->reason, part->n);
	*d->left -= part->n;
	return true;
}

/* The id below which the owner's messages are over the quota; INT64_MIN: none. */
static enum mk_store_status over_quota(struct mk_store *st, struct owner o,
	const struct mam_conf *c, int64_t *before)
{
	struct box_range r = { .after = INT64_MIN, .before = INT64_MAX, .backward = true };
	struct box_sum sum = { .most_entries = c->quota_messages, .most_bytes = c->quota };
	enum mk_store_status s;

	*before = INT64_MIN;
	if (c->quota == 0 && c->quota_messages == 0)
		return MK_STORE_OK;
	/* Most archives are within the quota, and a count reads no message. */
	if (c->quota == 0) {
		struct box_range all = { .after = INT64_MIN, .before = INT64_MAX };
		uint64_t count = 0;

		s = box_count(st, o, &all, &count);
		if (s != MK_STORE_OK || count <= (uint64_t)c->quota_messages)
			return s;
	}
	s = box_add_up(st, o, &r, &sum);
	if (sum.is_cut)
		*before = sum.last_id + 1;
	return s;
}

/* Adding up bytes reads every row, so it is done only if a limit keeps the archive small. */
static int measure(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	const struct mam_conf *c = mk_inst_conf(i);
	const struct owner o = owner_of_account(account);
	struct box_range r = { .after = INT64_MIN, .before = INT64_MAX };
	struct box_sum sum = { .until = mk_now_usec() + MK_SEARCH_USEC };
	uint64_t n = 0;
	enum mk_store_status s = box_count(st, o, &r, &n);

	out->count = (int64_t)n;
	if (s != MK_STORE_OK || c->quota == 0)
		return mk_store_code(s);
	s = box_add_up(st, o, &r, &sum);
	if (!sum.is_cut)               /* or else they are shown as unknown     */
		out->bytes = sum.bytes;
	return mk_store_code(s);
}

const struct mk_quota archive_quota = { .size = sizeof archive_quota, .name = "archive",
	.what = "archived messages", .count_setting = "quota_messages", .bytes_setting = "quota",
	.measure = measure };

/* True: nothing more to be done here for now. */
static bool keep_owner(struct mk_inst *i, struct mk_store *st, struct owner o,
	const struct mam_conf *c, uint32_t *left)
{
	int64_t before;
	enum mk_store_status s = over_quota(st, o, c, &before);
	struct dropping d = { i, st, o, left, MK_STORE_OK, OVER_QUOTA };
	const uint32_t was_left = *left;

	if (before != INT64_MIN && unread_spare(i, st, o, &before) < 0)
		return false;
	if (c->room_retention != 0 && owner_is_room(o) && mk_retention_uid(c->room_retention) > before) {
		before = mk_retention_uid(c->room_retention);
		d.reason = EXPIRED;
	}
	struct box_range oldest = { .after = INT64_MIN, .before = before, .limit = *left };

	if (before == INT64_MIN)
		return s == MK_STORE_OK;
	if ((s = box_each_part(st, o, &oldest, drop, &d)) == MK_STORE_OK)
		s = d.status;
	if (s == MK_STORE_OK && *left == was_left)
		return true;
	if (s == MK_STORE_OK)
		s = days_delete_of(st, o, before);
	if (s == MK_STORE_OK)
		s = runs_delete(st, o, before);
	if (s == MK_STORE_OK)
		s = moved_delete(st, o, before);
	return s == MK_STORE_OK && *left > 0;
}

/* True: to be gone on with in the next step. */
static bool walk_owners(struct mk_inst *i, struct mk_store *st, struct keep *k,
	const struct mam_conf *c)
{
	struct mk_cursor owners = { .table = &archive_box, .after = place_get(k),
		.first_of_partitions = true };
	uint32_t left = DROPS, n = 0;

	MK_EACH_ROW(first, st, &owners) {
		struct owner o = { mk_value_str(&first->v[0]), mk_value_str(&first->v[1]) };
		if (is_ours(i, o.domain) && !keep_owner(i, st, o, c, &left))
			return true;           /* this owner again                      */
		place_set(k, first->v, 3);
		if (++n == OWNERS)
			return true;
	}
	return owners.status != MK_STORE_OK;
}

/* ---- age ---------------------------------------------------------------------------- */

/* An account's first row is its oldest, so most accounts cost no further read. */
static bool walk_unread(struct mk_inst *i, struct mk_store *st, struct keep *k)
{
	struct mk_cursor owners = { .table = &archive_box, .after = place_get(k),
		.first_of_partitions = true };
	const mk_usec until = mk_now_usec() + UNREAD_USEC;

	MK_EACH_ROW(first, st, &owners) {
		struct owner o = { mk_value_str(&first->v[0]), mk_value_str(&first->v[1]) };
		/* Full storage may fail until the deletions have made room. */
		if (first->v[2].as.i < k->before && is_ours(i, o.domain) &&
		    unread_report(i, st, o, k->before) == -MK_EAGAIN && !mk_storage_is_full())
			return true;
		place_set(k, first->v, 3);
		if (mk_now_usec() >= until)
			return true;
	}
	return owners.status != MK_STORE_OK;
}

static bool expire(struct mk_inst *i, struct mk_store *st, struct keep *k)
{
	const struct mk_table *t = k->phase == TEXT ? &archive_text :
		k->phase == BOX ? &archive_box : k->phase == RUNS ? &archive_runs :
		k->phase == MOVED ? &archive_moved : &archive_old_ids;
	struct mk_expiry e = { .size = sizeof e, .before = k->before, .wanted = is_ours, .arg = i,
		.after = place_get(k) };

	if (mk_expire(st, t, &e) != MK_STORE_OK)
		return true;
	if (k->phase == BOX && e.rows != 0)
		mk_metric_add(i, EXPIRED, e.rows);
	place_set(k, e.after, e.after != NULL ? 2 : 0);
	return e.more;
}

/* Once a day: they are by day. */
static bool walk_days(struct mk_inst *i, struct mk_store *st, struct keep *k)
{
	int64_t day = mk_uid_wall_ms(k->before) / (24 * 60 * 60 * 1000);
	const struct mk_value *after = place_get(k);
	bool more;

	if (k->days_done == day)
		return false;
	if (days_delete(st, k->before, is_ours, i, &after, &more) != MK_STORE_OK)
		return true;
	if (!more)
		k->days_done = day;
	place_set(k, after, more ? 4 : 0);
	return more;
}

static void expire_copies(struct mk_inst *i, struct mk_store *st, const struct keep *k)
{
	const struct mk_deletion d = { .size = sizeof d, .reason = MK_DELETE_EXPIRED, .inst = i,
		.until = k->before - 1 };

	if (mk_copies_delete(st, &d, NULL) < 0)
		mk_log(i, MK_NOTICE, "copies of expired messages are left for the next cleanup", NULL);
}

/* ---- rounds ------------------------------------------------------------------------- */

/* A step of what the round is at; true: there are more. */
static bool walk(struct mk_inst *i, struct mk_store *st, struct keep *k, const struct mam_conf *c)
{
	switch (k->phase) {
	case UNREAD:
		return c->retention != 0 && unread_is_wanted(i) && walk_unread(i, st, k);
	case TEXT:
	case BOX:
	case RUNS:
	case MOVED:
	case OLD_IDS:
		return c->retention != 0 && expire(i, st, k);
	case DAYS:
		return c->retention != 0 && walk_days(i, st, k);
	case COPIES:
		if (c->retention != 0)
			expire_copies(i, st, k);
		break;
	case QUOTA:
		return (c->quota != 0 || c->quota_messages != 0 || c->room_retention != 0) &&
			walk_owners(i, st, k, c);
	case END:
		break;
	}
	return false;
}

void keep_step(struct mk_inst *i, struct mk_store *st)
{
	const struct mam_conf *c = mk_inst_conf(i);
	struct keep *k = ((struct mam *)mk_inst_data(i))->keep;
	const int64_t limits[] = { c->retention, c->quota, c->quota_messages, c->room_retention,
		mk_domains_resumed() };

	/* A round that has begun must not go on deleting by the former settings. */
	if (memcmp(k->limits, limits, sizeof limits) != 0) {
		place_clear(k);
		*k = (struct keep){ .phase = UNREAD };
		memcpy(k->limits, limits, sizeof limits);
	}
	if (k->phase == UNREAD && k->n == 0) {
		if (mk_now_usec() < k->next)
			return;
		k->next = 0;
		k->before = mk_retention_uid(c->retention);
	}
	mk_reserve_begin();
	while (k->phase < END && !walk(i, st, k, c)) {
		place_clear(k);
		k->phase++;
	}
	mk_reserve_end();
	if (k->phase < END)
		return;
	k->phase = UNREAD;
	k->next = mk_now_usec() + PAUSE_MS * INT64_C(1000);
}

/* ---- what is left ------------------------------------------------------------------- */

enum mk_store_status keep_complete_since(struct mk_store *st, struct owner o, int64_t *id_out)
{
	const struct box_range first = { .after = INT64_MIN, .before = INT64_MAX, .limit = 1 };
	const struct mk_inst *i = instance_of(o);
	int64_t since = mk_uid_at(FIRST_ID_MS), purged, excess = INT64_MIN;
	struct box_page oldest;
	bool is_imported;
	enum mk_store_status s = i != NULL ? box_rows(st, o, &first, &oldest) : MK_STORE_RETRY;

	if (s != MK_STORE_OK || (s = purged_last(st, o, &purged)) > MK_STORE_NOTFOUND ||
	    (s = old_ids_exist(st, o, &is_imported)) != MK_STORE_OK)
		return s;
	const struct mam_conf *c = mk_inst_conf(i);
	/* A quota's deletions leave no record, but they leave the archive nearly full. */
	const struct mam_conf half = { .quota = c->quota / 2, .quota_messages = c->quota_messages / 2 };

	if ((c->quota != 0 || c->quota_messages != 0) &&
	    (s = over_quota(st, o, &half, &excess)) != MK_STORE_OK)
		return s;
	if (c->retention != 0 && mk_retention_uid(c->retention) > since)
		since = mk_retention_uid(c->retention);
	if (c->room_retention != 0 && owner_is_room(o) && mk_retention_uid(c->room_retention) > since)
		since = mk_retention_uid(c->room_retention);
	if (purged >= since)
		since = purged < INT64_MAX ? purged + 1 : purged;
	/* An export does not tell what its source had deleted before the first entry. */
	if (oldest.n != 0 && (oldest.e[0].id < since || excess != INT64_MIN || is_imported))
		since = oldest.e[0].id;
	*id_out = is_imported && since < mk_uid_at(FIRST_ID_MS) ? mk_uid_at(FIRST_ID_MS) : since;
	return MK_STORE_OK;
}
