/*
 * meerkat-pam.c - checks passwords by PAM for the unprivileged server
 *
 * A service of its own, as root. It listens on a socket, which systemd may have opened, and talks
 * to the user of the server and to root alone. Each connection has a process, since PAM waits, and
 * its modules are third-party code. The protocol is that of ejabberd's external programs. A request
 * that PAM can't decide now gets no answer.
 */
#include <errno.h>
#include <getopt.h>
#include <poll.h>
#include <pwd.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <syslog.h>
#include <unistd.h>

#include <security/pam_appl.h>

#include <meerkat/io.h>

#define SYSTEMD_FD 3
#define CLIENTS_MAX 256
#define PACKET_MAX 4096

static struct { const char *socket, *service, *user, *pam_folder; } options = {
	"/run/meerkat-pam.socket", "meerkat", "meerkat", NULL };

static void fail(const char *what)
{
	fprintf(stderr, "meerkat-pam: %s: %s\n", what, strerror(errno));
	exit(1);
}

/* ---- PAM -------------------------------------------------------------------------------- */

/* Answers prompts without echo with the password. Other prompts can't be answered. */
static int converse(int n, const struct pam_message **message, struct pam_response **out, void *password)
{
	struct pam_response *r = n > 0 && n <= PAM_MAX_NUM_MSG ? calloc((size_t)n, sizeof *r) : NULL;

	if (r == NULL)
		return PAM_CONV_ERR;
	for (int i = 0; i < n; i++)
		if (message[i]->msg_style == PAM_PROMPT_ECHO_OFF)
			r[i].resp = strdup(password);
	*out = r;
	return PAM_SUCCESS;
}

static int begin(const char *user, const struct pam_conv *conv, pam_handle_t **h)
{
	return options.pam_folder != NULL
		? pam_start_confdir(options.service, user, conv, options.pam_folder, h)
		: pam_start(options.service, user, conv, h);
}

enum answer { NO, YES, LATER };

static enum answer answer_of(int r)
{
	switch (r) {
	case PAM_SUCCESS: return YES;
	/* Not PAM_SYSTEM_ERR: with that pam_exec says that its command has said no. */
	case PAM_AUTHINFO_UNAVAIL: case PAM_SERVICE_ERR: case PAM_BUF_ERR: case PAM_ABORT: case PAM_OPEN_ERR:
	case PAM_SYMBOL_ERR: case PAM_MODULE_UNKNOWN: case PAM_TRY_AGAIN: return LATER;
	default: return NO;
	}
}

static enum answer check(const char *user, char *password)
{
	const struct pam_conv conv = { converse, password };
	pam_handle_t *h = NULL;
	int r = begin(user, &conv, &h);

	if (r != PAM_SUCCESS)
		return LATER;
	pam_set_item(h, PAM_TTY, "xmpp");
	r = pam_authenticate(h, PAM_SILENT | PAM_DISALLOW_NULL_AUTHTOK);
	if (r == PAM_SUCCESS)
		r = pam_acct_mgmt(h, PAM_SILENT | PAM_DISALLOW_NULL_AUTHTOK);
	if (answer_of(r) == LATER)
		syslog(LOG_ERR, "PAM can't tell: %s", pam_strerror(h, r));
	pam_end(h, r);
	return answer_of(r);
}

static enum answer exists(const char *user)
{
	errno = 0;
	if (getpwnam(user) != NULL)
		return YES;
	/* getpwnam(3) lists these for a name that is not found. */
	return errno == 0 || errno == ENOENT || errno == ESRCH || errno == EBADF || errno == EPERM ? NO
		: LATER;
}

/* ---- a connection -------------------------------------------------------------------------- */

static bool take(int fd, char *p, size_t n) { return mk_read_fully(fd, p, n, MK_NO_OFFSET) == (ssize_t)n; }

/* "auth:USER:DOMAIN:PASSWORD", "isuser:USER:DOMAIN" */
static enum answer answer(char *question)
{
	char *left = question, *what = strsep(&left, ":"), *user = strsep(&left, ":"),
		*domain = strsep(&left, ":");

	if (user == NULL || domain == NULL || *user == '\0')
		return NO;
	if (strcmp(what, "isuser") == 0)
		return exists(user);
	return strcmp(what, "auth") == 0 && left != NULL && *left != '\0' ? check(user, left) : NO;
}

static void serve(int fd)
{
	char question[PACKET_MAX + 1];
	uint8_t head[2];

	while (take(fd, (char *)head, 2)) {
		size_t n = (size_t)head[0] << 8 | head[1];
		if (n > PACKET_MAX || !take(fd, question, n))
			return;
		question[n] = '\0';
		/* A NUL would end the password early. */
		enum answer a = strlen(question) == n ? answer(question) : NO;
		explicit_bzero(question, sizeof question);
		if (a == LATER || write(fd, (char[]){ 0, 2, 0, (char)a }, 4) != 4)
			return;
	}
}

