/*
 * opensearch/query.c - reads by key, and ranges of one partition
 *
 * A read by key sees every acknowledged write. A search does so only after a refresh.
 */
#include "inner.h"

#include <meerkat/escape.h>
#include <meerkat/hash.h>
#include <stdio.h>

#define NO_ROW "a document does not fit its table; only Meerkat may write to its indexes"

enum mk_store_status op_get_many(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *const *keys, uint32_t n, struct mk_arena *a, struct mk_row *out)
{
	struct mk_buf body = { 0 };
	struct mk_json *answer;

	if (n == 0)
		return MK_STORE_OK;
	for (uint32_t k = 0; k < n; k++) {
		struct partition p = partition_of(t, keys[k]);
		mk_buf_addz(&body, k == 0 ? "{\"docs\":[{" : "},{");
		document_address(&body, t, &p, keys[k]);
	}
	mk_buf_addz(&body, "}]}");
	enum mk_store_status s = conn_read(c, t, "_mget", &body, &answer);
	for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++) {
		const struct mk_json *doc = mk_json_at(mk_json_get(answer, "docs"), k);
		const struct mk_json *found = mk_json_get(doc, "found");
		out[k] = (struct mk_row){ 0 };
		if (found == NULL)
			s = log_failure(c->db, MK_STORE_RETRY, error_text(mk_json_get(doc, "error"), a));
		else if (mk_json_bool(found, false) && !document_read(t, doc, false, a, &out[k]))
			s = log_invalid(c->db, t->name, NO_ROW);
	}
	mk_json_free(&answer);
	mk_buf_free(&body);
	return s;
}

enum mk_store_status op_get(struct mk_backend_conn *c, const struct mk_table *t, const struct mk_value *key,
	struct mk_arena *a, struct mk_row *out)
{
	struct mk_row row;
	enum mk_store_status s = op_get_many(c, t, &key, 1, a, &row);

	if (s != MK_STORE_OK || row.v == NULL)
		return s != MK_STORE_OK ? s : MK_STORE_NOTFOUND;
	*out = row;
	return s;
}

/* ---- one search ------------------------------------------------------------------------------ */

struct page page_new(const struct mk_table *t, uint32_t wanted, bool keys_only, struct mk_arena *a)
{
	return (struct page){ .table = t, .arena = a, .keys_only = keys_only, .wanted = wanted,
		.row = mk_arena_alloc(a, wanted * sizeof(struct mk_row) + 1) };
}

struct mk_rows page_rows(const struct page *p, uint32_t limit)
{
	return (struct mk_rows){ p->row, p->n < limit ? p->n : limit, p->n > limit };
}

enum mk_store_status page_search(struct mk_backend_conn *c, struct page *p, struct mk_buf *request,
	const struct partition *in, uint32_t count_to, uint64_t *total_out)
{
	const struct mk_table *t = p->table;
	struct mk_json *answer;
	char endpoint[256];

	snprintf(endpoint, sizeof endpoint, "_search?allow_partial_search_results=false&filter_path=error,"
		"timed_out,_shards,hits.total,hits.hits._source,hits.hits._seq_no,"
		"hits.hits._primary_term%s%.8s",
		in != NULL ? "&routing=" : "", in != NULL ? in->hex : "");
	mk_buf_printf(request, ",\"size\":%u,\"track_total_hits\":", p->wanted - p->n);
	if (total_out == NULL || count_to == 0)
		mk_buf_addz(request, total_out == NULL ? "false" : "true");
	else
		mk_buf_printf(request, "%u", count_to < INT32_MAX ? count_to : INT32_MAX);
	for (uint32_t k = 0; p->keys_only && k < sql_measure(t).keys; k++)
		mk_buf_printf(request, "%s\"%s\"", k == 0 ? ",\"_source\":[" : ",", t->columns[k].name);
	mk_buf_addz(request, p->keys_only ? "]}" : ",\"seq_no_primary_term\":true}");
	enum mk_store_status s = conn_read(c, t, endpoint, request, &answer);
	mk_buf_free(request);
	metric_add(c->db, METRIC_SEARCHES, 1);

	const struct mk_json *found = mk_json_get(answer, "hits"), *hits = mk_json_get(found, "hits");
	if (s == MK_STORE_OK && mk_json_get(answer, "_shards") == NULL)
		s = log_failure(c->db, MK_STORE_RETRY, "the answer to a search is no result");
	for (size_t k = 0; s == MK_STORE_OK && k < mk_json_count(hits) && p->n < p->wanted; k++)
		if (!document_read(t, mk_json_at(hits, k), p->keys_only, p->arena, &p->row[p->n++]))
			s = log_invalid(c->db, t->name, NO_ROW);
	if (total_out != NULL)
		*total_out = (uint64_t)mk_json_int(mk_json_get(mk_json_get(found, "total"), "value"), 0);
	mk_json_free(&answer);
	return s;
}

