/*
 * console - a web page for administrators
 *
 * The files of page/ are in this plugin. They know nothing by themselves: the page asks the API of
 * http-api, in the name of whoever logs in there.
 */
#include "../lib/web-page/web-page.h"

#include <meerkat/check.h>

static int start(struct mk_inst *i)
{
	static const struct mk_http_route route[] = { WEB_PAGE_ROUTES("console", "/console") };
	static const struct mk_http_routes routes = MK_HTTP_ROUTES(route);

	return mk_service_offer(i, "http-routes", 1, &routes);
}

static const char *const needs[] = { "http", "http-api", NULL };

static void requirements(struct mk_requirements *r, const void *conf)
{
	(void)conf;
	mk_require_route(r, "console", "nobody can open the console");
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements };

MK_PLUGIN(console, "console", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "A web page for administrators.", .needs = needs, .start = start,
	.checks = &checks)
