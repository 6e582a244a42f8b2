/*
 * http/who.c - authenticates a request, and checks its access to the route
 *
 * There are four kinds of caller: the listener's administrator, whose password is a setting;
 * accounts; domain administrators without an account; and holders of a token that a plugin accepts.
 * Runs on the connection's worker. Credentials that can't be checked there are checked in a job,
 * while the request waits.
 */
#include "http.h"

#include <meerkat/activity.h>
#include <meerkat/descriptors.h>
#include <meerkat/import.h>
#include <meerkat/login.h>
#include <meerkat/server.h>
#include <meerkat/svc/login-tokens.h>
#include <meerkat/svc/logins.h>
#include <strings.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/json-members/json_members.h"
#include "../lib/totp/totp.h"

static bool same_secret(struct mk_str a, const char *b)
{
	unsigned char x[64], y[64];
	size_t n = mk_hash_len(MK_SHA256);

	/* Compare digests, so that timing reveals neither the length nor where they differ. */
	mk_hash_digest(MK_SHA256, a.p, a.n, x);
	mk_hash_digest(MK_SHA256, b, strlen(b), y);
	return mk_equal_ct(x, y, n);
}

/* ---- tokens ------------------------------------------------------------------------- */

struct search { struct http_who *who; struct mk_store *st; enum mk_auth_answer answer; };

static bool ask_giver(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_bearer_svc *b = fns;
	struct search *x = arg;
	struct http_who *w = x->who;

	x->answer = x->st != NULL ? b->check(giver, x->st, w->arena, w->secret, &w->asker)
		: b->known(giver, w->arena, w->secret, &w->asker);
	return x->answer == MK_AUTH_UNKNOWN;
}

/* st is NULL on a worker. */
static enum mk_auth_answer look_for_token(struct mk_inst *i, struct http_who *w, struct mk_store *st)
{
	struct search x = { w, st, MK_AUTH_UNKNOWN };

	mk_service_each(i, MK_STR_NONE, "bearer", 1, ask_giver, &x);
	return x.answer;
}

static void take_result(struct mk_http_req *r, const struct http_who *w)
{
	r->known = w->known;
	r->is_domains = w->is_domains;
	r->lacks_code = w->lacks_code;
	r->lacks_account = w->lacks_account;
	r->is_no_guess = w->is_no_guess;
	r->is_login_token |= w->is_login_token;
	if (w->grant != NULL)
		http_functions.set(r, "Meerkat-Grant", w->grant);
	if (w->login != 0)
		http_functions.set(r, "Meerkat-Login",
			mk_arena_printf(r->arena, "%lld", (long long)w->login));
	r->suspension = w->suspension;
	if (!r->is_bearer)
		return;
	r->asker = w->asker;
	if (r->known == MK_AUTH_YES && r->asker.account != NULL)
		r->account = mk_jid_ref(r->asker.account);
}

static enum mk_auth_answer look_for_known_token(struct mk_inst *i, struct mk_http_req *r)
{
	struct http_who w = { .arena = r->arena, .secret = r->secret };

	w.known = look_for_token(i, &w, NULL);
	take_result(r, &w);
	return w.known;
}

/* ---- passwords ---------------------------------------------------------------------- */

/* "Basic ...": into the request's arena, where r->secret is the password. */
static bool read_basic(struct mk_http_req *r, const char *code, struct mk_str *user_out)
{
	size_t room = 3 * (strlen(code) / 4) + 1;
	char *text = mk_arena_alloc(r->arena, room), *colon;
	int n = mk_base64_decode(text, code, strlen(code));

	colon = n > 0 ? memchr(text, ':', (size_t)n) : NULL;
	if (colon == NULL) {
		explicit_bzero(text, room);
		return false;
	}
	*user_out = (struct mk_str){ text, (size_t)(colon - text) };
	r->secret = (struct mk_str){ colon + 1, (size_t)(text + n - colon - 1) };
	return true;
}

struct asked { const struct mk_jid *account; enum mk_rights rights; };
static bool ask_whether(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_administrators_svc *a = fns;
	struct asked *x = arg;

	x->rights = a->rights(giver, x->account);
	return x->rights == MK_RIGHTS_NONE;
}

