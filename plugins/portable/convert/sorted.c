/*
 * convert/sorted.c - fills the tables from a source that delivers rows in any order
 *
 * Each table is a sort(1) process. It orders the rows by domain and user, in temporary files if they are
 * many, and drops repeated ones.
 */
#include "convert.h"

#include <errno.h>
#include <stdlib.h>

#include "progress.h"
#include "base/ban.h"

static FILE *sorting[TABLES];

static void put(FILE *f, const char *text)
{
	for (; *text != '\0'; text++) {
		if (*text == '\t' || *text == '\n' || *text == '\\')
			putc('\\', f);
		putc(*text == '\t' ? 't' : *text == '\n' ? 'n' : *text, f);
	}
}

void sorted_put(const struct rows *table, struct owner o, const char *order, const char *const *column)
{
	FILE *f = sorting[table - &tables.users];

	progress_expect(PROGRESS_ACCOUNT, table == &tables.users);
	progress_expect(PROGRESS_MESSAGE, table == &tables.archive || table == &tables.said);
	put(f, o.host);
	putc('\t', f);
	put(f, o.name);
	putc('\t', f);
	put(f, order);
	for (; *column != NULL; column++) {
		putc('\t', f);
		put(f, *column);
	}
	if (putc('\n', f) == EOF)
		fail("the tables can't be sorted: %s", strerror(errno));
}

const char *sorted_number(struct mk_arena *a, int64_t n)
{
	return mk_arena_printf(a, "%020lld", (long long)n);
}

void sorted_begin(void)
{
	static const char *const argv[] = { "sort", "-u", NULL };
	struct rows *all = &tables.users;

	tables_begin();
	setenv("LC_ALL", "C", 1);
	for (size_t k = 0; k < TABLES; k++) {
		all[k].has_order = true;
		rows_run(&all[k], argv, "the tables can't be sorted", &sorting[k]);
	}
}

void sorted_convert(void)
{
	struct rows *all = &tables.users;

	for (size_t k = 0; k < TABLES; k++) {
		if (ferror(sorting[k]) || fclose(sorting[k]) != 0)
			fail("the tables can't be sorted: %s", strerror(errno));
		rows_next(&all[k]);
	}
	tables_convert();
}

struct owner owner_of_jid(struct mk_arena *a, struct mk_str jid)
{
	char *bare = mk_arena_strndup(a, jid.n != 0 ? jid.p : "", jid.n), *at;

	bare[strcspn(bare, "/")] = '\0';
	at = strchr(bare, '@');
	if (at == NULL)
		return (struct owner){ .name = "", .host = bare };
	*at = '\0';
	return (struct owner){ .name = bare, .host = at + 1 };
}

struct owner owner_of_term(struct mk_arena *a, const struct term *t)
{
	return (struct owner){ .name = term_text(a, term_at(t, 0)), .host = term_text(a, term_at(t, 1)) };
}
