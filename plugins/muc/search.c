/*
 * muc/search.c - finds the public rooms of a service that match a channel search
 *
 * Each node reports its open rooms, for their occupants and for those that are not stored. Then jobs read
 * the stored ones, a batch each. The last job sorts the matches and answers. All state is in the request's
 * arena. Another region reports all of its public rooms, as if none were stored.
 */
#include "search.h"

#include <stdlib.h>

#include <meerkat/cursor.h>
#include <meerkat/rate.h>

#include "placement.h"
#include "requests.h"

enum { ANSWER_MS = 5000, RATE_SECONDS = 60, PAGE_ITEMS = 50 };
/* More than fit into a message between regions. */
enum { REGION_CHANNELS_MAX = 20000 };

/* ---- between nodes: a JSON array with an array for each room ----------------------------- */

enum { F_ADDRESS, F_NAME, F_DESCRIPTION, F_LANGUAGE, F_OCCUPANTS, F_OPEN, F_SHOWS_ADDRESSES, F_STORED };

struct channels { struct mk_arena *arena; struct channel *v; uint32_t n, capacity; };

/* Appends a deep copy. */
static void channels_add(void *list, const struct channel *c)
{
	struct channels *l = list;
	struct channel *copy;

	if (l->n == l->capacity) {
		const struct channel *old = l->v;

		l->capacity = 2 * l->capacity + PAGE_ITEMS;
		l->v = mk_arena_alloc(l->arena, l->capacity * sizeof *l->v);
		if (old != NULL)
			memcpy(l->v, old, l->n * sizeof *old);
	}
	copy = &l->v[l->n++];
	*copy = *c;
	copy->address = mk_arena_strdup(l->arena, c->address);
	copy->name = mk_arena_strdup(l->arena, c->name);
	copy->description = mk_arena_strdup(l->arena, c->description);
	copy->language = mk_arena_strdup(l->arena, c->language);
}

static struct mk_str channels_write(const struct channels *l)
{
	struct mk_json *rows = mk_json_array();
	struct mk_str text;

	for (uint32_t k = 0; k < l->n; k++) {
		const struct channel *c = &l->v[k];
		const char *const texts[] = { c->address, c->name, c->description, c->language };
		struct mk_json *row = mk_json_array();

		for (int f = F_ADDRESS; f <= F_LANGUAGE; f++)
			mk_json_put(row, NULL, mk_json_new_text(mk_strz(texts[f])));
		mk_json_put(row, NULL, mk_json_new_int(c->occupants));
		mk_json_put(row, NULL, mk_json_new_bool(c->is_open));
		mk_json_put(row, NULL, mk_json_new_bool(c->shows_addresses));
		mk_json_put(row, NULL, mk_json_new_bool(c->is_stored));
		mk_json_put(rows, NULL, row);
	}
	text = mk_json_write(l->arena, rows);
	mk_json_free(&rows);
	return text;
}

static int channels_read(struct channels *l, struct mk_str text)
{
	struct mk_json *rows = NULL;
	int r = mk_json_read(text, NULL, &rows);

	for (size_t k = 0; k < mk_json_count(rows); k++) {
		const struct mk_json *row = mk_json_at(rows, k);

		channels_add(l, &(struct channel){
			.address = mk_json_text(mk_json_at(row, F_ADDRESS), ""),
			.name = mk_json_text(mk_json_at(row, F_NAME), ""),
			.description = mk_json_text(mk_json_at(row, F_DESCRIPTION), ""),
			.language = mk_json_text(mk_json_at(row, F_LANGUAGE), ""),
			.occupants = (uint32_t)mk_json_int(mk_json_at(row, F_OCCUPANTS), 0),
			.is_open = mk_json_bool(mk_json_at(row, F_OPEN), false),
			.shows_addresses = mk_json_bool(mk_json_at(row, F_SHOWS_ADDRESSES), true),
			.is_stored = mk_json_bool(mk_json_at(row, F_STORED), false) });
	}
	mk_json_free(&rows);
	return r;
}

struct report { struct mk_cluster_question *question; char *domain; };

