/*
 * main/requirements.c - compares a configuration with what its plugins require (meerkat/check.h)
 */
#include "main/requirements.h"

#include <meerkat/first_domain.h>
#include <meerkat/transport.h>
#include "base/memory.h"
#include "check/address.h"
#include "conf/core.h"
#include "conf/fill.h"
#include "conf/ignored.h"
#include "conf/listener.h"
#include "conf/syntax.h"
#include "conf/value.h"
#include "main/inside.h"
#include "plugin/implicit.h"
#include "stream/stream.h"
#include "base/ban.h"

struct mk_requirements {
	const struct mk_config *config;
	struct mk_check *report;
	const struct mk_plugin *plugin;
	const char *type;              /* the host type that has its settings   */
	const struct mk_node *node;    /* where it is named, or NULL            */
};

static bool is_global(const struct mk_plugin *p)
{
	return (p->flags & MK_PLUGIN_GLOBAL) != 0;
}

void mk_require_warn(struct mk_requirements *r, const char *key, const char *advice, const char *fmt, ...)
{
	const struct mk_node *at = key != NULL ? mk_node_get(r->node, key) : NULL;
	const char *place = r->config->path;
	struct mk_buf text = { 0 };
	va_list ap;

	if (at == NULL)
		at = r->node;
	if (at != NULL)
		place = mk_arena_printf(r->report->arena, "%s:%d", at->file, at->key_line);
	va_start(ap, fmt);
	mk_buf_vprintf(&text, fmt, ap);
	va_end(ap);
	mk_check_report(r->report, MK_CHECK_WARNING, "config", place, advice, "%s: %s", r->plugin->name,
		mk_buf_z(&text));
	mk_buf_free(&text);
}

bool mk_require_plugin(struct mk_requirements *r, const char *name, const char *consequence)
{
	const struct mk_module *m = mk_module_find(name);
	bool is_any_type = is_global(r->plugin) || (m != NULL && is_global(m->plugin));

	if (mk_plugin_is_wanted(r->config, is_any_type ? NULL : r->type, name))
		return true;
	if (consequence != NULL)
		mk_require_warn(r, NULL,
			mk_arena_printf(r->report->arena, "add '%s:' to host_types.%s.plugins", name,
				r->type),
			"plugin '%s' is not enabled, so %s", name, consequence);
	return false;
}

bool mk_require_direct_tls(struct mk_requirements *r, const char *consequence)
{
	for (size_t i = 0; i < r->config->listener_count; i++)
		if (r->config->listeners[i].tls == MK_TLS_DIRECT)
			return true;
	if (consequence != NULL)
		mk_require_warn(r, NULL, "add '{ kind: http, port: 443, xmpp: yes }' to listeners",
			"no listener has direct TLS, so %s", consequence);
	return false;
}

bool mk_require_listener(struct mk_requirements *r, const char *kind, const char *consequence)
{
	if (mk_config_has_listener(r->config, kind))
		return true;
	if (consequence == NULL)
		return false;
	mk_check_cause(r->report, "listener", kind);
	mk_require_warn(r, NULL,
		mk_arena_printf(r->report->arena, "add '{ kind: %s, port: PORT }' to listeners", kind),
		"there is no listener of kind %s, so %s", kind, consequence);
	return false;
}

bool mk_require_listener_with(struct mk_requirements *r, const char *key, const char *consequence)
{
	for (size_t i = 0; i < r->config->listener_count; i++)
		if (mk_listener_has_flag(&r->config->listeners[i], key))
			return true;
	if (consequence != NULL)
		mk_require_warn(r, NULL,
			mk_arena_printf(r->report->arena, "add '%s: yes' to a listener", key),
			"no listener has '%s', so %s", key, consequence);
	return false;
}