static bool administers(struct mk_inst *i, const struct mk_jid *account)
{
	struct asked x = { account, MK_RIGHTS_NONE };

	mk_service_each(i, mk_jid_domain(account), "administrators", 1, ask_whether, &x);
	return x.rights != MK_RIGHTS_NONE;
}

/* As in XMPP: a password that others could read is not taken. */
static bool takes_passwords(const struct mk_http_req *r)
{
	return mk_link_is_encrypted(http_conn_link(r->conn)) || r->has_trusted_peer;
}

/* Whether the caller counts as a plain user, whatever the account administers. */
static bool is_user(const struct mk_http_req *r)
{
	return r->is_limited || (r->route->flags & MK_HTTP_AS_USER);
}

static enum mk_auth_answer look_for_account(struct mk_inst *i, struct mk_http_req *r, struct mk_str user)
{
	if (mk_jid_parse(user, &r->account) < 0)
		return MK_AUTH_NO;
	if (mk_jid_local(r->account).n == 0 || !mk_jid_is_bare(r->account) ||
	    mk_domain_type(r->account) == NULL)
		return MK_AUTH_NO;
	if (!takes_passwords(r))
		return MK_AUTH_UNKNOWN;
	if (mk_logins_are_refused())
		return MK_AUTH_LATER;
	if (r->is_session)
		return mk_region_is_remote(r->account) && !r->is_limited ? MK_AUTH_NO : MK_AUTH_ELSEWHERE;
	r->is_login_token = r->is_bearer_login || mk_login_token_is_confined(r->account, r->secret);
	/* An administrator may need a second factor, which takes a storage lookup. */
	return mk_account_plain_cached(r->account, r->secret) == 1 && !administers(i, r->account) &&
		!mk_region_is_remote(r->account) ? MK_AUTH_YES : MK_AUTH_ELSEWHERE;
}

/* Checks the administrator's second factor: a code, or the grant returned for an earlier code. */
static enum mk_auth_answer look_for_code(struct mk_inst *i, const struct settings *s, struct mk_http_req *r)
{
	const char *code = http_functions.header(r, "Meerkat-Code"), *grant;

	if (s->admin_code == NULL)
		return MK_AUTH_YES;
	r->lacks_code = code == NULL;
	if (code == NULL || !totp_check(r->arena, s->admin_code, s->admin_user, code, &grant))
		return MK_AUTH_NO;
	if (grant != NULL) {
		totp_share_use(i, code);
		http_functions.set(r, "Meerkat-Grant", grant);
	}
	return MK_AUTH_YES;
}

static bool ask_for_code(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_administrators_svc *a = fns;
	struct search *x = arg;
	struct http_who *w = x->who;

	if (a->code == NULL)
		return true;
	x->answer = a->code(giver, x->st, w->arena, w->account, w->code, &w->grant);
	return x->answer == MK_AUTH_YES;
}

enum mk_auth_answer http_check_code(struct mk_inst *i, struct http_who *w, struct mk_store *st)
{
	struct search x = { w, st, MK_AUTH_YES };

	mk_service_each(i, mk_jid_domain(w->account), "administrators", 1, ask_for_code, &x);
	w->lacks_code = x.answer == MK_AUTH_UNKNOWN;
	return w->lacks_code ? MK_AUTH_NO : x.answer;
}

static void note_listener_admin(const struct settings *s, struct mk_http_req *r)
{
	struct mk_str code = mk_strz(s->admin_code != NULL ? s->admin_code : "-");
	char *text = mk_arena_alloc(r->arena, 64);
	uint8_t mac[64];

	mk_hmac(MK_SHA256, s->admin_password, strlen(s->admin_password), code.p, code.n, mac);
	mk_base64_encode(text, mac, mk_hash_len(MK_SHA256));
	r->admin_digest = text;
	r->asker.name = r->name;
}

/* Also replaces r->name, so that bans, logs and sessions see the whole address. */
static struct mk_str complete_name(struct mk_http_req *r, struct mk_str user)
{
	struct mk_jid *domain = http_domain(r), *account = NULL;

	if (domain != NULL && mk_jid_make(user, mk_jid_domain(domain), MK_STR_NONE, &account) == 0) {
		r->name = mk_arena_strdup(r->arena, mk_jid_full(account));
		user = mk_strz(r->name);
	}
	mk_jid_unref(&account);
	mk_jid_unref(&domain);
	return user;
}

