/*
 * stream/stream.h - a client's stream (RFC 6120) inside
 *
 * One object from accept to close, on one worker at a time: the accepting one
 * until the client is authenticated, then the home of its bare JID. Its
 * connection is its own (TCP), or that of a link that carries it (transport.h),
 * where each element is a message by itself.
 */
#ifndef MK_STREAM_STREAM_H
#define MK_STREAM_STREAM_H

#include <meerkat/auth.h>
#include <meerkat/transport.h>
#include "base/cluster_ops.h"
#include "conf/config.h"
#include "net/conn.h"
#include "net/listen.h"
#include "session/session.h"
#include "stream/share.h"
#include "tls/tls.h"
#include "xml/parse.h"
#include "xml/scan.h"

#define MK_STREAM_MAGIC 0x7374726du
#define MK_NS_CLIENT  "jabber:client"
#define MK_NS_STREAM  "http://etherx.jabber.org/streams"
#define MK_NS_STREAMS "urn:ietf:params:xml:ns:xmpp-streams"
#define MK_NS_TLS     "urn:ietf:params:xml:ns:xmpp-tls"
#define MK_NS_SASL    "urn:ietf:params:xml:ns:xmpp-sasl"
#define MK_NS_SASL2   "urn:xmpp:sasl:2"
#define MK_NS_BIND    "urn:ietf:params:xml:ns:xmpp-bind"
#define MK_NS_BIND2   "urn:xmpp:bind:0"
#define MK_NS_SESSION "urn:ietf:params:xml:ns:xmpp-session"
#define MK_NS_SASL_CB "urn:xmpp:sasl-cb:0"
#define MK_NS_CSI     "urn:xmpp:csi:0"
#define MK_NS_FRAMING "urn:ietf:params:xml:ns:xmpp-framing"

/* What becomes of a listener's connections: its settings; counted, as connections
 * outlive a reload. */
struct mk_acceptor {
	_Atomic uint32_t refs;
	struct mk_listener *listener;
	struct mk_tls_config *tls;     /* NULL = no TLS                         */
	_Atomic uint16_t port;         /* connections outlive the listener      */
	uint8_t tls_mode;              /* MK_TLS_*                              */
	bool plain_without_tls, hide_service;
	bool has_siblings;             /* they share its port (stream/alpn.h)   */
	_Atomic bool is_paused;        /* set by main                           */
	uint32_t m_waiting;            /* metric                                */
	bool is_shaped;                /* by shaper, not by limits              */
	struct mk_config_shaper shaper;/* without its name                      */
	char *name;
	/* of a plugin's kind; NULL with c2s */
	const struct mk_transport *transport;
	struct mk_module *module;
	_Atomic(struct mk_inst *) inst;/* set by main; NULL: it does not run    */
	void *conf;
	struct mk_arena *arena;        /* conf's                                */
	struct mk_list node;           /* accept.c: those that are started      */
};

enum mk_stream_phase {
	MK_PHASE_HEADER,               /* waits for a stream header             */
	MK_PHASE_OPEN,                 /* features sent, not authenticated      */
	MK_PHASE_TLS,                  /* <proceed/> sent, handshake            */
	MK_PHASE_AUTHED,               /* features sent after authentication    */
	MK_PHASE_BOUND,
	MK_PHASE_CLOSED,
	MK_PHASE_FRONT,                /* only its connection is here: a proxy  */
};
enum mk_stream_flag {
	MK_ST_HEADER_SENT = 1 << 0,
	MK_ST_BLOCKED = 1 << 1,        /* no input is handled for now           */
	MK_ST_PREAUTH = 1 << 2,        /* in the worker's list of them          */
	MK_ST_FREE = 1 << 3,           /* connection is done: free when idle    */
	MK_ST_RESUMED = 1 << 4,        /* session_resumed is due                */
	MK_ST_SASL2 = 1 << 5,          /* authenticated by SASL2                */
	MK_ST_PEER_CLOSED = 1 << 6,    /* said </stream:stream>                 */
	MK_ST_HANDLING = 1 << 7,       /* handle() is on the stack              */
	MK_ST_SECRET = 1 << 8,         /* its input may hold a password: wiped  */
	MK_ST_LOST = 1 << 9,           /* the connection broke: nothing arrives */
	MK_ST_BYTES = 1 << 10,         /* over a link, but written as over TCP  */
	MK_ST_HOME = 1 << 11,          /* this node is its account's home node   */
	MK_ST_WITHHELD = 1 << 12,      /* output waits for a replica            */
	MK_ST_ENTRY = 1 << 13,         /* a front whose stream is in another region */
	MK_ST_AWAITS_SESSION = 1 << 14, /* mk_mongooseim_await_session          */
};

