/*
 * base/cpus.h - how many CPUs this process can use. Any thread.
 */
#ifndef MK_BASE_CPUS_H
#define MK_BASE_CPUS_H

/* The lower of the CPU affinity and the quota; at least 1. */
unsigned mk_cpu_count(void);

#endif
