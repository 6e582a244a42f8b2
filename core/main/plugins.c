/*
 * main/plugins.c - the life of instances: start, new settings, stop
 *
 * An instance starts on each host type that names its plugin, in dependency order; storage backends
 * start first (main/storage.c). Main thread.
 */
#include "main/inside.h"

#include <meerkat/upgrade.h>
#include "account/account.h"
#include "account/erasers.h"
#include "account/self_service.h"
#include "base/log.h"
#include "domain/domain.h"
#include "plugin/async.h"
#include "plugin/drop.h"
#include "session/reload.h"
#include "store/store.h"
#include "main/delays.h"
#include "base/ban.h"

struct mk_list mk_all_running = { &mk_all_running, &mk_all_running };

struct mk_running *mk_running_add(struct mk_module *m, struct mk_host_type *t,
	struct mk_inst *i)
{
	struct mk_running *x = mk_alloc(sizeof *x);

	x->inst = i;
	x->module = m;
	x->type = t;
	mk_list_push(&mk_all_running, &x->node);
	mk_eraser_started(i);
	return x;
}

/* Reads the settings of m for type from c; what is a secret's file is read, too. */
static int settings_read(const struct mk_config *c, const struct mk_module *m, const char *type,
	struct mk_arena **arena_out, void **values_out, struct mk_diag *d)
{
	const struct mk_node *node = mk_plugin_settings(c, m, type, &type);
	char *where = mk_plugin_where(type, m->plugin->name);
	struct mk_arena *a = mk_arena_new();
	int r = mk_conf_check_plugin(m->plugin, node, where, a, d, values_out);

	if (r < 0) {
		mk_arena_free(&a);
	} else {
		*arena_out = a;
		mk_delay_settings(m->plugin, m->plugin->flags & MK_PLUGIN_GLOBAL ? "*" : type, *values_out);
		mk_app_hurry_delays();
	}
	mk_free(where);
	return r;
}

/* m now runs with the settings of c, so none of its changes waits for a restart any more. */
static void settings_are_new(const struct mk_config *c, const struct mk_module *m,
	const char *type)
{
	char *where;

	mk_plugin_settings(c, m, type, &type);
	where = mk_plugin_where(type, m->plugin->name);
	mk_later_done(where);
	mk_free(where);
}

bool mk_running_serves(const struct mk_running *x, const struct mk_host_type *t)
{
	return x->type == t || x->type == mk_global_type || t == mk_global_type;
}

/* Starts a plugin that no configuration has to name. It runs until the server stops. */
static int start_on_demand(const struct mk_config *c, const char *name, struct mk_host_type *t,
	struct mk_diag *d)
{
	struct mk_module *m;
	int r = mk_module_open(name, mk_plugin_dirs(c), d, &m);

	return r < 0 ? r : mk_running_start(c, m, t, d);
}

static bool is_on_demand(const struct mk_plugin *p)
{
	for (const char *const *g = p->gives; g != NULL && *g != NULL; g++)
		if (mk_streq(mk_plugin_on_demand(*g), p->name))
			return true;
	return false;
}

static int meet_needs(const struct mk_config *c, const struct mk_module *m, struct mk_host_type *t,
	struct mk_diag *d)
{
	for (const char *const *w = m->plugin->needs; w != NULL && *w != NULL; w++) {
		bool found = **w == '?';
		MK_LIST_EACH(n, &mk_all_running) {
			const struct mk_running *x = MK_CONTAINER(n, struct mk_running, node);
			found |= mk_running_serves(x, t) && mk_plugin_gives(x->module->plugin, *w);
		}
		if (!found && mk_plugin_on_demand(*w) != NULL)
			found = start_on_demand(c, mk_plugin_on_demand(*w), t, d) >= 0;
		if (!found) {
			mk_diag_add(d, "plugin '%s' needs '%s', which does not run on host type '%s'",
				m->plugin->name, *w, t->name);
			return -MK_ENOENT;
		}
	}
	return 0;
}

int mk_running_start(const struct mk_config *c, struct mk_module *m, struct mk_host_type *t,
	struct mk_diag *d)
{
	struct mk_host_type *place = m->plugin->flags & MK_PLUGIN_GLOBAL ? mk_global_type : t;
	struct mk_arena *a;
	struct mk_inst *i;
	void *values;
	int r;

