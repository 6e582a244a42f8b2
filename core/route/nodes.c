/*
 * route/nodes.c - see nodes.h
 *
 * Handlers of all instances are in one list, which any thread reads under its lock. Who waits for
 * answers is in a table of his worker.
 */
#include "route/nodes.h"

#include <pthread.h>
#include "base/cluster_ops.h"
#include "base/metric.h"
#include "domain/claim.h"
#include "loop/worker.h"
#include "plugin/dispatch.h"
#include "session/session.h"
#include "base/ban.h"

#define HOPS_MAX 3                     /* of nodes that don't agree on who is the home */

/* ---- nodes ---------------------------------------------------------------------- */

void mk_cluster_name(int node, char name_out[MK_CLUSTER_NAME])
{
	name_out[0] = '\0';
	if (mk_cluster != NULL && node >= MK_CLUSTER_HERE)
		mk_cluster->node_name(node, name_out);
}

void mk_cluster_each(bool (*fn)(void *arg, int node), void *arg)
{
	if (mk_cluster != NULL)
		mk_cluster->each_peer(fn, arg);
}

int mk_cluster_home(const struct mk_jid *bare)
{
	struct mk_claim_at at;
	int node;

	if (mk_cluster == NULL || (mk_claim_any(bare, &at) && at.is_named))
		return MK_CLUSTER_HERE;
	node = mk_claim_far_find(bare);
	return node != MK_CLAIMED_NOWHERE ? node : mk_cluster->node_home_of(bare);
}

int mk_cluster_heir(const struct mk_jid *bare)
{
	return mk_cluster != NULL ? mk_cluster->node_successor_of(bare) : MK_CLUSTER_NONE;
}

bool mk_cluster_is_open(const struct mk_jid *bare) { return mk_cluster == NULL ||
	mk_cluster->is_open_anywhere(bare); }

bool mk_cluster_was_at(const struct mk_jid *bare, int node)
{
	return mk_cluster != NULL && (node >= 0 || node == MK_CLUSTER_ALL) && mk_cluster->node_was_at(bare,
		node);
}

/* ---- what instances register ------------------------------------------------------ */

struct handler {
	struct mk_list node;
	struct mk_inst *inst;          /* NULL: the core's                      */
	const char *name;
	uint32_t version;
	/* one of these */
	mk_cluster_fn *fn;
	void (*drop)(struct mk_inst *i, struct mk_str key);
	mk_nodes_drop_fn *drop_named;
	void (*watch)(struct mk_inst *i, enum mk_cluster_event what, int node);
};
static struct mk_list handlers = { &handlers, &handlers };
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static int add(struct handler what)
{
	struct handler *h;
	int r = 0;

	if (what.inst != NULL && !mk_inst_may_register(what.inst))
		return -MK_EINVAL;
	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &handlers) {
		h = MK_CONTAINER(n, struct handler, node);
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
	return r;
}

int mk_cluster_handle(struct mk_inst *i, const char *name, uint32_t version, mk_cluster_fn *fn)
{
	return add((struct handler){ .inst = i, .name = name, .version = version, .fn = fn });
}

int mk_cluster_cache(struct mk_inst *i, const char *name,
	void (*drop)(struct mk_inst *i, struct mk_str key))
{
	return add((struct handler){ .inst = i, .name = name, .drop = drop });
}

int mk_nodes_cache(struct mk_inst *i, const char *name, mk_nodes_drop_fn *drop)
{
	return add((struct handler){ .inst = i, .name = name, .drop_named = drop });
}

static bool is_cache(const struct handler *h) { return h->drop != NULL || h->drop_named != NULL; }

static void drop_key(const struct handler *h, struct mk_str key)
{
	if (h->drop != NULL)
		h->drop(h->inst, key);
	else
		h->drop_named(h->inst, h->name, key);
}

int mk_cluster_watch(struct mk_inst *i,
	void (*fn)(struct mk_inst *i, enum mk_cluster_event what, int node))
{
	return add((struct handler){ .inst = i, .watch = fn });
}

