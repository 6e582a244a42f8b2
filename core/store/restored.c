/*
 * store/restored.c - when the database was last filled from a backup (meerkat/restored.h)
 */
#include "store/restored.h"

#include "store/former_values.h"
#include "base/ban.h"

static const struct mk_former key = { .kind = MK_FORMER_RESTORE,
	.subject = MK_FORMER_ANY,
	.value = MK_FORMER_NONE };

int mk_store_note_restore(struct mk_store *st)
{
	struct mk_former row = key;

	row.since_ms = mk_wall_ms();
	return mk_former_put(st, &row);
}

int64_t mk_store_restored_ms(struct mk_store *st)
{
	struct mk_former row = key;
	const int r = mk_former_get(st, &row);

	return r == 0 || r == -MK_ENOENT ? row.since_ms : -MK_EAGAIN;
}
