/*
 * main/last_run.h - refuses changes since the last run that look like accidents, and would destroy data
 *
 * The file `last-run` of the data folder describes the settings that were in force last. Without it nothing
 * is refused, so the settings of an older version keep working. Main thread.
 */
#ifndef MK_MAIN_LAST_RUN_H
#define MK_MAIN_LAST_RUN_H

#include "conf/config.h"

#define MK_LAST_RUN_FILE "last-run"

/* -MK_EINVAL, with lines in d, for a file that has become empty, or a missing one that had a longer
 * retention which the database does not know yet. */
int  mk_last_run_check_settings(const struct mk_config *c, struct mk_diag *d);
/* -MK_ECONFLICT, with a line in d, if the open journal has messages, but no server has used the database. */
int  mk_last_run_check_storage(const struct mk_config *c, struct mk_diag *d);
/* Reads which services earlier runs have offered (domain/claim.h). */
void mk_last_run_load_services(const struct mk_config *c);
/* The text of the file, which begins with a line end, or NULL. */
const char *mk_last_run_text(const struct mk_config *c, struct mk_arena *a);
/* c is in force now. */
void mk_last_run_record(const struct mk_config *c);

#endif
