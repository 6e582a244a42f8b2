/*
 * span.c - steps as spans, in the JSON encoding of OTLP
 *
 * Ids are hexadecimal, numbers of 64 bits are texts, and enums are numbers (OTLP 1.x, "JSON
 * Protobuf Encoding").
 *
 * All nodes know a stanza by the same uid. So the ids of its trace and of its first span are made of that,
 * and nothing has to go along with it.
 */
#include "otel.h"

#include <stdio.h>

#include <meerkat/server.h>

#include "../lib/json-members/json_members.h"

enum { INTERNAL = 1, SERVER = 2 };     /* kinds of spans                        */
enum { ERROR = 2 };                    /* codes of a status                     */

/* Each bit of v changes half of the others (the last steps of splitmix64). */
static uint64_t mixed(uint64_t v)
{
	v += UINT64_C(0x9e3779b97f4a7c15);
	v = (v ^ v >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	v = (v ^ v >> 27) * UINT64_C(0x94d049bb133111eb);
	v ^= v >> 31;
	return v != 0 ? v : 1;         /* an id of zeros is none                */
}

static uint64_t first_span(int64_t uid) { return mixed((uint64_t)uid ^ UINT64_C(0x7370616e)); }

/* Salted, since other processes use the same step numbers. */
static uint64_t span_of(uint64_t step)
{
	static _Thread_local uint64_t salt;

	if (salt == 0)
		mk_random(&salt, sizeof salt);
	return mixed(step ^ salt);
}

static void put_hex(struct mk_json *o, const char *key, uint64_t v)
{
	char text[17];

	snprintf(text, sizeof text, "%016llx", (unsigned long long)v);
	json_put_text(o, key, text);
}

static void put_time(struct mk_json *o, const char *key, int64_t ns)
{
	char text[24];

	snprintf(text, sizeof text, "%lld", (long long)ns);
	json_put_text(o, key, text);
}

static void add_attribute(struct mk_json *to, const char *key, struct mk_str text)
{
	struct mk_json *o, *value;

	if (text.n == 0)
		return;
	o = mk_json_object();
	value = mk_json_object();
	json_put_str(value, "stringValue", text);
	json_put_text(o, "key", key);
	mk_json_put(o, "value", value);
	mk_json_put(to, NULL, o);
}

static struct mk_json *attributes(const struct mk_step *s, bool with_addresses)
{
	static const char *const kinds[] = { "", "message", "presence", "iq" };
	static const char *const verdicts[] = { "next", "done", "drop", "fail", "wait" };
	struct mk_json *a = mk_json_array();

	add_attribute(a, "messaging.system", MK_STR("xmpp"));
	add_attribute(a, "xmpp.stanza", mk_strz(kinds[mk_stanza_kind(s->stanza) % 4]));
	add_attribute(a, "xmpp.verdict", mk_strz(verdicts[s->verdict % 5]));
	if (s->plugin != NULL)
		add_attribute(a, "xmpp.plugin", mk_strz(s->plugin));
	if (s->from != NULL)
		add_attribute(a, "xmpp.from", with_addresses ? mk_strz(mk_jid_full(s->from))
			: mk_jid_domain(s->from));
	add_attribute(a, "xmpp.to", with_addresses ? mk_strz(mk_jid_full(s->to)) : mk_jid_domain(s->to));
	return a;
}

/* Clients' stanzas begin with stanza_in, which has the first span. What the server itself has made does not,
 * nor what came from elsewhere. */
static bool has_first(const struct mk_step *s)
{
	const struct mk_jid *from = mk_stanza_from(s->stanza);

	return from != NULL && mk_jid_resource(from).n != 0 && mk_claim_is_here(from);
}

struct mk_json *span_new(const struct mk_step *s, bool with_addresses)
{
	const int64_t uid = mk_stanza_uid(s->stanza);
	const bool is_first = strcmp(s->name, "stanza_in") == 0;
	const uint64_t step = is_first ? first_span(uid) : span_of(s->id);
	struct mk_json *o = mk_json_object(), *status = mk_json_object();
	char trace[33], name[160];

	snprintf(trace, sizeof trace, "%016llx%016llx", (unsigned long long)mixed((uint64_t)uid),
		(unsigned long long)uid);
	json_put_text(o, "traceId", trace);
	if (s->plugin != NULL) {
		/* A plugin may have several handlers in a step. */
		put_hex(o, "spanId", mixed(step ^ (uint64_t)s->began_ns ^ mk_jid_hash(s->to)));
		put_hex(o, "parentSpanId", step);
		snprintf(name, sizeof name, "%s %s", s->name, s->plugin);
	} else {
		put_hex(o, "spanId", step);
		if (!is_first && has_first(s))
			put_hex(o, "parentSpanId", first_span(uid));
		snprintf(name, sizeof name, "%s", s->name);
	}
	json_put_text(o, "name", name);
	mk_json_put(o, "kind", mk_json_new_int(is_first && s->plugin == NULL ? SERVER : INTERNAL));
	put_time(o, "startTimeUnixNano", s->began_ns);
	put_time(o, "endTimeUnixNano", s->began_ns + s->took_ns);
	mk_json_put(o, "attributes", attributes(s, with_addresses));
	if (s->verdict == MK_FAIL)
		mk_json_put(status, "code", mk_json_new_int(ERROR));
	mk_json_put(o, "status", status);
	return o;
}

/* {key: [o]} */
static struct mk_json *alone(const char *key, struct mk_json *o)
{
	struct mk_json *list = mk_json_array(), *in = mk_json_object();

	mk_json_put(list, NULL, o);
	mk_json_put(in, key, list);
	return in;
}

struct mk_str spans_request(struct mk_arena *a, struct mk_json *spans, const char *service)
{
	struct mk_json *scope = mk_json_object(), *scoped = mk_json_object();
	struct mk_json *resource = mk_json_object(), *about = mk_json_array(), *all, *request;
	char node[MK_CLUSTER_NAME];

	json_put_text(scope, "name", "meerkat");
	json_put_text(scope, "version", mk_server_version());
	mk_json_put(scoped, "scope", scope);
	mk_json_put(scoped, "spans", spans);
	mk_cluster_name(MK_CLUSTER_HERE, node);
	add_attribute(about, "service.name", mk_strz(service));
	add_attribute(about, "service.version", mk_strz(mk_server_version()));
	add_attribute(about, "service.instance.id", mk_strz(node));
	mk_json_put(resource, "attributes", about);
	all = alone("scopeSpans", scoped);
	mk_json_put(all, "resource", resource);
	request = alone("resourceSpans", all);
	return json_finish(a, &request);
}