/* The beginning of a request, with the query. Only bounds that are numbers are part of it. */
static enum mk_store_status write_query(struct mk_backend_conn *c, struct mk_buf *out,
	const struct mk_table *t, const struct partition *in, const struct mk_range *r)
{
	mk_buf_printf(out, "{\"query\":{\"bool\":{\"filter\":[{\"term\":{\"" FIELD_PARTITION "\":\"%s\"}}",
		in->hex);
	if (is_numbered(t) && (r->after != NULL || r->before != NULL)) {
		mk_buf_printf(out, ",{\"range\":{\"%s\":{", sort_field(t));
		if (r->after != NULL)
			mk_buf_printf(out, "\"gt\":%lld%s", (long long)r->after->as.i,
				r->before != NULL ? "," : "");
		if (r->before != NULL)
			mk_buf_printf(out, "\"lt\":%lld", (long long)r->before->as.i);
		mk_buf_addz(out, "}}}");
	}
	for (uint32_t k = 0; r->equals != NULL && t->columns[k].name != NULL; k++) {
		const struct mk_value *v = &r->equals[k];
		if (v->type == 0)
			continue;
		if (mk_value_str(v).n > (v->type == MK_BLOB ? FILTER_MAX / 4 * 3 : FILTER_MAX)) {
			mk_buf_free(out);
			return log_invalid(c->db, t->name, "the value of a filter is too long");
		}
		mk_buf_printf(out, ",{\"term\":{\"%s\":", t->columns[k].name);
		text_value(out, v);
		mk_buf_addz(out, "}}");
	}
	/* Unlike "prefix", this query passes the word through the analyzer, as the stored words were. */
	for (const char *word = r->search; word != NULL && *word != '\0';) {
		size_t n = strcspn(word, " ");
		mk_buf_addz(out, ",{\"match_bool_prefix\":{\"" FIELD_WORDS "\":{\"operator\":\"and\","
			"\"query\":");
		mk_buf_add_json_string(out, (struct mk_str){ word, n });
		mk_buf_addz(out, "}}}");
		word += n + (word[n] == ' ');
	}
	mk_buf_addz(out, "]}}");
	return MK_STORE_OK;
}

/*
 * A range query on long keywords fails in some versions of Lucene. So if the SORT columns are not a number,
 * the search starts behind one bound by search_after, and the rows beyond the other are dropped here.
 */
static enum mk_store_status search_range(struct mk_backend_conn *c, struct page *p,
	const struct partition *in, const struct mk_range *r, uint32_t count_to, uint64_t *total_out)
{
	const struct mk_table *t = p->table;
	const struct mk_value *start = r->backward ? r->before : r->after;
	const struct mk_value *end = r->backward ? r->after : r->before;
	struct mk_buf request = { 0 };
	enum mk_store_status s = write_query(c, &request, t, in, r);

	if (s != MK_STORE_OK)
		return s;
	if (sort_field(t) != NULL)
		mk_buf_printf(&request, ",\"sort\":[{\"%s\":\"%s\"}]", sort_field(t),
			r->backward ? "desc" : "asc");
	if (start != NULL && !is_numbered(t)) {
		mk_buf_addz(&request, ",\"search_after\":[");
		sort_value(&request, t, start);
		mk_buf_addz(&request, "]");
	}
	s = page_search(c, p, &request, in, count_to, total_out);
	while (s == MK_STORE_OK && end != NULL && p->n > 0) {
		int order = sort_compare(t, p->row[p->n - 1].v + sql_measure(t).parts, end);
		if (r->backward ? order > 0 : order < 0)
			break;
		p->n--;
	}
	return s;
}

