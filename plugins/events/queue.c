/*
 * events/queue.c - events that wait for another system, in a job of the plugin that tells it
 *
 * Users take turns (round.h).
 *
 * After a failure all events wait, so that they stay in order through an outage. But an error (DECLINED) can
 * also mean that the system will never take one particular event. If the same event is declined several times
 * in a row, later ones are tried as probes. Once the system takes one, it is known to work, and the declined
 * events are postponed: they are retried on their own, and nothing waits for them.
 *
 * Probes do not help if most events are INVALID, or if no more can be postponed. Then sweeps try each later
 * event once, so that those which the system takes are not held up.
 */
#include <stdio.h>

#include <meerkat/backoff.h>
#include <meerkat/cursor.h>

#include "events.h"
#include "round.h"

#define TURN    (2 * 1000000)          /* usec: then others' domains, and a stop, have their turn */
#define DOMAIN_TURN 100000             /* usec that each domain has even after that */
#define PAUSE   1000                   /* ms after a failure; doubled each time */
#define PAUSE_MAX (5 * 60 * 1000)
#define PAUSE_DECLINED (30 * 1000)     /* the longest while the system answers  */
#define ROUNDS  4                      /* declines of one event before probes begin */
#define PROBES  8                      /* in each further round                 */
#define SWEEP_ROWS 32                  /* read at a time                        */
#define SWEEP_AGE_MS 5000              /* younger events may not all be written yet */

/* A row of the table, and what became of it in this turn. */
struct entry { const struct mk_value *row; struct mk_event event; };

/* One turn. */
struct queue {
	struct mk_inst *events, *inst;         /* this plugin, and the one that tells */
	struct mk_store *store;
	const struct mk_events_to *to;
	struct mk_events_pause *pause;
	struct backlog *backlog;
	mk_usec until;
	int64_t oldest_id;             /* older events are given up             */
	int64_t recent_id;             /* older ones have waited for half of keep */
	bool has_taken;                /* the system took an event              */
	bool has_more;                 /* a domain needs a further round        */
	bool has_gap;                  /* events before the blocker were passed over */
	struct mk_arena *arena;        /* lasts for the turn                    */
	const char *why;               /* of the failure that ended the turn    */
	const struct entry *blocker;   /* if that was a declined event          */
};

static int64_t id_of(const struct entry *e) { return e->row[MK_EVENT_ID].as.i; }

static struct entry entry_of(const struct queue *q, const struct mk_value *row)
{
	return (struct entry){ row, { .user = mk_value_str(&row[MK_EVENT_USER]),
		.json = mk_value_str(&row[MK_EVENT_BODY]),
		.id = mk_arena_printf(mk_store_arena(q->store), "%lld-%llx", (long long)row[MK_EVENT_ID].as.i,
			(unsigned long long)row[MK_EVENT_PART].as.i) } };
}

static bool is_ours(const struct mk_inst *i, struct mk_str domain)
{
	struct mk_jid *j;
	bool is;

	if (mk_jid_make(MK_STR_NONE, domain, MK_STR_NONE, &j) < 0)
		return false;
	is = mk_streq(mk_domain_type(j), mk_inst_type(i));
	mk_jid_unref(&j);
	return is;
}

/* ---- one attempt ------------------------------------------------------------------------------- */

/* Tells the entries that wait, and sets their states. Returns why some were not taken, or NULL. */
static const char *attempt(struct queue *q, struct entry *entries, uint32_t count)
{
	struct mk_arena *a = mk_store_arena(q->store);
	struct mk_event *e = mk_arena_alloc(a, (count + 1) * sizeof *e);
	uint32_t n = 0;

	for (uint32_t k = 0; k < count; k++) {
		if (entries[k].event.state != MK_EVENT_WAITS)
			continue;
		e[n] = entries[k].event;
		for (uint32_t b = n; b > 0 && e[n].before == NULL; b--)
			if (mk_str_eq(e[n].user, e[b - 1].user))
				e[n].before = &e[b - 1];
		n++;
	}
	const char *why = n != 0 ? q->to->tell(q->inst, a, e, n) : NULL;

	for (uint32_t k = 0; k < n; k++)
		q->has_taken |= e[k].state == MK_EVENT_TAKEN;
	for (uint32_t k = 0; k < count; k++)
		if (entries[k].event.state == MK_EVENT_WAITS)
			entries[k].event.state = e++->state;
	return why;
}

