/*
 * inbox/query.c - <inbox/>: the list of conversations
 *
 * A request is read on the worker; then a job merges the deltas and reads a part of the list, and
 * the worker sends it. The next part follows when the client has taken this one, so that a list may
 * be of any length. Only a page that ends at a given conversation (<before/>) is read backwards, as
 * one part. What lives from one part to the next is in the request's arena.
 */
#include "inbox.h"
#include "../lib/text/encode.h"
#include "../lib/text/text.h"
#include "workarounds.h"

#include <meerkat/cursor.h>

#define PART       50                  /* rows read at once                     */
#define BACK_MAX   250                 /* of a page that is read backwards      */
#define OPEN_MAX   10                  /* lists under way of one session        */
#define UNSENT_MAX (64u << 10)         /* then the next part follows            */
#define LOOK_MS    50                  /* whether it has come to that           */

struct moment { int64_t ms, usec; };
struct query {
	struct mk_iq_req *request;
	const struct mk_jid *account;  /* borrowed of the request               */
	struct mk_session *session;    /* the same; or NULL                     */
	const char *queryid;
	struct range range;            /* what is still to be read              */
	struct moment start, end;      /* of the form                           */
	bool is_ascending;             /* as the user wants the list            */
	struct mk_str edge;            /* the conversation at after or before, whose id may be another */
	int64_t edge_ms;
	bool is_settled;
	bool compares_usec;            /* inbox.microseconds                    */
	bool names_field;              /* inbox.form-errors                     */
	uint32_t left;                 /* results that may still come           */
	/* the job's */
	struct mk_stanza *result[BACK_MAX];
	uint32_t n;
	bool more;
	/* of all parts */
	const char *first, *last;
	int64_t count, unread, active;
};

struct asker { uint32_t open; };       /* slot of a session                     */
static uint32_t asker_slot;

/* ---- the request ------------------------------------------------------------------------ */

bool list_has(const struct mk_conf_list *l, const char *word)
{
	return text_is_among(word, l->v, l->n);
}

bool box_ok(const struct inbox_conf *c, struct mk_str box)
{
	for (uint32_t k = 0; k < c->boxes.n; k++)
		if (mk_str_eqz(box, c->boxes.v[k]))
			return true;
	return mk_str_eqz(box, "inbox") || mk_str_eqz(box, "archive") || mk_str_eqz(box, "bin");
}

void boxes_field(struct mk_elem *x, const struct inbox_conf *c)
{
	static const char *const names[] = { "all", "inbox", "archive", "bin" };
	struct mk_elem *f = mk_form_add_field(x, "box", "list-single", NULL, "all");

	for (size_t k = 0; k < sizeof names / sizeof *names; k++)
		mk_form_add_option(f, names[k], names[k]);
	for (uint32_t k = 0; k < c->boxes.n; k++)
		mk_form_add_option(f, c->boxes.v[k], c->boxes.v[k]);
}

static void answer_form(struct mk_inst *i, struct mk_iq_req *r)
{
	struct mk_elem *e = mk_elem_new(mk_iq_arena(r), mk_elem_name(mk_iq_payload(r)), NS_INBOX);
	struct mk_elem *x = mk_form_add(e, "form", NS_INBOX), *order;

	mk_form_add_field(x, "start", "text-single", NULL, NULL);
	mk_form_add_field(x, "end", "text-single", NULL, NULL);
	mk_form_add_field(x, "hidden_read", "text-single", NULL, "false");
	order = mk_form_add_field(x, "order", "list-single", NULL, "desc");
	mk_form_add_option(order, "Oldest first", "asc");
	mk_form_add_option(order, "Newest first", "desc");
	boxes_field(x, mk_inst_conf(i));
	mk_form_add_field(x, "archive", "boolean", NULL, "false");
	mk_iq_result(r, e);
}

/* The fourth to sixth decimal of a valid time, or dflt if it has none of them. */
static int64_t usec_of(struct mk_str time, int64_t dflt)
{
	const char *dot = memchr(time.p, '.', time.n), *end = time.p + time.n;
	const char *first = dot != NULL ? dot + 1 : end, *p = first;
	int64_t usec = 0;

	for (int k = 0; k < 6; k++)
		usec = 10 * usec + (p < end && *p >= '0' && *p <= '9' ? *p++ - '0' : 0);
	return p - first > 3 ? usec % 1000 : dflt;
}

