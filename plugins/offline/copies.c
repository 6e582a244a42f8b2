/*
 * offline/copies.c - the part of offline storage in mk_copies_delete. In jobs.
 */
#include "offline.h"

#include <meerkat/activity.h>

static int is_covered(struct mk_store *st, const struct mk_deletion *d, const struct mk_value *row)
{
	struct mk_stored_copy c = { .domain = mk_value_str(&row[0]), .uid = row[COL_UID].as.i };
	const struct mk_str text = mk_value_str(&row[COL_STANZA]);
	struct mk_elem *message;

	/* The purge of a room meets everybody's messages, and most need no parsing. */
	if (mk_deletion_is_of_room(d) && text.n != 0 &&
	    memmem(text.p, text.n, "groupchat", strlen("groupchat")) == NULL)
		return 0;
	if (d->reason != MK_DELETE_EXPIRED && mk_elem_read(mk_store_arena(st), text, &message) == 0) {
		c.peer = mk_strz(mk_elem_attr(message, "from"));
		c.is_groupchat = mk_streq(mk_elem_attr(message, "type"), "groupchat");
		/* A room's own notices tell the user of his membership. */
		if (c.is_groupchat && c.peer.n != 0 && strchr(c.peer.p, '/') == NULL)
			return 0;
	}
	return mk_deletion_covers(st, d, &c);
}

/* The deleted rows are of one account. Those that are older than it were imported, even without the mark. */
static void report_expired(struct mk_store *st, const struct mk_write *w, uint32_t n)
{
	struct mk_account_activity record = { .size = sizeof record };
	struct mk_jid *account;

	if (mk_jid_make(mk_value_str(&w->row[1]), mk_value_str(&w->row[0]), MK_STR_NONE, &account) < 0)
		return;
	mk_account_activity(st, account, &record);
	for (uint32_t k = 0; k < n; k++) {
		MK_SCRATCH(st);
		const struct mk_value *row = w[k].row;
		struct mk_elem *message;

		if (row[COL_TIME].as.i >= record.created_ms &&
		    mk_elem_read(mk_store_arena(st), mk_value_str(&row[COL_STANZA]), &message) == 0 &&
		    mk_elem_attr(message, IMPORTED) == NULL)
			undelivered_expired(NULL, st, account, row[COL_UID].as.i, message);
	}
	mk_jid_unref(&account);
}

static int remove_page(struct mk_store *st, const struct mk_deletion *d, const struct mk_rows *page,
	uint64_t *removed)
{
	struct mk_write *w = mk_arena_alloc(mk_store_arena(st), page->n * sizeof *w);
	uint32_t n = 0;

	for (uint32_t k = 0; k < page->n; k++) {
		int r = is_covered(st, d, page->row[k].v);

		if (r < 0)
			return r;
		if (r > 0)
			w[n++] = (struct mk_write){ MK_WRITE_DELETE, &offline_message, page->row[k].v, 0 };
	}
	if (!d->is_dry_run && mk_write_each(st, w, n, NULL) != MK_STORE_OK)
		return -MK_EAGAIN;
	if (d->reason == MK_DELETE_EXPIRED && n != 0)
		report_expired(st, w, n);
	*removed += n;
	return 0;
}

static int remove_copies(struct mk_inst *i, struct mk_store *st, const struct mk_deletion *d, uint64_t *n)
{
	const uint64_t before = *n;

	if (d->retraction != NULL)
		return mk_store_failure(retract_stored(st, d->retraction));
	int r = mk_deletion_each_page(st, d, &offline_message, remove_page, n);
	if (d->reason == MK_DELETE_EXPIRED && *n != before) {
		mk_metric_add(i, EXPIRED, (int64_t)(*n - before));
		mk_log(i, MK_NOTICE, "undelivered messages were older than the archive's retention",
			"removed=%llu", (unsigned long long)(*n - before));
	}
	return r;
}

const struct mk_copy_holder offline_holder = { sizeof offline_holder,
	MK_DELETE_EXPIRED | MK_DELETE_PURGED | MK_DELETE_RETRACTED_ABSENT | MK_DELETE_SENT, remove_copies,
	"offline" };
