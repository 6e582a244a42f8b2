/*
 * node/dialer.c - see dialer.h
 *
 * The dialling side sends HELLO, and nothing more until it has the answer. So after the handshake no data is
 * buffered here that the worker would miss. Only members of the mesh are accepted.
 */
#include <meerkat/backoff.h>

#include "base/assert.h"
#include "base/list.h"
#include "cluster/node/dialer.h"
#include "base/ban.h"

#define MS           INT64_C(1000)
#define DIAL_TIMEOUT (1000 * MS)
#define HELLO_TIMEOUT (5000 * MS)
#define RETRY_MIN    (50 * MS)
#define RETRY_MAX    (2000 * MS)
#define STABLE_TIME         (10000 * MS) /* a link that lasted this long resets the backoff */
#define DIALS_MAX     4                /* in progress to one peer */
#define TICK         (50 * MS)

struct handshake {                     /* a link until it is handed over */
	struct mk_list node;
	struct mk_dialer *dialer;
	struct mk_pipe *pipe;          /* NULL: it has ended */
	struct slot *slot;             /* NULL: the other side dialled          */
	int peer;
	unsigned worker;
	bool is_done;
	mk_usec since;
	struct mk_buf in, out;
};

struct slot {                          /* an outgoing link of one worker */
	enum { UNWANTED, WANTED, DIALLING, HANDED_OVER } state;
	struct handshake *handshake;   /* while DIALLING */
	mk_usec next, backoff, since;
};

struct mk_dialer {
	struct mk_dialer_conf conf;
	struct slot *slot[MK_NODES_MAX];       /* by peer and worker; NULL: the peer was never up */
	char name[MK_NODES_MAX][MK_NODE_NAME_MAX + 1];
	uint32_t minor[MK_NODES_MAX];
	struct mk_list handshakes;
	struct mk_control in, out;             /* too large for the stack */
};

static mk_usec now_of(const struct mk_dialer *l) { return mk_env_now(l->conf.env); }

static void dial_later(struct mk_dialer *l, struct slot *w)
{
	uint32_t jitter;

	mk_env_random(l->conf.env, &jitter, sizeof(jitter));
	w->backoff = mk_backoff_next(RETRY_MIN, RETRY_MAX, w->backoff);
	w->next = now_of(l) + w->backoff / 2 + jitter % w->backoff;
	w->state = WANTED;
	w->handshake = NULL;
}

/* x is freed later, when the env's callback returns. */
static void end(struct handshake *x)
{
	if (x->pipe != NULL)
		mk_env_close(x->dialer->conf.env, x->pipe);
	x->pipe = NULL;
	if (x->slot != NULL)
		dial_later(x->dialer, x->slot);
	x->slot = NULL;
}

static void free_ended(struct mk_dialer *l)
{
	MK_LIST_EACH(n, &l->handshakes) {
		struct handshake *x = MK_CONTAINER(n, struct handshake, node);

		if (x->pipe != NULL)
			continue;
		mk_list_remove(n);
		mk_buf_free(&x->in);
		mk_buf_free(&x->out);
		mk_free(x);
	}
}

static void flush(struct handshake *x)
{
	size_t sent = 0;
	int r;

	while (sent < x->out.n &&
	       (r = mk_env_send(x->dialer->conf.env, x->pipe, x->out.p + sent, x->out.n - sent)) > 0)
		sent += (size_t)r;
	if (sent > 0) {
		memmove(x->out.p, x->out.p + sent, x->out.n - sent);
		x->out.n -= sent;
	}
}

static void hand_over(struct handshake *x)
{
	struct mk_dialer *l = x->dialer;

	if (x->out.n > 0 || !l->conf.open(l->conf.arg, x->peer, x->worker, x->slot != NULL, x->pipe))
		return;
	x->pipe = NULL;
	if (x->slot != NULL) {
		x->slot->state = HANDED_OVER;
		x->slot->handshake = NULL;
		x->slot->since = now_of(l);
		/* Another worker may be waiting for its dial. */
		mk_env_wake(l->conf.env, now_of(l));
	}
	x->slot = NULL;
}

/* ---- the handshake -------------------------------------------------------------- */

