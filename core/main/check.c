/*
 * main/check.c - validates a configuration before it is applied
 *
 * Loads the plugins that it names and checks their settings. The further checks of `meerkatd
 * --check` run with the rights of the server's user. Main thread.
 */
#include "main/inside.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>
#include "base/log.h"
#include "domain/domain.h"
#include "main/connections.h"
#include "main/first_domain.h"
#include "main/last_run.h"
#include "main/requirements.h"
#include "plugin/workaround.h"
#include "store/store.h"
#include "stream/stream.h"
#include "tls/client_ca.h"
#include "base/ban.h"

/* Copies the lines of why to d, with the setting that caused them, and frees why. */
static void say_where(struct mk_diag *d, const struct mk_node *n, const char *where,
	struct mk_diag *why)
{
	struct mk_node at = { 0 };

	if (n != NULL) {
		at = *n;
		if (n->key != NULL) {
			at.line = n->key_line;
			at.column = n->key_column;
		}
	}
	for (const char *z = mk_diag_text(why); *z != '\0'; ) {
		size_t len = strcspn(z, "\n");
		mk_diag_setting(d, n != NULL ? &at : NULL, where, NULL, "%.*s", (int)len, z);
		z += len + (z[len] != '\0');
	}
	mk_diag_fini(why);
}

/* Where type t names a plugin: under `plugins`, or in `auth`. */
static const struct mk_node *named_at(const struct mk_config_type *t, const char *name)
{
	const struct mk_node *auth = mk_node_get(t->node, "auth"), *n;

	n = mk_node_get(mk_node_get(t->node, "plugins"), name);
	for (const struct mk_node *a = auth != NULL ? auth->first : NULL; a != NULL && n == NULL;
	     a = a->next)
		if (a->text != NULL && strcmp(a->text, name) == 0)
			n = a;
	return n != NULL ? n : t->node;
}

/* The first entry of map that has this value, or NULL. */
static const struct mk_node *entry_with(const struct mk_node *map, const char *text)
{
	const struct mk_node *n = map != NULL ? map->first : NULL;

	while (n != NULL && !mk_streq(n->text, text))
		n = n->next;
	return n;
}

/* The setting that names a backend's plugin. Without an entry in `backends`, that is its first use. */
static const struct mk_node *backend_named_at(const struct mk_config *c, const char *name)
{
	const struct mk_node *storage = mk_node_get(c->root, "storage");
	const struct mk_node *n = mk_node_get(mk_node_get(storage, "backends"), name);

	if (n != NULL)
		return mk_node_get(n, "plugin") != NULL ? mk_node_get(n, "plugin") : n;
	n = entry_with(storage, name);
	return n != NULL ? n : entry_with(c->storage_tables, name);
}

static const struct mk_conf_schema *schema_of(const char *plugin)
{
	const struct mk_module *m = mk_module_find(plugin);

	return m != NULL ? m->plugin->conf : NULL;
}

/* Loads the plugins that the server would start by itself for p. */
static int open_on_demand(const struct mk_config *c, const struct mk_plugin *p, struct mk_diag *d)
{
	for (const char *const *w = p->needs; w != NULL && *w != NULL; w++) {
		const char *name = mk_plugin_on_demand(*w);
		struct mk_module *m;
		int r = name != NULL ? mk_module_open(name, mk_plugin_dirs(c), d, &m) : 0;
		if (r < 0) {
			mk_diag_add(d, "(plugin '%s' needs it)", p->name);
			return r;
		}
	}
	return 0;
}

/* The configuration was read before the plugin was open, so this default is set here, before anybody else
 * uses the listener. One with `xmpp: yes` or `client_ca` needs its TLS. */
static void set_default_tls(const struct mk_config_listener *l, const struct mk_transport *t)
{
	if (t->is_plain_by_default && mk_node_get(l->node, "tls") == NULL && !l->xmpp && l->client_ca == NULL)
		((struct mk_config_listener *)(uintptr_t)l)->tls = MK_TLS_NONE;
}

static bool has_valid_client_ca(const struct mk_config_listener *l, const char *where, struct mk_diag *d)
{
	const char *why = NULL;
	struct mk_client_ca *ca = l->client_ca != NULL ? mk_client_ca_read(l->client_ca, false, &why) : NULL;

	if (why != NULL)
		mk_diag_setting(d, mk_node_get(l->node, "client_ca"), where, "client_ca", "%s", why);
	mk_client_ca_free(&ca);
	return why == NULL;
}

static bool has_valid_workarounds(const struct mk_config *c, const struct mk_config_type *t,
	struct mk_diag *d)
{
	struct mk_diag why = { 0 };
	bool is_valid = true;
	char where[288];

