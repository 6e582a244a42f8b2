/*
 * opensearch/shards.c - finds the partitions whose shard is lost
 *
 * Unlike a write, _mget does not wait for a missing shard, and it reports an error for each document.
 */
#include "inner.h"

static void write_request(struct mk_buf *out, const char *prefix, const struct mk_partition_probe *p,
	uint32_t n)
{
	mk_buf_addz(out, "{\"docs\":[");
	for (uint32_t k = 0; k < n; k++) {
		struct partition in = partition_of(p[k].table, p[k].key);

		mk_buf_printf(out, "%s{\"_index\":\"%s%s\",", k != 0 ? "," : "", prefix, p[k].table->name);
		document_address(out, p[k].table, &in, p[k].key);
		mk_buf_addz(out, "}");
	}
	mk_buf_addz(out, "]}");
}

enum mk_store_status shards_probe(struct mk_backend_conn *c, struct mk_partition_probe *p, uint32_t n)
{
	struct mk_arena *a = mk_arena_new();
	enum mk_store_status s = MK_STORE_OK;
	struct mk_buf body = { 0 };

	write_request(&body, c->db->conf->prefix, p, n);
	struct remote_request q = { .method = "POST", .is_repeatable = true, .body = { body.p, body.n },
		.path = "/_mget?_source=false&realtime=false&filter_path=error,docs.found,docs.error.type" };
	conn_run(c, &q, 1, false, a);
	struct mk_json *answer = answer_of(&q);
	const struct mk_json *docs = mk_json_get(answer, "docs");
	if (mk_json_type_of(docs) != MK_JSON_ARRAY || mk_json_count(docs) != n)
		s = log_failure(c->db, MK_STORE_RETRY, failure_of(&q, a));
	for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++) {
		const struct mk_json *type = mk_json_get(mk_json_get(mk_json_at(docs, k), "error"), "type");

		p[k].is_unavailable = mk_streq(mk_json_text(type, ""), "no_shard_available_action_exception");
	}
	mk_json_free(&answer);
	mk_buf_free(&body);
	mk_arena_free(&a);
	return s;
}
