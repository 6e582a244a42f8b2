/*
 * node/dialer.c - dialling and greeting for workers
 *
 * Who dials speaks first, and only once it has the answer. So when the greeting is over, nothing is
 * on its way that the worker would miss. Only members may greet, so the mesh comes first.
 */
#include <meerkat/backoff.h>

#include "base/assert.h"
#include "base/list.h"
#include "cluster/node/dialer.h"
#include "base/ban.h"

#define MS           INT64_C(1000)
#define DIAL_TIMEOUT (1000 * MS)
#define GREET_TIMEOUT (5000 * MS)
#define AGAIN_MIN    (50 * MS)
#define AGAIN_MAX    (2000 * MS)
#define CALM         (10000 * MS)      /* a link that lived so long was a good one */
#define LOOK         (50 * MS)

struct lane {                          /* while it greets                       */
	struct mk_list node;
	struct mk_dialer *lanes;
	struct mk_pipe *pipe;          /* NULL: it is over                      */
	struct want *want;             /* NULL: the other side dialled          */
	int peer;
	unsigned worker;
	bool is_greeted;
	mk_usec since;
	struct mk_buf in, out;
};

struct want {                          /* a link that this node dials           */
	enum { UNWANTED, WANTED, DIALLING, GIVEN } state;
	struct lane *lane;             /* DIALLING                              */
	mk_usec next, again, since;
};

struct mk_dialer {
	struct mk_dialer_conf conf;
	struct want *want[MK_NODES_MAX];       /* of each worker; NULL: never up */
	char name[MK_NODES_MAX][MK_NODE_NAME_MAX + 1];
	uint32_t minor[MK_NODES_MAX];
	struct mk_list greeting;
	struct mk_control in, out;             /* too large for a stack       */
};

static mk_usec now_of(const struct mk_dialer *l) { return mk_env_now(l->conf.env); }

static void dial_later(struct mk_dialer *l, struct want *w)
{
	uint32_t chance;

	mk_env_random(l->conf.env, &chance, sizeof(chance));
	w->again = mk_backoff_next(AGAIN_MIN, AGAIN_MAX, w->again);
	w->next = now_of(l) + w->again / 2 + chance % w->again;
	w->state = WANTED;
	w->lane = NULL;
}

/* It stays in memory until the call from the env is over. */
static void end(struct lane *x)
{
	if (x->pipe != NULL)
		mk_env_close(x->lanes->conf.env, x->pipe);
	x->pipe = NULL;
	if (x->want != NULL)
		dial_later(x->lanes, x->want);
	x->want = NULL;
}

static void free_ended(struct mk_dialer *l)
{
	MK_LIST_EACH(n, &l->greeting) {
		struct lane *x = MK_CONTAINER(n, struct lane, node);

		if (x->pipe != NULL)
			continue;
		mk_list_remove(n);
		mk_buf_free(&x->in);
		mk_buf_free(&x->out);
		mk_free(x);
	}
}

static void flush(struct lane *x)
{
	size_t sent = 0;
	int r;

	while (sent < x->out.n &&
	       (r = mk_env_send(x->lanes->conf.env, x->pipe, x->out.p + sent, x->out.n - sent)) > 0)
		sent += (size_t)r;
	if (sent > 0) {
		memmove(x->out.p, x->out.p + sent, x->out.n - sent);
		x->out.n -= sent;
	}
}

static void hand_over(struct lane *x)
{
	struct mk_dialer *l = x->lanes;

	if (x->out.n > 0 || !l->conf.open(l->conf.arg, x->peer, x->worker, x->want != NULL, x->pipe))
		return;
	x->pipe = NULL;
	if (x->want != NULL) {
		x->want->state = GIVEN;
		x->want->lane = NULL;
		x->want->since = now_of(l);
	}
	x->want = NULL;
}

/* ---- greeting ---------------------------------------------------------------------- */

static bool is_understood(uint32_t min, uint32_t max)
{
	return min <= MK_WIRE_MINOR && max >= MK_WIRE_MINOR_MIN;
}