static struct mk_str plugin_of(const struct mk_inst *i)
{
	return i != NULL ? mk_strz(i->module->plugin->name) : MK_STR("");
}
static struct mk_str type_of(const struct mk_inst *i)
{
	return i != NULL ? mk_strz(i->type->name) : MK_STR("");
}

/* As long as it starts, it handles nothing. */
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

static void leave(struct mk_inst *i)
{
	if (i != NULL)
		mk_inst_leave(i);
}

/* 0: *out is entered. */
static int find(const struct mk_node_word *s, struct handler *out)
{
	int r = -MK_ENOENT;

	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &handlers) {
		const struct handler *h = MK_CONTAINER(n, struct handler, node);

		if (!mk_str_eq(plugin_of(h->inst), s->plugin) || !mk_str_eq(type_of(h->inst), s->type))
			continue;
		if (h->name == NULL || !mk_str_eqz(s->name, h->name) || h->version != s->version) {
			r = -MK_EVERSION;
		} else if (enter(h->inst)) {
			*out = *h;
			r = 0;
			break;
		}
	}
	pthread_mutex_unlock(&lock);
	return r;
}

/* ---- on each worker ---------------------------------------------------------------- */

struct news {
	struct mk_msg msg;
	struct handler cache;          /* of drop_here; its instance is entered */
	unsigned what;                 /* enum mk_cluster_event, or FORGET      */
	int node;
	size_t n;
	char key[];
};

static void post_to_all(const struct news *what, struct mk_str key, void (*fn)(struct mk_msg *m))
{
	for (unsigned k = 0; k < mk_worker_count; k++) {
		struct news *x = mk_alloc(sizeof *x + key.n);

		*x = *what;
		x->msg.fn = fn;
		x->n = key.n;
		if (key.n != 0)
			memcpy(x->key, key.p, key.n);
		/* Who posts is inside it, so it is not over, even if it stops. */
		if (x->cache.inst != NULL)
			atomic_fetch_add(&x->cache.inst->busy, 1);
		mk_worker_post(mk_worker(k), &x->msg);
	}
}

static void drop_here(struct mk_msg *m)
{
	struct news *x = MK_CONTAINER(m, struct news, msg);

	drop_key(&x->cache, (struct mk_str){ x->key, x->n });
	leave(x->cache.inst);
	mk_free(x);
}

#define FORGET 0                       /* no event: mk_nodes_missed             */

/* Watchers hear of it. Who has not heard a node for a while may have missed what it told. */
static void tell_plugins(unsigned what, int node)
{
	struct handler *all;
	size_t n = 0, room = 0;

	pthread_mutex_lock(&lock);
	MK_LIST_EACH(x, &handlers)
		room++;
	all = mk_alloc((room + 1) * sizeof *all);
	MK_LIST_EACH(x, &handlers) {
		const struct handler *h = MK_CONTAINER(x, struct handler, node);

		if ((what == FORGET ? is_cache(h) :
		     h->watch != NULL || (is_cache(h) && what == MK_CLUSTER_UP)) && enter(h->inst))
			all[n++] = *h;
	}
	pthread_mutex_unlock(&lock);
	for (size_t k = 0; k < n; k++) {
		if (all[k].watch != NULL)
			all[k].watch(all[k].inst, (enum mk_cluster_event)what, node);
		else
			drop_key(&all[k], MK_STR_NONE);
		leave(all[k].inst);
	}
	mk_free(all);
}

/* ---- who waits for answers ------------------------------------------------------------ */

struct waiting {
	struct mk_map_node by_id;
	struct mk_list node;
	uint32_t id;
	struct mk_inst *inst;
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data);
	void *data;
	struct mk_wtimer timer;
	size_t n, missing;
	struct mk_cluster_reply reply[];       /* bytes.p NULL: it is missing      */
};
static _Thread_local struct { struct mk_map by_id; struct mk_list all; uint32_t last; } here;
static _Atomic uint32_t pending;       /* of all workers, and questions of others */

uint32_t mk_nodes_pending(void) { return atomic_load(&pending); }

