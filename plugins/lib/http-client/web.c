/*
 * http-client/web.c - requests to web servers, by libcurl
 *
 * A handle of libcurl is used by one request at a time. Idle ones keep their connections; those of requests
 * that run side by side belong to a "multi".
 */
#include "web.h"

#include <errno.h>
#include <malloc.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include <curl/curl.h>
#include <meerkat/server.h>

#include "url.h"

#define IDLE_MAX 64
#define PASSED_OVER_MAX 65536          /* bytes of an answer that nobody wants */

struct web {
	pthread_mutex_t lock;
	/* under the lock */
	CURL *idle[IDLE_MAX];
	CURLM *multi;                  /* NULL: there is none, or it is in use  */
	unsigned idle_n, busy;
	bool is_over;                  /* who is busy last frees it             */
};

/* ---- memory that may hold a password -------------------------------------------------- */

static void wiping_free(void *p)
{
	if (p != NULL)
		explicit_bzero(p, malloc_usable_size(p));
	free(p);
}

static void *wiping_realloc(void *p, size_t n)
{
	size_t had = p != NULL ? malloc_usable_size(p) : 0;
	void *to;

	if (p != NULL && n != 0 && n <= had)
		return p;
	to = malloc(n != 0 ? n : 1);
	if (to == NULL)
		return NULL;
	if (p != NULL)
		memcpy(to, p, had < n ? had : n);
	wiping_free(p);
	return to;
}

/* There is one libcurl in the process, and the first call counts. It is never cleaned up: a request that has
 * not come back when its plugin stops would still use it. */
int web_load(struct mk_module *m)
{
	(void)m;
	return curl_global_init_mem(CURL_GLOBAL_DEFAULT, malloc, wiping_free, wiping_realloc, strdup,
		calloc) == CURLE_OK ? 0 : -MK_EIO;
}

/* ---- handles ------------------------------------------------------------------------- */

struct web *web_new(void)
{
	struct web *w = mk_alloc(sizeof *w);

	pthread_mutex_init(&w->lock, NULL);
	return w;
}

static void end(struct web *w)
{
	while (w->idle_n > 0)
		curl_easy_cleanup(w->idle[--w->idle_n]);
	curl_multi_cleanup(w->multi);
	pthread_mutex_destroy(&w->lock);
	mk_free(w);
}

void web_free(struct web **wp)
{
	struct web *w = *wp;

	*wp = NULL;
	if (w == NULL)
		return;
	pthread_mutex_lock(&w->lock);
	w->is_over = true;
	bool is_busy = w->busy != 0;
	pthread_mutex_unlock(&w->lock);
	if (!is_busy)
		end(w);
}

/* Pairs with leave(). With a multi for many requests, else without. */
static void enter(struct web *w, CURLM **multi_out)
{
	pthread_mutex_lock(&w->lock);
	w->busy++;
	if (multi_out != NULL) {
		*multi_out = w->multi;
		w->multi = NULL;
	}
	pthread_mutex_unlock(&w->lock);
	if (multi_out != NULL && *multi_out == NULL)
		*multi_out = curl_multi_init();
}

/* After that w may be gone. */
static void leave(struct web *w, CURLM *multi)
{
	pthread_mutex_lock(&w->lock);
	if (w->multi == NULL) {
		w->multi = multi;
		multi = NULL;
	}
	bool is_last = --w->busy == 0 && w->is_over;
	pthread_mutex_unlock(&w->lock);
	curl_multi_cleanup(multi);
	if (is_last)
		end(w);
}

static CURL *handle_take(struct web *w)
{
	CURL *h = NULL;

	pthread_mutex_lock(&w->lock);
	if (w->idle_n > 0)
		h = w->idle[--w->idle_n];
	pthread_mutex_unlock(&w->lock);
	return h != NULL ? h : curl_easy_init();
}

