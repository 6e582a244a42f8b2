/*
 * convert/marks.c - the marks that the server has, and those that it gets
 */
#include "marks.h"

#include <fcntl.h>
#include <meerkat/hash.h>
#include <stdlib.h>
#include <unistd.h>

#include "convert.h"
#include "base/ban.h"

/* Servers write rows in batches and from several nodes, so a row may appear after newer ones. */
#define LATE_MS (60 * 60 * INT64_C(1000))

enum marks_use marks_use;

static char source_id[17];
static struct mk_map marks;
static bool has_marks;
static int64_t settled_ms; /* no row that is older will appear */
static struct {
	int64_t after, at;
} current;

/* line: SOURCE KEY ADDRESS */
static void add_mark(char *line)
{
	const char *source = strsep(&line, " "), *key = strsep(&line, " ");

	if (line == NULL || marks_use == MARKS_FULL || strcmp(source, source_id) != 0 ||
		mk_map_get(&marks, mk_strz(line)) != NULL)
		return;
	struct mark *m = mk_alloc(sizeof *m + strlen(line) + 1);

	memcpy(m->address, line, strlen(line) + 1);
	m->key = strtoll(key, NULL, 10);
	mk_map_add(&marks, &m->item, mk_strz(m->address));
	has_marks = true;
}

void marks_begin(const char *source)
{
	FILE *f = marks_use != MARKS_OFF ? fdopen(fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0), "r") : NULL;
	char *line = NULL;
	size_t cap = 0;
	ssize_t n = -1;

	snprintf(source_id, sizeof source_id, "%llx",
		(unsigned long long)mk_fnv64(MK_FNV64_INIT, mk_strz(source)));
	settled_ms = mk_wall_ms() - LATE_MS;
	while (f != NULL && (n = getline(&line, &cap, f)) > 1 && line[n - 1] == '\n') {
		line[n - 1] = '\0';
		add_mark(line);
	}
	/* An empty line ends them. A server that knows no marks sends nothing. */
	if (n != 1) {
		marks_end();
		marks_use = MARKS_OFF;
	}
	free(line);
	if (f != NULL)
		fclose(f);
}

void marks_end(void)
{
	for (struct mk_map_node *n = mk_map_next(&marks, NULL), *next; n != NULL; n = next) {
		next = mk_map_next(&marks, n);
		mk_buf_free(&((struct mark *)n)->retracted);
		mk_free(n);
	}
	mk_map_fini(&marks);
	marks = (struct mk_map){ 0 };
	has_marks = false;
}

bool marks_exist(void)
{
	return has_marks;
}

struct mark *mark_of(const char *host, const char *name)
{
	struct mk_buf address = { 0 };

	mk_buf_printf(&address, "%s@%s", name, host);
	struct mark *m = (struct mark *)mk_map_get(&marks, mk_strz(mk_buf_z(&address)));

	mk_buf_free(&address);
	return m;
}

void marks_open(const char *host, const char *name)
{
	const struct mark *m = mark_of(host, name);

	current.after = current.at = m != NULL && m->is_valid ? m->key : 0;
}

/* A row from the future gives no mark either, so a clock that was ahead hides no later rows. */
void marks_note(int64_t key, int64_t wall_ms)
{
	if (wall_ms < settled_ms && key > current.at)
		current.at = key;
}

void marks_put(void)
{
	if (marks_use != MARKS_OFF && *source_id != '\0' && current.at != 0) {
		struct mk_elem *e = mk_elem_new(out->arena, "mark", MK_PORTABLE_NS_ACCOUNT);

		mk_elem_set(e, "source", source_id);
		mk_elem_set_int(e, "after", current.after);
		mk_elem_set_int(e, "at", current.at);
		mk_portable_put(out, e);
	}
	current.after = current.at = 0;
}