/* ---- the service ------------------------------------------------------------------------------ */

static bool may_ask(int fd)
{
	const struct passwd *server = getpwnam(options.user);
	struct ucred c;
	socklen_t n = sizeof c;

	return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &c, &n) == 0 &&
	       (c.uid == 0 || c.uid == geteuid() || (server != NULL && c.uid == server->pw_uid));
}

static int listen_here(void)
{
	struct sockaddr_un a = { .sun_family = AF_UNIX };
	const struct passwd *server = getpwnam(options.user);
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct stat st;

	if (strlen(options.socket) >= sizeof a.sun_path) {
		errno = ENAMETOOLONG;
		fail(options.socket);
	}
	memcpy(a.sun_path, options.socket, strlen(options.socket));
	if (lstat(options.socket, &st) == 0 && !S_ISSOCK(st.st_mode)) {
		errno = EEXIST;
		fail(options.socket);
	}
	unlink(options.socket);
	mode_t before = umask(0177);
	if (fd < 0 || bind(fd, (const struct sockaddr *)&a, sizeof a) < 0 || listen(fd, 128) < 0)
		fail(options.socket);
	if (server != NULL && geteuid() == 0 && chown(options.socket, server->pw_uid, (gid_t)-1) < 0)
		fail(options.socket);
	umask(before);                 /* PAM's modules may make files, too     */
	return fd;
}

/* Serves until one of the blocked signals in `stops` arrives. Open connections keep their processes. */
static void run(int listener, const sigset_t *stops)
{
	int signals = signalfd(-1, stops, SFD_CLOEXEC);
	unsigned clients = 0;

	if (signals < 0)
		fail("signalfd");
	for (;;) {
		struct pollfd p[] = { { .fd = signals, .events = POLLIN },
			{ .fd = listener, .events = POLLIN } };
		int ready = poll(p, clients < CLIENTS_MAX ? 2 : 1, clients > 0 ? 1000 : -1);
		if (p[0].revents != 0)
			return;
		while (clients > 0 && waitpid(-1, NULL, WNOHANG) > 0)
			clients--;
		int fd = ready > 0 ? accept(listener, NULL, NULL) : -1;
		if (fd < 0)
			continue;
		pid_t child = may_ask(fd) ? fork() : -1;
		if (child == 0) {
			close(listener);
			close(signals);
			sigprocmask(SIG_UNBLOCK, stops, NULL);
			serve(fd);
			exit(0);
		}
		clients += child > 0;
		close(fd);
	}
}

static void usage(FILE *to)
{
	fprintf(to, "usage: meerkat-pam [--socket PATH] [--service NAME] [--user NAME] "
		"[--pam-folder PATH]\n\n"
		"Checks passwords by PAM for the plugin pam of Meerkat.\n\n"
		"  --socket PATH      where it listens, unless systemd does (%s)\n"
		"  --service NAME     name of the PAM service (%s)\n"
		"  --user NAME        who may ask, besides root (%s)\n"
		"  --pam-folder PATH  folder of the PAM services (the system's)\n",
		options.socket, options.service, options.user);
}

int main(int argc, char **argv)
{
	static const struct option known[] = { { "socket", required_argument, NULL, 's' },
		{ "service", required_argument, NULL, 'n' }, { "user", required_argument, NULL, 'u' },
		{ "pam-folder", required_argument, NULL, 'p' }, { "help", no_argument, NULL, 'h' }, { 0 } };
	const char *fds = getenv("LISTEN_FDS"), *pid = getenv("LISTEN_PID");
	sigset_t stops;
	int c;

	while ((c = getopt_long(argc, argv, "", known, NULL)) != -1)
		switch (c) {
		case 's': options.socket = optarg; break;
		case 'n': options.service = optarg; break;
		case 'u': options.user = optarg; break;
		case 'p': options.pam_folder = optarg; break;
		case 'h': usage(stdout); return 0;
		default: usage(stderr); return 2;
		}
	if (optind < argc) {
		usage(stderr);
		return 2;
	}
	sigemptyset(&stops);
	sigaddset(&stops, SIGTERM);
	sigaddset(&stops, SIGINT);
	sigprocmask(SIG_BLOCK, &stops, NULL);
	signal(SIGPIPE, SIG_IGN);
	openlog("meerkat-pam", LOG_PID, LOG_AUTHPRIV);
	bool is_given = fds != NULL && strcmp(fds, "1") == 0 && pid != NULL &&
		strtol(pid, NULL, 10) == (long)getpid();
	run(is_given ? SYSTEMD_FD : listen_here(), &stops);
	return 0;
}