/* Reads a field other than FORM_TYPE. False if its value is invalid. */
static bool read_field(struct query *q, const struct inbox_conf *c, const char *var,
	struct mk_str value, struct mk_arena *a, bool *is_known)
{
	int64_t ms;
	bool flag;

	*is_known = true;
	if (mk_streq(var, "start") || mk_streq(var, "end")) {
		if (mk_time_parse(value, &ms) < 0)
			return false;
		if (mk_streq(var, "start")) {
			q->range.after = mk_uid_since(ms) - 1;
			q->start = (struct moment){ ms, usec_of(value, 0) };
		} else {
			q->range.before = mk_uid_since(ms + 1);
			q->end = (struct moment){ ms, usec_of(value, 999) };
		}
		return true;
	}
	if (mk_streq(var, "order")) {
		q->is_ascending = mk_str_eqz(value, "asc");
		return q->is_ascending || mk_str_eqz(value, "desc");
	}
	if (mk_streq(var, "hidden_read"))
		return mk_form_bool(value, &q->range.is_unread) == 0;
	if (mk_streq(var, "archive")) {
		if (mk_form_bool(value, &flag) < 0)
			return false;
		if (q->range.box == NULL)      /* the field box takes precedence */
			q->range.box = flag ? "archive" : "inbox";
		return true;
	}
	if (mk_streq(var, "box")) {
		q->range.box = mk_arena_strndup(a, value.p, value.n);
		return box_ok(c, value) || mk_str_eqz(value, "all");
	}
	*is_known = false;
	return false;
}

/* Returns NULL, or an error text. Of several bad fields, it names the alphabetically first. */
static const char *read_form(struct query *q, const struct inbox_conf *c,
	const struct mk_elem *payload, struct mk_arena *a)
{
	const struct mk_elem *x = mk_form_find(payload, NULL);
	const char *worst = NULL, *text = NULL;

	for (struct mk_elem *f = x != NULL ? mk_elem_first(x) : NULL; f != NULL; f = mk_elem_next(f)) {
		const char *var = mk_elem_attr(f, "var");
		struct mk_str value = mk_elem_child_text(f, "value", MK_NS_FORM);
		bool is_known;

		if (!mk_elem_is(f, "field", MK_NS_FORM) || var == NULL || mk_streq(var, "FORM_TYPE") ||
		    read_field(q, c, var, value, a, &is_known) ||
		    (worst != NULL && strcmp(worst, var) <= 0))
			continue;
		worst = var;
		text = mk_arena_printf(a, is_known ? "The field '%s' can't have the value '%.*s'" :
			"The form has no field '%s' (its value was '%.*s')", var, (int)value.n, value.p);
		if (q->names_field)
			text = mk_arena_printf(a, "%s (field=%s, value=%.*s)", text, var, (int)value.n,
				value.p);
	}
	return text;
}

/* "MICROSECONDS/BASE64 OF THE ADDRESS" */
static const char *place_name(const struct entry *e, struct mk_arena *a)
{
	const char *base64 = base64_str(a, e->with.p, e->with.n).p;

	return mk_arena_printf(a, "%lld/%s", (long long)mk_uid_time(e->id) * 1000 + e->usec, base64);
}

static bool place_read(struct query *q, struct mk_str id, struct mk_arena *a)
{
	const char *slash = memchr(id.p, '/', id.n);
	struct mk_str number = { id.p, slash != NULL ? (size_t)(slash - id.p) : 0 };
	char *with;
	int64_t us;
	int n;

	if (slash == NULL || mk_parse_int(number, 0, INT64_MAX, &us) < 0)
		return false;
	with = mk_arena_alloc(a, id.n + 4);
	n = mk_base64_decode(with, slash + 1, id.n - number.n - 1);
	if (n < 0)
		return false;
	q->edge = (struct mk_str){ with, (size_t)n };
	q->edge_ms = us / 1000;
	return true;
}

/* Removes the bound at the list's start (is_first) or end. */
static void open_end(struct query *q, bool is_first)
{
	if (is_first == q->is_ascending)
		q->range.after = INT64_MIN;
	else
		q->range.before = INT64_MAX;
}

