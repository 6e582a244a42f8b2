/*
 * oidc/account.c - decides which account a person of the provider gets, and records her logins
 *
 * The person is the pair of issuer and subject. Her name counts only at the first login, and proves nothing:
 * at some providers, users can edit it.
 */
#include "oidc.h"

#include <meerkat/account.h>
#include <meerkat/activity.h>
#include <meerkat/address_state.h>
#include <meerkat/audit.h>
#include <meerkat/import.h>
#include <meerkat/move.h>
#include <meerkat/person.h>
#include <meerkat/placement.h>
#include <meerkat/status.h>
#include <meerkat/update.h>

int account_link(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const char *subject,
	uint64_t expect)
{
	const struct conf *c = mk_inst_conf(i);
	const struct mk_value row[COLUMNS] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_textz(c->issuer), mk_textz(subject), mk_int(STATE_LINKED), mk_absent(), mk_int(0),
		mk_int(0), mk_int(0) };
	const enum mk_auth_answer exists = mk_account_exists(st, user);
	int r = exists == MK_AUTH_LATER ? -MK_EAGAIN : 0;

	if (exists == MK_AUTH_UNKNOWN)
		r = mk_account_prepare(st, user);
	if (r == 0)
		r = mk_store_code(mk_put(st, &people, row, expect));
	if (r < 0)
		return r;
	if (exists == MK_AUTH_UNKNOWN)
		mk_account_created(st, user);
	mk_audit(i, "an account is linked to a person of the provider", "user=%s subject=%s",
		mk_jid_full(user), subject);
	return 0;
}

/* 1, 0 or -MK_EAGAIN. A name that no source knows may still have data, as after a move from LDAP. */
static int is_in_use(struct mk_store *st, const struct mk_jid *user)
{
	const enum mk_auth_answer exists = mk_account_exists(st, user);
	struct mk_account_activity activity = { .size = sizeof activity };

	if (exists != MK_AUTH_UNKNOWN)
		return exists == MK_AUTH_LATER ? -MK_EAGAIN : 1;
	int r = mk_region_check_name(st, user);
	if (r < 0)
		return r == -MK_EEXIST ? 1 : r;
	r = mk_account_activity(st, user, &activity);
	return r == -MK_ENOENT ? 0 : r < 0 ? r : 1;
}

/* 1, 0 or -MK_EAGAIN. If a source has the name now, an administrator has given it out again. */
static int is_removed(struct mk_store *st, const struct mk_jid *user)
{
	const enum mk_auth_answer exists = mk_account_exists(st, user);

	if (exists != MK_AUTH_UNKNOWN)
		return exists == MK_AUTH_LATER ? -MK_EAGAIN : 0;
	return mk_address_was_removed(st, user, 0);
}

static struct refusal taken(struct mk_store *st, const struct mk_jid *user, const char *why)
{
	return (struct refusal){ "taken",
		mk_arena_printf(mk_store_arena(st),
			"%s %s; `meerkatctl oidc link` can give it to this person", mk_jid_full(user), why) };
}

static struct refusal claim_name(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const char *subject, bool may_link)
{
	const struct conf *c = mk_inst_conf(i);
	struct mk_row old = { .version = MK_NEW };
	const enum mk_store_status s = person_get(st, user, &old);
	int r = s == MK_STORE_OK ? 1 : is_in_use(st, user);
	const int removed = s == MK_STORE_OK ? 0 : is_removed(st, user);

	if (s > MK_STORE_NOTFOUND || r < 0 || removed < 0)
		return UNAVAILABLE("storage or a credential source does not answer");
	if (mk_account_rank(user) != MK_RIGHTS_NONE)
		return taken(st, user, "is an administrator's address");
	if (s == MK_STORE_OK && mk_str_eqz(mk_value_str(&old.v[C_ISSUER]), c->issuer))
		return taken(st, user, "belongs to another person of the provider");
	if (removed)
		return taken(st, user, "is the address of a removed account");
	if (r == 1 && !may_link)
		return taken(st, user, "is in use");
	r = account_link(i, st, user, subject, old.version);
	if (r == -MK_EEXIST || r == -MK_EPERM)
		return (struct refusal){ "taken", "the address belongs to a service, or to another region" };
	return r < 0 ? NO_STORAGE : ACCEPTED;
}

static struct refusal first_login(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
	struct identity *id, struct mk_jid **user_out)
{
	bool may_link = false;
	const struct refusal no = name_find(i, mk_store_arena(st), id, domain, user_out, &may_link);

	return no.code != NULL ? no : claim_name(i, st, *user_out, id->subject, may_link);
}

/* Without offline_access, Keycloak's token lapses with the browser's session, as if the person had left. */
static const struct mk_json *lasting_tokens(const struct mk_json *tokens)
{
	const bool lapses = mk_json_real(mk_json_get(tokens, "refresh_expires_in"), 0) > 0 &&
		!claims_have_scopes(tokens, "offline_access");

	return lapses ? NULL : tokens;
}

/* A script in the chat must not reuse the authentication that has opened the chat, or the console. */
static bool is_authentication_used(const struct identity *id, int64_t last_issued)
{
	const bool has_clock_gone_back = identity_time(id, "iat") + MINUTE_MS < last_issued;

	return identity_time(id, "auth_time") <= last_issued && !has_clock_gone_back;
}

/* The row has changed, or storage has failed. */
#define AGAIN ((struct refusal){ "again", NULL })

