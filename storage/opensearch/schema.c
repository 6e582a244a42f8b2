/*
 * opensearch/schema.c - an index for each table
 *
 * The index is PREFIX TABLE-1, and all requests name its alias, PREFIX TABLE. A write that requires an alias
 * fails if the index was deleted; otherwise the server would create one with guessed types. The mapping's
 * _meta records the declaration.
 */
#include "inner.h"

#define ATTEMPTS 3                     /* if other nodes create an index meanwhile */

struct schema {
	struct mk_backend_conn *conn;
	struct mk_arena *arena;
	struct mk_diag *diag;
	struct mk_json *answer;        /* of the last request                   */
};

/* 0; -MK_ENOENT or -MK_EEXIST for an index; otherwise a line is added to the diag. */
static int request(struct schema *s, const char *method, const char *path, struct mk_buf *body)
{
	struct remote_request q = { .method = method, .is_repeatable = true,
		.path = mk_arena_printf(s->arena, "/%s%s", s->conn->db->conf->prefix, path),
		.body = body != NULL ? (struct mk_str){ body->p, body->n } : MK_STR_NONE };

	conn_run(s->conn, &q, 1, false, s->arena);
	if (body != NULL)
		mk_buf_free(body);
	mk_json_free(&s->answer);
	s->answer = answer_of(&q);
	if (s->answer != NULL)
		return 0;
	if (q.status == 404 && body == NULL && strstr(q.answer.p, "index_not_found_exception") != NULL)
		return -MK_ENOENT;
	if (q.status == 400 && strstr(q.answer.p, "resource_already_exists_exception") != NULL)
		return -MK_EEXIST;
	if (s->diag != NULL)
		mk_diag_add(s->diag, "OpenSearch at %s", failure_of(&q, s->arena));
	else
		log_failure(s->conn->db, MK_STORE_RETRY, failure_of(&q, s->arena));
	enum meaning m = failure_meaning(&q);
	/* With the status 200, the server is probably no OpenSearch. */
	bool may_pass = m == IS_TEMPORARY || m == IS_FULL ||
		(m == IS_UNCERTAIN && q.status != 200 && !q.is_misconfigured);
	return may_pass ? -MK_EAGAIN : -MK_EIO;
}

/* Whether searches filter or sort by this column. The others are only stored. */
static bool is_indexed(const struct mk_table *t, uint32_t column)
{
	uint16_t flags = t->columns[column].flags;

	return column == 0 || (flags & (MK_COL_INDEX | MK_COL_FILTER)) ||
		((flags & MK_COL_SORT) && is_numbered(t));
}

static void write_mapping(struct mk_buf *out, const struct mk_table *t)
{
	struct sql_gen columns = { 0 };

	sql_begin(&columns, &(const struct sql_dialect){ .quote = '"' });
	sql_describe(&columns, t);
	mk_buf_printf(out, "{\"dynamic\":false,\"_routing\":{\"required\":true},"
		"\"_meta\":{\"meerkat\":{\"table\":\"%s\",\"version\":%u,\"columns\":\"%s\"}},"
		"\"properties\":{\"" FIELD_PARTITION "\":{\"type\":\"keyword\"}",
		t->name, t->version, columns.text.p);
	sql_fini(&columns);
	if (mk_streq(sort_field(t), FIELD_SORT))
		mk_buf_addz(out, ",\"" FIELD_SORT "\":{\"type\":\"keyword\",\"index\":false}");
	/* Without index_prefixes, a search for "a" would visit all such words of all users. */
	if (sql_measure(t).has_search)
		mk_buf_addz(out, ",\"" FIELD_WORDS "\":{\"type\":\"text\",\"analyzer\":\"words\","
			"\"index_options\":\"docs\",\"norms\":false,"
			"\"index_prefixes\":{\"min_chars\":1,\"max_chars\":3}}");
	for (uint32_t k = 0; t->columns[k].name != NULL; k++) {
		const struct mk_column *c = &t->columns[k];
		if (!is_indexed(t, k) && !(c->flags & MK_COL_SEARCH))
			continue;
		mk_buf_printf(out, ",\"%s\":{", c->name);
		if (!is_indexed(t, k))
			mk_buf_addz(out, "\"type\":\"text\",\"index\":false");
		else if (c->type == MK_INT)
			mk_buf_addz(out, "\"type\":\"long\"");
		else
			mk_buf_printf(out, "\"type\":\"keyword\",\"doc_values\":false,"
				"\"ignore_above\":%d", FILTER_MAX);
		mk_buf_addz(out, c->flags & MK_COL_SEARCH ? ",\"copy_to\":\"" FIELD_WORDS "\"}" : "}");
	}
	mk_buf_addz(out, "}}");
}

/* The standard analyzer would find neither "bar" in "foo_bar" nor "org" in "example.org". Words are cut,
 * because one of 32 KB would fail its row. */
static const char analysis[] = "{"
	"\"tokenizer\":{\"words\":{\"type\":\"pattern\",\"pattern\":\"[^\\\\p{L}\\\\p{N}\\\\p{M}]+\"}},"
	"\"filter\":{\"cut\":{\"type\":\"truncate\",\"length\":255}},"
	"\"analyzer\":{\"words\":{\"type\":\"custom\",\"tokenizer\":\"words\","
	"\"filter\":[\"cut\",\"lowercase\"]}}}";

