/*
 * node/node.c - the control thread, and how workers ask it
 *
 * The thread runs mesh, share, homes and lanes, which are not shared with others. Workers post
 * to it, and it posts to them. They read two things without asking: the homes, which know how
 * to be read, and where a peer's name stands.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <meerkat/log.h>
#include "base/assert.h"
#include "base/file.h"
#include "base/list.h"
#include "base/map.h"
#include "base/metric.h"
#include "base/thread.h"
#include "base/uid.h"
#include "cluster/home/home.h"
#include "cluster/node/inner.h"
#include "cluster/node/state.h"
#include "cluster/node/dialer.h"
#include "cluster/node/id.h"
#include "cluster/node/sockets.h"
#include "store/store.h"
#include "base/ban.h"

#define FLUSH      (100 * INT64_C(1000))       /* what others hear of us, if nothing else happens */
#define GATHER     500                         /* us for each other node: changes go to all of them */
#define GATHER_MIN 8                           /* nodes that hear of each at once  */
#define GOODBYE    (1000 * INT64_C(1000))      /* until all is sent                */
#define REMEMBERED (1u << 16)                  /* changes, for who comes back      */
#define SEEDS_MAX  256
#define SEEDS_BYTES (SEEDS_MAX * (MK_NODE_ADDRESS_MAX + 2))
#define SECRET_BYTES 1024

struct peer {
	char name[MK_NODE_NAME_MAX + 1];       /* "": free                  */
	bool is_up;
};

/* What workers may still look at when the thread has ended. */
struct tables { struct mk_directory *directory; struct mk_share *share; struct mk_homes *homes; };

static struct {
	/* since mk_node_open */
	const struct mk_config_cluster *conf;  /* until it is started; a reload frees it */
	char name[MK_NODE_NAME_MAX + 1], address[MK_NODE_ADDRESS_MAX + 1];
	int64_t patience;
	char *file;                            /* what is kept              */
	uint8_t cluster[MK_CLUSTER_ID];
	uint64_t key[2];                       /* of fingerprints           */
	uint64_t epoch;
	struct mk_node_state kept;
	struct mk_peer_auth *pass;
	/* of an earlier process that this one goes on for */
	int listener;                          /* -1: there is none         */
	int others;
	struct { uint64_t *v; size_t n; } open;
	/* since mk_node_start; the control thread's */
	const struct mk_node_events *events;
	struct mk_pool *pool;                  /* names, and writing files  */
	struct mk_sockets *sockets;
	struct mk_mesh *mesh;
	struct mk_dialer *lanes;
	struct tables tables;
	struct mk_list claims;                 /* that have no answer yet   */
	char trouble[256];
	bool is_leaving;
	int others_up;
	/* others', too */
	pthread_t thread;
	_Atomic bool is_over, is_replaced;
	_Atomic(struct mk_homes *) homes;
	_Atomic uint32_t minor[MK_NODES_MAX];  /* 0: there has been no lane */
	pthread_mutex_t lock;                  /* the two below             */
	struct peer peer[MK_NODES_MAX];        /* written by the control thread */
	bool is_running;                       /* takes what is posted      */
} node = { .lock = PTHREAD_MUTEX_INITIALIZER, .listener = -1 };

bool mk_node_is_running(void)
{
	pthread_mutex_lock(&node.lock);
	bool is_running = node.is_running;
	pthread_mutex_unlock(&node.lock);
	return is_running;
}

/* ---- asking the control thread ----------------------------------------------------- */

/* False: there is none any more. */
static bool post(struct mk_msg *m)
{
	pthread_mutex_lock(&node.lock);
	bool is_running = node.is_running;
	if (is_running)
		mk_sockets_post(node.sockets, m);
	pthread_mutex_unlock(&node.lock);
	return is_running;
}

static void run_done(struct mk_msg *m)
{
	struct mk_ownership_request *c = MK_CONTAINER(m, struct mk_ownership_request, msg);

	c->done(c);
}

static void answer(struct mk_ownership_request *c, int home)
{
	mk_list_remove(&c->node);
	c->home = home;
	c->msg.fn = run_done;
	mk_worker_post(c->worker, &c->msg);
}

static void on_claim(struct mk_msg *m)
{
	struct mk_ownership_request *c = MK_CONTAINER(m, struct mk_ownership_request, msg);

	mk_list_push(&node.claims, &c->node);
	mk_homes_acquire(node.tables.homes, c->account, c);
}

