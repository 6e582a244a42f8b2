/*
 * base/cgroup.h - the lowest limits of a process's control group and its ancestors, in cgroup v1 and v2
 *
 * membership is a file like /proc/self/cgroup, and mount a folder like /sys/fs/cgroup. The result is
 * INT64_MAX, or nearly that, if no group has a limit. Any thread that may read files.
 */
#ifndef MK_BASE_CGROUP_H
#define MK_BASE_CGROUP_H

#include <stdint.h>

/* CPUs, rounded up. */
int64_t mk_cgroup_cpus(const char *membership, const char *mount);
/* Bytes at which the kernel throttles or kills the process. */
int64_t mk_cgroup_memory(const char *membership, const char *mount);

#endif
