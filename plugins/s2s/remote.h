/*
 * s2s/remote.h - a remote domain's queued stanzas and outgoing streams
 *
 * The domain's home worker owns these structures, and runs all of these functions.
 */
#ifndef S2S_REMOTE_H
#define S2S_REMOTE_H

#include "s2s.h"

/* ---- line.c: pacing of lookups and connections ----------------------------------------- */

/* An outgoing stream's entry in a pacing queue (struct line). */
struct turn {
	struct turn *behind;
	struct out *out;
	struct mk_inst *inst;
	struct line *line;             /* the queue that it waits in, or NULL   */
	struct line *busy;             /* the queue that admitted it, until that step ends; or NULL */
};
struct line {
	struct turn *first, **end;
	unsigned busy;                 /* admitted streams whose step has not ended */
	bool is_served;
	mk_usec spread;                /* time slots are used up until then */
	struct mk_timer *timer;        /* until the next one may begin          */
};
/* A worker's remote domains, indexed by name. */
struct remotes {
	void *tree;
	void *shared;                  /* streams that domains can share, by endpoint (share.c) */
	struct line askers, openers;   /* the queues for DNS lookups and for connecting */
	enum mk_drain_stage stage;
	mk_usec stage_since;
	bool is_stopping;              /* the whole server                      */
	struct waiting *saved;         /* left to the journal, for the next start */
	uint64_t order;                /* of the latest stanza                  */
	size_t overdue_bytes;
	bool is_ending;
};
/* Returns true if o was queued for its DNS lookup; out_look_up is then called in its turn. */
bool line_delays(struct turn *t, struct out *o, struct remotes *all);
/* Queues o for connecting. out_begin is called in its turn. */
void line_stand(struct turn *t, struct out *o, struct remotes *all);
/* Moves a queued stream that has become urgent to the front. */
void line_go_first(struct turn *t, struct remotes *all);
/* Dequeues the stream, or frees its slot. Called when its lookup is done, when it is open or has ended,
 * and when DNS or its server does not answer. */
void line_leave(struct turn *t, struct remotes *all);

/* ---- queued stanzas, routes and remote domains ----------------------------------------- */

struct waiting {
	struct waiting *next;
	struct mk_stanza *stanza;
	struct mk_jid *to;
	uint64_t sent;                 /* once sent: the stream offset of its end */
	uint32_t size;                 /* its size on the wire                  */
	uint64_t order;                /* of arrival; 0: from the previous process */
	char *topic;                   /* NULL unless it has bounced and was kept (overdue.c) */
	mk_usec bounced_at;
};
/* Every server takes a stanza of this size (RFC 6120 13.12). */
#define SAFE_BYTES 10000
/* Takes w, and bounces it with this reason (reject.c). */
void reject_outgoing(struct mk_inst *i, struct waiting *w, const char *why);

/* The queue from one local domain to a remote one. It exists while a stream carries it or stanzas wait. */
struct route {
	struct route *next, **at;      /* in remote->routes; at: the link that points here */
	struct remote *remote;
	struct mk_jid *from;           /* the domain                            */
	struct waiting *first, **end;
	size_t bytes;                  /* of the queued stanzas                 */
	struct mk_timer *timer;        /* the queue's timeout                   */
	unsigned rounds;               /* timeouts while its stream was in a pacing queue */
	uint64_t progress;             /* acks_progress when the timer was started */
	struct out *out;               /* which carries it, or will; or NULL    */
	struct route *beside;          /* the next one that out carries         */
	bool is_guest;                 /* out was opened to another domain of the same server */
	bool is_asked;                 /* a dialback key was sent               */
	bool is_open;                  /* `from` is authenticated on out        */
	bool has_caught_up;            /* none of remote->overdue is for this route */
};

struct remote {
	struct mk_inst *inst;
	struct mk_entity *entity;      /* the entity whose slot points here, or NULL */
	struct remotes *all;
	struct mk_jid *jid;            /* the domain                            */
	struct record *record;
	struct route *routes;
	void *route_tree;              /* the same, by our domain               */
	struct out *outs;
	struct question *questions;    /* dialback verifications not sent yet   */
	bool stands_alone;             /* its server refused to share another domain's stream */
	uint32_t too_large;            /* its server has ended a stream over a stanza of this size; or 0 */
	mk_usec too_large_until;       /* then such stanzas are tried again     */
	/* after a failure */
	unsigned failures;
	mk_usec failed_at, retry_at;
	uint16_t error;
	char *why;
	struct mk_timer *timer;        /* ends it when the pause is over        */
	struct waiting *overdue;       /* in order of arrival                   */
	unsigned overdue_n;
	mk_usec overdue_quiet_until;   /* for the log                           */
	struct mk_timer *overdue_timer;
};

/* ---- overdue.c: changes of state that have bounced ------------------------------------- */

/* Takes w, and keeps or frees it. */
void overdue_add(struct remote *r, struct waiting *w);
/* Removes those of a local domain, and returns them in order, unless that may no longer write to r. */
struct waiting *overdue_take(struct remote *r, const struct mk_jid *from);
void overdue_clear(struct remote *r);

