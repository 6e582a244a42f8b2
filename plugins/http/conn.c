/*
 * http/conn.c - a connection: requests one after another
 *
 * One request at a time: while it is worked on, nothing is read, and what has
 * come in behind it waits in memory, 64 KB at most. What came in is wiped, as it may
 * hold a password. Three clocks: for a head, for a body (of a stream: for each piece),
 * between requests. A connection is its worker's; between requests it may go to another one.
 */
#include "http.h"

#include <meerkat/fair.h>
#include <meerkat/lease.h>
#include <meerkat/pool.h>
#include <meerkat/waiting.h>
#include <meerkat/memory.h>
#include <stdio.h>

#define MOVES_MAX 4                    /* of a connection                       */
#define ROOM_POLL_MS 100

enum state { HEAD, BODY, BUSY };
struct conn {
	struct mk_link *link;
	struct mk_inst *inst;
	const struct settings *conf;   /* of the link's listener                */
	struct mk_timer *timer;
	struct mk_http_req *req;       /* BODY, BUSY                            */
	enum state state;
	bool running;                  /* run() is on the stack                 */
	bool over;                     /* to be freed when it isn't             */
	bool paused;
	bool is_put_off;               /* a request waits for the end of the node's pause, or for room */
	bool moves;                    /* to next_worker, between requests      */
	uint8_t moves_n;
	unsigned next_worker;
	struct http_chunks chunks;
	struct mk_buf in;              /* not used yet                          */
	struct mk_buf body;            /* empty if the route gets it in pieces  */
	size_t body_n, body_max;
};

static void run(struct conn *c);

struct mk_link *http_conn_link(const struct conn *c) { return c->link; }
struct mk_inst *http_conn_inst(const struct conn *c) { return c->inst; }

/* ---- memory -------------------------------------------------------------------------- */

static void used(struct conn *c, size_t n)
{
	if (n == 0)
		return;
	memmove(c->in.p, c->in.p + n, c->in.n - n);
	explicit_bzero(c->in.p + c->in.n - n, n);
	c->in.n -= n;
	if (c->in.n == 0)
		mk_buf_free_secret(&c->in);
}

static bool is_streamed(const struct mk_http_req *r)
{
	return r->route != NULL && r->route->stream != NULL;
}

static bool hears_end(const struct mk_http_req *r)
{
	return r->route != NULL && r->route->stream == NULL && r->route->fn != NULL &&
	       r->route->lost != NULL;
}

static void conn_free(struct conn *c)
{
	struct mk_http_req *r = c->req;

	mk_timer_stop(&c->timer);
	mk_buf_free_secret(&c->in);
	mk_buf_free_secret(&c->body);
	/* One that is being worked on is freed when it is answered. */
	if (r != NULL && (c->state == BUSY || r->is_open)) {
		r->conn = NULL;
		if (r->waits)
			;
		else if (r->relay != NULL)
			http_relay_hang_up(r);
		else if (is_streamed(r) && r->route->stream->lost != NULL)
			r->route->stream->lost(r->giver, &http_functions, r);
		else if (hears_end(r))
			r->route->lost(r->giver, &http_functions, r);
	} else {
		http_req_free(&r);
	}
	mk_free(c);
}

/* The link is not ours any more. */
static void end(struct conn *c)
{
	mk_timer_stop(&c->timer);
	c->over = true;
	if (!c->running)
		conn_free(c);
}

static void close_now(struct conn *c)
{
	mk_link_close(c->link);
	end(c);
}

/* ---- answers ---------------------------------------------------------------------------- */

/* Refused before there is a request: nothing more is read. */
static void refuse(struct conn *c, int status)
{
	char date[32];
	const char *text;

	http_date(date, mk_wall_ms());
	text = mk_arena_printf(mk_turn_arena(), "HTTP/1.1 %d %s\r\nDate: %s\r\n"
		"Connection: close\r\nContent-Length: 0\r\n\r\n", status, http_reason(status), date);
	mk_metric_add(c->inst, M_BAD, 1);
	mk_log(c->inst, MK_DEBUG, "request refused", "status=%d remote=%s", status,
		mk_link_remote(c->link));
	if (c->req == NULL || !c->req->has_begun)
		mk_link_send(c->link, text, strlen(text));
	close_now(c);
}

