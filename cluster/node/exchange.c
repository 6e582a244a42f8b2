/*
 * node/exchange.c - see exchange.h
 *
 * A node sends an offer when a peer comes up, when its certificates change, and once an hour. The offer
 * says whether it has the CA's key, and lists its certificates. The peer sends whatever the node lacks. If
 * the peer lacks something itself, it replies with an offer of its own, which gets no further reply.
 *
 * Workers queue messages for one thread, which handles them on the main thread, where certificates live.
 */
#include "cluster/node/exchange.h"

#include <pthread.h>
#include <meerkat/log.h>
#include "cluster/node/ca.h"
#include "cluster/node/certificates.h"
#include "cluster/node/inner.h"
#include "cluster/wire/field.h"
#include "ctl/server.h"
#include "loop/job.h"
#include "base/ban.h"

#define OFFER       "credentials.offer"
#define CERTIFICATE "credentials.certificate"
#define CA_KEY      "credentials.ca-key"
#define REPEAT_MS   (3600 * INT64_C(1000))

enum { IS_REPLY = 1, HAS_CA_KEY = 2, WANTS_CA_KEY = 4 };

static struct {
	char *data_dir;
	bool uses_own_ca;              /* the one of `cluster ca`, not a file that the settings name */
	_Atomic bool peer_has_ca_key;
	struct mk_wtimer timer;        /* worker 0 */
	pthread_mutex_t lock;          /* for pool */
	struct mk_pool *pool;
} exchange = { .lock = PTHREAD_MUTEX_INITIALIZER };

/* ---- sending --------------------------------------------------------------------------- */

static void tell(int node, const char *name, struct mk_str bytes)
{
	mk_cluster_tell(NULL, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1,
		.name = name, .node = node, .bytes = bytes });
}

static uint64_t ca_flags(void)
{
	if (!exchange.uses_own_ca)
		return 0;
	return mk_ca_has_key(exchange.data_dir) ? HAS_CA_KEY : WANTS_CA_KEY;
}

static void send_offer(int node, struct mk_str list, uint64_t flags)
{
	struct mk_buf b = { 0 };

	mk_field_add_int(&b, flags | ca_flags());
	mk_field_add_str(&b, list);
	tell(node, OFFER, (struct mk_str){ b.p, b.n });
	mk_buf_free(&b);
}

void mk_exchange_send_list(int node, struct mk_str list)
{
	if (exchange.data_dir != NULL)
		send_offer(node, list, 0);
}

static void send_reply(int node, struct mk_str list) { send_offer(node, list, IS_REPLY); }
static void send_certificate(int node, struct mk_str bytes) { tell(node, CERTIFICATE, bytes); }

static void send_ca_key(int node)
{
	struct mk_buf pem = { 0 };

	if (mk_ca_export_key(exchange.data_dir, &pem) == 0)
		tell(node, CA_KEY, (struct mk_str){ pem.p, pem.n });
	mk_node_wipe(&pem);
}

/* ---- receiving, on the main thread -------------------------------------------------------- */

/* These return -MK_EINVAL if the message is malformed. */
typedef int handler_fn(int node, const char *peer, struct mk_str bytes);

static int handle_offer(int node, const char *, struct mk_str bytes)
{
	struct mk_fields f = mk_fields_of(bytes);
	uint64_t theirs = mk_field_int(&f, UINT64_MAX), ours = ca_flags();
	struct mk_str list = mk_field_str(&f, MK_CLUSTER_BYTES);
	int is_behind = mk_fields_end(&f) < 0 ? -MK_EINVAL :
		mk_certificates_compare(list, send_certificate, node);

	if (is_behind < 0)
		return is_behind;
	if ((theirs & HAS_CA_KEY) != 0) {
		exchange.peer_has_ca_key = true;
		is_behind |= ours == WANTS_CA_KEY;
	}
	if ((theirs & WANTS_CA_KEY) != 0 && ours == HAS_CA_KEY)
		send_ca_key(node);
	if (is_behind && (theirs & IS_REPLY) == 0)
		mk_certificates_list(send_reply, node);
	return 0;
}

static int handle_certificate(int, const char *peer, struct mk_str bytes)
{
	return mk_certificates_receive(bytes, peer);
}

