/*
 * node/sockets_test.c - two nodes on this machine, over real connections
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>
#include "base/buf.h"
#include "base/file.h"
#include "cluster/link/mesh.h"
#include "cluster/node/ca.h"
#include "cluster/node/inner.h"
#include "cluster/node/dialer.h"
#include "cluster/node/sockets.h"
#include "conf/node.h"
#include "base/ban.h"

#define DEADLINE 20000000              /* us until an expected event counts as missing */
#define WORKERS  6                     /* more than the dialer dials at once */

struct one {
	char address[32], dir[96];
	int port;
	struct mk_peer_auth *auth;
	struct mk_pool *names;
	struct mk_sockets *sockets;
	struct mk_mesh *mesh;
	struct mk_dialer *dialer;
	struct { int fd; gnutls_session_t tls; } outgoing[WORKERS], incoming[WORKERS]; /* channels, by worker */
	int broken, refused, received;
};

static char root[] = "/tmp/cluster-sockets-XXXXXX";
static struct one a, b;

/* ---- files ------------------------------------------------------------------------- */

static int remove_one(const char *path, const struct stat *, int, struct FTW *)
{
	return remove(path);
}

/* Each CA is made at its first use. */
static struct { const char *name; struct mk_ca_pair pair; } cas[4];

static const struct mk_ca_pair *ca_named(const char *name)
{
	size_t k = 0;

	while (cas[k].name != NULL && strcmp(cas[k].name, name) != 0)
		assert_true(++k < sizeof cas / sizeof *cas);
	if (cas[k].name == NULL) {
		cas[k].name = name;
		assert_int_equal(mk_ca_pair_issue(&cas[k].pair, name, &cas[k].pair), 0);
	}
	return &cas[k].pair;
}

static void give(struct one *x, const char *name, const char *ca)
{
	struct mk_ca_pair own = { 0 };
	struct mk_diag d = { 0 };

	snprintf(x->dir, sizeof(x->dir), "%s/%s-of-%s", root, name, ca);
	mkdir(x->dir, 0700);
	assert_int_equal(mk_ca_pair_issue(&own, name, ca_named(ca)), 0);
	assert_int_equal(mk_ca_pair_write(x->dir, MK_NODE_CA, ca_named(ca), false, &d), 0);
	assert_int_equal(mk_ca_pair_write(x->dir, MK_NODE_OWN, &own, true, &d), 0);
	mk_ca_pair_free(&own);
	mk_diag_fini(&d);
}

static struct mk_peer_auth *auth_of(const char *dir, const char *name, const char *secret, const char *before)
{
	char *ca = mk_node_path(dir, MK_NODE_CA), *own = mk_node_path(dir, MK_NODE_OWN);
	const struct mk_peer_auth_conf conf = { .name = name, .ca = ca, .certificate = own, .secret = secret,
		.secret_before = before };
	struct mk_peer_auth *p = NULL;
	struct mk_diag d = { 0 };

	mk_peer_auth_new(&conf, &d, &p);
	mk_diag_fini(&d);
	mk_free(own);
	mk_free(ca);
	return p;
}

/* ---- nodes ------------------------------------------------------------------------- */

static void on_changed(void *arg, const struct mk_member *m, enum mk_member_state)
{
	struct one *x = arg;

	if (x->dialer != NULL && m->state == MK_MEMBER_ALIVE)
		mk_dialer_up(x->dialer, 0, m->name);
}
static void on_refused(void *arg, const char *, enum mk_refusal)
{
	((struct one *)arg)->refused++;
}
static void on_renewed(void *, uint64_t) { }
static void on_linked(void *, const char *, uint64_t) { }
static void on_unlinked(void *, const char *) { }
static void on_received(void *arg, const char *, const struct mk_control *)
{
	((struct one *)arg)->received++;
}
static void on_writable(void *) { }
static void on_broken(void *arg, const char *)
{
	((struct one *)arg)->broken++;
}

static void open_sockets(struct one *x)
{
	x->names = mk_pool_new("names", 1, NULL, NULL, NULL);
	assert_int_equal(mk_sockets_new(x->auth, x->names, &x->sockets), 0);
}

