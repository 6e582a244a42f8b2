/*
 * http/request.c - a request in memory, and the answer as it is built
 *
 * A request lives in an arena of its own, with copies of all that came, so that
 * a job may use it while the connection reads on, or is gone. One thread at a
 * time: the connection's worker, or the job.
 */
#include "http.h"
#include "workarounds.h"

#include <stdio.h>
#include <strings.h>
#include <time.h>

#include <meerkat/escape.h>

static const struct { const char *name; uint32_t bit; } methods[] = {
	{ "GET", MK_HTTP_GET }, { "HEAD", MK_HTTP_HEAD }, { "POST", MK_HTTP_POST },
	{ "PUT", MK_HTTP_PUT }, { "DELETE", MK_HTTP_DELETE },
	{ "OPTIONS", MK_HTTP_OPTIONS }, { "PATCH", MK_HTTP_PATCH },
};

uint32_t http_method(struct mk_str name)
{
	for (size_t i = 0; i < sizeof methods / sizeof *methods; i++)
		if (mk_str_eqz(name, methods[i].name))
			return methods[i].bit;
	return 0;
}

const char *http_reason(int status)
{
	static const struct { int status; const char *reason; } reasons[] = {
		{ 100, "Continue" }, { 101, "Switching Protocols" }, { 200, "OK" },
		{ 201, "Created" }, { 202, "Accepted" }, { 204, "No Content" },
		{ 206, "Partial Content" }, { 301, "Moved Permanently" }, { 302, "Found" },
		{ 304, "Not Modified" }, { 307, "Temporary Redirect" }, { 400, "Bad Request" },
		{ 401, "Unauthorized" }, { 403, "Forbidden" }, { 404, "Not Found" },
		{ 405, "Method Not Allowed" }, { 408, "Request Timeout" }, { 409, "Conflict" },
		{ 411, "Length Required" }, { 413, "Content Too Large" },
		{ 414, "URI Too Long" }, { 415, "Unsupported Media Type" },
		{ 416, "Range Not Satisfiable" }, { 417, "Expectation Failed" },
		{ 421, "Misdirected Request" }, { 426, "Upgrade Required" },
		{ 429, "Too Many Requests" }, { 431, "Request Header Fields Too Large" },
		{ 500, "Internal Server Error" }, { 501, "Not Implemented" },
		{ 503, "Service Unavailable" }, { 505, "HTTP Version Not Supported" },
		{ 507, "Insufficient Storage" },
	};

	for (size_t i = 0; i < sizeof reasons / sizeof *reasons; i++)
		if (reasons[i].status == status)
			return reasons[i].reason;
	return "Unknown";
}

/* ---- making and freeing ------------------------------------------------------------------ */

static char *lower(struct mk_arena *a, struct mk_str s)
{
	char *z = mk_arena_strndup(a, s.p, s.n);

	for (char *c = z; *c != '\0'; c++)
		if (*c >= 'A' && *c <= 'Z')
			*c = (char)(*c | 0x20);
	return z;
}

static bool is_download_by_dino(struct mk_http_req *r)
{
	const char *agent = r->method == MK_HTTP_GET ? http_functions.header(r, "User-Agent") : NULL;

	return agent != NULL && strncmp(agent, "Dino/", strlen("Dino/")) == 0;
}

struct mk_http_req *http_req_new(struct conn *c, const char *head, size_t n, int *status_out)
{
	struct mk_arena *a = mk_arena_new();
	char *copy = mk_arena_strndup(a, head, n), *port;
	struct http_head parsed;
	/* Again, of the copy: cheaper than to move every string. */
	int length = http_head_parse(copy, n, &parsed);
	size_t used = offsetof(struct http_head, field) + parsed.fields * sizeof *parsed.field;
	struct mk_http_req *r = mk_arena_alloc(a, offsetof(struct mk_http_req, head) + used);

