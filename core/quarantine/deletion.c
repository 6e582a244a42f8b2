/*
 * quarantine/deletion.c - see deletion.h
 *
 * A row is the copy of its recipient.
 */
#include "quarantine/deletion.h"

#include <meerkat/log.h>
#include "quarantine/quarantine.h"
#include "session/erased.h"
#include "base/ban.h"

static bool is_retracted(struct mk_arena *a, const struct mk_retraction *r, const struct mk_value *row)
{
	const int64_t uid = row[MK_QUARANTINE_UID].as.i;
	struct mk_elem *message;

	return uid < r->uid && mk_elem_read(a, mk_value_str(&row[MK_QUARANTINE_STANZA]), &message) == 0 &&
	       mk_retraction_select(r, &(struct mk_retractable){ .message = message, .uid = uid }, 1);
}

static bool is_covered(struct mk_store *st, const struct mk_deletion *d, const struct mk_value *row)
{
	const int64_t uid = row[MK_QUARANTINE_UID].as.i;
	bool is = false;

	if (d->retraction != NULL)
		return is_retracted(mk_store_arena(st), d->retraction, row);
	if (d->reason == MK_DELETE_PURGED)
		return uid <= d->until &&
		       (d->peer.n == 0 || mk_str_eq(mk_value_str(&row[MK_QUARANTINE_SENDER]), d->peer));
	struct mk_jid *to = NULL;
	if (mk_jid_parse(mk_value_str(&row[MK_QUARANTINE_RECIPIENT]), &to) == 0)
		is = mk_deletion_covers(st, d, &(struct mk_stored_copy){ mk_owner_domain(to),
			mk_value_str(&row[MK_QUARANTINE_SENDER]), uid, false }) > 0;
	mk_jid_unref(&to);
	return is;
}

int mk_quarantine_delete(struct mk_store *st, const struct mk_deletion *d, uint64_t *n)
{
	struct mk_value scope = mk_textz("*"), equals[MK_QUARANTINE_COLUMNS] = { 0 };
	struct mk_cursor c = { .table = &mk_quarantine_table, .partition = &scope };

	if (d->reason == MK_DELETE_ERASED)
		return mk_quarantine_erase(st, d->owner);
	/* A room's retraction covers the copies for all its members. */
	if (d->owner != NULL && (d->retraction == NULL || !mk_deletion_is_of_room(d))) {
		equals[MK_QUARANTINE_RECIPIENT] = mk_text(mk_jid_bare(d->owner));
		c.equals = equals;
	}
	MK_EACH_ROW(row, st, &c) {
		const struct mk_str id = mk_value_str(&row->v[MK_QUARANTINE_ID]);

		if (!is_covered(st, d, row->v))
			continue;
		++*n;
		if (d->is_dry_run)
			continue;
		if (mk_delete(st, c.table, row->v) > MK_STORE_NOTFOUND)
			return -MK_EAGAIN;
		mk_log(NULL, MK_NOTICE, "a quarantined message has expired, or was purged or retracted",
			"id=%.*s", (int)id.n, id.p);
	}
	return mk_store_code(c.status);
}
