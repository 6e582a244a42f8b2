/*
 * scenario/stats.c - records the current second, writes it as a line of JSON, and shows the progress
 *
 * A line also ends where a phase ends, so each line belongs to one phase.
 */
#include "stats.h"

#include "../bench.h"
#include "../proc.h"
#include "summary.h"

#include <errno.h>
#include <gnutls/crypto.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#define NS_PER_MS 1000000
#define LOGGED_PROGRESS_SECONDS 10      /* between progress lines if stderr is no terminal */
#define PROGRESS_BYTES 240

struct stats_metric {
	struct stats_metric *next;
	char *name;
	enum stats_kind kind;
	struct hist *hist;      /* of a latency, since the last line                      */
	int64_t value;          /* of a counter, since the last line; of a gauge, current */
};

struct stats {
	struct stats_config config;
	struct summary sum;
	struct stats_metric *metrics;
	FILE *series, *html;
	int series_errno;       /* of the first write that failed */
	char *phase;
	json_int_t n_lines;
	bool has_terminal;
	uint64_t begun, next_tick, next_logged_progress;
	/* the last sample of CPU time */
	uint64_t sampled;
	int64_t own_cpu_us, server_cpu_us;
};

struct stats_metric *stats_metric(struct stats *s, const char *raw_name, enum stats_kind kind)
{
	char *name = printable_copy(raw_name);
	struct stats_metric **link = &s->metrics, *m;

	for (; (m = *link); link = &m->next) {
		if (strcmp(m->name, name) == 0) {
			free(name);
			return m->kind == kind ? m : NULL;
		}
	}
	m = *link = bench_zeroed(1, sizeof(*m));
	m->name = name;
	m->kind = kind;
	if (kind == STATS_LATENCY)
		m->hist = bench_zeroed(1, sizeof(*m->hist));
	return m;
}

void stats_record(struct stats_metric *latency, uint64_t ns)
{
	hist_add(latency->hist, ns);
}

void stats_count(struct stats_metric *counter, uint64_t n)
{
	counter->value += (int64_t)n;
}

void stats_set(struct stats_metric *gauge, int64_t value)
{
	gauge->value = value;
}

/* ---- the cost of the generator and of the server ---- */

static int64_t clock_us(clockid_t clock)
{
	struct timespec ts;

	clock_gettime(clock, &ts);
	return (int64_t)ts.tv_sec * 1000000 + ts.tv_nsec / 1000;
}

static void set_gauge(struct stats *s, const char *name, int64_t value)
{
	struct stats_metric *m = stats_metric(s, name, STATS_GAUGE);

	if (m)
		stats_set(m, value);
}

/* A server that has ended shows as 0. */
static void sample_costs(struct stats *s, uint64_t now)
{
	const struct stats_config *c = &s->config;
	int64_t elapsed_us = (int64_t)(now - s->sampled) / 1000, own = clock_us(CLOCK_PROCESS_CPUTIME_ID);
	int64_t server = proc_cpu_us(c->server_pids, c->n_server_pids);
	int64_t kib = proc_anon_kib(c->server_pids, c->n_server_pids);

	if (c->n_server_pids > 0) {
		set_gauge(s, "server_cpu_percent", server < 0 || s->server_cpu_us < 0 ? 0 :
		          ((server - s->server_cpu_us) * 100 + elapsed_us / 2) / elapsed_us);
		set_gauge(s, "server_memory_kib", kib < 0 ? 0 : kib);
	}
	set_gauge(s, "generator_cpu_percent", ((own - s->own_cpu_us) * 100 + elapsed_us / 2) / elapsed_us);
	s->sampled = now;
	s->own_cpu_us = own;
	s->server_cpu_us = server;
}

/* ---- lines ---- */

static json_t *new_line(struct stats *s, const char *type)
{
	return json_pack("{s:s,s:I,s:s*}", "type", type, "line", ++s->n_lines, "phase", s->phase);
}

/* Flushes each line, so that another program can follow the run. */
static void write_line(struct stats *s, const json_t *line)
{
	if (!s->series || s->series_errno)
		return;
	if (json_dumpf(line, s->series, JSON_COMPACT | JSON_REAL_PRECISION(15)) < 0 ||
	    fputc('\n', s->series) == EOF || fflush(s->series) == EOF) {
		s->series_errno = errno ? errno : EIO;
		fprintf(stderr, "meerkat-bench: cannot write %s: %s\n", s->config.series_path,
		        strerror(s->series_errno));
	}
}