/* Deletes and counts what was taken or given up. False: storage failed, so they are told again. */
static bool finish(const struct queue *q, const struct entry *entries, uint32_t count)
{
	struct mk_write *w = mk_arena_alloc(mk_store_arena(q->store), (count + 1) * sizeof *w);
	uint32_t n = 0, dropped = 0;

	for (const struct entry *e = entries; e < entries + count; e++) {
		if (e->event.state != MK_EVENT_TAKEN && e->event.state != MK_EVENT_REFUSED)
			continue;
		struct postponed *p = postponed_find(q->backlog, e->event.id);

		if (p != NULL)
			postponed_remove(q->backlog, p);
		dropped += e->event.state == MK_EVENT_REFUSED;
		w[n++] = (struct mk_write){ .op = MK_WRITE_DELETE, .table = q->to->table, .row = e->row };
	}
	mk_metric_add(q->events, TOLD, n - dropped);
	mk_metric_add(q->events, DROPPED, dropped);
	if (dropped != 0)
		mk_log(q->inst, MK_WARN, "events were refused, or too old", "n=%u", dropped);
	return mk_write_each(q->store, w, n, NULL) == MK_STORE_OK;
}

/* ---- in order ---------------------------------------------------------------------------------- */

/* For a declined event. False: the others wait for it. */
static bool postpone(const struct queue *q, struct entry *e, const char *why)
{
	struct postponed *p = postponed_find(q->backlog, e->event.id);

	if (p == NULL && id_of(e) > q->backlog->overtaken)
		return false;
	if (p == NULL && e->event.state == MK_EVENT_INVALID) {
		mk_event_refuse(q->inst, &e->event, why);
		return true;
	}
	if (p == NULL)
		p = postponed_add(q->backlog, e->event.id, id_of(e), e->event.json.n,
			q->oldest_id);
	/* So many declined events suggest a partial outage. They wait for its end, without probes, but not
	 * for so long that those behind them expire. */
	if (p == NULL && id_of(e) >= q->recent_id) {
		if (q->blocker == NULL)
			q->backlog->rounds = 0;
		return false;
	}
	/* The system may be failing as a whole again: nothing is given up without new proof that it works. */
	if (p == NULL && !q->has_taken && strcmp(q->backlog->blocker, e->event.id) != 0) {
		q->backlog->overtaken = 0;
		return false;
	}
	if (p == NULL) {
		mk_event_refuse(q->inst, &e->event, mk_arena_printf(mk_store_arena(q->store),
			"%s, and too many events are postponed", why));
		return true;
	}
	if (p->failures == 0) {
		mk_log(q->inst, MK_WARN, "an event is postponed; later ones go first",
			"id=%s user=%.*s reason=%s", e->event.id, (int)e->event.user.n, e->event.user.p, why);
		mk_metric_add(q->events, POSTPONED, 1);
	}
	p->until = mk_now_usec() + mk_backoff(PAUSE, PAUSE_MAX, p->failures++) * 1000;
	return true;
}

/* Sets q->why, and perhaps q->blocker, if the other events have to wait. */
static void tell_entries(struct queue *q, struct entry *entries, uint32_t n)
{
	const char *why;

	while ((why = attempt(q, entries, n)) != NULL) {
		bool has_failed = false, has_postponed = false;

		for (struct entry *e = entries; e < entries + n; e++) {
			has_failed |= e->event.state == MK_EVENT_FAILED;
			if (e->event.state != MK_EVENT_DECLINED && e->event.state != MK_EVENT_INVALID)
				continue;
			if (postpone(q, e, why)) {
				has_postponed = true;
				/* Not to be looked at again in this turn. */
				if (e->event.state != MK_EVENT_REFUSED)
					e->event.state = MK_EVENT_ASKED;
			} else if (q->blocker == NULL) {
				q->blocker = e;
			}
		}
		if (has_failed)
			q->blocker = NULL;
		if (has_failed || q->blocker != NULL || !has_postponed) {
			q->why = why;
			return;
		}
		if (mk_now_usec() >= q->until)
			return;
	}
}

