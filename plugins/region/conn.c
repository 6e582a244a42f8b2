/*
 * conn.c - connections between regions
 *
 * Nothing is sent or parsed before the other side's certificate was checked. The side that connects then
 * sends its greeting and its frames without waiting for the answer.
 */
#include "conn.h"

#include <meerkat/descriptors.h>
#include <stdatomic.h>
#include <stdio.h>

#include "conf.h"
#include "frames.h"
#include "places.h"
#include "registry.h"

#define SERVICES_MAX 16
#define BEATS 5                        /* within the time after which the other side gives up */
#define OUTPUT_MAX (256u << 20)
#define BUFFER_KEPT (128u << 10)       /* a larger one is freed when it is empty */
#define REFUSAL_LOG_USEC 10000000

const char conn_silent[] = "it does not answer";
static const char replaced[] = "a newer token has replaced the certificate of the region";
static const char stopping[] = "this server or the plugin stops";

struct conn {
	struct mk_link *link;          /* NULL: it has ended, or could not begin */
	const struct conn_ops *ops;    /* NULL: accepted and not open yet, or given up by its owner */
	void *data;
	const char *service;
	const struct mk_link_tls *tls;
	region_id peer;
	int64_t generation;            /* of the peer's certificate; 0: not checked yet */
	struct mk_buf in;              /* received and not delivered */
	struct mk_buf early;           /* sent before the certificate was checked */
	struct mk_timer *beat, *resumption;
	int64_t beat_ms;
	int64_t silent_ms;             /* counted by beats, so a stall of this worker adds little */
	int64_t silence_max_ms;
	void (*arrived)(struct conn *c);       /* not NULL while it moves */
	const char *failure;           /* of conn_open, until it is reported */
	unsigned holds;                /* calls that will touch it again */
	bool is_outgoing, is_open, is_paused, is_over;
	bool has_heard, has_sent;      /* since the last beat */
};

static struct service { const char *name; const struct conn_ops *ops; } services[SERVICES_MAX];
static unsigned service_count;
static _Atomic bool is_stopping;

/* ---- sending -------------------------------------------------------------------------- */

static void send_frame(struct conn *c, enum frame_kind kind, struct mk_str head, struct mk_str body)
{
	char start[FRAME_HEAD];
	const struct mk_str parts[] = { { start, sizeof start }, head, body };

	frame_head(start, kind, head.n + body.n);
	for (size_t k = 0; k < 3; k++)
		if (c->is_outgoing && c->generation == 0)
			put_bytes(&c->early, parts[k]);
		else
			mk_link_send(c->link, parts[k].p, parts[k].n);
	c->has_sent = true;
}

/* Once it is open. */
static int64_t silence_max(const struct conn *c)
{
	return c->ops != NULL && c->ops->silence_ms != 0 ? c->ops->silence_ms : region_conf()->timeout;
}

static void send_greeting(struct conn *c)
{
	const struct greeting g = { PROTOCOL_OLDEST, PROTOCOL_NEWEST, (uint32_t)silence_max(c),
		mk_strz(c->service) };
	struct mk_buf w = { 0 };

	greeting_put(&w, &g);
	send_frame(c, FRAME_GREETING, writer_str(&w), MK_STR_NONE);
	mk_buf_free(&w);
}

/* ---- the end -------------------------------------------------------------------------- */

static void release(struct conn *c)
{
	if (--c->holds > 0 || !c->is_over)
		return;
	mk_buf_free(&c->in);
	mk_buf_free(&c->early);
	mk_free(c);
}

/* Closes the link, and tells the owner, if there is one. */
static void end(struct conn *c, const char *why)
{
	const struct conn_ops *ops = c->ops;

	c->holds++;
	c->is_over = true;
	c->ops = NULL;
	mk_timer_stop(&c->beat);
	mk_timer_stop(&c->resumption);
	if (c->link != NULL)
		mk_link_close(c->link);
	c->link = NULL;
	if (ops != NULL)
		ops->closed(c, why);
	release(c);
}

/* Anybody can connect, and a refused region tries again each second. */
static void log_refusal(const struct conn *c, const char *why)
{
	static _Atomic mk_usec next;
	mk_usec now = mk_now_usec(), due = atomic_load(&next);

	if (now >= due && atomic_compare_exchange_strong(&next, &due, now + REFUSAL_LOG_USEC))
		mk_log(region_inst, MK_WARN, "a connection to the listener for regions was refused",
			"address=%s reason=%s", mk_link_remote(c->link), why);
}