static bool id_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	(void)key_n;
	return MK_CONTAINER(n, struct waiting, by_id)->id == *(const uint32_t *)key;
}

static void finish(struct waiting *w, bool is_told)
{
	mk_map_remove(&here.by_id, &w->by_id);
	mk_list_remove(&w->node);
	mk_wtimer_stop(&w->timer);
	atomic_fetch_sub(&pending, 1);
	w->done(w->inst, is_told ? w->reply : NULL, is_told ? w->n : 0, w->data);
	for (size_t k = 0; k < w->n; k++)
		mk_free((char *)(uintptr_t)w->reply[k].bytes.p);
	mk_free(w);
}

static void too_late(struct mk_wtimer *t) { finish(MK_CONTAINER(t, struct waiting, timer), true); }

static void answered(uint32_t id, int node, int err, struct mk_str bytes)
{
	struct mk_map_node *n = mk_map_find(&here.by_id, id, &id, sizeof id);
	struct waiting *w = n != NULL ? MK_CONTAINER(n, struct waiting, by_id) : NULL;

	for (size_t k = 0; w != NULL && k < w->n; k++) {
		struct mk_cluster_reply *r = &w->reply[k];

		/* What was for a home may have gone on from the node that was thought to be it. */
		if (r->bytes.p != NULL || (r->node != node && w->n != 1))
			continue;
		*r = (struct mk_cluster_reply){ node, err, { mk_strndup(bytes.n != 0 ? bytes.p : "", bytes.n),
			bytes.n } };
		if (--w->missing == 0)
			finish(w, true);
		return;
	}
}

static void node_lost(int node)
{
	MK_LIST_EACH(n, &here.all) {
		struct waiting *w = MK_CONTAINER(n, struct waiting, node);

		for (size_t k = 0; k < w->n; k++)
			if (w->reply[k].node == node && w->reply[k].bytes.p == NULL) {
				answered(w->id, node, -MK_ECLOSED, MK_STR_NONE);
				break;         /* w may be gone                         */
			}
	}
}

static void on_event(struct mk_msg *m)
{
	struct news *x = MK_CONTAINER(m, struct news, msg);

	if (x->what == MK_CLUSTER_LOST)
		node_lost(x->node);
	tell_plugins(x->what, x->node);
	mk_free(x);
}

static void tell_workers(unsigned what, int node)
{
	post_to_all(&(struct news){ .what = what, .node = node }, MK_STR_NONE, on_event);
}

void mk_nodes_event(enum mk_cluster_event what, int node) { tell_workers(what, node); }

void mk_nodes_missed(void) { tell_workers(FORGET, MK_CLUSTER_NONE); }

/* ---- sending --------------------------------------------------------------------------- */

struct mk_node_word *mk_said_new(const struct mk_node_word *what)
{
	struct mk_str w[] = { what->plugin, what->type, what->name, what->bytes };
	struct mk_node_word *s = mk_alloc(sizeof *s + w[0].n + w[1].n + w[2].n + w[3].n);
	char *p = s->text;

	*s = *what;
	for (size_t k = 0; k < sizeof w / sizeof *w; k++) {
		if (w[k].n != 0)
			memcpy(p, w[k].p, w[k].n);
		w[k].p = p;
		p += w[k].n;
	}
	s->plugin = w[0];
	s->type = w[1];
	s->name = w[2];
	s->bytes = w[3];
	return s;
}

void mk_message_free(struct mk_parcel *p)
{
	mk_free(p->data);
	mk_parcel_free(p);
}

static void run_here(struct mk_msg *m)
{
	struct mk_parcel *p = MK_CONTAINER(m, struct mk_parcel, msg);

	p->kind->run(p, NULL);
}

static void send_here(struct mk_parcel *p, struct mk_worker *to)
{
	p->msg.fn = run_here;
	mk_worker_post(to, &p->msg);
}

