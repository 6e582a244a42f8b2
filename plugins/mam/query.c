/*
 * mam/query.c - asking an archive (XEP-0313 4, 5; XEP-0059; XEP-0431)
 *
 * A request is read on the worker, answered with an error there if it is wrong,
 * and else goes to a job that holds nobody: it reads a page and makes the results,
 * and the worker sends them, and then <fin/>. What lives from one to the other is
 * in the request's arena. A page ends at PAGE_BYTES, whatever the asker wanted:
 * that, OPEN_MAX and QUEUE_BYTES bound what one asker can make us hold.
 */
#include "moved.h"
#include "../lib/text/order.h"
#include "workarounds.h"

#include <pthread.h>
#include <stdio.h>

#include <meerkat/region.h>
#include <meerkat/backlog.h>
#include <meerkat/hash.h>
#include <meerkat/list.h>
#include <meerkat/words.h>

#include "../lib/first-giver/room_readers.h"

#define PAGE_BYTES  (256u << 10)
#define OPEN_MAX    10                 /* pages under way of one session        */
#define QUEUE_BYTES (4u << 20)         /* its further queries, which wait       */
#define UNSENT_MAX  (512u << 10)       /* of a client that doesn't read         */
#define POLL_MS     50                 /* while queries wait for it to read     */
#define IDS_MAX     100

/* Where a request names ids: an index of known[], or one of these. */
enum { NAME_FROM = 4, NAME_TO, NAME_IDS };

struct query {
	const struct mk_inst *inst;    /* mam's; not to be used                 */
	struct mk_jid *owner;          /* ref; bare                             */
	const char *xmlns;             /* of the request, and so of the answer  */
	const char *queryid;           /* or NULL                               */
	struct box_range range;        /* what the form asks for, but for known ids */
	int64_t end_second_ms;         /* an `end` without a fraction, or 0     */
	struct window set;             /* of all results (XEP-0059)             */
	struct window page;            /* the page is in it                     */
	const struct mk_jid *with;     /* full: more than the index knows; ref  */
	int64_t known[4];              /* ids that must be there                */
	bool is_after[4];              /* results follow it; otherwise they precede it */
	uint32_t known_n, form_n;      /* the first form_n are of the form      */
	int64_t *ids;                  /* or NULL: these                        */
	uint32_t ids_n;
	struct named *names;           /* by the enum above                     */
	bool has_old_ids;              /* some do not have the form of ours     */
	uint32_t max;
	bool is_count, is_flipped;
	bool is_simple;                /* nobody wants to know how many there are */
	bool hides_count;              /* even where it is known                */
	bool has_odd_id;               /* MongooseIM would call it malformed    */
	bool emulates;                 /* the answer is as MongooseIM's         */
	bool is_first;                 /* the page begins with the set          */
	bool is_last;                  /* it ends with the set                  */
	uint64_t mark;                 /* box_mark() before the page was read   */
	int64_t start;                 /* the index asked for, or -1            */
	int64_t edge;                  /* the id before or after the page, or 0 */
	bool has_groupchat;            /* there may be some                     */
	int groupchat;                 /* 0 without, 1 with, -1 not said        */
	mk_archive_view_fn *view;
	void *view_arg;
	struct mk_session *session;    /* counted in its slot, or NULL; ref     */
	size_t bytes;                  /* what it counts there while it waits   */
	struct mk_iq_req *request;
	struct mk_list node;           /* in the slot, while it waits           */
	struct prefs_preload prefs;
	/* the job's */
	struct moves *moves;
	struct mk_stanza **result;     /* max of them                           */
	int64_t *result_id;
	const char **result_old;       /* ids of another server, or NULL; in the results */
	uint32_t n;
	bool is_complete;
	uint64_t count;
	int64_t index;                 /* of the first; -1 = not known          */
	bool has_count;
	uint16_t error;
};

/* ---- reading the request ----------------------------------------------------------- */

static bool could_be_mongooseims(struct mk_str id)
{
	for (size_t k = 0; k < id.n; k++)
		if (strchr("0123456789ABCDEFGHIJKLMNOPQRSTUVabcdefghijklmnopqrstuv", id.p[k]) == NULL)
			return false;
	return id.n <= 13;
}

/* The job finds out what it means (names_apply). */
static uint16_t name_add(struct query *q, uint32_t at, struct mk_str text)
{
	bool is_ours = named_parse(&q->names[at], text);

	q->has_old_ids |= !is_ours;
	q->has_odd_id |= !is_ours && !could_be_mongooseims(text);
	return text.n != 0 ? 0 : MK_ERR_ITEM_NOT_FOUND;
}

static uint16_t known_add(struct query *q, struct mk_str text, bool is_after)
{
	q->is_after[q->known_n] = is_after;
	return name_add(q, q->known_n++, text);
}

static void after(struct query *q, int64_t id)
{
	if (id > q->range.after)
		q->range.after = id;
}

static void before(struct query *q, int64_t id)
{
	if (id < q->range.before)
		q->range.before = id;
}

static uint16_t read_with(struct query *q, struct mk_str value, struct mk_arena *a)
{
	struct mk_jid *j;
	struct mk_str bare;

	if (mk_jid_parse(value, &j) < 0)
		return MK_ERR_JID_MALFORMED;
	bare = mk_jid_bare(j);
	q->range.with.p = mk_arena_strndup(a, bare.p, bare.n);
	q->range.with.n = bare.n;
	/* A room's index has the authors' own addresses, so an occupant's is compared with 'from'.
	 * The room's own address matches every message. */
	if (mk_jid_bare_eq(j, q->owner) && mk_claim_domain(j).n != 0)
		q->range.with = MK_STR_NONE;
	if (q->with != NULL)
		mk_jid_unref((struct mk_jid **)&q->with);
	if (mk_jid_is_bare(j))
		mk_jid_unref(&j);
	else
		q->with = j;
	return 0;
}

static uint16_t read_time(struct query *q, struct mk_str value, bool is_start)
{
	char stamp[32];
	int64_t ms;

	/* The legacy form of XEP-0082, which is in UTC. */
	if (value.n == strlen("CCYYMMDDThh:mm:ss") && value.p[8] == 'T') {
		snprintf(stamp, sizeof stamp, "%.4s-%.2s-%.11sZ", value.p, value.p + 4, value.p + 6);
		value = mk_strz(stamp);
	}
	if (mk_time_parse(value, &ms) < 0)
		return MK_ERR_BAD_REQUEST;
	if (is_start)
		after(q, mk_uid_since(ms) - 1);
	else
		before(q, mk_uid_since(ms + 1));
	if (!is_start && memchr(value.p, '.', value.n) == NULL && mk_workaround(q->inst, &wa_whole_seconds))
		q->end_second_ms = ms;
	return 0;
}