static void too_slow(struct mk_inst *i, void *data)
{
	struct conn *c = data;

	(void)i;
	c->timer = NULL;
	/* Between requests there is nobody to tell (RFC 9110 15.5.9). */
	if (c->state == HEAD && c->in.n == 0)
		close_now(c);
	else
		refuse(c, 408);
}

static void clock_for(struct conn *c, int64_t ms)
{
	mk_timer_stop(&c->timer);
	if (ms > 0)
		c->timer = mk_timer_start(c->inst, ms, too_slow, c);
}

static void log_request(const struct conn *c, const struct mk_http_req *r)
{
	mk_metric_add(c->inst, M_REQUESTS, 1);
	if (mk_log_enabled(MK_DEBUG))
		mk_log(c->inst, MK_DEBUG, "request", "method=%.20s path=%s status=%d bytes=%zu remote=%s",
			mk_arena_strndup(r->arena, r->head.method.p, r->head.method.n), http_path_for_log(r),
			r->status, r->content.n + r->sent_n, mk_link_remote(c->link));
}

void http_begin(struct mk_http_req *r, int64_t length)
{
	struct conn *c = r->conn;
	struct mk_str head;

	http_release(r);
	r->has_begun = true;
	r->left = length >= 0 ? length : r->head.minor > 0 ? -1 : -2;
	if (c == NULL)
		return;
	r->closes |= r->left == -2 || r->is_open;
	http_listener_fields(r, c->conf);
	head = http_req_render_head(r, r->left);
	mk_link_send(c->link, head.p, head.n);
	http_recheck_begin(c->inst, r);
	if (r->login != NULL && c->paused)
		run(c);
}

bool http_send(struct mk_http_req *r, struct mk_str piece)
{
	return r->login != NULL && r->conn != NULL ? http_recheck_send(r, piece) : http_send_now(r, piece);
}

bool http_send_now(struct mk_http_req *r, struct mk_str piece)
{
	char size[24];

	if (r->conn == NULL || !r->has_begun)
		return false;
	if (r->left >= 0) {
		if ((int64_t)piece.n > r->left)        /* it would be the next answer   */
			piece.n = (size_t)r->left;
		r->left -= (int64_t)piece.n;
	}
	if (piece.n == 0 || r->is_head)
		return true;
	r->sent_n += piece.n;
	if (r->left == -1)
		mk_link_send(r->conn->link, size, (size_t)snprintf(size, sizeof size, "%zx\r\n", piece.n));
	mk_link_send(r->conn->link, piece.p, piece.n);
	if (r->left == -1)
		mk_link_send(r->conn->link, "\r\n", 2);
	return mk_link_unsent(r->conn->link) == 0;
}

void http_hold(struct mk_http_req *r, bool holds)
{
	r->holds = holds;
	if (r->conn != NULL && !holds)
		run(r->conn);
}

void http_next_on(struct mk_http_req *r, unsigned worker)
{
	struct conn *c = r->conn;

	if (c == NULL)
		return;
	c->moves = worker != mk_worker_here() && c->moves_n < MOVES_MAX;
	c->next_worker = worker;
}

/* Only a GET can be refused after its handler has run, because it has changed nothing. */
static void refuse_if_too_large(struct mk_http_req *r)
{
	if (r->method != MK_HTTP_GET || r->asker.account == NULL ||
	    r->content.n <= mk_memory_allowance(r->content.n))
		return;
	r->out.n = 0;
	r->has_cors = false;
	http_req_plain(r, 503);
}

