/*
 * presence/failover.c - unavailable presence for the sessions of a lost node (see replica.c)
 *
 * After the setting grace, the backup node sends each presence replica to the home of its account. That home
 * tells the addresses, unless it has a session with the same resource that they can see.
 *
 * The wait goes on after an upgrade or a reload of the plugin. A node that stops ends it early.
 *
 * On the worker of each replica's account.
 */
#include "seen.h"

#include <meerkat/drain.h>
#include <meerkat/map.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/sessions/sessions.h"

#define DUE "will-due"                 /* message to the account's home         */
enum { VERSION = 1, PER_MS = 2 /* replicas that a worker sends */, PER_ROUND = 200 /* of a drain */ };

struct kept {
	struct mk_map_item by_client;  /* in pending, after the failover        */
	struct mk_inst *inst;
	struct mk_jid *client;
	struct mk_timer *timer;
	mk_usec due;
	size_t n;
	char text[];
};
static _Thread_local struct mk_map pending;    /* of all host types             */
static uint32_t slot;                          /* has no data, but packs `pending` */

/* Takes the first line of *rest. A reference; NULL at the end, or if the line is malformed. */
static struct mk_jid *next_line(struct mk_str *rest, char *kind_out)
{
	const char *end = rest->n != 0 ? memchr(rest->p, '\n', rest->n) : NULL;
	struct mk_jid *jid = NULL;

	if (end == NULL || end == rest->p ||
	    mk_jid_parse((struct mk_str){ rest->p + 1, (size_t)(end - rest->p) - 1 }, &jid) < 0)
		return NULL;
	*kind_out = *rest->p;
	*rest = (struct mk_str){ end + 1, rest->n - (size_t)(end + 1 - rest->p) };
	return jid;
}

/* ---- on the backup node ---------------------------------------------------------------- */

static struct kept *kept_new(struct mk_inst *i, struct mk_str text)
{
	struct kept *k = mk_alloc(sizeof *k + text.n);

	*k = (struct kept){ .inst = i, .n = text.n };
	if (k->n != 0)
		memcpy(k->text, text.p, k->n);
	return k;
}

static struct mk_str text_of(const struct kept *k) { return (struct mk_str){ k->text, k->n }; }

static void kept_free(void *kept)
{
	mk_jid_unref(&((struct kept *)kept)->client);
	mk_free(kept);
}

void *failover_keep(struct mk_inst *i, const struct mk_replica_item *item)
{
	/* No node appends to a presence replica. If one does, the new bytes replace the old. */
	if (item->state != NULL)
		failover_discard(i, item->state);
	mk_metric_add(i, REPLICAS, 1);
	return kept_new(i, item->bytes);
}

void failover_discard(struct mk_inst *i, void *state)
{
	mk_metric_add(i, REPLICAS, -1);
	mk_free(state);
}

static void pending_free(struct kept *k)
{
	mk_map_remove(&pending, &k->by_client.node);
	if (pending.count == 0 && !pending.is_walked)
		mk_map_fini(&pending);
	mk_timer_stop(&k->timer);
	kept_free(k);
}

static void send_due(struct mk_inst *i, const struct mk_jid *client, struct mk_str lines)
{
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = VERSION, .name = DUE, .node = MK_CLUSTER_HOME, .about = client, .bytes = lines });
}

void failover_verify(struct mk_inst *i, const struct mk_jid *client, const struct mk_jid *contact)
{
	send_due(i, client, mk_strz(mk_arena_printf(mk_turn_arena(), " %s\n%c%s\n", mk_jid_full(client),
		REPLICA_CONTACT, mk_jid_full(contact))));
}

static void send_to_home(struct mk_inst *i, void *kept)
{
	struct kept *k = kept;

	send_due(i, k->client, text_of(k));
	k->timer = NULL;
	pending_free(k);
}

static struct kept *pending_of(const struct mk_jid *client)
{
	return MK_MAP_GET(&pending, mk_strz(mk_jid_full(client)), struct kept, by_client);
}

static void send_early(struct kept *k)
{
	mk_timer_stop(&k->timer);
	send_to_home(k->inst, k);
}

static void pending_add(struct kept *k)
{
	int64_t left_ms = (k->due - mk_now_usec()) / 1000;

	(void)mk_worker_slot(slot);
	k->timer = mk_timer_start(k->inst, left_ms > 0 ? left_ms : 0, send_to_home, k);
	mk_map_add(&pending, &k->by_client, mk_strz(mk_jid_full(k->client)));
}

void failover_begin(struct mk_inst *i, const struct mk_replica_item *item)
{
	const struct presence_conf *conf = mk_inst_conf(i);
	struct kept *k = item->state, *earlier;
	struct mk_str rest = text_of(k);
	char kind;

	k->client = next_line(&rest, &kind);
	if (k->client == NULL) {
		failover_discard(i, k);
		return;
	}
	/* An earlier session with this resource may have told other addresses. */
	earlier = pending_of(k->client);
	if (earlier != NULL)
		send_early(earlier);
	mk_metric_add(i, REPLICAS, -1);
	k->due = mk_now_usec() + (conf->grace + pending.count / PER_MS) * 1000;
	pending_add(k);
}

