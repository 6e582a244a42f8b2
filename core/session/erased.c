/*
 * session/erased.c - see erased.h
 *
 * A message belongs to the lifetime of a name in which its id lies. That needs two things of a cluster: a
 * tombstone must be above the ids of a node with a fast clock, so nodes report their clocks; and later ids
 * must be above the tombstone, so each one is announced.
 */
#include "session/erased.h"

#include <stdio.h>
#include <stdlib.h>

#include <meerkat/copies.h>
#include <meerkat/claim.h>
#include <meerkat/cluster.h>
#include "base/cluster_ops.h"
#include "loop/worker.h"
#include "session/session.h"
#include "store/overdue.h"
#include "store/store.h"
#include "base/ban.h"

#define PLACES         1024
#define EXPIRY_USEC    (3600 * INT64_C(1000000))
#define CLOCK_CHECK_MS 500
#define CLOCK_STEP_MS  25
#define CLOCK_AGAIN_MS 60000

/* ---- upper bounds ---------------------------------------------------------------------------- */

_Atomic int64_t mk_erased_newest;
static _Atomic int64_t of_anybody, purged;
/* Owners share places, which costs them a lookup. */
static struct place { _Atomic int64_t erased, retracted; } places[PLACES];

static struct place *place_of(const struct mk_jid *owner)
{
	return &places[(mk_jid_hash(owner) >> 20) % PLACES];
}

static void raise_to(_Atomic int64_t *bound, int64_t id)
{
	int64_t was = atomic_load(bound);

	while (id > was && !atomic_compare_exchange_weak(bound, &was, id))
		;
}

/* who may be NULL. */
static void note_erased(const struct mk_jid *who, int64_t until)
{
	raise_to(who != NULL && mk_jid_local(who).n != 0 ? &place_of(who)->erased : &of_anybody, until);
	raise_to(&mk_erased_newest, until);
	raise_to(&mk_overdue_until, until);
}

void mk_erased_note_missed(void) { note_erased(NULL, mk_uid()); }

bool mk_may_be_erased(const struct mk_jid *owner, int64_t since)
{
	return since <= atomic_load(&of_anybody) || since <= atomic_load(&place_of(owner)->erased);
}

bool mk_tombstones_may_cover(const struct mk_jid *owner, const struct mk_stanza *s)
{
	return mk_may_be_erased(owner, mk_stanza_since(s)) || mk_may_be_purged(mk_stanza_since(s));
}

bool mk_may_be_purged(int64_t since) { return since <= atomic_load(&purged); }

bool mk_may_be_retracted(const struct mk_jid *owner, int64_t since)
{
	return since <= atomic_load(&place_of(owner)->retracted);
}

/* ---- other nodes ----------------------------------------------------------------------------- */

struct announcement { const char *name; const struct mk_jid *about; int64_t id; };

static bool tell_node(void *announcement, int node)
{
	const struct announcement *a = announcement;
	char text[24];

	snprintf(text, sizeof text, "%lld", (long long)a->id);
	mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = a->name, .node = node, .about = a->about, .bytes = mk_strz(text) });
	return true;
}

static void announce(const char *name, const struct mk_jid *about, int64_t id)
{
	if (mk_cluster != NULL && mk_worker_count != 0)
		mk_cluster_each(tell_node, &(struct announcement){ name, about, id });
}

static void on_announcement(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	int64_t id = 0;
	int r = mk_parse_int(m->bytes, 1, INT64_MAX, &id);

	if (q != NULL)
		mk_cluster_answer(&q, r, MK_STR_NONE);
	if (r == 0 && mk_streq(m->name, "id-clock")) {
		mk_tombstones_note_clock(id);
	} else if (r == 0) {
		/* Within a millisecond, the node's number decides the order. */
		mk_uid_seen(mk_uid_at(mk_uid_wall_ms(id) + 1));
		if (mk_streq(m->name, "erased"))
			note_erased(m->about, id);
		else
			raise_to(&purged, id);
	}
}

static _Thread_local struct mk_wtimer clock_timer;     /* runs on worker 0      */

static void check_clock(struct mk_wtimer *t)
{
	static int64_t told_offset_ms, told_at_ms;
	int64_t id = mk_uid(), now_ms = mk_now_usec() / 1000, offset_ms = mk_uid_wall_ms(id) - now_ms;

	if (llabs(offset_ms - told_offset_ms) > CLOCK_STEP_MS || now_ms - told_at_ms > CLOCK_AGAIN_MS) {
		announce("id-clock", NULL, id);
		told_offset_ms = offset_ms;
		told_at_ms = now_ms;
	}
	mk_wtimer_start(t, CLOCK_CHECK_MS, check_clock);
}

static void on_node(struct mk_inst *, enum mk_cluster_event what, int node)
{
	/* A retraction must get a higher id than the messages of the lost node, which are replayed now. */
	if (what == MK_CLUSTER_LOST)
		mk_tombstone_now();
	if (mk_self->index != 0 || (what != MK_CLUSTER_UP && what != MK_CLUSTER_MISSED))
		return;
	tell_node(&(struct announcement){ "id-clock", NULL, mk_uid() }, node);
	/* It may have missed any tombstone so far. */
	tell_node(&(struct announcement){ "erased", NULL, mk_uid() }, node);
	if (!mk_wtimer_is_running(&clock_timer))
		mk_wtimer_start(&clock_timer, CLOCK_CHECK_MS, check_clock);
}

