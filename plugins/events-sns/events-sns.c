/*
 * events-sns - publishes events to topics of Amazon SNS
 *
 * Messages are those of MongooseIM's pusher. Requests are signed (AWS Signature Version 4).
 */
#include <meerkat/buf.h>
#include <meerkat/secret.h>
#include <meerkat/svc/events.h>

#include "../lib/http-client/events.h"
#include "../lib/json-members/json_members.h"
#include "../lib/text/encode.h"

struct settings {
	const char *url, *region, *account, *key, *secret, *trusted;
	const char *presence, *chat, *groupchat;       /* topics                */
	int64_t timeout;
};
static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct settings, region, const char *, MK_CONF_STRING,
		MK_CONF_REQUIRED | MK_CONF_RELOAD, NULL, NULL, "The region of the topics: eu-west-1."),
	MK_CONF_FIELD(struct settings, account, const char *, MK_CONF_STRING,
		MK_CONF_REQUIRED | MK_CONF_RELOAD, NULL, NULL,
		"The number of the AWS account that has them."),
	MK_CONF_FIELD(struct settings, key, const char *, MK_CONF_STRING,
		MK_CONF_REQUIRED | MK_CONF_RELOAD, NULL, NULL, "The id of the access key."),
	MK_CONF_FIELD(struct settings, secret, const char *, MK_CONF_SECRET,
		MK_CONF_REQUIRED | MK_CONF_RELOAD, NULL, NULL, "The secret of the access key."),
	MK_CONF_STR(struct settings, presence, NULL,
		"The topic that hears who comes and goes. Not set: none."),
	MK_CONF_STR(struct settings, chat, NULL, "The topic of messages to one person. Not set: none."),
	MK_CONF_STR(struct settings, groupchat, NULL, "The topic of messages to rooms. Not set: none."),
	MK_CONF_STR(struct settings, url, NULL,
		"Not set: the endpoint of the region, such as https://sns.eu-west-1.amazonaws.com/."),
	MK_CONF_FIELD(struct settings, trusted, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"File with the certificates of those who may sign the service's (PEM). Not set: those that "
		"this system trusts."),
	MK_CONF_MS(struct settings, timeout, "5s", "100ms..1m", "Time for each request."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static const struct mk_column columns[] = MK_EVENTS_COLUMNS;
static const struct mk_table waiting = MK_EVENTS_TABLE("event_waiting_sns", columns);
static const struct mk_table *const tables[] = { &waiting, NULL };

/* The topic for a type: "chat", "groupchat", or else presence. NULL if none is configured. */
static const char *topic_of(const struct settings *c, const char *type)
{
	return mk_streq(type, "chat") ? c->chat : mk_streq(type, "groupchat") ? c->groupchat : c->presence;
}

/* Only sent messages are published, since that event also names the recipient. */
static bool wants(struct mk_inst *i, const char *kind, enum mk_stanza_type type)
{
	const struct settings *c = mk_inst_conf(i);

	return strcmp(kind, "received") != 0 && strcmp(kind, "unacknowledged") != 0 &&
		topic_of(c, type == MK_TYPE_CHAT ? "chat" : type == MK_TYPE_GROUPCHAT ? "groupchat"
			: NULL) != NULL;
}

/* ---- requests ------------------------------------------------------------------------------- */

/* AWS has separate partitions, with names and endpoints of their own. A region's name tells its partition. */
static const struct partition { const char *region_prefix, *name, *domain; } partitions[] = {
	{ "cn-", "aws-cn", "amazonaws.com.cn" },
	{ "us-gov-", "aws-us-gov", "amazonaws.com" },
	{ "us-iso-", "aws-iso", "c2s.ic.gov" },
	{ "us-isob-", "aws-iso-b", "sc2s.sgov.gov" },
	{ "eu-isoe-", "aws-iso-e", "cloud.adc-e.uk" },
	{ "us-isof-", "aws-iso-f", "csp.hci.ic.gov" },
	{ "eusc-", "aws-eusc", "amazonaws.eu" },
	{ "", "aws", "amazonaws.com" },
};

static const struct partition *partition_of(const char *region)
{
	const struct partition *p = partitions;

	while (strncmp(region, p->region_prefix, strlen(p->region_prefix)) != 0)
		p++;
	return p;
}

/* The topic of the event whose JSON is o; NULL if it was taken out of the settings. */
static const char *topic_of_event(const struct settings *c, const struct mk_json *o)
{
	return topic_of(c, json_optional_at(o, "type"));
}

static void copy_bare(struct mk_json *to, const struct mk_json *from, const char *key)
{
	const char *jid = json_optional_at(from, key);

	if (jid != NULL)
		json_put_str(to, key, (struct mk_str){ jid, strcspn(jid, "/") });
}

static struct mk_str message_of(struct mk_arena *a, const struct mk_json *e)
{
	const char *text = json_optional_at(e, "message");
	struct mk_json *o = mk_json_object();

	copy_bare(o, e, "user_id");
	copy_bare(o, e, "to_user_id");
	copy_bare(o, e, "from_user_id");
	if (text != NULL)
		json_put_text(o, "message", text);
	else
		mk_json_put(o, "present", mk_json_new_bool(mk_json_bool(mk_json_get(e, "present"), false)));
	return json_finish(a, &o);
}

/* A FIFO topic keeps the order within a group, and drops copies. A group's id has at most 128 ASCII
 * characters, so it is a hash of the user's address. */
static const char *fifo_parameters(struct mk_arena *a, const char *topic, const struct mk_event *e)
{
	const char *dot = strrchr(topic, '.');
	char group[2 * 32 + 1];
	uint8_t digest[64];

	if (!mk_streq(dot, ".fifo"))
		return "";
	mk_hash_digest(MK_SHA256, e->user.p, e->user.n, digest);
	mk_hex_encode(group, digest, 32);
	return mk_arena_printf(a, "&MessageGroupId=%s&MessageDeduplicationId=%s", group, e->id);
}

static void request(const void *data, struct mk_arena *a, const struct mk_event *e,
	struct mk_http_client_request *q)
{
	const struct settings *c = data;
	const struct partition *p = partition_of(c->region);
	struct mk_json *o = NULL;

	if (mk_json_read(e->json, NULL, &o) < 0)
		o = mk_json_object();
	const char *topic = topic_of_event(c, o);
	const char *arn = strncmp(topic, "arn:", 4) == 0 ? topic
		: mk_arena_printf(a, "arn:%s:sns:%s:%s:%s", p->name, c->region, c->account, topic);

	/* Only MongooseIM's kinds have a shorter form. */
	const struct mk_str message = mk_json_get(o, "data") != NULL ? e->json : message_of(a, o);

	q->url = c->url != NULL ? c->url : mk_arena_printf(a, "https://sns.%s.%s/", c->region, p->domain);
	q->content_type = "application/x-www-form-urlencoded";
	q->body = mk_strz(mk_arena_printf(a, "Action=Publish&Version=2010-03-31&TopicArn=%s&Message=%s%s",
		percent_text(a, mk_strz(arn), ""), percent_text(a, message, ""),
		fifo_parameters(a, topic, e)));
	q->max_response_bytes = 64u << 10;
	q->timeout_ms = c->timeout;
	q->ca_file = c->trusted;
	q->aws_sigv4 = mk_arena_printf(a, "aws:amz:%s:sns", c->region);
	q->aws_key_id = c->key;
	q->aws_secret = mk_secret(c->secret);
	mk_json_free(&o);
}

/* The text behind a start tag in an error response, at most 300 bytes; "" if there is none. */
static const char *text_behind(struct mk_arena *a, struct mk_str body, const char *tag)
{
	const char *at = body.p != NULL ? strstr(body.p, tag) : NULL;

	if (at == NULL)
		return "";
	at += strlen(tag);
	size_t n = strcspn(at, "<");

	return mk_arena_strndup(a, at, n < 300 ? n : 300);
}

static enum mk_event_state classify(const void *data, struct mk_arena *a,
	const struct mk_http_client_response *res, const char **reason)
{
	const char *code = text_behind(a, res->body, "<Code>");
	const char *text = text_behind(a, res->body, "<Message>");

	if (*code != '\0')
		*reason = mk_arena_printf(a, "%s: %s%s%s", *reason, code, *text != '\0' ? ": " : "", text);
	if (strcmp(code, "SignatureDoesNotMatch") == 0) {
		mk_secret_reread(((const struct settings *)data)->secret);
		return MK_EVENT_FAILED;
	}
	/* Throttled, Throttling, KMSThrottling; and InternalError. */
	if (strstr(code, "Throttl") != NULL || res->status >= 500)
		return MK_EVENT_FAILED;
	/* A wrong topic is an invalid parameter, too, but the operator can correct that. */
	bool is_invalid = strncmp(code, "InvalidParameter", 16) == 0 ||
		strcmp(code, "ParameterValueInvalid") == 0;
	bool names_topic = strstr(text, "opic") != NULL || strstr(text, "Arn") != NULL ||
		strstr(text, "MessageGroupId") != NULL;

	return res->status == 413 || (res->status == 400 && is_invalid && !names_topic) ? MK_EVENT_REFUSED
		: http_events_state(res->status);
}

static const char *tell(struct mk_inst *i, struct mk_arena *a, struct mk_event *e, uint32_t n)
{
	const struct settings *c = mk_inst_conf(i);

	for (uint32_t k = 0; k < n; k++) {
		struct mk_json *o = NULL;

		mk_json_read(e[k].json, NULL, &o);
		if (topic_of_event(c, o) == NULL)
			mk_event_refuse(i, &e[k], "its topic was taken out of the settings");
		mk_json_free(&o);
	}
	return http_events_post(i, a, e, n, &(struct http_events){ request, classify, c });
}

static const struct mk_events_to to = { .size = sizeof to, .table = &waiting, .wants = wants, .tell = tell };

/* ---- life --------------------------------------------------------------------------------------- */

static void turn(struct mk_inst *i, struct mk_store *st)
{
	mk_events_turn(i, st, &to, mk_inst_data(i));
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *c = mk_conf_view_values(v);
	const char *why = c->url != NULL ? mk_url_check(c->url) : NULL;

	if (why != NULL)
		mk_conf_refuse(v, d, "url", "%s", why);
	else if (c->presence == NULL && c->chat == NULL && c->groupchat == NULL)
		mk_conf_refuse(v, d, "chat", "set a topic for presence, chat or groupchat");
	else
		return 0;
	return -MK_EINVAL;
}

static void stop(struct mk_inst *i)
{
	mk_free(mk_inst_data(i));
}

static int start(struct mk_inst *i)
{
	int r;

	mk_inst_set_data(i, mk_alloc(sizeof(struct mk_events_pause)));
	if ((r = mk_events_begin(i, &to, turn)) < 0)
		stop(i);
	return r;
}

static const char *const needs[] = { "svc:events/1", MK_HTTP_CLIENT, NULL };
MK_PLUGIN(events_sns, "events-sns", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Publishes what the plugin events notices to Amazon SNS.",
	.needs = needs, .conf = &schema, .tables = tables, .check = check,
	.start = start, .stop = stop)
