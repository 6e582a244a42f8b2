/*
 * portable/holder.c - notices that the source has given a name to another person or room
 *
 * That takes two signs: the source has created the name anew, and it has none of the messages left that it
 * had at the last import. Each alone has harmless causes, such as a rebuilt table or expired messages. On the
 * thread that has a piece of the account.
 */
#include "import.h"

#include <meerkat/activity.h>
#include <meerkat/hash.h>

#include "aside.h"

#define IN_DOUBT "they may have a new holder, but the source does not show that clearly"
#define SHORTEST_RETENTION_MS (24 * 3600 * 1000)

static uint64_t digest_of(const struct mk_elem *tag, const char *attribute)
{
	const char *text = mk_elem_attr(tag, attribute);

	return text != NULL ? mk_fnv64(MK_FNV64_INIT, mk_strz(text)) | 1 : 0;
}

static int64_t time_of(const struct mk_elem *tag, const char *attribute)
{
	int64_t ms;

	return mk_parse_int(mk_strz(mk_elem_attr(tag, attribute)), 0, INT64_MAX, &ms) < 0 ? -1 : ms;
}

void holder_read(struct holder *h, const struct mk_elem *tag)
{
	h->is_revision = mk_elem_attr(tag, MK_PORTABLE_REVISION) != NULL;
	h->created = digest_of(tag, h->is_revision ? MK_PORTABLE_REVISION : MK_PORTABLE_CREATED);
	h->archive = digest_of(tag, MK_PORTABLE_ARCHIVE);
	h->oldest_ms = time_of(tag, MK_PORTABLE_OLDEST);
	h->oldest_of_all_ms = time_of(tag, MK_PORTABLE_OLDEST_OF_ALL);
}

void holder_read_domain(struct importing *x, const struct mk_jid *domain, const struct mk_elem *tag)
{
	if (x->has_named_source && mk_elem_attr(tag, "type") != NULL)
		*domains_add(&x->tenants, domain) = digest_of(tag, MK_PORTABLE_CREATED);
}

void holder_note_messages(const struct importing *x, struct account *a, const struct mk_elem *all)
{
	/* Only judge and room_is_used need the time. */
	if (a->holder.created == 0 && a->holder.archive == 0 && !(a->is_claimed && closing_knows_source(x)))
		return;
	for (const struct mk_elem *e = mk_elem_first(all); e != NULL; e = mk_elem_next(e)) {
		if (!mk_elem_is(e, "archive", NS_PIE "#mam"))
			continue;
		uint64_t *newest = &compare_digests(a, HOLDER_NEWEST)[SOURCE];

		for (const struct mk_elem *m = mk_elem_first(e); m != NULL; m = mk_elem_next(m)) {
			const int64_t ms = import_time_of(m);

			if (ms != INT64_MAX && ms > (int64_t)*newest)
				*newest = (uint64_t)ms;
		}
	}
}

/* The stored values of HOLDER_DOUBT. WAS_IN_DOUBT has the HOLDER_NEWEST of that time added to it. */
enum { IS_IN_DOUBT = 1, WAS_IN_DOUBT };

enum verdict { SAME, DOUBTFUL, NEW };

static bool has_changed(const struct account *a, uint64_t key, uint64_t now)
{
	const uint64_t before = compare_digests(a, key)[BASE];

	return before != 0 && now != 0 && before != now;
}

/* Retention at the source would also have deleted the older messages of other archives. */
static bool may_have_expired(const struct holder *h, int64_t message_ms)
{
	return message_ms < mk_wall_ms() - SHORTEST_RETENTION_MS &&
		(h->oldest_of_all_ms <= 0 || h->oldest_of_all_ms > message_ms);
}

static enum verdict judge(const struct account *a)
{
	const struct holder *h = &a->holder;
	const int64_t newest_ms = (int64_t)compare_digests(a, HOLDER_NEWEST)[BASE];
	/* MongooseIM gives an archive its number when it is first used. */
	const bool has_no_archive = h->archive == 0 && compare_digests(a, HOLDER_ARCHIVE)[BASE] != 0;
	const int64_t oldest_ms = has_no_archive ? 0 : h->oldest_ms;
	const bool had_messages = newest_ms != 0 && oldest_ms >= 0;
	const bool has_lost_all = had_messages && (oldest_ms == 0 || oldest_ms > newest_ms);
	const bool has_new_domain = has_changed(a, HOLDER_DOMAIN, h->domain);
	const bool is_recreated = has_new_domain || has_changed(a, HOLDER_CREATED, h->created);
	const bool is_revised = is_recreated && h->is_revision && !has_new_domain;
	const bool has_new_archive = has_changed(a, HOLDER_ARCHIVE, h->archive);

