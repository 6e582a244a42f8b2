/*
 * meerkat/hook.h - taking part in what happens to stanzas and sessions
 */
#ifndef MK_HOOK_H
#define MK_HOOK_H

#include <meerkat/session.h>

MK_BEGIN_DECLS

/* Lower runs earlier. Same number: by plugin name, never by load order. plugins/HOOKS.md lists the
 * handlers of the shipped plugins in their order. */
enum mk_prio {
	MK_PRIO_GUARD   = 100,         /* limits, blocking (XEP-0191)           */
	MK_PRIO_REWRITE = 300,         /* ids, origins (XEP-0359)               */
	MK_PRIO_COPY    = 500,         /* archive (XEP-0313)                    */
	MK_PRIO_ROUTE   = 700,         /* who gets it                           */
	MK_PRIO_ROUTED  = 800,         /* who else gets it: carbons             */
	MK_PRIO_LAST    = 900,         /* offline store, bounce                 */
};

/*
 * Which stanzas a handler wants: one or more of these. A handler that asks for
 * less costs nothing for the rest.
 */
enum mk_match {
	MK_M_MESSAGE   = 1 << 0,       /* not of type error                     */
	MK_M_PRESENCE  = 1 << 1,       /* available, unavailable                */
	MK_M_SUBSCRIPTION = 1 << 2,    /* subscribe ... unsubscribed            */
	MK_M_PROBE     = 1 << 3,
	MK_M_IQ        = 1 << 4,       /* get, set                              */
	MK_M_ANSWER    = 1 << 5,       /* IQ result, IQ error                   */
	MK_M_ERROR     = 1 << 6,       /* message or presence of type error     */
	MK_M_ALL       = 0x7f,
	/* A further flag: the core leaves the handler out for accounts with which its plugin has
	 * nothing to do (mk_entity_skip). */
	MK_M_SKIPS     = 1 << 16,
};

struct mk_ev_stanza {
	struct mk_stanza *stanza;      /* borrowed; may change by an edit       */
	struct mk_session *session;    /* stanza_in: sender's; stanza_out: the
	                                * receiving one; else NULL              */
	struct mk_entity *entity;      /* whose home this is; the sender's in
	                                * stanza_in, the recipient's otherwise;
	                                * stanza_deliver: NULL if not open;
	                                * see also the hooks below              */
	const struct mk_jid *from, *to;/* to: never NULL (own bare JID if none) */
	uint16_t error;                /* enum mk_stanza_error, with MK_FAIL    */
	uint16_t match;                /* the one mk_match bit it has           */
	const char *error_text;        /* optional, with MK_FAIL; static        */
};

/* Refuses the stanza with an error and a text that need not be static: one of a
 * setting, or one made for this stanza. Copied; NULL = none. Returns MK_FAIL, for the handler
 * to return. Also in a job. */
MK_API enum mk_verdict mk_ev_refuse(struct mk_ev_stanza *ev, uint16_t error,
	const char *text);

/* ---- edits: what later handlers and recipients see ---------------------------- */

/* Later handlers see *s instead (open; it is sealed here). Takes *s. */
MK_API void mk_ev_replace(struct mk_ev_stanza *ev, struct mk_stanza **s);
MK_API void mk_ev_set_attr(struct mk_ev_stanza *ev, const char *name,
	const char *value);
/* A new last child of the stanza, to be filled before the handler returns. */
MK_API struct mk_elem *mk_ev_add(struct mk_ev_stanza *ev, const char *name,
	const char *xmlns);
/* The same for a <stanza-id/> (mk_stanza_id_add in form.h). */
MK_API void mk_ev_add_id(struct mk_ev_stanza *ev, const struct mk_jid *by, int64_t uid);
/* Removes every child that matches (NULL = any) and, if by is not NULL, whose
 * attribute 'by' equals it. How many were removed. */
MK_API unsigned mk_ev_strip(struct mk_ev_stanza *ev, const char *name,
	const char *xmlns, const char *by);
/* Every child that is() says yes to; it sees some of them twice, and must say
 * the same both times. What it costs grows no faster than the stanza. */
typedef bool mk_ev_strip_fn(const struct mk_elem *child, void *arg);
MK_API unsigned mk_ev_strip_if(struct mk_ev_stanza *ev, mk_ev_strip_fn *is, void *arg);
/* stanza_deliver, stanza_failed: gives it to s and marks the event as taken;
 * the core answers an event that nobody took. A message stays untaken in two cases, so ask
 * mk_ev_is_taken afterwards. If the backlog of s is full (backlog.h), s does not get a message that can be
 * stored or returned. If s is dormant (delivery.h), it gets a storable message other than a headline, but
 * does not take it. */
