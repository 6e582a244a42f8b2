/*
 * ctl/ctl.c - the control socket: a JSON object per line, each way
 *
 *   {"command": "account register", "args": {"jid": "a@b", "password": "..."}}
 *   {"ok": true, "rows": [...]}   or   {"ok": false, "error": "...", "code": "..."}
 *
 * One thread polls; a command runs as a job (ctl/run.c), so a long one delays nobody. A
 * connection waits for its answer before its next request is read.
 */
#include "ctl/ctl.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/list.h"
#include "base/thread.h"
#include "ctl/cmd.h"
#include "ctl/server.h"
#include "ctl/json_numbers.h"
#include "base/ban.h"

#define REQUEST_MAX 65536
#define PEERS_MAX 64
#define PIECE (256 << 10)              /* of rows; more of them wait in a spool */
#define LAST_WORDS_MS 2000             /* at the end, for those slow to read    */

struct peer {
	struct mk_list node;
	int fd;
	int file;                      /* came with the request; -1: none       */
	char name[24];                 /* who it is, for the log                */
	struct mk_buf in, out;
	bool busy, gone;               /* a job is at work; peer hung up        */
	bool skip;                     /* the rest of a request too long        */
	json_t *request;               /* of the job                            */
	struct mk_job job;
	struct mk_cmd_output output;   /* the job's rows                        */
	struct mk_cmd_spool *spool;    /* the rest of the answer that is in out */
	json_t *answer;                /* under lock, from the job              */
};

static struct {
	pthread_t thread;
	pthread_mutex_t lock;
	struct mk_list peers;
	unsigned peer_n;
	int listen_fd, wake_fd;
	_Atomic bool stop;
	_Atomic bool is_paused;        /* connections wait in the backlog       */
	bool no_files;                 /* accepting failed: not again at once   */
	char *path;
} ctl = { .lock = PTHREAD_MUTEX_INITIALIZER, .listen_fd = -1, .wake_fd = -1 };

/* ---- requests ------------------------------------------------------------------------ */

static void wake(void)
{
	uint64_t one = 1;
	(void)!write(ctl.wake_fd, &one, sizeof one);
}

static void job_run(struct mk_job *j, void *thread_data)
{
	struct peer *p = MK_CONTAINER(j, struct peer, job);
	const struct mk_caller from = { .file = p->file, .connection = p->fd, .asker.name = p->name,
		.output = &p->output };
	json_t *o = mk_cmd_run(json_string_value(json_object_get(p->request, "command")),
		json_object_get(p->request, "args"), &from, thread_data);

	pthread_mutex_lock(&ctl.lock);
	p->answer = o;
	wake();
	pthread_mutex_unlock(&ctl.lock);
}

static void answer(struct peer *p, json_t *o)
{
	char *text = mk_json_dumps(o, JSON_COMPACT);

	mk_buf_addz(&p->out, text != NULL ? text
		: "{\"ok\":false,\"error\":\"the answer can't be written\",\"code\":\"failed\"}");
	mk_buf_addc(&p->out, '\n');
	free(text);
	json_decref(o);
}

/* Puts the rows, which are text already, in front of the last brace. */
static void answer_with_rows(struct peer *p, json_t *o)
{
	struct mk_cmd_output *rows = &p->output;
	bool shows = json_is_true(json_object_get(o, "ok")) || json_object_get(o, "incomplete") != NULL;
	bool has_rows = shows && (rows->rows.n != 0 || rows->spool != NULL);

	answer(p, o);
	if (!has_rows)
		return;
	p->out.n -= 2;
	MK_BUF_LIT(&p->out, ",\"rows\":");
	p->spool = rows->spool;
	rows->spool = NULL;
	if (p->spool != NULL)
		return;
	mk_buf_add(&p->out, rows->rows.p, rows->rows.n);
	MK_BUF_LIT(&p->out, "}\n");
}

