/*
 * net/ring.c - see ring.h, and io_uring(7)
 */
#include "net/ring.h"

#include <errno.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#if __has_include(<linux/io_uring.h>)
#include <linux/io_uring.h>
#endif
#include "base/assert.h"
#include "base/metric.h"
#include "base/ban.h"

#define SEND_FLAGS (MSG_NOSIGNAL | MSG_DONTWAIT)

static void set_result(struct mk_ring_send *s, ssize_t r) { s->result = r == -EAGAIN ? 0 : r; }

/* This flag came with Linux 5.18, so older kernels refuse the ring. */
#ifdef IORING_SETUP_SUBMIT_ALL

static _Thread_local struct {
	int fd;
	char *queues;                  /* the mapping of both; NULL: no ring    */
	size_t queues_n;
	struct io_uring_sqe *requests;
	struct io_uring_cqe *results;
	unsigned *sq_tail, *cq_head, *cq_tail;
	unsigned cq_mask;
	uint32_t metric;
} ring;

#define REQUESTS_BYTES (MK_RING_SENDS * sizeof(struct io_uring_sqe))

static int setup(struct io_uring_params *p)
{
	*p = (struct io_uring_params){ .flags = IORING_SETUP_SUBMIT_ALL };
	return (int)syscall(SYS_io_uring_setup, MK_RING_SENDS, p);
}

static long enter(int fd, unsigned submit, unsigned wait_for)
{
	return syscall(SYS_io_uring_enter, fd, submit, wait_for, IORING_ENTER_GETEVENTS, NULL, (size_t)0);
}

/* What a filter does can't be asked, so a child process tries both calls. */
bool mk_ring_is_safe(void)
{
	struct io_uring_params p;
	int status = -1;
	pid_t child;

	if (prctl(PR_GET_SECCOMP) == 0)
		return true;
	if ((child = fork()) == 0) {
		prctl(PR_SET_DUMPABLE, 0);
		signal(SIGSYS, SIG_DFL);
		_exit(enter(setup(&p), 0, 0) < 0);
	}
	while (child > 0 && waitpid(child, &status, 0) < 0 && errno == EINTR)
		;
	return status == 0;
}

static void *map(size_t n, off_t what)
{
	void *p = mmap(NULL, n, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE, ring.fd, what);

	return p != MAP_FAILED ? p : NULL;
}

static void *in_queues(uint32_t offset) { return ring.queues + offset; }

static void release(void)
{
	if (ring.queues != NULL)
		munmap(ring.queues, ring.queues_n);
	if (ring.requests != NULL)
		munmap(ring.requests, REQUESTS_BYTES);
	close(ring.fd);
	memset(&ring, 0, sizeof ring);
}

void mk_ring_open(void)
{
	struct io_uring_params p;
	size_t sq_end, cq_end;
	unsigned *order;

	if ((ring.fd = setup(&p)) < 0)
		return;
	sq_end = p.sq_off.array + p.sq_entries * sizeof *order;
	cq_end = p.cq_off.cqes + p.cq_entries * sizeof *ring.results;
	ring.queues_n = sq_end > cq_end ? sq_end : cq_end;
	ring.queues = map(ring.queues_n, IORING_OFF_SQ_RING);
	ring.requests = map(REQUESTS_BYTES, IORING_OFF_SQES);
	if (ring.queues == NULL || ring.requests == NULL || enter(ring.fd, 0, 0) < 0) {
		release();
		return;
	}
	ring.sq_tail = in_queues(p.sq_off.tail);
	ring.cq_head = in_queues(p.cq_off.head);
	ring.cq_tail = in_queues(p.cq_off.tail);
	ring.results = in_queues(p.cq_off.cqes);
	ring.cq_mask = p.cq_entries - 1;
	order = in_queues(p.sq_off.array);
	for (unsigned i = 0; i < MK_RING_SENDS; i++)
		order[i] = i;
	ring.metric = mk_metric_id("meerkat_io_uring_sends_total",
		"Writes to sockets that shared a system call with others.", MK_COUNTER, NULL);
}

void mk_ring_close(void)
{
	if (mk_ring_is_open())
		release();
}

bool mk_ring_is_open(void) { return ring.queues != NULL; }

static void take_results(struct mk_ring_send *sends, unsigned n)
{
	unsigned head = *ring.cq_head;

	while (__atomic_load_n(ring.cq_tail, __ATOMIC_ACQUIRE) - head < n)
		enter(ring.fd, 0, n);
	for (; n > 0; n--) {
		const struct io_uring_cqe *c = &ring.results[head++ & ring.cq_mask];

		set_result(&sends[c->user_data], c->res);
	}
	__atomic_store_n(ring.cq_head, head, __ATOMIC_RELEASE);
}

/* How many of the sends, from the first on, have their result. */
static unsigned submit(struct mk_ring_send *sends, unsigned n)
{
	unsigned tail = *ring.sq_tail, taken;
	long r;

	for (unsigned i = 0; i < n; i++)
		ring.requests[(tail + i) % MK_RING_SENDS] = (struct io_uring_sqe){
			.opcode = IORING_OP_SEND, .fd = sends[i].fd, .addr = (uintptr_t)sends[i].p,
			.len = (uint32_t)sends[i].n, .msg_flags = SEND_FLAGS, .user_data = i };
	__atomic_store_n(ring.sq_tail, tail + n, __ATOMIC_RELEASE);
	r = enter(ring.fd, n, 0);
	taken = r > 0 ? (unsigned)r : 0;
	/* A kernel that is short of memory leaves some. It reads the queue only within that call. */
	__atomic_store_n(ring.sq_tail, tail + taken, __ATOMIC_RELEASE);
	take_results(sends, taken);
	mk_metric_bump(ring.metric, taken);
	return taken;
}

#else

bool mk_ring_is_safe(void) { return false; }
void mk_ring_open(void) {}
void mk_ring_close(void) {}
bool mk_ring_is_open(void) { return false; }

static unsigned submit(struct mk_ring_send *sends, unsigned n)
{
	(void)sends, (void)n;
	return 0;
}

#endif

void mk_ring_send(struct mk_ring_send *sends, unsigned n)
{
	mk_assert(n <= MK_RING_SENDS);
	for (unsigned i = n > 1 && mk_ring_is_open() ? submit(sends, n) : 0; i < n; i++) {
		ssize_t r = send(sends[i].fd, sends[i].p, sends[i].n, SEND_FLAGS);

		set_result(&sends[i], r < 0 ? -errno : r);
	}
}
