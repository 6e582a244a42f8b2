/*
 * adapter/heir.c - copies of other nodes' sessions (standby.c), and their failover
 *
 * The control thread takes the accounts in the moment that it hides the node. So no login elsewhere is
 * first. Their workers unpack them, and the sessions wait for their clients.
 *
 * A node says BEGIN to each that it meets: its earlier copies are void, and it has none of the other's.
 */
#include "cluster/adapter/adapter.h"

#include <pthread.h>

#include "base/metric.h"
#include "cluster/wire/control.h"
#include "cluster/wire/field.h"
#include "route/nodes.h"
#include "session/session.h"
#include "base/ban.h"

/* Messages of the core to itself. Both begin with the number of the meeting. */
#define BEGIN "standby-begin"
#define COPY  "standby-copy"           /* then the account; without it: there is no copy */
enum { VERSION = 1 };

#define GATHER 500                     /* ms for what the lost node had not delivered to come */
#define PLACES 65536

struct account {
	struct mk_map_node node;       /* its hash is the fingerprint           */
	struct mk_msg msg;
	struct mk_adapter_later later;
	struct mk_wtimer timer;
	struct mk_jid *who;
	struct mk_entity *entity;      /* held, while it is gathered for        */
	size_t n;
	char bytes[];
};
static struct shelf {
	pthread_mutex_t lock;
	bool is_up;                    /* that node                             */
	uint64_t meeting;              /* as that node counts                   */
	struct mk_map accounts;
} shelves[MK_NODES_MAX];
static _Atomic uint64_t meetings[MK_NODES_MAX];        /* as this one does      */
static _Atomic uint32_t coming[PLACES];                /* taken, and not unpacked yet */
static uint32_t metric;

/* ---- shelves ----------------------------------------------------------------------- */

static bool is_of(const struct mk_map_node *n, const void *who, size_t size)
{
	(void)size;
	return mk_jid_bare_eq(MK_CONTAINER(n, struct account, node)->who, who);
}

static void account_free(struct account *a)
{
	mk_jid_unref(&a->who);
	explicit_bzero(a->bytes, a->n);
	mk_free(a);
}

static struct account *take_out(struct shelf *s, struct mk_map_node *n)
{
	mk_map_remove(&s->accounts, n);
	mk_metric_bump(metric, -1);
	return MK_CONTAINER(n, struct account, node);
}

static bool forget(struct mk_map_node *n, void *shelf)
{
	account_free(take_out(shelf, n));
	return true;
}

/* Locked. False: it is of an earlier meeting. */
static bool is_current(struct shelf *s, uint64_t meeting)
{
	if (meeting > s->meeting) {
		mk_map_each(&s->accounts, forget, s);
		s->meeting = meeting;
	}
	return meeting == s->meeting;
}

static void put(struct shelf *s, const struct mk_jid *who, struct mk_str bytes)
{
	uint64_t account = mk_node_fingerprint(who);
	struct mk_map_node *old = mk_map_find(&s->accounts, account, who, 0);
	struct account *a;

	if (old != NULL)
		forget(old, s);
	if (bytes.n == 0)
		return;
	a = mk_alloc(sizeof *a + bytes.n);
	a->who = mk_jid_to_bare(who);
	a->n = bytes.n;
	memcpy(a->bytes, bytes.p, bytes.n);
	mk_map_insert(&s->accounts, &a->node, account);
	mk_metric_bump(metric, 1);
}

static void on_message(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	bool is_valid = m->node >= 0 && m->bytes.n >= 8;

	(void)i, (void)e;
	if (is_valid) {
		struct shelf *s = &shelves[m->node];
		struct mk_fields b = mk_fields_of(m->bytes);

		pthread_mutex_lock(&s->lock);
		if (is_current(s, mk_field_u64(&b)) && s->is_up && m->about != NULL)
			put(s, m->about, (struct mk_str){ m->bytes.p + 8, m->bytes.n - 8 });
		pthread_mutex_unlock(&s->lock);
	}
	if (is_valid && mk_streq(m->name, BEGIN))
		mk_adapter_standby_renew(m->node);
	if (q != NULL)
		mk_cluster_answer(&q, is_valid ? 0 : -MK_EINVAL, MK_STR_NONE);
}

