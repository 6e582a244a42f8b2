/*
 * http/relay.c - requests that are served by another node of the cluster (mk_http.forward)
 *
 * The entry node has the connection. It sends the request as a question, and the serving node's answer is the
 * response. Two notices refer to a request by its number: "the client is gone" goes to the serving node, and
 * "the client has logged in" to the entry node.
 *
 * On each node a request stays on one worker. A notice may arrive on any worker, so the table has a lock.
 */
#include "http.h"

#include <meerkat/cluster.h>
#include <meerkat/map.h>
#include <pthread.h>

#define REQUEST       "request"        /* "NUMBER ENCRYPTED ROUTE\n", the head, the body */
#define HUNG_UP       "hung-up"        /* "NUMBER"                              */
#define AUTHENTICATED "authenticated"  /* "NUMBER"                              */
#define ANSWER_ROOM   64               /* for "STATUS LENGTH\n", before that many bytes of fields */

struct relay_key { int64_t entry_node, number; };

struct http_relay {
	struct mk_map_item item;
	struct relay_key key;          /* entry_node is MK_CLUSTER_HERE on that node itself */
	struct mk_inst *inst;
	struct mk_http_req *req;
	unsigned worker;
	int peer;                      /* the node at the other end             */
	struct mk_cluster_question *question;  /* on the serving node           */
	bool is_encrypted, has_hung_up;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct mk_map relays;           /* freed when it is empty                */

static struct mk_str key_bytes(const struct relay_key *key)
{
	return (struct mk_str){ (const char *)key, sizeof *key };
}

/* Under the lock. */
static struct http_relay *relay_find(const struct relay_key *key)
{
	return MK_MAP_GET(&relays, key_bytes(key), struct http_relay, item);
}

/* Sets r->relay, unless the key is in use. */
static bool relay_add(struct mk_inst *i, struct mk_http_req *r, struct relay_key key, int peer)
{
	struct http_relay *x = mk_arena_alloc(r->arena, sizeof *x);

	*x = (struct http_relay){ .key = key, .inst = i, .req = r, .worker = mk_worker_here(), .peer = peer };
	pthread_mutex_lock(&lock);
	if (relay_find(&key) == NULL) {
		mk_map_add(&relays, &x->item, key_bytes(&x->key));
		r->relay = x;
	}
	pthread_mutex_unlock(&lock);
	return r->relay != NULL;
}

static void relay_remove(struct mk_http_req *r)
{
	pthread_mutex_lock(&lock);
	mk_map_remove(&relays, &r->relay->item.node);
	if (relays.count == 0)
		mk_map_fini(&relays);
	pthread_mutex_unlock(&lock);
	r->relay = NULL;
}

bool http_is_relayed_here(const struct mk_http_req *r)
{
	return r->relay != NULL && r->relay->key.entry_node != MK_CLUSTER_HERE;
}

/* Removes a decimal number and the byte behind it from the front of *s. */
static bool take_number(struct mk_str *s, char separator, int64_t max, int64_t *out)
{
	const char *end = s->n != 0 ? memchr(s->p, separator, s->n) : NULL;
	size_t n = end != NULL ? (size_t)(end - s->p) : 0;

	if (end == NULL || mk_parse_int((struct mk_str){ s->p, n }, 0, max, out) < 0)
		return false;
	*s = (struct mk_str){ end + 1, s->n - n - 1 };
	return true;
}

/* ---- notices ---- */

static void notify_peer(const struct http_relay *x, const char *name)
{
	mk_cluster_tell(x->inst, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = 1, .name = name, .node = x->peer,
		.bytes = mk_strz(mk_arena_printf(mk_turn_arena(), "%lld", (long long)x->key.number)) });
}

/* On the request's worker. It may have been answered meanwhile. */
static void apply_notice(struct mk_inst *, void *key)
{
	struct http_relay *x;

	pthread_mutex_lock(&lock);
	x = relay_find(key);
	pthread_mutex_unlock(&lock);
	mk_free(key);
	if (x == NULL)
		return;
	if (x->key.entry_node == MK_CLUSTER_HERE) {
		http_authenticated(x->req);
	} else if (!x->has_hung_up && x->req->giver != NULL && x->req->route->lost != NULL) {
		x->has_hung_up = true;
		x->req->route->lost(x->req->giver, &http_functions, x->req);
	}
}

/* Under the lock. */
static void post_notice(struct mk_inst *i, const struct http_relay *x)
{
	struct relay_key *key = mk_alloc(sizeof *key);

	*key = x->key;
	mk_worker_ask(i, x->worker, apply_notice, key);
}

