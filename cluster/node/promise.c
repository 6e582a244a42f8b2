/*
 * node/promise.c - see promise.h
 *
 * A connection carries one promise. The node that is back sends an offer. A member that wants the promise
 * sends that back as its question, and the node answers with the offer again. So the member knows, by its own
 * clock, a time before the promise was made. The state belongs to the thread that runs the sockets.
 */
#include "cluster/node/promise.h"

#include <endian.h>
#include <stdio.h>
#include <stdlib.h>
#include <meerkat/log.h>
#include "base/thread.h"
#include "cluster/node/lease_row.h"
#include "cluster/node/local.h"
#include "base/ban.h"

#define FIRST_OFFER INT64_C(3000000)   /* most starts are over by then          */
#define INTERVAL    INT64_C(1000000)
#define TIMEOUT     INT64_C(3000000)

/* Numbers are little endian, and the name is padded with NULs. */
struct offer { uint64_t process, takeover_epoch; char name[72]; };
_Static_assert(MK_NODE_NAME_MAX < sizeof ((struct offer *)0)->name, "a name has room");

struct call {
	struct mk_list node;
	struct mk_pipe *pipe;
	bool is_dialled;
	mk_usec since;                 /* by the env's clock                    */
	mk_usec sent_at;               /* the offer or the question; 0: not yet */
	struct offer in;
	size_t in_n;
};

static struct {
	struct mk_env *env;            /* NULL: stopped                         */
	struct mk_pool *names;         /* runs the DNS lookups of env           */
	struct mk_list calls;
	char name[MK_NODE_NAME_MAX + 1];
	struct mk_node_state known;    /* the addresses to dial; none if it has nothing to offer */
	struct mk_lease_memory memory;
	mk_usec promised_at;
} here;

static struct {
	struct mk_peer_auth *auth;
	struct mk_pool *names;
	struct mk_sockets *sockets;
	pthread_t thread;
	bool is_running, is_stopping;
} early;

/* ---- one connection. These return false when it is over. ------------------------------- */

/* It is so short that it goes whole, or not at all. */
static bool send_offer(struct call *c, const struct offer *o)
{
	mk_usec now = mk_now_usec();
	int r = mk_env_send(here.env, c->pipe, o, sizeof *o);

	if (r > 0)
		c->sent_at = now;
	return r >= 0;
}

static bool receive(struct call *c)
{
	int r = mk_env_receive(here.env, c->pipe, (char *)&c->in + c->in_n, sizeof c->in - c->in_n);

	c->in_n += r > 0 ? (size_t)r : 0;
	return r >= 0;
}

static bool may_promise(void)
{
	return here.known.n != 0 && (early.sockets != NULL ||
		(!mk_local.has_served && mk_lease_may_promise(mk_local.lease, &here.memory)));
}

static bool give(struct call *c)
{
	if (!may_promise())
		return false;
	struct offer o = { htole64(here.memory.process), htole64(here.memory.takeover_epoch), "" };

	memcpy(o.name, here.name, sizeof here.name);
	if (c->sent_at == 0)
		return send_offer(c, &o);
	if (c->in_n < sizeof c->in)
		return true;
	if (here.promised_at == 0)
		mk_log(NULL, MK_NOTICE, "this node promises not to take over, so the others can go on", NULL);
	here.promised_at = mk_now_usec();
	if (early.sockets == NULL)
		mk_lease_note_promise(mk_local.lease, here.promised_at);
	send_offer(c, &o);
	return false;
}

static bool take(struct call *c)
{
	const struct mk_lease_memory its = { .process = le64toh(c->in.process),
		.takeover_epoch = le64toh(c->in.takeover_epoch) };

	if (c->in_n < sizeof c->in)
		return true;
	c->in_n = 0;
	c->in.name[MK_NODE_NAME_MAX] = '\0';
	if (!mk_lease_wants_promise(mk_local.lease, c->in.name, &its, mk_now_usec()) ||
	    !mk_env_names(here.env, c->pipe, mk_strz(c->in.name)))
		return false;
	if (c->sent_at == 0)
		return send_offer(c, &c->in);
	mk_lease_take_promise(mk_local.lease, c->in.name, &its, c->sent_at);
	return false;
}

/* ---- events of the env ----------------------------------------------------------------- */

static struct call *call_new(void)
{
	struct call *c = mk_alloc(sizeof *c);