/* Nobody is there: who asked hears it in the place of an answer. */
static void send_back(struct mk_parcel *p, int node, uint8_t err)
{
	struct mk_node_word *s = p->data;

	if (s->kind != MK_SAID_ASK) {
		mk_message_free(p);
		return;
	}
	s->kind = MK_SAID_ANSWER;
	s->from = node;
	s->err = err;
	s->bytes.n = 0;
	send_here(p, mk_worker(s->worker % mk_worker_count));  /* another node may have more of them */
}

static void send(struct mk_parcel *p, int node)
{
	const struct mk_node_word *s = p->data;
	struct mk_away *wait = mk_cluster != NULL && s->is_for_home ?
		mk_cluster->route_in_order(p->to, p->hops, node) : NULL;

	p->dest.worker = p->to != NULL ? mk_home_of(p->to) : mk_self != NULL ? mk_self : mk_worker(0);
	if (node != MK_CLUSTER_HERE && (mk_cluster == NULL || (!s->is_for_home &&
	    !mk_cluster->is_up(node)))) {
		send_back(p, node, MK_ECLOSED);
	} else if (node != MK_CLUSTER_HERE || wait != NULL) {
		p->dest.away = wait != NULL ? wait : mk_cluster->route_to_node(node);
		mk_parcel_follows(p);
		p->dest.away->take(p->dest.away, p);
	} else if (s->kind == MK_SAID_ANSWER) {
		send_here(p, mk_worker(s->worker % mk_worker_count));
	} else if (p->to != NULL) {
		p->dest.away = NULL;
		mk_parcel_send(p);
	} else {
		send_here(p, p->dest.worker);
	}
}

/* Takes s. */
static struct mk_parcel *parcel_of(struct mk_node_word *s, const struct mk_jid *about)
{
	struct mk_parcel *p = mk_parcel_new(&mk_messages);

	p->data = s;
	p->to = about != NULL ? mk_jid_to_bare(about) : NULL;
	return p;
}

void mk_message_lost(struct mk_parcel *p, int node)
{
	const struct mk_node_word *s = p->data;

	if (s->is_for_home)
		send(p, mk_cluster_home(p->to));
	else
		send_back(p, node, MK_ECLOSED);
}

void mk_message_refuse(struct mk_parcel *p, int node) { send_back(p, node, MK_ELIMIT); }

void mk_message_arrived(struct mk_node_word *s, const struct mk_jid *about, unsigned hops)
{
	struct mk_parcel *p = parcel_of(s, about);

	p->hops = (uint8_t)(hops + 1);
	send(p, s->is_for_home && hops < HOPS_MAX ? mk_cluster_home(about) : MK_CLUSTER_HERE);
}

struct all { const struct mk_node_word *s; const struct mk_jid *about; int *node; size_t n; };

static void say(const struct mk_node_word *s, const struct mk_jid *about, int node)
{
	send(parcel_of(mk_said_new(s), about), node);
}

static bool note_node(void *arg, int node)
{
	struct all *a = arg;

	a->node = mk_realloc(a->node, (a->n + 1) * sizeof *a->node);
	a->node[a->n++] = node;
	return true;
}

/* Where m goes; mk_free. */
static int *nodes_of(const struct mk_cluster_msg *m, size_t *n_out)
{
	struct all a = { 0 };

	note_node(&a, m->node == MK_CLUSTER_HOME ? mk_cluster_home(m->about) :
		m->node == MK_CLUSTER_ALL ? MK_CLUSTER_HERE : m->node);
	if (m->node == MK_CLUSTER_ALL)
		mk_cluster_each(note_node, &a);
	*n_out = a.n;
	return a.node;
}

static struct mk_node_word said_of(struct mk_inst *i, const struct mk_cluster_msg *m)
{
	mk_assert(m->bytes.n <= MK_CLUSTER_BYTES && (m->node != MK_CLUSTER_HOME || m->about != NULL));
	return (struct mk_node_word){ .kind = MK_SAID_TELL, .is_for_home = m->node == MK_CLUSTER_HOME,
		.from = MK_CLUSTER_HERE, .version = m->version, .plugin = plugin_of(i), .type = type_of(i),
		.name = mk_strz(m->name), .bytes = m->bytes };
}

