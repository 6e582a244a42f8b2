/*
 * s2s/s2s.h - declarations shared by the plugin's files
 *
 * Each remote domain has a home worker, chosen by its address, which owns its outgoing streams and
 * queued stanzas. Incoming streams stay on the worker that accepted them.
 */
#ifndef S2S_S2S_H
#define S2S_S2S_H

#include <meerkat/drain.h>
#include <meerkat/plugin.h>
#include <meerkat/server.h>
#include <meerkat/svc/posh.h>
#include <meerkat/transport.h>
#include <meerkat/xmlstream.h>

#define NS_BIDI "urn:xmpp:bidi"
#define NS_BIDI_FEATURE "urn:xmpp:features:bidi"
#define NS_CLIENT "jabber:client"      /* as everywhere in the server           */
#define NS_DIALBACK "jabber:server:dialback"
#define NS_DIALBACK_FEATURE "urn:xmpp:features:dialback"
#define NS_LIMITS "urn:xmpp:stream-limits:0"
#define NS_SASL "urn:ietf:params:xml:ns:xmpp-sasl"
#define NS_STANZAS "urn:ietf:params:xml:ns:xmpp-stanzas"
#define NS_SM "urn:xmpp:sm:3"
#define NS_STREAM "http://etherx.jabber.org/streams"
#define NS_STREAMS "urn:ietf:params:xml:ns:xmpp-streams"
#define NS_TLS "urn:ietf:params:xml:ns:xmpp-tls"

enum metric { M_OUT, M_IN, M_SENT, M_RECEIVED, M_RETURNED, M_REFUSED, M_UNASKED };

/* ---- settings (conf.c) --------------------------------------------------------------- */

/* How another server must authenticate. No value accepts a domain without authentication. */
enum require { REQUIRE_CERTIFICATE, REQUIRE_DIALBACK, REQUIRE_NONE };

struct settings {
	struct mk_conf_list allow, deny;
	int require;
	const char *trusted, *secret;
	int64_t queue, queue_time, connect_timeout, retry, idle_timeout, ping, max_stanza_in, max_stanza_out;
	struct mk_conf_map domains, host_types;
};
struct domain_settings {
	struct mk_conf_list connect, addresses;
	bool direct_tls, zero_handshake;
	int require;
};
struct listener_settings { bool zero_handshake; };

extern const struct mk_conf_schema schema, listener_schema;
int settings_check(const struct mk_conf_view *v, struct mk_diag *d);
/* The settings for a remote domain, or NULL. Borrowed, like mk_inst_conf. */
const struct domain_settings *settings_of(const struct mk_inst *i, struct mk_str domain);
enum require settings_require(const struct mk_inst *i, struct mk_str domain);
/* Whether streams with its server have no handshake (XEP-0361). */
bool settings_zero(const struct mk_inst *i, struct mk_str domain);
/* Parses "192.0.2.1:5269" or "[2001:db8::1]:5269"; the default port is 5269. The address is allocated
 * in a. */
int place_read(struct mk_arena *a, const char *text, const char **address_out, uint16_t *port_out);
/* Whether an address of ours and a remote domain may write to each other. */
bool may_talk(const struct mk_inst *i, const struct mk_jid *ours, struct mk_str domain);
/* Whether a host type (NULL: the server as a whole) may talk with domain. settings_type, below, returns
 * the name of the k-th host type that has settings, or NULL. */
bool settings_allow(const struct mk_inst *i, const char *type, struct mk_str domain);
/* Whether the domains of this host type may talk with any other server. */
bool settings_federates(const struct mk_inst *i, const char *type);
const char *settings_type(const struct mk_inst *i, uint32_t k);

/* ---- the stored list of blocked servers (blocked.c) ---------------------------------- */

extern const struct mk_table *const blocked_tables[];
extern const struct mk_command command_block, command_unblock, command_blocked;
int blocked_start(struct mk_inst *i);
/* The entry that blocks a domain: that domain or one above it, as a part of it. n 0: none. Any thread. */
struct mk_str blocked_by(struct mk_str domain);

/* ---- dialback keys (key.c) ----------------------------------------------------------- */

#define KEY_SIZE 65
/* Derives the dialback secret from the operator's text or from random bytes. */
void secret_make(struct mk_str text, char out[KEY_SIZE]);
/* Computes a dialback key (XEP-0185). receiving: the domain that verifies it; sender: the one that
 * sends it. */
