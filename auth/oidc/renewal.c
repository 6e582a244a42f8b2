/*
 * oidc/renewal.c - one use of a refresh token (RFC 6749 6), and what its answer means
 *
 * invalid_grant covers a person who has left, a token that has merely lapsed, and an old copy of a token. The
 * provider's details and the notes in her row tell these apart. Without evidence, it is about the person.
 */
#include "oidc.h"

#include <meerkat/retention.h>

#include "../../plugins/lib/json-members/json_members.h"
#include "../../plugins/lib/text/encode.h"

/* Keycloak also refuses tokens while its directory is down, so a refused one is tried for this long. */
#define REFUSED_MS (96 * HOUR_MS)
#define FREQUENT_RETRIES 36
/* A restore with other tools looks like downtime, and must not give a day to people who left long ago. */
#define DOWNTIME_MAX_MS (7 * 24 * HOUR_MS)

enum doubt renewal_doubt(struct mk_inst *i, const struct person *p)
{
	const struct oidc *o = mk_inst_data(i);
	const int64_t due_ms = p->v[C_DUE].as.i, late_ms = mk_wall_ms() - due_ms;

	if (p->v[C_DOUBT].as.i != DOUBT_NONE)
		return (enum doubt)p->v[C_DOUBT].as.i;
	/* While the server is stopped or lacks its database, it neither renews nor takes notes. */
	if (due_ms >= o->started_ms && late_ms <= REFRESH_MS)
		return DOUBT_NONE;
	/* A token from a backup may have been used since. */
	return p->v[C_CONFIRMED].as.i <= o->restored_ms || late_ms > DOWNTIME_MAX_MS ? DOUBT_USED
										     : DOUBT_OUTAGE;
}

struct mk_http_client_request *renewal_begin(struct mk_inst *i, struct mk_store *st, const struct conf *c,
	const struct provider *provider, struct renewal *r)
{
	struct mk_arena *a = mk_store_arena(st);
	struct person claimed = r->person;

	r->doubt = renewal_doubt(i, &r->person);
	claimed.v[C_DUE] = mk_int(mk_wall_ms() + RETRY_MS);
	claimed.v[C_DOUBT] = mk_int(r->doubt != DOUBT_NONE ? r->doubt : DOUBT_USED);
	if (person_put(st, &claimed) != MK_STORE_OK)
		return NULL;
	return provider_token_request(a, c, provider,
		mk_arena_printf(a, "grant_type=refresh_token&refresh_token=%s", url_encode(a, r->token)));
}

static enum cause cause_of(const struct mk_json *answer)
{
	static const struct {
		int64_t code;
		enum cause cause;
	} entra[] = {
		{ 50034, CAUSE_PERSON }, /* deleted */
		{ 50057, CAUSE_PERSON }, /* disabled */
		{ 50105, CAUSE_PERSON }, /* not assigned to the application */
		{ 50133, CAUSE_PERSON }, /* a new password */
		{ 50173, CAUSE_PERSON }, /* her grants were revoked */
		{ 50072, CAUSE_AGE },    /* she has to enrol a second factor */
		{ 50074, CAUSE_AGE },    /* the second factor was not given */
		{ 50076, CAUSE_AGE },    /* a second factor is needed */
		{ 50078, CAUSE_AGE },    /* the second factor is too old */
		{ 50079, CAUSE_AGE },    /* a policy makes her enrol a second factor */
		{ 50158, CAUSE_AGE },    /* an external challenge is needed */
		{ 70008, CAUSE_AGE },    /* unused for too long */
		{ 70043, CAUSE_AGE },    /* the rule "sign-in frequency" */
		{ 700082, CAUSE_AGE },   /* unused for too long */
	};
	const int64_t code = mk_json_int(mk_json_at(mk_json_get(answer, "error_codes"), 0), 0);
	const char *description = json_text_at(answer, "error_description");

	for (size_t k = 0; k < sizeof entra / sizeof *entra; k++)
		if (entra[k].code == code)
			return entra[k].cause;
	if (mk_streq(json_optional_at(answer, "error_subtype"), "invalid_rapt")) /* Google's session length */
		return CAUSE_AGE;
	/* Keycloak. The word "expired" proves nothing: Google and Okta also use it for revoked tokens. */
	if (mk_streq(description, "Stale token"))
		return CAUSE_LOGOUT;
	return mk_streq(description, "User disabled") ? CAUSE_PERSON : CAUSE_UNKNOWN;
}

