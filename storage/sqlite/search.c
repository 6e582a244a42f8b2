/*
 * sqlite/search.c - searches a range by reading its rows, where that costs less than the search index
 *
 * All partitions share one index, and it lists each row that has a word before the range is applied. So it
 * costs what everybody has written, whereas reading costs what the range holds. Rows and words are split by
 * the index's own tokenizer, so both ways find the same rows.
 */
#include "sqlite.h"

#include <meerkat/array.h>

#include "../sql/fts5.h"

enum {
	FIRST_ROWS = 256,    /* are read before anything is known about the range */
	ROWS_PER_MATCH = 32, /* are read for each match: a word that is so common is slow in the index */
	SMALL_ROWS = 10000,  /* a range of at most so many rows is read to its end, */
	SMALL_SHARE = 16,    /* if the table is at least so many times as large */
	ROW_BYTES = 1024,    /* a longer text counts as several rows */
	FEW_MATCHES = 2000,  /* of the whole table; these are looked up, instead of going through the range */
};

struct word {
	char *token;
	size_t n;
	bool is_found; /* in the current row */
};

struct search {
	struct mk_backend_conn *conn;
	const struct mk_table *table;
	fts5_tokenizer api;
	Fts5Tokenizer *tokenizer;
	struct word *words;
	uint32_t words_n, missing;
};

static int add_word(void *search, int, const char *token, int n, int, int)
{
	struct search *s = search;

	MK_PUSH(s->words, s->words_n) = (struct word){ mk_strndup(token, (size_t)n), (size_t)n, false };
	return SQLITE_OK;
}

static fts5_api *api_of(struct mk_backend_conn *c)
{
	sqlite3_stmt *s = NULL;

	if (c->fts5 == NULL && sqlite3_prepare_v2(c->h, "SELECT fts5(?)", -1, &s, NULL) == SQLITE_OK) {
		sqlite3_bind_pointer(s, 1, (void *)&c->fts5, "fts5_api_ptr", NULL);
		sqlite3_step(s);
	}
	sqlite3_finalize(s);
	return c->fts5;
}

/* False if a word is not exactly one token. The index has rules of its own for such a word. */
static bool search_init(struct search *s, const char *words)
{
	fts5_api *api = api_of(s->conn);
	void *context;

	if (api == NULL || api->xFindTokenizer(api, FTS5_TOKENIZER, &context, &s->api) != SQLITE_OK ||
		s->api.xCreate(context, NULL, 0, &s->tokenizer) != SQLITE_OK)
		return false;
	for (uint32_t count = 1; *words != '\0'; count++) {
		const size_t n = strcspn(words, " ");
		const int rc = s->api.xTokenize(s->tokenizer, s, FTS5_TOKENIZE_QUERY | FTS5_TOKENIZE_PREFIX,
			words, (int)n, add_word);

		if (rc != SQLITE_OK || s->words_n != count)
			return false;
		words += n + (words[n] == ' ');
	}
	return true;
}

static void search_fini(struct search *s)
{
	if (s->tokenizer != NULL)
		s->api.xDelete(s->tokenizer);
	for (uint32_t k = 0; k < s->words_n; k++)
		mk_free(s->words[k].token);
	mk_free(s->words);
}

static int mark_words(void *search, int, const char *token, int n, int, int)
{
	struct search *s = search;

	for (struct word *w = s->words; w < s->words + s->words_n; w++)
		if (!w->is_found && w->n <= (size_t)n && memcmp(w->token, token, w->n) == 0) {
			w->is_found = true;
			s->missing--;
		}
	return s->missing != 0 ? SQLITE_OK : SQLITE_DONE;
}

/* Leaves s->missing 0 if the current row matches, and charges the row to *budget. An SQLite code. */
static int test_row(struct search *s, sqlite3_stmt *stmt, int64_t *budget)
{
	int rc = SQLITE_OK;

	for (uint32_t k = 0; k < s->words_n; k++)
		s->words[k].is_found = false;
	s->missing = s->words_n;
	--*budget;
	for (int k = 0; s->table->columns[k].name != NULL && s->missing != 0 && rc == SQLITE_OK; k++) {
		if (!(s->table->columns[k].flags & MK_COL_SEARCH))
			continue;
		const char *text = (const char *)sqlite3_column_text(stmt, k);
		const int n = sqlite3_column_bytes(stmt, k);

		*budget -= n / ROW_BYTES;
		if (text != NULL)
			rc = s->api.xTokenize(s->tokenizer, s, FTS5_TOKENIZE_DOCUMENT, text, n, mark_words);
	}
	return rc == SQLITE_DONE ? SQLITE_OK : rc;
}

