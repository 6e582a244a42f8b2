/*
 * events-rabbitmq/link.c - a connection to a RabbitMQ server, by librabbitmq
 *
 * It has one channel, on which the server confirms what it was given: by the number of the message, counted
 * from 1 since the channel was opened.
 *
 * During a memory or disk alarm the server stops reading from publishers. It reads and delivers all that they
 * have sent when the alarm ends, also from connections that were closed meanwhile. So a missing confirm must
 * not lead to a new connection and another copy. Messages go in small batches, and no batch follows before
 * the last one is confirmed.
 */
#include "link.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/socket.h>

#if __has_include(<rabbitmq-c/amqp.h>)         /* librabbitmq 0.12 warns of the old names */
#include <rabbitmq-c/amqp.h>
#include <rabbitmq-c/ssl_socket.h>
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp.h>
#include <amqp_ssl_socket.h>
#include <amqp_tcp_socket.h>
#endif
#include <meerkat/server.h>
#include <meerkat/secret.h>

#include "confirm.h"

#define CHANNEL 1
#define NOT_FOUND 404
/* A batch fits into the server's socket buffer, so sending it never blocks. A larger message goes alone. */
#define BATCH_MESSAGES 200
#define BATCH_BYTES    (48 << 10)
#define FRAME_BYTES    100             /* about what AMQP adds to a message     */
/* usec for the confirms of a server that has not reported an alarm */
#define SILENCE_MAX    (INT64_C(120) * 1000000)

struct link {
	amqp_connection_state_t state;
	int64_t timeout;
	unsigned channel_error;
	char alarm[100];               /* why the server has blocked us; or empty */
	/* the last batch */
	struct confirmed confirmed;    /* of the next two                       */
	struct link_message batch[BATCH_MESSAGES];     /* only id and is_taken  */
	bool is_answered[BATCH_MESSAGES];
	char id[BATCH_MESSAGES][48];
	mk_usec heard;                 /* when it was sent, or the last frame came */
	bool is_waiting;               /* for its confirms, after a timeout     */
};

/* ---- what went wrong ---------------------------------------------------------------------- */

static const char *fault(struct mk_arena *a, int status)
{
	return status == AMQP_STATUS_OK ? NULL : mk_arena_strdup(a, amqp_error_string2(status));
}

/* What the server says when it closes the connection, or the channel. */
static const char *closed(struct mk_arena *a, const amqp_method_t *m)
{
	const amqp_channel_close_t *channel = m->decoded;
	const amqp_connection_close_t *connection = m->decoded;
	amqp_bytes_t text;

	if (m->id == AMQP_CHANNEL_CLOSE_METHOD)
		text = channel->reply_text;
	else if (m->id == AMQP_CONNECTION_CLOSE_METHOD)
		text = connection->reply_text;
	else
		return "the server sent an unexpected frame";
	return mk_arena_strndup(a, text.bytes, text.len);
}

static const char *reply_fault(struct mk_arena *a, amqp_rpc_reply_t r)
{
	switch (r.reply_type) {
	case AMQP_RESPONSE_NORMAL:
		return NULL;
	case AMQP_RESPONSE_SERVER_EXCEPTION:
		return closed(a, &r.reply);
	case AMQP_RESPONSE_LIBRARY_EXCEPTION:
		return fault(a, r.library_error);
	case AMQP_RESPONSE_NONE:
		break;
	}
	return "the server does not answer";
}

/* ---- opening ---------------------------------------------------------------------------------- */

void link_close(struct link **lp)
{
	struct link *l = *lp;

	*lp = NULL;
	if (l == NULL)
		return;
	/* No closing handshake: it would block on an unreachable server. */
	amqp_destroy_connection(l->state);
	mk_free(l);
}

static bool has_tls(const struct link_to *to)
{
	return mk_tls_for(to->tls, to->host) != MK_TLS_DISABLE;
}

static amqp_socket_t *socket_for(struct link *l, const struct link_to *to)
{
	const char *trusted = to->trusted != NULL ? to->trusted : mk_ca_bundle();
	amqp_socket_t *s;

	if (!has_tls(to))
		return amqp_tcp_socket_new(l->state);
	s = amqp_ssl_socket_new(l->state);
	if (s == NULL || trusted == NULL || amqp_ssl_socket_set_cacert(s, trusted) != AMQP_STATUS_OK)
		return NULL;
	amqp_ssl_socket_set_verify_peer(s, 1);
	amqp_ssl_socket_set_verify_hostname(s, 1);
	return s;
}

static void socket_set_up(int fd, int64_t timeout)
{
	unsigned silence = (unsigned)timeout;
	int yes = 1, idle_seconds = 30;

	/* Else publishing would wait for ever on a server that reads nothing. */
	setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &silence, sizeof silence);
	/* A machine that is gone during an alarm is noticed. */
	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &yes, sizeof yes);
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_seconds, sizeof idle_seconds);
}

