/*
 * mam/unread.c - waiting messages that are due for deletion. In jobs.
 *
 * Retention hands them to the plugin offline, which tells their senders. A quota spares them.
 *
 * A message also goes on waiting if an app has read it in the archive, of which there is no record. So any
 * sign that the account has seen it counts, and then its sender gets no error.
 */
#include "mam.h"

#include <meerkat/activity.h>
#include <meerkat/svc/inbox.h>
#include <meerkat/svc/offline.h>

#define EXAMINED_MAX 200 /* of one account in a round */
#define LATER_MAX 200    /* entries of a conversation that are searched for an answer */
/* A session that has lost its connection still counts as a use of its account. */
#define LOST_SESSION_MS (7 * INT64_C(86400000))

struct expiring {
	struct mk_archive_entry entry[EXAMINED_MAX];
	int64_t id[EXAMINED_MAX], before;
	uint32_t n;
};

static void add_if_old(void *expiring, const struct mk_archive_entry *entry)
{
	struct expiring *x = expiring;

	if (entry->id >= x->before)
		return;
	x->id[x->n] = entry->id;
	x->entry[x->n++] = *entry;
}

static bool is_read_in_inbox(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const struct mk_archive_entry *e)
{
	struct mk_inst *giver;
	const struct mk_inbox_svc *inbox = mk_service_get(i, "inbox", 1, &giver);
	struct mk_inbox_state state = { .size = sizeof state };
	struct mk_jid *peer;

	if (inbox == NULL || mk_jid_parse(e->with, &peer) < 0)
		return false;
	const int r = inbox->state(giver, st, account, peer, &state);

	mk_jid_unref(&peer);
	return r == 0 && state.unread == 0 && state.latest >= e->id;
}

static bool find_own(void *is_found, const struct entry *e)
{
	*(bool *)is_found = e->flags & BOX_OUT;
	return !*(bool *)is_found;
}

/* By a message or a marker. */
static bool is_answered(struct mk_store *st, const struct mk_jid *account, const struct mk_archive_entry *e)
{
	const struct box_range later = { .after = e->id,
		.before = INT64_MAX,
		.with = e->with,
		.limit = LATER_MAX };
	bool is_found = false;

	box_each(st, owner_of_account(account), &later, find_own, &is_found);
	return is_found;
}

static bool is_unseen(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, int64_t used_ms,
	const struct mk_archive_entry *e)
{
	return e->message != NULL && used_ms < mk_uid_time(e->id) + LOST_SESSION_MS &&
		!is_read_in_inbox(i, st, account, e) && !is_answered(st, account, e);
}

static const struct mk_offline_svc *offline_of(struct mk_inst *i, struct mk_inst **giver)
{
	const struct mk_offline_svc *svc = mk_service_get(i, "offline", 1, giver);

	return svc != NULL && svc->expired != NULL ? svc : NULL;
}

bool unread_is_wanted(struct mk_inst *i)
{
	struct mk_inst *giver;

	return offline_of(i, &giver) != NULL;
}

static int report(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, struct expiring *x)
{
	struct mk_account_activity record = { .size = sizeof record };
	struct mk_inst *giver;
	const struct mk_offline_svc *offline = offline_of(i, &giver);
	/* From the id 0, it would move cursors as only the account's home may. */
	const int r = offline != NULL ? svc_waiting(i, st, account, 1, EXAMINED_MAX, add_if_old, x) : 0;

	if (r < 0 || x->n == 0)
		return r;
	if (mk_account_activity(st, account, &record) == -MK_EAGAIN)
		return -MK_EAGAIN;
	for (const struct mk_archive_entry *e = x->entry; e < x->entry + x->n; e++) {
		MK_SCRATCH(st);

		if (is_unseen(i, st, account, record.used_ms, e))
			offline->expired(giver, st, account, e->id, e->message);
	}
	/* They wait no longer, so a round that begins anew repeats no error. */
	svc_delivered(i, st, account, x->id, x->n);
	return 0;
}

int unread_report(struct mk_inst *i, struct mk_store *st, struct owner o, int64_t before)
{
	struct mk_jid *account;

	if (owner_is_room(o) || mk_jid_make(o.user, o.domain, MK_STR_NONE, &account) < 0)
		return 0;
	struct expiring *x = mk_arena_alloc(mk_store_arena(st), sizeof *x);

	x->before = before;
	const int r = report(i, st, account, x);

	mk_jid_unref(&account);
	return r;
}

/* Ends the waiting of a page of seen messages. Returns 1 if another page may follow, else 0 or an error. */
static int spare_page(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, int64_t *before)
{
	MK_SCRATCH(st);
	struct expiring *x = mk_arena_alloc(mk_store_arena(st), sizeof *x);
	uint32_t seen = 0;

	x->before = *before;
	const int r = svc_waiting(i, st, account, 1, EXAMINED_MAX, add_if_old, x);

	if (r < 0 || x->n == 0)
		return r < 0 ? r : 0;
	/* That the account was used later is too weak a sign to delete a message without an error. */
	while (seen < x->n && !is_unseen(i, st, account, 0, &x->entry[seen]))
		seen++;
	/* Full storage may fail until the deletions have made room. */
	if (svc_delivered(i, st, account, x->id, seen) == 0 && seen == x->n)
		return seen == EXAMINED_MAX;
	*before = seen < x->n ? x->id[seen] : x->id[seen - 1] + 1;
	return 0;
}

int unread_spare(struct mk_inst *i, struct mk_store *st, struct owner o, int64_t *before)
{
	struct mk_jid *account;
	int r;

	if (owner_is_room(o) || mk_jid_make(o.user, o.domain, MK_STR_NONE, &account) < 0)
		return 0;
	while ((r = spare_page(i, st, account, before)) > 0)
		;
	mk_jid_unref(&account);
	return r;
}
