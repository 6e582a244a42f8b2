/*
 * s2s/line.c - paces the DNS lookups and connections of outgoing streams
 *
 * If a worker opened many streams at once, they would delay each other until all timed out, and
 * would delay its other work too. So they are queued and started at a steady rate, one per loop
 * iteration.
 */
#include "remote.h"

#define ASK_MAX 200                    /* look-ups of a worker; more would use up their time waiting */
#define OPEN_MAX 100                   /* streams of a worker that are being opened */
#define ASK_USEC 4000                  /* from one look-up to the next          */
#define OPEN_USEC 10000                /* from one connection to the next       */
#define SPREAD_MAX 20                  /* the burst allowed after a pause       */

static void take_out(struct turn *t)
{
	struct line *l = t->line;
	struct turn **at = &l->first;

	while (*at != t)
		at = &(*at)->behind;
	*at = t->behind;
	if (*at == NULL)
		l->end = at;
	t->behind = NULL;
	t->line = NULL;
}

/* Streams with a dialback verification go first: the other server's own queue may be waiting for the
 * answer. */
static void put_in(struct line *l, struct turn *t)
{
	struct turn **at = l->first == NULL || out_is_urgent(t->out) ? &l->first : l->end;

	t->behind = *at;
	*at = t;
	if (t->behind == NULL)
		l->end = &t->behind;
	t->line = l;
}

static void serve(struct mk_inst *i, struct remotes *all, struct line *l);

/* These get no pointer to their line: if the plugin stops, they run when the worker's slot is gone. */
static void serve_askers(struct mk_inst *i, void *)
{
	struct remotes *all = mk_worker_slot(remotes_slot);

	serve(i, all, &all->askers);
}

static void serve_openers(struct mk_inst *i, void *)
{
	struct remotes *all = mk_worker_slot(remotes_slot);

	serve(i, all, &all->openers);
}

static void serve_soon(struct mk_inst *i, struct remotes *all, struct line *l)
{
	if (l->first == NULL || l->is_served || all->is_ending)
		return;
	l->is_served = true;
	mk_worker_ask(i, mk_worker_here(), l == &all->askers ? serve_askers : serve_openers, NULL);
}

static void serve_later(struct mk_inst *i, void *data)
{
	struct line *l = data;

	l->timer = NULL;
	serve(i, mk_worker_slot(remotes_slot), l);
}

/* Whether one more may go on now; if not, the line is served when one may. */
static bool has_time(struct mk_inst *i, struct line *l, mk_usec each)
{
	mk_usec now = mk_now_usec(), early;

	if (l->spread < now)
		l->spread = now;
	early = l->spread - now - (SPREAD_MAX - 1) * each;
	if (early <= 0)
		l->spread += each;
	else if (l->timer == NULL)
		l->timer = mk_timer_start_exact(i, (int32_t)((early + 999) / 1000), serve_later, l);
	return early <= 0;
}

/* Whether t may go on now; then it counts as busy. */
static bool admits(struct line *l, struct turn *t, unsigned most, mk_usec each)
{
	if (!out_is_urgent(t->out) && (l->busy >= most || !has_time(t->inst, l, each)))
		return false;
	l->busy++;
	t->busy = l;
	return true;
}

/* False: t has to wait. */
static bool let_ask(struct turn *t)
{
	if (!admits(t->line, t, ASK_MAX, ASK_USEC))
		return false;
	take_out(t);
	out_look_up(t->out);
	return true;
}

static bool let_open(struct turn *t)
{
	if (out_joins(t->out))
		return true;
	if (!admits(t->line, t, OPEN_MAX, OPEN_USEC))
		return false;
	take_out(t);
	out_begin(t->out);
	return true;
}

static void serve(struct mk_inst *i, struct remotes *all, struct line *l)
{
	l->is_served = false;
	if (l->first != NULL && (l == &all->askers ? let_ask : let_open)(l->first))
		serve_soon(i, all, l);
}

bool line_delays(struct turn *t, struct out *o, struct remotes *all)
{
	struct line *l = &all->askers;

	t->out = o;
	t->inst = out_inst(o);
	if ((l->first == NULL || out_is_urgent(o)) && admits(l, t, ASK_MAX, ASK_USEC))
		return false;
	put_in(l, t);
	return true;
}

void line_stand(struct turn *t, struct out *o, struct remotes *all)
{
	t->out = o;
	t->inst = out_inst(o);
	put_in(&all->openers, t);
	serve_soon(t->inst, all, t->line);
}

void line_go_first(struct turn *t, struct remotes *all)
{
	struct line *l = t->line;

	take_out(t);
	put_in(l, t);
	serve_soon(t->inst, all, l);
}

void line_leave(struct turn *t, struct remotes *all)
{
	struct line *l = t->busy;

	if (t->line != NULL) {
		take_out(t);
	} else if (l != NULL) {
		t->busy = NULL;
		l->busy--;
		serve_soon(t->inst, all, l);
	}
}
