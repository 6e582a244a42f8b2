/*
 * main/wanted.c - which plugins a configuration asks for, and with what settings
 *
 * Looks at a configuration, which need not be the one in force. Main thread.
 */
#include "main/inside.h"

#include <unistd.h>

#include <meerkat/array.h>

#include "account/activity.h"
#include "account/account.h"
#include "account/missed.h"
#include "account/missing_keys.h"
#include "account/person.h"
#include "account/record.h"
#include "account/removal.h"
#include "base/cluster_ops.h"
#include "domain/domain.h"
#include "plugin/implicit.h"
#include "route/former_members.h"
#include "route/retractions.h"
#include "quarantine/poison.h"
#include "quarantine/quarantine.h"
#include "store/tombstone.h"
#include "main/retention_clock.h"
#include "main/site_settings.h"
#include "store/former_values.h"
#include "retention/rooms.h"
#include "base/ban.h"

const struct mk_config_type *mk_type_conf(const struct mk_config *c, const char *name)
{
	for (size_t i = 0; i < c->type_count; i++)
		if (strcmp(c->types[i].name, name) == 0)
			return &c->types[i];
	return NULL;
}

const struct mk_conf_list *mk_plugin_dirs(const struct mk_config *c)
{
	static const char *const built_in[] = { MK_PLUGIN_DIR };
	static const struct mk_conf_list fallback = { built_in, 1 };
	return c->plugin_dirs.n != 0 ? &c->plugin_dirs : &fallback;
}

bool mk_wanted_has(const struct mk_wanted *w, size_t n, const char *name)
{
	for (size_t i = 0; i < n; i++)
		if (strcmp(w[i].name, name) == 0)
			return true;
	return false;
}

bool mk_plugin_is_installed(const struct mk_config *c, const char *name)
{
	const struct mk_conf_list *dirs = mk_plugin_dirs(c);
	bool found = mk_module_find(name) != NULL;

	for (uint32_t i = 0; i < dirs->n && !found; i++) {
		struct mk_buf path = { 0 };

		mk_buf_printf(&path, "%s/%s.so", dirs->v[i], name);
		found = access(mk_buf_z(&path), F_OK) == 0;
		mk_buf_free(&path);
	}
	return found;
}

static bool is_implied(const struct mk_config *c, const struct mk_config_type *t,
	const struct mk_implicit_plugin *p)
{
	if (p->when == MK_IMPLICIT_ALWAYS)
		return mk_plugin_is_installed(c, p->name);
	for (uint32_t i = 0; p->when == MK_IMPLICIT_WITH_MECHANISM && i < t->mechanisms.n; i++)
		if (strcmp(t->mechanisms.v[i], p->gives) == 0)
			return true;
	return p->when == MK_IMPLICIT_WITH_SOURCE && t->auth.n != 0;
}

size_t mk_wanted_of(const struct mk_config *c, const struct mk_config_type *t,
	struct mk_wanted **out)
{
	size_t n = 0, most = t->plugin_count + t->auth.n + c->listener_count;
	struct mk_wanted *w;

	for (const struct mk_implicit_plugin *p = mk_implicit_plugins; p->name != NULL; p++)
		most++;
	w = mk_alloc(most * sizeof *w);
	for (size_t i = 0; i < t->plugin_count; i++)
		w[n++] = (struct mk_wanted){ t->plugins[i].name, t->plugins[i].node };
	for (uint32_t i = 0; i < t->auth.n; i++)
		if (!mk_wanted_has(w, n, t->auth.v[i]))
			w[n++] = (struct mk_wanted){ t->auth.v[i], NULL };
	for (const struct mk_implicit_plugin *p = mk_implicit_plugins; p->name != NULL; p++)
		if (is_implied(c, t, p) && !mk_wanted_has(w, n, p->name))
			w[n++] = (struct mk_wanted){ p->name, NULL };
	for (size_t i = 0; i < c->listener_count; i++)
		if (c->listeners[i].own != NULL && !mk_wanted_has(w, n, c->listeners[i].kind))
			w[n++] = (struct mk_wanted){ c->listeners[i].kind, NULL };
	*out = w;
	return n;
}