/* On a login form, people also type their directory's names. Sets r->logon_domain. */
static bool may_be_logon_name(struct mk_http_req *r)
{
	enum { NAME_MAX_BYTES = 1024 };
	struct mk_jid *at = NULL;

	if (!(r->route->flags & MK_HTTP_SHORT_NAMES) || r->is_session || !takes_passwords(r) ||
	    strpbrk(r->name, "@\\") == NULL || strlen(r->name) > NAME_MAX_BYTES)
		return false;
	if (mk_jid_parsez(r->name, &at) < 0 || mk_domain_type(at) == NULL) {
		mk_jid_unref(&at);
		at = http_domain(r);
	}
	const bool is_offered = at != NULL && giver_at(mk_jid_domain(at), MK_LOGON_NAMES) != NULL;

	if (is_offered)
		r->logon_domain = mk_arena_strndup(r->arena, mk_jid_domain(at).p, mk_jid_domain(at).n);
	mk_jid_unref(&at);
	return is_offered;
}

static bool ask_claimed_user(struct mk_inst *giver, const void *fns, void *arg)
{
	struct mk_http_req *r = arg;

	r->name = ((const struct mk_login_tokens_svc *)fns)->claimed_user(giver, r->arena, r->secret);
	return r->name == NULL;
}

/* A login token names its user, and is then checked as her password, so it can't have more rights. */
static enum mk_auth_answer look_for_bearer(struct mk_inst *i, struct mk_http_req *r)
{
	const enum mk_auth_answer known = is_user(r) ? MK_AUTH_UNKNOWN : look_for_known_token(i, r);
	struct mk_jid *domain = known == MK_AUTH_UNKNOWN && r->route->auth == MK_HTTP_ACCOUNT
		? http_domain(r) : NULL;

	if (domain != NULL)
		mk_service_each(i, mk_jid_domain(domain), MK_LOGIN_TOKENS, 1, ask_claimed_user, r);
	mk_jid_unref(&domain);
	if (r->name == NULL)
		return is_user(r) ? MK_AUTH_NO : known;
	r->is_bearer = false;
	r->is_bearer_login = true;
	return look_for_account(i, r, strchr(r->name, '@') != NULL ? mk_strz(r->name)
		: complete_name(r, mk_strz(r->name)));
}

static enum mk_auth_answer look(struct mk_inst *i, struct mk_http_req *r, const char *given)
{
	const struct settings *s;
	struct mk_str user;
	bool is_short;

	if (http_functions.header_count(r, "Authorization") != 1)
		return MK_AUTH_NO;
	if (strncasecmp(given, "Bearer ", 7) == 0) {
		r->is_bearer = true;
		r->secret = mk_strz(mk_arena_strdup(r->arena, given + 7));
		return mk_logins_are_refused() ? MK_AUTH_LATER : look_for_bearer(i, r);
	}
	r->is_session = (r->route->flags & (MK_HTTP_SESSIONS | MK_HTTP_LIMITED_SESSIONS)) &&
		strncasecmp(given, "Session ", 8) == 0;
	if ((!r->is_session && strncasecmp(given, "Basic ", 6) != 0) ||
	    !read_basic(r, given + strcspn(given, " ") + 1, &user))
		return MK_AUTH_NO;
	r->name = mk_arena_strndup(r->arena, user.p, user.n);
	r->is_limited = r->is_session && http_session_is_limited(r->secret);
	if (r->is_session &&
	    !(r->route->flags & (r->is_limited ? MK_HTTP_LIMITED_SESSIONS : MK_HTTP_SESSIONS)))
		return MK_AUTH_NO;
	is_short = (r->route->flags & MK_HTTP_SHORT_NAMES) && strchr(r->name, '@') == NULL;
	/* A connection that was open at a reload does not keep the old password. */
	s = mk_link_conf_now(http_conn_link(r->conn));
	if (s != NULL && s->admin_user != NULL && !is_user(r)) {
		/* Always compare both, so that timing does not reveal whether the user name is right. */
		bool user_fits = same_secret(user, s->admin_user);
		bool password_fits = same_secret(r->secret, s->admin_password);
		if (user_fits && (password_fits || r->is_session)) {
			note_listener_admin(s, r);
			return r->is_session ? MK_AUTH_ELSEWHERE : look_for_code(i, s, r);
		}
		/* A wrong password must count against the name that a ban would refuse. */
		is_short &= !user_fits;
	}
	if (r->route->auth != MK_HTTP_ACCOUNT)
		return MK_AUTH_NO;
	const bool is_logon_name = strlen(r->name) == user.n && may_be_logon_name(r);