void mk_node_acquire(struct mk_ownership_request *c)
{
	c->worker = mk_self;
	c->node = (struct mk_list){ 0 };
	c->msg.fn = on_claim;
	/* A node that is alone has everything. */
	if (!post(&c->msg))
		answer(c, MK_NODE_HERE);
}

struct order {
	struct mk_msg msg;
	uint64_t account;              /* or a ticket                           */
	int peer;
	unsigned worker;
};

static void give(void (*fn)(struct mk_msg *m), struct order what)
{
	struct order *o = mk_alloc(sizeof(*o));

	*o = what;
	o->msg.fn = fn;
	if (!post(&o->msg))
		mk_free(o);
}

static void on_release(struct mk_msg *m)
{
	struct order *o = MK_CONTAINER(m, struct order, msg);

	mk_homes_release(node.tables.homes, o->account);
	mk_free(o);
}

static void on_settled(struct mk_msg *m)
{
	struct order *o = MK_CONTAINER(m, struct order, msg);

	mk_homes_settled(node.tables.homes, o->account);
	mk_free(o);
}

static void on_lane_lost(struct mk_msg *m)
{
	struct order *o = MK_CONTAINER(m, struct order, msg);

	mk_dialer_lost(node.lanes, o->peer, o->worker);
	mk_free(o);
}

static void leave(void)
{
	if (!node.is_leaving)
		mk_mesh_leave(node.mesh);
	node.is_leaving = true;
}

static void on_leave(struct mk_msg *m)
{
	leave();
	mk_free(MK_CONTAINER(m, struct order, msg));
}

static void on_retire(struct mk_msg *m)
{
	mk_homes_retire(node.tables.homes);
	mk_free(MK_CONTAINER(m, struct order, msg));
}

void mk_node_retire(void) { give(on_retire, (struct order){ 0 }); }
void mk_node_release(uint64_t account) { give(on_release, (struct order){ .account = account }); }
void mk_node_settled(uint64_t ticket) { give(on_settled, (struct order){ .account = ticket }); }
void mk_node_leave(void) { give(on_leave, (struct order){ 0 }); }
void mk_node_channel_lost(int peer, unsigned worker)
{
	give(on_lane_lost, (struct order){ .peer = peer, .worker = worker });
}

/* The number of starts, then milliseconds since the machine's: a process that takes over shares both. */
uint64_t mk_node_next_serial(void)
{
	static uint64_t last;
	uint64_t now = (node.epoch >> 32 << 42) + (uint64_t)mk_now_usec() / 1000;

	return last = now > last ? now : last + 1;
}

uint64_t mk_node_hash(struct mk_str text) { return mk_hash_keyed(node.key, text.p, text.n) >> 8; }
uint64_t mk_node_fingerprint(const struct mk_jid *bare) { return mk_node_hash(mk_jid_bare(bare)); }

int mk_node_look_for(uint64_t account, bool *is_open_out)
{
	const struct mk_homes *h = atomic_load_explicit(&node.homes, memory_order_acquire);

	*is_open_out = false;
	return h != NULL ? mk_homes_look_for(h, account, is_open_out) : MK_NODE_HERE;
}

void mk_node_await(void)
{
	const struct mk_homes *h = atomic_load_explicit(&node.homes, memory_order_acquire);

	for (int k = 0; k < 500 && h != NULL && !mk_homes_is_ready(h); k++)
		poll(NULL, 0, 10);
}

bool mk_node_has(uint64_t account)
{
	const struct mk_homes *h = atomic_load_explicit(&node.homes, memory_order_acquire);

	return h != NULL && mk_homes_has(h, account);
}

int mk_node_home_of(const struct mk_jid *bare)
{
	bool is_open;

	return mk_node_look_for(mk_node_fingerprint(bare), &is_open);
}

bool mk_node_was_at(const struct mk_jid *bare, int peer)
{
	const struct mk_homes *h = atomic_load_explicit(&node.homes, memory_order_acquire);

	return h != NULL && mk_homes_was_at(h, mk_node_fingerprint(bare), peer);
}

int mk_node_successor_of(const struct mk_jid *bare)
{
	const struct mk_homes *h = atomic_load_explicit(&node.homes, memory_order_acquire);

	return h != NULL ? mk_homes_successor(h, mk_node_fingerprint(bare)) : MK_HOME_NONE;
}

/* ---- what is kept ------------------------------------------------------------------ */

struct writing { struct mk_job job; uint64_t number; struct mk_buf text; };

