/*
 * route/node_messages.c - sends the messages of plugins to their node, and hands them to their handler
 *
 * A message travels in an envelope (struct mk_parcel), so it keeps its order among stanzas.
 */
#include "route/node_inner.h"

#include <meerkat/array.h>
#include <meerkat/hash.h>
#include "base/cluster_ops.h"
#include "base/metric.h"
#include "loop/gather.h"
#include "session/session.h"
#include "store/store.h"
#include "base/ban.h"

#define HOPS_MAX 3                     /* bounds forwarding while nodes disagree on the home */

struct mk_node_message *mk_node_message_new(const struct mk_node_message *what)
{
	struct mk_str w[] = { what->plugin, what->type, what->name, what->bytes };
	struct mk_node_message *s = mk_alloc(sizeof *s + w[0].n + w[1].n + w[2].n + w[3].n);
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

/* The message cannot be sent. If it is a request, the requester gets err as the reply. */
static void send_back(struct mk_parcel *p, int node, uint8_t err)
{
	struct mk_node_message *s = p->data;

	if (s->kind != MK_NODE_REQUEST) {
		mk_message_free(p);
		return;
	}
	s->kind = MK_NODE_REPLY;
	s->from = node;
	s->err = err;
	s->bytes.n = 0;
	send_here(p, mk_worker(s->worker % mk_worker_count));  /* a peer may have more workers */
}

/* A login sends the same message to the home of each contact, and finding its handler takes a lock. */
static bool is_read_only(const struct mk_node_message *s)
{
	static _Thread_local struct { uint64_t turn, key; bool is_read_only; } last;
	const uint64_t key = mk_fnv64_step(mk_hash_str(s->plugin), mk_hash_str(s->name) + s->version);
	struct mk_node_handler h;

	if (last.turn == mk_self->turns && last.key == key)
		return last.is_read_only;
	if (mk_node_handler_find(s, &h) < 0)
		return false;
	mk_node_handler_leave(h.inst);
	last.turn = mk_self->turns;
	last.key = key;
	return last.is_read_only = h.is_read_only;
}

static void queue_here(struct mk_msg *m) { mk_parcel_send(MK_CONTAINER(m, struct mk_parcel, msg)); }

/* A notification that reports no change may wait like presence, since no cache depends on it. */
static void send_to_entity(struct mk_parcel *p)
{
	const struct mk_node_message *s = p->data;

	p->dest.away = NULL;
	if (p->dest.worker == mk_self || mk_self == NULL || s->kind != MK_NODE_NOTIFY || !is_read_only(s)) {
		mk_parcel_send(p);
		return;
	}
	p->msg.fn = queue_here;
	mk_gather_post(p->dest.worker, &p->msg);
}

static void send(struct mk_parcel *p, int node)
{
	const struct mk_node_message *s = p->data;
	struct mk_away *wait = mk_cluster != NULL && s->is_for_home ?
		mk_cluster->route_in_order(p->to, p->hops, node) : NULL;

	p->dest.worker = p->to != NULL ? mk_home_of(p->to) : mk_self != NULL ? mk_self : mk_worker(0);
	if (node != MK_CLUSTER_HERE && (mk_cluster == NULL || node == MK_CLUSTER_NONE ||
	    (!s->is_for_home && !mk_cluster->is_up(node)))) {
		send_back(p, node, MK_ECLOSED);
	} else if (node != MK_CLUSTER_HERE || wait != NULL) {
		p->dest.away = wait != NULL ? wait : mk_cluster->route_to_node(node);
		mk_parcel_follows(p);
		p->dest.away->take(p->dest.away, p);
	} else if (s->kind == MK_NODE_REPLY) {
		send_here(p, mk_worker(s->worker % mk_worker_count));
	} else if (p->to != NULL) {
		send_to_entity(p);
	} else {
		send_here(p, p->dest.worker);
	}
}

/* Takes s. */
static struct mk_parcel *parcel_of(struct mk_node_message *s, const struct mk_jid *about)
{
	struct mk_parcel *p = mk_parcel_new(&mk_messages);

