/*
 * lease/lease.c - the peers and the view, the grants, and the end of this process's lease
 */
#include "cluster/lease/inner.h"

#include <stdio.h>
#include <stdlib.h>
#include "base/assert.h"
#include "base/ban.h"

#define PAUSE_LIMIT (30000 * MS)       /* beyond SHORT_WAIT; then clients should try other nodes */
#define FORGET_TIME (60000 * MS)       /* for a silent process that is not a member */

/* ---- peers and the view -------------------------------------------------------------- */

struct peer *mk_lease_peer(const struct mk_lease *l, uint64_t process)
{
	for (uint32_t k = 0; k < l->peers_n; k++)
		if (l->peers[k]->process == process)
			return l->peers[k];
	return NULL;
}

static struct peer *add_peer(struct mk_lease *l, const char *name, uint64_t process, mk_usec now)
{
	struct peer *p = l->peers[l->peers_n++] = mk_alloc(sizeof *p);

	snprintf(p->name, sizeof p->name, "%.*s", (int)sizeof p->name - 1, name);
	p->process = process;
	p->known_at = now;
	p->granted_at = l->started;
	return p;
}

static void remove_peer(struct mk_lease *l, uint32_t k)
{
	mk_free(l->peers[k]->reports);
	mk_free(l->peers[k]);
	l->peers[k] = l->peers[--l->peers_n];
}

/* Processes outside the view get half of the table, so that there is room for each member. */
struct peer *mk_lease_add_peer(struct mk_lease *l, const char *name, uint64_t process, mk_usec now)
{
	struct peer *p = mk_lease_peer(l, process);

	if (p != NULL || process == l->conf.process || l->peers_n >= l->view.n + MK_NODES_MAX ||
	    l->peers_n == 2 * MK_NODES_MAX)
		return p;
	return add_peer(l, name, process, now);
}

/* A process that joins counts the grants from before, so its promise must be kept until it ends. */
static void forget_peers(struct mk_lease *l, mk_usec now)
{
	for (uint32_t k = l->peers_n; k-- > 0;) {
		const struct peer *p = l->peers[k];

		if (now - later_of(later_of(p->known_at, p->heard_at), p->promised_until) > FORGET_TIME &&
		    mk_view_find(&l->view, p->process) < 0)
			remove_peer(l, k);
	}
}

static void make_room(struct mk_lease *l)
{
	for (uint32_t k = l->peers_n; k-- > 0 && l->peers_n == 2 * MK_NODES_MAX;)
		if (mk_view_find(&l->view, l->peers[k]->process) < 0)
			remove_peer(l, k);
}

const struct mk_view_member *mk_lease_self(const struct mk_lease *l)
{
	int k = mk_view_find(&l->view, l->conf.process);

	return k >= 0 ? &l->view.member[k] : NULL;
}

bool mk_lease_is_voter(const struct mk_lease *l)
{
	const struct mk_view_member *self = mk_lease_self(l);

	return self != NULL && self->flags == 0 && !l->is_over;
}

bool mk_lease_is_fresh(const struct mk_lease *l, const struct peer *p, mk_usec now)
{
	return p->heard_at != 0 && now - p->heard_at < scaled(l, FRESH_TIME);
}

uint32_t mk_lease_electorate(const struct mk_lease *l)
{
	uint32_t n = 0;

	EACH_MEMBER(m, &l->view)
		n += !(m->flags & MK_VIEW_LEFT);
	return n;
}

void mk_lease_flag(struct mk_lease *l, uint64_t process, unsigned flags, mk_usec now)
{
	int k = mk_view_find(&l->view, process);
	struct peer *p = mk_lease_peer(l, process);
	unsigned *all = k >= 0 ? &l->view.member[k].flags : NULL;

	flags &= MK_VIEW_FINAL;
	if (all == NULL || flags == 0)
		return;
	*all |= flags | MK_VIEW_EXCLUDED;
	if (p == NULL) {
		l->is_over = true;
	} else if ((*all & MK_VIEW_GONE) && p->gone_at == 0) {
		p->gone_at = now;
		p->has_stopped = (*all & MK_VIEW_GONE) == MK_VIEW_LEFT;
	}
}