static void refuse(struct lane *x)
{
	struct mk_dialer *l = x->lanes;

	l->conf.broken(l->conf.arg, x->peer >= 0 ? l->name[x->peer] : "");
	end(x);
}

static void on_hello(struct lane *x)
{
	struct mk_dialer *l = x->lanes;
	const struct mk_control *in = &l->in;
	char name[MK_NODE_NAME_MAX + 1] = "";
	const struct mk_member *m;

	m = mk_members_find(mk_mesh_members(l->conf.mesh), in->who.name);
	memcpy(name, in->who.name.p, in->who.name.n);
	x->peer = l->conf.peer_of(l->conf.arg, name);
	x->worker = in->worker;
	if (in->kind != MK_LINK_CHANNEL || !is_understood(in->minor_min, in->minor_max) ||
	    memcmp(in->cluster, l->conf.cluster, MK_CLUSTER_ID) != 0 ||
	    !mk_env_names(l->conf.env, x->pipe, in->who.name)) {
		refuse(x);
		return;
	}
	/* Who is not yet a member here tries again. */
	if (x->peer < 0 || m == NULL || m->epoch != in->who.epoch || !mk_member_is_visible(m)) {
		end(x);
		return;
	}
	l->out.type = MK_FRAME_HELLO_ACK;
	l->out.refusal = MK_REFUSED_NOT;
	l->out.minor = l->minor[x->peer] = in->minor_max < MK_WIRE_MINOR ? in->minor_max : MK_WIRE_MINOR;
	l->out.who = mk_mesh_self(l->conf.mesh);
	l->out.known_epoch = 0;
	mk_control_write(&x->out, &l->out);
	flush(x);
	x->is_greeted = true;
}

static void on_hello_ack(struct lane *x)
{
	struct mk_dialer *l = x->lanes;

	if (l->in.refusal != MK_REFUSED_NOT || !is_understood(l->in.minor, l->in.minor) ||
	    !mk_str_eqz(l->in.who.name, l->name[x->peer]) ||
	    !mk_env_names(l->conf.env, x->pipe, l->in.who.name)) {
		end(x);
		return;
	}
	l->minor[x->peer] = l->in.minor;
	x->is_greeted = true;
}

uint32_t mk_dialer_minor(const struct mk_dialer *l, int peer) { return l->minor[peer]; }

static void read_greeting(struct lane *x)
{
	struct mk_dialer *l = x->lanes;
	struct mk_frame f;
	int r = mk_frame_read(x->in.p, x->in.n, MK_FRAME_CONTROL_MAX, &f);

	if (r == 0)
		return;
	/* Nobody may go on before the other side has answered. */
	if (r < 0 || (size_t)r != x->in.n || mk_control_read(&f, &l->in) < 0 ||
	    l->in.type != (x->want != NULL ? MK_FRAME_HELLO_ACK : MK_FRAME_HELLO))
		refuse(x);
	else if (x->want != NULL)
		on_hello_ack(x);
	else
		on_hello(x);
}

static void on_ready(void *node, void *link)
{
	struct mk_dialer *l = node;
	struct lane *x = link;
	int r = 0;

	flush(x);
	while (x->pipe != NULL && !x->is_greeted) {
		r = mk_env_receive(l->conf.env, x->pipe, mk_buf_need(&x->in, 4096), 4096);
		if (r <= 0)
			break;
		x->in.n += (size_t)r;
		read_greeting(x);
	}
	if (r < 0)
		end(x);
	if (x->pipe != NULL && x->is_greeted)
		hand_over(x);
	free_ended(l);
}

static struct lane *lane_new(struct mk_dialer *l)
{
	struct lane *x = mk_alloc(sizeof(*x));

	x->lanes = l;
	x->peer = -1;
	x->since = now_of(l);
	mk_list_push(&l->greeting, &x->node);
	return x;
}

static void *on_accepted(void *node, struct mk_pipe *pipe)
{
	struct lane *x = lane_new(node);

	x->pipe = pipe;
	return x;
}

/* ---- dialling ---------------------------------------------------------------------- */

