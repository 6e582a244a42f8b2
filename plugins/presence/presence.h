/*
 * presence/presence.h - what the plugin's files share
 *
 * state.c      the subscription state tables of RFC 6121 A, as a function
 * subscribe.c  subscriptions (RFC 6121 3)
 * session.c    what is known of a session: its presence, who was told
 * retry.c      repeats an initial presence that failed because storage was away
 * ask.c        asks for the presence of contacts
 * lost.c       contacts whose node of the cluster is lost
 * will.c       who else has to hear of a client's end if its node is lost
 * heir.c       keeps that for other nodes
 * text.c       presence as text, shared by sessions that say the same
 * commands.c   commands for operators
 * presence.c   presence (RFC 6121 4), and the plugin
 */
#ifndef PRESENCE_H
#define PRESENCE_H

#include <meerkat/cluster.h>
#include <meerkat/svc/blocking.h>
#include <meerkat/svc/roster.h>

struct presence_conf { int64_t max_directed, max_request, grace; };

enum presence_metric { BROADCASTS, PROBES, REQUESTS, REQUESTS_REFUSED, WILLS };

/* The host type's rosters, and the instance they take. Never NULL: the plugin
 * needs the service. */
const struct mk_roster_svc *rosters(struct mk_inst *i, struct mk_inst **roster_inst);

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

/* ---- session.c --------------------------------------------------------------------- */

/* Addresses, few; references, so that whoever is told by presence (a room) may keep
 * the same. NULL = none. */
struct names { uint32_t n, size; struct mk_jid *v[]; };
static inline uint32_t names_count(const struct names *s) { return s != NULL ? s->n : 0; }
bool names_has(const struct names *s, const struct mk_jid *j);
void names_add(struct names **s, const struct mk_jid *j);
void names_remove(struct names **s, const struct mk_jid *j);

struct presence {
	struct text *last;             /* the last one sent to all, or NULL     */
	struct names *directed;        /* told by directed presence (4.6)       */
	struct names *stopped;         /* bare JIDs that answered with an error */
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
/* From every available session of e: its presence, or that it is gone. */
void presence_send_all(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *to);
void presence_send_gone(const struct mk_entity *e, const struct mk_jid *to);
/* <presence type= from= to=/> */
void presence_send(const struct mk_jid *from, const char *type, const struct mk_jid *to);

/* ---- retry.c ----------------------------------------------------------------------- */

int  retry_load_slots(struct mk_module *m);
int  retry_start(struct mk_inst *i);
/* The initial presence of s need not be repeated. */
void retry_end(struct mk_session *s);
/* The initial presence of s that has not succeeded yet, or NULL. Borrowed. */
const struct mk_stanza *retry_presence(const struct mk_session *s);

/* ---- ask.c ------------------------------------------------------------------------- */

int  ask_load_slots(struct mk_module *m);
/* Those whose presence s may see. */
void ask_contacts(struct mk_inst *i, struct mk_session *s);

/* ---- lost.c ------------------------------------------------------------------------ */

/* Whether this server is a node of a cluster. */
bool is_node(void);
int  lost_load_slots(struct mk_module *m);
int  lost_start(struct mk_inst *i);
/* ev is available or unavailable presence for a user. */
void lost_note(struct mk_inst *i, const struct mk_ev_stanza *ev);

/* ---- will.c ------------------------------------------------------------------------ */

/* Messages between nodes. Each is a will. */
#define WILL_KEEP "will"               /* to the heir                           */
#define WILL_DUE  "will-due"           /* to the account's home: its node is lost */
#define WILL_VOID "will-void"          /* the same: that node is back           */
enum { WILL_VERSION = 1 };
void will_tell(struct mk_inst *i, const char *name, int node, const struct mk_jid *client,
	struct mk_str will);
/* Takes the first line of *rest: a reference; NULL at the end, or if it is none. */
struct mk_jid *will_line(struct mk_str *rest, char *kind_out);
/* Others than before may know of s. to: only this one, by directed presence; or NULL. */
void will_changed(struct mk_inst *i, struct mk_session *s, const struct mk_jid *to);
void will_end(struct mk_inst *i, struct mk_session *s);
int  will_load_slots(struct mk_module *m);
int  will_start(struct mk_inst *i);
int  will_worker_start(struct mk_inst *i);
void will_worker_stop(struct mk_inst *i);

/* ---- heir.c ------------------------------------------------------------------------ */

mk_cluster_fn heir_keep;
void heir_forget(const struct mk_jid *client);
void heir_hears(struct mk_inst *i, enum mk_cluster_event what, int node);
void heir_worker_stop(struct mk_inst *i);

/* ---- commands.c -------------------------------------------------------------------- */

extern const struct mk_command *const presence_commands[];

/* ---- text.c ------------------------------------------------------------------------ */

/* Counted; never changes. One worker's. */
struct text;
int  text_load_slots(struct mk_module *m);
struct text *text_new(struct mk_str xml);
struct mk_str text_of(const struct text *t);
void text_free(struct text **t);

#endif
