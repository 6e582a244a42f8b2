/*
 * dqlite/process.c - runs the library's node in a helper process, and replaces one that ends or hangs
 *
 * For calls, the end of the helper is a failover: they wait for a leader, and are repeated. After
 * process_start, a supervising thread owns the struct process.
 */
#include "inner.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <meerkat/backoff.h>

#include "channel.h"

#define PROBE_MS     1000
#define SILENCES     3                 /* probes in a row that time out, after which it is killed */
#define PAUSE_MIN_MS 50                /* before a restart */
#define PAUSE_MAX_MS 5000
#define STABLE_TIME  (10000 * MS)      /* after which the pause is the shortest again */

struct process {
	struct mk_backend_db *db;
	struct mk_arena *arena;
	char *argv[ARG_COUNT + 1];
	bool may_dial;
	pid_t pid;                     /* 0: none runs */
	int channel;
	pthread_t supervisor;
	_Atomic bool is_stopping;
	int stop_event;                /* readable from then on */
};

/* ---- connections ------------------------------------------------------------------------ */

int process_connect(struct mk_backend_db *db)
{
	pthread_mutex_lock(&db->lock);
	int reply = channel_request(db->channel, CHANNEL_CONNECT);
	pthread_mutex_unlock(&db->lock);
	return channel_await(reply, (int)db->conf.timeout);
}

static void publish_channel(struct mk_backend_db *db, int channel)
{
	pthread_mutex_lock(&db->lock);
	db->channel = channel;
	pthread_mutex_unlock(&db->lock);
}

/* A task. */
static void refuse_dials(struct mk_backend_db *, int channel, int)
{
	char text[CHANNEL_TEXT];

	for (int reply; channel_receive(channel, text, &reply); )
		if (reply >= 0)
			close(reply);
}

/* A task. There are several, because a member that is down holds one up for seconds. */
static void serve_dials(struct mk_backend_db *db, int channel, int)
{
	char text[CHANNEL_TEXT];
	struct member m;

	for (int reply; channel_receive(channel, text, &reply); ) {
		if (reply < 0)
			continue;
		if (member_parse(mk_strz(text), &m))
			channel_reply(reply, connect_to(db, m.address, FOR_RAFT, NULL));
		close(reply);
	}
}

/* ---- one helper ------------------------------------------------------------------------- */

/* Waits for these events of the channel, for its end, or for process_stop. False: the time is up. */
static bool await_event(const struct process *p, short events, int timeout_ms)
{
	struct pollfd fds[] = { { p->channel, events, 0 }, { p->stop_event, POLLIN, 0 } };
	int r;

	do
		r = poll(fds, 2, timeout_ms);
	while (r < 0 && errno == EINTR);
	return r > 0;
}

/* Kills it unless it has ended. Returns false and says how it has ended, unless that was an orderly stop. */
static bool reap(struct process *p, char how_out[CHANNEL_TEXT])
{
	int status = 0;

	publish_channel(p->db, -1);
	kill(p->pid, SIGKILL);
	while (waitpid(p->pid, &status, 0) < 0 && errno == EINTR)
		;
	close(p->channel);
	p->channel = -1;
	p->pid = 0;
	if (WIFSIGNALED(status))
		snprintf(how_out, CHANNEL_TEXT, HELPER_NAME " has ended with signal %d", WTERMSIG(status));
	else if (WEXITSTATUS(status) == HELPER_LOST_LEAD)
		snprintf(how_out, CHANNEL_TEXT, "this libdqlite can't lose the lead during a long answer");
	else
		snprintf(how_out, CHANNEL_TEXT, HELPER_NAME " has ended with status %d", WEXITSTATUS(status));
	return status == 0;
}

static bool await_ready(struct process *p, struct mk_diag *d)
{
	char said[CHANNEL_TEXT] = "", how[CHANNEL_TEXT];
	int none;

	await_event(p, POLLIN, -1);
	if (!p->is_stopping && channel_receive(p->channel, said, &none) && mk_streq(said, CHANNEL_READY))
		return true;
	reap(p, how);
	if (!p->is_stopping)
		explain(p->db, d, "the database in %s can't be started: %s", p->argv[ARG_FOLDER],
			said[0] != '\0' ? said : how);
	return false;
}

