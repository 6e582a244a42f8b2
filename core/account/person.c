/*
 * account/person.c - compares what a source tells of an account's owner with the record, and acts on it
 *
 * The record is written last, so the next lookup repeats an action that has failed. Each action may be
 * repeated, also by two nodes at once. Runs in jobs.
 */
#include "account/person.h"

#include <meerkat/account.h>
#include <meerkat/export.h>
#include <meerkat/full.h>
#include <meerkat/move.h>
#include <meerkat/region.h>
#include <meerkat/rights.h>

#include "account/inner.h"
#include "store/reserve.h"
#include "base/ban.h"

#define HOUR_MS INT64_C(3600000)

enum { C_DOMAIN, C_USER, C_SOURCE, C_ID, C_STAMP, C_SEEN, C_LOGIN };
static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_USER] = { "user", MK_TEXT, MK_COL_PARTITION },
	[C_SOURCE] = { "source", MK_TEXT, MK_COL_NULL },
	[C_ID] = { "id", MK_BLOB, MK_COL_NULL },
	[C_STAMP] = { "stamp", MK_INT, 0 },
	[C_SEEN] = { "seen", MK_INT, 0 },
	[C_LOGIN] = { "last_login", MK_INT, 0 },
	{ 0 },
};
const struct mk_table mk_person_table = { .size = sizeof mk_person_table,
	.version = 1,
	.name = "account_person",
	.columns = columns,
	.flags = MK_TABLE_OWNED | MK_TABLE_SECRET,
	.needs = MK_NEEDS(0),
	.traits = MK_TRAIT_SURVIVES_ERASE | MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(C_STAMP),
	.addresses = MK_ADDRESSES({ "source id", MK_ADDRESS_NONE, NULL }) };

/* These stored texts must never change. They mark a suspension as a source's own, also after it has passed
 * through an export or an older node. */
static const char *const reasons[MK_STANDING_UNDECIDED] = {
	[MK_STANDING_LOCKED] = "the directory or provider has locked this person",
	[MK_STANDING_MISSING] = "the directory or provider no longer has this person",
	[MK_STANDING_REPLACED] = "the directory or provider may have given this name to another person",
};

/* ---- the record ------------------------------------------------------------------------------ */

const struct mk_dispatch *mk_person_dispatch(const struct mk_jid *user)
{
	const struct mk_dispatch *d = mk_has_outside_sources ? mk_dispatch_of_user(user) : NULL;

	return mk_outside_source(d) == NULL || mk_region_is_remote(user) || mk_account_is_moving(user) ? NULL
												       : d;
}

struct mk_person_record mk_person_record_of(const struct mk_value *row)
{
	if (row == NULL)
		return (struct mk_person_record){ 0 };
	return (struct mk_person_record){ true, mk_value_str(&row[C_SOURCE]), mk_value_str(&row[C_ID]),
		row[C_STAMP].as.i, row[C_SEEN].as.i, row[C_LOGIN].as.i };
}

int mk_person_read(struct mk_store *st, const struct mk_jid *user, struct mk_person_record *out)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_row row;
	const enum mk_store_status s = mk_get(st, &mk_person_table, key, &row);

	*out = mk_person_record_of(s == MK_STORE_OK ? row.v : NULL);
	return s <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

bool mk_person_is_recorded(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_person_record r;

	return mk_person_read(st, user, &r) == 0 && r.exists;
}

