/*
 * opensearch/bulk.c - all writes, by _bulk
 *
 * Many rows are divided among several requests, which run at once. The rows of a partition stay in one of
 * them, in their order. The answer has status 200 even if rows have failed, so each item is read.
 */
#include "inner.h"

#define REQUESTS 4                     /* in flight for one call                */
#define REQUEST_ROWS 250               /* fewer are not worth another request   */
#define REQUEST_BYTES (2u << 20)       /* sends all requests when one has this  */
#define SHARD_WAIT_MS 1000             /* of an append, which all later rows wait for */

struct bulk {
	struct mk_backend_conn *conn;
	bool is_append;
	bool is_repeatable;
	const char *table;             /* of the last row, for the log          */
	uint32_t requests;
	struct mk_buf body[REQUESTS];
	uint32_t rows[REQUESTS];
	/* The results so far. */
	uint32_t done, missing, conflicts;
	bool is_invalid, is_uncertain, is_refused, is_blocked;
};

static struct bulk bulk_new(struct mk_backend_conn *c, uint32_t n)
{
	return (struct bulk){ .conn = c,
		.requests = n / REQUEST_ROWS < REQUESTS ? n / REQUEST_ROWS + 1 : REQUESTS };
}

static bool has_failed(const struct bulk *b)
{
	return b->is_invalid || b->is_uncertain || b->is_refused;
}

static void note_failure(struct bulk *b, enum meaning m, const char *reason)
{
	if (m == IS_INVALID) {
		b->is_invalid = true;
		log_invalid(b->conn->db, b->table, reason);
		return;
	}
	b->is_refused = true;
	b->is_uncertain |= m == IS_UNCERTAIN;
	b->is_blocked |= m == IS_FULL;
	log_failure(b->conn->db, MK_STORE_RETRY, reason);
}

static bool read_item(void *arg, const char *action, const struct mk_json *item)
{
	struct bulk *b = arg;
	const struct mk_json *error = mk_json_get(item, "error");
	const char *type = mk_json_text(mk_json_get(error, "type"), "");
	int64_t status = mk_json_int(mk_json_get(item, "status"), 500);
	enum meaning m;

	if (status == 200 || status == 201) {
		b->done++;
	} else if (status == 404 && error == NULL && mk_streq(action, "delete")) {
		b->missing++;
	} else if ((m = error_meaning(status, type)) == IS_CONFLICT) {
		b->conflicts++;
	} else {
		struct mk_arena *a = mk_arena_new();
		metric_add(b->conn->db, METRIC_ROWS_FAILED, 1);
		/* The reason why a row is invalid quotes its value. */
		note_failure(b, m, m == IS_INVALID ? type : error_text(error, a));
		mk_arena_free(&a);
	}
	return false;
}

static void read_answer(struct bulk *b, const struct remote_request *q, uint32_t rows, struct mk_arena *a)
{
	struct mk_json *answer = answer_of(q);
	const struct mk_json *items = mk_json_get(answer, "items");

	if (mk_json_type_of(items) == MK_JSON_ARRAY && mk_json_count(items) == rows) {
		for (uint32_t k = 0; k < rows; k++)
			mk_json_each(mk_json_at(items, k), read_item, b);
	} else {
		note_failure(b, failure_meaning(q), failure_of(q, a));
	}
	mk_json_free(&answer);
}

static void bulk_send(struct bulk *b)
{
	struct mk_arena *a = mk_arena_new();
	int64_t timeout = b->conn->db->conf->remote.timeout;
	/* With timeout, the server stops waiting for a shard when we stop waiting for the server. */
	const char *path = mk_arena_printf(a, "/_bulk?require_alias=true&timeout=%lldms&filter_path="
		"error,items.*.status,items.*.error.type,items.*.error.reason",
		(long long)(b->is_append && timeout > SHARD_WAIT_MS ? SHARD_WAIT_MS : timeout));
	struct remote_request q[REQUESTS];
	uint32_t n = 0, rows[REQUESTS];

	for (uint32_t k = 0; k < b->requests; k++) {
		if (b->rows[k] == 0)
			continue;
		q[n] = (struct remote_request){ .method = "POST", .path = path,
			.body = { b->body[k].p, b->body[k].n }, .is_repeatable = b->is_repeatable };
		rows[n++] = b->rows[k];
		b->body[k].n = b->rows[k] = 0;
	}
	conn_run(b->conn, q, n, true, a);
	for (uint32_t k = 0; k < n; k++)
		read_answer(b, &q[k], rows[k], a);
	mk_arena_free(&a);
}

/*
 * A put is an update, not an "index" action, so that it keeps the columns that a newer version of the
 * table has added.
 */
