/*
 * sql/fts5.c - see fts5.h
 */
#include "fts5.h"

void fts5_search(struct sql_gen *g, const struct mk_table *t)
{
	sql_add(g, "_rowid IN (SELECT rowid FROM ");
	sql_name(g, t->name, ".fts");
	sql_add(g, " WHERE ");
	sql_name(g, t->name, ".fts");
	sql_add(g, " MATCH ");
	sql_param(g);
	sql_add(g, ")");
}

/* prefix."a", prefix."b" of the SEARCH columns, each after a comma. */
static void search_columns(struct sql_gen *g, const struct mk_table *t, const char *prefix)
{
	for (const struct mk_column *c = t->columns; c->name != NULL; c++)
		if (c->flags & MK_COL_SEARCH) {
			sql_add(g, ", ");
			sql_add(g, prefix);
			sql_name(g, c->name, NULL);
		}
}

/* INSERT INTO "t.fts" of the old or the new row, for a trigger. */
static void fts_change(struct sql_gen *g, const struct mk_table *t, bool removes)
{
	sql_add(g, " INSERT INTO ");
	sql_name(g, t->name, ".fts");
	sql_add(g, " (");
	if (removes) {
		sql_name(g, t->name, ".fts");
		sql_add(g, ", ");
	}
	sql_add(g, "rowid");
	search_columns(g, t, "");
	sql_add(g, removes ? ") VALUES ('delete', old._rowid" : ") VALUES (new._rowid");
	search_columns(g, t, removes ? "old." : "new.");
	sql_add(g, ");");
}

static void fts_trigger(struct sql_gen *g, const struct mk_table *t, const char *suffix,
	const char *when, bool removes, bool adds)
{
	sql_add(g, "; CREATE TRIGGER ");
	sql_name(g, t->name, suffix);
	sql_add(g, when);
	sql_name(g, t->name, NULL);
	if (removes && adds) {
		sql_add(g, FTS5_IF_CHANGED);
		search_columns(g, t, "old.");
		sql_add(g, ") IS NOT (new._rowid");
		search_columns(g, t, "new.");
		sql_add(g, ")");
	}
	sql_add(g, " BEGIN");
	if (removes)
		fts_change(g, t, true);
	if (adds)
		fts_change(g, t, false);
	sql_add(g, " END");
}

void fts5_create(struct sql_gen *g, const struct mk_table *t)
{
	sql_add(g, "CREATE VIRTUAL TABLE ");
	sql_name(g, t->name, ".fts");
	sql_add(g, " USING fts5(content=");
	sql_name(g, t->name, NULL);
	sql_add(g, ", content_rowid='_rowid', tokenize='" FTS5_TOKENIZER "'");
	search_columns(g, t, "");
	sql_add(g, ")");
	fts_trigger(g, t, ".fts_insert", " AFTER INSERT ON ", false, true);
	fts_trigger(g, t, ".fts_delete", " AFTER DELETE ON ", true, false);
	fts_trigger(g, t, ".fts_update", " AFTER UPDATE ON ", true, true);
}

void fts5_replace_trigger(struct sql_gen *g, const struct mk_table *t)
{
	sql_add(g, "DROP TRIGGER ");
	sql_name(g, t->name, ".fts_update");
	fts_trigger(g, t, ".fts_update", " AFTER UPDATE ON ", true, true);
}

/* In double quotes, words are strings and not operators. They hold no quote themselves. */
char *fts5_words(const struct mk_range *r)
{
	size_t o = 0;

	if (r->search == NULL)
		return NULL;
	char *words = mk_alloc(4 * strlen(r->search) + 4);
	words[o++] = '"';
	for (const char *p = r->search; *p != '\0'; p++) {
		if (*p == ' ') {
			for (const char *between = "\"* \""; *between != '\0'; between++)
				words[o++] = *between;
		} else {
			words[o++] = *p;
		}
	}
	words[o++] = '"';
	words[o++] = '*';
	return words;
}
