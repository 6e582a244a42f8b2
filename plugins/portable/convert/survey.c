/*
 * convert/survey.c - converts the source once for its census
 */
#include "survey.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../census.h"
#include "convert.h"
#include "marks.h"
#include "progress.h"
#include "base/ban.h"

enum survey_use survey_use;

static FILE *lines;
static bool is_child;
static struct mk_portable_ops ops;
static struct {
	struct mk_elem *line; /* NULL for a service */
	struct census census;
	int64_t oldest_file_ms;
} current;

static void count(struct mk_portable *p, const struct mk_elem *e)
{
	census_add(&current.census, p->name[p->open], e);
}

static void count_and_open(struct mk_portable *p, const struct mk_elem *e)
{
	count(p, e);
	part_ops.open(p, e);
}

static void become_child(void)
{
	is_child = true;
	ops = part_ops;
	ops.put = count;
	ops.open = count_and_open;
	out->ops = &ops;
	progress_to("-1");
	/* The newest row of each archive is needed. */
	if (marks_use != MARKS_OFF)
		marks_use = MARKS_QUICK;
}

void survey_begin(void)
{
	int status = 0;

	if (survey_use == SURVEY_OFF || is_child || lines != NULL)
		return;
	lines = fdopen(memfd_create("survey", MFD_CLOEXEC), "w+");
	const int said = memfd_create("errors", MFD_CLOEXEC);
	const pid_t pid = lines != NULL && said >= 0 ? fork() : -1;

	if (pid == 0) {
		dup2(said, STDERR_FILENO);
		become_child();
		return;
	}
	if (pid < 0 || waitpid(pid, &status, 0) < 0)
		fail("the source can't be checked: %s", strerror(errno));
	/* An import takes what it can of a damaged source, and then reports the same error. */
	if (status != 0 && survey_use == SURVEY_SYNC) {
		char text[4096];
		const ssize_t n = pread(said, text, sizeof text, 0);

		fwrite(text, 1, n > 0 ? (size_t)n : 0, stderr);
		fail("nothing was changed, because the source can't be read whole");
	}
	close(said);
}

bool survey_is_running(void)
{
	return is_child;
}

void survey_open(const struct mk_elem *tag, const char *host)
{
	static const char *const copied[] = { "jid", MK_PORTABLE_EXISTING, MK_PORTABLE_CREATED,
		MK_PORTABLE_REVISION, MK_PORTABLE_OLDEST, MK_PORTABLE_NEWEST };
	const char *name = mk_elem_attr(tag, "name");

	memset(&current, 0, sizeof current);
	if (mk_streq(mk_elem_name(tag), "service"))
		return;
	current.line = mk_elem_new(out->arena, "name", MK_PORTABLE_NS_ACCOUNT);
	for (size_t k = 0; k < sizeof copied / sizeof *copied; k++)
		if (mk_elem_attr(tag, copied[k]) != NULL)
			mk_elem_set(current.line, copied[k], mk_elem_attr(tag, copied[k]));
	if (mk_streq(mk_elem_name(tag), "user") && name != NULL)
		mk_elem_set(current.line, "jid", mk_arena_printf(out->arena, "%s@%s", name, host));
}

void survey_note_file(int64_t modified_ms)
{
	if (current.oldest_file_ms == 0 || modified_ms < current.oldest_file_ms)
		current.oldest_file_ms = modified_ms;
}

static void set_number(const char *attribute, int64_t n)
{
	if (n != 0)
		mk_elem_set_int(current.line, attribute, n);
}

void survey_close(void)
{
	struct mk_buf text = { 0 };

	if (current.line == NULL)
		return;
	for (int k = 0; k < CENSUS_KINDS; k++)
		set_number(census_kinds[k].attribute, current.census.n[k]);
	set_number("oldest", current.census.oldest_ms);
	set_number("newest", current.census.newest_ms);
	set_number("oldest-file", current.oldest_file_ms);
	mk_elem_render(&text, current.line, MK_PORTABLE_NS_ACCOUNT);
	if (fwrite(text.p, text.n, 1, lines) != 1 || fflush(lines) != 0)
		fail("the source can't be checked: %s", strerror(errno));
	mk_buf_free(&text);
}

void survey_end(void)
{
	_exit(0);
}

void survey_write(void (*write)(const char *p, size_t n))
{
	static const char start[] = "<" MK_PORTABLE_SURVEY " xmlns='" MK_PORTABLE_NS_ACCOUNT "'>";
	static const char end[] = "</" MK_PORTABLE_SURVEY ">";
	char text[16384];

	if (lines == NULL)
		return;
	if (fseek(lines, 0, SEEK_SET) < 0)
		fail("the source can't be checked: %s", strerror(errno));
	write(start, strlen(start));
	for (size_t n; (n = fread(text, 1, sizeof text, lines)) != 0;)
		write(text, n);
	write(end, strlen(end));
	fclose(lines);
	lines = NULL;
}
