/*
 * events-rabbitmq/link.h - a connection to a RabbitMQ server (AMQP 0-9-1), for one job at a time
 *
 * Functions return NULL, or what went wrong, in the arena; then the link is of no more use, unless
 * link_is_waiting.
 */
#ifndef LINK_H
#define LINK_H

#include <meerkat/connection.h>
#include <meerkat/plugin.h>

struct link_to {
	const char *host, *user, *password, *virtual_host;
	const char *trusted;           /* with TLS: who may sign its certificate (PEM) */
	int64_t port, timeout;         /* ms                                    */
	int tls;                       /* enum mk_tls_policy                    */
};

struct link;
const char *link_open(struct mk_arena *a, const struct link_to *to, struct link **out);
/* NULL is fine. */
void link_close(struct link **l);

/* Before the first message: makes the exchange if it is missing. One that exists stays as it is. */
const char *link_exchange(struct link *l, struct mk_arena *a, const char *name, const char *type,
	bool is_durable);
/* Whether an exchange is known to vanish at a restart of the server. Afterwards, publish nothing on l. */
bool link_exchange_is_transient(struct link *l, struct mk_arena *a, const char *name, const char *type);

struct link_message {
	const char *exchange, *key, *id;
	struct mk_str body;
	bool is_taken;                 /* the server has confirmed it           */
	bool is_refused;               /* the server has answered with a nack   */
};
/* Publishes n messages, and waits until the server has confirmed or refused each. A message whose id
 * was sent by an earlier call that timed out is not sent again. */
const char *link_publish(struct link *l, struct mk_arena *a, struct link_message *m, uint32_t n);
/* After a failure of link_publish: confirms are outstanding, and may still come. Keep the link and call
 * link_publish again, because the server would deliver what it has even if the link were closed. */
bool link_is_waiting(const struct link *l);
/* The reply code with which the server closed the channel, or 0. */
unsigned link_channel_error(const struct link *l);
#define LINK_ACCESS_REFUSED      403
#define LINK_PRECONDITION_FAILED 406

#endif
