/*
 * node/tunnels.c - see tunnels.h
 */
#include "cluster/node/tunnels.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>
#include <meerkat/log.h>
#include "base/thread.h"
#include "cluster/node/local.h"
#include "cluster/node/pipe.h"
#include "cluster/node/tunnel.h"
#include "store/replicated.h"
#include "base/ban.h"

#define LOG_INTERVAL (60000 * MS)
#define TURN_TIME    (1000 * MS)

struct running { struct mk_list node; struct mk_tunnel tunnel; };

static struct {
	pthread_mutex_t lock;
	pthread_cond_t ended;
	bool is_open, may_listen;
	struct mk_list running;
	struct mk_peer_auth *auth, *retired_auth;
	mk_usec logged;
	/* Fixed while it is open. */
	struct mk_arena *arena;
	const char *address;
	int64_t timeout_factor;
	/* The loop that listens before the control thread does. */
	struct mk_sockets *sockets;
	pthread_t thread;
	bool is_stopping;
} all = { .lock = PTHREAD_MUTEX_INITIALIZER, .ended = PTHREAD_COND_INITIALIZER };

/* ---- a thread for each tunnel ------------------------------------------------------ */

static void *copy(void *arg)
{
	struct running *r = arg;

	if (r->tunnel.local >= 0)
		mk_tunnel_copy(&r->tunnel);
	pthread_mutex_lock(&all.lock);
	mk_tunnel_close(&r->tunnel);
	mk_list_remove(&r->node);
	mk_free(r);
	pthread_cond_signal(&all.ended);
	pthread_mutex_unlock(&all.lock);
	return NULL;
}

static void *answer_and_copy(void *arg)
{
	struct running *r = arg;
	struct mk_greeting g, answer = { 0 };

	if (mk_tunnel_read_greeting(&r->tunnel, &g)) {
		int local = mk_replicated_accept(&g, &answer);

		pthread_mutex_lock(&all.lock);
		r->tunnel.local = local;
		pthread_mutex_unlock(&all.lock);
		if (!mk_tunnel_answer(&r->tunnel, &answer))
			shutdown(r->tunnel.fd, SHUT_RDWR);
	}
	return copy(r);
}

/* Takes t. */
static void start(struct mk_tunnel *t, void *(*fn)(void *arg))
{
	struct running *r = mk_alloc(sizeof(*r));
	pthread_t thread;

	pthread_mutex_lock(&all.lock);
	r->tunnel = *t;
	r->tunnel.timeout_factor = all.timeout_factor;
	if (all.is_open && mk_thread_start(&thread, "tunnel", fn, r) == 0) {
		pthread_detach(thread);
		mk_list_push(&all.running, &r->node);
	} else {
		mk_tunnel_close(t);
		mk_free(r);
	}
	pthread_mutex_unlock(&all.lock);
}

void mk_tunnels_accept(int fd, gnutls_session_t tls)
{
	start(&(struct mk_tunnel){ .fd = fd, .local = -1, .tls = tls }, answer_and_copy);
}

static void log_refusal(const char *address, const char *why)
{
	mk_usec now = mk_now_usec();

	pthread_mutex_lock(&all.lock);
	if (all.logged == 0 || now - all.logged >= LOG_INTERVAL) {
		all.logged = now;
		mk_log(NULL, MK_WARN, "another node is not of this cluster", "address=%s text=%s", address,
			why);
	}
	pthread_mutex_unlock(&all.lock);
}

int mk_tunnels_dial(const char *address, const struct mk_greeting *g, struct mk_greeting *answer_out)
{
	struct mk_tunnel t = { .fd = -1, .local = -1, .timeout_factor = all.timeout_factor };
	const char *why = "";
	int pair[2];

	pthread_mutex_lock(&all.lock);
	const struct mk_peer_auth *auth = all.auth;
	pthread_mutex_unlock(&all.lock);
	int r = mk_tunnel_dial(&t, auth, address, g, answer_out, &why);
	if (r == -MK_EPERM)
		log_refusal(address, why);
	if (r < 0 || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0) {
		mk_tunnel_close(&t);
		return r < 0 ? r : -MK_EIO;
	}
	t.local = pair[0];
	start(&t, copy);
	return pair[1];
}

/* ---- listening before the control thread does -------------------------------------- */

static void *listen_early(void *arg)
{
	struct mk_sockets *s = arg;

	while (!all.is_stopping)
		mk_sockets_turn(s, mk_sockets_now(s) + TURN_TIME);
	return NULL;
}