/* An empty <after/> counts too: it means the start of the list. */
static bool has_after(const struct mk_elem *payload)
{
	const struct mk_elem *set = mk_elem_child(payload, "set", NULL);

	return set != NULL && mk_elem_child(set, "after", NULL) != NULL;
}

static uint16_t read_set(struct query *q, const struct inbox_conf *c, const struct mk_elem *payload,
	struct mk_arena *a, const char **text)
{
	struct mk_rsm rsm = { .size = sizeof rsm };

	*text = "bad-request";
	if (mk_rsm_read(payload, &rsm) != 0)
		return MK_ERR_BAD_REQUEST;
	if (rsm.index >= 0) {
		*text = "Conversations can't be paged by index";
		return MK_ERR_FEATURE_NOT_IMPLEMENTED;
	}
	q->left = c->max_results != 0 ? (uint32_t)c->max_results : UINT32_MAX;
	if (rsm.max >= 0 && rsm.max < q->left)
		q->left = (uint32_t)rsm.max;
	/* The list is read from its beginning, or, up to <before/>, backwards. */
	q->range.backward = q->is_ascending == rsm.backward;
	if (rsm.backward) {
		open_end(q, false);
		if (q->left > BACK_MAX)
			q->left = BACK_MAX;
	} else if (rsm.is_given && has_after(payload)) {
		open_end(q, true);
	}
	if (rsm.after.n != 0 || rsm.before.n != 0)
		return place_read(q, rsm.backward ? rsm.before : rsm.after, a) ? 0 : MK_ERR_BAD_REQUEST;
	return 0;
}

/* ---- the job ---------------------------------------------------------------------------- */

void message_add(struct mk_elem *parent, const struct entry *e)
{
	struct mk_elem *forwarded = mk_elem_add(parent, "forwarded", NS_FORWARD);
	int64_t ms = mk_uid_time(e->id);
	struct mk_elem *delay = mk_delay_add(forwarded, MK_STR_NONE, ms), *message;
	struct mk_arena *a = mk_arena_new();

	if (e->usec != 0)
		mk_elem_setf(delay, "stamp", "%.19s.%03d%03dZ", mk_elem_attr(delay, "stamp"),
			(int)(ms % 1000), (int)e->usec);
	if (mk_elem_read(a, e->message, &message) == 0) {
		earlier_ids_remove(message);
		mk_elem_add_copy(forwarded, message);
	}
	mk_arena_free(&a);
}

static struct mk_stanza *result_make(struct query *q, const struct entry *e)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, q->account, mk_iq_from(q->request));
	struct mk_elem *x = mk_elem_add(mk_stanza_root(s), "result", NS_INBOX);

	mk_stanza_set_id(s, mk_arena_printf(mk_stanza_arena(s), "%lld", (long long)mk_uid()));
	mk_elem_set_int(x, "unread", e->unread);
	if (q->queryid != NULL)
		mk_elem_set(x, "queryid", q->queryid);
	message_add(x, e);
	properties_add(x, e);
	return s;
}

/* Moves a bound of the range past those conversations of its millisecond that the microseconds exclude. */
static enum mk_store_status narrow(struct query *q, struct mk_store *st, bool is_end)
{
	const struct moment *m = is_end ? &q->end : &q->start;
	int64_t *bound = is_end ? &q->range.before : &q->range.after;
	const struct range r = { .after = mk_uid_since(m->ms) - 1, .before = mk_uid_since(m->ms + 1),
		.box = q->range.box, .backward = is_end, .is_whole = true, .limit = BACK_MAX };
	enum mk_store_status s = MK_STORE_OK;
	struct entry *e = NULL;
	uint32_t n = 0;
	bool more;

	if (q->compares_usec && *bound != INT64_MIN && *bound != INT64_MAX)
		s = entries_read(st, q->account, &r, &e, &n, &more);
	for (uint32_t k = 0; k < n && (is_end ? e[k].usec > m->usec : e[k].usec < m->usec); k++)
		*bound = e[k].id;
	return s;
}

/* Finds where the list continues after the conversation that the client has named, which may have moved. */
static enum mk_store_status find_edge(struct query *q, struct mk_store *st)
{
	struct entry e;
	enum mk_store_status s;
	int64_t id = q->range.backward ? mk_uid_since(q->edge_ms + 1) : mk_uid_since(q->edge_ms) - 1;

