/*
 * channel/channel.c - see channel.h
 *
 * A worker has a mouth for each peer, and an ear for each worker of a peer that speaks to it. Both
 * outlive links, and end with the peer's process.
 *
 * Frames of an ear's owner count from 1. The answer is a frame ACK on the same link: up to which
 * number all has arrived (and is in the journal, where that was promised), and up to which number
 * all that is awaited is done. If frames were passed on to a third node and have not arrived there, a frame
 * PASSING before it names the first of them.
 */
#include "cluster/channel/channel.h"

#include <sys/socket.h>

#include "cluster/channel/order.h"
#include "cluster/wire/control.h"
#include "cluster/wire/field.h"
#include "loop/worker.h"
#include "net/conn.h"
#include "store/journal.h"
#include "tls/tls.h"
#include "base/ban.h"

#define BODY_MAX  (1u << 30)           /* a stanza of any limit, and its head   */
#define QUEUE_MAX (64u << 20)          /* bytes that wait for one peer          */
#define LINK_WAIT 10000                /* ms without a link, while something waits */
#define KEEP_AGAIN 100                 /* ms until the journal is tried again   */
#define SEQ_GAP   (1u << 24)           /* a process may still say frames after it has handed over */
#define LAST_WORDS 100                 /* ms to read what a lost node had taken, and said */

struct said {
	struct mk_list node;
	uint64_t seq;
	void *keeper;
	struct mk_trip *trip;          /* or NULL; gone when seq is taken       */
	bool is_awaited;
	size_t n;
	char frame[];
};

struct link {
	struct mk_conn conn;
	struct mk_buf in;              /* the beginning of a frame              */
	struct mouth *mouth;           /* one of both                           */
	struct ear *ear;
	bool has_begun;                /* of an ear: BEGIN has come             */
	uint64_t seq;                  /* and this frame after it               */
};

struct mouth {
	int peer;
	uint64_t life;                 /* its numbers begin anew with another one */
	struct link *link;             /* NULL: it is being dialled             */
	struct mk_list said;           /* not taken yet                         */
	size_t bytes;
	uint64_t seq;
	struct mk_wtimer patience;
	bool is_lost;                  /* the node is, but its last words may still be in link */
	bool is_inherited;             /* and has had no link since             */
	struct mk_trips trips;
	struct mk_trips unfinished;    /* of a lost one: awaited, so it may come back */
	bool has_unfinished;
	uint64_t taken, passing[MK_ORDER_HOPS];        /* as the peer has told  */
};

struct unkept {
	struct mk_list node;
	uint64_t seq;
	struct mk_stanza *stanza;
	int64_t position;              /* in the journal; < 0: not yet          */
};

struct ear {
	struct ear *next;
	int peer;
	unsigned worker;               /* of the peer                           */
	struct link *link;
	uint64_t life;                 /* of the mouth                          */
	uint64_t seq, acked, done;     /* heard, and told                       */
	int64_t position;              /* in the journal, of what was heard     */
	uint64_t syncing;              /* number that waits for it; 0 = none    */
	uint64_t synced;
	struct mk_list unkept;         /* what the journal had no room for, until it is on disk */
	struct mk_wtimer again, last;          /* last: the node is lost, and it ends soon */
	struct mk_task ack, sync;
	struct mk_commits commits;
	struct mk_passing passing;
	uint64_t told_passing[MK_ORDER_HOPS];
};

static struct mk_channel_ops ops;
/* Workers that have not given back yet what they said to lost nodes; how often each was lost, and
 * for how many of these times this worker has done so. */
static _Atomic uint32_t losing, losses[MK_NODES_MAX];
static _Thread_local uint32_t given_back[MK_NODES_MAX];
static _Thread_local struct mouth *mouths[MK_NODES_MAX];
static _Thread_local struct ear *ears;
static _Thread_local struct ear *hearing;      /* whose frame is being handled  */

void mk_channels_init(const struct mk_channel_ops *o) { ops = *o; }

/* ---- links --------------------------------------------------------------------- */

static void link_done(struct mk_conn *c)
{
	struct link *l = MK_CONTAINER(c, struct link, conn);

	mk_buf_free(&l->in);
	mk_free(l);
}

