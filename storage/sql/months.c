/*
 * sql/months.c - the months that TIME tables are cut into
 */
#include "months.h"

#include <time.h>

#include <meerkat/plugin.h>

int month_at(int64_t wall_ms)
{
	const int64_t first_ms = mk_uid_wall_ms(0);    /* a clock may start in 1970 */
	time_t s = (time_t)((wall_ms > first_ms ? wall_ms : first_ms) / 1000);
	struct tm tm;

	gmtime_r(&s, &tm);
	return (tm.tm_year + 1900) * 12 + tm.tm_mon;
}

int month_of(int64_t id)
{
	return month_at(mk_uid_wall_ms(id < 0 ? 0 : id));
}

int64_t month_first(int month)
{
	struct tm tm = { .tm_year = month / 12 - 1900, .tm_mon = month % 12, .tm_mday = 1 };

	return mk_uid_at((int64_t)timegm(&tm) * 1000);
}
