/*
 * session/commit.c - see commit.h
 *
 * The last ticket of a stanza may be done on any thread: that posts one message to the
 * sender's home, whatever number of stanzas follow before it is read. There all sessions
 * that wait look at the first of theirs.
 *
 * What others keep of a stanza (mk_ev_keep) is written on their worker, and so is the
 * ticket that waits for the disk.
 */
#include "session/session.h"
#include "session/commit.h"

#include <pthread.h>

#include <meerkat/relay.h>
#include "loop/worker.h"
#include "session/parcel.h"
#include "session/tables.h"
#include "store/journal_delay.h"
#include "base/ban.h"

void mk_commits_add(struct mk_commits *c, uint32_t count, struct mk_stanza *original)
{
	if (c->n == c->cap) {
		uint32_t cap = c->cap * 2 + 16;
		struct mk_commit *v = mk_alloc(cap * sizeof *v);
		for (uint32_t k = 0; k < c->n; k++)
			v[k] = c->v[(c->head + k) % c->cap];
		mk_free(c->v);
		c->v = v;
		c->cap = cap;
		c->head = 0;
	}
	c->v[(c->head + c->n++) % c->cap] =
		(struct mk_commit){ count, mk_stanza_ref(original) };
}

static void drop_first(struct mk_commits *c)
{
	mk_stanza_unref(&c->v[c->head].stanza);
	c->head = (c->head + 1) % c->cap;
	c->n--;
}

uint32_t mk_commits_reached(struct mk_commits *c, uint32_t durable)
{
	while (c->n > 0 && atomic_load_explicit(&c->v[c->head].stanza->tickets,
	       memory_order_acquire) == 0)
		drop_first(c);
	if (c->n == 0)
		return durable;
	uint32_t before = c->v[c->head].count - 1;
	return (int32_t)(before - durable) < 0 ? before : durable;
}

void mk_commits_wait(struct mk_commits *c)
{
	if (c->n == 0 || c->is_waiting)
		return;
	c->is_waiting = true;
	if (c->session != NULL)
		mk_session_ref(c->session);
	mk_list_push(&mk_tables()->committing, &c->node);
	/* What was over before it stood in the list told nobody. */
	if (atomic_load(&c->v[c->head].stanza->tickets) == 0 && mk_stanza_committed != NULL)
		mk_stanza_committed(c->v[c->head].stanza);
}

void mk_commits_end(struct mk_commits *c)
{
	while (c->n > 0)
		drop_first(c);
	mk_free(c->v);
	c->v = NULL;
	c->cap = 0;
}

static void look_again(struct mk_msg *m)
{
	struct mk_tables *t = MK_CONTAINER(m, struct mk_tables, commit_msg);
	struct mk_list waiting, *node;

	atomic_store(&t->commit_posted, false);
	mk_list_init(&waiting);
	while ((node = mk_list_pop(&t->committing)) != NULL)
		mk_list_push(&waiting, node);
	while ((node = mk_list_pop(&waiting)) != NULL) {
		struct mk_commits *c = MK_CONTAINER(node, struct mk_commits, node);
		struct mk_session *s = c->session;
		c->is_waiting = false;
		if (s == NULL) {
			c->again(c);
			continue;
		}
		mk_session_again(s);
		mk_session_unref(&s);
	}
}

/* A row may be written (or given up) when the workers have ended, or are about to. */
static pthread_mutex_t workers_lock = PTHREAD_MUTEX_INITIALIZER;
static bool has_workers;               /* under workers_lock                */

static void tell_sender(const struct mk_stanza *original)
{
	struct mk_worker *w = original->awaiter != 0 ? mk_worker(original->awaiter - 1u)
	                                             : mk_home_of(original->from);
	struct mk_tables *t = w->core;

	if (!atomic_exchange(&t->commit_posted, true))
		mk_worker_post(w, &t->commit_msg);
}