static uint16_t read_ids(struct query *q, const struct mk_elem *field, struct mk_arena *a)
{
	struct named *names = mk_arena_alloc(a, (NAME_IDS + IDS_MAX) * sizeof *names);

	q->names = memcpy(names, q->names, NAME_IDS * sizeof *names);
	q->ids = mk_arena_alloc(a, IDS_MAX * sizeof *q->ids);
	for (struct mk_elem *v = mk_elem_first(field); v != NULL; v = mk_elem_next(v)) {
		if (!mk_elem_is(v, "value", MK_NS_FORM))
			continue;
		if (q->ids_n == IDS_MAX)
			return MK_ERR_POLICY_VIOLATION;
		if (name_add(q, NAME_IDS + q->ids_n, mk_elem_text(v)) != 0)
			return MK_ERR_ITEM_NOT_FOUND;
		q->ids_n++;
	}
	return 0;
}

/* Fields that clients of MongooseIM know beside those of the XEP. */
static uint16_t read_more(struct query *q, const char *var, struct mk_str value)
{
	bool *flag = mk_streq(var, "simple") ? &q->is_simple : &q->is_flipped;

	if (mk_streq(var, "simple") || mk_streq(var, "flip-page"))
		return mk_form_bool(value, flag) < 0 ? MK_ERR_BAD_REQUEST : 0;
	if (!mk_streq(var, "from-id") && !mk_streq(var, "to-id"))
		return MK_ERR_FEATURE_NOT_IMPLEMENTED;         /* 4.1.6         */
	return name_add(q, mk_streq(var, "from-id") ? NAME_FROM : NAME_TO, value);
}

static bool is_search(const char *var)
{
	return mk_streq(var, VAR_FULLTEXT) || mk_streq(var, "full-text-search") ||
	       mk_streq(var, "fulltext") || mk_streq(var, "withtext");
}

static uint16_t read_field(struct query *q, const struct mk_elem *field, struct mk_arena *a,
	bool has_search)
{
	const char *var = mk_elem_attr(field, "var");
	struct mk_str value = mk_elem_child_text(field, "value", MK_NS_FORM);

	if (var == NULL)
		return MK_ERR_BAD_REQUEST;
	if (mk_streq(var, "FORM_TYPE"))
		return mk_str_eqz(value, q->xmlns) ? 0 : MK_ERR_BAD_REQUEST;
	if (mk_streq(var, "with"))
		return read_with(q, value, a);
	if (mk_streq(var, "start") || mk_streq(var, "end"))
		return read_time(q, value, mk_streq(var, "start"));
	if (mk_streq(var, "after-id") || mk_streq(var, "before-id")) {
		if (q->known_n == 2)
			return MK_ERR_BAD_REQUEST;     /* said twice                    */
		return known_add(q, value, mk_streq(var, "after-id"));
	}
	if (mk_streq(var, "ids"))
		return q->ids == NULL ? read_ids(q, field, a) : MK_ERR_BAD_REQUEST;
	if (mk_streq(var, "include-groupchat")) {
		q->groupchat = mk_str_eqz(value, "true") || mk_str_eqz(value, "1");
		return 0;
	}
	if (is_search(var) && has_search) {
		/* XEP-0431 2.2: if it is not empty. */
		if (value.n != 0)
			q->range.search = mk_words_to_find(a, value).p;
		return 0;
	}
	return read_more(q, var, value);
}

/* Older clients leave out FORM_TYPE. */
static uint16_t read_form(struct query *q, const struct mk_elem *payload, struct mk_arena *a,
	bool has_search)
{
	const struct mk_elem *x = mk_form_find(payload, NULL);
	uint16_t error = 0;

	if (x == NULL)
		return 0;
	if (!mk_streq(mk_elem_attr(x, "type"), "submit") && !mk_streq(mk_elem_attr(x, "type"), "form"))
		return MK_ERR_BAD_REQUEST;
	for (struct mk_elem *f = mk_elem_first(x); f != NULL && error == 0; f = mk_elem_next(f))
		if (mk_elem_is(f, "field", MK_NS_FORM))
			error = read_field(q, f, a, has_search);
	return error;
}

/* most: how many results a page has at the most. */
static uint16_t read_set(struct query *q, const struct mk_elem *payload, int64_t most)
{
	struct mk_rsm rsm = { .size = sizeof rsm };
	uint16_t error = mk_rsm_read(payload, &rsm);

	if (error != 0)
		return error;
	q->form_n = q->known_n;
	q->is_count = rsm.max == 0 && !q->hides_count;
	if (rsm.max >= 0)
		q->max = (uint32_t)(rsm.max < most ? rsm.max : most);
	q->start = rsm.index;
	/* An empty <after/> is the beginning, as an empty <before/> is the end. */
	q->is_first = rsm.index <= 0 && rsm.after.n == 0 && !rsm.backward;
	q->is_last = rsm.backward && rsm.before.n == 0 && rsm.after.n == 0;
	q->range.backward = rsm.backward;
	if (rsm.after.n != 0)
		error = known_add(q, rsm.after, true);
	if (error == 0 && rsm.before.n != 0)
		error = known_add(q, rsm.before, false);
	return error;
}

/* ---- the job ------------------------------------------------------------------------ */

static bool jid_is(const char *attr, const struct mk_jid *j)
{
	return attr != NULL && strcmp(attr, mk_jid_full(j)) == 0;
}

/* What the index does not tell. */
static bool matches(const struct query *q, const struct entry *e, const struct mk_elem *message)
{
	if (q->groupchat == 0 && (e->flags & BOX_GROUPCHAT))
		return false;
	if (q->with == NULL)
		return true;
	return message != NULL && (jid_is(mk_elem_attr(message, "from"), q->with) ||
		jid_is(mk_elem_attr(message, "to"), q->with));
}

static void set_microseconds(struct mk_elem *e, const char *attribute, int64_t ms)
{
	char stamp[32];

	mk_time_format(stamp, ms);
	mk_elem_setf(e, attribute, "%.19s.%03d000Z", stamp, (int)(ms % 1000));
}