static int create(struct schema *s, const struct mk_table *t)
{
	const struct opensearch_conf *conf = s->conn->db->conf;
	struct mk_buf body = { 0 };

	mk_buf_printf(&body, "{\"aliases\":{\"%s%s\":{}},\"settings\":{\"number_of_shards\":%d,"
		"\"auto_expand_replicas\":\"0-%d\",\"translog.durability\":\"request\","
		"\"refresh_interval\":\"5s\","
		"\"max_result_window\":%d,\"analysis\":%s},\"mappings\":", conf->prefix, t->name,
		(int)conf->shards, (int)conf->replicas, ROWS_MAX, analysis);
	write_mapping(&body, t);
	mk_buf_addz(&body, "}");
	return request(s, "PUT", mk_arena_printf(s->arena, "%s-1", t->name), &body);
}

static const struct mk_json *record_of(const struct mk_json *index)
{
	return mk_json_get(mk_json_get(mk_json_get(index, "mappings"), "_meta"), "meerkat");
}

static int migrate(struct schema *s, const struct mk_table *t, const struct mk_json *index, bool dry_run)
{
	const struct mk_json *record = record_of(index);
	const struct mk_json *fields = mk_json_get(mk_json_get(index, "mappings"), "properties");
	int64_t version = mk_json_int(mk_json_get(record, "version"), 0);
	struct sql_change change;
	struct mk_buf body = { 0 };

	if (mk_json_count(s->answer) != 1 ||
	    !mk_streq(mk_json_text(mk_json_get(record, "table"), ""), t->name)) {
		mk_diag_add(s->diag, "table %s: %s%s in OpenSearch is not an index that Meerkat has created; "
			"choose another prefix", t->name, s->conn->db->conf->prefix, t->name);
		return -MK_EINVAL;
	}
	int r = sql_compare(t, version, mk_strz(mk_json_text(mk_json_get(record, "columns"), "")), &change,
		s->diag);
	if (r < 0)
		return r;
	for (uint32_t k = 0; t->columns[k].name != NULL; k++)
		if (is_indexed(t, k) && mk_json_get(fields, t->columns[k].name) == NULL &&
		    (r == 0 || !(change.add >> k & 1))) {
			mk_diag_add(s->diag, "table %s: OpenSearch can't index the existing column %s; "
				"copy the table to another prefix", t->name, t->columns[k].name);
			return -MK_EINVAL;
		}
	if (r == 0)
		return 0;
	sql_tell(s->conn->db->inst, t, version, &change, dry_run, s->diag);
	if (dry_run)
		return 0;
	write_mapping(&body, t);
	return request(s, "PUT", mk_arena_printf(s->arena, "%s/_mapping", t->name), &body);
}

static bool take_first(void *arg, const char *, const struct mk_json *index)
{
	*(const struct mk_json **)arg = index;
	return false;
}

static int table_apply(struct schema *s, const struct mk_table *t, bool dry_run)
{
	for (int attempt = 0; attempt < ATTEMPTS; attempt++) {
		const struct mk_json *index = NULL;
		int r = request(s, "GET", mk_arena_printf(s->arena, "%s/_mapping", t->name), NULL);
		if (r == 0) {
			mk_json_each(s->answer, take_first, &index);
			return migrate(s, t, index, dry_run);
		}
		if (r == -MK_ENOENT && dry_run) {
			mk_diag_add(s->diag, "table %s: is created (version %u)", t->name, t->version);
			return 0;
		}
		if (r == -MK_ENOENT)
			r = create(s, t);
		if (r != -MK_EEXIST)
			return r;
	}
	const char *prefix = s->conn->db->conf->prefix;
	mk_diag_add(s->diag, "table %s: the index %s%s-1 in OpenSearch lacks its alias %s%s", t->name, prefix,
		t->name, prefix, t->name);
	return -MK_EAGAIN;
}

static void schema_fini(struct schema *s)
{
	mk_json_free(&s->answer);
	mk_arena_free(&s->arena);
}

#define ALL_RECORDS "*/_mapping?filter_path=*.mappings._meta.meerkat.table"

int schema_apply(struct mk_backend_conn *c, const struct mk_table *const *tables, bool dry_run,
	struct mk_diag *d)
{
	struct schema s = { c, mk_arena_new(), d, NULL };
	/* Also without tables, a wrong address or login shows at the start. */
	int r = tables == NULL || *tables == NULL ? request(&s, "GET", ALL_RECORDS, NULL) : 0;

	/* The faults of all declarations are told, but a failure of the server only once. */
	for (; tables != NULL && *tables != NULL && r != -MK_EAGAIN && r != -MK_EIO; tables++) {
		int e = table_apply(&s, *tables, dry_run);
		if (e < 0)
			r = e;
	}
	schema_fini(&s);
	return r;
}

struct listing { const char *prefix; void (*fn)(void *arg, const char *name); void *arg; };

static bool list_table(void *arg, const char *name, const struct mk_json *index)
{
	const struct listing *l = arg;
	const char *table = mk_json_text(mk_json_get(record_of(index), "table"), "");
	size_t skip = strlen(l->prefix), n = strlen(table);

	/* A longer prefix matches the pattern, too. */
	if (n != 0 && strlen(name) > skip + n && strncmp(name + skip, table, n) == 0 && name[skip + n] == '-')
		l->fn(l->arg, table);
	return true;
}

enum mk_store_status op_tables(struct mk_backend_conn *c, void (*fn)(void *arg, const char *name), void *arg)
{
	struct schema s = { c, mk_arena_new(), NULL, NULL };
	int r = request(&s, "GET", ALL_RECORDS, NULL);

	if (r == 0)
		mk_json_each(s.answer, list_table, &(struct listing){ c->db->conf->prefix, fn, arg });
	schema_fini(&s);
	return r == 0 ? MK_STORE_OK : MK_STORE_RETRY;
}