static void committed(struct mk_stanza *original)
{
	/* No worker ends while another is in a turn, so they need not share the lock. */
	if (mk_self != NULL && atomic_load_explicit(&mk_self->busy_since, memory_order_relaxed) != 0) {
		tell_sender(original);
		return;
	}
	pthread_mutex_lock(&workers_lock);
	if (has_workers)
		tell_sender(original);
	pthread_mutex_unlock(&workers_lock);
}

/* ---- what others keep of it ------------------------------------------------------ */

void mk_commits_await(struct mk_stanza *s, enum mk_durability durability)
{
	/* With 'commit' it is awaited already, and for more. */
	if (durability != MK_DURABLE_COMMIT)
		for (; s != NULL; s = s->original)
			s->awaited = durability == MK_DURABLE_ASYNC ? MK_AWAITED_HANDLED
			                                            : MK_AWAITED_SYNCED;
}

struct keeping {
	struct mk_list node;
	int64_t position;
	struct mk_stanza *original;    /* with a ticket, or NULL                */
	struct mk_stanza *replaced;    /* ref, or NULL                          */
	struct mk_pin *refused;        /* weak, or NULL                         */
	bool is_for_own_to;            /* replaced was on its way to its own 'to' */
};

static void keeping_end(struct keeping *k)
{
	if (k->original != NULL)
		mk_stanza_ticket_done(k->original);
	mk_stanza_unref(&k->original);
	mk_stanza_unref(&k->replaced);
	mk_pin_drop_weak(&k->refused);
	mk_free(k);
}

static void keeping_wait(struct mk_tables *t)
{
	const struct keeping *last = MK_CONTAINER(t->keeping.prev, struct keeping, node);

	t->is_keeping = true;
	mk_journal_wait_for_ack(last->position, &t->keeping_task);
}

static void keeping_synced(struct mk_task *task)
{
	struct mk_tables *t = MK_CONTAINER(task, struct mk_tables, keeping_task);
	int64_t synced = mk_journal_synced(MK_DURABLE_WAL);

	t->is_keeping = false;
	while (!mk_list_empty(&t->keeping)) {
		struct keeping *k = MK_CONTAINER(t->keeping.next, struct keeping, node);
		if (k->position > synced) {
			keeping_wait(t);
			return;
		}
		mk_list_pop(&t->keeping);
		for (struct mk_stanza *s = k->is_for_own_to ? k->replaced : NULL; s != NULL;
		     s = mk_stanza_stage_parent(s))
			mk_journal_set_stage(s, MK_STAGE_FINISHED);
		keeping_end(k);
	}
}

/* waiter, unless NULL, is an awaited stanza that is not over before the position is durable. */
static struct keeping *keeping_add(int64_t position, struct mk_stanza *waiter)
{
	struct mk_tables *t = mk_tables();
	struct keeping *k = mk_alloc(sizeof *k);

	k->position = position;
	k->original = waiter != NULL ? mk_stanza_ref(mk_stanza_ticket(waiter)) : NULL;
	mk_list_push(&t->keeping, &k->node);
	if (!t->is_keeping)
		keeping_wait(t);
	return k;
}

struct mk_stanza *mk_ev_keep(const struct mk_ev_stanza *ev, struct mk_stanza *s)
{
	enum mk_awaited awaited = ev != NULL ? (enum mk_awaited)ev->stanza->awaited : MK_AWAITED_NOT;
	int64_t position;