/* MongooseIM names the sender, and writes microseconds. */
static void delay_like_mongooseim(struct mk_elem *delay, const struct mk_elem *message, int64_t ms)
{
	set_microseconds(delay, "stamp", ms);
	if (message != NULL)
		mk_elem_set(delay, "from", mk_elem_attr(message, "from"));
}

/* Stands for a deleted message. XEP-0313 3.2 also allows none, but then Converse drops the whole page.
 * A room's placeholder names no author, who may be anonymous. */
static struct mk_elem *placeholder(struct mk_arena *a, const struct query *q, const struct entry *e)
{
	struct mk_elem *m = mk_elem_new(a, "message", "jabber:client");
	const bool is_room = owner_is_room(owner_of(q->owner)), is_out = is_room || (e->flags & BOX_OUT);

	mk_elem_set(m, "type", is_room || (e->flags & BOX_GROUPCHAT) ? "groupchat" : "chat");
	mk_elem_set(m, is_out ? "from" : "to", mk_jid_full(q->owner));
	if (!is_room)
		mk_elem_setf(m, is_out ? "to" : "from", "%.*s", (int)e->with.n, e->with.p);
	return m;
}

/* One result, if the entry is one; how many bytes. */
static size_t result_make(struct query *q, struct mk_iq_req *r, const struct entry *e)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, q->owner, mk_iq_from(r));
	struct mk_arena *a = mk_stanza_arena(s);
	const char *old;
	struct mk_elem *message = entry_read(a, owner_of(q->owner), e, &old), *x, *delay;

	if (!matches(q, e, message)) {
		mk_stanza_unref(&s);
		return 0;
	}
	if (message != NULL && q->view != NULL)
		q->view(q->view_arg, e->id, message);
	x = mk_elem_add(mk_stanza_root(s), "result", q->xmlns);
	if (q->queryid != NULL)
		mk_elem_set(x, "queryid", q->queryid);
	if (old != NULL)
		mk_elem_set(x, "id", old);
	else
		mk_elem_set_int(x, "id", e->id);
	x = mk_elem_add(x, "forwarded", NS_FORWARD);
	delay = mk_delay_add(x, MK_STR_NONE, mk_uid_time(e->id));
	if (q->emulates)
		delay_like_mongooseim(delay, message, mk_uid_time(e->id));
	mk_elem_adopt(x, message != NULL ? message : placeholder(a, q, e));
	q->result[q->n] = s;
	q->result_old[q->n] = old;
	q->result_id[q->n++] = e->id;
	return e->xml.n + 300;
}

/*
 * Messages that are not archived have ids too, and clients continue from the last id that they have seen. An
 * id is a point in time, so that works. But if later entries may have been deleted, the client must learn of
 * that (XEP-0313 4.3.2).
 */
static enum mk_store_status check_unarchived(const struct query *q, struct mk_store *st, struct owner o)
{
	int64_t since;
	enum mk_store_status s = keep_complete_since(st, o, &since);

	for (uint32_t k = 0; k < q->known_n && s == MK_STORE_OK; k++) {
		if (q->known[k] < since || q->known[k] > mk_uid())
			return MK_STORE_NOTFOUND;
		const struct box_range r = { .after = q->known[k] - 1, .before = mk_uid(), .limit = 1 };
		struct box_page next;

		/* While another server had the archive, none of our ids was made for it. */
		s = box_rows(st, o, &r, &next);
		if (s == MK_STORE_OK && next.n != 0 && next.e[0].id != q->known[k] &&
		    (next.e[0].flags & BOX_OLD_ID))
			return MK_STORE_NOTFOUND;
	}
	return s;
}

/* are_ours: no id is that of another server. */
static enum mk_store_status read_known(struct query *q, struct mk_store *st, struct owner o, bool are_ours)
{
	struct box_page page;
	enum mk_store_status s;

	if (q->known_n == 0)
		return MK_STORE_OK;
	s = box_get(st, o, q->known, q->known_n, &page);
	if (s != MK_STORE_OK || page.n == q->known_n)
		return s;
	return are_ours ? check_unarchived(q, st, o) : MK_STORE_NOTFOUND;
}

/* Whether rows tell all that is asked for, so that they can be counted. */
static bool is_exact(const struct query *q)
{
	return q->with == NULL && (!q->has_groupchat || (q->groupchat != 0 && q->range.search == NULL));
}

static bool can_count(const struct query *q)
{
	return is_exact(q) && q->ids == NULL;
}

/* Results were made from the last to the first. */
static void turn_around(struct query *q)
{
	for (uint32_t x = 0, y = q->n; x + 1 < y; x++) {
		struct mk_stanza *t = q->result[x];
		int64_t id = q->result_id[x];
		const char *old = q->result_old[x];
		y--;
		q->result[x] = q->result[y];
		q->result_id[x] = q->result_id[y];
		q->result_old[x] = q->result_old[y];
		q->result_old[y] = old;
		q->result[y] = t;
		q->result_id[y] = id;
	}
}

static bool is_between(const struct query *q, int64_t id, const struct window *w)
{
	return id > q->range.after && id < q->range.before && window_has(w, q->moves, id);
}

/* Of at most IDS_MAX entries. */
static void sort_by_position(const struct moves *m, struct entry *e, uint32_t n)
{
	for (uint32_t k = 1; k < n; k++)
		for (uint32_t x = k; x > 0 &&
		     position_compare(position_of(m, e[x].id), position_of(m, e[x - 1].id)) < 0; x--) {
			struct entry t = e[x];
			e[x] = e[x - 1];
			e[x - 1] = t;
		}
}

static enum mk_store_status read_these(struct query *q, struct mk_iq_req *r, struct mk_store *st,
	struct owner o)
{
	struct box_page page;
	enum mk_store_status s;
	uint32_t n = 0, first = 0;

