/*
 * node/peers.c - the table of peers, and the events that mesh, homes and dialer report about them
 *
 * The callbacks run on the control thread.
 */
#include <stdio.h>
#include <meerkat/log.h>
#include "base/metric.h"
#include "cluster/node/crash.h"
#include "cluster/node/local.h"
#include "cluster/node/proof.h"
#include "base/ban.h"

static bool has_had_peer;

static int peer_of(void *, const char *name)
{
	for (int k = 0; k < MK_NODES_MAX; k++)
		if (mk_streq(mk_local.peer[k].name, name))
			return k;
	return -1;
}

static bool is_forgotten(const struct peer *p)
{
	return !p->is_up && mk_members_find(mk_mesh_members(mk_local.mesh), mk_strz(p->name)) == NULL;
}

/* Slots of forgotten members are reused. */
int mk_node_add_peer(const char *name)
{
	int k = peer_of(NULL, name);

	if (k >= 0)
		return k;
	k = peer_of(NULL, "");
	for (int i = 0; k < 0 && i < MK_NODES_MAX; i++)
		if (is_forgotten(&mk_local.peer[i]))
			k = i;
	if (k < 0)
		return MK_NODE_NONE;
	mk_local.peer[k].shown.epoch = 0;
	pthread_mutex_lock(&mk_local.lock);
	snprintf(mk_local.peer[k].name, sizeof(mk_local.peer[k].name), "%s", name);
	pthread_mutex_unlock(&mk_local.lock);
	return k;
}

int mk_node_expect(struct mk_str name)
{
	int k = 0;

	if (name.n == 0 || name.n > MK_NODE_NAME_MAX)
		return MK_NODE_NONE;
	pthread_mutex_lock(&mk_local.lock);
	while (k < MK_NODES_MAX && mk_local.peer[k].name[0] != '\0' &&
		!mk_str_eqz(name, mk_local.peer[k].name))
		k++;
	if (k < MK_NODES_MAX)
		memcpy(mk_local.peer[k].name, name.p, name.n);
	pthread_mutex_unlock(&mk_local.lock);
	return k < MK_NODES_MAX ? k : MK_NODE_NONE;
}

void mk_node_name(int peer, char out[MK_NODE_NAME_MAX + 1])
{
	pthread_mutex_lock(&mk_local.lock);
	snprintf(out, MK_NODE_NAME_MAX + 1, "%s", peer == MK_NODE_HERE ? mk_local.name :
		mk_local.peer[peer].name);
	pthread_mutex_unlock(&mk_local.lock);
}

int mk_node_named(struct mk_str name)
{
	int found = mk_str_eqz(name, mk_local.name) ? MK_NODE_HERE : MK_NODE_NONE;

	pthread_mutex_lock(&mk_local.lock);
	for (int k = 0; k < MK_NODES_MAX && found == MK_NODE_NONE; k++)
		if (mk_str_eqz(name, mk_local.peer[k].name))
			found = k;
	pthread_mutex_unlock(&mk_local.lock);
	return found;
}

void mk_node_adopt(uint64_t account) { mk_homes_adopt(mk_local.tables.homes, account); }

/* ---- events of the mesh --------------------------------------------------------- */

static bool admits(void *arg, const char *name, uint64_t epoch)
{
	int k = peer_of(arg, name);

	return k >= 0 && mk_local.peer[k].is_up && mk_local.peer[k].shown.epoch == epoch;
}

static void on_greeted(void *, const char *name, uint64_t epoch)
{
	int k = mk_node_add_peer(name);

	mk_local.trouble[0] = '\0';
	has_had_peer = true;
	mk_proof_linked(epoch);
	if (admits(NULL, name, epoch) && mk_local.events->probe != NULL)
		mk_local.events->probe(k);
	mk_node_lease_linked(name, epoch);
}

static void on_outdated(void *, struct mk_str name, uint32_t minor) { mk_node_lease_outdated(name, minor); }

