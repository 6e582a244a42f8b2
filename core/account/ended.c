/*
 * account/ended.c - records forced ends of sessions, for nodes that missed the notification
 *
 * A node may be stalled or cut off when one of its accounts is removed or one of its sessions is
 * ended. So the event is stored before it is broadcast, and a node reads it when it returns. Only
 * sessions that began before the event end, so reading it twice is harmless.
 */
#include "account/inner.h"

#include <meerkat/cursor.h>
#include <meerkat/retention.h>
#include <meerkat/table_home.h>

#include "base/cluster_ops.h"
#include "loop/worker.h"
#include "session/parcel.h"
#include "store/tombstone.h"
#include "session/walk.h"
#include "base/ban.h"

#define KEPT_MS  (7 * INT64_C(86400000))       /* no client waits so long for a node */
#define CLEAN_MS INT64_C(3600000)
#define LATE_MS  INT64_C(600000)       /* an id may be so much older than its row */

enum { ID = 1, WHO, CONDITION, WHY, COLUMNS };
static const struct mk_column columns[] = {
	{ "scope", MK_TEXT, MK_COL_PARTITION },        /* "*", so that it stays when a domain goes */
	{ "id", MK_INT, MK_COL_SORT },         /* of mk_uid's kind              */
	{ "who", MK_TEXT, 0 },                 /* an account, one session, or a domain */
	{ "condition", MK_TEXT, 0 },           /* of the stream error           */
	{ "why", MK_TEXT, MK_COL_NULL },
	{ NULL, 0, 0 }
};
const struct mk_table mk_ended_table = { .size = sizeof mk_ended_table, .version = 1,
	.name = "session_ended", .columns = columns,
	.needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES(
		{ "who", MK_ADDRESS_KEPT, "tells nodes that were away to end the sessions; expires" },
		{ "condition why", MK_ADDRESS_NONE, NULL }) };

static void clean(struct mk_store *st)
{
	static _Atomic int64_t cleaned;
	int64_t now = mk_wall_ms(), last = atomic_load(&cleaned);
	const struct mk_value scope = mk_textz("*"), before = mk_int(mk_retention_uid(KEPT_MS));
	const struct mk_range old = { .size = sizeof old, .before = &before };
	uint64_t n;

	if (now - last >= CLEAN_MS && atomic_compare_exchange_strong(&cleaned, &last, now))
		mk_delete_range(st, &mk_ended_table, &scope, &old, &n);
}

/* A new id on the fastest clock of all nodes, even if that node stalls. */
static int64_t fastest_id(void)
{
	if (mk_cluster != NULL)
		mk_tombstone_now();
	return mk_uid();
}

int mk_ended_note(struct mk_store *st, const struct mk_jid *who, const char *condition, const char *why)
{
	const struct mk_value row[COLUMNS] = { mk_textz("*"), mk_int(fastest_id()),
		mk_textz(mk_jid_full(who)), mk_textz(condition), why != NULL ? mk_textz(why) : mk_absent() };

	if (mk_cluster == NULL)
		return 0;
	clean(st);
	return mk_store_failure(mk_put(st, &mk_ended_table, row, MK_ANY));
}

/* ---- reading it ------------------------------------------------------------------------- */

struct ended {
	struct mk_jid *who;
	int64_t id;
	int64_t until_ms;              /* by this node's clock                  */
	char *condition, *why;
};
struct page { struct ended *v; size_t n; };

/* An id can be seconds ahead of all clocks, so the time of the notification counts if it is earlier. */
static bool covers(const struct ended *x, const struct mk_session *s)
{
	return s->since_ms <= x->until_ms && s->since_ms <= mk_account_end_heard_ms(x->who, x->id) &&
	       (mk_jid_is_bare(x->who) || mk_jid_eq(s->jid, x->who)) && !mk_ending_spares(x->why, s);
}

/* Stanzas may wait although their session has closed. */
static void refuse_input(struct mk_entity *e, const struct ended *x)
{
	MK_LIST_EACH(node, e->queue) {
		struct mk_parcel *p = MK_CONTAINER(node, struct mk_parcel, task.node);

		if (p->session != NULL && covers(x, p->session))
			p->is_refused = true;
	}
}

