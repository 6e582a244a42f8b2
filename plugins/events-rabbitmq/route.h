/*
 * events-rabbitmq/route.h - the exchange and the routing key of an event
 */
#ifndef ROUTE_H
#define ROUTE_H

#include <meerkat/svc/events.h>

#include "link.h"

/* An exchange that is NULL or empty is turned off. sent, received: the ends of routing keys. */
struct route { const char *exchange, *sent, *received; };
struct routes { const char *presence; struct route chat, groupchat; };

/* Fills m. false: the event can never be published, as its exchange is off or its key is too long. */
bool route_event(struct mk_arena *a, const struct routes *r, const struct mk_event *e,
	struct link_message *m);

#endif
