/*
 * upload/deleted.c - remembers the new files that their owner has deleted
 *
 * Without their rows they would no longer count for the daily quota, and their slots would work again. The
 * owner's next deletion removes the notes that are too old to matter. Jobs only.
 */
#include "upload.h"

#include <meerkat/cursor.h>
#include <meerkat/retention.h>

enum { C_DOMAIN, C_USER, C_ID, C_SIZE };
static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_USER] = { "user", MK_TEXT, MK_COL_PARTITION },
	[C_ID] = { "id", MK_INT, MK_COL_SORT },
	[C_SIZE] = { "size", MK_INT, 0 },
	{ 0 },
};
const struct mk_table upload_deleted_table = {
	.size = sizeof upload_deleted_table,
	.version = 1,
	.name = "upload_deleted",
	.columns = columns,
	.flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(0),
};

int upload_note_deleted(struct mk_store *st, const struct mk_jid *user, int64_t id, int64_t size)
{
	const struct mk_value row[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)), mk_int(id),
		mk_int(size) };
	const struct mk_value first = mk_int(mk_retention_uid(UPLOAD_SLOT_MAX_MS));
	const struct mk_range old = { .size = sizeof old, .before = &first };
	int r = mk_store_failure(mk_delete_range(st, &upload_deleted_table, row, &old, NULL));

	return r < 0 || id < first.as.i ? r : mk_store_code(mk_put(st, &upload_deleted_table, row, MK_ANY));
}

int upload_check_deleted(struct mk_store *st, const struct upload_slot *s)
{
	const struct mk_value key[] = { mk_textz(s->domain), mk_textz(s->user), mk_int(s->id) };
	struct mk_row row;
	enum mk_store_status status = mk_get(st, &upload_deleted_table, key, &row);

	return status == MK_STORE_OK ? -MK_EEXIST : status == MK_STORE_NOTFOUND ? 0 : -MK_EIO;
}

int upload_add_deleted(struct mk_store *st, const struct mk_value *owner, struct upload_use *use)
{
	const struct mk_value day_ago = mk_int(mk_uid_since(mk_wall_ms() - UPLOAD_DAY_MS));
	struct mk_cursor c = { .table = &upload_deleted_table, .partition = owner, .after = &day_ago };

	MK_EACH_ROW(row, st, &c) {
		const int64_t time = mk_uid_time(row->v[C_ID].as.i);

		if (use->day_files++ == 0 || time < use->day_first_ms)
			use->day_first_ms = time;
		use->day_bytes += row->v[C_SIZE].as.i;
	}
	return mk_store_code(c.status);
}
