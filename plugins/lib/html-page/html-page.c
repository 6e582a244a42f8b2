/*
 * html-page/html-page.c - the frame of a page, and the lists of pages and apps
 *
 * A language model made the translations. No native speaker has reviewed them.
 */
#include "html-page.h"

#include <stdio.h>

#include "../web-page/web-page.h"

#define POLICY "default-src 'none'; style-src 'unsafe-inline'; img-src 'self' data:; " \
	"frame-ancestors 'none'; form-action 'self'; base-uri 'none'"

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

static const struct { const char *install, *more_apps, *contact, *terms, *privacy; } texts[LANGUAGE_COUNT] = {
	[LANGUAGE_EN] = { "Install an app", "More apps", "Contact:", "Terms of use", "Privacy notice" },
	[LANGUAGE_DE] = { "App installieren", "Weitere Apps", "Kontakt:", "Nutzungsbedingungen",
		"Datenschutz" },
	[LANGUAGE_ES] = { "Instala una aplicación", "Más aplicaciones", "Contacto:", "Condiciones de uso",
		"Privacidad" },
	[LANGUAGE_FR] = { "Installez une application", "Autres applications", "Contact :",
		"Conditions d’utilisation", "Confidentialité" },
};

static const char *const translation_notes[LANGUAGE_COUNT] = { [LANGUAGE_DE] = "Maschinell übersetzt",
	[LANGUAGE_ES] = "Traducción automática", [LANGUAGE_FR] = "Traduction automatique" };

struct html html_for(const struct mk_http *h, struct mk_http_req *r)
{
	struct mk_jid *domain = h->domain(r);
	struct html p = { .http = h, .req = r, .language = language_for(h->header(r, "Accept-Language")) };

	p.branding = mk_branding_of(h->arena(r), domain != NULL ? mk_jid_domain(domain) : MK_STR(""));
	mk_jid_unref(&domain);
	return p;
}

const char *html_escape(const struct html *p, const char *text)
{
	char *out = mk_arena_alloc(p->http->arena(p->req), 5 * strlen(text) + 1), *end = out;

	for (; *text != '\0'; text++) {
		if (strchr("&<>\"'", *text) != NULL)
			end += snprintf(end, sizeof "&#38;", "&#%d;", *text);
		else
			*end++ = *text;
	}
	return out;
}

static const char *icon_url(struct mk_arena *a)
{
	const struct web_page_file *icon = web_page_find("lib/icon.svg");
	char *text = mk_arena_alloc(a, 2 * icon->n);

	mk_base64_encode(text, icon->bytes, icon->n);
	return mk_arena_printf(a, "data:%s;base64,%s", icon->type, text);
}

void html_begin(const struct html *p, const char *title)
{
	static const char *const fields[][2] = {
		{ "Content-Type", "text/html; charset=utf-8" },
		{ "Cross-Origin-Opener-Policy", "same-origin" },
		{ "Referrer-Policy", "no-referrer" }, { "X-Content-Type-Options", "nosniff" },
		{ "Cache-Control", "no-store" }, { "X-Robots-Tag", "noindex" } };
	const struct web_page_file *style = web_page_find("lib/style.css");
	const char *icon = p->branding.logo_url != NULL ? html_escape(p, p->branding.logo_url)
		: icon_url(p->http->arena(p->req));
	const char *name = p->branding.name != NULL ? html_escape(p, p->branding.name) : "Meerkat";

	title = html_escape(p, title);
	for (size_t k = 0; k < sizeof fields / sizeof *fields; k++)
		p->http->set(p->req, fields[k][0], fields[k][1]);
	p->http->set(p->req, "Content-Security-Policy",
		p->has_script ? POLICY "; script-src 'self'; connect-src 'self'" : POLICY);
	p->http->set(p->req, "Content-Language", language_tags[p->language]);
	HTML_ADD(p, "<!DOCTYPE html>\n<html lang=\"%s\"><head><meta charset=\"utf-8\">"
		"<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"><title>%s</title>"
		"<link rel=\"icon\" href=\"%s\"><style>%.*s</style></head>\n",
		language_tags[p->language], title, icon, (int)style->n, (const char *)style->bytes);
	HTML_ADD(p, "<body><header><a class=\"brand\" href=\"/\">"
		"<img src=\"%s\" alt=\"\" height=\"24\"><span>%s</span></a></header>\n"
		"<main class=\"narrow\">\n<h1>%s</h1>\n", icon, name, title);
}

static void add_link(const struct html *p, const char *url, const char *text)
{
	if (url != NULL)
		HTML_ADD(p, "<a target=\"_blank\" href=\"%s\">%s</a>", html_escape(p, url),
			html_escape(p, text));
}

static void add_footer(const struct html *p)
{
	const struct mk_branding *b = &p->branding;
	const char *note = translation_notes[p->language];

	if (b->contact == NULL && b->terms_url == NULL && b->privacy_url == NULL && note == NULL)
		return;
	HTML_ADD(p, "<footer>");
	if (b->contact != NULL) {
		HTML_ADD(p, "<span>%s %s", texts[p->language].contact,
			b->contact_url == NULL ? html_escape(p, b->contact) : "");
		add_link(p, b->contact_url, b->contact);
		HTML_ADD(p, "</span>");
	}
	add_link(p, b->terms_url, texts[p->language].terms);
	add_link(p, b->privacy_url, texts[p->language].privacy);
	if (note != NULL)
		HTML_ADD(p, "<span>%s</span>", note);
	HTML_ADD(p, "</footer>");
}

void html_end(const struct html *p)
{
	HTML_ADD(p, "</main>");
	add_footer(p);
	HTML_ADD(p, "</body></html>\n");
}

static const struct mk_http_page_text *text_of(const struct html *p, const struct mk_http_page *page)
{
	for (const struct mk_http_page_text *t = page->texts; t->language != NULL; t++)
		if (mk_streq(t->language, language_tags[p->language]))
			return t;
	return page->texts;
}

void html_add_pages(const struct html *p, const struct mk_http_page_link *links, bool with_admin_pages)
{
	for (const struct mk_http_page_link *l = links; l != NULL; l = l->next) {
		const struct mk_http_page_text *t = text_of(p, l->page);

		if (with_admin_pages || !l->page->is_for_admins)
			HTML_ADD(p, "<a class=\"sheet\" href=\"%s\"><b>%s</b> <small>%s</small></a>\n",
				html_escape(p, l->path), html_escape(p, t->title),
				html_escape(p, t->summary));
	}
}

static void add_app(const struct html *p, const struct app *app)
{
	HTML_ADD(p, "<li><span>%s<small>%s</small></span><div>", app->name, app->systems);
	for (size_t k = 0; k < 2 && app->links[k].url != NULL; k++)
		HTML_ADD(p, "<a target=\"_blank\" href=\"%s\">%s</a>",
			app->links[k].url, app->links[k].label);
	HTML_ADD(p, "</div></li>\n");
}

void html_add_apps(const struct html *p)
{
	const char *agent = p->http->header(p->req, "User-Agent");

	HTML_ADD(p, "<h2>%s</h2>\n<ul class=\"apps sheet\">", texts[p->language].install);
	for (int fits = 1; fits >= 0; fits--)
		for (size_t k = 0; k < sizeof apps / sizeof *apps; k++)
			if ((agent != NULL && strstr(agent, apps[k].agent) != NULL) == fits)
				add_app(p, &apps[k]);
	HTML_ADD(p, "</ul><p><a target=\"_blank\" href=\"https://xmpp.org/software/\">%s</a></p>\n",
		texts[p->language].more_apps);
}
