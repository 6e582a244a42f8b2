/*
 * base/cpus.c - see cpus.h
 */
#include "base/cpus.h"

#include <sched.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/cgroup.h"
#include "base/ban.h"

unsigned mk_cpu_count(void)
{
	cpu_set_t set;
	long n = sched_getaffinity(0, sizeof set, &set) == 0 ? CPU_COUNT(&set)
		: sysconf(_SC_NPROCESSORS_ONLN);

	if (n <= 1)
		return 1;
	int64_t quota = mk_cgroup_cpus("/proc/self/cgroup", "/sys/fs/cgroup");

	return (unsigned)MIN(n, quota);
}