static void bulk_add(struct bulk *b, const struct mk_write *w)
{
	struct partition p = partition_of(w->table, w->row);
	uint32_t k = (uint32_t)(p.place % b->requests);
	struct mk_buf *out = &b->body[k];
	bool is_delete = w->op == MK_WRITE_DELETE;
	bool is_create = !is_delete && (b->is_append || w->expect == MK_NEW);
	bool is_update = !is_delete && !is_create;

	b->table = w->table->name;
	mk_buf_printf(out, "{\"%s\":{\"_index\":\"%s%s\",",
		is_delete ? "delete" : is_create ? "create" : "update", b->conn->db->conf->prefix,
		w->table->name);
	document_address(out, w->table, &p, w->row);
	if (is_update && w->expect == MK_ANY)
		mk_buf_addz(out, ",\"retry_on_conflict\":50");
	else if (is_update)
		mk_buf_printf(out, ",\"if_primary_term\":%llu,\"if_seq_no\":%llu",
			(unsigned long long)(w->expect >> SEQ_NO_BITS),
			(unsigned long long)(w->expect & ((UINT64_C(1) << SEQ_NO_BITS) - 1)));
	mk_buf_addz(out, "}}\n");
	if (is_update)
		mk_buf_printf(out, "{\"detect_noop\":false,%s\"doc\":",
			w->expect == MK_ANY ? "\"doc_as_upsert\":true," : "");
	if (!is_delete && !document_write(out, w->table, &p, w->row)) {
		b->is_invalid = true;
		log_invalid(b->conn->db, b->table, "the SORT columns of a row exceed 16,000 bytes");
		return;
	}
	mk_buf_addz(out, is_delete ? "" : is_update ? "}\n" : "\n");
	b->rows[k]++;
	if (out->n >= REQUEST_BYTES)
		bulk_send(b);
}

/* Sends the rest. Conflicts and missing rows are left to the caller. */
static enum mk_store_status bulk_end(struct bulk *b)
{
	if (!has_failed(b))
		bulk_send(b);
	for (uint32_t k = 0; k < b->requests; k++)
		mk_buf_free(&b->body[k]);
	metric_add(b->conn->db, METRIC_ROWS_WRITTEN, b->done);
	if (b->is_uncertain || (b->is_refused && b->done != 0))
		return MK_STORE_UNCERTAIN;
	if (b->is_refused)
		return b->is_blocked ? MK_BACKEND_FULL : MK_STORE_RETRY;
	return b->is_invalid ? MK_STORE_INVALID : MK_STORE_OK;
}

enum mk_store_status op_append(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n)
{
	struct bulk b = bulk_new(c, n);

	b.is_append = b.is_repeatable = true;
	for (uint32_t k = 0; k < n && !has_failed(&b); k++)
		bulk_add(&b, &w[k]);
	return bulk_end(&b);
}

enum mk_store_status op_write(struct mk_backend_conn *c, const struct mk_write *w, uint32_t n,
	uint32_t *failed_out)
{
	/* Only a single write can have a condition. */
	bool is_conditional = n == 1 && w->op == MK_WRITE_PUT && w->expect != MK_ANY;
	struct bulk b = bulk_new(c, n);

	if (is_conditional && failed_out != NULL)
		*failed_out = 0;
	/* No row has had this version, and the server would call the request malformed. */
	if (is_conditional && w->expect != MK_NEW && w->expect >> SEQ_NO_BITS == 0)
		return MK_STORE_CONFLICT;
	for (uint32_t k = 0; k < n && !has_failed(&b); k++)
		bulk_add(&b, &w[k]);
	enum mk_store_status s = bulk_end(&b);
	if (s == MK_STORE_OK && b.conflicts != 0)
		return is_conditional ? MK_STORE_CONFLICT
			: log_failure(c->db, MK_STORE_UNCERTAIN,
				"a row is changed by too many writers at once");
	return s == MK_STORE_OK && n == 1 && b.missing != 0 ? MK_STORE_NOTFOUND : s;
}

enum mk_store_status rows_delete(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_row *rows, uint32_t n, uint64_t *count)
{
	struct bulk b = bulk_new(c, n);

	for (uint32_t k = 0; k < n && !has_failed(&b); k++)
		bulk_add(&b, &(struct mk_write){ MK_WRITE_DELETE, t, rows[k].v, MK_ANY });
	enum mk_store_status s = bulk_end(&b);
	*count += b.done;
	return (s == MK_STORE_RETRY || s == MK_BACKEND_FULL) && *count != 0 ? MK_STORE_UNCERTAIN : s;
}
