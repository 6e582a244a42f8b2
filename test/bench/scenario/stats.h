/*
 * scenario/stats.h - what a scenario records while it runs, and its verdict
 *
 *	s = stats_open(&config, now);
 *	delivery = stats_metric(s, "delivery", STATS_LATENCY);
 *	stats_phase(s, "chat", now);
 *	... stats_record(delivery, now - due); stats_tick(s, now); ...
 *	status = stats_close(s, now, false);
 *
 * Each second becomes one line of JSON (README.md has the format). The table, the HTML report and the
 * verdict are computed from those lines, so a run and `meerkat-bench merge` give the same results.
 * One thread. Times are nanoseconds of CLOCK_MONOTONIC. Names are UTF-8 and are copied.
 */
#ifndef BENCH_SCENARIO_STATS_H
#define BENCH_SCENARIO_STATS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/* Exit statuses of a scenario and of a merge. */
enum { STATS_PASSED = 0, STATS_FAILED = 1, STATS_ERROR = 2 };

enum stats_kind {
	STATS_LATENCY,          /* a histogram of durations                  */
	STATS_COUNTER,          /* events                                    */
	STATS_GAUGE,            /* a current value, such as users online     */
};

enum stats_limit_kind {
	STATS_LIMIT_LATENCY,    /* the quantile of metric is at most max milliseconds; needs samples    */
	STATS_LIMIT_COUNT,      /* the counter metric is at most max                                    */
	STATS_LIMIT_SHARE,      /* metric / total is at most max (0..1), as for errors of all requests  */
	STATS_LIMIT_LOSS,       /* (total - metric) / total is at most max, as for delivered of expected */
};

/*
 * A limit that decides the exit status. It fails if its phase never began, if a metric that it names was
 * never declared, or if total is 0: a run that measured nothing must not pass. A latency used as a counter
 * is its number of samples.
 */
struct stats_limit {
	enum stats_limit_kind kind;
	const char *metric;
	const char *total;      /* SHARE and LOSS                            */
	const char *phase;      /* NULL: the whole run                       */
	double quantile;        /* LATENCY: 0.99; 1 is the maximum           */
	double max;
};

/* Borrowed until stats_close. */
struct stats_config {
	const char *scenario;           /* its name                                                       */
	const char *definition;         /* the file's text and all that overrides it: only runs with the
	                                 * same definition can be merged                                  */
	unsigned int part, parts;       /* this process is number part (from 1) of parts; 0, 0: 1 of 1    */
	const struct stats_limit *limits;
	size_t n_limits;
	const pid_t *server_pids;       /* their CPU and memory are sampled each second; may be none      */
	size_t n_server_pids;
	const char *series_path;        /* the lines of JSON; "-": stdout; NULL: not written              */
	const char *html_path;          /* the report; NULL: none                                         */
	bool as_json;                   /* the summary is a JSON object instead of a table                */
	bool is_quiet;                  /* no progress line                                               */
};

struct stats;
struct stats_metric;

/* Creates the output files. NULL, after a message on stderr, if one cannot be created. */
struct stats *stats_open(const struct stats_config *config, uint64_t now);

/*
 * The metric of that name, declared on first use; valid until stats_close. The search is linear, so keep
 * the pointer. Metrics are reported in the order of their declaration. The progress line shows as many as
 * fit, so declare the important ones first. NULL if the name is in use for another kind.
 */
struct stats_metric *stats_metric(struct stats *s, const char *name, enum stats_kind kind);

void stats_record(struct stats_metric *latency, uint64_t ns);
void stats_count(struct stats_metric *counter, uint64_t n);
/* A merge adds the gauges of its processes. */
void stats_set(struct stats_metric *gauge, int64_t value);

/*
 * Ends the current phase and begins another. What is recorded counts for the current phase and for the
 * whole run; before the first call, only for the whole run. A name that was used before continues its phase.
 */
void stats_phase(struct stats *s, const char *name, uint64_t now);

/*
 * A figure that the caller has computed for the current phase, such as ("cpu_per_login", 2400, "us").
 * Such figures cannot be added, so a merge lists them for each process.
 */
void stats_result(struct stats *s, const char *name, double value, const char *unit);

/*
 * Call this in each loop iteration. Once a second it writes a line of JSON and shows the progress on
 * stderr. Returns the time at which it must be called again.
 */
uint64_t stats_tick(struct stats *s, uint64_t now);

/*
 * Prints the summary to stdout (to stderr if the lines of JSON go there), writes the report, frees s and
 * returns the exit status. A run that was cut short (is_aborted: a signal, a failed set-up) fails.
 * One process of several leaves the LOSS limits to the merge, since others receive what it has sent.
 */
int stats_close(struct stats *s, uint64_t now, bool is_aborted);

/* `meerkat-bench merge [--html FILE] [--json] FILE...`; argv[0] is "merge". Returns the exit status. */
int merge_main(int argc, char **argv);

#endif
