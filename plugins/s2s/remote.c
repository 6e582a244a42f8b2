/*
 * s2s/remote.c - the queues of stanzas for remote domains
 *
 * Stanzas wait here, in order, until a stream to the domain's server takes them. A queue is limited
 * in bytes and in time. Its stanzas bounce if the server can't be reached.
 */
#include "remote.h"

#include <meerkat/backoff.h>
#include <meerkat/content.h>
#include <meerkat/memory.h>
#include <search.h>
#include <semaphore.h>

#define PAUSE_MS 1000                  /* after the first failure           */
#define ROUNDS_MAX 4                   /* queue_time counts so often, if nothing was tried yet */
#define OVERDUE_MIN_MS 30000           /* between attempts to send overdue stanzas */
#define OVERDUE_MAX_MS 600000

uint32_t remotes_slot, remote_slot;

static int compare(const void *a, const void *b)
{
	return strcmp(mk_jid_full(((const struct remote *)a)->jid),
		mk_jid_full(((const struct remote *)b)->jid));
}

static struct remote *find(const struct mk_jid *domain)
{
	const struct remote key = { .jid = (struct mk_jid *)domain };
	struct remotes *all = mk_worker_slot(remotes_slot);
	void *at = tfind(&key, &all->tree, compare);

	return at != NULL ? *(struct remote **)at : NULL;
}

struct remote *remote_get(struct mk_inst *i, const struct mk_jid *address)
{
	struct mk_jid *domain = mk_jid_to_domain(address);
	struct remotes *all = mk_worker_slot(remotes_slot);
	struct remote *r = find(domain);

	if (r == NULL) {
		r = mk_alloc(sizeof *r);
		r->inst = i;
		r->all = all;
		r->jid = mk_jid_ref(domain);
		r->record = record_get(mk_jid_full(domain));
		tsearch(r, &all->tree, compare);
	}
	mk_jid_unref(&domain);
	return r;
}

void remote_attach(struct remote *r, struct mk_entity *e)
{
	*(struct remote **)mk_entity_slot(e, remote_slot) = r;
	r->entity = e;
}

void remote_detach(void *data)
{
	struct remote *r = *(struct remote **)data;

	if (r == NULL)
		return;
	r->entity = NULL;
	/* The domain's next home node may send newer ones. */
	overdue_clear(r);
}

static void remote_free(struct remote *r)
{
	if (r->entity != NULL)
		mk_entity_slot_clear(r->entity, remote_slot);
	tdelete(r, &r->all->tree, compare);
	mk_timer_stop(&r->timer);
	mk_timer_stop(&r->overdue_timer);
	overdue_clear(r);
	record_put(&r->record);
	mk_jid_unref(&r->jid);
	mk_free(r->why);
	mk_free(r);
}

static void pause_over(struct mk_inst *, void *data)
{
	struct remote *r = data;

	r->timer = NULL;
	remote_leave(r);
}

void remote_leave(struct remote *r)
{
	/* The failures are remembered for two more pauses, so that another one doubles the pause. */
	mk_usec left = r->retry_at + 2 * (r->retry_at - r->failed_at) - mk_now_usec();

	if (r->routes != NULL || r->outs != NULL || r->questions != NULL || r->all->is_ending)
		return;
	if (left <= 0 && r->overdue != NULL)
		r->failures = 0;
	else if (left <= 0)
		remote_free(r);
	else if (r->timer == NULL)
		r->timer = mk_timer_start(r->inst, left / 1000 + 1, pause_over, r);
}

/* ---- what carries a route -------------------------------------------------------------- */

/* Moves the route to the stream o, or to none if o is NULL. */
static void carry_by(struct route *t, struct out *o)
{
	if (t->out != NULL) {
		struct route **at = out_routes(t->out);
		while (*at != t)
			at = &(*at)->beside;
		*at = t->beside;
	}
	t->out = o;
	t->is_guest = t->is_asked = t->is_open = false;
	if (o != NULL) {
		t->beside = *out_routes(o);
		*out_routes(o) = t;
	}
}

void routes_join(struct out *o, struct out *other)
{
	struct route *t;

	while ((t = *out_routes(o)) != NULL) {
		carry_by(t, other);
		t->is_guest = true;
	}
}

/* ---- what waits ---------------------------------------------------------------------- */