static void start(struct one *x, const char *name, struct mk_peer_auth *auth, const char *seed)
{
	struct mk_mesh_conf c = { .name = name, .epoch = 1, .arg = x, .changed = on_changed,
		.refused = on_refused, .renewed = on_renewed, .linked = on_linked, .unlinked = on_unlinked,
		.received = on_received, .writable = on_writable, .broken = on_broken, .seeds = &seed,
		.seeds_n = seed != NULL };
	uint32_t chance;

	assert_non_null(auth);
	x->auth = auth;
	open_sockets(x);
	c.env = mk_sockets_env(x->sockets, MK_PEER_MESH);
	c.address = x->address;
	do {
		mk_random(&chance, sizeof(chance));
		x->port = 33000 + (int)(chance % 25000);
		snprintf(x->address, sizeof(x->address), "127.0.0.1:%d", x->port);
	} while (mk_mesh_new(&c, &x->mesh) == -MK_ECONFLICT);
	assert_non_null(x->mesh);
}

static void stop_node(struct one *x)
{
	mk_dialer_free(&x->dialer);
	mk_mesh_free(&x->mesh);
	if (x->sockets != NULL) {
		mk_pool_free(&x->names);       /* a lookup may still be posting its result */
		mk_sockets_drain(x->sockets);
	}
	mk_sockets_free(&x->sockets);
	mk_peer_auth_free(&x->auth);
	*x = (struct one){ 0 };
}

static void turn(void)
{
	if (a.sockets != NULL)
		mk_sockets_turn(a.sockets, mk_now_usec() + 1000);
	if (b.sockets != NULL)
		mk_sockets_turn(b.sockets, mk_now_usec() + 1000);
}

static bool sees(const struct one *x, const char *name)
{
	const struct mk_member *m = mk_members_find(mk_mesh_members(x->mesh), mk_strz(name));

	return m != NULL && m->state == MK_MEMBER_ALIVE && m->is_linked;
}

static void turn_until_linked(void)
{
	for (mk_usec end = mk_now_usec() + DEADLINE; !sees(&a, "b") || !sees(&b, "a"); turn())
		assert_true(mk_now_usec() < end);
}

/* Runs long enough for several attempts at something that must not succeed. */
static void turn_a_while(void)
{
	for (mk_usec end = mk_now_usec() + 700000; mk_now_usec() < end; )
		turn();
}

static const char secret[] = "0123456789abcdef", other_secret[] = "fedcba9876543210";

/* ---- tests ------------------------------------------------------------------------- */

static void test_nodes_of_one_cluster_find_each_other(void **)
{
	give(&a, "a", "x");
	give(&b, "b", "x");
	start(&a, "a", auth_of(a.dir, "a", secret, NULL), NULL);
	start(&b, "b", auth_of(b.dir, "b", secret, NULL), a.address);
	turn_until_linked();
	/* The LEAVE frame arrives although the connection is closed at once. */
	mk_mesh_leave(b.mesh);
	while (sees(&a, "b"))
		turn();
	assert_int_equal(mk_members_find(mk_mesh_members(a.mesh), MK_STR("b"))->state, MK_MEMBER_LEFT);
	stop_node(&a);
	stop_node(&b);
}

static void test_a_secret_is_changed_one_node_after_the_other(void **)
{
	give(&a, "a", "x");
	give(&b, "b", "x");
	start(&a, "a", auth_of(a.dir, "a", other_secret, secret), NULL);
	start(&b, "b", auth_of(b.dir, "b", secret, NULL), a.address);
	turn_until_linked();
	stop_node(&a);
	stop_node(&b);
}

static int peer_of(void *, const char *)
{
	return 0;
}

static bool on_channel(void *arg, int peer, unsigned worker, bool is_ours, struct mk_pipe *pipe)
{
	struct one *x = arg;
	gnutls_session_t tls;
	int fd = mk_sockets_take(pipe, &tls);

	assert_int_equal(peer, 0);
	assert_true(worker < WORKERS && fd >= 0);
	if (is_ours) {
		x->outgoing[worker].fd = fd;
		x->outgoing[worker].tls = tls;
	} else {
		x->incoming[worker].fd = fd;
		x->incoming[worker].tls = tls;
	}
	return true;
}