/* One at a time, and none after a later one. */
static void write_kept(struct mk_job *j, void *thread_data)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	static uint64_t latest;
	struct writing *w = MK_CONTAINER(j, struct writing, job);

	(void)thread_data;
	pthread_mutex_lock(&lock);
	if (w->number > latest && mk_file_replace(node.file, w->text.p, w->text.n) < 0)
		mk_log(NULL, MK_WARN, "the addresses of other nodes can't be kept for the next start",
			"file=%s reason=%s", node.file, strerror(errno));
	latest = w->number > latest ? w->number : latest;
	pthread_mutex_unlock(&lock);
	mk_buf_free(&w->text);
	mk_free(w);
}

/* Of all that were here within the hour. Others may be gone for good. */
static void keep(void)
{
	struct writing *w = mk_alloc(sizeof(*w));
	const struct mk_members *members = mk_mesh_members(node.mesh);
	const char *address[MK_NODES_MAX];
	size_t n = 0;

	for (size_t k = 0; k < mk_members_count(members) && n < MK_NODES_MAX; k++) {
		address[n] = mk_mesh_address(node.mesh, mk_members_at(members, k)->name);
		n += address[n] != NULL && *address[n] != '\0';
	}
	mk_node_state_text(&w->text, node.epoch, address, n);
	w->number = mk_node_next_serial();
	w->job.run = write_kept;
	mk_pool_submit(node.pool, &w->job);
}

/* ---- peers ------------------------------------------------------------------------- */

static int peer_of(void *arg, const char *name)
{
	(void)arg;
	for (int k = 0; k < MK_NODES_MAX; k++)
		if (mk_streq(node.peer[k].name, name))
			return k;
	return -1;
}

/* There are as many places as members; those of forgotten ones go to others. */
static int peer_new(const char *name)
{
	int k = peer_of(NULL, "");

	for (int i = 0; k < 0 && i < MK_NODES_MAX; i++)
		if (mk_members_find(mk_mesh_members(node.mesh), mk_strz(node.peer[i].name)) == NULL)
			k = i;
	mk_assert(k >= 0);
	pthread_mutex_lock(&node.lock);
	snprintf(node.peer[k].name, sizeof(node.peer[k].name), "%s", name);
	pthread_mutex_unlock(&node.lock);
	return k;
}

void mk_node_name(int peer, char out[MK_NODE_NAME_MAX + 1])
{
	pthread_mutex_lock(&node.lock);
	snprintf(out, MK_NODE_NAME_MAX + 1, "%s", peer == MK_NODE_HERE ? node.name :
		node.peer[peer].name);
	pthread_mutex_unlock(&node.lock);
}

int mk_node_named(struct mk_str name)
{
	int found = mk_str_eqz(name, node.name) ? MK_NODE_HERE : MK_NODE_NONE;

	pthread_mutex_lock(&node.lock);
	for (int k = 0; k < MK_NODES_MAX && found == MK_NODE_NONE; k++)
		if (mk_str_eqz(name, node.peer[k].name))
			found = k;
	pthread_mutex_unlock(&node.lock);
	return found;
}

static void tell(const struct mk_member *m, bool was_up, bool is_up)
{
	if (is_up && !was_up)
		mk_log(NULL, MK_NOTICE, "a node is there", "node=%s", m->name);
	else if (m->state == MK_MEMBER_LEFT)
		mk_log(NULL, MK_NOTICE, "a node has left", "node=%s", m->name);
	else if (!is_up && was_up)
		mk_log(NULL, MK_WARN, "a node can't be reached", "node=%s", m->name);
}

void mk_node_adopt(uint64_t account) { mk_homes_adopt(node.tables.homes, account); }

static void on_changed(void *arg, const struct mk_member *m, enum mk_member_state was)
{
	int k = peer_of(NULL, m->name);
	bool is_up = mk_member_is_visible(m);

	(void)arg, (void)was;
	if (k < 0)
		k = peer_new(m->name);
	if (node.peer[k].is_up && !is_up && node.events->peer_going_down != NULL)
		node.events->peer_going_down(k, m->state == MK_MEMBER_LEFT);
	mk_share_changed(node.tables.share, m);
	mk_homes_changed(node.tables.homes, k, m);
	tell(m, node.peer[k].is_up, is_up);
	if (is_up == node.peer[k].is_up)
		return;
	node.peer[k].is_up = is_up;
	node.others_up += is_up ? 1 : -1;
	if (is_up) {
		node.trouble[0] = '\0';
		node.events->peer_up(k, m->name, m->epoch);
		mk_dialer_up(node.lanes, k, m->name);
		keep();
	} else {
		mk_dialer_down(node.lanes, k);
		node.events->peer_down(k);
	}
}

