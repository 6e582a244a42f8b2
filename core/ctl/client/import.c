/*
 * ctl/client/import.c - meerkatctl: `import`, which gives the server what meerkat-convert makes of a source
 */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include <meerkat/io.h>

#include "ctl/client/tool.h"

#define TERMINAL_S 1                   /* between two reports of progress       */
#define LINES_S    30

static bool is_converting;             /* the command is `import`, which moves a whole site */
static bool is_line_open;              /* progress stands in the terminal's last line */
static bool uses_marks;                /* standard input is a socket to the converter */
static int estimate = -1;              /* a file in which the converter keeps the time left */

void progress_ask(const json_t *command, json_t *args)
{
	if (argument(command, "progress", strlen("progress")) != NULL &&
	    json_object_get(args, "progress") == NULL)
		json_object_set_new(args, "progress",
			json_integer(isatty(STDERR_FILENO) ? TERMINAL_S : LINES_S));
}

void marks_ask(const json_t *command, json_t *args)
{
	/* After an upgrade, an older server may still be running. */
	if (uses_marks && argument(command, "marks", strlen("marks")) != NULL)
		json_object_set_new(args, "marks", json_true());
	else if (uses_marks)
		shutdown(STDIN_FILENO, SHUT_WR);
}

bool progress_show(const json_t *answer)
{
	const char *text = json_string_value(json_object_get(answer, "progress"));
	char left[80] = "";

	if (is_line_open)
		fputs("\r\033[K", stderr);
	is_line_open = text != NULL && isatty(STDERR_FILENO);
	if (text == NULL)
		return false;
	fputs("meerkatctl: ", stderr);
	put_escaped(stderr, text, ESCAPE_CELL);
	if (estimate >= 0 && pread(estimate, left, sizeof left - 1, 0) > 0)
		fprintf(stderr, "; %s", left);
	if (!is_line_open)
		putc('\n', stderr);
	return true;
}

int verify_status(const json_t *answer)
{
	json_t *rows = json_object_get(answer, "rows"), *row;
	long long n = 0;
	size_t i;

	json_array_foreach(rows, i, row)
		if (strcmp(field(row, "result"), "compared") != 0 &&
		    strncmp(field(row, "result"), "not compared", strlen("not compared")) != 0)
			n += json_integer_value(json_object_get(row, "count"));
	if (n != 0)
		fprintf(stderr, "meerkatctl: %lld %s\n", n, n == 1 ? "difference" : "differences");
	return n != 0 ? EXIT_FAILED : 0;
}

int import_status(const json_t *answer)
{
	json_t *rows = json_object_get(answer, "rows"), *row;
	long long n = 0;
	size_t i;

	json_array_foreach(rows, i, row)
		if (is_converting && strstr(field(row, "result"), "has no enabled domain") != NULL)
			n += json_integer_value(json_object_get(row, "count"));
	if (n != 0)
		fprintf(stderr, "meerkatctl: %lld %s no domain here. Add or enable it and import again, or "
			"name the domain to import\n", n, n == 1 ? "account has" : "accounts have");
	return n != 0 ? EXIT_FAILED : 0;
}

/* A converter that has written nothing has said why. */
const char *import_error(const char *error)
{
	return is_converting && strstr(error, "there is no XML in it") != NULL ? "the source can't be read"
		: error;
}

/* Moves an option and its value from words to the arguments of meerkat-convert. Returns 2, or 0. */
static int take_option(const char *option, char **words, int *n, char **convert)
{
	size_t length = strlen(option);

	for (int k = 0; k < *n; k++) {
		int used = strncmp(words[k], option, length) == 0 && words[k][length] == '=' ? 1
			: strcmp(words[k], option) == 0 && k + 1 < *n ? 2 : 0;
		if (used == 0)
			continue;
		convert[0] = (char *)option;
		convert[1] = used == 1 ? words[k] + length + 1 : words[k + 1];
		*n -= used;
		memmove(words + k, words + k + used, (size_t)(*n - k) * sizeof *words);
		return 2;
	}
	return 0;
}

static bool take_flag(const char *flag, char **words, int *n)
{
	for (int k = 0; k < *n; k++) {
		if (strcmp(words[k], flag) != 0)
			continue;
		memmove(words + k, words + k + 1, (size_t)(--*n - k) * sizeof *words);
		return true;
	}
	return false;
}

static bool has_flag(const char *flag, char **words, int n)
{
	while (n > 0 && strcmp(words[n - 1], flag) != 0)
		n--;
	return n > 0;
}

