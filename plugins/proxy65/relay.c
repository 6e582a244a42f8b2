/*
 * proxy65/relay.c - pairs the connections that name the same hash, and copies bytes between them
 *
 * A transfer belongs to the worker of its first connection, and the second one moves there. The table of
 * transfers is shared by all workers. Its lock is not taken while bytes are relayed within a node.
 * If the second connection has reached another node, bridge.c takes its place.
 */
#include "transfer.h"

#include <meerkat/descriptors.h>
#include <pthread.h>

/* A link holds at most one read of its peer, or a few from another node, so this limit is never reached. */
enum { OUTPUT_BYTES = 1 << 20 };

struct table {
	pthread_mutex_t lock;
	struct mk_map by_hash;
	struct mk_map by_requester;    /* the active ones                       */
};

static struct table *table_lock(const struct mk_inst *i)
{
	struct table *all = mk_inst_data(i);

	pthread_mutex_lock(&all->lock);
	return all;
}

static void table_unlock(struct table *all) { pthread_mutex_unlock(&all->lock); }

static struct transfer *table_find(const struct table *all, const char *hash)
{
	const struct mk_str key = { hash, SOCKS5_HASH };

	return MK_MAP_GET(&all->by_hash, key, struct transfer, item);
}

void transfer_post(struct mk_inst *i, const char hash[SOCKS5_HASH], void (*fn)(struct mk_inst *i, void *data),
	void *data)
{
	struct table *all = table_lock(i);
	const struct transfer *t = table_find(all, hash);
	unsigned worker = t != NULL ? t->worker : mk_worker_here();

	table_unlock(all);
	mk_worker_ask(i, worker, fn, data);
}

struct transfer *transfer_find(struct mk_inst *i, const char hash[SOCKS5_HASH])
{
	struct table *all = table_lock(i);
	struct transfer *t = table_find(all, hash);

	if (t != NULL && t->worker != mk_worker_here())
		t = NULL;
	table_unlock(all);
	return t;
}

static bool has_requester(const struct mk_map_node *n, const void *jid, size_t)
{
	return mk_jid_bare_eq(MK_CONTAINER(n, struct transfer, requester_node)->requester, jid);
}

/* ---- closing ----------------------------------------------------------------------------- */

static void conn_free(struct conn *c)
{
	if (c == NULL)
		return;
	mk_timer_stop(&c->deadline);
	if (c->link != NULL)
		mk_link_close(c->link);
	mk_free(c);
}

void transfer_end(struct mk_inst *i, struct transfer *t, const char *reason)
{
	struct table *all = table_lock(i);

	mk_map_remove(&all->by_hash, &t->item.node);
	if (t->requester != NULL)
		mk_map_remove(&all->by_requester, &t->requester_node);
	table_unlock(all);
	if (t->requester != NULL)
		mk_metric_add(i, M_ACTIVE, -1);
	if (t->requester != NULL && reason != NULL) {
		mk_metric_add(i, M_ABORTED, 1);
		mk_log(i, MK_INFO, "transfer aborted", "user=%s bytes=%llu reason=%s",
			mk_jid_full(t->requester), (unsigned long long)t->bytes, reason);
	}
	if (t->bridge != NULL)
		bridge_close(i, t);
	mk_timer_stop(&t->idle);
	conn_free(t->conn[0]);
	conn_free(t->conn[1]);
	mk_jid_unref(&t->requester);
	mk_jid_unref(&t->local_target);
	mk_free(t);
}

static void conn_end(struct mk_inst *i, struct conn *c, const char *reason)
{
	if (c->transfer != NULL)
		transfer_end(i, c->transfer, reason);
	else
		conn_free(c);
}

/* A link is paused while its peer has output, so nothing is left to write when its end is read. */
static void on_closed(struct mk_link *l, enum mk_link_end why)
{
	static const char *const reasons[] = { [MK_LINK_ERROR] = "a connection failed",
		[MK_LINK_SLOW] = "limits.write_timeout", [MK_LINK_STOPPED] = "the proxy stops" };
	struct conn *c = mk_link_data(l);

	c->link = NULL;
	conn_end(mk_link_inst(l), c, reasons[why]);
}

static void on_deadline(struct mk_inst *i, void *data)
{
	struct conn *c = data;

	c->deadline = NULL;
	conn_end(i, c, "activation_timeout");
}

static void start_deadline(struct mk_inst *i, struct conn *c)
{
	const struct proxy_conf *conf = mk_inst_conf(i);

	c->deadline = mk_timer_start(i, conf->activation_timeout, on_deadline, c);
}

static void check_progress(struct mk_inst *i, void *data)
{
	const struct proxy_conf *conf = mk_inst_conf(i);
	struct transfer *t = data;
	uint64_t taken = mk_link_taken(t->conn[0]->link) +
		(t->bridge != NULL ? bridge_progress(t) : mk_link_taken(t->conn[1]->link));

	t->idle = NULL;
	if (taken == t->taken) {
		transfer_end(i, t, "idle_timeout");
		return;
	}
	t->taken = taken;
	t->idle = mk_timer_start(i, conf->idle_timeout, check_progress, t);
}