static void end_of_account(struct mk_entity *e, const struct ended *x)
{
	struct mk_session *s, *next;

	if (e == NULL)
		return;
	if (e->queue != NULL)
		refuse_input(e, x);
	mk_entity_keep(e);
	for (s = mk_entity_sessions(e); s != NULL; s = next) {
		next = mk_session_next(s);
		if (covers(x, s))
			mk_session_close(s, MK_CLOSE_KICKED, x->condition, x->why);
	}
	mk_entity_unkeep(e);
}

static bool end_of_domain(struct mk_entity *e, void *arg)
{
	const struct ended *x = arg;

	if (mk_str_eq(mk_jid_domain(e->jid), mk_jid_domain(x->who)))
		end_of_account(e, x);
	return true;
}

static void end_domain_on_worker(struct mk_worker *, void *ended)
{
	mk_entities_slice(mk_call_cursor(), end_of_domain, ended);
}

static void end_accounts_on_worker(struct mk_worker *w, void *arg)
{
	const struct page *p = arg;

	for (size_t k = 0; k < p->n; k++)
		if (mk_jid_local(p->v[k].who).n != 0 && mk_home_of(p->v[k].who) == w)
			end_of_account(mk_entity_find(p->v[k].who), &p->v[k]);
}

static char *text_of(struct mk_store *st, const struct mk_value *v)
{
	struct mk_str s = mk_value_str(v);

	return s.n != 0 ? mk_arena_strndup(mk_store_arena(st), s.p, s.n) : NULL;
}

/* Ids follow the fastest clock of all nodes. ahead_ms: how far that is ahead of the local clock, which
 * gives sessions their start times. */
static void take(struct mk_store *st, const struct mk_rows *rows, int64_t ahead_ms)
{
	struct page p = { mk_arena_alloc(mk_store_arena(st), rows->n * sizeof *p.v), 0 };

	for (uint32_t k = 0; k < rows->n; k++) {
		const struct mk_value *v = rows->row[k].v;
		struct ended *x = &p.v[p.n];

		if (mk_jid_parse(mk_value_str(&v[WHO]), &x->who) < 0)
			continue;
		x->id = v[ID].as.i;
		x->until_ms = mk_uid_wall_ms(v[ID].as.i) - ahead_ms;
		x->condition = text_of(st, &v[CONDITION]);
		x->why = text_of(st, &v[WHY]);
		if (mk_streq(x->why, MK_ENDED_BY_RESET))
			x->why = NULL; /* `account logout` leaves the same note */
		p.n++;
	}
	mk_workers_call(end_accounts_on_worker, &p);
	for (size_t k = 0; k < p.n; k++)
		if (mk_jid_local(p.v[k].who).n == 0)
			mk_workers_call(end_domain_on_worker, &p.v[k]);
	while (p.n > 0)
		mk_jid_unref(&p.v[--p.n].who);
}

int mk_ended_read(struct mk_store *st)
{
	static _Atomic int64_t read_ms;        /* the time of the last id       */
	int64_t from = atomic_load(&read_ms), ahead_ms = mk_fastest_clock_ms() - mk_wall_ms();
	struct mk_value scope = mk_textz("*"), after = mk_int(from > LATE_MS ? mk_uid_at(from - LATE_MS) : 0);
	struct mk_cursor c = { .table = &mk_ended_table, .partition = &scope, .after = &after };

	if (mk_cluster == NULL || mk_worker_count == 0)
		return 0;
	MK_EACH_PAGE(page, st, &c) {
		take(st, page, ahead_ms);
		atomic_store(&read_ms, mk_uid_wall_ms(page->row[page->n - 1].v[ID].as.i));
	}
	return mk_store_code(c.status);
}

int mk_ended_each_reset(struct mk_store *st,
	int (*fn)(struct mk_store *st, const struct mk_jid *account, int64_t id))
{
	struct mk_value scope = mk_textz("*");
	struct mk_cursor c = { .table = &mk_ended_table, .partition = &scope };
	int r = 0;

	if (mk_cluster == NULL)
		return 0;
	MK_EACH_ROW(row, st, &c) {
		const struct mk_value *v = row->v;
		struct mk_jid *who = NULL;

		if (mk_str_eqz(mk_value_str(&v[WHY]), MK_ENDED_BY_RESET) &&
		    mk_str_eqz(mk_value_str(&v[CONDITION]), "not-authorized") &&
		    mk_jid_parse(mk_value_str(&v[WHO]), &who) == 0)
			r = fn(st, who, v[ID].as.i);
		mk_jid_unref(&who);
		if (r != 0)
			return r;
	}
	return mk_store_code(c.status);
}
