/*
 * scenario/stats_test.c - runs are recorded with a made-up clock, then summarised and merged
 */
#include "summary.h"

#include "../bench.h"

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cmocka.h>

#define MS 1000000ull
#define T0 (5 * NS_PER_S)
#define COUNT(array) (sizeof(array) / sizeof((array)[0]))
#define MERGE(...) merge((char *[]){ "merge", __VA_ARGS__, NULL })

static char folder[] = "/tmp/mk-stats-XXXXXX";
static char out[1 << 16], err[1 << 16], text[1 << 20];
static int saved_fds[3];

void *bench_grow(void *p, size_t n)
{
	return realloc(p, n);
}

void *bench_zeroed(size_t n, size_t size)
{
	return calloc(n ? n : 1, size);
}

static char *read_file(const char *path, char *to, size_t cap)
{
	FILE *f = fopen(path, "re");

	assert_non_null(f);
	to[fread(to, 1, cap - 1, f)] = '\0';
	fclose(f);
	return to;
}

static void write_file(const char *path, const char *data, size_t n)
{
	FILE *f = fopen(path, "we");

	assert_non_null(f);
	fwrite(data, 1, n, f);
	fclose(f);
}

/* Copies a file with the first occurrence of a text replaced. */
static void edit(const char *from, const char *to, const char *old, const char *new)
{
	static char edited[sizeof(text)];
	const char *at = strstr(read_file(from, text, sizeof(text)), old);

	assert_non_null(at);
	write_file(to, edited, (size_t)snprintf(edited, sizeof(edited), "%.*s%s%s", (int)(at - text), text, new,
	                                        at + strlen(old)));
}