/* ---- what the mesh tells ----------------------------------------------------------- */

static void on_refused(void *arg, const char *address, enum mk_refusal why)
{
	static const char *const words[] = {
		[MK_REFUSED_CLUSTER] = "it uses other storage, so it is of another cluster",
		[MK_REFUSED_VERSION] = "its version is too far from this one",
		[MK_REFUSED_NAME] = "another process has the name of this node, and is alive: a copy?",
		[MK_REFUSED_EPOCH] = "it knows a later process of this node",
		[MK_REFUSED_FULL] = "the cluster is full",
	};
	const char *text = (size_t)why < sizeof(words) / sizeof(*words) && words[why] != NULL ? words[why] :
		"it gives a reason that this version does not know";

	(void)arg;
	if (why == MK_REFUSED_NOT || why == MK_REFUSED_SELF)
		return;
	mk_log(NULL, why == MK_REFUSED_EPOCH ? MK_NOTICE : MK_ERROR, "a node refuses this one",
		"address=%s reason=%s", address, text);
	if (why != MK_REFUSED_EPOCH)
		snprintf(node.trouble, sizeof(node.trouble), "%.80s refuses this node: %s", address, text);
}

static void on_renewed(void *arg, uint64_t epoch)
{
	(void)arg;
	node.epoch = epoch;
	keep();
}

static void on_linked(void *arg, const char *name, uint64_t epoch)
{
	(void)arg;
	mk_share_linked(node.tables.share, name, epoch);
	mk_homes_linked(node.tables.homes, peer_of(NULL, name));
}

static void on_unlinked(void *arg, const char *name)
{
	(void)arg;
	mk_share_unlinked(node.tables.share, name);
	mk_homes_unlinked(node.tables.homes, peer_of(NULL, name));
}

static void on_heard(void *arg, const char *name, const struct mk_control *c)
{
	(void)arg;
	mk_share_heard(node.tables.share, name, c);
	mk_homes_heard(node.tables.homes, peer_of(NULL, name), c);
}

/* The end of each turn looks for room. */
static void on_roomy(void *arg) { (void)arg; }

/* from: its address, or its name. */
static void on_broken(void *arg, const char *from)
{
	(void)arg;
	mk_metric_bump(mk_metric_id("meerkat_cluster_broken_total",
		"Links to other nodes that ended because of what came on them.", MK_COUNTER, NULL), 1);
	mk_log(NULL, MK_WARN, "a node sent what no node sends; its link has ended", "from=%s", from);
}

void mk_node_report_malformed(int peer)
{
	char name[MK_NODE_NAME_MAX + 1];

	mk_node_name(peer, name);
	on_broken(NULL, name);
}

static bool share_send(void *arg, const char *to, const struct mk_control *c)
{
	(void)arg;
	return mk_mesh_send(node.mesh, to, c);
}

/* ---- what the homes tell ----------------------------------------------------------- */

static bool homes_send(void *arg, int peer, const struct mk_control *c)
{
	(void)arg;
	return mk_mesh_send(node.mesh, node.peer[peer].name, c);
}

static void on_answered(void *arg, void *ask, int home)
{
	(void)arg;
	answer(ask, home);
}

static void on_settle(void *arg, uint64_t account, uint64_t ticket)
{
	(void)arg;
	node.events->settle(account, ticket);
}

static void on_lost(void *arg, uint64_t account)
{
	(void)arg;
	node.events->lost(account);
}

static void on_moved(void *arg)
{
	(void)arg;
	if (node.events->moved != NULL)
		node.events->moved();
}

static bool is_expected(void *arg, uint64_t account)
{
	(void)arg;
	return node.events->is_expected != NULL && node.events->is_expected(account);
}

/* ---- lanes ------------------------------------------------------------------------- */

static bool on_lane(void *arg, int peer, unsigned worker, bool is_ours, struct mk_pipe *pipe)
{
	gnutls_session_t tls;
	int fd = mk_sockets_take(pipe, &tls);

	(void)arg;
	if (fd < 0)
		return false;
	atomic_store(&node.minor[peer], mk_dialer_minor(node.lanes, peer));
	node.events->channel(peer, worker, is_ours, fd, tls);
	return true;
}