/* What a plugin keeps with a stream that has not logged in (mk_stream_note). */
struct mk_note { struct mk_note *next; const char *text; char name[]; };
/* What a stream has until it carries a session, and has said so. */
struct mk_login {
	struct mk_stream *stream;
	struct mk_list list;           /* one of the worker's: not authenticated, not bound */
	struct mk_wtimer timer;        /* the time for all of it                */
	struct mk_sasl *sasl;          /* exchange going on                     */
	struct mk_elem *sasl2;         /* <authenticate/>, in sasl's arena      */
	struct mk_elem *success;       /* SASL2's, likewise, while a bind waits */
	struct mk_upgrade *upgrade;    /* tasks before it, or NULL: scram_keys.c */
	struct mk_stanza *bind_request;/* while a bind waits                    */
	struct mk_str resource;        /* of a bind that waits; borrowed        */
	char *from;                    /* of the header, or NULL                */
	struct mk_note *notes;
	struct mk_entry *entry;        /* a channel to another region, or NULL: carry.h */
	void (*arrived)(struct mk_stream *st); /* at home, after a move         */
	struct mk_task at_home;        /* calls that, when the account may go on */
	mk_usec began, stepped;        /* when it was admitted; its last step before login */
	uint16_t attempts;             /* failed ones, in thirds: sasl.c        */
	bool ignores_certificate;      /* mk_stream_ignore_certificate          */
	bool speaks_xmpp;              /* it has sent a stream header           */
	bool has_extra_time;           /* its timer was renewed                 */
	uint8_t inline_waits;          /* a bind waits by mk_inline_wait        */
	uint8_t request_region;        /* handles its requests, or 0: mk_stream_carry_request */
};
/* What a client told of itself, for as long as it is here. The seed is what the parser has to
 * know of the header; it comes last, as only its length has no limit. */
enum mk_told_what { MK_TOLD_LANG, MK_TOLD_USER_AGENT, MK_TOLD_SEED, MK_TOLD_N };
struct mk_told {
	uint8_t at[MK_TOLD_N];         /* where each begins, from here on; 0 = it didn't */
	char text[];
};
/* Of a bound stream with keep-alives, or a limit of stanzas, or that has to wait. */
struct mk_pace {
	struct mk_stream *stream;
	struct mk_wtimer timer;
	struct mk_shaper stanzas;      /* rate 0: no limit                      */
};
/* Input that is not handled yet. */
struct mk_partial {
	struct mk_buf buf;
	uint32_t scanned;              /* bytes of it that the scanner has seen; then */
	struct mk_scan scan;           /* its state                             */
};

