/*
 * node/node.c - starts, runs and stops the control thread
 *
 * The thread runs the mesh, the directory's replication, the homes and the dialer; no other thread calls
 * them. Workers post requests to it (requests.c), and it posts events to them (peers.c).
 */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>
#include <meerkat/log.h>
#include "base/file.h"
#include "base/thread.h"
#include "cluster/node/crash.h"
#include "cluster/node/local.h"
#include "cluster/node/promise.h"
#include "cluster/node/tunnels.h"
#include "loop/pause.h"
#include "base/ban.h"

#define FLUSH      (250 * INT64_C(1000))       /* the longest time between two flushes */
#define BATCH     500                          /* us per peer for which directory changes are batched */
#define BATCH_MIN 8                            /* with fewer peers, changes are sent at once */
#define LEAVE_TIME    (1000 * INT64_C(1000))   /* for sending what is left at a stop */
#define LOG_SIZE (1u << 16)                    /* directory changes kept for peers that reconnect */
#define SEEDS_MAX  (MK_NODE_SEEDS_MAX - MK_NODES_MAX)
#define SEEDS_BYTES (SEEDS_MAX * (MK_NODE_ADDRESS_MAX + 2))

struct mk_local_node mk_local = { .lock = PTHREAD_MUTEX_INITIALIZER, .listener = -1 };

/*
 * With many peers, changes are batched, because a frame costs both sides more than the change in it. Returns
 * the time of the next flush.
 */
static mk_usec flush_directory(mk_usec now, mk_usec *last_flush)
{
	mk_usec pause = mk_local.others_up < BATCH_MIN ? 0 : mk_local.others_up * BATCH;

	if (now - *last_flush < pause)
		return *last_flush + pause;
	mk_share_flush(mk_local.tables.share, now);
	*last_flush = now;
	return INT64_MAX;
}

static void *run(void *)
{
	mk_usec now, next, last_flush = 0, again;

	while (!atomic_load(&mk_local.is_over)) {
		now = mk_sockets_now(mk_local.sockets);
		mk_node_report_crash();
		mk_node_lease_run();
		/* A node that waits to join sees no peers yet, and must not take that for being alone. */
		next = mk_local.has_served ? mk_homes_flush(mk_local.tables.homes, now) : INT64_MAX;
		again = flush_directory(now, &last_flush);
		next = again < next ? again : next;
		again = now + (mk_server_is_paused() ? FLUSH / 5 : FLUSH) / mk_local.timeout_factor;
		mk_sockets_turn(mk_local.sockets, again < next ? again : next);
	}
	if (!atomic_load(&mk_local.is_replaced))
		mk_node_send_leave(MK_VIEW_EXITED);
	now = mk_now_usec();
	while (mk_sockets_is_sending(mk_local.sockets) && mk_now_usec() - now < LEAVE_TIME)
		mk_sockets_turn(mk_local.sockets,
			mk_sockets_now(mk_local.sockets) + FLUSH / mk_local.timeout_factor);
	return NULL;
}

/* ---- start and stop ------------------------------------------------------------- */

/*
 * The file has one address per line; '#' begins a comment. seeds point into the result, which the caller
 * frees.
 */
static char *read_seeds(const char *path, const char **seeds, size_t *n)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	char *text = fd >= 0 ? mk_file_text(fd, SEEDS_BYTES, &(size_t){ 0 }) : NULL;

	if (text == NULL)
		mk_log(NULL, MK_WARN, "the addresses of other nodes can't be read", "file=%s reason=%s", path,
			mk_file_error(errno));
	for (char *at = text; at != NULL && *at != '\0' && *n < SEEDS_MAX; ) {
		char *line = at + strspn(at, " \t\r\n"), *end = line + strcspn(line, " \t\r\n#");

		at = end + strcspn(end, "\n");
		at += *at != '\0';
		*end = '\0';
		if (*line != '\0' && strlen(line) <= MK_NODE_ADDRESS_MAX)
			seeds[(*n)++] = line;
	}
	if (fd >= 0)
		close(fd);
	return text;
}

size_t mk_node_list_seeds(const struct mk_config_cluster *c, const struct mk_node_state *state,
	const char *seeds[MK_NODE_SEEDS_MAX], char **text_out)
{
	size_t n = 0;

	for (size_t k = 0; k < c->seeds.n && n < SEEDS_MAX; k++)
		seeds[n++] = c->seeds.v[k];
	*text_out = c->seeds_file != NULL ? read_seeds(c->seeds_file, seeds, &n) : NULL;
	for (size_t k = 0; k < state->n; k++)
		seeds[n++] = state->address[k];
	return n;
}

void mk_node_explain_listening(const char *address, int error, struct mk_diag *d)
{
	mk_diag_add(d, "cluster.address: this node can't listen at %s: %s", address,
		error == -MK_ECONFLICT ? "another program does" :
		error == -MK_ENOENT ? "this machine has no such address" : mk_strerror(-error));
}

int mk_node_new_sockets(const struct mk_peer_auth *auth, struct mk_pool *names, int64_t timeout_factor,
	struct mk_diag *d, struct mk_sockets **out)
{
	int r = mk_sockets_new(auth, names, out);

	if (r < 0) {
		mk_diag_add(d, "the cluster's thread can't be prepared: %s", mk_strerror(-r));
		return r;
	}
	mk_sockets_set_timeout_factor(*out, timeout_factor);
	mk_sockets_on_tunnel(*out, mk_tunnels_accept);
	return 0;
}