void mk_lease_adopt(struct mk_lease *l, const struct mk_view *v, mk_usec now)
{
	struct mk_view *old = mk_alloc(sizeof *old);

	*old = l->view;
	l->view = *v;
	l->changes++;
	EACH_MEMBER(m, v) {
		int k = mk_view_find(old, m->process);

		if (m->process != l->conf.process && mk_lease_peer(l, m->process) == NULL) {
			make_room(l);
			add_peer(l, m->name, m->process, now);
		}
		mk_lease_flag(l, m->process, m->flags | (k >= 0 ? old->member[k].flags : 0), now);
	}
	mk_free(old);
	mk_lease_flag(l, l->conf.before.process, l->conf.before.has_left ? MK_VIEW_LEFT : MK_VIEW_EXITED,
		now);
	l->is_over |= l->was_member && mk_lease_self(l) == NULL;
	l->was_member |= mk_lease_self(l) != NULL;
}

void mk_lease_linked(struct mk_lease *l, const char *name, uint64_t process, mk_usec now)
{
	struct peer *p = mk_lease_add_peer(l, name, process, now);

	if (p != NULL)
		p->needs_message = true;
}

/* ---- grants -------------------------------------------------------------------------- */

/* A newer request replaces the promise, because its sender has shortened its lease to that length first. */
void mk_lease_grant(struct mk_lease *l, struct peer *p, mk_usec its_request, mk_usec length, mk_usec asked_at,
	mk_usec now)
{
	if (its_request >= p->its_request) {
		p->its_request = its_request;
		p->granted_at = now;
		p->promised_until = now + with_margin(length);
	}
	if (asked_at >= l->length_since && asked_at > p->asked_at && asked_at <= now) {
		p->asked_at = asked_at;
		p->lease_until = asked_at + l->length;
	}
}

static void update_length(struct mk_lease *l, mk_usec now)
{
	mk_usec length = scaled(l, LEASE_LENGTH) + l->conf.extra_time;

	if (mk_lease_self(l) != NULL)
		length = earlier_of(length, l->view.longest_lease);
	if (length == l->length)
		return;
	l->length = length;
	l->length_since = now + 1;     /* a request of this very moment had the former length */
	l->next_request = l->length_since;
	for (uint32_t k = 0; k < l->peers_n; k++)
		l->peers[k]->lease_until = earlier_of(l->peers[k]->lease_until, now + length);
}

static int latest_first(const void *a, const void *b)
{
	const mk_usec *x = a, *y = b;

	return (*x < *y) - (*x > *y);
}

/* Sets granted_until, and raises confirmed_at to the oldest grant if all members have given one. */
static void count_grants(struct mk_lease *l, mk_usec now)
{
	mk_usec until[MK_NODES_MAX], oldest = now;
	size_t n = 0;
	bool has_excluded = false;

	EACH_MEMBER(m, &l->view) {
		const struct peer *p = mk_lease_peer(l, m->process);
		bool is_excluded = m->flags & MK_VIEW_EXCLUDED;

		if (m->flags & MK_VIEW_LEFT)
			continue;
		until[n++] = p == NULL ? now + l->length : is_excluded ? 0 : p->lease_until;
		if (p != NULL)
			oldest = earlier_of(oldest, is_excluded ? p->successor_asked_at : p->asked_at);
		has_excluded |= is_excluded;
	}
	mk_assert(n > 0);
	qsort(until, n, sizeof *until, latest_first);
	l->granted_until = until[n / 2];
	l->confirmed_at = later_of(l->confirmed_at, oldest);
	if (has_excluded)
		l->all_promised_at = later_of(l->all_promised_at, oldest);
}

/* How long a confirmation lasts; 0: for ever. */
static mk_usec confirmation_time(const struct mk_view *v)
{
	return v->wait == 0 || v->former_wait == 0 ? v->wait + v->former_wait
		: earlier_of(v->wait, v->former_wait);
}

static void update_end(struct mk_lease *l, mk_usec now)
{
	mk_usec wait = confirmation_time(&l->view);
	mk_usec pause_limit = earlier_of(mk_fence_wait(l), SHORT_WAIT) + PAUSE_LIMIT;

	l->granted_until = 0;
	if (mk_lease_is_voter(l))
		count_grants(l, now);
	else
		l->voter_since = now;
	l->end = wait != 0 ? earlier_of(l->granted_until, l->confirmed_at + wait) : l->granted_until;
	if (now < l->end)
		l->paused_at = 0;
	else if (l->paused_at == 0)
		l->paused_at = now;
	else if (now - later_of(l->paused_at, l->voter_since) > pause_limit)
		l->is_over = true;
}

/* A database that is full or read-only confirms nothing, but must stay usable while the row is read. */
mk_usec mk_lease_storage_end(const struct mk_lease *l)
{
	mk_usec wait = confirmation_time(&l->view);

	if (wait == 0)
		return INT64_MAX;
	return later_of(l->row.confirmed_at + wait, l->row.refused_at + earlier_of(wait, SHORT_WAIT));
}

