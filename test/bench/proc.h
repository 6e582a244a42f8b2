/*
 * proc.h - what a process costs, read from /proc
 */
#ifndef BENCH_PROC_H
#define BENCH_PROC_H

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

/*
 * CPU time (user and system, all threads, ended ones too) of the processes,
 * in microseconds; -1 when one can't be read.
 */
int64_t proc_cpu_us(const pid_t *pids, size_t n);

/*
 * Proportional set size of the processes in KiB; -1 when one can't be read
 * (it belongs to another user, or has ended).
 */
int64_t proc_pss_kib(const pid_t *pids, size_t n);

/*
 * Resident anonymous memory of the processes in KiB; -1 when one can't be read.
 * Cheap enough for each second: the kernel walks no page table for it.
 */
int64_t proc_anon_kib(const pid_t *pids, size_t n);

/* Like proc_pss_kib, without pages of files. */
int64_t proc_pss_anon_kib(const pid_t *pids, size_t n);

/* Bytes that the processes have caused to be written to disks; -1 when one can't be read. */
int64_t proc_written_bytes(const pid_t *pids, size_t n);

#endif