struct mk_stream {
	struct mk_login *login;        /* NULL once a session is open           */
	struct mk_told *told;          /* NULL = nothing                        */
	struct mk_pace *pace;          /* NULL mostly                           */
	struct mk_addr peer;
	uint32_t magic;
	struct mk_acceptor *acceptor;  /* ref                                   */
	struct mk_domain *domain;      /* of the header's to                    */
	struct mk_partial *partial;    /* NULL = everything was handled         */
	mk_usec last_in;
	struct mk_jid *jid;            /* bare, once authenticated              */
	struct mk_session *session;    /* ref                                   */
	struct mk_share share;
	uint16_t flags;
	uint16_t busy;                 /* callbacks that still look at it       */
	uint8_t phase;
	struct mk_link *link;          /* NULL = TCP                            */
	struct mk_conn *conn;          /* part of us (tcp), or of link          */
};
struct mk_tcp_stream {
	struct mk_stream st;
	struct mk_conn conn;
};
/* Each idle session has one: what few need, or for a time, is elsewhere. */
_Static_assert(sizeof(struct mk_tcp_stream) <= 216, "an idle session needs more memory");

enum mk_link_state { MK_LINK_OPEN, MK_LINK_ENDING };
enum mk_link_pauser { MK_PAUSED_BY_PLUGIN = 1, MK_PAUSED_BY_STREAM = 2 };
/* stream/link.c; on a worker's list until it ends. */
struct mk_link {
	uint32_t magic;                /* MK_LINK_MAGIC                         */
	uint8_t state;                 /* enum mk_link_state                    */
	bool is_idle;                  /* no stream: counted as not logged in   */
	bool is_apart;                 /* apart.c: its connection has no socket */
	uint8_t pauses;                /* enum mk_link_pauser                   */
	struct mk_conn conn;
	struct mk_inst *inst;
	const struct mk_link_ops *ops; /* NULL: accepted() did not take it      */
	void *data;
	struct mk_acceptor *acceptor;  /* ref; its stream has another; NULL: we
	                                * connected                             */
	struct mk_stream *stream;
	const struct mk_framing *framing;
	void (*moved)(struct mk_link *l);      /* NULL unless it is moving      */
	struct mk_list list;
	struct mk_addr peer;
	char *carried_note;            /* not NULL: it comes through another region (carry_link.c) */
	/* of a client's stream */
	int64_t keepalive_ms;          /* -1: as limits say                     */
	char *see_other_uri;
	/* to another server */
	char *own;                     /* whose certificate we show             */
	struct reaching *reaching;     /* until one of its addresses answers    */
	int reached;                   /* which one did; -1: none yet           */
	bool is_undecided;             /* mk_link_accept_undecided, until its first byte */
	bool is_essential;             /* this and the next: meerkat/descriptors.h */
	struct mk_jid *consumer;       /* ref, or NULL                          */
	uint64_t sent;                 /* bytes                                 */
};
#define MK_LINK_MAGIC 0x6c696e6bu

/* Limits in force, a snapshot: valid until the callback ends. */
const struct mk_config_limits *mk_limits(void);
/* Main thread. */
void mk_limits_set(const struct mk_config_limits *l);

/* in, out: by enum mk_stanza_kind. */
struct mk_stream_metrics { uint32_t open, waiting, errors, in[4], out[4]; };
extern struct mk_stream_metrics mk_stream_metrics;

/* stream.c */
struct mk_stream *mk_stream_new(struct mk_acceptor *c, int fd, const struct mk_addr *peer);
/* The same for a connection whose TLS handshake another listener has made (mk_conn_hand_over). */
void mk_stream_take_over(struct mk_acceptor *c, struct mk_conn *from, const struct mk_addr *peer);
/* A callback that looked at st (busy++) is through; may free it. */
void mk_stream_leave(struct mk_stream *st);
/* Closes the connection and lets go of the session; why: what the session is told. */
void mk_stream_shut(struct mk_stream *st, enum mk_close_reason why);
/* <close/> that sends the client elsewhere (RFC 7395 3.6.1), then the end. */
void mk_stream_redirect_uri(struct mk_stream *st, const char *uri);
/* NULL if it didn't, or "". */
static inline const char *mk_stream_told(const struct mk_stream *st, enum mk_told_what what)
{
	return st->told != NULL && st->told->at[what] != 0
		? (const char *)st->told + st->told->at[what] : NULL;
}
/* text: less than 65 bytes unless it is the seed; NULL forgets it. */
void mk_stream_told_set(struct mk_stream *st, enum mk_told_what what, const char *text);
/* fn runs once, instead of the next keep-alive, until mk_stream_timer_again. */
void mk_stream_timer_start(struct mk_stream *st, int64_t delay_ms, void (*fn)(struct mk_wtimer *t));
/* The timer of a bound stream goes back to keep-alives. */
void mk_stream_timer_again(struct mk_stream *st);
/* What it carries is open: the clock for that stops, keep-alives begin if they
 * are set. */
