/*
 * scenario/summary.h - the sum of the lines of JSON that one or more processes wrote, and its output
 *
 * stats.c passes in each line as it writes it, and merge.c each line that it reads. One thread.
 */
#ifndef BENCH_SCENARIO_SUMMARY_H
#define BENCH_SCENARIO_SUMMARY_H

#include "../hist.h"
#include "stats.h"

#include <jansson.h>
#include <stdio.h>

#define SERIES_FORMAT 1         /* of the lines; the buckets of hist.c are part of it */
#define SUMMARY_COLUMNS 240     /* points of a plot, at most                          */
#define WHOLE_RUN 0             /* index of the phase that contains all others        */

/* One metric in one phase, or in one column of the timeline. */
struct tally {
	struct hist *hist;      /* of a latency; NULL without samples                      */
	double sum;             /* samples or events; of a gauge, its value times seconds  */
	double last;            /* of a gauge: the sum of each process's last value        */
	double last_of_part;    /* the share of the process last_part in that sum          */
	unsigned int last_part;
};

struct summary_metric {
	char *name;
	enum stats_kind kind;
	struct tally *in_phase;                 /* one for each of summary.phases */
	struct tally in_column[SUMMARY_COLUMNS];
};

struct summary_phase {
	char *name;
	int64_t ms;             /* its length in the process where it took longest */
	int64_t ms_of_part;     /* its length in the current process               */
};

/* A stretch of the timeline that the first process spent in one phase. */
struct summary_span {
	size_t phase;
	int64_t from_ms, to_ms;
};

struct summary_result {
	size_t phase;
	char *name, *unit;
	double value;
};

struct summary {
	char *scenario;
	unsigned int parts;             /* processes that the run has      */
	unsigned int parts_added;
	bool is_aborted;                /* in at least one process         */
	int64_t started_ms;             /* Unix time of the timeline's 0   */
	int64_t column_ms;
	int64_t end_ms;
	struct stats_limit *limits;
	struct summary_metric *metrics;
	struct summary_phase *phases;
	struct summary_span *spans;
	struct summary_result *results;
	size_t n_limits, n_metrics, n_phases, n_spans, n_results;
	/* the process whose lines are being added */
	unsigned int part;
	int64_t offset_ms;              /* of its start, on the timeline   */
	int64_t part_ms;                /* how far its lines have come     */
	int64_t next_line;
	bool has_ended;
};

/* ---- summary.c ---- */

/* The first line of a process's output. The strings belong to the line. */
struct series_start {
	const char *scenario, *definition;
	json_int_t started_ms;
	int part, parts;
	json_t *limits;
};

/* The keys under which a line has its metrics, by enum stats_kind. */
extern const char *const series_keys[3];

/* This function and the next two return NULL, or a static text that tells what is wrong with the line. */
const char *series_start_read(json_t *line, struct series_start *out);

/* Begins the lines of another process, in a summary that was zeroed at first. The earliest must be first. */
const char *summary_begin(struct summary *sum, const struct series_start *start);

/* Adds one of the lines that follow the first. */
const char *summary_add(struct summary *sum, json_t *line);

/* NULL if there is none of that name. */
const struct summary_metric *summary_metric(const struct summary *sum, const char *name);
const struct summary_phase *summary_phase(const struct summary *sum, const char *name);

/* The quantile q of a latency in milliseconds; 0 without samples. */
double tally_ms(const struct tally *t, double q);

/* A copy that is valid UTF-8 and safe on a terminal: offending bytes become '?'. To be freed. */
char *printable_copy(const char *text);

void summary_free(struct summary *sum);

/* ---- limit.c ---- */

enum limit_verdict { LIMIT_HELD, LIMIT_BROKEN, LIMIT_LEFT_TO_MERGE };

struct limit_check {
	enum limit_verdict verdict;
	char rule[512];         /* "p99 of delivery in chat <= 200 ms"       */
	char seen[256];         /* the value, or why there is none           */
};

json_t *limit_to_json(const struct stats_limit *limit);
/* False if it is malformed. Call limit_free in both cases. */
bool limit_from_json(json_t *json, struct stats_limit *out);
void limit_free(struct stats_limit *limit);
void limit_check(const struct summary *sum, const struct stats_limit *limit, struct limit_check *out);

/* True if no process was aborted and no limit is broken. */
bool summary_has_passed(const struct summary *sum);

/* ---- print.c ---- */

#define TABLE_COLUMNS 8

/* Cells by row; the first row has the headings. */
struct table {
	const char *title;      /* NULL: it continues the section of the table before */
	size_t n_columns, n_text_columns;       /* text columns come first, then numbers */
	size_t n_cells;
	char **cells;
};

/* Calls write for each table of the summary, so that the terminal and the report show the same. */
void summary_tables(const struct summary *sum, void (*write)(FILE *, const struct table *), FILE *out);

/* "passed", "failed", or the like with a reason. */
const char *summary_verdict(const struct summary *sum);

void summary_print(const struct summary *sum, bool as_json, FILE *out);

/* ---- html.c, plot.c ---- */

/* Writes the report and closes the file. False, after a message that names path, if that failed. */
bool html_write(const struct summary *sum, FILE *out, const char *path);

/* Writes text so that it stays text, in an element or in a quoted attribute. */
void html_text(FILE *out, const char *text);

/* Writes an SVG element that shows a metric over time. */
void plot_write(const struct summary *sum, const struct summary_metric *metric, FILE *out);

#endif