static int start_mesh(struct mk_diag *d)
{
	const struct mk_config_cluster *c = mk_local.conf;
	struct mk_mesh_conf conf = { .env = mk_sockets_env(mk_local.sockets, MK_PEER_MESH), .name = c->name,
		.address = c->address, .epoch = mk_local.epoch };
	const char *seeds[MK_NODE_SEEDS_MAX];
	char *text = NULL;
	int r;

	mk_node_wire_mesh(&conf);
	memcpy(conf.cluster, mk_local.cluster, MK_CLUSTER_ID);
	conf.seeds_n = mk_node_list_seeds(c, &mk_local.state, seeds, &text);
	conf.seeds = seeds;
	r = mk_mesh_new(&conf, &mk_local.mesh);
	free(text);
	if (r == 0)
		mk_mesh_set_extra_time(mk_local.mesh, c->failover_delay * 1000 / mk_local.timeout_factor);
	else
		mk_node_explain_listening(c->address, r, d);
	return r;
}

static void make_tables(void)
{
	struct mk_share_conf share = { .log_size = LOG_SIZE };
	struct mk_homes_conf homes = { .env = mk_sockets_env(mk_local.sockets, MK_PEER_MESH),
		.name = mk_local.name, .clock = (uint32_t)(mk_wall_ms() / 1000),
		.timeout_factor = (uint32_t)mk_local.timeout_factor, .others = mk_local.others };

	mk_node_wire_tables(&share, &homes);
	share.directory = homes.directory = mk_local.tables.directory = mk_directory_new();
	homes.share = mk_local.tables.share = mk_share_new(&share);
	mk_local.tables.homes = mk_homes_new(&homes);
}

int mk_node_start(const struct mk_node_events *ev, struct mk_diag *d)
{
	struct mk_dialer_conf dialer = { .cluster = mk_local.cluster,
		.workers = ev->channel != NULL ? mk_worker_count : 0 };
	int r;

	mk_local.events = ev;
	mk_list_init(&mk_local.requests);
	mk_local.pool = mk_pool_new("cluster", 2, NULL, NULL, NULL);
	r = mk_node_new_sockets(mk_local.auth, mk_local.pool, mk_local.timeout_factor, d, &mk_local.sockets);
	if (r < 0)
		return r;
	if (mk_local.listener < 0)
		mk_local.listener = mk_tunnels_stop_listening();
	mk_sockets_inherit(mk_local.sockets, mk_local.listener);
	mk_local.listener = -1;
	make_tables();
	mk_node_adopt_inherited();
	r = start_mesh(d);
	if (r < 0)
		return r;
	mk_sockets_relay(mk_local.sockets, &mk_node_relay_ops);
	mk_node_wire_dialer(&dialer);
	dialer.env = mk_sockets_env(mk_local.sockets, MK_PEER_CHANNEL);
	dialer.mesh = mk_local.mesh;
	mk_local.dialer = mk_dialer_new(&dialer);
	mk_node_lease_start();
	mk_promises_start();
	atomic_store(&mk_local.is_over, false);
	atomic_store_explicit(&mk_local.homes, mk_local.tables.homes, memory_order_release);
	/* Under the lock, because the thread's first job may post its result at once. */
	pthread_mutex_lock(&mk_local.lock);
	r = mk_thread_start(&mk_local.thread, "cluster", run, NULL);
	mk_local.is_running = r == 0;
	pthread_mutex_unlock(&mk_local.lock);
	if (r < 0) {
		mk_diag_add(d, "the cluster's thread can't be started");
		return r;
	}
	mk_log(NULL, MK_NOTICE, "this server is a node of a cluster", "node=%s address=%s", mk_local.name,
		mk_local.address);
	return 0;
}

static void free_tables(void *p)
{
	struct tables *t = p;

	mk_homes_free(&t->homes);
	mk_share_free(&t->share);
	mk_directory_free(&t->directory);
	mk_free(t);
}

void mk_node_stop(bool is_replaced)
{
	bool was_running = mk_node_is_running();
	struct tables *t;

	atomic_store(&mk_local.is_replaced, is_replaced);
	pthread_mutex_lock(&mk_local.lock);
	mk_local.is_running = false;
	pthread_mutex_unlock(&mk_local.lock);
	atomic_store_explicit(&mk_local.homes, NULL, memory_order_release);
	atomic_store(&mk_local.is_over, true);
	if (was_running)
		pthread_join(mk_local.thread, NULL);
	if (mk_local.pool != NULL)
		mk_pool_free(&mk_local.pool);
	if (was_running) {
		mk_sockets_drain(mk_local.sockets);
		while (!mk_list_empty(&mk_local.requests))
			mk_node_answer(MK_CONTAINER(mk_list_first(&mk_local.requests),
				struct mk_ownership_request, node), MK_NODE_HERE);
	}
	mk_promises_stop();
	mk_node_lease_stop(is_replaced);
	mk_dialer_free(&mk_local.dialer);
	mk_mesh_free(&mk_local.mesh);
	mk_sockets_free(&mk_local.sockets);
	t = mk_alloc(sizeof(*t));
	*t = mk_local.tables;
	mk_local.tables = (struct tables){ 0 };
	mk_quiesce(free_tables, t);
	mk_node_state_free(&mk_local.state);
	mk_tunnels_retire_auth(&mk_local.auth);
	mk_free(mk_local.file);
	mk_local.file = NULL;
}
