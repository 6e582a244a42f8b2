/*
 * ctl/client/top.c - `meerkatctl top` in a terminal: drawn anew each second
 *
 * The server takes a second to answer, so nothing here waits. Nodes of a cluster each tell of their own
 * part: here they are added up.
 */
#include "ctl/client/tool.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

enum { KINDS = 4, HEAD = 2 /* lines above the tables */, NAME_MAX_WIDTH = 60 };
static const struct { const char *kind, *title, *count; } kinds[KINDS] = {
	{ "user", "USERS", "STANZAS/S" }, { "room", "ROOMS", "STANZAS/S" },
	{ "domain", "DOMAINS", "STANZAS/S" }, { "plugin", "PLUGINS", "CALLS/S" },
};
static const struct { char key; const char *word, *figure; } orders[] = {
	{ 'c', "cpu", "cpu_usec" }, { 'm', "memory", "memory_bytes" }, { 's', "stanzas", "stanzas" },
};
static const char *figure = "cpu_usec";        /* the sort column               */

json_t *top_once(void)
{
	return json_pack("{s:s, s:s, s:b, s:s}", "name", "once", "type", "flag", "optional", 1, "doc",
		"show it once; as it does where there is no terminal, or with --json");
}

/* ---- the terminal ------------------------------------------------------------------------ */

static struct termios before;

static void put(const char *text)
{
	if (write(STDOUT_FILENO, text, strlen(text)) < 0)
		_exit(EXIT_FAILED);
}

static void leave(void)
{
	put("\x1b[?25h\x1b[?1049l");
	tcsetattr(STDIN_FILENO, TCSANOW, &before);
}

static void on_signal(int)
{
	leave();
	_exit(0);
}

static bool enter(void)
{
	struct termios keys;

	if (tcgetattr(STDIN_FILENO, &before) < 0)
		return false;
	keys = before;
	keys.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
	atexit(leave);
	signal(SIGINT, on_signal);
	signal(SIGTERM, on_signal);
	signal(SIGHUP, on_signal);
	tcsetattr(STDIN_FILENO, TCSANOW, &keys);
	put("\x1b[?1049h\x1b[?25l\x1b[2J");
	return true;
}

/* Returns false if the user quits. */
static bool take_keys(void)
{
	struct pollfd p = { STDIN_FILENO, POLLIN, 0 };
	char key;

	while (poll(&p, 1, 0) > 0) {
		if (read(STDIN_FILENO, &key, 1) != 1 || key == 'q')
			return false;
		for (size_t k = 0; k < sizeof orders / sizeof *orders; k++)
			if (key == orders[k].key)
				figure = orders[k].figure;
	}
	return true;
}

/* ---- rows ---------------------------------------------------------------------------------- */

static long long number(const json_t *row, const char *key)
{
	return json_integer_value(json_object_get(row, key));
}

static int order(const void *a, const void *b)
{
	const json_t *x = *(json_t *const *)a, *y = *(json_t *const *)b;
	long long fx = number(x, figure), fy = number(y, figure);

	return fx != fy ? (fx > fy ? -1 : 1) : strcmp(field(x, "name"), field(y, "name"));
}

/* The rows of one kind, summed by name over all nodes. free() the result. */
static json_t **rows_of(const json_t *rows, const char *kind, size_t *n_out)
{
	json_t **all = calloc(json_array_size(rows) + 1, sizeof *all), *row, *seen = json_object();
	size_t k, n = 0;

	json_array_foreach((json_t *)rows, k, row) {
		json_t *old = json_object_get(seen, field(row, "name"));
		if (all == NULL || strcmp(field(row, "kind"), kind) != 0)
			continue;
		for (size_t f = 0; old != NULL && f < sizeof orders / sizeof *orders; f++)
			json_integer_set(json_object_get(old, orders[f].figure),
				number(old, orders[f].figure) + number(row, orders[f].figure));
		if (old == NULL) {
			json_object_set(seen, field(row, "name"), row);
			all[n++] = row;
		}
	}
	json_decref(seen);
	if (all != NULL)
		qsort(all, n, sizeof *all, order);
	*n_out = all != NULL ? n : 0;
	return all;
}

