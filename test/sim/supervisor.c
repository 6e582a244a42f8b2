/*
 * supervisor.c - the program `sim`, process 1 of a simulation; launch.py starts it
 *
 *     sim [OPTION...] SEED [NAME=VALUE...] PROGRAM [ARGUMENT...]
 *
 * It makes the shared memory, starts the program with only the given environment, and takes the baton from
 * processes that end. The program writes to a file, because the reader of a pipe would not be simulated.
 */
#include <err.h>
#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <linux/futex.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/personality.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "supervisor.h"

#define OUTPUT      OWN_FOLDER "/output"
#define MAX_FILES   8192
#define MAX_SILENCE 120                /* real seconds without a system call */

static struct {
	const char *syscalls, *keep, *gdb_script;
	int64_t gdb_at;
	int gdb_pid;
} options = { .gdb_at = NEVER };

static void read_options(int argc, char **argv)
{
	static const struct option known[] = {
		{ "syscalls", 1, NULL, 's' }, { "keep", 1, NULL, 'k' }, { "gdb", 1, NULL, 'g' },
		{ "gdb-pid", 1, NULL, 'p' }, { "gdb-script", 1, NULL, 'x' }, { 0 },
	};

	for (int option; (option = getopt_long(argc, argv, "+", known, NULL)) != -1; ) {
		switch (option) {
		case 's': options.syscalls = optarg; break;
		case 'k': options.keep = optarg; break;
		case 'g': options.gdb_at = BOOT + (int64_t)(strtod(optarg, NULL) * SECOND); break;
		case 'p': options.gdb_pid = number_at(optarg); break;
		case 'x': options.gdb_script = optarg; break;
		default: exit(GAVE_UP);
		}
	}
	if (argc - optind < 2)
		errx(GAVE_UP, "a seed and a program are needed; use test/sim/run");
}

#define ONE_OF(rng, ...) ((int64_t[]){ __VA_ARGS__ })[roll(rng) % (sizeof((int64_t[]){ __VA_ARGS__ }) / 8)]

/* Each seed gets a machine, a disk and a network of another speed. With seed 0, all are fast. */
static void choose_timing(void)
{
	uint64_t rng = ~world->seed;

	world->switch_odds = ONE_OF(&rng, 10, 50, 500);
	if (world->seed == 0)
		return;
	world->stall_odds = ONE_OF(&rng, 0, 100, 500, 2000);
	world->max_stall = ONE_OF(&rng, 1, 10, 50) * MS;
	world->max_sync = ONE_OF(&rng, 1, 10, 50) * MS;
	world->max_latency = ONE_OF(&rng, 0, 1, 10) * MS;
	world->max_lag = ONE_OF(&rng, 0, 20) * MS;
}

static void make_world(uint64_t seed)
{
	const char *trace = options.syscalls != NULL ? options.syscalls : "/dev/null";
	int fd = open(WORLD_FILE, O_RDWR | O_CREAT, 0);
	struct stat s;

	/* All pages are allocated now, so that the free space of the tmpfs depends on the programs alone. */
	if (fd < 0 || fchmod(fd, 0666) < 0 || fallocate(fd, 0, 0, sizeof *world) < 0 || fstat(fd, &s) < 0)
		err(GAVE_UP, WORLD_FILE);
	world_map();
	world->device = s.st_dev;
	world->real_start = time(NULL) - 600;
	world->now = BOOT;
	world->gdb_at = options.gdb_at;
	world->limit = earlier(options.gdb_at, END_OF_TIME);
	world->is_tracing = options.syscalls != NULL;
	world->seed = seed;
	world_seed();
	choose_timing();
	if ((fd = open(trace, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND, 0644)) < 0)
		err(GAVE_UP, "%s", trace);
	if (dup2(fd, TRACE_FD) < 0 || dup2(epoll_create1(0), READY_FD) < 0)
		err(GAVE_UP, "cannot open descriptor %d", TRACE_FD);
}

/* Programs size tables and stacks by their limits, which must not depend on the caller's shell. */
static void set_limit(int resource, rlim_t value)
{
	struct rlimit limit = { 0 };

	getrlimit(resource, &limit);
	limit.rlim_cur = limit.rlim_max = value < limit.rlim_max ? value : limit.rlim_max;
	setrlimit(resource, &limit);
}