static void handle_return(struct web *w, CURL *h)
{
	curl_easy_reset(h);                    /* its connections stay              */
	pthread_mutex_lock(&w->lock);
	if (w->idle_n < IDLE_MAX) {
		w->idle[w->idle_n++] = h;
		h = NULL;
	}
	pthread_mutex_unlock(&w->lock);
	curl_easy_cleanup(h);
}

/* ---- a request ------------------------------------------------------------------------ */

struct request {
	CURL *handle;
	const struct web_conf *conf;
	struct web_call *call;
	struct curl_slist *headers, *addresses;
	char *room;
	int64_t sent;                  /* of the file                           */
	size_t passed_over;
	bool is_forbidden;
	char why[CURL_ERROR_SIZE];
};

/* Less than n: the request ends. */
static size_t take(char *p, size_t one, size_t n, void *data)
{
	struct request *r = data;
	struct web_call *call = r->call;

	(void)one;
	if (call->answer_max == 0)
		return (r->passed_over += n) <= PASSED_OVER_MAX ? n : 0;
	if (n > call->answer_max - call->answer.n)
		return 0;
	memcpy(r->room + call->answer.n, p, n);
	call->answer.n += n;
	return n;
}

static size_t give(char *p, size_t one, size_t n, void *data)
{
	struct request *r = data;
	int64_t left = r->call->file->bytes - r->sent;
	ssize_t got;

	(void)one;
	do
		got = pread(r->call->file->fd, p, left < (int64_t)n ? (size_t)left : n, r->sent);
	while (got < 0 && errno == EINTR);
	if (got < 0)
		return CURL_READFUNC_ABORT;
	r->sent += got;
	return (size_t)got;
}

/* For the same bytes once more, over another connection. */
static int rewind_file(void *data, curl_off_t to, int from)
{
	struct request *r = data;

	if (from != SEEK_SET)
		return CURL_SEEKFUNC_FAIL;
	r->sent = to;
	return CURL_SEEKFUNC_OK;
}

/* Between finding the address and connecting to it, so that no name can lead elsewhere. */
static curl_socket_t open_socket(void *data, curlsocktype purpose, struct curl_sockaddr *a)
{
	struct request *r = data;

	(void)purpose;
	if (r->conf->may_reach(&a->addr))
		return socket(a->family, a->socktype | SOCK_CLOEXEC, a->protocol);
	r->is_forbidden = true;
	return CURL_SOCKET_BAD;
}

static void add(struct curl_slist **list, const char *text)
{
	struct curl_slist *more = curl_slist_append(*list, text);

	if (more != NULL)
		*list = more;
}

static void set_headers(struct request *r, struct mk_arena *a)
{
	const struct web_call *call = r->call;

	if (call->body.p != NULL) {
		/* Without a value curl sends none: neither "100-continue", nor a type of its own. But it
		 * would sign a field without value, too. */
		if (r->conf->signature == NULL)
			add(&r->headers, "Expect:");
		add(&r->headers, call->type == NULL ? "Content-Type:"
			: mk_arena_printf(a, "Content-Type: %s", call->type));
	}
	for (const char *const *h = call->headers; h != NULL && *h != NULL; h++)
		add(&r->headers, *h);
	curl_easy_setopt(r->handle, CURLOPT_HTTPHEADER, r->headers);
}

static void set_what(struct request *r)
{
	const struct web_call *call = r->call;
	CURL *h = r->handle;

	curl_easy_setopt(h, CURLOPT_URL, call->url);
	if (call->file != NULL) {
		curl_easy_setopt(h, CURLOPT_UPLOAD, 1L);
		curl_easy_setopt(h, CURLOPT_INFILESIZE_LARGE, (curl_off_t)call->file->bytes);
		curl_easy_setopt(h, CURLOPT_READFUNCTION, give);
		curl_easy_setopt(h, CURLOPT_READDATA, r);
		curl_easy_setopt(h, CURLOPT_SEEKFUNCTION, rewind_file);
		curl_easy_setopt(h, CURLOPT_SEEKDATA, r);
	} else if (call->body.p != NULL) {
		curl_easy_setopt(h, CURLOPT_POSTFIELDSIZE, (long)call->body.n);
		curl_easy_setopt(h, CURLOPT_POSTFIELDS, call->body.p);
	}
	if (call->method != NULL)
		curl_easy_setopt(h, CURLOPT_CUSTOMREQUEST, call->method);
	curl_easy_setopt(h, CURLOPT_RANGE, call->range);
	curl_easy_setopt(h, CURLOPT_WRITEFUNCTION, take);
	curl_easy_setopt(h, CURLOPT_WRITEDATA, r);
}