	p->data = s;
	p->to = about != NULL ? mk_jid_to_bare(about) : NULL;
	return p;
}

void mk_message_lost(struct mk_parcel *p, int node)
{
	const struct mk_node_message *s = p->data;

	if (s->is_for_home)
		send(p, mk_cluster_home(p->to));
	else
		send_back(p, node, MK_ECLOSED);
}

void mk_message_refuse(struct mk_parcel *p, int node) { send_back(p, node, MK_ELIMIT); }

void mk_message_arrived(struct mk_node_message *s, const struct mk_jid *about, unsigned hops)
{
	struct mk_parcel *p = parcel_of(s, about);

	p->hops = (uint8_t)(hops + 1);
	send(p, s->is_for_home && hops < HOPS_MAX ? mk_cluster_home(about) : MK_CLUSTER_HERE);
}

void mk_node_message_send(const struct mk_node_message *s, const struct mk_jid *about, int node)
{
	send(parcel_of(mk_node_message_new(s), about), node);
}

struct all { int *node; size_t n; };

static bool add_node(void *arg, int node)
{
	struct all *a = arg;

	MK_PUSH(a->node, a->n) = node;
	return true;
}

int *mk_node_destinations(const struct mk_cluster_msg *m, size_t *n_out)
{
	struct all a = { 0 };

	add_node(&a, m->node == MK_CLUSTER_HOME ? mk_cluster_home(m->about) :
		m->node == MK_CLUSTER_ALL ? MK_CLUSTER_HERE : m->node);
	if (m->node == MK_CLUSTER_ALL)
		mk_cluster_each(add_node, &a);
	*n_out = a.n;
	return a.node;
}

struct mk_node_message mk_node_message_of(struct mk_inst *i, const struct mk_cluster_msg *m)
{
	mk_assert(m->bytes.n <= MK_CLUSTER_BYTES && (m->node != MK_CLUSTER_HOME || m->about != NULL));
	return (struct mk_node_message){ .kind = MK_NODE_NOTIFY, .is_for_home = m->node == MK_CLUSTER_HOME,
		.from = MK_CLUSTER_HERE, .version = m->version, .plugin = mk_node_plugin_of(i), .type =
			mk_node_type_of(i),
		.name = mk_strz(m->name), .bytes = m->bytes };
}

void mk_cluster_tell(struct mk_inst *i, const struct mk_cluster_msg *m)
{
	struct mk_node_message s = mk_node_message_of(i, m);
	size_t n;
	int *node = mk_node_destinations(m, &n);

	for (size_t k = 0; k < n; k++)
		mk_node_message_send(&s, m->about, node[k]);
	mk_free(node);
}

void mk_cluster_forget(struct mk_inst *i, const char *name, struct mk_str key)
{
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .name = name,
		.node = MK_CLUSTER_ALL, .bytes = key });
}

/* ---- handling ---------------------------------------------------------------------------- */

void mk_node_message_handle(const struct mk_node_message *s, const struct mk_jid *about, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct mk_node_handler h;
	int r = mk_node_handler_find(s, &h);

	if (r < 0) {
		mk_metric_bump(mk_metric_id("meerkat_cluster_unheard_total",
			"Messages between plugins on two nodes that nobody handled.", MK_COUNTER, NULL), 1);
		if (q != NULL)
			mk_cluster_answer(&q, r, MK_STR_NONE);
		return;
	}
	if (h.fn == NULL) {
		mk_node_cache_drop(&h, s->bytes);
	} else {
		struct mk_cluster_msg m = { .size = sizeof m, .version = s->version, .name = h.name,
			.node = s->from, .about = about, .bytes = s->bytes };

		if (about != NULL && !h.is_read_only)
			mk_login_reads_forget(about);
		if (e != NULL)
			mk_entity_keep(e);
		h.fn(h.inst, &m, e, q);
		if (e != NULL)
			mk_entity_unkeep(e);
	}
	mk_node_handler_leave(h.inst);
}

static void run(struct mk_parcel *p, struct mk_entity *e)
{
	const struct mk_node_message *s = p->data;

	if (s->kind == MK_NODE_REPLY)
		mk_node_reply_received(s->id, s->from, -s->err, s->bytes);
	else
		mk_node_message_handle(s, p->to, e, mk_node_question_new(s, NULL));
	mk_message_free(p);
}

static bool follow(struct mk_parcel *p)
{
	const struct mk_node_message *s = p->data;

	if (!s->is_for_home)
		return false;
	send(p, mk_cluster_home(p->to));
	return true;
}

const struct mk_parcel_kind mk_messages = { .run = run, .follow = follow };
