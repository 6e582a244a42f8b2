/*
 * scenario/print.c - a summary as tables, or as one JSON object
 */
#include "summary.h"

#include "../bench.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

static const struct { const char *heading, *key; double q; } quantiles[] = {
	{ "p50", "p50_ms", 0.5 }, { "p90", "p90_ms", 0.9 }, { "p99", "p99_ms", 0.99 },
	{ "p99.9", "p999_ms", 0.999 }, { "max", "max_ms", 1 } };
#define N_QUANTILES (sizeof(quantiles) / sizeof(quantiles[0]))

static const char *const verdict_names[] = {
	[LIMIT_HELD] = "held", [LIMIT_BROKEN] = "BROKEN", [LIMIT_LEFT_TO_MERGE] = "left to merge" };

static double per_second(const struct tally *t, const struct summary_phase *phase)
{
	return phase->ms > 0 ? t->sum * 1000 / (double)phase->ms : 0;
}

static double mean_ms(const struct tally *t)
{
	return t->hist ? hist_mean(t->hist) / 1e6 : 0;
}

const char *summary_verdict(const struct summary *sum)
{
	if (sum->is_aborted)
		return "failed: the run was cut short";
	if (!summary_has_passed(sum))
		return "failed: a limit is broken";
	if (sum->parts_added < sum->parts)
		return "passed in this process; merge all parts for the verdict";
	return sum->n_limits > 0 ? "passed" : "passed (the scenario has no limits)";
}

/* ---- tables ---- */

/* Where finished tables go, and the title that the next one gets. */
struct sink {
	void (*write)(FILE *, const struct table *);
	FILE *out;
	const char *title;
};

__attribute__((format(printf, 2, 3)))
static void cell(struct table *t, const char *format, ...)
{
	char text[1024];
	va_list args;

	va_start(args, format);
	vsnprintf(text, sizeof(text), format, args);
	va_end(args);
	t->cells = bench_grow(t->cells, (t->n_cells + 1) * sizeof(*t->cells));
	t->cells[t->n_cells++] = printable_copy(text);
}

/* Three significant digits or more, and no exponent. */
static void number_cell(struct table *t, double value)
{
	double size = value < 0 ? -value : value;

	cell(t, "%.*f", size >= 100 || size == 0 ? 0 : size >= 10 ? 1 : size >= 1 ? 2 : 3, value);
}

/* Makes the cells so far the row of headings. */
static void end_headings(struct table *t, size_t n_text_columns)
{
	t->n_columns = t->n_cells;
	t->n_text_columns = n_text_columns;
}

/* Writes the table unless it has only headings, and frees it. */
static void finish(struct table *t, struct sink *sink)
{
	if (t->n_cells > t->n_columns) {
		t->title = sink->title;
		sink->title = NULL;
		sink->write(sink->out, t);
	}
	for (size_t i = 0; i < t->n_cells; i++)
		free(t->cells[i]);
	free(t->cells);
}

static void latency_table(const struct summary *sum, size_t phase, struct sink *sink)
{
	struct table t = { 0 };

	cell(&t, "latency in ms");
	cell(&t, "samples");
	cell(&t, "mean");
	for (size_t k = 0; k < N_QUANTILES; k++)
		cell(&t, "%s", quantiles[k].heading);
	end_headings(&t, 1);
	for (size_t i = 0; i < sum->n_metrics; i++) {
		const struct tally *tally = &sum->metrics[i].in_phase[phase];

		if (!tally->hist)
			continue;
		cell(&t, "%s", sum->metrics[i].name);
		cell(&t, "%.0f", tally->sum);
		number_cell(&t, mean_ms(tally));
		for (size_t k = 0; k < N_QUANTILES; k++)
			number_cell(&t, tally_ms(tally, quantiles[k].q));
	}
	finish(&t, sink);
}

/* Counters or gauges. Those that stayed at 0 are listed only for the whole run. */
static void number_table(const struct summary *sum, size_t phase, enum stats_kind kind, struct sink *sink)
{
	struct table t = { 0 };

	cell(&t, kind == STATS_COUNTER ? "counter" : "gauge");
	cell(&t, kind == STATS_COUNTER ? "total" : "at the end");
	cell(&t, kind == STATS_COUNTER ? "per second" : "mean");
	end_headings(&t, 1);
	for (size_t i = 0; i < sum->n_metrics; i++) {
		const struct tally *tally = &sum->metrics[i].in_phase[phase];

		if (sum->metrics[i].kind != kind || (tally->sum == 0 && phase != WHOLE_RUN))
			continue;
		cell(&t, "%s", sum->metrics[i].name);
		cell(&t, "%.0f", kind == STATS_COUNTER ? tally->sum : tally->last);
		number_cell(&t, per_second(tally, &sum->phases[phase]));
	}
	finish(&t, sink);
}

static void result_table(const struct summary *sum, size_t phase, struct sink *sink)
{
	struct table t = { 0 };

	cell(&t, "result");
	cell(&t, "unit");
	cell(&t, "value");
	end_headings(&t, 2);
	for (size_t i = 0; i < sum->n_results; i++) {
		if (sum->results[i].phase != phase)
			continue;
		cell(&t, "%s", sum->results[i].name);
		cell(&t, "%s", sum->results[i].unit);
		number_cell(&t, sum->results[i].value);
	}
	finish(&t, sink);
}

static void phase_tables(const struct summary *sum, size_t phase, struct sink *sink)
{
	char title[512];

	snprintf(title, sizeof(title), "%s%.400s, %.1f s", phase == WHOLE_RUN ? "" : "phase ",
	         sum->phases[phase].name, (double)sum->phases[phase].ms / 1000);
	sink->title = title;
	result_table(sum, phase, sink);
	latency_table(sum, phase, sink);
	number_table(sum, phase, STATS_COUNTER, sink);
	number_table(sum, phase, STATS_GAUGE, sink);
	sink->title = NULL;
}

