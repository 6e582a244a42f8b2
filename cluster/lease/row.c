/*
 * lease/row.c - reads and changes the view in the database
 *
 * Each write has the version of the last read as its condition, so a decision from an outdated view has no
 * effect. One access runs at a time, and each ends with a read.
 */
#include "cluster/lease/inner.h"

#include <stdio.h>
#include "base/ban.h"

#define RETRY_TIME (20 * MS)           /* after a write has failed its condition */
/* Members that serve change the row more often. A copy of a running node must not act on its own. */
#define IDLE_TIME  (ROW_INTERVAL * 5 / 2)

/* ---- choosing the next view ---------------------------------------------------------- */

static void raise_epoch(const struct mk_lease *l, struct mk_view *next)
{
	next->epoch = 1 + (l->view.epoch > l->conf.before.epoch ? l->view.epoch : l->conf.before.epoch);
}

static mk_usec own_length(const struct mk_lease *l) { return scaled(l, LEASE_LENGTH) + l->conf.extra_time; }

/* True if every other member has this epoch, and none is excluded. */
static bool all_know_view(const struct mk_lease *l, mk_usec now)
{
	EACH_MEMBER(m, &l->view) {
		const struct peer *p = mk_lease_peer(l, m->process);

		if ((m->flags & MK_VIEW_EXCLUDED) ||
		    (p != NULL && (p->epoch != l->view.epoch || !mk_lease_is_fresh(l, p, now))))
			return false;
	}
	return true;
}

static bool is_settled(const struct mk_view *v)
{
	EACH_MEMBER(m, v)
		if (m->flags & MK_VIEW_JOINING)
			return false;
	return v->wait == v->former_wait;
}

/* A member that stays must ignore the grants of x first, in case it misses the next view. */
static bool all_have_excluded(const struct mk_lease *l, const struct mk_view_member *x)
{
	EACH_MEMBER(m, &l->view) {
		const struct peer *p = mk_lease_peer(l, m->process);

		if (p != NULL && !(m->flags & MK_VIEW_EXCLUDED) &&
		    !(mk_fence_reported_by(p, x->process) & MK_VIEW_EXCLUDED))
			return false;
	}
	return true;
}

static bool remove_excluded(const struct mk_lease *l, struct mk_view *next, mk_usec now)
{
	uint32_t n = 0;
	bool has_voter = false;

	EACH_MEMBER(m, &l->view)
		if ((m->flags & MK_VIEW_EXCLUDED) &&
		    !(mk_fence_may_remove(l, m, now) && all_have_excluded(l, m)))
			return false;
	EACH_MEMBER(m, &l->view) {
		if (!(m->flags & MK_VIEW_EXCLUDED))
			next->member[n++] = *m;
		has_voter |= m->flags == 0;
	}
	if (n == l->view.n)
		return false;
	/* A joining member that stays alone has nobody to wait for. */
	if (n == 1 && !has_voter)
		next->member[0].flags = 0;
	next->n = n;
	raise_epoch(l, next);
	return true;
}

/*
 * Also stores the exclusions that were decided without the database. But any write makes a minority begin its
 * wait anew, which the restart of a paused node is not worth.
 */
static bool exclude_lost(const struct mk_lease *l, struct mk_view *next, mk_usec now)
{
	bool is_changed = false;
	bool is_waiting = mk_fence_wait(l) != 0 && now - l->row.unchanged_since > SHORT_WAIT;

	for (struct mk_view_member *m = next->member; m < next->member + next->n; m++) {
		int k = mk_view_find(&l->row.stored, m->process);

		if (!(m->flags & MK_VIEW_EXCLUDED) && mk_fence_may_exclude(l, m, now))
			m->flags |= MK_VIEW_EXCLUDED;
		is_changed |= (m->flags & MK_VIEW_EXCLUDED) && !(is_waiting && (m->flags & MK_VIEW_GONE)) &&
			(k < 0 || l->row.stored.member[k].flags != m->flags);
	}
	return is_changed;
}