	qsort(q->ids, q->ids_n, sizeof *q->ids, order_int64);
	for (uint32_t k = 0; k < q->ids_n; k++)
		if (k == 0 || q->ids[k] != q->ids[n - 1])
			q->ids[n++] = q->ids[k];
	q->ids_n = n;
	s = box_get(st, o, q->ids, n, &page);
	if (s != MK_STORE_OK || page.n < n)
		return s != MK_STORE_OK ? s : MK_STORE_NOTFOUND;
	n = 0;
	for (uint32_t k = 0; k < page.n; k++)
		if (is_between(q, page.e[k].id, &q->set) &&
		    (q->range.with.n == 0 || mk_str_eq(q->range.with, page.e[k].with)))
			page.e[n++] = page.e[k];
	sort_by_position(q->moves, page.e, n);
	q->is_complete = true;
	for (uint32_t k = 0; k < n; k++) {
		struct entry *e = &page.e[q->range.backward ? n - 1 - k : k];
		if (is_between(q, e->id, &q->page) && q->n < q->max)
			result_make(q, r, e);
		else if (is_between(q, e->id, &q->page))
			q->is_complete = false;
	}
	if (q->range.backward)
		turn_around(q);
	while (q->n != 0 && page.e[first].id != q->result_id[0])
		first++;
	if (is_exact(q)) {
		q->has_count = true;
		q->count = n;
		q->index = first;
	}
	return s;
}

/*
 * A filter that no index serves may run out of time before its first result. An empty page would look like
 * the end, so the query fails. The entries that it has passed are remembered, and a repetition skips them.
 */
#define GAPS     256
#define GAP_USEC (INT64_C(300) * 1000000)
static struct gap { uint64_t query; int64_t first, last; mk_usec until; } gaps[GAPS];
static pthread_mutex_t gaps_lock = PTHREAD_MUTEX_INITIALIZER;

static struct gap gap_of(const struct query *q)
{
	const uint64_t parts[] = { mk_jid_hash(q->owner), mk_hash_str(q->range.with),
		mk_hash_str(mk_strz(q->with != NULL ? mk_jid_full(q->with) : "")),
		mk_hash_str(mk_strz(q->range.search != NULL ? q->range.search : "")), q->groupchat == 0,
		q->range.backward, (uint64_t)q->moves->newest, (uint64_t)q->range.after,
		(uint64_t)q->range.before };
	const uint64_t key = mk_hash_bytes(parts, sizeof parts);

	pthread_mutex_lock(&gaps_lock);
	struct gap g = gaps[key % GAPS];
	pthread_mutex_unlock(&gaps_lock);
	return g.query == key && mk_now_usec() < g.until ? g : (struct gap){ .query = key };
}

static void gap_note(struct gap g)
{
	g.until = mk_now_usec() + GAP_USEC;
	pthread_mutex_lock(&gaps_lock);
	gaps[g.query % GAPS] = g;
	pthread_mutex_unlock(&gaps_lock);
}

struct reading {
	struct query *q;
	struct mk_iq_req *request;
	size_t bytes;
	mk_usec until;                 /* 0: each entry is a result             */
	struct gap known, passed;
	bool is_at_gap;
	struct mk_store *st;
	struct id_set rooms, left;     /* that were asked; where the owner is no member */
	bool has_failed;
};

/* A search leaves out an account's copies from a MUC Light group that it has left. */
static bool is_of_left_group(struct reading *x, const struct entry *e)
{
	if (x->q->range.search == NULL || !(e->flags & BOX_GROUPCHAT))
		return false;
	const uint64_t key = mk_hash_str(e->with) | 1;
	struct mk_jid *room = NULL;
	int may = 1;

	if (id_set_has(&x->rooms, key))
		return id_set_has(&x->left, key);
	if (mk_jid_parse(e->with, &room) == 0 && mk_claim_writes_to_accounts(room) &&
	    !mk_region_is_remote(room))
		may = room_may_read(x->st, room, x->q->owner, NULL);
	mk_jid_unref(&room);
	x->has_failed |= may < 0 && may != -MK_ENOENT;
	id_set_add(&x->rooms, key);
	if (may != 1)
		id_set_add(&x->left, key);
	return may != 1;
}

static bool read_entry(void *arg, const struct entry *e)
{
	struct reading *x = arg;
	struct query *q = x->q;

	if (x->passed.first == 0)
		x->passed.first = e->id;
	x->passed.last = e->id;
	x->is_at_gap = x->known.until != 0 && e->id == x->known.first;
	if (x->is_at_gap)
		return false;
	q->is_complete = x->bytes < PAGE_BYTES && (x->until != 0 || q->n < q->max);
	if (q->is_complete && (q->with == NULL || !can_skip(e->xml, mk_jid_full(q->with))) &&
	    !is_of_left_group(x, e))
		x->bytes += result_make(q, x->request, e);
	/* Of rows that may be none of the results, one more result tells that there is more. */
	if (q->n > q->max || (x->until != 0 && mk_now_usec() >= x->until))
		q->is_complete = false;
	return q->is_complete;
}

static enum mk_store_status read_page(struct query *q, struct mk_iq_req *r, struct mk_store *st,
	struct owner o)
{
	struct box_range range = q->range;
	struct window left = q->page;
	struct reading x = { .q = q, .request = r, .st = st };

	if (!is_exact(q) || q->groupchat == 0) {
		x.until = mk_now_usec() + MK_SEARCH_USEC;
		x.known = gap_of(q);
		x.passed.query = x.known.query;
	}
	range.needs_texts = true;
	range.expected = q->max + 1;
	q->is_complete = true;
	enum mk_store_status s = window_each(st, o, q->moves, &range, left, read_entry, &x);
	if (x.is_at_gap) {
		*(range.backward ? &left.before : &left.after) = position_of(q->moves, x.known.last);
		s = window_each(st, o, q->moves, &range, left, read_entry, &x);
	}
	if (x.until != 0 && q->n == 0 && !q->is_complete) {
		gap_note(x.passed);
		q->error = MK_ERR_RESOURCE_CONSTRAINT;
	}
	if (q->n > q->max)
		mk_stanza_unref(&q->result[--q->n]);
	if (range.backward)
		turn_around(q);
	id_set_clear(&x.rooms);
	id_set_clear(&x.left);
	return x.has_failed ? MK_STORE_RETRY : s;
}

/* Sets q->count; above COUNT_MAX: there are more than that. */
static enum mk_store_status count_results(struct query *q, struct mk_store *st, struct owner o)
{
	struct box_range r = window_range(&q->set, &q->range);
	enum mk_store_status s = count_set(st, o, &r, &q->count);

	return s == MK_STORE_OK && q->count <= COUNT_MAX
		? window_recount(st, o, q->moves, &q->range, &q->set, &q->count) : s;
}

struct skipping { struct query *q; int64_t left; };

static bool skip_entry(void *arg, const struct entry *e)
{
	struct skipping *x = arg;

	x->q->page.after = position_of(x->q->moves, e->id);
	return --x->left > 0;
}

