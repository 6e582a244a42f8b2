/*
 * s2s/out.h - what the files of an outgoing stream share; the rest of the plugin uses remote.h
 *
 * All of it runs on the remote domain's home worker.
 */
#ifndef S2S_OUT_H
#define S2S_OUT_H

#include "remote.h"

#define SERVICE "_xmpp-server"
#define TRIES_MAX 3                    /* connections that broke without any progress */
#define RESUME_MS 2000                 /* for a server that may resume its stream */

enum phase {
	LOOKS_UP,                      /* asks where the server is              */
	PAUSES,                        /* before it does so                     */
	CONNECTS,                      /* to the end of features under TLS      */
	LOGS_IN,                       /* by SASL                               */
	TALKS,                         /* dialback, and stanzas of open routes  */
	ENDS,                          /* until the server has ended it, too    */
};

/* Context of a lookup that may outlive the stream; then out is NULL. */
struct lookup { struct out *out; };

/* The server's addresses, until a route is open. */
struct places {
	struct mk_arena *arena;        /* if they are from the settings         */
	const struct mk_names_answer *answer;  /* if they are from DNS          */
	void (*answer_free)(const struct mk_names_answer **a);
	const struct mk_names_place *const *v;
	uint32_t n;
	uint64_t left, now;            /* bits: not tried yet; being tried      */
	bool was_hasty;                /* one was skipped before its timeout    */
	bool is_patient;               /* second round: each gets its full timeout */
};

/* The server's features on this connection. */
struct offers {
	bool dialback;
	bool dialback_errors;          /* a refusal does not end the stream     */
	bool external;                 /* SASL EXTERNAL                         */
	bool bidi;                     /* XEP-0288                              */
	bool acks;                     /* XEP-0198                              */
};

struct out {
	struct out *next;              /* of the remote domain                  */
	struct remote *remote;
	struct route *routes;          /* also to other domains of its server   */
	struct share share;            /* while other domains may share it      */
	struct mk_jid *from;           /* our domain in the header              */
	enum phase phase;
	struct mk_xmlstream *x;
	struct in *host;               /* the owner of x, if the server has opened it */
	struct mk_timer *timer;        /* of the phase; in TALKS, for idleness  */
	mk_usec used;                  /* last; or when it began to connect     */
	/* connecting */
	struct turn turn;
	struct places places;
	char *why;                     /* the last address has failed           */
	uint16_t error;
	mk_usec broke;                 /* since when it tries to reconnect, or 0 */
	char *awaited;                 /* the stream that the server may resume, or NULL */
	/* logging in */
	struct offers offers;
	char *id;                      /* the server's stream id, for keys      */
	struct lookup *posh_lookup;    /* or NULL                               */
	char *own_dns;                 /* what DNS says of our domain, or NULL  */
	struct lookup *own_lookup;     /* until that is known, or NULL          */
	struct question *asked;        /* and not answered                      */
	bool is_zero;                  /* it has no handshake (XEP-0361)        */
	bool has_logged_in;            /* by SASL                               */
	bool was_refused;              /* our certificate                       */
	bool has_enough;               /* the server takes no more domains here */
	bool has_worked;               /* a route was open                      */
	/* sending */
	struct acks acks;
	uint32_t max_bytes;            /* of a stanza, if the server has announced it (XEP-0478) */
	size_t sent;                   /* bytes since is_full was computed      */
	bool is_full;
	bool is_ready;                 /* stanzas may be sent                   */
	bool is_bidi;                  /* the server may send some, too         */
	/* ending */
	bool is_finished;              /* our half is closed                    */
	bool is_drained;               /* it ends because of an upgrade or a stop */
	bool is_stopped;               /* by this server, or plugin             */
	bool is_over;                  /* freed when the lookup ends            */
};

static inline struct mk_inst *inst(const struct out *o) { return o->remote->inst; }
static inline struct mk_str domain_of(const struct out *o) { return mk_jid_domain(o->remote->jid); }
static inline bool is_encrypted(const struct out *o) { return mk_link_is_encrypted(mk_xmlstream_link(o->x)); }
#define SAY(o, ...) record_say((o)->remote->record, TO_IT, __VA_ARGS__)

/* ---- out.c ----------------------------------------------------------------------------- */

void out_free(struct out *o);
void out_unlist(struct out *o);
/* Stops its timer, and takes it out of the queues and of sharing. */
void out_deactivate(struct out *o);
/* Ends o, whose XML stream is already gone. error: as for remote_lost. */
void out_end(struct out *o, uint16_t error, const char *why);
void out_disconnect(struct out *o);
bool out_has_work(const struct out *o);
/* Continues after the stream is gone: queued and unacknowledged stanzas go on the next one. */
void out_reconnect(struct out *o);
/* Closes our half as soon as both sides have acknowledged everything. */
void out_finish(struct out *o);
void out_await_end(struct out *o);
/* The new process of an upgrade resumes it (pack.c), or gets its connection (handover.c). */
bool out_can_resume(const struct out *o);

/* ---- handover.c ------------------------------------------------------------------------ */

/* Gives the connection of o, which is ready, to a new incoming stream. Errors: mk_xmlstream_make_accepted. */
int in_from_out(struct out *o);

/* ---- out_connect.c --------------------------------------------------------------------- */

void places_clear(struct out *o);
/* Where the stream leads to, once it is open. */
const struct mk_names_place *places_current(const struct out *o);
/* The endpoints left to try if this one fails. */
uint64_t places_remaining(const struct out *o);
/* Gives up this endpoint, and tries the next. */
void connect_next_quoting(struct out *o, uint16_t error, const char *why, struct mk_str quote);
void connect_next(struct out *o, uint16_t error, const char *why);
/* Looks up the addresses as soon as the queue and a drain allow it. */
void connect_start(struct out *o);
/* For a timer; data is the stream. */
void connect_after_pause(struct mk_inst *i, void *data);
/* Handles a failure to open the stream. One that had broken is retried for up to queue_time. */
void connect_failed(struct out *o, uint16_t error, const char *why);
/* With zero_handshake, there is no dialback. */
void connect_refuse_questions(struct out *o);

/* ---- out_login.c ----------------------------------------------------------------------- */

void login_send_header(struct out *o);
void login_on_header(struct mk_xmlstream *x, const struct mk_xmlstream_header *h);
void login_cancel_posh(struct out *o);
/* Resets dialback keys and verifications, so that they are sent again on the next connection. */
void login_reset(struct out *o);
/* The server has to find our domain to check a dialback key. */
void login_note_own_dns(const struct out *o);
bool login_awaits_dialback(const struct out *o);
/* Opens routes, from the latest on, up to end. */
void login_open_routes(struct out *o, const struct route *end);
/* True: e was part of TLS, SASL or dialback, and o may be gone. */
bool login_takes(struct out *o, const struct mk_elem *e);

/* ---- out_stream.c ---------------------------------------------------------------------- */

void stream_start_idle_timer(struct out *o);
/* Resends the stanzas, of any local domain, that the server did not get on an earlier connection. */
void stream_resend(struct out *o);
extern const struct mk_xmlstream_ops stream_ops;

#endif