	if (is_short)
		user = complete_name(r, user);
	return is_logon_name ? MK_AUTH_ELSEWHERE : look_for_account(i, r, user);
}

static bool ask_domain(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_administrators_svc *a = fns;
	struct search *x = arg;

	if (a->password != NULL)
		x->answer = a->password(giver, x->st, x->who->account, x->who->secret);
	return x->answer == MK_AUTH_UNKNOWN;
}

/* A caller without an account may have a domain's password. */
static enum mk_auth_answer check_domain_password(struct mk_inst *i, struct http_who *w, struct mk_store *st)
{
	struct search x = { w, st, MK_AUTH_UNKNOWN };

	mk_service_each(i, mk_jid_domain(w->account), "administrators", 1, ask_domain, &x);
	return x.answer;
}

static enum mk_auth_answer check_password(struct mk_store *st, struct http_who *w)
{
	enum mk_auth_answer a = mk_account_plain(st, w->account, w->secret);

	w->lacks_account = a == MK_AUTH_UNKNOWN;
	w->is_no_guess = mk_login_was_no_guess();
	/* A source may know its tokens only once it has checked them. */
	w->is_login_token = a == MK_AUTH_YES && mk_login_token_is_confined(w->account, w->secret);
	return w->lacks_account ? MK_AUTH_NO : a;      /* like a wrong password (S-08) */
}

void http_check_here(struct mk_inst *i, struct mk_store *st, struct http_who *w)
{
	enum mk_auth_answer as_domain = w->account != NULL && !w->is_user ? check_domain_password(i, w, st)
		: MK_AUTH_NO;

	if (w->account == NULL)
		w->known = look_for_token(i, w, st);
	else if ((w->is_domains = as_domain == MK_AUTH_YES))
		w->known = MK_AUTH_YES;
	else if (mk_region_is_remote(w->account))
		w->known = MK_AUTH_UNKNOWN;
	else if (w->is_limited)
		w->known = http_limited_check(st, w->account, w->secret, &w->login);
	else
		w->known = mk_account_plain_cached(w->account, w->secret) == 1 ? MK_AUTH_YES
			: check_password(st, w);
	if (as_domain == MK_AUTH_LATER && w->known == MK_AUTH_NO)
		w->known = MK_AUTH_LATER;
	if (w->known == MK_AUTH_YES && w->account != NULL && (w->is_domains || w->needs_code))
		w->known = http_check_code(i, w, st);
	/* The request may have come to another region. */
	if (w->known == MK_AUTH_YES && !w->is_domains)
		mk_account_used(w->account);
}

static struct http_who who_of(struct mk_inst *i, struct mk_http_req *r)
{
	struct http_who w = { .arena = r->arena, .secret = r->secret };

	if (!r->is_bearer && r->account != NULL) {
		w.account = r->account;
		w.code = http_functions.header(r, "Meerkat-Code");
		w.is_limited = r->is_limited;
		w.is_user = is_user(r);
		w.needs_code = !w.is_user && administers(i, r->account);
	}
	return w;
}

static void ask_storage(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct mk_http_req *r = data;
	struct http_who w = who_of(i, r);

	if (!r->is_session || r->is_limited) {
		http_check_here(i, st, &w);
	} else {
		w.known = http_session_check(i, st, r, &w.is_domains);
		r->has_ended_session = w.known == MK_AUTH_NO;
		if (w.known == MK_AUTH_YES && (w.is_domains || w.needs_code))
			w.known = http_check_code(i, &w, st);
	}
	take_result(r, &w);
}

