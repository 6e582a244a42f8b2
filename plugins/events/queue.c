/*
 * events/queue.c - events that wait for another system, in a job of the plugin that tells it
 */
#include <meerkat/backoff.h>

#include "events.h"

#define TURN    (2 * 1000000)          /* usec: then others' domains, and a stop, have their turn */
#define PAGE    200
#define PAUSE   1000                   /* ms after a failure; doubled each time */
#define PAUSE_MAX (5 * 60 * 1000)

struct queue {
	struct mk_inst *events, *inst;         /* this plugin, and the one that tells */
	struct mk_store *store;
	const struct mk_events_to *to;
	struct mk_events_pause *pause;
};

static void went(const struct queue *q, const char *why)
{
	struct mk_events_pause *p = q->pause;

	if (why == NULL) {
		if (p->failures != 0)
			mk_log(q->inst, MK_NOTICE, "events are taken again", NULL);
		p->failures = 0;
		return;
	}
	if (p->failures == 0)
		mk_log(q->inst, MK_WARN, "events have to wait", "reason=%s", why);
	p->until = mk_now_usec() + mk_backoff(PAUSE, PAUSE_MAX, p->failures++) * 1000;
	mk_metric_add(q->events, FAILED, 1);
}

static struct mk_event *events_of(const struct queue *q, struct mk_arena *a, const struct mk_rows *rows)
{
	const struct settings *c = mk_inst_conf(q->events);
	int64_t oldest = mk_wall_ms() - c->keep;
	struct mk_event *e = mk_arena_alloc(a, rows->n * sizeof *e);

	for (uint32_t k = 0; k < rows->n; k++) {
		const struct mk_value *v = rows->row[k].v;

		e[k] = (struct mk_event){ .user = mk_value_str(&v[MK_EVENT_USER]),
			.json = mk_value_str(&v[MK_EVENT_BODY]), .id = mk_arena_printf(a, "%lld-%llx",
			(long long)v[MK_EVENT_ID].as.i, (unsigned long long)v[MK_EVENT_PART].as.i) };
		if (mk_uid_time(v[MK_EVENT_ID].as.i) < oldest)
			e[k].state = MK_EVENT_REFUSED;
		for (uint32_t b = k; b > 0 && e[k].before == NULL; b--)
			if (mk_str_eq(e[k].user, e[b - 1].user))
				e[k].before = &e[b - 1];
	}
	return e;
}

/* False: the others have to wait. */
static bool tell(const struct queue *q, const struct mk_rows *rows)
{
	struct mk_arena *a = mk_store_arena(q->store);
	struct mk_event *e = events_of(q, a, rows);
	struct mk_write *w = mk_arena_alloc(a, rows->n * sizeof *w);
	const char *why = q->to->tell(q->inst, a, e, rows->n);
	uint32_t n = 0, dropped = 0;

	for (uint32_t k = 0; k < rows->n; k++) {
		if (e[k].state != MK_EVENT_TAKEN && e[k].state != MK_EVENT_REFUSED)
			continue;
		dropped += e[k].state == MK_EVENT_REFUSED;
		w[n++] = (struct mk_write){ .op = MK_WRITE_DELETE, .table = q->to->table,
			.row = rows->row[k].v };
	}
	mk_metric_add(q->events, TOLD, n - dropped);
	mk_metric_add(q->events, DROPPED, dropped);
	if (dropped != 0)
		mk_log(q->inst, MK_WARN, "events were refused, or too old", "n=%u", dropped);
	went(q, why);
	/* What can't be deleted is told again. */
	return (n == 0 || mk_batch(q->store, w, n, NULL) == MK_STORE_OK) && why == NULL;
}

static bool tell_domain(const struct queue *q, struct mk_str domain, mk_usec until)
{
	const struct mk_value partition = mk_text(domain);
	const struct mk_range first = { .size = sizeof first, .limit = PAGE };
	struct mk_rows rows;

	do {
		if (mk_query(q->store, q->to->table, &partition, &first, &rows) != MK_STORE_OK)
			return false;
		if (rows.n != 0 && !tell(q, &rows))
			return false;
	} while (rows.more && mk_now_usec() < until);
	return true;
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

void events_turn(struct mk_inst *events, struct mk_inst *i, struct mk_store *st,
	const struct mk_events_to *to, struct mk_events_pause *pause)
{
	const struct queue q = { events, i, st, to, pause };
	struct mk_value behind[] = { mk_absent(), mk_int(INT64_MAX), mk_int(INT64_MAX) };
	mk_usec now = mk_now_usec();
	struct mk_rows rows;

	if (now < pause->until)
		return;
	while (mk_scan(st, to->table, MK_STR_NONE, behind[0].type != 0 ? behind : NULL, 1, &rows) ==
	       MK_STORE_OK && rows.n != 0) {
		behind[0] = rows.row[0].v[MK_EVENT_DOMAIN];
		if (is_ours(i, mk_value_str(&behind[0])) &&
		    !tell_domain(&q, mk_value_str(&behind[0]), now + TURN))
			return;
	}
}
