/*
 * base/memory.c - see memory.h
 *
 * The pressure comes from a measurement: the process's anonymous pages, plus the charges for sockets. So it
 * includes libraries, the allocator's waste, and plugins that charge nothing. If the limit comes from a
 * cgroup, its socket buffers and its other processes count, too, as they were at the last reading.
 *
 * Charges decide who has to give way. Queues and output together get an eighth of the limit, and half as much
 * for each step of pressure. Nothing waits for the pressure to end, because idle sessions may keep it up.
 */
#include "base/memory.h"

#include <fcntl.h>
#include <malloc.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/cgroup.h"
#include "base/metric.h"
#include "base/ban.h"

#define SHORT_PERCENT    70
#define CRITICAL_PERCENT 85
#define FULL_PERCENT     92            /* the rest is for code, dirty pages and bursts */
#define RESERVE_BYTES    (8 << 20)     /* and is at least this, for a mass logout */
#define BATCH_BYTES      (256 << 10)
#define BURST_BYTES      (1 << 20)     /* the stanzas of a login or a join fit  */
#define LEAST_BYTES      (64 << 10)
#define LARGE_ITEM_BYTES (16 << 10)
#define MAPPED_MIN       (256 << 10)
#define MAPPED_MAX       (4 << 20)     /* with more memory, glibc's own thresholds will do */
#define FEW_ARENAS_BYTES (128 << 20)
#define LARGE_HEAP_BYTES (1 << 30)
#define NO_HEAP_BYTES    (4 << 20)     /* stacks, and the data of libraries     */
/* The next measurement is due when the headroom could be used up at this rate. */
#define BYTES_PER_USEC   500
#define POLL_MIN_USEC    20000
#define POLL_MAX_USEC    1000000

void (*mk_memory_measured)(void);

/* Workers write this after a batch of charges, and after a measurement. */
static struct {
	_Alignas(64) _Atomic int64_t limit;
	_Atomic int64_t backlog_total, used, unsent, charged[MK_MEMORY_USES];
} node = { .limit = INT64_MAX, .backlog_total = INT64_MAX };

/* Stanzas read only this cache line. It is written only when a threshold is crossed. */
static struct {
	_Alignas(64) _Atomic(enum mk_memory_pressure) pressure;
	_Atomic size_t small_allowance, large_allowance;
} state = { .small_allowance = INT32_MAX, .large_allowance = INT32_MAX };

static struct {
	const char *membership, *mount;
	pthread_mutex_t lock;          /* for changes of the limit and of these fields */
	bool is_followed;              /* limits.memory is 0                    */
	_Atomic bool sets_limit;
	_Atomic int64_t other_processes;
	int64_t other_buffers;         /* beyond node.unsent                    */
} cgroup = { .membership = "/proc/self/cgroup", .mount = "/sys/fs/cgroup",
	.lock = PTHREAD_MUTEX_INITIALIZER };

static _Atomic mk_usec next_poll;
static _Thread_local int64_t unpublished[MK_MEMORY_USES], batch_bytes;
static uint32_t metrics[MK_MEMORY_USES];
static int statm_fd = -1;              /* stays open, as descriptors may run out */

const char *mk_memory_use_name(unsigned use)
{
	static const char *const names[MK_MEMORY_USES] = { [MK_MEMORY_QUEUES] = "queues",
		[MK_MEMORY_OUTPUT] = "output", [MK_MEMORY_CACHES] = "caches", [MK_MEMORY_LOGINS] = "logins",
		[MK_MEMORY_SOCKETS] = "sockets", [MK_MEMORY_JOBS] = "jobs" };

	return names[use];
}

/* ---- the limit ---------------------------------------------------------------------- */

static void write_metrics(struct mk_metrics *out)
{
	mk_metrics_family(out, "meerkat_memory_limit_bytes", "The value of limits.memory that is in force.",
		MK_GAUGE);
	mk_metrics_sample(out, "", node.limit);
	mk_metrics_family(out, "meerkat_memory_used_bytes", "Memory that counts against limits.memory.",
		MK_GAUGE);
	mk_metrics_sample(out, "", mk_memory_measure());
}

static void start(void)
{
	mk_metrics_on_write(write_metrics);
	statm_fd = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
	for (unsigned use = 0; use < MK_MEMORY_USES; use++) {
		char label[32];

		snprintf(label, sizeof label, "use=\"%s\"", mk_memory_use_name(use));
		metrics[use] = mk_metric_id("meerkat_memory_charged_bytes",
			"Estimated memory of queues, output, caches, logins, sockets and jobs.", MK_GAUGE,
			label);
	}
}

