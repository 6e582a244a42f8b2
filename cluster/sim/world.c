/*
 * sim/world.c - see world.h
 *
 * All that happens is an event in a heap. Nothing is freed before the world is, so an event may refer to a
 * closed connection or a dead process.
 */
#include <stdio.h>
#include <stdlib.h>

#include <meerkat/array.h>
#include "base/assert.h"
#include "base/buf.h"
#include "base/list.h"
#include "cluster/sim/world.h"
#include "base/ban.h"

#define MS          INT64_C(1000)
#define RESEND      (200 * MS)         /* TCP's first retransmission timeout, which then doubles */
#define RESEND_SYN  (1000 * MS)
#define UNANSWERED  (3000 * MS)        /* TCP_USER_TIMEOUT                  */
#define WINDOW      65536

struct process {
	struct mk_env env;             /* must be first */
	struct mk_list node;
	struct mk_world *world;
	unsigned host;
	bool is_alive, is_paused, is_listening;
	bool has_missed_wake;          /* while it was paused                   */
	unsigned wakes;                /* only the latest timer counts */
	mk_usec clock;                 /* its offset from the world's clock */
	int64_t ppm;                   /* its drift */
};

/* One end of a connection. */
struct mk_pipe {
	struct mk_list node;
	struct process *owner;         /* NULL: closed                          */
	void *link;
	struct mk_pipe *other;
	unsigned host;
	bool is_connected;
	bool is_accepted;              /* its process has been told of it */
	bool is_unknown;               /* its machine has dropped it, and answers with RST */
	bool is_blackholed;
	bool is_ready, is_waiting;     /* READY is scheduled; a send returned 0 */
	int error;                     /* why it ended                          */
	struct mk_buf in;              /* received, and not read yet */
	struct mk_list in_flight;      /* of struct packet, to the other end    */
	size_t in_flight_n;
	mk_usec resend, due;
};

enum kind { DATA, CONNECTED, REFUSED, FIN, RST };
struct packet { struct mk_list node; enum kind kind; mk_usec sent, due; struct mk_buf bytes; };

enum what { WAKE, READY, DIAL, ARRIVE, UNACKED };
struct event { mk_usec at; uint64_t n; enum what what; void *of; unsigned arg; };

struct mk_world {
	struct mk_dice dice;
	mk_usec now;
	uint64_t events_made, bytes;
	struct event *heap;
	size_t heap_n;
	struct mk_list processes, pipes;
	bool is_off[MK_WORLD_HOSTS];
	uint8_t cuts[MK_WORLD_HOSTS][MK_WORLD_HOSTS];
	mk_usec delay[MK_WORLD_HOSTS][MK_WORLD_HOSTS];
};

/* ---- events ------------------------------------------------------------------ */

static bool is_before(const struct event *a, const struct event *b)
{
	return a->at != b->at ? a->at < b->at : a->n < b->n;
}

static void schedule(struct mk_world *w, mk_usec at, enum what what, void *of, unsigned arg)
{
	struct event e = { at, w->events_made++, what, of, arg };
	size_t k = w->heap_n++;

	MK_GROW(w->heap, w->heap_n);
	for (; k > 0 && is_before(&e, &w->heap[(k - 1) / 2]); k = (k - 1) / 2)
		w->heap[k] = w->heap[(k - 1) / 2];
	w->heap[k] = e;
}

static struct event next_event(struct mk_world *w)
{
	struct event first = w->heap[0], last = w->heap[--w->heap_n];
	size_t k = 0;

	for (;;) {
		size_t child = 2 * k + 1;

		if (child >= w->heap_n)
			break;
		if (child + 1 < w->heap_n && is_before(&w->heap[child + 1], &w->heap[child]))
			child++;
		if (!is_before(&w->heap[child], &last))
			break;
		w->heap[k] = w->heap[child];
		k = child;
	}
	w->heap[k] = last;
	return first;
}

/* Schedules READY after a short random delay, so that the order of callbacks varies. */
static void notify(struct mk_pipe *p)
{
	struct mk_world *w;

	if (p->owner == NULL || p->is_ready)
		return;
	p->is_ready = true;
	w = p->owner->world;
	schedule(w, w->now + mk_dice_in(&w->dice, 1, 100), READY, p, 0);
}

/* ---- the network ------------------------------------------------------------- */

static bool is_blocked(const struct mk_world *w, unsigned from, unsigned to)
{
	return w->cuts[from][to] > 0 || w->is_off[from] || w->is_off[to];
}

static mk_usec latency(struct mk_world *w, unsigned from, unsigned to)
{
	return mk_dice_in(&w->dice, 50, 500) + w->delay[from][to];
}

static struct mk_pipe *pipe_new(struct mk_world *w, struct process *owner, unsigned host)
{
	struct mk_pipe *p = mk_alloc(sizeof(*p));

