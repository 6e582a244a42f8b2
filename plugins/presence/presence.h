/*
 * presence/presence.h - what the plugin's files share
 *
 * state.c      the subscription state tables of RFC 6121 A, as a function
 * subscribe.c  subscriptions (RFC 6121 3)
 * session.c    what is known of a session: its presence, who was told
 * retry.c      repeats an initial presence that failed because storage was away
 * ask.c        asks for the presence of contacts
 * absent.c     checks the subscriptions to offline contacts in one read
 * seen.c       in a cluster, the clients of others that an account has seen
 * lost.c       contacts whose node of the cluster is lost
 * replica.c    who else has to hear of a client's end if its node is lost
 * failover.c   tells them, on the backup node
 * regions.c    presence of accounts in other regions
 * commands.c   commands for operators
 * presence.c   presence (RFC 6121 4), and the plugin
 */
#ifndef PRESENCE_H
#define PRESENCE_H

#include <meerkat/compact.h>
#include <meerkat/replica.h>
#include <meerkat/svc/blocking.h>
#include <meerkat/svc/roster.h>

struct presence_conf { int64_t max_directed, max_request, grace; bool preapproval; };

enum presence_metric { BROADCASTS, PROBES, REQUESTS, REQUESTS_REFUSED, REPLICAS };

/* The host type's rosters, and the instance they take. Never NULL: the plugin
 * needs the service. */
const struct mk_roster_svc *rosters(struct mk_inst *i, struct mk_inst **roster_inst);
/* Whether the roster of e is in memory, and has the contact with one of these flags. */
bool has_flag(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *contact, uint32_t any);

/* ---- state.c ---------------------------------------------------------------------- */

enum way { OUTBOUND, INBOUND };
struct step {
	uint32_t flags;                /* enum mk_roster_flag, afterwards       */
	bool passes;                   /* is routed (out), delivered (in)       */
	bool is_answered;              /* in: with "subscribed"                 */
};
/* type: MK_TYPE_SUBSCRIBE ... UNSUBSCRIBED; flags of the other side in the
 * roster of the user who sends (out) or gets it (in). */
struct step subscription_step(enum way way, enum mk_stanza_type type, uint32_t flags);

/* ---- subscribe.c ------------------------------------------------------------------- */

enum mk_verdict subscription_out(struct mk_inst *i, struct mk_ev_stanza *ev);
enum mk_verdict subscription_in(struct mk_inst *i, struct mk_ev_stanza *ev);
/* Requests that wait for a user's answer (3.1.3), as they were kept. */
struct requests;
/* Whether there may be some. */
bool requests_wait(struct mk_inst *i, const struct mk_entity *e);
/* In a job: 0, -MK_EAGAIN, -MK_EIO. */
int  requests_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct requests **out);
void requests_send(const struct requests *q, struct mk_session *s);
void requests_free(struct requests **q);

/* ---- unstored.c; e may be NULL ----------------------------------------------------- */

int  unstored_load_slots(struct mk_module *m);
bool unstored_has(const struct mk_entity *e, const struct mk_jid *contact);
/* contact is a bare address. False if e has no available client, or too many such requests. */
bool unstored_add(struct mk_entity *e, const struct mk_jid *contact);
/* Returns whether there was such a request. */
bool unstored_remove(struct mk_entity *e, const struct mk_jid *contact);

/* ---- session.c --------------------------------------------------------------------- */

/* Addresses, few; references, so that whoever is told by presence (a room) may keep
 * the same. NULL = none. */
struct names { uint32_t n, size; struct mk_jid *v[]; };
static inline uint32_t names_count(const struct names *s) { return s != NULL ? s->n : 0; }
bool names_has(const struct names *s, const struct mk_jid *j);
void names_add(struct names **s, const struct mk_jid *j);
void names_free(struct names **sp);
void names_remove(struct names **s, const struct mk_jid *j);
void names_pack(const struct names *s, struct mk_pack *p);
void names_unpack(struct names **s, struct mk_unpack *u);

struct presence {
	const char *last;              /* the last one sent to all: interned XML without 'from', or NULL */
	struct names *directed;        /* told by directed presence (4.6)       */
	struct names *stopped;         /* who answered with an error (on_error) */
};
/* Each idle session has one. */
_Static_assert(sizeof(struct presence) <= 24, "an idle session needs more memory");
int  presence_load_slots(struct mk_module *m);
struct presence *presence_of(struct mk_session *s);
struct presence *presence_peek(const struct mk_session *s);    /* or NULL */
void presence_clear(struct mk_session *s);
void presence_keep(struct mk_session *s, const struct mk_stanza *st);
/* s's presence as it last told it, without 'to'; NULL if there is none. */
struct mk_stanza *presence_last(const struct mk_session *s);
/* What a user's lists say of presence between a session and others. svc NULL: nothing. */
struct veil {
	const struct mk_blocking_svc *svc;
	struct mk_inst *inst;
	const struct mk_session *session;
	enum mk_blocking_what what;
};
struct veil veil_of(struct mk_inst *i, const struct mk_session *s, enum mk_blocking_what what);
bool veil_lets(const struct veil *v, const struct mk_jid *contact);
/* From every available session of e: its presence. */
void presence_send_all(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *to);

