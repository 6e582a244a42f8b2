/*
 * console/history.c - samples a few metrics of this node, for plots
 *
 * The samples are in a ring file in the data folder. So they take no memory, outlast the process, and are
 * also taken while storage is down. The time of a sample chooses its place. Runs in jobs.
 */
#include "history.h"

#include <meerkat/backend.h>
#include <meerkat/backup.h>
#include <meerkat/hash.h>
#include <meerkat/server.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "../lib/command-results/command_results.h"

#define SAMPLES 1440

static const struct series {
	const char *name;
	const char *prefix;            /* of the lines of the metrics that are added up */
	double factor;
	bool is_counter;
} series[] = {
	{ "connections", "meerkat_streams_open ", 1, false },
	{ "messages", "meerkat_stanzas_received_total{kind=\"message\"", 1, true },
	{ "failed_logins", "meerkat_login_failures_total{", 1, true },
	{ "cpu_ms", "process_cpu_seconds_total ", 1000, true },
	{ "memory_bytes", "process_resident_memory_bytes ", 1, false },
};
#define SERIES (sizeof series / sizeof *series)

struct sample {
	int64_t time_ms;
	int64_t process_start_ms;      /* counters of different processes can't be compared */
	int64_t value[SERIES];
	uint64_t checksum;             /* rules out empty places, torn writes and other layouts */
};

static const char *file_path(struct mk_arena *a)
{
	return mk_arena_printf(a, "%s/console-history", mk_data_dir());
}

static uint64_t checksum_of(const struct sample *s)
{
	return mk_fnv64(MK_FNV64_INIT, (struct mk_str){ (const char *)s, offsetof(struct sample, checksum) });
}

static int64_t sum_metric(const char *text, const char *prefix, double factor)
{
	double sum = 0;

	for (const char *line = text, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
		const char *value = end;

		if (strncmp(line, prefix, strlen(prefix)) != 0)
			continue;
		while (value > line && *value != ' ')
			value--;
		sum += strtod(value, NULL);
	}
	return (int64_t)(sum * factor);
}

static struct sample measure(struct mk_arena *a)
{
	struct mk_str metrics = mk_metrics_write_plain(a);
	const char *text = mk_arena_strndup(a, metrics.p, metrics.n);
	struct sample s = { .time_ms = mk_wall_ms(),
		.process_start_ms = sum_metric(text, "process_start_time_seconds ", 1000) };

	for (size_t k = 0; k < SERIES; k++)
		s.value[k] = sum_metric(text, series[k].prefix, series[k].factor);
	s.checksum = checksum_of(&s);
	return s;
}

static void record(struct mk_inst *i, struct mk_store *st)
{
	static _Atomic bool has_failed;
	const struct console_conf *conf = mk_inst_conf(i);
	const struct sample s = measure(mk_store_arena(st));
	const char *path = file_path(mk_store_arena(st));
	off_t at = s.time_ms / conf->sample_interval % SAMPLES * (off_t)sizeof s;
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
	bool fails = fd < 0 || pwrite(fd, &s, sizeof s, at) != (ssize_t)sizeof s;

	if (fails && !has_failed)
		mk_log(i, MK_WARN, "the history for the console's plots can't be written", "path=%s error=%s",
			path, strerror(errno));
	has_failed = fails;
	if (fd >= 0)
		close(fd);
}

static int by_time(const void *left, const void *right)
{
	const struct sample *a = left, *b = right;

	return (a->time_ms > b->time_ms) - (a->time_ms < b->time_ms);
}

/* Reads the valid samples from before now_ms, oldest first. Returns their number, or -errno. */
static int load(const char *path, int64_t now_ms, struct sample *out)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW), n;
	ssize_t bytes;

	if (fd < 0)
		return errno == ENOENT ? 0 : -errno;
	bytes = read(fd, out, SAMPLES * sizeof *out);
	n = bytes < 0 ? -errno : 0;
	close(fd);
	for (ssize_t k = 0; k < bytes / (ssize_t)sizeof *out; k++)
		if (out[k].checksum == checksum_of(&out[k]) && out[k].time_ms < now_ms)
			out[n++] = out[k];
	if (n > 0)
		qsort(out, (size_t)n, sizeof *out, by_time);
	return n;
}

/* previous is NULL for the oldest sample. */
static void add_row(struct mk_cmd *c, const struct sample *s, const struct sample *previous)
{
	const struct sample start = { .time_ms = s->process_start_ms };

	if (previous == NULL || previous->process_start_ms != s->process_start_ms)
		previous = &start;
	mk_cmd_row(c);
	cmd_time(c, "time", s->time_ms);
	mk_cmd_int(c, "period_ms", s->time_ms - previous->time_ms);
	for (size_t k = 0; k < SERIES; k++)
		mk_cmd_int(c, series[k].name, s->value[k] - (series[k].is_counter ? previous->value[k] : 0));
}

static int run(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	struct mk_arena *a = mk_store_arena(st);
	struct sample *all = mk_arena_alloc(a, (SAMPLES + 1) * sizeof *all), now = measure(a);
	int64_t minutes = mk_cmd_arg_int(c, "minutes", 60);
	int n = load(file_path(a), now.time_ms, all);

	if (minutes < 1)
		return mk_cmd_fail(c, -MK_EINVAL, "the number of minutes must be at least 1");
	if (n < 0)
		return mk_cmd_fail(c, -MK_EIO, "%s: %s", file_path(a), strerror(-n));
	all[n] = now;
	for (int k = 0; k <= n; k++)
		if ((now.time_ms - all[k].time_ms) / 60000 < minutes)
			add_row(c, &all[k], k > 0 ? &all[k - 1] : NULL);
	return 0;
}

static const struct mk_arg args[] = { { "minutes", MK_ARG_INT, true, "how far back (60)" }, { 0 } };
const struct mk_command history_command = { .size = sizeof history_command, .name = "console history",
	.doc = "Lists each node's load over time. Messages, failed logins and CPU time are those of the "
		"period that ends at the row's time.",
	.args = args, .run = run, .place = MK_CMD_ALL, .rest = "GET /history",
	.result = "[time, period_ms:int, connections:int, messages:int, failed_logins:int, cpu_ms:int, "
		"memory_bytes:int]" };

int history_start(struct mk_inst *i)
{
	const struct console_conf *conf = mk_inst_conf(i);
	struct mk_arena *a = mk_arena_new();

	mk_backup_declare_file(file_path(a), MK_BACKUP_SKIP);
	mk_arena_free(&a);
	return conf->sample_interval != 0 ? mk_every(i, conf->sample_interval, record) : 0;
}
