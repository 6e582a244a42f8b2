/*
 * s3 - files in a bucket of an S3-compatible store
 *
 * Offers "svc:files/1". Requests are signed (AWS Signature Version 4). The callers' jobs wait for
 * the store; connections are used again.
 */
#include "s3.h"

#include <meerkat/check.h>
#include <meerkat/secret.h>
#include <meerkat/svc/http-client.h>
#include <meerkat/url.h>

#define LIST_MAX 100                   /* entries at once                   */
#define EMPTY_PAGES_MAX 10000          /* in a row, before a listing fails  */
#define TEXT_MAX (256u << 10)          /* bytes of such a list              */
#define ERROR_MAX (8u << 10)           /* of an answer that tells what is wrong */
#define RETRIES 3
#define RETRY_DELAY_MS 200             /* the first; it doubles             */
#define PARTS_MAX 10000                /* of a multipart upload: S3's limit */

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct s3_conf, url, const char *, MK_CONF_STRING, MK_CONF_REQUIRED | MK_CONF_RELOAD,
		NULL, NULL, "The bucket: https://s3.example.org/bucket, or https://bucket.s3.example.org. "
		"A folder may follow."),
	MK_CONF_STR(struct s3_conf, public_url, NULL,
		"With upload.direct, where anybody can get the bucket's files. Not set: url."),
	MK_CONF_STR(struct s3_conf, region, "us-east-1", "Its region, which is part of signatures."),
	MK_CONF_FIELD(struct s3_conf, key, const char *, MK_CONF_STRING, MK_CONF_REQUIRED | MK_CONF_RELOAD,
		NULL, NULL, "The id of the access key."),
	MK_CONF_FIELD(struct s3_conf, secret, const char *, MK_CONF_SECRET, MK_CONF_REQUIRED | MK_CONF_RELOAD,
		NULL, NULL, "The secret of the access key."),
	MK_CONF_FIELD(struct s3_conf, session_token, const char *, MK_CONF_SECRET, MK_CONF_RELOAD, NULL, NULL,
		"The session token of a temporary access key."),
	MK_CONF_FIELD(struct s3_conf, ca_file, const char *, MK_CONF_FILE, MK_CONF_RELOAD, NULL, NULL,
		"Certificates of the authorities that sign the store's. Not set: the system's."),
	MK_CONF_MS(struct s3_conf, timeout, "20s", "1s..5m",
		"A request ends when nothing moves for so long."),
	MK_CONF_BYTES(struct s3_conf, part_size, "1GB", "5MB..5GB",
		"A larger file is sent in parts of this size (multipart upload)."),
	MK_CONF_B(struct s3_conf, public_acl, "no",
		"With upload.direct, clients must send the header field x-amz-acl: public-read. XEP-0363 "
		"can't tell them so; prefer a policy of the bucket."),
	MK_CONF_B(struct s3_conf, versions_expire, "no",
		"The bucket deletes old versions by itself, so `check` need not warn of its versioning."),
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

/* The text of the first element that begins with tag ("<Code>"), or NULL. Only for text without spaces. */
static const char *text_of(struct mk_arena *a, struct mk_str answer, const char *tag)
{
	const char *text = strstr(answer.p, tag);

	if (text == NULL)
		return NULL;
	text += strlen(tag);
	return mk_arena_strndup(a, text, strcspn(text, "< \r\n"));
}

/* What the store calls its error: "SignatureDoesNotMatch"; NULL: it does not tell. The end of a multipart
 * upload can fail after its status 200 was sent. */
static const char *code_of(struct mk_arena *a, const struct mk_http_client_request *q,
	const struct mk_http_client_response *res)
{
	return res->status >= 300 || mk_streq(q->method, "POST") ? text_of(a, res->body, "<Code>") : NULL;
}

/* Temporary errors whose status does not show it, so the HTTP client has not repeated the request. */
static bool is_temporary(int status, const char *code)
{
	return status == 200 ? mk_streq(code, "InternalError") || mk_streq(code, "SlowDown")
	                     : status == 400 && mk_streq(code, "RequestTimeout");
}