static struct waiting *take_first(struct route *t)
{
	struct waiting *w = t->first;

	if (w == NULL)
		return NULL;
	t->first = w->next;
	if (t->first == NULL)
		t->end = &t->first;
	t->bytes -= mk_stanza_bytes(w->stanza);
	record_waits(t->remote->record, -1);
	return w;
}

void waiting_free(struct waiting *w)
{
	mk_stanza_unref_queued(&w->stanza);
	mk_jid_unref(&w->to);
	mk_free(w->topic);
	mk_free(w);
}

static void retry_overdue(struct mk_inst *i, void *data);

/* An earlier attempt stays. */
static void retry_overdue_in(struct remote *r, int64_t ms)
{
	if (r->overdue == NULL || (r->overdue_timer != NULL && mk_timer_left(r->overdue_timer) <= ms))
		return;
	mk_timer_stop(&r->overdue_timer);
	r->overdue_timer = mk_timer_start(r->inst, ms, retry_overdue, r);
}

/* Takes w, which has bounced. */
static void keep_overdue(struct remote *r, struct waiting *w)
{
	int64_t ms;

	overdue_add(r, w);
	if (r->overdue == NULL)
		return;
	ms = OVERDUE_MIN_MS + (mk_now_usec() - r->overdue->bounced_at) / 1000 / 4;
	retry_overdue_in(r, ms < OVERDUE_MAX_MS ? ms : OVERDUE_MAX_MS);
}

static void give_back(struct route *t, uint16_t error, const char *why)
{
	struct waiting *w;

	mk_timer_stop(&t->timer);
	while ((w = take_first(t)) != NULL) {
		if (w->topic == NULL) {
			mk_metric_add(t->remote->inst, M_RETURNED, 1);
			mk_send_error(w->stanza, w->to, error, why);
		}
		keep_overdue(t->remote, w);
	}
	t->has_caught_up = false;
}

static int by_domain(const void *a, const void *b)
{
	return strcmp(mk_jid_full(((const struct route *)a)->from),
		mk_jid_full(((const struct route *)b)->from));
}

static struct route *find_route(const struct remote *r, const struct mk_jid *from)
{
	struct route key = { .from = mk_jid_to_domain(from) };
	void *at = tfind(&key, &r->route_tree, by_domain);

	mk_jid_unref(&key.from);
	return at != NULL ? *(struct route **)at : NULL;
}

static void route_free(struct route *t)
{
	*t->at = t->next;
	if (t->next != NULL)
		t->next->at = t->at;
	tdelete(t, &t->remote->route_tree, by_domain);
	carry_by(t, NULL);
	mk_timer_stop(&t->timer);
	mk_jid_unref(&t->from);
	mk_free(t);
}

static void waited_enough(struct mk_inst *i, void *data);

static void start_timer(struct route *t)
{
	const struct settings *c = mk_inst_conf(t->remote->inst);

	if (t->timer != NULL)
		return;
	t->timer = mk_timer_start(t->remote->inst, c->queue_time, waited_enough, t);
	t->progress = t->is_open ? acks_progress(out_acks(t->out)) : 0;
}

static void waited_enough(struct mk_inst *, void *data)
{
	struct route *t = data;
	struct remote *r = t->remote;

	t->timer = NULL;
	/* The delay is ours: the stream is still in a pacing queue. */
	if (t->out != NULL && out_is_in_line(t->out) && ++t->rounds < ROUNDS_MAX) {
		start_timer(t);
		return;
	}
	/* The server reads, if slowly; or an upgrade holds the stanzas back. */
	if ((t->is_open && acks_progress(out_acks(t->out)) != t->progress) ||
	    r->all->stage == MK_DRAIN_UPGRADE) {
		start_timer(t);
		return;
	}
	record_say(r->record, TO_IT, "What waited longer than queue_time went back to its senders.");
	give_back(t, MK_ERR_REMOTE_SERVER_TIMEOUT, "the other server does not answer");
	/* A late answer then finds no route. */
	if (t->out == NULL || !t->is_open)
		route_free(t);
	remote_leave(r);
}

static void put_at(struct route *t, struct waiting **at, struct waiting *w)
{
	w->next = *at;
	*at = w;
	if (w->next == NULL)
		t->end = &w->next;
	t->bytes += mk_stanza_bytes(w->stanza);
	record_waits(t->remote->record, 1);
}

