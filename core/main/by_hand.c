/*
 * main/by_hand.c - starts, stops or reloads one plugin on an operator's command
 *
 * A failed operation changes nothing. Main thread.
 */
#include "main/inside.h"

#include <meerkat/array.h>

#include "account/account.h"
#include "account/missed.h"
#include "domain/domain.h"
#include "plugin/load.h"
#include "session/reload.h"
#include "store/store.h"
#include "route/unarchived.h"
#include "base/ban.h"

int mk_app_module(const char *name, struct mk_module **out, struct mk_diag *d)
{
	return mk_module_open(name, mk_plugin_dirs(mk_app.config), d, out);
}

/* ---- start ------------------------------------------------------------------------------ */

struct place { struct mk_host_type *type; bool by_hand, is_new; };

static int prepare_storage(const struct mk_plugin *p, struct mk_diag *d)
{
	int r = p->tables != NULL ? mk_stores_declare(p->tables, d) : 0;

	return r == 0 ? mk_missed_before_plugins(d) : r;
}

static void after_start(void)
{
	/* A new credential source may know users who are cached as unknown. */
	mk_account_forget_all();
	mk_missed_after_plugins();
	mk_unarchived_note_plugins();
}

/* Starts m in all of these places, or in none. */
static int start_at(struct mk_module *m, struct place *p, size_t n, struct mk_diag *d)
{
	int r = 0;

	for (size_t i = 0; i < n; i++)
		p[i].is_new = false;
	for (size_t i = 0; i < n && r >= 0; i++) {
		r = mk_running_start(mk_app.config, m, p[i].type, d);
		p[i].is_new = r > 0;
		if (r > 0)
			MK_CONTAINER(mk_all_running.prev, struct mk_running, node)->by_hand =
				p[i].by_hand;
	}
	while (r < 0 && n-- > 0)
		if (p[n].is_new)
			mk_running_stop(MK_CONTAINER(mk_all_running.prev, struct mk_running, node));
	return r < 0 ? r : 0;
}

int mk_app_plugin_start(const char *name, const char *type, struct mk_diag *d)
{
	const struct mk_config *c = mk_app.config;
	struct place *places;
	struct mk_module *m;
	size_t n = 0;
	int r;

	if ((r = mk_app_module(name, &m, d)) < 0)
		return r;
	if (m->plugin->backend != NULL) {
		mk_diag_add(d, "'%s' is a storage backend; the server starts it at its own start, "
			"if storage.backends names it", name);
		return -MK_EPERM;
	}
	places = mk_alloc((c->type_count + 1) * sizeof *places);
	for (size_t i = 0; i < c->type_count; i++) {
		const char *t = c->types[i].name;
		bool is_named = mk_plugin_is_wanted(c, t, name);
		if (type != NULL ? strcmp(type, t) == 0 : is_named)
			places[n++] = (struct place){ mk_host_type_get(t), !is_named, false };
	}
	/* A global plugin serves all host types, whichever one starts it. */
	if (n == 0 && type == NULL && c->type_count > 0 && (m->plugin->flags & MK_PLUGIN_GLOBAL))
		places[n++] = (struct place){ mk_host_type_get(c->types[0].name), true, false };
	if (n == 0) {
		mk_diag_add(d, type != NULL ? "there is no host type '%s'"
			: "no host type names plugin '%s': say which one to start it on",
			type != NULL ? type : name);
		r = -MK_ENOENT;
	} else if ((r = prepare_storage(m->plugin, d)) == 0) {
		r = start_at(m, places, n, d);
		after_start();
	}
	mk_free(places);
	return r;
}

/* ---- stop ------------------------------------------------------------------------------- */

/* The name of a plugin running on t that depends on m, or NULL. */
static const char *needed_by(const struct mk_module *m, const struct mk_host_type *t)
{
	MK_LIST_EACH(n, &mk_all_running) {
		const struct mk_running *x = MK_CONTAINER(n, struct mk_running, node);
		if ((x->type == t || t == mk_global_type) && x->module != m && mk_module_needs(x->module, m))
			return x->module->plugin->name;
	}
	return NULL;
}

static int refuse_backend(const struct mk_module *m, struct mk_diag *d)
{
	if (m->plugin->backend == NULL)
		return 0;
	mk_diag_add(d, "'%s' is a storage backend in use", m->plugin->name);
	return -MK_EPERM;
}

static int not_running(const char *name, struct mk_diag *d)
{
	mk_diag_add(d, "plugin '%s' is not running", name);
	return -MK_ENOENT;
}

int mk_app_plugin_stop(const char *name, const char *type, struct mk_diag *d)
{
	const struct mk_host_type *t = type != NULL ? mk_host_type_get(type) : NULL;
	struct mk_running *x;
	unsigned sessions = 0;
	int r;

	if ((type != NULL && t == NULL) || (x = mk_running_find(name, t)) == NULL)
		return not_running(name, d);
	if ((r = refuse_backend(x->module, d)) < 0)
		return r;
	MK_LIST_EACH(n, &mk_all_running) {
		const struct mk_running *one = MK_CONTAINER(n, struct mk_running, node);
		const char *by = one->module == x->module && (t == NULL || one->type == t)
			? needed_by(one->module, one->type) : NULL;
		if (by != NULL) {
			mk_diag_add(d, "plugin '%s' needs '%s', and has to be stopped first", by, name);
			return -MK_ECONFLICT;
		}
	}
	while ((x = mk_running_find(name, t)) != NULL)
		sessions += mk_running_stop(x);
	if (sessions != 0)
		mk_diag_add(d, "warning: sessions that lose their state in plugin '%s' until their next "
			"login: %u. `plugin start` does not bring it back; `plugin reload` keeps it",
			name, sessions);
	return 0;
}