/* range: a header, or NULL. The response is in a. */
static const struct mk_http_client_response *send_request(struct mk_inst *i, struct mk_arena *a,
	struct mk_http_client_request q, const char *range)
{
	/* TLS guards what is sent, and a file is not read twice to be hashed. */
	const char *headers[4] = { "x-amz-content-sha256: UNSIGNED-PAYLOAD", range };
	const struct s3_conf *c = mk_inst_conf(i);
	const struct mk_http_client_response *res;
	unsigned repeated = 0;
	const char *code;

	if (c->session_token != NULL && *c->session_token != '\0')
		headers[range != NULL ? 2 : 1] =
			mk_arena_printf(a, "x-amz-security-token: %s", c->session_token);
	q.size = sizeof q;
	/* One upload that stalls must not make the others fail. */
	q.flags = MK_HTTP_CLIENT_ALLOW_PRIVATE | MK_HTTP_CLIENT_NO_BREAKER | MK_HTTP_CLIENT_RETRY_500;
	q.headers = headers;
	if (q.timeout_ms == 0)
		q.timeout_ms = MK_HTTP_CLIENT_NO_TIMEOUT;
	q.idle_timeout_ms = c->timeout;
	q.retries = RETRIES;
	q.retry_delay_ms = RETRY_DELAY_MS;
	q.ca_file = c->ca_file;
	q.aws_sigv4 = mk_arena_printf(a, "aws:amz:%s:s3", c->region);
	q.aws_key_id = c->key;
	if (q.max_response_bytes < ERROR_MAX)
		q.max_response_bytes = ERROR_MAX;
	do {
		q.aws_secret = mk_secret(c->secret);
		res = mk_http_client_call(i, &q, a);
		mk_metric_add(i, REQUESTS, res->attempts);
		code = code_of(a, &q, res);
		if (mk_streq(code, "SignatureDoesNotMatch"))
			mk_secret_reread(c->secret);
	} while ((is_temporary(res->status, code) ||
		(res->status == 403 && q.aws_secret != mk_secret(c->secret))) && repeated++ < RETRIES);
	return res;
}

/* Logs and counts a failure. */
static int result_of(struct mk_inst *i, struct mk_arena *a, struct mk_http_client_request q,
	const struct mk_http_client_response *res)
{
	const char *code = code_of(a, &q, res);

	if (res->error == 0 && res->status >= 200 && res->status < 300 && code == NULL)
		return 0;
	if (res->status == 404 && q.file == NULL && !mk_streq(q.method, "POST") &&
	    !mk_streq(code, "NoSuchBucket"))
		return -MK_ENOENT;
	mk_metric_add(i, FAILED, 1);
	mk_log(i, MK_ERROR, "the store did not do what it was asked",
		"request=%s url=%s status=%d reason=%s", q.method != NULL ? q.method
		: q.file != NULL ? "PUT" : "GET", q.url, res->status, code != NULL ? code : res->reason);
	return -MK_EIO;
}

/* res_out may be NULL. */
static int ask(struct mk_inst *i, struct mk_arena *a, struct mk_http_client_request q, const char *range,
	const struct mk_http_client_response **res_out)
{
	const struct mk_http_client_response *res = send_request(i, a, q, range);

	if (res_out != NULL)
		*res_out = res;
	return result_of(i, a, q, res);
}

static int unreadable(struct mk_inst *i, const char *url, const char *why)
{
	mk_metric_add(i, FAILED, 1);
	mk_log(i, MK_ERROR, "the store's answer can't be used", "url=%s reason=%s", url, why);
	return -MK_EIO;
}

/* ---- multipart uploads ------------------------------------------------------------------------- */

struct multipart {
	struct mk_arena *arena;
	const char *url, *id;          /* of the object; of the upload, escaped */
	struct mk_elem *parts;         /* CompleteMultipartUpload               */
};

static int post(struct mk_inst *i, struct mk_arena *a, const char *url, struct mk_str body,
	const struct mk_http_client_response **res_out)
{
	return ask(i, a, (struct mk_http_client_request){ .method = "POST", .url = url, .body = body,
		.content_type = body.n != 0 ? "application/xml" : "application/octet-stream" }, NULL,
		res_out);
}