static void add_dialer(struct one *x)
{
	static const uint8_t cluster[MK_CLUSTER_ID];
	const struct mk_dialer_conf c = { .env = mk_sockets_env(x->sockets, MK_PEER_CHANNEL), .mesh = x->mesh,
		.cluster = cluster, .workers = WORKERS, .arg = x, .open = on_channel, .peer_of = peer_of };

	x->dialer = mk_dialer_new(&c);
}

static void use_channel(struct one *from, struct one *to, unsigned worker)
{
	char text[16] = "";
	ssize_t n;

	while (from->outgoing[worker].fd == 0 || to->incoming[worker].fd == 0)
		turn();
	assert_int_equal(gnutls_record_send(from->outgoing[worker].tls, "hello", 5), 5);
	while ((n = gnutls_record_recv(to->incoming[worker].tls, text, sizeof(text))) == GNUTLS_E_AGAIN)
		;
	assert_int_equal(n, 5);
	assert_string_equal(text, "hello");
	gnutls_deinit(from->outgoing[worker].tls);
	gnutls_deinit(to->incoming[worker].tls);
	close(from->outgoing[worker].fd);
	close(to->incoming[worker].fd);
	from->outgoing[worker].fd = to->incoming[worker].fd = 0;
}

static void test_each_worker_gets_a_link_of_its_own(void **)
{
	give(&a, "a", "x");
	give(&b, "b", "x");
	start(&a, "a", auth_of(a.dir, "a", secret, NULL), NULL);
	start(&b, "b", auth_of(b.dir, "b", secret, NULL), a.address);
	add_dialer(&a);
	add_dialer(&b);
	for (unsigned worker = 0; worker < WORKERS; worker++) {
		use_channel(&a, &b, worker);
		use_channel(&b, &a, worker);
	}
	/* A link that is reported as lost is dialled again. */
	mk_dialer_lost(a.dialer, 0, 1);
	use_channel(&a, &b, 1);
	stop_node(&a);
	stop_node(&b);
}

static void test_a_seed_may_be_a_name(void **)
{
	char seed[32];

	give(&a, "a", "x");
	give(&b, "b", "x");
	start(&a, "a", auth_of(a.dir, "a", secret, NULL), NULL);
	snprintf(seed, sizeof(seed), "localhost:%d", a.port);
	start(&b, "b", auth_of(b.dir, "b", secret, NULL), seed);
	turn_until_linked();
	stop_node(&a);
	stop_node(&b);
}

/* A fake member that sends a malformed frame. */
static int garbage_sent;                       /* how much of it was sent       */

static void *on_accepted(void *, struct mk_pipe *)
{
	return NULL;
}
static void on_woken(void *) { }
static void on_ready(void *node, void *link)
{
	struct mk_pipe **pipe = link;
	uint8_t nonsense[64];

	mk_random(nonsense, sizeof(nonsense));
	nonsense[3] = 0x7f;                    /* a length that no frame has    */
	if (*pipe != NULL && garbage_sent == 0)
		garbage_sent = mk_env_send(node, *pipe, nonsense, sizeof(nonsense));
}

static void test_a_malformed_frame_closes_the_link(void **)
{
	static const struct mk_env_events events = { on_woken, on_accepted, on_ready };
	struct mk_pipe *pipe = NULL;
	struct mk_env *env;

	give(&a, "a", "x");
	give(&b, "b", "x");
	start(&a, "a", auth_of(a.dir, "a", secret, NULL), NULL);
	b.auth = auth_of(b.dir, "b", secret, NULL);
	open_sockets(&b);
	env = mk_sockets_env(b.sockets, MK_PEER_MESH);
	env->events = &events;
	env->node = env;
	pipe = mk_env_dial(env, a.address, &pipe);
	while (a.broken == 0)
		turn();
	assert_true(garbage_sent > 0);
	assert_int_equal(mk_members_count(mk_mesh_members(a.mesh)), 0);
	stop_node(&a);
	stop_node(&b);
}