static int64_t machine_bytes(void)
{
	int64_t pages = sysconf(_SC_PHYS_PAGES);

	return pages > 0 ? pages * sysconf(_SC_PAGESIZE) : INT64_MAX;
}

int64_t mk_memory_ceiling(void)
{
	int64_t machine = machine_bytes(), group = mk_cgroup_memory(cgroup.membership, cgroup.mount);

	return MIN(machine, group);
}

void mk_memory_set_cgroup_paths(const char *membership, const char *mount)
{
	cgroup.membership = membership;
	cgroup.mount = mount;
}

/* After a large block is freed, glibc lets each thread's arena keep up to 64 MB at its end, which even
 * malloc_trim does not release. Fixed thresholds prevent that, at the price of more page faults. */
static void limit_allocator(void)
{
#ifdef __GLIBC__
	int64_t bytes = MAX(node.limit / 1024, MAPPED_MIN);

	if (bytes > MAPPED_MAX)
		return;
	mallopt(M_MMAP_THRESHOLD, (int)bytes);
	mallopt(M_TRIM_THRESHOLD, (int)bytes * 2);
	/* Each arena keeps gaps that the threads of other arenas can't use. */
	if (node.limit < FEW_ARENAS_BYTES)
		mallopt(M_ARENA_MAX, 2);
#endif
}

static void set_limit(int64_t bytes, int64_t ceiling)
{
	int64_t of_machine = machine_bytes() / 10 * 9;
	int64_t limit = bytes != 0 ? bytes : MIN(of_machine, ceiling);

	cgroup.is_followed = bytes == 0;
	cgroup.sets_limit = bytes == 0 && ceiling < of_machine;
	if (atomic_exchange(&node.limit, limit) != limit)
		limit_allocator();
}

void mk_memory_set_limits(int64_t bytes, int64_t backlog_total_bytes)
{
	if (metrics[0] == 0)
		start();
	pthread_mutex_lock(&cgroup.lock);
	set_limit(bytes, mk_memory_ceiling());
	pthread_mutex_unlock(&cgroup.lock);
	if (!cgroup.sets_limit)
		mk_memory_read_cgroup();       /* to forget the last reading    */
	node.backlog_total = backlog_total_bytes;
	mk_memory_measure();
	next_poll = 0;
}

int64_t mk_memory_limit(void) { return node.limit; }

/* What the percentages refer to. It is less than the limit only below 100 MB. */
static int64_t usable_limit(void)
{
	int64_t limit = node.limit;

	if (limit / 100 * (100 - FULL_PERCENT) >= RESERVE_BYTES)
		return limit;
	return MAX((limit - RESERVE_BYTES) * 100 / FULL_PERCENT, limit / 2);
}

bool mk_memory_limit_is_from_cgroup(void) { return cgroup.sets_limit; }

/* ---- charges ------------------------------------------------------------------------ */

static int64_t waiting_bytes(void) { return node.charged[MK_MEMORY_QUEUES] + node.charged[MK_MEMORY_OUTPUT]; }

/* For queues and output together. Under pressure, caches get as much. */
static int64_t share(void) { return node.limit >> (3 + state.pressure); }

/* If two threads race here, the next batch or measurement corrects the result. */
static void update_allowances(void)
{
	int64_t waiting = waiting_bytes(), total = share();
	size_t small = BURST_BYTES, large = BURST_BYTES;

	if (waiting >= total) {
		large = LEAST_BYTES;
		/* Small stanzas are held back last, because ordinary clients get them in bursts. */
		if (state.pressure >= MK_MEMORY_CRITICAL && waiting >= 4 * total)
			small = LEAST_BYTES;
	} else if (waiting < node.backlog_total) {
		small = large = (size_t)MAX(BURST_BYTES, MIN(total / 2, INT32_MAX));
	}
	if (state.small_allowance != small || state.large_allowance != large) {
		state.small_allowance = small;
		state.large_allowance = large;
	}
}

void mk_memory_count_in_batches(void) { batch_bytes = BATCH_BYTES; }

void mk_memory_count(unsigned use, int64_t bytes)
{
	unpublished[use] += bytes;
	if (MK_UNLIKELY(llabs(unpublished[use]) > batch_bytes)) {
		node.charged[use] += unpublished[use];
		unpublished[use] = 0;
		update_allowances();
	}
	mk_metric_bump(metrics[use], bytes);
}

void mk_memory_count_unsent(int64_t bytes)
{
	if (bytes == 0)
		return;
	node.unsent += bytes;
	mk_memory_count(MK_MEMORY_SOCKETS, bytes);
}

int64_t mk_memory_charged(unsigned use) { return mk_metric_value(metrics[use]); }

int64_t mk_memory_logins(void) { return node.charged[MK_MEMORY_LOGINS] / MK_LOGIN_BYTES; }