/* What is left to say: the whole answer, or the end of one that was sent in pieces. */
static void say_rest(struct conn *c, struct mk_http_req *r)
{
	struct mk_str bytes;

	if (!r->has_begun) {
		refuse_if_too_large(r);
		http_listener_fields(r, c->conf);
		bytes = http_req_render(r);
		mk_link_send(c->link, bytes.p, bytes.n);
	} else if (r->left == -1 && !r->is_head) {
		mk_link_send(c->link, "0\r\n\r\n", 5);
	} else if (r->left > 0 && !r->is_head) {
		r->closes = true;
	}
}

void http_cut(struct mk_http_req *r)
{
	say_rest(r->conn, r);
	close_now(r->conn);
}

void http_disconnect(struct mk_http_req *r) { close_now(r->conn); }

void http_abort(struct mk_http_req *r)
{
	struct conn *c = r->conn;

	if (c != NULL) {
		http_proxy_leave(r);
		c->req = NULL;
		close_now(c);
	}
	http_req_free(&r);
}

void http_answer(struct mk_http_req *r)
{
	struct conn *c = r->conn;

	if (c == NULL) {
		if (http_is_relayed_here(r))
			http_relay_answer(r);
		http_req_free(&r);
		return;
	}
	if (http_recheck_delays_answer(r))
		return;
	r->closes |= r->is_open;       /* what is left of its body is not read  */
	say_rest(c, r);
	log_request(c, r);
	http_proxy_leave(r);
	c->req = NULL;
	c->state = HEAD;
	bool closes = r->closes;
	http_req_free(&r);
	if (closes) {
		close_now(c);
		return;
	}
	clock_for(c, c->in.n > 0 ? c->conf->header_timeout : c->conf->idle_timeout);
	run(c);
}

struct mk_link *http_upgrade(struct mk_http_req *r, const char *protocol, struct mk_str *rest_out)
{
	struct conn *c = r->conn;
	struct mk_link *l = c->link;
	struct mk_str bytes;

	mk_link_set_retryable(l, false);
	r->status = 101;
	http_functions.set(r, "Upgrade", protocol);
	http_functions.set(r, "Connection", "Upgrade");
	bytes = http_req_render(r);
	log_request(c, r);
	mk_link_send(l, bytes.p, bytes.n);
	if (c->paused)
		mk_link_resume(l);
	rest_out->p = c->in.n > 0 ? mk_arena_strndup(mk_turn_arena(), c->in.p, c->in.n) : "";
	rest_out->n = c->in.n;
	c->req = NULL;
	c->state = HEAD;
	http_req_free(&r);
	end(c);
	return l;
}

/* ---- a request ------------------------------------------------------------------------------ */

static void call_stored(struct mk_http_req *r, void *st)
{
	r->route->stored_fn(r->giver, &http_functions, r, st);
}

static void job_run(struct mk_inst *, struct mk_store *st, void *data)
{
	struct mk_http_req *r = data;

	/* Its own answer, if its plugin stops before it begins, is done()'s. */
	r->status = 200;
	http_charged(r, call_stored, st);
}

static void job_done(struct mk_inst *i, void *data)
{
	struct mk_http_req *r = data;

	(void)i;
	r->in_job = false;
	if (r->status == 0)
		http_req_plain(r, 503);
	http_answer(r);
}

static void refuse_request(struct mk_http_req *r, int status)
{
	if (r->content.n == 0 && status != 204)
		http_req_plain(r, status);
	r->status = status;
	http_answer(r);
}

/* It is complete; status: what http_route says. */
static void serve(struct conn *c, int status)
{
	struct mk_http_req *r = c->req;

	mk_timer_stop(&c->timer);
	c->state = BUSY;
	if (c->body_n > 0) {
		r->body = (struct mk_str){ mk_arena_strndup(r->arena, c->body.p, c->body_n), c->body_n };
		mk_buf_free_secret(&c->body);
		c->body_n = 0;
	}
	if (status == 0 && !http_has_room(r, r->body.n))
		status = 503;
	if (status != 0) {
		refuse_request(r, status);
	} else if (r->route->fn != NULL) {
		http_handler_call(r);
		/* Without a body a stream is at its end already. */
		if (c->req == r && is_streamed(r) && r->route->stream->data != NULL)
			r->route->stream->data(r->giver, &http_functions, r, MK_STR_NONE);
	} else {
		r->status = 0;
		r->in_job = true;
		/* The metrics have their own thread, because all others may be waiting for storage. */
		if (r->giver == c->inst && mk_streq(r->route->name, "metrics"))
			mk_job_in(c->inst, mk_inst_data(c->inst), job_run, job_done, r);
		else
			mk_job_for(r->giver, r->account, job_run, job_done, r);
	}
}