bool mk_require_route(struct mk_requirements *r, const char *name, const char *consequence)
{
	for (size_t i = 0; i < r->config->listener_count; i++)
		if (mk_listener_has_route(&r->config->listeners[i], name))
			return true;
	if (consequence == NULL)
		return false;
	mk_check_cause(r->report, "route", name);
	if (mk_require_listener(r, "http", consequence))
		mk_require_warn(r, NULL,
			mk_arena_printf(r->report->arena, "add %s to 'routes' of a listener of kind http",
				name),
			"no listener serves the route '%s', so %s", name, consequence);
	return false;
}

void mk_require_route_without(struct mk_requirements *r, const char *name, const char *key)
{
	for (size_t i = 0; i < r->config->listener_count; i++) {
		const struct mk_config_listener *l = &r->config->listeners[i];
		const struct mk_node *n = mk_node_get(l->node, key);
		struct mk_requirements of_listener = *r;

		of_listener.node = l->node;
		if (n != NULL && !n->is_null && (n->first != NULL || mk_strz(n->text).n != 0) &&
		    mk_listener_has_route(l, name))
			mk_require_warn(&of_listener, key, "give the listener a list of 'routes' without it",
				"'%s' of port %u does not limit the route '%s'", key, (unsigned)l->port,
				name);
	}
}

static bool may_get_port(const struct mk_config_listener *l, uint16_t port, const char *route)
{
	if (route != NULL)
		return l->tls == MK_TLS_NONE && mk_listener_has_route(l, route);
	return l->tls == MK_TLS_DIRECT &&
		(l->port == port || l->xmpp || l->proxy_protocol || mk_address_is_loopback(l->address));
}

bool mk_require_public_port(struct mk_requirements *r, uint16_t port, const char *route,
	const char *consequence)
{
	struct mk_arena *a = r->report->arena;

	if (r->config->check.addresses.n > 0)
		return true;
	for (size_t i = 0; i < r->config->listener_count; i++)
		if (may_get_port(&r->config->listeners[i], port, route))
			return true;
	if (consequence != NULL)
		mk_require_warn(r, NULL, mk_arena_printf(a, "add '{ kind: http, port: %u, %s }' to "
			"listeners; if a router or proxy forwards the port, set check.addresses", port,
			route != NULL ? mk_arena_printf(a, "tls: none, routes: [ %s ]", route) : "xmpp: yes"),
			"no listener serves it on port %u, so %s", port, consequence);
	return false;
}

/* The host type by which a global plugin is started. */
static const char *first_type_with(const struct mk_config *c, const char *plugin)
{
	size_t t = 0;

	while (!mk_plugin_is_wanted(c, c->types[t].name, plugin))
		t++;
	return c->types[t].name;
}

static void report_fault(void *arg, const struct mk_node *at, const char *text, const char *advice)
{
	struct mk_check *report = arg;

	mk_check_report(report, MK_CHECK_WARNING, "config",
		mk_arena_printf(report->arena, "%s:%d", at->file, at->line), advice, "%s", text);
}

static void check_syntax(const struct mk_conf_schema *schema, const void *values, const struct mk_node *node,
	const char *where, struct mk_check *report)
{
	const struct mk_conf_faults faults = { report_fault, report, report->arena };

	if (schema != NULL)
		mk_conf_find_faults(&faults, schema, values, node, where);
}

static void check_listener(const struct mk_config_listener *l, struct mk_check *report)
{
	const struct mk_module *m = l->own != NULL ? mk_module_find(l->kind) : NULL;
	const struct mk_transport *t = m != NULL ? mk_plugin_transport(m->plugin) : NULL;

	if (t == NULL || t->conf == NULL)
		return;
	void *values = mk_arena_alloc(report->arena, t->conf->struct_size);

	if (mk_conf_fill(t->conf, l->own, l->kind, report->arena, NULL, values) == 0)
		check_syntax(t->conf, values, l->own, "listeners[]", report);
}