	if (mk_running_find(m->plugin->name, place) != NULL)
		return 0;
	if ((r = meet_needs(c, m, t, d)) < 0 ||
	    (r = settings_read(c, m, t->name, &a, &values, d)) < 0 ||
	    (r = mk_inst_start(m, place, values, a, d, &i)) < 0)
		return r;
	settings_are_new(c, m, t->name);
	mk_running_add(m, place, i);
	mk_self_service_release(i);
	mk_app_point_listeners(m, i);
	return 1;
}

struct mk_running *mk_running_find(const char *name, const struct mk_host_type *t)
{
	MK_LIST_EACH(n, &mk_all_running) {
		struct mk_running *x = MK_CONTAINER(n, struct mk_running, node);
		if (strcmp(x->module->plugin->name, name) == 0 && (t == NULL || x->type == t))
			return x;
	}
	return NULL;
}

bool mk_module_needs(const struct mk_module *m, const struct mk_module *other)
{
	for (const char *const *w = m->plugin->needs; w != NULL && *w != NULL; w++)
		if (mk_plugin_gives(other->plugin, *w))
			return true;
	return false;
}

unsigned mk_running_stop(struct mk_running *x)
{
	bool is_source = !mk_list_empty(&x->inst->sources);
	unsigned sessions = 0;

	if (mk_app.serves && !mk_inst_is_reloaded(x->inst)) {
		mk_drain_plugin(x->inst);
		sessions = mk_sessions_with_state(x->inst);
		mk_retiring_keeper = x->inst;
		mk_sessions_end_kept();
	}
	if (sessions != 0)
		mk_log(x->inst, MK_NOTICE, "sessions lose their state in a plugin that stops", "sessions=%u",
			sessions);
	mk_list_remove(&x->node);
	mk_app_point_listeners(x->module, NULL);
	mk_eraser_stops(x->inst);
	mk_self_service_keep(x->inst);
	mk_delay_forget(x->inst);
	mk_inst_stop(&x->inst, 5000);
	mk_retiring_keeper = NULL;
	if (mk_app.serves)
		mk_append_plugin_stopped();
	mk_free(x);
	/* Cached credentials of a stopped source must not allow logins. */
	if (is_source)
		mk_account_forget_all();
	return sessions;
}

void mk_app_stop_plugins(void)
{
	/* For all at once: a job of the plugin that stops may wait in the service of another. */
	mk_insts_set_deadline(mk_now_usec() + MK_STOP_GRACE_USEC);
	while (mk_all_running.prev != &mk_all_running) {
		struct mk_running *x = MK_CONTAINER(mk_all_running.prev, struct mk_running, node);
		if (x->module->plugin->backend != NULL)
			break;
		mk_running_stop(x);
	}
	mk_insts_set_deadline(0);
}

void mk_app_stop_backends(void)
{
	struct mk_list *n;

	mk_self_service_release(NULL);
	while ((n = mk_list_first(&mk_all_running)) != NULL)
		mk_running_stop(MK_CONTAINER(n, struct mk_running, node));
}

void mk_type_settings(struct mk_host_type *t, const struct mk_config_type *c)
{
	atomic_store(&t->durability, c->durability);
	atomic_store(&t->resource_conflict, c->resource_conflict);
	atomic_store(&t->hides_session, !c->legacy_session);
	atomic_store(&t->strips_from, c->invalid_from == 1);
	t->workarounds_off = c->workarounds_off;
	atomic_store(&t->max_resources, c->max_resources);
	mk_type_set_emulation(t, c->compatibility == 1);
	t->auth = c->auth;
	t->mechanisms = c->mechanisms;
}

/* Which mechanisms there are is only known when the plugins run. */
static void warn_of_mechanisms(const struct mk_host_type *t, const struct mk_config_type *ct)
{
	const struct mk_dispatch *d = mk_dispatch(t);

	for (uint32_t i = 0; i < ct->mechanisms.n; i++) {
		uint32_t k = 0;
		while (k < d->mech_count && strcmp(d->mechs[k].m->name, ct->mechanisms.v[i]) != 0)
			k++;
		if (k == d->mech_count)
			mk_log(NULL, MK_WARN, "no plugin has this mechanism",
				"setting=host_types.%s.mechanisms mechanism=%s", ct->name,
				ct->mechanisms.v[i]);
	}
}

