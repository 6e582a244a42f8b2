/*
 * http-client/transfer.c - one attempt of a request, with libcurl
 *
 * The multi handle keeps the connections and the DNS cache, so each attempt has a new easy handle.
 *
 * A proxy would resolve a name out of the guard's sight. So a guarded attempt through a proxy has two steps:
 * libcurl only resolves the name, and then the proxy is asked for a tunnel to the checked address.
 */
#include "transfer.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <unistd.h>

#include <meerkat/descriptors.h>
#include <meerkat/server.h>

#include "address.h"

#define DISCARDED_MAX 65536            /* reading more is not worth keeping the connection */
#define UNACKNOWLEDGED_MS 60000
#define RETRY_AFTER_MAX_S (INT64_C(365) * 86400)

struct transfer {
	CURL *handle;
	CURLSH *own_dns;               /* with request.addresses                */
	struct curl_slist *headers, *addresses, *tunnel, *received;
	size_t header_bytes, discarded;
	int64_t file_offset;
	bool has_refused, has_opened;  /* a socket                              */
	bool is_too_long;
	bool is_released;              /* by transfer_release_next              */
	bool is_resolving;             /* the first of the two steps            */
	const char *public_address;    /* its result, as in a URL; or NULL      */
	mk_usec deadline;              /* 0: none                               */
	char error[CURL_ERROR_SIZE];
};

static void add(struct curl_slist **list, const char *text)
{
	struct curl_slist *longer = curl_slist_append(*list, text);

	if (longer == NULL)
		abort();               /* out of memory, as in mk_alloc         */
	*list = longer;
}

/* ---- callbacks: returning less than n ends the transfer ---------------------------------- */

static size_t on_body(char *p, size_t, size_t n, void *data)
{
	struct request *r = data;

	if (r->q.flags & MK_HTTP_CLIENT_DISCARD_BODY)
		return (r->transfer->discarded += n) <= DISCARDED_MAX ? n : 0;
	if (n > r->q.max_response_bytes - r->res.body.n) {
		r->transfer->is_too_long = true;
		return 0;
	}
	response_append(r, p, n);
	return n;
}

static size_t on_header(char *p, size_t, size_t n, void *data)
{
	struct request *r = data;
	struct transfer *t = r->transfer;
	size_t length = n;

	if ((t->header_bytes += n) > RESPONSE_HEADER_BYTES_MAX) {
		t->is_too_long = true;
		return 0;
	}
	while (length > 0 && (p[length - 1] == '\r' || p[length - 1] == '\n' || p[length - 1] == ' '))
		length--;
	if (length > 5 && memcmp(p, "HTTP/", 5) == 0) {
		/* The headers so far were those of an interim response. */
		curl_slist_free_all(t->received);
		t->received = NULL;
	} else if (length > 0) {
		add(&t->received, mk_arena_strndup(r->res_arena, p, length));
	}
	return n;
}

static size_t read_file(char *p, size_t, size_t n, void *data)
{
	struct request *r = data;
	int64_t left = r->q.file->bytes - r->transfer->file_offset;
	ssize_t got;

	do
		got = pread(r->q.file->fd, p, left < (int64_t)n ? (size_t)left : n,
			r->q.file_offset + r->transfer->file_offset);
	while (got < 0 && errno == EINTR);
	if (got < 0 || (got == 0 && left > 0))
		return CURL_READFUNC_ABORT;
	r->transfer->file_offset += got;
	return (size_t)got;
}

/* libcurl rewinds when a reused connection turns out to be closed. */
static int seek_file(void *data, curl_off_t to, int from)
{
	struct request *r = data;

	if (from != SEEK_SET)
		return CURL_SEEKFUNC_FAIL;
	r->transfer->file_offset = to;
	return CURL_SEEKFUNC_OK;
}

/* libcurl tries all addresses. IPv4 is preferred, as the proxy may have no IPv6. */
static void note_address(struct request *r, const struct curl_sockaddr *a)
{
	struct transfer *t = r->transfer;
	const void *address = &a->addr;
	char text[INET6_ADDRSTRLEN];

	if (a->family == AF_INET && (t->public_address == NULL || *t->public_address == '[')) {
		inet_ntop(AF_INET, &((const struct sockaddr_in *)address)->sin_addr, text, sizeof text);
		t->public_address = mk_arena_strdup(r->res_arena, text);
	} else if (t->public_address == NULL) {
		inet_ntop(AF_INET6, &((const struct sockaddr_in6 *)address)->sin6_addr, text, sizeof text);
		t->public_address = mk_arena_printf(r->res_arena, "[%s]", text);
	}
}