static void limit_table(const struct summary *sum, struct sink *sink)
{
	struct limit_check check;
	struct table t = { 0 };

	cell(&t, "limit");
	cell(&t, "seen");
	cell(&t, "verdict");
	end_headings(&t, 3);
	for (size_t i = 0; i < sum->n_limits; i++) {
		limit_check(sum, &sum->limits[i], &check);
		cell(&t, "%s", check.rule);
		cell(&t, "%s", check.seen);
		cell(&t, "%s", verdict_names[check.verdict]);
	}
	sink->title = "limits";
	finish(&t, sink);
}

void summary_tables(const struct summary *sum, void (*write)(FILE *, const struct table *), FILE *out)
{
	struct sink sink = { .write = write, .out = out };

	for (size_t phase = WHOLE_RUN + 1; phase < sum->n_phases; phase++)
		phase_tables(sum, phase, &sink);
	phase_tables(sum, WHOLE_RUN, &sink);
	limit_table(sum, &sink);
}

static int characters(const char *utf8)
{
	int n = 0;

	for (; *utf8; utf8++)
		n += ((unsigned char)*utf8 & 0xc0) != 0x80;
	return n;
}

static void print_table(FILE *out, const struct table *t)
{
	int width[TABLE_COLUMNS] = { 24 };

	for (size_t i = 0; i < t->n_cells; i++) {
		if (characters(t->cells[i]) > width[i % t->n_columns])
			width[i % t->n_columns] = characters(t->cells[i]);
	}
	if (t->title)
		fprintf(out, "== %s ==\n", t->title);
	for (size_t i = 0; i < t->n_cells; i++) {
		size_t column = i % t->n_columns;
		int padding = width[column] - characters(t->cells[i]);
		bool is_last = column + 1 == t->n_columns;

		if (column < t->n_text_columns)
			fprintf(out, "%s%*s", t->cells[i], is_last ? 0 : padding, "");
		else
			fprintf(out, "%*s%s", padding, "", t->cells[i]);
		fputs(is_last ? "\n" : "  ", out);
	}
	fputc('\n', out);
}

/* ---- JSON ---- */

static json_t *tally_json(const struct tally *t, enum stats_kind kind, const struct summary_phase *phase)
{
	json_t *json;

	if (kind == STATS_COUNTER)
		return json_integer((json_int_t)t->sum);
	if (kind == STATS_GAUGE)
		return json_pack("{s:f,s:f}", "mean", per_second(t, phase), "last", t->last);
	json = json_pack("{s:I,s:f}", "count", (json_int_t)t->sum, "mean_ms", mean_ms(t));
	for (size_t k = 0; k < N_QUANTILES; k++)
		json_object_set_new(json, quantiles[k].key, json_real(tally_ms(t, quantiles[k].q)));
	return json;
}

static json_t *phase_json(const struct summary *sum, size_t phase)
{
	json_t *json = json_pack("{s:f,s:{},s:{},s:{},s:{}}", "seconds", (double)sum->phases[phase].ms / 1000,
	                         "results", "latencies", "counters", "gauges");

	for (size_t i = 0; i < sum->n_results; i++) {
		if (sum->results[i].phase == phase)
			json_object_set_new(json_object_get(json, "results"), sum->results[i].name,
			                    json_real(sum->results[i].value));
	}
	for (size_t i = 0; i < sum->n_metrics; i++) {
		const struct summary_metric *m = &sum->metrics[i];

		json_object_set_new(json_object_get(json, series_keys[m->kind]), m->name,
		                    tally_json(&m->in_phase[phase], m->kind, &sum->phases[phase]));
	}
	return json;
}

static void print_json(const struct summary *sum, FILE *out)
{
	json_t *whole_run = phase_json(sum, WHOLE_RUN), *phases = json_object(), *limits = json_array();
	json_t *json = json_pack("{s:s,s:i,s:b,s:b,s:o}", "scenario", sum->scenario,
	                         "processes", (int)sum->parts_added, "passed", summary_has_passed(sum),
	                         "aborted", sum->is_aborted, "limits", limits);
	struct limit_check check;

	for (size_t i = 0; i < sum->n_limits; i++) {
		char *rule, *seen;

		limit_check(sum, &sum->limits[i], &check);
		rule = printable_copy(check.rule);      /* a long name may be cut inside a character */
		seen = printable_copy(check.seen);
		json_array_append_new(limits, json_pack("{s:s,s:s,s:o}", "limit", rule, "seen", seen, "held",
			check.verdict == LIMIT_LEFT_TO_MERGE ? json_null()
			                                     : json_boolean(check.verdict == LIMIT_HELD)));
		free(rule);
		free(seen);
	}
	for (size_t phase = WHOLE_RUN + 1; phase < sum->n_phases; phase++)
		json_object_set_new(phases, sum->phases[phase].name, phase_json(sum, phase));
	json_object_update(json, whole_run);
	json_object_set_new(json, "phases", phases);
	json_dumpf(json, out, JSON_INDENT(2) | JSON_REAL_PRECISION(10));
	fputc('\n', out);
	json_decref(whole_run);
	json_decref(json);
}

void summary_print(const struct summary *sum, bool as_json, FILE *out)
{
	if (as_json) {
		print_json(sum, out);
	} else {
		summary_tables(sum, print_table, out);
		fprintf(out, "%s: %s\n", sum->scenario, summary_verdict(sum));
	}
	fflush(out);
}