static int start_listening(struct mk_diag *d)
{
	int r = mk_node_new_sockets(all.auth, NULL, all.timeout_factor, d, &all.sockets);

	if (r < 0)
		return r;
	all.is_stopping = false;
	r = mk_sockets_listen(mk_sockets_env(all.sockets, MK_PEER_MESH), all.address);
	if (r == 0)
		r = mk_thread_start(&all.thread, "tunnels", listen_early, all.sockets);
	if (r < 0) {
		mk_node_explain_listening(all.address, r, d);
		mk_sockets_free(&all.sockets);
	}
	return r;
}

int mk_tunnels_listen(struct mk_diag *d)
{
	pthread_mutex_lock(&all.lock);
	int r = all.may_listen && all.sockets == NULL ? start_listening(d) : 0;
	pthread_mutex_unlock(&all.lock);
	return r;
}

static void on_stop(struct mk_msg *)
{
	all.is_stopping = true;
}

int mk_tunnels_stop_listening(void)
{
	struct mk_msg stop = { .fn = on_stop };

	pthread_mutex_lock(&all.lock);
	struct mk_sockets *s = all.sockets;
	all.sockets = NULL;
	all.may_listen = false;
	pthread_mutex_unlock(&all.lock);
	if (s == NULL)
		return -1;
	mk_sockets_post(s, &stop);
	pthread_join(all.thread, NULL);
	int listener = fcntl(mk_sockets_listener(s), F_DUPFD_CLOEXEC, 0);
	mk_sockets_free(&s);
	return listener;
}

/* ---- opening and closing ----------------------------------------------------------- */

static struct mk_conf_list copy_seeds(const struct mk_config *c)
{
	char *path = mk_node_path(c->data_dir, MK_NODE_STATE), *text = NULL;
	const char **v = mk_arena_alloc(all.arena, MK_NODE_SEEDS_MAX * sizeof(*v));
	struct mk_node_state state = { 0 };
	struct mk_diag ignored = { 0 };        /* mk_node_open reports a damaged file */

	mk_node_state_read(path, &state, &ignored);
	size_t n = mk_node_list_seeds(&c->cluster, &state, v, &text);
	for (size_t k = 0; k < n; k++)
		v[k] = mk_arena_strdup(all.arena, v[k]);
	free(text);
	mk_node_state_free(&state);
	mk_diag_fini(&ignored);
	mk_free(path);
	return (struct mk_conf_list){ v, (uint32_t)n };
}

int mk_tunnels_open(const struct mk_config *c, bool is_upgrade, struct mk_diag *d,
	struct mk_replicated_node *node_out)
{
	int r = mk_node_load_auth(c, d, &all.auth);

	if (r < 0)
		return r;
	all.arena = mk_arena_new();
	node_out->name = mk_arena_strdup(all.arena, c->cluster.name);
	node_out->address = all.address = mk_arena_strdup(all.arena, c->cluster.address);
	node_out->seeds = copy_seeds(c);
	all.timeout_factor = c->cluster.patience;
	mk_list_init(&all.running);
	all.may_listen = !is_upgrade;
	all.is_open = true;
	return 0;
}

int mk_tunnels_renew(const struct mk_config *c, struct mk_diag *d)
{
	struct mk_peer_auth *auth = NULL;
	int r = all.is_open ? mk_node_load_auth(c, d, &auth) : 0;

	pthread_mutex_lock(&all.lock);
	if (auth != NULL)
		mk_peer_auth_replace(&all.auth, &auth);
	pthread_mutex_unlock(&all.lock);
	return r;
}

void mk_tunnels_retire_auth(struct mk_peer_auth **auth)
{
	if (all.is_open && all.retired_auth == NULL) {
		all.retired_auth = *auth;
		*auth = NULL;
	}
	mk_peer_auth_free(auth);
}

void mk_tunnels_close(void)
{
	int listener = mk_tunnels_stop_listening();

	if (listener >= 0)
		close(listener);
	pthread_mutex_lock(&all.lock);
	all.is_open = false;
	MK_LIST_EACH(n, &all.running) {
		const struct mk_tunnel *t = &MK_CONTAINER(n, struct running, node)->tunnel;

		shutdown(t->fd, SHUT_RDWR);
		if (t->local >= 0)
			shutdown(t->local, SHUT_RDWR);
	}
	while (!mk_list_empty(&all.running))
		pthread_cond_wait(&all.ended, &all.lock);
	pthread_mutex_unlock(&all.lock);
	mk_peer_auth_free(&all.auth);
	mk_peer_auth_free(&all.retired_auth);
	mk_arena_free(&all.arena);
}
