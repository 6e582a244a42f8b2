/*
 * check/services.c - the outside services of a plugin: by its own check, or else by its descriptor
 */
#include "check/checks.h"

#include <meerkat/svc/http-client.h>
#include "check/connection.h"
#include "check/settings.h"
#include "plugin/dispatch.h"
#include "base/ban.h"

#define FAULT_MAX 400

const struct mk_jid *mk_check_user(const struct mk_check *c)
{
	return c->user;
}

void mk_check_service(struct mk_check *c, const char *place, const char *settings, const char *consequence,
	const char *fault)
{
	const char *plugin = mk_inst_plugin(c->inst);
	size_t line;

	if (fault == NULL) {
		mk_check_report(c, MK_CHECK_OK, plugin, place, NULL, "answers");
		return;
	}
	line = strcspn(fault, "\r\n");
	mk_check_cause(c, "plugin", plugin);
	mk_check_cause(c, "service", place);
	mk_check_add(c, (struct mk_finding){ .status = MK_CHECK_ERROR, .check = plugin, .subject = place,
		.text = mk_arena_printf(c->arena, "fails, so %s: %.*s", consequence,
			line < FAULT_MAX ? (int)line : FAULT_MAX, fault),
		.advice = mk_arena_printf(c->arena, "start or repair it, or correct the settings of %s (%s)",
			plugin, settings), .is_service = true });
}

/* ---- web services ------------------------------------------------------------------------ */

/* The certificate is verified only if it is known which authorities the plugin trusts. */
static void set_trust(struct mk_settings s, struct mk_http_client_request *q)
{
	const char *const *file = mk_settings_get(s, "ca_file", MK_CONF_FILE);
	const bool *verifies = mk_settings_get(s, "verify", MK_CONF_BOOL);

	if (file == NULL)
		file = mk_settings_get(s, "trusted", MK_CONF_FILE);
	if (file == NULL || (verifies != NULL && !*verifies))
		q->flags |= MK_HTTP_CLIENT_NO_VERIFY;
	else
		q->ca_file = *file;
}

/* A service need not know OPTIONS, so only the statuses of a proxy without its backend are faults. */
static void try_url(struct mk_check *c, struct mk_settings s, const char *key, const char *url)
{
	struct mk_http_client_request q = { .size = sizeof q, .url = url, .method = "OPTIONS",
		.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_NO_BREAKER | MK_HTTP_CLIENT_NO_REUSE |
			MK_HTTP_CLIENT_DISCARD_BODY, .timeout_ms = mk_check_timeout_ms(c) };
	const struct mk_http_client_response *res;
	const char *fault = NULL;
	struct mk_url parts;

	if (mk_url_parse(url, &parts) < 0)
		return;
	set_trust(s, &q);
	res = mk_http_client_call(c->inst, &q, c->arena);
	if (res->status == 0)
		fault = res->reason;
	else if (res->status >= 502 && res->status <= 504)
		fault = mk_arena_printf(c->arena, "it answers with status %d", res->status);
	/* The path may be a secret. */
	mk_check_service(c, mk_arena_printf(c->arena, "%s://%.*s:%u", parts.is_https ? "https" : "http",
		(int)parts.host.n, parts.host.p, parts.port), key, "nothing can be sent to it", fault);
}

static bool is_url_key(const char *key)
{
	return mk_streq(key, "url") || mk_streq(strrchr(key, '_'), "_url");
}

/* Visits each URL that the operator has written, also in the entries of maps. */
static void each_url(struct mk_check *c, struct mk_settings s,
	void (*visit)(struct mk_check *c, struct mk_settings s, const char *key, const char *url))
{
	const struct mk_conf_item *item;

	for (size_t k = 0; (item = mk_settings_item(s, k)) != NULL && !mk_check_is_over(c); k++) {
		const char *const *text = mk_settings_get(s, item->key, MK_CONF_STRING);
		const struct mk_conf_map *map = mk_settings_get(s, item->key, MK_CONF_MAP);

		/* A default may name a third party, and @HOST@ stands for this server. */
		if (is_url_key(item->key) && text != NULL && *text != NULL && !mk_streq(*text, item->dflt) &&
		    strstr(*text, "@HOST@") == NULL)
			visit(c, s, item->key, *text);
		for (uint32_t n = 0; map != NULL && n < map->n; n++)
			each_url(c, (struct mk_settings){ item->entry, map->v[n].values }, visit);
	}
}