	for (uint32_t i = 0; i < t->workarounds_off.n; i++)
		is_valid &= mk_workaround_exists(t->workarounds_off.v[i], mk_plugin_dirs(c), &why);
	snprintf(where, sizeof where, "host_types.%s.workarounds_off", t->name);
	say_where(d, mk_node_get(t->node, "workarounds_off"), where, &why);
	return is_valid;
}

int mk_app_check_plugins(const struct mk_config *c, struct mk_diag *d)
{
	int r = 0;

	mk_conf_plugin_schema = schema_of;
	for (size_t i = 0; i < c->backend_count; i++) {
		struct mk_module *m;
		struct mk_arena *a = mk_arena_new();
		void *values;
		struct mk_diag why = { 0 };
		const struct mk_node *at = backend_named_at(c, c->backends[i].name);
		int one = mk_module_open(c->backends[i].plugin, mk_plugin_dirs(c), &why, &m);
		say_where(d, at, "storage", &why);
		if (one == 0 && m->plugin->backend == NULL) {
			mk_diag_at(d, at, "plugin '%s' is not a storage backend", c->backends[i].plugin);
			one = -MK_EINVAL;
		}
		if (one == 0)
			one = mk_conf_check_plugin(m->plugin, c->backends[i].node, "storage.backends",
				a, d, &values);
		mk_arena_free(&a);
		if (one < 0)
			r = one;
	}
	for (size_t i = 0; i < c->listener_count; i++) {
		const struct mk_config_listener *l = &c->listeners[i];
		struct mk_module *m;
		struct mk_arena *a;
		char where[40];
		void *values;
		int one;
		snprintf(where, sizeof where, "listeners[%zu]", i);
		if (!has_valid_client_ca(l, where, d))
			r = -MK_EINVAL;
		if (l->own == NULL)
			continue;
		a = mk_arena_new();
		one = mk_module_open(l->kind, mk_plugin_dirs(c), d, &m);
		if (one == 0)
			one = mk_acceptor_check(l, m->plugin, where, a, d, &values);
		else
			mk_diag_setting(d, mk_node_get(l->node, "kind"), where, "kind",
				"(plugin '%s' is named here; clients' own kind is c2s)", l->kind);
		if (one == 0)
			set_default_tls(l, mk_plugin_transport(m->plugin));
		mk_arena_free(&a);
		if (one < 0)
			r = one;
	}
	for (size_t t = 0; t < c->type_count; t++) {
		struct mk_wanted *w;
		size_t n = mk_wanted_of(c, &c->types[t], &w), k = 0;
		struct mk_module **m = mk_alloc((n + 1) * sizeof *m);
		struct mk_module **order = mk_alloc((n + 1) * sizeof *order);
		struct mk_diag why = { 0 };
		char type[288];
		snprintf(type, sizeof type, "host_types.%s", c->types[t].name);
		for (size_t i = 0; i < n; i++) {
			int one = mk_module_open(w[i].name, mk_plugin_dirs(c), &why, &m[k]);
			if (one == 0)
				one = open_on_demand(c, m[k]->plugin, &why);
			say_where(d, named_at(&c->types[t], w[i].name), type, &why);
			if (one == 0) {
				struct mk_arena *a = mk_arena_new();
				char *where = mk_plugin_where(c->types[t].name, w[i].name);
				void *values;
				one = mk_conf_check_plugin(m[k]->plugin, w[i].node, where, a, d, &values);
				mk_free(where);
				mk_arena_free(&a);
				k++;
			}
			if (one < 0)
				r = one;
		}
		if (r == 0) {
			r = mk_plugins_order(m, k, order, &why);
			say_where(d, mk_node_get(c->types[t].node, "plugins"), type, &why);
		}
		if (!has_valid_workarounds(c, &c->types[t], d))
			r = -MK_EINVAL;
		mk_free(order);
		mk_free(m);
		mk_free(w);
	}
	return r;
}


/* ---- meerkatd --check --------------------------------------------------------------- */

const struct passwd *mk_app_user(const struct mk_config *c)
{
	const struct passwd *p;
	struct stat st;

	if (geteuid() != 0)
		return NULL;
	p = stat(c->data_dir, &st) == 0 ? getpwuid(st.st_uid) : getpwnam("meerkat");
	return p != NULL && p->pw_uid != 0 ? p : NULL;
}

/* Root may read all, so it becomes the server's user. A name, or NULL: no change. */
char *mk_app_become_user(const struct mk_config *c)
{
	const struct passwd *p = mk_app_user(c);
	char *name;

	if (p == NULL)
		return NULL;
	name = mk_strdup(p->pw_name);
	if (initgroups(name, p->pw_gid) == 0 && setgid(p->pw_gid) == 0 && setuid(p->pw_uid) == 0)
		return name;
	mk_free(name);
	return NULL;
}