static void dial(struct mk_dialer *l, int peer, unsigned worker)
{
	const char *address = mk_mesh_address(l->conf.mesh, l->name[peer]);
	struct want *w = &l->want[peer][worker];
	struct lane *x;

	if (address == NULL || *address == '\0') {
		dial_later(l, w);
		return;
	}
	x = lane_new(l);
	x->want = w;
	x->peer = peer;
	x->worker = worker;
	w->state = DIALLING;
	w->lane = x;
	x->pipe = mk_env_dial(l->conf.env, address, x);
	l->out.type = MK_FRAME_HELLO;
	memcpy(l->out.cluster, l->conf.cluster, MK_CLUSTER_ID);
	l->out.minor_min = MK_WIRE_MINOR_MIN;
	l->out.minor_max = MK_WIRE_MINOR;
	l->out.who = mk_mesh_self(l->conf.mesh);
	l->out.kind = MK_LINK_CHANNEL;
	l->out.turn = 0;
	l->out.worker = worker;
	mk_control_write(&x->out, &l->out);
}

static void on_woken(void *node)
{
	struct mk_dialer *l = node;
	mk_usec now = now_of(l);

	MK_LIST_EACH(n, &l->greeting) {
		struct lane *x = MK_CONTAINER(n, struct lane, node);

		if (now - x->since >= (x->want != NULL ? DIAL_TIMEOUT : GREET_TIMEOUT))
			end(x);
	}
	free_ended(l);
	for (int peer = 0; peer < MK_NODES_MAX; peer++)
		for (unsigned k = 0; l->want[peer] != NULL && k < l->conf.workers; k++)
			if (l->want[peer][k].state == WANTED && now >= l->want[peer][k].next)
				dial(l, peer, k);
	mk_env_wake(l->conf.env, now + LOOK);
}

void mk_dialer_up(struct mk_dialer *l, int peer, const char *name)
{
	if (l->want[peer] == NULL)
		l->want[peer] = mk_alloc(l->conf.workers * sizeof(*l->want[peer]));
	memset(l->name[peer], 0, sizeof(l->name[peer]));
	memcpy(l->name[peer], name, strlen(name));
	for (unsigned k = 0; k < l->conf.workers; k++)
		l->want[peer][k] = (struct want){ .state = WANTED, .next = now_of(l) };
	mk_env_wake(l->conf.env, now_of(l));
}

void mk_dialer_down(struct mk_dialer *l, int peer)
{
	for (unsigned k = 0; l->want[peer] != NULL && k < l->conf.workers; k++) {
		struct want *w = &l->want[peer][k];

		if (w->lane != NULL)
			end(w->lane);
		w->state = UNWANTED;
	}
}

void mk_dialer_lost(struct mk_dialer *l, int peer, unsigned worker)
{
	struct want *w;

	mk_assert(peer >= 0 && peer < MK_NODES_MAX && worker < l->conf.workers);
	w = l->want[peer] != NULL ? &l->want[peer][worker] : NULL;
	if (w == NULL || w->state != GIVEN)
		return;
	if (now_of(l) - w->since >= CALM)
		w->again = 0;
	dial_later(l, w);
}

/* ---- the whole --------------------------------------------------------------------- */

struct mk_dialer *mk_dialer_new(const struct mk_dialer_conf *c)
{
	static const struct mk_env_events events = { on_woken, on_accepted, on_ready };
	struct mk_dialer *l = mk_alloc(sizeof(*l));

	l->conf = *c;
	mk_list_init(&l->greeting);
	c->env->events = &events;
	c->env->node = l;
	mk_env_wake(c->env, now_of(l));
	return l;
}

void mk_dialer_free(struct mk_dialer **out)
{
	struct mk_dialer *l = *out;

	if (l == NULL)
		return;
	MK_LIST_EACH(n, &l->greeting)
		end(MK_CONTAINER(n, struct lane, node));
	free_ended(l);
	for (int peer = 0; peer < MK_NODES_MAX; peer++)
		mk_free(l->want[peer]);
	mk_free(l);
	*out = NULL;
}