int mk_type_start(const struct mk_config *c, const struct mk_config_type *ct, struct mk_diag *d)
{
	struct mk_host_type *t = mk_host_type_get(ct->name);
	struct mk_wanted *w;
	size_t n = mk_wanted_of(c, ct, &w);
	struct mk_module **m = mk_alloc((n + 1) * sizeof *m);
	struct mk_module **order = mk_alloc((n + 1) * sizeof *order);
	int r = 0;

	for (size_t i = 0; i < n && r == 0; i++)
		r = mk_module_open(w[i].name, mk_plugin_dirs(c), d, &m[i]);
	if (r == 0)
		r = mk_plugins_order(m, n, order, d);
	/* If a plugin fails, those that don't depend on it still start. */
	for (size_t i = 0, all_n = r == 0 ? n : 0; i < all_n; i++) {
		int one = mk_running_start(c, order[i], t, d);
		if (one < 0)
			r = one;
	}
	if (r == 0)
		warn_of_mechanisms(t, ct);
	mk_free(m);
	mk_free(order);
	mk_free(w);
	return r;
}

static int reload_one(const struct mk_config *c, struct mk_running *x, struct mk_diag *d)
{
	struct mk_arena *a;
	void *values;
	int r = settings_read(c, x->module, x->type->name, &a, &values, d);

	if (r < 0)
		return r;
	mk_conf_keep(x->module->plugin->conf, mk_inst_conf(x->inst), values, a);
	r = mk_inst_reload(x->inst, values, a, d);
	if (r < 0)
		mk_arena_free(&a);
	return r;
}

/* On type t, stops the plugins that c no longer names, and gives the others their new settings. */
static int renew(const struct mk_config *c, const struct mk_host_type *t, struct mk_diag *d)
{
	const char *type = t == mk_global_type ? NULL : t->name;
	int r = 0;

	/* In reverse order of start. */
	for (struct mk_list *x = mk_all_running.prev, *prev; x != &mk_all_running; x = prev) {
		struct mk_running *run = MK_CONTAINER(x, struct mk_running, node);
		prev = x->prev;
		if (run->type != t || run->module->plugin->backend != NULL ||
		    is_on_demand(run->module->plugin))
			continue;
		if (mk_plugin_is_wanted(c, type, run->module->plugin->name))
			run->by_hand = false;
		else if (!run->by_hand || run->lacks != NULL)
			mk_running_stop(run);
	}
	MK_LIST_EACH(x, &mk_all_running) {
		struct mk_running *run = MK_CONTAINER(x, struct mk_running, node);
		int one = 0;
		if (run->type == t && run->module->plugin->backend == NULL)
			one = reload_one(c, run, d);
		if (one < 0)
			r = one;
	}
	return r;
}

int mk_type_reload(const struct mk_config *c, const struct mk_config_type *ct, struct mk_diag *d)
{
	struct mk_host_type *t = mk_host_type_get(ct->name);
	int r, one;

	if (t == NULL)
		t = mk_host_type_add(ct->name);
	mk_type_settings(t, ct);
	r = renew(c, t, d);
	one = mk_type_start(c, ct, d);
	mk_dispatch_build(t, d);
	return one < 0 ? one : r;
}

int mk_globals_reload(const struct mk_config *c, struct mk_diag *d)
{
	return renew(c, mk_global_type, d);
}

void mk_type_end(struct mk_host_type *t)
{
	for (struct mk_list *x = mk_all_running.prev, *prev; x != &mk_all_running; x = prev) {
		struct mk_running *run = MK_CONTAINER(x, struct mk_running, node);
		prev = x->prev;
		if (run->type == t)
			mk_running_stop(run);
	}
	t->auth.n = t->mechanisms.n = t->workarounds_off.n = 0;
	atomic_store(&t->max_resources, 0);
	mk_type_set_emulation(t, false);
}