static void wait(struct route *t, struct waiting *w)
{
	*t->end = w;
	t->end = &w->next;
	t->bytes += mk_stanza_bytes(w->stanza);
	record_waits(t->remote->record, 1);
	start_timer(t);
}

/* Merges the route's overdue stanzas into its queue. */
static void catch_up(struct route *t)
{
	struct waiting **at = &t->first, *next;

	for (struct waiting *w = overdue_take(t->remote, t->from); w != NULL; w = next) {
		next = w->next;
		while (*at != NULL && (*at)->order < w->order)
			at = &(*at)->next;
		put_at(t, at, w);
		at = &w->next;
		start_timer(t);
	}
	t->has_caught_up = true;
}

void route_flush(struct route *t)
{
	struct waiting *w;

	if (!t->has_caught_up) {
		catch_up(t);
		retry_overdue_in(t->remote, PAUSE_MS);
	}
	while ((w = take_first(t)) != NULL)
		if (!out_send(t->out, w)) {
			put_at(t, &t->first, w);
			break;
		}
	mk_timer_stop(&t->timer);
	t->rounds = 0;
	if (t->first != NULL)
		start_timer(t);
}

void routes_flush(struct out *o)
{
	for (struct route *t = *out_routes(o); t != NULL; t = t->beside)
		if (t->is_open && t->first != NULL)
			route_flush(t);
}

void route_refuse(struct route *t, uint16_t error, const char *why)
{
	give_back(t, error, why);
	route_free(t);
}

/* ---- streams ------------------------------------------------------------------------- */

/* Finds a stream that accepts more local domains or is being opened; or NULL. */
static struct out *find_out(const struct remote *r)
{
	struct out *o = r->outs;

	while (o != NULL && !out_takes_more(o))
		o = out_next(o);
	return o;
}

/* Finds an incoming stream on which t may send; or NULL. */
static struct out *find_answering(const struct route *t)
{
	struct out *o = t->remote->outs;

	while (o != NULL && !out_answers(o, t->from))
		o = out_next(o);
	return o;
}

/* Assigns t to an existing stream, or else to a new one. */
static void connect_route(struct route *t, bool needs_own)
{
	struct out *o = find_answering(t);

	if (o != NULL) {
		carry_by(t, o);
		t->is_open = true;
		record_begin(t->remote->record, TO_IT);
		record_say(t->remote->record, TO_IT, "This server writes by a stream that the domain's "
			"server has opened.");
		record_set(t->remote->record, STATE_OPEN);
		route_flush(t);
		return;
	}
	o = needs_own ? NULL : find_out(t->remote);
	carry_by(t, o != NULL ? o : out_new(t->remote, t->from));
	out_work_latest(t->out);
}

void route_part(struct route *t, bool needs_own) { connect_route(t, needs_own); }

static void note_failure(struct remote *r, uint16_t error, const char *why)
{
	const struct settings *c = mk_inst_conf(r->inst);
	int64_t pause = mk_backoff(PAUSE_MS, c->retry, r->failures);

	r->failures++;
	r->failed_at = mk_now_usec();
	r->retry_at = r->failed_at + pause * 1000;
	r->error = error;
	mk_free(r->why);
	r->why = mk_strdup(why);
	record_set(r->record, STATE_FAILED);
	if (!r->all->is_ending && r->all->stage != MK_DRAIN_CLOSE)
		mk_log(r->inst, MK_INFO, "connection to another server failed", "domain=%s reason=%s",
			mk_jid_full(r->jid), why);
}

static void end_pause(struct mk_inst *, struct mk_entity *, const struct mk_jid *domain, void *)
{
	struct remote *r = find(domain);

	if (r == NULL)
		return;
	r->retry_at = 0;
	retry_overdue_in(r, PAUSE_MS);
}

void remote_is_up(struct mk_inst *i, const struct mk_jid *domain)
{
	mk_entity_post(i, domain, end_pause, NULL, NULL);
}

struct question *remote_question(struct remote *r)
{
	struct question *q = r->questions;

	if (q != NULL)
		r->questions = q->next;
	return q;
}

