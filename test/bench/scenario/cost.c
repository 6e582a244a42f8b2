/*
 * scenario/cost.c - what a phase has cost the server, per unit
 */
#include "run.h"

#include "../proc.h"

#include <stdio.h>

static struct meter read_meter(const struct run *r, const struct phase *p)
{
	const struct options *o = &r->bench->o;
	struct timespec own;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &own);
	return (struct meter){
		.time = bench_clock(),
		.units = p->cost_per >= 0 ? r->totals[p->cost_per] : 0,
		.own_cpu_us = (int64_t)own.tv_sec * 1000000 + own.tv_nsec / 1000,
		.cpu_us = proc_cpu_us(o->server_pid, o->n_server_pid),
		.memory_kib = proc_pss_anon_kib(o->server_pid, o->n_server_pid),
		.written_bytes = proc_written_bytes(o->server_pid, o->n_server_pid),
	};
}

void cost_begin(struct run *r, const struct phase *p)
{
	r->meter = read_meter(r, p);
}

/* A reading is negative if there is no --server-pid, or the process has ended or is another user's. */
static void per_unit(struct run *r, const char *what, int64_t before, int64_t after, double units,
                     const char *unit)
{
	char name[2 * DOCUMENT_NAME_MAX];

	snprintf(name, sizeof(name), "%s_per_%s", what, r->plan.phases[r->phase].cost_name);
	if (before >= 0 && after >= 0)
		stats_result(r->stats, name, (double)(after - before) / units, unit);
}

void cost_report(struct run *r, const struct phase *p)
{
	struct meter a = r->meter, b = read_meter(r, p);
	double units = (double)(b.units - a.units);

	/* Near 1, the latencies may be the generator's own. */
	stats_result(r->stats, "generator_cpu_share",
	             (double)(b.own_cpu_us - a.own_cpu_us) * 1000 / (double)(b.time - a.time + 1), "");
	if (b.memory_kib >= 0)
		stats_result(r->stats, "server_memory", (double)b.memory_kib, "KiB");
	/* With several parts, the server also works for units that this process does not count. */
	if (units == 0 || r->bench->o.parts > 1)
		return;
	per_unit(r, "cpu", a.cpu_us, b.cpu_us, units, "us");
	per_unit(r, "memory", a.memory_kib, b.memory_kib, units, "KiB");
	per_unit(r, "disk", a.written_bytes, b.written_bytes, units, "bytes");
}
