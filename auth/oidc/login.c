/*
 * oidc/login.c - the three HTTP requests of a login: the authorization code flow with PKCE (RFC 7636)
 *
 * /oidc/login sends the browser to the provider. /oidc/callback sends it on to our page, with the sealed code
 * in the fragment. The page posts that to /oidc/DOMAIN/finish, and gets the session, which so appears in no
 * URL or cookie. All state is in a sealed cookie, so any node can serve any step.
 */
#include "oidc.h"

#include <meerkat/account.h>
#include <meerkat/activity.h>
#include <meerkat/rights.h>
#include <meerkat/server.h>

#include "../../plugins/lib/html-page/html-page.h"
#include "../../plugins/lib/json-members/json_members.h"
#include "../../plugins/lib/text/encode.h"
#include "../../plugins/lib/web-page/login-provider.h"

#define LOGIN_PATH "/oidc/login"
#define FLOW_SECONDS 1800   /* enough to set up a second factor at the provider */
#define CLOCK_SLACK_MS 5000 /* between our nodes, or the provider's */
#define RANDOM_BYTES 32
#define RANDOM_TEXT (8 * RANDOM_BYTES / 5 + 2)

/* What the cookie holds. */
struct flow {
	const char *domain, *page, *state, *nonce, *verifier;
	int64_t started_ms;
	bool is_full, needs_issuer;
	bool is_trial; /* it asks the provider for all that a full session needs */
};

struct request {
	struct mk_inst *inst;
	const struct mk_http *http;
	struct mk_http_req *req;
	struct mk_arena *arena;
	struct flow flow;
};

static struct request *request_new(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct request *q = mk_arena_alloc(h->arena(r), sizeof *q);

	*q = (struct request){ .inst = i, .http = h, .req = r, .arena = h->arena(r) };
	return q;
}

/* Takes object. */
static struct mk_str json_text(struct mk_arena *a, struct mk_json *object)
{
	return json_finish(a, &object);
}

/* ---- the cookie ---- */

/* The prefix keeps other hosts of the domain from planting a cookie. It needs TLS. */
static const char *cookie_name(const struct conf *c)
{
	return strncmp(c->redirect_url, "https:", strlen("https:")) == 0 ? "__Host-meerkat-oidc"
									 : "meerkat-oidc";
}

/* A code of one provider must never be sent to another. */
static const char *cookie_purpose(struct mk_arena *a, const struct conf *c)
{
	return mk_arena_printf(a, "cookie\n%s\n%s", c->issuer, c->client_id);
}

/* Lax, because a Strict cookie is not sent on the way back from the provider. */
static void set_cookie(const struct request *q, const char *value, int seconds)
{
	const char *name = cookie_name(mk_inst_conf(q->inst));

	q->http->set(q->req, "Set-Cookie",
		mk_arena_printf(q->arena, "%s=%s; Path=/; Max-Age=%d; HttpOnly; SameSite=Lax%s", name, value,
			seconds, *name == '_' ? "; Secure" : ""));
}

static struct mk_str find_cookie(const char *field, const char *name)
{
	const size_t n = strlen(name);

	for (const char *at = field; at != NULL; at = strchr(at, ';')) {
		at += strspn(at, "; ");
		if (strncmp(at, name, n) == 0 && at[n] == '=')
			return (struct mk_str){ at + n + 1, strcspn(at + n + 1, ";") };
	}
	return MK_STR_NONE;
}

static void flow_save(const struct request *q)
{
	struct mk_json *j = mk_json_object();

	json_put_optional(j, "domain", q->flow.domain);
	json_put_optional(j, "page", q->flow.page);
	json_put_optional(j, "state", q->flow.state);
	json_put_optional(j, "nonce", q->flow.nonce);
	json_put_optional(j, "verifier", q->flow.verifier);
	mk_json_put(j, "started", mk_json_new_int(q->flow.started_ms));
	mk_json_put(j, "full", mk_json_new_bool(q->flow.is_full));
	mk_json_put(j, "trial", mk_json_new_bool(q->flow.is_trial));
	mk_json_put(j, "iss", mk_json_new_bool(q->flow.needs_issuer));
	const char *purpose = cookie_purpose(q->arena, mk_inst_conf(q->inst));
	set_cookie(q, seal(q->arena, purpose, json_text(q->arena, j)), FLOW_SECONDS);
}