/* ---- reload ----------------------------------------------------------------------------- */

int mk_app_plugin_reload(const char *name, struct mk_diag *d)
{
	struct mk_module *m = mk_module_find(name);
	struct mk_reload reload = { .module = m };
	struct mk_loaded next = { 0 };
	struct place *places = NULL;
	size_t n = 0;
	int r;

	if (m == NULL || mk_running_find(name, NULL) == NULL)
		return not_running(name, d);
	if ((r = refuse_backend(m, d)) < 0 || (r = mk_module_load_next(m, d, &next)) < 0)
		return r;
	/* Altering a large table takes long, so clients are still served meanwhile. */
	if ((r = prepare_storage(next.plugin, d)) < 0 || (r = mk_plugin_pause(&reload, d)) < 0) {
		mk_free(next.path);
		return r;
	}
	MK_LIST_EACH(x, &mk_all_running) {
		struct mk_running *run = MK_CONTAINER(x, struct mk_running, node);
		if (run->module != m)
			continue;
		MK_PUSH(places, n) = (struct place){ run->type, run->by_hand, false };
		mk_running_stop(run);
	}
	if ((r = mk_module_replace(m, &next, d)) == 0 && (r = start_at(m, places, n, d)) < 0)
		mk_module_return(m, d);
	if (r < 0 && m->loaded && start_at(m, places, n, d) == 0)
		mk_diag_add(d, "(version %s still runs)", m->plugin->version);
	mk_plugin_resume(&reload, d);
	after_start();
	mk_free(places);
	return r;
}

/* ---- what a reload of the configuration makes of it ------------------------------------- */

/* For mk_plugin_is_wanted: a global plugin is wanted if any type names it. */
static const char *type_of(const struct mk_host_type *t)
{
	return t == mk_global_type ? NULL : t->name;
}

/* Whether `what` is provided under c: by a configured plugin, or by a manually started one that stays. */
static bool is_given(const struct mk_config *c, const char *what, const struct mk_host_type *t)
{
	MK_LIST_EACH(n, &mk_modules) {
		const struct mk_plugin *p = MK_CONTAINER(n, struct mk_module, node)->plugin;
		if (mk_plugin_gives(p, what) && mk_plugin_is_wanted(c, type_of(t), p->name))
			return true;
	}
	MK_LIST_EACH(n, &mk_all_running) {
		const struct mk_running *x = MK_CONTAINER(n, struct mk_running, node);
		if (x->by_hand && x->lacks == NULL && mk_running_serves(x, t) &&
		    mk_plugin_gives(x->module->plugin, what))
			return true;
	}
	return false;
}

static const char *lack_of(const struct mk_config *c, const struct mk_running *x)
{
	if (x->type != mk_global_type && mk_type_conf(c, x->type->name) == NULL)
		return x->type->name;
	for (const char *const *w = x->module->plugin->needs; w != NULL && *w != NULL; w++)
		if (**w != '?' && mk_plugin_on_demand(*w) == NULL && !is_given(c, *w, x->type))
			return *w;
	return NULL;
}

static void find_lacks(const struct mk_config *c)
{
	bool more = true;

	MK_LIST_EACH(n, &mk_all_running)
		MK_CONTAINER(n, struct mk_running, node)->lacks = NULL;
	while (more) {                 /* stopping one plugin may stop its dependents */
		more = false;
		MK_LIST_EACH(n, &mk_all_running) {
			struct mk_running *x = MK_CONTAINER(n, struct mk_running, node);
			if (!x->by_hand || x->lacks != NULL)
				continue;
			x->lacks = lack_of(c, x);
			more |= x->lacks != NULL;
		}
	}
}

struct telling {
	void (*fn)(void *arg, const char *setting, const char *from, const char *to,
	           const char *need);
	void *arg;
};

static void tell(const struct telling *t, const char *plugin, const char *type, const char *from,
	const char *to)
{
	struct mk_buf what = { 0 };

	mk_buf_printf(&what, "plugin %s on %s", plugin, type);
	t->fn(t->arg, mk_buf_z(&what), from, to, "live");
	mk_buf_free(&what);
}

static void tell_end(const struct telling *t, const struct mk_running *x)
{
	struct mk_buf to = { 0 };

	if (x->lacks == x->type->name)
		mk_buf_addz(&to, "stopped: the host type ends");
	else
		mk_buf_printf(&to, "stopped: it needs %s", x->lacks);
	tell(t, x->module->plugin->name, x->type->name, "started by hand", mk_buf_z(&to));
	mk_buf_free(&to);
}

void mk_by_hand_look(const struct mk_config *c, void (*fn)(void *arg, const char *setting,
	const char *from, const char *to, const char *need), void *arg)
{
	const struct telling t = { fn, arg };

	find_lacks(c);
	MK_LIST_EACH(n, &mk_all_running) {
		const struct mk_running *x = MK_CONTAINER(n, struct mk_running, node);
		if (x->lacks != NULL &&
		    !mk_plugin_is_wanted(c, type_of(x->type), x->module->plugin->name))
			tell_end(&t, x);
	}
	for (size_t i = 0; i < c->type_count; i++) {
		const char *type = c->types[i].name;
		struct mk_wanted *w;
		size_t n = mk_wanted_of(c, &c->types[i], &w);
		for (size_t k = 0; k < n; k++)
			if (mk_plugin_is_wanted(mk_app.config, type, w[k].name) &&
			    mk_running_find(w[k].name, mk_host_type_get(type)) == NULL &&
			    mk_running_find(w[k].name, mk_global_type) == NULL)
				tell(&t, w[k].name, type, "stopped by hand", "started");
		mk_free(w);
	}
}
