/*
 * http-client/request.c - copying and checking a request, and the memory of its response
 */
#include "request.h"

#include <ctype.h>

#include "../lib/text/text.h"

#define TIMEOUT_MS 30000
#define TIME_MAX_MS (INT64_C(365) * 86400 * 1000)      /* keeps sums of times from overflowing */
#define RESPONSE_BYTES (1u << 20)
#define RETRY_DELAY_MS 500
#define ACTIVE 128

static const char *const no_headers[] = { NULL };

static const char *const *copy_list(struct mk_arena *a, const char *const *list)
{
	const char **out;
	size_t n = 0;

	while (list != NULL && list[n] != NULL)
		n++;
	out = mk_arena_alloc(a, (n + 1) * sizeof *out);
	while (n-- > 0)
		out[n] = copy_or_null(a, list[n]);
	return out;
}

static struct mk_str copy_bytes(struct mk_arena *a, struct mk_str s)
{
	return (struct mk_str){ memcpy(mk_arena_alloc(a, s.n + 1), s.p, s.n), s.n };
}

static void copy_request(struct mk_arena *a, struct mk_http_client_request *q)
{
	const char **const texts[] = { &q->url, &q->method, &q->content_type, &q->share, &q->ca_file,
		&q->certificate_file, &q->key_file, &q->credentials, &q->aws_sigv4, &q->aws_key_id,
		&q->aws_secret, &q->addresses, &q->group };

	for (size_t k = 0; k < sizeof texts / sizeof *texts; k++)
		*texts[k] = copy_or_null(a, *texts[k]);
	q->headers = copy_list(a, q->headers);
	q->body = q->body.p != NULL ? copy_bytes(a, q->body) : MK_STR_NONE;
	if (q->file != NULL)
		q->file = memcpy(mk_arena_alloc(a, sizeof *q->file), q->file, sizeof *q->file);
}

/* The length of the token (RFC 9110 5.6.2) that text begins with. */
static size_t token_length(const char *text)
{
	size_t n = 0;

	while (text[n] != '\0' && (isalnum((unsigned char)text[n]) || strchr("!#$%&'*+-.^_`|~", text[n])))
		n++;
	return n;
}

static bool is_time(int64_t ms) { return ms >= MK_HTTP_CLIENT_NO_TIMEOUT && ms <= TIME_MAX_MS; }

/* A line break in a method or a header would let whoever chose it write a request of their own. */
static const char *fault_of(const struct mk_http_client_request *q, struct mk_url *url)
{
	if (q->size == 0)
		return "the request's size is not set";
	if (q->url == NULL || mk_url_parse(q->url, url) < 0)
		return "the URL is not a valid http or https URL";
	if (q->method != NULL && (*q->method == '\0' || q->method[token_length(q->method)] != '\0'))
		return "the method is malformed";
	if (q->content_type != NULL && strpbrk(q->content_type, "\r\n") != NULL)
		return "the content type has a line break";
	for (const char *const *h = q->headers; *h != NULL; h++)
		if (**h == ':' || (*h)[token_length(*h)] != ':' || strpbrk(*h, "\r\n") != NULL)
			return "a header is not of the form Name: value, on one line";
	if (q->file != NULL && (q->body.p != NULL || q->file->bytes < 0 || q->file_offset < 0))
		return "a file needs a size, and excludes a body";
	if (!is_time(q->timeout_ms) || !is_time(q->attempt_timeout_ms) || !is_time(q->idle_timeout_ms))
		return "a time limit is out of range";
	return q->max_active > MK_HTTP_CLIENT_ACTIVE_MAX ? "max_active is above 1024" : NULL;
}

static void fill_defaults(struct mk_http_client_request *q)
{
	if (q->timeout_ms == 0)
		q->timeout_ms = TIMEOUT_MS;
	if (q->max_response_bytes == 0)
		q->max_response_bytes = RESPONSE_BYTES;
	if (q->retry_delay_ms == 0)
		q->retry_delay_ms = RETRY_DELAY_MS;
	if (q->max_active == 0)
		q->max_active = ACTIVE;
}

static void find_policy(struct request *r)
{
	struct mk_inst *giver;
	const struct mk_http_policy_svc *svc = mk_service_get(r->caller,
		mk_arena_printf(r->arena, MK_HTTP_POLICY("%s"), mk_inst_plugin(r->caller)), 1, &giver);
	const struct mk_http_policy *p = svc != NULL ? svc->of(r->q.group) : NULL;

	if (p != NULL)
		memcpy(&r->policy, p, p->size < sizeof *p ? p->size : sizeof *p);
}

