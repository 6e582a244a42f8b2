/*
 * node/peer_bench.c - a simulated cluster node with many sessions, for test/bench/capacity
 *
 *	peer_bench NAME ADDRESS CA CERTIFICATE SECRET CLUSTER-ID SESSIONS LOGINS-PER-SECOND WORKERS
 *	           TIMEOUT-FACTOR REAL-NAME REAL-ADDRESS EPOCH OTHER-NAME...
 *
 * It runs a node's own mesh, directory and ownership code over TLS, but its sessions are only directory
 * entries. Each login adds one and ends the oldest. Frames on channels are acknowledged and dropped.
 *
 * Many of these share one machine, so each talks only to the real node, and assumes that the other simulated
 * peers are up. The real node gets the same directory and ownership traffic as in a full cluster. The caller
 * enters the peers in the stored view, and they grant each lease that the real node asks for.
 *
 * It prints a line for each event: "loaded", "ready TIME" when the real node becomes a default owner, and
 * "suspect TIME" when its heartbeats are missing. TIME is the monotonic clock in seconds. SIGUSR1 prints
 * "counts LOGINS REQUESTS SLOWEST-ANSWER-MS CHANNEL-FRAMES", counted since the last such line.
 */
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>
#include "base/assert.h"
#include "conf/node.h"
#include "cluster/home/home.h"
#include "cluster/node/dialer.h"
#include "cluster/node/sockets.h"
#include "cluster/sim/dice.h"
#include "cluster/wire/field.h"
#include "base/ban.h"

#define SECOND       INT64_C(1000000)
#define BATCH        500               /* us per peer, as in node.c */
#define LOG_SIZE     (1u << 16)        /* as in node.c */
#define CHANNELS_MAX 256
#define REAL         0                 /* the peer of the real node */

enum { NAME = 1, ADDRESS, CA, CERTIFICATE, SECRET, CLUSTER_ID, SESSIONS, RATE, WORKERS,
	TIMEOUT_FACTOR, REAL_NAME, REAL_ADDRESS, EPOCH, OTHERS };

/* worker is -1 on a channel from the real node. */
struct channel { int fd, worker; gnutls_session_t tls; struct mk_buf in; };

static struct {
	const char *real_name, *real_address;
	const struct mk_env_ops *socket_ops;
	bool is_real_ready;
	struct mk_sockets *sockets;
	struct mk_mesh *mesh;
	struct mk_dialer *dialer;
	struct mk_share *share;
	struct mk_homes *homes;
	int peers;
	struct channel channel[CHANNELS_MAX];
	int channels;
	struct mk_dice newest, oldest; /* the same sequence of accounts, SESSIONS apart */
	struct { unsigned long logins, requests, frames; mk_usec slowest; } counts;
} self;

static volatile sig_atomic_t wants_counts;

static void print_event(const char *what) { printf("%s %.3f\n", what, (double)mk_now_usec() / SECOND); }

/* ---- events of the mesh --------------------------------------------------------- */

static int peer_of(void *, const char *)
{
	return REAL;
}

/* The real node announces the other simulated peers. An empty address makes dialling them fail. */
static struct mk_pipe *dial_real_only(struct mk_env *e, const char *address, void *link)
{
	return self.socket_ops->dial(e, mk_streq(address, self.real_address) ? address : "", link);
}

static void on_changed(void *, const struct mk_member *m, enum mk_member_state was)
{
	if (m->state == MK_MEMBER_SUSPECT)
		print_event("suspect");
	mk_share_changed(self.share, m);
	mk_homes_changed(self.homes, REAL, m);
	if (!mk_member_is_visible(m)) {
		self.is_real_ready = false;
		mk_dialer_down(self.dialer, REAL);
	} else if (was > MK_MEMBER_SUSPECT) {
		mk_dialer_up(self.dialer, REAL, m->name);
	}
}

static void on_linked(void *, const char *name, uint64_t epoch)
{
	mk_share_linked(self.share, name, epoch);
	mk_homes_linked(self.homes, REAL);
}