	p->owner = owner;
	p->host = host;
	mk_list_init(&p->in_flight);
	mk_list_push(&w->pipes, &p->node);
	return p;
}

static void put(struct mk_world *w, struct mk_pipe *from, enum kind kind, const void *bytes, size_t n)
{
	struct packet *k = mk_alloc(sizeof(*k));

	k->kind = kind;
	k->sent = w->now;
	k->due = w->now + latency(w, from->host, from->other->host);
	/* Packets of one connection stay in order. */
	k->due = from->due = k->due > from->due ? k->due : from->due;
	if (n > 0)
		mk_buf_add(&k->bytes, bytes, n);
	from->in_flight_n += n;
	w->bytes += n;
	if (mk_list_empty(&from->in_flight))
		schedule(w, k->due, ARRIVE, from, 0);
	mk_list_push(&from->in_flight, &k->node);
}

static void packet_free(struct mk_pipe *from, struct packet *k)
{
	mk_list_remove(&k->node);
	from->in_flight_n -= k->bytes.n;
	mk_buf_free(&k->bytes);
	mk_free(k);
}

static void drop_in_flight(struct mk_pipe *from)
{
	MK_LIST_EACH(n, &from->in_flight)
		packet_free(from, MK_CONTAINER(n, struct packet, node));
}

/* The machine drops the connection. It tells its own process, but not the other side. */
static void fail(struct mk_pipe *p, int why)
{
	drop_in_flight(p);
	p->is_unknown = true;
	if (p->error == 0)
		p->error = why;
	notify(p);
}

static void deliver(struct mk_world *w, struct mk_pipe *to, struct packet *k)
{
	if (to->is_unknown || (to->owner == NULL && k->kind == DATA)) {
		if (k->kind == DATA || k->kind == CONNECTED)
			put(w, to, RST, NULL, 0);
		return;
	}
	if (k->kind == DATA)
		mk_buf_add(&to->in, k->bytes.p, k->bytes.n);
	else if (k->kind == CONNECTED)
		to->is_connected = true;
	else if (to->error == 0)
		to->error = k->kind == REFUSED ? -MK_ENOENT : -MK_ECLOSED;
	if (k->kind == RST || k->kind == REFUSED)
		to->is_unknown = true;
	notify(to);
}

static void arrive(struct mk_world *w, struct mk_pipe *from)
{
	struct packet *k = mk_list_empty(&from->in_flight) ? NULL :
		MK_CONTAINER(mk_list_first(&from->in_flight), struct packet, node);
	unsigned a = from->host, b = from->other->host;

	if (k == NULL)
		return;                        /* dropped meanwhile                 */
	if (w->now < k->due) {                 /* the event was for a dropped packet */
		schedule(w, k->due, ARRIVE, from, 0);
		return;
	}
	if (is_blocked(w, a, b) || from->is_blackholed) {
		if (w->now - k->sent >= UNANSWERED || from->is_unknown) {
			fail(from, -MK_ETIMEOUT);
			return;
		}
		from->resend = from->resend == 0 ? RESEND : from->resend * 2;
		if (w->now + from->resend > k->sent + UNANSWERED)
			from->resend = k->sent + UNANSWERED - w->now;
		schedule(w, w->now + from->resend, ARRIVE, from, 0);
		return;
	}
	from->resend = 0;
	/* The packet arrives, but its acknowledgement may not. */
	if (is_blocked(w, b, a))
		schedule(w, k->sent + UNANSWERED, UNACKED, from, 0);
	deliver(w, from->other, k);
	packet_free(from, k);
	if (!mk_list_empty(&from->in_flight)) {
		k = MK_CONTAINER(mk_list_first(&from->in_flight), struct packet, node);
		schedule(w, k->due > w->now ? k->due : w->now, ARRIVE, from, 0);
	}
}

static void connect_to(struct mk_world *w, struct mk_pipe *p, unsigned host, unsigned tries)
{
	struct process *listener = NULL;

	if (p->owner == NULL)
		return;
	if (is_blocked(w, p->host, host) || is_blocked(w, host, p->host)) {
		schedule(w, w->now + (RESEND_SYN << tries), DIAL, p, host | (tries + 1) << 16);
		return;
	}
	MK_LIST_EACH(n, &w->processes) {
		struct process *x = MK_CONTAINER(n, struct process, node);

		if (x->host == host && x->is_alive && x->is_listening)
			listener = x;
	}
	p->other = pipe_new(w, listener, host);
	p->other->other = p;
	p->other->is_connected = listener != NULL;
	p->other->is_unknown = listener == NULL;
	put(w, p->other, listener != NULL ? CONNECTED : REFUSED, NULL, 0);
	notify(p->other);
}

