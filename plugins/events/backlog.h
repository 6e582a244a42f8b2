/*
 * events/backlog.h - what is remembered about the events that one system has declined
 *
 * Only in memory: after a restart the events wait in their table again, and are postponed anew.
 * A backlog belongs to the job that tells its system.
 */
#ifndef EVENTS_BACKLOG_H
#define EVENTS_BACKLOG_H

#include <pthread.h>

#include <meerkat/map.h>
#include <meerkat/plugin.h>

#define EVENT_ID_BYTES 40

/* An event that is retried on its own schedule, and that no other waits for. */
struct postponed {
	struct mk_map_item item;
	mk_usec until;
	uint32_t failures;
	int64_t uid;
	size_t bytes;
	char id[EVENT_ID_BYTES];
};

/* The key of an event; domain NULL: none. */
struct position { char *domain; int64_t id, part; };

struct backlog {
	struct backlog *next;
	char *table;                   /* names the system                      */
	struct mk_map postponed;
	size_t postponed_bytes;
	struct mk_map domains;         /* of struct round (round.h)             */
	char blocker[EVENT_ID_BYTES];  /* the declined event that others wait for */
	uint32_t rounds;               /* how often in a row it was declined    */
	int64_t overtaken;             /* a declined event up to this id is postponed at once */
	struct position probe;         /* the last later event that was tried as a probe */
	/* A sweep tries the events whose ids are above after_id, up to last_id. */
	struct { struct position at; int64_t after_id, last_id; } sweep;
	/* For health.c, under the lock of all. */
	char *plugin, *fault;          /* why events wait; both NULL: they don't */
	mk_usec last_turn;
	bool wants_retry;
};

/* Those of all systems of one instance. */
struct backlogs { pthread_mutex_t lock; struct backlog *first; };

void backlogs_init(struct backlogs *all);
void backlogs_fini(struct backlogs *all);
/* Any thread. It is created at the first call, and lives as long as all. */
struct backlog *backlog_of(struct backlogs *all, const char *table);

struct postponed *postponed_find(const struct backlog *b, const char *id);
bool postponed_is_full(const struct backlog *b);
/* NULL if too many are postponed, even without those from before oldest_id. */
struct postponed *postponed_add(struct backlog *b, const char *id, int64_t uid, size_t bytes,
	int64_t oldest_id);
void postponed_remove(struct backlog *b, struct postponed *p);

#endif