/* ---- acks.c: sent but unacknowledged stanzas ------------------------------------------ */

struct acks {
	struct out *out;
	struct mk_inst *inst;
	struct mk_xmlstream *x;        /* NULL: there is no connection          */
	struct waiting *first, **end;  /* oldest first                          */
	uint32_t n;
	size_t bytes;
	unsigned tries;                /* connections that broke without acknowledging any */
	struct mk_timer *timer;
	uint32_t looked;               /* n at the last check of TCP's acknowledgements */
	mk_usec large_at;              /* when a stanza above SAFE_BYTES was sent last */
	/* XEP-0198 */
	bool counts, is_asked, resumes;
	uint64_t asked;                /* bytes of the stream at the last request */
	size_t flight;                 /* bytes sent by this connection, and not acknowledged */
	size_t pace[2];                /* bytes acknowledged in this second, and in the one before */
	int64_t second;                /* the current second                    */
	uint32_t singly;               /* stanzas to send one at a time, to find one that ends the stream */
	uint32_t acked;                /* stanzas that the server has counted   */
	bool is_enabled;               /* the server has enabled it, so we count too */
	uint32_t handled, kept, told;  /* its stanzas: received, safe to acknowledge, acknowledged */
	struct answer *answer;         /* our reply that waits for the journal, or NULL */
	char *id;                      /* to resume the stream by, or NULL      */
};
void acks_init(struct acks *a, struct out *o);
void acks_free(struct acks *a);
/* Attaches the connection x. Returns false if the stream is being resumed: wait for ACKS_READY before
 * sending. */
bool acks_begin(struct acks *a, struct mk_inst *i, struct mk_xmlstream *x, bool is_offered);
/* Starts XEP-0198 counting, with the server's current count. Stanzas sent earlier are not counted: any
 * acknowledgement implies that they have arrived. */
void acks_count(struct acks *a, uint32_t handled);
/* Whether the next stanza has to wait for an acknowledgement. */
bool acks_is_full(struct acks *a);
/* A number that changes whenever the server, or its machine, takes something. */
uint64_t acks_progress(const struct acks *a);
/* Asks the server to acknowledge all that was sent, unless it has been asked already. */
void acks_flush(struct acks *a);
/* Takes w, which was just sent, and keeps it until it is acknowledged. */
void acks_put(struct acks *a, struct waiting *w);
/* Checks soon which stanzas have arrived, by an XEP-0198 request or else by TCP. */
void acks_ask(struct acks *a);
enum acks_news {
	ACKS_NOTHING,
	ACKS_FEWER,                    /* more stanzas were acknowledged        */
	ACKS_READY,                    /* resend the unacknowledged stanzas first */
	ACKS_WRONG,                    /* it acknowledged more than was sent    */
};
/* Handles an XEP-0198 element from the server. */
enum acks_news acks_element(struct acks *a, const struct mk_elem *e);
/* Sends the stream error handled-count-too-high, after ACKS_WRONG. The stream will not be resumed. */
void acks_refuse(struct acks *a, const char *h);
/* Counts, journals and routes a stanza received on this stream. Takes *s. */
void acks_got(struct acks *a, struct mk_stanza **s);
/* True if all received stanzas are acknowledged. Otherwise they will be as soon as they are safe, and
 * out_told is then called. */
bool acks_tell(struct acks *a);
/* An incoming stream counts the server's stanzas from now on. True: a request is still unanswered. */
bool acks_stop_receiving(struct acks *a);
/* Detaches the connection, which is closed or about to close. */
void acks_lost(struct acks *a);
/* The server has ended the stream over some stanza. Returns the size of the largest one that it may not
 * have taken, if that is above SAFE_BYTES, else 0. Before acks_lost. */
uint32_t acks_suspect(struct acks *a);
/* Sends a final acknowledgement at once. All received stanzas must be safe already. */
void acks_last(struct acks *a);
/* Returns the head of the list of unacknowledged stanzas. */
const struct waiting *acks_left(const struct acks *a);
/* Applies the server's count h. Returns false if that count is impossible. */
bool acks_taken(struct acks *a, uint32_t h);
/* w was sent by an earlier connection; takes it. */
void acks_restore(struct acks *a, struct waiting *w);
/* Removes and returns the unacknowledged stanzas, oldest first. The caller owns them. */
struct waiting *acks_take(struct acks *a);
/* Like acks_take, and the stream will not be resumed. */
struct waiting *acks_give_up(struct acks *a);

/* ---- remote.c ------------------------------------------------------------------------ */

