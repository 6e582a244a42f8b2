/*
 * base/time.c - clocks, and date and time as XMPP writes them (XEP-0082)
 *
 * Any thread; no state.
 */
#include <time.h>
#include <meerkat/compatibility.h>
#include <meerkat/types.h>
#include "base/clock.h"
#include "base/ban.h"

#define DAY_MS INT64_C(86400000)

static int64_t clock_ns(clockid_t id)
{
	struct timespec ts;

	clock_gettime(id, &ts);
	return (int64_t)ts.tv_sec * 1000000000 + ts.tv_nsec;
}

int64_t mk_clock_ns(void) { return clock_ns(CLOCK_MONOTONIC); }
int64_t mk_clock_cpu_ns(void) { return clock_ns(CLOCK_THREAD_CPUTIME_ID); }
int64_t mk_clock_wall_ns(void) { return clock_ns(CLOCK_REALTIME); }

mk_usec mk_now_usec(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_MONOTONIC, &ts);
	return (mk_usec)ts.tv_sec * 1000000 + ts.tv_nsec / 1000;
}

int64_t mk_wall_usec(void) { return mk_clock_wall_ns() / 1000; }

int64_t mk_wall_ms(void)
{
	struct timespec ts;

	clock_gettime(CLOCK_REALTIME, &ts);
	return (int64_t)ts.tv_sec * 1000 + ts.tv_nsec / 1000000;
}

/* Not gmtime_r, which takes a lock that all threads share: a page of an archive has 50 stamps, and the
 * handler of a crash writes one. Years begin in March here, so that the leap day is the last one. */
static void date_from_days(int64_t days, int *year, int *month, int *day)
{
	int64_t z = days + 719468;
	int64_t era = (z >= 0 ? z : z - 146096) / 146097;
	int64_t of_era = z - era * 146097;
	int64_t y = (of_era - of_era / 1460 + of_era / 36524 - of_era / 146096) / 365;
	int64_t of_year = of_era - (365 * y + y / 4 - y / 100);
	int64_t m = (5 * of_year + 2) / 153;

	*day = (int)(of_year - (153 * m + 2) / 5 + 1);
	*month = (int)(m < 10 ? m + 3 : m - 9);
	*year = (int)(y + era * 400 + (*month <= 2));
}

/* v in count digits, and what follows them. What is stored has its time: without printf. */
static char *put(char *out, int v, int count, char behind)
{
	for (int k = count - 1; k >= 0; k--, v /= 10)
		out[k] = (char)('0' + v % 10);
	out[count] = behind;
	return out + count + 1;
}

void mk_time_format(char out[32], int64_t wall_ms)
{
	const int64_t min = -719528 * DAY_MS, max = 2932897 * DAY_MS - 1;      /* the years 0 to 9999 */
	int year, month, day, ms;
	int64_t days;

	/* Four digits are all that the format has. */
	wall_ms = wall_ms < min ? min : wall_ms > max ? max : wall_ms;
	days = wall_ms / DAY_MS;
	ms = (int)(wall_ms % DAY_MS);
	if (ms < 0) {
		days--;
		ms += (int)DAY_MS;
	}
	date_from_days(days, &year, &month, &day);
	out = put(out, year, 4, '-');
	out = put(out, month, 2, '-');
	out = put(out, day, 2, 'T');
	out = put(out, ms / 3600000, 2, ':');
	out = put(out, ms / 60000 % 60, 2, ':');
	out = put(out, ms / 1000 % 60, 2, '.');
	out = put(out, ms % 1000, 3, 'Z');
	*out = '\0';
}

/* count digits at *p; -1 if there are fewer before end. */
static int digits(const char **p, const char *end, int count)
{
	int v = 0;

	if (end - *p < count)
		return -1;
	for (; count > 0; count--, (*p)++) {
		if (**p < '0' || **p > '9')
			return -1;
		v = v * 10 + (**p - '0');
	}
	return v;
}

static bool literal(const char **p, const char *end, char c)
{
	if (*p == end || **p != c)
		return false;
	(*p)++;
	return true;
}

int mk_time_parse(struct mk_str s, int64_t *wall_ms_out)
{
	const char *p, *end;
	int year, month, day, hour, min, sec, ms = 0, scale = 100, offset = 0, sign, h, m;

	if (s.n == 0)
		return -MK_EINVAL;
	p = s.p;
	end = p + s.n;
	year = digits(&p, end, 4);
	if (year < 0 || !literal(&p, end, '-'))
		return -MK_EINVAL;
	month = digits(&p, end, 2);
	if (month < 1 || month > 12 || !literal(&p, end, '-'))
		return -MK_EINVAL;
	day = digits(&p, end, 2);
	/* timegm moves a day that the month lacks into another. Noon is far from any leap second. */
	struct tm date = { .tm_year = year - 1900, .tm_mon = month - 1, .tm_mday = day, .tm_hour = 12 };
	const int64_t noon = timegm(&date), days = noon / 86400 - (noon < 0);

	if (noon == -1 || date.tm_mday != day || !literal(&p, end, 'T'))
		return -MK_EINVAL;
	hour = digits(&p, end, 2);
	if (hour < 0 || hour > 23 || !literal(&p, end, ':'))
		return -MK_EINVAL;
	min = digits(&p, end, 2);
	if (min < 0 || min > 59 || !literal(&p, end, ':'))
		return -MK_EINVAL;
	sec = digits(&p, end, 2);
	if (sec < 0 || sec > 60)               /* 60: a leap second             */
		return -MK_EINVAL;
	if (literal(&p, end, '.')) {
		if (p == end || *p < '0' || *p > '9')
			return -MK_EINVAL;
		for (; p != end && *p >= '0' && *p <= '9'; p++, scale /= 10)
			ms += (*p - '0') * scale;
	}
	if (!literal(&p, end, 'Z')) {
		sign = literal(&p, end, '-') ? -1 : literal(&p, end, '+') ? 1 : 0;
		h = digits(&p, end, 2);
		if (sign == 0 || h < 0 || h > 14 || !literal(&p, end, ':'))
			return -MK_EINVAL;
		m = digits(&p, end, 2);
		if (m < 0 || m > 59)
			return -MK_EINVAL;
		offset = sign * (h * 60 + m);
	}
	if (p != end)
		return -MK_EINVAL;
	*wall_ms_out = days * DAY_MS +
		((int64_t)hour * 3600 + ((int64_t)min - offset) * 60 + sec) * 1000 + ms;
	return 0;
}