void mk_stream_bound(struct mk_stream *st);
/* The login is over, if a session is open and nothing is left to say of it. */
void mk_login_over(struct mk_stream *st);
/* Fires session_resumed if it is due. */
void mk_stream_after_handler(struct mk_stream *st);
/* Moves to the home of st->jid, then fn runs there (or at once). */
void mk_stream_go_home(struct mk_stream *st, void (*fn)(struct mk_stream *st));
/* Of a bound stream: limits of stanzas, and keep-alives. */
void mk_stream_pace(struct mk_stream *st);
extern const struct mk_conn_ops mk_stream_conn_ops;
/* Likewise: of links. */
extern const struct mk_conn_ops mk_link_conn_ops;
/* busy.c: for mk_conn_meter, whom connections keep a worker busy for. */
extern const struct mk_conn_meter mk_stream_meter;
/* Streams of this worker that have no session yet. */
uint32_t mk_streams_logging_in(void);
/* Another process serves all streams that were packed: they are not touched any more. All others get
 * <system-shutdown/>. No handler hears of it. After mk_workers_hear_last. */
void mk_streams_handed_over(void);
/* Blocks the streams of this worker's sessions. */
void mk_streams_stop_reading(void);
/* For an orderly stop: ends this worker's logins, and some of its sessions. True: call it again later. */
bool mk_streams_close_some(void);
/* That has begun on this worker. */
bool mk_streams_are_ending(void);
uint32_t mk_streams_preauth(void);
/* Whether so many connections that have not logged in exceed this worker's part of limits.preauth_total. */
bool mk_preauth_exceeds_limit(uint32_t count);
/* Whether a new client would exceed that limit, and the oldest login must not be closed for it yet. */
bool mk_preauth_is_busy(void);
/* As mk_conn_ops.may_defer. */
bool mk_stream_may_defer(struct mk_stream *st, bool has_ended);
/* Closed, but their last bytes are not written yet. */
uint32_t mk_streams_lingering(void);
bool mk_stream_may_plain(const struct mk_stream *st);
void mk_streams_worker_init(struct mk_worker *w);
void mk_streams_worker_fini(struct mk_worker *w);

/* admit.c; all of it concerns this worker */
/* mk_stream_new, now or when the worker has time for another login. */
void mk_admit(struct mk_acceptor *c, int fd, const struct mk_addr *peer);
/* A connection has stopped counting for limits.preauth_total. */
void mk_admission_has_room(void);
uint32_t mk_admission_waiting(void);
/* Whether more clients wait than half of limits.preauth_total allows. */
bool mk_admission_is_full(void);
void mk_admission_close_all(void);

/* failure.c */
enum mk_failed_stage { MK_FAILED_TLS, MK_FAILED_STREAM, MK_FAILED_SASL };
/* Main thread, before there are workers. */
void mk_failures_init(void);
/* Somebody did not get in; reason: a condition of SASL or of stream errors. */
void mk_failure_count(enum mk_failed_stage stage, const char *reason);
/* c is lost: counted and logged if it was in its TLS handshake. */
void mk_failure_tls(const struct mk_conn *c, const struct mk_acceptor *a, const struct mk_addr *peer);

/* input.c */
void mk_input_worker_init(void);
void mk_input_worker_fini(void);
/* This worker's. */
struct mk_parser *mk_input_parser(void);
/* Whether an element that isn't all there yet is a stream header: it would never end, and
 * take everything behind it for its content. */
