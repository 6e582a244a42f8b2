/*
 * chat/stream.c - the HTTP side of an event stream
 *
 * A stream lives on the worker of its connection. Callbacks know it by its number, since it may end at any
 * time. Whatever goes wrong after the answer has begun ends the stream, and the client resumes.
 *
 * A cursor is POSITION-TIME. The position is the last entry that the client has of her own archive, or 0. The
 * time is an id too, and stands for the archives of her groups.
 */
#include "events.h"

#include <meerkat/buf.h>
#include <meerkat/map.h>
#include <meerkat/memory.h>
#include <meerkat/region.h>
#include <meerkat/rights.h>
#include <pthread.h>

#include "../lib/json-members/json_members.h"
#include "../lib/json-members/json_parts.h"

#define IDLE_MS 30000
#define WAITING_BYTES (1u << 20) /* of events, held back or unread */
#define RECENT 128               /* entries that are not sent twice */

enum phase { WATCHING, READING, PAGE_UNSENT, LIVE };

struct stream {
	const struct mk_http_stream *callbacks; /* first, for http-api */
	struct mk_map_item item;                /* in `streams`, by number */
	struct mk_list link;                    /* in `here` */
	struct mk_inst *inst;
	const struct mk_http *http;
	struct mk_http_req *req;
	void (*refuse)(const struct mk_http *h, struct mk_http_req *r, const char *code, const char *detail);
	struct mk_jid *user;
	struct mk_timer *idle; /* NULL until the answer has begun */
	int64_t number;
	unsigned worker;
	enum phase phase;
	int64_t position, time; /* the cursor; time is 0 while there is none */
	int64_t watched_since;
	struct mk_list held; /* of struct notice, until the phase is LIVE */
	size_t held_bytes;
	size_t unread_bytes; /* sent since the connection last had none waiting */
	int64_t *recent;     /* RECENT ids, or NULL */
	uint32_t recent_next;
};

struct notice {
	struct mk_list link;
	struct mk_json *json;
	size_t bytes;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_map streams;
static _Thread_local struct mk_list here;

static struct mk_list *streams_here(void)
{
	if (here.next == NULL)
		mk_list_init(&here);
	return &here;
}

/* Under the lock. */
static struct stream *lookup(int64_t number)
{
	const struct mk_str key = { (const char *)&number, sizeof number };

	return MK_MAP_GET(&streams, key, struct stream, item);
}

/* On the stream's worker. NULL: it has ended. */
static struct stream *find(int64_t number)
{
	pthread_mutex_lock(&lock);
	struct stream *s = lookup(number);

	pthread_mutex_unlock(&lock);
	return s;
}

static void notice_free(struct notice *n)
{
	mk_json_free(&n->json);
	mk_free(n);
}

static struct notice *take_held(struct stream *s)
{
	struct mk_list *first = mk_list_pop(&s->held);
	struct notice *n = first != NULL ? MK_CONTAINER(first, struct notice, link) : NULL;