/* The other side has done something wrong, and is told what. */
static void refuse(struct conn *c, const char *why)
{
	char name[REGION_NAME];

	mk_metric_add(region_inst, METRIC_REFUSED, 1);
	if (c->is_open) {
		region_name(c->peer, name);
		mk_log(region_inst, MK_WARN, "a connection with a region was ended", "region=%s service=%s "
			"reason=%s", name, c->service, why);
	} else if (!c->is_outgoing) {
		log_refusal(c, why);
	}
	send_frame(c, FRAME_FAREWELL, (struct mk_str){ why, strnlen(why, FAREWELL_MAX) }, MK_STR_NONE);
	end(c, why);
}

static void on_closed(struct mk_link *l, enum mk_link_end how)
{
	struct conn *c = mk_link_data(l);

	c->link = NULL;
	end(c, how == MK_LINK_EOF ? "it has closed the connection" : how == MK_LINK_ERROR ? mk_link_error(l) :
		how == MK_LINK_SLOW ? "it does not read" : stopping);
}

/* ---- signs of life -------------------------------------------------------------------- */

static bool is_replaced(const struct conn *c)
{
	return c->generation != 0 && c->generation < registry_generation(c->peer);
}

static void on_beat(struct mk_inst *i, void *data)
{
	struct conn *c = data;

	c->beat = NULL;
	c->silent_ms = c->has_heard || c->is_paused ? 0 : c->silent_ms + c->beat_ms;
	if (c->silent_ms + c->beat_ms >= c->silence_max_ms) {
		end(c, conn_silent);
		return;
	}
	if (is_replaced(c)) {
		refuse(c, replaced);
		return;
	}
	if (c->is_open && !c->has_sent)
		send_frame(c, FRAME_BEAT, MK_STR_NONE, MK_STR_NONE);
	c->has_heard = c->has_sent = false;
	c->beat = mk_timer_start(i, c->beat_ms, on_beat, c);
}

/* peer_ms: the other side's limit, or 0 before its greeting. */
static void start_beats(struct conn *c, int64_t peer_ms)
{
	c->silence_max_ms = c->is_open ? silence_max(c) : region_conf()->timeout;
	c->beat_ms = (peer_ms != 0 && peer_ms < c->silence_max_ms ? peer_ms : c->silence_max_ms) / BEATS;
	mk_timer_stop(&c->beat);
	c->beat = mk_timer_start(region_inst, c->beat_ms, on_beat, c);
}

/* ---- the beginning -------------------------------------------------------------------- */

/* NULL if the certificate is good. */
static const char *check_certificate(struct conn *c)
{
	char subject[MK_LINK_NAME];
	const char *why;
	int64_t generation;
	region_id number;

	if (mk_link_peer_name(c->link, c->tls, subject, &why) < 0)
		return why;
	if (!subject_parse(subject, &number, &generation))
		return "the certificate is not that of a region";
	if (number == region_self())
		return "both ends of the connection are the same region";
	if (c->is_outgoing && number != c->peer)
		return "another region answers at its address";
	if (generation < registry_generation(number))
		return region_is_removed(number) ? CONN_REMOVED : replaced;
	c->peer = number;
	c->generation = generation;
	return NULL;
}

static void on_secured(struct mk_link *l)
{
	struct conn *c = mk_link_data(l);
	const char *why = check_certificate(c);

	if (why != NULL) {
		refuse(c, why);
		return;
	}
	c->has_heard = true;
	mk_link_authenticated(l);
	mk_link_set_essential(l);
	mk_link_set_limits(l, OUTPUT_MAX);
	if (!c->is_outgoing)
		return;
	send_greeting(c);
	mk_link_send(l, c->early.p, c->early.n);
	mk_buf_free(&c->early);
	if (c->ops == NULL)            /* conn_close has waited for this */
		end(c, NULL);
}

static bool find_service(struct conn *c, struct mk_str name)
{
	for (unsigned k = 0; k < service_count; k++)
		if (mk_str_eqz(name, services[k].name)) {
			c->service = services[k].name;
			c->ops = services[k].ops;
		}
	return c->ops != NULL;
}