/* Whether this time has come since the last renewal. The provider's clock may differ a little. */
static bool has_just_passed(const struct person *p, int64_t time_ms)
{
	return time_ms > p->v[C_CONFIRMED].as.i - ROUND_MS && time_ms < mk_wall_ms() + ROUND_MS;
}

bool renewal_was_prevented(const struct renewal *r)
{
	return r->doubt == DOUBT_OUTAGE && mk_wall_ms() - r->person.v[C_CONFIRMED].as.i > HOUR_MS;
}

static enum event event_of_refusal(const struct conf *c, const struct renewal *r)
{
	const struct person *p = &r->person;
	const int64_t now = mk_wall_ms();

	if (r->cause == CAUSE_PERSON)
		return EVENT_REFUSAL;
	/* An old copy gets this answer too. A doubt that is not stored comes from downtime or a restore. */
	if (r->cause == CAUSE_LOGOUT)
		return r->doubt == DOUBT_USED || r->doubt != p->v[C_DOUBT].as.i ? EVENT_OUTDATED
										: EVENT_REFUSAL;
	/* An old backup must not give a day to those who have left since. */
	if (r->doubt == DOUBT_USED && now - p->v[C_CONFIRMED].as.i > GRACE_MS)
		return EVENT_OUTDATED;
	if (r->cause == CAUSE_AGE || renewal_was_prevented(r) || has_just_passed(p, p->v[C_ENDS].as.i) ||
		has_just_passed(p, p->v[C_ISSUED].as.i + c->token_lifetime))
		return EVENT_LAPSE;
	return r->doubt != DOUBT_NONE ? EVENT_OUTDATED : EVENT_REFUSAL;
}

void renewal_read(struct mk_arena *a, const struct conf *c, struct renewal *r,
	const struct mk_http_client_response *res)
{
	r->why = provider_parse(a, res, &r->id.tokens);
	r->event = r->why == NULL ? EVENT_CONFIRMED : EVENT_NO_ANSWER;
	if (r->why == NULL)
		return;
	r->cause = cause_of(r->id.tokens);
	if (res->status / 100 == 4 &&
		(r->cause != CAUSE_UNKNOWN ||
			mk_streq(json_optional_at(r->id.tokens, "error"), "invalid_grant")))
		r->event = event_of_refusal(c, r);
	mk_json_free(&r->id.tokens);
}

/* Some providers count failures, and then refuse logins too. Those that name a cause may name another. */
static int64_t delay_after_refusal(const struct renewal *r, int64_t refusals)
{
	if (r->cause == CAUSE_PERSON && refusals < FREQUENT_RETRIES)
		return RETRY_MS;
	if (r->cause == CAUSE_PERSON || r->cause == CAUSE_AGE)
		return REFRESH_MS;
	return (uint64_t)refusals < 4 ? RETRY_MS << (2 * refusals) : DELAY_MAX_MS;
}

static void note_refusal(const struct renewal *r, struct person *p)
{
	const int64_t refusals = p->v[C_REFUSALS].as.i;

	/* Version 0.2.0 counts no refusals, and takes a lapse for one. */
	if (p->state == STATE_REVOKED && refusals == 0 && r->cause == CAUSE_AGE)
		p->state = STATE_EXPIRED;
	p->v[C_DUE] = mk_int(mk_wall_ms() + delay_after_refusal(r, refusals));
	const bool has_lapsed = state_after(p->state, r->event) == STATE_LAPSED;
	p->v[C_REFUSALS] = mk_int(has_lapsed ? 0 : refusals + 1);
	p->v[C_DOUBT] = mk_int(has_lapsed && r->cause == CAUSE_UNKNOWN ? DOUBT_USELESS : DOUBT_NONE);
	if (p->state == STATE_REVOKED && mk_retention_ms() - p->v[C_CONFIRMED].as.i > REFUSED_MS)
		p->v[C_TOKEN] = mk_absent();
}

void renewal_note(struct mk_arena *a, const struct conf *c, const struct renewal *r, struct person *p)
{
	if (r->event == EVENT_CONFIRMED)
		person_confirm(a, c, p, r->id.tokens);
	else if (r->event == EVENT_NO_ANSWER)
		p->v[C_DOUBT] = mk_int(r->doubt != DOUBT_NONE ? r->doubt : DOUBT_OUTAGE);
	else
		note_refusal(r, p);
}
