/*
 * node/view.c - copies the state of the cluster for commands and other threads that may block
 */
#include <stdio.h>
#include <meerkat/svc/node-data.h>
#include "cluster/node/lease_row.h"
#include "cluster/node/local.h"
#include "cluster/node/proof.h"
#include "base/ban.h"

struct call {
	struct mk_msg msg;
	void (*fn)(void *arg);
	void *arg;
	pthread_mutex_t lock;
	pthread_cond_t done;
	bool is_done;
};

static void run_call(struct mk_msg *m)
{
	struct call *c = MK_CONTAINER(m, struct call, msg);

	c->fn(c->arg);
	pthread_mutex_lock(&c->lock);
	c->is_done = true;
	pthread_cond_signal(&c->done);
	pthread_mutex_unlock(&c->lock);
}

static int call_control_thread(void (*fn)(void *arg), void *arg)
{
	struct call c = { .msg.fn = run_call, .fn = fn, .arg = arg, .lock = PTHREAD_MUTEX_INITIALIZER,
		.done = PTHREAD_COND_INITIALIZER };

	if (!mk_node_post(&c.msg))
		return -MK_ECLOSED;
	pthread_mutex_lock(&c.lock);
	while (!c.is_done)
		pthread_cond_wait(&c.done, &c.lock);
	pthread_mutex_unlock(&c.lock);
	return 0;
}

/* Returns false for a peer of which this node knows nothing, or nothing any more. */
static bool describe(const struct peer *p, struct mk_node_seen *s)
{
	const struct mk_member *detected = mk_members_find(mk_mesh_members(mk_local.mesh), mk_strz(p->name));
	const char *address = mk_mesh_address(mk_local.mesh, p->name);
	const struct mk_member *m = &p->shown;

	if (detected == NULL && !p->is_up)
		return false;
	if (!p->is_up && detected->epoch != m->epoch)
		m = detected;
	memcpy(s->name, p->name, sizeof(s->name));
	snprintf(s->address, sizeof(s->address), "%s", address != NULL ? address : "");
	s->state = m->state;
	s->is_joining = !p->is_up && mk_member_is_visible(m);
	s->since = m->since * mk_local.timeout_factor;
	s->is_complete = mk_share_is_complete(mk_local.tables.share, p->name);
	return true;
}

static void look(void *view)
{
	struct mk_node_view *v = view;
	struct mk_buf names = { 0 };

	if (!atomic_load(&mk_local.is_over))
		mk_node_lease_run();
	mk_node_name_unreachable_members(&names);
	snprintf(v->unreachable, sizeof(v->unreachable), "%s%s", mk_buf_z(&names),
		names.n != 0 && mk_lease_row_has_failed() ? ", or the database" : "");
	mk_buf_free(&names);
	v->node = mk_alloc((MK_NODES_MAX + 1) * sizeof(*v->node));
	snprintf(v->trouble, sizeof(v->trouble), "%s", mk_local.trouble);
	snprintf(v->node[0].name, sizeof(v->node[0].name), "%s", mk_local.name);
	snprintf(v->node[0].address, sizeof(v->node[0].address), "%s", mk_local.address);
	v->node[0].is_here = v->node[0].is_complete = true;
	v->sessions = mk_directory_count(mk_local.tables.directory);
	v->n = 1;
	for (const struct peer *p = mk_local.peer; p < mk_local.peer + MK_NODES_MAX; p++)
		v->n += p->name[0] != '\0' && describe(p, &v->node[v->n]);
	for (size_t k = 1; k < v->n; k++)
		v->has_live_peer |= v->node[k].state == MK_MEMBER_ALIVE;
	/* If any peer accepts this node, its own credentials are right. */
	if (!v->has_live_peer && v->trouble[0] == '\0')
		snprintf(v->trouble, sizeof(v->trouble), "%s", mk_sockets_rejection(mk_local.sockets));
}

int mk_node_look(struct mk_node_view *out) { return call_control_thread(look, out); }

int mk_node_check_directory(void)
{
	struct mk_node_view v = { 0 };
	int r = mk_node_look(&v);

	for (size_t k = 0; r == 0 && k < v.n; k++)
		if (v.node[k].state <= MK_MEMBER_SUSPECT && !v.node[k].is_joining && !v.node[k].is_complete)
			r = -MK_EAGAIN;
	mk_free(v.node);
	return r;
}

static void declare_off(void *names)
{
	mk_proof_trust_host();
	mk_lease_declare_off(mk_local.lease, names);
}

int mk_node_declare_off(struct mk_buf *names) { return call_control_thread(declare_off, names); }

void mk_node_name_lost(struct mk_buf *names)
{
	struct mk_node_view v = { 0 };

	if (mk_node_look(&v) < 0)
		return;
	for (size_t k = 1; k < v.n; k++)
		if (v.node[k].state == MK_MEMBER_UNREACHABLE || v.node[k].state == MK_MEMBER_DEAD)
			mk_buf_printf(names, "%s%s", names->n != 0 ? ", " : "", v.node[k].name);
	mk_free(v.node);
}

bool mk_cluster_has_lost_node(void)
{
	struct mk_buf names = { 0 };

	mk_node_name_lost(&names);
	const bool has = names.n != 0;

	mk_buf_free(&names);
	return has;
}
