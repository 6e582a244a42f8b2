/*
 * node/requests.c - requests that other threads post to the control thread
 */
#include "cluster/node/local.h"
#include "base/ban.h"

bool mk_node_is_running(void)
{
	pthread_mutex_lock(&mk_local.lock);
	bool is_running = mk_local.is_running;
	pthread_mutex_unlock(&mk_local.lock);
	return is_running;
}

bool mk_node_post(struct mk_msg *m)
{
	pthread_mutex_lock(&mk_local.lock);
	bool is_running = mk_local.is_running;
	if (is_running)
		mk_sockets_post(mk_local.sockets, m);
	pthread_mutex_unlock(&mk_local.lock);
	return is_running;
}

/* ---- ownership requests --------------------------------------------------------- */

static void run_done(struct mk_msg *m)
{
	struct mk_ownership_request *c = MK_CONTAINER(m, struct mk_ownership_request, msg);

	c->done(c);
}

void mk_node_answer(struct mk_ownership_request *c, int home)
{
	mk_list_remove(&c->node);
	c->home = home;
	c->msg.fn = run_done;
	mk_worker_post(c->worker, &c->msg);
}

static void on_acquire(struct mk_msg *m)
{
	struct mk_ownership_request *c = MK_CONTAINER(m, struct mk_ownership_request, msg);

	mk_list_push(&mk_local.requests, &c->node);
	mk_homes_acquire(mk_local.tables.homes, c->account, c);
}

void mk_node_acquire(struct mk_ownership_request *c)
{
	c->worker = mk_self;
	c->former_owner = MK_NODE_NONE;
	c->node = (struct mk_list){ 0 };
	c->msg.fn = on_acquire;
	/* Without the control thread this node is alone, and owns everything. */
	if (!mk_node_post(&c->msg))
		mk_node_answer(c, MK_NODE_HERE);
}

/* ---- requests without an answer ------------------------------------------------- */

struct request {
	struct mk_msg msg;
	uint64_t account;              /* or a ticket                           */
	int peer;
	unsigned worker;
	unsigned flags;                /* for mk_node_send_leave                */
};

static void post_request(void (*fn)(struct mk_msg *m), struct request what)
{
	struct request *o = mk_alloc(sizeof(*o));

	*o = what;
	o->msg.fn = fn;
	if (!mk_node_post(&o->msg))
		mk_free(o);
}

static void on_release(struct mk_msg *m)
{
	struct request *o = MK_CONTAINER(m, struct request, msg);

	mk_homes_release(mk_local.tables.homes, o->account);
	mk_free(o);
}

static void on_settled(struct mk_msg *m)
{
	struct request *o = MK_CONTAINER(m, struct request, msg);

	mk_homes_settled(mk_local.tables.homes, o->account);
	mk_free(o);
}

static void on_channel_lost(struct mk_msg *m)
{
	struct request *o = MK_CONTAINER(m, struct request, msg);

	mk_dialer_lost(mk_local.dialer, o->peer, o->worker);
	mk_free(o);
}

void mk_node_send_leave(unsigned flags)
{
	if (mk_local.is_leaving)
		return;
	mk_local.is_leaving = true;
	mk_node_lease_leave(flags);
	mk_mesh_leave(mk_local.mesh);
}

static void on_leave(struct mk_msg *m)
{
	struct request *o = MK_CONTAINER(m, struct request, msg);

	mk_node_send_leave(o->flags);
	mk_free(o);
}

static void on_retire(struct mk_msg *m)
{
	mk_homes_retire(mk_local.tables.homes);
	mk_free(MK_CONTAINER(m, struct request, msg));
}

void mk_node_retire(void) { post_request(on_retire, (struct request){ 0 }); }

static void on_end_retirement(struct mk_msg *m)
{
	mk_homes_end_retirement(mk_local.tables.homes);
	mk_free(MK_CONTAINER(m, struct request, msg));
}

void mk_node_end_retirement(void) { post_request(on_end_retirement, (struct request){ 0 }); }

void mk_node_release(uint64_t account) { post_request(on_release, (struct request){ .account = account }); }

void mk_node_settled(uint64_t ticket) { post_request(on_settled, (struct request){ .account = ticket }); }

void mk_node_leave(void)
{
	if (mk_node_is_running())
		post_request(on_leave, (struct request){ .flags = mk_node_lease_prepare_leave() });
}

void mk_node_channel_lost(int peer, unsigned worker)
{
	post_request(on_channel_lost, (struct request){ .peer = peer, .worker = worker });
}
