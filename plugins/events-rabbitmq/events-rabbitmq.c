/*
 * events-rabbitmq - publishes events to exchanges of a RabbitMQ server
 *
 * Exchanges and routing keys are those of MongooseIM's pusher. The connection belongs to the job of the
 * instance, which runs once at a time.
 */
#include <meerkat/check.h>
#include <meerkat/svc/events.h>

#include "route.h"

struct settings {
	struct link_to to;
	const char *presence, *chat, *groupchat, *type;
	const char *chat_sent, *chat_received, *groupchat_sent, *groupchat_received;
	bool durable;
};
/* A field of link_to under its own name. */
#define TO(key_, kind, fl, dflt_, range_, doc_) \
	{ #key_, kind, fl, (uint32_t)offsetof(struct settings, to.key_), dflt_, range_, doc_, NULL }
static const struct mk_conf_item items[] = {
	TO(host, MK_CONF_STRING, MK_CONF_RELOAD, "127.0.0.1", MK_SYNTAX_HOST,
		"The server's name or address."),
	TO(port, MK_CONF_INT, MK_CONF_RELOAD, "5672", "1..65535", "Its port; 5671 with TLS."),
	TO(tls, MK_CONF_ENUM, MK_CONF_RELOAD | MK_CONF_PER_NODE, "auto", "auto|disable|verify",
		"How TLS is used. verify (or yes) checks the server's certificate and its name; disable (or "
		"no) does without. " MK_TLS_AUTO_DOC),
	TO(trusted, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"File with the certificates of those who may sign the server's (PEM). Not set: those that "
		"this system trusts."),
	TO(user, MK_CONF_STRING, MK_CONF_RELOAD, "guest", NULL, "Who logs in."),
	TO(password, MK_CONF_SECRET, MK_CONF_RELOAD, "guest", NULL, "That user's password."),
	TO(virtual_host, MK_CONF_STRING, MK_CONF_RELOAD, "/", NULL, "The virtual host."),
	TO(timeout, MK_CONF_DURATION, MK_CONF_RELOAD, "5s", "100ms..1m", "Time for each answer."),
	MK_CONF_STR(struct settings, presence, "presence",
		"The exchange that hears who comes and goes. Empty: none."),
	MK_CONF_STR(struct settings, chat, "chat_msg",
		"The exchange of messages to one person. Empty: none."),
	MK_CONF_STR(struct settings, groupchat, "groupchat_msg",
		"The exchange of messages in rooms. Empty: none."),
	MK_CONF_STR(struct settings, type, "topic", "The type of an exchange that Meerkat has to make."),
	MK_CONF_B(struct settings, durable, "yes",
		"Whether an exchange that Meerkat makes outlives a restart of the server. Consumers that "
		"declare it too must say the same."),
	MK_CONF_STR(struct settings, chat_sent, "chat_msg_sent",
		"What stands behind the sender's address and a dot in the routing key of a message."),
	MK_CONF_STR(struct settings, chat_received, "chat_msg_recv",
		"The same with the recipient's address."),
	MK_CONF_STR(struct settings, groupchat_sent, "groupchat_msg_sent", "The same for rooms."),
	MK_CONF_STR(struct settings, groupchat_received, "groupchat_msg_recv", "The same for rooms."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static const struct mk_column columns[] = MK_EVENTS_COLUMNS;
static const struct mk_table waiting = MK_EVENTS_TABLE("event_waiting_rabbitmq", columns);
static const struct mk_table *const tables[] = { &waiting, NULL };

struct state {
	struct mk_events_pause pause;
	struct link *link;             /* NULL: there is no connection          */
	const void *conf;              /* the settings of the connection        */
};

static bool is_set(const char *text) { return text != NULL && *text != '\0'; }

static bool wants(struct mk_inst *i, const char *, enum mk_stanza_type type)
{
	const struct settings *c = mk_inst_conf(i);

	return is_set(type == MK_TYPE_CHAT ? c->chat
		: type == MK_TYPE_GROUPCHAT ? c->groupchat : c->presence);
}

/* ---- telling it --------------------------------------------------------------------------- */

static const char *enter(struct mk_arena *a, struct state *s, const struct settings *c)
{
	const char *const names[] = { c->presence, c->chat, c->groupchat };
	const char *why;

	s->conf = c;
	why = link_open(a, &c->to, &s->link);
	for (size_t k = 0; k < sizeof names / sizeof *names && why == NULL; k++)
		if (is_set(names[k]))
			why = link_exchange(s->link, a, names[k], c->type, c->durable);
	return why;
}

/* Publishes those that wait. Returns why the link failed, or NULL. */
static const char *publish(struct mk_inst *i, struct mk_arena *a, struct mk_event *e, uint32_t n)
{
	const struct settings *c = mk_inst_conf(i);
	const struct state *s = mk_inst_data(i);
	const struct routes routes = { c->presence, { c->chat, c->chat_sent, c->chat_received },
		{ c->groupchat, c->groupchat_sent, c->groupchat_received } };
	struct link_message *m = mk_arena_alloc(a, (n + 1) * sizeof *m);
	struct mk_event **of = mk_arena_alloc(a, (n + 1) * sizeof *of);
	const char *why;
	uint32_t count = 0;

	for (uint32_t k = 0; k < n; k++) {
		if (e[k].state != MK_EVENT_WAITS)
			continue;
		if (route_event(a, &routes, &e[k], &m[count]))
			of[count++] = &e[k];
		else
			mk_event_refuse(i, &e[k], is_set(m[count].exchange) ? "its routing key is too long"
				: "its exchange was taken out of the settings");
	}
	why = link_publish(s->link, a, m, count);
	for (uint32_t k = 0; k < count; k++)
		if (m[k].is_taken || m[k].is_refused)
			of[k]->state = m[k].is_taken ? MK_EVENT_TAKEN : MK_EVENT_DECLINED;
	return why;
}

/*
 * The server closes the channel for a message that is too large, or whose routing key the user may not
 * use, but does not say which message it was. So each goes alone, on a new link.
 */
static const char *publish_singly(struct mk_inst *i, struct mk_arena *a, struct mk_event *e, uint32_t n)
{
	struct state *s = mk_inst_data(i);

	link_close(&s->link);
	for (uint32_t k = 0; k < n; k++) {
		if (e[k].state != MK_EVENT_WAITS)
			continue;
		const char *why = s->link == NULL ? enter(a, s, mk_inst_conf(i)) : NULL;

		if (why != NULL)
			return why;
		why = publish(i, a, &e[k], 1);
		if (link_channel_error(s->link) == LINK_PRECONDITION_FAILED) {
			mk_event_refuse(i, &e[k], why);
			link_close(&s->link);
		} else if (why != NULL) {
			if (link_channel_error(s->link) == LINK_ACCESS_REFUSED)
				e[k].state = MK_EVENT_DECLINED;
			return why;
		}
	}
	return NULL;
}

static const char *tell(struct mk_inst *i, struct mk_arena *a, struct mk_event *e, uint32_t n)
{
	struct state *s = mk_inst_data(i);
	const struct settings *c = mk_inst_conf(i);
	bool was_there = s->link != NULL;
	const char *why = was_there ? NULL : enter(a, s, c);

	if (why == NULL)
		why = publish(i, a, e, n);
	/* The server may have closed a connection that was idle. */
	if (why != NULL && was_there && !link_is_waiting(s->link) && link_channel_error(s->link) == 0) {
		link_close(&s->link);
		why = enter(a, s, c);
		if (why == NULL)
			why = publish(i, a, e, n);
	}
	if (link_channel_error(s->link) != 0)
		why = publish_singly(i, a, e, n);
	if (why != NULL && !link_is_waiting(s->link))
		link_close(&s->link);
	for (uint32_t k = 0; why == NULL && k < n; k++)
		if (e[k].state == MK_EVENT_DECLINED)
			why = "the server refused a message";
	return why;
}

static const struct mk_events_to to = { .size = sizeof to, .table = &waiting, .wants = wants, .tell = tell };

static void turn(struct mk_inst *i, struct mk_store *st)
{
	struct state *s = mk_inst_data(i);

	if (s->conf != mk_inst_conf(i))
		link_close(&s->link);
	mk_events_turn(i, st, &to, &s->pause);
}

static void stop(struct mk_inst *i)
{
	struct state *s = mk_inst_data(i);

	link_close(&s->link);
	mk_free(s);
}

static int start(struct mk_inst *i)
{
	int r;

	mk_inst_set_data(i, mk_alloc(sizeof(struct state)));
	if ((r = mk_events_begin(i, &to, turn)) < 0)
		stop(i);
	return r;
}

static const char *const needs[] = { "svc:events/1", NULL };
static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	struct settings conf = *(const struct settings *)mk_inst_conf(i);
	struct mk_arena *a = mk_store_arena(st);
	const char *const names[] = { conf.presence, conf.chat, conf.groupchat };
	struct state own = { .conf = &conf };
	const char *fault;

	conf.to.timeout = mk_check_timeout_ms(c);
	fault = enter(a, &own, &conf);
	mk_check_service(c, mk_arena_printf(a, "%s port %d", conf.to.host, (int)conf.to.port),
		"host, port, user, password, virtual_host", "events are not delivered", fault);
	/* The server confirms a message that reaches no queue, so that loss can't be seen afterwards. */
	for (size_t k = 0; fault == NULL && k < sizeof names / sizeof *names; k++)
		if (is_set(names[k]) && link_exchange_is_transient(own.link, a, names[k], conf.type))
			mk_check_report(c, MK_CHECK_WARNING, "events-rabbitmq", names[k],
				"declare it as durable, in the consumers too; then delete it, and bind the "
				"queues again",
				"this exchange and its bindings are not durable: after a restart of "
				"RabbitMQ, events are lost until the queues are bound again");
	link_close(&own.link);
}

static void connections(struct mk_connections *all, const void *conf)
{
	const struct link_to *c = &((const struct settings *)conf)->to;

	mk_connections_add(all, &(struct mk_connection){ .size = sizeof(struct mk_connection), .key = "host",
		.host = c->host, .port = (uint16_t)c->port, .tls = c->tls, .trusted = c->trusted,
		.to_disable = "'tls: no'", .to_trust = "'tls: yes' and 'trusted: FILE'" });
}

static const struct mk_checks checks = { .size = sizeof checks, .services = check_services,
	.connections = connections };

MK_PLUGIN(events_rabbitmq, "events-rabbitmq", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Publishes what the plugin events notices to RabbitMQ.",
	.needs = needs, .conf = &schema, .tables = tables, .start = start, .stop = stop,
	.checks = &checks)
