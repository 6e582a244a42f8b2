/*
 * convert/marks.c - the marks that the server has, and those that it gets
 *
 * They are kept in a hash table in a temporary file, since a site may have millions.
 */
#include "marks.h"

#include <fcntl.h>
#include <meerkat/hash.h>
#include <stdlib.h>
#include <unistd.h>

#include "changes.h"
#include "convert.h"
#include "base/ban.h"

/* Servers write rows in batches and from several nodes, so a row may appear after newer ones. */
#define LATE_MS (60 * 60 * INT64_C(1000))

struct slot {
	uint64_t hash; /* of the address; 0: the slot is free */
	struct mark mark;
	pid_t checked_by; /* a survey shares the file, but may have seen other rows */
};

enum marks_use marks_use;

static char source_id[17], secret[65];
static int table = -1;
static uint64_t slots;
static bool marks_archives, has_marks;
static int64_t settled_ms; /* no row that is older will appear */
static struct {
	int64_t after, at;
	bool has_row, has_new_rows;
} current;

/* The place of the slot with this hash, or of a free one. */
static int64_t find_slot(uint64_t hash, struct slot *found)
{
	for (uint64_t k = hash >> 1;; k++) {
		const int64_t at = (int64_t)(k % slots * sizeof *found);

		*found = (struct slot){ 0 };
		temp_read(table, found, sizeof *found, at);
		if (found->hash == 0 || found->hash == hash)
			return at;
	}
}

static uint64_t hash_of(const char *host, const char *name)
{
	struct mk_buf address = { 0 };

	mk_buf_printf(&address, "%s%s%s", name, host != NULL ? "@" : "", host != NULL ? host : "");
	const uint64_t hash = mk_hash_bytes(address.p, address.n) | 1;

	mk_buf_free(&address);
	return hash;
}

/* line: SOURCE KEY[:DIGEST] ADDRESS, or: secret TEXT - */
static void read_line(char *line, int list)
{
	const char *source = strsep(&line, " ");
	char *digest = strsep(&line, " ");
	struct slot s = { 0 };

	if (line != NULL && strcmp(source, "secret") == 0)
		snprintf(secret, sizeof secret, "%s", digest);
	if (line == NULL || marks_use == MARKS_FULL || strcmp(source, source_id) != 0)
		return;
	s.hash = hash_of(NULL, line);
	s.mark.key = strtoll(strsep(&digest, ":"), NULL, 10);
	snprintf(s.mark.digest, sizeof s.mark.digest, "%s", digest != NULL ? digest : "");
	temp_write(list, &s, sizeof s, (int64_t)(slots++ * sizeof s));
	has_marks |= s.mark.key != 0;
}

static void fill_table(int list)
{
	const uint64_t n = slots;
	struct slot s, old;

	table = temp_open();
	slots = 2 * n + 1;
	for (uint64_t k = 0; k < n; k++) {
		temp_read(list, &s, sizeof s, (int64_t)(k * sizeof s));
		temp_write(table, &s, sizeof s, find_slot(s.hash, &old));
	}
}

void marks_begin(const char *source)
{
	if (marks_use == MARKS_OFF || *source_id != '\0')
		return;
	FILE *f = fdopen(fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, 0), "r");
	const int list = temp_open();
	char *line = NULL;
	size_t cap = 0;
	ssize_t n = -1;

	snprintf(source_id, sizeof source_id, "%llx",
		(unsigned long long)mk_fnv64(MK_FNV64_INIT, mk_strz(source)));
	settled_ms = mk_wall_ms() - LATE_MS;
	while (f != NULL && (n = getline(&line, &cap, f)) > 1 && line[n - 1] == '\n') {
		line[n - 1] = '\0';
		read_line(line, list);
	}
	/* An empty line ends them. A server that knows no marks sends nothing. */
	if (n == 1) {
		fill_table(list);
		marks_archives = source != NULL;
	} else {
		marks_end();
	}
	free(line);
	close(list);
	if (f != NULL)
		fclose(f);
}

void marks_end(void)
{
	if (table >= 0)
		close(table);
	table = -1;
	*secret = '\0';
	has_marks = false;
}

bool marks_exist(void)
{
	return has_marks;
}

const char *marks_source(void)
{
	return source_id;
}

const char *marks_secret(void)
{
	return *secret != '\0' ? secret : NULL;
}

struct mark mark_of(const char *host, const char *name)
{
	struct slot s = { 0 };

	if (table >= 0 && slots > 1)
		find_slot(hash_of(host, name), &s);
	s.mark.is_valid = s.mark.is_valid && s.checked_by == getpid();
	return s.mark;
}

void mark_set_valid(const char *host, const char *name, bool is_valid)
{
	struct slot s;
	const int64_t at = find_slot(hash_of(host, name), &s);

	s.mark.is_valid = is_valid;
	s.checked_by = getpid();
	temp_write(table, &s, sizeof s, at);
}

void marks_open(const char *host, const char *name)
{
	const struct mark m = has_marks ? mark_of(host, name) : (struct mark){ 0 };

	current.after = current.at = m.is_valid ? m.key : 0;
}

/* A row from the future gives no mark either, so a clock that was ahead hides no later rows. */
void marks_note(int64_t key, int64_t wall_ms)
{
	if (!marks_archives)
		return;
	if (wall_ms < settled_ms && key > current.at)
		current.at = key;
	current.has_row = true;
	current.has_new_rows |= current.after == 0 || key > current.after;
}

bool marks_take_row(void)
{
	const bool has = current.has_row;

	current.has_row = false;
	return has;
}

bool marks_has_new_rows(void)
{
	return current.has_new_rows;
}

void marks_put(void)
{
	if (current.at == 0)
		return;
	struct mk_elem *e = mk_elem_new(out->arena, "mark", MK_PORTABLE_NS_ACCOUNT);

	mk_elem_set(e, "source", source_id);
	mk_elem_set_int(e, "after", current.after);
	mk_elem_set_int(e, "at", current.at);
	changes_add(mk_strz(mk_elem_attr(e, "at")));
	mk_portable_put(out, e);
}

void marks_close(void)
{
	memset(&current, 0, sizeof current);
}