/* Detaches the routes of o, or only those to other domains. Returns them linked by `beside`. */
static struct route *take_routes(struct out *o, bool only_others)
{
	struct route *t = *out_routes(o), *next, *taken = NULL;

	for (; t != NULL; t = next) {
		next = t->beside;
		if (only_others && t->remote == out_remote(o))
			continue;
		carry_by(t, NULL);
		t->beside = taken;
		taken = t;
	}
	return taken;
}

/* t may be gone afterwards. */
static void connect_again(struct route *t)
{
	if (t->first == NULL)
		route_free(t);
	else
		connect_route(t, false);
}

static void connect_guest(struct route *t)
{
	struct remote *r = t->remote;

	record_set(r->record, r->outs != NULL ? STATE_OPEN : STATE_IDLE);
	connect_again(t);
	remote_leave(r);
}

void routes_part(struct out *o)
{
	struct route *t = take_routes(o, true), *next;

	for (; t != NULL; t = next) {
		next = t->beside;
		connect_guest(t);
	}
}

void remote_lost(struct remote *r, struct out *o, uint16_t error, const char *why)
{
	struct route *t = take_routes(o, false), *next;
	struct question *q;
	struct out *other;

	if (error != 0)
		note_failure(r, error, why);
	else
		record_set(r->record, r->outs != NULL ? STATE_OPEN : STATE_IDLE);
	for (; t != NULL; t = next) {
		next = t->beside;
		/* This domain's failure does not apply to other domains on the stream, unless we are
		 * stopping. */
		if (error != 0 && (t->remote == r || out_is_stopped(o)))
			route_refuse(t, error, why);
		else if (t->remote == r)
			connect_again(t);
		else
			connect_guest(t);
	}
	other = find_out(r);
	if (other == NULL && error == 0 && r->questions != NULL)
		other = out_new(r, r->questions->to);
	if (other != NULL)
		out_work(other);
	while (find_out(r) == NULL && (q = remote_question(r)) != NULL)
		question_back(r->inst, q, error == MK_ERR_REMOTE_SERVER_NOT_FOUND ? "remote-server-not-found"
			: "remote-server-timeout");
	remote_leave(r);
}

/* ---- stanzas on their way out -------------------------------------------------------- */

static struct route *route_of(struct remote *r, const struct mk_jid *from)
{
	struct route *t = r->routes;

	/* Most remote domains have only one route. */
	if (t != NULL && mk_str_eq(mk_jid_domain(t->from), mk_jid_domain(from)))
		return t;
	t = find_route(r, from);
	if (t != NULL)
		return t;
	t = mk_alloc(sizeof *t);
	t->remote = r;
	t->from = mk_jid_to_domain(from);
	t->end = &t->first;
	t->next = r->routes;
	if (t->next != NULL)
		t->next->at = &t->next;
	t->at = &r->routes;
	r->routes = t;
	tsearch(t, &r->route_tree, by_domain);
	return t;
}

static void retry_overdue(struct mk_inst *, void *data)
{
	struct remote *r = data;

	r->overdue_timer = NULL;
	if (r->all->stage != MK_DRAIN_NONE) {
		retry_overdue_in(r, OVERDUE_MIN_MS);
		return;
	}
	while (r->overdue != NULL)
		catch_up(route_of(r, mk_stanza_from(r->overdue->stanza)));
	for (struct route *t = r->routes, *next; t != NULL; t = next) {
		next = t->next;
		if (t->out == NULL)
			connect_again(t);
		else if (t->is_open)
			route_flush(t);
	}
	remote_leave(r);
}

struct route *route_find(const struct out *o, const struct mk_jid *from, const struct mk_jid *to)
{
	const struct remote *r = out_remote(o);
	struct mk_jid *domain;
	struct route *t;

	if (!mk_str_eq(mk_jid_domain(r->jid), mk_jid_domain(to))) {
		domain = mk_jid_to_domain(to);
		r = find(domain);
		mk_jid_unref(&domain);
	}
	t = r != NULL ? r->routes : NULL;
	if (t != NULL && !mk_str_eq(mk_jid_domain(t->from), mk_jid_domain(from)))
		t = find_route(r, from);
	return t != NULL && t->out == o ? t : NULL;
}

