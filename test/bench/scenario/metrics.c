/*
 * scenario/metrics.c - records a metric for all users, and as GROUP.METRIC if there are several groups
 */
#include "run.h"

#include <stdio.h>

/* row 0 is for all groups, row n for the group n - 1. */
static struct stats_metric *handle(struct run *r, size_t row, enum metric m)
{
	char name[2 * DOCUMENT_NAME_MAX];

	if (!r->metrics[row][m]) {
		snprintf(name, sizeof(name), "%s%s%s", row ? r->plan.groups[row - 1].name : "",
		         row ? "." : "", plan_metrics[m].name);
		r->metrics[row][m] = stats_metric(r->stats, name, plan_metrics[m].kind);
	}
	return r->metrics[row][m];
}

/* A limit needs its counter even if that stays 0. The latency of a step appears when the step is used. */
void metrics_declare(struct run *r)
{
	size_t rows = r->plan.n_groups > 1 ? r->plan.n_groups + 1 : 1;

	r->metrics = bench_zeroed(rows, sizeof(*r->metrics));
	handle(r, 0, METRIC_ONLINE);
	for (size_t row = 0; row < rows; row++) {
		for (int m = METRIC_ONLINE + 1; m < METRIC_COUNT; m++)
			handle(r, row, m);
	}
}

static void add(const struct user *u, enum metric m, uint64_t value,
                void (*to)(struct stats_metric *metric, uint64_t value))
{
	struct run *r = u->run;

	if (r->state == RUN_SETUP)
		return;
	r->totals[m] += plan_metrics[m].kind == STATS_LATENCY ? 1 : value;
	to(handle(r, 0, m), value);
	if (r->plan.n_groups > 1)
		to(handle(r, (size_t)(u->circle->group - r->plan.groups) + 1, m), value);
}

void metric_count(const struct user *u, enum metric m, uint64_t n)
{
	add(u, m, n, stats_count);
}

void metric_record(const struct user *u, enum metric m, uint64_t since)
{
	add(u, m, user_now(u) > since ? user_now(u) - since : 0, stats_record);
}
