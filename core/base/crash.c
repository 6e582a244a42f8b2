/*
 * base/crash.c - a last line in the log that says which plugin crashed
 *
 * The handler uses only what signal-safety(7) allows, and backtrace(): memory or a lock may be what
 * is broken. It finds the module whose code was running or, if that was the core or a library, its
 * caller, from the return addresses on the stack. A plugin that has corrupted memory is not always
 * the one that crashes.
 *
 * A preceding line lists addresses in meerkatd's own code, latest first, for `addr2line -fe
 * meerkatd`: the running instruction, and addresses found on the stack, some of which are stale.
 */
#include <errno.h>
#include <execinfo.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>
#include <sys/ucontext.h>
#include <unistd.h>
#include <meerkat/types.h>
#include "base/assert.h"
#include "base/crash.h"
#include "base/log.h"
#include "base/ban.h"

#define STACK_BYTES 16384              /* for the handler                   */
#define STACK_MAX (8 << 20)            /* a pointer further off is spoilt   */
#define CODES_MAX 1024                 /* code ranges that can be told apart */
#define PLACES_MAX 40                  /* addresses that are logged         */
#define PLACE_CHARS 19                 /* a space, "0x" and 16 digits       */

static const struct { int number; const char *name; } signals[] = {
	{ SIGSEGV, "SIGSEGV" }, { SIGBUS, "SIGBUS" }, { SIGFPE, "SIGFPE" },
	{ SIGILL, "SIGILL" }, { SIGABRT, "SIGABRT" },
};
#define SIGNALS (sizeof signals / sizeof *signals)

static struct code { uintptr_t from, to; const char *name; } codes[CODES_MAX];
static _Atomic unsigned code_n;        /* those before it are complete      */

static bool is_watching;               /* set before there are threads     */
static _Thread_local char own_stack[STACK_BYTES];
static _Thread_local uintptr_t stack_end;      /* 0: not known              */

void mk_crash_code(const char *name, const void *from, size_t n)
{
	unsigned i = atomic_load(&code_n);

	if (i == CODES_MAX)
		return;
	codes[i] = (struct code){ (uintptr_t)from, (uintptr_t)from + n, name };
	atomic_store_explicit(&code_n, i + 1, memory_order_release);
}

static const char *code_at(uintptr_t address)
{
	unsigned n = atomic_load_explicit(&code_n, memory_order_acquire);

	for (unsigned i = 0; i < n; i++)
		if (address >= codes[i].from && address < codes[i].to)
			return codes[i].name;
	return NULL;
}

/* Gets the instruction pointer, the return address (0 if it is on the stack), and the stack pointer. */
static void place(const ucontext_t *u, uintptr_t *at, uintptr_t *caller, uintptr_t *stack)
{
	*at = *caller = *stack = 0;
#if defined(__x86_64__)
	*at = (uintptr_t)u->uc_mcontext.gregs[REG_RIP];
	*stack = (uintptr_t)u->uc_mcontext.gregs[REG_RSP];
#elif defined(__aarch64__)
	*at = u->uc_mcontext.pc;
	*caller = u->uc_mcontext.regs[30];
	*stack = u->uc_mcontext.sp;
#else
	(void)u;
#endif
}

/* Where to read the thread's stack from; stack_end: it can't be read. */
static uintptr_t readable(const siginfo_t *info, uintptr_t stack)
{
	const uintptr_t page = 4096, near = 16 * page;
	uintptr_t fault = (uintptr_t)info->si_addr;

	if (stack % sizeof stack != 0 || stack >= stack_end || stack_end - stack > STACK_MAX)
		return stack_end;
	/* On a stack overflow, the mapped part begins above the fault address. */
	if (fault + near > stack && fault < stack + near)
		stack = ((fault > stack ? fault : stack) / page + 1) * page;
	return stack;
}

/* The frames of abort() hold stale addresses of the plugin that ran before, so a scan would name that one.
 * After other signals the stack may be too damaged to unwind. */
static const char *who_aborted(void)
{
	void *frames[PLACES_MAX];
	const char *name = NULL;
	int n = backtrace(frames, PLACES_MAX);

	for (int k = 0; k < n && name == NULL; k++)
		name = code_at((uintptr_t)frames[k]);
	return name;
}

static const char *who(const siginfo_t *info, const ucontext_t *u)
{
	uintptr_t at, caller, stack;
	const char *name;

	place(u, &at, &caller, &stack);
	name = code_at(at);
	if (name == NULL)
		name = code_at(caller);
	for (stack = readable(info, stack); name == NULL && stack + sizeof stack <= stack_end;
	     stack += sizeof stack)
		name = code_at(*(const uintptr_t *)stack);
	return name;
}