static void set_credentials(CURL *h, const struct web_conf *c)
{
	if (c->credentials != NULL) {
		curl_easy_setopt(h, CURLOPT_HTTPAUTH, (long)CURLAUTH_BASIC);
		curl_easy_setopt(h, CURLOPT_USERPWD, c->credentials);
	}
#if LIBCURL_VERSION_NUM >= 0x074b00    /* configure leaves out who needs it */
	if (c->signature != NULL) {
		curl_easy_setopt(h, CURLOPT_AWS_SIGV4, c->signature);
		curl_easy_setopt(h, CURLOPT_USERNAME, c->key);
		curl_easy_setopt(h, CURLOPT_PASSWORD, c->secret);
	}
#endif
}

static void set_how(struct request *r)
{
	const struct web_conf *c = r->conf;
	const char *ca_file = c->ca_file != NULL ? c->ca_file : mk_ca_bundle();
	CURL *h = r->handle;

	set_credentials(h, c);
#if LIBCURL_VERSION_NUM >= 0x075500
	curl_easy_setopt(h, CURLOPT_PROTOCOLS_STR, "http,https");
#else
	curl_easy_setopt(h, CURLOPT_PROTOCOLS, (long)(CURLPROTO_HTTP | CURLPROTO_HTTPS));
#endif
	if (ca_file != NULL) {
		curl_easy_setopt(h, CURLOPT_CAINFO, ca_file);
		curl_easy_setopt(h, CURLOPT_CAPATH, NULL);
	}
	curl_easy_setopt(h, CURLOPT_SSL_VERIFYPEER, c->trusts_anybody ? 0L : 1L);
	curl_easy_setopt(h, CURLOPT_SSL_VERIFYHOST, c->trusts_anybody ? 0L : 2L);
	curl_easy_setopt(h, CURLOPT_TIMEOUT_MS, (long)c->timeout);
	if (c->silence != 0) {
		curl_easy_setopt(h, CURLOPT_CONNECTTIMEOUT_MS, (long)c->silence);
		curl_easy_setopt(h, CURLOPT_LOW_SPEED_LIMIT, 1L);
		curl_easy_setopt(h, CURLOPT_LOW_SPEED_TIME, (long)((c->silence + 999) / 1000));
	}
	curl_easy_setopt(h, CURLOPT_NOSIGNAL, 1L);
	curl_easy_setopt(h, CURLOPT_PROXY, "");
	if (c->may_reach != NULL) {
		curl_easy_setopt(h, CURLOPT_OPENSOCKETFUNCTION, open_socket);
		curl_easy_setopt(h, CURLOPT_OPENSOCKETDATA, r);
	}
	curl_easy_setopt(h, CURLOPT_ERRORBUFFER, r->why);
	curl_easy_setopt(h, CURLOPT_PRIVATE, r);
}

/* NULL: there is no memory for it, which the call tells. */
static struct request *begin(struct web *w, const struct web_conf *c, struct mk_arena *a,
	struct web_call *call)
{
	struct request *r = mk_arena_alloc(a, sizeof *r);

