/*
 * net/ring.c - see ring.h, and io_uring(7)
 */
#include "net/ring.h"

#include <errno.h>
#include <liburing.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include "base/assert.h"
#include "base/metric.h"
#include "base/ban.h"

#define SEND_FLAGS (MSG_NOSIGNAL | MSG_DONTWAIT)

static void set_result(struct mk_ring_send *s, ssize_t r) { s->result = r == -EAGAIN ? 0 : r; }

static _Thread_local struct io_uring ring;
static _Thread_local bool is_open;
static _Thread_local uint32_t metric;

/* Makes both system calls that a ring needs. The flag came with Linux 5.18, so older kernels refuse. */
static bool set_up(struct io_uring *r)
{
	if (io_uring_queue_init(MK_RING_SENDS, r, IORING_SETUP_SUBMIT_ALL) < 0)
		return false;
	if (io_uring_get_events(r) >= 0)
		return true;
	io_uring_queue_exit(r);
	return false;
}

/* What a filter does can't be asked, so a child process tries both calls. */
bool mk_ring_is_safe(void)
{
	struct io_uring trial;
	int status = -1;
	pid_t child;

	if (prctl(PR_GET_SECCOMP) == 0)
		return true;
	if ((child = fork()) == 0) {
		prctl(PR_SET_DUMPABLE, 0);
		signal(SIGSYS, SIG_DFL);
		_exit(!set_up(&trial));
	}
	while (child > 0 && waitpid(child, &status, 0) < 0 && errno == EINTR)
		;
	return status == 0;
}

void mk_ring_open(void)
{
	is_open = set_up(&ring);
	if (is_open)
		metric = mk_metric_id("meerkat_io_uring_sends_total",
			"Writes to sockets that shared a system call with others.", MK_COUNTER, NULL);
}

void mk_ring_close(void)
{
	if (is_open)
		io_uring_queue_exit(&ring);
	is_open = false;
}

bool mk_ring_is_open(void) { return is_open; }

/* How many of the sends, from the first on, have their result. */
static unsigned submit(struct mk_ring_send *sends, unsigned n)
{
	struct io_uring_cqe *done;

	for (unsigned i = 0; i < n; i++) {
		struct io_uring_sqe *request = io_uring_get_sqe(&ring);

		io_uring_prep_send(request, sends[i].fd, sends[i].p, sends[i].n, SEND_FLAGS);
		io_uring_sqe_set_data(request, &sends[i]);
	}
	int r = io_uring_submit(&ring);
	unsigned taken = r > 0 ? (unsigned)r : 0;

	for (unsigned i = 0; i < taken; i++) {
		while (io_uring_wait_cqe(&ring, &done) < 0)
			;
		set_result(io_uring_cqe_get_data(done), done->res);
		io_uring_cqe_seen(&ring, done);
	}
	mk_metric_bump(metric, taken);
	/* A kernel that is short of memory leaves some in the queue, and the next call must not send them. */
	if (taken < n) {
		mk_ring_close();
		mk_ring_open();
	}
	return taken;
}

void mk_ring_send(struct mk_ring_send *sends, unsigned n)
{
	mk_assert(n <= MK_RING_SENDS);
	for (unsigned i = n > 1 && mk_ring_is_open() ? submit(sends, n) : 0; i < n; i++) {
		ssize_t r = send(sends[i].fd, sends[i].p, sends[i].n, SEND_FLAGS);

		set_result(&sends[i], r < 0 ? -errno : r);
	}
}
