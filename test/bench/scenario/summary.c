/*
 * scenario/summary.c - adds lines of JSON: for the whole run, for each phase, and along a timeline
 *
 * The timeline has a fixed number of columns. When a run outgrows them, neighbours are added and the
 * columns become twice as wide, so a run of any length needs the same memory. Lines can come from a file,
 * so every value is checked.
 */
#include "summary.h"

#include "../bench.h"

#include <stdlib.h>
#include <string.h>

#define VALUE_MAX (1ll << 48)   /* of a count, or of milliseconds: far from any overflow */
#define PARTS_MAX 100000

const char *const series_keys[3] = {
	[STATS_LATENCY] = "latencies", [STATS_COUNTER] = "counters", [STATS_GAUGE] = "gauges" };

char *printable_copy(const char *text)
{
	json_t *valid = json_string(text);
	size_t n = strlen(text);
	unsigned char *copy = memcpy(bench_zeroed(n + 1, 1), text, n);

	for (size_t i = 0; i < n; i++) {
		if (copy[i] == 0xc2 && copy[i + 1] >= 0x80 && copy[i + 1] < 0xa0)
			copy[i] = copy[i + 1] = '?';    /* U+0080 to U+009F are controls, too */
		else if (copy[i] < 0x20 || copy[i] == 0x7f || (copy[i] >= 0x80 && !valid))
			copy[i] = '?';
	}
	json_decref(valid);
	return (char *)copy;
}

static bool is_in_range(json_int_t value)
{
	return value >= 0 && value <= VALUE_MAX;
}

/* Appends a zeroed element to an array of n. */
static void *grown(void *array, size_t n, size_t size)
{
	char *p = bench_grow(array, (n + 1) * size);

	memset(p + n * size, 0, size);
	return p;
}

/* ---- metrics and phases by name ---- */

const struct summary_metric *summary_metric(const struct summary *sum, const char *name)
{
	for (size_t i = 0; i < sum->n_metrics; i++) {
		if (strcmp(sum->metrics[i].name, name) == 0)
			return &sum->metrics[i];
	}
	return NULL;
}

const struct summary_phase *summary_phase(const struct summary *sum, const char *name)
{
	for (size_t i = WHOLE_RUN + 1; i < sum->n_phases; i++) {
		if (strcmp(sum->phases[i].name, name) == 0)
			return &sum->phases[i];
	}
	return NULL;
}

/* Creates it if it is new. NULL if the name belongs to another kind. */
static struct summary_metric *metric_for(struct summary *sum, const char *raw_name, enum stats_kind kind)
{
	char *name = printable_copy(raw_name);
	struct summary_metric *m = (struct summary_metric *)summary_metric(sum, name);

	if (m) {
		free(name);
		return m->kind == kind ? m : NULL;
	}
	sum->metrics = grown(sum->metrics, sum->n_metrics, sizeof(*m));
	m = &sum->metrics[sum->n_metrics++];
	m->name = name;
	m->kind = kind;
	m->in_phase = bench_zeroed(sum->n_phases, sizeof(*m->in_phase));
	return m;
}

/* The index of a phase, which is created if it is new. */
static size_t phase_for(struct summary *sum, const char *raw_name)
{
	char *name = printable_copy(raw_name);
	const struct summary_phase *known = summary_phase(sum, name);

	if (known) {
		free(name);
		return (size_t)(known - sum->phases);
	}
	for (struct summary_metric *m = sum->metrics; m && m < sum->metrics + sum->n_metrics; m++)
		m->in_phase = grown(m->in_phase, sum->n_phases, sizeof(*m->in_phase));
	sum->phases = grown(sum->phases, sum->n_phases, sizeof(*sum->phases));
	sum->phases[sum->n_phases].name = name;
	return sum->n_phases++;
}

/* ---- tallies ---- */

double tally_ms(const struct tally *t, double q)
{
	return t->hist ? (double)hist_quantile(t->hist, q) / 1e6 : 0;
}

static void tally_add_hist(struct tally *t, const struct hist *h)
{
	if (h->count == 0)
		return;
	if (!t->hist)
		t->hist = bench_zeroed(1, sizeof(*t->hist));
	hist_merge(t->hist, h);
	t->sum += (double)h->count;
}

static void tally_set_last(struct tally *t, unsigned int part, double value)
{
	t->last += value - (t->last_part == part ? t->last_of_part : 0);
	t->last_part = part;
	t->last_of_part = value;
}

/* ---- the timeline ---- */

static void widen_columns(struct summary *sum)
{
	for (size_t i = 0; i < sum->n_metrics; i++) {
		struct tally *column = sum->metrics[i].in_column;

		for (size_t k = 0; k < SUMMARY_COLUMNS; k += 2) {
			struct tally first = column[k], second = column[k + 1];

			if (second.hist)
				tally_add_hist(&first, second.hist);
			else
				first.sum += second.sum;
			free(second.hist);
			column[k] = column[k + 1] = (struct tally){ 0 };
			column[k / 2] = first;
		}
	}
	sum->column_ms *= 2;
}