static _Noreturn void execute(char **words)
{
	dup2(open("/dev/null", O_RDONLY), STDIN_FILENO);
	dup2(open(OUTPUT, O_WRONLY | O_APPEND), STDOUT_FILENO);
	dup2(STDOUT_FILENO, STDERR_FILENO);
	SYS(close_range, 3, READY_FD - 1, 0);
	for (int n = 1; n < NSIG; n++)
		signal(n, SIG_DFL);
	SYS(rt_sigprocmask, SIG_SETMASK, &(uint64_t){ 0 }, 0, 8);
	setsid();
	set_limit(RLIMIT_NOFILE, MAX_FILES);
	set_limit(RLIMIT_STACK, 8 << 20);
	set_limit(RLIMIT_CORE, 0);
	if (personality(ADDR_NO_RANDOMIZE) < 0)
		err(GAVE_UP, "cannot turn off address randomisation");
	clearenv();
	for (; words[1] != NULL && words[0][0] != '/' && strchr(words[0], '=') != NULL; words++)
		putenv(words[0]);
	setenv("LD_PRELOAD", LIBRARY, 1);
	execvp(words[0], words);
	err(GAVE_UP, "%s", words[0]);
}

static int start(char **words)
{
	struct thread *first = thread_new();
	int pid = fork();

	if (pid < 0)
		err(GAVE_UP, "fork");
	first->pid = pid != 0 ? pid : getpid();
	if (pid == 0)
		execute(words);
	return pid;
}

static void show_output(int fd)
{
	char bytes[4096];

	for (ssize_t n; (n = read(fd, bytes, sizeof bytes)) > 0; fflush(stdout))
		fwrite(bytes, 1, n, stdout);
}

/* If the process does not exist yet, the simulation goes on for a moment. */
static void pause_for_debugger(void)
{
	bool is_attached = debugger_attach(options.gdb_pid, options.gdb_script);

	world->gdb_at = is_attached ? NEVER : world->now + 5 * MS;
	world->limit = earlier(world->gdb_at, END_OF_TIME);
	world->is_at_limit = false;
	baton_pass();
	SYS(futex, &ME->go, FUTEX_WAKE, 1);
}

/* Waits a short real time for the running process to end. An exit is announced, and a crash is not. */
static bool take_baton_from_ended_process(void)
{
	struct timespec wait = { .tv_nsec = world->limit < END_OF_TIME ? 100 * US : 50 * MS };
	int exiting, pid;

	SYS(futex, &world->exiting_pid, FUTEX_WAIT, 0, &wait);
	exiting = world->exiting_pid;
	pid = exiting != 0 ? exiting : ME->pid;
	if (!process_has_ended(pid, exiting != 0 ? -1 : 0) || pid != ME->pid || world->is_at_limit)
		return false;
	world->exiting_pid = 0;
	process_forget(pid);
	return true;
}

static int exit_status(int status)
{
	return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

/* Returns the program's exit status. */
static int supervise(int program, int output)
{
	time_t progress_at = time(NULL);

	for (uint64_t calls = 0; time(NULL) - progress_at < MAX_SILENCE; show_output(output)) {
		int pid, status;

		if (world->is_at_limit && world->limit == END_OF_TIME) {
			warnx("all threads wait for ever, or two hours of virtual time have passed");
			return GAVE_UP;
		}
		if (world->is_at_limit)
			pause_for_debugger();
		if (take_baton_from_ended_process()) {
			while ((pid = waitpid(-1, &status, WNOHANG)) > 0)
				if (pid == program)
					return exit_status(status);
			baton_pass();
		}
		if (debugger_is_running() || world->calls != calls)
			calls = world->calls, progress_at = time(NULL);
	}
	warnx("thread %d of process %d spins, or blocks in a call that is not simulated", ME->tid, ME->pid);
	return GAVE_UP;
}

static void end_processes(void)
{
	EACH_THREAD(t) {
		kill(t->pid, SIGKILL);
	}
	while (debugger_is_running())
		usleep(50000);
}

static void keep_files(const char *folder)
{
	int status = 0, pid = fork();

	if (pid == 0) {
		execlp("cp", "cp", "-rT", "--remove-destination", "--", TMP_FOLDER, folder, NULL);
		err(GAVE_UP, "cp");
	}
	if (pid < 0 || waitpid(pid, &status, 0) < 0 || status != 0)
		errx(GAVE_UP, "cannot copy the files to %s", folder);
}

int main(int argc, char **argv)
{
	int output, status;

	read_options(argc, argv);
	if (options.gdb_at != NEVER && options.gdb_script == NULL)
		signal(SIGINT, SIG_IGN);       /* Ctrl-C is for gdb */
	sandbox_enter();
	output = open(OUTPUT, O_RDONLY | O_CREAT, 0666);
	make_world(strtoull(argv[optind], NULL, 10));
	status = supervise(start(argv + optind + 1), output);
	show_output(output);
	end_processes();
	if (options.gdb_at != NEVER && (world->limit != END_OF_TIME || options.gdb_at >= END_OF_TIME))
		warnx("gdb was not started: the process did not run at or after that time");
	if (options.keep != NULL)
		keep_files(options.keep);
	printf("sim: trace %016" PRIx64 ", %" PRIu64 " system calls, %.1f s of virtual time\n",
		world->hash, world->calls, (double)(world->now - BOOT) / SECOND);
	return status;
}