static void ask_regions(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct mk_http_req *r = data;
	struct http_who w = who_of(i, r);

	if (r->is_bearer) {
		r->region = http_find_token(i, st, &w);
	} else {
		/* A code works once. If the home serves the request, it checks the code then. */
		w.needs_code &= !(r->route->flags & MK_HTTP_AT_HOME);
		r->region = mk_region_of(r->account);
		http_check_in(i, st, r->region, &w);
		if (w.is_domains && w.is_user)
			w.known = MK_AUTH_NO;
	}
	take_result(r, &w);
}

static void asked(struct mk_inst *, void *data)
{
	struct mk_http_req *r = data;

	if (r->known == MK_AUTH_ELSEWHERE)     /* i stops                               */
		r->known = MK_AUTH_LATER;
	http_known(r);
}

static void asked_storage(struct mk_inst *i, void *data)
{
	struct mk_http_req *r = data;

	if (r->known != MK_AUTH_UNKNOWN || mk_region_others() == 0) {
		asked(i, r);
		return;
	}
	r->known = MK_AUTH_ELSEWHERE;
	mk_region_job(i, ask_regions, asked, r);
}

/* The address of an account never stands for another one. */
static void find_logon_name(struct mk_inst *, struct mk_store *st, void *data)
{
	struct mk_http_req *r = data;
	struct mk_jid *typed = NULL, *user = NULL;
	const bool is_served = mk_jid_parsez(r->name, &typed) == 0 && mk_domain_type(typed) != NULL;
	const int found = is_served && mk_account_exists(st, typed) != MK_AUTH_UNKNOWN ? -MK_ENOENT
		: mk_logon_name_find(st, mk_strz(r->logon_domain), r->name, &user);

	if (found == 0)
		r->name = mk_arena_strdup(r->arena, mk_jid_full(user));
	if (found != -MK_EAGAIN || is_served)
		r->logon_domain = NULL;
	mk_jid_unref(&typed);
	mk_jid_unref(&user);
}

/* A ban of the account holds for all of its names, and keeps the password from the directory. */
static void found_logon_name(struct mk_inst *i, void *data)
{
	struct mk_http_req *r = data;

	r->known = r->conn == NULL || r->logon_domain != NULL ||
		mk_login_wait(mk_link_remote(http_conn_link(r->conn)), "Basic", r->name) > 0
		? MK_AUTH_LATER : look_for_account(i, r, mk_strz(r->name));
	if (r->known == MK_AUTH_ELSEWHERE)
		mk_job(i, ask_storage, asked_storage, r);
	else
		http_known(r);
}

void http_ask_storage(struct mk_inst *i, struct mk_http_req *r)
{
	if (r->logon_domain != NULL)
		mk_job(i, find_logon_name, found_logon_name, r);
	else
		mk_job(i, ask_storage, asked_storage, r);
}

/* ---- what he may ---------------------------------------------------------------------- */

static bool ask_rights(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_administrators_svc *a = fns;
	struct mk_http_req *r = arg;
	enum mk_rights rights = a->rights(giver, r->account);

	if (rights == MK_RIGHTS_DOMAIN)
		r->asker.domain = mk_jid_to_domain(r->account);
	r->is_admin |= rights != MK_RIGHTS_NONE;
	return rights == MK_RIGHTS_NONE;
}

/* Finds the rights of a caller who logged in with a password: an account, or the listener's
 * administrator. */
static void find_rights(struct mk_inst *i, struct mk_http_req *r)
{
	if (r->account == NULL || r->asker.account != NULL)
		return;
	if (r->is_domains) {
		r->asker.name = mk_arena_strdup(r->arena, mk_jid_full(r->account));
		r->asker.domain = mk_jid_to_domain(r->account);
		r->is_admin = true;
		mk_jid_unref(&r->account);
		return;
	}
	r->asker.name = mk_jid_full(r->account);
	if (r->is_limited)
		r->asker.commands = MK_CMD_LIMITED;
	/* With an administrator's rights, a login token could set passwords. */
	if (!is_user(r) && !r->is_login_token)
		mk_service_each(i, mk_jid_domain(r->account), "administrators", 1, ask_rights, r);
	if (!r->is_admin)
		r->asker.account = mk_jid_ref(r->account);
	/* A tab that a user has left open must not be enough to take or remove her account. */
	r->asker.is_token = r->is_login_token || (r->is_session && !r->is_admin && !r->is_recent);
}