	if (n != NULL) {
		s->held_bytes -= n->bytes;
		mk_memory_charge(s->inst, MK_MEMORY_QUEUES, -(int64_t)n->bytes);
	}
	return n;
}

/* The client learns the reason only if the answer has not begun. */
static void fail(struct stream *s, const char *code, const char *detail)
{
	pthread_mutex_lock(&lock);
	mk_map_remove(&streams, &s->item.node);
	if (streams.count == 0)
		mk_map_fini(&streams);
	pthread_mutex_unlock(&lock);
	mk_list_remove(&s->link);
	for (struct notice *n; (n = take_held(s)) != NULL;)
		notice_free(n);
	tell_node(s->inst, MK_CLUSTER_HOME, s->user, TELL_UNWATCH, s->number, mk_json_object());
	*s->http->own(s->req) = NULL;
	if (s->idle != NULL)
		s->http->answer(s->req);
	else
		s->refuse(s->http, s->req, code, detail);
	mk_timer_stop(&s->idle);
	mk_jid_unref(&s->user);
	mk_free(s->recent);
	mk_free(s);
}

static void finish(struct stream *s)
{
	fail(s, "try-again", "the stream has ended before its first event");
}

/* ---- writing --------------------------------------------------------------------------------- */

static void add_event(const struct stream *s, struct mk_buf *to, const char *name, const char *data)
{
	if (s->time != 0)
		mk_buf_printf(to, "id: %lld-%lld\n", (long long)s->position, (long long)s->time);
	mk_buf_printf(to, "event: %s\ndata: %s\n\n", name, data);
}

static void send_text(struct stream *s, struct mk_str text)
{
	s->unread_bytes = s->http->send(s->req, text) ? 0 : s->unread_bytes + text.n;
}

static void send_events(struct stream *s, struct mk_buf *events)
{
	if (events->n != 0)
		send_text(s, (struct mk_str){ events->p, events->n });
	mk_buf_free(events);
}

/* An entry can come both from the archive and as a notice, or twice after a failover. */
static bool is_new(struct stream *s, int64_t id)
{
	if (s->recent == NULL)
		s->recent = mk_alloc(RECENT * sizeof *s->recent);
	for (size_t k = 0; k < RECENT; k++)
		if (s->recent[k] == id)
			return false;
	s->recent[s->recent_next++ % RECENT] = id;
	return true;
}

/* Frees n. */
static void add_notice(struct stream *s, struct mk_buf *to, struct notice *n)
{
	const int64_t id = json_int_at(n->json, "id");

	if (id == 0 || is_new(s, id)) {
		if (mk_json_bool(mk_json_get(n->json, "is_archived"), false))
			s->position = id;
		if (id > s->time)
			s->time = id;
		add_event(s, to, json_text_at(n->json, "event"), json_text_at(n->json, "data"));
	}
	notice_free(n);
}

static void on_idle(struct mk_inst *i, void *stream)
{
	struct stream *s = stream;

	s->idle = mk_timer_start(i, IDLE_MS, on_idle, s);
	if (s->unread_bytes == 0)
		send_text(s, MK_STR(MK_EVENT_STREAM_IDLE));
}

static void begin_answer(struct stream *s)
{
	s->http->set(s->req, "Content-Type", "text/event-stream");
	s->http->set(s->req, "Cache-Control", "no-store");
	s->http->set(s->req, "X-Accel-Buffering", "no");
	s->http->begin(s->req, -1);
	s->idle = mk_timer_start(s->inst, IDLE_MS, on_idle, s);
}

/* ---- catching up ----------------------------------------------------------------------------- */

struct question {
	int64_t number;
	void (*then)(struct stream *s, const struct mk_json *answer); /* may be NULL */
};

static void on_answer(struct mk_inst *, struct mk_json *answer, void *question)
{
	struct question *q = question;
	struct stream *s = find(q->number);

	if (s != NULL && json_optional_at(answer, "code") != NULL)
		fail(s, json_text_at(answer, "code"), json_text_at(answer, "error"));
	else if (s != NULL && q->then != NULL)
		q->then(s, answer);
	mk_json_free(&answer);
	mk_free(q);
}

/* Takes json. A failure ends the stream. */
static void ask_home(struct stream *s, const char *name, struct mk_json *json,
	void (*then)(struct stream *s, const struct mk_json *answer))
{
	struct question *q = mk_alloc(sizeof *q);

	*q = (struct question){ s->number, then };
	mk_json_put(json, "stream", mk_json_new_int(s->number));
	ask_to_pass_on(s->inst, s->user, name, json_finish(mk_turn_arena(), &json), on_answer, q);
}

/* The cursor's time moves only behind the event `changed`, so a client that lacks that gets it again. */
static void add_end_of_missed(struct stream *s, struct mk_buf *to, const struct mk_json *page)
{
	const struct mk_json *changed = mk_json_get(page, "changed");

	if (mk_json_bool(mk_json_get(page, "reset"), false))
		add_event(s, to, "reset", "{}");
	if (changed != NULL)
		add_event(s, to, "changed", mk_json_write(mk_turn_arena(), changed).p);
	s->position = json_int_at(page, "position");
	s->time = s->watched_since;
	s->phase = LIVE;
	add_event(s, to, "ready", "{}");
	for (struct notice *n; (n = take_held(s)) != NULL;)
		add_notice(s, to, n);
}

static void read_page(struct stream *s);

static void on_page(struct stream *s, const struct mk_json *page)
{
	struct mk_str rows = mk_strz(json_text_at(page, "rows"));
	struct mk_buf events = { 0 };

	if (s->idle == NULL)
		begin_answer(s);
	for (struct mk_str row; (row = json_next_part(&rows)).n != 0;) {
		struct mk_json *cursor = json_of_part(json_member_part(row, "cursor"));

		if (mk_parse_int(mk_strz(mk_json_text(cursor, "")), 1, INT64_MAX, &s->position) == 0 &&
			is_new(s, s->position))
			add_event(s, &events, "entry", mk_arena_strndup(mk_turn_arena(), row.p, row.n));
		mk_json_free(&cursor);
	}
	if (mk_json_bool(mk_json_get(page, "more"), false)) {
		s->position = json_int_at(page, "position");
		s->phase = PAGE_UNSENT;
	} else {
		add_end_of_missed(s, &events, page);
	}
	send_events(s, &events);
	if (s->phase == PAGE_UNSENT && s->unread_bytes == 0)
		read_page(s);
}

static void read_page(struct stream *s)
{
	struct mk_json *q = mk_json_object();

	s->phase = READING;
	mk_json_put(q, "position", mk_json_new_int(s->position));
	mk_json_put(q, "time", mk_json_new_int(s->time));
	mk_json_put(q, "is_first", mk_json_new_bool(s->idle == NULL));
	ask_home(s, ASK_MISSED, q, on_page);
}

static void on_watching(struct stream *s, const struct mk_json *answer)
{
	s->watched_since = json_int_at(answer, "now");
	read_page(s);
}

/* ---- notices --------------------------------------------------------------------------------- */

static void hear(struct mk_inst *i, void *notice)
{
	struct notice *n = notice;
	struct stream *s = find(json_int_at(n->json, "stream"));
	struct mk_buf event = { 0 };

	if (s != NULL &&
		(mk_json_bool(mk_json_get(n->json, "is_over"), false) ||
			s->held_bytes + s->unread_bytes > WAITING_BYTES)) {
		finish(s);
		s = NULL;
	}
	if (s == NULL || mk_json_get(n->json, "event") == NULL) {
		notice_free(n);
	} else if (s->phase == LIVE) {
		add_notice(s, &event, n);
		send_events(s, &event);
	} else {
		s->held_bytes += n->bytes;
		mk_memory_charge(i, MK_MEMORY_QUEUES, (int64_t)n->bytes);
		mk_list_push(&s->held, &n->link);
	}
}

/* On the account's worker, so the notices of a stream keep their order. */
static void on_notice(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	struct mk_json *json = NULL;

	if (m->about == NULL || mk_json_read(m->bytes, NULL, &json) < 0)
		return;
	const int64_t number = json_int_at(json, "stream");

	pthread_mutex_lock(&lock);
	const struct stream *s = lookup(number);
	const int worker = s != NULL && mk_jid_eq(s->user, m->about) ? (int)s->worker : -1;

	pthread_mutex_unlock(&lock);
	if (worker < 0) {
		if (mk_json_get(json, "is_over") == NULL)
			tell_node(i, m->node, m->about, TELL_UNWATCH, number, mk_json_object());
		mk_json_free(&json);
		return;
	}
	struct notice *n = mk_alloc(sizeof *n);

	*n = (struct notice){ .json = json, .bytes = m->bytes.n };
	mk_worker_ask(i, (unsigned)worker, hear, n);
}

/* ---- the request ----------------------------------------------------------------------------- */

static void on_sent(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	struct stream *s = *h->own(r);

	s->unread_bytes = 0;
	if (s->phase == PAGE_UNSENT)
		read_page(s);
}

static void on_lost(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	finish(*h->own(r));
}

static bool read_cursor(const char *text, int64_t *position_out, int64_t *time_out)
{
	const size_t n = strcspn(text, "-");

	return text[n] == '-' &&
		mk_parse_int((struct mk_str){ text, n }, 0, INT64_MAX - 1, position_out) == 0 &&
		mk_parse_int(mk_strz(text + n + 1), 1, INT64_MAX - 1, time_out) == 0;
}

static bool is_hers(const struct stream *s)
{
	return s->http->account(s->req) != NULL && mk_jid_eq(s->http->account(s->req), s->user);
}

static void open_stream(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r,
	const struct mk_jid *user,
	void (*refuse)(const struct mk_http *h, struct mk_http_req *r, const char *code, const char *detail))
{
	static const struct mk_http_stream callbacks = { sizeof callbacks, NULL, on_sent, on_lost };
	const char *cursor = h->header(r, "Last-Event-ID");
	int64_t position = 0, time = 0;

	if (cursor == NULL || *cursor == '\0')
		cursor = h->param(r, "after");
	if (cursor != NULL && !read_cursor(cursor, &position, &time)) {
		refuse(h, r, "invalid", "'after' or Last-Event-ID must be the id of an event");
		return;
	}
	if (mk_region_is_remote(user)) {
		refuse(h, r, "conflict", "only the account's home region has its events");
		return;
	}
	if (!mk_account_is_active(user)) {
		refuse(h, r, "not-allowed", "the account is suspended");
		return;
	}
	struct stream *s = mk_alloc(sizeof *s);
	struct mk_json *q = mk_json_object();

	*s = (struct stream){ &callbacks, .inst = i, .http = h, .req = r, .refuse = refuse,
		.user = mk_jid_ref(user), .number = mk_uid(), .worker = mk_worker_here(),
		.position = position, .time = time };
	mk_list_init(&s->held);
	mk_list_push(streams_here(), &s->link);
	pthread_mutex_lock(&lock);
	mk_map_add(&streams, &s->item, (struct mk_str){ (const char *)&s->number, sizeof s->number });
	pthread_mutex_unlock(&lock);
	*h->own(r) = s;
	/* If that entry was late, the archive may continue from its former place, and give it again. */
	if (position != 0)
		is_new(s, position);
	mk_json_put(q, "is_own", mk_json_new_bool(is_hers(s) && !h->asker(r)->only_reads));
	ask_home(s, ASK_WATCH, q, on_watching);
}

/* The plugin http checks the login. A backend's stream also depends on the account that it reads. */
static void on_rights_changed(struct mk_inst *i, const struct mk_rights_change *c)
{
	MK_LIST_EACH(n, streams_here()) {
		struct stream *s = MK_CONTAINER(n, struct stream, link);

		if (s->inst == i && mk_rights_affects(c, s->user) &&
			(c->reason == MK_CHANGE_REMOVED || !mk_account_is_active(s->user) ||
				(!is_hers(s) && mk_account_outranks(s->user, s->http->asker(s->req)))))
			finish(s);
	}
}

void streams_verify(struct mk_inst *i)
{
	MK_LIST_EACH(n, streams_here()) {
		struct stream *s = MK_CONTAINER(n, struct stream, link);

		if (s->inst == i && s->phase != WATCHING)
			ask_home(s, ASK_WATCHED, mk_json_object(), NULL);
	}
}

void streams_worker_stop(struct mk_inst *i)
{
	MK_LIST_EACH(n, streams_here())
		if (MK_CONTAINER(n, struct stream, link)->inst == i)
			finish(MK_CONTAINER(n, struct stream, link));
}

int streams_start(struct mk_inst *i)
{
	static const struct mk_event_stream_svc svc = { sizeof svc, open_stream };
	static const struct mk_rights_watcher watcher = { sizeof watcher, on_rights_changed, NULL };
	int r = mk_cluster_handle_read_only(i, TELL_NOTICE, 1, on_notice);

	if (r == 0)
		r = mk_rights_watch(i, &watcher);
	return r < 0 ? r : mk_service_offer(i, MK_EVENT_STREAM, 1, &svc);
}