static void on_notice(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct relay_key key = { .entry_node = mk_streq(m->name, HUNG_UP) ? m->node : MK_CLUSTER_HERE };
	const struct http_relay *x;

	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	if (mk_parse_int(m->bytes, 0, INT64_MAX, &key.number) < 0)
		return;
	pthread_mutex_lock(&lock);
	x = relay_find(&key);
	if (x != NULL && x->peer == m->node)
		post_notice(i, x);
	pthread_mutex_unlock(&lock);
}

/* The clients of a lost entry node are gone. */
static void on_node(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	if (what != MK_CLUSTER_LOST)
		return;
	pthread_mutex_lock(&lock);
	MK_MAP_EACH(n, &relays) {
		const struct http_relay *x = MK_CONTAINER(n, struct http_relay, item.node);

		if (x->key.entry_node == node && x->worker == mk_worker_here())
			post_notice(i, x);
	}
	pthread_mutex_unlock(&lock);
}

void http_relay_hang_up(const struct mk_http_req *r) { notify_peer(r->relay, HUNG_UP); }

void http_authenticated(struct mk_http_req *r)
{
	if (http_is_relayed_here(r))
		notify_peer(r->relay, AUTHENTICATED);
	else if (r->conn != NULL)
		mk_link_authenticated(http_conn_link(r->conn));
}

bool http_is_encrypted(const struct mk_http_req *r)
{
	return http_is_relayed_here(r) ? r->relay->is_encrypted
		: r->conn != NULL && mk_link_is_encrypted(http_conn_link(r->conn));
}

/* ---- the entry node ---- */

struct node_search { int node; bool is_up; };

static bool is_other_node(void *arg, int node)
{
	struct node_search *s = arg;

	s->is_up = node == s->node;
	return !s->is_up;
}

static bool is_up(int node)
{
	struct node_search s = { node, false };

	mk_cluster_each(is_other_node, &s);
	return s.is_up;
}

static bool take_response(struct mk_http_req *r, struct mk_str bytes)
{
	int64_t status, fields_n;

	if (!take_number(&bytes, ' ', 999, &status) || !take_number(&bytes, '\n', INT32_MAX, &fields_n) ||
	    (size_t)fields_n > bytes.n)
		return false;
	r->status = (int)status;
	mk_buf_add(&r->out, bytes.p, (size_t)fields_n);
	http_functions.write(r, (struct mk_str){ bytes.p + fields_n, bytes.n - (size_t)fields_n });
	return true;
}

static void on_response(struct mk_inst *i, const struct mk_cluster_reply *reply, size_t n, void *data)
{
	struct mk_http_req *r = data;
	int err = n != 0 ? reply->err : -MK_ECLOSED, node = r->relay->peer;
	char name[MK_CLUSTER_NAME];

	/* The other node may still hold the request. */
	if (err == -MK_ETIMEOUT)
		http_relay_hang_up(r);
	relay_remove(r);
	if (err == 0 && take_response(r, reply->bytes)) {
		http_answer(r);
		return;
	}
	mk_metric_add(i, M_FORWARD_FAILED, 1);
	mk_cluster_name(node, name);
	mk_log(i, MK_DEBUG, "a forwarded request got no response", "node=%s path=%s reason=%s", name,
		http_path_for_log(r), mk_strerror(err < 0 ? -err : MK_EINVAL));
	if (n == 0 || (is_up(node) && (err == -MK_ECLOSED || err == -MK_ETIMEOUT || err == -MK_ELIMIT))) {
		http_abort(r);
		return;
	}
	if (r->route->node_gone != NULL)
		r->route->node_gone(&http_functions, r);
	else
		http_req_plain(r, 503);
	http_answer(r);
}

static struct mk_str request_bytes(const struct mk_http_req *r, int64_t number)
{
	const char *line = mk_arena_printf(r->arena, "%lld %d %s\n", (long long)number, http_is_encrypted(r),
		r->route->name);
	struct mk_str head = http_req_head_to_pass_on(r, "");
	char *all = mk_alloc(strlen(line) + head.n + r->body.n + 1), *at = stpcpy(all, line);

	memcpy(at, head.p, head.n);
	explicit_bzero((char *)head.p, head.n);
	at += head.n;
	if (r->body.n != 0)
		memcpy(at, r->body.p, r->body.n);
	return (struct mk_str){ all, (size_t)(at - all) + r->body.n };
}

static bool may_forward(const struct mk_http_route *route)
{
	return (route->flags & MK_HTTP_FORWARDS) && route->auth == MK_HTTP_OPEN && route->fn != NULL &&
	       route->stream == NULL;
}

