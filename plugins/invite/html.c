/*
 * invite/html.c - the markup of an invitation's page
 *
 * It has no script and loads nothing from elsewhere, because the token is in its address.
 */
#include <stdio.h>

#include "../lib/qr/qr.h"
#include "page.h"

static const struct app {
	const char *name, *systems;
	const char *agent;             /* in the User-Agent of those systems    */
	struct { const char *label, *url; } links[2];
} apps[] = {
	{ "Conversations", "Android", "Android", {
		{ "Google Play", "https://play.google.com/store/apps/details?id=eu.siacs.conversations" },
		{ "F-Droid", "https://f-droid.org/packages/eu.siacs.conversations/" } } },
	{ "Monal", "iPhone, iPad, Mac", "Mac OS", {
		{ "App Store", "https://apps.apple.com/app/id317711500" },
		{ "monal-im.org", "https://monal-im.org/" } } },
	{ "Gajim", "Windows, Linux", "Windows", { { "gajim.org", "https://gajim.org/" } } },
	{ "Dino", "Linux", "X11", { { "dino.im", "https://dino.im/" } } },
};

static const char style[] =
	":root{color-scheme:light dark;--back:#fff;--text:#1c1c1e;--soft:#5c5c66;--line:#c9c9d1;"
	"--accent:#1a5fb4;--error:#b3261e}"
	"@media(prefers-color-scheme:dark){:root{--back:#17181c;--text:#ececf1;--soft:#a8a8b3;--line:#4a4b55;"
	"--accent:#8ab8f8;--error:#ffa39b}}"
	"*{box-sizing:border-box}"
	"body{font:1.05rem/1.5 system-ui,sans-serif;max-width:32rem;margin:2rem auto;padding:0 1rem;"
	"background:var(--back);color:var(--text);overflow-wrap:anywhere}"
	"h1{font-size:1.7rem;line-height:1.2}h2{font-size:1.15rem;margin:2rem 0 .5rem}"
	"a{color:var(--accent)}small,figcaption{color:var(--soft)}"
	".go,button{display:block;width:100%;padding:.7rem;border:0;border-radius:.4rem;font:inherit;"
	"text-align:center;text-decoration:none;background:var(--accent);color:var(--back);cursor:pointer}"
	"ul{margin:0;padding:0}li{display:flex;gap:1rem;align-items:center;padding:.4rem 0;"
	"border-bottom:1px solid var(--line)}li span{flex:auto}li small,li a{display:block}"
	"li div{flex:none;text-align:right}"
	"figure{margin:1.5rem 0;text-align:center}svg{width:13rem;height:13rem}"
	"label{display:block;margin:0 0 1rem}"
	"input{display:block;width:100%;padding:.55rem;font:inherit;color:inherit;background:none;"
	"border:1px solid var(--soft);border-radius:.4rem}"
	"[role=alert]{color:var(--error);font-weight:600}";

/* As text, or as the value of a quoted attribute. */
static const char *escaped(const struct page *p, const char *text)
{
	char *out = mk_arena_alloc(p->arena, 5 * strlen(text) + 1), *end = out;

	for (; *text != '\0'; text++) {
		if (strchr("&<>\"'", *text) != NULL)
			end += snprintf(end, sizeof "&#38;", "&#%d;", *text);
		else
			*end++ = *text;
	}
	return out;
}

#define ADD(p, ...) (p)->http->write((p)->req, mk_strz(mk_arena_printf((p)->arena, __VA_ARGS__)))

/* The text with value in the place of its "{}". */
static const char *filled(const struct page *p, enum text id, const char *value)
{
	const char *text = p->texts[id], *gap = strstr(text, "{}");

	return gap == NULL ? text : mk_arena_printf(p->arena, "%.*s<b>%s</b>%s", (int)(gap - text), text,
		escaped(p, value), gap + 2);
}

static void begin(const struct page *p, enum text title)
{
	static const char *const fields[][2] = {
		{ "Content-Type", "text/html; charset=utf-8" },
		{ "Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; "
			"frame-ancestors 'none'; form-action 'self'; base-uri 'none'" },
		{ "Referrer-Policy", "no-referrer" }, { "X-Content-Type-Options", "nosniff" },
		{ "Cache-Control", "no-store" }, { "X-Robots-Tag", "noindex" } };

	for (size_t k = 0; k < sizeof fields / sizeof *fields; k++)
		p->http->set(p->req, fields[k][0], fields[k][1]);
	p->http->set(p->req, "Content-Language", p->texts[T_LANGUAGE]);
	ADD(p, "<!DOCTYPE html>\n<html lang=\"%s\"><head><meta charset=\"utf-8\">"
		"<meta name=\"viewport\" content=\"width=device-width\"><title>%s</title>"
		"<style>%s</style></head><body><main>\n<h1>%s</h1>\n",
		p->texts[T_LANGUAGE], p->texts[title], style, p->texts[title]);
}

static void end(const struct page *p) { ADD(p, "</main></body></html>\n"); }

