/*
 * register - In-Band Registration (XEP-0077): accounts made before login, and
 * changed or removed after it
 *
 * Before login an <iq/> is no stanza yet: it is handled on the stream, which is
 * held (mk_stream_hold) while a job makes the account. After login it is an IQ
 * like others, at the account's home. What costs much (each password is hashed
 * several times) is limited by address, by account and in all.
 */
#include <meerkat/address_state.h>
#include <meerkat/account.h>
#include <meerkat/auth.h>
#include <meerkat/credential.h>
#include <meerkat/password.h>
#include <meerkat/person.h>
#include <meerkat/plugin.h>
#include <meerkat/rate.h>
#include <meerkat/removal.h>
#include <meerkat/rights.h>
#include <meerkat/svc/invites.h>
#include <meerkat/svc/registration.h>
#include <stdio.h>
#include <meerkat/svc/self-service.h>
#include <meerkat/transport.h>
#include <meerkat/utf8.h>
#include <strings.h>

#include "answer.h"
#include "greet.h"
#include "invited.h"
#include "strength.h"
#include "welcome.h"
#include "workarounds.h"

#define NAME_IS_TAKEN "the username is taken or reserved"
#define TOO_MANY      "too many registrations; try again later"
/* For each registration that the limits allow. An attempt with a taken name reveals an account. */
#define ATTEMPTS 10

#define NS         "jabber:iq:register"
#define NS_FEATURE "http://jabber.org/features/iq-register"
#define NS_TOKEN   "urn:xmpp:ibr-token:0"
#define NS_INVITE  "urn:xmpp:invite"           /* its name for older versions of Conversations */
#define NS_OOB     "jabber:x:oob"

struct register_conf {
	bool registration, password_change, end_other_sessions, removal, without_tls;
	const char *instructions, *redirect_url;
	int64_t password_min, password_strength, period, per_address, total, per_account, reserve_removed;
	const char *welcome, *welcome_subject;
	struct mk_conf_list reserved, allow_from, deny_from, watchers;
};