static void link_end(struct link *l)
{
	if (l->mouth != NULL)
		l->mouth->link = NULL;
	if (l->ear != NULL)
		l->ear->link = NULL;
	l->mouth = NULL;
	l->ear = NULL;
	mk_conn_close(&l->conn, 0, link_done);
}

/* ---- speaking ------------------------------------------------------------------ */

static void said_free(struct mouth *m, struct said *s)
{
	mk_list_remove(&s->node);
	m->bytes -= s->n;
	mk_free(s);
}

void mk_channel_going_down(int peer)
{
	atomic_fetch_add(&losing, mk_worker_count);
	atomic_fetch_add(&losses[peer], 1);
}

bool mk_channels_are_rerouting(void) { return atomic_load_explicit(&losing, memory_order_relaxed) != 0; }

static void loss_is_over(int peer)
{
	given_back[peer]++;
	atomic_fetch_sub(&losing, 1);
}

/* What is said now comes back soon. If the node only stands still, it must not hear it, too. */
static bool is_given_up(int peer)
{
	return mk_channels_are_rerouting() && given_back[peer] != atomic_load(&losses[peer]);
}

static void note_unfinished(struct mouth *m)
{
	m->has_unfinished = true;
	MK_LIST_EACH(n, &m->said) {
		const struct said *s = MK_CONTAINER(n, struct said, node);

		if (s->is_awaited)
			mk_trips_keep(&m->unfinished, m->peer, s->keeper);
	}
}

struct mk_away *mk_channel_wait(uint64_t entity, unsigned hops, int peer)
{
	for (int k = 0; MK_UNLIKELY(mk_channels_are_rerouting()) && k < MK_NODES_MAX; k++)
		if (mouths[k] != NULL && !mouths[k]->has_unfinished && is_given_up(k))
			note_unfinished(mouths[k]);
	return mk_order_wait(entity, hops, peer);
}