/* The remote domain of `to`, which is usually r. */
static struct remote *remote_for(struct remote *r, const struct mk_jid *to)
{
	return mk_str_eq(mk_jid_domain(to), mk_jid_domain(r->jid)) ? r : remote_get(r->inst, to);
}

void remote_back(struct remote *r, struct out *o, struct waiting *first)
{
	struct waiting *last = NULL, *next;

	for (; first != NULL; first = next) {
		next = first->next;
		first->next = last;
		last = first;
	}
	for (; last != NULL; last = next) {
		struct route *t = route_of(remote_for(r, last->to), mk_stanza_from(last->stanza));
		next = last->next;
		put_at(t, &t->first, last);
		start_timer(t);
		if (t->out == NULL)
			carry_by(t, o);
	}
}

void remote_carry(struct remote *r, const struct mk_jid *from, struct out *o)
{
	carry_by(route_of(r, from), o);
}

void route_restore(struct remote *r, struct waiting *w)
{
	struct route *t = route_of(r, mk_stanza_from(w->stanza));
	struct out *o;

	wait(t, w);
	if (t->out != NULL)
		return;
	/* A stream that was handed over sends it when it continues (handover.c). */
	if ((o = find_answering(t)) != NULL) {
		carry_by(t, o);
		t->is_open = true;
		record_set(r->record, STATE_OPEN);
		return;
	}
	o = find_out(r);
	carry_by(t, o != NULL ? o : out_restore(r, t->from, NULL));
}

/* The remote domain of ev->to. */
static struct remote *find_for(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct remote **known = ev->entity != NULL ? mk_entity_slot_peek(ev->entity, remote_slot) : NULL;
	struct remote *r = known != NULL ? *known : NULL;

	if (r == NULL) {
		r = remote_get(i, ev->to);
		if (ev->entity != NULL)
			remote_attach(r, ev->entity);
	}
	return r;
}

static bool has_room(const struct route *t, const struct settings *c, size_t bytes)
{
	return t->bytes + bytes <= (size_t)c->queue && t->bytes <= mk_memory_allowance(bytes);
}

static struct waiting *waiting_new(struct remote *r, const struct mk_ev_stanza *ev)
{
	struct waiting *w = mk_alloc(sizeof *w);

	w->stanza = mk_stanza_ref_queued(ev->stanza);
	w->to = mk_jid_ref(ev->to);
	w->order = ++r->all->order;
	return w;
}

enum mk_verdict remote_stanza(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct settings *c = mk_inst_conf(i);
	struct waiting *w;
	struct remote *r;
	struct route *t;

	/* Never relay between other servers. */
	if (ev->from == NULL || !mk_claim_is_here(ev->from)) {
		mk_metric_add(i, M_REFUSED, 1);
		return MK_DROP;
	}
	if (!may_talk(i, ev->from, mk_jid_domain(ev->to)))
		return mk_ev_refuse(ev, MK_ERR_NOT_ALLOWED, "this server does not talk with that one");
	r = find_for(i, ev);
	if (r->outs == NULL && mk_now_usec() < r->retry_at) {
		mk_metric_add(i, M_RETURNED, 1);
		keep_overdue(r, waiting_new(r, ev));
		return mk_ev_refuse(ev, r->error, r->why);
	}
	t = route_of(r, ev->from);
	if (t->first != NULL && !has_room(t, c, mk_stanza_bytes(ev->stanza))) {
		mk_metric_add(i, M_RETURNED, 1);
		return mk_ev_refuse(ev, MK_ERR_RESOURCE_CONSTRAINT, "too much waits for that server");
	}
	w = waiting_new(r, ev);
	if (t->is_open && !t->has_caught_up && r->overdue != NULL)
		route_flush(t);
	if (t->is_open && t->first == NULL && out_send(t->out, w))
		return MK_DONE;
	wait(t, w);
	if (t->out == NULL)
		connect_route(t, false);
	return MK_DONE;
}

/* ---- dialback keys ------------------------------------------------------------------- */

void question_free(struct question *q)
{
	mk_jid_unref(&q->from);
	mk_jid_unref(&q->to);
	mk_free(q->id);
	mk_free(q->key);
	mk_free(q);
}

void question_back(struct mk_inst *i, struct question *q, const char *condition)
{
	q->condition = condition;
	mk_worker_ask(i, q->worker, question_answered, q);
}

