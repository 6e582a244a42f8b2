/*
 * meerkat/reconcile.h - "this node may have missed things about this entity"
 *
 * A node that is lost may not have sent what it was about to send, and messages between plugins can be
 * dropped. While a node runs a release without leases (lease.h), both sides of a split also serve, so storage
 * may change without the entity's worker hearing of it.
 *
 * After such a fault, every node that it affects raises this event for each entity that is open there.
 * It first waits until the nodes agree on the homes and have written their queued rows. A plugin that keeps
 * state about an entity, or has told clients something that may be out of date now, compares that with
 * storage or with the other party, and sends the clients the difference.
 *
 * Handlers must be idempotent: the event also comes when nothing was missed, and may come several times for
 * one fault. A server that is no node of a cluster raises it only for the causes about regions.
 */
#ifndef MK_RECONCILE_H
#define MK_RECONCILE_H

#include <meerkat/session.h>

MK_BEGIN_DECLS

enum mk_reconcile_cause {
	/* The server does not raise this: a node that others have taken for lost restarts. */
	MK_RECONCILE_CUT_OFF = 1,
	/* Another node is lost or has stopped. Its accounts and rooms are closed, or open elsewhere now. */
	MK_RECONCILE_NODE_LOST = 2,
	/* A node that was lost is there again, with the accounts and rooms that it had, or restarted. */
	MK_RECONCILE_NODE_BACK = 4,
	/* Messages between plugins (mk_cluster_tell) from or to this node were dropped. */
	MK_RECONCILE_DROPPED = 8,
	MK_RECONCILE_ANY = 15,         /* of those above                        */
	/* mk_region_link_to (region.h) tells which addresses are affected. The outage of another
	 * region has reached a new level. */
	MK_RECONCILE_REGION_LOST = 16,
	/* Presence from or to another region may have been lost, or sessions and rooms there have ended
	 * unannounced. Now it can be asked again, and it raises this event, too. No message was lost. */
	MK_RECONCILE_REGION_BACK = 32,
	MK_RECONCILE_REGIONS = 48,
	/* Another node has stored something for this account (mk_reconcile_when_stored). */
	MK_RECONCILE_STORED = 64,
	/* At least once a second until then. If that node is lost, STORED may never come. */
	MK_RECONCILE_STORING = 128,
};

/* Only the server makes one. */
struct mk_reconcile {
	uint32_t size;
	/* One or more of enum mk_reconcile_cause. NODE_LOST and NODE_BACK come on all nodes whenever one of
	 * them restarts, so avoid reading storage for every entity because of those alone. */
	uint32_t causes;
	int64_t since_ms;              /* wall clock: nothing older was missed  */
	struct mk_entity *entity;      /* stays open until all handlers are through */
};

/* The handlers for one entity run one after the other, including their jobs, lowest priority first. */
enum {
	MK_RECONCILE_RULES = 100,      /* who may see what: rosters, block lists */
	MK_RECONCILE_STATE = 200,      /* presence, occupants                   */
	MK_RECONCILE_CONTENT = 300,    /* messages and items                    */
};

struct mk_reconcile_ops {
	uint32_t size;
	uint32_t causes;               /* run is called if the event has one of these */
	int priority;
	/*
	 * On the entity's home worker, in order with its stanzas, for every open entity of i's host type:
	 * accounts, rooms and others. Return 0 at once for an entity without the plugin's state.
	 *
	 * A negative result means "not now", as when storage is away. The later handlers still run. Then
	 * this one is repeated with a growing delay until it succeeds, and the later ones run once more.
	 */
	int (*run)(struct mk_inst *i, struct mk_reconcile *r);
};

/* From start(), once for an instance; ops must stay valid while i runs. */
MK_API int mk_reconcile_register(struct mk_inst *i, const struct mk_reconcile_ops *ops);

/* In a cluster: for how long a node may be silent, at most, before it is declared lost. What was sent to it
 * in that time may not have arrived. The result includes a pause of this node (lease.h) for some
 * seconds after its end, so ask each time. Any thread. */
MK_API int64_t mk_cluster_detection_ms(void);

/*
 * For run, or for done: return its result. work runs in a job, and then done on this worker; meanwhile
 * stanzas for the entity wait. done runs exactly once, without work if i is stopping, and its result counts
 * as that of run. data is the caller's. A worker has only a few of these jobs at a time.
 */
MK_API int mk_reconcile_job(struct mk_reconcile *r,
	void (*work)(struct mk_inst *i, struct mk_store *st, void *data),
	int (*done)(struct mk_inst *i, struct mk_reconcile *r, void *data), void *data);

/*
 * Call it when you store something for an account, by mk_append or in a job that holds it. If
 * storage is slow, the account may open on another node and read too early. That node then gets
 * MK_RECONCILE_STORED after the write. On the account's worker.
 *
 * A job may call it too, after it has written. The event then comes on whichever node is the home.
 */
MK_API void mk_reconcile_when_stored(const struct mk_jid *account);

/* For the plugin that connects regions: raises the event on this node. Any thread. */
MK_API void mk_reconcile_raise(uint32_t causes, int64_t since_ms);
/* It calls this from worker_stop. Outside of a cluster, that ends what is left of its events. */
MK_API void mk_reconcile_worker_stop(void);

/* ---- remembering what clients have -------------------------------------------------- */

/* False on a server that is no node of a cluster, where a plugin need not remember anything for this event.
 * From start() on, any thread. */
MK_API bool mk_reconcile_is_active(void);

/*
 * Each worker remembers about 250,000 recent deliveries, so that a handler can skip what a client has.
 * key is a hash of the recipient and of the thing sent, and version a hash of its content, or 0. was_sent is
 * true if the last note for the key had this version. Old notes are evicted, and none survives an upgrade or
 * follows an account to another node: false means "perhaps not". Workers only.
 */
MK_API void mk_reconcile_note_sent(uint64_t key, uint64_t version);
MK_API bool mk_reconcile_was_sent(uint64_t key, uint64_t version);

/* In a cluster: false if this node has been the home of a bare address since that time (mk_now_usec), given
 * that it was at some moment of it. Then no other node has written its rows. Any thread. */
MK_API bool mk_cluster_may_have_moved(struct mk_str bare, mk_usec since);

MK_END_DECLS
#endif