/* Skips the results before q->start (XEP-0059 2.6). */
static enum mk_store_status skip(struct query *q, struct mk_store *st, struct owner o)
{
	enum mk_store_status s = count_results(q, st, o);
	struct skipping x = { q, q->start };

	if (s != MK_STORE_OK)
		return s;
	q->has_count = q->count <= COUNT_MAX;
	if (!q->has_count && x.left > COUNT_MAX) {
		q->error = MK_ERR_FEATURE_NOT_IMPLEMENTED;
		return s;
	}
	s = window_each(st, o, q->moves, &q->range, q->page, skip_entry, &x);
	if (x.left > 0)
		q->page.after.base = INT64_MAX;        /* there are not so many         */
	return s;
}

/* What <set/> tells of the page: <count/> and 'index' where they are cheap. */
static enum mk_store_status place(struct query *q, struct mk_store *st, struct owner o)
{
	enum mk_store_status s = MK_STORE_OK;
	int64_t end[2], index[2];
	struct box_range set = window_range(&q->set, &q->range);
	uint64_t n;

	if (q->ids != NULL || q->is_simple)
		return s;
	if (q->is_complete && (q->is_first || q->is_last)) {
		q->has_count = true;
		q->count = q->n;
		q->index = 0;
	} else if (can_count(q)) {
		s = count_results(q, st, o);
		q->has_count = s == MK_STORE_OK && q->count <= COUNT_MAX;
	}
	if (s != MK_STORE_OK || q->n == 0)
		return s;
	end[0] = q->result_id[0];
	end[1] = q->result_id[q->n - 1];
	if (q->index < 0 && q->is_first)
		q->index = 0;
	else if (q->index < 0 && q->start >= 0)
		q->index = q->start;
	else if (q->index < 0 && q->is_last && q->has_count && q->mark == box_mark(o))
		q->index = (int64_t)q->count - q->n;   /* nothing came behind the page  */
	else if (q->index < 0 && q->edge != 0 && can_count(q) && q->moves->n == 0 &&
	         count_index(o, &set, q->edge, &index[0]))
		q->index = q->range.backward ? index[0] - q->n : index[0] + 1;
	if (q->index < 0 && q->has_count) {
		struct window earlier = q->set;
		window_before(&earlier, q->moves, end[0]);
		struct box_range r = window_range(&earlier, &q->range);
		s = count_range(st, o, &r, &n);
		if (s == MK_STORE_OK)
			s = window_recount(st, o, q->moves, &q->range, &earlier, &n);
		if (s == MK_STORE_OK)
			q->index = (int64_t)n;
	}
	/* One that came between the two is counted with them. */
	if (q->has_count && q->index >= 0 && q->count < (uint64_t)q->index + q->n)
		q->count = (uint64_t)q->index + q->n;
	index[0] = q->index;
	index[1] = q->index + q->n - 1;
	if (q->index >= 0 && can_count(q) && q->moves->n == 0)
		count_note(o, &set, end, index);
	return s;
}

static void results_clear(struct query *q)
{
	for (uint32_t k = 0; k < q->n; k++)
		mk_stanza_unref(&q->result[k]);
	q->n = 0;
}

static void windows_make(struct query *q, const struct mk_jid *reader, struct owner o)
{
	q->set = q->page = WINDOW_ALL;
	for (uint32_t k = 0; k < q->known_n; k++) {
		if (q->is_after[k])
			window_after(&q->page, q->moves, o, reader, q->known[k]);
		else
			window_before(&q->page, q->moves, q->known[k]);
		if (k < q->form_n)
			q->set = q->page;
	}
}

/* Reads the answer with these moves, in the place of an earlier one. arg: the request. */
static enum mk_store_status read_answer(struct mk_store *st, struct moves *moves, void *arg)
{
	struct mk_iq_req *r = arg;
	struct query *q = *mk_iq_data(r);
	struct owner o = owner_of(q->owner);
	enum mk_store_status s = MK_STORE_OK;

	results_clear(q);
	q->moves = mk_arena_alloc(mk_store_arena(st), sizeof *moves);
	*q->moves = *moves;
	q->mark = box_mark(o);
	q->index = -1;
	q->has_count = false;
	windows_make(q, mk_iq_from(r), o);
	if (q->is_count && can_count(q)) {
		struct box_range set = window_range(&q->set, &q->range);
		s = box_count(st, o, &set, &q->count);
		if (s == MK_STORE_OK)
			s = window_recount(st, o, q->moves, &q->range, &q->set, &q->count);
		q->has_count = true;
	} else if (q->start > 0 && !can_count(q)) {
		q->error = MK_ERR_FEATURE_NOT_IMPLEMENTED;
	} else {
		if (q->start > 0)
			s = skip(q, st, o);
		if (s == MK_STORE_OK && q->error == 0)
			s = q->ids != NULL ? read_these(q, r, st, o) : read_page(q, r, st, o);
		if (s == MK_STORE_OK && q->error == 0)
			s = place(q, st, o);
	}
	return s;
}

/* In a cluster: reads the answer again if a moved row concerns it. Most answers have none. */
static enum mk_store_status follow_moves(struct query *q, struct mk_iq_req *r, struct mk_store *st,
	struct owner o)
{
	struct box_range read = window_range(&q->page, &q->range);
	bool is_cut = q->n != 0 && !q->is_complete && q->ids == NULL;
	int64_t low = q->start > 0 ? q->range.after : read.after, lowest = low, high = read.before;
	struct moves moves;
	enum mk_store_status s;

	/* Moves only change the order, so they add nothing to an empty set. */
	if (q->n == 0 && q->is_complete && q->known_n == 0 && q->start <= 0)
		return MK_STORE_OK;
	if (is_cut && q->range.backward)
		low = q->result_id[0];
	else if (is_cut)
		high = q->result_id[q->n - 1];
	for (uint32_t k = 0; k < q->known_n; k++) {
		low = q->known[k] < low ? q->known[k] : low;
		high = q->known[k] > high ? q->known[k] : high;
	}
	s = moves_read(st, o, low, &moves);
	if (s == MK_STORE_OK && moves_touch(&moves, low, high))
		s = moves_with(st, o, low < lowest ? low : lowest, read_answer, r);
	for (uint32_t k = 0; s == MK_STORE_OK && k < q->n; k++)
		moves_note_served(q->moves, o, mk_iq_from(r), q->result_id[k]);
	if (s == MK_STORE_OK && q->n != 0)
		late_note_read(o, position_of(q->moves, q->result_id[q->n - 1]).base);
	return s;
}

