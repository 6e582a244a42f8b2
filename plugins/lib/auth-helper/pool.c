/*
 * auth-helper/pool.c - a pool of password helpers: processes or connections that answer yes or no
 *
 * With ejabberd's protocol a process has two pipes. With lines it has a terminal, as under Prosody: on a pipe
 * most languages would keep the answer back until there are some KB of it.
 *
 * The lock is not held during any wait, except the one for a free process.
 */
#include "pool.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>
#include <meerkat/backoff.h>
#include <meerkat/io.h>

#include "../spawn/process.h"
#include "words.h"

#define END_USEC INT64_C(500000)       /* time for a helper to exit         */

struct process {
	struct process *next;
	pid_t pid;                     /* 0: it is a connection                 */
	int to, from;                  /* the same descriptor, except for pipes */
	char *program;                 /* or the path of the socket             */
	bool is_fresh;                 /* has not answered yet                  */
	bool by_lines;
};
struct pool {
	char *last_fault;              /* under the lock; or NULL               */
	struct mk_inst *inst;
	struct mk_breaker *log_limit;
	pthread_mutex_t lock;
	pthread_cond_t left;
	/* under the lock */
	struct process *idle;
	unsigned running;              /* idle ones, too                        */
};

/* ---- a process ------------------------------------------------------------------------ */

static void shut(int *fd)
{
	if (*fd >= 0)
		close(*fd);
	*fd = -1;
}

static void process_free(struct process *x)
{
	shut(&x->to);
	shut(&x->from);
	mk_free(x->program);
	mk_free(x);
}

/* Opens both ends of a pseudo-terminal without echo. */
static bool open_terminal(int *ours, int *its)
{
	struct termios t;
	char name[64];

	*its = -1;
	*ours = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC);
	if (*ours < 0)
		return false;
	if (grantpt(*ours) == 0 && unlockpt(*ours) == 0 && ptsname_r(*ours, name, sizeof name) == 0)
		*its = open(name, O_RDWR | O_NOCTTY | O_CLOEXEC);
	if (*its >= 0 && tcgetattr(*its, &t) == 0) {
		t.c_lflag &= ~(tcflag_t)(ECHO | ECHONL | ISIG);
		t.c_oflag &= ~(tcflag_t)OPOST;
		if (tcsetattr(*its, TCSANOW, &t) == 0)
			return true;
	}
	shut(ours);
	shut(its);
	return false;
}

/* 0, or errno. */
static int join(struct process *x, const char *path)
{
	struct sockaddr_un a = { .sun_family = AF_UNIX };
	size_t n = strlen(path);

	if (n >= sizeof a.sun_path)
		return ENAMETOOLONG;
	memcpy(a.sun_path, path, n);
	x->from = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	if (x->from < 0 || connect(x->from, (const struct sockaddr *)&a, sizeof a) < 0)
		return errno;
	x->to = fcntl(x->from, F_DUPFD_CLOEXEC, 0);
	return x->to < 0 ? errno : 0;
}

static struct process *connect_to(const char *path, const char **why_out)
{
	struct process *x = mk_alloc(sizeof *x);
	int e;

	*x = (struct process){ .to = -1, .from = -1, .is_fresh = true, .program = mk_strdup(path) };
	e = join(x, path);
	if (e == 0) {
		fcntl(x->from, F_SETFL, O_NONBLOCK);
		return x;
	}
	*why_out = strerror(e);
	process_free(x);
	return NULL;
}

/* NULL: why_out tells the reason. */
static struct process *process_start(const struct pool_conf *c, const char **why_out)
{
	struct mk_arena *a = mk_arena_new();
	struct process *x = mk_alloc(sizeof *x);
	char **words = words_of(a, c->program);
	int in[2] = { -1, -1 }, out[2] = { -1, -1 }, e = 0;

