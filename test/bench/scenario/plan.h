/*
 * scenario/plan.h - a scenario file, parsed and checked
 *
 * meerkat-bench-scenario(5) describes the format. Durations are nanoseconds.
 */
#ifndef BENCH_SCENARIO_PLAN_H
#define BENCH_SCENARIO_PLAN_H

#include "document.h"
#include "stats.h"

#include <stdint.h>

#define PLAN_REPEAT_DEPTH 4
#define PLAN_CIRCLE_MAX 10000

/* Steps whose duration is recorded under their name: symbol, name. */
#define TIMED_STEPS(X) \
	X(LOGIN, "login") X(LOGOUT, "logout") X(RESUME, "resume") X(RECONNECT, "reconnect") \
	X(PRESENCE, "presence") X(JOIN, "join") X(LEAVE, "leave") X(ROSTER, "roster") \
	X(BLOCKLIST, "blocklist") X(CARBONS, "carbons") X(PING, "ping") X(PUBLISH, "publish") \
	X(ARCHIVE, "archive") X(INBOX, "inbox")

enum step_kind {
#define X(symbol, name) STEP_##symbol,
	TIMED_STEPS(X)
#undef X
	STEP_CHAT,
	STEP_MUC_MESSAGE,
	STEP_LIGHT_MESSAGE,
	STEP_PAUSE,
	STEP_RANDOM_PAUSE,
	STEP_REPEAT,
	/* A file cannot name the following ones. */
	STEP_REPEAT_END,
	STEP_RESTORE_PRESENCE,
	STEP_RESTORE_ROOMS,
	STEP_CATCH_UP,
	STEP_CREATE_MUC_ROOMS,
	STEP_CREATE_LIGHT_ROOMS,
	STEP_READ_CONTACTS,
	STEP_SUBSCRIBE,
	STEP_APPROVE,
	STEP_KINDS,
};

#define STEP_FIRST_UNTIMED STEP_CHAT
#define STEP_FIRST_INTERNAL STEP_REPEAT_END

/* Metrics besides those of steps, the most important first: symbol, name, kind. */
#define METRICS(X) \
	X(ONLINE, "online", GAUGE) \
	X(DELIVERY, "delivery", LATENCY) \
	X(MESSAGES, "messages", COUNTER) \
	X(RECEIVED, "received", COUNTER) \
	X(FAILED, "failed", COUNTER) \
	X(ACKNOWLEDGED, "acknowledged", LATENCY) \
	X(SENT, "sent", COUNTER) \
	X(EXPECTED, "expected", COUNTER) \
	X(REFUSED, "refused", COUNTER) \
	X(LOST, "lost", COUNTER) \
	X(LOST_ACKNOWLEDGED, "lost_acknowledged", COUNTER) \
	X(DUPLICATES, "duplicates", COUNTER) \
	X(RESENT, "resent", COUNTER) \
	X(RESENT_DUPLICATES, "resent_duplicates", COUNTER) \
	X(CAUGHT_UP, "caught_up", COUNTER) \
	X(NOT_SENT, "not_sent", COUNTER) \
	X(SKIPPED, "skipped", COUNTER) \
	X(DISCONNECTS, "disconnects", COUNTER) \
	X(CONNECT_FAILURES, "connect_failures", COUNTER) \
	X(SESSIONS_LOST, "sessions_lost", COUNTER) \
	X(ROOM_REMOVALS, "room_removals", COUNTER) \
	X(STANZA_ERRORS, "stanza_errors", COUNTER) \
	X(PRESENCES, "presences", COUNTER) \
	X(PEP_EVENTS, "pep_events", COUNTER) \
	X(ARCHIVE_RESULTS, "archive_results", COUNTER) \
	X(INBOX_RESULTS, "inbox_results", COUNTER)

/* The metric of a timed step has the number of its enum step_kind. */
enum metric {
	METRIC_LAST_STEP = STEP_FIRST_UNTIMED - 1,
#define X(symbol, name, kind) METRIC_##symbol,
	METRICS(X)
#undef X
	METRIC_COUNT,
};

struct metric_info {
	const char *name;
	enum stats_kind kind;
};

extern const struct metric_info plan_metrics[METRIC_COUNT];

enum { TO_ONLINE, TO_ANYONE };
enum { OF_ACCOUNT, OF_MUC_ROOMS, OF_LIGHT_ROOMS };
enum { FROM_NEWEST, FROM_OLDEST };
enum { NODE_AVATAR, NODE_DEVICES };
enum { TLS_NONE, TLS_STARTTLS, TLS_DIRECT };
enum { SM_NONE, SM_ACKS, SM_RESUME };

struct step {
	enum step_kind kind;
	uint64_t duration;              /* pauses; resume, reconnect: time without a connection */
	uint32_t times;                 /* repeat                                               */
	uint32_t other_end;             /* repeat and its end: the index of the other one       */
	uint32_t bytes, partners;       /* messages                                             */
	bool is_encrypted, has_chat_state, wants_receipt, wants_marker;
	int to;
	uint32_t page, pages;           /* archive, inbox                                       */
	int of, from;
	int node;                       /* publish                                              */
};

struct script {
	struct step *steps;
	uint32_t n_steps;
};

struct group {
	char name[DOCUMENT_NAME_MAX];
	uint32_t first;                 /* its first user, counted from 0 over all groups       */
	uint32_t users, circle, muc_rooms, light_rooms;
	bool has_contacts, has_pep, reconnects, catches_up;
	uint64_t reconnect_delay;
	struct script on_login;
};

struct activity {
	char group_name[DOCUMENT_NAME_MAX];
	uint32_t group;
	uint32_t skip, users, concurrency;
	double arrival_rate;            /* each user runs the script once; 0: all are due at once */
	double rate;                    /* with duration: random users run it                     */
	uint64_t start, duration;
	bool is_random;
	struct script script;
};

struct phase {
	char name[DOCUMENT_NAME_MAX];
	char cost_name[DOCUMENT_NAME_MAX];
	int cost_per;                   /* enum metric; -1: none */
	uint64_t settle;
	struct activity *activities;
	size_t n_activities;
};

struct limit_names {
	char metric[DOCUMENT_NAME_MAX], total[DOCUMENT_NAME_MAX], phase[DOCUMENT_NAME_MAX];
};

struct plan {
	char domain[DOCUMENT_NAME_MAX], resource[DOCUMENT_NAME_MAX];    /* "": not given */
	uint32_t domains, users;
	int tls, mechanism, stream_management;
	uint64_t drain;
	struct group *groups;
	size_t n_groups;
	struct phase *phases;
	size_t n_phases;
	struct stats_limit *limits;
	struct limit_names *limit_names;        /* what the limits point to */
	size_t n_limits;
	char error[DOCUMENT_ERROR_MAX];
};

/* The names of plan.mechanism. */
extern const char *const plan_mechanisms[];

/*
 * Parses text; path is for messages, and each override is "NAME=VALUE". False with "PATH:LINE: ..." in
 * plan->error. Call plan_free in both cases.
 */
bool plan_parse(struct plan *plan, const char *path, const char *text, size_t len,
                const char *const *overrides, size_t n_overrides);
void plan_free(struct plan *plan);

/* ---- script.c ---- */

/* Reads the list of steps under key of map, for users of group. */
bool script_parse(struct document *d, yaml_node_t *map, const char *key, const struct group *group,
                  struct script *out);

#endif