/* Dino names a message both by its id and by its time, which it keeps in whole seconds. A client that means
 * the exact time continues only from results, and those are not later than `end`. */
static void extend_end(struct query *q)
{
	const int64_t next_second = mk_uid_since(q->end_second_ms + 1000);

	for (uint32_t k = 0; k < q->known_n; k++)
		if (!q->is_after[k] && q->known[k] >= q->range.before && q->known[k] < next_second)
			q->range.before = next_second;
}

/* Our ids for those that the request names. asked: the range without them. */
static enum mk_store_status names_apply(struct query *q, const struct box_range *asked, uint32_t ids_n)
{
	const struct named *from = &q->names[NAME_FROM], *to = &q->names[NAME_TO];

	for (uint32_t k = 0; k < NAME_IDS + ids_n; k++)
		if (q->names[k].text.n != 0 && q->names[k].id == 0)
			return MK_STORE_NOTFOUND;
	for (uint32_t k = 0; k < q->known_n; k++)
		q->known[k] = q->names[k].id;
	for (q->ids_n = 0; q->ids_n < ids_n; q->ids_n++)
		q->ids[q->ids_n] = q->names[NAME_IDS + q->ids_n].id;
	if (q->known_n > q->form_n)
		q->edge = q->known[q->known_n - 1];
	q->range = *asked;
	if (q->end_second_ms != 0)
		extend_end(q);
	/* The message itself belongs to it, if it is still there. */
	if (from->id != 0)
		after(q, from->id - 1);
	if (to->id != 0 && to->id < INT64_MAX)
		before(q, to->id + 1);
	return MK_STORE_OK;
}

/* Ids of another server are looked for if they differ from ours in form, or else after a failure. */
static enum mk_store_status read_named(struct query *q, struct mk_iq_req *r, struct mk_store *st,
	struct owner o)
{
	const struct box_range asked = q->range;
	const uint32_t ids_n = q->ids_n;

	for (bool looks = q->has_old_ids; ; looks = true) {
		enum mk_store_status s = looks ? old_ids_find(st, o, q->names, NAME_IDS + ids_n)
			: MK_STORE_OK;

		if (s == MK_STORE_OK)
			s = names_apply(q, &asked, ids_n);
		if (s == MK_STORE_OK)
			s = read_known(q, st, o, looks && !q->has_old_ids);
		if (s == MK_STORE_OK)
			s = read_answer(st, &(struct moves){ 0 }, r);
		if (s != MK_STORE_NOTFOUND || looks)
			return s;
	}
}

static int job(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct query *q = *mk_iq_data(r);
	struct owner o = owner_of(q->owner);
	enum mk_store_status s;

	(void)i;
	q->result = mk_arena_alloc(mk_iq_arena(r), (q->max + 1) * sizeof *q->result);
	q->result_id = mk_arena_alloc(mk_iq_arena(r), (q->max + 1) * sizeof *q->result_id);
	q->result_old = mk_arena_alloc(mk_iq_arena(r), (q->max + 1) * sizeof *q->result_old);
	s = read_named(q, r, st, o);
	if (s == MK_STORE_OK && q->error == 0 && is_clustered)
		s = follow_moves(q, r, st, o);
	if (s == MK_STORE_OK)
		prefs_preload_read(&q->prefs, st, q->owner);
	if (s == MK_STORE_INVALID && q->range.search != NULL)
		q->error = MK_ERR_BAD_REQUEST;         /* no word in it                 */
	else if (s != MK_STORE_OK)
		q->error = mk_store_error(s);
	return s == MK_STORE_OK || q->error == MK_ERR_BAD_REQUEST ||
	       q->error == MK_ERR_ITEM_NOT_FOUND ? 0 : -MK_EIO;
}

/* ---- the answer ----------------------------------------------------------------------- */

/* The slot of a session: its queries that run or wait. */
struct asker {
	uint32_t running;
	bool reads_one_page;
	size_t waiting_bytes;
	struct mk_list waiting;        /* valid unless waiting_bytes is 0       */
	struct mk_timer *timer;
};
static uint32_t asker_slot;

static void refuse_waiting(void *asker);

/* Answers that are still to come would be lost on the way. */
static int asker_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	const struct asker *k = data;

	(void)i;
	(void)e;
	(void)s;
	(void)p;
	return k->running != 0 || k->waiting_bytes != 0 ? -MK_EAGAIN : 0;
}

static int asker_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	(void)i;
	(void)e;
	(void)s;
	(void)data;
	(void)u;
	(void)version;
	return 0;
}

int query_load(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct asker), .name = "asker", .version = 1, .pack = asker_pack,
		.unpack = asker_unpack, .fini = refuse_waiting };

	return mk_slot_register(m, &slot, &asker_slot);
}

void query_expect_one_page(struct mk_session *s)
{
	((struct asker *)mk_session_slot(s, asker_slot))->reads_one_page = true;
}

static int64_t default_page(const struct mam_conf *c, const struct mk_session *s)
{
	const struct asker *k = s != NULL ? mk_session_slot_peek(s, asker_slot) : NULL;

	return k != NULL && k->reads_one_page ? c->max_page : c->page;
}

static void send_results(struct query *q)
{
	for (uint32_t k = 0; k < q->n; k++) {
		struct mk_stanza **s = &q->result[q->is_flipped ? q->n - 1 - k : k];
		if (q->session == NULL) {
			mk_send(s);
			continue;
		}
		if (mk_session_is_open(q->session))
			mk_session_send(q->session, *s);
		mk_stanza_unref(s);
	}
}

/* The id of a result at an end of the page. */
static struct mk_str end_id(const struct query *q, uint32_t k, struct mk_arena *a)
{
	if (q->result_old[k] == NULL)
		return mk_strz(mk_arena_printf(a, "%lld", (long long)q->result_id[k]));
	old_id_served(owner_of(q->owner), q->result_old[k], q->result_id[k]);
	return mk_strz(q->result_old[k]);
}

static struct mk_elem *fin_make(const struct query *q, struct mk_arena *a)
{
	struct mk_elem *fin = mk_elem_new(a, "fin", q->xmlns);
	struct mk_str first = MK_STR_NONE, last = MK_STR_NONE;