static const struct mk_conf_item items[] = {
	MK_CONF_B(struct register_conf, registration, "no",
		"Lets anybody who can connect make an account."),
	MK_CONF_LST(struct register_conf, allow_from, NULL, NULL,
		"Addresses and networks from which people may register. Empty: all."),
	MK_CONF_LST(struct register_conf, deny_from, NULL, NULL,
		"Addresses and networks from which nobody may register, even if allow_from "
		"contains them."),
	MK_CONF_B(struct register_conf, password_change, "yes",
		"Lets users change their passwords."),
	MK_CONF_FIELD(struct register_conf, end_other_sessions, bool, MK_CONF_BOOL,
		MK_CONF_RELOAD | MK_CONF_HIDDEN | MK_CONF_PER_NODE, "yes", NULL,
		"Has no effect. Files that setup has written name it."),
	MK_CONF_B(struct register_conf, removal, "yes",
		"Lets users remove their accounts, with everything that is stored for them."),
	MK_CONF_B(struct register_conf, without_tls, "no",
		"Accepts new passwords over connections without TLS, too."),
	MK_CONF_I(struct register_conf, password_min, "8", "1..256",
		"Smallest length of a password that a user chooses, in characters."),
	MK_CONF_I(struct register_conf, password_strength, "0", "0..1000",
		"Smallest entropy of a password in bits, estimated from its length and kinds of "
		"characters. 32 is weak, 64 is good."),
	MK_CONF_LST(struct register_conf, reserved, "abuse, admin, administrator, hostmaster, "
		"info, noc, postmaster, root, security, server, support, system, webmaster, xmpp",
		NULL, "User names that nobody can register."),
	MK_CONF_MS(struct register_conf, reserve_removed, "36500d", "0s..36500d",
		"How long nobody can register the name of a removed account, not even with an invitation. "
		"Administrators can. Other servers still trust the name, so shorten this only without them."),
	MK_CONF_STR(struct register_conf, instructions,
		"Choose a username and password for use with this service.",
		"What the client shows to the person who registers."),
	MK_CONF_STR(struct register_conf, redirect_url, NULL,
		"A web page where people register. Clients are sent there instead."),
	MK_CONF_LST(struct register_conf, watchers, NULL, MK_SYNTAX_ADDRESS,
		"Addresses that get a message about each new account."),
	MK_CONF_STR(struct register_conf, welcome, NULL, "A message that each new user gets."),
	MK_CONF_STR(struct register_conf, welcome_subject, NULL, "The subject of that message."),
	MK_CONF_MS(struct register_conf, period, "1h", "1s..30d",
		"The time for which the following limits count."),
	MK_CONF_I(struct register_conf, per_address, "3", "0..1000000",
		"Attempts to register from one IPv4 address or IPv6 network of 64 bits; 0 is no "
		"limit. Taken names may be tried ten times as often."),
	MK_CONF_I(struct register_conf, total, "100", "0..1000000",
		"Attempts to register from all addresses together, and with each invitation or reset link; "
		"0 is no limit."),
	MK_CONF_I(struct register_conf, per_account, "10", "0..1000000",
		"Times that one account can change its password; 0 is no limit."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct register_conf, items);

enum { REGISTERED, REFUSED, LIMITED, CHANGED, REMOVED };
static const struct mk_metric metric_registered = { sizeof(struct mk_metric), MK_COUNTER,
	"registered_total", "Accounts that were made." };
static const struct mk_metric metric_refused = { sizeof(struct mk_metric), MK_COUNTER,
	"refused_total", "Attempts to register that were refused because of an invalid request." };
static const struct mk_metric metric_limited = { sizeof(struct mk_metric), MK_COUNTER,
	"limited_total", "Attempts to register or to change a password that exceeded a limit." };
static const struct mk_metric metric_changed = { sizeof(struct mk_metric), MK_COUNTER,
	"passwords_changed_total", "Passwords that were changed." };
static const struct mk_metric metric_removed = { sizeof(struct mk_metric), MK_COUNTER,
	"removed_total", "Accounts that their users removed." };
static const struct mk_metric *const metrics[] = { &metric_registered, &metric_refused,
	&metric_limited, &metric_changed, &metric_removed, NULL };

/* ---- what both sides need ------------------------------------------------------------- */

static enum mk_registration_result judge_password(const struct register_conf *c, struct mk_str p)
{
	if ((int64_t)mk_utf8_count(p) < c->password_min)
		return MK_REGISTRATION_PASSWORD_SHORT;
	if (p.n > MK_PASSWORD_MAX)
		return MK_REGISTRATION_PASSWORD_LONG;
	return password_bits(p) < c->password_strength ? MK_REGISTRATION_PASSWORD_WEAK : MK_REGISTRATION_OK;
}

/* What is wrong with a new password, or 0. */
static uint16_t password_error(const struct register_conf *c, struct mk_str p,
	const char **text_out)
{
	enum mk_registration_result r = judge_password(c, p);

	if (r == MK_REGISTRATION_PASSWORD_SHORT)
		*text_out = "the password is too short";
	else if (r == MK_REGISTRATION_PASSWORD_LONG)
		*text_out = "the password is too long";
	else if (r == MK_REGISTRATION_PASSWORD_WEAK)
		*text_out = "the password is too easy to guess: make it longer, or mix kinds of characters";
	else
		return 0;
	return MK_ERR_NOT_ACCEPTABLE;
}

/* Of mk_account_set_password; failures of the server's own are for later. */
static uint16_t account_error(int err, const char **text_out)
{
	switch (-err) {
	case 0: return 0;
	case MK_EEXIST:
		*text_out = NAME_IS_TAKEN;
		return MK_ERR_CONFLICT;
	case MK_EINVAL:
		*text_out = "the password has characters that are not allowed";
		return MK_ERR_NOT_ACCEPTABLE;
	case MK_ELIMIT:
		*text_out = "this domain can have no more accounts";
		return MK_ERR_NOT_ALLOWED;
	case MK_EPERM: return MK_ERR_NOT_ALLOWED;
	case MK_ENOENT: return MK_ERR_REGISTRATION_REQUIRED;
	default: return MK_ERR_INTERNAL_SERVER_ERROR;
	}
}

static bool is_redirected(const struct register_conf *c)
{
	return c->redirect_url != NULL && *c->redirect_url != '\0';
}

static void describe(const struct register_conf *c, struct mk_elem *q, bool is_invited)
{
	mk_elem_add_text(q, "instructions", NULL, mk_strz(c->instructions));
	if (is_redirected(c) && !is_invited) {
		mk_elem_add_text(mk_elem_add(q, "x", NS_OOB), "url", NULL, mk_strz(c->redirect_url));
	} else {
		mk_elem_add(q, "username", NULL);
		mk_elem_add(q, "password", NULL);
	}
}

/* ---- before login ---------------------------------------------------------------------- */

struct attempt {
	struct mk_stream *st;          /* held                                  */
	struct mk_jid *user;           /* ref                                   */
	char *id, *password, *remote;
	char *token;                   /* of an invitation, or NULL             */
	int err;
	bool is_limited;
};

static bool is_from(const struct mk_stream *st, const struct mk_conf_list *networks)
{
	for (uint32_t k = 0; k < networks->n; k++)
		if (mk_stream_is_from(st, networks->v[k]))
			return true;
	return false;
}

/* Whether it may be offered to this client at all. */
static bool is_open_for(struct mk_inst *i, const struct mk_stream *st)
{
	const struct register_conf *c = mk_inst_conf(i);

	return (c->registration || invited_is_possible(i)) && !is_from(st, &c->deny_from) &&
	       (c->allow_from.n == 0 || is_from(st, &c->allow_from));
}

static bool may_register(struct mk_inst *i, const struct mk_stream *st)
{
	const struct register_conf *c = mk_inst_conf(i);

	return is_open_for(i, st) && (c->without_tls || mk_stream_is_encrypted(st));
}

/* Whether reserve_removed holds the name: 1, 0 or -MK_EAGAIN. */
static int was_removed(const struct register_conf *c, struct mk_store *st, const struct mk_jid *user)
{
	return c->reserve_removed != 0
		? mk_address_was_removed(st, user, mk_wall_ms() - c->reserve_removed) : 0;
}

static int on_is_reserved(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);

/* 0: the account was made; 1: token is that of a reset link, and the password was replaced. */
static int create_or_reset(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str password, const char *token)
{
	const struct register_conf *c = mk_inst_conf(i);
	int r = invited_reset(i, st, user, password, token);

	if (r != 0)
		return r;
	/* In this order: an account that exists now could be removed right after the check for removals. */
	r = mk_address_has_owner(st, user);
	if (r == 0)
		r = on_is_reserved(i, st, user);
	if (r != 0)
		return r < 0 ? r : -MK_EEXIST;
	r = invited_register(i, st, user, password, token);
	if (r == 0)
		greet_user(user, c->welcome_subject, welcome_text(i, st, user, c->welcome));
	return r;
}

/* result: of create_or_reset. */
static void report(struct mk_inst *i, const struct mk_jid *user, const char *remote, int result)
{
	const struct register_conf *c = mk_inst_conf(i);

	mk_metric_add(i, result < 0 ? REFUSED : result == 0 ? REGISTERED : CHANGED, 1);
	if (result >= 0)
		mk_log(i, MK_NOTICE, result == 0 ? "account registered" : "password reset by link",
			"user=%s remote=%s", mk_jid_full(user), remote);
	if (result == 0)
		greet_watchers(&c->watchers, user, remote);
}

static bool address_may_try(struct mk_inst *i, const struct register_conf *c, const char *remote)
{
	char key[72] = "address ";

	mk_rate_key_of_address(key + 8, remote);
	return mk_rate_take(mk_inst_data(i), key, c->per_address, c->period, mk_now_usec() / 1000);
}

/* A taken name does not count. By address first, so that one does not use up what is for all. */
static bool count_registration(struct mk_inst *i, struct mk_store *st, const struct attempt *a)
{
	const struct register_conf *c = mk_inst_conf(i);

	if (mk_address_has_owner(st, a->user) > 0 || on_is_reserved(i, st, a->user) > 0)
		return true;
	return address_may_try(i, c, a->remote) &&
	       mk_rate_take(mk_inst_data(i), NULL, c->total, c->period, mk_now_usec() / 1000);
}

static void attempt_run(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct attempt *a = data;

	a->is_limited = a->token == NULL && !count_registration(i, st, a);
	if (!a->is_limited)
		a->err = create_or_reset(i, st, a->user, mk_strz(a->password), a->token);
}

static void attempt_done(struct mk_inst *i, void *data)
{
	struct attempt *a = data;
	const char *text = NULL;
	uint16_t error = a->err < 0 ? account_error(a->err, &text) : 0;

	if (a->is_limited) {
		mk_metric_add(i, LIMITED, 1);
		error = MK_ERR_RESOURCE_CONSTRAINT;
		text = TOO_MANY;
	} else {
		report(i, a->user, a->remote, a->err);
	}
	if (mk_stream_is_open(a->st))
		answer(a->st, a->id, error, text);
	mk_stream_release(a->st);
	mk_jid_unref(&a->user);
	explicit_bzero(a->password, strlen(a->password));
	mk_free(a->password);
	mk_free(a->remote);
	mk_free(a->token);
	mk_free(a->id);
	mk_free(a);
}

static bool is_reserved(const struct register_conf *c, const struct mk_jid *user)
{
	struct mk_str domain = mk_jid_domain(user);

	/* The configuration names administrators whether their accounts exist or not. */
	if (mk_account_rank(user) != MK_RIGHTS_NONE)
		return true;
	for (uint32_t k = 0; k < c->reserved.n; k++) {
		struct mk_jid *j = NULL;
		bool same = mk_jid_make(mk_strz(c->reserved.v[k]), domain, MK_STR_NONE, &j) == 0 &&
		            mk_jid_eq(j, user);
		mk_jid_unref(&j);
		if (same)
			return true;
	}
	return false;
}

static int on_is_reserved(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	return is_reserved(mk_inst_conf(i), user) ? 1 : was_removed(mk_inst_conf(i), st, user);
}

/* token may be NULL. Each counts by itself: a class or a family has one address, and neither a guest nor open
 * registration may use up the attempts of other links. */
static bool is_within_limits(struct mk_inst *i, const struct register_conf *c, const char *remote,
	const char *token)
{
	const int64_t now_ms = mk_now_usec() / 1000;
	char key[128] = "attempt ";

	if (token != NULL) {
		snprintf(key, sizeof key, "token %s", token);
		return mk_rate_take(mk_inst_data(i), key, c->total, c->period, now_ms);
	}
	mk_rate_key_of_address(key + strlen(key), remote);
	return mk_rate_take(mk_inst_data(i), key, ATTEMPTS * c->per_address, c->period, now_ms) &&
	       mk_rate_take(mk_inst_data(i), "attempts", ATTEMPTS * c->total, c->period, now_ms);
}

static void try_to_register(struct mk_inst *i, struct mk_stream *st, const char *id,
	const struct mk_elem *q)
{
	const struct register_conf *c = mk_inst_conf(i);
	struct mk_str user = mk_elem_child_text(q, "username", NS);
	struct mk_str password = mk_elem_child_text(q, "password", NS);
	const char *text = NULL, *token = invited_token(st);
	struct mk_jid *jid = NULL;
	uint16_t error = 0;

	if (!c->registration && token == NULL) {
		error = MK_ERR_NOT_ALLOWED;
		text = "an invitation is needed";
	} else if (is_redirected(c) && token == NULL) {
		error = MK_ERR_NOT_ALLOWED;
	} else if (user.n == 0 || password.n == 0) {
		error = MK_ERR_NOT_ACCEPTABLE;         /* XEP-0077 3.1          */
		text = "username and password are needed";
	} else if (mk_jid_make(user, mk_stream_domain(st), MK_STR_NONE, &jid) < 0) {
		error = MK_ERR_NOT_ACCEPTABLE;
		text = "the username has characters that are not allowed";
	} else if ((error = password_error(c, password, &text)) != 0) {
		;
	} else if (token == NULL && is_reserved(c, jid)) {
		error = MK_ERR_CONFLICT;
		text = NAME_IS_TAKEN;
	}
	if (error != 0) {
		mk_metric_add(i, REFUSED, 1);
	} else if (!is_within_limits(i, c, mk_stream_remote(st), token)) {
		mk_metric_add(i, LIMITED, 1);
		error = MK_ERR_RESOURCE_CONSTRAINT;
		text = TOO_MANY;
	}
	if (error != 0) {
		answer(st, id, error, text);
		mk_jid_unref(&jid);
		return;
	}
	struct attempt *a = mk_alloc(sizeof *a);
	a->st = st;
	a->user = jid;
	a->id = mk_strdup(id);
	a->password = mk_strndup(password.p, password.n);
	a->remote = mk_strdup(mk_stream_remote(st));
	a->token = token != NULL ? mk_strdup(token) : NULL;
	a->err = -MK_EAGAIN;
	mk_stream_hold(st);
	mk_job(i, attempt_run, attempt_done, a);
}

/* Absent, or the server that the stream is with, in any spelling. */
static bool is_for_server(const struct mk_stream *st, const char *to)
{
	struct mk_jid *j = NULL;
	bool is;

	if (to == NULL || mk_str_eqz(mk_stream_domain(st), to))
		return true;
	is = mk_jid_parsez(to, &j) == 0 && mk_str_eq(mk_jid_bare(j), mk_stream_domain(st)) &&
	     mk_jid_is_bare(j);
	mk_jid_unref(&j);
	return is;
}

static void send_form(struct mk_inst *i, struct mk_stream *st, const char *id)
{
	struct mk_elem *a = answer_new(st, "result", id);

	describe(mk_inst_conf(i), mk_elem_add(a, "query", NS), invited_token(st) != NULL);
	mk_stream_write(st, a);
}

/* MongooseIM shows its form to everybody, and counts a refused attempt for the address. */
static void answer_closed(struct mk_inst *i, struct mk_stream *st, const char *id, bool is_get)
{
	const struct register_conf *c = mk_inst_conf(i);

	if (!mk_workaround(i, &wa_closed_form) || !(c->without_tls || mk_stream_is_encrypted(st)))
		answer(st, id, MK_ERR_SERVICE_UNAVAILABLE, NULL);
	else if (is_get)
		send_form(i, st, id);
	else if (address_may_try(i, c, mk_stream_remote(st)))
		answer(st, id, MK_ERR_FORBIDDEN, NULL);
	else
		answer(st, id, MK_ERR_RESOURCE_CONSTRAINT, NULL);
}

/* RFC 6120 4.3.1: before login there are no stanzas, but for this one. */
static void on_early_iq(struct mk_inst *i, struct mk_stream *st, const struct mk_elem *e)
{
	const struct mk_elem *q = mk_elem_first(e);
	const char *type = mk_elem_attr(e, "type"), *id = mk_elem_attr(e, "id");
	bool is_get = mk_streq(type, "get");
	bool is_token = q != NULL && mk_elem_is(q, "preauth", NS_PARS) && !is_get && invited_is_possible(i);

	if (id == NULL && mk_workaround(i, &wa_lenient_stanzas))
		id = "";
	if (q == NULL || mk_elem_next(q) != NULL || !(is_token || mk_elem_is(q, "query", NS)) || id == NULL ||
	    (!is_get && !mk_streq(type, "set")) ||
	    !is_for_server(st, mk_elem_attr(e, "to"))) {
		mk_stream_fail(st, "not-authorized", NULL);
	} else if (!is_open_for(i, st)) {
		answer_closed(i, st, id, is_get);
	} else if (!may_register(i, st)) {
		answer(st, id, MK_ERR_NOT_AUTHORIZED, "TLS is needed");
	} else if (is_token) {
		invited_show(i, st, id, q);
	} else if (is_get) {
		send_form(i, st, id);
	} else if (mk_elem_child(q, "remove", NS) != NULL) {
		answer(st, id, MK_ERR_UNEXPECTED_REQUEST, NULL);       /* 3.2       */
	} else {
		try_to_register(i, st, id, q);
	}
}

static void on_features(struct mk_inst *i, struct mk_stream *st, struct mk_elem *features)
{
	if (!may_register(i, st))
		return;
	if (invited_is_possible(i)) {
		mk_elem_add(features, "register", NS_TOKEN);
		mk_elem_add(features, "register", NS_INVITE);
	}
	mk_elem_add(features, "register", NS_FEATURE);
}

/* ---- for web pages (svc/registration.h) --------------------------------------------------- */

static bool is_among(const char *address, const struct mk_conf_list *networks)
{
	for (uint32_t k = 0; k < networks->n; k++)
		if (mk_address_is_in(address, networks->v[k]))
			return true;
	return false;
}

static bool web_is_open_for(struct mk_inst *i, const char *address, bool is_encrypted)
{
	const struct register_conf *c = mk_inst_conf(i);

	return (is_encrypted || c->without_tls) && !is_among(address, &c->deny_from) &&
	       (c->allow_from.n == 0 || is_among(address, &c->allow_from));
}

static int64_t web_password_min(struct mk_inst *i)
{
	return ((const struct register_conf *)mk_inst_conf(i))->password_min;
}

static enum mk_registration_result web_submit(struct mk_inst *i, struct mk_store *st,
	const struct mk_jid *user, struct mk_str password, const char *token, const char *address)
{
	enum mk_registration_result fault = token != NULL ? judge_password(mk_inst_conf(i), password)
		: MK_REGISTRATION_REFUSED;
	int r;

	if (fault != MK_REGISTRATION_OK) {
		mk_metric_add(i, REFUSED, 1);
		return fault;
	}
	if (!is_within_limits(i, mk_inst_conf(i), address, token)) {
		mk_metric_add(i, LIMITED, 1);
		return MK_REGISTRATION_LATER;
	}
	r = create_or_reset(i, st, user, password, token);
	report(i, user, address, r);
	switch (r) {
	case -MK_EEXIST: return MK_REGISTRATION_NAME_TAKEN;
	case -MK_EINVAL: return MK_REGISTRATION_PASSWORD_INVALID;
	case -MK_EPERM:
	case -MK_ELIMIT:
	case -MK_ENOENT: return MK_REGISTRATION_REFUSED;
	default: return r < 0 ? MK_REGISTRATION_LATER : MK_REGISTRATION_OK;
	}
}

/* MongooseIM greets only users who register themselves. */
static void welcome(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	const struct register_conf *c = mk_inst_conf(i);

	if (!mk_workaround(i, &wa_greetings))
		greet_user(user, c->welcome_subject, welcome_text(i, st, user, c->welcome));
}

/* ---- after login -------------------------------------------------------------------------- */

static int tell(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct mk_elem *q = mk_elem_new(mk_iq_arena(r), "query", NS);
	const struct register_conf *c = mk_inst_conf(i);
	struct mk_jid *user = mk_jid_to_bare(mk_iq_from(r));

	switch (mk_account_exists(st, user)) {
	case MK_AUTH_LATER:
		mk_jid_unref(&user);
		return -MK_EAGAIN;
	case MK_AUTH_UNKNOWN:          /* an anonymous one                      */
		mk_iq_error(r, MK_ERR_SERVICE_UNAVAILABLE, NULL);
		break;
	default:
		mk_elem_add(q, "registered", NULL);
		mk_elem_add_text(q, "instructions", NULL, mk_strz(c->instructions));
		mk_elem_add_text(q, "username", NULL, mk_jid_local(user));
		mk_elem_add(q, "password", NULL);
		mk_iq_result(r, q);
	}
	mk_jid_unref(&user);
	return 0;
}

/* False after an error was answered. password may be NULL. */
static bool is_allowed(struct mk_iq_req *r, enum mk_self_service_action action, const char *password)
{
	struct mk_jid *user = mk_jid_to_bare(mk_iq_from(r));
	const struct mk_self_service_request request = { sizeof request, action, user, password, false };
	const char *why;
	const int err = mk_self_service_check(&request, MK_SELF_BY_STANZA, &why);

	mk_jid_unref(&user);
	if (err < 0)
		mk_iq_error(r, err == -MK_EINVAL ? MK_ERR_NOT_ACCEPTABLE
			: err == -MK_ELIMIT ? MK_ERR_RESOURCE_CONSTRAINT : MK_ERR_NOT_ALLOWED, why);
	return err == 0;
}

static int change(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	const struct mk_str given = mk_elem_child_text(mk_iq_payload(r), "password", NS);
	char *password = mk_arena_strndup(mk_store_arena(st), given.p, given.n);
	const bool may_change = is_allowed(r, MK_SELF_PASSWORD_CHANGE, password);
	const char *text = NULL;
	uint16_t error;
	int err;

	explicit_bzero(password, given.n);
	if (!may_change)
		return 0;
	struct mk_jid *user = mk_jid_to_bare(mk_iq_from(r));
	err = mk_account_set_password(st, user, given, false);
	mk_jid_unref(&user);
	if (err == 0)
		err = mk_account_end_other_clients(st, mk_iq_from(r));
	error = account_error(err, &text);
	if (error == MK_ERR_INTERNAL_SERVER_ERROR)
		return err;
	if (error != 0) {
		mk_iq_error(r, error, text);
		return 0;
	}
	mk_metric_add(i, CHANGED, 1);
	mk_log(i, MK_NOTICE, "password changed", "user=%s", mk_jid_full(mk_iq_from(r)));
	mk_iq_result(r, NULL);
	return 0;
}

static int unregister(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	if (!is_allowed(r, MK_SELF_REMOVAL, NULL))
		return 0;
	const struct mk_stanza *request = mk_iq_stanza(r);
	struct mk_jid *user = mk_jid_to_bare(mk_iq_from(r));
	enum mk_auth_answer known = mk_account_exists(st, user);
	struct mk_stanza *last;
	int err = 0;

	if (known == MK_AUTH_LATER) {
		err = -MK_EAGAIN;
		goto out;
	}
	if (known == MK_AUTH_UNKNOWN) {
		mk_iq_error(r, MK_ERR_REGISTRATION_REQUIRED, NULL);
		goto out;
	}
	/* Its session ends with the account, before this job does: the answer goes
	 * out in between. The one made below finds nobody. */
	last = mk_stanza_new(MK_IQ, "result", mk_stanza_to(request), mk_iq_from(r));
	mk_stanza_set_id(last, mk_stanza_id(request));
	err = mk_account_remove_saying(st, user, last);
	mk_stanza_unref(&last);
	if (err == -MK_EPERM) {
		mk_iq_error(r, MK_ERR_NOT_ALLOWED, NULL);
		err = 0;
	} else if (err == 0 || err == -MK_ENOENT) {
		mk_metric_add(i, REMOVED, 1);
		mk_iq_result(r, NULL);
		err = 0;
	}
out:
	mk_jid_unref(&user);
	return err;
}

/* "bill", or as some clients say it, "bill@shakespeare.lit". */
static bool is_own_name(struct mk_str name, const struct mk_jid *own)
{
	struct mk_jid *j = NULL;
	bool same = mk_jid_make(name, mk_jid_domain(own), MK_STR_NONE, &j) == 0 ||
	            mk_jid_parse(name, &j) == 0;

	same = same && mk_jid_is_bare(j) && mk_jid_bare_eq(j, own);
	mk_jid_unref(&j);
	return same;
}

static enum mk_verdict fail(struct mk_iq_req *r, uint16_t error, const char *text)
{
	mk_iq_error(r, error, text);
	return MK_DONE;
}

/* False: the account has reached per_account. Any thread. */
static bool count_change(struct mk_inst *i, const struct mk_jid *user)
{
	const struct register_conf *c = mk_inst_conf(i);
	struct mk_arena *a = mk_arena_new();
	struct mk_str bare = mk_jid_bare(user);
	const char *key = mk_arena_printf(a, "account %.*s", (int)bare.n, bare.p);
	bool is_counted = mk_rate_take(mk_inst_data(i), key, c->per_account, c->period, mk_now_usec() / 1000);

	mk_arena_free(&a);
	if (!is_counted)
		mk_metric_add(i, LIMITED, 1);
	return is_counted;
}

static enum mk_verdict on_change(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct register_conf *c = mk_inst_conf(i);
	const struct mk_session *s = mk_iq_session(r);
	const struct mk_elem *q = mk_iq_payload(r);
	struct mk_str user = mk_elem_child_text(q, "username", NS);
	struct mk_str password = mk_elem_child_text(q, "password", NS);

	/* So that the client is not told to repair a request that is forbidden anyway. */
	if (!c->password_change)
		return fail(r, MK_ERR_NOT_ALLOWED, NULL);
	if (!c->without_tls && (s == NULL || !mk_session_is_encrypted(s)))
		return fail(r, MK_ERR_NOT_AUTHORIZED, "TLS is needed");
	if (user.n == 0 || password.n == 0)
		return fail(r, MK_ERR_BAD_REQUEST, "username and password are needed");
	if (!is_own_name(user, mk_iq_from(r)))
		return fail(r, MK_ERR_NOT_ACCEPTABLE, "you can change only your own password");
	return mk_iq_job(r, change);
}

static enum mk_verdict on_iq(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct mk_jid *from = mk_iq_from(r);
	const struct mk_elem *q = mk_iq_payload(r), *remove;

	/* Whoever it is, it is not registered here. */
	if (mk_jid_local(from).n == 0 ||
	    !mk_str_eq(mk_jid_domain(from), mk_jid_domain(mk_iq_to(r))))
		return fail(r, MK_ERR_SERVICE_UNAVAILABLE, NULL);
	if (!mk_iq_is_set(r))
		return mk_iq_job(r, tell);
	if (mk_iq_credential(r) != 0)
		return fail(r, MK_ERR_FORBIDDEN, MK_CREDENTIAL_FORBIDDEN);
	remove = mk_elem_child(q, "remove", NS);
	if (remove == NULL)
		return on_change(i, r);
	if (mk_elem_first(q) != remove || mk_elem_next(remove) != NULL)
		return fail(r, MK_ERR_BAD_REQUEST, NULL);
	return mk_iq_job(r, unregister);
}

static const struct mk_iq iq_register = {
	.size = sizeof iq_register, .xmlns = NS, .name = "query", .fn = on_iq,
	.flags = MK_IQ_GET | MK_IQ_SET | MK_IQ_HOST | MK_IQ_SECRET,
};

/* ---- life ----------------------------------------------------------------------------------- */

static bool are_networks(const struct mk_conf_view *v, struct mk_diag *d, const char *key,
	const struct mk_conf_list *l)
{
	bool ok = true;

	for (uint32_t k = 0; k < l->n; k++)
		if (!mk_conf_is_network(l->v[k])) {
			mk_conf_refuse(v, d, key, "'%.70s' is not an address or network, such as "
				"192.0.2.0/24", l->v[k]);
			ok = false;
		}
	return ok;
}

static const char *self_service_refusal(struct mk_inst *i, const struct mk_self_service_request *r)
{
	const struct register_conf *c = mk_inst_conf(i);
	const char *text = NULL;

	if (r->action == MK_SELF_PASSWORD_COUNT)
		return count_change(i, r->account) ? NULL : MK_SELF_TOO_MANY_CHANGES;
	if ((r->action == MK_SELF_PASSWORD_CHANGE && !c->password_change) ||
	    (r->action == MK_SELF_REMOVAL && !c->removal))
		return MK_SELF_SERVICE_IS_OFF;
	return r->password != NULL && password_error(c, mk_strz(r->password), &text) != 0 ? text : NULL;
}
static const struct mk_self_service_svc self_service = { sizeof self_service, self_service_refusal, true };

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct register_conf *c = mk_conf_view_values(v);
	struct mk_jid *j = NULL;
	int err = 0;

	if (!c->end_other_sessions) {
		mk_conf_refuse(v, d, "end_other_sessions",
			"a new password always ends the user's other sessions; delete this setting");
		err = -MK_EINVAL;
	}
	for (uint32_t k = 0; k < c->reserved.n; k++)
		if (mk_jid_make(mk_strz(c->reserved.v[k]), MK_STR("example.org"), MK_STR_NONE, &j) < 0) {
			mk_conf_refuse(v, d, "reserved", "'%s' can't be a user name", c->reserved.v[k]);
			err = -MK_EINVAL;
		} else {
			mk_jid_unref(&j);
		}
	for (uint32_t k = 0; k < c->watchers.n; k++)
		if (mk_jid_parsez(c->watchers.v[k], &j) < 0) {
			mk_conf_refuse(v, d, "watchers", "'%s' is not an address", c->watchers.v[k]);
			err = -MK_EINVAL;
		} else {
			mk_jid_unref(&j);
		}
	if (!are_networks(v, d, "allow_from", &c->allow_from) ||
	    !are_networks(v, d, "deny_from", &c->deny_from))
		err = -MK_EINVAL;
	return err;
}