	*x = (struct process){ .to = -1, .from = -1, .is_fresh = true, .by_lines = c->by_lines };
	if (c->by_lines) {
		if (open_terminal(&x->from, &in[0]))
			x->to = fcntl(x->from, F_DUPFD_CLOEXEC, 0);
		out[1] = in[0] >= 0 ? fcntl(in[0], F_DUPFD_CLOEXEC, 0) : -1;
	} else if (pipe2(in, O_CLOEXEC) == 0 && pipe2(out, O_CLOEXEC) == 0) {
		x->to = in[1];
		x->from = out[0];
	}
	if (x->to < 0 || x->from < 0 || out[1] < 0 || words == NULL) {
		e = EMFILE;
	} else {
		pid_t pid = mk_spawn((const char *const *)words, in[0], out[1], true);

		e = pid < 0 ? errno : 0;
		x->pid = pid < 0 ? 0 : pid;
	}
	shut(&in[0]);
	shut(&out[1]);
	mk_arena_free(&a);
	if (e == 0) {
		fcntl(x->to, F_SETFL, O_NONBLOCK);
		fcntl(x->from, F_SETFL, O_NONBLOCK);
		x->program = mk_strdup(c->program);
		return x;
	}
	if (!c->by_lines && x->to < 0)
		shut(&in[1]);
	shut(&x->to);
	shut(&x->from);
	mk_free(x);
	*why_out = strerror(e);
	return NULL;
}

static void process_kill(struct process *x)
{
	if (x->pid != 0) {
		kill(-x->pid, SIGKILL);
		while (waitpid(x->pid, NULL, 0) < 0 && errno == EINTR)
			;
	}
	process_free(x);
}

/* How a process that has closed its output ended. NULL if it still runs. It is left for process_kill. */
static const char *describe_end(const struct process *x, char *text, size_t size)
{
	mk_usec until = mk_now_usec() + END_USEC;
	char status[SPAWN_TEXT_MAX];
	siginfo_t end = { 0 };

	while (waitid(P_PID, (id_t)x->pid, &end, WEXITED | WNOHANG | WNOWAIT) == 0 && end.si_pid == 0 &&
	       mk_now_usec() < until)
		poll(NULL, 0, 5);
	if (end.si_pid == 0)
		return NULL;
	spawn_describe(end.si_code == CLD_EXITED ? W_EXITCODE(end.si_status, 0) : end.si_status, status);
	snprintf(text, size, "it has ended: it %s", status);
	return text;
}

/* ---- an answer -------------------------------------------------------------------------- */

enum answer { NO, YES, LATE, ENDED, NONSENSE };

/* false: it was not ready in time. */
static bool ready(int fd, short what, mk_usec until)
{
	struct pollfd p = { .fd = fd, .events = what };

	for (;;) {
		mk_usec left = until - mk_now_usec();
		int r = poll(&p, 1, left > 0 ? (int)(left / 1000) + 1 : 0);
		if (r > 0)
			return true;
		if (r == 0 && left <= 0)
			return false;
		if (r < 0 && errno != EINTR)
			return false;
	}
}

/* YES: all of it was written. */
static enum answer send_all(const struct process *x, const char *p, size_t n, mk_usec until)
{
	while (n != 0) {
		ssize_t done = write(x->to, p, n);
		if (done > 0) {
			p += done;
			n -= (size_t)done;
		} else if (errno != EAGAIN && errno != EINTR) {
			return ENDED;
		} else if (errno == EAGAIN && !ready(x->to, POLLOUT, until)) {
			return LATE;
		}
	}
	return YES;
}

/* Returns YES once *n bytes, `least` or more, have been read. */
static enum answer take(const struct process *x, char *p, size_t least, size_t room, size_t *n, mk_usec until)
{
	for (*n = 0; *n < least; ) {
		ssize_t done = read(x->from, p + *n, room - *n);
		if (done > 0)
			*n += (size_t)done;
		else if (done == 0 || (errno != EAGAIN && errno != EINTR))
			return ENDED;
		else if (errno == EAGAIN && !ready(x->from, POLLIN, until))
			return LATE;
	}
	return YES;
}

/* Two bytes of length, which is 2, then a number of two bytes, 0 or 1. */
static enum answer read_packet(const struct process *x, mk_usec until)
{
	char p[4];
	size_t n;
	enum answer a = take(x, p, sizeof p, sizeof p, &n, until);