	if (q->is_complete)
		mk_elem_set(fin, "complete", "true");
	if (q->n != 0) {
		first = end_id(q, 0, a);
		last = end_id(q, q->n - 1, a);
	}
	if (q->hides_count)
		mk_rsm_write(fin, first, last, -1, -1);
	else
		mk_rsm_write(fin, first, last, q->index, q->has_count ? (int64_t)q->count : -1);
	return fin;
}

static void query_end(struct query *q)
{
	results_clear(q);
	prefs_preload_end(&q->prefs, q->session);
	mk_jid_unref(&q->owner);
	if (q->with != NULL)
		mk_jid_unref((struct mk_jid **)&q->with);
	mk_session_unref(&q->session);
}

static void refuse(struct mk_iq_req *r, uint16_t error)
{
	query_end(*mk_iq_data(r));
	mk_iq_error(r, error, NULL);
}

static void answer(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	struct query *q = *mk_iq_data(r);
	struct mk_elem *fin;

	if (err == 0 && q->error == 0) {
		/* A room's: ours may have stopped meanwhile. */
		if (i == q->inst)
			mk_metric_add(i, RESULTS, q->n);
		fin = fin_make(q, mk_iq_arena(r));
		send_results(q);
		query_end(q);
		mk_iq_result(r, fin);
		return;
	}
	bool blames_id = q->error == MK_ERR_ITEM_NOT_FOUND && q->emulates;
	uint16_t error = blames_id && q->has_odd_id ? MK_ERR_NOT_ACCEPTABLE : q->error;
	query_end(q);
	if (err == 0 && error == MK_ERR_RESOURCE_CONSTRAINT)
		mk_iq_error(r, error, "The search has found nothing yet. Repeat the query to continue it.");
	else if (err == 0)
		mk_iq_error(r, error, blames_id ? "The query names an id that this archive lacks." : NULL);
}

/* ---- a session's queue ------------------------------------------------------------------ */

static struct mk_iq_req *take_waiting(struct asker *k)
{
	const struct query *q = MK_CONTAINER(k->waiting.next, struct query, node);

	mk_list_remove(k->waiting.next);
	k->waiting_bytes -= q->bytes;
	return q->request;
}

static void refuse_waiting(void *asker)
{
	struct asker *k = asker;

	mk_timer_stop(&k->timer);
	while (k->waiting_bytes != 0)
		refuse(take_waiting(k), MK_ERR_RESOURCE_CONSTRAINT);
}

static bool may_start(const struct asker *k, const struct mk_session *s)
{
	return k->running < OPEN_MAX && mk_session_backlog_own(s) <= UNSENT_MAX;
}

static void done(struct mk_inst *i, struct mk_iq_req *r, int err);
static void poll_client(struct mk_inst *i, void *session);

/* While a query runs, its end starts the next one. */
static void poll_if_idle(struct mk_inst *i, struct asker *k, struct mk_session *s)
{
	if (k->waiting_bytes != 0 && k->running == 0 && k->timer == NULL)
		k->timer = mk_timer_start(i, POLL_MS, poll_client, s);
}

/* The slot is gone after the session's end, and after a restart of the plugin. */
static void start_waiting(struct mk_inst *i, struct mk_session *s)
{
	struct asker *k;

	while ((k = mk_session_slot_peek(s, asker_slot)) != NULL && k->waiting_bytes != 0) {
		if (!may_start(k, s)) {
			poll_if_idle(i, k, s);
			return;
		}
		k->running++;
		mk_iq_job_then(take_waiting(k), job, done);
	}
}

static void poll_client(struct mk_inst *i, void *session)
{
	struct mk_session *s = mk_session_ref(session);
	struct asker *k = mk_session_slot(s, asker_slot);

	k->timer = NULL;
	start_waiting(i, s);
	mk_session_unref(&s);
}

static void done(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	const struct query *q = *mk_iq_data(r);
	struct mk_session *s = q->session != NULL ? mk_session_ref(q->session) : NULL;

	answer(i, r, err);
	if (s == NULL)
		return;
	struct asker *k = mk_session_slot_peek(s, asker_slot);

	if (k != NULL)
		k->running -= k->running > 0;
	/* With this error, done is called from within mk_iq_job_then. */
	if (err != -MK_ECLOSED)
		start_waiting(i, s);
	mk_session_unref(&s);
}

/* After some days away, Conversations asks for all its chats at once, and repeats no refused query. */
static enum mk_verdict start_or_wait(struct mk_inst *i, struct mk_iq_req *r)
{
	struct query *q = *mk_iq_data(r);
	struct asker *k = mk_session_slot(q->session, asker_slot);

	if (k->waiting_bytes == 0 && may_start(k, q->session)) {
		k->running++;
		return mk_iq_job_then(r, job, done);
	}
	if (k->waiting_bytes == 0)
		mk_list_init(&k->waiting);
	q->request = r;
	q->bytes = mk_stanza_bytes(mk_iq_stanza(r)) + sizeof *q;
	k->waiting_bytes += q->bytes;
	mk_list_push(&k->waiting, &q->node);
	poll_if_idle(i, k, q->session);
	return MK_DONE;
}

/* ---- what can be asked ------------------------------------------------------------------ */

/* 4.1.6 */
static void answer_form(struct mk_iq_req *r, bool has_search)
{
	const char *xmlns = mk_elem_xmlns(mk_iq_payload(r));
	struct mk_elem *query = mk_elem_new(mk_iq_arena(r), "query", xmlns);
	struct mk_elem *x = mk_form_add(query, "form", xmlns), *ids, *validate;
	static const char *const texts[] = { "start", "end", "before-id", "after-id" };

	mk_form_add_field(x, "with", "jid-single", NULL, NULL);
	for (size_t k = 0; k < sizeof texts / sizeof *texts; k++)
		mk_form_add_field(x, texts[k], "text-single", NULL, NULL);
	ids = mk_form_add_field(x, "ids", "list-multi", NULL, NULL);
	validate = mk_elem_add(ids, "validate", "http://jabber.org/protocol/xdata-validate");
	mk_elem_set(validate, "datatype", "xs:string");
	mk_elem_add(validate, "open", NULL);
	mk_form_add_field(x, "include-groupchat", "boolean", NULL, NULL);
	if (has_search) {
		mk_form_add_field(x, VAR_FULLTEXT, "text-single", NULL, NULL);
		mk_form_add_field(x, "withtext", "text-single", NULL, NULL);   /* ejabberd's name */
	}
	mk_iq_result(r, query);
}