void mk_adapter_tell_heir(int peer, const struct mk_jid *who, struct mk_str account, int64_t limit_ms,
	void (*done)(struct mk_inst *i, const struct mk_cluster_reply *r, size_t n, void *data), void *data)
{
	struct mk_cluster_msg m = { .size = sizeof m, .version = VERSION, .name = who != NULL ? COPY : BEGIN,
		.node = peer, .about = who };
	struct mk_buf b = { 0 };

	mk_field_add_u64(&b, atomic_load(&meetings[peer]));
	if (account.n != 0)
		mk_buf_add(&b, account.p, account.n);
	m.bytes = (struct mk_str){ b.p, b.n };
	if (done != NULL)
		mk_cluster_ask(NULL, &m, limit_ms, done, data);
	else
		mk_cluster_tell(NULL, &m);
	mk_buf_free(&b);
}

/* ---- a node is lost ---------------------------------------------------------------- */

static void gathering_end(struct mk_adapter_later *l)
{
	struct account *a = MK_CONTAINER(l, struct account, later);
	struct mk_entity *e = a->entity;

	mk_list_remove(&l->node);
	mk_wtimer_stop(&a->timer);
	account_free(a);
	mk_entity_sort(e);
	mk_entity_release(e);
}

static void has_gathered(struct mk_wtimer *t)
{
	gathering_end(&MK_CONTAINER(t, struct account, timer)->later);
}

static void open_account(struct mk_msg *m)
{
	struct account *a = MK_CONTAINER(m, struct account, msg);

	a->entity = mk_entity_get(a->who);
	mk_entity_hold(a->entity);
	mk_adapter_standby_open(a->entity, (struct mk_str){ a->bytes, a->n });
	atomic_fetch_sub(&coming[a->node.hash % PLACES], 1);
	mk_adapter_later(&a->later, gathering_end);
	mk_wtimer_start(&a->timer, GATHER, has_gathered);
}

struct estate { int peer; bool is_on_purpose; size_t n; };

static bool inherit(struct mk_map_node *n, void *estate)
{
	struct estate *x = estate;
	struct account *a = take_out(&shelves[x->peer], n);
	bool is_open;

	if (x->is_on_purpose || mk_node_look_for(n->hash, &is_open) != x->peer || !is_open ||
	    mk_node_successor_of(a->who) != MK_NODE_HERE) {
		account_free(a);
		return true;
	}
	x->n++;
	atomic_fetch_add(&coming[n->hash % PLACES], 1);
	mk_node_adopt(n->hash);
	a->msg.fn = open_account;
	mk_worker_post(mk_home_of(a->who), &a->msg);
	return true;
}

void mk_adapter_heir_peer_goes(int peer, bool is_on_purpose)
{
	struct shelf *s = &shelves[peer];
	struct estate x = { peer, is_on_purpose, 0 };

	pthread_mutex_lock(&s->lock);
	s->is_up = false;
	s->meeting = 0;
	mk_map_each(&s->accounts, inherit, &x);
	pthread_mutex_unlock(&s->lock);
	if (x.n > 0)
		mk_log(NULL, MK_NOTICE, "sessions of a lost node wait here for their clients",
			"accounts=%zu", x.n);
}

bool mk_adapter_is_coming(uint64_t account) { return atomic_load(&coming[account % PLACES]) != 0; }

void mk_adapter_heir_peer_up(int peer)
{
	pthread_mutex_lock(&shelves[peer].lock);
	shelves[peer].is_up = true;
	pthread_mutex_unlock(&shelves[peer].lock);
	atomic_store(&meetings[peer], mk_node_next_serial());
	mk_adapter_tell_heir(peer, NULL, MK_STR_NONE, 0, NULL, NULL);
	mk_adapter_standby_renew(peer);
}

void mk_adapter_heir_begin(void)
{
	for (int k = 0; k < MK_NODES_MAX; k++) {
		pthread_mutex_init(&shelves[k].lock, NULL);
		mk_map_init(&shelves[k].accounts, is_of);
	}
	metric = mk_metric_id("meerkat_cluster_session_copies",
		"Accounts of other nodes whose sessions have a copy here.", MK_GAUGE, NULL);
	mk_cluster_handle(NULL, BEGIN, VERSION, on_message);
	mk_cluster_handle(NULL, COPY, VERSION, on_message);
}
