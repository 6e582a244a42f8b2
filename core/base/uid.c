/*
 * base/uid.c - numbers that are unique in a cluster and grow with time
 *
 * An id holds milliseconds since 2020 (42 bits with a clear sign bit: until 2089), the node, and a
 * counter. Milliseconds and counter are one number that only grows: a counter that overflows
 * borrows from the next millisecond. The counter's start in each millisecond and its increments are
 * unpredictable, because archive ids must not be guessable (XEP-0313 3).
 *
 * Archives and cursors rely on the order of ids, so ids must grow even when the clock is
 * set back. The last one is kept in a mapped file, which outlives the process. When
 * the clock is far behind the last id, an era begins: from then on ids are made `ahead` of
 * the clock, and the list of eras tells when an id was really made. If the clock is put
 * right during such an era, it was the clock that had been wrong: the era is corrected.
 *
 * Within a millisecond, all ids of a node are above those of the nodes with lower numbers. So a node
 * that gets a message from a higher one goes on in the next millisecond: the answer sorts behind it.
 *
 * Any thread. Only changing the list of eras takes a lock.
 */
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>
#include <meerkat/io.h>
#include <meerkat/retention.h>
#include "base/assert.h"
#include "base/guard.h"
#include "base/map.h"
#include "base/uid.h"
#include "base/ban.h"

#define EPOCH_MS INT64_C(1577836800000)
/* 2070: what claims to be later is a mistake, and would leave too few numbers. */
#define LAST_MS  (INT64_C(3155760000000) - EPOCH_MS)
#define STEP_MS  (10 * 1000)           /* less than this is no era of its own   */
/* The file may be so much older than the last id when the machine itself stopped: the
 * kernel writes changed pages to the disk after about half of that. */
#define STALE_MS (60 * 1000)

/* Answers take ids at most so far beyond the clocks. More than a thousand in a second, each to the
 * one before, would take them further and further. */
#define BORROW_MS 20

/* A server that was down for less than this goes on with the era it had. */
#define GAP_MS   (60 * 60 * 1000)

#define MAGIC    UINT64_C(0x0044495545524b4d)          /* "MKREUID\0"           */
#define VERSION  1u
#define FILE_BYTES 4096
#define ERAS     200

struct era {
	int64_t first_ms;              /* of the first id in it                 */
	_Atomic int64_t ahead_ms;      /* id minus clock; negative: behind      */
};
struct state {
	uint64_t magic;
	uint32_t version;
	_Atomic uint32_t eras;
	_Atomic int64_t last;          /* ms << 12 | counter                    */
	_Atomic int64_t ahead_ms;      /* of new ids; never negative            */
	char boot[40];                 /* of the machine when the file was opened */
	_Atomic uint32_t is_closed;    /* in good order: last is exact          */
	uint32_t is_recovering;        /* from a crash, until mk_uid_recovered  */
	struct era era[ERAS];
};
_Static_assert(sizeof(struct state) <= FILE_BYTES, "the state fits into its file");

static struct state own;               /* while no file is open                 */
/* In an upgrade the file is opened while jobs of plugins already run. */
static struct state *_Atomic state = &own;
static _Atomic unsigned node_number;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* Clock minus time since boot, when the present era began: tells whether the clock was
 * set since. */
static _Atomic int64_t clock_base_ms;

void mk_uid_set_node(unsigned node)
{
	mk_assert(node < 1024);
	atomic_store(&node_number, node);
}

/* ---- a full disk: ids go on in memory (base/guard.h) ---------------------------------- */

static int file_fd = -1;
static _Atomic uint8_t is_replaced;
static _Atomic bool is_torn;

static bool page_find(void *, size_t at, struct mk_guard_page *out)
{
	*out = (struct mk_guard_page){ file_fd, (int64_t)at, &is_replaced, &is_torn };
	return true;
}

/* ---- eras --------------------------------------------------------------------------- */

/* Negative before 2020: without a battery clocks begin in 1970. */
static int64_t now_ms(void)
{
	int64_t ms = mk_wall_ms() - EPOCH_MS;

	return ms > LAST_MS ? 0 : ms;
}

/* Counts on while the machine sleeps, too. */
static int64_t clock_base(int64_t wall_ms)
{
	struct timespec ts;

	clock_gettime(CLOCK_BOOTTIME, &ts);
	return wall_ms - ((int64_t)ts.tv_sec * 1000 + ts.tv_nsec / 1000000);
}

