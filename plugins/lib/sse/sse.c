/*
 * sse/sse.c - streams of events (Server-Sent Events), for messages that an account gets
 *
 * A stream sends the archive entries that follow its last event, in the archive's order, which in a cluster
 * is not always that of the ids. So whoever comes back with Last-Event-ID misses nothing, and there is one
 * way for old and new messages. The account's home only says that something came, and its id: a message can
 * come later than one with a higher id. It adds the text of a message that the archive may lack, and the
 * stream sends that if the archive does lack it.
 */
#include "sse.h"

#include <meerkat/buf.h>
#include <meerkat/map.h>
#include <meerkat/memory.h>
#include <meerkat/rights.h>
#include <pthread.h>

#include "../cluster-nodes/cluster_nodes.h"
#include "../first-giver/first_giver.h"

#define STEP     50                    /* entries that are read at once         */
#define SEEN     (3 * STEP)            /* events that are not told again        */
#define LATE     16
#define WAITING  (4 << 20)             /* bytes of live messages that may wait for a slow client */

/* A message that came with its text. */
struct live { struct mk_list node; int64_t id; size_t n; char text[]; };

struct stream {
	struct mk_map_node by_account;
	struct mk_inst *inst;
	const struct mk_http *http;
	struct mk_http_req *req;
	struct mk_jid *me;
	struct sse_form *form;        /* ref                                   */
	struct mk_timer *timer;
	struct stream *next_ended;     /* within on_changed                     */
	uint64_t number;
	unsigned worker;
	int64_t last;                  /* the entry that was read last          */
	struct told { int64_t id[SEEN]; uint32_t next; } *told;        /* NULL: nothing yet */
	int64_t late[LATE];            /* lower ids than the last one, that came since */
	uint32_t late_n;
	struct mk_list live;           /* of struct live, in the order of arrival */
	size_t live_bytes;
	bool is_own;                   /* not an administrator's                */
	bool is_heard;                 /* registered at the account's home      */
	bool has_news, reads, is_full, is_lost;
};

static struct stream *stream_of(const struct mk_map_node *n)
{
	return n != NULL ? MK_CONTAINER(n, struct stream, by_account) : NULL;
}

static bool is_of(const struct mk_map_node *n, const void *account, size_t)
{
	return mk_jid_eq(stream_of(n)->me, account);
}

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_map streams;          /* by account; freed when it is empty    */
static _Atomic uint64_t numbers;

/* The streams of an account; under the lock. */
static struct stream *first_of(const struct mk_jid *me)
{
	return stream_of(mk_map_find(&streams, mk_jid_hash(me), me, 0));
}

static struct stream *next_of(const struct stream *s)
{
	return stream_of(mk_map_find_next(&streams, &s->by_account, s->me, 0));
}

/* ---- what events look like ----------------------------------------------------------------- */

static struct sse_form *form_ref(struct sse_form *f)
{
	atomic_fetch_add(&f->refs, 1);
	return f;
}

static void form_unref(struct sse_form *f)
{
	if (atomic_fetch_sub(&f->refs, 1) == 1 && f->free != NULL)
		f->free(f);
}

struct mk_str sse_event(struct mk_arena *a, int64_t id, const char *name, struct mk_str data)
{
	const char *number = id != 0 ? mk_arena_printf(a, "id: %lld\n", (long long)id) : "";
	const char *event = name != NULL ? mk_arena_printf(a, "event: %s\n", name) : "";

	return mk_strz(mk_arena_printf(a, "%s%sdata: %.*s\n\n", number, event, (int)data.n, data.p));
}

/* ---- the archive ------------------------------------------------------------------------------ */

const struct mk_archive_svc *sse_archive(const struct mk_jid *account, struct mk_inst **inst_out)
{
	return service_at(mk_jid_domain(account), "archive", inst_out);
}

/* ---- reading the archive, in a job ------------------------------------------------------------- */

struct reading {
	struct mk_inst *inst;
	struct mk_jid *me;
	struct sse_form *form;        /* ref                                   */
	uint64_t number;
	int64_t from, last;            /* when it began, and now                */
	int64_t late[LATE], seen[SEEN];
	uint32_t late_n;
	struct mk_buf events;
	struct live *live[STEP];       /* owned; NULL when it has been dealt with */
	uint32_t live_n;
	int64_t told[2 * STEP + LATE];
	uint32_t told_n;
	bool has_more;                 /* the memory budget has cut it short    */
	int err;                       /* or how many were read behind last     */
};

