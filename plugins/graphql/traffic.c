/*
 * graphql/traffic.c - the subscription subscribeForTraffic: all stanzas between clients and this node
 *
 * It hears of them as `meerkatctl trace` does (meerkat/step.h). Streams are on the worker of their
 * connection, stanzas on any. Stanzas are dropped from a stream whose client does not read, so that
 * it delays nobody.
 */
#include "graphql.h"

#include <meerkat/audit.h>
#include <pthread.h>
#include <stdatomic.h>

#define BEAT_MS 30000
#define AHEAD   1000                   /* stanzas on their way to a stream      */

struct watcher {
	struct watcher *next;
	struct mk_inst *inst;
	const struct mk_http *http;
	struct mk_http_req *req;
	struct form *form;
	struct mk_timer *timer;
	unsigned worker;
	uint64_t number;
	int64_t left;                  /* events until it ends; -1: it does not */
	bool is_full, is_token;
	_Atomic uint32_t ahead;
};
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct watcher *watchers;
static _Atomic uint32_t watchers_n;

/* Finds a watcher by its number, or by a request's `own` pointer. On its worker. */
static struct watcher *find(uint64_t number, const void *own)
{
	struct watcher *w;

	pthread_mutex_lock(&lock);
	for (w = watchers; w != NULL && w != own && w->number != number; w = w->next)
		;
	pthread_mutex_unlock(&lock);
	return w;
}

static void finish(struct watcher *w)
{
	struct watcher **at = &watchers;

	pthread_mutex_lock(&lock);
	while (*at != w)
		at = &(*at)->next;
	*at = w->next;
	atomic_fetch_sub(&watchers_n, 1);
	pthread_mutex_unlock(&lock);
	mk_timer_stop(&w->timer);
	w->http->answer(w->req);
	form_free(&w->form);
	mk_free(w);
}

/* ---- a stanza --------------------------------------------------------------------------------- */

struct passage { uint64_t number; int64_t time; bool is_in; char *jid, *stanza; };

static struct mk_json *value(struct mk_arena *, const char *name, const void *about)
{
	const struct passage *s = about;
	char time[32];

	if (strcmp(name, "jid") == 0)
		return mk_json_new_text(mk_strz(s->jid));
	if (strcmp(name, "dir") == 0)
		return mk_json_new_text(mk_strz(s->is_in ? "client_to_server" : "server_to_client"));
	if (strcmp(name, "stanza") == 0)
		return mk_json_new_text(mk_strz(s->stanza));
	if (strcmp(name, "timestamp") == 0) {
		mk_time_format(time, s->time);
		return mk_json_new_text(mk_strz(time));
	}
	return mk_json_new_text(mk_strz(strcmp(name, "pid") == 0 ? "" : "TraceMap"));
}

static void tell(struct mk_inst *, void *data)
{
	struct passage *s = data;
	struct watcher *w = find(s->number, NULL);

	if (w != NULL) {
		atomic_fetch_sub(&w->ahead, 1);
		if (!w->is_full)
			w->is_full = !w->http->send(w->req,
				form_event(w->form, mk_turn_arena(), 0, value, s));
		if (w->left > 0 && --w->left == 0)
			finish(w);
	}
	mk_free(s->jid);
	mk_free(s->stanza);
	mk_free(s);
}

static bool wants(struct mk_inst *, const struct mk_stanza *)
{
	return atomic_load_explicit(&watchers_n, memory_order_relaxed) != 0;
}

/* Requests and their results carry secrets of any shape, such as the output of an administrator's commands.
 * So a token sees only which kind they are. */
static struct mk_str without_content(struct mk_arena *a, const struct mk_elem *iq)
{
	static const char *const attributes[] = { "type", "id", "from", "to" };
	struct mk_elem *e = mk_elem_new(a, "iq", mk_elem_xmlns(iq));

	for (size_t k = 0; k < sizeof attributes / sizeof *attributes; k++)
		mk_elem_set(e, attributes[k], mk_elem_attr(iq, attributes[k]));
	for (const struct mk_elem *child = mk_elem_first(iq); child != NULL; child = mk_elem_next(child))
		mk_elem_add(e, mk_elem_name(child), mk_elem_xmlns(child));
	return mk_elem_write(a, e);
}

