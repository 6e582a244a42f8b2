/*
 * http/home.c - the home page, and the domain that a visitor means. On the connection's worker.
 */
#include "http.h"

#include <meerkat/credential.h>
#include <meerkat/domains.h>

#include "../lib/html-page/html-page.h"

static bool keep_only_domain(const struct mk_jid *domain, void *arg)
{
	struct mk_jid **only = arg;

	if (*only == NULL)
		*only = mk_jid_ref(domain);
	else
		mk_jid_unref(only);
	return *only != NULL;
}

struct mk_jid *http_domain(const struct mk_http_req *r)
{
	struct mk_jid *domain = NULL;
	const char *host = r->host;

	while (mk_jid_make(MK_STR_NONE, mk_strz(host), MK_STR_NONE, &domain) == 0) {
		if (mk_domain_type(domain) != NULL)
			return domain;
		mk_jid_unref(&domain);
		host += strcspn(host, ".");
		host += *host == '.';
	}
	mk_domains_each(keep_only_domain, &domain);
	return domain;
}

bool http_is_home(struct mk_inst *, const char *, const char *path)
{
	return mk_streq(path, "/");
}

static const struct { const char *about, *address, *user; } texts[LANGUAGE_COUNT] = {
	[LANGUAGE_EN] = { "This is a chat server. It works with any XMPP app.",
		"In an app, log in with your whole address:", "name" },
	[LANGUAGE_DE] = { "Dies ist ein Chat-Server. Er funktioniert mit jeder XMPP-App.",
		"In einer App melden Sie sich mit Ihrer ganzen Adresse an:", "name" },
	[LANGUAGE_ES] = { "Este es un servidor de chat. Funciona con cualquier aplicación XMPP.",
		"En una aplicación, inicia sesión con tu dirección completa:", "nombre" },
	[LANGUAGE_FR] = { "Ceci est un serveur de discussion, pour toute application XMPP.",
		"Dans une application, connectez-vous avec votre adresse complète :", "nom" },
};

static const char *const device_texts[LANGUAGE_COUNT] = {
	[LANGUAGE_EN] = "Give each app a device password. To get one, add a device on your account page.",
	[LANGUAGE_DE] = "Geben Sie jeder App ein Gerätepasswort. Sie erhalten es auf Ihrer Kontoseite.",
	[LANGUAGE_ES] = "Usa una contraseña de dispositivo en cada aplicación. Créala en tu cuenta.",
	[LANGUAGE_FR] = "Utilisez un mot de passe d’appareil par application, créé dans votre compte.",
};

static bool mention_devices(struct mk_inst *giver, const void *fns, void *page)
{
	const struct mk_credentials_svc *svc = fns;
	const struct html *p = page;

	if (svc->flags == NULL || !(svc->flags(giver) & MK_CREDENTIALS_FOR_APPS))
		return true;
	HTML_ADD(p, "<p>%s</p>\n", device_texts[p->language]);
	return false;
}

void http_on_home(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct html p = html_for(h, r);
	struct mk_jid *domain = http_domain(r);

	html_begin(&p, domain != NULL ? mk_jid_full(domain) : r->host);
	HTML_ADD(&p, "<p>%s</p>\n", texts[p.language].about);
	html_add_pages(&p, http_pages(r), true);
	html_add_apps(&p);
	if (domain != NULL)
		HTML_ADD(&p, "<p>%s <b>%s@%s</b></p>\n", texts[p.language].address, texts[p.language].user,
			html_escape(&p, mk_jid_full(domain)));
	if (domain != NULL)
		mk_service_each(i, mk_jid_domain(domain), "credentials", 1, mention_devices, &p);
	html_end(&p);
	mk_jid_unref(&domain);
	h->answer(r);
}