/* Writes a line, adds it to the summary, and frees it. */
static void emit(struct stats *s, json_t *line)
{
	const char *problem = summary_add(&s->sum, line);

	if (problem) {
		fprintf(stderr, "meerkat-bench: line %lld of the statistics: %s\n", s->n_lines, problem);
		s->sum.is_aborted = true;
	}
	write_line(s, line);
	json_decref(line);
}

/* The value since the last line. Resets it for the next one. */
static json_t *take_value(struct stats_metric *m)
{
	json_t *json, *buckets;

	if (m->kind != STATS_LATENCY) {
		json = json_integer(m->value);
		if (m->kind == STATS_COUNTER)
			m->value = 0;
		return json;
	}
	buckets = json_array();
	json = json_pack("{s:I,s:I,s:o}", "sum_ns", (json_int_t)m->hist->sum,
	                 "max_ns", (json_int_t)m->hist->max, "buckets", buckets);
	if (m->hist->count == 0)
		return json;
	for (unsigned int i = 0; i < HIST_BUCKETS; i++) {
		if (m->hist->bucket[i] > 0)
			json_array_append_new(buckets,
			                      json_pack("[iI]", (int)i, (json_int_t)m->hist->bucket[i]));
	}
	memset(m->hist, 0, sizeof(*m->hist));
	return json;
}

static void emit_second(struct stats *s, uint64_t now)
{
	int64_t ms = now > s->begun ? (int64_t)((now - s->begun) / NS_PER_MS) : 0;
	json_t *line = new_line(s, "second");

	/* Callers may mix a cached time with a fresh one. */
	json_object_set_new(line, "ms", json_integer(ms > s->sum.part_ms ? ms : s->sum.part_ms));
	for (enum stats_kind kind = STATS_LATENCY; kind <= STATS_GAUGE; kind++)
		json_object_set_new(line, series_keys[kind], json_object());
	for (struct stats_metric *m = s->metrics; m; m = m->next)
		json_object_set_new(json_object_get(line, series_keys[m->kind]), m->name, take_value(m));
	emit(s, line);
}

void stats_phase(struct stats *s, const char *name, uint64_t now)
{
	emit_second(s, now);
	free(s->phase);
	s->phase = printable_copy(name);
	s->next_logged_progress = 0;
}

void stats_result(struct stats *s, const char *name, double value, const char *unit)
{
	char *name_copy = printable_copy(name), *unit_copy = printable_copy(unit);
	json_t *fields = json_pack("{s:s,s:f,s:s}", "name", name_copy, "value", value, "unit", unit_copy);

	if (fields) {
		json_t *line = new_line(s, "result");

		json_object_update(line, fields);
		emit(s, line);
	} else {
		fprintf(stderr, "meerkat-bench: the result %s is left out: it is not a number\n", name_copy);
	}
	json_decref(fields);
	free(name_copy);
	free(unit_copy);
}

/* ---- progress ---- */

/* A latency's p99 in the current second, a counter's total, or a gauge's value. Empty if that is 0. */
static void progress_item(const struct stats *s, const struct stats_metric *m, char *out, size_t cap)
{
	const struct summary_metric *earlier = summary_metric(&s->sum, m->name);
	double value = (double)m->value;

	out[0] = '\0';
	if (m->kind == STATS_COUNTER && earlier)
		value += earlier->in_phase[WHOLE_RUN].sum;
	if (m->kind == STATS_LATENCY && m->hist->count > 0)
		snprintf(out, cap, "  %s p99 %.1f ms", m->name, (double)hist_quantile(m->hist, 0.99) / 1e6);
	else if (value != 0)
		snprintf(out, cap, "  %s %.0f", m->name, value);
}