static int handle_ca_key(int, const char *peer, struct mk_str bytes)
{
	struct mk_diag d = { 0 };

	if (ca_flags() != WANTS_CA_KEY)
		return 0;
	if (mk_ca_import_key(exchange.data_dir, bytes, &d) < 0) {
		mk_log(NULL, MK_ERROR, "the key of the cluster's CA can't be stored", "node=%s reason=%s",
			peer, mk_diag_text(&d));
	} else {
		exchange.peer_has_ca_key = true;
		mk_log(NULL, MK_NOTICE, "key of the cluster's CA received", "node=%s", peer);
		/* Tells the sender that it is no longer the only one, and peers that they can ask here. */
		mk_exchange_send_list(MK_CLUSTER_ALL, MK_STR(""));
	}
	mk_diag_fini(&d);
	return 0;
}

static int handle_event(int node, const char *, struct mk_str)
{
	mk_certificates_list(mk_exchange_send_list, node);
	return 0;
}

/* ---- from workers to the main thread -------------------------------------------------------- */

struct task {
	struct mk_job job;
	struct mk_pool *pool;
	handler_fn *handle;
	int node;
	char peer[MK_CLUSTER_NAME];
	size_t n;
	char bytes[];
};

static void run_on_main(void *arg)
{
	struct task *t = arg;

	if (t->handle(t->node, t->peer, (struct mk_str){ t->bytes, t->n }) < 0)
		mk_log(NULL, MK_WARN, "malformed credentials from a cluster node; ignored", "node=%s",
			t->peer);
	/* A new node gets many certificates in a row, and loads them together. */
	if (mk_pool_queued(t->pool) == 0)
		mk_certificates_apply();
}

static void run_task(struct mk_job *j, void *)
{
	struct task *t = MK_CONTAINER(j, struct task, job);

	mk_server->call(run_on_main, t);
	explicit_bzero(t->bytes, t->n);
	mk_free(t);
}

static void queue(handler_fn *handle, int node, struct mk_str bytes)
{
	struct task *t = mk_alloc(sizeof(*t) + bytes.n);

	t->job.run = run_task;
	t->handle = handle;
	t->node = node;
	t->n = bytes.n;
	if (bytes.n != 0)
		memcpy(t->bytes, bytes.p, bytes.n);
	if (node >= 0)
		mk_cluster_name(node, t->peer);
	pthread_mutex_lock(&exchange.lock);
	t->pool = exchange.pool;
	if (t->pool != NULL)
		mk_pool_submit(t->pool, &t->job);
	else
		mk_free(t);
	pthread_mutex_unlock(&exchange.lock);
}

static void on_message(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (m->node >= 0)
		queue(mk_streq(m->name, OFFER) ? handle_offer :
			mk_streq(m->name, CERTIFICATE) ? handle_certificate : handle_ca_key,
			m->node, m->bytes);
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR(""));
}

static void on_node(struct mk_inst *, enum mk_cluster_event what, int node)
{
	if (mk_worker_here() == 0 && (what == MK_CLUSTER_UP || what == MK_CLUSTER_MISSED))
		queue(handle_event, node, MK_STR(""));
}

/* Certificates expire, and others become valid. */
static void on_timer(struct mk_wtimer *t)
{
	queue(handle_event, MK_CLUSTER_ALL, MK_STR(""));
	mk_wtimer_start(t, REPEAT_MS, on_timer);
}

static void start_timer(struct mk_worker *w, void *)
{
	if (w->index == 0)
		mk_wtimer_start(&exchange.timer, REPEAT_MS, on_timer);
}

void mk_exchange_start(const struct mk_config *c)
{
	exchange.data_dir = mk_strdup(c->data_dir);
	exchange.uses_own_ca = c->cluster.ca == NULL;
	exchange.pool = mk_pool_new("credentials", 1, NULL, NULL, NULL);
	mk_cluster_handle(NULL, OFFER, 1, on_message);
	mk_cluster_handle(NULL, CERTIFICATE, 1, on_message);
	mk_cluster_handle(NULL, CA_KEY, 1, on_message);
	mk_cluster_watch(NULL, on_node);
	mk_workers_call(start_timer, NULL);
}

void mk_exchange_stop(void)
{
	struct mk_pool *pool;

	pthread_mutex_lock(&exchange.lock);
	pool = exchange.pool;
	exchange.pool = NULL;
	pthread_mutex_unlock(&exchange.lock);
	if (pool != NULL)
		mk_pool_free(&pool);
}

bool mk_exchange_peer_has_ca_key(void) { return exchange.peer_has_ca_key; }
