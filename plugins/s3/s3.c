/*
 * s3 - files in a bucket of an S3-compatible store
 *
 * Offers "svc:files/1". Requests are signed (AWS Signature Version 4). The jobs of who asks
 * wait for the store; connections are used again.
 */
#include <meerkat/svc/files.h>
#include <meerkat/svc/http-client.h>

#define LIST_MAX 100                   /* entries at once                   */
#define TEXT_MAX (256u << 10)          /* bytes of such a list              */
#define ERROR_MAX (8u << 10)           /* of an answer that tells what is wrong */

struct s3_conf {
	const char *url, *region, *key, *secret, *ca_file;
	int64_t timeout;
};
static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct s3_conf, url, const char *, MK_CONF_STRING, MK_CONF_REQUIRED | MK_CONF_RELOAD,
		NULL, NULL, "The bucket: https://s3.example.org/bucket, or https://bucket.s3.example.org."),
	MK_CONF_STR(struct s3_conf, region, "us-east-1", "Its region, which is part of signatures."),
	MK_CONF_FIELD(struct s3_conf, key, const char *, MK_CONF_STRING, MK_CONF_REQUIRED | MK_CONF_RELOAD,
		NULL, NULL, "The id of the access key."),
	MK_CONF_FIELD(struct s3_conf, secret, const char *, MK_CONF_SECRET, MK_CONF_REQUIRED | MK_CONF_RELOAD,
		NULL, NULL, "The secret of the access key."),
	MK_CONF_FIELD(struct s3_conf, ca_file, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"Certificates of the authorities that sign the store's. Not set: the system's."),
	MK_CONF_MS(struct s3_conf, timeout, "20s", "1s..5m",
		"A request ends when nothing moves for so long."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct s3_conf, items);

enum { REQUESTS, FAILED };
static const struct mk_metric m_requests = { sizeof m_requests, MK_COUNTER, "requests_total",
	"Requests to the store." };
static const struct mk_metric m_failed = { sizeof m_failed, MK_COUNTER, "failed_total",
	"Those that it did not do." };
static const struct mk_metric *const metrics[] = { [REQUESTS] = &m_requests, [FAILED] = &m_failed, NULL };

/* ---- one request ---------------------------------------------------------------------------- */

/* What the store calls its error: "SignatureDoesNotMatch"; NULL: it does not tell. */
static const char *code_of(struct mk_arena *a, struct mk_str answer)
{
	const char *text = mk_arena_strndup(a, answer.n != 0 ? answer.p : "",
		answer.n < ERROR_MAX ? answer.n : ERROR_MAX);
	const char *code = strstr(text, "<Code>");

	if (code == NULL)
		return NULL;
	code += sizeof "<Code>" - 1;
	return mk_arena_strndup(a, code, strcspn(code, "< \r\n"));
}

/* range: a header, or NULL. body_out may be NULL; the body is in a. */
static int ask(struct mk_inst *i, struct mk_arena *a, struct mk_http_client_request q, const char *range,
	struct mk_str *body_out)
{
	/* TLS guards what is sent, and a file is not read twice to be hashed. */
	const char *const headers[] = { "x-amz-content-sha256: UNSIGNED-PAYLOAD", range, NULL };
	const struct s3_conf *c = mk_inst_conf(i);
	const struct mk_http_client_response *res;
	const char *code;

	q.size = sizeof q;
	/* One upload that stalls must not make the others fail. */
	q.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_NO_BREAKER;
	q.headers = headers;
	q.timeout_ms = MK_HTTP_CLIENT_NO_TIMEOUT;
	q.idle_timeout_ms = c->timeout;
	q.ca_file = c->ca_file;
	q.aws_sigv4 = mk_arena_printf(a, "aws:amz:%s:s3", c->region);
	q.aws_key_id = c->key;
	q.aws_secret = c->secret;
	if (q.max_response_bytes == 0)
		q.max_response_bytes = ERROR_MAX;
	mk_metric_add(i, REQUESTS, 1);
	res = mk_http_client_call(i, &q, a);
	if (res->error == 0 && res->status >= 200 && res->status < 300) {
		if (body_out != NULL)
			*body_out = res->body;
		return 0;
	}
	code = res->status >= 300 ? code_of(a, res->body) : NULL;
	if (res->status == 404 && q.file == NULL && !mk_streq(code, "NoSuchBucket"))
		return -MK_ENOENT;
	mk_metric_add(i, FAILED, 1);
	mk_log(i, MK_ERROR, "the store did not do what it was asked",
		"request=%s url=%s status=%d reason=%s", q.method != NULL ? q.method
		: q.file != NULL ? "PUT" : "GET", q.url, res->status, code != NULL ? code : res->reason);
	return -MK_EIO;
}

