/*
 * inbox/copies.c - the inbox's part of mk_copies_delete. In jobs.
 *
 * A conversation is removed with its last message. It only loses the content if the user has muted it, which
 * a new one would not be, if the purge is a room's and so not the user's own, or if retention covers a group
 * that she is in.
 */
#include <meerkat/move.h>
#include <meerkat/region.h>
#include <stdatomic.h>

#include "../lib/first-giver/first_giver.h"
#include "inbox.h"

/* No purge by this process covers a higher id. */
static _Atomic int64_t purged_until;

/* Returns xml itself if the message has no content. */
static struct mk_str emptied(struct mk_arena *a, struct mk_str xml)
{
	struct mk_elem *message;

	if (mk_elem_read(a, xml, &message) < 0 || mk_elem_first(message) == NULL)
		return xml;
	while (mk_elem_first(message) != NULL)
		mk_elem_remove(message, mk_elem_first(message));
	return mk_elem_write(a, message);
}

/* With remove_on_kicked, the conversation of a MUC Light room ends with her membership. */
static bool is_own_group(const struct mk_jid *account, const struct entry *e)
{
	const struct mk_inst *i = giver_at(mk_jid_domain(account), "inbox");
	struct mk_jid *with = NULL;
	const bool is = i != NULL && is_exact(i) && !mk_str_eqz(e->box, "bin") &&
		((const struct inbox_conf *)mk_inst_conf(i))->remove_on_kicked &&
		mk_jid_parse(e->with, &with) == 0 && mk_jid_is_bare(with) &&
		mk_claim_writes_to_accounts(with);

	mk_jid_unref(&with);
	return is;
}

static bool has_own_last(struct mk_arena *a, const struct mk_jid *account, const struct entry *e)
{
	struct mk_elem *last;

	return mk_elem_read(a, e->message, &last) == 0 && is_last_own(account, e, last);
}

bool entry_forget(struct mk_arena *a, const struct mk_jid *account, const struct mk_deletion *d,
	struct entry *e)
{
	const struct entry was = *e;
	const bool stays = mk_deletion_is_of_room(d) || e->muted >= mk_retention_ms() ||
		(d->reason == MK_DELETE_EXPIRED && is_own_group(account, e));

	e->message = stays ? emptied(a, was.message) : MK_STR_NONE;
	/* Only the purge of one author leaves earlier messages. */
	if (e->unread != 0 && e->message.p != was.message.p && counts_exactly(account))
		e->unread = !mk_deletion_is_of_room(d) || d->peer.n == 0 ? 0
			: e->unread - !has_own_last(a, account, &was);
	return e->message.p != was.message.p;
}

int entry_drop_last(struct mk_store *st, const struct mk_jid *account, struct entry *e,
	const struct doubts *doubts)
{
	const struct mk_str empty = e->message = emptied(mk_store_arena(st), e->message);
	const int r = recount(st, account, e, doubts);

	if (e->message.p == empty.p && e->muted < mk_retention_ms() && e->unread == 0)
		e->message = MK_STR_NONE;
	return r < 0 ? r : 0;
}

int entry_forget_sender(struct mk_store *st, const struct mk_jid *account, struct entry *e)
{
	struct mk_arena *a = mk_store_arena(st);
	const struct entry was = *e;

	e->unread = 0;
	e->position = e->id;
	if (has_own_last(a, account, e))
		return was.unread != 0;
	const int r = entry_drop_last(st, account, e, &(struct doubts){ 0 });

	return r < 0 ? r : e->message.p != was.message.p;
}

static int covers(struct mk_store *st, const struct mk_deletion *d, const struct mk_value *row, int64_t id)
{
	const struct mk_str with = mk_value_str(&row[NEWS_WITH]);      /* the same column in all tables */

	/* A private conversation in a room has the occupant's full address. */
	return mk_deletion_covers(st, d, &(struct mk_stored_copy){ mk_value_str(&row[0]), with, id,
		with.n != 0 && memchr(with.p, '/', with.n) == NULL });
}

/* A purge may also take unread messages from a conversation whose last one stays. */
static int needs_recount(struct mk_store *st, const struct mk_deletion *d, const struct mk_value *row,
	const struct affected *x)
{
	if (d->reason != MK_DELETE_PURGED)
		return 0;
	if (mk_deletion_is_of_room(d) && d->peer.n != 0)
		return x->loses_last || (x->e.unread != 0 && mk_str_eq(x->e.with, mk_jid_bare(d->owner)));
	return !x->loses_last && x->e.unread != 0 ? covers(st, d, row, x->e.position + 1) : 0;
}

