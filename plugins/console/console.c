/*
 * console - a web page for administrators
 *
 * The files of page/ are in this plugin. They are static: the page asks the API of http-api, in the
 * name of whoever logs in there.
 */
#include "../lib/web-page/web-page.h"
#include "history.h"

#include <meerkat/check.h>

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct console_conf, sample_interval, int64_t, MK_CONF_DURATION, 0, "1m", "0|100ms..1h",
		"Time between two samples for the plots. The last 1440 are kept; 0 takes none."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct console_conf, items);
static const struct mk_command *const commands[] = { &history_command, NULL };

static const struct mk_http_page_text page_texts[] = {
	{ "en", "Console", "For administrators of this server" },
	{ "de", "Konsole", "Für Administratoren dieses Servers" },
	{ "es", "Consola", "Para quienes administran este servidor" },
	{ "fr", "Console", "Pour les administrateurs de ce serveur" },
	{ 0 }
};
static const struct mk_http_page page = { .size = sizeof page, .order = 90, .texts = page_texts,
	.is_for_admins = true };

static int start(struct mk_inst *i)
{
	static const struct mk_http_route route[] = { WEB_PAGE_ROUTES("console", "/console", &page) };
	static const struct mk_http_routes routes = MK_HTTP_ROUTES(route);
	int r = history_start(i);

	return r < 0 ? r : mk_service_offer(i, "http-routes", 1, &routes);
}

static const char *const needs[] = { "http", "http-api", NULL };

static void requirements(struct mk_requirements *r, const void *)
{
	mk_require_route(r, "console", "nobody can open the console");
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements };

MK_PLUGIN(console, "console", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "A web page for administrators.", .needs = needs, .start = start,
	.conf = &schema, .commands = commands, .checks = &checks)
