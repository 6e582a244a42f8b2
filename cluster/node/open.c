/*
 * node/open.c - loads this node's credentials, id and state file, and keeps them up to date
 */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <meerkat/io.h>
#include <meerkat/log.h>
#include "base/file.h"
#include "base/uid.h"
#include "cluster/node/ca.h"
#include "cluster/node/heartbeat.h"
#include "cluster/node/id.h"
#include "cluster/node/local.h"
#include "cluster/node/proof.h"
#include "cluster/node/tunnels.h"
#include "store/store.h"
#include "base/ban.h"

#define SECRET_BYTES 1024

/* ---- the state file ------------------------------------------------------------- */

/* The number of starts, then the milliseconds since boot. The new process of an upgrade shares both. */
uint64_t mk_node_next_serial(void)
{
	static uint64_t last;
	uint64_t now = (mk_local.epoch >> 32 << 42) + (uint64_t)mk_now_usec() / 1000;

	return last = now > last ? now : last + 1;
}

struct state_write { struct mk_job job; uint64_t serial; struct mk_buf text; };

/* Writes are serialised, and an older state never replaces a newer one. */
static void write_state(struct mk_job *j, void *)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	static uint64_t latest;
	struct state_write *w = MK_CONTAINER(j, struct state_write, job);

	pthread_mutex_lock(&lock);
	if (w->serial > latest && mk_file_replace(mk_local.file, w->text.p, w->text.n) < 0)
		mk_log(NULL, MK_WARN, "the addresses of other nodes can't be saved for the next start",
			"file=%s reason=%s", mk_local.file, strerror(errno));
	latest = w->serial > latest ? w->serial : latest;
	pthread_mutex_unlock(&lock);
	mk_buf_free(&w->text);
	mk_free(w);
}

void mk_node_save_state(void)
{
	struct state_write *w = mk_alloc(sizeof(*w));
	const struct mk_members *members = mk_mesh_members(mk_local.mesh);
	const char *address[MK_NODES_MAX];
	size_t n = 0;

	for (size_t k = 0; k < mk_members_count(members) && n < MK_NODES_MAX; k++) {
		address[n] = mk_mesh_address(mk_local.mesh, mk_members_at(members, k)->name);
		n += address[n] != NULL && *address[n] != '\0';
	}
	mk_node_state_text(&w->text, mk_local.epoch, address, n);
	w->serial = mk_node_next_serial();
	w->job.run = write_state;
	mk_pool_submit(mk_local.pool, &w->job);
}

/* For a full disk, which has no room for a new file. Only the epoch, in the first sector, has changed. */
static bool overwrite_state(const struct mk_buf *text)
{
	int fd = open(mk_local.file, O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
	bool is_written = fd >= 0 && mk_write_fully(fd, text->p, text->n, 0) == 0 &&
		ftruncate(fd, (off_t)text->n) == 0 && fsync(fd) == 0;

	if (fd >= 0)
		close(fd);
	errno = ENOSPC;
	return is_written;
}

/* The epoch is higher than that of any earlier process: the number of starts, then 32 random bits. */
static int open_state(struct mk_diag *d)
{
	struct mk_buf b = { 0 };
	uint32_t random_part;
	int r = mk_node_state_read(mk_local.file, &mk_local.state, d);

	if (r < 0)
		return r;
	mk_random(&random_part, sizeof(random_part));
	mk_local.epoch = ((mk_local.state.epoch >> 32) + 1) << 32 | random_part;
	mk_node_state_text(&b, mk_local.epoch, (const char *const *)mk_local.state.address, mk_local.state.n);
	if (mk_file_replace(mk_local.file, b.p, b.n) < 0 &&
	    ((errno != ENOSPC && errno != EDQUOT) || !overwrite_state(&b))) {
		mk_diag_add(d, "%s: %s", mk_local.file, strerror(errno));
		r = -MK_EIO;
	}
	mk_buf_free(&b);
	return r;
}

/* ---- credentials ---------------------------------------------------------------- */

/* Returns the first line of the file, or NULL after adding an error to d. */
static char *read_secret(const char *path, struct mk_diag *d)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	char *text = fd >= 0 ? mk_file_secret(fd, SECRET_BYTES, &(size_t){ 0 }) : NULL;

	if (text == NULL)
		mk_diag_add(d, "the cluster's secret: %s: %s", path, mk_file_error(errno));
	else
		text[strcspn(text, "\r\n")] = '\0';
	if (fd >= 0)
		close(fd);
	return text;
}