static int multipart_begin(struct mk_inst *i, struct multipart *m)
{
	const struct mk_http_client_response *res;
	const char *id;
	/* With "=", because libcurl signs the query as it is written. */
	int r = post(i, m->arena, mk_arena_printf(m->arena, "%s?uploads=", m->url), MK_STR(""), &res);

	if (r < 0)
		return r;
	id = text_of(m->arena, res->body, "<UploadId>");
	if (id == NULL)
		return unreadable(i, m->url, "it has no UploadId");
	m->id = escape(m->arena, id, "");
	m->parts = mk_elem_new(m->arena, "CompleteMultipartUpload",
		"http://s3.amazonaws.com/doc/2006-03-01/");
	return 0;
}

static int multipart_add(struct mk_inst *i, struct multipart *m, int number, int64_t offset,
	struct mk_http_client_file part)
{
	struct mk_arena *a = mk_arena_new();
	const struct mk_http_client_request q = { .file = &part, .file_offset = offset,
		.url = mk_arena_printf(a, "%s?partNumber=%d&uploadId=%s", m->url, number, m->id) };
	const struct mk_http_client_response *res;
	int r = ask(i, a, q, NULL, &res);
	const char *etag = r == 0 ? mk_http_client_header(res, "ETag") : NULL;

	if (etag != NULL) {
		struct mk_elem *e = mk_elem_add(m->parts, "Part", NULL);

		mk_elem_add_text(e, "PartNumber", NULL, mk_strz(mk_arena_printf(m->arena, "%d", number)));
		mk_elem_add_text(e, "ETag", NULL, mk_strz(mk_arena_strdup(m->arena, etag)));
	} else if (r == 0) {
		r = unreadable(i, q.url, "it has no ETag");
	}
	mk_arena_free(&a);
	return r;
}

static int put_parts(struct mk_inst *i, struct mk_arena *a, const char *url, struct mk_http_client_file file,
	int64_t part_size)
{
	struct multipart m = { .arena = a, .url = url };
	int number = 0, r = multipart_begin(i, &m);

	if (r < 0)
		return r;
	if (part_size <= file.bytes / PARTS_MAX)
		part_size = file.bytes / PARTS_MAX + 1;
	for (int64_t at = 0; r == 0 && at < file.bytes; at += part_size)
		r = multipart_add(i, &m, ++number, at, (struct mk_http_client_file){ file.fd,
			file.bytes - at < part_size ? file.bytes - at : part_size });
	url = mk_arena_printf(a, "%s?uploadId=%s", url, m.id);
	if (r == 0)
		r = post(i, a, url, mk_elem_write(a, m.parts), NULL);
	/* The store keeps the parts, and charges for them, until the upload is aborted. */
	if (r < 0)
		ask(i, a, (struct mk_http_client_request){ .method = "DELETE", .url = url }, NULL, NULL);
	return r;
}

/* ---- the service -------------------------------------------------------------------------------- */

static int put(struct mk_inst *i, const char *name, int fd, int64_t bytes)
{
	const struct s3_conf *c = mk_inst_conf(i);
	struct mk_arena *a = mk_arena_new();
	const struct mk_http_client_file file = { fd, bytes };
	const char *url = url_of(i, a, name);
	int r = bytes > c->part_size ? put_parts(i, a, url, file, c->part_size)
		: ask(i, a, (struct mk_http_client_request){ .url = url, .file = &file }, NULL, NULL);

	mk_arena_free(&a);
	return r;
}

