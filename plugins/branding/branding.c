/*
 * branding - the name, logo, contact and legal links that the web pages show for a domain
 *
 * It has only its settings. A logo is read from its file for each request, so it can be replaced at any time.
 */
#include <errno.h>
#include <meerkat/check.h>
#include <meerkat/svc/branding.h>
#include <unistd.h>

#include "../lib/static-file/static-file.h"
#include "../lib/text/encode.h"

#define LOGO_PATH "/branding/logo"

/* Those of the whole server, or of one domain; only the first have `domains`. */
struct settings {
	const char *name, *logo, *contact, *terms, *privacy;
	struct mk_conf_map domains;
};

#define COMMON_ITEMS \
	MK_CONF_STR(struct settings, name, NULL, "Name at the top of each page. Not set: Meerkat."), \
	MK_CONF_FIELD(struct settings, logo, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL, \
		"Image file that is shown beside the name, such as a PNG or SVG file."), \
	MK_CONF_STR(struct settings, contact, NULL, \
		"Whom users ask for help or a new password: an e-mail address, a URL, or any text."), \
	MK_CONF_STR(struct settings, terms, NULL, "URL of the terms of use, or their path on this server."), \
	MK_CONF_STR(struct settings, privacy, NULL, "URL of the privacy notice, or its path on this server.")

static const struct mk_conf_item domain_items[] = { COMMON_ITEMS, { 0 } };
static const struct mk_conf_schema domain_schema = MK_CONF_SCHEMA(struct settings, domain_items);
static const struct mk_conf_item items[] = {
	COMMON_ITEMS,
	MK_CONF_ENTRIES_AS(struct settings, domains, &domain_schema, MK_SYNTAX_DOMAIN,
		"Settings for single domains. A domain that is listed here uses none of those above."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static const struct settings *settings_of(const struct mk_inst *i, struct mk_str domain)
{
	const struct settings *all = mk_inst_conf(i);

	for (uint32_t k = 0; k < all->domains.n; k++)
		if (mk_str_eqz(domain, all->domains.v[k].name))
			return all->domains.v[k].values;
	return all;
}

static bool begins(const char *text, const char *prefix)
{
	return strncmp(text, prefix, strlen(prefix)) == 0;
}

static bool is_web_link(const char *text)
{
	return *text == '/' || begins(text, "https://") || begins(text, "http://");
}

/* ---- the service and the logo --------------------------------------------------------------- */

static const char *copy(struct mk_arena *a, const char *text)
{
	return text != NULL && *text != '\0' ? mk_arena_strdup(a, text) : NULL;
}

static void link_contact(struct mk_arena *a, struct mk_branding *b)
{
	if (b->contact == NULL || strchr(b->contact, ' ') != NULL)
		return;
	if (begins(b->contact, "mailto:") || begins(b->contact, "tel:")) {
		b->contact_url = b->contact;
		b->contact += strcspn(b->contact, ":") + 1;
	} else if (is_web_link(b->contact) || begins(b->contact, "xmpp:")) {
		b->contact_url = b->contact;
	} else if (strchr(b->contact + 1, '@') != NULL) {
		b->contact_url = mk_arena_printf(a, "mailto:%s", b->contact);
	}
}

static void get(struct mk_inst *i, struct mk_arena *a, struct mk_str domain, struct mk_branding *out)
{
	const struct settings *s = settings_of(i, domain);

	*out = (struct mk_branding){ .name = copy(a, s->name), .contact = copy(a, s->contact),
		.terms_url = copy(a, s->terms), .privacy_url = copy(a, s->privacy) };
	link_contact(a, out);
	if (s->logo != NULL) {
		out->logo_url = mk_arena_printf(a, LOGO_PATH "?domain=%s", percent_text(a, domain, ""));
	}
}

static void on_logo(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const char *domain = h->param(r, "domain");
	const char *file = settings_of(i, mk_strz(domain != NULL ? domain : ""))->logo;

	/* An SVG file that is opened by itself must run no script on the origin of the console. */
	h->set(r, "Content-Security-Policy",
		"sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src data:");
	if (file != NULL)
		static_file_serve(i, h, r, &(struct static_file){ .name = file });
	else
		static_file_not_found(h, r);
}

static int start(struct mk_inst *i)
{
	static const struct mk_http_route route[] = { { .methods = MK_HTTP_GET, .name = "branding",
		.path = LOGO_PATH, .flags = MK_HTTP_WHOLE_BODY, .fn = on_logo,
		.stream = &static_file_stream } };
	static const struct mk_http_routes routes = MK_HTTP_ROUTES(route);
	static const struct mk_branding_svc service = { sizeof service, get };
	int r = static_file_start(i);

	if (r == 0)
		r = mk_service_offer(i, "branding", 1, &service);
	return r < 0 ? r : mk_service_offer(i, "http-routes", 1, &routes);
}

/* ---- checks --------------------------------------------------------------------------------- */

/* The server's settings for k == 0, and then those of each domain. */
static const struct settings *nth(const struct settings *all, uint32_t k)
{
	return k == 0 ? all : all->domains.v[k - 1].values;
}

/* The key of a wrong setting, or NULL. */
static const char *wrong_key(const struct settings *s)
{
	if (s->terms != NULL && !is_web_link(s->terms))
		return "terms";
	if (s->privacy != NULL && !is_web_link(s->privacy))
		return "privacy";
	return s->logo != NULL && !begins(static_file_media_type(s->logo), "image/") ? "logo" : NULL;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *all = mk_conf_view_values(v);

	for (uint32_t k = 0; k <= all->domains.n; k++) {
		const char *key = wrong_key(nth(all, k));
		const char *error = mk_streq(key, "logo") ? "expected an image, such as logo.png or logo.svg"
			: "expected https://... or a path that begins with /";

		if (key == NULL)
			continue;
		if (k == 0)
			mk_conf_refuse(v, d, key, "%s", error);
		else
			mk_conf_refuse(v, d, "domains", "%s: %s: %s", all->domains.v[k - 1].name, key, error);
		return -MK_EINVAL;
	}
	return 0;
}

static void requirements(struct mk_requirements *r, const void *conf)
{
	const struct settings *all = conf;
	bool has_logo = false;

	for (uint32_t k = 0; k <= all->domains.n; k++)
		has_logo |= nth(all, k)->logo != NULL;
	if (has_logo)
		mk_require_route(r, "branding", "the pages show no logo");
}

static void health(struct mk_inst *i, struct mk_check *run, struct mk_store *)
{
	const struct settings *all = mk_inst_conf(i);

	for (uint32_t k = 0; k <= all->domains.n; k++) {
		const char *logo = nth(all, k)->logo;

		if (logo != NULL && access(logo, R_OK) != 0)
			mk_check_report(run, MK_CHECK_WARNING, "branding", logo,
				"put the file there, and let the server's user read it",
				"cannot read the logo: %s", strerror(errno));
	}
}

static const char *const needs[] = { "http", NULL };
static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.health = health };

MK_PLUGIN(branding, "branding", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Shows a domain's name, logo, contact and legal links on the web pages.", .needs = needs,
	.conf = &schema, .check = check, .start = start, .checks = &checks)
