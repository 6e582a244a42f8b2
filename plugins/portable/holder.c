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
#include <meerkat/removal.h>
#include <meerkat/rights.h>

#include "aside.h"

#define IN_DOUBT "they may have a new holder; sync with --accept same-holders or new-holders"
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

void holder_read(const struct importing *x, struct holder *h, const struct mk_elem *tag)
{
	h->oldest_of_all_ms = x->oldest_of_all_ms;
	if (tag == NULL)
		return;
	h->is_revision = mk_elem_attr(tag, MK_PORTABLE_REVISION) != NULL;
	h->created = digest_of(tag, h->is_revision ? MK_PORTABLE_REVISION : MK_PORTABLE_CREATED);
	h->archive = digest_of(tag, MK_PORTABLE_ARCHIVE);
	h->oldest_ms = time_of(tag, MK_PORTABLE_OLDEST);
	h->newest_ms = time_of(tag, MK_PORTABLE_NEWEST);
	if (h->oldest_of_all_ms < 0)
		h->oldest_of_all_ms = time_of(tag, MK_PORTABLE_OLDEST_OF_ALL);
}

void holder_read_domain(struct importing *x, const struct mk_jid *domain, const struct mk_elem *tag)
{
	if (x->has_named_source && mk_elem_attr(tag, "type") != NULL)
		*domains_add(&x->tenants, domain) = digest_of(tag, MK_PORTABLE_CREATED);
}

/* A return to a former version forgets the later ones, so the source can go forward again. ejabberd takes the
 * keys away during a ban, and then gives the same ones back. */
static void note_version(const struct account *a)
{
	const uint64_t now = a->suspended != NULL ? 0 : holder_version(&a->holder, a->census.keys);
	uint64_t from = CENSUS_VERSION, to = CENSUS_VERSION;

	while (now != 0 && from <= CENSUS_LAST && compare_digests(a, from)[BASE] != now)
		from++;
	if (from > CENSUS_LAST) {
		compare_digests(a, to++)[SOURCE] = now;
		from = CENSUS_VERSION;
	}
	while (from <= CENSUS_LAST && to <= CENSUS_LAST)
		compare_digests(a, to++)[SOURCE] = compare_digests(a, from++)[BASE];
}

void holder_note_census(const struct importing *x, struct account *a)
{
	const struct holder *h = &a->holder;
	const int64_t seen_ms = a->census.newest_ms;
	/* A later message may be the next holder's, who has come since the signs were read. */
	const int64_t own_ms = h->newest_ms >= 0 && h->newest_ms < seen_ms ? h->newest_ms : seen_ms;
	uint64_t *ever = &compare_digests(a, HOLDER_NEWEST)[SOURCE], *now = compare_digests(a, CENSUS_NEWEST);

	/* Only judge and room_is_used need the time. */
	if ((h->created != 0 || h->archive != 0 || (a->is_claimed && closing_knows_source(x))) &&
		own_ms > (int64_t)*ever)
		*ever = (uint64_t)own_ms;
	now[SOURCE] = (uint64_t)(h->newest_ms >= 0 ? h->newest_ms : seen_ms);
	if (now[SOURCE] == 0 && a->mark.after != 0)
		now[SOURCE] = now[BASE];
	for (int k = 0; k < CENSUS_KINDS; k++) {
		uint64_t *n = compare_digests(a, CENSUS_FIRST + k);

		n[SOURCE] = source_lacks(x, census_kinds[k].element) ? n[BASE] : a->census.n[k];
	}
	uint64_t *active = compare_digests(a, CENSUS_ACTIVE);

	active[SOURCE] = a->census.active_ms != 0 ? (uint64_t)a->census.active_ms : active[BASE];
	note_version(a);
}

static int is_copy(struct mk_store *, const struct mk_value *, void *)
{
	return 1;
}

/* A room's baseline outlasts the room. An account's does not, but the core remembers each removal. Setting an
 * account aside counts as one, and leaves a copy, which a real removal erases. */
static int ask_for_removal(const struct storing *t)
{
	const struct account *a = t->a;
	struct baseline b = { 0 };
	int r = a->is_claimed ? 1 : mk_account_removed_since(t->st, a->user, 0);
	int64_t erased = 0;

	/* An erasure is all that can be done here to a user with an outside login. */
	if (r == 0 && a->must_exist && (r = mk_erasure_time(t->st, a->user, &erased)) == 0)
		r = erased > 0;
	if (r <= 0)
		return r;
	r = baseline_read(t->st, (struct baseline_key){ a->domain, a->user, a->must_exist }, &b);
	baseline_fini(&b);
	if (r < 0)
		return r;
	if (a->is_claimed)
		return r > 0 && !b.is_suspended && parts_find_room(t->st, a->domain, a->user) == 0;
	if (r > 0 || (r = aside_each(t->st, a->user, is_copy, NULL)) != 0)
		return r < 0 ? r : 0;
	struct mk_str keys = MK_STR_NONE;

	return (r = mk_account_keys(t->st, a->user, &keys)) < 0 ? r : keys.n == 0;
}

