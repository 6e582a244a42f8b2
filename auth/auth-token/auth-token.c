/*
 * auth-token.c - tokens for clients that come from MongooseIM (its mod_auth_token)
 *
 * An access token lets a client in for an hour, a refresh token for weeks, and brings a new access
 * token. A provision token comes from somebody else who has a secret in common with us: it makes
 * the account. SASL calls all of them X-OAUTH.
 *
 * Tokens are signed, not stored. A row for each account has a number that goes into the signature;
 * a new number ends all tokens. A token from a session with a further password ends with its id
 * (meerkat/credential.h), which goes into the key too, so that older nodes refuse it. All runs in jobs.
 *
 * An imported row has MongooseIM's sequence number, which is far below those made here. That server's
 * tokens are valid only while the row has such a number, so whatever ends our tokens ends them too.
 */
#include <stdio.h>

#include <meerkat/address_state.h>
#include <meerkat/account.h>
#include <meerkat/buf.h>
#include <meerkat/credential.h>
#include <meerkat/person.h>
#include <meerkat/placement.h>
#include <meerkat/plugin.h>
#include <meerkat/rights.h>
#include <meerkat/server.h>
#include <meerkat/svc/client-certificates.h>
#include <meerkat/svc/portable.h>
#include <meerkat/svc/self-service.h>
#include <meerkat/svc/vcard.h>
#include <meerkat/workaround.h>
#include <meerkat/update.h>

#include "../../plugins/lib/command-results/command_results.h"
#include "../../plugins/lib/text/encode.h"
#include "token.h"

#define NS_TOKEN     "erlang-solutions.com:xmpp:token-auth:0"
/* Times in tokens are seconds since the year 0. */
#define YEAR_1970    INT64_C(62167219200)
#define IMPORTED_MAX INT32_MAX         /* of numbers                            */
#define KEY_MAX      16384             /* bytes of a key file                   */

struct conf {
	bool for_certificates;
	int64_t access, refresh, max_login_age;
	const char *provision_secret, *provision_key_file, *imported_key_file;
};
static const struct mk_conf_item items[] = {
	MK_CONF_MS(struct conf, access, "1h", "1s..365d", "How long an access token is valid."),
	MK_CONF_MS(struct conf, refresh, "25d", "1s..3650d", "How long a refresh token is valid."),
	MK_CONF_MAX_LOGIN_AGE(struct conf),
	MK_CONF_B(struct conf, for_certificates, "no",
		"Whether a session that has logged in by a client certificate gets tokens, which outlive the "
		"certificate."),
	MK_CONF_FIELD(struct conf, provision_secret, const char *, MK_CONF_SECRET, 0, NULL, NULL,
		"The secret in common with whoever signs provision tokens, which make accounts. Without "
		"it, or provision_key_file, there are none."),
	MK_CONF_FIELD(struct conf, provision_key_file, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"Used if provision_secret is not set: a file whose bytes are that secret, up to 16 KB, "
		"including any line end."),
	MK_CONF_FIELD(struct conf, imported_key_file, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"The file of MongooseIM's key token_secret, with which imported accounts keep their tokens. "
		"Remove the setting when those have expired."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

enum { M_ISSUED, M_LOGINS, M_FAILED, M_PROVISIONED, M_REVOKED };
static const struct mk_metric
	issued = { sizeof(struct mk_metric), MK_COUNTER, "issued_total", "Tokens given to clients." },
	logins = { sizeof(struct mk_metric), MK_COUNTER, "logins_total", "Logins by a token." },
	failed = { sizeof(struct mk_metric), MK_COUNTER, "failed_total", "Logins refused." },
	provisioned = { sizeof(struct mk_metric), MK_COUNTER, "provisioned_total",
		"Accounts made by a provision token." },
	revoked = { sizeof(struct mk_metric), MK_COUNTER, "revoked_total",
		"Accounts whose tokens were revoked." };
static const struct mk_metric *const metrics[] = { &issued, &logins, &failed, &provisioned, &revoked,
	NULL };

static struct mk_workaround wa_replace_vcard = MK_WORKAROUND("auth-token.replace-vcard", 0,
	"A provision token also replaces the vCard of an existing account.");
static struct mk_workaround wa_domain_admins = MK_WORKAROUND("auth-token.domain-admins", MK_WEAKENS,
	"The administrator of a domain can request login tokens for its users.");
static struct mk_workaround wa_strict_revoke = MK_WORKAROUND("auth-token.strict-revoke", 0,
	"Revoking the tokens of a user who never had one is an error.");
static struct mk_workaround *const workarounds[] = { &wa_replace_vcard, &wa_domain_admins, &wa_strict_revoke,
	NULL };

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "number", MK_INT, 0 },               /* ms since 1970 when it was made, or more */
	{ "generation", MK_INT, MK_COL_NULL }, /* meerkat/account.h; since version 2    */
	{ 0 }
};
static const struct mk_table numbers = { .size = sizeof numbers, .version = 2, .name = "auth_token",
	.columns = columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_CONDITIONS) };