/* False: this browser has begun no login, or too long ago. */
static bool flow_load(struct request *q)
{
	const struct conf *c = mk_inst_conf(q->inst);
	const struct mk_str cookie = find_cookie(q->http->header(q->req, "Cookie"), cookie_name(c));
	const char *text = unseal(q->arena, cookie_purpose(q->arena, c), cookie);
	struct mk_json *j;

	if (text == NULL || mk_json_read(mk_strz(text), NULL, &j) < 0)
		return false;
	q->flow = (struct flow){
		.domain = mk_arena_strdup(q->arena, json_optional_at(j, "domain")),
		.page = mk_arena_strdup(q->arena, json_optional_at(j, "page")),
		.state = mk_arena_strdup(q->arena, json_optional_at(j, "state")),
		.nonce = mk_arena_strdup(q->arena, json_optional_at(j, "nonce")),
		.verifier = mk_arena_strdup(q->arena, json_optional_at(j, "verifier")),
		.started_ms = mk_json_int(mk_json_get(j, "started"), 0),
		.is_full = mk_json_bool(mk_json_get(j, "full"), false),
		.is_trial = mk_json_bool(mk_json_get(j, "trial"), false),
		.needs_issuer = mk_json_bool(mk_json_get(j, "iss"), false),
	};
	mk_json_free(&j);
	return (mk_wall_ms() - q->flow.started_ms) / 1000 < FLOW_SECONDS;
}

/* ---- URLs and answers ---- */

static const char *own_url(struct mk_arena *a, const struct conf *c, const char *domain, const char *path)
{
	const char *url = mk_url_for_domain(a, c->redirect_url, mk_strz(domain));

	return mk_arena_printf(a, "%.*s%s", (int)(strlen(url) - strlen(CALLBACK_PATH)), url, path);
}

static const char *redirect_parameter(const struct request *q)
{
	return url_encode(q->arena, own_url(q->arena, mk_inst_conf(q->inst), q->flow.domain, CALLBACK_PATH));
}

const char *login_finish_url(struct mk_arena *a, const struct conf *c, const struct mk_jid *domain)
{
	const char *name = mk_jid_full(domain);

	return own_url(a, c, name, mk_arena_printf(a, "/oidc/%s/finish", url_encode(a, name)));
}

const char *login_start_url(struct mk_arena *a, const struct conf *c, const struct mk_jid *domain)
{
	return own_url(a, c, mk_jid_full(domain), LOGIN_PATH "?page=/account/");
}

static struct mk_str describe(struct mk_inst *i, struct mk_arena *a, const struct mk_jid *domain)
{
	const struct conf *c = mk_inst_conf(i);
	struct mk_json *j = mk_json_object();
	struct mk_url issuer = { 0 };

	mk_url_parse(c->issuer, &issuer);
	mk_json_put(j, "label", mk_json_new_text(c->label != NULL ? mk_strz(c->label) : issuer.host));
	json_put_optional(j, "login", own_url(a, c, mk_jid_full(domain), LOGIN_PATH));
	json_put_optional(j, "finish", login_finish_url(a, c, domain));
	return json_text(a, j);
}

static void redirect(const struct request *q, const char *url)
{
	q->http->status(q->req, 303);
	q->http->set(q->req, "Location", url);
	q->http->set(q->req, "Cache-Control", "no-store");
	q->http->set(q->req, "Referrer-Policy", "no-referrer");
	/* A chat that has opened this window must not read its URL. */
	q->http->set(q->req, "Cross-Origin-Opener-Policy", "same-origin");
	q->http->answer(q->req);
}

/* Anybody can cause a refusal that has no subject, so only some of those are logged. */
static void log_refusal(struct mk_inst *i, const char *subject, const char *reason)
{
	const struct oidc *o = mk_inst_data(i);

	mk_metric_add(i, M_REFUSED, 1);
	mk_log(i, subject != NULL || mk_breaker_may_log(o->log_limit) ? MK_NOTICE : MK_DEBUG,
		"a login through the provider is refused", "subject=%s reason=%s",
		subject != NULL ? subject : "", reason);
}

static void refuse_on_page(const struct request *q, struct refusal no)
{
	log_refusal(q->inst, NULL, no.reason);
	redirect(q, mk_arena_printf(q->arena, "%s#provider-error=%s", q->flow.page, no.code));
}

