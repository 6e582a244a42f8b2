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

struct backlog {
	struct backlog *next;
	char *table;                   /* names the system                      */
	struct mk_map postponed;
	size_t postponed_bytes;
	char blocker[EVENT_ID_BYTES];  /* the declined event that others wait for */
	uint32_t rounds;               /* how often in a row it was declined    */
	int64_t overtaken;             /* a declined event up to this id is postponed at once */
	/* The key of the last later event that was tried as a probe; domain NULL: none. */
	struct { char *domain; int64_t id, part; } probe;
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
/* NULL if too many are postponed, even without those from before oldest_id. */
struct postponed *postponed_add(struct backlog *b, const char *id, int64_t uid, size_t bytes,
	int64_t oldest_id);
void postponed_remove(struct backlog *b, struct postponed *p);

#endif