/* Divides an amount among the columns that a span covers. */
static void spread(const struct summary *sum, struct summary_metric *m, const struct summary_span *span,
                   double amount)
{
	int64_t width = sum->column_ms, length = span->to_ms - span->from_ms;

	if (length == 0)
		m->in_column[span->from_ms / width].sum += amount;
	for (int64_t from = span->from_ms, to; from < span->to_ms; from = to) {
		to = (from / width + 1) * width;
		if (to > span->to_ms)
			to = span->to_ms;
		m->in_column[from / width].sum += amount * (double)(to - from) / (double)length;
	}
}

static void lengthen(struct summary_phase *phase, int64_t ms)
{
	phase->ms_of_part += ms;
	if (phase->ms_of_part > phase->ms)
		phase->ms = phase->ms_of_part;
}

static void add_span(struct summary *sum, const struct summary_span *span)
{
	struct summary_span *previous = sum->n_spans ? &sum->spans[sum->n_spans - 1] : NULL;

	while (span->to_ms >= SUMMARY_COLUMNS * sum->column_ms)
		widen_columns(sum);
	if (span->to_ms > sum->end_ms)
		sum->end_ms = span->to_ms;
	sum->phases[WHOLE_RUN].ms = sum->end_ms;
	if (span->phase == WHOLE_RUN)
		return;
	lengthen(&sum->phases[span->phase], span->to_ms - span->from_ms);
	if (sum->parts_added > 1)
		return;
	if (previous && previous->phase == span->phase) {
		previous->to_ms = span->to_ms;
		return;
	}
	sum->spans = grown(sum->spans, sum->n_spans, sizeof(*span));
	sum->spans[sum->n_spans++] = *span;
}

/* ---- lines ---- */

static bool hist_from_json(json_t *json, struct hist *h)
{
	json_int_t total, max, index, count;
	json_t *buckets, *pair;
	size_t i;

	if (json_unpack(json, "{s:I,s:I,s:o}", "sum_ns", &total, "max_ns", &max, "buckets", &buckets) < 0 ||
	    total < 0 || max < 0 || !json_is_array(buckets))
		return false;
	*h = (struct hist){ .sum = (uint64_t)total, .max = (uint64_t)max };
	json_array_foreach(buckets, i, pair) {
		if (json_unpack(pair, "[II!]", &index, &count) < 0 || index < 0 ||
		    index >= (json_int_t)HIST_BUCKETS || !is_in_range(count))
			return false;
		h->bucket[index] += (uint64_t)count;
		h->count += (uint64_t)count;
	}
	return true;
}

static bool add_latency(struct summary *sum, struct summary_metric *m, const struct summary_span *span,
                        json_t *value)
{
	struct hist h;

	if (!hist_from_json(value, &h))
		return false;
	tally_add_hist(&m->in_phase[WHOLE_RUN], &h);
	if (span->phase != WHOLE_RUN)
		tally_add_hist(&m->in_phase[span->phase], &h);
	tally_add_hist(&m->in_column[(span->from_ms + span->to_ms) / 2 / sum->column_ms], &h);
	return true;
}

static bool add_number(struct summary *sum, struct summary_metric *m, const struct summary_span *span,
                       json_t *value)
{
	double amount = json_number_value(value);

	if (!json_is_integer(value) || (m->kind == STATS_COUNTER && !is_in_range(json_integer_value(value))))
		return false;
	if (m->kind == STATS_GAUGE) {
		tally_set_last(&m->in_phase[WHOLE_RUN], sum->part, amount);
		tally_set_last(&m->in_phase[span->phase], sum->part, amount);
		amount *= (double)(span->to_ms - span->from_ms) / 1000;
	}
	m->in_phase[WHOLE_RUN].sum += amount;
	if (span->phase != WHOLE_RUN)
		m->in_phase[span->phase].sum += amount;
	spread(sum, m, span, amount);
	return true;
}

static const char *add_second(struct summary *sum, json_t *line, size_t phase)
{
	struct summary_span span = { .phase = phase, .from_ms = sum->offset_ms + sum->part_ms };
	const char *name;
	json_int_t ms;
	json_t *value;

	if (json_unpack(line, "{s:I}", "ms", &ms) < 0 || !is_in_range(ms) || ms < sum->part_ms)
		return "its time is missing or runs backwards";
	sum->part_ms = ms;
	span.to_ms = sum->offset_ms + ms;
	add_span(sum, &span);
	for (enum stats_kind kind = STATS_LATENCY; kind <= STATS_GAUGE; kind++) {
		json_t *metrics = json_object_get(line, series_keys[kind]);

		if (!json_is_object(metrics))
			return "it lacks latencies, counters or gauges";
		json_object_foreach(metrics, name, value) {
			struct summary_metric *m = metric_for(sum, name, kind);

			if (!m)
				return "it uses one name for two kinds of metric";
			if (!(kind == STATS_LATENCY ? add_latency : add_number)(sum, m, &span, value))
				return "it has a malformed or impossible value";
		}
	}
	return NULL;
}