/* For a request that has no page to return to. */
static void refuse_here(const struct request *q, const char *reason)
{
	static const char *const titles[LANGUAGE_COUNT] = {
		[LANGUAGE_EN] = "This login has expired. Please start again.",
		[LANGUAGE_DE] = "Diese Anmeldung ist abgelaufen. Bitte beginnen Sie neu.",
		[LANGUAGE_ES] = "Este inicio de sesión ha caducado. Vuelve a empezar.",
		[LANGUAGE_FR] = "Cette connexion a expiré. Veuillez recommencer.",
	};
	const struct html page = html_for(q->http, q->req);

	log_refusal(q->inst, NULL, reason);
	q->http->status(q->req, 400);
	html_begin(&page, titles[page.language]);
	html_add_pages(&page, q->http->pages(q->req), true);
	html_end(&page);
	q->http->answer(q->req);
}

/* A script could read where its own request, or its frame, is sent. */
static bool is_navigation(const struct request *q)
{
	const char *destination = q->http->header(q->req, "Sec-Fetch-Dest");

	return destination == NULL || mk_streq(destination, "document");
}

/* ---- step 1: to the provider ---- */

/* A full session goes only to the pages that the chat can't reach. The chat's form is at PATH/login. */
static bool is_own_page(const struct request *q)
{
	if (q->flow.is_full && !mk_streq(q->flow.page, "/account/") && !mk_streq(q->flow.page, "/console/"))
		return false;
	for (const struct mk_http_page_link *link = q->http->pages(q->req); link != NULL; link = link->next)
		if (mk_streq(link->path, q->flow.page) ||
			mk_streq(mk_arena_printf(q->arena, "%slogin", link->path), q->flow.page))
			return true;
	return false;
}

static const char *random_text(struct mk_arena *a)
{
	char *text = mk_arena_alloc(a, RANDOM_TEXT);

	mk_token(text, RANDOM_TEXT, RANDOM_BYTES);
	return text;
}

struct departure {
	struct request *request;
	const struct provider *provider;
};

static void find_provider(struct mk_inst *i, struct mk_store *, void *data)
{
	struct departure *d = data;

	d->provider = provider_get(i, d->request->arena);
}

static const char *prompt_parameters(const struct flow *f, const struct provider *p)
{
	/* Google gives a refresh token only with its consent page, and knows no prompt=login. */
	if (p->is_google)
		return "&access_type=offline&prompt=consent";
	return f->is_full || f->is_trial ? "&max_age=0&prompt=login" : "";
}

static void send_to_provider(struct mk_inst *i, void *data)
{
	const struct departure *d = data;
	const struct conf *c = mk_inst_conf(i);
	struct request *q = d->request;
	struct mk_arena *a = q->arena;
	struct flow *f = &q->flow;
	uint8_t challenge[32];

	if (d->provider == NULL) {
		refuse_on_page(q, NO_PROVIDER);
		return;
	}
	f->state = random_text(a);
	f->nonce = random_text(a);
	f->verifier = random_text(a);
	f->started_ms = mk_wall_ms();
	f->needs_issuer = d->provider->names_issuer;
	flow_save(q);
	mk_hash_digest(MK_SHA256, f->verifier, strlen(f->verifier), challenge);
	const char *url = d->provider->authorization_url;
	url = mk_arena_printf(a,
		"%s%cresponse_type=code&client_id=%s&redirect_uri=%s&scope=%s&state=%s&nonce=%s"
		"&code_challenge=%s&code_challenge_method=S256%s",
		url, strchr(url, '?') != NULL ? '&' : '?', url_encode(a, c->client_id), redirect_parameter(q),
		url_encode(a, d->provider->scope), f->state, f->nonce,
		base64url(a, challenge, sizeof challenge), prompt_parameters(f, d->provider));
	redirect(q, url);
}

static void on_login(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct request *q = request_new(i, h, r);
	struct departure *d = mk_arena_alloc(q->arena, sizeof *d);
	struct mk_jid *domain = h->domain(r);

	if (domain != NULL && mk_streq(mk_domain_type(domain), mk_inst_type(i)))
		q->flow.domain = mk_arena_strdup(q->arena, mk_jid_full(domain));
	mk_jid_unref(&domain);
	q->flow.page = h->param(r, "page");
	q->flow.is_full = mk_streq(h->param(r, "session"), "full");
	q->flow.is_trial = mk_streq(h->param(r, "session"), "trial");
	d->request = q;
	if (q->flow.domain == NULL)
		refuse_here(q, "the URL's host belongs to no domain that uses oidc");
	else if (!is_navigation(q) || !is_own_page(q))
		refuse_here(q, "it does not lead back to one of our pages");
	else
		mk_job(i, find_provider, send_to_provider, d);
}

