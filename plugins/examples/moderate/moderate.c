/*
 * moderate - asks a web service before a message with a text is passed on.
 *
 * POSTs {"from", "to", "text"} as JSON. Status 200 lets the message pass, and 403 refuses it. After any
 * other result the sender is told to try again later.
 */
#include <meerkat/plugin.h>
#include <meerkat/svc/http-client.h>

struct moderate_conf { const char *url; int64_t timeout; };

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct moderate_conf, url, const char *, MK_CONF_STRING,
		MK_CONF_REQUIRED | MK_CONF_RELOAD, NULL, NULL, "Where the web service is."),
	MK_CONF_MS(struct moderate_conf, timeout, "5s", "100ms..1m", "How long a message waits for it."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct moderate_conf, items);

static enum mk_verdict on_response(struct mk_inst *i, struct mk_ev_stanza *ev,
	const struct mk_http_client_response *res, void *data)
{
	(void)data;
	if (res->error == 0 && res->status == 200)
		return MK_NEXT;
	if (res->error == 0 && res->status == 403)
		return mk_ev_refuse(ev, MK_ERR_POLICY_VIOLATION, "The moderator has refused this message.");
	mk_log(i, MK_WARN, "the web service did not decide", "status=%d reason=%s", res->status, res->reason);
	return mk_ev_refuse(ev, MK_ERR_RESOURCE_CONSTRAINT, "Messages can't be checked now.");
}

static enum mk_verdict on_message(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct moderate_conf *c = mk_inst_conf(i);
	struct mk_str text = mk_elem_child_text(mk_stanza_elem(ev->stanza), "body", NULL);
	/* The operator chose the URL, so it may be a private address. */
	struct mk_http_client_request q = { .size = sizeof q, .flags = MK_HTTP_CLIENT_ALLOW_PRIVATE,
		.url = c->url, .content_type = "application/json", .timeout_ms = c->timeout };
	struct mk_json *json;

	if (text.n == 0)
		return MK_NEXT;
	json = mk_json_object();
	mk_json_put(json, "from", mk_json_new_text(mk_jid_bare(ev->from)));
	mk_json_put(json, "to", mk_json_new_text(mk_jid_bare(ev->to)));
	mk_json_put(json, "text", mk_json_new_text(text));
	q.body = mk_json_write(mk_turn_arena(), json);
	mk_json_free(&json);
	return mk_http_client_send_ev(i, ev, &q, on_response, NULL);
}

static int start(struct mk_inst *i)
{
	/* GUARD comes before the archive, so a refused message is stored nowhere. */
	return mk_on_stanza_in(i, MK_PRIO_GUARD, MK_M_MESSAGE, on_message);
}

static const char *const needs[] = { MK_HTTP_CLIENT, NULL };

MK_PLUGIN(moderate, "moderate", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Lets a web service decide on messages.",
	.needs = needs, .conf = &schema, .start = start)