/* With the lock. From first_ms on, ids are ahead_ms ahead of the clock. */
static void era_add(int64_t first_ms, int64_t ahead_ms)
{
	uint32_t n = atomic_load(&state->eras);

	/* If the list of eras is full, ids still grow, but their times are off by the difference. */
	if (n < ERAS) {
		state->era[n].first_ms = first_ms;
		atomic_store(&state->era[n].ahead_ms, ahead_ms);
		atomic_store(&state->eras, n + 1);
	}
	atomic_store(&state->ahead_ms, ahead_ms);
}

/* The last era_correct, which is undone if the clock goes back by as much. */
static struct { uint32_t era; int64_t step_ms; } corrected;

/* With the lock: the clock went forward by step_ms during an era whose ids are ahead. So
 * the clock had been behind, and is better now. */
static void era_correct(int64_t wall_ms, int64_t step_ms)
{
	uint32_t n = atomic_load(&state->eras);
	int64_t ahead_ms = atomic_load(&state->ahead_ms) - step_ms;

	if (n > 0) {
		atomic_fetch_sub(&state->era[n - 1].ahead_ms, step_ms);
		corrected.era = n - 1;
		corrected.step_ms = step_ms;
	}
	if (ahead_ms >= 0)
		atomic_store(&state->ahead_ms, ahead_ms);
	else
		era_add(wall_ms, 0);
}

/* The clock is far behind the last id, or ids are ahead of it: has it been set? */
static void look_at_clock(void)
{
	int64_t wall_ms, ahead_ms, last_ms, base, step_ms;

	pthread_mutex_lock(&lock);
	wall_ms = now_ms();
	base = clock_base(wall_ms);
	step_ms = base - atomic_load(&clock_base_ms);
	ahead_ms = atomic_load(&state->ahead_ms);
	last_ms = atomic_load(&state->last) >> 12;
	if (wall_ms + ahead_ms < last_ms - STEP_MS) {
		if (llabs(step_ms + corrected.step_ms) < STEP_MS)
			atomic_fetch_add(&state->era[corrected.era].ahead_ms, corrected.step_ms);
		corrected.step_ms = 0;
		era_add(last_ms + 1, last_ms + 1 - wall_ms);
		atomic_store(&clock_base_ms, base);
	} else if (ahead_ms > 0 && step_ms > STEP_MS) {
		era_correct(wall_ms, step_ms);
		atomic_store(&clock_base_ms, base);
	}
	pthread_mutex_unlock(&lock);
}

/* ---- numbers ------------------------------------------------------------------------ */

static int64_t uid_of(int64_t number)
{
	return number >> 12 << 22 |
	       (int64_t)atomic_load_explicit(&node_number, memory_order_relaxed) << 12 |
	       (number & 4095);
}

/* Returns n unpredictable bits. One hash supplies several ids. */
static inline int64_t secret_bits(unsigned n, int64_t last)
{
	static _Thread_local uint64_t bits, left;
	int64_t r;

	if (left < n) {
		bits = mk_hash_bytes(&last, sizeof last);
		left = 64;
	}
	r = (int64_t)(bits & ((1u << n) - 1));
	bits >>= n;
	left -= n;
	return r;
}

int64_t mk_uid(void)
{
	int64_t ahead = atomic_load_explicit(&state->ahead_ms, memory_order_relaxed);
	int64_t last = atomic_load_explicit(&state->last, memory_order_relaxed), next;
	int64_t wall = now_ms(), now = (wall + ahead) * 4096;

	if (MK_UNLIKELY(now < last - (STEP_MS << 12) || (ahead != 0 &&
	    clock_base(wall) - atomic_load_explicit(&clock_base_ms, memory_order_relaxed) >
	    STEP_MS))) {
		look_at_clock();
		now = (now_ms() + atomic_load(&state->ahead_ms)) * 4096;
	}
	do {
		next = now > last ? now | secret_bits(11, last) : last + 1 + secret_bits(3, last);
	} while (!atomic_compare_exchange_weak(&state->last, &last, next));
	return uid_of(next);
}

void mk_uid_seen(int64_t uid)
{
	int64_t number, last = atomic_load_explicit(&state->last, memory_order_relaxed);

	if (uid < 0 || uid >> 22 > LAST_MS)
		return;
	number = uid >> 22 << 12 | (uid & 4095);
	while (number > last && !atomic_compare_exchange_weak(&state->last, &last, number))
		;
}

/* The latest clock that another node has reported, less half of the time since boot. So it advances at
 * half speed, and a clock that was put right is soon forgotten. */
static _Atomic int64_t told_ms = INT64_MIN;

static int64_t half_time_ms(void) { return mk_now_usec() / 2000; }

int64_t mk_uid_clock(void)
{
	int64_t own = now_ms() + atomic_load_explicit(&state->ahead_ms, memory_order_relaxed) + EPOCH_MS;
	int64_t told = atomic_load_explicit(&told_ms, memory_order_relaxed) + half_time_ms();

	return told > own ? told : own;
}