/* ---- large partitions -------------------------------------------------------------------------- */

/*
 * To sort, the server visits every row that matches, so a page would cost as much as its partition is large.
 * Therefore a large partition is searched in a window of ids, which widens until the page is full. A hint
 * from earlier pages places the window. A wrong hint costs time only, as the window always begins at the
 * caller's own bound.
 */
#define LARGE_ROWS 5000
#define WINDOWS 3                      /* before the rest is searched at once   */
#define WINDOW_GROWTH 32

static uint64_t times(uint64_t a, uint64_t b)
{
	uint64_t product;

	return __builtin_mul_overflow(a, b, &product) ? UINT64_MAX : product;
}

static int64_t id_at(const struct page *p, uint32_t k)
{
	return p->row[k].v[sql_measure(p->table).parts].as.i;
}

/* Whether id a comes before b, in the direction of r. */
static bool precedes(const struct mk_range *r, int64_t a, int64_t b)
{
	return r->backward ? a > b : a < b;
}

/* Whether the range begins outside of the ids that the hint knows. */
static bool starts_at_edge(const struct hint *h, const struct mk_range *r)
{
	const struct mk_value *start = r->backward ? r->before : r->after;

	return start == NULL || precedes(r, start->as.i, h->edge[r->backward]);
}

static enum mk_store_status search_windows(struct mk_backend_conn *c, struct page *p,
	const struct partition *in, const struct mk_range *r, const struct hint *h)
{
	struct mk_range rest = *r;
	const struct mk_value **start = r->backward ? &rest.before : &rest.after;
	const struct mk_value *end = r->backward ? r->after : r->before;
	int64_t from = starts_at_edge(h, r) ? h->edge[r->backward] : (*start)->as.i, to;
	uint64_t width = times(h->gap, 4 * p->wanted + 256);
	struct mk_value next;

	for (int k = 0; k < WINDOWS; k++, width = times(width, WINDOW_GROWTH)) {
		if (r->backward ? __builtin_sub_overflow(from, width, &to)
		                : __builtin_add_overflow(from, width, &to))
			break;
		if (end != NULL && !precedes(r, to, end->as.i))
			break;
		struct mk_range window = rest;
		struct mk_value bound = mk_int(to);
		*(r->backward ? &window.after : &window.before) = &bound;
		enum mk_store_status s = search_range(c, p, in, &window, 0, NULL);
		if (s != MK_STORE_OK || p->n == p->wanted)
			return s;
		/* Bounds are exclusive, so the next window includes `to`. */
		next = mk_int(r->backward ? to + 1 : to - 1);
		*start = &next;
		from = to;
	}
	return search_range(c, p, in, &rest, 0, NULL);
}

static void hint_learn(struct hint *h, const struct page *p, const struct mk_range *r)
{
	int64_t first = id_at(p, 0), last = id_at(p, p->n - 1);
	uint64_t gap = (r->backward ? (uint64_t)first - (uint64_t)last : (uint64_t)last - (uint64_t)first) /
		(p->n - 1);

	if (h->gap == 0 || starts_at_edge(h, r))
		h->edge[r->backward] = first;
	if (h->gap == 0 || precedes(r, h->edge[!r->backward], last))
		h->edge[!r->backward] = last;
	/* A few rows say little about the others. */
	if (h->gap == 0 || p->n > 16)
		h->gap = gap;
}