static void on_greeting(struct conn *c, struct mk_str body)
{
	struct greeting g;
	int r = greeting_get(body, &g);

	if (r < 0) {
		refuse(c, r == -MK_EVERSION ? "the regions run versions that can't work together" :
			"the greeting is malformed");
		return;
	}
	if (!c->is_outgoing && !find_service(c, g.service)) {
		refuse(c, "the region has no such service");
		return;
	}
	c->is_open = true;
	start_beats(c, g.silence_ms);
	if (c->is_outgoing)
		places_prefer(c->peer, mk_link_remote(c->link), mk_link_remote_port(c->link));
	else
		send_greeting(c);
	c->ops->opened(c);
}

/* ---- receiving ------------------------------------------------------------------------ */

static void on_farewell(struct conn *c, struct mk_str text)
{
	char why[FAREWELL_MAX + 32];

	if (!mk_utf8_valid(text.p, text.n))
		text = MK_STR("?");
	snprintf(why, sizeof why, CONN_REFUSES "%.*s", (int)text.n, text.p);
	end(c, why);
}

static void on_frame(struct conn *c, const struct frame *f)
{
	if (f->kind == FRAME_FAREWELL)
		on_farewell(c, f->body);
	else if ((f->kind == FRAME_GREETING) == c->is_open)
		refuse(c, "the greeting is missing or repeated");
	else if (f->kind == FRAME_GREETING)
		on_greeting(c, f->body);
	else if (f->kind == FRAME_DATA)
		c->ops->frame(c, f->body);
}

static bool takes_frames(const struct conn *c)
{
	return !c->is_over && !c->is_paused && c->arrived == NULL;
}

/* Returns what is left of bytes. */
static struct mk_str deliver(struct conn *c, struct mk_str bytes)
{
	struct frame f;
	int r = 0;

	while (takes_frames(c) && (r = frame_next(&bytes, &f)) > 0)
		on_frame(c, &f);
	if (r < 0)
		refuse(c, "a frame is malformed");
	return bytes;
}

static void deliver_kept(struct conn *c)
{
	struct mk_str rest = deliver(c, writer_str(&c->in));

	if (rest.n < c->in.n)
		memmove(c->in.p, rest.p, rest.n);
	c->in.n = rest.n;
	if (rest.n == 0 && c->in.cap > BUFFER_KEPT)
		mk_buf_free(&c->in);
}

static void on_data(struct mk_link *l, const char *p, size_t n)
{
	struct conn *c = mk_link_data(l);

	c->has_heard = true;
	c->holds++;
	if (c->generation == 0) {
		refuse(c, "the connection has no TLS");
	} else if (is_replaced(c)) {
		refuse(c, replaced);
	} else if (c->in.n == 0) {
		put_bytes(&c->in, deliver(c, (struct mk_str){ p, n }));
	} else {
		put_bytes(&c->in, (struct mk_str){ p, n });
		deliver_kept(c);
	}
	release(c);
}

static const struct mk_link_ops link_ops = { .size = sizeof link_ops, .data = on_data, .closed = on_closed,
	.secured = on_secured };

static void on_accepted(struct mk_inst *i, struct mk_link *l)
{
	const struct mk_link_tls *tls = registry_tls();
	struct conn *c;

	if (tls == NULL)
		return;
	c = mk_alloc(sizeof *c);
	c->link = l;
	c->tls = tls;
	mk_link_give(l, i, &link_ops, c);
	mk_link_will_judge(l, tls);
	start_beats(c, 0);
}

const struct mk_transport conn_transport = { .size = sizeof conn_transport, .accepted = on_accepted,
	.asks_certificate = true, .has_own_certificate = true };

/* ---- the interface -------------------------------------------------------------------- */

void conn_start(void)
{
	service_count = 0;
	atomic_store(&is_stopping, false);
}

void conn_serve(const char *service, const struct conn_ops *ops)
{
	if (service_count < SERVICES_MAX && strlen(service) <= SERVICE_MAX)
		services[service_count++] = (struct service){ service, ops };
	else
		mk_log(region_inst, MK_ERROR, "a service for regions can't be added", "service=%s", service);
}