static bool is_guarded(const struct request *r) { return !(r->q.flags & MK_HTTP_CLIENT_ALLOW_PRIVATE); }

/* The guard checks the address that is about to be used, so no DNS answer or spelling gets past it. */
static curl_socket_t open_socket(void *data, curlsocktype, struct curl_sockaddr *a)
{
	const unsigned limit = UNACKNOWLEDGED_MS;
	struct request *r = data;
	bool is_to_proxy = r->proxy.url != NULL && !r->transfer->is_resolving;
	int fd;

	if (is_guarded(r) && !is_to_proxy && !address_is_public(&a->addr)) {
		r->transfer->has_refused = true;
		return CURL_SOCKET_BAD;
	}
	if (r->transfer->is_resolving) {
		note_address(r, a);
		return CURL_SOCKET_BAD;
	}
	*r->openers += !r->transfer->has_opened;
	r->transfer->has_opened = *r->has_connected = true;
	fd = mk_descriptor_admit(socket(a->family, a->socktype | SOCK_CLOEXEC, a->protocol));
	/* A timeout ends only a stream of HTTP/2, so a dead connection would be reused for a long time. */
	if (fd >= 0)
		setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &limit, sizeof limit);
	return fd;
}

/* ---- options ----------------------------------------------------------------------------- */

static void set_message(struct request *r, CURL *h)
{
	const struct mk_http_client_request *q = &r->q;
	struct transfer *t = r->transfer;
	bool has_body = q->file == NULL && (q->body.p != NULL || mk_streq(q->method, "POST") ||
		mk_streq(q->method, "PUT") || mk_streq(q->method, "PATCH"));

	curl_easy_setopt(h, CURLOPT_URL, q->url);
	if (q->file != NULL) {
		curl_easy_setopt(h, CURLOPT_UPLOAD, 1L);
		curl_easy_setopt(h, CURLOPT_INFILESIZE_LARGE, (curl_off_t)q->file->bytes);
		curl_easy_setopt(h, CURLOPT_READFUNCTION, read_file);
		curl_easy_setopt(h, CURLOPT_READDATA, r);
		curl_easy_setopt(h, CURLOPT_SEEKFUNCTION, seek_file);
		curl_easy_setopt(h, CURLOPT_SEEKDATA, r);
	} else if (has_body) {
		curl_easy_setopt(h, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)q->body.n);
		curl_easy_setopt(h, CURLOPT_POSTFIELDS, q->body.p != NULL ? q->body.p : "");
	}
	if (mk_streq(q->method, "HEAD"))
		curl_easy_setopt(h, CURLOPT_NOBODY, 1L);
	curl_easy_setopt(h, CURLOPT_CUSTOMREQUEST, q->method);
	/* A header without a value turns off libcurl's own. It would sign an empty Expect, though. */
	if (has_body && q->aws_sigv4 == NULL)
		add(&t->headers, "Expect:");
	if (q->content_type != NULL)
		add(&t->headers, mk_arena_printf(r->res_arena, "Content-Type: %s", q->content_type));
	else if (has_body)
		add(&t->headers, "Content-Type:");
	for (const char *const *header = q->headers; *header != NULL; header++)
		add(&t->headers, *header);
	curl_easy_setopt(h, CURLOPT_HTTPHEADER, t->headers);
	curl_easy_setopt(h, CURLOPT_WRITEFUNCTION, on_body);
	curl_easy_setopt(h, CURLOPT_WRITEDATA, r);
	curl_easy_setopt(h, CURLOPT_HEADERFUNCTION, on_header);
	curl_easy_setopt(h, CURLOPT_HEADERDATA, r);
}

/* False: this libcurl cannot sign. */
static bool set_credentials(const struct mk_http_client_request *q, CURL *h)
{
	if (q->credentials != NULL) {
		curl_easy_setopt(h, CURLOPT_HTTPAUTH, (long)CURLAUTH_BASIC);
		curl_easy_setopt(h, CURLOPT_USERPWD, q->credentials);
	}
	if (q->aws_sigv4 == NULL)
		return true;
	curl_easy_setopt(h, CURLOPT_USERNAME, q->aws_key_id);
	curl_easy_setopt(h, CURLOPT_PASSWORD, q->aws_secret);
	return curl_easy_setopt(h, CURLOPT_AWS_SIGV4, q->aws_sigv4) == CURLE_OK;
}

