/*
 * meerkat/svc/events.h - "svc:events/1": server events, for plugins that forward them to another
 * system
 *
 * The plugin `events` records users going online and offline, and their messages. A forwarding
 * plugin lists "svc:events/1" among its needs, declares a table for queued events, calls
 * mk_events_begin in start(), and calls mk_events_turn in the job that it passes there.
 *
 * Once the server has acknowledged a stanza to a client, its event is delivered at least once, even
 * after a crash. Duplicates have the same id.
 */
#ifndef MK_SVC_EVENTS_H
#define MK_SVC_EVENTS_H

#include <meerkat/plugin.h>
#include <meerkat/table_home.h>

MK_BEGIN_DECLS

#define MK_EVENTS_TO "events-to"
#define MK_EVENTS_PERIOD 500           /* ms                                    */

/*
 * The table:
 *	static const struct mk_column columns[] = MK_EVENTS_COLUMNS;
 *	static const struct mk_table waiting = MK_EVENTS_TABLE("event_waiting_mine", columns);
 */
enum { MK_EVENT_DOMAIN, MK_EVENT_ID, MK_EVENT_PART, MK_EVENT_USER, MK_EVENT_BODY,
	MK_EVENT_OUTLINE, MK_EVENT_COLUMNS };
#define MK_EVENTS_COLUMNS {                                                \
	{ "domain", MK_TEXT, MK_COL_PARTITION },                               \
	{ "id", MK_INT, MK_COL_SORT },         /* of the message, or new    */ \
	{ "part", MK_INT, MK_COL_SORT },       /* tells apart what has one id */ \
	{ "user", MK_TEXT, MK_COL_INDEX },     /* bare JID                  */ \
	{ "body", MK_TEXT, 0 },                                                \
	{ "outline", MK_TEXT, MK_COL_NULL },   /* mk_retraction_outline     */ \
	{ NULL, 0, 0 } }
static const struct mk_address mk_events_addresses[] = {
	{ "body outline", MK_ADDRESS_KEPT, "an event of another account, until it is delivered" },
	{ NULL, 0, NULL } };
#define MK_EVENTS_TABLE(table_name, table_columns) { .size = sizeof(struct mk_table), .version = 2, \
	.name = table_name, .columns = table_columns, .user = "user", .addresses = mk_events_addresses, \
	.needs = MK_NEEDS(0), .duplicates = MK_DUPLICATES_OVERWRITE, .traits = MK_HOME_REGION }

enum mk_event_state {
	MK_EVENT_WAITS = 0,
	MK_EVENT_ASKED,                /* in flight; for the forwarding plugin's own use */
	MK_EVENT_TAKEN,
	MK_EVENT_REFUSED,              /* rejected permanently                  */
	MK_EVENT_FAILED,               /* the system is down or busy: all events wait */
	/* The system answered with an error that may be about this event alone, and may pass. If
	 * that happens again and again while it takes later events, those no longer wait for this one. */
	MK_EVENT_DECLINED,
	/* Like DECLINED, but the event is given up once the system takes later ones. */
	MK_EVENT_INVALID,
};
struct mk_event {
	const char *id;                /* the same in every delivery attempt    */
	struct mk_str user;            /* a bare JID: events of one user are delivered in order */
	struct mk_str json;            /* the format is in the README of `events` */
	const struct mk_event *before; /* the user's previous event, to be sent first; or NULL */
	enum mk_event_state state;
};

/* Gives up an event that the system would refuse each time, and logs which one and why. */
static inline void mk_event_refuse(struct mk_inst *i, struct mk_event *e, const char *reason)
{
	e->state = MK_EVENT_REFUSED;
	mk_log(i, MK_WARN, "an event was given up", "id=%s user=%.*s reason=%s", e->id, (int)e->user.n,
		e->user.p, reason);
}

struct mk_events_to {
	uint32_t size;
	const struct mk_table *table;
	/* Whether the plugin wants events of this kind: "online", "offline", "sent", "received",
	 * "unacknowledged", "chat", "members", "account" and "report"; type: of a message,
	 * else MK_TYPE_NONE. On a worker; the last two in a job. If the pointer is NULL, it gets all
	 * events. */
	bool (*wants)(struct mk_inst *i, const char *kind, enum mk_stanza_type type);
	/* In a job: delivers the n events and sets the state of each. Returns the reason why the
	 * remaining ones must wait, allocated in a, or NULL. */
	const char *(*tell)(struct mk_inst *i, struct mk_arena *a, struct mk_event *e, uint32_t n);
};

/* Backoff state, private to the service. The forwarding plugin keeps it, initially zeroed. */
struct mk_events_pause { mk_usec until; uint32_t failures; };

struct mk_events_svc {
	uint32_t size;
	/* In a job of i, on one node: delivers queued events, unless it is backing off after a failure. */
	void (*turn)(struct mk_inst *events, struct mk_inst *i, struct mk_store *st,
		const struct mk_events_to *to, struct mk_events_pause *pause);
	/* In a job: queues the event "report" of this account, if the site has turned that on.
	 * data is borrowed. Returns 0 or -MK_EAGAIN. */
	int (*report)(struct mk_inst *events, struct mk_store *st, const struct mk_jid *reporter,
		const struct mk_json *data);
};

/* From start(): job runs again and again, on a thread of i's own, on one node of the cluster. */
static inline int mk_events_begin(struct mk_inst *i, const struct mk_events_to *to,
	void (*job)(struct mk_inst *i, struct mk_store *st))
{
	int r = mk_job_threads(i, 1);

	if (r >= 0)
		r = mk_service_offer(i, MK_EVENTS_TO, 1, to);
	return r < 0 ? r : mk_cluster_every(i, MK_EVENTS_PERIOD, job);
}

/* Call this in the job given to mk_events_begin. It delivers the queued events. */
static inline void mk_events_turn(struct mk_inst *i, struct mk_store *st, const struct mk_events_to *to,
	struct mk_events_pause *pause)
{
	struct mk_inst *events;
	const struct mk_events_svc *svc =
		(const struct mk_events_svc *)mk_service_get(i, "events", 1, &events);

	if (svc != NULL)
		svc->turn(events, i, st, to, pause);
}

MK_END_DECLS
#endif