/* Returns whether r has room for more. */
static bool take_row(struct mk_read *r, sqlite3_stmt *stmt, struct mk_arena *a)
{
	if (r->op == MK_READ_COUNT)
		return ++r->count != r->range->limit;
	struct mk_row *row = page_add(&r->rows, r->range->limit, a);

	if (row != NULL)
		stmt_row(stmt, r->table, a, row);
	return row != NULL;
}

/* rows: the statement for r's range without its words. NOTFOUND: the budget, in rows, was not enough. */
static enum mk_store_status read_rows(struct search *s, const struct sql_call *rows, int64_t budget,
	struct mk_read *r, struct mk_arena *a)
{
	sqlite3_stmt *stmt = stmt_call(s->conn, r->table, rows);
	int rc = SQLITE_OK;

	if (stmt == NULL)
		return stmt_run(s->conn, NULL);
	r->rows = (struct mk_rows){ 0 };
	r->count = 0;
	while (rc == SQLITE_OK && (rc = sqlite3_step(stmt)) == SQLITE_ROW && budget > 0) {
		rc = test_row(s, stmt, &budget);
		if (rc != SQLITE_OK || s->missing != 0)
			continue;
		budget += ROWS_PER_MATCH;
		if (!take_row(r, stmt, a))
			rc = SQLITE_DONE;
	}
	const enum mk_store_status status = rc == SQLITE_ROW ? MK_STORE_NOTFOUND : status_of(s->conn, rc);

	sqlite3_reset(stmt);
	return status;
}

/* range has no words. The largest _rowid stands for the size of the table, since a count would read it. */
static bool is_small(struct mk_backend_conn *c, const struct mk_read *r, struct mk_range range)
{
	uint64_t n;

	sql_begin(&c->gen, &sqlite_dialect);
	sql_add(&c->gen, "SELECT MAX(_rowid) FROM ");
	sql_name(&c->gen, r->table->name, NULL);
	const int64_t most = conn_ask(c, c->gen.text.p) / SMALL_SHARE;

	range.limit = (uint32_t)(most < SMALL_ROWS ? most : SMALL_ROWS) + 1;
	return most > 0 && op_count(c, r->table, r->key, &range, &n) == MK_STORE_OK && n < range.limit;
}

enum mk_store_status search_rows(struct mk_backend_conn *c, struct mk_read *r, struct mk_arena *a)
{
	struct search s = { .conn = c, .table = r->table };
	enum mk_store_status status = MK_STORE_NOTFOUND;
	struct mk_range range = *r->range;
	struct sql_call rows;

	range.search = NULL;
	call_range(&rows, r->table, STMT_ROWS, r->key, &range, NULL, 0);
	if (search_init(&s, r->range->search)) {
		status = read_rows(&s, &rows, FIRST_ROWS, r, a);
		if (status == MK_STORE_NOTFOUND && is_small(c, r, range))
			status = read_rows(&s, &rows, 2 * (int64_t)SMALL_ROWS, r, a);
	}
	search_fini(&s);
	return status;
}

uint32_t search_bits(struct mk_backend_conn *c, const struct mk_table *t, const char *words)
{
	sqlite3_stmt *s = NULL;

	if (words == NULL)
		return 0;
	sql_begin(&c->gen, &sqlite_dialect);
	sql_add(&c->gen, "SELECT 1 FROM ");
	sql_name(&c->gen, t->name, ".fts");
	sql_add(&c->gen, "(?) LIMIT 1 OFFSET ?");
	const bool has_few = sqlite3_prepare_v2(c->h, c->gen.text.p, -1, &s, NULL) == SQLITE_OK &&
		sqlite3_bind_text(s, 1, words, -1, SQLITE_STATIC) == SQLITE_OK &&
		sqlite3_bind_int(s, 2, FEW_MATCHES) == SQLITE_OK && sqlite3_step(s) == SQLITE_DONE;

	sqlite3_finalize(s);
	return has_few ? SQL_BY_MATCHES : 0;
}
