/*
 * account/person_login.c - checks an account's owner at a login, and when a grant is used
 *
 * The cache of credentials remembers who was admitted. If the source or storage does not answer, the
 * credential alone decides, so that an outage locks nobody out.
 */
#include <meerkat/cursor.h>

#include "account/inner.h"
#include "account/person.h"
#include "base/ban.h"

#define OUTAGE_SECONDS 30

struct entry {
	int64_t login_ms; /* as in struct mk_person_result */
	bool is_internal;
	bool has_login; /* the record has a recent real login, or needs none */
};

static bool recall(const struct mk_jid *user, struct entry *out)
{
	return mk_login_cache_get(user, MK_CACHED_PERSON, out, sizeof *out) != 0 &&
		!mk_account_is_suspended(user);
}

static bool is_admitted(const struct mk_person_result *r)
{
	return r->standing == MK_STANDING_PRESENT || r->standing == MK_STANDING_UNDECIDED;
}

static struct mk_person_result look_up(struct mk_store *st, const struct mk_jid *user, unsigned flags,
	struct entry *out)
{
	MK_SCRATCH(st);
	const uint64_t ticket = mk_login_cache_ticket(user);
	struct mk_person_result result;
	struct mk_jid *bare = mk_jid_to_bare(user);
	const int r = mk_person_update(st, bare, flags | MK_UPDATE_SEEN | MK_UPDATE_HURRY, &result);

	mk_jid_unref(&bare);
	*out = (struct entry){ result.login_ms, result.is_internal,
		result.login_ms == 0 || (flags & MK_UPDATE_LOGIN) };
	if (is_admitted(&result))
		mk_login_cache_put_for(user, MK_CACHED_PERSON, out, sizeof *out, ticket,
			r < 0 ? OUTAGE_SECONDS : MK_CACHE_SECONDS);
	return result;
}

/* ---- passwords ------------------------------------------------------------------------------- */

/* A source of links is no directory, because it reports a lock by itself. */
static bool has_directory(const struct mk_dispatch *d)
{
	for (uint32_t k = 0; k < d->source_count; k++)
		if (mk_source_has_states(d->sources[k].s) && !(d->sources[k].s->flags & MK_SOURCE_LINKS))
			return true;
	return false;
}

void mk_person_found(const struct mk_dispatch *d, const struct mk_source *s, const struct mk_jid *user,
	uint64_t ticket)
{
	static const struct entry internal = { .is_internal = true, .has_login = true };

	if (mk_has_outside_sources && mk_source_is_internal(s) && mk_outside_source(d) != NULL &&
		!has_directory(d))
		mk_login_cache_put(user, MK_CACHED_PERSON, false, &internal, sizeof internal, ticket);
}

static _Thread_local bool found_new_password;

bool mk_login_found_new_password(void)
{
	const bool has = found_new_password;

	found_new_password = false;
	return has;
}

void mk_person_compare(const struct mk_source *s, struct mk_store *st, const struct mk_jid *user,
	int64_t stamp)
{
	struct mk_person_result result;
	struct mk_person_record r;

	if (stamp == 0 || mk_person_read(st, user, &r) < 0 || !mk_str_eqz(r.source, s->name) ||
		r.stamp == stamp)
		return;
	mk_person_update(st, user, 0, &result); /* the next round repeats a failure */
	found_new_password |= result.has_new_password;
}

enum mk_auth_answer mk_person_accepted(const struct mk_dispatch *d, const struct mk_source *s,
	struct mk_store *st, const struct mk_jid *user, uint64_t ticket)
{
	struct entry e;

