/*
 * announce/line.c - each worker's queue of announcements
 *
 * Sending a hundred thousand at once would delay users' own messages. So ten times a second, a
 * timer sends as many as the rate allows. The workers share the rate, because one of them may have all
 * the work.
 */
#include "announce.h"

#include <meerkat/cache.h>
#include <meerkat/fanout.h>
#include <stdatomic.h>

#define TICK_MS 100

struct item {
	struct item *next;
	struct mk_jid *to;             /* a user; with after, a domain          */
	struct mk_stanza *s;           /* NULL: the message of the day          */
	char *after;                   /* only after an upgrade: where "all" goes on */
	size_t bytes;                  /* of s, in the first item that has it   */
};
/* The queue of one host type on one worker. */
struct line {
	struct line *next;
	struct mk_inst *inst;
	struct item *first, **end;
	const struct mk_stanza *latest;        /* only to be compared           */
	struct mk_timer *timer;
	int64_t newest;                /* the highest id announced              */
};
static uint32_t slot;                  /* struct line *: one for each host type */
static _Atomic unsigned workers;       /* of this server                        */
static _Atomic size_t waiting_bytes;

bool line_is_full(void) { return waiting_bytes >= WAITING_BYTES * (size_t)workers; }

static struct line *line_of(struct mk_inst *i)
{
	struct line *l = *(struct line **)mk_worker_slot(slot);

	while (l != NULL && l->inst != i)
		l = l->next;
	return l;
}

static void item_free(struct item *one)
{
	waiting_bytes -= one->bytes;
	mk_free(one->after);
	mk_jid_unref(&one->to);
	mk_stanza_unref(&one->s);
	mk_free(one);
}

/* ---- messages of the day --------------------------------------------------------------------- */

static struct mk_table_cache *motds;

int line_start(struct mk_inst *i)
{
	static const struct mk_table *const cached[] = { &motd_table, NULL };
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .name = "motd",
		.tables = cached, .key_columns = 1 };

	return mk_table_cache_add(i, &spec, &motds);
}

bool line_has_motd(const struct mk_jid *user)
{
	return mk_table_cache_get(motds, mk_jid_domain(user), NULL, NULL) != 0;
}

/* Each user gets it once. */
struct offer { struct mk_jid *to; struct mk_stanza *s; int64_t id; };

static void take_id(void *offer, const struct mk_value *row) { ((struct offer *)offer)->id = row[M_ID].as.i; }

static void take_message(void *offer, const struct mk_value *row)
{
	struct offer *o = offer;
	struct mk_jid *domain = NULL;

	if (row[M_ID].as.i == o->id && mk_jid_parse(mk_value_str(&row[M_DOMAIN]), &domain) == 0)
		o->s = announcement(NULL, domain, mk_value_str(&row[M_SUBJECT]), mk_value_str(&row[M_TEXT]));
	mk_jid_unref(&domain);
}

static void offer_motd(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct offer *o = data;
	const struct mk_value row[S_COLUMNS] = { mk_text(mk_jid_domain(o->to)), mk_text(mk_jid_local(o->to)),
		mk_int(o->id) };
	struct mk_row had;
	enum mk_store_status s = mk_get(st, &seen_table, row, &had);

	if ((s != MK_STORE_OK && s != MK_STORE_NOTFOUND) || (s == MK_STORE_OK && had.v[S_ID].as.i >= o->id))
		return;
	mk_table_cache_get(motds, mk_jid_domain(o->to), take_message, o);
	/* Another client of the user may have come at the same time. */
	if (o->s == NULL ||
	    mk_put(st, &seen_table, row, s == MK_STORE_OK ? had.version : MK_NEW) != MK_STORE_OK)
		return;
	mk_send_to(o->s, o->to);
	mk_metric_add(i, MOTDS, 1);
}

static void offer_free(struct mk_inst *, void *data)
{
	struct offer *o = data;

	mk_jid_unref(&o->to);
	mk_stanza_unref(&o->s);
	mk_free(o);
}

/* ---- the line -------------------------------------------------------------------------------- */

/* Sends one entry. Returns false if it has to wait. */
static bool serve(struct line *l, const struct item *one)
{
	struct offer found = { 0 }, *o;
	int r;

	if (one->after != NULL) {
		broadcast_resume(l->inst, one->to, one->s, one->after);
		return true;
	}
	if (one->s != NULL) {
		if (!mk_send_if_room(one->s, one->to))
			return false;
		mk_metric_add(l->inst, SENT, 1);
		return true;
	}
	if ((r = mk_table_cache_get(motds, mk_jid_domain(one->to), take_id, &found)) <= 0)
		return r == 0;
	o = mk_alloc(sizeof *o);
	*o = (struct offer){ mk_jid_to_bare(one->to), NULL, found.id };
	mk_job(l->inst, offer_motd, offer_free, o);
	return true;
}

/* Whether the rate allows another message now. Time that a late timer has left unused is made up for. */
static bool take_from_rate(struct mk_inst *i)
{
	const struct announce_conf *c = mk_inst_conf(i);
	struct announce_state *s = mk_inst_data(i);
	const int64_t now_ns = mk_now_usec() * 1000, oldest_ns = now_ns - INT64_C(2000000) * TICK_MS;
	int64_t due_ns = atomic_load(&s->next_due_ns);

	while (due_ns <= now_ns)
		if (atomic_compare_exchange_weak(&s->next_due_ns, &due_ns,
		    (due_ns > oldest_ns ? due_ns : oldest_ns) + INT64_C(1000000000) / c->rate))
			return true;
	return false;
}

