/*
 * session/busy.c - see busy.h
 *
 * The table of a worker is made when it first counts, and ends with mk_busy_take. Its size is
 * limited. Busy addresses occur often, so they get an entry before it is full.
 */
#include "session/busy.h"

#include <stdlib.h>

#include "base/clock.h"
#include "loop/worker.h"
#include "session/parcel.h"
#include "xml/pack.h"
#include "base/ban.h"

#define PEOPLE_MAX  16384              /* addresses of a worker                 */
#define PLUGINS_MAX 256                /* a power of 2                          */

struct person {
	struct mk_map_node node;       /* by bare address                       */
	struct mk_jid *jid;            /* ref                                   */
	struct mk_busy_sum sum;
};
struct plugin { const struct mk_module *module; struct mk_busy_sum sum; };
struct table {
	struct mk_map people;
	struct plugin plugins[PLUGINS_MAX];
};

static _Thread_local struct table *table;
static _Thread_local struct { unsigned depth; struct mk_jid *who; int64_t began, stanzas; } now;

static bool person_eq(const struct mk_map_node *n, const void *key, size_t)
{
	return mk_jid_bare_eq(MK_CONTAINER(n, struct person, node)->jid, key);
}

static bool is_on(void)
{
	return atomic_load_explicit(&mk_watching, memory_order_relaxed) & MK_WATCHING_TOP;
}

/* Returns NULL if measuring has stopped. */
static struct table *table_get(void)
{
	if (table == NULL && is_on()) {
		table = mk_alloc(sizeof *table);
		mk_map_init(&table->people, person_eq);
	}
	return table;
}

/* ---- counting ------------------------------------------------------------------------ */

void mk_busy_begin(const struct mk_jid *who)
{
	if (now.depth++ > 0)
		return;
	if (who == NULL || !is_on())
		return;
	now.who = mk_jid_ref(who);
	now.stanzas = 0;
	now.began = mk_clock_ns();
}

void mk_busy_stanza(void) { now.stanzas++; }

static void count(const struct mk_jid *who, int64_t ns, int64_t stanzas)
{
	struct table *t = table_get();
	struct mk_map_node *n = t != NULL ? mk_map_find(&t->people, who->bare_hash, who, 0) : NULL;
	struct person *p;

	if (t == NULL)
		return;
	if (n != NULL) {
		p = MK_CONTAINER(n, struct person, node);
	} else if (t->people.count < PEOPLE_MAX) {
		p = mk_alloc(sizeof *p);
		p->jid = mk_jid_to_bare(who);
		mk_map_insert(&t->people, &p->node, who->bare_hash);
	} else {
		return;
	}
	p->sum.cpu_ns += ns;
	p->sum.stanzas += stanzas;
}

void mk_busy_sent_by(const struct mk_jid *who)
{
	if (is_on())
		count(who, 0, 1);
}

void mk_busy_end(void)
{
	if (--now.depth > 0 || now.who == NULL)
		return;
	count(now.who, mk_clock_ns() - now.began, now.stanzas);
	mk_jid_unref(&now.who);
}

static struct plugin *plugin_get(const struct mk_module *m)
{
	struct table *t = table_get();

	for (size_t k = (uintptr_t)m >> 5, tries = 0; t != NULL && tries < PLUGINS_MAX; k++, tries++) {
		struct plugin *p = &t->plugins[k % PLUGINS_MAX];
		if (p->module == NULL)
			p->module = m;
		if (p->module == m)
			return p;
	}
	return NULL;
}

void mk_busy_plugin(const struct mk_module *m, int64_t ns)
{
	struct plugin *p = plugin_get(m);

	if (p != NULL) {
		p->sum.cpu_ns += ns;
		p->sum.stanzas++;
	}
}

/* ---- memory ----------------------------------------------------------------------------- */

static void weigh_plugin(void *arg, const struct mk_module *m, size_t bytes)
{
	struct plugin *p = plugin_get(m);
	int64_t *sum = arg;

	*sum += (int64_t)bytes;
	if (p != NULL)
		p->sum.bytes += (int64_t)bytes;
}

static int64_t weigh(const struct mk_jid *who, struct mk_pack *scratch)
{
	const struct mk_entity *e = mk_entity_find(who);
	int64_t sum = 0;

	if (e == NULL)
		return 0;
	sum = (int64_t)(sizeof *e + sizeof *e->jid + e->jid->full_n);
	for (const struct mk_session *s = e->sessions; s != NULL; s = s->next) {
		uint32_t unsent = mk_session_unsent(s);
		sum += (int64_t)(sizeof *s + sizeof *s->jid + s->jid->full_n);
		sum += unsent != UINT32_MAX ? unsent : 0;
	}
	if (e->queue != NULL)
		MK_LIST_EACH(n, e->queue) {
			const struct mk_parcel *p = MK_CONTAINER(n, struct mk_parcel, task.node);
			sum += (int64_t)(sizeof *p + (p->stanza != NULL ? mk_stanza_bytes(p->stanza) : 0));
		}
	mk_entity_weigh(e, scratch, weigh_plugin, &sum);
	return sum;
}

/* ---- the end ------------------------------------------------------------------------------ */

static bool gather(struct mk_map_node *n, void *arg)
{
	struct person ***end = arg;

	*(*end)++ = MK_CONTAINER(n, struct person, node);
	return true;
}

static int busiest_first(const void *a, const void *b)
{
	int64_t x = (*(struct person *const *)a)->sum.cpu_ns, y = (*(struct person *const *)b)->sum.cpu_ns;

	return x > y ? -1 : x < y;
}

void mk_busy_take(mk_usec budget, void (*add)(void *arg, enum mk_busy_kind kind, struct mk_str name,
	const struct mk_busy_sum *sum), void *arg)
{
	struct table *t = table;
	const mk_usec until = mk_now_usec() + budget;
	struct person **all, **end;
	struct mk_pack *scratch;

	if (t == NULL)
		return;
	all = end = mk_alloc((t->people.count + 1) * sizeof *all);
	mk_map_each(&t->people, gather, &end);
	qsort(all, (size_t)(end - all), sizeof *all, busiest_first);
	scratch = mk_pack_new(false);
	for (struct person **p = all; p < end; p++) {
		struct mk_jid *who = (*p)->jid;
		if (mk_now_usec() < until)
			(*p)->sum.bytes = weigh(who, scratch);
		if (who->local_n != 0)
			add(arg, mk_domain_of(who) != NULL ? MK_BUSY_USER : MK_BUSY_ROOM,
				mk_strz(mk_jid_full(who)), &(*p)->sum);
		add(arg, MK_BUSY_DOMAIN, mk_jid_domain(who), &(*p)->sum);
		mk_jid_unref(&(*p)->jid);
		mk_free(*p);
	}
	mk_pack_free(&scratch);
	mk_free(all);
	for (struct plugin *p = t->plugins; p < t->plugins + PLUGINS_MAX; p++)
		if (p->module != NULL)
			add(arg, MK_BUSY_PLUGIN, mk_strz(p->module->plugin->name), &p->sum);
	mk_map_fini(&t->people);
	mk_free(t);
	table = NULL;
}