/* ---- step 2: back from the provider ---- */

static void on_callback(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const struct conf *c = mk_inst_conf(i);
	const char *state = h->param(r, "state"), *issuer = h->param(r, "iss");
	const char *code = h->param(r, "code"), *error = h->param(r, "error");
	struct request *q = request_new(i, h, r);

	if (!is_navigation(q) || !flow_load(q) || state == NULL || strlen(state) != strlen(q->flow.state) ||
		!mk_equal_ct(state, q->flow.state, strlen(state))) {
		refuse_here(q, "this browser has not begun it, or too long ago");
	} else if (error != NULL || code == NULL) {
		const char *why = mk_arena_printf(q->arena, "the provider sends no code: %.100s",
			error != NULL ? error : "");

		refuse_on_page(q, (struct refusal){ "denied", why });
	} else if ((issuer != NULL || q->flow.needs_issuer) && !mk_streq(issuer, c->issuer)) {
		refuse_on_page(q, INVALID("the response does not name our issuer"));
	} else {
		/* Sealed, so that a code which is led to the chat is useless for any other login. */
		redirect(q,
			mk_arena_printf(q->arena, "%s#provider-code=%s", q->flow.page,
				seal(q->arena, q->flow.state, mk_strz(code))));
	}
}

/* ---- step 3: the session ---- */

static struct refusal redeem(const struct request *q, const char *code, struct identity *id)
{
	struct mk_arena *a = q->arena;
	const struct provider *p = provider_get(q->inst, a);
	const char *form = mk_arena_printf(a,
		"grant_type=authorization_code&code=%s&redirect_uri=%s&code_verifier=%s", url_encode(a, code),
		redirect_parameter(q), q->flow.verifier);

	if (p == NULL)
		return NO_PROVIDER;
	const struct mk_http_client_response *res = mk_http_client_call(q->inst,
		provider_token_request(a, mk_inst_conf(q->inst), p, form), a);
	const char *why = provider_parse(a, res, &id->tokens);
	if (why != NULL)
		return res->status / 100 == 4 ? INVALID(why) : UNAVAILABLE(why);
	return identity_verify(q->inst, a, id, q->flow.nonce);
}

/* max_age passes through the browser, where it can be removed. This compares durations, not the clocks. */
static struct refusal check_fresh(const struct flow *f, const struct identity *id)
{
	const int64_t authenticated = identity_time(id, "auth_time");

	if (authenticated == 0)
		return INVALID("the ID token lacks auth_time, so the provider may have ignored max_age");
	if (identity_time(id, "iat") - authenticated > mk_wall_ms() - f->started_ms + CLOCK_SLACK_MS)
		return INVALID("the provider has not authenticated the person again");
	return ACCEPTED;
}

static struct refusal check_identity(const struct request *q, struct login *l)
{
	const struct conf *c = mk_inst_conf(q->inst);
	const struct provider *p = provider_get(q->inst, q->arena);
	struct refusal no;

	if (p == NULL)
		return NO_PROVIDER;
	if (p->is_workspace) {
		no = name_check_workspace(c, &l->id, mk_strz(q->flow.domain));
	} else {
		const struct refusal stale = check_fresh(&q->flow, &l->id);

		l->is_fresh = stale.code == NULL;
		l->must_be_fresh = q->flow.is_full;
		l->lacks_auth_time = q->flow.is_trial && identity_time(&l->id, "auth_time") == 0;
		no = l->must_be_fresh ? stale : ACCEPTED;
	}
	return no.code != NULL ? no : identity_check_groups(q->inst, q->arena, &l->id);
}

static struct refusal identify(struct request *q, struct login *l)
{
	const char *sealed = q->http->form(q->req, "code");
	const char *code = sealed != NULL && flow_load(q) ? unseal(q->arena, q->flow.state, mk_strz(sealed))
							  : NULL;
	struct mk_jid *domain = NULL;
	const bool is_ours = code != NULL && mk_jid_parsez(q->flow.domain, &domain) == 0 &&
		mk_streq(mk_domain_type(domain), mk_inst_type(q->inst));

	mk_jid_unref(&domain);
	if (!is_ours)
		return (struct refusal){ "expired", "this browser has not begun it, or too long ago" };
	set_cookie(q, "", 0);
	if (mk_logins_are_refused())
		return UNAVAILABLE("this node is cut off from the cluster");
	const struct refusal no = redeem(q, code, &l->id);
	return no.code != NULL ? no : check_identity(q, l);
}