struct remote *remote_get(struct mk_inst *i, const struct mk_jid *address);
/* Attaches r to its domain's entity e, so that it is handed to another process with e (pack.c). */
void remote_attach(struct remote *r, struct mk_entity *e);
/* Assigns the route from a local domain to the stream o. from may be any address at that domain. */
void remote_carry(struct remote *r, const struct mk_jid *from, struct out *o);
/* Returns the route between the domains of these two addresses if o carries it, or NULL. */
struct route *route_find(const struct out *o, const struct mk_jid *from, const struct mk_jid *to);
/* Moves all routes of o to other, a stream to the same server. */
void routes_join(struct out *o, struct out *other);
/* o was connected anew. Routes to other domains look for a stream again: the server may be another one. */
void routes_part(struct out *o);
/* Takes w, a stanza handed over by another process, and appends it to its route's queue. */
void route_restore(struct remote *r, struct waiting *w);
void waiting_free(struct waiting *w);
/* Takes the unacknowledged stanzas of o, and puts them back at the front of their queues. */
void remote_back(struct remote *r, struct out *o, struct waiting *first);
/* Sends what waits for o, as far as routes are open and o takes it. */
void routes_flush(struct out *o);

/* The server stops: messages that still wait go to the journal, which routes them at the next start. */
void remote_save(struct remote *r);
/* Frees r if it is unused, at once or when its retry delay ends. */
void remote_leave(struct remote *r);
/* Detaches the routes of o, which has ended and left r->outs. With error 0 the stream had worked, so
 * queued stanzas are retried. Otherwise they bounce, and r is not retried for a while. May free r. */
void remote_lost(struct remote *r, struct out *o, uint16_t error, const char *why);
/* The first dialback verification that waits to be sent, or NULL. */
struct question *remote_question(struct remote *r);
/* Sends what waits, as far as the stream takes it. */
void route_flush(struct route *t);
/* Bounces the queued stanzas. May free t. */
void route_refuse(struct route *t, uint16_t error, const char *why);
/* Finds another stream for t, since its present one can't carry it. needs_own: not a shared one. */
void route_part(struct route *t, bool needs_own);

/* ---- share.c: finding streams by endpoint ----------------------------------------------- */

/* A stream's entry in the index of shareable streams. */
struct share { char place[64]; struct out *out; };
/* Registers o as the stream to this endpoint, replacing any other. */
void share_begin(struct share *s, struct out *o, const struct mk_names_place *place);
void share_end(struct share *s);
/* Returns the stream registered for this endpoint, or NULL. */
struct out *share_find(struct remotes *all, const struct mk_names_place *place);

/* ---- out*.c: a stream that we open --------------------------------------------------- */

/* Creates a stream from the local domain `from`, and adds it to r->outs. No callback runs before it
 * returns. */
struct out *out_new(struct remote *r, const struct mk_jid *from);
struct out *out_next(const struct out *o);
/* The domain that it was opened to. */
struct remote *out_remote(const struct out *o);
/* The routes assigned to o, linked by route.beside. */
struct route **out_routes(struct out *o);
/* Whether o may also carry stanzas to r, another domain of the same server at place (XEP-0220 2.6.2).
 * The server must be authenticated as strictly as for a separate stream. */
bool out_takes_domain(const struct out *o, const struct remote *r, const struct mk_names_place *place);
/* If another stream can carry all routes of o, which is not open yet: moves them, frees o and returns
 * true. */
bool out_joins(struct out *o);
bool out_is_stopped(const struct out *o);
struct acks *out_acks(struct out *o);
/* Restores a stream of the previous process, as if its connection had just broken. id: as in out_leave. */
struct out *out_restore(struct remote *r, const struct mk_jid *from, const char *id);
/* The incoming stream that o sends on (XEP-0288), or NULL. */
const struct in *out_host(const struct out *o);
/* The id of a broken stream that the server had opened, while o waits for it to be resumed; or NULL. */
const char *out_awaited(const struct out *o);
/* Whether another of our domains may use it. */
bool out_takes_more(const struct out *o);
/* True if o sends on an incoming stream, and this local domain may use it. */
bool out_answers(const struct out *o, const struct mk_jid *from);
/* True while o waits in a pacing queue (line.c). */
bool out_is_in_line(const struct out *o);
/* True if a dialback verification waits for its server. */
bool out_is_urgent(const struct out *o);
/* Starts the DNS lookup of its server. */
void out_look_up(struct out *o);
/* Connects to the next endpoint. */
void out_begin(struct out *o);
struct mk_inst *out_inst(const struct out *o);
/* Opens the routes of o and sends its dialback verifications, now or as soon as possible. */
void out_work(struct out *o);
/* Like out_work, for the most recently assigned route. */
void out_work_latest(struct out *o);
/* Takes and sends w. Returns false if o can't accept it now; route_flush is then called again later. */
bool out_send(struct out *o, struct waiting *w);
/* Closes the stream gracefully. o is freed at once, or when the server has closed its half. */
void out_close(struct out *o);
/* One step of a drain (drain.c): sends what waits; closes the stream. True: there is nothing to wait for.
 * Neither frees anything. */
bool out_flush(struct out *o);
bool out_drain(struct out *o);
/* Called when all stanzas from the server have been acknowledged (see acks_tell). */
void out_told(struct out *o);
/* Drops the connection of o as unusable. May free o. */
void out_break(struct out *o, const char *why);
/* Ends o without a retry, because the plugin stops. */
void out_stop(struct out *o);

#endif
