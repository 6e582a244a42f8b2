/*
 * convert/unreadable.h - the tables of ejabberd and MongooseIM that a sync can do without
 */
#ifndef MK_CONVERT_UNREADABLE_H
#define MK_CONVERT_UNREADABLE_H

#include "survey.h"

/* The tables that no import takes. They are only counted. */
extern const struct source_part other_tables;

/* The part that is to blame if this query fails, or NULL. */
const struct source_part *part_of_query(const char *select);
/* Whether the table is of a part that the survey has found unreadable. */
bool table_is_skipped(const char *table);

#endif
