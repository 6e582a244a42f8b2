/*
 * convert/dump_fuzz.c - any terms as a dump of Mnesia
 *
 * A malformed term would end the program, so term_fuzz.c has those. The linker hands the rows to the
 * functions here, which start no sort(1).
 */
#include "convert.h"

#include <sys/mman.h>
#include <unistd.h>

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);
void __wrap_sorted_begin(void);
void __wrap_sorted_put(const struct rows *table, struct owner o, const char *order,
	const char *const *column);
void __wrap_sorted_convert(void);
void __wrap_out_source(const char *source, const char *lacks);

void __wrap_sorted_begin(void)
{
}

void __wrap_sorted_convert(void)
{
}

void __wrap_out_source(const char *source, const char *)
{
	mk_assert(source != NULL);
}

void __wrap_sorted_put(const struct rows *table, struct owner o, const char *order, const char *const *column)
{
	struct mk_buf line = { 0 };
	unsigned n = 0;

	mk_assert((size_t)(table - &tables.users) < TABLES);
	mk_buf_printf(&line, "%s%s%s", o.host, o.name, order);
	for (; column[n] != NULL; n++)
		mk_buf_addz(&line, column[n]);
	mk_assert(n != 0 && n + 3 <= COLUMNS);
	mk_buf_free(&line);
}

static bool is_well_formed(const char *p, const char *end)
{
	struct mk_arena *a = mk_arena_new();
	struct term *t;
	int r;

	while ((r = term_next(a, &p, end, &t)) > 0)
		continue;
	mk_arena_free(&a);
	return r == 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	char path[32];

	if (n == 0 || !is_well_formed((const char *)p, (const char *)p + n))
		return 0;
	const int fd = memfd_create("dump", MFD_CLOEXEC);

	mk_assert(fd >= 0 && write(fd, p, n) == (ssize_t)n);
	snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
	convert_dump(path);
	close(fd);
	return 0;
}