static void request(struct peer *p, const char *line, size_t n)
{
	json_error_t e;
	json_t *o = json_loadb(line, n, JSON_REJECT_DUPLICATES, &e), *args;

	if (!json_is_object(o) || !json_is_string(json_object_get(o, "command"))) {
		answer(p, mk_cmd_refused("invalid", "a request is an object with a text 'command'"));
		json_decref(o);
		return;
	}
	args = json_object_get(o, "args");
	if (args == NULL)
		json_object_set_new(o, "args", json_object());
	else if (!json_is_object(args)) {
		answer(p, mk_cmd_refused("invalid", "'args' must be an object"));
		json_decref(o);
		return;
	}
	p->request = o;
	p->output = (struct mk_cmd_output){ .memory = PIECE, .may_spool = true };
	p->busy = true;
	p->job.run = job_run;
	p->job.done = NULL;
	mk_pool_submit(mk_cmd_pool, &p->job);
}

/* Takes n bytes away in front, and wipes where they were: they may hold a
 * password. */
static void consume(struct mk_buf *b, size_t n)
{
	memmove(b->p, b->p + n, b->n - n);
	explicit_bzero(b->p + b->n - n, n);
	b->n -= n;
}

/* Requests that are complete, one at a time. */
static void requests(struct peer *p)
{
	char *nl;

	while (!p->busy && p->spool == NULL && p->in.n != 0 &&
	       (nl = memchr(p->in.p, '\n', p->in.n)) != NULL) {
		size_t n = (size_t)(nl - p->in.p);
		if (p->skip)
			p->skip = false;
		else if (n > REQUEST_MAX)
			answer(p, mk_cmd_refused("limit", "the request is too long"));
		else
			request(p, p->in.p, n);
		consume(&p->in, n + 1);
	}
	if (p->busy || p->spool != NULL || p->in.n <= REQUEST_MAX)
		return;
	if (!p->skip)
		answer(p, mk_cmd_refused("limit", "the request is too long"));
	p->skip = true;
	consume(&p->in, p->in.n);
}

static void file_close(struct peer *p)
{
	if (p->file >= 0)
		close(p->file);
	p->file = -1;
}

/* As read; a descriptor that comes along is for the next command (the last one counts). */
static ssize_t receive(struct peer *p, void *to, size_t n)
{
	union { struct cmsghdr align; char room[CMSG_SPACE(sizeof(int))]; } control;
	struct iovec v = { to, n };
	struct msghdr m = { .msg_iov = &v, .msg_iovlen = 1, .msg_control = &control,
		.msg_controllen = sizeof control };
	ssize_t r = recvmsg(p->fd, &m, MSG_CMSG_CLOEXEC);

	for (struct cmsghdr *h = r > 0 ? CMSG_FIRSTHDR(&m) : NULL; h != NULL; h = CMSG_NXTHDR(&m, h)) {
		if (h->cmsg_level != SOL_SOCKET || h->cmsg_type != SCM_RIGHTS)
			continue;
		/* There may be room for a second one. */
		for (size_t at = 0; at + CMSG_LEN(sizeof(int)) <= h->cmsg_len; at += sizeof(int)) {
			file_close(p);
			memcpy(&p->file, CMSG_DATA(h) + at, sizeof(int));
		}
	}
	return r;
}

static void on_readable(struct peer *p)
{
	ssize_t r = receive(p, mk_buf_need(&p->in, 4096), 4096);

	if (r > 0)
		p->in.n += (size_t)r;
	else if (r == 0 || (errno != EAGAIN && errno != EINTR))
		p->gone = true;
	requests(p);
}

static void read_spool(struct peer *p)
{
	int n = mk_cmd_spool_read(p->spool, mk_buf_need(&p->out, PIECE), PIECE);

	if (n > 0) {
		p->out.n += (size_t)n;
		return;
	}
	mk_cmd_spool_free(&p->spool);
	if (n < 0) {
		p->gone = true;
		return;
	}
	MK_BUF_LIT(&p->out, "}\n");
	requests(p);
}

static void on_writable(struct peer *p)
{
	ssize_t r = send(p->fd, p->out.p, p->out.n, MSG_NOSIGNAL);

	if (r > 0) {
		consume(&p->out, (size_t)r);
		if (p->out.n == 0 && p->spool != NULL)
			read_spool(p);
	} else if (errno != EAGAIN && errno != EINTR) {
		p->gone = true;
		p->out.n = 0;
	}
}

