/*
 * convert/progress.c - the estimate that `meerkatctl import` adds to its reports of progress
 */
#include "progress.h"

#include <stdlib.h>
#include <unistd.h>

#include "convert.h"
#include "base/ban.h"

#define PERIOD_USEC 200000

/* Roughly what each costs the server. */
static const uint64_t weight[PROGRESS_UNITS] = { [PROGRESS_ACCOUNT] = 10, [PROGRESS_MESSAGE] = 1 };

static int file = -1;
static bool is_expected[PROGRESS_UNITS];
static uint64_t total, done;
static mk_usec began, written;

void progress_to(const char *descriptor)
{
	file = (int)strtol(descriptor, NULL, 10);
}

bool progress_is_wanted(void)
{
	return file >= 0;
}

void progress_expect(enum progress_unit unit, uint64_t n)
{
	is_expected[unit] |= n != 0;
	total += n * weight[unit];
}

static void write_estimate(mk_usec elapsed)
{
	const long long seconds = 1 +
		(long long)((double)elapsed / 1e6 * (double)(total - done) / (double)done);
	char text[80];
	const int percent = (int)(done * 100 / total);
	const int n = seconds < 120
		? snprintf(text, sizeof text, "%d%%, about %lld s left", percent, seconds)
		: snprintf(text, sizeof text, "%d%%, about %lld min left", percent, seconds / 60);

	if (pwrite(file, text, (size_t)n + 1, 0) < 0)
		file = -1;
}

void progress_done(enum progress_unit unit, uint64_t n)
{
	if (file < 0 || !is_expected[unit] || n == 0)
		return;
	const mk_usec now = mk_now_usec();

	/* The time in which the source was sorted says nothing about the rest. */
	if (done == 0)
		began = written = now;
	/* A source that is in use grows meanwhile. */
	done = done + n * weight[unit] < total ? done + n * weight[unit] : total - (total > 1);
	if (now - written >= PERIOD_USEC) {
		written = now;
		write_estimate(now - began);
	}
}