/* Asks to be told of alarms (connection.blocked). */
static amqp_rpc_reply_t log_in(struct link *l, const struct link_to *to)
{
	amqp_table_entry_t blocked = { amqp_cstring_bytes("connection.blocked"),
		{ .kind = AMQP_FIELD_KIND_BOOLEAN, .value.boolean = 1 } };
	amqp_table_entry_t capabilities = { amqp_cstring_bytes("capabilities"),
		{ .kind = AMQP_FIELD_KIND_TABLE, .value.table = { 1, &blocked } } };
	const amqp_table_t properties = { 1, &capabilities };

	return amqp_login_with_properties(l->state, to->virtual_host, 0, AMQP_DEFAULT_FRAME_SIZE, 0,
		&properties, AMQP_SASL_METHOD_PLAIN, to->user, mk_secret(to->password));
}

static const char *channel_open(struct link *l, struct mk_arena *a)
{
	const char *why;

	amqp_channel_open(l->state, CHANNEL);
	if ((why = reply_fault(a, amqp_get_rpc_reply(l->state))) != NULL)
		return why;
	amqp_confirm_select(l->state, CHANNEL);
	return reply_fault(a, amqp_get_rpc_reply(l->state));
}

static const char *enter(struct link *l, struct mk_arena *a, const struct link_to *to)
{
	const struct timeval limit = { to->timeout / 1000, to->timeout % 1000 * 1000 };
	amqp_socket_t *s = socket_for(l, to);
	const char *why;

	if (s == NULL)
		return has_tls(to) ? "the file with trusted certificates can't be read"
			: "there is no memory";
	amqp_set_handshake_timeout(l->state, &limit);
	amqp_set_rpc_timeout(l->state, &limit);
	if ((why = fault(a, amqp_socket_open_noblock(s, to->host, (int)to->port, &limit))) != NULL)
		return why;
	socket_set_up(amqp_socket_get_sockfd(s), to->timeout);
	why = reply_fault(a, log_in(l, to));
	if (why != NULL)
		mk_secret_reread(to->password);
	return why != NULL ? why : channel_open(l, a);
}

const char *link_open(struct mk_arena *a, const struct link_to *to, struct link **out)
{
	struct link *l = mk_alloc(sizeof *l);
	const char *why;

	l->timeout = to->timeout;
	l->confirmed = (struct confirmed){ .first = 1, .message = l->batch, .is_answered = l->is_answered };
	l->state = amqp_new_connection();
	why = l->state != NULL ? enter(l, a, to) : "there is no memory";
	if (why != NULL)
		link_close(&l);
	*out = l;
	return why;
}

/* ---- exchanges ----------------------------------------------------------------------------------- */

/* If the server closes the channel with that code, the channel is opened again, and *refusal_out has the
 * server's text; otherwise NULL. */
static const char *declare(struct link *l, struct mk_arena *a, const amqp_exchange_declare_t *e,
	unsigned code, const char **refusal_out)
{
	amqp_exchange_declare(l->state, CHANNEL, e->exchange, e->type, e->passive, e->durable, 0, 0,
		amqp_empty_table);
	const amqp_rpc_reply_t r = amqp_get_rpc_reply(l->state);
	const char *why = reply_fault(a, r);

	*refusal_out = NULL;
	if (r.reply_type != AMQP_RESPONSE_SERVER_EXCEPTION || r.reply.id != AMQP_CHANNEL_CLOSE_METHOD ||
	    ((const amqp_channel_close_t *)r.reply.decoded)->reply_code != code)
		return why;
	*refusal_out = why;
	why = fault(a, amqp_send_method(l->state, CHANNEL, AMQP_CHANNEL_CLOSE_OK_METHOD,
		&(amqp_channel_close_ok_t){ 0 }));
	return why != NULL ? why : channel_open(l, a);
}

const char *link_exchange(struct link *l, struct mk_arena *a, const char *name, const char *type,
	bool is_durable)
{
	amqp_exchange_declare_t e = { .exchange = amqp_cstring_bytes(name), .type = amqp_cstring_bytes(type),
		.passive = true, .durable = is_durable };
	const char *refusal, *why = declare(l, a, &e, NOT_FOUND, &refusal);

	if (why != NULL || refusal == NULL)
		return why;
	e.passive = false;
	/* Refused if a consumer has just made it in another way. */
	return declare(l, a, &e, LINK_PRECONDITION_FAILED, &refusal);
}

/* AMQP has no question for this, but RabbitMQ names what a declaration disagrees with. */
bool link_exchange_is_transient(struct link *l, struct mk_arena *a, const char *name, const char *type)
{
	const amqp_exchange_declare_t e = { .exchange = amqp_cstring_bytes(name),
		.type = amqp_cstring_bytes(type), .durable = true };
	const char *refusal;

	declare(l, a, &e, LINK_PRECONDITION_FAILED, &refusal);
	return refusal != NULL && strstr(refusal, "arg 'durable'") != NULL;
}

/* ---- messages ------------------------------------------------------------------------------------ */