	memcpy(&r->head, &parsed, used);
	r->arena = a;
	r->conn = c;
	r->changes = http_rights_changes();
	r->status = 200;
	r->copy = copy;
	r->copy_n = n;
	if (length != (int)n) {
		*status_out = 400;
		goto fail;
	}
	/* Values end where their lines did. */
	for (unsigned i = 0; i < r->head.fields; i++)
		*(char *)(r->head.field[i].value.p + r->head.field[i].value.n) = '\0';
	r->method = http_method(r->head.method);
	r->is_head = r->method == MK_HTTP_HEAD;
	r->closes = !r->head.keep_alive ||
		(is_download_by_dino(r) && mk_any_type_workaround(&wa_dino_downloads));
	r->path = mk_arena_alloc(a, r->head.path.n + 1);
	if (!http_path_decode(r->head.path, r->path)) {
		*status_out = 400;
		goto fail;
	}
	r->query = mk_arena_strndup(a, r->head.query.p != NULL ? r->head.query.p : "",
		r->head.query.n);
	r->authority = lower(a, r->head.authority);
	r->host = mk_arena_strdup(a, r->authority);
	port = strrchr(r->host, ':');
	if (port != NULL && strchr(port, ']') == NULL)
		*port = '\0';
	return r;
fail:
	http_req_free(&r);
	return NULL;
}

void http_req_free(struct mk_http_req **rp)
{
	struct mk_http_req *r = *rp;
	struct mk_arena *a;

	*rp = NULL;
	if (r == NULL)
		return;
	http_release(r);
	http_handler_end(r);
	http_recheck_end(r);
	http_forget_who(r);
	/* It may have held a password. */
	explicit_bzero(r->copy, r->copy_n);
	if (r->body.n > 0)
		explicit_bzero((char *)r->body.p, r->body.n);
	mk_buf_free(&r->out);
	mk_buf_free(&r->content);
	a = r->arena;
	mk_arena_free(&a);
}

/* ---- what a handler can see and do ----------------------------------------------------------- */

static uint32_t get_method(const struct mk_http_req *r) { return r->method; }
static const char *get_path(const struct mk_http_req *r) { return r->path; }
static const char *get_query(const struct mk_http_req *r) { return r->query; }
static struct mk_str get_body(const struct mk_http_req *r) { return r->body; }
static const char *get_host(const struct mk_http_req *r) { return r->host; }
static const char *get_authority(const struct mk_http_req *r) { return r->authority; }
static struct mk_arena *get_arena(struct mk_http_req *r) { return r->arena; }

static struct mk_link *get_link(const struct mk_http_req *r)
{
	return !r->in_job && r->conn != NULL ? http_conn_link(r->conn) : NULL;
}

/* Several lines are one list (RFC 9110 5.3). */
static const char *get_header(const struct mk_http_req *r, const char *name)
{
	const struct mk_str *v;
	const char *all = NULL;

	for (unsigned at = 0; (v = http_head_next(&r->head, name, &at)) != NULL; )
		all = all == NULL ? v->p : mk_arena_printf(r->arena, "%s, %s", all, v->p);
	return all;
}

static unsigned get_header_count(const struct mk_http_req *r, const char *name)
{
	unsigned count = 0;

	for (unsigned at = 0; http_head_next(&r->head, name, &at) != NULL; )
		count++;
	return count;
}

static const struct mk_cmd_asker *get_asker(const struct mk_http_req *r)
{
	return r->is_known ? &r->asker : NULL;
}
static const struct mk_jid *get_account(const struct mk_http_req *r) { return r->account; }
static void **get_own(struct mk_http_req *r) { return &r->own; }

/* One name or value of a form; NULL: it is none. */
static const char *form_text(struct mk_arena *a, const char *p, size_t n)
{
	char *out = mk_arena_alloc(a, n + 1);

	return mk_percent_decode(out, (struct mk_str){ p, n }, ' ') ? out : NULL;
}

static const char *form_value(struct mk_http_req *r, const char *form, const char *name)
{
	for (const char *p = form; *p != '\0'; p += *p == '&') {
		size_t n = strcspn(p, "&"), key = strcspn(p, "=&");

		if (mk_streq(form_text(r->arena, p, key), name))
			return key < n ? form_text(r->arena, p + key + 1, n - key - 1) : "";
		p += n;
	}
	return NULL;
}

static const char *get_param(struct mk_http_req *r, const char *name)
{
	return form_value(r, r->query, name);
}