	if (a != YES)
		return a;
	return memcmp(p, "\0\2\0", 3) != 0 || (p[3] != 0 && p[3] != 1) ? NONSENSE : p[3] == 1 ? YES : NO;
}

/* "1" or "0"; some end the line and some don't. */
static enum answer read_line(const struct process *x, mk_usec until)
{
	char p[64], *at;
	size_t n;

	do {
		enum answer a = take(x, p, 1, sizeof p, &n, until);
		if (a != YES)
			return a;
		while (n > 0 && strchr("\r\n", p[n - 1]) != NULL && p[n - 1] != '\0')
			n--;
		for (at = p; n > 0 && (*at == '\r' || *at == '\n'); at++)
			n--;
	} while (n == 0);
	return n != 1 || (*at != '0' && *at != '1') ? NONSENSE : *at == '1' ? YES : NO;
}

static enum answer ask(const struct process *x, struct mk_str question, mk_usec until)
{
	char head[2] = { (char)(question.n >> 8), (char)question.n };
	enum answer a = x->by_lines ? YES : send_all(x, head, sizeof head, until);

	if (a == YES)
		a = send_all(x, question.p, question.n, until);
	if (a == YES && x->by_lines)
		a = send_all(x, "\n", 1, until);
	if (a != YES)
		return a;
	return x->by_lines ? read_line(x, until) : read_packet(x, until);
}

/* An idle helper must have no output, except the end of its last line. */
static bool is_silent(const struct process *x)
{
	struct pollfd p = { .fd = x->from, .events = POLLIN };
	char c;

	while (poll(&p, 1, 0) > 0)
		if (!x->by_lines || read(x->from, &c, 1) != 1 || (c != '\r' && c != '\n'))
			return false;
	return true;
}

/* ---- the pool ---------------------------------------------------------------------------- */

struct pool *pool_new(struct mk_inst *i)
{
	struct pool *p = mk_alloc(sizeof *p);
	pthread_condattr_t monotonic;

	p->inst = i;
	p->log_limit = mk_breaker_new(1000, 10000);
	pthread_mutex_init(&p->lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&p->left, &monotonic);
	pthread_condattr_destroy(&monotonic);
	return p;
}

/* Helpers exit when their input closes. Those that don't are killed. */
static void end_all(struct process *first)
{
	mk_usec until = mk_now_usec() + END_USEC;

	for (struct process *x = first; x != NULL; x = x->next) {
		shut(&x->to);
		shut(&x->from);
		if (x->pid != 0)
			kill(-x->pid, SIGTERM);
	}
	while (first != NULL) {
		struct process *x = first;
		if (x->pid != 0 && mk_now_usec() < until && waitpid(x->pid, NULL, WNOHANG) == 0) {
			nanosleep(&(struct timespec){ 0, 5000000 }, NULL);
			continue;
		}
		first = x->next;
		process_kill(x);
	}
}

void pool_free(struct pool **pp)
{
	struct pool *p = *pp;

	*pp = NULL;
	if (p == NULL)
		return;
	end_all(p->idle);
	pthread_cond_destroy(&p->left);
	pthread_mutex_destroy(&p->lock);
	mk_breaker_free(&p->log_limit);
	mk_free(p->last_fault);
	mk_free(p);
}

/* Waits for a free slot. *out is an idle process, or NULL if one must be started. */
static bool enter(struct pool *p, const struct pool_conf *c, mk_usec until, struct process **out)
{
	struct timespec t = { until / 1000000, until % 1000000 * 1000 };
	bool in_time = true;

	pthread_mutex_lock(&p->lock);
	while (in_time && p->idle == NULL && p->running >= c->instances)
		in_time = pthread_cond_timedwait(&p->left, &p->lock, &t) == 0;
	*out = p->idle;
	if (*out != NULL)
		p->idle = (*out)->next;
	else if (in_time)
		p->running++;
	in_time |= *out != NULL;
	pthread_mutex_unlock(&p->lock);
	return in_time;
}

