/*
 * convert/hsqldb_fuzz.c - any text as a line of HyperSQL's files
 *
 * The functions here stand in for sqlite.c and for fail, which would end the program. Names from the line
 * must stay within their brackets, and values must be parameters.
 */
#include "sqlite.h"

#include <setjmp.h>

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

static jmp_buf failed;
static char *line;

void fail(const char *, ...)
{
	longjmp(failed, 1);
}

/* No value is longer than its source. */
static void check_values(char *const *values, unsigned n)
{
	for (unsigned k = 0; k < n; k++)
		mk_assert(strlen(values[k]) < strlen(line));
}

void sqlite_run(const char *statement, char *const *values, unsigned n)
{
	unsigned parameters = 0;
	int depth = 0;

	for (const char *c = statement; *c != '\0'; c++) {
		depth += (*c == '[') - (*c == ']');
		parameters += *c == '?';
		mk_assert((depth == 0 || depth == 1) && strchr(";'\"", *c) == NULL);
	}
	mk_assert(depth == 0 && parameters == n);
	check_values(values, n);
}

void sqlite_insert(const char *table, char *const *values, unsigned n)
{
	mk_assert(n != 0 && strpbrk(table, "[];'\"") == NULL);
	check_values(values, n);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static struct mk_arena *a;

	a = mk_arena_new();
	line = mk_strndup(n != 0 ? (const char *)p : "", n);
	if (setjmp(failed) == 0)
		hsqldb_read_line(a, "fuzz.log", 1, line, true);
	mk_free(line);
	mk_arena_free(&a);
	return 0;
}