	c->since = mk_env_now(here.env);
	mk_list_push(&here.calls, &c->node);
	return c;
}

static void call_free(struct call *c)
{
	mk_env_close(here.env, c->pipe);
	mk_list_remove(&c->node);
	mk_free(c);
}

static void on_ready(void *, void *call)
{
	struct call *c = call;

	if (!receive(c) || !(c->is_dialled ? give(c) : take(c)))
		call_free(c);
}

static void *on_accepted(void *, struct mk_pipe *pipe)
{
	if (mk_list_empty(&here.calls) && !may_promise())
		mk_env_wake(here.env, mk_env_now(here.env) + TIMEOUT);
	struct call *c = call_new();
	c->pipe = pipe;
	return c;
}

static void on_woken(void *node)
{
	mk_usec now = mk_env_now(here.env);

	(void)node;
	MK_LIST_EACH(n, &here.calls) {
		struct call *c = MK_CONTAINER(n, struct call, node);

		if (now - c->since >= TIMEOUT)
			call_free(c);
	}
	/* A slow resolver must not collect lookups without end. */
	bool is_slow = mk_pool_queued(here.names) != 0;
	for (size_t k = 0; !is_slow && may_promise() && k < here.known.n; k++) {
		struct call *c = call_new();

		c->is_dialled = true;
		c->pipe = mk_env_dial(here.env, here.known.address[k], c);
	}
	if (may_promise() || !mk_list_empty(&here.calls))
		mk_env_wake(here.env, now + INTERVAL);
}

/* ---- start and stop -------------------------------------------------------------------- */

static void attach(struct mk_sockets *s, struct mk_pool *names)
{
	static const struct mk_env_events events = { on_woken, on_accepted, on_ready };

	mk_list_init(&here.calls);
	here.names = names;
	here.env = mk_sockets_env(s, MK_PEER_PROMISE);
	here.env->events = &events;
	if (here.known.n != 0)
		mk_env_wake(here.env, mk_env_now(here.env) + (here.promised_at != 0 ? 0 : FIRST_OFFER));
}

static void *run_early(void *sockets)
{
	while (!early.is_stopping)
		mk_sockets_turn(sockets, mk_sockets_now(sockets) + TIMEOUT);
	return NULL;
}

static void on_stop(struct mk_msg *)
{
	early.is_stopping = true;
}

static void detach(void)
{
	struct mk_msg stop = { .fn = on_stop };

	if (early.is_running) {
		mk_sockets_post(early.sockets, &stop);
		pthread_join(early.thread, NULL);
	}
	while (here.env != NULL && !mk_list_empty(&here.calls))
		call_free(MK_CONTAINER(mk_list_first(&here.calls), struct call, node));
	here.env = NULL;
	if (early.names != NULL)
		mk_pool_free(&early.names);
	if (early.sockets != NULL)
		mk_sockets_drain(early.sockets);
	mk_sockets_free(&early.sockets);
	mk_peer_auth_free(&early.auth);
	early.is_running = early.is_stopping = false;
}

void mk_promises_start_early(const struct mk_config *c)
{
	char *path = mk_node_path(c->data_dir, MK_NODE_STATE);
	struct mk_diag d = { 0 };              /* the node's start meets the same errors, and reports them */

	snprintf(here.name, sizeof here.name, "%s", c->cluster.name);
	mk_lease_row_recall(c->data_dir, &here.memory);
	if (here.memory.process != 0 && !here.memory.has_left &&
	    mk_node_state_read(path, &here.known, &d) == 0 && mk_node_load_auth(c, &d, &early.auth) == 0) {
		early.names = mk_pool_new("promise", 2, NULL, NULL, NULL);
		mk_node_new_sockets(early.auth, early.names, c->cluster.patience, &d, &early.sockets);
	}
	if (early.sockets != NULL) {
		attach(early.sockets, early.names);
		early.is_running = mk_thread_start(&early.thread, "promise", run_early, early.sockets) == 0;
	}
	mk_diag_fini(&d);
	mk_free(path);
}

void mk_promises_start(void)
{
	detach();
	mk_lease_note_promise(mk_local.lease, here.promised_at);
	attach(mk_local.sockets, mk_local.pool);
}

void mk_promises_stop(void)
{
	detach();
	mk_node_state_free(&here.known);
}