int holder_was_removed(struct storing *t)
{
	int r = t->x->c->sync && !t->a->is_service ? -MK_EAGAIN : 0;

	for (int k = 0; import_retries(r, k); k++) {
		r = ask_for_removal(t);
		mk_store_job_end(t->st);
	}
	if (r > 0)
		tally_add(&t->x->tally, import_kind(t->a),
			"left out: they were removed here; to bring one back, import its address", 1,
			t->a->user);
	return r;
}

/* The stored values of HOLDER_DOUBT. Only 0.4.0 has written IS_IN_DOUBT. WAS_IN_DOUBT has the HOLDER_NEWEST
 * of that time added to it. */
enum { IS_IN_DOUBT = 1, WAS_IN_DOUBT };

/* ERASED: the source has erased an outside user, whose name anybody may get next. */
enum verdict { SAME, DOUBTFUL, NEW, ERASED };

static bool has_changed(const struct account *a, uint64_t key, uint64_t now)
{
	const uint64_t before = compare_digests(a, key)[BASE];

	return before != 0 && now != 0 && before != now;
}

/* Retention at the source would also have deleted the older messages of other archives. */
bool holder_may_have_expired(int64_t oldest_of_all_ms, int64_t message_ms)
{
	return message_ms < mk_wall_ms() - SHORTEST_RETENTION_MS &&
		(oldest_of_all_ms <= 0 || oldest_of_all_ms > message_ms);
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
	const bool may_have_expired = holder_may_have_expired(h->oldest_of_all_ms, newest_ms);

	/* Each sign is common then: somebody has changed a room or a password, and the archive was quiet. */
	if (is_revised && has_lost_all && !has_new_archive && may_have_expired)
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
	if (compare_digests(a, HOLDER_DOUBT)[BASE] == WAS_IN_DOUBT + (uint64_t)newest_ms)
		return SAME;
	/* A source without any message may have lost its table's rows. */
	return a->must_exist && h->oldest_of_all_ms > 0 && !may_have_expired ? ERASED : DOUBTFUL;
}

/* 1 if the signs do not suffice to take away all that the address has here; 0 or an error. */
static int has_other_claim(const struct storing *t)
{
	const struct account *a = t->a;
	struct mk_str keys = MK_STR_NONE;

	if (!a->must_exist)
		return a->is_claimed && a->holder.is_revision && !(t->x->c->accepts & ACCEPT_NEW_HOLDERS)
			? room_is_used(t->st, a->domain, a->user)
			: 0;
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

static void keep_holder(struct account *a, bool was_doubtful)
{
	remember(a, HOLDER_CREATED, a->holder.created);
	remember(a, HOLDER_ARCHIVE, a->holder.archive);
	remember(a, HOLDER_DOMAIN, a->holder.domain);
	remember(a, HOLDER_NEWEST, 0);
	remember(a, HOLDER_DOUBT, was_doubtful ? WAS_IN_DOUBT + compare_digests(a, HOLDER_NEWEST)[BASE] : 0);
	/* A baseline has room for its first keys. */
	for (uint64_t key = CENSUS_NEWEST; key <= CENSUS_LAST; key++)
		compare_digests(a, key);
}

/* Its baseline stays too, so each run has the same doubt. */
static void hold_back(struct storing *t)
{
	t->a->state = IS_REFUSED;
	if (t->x->c->differs != NULL)
		compare_report(t->x, t->a->user, import_kind(t->a), "holder", "in doubt: " IN_DOUBT);
	else
		tally_add(&t->x->tally, import_kind(t->a), "left as they are: " IN_DOUBT, 1, t->a->user);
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
	enum verdict v = judge(a);
	int r = v == ERASED ? mk_account_was_used(t->st, a->user) : 0;

	if (r < 0)
		return r;
	if (v == ERASED)
		v = r > 0 || t->x->c->update ? DOUBTFUL : NEW;
	if (v == SAME && compare_digests(a, HOLDER_DOUBT)[BASE] == IS_IN_DOUBT)
		v = DOUBTFUL;
	if (v == DOUBTFUL && (t->x->c->accepts & ACCEPT_NEW_HOLDERS))
		v = NEW;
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
	if (r == DOUBTFUL && !t->x->c->update && !(t->x->c->accepts & ACCEPT_SAME_HOLDERS))
		hold_back(t);
	else if (r >= 0)
		keep_holder(t->a, r == DOUBTFUL);
	return r < 0 ? r : 0;
}