static bool was_told(const struct reading *x, int64_t id)
{
	for (size_t k = 0; k < SEEN; k++)
		if (x->seen[k] == id)
			return true;
	for (size_t k = 0; k < x->told_n; k++)
		if (x->told[k] == id)
			return true;
	return false;
}

/* True for incoming messages. The archive also has those that the account has sent. */
static bool is_for(const struct mk_jid *me, const struct mk_elem *m)
{
	const char *to = mk_elem_attr(m, "to");

	return mk_streq(mk_elem_attr(m, "type"), "groupchat") ||
		(to != NULL && mk_str_eq((struct mk_str){ to, strcspn(to, "/") }, mk_jid_bare(me)));
}

static void add_message(struct reading *x, const struct mk_elem *m, int64_t id, bool is_kept)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_str text = x->form->event(x->form, a, m, id, is_kept);

	if (text.n != 0) {
		mk_buf_add(&x->events, text.p, text.n);
		x->told[x->told_n++] = id;
	}
	mk_arena_free(&a);
}

static void drop_live(struct live **l)
{
	mk_free(*l);
	*l = NULL;
}

/* Those with ids below this one, before the archived message. The archive may be ahead of their notices. */
static void add_live(struct reading *x, int64_t below)
{
	for (uint32_t k = 0; k < x->live_n; k++) {
		const struct live *l = x->live[k];
		struct mk_arena *a;
		struct mk_elem *m;

		if (l == NULL || l->id >= below)
			continue;
		a = mk_arena_new();
		if (!was_told(x, l->id) && mk_elem_read(a, (struct mk_str){ l->text, l->n }, &m) == 0)
			add_message(x, m, l->id, false);
		mk_arena_free(&a);
		drop_live(&x->live[k]);
	}
}

static void add_event(void *arg, const struct mk_archive_entry *e)
{
	struct reading *x = arg;

	add_live(x, e->id);
	if (e->message != NULL && !was_told(x, e->id) && is_for(x->me, e->message))
		add_message(x, e->message, e->id, true);
}

static void add_next(void *arg, const struct mk_archive_entry *e)
{
	struct reading *x = arg;

	x->has_more |= x->events.n > mk_memory_allowance(x->events.n) / 4;
	if (x->has_more)
		return;
	add_event(x, e);
	x->last = e->id;
}

static void read_news(struct mk_inst *, struct mk_store *st, void *data)
{
	struct reading *x = data;
	struct mk_inst *giver;
	const struct mk_archive_svc *svc = sse_archive(x->me, &giver);
	const struct mk_archive_range next = { .size = sizeof next, .after = x->last, .limit = STEP,
		.is_forward = true };
	struct mk_archive_entry e;

	x->err = svc == NULL ? -MK_ENOENT : 0;
	for (uint32_t k = 0; k < x->live_n && x->err == 0; k++) {
		int r = svc->get(giver, st, x->me, x->live[k]->id, &e);

		if (r == 0)
			drop_live(&x->live[k]);
		else if (r != -MK_ENOENT)
			x->err = r;
	}
	for (uint32_t k = 0; k < x->late_n && x->err == 0; k++) {
		int r = svc->get(giver, st, x->me, x->late[k], &e);

		if (r == 0)
			add_event(x, &e);
		else if (r != -MK_ENOENT)
			x->err = r;
	}
	if (x->err == 0)
		x->err = svc->following(giver, st, x->me, &next, add_next, x);
	add_live(x, INT64_MAX);
}

/* ---- streams: on the worker of their connection ---------------------------------------------------- */

static struct live *take_live(struct stream *s)
{
	struct live *l = MK_CONTAINER(mk_list_first(&s->live), struct live, node);

	mk_list_remove(&l->node);
	s->live_bytes -= l->n;
	mk_memory_charge(s->inst, MK_MEMORY_QUEUES, -(int64_t)l->n);
	return l;
}

