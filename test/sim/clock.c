/*
 * clock.c - the clocks of a process, which are those of the machine on which it was started
 *
 * Each machine has another uptime, and tests can shift its wall clock.
 */
#include <elf.h>
#include <sys/mman.h>
#include <sys/resource.h>

#include "library.h"

#define CLOCK_COST (US / 4)

struct __attribute__((packed)) jump { uint8_t opcode; int32_t distance; };

static int machine;

void clock_spend(int64_t duration)
{
	world->now += duration;
	ME->cpu += duration;
}

int64_t clock_offset(clockid_t id)
{
	bool is_wall = id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE || id == CLOCK_TAI;

	return is_wall ? EPOCH + world->clock_offsets[machine] : machine * BOOT;
}

static long get_clock(clockid_t id, struct timespec *out)
{
	bool is_cpu = id < 0 || id == CLOCK_THREAD_CPUTIME_ID || id == CLOCK_PROCESS_CPUTIME_ID;

	*out = as_timespec(is_cpu ? ME->cpu : world->now + clock_offset(id));
	clock_spend(CLOCK_COST);
	return 0;
}

static long get_time_of_day(struct timeval *out)
{
	struct timespec t;

	get_clock(CLOCK_REALTIME, &t);
	if (out != NULL)
		*out = (struct timeval){ t.tv_sec, t.tv_nsec / US };
	return 0;
}

static long get_time(time_t *out)
{
	struct timespec t;

	get_clock(CLOCK_REALTIME, &t);
	if (out != NULL)
		*out = t.tv_sec;
	return t.tv_sec;
}

/* glibc 2.41 does not fall back to the system call once it has chosen the vDSO. */
static long get_random_bytes(void *out, size_t n, unsigned flags, void *, size_t state_size)
{
	if (state_size == SIZE_MAX)    /* a request for the parameters of the state */
		return -ENOSYS;
	return host_call(&(struct call){ .nr = SYS_getrandom, .a = { (long)out, (long)n, flags } });
}

/* libc reads clocks in the vDSO, without a system call. This process's copy of it gets jumps to ours. */
static void redirect_vdso(const char *base)
{
	const struct { const char *name; void *to; } ours[] = {
		{ "__vdso_clock_gettime", get_clock }, { "__vdso_gettimeofday", get_time_of_day },
		{ "__vdso_time", get_time }, { "__vdso_getrandom", get_random_bytes },
	};
	const Elf64_Ehdr *file = (const Elf64_Ehdr *)base;
	const Elf64_Shdr *sections = (const Elf64_Shdr *)(base + file->e_shoff), *table = sections;
	size_t size = (const char *)(sections + file->e_shnum) - base;

	while (table->sh_type != SHT_DYNSYM)
		table++;
	if (SYS(mprotect, base, size, PROT_READ | PROT_WRITE | PROT_EXEC) < 0)
		give_up("the kernel does not let a process change its vDSO");
	for (size_t i = 0; i < table->sh_size / sizeof(Elf64_Sym); i++) {
		const Elf64_Sym *s = (const Elf64_Sym *)(base + table->sh_offset) + i;
		const char *name = base + sections[table->sh_link].sh_offset + s->st_name;
		struct jump *at = (struct jump *)(base + s->st_value);

		for (size_t k = 0; k < sizeof ours / sizeof *ours; k++)
			if (starts_with(name, ours[k].name))
				*at = (struct jump){ 0xe9, (char *)ours[k].to - (char *)(at + 1) };
	}
	SYS(mprotect, base, size, PROT_READ | PROT_EXEC);
}

void clock_start(const char *vdso)
{
	machine = ME->machine;
	if (vdso != NULL)
		redirect_vdso(vdso);
}

long clock_call(struct call *c)
{
	long *a = c->a;

	switch (c->nr) {
	case SYS_clock_gettime:
		return get_clock(a[0], (struct timespec *)a[1]);
	case SYS_gettimeofday:
		return get_time_of_day((struct timeval *)a[0]);
	case SYS_time:
		return get_time((time_t *)a[0]);
	case SYS_getrusage:
		*(struct rusage *)a[1] = (struct rusage){ .ru_utime = as_timeval(ME->cpu) };
		return 0;
	}
	return UNHANDLED;
}