/* ---- measuring ---------------------------------------------------------------------- */

/* Without /proc, only the charges are known. */
static int64_t process_bytes(void)
{
	enum { RESIDENT = 1, OF_FILES, COLUMNS };
	char text[128] = "", *rest = text;
	int64_t pages[COLUMNS];

	if (statm_fd < 0 || pread(statm_fd, text, sizeof text - 1, 0) <= 0)
		return waiting_bytes() + node.charged[MK_MEMORY_CACHES] + node.charged[MK_MEMORY_LOGINS] +
		       node.charged[MK_MEMORY_JOBS];
	for (int k = 0; k < COLUMNS; k++)
		pages[k] = strtoll(rest, &rest, 10);
	return (pages[RESIDENT] - pages[OF_FILES]) * sysconf(_SC_PAGESIZE);
}

/* malloc_trim visits every free block of an arena under its lock, and a large heap has millions. */
void mk_memory_trim(int64_t freed_bytes)
{
	const int64_t heap = process_bytes();

	if (heap > LARGE_HEAP_BYTES && freed_bytes < heap / 8 && state.pressure < MK_MEMORY_CRITICAL)
		return;
#ifdef __GLIBC__
	malloc_trim(0);
#endif
}

/* After a peak, much of the heap consists of gaps, which a new process does not have. */
int64_t mk_memory_of_copy(void)
{
#ifdef __GLIBC__
	malloc_trim(0);
	struct mallinfo2 heap = mallinfo2();

	if (heap.uordblks != 0)        /* or else another allocator is in use   */
		return (int64_t)(heap.uordblks + heap.hblkhd) + NO_HEAP_BYTES;
#endif
	return process_bytes();
}

static int64_t excess(int64_t bytes, int64_t known) { return MAX(bytes - known, 0); }

void mk_memory_read_cgroup(void)
{
	struct mk_cgroup_use use = { 0 };
	int64_t buffers;

	pthread_mutex_lock(&cgroup.lock);
	if (cgroup.is_followed)
		use = mk_cgroup_memory_use(cgroup.membership, cgroup.mount);
	if (use.limit != 0)
		set_limit(0, use.limit);
	if (!cgroup.sets_limit)
		use = (struct mk_cgroup_use){ 0 };
	cgroup.other_processes = excess(use.process_bytes, process_bytes());
	buffers = excess(use.buffer_bytes, node.unsent);
	mk_memory_count(MK_MEMORY_SOCKETS, buffers - cgroup.other_buffers);
	cgroup.other_buffers = buffers;
	pthread_mutex_unlock(&cgroup.lock);
}

int64_t mk_memory_measure(void)
{
	int64_t used = process_bytes() + node.charged[MK_MEMORY_SOCKETS] + cgroup.other_processes;
	int64_t percent = used * 100 / usable_limit();
	enum mk_memory_pressure pressure = percent >= FULL_PERCENT ? MK_MEMORY_FULL
		: percent >= CRITICAL_PERCENT ? MK_MEMORY_CRITICAL
		: percent >= SHORT_PERCENT ? MK_MEMORY_SHORT : MK_MEMORY_AMPLE;

	node.used = used;
	if (state.pressure != pressure)
		state.pressure = pressure;
	update_allowances();
	return used;
}

void mk_memory_poll(mk_usec now)
{
	mk_usec due = next_poll, wait;

	if (now < due || !atomic_compare_exchange_strong(&next_poll, &due, now + POLL_MAX_USEC))
		return;
	mk_memory_measure();
	wait = mk_memory_headroom() / BYTES_PER_USEC;
	next_poll = now + MAX(POLL_MIN_USEC, MIN(wait, POLL_MAX_USEC));
	if (mk_memory_measured != NULL)
		mk_memory_measured();
}

/* ---- decisions ---------------------------------------------------------------------- */

enum mk_memory_pressure mk_memory_pressure(void) { return state.pressure; }

bool mk_memory_is_short(void) { return state.pressure != MK_MEMORY_AMPLE; }

int64_t mk_memory_headroom(void) { return usable_limit() / 100 * CRITICAL_PERCENT - node.used; }

bool mk_memory_exceeds_backlog_total(void) { return waiting_bytes() >= node.backlog_total; }

bool mk_memory_caches_must_shrink(void)
{
	return mk_memory_is_short() && node.charged[MK_MEMORY_CACHES] > share();
}

bool mk_memory_output_must_shrink(void) { return mk_memory_is_short() && waiting_bytes() > share(); }

size_t mk_memory_allowance(size_t item_bytes)
{
	return item_bytes > LARGE_ITEM_BYTES ? state.large_allowance : state.small_allowance;
}
