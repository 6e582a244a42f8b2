/*
 * oidc/account.c - decides which account a person of the provider gets, and records her logins
 *
 * The person is the pair of issuer and subject. Her name counts only at the first login, and proves nothing:
 * at some providers, users can edit it.
 */
#include "oidc.h"

#include <meerkat/account.h>
#include <meerkat/activity.h>
#include <meerkat/audit.h>
#include <meerkat/import.h>
#include <meerkat/move.h>
#include <meerkat/person.h>
#include <meerkat/placement.h>
#include <meerkat/retention.h>
#include <meerkat/status.h>

#define WRITE_ATTEMPTS 3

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

static struct refusal taken(struct mk_store *st, const struct mk_jid *user, const char *why)
{
	return (struct refusal){ "taken",
		mk_arena_printf(mk_store_arena(st),
			"%s %s; `meerkatctl oidc link` can give it to this person", mk_jid_full(user), why) };
}

static struct refusal claim_name(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const char *subject)
{
	const struct conf *c = mk_inst_conf(i);
	struct mk_row old = { .version = MK_NEW };
	const enum mk_store_status s = person_get(st, user, &old);
	int r = s == MK_STORE_OK ? 1 : is_in_use(st, user);

	if (s > MK_STORE_NOTFOUND || r < 0)
		return UNAVAILABLE("storage or a credential source does not answer");
	if (mk_account_rank(user) != MK_RIGHTS_NONE)
		return taken(st, user, "is an administrator's address");
	if (s == MK_STORE_OK && mk_str_eqz(mk_value_str(&old.v[C_ISSUER]), c->issuer))
		return taken(st, user, "belongs to another person of the provider");
	if (r == 1 && !c->link_existing)
		return taken(st, user, "is in use");
	r = account_link(i, st, user, subject, old.version);
	if (r == -MK_EEXIST || r == -MK_EPERM)
		return (struct refusal){ "taken", "the address belongs to a service, or to another region" };
	return r < 0 ? NO_STORAGE : ACCEPTED;
}

static struct refusal first_login(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
	struct identity *id, struct mk_jid **user_out)
{
	const struct conf *c = mk_inst_conf(i);
	const struct mk_json *claims;
	const struct refusal no = identity_find(i, mk_store_arena(st), id, c->username_key, &claims);

	if (no.code != NULL)
		return no;
	*user_out = claims_user(claims, c->username_key, domain);
	if (*user_out == NULL)
		return INVALID(mk_arena_printf(mk_store_arena(st),
			"the claim '%s' gives no address: " CLAIMS_NO_USER, c->username_key));
	return claim_name(i, st, *user_out, id->subject);
}

/* Without offline_access, Keycloak's token lapses with the browser's session, as if the person had left. */
static const char *lasting_token(const struct mk_json *tokens)
{
	const bool lapses = mk_json_real(mk_json_get(tokens, "refresh_expires_in"), 0) > 0 &&
		!claims_have_scopes(tokens, "offline_access");

	return lapses ? NULL : text_at(tokens, "refresh_token");
}

/* A script in the chat must not reuse the authentication that has opened the chat, or the console. */
static bool is_authentication_used(const struct identity *id, int64_t last_issued)
{
	const bool has_clock_gone_back = identity_time(id, "iat") + MINUTE_MS < last_issued;

	return identity_time(id, "auth_time") <= last_issued && !has_clock_gone_back;
}

static struct refusal record_login(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct identity *id, bool is_full)
{
	enum mk_store_status s = MK_STORE_CONFLICT;

	for (int attempt = 0; attempt < WRITE_ATTEMPTS && s == MK_STORE_CONFLICT; attempt++) {
		struct mk_value row[COLUMNS];
		struct mk_row old;

		if (person_get(st, user, &old) != MK_STORE_OK)
			return NO_STORAGE;
		if (mk_account_is_moving(user) || !mk_str_eqz(mk_value_str(&old.v[C_SUBJECT]), id->subject))
			return UNAVAILABLE("the account is being changed");
		if (is_full && is_authentication_used(id, old.v[C_ISSUED].as.i))
			return INVALID(
				"the provider has not authenticated the person again since her last login");
		memcpy(row, old.v, sizeof row);
		person_set_token(mk_store_arena(st), mk_inst_conf(i), row, lasting_token(id->tokens));
		row[C_STATE] = mk_int(STATE_ACTIVE);
		row[C_ISSUED] = mk_int(identity_time(id, "iat"));
		row[C_CONFIRMED] = mk_int(mk_retention_start_ms());
		row[C_DUE] = mk_int(mk_wall_ms() + REFRESH_MS);
		s = mk_put(st, &people, row, old.version);
	}
	if (s != MK_STORE_OK)
		return NO_STORAGE;
	/* Another source's outage matters only if a suspension has to be lifted. */
	return mk_person_refresh(st, user) < 0 && mk_account_is_suspended(user) ? NO_STORAGE : ACCEPTED;
}

struct refusal account_log_in(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
	struct identity *id, bool is_full, struct mk_jid **user_out)
{
	const int r = person_find(st, mk_inst_conf(i), domain, id->subject, user_out);
	struct refusal no = r < 0 ? NO_STORAGE : ACCEPTED;

	if (r == -MK_ENOENT)
		no = first_login(i, st, domain, id, user_out);
	return no.code != NULL ? no : record_login(i, st, *user_out, id, is_full);
}