static const struct mk_table *const tables[] = { &numbers, NULL };

/* ---- numbers ------------------------------------------------------------------------------ */

/* Reads the number that the user's valid tokens are signed with. NOTFOUND: there are none. */
static enum mk_store_status number_get(struct mk_store *st, const struct mk_jid *user,
	int64_t *number, uint64_t *version, int64_t *generation_out)
{
	struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_account_record record = { .size = sizeof record };
	struct mk_row row;
	enum mk_store_status s = mk_account_record(st, user, &record) < 0 ? MK_STORE_RETRY
		: mk_get(st, &numbers, key, &row);

	*number = s == MK_STORE_OK ? row.v[2].as.i : 0;
	*version = s == MK_STORE_OK ? row.version : MK_NEW;
	if (generation_out != NULL)
		*generation_out = record.generation;
	if (s == MK_STORE_OK && mk_generation_of(&row.v[3], *number) < record.password)
		return MK_STORE_NOTFOUND;
	return s;
}

/* Creates the number if there is none. is_new replaces an existing one, which revokes all tokens. */
static enum mk_store_status number_make(struct mk_store *st, const struct mk_jid *user, bool is_new,
	int64_t *number)
{
	enum mk_store_status s = MK_STORE_CONFLICT;
	uint64_t version;
	int64_t generation;

	MK_UPDATE(&numbers, mk_jid_domain(user), mk_jid_local(user), s == MK_STORE_CONFLICT) {
		s = number_get(st, user, number, &version, &generation);
		if (s != MK_STORE_NOTFOUND && (s != MK_STORE_OK || !is_new))
			return s;
		int64_t now = mk_wall_ms();
		*number = now > *number ? now : *number + 1;
		struct mk_value row[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
			mk_int(*number), mk_int(generation) };
		s = mk_put(st, &numbers, row, version);
	}
	return s;
}

/* A number that was made here may stand for a revocation, so it is never replaced. */
static int import(struct mk_inst *, struct mk_store *st, const struct mk_jid *user, const struct mk_elem *e,
	struct mk_portable *p)
{
	struct mk_account_record record = { .size = sizeof record };
	int64_t sequence, number;
	uint64_t version;