MK_API void mk_ev_deliver(struct mk_ev_stanza *ev, struct mk_session *s);
MK_API bool mk_ev_was_delivered_to(const struct mk_ev_stanza *ev,
	const struct mk_session *s);
MK_API bool mk_ev_is_taken(const struct mk_ev_stanza *ev);
/* stanza_deliver: it went through this chain before, for a session that did not
 * take it (mk_redeliver); it is as the chain left it then. Not for what comes from
 * the journal at start, which is as its sender's chain left it. It also works in
 * stanza_failed. */
MK_API bool mk_ev_is_redelivery(const struct mk_ev_stanza *ev);
/* The stanza comes from the journal, after a restart. Its sender's session is gone, so an
 * error would reach nobody. */
MK_API bool mk_ev_is_replay(const struct mk_ev_stanza *ev);
/*
 * For the handler of a claim (claim.h) that gets a message whose sender is to
 * hear that the server has taken it (XEP-0198). The sender hears that when the handler is
 * through with ev. After a crash the handler may not get the message again. So what must
 * outlive a crash is s, a stanza of the handler's own: this call seals it and writes it to
 * the journal, and the sender's answer waits until s is as durable as the host type demands.
 * The record is retired when the last reference to s goes. After a crash before that, s is
 * sent to its 'to', which must be set.
 * Returns, borrowed, the stanza to pass to mk_append (as ev->stanza) with rows of the same
 * content: they hold it until they are written.
 * The argument ev may be NULL: s is written to the journal, and nobody waits for the disk.
 */
MK_API struct mk_stanza *mk_ev_keep(const struct mk_ev_stanza *ev, struct mk_stanza *s);

/* ---- hooks ------------------------------------------------------------------- */

struct mk_ev_session {
	struct mk_session *session;
	struct mk_entity *entity;
	uint16_t reason;               /* enum mk_close_reason                  */
};
enum mk_close_reason {
	MK_CLOSE_BY_CLIENT = 1,        /* </stream:stream>                      */
	MK_CLOSE_LOST,                 /* the connection broke, or timed out    */
	MK_CLOSE_REPLACED,             /* another bind of the resource          */
	MK_CLOSE_KICKED,               /* mk_session_end, meerkatctl            */
	MK_CLOSE_SHUTDOWN,
	/* It goes on on another node, with what slots have packed: nobody is to hear of an end. */
	MK_CLOSE_MOVED,
};
struct mk_ev_account { const struct mk_jid *jid; };

enum mk_login_failure {
	MK_LOGIN_CREDENTIALS = 1,      /* wrong password, token, certificate or code */
	MK_LOGIN_NO_ACCOUNT,           /* don't tell this to the client         */
	MK_LOGIN_SUSPENDED,            /* right credentials, suspended account  */
	MK_LOGIN_UNAVAILABLE,          /* the credentials can't be checked now  */
	MK_LOGIN_ABORTED,              /* by the client                         */
	MK_LOGIN_PROTOCOL,             /* malformed, unknown mechanism, no TLS  */
};
/* All is borrowed. name and mechanism are a stranger's input. */
struct mk_ev_login {
	uint32_t size;
	uint16_t reason;               /* enum mk_login_failure                 */
	struct mk_str domain;          /* of this server; n 0: not known        */
	const char *name;              /* who it claimed to be, a bare JID if it is
	                                * an account's; NULL: it named nobody   */
	const char *protocol;          /* "sasl", "sasl2", "http", "component"  */
	const char *mechanism;         /* "SCRAM-SHA-256", "Basic"; or NULL     */
	const char *address;           /* the client's IP address               */
	const char *condition;         /* what the client is told: "not-authorized",
	                                * "401"                                 */
};

enum mk_leave_reason {
	MK_LEAVE_SELF = 1,             /* it left, or its session ended         */
	MK_LEAVE_KICKED,
	MK_LEAVE_BANNED,
	MK_LEAVE_MEMBERSHIP,           /* the room is for members, and it is none any longer */
	MK_LEAVE_LOST,                 /* the client can't be reached           */
	MK_LEAVE_DESTROYED,            /* the room was                          */
	MK_LEAVE_ACCOUNT_REMOVED,
	MK_LEAVE_SHUTDOWN,             /* the service has stopped               */
};
/* All is borrowed. */
struct mk_ev_room {
	uint32_t size;
	uint16_t reason;               /* room_left: enum mk_leave_reason       */
	const struct mk_jid *room;     /* bare                                  */
	const struct mk_jid *user;     /* a client (MUC), or an account (MUC Light) */
	const char *nick;              /* NULL in rooms without nicknames       */
	const struct mk_jid *actor;    /* who added or removed the user, or NULL */
};