static void add_app(const struct page *p, const struct app *app)
{
	ADD(p, "<li><span>%s<small>%s</small></span><div>", app->name, app->systems);
	for (size_t k = 0; k < 2 && app->links[k].url != NULL; k++)
		ADD(p, "<a target=\"_blank\" href=\"%s\">%s</a>", app->links[k].url, app->links[k].label);
	ADD(p, "</div></li>\n");
}

/* The one for the visitor's system comes first. */
static void add_apps(const struct page *p)
{
	const char *agent = p->http->header(p->req, "User-Agent");

	ADD(p, "<h2>%s</h2>\n<ul>", p->texts[T_INSTALL]);
	for (int fits = 1; fits >= 0; fits--)
		for (size_t k = 0; k < sizeof apps / sizeof *apps; k++)
			if ((agent != NULL && strstr(agent, apps[k].agent) != NULL) == fits)
				add_app(p, &apps[k]);
	ADD(p, "</ul><p><a target=\"_blank\" href=\"https://xmpp.org/software/\">%s</a></p>\n",
		p->texts[T_MORE_APPS]);
}

static void add_qr(const struct page *p)
{
	const char *svg = qr_draw(p->arena, p->link, QR_SVG);

	if (svg != NULL)
		ADD(p, "<figure>%s<figcaption>%s</figcaption></figure>\n", svg, p->texts[T_SCAN]);
}

static void add_form(const struct page *p, const struct invite *v)
{
	const char *shortest = mk_arena_printf(p->arena, "%lld", (long long)p->password_min);

	ADD(p, "<form method=\"post\"><label>%s <small>@%s</small><input name=\"username\" value=\"%s\" "
		"autocomplete=\"username\" autocapitalize=\"none\" spellcheck=\"false\" %s></label>\n",
		p->texts[T_USERNAME], escaped(p, p->domain), escaped(p, p->username),
		v->username[0] != '\0' ? "readonly" : "required");
	ADD(p, "<label>%s <small>%s</small><input name=\"password\" type=\"password\" minlength=\"%s\" "
		"autocomplete=\"new-password\" required></label>\n",
		p->texts[T_PASSWORD], filled(p, T_PASSWORD_HINT, shortest), shortest);
	ADD(p, "<label>%s<input name=\"repeat\" type=\"password\" autocomplete=\"new-password\" required>"
		"</label>\n<button>%s</button></form>\n",
		p->texts[T_REPEAT], p->texts[v->flags & INVITE_RESET ? T_SAVE : T_CREATE]);
}

void html_form(const struct page *p, const struct invite *v, const char *error)
{
	begin(p, v->flags & INVITE_RESET ? T_RESET : T_CREATE);
	if (v->flags & INVITE_RESET)
		ADD(p, "<p>%s</p>\n",
			filled(p, T_RESET_FOR, mk_arena_printf(p->arena, "%s@%s", v->username, p->domain)));
	if (error != NULL)
		ADD(p, "<p role=\"alert\">%s</p>\n", error);
	if (p->has_form)
		add_form(p, v);
	ADD(p, "<p><a href=\"%s\">%s</a></p>\n", escaped(p, invite_uri(p->arena, v)), p->texts[T_USE_APP]);
	add_qr(p);
	end(p);
}

void html_invitation(const struct page *p, const struct invite *v)
{
	begin(p, T_INVITED);
	ADD(p, "<p>%s</p>\n", filled(p, v->flags & INVITE_CONTACT ? T_BY_USER : T_BY_DOMAIN, v->inviter));
	if (v->flags & INVITE_ADMIN)
		ADD(p, "<p>%s</p>\n", p->texts[T_ADMIN]);
	add_apps(p);
	ADD(p, "<h2>%s</h2>\n", p->texts[T_OPEN]);
	if (p->has_form)
		ADD(p, "<p><a href=\"#form\">%s</a></p>\n", p->texts[T_USE_FORM]);
	ADD(p, "<a class=\"go\" href=\"%s\">%s</a>\n",
		escaped(p, invite_uri(p->arena, v)), p->texts[T_ACCEPT]);
	add_qr(p);
	if (p->has_form) {
		ADD(p, "<h2 id=\"form\">%s</h2>\n", p->texts[T_REGISTER_HERE]);
		add_form(p, v);
	}
	end(p);
}

void html_done(const struct page *p, const struct invite *v, const struct mk_jid *user)
{
	begin(p, v->flags & INVITE_RESET ? T_SAVED : T_CREATED);
	ADD(p, "<p>%s</p>\n", filled(p, T_LOG_IN, mk_jid_full(user)));
	if (!(v->flags & INVITE_RESET))
		add_apps(p);
	end(p);
}

void html_failure(const struct page *p, int err)
{
	p->http->status(p->req, err == -MK_ENOENT ? 404 : 503);
	begin(p, err == -MK_ENOENT ? T_INVALID : T_LATER);
	if (err == -MK_ENOENT)
		ADD(p, "<p>%s</p>\n", p->texts[T_INVALID_WHY]);
	end(p);
}