void mk_cluster_tell(struct mk_inst *i, const struct mk_cluster_msg *m)
{
	struct mk_node_word s = said_of(i, m);
	size_t n;
	int *node = nodes_of(m, &n);

	for (size_t k = 0; k < n; k++)
		say(&s, m->about, node[k]);
	mk_free(node);
}

void mk_cluster_ask(struct mk_inst *i, const struct mk_cluster_msg *m, int64_t limit_ms,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data),
	void *data)
{
	struct mk_node_word s = said_of(i, m);
	size_t n;
	int *node = nodes_of(m, &n);
	struct waiting *w = mk_alloc(sizeof *w + n * sizeof w->reply[0]);

	mk_assert(mk_self != NULL);
	w->id = ++here.last;
	w->inst = i;
	w->done = done;
	w->data = data;
	w->n = w->missing = n;
	for (size_t k = 0; k < n; k++)
		w->reply[k] = (struct mk_cluster_reply){ .node = node[k], .err = -MK_ETIMEOUT };
	mk_map_insert(&here.by_id, &w->by_id, w->id);
	mk_list_push(&here.all, &w->node);
	atomic_fetch_add(&pending, 1);
	mk_wtimer_start(&w->timer, limit_ms, too_late);
	s.kind = MK_SAID_ASK;
	s.worker = (uint16_t)mk_self->index;
	s.id = w->id;
	for (size_t k = 0; k < n; k++)
		say(&s, m->about, node[k]);
	mk_free(node);
}

void mk_cluster_forget(struct mk_inst *i, const char *name, struct mk_str key)
{
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .name = name,
		.node = MK_CLUSTER_ALL, .bytes = key });
}

/* ---- handling ---------------------------------------------------------------------------- */

struct mk_cluster_question {
	struct mk_list node;
	int from;
	uint16_t worker;
	uint32_t id;
	bool is_over;                  /* who asked was told that it has no answer */
};
static struct mk_list questions = { &questions, &questions };  /* under the lock */

void mk_cluster_answer(struct mk_cluster_question **qp, int err, struct mk_str bytes)
{
	struct mk_cluster_question *q = *qp;
	bool is_over;
	const struct mk_node_word s = { .kind = MK_SAID_ANSWER, .err = (uint8_t)-err, .worker = q->worker,
		.id = q->id, .from = MK_CLUSTER_HERE, .bytes = bytes };

	*qp = NULL;
	mk_assert(err <= 0 && bytes.n <= MK_CLUSTER_BYTES);
	pthread_mutex_lock(&lock);
	is_over = q->is_over;
	mk_list_remove(&q->node);
	pthread_mutex_unlock(&lock);
	if (!is_over) {
		say(&s, NULL, q->from);
		atomic_fetch_sub(&pending, 1);
	}
	mk_free(q);
}

/* Those that others have asked: the plugin may still answer, but nobody hears it. */
static void refuse_questions(void)
{
	struct mk_cluster_question *q, *copy;
	struct mk_list over;
	struct mk_list *n;

	mk_list_init(&over);
	pthread_mutex_lock(&lock);
	MK_LIST_EACH(x, &questions) {
		q = MK_CONTAINER(x, struct mk_cluster_question, node);
		if (q->is_over)
			continue;
		copy = mk_alloc(sizeof *copy);
		*copy = *q;
		copy->node = (struct mk_list){ 0 };
		mk_list_push(&over, &copy->node);
		q->is_over = true;
	}
	pthread_mutex_unlock(&lock);
	while ((n = mk_list_pop(&over)) != NULL) {
		copy = MK_CONTAINER(n, struct mk_cluster_question, node);
		mk_cluster_answer(&copy, -MK_ECLOSED, MK_STR_NONE);
	}
}

