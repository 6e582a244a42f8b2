/*
 * bosh/session.h - the internals of a session
 *
 * A session lives on its stream's worker, which changes once, at login. Other workers touch only
 * the fields of table.c, under a lock.
 */
#ifndef BOSH_SESSION_H
#define BOSH_SESSION_H

#include <meerkat/buf.h>
#include <meerkat/map.h>

#include "bosh.h"

#define HOLD_MAX 1


struct session {
	/* Owned by table.c, under a lock. The session's worker may read them without it. */
	struct mk_map_item by_sid;
	struct request *came, **came_end;
	int64_t lost;                  /* rid of one whose client hung up; 0: none */
	unsigned worker;
	uint32_t errands;              /* wake-up calls in flight               */
	bool is_left;                  /* over, and its worker is through with it */
	bool is_woken;                 /* one of those calls will wake it       */
	bool moves;
	struct mk_jid *account;        /* ref, once its client has logged in    */
	bool is_over;                  /* not in the table any more             */
	/* fixed */
	struct mk_inst *inst;
	char sid[SID_SIZE];
	char *type;                    /* of answers                            */
	bool is_encrypted, is_legacy, has_acks;
	uint8_t hold, minor;
	int64_t wait_ms, inactivity_ms;
	/* only for the session's worker */
	struct mk_stream *stream;      /* NULL: ended, but the client must still be told */
	struct request *early;         /* requests that arrived out of order, by rid */
	struct request *held, **held_end;      /* in order, to be answered      */
	struct request *taking;        /* the last held one, if the stream has not read all of it */
	unsigned held_n;
	int64_t rid;                   /* the last one of held                  */
	struct kept { int64_t rid; mk_usec at; struct answer *answer; } kept[HOLD_MAX + 1];
	int64_t missed;                /* rid whose answer the client lacks; 0: none */
	char key[41];                  /* the next key must hash to this        */
	struct mk_buf out;             /* the stream's pending output           */
	struct mk_buf unfetched;       /* of struct unfetched: its messages and IQs */
	char *from;
	const char *condition;         /* of its end                            */
	bool has_begun;                /* the first answer is out               */
	bool says_bye;                 /* the client terminates: the next answer is the last */
	bool says_stream;              /* out has elements of the prefix stream */
	bool is_broken;                /* ends without telling the client       */
	bool is_away;                  /* mk_stream_set_away                    */
	bool is_managed;               /* the client acknowledges stanzas (XEP-0198) */
	bool is_local;                 /* the XMPP session is on this node      */
	int64_t pause_ms;              /* -1: none                              */
	mk_usec answered, polled;      /* last answer; last empty request, if nothing came of it */
	struct mk_timer *timer;
	mk_usec rings;
	unsigned busy;                 /* calls in progress that use the session */
};

/* ---- session.c ---- */

extern const struct mk_framing session_framing;
/* Creates a session on this worker, encrypted if l is. Nothing else is set. */
struct session *session_new(struct mk_inst *i, const struct mk_link *l);
void session_free(struct session *s);
/* Whether w is on for its domain. */
bool session_workaround(const struct session *s, const struct mk_workaround *w);
/* Ends a use of s that began with busy++. May free s. */
void session_leave(struct session *s);
/* Fails the session because r, which is no longer in any list, violates the protocol. */
void session_fail(struct session *s, struct request *r, const char *condition);
/* Answers the held requests up to rid without a payload, since the client no longer waits for them. */
void session_give_up(struct session *s, int64_t rid);
/* Appends one element to the pending output. */
void session_add_output(struct session *s, struct mk_str xml);
/* s must have a stream. */
void session_set_away(struct session *s, bool is_away);
/* Answers a held request with the reason why the session has ended. */
void session_tell_end(struct session *s);
/* The plugin stops, so the request that s waits for can't come any more. s has no stream. May free s. */
void session_stop(struct session *s);

/* ---- table.c ---- */

void session_add(struct session *s);
/* Removes s from the table and marks it as ended. Returns the requests still queued for its worker. */
struct request *session_remove(struct session *s);
/* Frees an ended session, now or when no wake-up call is in flight any more. */
void session_drop(struct session *s);
/* Its client has logged in. */
void session_set_known(struct session *s);
/* Call these around a move to another worker. s gets no requests until session_stays runs there. */
void session_goes(struct session *s);
void session_stays(struct session *s);

/* ---- order.c ---- */

void session_receive(struct session *s, struct request *r);
/* Feeds the stream the unread rest of the last request, and the requests that are next in order. */
void session_advance(struct session *s);

/* ---- answer.c ---- */

#define TEXT_XML "text/xml; charset=utf-8"

/* Builds a response that terminates a session. content is XML. */
struct answer *answer_last(const char *type, const char *condition, bool is_legacy,
	const char *content);

/* Dequeues the oldest held request and builds its answer, which is kept in case the request is repeated. */
struct request *session_respond(struct session *s, bool with_payload, bool ends);
/* Refuses each request in the list r. */
void session_refuse_all(struct session *s, struct request *r, const char *condition);
/* The answer that the request with this rid got, or NULL. */
struct kept *session_kept(struct session *s, int64_t rid);
/* Takes a, in the place of an older one. */
void session_keep(struct session *s, int64_t rid, mk_usec at, struct answer *a);

#endif