/* ---- retry.c ----------------------------------------------------------------------- */

int  retry_load_slots(struct mk_module *m);
int  retry_start(struct mk_inst *i);
/* The initial presence of s need not be repeated. */
void retry_end(struct mk_session *s);
/* The initial presence of s that has not succeeded yet, or NULL. Borrowed. */
const struct mk_stanza *retry_presence(const struct mk_session *s);

/* ---- ask.c ------------------------------------------------------------------------- */

int  ask_load_slots(struct mk_module *m);
/* Those whose presence s may see. absent may be NULL. */
struct absent;
void ask_contacts(struct mk_inst *i, struct mk_session *s, struct absent *absent);

/* ---- absent.c ---------------------------------------------------------------------- */

enum { PROBES_AT_A_TIME = 500 };
/* An account at this node has an available session, or has none any more. */
void absent_note(const struct mk_jid *account, bool is_online);
/* Those of the first PROBES_AT_A_TIME contacts of e who seem to be offline. NULL: none. The functions below
 * accept that. */
struct absent *absent_find(struct mk_inst *i, const struct mk_entity *e);
/* In a job: reads which of them have the user as a subscriber. After a failure, their homes do that. */
void absent_check(struct mk_inst *i, struct mk_store *st, struct absent *a, const struct mk_jid *user);
/* Call it for each contact, in the order of the roster. True: send this one absent_probe_new. */
bool absent_next_is_checked(struct absent *a, const struct mk_jid *contact);
struct mk_stanza *absent_probe_new(const struct mk_session *s);
void absent_free(struct absent **a);
/* Whether a probe is for an account without sessions, and its sender is known to be subscribed. */
bool absent_is_checked(const struct mk_inst *i, const struct mk_ev_stanza *ev);

/* ---- batch.c ----------------------------------------------------------------------- */

/* Return it for a probe whose recipient has no roster in memory. then gives the verdict, and gets 1 if the
 * sender is subscribed, 0 if that is still unknown, or the error of storage. */
typedef enum mk_verdict batch_fn(struct mk_inst *i, struct mk_ev_stanza *ev, int result);
enum mk_verdict batch_check(struct mk_inst *i, struct mk_ev_stanza *ev, batch_fn *then);

/* ---- seen.c, lost.c, regions.c ------------------------------------------------------ */

int  seen_load_slots(struct mk_module *m);
/* ev is available or unavailable presence for a user. True: it only answers a probe of the server's, and
 * the user's clients have it already. */
bool seen_note(struct mk_inst *i, const struct mk_ev_stanza *ev);
/* A session of e has become available. */
void seen_new_session(const struct mk_entity *e);
int  lost_start(struct mk_inst *i);
struct mk_reconcile;
void regions_reconcile(struct mk_inst *i, const struct mk_reconcile *r);

/* ---- replica.c --------------------------------------------------------------------- */

/* The first letter of a line of a presence replica. */
enum { REPLICA_CONTACT = 'c', REPLICA_DIRECTED = 'd' };
/* Other addresses may have the presence of s now. to: only this one, by directed presence; or NULL. */
void replica_changed(struct mk_inst *i, struct mk_session *s, const struct mk_jid *to);
void replica_end(struct mk_session *s);
int  replica_load_slots(struct mk_module *m);
int  replica_start(struct mk_inst *i);

/* ---- failover.c -------------------------------------------------------------------- */

/* apply, discard and take_over of struct mk_replica_ops. */
void *failover_keep(struct mk_inst *i, const struct mk_replica_item *item);
void failover_discard(struct mk_inst *i, void *state);
void failover_begin(struct mk_inst *i, const struct mk_replica_item *item);
/* The session continues on this node. */
void failover_cancel(struct mk_inst *i, const struct mk_jid *client);
int  failover_load_slots(struct mk_module *m);
int  failover_start(struct mk_inst *i);
void failover_worker_stop(struct mk_inst *i);

/* ---- own_clients.c ----------------------------------------------------------------- */

/* A session of e has become available. */
void own_clients_note(struct mk_entity *e);
int  own_clients_load_slots(struct mk_module *m);

/* ---- commands.c -------------------------------------------------------------------- */

extern const struct mk_command *const presence_commands[];

#endif
