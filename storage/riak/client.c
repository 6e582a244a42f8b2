/*
 * riak/client.c - frames, login, pipelining and failover
 */
#include "client.h"

#include <stdio.h>
#include <meerkat/secret.h>

#include "../remote/metrics.h"
#include "../remote/socket.h"

#define HEADER      5
#define FRAME_MAX   (512u << 20)       /* an answer has all siblings of an object */
#define SEND_MAX    (64u << 10)        /* bytes of requests that are framed at once */
#define RECEIVE_MAX (16u << 10)

struct riak_client {
	struct mk_inst *inst;
	struct remote_hosts *hosts;
	const struct remote_conf *conf;
	struct remote_socket socket;
	struct remote_attempt host;    /* of the socket                         */
	size_t at, end;                /* the unread part of `input`            */
	char input[RECEIVE_MAX];
	char error[600];
	const char *reason;            /* the end of `error`                    */
};

/* The requests of one call, on one connection. */
struct exchange {
	struct riak_request *q;
	size_t n, framed;
	struct pb_out frames;
	struct mk_str unsent;          /* the end of `frames`                   */
	struct mk_arena *arena;
	mk_usec deadline;
	void (*fn)(void *arg, struct mk_str part);     /* of a stream           */
	void *arg;
	bool has_answer, has_streamed;
};

static void count(const struct riak_client *c, uint32_t metric)
{
	if (c->inst != NULL)
		mk_metric_add(c->inst, metric, 1);
}

static enum riak_result fail(struct riak_client *c, enum riak_result r, const char *reason)
{
	snprintf(c->error, sizeof c->error, "%s: %.300s", c->host.address->text, reason);
	c->reason = c->error + strlen(c->host.address->text) + 2;
	return r;
}

/* Riak tells the kind of an error only in its text. */
static enum riak_result fail_by_answer(struct riak_client *c, struct mk_str answer)
{
	static const struct { const char *words; enum riak_result result; } kinds[] = {
		{ "too_large", RIAK_TOO_LARGE },
		{ "no_type", RIAK_NO_BUCKET_TYPE }, { "No bucket-type", RIAK_NO_BUCKET_TYPE },
		{ "Permission denied", RIAK_REFUSED }, { "Authentication failed", RIAK_REFUSED },
		{ "Security ", RIAK_REFUSED }, { "indexes_not_supported", RIAK_REFUSED },
		{ "is not enabled", RIAK_REFUSED },
	};
	struct mk_str said = pb_bytes(answer, ERROR_TEXT);
	char text[300] = "";

	for (size_t k = 0; k < said.n && k < sizeof text - 1; k++)
		text[k] = (char)(said.p[k] >= ' ' && said.p[k] <= '~' ? said.p[k] : ' ');
	for (size_t k = 0; k < sizeof kinds / sizeof *kinds; k++)
		if (strstr(text, kinds[k].words) != NULL)
			return fail(c, kinds[k].result, text);
	return fail(c, RIAK_UNAVAILABLE, text);
}

static void frame_more(struct exchange *x)
{
	x->frames.arena = x->arena;
	x->frames.n = 0;
	for (; x->framed < x->n && x->frames.n < SEND_MAX; x->framed++) {
		const struct riak_request *q = &x->q[x->framed];
		size_t n = q->body.n + 1;
		const char header[HEADER] = { (char)(n >> 24), (char)(n >> 16), (char)(n >> 8), (char)n,
			(char)q->code };

		if (q->is_answered)
			continue;
		pb_add_raw(&x->frames, (struct mk_str){ header, HEADER });
		pb_add_raw(&x->frames, q->body);
	}
	x->unsent = pb_written(&x->frames);
}

/* Sends while it waits for input, so that neither side blocks on full buffers. */
static bool refill(struct riak_client *c, struct exchange *x)
{
	for (;;) {
		if (x->unsent.n == 0)
			frame_more(x);
		ssize_t n = x->unsent.n != 0 ? remote_socket_send(&c->socket, x->unsent.p, x->unsent.n) : 0;

		if (n > 0) {
			x->unsent = (struct mk_str){ x->unsent.p + n, x->unsent.n - (size_t)n };
			continue;
		}
		if (n < 0 || !remote_socket_wait(&c->socket, x->unsent.n != 0, x->deadline))
			return false;
		n = remote_socket_receive(&c->socket, c->input, sizeof c->input);
		if (n != 0) {
			c->at = 0;
			c->end = n > 0 ? (size_t)n : 0;
			return n > 0;
		}
	}
}