/* ---- places in the program --------------------------------------------------------------- */

extern const char __executable_start[], etext[];       /* the linker's           */

static char *put_place(char *out, uintptr_t address)
{
	uintptr_t v = address - (uintptr_t)__executable_start;
	int digits = 1;

	while (digits < 16 && v >> 4 * digits != 0)
		digits++;
	*out++ = ' ';
	*out++ = '0';
	*out++ = 'x';
	while (digits-- > 0)
		*out++ = "0123456789abcdef"[v >> 4 * digits & 15];
	return out;
}

static bool is_ours(uintptr_t address)
{
	return address >= (uintptr_t)__executable_start && address < (uintptr_t)etext;
}

static void places(const siginfo_t *info, const ucontext_t *u, char *out)
{
	uintptr_t at, caller, stack;
	unsigned n = 0;

	place(u, &at, &caller, &stack);
	if (is_ours(at))
		out = put_place(out, at);
	if (is_ours(caller))
		out = put_place(out, caller);
	for (stack = readable(info, stack); n < PLACES_MAX && stack + sizeof stack <= stack_end;
	     stack += sizeof stack)
		if (is_ours(*(const uintptr_t *)stack)) {
			out = put_place(out, *(const uintptr_t *)stack);
			n++;
		}
	*out = '\0';
}

static _Atomic(void (*)(const char *plugin, bool is_machine)) listener;

void mk_crash_notify(void (*fn)(const char *plugin, bool is_machine)) { atomic_store(&listener, fn); }

/* errno also tells of a library or plugin that aborts, or follows NULL, after its own allocation failed. */
static bool is_fault_of_machine(int number, const siginfo_t *info)
{
	return errno == ENOMEM || (number == SIGBUS && info->si_code != BUS_ADRALN);
}

/* The handler stays on until here, or the crash of a second thread would end the process too early. */
static void notify_and_end(int number, const siginfo_t *info, const char *plugin, bool is_machine)
{
	void (*fn)(const char *, bool) = atomic_load(&listener);

	if (fn != NULL && (info->si_code > 0 || info->si_pid == getpid()))
		fn(plugin != NULL ? plugin : "none", is_machine);
	signal(number, SIG_DFL);
	raise(number);
}

/* A sanitizer leaves abort() to us, but would object to a scan of the stack. */
static void on_abort(int number, siginfo_t *info, void *)
{
	const bool is_machine = is_fault_of_machine(number, info);

	notify_and_end(number, info, who_aborted(), is_machine);
}

static void on_crash(int number, siginfo_t *info, void *context)
{
	const bool is_machine = is_fault_of_machine(number, info);
	char where[(PLACES_MAX + 2) * PLACE_CHARS + 1];
	const char *name = "?", *plugin = number == SIGABRT ? who_aborted() : who(info, context);

	for (size_t i = 0; i < SIGNALS; i++)
		if (signals[i].number == number)
			name = signals[i].name;
	places(info, context, where);
	mk_log_crash(name, plugin != NULL ? plugin : "none", where);
	notify_and_end(number, info, plugin, is_machine);
}

void mk_crash_watch(void)
{
	struct sigaction a = { .sa_sigaction = on_crash,
		.sa_flags = SA_SIGINFO | SA_ONSTACK }, was = { .sa_handler = SIG_ERR };

	who_aborted();                 /* the first backtrace() loads a library */
	sigemptyset(&a.sa_mask);
	/* A sanitizer tells more; it also has stacks of its own for that. */
	if (sigaction(SIGSEGV, NULL, &was) < 0 || was.sa_handler != SIG_DFL) {
		a.sa_sigaction = on_abort;
		if (sigaction(SIGABRT, NULL, &was) == 0 && was.sa_handler == SIG_DFL)
			sigaction(SIGABRT, &a, NULL);
		return;
	}
	for (size_t i = 0; i < SIGNALS; i++)
		sigaction(signals[i].number, &a, NULL);
	is_watching = true;
	mk_crash_thread();
}

void mk_crash_thread(void)
{
	const stack_t s = { .ss_sp = own_stack, .ss_size = sizeof own_stack };
	sigset_t ours;

	if (!is_watching)
		return;
	/* A thread that blocks these signals would crash without a log line. */
	sigemptyset(&ours);
	for (size_t i = 0; i < SIGNALS; i++)
		sigaddset(&ours, signals[i].number);
	pthread_sigmask(SIG_UNBLOCK, &ours, NULL);
	sigaltstack(&s, NULL);
	stack_end = (uintptr_t)__builtin_frame_address(0);
}