int http_forward(struct mk_http_req *r, int node, int64_t limit_ms)
{
	struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = REQUEST, .node = node };
	struct relay_key key = { .entry_node = MK_CLUSTER_HERE };
	struct mk_inst *i;
	int result = 0;

	if (node < 0 || r->relay != NULL || r->in_job || !may_forward(r->route))
		return -MK_EINVAL;
	if (r->conn == NULL)
		return -MK_ECLOSED;
	i = http_conn_inst(r->conn);
	/* Random, because the serving node may still hold requests of this node's previous process. */
	mk_random(&key.number, sizeof key.number);
	key.number &= INT64_MAX;
	m.bytes = request_bytes(r, key.number);
	if (m.bytes.n > MK_CLUSTER_BYTES || !relay_add(i, r, key, node)) {
		result = -MK_ELIMIT;
	} else {
		mk_metric_add(i, M_FORWARDED, 1);
		mk_cluster_ask(i, &m, limit_ms, on_response, r);
	}
	/* It may have held a password. */
	explicit_bzero((char *)m.bytes.p, m.bytes.n);
	mk_free((char *)m.bytes.p);
	return result;
}

/* ---- the serving node ---- */

void http_relay_answer(struct mk_http_req *r)
{
	struct mk_cluster_question *q = r->relay->question;
	struct mk_buf all = { 0 };

	if (ANSWER_ROOM + r->out.n + r->content.n <= MK_CLUSTER_BYTES) {
		mk_buf_printf(&all, "%d %zu\n", r->status, r->out.n);
		mk_buf_add(&all, r->out.p, r->out.n);
		mk_buf_add(&all, r->content.p, r->content.n);
	} else {
		mk_log(r->relay->inst, MK_WARN, "the response to a forwarded request is too large",
			"path=%s bytes=%zu", http_path_for_log(r), r->content.n);
	}
	mk_cluster_answer(&q, all.n != 0 ? 0 : -MK_EINVAL, (struct mk_str){ all.p, all.n });
	mk_buf_free(&all);
	relay_remove(r);
}

/* NULL if the bytes are no request, or if this node has no such route that takes forwarded requests. */
static struct mk_http_req *request_of(struct mk_inst *i, struct mk_str bytes)
{
	const char *line_end = bytes.n != 0 ? memchr(bytes.p, '\n', bytes.n) : NULL, *head;
	struct mk_http_req *r;
	struct http_head parsed;
	size_t left;
	int head_n, status;

	if (line_end == NULL)
		return NULL;
	head = line_end + 1;
	left = bytes.n - (size_t)(head - bytes.p);
	head_n = http_head_parse(head, left, &parsed);
	r = head_n > 0 ? http_req_new(NULL, head, (size_t)head_n, &status) : NULL;
	if (r == NULL)
		return NULL;
	left -= (size_t)head_n;
	r->body = (struct mk_str){ mk_arena_strndup(r->arena, head + head_n, left), left };
	if (!http_route_relayed(i, r) || !may_forward(r->route) ||
	    !mk_str_eqz((struct mk_str){ bytes.p, (size_t)(line_end - bytes.p) }, r->route->name))
		http_req_free(&r);
	return r;
}

static void on_request(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct relay_key key = { .entry_node = m->node };
	struct mk_str bytes = m->bytes;
	struct mk_http_req *r = NULL;
	int64_t is_encrypted = 0;

	if (q == NULL)
		return;
	if (m->node >= 0 && take_number(&bytes, ' ', INT64_MAX, &key.number) &&
	    take_number(&bytes, ' ', 1, &is_encrypted))
		r = request_of(i, bytes);
	if (r == NULL || !relay_add(i, r, key, m->node)) {
		http_req_free(&r);
		mk_cluster_answer(&q, -MK_ENOENT, MK_STR_NONE);
		return;
	}
	r->relay->question = q;
	r->relay->is_encrypted = is_encrypted != 0;
	if (http_has_room(r, r->body.n)) {
		http_handler_call(r);
	} else {
		http_req_plain(r, 503);
		http_answer(r);
	}
}

int http_relay_start(struct mk_inst *i)
{
	int r = mk_cluster_handle(i, REQUEST, 1, on_request);

	if (r == 0)
		r = mk_cluster_handle(i, HUNG_UP, 1, on_notice);
	if (r == 0)
		r = mk_cluster_handle(i, AUTHENTICATED, 1, on_notice);
	return r < 0 ? r : mk_cluster_watch(i, on_node);
}