/* For a full session without a new authentication. The plugin http asks for the code at each request. */
static struct refusal check_second_factor(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_inst *giver;
	const struct mk_administrators_svc *svc = mk_service_get(i, "administrators", 1, &giver);
	enum mk_auth_answer without_code = MK_AUTH_YES;
	const char *grant = NULL;

	if (mk_account_rank(user) == MK_RIGHTS_NONE && mk_account_rights(user) == MK_RIGHTS_NONE)
		return ACCEPTED;
	if (svc != NULL && svc->code != NULL)
		without_code = svc->code(giver, st, mk_store_arena(st), user, NULL, &grant);
	if (without_code == MK_AUTH_UNKNOWN)
		return ACCEPTED;
	if (without_code == MK_AUTH_LATER)
		return NO_STORAGE;
	return (struct refusal){ "second-factor", "an administrator needs `meerkatctl admin code` first" };
}

static struct refusal open_session(const struct request *q, struct mk_store *st, const struct login *l,
	struct mk_json *answer)
{
	const struct mk_jid *user = l->user;
	const char *secret;
	const int r = q->http->session_open_for(q->req, st, user, !q->flow.is_full, &secret);

	if (r == -MK_EPERM)
		return (struct refusal){ "suspended", "the account is suspended, or 'auth' lacks oidc" };
	if (r < 0)
		return NO_STORAGE;
	json_put_optional(answer, "name", mk_jid_full(user));
	json_put_optional(answer, "session", secret);
	mk_json_put(answer, "full", mk_json_new_bool(q->flow.is_full));
	/* She has done all that a full session needs, so adding a device need not ask her again. */
	if (l->is_fresh && !q->flow.is_full && mk_streq(q->flow.page, "/account/") &&
		q->http->session_open_for(q->req, st, user, false, &secret) == 0)
		json_put_optional(answer, "proof", secret);
	mk_account_used(user);
	mk_metric_add(q->inst, M_LOGINS, 1);
	mk_log(q->inst, MK_INFO, "logged in through the provider", "user=%s session=%s", mk_jid_full(user),
		q->flow.is_full ? "full" : "limited");
	return ACCEPTED;
}

static void on_finish(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r, struct mk_store *st)
{
	struct request *q = request_new(i, h, r);
	struct mk_json *answer = mk_json_object();
	struct login l = { 0 };
	struct refusal no = identify(q, &l);

	if (no.code == NULL)
		no = account_log_in(i, st, mk_strz(q->flow.domain), &l);
	if (no.code == NULL && q->flow.is_full && !l.is_fresh)
		no = check_second_factor(i, st, l.user);
	if (no.code == NULL)
		no = open_session(q, st, &l, answer);
	if (l.id.claims != NULL)
		health_note_login(i, no.reason);
	if (no.code == NULL) {
		profile_update(i, st, l.user, &l.id);
	} else {
		log_refusal(i, l.id.subject, no.reason);
		h->status(r, mk_streq(no.code, NO_STORAGE.code) ? 503 : 403);
		json_put_optional(answer, "code", no.code);
		json_put_optional(answer, "subject", l.id.subject);
	}
	h->set(r, "Content-Type", "application/json");
	h->set(r, "Cache-Control", "no-store");
	h->write(r, json_text(q->arena, answer));
	identity_fini(&l.id);
	mk_jid_unref(&l.user);
}

int login_start(struct mk_inst *i)
{
	static const struct mk_http_route route[] = {
		{ .methods = MK_HTTP_GET,
			.flags = MK_HTTP_ANY_HOST,
			.name = "oidc",
			.path = LOGIN_PATH,
			.fn = on_login },
		{ .methods = MK_HTTP_GET,
			.flags = MK_HTTP_ANY_HOST,
			.name = "oidc",
			.path = CALLBACK_PATH,
			.fn = on_callback },
		{ .methods = MK_HTTP_POST,
			.flags = MK_HTTP_DOMAIN_IN_PATH | MK_HTTP_ALWAYS_ADMITTED,
			.name = "oidc",
			.path = "/oidc/",
			.body_max = 16384,
			.stored_fn = on_finish },
	};
	static const struct mk_http_routes routes = MK_HTTP_ROUTES(route);
	static const struct login_provider_svc button = { sizeof button, describe };
	const int r = mk_service_offer(i, "http-routes", 1, &routes);

	return r < 0 ? r : mk_service_offer(i, LOGIN_PROVIDER, 1, &button);
}
