/*
 * suite/daemon.c - a database server of a test program's own
 */
#include "daemon.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <glob.h>
#include <grp.h>
#include <pwd.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <meerkat/types.h>

static char folder[64];
static pid_t server, owner;
static const struct passwd *user;      /* who runs it; NULL: we do              */
static int last_signal;
static mk_usec patience;

void daemon_skip(const char *why)
{
	fprintf(stderr, "skipped: %s\n", why);
	exit(77);
}

void daemon_fail(const char *what)
{
	fprintf(stderr, "the server of this test: %s (see %s/log)\n", what, folder);
	folder[0] = '\0';              /* kept                                  */
	exit(1);
}

static pid_t spawn(char *const argv[])
{
	char log[80];

	snprintf(log, sizeof log, "%s/log", folder);
	pid_t pid = fork();
	if (pid != 0)
		return pid;
	int fd = open(log, O_WRONLY | O_CREAT | O_APPEND, 0666);
	int null = open("/dev/null", O_RDONLY);
	if (fd < 0 || dup2(null, 0) < 0 || dup2(fd, 1) < 0 || dup2(fd, 2) < 0 ||
	    (user != NULL && (setgroups(0, NULL) != 0 || setgid(user->pw_gid) != 0 ||
	                      setuid(user->pw_uid) != 0)) || chdir(folder) != 0)
		_exit(126);
	setpgid(0, 0);
	prctl(PR_SET_PDEATHSIG, last_signal);
	execv(argv[0], argv);
	_exit(127);
}

static int remove_one(const char *path, const struct stat *, int, struct FTW *)
{
	return remove(path);
}

static void at_end(void)
{
	if (getpid() != owner)
		return;
	daemon_stop(last_signal);
	if (folder[0] != '\0')
		nftw(folder, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

const char *daemon_folder(const char *prefix, const char *const *users, int crash)
{
	if (getuid() == 0) {
		for (; user == NULL && *users != NULL; users++)
			user = getpwnam(*users);
		if (user == NULL && (user = getpwnam("nobody")) == NULL)
			daemon_skip("there is no user but root");
	}
	owner = getpid();
	last_signal = crash;
	snprintf(folder, sizeof folder, "/tmp/%s-XXXXXX", prefix);
	if (mkdtemp(folder) == NULL || (user != NULL && chown(folder, user->pw_uid, user->pw_gid) != 0))
		daemon_fail(strerror(errno));
	atexit(at_end);
	return folder;
}

void daemon_prepare(char *const argv[])
{
	int status = -1;
	pid_t pid = spawn(argv);

	if (pid < 0 || waitpid(pid, &status, 0) != pid || status != 0)
		daemon_fail(argv[0]);
}

void daemon_start(char *const argv[])
{
	server = spawn(argv);
	patience = mk_now_usec() + 60 * 1000000;
}

void daemon_wait(void)
{
	if (mk_now_usec() > patience || waitpid(server, NULL, WNOHANG) != 0)
		daemon_fail("the server doesn't start");
	usleep(10000);
}

void daemon_stop(int signal)
{
	if (server <= 0)
		return;
	kill(server, signal);
	waitpid(server, NULL, 0);
	server = 0;
}

void daemon_signal(int signal)
{
	char *end, file[64], text[512];
	glob_t g;

	/* Its processes are its children; each has a group of its own. */
	kill(server, signal);
	/* Its threads can still answer until the last one has stopped. */
	if (signal == SIGSTOP)
		waitid(P_PID, (id_t)server, &(siginfo_t){ 0 }, WSTOPPED | WEXITED | WNOWAIT);
	if (glob("/proc/[0-9]*/stat", 0, NULL, &g) != 0)
		return;
	for (size_t i = 0; i < g.gl_pathc; i++) {
		snprintf(file, sizeof file, "%s", g.gl_pathv[i]);
		int fd = open(file, O_RDONLY);
		ssize_t n = fd >= 0 ? read(fd, text, sizeof text - 1) : -1;
		if (fd >= 0)
			close(fd);
		text[n > 0 ? n : 0] = '\0';
		end = strrchr(text, ')');      /* pid (name) state parent ...   */
		if (end != NULL && strlen(end) > 4 && atoi(end + 4) == (int)server)
			kill((pid_t)atoi(text), signal);
	}
	globfree(&g);
}