/* What is printed between capture() and release() ends up in out and err. */
static void capture(void)
{
	fflush(NULL);
	for (int fd = 1; fd <= 2; fd++) {
		int file = open(fd == 1 ? "out" : "err", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

		saved_fds[fd] = dup(fd);
		dup2(file, fd);
		close(file);
	}
}

static int release(int status)
{
	fflush(NULL);
	for (int fd = 1; fd <= 2; fd++) {
		dup2(saved_fds[fd], fd);
		close(saved_fds[fd]);
	}
	read_file("out", out, sizeof(out));
	read_file("err", err, sizeof(err));
	return status;
}

static int merge(char **argv)
{
	int argc = 0;

	while (argv[argc])
		argc++;
	capture();
	return release(merge_main(argc, argv));
}

static void assert_has(const char *haystack, const char *needle)
{
	if (!strstr(haystack, needle))
		fail_msg("\"%s\" is not in: %.2000s", needle, haystack);
}

static void assert_refused(int status, const char *reason)
{
	assert_int_equal(status, STATS_ERROR);
	assert_has(err, reason);
	assert_string_equal(out, "");
}

/* The number at a path such as "phases/chat/seconds" of the printed JSON. */
static double printed(const char *path)
{
	json_t *all = json_loads(out, 0, NULL), *json = all;
	double value;

	for (size_t n; *path; path += n + (path[n] == '/')) {
		char key[64];

		n = strcspn(path, "/");
		snprintf(key, sizeof(key), "%.*s", (int)n, path);
		json = json_object_get(json, key);
	}
	assert_true(json_is_number(json));
	value = json_number_value(json);
	json_decref(all);
	return value;
}

/* One second of logins that take 500 ms, then a chat in which each second has the same traffic. */
struct run {
	struct stats_config config;
	unsigned int seconds, sent, delivered, delay_ms;
	bool is_aborted;
};

static int play(struct run r)
{
	struct stats *s;
	uint64_t now = T0;

	r.config.scenario = r.config.scenario ? r.config.scenario : "phones";
	s = stats_open(&r.config, now);
	if (!s)
		return STATS_ERROR;
	struct stats_metric *online = stats_metric(s, "online", STATS_GAUGE);
	struct stats_metric *delivery = stats_metric(s, "delivery", STATS_LATENCY);
	struct stats_metric *sent = stats_metric(s, "sent", STATS_COUNTER);

	stats_metric(s, "errors", STATS_COUNTER);
	stats_phase(s, "login", now);
	stats_record(stats_metric(s, "login", STATS_LATENCY), 500 * MS);
	stats_set(online, 10);
	stats_result(s, "cpu", 2400, "us");
	stats_tick(s, now += NS_PER_S);
	stats_phase(s, "chat", now);
	stats_set(online, 40);
	for (unsigned int i = 0; i < r.seconds; i++) {
		stats_count(sent, r.sent);
		for (unsigned int k = 0; k < r.delivered; k++)
			stats_record(delivery, r.delay_ms * MS);
		stats_tick(s, now += NS_PER_S);
	}
	return stats_close(s, now, r.is_aborted);
}

static int run(struct run r)
{
	capture();
	return release(play(r));
}

static const struct stats_limit usual_limits[] = {
	{ .kind = STATS_LIMIT_LATENCY, .metric = "delivery", .quantile = 0.99, .max = 100 },
	{ .kind = STATS_LIMIT_LOSS, .metric = "delivery", .total = "sent" } };

static int run_part(const char *path, unsigned int part, unsigned int sent, unsigned int delivered,
                    unsigned int delay_ms)
{
	return run((struct run){ { .definition = "users: 80", .part = part, .parts = 2, .series_path = path,
	                           .limits = usual_limits, .n_limits = 2 }, 3, sent, delivered, delay_ms, false });
}

static void test_phases_have_their_own_figures(void **)
{
	assert_int_equal(run((struct run){ { .as_json = true }, 3, 100, 90, 2, false }), STATS_PASSED);
	assert_true(printed("seconds") == 4 && printed("phases/chat/seconds") == 3);
	assert_true(printed("counters/sent") == 300 && printed("phases/login/counters/sent") == 0);
	assert_true(printed("phases/chat/latencies/delivery/count") == 270);
	assert_true(printed("latencies/delivery/p99_ms") == 2 && printed("latencies/login/mean_ms") == 500);
	assert_true(printed("phases/login/gauges/online/last") == 10 && printed("gauges/online/last") == 40);
	assert_true(printed("gauges/online/mean") == 32.5);
	assert_true(printed("phases/login/results/cpu") == 2400);
}

static void test_limits_decide_the_status(void **)
{
	static const struct { struct stats_limit limit; int status; const char *seen; } cases[] = {
		{ { STATS_LIMIT_LATENCY, "delivery", NULL, NULL, 0.99, 2 }, STATS_PASSED, "2.000 ms" },
		{ { STATS_LIMIT_LATENCY, "delivery", NULL, NULL, 0.99, 1.9 }, STATS_FAILED, "p99 of delivery <= 1.9 ms" },
		{ { STATS_LIMIT_LATENCY, "login", NULL, "login", 1, 499 }, STATS_FAILED, "maximum of login in login" },
		{ { STATS_LIMIT_LATENCY, "login", NULL, "chat", 1, 999 }, STATS_FAILED, "no samples" },
		{ { STATS_LIMIT_LATENCY, "sent", NULL, NULL, 1, 999 }, STATS_FAILED, "no samples" },
		{ { STATS_LIMIT_LATENCY, "typo", NULL, NULL, 1, 999 }, STATS_FAILED, "typo was not measured" },
		{ { STATS_LIMIT_COUNT, "errors", NULL, NULL, 0, 0 }, STATS_PASSED, "errors <= 0" },
		{ { STATS_LIMIT_COUNT, "errors", NULL, "typo", 0, 0 }, STATS_FAILED, "the phase never began" },
		{ { STATS_LIMIT_COUNT, "sent", NULL, NULL, 0, 299 }, STATS_FAILED, "300" },
		{ { STATS_LIMIT_COUNT, "online", NULL, NULL, 0, 999 }, STATS_FAILED, "is a gauge" },
		{ { STATS_LIMIT_SHARE, "login", "sent", NULL, 0, 0.01 }, STATS_PASSED, "(1 of 300)" },
		{ { STATS_LIMIT_SHARE, "login", "sent", NULL, 0, 0.001 }, STATS_FAILED, "0.333 %" },
		{ { STATS_LIMIT_LOSS, "delivery", "sent", NULL, 0, 0.1 }, STATS_PASSED, "10 % (30 of 300)" },
		{ { STATS_LIMIT_LOSS, "delivery", "sent", NULL, 0, 0.09 }, STATS_FAILED, "BROKEN" },
		{ { STATS_LIMIT_LOSS, "delivery", "sent", "login", 0, 1 }, STATS_FAILED, "no samples" },
	};

	for (size_t i = 0; i < COUNT(cases); i++) {
		assert_int_equal(run((struct run){ { .limits = &cases[i].limit, .n_limits = 1, .series_path = "a" },
		                                   3, 100, 90, 2, false }), cases[i].status);
		assert_has(out, cases[i].seen);
		/* The series alone leads to the same summary. */
		memcpy(text, out, sizeof(out));
		assert_int_equal(MERGE("a"), cases[i].status);
		assert_string_equal(out, text);
	}
}

static void test_an_aborted_run_fails(void **)
{
	assert_int_equal(run((struct run){ { .series_path = "a" }, 1, 1, 1, 1, true }), STATS_FAILED);
	assert_int_equal(MERGE("a"), STATS_FAILED);
	assert_has(out, "cut short");
}

static void test_merge_judges_the_sum(void **)
{
	/* Part 2 alone is too slow, but has less than 1 % of the samples; it receives what part 1 misses. */
	assert_int_equal(run_part("a", 1, 1000, 995, 2), STATS_PASSED);
	assert_has(out, "left to merge");
	assert_int_equal(run_part("b", 2, 0, 5, 300), STATS_FAILED);
	assert_int_equal(MERGE("--json", "b", "a"), STATS_PASSED);
	assert_true(printed("latencies/delivery/count") == 3000 && printed("latencies/delivery/p999_ms") == 300);
	assert_true(printed("latencies/delivery/p99_ms") >= 2 && printed("latencies/delivery/p99_ms") < 2.04);
	assert_true(printed("phases/chat/seconds") == 3 && printed("phases/chat/gauges/online/mean") == 80);
	assert_true(printed("gauges/online/last") == 80 && printed("phases/login/results/cpu (part 2)") == 2400);

	assert_int_equal(run_part("b", 2, 0, 4, 2), STATS_PASSED);
	assert_int_equal(MERGE("a", "b"), STATS_FAILED);
	assert_has(out, "(3 of 3000)");
}

static void test_merge_refuses_what_is_not_one_run(void **)
{
	static const struct { const char *old, *new, *reason; } edits[] = {
		{ "\"phones\"", "\"rooms\"", "different scenarios" },
		{ "\"definition\":\"", "\"definition\":\"0", "different versions or settings" },
		{ "\"max\":100", "\"max\":200", "different versions or settings" },
		{ "\"parts\":2", "\"parts\":3", "a is one of 2 parts, but c is one of 3" },
		{ "\"part\":2", "\"part\":3", "c, line 1: it has a missing or impossible value" },
		{ "\"format\":1", "\"format\":2", "another version" },
		{ "\"started_ms\":", "\"started_ms\":1", "different runs" },
		{ "\"start\"", "\"other\"", "not the first line" },
		{ "\"line\":3", "\"line\":4", "c, line 3: its number is out of sequence" },
		{ "\"ms\":2000", "\"ms\":5", "runs backwards" },
		{ "\"sent\":7", "\"sent\":-7", "impossible value" },
		{ "\"sent\":7", "\"online\":7", "two kinds" },
		{ "\"buckets\":[[", "\"buckets\":[[99", "impossible value" },
		{ "\"buckets\":[[", "\"buckets\":[[-", "impossible value" },
		{ "\"gauges\"", "\"other\"", "lacks" },
		{ "\"ms\":2000", "ms", "not a line of JSON" },
		{ "false}\n", "false}\n{}\n", "follows the end" },
	};

	run_part("a", 1, 7, 7, 2);
	run_part("b", 2, 7, 7, 2);
	for (size_t i = 0; i < COUNT(edits); i++) {
		edit("b", "c", edits[i].old, edits[i].new);
		assert_refused(MERGE("a", "c"), edits[i].reason);
	}
	assert_refused(MERGE("a"), "part 2 of 2 is missing");
	assert_refused(MERGE("b"), "part 1 of 2 is missing");
	assert_refused(MERGE("a", "b", "a"), "are both part 1 of 2");
	assert_refused(MERGE("a", "absent"), "cannot open absent");
	assert_refused(MERGE("a", "."), "cannot read .");
	assert_refused(MERGE("--json"), "no files");
	assert_refused(MERGE("a", "b", "--html"), "needs the name");
	assert_refused(MERGE("--htm", "a", "b"), "unknown option");
	assert_refused(MERGE("--html", "a", "b"), "would overwrite");
	assert_int_equal(MERGE("a", "b"), STATS_PASSED);
}

static void test_merge_refuses_a_file_that_is_cut_anywhere(void **)
{
	size_t size;

	run((struct run){ { .series_path = "a" }, 1, 1, 1, 1, false });
	size = strlen(read_file("a", text, sizeof(text)));
	for (size_t n = 0; n < size - 1; n++) {
		if (n % 16 && text[n] != '\n' && text[n - 1] != '\n')
			continue;
		write_file("c", text, n);
		assert_refused(MERGE("c"), n ? "cut off" : "is empty");
	}
}

static void test_a_long_run_keeps_its_totals_on_the_timeline(void **)
{
	struct summary sum = { 0 };
	struct series_start start;
	double sent = 0, delivered = 0;
	json_t *line;
	FILE *f;

	run((struct run){ { .series_path = "a", .html_path = "report" }, 999, 3, 2, 1, false });
	assert_has(read_file("report", text, sizeof(text)), "Each point stands for 8 s");
	assert_null(strstr(text, "nan"));
	f = fopen("a", "re");
	assert_non_null(f);
	while ((line = json_loadf(f, JSON_DISABLE_EOF_CHECK, NULL))) {
		assert_null(series_start_read(line, &start) ? summary_add(&sum, line) : summary_begin(&sum, &start));
		json_decref(line);
	}
	fclose(f);
	for (size_t i = 0; i < SUMMARY_COLUMNS; i++) {
		const struct tally *t = &summary_metric(&sum, "delivery")->in_column[i];

		sent += summary_metric(&sum, "sent")->in_column[i].sum;
		delivered += t->hist ? (double)t->hist->count : 0;
	}
	assert_true(sent == 2997 && delivered == 1998);
	assert_true(summary_metric(&sum, "online")->in_column[100].sum == 40 * 8);
	summary_free(&sum);
}

static void test_names_stay_text(void **)
{
	static const char name[] = "<script>\"&'\033[2J\xc2\x9b \xc3\xa4";
	const struct stats_limit limit = { .kind = STATS_LIMIT_COUNT, .metric = name, .phase = name };
	const struct stats_config config = { .scenario = "<script>\xff", .limits = &limit, .n_limits = 1,
	                                     .html_path = "report", .series_path = "a" };
	struct stats *s;

	capture();
	s = stats_open(&config, T0);
	stats_phase(s, name, T0);
	stats_count(stats_metric(s, name, STATS_COUNTER), 5);
	stats_result(s, name, 1, name);
	stats_tick(s, T0 + NS_PER_S);
	assert_int_equal(release(stats_close(s, T0 + NS_PER_S, false)), STATS_FAILED);
	assert_has(out, "<script>\"&'?[2J?? \xc3\xa4");
	assert_null(strchr(out, '\033'));
	assert_null(strchr(err, '\033'));
	read_file("report", text, sizeof(text));
	assert_has(text, "&#60;script&#62;&#34;&#38;&#39;?[2J?? \xc3\xa4 &#60;= 0: 5");
	assert_has(text, "<svg");
	assert_null(strstr(text, "<script"));
	assert_null(strstr(text, "://"));

	edit("a", "c", "\"unit\":\"", "\"unit\":\"\\u001b");
	assert_int_equal(MERGE("c"), STATS_FAILED);
	assert_null(strchr(out, '\033'));
}

static void test_progress_in_a_log_comes_every_ten_seconds(void **)
{
	run((struct run){ { 0 }, 12, 5, 5, 2, false });
	assert_string_equal(err, "   1 s  login  online 10  login p99 500.0 ms"
	                         "\n   2 s  chat  online 40  delivery p99 2.0 ms  sent 5"
	                         "\n  12 s  chat  online 40  delivery p99 2.0 ms  sent 55\n");
	run((struct run){ { .is_quiet = true }, 12, 5, 5, 2, false });
	assert_string_equal(err, "");
}

static void test_progress_on_a_terminal_overwrites_one_line(void **)
{
	static const char expected[] = "\r\033[K   1 s  login  online 10\r\033[K   2 s  chat  online 40\r\033[K";
	int master = posix_openpt(O_RDWR | O_NOCTTY), terminal;
	size_t n = 0;
	ssize_t got;

	assert_true(master >= 0 && grantpt(master) == 0 && unlockpt(master) == 0);
	assert_int_equal(ioctl(master, TIOCSWINSZ, &(struct winsize){ .ws_col = 30 }), 0);
	terminal = open(ptsname(master), O_WRONLY | O_NOCTTY | O_CLOEXEC);
	capture();
	dup2(terminal, STDERR_FILENO);
	release(play((struct run){ { 0 }, 1, 5, 5, 2, false }));
	close(terminal);
	while ((got = read(master, text + n, sizeof(text) - 1 - n)) > 0)
		n += (size_t)got;
	text[n] = '\0';
	close(master);
	assert_string_equal(text, expected);
}

static void test_series_on_stdout_has_nothing_between_its_lines(void **)
{
	run((struct run){ { .series_path = "-" }, 1, 1, 1, 1, false });
	assert_has(err, "phones: passed");
	write_file("a", out, strlen(out));
	assert_int_equal(MERGE("a"), STATS_PASSED);
}

static void test_output_that_cannot_be_written_is_an_error(void **)
{
	assert_refused(run((struct run){ .config.html_path = "absent/report" }), "cannot create absent/report");
	assert_refused(run((struct run){ .config.series_path = "/dev/full" }), "cannot write /dev/full");
	assert_int_equal(run((struct run){ .config.html_path = "/dev/full" }), STATS_ERROR);
	assert_has(err, "cannot write /dev/full");
}

static int enter_folder(void **)
{
	return mkdtemp(folder) ? chdir(folder) : -1;
}

static int remove_folder(void **)
{
	static const char *const files[] = { "a", "b", "c", "out", "err", "report" };

	for (size_t i = 0; i < COUNT(files); i++)
		unlink(files[i]);
	return chdir("/") < 0 ? -1 : rmdir(folder);
}

int main(void)
{
	static const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_phases_have_their_own_figures),
		cmocka_unit_test(test_limits_decide_the_status),
		cmocka_unit_test(test_an_aborted_run_fails),
		cmocka_unit_test(test_merge_judges_the_sum),
		cmocka_unit_test(test_merge_refuses_what_is_not_one_run),
		cmocka_unit_test(test_merge_refuses_a_file_that_is_cut_anywhere),
		cmocka_unit_test(test_a_long_run_keeps_its_totals_on_the_timeline),
		cmocka_unit_test(test_names_stay_text),
		cmocka_unit_test(test_progress_in_a_log_comes_every_ten_seconds),
		cmocka_unit_test(test_progress_on_a_terminal_overwrites_one_line),
		cmocka_unit_test(test_series_on_stdout_has_nothing_between_its_lines),
		cmocka_unit_test(test_output_that_cannot_be_written_is_an_error),
	};

	return cmocka_run_group_tests(tests, enter_folder, remove_folder);
}
