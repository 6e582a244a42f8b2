/*
 * timer.c - the timers of a process in virtual time: alarm, setitimer and timerfd
 *
 * A timer expires when a thread of its process makes a system call or wakes up, and no thread sleeps
 * beyond the next timer. A timerfd is an eventfd, to which the expirations are added.
 */
#include <poll.h>
#include <signal.h>
#include <sys/timerfd.h>

#include "library.h"

enum { MAX_TIMERS = 256, ALARM = -1 };

static struct timer timers[MAX_TIMERS];
static int count;

static bool is_used(const struct timer *t) { return t->pid == ME->pid; }

static struct timer *find(int fd)
{
	for (int i = 0; i < count; i++)
		if (is_used(&timers[i]) && timers[i].fd == fd)
			return &timers[i];
	return NULL;
}

struct timer *timer_for(int fd, void (*expire)(struct timer *t))
{
	struct timer *t = find(fd);

	if (t != NULL)
		return t;
	for (t = timers; t < timers + count && t->pid != 0; t++)
		;
	if (t == timers + count && count++ == MAX_TIMERS)
		give_up("a process has too many timers");
	*t = (struct timer){ .pid = ME->pid, .fd = fd, .due = NEVER, .expire = expire };
	return t;
}

void timers_close(unsigned first_fd, unsigned last_fd)
{
	for (struct timer *t = timers; t < timers + count; t++)
		if (is_used(t) && t->fd != ALARM && (unsigned)t->fd >= first_fd && (unsigned)t->fd <= last_fd)
			t->pid = 0;
}

void timers_expire(void)
{
	for (struct timer *t = timers; t < timers + count; t++)
		if (is_used(t) && t->due <= world->now)
			t->expire(t);
}

int64_t timers_next(void)
{
	int64_t next = NEVER;

	for (struct timer *t = timers; t < timers + count; t++)
		if (is_used(t))
			next = earlier(next, t->due);
	return next;
}

static int64_t time_left(const struct timer *t) { return t->due == NEVER ? 0 : t->due - world->now; }

/* Returns how often the timer has expired. */
static int64_t restart(struct timer *t)
{
	int64_t times = t->interval != 0 ? 1 + (world->now - t->due) / t->interval : 1;

	t->due = t->interval != 0 ? t->due + times * t->interval : NEVER;
	return times;
}

static void raise_alarm(struct timer *t)
{
	restart(t);
	SYS(kill, ME->pid, SIGALRM);
	EACH_THREAD(thread) {
		if (thread->pid == ME->pid)
			thread_wake(thread);
	}
}

static long set_alarm(const struct itimerval *wanted, struct itimerval *old_out)
{
	struct timer *t = timer_for(ALARM, raise_alarm);

	if (old_out != NULL)
		*old_out = (struct itimerval){ as_timeval(t->interval), as_timeval(time_left(t)) };
	if (wanted != NULL) {
		int64_t value = of_timeval(&wanted->it_value);

		t->due = value != 0 ? world->now + value : NEVER;
		t->interval = of_timeval(&wanted->it_interval);
	}
	return 0;
}

static void add_expirations(struct timer *t)
{
	int64_t times = restart(t);

	SYS(write, t->fd, &times, sizeof times);
}

static long set_timerfd(int fd, int flags, const struct itimerspec *wanted, struct itimerspec *old_out)
{
	struct timer *t = find(fd);
	struct pollfd p = { fd, POLLIN, 0 };
	int64_t value, unread;

	if (t == NULL)
		return -EINVAL;
	if (old_out != NULL)
		*old_out = (struct itimerspec){ as_timespec(t->interval), as_timespec(time_left(t)) };
	if (wanted == NULL)
		return 0;
	if (SYS(poll, &p, 1, 0) > 0)
		SYS(read, fd, &unread, sizeof unread);
	value = of_timespec(&wanted->it_value);
	t->due = flags & TFD_TIMER_ABSTIME ? value - clock_offset(t->data) : world->now + value;
	if (value == 0)
		t->due = NEVER;
	t->interval = of_timespec(&wanted->it_interval);
	return 0;
}

long timer_call(struct call *c)
{
	long *a = c->a, fd;
	struct itimerval old;

	switch (c->nr) {
	case SYS_alarm:
		set_alarm(&(struct itimerval){ .it_value.tv_sec = (unsigned)a[0] }, &old);
		return old.it_value.tv_sec + (old.it_value.tv_usec != 0);
	case SYS_setitimer:
		return set_alarm((struct itimerval *)a[1], (struct itimerval *)a[2]);
	case SYS_getitimer:
		return set_alarm(NULL, (struct itimerval *)a[1]);
	case SYS_timerfd_create:
		if ((fd = SYS(eventfd2, 0, a[1])) >= 0)
			timer_for(fd, add_expirations)->data = a[0];
		return fd;
	case SYS_timerfd_settime:
		return set_timerfd(a[0], a[1], (struct itimerspec *)a[2], (struct itimerspec *)a[3]);
	case SYS_timerfd_gettime:
		return set_timerfd(a[0], 0, NULL, (struct itimerspec *)a[1]);
	}
	return UNHANDLED;
}