/*
 *  stanza_in       came in from a session; the sender's home and host type
 *  stanza_deliver  for a local account; the recipient's home and host type
 *  stanza_out      about to be written to one session (inline only)
 *  stanza_failed   for a local account, and nobody took it; after MK_NEXT of
 *                  all the core answers service-unavailable
 *  session_open    bound, before the client is told
 *  session_close   it is over
 *  session_lost    its stream broke: MK_DONE keeps the session (that handler
 *                  now sees to its end), else session_close follows
 *  session_resumed a stream was attached
 *  session_durable see mk_session_want_durable
 *  account_removed an account was unregistered (its tables are erased by the
 *                  core). A stored handler runs once, on the node that removes it.
 *                  An inline one runs before that, and on each node, on the account's
 *                  worker: for what a plugin has in memory
 *  stanza_recovered at start, for each stanza that the journal hands back and that
 *                  came from an account here, before it is routed again (and
 *                  stanza_deliver runs); the sender's home and host type, session
 *                  NULL. It passed stanza_in before the crash: whoever appended
 *                  rows for it there appends them again, as they may not have been
 *                  durable; their keys make them once. Inline, or by mk_ev_job; a
 *                  verdict other than MK_NEXT only ends the chain. Also for a
 *                  groupchat message that a handler of stanza_in appended a row for, or
 *                  still held; that one is not routed again.
 *  password_changed an account has another password, by whatever way that goes
 *                  through this server; stored only
 *  session_leaving the client has closed its stream, and the server has not
 *                  yet: the last moment to write to it. session_close follows
 *  message_accepted a message for a local account has passed all guards and was
 *                  delivered or stored: stanza_deliver or stanza_failed took it, or ended
 *                  with MK_DONE. For plugins that only observe; inline only, no edits. It runs
 *                  once per message: not for a redelivery, and once for a private message
 *                  that a room sends to several clients. After a crash it runs again for
 *                  what the journal hands back. The recipient's home; session is NULL
 *
 * The host type of a room or service is that of the domain above it. Where there is no host
 * type, only the handlers of global plugins run.
 *  stanza_service  for an address that a plugin claims (claim.h): a room, a PubSub service, a component.
 *                  From anybody, other servers included, but not from that very address. Runs before the
 *                  claim's own handlers, at the recipient's home and host type. A job holds ev->entity;
 *                  for the service itself that may be NULL, and then the sender's later stanzas wait.
 *  s2s_in          from another server, before it is routed; the recipient's host type, on the node and
 *                  worker of the connection; entity NULL. During a job, later stanzas of the same bare
 *                  sender wait. Runs again for a stanza that the journal hands back after a crash.
 *  s2s_out         for another server, before the plugin that claims MK_CLAIM_ELSEWHERE gets it; the
 *                  sender's host type, at the remote domain's home. A job holds that domain's entity.
 *                  In these three, from is never NULL, and edits don't change where the stanza goes.
 *  account_created an account was registered or imported through this server; stored only; once, on
 *                  the node that creates it, and before an import writes the account's data
 *  login_failed    an attempt to authenticate failed; inline only, on the worker of the connection
 *  room_entered    a user has entered a room; inline only, on any worker
 *  room_left       a user is no longer in a room; likewise. Neither runs for a new nickname, at an
 *                  upgrade, or when a room moves to another node. Occupants that a crash takes with it
 *                  get no room_left.
 */
