/*
 * route/outage_queue.c - see outage_queue.h
 *
 * Each second, all of an account's messages are routed again, because its home may have changed. If the first
 * fails again, the others follow it into the new queue, so an attempt costs one job for each account.
 */
#include "route/outage_queue.h"

#include <stdlib.h>

#include <meerkat/map.h>
#include <meerkat/svc/rooms.h>
#include "base/cluster_ops.h"
#include "base/log.h"
#include "loop/worker.h"
#include "route/route.h"
#include "route/stage.h"
#include "session/delivered.h"
#include "store/outage.h"
#include "xml/refusal.h"
#include "base/ban.h"

#define AGAIN_MS     1000
#define PRESENCE_MS  2000                       /* for a new session to become available */
#define ACCOUNT_MAX  (MK_QUEUE_OTHERS / 2)      /* they are in the entity's queue during an attempt */
#define WORKER_BYTES (32u << 20)
#define FULL         "a member misses a room's message, because too many wait for storage"

struct backlog {
	struct mk_map_item item;
	const struct mk_jid *account;  /* like the key, borrowed from a parcel */
	bool awaits_login;
	struct mk_list node, parcels;
	struct mk_wtimer timer;
	uint32_t n;
	size_t bytes;
};
static _Thread_local struct {
	struct mk_map by_account;
	struct mk_list list;
	size_t bytes;
} all;

static struct backlog *find(const struct mk_jid *account)
{
	return MK_MAP_GET(&all.by_account, mk_jid_bare(account), struct backlog, item);
}

static void backlog_end(struct backlog *b, void (*take)(struct mk_parcel *p))
{
	struct mk_list *n;

	mk_map_remove(&all.by_account, &b->item.node);
	if (all.by_account.count == 0)
		mk_map_fini(&all.by_account);
	mk_list_remove(&b->node);
	mk_wtimer_stop(&b->timer);
	all.bytes -= b->bytes;
	if (b->awaits_login)
		mk_cluster->entity_held(b->account, false);
	while ((n = mk_list_pop(&b->parcels)) != NULL)
		take(MK_CONTAINER(n, struct mk_parcel, task.node));
	mk_free(b);
}

static void try_again(struct mk_wtimer *t)
{
	backlog_end(MK_CONTAINER(t, struct backlog, timer), mk_route_ahead);
}

static struct backlog *backlog_new(const struct mk_jid *account)
{
	struct backlog *b = mk_alloc(sizeof *b);

	if (all.list.next == NULL)
		mk_list_init(&all.list);
	mk_list_push(&all.list, &b->node);
	b->account = account;
	mk_list_init(&b->parcels);
	mk_map_add(&all.by_account, &b->item, mk_jid_bare(account));
	mk_wtimer_start(&b->timer, AGAIN_MS, try_again);
	return b;
}

static bool is_for_member(const struct mk_parcel *p)
{
	const struct mk_ev_stanza ev = { .stanza = p->stanza, .from = p->stanza->from, .to = p->to };

	return p->stanza->type == MK_TYPE_GROUPCHAT && mk_errand_of(p) == MK_ERRAND_DELIVER &&
		(mk_message_has_content(p->stanza) || mk_room_notice_of(&ev) != MK_ROOM_NOTICE_NONE);
}

/* b may be NULL. Those that have waited before were counted then, and keep their place. */
static bool has_space(const struct backlog *b, const struct mk_parcel *p)
{
	return p->is_given_back || (all.bytes < WORKER_BYTES && (b == NULL || b->n < ACCOUNT_MAX));
}

/* next: the node of b->parcels before which p goes. */
static void insert(struct backlog *b, struct mk_list *next, struct mk_parcel *p)
{
	size_t bytes = sizeof *p + mk_stanza_bytes(p->stanza);

	mk_stanza_keep(p->stanza);
	/* The journal has it if it is durable, so neither the author nor another node has to wait. */
	if (p->ticket != NULL &&
	    (p->stanza->type == MK_TYPE_GROUPCHAT || p->stanza->awaited != MK_AWAITED_ROWS)) {
		mk_stanza_ticket_done(p->ticket);
		mk_stanza_unref(&p->ticket);
	}
	mk_parcel_weigh(p, 0);         /* this queue has its own limit, and the other members must go on */
	mk_list_push(next, &p->task.node);
	b->n++;
	b->bytes += bytes;
	all.bytes += bytes;
}

bool mk_outage_queue_add(struct mk_parcel *p)
{
	static _Thread_local struct mk_log_crowd refusals;
	struct backlog *b = find(p->to);

	if (!is_for_member(p))
		return false;
	if (!has_space(b, p)) {
		if (mk_log_may(&refusals, MK_WARN, FULL))
			mk_log(NULL, MK_WARN, FULL, "user=%s", mk_jid_full(p->to));
		return false;
	}
	if (b == NULL)
		b = backlog_new(p->to);
	insert(b, &b->parcels, p);
	return true;
}

bool mk_outage_queue_follow(struct mk_parcel *p)
{
	struct backlog *b = all.bytes != 0 ? find(p->to) : NULL;

	if (b == NULL || !is_for_member(p) || !has_space(b, p))
		return false;
	insert(b, &b->parcels, p);
	return true;
}

/* ---- the users of a lost node ---------------------------------------------------------------- */

static bool has_lost_node_in_outage(void)
{
	const mk_usec outage = atomic_load_explicit(&mk_outage_since, memory_order_relaxed);

	return outage != 0 && mk_delivered_node_lost_at() != 0 &&
	       mk_delivered_node_lost_at() >= outage - MK_BEFORE_OUTAGE_USEC;
}

/* The first presence of a session may wait for storage, and some clients send none. */
static bool has_logged_in(const struct mk_entity *e)
{
	for (const struct mk_session *s = e != NULL ? e->sessions : NULL; s != NULL; s = s->next)
		if (mk_session_is_available(s) || llabs(mk_wall_ms() - s->since_ms) >= PRESENCE_MS)
			return true;
	return false;
}

/* The replay of a lost journal and the senders' nodes bring the messages in any order. */
static struct mk_list *first_newer(struct backlog *b, const struct mk_stanza *s)
{
	struct mk_list *n = &b->parcels;

	while (n->prev != &b->parcels &&
	       mk_stanza_uid(MK_CONTAINER(n->prev, struct mk_parcel, task.node)->stanza) > mk_stanza_uid(s))
		n = n->prev;
	return n;
}

bool mk_outage_queue_await_login(struct mk_parcel *p, const struct mk_entity *e)
{
	struct backlog *b = all.bytes != 0 ? find(p->to) : NULL;
	const struct mk_stanza *s = p->stanza;

	if ((b == NULL || !b->awaits_login) && (!has_lost_node_in_outage() || has_logged_in(e)))
		return false;
	/* A replay goes to the stanza's own 'to', so the journal would not cover another recipient. */
	if (!mk_stanza_may_wait(s) || s->to == NULL || !mk_jid_bare_eq(s->to, p->to) || p->to->local_n == 0 ||
	    mk_stage_is_received(s, e) || !has_space(b, p))
		return false;
	if (b == NULL)
		b = backlog_new(p->to);
	/* A login on another node then waits until the messages have been sent there. */
	if (!b->awaits_login)
		mk_cluster->entity_held(p->to, true);
	b->awaits_login = true;
	mk_route_stamp(&p->stanza, p->to);
	insert(b, first_newer(b, p->stanza), p);
	return true;
}

void mk_outage_queue_worker_fini(void)
{
	while (all.bytes != 0)
		backlog_end(MK_CONTAINER(all.list.next, struct backlog, node), mk_parcel_free);
}