/* 5 */
enum mk_store_status ends_read(struct mk_store *st, struct owner o, struct ends *out)
{
	struct box_range range = { .after = INT64_MIN, .before = INT64_MAX, .limit = 1 };
	struct box_page page;
	struct entry end[2];

	memset(out, 0, sizeof *out);
	for (int k = 0; k < 2; k++) {
		range.backward = k == 1;
		box_ahead(st, o, &range, false);
	}
	if (is_clustered)
		moved_ends_ahead(st, o);
	for (int k = 0; k < 2; k++) {
		range.backward = k == 1;
		enum mk_store_status s = box_rows(st, o, &range, &page);
		if (s != MK_STORE_OK || page.n == 0)
			return s;
		out->id[k] = page.e[0].id;
		end[k] = page.e[0];
	}
	enum mk_store_status s = is_clustered ? moved_ends(st, o, out) : MK_STORE_OK;
	for (int k = 0; k < 2; k++) {
		const char *old = NULL;
		if (end[k].id == out->id[k] && (end[k].flags & BOX_OLD_ID))
			entry_read(mk_store_arena(st), o, &end[k], &old);
		if (old != NULL)
			snprintf(out->old[k], sizeof out->old[k], "%s", old);
	}
	return s;
}

void ends_tell(const struct ends *ends, struct mk_elem *metadata)
{
	char stamp[32];

	for (int k = 0; k < 2 && ends->id[1] != 0; k++) {
		struct mk_elem *end = mk_elem_add(metadata, k == 0 ? "start" : "end", NULL);
		if (*ends->old[k] != '\0')
			mk_elem_set(end, "id", ends->old[k]);
		else
			mk_elem_setf(end, "id", "%lld", (long long)ends->id[k]);
		mk_time_format(stamp, mk_uid_time(ends->id[k]));
		mk_elem_set(end, "timestamp", stamp);
	}
}

static int metadata_job(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct query *q = *mk_iq_data(r);
	struct mk_elem *metadata = mk_elem_new(mk_iq_arena(r), "metadata", NS_MAM);
	struct ends ends;

	(void)i;
	if (ends_read(st, owner_of(q->owner), &ends) != MK_STORE_OK)
		return -MK_EIO;
	ends_tell(&ends, metadata);
	for (struct mk_elem *e = mk_elem_first(metadata); q->emulates && e != NULL; e = mk_elem_next(e))
		set_microseconds(e, "timestamp", mk_uid_time(ends.id[mk_elem_is(e, "end", NULL)]));
	mk_iq_result(r, metadata);
	return 0;
}

static void metadata_done(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	(void)i;
	(void)err;
	query_end(*mk_iq_data(r));
}

/* Whether this session may have one more query. */
static bool enter(struct query *q, struct mk_session *s)
{
	if (s == NULL)
		return true;
	const struct asker *k = mk_session_slot_peek(s, asker_slot);

	q->session = mk_session_ref(s);
	return mk_session_is_open(s) && (k == NULL || k->waiting_bytes <= QUEUE_BYTES);
}

enum mk_verdict svc_query(struct mk_inst *i, struct mk_iq_req *r, const struct mk_archive_query *want)
{
	const struct mam_conf *c = mk_inst_conf(i);
	const struct mk_elem *payload = mk_iq_payload(r);
	struct mk_arena *a = mk_iq_arena(r);
	struct query *q;
	uint16_t error;

	if (mk_elem_is(payload, "query", NULL) && !mk_iq_is_set(r)) {
		answer_form(r, c->search);
		return MK_DONE;
	}
	if (!mk_elem_is(payload, "query", NULL) &&
	    (!mk_elem_is(payload, "metadata", NULL) || mk_iq_is_set(r))) {
		mk_iq_error(r, MK_ERR_FEATURE_NOT_IMPLEMENTED, NULL);
		return MK_DONE;
	}
	q = mk_arena_alloc(a, sizeof *q);
	*mk_iq_data(r) = q;
	q->inst = i;
	q->emulates = mk_workaround(i, &wa_results);
	q->owner = mk_jid_to_bare(want->owner);
	q->xmlns = mk_elem_xmlns(payload);
	q->queryid = mk_elem_attr(payload, "queryid");
	q->range = (struct box_range){ .after = INT64_MIN, .before = INT64_MAX };
	q->groupchat = -1;
	q->has_groupchat = c->groupchat;
	q->start = q->index = -1;
	q->max = (uint32_t)default_page(c, mk_iq_session(r));
	q->view = want->view;
	q->view_arg = want->arg;
	if (mk_elem_is(payload, "metadata", NULL))
		return mk_iq_job_then(r, metadata_job, metadata_done);
	q->names = mk_arena_alloc(a, NAME_IDS * sizeof *q->names);
	q->is_flipped = mk_elem_child(payload, "flip-page", q->xmlns) != NULL;
	error = read_form(q, payload, a, c->search);
	q->hides_count = !c->counts || (q->emulates && q->is_simple);
	q->is_simple |= q->hides_count;
	if (error == 0 && q->ids != NULL && q->range.search != NULL)
		error = MK_ERR_FEATURE_NOT_IMPLEMENTED;
	if (error == 0)
		error = read_set(q, payload, c->max_page);
	if (error == 0 && want->hides_with && q->range.with.n != 0)
		error = MK_ERR_FORBIDDEN;
	if (error == 0 && !enter(q, mk_iq_session(r)))
		error = MK_ERR_RESOURCE_CONSTRAINT;
	if (error != 0) {
		if (error == MK_ERR_RESOURCE_CONSTRAINT || error == MK_ERR_POLICY_VIOLATION)
			mk_metric_add(i, REFUSED, 1);
		refuse(r, error);
		return MK_DONE;
	}
	if (c->preferences && q->session != NULL && mk_jid_bare_eq(q->owner, mk_session_jid(q->session)))
		prefs_preload_begin(i, &q->prefs, q->session);
	mk_metric_add(i, QUERIES, 1);
	return q->session != NULL ? start_or_wait(i, r) : mk_iq_job_then(r, job, done);
}

enum mk_verdict on_query(struct mk_inst *i, struct mk_iq_req *r)
{
	struct mk_archive_query q = { .size = sizeof q, .owner = mk_iq_to(r) };

	/* Nobody learns by it who exists. */
	if (!mk_jid_bare_eq(mk_iq_from(r), mk_iq_to(r))) {
		mk_iq_error(r, MK_ERR_FORBIDDEN, NULL);
		return MK_DONE;
	}
	return svc_query(i, r, &q);
}