	if (q->edge.p == NULL)
		return MK_STORE_OK;
	s = entry_find(st, q->account, q->edge, &e);
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return s;
	if (s == MK_STORE_OK && mk_uid_time(e.id) == q->edge_ms)
		id = e.id;
	if (q->range.backward)
		q->range.before = id;
	else
		q->range.after = id;
	return MK_STORE_OK;
}

/* Before the first part is read. */
static enum mk_store_status prepare(struct mk_inst *i, struct query *q, struct mk_store *st)
{
	enum mk_store_status s = settle_within_limits(i, st, q->account);

	if (s == MK_STORE_OK)
		s = narrow(q, st, false);
	if (s == MK_STORE_OK)
		s = narrow(q, st, true);
	return s == MK_STORE_OK ? find_edge(q, st) : s;
}

static void count(struct query *q, const struct entry *e)
{
	q->count++;
	q->unread += e->unread;
	q->active += e->unread != 0;
}

static int job(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct query *q = *mk_iq_data(r);
	/* Of a page that is read backwards the list's end comes first. */
	bool is_back = q->range.backward == q->is_ascending;
	struct entry *e = NULL;
	uint32_t n = 0;
	enum mk_store_status s = q->is_settled ? MK_STORE_OK : prepare(i, q, st);

	q->is_settled = true;
	q->range.limit = is_back ? BACK_MAX : PART;
	q->range.is_whole = is_back;
	if (q->left < q->range.limit)
		q->range.limit = q->left;
	q->more = false;
	if (s == MK_STORE_OK && q->left != 0)
		s = entries_read(st, q->account, &q->range, &e, &n, &q->more);
	if (s != MK_STORE_OK)
		return -MK_EIO;
	for (uint32_t k = 0; k < n; k++) {
		q->result[is_back ? n - 1 - k : k] = result_make(q, &e[k]);
		count(q, &e[k]);
	}
	if (n != 0) {
		if (q->first == NULL)
			q->first = place_name(&e[is_back ? n - 1 : 0], mk_iq_arena(r));
		q->last = place_name(&e[is_back ? 0 : n - 1], mk_iq_arena(r));
	}
	q->n = n;
	q->left -= n;
	if (n != 0 && q->range.backward)
		q->range.before = e[n - 1].id;
	else if (n != 0)
		q->range.after = e[n - 1].id;
	return 0;
}

/* ---- the answer ------------------------------------------------------------------------- */

static void query_end(struct query *q)
{
	struct asker *a = q->session != NULL ? mk_session_slot_peek(q->session, asker_slot) : NULL;

	if (a != NULL && a->open > 0)
		a->open--;
	for (uint32_t k = 0; k < q->n; k++)
		mk_stanza_unref(&q->result[k]);
	q->n = 0;
}

static void send_results(struct query *q)
{
	for (uint32_t k = 0; k < q->n; k++) {
		if (q->session == NULL) {
			mk_send(&q->result[k]);
			continue;
		}
		if (mk_session_is_open(q->session))
			mk_session_send(q->session, q->result[k]);
		mk_stanza_unref(&q->result[k]);
	}
	q->n = 0;
}

static void number_add(struct mk_elem *e, const char *name, int64_t n)
{
	mk_elem_add_text(e, name, NULL, mk_strz(mk_arena_printf(mk_turn_arena(), "%lld", (long long)n)));
}

static void answer(struct query *q)
{
	struct mk_iq_req *r = q->request;
	struct mk_elem *fin = mk_elem_new(mk_iq_arena(r), "fin", NS_INBOX);

	mk_rsm_write(fin, mk_strz(q->first), mk_strz(q->last), -1, -1);
	number_add(fin, "count", q->count);
	number_add(fin, "unread-messages", q->unread);
	number_add(fin, "active-conversations", q->active);
	query_end(q);
	mk_iq_result(r, fin);
}

static void done(struct mk_inst *i, struct mk_iq_req *r, int err);

/* mk_timer_fn, too: the next part, when the client has taken most of what it got. */
static void go_on(struct mk_inst *i, void *data)
{
	struct query *q = data;

	if (q->session != NULL && mk_session_is_open(q->session) &&
	    mk_session_unsent(q->session) > UNSENT_MAX)
		mk_timer_start(i, LOOK_MS, go_on, q);
	else
		mk_iq_job_then(q->request, job, done);
}

