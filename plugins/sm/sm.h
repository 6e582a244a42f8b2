/*
 * sm/sm.h - the state of a session with stream management, which sm.c and hibernate.c share
 */
#ifndef SM_SM_H
#define SM_SM_H

#include "queue.h"

#define SPOOL_MAX 1000000              /* the largest max_spooled               */

struct sm_conf {
	int64_t resume_timeout, request_delay, broadcast_request_delay, ack_timeout, remember;
	int64_t request_every, max_unacked, max_unacked_bytes;
	int64_t hibernate_timeout, max_spooled, max_spooled_bytes;
};

enum { ENABLED, DETACHED_NOW, RESUMED, RESUME_FAILED, EXPIRED, RESENT, REDELIVERED, OVERFLOWN,
	TIMED_OUT, HIBERNATING_NOW, SPOOL_OVERFLOWN };

#define ID_SIZE 32
enum {
	RESUMABLE = 1,
	DETACHED = 2,                  /* waits for its client                  */
	DOOMED = 4,                    /* about to end: not to be kept          */
	OVER = 8,                      /* session_close ran                     */
	DECIDING = 16,                 /* a job finds out whether it hibernates */
	HIBERNATING = 32,              /* DETACHED, and its queue is in storage */
	LOADING = 64,                  /* a job reads that, or purges; nothing is sent */
	RESUMED_FULL = 128,            /* the queue is full since a resumption  */
};
/* Of <resumed/>: not due, waits for in_durable, said. */
enum { NOT_RESUMING, WAITS, SAID };
struct sm {
	struct mk_inst *inst;
	struct sm_queue out;
	char id[ID_SIZE];              /* zeros behind it                       */
	uint8_t flags, resuming;
	bool owes_ack : 1;             /* <a/> with answer_h, once durable      */
	bool may_be_stale : 1;         /* unpacked on a node of a cluster, and not resumed since */
	bool wants_ack_soon : 1;       /* a stanza since the last <r/> has only request_delay */
	bool was_available : 1;        /* before it closed, with a priority of 0 or more */
	uint8_t more_requests;         /* <r/> that wait with the one of `answer` */
	uint32_t spare_bytes;          /* a full queue still takes these        */
	uint32_t answer_h, resumed_h;
	uint32_t requested;            /* out.sent at the last <r/>             */
	uint32_t requested_ms;         /* when that was sent; wraps             */
	mk_usec asked_at;              /* <r/> without an answer; 0 = none      */
	int64_t max_ms;                /* the client's; 0 = none                */
	struct mk_elem *reply;         /* <success/>, while resuming is WAITS   */
	struct mk_timer *timer;        /* to ask; to give up; to end            */
	struct mk_timer *answer;       /* runs while an <r/> has no answer      */
	struct mk_timer *grace;        /* to end, with too many stanzas         */
	struct hibernation *hibernation;       /* NULL: it has never hibernated */
};

/* NULL: s is NULL, or has no stream management. */
struct sm *sm_of(const struct mk_session *s);
/* Whether no other session can take messages to the account of s. */
bool sm_is_alone(const struct mk_session *s);
/* The stanza as it would have been written, with the time at which it should have come. In a. */
struct mk_elem *sm_late_copy(struct mk_arena *a, const struct sm_out *o);
/* Routes the queued stanzas again that are of use to the account. They stay in the queue. */
void sm_give_back(struct sm *sm, struct mk_session *s, bool is_replaced);
/* Sends what waits in the queue, if the client has been told <resumed/>. */
void sm_send_queue(struct sm *sm, struct mk_session *s);
/* retract.c: removes the content of unsent messages whose retractions are queued, too. */
void sm_apply_retractions(struct sm *sm, const struct mk_session *s);
/* In a job: releases the stanzas that were purged, and sets them to NULL. 0 or -MK_EIO. */
struct spool_entry;
int sm_drop_purged(struct mk_store *st, const struct mk_jid *client, struct spool_entry *v, uint32_t n);
/* At a resumption, when none of the queue counts as sent: empties the messages that were purged. If there may
 * be some, the session is LOADING until a job has found them. */
void sm_apply_purges(struct sm *sm, struct mk_session *s);
/* Restarts the timer of a detached session. */
void sm_expire_after(struct sm *sm, struct mk_session *s, int64_t ms);
/* End a session whose client has not come back, or whose queue is too long. */
void sm_expire(struct mk_inst *i, struct mk_session *s);
void sm_end_full(struct mk_inst *i, struct mk_session *s);
/* Whether it is a message that offline storage or another session may bring, too, or the copy of one. */
bool sm_may_come_again(const struct mk_stanza *stanza);
/* If so, adds it to the delivery record of s. flags: as for mk_session_record. */
void sm_record(struct mk_session *s, const struct mk_stanza *stanza, uint32_t flags);

#endif