void key_make(const char *secret, struct mk_str receiving, struct mk_str sender, const char *id,
	char out[KEY_SIZE]);
bool key_is(const char *secret, struct mk_str receiving, struct mk_str sender, const char *id,
	struct mk_str key);

/* ---- the instance (s2s.c) ------------------------------------------------------------ */

struct s2s {
	struct mk_link_tls *tls;
	char secret[KEY_SIZE];         /* of the settings, hashed; or ""        */
};
static inline const struct s2s *s2s_of(const struct mk_inst *i) { return mk_inst_data(i); }

/* Whether the other side of l has shown a certificate that the web server of domain names. */
bool posh_proves(const struct mk_inst *i, const struct mk_link *l, const struct mk_jid *domain,
	const struct mk_posh_answer *a);
/* What authenticates the peer of l as `from` without a handshake, such as "its address"; NULL if
 * nothing does. */
const char *zero_proof(const struct mk_inst *i, const struct mk_link *l, const struct mk_jid *from);
/* The configured dialback secret, or those shared by all nodes. Returns their number; the first signs. */
unsigned dialback_secrets(const struct mk_inst *i, char out[MK_SIGNING_KEYS][KEY_SIZE]);
/* Builds a dialback request or answer, <db:NAME from to [id] [type]/>, in the turn's arena. */
struct mk_elem *dialback_new(const char *name, const char *from, const char *to, const char *id,
	const char *type);
/* The same with an error (XEP-0220 2.5). */
struct mk_elem *dialback_error(const char *name, const char *from, const char *to, const char *id,
	const char *condition);
/* <stream:error/> with a condition, to be written before the stream is closed. In the turn's arena. */
struct mk_elem *stream_error(const char *condition);
/* Parses a domain JID. Returns a new reference, or NULL if text is not a domain. */
struct mk_jid *domain_read(const char *text);

/* ---- a cache by name, whose unused entries expire (shelf.c) --------------------------- */

/* The first member of a cache entry. The cache owns the entry. */
struct kept {
	const char *name;
	mk_usec unused_since;
	struct kept *newer, *older;    /* in the list of unused entries         */
};
struct shelf {
	void *tree;
	struct kept *newest, *oldest;  /* the unused entries                    */
	unsigned unused;
	unsigned max;                  /* the limit of unused entries           */
	int64_t seconds;               /* how long unused entries stay; 0: no limit */
	void (*free)(void *thing);
};
/* Adds an entry, marked as in use. */
void shelf_add(struct shelf *s, struct kept *k);
struct kept *shelf_find(struct shelf *s, const char *name);
/* Mark an entry as unused, and as in use again. */
void shelf_leave(struct shelf *s, struct kept *k);
void shelf_take(struct shelf *s, struct kept *k);
void shelf_clear(struct shelf *s);

/* ---- the limit on dialback verifications per IP address (credit.c) -------------------- */

/* Takes credit for one key. False if the address has sent too many invalid keys. address: as
 * mk_link_remote. Any thread. */
bool credit_take(const char *address);
/* Refunds the credit for a key that was valid. */
void credit_give_back(const char *address);
void credits_free(void);

/* ---- the connection history of remote domains (record.c, ctl.c) ---------------------- */

/* One domain's history, for operators. Reference-counted, and cached for a while when unused. Any
 * thread. */