/* Tries the token of her former login. Afterwards r->person has the state that follows, not yet stored. */
static struct refusal try_former_token(struct mk_inst *i, struct mk_store *st, struct renewal *r)
{
	const struct conf *c = mk_inst_conf(i);
	struct mk_arena *a = mk_store_arena(st);
	const struct provider *provider = provider_get(i, a);
	struct person *p = &r->person;

	if (provider == NULL)
		return NO_PROVIDER;
	const struct mk_http_client_request *q = renewal_begin(i, st, c, provider, r);
	if (q == NULL)
		return AGAIN;
	const struct mk_http_client_response *res = mk_http_client_call(i, q, a);
	renewal_read(a, c, r, res);
	const bool is_current = person_reread(st, p) == MK_STORE_OK;
	/* A new token would hide a revocation for good. If a round fails too, that is an outage. */
	if (r->event == EVENT_NO_ANSWER && r->doubt == DOUBT_NONE &&
		(res->status / 100 != 4 || res->status == 429)) {
		p->v[C_DOUBT] = mk_int(res->error == -MK_ETIMEOUT ? DOUBT_USED : DOUBT_NONE);
		if (is_current)
			person_put(st, p);
		return UNAVAILABLE(r->why);
	}
	/* At some providers, this very login has ended the token. */
	if (r->event == EVENT_REFUSAL && r->cause == CAUSE_UNKNOWN && !c->parallel_tokens)
		r->event = EVENT_OUTDATED;
	renewal_note(a, c, r, p);
	p->state = state_after(p->state, r->event);
	identity_fini(&r->id);
	return ACCEPTED;
}

/* She is welcome, but her former login is not: somebody else may have made it. */
static struct refusal end_older_logins(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct person *p)
{
	if (mk_account_keys_changed(st, user, true) < 0) {
		person_put(st, p); /* so that her next login repeats it */
		return NO_STORAGE;
	}
	mk_audit(i, "the provider has revoked a person's former login, so her older logins have ended",
		"user=%s", mk_jid_full(user));
	return ACCEPTED;
}

static struct refusal record_login(struct mk_inst *i, struct mk_store *st, struct login *l)
{
	const struct conf *c = mk_inst_conf(i);
	struct mk_arena *a = mk_store_arena(st);
	const int64_t facts = FACT_LOGIN | (identity_is_named(i, a, &l->id) ? FACT_USERINFO : 0) |
		(l->lacks_auth_time ? FACT_NO_AUTH_TIME : 0);
	struct mk_row old;

	if (person_get(st, l->user, &old) != MK_STORE_OK)
		return NO_STORAGE;
	if (mk_account_is_moving(l->user) || !mk_str_eqz(mk_value_str(&old.v[C_SUBJECT]), l->id.subject))
		return UNAVAILABLE("the account is being changed");
	l->is_fresh &= !is_authentication_used(&l->id, old.v[C_ISSUED].as.i);
	if (l->must_be_fresh && !l->is_fresh)
		return INVALID("the provider has not authenticated the person again since her last login");

	struct renewal former = { .person = person_of(&old), .token = person_token(a, c, old.v) };
	struct person *p = &former.person;
	struct refusal no = ACCEPTED;

	if (former.token != NULL && p->v[C_DOUBT].as.i != DOUBT_USELESS)
		no = try_former_token(i, st, &former);
	if (no.code == NULL && p->state == STATE_REVOKED)
		no = end_older_logins(i, st, l->user, p);
	if (no.code != NULL)
		return no;
	/* The scopes pass through her browser. Removing some there must not end the checks of her. */
	const bool had_userinfo = (p->v[C_FACTS].as.i & FACT_USERINFO) && former.event == EVENT_CONFIRMED;
	const bool is_worse = had_userinfo && !(facts & FACT_USERINFO) && l->id.userinfo != NULL;
	if (former.event != EVENT_CONFIRMED)
		p->v[C_TOKEN] = mk_absent();
	person_confirm(a, c, p, is_worse ? NULL : lasting_tokens(l->id.tokens));
	p->state = STATE_ACTIVE;
	p->v[C_ISSUED] = mk_int(identity_time(&l->id, "iat"));
	p->v[C_FACTS] = mk_int(facts | (is_worse && old.v[C_STATE].as.i == STATE_ACTIVE ? FACT_USERINFO : 0));
	const enum mk_store_status s = person_put(st, p);
	if (s != MK_STORE_OK)
		return s == MK_STORE_CONFLICT ? AGAIN : NO_STORAGE;
	/* Another source's outage matters only if a suspension has to be lifted. */
	return mk_person_refresh(st, l->user) < 0 && mk_account_is_suspended(l->user) ? NO_STORAGE : ACCEPTED;
}

struct refusal account_log_in(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct login *l)
{
	const int r = person_find(st, mk_inst_conf(i), domain, l->id.subject, &l->user);
	struct refusal no = r < 0 ? NO_STORAGE : ACCEPTED;

	if (r == -MK_ENOENT)
		no = first_login(i, st, domain, &l->id, &l->user);
	if (no.code != NULL)
		return no;
	MK_UPDATE(&people, mk_jid_domain(l->user), mk_jid_local(l->user), mk_streq(no.code, AGAIN.code))
		no = record_login(i, st, l);
	return mk_streq(no.code, AGAIN.code) ? NO_STORAGE : no;
}
