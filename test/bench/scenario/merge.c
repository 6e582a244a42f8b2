/*
 * scenario/merge.c - `meerkat-bench merge`: one result from the series of several processes
 *
 * A sum that lacks a part, or has one twice, would give a wrong verdict that looks right. So the files must
 * be exactly the parts of one run, each complete; anything else is refused.
 */
#include "summary.h"

#include "../bench.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define CLOCK_SKEW_MS 10000     /* by which the clocks of two machines may differ */

static const char usage[] =
	"usage: meerkat-bench merge [--html FILE] [--json] FILE...\n"
	"Adds the series (--series) that the processes of one scenario wrote, and checks the scenario's\n"
	"limits on the sum. With one file, it repeats the summary of a finished run.\n"
	"  --html FILE  write a report with plots\n"
	"  --json       print the summary as JSON\n"
	"Exit status: 0 if the limits held, 1 if not, 2 if the files are not one complete run.\n";

struct input {
	const char *path;
	FILE *file;
	unsigned long n_lines;
	json_t *first_line;
	struct series_start start;
};

struct merge {
	struct input *inputs;
	size_t n_inputs;
	const char *html_path;
	bool as_json, wants_help;
	struct summary sum;
};

__attribute__((format(printf, 1, 2)))
static bool refuse(const char *format, ...)
{
	va_list args;

	fputs("meerkat-bench merge: ", stderr);
	va_start(args, format);
	vfprintf(stderr, format, args);
	va_end(args);
	fputc('\n', stderr);
	return false;
}

static bool accept_line(const struct input *in, const char *problem)
{
	return !problem || refuse("%s, line %lu: %s", in->path, in->n_lines, problem);
}

/* Sets *out to the next line, or to NULL at the end of the file. */
static bool read_line(struct input *in, json_t **out)
{
	char *text = NULL;
	size_t cap = 0;
	ssize_t n = getline(&text, &cap, in->file);
	int error = errno;
	bool is_whole = n > 0 && text[n - 1] == '\n';

	*out = n > 0 ? json_loadb(text, (size_t)n, JSON_REJECT_DUPLICATES, NULL) : NULL;
	free(text);
	if (n <= 0)
		return feof(in->file) || refuse("cannot read %s: %s", in->path, strerror(error));
	in->n_lines++;
	return *out || accept_line(in, is_whole ? "it is not a line of JSON, as --series writes them"
	                                        : "it is cut off");
}

static bool open_input(struct input *in)
{
	in->file = fopen(in->path, "re");
	if (!in->file)
		return refuse("cannot open %s: %s", in->path, strerror(errno));
	if (!read_line(in, &in->first_line))
		return false;
	if (!in->first_line)
		return refuse("%s is empty", in->path);
	return accept_line(in, series_start_read(in->first_line, &in->start));
}

static int by_part(const void *a, const void *b)
{
	return ((const struct input *)a)->start.part - ((const struct input *)b)->start.part;
}

static int by_start_time(const void *a, const void *b)
{
	json_int_t x = ((const struct input *)a)->start.started_ms;
	json_int_t y = ((const struct input *)b)->start.started_ms;

	return x == y ? by_part(a, b) : x < y ? -1 : 1;
}

static bool are_one_run(struct merge *m)
{
	const struct input *first = m->inputs;
	size_t n = 0;

	qsort(m->inputs, m->n_inputs, sizeof(*m->inputs), by_part);
	for (const struct input *in = first + 1; in < first + m->n_inputs; in++) {
		if (strcmp(in->start.scenario, first->start.scenario) != 0)
			return refuse("%s and %s are from different scenarios", first->path, in->path);
		if (strcmp(in->start.definition, first->start.definition) != 0 ||
		    !json_equal(in->start.limits, first->start.limits))
			return refuse("%s and %s are from different versions or settings of the scenario",
			              first->path, in->path);
		if (in->start.parts != first->start.parts)
			return refuse("%s is one of %d parts, but %s is one of %d", first->path,
			              first->start.parts, in->path, in->start.parts);
		if (in->start.part == in[-1].start.part)
			return refuse("%s and %s are both part %d of %d", in[-1].path, in->path,
			              in->start.part, in->start.parts);
	}
	while (n < m->n_inputs && m->inputs[n].start.part == (int)n + 1)
		n++;
	return (int)n == first->start.parts || refuse("part %zu of %d is missing", n + 1, first->start.parts);
}