static bool needs_http_client(const struct mk_plugin *p)
{
	for (const char *const *need = p->needs; need != NULL && *need != NULL; need++)
		if (mk_streq(*need + (**need == '?'), MK_HTTP_CLIENT))
			return true;
	return false;
}

/* ---- TLS --------------------------------------------------------------------------------- */

struct visitor {
	struct mk_connections all;
	struct mk_check *check;
};

static void warn_if_public(struct mk_check *c, const struct mk_connection *to)
{
	const char *plugin = mk_inst_plugin(c->inst);
	const struct mk_conf_list addresses = mk_probe_addresses(c, mk_connection_address(to));

	for (uint32_t k = 0; k < addresses.n; k++) {
		if (!mk_probe_is_public(addresses.v[k]))
			continue;
		mk_check_report(c, MK_CHECK_WARNING, "tls",
			mk_arena_printf(c->arena, "%s port %u", to->host, to->port),
			mk_arena_printf(c->arena, "give the service TLS and require it in the settings of "
				"%s, or use a private network", plugin),
			"'%s' of %s is a public address, and others can read a plain connection to it, "
			"without TLS", to->key, plugin);
		return;
	}
}

static void check_connection(struct mk_connections *all, const struct mk_connection *to)
{
	struct mk_check *c = MK_CONTAINER(all, struct visitor, all)->check;

	if (mk_check_is_over(c) || mk_tls_for(MK_TLS_AUTO, mk_connection_address(to)) == MK_TLS_DISABLE)
		return;
	if (to->tls == MK_TLS_DISABLE)
		warn_if_public(c, to);
	if (to->tls != MK_TLS_AUTO)
		return;
	const struct mk_tls_trial t = mk_connection_try(c->arena, to);

	/* The plugin's own check reports a service that can't be reached. */
	if (t.fault != NULL && t.is_reached)
		mk_check_report(c, MK_CHECK_ERROR, "tls", mk_inst_plugin(c->inst), t.advice, "%s", t.fault);
}

static void check_url(struct mk_check *c, struct mk_settings, const char *key, const char *url)
{
	struct visitor v = { { check_connection }, c };

	mk_connections_add_url(&v.all, key, url);
}

static void check_connections(struct mk_check *c, const struct mk_checks *checks)
{
	struct visitor v = { { check_connection }, c };

	each_url(c, mk_settings_of(c->inst), check_url);
	if (checks != NULL && checks->connections != NULL)
		checks->connections(&v.all, mk_inst_conf(c->inst));
}

/* ---- sources of accounts ----------------------------------------------------------------- */

static void try_sources(struct mk_check *c, const struct mk_dispatch *d, struct mk_store *st)
{
	for (uint32_t k = 0; d != NULL && k < d->source_count; k++) {
		const struct mk_source *s = d->sources[k].s;

		if (d->sources[k].inst != c->inst || s->exists == NULL ||
		    s->exists(c->inst, st, c->user) != MK_AUTH_LATER)
			continue;
		mk_check_cause(c, "storage", "");
		mk_check_cause(c, "plugin", mk_inst_plugin(c->inst));
		mk_check_report(c, MK_CHECK_ERROR, "login", s->name,
			"repair the database or service that has the accounts; the log has its error",
			"can't look up accounts, so its users can't log in");
	}
}

void mk_probe_services(struct mk_check *c, const struct mk_domain *domain, struct mk_store *st)
{
	const struct mk_plugin *p = c->inst->module->plugin;
	const struct mk_checks *checks = mk_plugin_checks(p);

	if (mk_jid_make(MK_STR(MK_CHECK_USER), mk_jid_domain(domain->jid), MK_STR_NONE, &c->user) < 0)
		return;
	check_connections(c, checks);
	if (checks != NULL && checks->services != NULL) {
		checks->services(c->inst, c, st);
	} else {
		if (needs_http_client(p))
			each_url(c, mk_settings_of(c->inst), try_url);
		try_sources(c, mk_dispatch(domain->type), st);
	}
	mk_jid_unref(&c->user);
}