bool mk_plugin_is_wanted(const struct mk_config *c, const char *type, const char *name)
{
	bool found = false;

	for (size_t i = 0; i < c->type_count && !found; i++) {
		struct mk_wanted *w;
		size_t n;
		if (type != NULL && strcmp(type, c->types[i].name) != 0)
			continue;
		n = mk_wanted_of(c, &c->types[i], &w);
		found = mk_wanted_has(w, n, name);
		mk_free(w);
	}
	return found;
}

const struct mk_node *mk_plugin_settings(const struct mk_config *c, const struct mk_module *m,
	const char *type, const char **type_out)
{
	bool is_global = m->plugin->flags & MK_PLUGIN_GLOBAL;

	*type_out = type;
	for (size_t t = 0; t < c->type_count; t++)
		for (size_t p = 0; p < c->types[t].plugin_count; p++) {
			const struct mk_config_plugin *at = &c->types[t].plugins[p];
			if (strcmp(at->name, m->plugin->name) != 0 || at->node == NULL ||
			    (!is_global && strcmp(c->types[t].name, type) != 0))
				continue;
			*type_out = c->types[t].name;
			return at->node;
		}
	return NULL;
}

char *mk_plugin_where(const char *type, const char *plugin)
{
	struct mk_buf b = { 0 };
	char *z;

	mk_buf_printf(&b, "host_types.%s.plugins.%s", type, plugin);
	z = mk_strdup(mk_buf_z(&b));
	mk_buf_free(&b);
	return z;
}

static const struct mk_table **tables_add(const struct mk_table **to, size_t *n,
	const struct mk_table *const *t)
{
	for (; t != NULL && *t != NULL; t++) {
		MK_GROW(to, *n + 2);
		to[(*n)++] = *t;
		to[*n] = NULL;
	}
	return to;
}

static const struct mk_table *const own[] = { &mk_domain_table, &mk_domain_certificate_table,
	&mk_quarantine_table, &mk_poison_table, &mk_missed_table,
	&mk_suspended_table, &mk_removed_table, &mk_removing_table, &mk_missing_keys_table,
	&mk_generation_table, &mk_activity_table, &mk_person_table, &mk_person_doubt_table,
	&mk_rank_table, &mk_tombstone_table, &mk_site_settings_table,
	&mk_former_members_table,
	&mk_postponed_retractions_table, &mk_retention_table, &mk_former_table,
	&mk_rooms_id_table, &mk_rooms_seen_table, NULL };

void mk_app_tables_each(void (*fn)(void *arg, const struct mk_table *t, const char *plugin), void *arg)
{
	for (const struct mk_table *const *t = own; *t != NULL; t++)
		fn(arg, *t, "");
	for (const struct mk_table *const *t = mk_cluster_linked->tables; *t != NULL; t++)
		fn(arg, *t, "");
	MK_LIST_EACH(x, &mk_modules) {
		const struct mk_plugin *p = MK_CONTAINER(x, struct mk_module, node)->plugin;
		for (const struct mk_table *const *t = p->tables; t != NULL && *t != NULL; t++)
			fn(arg, *t, p->name);
	}
}

const struct mk_table **mk_app_tables(const struct mk_config *c)
{
	size_t n = 0;
	const struct mk_table **t = tables_add(NULL, &n, own);

	MK_LIST_EACH(x, &mk_modules) {
		const struct mk_module *m = MK_CONTAINER(x, struct mk_module, node);
		if (!mk_list_empty(&m->insts) || mk_plugin_is_wanted(c, NULL, m->plugin->name))
			t = tables_add(t, &n, m->plugin->tables);
	}
	if (c->cluster.name != NULL)
		t = tables_add(t, &n, mk_cluster_linked->tables);
	return t;
}
