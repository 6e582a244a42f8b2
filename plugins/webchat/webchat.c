/*
 * webchat - serves the web client Converse with a generated configuration
 *
 * Each request looks for the files, so Converse can be installed while the server runs. All URLs are
 * relative to the page, so it needs no settings behind a reverse proxy.
 */
#include <meerkat/check.h>
#include <meerkat/running.h>
#include <unistd.h>

#include "../lib/html-page/html-page.h"
#include "../lib/json-members/json_members.h"
#include "../lib/static-file/static-file.h"
#include "../lib/web-page/shared-login.h"
#include "../lib/web-page/web-page.h"
#include "password.h"

#define INSTALL "meerkatctl webchat install"
#define DEFAULT_FOLDER "/usr/local/lib/node_modules/converse.js/dist"
#define ASSETS "/dist/"

struct settings {
	const char *path, *folder, *options;
	const struct mk_jid *domain;
};

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct settings, path, const char *, MK_CONF_STRING, 0, "/chat", NULL,
		"URL path of the web client."),
	MK_CONF_FIELD(struct settings, folder, const char *, MK_CONF_FILE, MK_CONF_RELOAD,
		DEFAULT_FOLDER, NULL, "Folder that has converse.min.js."),
	MK_CONF_FIELD(struct settings, domain, const struct mk_jid *, MK_CONF_JID, MK_CONF_RELOAD, NULL, NULL,
		"Domain of a user who types only a name. Not set: the domain in the page's URL, or the "
		"server's only domain."),
	MK_CONF_STR(struct settings, options, "{}",
		"A JSON object with settings of Converse, which override the generated ones. It is public."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

/* ---- the page --------------------------------------------------------------------------- */

/* OMEMO needs WebAssembly. Uploads, and the media in messages, can be on any site. */
static const char policy[] = "default-src 'self'; script-src 'self' 'wasm-unsafe-eval'; "
	"style-src 'self' 'unsafe-inline'; font-src 'self' data:; img-src 'self' https: data: blob:; "
	"media-src 'self' https: blob:; connect-src 'self' https: wss: data: blob:; object-src 'none'; "
	"base-uri 'none'; form-action 'self'; frame-ancestors 'self'";

/*
 * Converse derives the URL of its OMEMO library from the src of its own script element. This page must not
 * get the Cross-Origin-Opener-Policy of the other pages, or it could reach their windows.
 */
static const char client_page[] =
	"<!DOCTYPE html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<title>Chat</title>\n"
	"<meta name=\"viewport\" content=\"width=device-width, initial-scale=1, "
	"interactive-widget=resizes-content\">\n"
	"<link rel=\"manifest\" href=\"manifest.json\">\n"
	"<link rel=\"apple-touch-icon\" href=\"app-icon.png\">\n"
	"<link rel=\"icon\" href=\"data:,\">\n"
	"<link rel=\"stylesheet\" href=\"dist/converse.min.css\">\n"
	"<link rel=\"stylesheet\" href=\"chat.css\">\n"
	"<link rel=\"stylesheet\" href=\"theme.css\">\n"
	"<script type=\"module\" async src=\"dist/converse.min.js\"></script>\n"
	"<script type=\"module\" src=\"start.js\"></script>\n"
	"<body class=\"converse-fullscreen\"><noscript>The chat needs JavaScript.</noscript></body>\n"
	"</html>\n";

static bool is_installed(const struct settings *c, struct mk_store *st)
{
	return access(mk_arena_printf(mk_store_arena(st), "%s/converse.min.js", c->folder), R_OK) == 0;
}

struct page_request { const struct mk_http *http; struct mk_http_req *req; bool is_installed; };

static void find_converse(struct mk_inst *i, struct mk_store *st, void *data)
{
	((struct page_request *)data)->is_installed = is_installed(mk_inst_conf(i), st);
}

static void send_notice(const struct page_request *p)
{
	struct html notice = html_for(p->http, p->req);

	notice.language = LANGUAGE_EN;
	p->http->status(p->req, 503);
	html_begin(&notice, "The web client is not installed yet");
	HTML_ADD(&notice, "<p>You can use any XMPP app with your account in the meantime.</p>\n"
		"<p>If you run this server, <code>meerkatctl check</code> shows the command that installs "
		"Converse. Usually it is:</p>\n<pre class=\"sheet\">sudo " INSTALL "</pre>\n");
	html_add_apps(&notice);
	html_end(&notice);
	p->http->answer(p->req);
}

static void send_page(struct mk_inst *, void *data)
{
	const struct page_request *p = data;

	if (!p->is_installed) {
		send_notice(p);
		return;
	}
	p->http->set(p->req, "Content-Security-Policy", policy);
	p->http->set(p->req, "Referrer-Policy", "no-referrer");
	static_file_serve_text(p->http, p->req, ".html", client_page);
}

/* ---- the configuration ------------------------------------------------------------------ */

/* A reference, or NULL. */
static struct mk_jid *default_domain(const struct settings *c, const struct mk_http *h, struct mk_http_req *r)
{
	if (c->domain != NULL)
		return mk_jid_to_domain(c->domain);
	return h->domain(r);
}

static bool put_endpoints(struct mk_inst *, const void *table, void *config)
{
	const struct mk_http_routes *routes = table;

	for (size_t k = 0; k < routes->n; k++) {
		const struct mk_http_route *r =
			(const void *)((const char *)routes->v + k * routes->route_size);

		if (mk_streq(r->rel, "urn:xmpp:alt-connections:websocket"))
			json_put_text(config, "websocket_url", r->path);
		else if (mk_streq(r->rel, "urn:xmpp:alt-connections:xbosh"))
			json_put_text(config, "bosh_service_url", r->path);
	}
	return true;
}

static bool put_option(void *config, const char *key, const struct mk_json *value)
{
	mk_json_put(config, key, mk_json_share(value));
	return true;
}

static const char *config_text(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r,
	bool has_shared_login)
{
	const struct settings *c = mk_inst_conf(i);
	struct mk_arena *a = h->arena(r);
	struct mk_jid *domain = default_domain(c, h, r), *rooms = NULL;
	struct mk_json *config = mk_json_object(), *options = NULL;
	struct mk_str text;

	mk_json_put(config, "shared_login", mk_json_new_bool(has_shared_login));
	json_put_text(config, "view_mode", "fullscreen");
	json_put_text(config, "assets_path", "." ASSETS);
	json_put_text(config, "sounds_path", "." ASSETS "sounds/");
	mk_json_put(config, "discover_connection_methods", mk_json_new_bool(false));
	mk_json_put(config, "allow_registration", mk_json_new_bool(false));
	mk_json_put(config, "muc_nickname_from_jid", mk_json_new_bool(true));
	json_put_text(config, "autocomplete_providers_url",
		"");    /* or Converse asks xmpp.net for domains */
	mk_service_each(i, mk_strz(h->host(r)), "http-routes", 1, put_endpoints, config);
	if (domain != NULL)
		json_put_text(config, "default_domain", mk_jid_full(domain));
	if (domain != NULL && mk_plugin_service("muc", domain, &rooms) == 0)
		json_put_text(config, "muc_domain", mk_jid_full(rooms));
	if (mk_json_read(mk_strz(c->options), NULL, &options) == 0)
		mk_json_each(options, put_option, config);
	text = json_finish(a, &config);
	mk_json_free(&options);
	mk_jid_unref(&rooms);
	mk_jid_unref(&domain);
	return mk_arena_strndup(a, text.p, text.n);
}

/* ---- the web app manifest ----------------------------------------------------------------- */

static void send_manifest(const struct mk_http *h, struct mk_http_req *r)
{
	const char *site = html_for(h, r).branding.name;
	struct mk_json *name = mk_json_new_text(mk_strz(site != NULL ? site : "Meerkat"));
	const struct mk_str quoted = json_finish(h->arena(r), &name);

	static_file_serve_text(h, r, ".json", mk_arena_printf(h->arena(r),
		"{\"name\":%.*s,\"start_url\":\"./\",\"scope\":\"./\",\"display\":\"standalone\","
		"\"background_color\":\"#f7f5f2\",\"theme_color\":\"#95490f\",\"icons\":[{\"src\":"
		"\"app-icon.png\",\"sizes\":\"512x512\",\"purpose\":\"any maskable\"}]}",
		(int)quoted.n, quoted.p));
}

/* ---- routes ----------------------------------------------------------------------------- */

static void send_config(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r, bool is_known)
{
	static_file_serve_text(h, r, ".json", config_text(i, h, r, is_known));
}

static void on_generated(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const struct settings *c = mk_inst_conf(i);
	const char *name = h->path(r) + strlen(c->path);

	if (*name == '\0') {
		static_file_add_slash(h, r);
	} else if (mk_streq(name, "/")) {
		struct page_request *p = mk_arena_alloc(h->arena(r), sizeof *p);

		*p = (struct page_request){ .http = h, .req = r };
		mk_job(i, find_converse, send_page, p);
	} else if (mk_streq(name, "/login")) {
		web_page_send(h, r, "login.html");
	} else if (mk_streq(name, "/manifest.json")) {
		send_manifest(h, r);
	} else if (mk_streq(name, "/config.json")) {
		password_ask_nodes(i, h, r, send_config);
	} else {
		web_page_send(h, r, name + 1);
	}
}

/* No max-age: after an update of Converse, a browser must not mix two versions. */
static void on_asset(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const struct settings *c = mk_inst_conf(i);

	static_file_serve(i, h, r, &(struct static_file){ .folder = c->folder,
		.name = h->path(r) + strlen(c->path) + strlen(ASSETS) });
}

struct webchat { struct mk_arena *arena; struct mk_http_route route[6]; struct mk_http_routes routes; };

static void stop(struct mk_inst *i)
{
	struct mk_arena *a = ((struct webchat *)mk_inst_data(i))->arena;

	mk_arena_free(&a);
}

static const struct mk_http_page_text page_texts[] = {
	{ "en", "Chat in the browser", "Nothing to install" },
	{ "de", "Im Browser chatten", "Ohne Installation" },
	{ "es", "Chatear en el navegador", "Sin instalar nada" },
	{ "fr", "Discuter dans le navigateur", "Rien à installer" },
	{ 0 }
};
static const struct mk_http_page page = { .size = sizeof page, .order = PAGE_ORDER_CHAT,
	.texts = page_texts };

static int start(struct mk_inst *i)
{
	const struct settings *c = mk_inst_conf(i);
	struct mk_arena *a = mk_arena_new();
	struct webchat *w = mk_arena_alloc(a, sizeof *w);
	int r;

	*w = (struct webchat){ .arena = a, .routes = MK_HTTP_ROUTES(w->route), .route = {
		SHARED_LOGIN_ROUTES("webchat", mk_arena_printf(a, "%s/session", c->path)),
		{ .methods = MK_HTTP_POST, .name = "webchat", .auth = MK_HTTP_ACCOUNT, .body_max = 1024,
		  .path = mk_arena_printf(a, "%s/password", c->path),
		  .flags = SHARED_LOGIN_FLAGS | MK_HTTP_AT_HOME, .fn = password_serve },
		{ .methods = MK_HTTP_GET, .name = "webchat",
		  .path = mk_arena_strdup(a, c->path), .fn = on_generated },
		{ .methods = MK_HTTP_GET, .name = "webchat",
		  .path = mk_arena_printf(a, "%s/", c->path),
		  .fn = on_generated, .page = &page },
		{ .methods = MK_HTTP_GET, .name = "webchat",
		  .path = mk_arena_printf(a, "%s" ASSETS, c->path),
		  .flags = MK_HTTP_WHOLE_BODY, .fn = on_asset, .stream = &static_file_stream } } };
	mk_inst_set_data(i, w);
	r = password_start(i);
	if (r == 0)
		r = mk_service_offer(i, "http-routes", 1, &w->routes);
	if (r == 0)
		r = static_file_start(i);
	if (r < 0)
		stop(i);
	return r;
}

/* ---- checks ----------------------------------------------------------------------------- */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *c = mk_conf_view_values(v);
	struct mk_json *options = NULL;
	bool is_object = mk_json_read(mk_strz(c->options), NULL, &options) == 0 &&
		mk_json_type_of(options) == MK_JSON_OBJECT;

	mk_json_free(&options);
	if (!is_object)
		mk_conf_refuse(v, d, "options", "expected a JSON object in quotes: '{\"i18n\": \"de\"}'");
	else if (!mk_http_path_ok(c->path))
		mk_conf_refuse(v, d, "path", "%s", MK_HTTP_PATH_WANTED);
	else if (c->folder == NULL)
		mk_conf_refuse(v, d, "folder", "expected a folder");
	else
		return 0;
	return -MK_EINVAL;
}