bool mk_input_begins_stream(const char *p, size_t n);
/* The stream error for what the scanner refused, and its text or NULL. */
const char *mk_input_refusal(const struct mk_scan *s, enum mk_scan_result r, const char **text_out);
/* Bytes of st's own connection; overwritten if they may hold a secret. */
void mk_input_data(struct mk_stream *st, const char *p, size_t n);
/* Drops (and wipes) what is kept of an element that is not complete. */
void mk_input_free(struct mk_stream *st);
/* No input is handled until unblocked, which handles what waited. */
void mk_stream_block(struct mk_stream *st);
void mk_stream_unblock(struct mk_stream *st);
/* The same in a task of its own. */
void mk_stream_unblock_soon(struct mk_stream *st);
/* The client has gone. The stream ends, but first handles the input that has arrived. */
void mk_stream_hung_up(struct mk_stream *st);
static inline bool mk_stream_is_deaf(const struct mk_stream *st)
{
	return st->phase == MK_PHASE_CLOSED || (st->flags & (MK_ST_BLOCKED | MK_ST_PEER_CLOSED));
}

/* client.c */
/* The client's header, or <open/>: answers it and sends the features, or an error. */
void mk_client_opened(struct mk_stream *st, const struct mk_stream_header *h);
/* An element that is no stanza, or one before bind. */
void mk_client_nonza(struct mk_stream *st, const struct mk_elem *e);
/* A stanza of ses; s is taken. given: what mk_stanza_adopt told. */
void mk_client_stanza(struct mk_stream *st, struct mk_session *ses, struct mk_stanza *s,
	struct mk_given *given);
/* After <proceed/>: forgets the clear stream, the handshake starts. */
void mk_client_begin_tls(struct mk_stream *st);
void mk_client_secured(struct mk_stream *st);

/* Each element is a message that stands alone, <open/> and <close/> are the header and the end. */
static inline bool mk_stream_is_framed(const struct mk_stream *st)
{
	return st->link != NULL && !(st->flags & MK_ST_BYTES);
}

/* apart.c: its stream wrote n bytes, or took something or may again. */
void mk_apart_wrote(struct mk_link *l, size_t n);
void mk_apart_used(struct mk_link *l);
/* Bytes that it wrote in this turn, which framing->unsent need not count. */
uint32_t mk_apart_fresh(const struct mk_link *l);

/* In a cluster, output may wait until the backup node has a replica of the session. This writes it now. */
static inline void mk_stream_let_all_out(struct mk_stream *st)
{
	if (MK_UNLIKELY(st->flags & MK_ST_WITHHELD))
		mk_cluster->withheld_flush(st);
}
/* The bytes of such output if they are many, else 0. */
static inline uint32_t mk_stream_withheld(const struct mk_stream *st)
{
	return MK_UNLIKELY(st->flags & MK_ST_WITHHELD) ? mk_cluster->withheld_bytes(st) : 0;
}
/* Whether the client is connected to another node. */
static inline bool mk_stream_is_guest(const struct mk_stream *st)
{
	return mk_cluster != NULL && mk_cluster->is_proxied(st);
}

/* output.c */
/*
 * A stream is congested with more unsent bytes than this, and then gets no stanzas (session/backlog.h).
 * The rest of the limit is for the stanza that crosses this mark, for output that is on its way from
 * another node, and for elements that are no stanzas.
 */
