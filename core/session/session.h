/*
 * session/session.h - entities and sessions inside; the transport interface
 *
 * All of it belongs to the entity's home worker. An entity is open while it
 * has sessions, a queue, holds, or is kept.
 */
#ifndef MK_SESSION_SESSION_H
#define MK_SESSION_SESSION_H

#include <meerkat/plugin.h>
#include "base/cluster_ops.h"
#include "base/map.h"
#include "domain/domain.h"
#include "session/step.h"
#include "xml/stanza.h"

/* How a session's bytes leave: TCP streams, later WebSocket and BOSH. */
struct mk_transport_ops {
	/* st is to carry s, whose session_open runs next: from now on st tells
	 * (mk_session_stream_gone) if it ends, however long that takes. */
	void (*carry)(struct mk_stream *st, struct mk_session *s);
	/* Writes s to the peer; to replaces its own unless NULL. Borrows. */
	void (*send)(struct mk_stream *st, struct mk_stanza *s, const struct mk_jid *to);
	/* An element that is no stanza. */
	void (*write)(struct mk_stream *st, const struct mk_elem *e);
	/* send() comes in this turn: memory for it may be fetched. */
	void (*soon)(const struct mk_stream *st);
	/* As mk_session_unsent. */
	uint32_t (*unsent)(struct mk_stream *st);
	/* Whether the peer has to read before more stanzas are sent (session/backlog.h). */
	bool (*is_congested)(struct mk_stream *st);
	/* Stream error (condition NULL: none) and the end; the session has
	 * already let go of the stream. */
	void (*close)(struct mk_stream *st, const char *condition, const char *text);
	/* To another process of this machine (session/pack.h): -MK_EAGAIN: not now; -MK_EPERM: it
	 * must stay. The other side: NULL: it can't be read; else it is not served before go_on. */
	int (*pack)(struct mk_stream *st, struct mk_pack *p);
	struct mk_stream *(*unpack)(struct mk_session *s, struct mk_unpack *u);
	void (*go_on)(struct mk_stream *st);
};
/* Of all streams. Set by stream/ before there are sessions. */
extern const struct mk_transport_ops *mk_transport;

#define MK_ENTITY_MAGIC  0x656e7469u
#define MK_SESSION_MAGIC 0x73657373u

struct mk_entity {
	uint32_t magic;
	uint16_t sessions_n, kept;
	uint32_t held;                 /* parked events, ordered requests       */
	uint32_t queue_n : 24;
	uint32_t skipped : 8;          /* mk_module.skip_bit of who skips it    */
	struct mk_map_node node;       /* by bare JID                           */
	struct mk_jid *jid;            /* bare                                  */
	struct mk_domain *domain;      /* lives for ever; of a claimed address the
	                                * one above                             */
	struct mk_session *sessions;
	struct mk_list *queue;         /* of held parcels; NULL = none          */
	void *slots;                   /* plugin/slot.c                         */
};