	if (mk_source_is_internal(s) && !has_directory(d)) {
		mk_person_found(d, s, user, ticket);
		return MK_AUTH_YES;
	}
	/* A directory is asked past the cache: the password may be a new one, or that of a new person. */
	if (mk_source_has_states(s) || !recall(user, &e) || !e.has_login) {
		const struct mk_person_result r = look_up(st, user, MK_UPDATE_PROVED | MK_UPDATE_LOGIN, &e);

		found_new_password |= r.has_new_password && mk_source_has_states(s);
		if (r.source_failed && mk_source_has_states(s))
			return MK_AUTH_LATER;
		/* The caller refuses a suspended account, and can tell her why. */
		if (mk_account_is_suspended(user))
			mk_account_remember(0);
		else if (!is_admitted(&r))
			return MK_AUTH_NO;
	}
	/* It must outlast the password's verifier, which is stored next. */
	if (e.is_internal && !mk_source_is_internal(s))
		mk_login_cache_put_for(user, MK_CACHED_OUTSIDE_PASSWORD, "y", 1, ticket,
			MK_CACHE_SECONDS + 2);
	return MK_AUTH_YES;
}

/* ---- SASL ------------------------------------------------------------------------------------ */

/* Whether a token, a certificate or a ticket of somebody else has opened an internal account. */
static bool came_from_outside(const struct mk_person_login *l)
{
	char yes;

	if (l->is_saved || (l->mech->flags & MK_MECH_SCRAM))
		return false;
	return strcmp(l->mech->name, "PLAIN") != 0 ||
		mk_login_cache_get(l->user, MK_CACHED_OUTSIDE_PASSWORD, &yes, sizeof yes) != 0;
}

static void judge(struct mk_person_login *l, const struct mk_person_result *r)
{
	if (mk_account_is_suspended(l->user))
		return; /* the stream refuses her, and tells her why */
	if (!is_admitted(r)) {
		l->condition = "not-authorized";
		l->reason = "the person is locked, missing or replaced in the credential source";
	} else if (r->has_new_password || (r->ended_grants && l->is_saved)) {
		/* The mechanism has checked outdated credentials. A password may still be right. */
		l->condition = l->mech->flags & MK_MECH_INLINE ? "not-authorized" : "temporary-auth-failure";
		l->reason = "the credentials have just changed in the credential source";
	}
}

bool mk_person_admit(struct mk_store *st, struct mk_person_login *l)
{
	struct entry e = { .is_internal = true };

	if (mk_person_dispatch(l->user) != NULL && (!recall(l->user, &e) || (!l->is_saved && !e.has_login))) {
		if (st == NULL)
			return false;
		const struct mk_person_result r = look_up(st, l->user,
			MK_UPDATE_PROVED | (l->is_saved ? 0 : MK_UPDATE_LOGIN), &e);

		judge(l, &r);
	}
	l->login_ms = e.login_ms;
	if (e.is_internal ? came_from_outside(l) : e.login_ms != 0 && !l->is_saved)
		l->login_ms = mk_wall_ms();
	return true;
}

/* ---- grants ---------------------------------------------------------------------------------- */

bool mk_person_check(struct mk_store *st, const struct mk_jid *user)
{
	struct entry e;

	if (mk_person_dispatch(user) == NULL || recall(user, &e))
		return true;
	const struct mk_person_result r = look_up(st, user, 0, &e);

	return is_admitted(&r);
}

void mk_person_follow(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_person_record r;
	struct entry e;

	if (mk_person_dispatch(user) != NULL && !mk_account_is_suspended(user) && !recall(user, &e) &&
		mk_person_read(st, user, &r) == 0 && !mk_person_was_seen(&r, 1))
		look_up(st, user, 0, &e);
}

static bool accepts_tokens(const struct mk_dispatch *d)
{
	for (uint32_t k = 0; k < d->source_count; k++)
		if (d->sources[k].s->token != NULL)
			return true;
	return false;
}

int64_t mk_person_last_login(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_dispatch *d = mk_person_dispatch(user);
	struct mk_person_record r;
	struct entry e;

	if (d == NULL)
		return 0;
	const bool is_cached = recall(user, &e);

	/* She may just have logged in on another node. */
	if ((!is_cached || !e.has_login) && mk_person_read(st, user, &r) == 0 && r.exists)
		return r.login_ms;
	if (!is_cached)
		look_up(st, user, 0, &e);
	return e.is_internal && accepts_tokens(d) ? mk_wall_ms() : e.login_ms;
}