static void done(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	struct query *q = *mk_iq_data(r);
	bool is_back = q->range.backward == q->is_ascending;

	if (err != 0) {
		query_end(q);
		return;
	}
	send_results(q);
	if (q->more && q->left != 0 && !is_back &&
	    (q->session == NULL || mk_session_is_open(q->session)))
		go_on(i, q);
	else
		answer(q);
}

/* A list that is still being sent would be lost in the move to another process. */
static int asker_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *)
{
	return ((const struct asker *)data)->open != 0 ? -MK_EAGAIN : 0;
}

static int asker_unpack(struct mk_inst *, struct mk_entity *, struct mk_session *, void *,
	struct mk_unpack *, uint32_t)
{
	return 0;
}

int query_load(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct asker), .name = "asker", .version = 1,
		.pack = asker_pack, .unpack = asker_unpack };

	return mk_slot_register(m, &slot, &asker_slot);
}

/* Whether this session may have one more list under way. */
static bool enter(struct query *q, struct mk_session *s)
{
	struct asker *a;

	if (s == NULL)
		return true;
	a = mk_session_slot(s, asker_slot);
	if (a->open >= OPEN_MAX)
		return false;
	a->open++;
	q->session = s;
	return true;
}

enum mk_verdict on_query(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct inbox_conf *c = mk_inst_conf(i);
	const struct mk_elem *payload = mk_iq_payload(r);
	const char *text;
	struct query *q;
	uint16_t error;

	if (!mk_iq_is_set(r)) {
		answer_form(i, r);
		return MK_DONE;
	}
	q = mk_arena_alloc(mk_iq_arena(r), sizeof *q);
	*mk_iq_data(r) = q;
	q->request = r;
	q->compares_usec = mk_workaround(i, &wa_microseconds);
	q->names_field = mk_workaround(i, &wa_form_errors);
	q->range = (struct range){ .after = INT64_MIN, .before = INT64_MAX };
	q->queryid = mk_elem_attr(payload, "queryid");
	if (q->queryid == NULL)
		q->queryid = mk_stanza_id(mk_iq_stanza(r));
	text = read_form(q, c, payload, mk_iq_arena(r));
	error = text != NULL ? MK_ERR_BAD_REQUEST : read_set(q, c, payload, mk_iq_arena(r), &text);
	if (error == 0 && !enter(q, mk_iq_session(r))) {
		error = MK_ERR_RESOURCE_CONSTRAINT;
		text = "Too many lists are under way.";
		mk_metric_add(i, REFUSED, 1);
	}
	if (error != 0) {
		mk_iq_error(r, error, text);
		return MK_DONE;
	}
	q->account = mk_iq_to(r);
	mk_metric_add(i, QUERIES, 1);
	return mk_iq_job_then(r, job, done);
}

/* ---- for other plugins ------------------------------------------------------------------ */

int query_each(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account, int64_t before,
	bool only_unread, bool (*fn)(void *arg, const struct mk_inbox_entry *e), void *arg)
{
	struct range r = { .after = INT64_MIN, .before = before != 0 ? before : INT64_MAX,
		.is_unread = only_unread, .backward = true, .limit = PART };
	enum mk_store_status s = settle_within_limits(i, st, account);

	for (bool more = true; s == MK_STORE_OK && more;) {
		MK_SCRATCH(st);
		struct entry *e = NULL;
		uint32_t n = 0;

		s = entries_read(st, account, &r, &e, &n, &more);
		for (; n > 0; n--, e++) {
			struct mk_inbox_entry shown = { sizeof shown, { sizeof shown.state, e->unread,
				e->muted >= mk_wall_ms() ? e->muted : 0, e->id }, e->with,
				.is_archived = mk_str_eqz(e->box, "archive") };
			struct mk_elem *last;

			if (mk_elem_read(mk_store_arena(st), e->message, &last) == 0) {
				earlier_ids_remove(last);
				shown.last = last;
			}
			if (!fn(arg, &shown))
				return 0;
			r.before = e->id;
		}
	}
	return mk_store_code(s);
}