enum mk_session_flag {
	MK_SES_OPEN = 1,               /* session_open ran, session_close did not */
	MK_SES_AVAILABLE = 2,
	MK_SES_ACKS = 4,
	MK_SES_WANT_DURABLE = 8,
	MK_SES_WAITING = 16,           /* journal_task is queued                */
	MK_SES_CLOSING = 32,
	/* session/pack.c: until it is served */
	MK_SES_ORPHAN = 64,            /* its connection did not come along     */
	MK_SES_DAMAGED = 128,          /* nor all that is known of it           */
	/* session/pack.c: packed with its connection */
	MK_SES_PACKED = 256,
	MK_SES_COPIED = 512,           /* another node has a replica of it      */
	MK_SES_INHERITED = 1024,       /* made from the copy of a lost node's   */
	MK_SES_RESUMABLE = 4096,       /* mk_session_may_resume was called      */
	MK_SES_BACKLOG = 8192,         /* session/backlog.c has a queue for it  */
	MK_SES_PAUSED = 16384,         /* mk_session_pause                      */
	MK_SES_DORMANT = 32768,        /* mk_session_set_dormant                */
};
struct mk_session {
	uint32_t magic;
	uint16_t flags;
	int8_t priority;
	uint8_t durability : 4;
	bool has_ordered_request : 1;  /* one of its requests holds the entity  */
	bool is_ending : 1;            /* mk_session_close_in_turn              */
	bool was_encrypted : 1;        /* its last stream                       */
	bool gets_no_token : 1;        /* its login had MK_NOTE_NO_TOKEN        */
	uint32_t refs;
	uint32_t in_pending;           /* came in, in_then() has not seen them  */
	struct mk_inst *keeper;        /* kept it when its stream broke         */
	struct mk_entity *entity;
	struct mk_session *next;
	struct mk_jid *jid;            /* full                                  */
	struct mk_stream *stream;      /* NULL = detached                       */
	void *slots;                   /* plugin/slot.c                         */
	int64_t since_ms;
	uint64_t last_event;           /* serial of the event it last got       */
	struct mk_ack_state *acks;     /* with MK_SES_ACKS                      */
};
/* Each idle session has one of both. */
_Static_assert(sizeof(struct mk_session) <= 88 && sizeof(struct mk_entity) <= 72,
	"an idle session needs more memory");

/* This worker's tables. */
void mk_sessions_worker_init(struct mk_worker *w);
void mk_sessions_worker_fini(struct mk_worker *w);
uint32_t mk_sessions_count(const struct mk_worker *w);
void mk_entities_each(struct mk_worker *w, bool (*fn)(struct mk_entity *e, void *arg),
                      void *arg);
void mk_sessions_each(struct mk_worker *w, bool (*fn)(struct mk_session *s, void *arg),
                      void *arg);

struct mk_worker *mk_home_of(const struct mk_jid *j);
static inline void mk_session_changed(struct mk_session *s)
{
	if (MK_UNLIKELY(s->flags & MK_SES_COPIED))
		mk_cluster->session_changed(s);
}
struct mk_entity *mk_entity_get(const struct mk_jid *bare);    /* makes it  */
void mk_entity_check(struct mk_entity *e);     /* ends it if nothing is left */

/* A session of e that nobody has heard of yet. Takes full. */
struct mk_session *mk_session_add(struct mk_entity *e, struct mk_jid *full, struct mk_stream *st);
/*
 * Binds (RFC 6120 7). resource n 0: one of our making. Then done(st, s, err)
 * runs, at once or when a stored session_open is through: 0, -MK_ECONFLICT,
 * -MK_ELIMIT, -MK_EJID, -MK_EAGAIN (memory is full), or -MK_ECLOSED (the stream
 * went away meanwhile; s is NULL, st must not be touched).
 */
void mk_session_bind(struct mk_stream *st, const struct mk_jid *bare, struct mk_str resource,
	void (*done)(struct mk_stream *st, struct mk_session *s, int err));
/* Its client has closed the stream: session_leaving. */
void mk_session_leaves(struct mk_session *s);
/* It has a new stream, which has said so: session_resumed. */
void mk_session_is_resumed(struct mk_session *s);
/* The stream is gone: session_lost, and unless kept session_close. by_client:
 * it said goodbye. */
void mk_session_stream_gone(struct mk_session *s, enum mk_close_reason why);
void mk_session_close(struct mk_session *s, enum mk_close_reason why,
                      const char *condition, const char *text);
/* Through stanza_out to the transport. */
void mk_session_deliver(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to);
/* The same for routing, which leaves out a message that s has got before (session/delivered.h). False: the
 * backlog is full, and the caller must store or return this message. */
bool mk_session_offer(struct mk_session *s, struct mk_stanza *st, const struct mk_jid *to, bool is_again);

/* What the stream calls for each stanza that came in; takes s, whose from is
 * set; to may be NULL. Tells whether to go on reading (false: the entity's
 * queue is full; mk_transport resumes are the stream's own polling). */
