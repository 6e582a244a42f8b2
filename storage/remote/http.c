/*
 * remote/http.c - blocking HTTP requests by libcurl's multi interface
 *
 * libcurl sends a request again by itself if a connection that it reused closes without an answer. A write
 * with a condition would then conflict with itself. So bodies go through callbacks, which refuse to rewind
 * one that a host may have acted on. They also tell exactly whether the whole request has left.
 */
#include "http.h"

#include <curl/curl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <strings.h>

#include <meerkat/buf.h>
#include <meerkat/secret.h>

#include "../../plugins/lib/libcurl/init.h"

#define POLL_MS 1000
#define PAUSE_MS 10                    /* after a failed poll, as the next one may fail at once, too */

/* A place for a request in flight. */
struct slot {
	CURL *handle;                  /* kept between requests                 */
	struct remote_request *request;        /* NULL: the slot is free        */
	struct remote_attempt try;
	struct curl_slist *headers;
	size_t body_offset;
	bool was_sent;                 /* to any host                           */
	struct mk_buf answer;
	char error[CURL_ERROR_SIZE];
};

struct remote_http {
	struct mk_inst *inst;
	struct remote_hosts *hosts;
	const struct remote_conf *conf;
	CURLM *multi;
	struct mk_arena *arena;        /* of the call that runs                 */
	struct slot slot[REMOTE_IN_FLIGHT];
};

static int init_result;
static void init(void) { init_result = libcurl_init(); }

struct remote_http *remote_http_new(struct mk_inst *i, struct remote_hosts *hosts,
	const struct remote_conf *c)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, init);
	CURLM *multi = init_result == 0 ? curl_multi_init() : NULL;
	if (multi == NULL)
		return NULL;
	struct remote_http *h = mk_alloc(sizeof *h);
	h->inst = i;
	h->hosts = hosts;
	h->conf = c;
	h->multi = multi;
	curl_multi_setopt(multi, CURLMOPT_MAXCONNECTS, (long)(REMOTE_IN_FLIGHT * remote_hosts_count(hosts)));
	return h;
}

void remote_http_free(struct remote_http **h)
{
	if (*h == NULL)
		return;
	for (size_t k = 0; k < REMOTE_IN_FLIGHT; k++)
		curl_easy_cleanup((*h)->slot[k].handle);
	curl_multi_cleanup((*h)->multi);
	mk_free(*h);
	*h = NULL;
}

/* ---- libcurl's callbacks ---------------------------------------------------------------- */

static size_t on_receive(char *p, size_t size, size_t count, void *data)
{
	struct mk_buf *r = data;
	size_t n = size * count;

	if (n == 0 || n > REMOTE_ANSWER_MAX - r->n)
		return 0;
	mk_buf_add(r, p, n);
	return n;
}

static size_t on_send(char *p, size_t size, size_t count, void *data)
{
	struct slot *s = data;
	struct mk_str body = s->request->body;
	size_t n = body.n - s->body_offset < size * count ? body.n - s->body_offset : size * count;

	memcpy(p, body.p + s->body_offset, n);
	s->body_offset += n;
	s->was_sent |= s->body_offset == body.n;
	return n;
}

static int on_rewind(void *data, curl_off_t offset, int origin)
{
	struct slot *s = data;

	if (offset != 0 || origin != SEEK_SET || (s->was_sent && !s->request->is_repeatable))
		return CURL_SEEKFUNC_FAIL;
	s->body_offset = 0;
	return CURL_SEEKFUNC_OK;
}

/* ---- one request ------------------------------------------------------------------------ */

static void count(struct remote_http *h, uint32_t metric, int64_t n)
{
	if (h->inst != NULL && n != 0)
		mk_metric_add(h->inst, metric, n);
}