/* The body comes to the handler in pieces. */
static void open_stream(struct conn *c)
{
	struct mk_http_req *r = c->req;

	r->is_open = true;
	c->state = BODY;
	memset(&c->chunks, 0, sizeof c->chunks);
	clock_for(c, c->conf->body_timeout);
	http_handler_call(r);
	if (c->req == r && r->head.wants_continue && c->in.n == 0 && !r->has_begun)
		mk_link_send(c->link, "HTTP/1.1 100 Continue\r\n\r\n", 25);
}

static void suspend(struct conn *c)
{
	mk_timer_stop(&c->timer);
	c->state = BUSY;
	c->req->waits = true;
}

/* The other region that has to serve r, or 0. */
static unsigned home_region(const struct mk_http_req *r)
{
	uint32_t flags = MK_HTTP_AT_HOME | (r->is_admin ? 0 : MK_HTTP_USERS_AT_HOME);

	return r->account != NULL && (r->route->flags & flags) ? mk_region_of(r->account) : 0;
}

/* Hands the connection over to that region, which closes it after this request: the next one may be somebody
 * else's. False: it can't be reached. */
static bool carry(struct conn *c, unsigned region)
{
	static const char failure[] = "HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\n"
		"Content-Length: 0\r\n\r\n";
	struct mk_http_req *r = c->req;
	struct mk_str head = http_req_head_to_pass_on(r, "Connection:close\r\n");
	struct mk_buf all = { 0 };
	int err;

	mk_buf_add_secret(&all, head.p, head.n);
	explicit_bzero((char *)head.p, head.n);
	mk_buf_add_secret(&all, c->in.p, c->in.n);
	err = mk_link_carry_to(c->link, region, http_route_note(r), (struct mk_str){ all.p, all.n }, failure);
	mk_buf_free_secret(&all);
	if (err < 0)
		return false;
	c->req = NULL;
	http_req_free(&r);
	end(c);
	return true;
}

/* With what comes behind the head, now that http_route has said what is to become of it. */
static bool go_on(struct conn *c, int status)
{
	struct mk_http_req *r = c->req;

	if (status == 0 && home_region(r) != 0) {
		if (carry(c, home_region(r)))
			return false;
		status = 503;
	}
	if (status == 0 && !http_admit(c->inst, r)) {
		suspend(c);
		return false;
	}
	if (r->head.length <= 0 && !r->head.chunked) {
		serve(c, status);
		return true;
	}
	/* What nobody wants isn't read: refused now, and not in step any more. */
	c->body_max = status == 0 ? r->route->body_max : 0;
	if (status == 0 && is_streamed(r) && c->body_max == 0)
		c->body_max = SIZE_MAX / 2;
	if (status == 0 && r->head.length > (int64_t)c->body_max)
		status = 413;
	if (status == 0 && is_streamed(r) && !(r->route->flags & MK_HTTP_WHOLE_BODY) && !http_has_room(r, 0))
		status = 503;
	if (status != 0) {
		r->closes = true;
		c->state = BUSY;
		refuse_request(r, status);
		return false;
	}
	if (is_streamed(r) && !(r->route->flags & MK_HTTP_WHOLE_BODY)) {
		open_stream(c);
		return true;
	}
	if (r->head.wants_continue && c->in.n == 0)
		mk_link_send(c->link, "HTTP/1.1 100 Continue\r\n\r\n", 25);
	memset(&c->chunks, 0, sizeof c->chunks);
	c->state = BODY;
	clock_for(c, c->conf->body_timeout);
	return true;
}

