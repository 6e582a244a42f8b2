/*
 * route/node_handlers.c - handlers, caches and watchers that plugins register with the cluster
 *
 * Those of all instances are in one list, which any thread reads under its lock.
 */
#include "route/node_inner.h"

#include <pthread.h>
#include "loop/worker.h"
#include "plugin/dispatch.h"
#include "store/store.h"
#include "loop/job_wait.h"
#include "base/ban.h"

static struct mk_list handlers = { &handlers, &handlers };
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static int add(const char *call, struct mk_node_handler what)
{
	struct mk_node_handler *h;
	int r = 0;

	if (what.inst != NULL && !mk_inst_may_call(what.inst, call))
		return -MK_EINVAL;
	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &handlers) {
		h = MK_CONTAINER(n, struct mk_node_handler, node);
		if (what.name != NULL && h->inst == what.inst && mk_streq(h->name, what.name) &&
		    h->version == what.version)
			r = -MK_EEXIST;
	}
	if (r == 0) {
		h = mk_alloc(sizeof *h);
		*h = what;
		mk_list_push(&handlers, &h->node);
	}
	pthread_mutex_unlock(&lock);
	if (r < 0)
		mk_registration_refuse(what.inst, r, call,
			"the plugin has another cache or message handler of this name");
	return r;
}

int mk_cluster_handle(struct mk_inst *i, const char *name, uint32_t version, mk_cluster_fn *fn)
{
	return add(__func__,
		(struct mk_node_handler){ .inst = i, .name = name, .version = version, .fn = fn });
}

int mk_cluster_handle_read_only(struct mk_inst *i, const char *name, uint32_t version, mk_cluster_fn *fn)
{
	return add(__func__, (struct mk_node_handler){ .inst = i, .name = name, .version = version, .fn = fn,
		.is_read_only = true });
}

int mk_cluster_cache(struct mk_inst *i, const char *name,
	void (*drop)(struct mk_inst *i, struct mk_str key))
{
	return add(__func__, (struct mk_node_handler){ .inst = i, .name = name, .drop = drop });
}

int mk_nodes_cache(struct mk_inst *i, const char *name, mk_nodes_drop_fn *drop, mk_nodes_where_fn *where,
	bool follows_writes)
{
	return add("mk_cache_add", (struct mk_node_handler){ .inst = i, .name = name, .drop_named = drop,
		.where = where, .follows_writes = follows_writes });
}

static bool is_cache(const struct mk_node_handler *h) { return h->drop != NULL || h->drop_named != NULL; }

static void drop_key(const struct mk_node_handler *h, struct mk_str key)
{
	if (h->drop_named != NULL) {
		h->drop_named(h->inst, h->name, key);
		return;
	}
	mk_login_reads_forget(NULL);
	h->drop(h->inst, key);
}

int mk_cluster_watch(struct mk_inst *i,
	void (*fn)(struct mk_inst *i, enum mk_cluster_event what, int node))
{
	return add(__func__, (struct mk_node_handler){ .inst = i, .watch = fn });
}

struct mk_str mk_node_plugin_of(const struct mk_inst *i)
{
	return i != NULL ? mk_strz(i->module->plugin->name) : MK_STR("");
}
struct mk_str mk_node_type_of(const struct mk_inst *i)
{
	return i != NULL ? mk_strz(i->type->name) : MK_STR("");
}

/* An instance that is still starting handles nothing. */
static bool enter(struct mk_inst *i)
{
	if (i == NULL)
		return true;
	if (!mk_inst_enter(i))
		return false;
	if (atomic_load(&i->state) == MK_INST_RUNNING)
		return true;
	mk_inst_leave(i);
	return false;
}

void mk_node_handler_leave(struct mk_inst *i)
{
	if (i != NULL)
		mk_inst_leave(i);
}

static bool is_of_plugin(const struct mk_node_handler *h, const struct mk_node_message *s)
{
	return mk_str_eq(mk_node_plugin_of(h->inst), s->plugin) &&
	       mk_str_eq(mk_node_type_of(h->inst), s->type);
}

static bool has_name(const struct mk_node_handler *h, const struct mk_node_message *s)
{
	return h->name != NULL && h->version == s->version &&
	       (s->name.n == 0 || h->name[0] == s->name.p[0]) && mk_str_eqz(s->name, h->name);
}

/* Under the lock: the error for a message without a handler. */
static int why_unhandled(const struct mk_node_message *s)
{
	MK_LIST_EACH(n, &handlers) {
		const struct mk_node_handler *h = MK_CONTAINER(n, struct mk_node_handler, node);

		if (is_of_plugin(h, s) && !has_name(h, s))
			return -MK_EVERSION;
	}
	return -MK_ENOENT;
}