/* Makes the slot's handle, with the options that all requests share. */
static bool handle_open(struct remote_http *h, struct slot *s)
{
	const struct remote_conf *c = h->conf;
	CURL *e = s->handle = curl_easy_init();

	if (e == NULL)
		return false;
	curl_easy_setopt(e, CURLOPT_PRIVATE, s);
	curl_easy_setopt(e, CURLOPT_ERRORBUFFER, s->error);
	curl_easy_setopt(e, CURLOPT_WRITEFUNCTION, on_receive);
	curl_easy_setopt(e, CURLOPT_WRITEDATA, &s->answer);
	curl_easy_setopt(e, CURLOPT_READFUNCTION, on_send);
	curl_easy_setopt(e, CURLOPT_READDATA, s);
	curl_easy_setopt(e, CURLOPT_SEEKFUNCTION, on_rewind);
	curl_easy_setopt(e, CURLOPT_SEEKDATA, s);
	curl_easy_setopt(e, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(e, CURLOPT_PROXY, "");
	curl_easy_setopt(e, CURLOPT_PATH_AS_IS, 1L);   /* a key may be ".."      */
	curl_easy_setopt(e, CURLOPT_TCP_KEEPALIVE, 1L);
	curl_easy_setopt(e, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
	curl_easy_setopt(e, CURLOPT_TIMEOUT_MS, (long)c->timeout);
	curl_easy_setopt(e, CURLOPT_CONNECTTIMEOUT_MS, (long)remote_hosts_connect_ms(h->hosts));
	if (c->root_certificate != NULL) {
		curl_easy_setopt(e, CURLOPT_CAINFO, c->root_certificate);
		curl_easy_setopt(e, CURLOPT_CAPATH, NULL);
	}
	curl_easy_setopt(e, CURLOPT_SSL_VERIFYPEER, c->tls != MK_TLS_REQUIRE ? 1L : 0L);
	curl_easy_setopt(e, CURLOPT_SSL_VERIFYHOST, c->tls != MK_TLS_REQUIRE ? 2L : 0L);
	curl_easy_setopt(e, CURLOPT_SSLCERT, c->certificate);
	curl_easy_setopt(e, CURLOPT_SSLKEY, c->private_key);
	return true;
}

static bool header_add(struct slot *s, const char *line)
{
	struct curl_slist *longer = curl_slist_append(s->headers, line);

	if (longer != NULL)
		s->headers = longer;
	return longer != NULL;
}

/* Gives the slot's request to libcurl, for the next host. false if no host is left. */
static bool send_to_next_host(struct remote_http *h, struct slot *s)
{
	struct remote_request *q = s->request;

	if (!remote_hosts_next(h->hosts, &s->try))
		return false;
	q->host = s->try.address->text;
	s->body_offset = s->answer.n = 0;
	s->error[0] = '\0';
	curl_easy_setopt(s->handle, CURLOPT_URL, mk_arena_printf(h->arena, "%s://%s%s",
		mk_tls_for(h->conf->tls, s->try.address->name) == MK_TLS_DISABLE ? "http" : "https", q->host,
		q->path));
	return curl_multi_add_handle(h->multi, s->handle) == CURLM_OK;
}

static void slot_release(struct slot *s)
{
	curl_slist_free_all(s->headers);
	mk_free(s->answer.p);
	*s = (struct slot){ .handle = s->handle };
}

/* false if the request could not be started; it then has its result. */
static bool start(struct remote_http *h, struct slot *s, struct remote_request *q)
{
	*q = (struct remote_request){ .method = q->method, .path = q->path, .headers = q->headers,
		.body = q->body, .is_repeatable = q->is_repeatable, .outcome = REMOTE_NOT_SENT,
		.answer = MK_STR(""), .host = h->conf->host, .reason = "libcurl failed to start it" };
	s->request = q;
	bool ok = (s->handle != NULL || handle_open(h, s)) && header_add(s, "Expect:");
	for (const char *const *line = q->headers; ok && line != NULL && *line != NULL; line++)
		ok = header_add(s, *line);
	if (ok && mk_strz(h->conf->user).n != 0) {
		const char *password = mk_secret(h->conf->password);

		curl_easy_setopt(s->handle, CURLOPT_USERNAME, h->conf->user);
		curl_easy_setopt(s->handle, CURLOPT_PASSWORD, password != NULL ? password : "");
	}
	if (ok) {
		curl_easy_setopt(s->handle, CURLOPT_HTTPGET, 1L);
		if (q->body.p != NULL) {
			curl_easy_setopt(s->handle, CURLOPT_UPLOAD, 1L);
			curl_easy_setopt(s->handle, CURLOPT_INFILESIZE_LARGE, (curl_off_t)q->body.n);
		} else if (mk_streq(q->method, "HEAD")) {
			curl_easy_setopt(s->handle, CURLOPT_NOBODY, 1L);
		}
		curl_easy_setopt(s->handle, CURLOPT_CUSTOMREQUEST, q->method);
		curl_easy_setopt(s->handle, CURLOPT_HTTPHEADER, s->headers);
		ok = send_to_next_host(h, s);
	}
	if (!ok)
		slot_release(s);
	return ok;
}

static struct mk_str keep(struct mk_arena *a, const struct mk_buf *r)
{
	char *copy = mk_arena_alloc(a, r->n + 1);

	if (r->n != 0)
		memcpy(copy, r->p, r->n);
	copy[r->n] = '\0';
	return (struct mk_str){ copy, r->n };
}

static bool is_certificate_error(CURLcode code)
{
	return code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE ||
		code == CURLE_SSL_CERTPROBLEM;
}

/* Takes the result of one host. true if the request went on to another. */
static bool finish(struct remote_http *h, struct slot *s, CURLcode code)
{
	struct remote_request *q = s->request;
	long status = 0, header_bytes = 0, connects = 0;

	curl_easy_getinfo(s->handle, CURLINFO_RESPONSE_CODE, &status);
	curl_easy_getinfo(s->handle, CURLINFO_REQUEST_SIZE, &header_bytes);
	curl_easy_getinfo(s->handle, CURLINFO_NUM_CONNECTS, &connects);
	curl_multi_remove_handle(h->multi, s->handle);
	count(h, REMOTE_METRIC_CONNECTS, connects);
	s->was_sent |= code == CURLE_OK || (q->body.n == 0 && header_bytes > 0);
	q->outcome = code == CURLE_OK ? REMOTE_ANSWERED : s->was_sent ? REMOTE_NO_ANSWER : REMOTE_NOT_SENT;
	q->status = code == CURLE_OK ? (int)status : 0;
	q->is_misconfigured = is_certificate_error(code);
	q->answer = code == CURLE_OK ? keep(h->arena, &s->answer) : MK_STR("");
	q->reason = code == CURLE_OK ? ""
		: code == CURLE_SEND_FAIL_REWIND ? "the connection was closed without an answer"
		: code == CURLE_WRITE_ERROR ? "the answer is too long"
		: mk_arena_strdup(h->arena, *s->error != '\0' ? s->error : curl_easy_strerror(code));
	if (code == CURLE_OK && h->inst != NULL)
		mk_metric_observe(h->inst, REMOTE_METRIC_TIME, mk_now_usec() - s->try.started);
	if (code == CURLE_OK && (status < 502 || status > 504)) {
		remote_hosts_succeeded(h->hosts, &s->try);
		return false;
	}
	count(h, REMOTE_METRIC_FAILURES, 1);
	remote_hosts_failed(h->hosts, &s->try,
		code == CURLE_OK ? mk_arena_printf(h->arena, "status %ld", status) : q->reason);
	if ((s->was_sent && !q->is_repeatable) || !send_to_next_host(h, s))
		return false;
	count(h, REMOTE_METRIC_FAILOVERS, 1);
	return true;
}

void remote_http_run(struct remote_http *h, struct remote_request *q, size_t n, struct mk_arena *a)
{
	size_t next = 0, in_flight = 0;

	h->arena = a;
	while (next < n || in_flight > 0) {
		bool has_progress = false;
		int running, left;

		for (size_t k = 0; k < REMOTE_IN_FLIGHT && next < n; k++)
			if (h->slot[k].request == NULL)
				in_flight += start(h, &h->slot[k], &q[next++]);
		curl_multi_perform(h->multi, &running);
		for (CURLMsg *m; (m = curl_multi_info_read(h->multi, &left)) != NULL; has_progress = true) {
			struct slot *s = NULL;
			curl_easy_getinfo(m->easy_handle, CURLINFO_PRIVATE, &s);
			if (!finish(h, s, m->data.result)) {
				slot_release(s);
				in_flight--;
			}
		}
		if (!has_progress && in_flight > 0 &&
		    curl_multi_poll(h->multi, NULL, 0, POLL_MS, NULL) != CURLM_OK)
			poll(NULL, 0, PAUSE_MS);
	}
	h->arena = NULL;
}
