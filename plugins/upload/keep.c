/*
 * upload/keep.c - a file's expiry
 *
 * While a lower `keep` waits, a file is stored with the value in force, since the lower one may be a mistake,
 * and gets a note. When the wait has ended, the file gets the value that is in force then. No other file's
 * expiry ever changes.
 */
#include "upload.h"

#include <meerkat/async.h>
#include <meerkat/full.h>
#include <meerkat/retention.h>
#include <meerkat/svc/archive.h>
#include <meerkat/table_home.h>

enum { C_DOMAIN, C_ID, C_SINCE, C_KEEP };
static const struct mk_column columns[] = {
	[C_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[C_ID] = { "id", MK_INT, MK_COL_SORT },
	[C_SINCE] = { "since", MK_INT, 0 }, /* ms since 1970 */
	[C_KEEP] = { "keep", MK_INT, 0 },   /* the value that waited then */
	{ 0 },
};
const struct mk_table upload_lowered_table = {
	.size = sizeof upload_lowered_table,
	.version = 1,
	.name = "upload_lowered",
	.columns = columns,
	.needs = MK_NEEDS(0),
	.traits = MK_HOME_REGION,
};

#define LEAST_DEFAULT_MS (-MK_KEEP_UNSET)

/* Of two lifetimes, in which 0 means for ever. */
static int64_t longer(int64_t a, int64_t b)
{
	return a == 0 || b == 0 ? 0 : a > b ? a : b;
}

/* Without an archive, nothing limits how long a message waits for its recipient. */
static int64_t default_keep(struct mk_inst *i)
{
	struct mk_inst *giver;
	const struct mk_archive_svc *archive = mk_service_get(i, "archive", 1, &giver);

	if (archive != NULL)
		return longer(archive->retention(giver), LEAST_DEFAULT_MS);
	return mk_service_get(i, "offline", 1, &giver) != NULL ? 0 : LEAST_DEFAULT_MS;
}

static int64_t configured_keep(struct mk_inst *i)
{
	const int64_t keep = mk_conf_configured(i, "keep");

	return keep == MK_KEEP_UNSET ? default_keep(i) : keep;
}

/* The core has the default as its least value, both when it waits and when a lower value waits for it. */
static int64_t keep_in_force(struct mk_inst *i)
{
	const int64_t keep = ((const struct upload_conf *)mk_inst_conf(i))->keep;

	if (keep == MK_KEEP_UNSET || (keep == LEAST_DEFAULT_MS && mk_conf_waits(i)))
		return default_keep(i);
	return mk_conf_configured(i, "keep") == MK_KEEP_UNSET ? longer(keep, default_keep(i)) : keep;
}

int64_t upload_expiry(struct mk_inst *i)
{
	const int64_t keep = keep_in_force(i);

	if (keep != 0)
		return mk_retention_start_ms() + keep;
	return configured_keep(i) != 0 ? UPLOAD_NO_EXPIRY_YET : 0;
}

int upload_note_lowered(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s)
{
	const int64_t now = mk_retention_start_ms(), keep = configured_keep(i);
	const struct mk_value row[] = { mk_textz(s->domain), mk_int(s->id), mk_int(now), mk_int(keep) };

	if (keep == 0 || s->has_own_expiry || s->expires_ms - now <= keep)
		return 0;
	return mk_store_code(mk_put(st, &upload_lowered_table, row, MK_ANY));
}

void upload_apply_lowered(struct mk_inst *i, struct mk_store *st)
{
	struct mk_cursor c = { .table = &upload_lowered_table };

	MK_EACH_ROW(row, st, &c) {
		const struct mk_value *v = row->v;
		const char *domain = mk_str_copy(mk_store_arena(st), mk_value_str(&v[C_DOMAIN])).p;

		if (!upload_has_domain(i, domain) || mk_domain_keeps_all(mk_strz(domain)))
			continue;
		const int64_t keep = keep_in_force(i);

		if ((keep == 0 || keep > v[C_KEEP].as.i) && keep != configured_keep(i))
			continue;
		mk_reserve_begin();
		if (keep == 0 || upload_shorten(st, domain, v[C_ID].as.i, v[C_SINCE].as.i + keep) == 0)
			mk_delete(st, &upload_lowered_table, v);
		mk_reserve_end();
		if (mk_inst_deadline(i) != 0)
			break;
	}
}