/* Job. */
static void report_send(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct report *r = data;
	struct channels open = { .arena = mk_store_arena(st) };
	struct mk_str text;

	listing_channels(i, mk_strz(r->domain), channels_add, &open);
	text = channels_write(&open);
	if (text.n > MK_CLUSTER_BYTES)
		mk_cluster_answer(&r->question, -MK_ELIMIT, MK_STR_NONE);
	else
		mk_cluster_answer(&r->question, 0, text);
}

static void report_free(struct mk_inst *, void *data)
{
	struct report *r = data;

	if (r->question != NULL)
		mk_cluster_answer(&r->question, -MK_ECLOSED, MK_STR_NONE);
	mk_free(r->domain);
	mk_free(r);
}

void channels_asked(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct report *r;

	if (q == NULL)
		return;
	r = mk_alloc(sizeof *r);
	*r = (struct report){ q, mk_strndup(m->bytes.p, m->bytes.n) };
	mk_job(i, report_send, report_free, r);
}

/* ---- order and pages --------------------------------------------------------------------- */

struct search {
	struct search_query query;
	struct mk_rsm page;
	struct channel after, before;  /* of the page; address NULL: no bound   */
	const char *service;
	struct mk_str *reports;        /* of the nodes, until a job has read them */
	size_t report_count;
	struct channels open, found;   /* open: by address                      */
	const char *last_stored;
	struct mk_arena *scratch;      /* of the running job                    */
	struct mk_elem *result;
};

static int by_address(const void *a, const void *b)
{
	return strcmp(((const struct channel *)a)->address, ((const struct channel *)b)->address);
}

static int by_occupants(const void *a, const void *b)
{
	const struct channel *x = a, *y = b;

	if (x->occupants == y->occupants)
		return by_address(a, b);
	return x->occupants > y->occupants ? -1 : 1;
}

/* Also drops duplicates: a room that moves may be open on two nodes. */
static void sort_by_address(struct channels *l)
{
	uint32_t last = 0;

	if (l->n == 0)
		return;
	qsort(l->v, l->n, sizeof *l->v, by_address);
	for (uint32_t k = 1; k < l->n; k++)
		if (by_address(&l->v[k], &l->v[last]) != 0)
			l->v[++last] = l->v[k];
	l->n = last + 1;
}

/* A cursor is a position in the order, so it stays valid when its room changes or ends. */
static struct mk_str cursor_write(struct mk_arena *a, const struct channel *c)
{
	return mk_strz(mk_arena_printf(a, "%u/%s", c->occupants, c->address));
}

static bool cursor_read(struct mk_arena *a, struct mk_str text, struct channel *out)
{
	const char *slash = text.n != 0 ? memchr(text.p, '/', text.n) : NULL;
	size_t digits = slash != NULL ? (size_t)(slash - text.p) : 0;
	int64_t occupants;

	if (slash == NULL || mk_parse_int((struct mk_str){ text.p, digits }, 0, UINT32_MAX, &occupants) < 0)
		return text.n == 0;
	out->occupants = (uint32_t)occupants;
	out->address = mk_arena_strndup(a, slash + 1, text.n - digits - 1);
	return true;
}

static void write_page(struct search *s)
{
	int (*order)(const void *, const void *) = s->query.sorts_by_address ? by_address : by_occupants;
	uint32_t max = s->page.max >= 0 && s->page.max < PAGE_ITEMS ? (uint32_t)s->page.max : PAGE_ITEMS;
	uint32_t from = 0, to = s->found.n;
	struct mk_arena *a = s->found.arena;
	struct channel *v = s->found.v;

	if (to != 0)
		qsort(v, to, sizeof *v, order);
	while (from < to && (from < s->page.index ||
	                     (s->after.address != NULL && order(&v[from], &s->after) <= 0)))
		from++;
	while (from < to && s->before.address != NULL && order(&v[to - 1], &s->before) >= 0)
		to--;
	if (to - from > max && s->page.backward)
		from = to - max;
	else if (to - from > max)
		to = from + max;
	for (uint32_t k = from; k < to; k++)
		search_add_item(a, s->result, &v[k]);
	mk_rsm_write(s->result, from < to ? cursor_write(a, &v[from]) : MK_STR_NONE,
		from < to ? cursor_write(a, &v[to - 1]) : MK_STR_NONE, from, s->found.n);
	/* Gajim needs <max/> to recognise the last page. */
	mk_elem_add_text(mk_elem_child(s->result, "set", MK_NS_RSM), "max", NULL,
		mk_strz(mk_arena_printf(a, "%u", max)));
}

