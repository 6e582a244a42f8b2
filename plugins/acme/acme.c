/*
 * acme/acme.c - certificates from a CA, by ACME (RFC 8555): settings, start and stop. Main thread.
 */
#include "acme.h"

#include <meerkat/server.h>
#include <meerkat/svc/http-client.h>
#include <unistd.h>

#include "../lib/base64url/base64url.h"

#define TICK_MS 1000

#define S struct settings
#define TEXT(field, kind, flags, doc) \
	MK_CONF_FIELD(S, field, const char *, kind, MK_CONF_RELOAD | (flags), NULL, NULL, doc)
static const struct mk_conf_item items[] = {
	TEXT(directory, MK_CONF_STRING, MK_CONF_REQUIRED,
		"The URL of the CA's ACME directory. By setting it, you agree to the CA's terms of service."),
	MK_CONF_STR(S, email, "", "An address at which the CA can reach you."),
	TEXT(ca_file, MK_CONF_FILE, 0,
		"Certificates (PEM) to trust for the connection to the CA. Not set: those of the system."),
	MK_CONF_E(S, challenge, "tls-alpn-01", "tls-alpn-01|http-01|dns-01",
		"How the CA validates a name: by TLS on port 443, by HTTP on port 80, or by a DNS record."),
	TEXT(dns_hook, MK_CONF_FILE, 0,
		"For dns-01: a program that gets 'add' or 'remove', and the name and value of a TXT record."),
	MK_CONF_LST(S, names, NULL, NULL,
		"Names besides the domains and their services: chat.example.org, or www.@HOST@ for each "
		"domain. Wildcards need dns-01."),
	MK_CONF_LST(S, exclude, NULL, MK_SYNTAX_HOST_PATTERN,
		"Domains and services that get no certificate from the CA: example.org, *.example.org, "
		"pubsub.@HOST@."),
	MK_CONF_B(S, reuse_key, "yes",
		"Whether a renewed certificate keeps its key, so that TLSA records of the key stay valid."),
	TEXT(eab_id, MK_CONF_STRING, 0, "The key identifier, if the CA requires external account binding."),
	TEXT(eab_key, MK_CONF_SECRET, 0, "The HMAC key for eab_id, in base64url."),
	MK_CONF_I(S, orders_per_hour, "60", "1..100000",
		"Orders of the whole cluster in an hour, on average. As many may be placed at once."),
	MK_CONF_MS(S, check_interval, "1m", "100ms..1h",
		"How often the server looks for due renewals, new services and awaited DNS records."),
	MK_CONF_MS(S, retry_delay, "5m", "10ms..1h",
		"The delay after a failed order, which doubles with each further one. Less than 5m can "
		"exceed the limits of Let's Encrypt."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(S, items);

static bool refuse_if(bool is_wrong, const struct mk_conf_view *v, struct mk_diag *d, const char *key,
	const char *why)
{
	if (is_wrong)
		mk_conf_refuse(v, d, key, "%s", why);
	return is_wrong;
}

/* NULL, or what is wrong with the list. */
static const char *check_names(struct mk_arena *a, const struct mk_conf_list *list, bool allows_wildcards)
{
	for (uint32_t k = 0; k < list->n; k++) {
		const char *name = list->v[k], *variable = strstr(name, ".@HOST@");

		if (mk_streq(variable, ".@HOST@"))
			name = mk_arena_printf(a, "%.*s.example.org", (int)(variable - name), name);
		if (!wanted_is_host(name))
			return mk_arena_printf(a, "'%.70s' is not a host name or LABEL.@HOST@", list->v[k]);
		if (*name == '*' && !allows_wildcards)
			return "a wildcard needs 'challenge: dns-01'";
	}
	return NULL;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *s = mk_conf_view_values(v);
	struct mk_arena *a = mk_arena_new();
	const char *names = check_names(a, &s->names, s->challenge == DNS_01);
	const char *exclude = check_names(a, &s->exclude, true);
	bool has_eab_key = unbase64url(a, mk_strz(s->eab_key)).n > 0;
	bool bad = refuse_if(mk_url_check(s->directory) != NULL || strncmp(s->directory, "https://", 8) != 0,
		v, d, "directory", "expected an https:// URL");

	bad |= refuse_if(*s->email != '\0' && (strchr(s->email, '@') == NULL || strpbrk(s->email, " ,:?")),
		v, d, "email", "expected one address, such as admin@example.org");
	bad |= refuse_if((s->challenge == DNS_01) != (s->dns_hook != NULL), v, d, "dns_hook",
		"dns_hook and 'challenge: dns-01' must be set together");
	bad |= refuse_if(s->eab_id != NULL ? !has_eab_key : s->eab_key != NULL, v, d, "eab_key",
		"expected eab_id together with an eab_key in base64url");
	bad |= refuse_if(names != NULL, v, d, "names", names);
	bad |= refuse_if(exclude != NULL, v, d, "exclude", exclude);
	mk_arena_free(&a);
	return bad ? -MK_EINVAL : 0;
}

static void requirements(struct mk_requirements *r, const void *conf)
{
	const struct settings *s = conf;
	const char *consequence = "the CA can't validate any name";

	if (s->challenge == HTTP_01 && mk_require_route(r, "acme", consequence))
		mk_require_public_port(r, HTTP_01_PORT, "acme", consequence);
	if (s->challenge == TLS_ALPN_01 && mk_require_direct_tls(r, consequence))
		mk_require_public_port(r, TLS_ALPN_01_PORT, NULL, consequence);
	if (s->dns_hook != NULL && access(s->dns_hook, X_OK) < 0)
		mk_require_warn(r, "dns_hook", "install it, and make it executable for the server's user",
			"%s can't be run, so the CA can't validate any name", s->dns_hook);
	if (s->ca_file != NULL && access(s->ca_file, R_OK) < 0)
		mk_require_warn(r, "ca_file", "make it readable for the server's user",
			"%s can't be read, so no certificate can be ordered", s->ca_file);
}

/* A job. Before the server serves, services may be missing, and another process may have the listeners. */
static void on_tick(struct mk_inst *i, struct mk_store *st)
{
	struct acme *acme = mk_inst_data(i);
	const char *why;

	if (!acme->has_served)
		acme->has_served = mk_server_is_serving(&why);
	if (acme->has_served && domains_sync(i, st))
		status_update_gauges(i);
}

static int reload(struct mk_inst *i, const void *, struct mk_diag *)
{
	struct acme *acme = mk_inst_data(i);

	acme->reloaded_at = mk_now_usec();
	acme->has_work = true;
	return 0;
}

static void stop(struct mk_inst *i)
{
	struct acme *acme = mk_inst_data(i);

	status_clear_gauges(i);
	domains_stop(i);
	mk_json_free(&acme->challenges);
	pthread_mutex_destroy(&acme->lock);
	mk_free(acme);
}

static int start(struct mk_inst *i)
{
	const struct settings *s = mk_inst_conf(i);
	int64_t tick = s->check_interval < TICK_MS ? s->check_interval : TICK_MS;
	struct acme *acme = mk_alloc(sizeof *acme);
	int r;

	pthread_mutex_init(&acme->lock, NULL);
	mk_inst_set_data(i, acme);
	if ((r = mk_job_threads(i, 2)) < 0 || (r = challenge_start(i)) < 0 || (r = domains_start(i)) < 0 ||
	    (r = mk_service_offer(i, MK_HTTP_POLICY("acme"), 1, &client_policies)) < 0 ||
	    (r = mk_every(i, tick, on_tick)) < 0 || (r = mk_cluster_every(i, tick, renew_run)) < 0)
		stop(i);
	else
		status_clear_gauges(i);
	return r;
}

static const struct mk_metric metric[] = {
	[M_ORDERS] = { sizeof *metric, MK_COUNTER, "orders_total", "Orders sent to the CA." },
	[M_ISSUED] = { sizeof *metric, MK_COUNTER, "issued_total", "Certificates received from the CA." },
	[M_FAILURES] = { sizeof *metric, MK_COUNTER, "failures_total",
		"Attempts that did not bring a certificate for all ordered names." },
};
static const struct mk_metric *const metrics[] = { &metric[M_ORDERS], &metric[M_ISSUED], &metric[M_FAILURES],
	NULL };
static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.health = status_health, .domain_health = probe_domain };
static const char *const needs[] = { MK_HTTP_CLIENT, "?svc:names/1", NULL };
static const char *const gives[] = { MK_GIVES_CERTIFICATES, NULL };

MK_PLUGIN(acme, "acme", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.summary = "Obtains and renews certificates by ACME (RFC 8555)", .license = "BSD-2-Clause",
	.needs = needs, .gives = gives, .conf = &schema, .check = check, .tables = tables, .metrics = metrics,
	.commands = commands, .checks = &checks, .start = start, .reload = reload, .stop = stop)