	/* Each sign is common then: somebody has changed a room or a password, and the archive was quiet. */
	if (is_revised && has_lost_all && !has_new_archive && may_have_expired(h, newest_ms))
		return DOUBTFUL;
	if (is_recreated && (has_lost_all || (has_new_archive && !had_messages)))
		return NEW;
	/* Rooms change too often to doubt each one whose archive is elsewhere. */
	if (is_recreated)
		return is_revised && (a->is_claimed || oldest_ms >= 0) ? SAME : DOUBTFUL;
	/* An account of an outside source has no row that could tell when it was created. */
	if (h->created != 0 || !has_lost_all)
		return SAME;
	if (has_new_archive)
		return NEW;
	return compare_digests(a, HOLDER_DOUBT)[BASE] == WAS_IN_DOUBT + (uint64_t)newest_ms ? SAME : DOUBTFUL;
}

/* 1 if the signs do not suffice to take away all that the address has here; 0 or an error. */
static int has_other_claim(const struct storing *t)
{
	const struct account *a = t->a;
	struct mk_str keys = MK_STR_NONE;

	if (!a->must_exist)
		return a->is_claimed && a->holder.is_revision ? room_is_used(t->st, a->domain, a->user) : 0;
	/* The source has only additions, maybe to something that another source has brought. */
	if (a->is_claimed)
		return 1;
	const int r = mk_account_keys(t->st, a->user, &keys);

	return r < 0 ? r : keys.n != 0;
}

static void remember(struct account *a, uint64_t key, uint64_t value)
{
	uint64_t *digest = compare_digests(a, key);

	digest[SOURCE] = value != 0 ? value : digest[BASE];
}

/* A doubt is reported until --update says that the holder is the same. */
static void keep_holder(struct storing *t, bool is_doubtful)
{
	const struct portable_conf *conf = t->x->c;
	struct account *a = t->a;
	uint64_t *doubt = compare_digests(a, HOLDER_DOUBT);

	remember(a, HOLDER_CREATED, a->holder.created);
	remember(a, HOLDER_ARCHIVE, a->holder.archive);
	remember(a, HOLDER_DOMAIN, a->holder.domain);
	remember(a, HOLDER_NEWEST, 0);
	remember(a, HOLDER_DOUBT, 0);
	if (!is_doubtful && doubt[BASE] != IS_IN_DOUBT)
		return;
	doubt[SOURCE] = conf->update ? WAS_IN_DOUBT + compare_digests(a, HOLDER_NEWEST)[BASE] : IS_IN_DOUBT;
	if (conf->differs != NULL)
		compare_report(t->x, a->user, import_kind(a), "holder", "not compared: " IN_DOUBT);
	else if (conf->sync)
		tally_add(&t->x->tally, "archives", "left as they are: " IN_DOUBT, 1, a->user);
}

static int replace_holder(struct storing *t)
{
	const struct portable_conf *conf = t->x->c;
	struct account *a = t->a;
	const char *what = a->is_claimed ? "former rooms of these names" : "former holders of names";
	const int was_used = a->is_claimed ? 0 : mk_account_was_used(t->st, a->user);
	int r = -MK_EAGAIN;

	if (conf->differs != NULL)
		compare_report(t->x, a->user, import_kind(a), "holder", "different");
	else if (conf->update)
		tally_add(&t->x->tally, import_kind(a), "left out: they have a new holder; run --sync", 1,
			a->user);
	else if (conf->is_trial)
		tally_add(&t->x->tally, what, "would be set aside", 1, a->user);
	if (conf->is_trial || conf->update) {
		a->state = IS_REFUSED;
		return 0;
	}
	for (int k = 0; import_retries(r, k); k++) {
		r = aside_move(conf->inst, t->st, a->domain, a->user, ASIDE_NEW_HOLDER);
		mk_store_job_end(t->st);
	}
	if (r == -MK_EPERM) {
		tally_add(&t->x->tally, "rooms", "left out: their plugin can't replace the former room", 1,
			a->user);
		a->state = IS_REFUSED;
		return 0;
	}
	if (r < 0)
		return r;
	tally_add(&t->x->tally, what,
		was_used > 0
			? "set aside; they had been used here, so others' rosters and rooms may name them"
			: "set aside",
		1, a->user);
	return 1;
}

static int ask_verdict(struct storing *t)
{
	const struct account *a = t->a;
	const enum verdict v = judge(a);
	int r = 0;

	if (v == NEW)
		return (r = has_other_claim(t)) < 0 ? r : r > 0 ? DOUBTFUL : NEW;
	/* An interrupted erasure may have taken the baseline, and left the archive. */
	if (t->x->c->sync && (a->holder.created != 0 || a->holder.archive != 0) &&
		compare_digests(a, HOLDER_CREATED)[BASE] == 0 &&
		compare_digests(a, HOLDER_ARCHIVE)[BASE] == 0)
		r = aside_is_interrupted(t->st, a->user);
	return r < 0 ? r : r > 0 ? NEW : (int)v;
}

int holder_check(struct storing *t)
{
	int r = -MK_EAGAIN;

	if (t->a->is_service)
		return 0;
	for (int k = 0; import_retries(r, k); k++) {
		r = ask_verdict(t);
		mk_store_job_end(t->st);
	}
	if (r == NEW)
		return replace_holder(t);
	if (r >= 0)
		keep_holder(t, r == DOUBTFUL);
	return r < 0 ? r : 0;
}