static const char *get_form(struct mk_http_req *r, const char *name)
{
	struct mk_str body = get_body(r);
	char *form = mk_strndup(body.n != 0 ? body.p : "", body.n);
	const char *value = strlen(form) == body.n ? form_value(r, form, name) : NULL;

	explicit_bzero(form, strlen(form));    /* it may have a password        */
	mk_free(form);
	return value;
}

static void set_status(struct mk_http_req *r, int status) { r->status = status; }

/* S-11: nothing that a peer said can end a field. */
static int set_field(struct mk_http_req *r, const char *name, const char *value)
{
	if (!http_is_token(mk_strz(name)) || !http_is_value(mk_strz(value)))
		return -MK_EINVAL;
	r->has_cors |= strcasecmp(name, "Access-Control-Allow-Methods") == 0;
	mk_buf_add(&r->out, name, strlen(name));
	mk_buf_add(&r->out, ": ", 2);
	mk_buf_add(&r->out, value, strlen(value));
	mk_buf_add(&r->out, "\r\n", 2);
	return 0;
}

static void write_content(struct mk_http_req *r, struct mk_str data)
{
	if (data.n != 0)
		mk_buf_add(&r->content, data.p, data.n);
}

const struct mk_http http_functions = {
	.size = sizeof(struct mk_http),
	.method = get_method, .path = get_path, .query = get_query, .header = get_header,
	.header_count = get_header_count, .body = get_body, .host = get_host,
	.authority = get_authority, .arena = get_arena, .link = get_link,
	.status = set_status, .set = set_field, .write = write_content,
	.answer = http_answer, .upgrade = http_upgrade,
	.own = get_own, .begin = http_begin, .send = http_send, .hold = http_hold,
	.asker = get_asker, .account = get_account, .param = get_param, .next_on = http_next_on,
	.forward = http_forward, .is_encrypted = http_is_encrypted, .authenticated = http_authenticated,
	.session_open = http_session_open, .session_close = http_session_close,
	.session_open_for = http_session_open_for, .session_password = http_limited_password,
	.form = get_form, .allows = http_allows, .domain = http_domain, .pages = http_pages,
};

/* The words of the commands' errors, as far as they have one. */
static const char *problem_code(int status)
{
	switch (status) {
	case 401:
		return "unauthorized";
	case 403:
		return "not-allowed";
	case 404:
		return "not-found";
	case 413:
	case 429:
		return "limit";
	default:
		return status >= 500 ? "try-again" : "invalid";
	}
}

void http_req_plain(struct mk_http_req *r, int status)
{
	r->status = status;
	r->content.n = 0;
	if (r->route != NULL && r->route->refused != NULL) {
		r->route->refused(&http_functions, r, status);
		return;
	}
	if (r->route != NULL && (r->route->flags & MK_HTTP_PROBLEMS)) {
		set_field(r, "Content-Type", "application/problem+json");
		write_content(r, mk_strz(mk_arena_printf(r->arena,
			"{\"title\":\"%s\",\"status\":%d,\"code\":\"%s\"}", http_reason(status), status,
			problem_code(status))));
		return;
	}
	set_field(r, "Content-Type", "text/plain; charset=utf-8");
	write_content(r, mk_strz(http_reason(status)));
	write_content(r, MK_STR("\n"));
}

void http_listener_fields(struct mk_http_req *r, const struct settings *s)
{
	const char *origin = get_header(r, "Origin");
	bool any = r->route != NULL && (r->route->flags & MK_HTTP_ALL_ORIGINS);

	if (s->server_header != NULL)
		set_field(r, "Server", s->server_header);
	if (r->has_cors)
		return;
	if (any) {
		set_field(r, "Access-Control-Allow-Origin", "*");
	} else {
		if (s->cors_origins.n == 0)
			return;
		/* Even without one: a cache would give this answer to a site, too. */
		set_field(r, "Vary", "Origin");
		if (origin == NULL)
			return;
		for (uint32_t i = 0; i < s->cors_origins.n && !any; i++)
			any = strcmp(s->cors_origins.v[i], "*") == 0 ||
			      mk_origin_eq(s->cors_origins.v[i], origin);
		if (!any)
			return;
		set_field(r, "Access-Control-Allow-Origin", origin);
	}
	if (r->method == MK_HTTP_OPTIONS) {
		const char *wanted = get_header(r, "Access-Control-Request-Headers");
		set_field(r, "Access-Control-Allow-Methods", "GET, HEAD, POST, PUT, DELETE, PATCH, OPTIONS");
		if (wanted != NULL)
			set_field(r, "Access-Control-Allow-Headers", wanted);
		set_field(r, "Access-Control-Max-Age", "86400");
	}
}