/* "1.2M" */
static const char *short_bytes(long long n, char out[16])
{
	static const char units[] = " KMGT";
	double v = (double)n;
	int k = 0;

	for (; v >= 1000 && k < 4; k++)
		v /= 1024;
	snprintf(out, 16, v < 10 && k > 0 ? "%.1f%c" : "%.0f%c", v, units[k]);
	return out;
}

static void draw_rows(FILE *f, const json_t *rows, int kind, size_t lines, int width)
{
	int name = width < 42 ? 10 : width > NAME_MAX_WIDTH + 32 ? NAME_MAX_WIDTH : width - 32;
	size_t n;
	json_t **all = rows_of(rows, kinds[kind].kind, &n);
	char b[16];

	fprintf(f, "\x1b[7m%-*s%8s%14s%10s\x1b[0m\x1b[K\r\n", name, kinds[kind].title, "CPU %",
		kinds[kind].count, "MEMORY");
	for (size_t k = 0; k < lines; k++) {
		if (k < n)
			fprintf(f, "%-*.*s%8.1f%14lld%10s", name, name, field(all[k], "name"),
				(double)number(all[k], "cpu_usec") / 10000, number(all[k], "stanzas"),
				short_bytes(number(all[k], "memory_bytes"), b));
		fputs("\x1b[K\r\n", f);
	}
	free(all);
}

static void draw(const json_t *answer)
{
	struct winsize size = { .ws_row = 0 };
	const json_t *rows = json_object_get(answer, "rows");
	const char *warning = field(answer, "warning"), *by = "";
	time_t now = time(NULL);
	char *text = NULL, clock[16];
	size_t n = 0;
	int lines, width;
	FILE *f = open_memstream(&text, &n);

	if (f == NULL)
		return;
	(void)ioctl(STDOUT_FILENO, TIOCGWINSZ, &size);
	width = size.ws_col > 0 ? size.ws_col : 80;
	lines = ((size.ws_row > 0 ? size.ws_row : 24) - HEAD - 1) / KINDS - 1;
	strftime(clock, sizeof clock, "%H:%M:%S", localtime(&now));
	for (size_t k = 0; k < sizeof orders / sizeof *orders; k++)
		if (strcmp(figure, orders[k].figure) == 0)
			by = orders[k].word;
	fprintf(f, "\x1b[H%s, by %s. Keys: c CPU, m memory, s stanzas, q quit\x1b[K\r\n", clock, by);
	fprintf(f, "%.*s\x1b[K\r\n", width, warning);
	for (int k = 0; k < KINDS; k++)
		draw_rows(f, rows, k, lines > 1 ? (size_t)lines : 1, width);
	fputs("\x1b[J", f);
	fclose(f);
	put(text);
	free(text);
}

int top(json_t *args)
{
	const char *by = json_string_value(json_object_get(args, "by"));
	bool goes_on = true, is_first = true;

	for (size_t k = 0; by != NULL && k < sizeof orders / sizeof *orders; k++)
		if (strcmp(by, orders[k].word) == 0)
			figure = orders[k].figure;
	while (goes_on) {
		json_t *answer = ask("top", json_incref(args));

		if (!json_is_true(json_object_get(answer, "ok")) || (is_first && !enter())) {
			if (!is_first)
				exit(EXIT_FAILED);
			int r = show(answer, false);
			json_decref(answer);
			return r;
		}
		is_first = false;
		escape_cells(answer);
		draw(answer);
		json_decref(answer);
		goes_on = take_keys();
		/* The server needs the sort order too, since it returns only the top rows. */
		for (size_t k = 0; k < sizeof orders / sizeof *orders; k++)
			if (strcmp(figure, orders[k].figure) == 0)
				json_object_set_new(args, "by", json_string(orders[k].word));
	}
	return 0;
}