bool mk_node_knows(int peer, uint32_t minor)
{
	uint32_t known = atomic_load_explicit(&node.minor[peer], memory_order_relaxed);

	return known == 0 || known >= minor;
}

/* ---- nodes that don't reach each other ---------------------------------------------- */

static const struct mk_member *member_at(const char *address)
{
	const struct mk_members *members = mk_mesh_members(node.mesh);

	for (size_t k = 0; k < mk_members_count(members); k++) {
		const struct mk_member *m = mk_members_at(members, k);

		if (mk_streq(mk_mesh_address(node.mesh, m->name), address))
			return m;
	}
	return NULL;
}

static const char *between(const char *address)
{
	const struct mk_member *m = member_at(address);

	/* The others are asked about it all the time, and none hears it. */
	if (m != NULL && m->state == MK_MEMBER_UNREACHABLE)
		return NULL;
	m = mk_members_between(mk_mesh_members(node.mesh), mk_strz(m != NULL ? m->name : ""));
	return m != NULL ? mk_mesh_address(node.mesh, m->name) : NULL;
}

static bool reaches(const char *address)
{
	const struct mk_member *m = member_at(address);

	return m != NULL && !mk_members_is_silent(mk_mesh_members(node.mesh), mk_strz(m->name));
}

/* ---- looking at it ----------------------------------------------------------------- */

struct look {
	struct mk_msg msg;
	struct mk_node_view *out;
	pthread_mutex_t lock;
	pthread_cond_t done;
	bool is_done;
};

static void on_look(struct mk_msg *m)
{
	struct look *l = MK_CONTAINER(m, struct look, msg);
	const struct mk_members *members = mk_mesh_members(node.mesh);
	struct mk_node_view *v = l->out;

	v->node = mk_alloc((mk_members_count(members) + 1) * sizeof(*v->node));
	snprintf(v->trouble, sizeof(v->trouble), "%s", node.trouble);
	snprintf(v->node[0].name, sizeof(v->node[0].name), "%s", node.name);
	snprintf(v->node[0].address, sizeof(v->node[0].address), "%s", node.address);
	v->node[0].is_here = v->node[0].is_complete = true;
	v->sessions = mk_directory_count(node.tables.directory);
	for (v->n = 1; v->n <= mk_members_count(members); v->n++) {
		const struct mk_member *x = mk_members_at(members, v->n - 1);
		const char *address = mk_mesh_address(node.mesh, x->name);
		struct mk_node_seen *s = &v->node[v->n];

		memcpy(s->name, x->name, sizeof(s->name));
		snprintf(s->address, sizeof(s->address), "%s", address != NULL ? address : "");
		s->state = x->state;
		s->is_linked = x->is_linked;
		s->since = x->since * node.patience;
		s->is_complete = mk_share_is_complete(node.tables.share, x->name);
	}
	pthread_mutex_lock(&l->lock);
	l->is_done = true;
	pthread_cond_signal(&l->done);
	pthread_mutex_unlock(&l->lock);
}

int mk_node_look(struct mk_node_view *out)
{
	struct look l = { .msg.fn = on_look, .out = out, .lock = PTHREAD_MUTEX_INITIALIZER,
		.done = PTHREAD_COND_INITIALIZER };

	if (!post(&l.msg))
		return -MK_ECLOSED;
	pthread_mutex_lock(&l.lock);
	while (!l.is_done)
		pthread_cond_wait(&l.done, &l.lock);
	pthread_mutex_unlock(&l.lock);
	return 0;
}

void mk_node_name_lost(struct mk_buf *names)
{
	struct mk_node_view v = { 0 };

	if (mk_node_look(&v) < 0)
		return;
	for (size_t k = 1; k < v.n; k++)
		if (v.node[k].state == MK_MEMBER_UNREACHABLE || v.node[k].state == MK_MEMBER_DEAD)
			mk_buf_printf(names, "%s%s", names->n != 0 ? ", " : "", v.node[k].name);
	mk_free(v.node);
}

/* ---- the thread -------------------------------------------------------------------- */

/* Many nodes are told many changes together, as each frame costs both sides more than a change. When the
 * next frames may go. */
static mk_usec share(mk_usec now, mk_usec *told)
{
	mk_usec pause = node.others_up < GATHER_MIN ? 0 : node.others_up * GATHER;

	if (now - *told < pause)
		return *told + pause;
	mk_share_flush(node.tables.share, now);
	*told = now;
	return INT64_MAX;
}