static bool is_revoked(const struct mk_inst *i, const struct transfer *t, const void *change)
{
	const struct mk_rights_change *c = change;
	bool ends_sessions = c->reason == MK_CHANGE_REMOVED || c->reason == MK_CHANGE_SUSPENDED ||
		c->reason == MK_CHANGE_RESET;

	if (mk_rights_affects(c, t->requester) && (ends_sessions || !service_allows(i, t->requester)))
		return true;
	return t->local_target != NULL && mk_rights_affects(c, t->local_target) &&
		(ends_sessions || !mk_account_is_active(t->local_target));
}

void transfers_end_if(struct mk_inst *i, const char *reason,
	bool (*is)(const struct mk_inst *i, const struct transfer *t, const void *arg), const void *arg)
{
	struct table *all = table_lock(i);
	struct transfer *found = NULL;

	MK_MAP_EACH(n, &all->by_requester) {
		struct transfer *t = MK_CONTAINER(n, struct transfer, requester_node);

		if (t->worker == mk_worker_here() && is(i, t, arg)) {
			t->next_to_end = found;
			found = t;
		}
	}
	table_unlock(all);
	while (found != NULL) {
		struct transfer *t = found;

		found = t->next_to_end;
		transfer_end(i, t, reason);
	}
}

static void on_rights_changed(struct mk_inst *i, const struct mk_rights_change *c)
{
	transfers_end_if(i, "an account has lost its rights", is_revoked, c);
}

/* ---- handshake --------------------------------------------------------------------------- */

static void send_reply(struct conn *c, struct mk_str reply)
{
	if (reply.n != 0)
		mk_link_send(c->link, reply.p, reply.n);
}

/* The reply waits until the connection has joined, so that an activation can't overtake it. */
static void join(struct mk_link *l)
{
	struct mk_inst *i = mk_link_inst(l);
	struct conn *c = mk_link_data(l);
	struct table *all = table_lock(i);
	struct transfer *t = table_find(all, c->socks.hash);
	unsigned worker;
	bool has_room;

	if (t == NULL) {
		t = mk_alloc(sizeof *t);
		t->worker = mk_worker_here();
		memcpy(t->hash, c->socks.hash, SOCKS5_HASH);
		mk_map_add(&all->by_hash, &t->item, (struct mk_str){ t->hash, SOCKS5_HASH });
	}
	worker = t->worker;
	table_unlock(all);
	mk_timer_stop(&c->deadline);
	if (worker != mk_worker_here()) {
		if (!mk_link_go(l, worker, join))
			conn_free(c);
		return;
	}
	has_room = t->conn[1] == NULL && t->bridge == NULL;
	send_reply(c, socks5_reply(&c->socks, has_room));
	if (!has_room) {
		conn_free(c);
		return;
	}
	t->conn[t->conn[0] != NULL] = c;
	c->transfer = t;
	start_deadline(i, c);
}

static void read_handshake(struct conn *c, const char *p, size_t n)
{
	for (size_t k = 0; k < n && c->socks.state < SOCKS5_DONE; k++)
		send_reply(c, socks5_feed(&c->socks, (uint8_t)p[k]));
	if (c->socks.state == SOCKS5_FAILED)
		conn_free(c);
	else if (c->socks.state == SOCKS5_DONE)
		join(c->link);
}

/* ---- relaying ---------------------------------------------------------------------------- */

static bool is_active(const struct conn *c) { return c->transfer != NULL && c->transfer->requester != NULL; }

static struct mk_link *other_link(const struct conn *c)
{
	return c->transfer->conn[c->transfer->conn[0] == c]->link;
}

bool transfer_count(struct mk_inst *i, struct transfer *t, size_t n)
{
	const struct proxy_conf *conf = mk_inst_conf(i);

	if (conf->max_size != 0 && t->bytes + n > (uint64_t)conf->max_size) {
		transfer_end(i, t, "max_size");
		return false;
	}
	t->bytes += n;
	return true;
}

static void relay(struct mk_inst *i, struct conn *c, const char *p, size_t n)
{
	if (!transfer_count(i, c->transfer, n))
		return;
	mk_metric_add(i, M_BYTES, (int64_t)n);
	if (c->transfer->bridge != NULL) {
		bridge_send(i, c->transfer, p, n);
		return;
	}
	mk_link_send(other_link(c), p, n);
	if (mk_link_unsent(other_link(c)) != 0)
		mk_link_pause(c->link);
}

/* Bytes between the handshake and the activation are ignored, as XEP-0065 asks. */
static void on_data(struct mk_link *l, const char *p, size_t n)
{
	struct conn *c = mk_link_data(l);

	if (is_active(c))
		relay(mk_link_inst(l), c, p, n);
	else if (c->transfer == NULL)
		read_handshake(c, p, n);
}

static void on_drained(struct mk_link *l)
{
	const struct conn *c = mk_link_data(l);

	if (is_active(c) && c->transfer->bridge != NULL)
		bridge_drained(mk_link_inst(l), c->transfer);
	else if (is_active(c))
		mk_link_resume(other_link(c));
}

