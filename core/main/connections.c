/*
 * main/connections.c - tries the TLS that connections to other machines have by default
 */
#include "main/connections.h"

#include "check/connection.h"
#include "check/report.h"
#include "main/inside.h"
#include "base/ban.h"

#define ALL_MS 15000 /* no trial begins after this */

struct trials {
	struct mk_connections all;
	struct mk_arena *arena;
	struct mk_diag *d;
	bool is_start, has_failed;
	mk_usec deadline;
	const struct mk_node *node; /* the settings of the current plugin */
	const char *where;
};

static void try_connection(struct mk_connections *all, const struct mk_connection *c)
{
	struct trials *x = MK_CONTAINER(all, struct trials, all);
	const struct mk_node *at = mk_node_get(x->node, c->key);
	struct mk_tls_trial t;

	if (!mk_connection_has_default_tls(c))
		return;
	if (mk_now_usec() < x->deadline)
		t = mk_connection_try(x->arena, c);
	else
		t = (struct mk_tls_trial){ mk_arena_printf(x->arena, "no time was left to try the TLS of %s",
						   c->host),
			mk_arena_printf(x->arena, "if it has no TLS, add %s", c->to_disable), false };
	if (t.fault == NULL || (x->is_start && !t.is_reached))
		return;
	if (at == NULL)
		at = x->node;
	x->has_failed |= t.is_reached;
	mk_diag_setting(x->d, at, x->where, c->key, "%s%s (%s)", t.is_reached ? "" : "warning: ", t.fault,
		t.advice);
	if (x->is_start)
		mk_log(NULL, MK_ERROR, "a service has no usable TLS",
			"place=%s setting=%s reason=%s advice=%s",
			at != NULL ? mk_arena_printf(x->arena, "%s:%d", at->file, at->line) : "", x->where,
			t.fault, t.advice);
}

static void try_plugin(struct trials *x, const struct mk_plugin *p, const struct mk_node *node,
	const char *where)
{
	const struct mk_checks *checks = mk_plugin_checks(p);

	if (p->conf == NULL || checks == NULL || checks->connections == NULL)
		return;
	void *conf = mk_arena_alloc(x->arena, p->conf->struct_size);

	x->node = node;
	x->where = where;
	if (mk_conf_fill(p->conf, node, where, x->arena, NULL, conf) == 0)
		checks->connections(&x->all, conf);
}

static void try_host_type(struct trials *x, const struct mk_config *c, const struct mk_config_type *t)
{
	for (size_t k = 0; k < t->plugin_count; k++) {
		const struct mk_module *m = mk_module_find(t->plugins[k].name);
		const char *configured_on = t->name;

		if (m == NULL || !mk_plugin_is_wanted(c, t->name, m->plugin->name))
			continue;
		const struct mk_node *node = mk_plugin_settings(c, m, t->name, &configured_on);

		if (mk_streq(configured_on, t->name))
			try_plugin(x, m->plugin, node,
				mk_arena_printf(x->arena, "host_types.%s.plugins.%s", t->name,
					m->plugin->name));
	}
}

static int try_all(const struct mk_config *c, struct mk_diag *d, bool is_start)
{
	struct trials x = { .all = { try_connection },
		.arena = mk_arena_new(),
		.d = d,
		.is_start = is_start,
		.deadline = mk_now_usec() + ALL_MS * INT64_C(1000) };

	for (size_t k = 0; k < c->backend_count; k++)
		try_plugin(&x, mk_module_find(c->backends[k].plugin)->plugin, c->backends[k].node,
			mk_arena_printf(x.arena, "storage.backends.%s", c->backends[k].name));
	for (size_t k = 0; k < c->type_count; k++)
		try_host_type(&x, c, &c->types[k]);
	mk_arena_free(&x.arena);
	return x.has_failed ? -MK_EINVAL : 0;
}

int mk_connections_check(const struct mk_config *c, struct mk_diag *d)
{
	return try_all(c, d, false);
}

int mk_connections_check_at_start(const struct mk_config *c, struct mk_diag *d)
{
	return try_all(c, d, true);
}