void mk_uid_heard(int64_t uid, int64_t clock_ms)
{
	int64_t ms = mk_uid_wall_ms(uid), was = atomic_load_explicit(&told_ms, memory_order_relaxed), told;

	if (uid < 0 || uid >> 22 > LAST_MS)
		return;
	told = (clock_ms < ms ? clock_ms : ms) - half_time_ms();
	while (told > was && !atomic_compare_exchange_weak(&told_ms, &was, told))
		;
	mk_uid_seen(uid);
	if (uid > uid_of(atomic_load(&state->last)) && ms < mk_uid_clock() + BORROW_MS)
		mk_uid_seen(mk_uid_at(ms + 1) | secret_bits(11, uid));
}

int64_t mk_uid_wall_ms(int64_t uid)
{
	return (uid >> 22) + EPOCH_MS;
}

int64_t mk_uid_at(int64_t wall_ms)
{
	if (wall_ms <= EPOCH_MS)
		return 0;
	/* Saturate at the largest possible id. */
	return wall_ms - EPOCH_MS > INT64_MAX >> 22 ? INT64_MAX : (wall_ms - EPOCH_MS) << 22;
}

int64_t mk_uid_time(int64_t uid)
{
	for (uint32_t n = atomic_load_explicit(&state->eras, memory_order_acquire); n > 0; n--)
		if (uid >> 22 >= state->era[n - 1].first_ms)
			return mk_uid_wall_ms(uid) - atomic_load(&state->era[n - 1].ahead_ms);
	return mk_uid_wall_ms(uid);
}

/* is_cautious: if ids were far ahead of the clock, and less so in the next era, the clock may have been
 * behind. Those ids then count as made right before the next era. */
static int64_t first_since(int64_t wall_ms, bool is_cautious)
{
	int64_t next_ahead_ms = INT64_MAX;
	int64_t next_ms = INT64_MAX >> 22;     /* where the following era begins        */

	for (uint32_t n = atomic_load_explicit(&state->eras, memory_order_acquire); n > 0; n--) {
		const struct era *e = &state->era[n - 1];
		int64_t ahead_ms = atomic_load(&e->ahead_ms);

		if (is_cautious && ahead_ms > GAP_MS && ahead_ms > next_ahead_ms)
			ahead_ms = next_ahead_ms;
		next_ahead_ms = ahead_ms;
		if (wall_ms >= e->first_ms - ahead_ms + EPOCH_MS && wall_ms < INT64_MAX / 2) {
			wall_ms += ahead_ms;
			break;
		}
		next_ms = e->first_ms;
	}
	return wall_ms < next_ms + EPOCH_MS ? mk_uid_at(wall_ms) : mk_uid_at(next_ms + EPOCH_MS);
}

int64_t mk_uid_since(int64_t wall_ms) { return first_since(wall_ms, false); }

int64_t mk_uid_surely_before(int64_t wall_ms)
{
	mk_uid();                      /* notices a clock that was just set     */
	return first_since(wall_ms, true);
}

/* ---- the file ----------------------------------------------------------------------- */

static void boot_read(char out[40])
{
	int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);

	memset(out, 0, 40);
	if (fd < 0)
		return;
	if (read(fd, out, 36) != 36)
		memset(out, 0, 40);
	close(fd);
}

/* What the file holds, or an empty state where it holds none. */
static void state_read(int fd, struct state *out)
{
	if (pread(fd, out, sizeof *out, 0) != sizeof *out || out->magic != MAGIC ||
	    out->version != VERSION || atomic_load(&out->eras) > ERAS) {
		memset(out, 0, sizeof *out);
		out->magic = MAGIC;
		out->version = VERSION;
	}
}

/* Drops the oldest eras to make room for this run's. Their ids then map to their uncorrected time. */
static void eras_prune(struct state *s)
{
	uint32_t n = atomic_load(&s->eras), drop = n > ERAS / 2 ? n - ERAS / 2 : 0;

	memmove(s->era, s->era + drop, (n - drop) * sizeof s->era[0]);
	atomic_store(&s->eras, n - drop);
}

static void number_raise(struct state *s, int64_t last_ms)
{
	int64_t last;

	if (last_ms <= 0 || last_ms >= LAST_MS)
		return;
	last = ((last_ms + 1) << 12) - 1;
	if (last > atomic_load(&s->last))
		atomic_store(&s->last, last);
}