static void *run(void *arg)
{
	mk_usec now, next, told = 0, again;

	(void)arg;
	while (!atomic_load(&node.is_over)) {
		now = mk_sockets_now(node.sockets);
		next = mk_homes_flush(node.tables.homes, now);
		again = share(now, &told);
		next = again < next ? again : next;
		mk_sockets_turn(node.sockets, next < now + FLUSH ? next : now + FLUSH);
	}
	if (!atomic_load(&node.is_replaced))
		leave();
	for (now = mk_now_usec(); mk_sockets_is_sending(node.sockets) && mk_now_usec() - now < GOODBYE; )
		mk_sockets_turn(node.sockets, mk_sockets_now(node.sockets) + FLUSH / node.patience);
	return NULL;
}

static void free_tables(void *p)
{
	struct tables *t = p;

	mk_homes_free(&t->homes);
	mk_share_free(&t->share);
	mk_directory_free(&t->directory);
	mk_free(t);
}

/* ---- opening ----------------------------------------------------------------------- */

static int open_shared(const char *name, struct mk_diag *d)
{
	uint8_t secret[MK_SECRET_LEN];
	struct mk_store *st = mk_store_new();
	int r = mk_node_cluster_id(st, node.cluster);

	if (r == 0)
		r = mk_node_shared_secret(st, mk_account_secret(), secret);
	if (r == 0)
		mk_account_set_secret(secret);
	explicit_bzero(secret, sizeof(secret));
	if (r == 0)
		r = mk_node_id_of(st, name);
	mk_store_free(&st);
	if (r == -MK_ELIMIT)
		mk_diag_add(d, "the cluster has had 1024 nodes; 'meerkatctl cluster forget' gives up a name");
	else if (r < 0)
		mk_diag_add(d, "storage can't tell the number of this node: %s", mk_strerror(-r));
	if (r < 0)
		return r;
	mk_uid_set_node((unsigned)r);
	memcpy(node.key, node.cluster, sizeof(node.key));
	return 0;
}

/* Higher than that of any earlier process: the number of starts, and a part by chance. */
static int open_kept(struct mk_diag *d)
{
	struct mk_buf b = { 0 };
	uint32_t chance;
	int r = mk_node_state_read(node.file, &node.kept, d);

	if (r < 0)
		return r;
	mk_random(&chance, sizeof(chance));
	node.epoch = ((node.kept.epoch >> 32) + 1) << 32 | chance;
	mk_node_state_text(&b, node.epoch, (const char *const *)node.kept.address, node.kept.n);
	if (mk_file_replace(node.file, b.p, b.n) < 0) {
		mk_diag_add(d, "%s: %s", node.file, strerror(errno));
		r = -MK_EIO;
	}
	mk_buf_free(&b);
	return r;
}

/* The first line of a file; NULL after a line in d. */
static char *read_secret(const char *path, struct mk_diag *d)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	char *text = fd >= 0 ? mk_file_text(fd, SECRET_BYTES, &(size_t){ 0 }) : NULL;

	if (text == NULL)
		mk_diag_add(d, "the cluster's secret: %s: %s", path, mk_file_error(errno));
	else
		text[strcspn(text, "\r\n")] = '\0';
	if (fd >= 0)
		close(fd);
	return text;
}

/* What the settings don't name is where `meerkatctl cluster join` puts it. */
static int make_pass(const struct mk_config *c, struct mk_diag *d, struct mk_peer_auth **out)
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

int mk_node_open(const struct mk_config *c, struct mk_diag *d)
{
	int r = make_pass(c, d, &node.pass);

	node.conf = &c->cluster;
	snprintf(node.name, sizeof(node.name), "%s", c->cluster.name);
	snprintf(node.address, sizeof(node.address), "%s", c->cluster.address);
	node.patience = c->cluster.patience;
	node.file = mk_node_path(c->data_dir, MK_NODE_STATE);
	if (r == 0 && mk_node_make_folder(c->data_dir) < 0) {
		mk_diag_add(d, "%s: %s", node.file, strerror(errno));
		r = -MK_EIO;
	}
	if (r == 0)
		r = open_kept(d);
	return r == 0 ? open_shared(c->cluster.name, d) : r;
}

struct renewal { struct mk_msg msg; struct mk_peer_auth *pass; int64_t failover_delay; };

