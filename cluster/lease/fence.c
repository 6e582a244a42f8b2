/*
 * lease/fence.c - which members are excluded, and when their leases have certainly ended
 *
 * To exclude a member is always safe, and final. The conditions for it only keep a small part, or a short
 * fault, from restarting nodes that could go on. Safety rests on count_blockers and has_outwaited.
 */
#include "cluster/lease/inner.h"

#include "base/ban.h"

/* Then a node that serves excludes a member that the others still reach, as no relay has been found. */
#define UNROUTABLE_TIME (10000 * MS)
/* When a split ends, links open within this time. The first nodes to meet must not exclude the others. */
#define RELINK_TIME     (4500 * MS)

/* The members on this process's side of a question, and all others that count. */
struct tally { uint32_t ours, others; };

/* A joining member is missing from the view that others may still have. So it can't add to our side. */
static void add_vote(struct tally *t, const struct mk_view_member *m, bool agrees)
{
	t->ours += agrees && !(m->flags & MK_VIEW_JOINING);
	t->others += !agrees;
}

unsigned mk_fence_report(const struct mk_lease *l, const struct mk_view_member *m, mk_usec now)
{
	const struct peer *p = mk_lease_peer(l, m->process);
	unsigned flags = m->flags & MK_VIEW_FINAL;

	if (p != NULL && p->lost_at != 0)
		flags |= REPORT_LOST;
	if (p != NULL && (flags & MK_VIEW_EXCLUDED) && now >= p->promised_until)
		flags |= REPORT_EXPIRED;
	return flags;
}

unsigned mk_fence_reported_by(const struct peer *p, uint64_t process)
{
	for (uint32_t k = 0; k < p->reports_n; k++)
		if (p->reports[k].process == process)
			return p->reports[k].flags;
	return 0;
}

/* Without the database, members go on only while all of them grant. A newcomer's grant is not needed. */
static bool is_newcomer(const struct mk_lease *l)
{
	int k = mk_view_named(&l->view, l->name);

	return k < 0 || (l->view.member[k].flags & (MK_VIEW_JOINING | MK_VIEW_LEFT));
}

mk_usec mk_fence_wait(const struct mk_lease *l)
{
	const struct mk_view *v = &l->view;
	mk_usec own = is_newcomer(l) ? l->conf.takeover_wait : v->wait;
	mk_usec wait = later_of(own, later_of(v->wait, v->former_wait));

	if (own == 0 || v->wait == 0 || v->former_wait == 0)
		return 0;
	/* A view that this node knows to be outdated comes from a restore. */
	return with_margin(v->epoch < l->conf.before.epoch ? earlier_of(wait, SHORT_WAIT) : wait);
}

/* ---- excluding ----------------------------------------------------------------------- */

static bool is_reachable(const struct mk_lease *l, const struct peer *p)
{
	return l->conf.is_reachable(l->conf.arg, p->name, p->process);
}

/* A member that this process has not met yet gets the length of a lease to open a link. */
static void update_lost(const struct mk_lease *l, struct peer *p, mk_usec now)
{
	if (now < p->promised_until || (p->heard_at == 0 && now - p->known_at < l->length) ||
	    is_reachable(l, p))
		p->lost_at = 0;
	else if (p->lost_at == 0)
		p->lost_at = now;
}

static bool is_heard(const struct mk_lease *l, const struct peer *p, mk_usec now)
{
	return mk_lease_is_fresh(l, p, now) &&
	       (p->back_at == 0 || now - p->back_at >= scaled(l, RELINK_TIME));
}

/* Ours are the members that have lost x, and those whose exit is proved. */
static struct tally count_accusers(const struct mk_lease *l, const struct mk_view_member *x, mk_usec now)
{
	struct tally t = { 0 };

	EACH_MEMBER(m, &l->view) {
		const struct peer *p = mk_lease_peer(l, m->process);
		bool accuses = !(m->flags & MK_VIEW_EXCLUDED) && (p == NULL ||
			(is_heard(l, p, now) && (mk_fence_reported_by(p, x->process) & REPORT_LOST)));

		if (!(m->flags & MK_VIEW_LEFT))
			add_vote(&t, m, accuses || (m->flags & MK_VIEW_EXITED));
	}
	return t;
}

static bool hears_majority(const struct mk_lease *l, mk_usec now)
{
	uint32_t n = 0;

	EACH_MEMBER(m, &l->view) {
		const struct peer *p = mk_lease_peer(l, m->process);

		n += m->flags == 0 && (p == NULL || is_heard(l, p, now));
	}
	return 2 * n > mk_lease_electorate(l);
}

static bool majority_excludes(const struct mk_lease *l, const struct mk_view_member *x, mk_usec lost_at,
	mk_usec now)
{
	struct tally t = count_accusers(l, x, now);

	return mk_lease_is_voter(l) && hears_majority(l, now) &&
	       (t.ours > t.others || now - lost_at > scaled(l, UNROUTABLE_TIME));
}