static void on_unlinked(void *, const char *name)
{
	mk_share_unlinked(self.share, name);
	mk_homes_unlinked(self.homes, REAL);
}

static void on_received(void *, const char *name, const struct mk_control *c)
{
	if (c->type == MK_FRAME_OWNER_RES && c->is_ready && !self.is_real_ready) {
		self.is_real_ready = true;
		print_event("ready");
	}
	mk_share_receive(self.share, name, c);
	mk_homes_receive(self.homes, REAL, c);
}

/* Agrees with the view of the real node, and grants its request (lease/message.c). */
static bool on_lease(void *, const char *name, uint64_t process, struct mk_str message)
{
	struct mk_fields f = mk_fields_of(message);
	struct mk_buf b = { 0 };
	const uint64_t view = mk_field_int(&f, UINT64_MAX);

	mk_field_int(&f, 1);
	const uint64_t request = mk_field_int(&f, UINT64_MAX), length = mk_field_int(&f, UINT64_MAX);

	mk_field_add_int(&b, view);
	mk_field_add_int(&b, true);
	mk_field_add_int(&b, (uint64_t)mk_now_usec());
	mk_field_add_int(&b, length);
	mk_field_add_u64(&b, process);
	mk_field_add_int(&b, request);
	mk_field_add_int(&b, 0);
	mk_field_add_str(&b, MK_STR(""));
	mk_mesh_send_lease(self.mesh, name, (struct mk_str){ b.p, b.n });
	mk_buf_free(&b);
	return true;
}

static void on_refused(void *, const char *address, enum mk_refusal why)
{
	if (why != MK_REFUSED_EPOCH && why != MK_REFUSED_UNPROVEN)
		fprintf(stderr, "%s refuses this peer, for reason %d\n", address, why);
}

static void on_renewed(void *, uint64_t) { }
static void on_writable(void *) { }

static void on_broken(void *, const char *from)
{
	fprintf(stderr, "malformed frame from %s\n", from);
}

/* ---- logins --------------------------------------------------------------------- */

static bool share_send(void *, const char *to, const struct mk_control *c)
{
	return mk_mesh_send(self.mesh, to, c);
}

static bool homes_send(void *arg, int peer, const struct mk_control *c)
{
	return peer != REAL || share_send(arg, self.real_name, c);
}

static void on_answered(void *, void *context, int home)
{
	mk_usec *since = context, took = mk_now_usec() - *since;

	self.counts.requests++;
	self.counts.logins += home == MK_HOME_HERE;
	if (took > self.counts.slowest)
		self.counts.slowest = took;
	mk_free(since);
}

static void on_settle(void *, uint64_t, uint64_t ticket)
{
	mk_homes_settled(self.homes, ticket);
}

static void on_lost(void *, uint64_t account)
{
	mk_homes_release(self.homes, account);
}

static uint64_t next_account(struct mk_dice *d) { return mk_dice_u64(d) >> 8; }

static void log_in_and_out(void)
{
	uint64_t account = next_account(&self.newest);
	bool is_open;

	if (mk_homes_look_for(self.homes, account, &is_open) == REAL) {
		mk_usec *since = mk_alloc(sizeof(*since));

		*since = mk_now_usec();
		mk_homes_acquire(self.homes, account, since);
	} else {
		mk_homes_adopt(self.homes, account);
		self.counts.logins++;
	}
	mk_homes_release(self.homes, next_account(&self.oldest));
}

/* ---- channels ------------------------------------------------------------------- */

static bool on_channel(void *, int, unsigned worker, bool is_ours, struct mk_pipe *pipe)
{
	struct channel c = { .worker = is_ours ? (int)worker : -1 };

	c.fd = mk_sockets_take(pipe, &c.tls);
	if (c.fd < 0)
		return false;
	mk_assert(self.channels < CHANNELS_MAX);
	self.channel[self.channels++] = c;
	return true;
}

