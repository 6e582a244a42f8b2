/*
 * sql/fts5.h - SQL text for the search index of SQLite, for the backends that are built on it
 */
#ifndef SQL_FTS5_H
#define SQL_FTS5_H

#include "sql.h"

#define FTS5_TOKENIZER "unicode61"

/* For sql_dialect.search. */
void fts5_search(struct sql_gen *g, const struct mk_table *t);
/* Several statements: the index "t.fts", which holds no second copy of the text, and its triggers. */
void fts5_create(struct sql_gen *g, const struct mk_table *t);
/* The trigger "t.fts_update" has this, so that an update which keeps the words leaves the index alone. */
#define FTS5_IF_CHANGED " WHEN (old._rowid"
/* Two statements that give it to the trigger of an older release. */
void fts5_replace_trigger(struct sql_gen *g, const struct mk_table *t);
/* The parameter of fts5_search, "a"* "b"*, which also finds words that begin so. The caller frees it. NULL
 * if r has no words. */
char *fts5_words(const struct mk_range *r);

#endif
