/*
 * main/rejoin.c - see rejoin.h
 */
#include "main/rejoin.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "loop/pause.h"
#include "main/inside.h"
#include "main/notify.h"
#include "main/slow_start.h"
#include "base/ban.h"

#define ORDER        "MEERKAT_REJOIN"  /* "<pid of the first process> <bytes in base64>" */
#define POLL_MS      10
#define REPEAT_MS    1000
#define CHILDREN_MAX 4096              /* bytes of their list                   */

static char **arguments;
static bool is_rejoining;
static char *for_next;                 /* in base64, or NULL                    */
static struct mk_str from_former;
static char *former_children;          /* their pids as text; NULL: none or unknown */
static _Atomic bool is_requested, is_stopping;
static void (*before_end)(void);

/* ---- the process that ends ----------------------------------------------------------------- */

void mk_rejoin_before_end(void (*fn)(void)) { before_end = fn; }

static _Noreturn void exit_paused(void)
{
	if (before_end != NULL)
		before_end();
	mk_log(NULL, MK_NOTICE, "server has stopped without a lease; its next start replays the journal",
		NULL);
	_exit(0);
}

_Noreturn void mk_rejoin_fail_start(void)
{
	if (before_end != NULL)
		before_end();
	_exit(1);
}

void mk_rejoin_note_pause(void)
{
	if (is_stopping)
		exit_paused();
}

void mk_rejoin_hand_on(struct mk_str bytes)
{
	for_next = mk_alloc(2 * bytes.n + 4);
	if (bytes.n != 0)
		mk_base64_encode(for_next, bytes.p, bytes.n);
}

void mk_rejoin_request(void)
{
	is_requested = true;
	mk_app_quit();
	mk_rejoin_note_pause();
}

/* Not setenv: workers still run, and a library may be reading the environment. */
static _Noreturn void execute_again(void)
{
	struct mk_buf order = { 0 };
	char **env;
	size_t n = 0;

	mk_notify("STATUS=Restarting to rejoin the cluster");
	if (before_end != NULL)
		before_end();
	while (environ[n] != NULL)
		n++;
	env = memcpy(mk_alloc((n + 2) * sizeof *env), environ, n * sizeof *env);
	mk_buf_printf(&order, ORDER "=%d %s", (int)mk_takeover_first(), for_next != NULL ? for_next : "");
	env[n] = mk_buf_z(&order);
	execve(mk_program_path(), arguments, env);
	mk_log(NULL, MK_ERROR, "the program can't be executed again", "program=%s reason=%s",
		mk_program_path(), strerror(errno));
	_exit(1);
}

void mk_rejoin_before_stop(bool is_signalled)
{
	if (is_requested && !is_signalled) {
		mk_upgrade_cancel();
		execute_again();
	}
	is_stopping = true;
	if (is_requested || mk_server_is_paused())
		exit_paused();
}

/* ---- the process that starts --------------------------------------------------------------- */

static void read_bytes(const char *text)
{
	char *bytes = mk_alloc(strlen(text) + 1);
	int n = mk_base64_decode_lines(bytes, text, strlen(text));

	from_former = (struct mk_str){ bytes, n > 0 ? (size_t)n : 0 };
}

struct mk_str mk_rejoin_handed_on(void) { return from_former; }

void mk_rejoin_find_order(char **argv)
{
	const char *order = getenv(ORDER);
	int fd;

	arguments = argv;
	if (order == NULL)
		return;
	is_rejoining = true;
	mk_takeover_set_first((pid_t)strtol(order, NULL, 10));
	read_bytes(order + strcspn(order, " "));
	unsetenv(ORDER);
	fd = open("/proc/thread-self/children", O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return;
	former_children = mk_alloc(CHILDREN_MAX + 1);
	(void)!read(fd, former_children, CHILDREN_MAX);
	close(fd);
}

bool mk_is_rejoining(void) { return is_rejoining; }

/* The helper processes of the former program have ended when their pipes closed. */
static void reap_former_children(void)
{
	char *at = former_children;

	for (long pid; at != NULL && (pid = strtol(at, &at, 10)) > 0;)
		waitpid((pid_t)pid, NULL, WNOHANG);
	mk_free(former_children);
	former_children = NULL;
}

/* SIGHUP stays pending until the server runs. */
static bool wait_for_stop_signal(void)
{
	sigset_t set;
	int sig;

	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGINT);
	sigaddset(&set, SIGUSR1);
	sig = sigtimedwait(&set, NULL, &(struct timespec){ 0, POLL_MS * 1000000L });
	if (sig == SIGUSR1)
		mk_app_reopen_log();
	return sig == SIGTERM || sig == SIGINT;
}

_Noreturn void mk_rejoin_repeat_start(const char *why)
{
	mk_log(NULL, MK_WARN, "storage was lost during the start, which is repeated", "reason=%.*s",
		(int)strcspn(why, "\n"), why);
	for (int ms = 0; ms < REPEAT_MS; ms += POLL_MS)
		if (wait_for_stop_signal())
			exit_paused();
	if (for_next == NULL)
		mk_rejoin_hand_on(from_former);
	execute_again();
}

void mk_rejoin_await_lease(void)
{
	while (mk_server_is_paused()) {
		struct pollfd first = { mk_takeover_first_fd(), POLLIN, 0 };

		if (wait_for_stop_signal() || poll(&first, 1, 0) > 0)
			exit_paused();
		if (mk_calls_quit())
			mk_rejoin_before_stop(false);
		if (mk_server_is_paused())
			mk_slow_start_poll();
	}
	reap_former_children();
}