static void set_tls(const struct mk_http_client_request *q, CURL *h)
{
	const char *ca_file = q->ca_file != NULL ? q->ca_file : mk_ca_bundle();
	bool verifies = !(q->flags & MK_HTTP_CLIENT_NO_VERIFY);

	if (ca_file != NULL) {
		curl_easy_setopt(h, CURLOPT_CAINFO, ca_file);
		curl_easy_setopt(h, CURLOPT_CAPATH, NULL);
	}
	curl_easy_setopt(h, CURLOPT_SSL_VERIFYPEER, verifies ? 1L : 0L);
	curl_easy_setopt(h, CURLOPT_SSL_VERIFYHOST, verifies ? 2L : 0L);
	curl_easy_setopt(h, CURLOPT_SSLCERT, q->certificate_file);
	curl_easy_setopt(h, CURLOPT_SSLKEY, q->key_file);
	curl_easy_setopt(h, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_2TLS);
	/* Waits for a handshake that is under way, to share that connection if it gets HTTP/2. Without
	 * TLS, this would wait for the response to another request. */
	curl_easy_setopt(h, CURLOPT_PIPEWAIT, 1L);
}

/* The addresses must not reach the pool's DNS cache, where they would stay and apply to other requests.
 * False: out of memory. */
static bool set_addresses(struct request *r, CURL *h)
{
	struct transfer *t = r->transfer;

	if ((t->own_dns = curl_share_init()) == NULL)
		return false;
	curl_share_setopt(t->own_dns, CURLSHOPT_SHARE, CURL_LOCK_DATA_DNS);
	add(&t->addresses, mk_arena_printf(r->res_arena, "%s:%s", strstr(r->origin, "://") + 3,
		r->q.addresses));
	curl_easy_setopt(h, CURLOPT_SHARE, t->own_dns);
	curl_easy_setopt(h, CURLOPT_RESOLVE, t->addresses);
	curl_easy_setopt(h, CURLOPT_FRESH_CONNECT, 1L);
	curl_easy_setopt(h, CURLOPT_FORBID_REUSE, 1L);
	return true;
}

/* Proxies in the environment never count. */
static void set_proxy(struct request *r, CURL *h)
{
	bool is_used = r->proxy.url != NULL && !r->transfer->is_resolving;

	curl_easy_setopt(h, CURLOPT_PROXY, is_used ? r->proxy.url : "");
	curl_easy_setopt(h, CURLOPT_NOPROXY, "");
	curl_easy_setopt(h, CURLOPT_PROXYUSERPWD, is_used ? r->proxy.credentials : NULL);
	curl_easy_setopt(h, CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);
}

