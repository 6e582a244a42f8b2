/*
 * events-rabbitmq/link.c - a connection to a RabbitMQ server, by librabbitmq
 *
 * It has one channel, on which the server confirms what it was given: by the number of the message, counted
 * from 1 since the channel was opened.
 */
#include "link.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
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

#include "confirm.h"

#define CHANNEL 1

struct link {
	amqp_connection_state_t state;
	int64_t timeout;
	uint64_t sent;                 /* messages                              */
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
		return "the server says something that nobody asked for";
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
	/* Says no good-bye: a server that is away would have to be waited for. */
	amqp_destroy_connection(l->state);
	mk_free(l);
}

static amqp_socket_t *socket_for(struct link *l, const struct link_to *to)
{
	const char *trusted = to->trusted != NULL ? to->trusted : mk_ca_bundle();
	amqp_socket_t *s;

	if (!to->is_tls)
		return amqp_tcp_socket_new(l->state);
	s = amqp_ssl_socket_new(l->state);
	if (s == NULL || trusted == NULL || amqp_ssl_socket_set_cacert(s, trusted) != AMQP_STATUS_OK)
		return NULL;
	amqp_ssl_socket_set_verify_peer(s, 1);
	amqp_ssl_socket_set_verify_hostname(s, 1);
	return s;
}

static const char *enter(struct link *l, struct mk_arena *a, const struct link_to *to)
{
	const struct timeval limit = { to->timeout / 1000, to->timeout % 1000 * 1000 };
	unsigned silence = (unsigned)to->timeout;
	amqp_socket_t *s = socket_for(l, to);
	const char *why;

	if (s == NULL)
		return to->is_tls ? "the file with trusted certificates can't be read" : "there is no memory";
	amqp_set_handshake_timeout(l->state, &limit);
	amqp_set_rpc_timeout(l->state, &limit);
	if ((why = fault(a, amqp_socket_open_noblock(s, to->host, (int)to->port, &limit))) != NULL)
		return why;
	/* Else publishing would wait for ever on a server that reads nothing. */
	setsockopt(amqp_socket_get_sockfd(s), IPPROTO_TCP, TCP_USER_TIMEOUT, &silence, sizeof silence);
	why = reply_fault(a, amqp_login(l->state, to->virtual_host, 0, AMQP_DEFAULT_FRAME_SIZE, 0,
		AMQP_SASL_METHOD_PLAIN, to->user, to->password));
	if (why != NULL)
		return why;
	amqp_channel_open(l->state, CHANNEL);
	if ((why = reply_fault(a, amqp_get_rpc_reply(l->state))) != NULL)
		return why;
	amqp_confirm_select(l->state, CHANNEL);
	return reply_fault(a, amqp_get_rpc_reply(l->state));
}

const char *link_open(struct mk_arena *a, const struct link_to *to, struct link **out)
{
	struct link *l = mk_alloc(sizeof *l);
	const char *why;

	l->timeout = to->timeout;
	l->state = amqp_new_connection();
	why = l->state != NULL ? enter(l, a, to) : "there is no memory";
	if (why != NULL)
		link_close(&l);
	*out = l;
	return why;
}

const char *link_exchange(struct link *l, struct mk_arena *a, const char *name, const char *type,
	bool is_durable)
{
	amqp_exchange_declare(l->state, CHANNEL, amqp_cstring_bytes(name), amqp_cstring_bytes(type), 0,
		is_durable, 0, 0, amqp_empty_table);
	return reply_fault(a, amqp_get_rpc_reply(l->state));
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

static const char *wait(struct link *l, struct mk_arena *a, struct confirmed *c)
{
	const struct timeval limit = { l->timeout / 1000, l->timeout % 1000 * 1000 };

	while (c->answered < c->n) {
		const char *why;
		amqp_frame_t f;

		amqp_maybe_release_buffers(l->state);
		why = fault(a, amqp_simple_wait_frame_noblock(l->state, &f, &limit));
		if (why != NULL)
			return why;
		if (f.frame_type != AMQP_FRAME_METHOD)
			continue;
		if (f.payload.method.id == AMQP_BASIC_ACK_METHOD) {
			const amqp_basic_ack_t *ack = f.payload.method.decoded;
			confirm(c, ack->delivery_tag, ack->multiple, true);
		} else if (f.payload.method.id == AMQP_BASIC_NACK_METHOD) {
			const amqp_basic_nack_t *nack = f.payload.method.decoded;
			confirm(c, nack->delivery_tag, nack->multiple, false);
		} else {
			return closed(a, &f.payload.method);
		}
	}
	return NULL;
}

const char *link_publish(struct link *l, struct mk_arena *a, struct link_message *m, uint32_t n)
{
	struct confirmed c = { .first = l->sent + 1, .message = m,
		.is_answered = mk_arena_alloc(a, (n + 1) * sizeof(bool)) };
	const char *why = NULL, *later;

	for (; c.n < n && why == NULL; c.n += why == NULL)
		why = send_one(l, a, &m[c.n]);
	l->sent += c.n;
	/* Also when sending failed: the server may have said why. */
	later = wait(l, a, &c);
	return later != NULL ? later : why;
}
