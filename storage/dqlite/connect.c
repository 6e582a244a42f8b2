/*
 * dqlite/connect.c - sockets to the nodes of the library
 *
 * The library has neither TLS nor a login. It listens on an abstract socket, on which it accepts only its
 * own process, so the helper connects for us. Other servers come through the cluster's tunnels. Another
 * process of this server, which exists during an upgrade, comes through a socket in the folder.
 *
 * A greeting has two numbers: the purpose (in the answer: whether it is accepted), and the identity of the
 * sender's database. So copies of different databases never exchange data.
 */
#include "inner.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <meerkat/array.h>

#define SOCKET "socket"

/* ---- within this machine ---------------------------------------------------------------- */

static int connect_unix(const struct sockaddr_un *a)
{
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return -1;
	/* It waits only if the other side has stopped accepting. */
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &(struct timeval){ .tv_sec = 1 }, sizeof(struct timeval));
	if (connect(fd, (const struct sockaddr *)a, sizeof *a) < 0) {
		close(fd);
		return -1;
	}
	setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &(struct timeval){ 0 }, sizeof(struct timeval));
	return fd;
}

/* The folder's own path may be too long for a socket. */
static struct sockaddr_un folder_socket(const struct mk_backend_db *db)
{
	struct sockaddr_un a = { .sun_family = AF_UNIX };

	snprintf(a.sun_path, sizeof a.sun_path, "/proc/self/fd/%d/" SOCKET, db->folder_fd);
	return a;
}

/* Under the lock. */
static void forget_sql_fds(struct mk_backend_db *db, bool also_open_ones)
{
	uint32_t kept = 0;

	for (uint32_t k = 0; k < db->sql_fd_n; k++) {
		if (also_open_ones || poll(&(struct pollfd){ .fd = db->sql_fd[k] }, 1, 0) > 0) {
			shutdown(db->sql_fd[k], SHUT_RDWR);
			close(db->sql_fd[k]);
		} else {
			db->sql_fd[kept++] = db->sql_fd[k];
		}
	}
	db->sql_fd_n = kept;
}

void connect_refuse_sql(struct mk_backend_db *db, bool refuses)
{
	pthread_mutex_lock(&db->lock);
	db->refuses_sql = refuses;
	forget_sql_fds(db, refuses);
	pthread_mutex_unlock(&db->lock);
}

static bool admit_sql(struct mk_backend_db *db, int fd)
{
	pthread_mutex_lock(&db->lock);
	forget_sql_fds(db, false);
	int copy = db->refuses_sql ? -1 : fcntl(fd, F_DUPFD_CLOEXEC, 0);
	if (copy >= 0) {
		MK_PUSH(db->sql_fd, db->sql_fd_n) = copy;
	}
	pthread_mutex_unlock(&db->lock);
	return copy >= 0;
}

static int connect_library(struct mk_backend_db *db, enum purpose p)
{
	int fd = process_connect(db);

	if (fd >= 0 && p == FOR_SQL && !admit_sql(db, fd)) {
		close(fd);
		return -1;
	}
	return fd;
}

int connect_here(struct mk_backend_db *db, enum purpose p)
{
	int pair[2];

	if (p == FOR_TURNS) {
		if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
			return -1;
		task_start(db, turns_serve, pair[0], -1);
		return pair[1];
	}
	if (db->has_lock)
		return connect_library(db, p);
	struct sockaddr_un a = folder_socket(db);
	int fd = connect_unix(&a);
	if (fd >= 0 && !send_byte(fd, (int)p)) {
		close(fd);
		return -1;
	}
	return fd;
}

static void copy_bytes(struct mk_backend_db *, int from, int to)
{
	char bytes[16384];
	ssize_t n;

	while ((n = recv(from, bytes, sizeof bytes, 0)) > 0 && send(to, bytes, (size_t)n, MSG_NOSIGNAL) == n)
		;
}

static void serve_process(struct mk_backend_db *db, int fd, int)
{
	int purpose = receive_byte(fd), library = purpose > 0 ? connect_library(db, purpose) : -1;

	if (library < 0)
		return;
	task_start(db, copy_bytes, fcntl(fd, F_DUPFD_CLOEXEC, 0), fcntl(library, F_DUPFD_CLOEXEC, 0));
	copy_bytes(db, library, fd);
	shutdown(library, SHUT_RDWR);
	close(library);
}

static void accept_processes(struct mk_backend_db *db, int listener, int)
{
	for (;;) {
		int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);

		if (fd >= 0)
			task_start(db, serve_process, fd, -1);
		else if (errno == EINVAL)      /* it was shut down */
			return;
		else
			poll(NULL, 0, 100);
	}
}

int connect_listen(struct mk_backend_db *db, struct mk_diag *d)
{
	struct sockaddr_un a = folder_socket(db);
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	unlinkat(db->folder_fd, SOCKET, 0);
	if (fd >= 0 && bind(fd, (struct sockaddr *)&a, sizeof a) == 0 && listen(fd, SOMAXCONN) == 0) {
		task_start(db, accept_processes, fd, -1);
		return 0;
	}
	explain(db, d, "%s/" SOCKET ": %s", db->conf.folder, strerror(errno));
	if (fd >= 0)
		close(fd);
	return -MK_EIO;
}

/* ---- between servers -------------------------------------------------------------------- */

static struct mk_greeting make_greeting(uint64_t first, uint64_t identity)
{
	struct mk_greeting g;

	wire_put_number(g.bytes, first);
	wire_put_number(g.bytes + 8, identity);
	return g;
}

int connect_accept(struct mk_backend_db *db, const struct mk_greeting *g, struct mk_greeting *answer_out)
{
	uint64_t purpose = wire_get_number(g->bytes), theirs = wire_get_number(g->bytes + 8);
	uint64_t own = db->identity;
	/* A node without a copy may only look for the leader. */
	bool is_welcome = own != 0 && purpose >= FOR_ADMIN && purpose <= FOR_TURNS &&
		(theirs == own || (theirs == 0 && purpose == FOR_ADMIN));
	int fd = is_welcome ? connect_here(db, (enum purpose)purpose) : -1;

	*answer_out = make_greeting(fd >= 0, own);
	return fd;
}

int connect_to(struct mk_backend_db *db, const char *address, enum purpose p, uint64_t *identity_out)
{
	uint64_t own = db->identity;
	struct mk_greeting g = make_greeting(p, own), answer;
	int fd = mk_replicated_dial(address, &g, &answer);

	if (fd < 0)
		return -1;
	if (identity_out != NULL)
		*identity_out = wire_get_number(answer.bytes + 8);
	if (wire_get_number(answer.bytes) != 0)
		return fd;
	close(fd);
	return -1;
}

int connect_member(struct mk_backend_db *db, const struct member *m, enum purpose p)
{
	return m->id == db->id ? connect_here(db, p) : connect_to(db, m->address, p, NULL);
}

bool member_answers(struct mk_backend_db *db, const struct member *m)
{
	int fd = connect_member(db, m, FOR_ADMIN);

	if (fd >= 0)
		close(fd);
	return fd >= 0;
}
