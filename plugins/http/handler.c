/*
 * http/handler.c - calls a route's handler, and ends its requests if the handler's plugin stops
 *
 * A stream, or a route with `lost`, is called again for as long as its request is open. That must be over
 * before the plugin's stop() frees what those calls use. Runs on the request's worker.
 */
#include "http.h"

struct http_watch {
	struct mk_http_req *req;       /* NULL: it has ended                    */
	struct mk_wait *wait;          /* NULL while watch_again is due         */
	bool is_stopping;
};

static void watch_again(struct mk_inst *giver, void *watch);

/*
 * The core ends a plugin's waits twice: before its worker_stop, and after its last job. In between, the
 * plugin can still answer. Only a request that is open the second time loses its connection.
 */
static void on_wait_end(struct mk_inst *giver, void *, void *watch)
{
	struct http_watch *w = watch;
	struct mk_http_req *r = w->req;

	if (r == NULL) {
		mk_free(w);
		return;
	}
	mk_wait_end(&w->wait, NULL);
	if (!w->is_stopping) {
		w->is_stopping = true;
		mk_worker_ask(giver, mk_worker_here(), watch_again, w);
		return;
	}
	r->watch = NULL;
	mk_free(w);
	if (r->relay != NULL)
		r->giver = NULL;       /* its entry node has a time limit       */
	else if (r->conn != NULL)
		http_disconnect(r);
}

static void watch_again(struct mk_inst *giver, void *watch)
{
	struct http_watch *w = watch;

	if (w->req != NULL)
		w->wait = mk_wait_begin(giver, on_wait_end, w, mk_free);
	else
		mk_free(w);
}

static void call(struct mk_http_req *r, void *) { r->route->fn(r->giver, &http_functions, r); }

void http_handler_call(struct mk_http_req *r)
{
	if (r->route->stream != NULL || r->route->lost != NULL) {
		r->watch = mk_alloc(sizeof *r->watch);
		r->watch->req = r;
		watch_again(r->giver, r->watch);
	}
	http_charged(r, call, NULL);
}

void http_handler_end(struct mk_http_req *r)
{
	if (r->watch == NULL)
		return;
	r->watch->req = NULL;
	if (r->watch->wait != NULL)
		mk_wait_end(&r->watch->wait, NULL);
}
