/*
 * scenario/limit.c - the limits of a scenario: their form in JSON, and whether they held
 *
 * The first line of a series carries the limits, so that a merge needs no scenario file.
 */
#include "summary.h"

#include <stdlib.h>
#include <string.h>

static const char *const kind_names[] = {
	[STATS_LIMIT_LATENCY] = "latency", [STATS_LIMIT_COUNT] = "count",
	[STATS_LIMIT_SHARE] = "share", [STATS_LIMIT_LOSS] = "loss" };

static bool has_total(const struct stats_limit *limit)
{
	return limit->kind == STATS_LIMIT_SHARE || limit->kind == STATS_LIMIT_LOSS;
}

static char *copy_or_null(const char *name)
{
	return name ? printable_copy(name) : NULL;
}

static void copy_names(struct stats_limit *limit)
{
	limit->metric = copy_or_null(limit->metric);
	limit->total = copy_or_null(limit->total);
	limit->phase = copy_or_null(limit->phase);
}

void limit_free(struct stats_limit *limit)
{
	free((char *)limit->metric);
	free((char *)limit->total);
	free((char *)limit->phase);
}

json_t *limit_to_json(const struct stats_limit *limit)
{
	struct stats_limit l = *limit;
	json_t *json;

	copy_names(&l);
	json = json_pack("{s:s,s:s,s:s*,s:s*,s:f,s:f}", "kind", kind_names[l.kind], "metric", l.metric,
	                 "total", l.total, "phase", l.phase, "quantile", l.quantile, "max", l.max);
	limit_free(&l);
	return json ? json : json_null();       /* which limit_from_json refuses */
}

bool limit_from_json(json_t *json, struct stats_limit *out)
{
	struct stats_limit l = { 0 };
	const char *kind;

	if (json_unpack(json, "{s:s,s:s,s?s,s?s,s:F,s:F}", "kind", &kind, "metric", &l.metric,
	                "total", &l.total, "phase", &l.phase, "quantile", &l.quantile, "max", &l.max) < 0)
		return false;
	while (l.kind < STATS_LIMIT_LOSS && strcmp(kind, kind_names[l.kind]) != 0)
		l.kind++;
	if (strcmp(kind, kind_names[l.kind]) != 0 || (has_total(&l) && !l.total) || l.quantile < 0 ||
	    l.quantile > 1)
		return false;
	copy_names(&l);
	*out = l;
	return true;
}

static void describe(const struct stats_limit *l, char *out, size_t cap)
{
	char where[160] = "", quantile[32] = "maximum";

	if (l->phase)
		snprintf(where, sizeof(where), " in %s", l->phase);
	if (l->quantile < 1)
		snprintf(quantile, sizeof(quantile), "p%g", l->quantile * 100);
	switch (l->kind) {
	case STATS_LIMIT_LATENCY:
		snprintf(out, cap, "%s of %s%s <= %g ms", quantile, l->metric, where, l->max);
		break;
	case STATS_LIMIT_COUNT:
		snprintf(out, cap, "%s%s <= %g", l->metric, where, l->max);
		break;
	case STATS_LIMIT_SHARE:
		snprintf(out, cap, "%s%s <= %g %% of %s", l->metric, where, l->max * 100, l->total);
		break;
	case STATS_LIMIT_LOSS:
		snprintf(out, cap, "%s but not %s%s <= %g %%", l->total, l->metric, where, l->max * 100);
		break;
	}
}

/* The tally of a latency or counter that a limit names. NULL, with the reason in out, if there is none. */
static const struct tally *find(const struct summary *sum, const struct stats_limit *l, const char *name,
                                struct limit_check *out)
{
	const struct summary_phase *phase = l->phase ? summary_phase(sum, l->phase) : &sum->phases[WHOLE_RUN];
	const struct summary_metric *m = summary_metric(sum, name);

	if (!phase)
		snprintf(out->seen, sizeof(out->seen), "the phase never began");
	else if (!m)
		snprintf(out->seen, sizeof(out->seen), "%s was not measured", name);
	else if (m->kind == STATS_GAUGE)
		snprintf(out->seen, sizeof(out->seen), "%s is a gauge, which takes no limit", name);
	else
		return &m->in_phase[phase - sum->phases];
	return NULL;
}

/* The value to compare with the limit's maximum. False if there is none. Describes either in out->seen. */
static bool measure(const struct summary *sum, const struct stats_limit *l, double *value,
                    struct limit_check *out)
{
	const struct tally *t = find(sum, l, l->metric, out);
	const struct tally *total = t && has_total(l) ? find(sum, l, l->total, out) : t;
	double part;

	if (!t || !total)
		return false;
	if (l->kind == STATS_LIMIT_COUNT) {
		*value = t->sum;
		snprintf(out->seen, sizeof(out->seen), "%.0f", *value);
		return true;
	}
	if (l->kind == STATS_LIMIT_LATENCY ? !t->hist : total->sum == 0) {
		snprintf(out->seen, sizeof(out->seen), "no samples");
		return false;
	}
	if (l->kind == STATS_LIMIT_LATENCY) {
		*value = tally_ms(t, l->quantile);
		snprintf(out->seen, sizeof(out->seen), "%.3f ms", *value);
		return true;
	}
	part = l->kind == STATS_LIMIT_LOSS ? total->sum - t->sum : t->sum;
	*value = part / total->sum;
	snprintf(out->seen, sizeof(out->seen), "%.3g %% (%.0f of %.0f)", *value * 100, part, total->sum);
	return true;
}

void limit_check(const struct summary *sum, const struct stats_limit *limit, struct limit_check *out)
{
	double value = 0;
	bool has_value = measure(sum, limit, &value, out);

	describe(limit, out->rule, sizeof(out->rule));
	/* Other processes may have the samples, and receive what this one has sent. */
	if (sum->parts_added < sum->parts && (!has_value || limit->kind == STATS_LIMIT_LOSS))
		out->verdict = LIMIT_LEFT_TO_MERGE;
	else
		out->verdict = has_value && value <= limit->max ? LIMIT_HELD : LIMIT_BROKEN;
}

bool summary_has_passed(const struct summary *sum)
{
	struct limit_check check;

	for (size_t i = 0; i < sum->n_limits; i++) {
		limit_check(sum, &sum->limits[i], &check);
		if (check.verdict == LIMIT_BROKEN)
			return false;
	}
	return !sum->is_aborted;
}