/* Without the settings the request fails, because it must not go past a proxy. */
static void find_proxy(struct request *r, const struct mk_url *url)
{
	struct mk_inst *client;

	if (mk_service_get(r->caller, "http-client", 1, &client) == NULL) {
		response_fail(r, -MK_ECLOSED, "the HTTP client has stopped");
	} else if (r->q.addresses == NULL) {
		struct proxy p = proxy_choose(mk_inst_conf(client), mk_inst_plugin(r->caller), url);

		r->proxy = (struct proxy){ copy_or_null(r->arena, p.url),
			copy_or_null(r->arena, p.credentials) };
	}
}

struct request *request_new(struct mk_inst *caller, const struct mk_http_client_request *q,
	struct mk_str share)
{
	struct mk_arena *a = mk_arena_new();
	struct request *r = mk_arena_alloc(a, sizeof *r);
	struct mk_url url = { 0 };
	const char *fault;
	char *origin;

	r->caller = caller;
	r->arena = a;
	r->created = mk_now_usec();
	memcpy(&r->q, q, q->size < sizeof *q ? q->size : sizeof *q);
	copy_request(a, &r->q);
	if (r->q.share == NULL)
		r->q.share = share.n != 0 ? mk_arena_strndup(a, share.p, share.n) : "";
	response_reset(r);
	if ((fault = fault_of(&r->q, &url)) != NULL) {
		response_fail(r, -MK_EINVAL, fault);
		return r;
	}
	fill_defaults(&r->q);
	find_policy(r);
	find_proxy(r, &url);
	r->deadline = r->q.timeout_ms < 0 ? INT64_MAX : r->created + r->q.timeout_ms * 1000;
	r->origin = origin = mk_arena_printf(a, "%s://%.*s:%u", url.is_https ? "https" : "http",
		(int)url.host.n, url.host.p, url.port);
	for (; *origin != '\0'; origin++)
		*origin = (char)tolower((unsigned char)*origin);
	return r;
}

static void wipe(struct mk_str s)
{
	if (s.n != 0)
		explicit_bzero((char *)s.p, s.n);
}

static void response_free(struct request *r)
{
	if (r->body_room != 0) {
		wipe(r->res.body);
		mk_free((char *)r->res.body.p);
	}
	r->body_room = 0;
	mk_arena_free(&r->res_arena);
}

void request_free(struct request **rp)
{
	struct request *r = *rp;
	struct mk_arena *a = r->arena;

	*rp = NULL;
	response_free(r);
	wipe(r->q.body);
	wipe(mk_strz(r->q.url));
	wipe(mk_strz(r->q.credentials));
	wipe(mk_strz(r->q.aws_secret));
	wipe(mk_strz(r->proxy.credentials));
	for (const char *const *h = r->q.headers; *h != NULL; h++)
		wipe(mk_strz(*h));
	mk_arena_free(&a);
}

/* ---- the response ------------------------------------------------------------------------ */

void response_reset(struct request *r)
{
	response_free(r);
	r->asked_ms = 0;
	r->res = (struct mk_http_client_response){ .reason = "", .body = MK_STR(""), .headers = no_headers,
		.attempts = r->res.attempts };
}

void response_fail(struct request *r, int error, const char *reason)
{
	if (r->res_arena == NULL)
		r->res_arena = mk_arena_new();
	r->res.error = error;
	r->res.reason = copy_or_null(r->res_arena, reason);
}

void response_append(struct request *r, const char *p, size_t n)
{
	struct mk_str *body = &r->res.body;

	/* Not realloc, which would leave a copy behind. */
	if (body->n + n >= r->body_room) {
		size_t room = 2 * body->n + n + 1;
		char *larger = memcpy(mk_alloc(room), body->p, body->n);

		wipe(*body);
		if (r->body_room != 0)
			mk_free((char *)body->p);
		body->p = larger;
		r->body_room = room;
	}
	memcpy((char *)body->p + body->n, p, n);
	body->n += n;
}

const struct mk_http_client_response *response_copy(const struct request *r, struct mk_arena *a)
{
	struct mk_http_client_response *res = mk_arena_alloc(a, sizeof *res);

	*res = r->res;
	res->reason = copy_or_null(a, res->reason);
	res->body = copy_bytes(a, res->body);
	res->headers = copy_list(a, res->headers);
	res->location = copy_or_null(a, res->location);
	return res;
}