/* False: the turn ends here. *is_whole_out: no event that the round has admitted is still untried. */
static bool tell_page(struct queue *q, struct round *r, const struct mk_rows *rows, bool *is_whole_out)
{
	struct entry *entries = mk_arena_alloc(mk_store_arena(q->store), (rows->n + 1) * sizeof *entries);
	uint32_t n = 0;

	for (uint32_t k = 0; k < rows->n; k++) {
		struct entry e = entry_of(q, rows->row[k].v);
		const struct postponed *p = postponed_find(q->backlog, e.event.id);
		bool is_old = id_of(&e) < q->oldest_id;

		/* After an outage very many can be too old: those are only counted. */
		if (is_old && p != NULL)
			mk_event_refuse(q->inst, &e.event, "it was postponed for longer than keep");
		else if (is_old)
			e.event.state = MK_EVENT_REFUSED;
		else if (p != NULL ? mk_now_usec() < p->until : !round_admits(r, e.event.user, id_of(&e)))
			continue;
		entries[n++] = e;
	}
	*is_whole_out = true;
	if (n == 0)
		return true;
	const mk_usec began = mk_now_usec();

	tell_entries(q, entries, n);
	for (uint32_t k = 0; k < n; k++)
		*is_whole_out &= entries[k].event.state != MK_EVENT_WAITS;
	const bool is_stored = finish(q, entries, n);

	round_told(r, mk_now_usec() - began);
	return is_stored && q->why == NULL;
}

/* The end of the turn needs the reason, and the blocker's key and id, when their page is gone. */
static void keep_failure(struct queue *q)
{
	if (q->why != NULL)
		q->why = mk_arena_strdup(q->arena, q->why);
	if (q->blocker == NULL)
		return;
	struct { struct entry e; struct mk_value key[3]; } *kept = mk_arena_alloc(q->arena, sizeof *kept);

	kept->e.row = memcpy(kept->key, q->blocker->row, sizeof kept->key);
	kept->key[0] = mk_text(mk_str_copy(q->arena, mk_value_str(&kept->key[0])));
	kept->e.event.id = mk_arena_strdup(q->arena, q->blocker->event.id);
	kept->e.event.state = q->blocker->event.state;
	q->blocker = &kept->e;
}

/* Goes on with the domain's round, until that or the time ends. False: the turn ends here. */
static bool tell_domain(struct queue *q, struct mk_str domain)
{
	struct round *r = round_of(&q->backlog->domains, domain);
	const struct mk_value partition = mk_text(domain), after[] = { r->after[0], r->after[1] };
	struct mk_cursor c = { .table = q->to->table, .partition = &partition,
		.after = r->has_begun ? after : NULL };
	const mk_usec began = mk_now_usec();
	mk_usec now = began;
	bool is_cut_short = false, is_whole;

	MK_EACH_PAGE(page, q->store, &c) {
		const mk_usec asked = now;
		const struct mk_value *last = page->row[page->n - 1].v;
		/* Rows may yet be written before a young one, and a round that went on would miss them. */
		const bool may_resume = last[MK_EVENT_ID].as.i < mk_uid_at(mk_wall_ms() - SWEEP_AGE_MS);

		if (!tell_page(q, r, page, &is_whole)) {
			q->has_gap = q->blocker != NULL && r->first_passed <= id_of(q->blocker);
			keep_failure(q);
			return false;
		}
		if (!is_whole) {
			round_drop(&q->backlog->domains, r);
			return true;
		}
		now = mk_now_usec();
		const bool goes_on = round_advance(r, last, now - asked);
		const bool is_late = now >= q->until && now >= began + DOMAIN_TURN;

		if (page->more && goes_on && is_late && may_resume)
			return true;
		is_cut_short = page->more && (!goes_on || is_late);
		if (is_cut_short)
			break;
	}
	if (is_cut_short || r->first_passed != INT64_MAX) {
		round_restart(r);
		q->has_more = true;
	} else {
		round_drop(&q->backlog->domains, r);
	}
	return c.status == MK_STORE_OK;
}

