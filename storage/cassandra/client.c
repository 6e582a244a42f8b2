/*
 * cassandra/client.c - a blocking connection to a Cassandra cluster
 *
 * Between calls no request is in flight: a connection that has timed out is closed.
 */
#include "client.h"

#include <stdio.h>

#include <meerkat/metric.h>
#include <meerkat/lease.h>
#include <meerkat/secret.h>

#include "../remote/socket.h"

#define READ_BYTES   65536
#define UNSENT_BYTES (1 << 20)         /* encode no further requests above this */
#define KEPT_BYTES   (1 << 18)         /* larger buffers are freed after a call */
#define PAGE_BYTES   (4u << 20)
#define PAGE_MAX     500               /* rows; the next ones may be much larger */
#define ID_MAX       64
#define ROUNDS       3                 /* attempts of a request on one host     */
#define CLOCK_USEC   (INT64_C(3600) * 1000000) /* then the host's clock is read again */

struct prepared {
	struct prepared *next;
	char *text;
	char id[ID_MAX];
	size_t id_size;
};

struct cql_client {
	struct mk_inst *inst;
	const struct remote_conf *conf;
	struct remote_hosts *hosts;
	struct remote_attempt host;    /* the one that the socket leads to      */
	struct remote_socket socket;
	struct mk_buf in, out;
	size_t consumed, sent;         /* of in and out                         */
	struct prepared *prepared;     /* on this connection                    */
	mk_usec clock_offset;          /* the host's clock minus ours, or a little less */
	mk_usec clock_valid_until;
	char failure[700];
};

static void count(const struct cql_client *c, uint32_t metric)
{
	if (c->inst != NULL)
		mk_metric_add(c->inst, metric, 1);
}

static bool fail(struct cql_client *c, struct mk_str why)
{
	snprintf(c->failure, sizeof c->failure, "%s: %.*s", c->host.address->text, (int)why.n,
		why.n != 0 ? why.p : "");
	count(c, CQL_METRIC_FAILURES);
	return false;
}

static void forget_prepared(struct cql_client *c)
{
	for (struct prepared *p; (p = c->prepared) != NULL; mk_free(p)) {
		c->prepared = p->next;
		mk_free(p->text);
	}
}

static void buffer_reset(struct mk_buf *b, size_t *position, size_t kept)
{
	if (b->cap > kept)
		mk_buf_free(b);
	b->n = *position = 0;
}

static void disconnect(struct cql_client *c)
{
	remote_socket_close(&c->socket);
	c->clock_valid_until = 0;
	forget_prepared(c);
	buffer_reset(&c->in, &c->consumed, 0);
	buffer_reset(&c->out, &c->sent, 0);
}

struct cql_client *cql_client_new(struct mk_inst *i, struct remote_hosts *hosts, const struct remote_conf *c)
{
	struct cql_client *client = mk_alloc(sizeof *client);

	client->inst = i;
	client->hosts = hosts;
	client->conf = c;
	return client;
}

void cql_client_free(struct cql_client **c)
{
	if (*c != NULL)
		disconnect(*c);
	mk_free(*c);
	*c = NULL;
}

const char *cql_failure(const struct cql_client *c)
{
	return c->failure;
}

/* ---- frames ------------------------------------------------------------------------ */

/* Sends what the socket takes. */
static bool flush(struct cql_client *c)
{
	ssize_t n = 1;

	while (c->sent < c->out.n &&
	       (n = remote_socket_send(&c->socket, c->out.p + c->sent, c->out.n - c->sent)) > 0)
		c->sent += (size_t)n;
	if (c->sent == c->out.n)
		buffer_reset(&c->out, &c->sent, KEPT_BYTES);
	return n >= 0;
}

/* Sends and receives until more input has come. */
static bool transfer(struct cql_client *c)
{
	mk_usec deadline = mk_now_usec() + c->conf->timeout * 1000;
	ssize_t n = 0;

	if (c->consumed != 0)
		memmove(c->in.p, c->in.p + c->consumed, c->in.n - c->consumed);
	c->in.n -= c->consumed;
	c->consumed = 0;
	while (n == 0 && flush(c) && remote_socket_wait(&c->socket, c->out.n != 0, deadline))
		n = remote_socket_receive(&c->socket, mk_buf_need(&c->in, READ_BYTES), READ_BYTES);
	if (n <= 0)
		return fail(c, mk_strz(c->socket.error));
	c->in.n += (size_t)n;
	return true;
}

/* Waits for the next reply. False: the connection can only be closed. */
static bool receive(struct cql_client *c, struct mk_arena *a, struct cql_reply *out)
{
	while (c->in.n - c->consumed < CQL_HEADER)
		if (!transfer(c))
			return false;
	size_t size = cql_frame_size(c->in.p + c->consumed);

	if (size == 0)
		return fail(c, MK_STR("the reply is not CQL version 4; check port and tls"));
	while (c->in.n - c->consumed < size)
		if (!transfer(c))
			return false;
	char *frame = memcpy(mk_arena_alloc(a, size), c->in.p + c->consumed, size);

	c->consumed += size;
	if (c->consumed == c->in.n)
		buffer_reset(&c->in, &c->consumed, KEPT_BYTES);
	return cql_read_reply((struct mk_str){ frame, size }, a, out) || fail(c, MK_STR("malformed reply"));
}