int mk_app_open_plugins(const struct mk_config *c, struct mk_diag *d)
{
	struct mk_module *m;
	int r = 0;

	mk_free(mk_app_become_user(c));
	mk_log_set_level(MK_ERROR);
	for (size_t t = 0; t < c->type_count; t++)
		for (size_t k = 0; k < c->types[t].plugin_count && r == 0; k++)
			if (mk_plugin_is_installed(c, c->types[t].plugins[k].name))
				r = mk_module_open(c->types[t].plugins[k].name, mk_plugin_dirs(c), d, &m);
	return r;
}

/* Finds inaccessible files in data_dir, as left by a start under another user. A file system of its own has
 * root's lost+found. */
static int check_data(const struct mk_config *c, struct mk_diag *d)
{
	const struct mk_node *at = mk_node_get(mk_node_get(c->root, "server"), "data_dir");
	DIR *dir = opendir(c->data_dir);
	const struct dirent *e;
	unsigned n = 0;

	while (dir != NULL && (e = readdir(dir)) != NULL)
		if (strcmp(e->d_name, "..") != 0 && strcmp(e->d_name, "lost+found") != 0 &&
		    faccessat(dirfd(dir), e->d_name, R_OK | W_OK, AT_EACCESS) < 0 && n++ == 0)
			mk_diag_setting(d, at, "server", "data_dir", "%s/%s: %s", c->data_dir,
				e->d_name, strerror(errno));
	if (dir != NULL)
		closedir(dir);
	if (n > 1)
		mk_diag_add(d, "(and %u more files there)", n - 1);
	return n == 0 ? 0 : -MK_EPERM;
}

static int check_log(const struct mk_config *c, struct mk_diag *d)
{
	const struct mk_node *at = mk_node_get(mk_node_get(c->root, "log"), "file");
	const char *path = c->log.file, *slash = path != NULL ? strrchr(path, '/') : NULL;
	char *folder;
	int r = path == NULL ? 0 : access(path, W_OK);

	if (r < 0 && errno == ENOENT && slash != NULL) {
		folder = mk_strndup(path, (size_t)(slash - path) + 1);
		r = access(folder, W_OK | X_OK);
		mk_free(folder);
	}
	/* What is not there at all may be made by whoever starts the server. */
	if (r == 0 || errno == ENOENT)
		return 0;
	mk_diag_setting(d, at, "log", "file", "%s: %s", path, strerror(errno));
	return -MK_EPERM;
}

/* Plugins have been checked: they are loaded. */
static int check_tables(const struct mk_config *c, struct mk_diag *d)
{
	struct mk_store_backend_conf *b = mk_alloc((c->backend_count + 1) * sizeof *b);
	const struct mk_table **tables = mk_app_tables(c);
	struct mk_arena *a = mk_arena_new();
	int r = 0;

	for (size_t i = 0; i < c->backend_count && r == 0; i++) {
		const struct mk_plugin *p = mk_module_find(c->backends[i].plugin)->plugin;
		void *values = NULL;

		r = mk_conf_check_plugin(p, c->backends[i].node, "storage.backends", a, d, &values);
		b[i] = (struct mk_store_backend_conf){ .name = c->backends[i].name, .backend = p->backend,
			.conf = values };
	}
	if (r == 0)
		r = mk_stores_check(c, b, c->backend_count, tables, d);
	mk_arena_free(&a);
	mk_free(tables);
	mk_free(b);
	return r;
}

int mk_app_check(const char *conf_path, struct mk_diag *d)
{
	struct mk_config *c = NULL;
	int r = mk_config_read(conf_path, d, &c);
	struct stat st;
	char *user;

	mk_calls_begin();
	if (r < 0)
		return r;
	user = mk_app_become_user(c);
	if (user != NULL) {            /* that user may be unable to read the files */
		mk_config_free(&c);
		r = mk_config_read(conf_path, d, &c);
	}
	if (r == 0) {
		if (mk_global_type == NULL)
			mk_host_type_add("*");
		r = mk_app_check_plugins(c, d);
		if (r == 0)
			r = check_tables(c, d);
		if (r == 0)
			r = mk_last_run_check_settings(c, d);
		if (r == 0)
			r = mk_connections_check(c, d);
		if (r == 0)
			r = mk_first_domains_check(c, MK_FIRST_DOMAIN_CHECK, d);
		if (mk_app_check_certificates(c, d) < 0)
			r = -MK_EINVAL;
		/* Anybody may check a file; only the server's user has to write. */
		if (stat(c->data_dir, &st) == 0 && st.st_uid == geteuid() &&
		    (check_data(c, d) < 0 || check_log(c, d) < 0))
			r = -MK_EPERM;
		if (r == 0)
			mk_requirements_describe(c, NULL, d);
		mk_config_free(&c);
	}
	if (r < 0 && user != NULL)
		mk_diag_add(d, "(checked as user '%s', who runs the server)", user);
	mk_free(user);
	return r;
}