bool mk_session_in(struct mk_session *ses, struct mk_stanza *s);
/* One that the stream has answered itself counts as handled, in its turn. */
void mk_session_in_answered(struct mk_session *ses);
/* mk_session_want_durable once more, if that is wanted. */
void mk_session_again(struct mk_session *s);
/* On this worker: ends what i's module has on objects of i's host type. */
void mk_slots_drop(struct mk_inst *i);
/* Clears the slots of e that keep it open (MK_SLOT_KEEPS); e may end. */
void mk_slots_let_go(struct mk_entity *e);
/* Ends the sessions of this worker that i kept and that have no stream. */
void mk_sessions_drop(struct mk_inst *i);

/*
 * What becomes of a stanza that ses sent: it goes to `to`, or, if error is not 0, is
 * answered with that. Takes *s. Set by route/ before there are sessions.
 */
extern void (*mk_session_route)(struct mk_session *ses, struct mk_stanza **s,
	const struct mk_jid *to, uint16_t error, const char *text);

/* Stanzas that may wait for one entity: then its own clients are not read. */
#define MK_QUEUE_MAX 1000

/* session/shut.c: mk_domain_shut. */
void mk_sessions_shut(struct mk_str domain);
/* An account goes, or the domain that user then is: ends on this worker the streams that
 * have logged in so and have no session yet. Set by stream/ before anybody can log in. */
extern void (*mk_account_ends)(const struct mk_jid *user);

/* session/event.c: a stanza, or what happened to a session, on its way
 * through a chain of handlers. */
struct mk_event {
	union {
		struct mk_ev_stanza ev;        /* hooks of stanzas; stanza: ref     */
		struct mk_ev_session ses;      /* of sessions; session: ref if parked */
	};
	const struct mk_handler *h, *end;      /* the next handler              */
	uint8_t hook;
	bool taken, parked, is_watched;        /* w is valid                    */
	bool is_refused;               /* by a session whose backlog is full    */
	bool may_yield;                /* after a job, to stanzas that were given back */
	bool is_again;                 /* the stanza was given back or replayed */
	uint64_t serial;
	void (*then)(struct mk_event *e, enum mk_verdict v);
	void *arg;                     /* then's                                */
	mk_any_fn *job_fn;             /* asked for by mk_ev_job                */
	mk_ev_done_fn *done_fn;        /* its second half, or NULL              */
	void *data;                    /* of both halves                        */
	struct mk_jid *from, *to;      /* refs, where the stanza's might go     */
	char *refusal;                 /* mk_ev_refuse's text                   */
	const struct mk_dispatch *dispatch;    /* parked: ref                   */
	struct mk_watched w;
};
/* An event of that hook. The caller fills in ev or ses next. Each message has three of them:
 * only what needs it is zeroed. */
static inline void mk_event_init(struct mk_event *e, unsigned hook,
	void (*then)(struct mk_event *e, enum mk_verdict v), void *arg)
{
	e->hook = (uint8_t)hook;
	e->taken = e->parked = e->is_watched = e->is_refused = e->may_yield = e->is_again = false;
	e->then = then;
	e->arg = arg;
	e->job_fn = NULL;
	e->done_fn = NULL;
	e->from = e->to = NULL;
	e->refusal = NULL;
	e->ev.match = 0;
}
/* Runs the chain of e->hook; then(e, v) at its end: in this call, or, parked, later
 * on this worker. e is the caller's stack object; a parked one is moved to the heap, with its entity
 * (ev.entity, ses.entity, or that of ev.to) held. ev.stanza's reference is
 * the event's until then(), which takes or drops it. */
void mk_event_run(struct mk_event *e, const struct mk_dispatch *d);
/*
 * In a cluster: the original of the message that the handler of a claim is at work for, if somebody
 * waits for it (session/commit.h). What the handler sends to other nodes is part of it
 * (mk_parcel_follows). So if this node is lost halfway, another one gets the message again. Else NULL.
 */
extern _Thread_local struct mk_stanza *mk_handled;
/* The same for a chain of one; e->hook is MK_EVENT_CLAIM. h may go when this returns, d as
 * usual. */
void mk_event_run_one(struct mk_event *e, const struct mk_dispatch *d,
	const struct mk_handler *h);
#define MK_EVENT_CLAIM 0

#endif
