/*
 * inbox/recount.c - asks the archive what the deltas can't tell. In jobs.
 *
 * A row has only the last message and a count. After a deletion, or a marker for an earlier message, the
 * archive tells how many messages follow the read position, and which one is the last now. The count can only
 * fall, and the last message only become an earlier one. So an archive that is behind the inbox brings back
 * nothing that was read or deleted.
 */
#include "../lib/first-giver/first_giver.h"
#include "../lib/first-giver/room_readers.h"
#include "inbox.h"

#include <meerkat/svc/archive.h>
#include <meerkat/svc/blocking.h>

enum {
	PAGE = 50,
	DEPTH = 2000,        /* entries of one search */
	UNWRITTEN_MS = 5000, /* for so long, a room's node may still have to write an entry */
};

struct search {
	struct mk_store *st;
	struct mk_arena *kept; /* outlasts the pages */
	const struct mk_archive_svc *svc;
	struct mk_inst *archive;
	const struct mk_jid *account, *with;
	bool is_room, hides_authors;
	const struct doubts *doubts;
	const struct mk_elem *retraction;
	struct entry *e;
	/* What the pages have shown. */
	void (*visit)(struct search *x, const struct mk_archive_entry *entry);
	bool is_done;
	int64_t lowest, highest;
	int64_t position, unread, unread_later;
	struct entry message, notice;
	const struct marker *refusals;
	int64_t accepted; /* at least so many messages before the last entry were not refused */
};

static void visit(void *search, const struct mk_archive_entry *entry)
{
	struct search *x = search;

	x->lowest = entry->id < x->lowest ? entry->id : x->lowest;
	x->highest = entry->id > x->highest ? entry->id : x->highest;
	x->visit(x, entry);
}

/* Visits pages, each from its oldest entry on, until is_done. 0, 1 if it gives up, or an error. */
static int walk(struct search *x, int64_t after, int64_t before, bool is_forward)
{
	struct mk_archive_range r = { sizeof r, after, before, x->is_room ? NULL : x->with, PAGE,
		is_forward };

	x->is_done = false;
	for (int seen = 0; seen < DEPTH; seen += PAGE) {
		MK_SCRATCH(x->st);

		x->lowest = INT64_MAX;
		x->unread_later = x->unread;
		const int n = x->svc->range(x->archive, x->st, x->is_room ? x->with : x->account, &r, visit,
			x);

		if (n < PAGE || x->is_done)
			return n < 0 ? n : 0;
		*(is_forward ? &r.after : &r.before) = is_forward ? x->highest : x->lowest;
	}
	return 1;
}

static bool is_own(const struct search *x, const struct mk_archive_entry *entry)
{
	return mk_str_eq(x->is_room ? bare_text(entry->with) : bare_attr(entry->message, "from"),
		mk_jid_bare(x->account));
}

/* An account's archive has all occupants of a room under one address, and may have the room's messages. */
static enum entry_kind kind_in(const struct search *x, const struct mk_archive_entry *entry)
{
	const struct mk_elem *m = entry->message;

	if (m == NULL || mk_streq(mk_elem_attr(m, "type"), "groupchat") != x->is_room ||
		(!mk_jid_is_bare(x->with) &&
			!mk_str_eqz(x->e->with, mk_elem_attr(m, is_own(x, entry) ? "to" : "from"))))
		return ENTRY_OTHER;
	/* The archive may not have its tombstone yet. */
	if (x->retraction != NULL &&
		retraction_covers(x->account, x->retraction, x->doubts->retraction_id, m, entry->id))
		return ENTRY_OTHER;
	return kind_of(m, x->account);
}

/* ---- the count ------------------------------------------------------------------------------- */