/* out grows only as bytes arrive, whatever length the server has announced. */
static bool receive(struct riak_client *c, struct exchange *x, struct pb_out *out, size_t total)
{
	while (out->n < total) {
		if (c->at == c->end && !refill(c, x))
			return false;
		size_t n = c->end - c->at < total - out->n ? c->end - c->at : total - out->n;

		pb_add_raw(out, (struct mk_str){ c->input + c->at, n });
		c->at += n;
	}
	return true;
}

static enum riak_result receive_answer(struct riak_client *c, struct exchange *x, struct riak_request *q,
	struct mk_arena *a)
{
	unsigned char header[HEADER] = { 0 };
	struct pb_out head = { a, (char *)header, 0, HEADER }, body = { .arena = a };

	x->deadline = mk_now_usec() + c->conf->timeout * 1000;
	if (!receive(c, x, &head, HEADER))
		return fail(c, RIAK_UNAVAILABLE, c->socket.error);
	uint32_t n = (uint32_t)header[0] << 24 | (uint32_t)header[1] << 16 | header[2] << 8 | header[3];
	unsigned code = header[4], expected = q->code + (q->code != RIAK_START_TLS);

	if (n == 0 || n > FRAME_MAX || (code != expected && code != RIAK_ERROR))
		return fail(c, RIAK_UNAVAILABLE, "the answer is not from Riak's Protocol Buffers port");
	if (!receive(c, x, &body, n - 1))
		return fail(c, RIAK_UNAVAILABLE, c->socket.error);
	x->has_answer = true;
	q->answer = pb_written(&body);
	if (!pb_is_valid(q->answer))
		return fail(c, RIAK_UNAVAILABLE, "a malformed answer");
	return code == RIAK_ERROR ? fail_by_answer(c, q->answer) : RIAK_OK;
}

static enum riak_result receive_stream(struct riak_client *c, struct exchange *x, struct riak_request *q)
{
	enum riak_result r = RIAK_OK;

	for (bool is_done = false; r == RIAK_OK && !is_done; ) {
		struct mk_arena *a = mk_arena_new();

		r = receive_answer(c, x, q, a);
		if (r == RIAK_OK) {
			is_done = pb_number(q->answer, LIST_DONE) != 0;
			x->has_streamed = true;
			x->fn(x->arg, q->answer);
		}
		q->answer = MK_STR_NONE;
		mk_arena_free(&a);
	}
	return r;
}

/* After a failure the socket is closed, because answers may still be on their way. */
static enum riak_result exchange(struct riak_client *c, struct exchange *x)
{
	enum riak_result r = RIAK_OK;

	x->framed = 0;
	x->unsent = MK_STR_NONE;
	for (struct riak_request *q = x->q; q < x->q + x->n && r == RIAK_OK; q++) {
		mk_usec began = mk_now_usec();

		if (q->is_answered)
			continue;
		r = x->fn != NULL ? receive_stream(c, x, q) : receive_answer(c, x, q, x->arena);
		q->is_answered = r == RIAK_OK;
		if (q->is_answered && c->inst != NULL)
			mk_metric_observe(c->inst, REMOTE_METRIC_TIME, mk_now_usec() - began);
	}
	if (r != RIAK_OK)
		remote_socket_close(&c->socket);
	return r;
}

static void wipe(struct pb_out *o)
{
	if (o->p != NULL)
		explicit_bzero(o->p, o->capacity);
}

/* A step of the login. Wipes body, which may have the password. */
static enum riak_result ask(struct riak_client *c, enum riak_code code, struct pb_out *body)
{
	struct riak_request q = { .code = code, .body = pb_written(body) };
	struct exchange x = { .q = &q, .n = 1, .arena = body->arena };
	enum riak_result r = exchange(c, &x);

	wipe(&x.frames);
	wipe(body);
	return r;
}

/* With security on, Riak demands TLS and then a login. With security off, it refuses TLS. */
static enum riak_result log_in(struct riak_client *c)
{
	struct mk_arena *a = mk_arena_new();
	struct pb_out login = { .arena = a };
	enum riak_result r = ask(c, RIAK_START_TLS, &login);

