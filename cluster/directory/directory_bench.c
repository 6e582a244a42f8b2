/*
 * directory/directory_bench.c - memory and CPU time of a directory with ten million entries
 *
 *	directory_bench [SESSIONS]
 *
 * A worker needs the result of a lookup before it can continue. So each lookup here depends on the previous
 * one, and the CPU can't overlap their cache misses. The lower bound is one such read from memory of the
 * table's size. Each figure is the best of several rounds, because other programs disturb the caches.
 */
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>
#include "base/map.h"
#include "cluster/directory/directory.h"
#include "cluster/wire/control.h"

#define ROUNDS 15
#define LOOKUPS  200000                /* in a round                            */

static size_t sessions;
static struct mk_directory *directory;
static struct { volatile uint64_t *v; size_t n; } plain;

static uint64_t mixed(uint64_t x)
{
	x = (x ^ x >> 31) * UINT64_C(0x9e3779b97f4a7c15);
	return (x ^ x >> 29) * UINT64_C(0xbf58476d1ce4e5b9);
}

/* A number below n, which is below 2^32. */
static size_t below(uint64_t x, size_t n) { return (size_t)((mixed(x) >> 32) * n >> 32); }

/* A fingerprint, as node/lookup.c computes it from a bare JID. */
static uint64_t fingerprint(uint64_t user)
{
	static const uint64_t key[2] = { 1, 2 };
	struct { uint64_t user; char domain[16]; } jid = { user, "@chat.example.eu" };

	return mk_hash_keyed(key, &jid, sizeof(jid)) >> 8;
}

/* Each of these runs one operation that depends on the previous result, x. */
static uint64_t only_hash(uint64_t x) { return fingerprint(below(x, sessions)); }
static uint64_t only_read(uint64_t x) { return plain.v[below(x, plain.n)]; }

static uint64_t look_for(uint64_t account, int wanted)
{
	struct mk_place p[MK_NODES_MAX];
	int n = mk_directory_find(directory, account, p, MK_NODES_MAX);

	if (n != wanted)
		abort();
	return n != 0 ? p[0].resource : account;
}

static uint64_t find(uint64_t x) { return look_for(fingerprint(below(x, sessions)), 1); }
static uint64_t find_nothing(uint64_t x) { return look_for(fingerprint(sessions + below(x, sessions)), 0); }

/* CPU time of this thread, so that other load does not count. */
static double cpu_ns(void)
{
	struct timespec t;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &t);
	return (double)t.tv_sec * 1e9 + (double)t.tv_nsec;
}

static double best_ns(uint64_t (*fn)(uint64_t x))
{
	static uint64_t count;
	double best = 1e9;

	for (int round = 0; round < ROUNDS; round++) {
		double begun = cpu_ns(), ns;
		uint64_t x = 0;

		for (int k = 0; k < LOOKUPS; k++)
			x = fn(x + (++count << 32));
		ns = (cpu_ns() - begun) / LOOKUPS;
		best = ns < best ? ns : best;
	}
	return best;
}

static double read_ns(size_t bytes, int advice)
{
	void *p = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	double ns;

	if (p == MAP_FAILED)
		abort();
	madvise(p, bytes, advice);
	plain.v = p;
	plain.n = bytes / sizeof(*plain.v);
	for (size_t k = 0; k < plain.n; k++)
		plain.v[k] = k;
	ns = best_ns(only_read);
	munmap(p, bytes);
	return ns;
}

static size_t resident_bytes(void)
{
	FILE *f = fopen("/proc/self/statm", "r");
	char line[128], *second;

	if (f == NULL || fgets(line, sizeof(line), f) == NULL)
		abort();
	fclose(f);
	(void)strtoull(line, &second, 10);
	return strtoull(second, NULL, 10) * (size_t)sysconf(_SC_PAGESIZE);
}

static bool is_not_first(const struct mk_place *p, void *)
{
	return p->owner != 0;
}

int main(int argc, char **argv)
{
	size_t before = resident_bytes(), bytes;
	double begun = cpu_ns(), hash;
	struct mk_place was;
	uint32_t part = 0;

	sessions = argc > 1 ? strtoull(argv[1], NULL, 10) : 10000000;
	directory = mk_directory_new();
	for (uint16_t owner = 0; owner < 10; owner++)
		mk_directory_show(directory, owner, true);
	for (size_t k = 0; k < sessions; k++)
		mk_directory_put(directory, &(struct mk_place){ .account = fingerprint(k),
			.resource = (uint32_t)k, .owner = (uint16_t)(k % 10) }, &was);
	printf("put %.0f ns\n", (cpu_ns() - begun) / (double)sessions);
	bytes = resident_bytes() - before;
	printf("memory %.0f MB, %.1f bytes a session\n", (double)bytes / 1e6,
		(double)bytes / (double)sessions);
	hash = best_ns(only_hash);
	printf("fingerprint of an address %.0f ns, and then:\n", hash);
	printf("find %.0f ns\n", best_ns(find) - hash);
	printf("find nothing %.0f ns\n", best_ns(find_nothing) - hash);
	printf("the limit, one read of as much memory: %.0f ns in huge pages", read_ns(bytes, MADV_HUGEPAGE));
	printf(", %.0f ns in small ones\n", read_ns(bytes, MADV_NOHUGEPAGE));
	begun = cpu_ns();
	while (mk_directory_part(directory, &part, is_not_first, NULL))
		;
	printf("sweep one of ten nodes %.0f ms\n", (cpu_ns() - begun) / 1e6);
	mk_directory_free(&directory);
	return 0;
}
