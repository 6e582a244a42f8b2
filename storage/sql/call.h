/*
 * sql/call.h - an operation's arguments as a statement and its values
 *
 * Compiled into each backend that speaks SQL. Values point into the arguments. Pure
 * functions; any thread.
 */
#ifndef SQL_CALL_H
#define SQL_CALL_H

#include <meerkat/reads.h>

#include "sql.h"

#define CALL_VALUES 136                /* 4 x 32 columns, and what goes with them */
struct sql_call {
	enum sql_stmt kind;            /* these as of sql_stmt                  */
	uint32_t bits, columns;
	uint32_t n;
	struct mk_value v[CALL_VALUES];
};

/* Of ROWS, COUNT and ERASE. search: r's words as the database wants them; limit: 0 =
 * none. */
void call_range(struct sql_call *q, const struct mk_table *t, enum sql_stmt kind,
	const struct mk_value *partition, const struct mk_range *r, const char *search,
	int64_t limit);
/* The statement of a read. Of a query it asks for one row more than the limit. */
void call_read(struct sql_call *q, const struct mk_read *r);
/* Builds the statement of a scan. False if no row can follow `after`. */
bool call_scan(struct sql_call *q, const struct mk_table *t, struct mk_str domain,
	const struct mk_value *after, int64_t limit);
/* Whether a put depends on the version that a row has. */
bool has_condition(const struct mk_write *w);
void call_write(struct sql_call *q, const struct mk_write *w);
/* Builds the statement that adds n to a column. Its first values are the row to insert if none exists,
 * with required columns empty. */
void call_sum(struct sql_call *q, const struct mk_table *t, const struct mk_value *key,
	uint32_t column, int64_t n);
/* Counts the leading keys that are in one partition and ascend by its only sort column, which is a
 * number. */
uint32_t run_of(const struct sql_shape *s, const struct mk_value *const *keys, uint32_t n);

/* Room for one more row of a page that began zeroed. NULL: the page has its limit of rows, or enough bytes
 * (mk_page_is_full), and `more` is set. */
struct mk_row *page_add(struct mk_rows *page, uint32_t limit, struct mk_arena *a);

#endif