/* Whether the request line asks for what a paused node must still tell: its state. */
static bool is_health_check(const struct conn *c)
{
	static const char *const lines[] = { " /ready", " /health", " /metrics" };
	const char *path = memchr(c->in.p, ' ', c->in.n);
	size_t left = path != NULL ? c->in.n - (size_t)(path - c->in.p) : 0;

	for (size_t k = 0; k < sizeof lines / sizeof *lines; k++) {
		size_t n = strlen(lines[k]);

		if (left > n && memcmp(path, lines[k], n) == 0 && (path[n] == ' ' || path[n] == '?'))
			return true;
	}
	return false;
}

/* Timers run only when the pause is over. */
static void after_pause(struct mk_inst *i, void *data)
{
	struct conn *c = data;

	(void)i;
	c->timer = NULL;
	c->is_put_off = false;
	if (c->state == BODY)
		clock_for(c, c->conf->body_timeout);
	run(c);
}

static void put_off(struct conn *c, int64_t ms)
{
	c->is_put_off = true;
	mk_timer_stop(&c->timer);
	c->timer = mk_timer_start(c->inst, ms, after_pause, c);
}

/* false: there is nothing more to do for now. */
static bool read_head(struct conn *c)
{
	struct http_head h;
	int n, status = 400;

	if (c->in.n == 0)
		return false;
	n = http_head_parse(c->in.p, c->in.n, &h);
	if (n < 0) {
		refuse(c, -n);
		return false;
	}
	if (n == 0)
		return false;
	if (mk_server_is_starting() && !is_health_check(c)) {
		refuse(c, 503);
		return false;
	}
	if (mk_server_is_paused() && !is_health_check(c)) {
		put_off(c, 1);
		return false;
	}
	c->req = http_req_new(c, c->in.p, (size_t)n, &status);
	used(c, (size_t)n);
	if (c->req == NULL) {
		refuse(c, status);
		return false;
	}
	c->req->closes |= h.form == HTTP_AUTHORITY;
	status = http_proxy_enter(c->conf, c->req);
	if (status == 0)
		status = http_route(c->inst, c->conf, c->req);
	/* Credentials that are in storage can't be checked now. */
	if (status == HTTP_WAITS && (mk_server_is_starting() || mk_server_is_paused()))
		status = 503;
	if (status != HTTP_WAITS)
		return go_on(c, status);
	suspend(c);
	http_ask_storage(c->inst, c->req);
	return false;
}

void http_known(struct mk_http_req *r)
{
	struct conn *c = r->conn;

	r->waits = false;
	if (c == NULL) {
		http_req_free(&r);
		return;
	}
	c->running = true;
	go_on(c, http_route(c->inst, c->conf, r));
	c->running = false;
	run(c);
}

/* Takes a piece of the body; false: the request was answered meanwhile. */
static bool take(struct conn *c, const char *p, size_t n)
{
	struct mk_http_req *r = c->req;

	c->body_n += n;
	if (!r->is_open) {
		mk_buf_add_secret(&c->body, p, n);
		return true;
	}
	clock_for(c, c->conf->body_timeout);
	if (r->route->stream->data != NULL)
		r->route->stream->data(r->giver, &http_functions, r, (struct mk_str){ p, n });
	return c->req == r;
}

static void body_over(struct conn *c)
{
	struct mk_http_req *r = c->req;

	if (!r->is_open) {
		/* Its route may have gone meanwhile. */
		serve(c, http_route(c->inst, c->conf, r));
		return;
	}
	mk_timer_stop(&c->timer);
	c->state = BUSY;
	c->body_n = 0;
	r->is_open = false;
	if (r->route->stream->data != NULL)
		r->route->stream->data(r->giver, &http_functions, r, MK_STR_NONE);
}