static int remove_page(struct mk_store *st, const struct mk_deletion *d, const struct mk_rows *page,
	uint64_t *removed)
{
	struct affected *v = mk_arena_alloc(mk_store_arena(st), page->n * sizeof *v);
	struct mk_jid *account = account_of(page->row[0].v);
	uint32_t n = 0;
	int r = 0;

	for (uint32_t k = 0; account != NULL && r >= 0 && k < page->n; k++) {
		struct entry trial;

		row_read(page->row[k].v, &trial);
		v[n].e = trial;
		r = covers(st, d, page->row[k].v, trial.id);
		v[n].loses_last = r > 0 &&
			(d->reason == MK_DELETE_SENT ||
			 entry_forget(mk_store_arena(st), account, d, &trial));
		r = r < 0 ? r : needs_recount(st, d, page->row[k].v, &v[n]);
		v[n].needs_recount = r > 0 && counts_exactly(account);
		n += v[n].loses_last || v[n].needs_recount;
	}
	/* The rows of an account that moves are being copied or erased, and its next region expires them. */
	if (r >= 0 && n != 0 && !mk_region_is_remote(account) &&
	    (d->reason != MK_DELETE_EXPIRED || !mk_account_is_moving(account)))
		r = mk_store_code(entries_forget(st, account, d, v, n, removed));
	mk_jid_unref(&account);
	return r < 0 ? r : 0;
}

/* A purge, for a search of the rows that have later messages too. */
struct widened { struct mk_deletion search; const struct mk_deletion *purge; };

static int remove_widened(struct mk_store *st, const struct mk_deletion *search, const struct mk_rows *page,
	uint64_t *removed)
{
	return remove_page(st, ((const struct widened *)search)->purge, page, removed);
}

static int merge_page(struct mk_store *st, const struct mk_deletion *d, const struct mk_rows *page,
	uint64_t *)
{
	int r = 0;

	for (uint32_t k = 0; r == 0 && k < page->n; k++)
		r = covers(st, d, page->row[k].v, page->row[k].v[NEWS_LAST].as.i);
	struct mk_jid *account = r > 0 ? account_of(page->row[0].v) : NULL;
	if (account != NULL)
		r = mk_store_code(settle(st, account, NULL, NULL, NULL, NULL));
	mk_jid_unref(&account);
	return r < 0 ? r : 0;
}

static int remove_copies(struct mk_inst *i, struct mk_store *st, const struct mk_deletion *d, uint64_t *n)
{
	struct widened wide = { *d, d };
	const bool is_wide = d->reason == MK_DELETE_PURGED;
	const uint64_t before = *n;
	int r = 0;

	if (d->retraction != NULL)
		return mk_store_failure(missed_retraction(st, d->retraction));
	/* limit.c merges the deltas that retention covers. */
	if (d->reason != MK_DELETE_EXPIRED)
		r = mk_deletion_each_page(st, d, &inbox_news, merge_page, n);
	if (is_wide) {
		if (!d->is_dry_run)
			purged_until = mk_uid();
		wide.search.until = INT64_MAX;
	}
	for (int k = 0; r == 0 && k < 2; k++)
		r = mk_deletion_each_page(st, is_wide ? &wide.search : d, k == 0 ? &inbox_entry : &inbox_bin,
			is_wide ? remove_widened : remove_page, n);
	if (d->reason == MK_DELETE_EXPIRED)
		mk_metric_add(i, EXPIRED, (int64_t)(*n - before));
	return r;
}

const struct mk_copy_holder inbox_holder = { sizeof inbox_holder,
	MK_DELETE_EXPIRED | MK_DELETE_PURGED | MK_DELETE_RETRACTED_ABSENT | MK_DELETE_SENT, remove_copies,
	"inbox" };

enum mk_store_status copies_expire(struct mk_inst *i, struct mk_store *st, const struct mk_value *owner,
	int64_t until)
{
	const struct mk_deletion d = { .size = sizeof d, .reason = MK_DELETE_EXPIRED, .inst = i,
		.until = until };
	const struct mk_value end = mk_int(until + 1);
	struct mk_cursor c = { 0 };
	uint64_t n = 0;

	for (int k = 0; k < 2 && c.status == MK_STORE_OK; k++) {
		c = (struct mk_cursor){ .table = k == 0 ? &inbox_entry : &inbox_bin, .partition = owner,
			.before = &end };
		MK_EACH_PAGE(page, st, &c)
			if (remove_page(st, &d, page, &n) < 0)
				return MK_STORE_RETRY;
	}
	mk_metric_add(i, EXPIRED, (int64_t)n);
	return c.status;
}

enum mk_store_status entry_check_purged(struct mk_store *st, const struct mk_jid *account, struct entry *e,
	bool is_replayed)
{
	struct mk_deletion d = { .size = sizeof d, .reason = MK_DELETE_PURGED, .owner = account };
	struct mk_jid *peer = NULL;

	if ((!is_replayed && e->id > purged_until) || mk_jid_parse(e->with, &peer) < 0)
		return MK_STORE_OK;
	int r = mk_tombstone_is_purged(st, account, mk_jid_bare(peer), e->id);
	if (r == 0 && mk_jid_is_bare(peer) && mk_claim_domain(peer).n != 0) {
		d.owner = peer;
		r = mk_tombstone_is_purged(st, peer, MK_STR_NONE, e->id);
	}
	if (r > 0)
		entry_forget(mk_store_arena(st), account, &d, e);
	mk_jid_unref(&peer);
	return r < 0 ? MK_STORE_RETRY : MK_STORE_OK;
}