/* Files that the settings don't name are read from where `meerkatctl cluster join` puts them. */
int mk_node_load_auth(const struct mk_config *c, struct mk_diag *d, struct mk_peer_auth **out)
{
	const struct mk_config_cluster *cc = &c->cluster;
	char *ca = mk_node_path(c->data_dir, MK_NODE_CA), *own = mk_node_path(c->data_dir, MK_NODE_OWN);
	char *file = mk_node_path(c->data_dir, MK_NODE_SECRET), *secret = NULL;
	struct mk_peer_auth_conf conf = { .name = cc->name, .ca = cc->ca != NULL ? cc->ca : ca,
		.certificate = cc->certificate != NULL ? cc->certificate : own, .key = cc->key,
		.secret_before = cc->secret_before };
	int r = -MK_EINVAL;

	if (cc->secret == NULL)
		secret = read_secret(file, d);
	conf.secret = cc->secret != NULL ? cc->secret : secret;
	if (conf.secret != NULL)
		r = mk_peer_auth_new(&conf, d, out);
	if (secret != NULL)
		explicit_bzero(secret, strlen(secret));
	free(secret);
	mk_free(file);
	mk_free(own);
	mk_free(ca);
	return r;
}

struct renewal { struct mk_msg msg; struct mk_peer_auth *auth; int64_t failover_delay, takeover_wait; };

static void on_renewal(struct mk_msg *m)
{
	struct renewal *n = MK_CONTAINER(m, struct renewal, msg);

	mk_mesh_set_extra_time(mk_local.mesh, n->failover_delay * 1000 / mk_local.timeout_factor);
	mk_node_lease_configure(n->failover_delay, n->takeover_wait);
	if (mk_peer_auth_replace(&mk_local.auth, &n->auth)) {
		mk_sockets_renew(mk_local.sockets, mk_local.auth);
		mk_log(NULL, MK_NOTICE, "new links to other nodes use another certificate or secret", NULL);
	}
	mk_free(n);
}

int mk_node_renew(const struct mk_config *c, struct mk_diag *d)
{
	struct renewal *n;
	struct mk_peer_auth *auth = NULL;
	int r = mk_tunnels_renew(c, d);

	if (r < 0 || (r = mk_node_load_auth(c, d, &auth)) < 0)
		return r;
	n = mk_alloc(sizeof(*n));
	n->msg.fn = on_renewal;
	n->auth = auth;
	n->failover_delay = c->cluster.failover_delay;
	n->takeover_wait = c->cluster.takeover_wait;
	if (!mk_node_post(&n->msg)) {
		mk_peer_auth_free(&auth);
		mk_free(n);
	}
	return 0;
}

/* ---- opening -------------------------------------------------------------------- */

static int open_shared(const struct mk_config *c, struct mk_diag *d)
{
	uint8_t secret[MK_SECRET_LEN];
	struct mk_store *st = mk_store_new();
	int r = mk_heartbeat_check_versions(st, d), id = 0;

	if (r < 0 || (r = mk_ca_register(c, st, d)) < 0) {
		mk_store_free(&st);
		return r;
	}
	r = mk_node_cluster_id(st, mk_local.cluster);
	if (r == 0)
		r = mk_node_shared_secret(st, mk_account_secret(), secret);
	if (r == 0)
		mk_account_set_secret(c->data_dir, secret);
	explicit_bzero(secret, sizeof(secret));
	if (r == 0)
		r = id = mk_node_id_of(st, c->cluster.name);
	if (r >= 0) {
		mk_uid_set_node((unsigned)id);
		mk_proof_open(st, id);
		r = mk_heartbeat_start(st, &c->cluster, id);
	}
	mk_store_free(&st);
	if (r == -MK_ELIMIT)
		mk_diag_add(d, "the cluster has had 1024 nodes; 'meerkatctl cluster forget' gives up a name");
	else if (r < 0)
		mk_diag_add(d, "the id of this node can't be read from storage: %s", mk_strerror(-r));
	if (r < 0)
		return r;
	memcpy(mk_local.key, mk_local.cluster, sizeof(mk_local.key));
	return 0;
}

int mk_node_open(const struct mk_config *c, struct mk_diag *d)
{
	int r = mk_node_load_auth(c, d, &mk_local.auth);

	mk_local.conf = &c->cluster;
	mk_local.data_dir = c->data_dir;
	snprintf(mk_local.name, sizeof(mk_local.name), "%s", c->cluster.name);
	snprintf(mk_local.address, sizeof(mk_local.address), "%s", c->cluster.address);
	mk_local.timeout_factor = c->cluster.patience;
	mk_local.file = mk_node_path(c->data_dir, MK_NODE_STATE);
	if (r == 0 && mk_node_make_folder(c->data_dir) < 0) {
		mk_diag_add(d, "%s: %s", mk_local.file, strerror(errno));
		r = -MK_EIO;
	}
	if (r == 0)
		r = open_state(d);
	return r == 0 ? open_shared(c, d) : r;
}