static void on_changed(void *, const struct mk_member *m, enum mk_member_state was)
{
	if (mk_member_is_visible(m) && was > MK_MEMBER_SUSPECT)
		mk_node_save_state();
	mk_node_show(mk_node_add_peer(m->name));
}

static bool on_lease(void *, const char *name, uint64_t epoch, struct mk_str message)
{
	return mk_node_lease_receive(name, epoch, message);
}

static void on_refused(void *, const char *address, enum mk_refusal why)
{
	static const char *const reasons[] = {
		[MK_REFUSED_CLUSTER] = "it uses other storage, so it belongs to another cluster",
		[MK_REFUSED_VERSION] = "the two nodes have no protocol version in common",
		[MK_REFUSED_NAME] = "another process has the name of this node, and is alive: a copy?",
		[MK_REFUSED_EPOCH] = "it knows a later process of this node",
		[MK_REFUSED_FULL] = "the cluster is full",
	};
	const char *text = (size_t)why < sizeof(reasons) / sizeof(*reasons) && reasons[why] != NULL ?
		reasons[why] : "it gives a reason that this version does not know";

	if (why == MK_REFUSED_NOT || why == MK_REFUSED_SELF || why == MK_REFUSED_UNPROVEN)
		return;
	/* This node has shared its storage with others, so its own settings are right. */
	if (why == MK_REFUSED_CLUSTER && has_had_peer && mk_local.has_served) {
		mk_log(NULL, MK_WARN, "another node can't join", "address=%s reason=%s", address, text);
		return;
	}
	mk_log(NULL, why == MK_REFUSED_EPOCH ? MK_NOTICE : MK_ERROR, "a node refuses this one",
		"address=%s reason=%s", address, text);
	if (why != MK_REFUSED_EPOCH)
		snprintf(mk_local.trouble, sizeof(mk_local.trouble), "%.80s refuses this node: %s", address,
			text);
}

static void on_renewed(void *, uint64_t epoch)
{
	mk_local.epoch = epoch;
	mk_node_save_state();
	mk_node_lease_renewed(epoch);
}

static void on_linked(void *, const char *name, uint64_t epoch)
{
	mk_share_linked(mk_local.tables.share, name, epoch);
	mk_homes_linked(mk_local.tables.homes, peer_of(NULL, name));
}

static void on_unlinked(void *, const char *name)
{
	mk_share_unlinked(mk_local.tables.share, name);
	mk_homes_unlinked(mk_local.tables.homes, peer_of(NULL, name));
}

static void on_received(void *, const char *name, const struct mk_control *c)
{
	if (c->type == MK_FRAME_CRASH) {
		mk_node_receive_crash(name, c);
		return;
	}
	mk_share_receive(mk_local.tables.share, name, c);
	mk_homes_receive(mk_local.tables.homes, peer_of(NULL, name), c);
}

/* Nothing to do: each loop iteration ends with a flush. */
static void on_writable(void *) { }

/* from is the node's address or name. */
static void on_broken(void *, const char *from)
{
	mk_metric_bump(mk_metric_id("meerkat_cluster_broken_total",
		"Links to other nodes that were closed because of a malformed frame.", MK_COUNTER, NULL), 1);
	mk_log(NULL, MK_WARN, "malformed frame from a cluster node; link closed", "from=%s", from);
}

void mk_node_report_malformed(int peer)
{
	char name[MK_NODE_NAME_MAX + 1];

	mk_node_name(peer, name);
	on_broken(NULL, name);
}

void mk_node_wire_mesh(struct mk_mesh_conf *c)
{
	c->changed = on_changed;
	c->refused = on_refused;
	c->renewed = on_renewed;
	c->linked = on_linked;
	c->unlinked = on_unlinked;
	c->received = on_received;
	c->writable = on_writable;
	c->broken = on_broken;
	c->greeted = on_greeted;
	c->outdated = on_outdated;
	c->lease_received = on_lease;
	c->admits = admits;
	c->before_heartbeat = mk_node_lease_ask;
	c->verify = mk_proof_verify;
	c->vouched = mk_proof_vouch;
	c->doubted = mk_proof_doubted;
}