static bool launch(struct process *p, struct mk_diag *d)
{
	int pair[2];

	if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair) < 0) {
		explain(p->db, d, HELPER_NAME " can't be run: %s", strerror(errno));
		return false;
	}
	p->pid = program_run(p->db, p->argv, pair[1], d);
	close(pair[1]);
	if (p->pid == 0) {
		close(pair[0]);
		return false;
	}
	p->channel = pair[0];
	if (!await_ready(p, d))
		return false;
	for (int k = 0; k < (p->may_dial ? VOTERS : 1); k++)
		task_start(p->db, p->may_dial ? serve_dials : refuse_dials,
			fcntl(p->channel, F_DUPFD_CLOEXEC, 0), -1);
	publish_channel(p->db, p->channel);
	return true;
}

static void stop_helper(struct process *p)
{
	char how[CHANNEL_TEXT];

	publish_channel(p->db, -1);
	if (channel_send(p->channel, CHANNEL_STOP, -1))
		poll(&(struct pollfd){ .fd = p->channel }, 1, (int)p->db->conf.timeout);
	if (!reap(p, how))
		mk_log(p->db->inst, MK_WARN, "the database's process has not stopped in order", "reason=%s",
			how);
}

/* ---- supervising ------------------------------------------------------------------------ */

/* Returns when the helper has ended or is to stop, and with false when it hangs. */
static bool watch(struct process *p)
{
	struct link l = { .fd = -1, .is_broken = true };
	int silences = 0;

	while (silences < SILENCES && !await_event(p, 0, PROBE_MS)) {
		if (l.is_broken) {
			link_close(&l);
			link_open(&l, process_connect(p->db), p->db->conf.timeout, &p->is_stopping);
		}
		link_request(&l, WIRE_GET_LEADER, 0, NULL);
		silences = link_sync(&l) ? 0 : silences + 1;
	}
	link_close(&l);
	return silences < SILENCES;
}

static void *supervise(void *arg)
{
	struct process *p = arg;
	char how[CHANNEL_TEXT];
	int64_t pause_ms = 0;

	while (!p->is_stopping) {
		mk_usec began = mk_now_usec();
		bool hangs = !watch(p);

		if (p->is_stopping)
			break;
		reap(p, how);
		metric_add(p->db, METRIC_RESTARTS, 1);
		mk_log(p->db->inst, MK_ERROR, "the database's process is started again", "reason=%s",
			hangs ? "it does not answer" : how);
		if (mk_now_usec() - began >= STABLE_TIME)
			pause_ms = 0;
		do
			pause_ms = mk_backoff_next(PAUSE_MIN_MS, PAUSE_MAX_MS, pause_ms);
		while (!await_event(p, 0, (int)pause_ms) && !launch(p, NULL));
	}
	return NULL;
}

static void process_free(struct process *p)
{
	if (p->pid != 0)
		stop_helper(p);
	if (p->stop_event >= 0)
		close(p->stop_event);
	mk_arena_free(&p->arena);
	mk_free(p);
}

int process_start(struct mk_backend_db *db, uint64_t id, const char *member, enum start_mode mode,
	struct mk_diag *d)
{
	struct process *p = mk_alloc(sizeof *p);
	struct mk_arena *a = mk_arena_new();

	*p = (struct process){ .db = db, .arena = a, .may_dial = mode != TO_LOOK, .channel = -1,
		.stop_event = eventfd(0, EFD_CLOEXEC) };
	p->argv[0] = mk_arena_strdup(a, HELPER_NAME);
	p->argv[ARG_FOLDER] = folder_data_path(db, a);
	p->argv[ARG_ID] = mk_arena_printf(a, "%" PRIu64, id);
	p->argv[ARG_MEMBER] = mk_arena_strdup(a, member);
	p->argv[ARG_IS_ONLY_MEMBER] = mk_arena_printf(a, "%d", mode == AS_ONLY_MEMBER);
	p->argv[ARG_ELECTION_MS] = mk_arena_printf(a, "%" PRId64, db->conf.election_timeout);
	p->argv[ARG_SNAPSHOT_EVERY] = mk_arena_printf(a, "%" PRId64, db->conf.snapshot_every);
	if (launch(p, d)) {
		/* A restart must keep the members that have joined since. */
		p->argv[ARG_IS_ONLY_MEMBER] = mk_arena_strdup(a, "0");
		if (p->stop_event >= 0 && thread_start(&p->supervisor, supervise, p)) {
			db->running = p;
			return 0;
		}
		explain(db, d, "a thread for the dqlite database can't be started");
	}
	process_free(p);
	return -MK_EIO;
}

void process_stop(struct mk_backend_db *db)
{
	struct process *p = db->running;

	if (p == NULL)
		return;
	p->is_stopping = true;
	eventfd_write(p->stop_event, 1);
	pthread_join(p->supervisor, NULL);
	process_free(p);
	db->running = NULL;
}