/* In other servers, 6m is six months. */
static void check_months(struct mk_requirements *r, const char *key)
{
	const struct mk_node *n = mk_node_get(r->node, key);
	int64_t ms = 0;

	if (n == NULL || n->text == NULL || mk_conf_number(MK_CONF_DURATION, mk_strz(n->text), &ms) < 0 ||
	    ms == 0 || n->text[strlen(n->text) - 1] != 'm')
		return;
	mk_require_warn(r, key, mk_arena_printf(r->report->arena,
		"write %lldd if you mean months, or %llds if you mean minutes",
		(long long)ms / 60000 * 31, (long long)(ms / 1000)),
		"'%s' deletes data after %lld minutes", key, (long long)(ms / 60000));
}

static void check_plugin(const struct mk_config *c, const char *type, const struct mk_module *m,
	struct mk_check *report)
{
	const struct mk_plugin *p = m->plugin;
	const struct mk_checks *checks = mk_plugin_checks(p);
	struct mk_requirements r = { .config = c, .report = report, .plugin = p };
	const struct mk_node *settings;
	struct mk_arena *arena;
	void *conf = NULL;

	if (is_global(p) && !mk_streq(type, first_type_with(c, p->name)))
		return;
	settings = mk_plugin_settings(c, m, type, &r.type);
	r.node = mk_node_get(mk_node_get(mk_type_conf(c, r.type)->node, "plugins"), p->name);
	arena = mk_arena_new();
	if (p->conf != NULL)
		conf = mk_arena_alloc(arena, p->conf->struct_size);
	if (p->conf == NULL || mk_conf_fill(p->conf, settings, p->name, arena, NULL, conf) == 0) {
		check_syntax(p->conf, conf, settings, p->name, report);
		check_months(&r, "retention");
		check_months(&r, "keep");
		if (checks != NULL && checks->requirements != NULL)
			checks->requirements(&r, conf);
	}
	mk_arena_free(&arena);
}

static void report_ignored(void *report, const char *path)
{
	mk_check_report(report, MK_CHECK_WARNING, "config", path,
		"move its settings to conf.d/NAME.yml, or end its name in .disabled",
		"is ignored, because only conf.d/*.yml is read");
}

static void check_always_on(const struct mk_config *c, struct mk_check *report)
{
	for (const struct mk_implicit_plugin *p = mk_implicit_plugins; p->name != NULL; p++)
		if (p->when == MK_IMPLICIT_ALWAYS && !mk_plugin_is_installed(c, p->name))
			mk_check_report(report, MK_CHECK_WARNING, "config", "server.plugin_dirs",
				mk_arena_printf(report->arena, "add the folder with %s.so, and reload",
					p->name),
				"plugin '%s' was not found; the server needs it for %s", p->name, p->gives);
}

/* Reports a `NAME: no` that turns nothing off. */
static void check_off(const struct mk_config *c, const char *type, const struct mk_node *entry,
	struct mk_check *report)
{
	const char *place = mk_arena_printf(report->arena, "%s:%d", entry->file, entry->key_line);
	const struct mk_module *m = mk_module_find(entry->key);

	if (mk_plugin_is_always_on(entry->key))
		mk_check_report(report, MK_CHECK_WARNING, "config", place, "remove the line",
			"%s: stays on, because every server runs it", entry->key);
	else if (mk_plugin_is_wanted(c, type, entry->key))
		mk_check_report(report, MK_CHECK_WARNING, "config", place,
			"change the host type's 'auth' or 'mechanisms', or remove the listeners of that kind",
			"%s: stays on, because logins or a listener need it", entry->key);
	else if (m != NULL && is_global(m->plugin) && mk_plugin_is_wanted(c, NULL, entry->key))
		mk_check_report(report, MK_CHECK_WARNING, "config", place, "turn it off there, too",
			"%s: stays on for the whole server, because host type '%s' has it", entry->key,
			first_type_with(c, entry->key));
	else if (!mk_plugin_is_installed(c, entry->key))
		mk_check_report(report, MK_CHECK_WARNING, "config", place, "correct the name, or remove it",
			"%s: no plugin of this name is installed", entry->key);
}