/* ---- connecting -------------------------------------------------------------------- */

static int log_in(struct cql_client *c, struct mk_arena *a)
{
	struct cql_reply r = { 0 };

	cql_write_startup(&c->out, 0);
	if (!receive(c, a, &r))
		return -MK_EAGAIN;
	if (r.opcode == CQL_AUTHENTICATE) {
		if (c->conf->user == NULL) {
			fail(c, MK_STR("the server requires a login; set user and password"));
			return -MK_EIO;
		}
		cql_write_login(&c->out, 0, c->conf->user, mk_secret(c->conf->password));
		if (!receive(c, a, &r))
			return -MK_EAGAIN;
	}
	if (r.opcode == CQL_READY || r.opcode == CQL_AUTH_SUCCESS)
		return 0;
	fail(c, r.opcode == CQL_ERROR ? r.message : MK_STR("the server does not accept a password login"));
	if (mk_secret_reread(c->conf->password))
		return -MK_EAGAIN;
	return r.opcode != CQL_ERROR || cql_means(&r, CQL_IS_REFUSED) ? -MK_EIO : -MK_EAGAIN;
}

/* Tries the hosts that c->host has not tried yet. */
static int connect_next(struct cql_client *c)
{
	struct mk_arena *a = mk_arena_new();
	int result = -MK_EAGAIN;

	while (result < 0 && remote_hosts_next(c->hosts, &c->host)) {
		int e = remote_socket_open(&c->socket, c->host.address, c->conf,
			remote_hosts_connect_ms(c->hosts));

		if (e < 0)
			fail(c, mk_strz(c->socket.error));
		else
			e = log_in(c, a);
		if (e == 0) {
			remote_hosts_succeeded(c->hosts, &c->host);
			count(c, CQL_METRIC_CONNECTS);
		} else {
			remote_hosts_failed(c->hosts, &c->host, c->failure);
			disconnect(c);
		}
		result = e != -MK_EAGAIN ? e : result;
	}
	mk_arena_free(&a);
	return result;
}

int cql_connect(struct cql_client *c)
{
	/* An idle connection has input only if the server has closed it. */
	if (c->socket.is_open && remote_socket_receive(&c->socket, &(char){ 0 }, 1) != 0)
		disconnect(c);
	c->host.tried = c->socket.is_open ? UINT64_C(1) << c->host.index : 0;
	c->host.started = mk_now_usec();
	return c->socket.is_open ? 0 : connect_next(c);
}

/* ---- requests ---------------------------------------------------------------------- */

/* Sets the ids of q's statements. If the server refuses one, that is q's answer. */
static bool prepare(struct cql_client *c, struct cql_request *q, struct mk_arena *a)
{
	for (struct cql_statement *s = q->statements; s < q->statements + q->n; s++) {
		struct prepared *p = c->prepared;

		s->id = MK_STR_NONE;
		if (s->n == 0)
			continue;
		while (p != NULL && strcmp(p->text, s->text) != 0)
			p = p->next;
		if (p == NULL) {
			cql_write_prepare(&c->out, 0, s->text);
			if (!receive(c, a, &q->reply))
				return false;
			q->is_answered = q->reply.opcode == CQL_ERROR;
			if (q->is_answered)
				return true;
			if (q->reply.id.n == 0 || q->reply.id.n > ID_MAX)
				return fail(c, MK_STR("malformed reply to PREPARE"));
			p = mk_alloc(sizeof *p);
			*p = (struct prepared){ c->prepared, mk_strdup(s->text), .id_size = q->reply.id.n };
			memcpy(p->id, q->reply.id.p, p->id_size);
			c->prepared = p;
		}
		s->id = (struct mk_str){ p->id, p->id_size };
	}
	return true;
}

static bool clock_read(struct cql_client *c, struct mk_arena *a)
{
	const struct cql_statement s = { .text = "SELECT toUnixTimestamp(now()) FROM system.local" };
	struct cql_reply r = { 0 };

	if (mk_now_usec() < c->clock_valid_until)
		return true;
	cql_write_request(&c->out, 0, &s, 1, &(struct cql_options){ .consistency = CQL_LOCAL_QUORUM });
	if (!receive(c, a, &r))
		return false;
	int64_t ms = r.opcode == CQL_RESULT ? cql_integer(cql_cell(&r, 0, 0)) : 0;

	if (ms <= 0 || ms > INT64_MAX / 2000)
		return fail(c, r.opcode == CQL_ERROR ? r.message : MK_STR("the host does not tell its time"));
	c->clock_offset = ms * 1000 - mk_now_usec();
	c->clock_valid_until = mk_now_usec() + CLOCK_USEC;
	return true;
}

