/*
 * static - serves files from folders over HTTP
 *
 * It has no state: each request is looked up in the current settings.
 */
#include <errno.h>
#include <meerkat/check.h>
#include <strings.h>
#include <unistd.h>

#include "../lib/static-file/static-file.h"

struct site {
	const char *path, *folder, *index;
	struct mk_conf_list hosts;
	int64_t max_age;
};
struct settings { struct mk_conf_map sites; };

static const struct mk_conf_item site_items[] = {
	MK_CONF_STR(struct site, path, "/", "URL path at which the folder appears, such as /files."),
	MK_CONF_FIELD(struct site, folder, const char *, MK_CONF_FILE, MK_CONF_RELOAD | MK_CONF_REQUIRED,
		NULL, NULL, "Folder whose files everybody may read."),
	MK_CONF_STR(struct site, index, "index.html", "File that is served for a folder. Empty: none."),
	MK_CONF_LST(struct site, hosts, "", MK_SYNTAX_HOST, "Host names of the site. Empty: all."),
	MK_CONF_MS(struct site, max_age, "5m", "0..365d", "How long browsers use a file without asking."),
	{ 0 }
};
static const struct mk_conf_schema site_schema = MK_CONF_SCHEMA(struct site, site_items);
static const struct mk_conf_item items[] = {
	MK_CONF_ENTRIES(struct settings, sites, &site_schema, "The folders, under names of your choice."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static size_t prefix_length(const struct site *s) { return mk_streq(s->path, "/") ? 0 : strlen(s->path); }

static struct mk_str without_dot(const char *host)
{
	size_t n = strlen(host);

	return (struct mk_str){ host, n - (n != 0 && host[n - 1] == '.') };
}

static bool has_host(const struct site *s, const char *host)
{
	for (uint32_t k = 0; k < s->hosts.n; k++)
		if (mk_str_eq(without_dot(s->hosts.v[k]), without_dot(host)))
			return true;
	return s->hosts.n == 0;
}

/* The longest path wins, and then a site that names the host. */
static size_t rank(const struct site *s) { return 2 * prefix_length(s) + (s->hosts.n != 0); }

static const struct site *find_site(struct mk_inst *i, const char *host, const char *path)
{
	const struct settings *c = mk_inst_conf(i);
	const struct site *best = NULL;

	for (uint32_t k = 0; k < c->sites.n; k++) {
		const struct site *s = c->sites.v[k].values;
		size_t n = prefix_length(s);

		if (strncmp(path, s->path, n) == 0 && (path[n] == '/' || (n != 0 && path[n] == '\0')) &&
		    has_host(s, host) && (best == NULL || rank(s) > rank(best)))
			best = s;
	}
	return best;
}

static bool matches(struct mk_inst *i, const char *host, const char *path)
{
	return find_site(i, host, path) != NULL;
}

static void on_request(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const struct site *s = find_site(i, h->host(r), h->path(r));

	if (s == NULL)                 /* a reload has just removed it          */
		static_file_not_found(h, r);
	else if (h->path(r)[prefix_length(s)] == '\0')
		static_file_add_slash(h, r);
	else
		static_file_serve(i, h, r, &(struct static_file){ .folder = s->folder,
			.name = h->path(r) + prefix_length(s) + 1, .max_age_ms = s->max_age,
			.index = mk_strz(s->index).n != 0 ? s->index : NULL });
}

static bool collide(const struct site *a, const struct site *b)
{
	bool share_host = a->hosts.n == 0;

	for (uint32_t k = 0; k < a->hosts.n; k++)
		share_host |= has_host(b, a->hosts.v[k]);
	return share_host && mk_streq(a->path, b->path) && rank(a) == rank(b);
}

static const char *site_error(const struct settings *c, uint32_t at)
{
	const struct site *s = c->sites.v[at].values;

	if (!mk_streq(s->path, "/") && !mk_http_path_ok(s->path))
		return "path: " MK_HTTP_PATH_WANTED;
	if (s->folder == NULL || mk_streq(s->folder, "/"))
		return "folder: expected a folder other than /";
	if (s->index != NULL && strchr(s->index, '/') != NULL)
		return "index: expected a file name without a slash";
	for (uint32_t k = 0; k < at; k++)
		if (s->hosts.n == 0 && collide(s, c->sites.v[k].values))
			return "another site has the same path and host";
	return NULL;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *c = mk_conf_view_values(v);
	int r = 0;

	for (uint32_t k = 0; k < c->sites.n; k++) {
		const char *error = site_error(c, k);

		if (error != NULL) {
			mk_conf_refuse(v, d, "sites", "site '%s': %s", c->sites.v[k].name, error);
			r = -MK_EINVAL;
		}
	}
	return r;
}

/* Only a warning, since earlier versions took two spellings of a host for two hosts. */
static void warn_of_collisions(struct mk_requirements *r, const struct mk_conf_map *sites)
{
	for (uint32_t at = 0; at < sites->n; at++)
		for (uint32_t k = 0; k < at; k++)
			if (collide(sites->v[at].values, sites->v[k].values))
				mk_require_warn(r, "sites", "name each host in only one of them",
					"the sites '%s' and '%s' have the same path and host",
					sites->v[k].name, sites->v[at].name);
}

static void requirements(struct mk_requirements *r, const void *conf)
{
	if (((const struct settings *)conf)->sites.n != 0)
		mk_require_route(r, "static", "no file is served");
	warn_of_collisions(r, &((const struct settings *)conf)->sites);
}

static void health(struct mk_inst *i, struct mk_check *run, struct mk_store *st)
{
	const struct settings *c = mk_inst_conf(i);

	for (uint32_t k = 0; k < c->sites.n; k++) {
		const struct site *s = c->sites.v[k].values;

		if (access(mk_arena_printf(mk_store_arena(st), "%s/.", s->folder), X_OK) == 0)
			mk_check_report(run, MK_CHECK_OK, "static", s->folder, NULL, "served at %s", s->path);
		else
			mk_check_report(run, MK_CHECK_ERROR, "static", s->folder,
				"create the folder, and let the server's user read it",
				"cannot open the folder: %s", strerror(errno));
	}
}

static int start(struct mk_inst *i)
{
	static const struct mk_http_route route[] = { { .methods = MK_HTTP_GET, .name = "static", .path = "/",
		.flags = MK_HTTP_WHOLE_BODY, .matches = matches, .fn = on_request,
		.stream = &static_file_stream } };
	static const struct mk_http_routes routes = MK_HTTP_ROUTES(route);
	int r = static_file_start(i);

	return r < 0 ? r : mk_service_offer(i, "http-routes", 1, &routes);
}

static const char *const needs[] = { "http", NULL };
static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.health = health };

MK_PLUGIN(static_files, "static", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Serves files from folders over HTTP.", .needs = needs, .conf = &schema, .check = check,
	.start = start, .checks = &checks)
