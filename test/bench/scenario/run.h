/*
 * scenario/run.h - what the parts of a running scenario share
 *
 * Users talk only within their circle, and a circle belongs to one process. So each process knows all that
 * its users should receive. A task is one user running one script.
 *
 * conn.c collects the output of one connection at a time. So a handler of input writes only to its own
 * connection, and everything else is started by a timer. One thread.
 */
#ifndef BENCH_SCENARIO_RUN_H
#define BENCH_SCENARIO_RUN_H

#include "../bench.h"
#include "plan.h"
#include "stats.h"
#include "timers.h"
#include "xml.h"

#include <stdio.h>
#include <sys/queue.h>
#include <time.h>

#define NS_PER_MS 1000000ull
#define ADDRESS_MAX 512
#define MESSAGE_ID_LEN 32
#define NO_ENTRY UINT32_MAX

#define AVATAR_NODE "urn:xmpp:avatar:metadata"
#define DEVICES_NODE "eu.siacs.conversations.axolotl.devicelist"
#define MAM_NS "urn:xmpp:mam:2"
#define INBOX_NS "erlang-solutions.com:xmpp:inbox:0"

struct circle {
	const struct group *group;
	struct user *members;
	uint32_t size;
	char domain[NAME_MAX_BYTES];
};

enum user_state {
	USER_OFFLINE,           /* has not logged in, has logged out, or has given up */
	USER_CONNECTING,        /* connects, or waits for the next attempt            */
	USER_STARTING,          /* runs on_login, and restores a lost session         */
	USER_ONLINE,
	USER_CLOSING,
};

STAILQ_HEAD(stanza_queue, queued_stanza);

struct user {
	struct run *run;
	struct circle *circle;
	struct conn *conn;
	uint32_t index;                 /* counted from 0 over all groups and parts             */
	enum user_state state;
	/* What the script has asked for. It stays when a connection breaks. */
	bool is_available, is_in_rooms;
	/* What the present session has done. */
	bool has_sent_presence, has_joined;
	bool had_session;               /* since its login step                                 */
	uint8_t attempts;               /* that have failed in a row, for the back-off          */
	uint8_t restore_attempts;
	struct timer timer;             /* the next attempt                                     */
	uint64_t last_input;
	uint64_t gap_start;             /* it may have missed messages since then; 0: none      */
	LIST_HEAD(, task) tasks;
	struct task *starting;          /* the task that leads from USER_STARTING to ONLINE     */
	struct stanza_queue unacked;    /* XEP-0198                                             */
	struct stanza_queue held;       /* messages that wait for USER_ONLINE                   */
	uint32_t queued_messages;       /* in both queues                                       */
	uint32_t awaited;               /* messages of the ledger that it has yet to receive    */
	uint8_t *subscriptions;         /* during the set-up: for each member of the circle     */
};

enum step_result {
	STEP_DONE,
	STEP_WAITS,             /* for a stanza, which goes to the step's handler   */
	STEP_CONNECTS,          /* it is done when the user is online               */
	STEP_CLOSES,            /* it is done when the user is offline              */
	STEP_POLLS,             /* it is started again shortly                      */
	STEP_SKIPPED,           /* the user, or a partner, is not there             */
	STEP_FAILED,
};

enum task_state {
	TASK_READY,
	TASK_WAITS_FOR_STANZA,
	TASK_WAITS_FOR_LOGIN,
	TASK_WAITS_FOR_CLOSE,
	TASK_PARKED,            /* its step begins when the user is online */
};

struct task {
	LIST_ENTRY(task) link;
	struct user *user;
	const struct script *script;
	uint32_t position;
	enum task_state state;
	struct timer timer;             /* when it goes on, or its step times out           */
	uint64_t schedule;              /* its start plus its pauses                        */
	uint64_t due;                   /* when the present step should have begun          */
	uint32_t repeats[PLAN_REPEAT_DEPTH], depth;
	bool has_failed;
	void (*done)(void *owner, bool has_failed);
	void *owner;
	/* The present step's own; zero when it begins. */
	uint64_t request;               /* the id of the <iq/> that it waits for            */
	uint32_t room, count;
};