static inline uint32_t mk_stream_mark_bytes(const struct mk_stream *st) { return st->conn->out.limit / 4; }
bool mk_stream_is_congested(struct mk_stream *st);
/* The client may have made room. */
void mk_stream_drained(struct mk_stream *st);
/* Raises the output limit so that an element of n bytes is not above the mark. */
void mk_stream_make_room(struct mk_stream *st, size_t n);
static inline void mk_stream_put_now(struct mk_stream *st, const char *p, size_t n)
{
	if (MK_UNLIKELY(n > mk_stream_mark_bytes(st)))
		mk_stream_make_room(st, n);
	if (st->link == NULL) {
		mk_conn_send(st->conn, p, n);
		return;
	}
	st->link->framing->write(st->link, p, n);
	if (st->link->is_apart)
		mk_apart_wrote(st->link, n);
}
/* One element; with a link, a message. */
static inline void mk_stream_put(struct mk_stream *st, const char *p, size_t n)
{
	if (MK_LIKELY(mk_cluster == NULL) || !mk_cluster->withheld_add(st, p, n))
		mk_stream_put_now(st, p, n);
}
/* The default namespace where elements are written: none in a message of its own. */
static inline const char *mk_stream_outer_ns(const struct mk_stream *st)
{
	return mk_stream_is_framed(st) ? "" : MK_NS_CLIENT;
}
/* What the parser has to know of the header. */
static inline const char *mk_stream_seed(const struct mk_stream *st)
{
	return mk_stream_is_framed(st) ? MK_PARSE_ALONE : mk_stream_told(st, MK_TOLD_SEED);
}
void mk_stream_writez(struct mk_stream *st, const char *xml_literal);
void mk_stream_send_header(struct mk_stream *st);
void mk_stream_send_features(struct mk_stream *st);
/* As struct mk_transport_ops says. */
void mk_stream_send_stanza(struct mk_stream *st, struct mk_stanza *s, const struct mk_jid *to);
void mk_stream_soon(const struct mk_stream *st);
/* An error and the end tag; content: the text of the condition's element. Nothing if st
 * is closed, or in a handshake. */
void mk_stream_send_error(struct mk_stream *st, const char *condition, const char *text,
	const char *content, const struct mk_elem *detail);
void mk_stream_say_end(struct mk_stream *st);

/* pack.c: as struct mk_transport_ops says. */
int  mk_stream_pack(struct mk_stream *st, struct mk_pack *p);
struct mk_stream *mk_stream_unpack(struct mk_session *s, struct mk_unpack *u);
void mk_stream_go_on(struct mk_stream *st);
/* Their parts, for fronts and guests: what is known of the client; that and its connection. */
void mk_stream_pack_client(const struct mk_stream *st, struct mk_pack *p);
void mk_stream_unpack_client(struct mk_stream *st, struct mk_unpack *u);
int  mk_stream_pack_connection(struct mk_stream *st, struct mk_pack *p);
struct mk_stream *mk_stream_unpack_connection(struct mk_unpack *u);    /* or NULL */
void mk_stream_start_connection(struct mk_stream *st);
/* A bound one over l, of which nothing else is set. */
struct mk_stream *mk_stream_came_over(struct mk_link *l);

/* sasl.c */
/* Features are added as text, here and in bind.c: each login gets them twice. */
void mk_sasl_features(struct mk_stream *st, struct mk_buf *b);
bool mk_sasl_element(struct mk_stream *st, const struct mk_elem *e);   /* false: not its own */
void mk_sasl_drop(struct mk_stream *st);       /* the stream ends           */
/* Another node goes on with st, which has logged in: what it has to know is written into e. */
void mk_sasl_hand_over(const struct mk_stream *st, struct mk_elem *e);
/* The other node's side. */
void mk_sasl_take_over(struct mk_stream *st, const struct mk_elem *e);
/* What the mechanism said with success, in base64; n 0 if nothing. Turn arena. */
struct mk_str mk_sasl_additional(struct mk_stream *st);
/* That has been told. */
void mk_sasl_said(struct mk_stream *st);
/* What mk_sasl_answer was asked for. */
void mk_sasl_add_answers(struct mk_stream *st, struct mk_elem *success);

/* scram_keys.c */
void mk_upgrade_features(const struct mk_stream *st, struct mk_buf *b);
/* At home, of who has proved to know the password. true: mk_sasl2_finish follows once the tasks are
 * done that the client asked for. */
