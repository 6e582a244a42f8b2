/*
 * base/guard.c - see guard.h
 *
 * Signal handler and mapping calls only: no lock of the C library is taken. A thread must not
 * block SIGBUS (mk_thread_start lets it through), else the kernel ends the process.
 */
#include <errno.h>
#include <signal.h>
#include <sys/mman.h>
#include <unistd.h>
#include "base/assert.h"
#include "base/guard.h"
#include "base/ban.h"

#define GUARDS 4

struct guard {
	_Atomic uintptr_t base;        /* 0: free                               */
	size_t n;
	mk_guard_fn *find;
	void *arg;
};
static struct guard guards[GUARDS];
static atomic_flag busy = ATOMIC_FLAG_INIT;    /* one page at a time            */
static struct sigaction before;
static size_t page_bytes;

/* Whether the store can be done again. */
static bool replace(char *page, const struct mk_guard_page *p)
{
	char *copy;

	if (atomic_load(p->is_replaced) != 0)
		return true;                   /* another thread did it                 */
	copy = mmap(NULL, page_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (copy == MAP_FAILED)
		return false;
	/* What can't be read is zero. The journal finds that by its checksums. */
	if (p->fd >= 0)
		(void)!pread(p->fd, copy, page_bytes, p->offset);
	if (mremap(copy, page_bytes, page_bytes, MREMAP_MAYMOVE | MREMAP_FIXED, page) == MAP_FAILED)
		return false;
	atomic_store(p->is_replaced, 1);
	atomic_store(p->is_torn, true);
	return true;
}

static bool handle(uintptr_t at)
{
	struct mk_guard_page p;
	bool done = false;

	for (int i = 0; i < GUARDS && !done; i++) {
		struct guard *g = &guards[i];
		uintptr_t base = atomic_load(&g->base);

		if (base == 0 || at < base || at - base >= g->n)
			continue;
		while (atomic_flag_test_and_set(&busy))
			;
		at &= ~(uintptr_t)(page_bytes - 1);
		done = g->find(g->arg, at - base, &p) && replace((char *)at, &p);
		atomic_flag_clear(&busy);
	}
	return done;
}

static void on_bus_error(int sig, siginfo_t *info, void *)
{
	int error = errno;

	if (handle((uintptr_t)info->si_addr)) {
		errno = error;
		return;
	}
	/* Pass the signal to the previous handler. A faulting store raises it again by itself; a sent
	 * signal must be raised. */
	sigaction(sig, &before, NULL);
	if (info->si_code <= 0)
		raise(sig);
}

/* Again with each guard: somebody else may have put a handler there. */
static void install(void)
{
	struct sigaction a = { .sa_sigaction = on_bus_error, .sa_flags = SA_SIGINFO | SA_ONSTACK };
	struct sigaction now;

	page_bytes = mk_guard_page_bytes();
	sigemptyset(&a.sa_mask);
	mk_assert(sigaction(SIGBUS, NULL, &now) == 0);
	if ((now.sa_flags & SA_SIGINFO) && now.sa_sigaction == on_bus_error)
		return;
	before = now;
	mk_assert(sigaction(SIGBUS, &a, NULL) == 0);
}

size_t mk_guard_page_bytes(void)
{
	return (size_t)sysconf(_SC_PAGESIZE);
}

void mk_guard_add(const void *base, size_t n, mk_guard_fn *find, void *arg)
{
	int i = 0;

	install();
	while (i < GUARDS && atomic_load(&guards[i].base) != 0)
		i++;
	mk_assert(i < GUARDS);
	guards[i].n = n;
	guards[i].find = find;
	guards[i].arg = arg;
	atomic_store(&guards[i].base, (uintptr_t)base);
}

void mk_guard_remove(const void *base)
{
	for (int i = 0; i < GUARDS; i++)
		if (atomic_load(&guards[i].base) == (uintptr_t)base)
			atomic_store(&guards[i].base, 0);
}