/* False: the turn ends here. */
static bool tell_domains(struct queue *q)
{
	struct mk_cursor domains = { .table = q->to->table, .first_of_partitions = true };

	q->has_more = false;
	MK_EACH_ROW(first, q->store, &domains) {
		const struct mk_str domain = mk_value_str(&first->v[MK_EVENT_DOMAIN]);

		if (is_ours(q->inst, domain) && !tell_domain(q, domain)) {
			rounds_drop_all(&q->backlog->domains);
			return false;
		}
	}
	rounds_drop_unvisited(&q->backlog->domains);
	return domains.status == MK_STORE_OK;
}

/* ---- past a declined event ---------------------------------------------------------------------- */

/* key may be NULL. */
static void position_set(struct position *p, const struct mk_value *key)
{
	mk_free(p->domain);
	p->domain = NULL;
	if (key == NULL)
		return;
	struct mk_str domain = mk_value_str(&key[MK_EVENT_DOMAIN]);

	p->domain = mk_alloc(domain.n + 1);
	if (domain.n != 0)
		memcpy(p->domain, domain.p, domain.n);
	p->id = key[MK_EVENT_ID].as.i;
	p->part = key[MK_EVENT_PART].as.i;
}

/* The next event behind the last probe, in any domain. False: there is none, and probing starts over. */
static bool probe_next(const struct queue *q, struct entry *out)
{
	struct backlog *b = q->backlog;
	struct mk_rows rows;

	if (b->probe.domain == NULL)
		position_set(&b->probe, q->blocker->row);
	for (;;) {
		const struct mk_value after[] = { mk_textz(b->probe.domain), mk_int(b->probe.id),
			mk_int(b->probe.part) };

		if (mk_scan(q->store, q->to->table, MK_STR_NONE, after, 1, &rows) != MK_STORE_OK ||
		    rows.n == 0) {
			position_set(&b->probe, NULL);
			return false;
		}
		*out = entry_of(q, rows.row[0].v);
		position_set(&b->probe, out->row);
		if (!is_ours(q->inst, mk_strz(b->probe.domain)))
			b->probe.id = b->probe.part = INT64_MAX;
		else if (postponed_find(b, out->event.id) == NULL && id_of(out) >= q->oldest_id)
			return true;
	}
}

/* Tries the rows that belong to the sweep until the turn is over, and moves past them. False: a failure. */
static bool sweep_page(struct queue *q, const struct mk_rows *rows)
{
	struct backlog *b = q->backlog;
	struct entry *entries = mk_arena_alloc(mk_store_arena(q->store), rows->n * sizeof *entries);
	uint32_t n = 0, tried = 0;
	bool is_ok = true;

	for (uint32_t k = 0; k < rows->n; k++) {
		const struct entry e = entry_of(q, rows->row[k].v);

		if (id_of(&e) > b->sweep.after_id && id_of(&e) <= b->sweep.last_id &&
		    id_of(&e) >= q->oldest_id && postponed_find(b, e.event.id) == NULL &&
		    is_ours(q->inst, mk_value_str(&e.row[MK_EVENT_DOMAIN])))
			entries[n++] = e;
	}
	while (is_ok && tried < n && (tried == 0 || mk_now_usec() < q->until)) {
		attempt(q, entries, n);
		is_ok = entries[tried].event.state != MK_EVENT_WAITS;
		for (uint32_t k = tried; k < n; k++)
			is_ok &= entries[k].event.state != MK_EVENT_FAILED;
		while (tried < n && entries[tried].event.state != MK_EVENT_WAITS)
			tried++;
	}
	if (!finish(q, entries, n) || !is_ok)
		return false;
	position_set(&b->sweep.at, tried < n ? entries[tried - 1].row : rows->row[rows->n - 1].v);
	return true;
}

static bool needs_sweep(const struct queue *q)
{
	return postponed_is_full(q->backlog) ||
	       (q->blocker->event.state == MK_EVENT_INVALID && q->backlog->rounds >= ROUNDS && !q->has_taken);
}