/* What the kernel still has would arrive when the network is back, behind later stanzas on other ways. */
static void link_abort(struct link *l)
{
	const struct linger at_once = { .l_onoff = 1 };

	setsockopt(l->conn.watch.fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
	link_end(l);
}

/* Whatever was said finds another way. It may come back here, if the peer is there again. */
static void give_back(struct mouth *m)
{
	struct mk_list *n, lost;
	struct mk_trips trips;
	uint64_t taken = m->taken;
	bool is_cut = m->is_inherited;

	if (m->is_lost)
		loss_is_over(m->peer);
	mk_wtimer_stop(&m->patience);
	if (m->link != NULL)
		link_abort(m->link);
	mk_list_init(&lost);
	mk_list_move(&lost, &m->said);
	mk_trips_init(&trips);
	mk_trips_lost(&m->trips, &trips);
	mk_trips_lost(&m->unfinished, &trips);
	memset(m->passing, 0, sizeof m->passing);
	m->bytes = 0;
	m->seq = m->taken = 0;
	m->life++;
	m->is_lost = m->has_unfinished = m->is_inherited = false;
	while ((n = mk_list_pop(&lost)) != NULL) {
		struct said *s = MK_CONTAINER(n, struct said, node);

		if (s->keeper != NULL)
			mk_trip_again(s->seq > taken ? s->trip : NULL, ops.lost, s->keeper);
		is_cut |= s->keeper == NULL;
		mk_free(s);
	}
	mk_trips_end(&trips);
	if (is_cut)
		ops.cut(m->peer);
}

static void too_long(struct mk_wtimer *t)
{
	struct mouth *m = MK_CONTAINER(t, struct mouth, patience);

	if (m->link == NULL || m->is_lost)
		give_back(m);
}

/* There is no link: another one may come soon. */
static void be_patient(struct mouth *m)
{
	if ((!mk_list_empty(&m->said) || m->is_inherited) && !mk_wtimer_is_running(&m->patience))
		mk_wtimer_start(&m->patience, LINK_WAIT, too_long);
}

static void ear_drop(struct ear *e);

static void link_break(struct link *l)
{
	struct mouth *m = l->mouth;
	struct ear *e = l->ear;

	link_end(l);
	if (e != NULL && mk_wtimer_is_running(&e->last))
		ear_drop(e);
	if (m == NULL)
		return;
	if (m->is_lost) {
		give_back(m);
		return;
	}
	be_patient(m);
	ops.broken(m->peer, mk_self->index);
}

static void on_closed(struct mk_conn *c, enum mk_conn_close why)
{
	struct link *l = MK_CONTAINER(c, struct link, conn);

	(void)why;
	mk_conn_hear_out(c);
	if (l->mouth != NULL || l->ear != NULL)
		link_break(l);
}

static struct mouth *mouth_of(int peer)
{
	struct mouth *m = mouths[peer];

	if (m == NULL) {
		m = mouths[peer] = mk_alloc(sizeof *m);
		m->peer = peer;
		m->life = (uint64_t)mk_now_usec();
		mk_list_init(&m->said);
		mk_trips_init(&m->trips);
		mk_trips_init(&m->unfinished);
	}
	return m;
}

bool mk_channel_is_full(int peer) { return mouth_of(peer)->bytes > QUEUE_MAX; }

/* For a frame of n bytes. */
static struct said *said_add(struct mouth *m, uint64_t seq, size_t n)
{
	struct said *s = mk_alloc(sizeof *s + n);

	s->seq = seq;
	s->n = n;
	mk_list_push(&m->said, &s->node);
	m->bytes += n;
	return s;
}

void mk_channel_send(int peer, uint8_t type, struct mk_str body, void *keeper, bool is_awaited)
{
	struct mouth *m = mouth_of(peer);
	struct said *s = said_add(m, ++m->seq, MK_FRAME_HEAD + body.n);

	s->keeper = keeper;
	s->is_awaited = is_awaited;
	mk_frame_head(s->frame, &(struct mk_frame){ .type = type, .seq = m->seq, .body = body });
	memcpy(s->frame + MK_FRAME_HEAD, body.p, body.n);
	if (m->link == NULL)
		be_patient(m);
	else if (MK_LIKELY(!is_given_up(peer)))
		mk_conn_send(&m->link->conn, s->frame, s->n);
}

void mk_channel_track(int peer, const struct mk_parcel *p)
{
	struct mouth *m = mouths[peer];

	MK_CONTAINER(m->said.prev, struct said, node)->trip = mk_trips_add(&m->trips, peer, m->seq, p);
}

static bool on_passing(struct mouth *m, const struct mk_frame *f)
{
	struct mk_fields b = mk_fields_of(f->body);
	uint64_t first[MK_ORDER_HOPS];

	for (int k = 0; k < MK_ORDER_HOPS; k++)
		first[k] = mk_field_int(&b, UINT64_MAX);
	if (mk_fields_end(&b) < 0)
		return false;
	memcpy(m->passing, first, sizeof first);
	return true;
}

static bool on_ack(struct mouth *m, const struct mk_frame *f)
{
	struct mk_fields b = mk_fields_of(f->body);
	uint64_t taken = mk_field_int(&b, UINT64_MAX), done = mk_field_int(&b, UINT64_MAX);

	if (mk_fields_end(&b) < 0 || taken > m->seq)
		return false;
	if (taken > m->taken)
		m->taken = taken;
	MK_LIST_EACH(n, &m->said) {
		struct said *s = MK_CONTAINER(n, struct said, node);
		void *keeper = s->keeper;

		if (s->seq > taken)
			break;
		if (s->is_awaited && s->seq > done)
			continue;
		said_free(m, s);
		if (keeper != NULL)
			ops.acked(keeper);
	}
	mk_trips_arrived(&m->trips, m->taken, m->passing);
	return true;
}

static void hear_answers(struct mk_worker *w, void *arg)
{
	bool holds = mk_order_holds(NULL);

	(void)w;
	for (int k = 0; k < MK_NODES_MAX; k++) {
		const struct mouth *m = mouths[k];

		if (m == NULL || (mk_list_empty(&m->said) && !holds))
			continue;
		if (m->link != NULL)
			mk_conn_read(&m->link->conn);
		*(bool *)arg &= mk_list_empty(&m->said);
	}
	for (const struct ear *e = ears; e != NULL; e = e->next)
		*(bool *)arg &= mk_list_empty(&e->unkept);
	/* What waited may have been said just now. */
	*(bool *)arg &= !holds;
}

bool mk_channels_are_at_rest(void)
{
	bool is_at_rest = true;

	mk_workers_call(hear_answers, &is_at_rest);
	return is_at_rest;
}

/* ---- hearing ------------------------------------------------------------------- */

static struct ear *ear_of(int peer, unsigned worker)
{
	for (struct ear *e = ears; e != NULL; e = e->next)
		if (e->peer == peer && e->worker == worker)
			return e;
	return NULL;
}

/* If it is not what the other side knows. */
static void add_passing(struct ear *e, struct mk_buf *b)
{
	bool is_new = e->acked == UINT64_MAX;
	size_t at;

	for (unsigned k = 0; k < MK_ORDER_HOPS; k++) {
		uint64_t first = mk_passing_first(&e->passing, k);

		is_new |= first != e->told_passing[k];
		e->told_passing[k] = first;
	}
	if (!is_new)
		return;
	at = mk_frame_begin(b, &(struct mk_frame){ .type = MK_FRAME_FORWARDED });
	for (int k = 0; k < MK_ORDER_HOPS; k++)
		mk_field_add_int(b, e->told_passing[k]);
	mk_frame_end(b, at);
}

static void say_ack(struct mk_task *t)
{
	struct ear *e = MK_CONTAINER(t, struct ear, ack);
	uint64_t taken = e->seq, done;
	struct mk_buf *b = &mk_self->scratch;
	size_t at;

	if (e->position > mk_journal_synced(MK_DURABLE_WAL)) {
		taken = e->synced;
		if (e->syncing == 0) {
			e->syncing = e->seq;
			mk_journal_wait(e->position, &e->sync);
		}
	}
	/* Numbers wrap in there; no more than a few thousand are under way. */
	done = e->seq - (uint32_t)((uint32_t)e->seq - mk_commits_reached(&e->commits, (uint32_t)e->seq));
	if (done < e->seq)
		mk_commits_wait(&e->commits);
	if (!mk_list_empty(&e->unkept)) {
		const struct unkept *first = MK_CONTAINER(mk_list_first(&e->unkept), struct unkept, node);

		if (first->seq <= taken)
			taken = first->seq - 1;
	}
	if (e->link == NULL || !e->link->has_begun)
		return;
	mk_buf_clear(b);
	add_passing(e, b);
	if (b->n == 0 && taken == e->acked && done == e->done)
		return;
	e->acked = taken;
	e->done = done;
	at = mk_frame_begin(b, &(struct mk_frame){ .type = MK_FRAME_ACK });
	mk_field_add_int(b, taken);
	mk_field_add_int(b, done);
	mk_frame_end(b, at);
	mk_conn_send(&e->link->conn, b->p, b->n);
}

static void is_synced(struct mk_task *t)
{
	struct ear *e = MK_CONTAINER(t, struct ear, sync);

	e->synced = e->syncing;
	e->syncing = 0;
	mk_worker_at_turn_end(&e->ack);
}

static void is_done(struct mk_commits *c)
{
	mk_worker_at_turn_end(&MK_CONTAINER(c, struct ear, commits)->ack);
}

void mk_channel_await(struct mk_stanza *s)
{
	struct mk_stanza *original = mk_stanza_ref(mk_stanza_ticket(s));

	original->awaiter = (uint16_t)(mk_self->index + 1);
	mk_commits_add(&hearing->commits, (uint32_t)hearing->seq, original);
	mk_stanza_ticket_done(original);
	mk_stanza_unref(&original);
}

static void unkept_end(struct unkept *u)
{
	mk_list_remove(&u->node);
	mk_stanza_unref(&u->stanza);
	mk_free(u);
}

static int64_t keep(struct ear *e, struct mk_stanza *s)
{
	int64_t position = mk_journal_write(s);

	if (position > e->position)
		e->position = position;
	return position;
}

/* Or nobody needs it any more. What came after it may be on disk long before. */
static bool is_kept(struct ear *e, struct unkept *u)
{
	if (atomic_load(&u->stanza->refs) == 1)
		return true;
	if (u->position < 0)
		u->position = keep(e, u->stanza);
	return u->position >= 0 && u->position <= mk_journal_synced(MK_DURABLE_WAL);
}

static void keep_again(struct mk_wtimer *t)
{
	struct ear *e = MK_CONTAINER(t, struct ear, again);

	MK_LIST_EACH(n, &e->unkept) {
		struct unkept *u = MK_CONTAINER(n, struct unkept, node);

		if (is_kept(e, u))
			unkept_end(u);
		else if (u->position < 0)
			break;
	}
	if (!mk_list_empty(&e->unkept))
		mk_wtimer_start(t, KEEP_AGAIN, keep_again);
	mk_worker_at_turn_end(&e->ack);
}

void mk_channel_journal(struct mk_stanza *s)
{
	struct ear *e = hearing;
	struct unkept *u;

	if (!mk_journal_is_open() || keep(e, s) >= 0)
		return;
	u = mk_alloc(sizeof *u);
	u->seq = e->seq;
	u->stanza = mk_stanza_ref(s);
	u->position = -1;
	mk_list_push(&e->unkept, &u->node);
	if (!mk_wtimer_is_running(&e->again))
		mk_wtimer_start(&e->again, KEEP_AGAIN, keep_again);
}

static void forget_unkept(struct ear *e)
{
	mk_wtimer_stop(&e->again);
	while (!mk_list_empty(&e->unkept))
		unkept_end(MK_CONTAINER(mk_list_first(&e->unkept), struct unkept, node));
}

/* The other side goes on, or begins anew: then it took us for lost. */
static bool begin(struct ear *e, const struct mk_frame *f)
{
	struct mk_fields b = mk_fields_of(f->body);
	uint64_t life = mk_field_int(&b, UINT64_MAX);

	if (mk_fields_end(&b) < 0 || e->link->has_begun)
		return false;
	e->link->has_begun = true;
	if (life != e->life) {
		if (e->life != 0)
			ops.cut(e->peer);
		mk_commits_end(&e->commits);
		forget_unkept(e);
		mk_passing_end(&e->passing);
		mk_journal_unwait(&e->sync);
		e->seq = e->synced = e->syncing = 0;
		e->life = life;
	}
	e->acked = UINT64_MAX;
	mk_worker_at_turn_end(&e->ack);
	return true;
}

/* False: no node sends it. */
static bool on_frame(struct link *l, const struct mk_frame *f)
{
	struct ear *e = l->ear;
	bool is_good;

	if (l->mouth != NULL && f->type == MK_FRAME_FORWARDED)
		return on_passing(l->mouth, f);
	if (l->mouth != NULL)
		return f->type == MK_FRAME_ACK ? on_ack(l->mouth, f) : !(f->flags & MK_FRAME_CRITICAL);
	if (f->type == MK_FRAME_BEGIN)
		return begin(e, f);
	if (!l->has_begun || f->seq <= l->seq)
		return false;
	l->seq = f->seq;
	/* Repeated, as the link before this one broke. So a bad frame ends one link only. */
	if (f->seq <= e->seq)
		return true;
	e->seq = f->seq;
	hearing = e;
	mk_order_hears(&e->passing, f->seq);
	is_good = ops.received(e->peer, f);
	mk_order_hears(NULL, 0);
	hearing = NULL;
	mk_worker_at_turn_end(&e->ack);
	return is_good;
}

static void on_data(struct mk_conn *c, const char *p, size_t n)
{
	struct link *l = MK_CONTAINER(c, struct link, conn);
	size_t used = 0;
	struct mk_frame f;
	int r = 0;

	if (l->in.n > 0) {
		mk_buf_add(&l->in, p, n);
		p = l->in.p;
		n = l->in.n;
	}
	while ((l->mouth != NULL || l->ear != NULL) &&
	       (r = mk_frame_read(p + used, n - used, BODY_MAX, &f)) > 0) {
		used += (size_t)r;
		if (!on_frame(l, &f)) {
			r = -MK_EINVAL;
			break;
		}
	}
	if (l->mouth == NULL && l->ear == NULL)
		return;
	if (r < 0) {
		ops.malformed(l->mouth != NULL ? l->mouth->peer : l->ear->peer);
		link_break(l);
		return;
	}
	if (l->in.n > 0) {
		memmove(l->in.p, l->in.p + used, n - used);
		l->in.n = n - used;
		if (l->in.n == 0)
			mk_buf_free(&l->in);
	} else if (used < n) {
		mk_buf_add(&l->in, p + used, n - used);
	}
}

static const struct mk_conn_ops conn_ops = { .data = on_data, .closed = on_closed };

/* ---- what the control thread tells ----------------------------------------------- */

struct news {
	struct mk_msg msg;
	int peer, fd;
	unsigned worker;
	bool is_ours;
	void *tls;
};

static void tell(unsigned worker, void (*fn)(struct mk_msg *m), struct news what)
{
	struct news *n = mk_alloc(sizeof *n);

	*n = what;
	n->msg.fn = fn;
	mk_worker_post(mk_worker(worker), &n->msg);
}

static void ear_end(struct ear *e)
{
	if (e->link != NULL)
		link_end(e->link);
	mk_list_remove(&e->ack.node);
	mk_journal_unwait(&e->sync);
	mk_list_remove(&e->commits.node);
	mk_commits_end(&e->commits);
	forget_unkept(e);
	mk_passing_end(&e->passing);
	mk_wtimer_stop(&e->last);
	mk_free(e);
}

static void ear_drop(struct ear *e)
{
	struct ear **p = &ears;

	while (*p != e)
		p = &(*p)->next;
	*p = e->next;
	ear_end(e);
}

static void heard_all(struct mk_wtimer *t) { ear_drop(MK_CONTAINER(t, struct ear, last)); }

/* What the peer had said before it was lost counts, as it may have told others that it did. */
static void hear_last_words(int peer)
{
	for (struct ear *e = ears, *next; e != NULL; e = next) {
		next = e->next;
		if (e->peer != peer)
			continue;
		if (e->link == NULL)
			ear_drop(e);
		else if (!mk_wtimer_is_running(&e->last))
			mk_wtimer_start(&e->last, LAST_WORDS, heard_all);
	}
}

static void on_down(struct mk_msg *msg)
{
	struct news *n = MK_CONTAINER(msg, struct news, msg);
	struct mouth *m = mouths[n->peer];

	hear_last_words(n->peer);
	if (m == NULL)
		loss_is_over(n->peer);
	mk_free(n);
	if (m == NULL)
		return;
	if (m->is_lost)
		give_back(m);
	m->is_lost = true;
	if (m->link == NULL || mk_list_empty(&m->said))
		give_back(m);
	else
		mk_wtimer_start(&m->patience, LAST_WORDS, too_long);
}

static void begin_speaking(struct mouth *m, struct link *l)
{
	struct mk_buf b = { 0 };
	size_t at = mk_frame_begin(&b, &(struct mk_frame){ .type = MK_FRAME_BEGIN });

	if (m->is_lost)
		give_back(m);
	if (m->link != NULL)
		link_end(m->link);
	mk_wtimer_stop(&m->patience);
	m->is_inherited = false;
	m->link = l;
	l->mouth = m;
	mk_conn_start(&l->conn);
	mk_field_add_int(&b, m->life);
	mk_frame_end(&b, at);
	mk_conn_send(&l->conn, b.p, b.n);
	mk_buf_free(&b);
	MK_LIST_EACH(n, &m->said) {
		const struct said *s = MK_CONTAINER(n, struct said, node);
		mk_conn_send(&l->conn, s->frame, s->n);
	}
}

static struct ear *ear_new(int peer, unsigned worker)
{
	struct ear *e = mk_alloc(sizeof *e);

	e->peer = peer;
	e->worker = worker;
	e->ack.run = say_ack;
	e->sync.run = is_synced;
	e->commits.again = is_done;
	mk_list_init(&e->unkept);
	mk_passing_init(&e->passing, &e->ack);
	e->next = ears;
	ears = e;
	return e;
}

static void begin_hearing(int peer, unsigned worker, struct link *l)
{
	struct ear *e = ear_of(peer, worker);

	if (e != NULL && mk_wtimer_is_running(&e->last)) {
		ear_drop(e);
		e = NULL;
	}
	if (e == NULL)
		e = ear_new(peer, worker);
	if (e->link != NULL)
		link_end(e->link);
	e->link = l;
	l->ear = e;
	mk_conn_start(&l->conn);
}

static void on_link(struct mk_msg *msg)
{
	struct news *n = MK_CONTAINER(msg, struct news, msg);
	struct link *l = mk_alloc(sizeof *l);

	mk_conn_init(&l->conn, n->fd, &conn_ops, 0);
	mk_conn_adopt_tls(&l->conn, mk_tls_adopt(n->tls, n->fd));
	if (n->is_ours)
		begin_speaking(mouth_of(n->peer), l);
	else
		begin_hearing(n->peer, n->worker, l);
	mk_free(n);
}

void mk_channel_down(int peer)
{
	for (unsigned k = 0; k < mk_worker_count; k++)
		tell(k, on_down, (struct news){ .peer = peer });
}

void mk_channel_link(int peer, unsigned worker, bool is_ours, int fd, void *tls)
{
	tell(is_ours ? worker : worker % mk_worker_count, on_link, (struct news){ .peer = peer,
		.worker = worker, .is_ours = is_ours, .fd = fd, .tls = tls });
}

/* ---- to another process, and from there --------------------------------------------- */

enum packed { END, MOUTH, EAR };

/* What is said and not taken, packing has caused. What has a keeper is in the journal. */
static void mouth_pack(const struct mouth *m, struct mk_pack *p)
{
	mk_pack_int(p, (int64_t)m->life);
	mk_pack_int(p, (int64_t)m->seq);
	MK_LIST_EACH(n, &m->said) {
		const struct said *s = MK_CONTAINER(n, struct said, node);

		if (s->keeper != NULL)
			continue;
		mk_pack_str(p, (struct mk_str){ s->frame, s->n });
		mk_pack_int(p, (int64_t)s->seq);
	}
	mk_pack_str(p, MK_STR_NONE);
}

static void mouth_unpack(struct mouth *m, struct mk_unpack *u)
{
	m->life = (uint64_t)mk_unpack_int(u, 0, INT64_MAX);
	m->seq = (uint64_t)mk_unpack_int(u, 0, INT64_MAX) + SEQ_GAP;
	for (struct mk_str frame = mk_unpack_str(u); frame.p != NULL; frame = mk_unpack_str(u))
		memcpy(said_add(m, (uint64_t)mk_unpack_int(u, 0, INT64_MAX), frame.n)->frame, frame.p,
			frame.n);
	/* If the peer has gone meanwhile, nobody else tells. */
	m->is_inherited = true;
	be_patient(m);
}

void mk_channels_pack(struct mk_pack *p)
{
	for (int k = 0; k < MK_NODES_MAX; k++) {
		if (mouths[k] == NULL)
			continue;
		mk_pack_int(p, MOUTH);
		ops.pack_peer(k, p);
		mouth_pack(mouths[k], p);
	}
	for (const struct ear *e = ears; e != NULL; e = e->next) {
		mk_pack_int(p, EAR);
		ops.pack_peer(e->peer, p);
		mk_pack_int(p, e->worker);
		mk_pack_int(p, (int64_t)e->life);
		mk_pack_int(p, (int64_t)e->seq);
	}
	mk_pack_int(p, END);
}

void mk_channels_unpack(struct mk_unpack *u)
{
	enum packed what;
	struct ear *e;
	int peer;

	while ((what = (enum packed)mk_unpack_int(u, END, EAR)) != END && (peer = ops.unpack_peer(u)) >= 0) {
		if (what == MOUTH) {
			mouth_unpack(mouth_of(peer), u);
			continue;
		}
		e = ear_new(peer, (unsigned)mk_unpack_int(u, 0, UINT16_MAX));
		e->life = (uint64_t)mk_unpack_int(u, INT64_MIN, INT64_MAX);
		e->seq = e->synced = (uint64_t)mk_unpack_int(u, INT64_MIN, INT64_MAX);
	}
}

/* ---- the end ------------------------------------------------------------------- */

void mk_channels_close(struct mk_worker *w, void *arg)
{
	(void)w;
	(void)arg;
	while (ears != NULL)
		ear_drop(ears);
	mk_order_close(ops.dropped);
	for (int k = 0; k < MK_NODES_MAX; k++) {
		struct mk_list *n;

		if (mouths[k] == NULL)
			continue;
		mk_wtimer_stop(&mouths[k]->patience);
		if (mouths[k]->link != NULL)
			link_end(mouths[k]->link);
		while ((n = mk_list_pop(&mouths[k]->said)) != NULL) {
			struct said *s = MK_CONTAINER(n, struct said, node);
			if (s->keeper != NULL)
				ops.acked(s->keeper);
			mk_free(s);
		}
		mk_trips_end(&mouths[k]->trips);
		mk_trips_end(&mouths[k]->unfinished);
		mk_free(mouths[k]);
		mouths[k] = NULL;
	}
}
