/*
 * gate.h - system calls that reach the kernel, and text functions that need no libc
 *
 * The preloaded library never calls libc: its system calls would be trapped again, and a sanitizer
 * intercepts even its string functions.
 */
#ifndef SIM_GATE_H
#define SIM_GATE_H

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/syscall.h>
#include <sys/ucontext.h>

#pragma GCC visibility push(hidden)

/* gate.S. Errors are returned as -errno. */
long gate(long nr, long a, long b, long c, long d, long e, long f);
long gate_thread(long flags, ucontext_t *stack, long parent_tid, long child_tid, long tls,
	void (*first)(void *));
void gate_sigreturn(void);
extern const char gate_begin[], gate_end[];

#define SYS(name, ...) SYS_ARGS(SYS_##name, ##__VA_ARGS__, 0, 0, 0, 0, 0, 0)
#define SYS_ARGS(nr, a, b, c, d, e, f, ...) \
	gate(nr, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e), (long)(f))

#define SIGNAL_BIT(n) (UINT64_C(1) << ((n) - 1))

/* text.c. The first two return the address of the NUL that they wrote. */
char *put_text(char *to, const char *text);
char *put_number(char *to, int64_t n);
size_t length_of(const char *text);
int number_at(const char *text);
bool starts_with(const char *text, const char *prefix);
bool ends_with(const char *text, const char *suffix);
/* The text after the first occurrence of part, or NULL. */
const char *text_after(const char *text, const char *part);
/* The number that follows the label in a file of /proc; 0 if the file or the label is missing. */
int proc_field(const char *path, const char *label);

#pragma GCC visibility pop

#endif
