/*
 * convert/survey.c - converts the source in a child process, for its census
 */
#include "survey.h"

#include <errno.h>
#include <meerkat/io.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../census.h"
#include "convert.h"
#include "marks.h"
#include "progress.h"
#include "base/ban.h"

#define DOCUMENT_BYTES (256 << 20)

enum survey_use survey_use;

/* What the child tells its parent. */
static struct outcome {
	bool has_document;
	int64_t document_size, root_size, lines_size;
	char blamed[4096], lost[64];
} *outcome;

static int lines = -1, document = -1;
static bool is_child;
static struct mk_buf skipped; /* names of parts, each with a 0 behind it */
static struct {
	struct mk_elem *line; /* NULL for a service */
	struct census census;
	int64_t oldest_file_ms;
} current;

static void pass_on(int fd, int64_t from, int64_t end, void (*write)(const char *p, size_t n))
{
	char text[16384];

	for (size_t n = 1; from < end && n != 0; from += (int64_t)n) {
		n = temp_read(fd, text,
			end - from < (int64_t)sizeof text ? (size_t)(end - from) : sizeof text, from);
		write(text, n);
	}
}

static void write_error(const char *p, size_t n)
{
	fwrite(p, 1, n, stderr);
}

/* Returns true in the child. In the parent, *status tells how the child has ended. */
static bool start_child(int *status, int *said)
{
	*outcome = (struct outcome){ .has_document = survey_use != SURVEY_IMPORT && marks_use != MARKS_FULL };
	*said = temp_open();
	const pid_t pid = fork();

	if (pid == 0) {
		dup2(*said, STDERR_FILENO);
		progress_to("-1");
	} else if (pid < 0 || waitpid(pid, status, 0) < 0) {
		fail("the source can't be checked: %s", strerror(errno));
	}
	return is_child = pid == 0;
}

/* False if that would not help. */
static bool skip_blamed(int said)
{
	if (survey_use != SURVEY_PARTIAL || *outcome->blamed == '\0' || survey_skips(outcome->blamed))
		return false;
	pass_on(said, 0, INT64_MAX, write_error);
	close(said);
	fprintf(stderr, "warning: %s can't be read, so the sync takes and removes nothing of it\n",
		outcome->blamed);
	mk_buf_add(&skipped, outcome->blamed, strlen(outcome->blamed) + 1);
	out_unread(outcome->lost);
	return true;
}

void survey_begin(void)
{
	int status = 0, said;

	if (survey_use == SURVEY_OFF || outcome != NULL)
		return;
	outcome = mmap(NULL, sizeof *outcome, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
	if (outcome == MAP_FAILED)
		fail("the source can't be checked: %s", strerror(errno));
	lines = temp_open();
	document = temp_open();
	do {
		if (start_child(&status, &said))
			return;
	} while (status != 0 && skip_blamed(said));
	if (status == 0 && outcome->has_document) {
		pass_on(document, 0, outcome->root_size, out_write);
		survey_write();
		pass_on(document, outcome->root_size, outcome->document_size, out_write);
		pass_on(said, 0, INT64_MAX, write_error);
		_exit(0);
	}
	/* An import takes what it can of a damaged source, and then reports the same error. */
	if (status != 0 && survey_use == SURVEY_SYNC) {
		pass_on(said, 0, INT64_MAX, write_error);
		fail("nothing was changed, because the source can't be read whole%s",
			*outcome->blamed != '\0' ? ". To sync what can be read, add --accept unreadable"
						 : "");
	}
	if (status != 0 && survey_use == SURVEY_PARTIAL)
		out_unread("accounts rooms");
	close(document);
	close(said);
}

bool survey_is_running(void)
{
	return is_child;
}

bool survey_needs_document(void)
{
	return !is_child || outcome->has_document;
}

/* ---- parts that can't be read ---- */

const struct source_part *survey_blame(const struct source_part *part)
{
	static const struct source_part *blamed;
	const struct source_part *former = blamed;

	blamed = part;
	if (is_child) {
		snprintf(outcome->blamed, sizeof outcome->blamed, "%s", part != NULL ? part->name : "");
		snprintf(outcome->lost, sizeof outcome->lost, "%s", part != NULL ? part->lost : "");
	}
	return former;
}

bool survey_skips(const char *name)
{
	for (size_t at = 0; at < skipped.n; at += strlen(skipped.p + at) + 1)
		if (strcmp(skipped.p + at, name) == 0)
			return true;
	return false;
}

bool survey_has_skipped(void)
{
	return skipped.n != 0;
}

/* ---- in the child ---- */

void survey_keep(const char *p, size_t n, size_t root_size)
{
	if (root_size != 0)
		outcome->root_size = (int64_t)root_size;
	if (outcome->has_document &&
		(outcome->document_size > DOCUMENT_BYTES ||
			mk_write_fully(document, p, n, outcome->document_size) < 0)) {
		outcome->has_document = false;
		if (ftruncate(document, 0) < 0)
			fail("the source can't be checked: %s", strerror(errno));
	}
	outcome->document_size += (int64_t)n;
}

void survey_count(const char *parent, const struct mk_elem *e)
{
	census_add(&current.census, parent, e);
}

void survey_open(const struct mk_elem *tag, const char *host)
{
	static const char *const copied[] = { "jid", MK_PORTABLE_EXISTING, MK_PORTABLE_CREATED,
		MK_PORTABLE_REVISION, MK_PORTABLE_OLDEST, MK_PORTABLE_NEWEST };
	const char *name = mk_elem_attr(tag, "name");

	memset(&current, 0, sizeof current);
	if (mk_streq(mk_elem_name(tag), "service"))
		return;
	census_add_password(&current.census, mk_elem_attr(tag, "password"));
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
	set_number("active", current.census.active_ms);
	set_number("keys", current.census.keys);
	mk_elem_render(&text, current.line, MK_PORTABLE_NS_ACCOUNT);
	temp_write(lines, text.p, text.n, outcome->lines_size);
	outcome->lines_size += (int64_t)text.n;
	mk_buf_free(&text);
}

void survey_end(void)
{
	_exit(0);
}

void survey_write(void)
{
	static const char start[] = "<" MK_PORTABLE_SURVEY " xmlns='" MK_PORTABLE_NS_ACCOUNT "'>";
	static const char end[] = "</" MK_PORTABLE_SURVEY ">";

	if (lines < 0)
		return;
	out_write(start, strlen(start));
	pass_on(lines, 0, outcome->lines_size, out_write);
	out_write(end, strlen(end));
	close(lines);
	lines = -1;
}