static int get(struct mk_inst *i, const char *name, int64_t at, char *p, size_t max, size_t *n_out)
{
	struct mk_arena *a = mk_arena_new();
	const struct mk_http_client_request q = { .url = url_of(i, a, name), .max_response_bytes = max };
	const struct mk_http_client_response *res;
	int r = ask(i, a, q, mk_arena_printf(a, "Range: bytes=%lld-%lld", (long long)at,
		(long long)at + (long long)max - 1), &res);

	*n_out = 0;
	if (r == 0 && at != 0 && res->status != 206)
		r = unreadable(i, q.url, "the store has ignored Range");
	if (r == 0) {
		*n_out = res->body.n < max ? res->body.n : max;
		memcpy(p, res->body.p, *n_out);
	}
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

struct listing {
	const char *prefix, *after;
	const char *token;             /* of the page before, or NULL           */
	int max;
	int64_t timeout_ms;
	/* Results. xml is NULL if there is no list; res then tells why. */
	const char *xml, *folder;
	const struct mk_http_client_response *res;
};

/* Only a bucket can be listed. A URL does not show whether its path names a bucket, a folder or both, so this
 * shortens the path until the store answers with a list. */
static void fetch_listing(struct mk_inst *i, struct mk_arena *a, struct listing *l)
{
	const struct s3_conf *c = mk_inst_conf(i);
	const char *token = l->token == NULL ? ""
		: mk_arena_printf(a, "continuation-token=%s&", escape(a, l->token, ""));
	char *bucket = mk_arena_strdup(a, c->url);

	l->folder = "";
	l->xml = NULL;
	l->res = NULL;
	do {
		const char *folder = escape(a, l->folder, "");
		const char *after = *l->after == '\0' ? ""
			: mk_arena_printf(a, "&start-after=%s%s", folder, escape(a, l->after, ""));
		/* The parameters are sorted, as the signature requires. */
		const struct mk_http_client_request q = { .timeout_ms = l->timeout_ms,
			.url = mk_arena_printf(a, "%s?%slist-type=2&max-keys=%d&prefix=%s%s%s", bucket, token,
				l->max, folder, escape(a, l->prefix, ""), after),
			.max_response_bytes = TEXT_MAX };
		const struct mk_http_client_response *res = send_request(i, a, q, NULL);
		const bool is_down = res->error < 0 || res->status >= 500 || res->status == 429;

		if (is_down || l->res == NULL || (l->res->status != 403 && res->status == 403))
			l->res = res;
		if (is_down)
			return;
		l->xml = res->status == 200 ? strstr(res->body.p, "<ListBucketResult") : NULL;
	} while (l->xml == NULL && split_folder(a, bucket, &l->folder));
}

/* out has room for LIST_MAX entries. Returns 1 if the page is empty but not the last; l is then ready for the
 * next one. */
static int list_page(struct mk_inst *i, struct mk_arena *a, struct listing *l, struct mk_files_entry *out,
	uint32_t *n_out)
{
	const struct s3_conf *c = mk_inst_conf(i);
	struct mk_elem *all;
	size_t skip;

	fetch_listing(i, a, l);
	if (l->xml == NULL &&
	    result_of(i, a, (struct mk_http_client_request){ .url = c->url }, l->res) == -MK_EIO)
		return -MK_EIO;
	if (l->xml == NULL || mk_elem_read(a, mk_strz(l->xml), &all) < 0)
		return unreadable(i, c->url, "it is not the list of a bucket");
	skip = strlen(l->folder);
	for (const struct mk_elem *e = mk_elem_first(all); e != NULL && *n_out < LIST_MAX;
	     e = mk_elem_next(e)) {
		struct mk_str name = mk_elem_child_text(e, "Key", NULL);
		int64_t written;
		if (mk_elem_is(e, "Contents", NULL) && name.n > skip &&
		    memcmp(name.p, l->folder, skip) == 0 &&
		    mk_time_parse(mk_elem_child_text(e, "LastModified", NULL), &written) == 0)
			out[(*n_out)++] = (struct mk_files_entry){
				mk_arena_strndup(a, name.p + skip, name.n - skip), written };
	}
	if (*n_out != 0 || !mk_str_eqz(mk_elem_child_text(all, "IsTruncated", NULL), "true"))
		return 0;
	const struct mk_str token = mk_elem_child_text(all, "NextContinuationToken", NULL);
	if (token.n == 0 || (l->token != NULL && mk_str_eqz(token, l->token)))
		return unreadable(i, c->url, "its list is incomplete, and can't be continued");
	l->token = mk_arena_strndup(a, token.p, token.n);
	return 1;
}

/* A store that steps over deleted names may answer with empty pages, which callers would take for the end. */
static int list(struct mk_inst *i, struct mk_arena *a, const char *prefix, const char *after,
	struct mk_files_entry **out, uint32_t *n_out)
{
	const struct s3_conf *c = mk_inst_conf(i);
	struct listing l = { .prefix = prefix, .after = after, .max = LIST_MAX };

	*n_out = 0;
	*out = mk_arena_alloc(a, LIST_MAX * sizeof **out);
	for (int pages = 0; pages < EMPTY_PAGES_MAX; pages++) {
		int r = list_page(i, a, &l, *out, n_out);

		if (r <= 0)
			return r;
	}
	return unreadable(i, c->url, "its list has too many empty pages");
}

/* ---- the plugin ------------------------------------------------------------------------------------ */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct s3_conf *c = mk_conf_view_values(v);
	size_t n = c->url != NULL ? strlen(c->url) : 0;

	if (c->public_url != NULL && (mk_url_check(c->public_url) != NULL ||
	    strpbrk(c->public_url, "?#") != NULL || c->public_url[strlen(c->public_url) - 1] == '/')) {
		mk_conf_refuse(v, d, "public_url", "expected https://..., without a query or a final slash");
		return -MK_EINVAL;
	}
	if (n > 8 && c->url[n - 1] != '/' &&
	    (strncmp(c->url, "https://", 8) == 0 || strncmp(c->url, "http://", 7) == 0))
		return 0;
	mk_conf_refuse(v, d, "url", "expected https://..., without a slash at its end");
	return -MK_EINVAL;
}

