/*
 * dqlite/server/main.c - meerkat-dqlite, the process in which libdqlite runs
 *
 * The plugin starts it (process.c). It only hands out sockets (channel.h), and no data passes through this
 * file. It inherits the lock of the folder, so no other node can start there while it lives.
 */
#include <dqlite.h>
#include <malloc.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "../channel.h"
#include "../wire.h"
#include "tuning.h"

#define CHANNEL        STDIN_FILENO
#define LATENCIES      15              /* in the library's election timeout */
#define MAPPED_BYTES   (256 << 10)     /* larger blocks return to the system when they are freed */

/* A terminal and systemd signal all processes of the server, which needs its database until it stops. */
static void ignore_signals(void)
{
	static const int ignored[] = { SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGPIPE, SIGXFSZ };
	sigset_t none;

	for (size_t k = 0; k < sizeof ignored / sizeof *ignored; k++)
		signal(ignored[k], SIG_IGN);
	sigemptyset(&none);
	pthread_sigmask(SIG_SETMASK, &none, NULL);
}

/* A thread, because the main one may be loading a large database when the server is killed. */
static void *exit_with_server(void *)
{
	while (poll(&(struct pollfd){ .fd = CHANNEL }, 1, -1) <= 0)
		;
	_exit(EXIT_FAILURE);
}

static sqlite3_mem_methods allocator;  /* SQLite's own */

/* libdqlite 1.11 asks for one byte and stores a pointer in it. SQLite rounds such a size up only while it
 * counts its memory, for which it would take a lock in each allocation. */
static void *allocate_rounded_up(int bytes) { return allocator.xMalloc(allocator.xRoundup(bytes)); }

static void set_up_memory(void)
{
	mallopt(M_MMAP_THRESHOLD, MAPPED_BYTES);
	sqlite3_config(SQLITE_CONFIG_MEMSTATUS, 0);
	sqlite3_config(SQLITE_CONFIG_GETMALLOC, &allocator);
	sqlite3_mem_methods rounding = allocator;
	rounding.xMalloc = allocate_rounded_up;
	sqlite3_config(SQLITE_CONFIG_MALLOC, &rounding);
}

/* Held until CHANNEL_READY is sent, which has to be the first message. */
static pthread_mutex_t starting = PTHREAD_MUTEX_INITIALIZER;

/* On a thread of the library. */
static int dial(void *, const char *member, int *fd_out)
{
	pthread_mutex_lock(&starting);
	int reply = channel_request(CHANNEL, member);
	pthread_mutex_unlock(&starting);
	*fd_out = channel_await(reply, -1);
	return *fd_out < 0;
}

static uint64_t number(const char *text) { return strtoull(text, NULL, 10); }

static bool start(char **argv, dqlite_node **n)
{
	struct dqlite_node_info_ext self = { sizeof self, number(argv[ARG_ID]), (uintptr_t)argv[ARG_MEMBER],
		WIRE_VOTER };
	unsigned latency_ms = (unsigned)number(argv[ARG_ELECTION_MS]) / LATENCIES;

	return dqlite_node_create(self.id, argv[ARG_MEMBER], argv[ARG_FOLDER], n) == 0 &&
		(number(argv[ARG_IS_ONLY_MEMBER]) == 0 || dqlite_node_recover_ext(*n, &self, 1) == 0) &&
		dqlite_node_set_bind_address(*n, "@") == 0 &&
		dqlite_node_set_connect_func(*n, dial, NULL) == 0 &&
		dqlite_node_set_network_latency_ms(*n, latency_ms) == 0 &&
		tuning_start_node(*n, self.id, (unsigned)number(argv[ARG_SNAPSHOT_EVERY])) == 0;
}

/* The library accepts only connections that its own process has made. */
static int connect_node(dqlite_node *n)
{
	struct sockaddr_un a = { .sun_family = AF_UNIX };
	int length = snprintf(a.sun_path, sizeof a.sun_path, "%s", dqlite_node_get_bind_address(n));
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

	a.sun_path[0] = '\0';          /* instead of '@' */
	if (fd < 0 || connect(fd, (struct sockaddr *)&a, (socklen_t)(sizeof a.sun_family + length)) == 0)
		return fd;
	close(fd);
	return -1;
}

static int run(char **argv)
{
	char text[CHANNEL_TEXT];
	dqlite_node *n = NULL;
	int reply;

	pthread_mutex_lock(&starting);
	if (!start(argv, &n)) {
		const char *reason = n != NULL ? dqlite_node_errmsg(n) : "";

		channel_send(CHANNEL, reason[0] != '\0' ? reason : "libdqlite can't use the folder", -1);
		return EXIT_FAILURE;
	}
	channel_send(CHANNEL, CHANNEL_READY, -1);
	pthread_mutex_unlock(&starting);
	while (channel_receive(CHANNEL, text, &reply) && strcmp(text, CHANNEL_STOP) != 0)
		if (reply >= 0) {
			channel_reply(reply, connect_node(n));
			close(reply);
		}
	return dqlite_node_stop(n) == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}

int main(int argc, char **argv)
{
	pthread_t thread;

	if (argc < ARG_COUNT) {
		fputs(HELPER_NAME ": only meerkatd starts this program\n", stderr);
		return 2;
	}
	if (getenv("MEERKAT_ALLOW_CORE") == NULL)
		prctl(PR_SET_DUMPABLE, 0);
	ignore_signals();
	set_up_memory();
	if (pthread_create(&thread, NULL, exit_with_server, NULL) != 0)
		return EXIT_FAILURE;
	/* Freeing the database page by page would only delay the next process. */
	_exit(run(argv));
}