static void show_progress(struct stats *s, uint64_t now)
{
	char line[PROGRESS_BYTES + 1], item[PROGRESS_BYTES + 1];
	size_t width = PROGRESS_BYTES, n;
	struct winsize window;

	if (s->config.is_quiet || (!s->has_terminal && now < s->next_logged_progress))
		return;
	s->next_logged_progress = now + LOGGED_PROGRESS_SECONDS * NS_PER_S - NS_PER_S / 2;
	/* A line that wraps could not be overwritten. */
	if (s->has_terminal && ioctl(STDERR_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_col <= width)
		width = window.ws_col > 0 ? window.ws_col - 1u : 79;
	snprintf(line, width + 1, "%4llu s  %s", (unsigned long long)((now - s->begun) / NS_PER_S),
	         s->phase ? s->phase : "");
	n = strlen(line);
	for (const struct stats_metric *m = s->metrics; m; m = m->next) {
		progress_item(s, m, item, sizeof(item));
		if (n + strlen(item) > width)
			break;
		n += (size_t)snprintf(line + n, sizeof(line) - n, "%s", item);
	}
	fprintf(stderr, s->has_terminal ? "\r\033[K%s" : "%s\n", line);
}

uint64_t stats_tick(struct stats *s, uint64_t now)
{
	if (now < s->next_tick)
		return s->next_tick;
	s->next_tick = now + NS_PER_S - (now - s->begun) % NS_PER_S;
	show_progress(s, now);
	if (now - s->sampled >= NS_PER_S / 10)
		sample_costs(s, now);
	emit_second(s, now);
	return s->next_tick;
}

/* ---- start and end ---- */

static bool create(const char *path, FILE **out)
{
	if (!path || (*out = fopen(path, "we")))
		return true;
	fprintf(stderr, "meerkat-bench: cannot create %s: %s\n", path, strerror(errno));
	return false;
}

static json_t *start_line(struct stats *s)
{
	const struct stats_config *c = &s->config;
	const char *definition = c->definition ? c->definition : "";
	char *scenario = printable_copy(c->scenario), hex[2 * 32 + 1];
	json_t *limits = json_array(), *line;
	unsigned char digest[32] = { 0 };

	gnutls_hash_fast(GNUTLS_DIG_SHA256, definition, strlen(definition), digest);
	for (size_t i = 0; i < sizeof(digest); i++)
		snprintf(hex + 2 * i, 3, "%02x", digest[i]);
	for (size_t i = 0; i < c->n_limits; i++)
		json_array_append_new(limits, limit_to_json(&c->limits[i]));
	line = json_pack("{s:s,s:I,s:i,s:s,s:s,s:i,s:i,s:I,s:o}", "type", "start", "line", ++s->n_lines,
	                 "format", SERIES_FORMAT, "scenario", scenario, "definition", hex,
	                 "part", c->parts ? (int)c->part : 1, "parts", c->parts ? (int)c->parts : 1,
	                 "started_ms", (json_int_t)(clock_us(CLOCK_REALTIME) / 1000), "limits", limits);
	free(scenario);
	return line;
}

static bool emit_start(struct stats *s)
{
	json_t *line = start_line(s);
	struct series_start start;
	const char *problem = series_start_read(line, &start);

	if (!problem)
		problem = summary_begin(&s->sum, &start);
	if (problem)
		fprintf(stderr, "meerkat-bench: the scenario cannot be recorded: %s\n", problem);
	else
		write_line(s, line);
	json_decref(line);
	return !problem && !s->series_errno;
}

static void stats_free(struct stats *s)
{
	for (struct stats_metric *m = s->metrics, *next; m; m = next) {
		next = m->next;
		free(m->hist);
		free(m->name);
		free(m);
	}
	if (s->series && s->series != stdout)
		fclose(s->series);
	if (s->html)
		fclose(s->html);
	summary_free(&s->sum);
	free(s->phase);
	free(s);
}

struct stats *stats_open(const struct stats_config *config, uint64_t now)
{
	struct stats *s = bench_zeroed(1, sizeof(*s));

	s->config = *config;
	s->begun = s->sampled = now;
	s->next_tick = now + NS_PER_S;
	s->own_cpu_us = clock_us(CLOCK_PROCESS_CPUTIME_ID);
	s->server_cpu_us = proc_cpu_us(config->server_pids, config->n_server_pids);
	if (config->series_path && strcmp(config->series_path, "-") == 0)
		s->series = stdout;
	s->has_terminal = isatty(STDERR_FILENO) && !(s->series && isatty(STDOUT_FILENO));
	if ((s->series || create(config->series_path, &s->series)) && create(config->html_path, &s->html) &&
	    emit_start(s))
		return s;
	stats_free(s);
	return NULL;
}

int stats_close(struct stats *s, uint64_t now, bool is_aborted)
{
	json_t *end;
	int status;

	emit_second(s, now);
	end = new_line(s, "end");
	json_object_set_new(end, "aborted", json_boolean(is_aborted));
	emit(s, end);
	if (s->has_terminal && !s->config.is_quiet)
		fputs("\r\033[K", stderr);
	summary_print(&s->sum, s->config.as_json, s->series == stdout ? stderr : stdout);
	status = summary_has_passed(&s->sum) ? STATS_PASSED : STATS_FAILED;
	if ((s->html && !html_write(&s->sum, s->html, s->config.html_path)) || s->series_errno)
		status = STATS_ERROR;
	s->html = NULL;
	stats_free(s);
	return status;
}
