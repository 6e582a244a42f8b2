/*
 * base/cgroup.c - see cgroup.h
 */
#include "base/cgroup.h"

#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/ban.h"

/* The limit of one group; 0 or less if it has none. */
typedef int64_t limit_fn(const char *folder, bool is_v2);

/* The number in this column of a file. 0 if there is none, as with "max". */
static long long read_number(const char *folder, const char *name, int column)
{
	char path[PATH_MAX], line[64], *rest = line;
	long long n = 0;
	FILE *f;

	if (snprintf(path, sizeof path, "%s/%s", folder, name) >= PATH_MAX || (f = fopen(path, "re")) == NULL)
		return 0;
	if (fgets(line, sizeof line, f) != NULL)
		for (int k = 0; k <= column; k++)
			n = strtoll(rest, &rest, 10);
	fclose(f);
	return n;
}

static int64_t lower(int64_t lowest, int64_t limit) { return limit > 0 ? MIN(lowest, limit) : lowest; }

static int64_t cpus_of(const char *folder, bool is_v2)
{
	long long quota = read_number(folder, is_v2 ? "cpu.max" : "cpu.cfs_quota_us", 0);
	long long period = read_number(folder, is_v2 ? "cpu.max" : "cpu.cfs_period_us", is_v2);

	return quota > 0 && period > 0 ? (quota - 1) / period + 1 : 0;
}

static int64_t memory_of(const char *folder, bool is_v2)
{
	const char *name = is_v2 ? "memory.max" : "memory.limit_in_bytes";
	int64_t max = lower(INT64_MAX, read_number(folder, name, 0));

	return is_v2 ? lower(max, read_number(folder, "memory.high", 0)) : max;
}

/* In a container the group's folder may be missing, because the group is mounted as the root. */
static int64_t lowest_of_group(const char *mount, const char *controller, const char *group, limit_fn *fn)
{
	char folder[PATH_MAX], *slash;
	int64_t lowest = INT64_MAX;
	bool is_v2 = *controller == '\0';

	if (snprintf(folder, sizeof folder, "%s%s%s%s/", mount, is_v2 ? "" : "/", controller, group) >=
	    PATH_MAX)
		return lowest;
	while ((slash = strrchr(folder + strlen(mount), '/')) != NULL) {
		*slash = '\0';
		lowest = lower(lowest, fn(folder, is_v2));
	}
	return lowest;
}

static int64_t lowest_limit(const char *membership, const char *mount, const char *controller, limit_fn *fn)
{
	FILE *f = fopen(membership, "re");
	int64_t lowest = INT64_MAX;
	char line[PATH_MAX];

	if (f == NULL)
		return lowest;
	/* Each line is ID:CONTROLLERS:GROUP. That of v2 names no controllers. */
	while (fgets(line, sizeof line, f) != NULL) {
		char *rest = line;

		strsep(&rest, ":");
		char *controllers = strsep(&rest, ":");
		const char *group = strsep(&rest, "\n"), *name;

		while (group != NULL && (name = strsep(&controllers, ",")) != NULL)
			if (*name == '\0' || strcmp(name, controller) == 0)
				lowest = lower(lowest, lowest_of_group(mount, name, group, fn));
	}
	fclose(f);
	return lowest;
}

int64_t mk_cgroup_cpus(const char *membership, const char *mount)
{
	return lowest_limit(membership, mount, "cpu", cpus_of);
}

int64_t mk_cgroup_memory(const char *membership, const char *mount)
{
	return lowest_limit(membership, mount, "memory", memory_of);
}