static void stay_apart(struct mk_peer_auth *auth, const char *name)
{
	give(&a, "a", "x");
	start(&a, "a", auth_of(a.dir, "a", secret, NULL), NULL);
	start(&b, name, auth, a.address);
	turn_a_while();
	assert_int_equal(mk_members_count(mk_mesh_members(a.mesh)), 0);
	assert_int_equal(mk_members_count(mk_mesh_members(b.mesh)), 0);
}

static void test_another_secret_or_ca_is_refused(void **)
{
	give(&b, "b", "x");
	stay_apart(auth_of(b.dir, "b", other_secret, NULL), "b");
	stop_node(&a);
	stop_node(&b);
	give(&b, "b", "y");
	stay_apart(auth_of(b.dir, "b", secret, NULL), "b");
	stop_node(&a);
	stop_node(&b);
}

static void test_a_node_has_the_name_in_its_certificate(void **)
{
	give(&b, "b", "x");
	assert_null(auth_of(b.dir, "c", secret, NULL));
	/* A node whose certificate has another name. */
	stay_apart(auth_of(b.dir, "b", secret, NULL), "c");
	assert_true(a.broken > 0);
	stop_node(&a);
	stop_node(&b);
}

static int dial(const struct one *x)
{
	struct sockaddr_in to = { .sin_family = AF_INET, .sin_port = htons((uint16_t)x->port),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	assert_true(fd >= 0);
	assert_int_equal(connect(fd, (struct sockaddr *)&to, sizeof(to)), 0);
	return fd;
}

static bool is_hung_up_on(int fd)
{
	char c[64];

	/* An alert may come before the end. */
	for (;;) {
		ssize_t n = recv(fd, c, sizeof(c), MSG_DONTWAIT);
		if (n <= 0)
			return n == 0 || errno != EAGAIN;
	}
}

static void test_unauthenticated_connections_are_limited(void **)
{
	/* The start of a TLS handshake that is too long. */
	const uint8_t much[8000] = { 0x16, 3, 1, 0x3f, 0, 1, 0, 0x3e, 0xfc };
	int fd[17];

	give(&a, "a", "x");
	start(&a, "a", auth_of(a.dir, "a", secret, NULL), NULL);
	for (int k = 0; k < 17; k++)
		fd[k] = dial(&a);
	while (!is_hung_up_on(fd[0]))
		turn();
	assert_false(is_hung_up_on(fd[1]));
	assert_false(is_hung_up_on(fd[16]));
	assert_int_equal(send(fd[1], much, sizeof(much), MSG_NOSIGNAL), sizeof(much));
	while (!is_hung_up_on(fd[1]))
		turn();
	for (int k = 0; k < 17; k++)
		close(fd[k]);
	stop_node(&a);
}

static void test_members_raise_the_limit_of_unauthenticated_connections(void **)
{
	enum { EXPECTED = 10, COUNT = 17 + EXPECTED };
	int fd[COUNT];

	give(&a, "a", "x");
	start(&a, "a", auth_of(a.dir, "a", secret, NULL), NULL);
	mk_sockets_expect(a.sockets, EXPECTED);
	for (int k = 0; k < COUNT; k++)
		fd[k] = dial(&a);
	while (!is_hung_up_on(fd[0]))
		turn();
	assert_false(is_hung_up_on(fd[1]));
	for (int k = 0; k < COUNT; k++)
		close(fd[k]);
	stop_node(&a);
}

/* Otherwise a node that receives a large directory sends no heartbeats for seconds. */
static void test_a_loop_iteration_reads_little_from_one_link(void **)
{
	static const char cells[16000];
	static const struct mk_control c = { .type = MK_FRAME_SNAPSHOT, .cells = { cells, sizeof(cells) } };
	mk_usec end = mk_now_usec() + DEADLINE;

	give(&a, "a", "x");
	give(&b, "b", "x");
	start(&a, "a", auth_of(a.dir, "a", secret, NULL), NULL);
	start(&b, "b", auth_of(b.dir, "b", secret, NULL), a.address);
	while (a.received < 200) {
		int before = a.received;

		for (int k = 0; k < 50 && mk_mesh_send(b.mesh, "a", &c); k++)
			continue;
		turn();
		assert_in_range(a.received - before, 0, 4);
		assert_true(mk_now_usec() < end);
	}
	stop_node(&a);
	stop_node(&b);
}

static void test_a_silent_connection_is_closed(void **)
{
	int fd;

	give(&a, "a", "x");
	start(&a, "a", auth_of(a.dir, "a", secret, NULL), NULL);
	fd = dial(&a);
	while (!is_hung_up_on(fd))
		turn();
	close(fd);
	stop_node(&a);
}

static const char *nobody_between(const char *)
{
	return NULL;
}
static const char *reached;
static bool is_reached(const char *address) { return mk_streq(address, reached); }

static ssize_t receive(gnutls_session_t tls, void *out, size_t n)
{
	ssize_t r;

	while ((r = gnutls_record_recv(tls, out, n)) == GNUTLS_E_AGAIN)
		turn();
	return r;
}

/* True if a relays a connection from another member to b. */
static bool relays_to_b(void)
{
	int fd = dial(&a), r;
	gnutls_session_t tls = mk_peer_auth_session(b.auth, fd, true);
	uint8_t proof[MK_PEER_PROOF];
	bool is_connected;

	assert_int_equal(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
	while ((r = gnutls_handshake(tls)) == GNUTLS_E_AGAIN)
		turn();
	assert_int_equal(r, 0);
	mk_peer_auth_prove(b.auth, tls, MK_PEER_RELAY, true, proof);
	assert_int_equal(gnutls_record_send(tls, proof, sizeof(proof)), sizeof(proof));
	assert_int_equal(receive(tls, proof, sizeof(proof)), sizeof(proof));
	assert_true(gnutls_record_send(tls, b.address, strlen(b.address)) > 0);
	is_connected = receive(tls, proof, 1) == 1;
	gnutls_deinit(tls);
	close(fd);
	return is_connected;
}

static void test_a_node_relays_only_to_reachable_members(void **)
{
	static const struct mk_relay_ops ops = { nobody_between, is_reached };

	give(&a, "a", "x");
	give(&b, "b", "x");
	start(&a, "a", auth_of(a.dir, "a", secret, NULL), NULL);
	start(&b, "b", auth_of(b.dir, "b", secret, NULL), NULL);
	assert_false(relays_to_b());
	mk_sockets_relay(a.sockets, &ops);
	assert_false(relays_to_b());
	reached = b.address;
	assert_true(relays_to_b());
	stop_node(&a);
	stop_node(&b);
}

static int begin(void **)
{
	return mkdtemp(root) != NULL ? 0 : -1;
}

static int finish(void **)
{
	for (size_t k = 0; k < sizeof cas / sizeof *cas; k++)
		mk_ca_pair_free(&cas[k].pair);
	return nftw(root, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_nodes_of_one_cluster_find_each_other),
		cmocka_unit_test(test_a_secret_is_changed_one_node_after_the_other),
		cmocka_unit_test(test_each_worker_gets_a_link_of_its_own),
		cmocka_unit_test(test_a_seed_may_be_a_name),
		cmocka_unit_test(test_a_malformed_frame_closes_the_link),
		cmocka_unit_test(test_another_secret_or_ca_is_refused),
		cmocka_unit_test(test_a_node_has_the_name_in_its_certificate),
		cmocka_unit_test(test_unauthenticated_connections_are_limited),
		cmocka_unit_test(test_members_raise_the_limit_of_unauthenticated_connections),
		cmocka_unit_test(test_a_loop_iteration_reads_little_from_one_link),
		cmocka_unit_test(test_a_silent_connection_is_closed),
		cmocka_unit_test(test_a_node_relays_only_to_reachable_members),
	};

	return cmocka_run_group_tests(tests, begin, finish);
}
