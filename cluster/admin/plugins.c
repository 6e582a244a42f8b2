/*
 * admin/plugins.c - compares the plugins that run on this node with those of its peers
 *
 * A node sends its list when that changes or a peer comes up, so `cluster status` can compare without
 * asking.
 */
#include "cluster/admin/admin.h"

#include <pthread.h>
#include <stdlib.h>

#include <meerkat/array.h>

#include "cluster/settings/settings.h"
#include "plugin/dispatch.h"
#include "plugin/implicit.h"
#include "base/ban.h"

/* Sorted lines "PLUGIN VERSION on host type TYPE". */
static struct { pthread_mutex_t lock; char *here; struct other { int node; char *text; } *v; size_t n; }
	all = { .lock = PTHREAD_MUTEX_INITIALIZER };

static int by_text(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

static char *list_plugins(void)
{
	struct mk_buf b = { 0 };
	char **line = NULL, *text;
	size_t n = 0;

	MK_LIST_EACH(x, &mk_modules) {
		const struct mk_module *m = MK_CONTAINER(x, struct mk_module, node);
		/* Older nodes have its code in the daemon, which is no difference worth a warning. */
		if (mk_plugin_is_always_on(m->plugin->name))
			continue;
		MK_LIST_EACH(k, &m->insts) {
			const struct mk_inst *i = MK_CONTAINER(k, struct mk_inst, module_node);

			mk_buf_printf(&b, "%s %s %s %s", m->plugin->name, m->plugin->version,
				i->type == mk_global_type ? "for all" : "on", i->type == mk_global_type
				? "host types" : i->type->name);
			MK_PUSH(line, n) = mk_strdup(mk_buf_z(&b));
			mk_buf_clear(&b);
		}
	}
	if (n != 0)
		qsort(line, n, sizeof *line, by_text);
	for (size_t k = 0; k < n; k++) {
		mk_buf_printf(&b, "%s\n", line[k]);
		mk_free(line[k]);
	}
	mk_free(line);
	text = mk_strdup(mk_buf_z(&b));
	mk_buf_free(&b);
	return text;
}

/* Under the lock. */
static void send_list(int node)
{
	mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = "plugins", .node = node, .bytes = mk_strz(all.here) });
}

void mk_admin_plugins_changed(void)
{
	pthread_mutex_lock(&all.lock);
	mk_free(all.here);
	all.here = list_plugins();
	send_list(MK_CLUSTER_ALL);
	pthread_mutex_unlock(&all.lock);
	mk_settings_changed();
}

/* Takes text. NULL forgets the node's list. */
static void set(int node, char *text)
{
	pthread_mutex_lock(&all.lock);
	for (size_t k = all.n; k-- > 0;)
		if (all.v[k].node == node) {
			mk_free(all.v[k].text);
			all.v[k] = all.v[--all.n];
		}
	if (text != NULL) {
		MK_PUSH(all.v, all.n) = (struct other){ node, text };
	}
	pthread_mutex_unlock(&all.lock);
}

static void on_plugins(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	if (m->node >= 0 && mk_cluster->is_up(m->node))
		set(m->node, mk_strndup(m->bytes.p, m->bytes.n));
}

static void on_node(struct mk_inst *, enum mk_cluster_event what, int node)
{
	if (mk_worker_here() != 0)
		return;
	if (what == MK_CLUSTER_LOST)
		set(node, NULL);
	pthread_mutex_lock(&all.lock);
	if (what == MK_CLUSTER_UP && all.here != NULL)
		send_list(node);
	pthread_mutex_unlock(&all.lock);
}

static bool has_line(const char *text, struct mk_str line)
{
	while (*text != '\0') {
		size_t n = strcspn(text, "\n");

		if (mk_str_eq((struct mk_str){ text, n }, line))
			return true;
		text += n + (text[n] != '\0');
	}
	return false;
}

/* Lines of a that b lacks. */
static void add_missing(const char *a, const char *b, const char *before, const char *name, const char *after,
	struct mk_buf *out)
{
	while (*a != '\0') {
		struct mk_str line = { a, strcspn(a, "\n") };

		if (!has_line(b, line))
			mk_buf_printf(out, "%s%s%s%.*s\n", before, name, after, (int)line.n, line.p);
		a += line.n + (a[line.n] != '\0');
	}
}

void mk_admin_plugins_diff(struct mk_buf *out)
{
	pthread_mutex_lock(&all.lock);
	for (size_t k = 0; k < all.n && all.here != NULL; k++) {
		char name[MK_CLUSTER_NAME];

		mk_cluster_name(all.v[k].node, name);
		add_missing(all.here, all.v[k].text, "node ", name, " does not run, as this one does: ", out);
		add_missing(all.v[k].text, all.here, "node ", name, " runs, and this one does not: ", out);
	}
	pthread_mutex_unlock(&all.lock);
}

void mk_admin_plugins_start(void)
{
	mk_cluster_handle(NULL, "plugins", 1, on_plugins);
	mk_cluster_watch(NULL, on_node);
}

void mk_admin_plugins_stop(void)
{
	while (all.n > 0)
		set(all.v[0].node, NULL);
	mk_free(all.v);
	mk_free(all.here);
	all.v = NULL;
	all.here = NULL;
}
