/*
 * proc.c - what a process costs, read from /proc
 *
 * Holds no state; any thread.
 */
#include "proc.h"

#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static int64_t cpu_us(pid_t pid)
{
	struct timespec used;
	clockid_t clock;

	if (clock_getcpuclockid(pid, &clock) != 0 || clock_gettime(clock, &used) != 0)
		return -1;
	return (int64_t)used.tv_sec * 1000000 + used.tv_nsec / 1000;
}

/* The number after key, in a file of /proc/PID whose lines are "key value". */
static int64_t field(pid_t pid, const char *file, const char *key)
{
	char path[64], line[256];
	long long value = -1;
	FILE *f;

	snprintf(path, sizeof(path), "/proc/%d/%s", (int)pid, file);
	f = fopen(path, "re");
	if (!f)
		return -1;
	while (fgets(line, sizeof(line), f)) {
		if (strncmp(line, key, strlen(key)) == 0 &&
		    sscanf(line + strlen(key), "%lld", &value) == 1)
			break;
	}
	fclose(f);
	return value;
}

static int64_t pss_kib(pid_t pid)
{
	return field(pid, "smaps_rollup", "Pss:");
}

static int64_t anon_kib(pid_t pid)
{
	return field(pid, "status", "RssAnon:");
}

static int64_t pss_anon_kib(pid_t pid)
{
	return field(pid, "smaps_rollup", "Pss_Anon:");
}

static int64_t written_bytes(pid_t pid)
{
	return field(pid, "io", "write_bytes:");
}

static int64_t sum(const pid_t *pids, size_t n, int64_t (*one)(pid_t pid))
{
	int64_t total = 0, v;

	if (n == 0)
		return -1;
	for (size_t i = 0; i < n; i++) {
		v = one(pids[i]);
		if (v < 0)
			return -1;
		total += v;
	}
	return total;
}

int64_t proc_cpu_us(const pid_t *pids, size_t n)
{
	return sum(pids, n, cpu_us);
}

int64_t proc_pss_kib(const pid_t *pids, size_t n)
{
	return sum(pids, n, pss_kib);
}

int64_t proc_anon_kib(const pid_t *pids, size_t n)
{
	return sum(pids, n, anon_kib);
}

int64_t proc_pss_anon_kib(const pid_t *pids, size_t n)
{
	return sum(pids, n, pss_anon_kib);
}

int64_t proc_written_bytes(const pid_t *pids, size_t n)
{
	return sum(pids, n, written_bytes);
}
