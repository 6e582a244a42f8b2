/*
 * route/recheck.c - see recheck.h
 */
#include "route/recheck.h"

#include <meerkat/form.h>
#include <meerkat/rights.h>
#include <meerkat/svc/archive.h>
#include "base/cluster_ops.h"
#include "base/log.h"
#include "domain/region.h"
#include "loop/worker.h"
#include "store/store.h"
#include "store/outage.h"
#include "base/ban.h"

/* Messages come in any order, so a job also reads the tombstones for somewhat older ones. */
#define EARLIER_MS 60000
#define WAITING    "messages wait until their tombstones can be read"

struct lookup {
	struct mk_job job;
	struct mk_entity *entity;      /* held                                  */
	struct mk_parcel *first;
	struct mk_tombstones tombstones;
	int64_t since, first_since;
	bool is_account, has_failed;
	bool is_removed;               /* since the first message; an older node leaves no tombstone */
};

/* A message from another region gets its id here. If it has waited in a queue, it tells since when. */
static int64_t since_of(const struct mk_parcel *p)
{
	const struct mk_stanza *s = p->stanza;
	int64_t since = mk_stanza_since(s), sent_ms;

	if (mk_has_regions() && mk_errand_of(p) == MK_ERRAND_DELIVER && s->from != NULL &&
	    mk_delay_find(mk_stanza_elem(s), mk_jid_domain(p->to), &sent_ms) == 0 &&
	    mk_region_is_remote(s->from) && mk_uid_since(sent_ms) < since)
		return mk_uid_since(sent_ms) + 1;
	return since;
}

static bool is_due(const struct mk_parcel *p)
{
	const struct mk_stanza *s = p->stanza;

	if (p->recheck != MK_RECHECK_NONE || !mk_parcel_is_routed(p) || p->to->local_n == 0 ||
	    p->dest.entity != NULL || (s->match != MK_M_MESSAGE && !mk_stanza_is_refusal(s)))
		return false;
	if (s->flags & MK_STANZA_REPLAYED)
		return p->dest.domain != NULL || (s->from != NULL && mk_jid_bare_eq(s->from, p->to));
	return p->dest.domain != NULL && mk_sealed_is_durable(s) &&
	       (mk_may_be_erased(p->to, since_of(p)) ||
	        (mk_errand_of(p) == MK_ERRAND_REDELIVER && mk_may_be_retracted(p->to, mk_stanza_uid(s))));
}

static bool is_any(const struct mk_elem *, void *)
{
	return true;
}

/* wrapper: the child of *s that contains the message, or NULL. */
static void strip(struct mk_tombstones *t, struct mk_str owner, struct mk_stanza **s,
	const struct mk_elem *wrapper)
{
	const struct mk_elem *message = wrapper != NULL ? mk_elem_first(wrapper) : mk_stanza_elem(*s);
	struct mk_arena *a = mk_arena_new();

	if (message != NULL)
		message = mk_tombstones_strip(t, a, owner, message, mk_stanza_uid(*s));
	if (message != NULL) {
		struct mk_stanza *copy = mk_stanza_derive(*s);

		mk_elem_remove_if(copy->root, is_any, NULL);
		if (wrapper != NULL) {
			struct mk_elem *e = mk_elem_add_copy(copy->root, wrapper);

			mk_elem_remove_if(e, is_any, NULL);
			mk_elem_add_copy(e, message);
		} else {
			for (const struct mk_elem *c = mk_elem_first(message); c != NULL; c = mk_elem_next(c))
				mk_elem_add_copy(copy->root, c);
		}
		mk_stanza_seal(copy);
		mk_stanza_unref(s);
		*s = copy;
	}
	mk_arena_free(&a);
}

/*
 * Whether a failover may deliver p although its tombstones can't be read. Otherwise newer messages overtake
 * it. Nodes announce erasures and purges, and a retraction that is so recent is replayed too. Rows are
 * checked when they are written (store/overdue.h).
 */
static bool passes_in_outage(const struct mk_parcel *p, int64_t since)
{
	const mk_usec outage = atomic_load(&mk_outage_since);
	const int64_t age_ms = mk_wall_ms() - mk_uid_wall_ms(mk_stanza_uid(p->stanza));

	return mk_cluster != NULL && outage != 0 &&
	       age_ms <= (mk_now_usec() - outage + MK_BEFORE_OUTAGE_USEC) / 1000 &&
	       !mk_may_be_erased(p->to, since) && !mk_may_be_purged(since) &&
	       !mk_may_be_retracted(p->to, since);
}