void failover_cancel(struct mk_inst *i, const struct mk_jid *client)
{
	struct mk_jid *user = mk_jid_to_bare(client);
	struct kept *k = pending_of(client);
	struct mk_replica_item item;

	if (k != NULL)
		pending_free(k);
	if (mk_replica_take(mk_inst_data(i), user, mk_jid_resource(client), &item))
		failover_discard(i, item.state);
	mk_jid_unref(&user);
}

static bool free_if_of(struct mk_map_node *n, void *inst)
{
	struct kept *k = MK_CONTAINER(n, struct kept, by_client.node);

	if (k->inst == inst) {
		k->timer = NULL;       /* the core has stopped it               */
		pending_free(k);
	}
	return true;
}

void failover_worker_stop(struct mk_inst *i)
{
	mk_map_each(&pending, free_if_of, i);
	if (pending.count == 0)
		mk_map_fini(&pending);
}

/* ---- upgrades and stops of the backup node --------------------------------------------- */

static int pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *, const void *,
	struct mk_pack *p)
{
	mk_pack_int(p, pending.count);
	MK_MAP_EACH(n, &pending) {
		const struct kept *k = MK_CONTAINER(n, struct kept, by_client.node);

		mk_pack_str(p, text_of(k));
		mk_pack_jid(p, k->client);
		mk_pack_usec(p, k->due);
	}
	return 0;
}

/* If the number of workers has changed, each of them has unpacked it. */
static void wait_again(struct mk_inst *, struct mk_entity *, const struct mk_jid *, void *kept)
{
	struct kept *k = kept;

	if (pending_of(k->client) == NULL)
		pending_add(k);
	else
		kept_free(k);
}

static int unpack(struct mk_inst *i, struct mk_entity *, struct mk_session *, void *,
	struct mk_unpack *u, uint32_t)
{
	for (uint32_t n = mk_unpack_count(u); n > 0; n--) {
		struct kept *k = kept_new(i, mk_unpack_str(u));
		struct mk_jid *user;

		k->client = mk_unpack_jid(u);
		k->due = mk_unpack_usec(u);
		if (k->client == NULL) {
			kept_free(k);
			return -MK_EINVAL;
		}
		struct mk_inst *theirs = giver_at(mk_jid_domain(k->client), "presence");

		if (theirs != NULL)
			k->inst = theirs;
		user = mk_jid_to_bare(k->client);
		mk_entity_post(k->inst, user, wait_again, k, kept_free);
		mk_jid_unref(&user);
	}
	return 0;
}

int failover_load_slots(struct mk_module *m)
{
	static const struct mk_slot s = { .size = sizeof s, .scope = MK_SLOT_WORKER, .bytes = 1,
		.name = "failover", .version = 1, .pack = pack, .unpack = unpack };

	return mk_slot_register(m, &s, &slot);
}

static bool send_one(struct mk_map_node *n, void *left)
{
	send_early(MK_CONTAINER(n, struct kept, by_client.node));
	return --*(int *)left > 0;
}

static bool drain(struct mk_inst *, enum mk_drain_stage stage)
{
	if (stage != MK_DRAIN_FLUSH || pending.count == 0)
		return true;
	mk_map_each(&pending, send_one, &(int){ PER_ROUND });
	return false;
}

/* ---- at the account's home ------------------------------------------------------------- */

/* A session with that resource may exist: the one that was resumed, or a new one. */
static void on_due(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct mk_str rest = m->bytes;
	char kind;
	struct mk_jid *client = next_line(&rest, &kind), *to;
	const struct mk_session *s = e != NULL && client != NULL
		? mk_entity_session(e, mk_jid_resource(client)) : NULL;
	const struct presence *p = s != NULL && mk_session_is_open(s) ? presence_peek(s) : NULL;
	const struct veil veil = veil_of(i, s, MK_BLOCKING_PRESENCE_OUT);

	while (client != NULL && (to = next_line(&rest, &kind)) != NULL) {
		if (p == NULL || !veil_lets(&veil, to) ||
		    (!(kind == REPLICA_CONTACT && mk_session_is_available(s)) && !names_has(p->directed, to)))
			presence_send(client, "unavailable", to);
		mk_jid_unref(&to);
	}
	mk_jid_unref(&client);
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

int failover_start(struct mk_inst *i)
{
	static const struct mk_drain drain_ops = { .size = sizeof drain_ops, .step = drain };
	int r = mk_service_offer(i, MK_DRAIN, 1, &drain_ops);

	return r < 0 ? r : mk_cluster_handle(i, DUE, VERSION, on_due);
}