#define MK_HOOKS(FILTER, NOTIFY)                                           \
	FILTER(1, stanza_in,       struct mk_ev_stanza)                        \
	FILTER(2, stanza_deliver,  struct mk_ev_stanza)                        \
	FILTER(3, stanza_out,      struct mk_ev_stanza)                        \
	FILTER(4, stanza_failed,   struct mk_ev_stanza)                        \
	NOTIFY(5, session_open,    struct mk_ev_session)                       \
	NOTIFY(6, session_close,   struct mk_ev_session)                       \
	FILTER(7, session_lost,    struct mk_ev_session)                       \
	NOTIFY(8, session_resumed, struct mk_ev_session)                       \
	NOTIFY(9, session_durable, struct mk_ev_session)                       \
	NOTIFY(10, account_removed, struct mk_ev_account)                      \
	FILTER(11, stanza_recovered, struct mk_ev_stanza)                      \
	NOTIFY(12, password_changed, struct mk_ev_account)                     \
	NOTIFY(13, session_leaving, struct mk_ev_session)                      \
	NOTIFY(14, message_accepted, struct mk_ev_stanza)                      \
	FILTER(15, stanza_service, struct mk_ev_stanza)                        \
	FILTER(16, s2s_in,         struct mk_ev_stanza)                        \
	FILTER(17, s2s_out,        struct mk_ev_stanza)                        \
	NOTIFY(18, account_created, struct mk_ev_account)                      \
	NOTIFY(19, login_failed,   struct mk_ev_login)                         \
	NOTIFY(20, room_entered,   struct mk_ev_room)                          \
	NOTIFY(21, room_left,      struct mk_ev_room)
#define MK_HOOK_COUNT 22       /* ids start at 1                           */

/* The ids for mk_hook_add, such as MK_HOOK_stanza_in. C and C++ call mk_on_stanza_in instead,
 * which checks the handler's type. */
#define MK_HOOK_ID(n, name, ev) MK_HOOK_##name = n,
enum mk_hook { MK_HOOKS(MK_HOOK_ID, MK_HOOK_ID) };
#undef MK_HOOK_ID

typedef void mk_any_fn(void);
/*
 * Two kinds of handler. An inline one runs on the entity's worker and must
 * not block. A stored one runs on a job thread, may block, and is the only
 * kind that can reach storage; the event is parked meanwhile and goes on at
 * the worker. While it is parked, the entity's later stanzas wait, so order
 * is kept. stanza_in, stanza_deliver, stanza_failed, session_open,
 * session_close, account_removed, stanza_service, s2s_in and s2s_out can be stored.
 */
enum mk_run { MK_INLINE = 0, MK_STORED = 1 };
/* match: enum mk_match bits; hooks that carry no stanza take MK_M_ALL. */
MK_API int mk_hook_add(struct mk_inst *i, uint16_t hook, int prio,
                       uint32_t match, mk_any_fn *fn, enum mk_run run);

/*
 * An inline handler that finds it needs storage for this one stanza returns
 * mk_ev_job(ev, fn): fn runs on a job thread and its verdict counts as the
 * handler's own. Returns MK_WAIT.
 */
typedef enum mk_verdict mk_ev_job_fn(struct mk_inst *i, struct mk_ev_stanza *ev,
                                     struct mk_store *st);
MK_API enum mk_verdict mk_ev_job(struct mk_ev_stanza *ev, mk_ev_job_fn *fn);

/*
 * The same in two halves: work on a job thread, then done on the worker, where
 * sessions and slots can be reached; done's verdict counts (also
 * MK_WAIT, when it called this again for another job). The entity is held over
 * all of it, so what work read is still so in done, as far as this node writes it
 * in such handlers. data is the handler's;
 * done runs exactly once, without work if i is stopping. ev->session may have
 * ended meanwhile (mk_session_is_open), and ev->entity is as it was: use
 * mk_entity_find for a recipient's. Returns MK_WAIT.
 */
typedef void mk_ev_work_fn(struct mk_inst *i, struct mk_ev_stanza *ev,
                           struct mk_store *st, void *data);
typedef enum mk_verdict mk_ev_done_fn(struct mk_inst *i, struct mk_ev_stanza *ev,
                                      void *data);
MK_API enum mk_verdict mk_ev_job_then(struct mk_ev_stanza *ev, mk_ev_work_fn *work,
	mk_ev_done_fn *done, void *data);

/*
 * Raising hooks, for plugins that have rooms, logins or connections to other servers of their
 * own. Workers only. Handlers run before the call returns. The core raises stanza_service and s2s_out for
 * every claim.
 */
MK_API void mk_raise_room_entered(const struct mk_ev_room *ev);
MK_API void mk_raise_room_left(const struct mk_ev_room *ev);
MK_API void mk_raise_login_failed(const struct mk_ev_login *ev);
/* mk_send for a stanza from another server, whose 'from' the caller has verified: s2s_in runs first. Both
 * addresses must be set. Takes *s. */
MK_API void mk_send_incoming(struct mk_stanza **s);