static unsigned judge(struct lookup *l, struct mk_parcel *p)
{
	const struct mk_stanza *s = p->stanza;
	const struct mk_jid *other = mk_errand_of(p) == MK_ERRAND_RECOVER ? s->to : s->from;
	const struct mk_elem *archived = l->is_account ? NULL
		: mk_elem_child(mk_stanza_elem(s), "archived", MK_NS_ARCHIVED);
	struct mk_str owner = mk_jid_bare(p->to), peer = other != NULL ? mk_jid_bare(other) : owner;
	int64_t since = since_of(p), purged;
	unsigned flag = 0;

	if (l->has_failed)
		return l->is_account && passes_in_outage(p, since) ? MK_RECHECK_PASSED : MK_RECHECK_FAILED;
	if (since < l->since || mk_stanza_uid(s) < l->since)
		return MK_RECHECK_NONE;
	if (since <= mk_tombstones_erased(&l->tombstones, owner, mk_owner_domain(p->to)))
		return MK_RECHECK_ERASED;
	if (l->is_removed)
		return since <= l->first_since ? MK_RECHECK_ERASED : MK_RECHECK_NONE;
	if (mk_stanza_since(s) <= l->tombstones.expired)
		return MK_RECHECK_TOO_OLD;
	if (archived != NULL)
		peer = mk_strz(mk_elem_attr(archived, "with"));
	purged = mk_tombstones_purged(&l->tombstones, owner, peer);
	if (mk_errand_of(p) == MK_ERRAND_REDELIVER &&
	    since <= mk_tombstones_purged_offline(&l->tombstones, owner, peer))
		flag = MK_RECHECK_PURGED_OFFLINE;
	strip(&l->tombstones, owner, &p->stanza, archived);
	if (mk_stanza_uid(p->stanza) > purged)
		return MK_RECHECK_PASSED | flag;
	return l->is_account ? MK_RECHECK_PURGED | flag : MK_RECHECK_ERASED;
}

static void look_up(struct mk_job *j, void *st)
{
	struct lookup *l = MK_CONTAINER(j, struct lookup, job);
	const struct mk_jid *owner = l->entity->jid;
	int r = mk_tombstones_read(&l->tombstones, st, mk_jid_bare(owner), mk_owner_domain(owner), l->since);

	if (r == 0 && l->is_account)
		r = mk_account_removed_since(st, owner, l->first_since);
	l->has_failed = r < 0;
	l->is_removed = r > 0;
	mk_store_job_end(st);
}

static void looked_up(struct mk_job *j)
{
	struct lookup *l = MK_CONTAINER(j, struct lookup, job);
	struct mk_entity *e = l->entity;
	static _Thread_local struct mk_log_crowd failures;

	if (l->has_failed && mk_log_may(&failures, MK_WARN, WAITING))
		mk_log(NULL, MK_WARN, WAITING, "for=%s", mk_jid_full(e->jid));
	mk_entity_queue_first(e, l->first);
	MK_LIST_EACH(node, e->queue) {
		struct mk_parcel *p = MK_CONTAINER(node, struct mk_parcel, task.node);

		if (is_due(p))
			p->recheck = (uint8_t)judge(l, p);
	}
	mk_tombstones_fini(&l->tombstones);
	mk_free(l);
	mk_entity_release(e);
}

bool mk_recheck_start(struct mk_parcel *p)
{
	struct lookup *l;

	if (!is_due(p))
		return false;
	l = mk_alloc(sizeof *l);
	*l = (struct lookup){ .job = { .run = look_up, .done = looked_up, .is_urgent = true }, .first = p,
		.entity = mk_entity_get(p->to), .first_since = since_of(p),
		.is_account = p->dest.domain != NULL };
	l->since = mk_stanza_uid(p->stanza) < l->first_since ? mk_stanza_uid(p->stanza) : l->first_since;
	l->since -= mk_uid_at(mk_uid_wall_ms(0) + EARLIER_MS);
	mk_entity_hold(l->entity);
	mk_pool_submit(mk_store_pool(NULL), &l->job);
	return true;
}

bool mk_ev_is_purged(const struct mk_ev_stanza *ev)
{
	const struct mk_event *e = MK_CONTAINER(ev, const struct mk_event, ev);

	return (e->hook == MK_HOOK_stanza_deliver || e->hook == MK_HOOK_stanza_recovered) &&
	       (((const struct mk_parcel *)e->arg)->recheck & ~MK_RECHECK_PURGED_OFFLINE) ==
	       MK_RECHECK_PURGED;
}

int mk_tombstones_apply(struct mk_store *st, const struct mk_jid *owner, struct mk_stanza **messages,
	uint32_t n)
{
	const struct mk_str bare = mk_jid_bare(owner), domain = mk_owner_domain(owner);
	struct mk_tombstones t = { 0 };
	int64_t since = INT64_MAX, erased;
	int r;

	for (uint32_t k = 0; k < n; k++)
		if (mk_stanza_since(messages[k]) < since)
			since = mk_stanza_since(messages[k]);
	r = mk_tombstones_read(&t, st, bare, domain, since);
	if (since <= t.expired)
		r = -MK_EAGAIN;
	erased = mk_tombstones_erased(&t, bare, domain);
	for (uint32_t k = 0; r == 0 && k < n; k++) {
		const struct mk_str peer = messages[k]->from != NULL ? mk_jid_bare(messages[k]->from)
			: MK_STR_NONE;
		const int64_t purged = mk_tombstones_purged_offline(&t, bare, peer);

		if (mk_stanza_since(messages[k]) <= (erased > purged ? erased : purged))
			mk_stanza_unref(&messages[k]);
		else
			strip(&t, bare, &messages[k], NULL);
	}
	mk_tombstones_fini(&t);
	return r;
}