static void peer_free(struct peer *p)
{
	mk_list_remove(&p->node);
	ctl.peer_n--;
	file_close(p);
	close(p->fd);
	mk_buf_free(&p->in);
	mk_buf_free(&p->out);
	mk_cmd_spool_free(&p->spool);
	mk_free(p);
}

static void on_accept(void)
{
	int fd = accept4(ctl.listen_fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
	struct ucred who = { .uid = (uid_t)-1 };
	socklen_t n = sizeof who;

	if (fd < 0) {
		ctl.no_files = errno == EMFILE || errno == ENFILE || errno == ENOMEM;
		return;
	}
	if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &who, &n) < 0 ||
	    (who.uid != 0 && who.uid != geteuid()) || ctl.peer_n >= PEERS_MAX) {
		mk_log(NULL, MK_WARN, "control connection refused", "uid=%d", (int)who.uid);
		close(fd);
		return;
	}
	struct peer *p = mk_alloc(sizeof *p);
	p->fd = fd;
	p->file = -1;
	snprintf(p->name, sizeof p->name, "uid %u", (unsigned)who.uid);
	mk_list_push(&ctl.peers, &p->node);
	ctl.peer_n++;
}

static void collect_answers(void)
{
	MK_LIST_EACH(n, &ctl.peers) {
		struct peer *p = MK_CONTAINER(n, struct peer, node);
		pthread_mutex_lock(&ctl.lock);
		json_t *o = p->answer;
		p->answer = NULL;
		pthread_mutex_unlock(&ctl.lock);
		if (o == NULL)
			continue;
		p->busy = false;
		json_decref(p->request);
		p->request = NULL;
		file_close(p);
		if (json_is_null(o)) {
			mk_cmd_output_fini(&p->output);
			p->gone = true;
			continue;
		}
		answer_with_rows(p, o);
		mk_cmd_output_fini(&p->output);
		requests(p);
	}
}

/* What to wait for at p; nothing: not even its end, or poll would return at
 * once while a job is at work for somebody who left. */
static struct pollfd interest(const struct peer *p)
{
	short events = (short)((p->gone || p->busy || p->spool != NULL ? 0 : POLLIN) |
	                       (p->out.n != 0 ? POLLOUT : 0));
	return (struct pollfd){ events != 0 ? p->fd : -1, events, 0 };
}

static void on_ready(struct peer *p, short what)
{
	if (what & POLLOUT)
		on_writable(p);
	if (what & POLLIN) {
		on_readable(p);
	} else if (what & (POLLHUP | POLLERR)) {
		p->gone = true;
		p->out.n = 0;
	}
}

static void *serve(void *arg)
{
	struct pollfd f[PEERS_MAX + 2];
	struct peer *who[PEERS_MAX + 2];
	mk_usec until = 0;             /* once we are to stop                   */
	uint64_t wakes;

	(void)arg;
	for (;;) {
		nfds_t k = 2;
		bool at_work = false, unread = false, stop;

		f[0] = (struct pollfd){ ctl.no_files || ctl.is_paused ? -1 : ctl.listen_fd, POLLIN, 0 };
		f[1] = (struct pollfd){ ctl.wake_fd, POLLIN, 0 };
		MK_LIST_EACH(x, &ctl.peers) {
			struct peer *p = MK_CONTAINER(x, struct peer, node);
			if (p->gone && !p->busy && p->out.n == 0) {
				peer_free(p);
				continue;
			}
			at_work |= p->busy;
			unread |= p->out.n != 0;
			who[k] = p;
			f[k++] = interest(p);
		}
		pthread_mutex_lock(&ctl.lock);
		stop = ctl.stop;
		pthread_mutex_unlock(&ctl.lock);
		/* At the end, what is at work still gets its answer. */
		if (stop && until == 0)
			until = mk_now_usec() + LAST_WORDS_MS * 1000;
		if (stop && !at_work && (!unread || mk_now_usec() > until))
			break;
		if (poll(f, k, ctl.no_files || stop ? 100 : -1) < 0) {
			poll(NULL, 0, 100);    /* the next call would fail at once, too */
			continue;
		}
		ctl.no_files = false;
		if (f[1].revents != 0)
			(void)!read(ctl.wake_fd, &wakes, sizeof wakes);
		for (nfds_t i = 2; i < k; i++)
			on_ready(who[i], f[i].revents);
		collect_answers();
		if (f[0].revents != 0 && !stop)
			on_accept();
	}
	struct mk_list *x;
	while ((x = mk_list_first(&ctl.peers)) != NULL)
		peer_free(MK_CONTAINER(x, struct peer, node));
	return NULL;
}