static void finish(struct stream *s)
{
	while (!mk_list_empty(&s->live))
		mk_free(take_live(s));
	pthread_mutex_lock(&lock);
	mk_map_remove(&streams, &s->by_account);
	if (streams.count == 0)
		mk_map_fini(&streams);
	pthread_mutex_unlock(&lock);
	mk_timer_stop(&s->timer);
	s->http->answer(s->req);
	mk_jid_unref(&s->me);
	form_unref(s->form);
	mk_free(s->told);
	mk_free(s);
}

static void note_told(struct stream *s, int64_t id)
{
	if (s->told == NULL)
		s->told = mk_alloc(sizeof *s->told);
	s->told->id[s->told->next++ % SEEN] = id;
}

/* On this worker; it may have ended. */
static struct stream *find(const struct mk_jid *me, uint64_t number)
{
	struct stream *s;

	pthread_mutex_lock(&lock);
	for (s = first_of(me); s != NULL && s->number != number; s = next_of(s))
		;
	pthread_mutex_unlock(&lock);
	return s;
}

static void go_on(struct stream *s);

static void on_read(struct mk_inst *, void *data)
{
	struct reading *x = data;
	struct stream *s = find(x->me, x->number);

	if (s != NULL) {
		s->reads = false;
		/* s->last has changed only if too many late messages came meanwhile (note_late). */
		if (s->last == x->from)
			s->last = x->last;
		for (uint32_t k = 0; k < x->told_n; k++)
			note_told(s, x->told[k]);
		/* After a failure the next beat tries again. */
		s->has_news |= x->err == STEP || x->has_more || !mk_list_empty(&s->live);
		if (x->events.n != 0 && !s->is_lost)
			s->is_full = !s->http->send(s->req, (struct mk_str){ x->events.p, x->events.n });
		go_on(s);
	}
	for (uint32_t k = 0; k < x->live_n; k++)
		mk_free(x->live[k]);
	mk_buf_free(&x->events);
	form_unref(x->form);
	mk_jid_unref(&x->me);
	mk_free(x);
}

static void go_on(struct stream *s)
{
	struct reading *x;

	if (s->reads)
		return;
	if (s->is_lost) {
		finish(s);
		return;
	}
	if (!s->has_news || s->is_full)
		return;
	s->has_news = false;
	s->reads = true;
	x = mk_alloc(sizeof *x);
	x->inst = s->inst;
	x->me = mk_jid_ref(s->me);
	x->form = form_ref(s->form);
	x->number = s->number;
	x->from = x->last = s->last;
	x->late_n = s->late_n;
	memcpy(x->late, s->late, sizeof x->late);
	if (s->told != NULL)
		memcpy(x->seen, s->told->id, sizeof x->seen);
	s->late_n = 0;
	while (x->live_n < STEP && !mk_list_empty(&s->live))
		x->live[x->live_n++] = take_live(s);
	mk_job(s->inst, read_news, on_read, x);
}

struct asked { struct mk_jid *me; uint64_t number; };

/* From now on, the account's home reports new messages. Earlier ones are in the archive. */
static void on_heard(struct mk_inst *, const struct mk_cluster_reply *reply, size_t n, void *data)
{
	struct asked *x = data;
	struct stream *s = reply != NULL && n != 0 && reply->err == 0 ? find(x->me, x->number) : NULL;

	/* A lost home node may have failed to report messages. */
	if (s != NULL && (!s->is_heard || is_in_cluster())) {
		s->is_heard = true;
		s->has_news = true;
		go_on(s);
	}
	mk_jid_unref(&x->me);
	mk_free(x);
}

/* Tells all nodes of the stream (watch.c), and waits for the answer of the one that is the home now. */
static void ask_home(const struct stream *s)
{
	struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = "watch", .node = MK_CLUSTER_ALL,
		.about = s->me };
	struct asked *x = mk_alloc(sizeof *x);

	*x = (struct asked){ mk_jid_ref(s->me), s->number };
	if (is_in_cluster())
		mk_cluster_tell(s->inst, &m);
	m.node = MK_CLUSTER_HOME;
	mk_cluster_ask(s->inst, &m, SSE_BEAT_MS, on_heard, x);
}

/* A node may not know of this worker's streams, or its notices may have been lost. The answer of each
 * account's home makes the stream read the archive. */