	call->status = 0;
	call->location = call->why = NULL;
	*r = (struct request){ .handle = handle_take(w), .conf = c, .call = call, .room = call->room };
	if (r->handle == NULL) {
		call->why = "there is no memory for the request";
		return NULL;
	}
	if (r->room == NULL)
		r->room = mk_arena_alloc(a, call->answer_max + 1);
	call->answer = (struct mk_str){ r->room, 0 };
	set_headers(r, a);
	set_what(r);
	set_how(r);
	if (call->addresses != NULL) {
		struct url u;

		if (url_read(a, call->url, &u))
			add(&r->addresses, mk_arena_printf(a, "%s:%s:%s", u.host, u.port, call->addresses));
		curl_easy_setopt(r->handle, CURLOPT_RESOLVE, r->addresses);
	}
	return r;
}

/* What web_ask returns. */
static int finish(struct web *w, struct mk_arena *a, struct request *r, CURLcode e)
{
	struct web_call *call = r->call;
	char *location = NULL;

	curl_easy_getinfo(r->handle, CURLINFO_RESPONSE_CODE, &call->status);
	curl_easy_getinfo(r->handle, CURLINFO_REDIRECT_URL, &location);
	if (location != NULL)
		call->location = mk_arena_strdup(a, location);
	/* take() has ended what nobody wants to read: the status is there. */
	if (e == CURLE_WRITE_ERROR && call->answer_max == 0)
		e = CURLE_OK;
	if (r->is_forbidden)
		call->why = "it may not have this address";
	else if (e == CURLE_WRITE_ERROR)
		call->why = "its answer is too long";
	else if (e != CURLE_OK)
		call->why = mk_arena_strdup(a, *r->why != '\0' ? r->why : curl_easy_strerror(e));
	handle_return(w, r->handle);
	curl_slist_free_all(r->headers);
	curl_slist_free_all(r->addresses);
	return e == CURLE_OK ? 0 : r->is_forbidden ? -MK_EPERM
	     : e == CURLE_OPERATION_TIMEDOUT ? -MK_ETIMEOUT : -MK_EIO;
}

int web_ask(struct web *w, const struct web_conf *c, struct mk_arena *a, struct web_call *call)
{
	struct request *r;
	int e = -MK_EIO;

	enter(w, NULL);
	r = begin(w, c, a, call);
	if (r != NULL)
		e = finish(w, a, r, curl_easy_perform(r->handle));
	leave(w, NULL);
	return e;
}

/* ---- several at a time -------------------------------------------------------------------- */

/* How many have ended. */
static unsigned end_some(struct web *w, CURLM *multi, struct mk_arena *a, const struct web_many *m)
{
	unsigned n = 0;
	CURLMsg *news;
	int left;

	while ((news = curl_multi_info_read(multi, &left)) != NULL) {
		CURLcode e = news->data.result;
		struct request *r = NULL;

		if (news->msg != CURLMSG_DONE)
			continue;
		curl_easy_getinfo(news->easy_handle, CURLINFO_PRIVATE, &r);
		curl_multi_remove_handle(multi, r->handle);    /* news is gone      */
		m->ended(m->data, r->call, finish(w, a, r, e));
		n++;
	}
	return n;
}

void web_ask_many(struct web *w, const struct web_conf *c, struct mk_arena *a, const struct web_many *m)
{
	unsigned busy = 0, ended;
	struct web_call *call;
	CURLM *multi;
	int left;

	enter(w, &multi);
	for (;;) {
		while (busy < WEB_MANY && (call = m->next(m->data)) != NULL) {
			struct request *r = begin(w, c, a, call);

			if (r == NULL)
				m->ended(m->data, call, -MK_EIO);
			else if (curl_multi_add_handle(multi, r->handle) == CURLM_OK)
				busy++;
			else
				m->ended(m->data, call, finish(w, a, r, CURLE_OUT_OF_MEMORY));
		}
		if (busy == 0)
			break;
		curl_multi_perform(multi, &left);
		ended = end_some(w, multi, a, m);
		busy -= ended;
		if (ended == 0)
			curl_multi_poll(multi, NULL, 0, 1000, NULL);
	}
	leave(w, multi);
}