/* ---- start and stop ------------------------------------------------------------------- */

/* A socket file that nobody listens at is what a killed server left. */
static int clear_place(const struct sockaddr_un *a, struct mk_diag *d)
{
	struct stat s;
	int fd, r;

	if (lstat(a->sun_path, &s) < 0)
		return 0;
	if (!S_ISSOCK(s.st_mode)) {
		mk_diag_add(d, "control socket %s: there is a file of this name that is not a "
			"socket", a->sun_path);
		return -MK_ECONFLICT;
	}
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	r = connect(fd, (const struct sockaddr *)a, sizeof *a) < 0 ? errno : 0;
	close(fd);
	if (r == ECONNREFUSED && unlink(a->sun_path) == 0)
		return 0;
	if (r == 0 || r == EAGAIN || r == EINPROGRESS)
		mk_diag_add(d, "control socket %s: another server answers there", a->sun_path);
	else
		mk_diag_add(d, "control socket %s: the old one can't be removed: %s", a->sun_path,
			strerror(errno));
	return -MK_ECONFLICT;
}

int mk_ctl_start(const char *socket_path, struct mk_diag *d)
{
	struct sockaddr_un a = { .sun_family = AF_UNIX };
	int r;

	if (strlen(socket_path) >= sizeof a.sun_path) {
		mk_diag_add(d, "control socket: the path is longer than %zu bytes: %s",
			sizeof a.sun_path - 1, socket_path);
		return -MK_EINVAL;
	}
	memcpy(a.sun_path, socket_path, strlen(socket_path));
	if ((r = clear_place(&a, d)) < 0)
		return r;
	ctl.listen_fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	ctl.wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	/* Linux gives the file the mode of the socket; the umask belongs to the
	 * whole process, whose other threads make files meanwhile. */
	if (ctl.listen_fd < 0 || ctl.wake_fd < 0 || fchmod(ctl.listen_fd, 0600) < 0 ||
	    bind(ctl.listen_fd, (struct sockaddr *)&a, sizeof a) < 0) {
		mk_diag_add(d, "control socket %s: %s", socket_path, strerror(errno));
		goto fail;
	}
	if (listen(ctl.listen_fd, 2 * PEERS_MAX) < 0) {
		mk_diag_add(d, "control socket %s: %s", socket_path, strerror(errno));
		goto fail_bound;
	}
	ctl.stop = false;
	mk_list_init(&ctl.peers);
	if (mk_thread_start(&ctl.thread, "ctl", serve, NULL) < 0) {
		mk_diag_add(d, "control socket: its thread can't be started");
		goto fail_bound;
	}
	ctl.path = mk_strdup(socket_path);
	return 0;
fail_bound:
	unlink(socket_path);
fail:
	if (ctl.listen_fd >= 0)
		close(ctl.listen_fd);
	if (ctl.wake_fd >= 0)
		close(ctl.wake_fd);
	ctl.listen_fd = ctl.wake_fd = -1;
	return -MK_EIO;
}

void mk_ctl_pause(bool is_paused)
{
	ctl.is_paused = is_paused;
	if (ctl.wake_fd >= 0)
		wake();
}

bool mk_ctl_is_stopping(void) { return ctl.stop; }

void mk_ctl_stop(void)
{
	pthread_mutex_lock(&ctl.lock);
	ctl.stop = true;
	pthread_mutex_unlock(&ctl.lock);
	wake();
	pthread_join(ctl.thread, NULL);
	unlink(ctl.path);
	close(ctl.listen_fd);
	close(ctl.wake_fd);
	ctl.listen_fd = ctl.wake_fd = -1;
	mk_free(ctl.path);
	ctl.path = NULL;
}