static void ask_homes_again(struct mk_inst *, struct mk_str)
{
	pthread_mutex_lock(&lock);
	MK_MAP_EACH(n, &streams)
		if (stream_of(n)->worker == mk_worker_here())
			ask_home(stream_of(n));
	pthread_mutex_unlock(&lock);
}

static void on_node(struct mk_inst *i, enum mk_cluster_event what, int)
{
	if (what == MK_CLUSTER_LOST || what == MK_CLUSTER_MISSED)
		ask_homes_again(i, MK_STR_NONE);
}

static void beat(struct mk_inst *i, void *data)
{
	struct stream *s = data;

	s->timer = mk_timer_start(i, SSE_BEAT_MS, beat, s);
	if (!s->is_full && !s->is_lost)
		s->is_full = !s->http->send(s->req, MK_STR(":\n\n"));
	ask_home(s);
	go_on(s);
}

struct notice { struct mk_jid *me; uint64_t number; int64_t id; char *text; };

static bool tells(const struct stream *s, int64_t id)
{
	for (size_t k = 0; k < SEEN && s->told != NULL; k++)
		if (s->told->id[k] == id)
			return true;
	return false;
}

/* A client that has fallen too far behind loses its stream, and so knows that it has missed something. */
static void note_live(struct stream *s, const struct notice *n)
{
	size_t bytes = strlen(n->text);
	struct live *l;

	s->is_lost |= s->live_bytes > WAITING || (s->is_full && s->live_bytes > mk_memory_allowance(bytes));
	if (s->is_lost || tells(s, n->id))
		return;
	l = mk_alloc(sizeof *l + bytes);
	l->id = n->id;
	l->n = bytes;
	memcpy(l->text, n->text, bytes);
	mk_list_push(&s->live, &l->node);
	s->live_bytes += bytes;
	mk_memory_charge(s->inst, MK_MEMORY_QUEUES, (int64_t)bytes);
}

static void note_late(struct stream *s, int64_t id)
{
	if (tells(s, id))
		return;
	s->late[s->late_n++] = id;
	if (s->late_n < LATE)
		return;
	/* Too many late messages: read again from the earliest one. */
	while (s->late_n > 0)
		if (s->late[--s->late_n] <= s->last)
			s->last = s->late[s->late_n] - 1;
}

static void hear(struct mk_inst *, void *data)
{
	struct notice *n = data;
	struct stream *s = find(n->me, n->number);

	if (s != NULL) {
		if (n->text != NULL)
			note_live(s, n);
		if (n->id <= s->last)
			note_late(s, n->id);
		s->has_news = true;
		go_on(s);
	}
	mk_jid_unref(&n->me);
	mk_free(n->text);
	mk_free(n);
}

void sse_notify(struct mk_inst *i, const struct mk_jid *me, struct mk_str notice)
{
	int64_t id;

	if (notice.n < sizeof id)
		return;
	memcpy(&id, notice.p, sizeof id);
	pthread_mutex_lock(&lock);
	for (const struct stream *s = first_of(me); s != NULL; s = next_of(s)) {
		struct notice *n = mk_alloc(sizeof *n);

		*n = (struct notice){ mk_jid_ref(s->me), s->number, id, notice.n > sizeof id
			? mk_strndup(notice.p + sizeof id, notice.n - sizeof id) : NULL };
		mk_worker_ask(i, s->worker, hear, n);
	}
	pthread_mutex_unlock(&lock);
}

static void on_notice(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *)
{
	sse_notify(i, m->about, m->bytes);
}

/* Marks a client that disconnected while the plugin was still checking its access. */
static struct stream lost_early;

/* ---- for who has a route ------------------------------------------------------------------------------- */

static bool is_own(const struct mk_http *h, const struct mk_http_req *r, const struct mk_jid *me)
{
	return h->account(r) != NULL && mk_jid_bare_eq(h->account(r), me);
}

bool sse_has_room(const struct mk_http *h, struct mk_http_req *r, const struct mk_jid *me, int64_t max)
{
	struct mk_jid *bare = mk_jid_to_bare(me);
	bool own = is_own(h, r, me);
	int64_t n = 0;

	pthread_mutex_lock(&lock);
	for (const struct stream *s = first_of(bare); s != NULL; s = next_of(s))
		n += s->is_own == own;
	pthread_mutex_unlock(&lock);
	mk_jid_unref(&bare);
	return n < max;
}