/* Likewise. */
static bool read_body(struct conn *c)
{
	size_t at = 0;

	if (c->req->holds)
		return false;
	/* Its handler has begun, so it can't be refused any more. */
	if (c->req->is_open && c->in.n != 0 && !http_has_room(c->req, c->in.n)) {
		put_off(c, ROOM_POLL_MS);
		return false;
	}
	if (!c->req->head.chunked) {
		size_t want = (size_t)c->req->head.length - c->body_n;
		size_t n = c->in.n < want ? c->in.n : want;
		bool goes_on = n == 0 || take(c, c->in.p, n);
		used(c, n);
		if (!goes_on)
			return true;
		if (n < want || c->req->holds)
			return false;
		body_over(c);
		return true;
	}
	while (at < c->in.n && !c->req->holds) {
		struct mk_str data;
		size_t n = 0;
		int r = http_chunks_feed(&c->chunks, c->in.p + at, c->in.n - at, &n, &data);
		at += n;
		if (r == HTTP_CHUNKS_BAD) {
			refuse(c, 400);
			return false;
		}
		if (r == HTTP_CHUNKS_DATA) {
			if (data.n > c->body_max - c->body_n) {
				refuse(c, 413);
				return false;
			}
			if (!take(c, data.p, data.n)) {
				used(c, at);
				return true;
			}
		} else if (r == HTTP_CHUNKS_END) {
			used(c, at);
			body_over(c);
			return true;
		}
	}
	used(c, at);
	return false;
}

static void on_arrived(struct mk_link *l)
{
	struct conn *c = mk_link_data(l);

	clock_for(c, c->conf->idle_timeout);
}

static void move(struct conn *c)
{
	c->moves = false;
	c->moves_n++;
	if (mk_link_go(c->link, c->next_worker, on_arrived))
		mk_timer_stop(&c->timer);
}

static void run(struct conn *c)
{
	bool more = true;

	/* From an answer within its handler: the loop below goes on. */
	if (c->running)
		return;
	c->running = true;
	while (more && !c->over && c->state != BUSY && !c->is_put_off)
		more = c->state == HEAD ? read_head(c) : read_body(c);
	c->running = false;
	if (c->over) {
		conn_free(c);
		return;
	}
	/* Its client's end can be heard as long as nothing comes behind a request. */
	bool pauses = (c->state == BUSY && (c->in.n > 0 || (!hears_end(c->req) && c->req->login == NULL))) ||
		(c->req != NULL && c->req->holds) || c->is_put_off;
	if (pauses != c->paused) {
		c->paused = pauses;
		if (c->paused)
			mk_link_pause(c->link);
		else
			mk_link_resume(c->link);
	}
	if (c->moves && c->state == HEAD && c->in.n == 0)
		move(c);
}

/* ---- the link ----------------------------------------------------------------------------------- */

static void on_data(struct mk_link *l, const char *p, size_t n)
{
	struct conn *c = mk_link_data(l);

	/* The time for a head begins with its first byte, and nothing renews it. */
	if (c->state == HEAD && c->in.n == 0)
		clock_for(c, c->conf->header_timeout);
	mk_buf_add_secret(&c->in, p, n);
	run(c);
}

static void on_closed(struct mk_link *l, enum mk_link_end why)
{
	(void)why;
	end(mk_link_data(l));
}

static void on_drained(struct mk_link *l)
{
	const struct conn *c = mk_link_data(l);
	struct mk_http_req *r = c->req;

	if (r != NULL && r->has_begun && !r->waits && is_streamed(r) && r->route->stream->sent != NULL)
		r->route->stream->sent(r->giver, &http_functions, r);
}

static const struct mk_link_ops link_ops = {
	.size = sizeof link_ops, .data = on_data, .closed = on_closed, .drained = on_drained
};

void http_accepted(struct mk_inst *i, struct mk_link *l)
{
	struct conn *c = mk_alloc(sizeof *c);

	c->link = l;
	c->inst = i;
	c->conf = mk_link_conf(l);
	mk_link_give(l, i, &link_ops, c);
	mk_link_set_retryable(l, true);
	clock_for(c, c->conf->header_timeout);
}