/* ---- envs -------------------------------------------------------------------- */

static mk_usec env_now(struct mk_env *e)
{
	struct process *x = (struct process *)e;

	return x->clock + x->world->now + x->world->now * x->ppm / 1000000;
}

static void env_random(struct mk_env *e, void *out, size_t n)
{
	struct process *x = (struct process *)e;
	uint8_t *p = out;

	for (size_t k = 0; k < n; k++)
		p[k] = (uint8_t)mk_dice_u64(&x->world->dice);
}

static void env_wake(struct mk_env *e, mk_usec at)
{
	struct process *x = (struct process *)e;
	mk_usec in = at - env_now(e);

	in = in <= 0 ? 0 : in * 1000000 / (1000000 + x->ppm) + 1;
	schedule(x->world, x->world->now + in, WAKE, x, ++x->wakes);
}

static int env_listen(struct mk_env *e, const char *address)
{
	struct process *x = (struct process *)e;
	char own[16];

	mk_world_address(own, x->host);
	mk_assert(mk_streq(address, own));
	MK_LIST_EACH(n, &x->world->processes) {
		const struct process *other = MK_CONTAINER(n, struct process, node);

		if (other->host == x->host && other->is_alive && other->is_listening)
			return -MK_ECONFLICT;
	}
	x->is_listening = true;
	return 0;
}

static struct mk_pipe *env_dial(struct mk_env *e, const char *address, void *link)
{
	struct process *x = (struct process *)e;
	struct mk_pipe *p = pipe_new(x->world, x, x->host);
	unsigned host = (unsigned)strtoul(address + 1, NULL, 10);

	mk_assert(host < MK_WORLD_HOSTS);
	p->link = link;
	p->is_accepted = true;
	schedule(x->world, x->world->now + latency(x->world, x->host, host), DIAL, p, host);
	return p;
}

static int env_send(struct mk_pipe *p, const void *bytes, size_t n)
{
	struct mk_world *w = p->owner->world;
	size_t used;

	if (p->error < 0 && p->is_unknown)
		return p->error;
	if (!p->is_connected)
		return 0;
	used = p->in_flight_n + p->other->in.n;
	if (used >= WINDOW || mk_dice_is(&w->dice, 2)) {
		p->is_waiting = true;
		if (used < WINDOW)
			notify(p);
		return 0;
	}
	n = n < WINDOW - used ? n : WINDOW - used;
	if (mk_dice_is(&w->dice, 5))
		n = (size_t)mk_dice_in(&w->dice, 1, (int64_t)n);
	put(w, p, DATA, bytes, n);
	return (int)n;
}

static int env_receive(struct mk_pipe *p, void *out, size_t n)
{
	struct mk_world *w = p->owner->world;

	if (p->in.n == 0)
		return p->error;
	n = n < p->in.n ? n : p->in.n;
	if (mk_dice_is(&w->dice, 5))
		n = (size_t)mk_dice_in(&w->dice, 1, (int64_t)n);
	memcpy(out, p->in.p, n);
	memmove(p->in.p, p->in.p + n, p->in.n - n);
	p->in.n -= n;
	if (p->other->is_waiting) {
		p->other->is_waiting = false;
		notify(p->other);
	}
	return (int)n;
}

static void env_close(struct mk_pipe *p)
{
	struct mk_world *w;

	if (p->owner == NULL)
		return;                        /* its machine has closed it already */
	w = p->owner->world;
	p->owner = NULL;
	/* Before it is connected, the other side does not know of it. */
	if (p->other != NULL && !p->is_unknown)
		put(w, p, p->in.n > 0 ? RST : FIN, NULL, 0);
}

/* ---- processes --------------------------------------------------------------- */

static void ready(struct mk_pipe *p)
{
	struct process *x = p->owner;

	if (x == NULL || x->is_paused)
		return;                        /* reported again when it resumes */
	p->is_ready = false;
	if (!p->is_accepted) {
		p->is_accepted = true;
		p->link = x->env.events->accepted(x->env.node, p);
	}
	if (p->owner != NULL)
		x->env.events->ready(x->env.node, p->link);
}

static void wake(struct process *x, unsigned n)
{
	if (!x->is_alive || n != x->wakes)
		return;
	x->has_missed_wake = x->is_paused;
	if (!x->is_paused)
		x->env.events->woken(x->env.node);
}

void mk_world_run(struct mk_world *w, mk_usec until)
{
	while (w->heap_n > 0 && w->heap[0].at <= until) {
		struct event e = next_event(w);
		struct mk_pipe *p = e.of;

		w->now = e.at;
		switch (e.what) {
		case WAKE:
			wake(e.of, e.arg);
			break;
		case READY:
			ready(p);
			break;
		case DIAL:
			connect_to(w, p, e.arg & 0xffff, e.arg >> 16);
			break;
		case ARRIVE:
			arrive(w, p);
			break;
		case UNACKED:
			if (is_blocked(w, p->other->host, p->host) && !p->is_unknown)
				fail(p, -MK_ETIMEOUT);
			break;
		}
	}
	w->now = until;
}

