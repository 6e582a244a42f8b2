/*
 * sql/trips.h - the metrics of backends that use a database server
 *
 * A round trip is of a kind, which has a histogram of its time and a counter of failures.
 */
#ifndef SQL_TRIPS_H
#define SQL_TRIPS_H

#include <meerkat/plugin.h>

#define SQL_TRIPS(X)                                                       \
	X(GET, "get", "a row by its key")                                      \
	X(QUERY, "query", "rows of a range")                                   \
	X(COUNT, "count", "how many rows match")                               \
	X(ERASE, "erase", "ranges deleted")                                    \
	X(ADD, "add", "sums")                                                  \
	X(WRITE, "write", "puts, deletes and batches")                         \
	X(APPEND, "append", "batches of write-behind")                         \
	X(SCAN, "scan", "pages of a whole table")                              \
	X(DROP, "drop", "rows of a domain deleted")                            \
	X(EXPIRE, "expire", "deleting old rows and partitions")                \
	X(OTHER, "other", "connecting, preparing, migrating")
#define SQL_TRIP_ENUM(id, name, what) TRIP_##id,
enum trip { SQL_TRIPS(SQL_TRIP_ENUM) TRIP_COUNT_ };
/* Metrics: a histogram and a counter of failures per kind, then these. */
enum { METRIC_CONNECTS = 2 * TRIP_COUNT_, METRIC_REPEATS, METRIC_COUNT_ };

static inline bool trip_may_write(enum trip kind)
{
	return kind != TRIP_GET && kind != TRIP_QUERY && kind != TRIP_COUNT && kind != TRIP_SCAN &&
		kind != TRIP_OTHER;
}

#define ATTEMPTS 9                     /* of a transaction that met a deadlock  */
/* Call this before retrying a transaction: counts the retry, and waits briefly. i may be NULL. */
void trip_pause(struct mk_inst *i, int attempt);

/* All users of a table queue behind a migration that waits for its lock. So it waits only briefly, and
 * tries again after a pause. After these attempts, a starting server repeats it for storage.start_wait. */
#define MIGRATION_ATTEMPTS 3
#define MIGRATION_PAUSE_MS 2000
#define MIGRATION_BLOCKED "%s: the tables can't be migrated yet, because a long transaction, such as a " \
	"dump, holds a lock"
#define TABLE_INCOMPLETE "table %s: %s, as after an unfinished restore of a dump; restore the whole dump"

/* The initial values of a plugin's array of METRIC_COUNT_ + 1. */
#define SQL_METRIC(kind, name, help) &(const struct mk_metric){ sizeof(struct mk_metric), kind, name, help }
#define SQL_HISTOGRAM(id, name, what)                                      \
	[TRIP_##id] = SQL_METRIC(MK_HISTOGRAM, name "_usec", "Time of statements: " what),
#define SQL_FAILURES(id, name, what)                                       \
	[TRIP_COUNT_ + TRIP_##id] = SQL_METRIC(MK_COUNTER, name "_failures_total", \
		"Statements that failed: " what),
#define SQL_METRICS {                                                      \
	SQL_TRIPS(SQL_HISTOGRAM)                                               \
	SQL_TRIPS(SQL_FAILURES)                                                \
	[METRIC_CONNECTS] = SQL_METRIC(MK_COUNTER, "connects_total", "Connections opened"), \
	[METRIC_REPEATS] = SQL_METRIC(MK_COUNTER, "repeats_total",             \
		"Transactions run again after a deadlock or a serialization failure"), \
}

#endif