static const char *send_one(struct link *l, struct mk_arena *a, const struct link_message *m)
{
	const amqp_basic_properties_t p = { ._flags = AMQP_BASIC_CONTENT_TYPE_FLAG |
		AMQP_BASIC_DELIVERY_MODE_FLAG | AMQP_BASIC_MESSAGE_ID_FLAG,
		.content_type = amqp_cstring_bytes("application/json"), .delivery_mode = 2 /* persistent */,
		.message_id = amqp_cstring_bytes(m->id) };
	const amqp_bytes_t body = { m->body.n, (void *)(uintptr_t)m->body.p };

	return fault(a, amqp_basic_publish(l->state, CHANNEL, amqp_cstring_bytes(m->exchange),
		amqp_cstring_bytes(m->key), 0, 0, &p, body));
}

static const char *method_read(struct link *l, struct mk_arena *a, const amqp_method_t *m)
{
	if (m->id == AMQP_BASIC_ACK_METHOD) {
		const amqp_basic_ack_t *ack = m->decoded;
		confirm(&l->confirmed, ack->delivery_tag, ack->multiple, true);
	} else if (m->id == AMQP_BASIC_NACK_METHOD) {
		const amqp_basic_nack_t *nack = m->decoded;
		confirm(&l->confirmed, nack->delivery_tag, nack->multiple, false);
	} else if (m->id == AMQP_CONNECTION_BLOCKED_METHOD) {
		const amqp_bytes_t reason = ((const amqp_connection_blocked_t *)m->decoded)->reason;
		snprintf(l->alarm, sizeof l->alarm, "the server has blocked publishers: %.*s",
			(int)reason.len, reason.len != 0 ? (const char *)reason.bytes : "");
	} else if (m->id == AMQP_CONNECTION_UNBLOCKED_METHOD) {
		l->alarm[0] = '\0';
	} else {
		if (m->id == AMQP_CHANNEL_CLOSE_METHOD)
			l->channel_error = ((const amqp_channel_close_t *)m->decoded)->reply_code;
		return closed(a, m);
	}
	return NULL;
}

/* Until the last batch is answered. */
static const char *wait(struct link *l, struct mk_arena *a)
{
	const struct timeval limit = { l->timeout / 1000, l->timeout % 1000 * 1000 };
	const char *why = NULL;

	l->is_waiting = false;
	while (why == NULL && l->confirmed.answered < l->confirmed.n) {
		amqp_frame_t f;

		amqp_maybe_release_buffers(l->state);
		int status = amqp_simple_wait_frame_noblock(l->state, &f, &limit);

		if (status != AMQP_STATUS_OK) {
			bool has_alarm = l->alarm[0] != '\0';

			l->is_waiting = status == AMQP_STATUS_TIMEOUT &&
				(has_alarm || mk_now_usec() - l->heard < SILENCE_MAX);
			return has_alarm ? mk_arena_strdup(a, l->alarm) : fault(a, status);
		}
		l->heard = mk_now_usec();
		if (f.frame_type == AMQP_FRAME_METHOD)
			why = method_read(l, a, &f.payload.method);
	}
	return why;
}

/* Copies the answers that the last batch has got to the messages that were in it. */
static void answers_copy(const struct link *l, struct link_message *m, uint32_t n)
{
	for (uint32_t b = 0; b < l->confirmed.n; b++)
		for (uint32_t k = 0; l->is_answered[b] && k < n; k++)
			if (strcmp(l->id[b], m[k].id) == 0) {
				m[k].is_taken = l->batch[b].is_taken;
				m[k].is_refused = !m[k].is_taken;
				break;
			}
}

/* Sends a batch of the messages from *at on that have no answer, and advances *at. */
static const char *batch_send(struct link *l, struct mk_arena *a, const struct link_message *m, uint32_t n,
	uint32_t *at)
{
	struct confirmed *c = &l->confirmed;
	size_t bytes = 0;

	c->first += c->n;
	c->n = c->answered = 0;
	l->heard = mk_now_usec();
	for (; *at < n && c->n < BATCH_MESSAGES; ++*at) {
		const struct link_message *next = &m[*at];

		if (next->is_taken || next->is_refused)
			continue;
		bytes += next->body.n + strlen(next->key) + FRAME_BYTES;
		if (c->n != 0 && bytes > BATCH_BYTES)
			break;
		const char *why = send_one(l, a, next);

		if (why != NULL)
			return why;
		snprintf(l->id[c->n], sizeof l->id[0], "%s", next->id);
		l->is_answered[c->n++] = false;
	}
	return NULL;
}

const char *link_publish(struct link *l, struct mk_arena *a, struct link_message *m, uint32_t n)
{
	const char *why = NULL;

	if (l->is_waiting) {
		why = wait(l, a);
		answers_copy(l, m, n);
	}
	for (uint32_t at = 0; why == NULL && at < n; ) {
		const char *unsent = batch_send(l, a, m, n, &at);

		/* Also when sending failed: the server may have said why. */
		why = wait(l, a);
		answers_copy(l, m, n);
		if (unsent != NULL) {
			l->is_waiting = false;
			why = why != NULL ? why : unsent;
		}
	}
	return why;
}

bool link_is_waiting(const struct link *l) { return l != NULL && l->is_waiting; }

unsigned link_channel_error(const struct link *l) { return l != NULL ? l->channel_error : 0; }