/* True: the next turn need not wait, since it continues the sweep, or gets past the blocker. */
static bool sweep(struct queue *q)
{
	struct backlog *b = q->backlog;
	struct position *at = &b->sweep.at;

	if (at->domain == NULL)
		b->sweep.last_id = mk_uid_at(mk_wall_ms() - SWEEP_AGE_MS);
	for (q->until = mk_now_usec() + TURN; needs_sweep(q) && mk_now_usec() < q->until; ) {
		MK_SCRATCH(q->store);
		const struct mk_value key[] = { mk_textz(at->domain), mk_int(at->id), mk_int(at->part) };
		const struct mk_value *after = at->domain != NULL ? key : NULL;
		struct mk_rows rows;

		if (mk_scan(q->store, q->to->table, MK_STR_NONE, after, SWEEP_ROWS, &rows) != MK_STORE_OK)
			return false;
		if (rows.n == 0) {
			position_set(at, NULL);
			b->sweep.after_id = b->sweep.last_id;
			return false;
		}
		if (!sweep_page(q, &rows))
			return false;
		if (at->id > b->sweep.last_id || !is_ours(q->inst, mk_strz(at->domain)))
			at->id = at->part = INT64_MAX;
		else if (at->id <= b->sweep.after_id)
			*at = (struct position){ at->domain, b->sweep.after_id, INT64_MAX };
	}
	return true;
}

/* Counts a decline of q->blocker. True: the system takes other events, so the next turn postpones it,
 * and any other event that exists now and is declined. Also true while a sweep is unfinished. */
static bool may_overtake(struct queue *q)
{
	struct backlog *b = q->backlog;
	mk_usec until = mk_now_usec() + TURN;
	struct entry e = { 0 };

	if (strcmp(b->blocker, q->blocker->event.id) != 0) {
		snprintf(b->blocker, sizeof b->blocker, "%s", q->blocker->event.id);
		b->rounds = 0;
		position_set(&b->probe, NULL);
	}
	/* A probe could overtake its user's events that were passed over. */
	if (++b->rounds < ROUNDS || (q->has_gap && !q->has_taken))
		return needs_sweep(q) && sweep(q);
	for (int k = 0; k < PROBES && !q->has_taken && mk_now_usec() < until && probe_next(q, &e); k++) {
		attempt(q, &e, 1);
		if (!finish(q, &e, 1) || e.event.state == MK_EVENT_FAILED)
			break;
	}
	const bool goes_on = e.event.state != MK_EVENT_FAILED && needs_sweep(q) && sweep(q);

	if (q->has_taken)
		b->overtaken = mk_uid();
	return q->has_taken || goes_on;
}

/* ---- a turn ------------------------------------------------------------------------------------- */

static void pause_set(struct queue *q)
{
	struct mk_events_pause *p = q->pause;

	if (q->why == NULL) {
		if (p->failures != 0 && q->has_taken)
			mk_log(q->inst, MK_NOTICE, "events are taken again", NULL);
		p->failures = 0;
		return;
	}
	/* Events got through before this failure, so the system has just worked. */
	if (q->has_taken && p->failures > 1)
		p->failures = 1;
	if (p->failures == 0)
		mk_log(q->inst, MK_WARN, "events have to wait", "reason=%s", q->why);
	mk_metric_add(q->events, FAILED, 1);
	int64_t ms = mk_backoff(PAUSE, q->blocker != NULL ? PAUSE_DECLINED : PAUSE_MAX, p->failures++);

	if (q->blocker != NULL && may_overtake(q))
		p->failures = 1;
	else
		p->until = mk_now_usec() + ms * 1000;
}

void events_turn(struct mk_inst *events, struct mk_inst *i, struct mk_store *st,
	const struct mk_events_to *to, struct mk_events_pause *pause)
{
	const struct settings *c = mk_inst_conf(events);
	struct state *s = mk_inst_data(events);
	mk_usec now = mk_now_usec();
	struct backlog *backlog = backlog_of(&s->backlogs, to->table->name);

	if (health_begin_turn(&s->backlogs, backlog))
		pause->until = 0;
	if (now < pause->until)
		return;
	struct queue q = { .events = events, .inst = i, .store = st, .to = to, .pause = pause,
		.backlog = backlog, .until = now + TURN, .oldest_id = mk_retention_uid(c->keep),
		.recent_id = mk_retention_uid(c->keep / 2), .arena = mk_store_arena(st) };

	while (tell_domains(&q) && q.has_more && mk_now_usec() < q.until)
		continue;
	pause_set(&q);
	health_end_turn(&s->backlogs, backlog, i, q.why);
}