void mk_erased_cluster_start(void)
{
	mk_cluster_handle(NULL, "id-clock", 1, on_announcement);
	mk_cluster_handle(NULL, "erased", 1, on_announcement);
	mk_cluster_handle(NULL, "purged", 1, on_announcement);
	mk_cluster_watch(NULL, on_node);
}

void mk_erased_worker_fini(void) { mk_wtimer_stop(&clock_timer); }

/* ---- storage --------------------------------------------------------------------------------- */

static bool is_expiry_due(void)
{
	static _Atomic mk_usec next;
	mk_usec now = mk_now_usec(), due = atomic_load(&next);

	return now >= due && atomic_compare_exchange_strong(&next, &due, now + EXPIRY_USEC);
}

static void expire(struct mk_job *j, void *st)
{
	mk_tombstones_expire(st);
	mk_store_job_end(st);
	mk_free(j);
}

void mk_erased_note_retraction(const struct mk_jid *owner, int64_t until)
{
	raise_to(&place_of(owner)->retracted, until);
	if (mk_self != NULL && is_expiry_due()) {
		struct mk_job *j = mk_alloc(sizeof *j);

		j->run = expire;
		mk_pool_submit(mk_store_pool(NULL), j);
	}
}

struct mk_str mk_owner_domain(const struct mk_jid *owner)
{
	struct mk_str domain = mk_claim_domain(owner);

	return domain.n != 0 ? domain : mk_jid_domain(owner);
}

int mk_erased_mark(struct mk_store *st, const struct mk_jid *who)
{
	int64_t until = mk_tombstone_now();

	note_erased(who, until);
	announce("erased", mk_jid_local(who).n != 0 ? who : NULL, until);
	return mk_tombstone_put_erased(st, mk_jid_bare(who), until);
}

int mk_erased_until(struct mk_store *st, const struct mk_jid *who, int64_t *uid_out)
{
	struct mk_tombstones t = { 0 };
	int r = mk_tombstones_read(&t, st, mk_jid_bare(who), mk_owner_domain(who), 0);

	if (r == 0)
		*uid_out = mk_tombstones_erased(&t, mk_jid_bare(who), mk_owner_domain(who));
	mk_tombstones_fini(&t);
	return r;
}

int64_t mk_tombstone_erased_since(struct mk_store *st, const struct mk_jid *owner, int64_t uid)
{
	int64_t until = 0;

	if (mk_may_be_erased(owner, uid) && mk_erased_until(st, owner, &until) < 0)
		return -MK_EAGAIN;
	return until >= uid ? until : 0;
}

int64_t mk_deletion_now(void)
{
	int64_t until = mk_tombstone_now();

	raise_to(&purged, until);
	announce("purged", NULL, until);
	return until;
}

int mk_erased_mark_purged(struct mk_store *st, const struct mk_jid *owner, struct mk_str peer, int64_t until)
{
	if (until == INT64_MAX)
		until = mk_deletion_now();
	if (is_expiry_due())
		mk_tombstones_expire(st);
	return mk_tombstone_put_purged(st, mk_jid_bare(owner), peer, until);
}

int mk_tombstone_is_purged(struct mk_store *st, const struct mk_jid *owner, struct mk_str peer, int64_t uid)
{
	struct mk_tombstones t = { 0 };
	int r = mk_tombstones_read(&t, st, mk_jid_bare(owner), mk_owner_domain(owner), uid);

	if (r == 0)
		r = uid <= mk_tombstones_purged(&t, mk_jid_bare(owner), peer);
	mk_tombstones_fini(&t);
	return r;
}

struct offline_purge { const struct mk_jid *account; int64_t until; };

/* Messages that a session has not acknowledged are not in offline storage, so a replay must deliver them. */
static void spare_sessions(struct mk_worker *w, void *purge)
{
	struct offline_purge *p = purge;
	const struct mk_entity *e = mk_home_of(p->account) == w ? mk_entity_find(p->account) : NULL;

	for (const struct mk_session *s = e != NULL ? e->sessions : NULL; s != NULL; s = s->next)
		if ((s->flags & MK_SES_ACKS) && !(s->flags & MK_SES_DORMANT) &&
		    mk_uid_since(s->since_ms) <= p->until)
			p->until = mk_uid_since(s->since_ms) - 1;
}

int mk_tombstone_purge_offline(struct mk_store *st, const struct mk_jid *account)
{
	return mk_tombstone_purge_offline_until(st, account, MK_STR_NONE, INT64_MAX);
}

int mk_tombstone_purge_offline_until(struct mk_store *st, const struct mk_jid *account, struct mk_str peer,
	int64_t until)
{
	struct offline_purge p = { account, until != INT64_MAX ? until : mk_deletion_now() };

	/* The purge of one sender's messages also means those that sessions have. */
	if (peer.n == 0)
		mk_workers_call(spare_sessions, &p);
	if (is_expiry_due())
		mk_tombstones_expire(st);
	return mk_tombstone_put_purged_offline(st, mk_jid_bare(account), peer, p.until);
}