static int start(struct mk_inst *i)
{
	static const struct mk_reserved_names_svc names = { sizeof names, on_is_reserved };
	static const struct mk_registration_svc web = { sizeof web, web_is_open_for, web_password_min,
		web_submit, welcome };
	int r = mk_iq_handle(i, &iq_register);

	if (r == 0)
		r = mk_service_offer(i, "registration", 1, &web);
	if (r == 0)
		r = mk_service_offer(i, "reserved-names", 1, &names);
	if (r == 0)
		r = mk_nonza_handle(i, "jabber:client", "iq", MK_STREAM_OPEN, on_early_iq);
	if (r == 0)
		r = mk_service_offer(i, MK_SELF_SERVICE_IN_BAND, 1, &self_service);
	if (r == 0)
		r = mk_stream_feature(i, MK_STREAM_OPEN, on_features);
	if (r == 0)
		r = mk_disco_feature(i, MK_DISCO_HOST, NS);
	if (r == 0) {
		struct mk_arena *a = mk_arena_new();

		mk_inst_set_data(i, mk_rate_new_shared(mk_arena_printf(a, "register/%s", mk_inst_type(i))));
		mk_arena_free(&a);
	}
	return r;
}

static void stop(struct mk_inst *i)
{
	struct mk_rate *l = mk_inst_data(i);
	mk_rate_free(&l);
}

static const char *const needs[] = { "?svc:invites/1", NULL };

MK_PLUGIN(registration, "register", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause",
	.summary = "Lets people register, and change or remove their accounts, with their clients "
		"(XEP-0077).",
	.tables = welcome_tables, .commands = welcome_commands,
	.workarounds = workarounds,
	.needs = needs, .conf = &schema, .metrics = metrics, .check = check, .start = start, .stop = stop)