static bool send_ack(struct channel *c, uint64_t seq)
{
	struct mk_buf b = { 0 };
	size_t at = mk_frame_begin(&b, &(struct mk_frame){ .type = MK_FRAME_ACK });
	bool is_sent;

	mk_field_add_int(&b, seq);
	mk_field_add_int(&b, seq);
	mk_frame_end(&b, at);
	is_sent = gnutls_record_send(c->tls, b.p, b.n) == (ssize_t)b.n;
	mk_buf_free(&b);
	return is_sent;
}

/* Returns false when the link has ended. */
static bool serve_channel(struct channel *c)
{
	enum { RECORD = 16384, BODY_MAX = 1 << 30 };
	struct mk_frame f;
	uint64_t seq = 0;
	size_t used = 0;
	ssize_t n;
	int size;

	while ((n = gnutls_record_recv(c->tls, mk_buf_need(&c->in, RECORD), RECORD)) > 0)
		c->in.n += (size_t)n;
	while ((size = mk_frame_read(c->in.p + used, c->in.n - used, BODY_MAX, &f)) > 0) {
		used += (size_t)size;
		seq = f.seq;
		self.counts.frames++;
	}
	memmove(c->in.p, c->in.p + used, c->in.n - used);
	c->in.n -= used;
	return (n == GNUTLS_E_AGAIN || n == GNUTLS_E_INTERRUPTED) && (seq == 0 || send_ack(c, seq));
}

static void serve_channels(void)
{
	struct pollfd fds[CHANNELS_MAX];

	for (int k = 0; k < self.channels; k++)
		fds[k] = (struct pollfd){ .fd = self.channel[k].fd, .events = POLLIN };
	poll(fds, (nfds_t)self.channels, 0);
	for (int k = self.channels; k-- > 0;) {
		struct channel *c = &self.channel[k];

		if (fds[k].revents == 0 || serve_channel(c))
			continue;
		if (c->worker >= 0)
			mk_dialer_lost(self.dialer, REAL, (unsigned)c->worker);
		gnutls_deinit(c->tls);
		close(c->fd);
		mk_buf_free(&c->in);
		*c = self.channel[--self.channels];
	}
}

/* ---- start, and the loop -------------------------------------------------------- */

static void load_sessions(char **argv)
{
	struct mk_share_conf share = { .directory = mk_directory_new(), .log_size = LOG_SIZE,
		.send = share_send };
	struct mk_homes_conf homes = { .env = mk_sockets_env(self.sockets, MK_PEER_MESH),
		.directory = share.directory, .name = argv[NAME], .clock = (uint32_t)(mk_wall_ms() / 1000),
		.send = homes_send, .answered = on_answered, .settle = on_settle, .lost = on_lost };

	homes.share = self.share = mk_share_new(&share);
	self.homes = mk_homes_new(&homes);
	mk_random(&self.newest, sizeof(self.newest));
	self.oldest = self.newest;
	for (long k = strtol(argv[SESSIONS], NULL, 10); k > 0; k--)
		mk_homes_adopt(self.homes, next_account(&self.newest));
	/* Become ready while alone: later it would wait for the entries of the other simulated peers. */
	while (!mk_homes_is_ready(self.homes)) {
		poll(NULL, 0, 10);
		mk_homes_flush(self.homes, mk_sockets_now(self.sockets));
	}
}

/* Counts the other simulated peers as default owners, so that the real node gets only its share. */
static void assume_others(int argc, char **argv)
{
	static const struct mk_control ready = { .type = MK_FRAME_OWNER_RES, .is_ready = true };

	self.peers = 1;
	for (int k = OTHERS; k < argc; k++, self.peers++) {
		struct mk_member m = { .state = MK_MEMBER_ALIVE };

		mk_assert(self.peers < MK_NODES_MAX);
		snprintf(m.name, sizeof(m.name), "%s", argv[k]);
		mk_homes_changed(self.homes, self.peers, &m);
		mk_homes_linked(self.homes, self.peers);
		mk_homes_receive(self.homes, self.peers, &ready);
	}
}