static void check_plugins(const struct mk_config *c, struct mk_check *report)
{
	for (size_t t = 0; t < c->type_count; t++) {
		const struct mk_node *named = mk_node_get(c->types[t].node, "plugins");
		struct mk_wanted *wanted;
		size_t n = mk_wanted_of(c, &c->types[t], &wanted);

		for (const struct mk_node *e = named != NULL ? named->first : NULL; e != NULL; e = e->next)
			if (mk_conf_is_off(e))
				check_off(c, c->types[t].name, e, report);
		for (size_t i = 0; i < n; i++) {
			const struct mk_module *m = mk_module_find(wanted[i].name);

			if (m != NULL)
				check_plugin(c, c->types[t].name, m, report);
		}
		mk_free(wanted);
	}
}

/* Set during mk_requirements_each_first_domain. */
static void (*first_domain_fn)(void *arg, const struct mk_first_domain_need *need);
static void *first_domain_arg;

void mk_require_first_domain(struct mk_requirements *r, const char *key, const char *purpose)
{
	const struct mk_first_domain_need need = { r->type, r->plugin->name, key, purpose, r->node };

	if (first_domain_fn != NULL)
		first_domain_fn(first_domain_arg, &need);
}

void mk_requirements_each_first_domain(const struct mk_config *c,
	void (*fn)(void *arg, const struct mk_first_domain_need *need), void *arg)
{
	struct mk_check *unused = mk_check_new();

	first_domain_fn = fn;
	first_domain_arg = arg;
	check_plugins(c, unused);
	first_domain_fn = NULL;
	first_domain_arg = NULL;
	mk_check_free(&unused);
}

static void check_memory_limit(const struct mk_config *c, struct mk_check *report)
{
	int64_t limit = c->limits.memory_bytes, ceiling = limit != 0 ? mk_memory_ceiling() : 0;

	if (limit > ceiling)
		mk_check_report(report, MK_CHECK_WARNING, "config", "limits.memory", "lower or remove it",
			"is %lld MB, but the cgroup or the machine has only %lld MB, so the kernel may kill "
			"the server", (long long)(limit >> 20), (long long)(ceiling >> 20));
}

void mk_requirements_report(const struct mk_config *c, struct mk_check *report)
{
	check_memory_limit(c, report);
	check_always_on(c, report);
	check_plugins(c, report);
	for (size_t k = 0; k < c->listener_count; k++)
		check_listener(&c->listeners[k], report);
	check_syntax(&mk_cluster_schema, &c->cluster, mk_node_get(c->root, "cluster"), "cluster", report);
	check_syntax(&mk_check_schema, c, mk_node_get(c->root, "check"), "check", report);
	mk_config_each_ignored(c, report_ignored, report);
}

/* The place does not count, as lines move. */
static bool has_warning(const struct mk_check *report, const struct mk_finding *wanted)
{
	for (const struct mk_finding *f = report->first; f != NULL; f = f->next)
		if (mk_streq(f->text, wanted->text) && mk_streq(f->advice, wanted->advice))
			return true;
	return false;
}

void mk_requirements_describe(const struct mk_config *c, const struct mk_config *old, struct mk_diag *d)
{
	struct mk_check *report = mk_check_new(), *known = mk_check_new();

	if (old != NULL)
		check_plugins(old, known);
	mk_requirements_report(c, report);
	for (const struct mk_finding *f = report->first; f != NULL; f = f->next)
		if (!has_warning(known, f))
			mk_diag_add(d, "%s: warning: %s (%s)", f->subject, f->text, f->advice);
	mk_check_free(&known);
	mk_check_free(&report);
}

void mk_requirements_log(const struct mk_config *c)
{
	struct mk_check *report = mk_check_new();

	mk_requirements_report(c, report);
	for (const struct mk_finding *f = report->first; f != NULL; f = f->next)
		mk_log(NULL, MK_WARN, "a part of the configuration can't work",
			"place=%s reason=%s advice=%s", f->subject, f->text, f->advice);
	mk_check_free(&report);
}
