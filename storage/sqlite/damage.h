/*
 * sqlite/damage.h - what the backend does about damaged files (docs/trouble/durability.md)
 */
#ifndef SQLITE_DAMAGE_H
#define SQLITE_DAMAGE_H

#include "sqlite.h"

#define DAMAGE_ADVICE "restore a backup; a new one saves all that can be read (docs/trouble/durability.md)"
#define ASIDE "meerkat_aside_"         /* before the name of a table            */

/* ---- damage.c -------------------------------------------------------------- */

enum { METRIC_DAMAGE, METRIC_SET_ASIDE };
extern const struct mk_metric *const damage_metrics[];

void damage_count(struct mk_backend_db *db, uint32_t metric, int64_t n);
/* Whether SQLite's result code says that a file is damaged. */
bool is_damage(int rc);
/* Counts and logs damage that c has met, and sets c->met_damage. */
void damage_report(struct mk_backend_conn *c, const char *reason);
void damage_report_repair(struct mk_backend_db *db, uint32_t page);
/* For rows whose append has met damage. */
enum mk_store_status set_aside(struct mk_backend_conn *c, const struct mk_write **rows, uint32_t n);
/* Repeats the deletion q on those rows of t that are set aside, so that they never return. */
enum mk_store_status set_aside_delete(struct mk_backend_conn *writer, const struct mk_table *t,
	const struct sql_call *q);
/* Outside a transaction: moves the rows that were set aside to their tables, if these work again. */
void set_aside_restore(struct mk_backend_conn *writer);

/* ---- wal.c ----------------------------------------------------------------- */

/* Before the first connection: syncs the log, and repairs or reports damage in it. 0, or -MK_EIO after a
 * line in d. */
int wal_check(struct mk_backend_db *db, struct mk_diag *d);

#endif