/* ---- for another region ------------------------------------------------------------------ */

struct region_report {
	struct mk_cluster_question *question;
	const char *domain;
	struct channels open, all;     /* in one arena, which has this too      */
};

static void region_add_stored(void *arg, const struct channel *stored)
{
	struct region_report *r = arg;
	const struct channel *open = r->open.n == 0 ? NULL
		: bsearch(stored, r->open.v, r->open.n, sizeof *open, by_address);
	struct channel c = *stored;

	c.occupants = open != NULL ? open->occupants : 0;
	c.is_stored = false;
	if (open == NULL || open->is_stored)
		channels_add(&r->all, &c);
}

/* Job. */
static void region_report_send(struct mk_inst *, struct mk_store *st, void *data)
{
	struct region_report *r = data;
	const char *last = NULL;
	int more = 1;

	sort_by_address(&r->open);
	for (uint32_t k = 0; k < r->open.n; k++)
		if (!r->open.v[k].is_stored)
			channels_add(&r->all, &r->open.v[k]);
	while (more > 0 && r->all.n <= REGION_CHANNELS_MAX) {
		MK_SCRATCH(st);

		more = store_channels(st, mk_strz(r->domain), r->all.arena, &last, region_add_stored, r);
	}
	mk_cluster_answer(&r->question, more > 0 ? -MK_ELIMIT : more,
		more == 0 ? channels_write(&r->all) : MK_STR_NONE);
}

static void region_report_free(struct mk_inst *, void *data)
{
	struct region_report *r = data;
	struct mk_arena *a = r->all.arena;

	if (r->question != NULL)
		mk_cluster_answer(&r->question, -MK_ECLOSED, MK_STR_NONE);
	mk_arena_free(&a);
}

static void region_on_reports(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct region_report *r = data;

	if (replies == NULL) {
		region_report_free(i, r);
		return;
	}
	for (size_t k = 0; k < n; k++)
		if (replies[k].err == 0)
			channels_read(&r->open, replies[k].bytes);
	mk_job(i, region_report_send, region_report_free, r);
}

void channels_region_asked(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct region_report *r;
	struct mk_arena *a;

	if (q == NULL)
		return;
	a = mk_arena_new();
	r = mk_arena_alloc(a, sizeof *r);
	*r = (struct region_report){ q, mk_arena_strndup(a, m->bytes.p, m->bytes.n), { .arena = a },
		{ .arena = a } };
	mk_cluster_ask(i, &(struct mk_cluster_msg){ .size = sizeof *m, .version = 1, .name = CHANNELS,
		.node = MK_CLUSTER_ALL, .bytes = m->bytes }, ANSWER_MS, region_on_reports, r);
}

/* ---- a request --------------------------------------------------------------------------- */

/* Rooms at another address were stored before the setting `host` changed. */
static void add_if_matching(struct search *s, const struct channel *c)
{
	const char *at = strchr(c->address, '@');

	if (at != NULL && strcmp(at + 1, s->service) == 0 && search_matches(&s->query, c, s->scratch))
		channels_add(&s->found, c);
}

static void on_stored(void *arg, const struct channel *stored)
{
	struct search *s = arg;
	const struct channel *open = s->open.n == 0 ? NULL
		: bsearch(stored, s->open.v, s->open.n, sizeof *open, by_address);
	struct channel c = *stored;

	c.occupants = open != NULL ? open->occupants : 0;
	if (open == NULL || open->is_stored)
		add_if_matching(s, &c);
}

static int read_reports(struct search *s)
{
	for (size_t k = 0; k < s->report_count; k++)
		if (channels_read(&s->open, s->reports[k]) < 0)
			return -MK_EINVAL;
	s->reports = NULL;
	sort_by_address(&s->open);
	for (uint32_t k = 0; k < s->open.n; k++)
		if (!s->open.v[k].is_stored)
			add_if_matching(s, &s->open.v[k]);
	return 0;
}