enum mk_store_status page_range(struct mk_backend_conn *c, struct page *p, const struct mk_value *partition,
	const struct mk_range *r)
{
	struct partition in = partition_of(p->table, partition);
	uint64_t owner = mk_fnv64(in.place, mk_strz(p->table->name)), total = 0;
	struct hint *shared = &c->db->hints[owner % HINTS], h;

	if (!is_numbered(p->table) || r->equals != NULL || r->search != NULL)
		return search_range(c, p, &in, r, 0, NULL);
	pthread_mutex_lock(&c->db->lock);
	h = shared->owner == owner ? *shared : (struct hint){ .owner = owner };
	pthread_mutex_unlock(&c->db->lock);
	enum mk_store_status s = h.gap != 0 ? search_windows(c, p, &in, r, &h)
		: search_range(c, p, &in, r, LARGE_ROWS, &total);
	if (s != MK_STORE_OK || p->n < 2 || (h.gap == 0 && total < LARGE_ROWS))
		return s;
	hint_learn(&h, p, r);
	pthread_mutex_lock(&c->db->lock);
	*shared = h;
	pthread_mutex_unlock(&c->db->lock);
	return s;
}

/* ---- operations -------------------------------------------------------------------------------- */

enum mk_store_status op_query(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, struct mk_arena *a, struct mk_rows *out)
{
	struct page p = page_new(t, r->limit + 1, false, a);
	enum mk_store_status s = refresh(c, t, partition);

	if (s == MK_STORE_OK)
		s = page_range(c, &p, partition, r);
	if (s == MK_STORE_OK)
		*out = page_rows(&p, r->limit);
	return s;
}

/* Goes through the keys of a range, up to its limit, and deletes or counts them. */
static enum mk_store_status walk_range(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, struct mk_range r, bool deletes, uint64_t *count)
{
	uint64_t left = r.limit != 0 ? r.limit : UINT64_MAX;
	enum mk_store_status s = refresh(c, t, partition);
	struct mk_arena *last = NULL;  /* holds the bound                       */

	while (s == MK_STORE_OK && left > 0) {
		struct page p = page_new(t, left < STEP_ROWS ? (uint32_t)left : STEP_ROWS, true,
			mk_arena_new());
		s = page_range(c, &p, partition, &r);
		mk_arena_free(&last);
		last = p.arena;
		if (s == MK_STORE_OK && deletes)
			s = rows_delete(c, t, p.row, p.n, count);
		else if (s == MK_STORE_OK)
			*count += p.n;
		if (s != MK_STORE_OK || p.n < p.wanted || sort_field(t) == NULL)
			break;
		left -= p.n;
		*(r.backward ? &r.before : &r.after) = p.row[p.n - 1].v + sql_measure(t).parts;
	}
	mk_arena_free(&last);
	return s;
}

enum mk_store_status op_count(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	struct partition in = partition_of(t, partition);
	struct mk_buf request = { 0 };
	enum mk_store_status s;
	uint64_t n = 0;

	if (!is_numbered(t) && (r->after != NULL || r->before != NULL))
		s = walk_range(c, t, partition, *r, false, &n);
	else if ((s = refresh(c, t, partition)) == MK_STORE_OK &&
	         (s = write_query(c, &request, t, &in, r)) == MK_STORE_OK)
		s = page_search(c, &(struct page){ .table = t }, &request, &in, r->limit, &n);
	if (s == MK_STORE_OK)
		*out = r->limit != 0 && n > r->limit ? r->limit : n;
	return s;
}

/*
 * Not by _delete_by_query, which passes over rows that are not refreshed yet, and can't be bounded in time.
 * Without a limit, the range is searched again until nothing is found.
 */
enum mk_store_status op_delete_range(struct mk_backend_conn *c, const struct mk_table *t,
	const struct mk_value *partition, const struct mk_range *r, uint64_t *out)
{
	uint64_t n = 0, before;
	enum mk_store_status s;

	do {
		before = n;
		s = walk_range(c, t, partition, *r, true, &n);
	} while (s == MK_STORE_OK && r->limit == 0 && n != before);
	if (s == MK_STORE_OK)
		*out = n;
	return s == MK_STORE_RETRY && n != 0 ? MK_STORE_UNCERTAIN : s;
}