struct record;
struct record *record_get(const char *domain);
void record_put(struct record **r);
enum record_side { TO_IT, FROM_IT, REJECTED /* the last such stanza */, SIDES };
/* Starts a new attempt, and discards the lines of the previous one. */
void record_begin(struct record *r, enum record_side side);
/* Appends a sentence to the history. */
void record_say(struct record *r, enum record_side side, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Starts the line that quotes the other server. */
#define PEER_SAYS "The other server says: "
/* Starts the line about the records of the domain here. */
#define OWN_DNS "In DNS, the domain of this server "
/* Starts the line about a valid certificate of another domain. */
#define OTHER_DOMAIN "With direct TLS, the server has shown the certificate of "
/* Ends a line about a fault that is no reason for a failure. */
#define NOT_NEEDED "This does not stop the connection, as the setting \"require\" demands no valid " \
	"certificate of this domain."
/* In the line about a refused stream, before the fault. */
#define ITS_CERTIFICATE "; its certificate proves nothing: "
/* The line from when a dialback key was sent. */
#define KEY_SENT "Dialback: this server has sent its key, and waits for the other server to check it."
/* Adds a PEER_SAYS line for a text that the other server has sent, unless that is empty. */
void record_quote(struct record *r, enum record_side side, struct mk_str text);
enum record_state { STATE_IDLE, STATE_CONNECTING, STATE_OPEN, STATE_FAILED };
void record_set(struct record *r, enum record_state state);
/* Whether the state has ever been STATE_OPEN. */
bool record_was_reached(const struct record *r);
/* Adjust the number of authenticated incoming streams, and of queued stanzas. */
void record_in(struct record *r, int more);
void record_waits(struct record *r, int more);

/* A record as passed to told_fn; valid during the call. */
struct told { const char *domain, *trail[SIDES]; enum record_state state; int in, waits;
	int64_t since_ms[SIDES]; };
typedef void told_fn(const struct told *t, void *arg);
/* Calls fn for the record of domain, or for all if it is NULL. Returns their number. */
int records_each(const char *domain, told_fn *fn, void *arg);
void records_free(void);

/* advice.c: returns static advice for the history of a failed attempt, or NULL. *by_clock_out: the
 * local clock may be the cause. */
const char *advice_for(const char *trail, bool *by_clock_out);

extern const struct mk_command *const commands[];

struct mk_check;
int s2s_health_start(struct mk_inst *i);
void s2s_health(struct mk_inst *i, struct mk_check *c, struct mk_store *st);

/* ---- to other servers (remote.c: domains and what waits; out.c: streams) ------------- */

extern uint32_t remotes_slot;          /* struct remotes                    */
void remotes_end(void *data);          /* the slot's destructor            */
/* The entity slot that holds a remote domain's struct remote *, for upgrades (pack.c). */
extern uint32_t remote_slot;
void remote_detach(void *data);
int remote_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p);
int remote_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version);
enum mk_verdict remote_stanza(struct mk_inst *i, struct mk_ev_stanza *ev);

/* A dialback verification: asks a remote domain to confirm a key that arrived on an incoming stream. */
struct question {
	struct question *next;
	struct mk_jid *from, *to;      /* the domain pair to authenticate: remote, local */
	char *id, *key;
	unsigned worker;               /* of the stream                         */
	const char *condition;         /* "valid", "invalid", or that of an error; static */
};
void question_free(struct question *q);
/* Takes q back to its stream, with an answer. */
void question_back(struct mk_inst *i, struct question *q, const char *condition);
/* Takes q and sends it to the remote domain. question_answered then runs on q->worker. Any worker. */
void remote_ask(struct mk_inst *i, struct question *q);
/* The domain's server has connected to us, so it is up: ends the pause after a failure. Any worker. */
void remote_is_up(struct mk_inst *i, const struct mk_jid *domain);
/* Closes the streams to a domain, and lets it be tried again at once. Any thread. */
void remote_reset(struct mk_inst *i, const struct mk_jid *domain);

/* ---- before an upgrade or a stop (drain.c) --------------------------------------------- */

extern const struct mk_drain drain;
/* The drain stage of this worker. */
enum mk_drain_stage drain_stage(void);
/* True while the whole server stops. It can't journal stanzas any more, so it accepts none that the
 * other server counts (XEP-0198). That server resends them later, or bounces them. */
bool drain_is_stopping(void);

/* ---- stanzas that can't pass (reject.c) ------------------------------------------------ */

/* A rejected stanza from another server. A malformed address is reduced to its domain. */
struct rejected {
	const struct mk_elem *element;
	struct mk_jid *from, *to;
	bool is_from_whole, is_to_whole;
};
/* e: its start tag, or NULL. False: e is no stanza, or it does not name both domains. */
bool rejected_read(struct rejected *r, const struct mk_elem *e);
void rejected_free(struct rejected *r);
/* Answers and logs it. The caller has checked that the stream may write from and to these addresses. */
void reject_incoming(struct mk_inst *i, const struct rejected *r, const char *why);
/* Routes *s, which the stream will acknowledge, or returns it if the journal can't keep it. Takes *s. */
void take_incoming_kept(struct mk_stanza **s);

/* ---- stanzas by a stream that the other server has opened (XEP-0288; out.c) ------------ */

struct in;
struct out;
/* Creates an out that sends to domain on the incoming stream host, which must be on that domain's home
 * worker. x is its XML stream, and ours the local domain in its header. */
struct out *out_over(struct mk_inst *i, struct in *host, struct mk_xmlstream *x,
	const struct mk_jid *domain, const struct mk_jid *ours);
/* XEP-0198: out_counts starts counting from the server's count. out_count handles an acknowledgement,
 * and may free o and host. */