static void count_entry(struct search *x, const struct mk_archive_entry *entry)
{
	for (const struct marker *m = x->doubts->markers; m != NULL && entry->message != NULL; m = m->next)
		if (entry->id < m->id && is_marked(entry->message, m->target)) {
			x->position = entry->id;
			x->unread = x->unread_later;
			x->is_done = true;
			return;
		}
	/* Marking as unread puts the position just before the last message, even her own. */
	x->unread += entry->id <= x->e->id && kind_in(x, entry) == ENTRY_MESSAGE &&
		(!is_own(x, entry) || entry->id == x->e->position + 1);
}

static int count(struct search *x)
{
	struct entry *e = x->e;

	x->visit = count_entry;
	x->position = e->position;
	const int r = walk(x, e->position < e->id ? e->position : e->id - 1, 0, false);

	if (r == 0 && x->highest >= e->id) {
		e->position = x->position > e->position ? x->position : e->position;
		e->unread = x->unread < e->unread ? x->unread : e->unread;
	}
	return r < 0 ? r : 0;
}

/* ---- the last message ------------------------------------------------------------------------ */

static bool is_real_address(const struct mk_elem *child, void *)
{
	return mk_elem_is(child, "x", MK_NS_ROOM_AUTHOR);
}

/* As the account has received it. */
static struct mk_str text_of(const struct search *x, const struct mk_archive_entry *entry)
{
	struct mk_elem *message = mk_elem_copy(mk_store_arena(x->st), entry->message);

	if (x->is_room) {
		mk_elem_remove_if(message, is_real_address, NULL);
		mk_elem_set_str(message, "to", mk_jid_bare(x->account));
	}
	return mk_elem_write(mk_store_arena(x->st), message);
}

static void keep(const struct search *x, struct entry *to, struct entry found)
{
	to->id = found.id;
	to->message = mk_str_copy(x->kept, found.message);
}

static bool blocks(const struct search *x, struct mk_str address)
{
	struct mk_jid *other = NULL;
	const bool does = mk_jid_parse(address, &other) == 0 &&
		mk_blocking_check(NULL, x->st, x->account, other, MK_BLOCKING_MESSAGE_IN) != 1;

	mk_jid_unref(&other);
	return does;
}

/* A room's archive also has what her block list keeps out of her inbox. */
static bool is_blocked(const struct search *x, const struct mk_archive_entry *entry)
{
	return x->is_room && mk_blocking_needs_check(NULL, x->account) &&
		(blocks(x, mk_strz(mk_elem_attr(entry->message, "from"))) ||
			(!x->hides_authors && !mk_claim_writes_to_accounts(x->with) &&
				blocks(x, entry->with)));
}

/* A refusal comes after its message. So pages are read until they have more messages than refusals. */
static void note_refusal(struct search *x, const struct mk_archive_entry *entry)
{
	const struct mk_elem *m = entry->message;

	if (m != NULL && mk_streq(mk_elem_attr(m, "type"), "error") && mk_elem_attr(m, "id") != NULL) {
		struct marker *r = mk_arena_alloc(x->kept, sizeof *r);

		*r = (struct marker){ mk_arena_strdup(x->kept, mk_elem_attr(m, "id")), entry->id,
			x->refusals };
		x->refusals = r;
		x->accepted--;
	}
	x->accepted += entry->id < x->e->id && kind_in(x, entry) == ENTRY_MESSAGE;
	x->is_done = x->accepted > 0;
}

static bool is_refused(const struct search *x, const struct mk_archive_entry *entry)
{
	for (const struct marker *r = x->refusals; r != NULL; r = r->next)
		if (entry->id < r->id && mk_streq(mk_elem_attr(entry->message, "id"), r->target))
			return is_own(x, entry);
	return false;
}

static void find_entry(struct search *x, const struct mk_archive_entry *entry)
{
	const enum entry_kind kind = kind_in(x, entry);
	struct entry *found = kind == ENTRY_MESSAGE ? &x->message : kind == ENTRY_NOTICE ? &x->notice : NULL;

	if (found == NULL || entry->id < found->id || is_refused(x, entry) || is_blocked(x, entry))
		return;
	keep(x, found, (struct entry){ .id = entry->id, .message = text_of(x, entry) });
	x->is_done |= kind == ENTRY_MESSAGE;
}