/* It may ask again, which nobody waits for. */
static void give_up(struct mk_worker *worker, void *arg)
{
	uint32_t last = here.last;
	bool is_found = true;

	(void)worker, (void)arg;
	while (is_found) {
		is_found = false;
		MK_LIST_EACH(n, &here.all) {
			struct waiting *w = MK_CONTAINER(n, struct waiting, node);

			if ((int32_t)(w->id - last) > 0)
				continue;
			for (size_t k = 0; k < w->n; k++)
				if (w->reply[k].bytes.p == NULL)
					w->reply[k].err = -MK_ECLOSED;
			finish(w, true);
			is_found = true;
			break;
		}
	}
}

void mk_nodes_give_up(void)
{
	if (atomic_load(&pending) == 0)
		return;
	refuse_questions();
	mk_workers_call(give_up, NULL);
}

static struct mk_cluster_question *question_of(const struct mk_node_word *s)
{
	struct mk_cluster_question *q;

	if (s->kind != MK_SAID_ASK)
		return NULL;
	q = mk_alloc(sizeof *q);
	*q = (struct mk_cluster_question){ .from = s->from, .worker = s->worker, .id = s->id };
	pthread_mutex_lock(&lock);
	mk_list_push(&questions, &q->node);
	pthread_mutex_unlock(&lock);
	atomic_fetch_add(&pending, 1);
	return q;
}

static void handle(const struct mk_node_word *s, const struct mk_jid *about, struct mk_entity *e)
{
	struct mk_cluster_question *q = question_of(s);
	struct handler h;
	int r = find(s, &h);

	if (r < 0) {
		mk_metric_bump(mk_metric_id("meerkat_cluster_unheard_total",
			"Messages between plugins on two nodes that nobody handled.", MK_COUNTER, NULL), 1);
		if (q != NULL)
			mk_cluster_answer(&q, r, MK_STR_NONE);
		return;
	}
	if (is_cache(&h)) {
		post_to_all(&(struct news){ .cache = h }, s->bytes, drop_here);
	} else {
		char *name = mk_strndup(s->name.p, s->name.n);
		struct mk_cluster_msg m = { .size = sizeof m, .version = s->version, .name = name,
			.node = s->from, .about = about, .bytes = s->bytes };

		if (e != NULL)
			mk_entity_keep(e);
		h.fn(h.inst, &m, e, q);
		if (e != NULL)
			mk_entity_unkeep(e);
		mk_free(name);
	}
	leave(h.inst);
}

static void run(struct mk_parcel *p, struct mk_entity *e)
{
	const struct mk_node_word *s = p->data;

	if (s->kind == MK_SAID_ANSWER)
		answered(s->id, s->from, -s->err, s->bytes);
	else
		handle(s, p->to, e);
	mk_message_free(p);
}

static bool follow(struct mk_parcel *p)
{
	const struct mk_node_word *s = p->data;

	if (!s->is_for_home)
		return false;
	send(p, mk_cluster_home(p->to));
	return true;
}

const struct mk_parcel_kind mk_messages = { .run = run, .follow = follow };

/* ---- workers, and instances that stop ------------------------------------------------------ */

static void drop_inst(struct mk_inst *i)
{
	bool is_found = true;

	pthread_mutex_lock(&lock);
	MK_LIST_EACH(n, &handlers)
		if (MK_CONTAINER(n, struct handler, node)->inst == i) {
			mk_list_remove(n);
			mk_free(MK_CONTAINER(n, struct handler, node));
		}
	pthread_mutex_unlock(&lock);
	while (is_found) {
		is_found = false;
		MK_LIST_EACH(n, &here.all)
			if (MK_CONTAINER(n, struct waiting, node)->inst == i) {
				finish(MK_CONTAINER(n, struct waiting, node), false);
				is_found = true;       /* it may have asked again               */
				break;
			}
	}
}

void mk_nodes_worker_init(void)
{
	mk_map_init(&here.by_id, id_eq);
	mk_list_init(&here.all);
	/* After an upgrade, answers to the process before this one may still come. */
	mk_random(&here.last, sizeof here.last);
	mk_inst_ends(MK_ENDS_MESSAGES, drop_inst);
}

void mk_nodes_worker_fini(void)
{
	drop_inst(NULL);
	mk_map_fini(&here.by_id);
}