/* The server checks the list. */
static bool accepts_unreadable(char **words, int n)
{
	for (int k = 1; k < n; k++)
		if ((strcmp(words[k - 1], "--accept") == 0 || strncmp(words[k], "--accept=", 9) == 0) &&
		    strstr(words[k], "unreadable") != NULL)
			return true;
	return false;
}

/* Moves the options without a value that precede the path to the end. */
static void put_path_first(char **words, int n)
{
	for (int k = 0; k < n; k++) {
		char *first = words[0];

		if (strcmp(first, "--sync") != 0 && strcmp(first, "--update") != 0 &&
		    strcmp(first, "--dry-run") != 0 && strcmp(first, "--senders") != 0 &&
		    strcmp(first, "--close-gone") != 0)
			return;
		memmove(words, words + 1, (size_t)(n - 1) * sizeof *words);
		words[n - 1] = first;
	}
}

pid_t import_begin(char **words, int *n)
{
	bool is_verify = *n > 2 && strcmp(words[1], "verify") == 0;
	bool is_quick = is_verify && take_flag("--quick", words, n);
	bool is_full = !is_verify && take_flag("--full", words, n);
	char *convert[16] = { NULL }, path[4160], number[16];
	int at = is_verify ? 2 : 1, fds[2];
	pid_t pid;

	put_path_first(words + at, *n - at);
	if (*n <= at || words[at][0] == '\0' || strncmp(words[at], "--", 2) == 0 ||
	    (*n == 2 && strcmp(words[1], "verify") == 0)) {
		fputs("usage: meerkatctl import PATH [ADDRESS] [--sync [--full] | --update | --senders]\n"
		      "                         [--dry-run] [--accept DOUBTS] [--uploads DIR] "
		      "[--groups FILE]\n"
		      "With --sync, --close-gone closes the accounts, rooms and domains that are gone.\n"
		      "PATH is Prosody's data folder, what another server has exported, or the database\n"
		      "of an ejabberd or a MongooseIM: postgresql://..., mysql://..., cassandra://...,\n"
		      "elasticsearch://... or riak://...; see meerkat-convert(1).\n"
		      "       meerkatctl import verify PATH [ADDRESS] [--quick] [--uploads DIR] "
		      "[--groups FILE]\n"
		      "compares PATH with what is here, and names each difference. Of the archives in\n"
		      "PostgreSQL or MySQL, --quick and --sync read only the new messages, and --full all.\n"
		      "       meerkatctl import config FILE\n"
		      "makes a meerkat.yml of an ejabberd.yml, a mongooseim.toml or a prosody.cfg.lua.\n",
		      stderr);
		return -1;
	}
	if (!beside("meerkat-convert", path, sizeof path))
		*path = '\0';
	if (strcmp(words[1], "config") == 0 && *n == 3) {
		execl(path, "meerkat-convert", "--config", words[2], (char *)NULL);
		return not_started("meerkat-convert");
	}
	char *options[4] = { NULL };
	int k = 1, taken = take_option("--uploads", words, n, options);
	take_option("--groups", words, n, options + taken);
	convert[k++] = words[at];
	if (*n > at + 1 && words[at + 1][0] != '-')
		convert[k++] = words[at + 1];
	uses_marks = is_quick || !is_verify;
	if (uses_marks) {
		convert[k++] = (char *)"--marks";
		convert[k++] = (char *)(is_quick ? "quick" : is_full ? "full" : "sync");
	}
	if (!is_verify && !has_flag("--update", words, *n) && !has_flag("--senders", words, *n)) {
		convert[k++] = (char *)"--survey";
		convert[k++] = (char *)(!has_flag("--sync", words, *n) ? "import"
			: accepts_unreadable(words, *n) ? "partial" : "sync");
	}
	if ((estimate = memfd_create("estimate", 0)) >= 0) {
		snprintf(number, sizeof number, "%d", estimate);
		convert[k++] = (char *)"--progress-fd";
		convert[k++] = number;
	}
	memcpy(convert + k, options, sizeof options);
	convert[0] = path;
	if ((uses_marks ? socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds)
		: pipe2(fds, O_CLOEXEC)) < 0 ||
	    (pid = mk_spawn((const char *const *)convert, STDIN_FILENO, fds[1], false)) < 0)
		return not_started("meerkat-convert");
	dup2(fds[0], STDIN_FILENO);
	close(fds[0]);
	close(fds[1]);
	memmove(words + 3, words + at + 1, (size_t)(*n - at - 1) * sizeof *words);
	words[0] = (char *)"account";
	words[1] = (char *)(is_verify ? "verify" : "import");
	words[2] = (char *)"-";
	*n += 2 - at;
	is_converting = true;
	return pid;
}
