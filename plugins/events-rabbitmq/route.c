/*
 * events-rabbitmq/route.c - the exchange and the routing key of an event
 */
#include "route.h"

#include <string.h>
#include <meerkat/json.h>

#define KEY_MAX 255                    /* bytes of a short string in AMQP 0-9-1 */

bool route_event(struct mk_arena *a, const struct routes *r, const struct mk_event *e,
	struct link_message *m)
{
	struct mk_json *o = NULL;
	const char *type, *event, *end = NULL;

	if (mk_json_read(e->json, NULL, &o) < 0)
		o = mk_json_object();
	type = mk_json_text(mk_json_get(o, "type"), NULL);
	event = mk_json_text(mk_json_get(o, "event"), NULL);
	m->exchange = r->presence;
	if (type != NULL) {
		const struct route *of_type = mk_streq(type, "chat") ? &r->chat : &r->groupchat;
		m->exchange = of_type->exchange;
		end = mk_streq(event, "sent") ? of_type->sent : of_type->received;
	}
	/* MongooseIM's consumers know only the other kinds, so these have keys of their own. */
	if (mk_streq(event, "unacknowledged") || mk_json_get(o, "data") != NULL)
		end = event;
	m->key = mk_arena_printf(a, "%.*s%s%s", (int)e->user.n, e->user.p, end != NULL ? "." : "",
		end != NULL ? end : "");
	m->id = e->id;
	m->body = e->json;
	mk_json_free(&o);
	return m->exchange != NULL && *m->exchange != '\0' && strlen(m->key) <= KEY_MAX;
}
