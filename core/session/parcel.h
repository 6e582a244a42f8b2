/*
 * session/parcel.h - an envelope (struct mk_parcel): a stanza or a call, with its destination
 *
 * Run queues, mailboxes and the queues of held entities contain parcels. A parcel goes to the home
 * of its address in one hop. All these queues are FIFO, so order holds between two addresses. The
 * receiver is never called directly.
 */
#ifndef MK_SESSION_PARCEL_H
#define MK_SESSION_PARCEL_H

#include "session/session.h"

struct mk_parcel;
/* The operations of one kind of parcel. */
struct mk_parcel_kind {
	/* Processes p at the home of p->to, whose entity e (NULL: not open) is not held. Takes p. */
	void (*run)(struct mk_parcel *p, struct mk_entity *e);
	/* Rejects p because the queue of its held entity is full. Senders don't block, so that queue
	 * needs a limit. Takes p. If NULL, such parcels are always queued. */
	void (*refuse)(struct mk_parcel *p);
	/* Forwards and takes p, whose entity moved to another node while p was queued. If this returns
	 * false or is NULL, p runs on this node now. */
	bool (*follow)(struct mk_parcel *p);
};

/* A route to another node. It takes parcels in order, from any thread. It bounces undeliverable ones
 * (mk_bounce_from), or reroutes them (mk_route_again). */
struct mk_away {
	void (*take)(struct mk_away *a, struct mk_parcel *p);
};
/* Where an address is. */
struct mk_destination {
	struct mk_worker *worker;      /* its home                              */
	struct mk_away *away;          /* the route to its home node; NULL: this node */
	struct mk_domain *domain;      /* of this server; NULL: a plugin claims the
	                                * address                               */
	struct mk_jid *entity;         /* the one that a claim names for it (ref), such
	                                * as a remote domain; NULL: that of the address */
	bool is_region;                /* entity stands for the address's region */
};

struct mk_parcel {
	struct mk_task task;           /* in run queues and entity queues       */
	struct mk_msg msg;             /* between workers                       */
	const struct mk_parcel_kind *kind;
	struct mk_stanza *stanza;      /* ref                                   */
	struct mk_jid *to;             /* ref                                   */
	struct mk_destination dest;    /* where to is                           */
	struct mk_session *session;    /* the sending session (ref), or NULL    */
	struct mk_stanza *ticket;      /* the pending completion of a stanza whose sender also waits for
	                                * this delivery (ref), or NULL */
	uint64_t cause;                /* loop/cause.h                          */
	bool is_loaded;                /* the entity's state was read for it (meerkat/claim.h) */
	bool is_filtered;              /* it has passed stanza_service or s2s_out */
	bool is_refused;               /* by a session whose backlog is full    */
	bool is_given_back;            /* mk_parcel_give_back                   */
	bool is_once;                  /* of mk_send_once, and past its filter  */
	bool skips_guards;             /* a refusal whose guards lack storage   */
	uint8_t recheck;               /* enum mk_recheck (route/recheck.h)     */
	uint8_t hops;                  /* how many nodes have forwarded it      */
	uint32_t weight;               /* mk_parcel_weigh                       */
	uint32_t held_note;            /* mk_admission_note_held, or 0          */
	mk_post_fn *post;              /* mk_entity_post's                      */
	struct mk_inst *inst;
	void *data;
	void (*drop)(void *data);
};

/* The address of the entity that p is for. */
static inline const struct mk_jid *mk_parcel_entity(const struct mk_parcel *p)
{
	return MK_UNLIKELY(p->dest.entity != NULL) ? p->dest.entity : p->to;
}

/* From a free list of this thread. */
struct mk_parcel *mk_parcel_new(const struct mk_parcel_kind *kind);
void mk_parcel_free(struct mk_parcel *p);
void mk_parcels_thread_end(void);
/* Sets the bytes that p adds to mk_parcels_weight until it is freed. Any thread. */
void mk_parcel_weigh(struct mk_parcel *p, uint32_t bytes);
int64_t mk_parcels_weight(void);
/* Who is charged for a waiting stanza with this 'from', if no account has caused it: an account of ours, or
 * else the whole domain. from may be NULL. */
uint64_t mk_payer_of(const struct mk_jid *from);
/* Charges p's stanza to its sender while it waits, until the second call (store/admission.h). */
void mk_parcel_note_held(struct mk_parcel *p);
void mk_parcel_note_released(struct mk_parcel *p);
/* From this size on, mk_parcel_send weighs a message that no account has caused. */
#define MK_PARCEL_LARGE (8 << 10)
/* Call this when p goes to another node: makes the completion of the stanza being handled (mk_handled)
 * wait for p too. */
static inline void mk_parcel_follows(struct mk_parcel *p)
{
	if (mk_handled != NULL && p->ticket == NULL)
		p->ticket = mk_stanza_ref(mk_stanza_ticket(mk_handled));
}
/* Hands p to its destination: this worker's run queue, another one's mailbox, or a node. Takes
 * p. */
void mk_parcel_send(struct mk_parcel *p);
/* give_back.c: the same for a stanza that its entity has had before. On this worker it goes ahead of the
 * newer ones that are on their way to that entity. */
void mk_parcel_give_back(struct mk_parcel *p);
/* give_back.c: whether such parcels wait for e. */
bool mk_entity_has_given_back(const struct mk_entity *e);
/* Processes p now, or queues it if its entity is held. Takes p. */
void mk_parcel_run(struct mk_parcel *p);
/* Appends to what waits for e, which is held. Takes p. */
void mk_entity_queue(struct mk_entity *e, struct mk_parcel *p);
/* Forwards the queue of the held entity e to its new home node. */
void mk_entity_forward(struct mk_entity *e);
/* Sorts the queue of the held entity e, which was filled over several routes: stanzas in the order of
 * sending, and all other parcels before them. */
void mk_entity_sort(struct mk_entity *e);
/* As mk_entity_queue, but before all others. */
void mk_entity_queue_first(struct mk_entity *e, struct mk_parcel *p);
/* As mk_entity_queue, but before this node of its queue. NULL: at the end. */
void mk_entity_queue_before(struct mk_entity *e, struct mk_list *next, struct mk_parcel *p);

/* Stanzas of others that may wait for one entity. Then messages and requests are refused.
 * Presence and answers may be ten times as many. */
#define MK_QUEUE_OTHERS 10000

#endif
