/* library.h - the parts of libsim.so, which is preloaded into every simulated process */
#ifndef SIM_LIBRARY_H
#define SIM_LIBRARY_H

#include <sys/stat.h>
#include <sys/time.h>
#include <time.h>

#include "world.h"

/* A trapped system call. */
struct call {
	long nr, a[6];
	ucontext_t *context;
};

/* Gives the call to the kernel. */
static inline long pass(const struct call *c)
{
	return gate(c->nr, c->a[0], c->a[1], c->a[2], c->a[3], c->a[4], c->a[5]);
}

/* Each of these returns the result of the call, or UNHANDLED if the call belongs to another part. */
#define UNHANDLED INT64_MIN
long clock_call(struct call *c);
long control_call(struct call *c);
long disk_call(struct call *c);
long host_call(struct call *c);
long net_call(struct call *c);
long process_call(struct call *c);
long stat_call(struct call *c);
long timer_call(struct call *c);
long waiting_call(struct call *c);

static inline int64_t of_timeval(const struct timeval *t) { return t->tv_sec * SECOND + t->tv_usec * US; }
static inline int64_t of_timespec(const struct timespec *t) { return t->tv_sec * SECOND + t->tv_nsec; }
static inline struct timeval as_timeval(int64_t t) { return (struct timeval){ t / SECOND, t % SECOND / US }; }
static inline struct timespec as_timespec(int64_t t) { return (struct timespec){ t / SECOND, t % SECOND }; }

/* clock.c */
void clock_start(const char *vdso);
void clock_spend(int64_t duration);
/* By how much that clock of this process is ahead of world->now. */
int64_t clock_offset(clockid_t id);

/* disk.c */
long disk_break(const char *folder, enum disk_fault fault, unsigned odds);
long disk_repair(const char *folder);

/* net.c */
long net_reset_error(int fd);

/* stat.c: sets the time of a file to the virtual time. With a NULL path, fd is the file. */
void stat_touch(int fd, const char *path);

/* timer.c */
struct timer {
	int pid;                       /* 0: unused. A child does not inherit timers.   */
	int fd;                        /* closing it ends the timer                     */
	int64_t due, interval;
	long data;
	void (*expire)(struct timer *t);
};
/* Finds the timer of a descriptor, or makes one that is not running. */
struct timer *timer_for(int fd, void (*expire)(struct timer *t));
void timers_close(unsigned first_fd, unsigned last_fd);
void timers_expire(void);
int64_t timers_next(void);

/* trace.c */
void trace_record(const struct call *c, long result);

/* trap.c */
void trap_this_thread(void);

/* wait.c */
long transfer(struct call *c, short events);
void futex_wake(uintptr_t address, bool is_shared, int count);

#endif
