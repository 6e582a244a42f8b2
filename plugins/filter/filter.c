/*
 * filter - a web service decides which messages of users may pass
 *
 * The question is a POST of MongooseIM's GraphQL mutation, or of plain JSON (plain.c). The sender's entity is
 * held until the service has answered: what the sender writes next waits, so that everything stays in order,
 * and nobody else waits.
 */
#include <stdatomic.h>

#include <meerkat/backoff.h>
#include <meerkat/check.h>
#include <meerkat/drain.h>
#include <meerkat/plugin.h>
#include <meerkat/send.h>
#include <meerkat/svc/http-client.h>
#include <meerkat/workaround.h>

#include "../lib/json-members/json_members.h"
#include "plain.h"

#define ANSWER_BASE (64 * 1024)        /* the limit grows with the question     */
#define SETTLE_USEC 100000             /* for a sender's next message to get here */

enum { DELIVER, REFUSE };              /* during an outage                      */
enum { SILENT, ERROR };                /* the answer to a blocked message */
enum { REMOTE_NONE, REMOTE_ROOMS, REMOTE_ALL };
enum { GRAPHQL, JSON };
struct settings {
	const char *url, *login, *trusted;
	int format, away, blocked, remote;
	int64_t timeout, connections;
};

struct state {
	struct mk_breaker *log_limit;
	_Atomic uint32_t pending;      /* messages that are being checked       */
	_Atomic mk_usec settled;       /* SETTLE_USEC after the last answer     */
	_Atomic bool is_server_stopping, is_closing;
};

static struct mk_workaround wa_skip_commands = MK_WORKAROUND("filter.skip-commands", MK_WEAKENS,
	"Messages that an administrator sends in a user's name are not checked.");