	mk_stanza_seal(s);
	if (ev == NULL) {
		mk_journal_write(s);
		return s;
	}
	if (awaited == MK_AWAITED_NOT || !mk_journal_is_open())
		return ev->stanza;
	position = awaited == MK_AWAITED_SYNCED ? mk_journal_write_for_ack(s) : mk_journal_write(s);
	/* The sender waits for the rows. The record covers work that has no row yet (mk_append_late_for). */
	if (awaited == MK_AWAITED_ROWS)
		return ev->stanza;
	if (position < 0) {
		/* The rows must do then. */
		for (struct mk_stanza *o = ev->stanza; o != NULL; o = o->original)
			o->awaited = MK_AWAITED_ROWS;
		return ev->stanza;
	}
	/* The sender's worker may acknowledge it before this turn ends. */
	if (awaited == MK_AWAITED_HANDLED)
		mk_journal_flush();
	if (awaited == MK_AWAITED_HANDLED || position <= mk_journal_synced(MK_DURABLE_WAL))
		return s;
	keeping_add(position, ev->stanza);
	return s;
}

int mk_ev_keep_instead(const struct mk_ev_stanza *ev, struct mk_stanza *record)
{
	struct mk_stanza *s = ev->stanza;
	struct keeping *k;
	int64_t position;

	mk_stanza_seal(record);
	if (!mk_journal_is_open())
		return 0;
	position = mk_journal_write(record);
	if (position < 0)
		return (int)position;
	if (s->awaited == MK_AWAITED_HANDLED)
		mk_journal_flush();
	k = keeping_add(position, s->awaited > MK_AWAITED_HANDLED ? s : NULL);
	k->replaced = mk_stanza_ref(s);
	k->is_for_own_to = (s->flags & MK_STANZA_STORABLE) && s->to != NULL && mk_jid_bare_eq(s->to, ev->to);
	return 0;
}

bool mk_commits_keep_refusal(struct mk_stanza *refusal, const struct mk_stanza *refused)
{
	int64_t position = mk_journal_write_own(refusal);
	struct mk_stanza *s;
	struct keeping *k;

	/* Without a record it can still be delivered or stored. */
	if (position < 0)
		return false;
	s = mk_stanza_ref(refused);
	k = keeping_add(position, s->awaited > MK_AWAITED_HANDLED ? s : NULL);
	/* Weak: only a power cut can lose the refusal now, and then a replay judges the message again. */
	k->refused = mk_stanza_pin(s);
	mk_pin_weaken(k->refused, false);
	mk_stanza_unref(&s);
	return true;
}

static void error_has_passed(struct mk_parcel *p, struct mk_entity *e)
{
	(void)e;
	mk_parcel_free(p);
}

void mk_commits_await_error(const struct mk_stanza *refused)
{
	static const struct mk_parcel_kind behind_error = { .run = error_has_passed };
	struct mk_parcel *p = mk_parcel_new(&behind_error);
	struct mk_stanza *s = mk_stanza_ref(refused);

	p->to = mk_jid_to_bare(s->from);
	p->dest.worker = mk_home_of(p->to);
	p->ticket = mk_stanza_ref(mk_stanza_ticket(s));
	mk_stanza_unref(&s);
	mk_parcel_send(p);
}

/* ---- workers --------------------------------------------------------------------- */

void mk_commits_worker_init(struct mk_worker *w)
{
	struct mk_tables *t = w->core;

	mk_list_init(&t->committing);
	mk_list_init(&t->keeping);
	t->keeping_task.run = keeping_synced;
	t->commit_msg.fn = look_again;
	pthread_mutex_lock(&workers_lock);
	has_workers = true;
	pthread_mutex_unlock(&workers_lock);
	atomic_store(&mk_stanza_committed, committed);
}

void mk_commits_worker_fini(struct mk_worker *w)
{
	struct mk_tables *t = w->core;
	struct mk_list *node;

	pthread_mutex_lock(&workers_lock);
	has_workers = false;           /* all have run their last turn          */
	pthread_mutex_unlock(&workers_lock);
	while ((node = mk_list_pop(&t->committing)) != NULL)
		if (MK_CONTAINER(node, struct mk_commits, node)->session != NULL)
			mk_session_unref(&MK_CONTAINER(node, struct mk_commits, node)->session);
	while ((node = mk_list_pop(&t->keeping)) != NULL)
		keeping_end(MK_CONTAINER(node, struct keeping, node));
}