	if (mk_parse_int(mk_strz(mk_elem_attr(e, "sequence")), 1, IMPORTED_MAX, &sequence) < 0)
		return -MK_EINVAL;
	if (mk_account_record(st, user, &record) < 0 ||
	    number_get(st, user, &number, &version, NULL) > MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	if (number > IMPORTED_MAX || record.password > record.lifetime) {
		mk_portable_left(p, 1, "the account has had a new password, a revocation or tokens here");
		return 0;
	}
	const struct mk_value row[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_int(sequence), mk_int(record.generation) };

	mk_portable_took(p, 1);
	return mk_portable_is_trial(p) || sequence <= number ||
		mk_put(st, &numbers, row, version) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

/* ---- tokens --------------------------------------------------------------------------------- */

static void mac_make(const void *key, size_t key_n, struct mk_str body, char out[MAC_SIZE + 1])
{
	uint8_t mac[48];

	mk_hmac(MK_SHA384, key, key_n, body.p, body.n, mac);
	mk_hex_encode(out, mac, sizeof mac);
}

/* The key is derived from the account's number, so tokens of an older number are invalid. Returns the
 * number of valid signatures, of which the first is for a new token. */
static unsigned token_sign(int64_t number, int64_t credential, struct mk_str body,
	char out[MK_SIGNING_KEYS][MAC_SIZE + 1])
{
	char purpose[64];
	uint8_t keys[MK_SIGNING_KEYS][32];
	unsigned n;

	if (credential == 0)
		snprintf(purpose, sizeof purpose, "auth-token %lld", (long long)number);
	else
		snprintf(purpose, sizeof purpose, "auth-token %lld %lld", (long long)number,
			(long long)credential);
	n = mk_server_signing_keys(purpose, keys);
	for (unsigned k = 0; k < n; k++)
		mac_make(keys[k], sizeof keys[k], body, out[k]);
	explicit_bzero(keys, sizeof keys);
	return n;
}

static struct mk_str token_make(struct mk_inst *i, struct mk_arena *a, enum kind kind,
	const struct mk_jid *user, int64_t number, int64_t credential)
{
	const struct conf *c = mk_inst_conf(i);
	int64_t expiry = (mk_wall_ms() + (kind == ACCESS ? c->access : c->refresh)) / 1000 + YEAR_1970;
	struct mk_str whose = mk_jid_bare(user);
	char tail[64], macs[MK_SIGNING_KEYS][MAC_SIZE + 1], *p;
	/* Fields end in a NUL; the last one before the signature's does, too. */
	size_t head_n = strlen(kind_names[kind]) + 1, tail_n = (size_t)snprintf(tail, sizeof tail,
		"%lld", (long long)expiry) + 1;

	if (kind == REFRESH)
		tail_n += (size_t)snprintf(tail + tail_n, sizeof tail - tail_n, "%lld",
			(long long)number) + 1;
	if (credential != 0)
		tail_n += (size_t)snprintf(tail + tail_n, sizeof tail - tail_n, "%lld",
			(long long)credential) + 1;
	size_t n = head_n + whose.n + 1 + tail_n;
	p = mk_arena_alloc(a, n + MAC_SIZE + 1);
	memcpy(p, kind_names[kind], head_n);
	memcpy(p + head_n, whose.p, whose.n);
	memcpy(p + head_n + whose.n + 1, tail, tail_n);
	token_sign(number, credential, (struct mk_str){ p, n - 1 }, macs);
	memcpy(p + n, macs[0], MAC_SIZE + 1);
	mk_metric_add(i, M_ISSUED, 1);
	return (struct mk_str){ p, n + MAC_SIZE };
}

static bool is_over(const struct token *t)
{
	int64_t expiry;

	return mk_parse_int(t->expiry, 0, INT64_MAX, &expiry) < 0 ||
	       expiry - YEAR_1970 <= mk_wall_ms() / 1000;
}

/* ---- X-OAUTH --------------------------------------------------------------------------------- */

static enum mk_sasl_result refused(struct mk_inst *i, struct mk_sasl *x, const char *condition)
{
	mk_metric_add(i, M_FAILED, 1);
	if (strcmp(condition, "not-authorized") == 0)
		mk_sasl_note(x, "failure-reason", "the token was not accepted");
	return mk_sasl_fail(x, condition);
}

/* The checks return NULL if the token is valid, or else a SASL error condition. */
static const char *check_key(const struct token *t, struct mk_str key)
{
	char mac[MAC_SIZE + 1];

	mac_make(key.p, key.n, t->body, mac);
	return mk_equal_ct(mac, t->mac.p, MAC_SIZE) && !is_over(t) ? NULL : "not-authorized";
}

static const char *check_key_file(struct mk_inst *i, const struct token *t, const char *path)
{
	if (path == NULL)
		return "not-authorized";
	FILE *f = fopen(path, "re");
	char *key = mk_alloc(KEY_MAX + 1);
	const size_t n = f != NULL ? fread(key, 1, KEY_MAX + 1, f) : 0;
	const char *why = "temporary-auth-failure";

	if (n != 0 && n <= KEY_MAX && !ferror(f))
		why = check_key(t, (struct mk_str){ key, n });
	else
		mk_log(i, MK_ERROR, "a key for tokens is unreadable, empty or too long", "file=%s", path);
	if (f != NULL)
		fclose(f);
	explicit_bzero(key, n);
	mk_free(key);
	return why;
}

/* Only the expiry of MongooseIM's token tells when it was issued. */
static bool is_of_former_holder(const struct conf *c, const struct token *t, int64_t lifetime)
{
	const int64_t validity_ms = t->kind == ACCESS ? c->access : c->refresh;
	int64_t expiry;

	return lifetime != 0 && (mk_parse_int(t->expiry, 0, INT64_MAX, &expiry) < 0 ||
		expiry - YEAR_1970 <= (mk_uid_time(lifetime) + validity_ms) / 1000);
}

/* MongooseIM revokes refresh tokens by raising the number, which begins again for a name's next holder. Its
 * access tokens have none. */
static const char *check_imported(struct mk_inst *i, struct mk_store *st, const struct token *t,
	const struct mk_jid *user, int64_t number)
{
	const struct conf *c = mk_inst_conf(i);
	struct mk_account_record record = { .size = sizeof record };
	int64_t sequence;

	if (number > IMPORTED_MAX ||
	    (t->kind == REFRESH && mk_parse_int(t->rest, number, IMPORTED_MAX, &sequence) < 0))
		return "not-authorized";
	if (mk_account_record(st, user, &record) < 0)
		return "temporary-auth-failure";
	return is_of_former_holder(c, t, record.lifetime) ? "not-authorized"
		: check_key_file(i, t, c->imported_key_file);
}

static const char *check_own(struct mk_inst *i, struct mk_store *st, const struct token *t,
	const struct mk_jid *user, int64_t *number)
{
	char macs[MK_SIGNING_KEYS][MAC_SIZE + 1];
	bool is_signed = false;
	uint64_t version;
	enum mk_store_status s = number_get(st, user, number, &version, NULL);

	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return "temporary-auth-failure";
	for (unsigned k = token_sign(*number, credential_of(t), t->body, macs); k-- > 0;)
		is_signed |= mk_equal_ct(macs[k], t->mac.p, MAC_SIZE);
	if (s != MK_STORE_OK || is_over(t))
		return "not-authorized";
	const char *why = is_signed ? NULL : check_imported(i, st, t, user, *number);
	if (why != NULL)
		return why;
	/* An external directory does not notify us of removed users. */
	switch (mk_account_exists(st, user)) {
	case MK_AUTH_YES:
		return NULL;
	case MK_AUTH_LATER:
		return "temporary-auth-failure";
	default:
		return "not-authorized";
	}
}

/* Stores the token's vCard. If that fails, the user can still fill it in. */
static void vcard_set(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str xml)
{
	struct mk_inst *vcard;
	const struct mk_vcard_svc *svc = mk_service_get(i, "vcard", 1, &vcard);
	struct mk_elem *e = NULL;

	if (svc == NULL || xml.n == 0)
		return;
	if (mk_elem_read(mk_store_arena(st), xml, &e) < 0 || svc->set(vcard, st, user, e) < 0)
		mk_log(i, MK_WARN, "the vCard of a provision token could not be stored", "user=%s",
			mk_jid_full(user));
}

/* 0, -MK_EEXIST if it is there already, or an error. As in a registration, a name whose account a restore has
 * lost stays taken, because it still has contacts and rights. */
static int account_make(struct mk_store *st, const struct mk_jid *user)
{
	char password[40];
	int r;

	switch (mk_address_state(st, user)) {
	case MK_ADDRESS_IS_ACCOUNT:
		return -MK_EEXIST;
	case MK_ADDRESS_IS_HIDDEN:
	case MK_ADDRESS_IS_DISABLED:
	case MK_ADDRESS_IS_GUEST:
		return -MK_EPERM;
	case MK_ADDRESS_IS_UNDECIDED:
		return -MK_EAGAIN;
	case MK_ADDRESS_IS_LOST:       /* or it is being created; the region tells */
	case MK_ADDRESS_IS_UNUSED:
		break;
	}
	/* A token does not say when it was made, so it may be the removed person's. */
	r = mk_address_was_removed(st, user, 0);
	if (r != 0)
		return r < 0 ? r : -MK_EPERM;
	r = mk_region_check_name(st, user);
	if (r < 0)
		return r == -MK_EEXIST ? -MK_EPERM : r;
	/* A random password that nobody knows: this user logs in with tokens. */
	mk_token(password, sizeof password, 20);
	r = mk_account_set_password(st, user, mk_strz(password), true);
	explicit_bzero(password, sizeof password);
	return r;
}

/* The account is made if there is none. */
static const char *check_provision(struct mk_inst *i, struct mk_store *st, const struct token *t,
	const struct mk_jid *user)
{
	const struct conf *c = mk_inst_conf(i);
	const char *why = c->provision_secret != NULL ? check_key(t, mk_strz(c->provision_secret))
		: check_key_file(i, t, c->provision_key_file);

	if (why != NULL)
		return why;
	int r = account_make(st, user);
	if (r < 0 && r != -MK_EEXIST)
		return r == -MK_EAGAIN || r == -MK_EIO ? "temporary-auth-failure" : "not-authorized";
	if (r == 0)
		mk_metric_add(i, M_PROVISIONED, 1);
	if (r == 0 || mk_workaround(i, &wa_replace_vcard))
		vcard_set(i, st, user, t->rest);
	return NULL;
}

static enum mk_sasl_result let_in(struct mk_inst *i, struct mk_sasl *x, struct mk_store *st,
	const struct token *t, const struct mk_jid *user)
{
	int64_t number = 0;

	mk_sasl_claim(x, user);
	const char *why = t->kind == PROVISION ? check_provision(i, st, t, user)
	                                       : check_own(i, st, t, user, &number);
	enum mk_auth_answer a = why == NULL ? mk_sasl_credential_grant(x, st, user, credential_of(t))
		: MK_AUTH_YES;
	if (a != MK_AUTH_YES)
		why = a == MK_AUTH_LATER ? "temporary-auth-failure" : "not-authorized";
	if (why == NULL && t->kind != PROVISION) {
		const struct conf *c = mk_inst_conf(i);

		mk_sasl_note(x, MK_NOTE_SAVED_LOGIN, "yes");
		if (mk_login_is_too_old(mk_person_last_login(st, user), c->max_login_age))
			why = "credentials-expired";
	}
	if (why == NULL && mk_sasl_user(x, user) < 0)
		why = "not-authorized";
	if (why != NULL)
		return refused(i, x, why);
	if (t->kind == REFRESH)
		mk_sasl_say(x, token_make(i, mk_sasl_arena(x), ACCESS, user, number, credential_of(t)));
	mk_metric_add(i, M_LOGINS, 1);
	return MK_SASL_OK;
}

static enum mk_sasl_result step_stored(struct mk_inst *i, struct mk_sasl *x, struct mk_str data,
	struct mk_store *st)
{
	struct mk_jid *user = NULL;
	enum mk_sasl_result r;
	struct token t;

	/* MongooseIM's tokens name the resource that has asked for them. */
	if (!token_read(data, &t) ||
	    mk_jid_parse((struct mk_str){ t.jid.p, strcspn(t.jid.p, "/") }, &user) < 0)
		return refused(i, x, "not-authorized");
	r = mk_jid_local(user).n != 0 &&
	    mk_str_eq(mk_jid_domain(user), mk_sasl_domain(x)) ? let_in(i, x, st, &t, user)
	                                                      : refused(i, x, "not-authorized");
	mk_jid_unref(&user);
	return r;
}

static enum mk_sasl_result step(struct mk_inst *, struct mk_sasl *x, struct mk_str,
	bool has_data)
{
	if (has_data)
		return MK_SASL_JOB;
	/* An empty challenge asks for the initial response (RFC 4422 5.1). */
	mk_sasl_say(x, MK_STR(""));
	return MK_SASL_CONTINUE;
}

/* ---- giving and revoking --------------------------------------------------------------------- */

static struct mk_str encoded(struct mk_arena *a, struct mk_str token)
{
	return base64_str(a, token.p, token.n);
}

/* Both kinds, in base64. */
static enum mk_store_status tokens_give(struct mk_inst *i, struct mk_store *st,
	const struct mk_jid *user, int64_t credential, struct mk_str out[2])
{
	struct mk_arena *a = mk_store_arena(st);
	int64_t number;
	enum mk_store_status s = number_make(st, user, false, &number);

	for (enum kind k = ACCESS; s == MK_STORE_OK && k <= REFRESH; k++)
		out[k] = encoded(a, token_make(i, a, k, user, number, credential));
	return s;
}

static int answer_query(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct mk_jid *user = mk_jid_to_bare(mk_iq_from(r));
	struct mk_str token[2];
	enum mk_store_status s = tokens_give(i, st, user, mk_iq_credential(r), token);

	mk_jid_unref(&user);
	if (s != MK_STORE_OK)
		return -MK_EAGAIN;
	struct mk_elem *answer = mk_elem_new(mk_iq_arena(r), "items", NS_TOKEN);
	mk_elem_add_text(answer, "access_token", NS_TOKEN, token[ACCESS]);
	mk_elem_add_text(answer, "refresh_token", NS_TOKEN, token[REFRESH]);
	mk_iq_result(r, answer);
	return 0;
}

/* The session knows it even after `certificates` has stopped. One from version 0.3.0 has only the slot. */
static bool is_certificate_session(struct mk_inst *i, const struct mk_session *s)
{
	struct mk_inst *giver;
	const struct mk_client_certificates_svc *svc = mk_service_get(i, "client-certificates", 1, &giver);

	return mk_session_gets_no_token(s) || (svc != NULL && svc->is_certificate_session(giver, s));
}

static enum mk_verdict on_query(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct conf *c = mk_inst_conf(i);
	const struct mk_session *s = mk_iq_session(r);

	if (mk_iq_credential(r) == MK_CREDENTIAL_LOGIN_TOKEN) {
		mk_iq_error(r, MK_ERR_FORBIDDEN, MK_CREDENTIAL_FORBIDDEN);
		return MK_DONE;
	}
	if (c->for_certificates || s == NULL || !is_certificate_session(i, s))
		return mk_iq_job(r, answer_query);
	mk_iq_error(r, MK_ERR_FORBIDDEN, "A login by a certificate gets no tokens.");
	return MK_DONE;
}

static enum mk_store_status revoke(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	int64_t number;
	enum mk_store_status s = number_make(st, user, true, &number);

	if (s == MK_STORE_OK)
		mk_metric_add(i, M_REVOKED, 1);
	return s;
}

/* The tokens have ended with the account's generation. */
static void on_password(struct mk_inst *i, const struct mk_ev_account *, struct mk_store *)
{
	mk_metric_add(i, M_REVOKED, 1);
}

static int run_request(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	struct mk_str token[2];

	if (mk_cmd_asked_by(c)->domain != NULL && !mk_workaround(i, &wa_domain_admins))
		return mk_cmd_fail(c, -MK_EPERM, "administrators of a domain may not do that");
	if (user == NULL)
		return -MK_ENOENT;
	if (tokens_give(i, st, user, 0, token) != MK_STORE_OK)
		return cmd_no_storage(c);
	mk_cmd_str(c, "access", token[ACCESS].p);
	mk_cmd_str(c, "refresh", token[REFRESH].p);
	return 0;
}

static int run_revoke(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	uint64_t version;
	int64_t number;

	if (user == NULL)
		return -MK_ENOENT;
	if (mk_workaround(i, &wa_strict_revoke) &&
	    number_get(st, user, &number, &version, NULL) == MK_STORE_NOTFOUND && version == MK_NEW)
		return mk_cmd_fail(c, -MK_ENOENT, "%s never had a token", mk_jid_full(user));
	return revoke(i, st, user) == MK_STORE_OK ? 0
		: cmd_no_storage(c);
}

static const struct mk_arg user_args[] = {
	{ "user", MK_ARG_JID, false, "the address of an account" }, { 0 } };
static const struct mk_command
	request_command = { .size = sizeof(struct mk_command), .name = "auth-token request",
	.rest = "POST /accounts/{user}/auth-tokens", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_OWNER,
		.doc = "Makes an access token and a refresh token for an account.", .args = user_args,
		.run = run_request, .result = "access, refresh" },
	revoke_command = { .size = sizeof(struct mk_command), .name = "auth-token revoke",
	.rest = "DELETE /accounts/{user}/auth-tokens", .who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT,
		.doc = "Revokes all access and refresh tokens of an account.", .args = user_args,
		.run = run_revoke };
static const struct mk_command *const commands[] = { &request_command, &revoke_command, NULL };

/* ---- the plugin -------------------------------------------------------------------------------- */

static const struct mk_mech mech = { .size = sizeof(struct mk_mech), .flags = MK_MECH_PLAINTEXT,
	.name = "X-OAUTH", .strength = 0, .step = step, .step_stored = step_stored };

static const char *const needs[] = { "?svc:client-certificates/1", "?svc:vcard/1", NULL };

static int start(struct mk_inst *i)
{
	static const struct mk_iq query = { .size = sizeof query, .flags = MK_IQ_GET | MK_IQ_ACCOUNT,
		.xmlns = NS_TOKEN, .name = "query", .fn = on_query };
	static const struct mk_portable_takes takes[] = { { "tokens", NS_TOKEN, 0 }, { 0 } };
	static const struct mk_portable_svc part = { .size = sizeof part, .what = "refresh tokens",
		.takes = takes, .read = import, .why_kept = "their number may stand for a revocation",
		.why_not_compared = "tokens that are issued here change their number" };
	int r = mk_mech_add(i, &mech);

	if (r == 0)
		r = mk_service_offer(i, "portable", 1, &part);
	if (r == 0)
		r = mk_iq_handle(i, &query);
	if (r == 0)
		r = mk_disco_feature(i, MK_DISCO_HOST, NS_TOKEN);
	return r < 0 ? r : mk_on_password_changed_stored(i, MK_PRIO_ROUTE, on_password);
}

static const char *const gives[] = { MK_GIVES_ACCOUNT_FEATURE("auth_tokens"), NULL };

MK_PLUGIN(auth_token, "auth-token",
	.version = "1.0",
	.summary = "Access, refresh and provision tokens, as MongooseIM has them",
	.license = "BSD-2-Clause",
	.gives = gives,
	.flags = MK_PLUGIN_PER_TYPE,
	.needs = needs,
	.conf = &schema,
	.tables = tables,
	.metrics = metrics,
	.commands = commands,
	.workarounds = workarounds,
	.start = start)
