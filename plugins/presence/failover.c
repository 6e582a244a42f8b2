/*
 * presence/failover.c - unavailable presence for the sessions of a lost node (see replica.c)
 *
 * After the setting grace, the backup node sends each presence replica to the home of its account. That home
 * tells the addresses, unless it has a session with the same resource that they can see.
 *
 * On the worker of each replica's account.
 */
#include "seen.h"

#include <meerkat/map.h>

#define DUE "will-due"                 /* message to the account's home         */
enum { VERSION = 1, PER_MS = 2 /* replicas that a worker sends */ };

struct kept {
	struct mk_map_item by_client;  /* in pending, after the failover        */
	struct mk_inst *inst;
	struct mk_jid *client;
	struct mk_timer *timer;
	size_t n;
	char text[];
};
static _Thread_local struct mk_map pending;    /* of all host types             */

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

void *failover_keep(struct mk_inst *i, const struct mk_replica_item *item)
{
	struct kept *k = mk_alloc(sizeof *k + item->bytes.n);

	/* No node appends to a presence replica. If one does, the new bytes replace the old. */
	if (item->state != NULL)
		failover_discard(i, item->state);
	*k = (struct kept){ .inst = i, .n = item->bytes.n };
	if (k->n != 0)
		memcpy(k->text, item->bytes.p, k->n);
	mk_metric_add(i, REPLICAS, 1);
	return k;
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
	mk_jid_unref(&k->client);
	mk_free(k);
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

	send_due(i, k->client, (struct mk_str){ k->text, k->n });
	k->timer = NULL;
	pending_free(k);
}

static struct kept *pending_of(const struct mk_jid *client)
{
	return MK_MAP_GET(&pending, mk_strz(mk_jid_full(client)), struct kept, by_client);
}

void failover_begin(struct mk_inst *i, const struct mk_replica_item *item)
{
	const struct presence_conf *conf = mk_inst_conf(i);
	struct kept *k = item->state, *earlier;
	struct mk_str rest = { k->text, k->n };
	char kind;

	k->client = next_line(&rest, &kind);
	if (k->client == NULL) {
		failover_discard(i, k);
		return;
	}
	/* An earlier session with this resource may have told other addresses. */
	earlier = pending_of(k->client);
	if (earlier != NULL) {
		mk_timer_stop(&earlier->timer);
		send_to_home(earlier->inst, earlier);
	}
	mk_metric_add(i, REPLICAS, -1);
	k->timer = mk_timer_start(i, conf->grace + pending.count / PER_MS, send_to_home, k);
	mk_map_add(&pending, &k->by_client, mk_strz(mk_jid_full(k->client)));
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

int failover_start(struct mk_inst *i) { return mk_cluster_handle(i, DUE, VERSION, on_due); }
