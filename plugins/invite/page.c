/*
 * invite/page.c - the page that a browser shows for an invitation (XEP-0379 3.3, XEP-0401 4.2)
 *
 * GET changes nothing, so a link preview does not use up the invitation. POST creates the account or sets
 * the password. The token in the address is the only credential, so there is no cross-site forgery.
 */
#include <meerkat/carry.h>
#include <meerkat/fair.h>
#include <meerkat/json.h>
#include <meerkat/region.h>

#include "../lib/web-page/shared-login.h"
#include "page.h"
#include "receipt.h"

#define PATH "/invite/"

static const struct { int status; enum text text; } refusals[] = {
	[MK_REGISTRATION_LATER] = { 503, T_LATER },
	[MK_REGISTRATION_REFUSED] = { 403, T_REFUSED },
	[MK_REGISTRATION_NAME_INVALID] = { 400, T_NAME_INVALID },
	[MK_REGISTRATION_NAME_TAKEN] = { 409, T_NAME_TAKEN },
	[MK_REGISTRATION_PASSWORD_SHORT] = { 400, T_SHORT },
	[MK_REGISTRATION_PASSWORD_LONG] = { 400, T_LONG },
	[MK_REGISTRATION_PASSWORD_WEAK] = { 400, T_WEAK },
	[MK_REGISTRATION_PASSWORD_INVALID] = { 400, T_CHARACTERS },
};

/* In the request's arena. */
struct visit {
	struct page page;
	const char *token, *address;
	const char *password, *repeat; /* of a POST                             */
	const char *account;           /* that the form has made or reset       */
	struct receipt receipt;
	bool is_written;
};

static const char *field(const struct page *p, const char *name)
{
	const char *value = p->has_form ? p->html.http->form(p->html.req, name) : NULL;

	return value != NULL ? value : "";
}

/* Browsers send an international domain in its xn-- form. */
static const char *normal_domain(struct mk_arena *a, struct mk_str name)
{
	struct mk_jid *j = NULL;

	if (mk_jid_make(MK_STR_NONE, name, MK_STR_NONE, &j) == 0)
		name = mk_jid_domain(j);
	const char *domain = mk_arena_strndup(a, name.p, name.n);

	mk_jid_unref(&j);
	return domain;
}

/* Phones add a space after a word. */
static struct mk_str trimmed(const char *text)
{
	struct mk_str s = mk_strz(text + strspn(text, " "));

	while (s.n != 0 && s.p[s.n - 1] == ' ')
		s.n--;
	return s;
}

/* People also type their whole address. */
static int parse_user(const struct page *p, struct mk_jid **out)
{
	struct mk_str name = trimmed(p->username);
	const char *at = strchr(name.p, '@');

	if (at != NULL && mk_streq(p->domain,
	    normal_domain(p->arena, (struct mk_str){ at + 1, (size_t)(name.p + name.n - at - 1) })))
		name.n = (size_t)(at - name.p);
	return name.n != 0 ? mk_jid_make(name, mk_strz(p->domain), MK_STR_NONE, out) : -MK_EJID;
}

/* NULL: the user has to log in. Another site must not put its own account into a visitor's browser. */
static const char *open_session(const struct page *p, struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_http *h = p->html.http;
	const char *site = h->header(p->html.req, "Sec-Fetch-Site"), *secret = NULL;

	if (p->login_page != NULL && (site == NULL || mk_streq(site, "same-origin")))
		h->session_open_for(p->html.req, st, user, true, &secret);
	return secret;
}

/* The first answer may have been lost with its session. The password may have changed since. */
static void show_receipt(struct mk_store *st, const struct visit *x)
{
	const struct page *p = &x->page;
	struct mk_jid *user = NULL;

	if (mk_jid_parsez(x->receipt.account, &user) < 0) {
		html_failure(p, -MK_ENOENT);
		return;
	}
	const bool logs_in = *x->password != '\0' && !mk_region_is_remote(user) &&
		mk_account_plain(st, user, mk_strz(x->password)) == MK_AUTH_YES;

	html_done(p, &(struct invite){ .flags = x->receipt.flags }, user,
		logs_in ? open_session(p, st, user) : NULL);
	mk_jid_unref(&user);
}