static void correct_entry(struct search *x, const struct mk_archive_entry *entry)
{
	struct entry last = x->message;

	if (kind_in(x, entry) == ENTRY_CORRECTION && !is_refused(x, entry) &&
		correct_last(mk_store_arena(x->st), &last, text_of(x, entry), entry->id))
		keep(x, &x->message, last);
}

/* In place of a last entry of this kind, which is no message, or has a refused edit. */
static int find_last(struct search *x, enum entry_kind kind)
{
	x->visit = note_refusal;
	x->refusals = x->doubts->refusals;
	int r = x->is_room ? 0 : walk(x, 0, 0, false);

	x->visit = find_entry;
	x->message = x->notice = (struct entry){ 0 };
	r = r < 0 ? r : walk(x, 0, x->e->id + x->doubts->is_edit_refused, false);
	const struct entry *found = x->message.id != 0 ? &x->message : &x->notice;

	if (r < 0 || found->id == 0 || (found == &x->notice && kind == ENTRY_NOTICE) ||
		(x->doubts->is_edit_refused && found->id != x->e->id))
		return r < 0 ? r : 0;
	/* She may have deleted her history, which a room's archive outlasts. */
	if ((r = mk_tombstone_is_purged(x->st, x->account, mk_jid_bare(x->with), found->id)) != 0)
		return r < 0 ? r : 0;
	x->visit = correct_entry;
	x->highest = found->id;
	if (found == &x->message && (r = walk(x, found->id, 0, true)) < 0)
		return r;
	if (found->id != x->e->id)
		x->e->usec = 0;
	x->e->id = found->id;
	x->e->message = mk_str_copy(mk_store_arena(x->st), found->message);
	return 0;
}

/* ---- both ------------------------------------------------------------------------------------ */

/* kind: of the last entry. */
static int search(struct search *x, enum entry_kind kind)
{
	const struct mk_str domain = x->is_room ? mk_claim_domain(x->with) : mk_jid_domain(x->account);
	const int64_t id = x->e->id;

	if (domain.n == 0 || (x->svc = service_at(domain, "archive", &x->archive)) == NULL)
		return 0;
	const int may = x->is_room ? room_may_read(x->st, x->with, x->account, &x->hides_authors) : 1;

	if (may != 1)
		return may == -MK_ENOENT ? 0 : may;
	const int r = count(x);

	if (r == 0 && x->highest < id && x->is_room && mk_uid_wall_ms(id) > mk_wall_ms() - UNWRITTEN_MS)
		return 1;
	return r == 0 && (kind < ENTRY_CORRECTION || x->doubts->is_edit_refused) ? find_last(x, kind) : r;
}

int recount(struct mk_store *st, const struct mk_jid *account, struct entry *e, const struct doubts *doubts)
{
	struct search x = { .st = st, .account = account, .doubts = doubts, .e = e };
	struct mk_elem *last, *retraction;
	struct mk_jid *with;

	if (mk_elem_read(mk_store_arena(st), e->message, &last) < 0)
		return 0;
	const enum entry_kind kind = kind_of(last, account);

	if ((kind >= ENTRY_CORRECTION && e->unread == 0 && !doubts->is_edit_refused) ||
		mk_jid_parse(e->with, &with) < 0)
		return 0;
	if (doubts->retraction.n != 0 &&
		mk_elem_read(mk_store_arena(st), doubts->retraction, &retraction) == 0)
		x.retraction = retraction;
	x.with = with;
	x.is_room = mk_streq(mk_elem_attr(last, "type"), "groupchat");
	x.kept = mk_arena_new();
	const int r = search(&x, kind);

	mk_arena_free(&x.kept);
	mk_jid_unref(&with);
	return r;
}