struct ledger {
	struct entry *entries;
	uint32_t n_entries, entry_capacity;
	uint64_t *bits;
	size_t n_words, word_capacity;
	uint64_t key;                   /* makes the ids of this run differ from all others */
	uint64_t last_progress;         /* when an entry last changed                       */
};

/* What a phase's costs are computed from. */
struct meter {
	uint64_t time, units;
	int64_t own_cpu_us, cpu_us, memory_kib, written_bytes;
};

enum run_state { RUN_SETUP, RUN_ACTIVE, RUN_DRAINING, RUN_SETTLING };

struct run {
	struct bench *bench;
	struct plan plan;
	struct buf definition;          /* the file, and what overrides it                  */
	struct circle *circles;
	struct user *users;
	uint32_t n_circles, n_users, n_online;
	struct timers timers;
	struct ledger ledger;
	struct buf text;                /* the stanza that is being written                 */
	uint64_t random, last_request, last_input;
	bool is_aborted;
	/* phases.c */
	enum run_state state;
	size_t phase;
	struct launcher *launchers;     /* one for each activity of the phase               */
	struct timer phase_timer;
	uint64_t state_since;
	struct meter meter;
	/* setup.c */
	struct setup *setup;
	/* metrics.c */
	struct stats_config stats_config;
	struct stats *stats;
	struct stats_metric *(*metrics)[METRIC_COUNT];  /* for all groups, then for each    */
	uint64_t totals[METRIC_COUNT];
};

static inline uint64_t user_now(const struct user *u)
{
	return u->run->bench->now;
}

static inline uint32_t user_member(const struct user *u)
{
	return (uint32_t)(u - u->circle->members);
}

static inline const struct step *task_step(const struct task *t)
{
	return &t->script->steps[t->position];
}

/* The output function of SplitMix64: numbers that differ a little give results that look unrelated. */
static inline uint64_t scramble(uint64_t x)
{
	x = (x ^ x >> 30) * 0xbf58476d1ce4e5b9;
	x = (x ^ x >> 27) * 0x94d049bb133111eb;
	return x ^ x >> 31;
}

/* ---- run.c ---- */

uint64_t run_random(struct run *r);
uint64_t run_timeout(const struct run *r);

/* ---- population.c: who is who ---- */

/* Makes the circles and users of this part. False after a message. */
bool population_create(struct run *r);
bool circle_is_first_of_domain(const struct run *r, const struct circle *c);
/* These return out, which has ADDRESS_MAX bytes. */
const char *user_address(const struct user *u, char *out);
const char *room_address(const struct user *u, int of, uint32_t room, char *out);

/* ---- metrics.c ---- */

void metrics_declare(struct run *r);
/* Both count for the user's group, too. Nothing is counted during the set-up. */
void metric_count(const struct user *u, enum metric m, uint64_t n);
void metric_record(const struct user *u, enum metric m, uint64_t since);

/* ---- cost.c ---- */

void cost_begin(struct run *r, const struct phase *p);
void cost_report(struct run *r, const struct phase *p);

/* ---- phases.c ---- */

void phases_start(struct run *r);
/* Ends the tasks of the present phase and starts no more of them. The phase drains as usual. */
void phases_cut_short(struct run *r);

/* ---- commands.c, export.c, setup.c ---- */

/* Runs --domain-command, --account-command and --import-command, and waits for them. */
void commands_run(struct run *r);
void export_accounts(struct run *r, FILE *out);
/* Calls phases_start when accounts, contacts, PEP nodes and rooms exist. */
void setup_start(struct run *r);
void setup_free(struct run *r);

/* ---- task.c ---- */

/* The first step is due at `due`. done is called from a timer, after the task is freed. */
struct task *task_start(struct user *u, const struct script *script, uint64_t due,
                        void (*done)(void *owner, bool has_failed), void *owner);