static bool join(const struct mk_lease *l, struct mk_view *next, mk_usec now)
{
	bool is_first = next->n == 0;
	struct mk_view_member *m = &next->member[next->n];

	if (next->n == MK_NODES_MAX || mk_view_named(next, l->name) >= 0 ||
	    (!is_first && !(is_settled(next) && all_know_view(l, now))))
		return false;
	*m = (struct mk_view_member){ .process = l->conf.process, .flags = is_first ? 0 : MK_VIEW_JOINING };
	snprintf(m->name, sizeof m->name, "%s", l->name);
	next->n++;
	next->wait = l->conf.takeover_wait;
	if (is_first)
		next->former_wait = next->wait;
	next->longest_lease = later_of(is_first ? 0 : next->longest_lease, own_length(l));
	raise_epoch(l, next);
	return true;
}

/* Completes a join or a change of takeover_wait, or begins the latter. */
static bool settle(struct mk_lease *l, struct mk_view *next, mk_usec now)
{
	l->row.needs_wait_change &= next->wait != l->conf.takeover_wait;
	if ((is_settled(next) && !l->row.needs_wait_change) || !all_know_view(l, now))
		return false;
	if (is_settled(next))
		next->wait = l->conf.takeover_wait;
	else
		next->former_wait = next->wait;
	for (uint32_t k = 0; k < next->n; k++)
		next->member[k].flags = 0;
	raise_epoch(l, next);
	return true;
}

/* The members that serve show it by writing the row, which also confirms their leases. */
static bool touch(const struct mk_lease *l, struct mk_view *next, mk_usec now)
{
	next->longest_lease = later_of(next->longest_lease, own_length(l));
	return now < l->granted_until && (l->row.needs_touch || l->row.stored.epoch < l->view.epoch ||
		next->longest_lease > l->view.longest_lease);
}

static bool all_are_stored_as_gone(const struct mk_lease *l)
{
	EACH_MEMBER(m, &l->row.stored)
		if (!(m->flags & MK_VIEW_GONE))
			return false;
	return true;
}

/* For a process outside the view: true if it may change a view whose members it does not all hear. */
static bool may_act_alone(const struct mk_lease *l, mk_usec now)
{
	mk_usec idle = now - l->row.unchanged_since, wait = l->conf.takeover_wait;
	bool is_reset = l->row.version != 0 && l->row.stored.epoch == 0;

	if (l->row.is_trusted || l->row.is_own || is_reset)
		return true;
	/* The database has lost views. If their members serve, they write theirs again. */
	if (l->view.epoch < l->conf.before.epoch)
		return wait != 0 && idle >= with_margin(earlier_of(wait, SHORT_WAIT)) &&
		       (l->promised_at == 0 || now - l->promised_at >= with_margin(wait));
	return all_are_stored_as_gone(l) || idle >= scaled(l, IDLE_TIME);
}

static bool choose_next(struct mk_lease *l, struct mk_view *next, mk_usec now)
{
	bool is_member = mk_lease_self(l) != NULL, may_act = is_member || may_act_alone(l, now);

	*next = l->view;
	if (may_act && (remove_excluded(l, next, now) || exclude_lost(l, next, now)))
		return true;
	if (is_member)
		return settle(l, next, now) || touch(l, next, now);
	return (may_act || next->n != 0) && join(l, next, now);
}

/* ---- an access ----------------------------------------------------------------------- */

/*
 * The disk names this process before the row does, so that the next one can prove its exit. It also has the
 * epoch by then, because the process may serve before its write returns.
 */
static void update_memory(struct mk_lease *l, const struct mk_view *next)
{
	EACH_MEMBER(m, &l->view)
		if (mk_view_find(next, m->process) < 0 && mk_lease_is_member(l, m->process))
			l->memory.takeover_epoch = l->view.epoch;
	if (mk_view_find(next, l->conf.process) < 0)
		return;
	l->memory.process = l->conf.process;
	l->memory.has_left = false;
	if (l->view.epoch > l->memory.epoch)
		l->memory.epoch = l->view.epoch;
}

const struct mk_lease_memory *mk_lease_memory(const struct mk_lease *l) { return &l->memory; }
bool mk_lease_needs_probe(const struct mk_lease *l) { return l->row.is_probing; }