static void on_renewal(struct mk_msg *m)
{
	struct renewal *n = MK_CONTAINER(m, struct renewal, msg);

	mk_mesh_set_extra_time(node.mesh, n->failover_delay * 1000 / node.patience);
	if (mk_peer_auth_replace(&node.pass, &n->pass)) {
		mk_sockets_renew(node.sockets, node.pass);
		mk_log(NULL, MK_NOTICE, "new links to other nodes use another certificate or secret", NULL);
	}
	mk_free(n);
}

int mk_node_renew(const struct mk_config *c, struct mk_diag *d)
{
	struct renewal *n;
	struct mk_peer_auth *pass = NULL;
	int r = make_pass(c, d, &pass);

	if (r < 0)
		return r;
	n = mk_alloc(sizeof(*n));
	n->msg.fn = on_renewal;
	n->pass = pass;
	n->failover_delay = c->cluster.failover_delay;
	if (!post(&n->msg)) {
		mk_peer_auth_free(&pass);
		mk_free(n);
	}
	return 0;
}

/* ---- another process of the same node ------------------------------------------------ */

uint64_t mk_node_lend(char text[MK_NODE_IDENTITY], int *fd_out)
{
	struct mk_node_view v = { 0 };
	int others = 0;

	mk_node_look(&v);
	for (size_t k = 1; k < v.n; k++)
		others += v.node[k].state <= MK_MEMBER_SUSPECT;
	mk_free(v.node);
	snprintf(text, MK_NODE_IDENTITY, "%s %s %d", node.name, node.address, others);
	*fd_out = mk_sockets_listener(node.sockets);
	return node.epoch;
}

void mk_node_inherit(uint64_t epoch, const char *text, int fd)
{
	struct mk_buf own = { 0 };

	mk_buf_printf(&own, "%s %s ", node.name, node.address);
	if (strncmp(text, mk_buf_z(&own), own.n) == 0) {
		node.epoch = epoch;
		node.listener = fd;
		node.others = (int)strtol(text + own.n, NULL, 10);
	} else {
		close(fd);
	}
	mk_buf_free(&own);
}

void mk_node_inherit_account(uint64_t account)
{
	if ((node.open.n & (node.open.n - 1)) == 0)
		node.open.v = mk_realloc(node.open.v, (node.open.n * 2 + 1) * sizeof(*node.open.v));
	node.open.v[node.open.n++] = account;
}

int mk_node_expect(struct mk_str name)
{
	int k = 0;

	if (name.n == 0 || name.n > MK_NODE_NAME_MAX)
		return MK_NODE_NONE;
	pthread_mutex_lock(&node.lock);
	while (k < MK_NODES_MAX && node.peer[k].name[0] != '\0' && !mk_str_eqz(name, node.peer[k].name))
		k++;
	if (k < MK_NODES_MAX)
		memcpy(node.peer[k].name, name.p, name.n);
	pthread_mutex_unlock(&node.lock);
	return k < MK_NODES_MAX ? k : MK_NODE_NONE;
}

static void keep_open(void)
{
	for (size_t k = 0; k < node.open.n; k++)
		mk_homes_adopt(node.tables.homes, node.open.v[k]);
	mk_free(node.open.v);
	node.open.v = NULL;
	node.open.n = 0;
}

/* ---- start and stop ---------------------------------------------------------------- */

/* Lines of the file: an address each; '#' begins a remark. The text that seeds point into: free(). */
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

static int start_mesh(struct mk_diag *d)
{
	const struct mk_config_cluster *c = node.conf;
	struct mk_mesh_conf conf = { .env = mk_sockets_env(node.sockets, MK_PEER_MESH), .name = c->name,
		.address = c->address, .epoch = node.epoch, .changed = on_changed, .refused = on_refused,
		.renewed = on_renewed, .linked = on_linked, .unlinked = on_unlinked, .heard = on_heard,
		.roomy = on_roomy, .broken = on_broken };
	const char *seeds[SEEDS_MAX + MK_NODES_MAX];
	char *text = NULL;
	int r;

	memcpy(conf.cluster, node.cluster, MK_CLUSTER_ID);
	for (size_t k = 0; k < c->seeds.n && conf.seeds_n < SEEDS_MAX; k++)
		seeds[conf.seeds_n++] = c->seeds.v[k];
	if (c->seeds_file != NULL)
		text = read_seeds(c->seeds_file, seeds, &conf.seeds_n);
	for (size_t k = 0; k < node.kept.n; k++)
		seeds[conf.seeds_n++] = node.kept.address[k];
	conf.seeds = seeds;
	r = mk_mesh_new(&conf, &node.mesh);
	free(text);
	if (r == 0)
		mk_mesh_set_extra_time(node.mesh, c->failover_delay * 1000 / node.patience);
	else
		mk_diag_add(d, "cluster.address: this node can't listen at %s: %s", c->address,
			r == -MK_ECONFLICT ? "another program does" :
			r == -MK_ENOENT ? "this machine has no such address" : mk_strerror(-r));
	return r;
}