static const char *add_result(struct summary *sum, json_t *line, size_t phase)
{
	const char *name, *unit;
	char label[512];
	double value;

	if (json_unpack(line, "{s:s,s:F,s:s}", "name", &name, "value", &value, "unit", &unit) < 0)
		return "its result is malformed";
	if (sum->parts > 1) {
		snprintf(label, sizeof(label), "%.400s (part %u)", name, sum->part);
		name = label;
	}
	sum->results = grown(sum->results, sum->n_results, sizeof(*sum->results));
	sum->results[sum->n_results++] = (struct summary_result){
		.phase = phase, .name = printable_copy(name), .unit = printable_copy(unit), .value = value };
	return NULL;
}

const char *summary_add(struct summary *sum, json_t *line)
{
	const char *type, *phase_name = NULL;
	json_int_t number;
	int is_aborted;
	size_t phase;

	if (sum->has_ended)
		return "it follows the end of the run; each process needs a file of its own";
	if (json_unpack(line, "{s:s,s:I,s?s}", "type", &type, "line", &number, "phase", &phase_name) < 0)
		return "it is not a line that meerkat-bench writes";
	if (number != sum->next_line++)
		return "its number is out of sequence; lines are missing or repeated";
	phase = phase_name ? phase_for(sum, phase_name) : WHOLE_RUN;
	if (strcmp(type, "second") == 0)
		return add_second(sum, line, phase);
	if (strcmp(type, "result") == 0)
		return add_result(sum, line, phase);
	if (strcmp(type, "end") != 0 || json_unpack(line, "{s:b}", "aborted", &is_aborted) < 0)
		return "it is not a line that meerkat-bench writes";
	sum->has_ended = true;
	sum->is_aborted |= is_aborted != 0;
	return NULL;
}

const char *series_start_read(json_t *line, struct series_start *out)
{
	const char *type;
	int format;

	if (json_unpack(line, "{s:s,s:i}", "type", &type, "format", &format) < 0 ||
	    strcmp(type, "start") != 0)
		return "it is not the first line of a series that meerkat-bench wrote";
	if (format != SERIES_FORMAT)
		return "its format is that of another version of meerkat-bench";
	if (json_unpack(line, "{s:s,s:s,s:I,s:i,s:i,s:o}", "scenario", &out->scenario,
	                "definition", &out->definition, "started_ms", &out->started_ms, "part", &out->part,
	                "parts", &out->parts, "limits", &out->limits) < 0 ||
	    !is_in_range(out->started_ms) || out->part < 1 || out->part > out->parts ||
	    out->parts > PARTS_MAX || !json_is_array(out->limits))
		return "it has a missing or impossible value";
	return NULL;
}

static const char *begin_first(struct summary *sum, const struct series_start *start)
{
	json_t *limit;
	size_t i;

	sum->scenario = printable_copy(start->scenario);
	sum->parts = (unsigned int)start->parts;
	sum->started_ms = start->started_ms;
	sum->column_ms = 1000;
	phase_for(sum, "whole run");
	sum->limits = bench_zeroed(json_array_size(start->limits), sizeof(*sum->limits));
	json_array_foreach(start->limits, i, limit) {
		if (!limit_from_json(limit, &sum->limits[sum->n_limits++]))
			return "it has a malformed limit";
	}
	return NULL;
}

const char *summary_begin(struct summary *sum, const struct series_start *start)
{
	const char *problem = sum->parts_added++ == 0 ? begin_first(sum, start) : NULL;

	sum->part = (unsigned int)start->part;
	sum->offset_ms = start->started_ms - sum->started_ms;
	sum->part_ms = 0;
	sum->next_line = 2;
	sum->has_ended = false;
	for (size_t i = 0; i < sum->n_phases; i++)
		sum->phases[i].ms_of_part = 0;
	return problem;
}

void summary_free(struct summary *sum)
{
	for (size_t i = 0; i < sum->n_metrics; i++) {
		struct summary_metric *m = &sum->metrics[i];

		for (size_t k = 0; k < sum->n_phases; k++)
			free(m->in_phase[k].hist);
		for (size_t k = 0; k < SUMMARY_COLUMNS; k++)
			free(m->in_column[k].hist);
		free(m->in_phase);
		free(m->name);
	}
	for (size_t i = 0; i < sum->n_phases; i++)
		free(sum->phases[i].name);
	for (size_t i = 0; i < sum->n_results; i++) {
		free(sum->results[i].name);
		free(sum->results[i].unit);
	}
	for (size_t i = 0; i < sum->n_limits; i++)
		limit_free(&sum->limits[i]);
	free(sum->limits);
	free(sum->metrics);
	free(sum->phases);
	free(sum->spans);
	free(sum->results);
	free(sum->scenario);
	*sum = (struct summary){ 0 };
}