/* The check for routes that are only for the server's administrator. */
static bool is_whole_admin(const struct mk_http_req *r)
{
	const struct mk_cmd_asker *a = &r->asker;

	return a->domain == NULL && a->account == NULL && a->commands == NULL &&
	       (!a->only_reads || r->method == MK_HTTP_GET || r->method == MK_HTTP_HEAD);
}

static int challenge(struct mk_http_req *r)
{
	http_functions.set(r, "WWW-Authenticate", "Basic realm=\"meerkat\", charset=\"UTF-8\"");
	return 401;
}

const char *http_suspension(struct mk_arena *a, const struct mk_jid *account)
{
	if (!mk_account_is_suspended(account))
		return NULL;
	char *reason = mk_suspended_reason(account);
	const char *copy = mk_arena_strdup(a, reason != NULL ? reason : "");

	mk_free(reason);
	return copy;
}

/* As with SASL, only the right password learns of it (S-08). */
static void tell_suspension(struct mk_http_req *r)
{
	const char *reason = r->known == MK_AUTH_YES ? http_suspension(r->arena, r->account) : r->suspension;

	if (reason == NULL || r->is_bearer || r->is_session || !(r->route->flags & MK_HTTP_PROBLEMS))
		return;
	struct mk_json *o = mk_json_object();

	json_put_text(o, "title", http_reason(401));
	mk_json_put(o, "status", mk_json_new_int(401));
	json_put_text(o, "detail", reason);
	json_put_text(o, "code", "suspended");
	http_functions.set(r, "Content-Type", "application/problem+json");
	http_functions.write(r, json_finish(r->arena, &o));
}

static int retry_after(struct mk_http_req *r, uint32_t seconds)
{
	http_functions.set(r, "Retry-After", mk_arena_printf(r->arena, "%u", seconds));
	return 429;
}

static const char *scheme_of(const struct mk_http_req *r)
{
	if (r->is_bearer || r->is_bearer_login)
		return "Bearer";
	return r->is_session ? "Session" : r->name != NULL ? "Basic" : NULL;
}

static void raise_failed(const struct mk_http_req *r, enum mk_login_failure reason, const char *status)
{
	struct mk_ev_login ev = { .size = sizeof ev, .reason = (uint16_t)reason, .name = r->name,
		.protocol = "http", .mechanism = scheme_of(r),
		.address = mk_link_remote(http_conn_link(r->conn)), .condition = status };

	if (r->account != NULL && mk_domain_type(r->account) != NULL) {
		ev.domain = mk_jid_domain(r->account);
		ev.name = mk_jid_full(r->account);
	}
	mk_raise_login_failed(&ev);
}

static enum mk_login_failure failure_of(const struct mk_http_req *r)
{
	if (r->known == MK_AUTH_YES)
		return MK_LOGIN_SUSPENDED;
	if (r->lacks_account)
		return MK_LOGIN_NO_ACCOUNT;
	return r->is_bearer || r->name != NULL ? MK_LOGIN_CREDENTIALS : MK_LOGIN_PROTOCOL;
}

/* A code of the second factor has only digits, unlike the grant that stands for it later. */
static bool has_code(struct mk_http_req *r)
{
	const char *code = http_functions.header(r, "Meerkat-Code");

	return code != NULL && strchr(code, '-') == NULL;
}

static bool is_token(const char *given)
{
	return strncasecmp(given, "Bearer ", 7) == 0 || strncasecmp(given, "Session ", 8) == 0;
}

/* Whether limits.wrong_passwords applies. It spares a shared address, whose guesses are limited by name. A
 * code that comes with a token is not among those. */
static bool counts_by_address(struct mk_http_req *r, const char *given)
{
	return (is_token(given) && has_code(r)) ||
	       !mk_login_address_is_shared(mk_link_remote(http_conn_link(r->conn)));
}

/* A login token that comes as a password is no guess either, unless it has failed. */
static const char *scheme_for_guards(struct mk_http_req *r)
{
	return r->account != NULL && (r->known == MK_AUTH_YES || r->known == MK_AUTH_ELSEWHERE) &&
		mk_streq(scheme_of(r), "Basic") && !has_code(r) &&
		mk_login_is_saved(mk_jid_domain(r->account), r->secret) ? MK_LOGIN_SAVED : scheme_of(r);
}