static void drop_question(void *data) { question_free(data); }

static void ask(struct mk_inst *i, struct mk_entity *, const struct mk_jid *domain, void *data)
{
	struct remote *r = remote_get(i, domain);
	struct question *q = data;
	struct out *o = find_out(r);

	/* Anybody can make us connect to a domain by naming it, so limit the rate. */
	if (r->outs == NULL && r->failures != 0 && mk_now_usec() < r->failed_at + PAUSE_MS * 1000) {
		question_back(i, q, "remote-server-timeout");
		return;
	}
	q->next = r->questions;
	r->questions = q;
	out_work(o != NULL ? o : out_new(r, q->to));
}

void remote_ask(struct mk_inst *i, struct question *q)
{
	mk_entity_post(i, q->from, ask, q, drop_question);
}

/* ---- commands, the end --------------------------------------------------------------- */

/* Puts all streams that r uses into list, and returns their number. */
static size_t list_outs(const struct remote *r, struct out **list)
{
	size_t n = 0, k;

	for (struct out *o = r->outs; o != NULL; o = out_next(o))
		list[n++] = o;
	for (const struct route *t = r->routes; t != NULL; t = t->next) {
		for (k = 0; k < n && list[k] != t->out; k++)
			;
		if (k == n && t->out != NULL)
			list[n++] = t->out;
	}
	return n;
}

static size_t count_outs(const struct remote *r)
{
	size_t n = 0;

	for (const struct out *o = r->outs; o != NULL; o = out_next(o))
		n++;
	for (const struct route *t = r->routes; t != NULL; t = t->next)
		n++;
	return n;
}

static void reset(struct remote *r)
{
	struct out **list;
	size_t n;

	r->retry_at = r->failed_at = 0;
	r->failures = 0;
	r->stands_alone = false;
	r->too_large = 0;
	list = mk_arena_alloc(mk_turn_arena(), (count_outs(r) + 1) * sizeof *list);
	n = list_outs(r, list);
	if (n == 0)
		remote_leave(r);
	while (n > 0)                  /* closing the last one may free r       */
		out_close(list[--n]);
}

static void reset_ended(void *ended) { sem_post(ended); }

static void do_reset(struct mk_inst *, struct mk_entity *, const struct mk_jid *domain, void *ended)
{
	struct remote *r = find(domain);

	if (r != NULL)
		reset(r);
	reset_ended(ended);
}

/* Waits for the worker, because a stanza that is sent after the command could overtake the reset. */
void remote_reset(struct mk_inst *i, const struct mk_jid *domain)
{
	sem_t ended;

	sem_init(&ended, 0, 0);
	mk_entity_post(i, domain, do_reset, &ended, reset_ended);
	while (sem_wait(&ended) != 0)
		;
	sem_destroy(&ended);
}

/* The journal knows only the address in the stanza. */
static bool can_be_saved(const struct waiting *w)
{
	return mk_stanza_may_wait(w->stanza) && mk_stanza_to(w->stanza) != NULL &&
	       mk_jid_eq(mk_stanza_to(w->stanza), w->to);
}

void remote_save(struct remote *r)
{
	for (struct route *t = r->routes; t != NULL; t = t->next) {
		struct waiting *rest = NULL, **end = &rest, *w;

		while ((w = take_first(t)) != NULL) {
			if (can_be_saved(w)) {
				mk_stanza_keep(w->stanza);
				w->next = r->all->saved;
				r->all->saved = w;
			} else {
				w->next = NULL;
				*end = w;
				end = &w->next;
			}
		}
		while ((w = rest) != NULL) {
			rest = w->next;
			w->next = NULL;
			wait(t, w);
		}
	}
}

static void end(struct remote *r)
{
	while (r->outs != NULL)
		out_stop(r->outs);
	while (r->routes != NULL)
		route_refuse(r->routes, MK_ERR_REMOTE_SERVER_TIMEOUT, "this server talks with no others now");
	remote_free(r);
}

void remotes_end(void *data)
{
	struct remotes *all = data;

	all->is_ending = true;
	while (all->saved != NULL) {
		struct waiting *w = all->saved;
		all->saved = w->next;
		waiting_free(w);
	}
	while (all->tree != NULL)
		end(*(struct remote **)all->tree);
}