static struct mk_workaround *const workarounds[] = { &wa_skip_commands, NULL };

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct settings, url, const char *, MK_CONF_STRING, MK_CONF_RELOAD | MK_CONF_REQUIRED,
		NULL, NULL, "Address of the service: https://..., or http:// without TLS."),
	MK_CONF_FIELD(struct settings, login, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL, NULL,
		"NAME:PASSWORD, if the service asks for them (HTTP Basic)."),
	MK_CONF_FIELD(struct settings, trusted, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"File with the certificates of those who may sign the service's (PEM). Not set: those that "
		"this system trusts."),
	MK_CONF_E(struct settings, format, "graphql", "graphql|json",
		"graphql: MongooseIM's mutation, for messages with a body. json: the form of the chat API, "
		"also for files, data and reactions; the service may replace the text."),
	MK_CONF_E(struct settings, away, "refuse", "deliver|refuse",
		"What becomes of messages while the service is down or too slow. An answer that can't be "
		"used always refuses its message."),
	MK_CONF_E(struct settings, blocked, "silent", "silent|error",
		"What the sender of a blocked message hears: nothing, or an error."),
	MK_CONF_E(struct settings, remote, "none", "none|rooms|all",
		"Messages from other servers that are checked: none, those to rooms and services, or all."),
	MK_CONF_MS(struct settings, timeout, "2s", "50ms..1m", "Time for each answer."),
	MK_CONF_FIELD(struct settings, connections, int64_t, MK_CONF_INT, 0, "32", "1..256",
		"How many messages the service is asked about at a time."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

enum { ASKED, BLOCKED, UNDECIDED };
static const struct mk_metric m_asked = { sizeof m_asked, MK_COUNTER, "asked_total",
	"Messages that the service was to decide on." };
static const struct mk_metric m_blocked = { sizeof m_blocked, MK_COUNTER, "blocked_total",
	"Messages that the service blocked." };
static const struct mk_metric m_undecided = { sizeof m_undecided, MK_COUNTER, "undecided_total",
	"Messages on which the service did not decide." };
static const struct mk_metric *const metrics[] = { [ASKED] = &m_asked, [BLOCKED] = &m_blocked,
	[UNDECIDED] = &m_undecided, NULL };

/* ---- the question ------------------------------------------------------------------------- */

static const char mutation[] = "mutation verifyMessage($body: String!, $rawData: String!, "
	"$externalId: String!, $recipient: String!, $sender: String!) { verifyMessage(body: $body, "
	"rawData: $rawData, externalId: $externalId, recipient: $recipient, sender: $sender) { action } }";

static struct mk_str question(struct mk_arena *a, const struct mk_elem *e, int64_t uid,
	const struct mk_jid *from, const struct mk_jid *to)
{
	struct mk_json *o = mk_json_object(), *v = mk_json_object();
	const char *id = mk_arena_printf(a, "%lld", (long long)uid);

	json_put_str(v, "body", mk_elem_child_text(e, "body", NULL));
	json_put_str(v, "rawData", mk_elem_write(a, e));
	json_put_text(v, "externalId", id);
	json_put_text(v, "recipient", mk_jid_full(to));
	json_put_text(v, "sender", mk_jid_full(from));
	json_put_text(o, "query", mutation);
	mk_json_put(o, "variables", v);
	return json_finish(a, &o);
}

/*
 * The time that a message waits for its turn is not limited, or a busy service would count as down. A
 * question has the text at least twice, and an answer may need six bytes for each of its bytes.
 */
static struct mk_http_client_request request_of(const struct settings *c, struct mk_str body)
{
	return (struct mk_http_client_request){ .size = sizeof(struct mk_http_client_request), .url = c->url,
		.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_SHARED_BREAKER |
			MK_HTTP_CLIENT_LATE_BREAKER | (c->away == REFUSE ? MK_HTTP_CLIENT_MUST_FINISH : 0),
		.content_type = c->format == JSON ? "application/json" : "application/graphql-response+json",
		.body = body,
		.max_response_bytes = ANSWER_BASE + 3 * body.n, .timeout_ms = MK_HTTP_CLIENT_NO_TIMEOUT,
		.attempt_timeout_ms = c->timeout, .max_active = (uint32_t)c->connections,
		.ca_file = c->trusted, .credentials = c->login };
}

/* 1: it may pass; 0: it may not; -1: this is no decision. *text_out: a new text, in a, or NULL. */
static int decision(int format, struct mk_arena *a, struct mk_str answer, const char **text_out)
{
	struct mk_json *o = NULL;
	const struct mk_json *said;
	const char *action;
	int may = -1;

	*text_out = NULL;
	if (format == JSON)
		return plain_decision(a, answer, text_out);
	if (mk_json_read(answer, NULL, &o) < 0)
		return -1;
	said = mk_json_get(mk_json_get(o, "data"), "verifyMessage");
	action = json_text_at(said, "action");
	if (strcmp(action, "ALLOW") == 0)
		may = 1;
	else if (strcmp(action, "BLOCK") == 0)
		may = 0;
	mk_json_free(&o);
	return may;
}

/* ---- messages -------------------------------------------------------------------------------- */

/* Any other failure may be due to the message, which its sender has chosen. */
static bool is_outage(const struct mk_http_client_response *res)
{
	return res->status >= 500 || res->status == 408 || res->status == 429 ||
		(res->error < 0 && res->error != -MK_ELIMIT);
}

static enum mk_verdict undecided(struct mk_inst *i, struct mk_ev_stanza *ev,
	const struct mk_http_client_response *res)
{
	const struct settings *c = mk_inst_conf(i);
	const struct state *s = mk_inst_data(i);

	mk_metric_add(i, UNDECIDED, 1);
	/* The operator has turned the plugin off, so the messages behind this one pass too. */
	if (res->error == -MK_ECLOSED && s->is_closing && !s->is_server_stopping)
		return MK_NEXT;
	if (mk_breaker_may_log(s->log_limit))
		mk_log(i, MK_WARN, res->status == 0 ? "the service for messages does not answer"
			: "the service for messages gives no decision", "url=%s status=%d reason=%s", c->url,
			res->status, res->reason);
	if (c->away == DELIVER && is_outage(res))
		return MK_NEXT;
	ev->error = MK_ERR_RESOURCE_CONSTRAINT;
	ev->error_text = "Messages can't be checked now. Try again later.";
	return MK_FAIL;
}

static enum mk_verdict on_response(struct mk_inst *i, struct mk_ev_stanza *ev,
	const struct mk_http_client_response *res, void *data)
{
	const struct settings *c = mk_inst_conf(i);
	struct state *s = mk_inst_data(i);
	const char *text = NULL;
	int may = res->error == 0 && res->status == 200
		? decision(*(const int *)data, mk_turn_arena(), res->body, &text) : -1;

	s->settled = mk_now_usec() + SETTLE_USEC;
	s->pending--;
	mk_metric_add(i, ASKED, 1);
	if (may < 0)
		return undecided(i, ev, res);
	if (text != NULL)
		plain_replace_text(ev, text);
	if (may > 0)
		return MK_NEXT;
	mk_metric_add(i, BLOCKED, 1);
	if (c->blocked == SILENT)
		return MK_DROP;
	ev->error = MK_ERR_POLICY_VIOLATION;
	ev->error_text = "This message is not allowed here.";
	return MK_FAIL;
}

/* Takes r. The answer is read in the format of the question, even after a reload. */
static enum mk_verdict ask(struct mk_inst *i, struct mk_ev_stanza *ev, void *r)
{
	static int formats[] = { GRAPHQL, JSON };
	const struct settings *c = mk_inst_conf(i);
	const struct mk_elem *e = mk_stanza_elem(ev->stanza);
	const int64_t uid = mk_stanza_uid(ev->stanza);
	struct mk_arena *a = mk_arena_new();
	const struct mk_http_client_request q = request_of(c, c->format == JSON
		? plain_question(a, e, uid, ev->from, ev->to, r) : question(a, e, uid, ev->from, ev->to));
	const enum mk_verdict v = mk_http_client_send_ev(i, ev, &q, on_response, &formats[c->format]);

	mk_arena_free(&a);
	mk_free(r);
	return v;
}

static enum mk_verdict on_message(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct settings *c = mk_inst_conf(i);
	const struct mk_elem *e = mk_stanza_elem(ev->stanza);

	if (mk_elem_child(e, "body", NULL) == NULL && (c->format != JSON || !plain_has_content(e)))
		return MK_NEXT;
	((struct state *)mk_inst_data(i))->pending++;
	if (c->format != JSON)
		return ask(i, ev, NULL);
	return mk_ev_job_then(ev, plain_find_relation, ask, mk_alloc(sizeof(struct relation)));
}

/* MongooseIM does not check what an administrator sends in a user's name. */
static enum mk_verdict on_local(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	return mk_workaround(i, &wa_skip_commands) && mk_ev_is_from_command(ev) ? MK_NEXT : on_message(i, ev);
}

/* On s2s_in and not stanza_service, where the whole room would wait for each decision. */
static enum mk_verdict on_remote(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct settings *c = mk_inst_conf(i);
	bool is_checked = c->remote == REMOTE_ALL ||
		(c->remote == REMOTE_ROOMS && mk_domain_type(ev->to) == NULL);

	return is_checked ? on_message(i, ev) : MK_NEXT;
}

/* ---- the plugin --------------------------------------------------------------------------------- */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *c = mk_conf_view_values(v);
	const char *why = mk_url_check(c->url);

	if (why == NULL)
		return 0;
	mk_conf_refuse(v, d, "url", "'%.200s' %s", c->url, why);
	return -MK_EINVAL;
}