/* ---- promises ------------------------------------------------------------------------ */

bool mk_lease_may_promise(const struct mk_lease *l, struct mk_lease_memory *out)
{
	*out = l->conf.before;
	out->takeover_epoch = l->memory.takeover_epoch;
	return !mk_lease_is_voter(l) && !l->is_over;
}

void mk_lease_note_promise(struct mk_lease *l, mk_usec at) { l->promised_at = at; }

/* Only a majority asks, since a promise to anybody else would put off a takeover for nothing. */
bool mk_lease_wants_promise(const struct mk_lease *l, const char *name, const struct mk_lease_memory *its,
	mk_usec now)
{
	int k = mk_view_named(&l->view, name);

	return k >= 0 && l->view.member[k].process == its->process && its->process != l->conf.process &&
	       (l->view.member[k].flags & MK_VIEW_EXCLUDED) && its->takeover_epoch < l->view.epoch &&
	       now < l->granted_until;
}

void mk_lease_take_promise(struct mk_lease *l, const char *name, const struct mk_lease_memory *its,
	mk_usec asked_at)
{
	struct peer *p = mk_lease_peer(l, its->process);

	if (p != NULL && mk_lease_wants_promise(l, name, its, asked_at))
		p->successor_asked_at = later_of(p->successor_asked_at, asked_at);
}

mk_usec mk_lease_all_promised_at(const struct mk_lease *l) { return l->all_promised_at; }

/* ---- the interface ------------------------------------------------------------------- */

void mk_lease_run(struct mk_lease *l, mk_usec now)
{
	forget_peers(l, now);
	update_length(l, now);
	mk_fence_run(l, now);
	update_end(l, now);
	if (l->is_over)
		return;
	mk_row_run(l, now);
	mk_lease_send(l, now);
}

void mk_lease_ask(struct mk_lease *l, mk_usec now)
{
	if (l->is_over || now < l->length_since)
		return;
	l->next_request = now;
	mk_lease_send(l, now);
}

void mk_lease_give_back(struct mk_lease *l, unsigned flags, mk_usec now)
{
	mk_lease_flag(l, l->conf.process, flags, now);
	l->is_over = true;
	l->end = l->next_request = 0;
	mk_lease_send(l, now);
}

void mk_lease_configure(struct mk_lease *l, mk_usec extra_time, mk_usec takeover_wait, mk_usec now)
{
	l->row.needs_wait_change |= takeover_wait != l->conf.takeover_wait;
	l->conf.takeover_wait = takeover_wait;
	l->conf.extra_time = extra_time;
	update_length(l, now);
}

void mk_lease_rename(struct mk_lease *l, uint64_t process)
{
	l->is_over |= l->was_member;
	l->conf.process = process;
}

bool mk_lease_was_excluded(const struct mk_lease *l)
{
	const struct mk_view_member *self = mk_lease_self(l);

	return l->is_over && (self == NULL || (self->flags & MK_VIEW_EXCLUDED));
}

mk_usec mk_lease_end(const struct mk_lease *l) { return l->is_over ? 0 : l->end; }
bool mk_lease_is_over(const struct mk_lease *l) { return l->is_over; }
const struct mk_view *mk_lease_view(const struct mk_lease *l) { return &l->view; }
uint64_t mk_lease_changes(const struct mk_lease *l) { return l->changes; }

bool mk_lease_is_member(const struct mk_lease *l, uint64_t process)
{
	const struct peer *p = mk_lease_peer(l, process);

	return mk_view_find(&l->view, process) >= 0 && (p == NULL || !p->is_fenced);
}

bool mk_lease_has_stopped(const struct mk_lease *l, uint64_t process)
{
	const struct peer *p = mk_lease_peer(l, process);

	return p != NULL && p->has_stopped;
}

struct mk_lease *mk_lease_new(const struct mk_lease_conf *c, mk_usec now)
{
	struct mk_lease *l = mk_alloc(sizeof *l);

	l->conf = *c;
	l->memory = c->before;
	snprintf(l->name, sizeof l->name, "%s", c->name);
	l->conf.name = l->name;
	l->started = l->length_since = now;
	l->length = scaled(l, LEASE_LENGTH) + c->extra_time;
	return l;
}

void mk_lease_free(struct mk_lease **l)
{
	if (*l == NULL)
		return;
	while ((*l)->peers_n > 0)
		remove_peer(*l, 0);
	mk_free(*l);
	*l = NULL;
}
