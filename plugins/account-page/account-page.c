/*
 * account-page - a web page on which users manage their own accounts
 *
 * The page in page/ runs commands through http-api, as the user who logs in.
 */
#include "../lib/web-page/shared-login.h"
#include "../lib/web-page/web-page.h"

#include <meerkat/check.h>
#include <meerkat/svc/self-service.h>

struct page_conf { bool password_change, removal; };

static const struct mk_conf_item items[] = {
	MK_CONF_B(struct page_conf, password_change, "yes",
		"Lets users change their passwords. no holds in apps and the HTTP APIs too."),
	MK_CONF_B(struct page_conf, removal, "yes",
		"Lets users remove their accounts. no holds in apps and the HTTP APIs too."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct page_conf, items);

static const char *refusal(struct mk_inst *i, const struct mk_self_service_request *r)
{
	const struct page_conf *c = mk_inst_conf(i);

	if ((r->action == MK_SELF_PASSWORD_CHANGE && !c->password_change) ||
	    (r->action == MK_SELF_REMOVAL && !c->removal))
		return MK_SELF_SERVICE_IS_OFF;
	return NULL;
}

static void requirements(struct mk_requirements *r, const void *)
{
	if (mk_require_route(r, "account", "nobody can open the account page"))
		mk_require_route(r, "api", "nobody can log in to the account page");
}

static const struct mk_http_page_text page_texts[] = {
	{ "en", "Your account", "Password, devices and stored data" },
	{ "de", "Ihr Konto", "Passwort, Geräte und gespeicherte Daten" },
	{ "es", "Tu cuenta", "Contraseña, dispositivos y datos guardados" },
	{ "fr", "Votre compte", "Mot de passe, appareils et données" },
	{ 0 }
};
static const struct mk_http_page page = { .size = sizeof page, .order = PAGE_ORDER_ACCOUNT,
	.texts = page_texts };

static int start(struct mk_inst *i)
{
	static const struct mk_http_route route[] = { WEB_PAGE_ROUTES("account", "/account", &page),
		SHARED_LOGIN_ROUTES("account", "/account/session") };
	static const struct mk_http_routes routes = MK_HTTP_ROUTES(route);
	static const struct mk_self_service_svc self_service = { sizeof self_service, refusal, true };
	int r = mk_service_offer(i, MK_SELF_SERVICE_IN_BAND, 1, &self_service);

	return r < 0 ? r : mk_service_offer(i, "http-routes", 1, &routes);
}

static const char *const needs[] = { "http", "http-api", NULL };
static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements };

MK_PLUGIN(account_page, "account-page", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "A web page on which users manage their own accounts.",
	.needs = needs, .conf = &schema, .start = start, .checks = &checks)