/* Job. */
static int search_batch(struct mk_inst *, struct mk_iq_req *q, struct mk_store *st)
{
	struct search *s = *mk_iq_data(q);
	int r;

	s->scratch = mk_store_arena(st);
	r = s->reports != NULL ? read_reports(s) : 0;
	if (r == 0)
		r = store_channels(st, mk_claim_domain(mk_iq_to(q)), mk_iq_arena(q), &s->last_stored,
			on_stored, s);
	if (r == 0) {
		s->result = mk_elem_new(mk_iq_arena(q), "result", mk_elem_xmlns(mk_iq_payload(q)));
		write_page(s);
	}
	return r < 0 ? r : 0;
}

static void batch_done(struct mk_inst *, struct mk_iq_req *q, int err)
{
	const struct search *s = *mk_iq_data(q);

	if (err < 0)                   /* the core answers                      */
		return;
	if (s->result != NULL)
		mk_iq_result(q, s->result);
	else
		mk_iq_job_then(q, search_batch, batch_done);
}

static void on_reports(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct mk_iq_req *q = data;
	char node[MK_CLUSTER_NAME];
	struct search *s;

	if (replies == NULL)           /* the core answers                      */
		return;
	s = *mk_iq_data(q);
	s->reports = mk_arena_alloc(mk_iq_arena(q), n * sizeof *s->reports);
	for (const struct mk_cluster_reply *r = replies; r < replies + n; r++) {
		if (r->err == 0) {
			s->reports[s->report_count++] =
				mk_strz(mk_arena_strndup(mk_iq_arena(q), r->bytes.p, r->bytes.n));
			continue;
		}
		if (r->node == MK_CLUSTER_NONE) {
			mk_log(i, MK_NOTICE, "a channel search lacks the rooms of another region", "error=%s",
				mk_strerror(-r->err));
			continue;
		}
		mk_cluster_name(r->node, node);
		mk_log(i, MK_NOTICE, "a channel search lacks the temporary rooms and the occupants of a node",
			"node=%s error=%s", node, mk_strerror(-r->err));
	}
	mk_iq_job_then(q, search_batch, batch_done);
}

/* Another server can invent any number of users, so they count together. */
static bool is_within_rate(struct mk_inst *i, struct mk_iq_req *q)
{
	const struct muc_conf *c = mk_inst_conf(i);
	const struct mk_jid *from = mk_iq_from(q);
	struct mk_str who = mk_domain_type(from) != NULL ? mk_jid_bare(from) : mk_jid_domain(from);

	return mk_rate_take(muc_rates(i), mk_arena_strndup(mk_iq_arena(q), who.p, who.n),
		c->search_rate, RATE_SECONDS * INT64_C(1000), mk_now_usec() / 1000);
}

enum mk_verdict search_iq(struct mk_inst *i, struct mk_iq_req *q)
{
	const struct mk_elem *payload = mk_iq_payload(q), *x = mk_form_find(payload, NULL);
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = CHANNELS,
		.node = MK_CLUSTER_ALL, .bytes = mk_claim_domain(mk_iq_to(q)) };
	struct mk_arena *a = mk_iq_arena(q);
	struct search *s = mk_arena_alloc(a, sizeof *s);

	*s = (struct search){ .page.size = sizeof s->page, .service = mk_jid_full(mk_iq_to(q)),
		.open.arena = a, .found.arena = a };
	*mk_iq_data(q) = s;
	if (mk_rsm_read(payload, &s->page) != 0)
		return MK_FAIL;
	if (x == NULL)
		mk_iq_result(q, search_form(a, mk_elem_xmlns(payload)));
	else if (!cursor_read(a, s->page.after, &s->after) || !cursor_read(a, s->page.before, &s->before))
		mk_iq_error(q, MK_ERR_ITEM_NOT_FOUND, "There is no such page.");
	else if (!is_within_rate(i, q))
		search_refuse_rate(q, RATE_SECONDS);
	else if (search_read(q, x, &s->query))
		ask_nodes_and_regions(i, &m, REGION_CHANNELS, ANSWER_MS, on_reports, q);
	return MK_DONE;
}
