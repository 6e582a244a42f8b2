/*
 * convert/archives.h - reads only the new rows of a table of archives, in PostgreSQL, MariaDB or MySQL
 */
#ifndef MK_CONVERT_ARCHIVES_H
#define MK_CONVERT_ARCHIVES_H

#include "convert.h"

/* In all expressions, x is the row. */
struct archive_table {
	bool has_signs; /* in a survey: holders.c gives the times of its ends, so the survey needs no rows */
	const char *table;
	/* The columns of an index: those that tell whose row it is, up to a NULL; and then a time. */
	const char *owner[4], *key;
	bool is_numbered;         /* the owner's columns are numbers */
	const char *join, *where; /* may be NULL; they use only the owner's columns */
	const char *host, *name;
	const char *values;    /* the first is the key */
	const char *order;     /* within an archive */
	const char *only;      /* an address: the archives of other domains are not read; or NULL */
	bool has_no_marks;     /* its rows may change, so all are read */
	bool needs_marked_row; /* also of an archive without new rows */
	/* Returns the condition for an older row of the archive that r may have changed, or NULL. */
	const char *(*changes)(struct mk_arena *a, const struct rows *r);
};

/* Gives r one row for each archive, with only its domain and name. The texts of t outlast archives_end. */
void archives_open(struct rows *r, const struct archive_table *t);
/* The rows of this archive, to be walked with rows_of. Archives are asked for in their order. If r is not
 * from archives_open, it has the rows itself, and is returned. */
struct rows *archive_rows(struct rows *r, const char *host, const char *name);
void archives_end(void);

/* The id that a retraction or a moderation names, or NULL. */
const char *retracted_id(const struct mk_elem *message);

/* ---- sql.c ---- */

bool sql_is_pgsql(void);
/* An expression that sorts as strcmp() does. */
const char *sql_ordered(const char *expression);
/* Any text as a constant. */
const char *sql_text(struct mk_arena *a, const char *text);
/* Starts a query of any length, for which the database is told to use indexes. */
void sql_query_by_index(struct rows *r, const char *select);

#endif
