#include "process.h"

#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>

/* Explains the signals that the restrictions of meerkat.service can cause. */
static const char *likely_cause(int number)
{
	if (number == SIGSYS)
		return "; SIGSYS means a forbidden system call, see the service's SystemCallFilter";
	if ((number == SIGTRAP || number == SIGILL || number == SIGABRT || number == SIGSEGV) &&
	    prctl(PR_GET_SECCOMP) > 0)
		return "; a runtime such as Node.js needs MemoryDenyWriteExecute=no in the service";
	return "";
}

const char *spawn_describe(int status, char text[SPAWN_TEXT_MAX])
{
	enum { SHELL_SIGNAL_BASE = 128 };      /* a shell adds the signal that killed its command */

	if (WIFEXITED(status))
		snprintf(text, SPAWN_TEXT_MAX, "exited with status %d%s", WEXITSTATUS(status),
			likely_cause(WEXITSTATUS(status) - SHELL_SIGNAL_BASE));
	else
		snprintf(text, SPAWN_TEXT_MAX, "was killed by signal %d (%s)%s", WTERMSIG(status),
			strsignal(WTERMSIG(status)), likely_cause(WTERMSIG(status)));
	return text;
}
