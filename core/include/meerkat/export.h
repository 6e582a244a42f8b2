/*
 * meerkat/export.h - what a user has written into the rows of a room or a service
 *
 * `storage export` finds a user's own rows by the declarations of the tables. With --services it also calls
 * each plugin of the user's host type that offers MK_EXPORT, version 1. The plugin searches the user's domain
 * only, because the administrator who asks may have no rights in others.
 *
 * All of this runs in one job. Functions return 0 or the first error, which ends the export.
 */
#ifndef MK_EXPORT_H
#define MK_EXPORT_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

/*
 * For mk_table.traits. A table with MK_TABLE_SECRET is exported only if it has MK_TRAIT_EXPORTED. Its rows
 * are found as those of other tables, or else by a key that consists of the domain and the local part.
 */
#define MK_TRAIT_EXPORTED UINT64_C(0x10000)
/* The column with this index is left out of exports. */
#define MK_SECRET_COLUMN(index) (UINT64_C(1) << (32 + (index)))

struct mk_export {
	uint32_t size;
	struct mk_store *st;
	const struct mk_jid *user;
	int64_t since;                 /* as mk_uid; older rows are from an earlier account of this name */
	int (*add)(void *arg, const struct mk_table *t, const struct mk_row *row);
	void *arg;
};

#define MK_EXPORT "account-export"
struct mk_export_svc {
	uint32_t size;
	int (*search)(struct mk_inst *i, const struct mk_export *e);
};

/* row, and what it reads itself, last until it returns. It may start another search. */
typedef int mk_export_fn(const struct mk_export *e, const struct mk_row *row);
/* Calls fn with the first row of each partition of t in the user's domain. */
MK_API int mk_export_each_partition(const struct mk_export *e, const struct mk_table *t, mk_export_fn *fn);
/* Calls fn for each row of a range, a page at a time. Only after, before and equals of r count. */
MK_API int mk_export_each_row(const struct mk_export *e, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, mk_export_fn *fn);

/*
 * For a plugin that writes exports itself. Appends to names (buf.h), separated by commas, the
 * tables that may have rows about accounts, except those of the plugins that is_covered accepts. Tables of
 * plugins that are off are included. only: an account, a domain, or NULL for all.
 */
struct mk_buf;
MK_API int mk_export_omitted(struct mk_store *st, const struct mk_jid *only,
	bool (*is_covered)(const char *plugin, void *arg), void *arg, struct mk_buf *names);

/*
 * For a command that has written its file (MK_ARG_FILE_NEW), but without some of the data. It fails, and
 * still shows its rows. meerkatctl keeps the file under another name. Return the result.
 */
struct mk_cmd;
MK_API int mk_cmd_incomplete(struct mk_cmd *c, const char *why);
/* The only reason for mk_portable_left with which an export still counts as complete. */
#define MK_EXPORT_IN_BUCKET "their links lead to the bucket (direct)"

MK_END_DECLS
#endif