static int write_record(struct mk_store *st, const struct mk_jid *user, const struct mk_person_record *r)
{
	const struct mk_value row[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		r->source.n != 0 ? mk_text(r->source) : mk_absent(),
		r->id.n != 0 ? mk_blob(r->id.p, r->id.n) : mk_absent(), mk_int(r->stamp), mk_int(r->seen_ms),
		mk_int(r->login_ms) };
	const enum mk_store_status s = r->exists ? mk_put(st, &mk_person_table, row, MK_ANY)
						 : mk_delete(st, &mk_person_table, row);

	return s <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

/* A time far in the future comes from a wrong clock, and is replaced like an old one. */
static bool is_recent(int64_t time_ms, int64_t age_ms)
{
	const int64_t now = mk_wall_ms();

	return time_ms > now - age_ms && time_ms < now + age_ms;
}

bool mk_person_was_seen(const struct mk_person_record *r, int days)
{
	return is_recent(r->seen_ms, days * (24 * HOUR_MS));
}

/* ---- comparing ------------------------------------------------------------------------------- */

enum mk_standing mk_standing_of_reason(const char *reason)
{
	enum mk_standing s = MK_STANDING_LOCKED;

	while (s < MK_STANDING_UNDECIDED && !mk_streq(reason, reasons[s]))
		s++;
	return s;
}

enum mk_standing mk_person_suspension(const struct mk_jid *user)
{
	if (!mk_account_is_suspended(user))
		return MK_STANDING_PRESENT;
	char *reason = mk_suspended_reason(user);
	const enum mk_standing s = mk_standing_of_reason(reason);

	mk_free(reason);
	return s;
}

struct missing {
	struct mk_str domain;
	uint64_t n;
};

static void count_missing(void *missing, const struct mk_jid *user, int64_t, const char *reason)
{
	struct missing *m = missing;

	if (mk_str_eq(mk_jid_domain(user), m->domain) && mk_standing_of_reason(reason) == MK_STANDING_MISSING)
		m->n++;
}

uint64_t mk_people_count_missing(struct mk_str domain)
{
	struct missing m = { domain, 0 };

	mk_suspended_each(count_missing, &m);
	return m.n;
}

static bool has_same_source(const struct mk_lookup *l)
{
	return l->source != NULL && mk_str_eqz(l->record.source, l->source->name);
}

static bool can_compare_ids(const struct mk_lookup *l)
{
	return has_same_source(l) && l->record.id.n != 0 && l->person.id.n != 0;
}

/* A name has come back, and no id tells whether it is the same person. */
static bool is_doubtful_return(const struct mk_lookup *l)
{
	return !has_same_source(l) || mk_account_rank(l->person.user) != MK_RIGHTS_NONE;
}

enum mk_standing mk_person_standing(const struct mk_lookup *l)
{
	const enum mk_standing before = mk_person_suspension(l->person.user);

	if (l->is_locked)
		return MK_STANDING_LOCKED;
	if (l->is_missing)
		return MK_STANDING_MISSING;
	if (can_compare_ids(l) && !mk_str_eq(l->record.id, l->person.id))
		return MK_STANDING_REPLACED;
	if (l->has_failed || l->source == NULL)
		return MK_STANDING_UNDECIDED;
	if (l->person.state == MK_PERSON_UNKNOWN && before == MK_STANDING_LOCKED)
		return MK_STANDING_UNDECIDED;
	if (has_same_source(l) && l->record.id.n != 0)
		return l->person.id.n != 0 ? MK_STANDING_PRESENT : MK_STANDING_UNDECIDED;
	/* The directory's plugin may only be restarting. Its id and its suspension must outlast that. */
	if (l->lacks_source && !mk_source_has_states(l->source) &&
		(l->record.id.n != 0 || before != MK_STANDING_PRESENT))
		return MK_STANDING_UNDECIDED;
	if (before == MK_STANDING_REPLACED || (before == MK_STANDING_MISSING && is_doubtful_return(l)))
		return MK_STANDING_REPLACED;
	return MK_STANDING_PRESENT;
}

/* A first stamp is adopted, unless it is later than a lookup that found none: an imported entry gets its
 * stamp only with its next password. A stamp may be rounded down to the second. */
static bool has_new_password(const struct mk_lookup *l)
{
	const int64_t now = l->person.stamp, before = l->record.stamp;

	if (!has_same_source(l))
		return false;
	if (now & MK_STAMP_IS_DIGEST)
		return now != before && now >> MK_STAMP_PASSWORD_BITS == before >> MK_STAMP_PASSWORD_BITS;
	return now > (before != 0 ? before : l->record.seen_ms - 1000);
}

/* The record of a person who is present. An internal account has one only if it is exempt, or so that a round
 * asks the directory that has not answered now. */
static struct mk_person_record adopted(const struct mk_lookup *l, bool is_confirmed)
{
	const bool starts_anew = is_confirmed || !has_same_source(l);
	const bool is_named = !mk_source_is_internal(l->source) || l->is_exempt;
	struct mk_person_record r = l->record;

	r.exists = is_named || l->has_failed;
	r.source = is_named ? mk_strz(l->source->name) : MK_STR_NONE;
	if (starts_anew || r.id.n == 0)
		r.id = l->person.id;
	/* A lagging replica shows an older stamp. */
	if (starts_anew || l->person.stamp > r.stamp || (l->person.stamp & MK_STAMP_IS_DIGEST))
		r.stamp = l->person.stamp;
	if (l->person.state != MK_PERSON_UNKNOWN)
		r.login_ms = 0;
	else if (r.login_ms == 0)
		r.login_ms = mk_wall_ms();
	return r;
}

static bool differ(const struct mk_person_record *a, const struct mk_person_record *b)
{
	if (!a->exists || !b->exists)
		return a->exists != b->exists;
	return !mk_str_eq(a->source, b->source) || !mk_str_eq(a->id, b->id) || a->stamp != b->stamp ||
		a->seen_ms != b->seen_ms || a->login_ms != b->login_ms;
}

/* A graver reason replaces a lesser one. An administrator's suspension ranks above all of them. */
static bool needs_suspension(const struct mk_jid *user, enum mk_standing s)
{
	return s != MK_STANDING_UNDECIDED && s > mk_person_suspension(user);
}

static bool is_suspended_by_source(const struct mk_jid *user)
{
	const enum mk_standing s = mk_person_suspension(user);

	return s != MK_STANDING_PRESENT && s != MK_STANDING_UNDECIDED;
}

bool mk_person_has_changed(const struct mk_lookup *l)
{
	const enum mk_standing s = mk_person_standing(l);

	if (s != MK_STANDING_PRESENT)
		return needs_suspension(l->person.user, s);
	const struct mk_person_record r = adopted(l, false);

	return differ(&r, &l->record) || is_suspended_by_source(l->person.user);
}

/* ---- acting ---------------------------------------------------------------------------------- */

static int suspend(struct mk_store *st, const struct mk_jid *user, enum mk_standing s)
{
	if (s == MK_STANDING_REPLACED && mk_rights_revoke(st, user, MK_CHANGE_RESET) < 0)
		return -MK_EAGAIN;
	return mk_suspended_put(st, user, reasons[s]);
}

static int welcome(struct mk_store *st, const struct mk_lookup *l, unsigned flags,
	struct mk_person_result *out)
{
	const struct mk_jid *user = l->person.user;
	const bool may_be_another = mk_person_suspension(user) == MK_STANDING_MISSING && !can_compare_ids(l);

	/* The directory's password does not open a local account. */
	out->has_new_password = !(flags & (MK_UPDATE_CONFIRM | MK_UPDATE_OWN_PASSWORD)) &&
		has_new_password(l) && mk_person_is_local(st, user) != MK_AUTH_YES;
	out->ended_grants = out->has_new_password || may_be_another;
	if (may_be_another && mk_rights_revoke(st, user, MK_CHANGE_RESET) < 0)
		return -MK_EAGAIN;
	if (out->has_new_password) {
		mk_account_changed(user);
		if (mk_account_end_logins(st, user, MK_ENDS_WITH_OWN_CHANGE) < 0)
			return -MK_EAGAIN;
		mk_log(NULL, MK_INFO, "a new password in the credential source has ended the older logins",
			"user=%s", mk_jid_full(user));
	}
	const int r = is_suspended_by_source(user) ? mk_account_resume(st, user) : 0;

	return r == -MK_ENOENT ? 0 : r;
}

static bool adopts(const struct mk_lookup *l, enum mk_standing s, unsigned flags)
{
	if (l->source == NULL || s == MK_STANDING_REPLACED)
		return false;
	/* Otherwise the deletion of a locked entry would open a local account again. */
	if (s == MK_STANDING_LOCKED && l->record.source.n == 0 && !(flags & MK_UPDATE_CONFIRM))
		return true;
	/* A real login shows that another source has taken the place of hers. */
	return s == MK_STANDING_PRESENT || !l->record.exists ||
		(l->lacks_source && (flags & MK_UPDATE_LOGIN) && !mk_account_is_suspended(l->person.user));
}

static int store_changes(struct mk_store *st, struct mk_lookup *l, enum mk_standing s, unsigned flags)
{
	const struct mk_person_record before = l->record;
	const bool is_admitted = s == MK_STANDING_PRESENT || s == MK_STANDING_UNDECIDED;
	struct mk_person_record *r = &l->record;

	if (adopts(l, s, flags))
		*r = adopted(l, flags & MK_UPDATE_CONFIRM);
	else if (!r->exists && is_admitted && (flags & MK_UPDATE_PROVED))
		*r = (struct mk_person_record){ .exists = true, .login_ms = mk_wall_ms() };
	if (!before.exists || ((flags & MK_UPDATE_SEEN) && !mk_person_was_seen(r, 1)))
		r->seen_ms = mk_wall_ms();
	if (r->login_ms != 0 && is_admitted && (flags & MK_UPDATE_LOGIN) && !is_recent(r->login_ms, HOUR_MS))
		r->login_ms = mk_wall_ms();
	return differ(r, &before) ? write_record(st, l->person.user, r) : 0;
}

static int act(struct mk_store *st, struct mk_lookup *l, unsigned flags, struct mk_person_result *out)
{
	const struct mk_jid *user = l->person.user;
	const enum mk_standing s = out->standing;
	int r = 0;

	/* An administrator may just have suspended her on another node. */
	if ((needs_suspension(user, s) || is_suspended_by_source(user)) && mk_suspended_reload(st, user) < 0)
		return -MK_EAGAIN;
	if (s == MK_STANDING_PRESENT) {
		r = welcome(st, l, flags, out);
	} else if (needs_suspension(user, s)) {
		if (s == MK_STANDING_LOCKED || (flags & MK_UPDATE_SUSPEND))
			r = suspend(st, user, s);
		mk_account_changed(user);
	}
	return r < 0 ? r : store_changes(st, l, s, flags);
}

int mk_person_update(struct mk_store *st, const struct mk_jid *user, unsigned flags,
	struct mk_person_result *out)
{
	/* A watcher of the revocation may check a grant, and so come here again. */
	static _Thread_local bool is_acting;
	const struct mk_dispatch *d = flags & MK_UPDATE_CONFIRM ? mk_dispatch_of_user(user)
								: mk_person_dispatch(user);
	struct mk_lookup l = { .person.user = user, .is_exempt = flags & MK_UPDATE_EXEMPT };

	*out = (struct mk_person_result){ .standing = MK_STANDING_UNDECIDED };
	if (d == NULL || is_acting)
		return 0;
	int r = mk_person_read(st, user, &l.record);

	if (flags & MK_UPDATE_CONFIRM)
		l.record.source = MK_STR_NONE;
	l.is_hurried = flags & MK_UPDATE_HURRY;
	l.has_logged_in = (flags & MK_UPDATE_LOGIN) && !mk_account_is_suspended(user);
	mk_people_ask(d, st, &l, 1);
	out->is_known = l.source != NULL;
	out->is_internal = out->is_known && mk_source_is_internal(l.source);
	out->source_failed = l.has_failed && !out->is_known && l.record.id.n != 0;
	out->standing = (flags & MK_UPDATE_CONFIRM) && out->is_known && !l.is_locked && !l.has_failed
		? MK_STANDING_PRESENT
		: mk_person_standing(&l);
	if (r == 0 && !(flags & MK_UPDATE_NOTHING)) {
		is_acting = true;
		mk_reserve_begin(); /* access must also end while storage is full */
		r = act(st, &l, flags, out);
		mk_reserve_end();
		is_acting = false;
	}
	if (l.record.exists)
		out->login_ms = l.record.login_ms;
	else if (!out->is_known || l.person.state == MK_PERSON_UNKNOWN)
		out->login_ms = mk_wall_ms();
	return r < 0 || l.has_failed ? -MK_EAGAIN : 0;
}

/* After a failure, the next lookup ends the account's logins. */
void mk_person_password_set(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_person_result result;
	struct mk_person_record r;

	if (mk_person_dispatch(user) != NULL && mk_person_read(st, user, &r) == 0 &&
		(r.stamp & MK_STAMP_IS_DIGEST))
		mk_person_update(st, user, MK_UPDATE_OWN_PASSWORD, &result);
}

int mk_person_refresh(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_person_result result;

	return mk_person_update(st, user, MK_UPDATE_SUSPEND, &result);
}