static void submit(struct mk_inst *i, struct mk_store *st, struct visit *x, const struct invite *v,
	unsigned region)
{
	const struct page *p = &x->page;
	struct submission s = { .token = x->token, .password = x->password, .address = x->address };
	enum mk_registration_result r;

	if (!mk_streq(x->password, x->repeat)) {
		p->html.http->status(p->html.req, 400);
		html_form(p, v, p->texts[T_DIFFERENT]);
		return;
	}
	if (p->full_name != NULL && strlen(p->full_name) > (size_t)3 * FULL_NAME_MAX) {
		p->html.http->status(p->html.req, 400);
		html_form(p, v, p->texts[T_FULL_NAME_INVALID]);
		return;
	}
	if (!p->has_form)
		r = MK_REGISTRATION_REFUSED;
	else if (parse_user(p, &s.user) < 0)
		r = MK_REGISTRATION_NAME_INVALID;
	else
		r = region != 0 ? invite_submit_elsewhere(i, st, region, &s) : invite_submit(i, st, &s);
	if ((size_t)r >= sizeof refusals / sizeof *refusals)
		r = MK_REGISTRATION_REFUSED;
	if (r == MK_REGISTRATION_OK) {
		x->account = mk_arena_strdup(p->arena, mk_jid_full(s.user));
		html_done(p, v, s.user, open_session(p, st, s.user));
	} else {
		p->html.http->status(p->html.req, refusals[r].status);
		html_form(p, v, p->texts[refusals[r].text]);
	}
	mk_jid_unref(&s.user);
}

/* Writes the page, or returns an error. */
static int write_page(struct mk_inst *i, struct mk_store *st, struct visit *x)
{
	struct page *p = &x->page;
	const bool is_post = p->html.http->method(p->html.req) == MK_HTTP_POST;
	const char *typed = field(p, "username");
	struct invite v;
	int r, region = invite_find(i, st, mk_strz(p->domain), x->token, &v);

	if (region == -MK_ENOENT)
		region = invite_find_elsewhere(i, st, mk_strz(p->domain), x->token, &v);
	if ((r = receipt_read(st, &x->receipt)) < 0)
		return r;
	/* A link that has uses left still shows its form, since a family may share a browser. */
	if (is_post ? receipt_matches(&x->receipt, typed, x->password)
	            : region < 0 && x->receipt.account != NULL) {
		show_receipt(st, x);
		return 0;
	}
	if (region < 0)
		return region;
	if (is_post && (r = receipt_begin(st, &x->receipt, typed, x->password)) < 0)
		return r;
	if (x->receipt.browser == NULL)
		receipt_set_cookie(p->html.http, p->html.req);
	p->link = invite_link(i, p->arena, &v);
	p->has_form = p->has_form && (v.flags & INVITE_SETS_PASSWORD);
	if (v.flags & INVITE_RESET)
		p->full_name = NULL;
	if (v.username[0] != '\0')
		p->username = v.username;
	if (is_post) {
		submit(i, st, x, &v, (unsigned)region);
		x->receipt.account = x->account;
		x->receipt.flags = v.flags;
		receipt_end(st, &x->receipt);
	} else if (v.flags & INVITE_RESET) {
		html_form(p, &v, NULL);
	} else {
		html_invitation(p, &v);
	}
	return 0;
}

static void look_up(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct visit *x = data;
	int r = write_page(i, st, x);

	/* Another tap on the button was faster. */
	if (r == -MK_ECONFLICT)
		r = write_page(i, st, x);
	if (r < 0)
		html_failure(&x->page, r);
	x->is_written = true;
}

static void name_is_set(struct mk_inst *i, const struct mk_json *answer, void *data)
{
	const struct visit *x = data;
	const char *error = answer != NULL ? mk_json_text(mk_json_get(answer, "error"), NULL) : NULL;

	if (error != NULL)
		mk_log(i, MK_WARN, "a new account's name could not be stored", "user=%s reason=%s",
			x->account, error);
	x->page.html.http->answer(x->page.html.req);
}

