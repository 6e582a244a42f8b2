/*
 * portable/limits.c - imported data that the limits of this server would delete
 *
 * It pauses the deletions in its domain for seven days, in which the operator can raise the limits. Only what
 * is really stored does that, because a site may sync for months. On the thread that has a piece.
 */
#include "import.h"

#include <meerkat/retention.h>
#include <meerkat/svc/archive.h>

/* What the settings delete of an element with messages, now or once they have waited. */
struct limit {
	struct storing *t;
	int64_t expired_ms; /* older messages expire */
	bool has_quota;     /* any message may be deleted */
	int64_t oldest_id;  /* in the archive here */
	uint32_t left_out;
};

static bool is_archive(const struct mk_elem *e)
{
	return mk_elem_is(e, "archive", NS_PIE "#mam");
}

static struct limit limit_of(struct storing *t, struct mk_inst *archive, const struct mk_archive_svc *svc)
{
	int64_t age = svc->retention != NULL ? svc->retention(archive) : 0;

	if (svc->configured_retention != NULL)
		age = svc->configured_retention(archive, t->a->user);
	return (struct limit){
		.t = t,
		.expired_ms = age != 0 ? mk_wall_ms() - age : INT64_MIN,
		.has_quota = is_archive(t->e) && svc->has_quota != NULL && svc->has_quota(archive),
		.oldest_id = INT64_MAX,
	};
}

static bool is_sync(const struct storing *t)
{
	return t->x->c->sync && t->a->state == IS_HERE;
}

/* ---- messages that have had their seven days ---- */

static void note_oldest(void *limit, const struct mk_archive_entry *e)
{
	((struct limit *)limit)->oldest_id = e->id;
}

/* Limits delete the oldest messages first. Some sources have only the second of a message. */
static bool was_deleted(const struct mk_elem *m, void *limit)
{
	struct limit *l = limit;
	const int64_t ms = import_time_of(m);
	const bool was = (l->has_quota || ms < l->expired_ms) && compare_had_time(l->t->a, ms) &&
		(l->oldest_id == INT64_MAX || mk_uid_at(ms + 1000) < mk_uid_at(mk_uid_time(l->oldest_id)));

	l->left_out += was;
	return was;
}

/* Without this, each sync would bring them back for seven more days. */
static int leave_out_deleted(struct limit *l, struct mk_inst *archive, const struct mk_archive_svc *svc)
{
	const struct mk_archive_range first = { .size = sizeof first, .limit = 1, .is_forward = true };
	const int r = svc->range(archive, l->t->st, l->t->a->user, &first, note_oldest, l);

	if (r >= 0)
		mk_elem_remove_if((struct mk_elem *)(uintptr_t)l->t->e, was_deleted, l);
	return r < 0 ? r : 0;
}

/* ---- what is new ---- */

/* How many of the n items of e the part would store, or an error. A sync gives the parts without a comparison
 * of their own only what has changed. */
static int64_t count_new(struct mk_inst *i, const struct mk_portable_svc *s, const struct storing *t,
	const struct mk_elem *e, uint32_t n)
{
	struct last_uid last = t->a->last;
	struct mk_portable p = HANDLE(.user = t->a->user, .is_trial = true, .is_sync = true, .last = &last,
		.part = s);

	if (n == 0 || !is_sync(t) || s->compare == NULL)
		return n;
	const int r = s->read(i, t->st, t->a->user, e, &p);

	return r < 0 ? r : (int64_t)p.took;
}

static int64_t count_expired(struct mk_inst *i, const struct mk_portable_svc *s, const struct limit *l)
{
	const struct storing *t = l->t;
	struct mk_elem *expired = mk_elem_new(mk_store_arena(t->st), mk_elem_name(t->e), mk_elem_xmlns(t->e));
	uint32_t n = 0;

	for (const struct mk_elem *m = mk_elem_first(t->e); m != NULL; m = mk_elem_next(m)) {
		if (import_time_of(m) >= l->expired_ms)
			continue;
		if (is_sync(t))
			mk_elem_add_copy(expired, m);
		n++;
	}
	return count_new(i, s, t, expired, n);
}

/* Positive if the element brings messages that a limit may delete; 0 or an error. */
static int64_t check_messages(struct mk_inst *i, const struct mk_portable_svc *s, struct storing *t,
	uint32_t *expired_out)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = mk_service_get(i, "archive", 1, &archive);

	if (svc == NULL)
		return 0;
	struct limit l = limit_of(t, archive, svc);
	int64_t n = 0;

	if (!l.has_quota && l.expired_ms == INT64_MIN)
		return 0;
	for (const struct mk_elem *m = mk_elem_first(t->e); m != NULL; m = mk_elem_next(m))
		if (is_archive(t->e) && import_time_of(m) != INT64_MAX)
			compare_note_time(t->a, import_time_of(m));
	if (is_sync(t) && is_archive(t->e) && svc->range != NULL)
		n = leave_out_deleted(&l, archive, svc);
	tally_add(&t->x->tally, s->what, "left out: they were deleted here", l.left_out, t->a->user);
	if (n == 0 && (n = count_expired(i, s, &l)) >= 0)
		*expired_out = (uint32_t)n;
	return n == 0 && l.has_quota ? count_new(i, s, t, t->e, mk_elem_first(t->e) != NULL) : n;
}

int limits_prepare(struct mk_inst *i, const struct mk_portable_svc *s, struct storing *t,
	uint32_t *expired_out)
{
	const struct mk_str of_room = mk_claim_domain(t->a->user);
	struct mk_inst *archive = NULL;
	int64_t n = 0;

	*expired_out = 0;
	if (t->e == NULL)
		return 0;
	mk_service_get(i, "archive", 1, &archive);
	if (is_archive(t->e) || mk_elem_is(t->e, "offline-messages", NULL))
		n = check_messages(i, s, t, expired_out);
	else if (i != archive && mk_conf_waits(i))
		n = count_new(i, s, t, t->e, mk_elem_first(t->e) != NULL);
	if (n <= 0 || t->x->c->is_trial)
		return n < 0 ? (int)n : 0;
	return mk_domain_keep_imported(t->st, of_room.n != 0 ? of_room : mk_jid_domain(t->a->user));
}