/* ---- events of the directory and the homes -------------------------------------- */

static bool share_send(void *, const char *to, const struct mk_control *c)
{
	return mk_mesh_send(mk_local.mesh, to, c);
}

static bool homes_send(void *, int peer, const struct mk_control *c)
{
	return mk_mesh_send(mk_local.mesh, mk_local.peer[peer].name, c);
}

static void on_answered(void *, void *request, int home)
{
	struct mk_ownership_request *r = request;

	r->former_owner = mk_homes_former_owner(mk_local.tables.homes, r->account);
	mk_node_answer(r, home);
}

static void on_settle(void *arg, uint64_t account, uint64_t ticket)
{
	mk_node_note_change(arg, &account);
	mk_local.events->settle(account, ticket);
}

static void on_lost(void *, uint64_t account)
{
	mk_local.events->lost(account);
}

static void on_moved(void *arg)
{
	mk_node_note_change(arg, NULL);
	if (mk_local.events->moved != NULL)
		mk_local.events->moved();
}

static bool is_expected(void *, uint64_t account)
{
	return mk_local.events->is_expected != NULL && mk_local.events->is_expected(account);
}

void mk_node_wire_tables(struct mk_share_conf *share, struct mk_homes_conf *homes)
{
	share->send = share_send;
	share->changed = mk_node_note_change;
	homes->send = homes_send;
	homes->answered = on_answered;
	homes->settle = on_settle;
	homes->lost = on_lost;
	homes->moved = on_moved;
	homes->is_expected = is_expected;
}

/* ---- channels ------------------------------------------------------------------- */

static bool on_channel(void *, int peer, unsigned worker, bool is_ours, struct mk_pipe *pipe)
{
	gnutls_session_t tls;
	bool is_relayed = mk_sockets_is_relayed(pipe);
	int fd = mk_sockets_take(pipe, &tls);

	if (fd < 0)
		return false;
	mk_local.peer[peer].is_relayed |= is_relayed;
	atomic_store(&mk_local.minor[peer], mk_dialer_minor(mk_local.dialer, peer));
	mk_local.events->channel(peer, worker, is_ours, fd, tls, mk_sockets_secrets(pipe));
	return true;
}

uint64_t mk_node_peer_epoch(int peer) { return mk_local.peer[peer].epoch; }

uint32_t mk_node_minor(int peer) { return atomic_load_explicit(&mk_local.minor[peer], memory_order_relaxed); }

bool mk_node_knows(int peer, uint32_t minor)
{
	uint32_t known = mk_node_minor(peer);

	return known == 0 || known >= minor;
}

void mk_node_wire_dialer(struct mk_dialer_conf *c)
{
	c->open = on_channel;
	c->peer_of = peer_of;
	c->broken = on_broken;
}

/* ---- relays --------------------------------------------------------------------- */

static const struct mk_member *member_at(const char *address)
{
	const struct mk_members *members = mk_mesh_members(mk_local.mesh);

	for (size_t k = 0; k < mk_members_count(members); k++) {
		const struct mk_member *m = mk_members_at(members, k);

		if (mk_streq(mk_mesh_address(mk_local.mesh, m->name), address))
			return m;
	}
	return NULL;
}

static const char *relay_for(const char *address)
{
	const struct mk_member *m = member_at(address);

	/* The failure detector keeps probing it through the other nodes, and none of them reaches it. */
	if (m != NULL && m->state == MK_MEMBER_UNREACHABLE)
		return NULL;
	m = mk_members_between(mk_mesh_members(mk_local.mesh), mk_strz(m != NULL ? m->name : ""));
	return m != NULL ? mk_mesh_address(mk_local.mesh, m->name) : NULL;
}

static bool reaches(const char *address)
{
	const struct mk_member *m = member_at(address);

	return m != NULL && !mk_members_is_silent(mk_mesh_members(mk_local.mesh), mk_strz(m->name));
}

const struct mk_relay_ops mk_node_relay_ops = { relay_for, reaches };