/* The simulator has no authentication. */
static bool env_names(struct mk_pipe *, struct mk_str)
{
	return true;
}

struct mk_env *mk_world_start(struct mk_world *w, unsigned host)
{
	static const struct mk_env_ops ops = { env_now, env_random, env_wake, env_listen, env_dial,
		env_send, env_receive, env_close, env_names };
	struct process *x = mk_alloc(sizeof(*x));

	mk_assert(host < MK_WORLD_HOSTS && !w->is_off[host]);
	x->env.ops = &ops;
	x->world = w;
	x->host = host;
	x->is_alive = true;
	x->clock = mk_dice_in(&w->dice, 0, INT64_C(1) << 45);
	x->ppm = mk_dice_in(&w->dice, -500, 500);
	mk_list_push(&w->processes, &x->node);
	return &x->env;
}

void mk_world_kill(struct mk_env *e)
{
	struct process *x = (struct process *)e;

	x->is_alive = false;
	MK_LIST_EACH(n, &x->world->pipes) {
		struct mk_pipe *p = MK_CONTAINER(n, struct mk_pipe, node);

		if (p->owner == x)
			env_close(p);
	}
}

void mk_world_pause(struct mk_env *e, bool is_paused)
{
	struct process *x = (struct process *)e;
	struct mk_world *w = x->world;

	x->is_paused = is_paused;
	if (is_paused)
		return;
	if (x->has_missed_wake)
		schedule(w, w->now + mk_dice_in(&w->dice, 1, 100), WAKE, x, x->wakes);
	MK_LIST_EACH(n, &w->pipes) {
		struct mk_pipe *p = MK_CONTAINER(n, struct mk_pipe, node);

		if (p->owner == x && p->is_ready) {
			p->is_ready = false;
			notify(p);
		}
	}
}

void mk_world_power(struct mk_world *w, unsigned host, bool is_on)
{
	w->is_off[host] = !is_on;
	MK_LIST_EACH(n, &w->pipes) {
		struct mk_pipe *p = MK_CONTAINER(n, struct mk_pipe, node);

		if (p->host == host) {
			drop_in_flight(p);
			p->owner = NULL;
			p->is_unknown = true;
		}
	}
	MK_LIST_EACH(n, &w->processes) {
		struct process *x = MK_CONTAINER(n, struct process, node);

		if (x->host == host)
			x->is_alive = false;
	}
}

void mk_world_cut(struct mk_world *w, unsigned from, unsigned to, bool is_cut)
{
	w->cuts[from][to] = (uint8_t)(w->cuts[from][to] + (is_cut ? 1 : -1));
}

void mk_world_blackhole(struct mk_world *w, unsigned a, unsigned b)
{
	MK_LIST_EACH(n, &w->pipes) {
		struct mk_pipe *p = MK_CONTAINER(n, struct mk_pipe, node);

		if (p->other != NULL && ((p->host == a && p->other->host == b) ||
		    (p->host == b && p->other->host == a)))
			p->is_blackholed = true;
	}
}

void mk_world_delay(struct mk_world *w, unsigned from, unsigned to, mk_usec more)
{
	w->delay[from][to] = more;
}

/* ---- life cycle ----------------------------------------------------------------- */

struct mk_world *mk_world_new(uint64_t seed)
{
	struct mk_world *w = mk_alloc(sizeof(*w));

	w->dice.seed = seed;
	mk_list_init(&w->processes);
	mk_list_init(&w->pipes);
	return w;
}

void mk_world_free(struct mk_world **w)
{
	if (*w == NULL)
		return;
	MK_LIST_EACH(n, &(*w)->pipes) {
		struct mk_pipe *p = MK_CONTAINER(n, struct mk_pipe, node);

		drop_in_flight(p);
		mk_buf_free(&p->in);
		mk_free(p);
	}
	MK_LIST_EACH(n, &(*w)->processes)
		mk_free(MK_CONTAINER(n, struct process, node));
	mk_free((*w)->heap);
	mk_free(*w);
	*w = NULL;
}

struct mk_dice *mk_world_dice(struct mk_world *w) { return &w->dice; }
mk_usec mk_world_now(const struct mk_world *w) { return w->now; }
uint64_t mk_world_bytes(const struct mk_world *w) { return w->bytes; }

void mk_world_address(char out[16], unsigned host)
{
	snprintf(out, 16, "h%u:5250", host);
}
