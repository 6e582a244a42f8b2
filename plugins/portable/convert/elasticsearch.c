/*
 * convert/elasticsearch.c - MongooseIM's archives in Elasticsearch
 *
 * Each index is read by a scroll, which Elasticsearch 5.6 has as well as all its successors. A scroll sees
 * the index as it was at its start. It can't repeat a page, so the documents are counted, and a missing one
 * fails the import.
 */
#include "convert.h"

#include <meerkat/json.h>

#include "../../lib/json-members/json_members.h"
#include "../../lib/text/encode.h"
#include "storage/remote/http.h"
#include "base/ban.h"

#define SEARCH "{\"size\":500,\"sort\":[\"_doc\"],\"_source\":{\"excludes\":[\"body\"]}}"
#define KEEP_ALIVE "10m"               /* between two pages                     */

struct source {
	const struct remote *remote;
	struct remote_http *http;
};

static struct mk_str field(const struct mk_json *document, const char *name)
{
	return mk_strz(json_text_at(document, name));
}

static void add_document(const struct mk_json *document, bool is_room)
{
	/* It exceeds 2^53. A document that a tool has rewritten with a double has lost its id. */
	int64_t id = mk_json_int(mk_json_get(document, "mam_id"), -1);
	struct mk_str owner = field(document, is_room ? "room" : "owner");
	struct mk_str source = field(document, "source_jid");
	const char *slash = strchr(source.p, '/');

	if (id < 0 || owner.n == 0) {
		out_left("documents in Elasticsearch without an owner or an integer mam_id");
		return;
	}
	struct mk_arena *a = mk_arena_new();
	if (is_room)
		record_room_message(a, owner, id, mk_strz(slash != NULL ? slash + 1 : ""),
			field(document, "from_jid"), field(document, "message"));
	else
		record_archived(a, owner, id, source, field(document, "remote"), field(document, "message"));
	mk_arena_free(&a);
}

static struct remote_request request(struct source *s, struct mk_arena *a, const char *method,
	const char *path, struct mk_str body, bool is_repeatable)
{
	static const char *const headers[] = { "Content-Type: application/json", NULL };
	struct remote_request q = { .method = method, .path = path, .headers = headers, .body = body,
		.is_repeatable = is_repeatable };

	remote_http_run(s->http, &q, 1, a);
	return q;
}

/* The answer of a search, to be freed. Fails unless all shards have answered. */
static struct mk_json *page_of(struct source *s, const char *index, const struct remote_request *q)
{
	struct mk_json *page = NULL;

	if (q->outcome != REMOTE_ANSWERED)
		fail("%s: %s%s", s->remote->name, q->reason, s->remote->tls_advice);
	if (q->status == 401 || q->status == 403)
		fail("%s: the login was refused, or it may not read the index %s", s->remote->name, index);
	mk_json_read(q->answer, NULL, &page);
	if (q->status != 200 || mk_json_get(mk_json_get(page, "hits"), "hits") == NULL)
		fail("%s: reading the index %s failed with status %d: %.200s", s->remote->name, index,
			q->status,
			mk_json_text(mk_json_get(mk_json_get(page, "error"), "reason"),
				"an unexpected answer"));
	const struct mk_json *shards = mk_json_get(page, "_shards");
	if (mk_json_bool(mk_json_get(page, "timed_out"), false) ||
	    json_int_at(shards, "successful") != json_int_at(shards, "total"))
		fail("%s: some shards of the index %s did not answer", s->remote->name, index);
	return page;
}

/* The body that goes on with the scroll of a page, or that ends it. */
static struct mk_str scroll_body(struct mk_arena *a, const struct mk_json *page, bool goes_on)
{
	struct mk_json *body = mk_json_object(), *id = mk_json_new_text(field(page, "_scroll_id"));

	if (goes_on) {
		json_put_str(body, "scroll", MK_STR(KEEP_ALIVE));
		mk_json_put(body, "scroll_id", id);
	} else {
		struct mk_json *ids = mk_json_array();
		mk_json_put(ids, NULL, id);
		mk_json_put(body, "scroll_id", ids);
	}
	return json_finish(a, &body);
}

/* false: there is no such index. */
static bool read_index(struct source *s, const char *index, bool is_room)
{
	struct mk_arena *a = mk_arena_new();
	const char *name = url_encode(a, index);
	int64_t expected = -1, seen = 0;

	/* The last second's messages show only after a refresh. A user who may only read can't ask for it. */
	request(s, a, "POST", mk_arena_printf(a, "/%s/_refresh", name), MK_STR(""), true);
	struct remote_request q = request(s, a, "POST",
		mk_arena_printf(a, "/%s/_search?scroll=" KEEP_ALIVE, name), MK_STR(SEARCH), true);
	bool exists = q.status != 404 || strstr(q.answer.p, "index_not_found_exception") == NULL;
	for (bool has_more = exists; has_more;) {
		struct mk_json *page = page_of(s, index, &q);
		const struct mk_json *found = mk_json_get(page, "hits"), *hits = mk_json_get(found, "hits");
		const struct mk_json *total = mk_json_get(found, "total");
		/* A number up to version 6, later an object. */
		if (expected < 0)
			expected = mk_json_int(total, json_int_at(total, "value"));
		for (size_t k = 0; k < mk_json_count(hits); k++, seen++)
			add_document(mk_json_get(mk_json_at(hits, k), "_source"), is_room);
		has_more = mk_json_count(hits) != 0;
		mk_arena_free(&a);
		a = mk_arena_new();
		q = request(s, a, has_more ? "POST" : "DELETE", "/_search/scroll",
			scroll_body(a, page, has_more), false);
		mk_json_free(&page);
	}
	if (exists && seen != expected)
		fail("%s: the index %s has %lld documents, but %lld were read", s->remote->name, index,
			(long long)expected, (long long)seen);
	mk_arena_free(&a);
	return exists;
}

void elasticsearch_read(const struct remote *r)
{
	const char *users = remote_option(r, "index", "messages");
	const char *rooms = remote_option(r, "room_index", "muc_messages");
	struct remote_hosts *hosts = remote_hosts_new(NULL, &r->conf);
	struct source s = { r, remote_http_new(NULL, hosts, &r->conf) };

	if (*r->path != '\0')
		fail("elasticsearch:// takes no path. The options index and room_index name other indexes");
	if (s.http == NULL)
		fail("libcurl could not be started");
	bool has_users = read_index(&s, users, false), has_rooms = read_index(&s, rooms, true);
	if (!has_users && !has_rooms)
		fail("%s has neither the index %s nor %s", r->name, users, rooms);
	if (!has_users || !has_rooms)
		fprintf(stderr, "meerkat-convert: %s has no index %s, so no archives of %s are read\n",
			r->name, has_users ? rooms : users, has_users ? "rooms" : "users");
	remote_http_free(&s.http);
	remote_hosts_free(&hosts);
}