static bool is_understood(uint32_t min, uint32_t max)
{
	return min <= MK_WIRE_MINOR && max >= MK_WIRE_MINOR_MIN;
}

static void refuse(struct handshake *x)
{
	struct mk_dialer *l = x->dialer;

	l->conf.broken(l->conf.arg, x->peer >= 0 ? l->name[x->peer] : "");
	end(x);
}

static void on_hello(struct handshake *x)
{
	struct mk_dialer *l = x->dialer;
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
	/* The mesh has not accepted this process yet. It will dial again. */
	if (x->peer < 0 || m == NULL || m->epoch != in->who.epoch || !mk_member_is_visible(m) ||
	    !mk_mesh_admits(l->conf.mesh, name, in->who.epoch)) {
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
	x->is_done = true;
}

static void on_hello_ack(struct handshake *x)
{
	struct mk_dialer *l = x->dialer;

	if (l->in.refusal != MK_REFUSED_NOT || !is_understood(l->in.minor, l->in.minor) ||
	    !mk_str_eqz(l->in.who.name, l->name[x->peer]) ||
	    !mk_mesh_admits(l->conf.mesh, l->name[x->peer], l->in.who.epoch) ||
	    !mk_env_names(l->conf.env, x->pipe, l->in.who.name)) {
		end(x);
		return;
	}
	l->minor[x->peer] = l->in.minor;
	x->is_done = true;
}

uint32_t mk_dialer_minor(const struct mk_dialer *l, int peer) { return l->minor[peer]; }

static void read_hello(struct handshake *x)
{
	struct mk_dialer *l = x->dialer;
	struct mk_frame f;
	int r = mk_frame_read(x->in.p, x->in.n, MK_FRAME_CONTROL_MAX, &f);

	if (r == 0)
		return;
	/* Nothing may follow the first frame before the handshake is complete. */
	if (r < 0 || (size_t)r != x->in.n || mk_control_read(&f, &l->in) < 0 ||
	    l->in.type != (x->slot != NULL ? MK_FRAME_HELLO_ACK : MK_FRAME_HELLO))
		refuse(x);
	else if (x->slot != NULL)
		on_hello_ack(x);
	else
		on_hello(x);
}

static void on_ready(void *node, void *link)
{
	struct mk_dialer *l = node;
	struct handshake *x = link;
	int r = 0;

	flush(x);
	while (x->pipe != NULL && !x->is_done) {
		r = mk_env_receive(l->conf.env, x->pipe, mk_buf_need(&x->in, 4096), 4096);
		if (r <= 0)
			break;
		x->in.n += (size_t)r;
		read_hello(x);
	}
	if (r < 0)
		end(x);
	if (x->pipe != NULL && x->is_done)
		hand_over(x);
	free_ended(l);
}

static struct handshake *handshake_new(struct mk_dialer *l)
{
	struct handshake *x = mk_alloc(sizeof(*x));

	x->dialer = l;
	x->peer = -1;
	x->since = now_of(l);
	mk_list_push(&l->handshakes, &x->node);
	return x;
}

static void *on_accepted(void *node, struct mk_pipe *pipe)
{
	struct handshake *x = handshake_new(node);

	x->pipe = pipe;
	mk_env_wake(x->dialer->conf.env, now_of(x->dialer));
	return x;
}

/* ---- dialling ---------------------------------------------------------------------- */

static void dial(struct mk_dialer *l, int peer, unsigned worker)
{
	const char *address = mk_mesh_address(l->conf.mesh, l->name[peer]);
	struct slot *w = &l->slot[peer][worker];
	struct handshake *x;

	if (address == NULL || *address == '\0') {
		dial_later(l, w);
		return;
	}
	x = handshake_new(l);
	x->slot = w;
	x->peer = peer;
	x->worker = worker;
	w->state = DIALLING;
	w->handshake = x;
	x->pipe = mk_env_dial(l->conf.env, address, x);
	l->out.type = MK_FRAME_HELLO;
	memcpy(l->out.cluster, l->conf.cluster, MK_CLUSTER_ID);
	l->out.minor_min = MK_WIRE_MINOR_MIN;
	l->out.minor_max = MK_WIRE_MINOR;
	l->out.who = mk_mesh_self(l->conf.mesh);
	l->out.kind = MK_LINK_CHANNEL;
	l->out.serial = 0;
	l->out.worker = worker;
	mk_control_write(&x->out, &l->out);
}

/*
 * A joining node has a TLS handshake for each worker of each peer. If all ran at once they would take longer
 * than DIAL_TIMEOUT together, and start over without end.
 */
static void dial_due(struct mk_dialer *l, int peer, mk_usec now)
{
	const struct slot *slots = l->slot[peer];
	unsigned dials = 0;

	for (unsigned k = 0; k < l->conf.workers; k++)
		dials += slots[k].state == DIALLING;
	for (unsigned k = 0; k < l->conf.workers && dials < DIALS_MAX; k++) {
		if (slots[k].state != WANTED || now < slots[k].next)
			continue;
		dial(l, peer, k);
		dials++;
	}
}

static bool is_idle(const struct mk_dialer *l)
{
	for (int peer = 0; peer < MK_NODES_MAX; peer++)
		for (unsigned k = 0; l->slot[peer] != NULL && k < l->conf.workers; k++)
			if (l->slot[peer][k].state == WANTED)
				return false;
	return mk_list_empty(&l->handshakes);
}

static void on_woken(void *node)
{
	struct mk_dialer *l = node;
	mk_usec now = now_of(l);

	MK_LIST_EACH(n, &l->handshakes) {
		struct handshake *x = MK_CONTAINER(n, struct handshake, node);

		if (now - x->since >= (x->slot != NULL ? DIAL_TIMEOUT : HELLO_TIMEOUT))
			end(x);
	}
	free_ended(l);
	for (int peer = 0; peer < MK_NODES_MAX; peer++)
		if (l->slot[peer] != NULL)
			dial_due(l, peer, now);
	mk_env_wake(l->conf.env, now + (is_idle(l) ? HELLO_TIMEOUT : TICK));
}

void mk_dialer_up(struct mk_dialer *l, int peer, const char *name)
{
	if (l->slot[peer] == NULL)
		l->slot[peer] = mk_alloc(l->conf.workers * sizeof(*l->slot[peer]));
	memset(l->name[peer], 0, sizeof(l->name[peer]));
	memcpy(l->name[peer], name, strlen(name));
	for (unsigned k = 0; k < l->conf.workers; k++)
		l->slot[peer][k] = (struct slot){ .state = WANTED, .next = now_of(l) };
	mk_env_wake(l->conf.env, now_of(l));
}

void mk_dialer_down(struct mk_dialer *l, int peer)
{
	for (unsigned k = 0; l->slot[peer] != NULL && k < l->conf.workers; k++) {
		struct slot *w = &l->slot[peer][k];

		if (w->handshake != NULL)
			end(w->handshake);
		w->state = UNWANTED;
	}
}

void mk_dialer_lost(struct mk_dialer *l, int peer, unsigned worker)
{
	struct slot *w;

	mk_assert(peer >= 0 && peer < MK_NODES_MAX && worker < l->conf.workers);
	w = l->slot[peer] != NULL ? &l->slot[peer][worker] : NULL;
	if (w == NULL || w->state != HANDED_OVER)
		return;
	if (now_of(l) - w->since >= STABLE_TIME)
		w->backoff = 0;
	dial_later(l, w);
	mk_env_wake(l->conf.env, now_of(l));
}

/* ---- life cycle ----------------------------------------------------------------- */

struct mk_dialer *mk_dialer_new(const struct mk_dialer_conf *c)
{
	static const struct mk_env_events events = { on_woken, on_accepted, on_ready };
	struct mk_dialer *l = mk_alloc(sizeof(*l));

	l->conf = *c;
	mk_list_init(&l->handshakes);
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
	MK_LIST_EACH(n, &l->handshakes)
		end(MK_CONTAINER(n, struct handshake, node));
	free_ended(l);
	for (int peer = 0; peer < MK_NODES_MAX; peer++)
		mk_free(l->slot[peer]);
	mk_free(l);
	*out = NULL;
}