void relay_accept(struct mk_inst *i, struct mk_link *l)
{
	static const struct mk_link_ops ops = { .size = sizeof ops, .data = on_data, .closed = on_closed,
		.drained = on_drained };
	struct conn *c = mk_alloc(sizeof *c);

	c->link = l;
	mk_link_give(l, i, &ops, c);
	start_deadline(i, c);
}

/* ---- activation -------------------------------------------------------------------------- */

struct activation {
	char hash[SOCKS5_HASH];
	struct mk_jid *requester, *target;     /* refs                          */
	int other_node;
	struct mk_cluster_question *question;
};

/* Under the lock: counts t as a transfer of the requester, or returns the error of relay_activate. */
static int admit(struct table *all, const struct proxy_conf *conf, struct transfer *t,
	const struct activation *a)
{
	const struct mk_jid *requester = a->requester;
	uint64_t hash = mk_jid_hash(requester);
	int64_t count = 0;

	if (t == NULL || t->worker != mk_worker_here())
		return -MK_ENOENT;
	if (t->requester != NULL)
		return -MK_EEXIST;
	if ((t->conn[1] != NULL) == (a->other_node != MK_CLUSTER_NONE))
		return -MK_EAGAIN;
	for (const struct mk_map_node *n = mk_map_find(&all->by_requester, hash, requester, 0); n != NULL;
	     n = mk_map_find_next(&all->by_requester, n, requester, 0))
		count++;
	if (count >= conf->max_transfers || all->by_requester.count >= conf->max_total)
		return -MK_ELIMIT;
	t->requester = mk_jid_to_bare(requester);
	mk_map_insert(&all->by_requester, &t->requester_node, hash);
	return 0;
}

static int activate(struct mk_inst *i, const struct activation *a)
{
	const struct proxy_conf *conf = mk_inst_conf(i);
	bool is_local = mk_domain_type(a->target) != NULL;
	struct transfer *t;
	struct table *all;
	int r;

	if (!service_allows(i, a->requester))
		return -MK_EPERM;
	all = table_lock(i);
	t = table_find(all, a->hash);
	r = admit(all, conf, t, a);
	table_unlock(all);
	if (r < 0)
		return r;
	t->local_target = is_local ? mk_jid_to_bare(a->target) : NULL;
	if (a->other_node != MK_CLUSTER_NONE)
		bridge_open(t, a->other_node);
	for (int k = 0; k < 2 && t->conn[k] != NULL; k++) {
		mk_timer_stop(&t->conn[k]->deadline);
		mk_link_authenticated(t->conn[k]->link);
		mk_link_set_consumer(t->conn[k]->link, a->requester);
		mk_link_set_limits(t->conn[k]->link, OUTPUT_BYTES);
		t->taken += mk_link_sent(t->conn[k]->link);
	}
	t->idle = mk_timer_start(i, conf->idle_timeout, check_progress, t);
	mk_metric_add(i, M_TRANSFERS, 1);
	mk_metric_add(i, M_ACTIVE, 1);
	return 0;
}

static void on_activation(struct mk_inst *i, void *data)
{
	struct activation *a = data;

	mk_cluster_answer(&a->question, activate(i, a), MK_STR_NONE);
	mk_jid_unref(&a->requester);
	mk_jid_unref(&a->target);
	mk_free(a);
}

void relay_activate(struct mk_inst *i, const char hash[SOCKS5_HASH], const struct mk_jid *requester,
	const struct mk_jid *target, int other_node, struct mk_cluster_question *q)
{
	struct activation *a = mk_alloc(sizeof *a);

	memcpy(a->hash, hash, SOCKS5_HASH);
	a->requester = mk_jid_ref(requester);
	a->target = mk_jid_ref(target);
	a->other_node = other_node;
	a->question = q;
	transfer_post(i, hash, on_activation, a);
}

/* ---- the table --------------------------------------------------------------------------- */

uint32_t relay_connections(struct mk_inst *i)
{
	struct table *all = table_lock(i);
	uint32_t n = 0;

	MK_MAP_EACH(node, &all->by_requester)
		n += MK_CONTAINER(node, struct transfer, requester_node)->conn[1] != NULL ? 2 : 1;
	table_unlock(all);
	return n;
}

int relay_start(struct mk_inst *i)
{
	static const struct mk_rights_watcher watcher = { sizeof watcher, on_rights_changed, NULL };
	struct table *all = mk_alloc(sizeof *all);
	int r;

	pthread_mutex_init(&all->lock, NULL);
	mk_map_init(&all->by_requester, has_requester);
	mk_inst_set_data(i, all);
	r = mk_rights_watch(i, &watcher);
	if (r >= 0)
		r = bridge_start(i);
	if (r < 0)
		relay_stop(i);
	return r;
}

void relay_stop(struct mk_inst *i)
{
	struct table *all = mk_inst_data(i);

	mk_map_fini(&all->by_hash);
	mk_map_fini(&all->by_requester);
	pthread_mutex_destroy(&all->lock);
	mk_free(all);
}