/* also: bytes that stay, beside those that may stand anywhere. */
static const char *escape(struct mk_arena *a, const char *text, const char *also)
{
	char *out = mk_arena_alloc(a, 3 * strlen(text) + 1);

	mk_percent_encode(out, mk_strz(text), also);
	return out;
}

static const char *url_of(struct mk_inst *i, struct mk_arena *a, const char *name)
{
	const struct s3_conf *c = mk_inst_conf(i);

	return mk_arena_printf(a, "%s/%s", c->url, escape(a, name, "/"));
}

/* ---- the service -------------------------------------------------------------------------------- */

static int put(struct mk_inst *i, const char *name, int fd, int64_t bytes)
{
	struct mk_arena *a = mk_arena_new();
	const struct mk_http_client_file file = { fd, bytes };
	int r = ask(i, a, (struct mk_http_client_request){ .url = url_of(i, a, name), .file = &file },
		NULL, NULL);

	mk_arena_free(&a);
	return r;
}

static int get(struct mk_inst *i, const char *name, int64_t at, char *p, size_t max, size_t *n_out)
{
	struct mk_arena *a = mk_arena_new();
	const struct mk_http_client_request q = { .url = url_of(i, a, name), .max_response_bytes = max };
	struct mk_str body = MK_STR("");
	int r = ask(i, a, q, mk_arena_printf(a, "Range: bytes=%lld-%lld", (long long)at,
		(long long)at + (long long)max - 1), &body);

	*n_out = body.n < max ? body.n : max;
	memcpy(p, body.p, *n_out);
	mk_arena_free(&a);
	return r;
}

static int delete(struct mk_inst *i, const char *name)
{
	struct mk_arena *a = mk_arena_new();
	int r = ask(i, a, (struct mk_http_client_request){ .method = "DELETE", .url = url_of(i, a, name) },
		NULL, NULL);

	mk_arena_free(&a);
	return r == -MK_ENOENT ? 0 : r;
}

static int list(struct mk_inst *i, struct mk_arena *a, const char *prefix, const char *after,
	struct mk_files_entry **out, uint32_t *n_out)
{
	const struct s3_conf *c = mk_inst_conf(i);
	/* Sorted, as it is signed. */
	const char *url = mk_arena_printf(a, "%s?list-type=2&max-keys=%d&prefix=%s%s%s", c->url, LIST_MAX,
		escape(a, prefix, ""), *after != '\0' ? "&start-after=" : "", escape(a, after, ""));
	struct mk_str body = MK_STR("");
	int r = ask(i, a, (struct mk_http_client_request){ .url = url, .max_response_bytes = TEXT_MAX }, NULL,
		&body);
	struct mk_elem *all;
	const char *begin;

	*n_out = 0;
	if (r < 0)
		return r;
	begin = strstr(body.p, "<ListBucketResult");
	if (begin == NULL || mk_elem_read(a, mk_strz(begin), &all) < 0) {
		mk_log(i, MK_ERROR, "the store's list can't be read", "url=%s", url);
		return -MK_EIO;
	}
	*out = mk_arena_alloc(a, LIST_MAX * sizeof **out);
	for (const struct mk_elem *e = mk_elem_first(all); e != NULL && *n_out < LIST_MAX;
	     e = mk_elem_next(e)) {
		struct mk_str name = mk_elem_child_text(e, "Key", NULL);
		int64_t written;
		if (mk_elem_is(e, "Contents", NULL) && name.n != 0 &&
		    mk_time_parse(mk_elem_child_text(e, "LastModified", NULL), &written) == 0)
			(*out)[(*n_out)++] = (struct mk_files_entry){ mk_arena_strndup(a, name.p, name.n),
				written };
	}
	return 0;
}

/* ---- the plugin ------------------------------------------------------------------------------------ */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct s3_conf *c = mk_conf_view_values(v);
	size_t n = c->url != NULL ? strlen(c->url) : 0;

	if (n > 8 && c->url[n - 1] != '/' &&
	    (strncmp(c->url, "https://", 8) == 0 || strncmp(c->url, "http://", 7) == 0))
		return 0;
	mk_conf_refuse(v, d, "url", "expected https://..., without a slash at its end");
	return -MK_EINVAL;
}

static int start(struct mk_inst *i)
{
	static const struct mk_files_svc svc = { .size = sizeof svc, .put = put, .get = get, .remove = delete,
		.list = list };

	return mk_service_offer(i, "files", 1, &svc);
}

static const char *const needs[] = { MK_HTTP_CLIENT, NULL };
static const char *const gives[] = { "svc:files/1", NULL };

MK_PLUGIN(s3, "s3", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Keeps files of other plugins in an S3-compatible store.", .gives = gives, .conf = &schema,
	.metrics = metrics, .check = check, .needs = needs, .start = start)