static int connect_link(struct conn *c)
{
	struct place places[PLACES_MAX];
	struct mk_link_at at[PLACES_MAX];
	char name[sizeof "255-255." REGION_HOST];
	unsigned n = c->peer <= REGION_MAX && c->tls != NULL ? places_of(c->peer, places) : 0;

	if (n == 0)
		return -MK_ENOENT;
	/* TLS sends it in clear, so a proxy or a packet capture can tell the links apart. */
	snprintf(name, sizeof name, "%hhu-%hhu." REGION_HOST, region_self(), c->peer);
	for (unsigned k = 0; k < n; k++)
		at[k] = (struct mk_link_at){ places[k].address, places[k].port };
	return mk_link_connect(region_inst, &(struct mk_link_to){ .size = sizeof(struct mk_link_to),
		.address = at[0].address, .port = at[0].port, .more = at + 1, .more_n = n - 1, .tls = c->tls,
		.name = name }, &link_ops, c, &c->link);
}

static void report_failure(struct mk_inst *, void *answer, void *data)
{
	struct conn *c = data;

	if (answer == NULL)
		atomic_store(&is_stopping, true);
	end(c, answer != NULL ? c->failure : stopping);
	release(c);
}

static void keep_answer(void *) { }

struct conn *conn_open(region_id to, const char *service, const struct conn_ops *ops, void *data)
{
	struct conn *c = mk_alloc(sizeof *c);
	struct mk_wait *later;
	int r;

	*c = (struct conn){ .ops = ops, .data = data, .service = service, .tls = registry_tls(), .peer = to,
		.is_outgoing = true };
	r = atomic_load(&is_stopping) ? -MK_ECLOSED : connect_link(c);
	if (r == -MK_ECLOSED) {
		mk_free(c);
		return NULL;
	}
	if (r == 0) {
		start_beats(c, 0);
		return c;
	}
	/* Unlike a timer, a wait also ends if the plugin stops. */
	c->failure = r == -MK_ENOENT ? "no IP address of it is known" : "there is no route to it";
	c->holds++;
	later = mk_wait_begin(region_inst, report_failure, c, keep_answer);
	mk_wait_end(&later, c);
	return c;
}

void conn_send(struct conn *c, struct mk_str head, struct mk_str body)
{
	/* Such a connection ends at its next beat, and must not learn a new secret before that. */
	if (c->link != NULL && !is_replaced(c))
		send_frame(c, FRAME_DATA, head, body);
}

void conn_pause(struct conn *c)
{
	c->is_paused = true;
	if (c->link != NULL)
		mk_link_pause(c->link);
}

static void on_resumption(struct mk_inst *, void *data)
{
	struct conn *c = data;

	c->resumption = NULL;
	c->holds++;
	deliver_kept(c);
	release(c);
}

void conn_resume(struct conn *c)
{
	if (!c->is_paused || c->link == NULL)
		return;
	c->is_paused = false;
	mk_link_resume(c->link);
	if (c->in.n > 0 && c->resumption == NULL)
		c->resumption = mk_timer_start_exact(region_inst, 0, on_resumption, c);
}

void conn_close(struct conn *c, const char *why)
{
	if (c->is_over)
		return;
	c->ops = NULL;
	if (why != NULL && c->link != NULL)
		refuse(c, why);
	else if (c->link == NULL || c->early.n == 0)
		end(c, NULL);
}

void conn_abort(struct conn *c)
{
	mk_buf_free(&c->early);
	conn_close(c, NULL);
}

region_id conn_peer(const struct conn *c) { return c->peer; }
void *conn_data(const struct conn *c) { return c->data; }
void conn_set_data(struct conn *c, void *data) { c->data = data; }

static void on_arrival(struct mk_link *l)
{
	struct conn *c = mk_link_data(l);
	void (*arrived)(struct conn *c) = c->arrived;

	c->arrived = NULL;
	c->beat = mk_timer_start(region_inst, c->beat_ms, on_beat, c);
	c->holds++;
	arrived(c);
	deliver_kept(c);
	release(c);
}

bool conn_go(struct conn *c, unsigned worker, void (*arrived)(struct conn *c))
{
	if (!c->is_open || c->link == NULL || !mk_link_go(c->link, worker, on_arrival))
		return false;
	c->arrived = arrived;
	mk_timer_stop(&c->beat);
	mk_timer_stop(&c->resumption);
	return true;
}
