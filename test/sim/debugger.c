/*
 * debugger.c - attaches gdb to a simulated process without changing the run
 *
 * Virtual time stands still while gdb holds the process. gdb gets process ids far from the simulated ones.
 */
#include <err.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "supervisor.h"

#define GDB_PIDS 30000

static int gdb_pid;

/* Prints the running servers, and returns the newest one. */
static int list_servers(void)
{
	int newest = 0;

	EACH_THREAD(t) {
		char path[64], words[512] = "";
		ssize_t n;
		int fd;

		snprintf(path, sizeof path, "/proc/%d/cmdline", t->pid);
		if (t->tid != t->pid || (fd = open(path, O_RDONLY)) < 0)
			continue;
		n = read(fd, words, sizeof words - 1);
		close(fd);
		if (!ends_with(words, "/meerkatd"))
			continue;
		for (ssize_t i = 0; i < n - 1; i++)
			words[i] = words[i] != '\0' ? words[i] : ' ';
		fprintf(stderr, "sim: process %d on machine %d is %s\n", t->pid, t->machine, words);
		newest = t->pid > newest ? t->pid : newest;
	}
	return newest;
}

/* Waiting threads look at debugged_pid when they wake up (scheduler.c). */
static void set_debugged(int pid)
{
	world->debugged_pid = pid;
	EACH_THREAD(t) {
		SYS(futex, &t->go, FUTEX_WAKE, 1);
	}
}

/* gdb writes to descriptor 3 when it has attached. Its output goes to stderr, which no script reads. */
static _Noreturn void run_gdb(int pid, const char *script, int attached)
{
	char number[16];

	put_number(number, pid);
	dup2(attached, 3);
	dup2(STDERR_FILENO, STDOUT_FILENO);
	signal(SIGINT, SIG_DFL);
	execlp("gdb", "gdb", "-q", "-iex", "set pagination off", "-iex", "set print thread-events off",
		"-iex", "set debuginfod enabled off", "-iex", "set breakpoint pending on", "-p", number,
		"-ex", "handle SIGSYS SIGTERM SIGHUP SIGPIPE SIGCONT SIGUSR1 SIGUSR2 nostop noprint pass",
		script != NULL ? "-x" : "-ex", script != NULL ? script : "echo", "-ex", "shell echo >&3",
		script != NULL ? "-batch" : NULL, "-ex", "continue", NULL);
	err(GAVE_UP, "cannot start gdb");
}

bool debugger_attach(int pid, const char *script)
{
	int attached[2], last_pid;
	char byte;

	if (pid == 0)
		pid = list_servers();
	if (pid == 0 || thread_of(pid) == NULL)
		return false;
	fprintf(stderr, "sim: attaching gdb to process %d at %.3f s\n", pid,
		(double)(world->now - BOOT) / SECOND);
	last_pid = sandbox_set_last_pid(GDB_PIDS);
	if (pipe(attached) < 0 || (gdb_pid = fork()) < 0)
		err(GAVE_UP, "cannot start gdb");
	if (gdb_pid == 0)
		run_gdb(pid, script, attached[1]);
	close(attached[1]);
	if (read(attached[0], &byte, 1) != 1)
		errx(GAVE_UP, "gdb has not attached");
	close(attached[0]);
	sandbox_set_last_pid(last_pid);
	set_debugged(pid);
	return true;
}

bool debugger_is_running(void)
{
	if (gdb_pid != 0 && process_has_ended(gdb_pid, 0)) {
		gdb_pid = 0;
		set_debugged(0);
	}
	return gdb_pid != 0;
}