static int join(char **argv)
{
	static struct mk_env_ops ops;
	static struct mk_mesh_conf mesh = { .changed = on_changed, .refused = on_refused,
		.renewed = on_renewed, .linked = on_linked, .unlinked = on_unlinked, .received = on_received,
		.writable = on_writable, .broken = on_broken, .lease_received = on_lease };
	const gnutls_datum_t hex = { (uint8_t *)argv[CLUSTER_ID], (unsigned)strlen(argv[CLUSTER_ID]) };

	mesh.env = mk_sockets_env(self.sockets, MK_PEER_MESH);
	mesh.epoch = strtoull(argv[EPOCH], NULL, 10);
	mesh.name = argv[NAME];
	mesh.address = argv[ADDRESS];
	mesh.seeds = &self.real_address;
	mesh.seeds_n = 1;
	self.socket_ops = mesh.env->ops;
	ops = *mesh.env->ops;
	ops.dial = dial_real_only;
	mesh.env->ops = &ops;
	if (gnutls_hex_decode(&hex, mesh.cluster, &(size_t){ MK_CLUSTER_ID }) < 0 ||
	    mk_mesh_new(&mesh, &self.mesh) < 0)
		return -MK_EINVAL;
	/* A stall of this crowded machine must not remove a node; "suspect" reports it instead. */
	mk_mesh_set_extra_time(self.mesh, 120 * SECOND);
	self.dialer = mk_dialer_new(&(struct mk_dialer_conf){
		.env = mk_sockets_env(self.sockets, MK_PEER_CHANNEL), .mesh = self.mesh,
		.workers = (unsigned)strtoul(argv[WORKERS], NULL, 10),
		.cluster = mesh.cluster, .open = on_channel, .peer_of = peer_of, .broken = on_broken });
	return 0;
}

static void print_counts(void)
{
	printf("counts %lu %lu %.1f %lu\n", self.counts.logins, self.counts.requests,
		(double)self.counts.slowest / 1000, self.counts.frames);
	memset(&self.counts, 0, sizeof(self.counts));
	wants_counts = false;
}

static _Noreturn void run(double rate)
{
	mk_usec began = mk_now_usec(), next_batch = 0;

	for (int64_t logins = 0;;) {
		mk_usec now = mk_sockets_now(self.sockets), age = mk_now_usec() - began;

		for (; (double)logins < rate * (double)age / SECOND; logins++)
			log_in_and_out();
		mk_homes_flush(self.homes, now);
		if (now >= next_batch) {
			mk_share_flush(self.share, now);
			serve_channels();
			next_batch = now + (mk_usec)self.peers * BATCH;
		}
		if (wants_counts)
			print_counts();
		mk_sockets_turn(self.sockets, next_batch);
	}
}

static void on_signal(int number) { wants_counts = number != 0; }

int main(int argc, char **argv)
{
	struct mk_peer_auth *auth = NULL;
	struct mk_diag d = { 0 };

	if (argc < OTHERS) {
		fprintf(stderr, "test/bench/capacity starts this program; see cluster/node/peer_bench.c\n");
		return 2;
	}
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	sigaction(SIGUSR1, &(struct sigaction){ .sa_handler = on_signal, .sa_flags = SA_RESTART }, NULL);
	setvbuf(stdout, NULL, _IOLBF, 0);
	self.real_name = argv[REAL_NAME];
	self.real_address = argv[REAL_ADDRESS];
	if (mk_peer_auth_new(&(struct mk_peer_auth_conf){ .name = argv[NAME], .ca = argv[CA],
			.certificate = argv[CERTIFICATE], .secret = argv[SECRET] }, &d, &auth) < 0 ||
	    mk_sockets_new(auth, mk_pool_new("names", 1, NULL, NULL, NULL), &self.sockets) < 0) {
		fprintf(stderr, "the certificate, the secret or libevent can't be used\n");
		return 1;
	}
	mk_sockets_set_timeout_factor(self.sockets, strtol(argv[TIMEOUT_FACTOR], NULL, 10));
	load_sessions(argv);
	assume_others(argc, argv);
	if (join(argv) < 0) {
		fprintf(stderr, "the cluster id is invalid, or %s is in use\n", argv[ADDRESS]);
		return 1;
	}
	print_event("loaded");
	run(strtod(argv[RATE], NULL));
}
