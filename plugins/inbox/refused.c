/*
 * inbox/refused.c - takes a refused message out of the list, and moves the read position back. In jobs.
 *
 * Her own message moves that at once, and the refusal comes later. The row keeps the position from before her
 * last messages. The archive tells which of those were refused, and what she has marked between them.
 */
#include "../lib/first-giver/first_giver.h"
#include "inbox.h"

#include <meerkat/svc/archive.h>

enum { PAGE = 50, DEPTH = 2000 };

struct undo {
	struct mk_arena *kept; /* outlasts the pages */
	const struct mk_jid *account;
	const struct entry *e;
	const char *refused;
	/* The last page, oldest first. */
	struct mk_archive_entry page[PAGE];
	int n;
	struct mk_arena *scratch;
	/* What the later entries have shown. */
	struct marker *marks, *refusals;
	bool has_refused;
	int64_t unread;
};

static void add_to_page(void *undo, const struct mk_archive_entry *entry)
{
	struct undo *u = undo;

	u->page[u->n] = *entry;
	u->page[u->n++].message = entry->message != NULL ? mk_elem_copy(u->scratch, entry->message) : NULL;
}

static void remember(struct undo *u, struct marker **list, const char *target)
{
	if (target == NULL)
		return;
	struct marker *m = mk_arena_alloc(u->kept, sizeof *m);

	*m = (struct marker){ mk_arena_strdup(u->kept, target), 0, *list };
	*list = m;
}

static bool is_named(const struct undo *u, const struct marker *list, const struct mk_archive_entry *entry)
{
	const char *cursor = mk_arena_printf(u->scratch, "%lld", (long long)entry->id);

	while (list != NULL && !is_marked(entry->message, list->target) && !mk_streq(list->target, cursor))
		list = list->next;
	return list != NULL;
}

/* For the entries from the newest on. True: she has read up to this one. */
static bool is_read(struct undo *u, const struct mk_archive_entry *entry)
{
	const struct mk_elem *m = entry->message;

	if (m == NULL)
		return false;
	const bool is_own = mk_str_eq(bare_attr(m, "from"), mk_jid_bare(u->account));
	const struct mk_elem *mark = is_own ? mk_elem_child(m, "displayed", NS_MARKERS) : NULL;

	if (mk_streq(mk_elem_attr(m, "type"), "error")) {
		remember(u, &u->refusals, mk_elem_attr(m, "id"));
		return false;
	}
	if (is_named(u, u->marks, entry))
		return true;
	if (mark != NULL)
		remember(u, &u->marks, mk_elem_attr(mark, "id"));
	if (kind_of(m, u->account) != ENTRY_MESSAGE)
		return false;
	u->unread += !is_own && entry->id <= u->e->id;
	u->has_refused |= is_own && mk_streq(mk_elem_attr(m, "id"), u->refused);
	return is_own && !is_automatic(m) && !is_named(u, u->refusals, entry);
}

/* Returns the position, 0 if it gives up, or an error. */
static int64_t find_position(struct undo *u, struct mk_store *st, const struct mk_jid *with)
{
	struct mk_archive_range range = { sizeof range, u->e->earlier_position, 0, with, PAGE, false };
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = service_at(mk_jid_domain(u->account), "archive", &archive);

	for (int seen = 0; svc != NULL && seen < DEPTH; seen += PAGE) {
		MK_SCRATCH(st);

		u->scratch = mk_store_arena(st);
		u->n = 0;
		const int n = svc->range(archive, st, u->account, &range, add_to_page, u);

		for (int k = n - 1; k >= 0; k--)
			if (is_read(u, &u->page[k]))
				return u->page[k].id;
		if (n < PAGE)
			return n < 0 ? n : range.after;
		range.before = u->page[0].id;
	}
	return 0;
}

static int move_back(struct mk_store *st, const struct mk_jid *account, struct entry *e, const char *refused)
{
	struct undo u = { .account = account, .e = e, .refused = refused };
	struct mk_jid *with;

	if (e->earlier_position == 0 || mk_jid_parse(e->with, &with) < 0)
		return 0;
	u.kept = mk_arena_new();
	remember(&u, &u.refusals, refused);
	const int64_t position = find_position(&u, st, with);

	if (position > 0 && position < e->position && u.has_refused && u.unread > e->unread) {
		e->position = position;
		e->unread = u.unread;
	}
	mk_arena_free(&u.kept);
	mk_jid_unref(&with);
	return position < 0 ? (int)position : 0;
}

int refusal_apply(struct mk_store *st, const struct mk_jid *account, struct entry *e, const char *refused)
{
	struct doubts doubts = { .refusals = &(struct marker){ refused, INT64_MAX, NULL } };
	const int r = move_back(st, account, e, refused);
	struct mk_elem *last;

	if (r < 0 || mk_elem_read(mk_store_arena(st), e->message, &last) < 0 || !is_marked(last, refused) ||
		!mk_str_eq(author_of(last), mk_jid_bare(account)))
		return r;
	doubts.is_edit_refused = !mk_streq(mk_elem_attr(last, "id"), refused);
	return doubts.is_edit_refused ? recount(st, account, e, &doubts)
				      : entry_drop_last(st, account, e, &doubts);
}

int refusal_note(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const struct mk_jid *with, const char *id)
{
	const struct wish w = { .with = mk_jid_bare(with), .read = -1, .muted = -1, .refused = id };
	struct entry e;

	if (!is_exact(i))
		return 0;
	const enum mk_store_status s = settle(st, account, &w, &e, NULL, NULL);

	/* The error reaches at most one of her clients, and before this. */
	if (s == MK_STORE_OK)
		tell_from_job(i, account, &e);
	return mk_store_failure(s);
}