static void set_connection(struct request *r, CURL *h, int64_t timeout_ms)
{
	int64_t idle_ms = r->q.idle_timeout_ms;

#if LIBCURL_VERSION_NUM >= 0x075500
	curl_easy_setopt(h, CURLOPT_PROTOCOLS_STR, "http,https");
#else
	curl_easy_setopt(h, CURLOPT_PROTOCOLS, (long)(CURLPROTO_HTTP | CURLPROTO_HTTPS));
#endif
#if LIBCURL_VERSION_NUM >= 0x075700
	/* Without it, libcurl waits for a DNS lookup to end even after the time limit has passed. */
	curl_easy_setopt(h, CURLOPT_QUICK_EXIT, 1L);
#endif
	curl_easy_setopt(h, CURLOPT_TIMEOUT_MS, (long)timeout_ms);
	if (r->q.flags & MK_HTTP_CLIENT_NO_REUSE)
		curl_easy_setopt(h, CURLOPT_FORBID_REUSE, 1L);
	if (idle_ms > 0) {
		curl_easy_setopt(h, CURLOPT_CONNECTTIMEOUT_MS, (long)idle_ms);
		curl_easy_setopt(h, CURLOPT_LOW_SPEED_LIMIT, 1L);
		curl_easy_setopt(h, CURLOPT_LOW_SPEED_TIME, (long)((idle_ms + 999) / 1000));
	}
	curl_easy_setopt(h, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(h, CURLOPT_TCP_KEEPALIVE, 1L);
	curl_easy_setopt(h, CURLOPT_OPENSOCKETFUNCTION, open_socket);
	curl_easy_setopt(h, CURLOPT_OPENSOCKETDATA, r);
	curl_easy_setopt(h, CURLOPT_ERRORBUFFER, r->transfer->error);
	curl_easy_setopt(h, CURLOPT_PRIVATE, r);
}

/* ---- start and end ----------------------------------------------------------------------- */

static void transfer_free(struct request *r, CURLM *multi)
{
	struct transfer *t = r->transfer;

	curl_multi_remove_handle(multi, t->handle);
	curl_easy_cleanup(t->handle);
	*r->openers -= t->has_opened;
	if (t->own_dns != NULL)
		curl_share_cleanup(t->own_dns);
	curl_slist_free_all(t->headers);
	curl_slist_free_all(t->addresses);
	curl_slist_free_all(t->tunnel);
	curl_slist_free_all(t->received);
	mk_free(t);
	r->transfer = NULL;
}

bool transfer_start(struct request *r, CURLM *multi, int64_t timeout_ms)
{
	struct transfer *t = r->transfer = mk_alloc(sizeof *t);
	CURL *h = t->handle = curl_easy_init();

	response_reset(r);
	r->res_arena = mk_arena_new();
	t->is_resolving = r->proxy.url != NULL && is_guarded(r);
	t->deadline = timeout_ms != 0 ? mk_now_usec() + timeout_ms * 1000 : 0;
	if (h != NULL) {
		set_message(r, h);
		set_proxy(r, h);
		set_connection(r, h, timeout_ms);
		if (strncmp(r->origin, "https", 5) == 0)
			set_tls(&r->q, h);
	}
	if (h != NULL && !set_credentials(&r->q, h))
		response_fail(r, -MK_EINVAL, "this libcurl cannot sign requests for AWS");
	else if (h == NULL || (r->q.addresses != NULL && !set_addresses(r, h)) ||
	         curl_multi_add_handle(multi, h) != CURLM_OK)
		response_fail(r, -MK_EIO, "libcurl could not start the request");
	if (r->res.error == 0)
		return true;
	transfer_free(r, multi);
	return false;
}

/* Adds a handle that was removed, with the time that it has left. */
static bool add_again(struct transfer *t, CURLM *multi)
{
	int64_t left_ms = (t->deadline - mk_now_usec()) / 1000;

	if (t->deadline != 0)
		curl_easy_setopt(t->handle, CURLOPT_TIMEOUT_MS, left_ms > 0 ? (long)left_ms : 1L);
	return curl_multi_add_handle(multi, t->handle) == CURLM_OK;
}

/* The second step. False: libcurl could not start it. */
static bool start_tunnel(struct request *r, CURLM *multi)
{
	struct transfer *t = r->transfer;

	curl_multi_remove_handle(multi, t->handle);
	t->is_resolving = t->has_refused = false;
	add(&t->tunnel, mk_arena_printf(r->res_arena, "::%s:", t->public_address));
	set_proxy(r, t->handle);
	return curl_easy_setopt(t->handle, CURLOPT_HTTPPROXYTUNNEL, 1L) == CURLE_OK &&
		curl_easy_setopt(t->handle, CURLOPT_CONNECT_TO, t->tunnel) == CURLE_OK && add_again(t, multi);
}

static bool has_sent(const struct request *r)
{
	long sent_bytes = 0;

	curl_easy_getinfo(r->transfer->handle, CURLINFO_REQUEST_SIZE, &sent_bytes);
	return sent_bytes != 0;
}

bool transfer_is_queued(const struct request *r) { return !r->transfer->has_opened && !has_sent(r); }

/* With CURLOPT_PIPEWAIT, libcurl 8 waits not only for a handshake, but for the first response on a
 * connection that has got HTTP/1.1. */
static bool may_hold_others(const struct request *r)
{
	const struct transfer *t = r->transfer;

	return t != NULL && t->has_opened && t->header_bytes == 0 && strncmp(r->origin, "https", 5) == 0 &&
		has_sent(r) && curl_version_info(CURLVERSION_NOW)->version_num >= 0x080000;
}

void transfer_release_next(const struct request *r, struct mk_list *requests, CURLM *multi)
{
	struct transfer *next = NULL;

	if (!may_hold_others(r))
		return;
	MK_LIST_EACH(n, requests) {
		const struct request *other = MK_CONTAINER(n, struct request, node);
		struct transfer *t = other->transfer;

		if (t == NULL || t->is_resolving || !mk_streq(other->origin, r->origin) || has_sent(other))
			continue;
		if (t->has_opened || t->is_released)
			return;                /* its handshake may bring HTTP/2 for all */
		if (next == NULL)
			next = t;
	}
	if (next == NULL)
		return;
	next->is_released = true;
	curl_multi_remove_handle(multi, next->handle);
	curl_easy_setopt(next->handle, CURLOPT_PIPEWAIT, 0L);
	if (!add_again(next, multi))
		abort();               /* out of memory, as in mk_alloc         */
}

void transfer_cancel(struct request *r, CURLM *multi)
{
	transfer_free(r, multi);
	response_reset(r);
}

static void read_response(struct request *r)
{
	const struct transfer *t = r->transfer;
	const struct mk_http_temporary *temporary;
	long status = 0, version = 0;
	curl_off_t retry_after = 0;
	char *location = NULL;
	const char **headers;
	size_t n = 0;

	curl_easy_getinfo(t->handle, CURLINFO_RESPONSE_CODE, &status);
	if (status < 200)
		return;
	curl_easy_getinfo(t->handle, CURLINFO_HTTP_VERSION, &version);
	curl_easy_getinfo(t->handle, CURLINFO_REDIRECT_URL, &location);
	curl_easy_getinfo(t->handle, CURLINFO_RETRY_AFTER, &retry_after);
	r->res.status = (int)status;
	r->res.http_version = version == CURL_HTTP_VERSION_2_0 ? 20
		: version == CURL_HTTP_VERSION_1_0 ? 10 : 11;
	r->res.location = location != NULL ? mk_arena_strdup(r->res_arena, location) : NULL;
	if (retry_after > RETRY_AFTER_MAX_S)
		retry_after = RETRY_AFTER_MAX_S;
	r->res.retry_after_ms = r->asked_ms = retry_after > 0 ? 1000 * retry_after : 0;
	temporary = mk_http_policy_temporary(&r->policy, r->res.status);
	if (temporary != NULL && temporary->delay_ms > r->asked_ms)
		r->res.retry_after_ms = temporary->delay_ms;
	for (const struct curl_slist *h = t->received; h != NULL; h = h->next)
		n++;
	r->res.headers = headers = mk_arena_alloc(r->res_arena, (n + 1) * sizeof *headers);
	for (const struct curl_slist *h = t->received; h != NULL; h = h->next)
		*headers++ = mk_arena_strdup(r->res_arena, h->data);
}

static bool is_transient(const struct request *r, CURLcode e)
{
	const struct mk_http_client_response *res = &r->res;

	if (res->error == 0 && r->policy.temporary != NULL)
		return mk_http_policy_temporary(&r->policy, res->status) != NULL;
	if (res->error == 0 && res->status == 500)
		return (r->q.flags & MK_HTTP_CLIENT_RETRY_500) != 0;
	if (res->error == 0)
		return res->status == 408 || res->status == 429 || (res->status >= 502 && res->status <= 504);
	return res->error == -MK_ETIMEOUT || (res->error == -MK_EIO && e != CURLE_PEER_FAILED_VERIFICATION &&
		e != CURLE_SSL_CERTPROBLEM && e != CURLE_SSL_CACERT_BADFILE &&
		e != CURLE_ABORTED_BY_CALLBACK);
}

/* A request for which libcurl has finished, or NULL. */
static struct request *next_done(CURLM *multi, CURLcode *result_out)
{
	const CURLMsg *msg;
	int left;

	while ((msg = curl_multi_info_read(multi, &left)) != NULL) {
		struct request *r = NULL;

		if (msg->msg != CURLMSG_DONE)
			continue;
		*result_out = msg->data.result;
		curl_easy_getinfo(msg->easy_handle, CURLINFO_PRIVATE, &r);
		if (!r->transfer->is_resolving || r->transfer->public_address == NULL ||
		    !start_tunnel(r, multi))
			return r;
	}
	return NULL;
}

struct request *transfer_next_ended(CURLM *multi, bool *is_transient_out)
{
	CURLcode e = CURLE_OK;
	struct request *r = next_done(multi, &e);
	const struct transfer *t;

	if (r == NULL)
		return NULL;
	t = r->transfer;
	read_response(r);
	if (t->is_too_long)
		response_fail(r, -MK_ELIMIT, "the response is too long");
	else if (t->has_refused && !t->has_opened)
		response_fail(r, -MK_EPERM, "its address is not public");
	else if (e != CURLE_OK && t->discarded <= DISCARDED_MAX)
		response_fail(r, e == CURLE_OPERATION_TIMEDOUT ? -MK_ETIMEOUT : e == CURLE_URL_MALFORMAT
			? -MK_EINVAL : -MK_EIO, *t->error != '\0' ? t->error : curl_easy_strerror(e));
	*is_transient_out = is_transient(r, e);
	transfer_free(r, multi);
	return r;
}