static bool add_input(struct summary *sum, struct input *in)
{
	const char *problem = summary_begin(sum, &in->start);
	json_t *line;

	while (!problem) {
		if (!read_line(in, &line))
			return false;
		if (!line)
			return sum->has_ended || refuse("%s is cut off after line %lu: its process was "
			                                "killed or is still running", in->path, in->n_lines);
		problem = summary_add(sum, line);
		json_decref(line);
	}
	return accept_line(in, problem);
}

static bool add_inputs(struct merge *m)
{
	const struct input *first_to_end = NULL;
	int64_t first_end_ms = 0;

	qsort(m->inputs, m->n_inputs, sizeof(*m->inputs), by_start_time);
	for (struct input *in = m->inputs; in < m->inputs + m->n_inputs; in++) {
		if (first_to_end && in->start.started_ms > first_end_ms + CLOCK_SKEW_MS)
			return refuse("%s began %lld s after %s had ended: they are different runs, or the "
			              "clocks of their machines differ", in->path,
			              (in->start.started_ms - first_end_ms) / 1000, first_to_end->path);
		if (!add_input(&m->sum, in))
			return false;
		if (!first_to_end || in->start.started_ms + m->sum.part_ms < first_end_ms) {
			first_to_end = in;
			first_end_ms = in->start.started_ms + m->sum.part_ms;
		}
	}
	return true;
}

/* `merge --html *.jsonl` would overwrite the first series with the report. */
static bool is_series(const char *path)
{
	struct series_start start;
	struct stat st;
	json_t *line;
	bool is;

	if (stat(path, &st) < 0 || !S_ISREG(st.st_mode))
		return false;
	line = json_load_file(path, JSON_DISABLE_EOF_CHECK, NULL);
	is = line && !series_start_read(line, &start);
	json_decref(line);
	return is;
}

static bool read_arguments(struct merge *m, int argc, char **argv)
{
	for (int i = 1; i < argc; i++) {
		if (argv[i][0] != '-')
			m->inputs[m->n_inputs++].path = argv[i];
		else if (strcmp(argv[i], "--json") == 0)
			m->as_json = true;
		else if (strcmp(argv[i], "--help") == 0)
			m->wants_help = true;
		else if (strncmp(argv[i], "--html=", 7) == 0)
			m->html_path = argv[i] + 7;
		else if (strcmp(argv[i], "--html") != 0)
			return refuse("unknown option %s; try --help", argv[i]);
		else if (++i < argc)
			m->html_path = argv[i];
		else
			return refuse("--html needs the name of a file");
	}
	if (m->html_path && is_series(m->html_path))
		return refuse("--html would overwrite the series in %s", m->html_path);
	return m->n_inputs > 0 || m->wants_help || refuse("no files to merge; try --help");
}

static int merge(struct merge *m)
{
	FILE *html;

	for (size_t i = 0; i < m->n_inputs; i++) {
		if (!open_input(&m->inputs[i]))
			return STATS_ERROR;
	}
	if (!are_one_run(m) || !add_inputs(m))
		return STATS_ERROR;
	summary_print(&m->sum, m->as_json, stdout);
	if (m->html_path) {
		html = fopen(m->html_path, "we");
		if (!html)
			refuse("cannot create %s: %s", m->html_path, strerror(errno));
		if (!html || !html_write(&m->sum, html, m->html_path))
			return STATS_ERROR;
	}
	return summary_has_passed(&m->sum) ? STATS_PASSED : STATS_FAILED;
}

int merge_main(int argc, char **argv)
{
	struct merge m = { .inputs = bench_zeroed((size_t)argc, sizeof(*m.inputs)) };
	int status = STATS_PASSED;

	if (!read_arguments(&m, argc, argv))
		status = STATS_ERROR;
	else if (m.wants_help)
		fputs(usage, stdout);
	else
		status = merge(&m);
	for (size_t i = 0; i < m.n_inputs; i++) {
		if (m.inputs[i].file)
			fclose(m.inputs[i].file);
		json_decref(m.inputs[i].first_line);
	}
	summary_free(&m.sum);
	free(m.inputs);
	return status;
}
