/*
 * ctl/metrics.c - metrics of the process and of its certificates
 *
 * These values are read on demand. Names without "meerkat_" are those that Prometheus has for every
 * process.
 */
#include "ctl/ctl.h"

#include <stdio.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "base/metric.h"
#include "base/version.h"
#include "ctl/server.h"
#include "net/descriptors.h"
#include "base/ban.h"

/* With more domains than this, only certificates that expire soon are reported. */
#define DOMAINS_MAX 1000
#define SOON_S (30 * 24 * 60 * 60)

static int64_t start_ms;

static void memory_bytes(int64_t *virtual_out, int64_t *resident_out)
{
	long pages = 0, resident = 0;
	FILE *f = fopen("/proc/self/statm", "re");

	if (f != NULL) {
		if (fscanf(f, "%ld %ld", &pages, &resident) != 2)
			pages = resident = 0;
		fclose(f);
	}
	*virtual_out = (int64_t)pages * sysconf(_SC_PAGESIZE);
	*resident_out = (int64_t)resident * sysconf(_SC_PAGESIZE);
}

int64_t mk_resident_bytes(void)
{
	int64_t all, resident;

	memory_bytes(&all, &resident);
	return resident;
}

static void one(struct mk_metrics *out, const char *name, const char *help,
	enum mk_metric_kind kind, const char *labels, int64_t value)
{
	mk_metrics_family(out, name, help, kind);
	mk_metrics_sample(out, labels, value);
}

static void write_process(struct mk_metrics *out)
{
	struct timespec cpu = { 0, 0 };
	struct rlimit files = { 0, 0 };
	struct mk_buf labels = { 0 };
	int64_t all, resident;

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
	getrlimit(RLIMIT_NOFILE, &files);
	memory_bytes(&all, &resident);
	mk_metric_label(&labels, "version", mk_strz(mk_version));
	one(out, "meerkat_build_info", "The version that runs; always 1.", MK_GAUGE,
		mk_buf_z(&labels), 1);
	mk_buf_free(&labels);
	one(out, "process_cpu_seconds_total", "CPU time that the server used.", MK_COUNTER, "",
		(int64_t)cpu.tv_sec * 1000000 + cpu.tv_nsec / 1000);
	one(out, "process_max_fds", "Files and connections that the server may have open.", MK_GAUGE,
		"", (int64_t)files.rlim_cur);
	one(out, "process_open_fds", "Files and connections that the server has open.", MK_GAUGE, "",
		mk_descriptors_open());
	one(out, "process_resident_memory_bytes", "Memory that the server holds in RAM.", MK_GAUGE, "",
		resident);
	one(out, "process_virtual_memory_bytes", "Address space of the server.", MK_GAUGE, "", all);
	one(out, "process_start_time_seconds", "When the server started, in seconds since 1970.",
		MK_GAUGE, "", start_ms * 1000);
}

struct certificates { struct mk_metrics *out; size_t n; int64_t before_s; };

static void count_one(void *arg, const char *, const char *, int64_t)
{
	struct certificates *c = arg;

	c->n++;
}

static void write_one(void *arg, const char *domain, const char *, int64_t not_after_s)
{
	const struct certificates *c = arg;
	struct mk_buf labels = { 0 };

	if (not_after_s >= c->before_s)
		return;
	mk_metric_label(&labels, "domain", mk_strz(domain));
	mk_metrics_sample(c->out, mk_buf_z(&labels), not_after_s * 1000000);
	mk_buf_free(&labels);
}

static void write_certificates(struct mk_metrics *out)
{
	struct certificates c = { out, 0, INT64_MAX };

	if (mk_server->tls() == NULL)
		return;
	mk_metrics_family(out, "meerkat_certificate_expiry_timestamp_seconds",
		"When the certificate of a domain expires, in seconds since 1970.", MK_GAUGE);
	mk_tls_store_each(mk_server->tls(), count_one, &c);
	if (c.n > DOMAINS_MAX)
		c.before_s = mk_wall_ms() / 1000 + SOON_S;
	mk_tls_store_each(mk_server->tls(), write_one, &c);
}

void mk_ctl_metrics(void)
{
	start_ms = mk_wall_ms();
	mk_metrics_on_write(write_process);
	mk_metrics_on_write(write_certificates);
}