/* How the ids of this run begin: no further ahead of the clock than they must be. */
static void state_begin(struct state *s)
{
	int64_t wall_ms = now_ms(), last_ms = atomic_load(&s->last) >> 12;
	int64_t ahead_ms = atomic_load(&s->ahead_ms);
	int64_t least = wall_ms > last_ms ? 0 : last_ms + 1 - wall_ms;
	int64_t gap = wall_ms + ahead_ms - last_ms;

	atomic_store(&clock_base_ms, clock_base(wall_ms));
	if (least <= STEP_MS && ahead_ms == 0)
		return;                /* the next few are a little ahead       */
	if (least > STEP_MS && gap > 0 && gap < GAP_MS)
		return;                /* the last era goes on                  */
	/* An era without ids, which tells first_since how long ago the last id can have been made. */
	if (ahead_ms > GAP_MS && wall_ms > last_ms)
		era_add(wall_ms, last_ms - wall_ms);
	era_add(wall_ms > last_ms ? wall_ms : last_ms + 1, least <= STEP_MS ? 0 : least);
}

static bool has_crashed;
static int64_t last_run_ms;

int64_t mk_uid_last_run_ms(void) { return last_run_ms; }

bool mk_uid_machine_crashed(void) { return has_crashed; }
void mk_uid_recovered(void) { state->is_recovering = false; }

int mk_uid_open(const char *path, int64_t after_wall_ms)
{
	char page[FILE_BYTES] = { 0 }, boot[40];
	struct state s, *mapped = MAP_FAILED;
	int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

	if (state != &own) {
		struct state *old = state;
		memcpy(&own, old, sizeof own);
		state = &own;
		mk_guard_remove(old);
		munmap(old, FILE_BYTES);
		close(file_fd);
		file_fd = -1;
	}
	if (fd >= 0)
		state_read(fd, &s);
	else
		s = (struct state){ .magic = MAGIC, .version = VERSION };
	boot_read(boot);
	/* `last` may be 0 after a crash in the first run, since only the boot id was synced. */
	has_crashed = s.is_recovering || ((atomic_load(&s.last) != 0 || s.boot[0] != 0) &&
		!atomic_load(&s.is_closed) && memcmp(boot, s.boot, sizeof boot) != 0);
	s.is_recovering = has_crashed;
	if (has_crashed)
		number_raise(&s, (atomic_load(&s.last) >> 12) + STALE_MS);
	number_raise(&s, after_wall_ms - EPOCH_MS);
	last_run_ms = s.last != 0 ? (s.last >> 12) + EPOCH_MS - s.ahead_ms : 0;
	if (atomic_load(&own.last) > atomic_load(&s.last))
		atomic_store(&s.last, atomic_load(&own.last));
	memcpy(s.boot, boot, sizeof boot);
	atomic_store(&s.is_closed, 0);
	eras_prune(&s);
	/* All of it is written before it is mapped, so that its block is there. */
	memcpy(page, &s, sizeof s);
	if (fd >= 0 && mk_write_fully(fd, page, sizeof page, 0) == 0 && fdatasync(fd) == 0)
		mapped = mmap(NULL, FILE_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (mapped != MAP_FAILED) {
		file_fd = fd;
		atomic_store(&is_replaced, 0);
		mk_guard_add(mapped, FILE_BYTES, page_find, NULL);
		state = mapped;
	} else {
		memcpy(&own, &s, sizeof s);
		if (fd >= 0)
			close(fd);
	}
	pthread_mutex_lock(&lock);
	state_begin(state);
	pthread_mutex_unlock(&lock);
	return mapped != MAP_FAILED ? 0 : -MK_EIO;
}

static bool is_plausible(int64_t ms) { return ms >= -2 * LAST_MS && ms <= 2 * LAST_MS; }

void mk_uid_restore(const void *file, size_t bytes)
{
	struct state s = { 0 };

	memcpy(&s, file, bytes < sizeof s ? bytes : sizeof s);
	if (s.magic != MAGIC || s.version != VERSION || s.eras == 0 || s.eras > ERAS ||
	    s.ahead_ms < 0 || !is_plausible(s.ahead_ms))
		return;
	for (uint32_t k = 0; k < s.eras; k++)
		if (!is_plausible(s.era[k].first_ms) || !is_plausible(s.era[k].ahead_ms))
			return;
	eras_prune(&s);
	pthread_mutex_lock(&lock);
	if (state->eras == 0 || state->last < s.last) {
		memcpy(state->era, s.era, sizeof s.era);
		state->eras = s.eras;
		state->ahead_ms = s.ahead_ms;
		number_raise(state, s.last >> 12);
		state_begin(state);
	}
	pthread_mutex_unlock(&lock);
}

void mk_uid_close(void)
{
	/* It stays mapped: a thread that ends late may still need a number. */
	if (state == &own)
		return;
	atomic_store(&state->is_closed, 1);
	msync(state, FILE_BYTES, MS_SYNC);
}
