/*
 * invite/html.c - the markup of an invitation's page
 *
 * It works without scripts, and loads nothing from elsewhere, because the token is in its address.
 */
#include "../lib/qr/qr.h"
#include "page.h"

#define ADD(p, ...) HTML_ADD(&(p)->html, __VA_ARGS__)

/* The text with value in the place of its "{}". */
static const char *filled(const struct page *p, enum text id, const char *value)
{
	const char *text = p->texts[id], *gap = strstr(text, "{}");

	return gap == NULL ? text : mk_arena_printf(p->arena, "%.*s<b>%s</b>%s", (int)(gap - text), text,
		html_escape(&p->html, value), gap + 2);
}

static void begin(const struct page *p, enum text title) { html_begin(&p->html, p->texts[title]); }

static void add_qr(const struct page *p)
{
	const char *svg = qr_draw(p->arena, p->link, QR_SVG);

	if (svg != NULL)
		ADD(p, "<figure>%s<figcaption>%s</figcaption></figure>\n", svg, p->texts[T_SCAN]);
}

static void add_form(const struct page *p, const struct invite *v)
{
	const char *shortest = mk_arena_printf(p->arena, "%lld", (long long)p->password_min);

	ADD(p, "<form method=\"post\" class=\"stack sheet\">");
	if (p->full_name != NULL)
		ADD(p, "<label><span>%s</span><input name=\"name\" value=\"%s\" autocomplete=\"name\" "
			"maxlength=\"%d\"></label>\n",
			p->texts[T_FULL_NAME], html_escape(&p->html, p->full_name), FULL_NAME_MAX);
	ADD(p, "<label><span>%s <small>@%s</small></span><input name=\"username\" value=\"%s\" "
		"autocomplete=\"username\" autocapitalize=\"none\" spellcheck=\"false\" %s></label>\n",
		p->texts[T_USERNAME], html_escape(&p->html, p->domain), html_escape(&p->html, p->username),
		v->username[0] != '\0' ? "readonly" : "required");
	ADD(p, "<label><span>%s <small>%s</small></span>"
		"<input name=\"password\" type=\"password\" minlength=\"%s\" "
		"autocomplete=\"new-password\" required></label>\n",
		p->texts[T_PASSWORD], filled(p, T_PASSWORD_HINT, shortest), shortest);
	ADD(p, "<label>%s<input name=\"repeat\" type=\"password\" autocomplete=\"new-password\" required>"
		"</label>\n", p->texts[T_REPEAT]);
	if (p->login_page != NULL)
		ADD(p, "<label class=\"check\"><input name=\"stay\" type=\"checkbox\"%s>%s</label>\n",
			p->stays_logged_in ? " checked" : "", p->texts[T_STAY]);
	ADD(p, "<button class=\"main\">%s</button></form>\n",
		p->texts[v->flags & INVITE_RESET ? T_SAVE : T_CREATE]);
}

void html_form(const struct page *p, const struct invite *v, const char *error)
{
	begin(p, v->flags & INVITE_RESET ? T_RESET : T_CREATE);
	if (v->flags & INVITE_RESET)
		ADD(p, "<p>%s</p>\n",
			filled(p, T_RESET_FOR, mk_arena_printf(p->arena, "%s@%s", v->username, p->domain)));
	if (error != NULL)
		ADD(p, "<p class=\"bad\" role=\"alert\">%s</p>\n", error);
	if (p->has_form)
		add_form(p, v);
	ADD(p, "<p><a href=\"%s\">%s</a></p>\n",
		html_escape(&p->html, invite_uri(p->arena, v)), p->texts[T_USE_APP]);
	add_qr(p);
	html_end(&p->html);
}

void html_invitation(const struct page *p, const struct invite *v)
{
	const char *site = p->html.branding.name != NULL ? p->html.branding.name : v->inviter;

	begin(p, T_INVITED);
	ADD(p, "<p>%s</p>\n",
		v->flags & INVITE_CONTACT ? filled(p, T_BY_USER, v->inviter) : filled(p, T_BY_DOMAIN, site));
	if (v->flags & INVITE_ADMIN)
		ADD(p, "<p>%s</p>\n", p->texts[T_ADMIN]);
	if (p->has_form && p->chat != NULL) {
		ADD(p, "<div id=\"form\">");
		add_form(p, v);
		ADD(p, "</div><p>%s</p>\n", p->texts[T_OR_APP]);
	}
	html_add_apps(&p->html);
	ADD(p, "<h2>%s</h2>\n", p->texts[T_OPEN]);
	if (p->has_form)
		ADD(p, "<p><a href=\"#form\">%s</a></p>\n", p->texts[T_USE_FORM]);
	ADD(p, "<a class=\"go\" href=\"%s\">%s</a>\n",
		html_escape(&p->html, invite_uri(p->arena, v)), p->texts[T_ACCEPT]);
	add_qr(p);
	if (p->has_form && p->chat == NULL) {
		ADD(p, "<h2 id=\"form\">%s</h2>\n", p->texts[T_REGISTER_HERE]);
		add_form(p, v);
	}
	html_end(&p->html);
}

/* An administrator stays for the link to the console, and a reset for its confirmation. */
static void add_login(const struct page *p, const struct invite *v, const struct mk_jid *user,
	const char *session)
{
	const bool opens_chat = p->chat != NULL && !(v->flags & (INVITE_ADMIN | INVITE_RESET));

	ADD(p, "<script type=\"module\" id=\"login\" src=\"%slib/invited.js\" data-name=\"%s\" "
		"data-session=\"%s\" data-stay=\"%s\" data-chat=\"%s\"></script>\n",
		html_escape(&p->html, p->login_page), html_escape(&p->html, mk_jid_full(user)), session,
		p->stays_logged_in ? "yes" : "", opens_chat ? html_escape(&p->html, p->chat) : "");
}

void html_done(const struct page *p, const struct invite *v, const struct mk_jid *user, const char *session)
{
	struct html head = p->html;

	head.has_script = session != NULL;
	html_begin(&head, p->texts[v->flags & INVITE_RESET ? T_SAVED : T_CREATED]);
	if (session != NULL)
		add_login(p, v, user, session);
	ADD(p, "<p>%s</p>\n", filled(p, T_LOG_IN, mk_jid_full(user)));
	html_add_pages(&p->html, p->pages, (v->flags & INVITE_ADMIN) != 0);
	if (!(v->flags & INVITE_RESET))
		html_add_apps(&p->html);
	html_end(&p->html);
}

void html_failure(const struct page *p, int err)
{
	p->html.http->status(p->html.req, err == -MK_ENOENT ? 404 : 503);
	begin(p, err == -MK_ENOENT ? T_INVALID : T_LATER);
	if (err == -MK_ENOENT)
		ADD(p, "<p>%s</p>\n", p->texts[T_INVALID_WHY]);
	html_end(&p->html);
}