/* x NULL: its process has ended. */
static void leave(struct pool *p, struct process *x)
{
	pthread_mutex_lock(&p->lock);
	if (x != NULL) {
		x->next = p->idle;
		p->idle = x;
	} else {
		p->running--;
	}
	pthread_cond_signal(&p->left);
	pthread_mutex_unlock(&p->lock);
}

static const char *place(const struct pool_conf *c) { return c->socket != NULL ? c->socket : c->program; }

/* A program's arguments may hold a secret. */
static void complain(struct pool *p, const struct pool_conf *c, const char *why)
{
	pthread_mutex_lock(&p->lock);
	mk_free(p->last_fault);
	p->last_fault = mk_strdup(why);
	pthread_mutex_unlock(&p->lock);
	if (mk_breaker_may_log(p->log_limit))
		mk_log(p->inst, MK_ERROR, "the program that checks passwords fails", "%s=%.*s reason=%s",
			c->socket != NULL ? "socket" : "program", (int)strcspn(place(c), " \t"), place(c),
			why);
}

static bool fits(const struct process *x, const struct pool_conf *c)
{
	return strcmp(x->program, place(c)) == 0 && x->by_lines == c->by_lines && is_silent(x);
}

static int ask_one(struct pool *p, const struct pool_conf *c, struct mk_str question)
{
	static const char *const faults[] = { [LATE] = "it does not answer in time", [ENDED] = "it has ended",
		[NONSENSE] = "it has written something else than an answer" };
	mk_usec until = mk_now_usec() + 1000 * c->timeout;
	const char *why = NULL;
	char end[SPAWN_TEXT_MAX + 32];
	enum answer a = ENDED;
	struct process *x;

	if (!enter(p, c, until, &x)) {
		complain(p, c, "all of its processes are busy");
		return -MK_EAGAIN;
	}
	/* An idle one may have ended since, by itself: a new one is asked then. */
	for (bool again = true; again; ) {
		if (x != NULL && !fits(x, c)) {
			process_kill(x);
			x = NULL;
		}
		if (x == NULL)
			x = c->socket != NULL ? connect_to(c->socket, &why) : process_start(c, &why);
		if (x == NULL)
			break;
		until = mk_now_usec() + 1000 * c->timeout;
		a = ask(x, question, until);
		again = a == ENDED && !x->is_fresh;
		x->is_fresh = false;
		if (a == ENDED && !again && x->pid != 0)
			why = describe_end(x, end, sizeof end);
		if (a > YES) {
			process_kill(x);
			x = NULL;
		}
	}
	if (a > YES)
		complain(p, c, why != NULL ? why : faults[a]);
	leave(p, x);
	return a > YES ? -MK_EAGAIN : a == YES;
}

/* Whether a line can hold it: a control character could end the line, or speak to the terminal. */
static bool fits_line(struct mk_str s)
{
	for (size_t i = 0; i < s.n; i++)
		if ((unsigned char)s.p[i] < ' ' || s.p[i] == 0x7f)
			return false;
	return s.n <= POOL_LINE_MAX;
}

int pool_ask(struct pool *p, const struct pool_conf *c, struct mk_arena *a, const char *what,
	const struct mk_jid *user, struct mk_str password)
{
	struct mk_str local = mk_jid_local(user), domain = mk_jid_domain(user);
	char *text = mk_arena_printf(a, "%s:%.*s:%.*s%s%.*s", what, (int)local.n, local.p, (int)domain.n,
		domain.p, password.p != NULL ? ":" : "", (int)password.n,
		password.p != NULL ? password.p : "");
	struct mk_str question = mk_strz(text);
	int r = 0;

	if (c->by_lines ? fits_line(question) : question.n <= POOL_PACKET_MAX)
		r = ask_one(p, c, question);
	explicit_bzero(text, question.n);
	return r;
}

const char *pool_last_fault(struct pool *p, struct mk_arena *a)
{
	const char *fault;

	pthread_mutex_lock(&p->lock);
	fault = mk_arena_strdup(a, p->last_fault != NULL ? p->last_fault : "");
	pthread_mutex_unlock(&p->lock);
	return fault;
}
