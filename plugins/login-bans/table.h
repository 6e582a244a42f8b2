/*
 * login-bans/table.h - this node's bans and recent failures, in bounded memory
 *
 * Any thread; one lock. Times are milliseconds since 1970, because bans are stored and sent to other nodes.
 */
#ifndef LOGIN_BANS_TABLE_H
#define LOGIN_BANS_TABLE_H

#include "network.h"

enum { MAX_BANS = 20000, MAX_MANUAL_BANS = 10000, MAX_NETWORKS = 20000, MAX_NAMES = 100, TEXT_SIZE = 128 };
enum { MAX_SHARED = 5000 };
#define FOREVER INT64_C(253402214400000)
/* A ban that has ended is remembered this long, so that the next one is longer and a lift reaches all. */
#define REMEMBER_MS INT64_C(86400000)
/* A record with this name bans nobody. It says that many accounts log in from its network. */
#define SHARED_NAME "/shared"
#define SHARED_MS (30 * REMEMBER_MS)

struct target {
	struct network network;
	char name[TEXT_SIZE];          /* "": all names                         */
};

struct ban {
	struct target target;
	int64_t changed;               /* of two records, the later one wins    */
	int64_t until;
	int64_t count;                 /* automatic bans in a row               */
	bool is_manual;
	char reason[TEXT_SIZE];
};

static inline bool ban_marks_shared(const struct ban *b) { return mk_streq(b->target.name, SHARED_NAME); }

static inline bool ban_is_forgotten(const struct ban *b, int64_t now)
{
	return b->until <= now - (ban_marks_shared(b) ? SHARED_MS : REMEMBER_MS);
}

/* of_name begins anew after a right password, and of_name_in_all does not. */
struct failures { uint32_t of_name, of_name_in_all, names; };

struct table *table_new(void);
void table_free(struct table **t);
/* Whether it has neither bans nor failures. Takes no lock. */
bool table_is_empty(const struct table *t);

/* Counts a failure. Returns the counts of its network within the window. */
struct failures table_add_failure(struct table *t, const struct target *target, int64_t now, int64_t window);
/* The names that have failed at the target's network within their window. */
uint32_t table_count_names(struct table *t, const struct target *target, int64_t now);
/* False if the name had none. */
bool table_clear_failures(struct table *t, const struct target *target);

/*
 * Takes the record unless there is a later one, and restarts the count of its target's failures. A full table
 * drops its oldest automatic ban. -MK_ELIMIT: b is older still, or there are too many manual bans.
 */
int table_merge(struct table *t, const struct ban *b);
/* The target's record, or an empty one. */
struct ban table_get(struct table *t, const struct target *target);
/* The latest end of the bans that cover a single address, with that name or all; 0 if there is none. */
int64_t table_banned_until(struct table *t, const struct target *client, bool only_manual);
/* Copies all records into a. */
struct ban *table_list(struct table *t, struct mk_arena *a, size_t *n_out);
/* Drops the target's record. */
void table_remove(struct table *t, const struct target *target);
/* Drops the name's failures at all networks. */
void table_forget_failures(struct table *t, const struct target *name);
/* Returns whether a record was dropped since the last call, for its age or for lack of room. */
bool table_expire(struct table *t, int64_t now);

#endif
