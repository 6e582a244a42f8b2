/*
 * sqlite/damage.h - what the backend does about damaged files (docs/durability.md)
 */
#ifndef SQLITE_DAMAGE_H
#define SQLITE_DAMAGE_H

#include "sqlite.h"

#define DAMAGE_ADVICE "restore a backup, or recover the file with sqlite3 (docs/durability.md)"

/* ---- damage.c -------------------------------------------------------------- */

enum { METRIC_DAMAGE, METRIC_SET_ASIDE };
extern const struct mk_metric *const damage_metrics[];

void damage_count(struct mk_backend_db *db, uint32_t metric, int64_t n);
/* Whether SQLite's result code says that a file is damaged. */
bool is_damage(int rc);
/* A statement of c has failed with such a code: counts and logs it, and sets c->met_damage. */
void damage_report(struct mk_backend_conn *c);
/* For rows whose append has met damage: writes those that can be written, and sets the others aside. */
enum mk_store_status append_around_damage(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n);
/* At the end of opening: moves the rows that were set aside to their tables, if these work again. */
void set_aside_restore(struct mk_backend_conn *writer);

/* ---- wal.c ----------------------------------------------------------------- */

/* Before the first connection: syncs the log, and repairs or reports damage in it. 0, or -MK_EIO after a
 * line in d. */
int wal_check(struct mk_backend_db *db, struct mk_diag *d);

#endif