/* ---- as bytes ------------------------------------------------------------------------------------ */

/* IMF-fixdate (RFC 9110 5.6.7), whatever the locale. */
void http_date(char out[32], int64_t wall_ms)
{
	static const char days[] = "SunMonTueWedThuFriSat";
	static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";
	time_t t = (time_t)(wall_ms / 1000);
	struct tm tm;

	gmtime_r(&t, &tm);
	snprintf(out, 32, "%.3s, %02u %.3s %04u %02u:%02u:%02u GMT", days + 3 * tm.tm_wday,
		(unsigned)tm.tm_mday % 100, months + 3 * tm.tm_mon,
		(unsigned)(tm.tm_year + 1900) % 10000, (unsigned)tm.tm_hour % 100,
		(unsigned)tm.tm_min % 100, (unsigned)tm.tm_sec % 100);
}

/* The parser has overwritten the line ends of the original. Its fields were not shorter than these. */
struct mk_str http_req_head_to_pass_on(const struct mk_http_req *r, const char *more)
{
	const struct http_head *h = &r->head;
	const char *line = mk_arena_printf(r->arena, "%.*s %.*s HTTP/1.%d\r\n", (int)h->method.n, h->method.p,
		(int)h->target.n, h->target.p, h->minor);
	char *all = mk_arena_alloc(r->arena, strlen(line) + r->copy_n + strlen(more) + 1);
	char *at = stpcpy(all, line);

	for (unsigned k = 0; k < h->fields; k++) {
		memcpy(at, h->field[k].name.p, h->field[k].name.n);
		at += h->field[k].name.n;
		*at++ = ':';
		at = stpcpy(stpcpy(at, h->field[k].value.p), "\r\n");
	}
	at = stpcpy(stpcpy(at, more), "\r\n");
	return (struct mk_str){ all, (size_t)(at - all) };
}

static bool is_bodiless(const struct mk_http_req *r)
{
	return r->status == 204 || r->status == 304 || r->status < 200;
}

struct mk_str http_req_render_head(struct mk_http_req *r, int64_t length)
{
	const char *body = "";
	char date[32];

	if ((r->status == 429 || r->status == 503) && strstr(mk_buf_z(&r->out), "Retry-After:") == NULL)
		set_field(r, "Retry-After", "5");
	http_date(date, mk_wall_ms());
	if (!is_bodiless(r))
		body = length >= 0
			? mk_arena_printf(r->arena, "Content-Length: %lld\r\n", (long long)length)
			: length == -1 ? "Transfer-Encoding: chunked\r\n" : "";
	return mk_strz(mk_arena_printf(r->arena, "HTTP/1.1 %d %s\r\nDate: %s\r\n%s%s%s%.*s\r\n",
		r->status, http_reason(r->status), date,
		r->closes && r->status != 101 ? "Connection: close\r\n" : "", body,
		is_bodiless(r) ? "" : "X-Content-Type-Options: nosniff\r\n", (int)r->out.n,
		r->out.n != 0 ? r->out.p : ""));
}

struct mk_str http_req_render(struct mk_http_req *r)
{
	size_t n = is_bodiless(r) ? 0 : r->content.n;
	struct mk_str head = http_req_render_head(r, (int64_t)n);
	char *all;

	if (r->is_head || n == 0)
		return head;
	/* In place, because the page faults of a copy of megabytes would hold up the worker. */
	all = mk_buf_need(&r->content, head.n) - n;
	memmove(all + head.n, all, n);
	memcpy(all, head.p, head.n);
	return (struct mk_str){ all, head.n + n };
}
