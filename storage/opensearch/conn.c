/*
 * opensearch/conn.c - requests and their failures
 */
#include "inner.h"

#include <meerkat/secret.h>

void metric_add(struct mk_backend_db *db, uint32_t metric, int64_t n)
{
	if (db->inst != NULL && n != 0)
		mk_metric_add(db->inst, metric, n);
}

void conn_run(struct mk_backend_conn *c, struct remote_request *q, size_t n, bool is_lines,
	struct mk_arena *a)
{
	const char *key = mk_secret(c->db->conf->api_key);
	const char **headers = mk_arena_alloc(a, 3 * sizeof *headers);

	headers[0] = is_lines ? "Content-Type: application/x-ndjson" : "Content-Type: application/json";
	headers[1] = mk_strz(key).n != 0 ? mk_arena_printf(a, "Authorization: ApiKey %s", key) : NULL;
	headers[2] = NULL;
	for (size_t k = 0; k < n; k++)
		q[k].headers = headers;
	remote_http_run(c->http, q, n, a);
	if (headers[1] != NULL)
		explicit_bzero((void *)(uintptr_t)headers[1], strlen(headers[1]));
	if (n != 0 && q[n - 1].status == 401)
		mk_secret_reread(mk_strz(key).n != 0 ? c->db->conf->api_key : c->db->conf->remote.password);
}

struct mk_json *answer_of(const struct remote_request *q)
{
	struct mk_json *answer = NULL;

	return q->status == 200 && mk_json_read(q->answer, NULL, &answer) == 0 ? answer : NULL;
}

const char *error_text(const struct mk_json *error, struct mk_arena *a)
{
	const struct mk_json *cause = mk_json_at(mk_json_get(error, "root_cause"), 0);

	if (cause != NULL)
		error = cause;
	return mk_arena_printf(a, "%s: %.300s", mk_json_text(mk_json_get(error, "type"), "error"),
		mk_json_text(mk_json_get(error, "reason"), mk_json_text(error, "")));
}

const char *failure_of(const struct remote_request *q, struct mk_arena *a)
{
	struct mk_json *answer = NULL;

	if (q->outcome != REMOTE_ANSWERED)
		return mk_arena_printf(a, "%s: %s", q->host, q->reason);
	mk_json_read(q->answer, NULL, &answer);
	const struct mk_json *error = mk_json_get(answer, "error");
	const char *text = mk_arena_printf(a, "%s: status %d, %s", q->host, q->status,
		q->status == 401 ? "the login was refused" : error != NULL ? error_text(error, a)
		: q->status == 413 ? "the request exceeds http.max_content_length" : "an unexpected answer");
	mk_json_free(&answer);
	return text;
}

enum mk_store_status log_failure(struct mk_backend_db *db, enum mk_store_status s, const char *reason)
{
	if (mk_breaker_may_log(db->log_limit))
		mk_log(db->inst, MK_ERROR, "a request to OpenSearch failed", "reason=%s", reason);
	return s;
}

enum mk_store_status log_invalid(struct mk_backend_db *db, const char *table, const char *reason)
{
	mk_log(db->inst, MK_ERROR, "OpenSearch can't take a value", "table=%s reason=%s", table, reason);
	return MK_STORE_INVALID;
}

enum mk_store_status conn_read(struct mk_backend_conn *c, const struct mk_table *t, const char *endpoint,
	const struct mk_buf *body, struct mk_json **out)
{
	struct mk_arena *a = mk_arena_new();
	struct remote_request q = { .method = "POST", .is_repeatable = true,
		.path = mk_arena_printf(a, "/%s%s/%s", c->db->conf->prefix, t->name, endpoint),
		.body = body != NULL ? (struct mk_str){ body->p, body->n } : MK_STR("") };
	enum mk_store_status s = MK_STORE_OK;

	conn_run(c, &q, 1, false, a);
	struct mk_json *answer = answer_of(&q);
	const struct mk_json *shards = mk_json_get(answer, "_shards");
	if (answer == NULL)
		s = log_failure(c->db, MK_STORE_RETRY, failure_of(&q, a));
	else if (mk_json_int(mk_json_get(shards, "failed"), 0) != 0)
		s = log_failure(c->db, MK_STORE_RETRY,
			error_text(mk_json_get(mk_json_at(mk_json_get(shards, "failures"), 0), "reason"), a));
	else if (mk_json_bool(mk_json_get(answer, "timed_out"), false))
		s = log_failure(c->db, MK_STORE_RETRY, "a search timed out");
	if (s != MK_STORE_OK)
		mk_json_free(&answer);
	*out = answer;
	mk_arena_free(&a);
	return s;
}

struct index *index_of(struct mk_backend_db *db, const struct mk_table *t)
{
	pthread_mutex_lock(&db->lock);
	struct index *x = db->indexes;
	while (x != NULL && !mk_streq(x->table, t->name))
		x = x->next;
	if (x == NULL) {
		x = mk_alloc(sizeof *x);
		x->next = db->indexes;
		x->table = mk_strdup(t->name);
		x->scan_width = UINT64_MAX;
		db->indexes = x;
	}
	pthread_mutex_unlock(&db->lock);
	return x;
}