bool mk_upgrade_begin(struct mk_stream *st);
/* An element of SASL2 while there is login->upgrade. */
void mk_upgrade_element(struct mk_stream *st, const struct mk_elem *e);
void mk_upgrade_drop(struct mk_stream *st);

/* bind.c */
void mk_bind_features(const struct mk_stream *st, struct mk_buf *b);
void mk_bind2_features(const struct mk_stream *st, struct mk_buf *b);
/* An IQ before bind: bind, or an answer; false: not allowed yet. */
bool mk_bind_iq(struct mk_stream *st, struct mk_stanza *s);
/* SASL2's last step at home: inline requests, Bind 2, <success/>, features. */
void mk_sasl2_finish(struct mk_stream *st);
/* <session/> of RFC 3921, a no-op, and a second bind, to the server or oneself. */
bool mk_session_iq(struct mk_session *ses, struct mk_stanza *s);

/* stream.c, for cluster/proxy and carry.h */
/* The address at which st's client reaches that node, valid in this loop iteration; NULL if unknown. */
const char *mk_stream_node_address(const struct mk_stream *st, int node);
/* address, which names the port for STARTTLS if any, as st's client can use it. Valid likewise. */
const char *mk_stream_usable_address(const struct mk_stream *st, const char *address);
/* Only its connection stays; pace takes the place of its own, and is freed with it. */
void mk_stream_become_front(struct mk_stream *st, struct mk_pace *pace);
/* st has logged in, and its home is asked for again. */
void mk_stream_look_for_home(struct mk_stream *st);
/* A stream over l, of a client whom another node has logged in. */
struct mk_stream *mk_stream_new_guest(struct mk_link *l, struct mk_acceptor *c,
	const struct mk_jid *account, struct mk_domain *domain);
/* As mk_session_unsent. */
uint32_t mk_stream_unsent(struct mk_stream *st);

/* stream.c, for link.c */
/* A stream whose connection is l's; the time to log in starts. */
struct mk_stream *mk_stream_new_over(struct mk_link *l);
void mk_stream_link_closed(struct mk_stream *st, enum mk_conn_close why);
/* Its connection is done: st and link may be freed. */
void mk_stream_link_done(struct mk_stream *st);

/* link.c */
/* carried_note: NULL, or as mk_link_carried_note; then TLS has ended in another region. */
void mk_link_accept(struct mk_acceptor *c, int fd, const struct mk_addr *peer, const char *carried_note);
/* The same, but if its first byte is '<', it goes to c's sibling of kind c2s (stream/alpn.h). */
void mk_link_accept_undecided(struct mk_acceptor *c, int fd, const struct mk_addr *peer);
/* Its stream is over and has said all: framing's end, then closes. */
void mk_link_stream_ended(struct mk_link *l, bool lost);
void mk_link_free(struct mk_link *l);
/* l is zeroed. It is on this worker's list from now on. */
void mk_link_init(struct mk_link *l, int fd, const struct mk_addr *peer);
/* As mk_stream_over, for one that counts as a stream that waits for a login. */
struct mk_stream *mk_link_carry(struct mk_link *l, const struct mk_framing *f,
	const struct mk_framing_conf *conf);
/* It goes to another worker with its stream, and fn(l) runs there; false: the plugin stops.
 * unread: as mk_conn_move. */
bool mk_link_move(struct mk_link *l, struct mk_worker *to, void (*fn)(struct mk_link *l),
	const char *unread, size_t unread_n);
/* Of this worker, when a new program has taken over: streams with servers and components end. */
void mk_links_part(void);
/* An accepted, authenticated link without a client's stream, for the new process of an upgrade. There it is
 * not started yet, and its owner has to close it if u has failed. NULL: its socket did not come. */
