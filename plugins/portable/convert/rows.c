/*
 * convert/rows.c - reads table rows from the output of other programs
 *
 * psql, mariadb and sort print lines ordered by domain and user. So many tables can be read in
 * step, with one row of each in memory.
 */
#include "convert.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include <meerkat/array.h>
#include <meerkat/io.h>

#include "survey.h"
#include "base/ban.h"

const char *rows_domain = "";

/* Decodes the backslash escapes of COPY and the mariadb client. "\N" becomes empty, like any missing
 * value. */
static void unescape(char *z)
{
	static const char letters[] = "bfnrtv", codes[] = "\b\f\n\r\t\v";
	char *to = z;

	if (strcmp(z, "\\N") == 0)
		*z = '\0';
	for (; *z != '\0'; z++) {
		const char *l;
		if (*z != '\\' || z[1] == '\0') {
			*to++ = *z;
			continue;
		}
		l = strchr(letters, *++z);
		*to++ = l != NULL ? codes[l - letters] : *z;
	}
	*to = '\0';
}

static void read_line(struct rows *r)
{
	static char nothing[] = "";
	ssize_t n = r->is_over ? -1 : getline(&r->line, &r->cap, r->from);
	int status, k = 0;

	if (n < 0 && !r->is_over) {
		r->is_over = true;
		fclose(r->from);
		free(r->line);
		r->line = NULL;
		r->cap = 0;
		if (waitpid(r->pid, &status, 0) < 0 || status != 0) {
			survey_blame(r->part);
			fail("%s", r->error);
		}
	}
	if (n < 0)
		return;
	r->line[strcspn(r->line, "\n")] = '\0';
	for (char *p = r->line, *end; k < COLUMNS; p = end + 1) {
		end = p + strcspn(p, "\t");
		bool is_last = *end == '\0';
		*end = '\0';
		unescape(p);
		r->col[k++] = p;
		if (is_last)
			break;
	}
	while (k < COLUMNS)
		r->col[k++] = nothing;
	/* Drop the column that was only a sort key. */
	if (r->has_order)
		memmove(r->col + 2, r->col + 3, (COLUMNS - 3) * sizeof *r->col);
	if (*r->col[0] == '\0')
		r->col[0] = (char *)(uintptr_t)rows_domain;
}

void rows_next(struct rows *r)
{
	if (r->fetch == NULL)
		read_line(r);
	else if (!r->is_over)
		r->fetch(r);
}

void rows_run(struct rows *r, const char *const *argv, const char *error, FILE **to)
{
	int fds[2], in[2] = { STDIN_FILENO, -1 };

	if (pipe2(fds, O_CLOEXEC) < 0 || (to != NULL && pipe2(in, O_CLOEXEC) < 0))
		fail("a program can't be started: %s", strerror(errno));
	r->pid = mk_spawn(argv, in[0], fds[1], false);
	/* MySQL installs the client under this name. */
	if (r->pid < 0 && errno == ENOENT && strcmp(argv[0], "mariadb") == 0) {
		const char **words = NULL;
		size_t n = 0;

		for (const char *const *word = argv; n == 0 || words[n - 1] != NULL; word++)
			MK_PUSH(words, n) = word == argv ? "mysql" : *word;
		r->pid = mk_spawn(words, in[0], fds[1], false);
		mk_free(words);
	}
	if (r->pid < 0)
		fail("there is no program %s: %s", argv[0], strerror(errno));
	close(fds[1]);
	r->from = fdopen(fds[0], "r");
	r->is_over = false;
	r->error = error;
	if (to != NULL) {
		close(in[0]);
		*to = fdopen(in[1], "w");
	} else {
		rows_next(r);
	}
}

int rows_compare(const struct rows *a, const char *host, const char *name)
{
	int d = strcmp(a->col[0], host);

	return d != 0 ? d : strcmp(a->col[1], name);
}

bool rows_of(struct rows *r, const char *host, const char *name)
{
	while (!r->is_over && rows_compare(r, host, name) < 0)
		rows_next(r);
	return !r->is_over && rows_compare(r, host, name) == 0;
}