static int start(struct mk_inst *i)
{
	static const struct mk_files_svc svc = { .size = sizeof svc, .put = put, .get = get, .remove = delete,
		.list = list, .url = url_of, .put_url = put_url_of, .public_url = public_url_of };

	return mk_service_offer(i, "files", 1, &svc);
}

static const char *const needs[] = { MK_HTTP_CLIENT, NULL };
static const char *const gives[] = { "svc:files/1", NULL };

/* A bucket that has or had versioning answers a deletion with a delete marker, and keeps the content. Asking
 * for its settings would need a further permission. */
static void check_versioning(struct mk_inst *i, struct mk_check *c, const struct mk_http_client_response *res)
{
	const struct s3_conf *conf = mk_inst_conf(i);

	if (!conf->versions_expire && mk_streq(mk_http_client_header(res, "x-amz-delete-marker"), "true"))
		mk_check_report(c, MK_CHECK_WARNING, "s3", conf->url,
			"add a lifecycle rule that deletes noncurrent versions, and set s3.versions_expire",
			"the bucket is versioned, so it keeps erased and expired files");
}

/* Uploads and downloads also work with a key that may not list. */
static void check_listing(struct mk_inst *i, struct mk_check *c, struct mk_arena *a)
{
	const struct s3_conf *conf = mk_inst_conf(i);
	struct listing l = { .prefix = "upload/", .after = "", .max = 1,
		.timeout_ms = mk_check_timeout_ms(c) };

	fetch_listing(i, a, &l);
	if (l.xml == NULL)
		mk_check_report(c, MK_CHECK_WARNING, "s3", conf->url, "let the key list objects",
			"the bucket can't be listed, so the files of removed accounts stay in it: %s",
			l.res->error < 0 ? l.res->reason : mk_arena_printf(a, "status %d", l.res->status));
}

/* Deleting a file that does not exist needs the bucket, and a key that may write. */
static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	struct mk_arena *a = mk_store_arena(st);
	const struct mk_http_client_request q = { .method = "DELETE", .url = url_of(i, a, "meerkat-check"),
		.timeout_ms = mk_check_timeout_ms(c) };
	const struct mk_http_client_response *res;
	const char *fault = NULL;

	if (ask(i, a, q, NULL, &res) == -MK_EIO) {
		const char *code = code_of(a, &q, res);

		fault = res->error < 0 ? res->reason : mk_arena_printf(a, "it answers with status %d (%s)",
			res->status, code != NULL ? code : "no error code");
	}
	mk_check_service(c, ((const struct s3_conf *)mk_inst_conf(i))->url, "url, region, key, secret",
		"no file can be stored", fault);
	if (fault != NULL)
		return;
	check_versioning(i, c, res);
	check_listing(i, c, a);
}

static const struct mk_checks checks = { .size = sizeof checks, .services = check_services };

MK_PLUGIN(s3, "s3", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Keeps files of other plugins in an S3-compatible store.", .gives = gives, .conf = &schema,
	.metrics = metrics, .check = check, .needs = needs, .start = start,
	.checks = &checks)