/* Frees the task without calling done. */
void task_cancel(struct task *t);
/* Prints why the step fails, if it is the first to. Returns STEP_FAILED. */
enum step_result task_fail(struct task *t, const char *why, struct span stanza);
/* Hands the answer to an <iq/>, or a presence, to the tasks that wait for it. */
void tasks_answer(struct user *u, struct span iq);
void tasks_presence(struct user *u, struct span presence);
/* The user has become USER_ONLINE or USER_OFFLINE. */
void tasks_wake(struct user *u);
/* The session is lost, so steps that wait for a stanza begin again in the next one. */
void tasks_park(struct user *u);

/* ---- user.c: sessions, and reconnecting ---- */

void user_init(struct user *u);
void user_ready(struct user *u);
void user_closed(struct user *u, bool was_ready, bool is_error);
/* A room has removed the user: it joins again and catches up. */
void user_rejoin(struct user *u);

/* ---- outbox.c: what a user sends ---- */

/* Appends to the stanza that is being written. */
void stanza_printf(struct user *u, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Sends that stanza now; the connection must be ready. */
void outbox_send(struct user *u);
/* Sends it when the user is online, and again in a new session if it was not acknowledged. */
void outbox_send_message(struct user *u, uint32_t entry);
/* Begins an <iq/> whose answer goes to the task; to may be NULL. request_send ends and sends it. */
void request_begin(struct task *t, const char *type, const char *to);
enum step_result request_send(struct task *t);
void outbox_acked(struct user *u);
void outbox_resumed(struct user *u);
void outbox_session_lost(struct user *u);
void outbox_release(struct user *u);
void outbox_clear(struct user *u);

/* ---- ledger.c: which message has reached whom ---- */

enum arrival { ARRIVED_LIVE, ARRIVED_FROM_ARCHIVE };

/* Enters a message that was due at `due`. id gets MESSAGE_ID_LEN characters and a NUL. */
uint32_t ledger_add(struct user *sender, uint64_t due, bool is_for_room, char *id);
void ledger_expect(uint32_t entry, struct user *recipient);
/* NO_ENTRY unless this is the id of a message in the user's circle. */
uint32_t ledger_find(const struct user *u, struct span id);
struct user *ledger_sender(const struct run *r, uint32_t entry);
void ledger_acknowledged(struct run *r, uint32_t entry);
void ledger_resent(struct run *r, uint32_t entry);
void ledger_refused(struct run *r, uint32_t entry);
/* Returns whether the user was waiting for the message. */
bool ledger_received(struct user *u, uint32_t entry, enum arrival how);
/* Counts what is still missing as lost. */
void ledger_close(struct run *r);

/* ---- the steps ---- */

typedef enum step_result step_start_fn(struct task *t);
typedef enum step_result step_stanza_fn(struct task *t, struct span stanza);

/* user.c */
step_start_fn step_login, step_logout, step_break;

/* messages.c */
step_start_fn step_chat, step_room_message;
void message_received(struct user *u, struct span message);

/* presence.c */
step_start_fn step_presence, step_join, step_leave, step_restore_presence, step_restore_rooms;
step_stanza_fn own_presence_seen, room_presence_seen;
void presence_received(struct user *u, struct span presence);
void presence_join(struct user *u, uint32_t room);
/* Writes the <query/> that answers a disco#info request. */
void presence_write_features(struct user *u, struct span query);

/* requests.c */
step_start_fn step_simple_request, step_publish, step_inbox, step_archive, step_catch_up;
step_stanza_fn request_answered, archive_answered;
void iq_received(struct user *u, struct span iq);

/* rooms.c */
step_start_fn step_create_muc_rooms, step_create_light_rooms;
step_stanza_fn muc_room_answered, light_room_answered;

/* contacts.c */
step_start_fn step_read_contacts, step_subscribe, step_approve;
step_stanza_fn contacts_answered, subscriptions_handled;
/* How many subscriptions the user lacks, in both directions. */
uint32_t contacts_missing(const struct user *u);

#endif