static void run_line(struct mk_inst *i, void *data)
{
	struct line *l = data;
	struct item *one;

	l->timer = NULL;
	while ((one = l->first) != NULL && (one->after != NULL || take_from_rate(i)) && serve(l, one)) {
		l->first = one->next;
		if (l->first == NULL)
			l->end = &l->first;
		item_free(one);
	}
	if (l->first != NULL)
		l->timer = mk_timer_start(i, TICK_MS, run_line, l);
}

static void add(struct mk_inst *i, struct item one)
{
	struct line *l = line_of(i);
	struct item *x = mk_alloc(sizeof *x);

	*x = one;
	if (l == NULL) {
		item_free(x);
		return;
	}
	if (x->s != NULL && (x->s != l->latest || l->first == NULL)) {
		x->bytes = mk_stanza_bytes(x->s);
		waiting_bytes += x->bytes;
		l->latest = x->s;
	}
	*l->end = x;
	l->end = &x->next;
	if (l->timer == NULL)
		l->timer = mk_timer_start(i, 0, run_line, l);
}

void line_add(struct mk_inst *i, const struct mk_jid *to, struct mk_stanza *s)
{
	add(i, (struct item){ .to = mk_jid_ref(to), .s = mk_stanza_ref(s) });
}
void line_add_motd(struct mk_inst *i, const struct mk_jid *to, int64_t id)
{
	struct line *l = line_of(i);

	/* The invalidation of the old message may arrive later. */
	if (l != NULL && id > l->newest) {
		l->newest = id;
		mk_table_cache_refresh(motds, NULL, mk_jid_domain(to));
	}
	add(i, (struct item){ .to = mk_jid_ref(to) });
}

/* ---- to the next process --------------------------------------------------------------------- */

static int lines_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	const struct mk_stanza *last = NULL;

	mk_pack_int(p, mk_worker_here());
	for (const struct line *l = *(struct line *const *)data; l != NULL; l = l->next)
		for (const struct item *one = l->first; one != NULL; one = one->next) {
			mk_pack_jid(p, one->to);
			mk_pack_str(p, one->after != NULL ? mk_strz(one->after) : MK_STR_NONE);
			mk_pack_int(p, one->s != last);        /* most share their stanza */
			if (one->s != last)
				mk_pack_stanza(p, one->s);
			last = one->s;
		}
	mk_pack_jid(p, NULL);
	return 0;
}

static int lines_unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct mk_stanza *last = NULL;
	struct mk_jid *to;

	/* All workers see it if their number has changed, and only one may send. */
	if (mk_unpack_int(u, 0, UINT32_MAX) % atomic_load(&workers) != mk_worker_here())
		return 0;
	while ((to = mk_unpack_jid(u)) != NULL) {
		struct mk_str after = mk_unpack_str(u);
		struct line *l = *(struct line **)data;

		if (mk_unpack_int(u, 0, 1) != 0) {
			mk_stanza_unref(&last);
			last = mk_unpack_stanza(u);
		}
		while (l != NULL && !mk_streq(mk_domain_type(to), mk_inst_type(l->inst)))
			l = l->next;
		if (l != NULL && mk_unpack_ok(u))
			add(l->inst, (struct item){ .to = mk_jid_ref(to),
				.s = last != NULL ? mk_stanza_ref(last) : NULL,
				.after = after.p != NULL ? mk_strndup(after.p, after.n) : NULL });
		mk_jid_unref(&to);
	}
	mk_stanza_unref(&last);
	return 0;
}

/* ---- life ------------------------------------------------------------------------------------ */

/* The core stops the timer. */
static void line_free(struct line *l)
{
	while (l->first != NULL) {
		struct item *next = l->first->next;
		item_free(l->first);
		l->first = next;
	}
	mk_free(l);
}

static void lines_free(void *data)
{
	struct line *l = *(struct line **)data;

	while (l != NULL) {
		struct line *next = l->next;
		line_free(l);
		l = next;
	}
}

int line_load(struct mk_module *m)
{
	static const struct mk_slot s = { .size = sizeof s, .scope = MK_SLOT_WORKER,
		.bytes = sizeof(struct line *), .fini = lines_free, .name = "lines", .version = 1,
		.pack = lines_pack, .unpack = lines_unpack };

	return mk_slot_register(m, &s, &slot);
}

int line_worker_start(struct mk_inst *i)
{
	struct line **lines = mk_worker_slot(slot), *l = mk_alloc(sizeof *l);
	unsigned known = atomic_load(&workers), here = mk_worker_here() + 1;

	while (here > known && !atomic_compare_exchange_weak(&workers, &known, here))
		;
	l->inst = i;
	l->end = &l->first;
	l->next = *lines;
	*lines = l;
	return 0;
}

void line_worker_stop(struct mk_inst *i)
{
	struct line **at = mk_worker_slot(slot), *l;

	while (*at != NULL && (*at)->inst != i)
		at = &(*at)->next;
	l = *at;
	/* With the last host type the slot has gone already. */
	if (l == NULL)
		return;
	*at = l->next;
	line_free(l);
}
