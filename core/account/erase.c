/*
 * account/erase.c - see erase.h
 */
#include "account/erase.h"

#include <meerkat/copies.h>
#include <meerkat/full.h>
#include <meerkat/removal.h>

#include "account/missed.h"
#include "session/erased.h"
#include "store/store.h"
#include "base/ban.h"

static int erase_copies(struct mk_store *st, const struct mk_jid *user)
{
	return mk_copies_delete(st, &(struct mk_deletion){ .size = sizeof(struct mk_deletion),
		.reason = MK_DELETE_ERASED, .owner = user, .until = INT64_MAX }, NULL);
}

int mk_erase_removed(struct mk_store *st, const struct mk_jid *user, mk_usec began, bool handlers_ok,
	uint64_t *rows_out)
{
	uint64_t rows = 0;
	bool ok = mk_missed_note(st, user, MK_ERASURE_REMOVAL, began) == 0;

	ok &= mk_store_erase_user(st, user, &rows) == 0;
	ok &= erase_copies(st, user) == 0;
	if (handlers_ok)
		ok &= mk_erasers_sweep(st, user, &rows) == 0;
	if (rows_out != NULL)
		*rows_out = rows;
	return ok ? 0 : -MK_EIO;
}

int mk_erasure_time(struct mk_store *st, const struct mk_jid *user, int64_t *uid_out)
{
	return mk_erased_until(st, user, uid_out);
}

int mk_erase_data(struct mk_store *st, const struct mk_jid *user, uint64_t *rows_out)
{
	const mk_usec began = mk_now_usec();
	bool ok = mk_erasers_tell(st, user, MK_REMOVAL_DATA) == 0;

	/* The next attempt needs the rows, for example to find the contacts, unless it needs their space. */
	if (!ok && !mk_storage_is_full())
		return -MK_EIO;
	ok &= mk_missed_note(st, user, MK_ERASURE_DATA, began) == 0;
	ok &= mk_store_erase_data(st, user, rows_out) == 0;
	ok &= erase_copies(st, user) == 0;
	return ok ? 0 : -MK_EIO;
}