int http_authorize(struct mk_inst *i, const struct settings *s, struct mk_http_req *r)
{
	struct mk_link *l = http_conn_link(r->conn);
	const char *given = http_functions.header(r, "Authorization");
	bool is_for_admin = r->route->auth == MK_HTTP_ADMIN || r->route->auth == MK_HTTP_NEAR;
	uint32_t wait;

	if (r->route->auth == MK_HTTP_OPEN || (r->route->auth == MK_HTTP_NEAR && r->is_trusted))
		return 0;
	if (is_for_admin && s->admin_user == NULL &&
	    (given == NULL || strncasecmp(given, "Bearer ", 7) != 0))
		return 403;
	if (given == NULL && is_user(r) && !takes_passwords(r))
		return 403;
	if (given == NULL)
		return r->route->flags & MK_HTTP_GUESTS ? 0 : challenge(r);
	if (r->known == 0) {
		wait = mk_link_guess_wait(l);
		if (wait > 0 && (!is_token(given) || has_code(r)) && counts_by_address(r, given))
			return retry_after(r, wait);
		r->known = look(i, r, given);
	}
	/* Both before and after a job, since parallel guesses may have caused a ban meanwhile. */
	wait = mk_login_wait(mk_link_remote(l), scheme_for_guards(r), r->name);
	if (wait > 0)
		return retry_after(r, wait);
	if (r->known == MK_AUTH_ELSEWHERE)
		return HTTP_WAITS;
	if (r->known == MK_AUTH_LATER) {
		raise_failed(r, MK_LOGIN_UNAVAILABLE, "503");
		return 503;
	}
	if (r->known == MK_AUTH_UNKNOWN && !r->is_bearer) {
		mk_log(i, MK_INFO, "a password came without TLS, and not from a trusted address", "remote=%s",
			mk_link_remote(l));
		raise_failed(r, MK_LOGIN_PROTOCOL, "403");
		return 403;
	}
	if (r->lacks_code) {
		http_functions.set(r, "Meerkat-Code", "needed");
		return challenge(r);
	}
	/* A page whose session has ended is not guessing, so its address must not be slowed or banned. */
	if (r->has_ended_session || (r->is_limited && r->known == MK_AUTH_NO))
		return challenge(r);
	if (r->is_no_guess && r->known == MK_AUTH_NO) {
		raise_failed(r, MK_LOGIN_PROTOCOL, "401");
		return challenge(r);
	}
	if (r->known != MK_AUTH_YES || (r->account != NULL && !r->is_domains &&
	    mk_account_is_suspended(r->account))) {
		if (counts_by_address(r, given)) {
			if (is_token(given) && !has_code(r) && (wait = mk_link_guess_wait(l)) > 0)
				return retry_after(r, wait);
			mk_link_guessed_wrong(l);
		}
		mk_log(i, MK_INFO, "a wrong password or token came", "remote=%s scheme=%s",
			mk_link_remote(l), scheme_of(r) != NULL ? scheme_of(r) : "");
		raise_failed(r, failure_of(r), "401");
		tell_suspension(r);
		return challenge(r);
	}
	if (!r->is_known) {
		r->is_known = true;
		r->asker.size = sizeof r->asker;
		r->asker.address = mk_arena_strdup(r->arena, mk_link_remote(l));
		find_rights(i, r);
		mk_link_authenticated(l);
		mk_link_set_consumer(l, r->account);
		mk_login_succeeded(r->asker.address, scheme_for_guards(r), r->name);
		if (!r->is_domains)
			mk_account_used(r->account);
	}
	return !is_for_admin || is_whole_admin(r) ? 0 : 403;
}

void http_asker_fini(struct mk_cmd_asker *asker)
{
	struct mk_jid *domain = (struct mk_jid *)(uintptr_t)asker->domain;
	struct mk_jid *account = (struct mk_jid *)(uintptr_t)asker->account;

	mk_jid_unref(&domain);
	mk_jid_unref(&account);
	asker->domain = asker->account = NULL;
}

void http_forget_who(struct mk_http_req *r)
{
	http_asker_fini(&r->asker);
	mk_jid_unref(&r->account);
	if (r->secret.n != 0)
		explicit_bzero((char *)(uintptr_t)r->secret.p, r->secret.n);
}