	if (r == RIAK_OK) {
		int e = remote_socket_start_tls(&c->socket, c->host.address, c->conf, c->conf->timeout);

		/* Bytes that came before the handshake are not authenticated. */
		c->at = c->end = 0;
		if (e < 0)
			r = fail(c, e == -MK_EIO ? RIAK_REFUSED : RIAK_UNAVAILABLE, c->socket.error);
	}
	if (r == RIAK_OK) {
		pb_add_bytes(&login, LOGIN_USER, mk_strz(c->conf->user));
		pb_add_bytes(&login, LOGIN_PASSWORD, mk_strz(mk_secret(c->conf->password)));
		r = ask(c, RIAK_LOGIN, &login);
		if (r != RIAK_OK && r != RIAK_UNAVAILABLE)
			mk_secret_reread(c->conf->password);
	}
	mk_arena_free(&a);
	return r;
}

static enum riak_result connect_host(struct riak_client *c)
{
	const struct remote_conf plain = { .tls = MK_TLS_DISABLE };

	c->at = c->end = 0;
	if (remote_socket_open(&c->socket, c->host.address, &plain, remote_hosts_connect_ms(c->hosts)) < 0)
		return fail(c, RIAK_UNAVAILABLE, c->socket.error);
	count(c, REMOTE_METRIC_CONNECTS);
	return mk_tls_for(c->conf->tls, c->host.address->name) != MK_TLS_DISABLE ? log_in(c) : RIAK_OK;
}

static enum riak_result run(struct riak_client *c, struct exchange *x)
{
	struct remote_attempt try = { 0 };
	enum riak_result r = RIAK_UNAVAILABLE;
	bool has_failed = c->socket.is_open;

	if (c->socket.is_open) {
		mk_usec began = mk_now_usec();

		r = exchange(c, x);
		if (r != RIAK_UNAVAILABLE || x->has_streamed)
			return r;
		count(c, REMOTE_METRIC_FAILURES);
		/* A quick end without an answer may only mean that the server has closed an idle connection.
		 * Then this host gets another chance. */
		if (x->has_answer || mk_now_usec() - began >= c->conf->timeout * 1000 / 2) {
			c->host.started = began;
			remote_hosts_failed(c->hosts, &c->host, c->reason);
			try = (struct remote_attempt){ .index = c->host.index,
				.tried = UINT64_C(1) << c->host.index };
		}
	}
	for (; !x->has_streamed && remote_hosts_next(c->hosts, &try); has_failed = true) {
		if (has_failed && try.index != c->host.index)
			count(c, REMOTE_METRIC_FAILOVERS);
		c->host = try;
		r = connect_host(c);
		bool is_connected = r == RIAK_OK;

		if (is_connected)
			r = exchange(c, x);
		if (is_connected && r != RIAK_UNAVAILABLE) {
			remote_hosts_succeeded(c->hosts, &try);
			break;
		}
		count(c, REMOTE_METRIC_FAILURES);
		remote_hosts_failed(c->hosts, &try, c->reason);
	}
	return r;
}

enum riak_result riak_run(struct riak_client *c, struct riak_request *q, size_t n, struct mk_arena *a)
{
	return n != 0 ? run(c, &(struct exchange){ .q = q, .n = n, .arena = a }) : RIAK_OK;
}

enum riak_result riak_stream(struct riak_client *c, struct riak_request *q,
	void (*fn)(void *arg, struct mk_str part), void *arg)
{
	struct exchange x = { .q = q, .n = 1, .arena = mk_arena_new(), .fn = fn, .arg = arg };
	enum riak_result r = run(c, &x);

	mk_arena_free(&x.arena);
	return r;
}

const char *riak_error(const struct riak_client *c)
{
	return c->error;
}

struct riak_client *riak_client_new(struct mk_inst *i, struct remote_hosts *h, const struct remote_conf *c)
{
	struct riak_client *client = mk_alloc(sizeof *client);

	client->inst = i;
	client->hosts = h;
	client->conf = c;
	return client;
}

void riak_client_free(struct riak_client **c)
{
	if (*c != NULL)
		remote_socket_close(&(*c)->socket);
	mk_free(*c);
	*c = NULL;
}