int mk_node_handler_find(const struct mk_node_message *s, struct mk_node_handler *out)
{
	int r = -MK_ENOENT;

	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &handlers) {
		const struct mk_node_handler *h = MK_CONTAINER(n, struct mk_node_handler, node);

		if (has_name(h, s) && is_of_plugin(h, s) && enter(h->inst)) {
			*out = *h;
			r = 0;
			break;
		}
	}
	if (r < 0)
		r = why_unhandled(s);
	pthread_mutex_unlock(&lock);
	return r;
}

void mk_node_handlers_remove(const struct mk_inst *i)
{
	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &handlers)
		if (MK_CONTAINER(n, struct mk_node_handler, node)->inst == i) {
			mk_list_remove(n);
			mk_free(MK_CONTAINER(n, struct mk_node_handler, node));
		}
	pthread_mutex_unlock(&lock);
}

/* ---- calls on every worker ----------------------------------------------------- */

struct posted {
	struct mk_msg msg;
	struct mk_node_handler cache;          /* of drop_here; its instance is entered */
	unsigned what;                 /* enum mk_cluster_event, or FORGET      */
	int node;
	size_t n;
	char key[];
};

static void post(struct mk_worker *to, const struct posted *what, struct mk_str key,
	void (*fn)(struct mk_msg *m))
{
	struct posted *x = mk_alloc(sizeof *x + key.n);

	*x = *what;
	x->msg.fn = fn;
	x->n = key.n;
	if (key.n != 0)
		memcpy(x->key, key.p, key.n);
	/* The caller holds a reference to the instance, so we can take another even while the
	 * instance stops. */
	if (x->cache.inst != NULL)
		atomic_fetch_add(&x->cache.inst->busy, 1);
	if (to == mk_awaiting_worker)
		mk_mailbox_add(&to->mailbox, &x->msg);
	else
		mk_worker_post(to, &x->msg);
}

static void post_to_all(const struct posted *what, struct mk_str key, void (*fn)(struct mk_msg *m))
{
	for (unsigned k = 0; k < mk_worker_count; k++)
		post(mk_worker(k), what, key, fn);
}

static void drop_here(struct mk_msg *m)
{
	struct posted *x = MK_CONTAINER(m, struct posted, msg);

	drop_key(&x->cache, (struct mk_str){ x->key, x->n });
	mk_node_handler_leave(x->cache.inst);
	mk_free(x);
}

void mk_node_cache_drop(const struct mk_node_handler *h, struct mk_str key)
{
	struct mk_worker *only = h->where != NULL ? h->where(key) : NULL;

	if (only != NULL)
		post(only, &(struct posted){ .cache = *h }, key, drop_here);
	else
		post_to_all(&(struct posted){ .cache = *h }, key, drop_here);
}

void mk_nodes_drop_here(struct mk_inst *i, const char *name, mk_nodes_drop_fn *drop, mk_nodes_where_fn *where,
	struct mk_str key)
{
	if (!enter(i))
		return;
	mk_node_cache_drop(&(struct mk_node_handler){ .inst = i, .name = name, .drop_named = drop,
		.where = where }, key);
	mk_node_handler_leave(i);
}

#define WRITTEN 255                    /* no event: mk_nodes_written            */
#define FORGET 0                       /* no event: mk_nodes_missed             */

/* Calls the watchers. Caches are emptied when a node comes up, because its invalidations may have been
 * missed. */
static void notify_plugins(unsigned what, int node)
{
	struct mk_node_handler *all;
	size_t n = 0, room = 0;

	pthread_mutex_lock(&lock);
	MK_LIST_EACH(x, &handlers)
		room++;
	all = mk_alloc((room + 1) * sizeof *all);
	MK_LIST_EACH(x, &handlers) {
		const struct mk_node_handler *h = MK_CONTAINER(x, struct mk_node_handler, node);

		if ((what == FORGET ? is_cache(h) : what == WRITTEN ? is_cache(h) && !h->follows_writes :
		     h->watch != NULL || (is_cache(h) && what == MK_CLUSTER_UP)) && enter(h->inst))
			all[n++] = *h;
	}
	pthread_mutex_unlock(&lock);
	for (size_t k = 0; k < n; k++) {
		if (all[k].watch != NULL)
			all[k].watch(all[k].inst, (enum mk_cluster_event)what, node);
		else
			drop_key(&all[k], MK_STR_NONE);
		mk_node_handler_leave(all[k].inst);
	}
	mk_free(all);
}

static void on_event(struct mk_msg *m)
{
	struct posted *x = MK_CONTAINER(m, struct posted, msg);

	if (x->what == MK_CLUSTER_LOST)
		mk_node_requests_lost(x->node);
	notify_plugins(x->what, x->node);
	mk_free(x);
}

static void notify_workers(unsigned what, int node)
{
	post_to_all(&(struct posted){ .what = what, .node = node }, MK_STR_NONE, on_event);
}

void mk_nodes_event(enum mk_cluster_event what, int node) { notify_workers(what, node); }

void mk_nodes_missed(void) { notify_workers(FORGET, MK_CLUSTER_NONE); }

void mk_nodes_written(void) { notify_workers(WRITTEN, MK_CLUSTER_NONE); }