static void on_step(struct mk_inst *i, const struct mk_step *step)
{
	bool is_in = strcmp(step->name, "stanza_in") == 0;
	const struct mk_jid *jid = is_in ? step->from : step->to;
	struct mk_arena *a = mk_turn_arena();
	struct mk_str whole, for_tokens;

	if (step->plugin != NULL || jid == NULL || (!is_in && strcmp(step->name, "stanza_out") != 0))
		return;
	whole = mk_xml_redact(a, mk_stanza_write(a, step->stanza));
	for_tokens = mk_stanza_kind(step->stanza) == MK_IQ ? without_content(a, mk_stanza_elem(step->stanza))
		: whole;
	pthread_mutex_lock(&lock);
	for (struct watcher *w = watchers; w != NULL; w = w->next) {
		struct mk_str text = w->is_token ? for_tokens : whole;
		struct passage *s;

		if (atomic_load(&w->ahead) >= AHEAD)
			continue;
		atomic_fetch_add(&w->ahead, 1);
		s = mk_alloc(sizeof *s);
		*s = (struct passage){ w->number, mk_wall_ms(), is_in, mk_strdup(mk_jid_full(jid)),
			mk_strndup(text.p, text.n) };
		mk_worker_ask(i, w->worker, tell, s);
	}
	pthread_mutex_unlock(&lock);
}

int traffic_start(struct mk_inst *i) { return mk_steps_watch(i, wants, on_step); }

/* ---- a stream --------------------------------------------------------------------------------- */

static void beat(struct mk_inst *i, void *data)
{
	struct watcher *w = data;

	w->timer = mk_timer_start(i, BEAT_MS, beat, w);
	if (!w->is_full)
		w->is_full = !w->http->send(w->req, MK_STR(":\n\n"));
}

void traffic_open(struct run *x, struct form *form)
{
	static _Atomic uint64_t numbers;
	const struct gql_value *limit = value_named(x->first->args, "limit");
	const struct mk_http *h = x->http;
	struct watcher *w;
	int64_t left = -1;

	/* The client disconnected while its request was being checked. */
	if (*h->own(x->req) != NULL) {
		form_free(&form);
		h->answer(x->req);
		return;
	}
	if (limit != NULL && limit->kind != GQL_NULL)
		mk_parse_int(limit->text, 1, INT64_MAX, &left);
	mk_audit(x->inst, "somebody watches all stanzas", "by=%s from=%s",
		x->asker.name != NULL ? x->asker.name : "", x->asker.address != NULL ? x->asker.address : "");
	w = mk_alloc(sizeof *w);
	*w = (struct watcher){ .inst = x->inst, .http = h, .req = x->req, .form = form, .left = left,
		.is_token = x->asker.is_token,
		.worker = mk_worker_here(), .number = atomic_fetch_add(&numbers, 1) + 1 };
	*h->own(x->req) = w;
	h->set(w->req, "Content-Type", "text/event-stream");
	h->set(w->req, "Cache-Control", "no-store");
	h->set(w->req, "X-Accel-Buffering", "no");
	h->begin(w->req, -1);
	pthread_mutex_lock(&lock);
	w->next = watchers;
	watchers = w;
	atomic_fetch_add(&watchers_n, 1);
	pthread_mutex_unlock(&lock);
	w->is_full = !h->send(w->req, MK_STR(":\n\n"));
	w->timer = mk_timer_start(w->inst, BEAT_MS, beat, w);
}

bool traffic_taken(void *own)
{
	struct watcher *w = own != NULL ? find(0, own) : NULL;

	if (w != NULL)
		w->is_full = false;
	return w != NULL;
}

bool traffic_lost(void *own)
{
	struct watcher *w = own != NULL ? find(0, own) : NULL;

	if (w != NULL)
		finish(w);
	return w != NULL;
}

void traffic_worker_stop(void)
{
	struct watcher *w;

	do {
		pthread_mutex_lock(&lock);
		for (w = watchers; w != NULL && w->worker != mk_worker_here(); w = w->next)
			;
		pthread_mutex_unlock(&lock);
		if (w != NULL)
			finish(w);
	} while (w != NULL);
}
