/*
 * http-caller - makes the HTTP request that an IQ describes, and reports the response
 *
 * <request xmlns='test:http' via='iq|twice|job|send' url='...' .../> has an attribute for each field of
 * the request. The result is a <response/> in the answer; with via='send', in a message.
 */
#include <stdlib.h>

#include <meerkat/svc/http-client.h>
#include <meerkat/svc/http-policy.h>

#define NS "test:http"

static int64_t number(const struct mk_elem *e, const char *name)
{
	const char *text = mk_elem_attr(e, name);

	return text != NULL ? strtoll(text, NULL, 10) : 0;
}

static struct mk_http_client_request request_of(struct mk_iq_req *r)
{
	const struct mk_elem *e = mk_iq_payload(r);
	const char **headers = mk_arena_alloc(mk_iq_arena(r), 2 * sizeof *headers);

	headers[0] = mk_elem_attr(e, "header");
	return (struct mk_http_client_request){ .size = sizeof(struct mk_http_client_request),
		.flags = (uint32_t)number(e, "flags"), .url = mk_elem_attr(e, "url"),
		.method = mk_elem_attr(e, "method"), .headers = headers,
		.body = mk_strz(mk_elem_attr(e, "body")),
		.max_response_bytes = (size_t)number(e, "max_response_bytes"),
		.timeout_ms = number(e, "timeout_ms"), .attempt_timeout_ms = number(e, "attempt_timeout_ms"),
		.retries = (uint32_t)number(e, "retries"),
		.retry_delay_ms = (uint32_t)number(e, "retry_delay_ms"),
		.max_active = (uint32_t)number(e, "max_active"), .ca_file = mk_elem_attr(e, "ca_file"),
		.certificate_file = mk_elem_attr(e, "certificate_file"),
		.key_file = mk_elem_attr(e, "key_file"), .addresses = mk_elem_attr(e, "addresses"),
		.group = mk_elem_attr(e, "group") };
}

static const struct mk_http_policy *policy_of(const char *group)
{
	static const struct mk_http_temporary temporary[] = { { 404, 404, 200 }, { 429, 429, 60000 },
		{ 503, 503, 60000 }, { 0 } };
	static const struct mk_http_policy strict = { .size = sizeof strict, .max_connections = 2,
		.temporary = temporary };

	return mk_streq(group, "strict") ? &strict : NULL;
}

static void describe(struct mk_elem *e, const struct mk_http_client_response *res)
{
	mk_elem_set(e, "error", res->error < 0 ? mk_strerror(-res->error) : NULL);
	mk_elem_set(e, "reason", res->reason);
	mk_elem_set(e, "body", res->body.p);
	mk_elem_set(e, "location", res->location);
	mk_elem_set(e, "header", mk_http_client_header(res, "x-TEST"));
	mk_elem_set_int(e, "code", -res->error);
	mk_elem_set_int(e, "status", res->status);
	mk_elem_set_int(e, "attempts", res->attempts);
	mk_elem_set_int(e, "http_version", res->http_version);
	mk_elem_set_int(e, "retry_after_ms", res->retry_after_ms);
}

static void answer(struct mk_inst *, struct mk_iq_req *r, const struct mk_http_client_response *res,
	void *)
{
	struct mk_elem *e = mk_elem_new(mk_iq_arena(r), "response", NS);

	describe(e, res);
	mk_iq_result(r, e);
}

static void again(struct mk_inst *i, struct mk_iq_req *r, const struct mk_http_client_response *,
	void *data)
{
	const struct mk_http_client_request q = request_of(r);

	mk_http_client_send_iq(i, r, &q, answer, data);
}

static int in_job(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	const struct mk_http_client_request q = request_of(r);

	answer(i, r, mk_http_client_call(i, &q, mk_store_arena(st)), NULL);
	return 0;
}

static void notify(struct mk_inst *, const struct mk_http_client_response *res, void *data)
{
	struct mk_jid *to = data;
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "headline", to, to);

	describe(mk_elem_add(mk_stanza_root(s), "response", NS), res);
	mk_send(&s);
	mk_jid_unref(&to);
}

static enum mk_verdict on_request(struct mk_inst *i, struct mk_iq_req *r)
{
	const char *via = mk_elem_attr(mk_iq_payload(r), "via");
	const struct mk_http_client_request q = request_of(r);

	if (mk_streq(via, "job"))
		return mk_iq_job(r, in_job);
	if (!mk_streq(via, "send"))
		return mk_http_client_send_iq(i, r, &q, mk_streq(via, "twice") ? again : answer, NULL);
	mk_http_client_send(i, &q, notify, mk_jid_ref(mk_iq_from(r)));
	mk_iq_result(r, NULL);
	return MK_DONE;
}

static int start(struct mk_inst *i)
{
	static const struct mk_iq iq = { sizeof iq, MK_IQ_GET | MK_IQ_HOST | MK_IQ_UNORDERED, NS, "request",
		on_request, NULL };
	static const struct mk_http_policy_svc policies = { sizeof policies, policy_of };
	int r = mk_job_threads(i, 2);

	if (r == 0)
		r = mk_service_offer(i, MK_HTTP_POLICY("http-caller"), 1, &policies);
	return r < 0 ? r : mk_iq_handle(i, &iq);
}

static const char *const needs[] = { MK_HTTP_CLIENT, NULL };

MK_PLUGIN(http_caller, "http-caller", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Makes HTTP requests for tests.", .needs = needs,
	.start = start)