static bool is_busy(struct mk_inst *i) { return ((const struct state *)mk_inst_data(i))->pending != 0; }

/* A stop of the server, or of the plugin alone, waits for the answers. */
static bool drain_step(struct mk_inst *i, enum mk_drain_stage stage)
{
	struct state *s = mk_inst_data(i);

	s->is_closing = stage == MK_DRAIN_CLOSE;
	if (stage != MK_DRAIN_FLUSH)
		return !s->is_closing || s->is_server_stopping || !is_busy(i);
	s->is_server_stopping = true;
	return !is_busy(i) && mk_now_usec() >= s->settled;
}

static void stop(struct mk_inst *i)
{
	struct state *s = mk_inst_data(i);

	mk_breaker_free(&s->log_limit);
	mk_free(s);
}

static int start(struct mk_inst *i)
{
	static const struct mk_drain drain = { sizeof drain, drain_step, is_busy };
	/* Runs after the block lists of users and operators, and before anything is stored. */
	int r = mk_on_stanza_in(i, MK_PRIO_GUARD + 50, MK_M_MESSAGE, on_local);

	if (r == 0)
		r = mk_on_s2s_in(i, MK_PRIO_GUARD + 50, MK_M_MESSAGE, on_remote);
	if (r == 0)
		r = mk_service_offer(i, MK_DRAIN, 1, &drain);
	if (r < 0)
		return r;
	struct state *s = mk_alloc(sizeof *s);

	s->log_limit = mk_breaker_new(1000, 10000);
	mk_inst_set_data(i, s);
	return 0;
}

static const char *const needs[] = { MK_HTTP_CLIENT, NULL };

/* Asks about a message that is never sent. Either decision will do. */
static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	const struct settings *s = mk_inst_conf(i);
	const struct mk_jid *user = mk_check_user(c);
	struct mk_arena *a = mk_store_arena(st);
	struct mk_elem *message = mk_elem_new(a, "message", "jabber:client");
	const struct mk_http_client_response *res;
	struct mk_http_client_request q;
	const char *fault = NULL, *text;

	mk_elem_text_add(mk_elem_add(message, "body", NULL), MK_STR("A test by meerkatctl check."));
	q = request_of(s, s->format == JSON ? plain_question(a, message, mk_uid(), user, user, NULL)
		: question(a, message, mk_uid(), user, user));
	q.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_NO_BREAKER;
	q.timeout_ms = mk_check_timeout_ms(c);
	res = mk_http_client_call(i, &q, a);
	if (res->error < 0)
		fault = res->reason;
	else if (res->status != 200 || decision(s->format, a, res->body, &text) < 0)
		fault = mk_arena_printf(a, "it answers with status %d, and gives no decision", res->status);
	mk_check_service(c, s->url, "url, login, trusted",
		s->away == DELIVER && is_outage(res) ? "messages pass unchecked" : "all messages are refused",
		fault);
}

static const struct mk_checks checks = { .size = sizeof checks, .services = check_services };

MK_PLUGIN(filter, "filter", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "A web service decides which messages may pass.",
	.workarounds = workarounds,
	.conf = &schema, .metrics = metrics, .check = check, .needs = needs, .start = start, .stop = stop,
	.checks = &checks)
