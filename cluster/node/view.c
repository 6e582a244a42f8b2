/*
 * node/view.c - copies the state of the cluster for commands and other threads that may block
 */
#include <stdio.h>
#include "cluster/node/local.h"
#include "base/ban.h"

struct look {
	struct mk_msg msg;
	struct mk_node_view *out;
	pthread_mutex_t lock;
	pthread_cond_t done;
	bool is_done;
};

static void on_look(struct mk_msg *m)
{
	struct look *l = MK_CONTAINER(m, struct look, msg);
	const struct mk_members *members = mk_mesh_members(mk_local.mesh);
	struct mk_node_view *v = l->out;

	v->node = mk_alloc((mk_members_count(members) + 1) * sizeof(*v->node));
	snprintf(v->trouble, sizeof(v->trouble), "%s", mk_local.trouble);
	snprintf(v->node[0].name, sizeof(v->node[0].name), "%s", mk_local.name);
	snprintf(v->node[0].address, sizeof(v->node[0].address), "%s", mk_local.address);
	v->node[0].is_here = v->node[0].is_complete = true;
	v->sessions = mk_directory_count(mk_local.tables.directory);
	for (v->n = 1; v->n <= mk_members_count(members); v->n++) {
		const struct mk_member *x = mk_members_at(members, v->n - 1);
		const char *address = mk_mesh_address(mk_local.mesh, x->name);
		struct mk_node_seen *s = &v->node[v->n];

		memcpy(s->name, x->name, sizeof(s->name));
		snprintf(s->address, sizeof(s->address), "%s", address != NULL ? address : "");
		s->state = x->state;
		s->is_linked = x->is_linked;
		s->since = x->since * mk_local.timeout_factor;
		s->is_complete = mk_share_is_complete(mk_local.tables.share, x->name);
	}
	pthread_mutex_lock(&l->lock);
	l->is_done = true;
	pthread_cond_signal(&l->done);
	pthread_mutex_unlock(&l->lock);
}

int mk_node_look(struct mk_node_view *out)
{
	struct look l = { .msg.fn = on_look, .out = out, .lock = PTHREAD_MUTEX_INITIALIZER,
		.done = PTHREAD_COND_INITIALIZER };

	if (!mk_node_post(&l.msg))
		return -MK_ECLOSED;
	pthread_mutex_lock(&l.lock);
	while (!l.is_done)
		pthread_cond_wait(&l.done, &l.lock);
	pthread_mutex_unlock(&l.lock);
	return 0;
}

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
