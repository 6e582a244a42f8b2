/*
 * main/takeover.c - the new server's side of an upgrade (handover.h)
 *
 * The new process starts normally, but waits for the resources that only one process can hold. It
 * does nothing externally visible until the old one has confirmed that it exits.
 */
#include "main/inside.h"

#include <fcntl.h>
#include <jansson.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/cluster_ops.h"
#include "base/log.h"
#include "base/map.h"
#include "base/version.h"
#include "loop/worker.h"
#include "main/handover.h"
#include "net/listen.h"
#include "restore/lock.h"
#include "base/ban.h"

#define WAIT_MS  60000                 /* at a time                             */
#define END_MS   10000                 /* for it to tell other nodes that it ends */
#define ASK_MS   5000                  /* for its answer to a command           */
#define OLDEST   "0.4.0"               /* the first version whose state this one understands */

static int old = -1;                   /* the old server                        */
static pid_t first;                    /* 0: this process                       */
static int first_fd = -1;              /* readable when that has ended          */

/* Reads the hash key, which was sent before this process started. */
static void hear_key(void)
{
	struct mk_said *said = mk_alloc(sizeof *said);
	uint64_t key[2];
	char *end;

	if (mk_hear(old, 0, said) == 0 && said->word == MK_WORD_KEY) {
		key[0] = strtoull(said->text, &end, 16);
		key[1] = strtoull(end, NULL, 16);
		mk_hash_key_set(key);
	}
	mk_free(said);
}

void mk_takeover_set_first(pid_t pid)
{
	first = pid;
	if (pid != getpid())
		first_fd = (int)syscall(SYS_pidfd_open, first, 0);     /* -1: an old kernel */
}

void mk_takeover_find_order(void)
{
	const char *order = getenv(MK_TAKEOVER_ORDER);
	char *end;

	if (order == NULL)
		return;
	old = (int)strtol(order, &end, 10);
	mk_takeover_set_first((pid_t)strtol(end, NULL, 10));
	fcntl(old, F_SETFD, FD_CLOEXEC);
	unsetenv(MK_TAKEOVER_ORDER);
	hear_key();
}

bool mk_takeover_is_due(void) { return old >= 0; }
pid_t mk_takeover_first(void) { return first != 0 ? first : getpid(); }
int mk_takeover_first_fd(void) { return first_fd; }

/* NULL if it does not answer. */
static json_t *ask_old_server(const struct mk_config *c, const char *command)
{
	struct pollfd p = { mk_server_request(c->control_socket, command), POLLIN, 0 };

	if (p.fd < 0)
		return NULL;
	json_t *answer = poll(&p, 1, ASK_MS) > 0 ? json_loadfd(p.fd, JSON_DISABLE_EOF_CHECK, NULL) : NULL;

	close(p.fd);
	return answer;
}

/* Such nodes would refuse this process once it has taken over. Version 0.4.0 reports them in these words. */
static bool has_outdated_peer(const struct mk_config *c)
{
	json_t *status = ask_old_server(c, "cluster status");
	const char *text = json_string_value(json_object_get(status, "text"));
	const bool has_one = text != NULL && strstr(text, "it runs an older version") != NULL;

	json_decref(status);
	return has_one;
}

int mk_takeover_check_version(const struct mk_config *c, struct mk_diag *d)
{
	json_t *status = ask_old_server(c, "status");
	const char *version = NULL;
	int r = -MK_EVERSION;

	json_unpack(status, "{s:[{s:s}]}", "rows", "version", &version);
	if (version != NULL && strverscmp(version, OLDEST) < 0)
		mk_diag_add(d, "version %s can't hand over to this one; upgrade to " OLDEST " first, or stop "
			"the server, with all nodes and regions, for the upgrade", version);
	else if (version != NULL && !mk_streq(version, mk_version) && c->cluster.name != NULL &&
	         has_outdated_peer(c))
		mk_diag_add(d, "another node runs a version before " OLDEST "; upgrade all nodes to " OLDEST
			" first, or stop all of them for the upgrade");
	else
		r = 0;
	json_decref(status);
	return r;
}

/* Packing millions of sessions can take minutes. If the old server ends or gives up, the socket closes. */
static int hear_without_limit(struct mk_said *said)
{
	int r;

	do
		r = mk_hear(old, WAIT_MS, said);
	while (r == -MK_EAGAIN);
	return r;
}

int mk_takeover_begin(struct mk_diag *d)
{
	struct mk_said *said = mk_alloc(sizeof *said);
	int r = mk_say(old, MK_WORD_NODE, mk_cluster != NULL ? mk_worker_count : 0, NULL, NULL, 0);

	if (r == 0)
		r = mk_say(old, MK_WORD_READY, MK_HANDOVER_VERSION, mk_version, NULL, 0);

	while (r == 0 && (r = hear_without_limit(said)) == 0 && said->word != MK_WORD_YOURS) {
		if (said->word == MK_WORD_LISTENER)
			mk_listener_inherit(said->text, (uint16_t)said->number, said->fds, said->fds_n);
		else if (said->word == MK_WORD_NODE && said->fds_n == 1)
			mk_cluster->node_inherit((uint64_t)said->number, said->text, said->fds[0]);
		else
			mk_moving_hear(said);
	}
	mk_free(said);
	if (r < 0)
		mk_diag_add(d, r == -MK_ELIMIT ? "this program may not have as many open files as the old one"
			: "the old server does not hand over");
	mk_workers_hush(true);
	return r;
}

/*
 * There is no time limit: an old server that stalls may still commit, and then somebody has to serve.
 * One that has read TAKEN never gives up, so it has crashed if it then closes the socket.
 */
static bool is_committed(void)
{
	struct mk_said *said = mk_alloc(sizeof *said);
	int r;

	do
		r = hear_without_limit(said);
	while (r == 0 && said->word != MK_WORD_COMMIT);
	mk_free(said);
	return r == 0 || r == -MK_ECLOSED;
}

/* Returns when the old server has closed the socket, and so is no node any more. */
static void hear_lease(void)
{
	struct mk_said *said = mk_alloc(sizeof *said);

	while (mk_hear(old, END_MS, said) == 0)
		if (said->word == MK_WORD_LEASE && said->fds_n == 1)
			mk_cluster->node_inherit_lease(said->fds[0]);
	mk_free(said);
}

void mk_takeover_end(bool as_node)
{
	mk_listener_disinherit();
	if (mk_say(old, MK_WORD_TAKEN, 0, NULL, NULL, 0) < 0 || !is_committed())
		mk_takeover_fail("the old server has given up the upgrade");
	if (as_node)
		hear_lease();
	close(old);
	old = -1;
}

void mk_takeover_fail(const char *why)
{
	if (old < 0)
		return;
	mk_say(old, MK_WORD_FAILED, 0, why, NULL, 0);
	/* An orderly end would clean up what belongs to the old server. */
	_exit(1);
}