static void requirements(struct mk_requirements *r, const void *)
{
	static const char consequence[] = "the web client cannot connect";
	bool uses_bosh = !mk_require_plugin(r, "websocket", NULL) && mk_require_plugin(r, "bosh", NULL);
	const char *transport = uses_bosh ? "bosh" : "websocket";

	if (mk_require_route(r, "webchat", "nobody can open the web client") &&
	    mk_require_plugin(r, transport, consequence))
		mk_require_route(r, transport, consequence);
}

static void health(struct mk_inst *i, struct mk_check *run, struct mk_store *st)
{
	const struct settings *c = mk_inst_conf(i);
	/* `meerkatctl setup` enables the plugin whether or not the operator wants Converse. */
	bool is_optional = mk_streq(c->folder, DEFAULT_FOLDER);

	if (is_installed(c, st))
		mk_check_report(run, MK_CHECK_OK, "webchat", c->folder, NULL, "the web client is at %s/",
			c->path);
	else
		mk_check_report(run, is_optional ? MK_CHECK_SKIPPED : MK_CHECK_WARNING, "webchat", c->folder,
			is_optional ? "run `" INSTALL "` as root" : mk_arena_printf(mk_store_arena(st),
				"run `" INSTALL " --folder '%s'`", c->folder),
			"the web client Converse is not installed");
}

static const char *const needs[] = { "http", NULL };
static const struct mk_outline_item outline[] = { { "folder", MK_OUTLINE_PATH, "converse" }, { 0 } };
static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.health = health, .outline = outline };

MK_PLUGIN(webchat, "webchat", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Serves the web client Converse.", .needs = needs, .conf = &schema, .check = check,
	.start = start, .stop = stop, .checks = &checks)