/* By the command, because the account may be in another region. */
static void set_name(struct mk_inst *i, struct visit *x)
{
	struct mk_elem *vcard = mk_elem_new(x->page.arena, "vCard", "vcard-temp");
	struct mk_json *args = mk_json_object();

	mk_elem_add_text(vcard, "FN", NULL, mk_strz(x->page.full_name));
	mk_elem_add_text(vcard, "NICKNAME", NULL, mk_strz(x->page.full_name));
	mk_json_put(args, "user", mk_json_new_text(mk_strz(x->account)));
	mk_json_put(args, "vcard", mk_json_new_text(mk_elem_write(x->page.arena, vcard)));
	mk_json_put(args, "publish-name", mk_json_new_bool(true));
	mk_command_run(i, "vcard set", args, name_is_set, x);
}

static void looked_up(struct mk_inst *i, void *data)
{
	struct visit *x = data;

	if (!x->is_written)
		html_failure(&x->page, -MK_ECLOSED);
	invite_wipe(mk_strz(x->password));
	invite_wipe(mk_strz(x->repeat));
	invite_wipe(x->page.html.http->body(x->page.html.req));
	if (x->account != NULL && x->page.full_name != NULL && *x->page.full_name != '\0')
		set_name(i, x);
	else
		x->page.html.http->answer(x->page.html.req);
}

static void read_form(struct mk_inst *i, struct visit *x)
{
	struct page *p = &x->page;
	struct mk_inst *giver;
	const struct mk_registration_svc *rules = mk_service_get(i, "registration", 1, &giver);
	const struct mk_link *link = p->html.http->link(p->html.req);

	if (rules != NULL && link != NULL) {
		x->address = mk_arena_strdup(p->arena, mk_link_remote(link));
		p->has_form = rules->is_open_for(giver, x->address, p->html.http->is_encrypted(p->html.req));
		p->password_min = rules->password_min(giver);
	}
	if (mk_service_get(i, "vcard", 1, &giver) != NULL) {
		const struct mk_str name = trimmed(field(p, "name"));

		p->full_name = mk_arena_strndup(p->arena, name.p, name.n);
	}
	p->username = field(p, "username");
	p->stays_logged_in = p->html.http->method(p->html.req) != MK_HTTP_POST || *field(p, "stay") != '\0';
	x->password = field(p, "password");
	x->repeat = field(p, "repeat");
}

static void on_page(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	/* TOKEN at the domain itself, or DOMAIN/TOKEN at any host. */
	const char *rest = h->path(r) + strlen(PATH), *slash = strchr(rest, '/');
	struct mk_arena *a = h->arena(r);
	struct visit *x = mk_arena_alloc(a, sizeof *x);

	x->token = slash != NULL ? slash + 1 : rest;
	x->page = (struct page){ .html = html_for(h, r), .arena = a,
		.pages = h->pages(r),
		.domain = normal_domain(a, slash != NULL ? (struct mk_str){ rest, (size_t)(slash - rest) }
			: mk_strz(h->host(r))) };
	if (slash != NULL)
		x->page.html.branding = mk_branding_of(a, mk_strz(x->page.domain));
	x->page.texts = invite_texts[x->page.html.language];
	x->page.chat = shared_login_page(x->page.pages, PAGE_ORDER_CHAT);
	x->page.login_page = x->page.chat != NULL ? x->page.chat
		: shared_login_page(x->page.pages, PAGE_ORDER_ACCOUNT);
	x->receipt = (struct receipt){ .domain = x->page.domain, .token = x->token,
		.browser = receipt_browser(h, r) };
	read_form(i, x);
	if (mk_region_others() != 0)
		mk_region_job(i, look_up, looked_up, x);
	else
		mk_job_for(i, NULL, look_up, looked_up, x);
}

int page_start(struct mk_inst *i)
{
	static const struct mk_http_route v[] = { { .methods = MK_HTTP_GET | MK_HTTP_POST, .name = "invite",
		.path = PATH, .flags = MK_HTTP_DOMAIN_IN_PATH | MK_HTTP_ALWAYS_ADMITTED, .auth = MK_HTTP_OPEN,
		.body_max = 16384, .fn = on_page } };
	static const struct mk_http_routes routes = MK_HTTP_ROUTES(v);

	return mk_service_offer(i, "http-routes", 1, &routes);
}