/* The compiler warns of the functions below that the core always refuses. */
#define MK_HOOK_INLINE_ONLY(name, ...)                                     \
	static inline int mk_on_##name##_stored(struct mk_inst *, int, __VA_ARGS__) \
	__attribute__((deprecated("always refused: this hook is inline only; use mk_on_" #name)));
#define MK_HOOK_STORED_ONLY(name, ...)                                     \
	static inline int mk_on_##name(struct mk_inst *, int, __VA_ARGS__)     \
	__attribute__((deprecated("always refused: this hook is stored only; use mk_on_" #name "_stored")));
MK_HOOK_INLINE_ONLY(stanza_out, uint32_t,
	enum mk_verdict (*)(struct mk_inst *, struct mk_ev_stanza *, struct mk_store *))
MK_HOOK_INLINE_ONLY(session_lost, uint32_t,
	enum mk_verdict (*)(struct mk_inst *, struct mk_ev_session *, struct mk_store *))
MK_HOOK_INLINE_ONLY(stanza_recovered, uint32_t,
	enum mk_verdict (*)(struct mk_inst *, struct mk_ev_stanza *, struct mk_store *))
MK_HOOK_INLINE_ONLY(session_resumed,
	void (*)(struct mk_inst *, const struct mk_ev_session *, struct mk_store *))
MK_HOOK_INLINE_ONLY(session_durable,
	void (*)(struct mk_inst *, const struct mk_ev_session *, struct mk_store *))
MK_HOOK_INLINE_ONLY(session_leaving,
	void (*)(struct mk_inst *, const struct mk_ev_session *, struct mk_store *))
MK_HOOK_INLINE_ONLY(message_accepted,
	void (*)(struct mk_inst *, const struct mk_ev_stanza *, struct mk_store *))
MK_HOOK_INLINE_ONLY(login_failed, void (*)(struct mk_inst *, const struct mk_ev_login *, struct mk_store *))
MK_HOOK_INLINE_ONLY(room_entered, void (*)(struct mk_inst *, const struct mk_ev_room *, struct mk_store *))
MK_HOOK_INLINE_ONLY(room_left, void (*)(struct mk_inst *, const struct mk_ev_room *, struct mk_store *))
MK_HOOK_STORED_ONLY(password_changed, void (*)(struct mk_inst *, const struct mk_ev_account *))
MK_HOOK_STORED_ONLY(account_created, void (*)(struct mk_inst *, const struct mk_ev_account *))
#undef MK_HOOK_INLINE_ONLY
#undef MK_HOOK_STORED_ONLY

#define MK_HOOK_FILTER(n, name, ev)                                        \
	typedef enum mk_verdict mk_##name##_fn(struct mk_inst *, ev *);        \
	typedef enum mk_verdict mk_##name##_stored_fn(struct mk_inst *, ev *,  \
	                                              struct mk_store *);      \
	static inline int mk_on_##name(struct mk_inst *i, int prio,            \
	                               uint32_t match, mk_##name##_fn *fn)     \
	{ return mk_hook_add(i, n, prio, match, (mk_any_fn *)fn, MK_INLINE); } \
	static inline int mk_on_##name##_stored(struct mk_inst *i, int prio,   \
	               uint32_t match, mk_##name##_stored_fn *fn)              \
	{ return mk_hook_add(i, n, prio, match, (mk_any_fn *)fn, MK_STORED); }
#define MK_HOOK_NOTIFY(n, name, ev)                                        \
	typedef void mk_##name##_fn(struct mk_inst *, const ev *);             \
	typedef void mk_##name##_stored_fn(struct mk_inst *, const ev *,       \
	                                   struct mk_store *);                 \
	static inline int mk_on_##name(struct mk_inst *i, int prio,            \
	                               mk_##name##_fn *fn)                     \
	{ return mk_hook_add(i, n, prio, MK_M_ALL, (mk_any_fn *)fn, MK_INLINE); } \
	static inline int mk_on_##name##_stored(struct mk_inst *i, int prio,   \
	               mk_##name##_stored_fn *fn)                              \
	{ return mk_hook_add(i, n, prio, MK_M_ALL, (mk_any_fn *)fn, MK_STORED); }
MK_HOOKS(MK_HOOK_FILTER, MK_HOOK_NOTIFY)

/* mk_on_message_accepted with MK_M_SKIPS. */
static inline int mk_on_message_accepted_skips(struct mk_inst *i, int prio, mk_message_accepted_fn *fn)
{
	return mk_hook_add(i, 14, prio, MK_M_MESSAGE | MK_M_SKIPS, (mk_any_fn *)fn, MK_INLINE);
}

MK_END_DECLS
#endif
