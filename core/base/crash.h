/*
 * base/crash.h - a last line in the log that says which plugin crashed
 *
 * The process dies all the same, by the signal that it got.
 */
#ifndef MK_BASE_CRASH_H
#define MK_BASE_CRASH_H

#include <stdbool.h>
#include <stddef.h>

/* Installs the handler, unless a sanitizer or the like handles crashes. Call it before other threads
 * start. */
void mk_crash_watch(void);
/* Lets this thread's crashes be reported even on stack overflow. mk_thread_start calls it. */
void mk_crash_thread(void);
/* Registers the code at from..from+n as that plugin's, for the rest of the process. name, of which only
 * a-z, 0-9 and '-' are expected, is kept. Main thread. */
void mk_crash_code(const char *name, const void *from, size_t n);
/* fn runs in the signal handler after the log line, unless another process has sent the signal.
 * is_machine: memory has run out, or a mapped file could not be read or written. */
void mk_crash_notify(void (*fn)(const char *plugin, bool is_machine));

#endif