bool mk_fence_is_lone_newcomer(const struct mk_lease *l)
{
	if (!is_newcomer(l))
		return false;
	EACH_MEMBER(m, &l->view) {
		const struct peer *p = mk_lease_peer(l, m->process);

		if (p != NULL && !p->is_fenced && p->lost_at == 0)
			return false;
	}
	return true;
}

/*
 * A member, or the next process of one, knows that the others have paused after the wait. A newcomer only
 * knows that they have not used a database that would have taken their writes.
 */
static bool may_outwait(const struct mk_lease *l, mk_usec now)
{
	mk_usec wait = mk_fence_wait(l);

	return wait != 0 && now - l->promised_at >= wait &&
	       (!is_newcomer(l) || l->row.last_probe - l->row.first_probe >= wait);
}

bool mk_fence_may_exclude(const struct mk_lease *l, const struct mk_view_member *m, mk_usec now)
{
	const struct peer *p = mk_lease_peer(l, m->process);
	struct tally t;

	if (p == NULL || p->lost_at == 0)
		return false;
	/* The repair that has brought back the database may bring back the member too. */
	if (l->row.back_at != 0 && now - l->row.back_at < scaled(l, RELINK_TIME))
		return false;
	t = count_accusers(l, m, now);
	return t.ours >= t.others || (may_outwait(l, now) && l->paused_at != 0 &&
		now - later_of(l->paused_at, l->row.unchanged_since) >= mk_fence_wait(l));
}

void mk_lease_declare_off(struct mk_lease *l, struct mk_buf *names)
{
	for (struct mk_view_member *m = l->view.member; m < l->view.member + l->view.n; m++) {
		struct peer *p = mk_lease_peer(l, m->process);

		if (p == NULL || (m->flags & MK_VIEW_LEFT) || is_reachable(l, p))
			continue;
		mk_lease_flag(l, m->process, MK_VIEW_GONE, l->started);
		mk_buf_printf(names, "%s%s", names->n != 0 ? ", " : "", m->name);
	}
	/* The statement also covers members of a view that the database has lost. */
	l->row.is_trusted = true;
}

/* ---- fencing ------------------------------------------------------------------------- */

/*
 * Ours are the members whose last grant to x has ended, and that will give no other. x has no majority if
 * they are at least half. Members that are gone count only if is_current, since the time that their grants
 * last is known only from the current view.
 */
static struct tally count_blockers(const struct mk_lease *l, const struct mk_view_member *x, bool is_current,
	mk_usec now)
{
	struct tally t = { 0 };

	EACH_MEMBER(m, &l->view) {
		const struct peer *p = mk_lease_peer(l, m->process);
		unsigned report = p == NULL ? mk_fence_report(l, x, now)
			: mk_fence_reported_by(p, x->process);
		bool is_long_gone = is_current && p != NULL && p->gone_at != 0 &&
			now - p->gone_at >= with_margin(l->view.longest_lease);

		if (!is_long_gone)
			add_vote(&t, m, !(m->flags & MK_VIEW_EXCLUDED) && (report & REPORT_EXPIRED));
		else if (!(m->flags & MK_VIEW_LEFT))
			add_vote(&t, m, true);
	}
	return t;
}

/* True if neither the database nor a grant of all members has extended the peer's lease for long enough. */
static bool has_outwaited(const struct mk_lease *l, const struct peer *p, mk_usec now)
{
	mk_usec since = later_of(p->unconfirmed_since, p->granted_at);

	return may_outwait(l, now) && p->unconfirmed_since != 0 && now - since >= mk_fence_wait(l);
}

bool mk_fence_may_remove(const struct mk_lease *l, const struct mk_view_member *m, mk_usec now)
{
	const struct peer *p = mk_lease_peer(l, m->process);
	struct tally t = count_blockers(l, m, true, now);

	return p->is_fenced || t.ours >= t.others || has_outwaited(l, p, now);
}

void mk_fence_run(struct mk_lease *l, mk_usec now)
{
	EACH_MEMBER(m, &l->view) {
		struct peer *p = mk_lease_peer(l, m->process);
		struct tally t;

		if (p == NULL || p->is_fenced)
			continue;
		update_lost(l, p, now);
		if (p->lost_at != 0 && majority_excludes(l, m, p->lost_at, now))
			mk_lease_flag(l, m->process, MK_VIEW_EXCLUDED, now);
		if (!(m->flags & MK_VIEW_EXCLUDED))
			continue;
		t = count_blockers(l, m, false, now);
		p->is_fenced = (m->flags & MK_VIEW_GONE) || t.ours > t.others;
		l->changes += p->is_fenced;
	}
}