static void make_tables(void)
{
	struct mk_share_conf share = { .remembered = REMEMBERED, .send = share_send };
	struct mk_homes_conf homes = { .env = mk_sockets_env(node.sockets, MK_PEER_MESH),
		.name = node.name, .clock = (uint32_t)(mk_wall_ms() / 1000),
		.patience = (uint32_t)node.patience, .send = homes_send,
		.answered = on_answered, .settle = on_settle, .lost = on_lost, .moved = on_moved,
		.is_expected = is_expected, .others = node.others };

	share.directory = homes.directory = node.tables.directory = mk_directory_new();
	homes.share = node.tables.share = mk_share_new(&share);
	node.tables.homes = mk_homes_new(&homes);
}

int mk_node_start(const struct mk_node_events *ev, struct mk_diag *d)
{
	static const struct mk_relay_ops relays = { between, reaches };
	struct mk_dialer_conf lanes = { .cluster = node.cluster,
		.workers = ev->channel != NULL ? mk_worker_count : 0, .open = on_lane, .peer_of = peer_of,
		.broken = on_broken };
	int r;

	node.events = ev;
	mk_list_init(&node.claims);
	node.pool = mk_pool_new("cluster", 2, NULL, NULL, NULL);
	r = mk_sockets_new(node.pass, node.pool, &node.sockets);
	if (r < 0) {
		mk_diag_add(d, "the cluster's thread can't be prepared: %s", r == -MK_ENOENT ?
			"the library libevent_core 2.1 is not installed" : mk_strerror(-r));
		return r;
	}
	mk_sockets_slow(node.sockets, node.patience);
	mk_sockets_inherit(node.sockets, node.listener);
	node.listener = -1;
	make_tables();
	keep_open();
	r = start_mesh(d);
	if (r < 0)
		return r;
	mk_sockets_relay(node.sockets, &relays);
	lanes.env = mk_sockets_env(node.sockets, MK_PEER_CHANNEL);
	lanes.mesh = node.mesh;
	node.lanes = mk_dialer_new(&lanes);
	atomic_store(&node.is_over, false);
	if (mk_thread_start(&node.thread, "cluster", run, NULL) < 0) {
		mk_diag_add(d, "the cluster's thread can't be started");
		return -MK_EIO;
	}
	atomic_store_explicit(&node.homes, node.tables.homes, memory_order_release);
	pthread_mutex_lock(&node.lock);
	node.is_running = true;
	pthread_mutex_unlock(&node.lock);
	mk_log(NULL, MK_NOTICE, "this server is a node of a cluster", "node=%s address=%s", node.name,
		node.address);
	return 0;
}

void mk_node_stop(bool is_replaced)
{
	bool was_running = mk_node_is_running();
	struct tables *t;

	atomic_store(&node.is_replaced, is_replaced);
	pthread_mutex_lock(&node.lock);
	node.is_running = false;
	pthread_mutex_unlock(&node.lock);
	atomic_store_explicit(&node.homes, NULL, memory_order_release);
	atomic_store(&node.is_over, true);
	if (was_running)
		pthread_join(node.thread, NULL);
	if (node.pool != NULL)
		mk_pool_free(&node.pool);
	if (was_running) {
		mk_sockets_drain(node.sockets);
		while (!mk_list_empty(&node.claims))
			answer(MK_CONTAINER(mk_list_first(&node.claims), struct mk_ownership_request, node),
				MK_NODE_HERE);
	}
	mk_dialer_free(&node.lanes);
	mk_mesh_free(&node.mesh);
	mk_sockets_free(&node.sockets);
	t = mk_alloc(sizeof(*t));
	*t = node.tables;
	node.tables = (struct tables){ 0 };
	mk_quiesce(free_tables, t);
	mk_node_state_free(&node.kept);
	mk_peer_auth_free(&node.pass);
	mk_free(node.file);
	node.file = NULL;
}