/* Sends the requests that have no answer. False: the connection can only be closed. */
static bool exchange(struct cql_client *c, struct cql_request *q, size_t n, struct mk_arena *a)
{
	struct cql_request *flying[CQL_IN_FLIGHT] = { 0 };
	int16_t idle[CQL_IN_FLIGHT];
	size_t next = 0, idles = 0;
	struct cql_reply r = { 0 };

	for (size_t i = 0; i < n; i++)
		if (!q[i].is_answered &&
		    (!prepare(c, &q[i], a) || (q[i].deadline != NULL && !clock_read(c, a))))
			return false;
	for (; idles < CQL_IN_FLIGHT; idles++)
		idle[idles] = (int16_t)idles;
	for (;;) {
		for (; next < n && idles > 0 && (c->out.n < UNSENT_BYTES || idles == CQL_IN_FLIGHT); next++) {
			if (q[next].is_answered)
				continue;
			if (q[next].deadline != NULL)
				*q[next].deadline = mk_int((c->clock_offset +
					mk_write_deadline(mk_now_usec() + c->conf->timeout * 1000)) / 1000);
			flying[idle[--idles]] = &q[next];
			cql_write_request(&c->out, idle[idles], q[next].statements, q[next].n,
				&q[next].options);
			count(c, CQL_METRIC_REQUESTS);
		}
		if (idles == CQL_IN_FLIGHT)
			return true;
		if (!receive(c, a, &r))
			break;
		if (r.stream < 0 || r.stream >= CQL_IN_FLIGHT || flying[r.stream] == NULL ||
		    (r.opcode != CQL_RESULT && r.opcode != CQL_ERROR)) {
			fail(c, r.opcode == CQL_ERROR ? r.message : MK_STR("a reply to no request"));
			break;
		}
		flying[r.stream]->reply = r;
		flying[r.stream]->is_answered = true;
		flying[r.stream] = NULL;
		idle[idles++] = r.stream;
	}
	for (size_t i = 0; i < CQL_IN_FLIGHT; i++)
		if (flying[i] != NULL)
			flying[i]->is_uncertain = true;
	return false;
}

enum outcome { DONE, REPEAT, NEXT_HOST };

/* Looks at the errors among the answers, and withdraws those that another attempt may avoid. */
static enum outcome review(struct cql_client *c, struct cql_request *q, size_t n, int round)
{
	enum outcome outcome = DONE;

	for (; n > 0; n--, q++) {
		if (q->reply.opcode != CQL_ERROR)
			continue;
		int32_t e = q->reply.error;
		struct cql_verdict v = cql_classify(&q->reply);
		bool is_curable = v.remedy == CQL_REPEAT && round < ROUNDS;

		/* A conditional write can be unavailable or overloaded in its last phase. */
		q->is_uncertain |= v.meaning == CQL_IS_UNCERTAIN ||
			(q->options.serial_consistency != 0 && e < CQL_SYNTAX_ERROR);
		if (e == CQL_UNPREPARED)
			forget_prepared(c);
		/* Its deadline has passed there but not here: it has queued, or the clock has jumped. */
		if (e == CQL_FUNCTION_FAILURE)
			c->clock_valid_until = 0;
		if (!is_curable)
			fail(c, q->reply.message);
		if (v.remedy == CQL_NEXT_HOST) {
			q->is_answered = false;
			outcome = NEXT_HOST;
		} else if (is_curable || (v.remedy == CQL_REPEAT_ONCE && round == 1)) {
			q->is_answered = false;
			outcome = outcome == DONE ? REPEAT : outcome;
		}
	}
	return outcome;
}

bool cql_run(struct cql_client *c, struct cql_request *q, size_t n, struct mk_arena *a)
{
	for (size_t i = 0; i < n; i++)
		q[i] = (struct cql_request){ .statements = q[i].statements, .n = q[i].n,
			.options = q[i].options, .deadline = q[i].deadline };
	if (n == 0)
		return true;
	int e = cql_connect(c);

	for (int round = 1; e == 0; round++) {
		enum outcome outcome = exchange(c, q, n, a) ? review(c, q, n, round) : NEXT_HOST;

		if (outcome == DONE)
			break;
		if (outcome == NEXT_HOST) {
			remote_hosts_failed(c->hosts, &c->host, c->failure);
			disconnect(c);
			e = connect_next(c);
			round = 0;
		}
	}
	for (size_t i = 0; i < n; i++)
		if (!q[i].is_answered || q[i].reply.opcode != CQL_RESULT)
			return false;
	return true;
}

/* ---- pages ------------------------------------------------------------------------- */

uint32_t cql_page_rows(const struct cql_reply *page, uint32_t asked)
{
	size_t rows = asked + 3 * (size_t)page->rows, largest = 1;

	for (uint32_t i = 0; i < page->rows; i++) {
		size_t size = 0;

		for (uint32_t k = 0; k < page->columns; k++)
			size += cql_cell(page, i, k).n;
		largest = size > largest ? size : largest;
	}
	if (rows > PAGE_BYTES / largest)
		rows = PAGE_BYTES / largest + 1;
	return rows < PAGE_MAX ? (uint32_t)rows : PAGE_MAX;
}

bool cql_next_page(struct cql_request *q)
{
	q->options.page_size = cql_page_rows(&q->reply, q->options.page_size);
	q->options.paging_state = q->reply.paging_state;
	return q->reply.paging_state.n != 0;
}