void out_counts(struct out *o, uint32_t handled);
void out_count(struct out *o, const struct mk_elem *e);
void out_drained(struct out *o);
/* Its stream was handed over by an upgrade, and can be used again. */
void out_continue(struct out *o);
/* Our domain that it was opened for. */
const struct mk_jid *out_from(const struct out *o);
/* True if o is handed to the new process at an upgrade (pack.c). */
bool out_is_packed(const struct out *o);
/* The server has closed the stream: what is sent from now on goes by another one. */
void out_pause(struct out *o);
/* Detaches o from its incoming stream, which is ending; x is still valid. o opens its own stream for
 * the remaining stanzas. If id is not NULL, it first waits for the other server to resume the stream
 * with that id and report its count. */
void out_leave(struct out *o, const char *id);
/* host has ended with a stream error of the other server's; before out_leave. */
void out_blame(struct out *o, const char *condition, const char *text);
/* The same as out_leave, as the plugin stops. */
void out_leave_for_good(struct out *o);
/* The other server has resumed the stream `id`, with this count of our stanzas. o carries them now. */
void out_resumed(struct out *o, const char *id, uint32_t handled);

/* ---- stanzas that other servers have sent (tally.c) ---------------------------------- */

#define RESUME_S 300                   /* a count outlives its stream so long */
#define STREAM_ID_SIZE 64
#define TALLY_ID_SIZE 40
struct tally;
/* Creates the tally for an incoming stream of this worker, opened by `from`. The stream counts in
 * *counts until tally_end, and is the tally's only user. */
struct tally *tally_new(const struct mk_jid *from, const char *stream, const uint32_t *counts);
const char *tally_id(const struct tally *t);
/* Records the final count when the stream ends. */
void tally_end(struct tally **t, uint32_t handled);
/* How many stanzas it has counted; false: it is unknown. Only while the workers are quiet. */
bool tally_count(const char *id, uint32_t *handled);
/* Finds the tally's current or last stream. *from is a new reference. Any thread. */
bool tally_find(const char *id, struct mk_jid **from, char stream[STREAM_ID_SIZE], unsigned *worker);
/* A worker slot without data. Its pack hands over the tallies of that worker. */
extern uint32_t tallies_slot;
int tallies_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s, const void *data,
	struct mk_pack *p);
int tallies_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version);
/* Reads an id and a count, and restores that tally. */
void tally_unpack(const struct mk_jid *from, struct mk_unpack *u);
/* Restores a tally of the previous process, unless its id is known already. */
void tally_restore(const char *id, const struct mk_jid *from, uint32_t handled);
/* Attaches a tally whose stream has ended to a new stream of this worker, which continues the count in
 * *handled. NULL if that is not possible. */
struct tally *tally_resume(const char *id, const char *stream, uint32_t *handled);
void tallies_free(void);

/* ---- from other servers (in.c) ------------------------------------------------------- */

/* A worker's incoming streams, by id. */
struct ins { void *tree; };
extern uint32_t ins_slot;
void in_accepted(struct mk_inst *i, struct mk_link *l);
/* Takes q. */
void question_answered(struct mk_inst *i, void *q);
/* Whether the other side has named this domain of ours, and may be answered from there. */
bool in_knows(const struct in *n, const struct mk_jid *ours);
/* The tally by which the other side can resume the stream; NULL: it can't. */
const struct tally *in_tally(const struct in *n, uint32_t *handled);
/* Acknowledges what came, closes our half of the stream, and reads on until the other server closes it. */
void in_finish(struct in *n);
/* One step of MK_DRAIN_UPGRADE or MK_DRAIN_CLOSE. True: there is nothing to wait for. */
bool in_drain(struct in *n);
/* Closes the stream; its out is over already. */
void in_end(struct in *n);

/* ---- incoming streams go to the new process of an upgrade (handover.c) ---------------- */

/* Whether n can be handed over once its dialback keys are answered; whether it is if the workers pack
 * now. */
bool in_can_hand_over(const struct in *n);
bool in_is_handed_over(const struct in *n);
/* The pack and unpack callbacks of ins_slot. */
int ins_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s, const void *data,
	struct mk_pack *p);
int ins_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version);
/* pack.c: for an o that sends on such a stream, pack and unpack the stanzas in flight and the server's
 * count. */
void out_pack_flight(struct out *o, struct mk_pack *p);
void out_unpack_flight(struct out *o, struct mk_unpack *u);

#endif