void mk_row_run(struct mk_lease *l, mk_usec now)
{
	bool is_alone = mk_fence_is_lone_newcomer(l) && mk_fence_wait(l) != 0;

	/* A few probes may fail or be slow, or a busy database would put off a takeover for ever. */
	if (!is_alone || now - l->row.last_probe > scaled(l, OUTAGE_TIME) + mk_fence_wait(l) / 20)
		l->row.first_probe = l->row.last_probe = 0;
	if (l->row.is_busy)
		return;
	l->row.is_writing = l->row.is_known && now >= l->row.next_write && choose_next(l, &l->row.next, now);
	if (!l->row.is_writing && now < l->row.next_read)
		return;
	l->row.is_busy = true;
	l->row.began = now;
	l->row.is_probing = is_alone && !l->row.is_writing;
	update_memory(l, l->row.is_writing ? &l->row.next : &l->view);
	l->conf.access_row(l->conf.arg, l->row.is_writing ? &l->row.next : NULL, l->row.version);
}

/* ---- the result of an access --------------------------------------------------------- */

static bool has_same_members(const struct mk_view *a, const struct mk_view *b)
{
	EACH_MEMBER(m, a)
		if (mk_view_find(b, m->process) < 0)
			return false;
	return a->n == b->n;
}

/* v is in the database. The members that it excludes were last confirmed by it before `since`. */
static void take_view(struct mk_lease *l, const struct mk_view *v, mk_usec since, mk_usec now)
{
	if (v->epoch < l->view.epoch)
		return;
	if (v->epoch > l->view.epoch || !has_same_members(v, &l->view))
		mk_lease_adopt(l, v, now);
	l->view.longest_lease = v->longest_lease;
	EACH_MEMBER(m, v) {
		struct peer *p = mk_lease_peer(l, m->process);

		mk_lease_flag(l, m->process, m->flags, now);
		if (p != NULL && (m->flags & MK_VIEW_EXCLUDED) && p->unconfirmed_since == 0)
			p->unconfirmed_since = since;
	}
}

static void take_read(struct mk_lease *l, const struct mk_lease_row *row, mk_usec now)
{
	bool is_changed = l->row.read_began == 0 || row->version != l->row.version;

	if (row->view != NULL)
		l->row.stored = *row->view;
	else
		l->row.stored.epoch = l->row.stored.n = 0;
	take_view(l, &l->row.stored, now, now);
	/* The row has changed since the last read began, so no minority has waited since before that. */
	if (is_changed && l->row.stored.epoch == l->view.epoch)
		l->row.confirmed_at = later_of(l->row.confirmed_at, l->row.read_began);
	if (is_changed) {
		l->row.unchanged_since = now;
		l->row.is_own = row->is_written;
	}
	/* Once in a pause, so that a slow database cannot put off a takeover for ever. */
	if (l->row.read_began != 0 && now - l->row.read_began > scaled(l, OUTAGE_TIME) &&
	    l->row.back_at <= l->paused_at)
		l->row.back_at = now;
	/* A change during a long silence is too old to confirm anything. */
	l->row.needs_touch = (!is_changed || now >= mk_lease_storage_end(l)) && !l->row.is_writing;
	l->row.version = row->version;
	l->row.read_began = l->row.began;
}

void mk_lease_stored(struct mk_lease *l, const struct mk_lease_row *row, mk_usec now)
{
	bool has_conflict = l->row.is_writing && !row->is_written && row->is_read &&
		row->version != l->row.version;

	l->row.is_busy = false;
	l->row.is_known = row->is_read;
	if (row->is_written) {
		take_view(l, &l->row.next, l->row.unchanged_since, now);
		l->row.confirmed_at = l->row.began;
	}
	if (row->is_read)
		take_read(l, row, now);
	l->confirmed_at = later_of(l->confirmed_at, l->row.confirmed_at);
	if (l->row.is_writing && !row->is_written && row->is_read && !has_conflict)
		l->row.refused_at = l->row.began;
	if (row->is_probed && row->is_read) {
		l->row.first_probe = l->row.first_probe != 0 ? l->row.first_probe : now;
		l->row.last_probe = now;
	}
	/* A short takeover_wait needs more frequent confirmations. */
	l->row.next_read = now + (l->view.wait != 0 ? earlier_of(scaled(l, ROW_INTERVAL), l->view.wait / 5)
		: scaled(l, ROW_INTERVAL));
	if (l->row.is_writing && !row->is_written)
		l->row.next_write = has_conflict ? now + RETRY_TIME : l->row.next_read;
}
