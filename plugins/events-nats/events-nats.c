/*
 * events-nats - publishes events to a stream of NATS JetStream
 *
 * All that waits is published at once, each with an inbox of its own for the answer, so that we know of each
 * event whether the stream has it. The connection belongs to the job of the instance, which runs once at a
 * time. It never reconnects by itself: what it would send then could overtake what we send again.
 */
#include <meerkat/check.h>
#include <meerkat/connection.h>
#include <meerkat/svc/events.h>

#include <string.h>

#include <nats/nats.h>
#include <meerkat/secret.h>

struct settings {
	const char *host, *trusted, *user, *password, *stream, *subject;
	int64_t port, timeout;
	int tls;                       /* enum mk_tls_policy                    */
};
static const struct mk_conf_item items[] = {
	MK_CONF_STR_AS(struct settings, host, "127.0.0.1", MK_SYNTAX_HOST,
		"The server's address or name; with TLS the name that its certificate has."),
	MK_CONF_I(struct settings, port, "4222", "1..65535", "Its port."),
	MK_CONF_FIELD(struct settings, tls, int, MK_CONF_ENUM, MK_CONF_RELOAD | MK_CONF_PER_NODE, "auto",
		"auto|disable|verify",
		"How TLS is used. verify (or yes) checks the server's certificate and its name; disable (or "
		"no) does without. " MK_TLS_AUTO_DOC),
	MK_CONF_FIELD(struct settings, trusted, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"File with the certificates of those who may sign the server's (PEM). Not set: those that "
		"this system trusts."),
	MK_CONF_STR(struct settings, user, NULL, "Who logs in; not set: nobody has to."),
	MK_CONF_FIELD(struct settings, password, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL, NULL,
		"That user's password."),
	MK_CONF_STR(struct settings, stream, "meerkat-events",
		"The stream. It is made if it is missing. Empty: another one of yours has the subjects."),
	MK_CONF_STR(struct settings, subject, "meerkat.events",
		"What subjects begin with: a dot and the kind of the event follow."),
	MK_CONF_MS(struct settings, timeout, "5s", "100ms..1m", "Time for each answer."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static const struct mk_column columns[] = MK_EVENTS_COLUMNS;
static const struct mk_table waiting = MK_EVENTS_TABLE("event_waiting_nats", columns);
static const struct mk_table *const tables[] = { &waiting, NULL };

struct state {
	struct mk_events_pause pause;
	natsConnection *nats;          /* NULL: there is no connection          */
	const void *conf;              /* the settings of the connection        */
};

/* ---- the server --------------------------------------------------------------------------- */

static void leave(struct state *s)
{
	natsConnection_Destroy(s->nats);
	s->nats = NULL;
}

/* NULL, or what is wrong. */
static const char *fault_of(struct mk_arena *a, natsStatus status)
{
	const char *more = status != NATS_OK ? nats_GetLastError(NULL) : NULL;

	return status == NATS_OK ? NULL : mk_arena_printf(a, "%s%s%s", natsStatus_GetText(status),
		more != NULL && *more != '\0' ? ": " : "", more != NULL ? more : "");
}

static natsStatus set_options(struct mk_arena *a, natsOptions *o, const struct settings *c)
{
	bool has_colon = strchr(c->host, ':') != NULL;
	bool has_tls = mk_tls_for(c->tls, c->host) != MK_TLS_DISABLE;
	const char *url = mk_arena_printf(a, "nats://%s%s%s:%lld", has_colon ? "[" : "", c->host,
		has_colon ? "]" : "", (long long)c->port);
	natsStatus r = natsOptions_SetURL(o, url);

	if (r == NATS_OK)
		r = natsOptions_SetName(o, "meerkat");
	if (r == NATS_OK)
		r = natsOptions_SetAllowReconnect(o, false);
	if (r == NATS_OK)
		r = natsOptions_SetTimeout(o, c->timeout);
	if (r == NATS_OK && c->user != NULL)
		r = natsOptions_SetUserInfo(o, c->user, c->password != NULL ? mk_secret(c->password) : "");
	if (r == NATS_OK && has_tls)
		r = natsOptions_SetSecure(o, true);
	if (r == NATS_OK && has_tls)
		r = natsOptions_SetExpectedHostname(o, c->host);
	if (r == NATS_OK && has_tls && c->trusted != NULL)
		r = natsOptions_LoadCATrustedCertificates(o, c->trusted);
	return r;
}

/* Makes the stream, if there is none of that name. */
static natsStatus need_stream(struct mk_arena *a, natsConnection *nats, const struct settings *c)
{
	const char *subjects[] = { mk_arena_printf(a, "%s.>", c->subject) };
	jsStreamInfo *info = NULL;
	jsStreamConfig stream;
	jsCtx *js = NULL;
	jsOptions o;
	natsStatus r;

	jsOptions_Init(&o);
	o.Wait = c->timeout;
	jsStreamConfig_Init(&stream);
	stream.Name = c->stream;
	stream.Subjects = subjects;
	stream.SubjectsLen = 1;
	r = natsConnection_JetStream(&js, nats, &o);
	if (r == NATS_OK)
		r = js_GetStreamInfo(&info, js, c->stream, NULL, NULL);
	if (r == NATS_NOT_FOUND)
		r = js_AddStream(&info, js, &stream, NULL, NULL);
	jsStreamInfo_Destroy(info);
	jsCtx_Destroy(js);
	return r;
}

static const char *enter(struct mk_arena *a, struct state *s, const struct settings *c)
{
	const char *error = "";
	natsOptions *o = NULL;
	natsStatus r = natsOptions_Create(&o);

	s->conf = c;
	if (r == NATS_OK)
		r = set_options(a, o, c);
	if (r == NATS_OK)
		r = natsConnection_Connect(&s->nats, o);
	if (r == NATS_OK && c->stream != NULL && *c->stream != '\0')
		r = need_stream(a, s->nats, c);
	natsOptions_Destroy(o);
	if (r == NATS_CONNECTION_AUTH_FAILED && mk_secret_reread(c->password))
		return enter(a, s, c);
	/* A forbidden request gets no answer. */
	if (r == NATS_TIMEOUT && s->nats != NULL &&
	    natsConnection_GetLastError(s->nats, &error) == NATS_NOT_PERMITTED)
		return mk_arena_strdup(a, error);
	return fault_of(a, r);
}

/* ---- events ------------------------------------------------------------------------------- */

/* Codes of JetStream for a message, or its headers, that is larger than the stream allows. */
#define MESSAGE_EXCEEDS_MAXIMUM 10054
#define HEADER_EXCEEDS_MAXIMUM  10097

/* The server counts the headers, too, and closes the connection for a message that is too large. */
static bool fits(natsConnection *nats, const struct mk_event *e)
{
	static const char headers[] = "NATS/1.0\r\nNats-Msg-Id: \r\nMeerkat-User: \r\n\r\n";
	size_t bytes = sizeof headers - 1 + strlen(e->id) + e->user.n + e->json.n;

	return (int64_t)bytes <= natsConnection_GetMaxPayload(nats);
}

static natsStatus publish(struct mk_arena *a, natsConnection *nats, const struct settings *c,
	const struct mk_event *e, const char *answer_to)
{
	const char *user = mk_arena_strndup(a, e->user.p, e->user.n);
	struct mk_json *o = NULL;
	natsMsg *m = NULL;
	natsStatus r;

	mk_json_read(e->json, NULL, &o);
	r = natsMsg_Create(&m, mk_arena_printf(a, "%s.%s", c->subject,
		mk_json_text(mk_json_get(o, "event"), "other")), answer_to, e->json.p, (int)e->json.n);
	mk_json_free(&o);
	/* JetStream detects duplicates by this header. */
	if (r == NATS_OK)
		r = natsMsgHeader_Set(m, "Nats-Msg-Id", e->id);
	if (r == NATS_OK)
		r = natsMsgHeader_Set(m, "Meerkat-User", user);
	if (r == NATS_OK)
		r = natsConnection_PublishMsg(nats, m);
	natsMsg_Destroy(m);
	return r;
}

/* {"stream": "meerkat-events", "seq": 7} or {"error": {"err_code": 10054, "description": "..."}}. Sets the
 * state of e, and returns why it has to wait, or NULL. */
static const char *read_answer(struct mk_inst *i, struct mk_arena *a, natsMsg *m, struct mk_event *e)
{
	const struct mk_json *error;
	struct mk_json *o = NULL;
	const char *why = NULL;

	e->state = MK_EVENT_DECLINED;
	if (natsMsg_IsNoResponders(m))
		return "no stream has the subject";
	if (mk_json_read((struct mk_str){ natsMsg_GetData(m), (size_t)natsMsg_GetDataLength(m) }, NULL,
	    &o) < 0)
		return "the answer can't be read";
	error = mk_json_get(o, "error");
	int64_t code = mk_json_int(mk_json_get(error, "err_code"), 0);
	const char *description = mk_json_text(mk_json_get(error, "description"),
		"the stream did not take it");

	if (error == NULL && mk_json_get(o, "seq") != NULL)
		e->state = MK_EVENT_TAKEN;
	else if (code == MESSAGE_EXCEEDS_MAXIMUM || code == HEADER_EXCEEDS_MAXIMUM)
		mk_event_refuse(i, e, description);
	else
		why = mk_arena_strdup(a, description);
	mk_json_free(&o);
	return why;
}

/* Takes the answers to `asked` events; each comes to INBOX.N. The first reason, or NULL. */
static const char *take_answers(struct mk_inst *i, struct mk_arena *a, natsSubscription *answers,
	struct mk_event *e, uint32_t n, uint32_t asked)
{
	const struct settings *c = mk_inst_conf(i);
	const struct state *s = mk_inst_data(i);
	const char *why = NULL, *fault, *dot, *error = "";
	natsMsg *m = NULL;
	natsStatus r = NATS_OK;
	int64_t k;

	for (; asked > 0 && (r = natsSubscription_NextMsg(&m, answers, c->timeout)) == NATS_OK; asked--) {
		dot = strrchr(natsMsg_GetSubject(m), '.');
		if (dot != NULL && mk_parse_int(mk_strz(dot + 1), 0, (int64_t)n - 1, &k) == 0) {
			fault = read_answer(i, a, m, &e[k]);
			why = why != NULL ? why : fault;
		}
		natsMsg_Destroy(m);
		m = NULL;
	}
	if (r != NATS_TIMEOUT || natsConnection_GetLastError(s->nats, &error) != NATS_NOT_PERMITTED)
		return why != NULL ? why : fault_of(a, r);
	/* A message for a subject that the user may not publish to gets no answer of its own. */
	for (uint32_t x = 0; x < n; x++)
		if (e[x].state == MK_EVENT_WAITS)
			e[x].state = MK_EVENT_DECLINED;
	return mk_arena_strdup(a, error);
}

static const char *put(struct mk_inst *i, struct mk_arena *a, struct mk_event *e, uint32_t n)
{
	const struct settings *c = mk_inst_conf(i);
	const struct state *s = mk_inst_data(i);
	natsSubscription *answers = NULL;
	natsInbox *inbox = NULL;
	const char *why = NULL;
	uint32_t asked = 0;
	natsStatus r = natsInbox_Create(&inbox);

	if (r == NATS_OK)
		r = natsConnection_SubscribeSync(&answers, s->nats, mk_arena_printf(a, "%s.*", inbox));
	for (uint32_t k = 0; k < n && r == NATS_OK; k++) {
		if (!fits(s->nats, &e[k])) {
			mk_event_refuse(i, &e[k], "it is larger than the server's max_payload");
			continue;
		}
		r = publish(a, s->nats, c, &e[k], mk_arena_printf(a, "%s.%u", inbox, k));
		asked++;
	}
	why = fault_of(a, r);
	if (why == NULL)
		why = take_answers(i, a, answers, e, n, asked);
	natsSubscription_Destroy(answers);
	natsInbox_Destroy(inbox);
	return why;
}

static const char *tell(struct mk_inst *i, struct mk_arena *a, struct mk_event *e, uint32_t n)
{
	struct state *s = mk_inst_data(i);
	const struct settings *c = mk_inst_conf(i);
	const char *why;

	/* The server may have closed a connection that was idle. */
	if (s->nats != NULL && natsConnection_IsClosed(s->nats))
		leave(s);
	why = s->nats != NULL ? NULL : enter(a, s, c);
	if (why == NULL)
		why = put(i, a, e, n);
	for (uint32_t k = 0; k < n; k++)
		if (e[k].state == MK_EVENT_WAITS)
			e[k].state = MK_EVENT_FAILED;
	if (why != NULL)
		leave(s);
	return why;
}

static const struct mk_events_to to = { .size = sizeof to, .table = &waiting, .tell = tell };

static void turn(struct mk_inst *i, struct mk_store *st)
{
	struct state *s = mk_inst_data(i);

	if (s->conf != mk_inst_conf(i))
		leave(s);
	mk_events_turn(i, st, &to, &s->pause);
}

static void stop(struct mk_inst *i)
{
	struct state *s = mk_inst_data(i);

	leave(s);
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
	struct state own = { .conf = &conf };
	const char *fault;

	conf.timeout = mk_check_timeout_ms(c);
	fault = enter(a, &own, &conf);
	leave(&own);
	mk_check_service(c, mk_arena_printf(a, "%s port %d", conf.host, (int)conf.port),
		"host, port, user, password, stream", "events are not delivered", fault);
}

static void connections(struct mk_connections *all, const void *conf)
{
	const struct settings *c = conf;

	mk_connections_add(all, &(struct mk_connection){ .size = sizeof(struct mk_connection), .key = "host",
		.host = c->host, .port = (uint16_t)c->port, .tls = c->tls, .trusted = c->trusted,
		.answer_ends = "\n",           /* of the line INFO                      */
		.to_disable = "'tls: no'", .to_trust = "'tls: yes' and 'trusted: FILE'" });
}

static const struct mk_checks checks = { .size = sizeof checks, .services = check_services,
	.connections = connections };

MK_PLUGIN(events_nats, "events-nats", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Publishes what the plugin events notices to NATS JetStream.",
	.needs = needs, .conf = &schema, .tables = tables, .start = start, .stop = stop,
	.checks = &checks)