void sse_open(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r, const struct mk_jid *me,
	struct sse_form *form)
{
	const char *last = h->header(r, "Last-Event-ID");
	struct stream *s;

	form_ref(form);
	if (*h->own(r) == &lost_early) {
		form_unref(form);
		h->answer(r);
		return;
	}
	s = mk_alloc(sizeof *s);
	*s = (struct stream){ .inst = i, .http = h, .req = r, .me = mk_jid_to_bare(me), .form = form,
		.number = atomic_fetch_add(&numbers, 1), .worker = mk_worker_here(), .last = mk_uid(),
		.is_own = is_own(h, r, me) };
	mk_list_init(&s->live);
	if (last != NULL)
		s->has_news = mk_parse_int(mk_strz(last), 1, INT64_MAX, &s->last) == 0;
	/* If that event was late, the stream may resume at its former place, and meet it again. */
	if (s->has_news)
		note_told(s, s->last);
	*h->own(r) = s;
	pthread_mutex_lock(&lock);
	if (streams.count == 0)
		mk_map_init(&streams, is_of);
	mk_map_insert(&streams, &s->by_account, mk_jid_hash(s->me));
	pthread_mutex_unlock(&lock);
	h->set(r, "Content-Type", "text/event-stream");
	h->set(r, "Cache-Control", "no-store");
	h->set(r, "X-Accel-Buffering", "no");
	h->begin(r, -1);
	/* An empty comment shows the client at once that the stream is open. */
	s->is_full = !h->send(r, MK_STR(":\n\n"));
	s->timer = mk_timer_start(i, SSE_BEAT_MS, beat, s);
	ask_home(s);
	go_on(s);
}

static void on_taken(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	struct stream *s = *h->own(r);

	if (s == NULL || s == &lost_early)
		return;
	s->is_full = false;
	go_on(s);
}

static void on_lost(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	struct stream *s = *h->own(r);

	if (s == NULL)
		*h->own(r) = &lost_early;
	if (s == NULL || s == &lost_early)
		return;
	s->is_lost = true;
	go_on(s);
}

const struct mk_http_stream sse_stream = { sizeof sse_stream, NULL, on_taken, on_lost };

/* The plugin http checks the login of a stream. An administrator's stream also depends on the account whose
 * messages it has. */
static bool loses_right(const struct stream *s, const struct mk_rights_change *c)
{
	return !s->is_own && !s->is_lost && mk_rights_affects(c, s->me) && (c->reason == MK_CHANGE_REMOVED ||
		mk_domain_type(s->me) == NULL || mk_account_outranks(s->me, s->http->asker(s->req)));
}

static void on_changed(struct mk_inst *, const struct mk_rights_change *c)
{
	struct stream *ended = NULL, *next;

	pthread_mutex_lock(&lock);
	MK_MAP_EACH(n, &streams) {
		struct stream *s = stream_of(n);

		if (s->worker == mk_worker_here() && loses_right(s, c)) {
			s->next_ended = ended;
			ended = s;
		}
	}
	pthread_mutex_unlock(&lock);
	for (; ended != NULL; ended = next) {
		next = ended->next_ended;
		ended->is_lost = true;
		go_on(ended);
	}
}

int sse_start(struct mk_inst *i)
{
	static const struct mk_rights_watcher watcher = { sizeof watcher, on_changed, NULL };
	int r = mk_cluster_handle(i, "news", 1, on_notice);

	if (r == 0)
		r = mk_rights_watch(i, &watcher);
	/* Caches are dropped when a node comes up or is upgraded, and when this one was taken for lost. */
	if (r == 0)
		r = mk_cluster_cache(i, "streams", ask_homes_again);
	if (r == 0)
		r = mk_cluster_watch(i, on_node);
	return r < 0 ? r : watch_start(i);
}

/* Ends this worker's streams. Their clients will reconnect. */
void sse_worker_stop(struct mk_inst *)
{
	struct stream *s;

	do {
		pthread_mutex_lock(&lock);
		s = NULL;
		MK_MAP_EACH(n, &streams)
			if (stream_of(n)->worker == mk_worker_here()) {
				s = stream_of(n);
				break;
			}
		pthread_mutex_unlock(&lock);
		if (s != NULL)
			finish(s);
	} while (s != NULL);
}