bool mk_link_can_pack(const struct mk_link *l);
int  mk_link_count_as_accepted(struct mk_link *l);
void mk_link_pack(const struct mk_link *l, struct mk_pack *p);
struct mk_link *mk_link_unpack(struct mk_unpack *u);
/* xmlstream.c: that of l, if there is one. */
void mk_xmlstream_part(struct mk_link *l);
/* The same: the other side of l is reached, and TLS is up if there is any. That may close l. */
void mk_xmlstream_reached(struct mk_link *l);
/* The same: l is about to end, and its stream handles what it has kept for later. That may close l. */
void mk_xmlstream_hear_out(struct mk_link *l);
/* l reads nothing as long as anybody pauses it. */
void mk_link_pause_for(struct mk_link *l, enum mk_link_pauser who, bool pauses);
void mk_links_worker_init(void);
/* Of this worker: those of i (NULL: all) that carry no stream; told STOPPED. */
void mk_links_close_all(const struct mk_inst *i);
/* Streams of this worker over links of i. */
void mk_links_drop(struct mk_inst *i);
uint32_t mk_links_lingering(void);

/* apart.c: of links that are apart */
/* A new one, for a stream, which is still to be set, as is framing. */
struct mk_link *mk_apart_link(const struct mk_addr *peer, bool is_encrypted);
bool mk_apart_is_encrypted(const struct mk_link *l);
const struct mk_tls_chain *mk_apart_chain(const struct mk_link *l);
void mk_apart_leaves(struct mk_link *l);
void mk_apart_arrived(struct mk_link *l);
void mk_apart_ended(struct mk_link *l);

/* accept.c */
struct mk_tls_store;
/* m: the module of a kind that is not c2s, whose instance is inst. */
int  mk_acceptor_start(const struct mk_config_listener *l, const struct mk_config *c,
	struct mk_tls_store *tls, struct mk_module *m, struct mk_inst *inst,
	struct mk_diag *d, struct mk_acceptor **out);
/* Takes a connection that has passed the limits of its address. Workers only. */
void mk_acceptor_take(struct mk_acceptor *c, int fd, const struct mk_addr *peer);
/* While it pauses, new connections wait. Main thread. */
void mk_acceptor_pause(struct mk_acceptor *c, bool pauses);
/* A reference to the listener of that kind which shares c's port, or NULL. Workers only. */
struct mk_acceptor *mk_acceptor_sibling(const struct mk_acceptor *c, const char *kind);
/* What p is as a kind of listener, or NULL. */
const struct mk_transport *mk_plugin_transport(const struct mk_plugin *p);
/* Settings of a listener of kind p, checked; of arena. where names it. */
int  mk_acceptor_check(const struct mk_config_listener *l, const struct mk_plugin *p,
	const char *where, struct mk_arena *arena, struct mk_diag *d, void **values_out);
/* Stops accepting; drops the caller's reference. */
void mk_acceptor_stop(struct mk_acceptor **c);
void mk_acceptor_unref(struct mk_acceptor **c);
/* A reference to the one that was started under that name. If there is none any more, its
 * connections live on with one that listens to nothing. Any thread. */
struct mk_acceptor *mk_acceptor_for(struct mk_str name, uint16_t port);
/* A reference to the first that was started with this plugin's kind, or NULL. Any thread. */
struct mk_acceptor *mk_acceptor_of_kind(const char *kind);
/* For mk_link_conf_now: the settings of c, or of the listener that has replaced it. Workers only. */
const void *mk_acceptor_conf_now(const struct mk_acceptor *c);
/* What clients may send: as the listener's shaper says, else as limits do. */
struct mk_config_shaper mk_acceptor_rates(const struct mk_acceptor *c);
/* Whether peer is one of mk_transport.proxies. Any thread. */
bool mk_acceptor_is_proxy(const struct mk_acceptor *c, const struct mk_addr *peer);
/* Those of i's first listener; no limit if it has none. Any worker. */
struct mk_config_shaper mk_acceptor_rates_of(const struct mk_inst *i);

#endif
