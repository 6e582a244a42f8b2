/*
 * main/upgrade.c - the old server's side of an upgrade (handover.h)
 *
 * The new program starts as a child, while this one serves. When it is ready, this process pauses
 * all work that may change state, and the new one takes over. This process keeps everything until
 * the new one says that it serves. If it fails, or says nothing, it is killed, and this one goes
 * on.
 */
#include "main/inside.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "account/activity.h"
#include "base/cluster_ops.h"
#include "base/log.h"
#include "base/map.h"
#include "base/memory.h"
#include "check/monitor.h"
#include "ctl/ctl.h"
#include "loop/worker.h"
#include "main/handover.h"
#include "main/losses.h"
#include "main/notify.h"
#include "net/listen.h"
#include "plugin/async.h"
#include "route/nodes.h"
#include "route/route.h"
#include "store/journal.h"
#include "store/replicated.h"
#include "store/store.h"
#include "stream/stream.h"
#include "base/ban.h"

#define HUSH_MS  200                   /* clients wait so long in the first attempt, */
#define HUSH_MAX 1000                  /* and so long in later ones             */
#define REST_MS  10000                 /* for all attempts to pause             */
#define REPAIR_MS 10000                /* for the repairs after a fault of another node */
#define PACKINGS 5                     /* attempts to find no account busy      */
#define ASK_MS   1000                  /* for answers of other nodes, and to them */
#define TAKE_MS  10000                 /* for the new one to take over,         */
#define PER_MS   10                    /* and a ms more for so many accounts    */
#define END_MS   1000                  /* for the last output to clients */
#define MEMORY_PERCENT 95              /* of the limit, for both processes      */

static struct {
	pid_t child;                   /* 0: no upgrade is under way            */
	int fd;                        /* the socket to the new process         */
	int answer_to;                 /* the requesting control connection, or -1 */
	mk_usec until;                 /* the new one has to be ready           */
	mk_usec repairs_until;         /* the handover waits no longer for those */
	bool has_begun;                /* the handover has begun; work is paused */
	bool is_over;                  /* the new one serves                    */
	bool goes_on_as_node;          /* the new process continues as this node */
	int64_t workers;               /* the new process's count, if it sent one */
	int64_t spare_bytes;           /* of the memory limit, for the packed state */
	bool is_strict;                /* it must lose no client and no room    */
	struct mk_losses losses;
} upgrade = { .fd = -1, .answer_to = -1 };
static struct mk_said said;            /* too big for a stack                   */

/* ---- starting the new program ----------------------------------------------------------- */

/* Copies the environment, and adds the variable that takeover.c reads. The caller frees the last entry
 * and the list. */
static char **make_environment(int fd)
{
	struct mk_buf order = { 0 };
	char **e;
	size_t n = 0;

	while (environ[n] != NULL)
		n++;
	e = mk_alloc((n + 2) * sizeof *e);
	memcpy(e, environ, n * sizeof *e);
	mk_buf_printf(&order, MK_TAKEOVER_ORDER "=%d %d", fd, (int)mk_takeover_first());
	e[n] = mk_strdup(mk_buf_z(&order));
	mk_buf_free(&order);
	return e;
}

static int spawn(int fd, struct mk_diag *d)
{
	char *const argv[] = { (char *)(uintptr_t)mk_program_path(), (char *)(uintptr_t)"-c",
		(char *)(uintptr_t)mk_app.config->path, NULL };
	char **env = make_environment(fd), **last = env;
	posix_spawn_file_actions_t actions;
	int r;

	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_adddup2(&actions, fd, fd);    /* it is to stay open    */
	r = posix_spawn(&upgrade.child, argv[0], &actions, NULL, argv, env);
	posix_spawn_file_actions_destroy(&actions);
	while (last[1] != NULL)
		last++;
	mk_free(*last);
	mk_free(env);
	if (r == 0)
		return 0;
	upgrade.child = 0;
	mk_diag_add(d, "%s can't be started: %s", argv[0], strerror(r));
	return -MK_EIO;
}

static int check_memory(struct mk_diag *d)
{
	mk_memory_read_cgroup();
	int64_t limit = mk_memory_limit(), new_process = mk_memory_measure();
	long long needed_mb;

	/* The closer estimate can hold up the workers, so it is made only where it matters. */
	if (new_process > limit / 4)
		new_process = mk_memory_of_copy();
	upgrade.spare_bytes = limit / 100 * MEMORY_PERCENT - mk_memory_measure() - new_process;
	if (upgrade.spare_bytes >= 0)
		return 0;
	needed_mb = ((limit - upgrade.spare_bytes / MEMORY_PERCENT * 100) >> 20) + 1;
	/* The advice leaves room for the packed sessions, and for caches that grow with the limit. */
	mk_diag_add(d, "an upgrade runs two processes, which need at least %lld MB, but the memory limit is "
		"%lld MB; raise it to %lld MB and reload, or restart the server instead", needed_mb,
		(long long)(limit >> 20), needed_mb * 3 / 2);
	return -MK_ELIMIT;
}

static int may_begin(struct mk_diag *d)
{
	if (upgrade.child != 0) {
		mk_diag_add(d, "an upgrade is under way already");
		return -MK_ECONFLICT;
	}
	for (size_t i = 0; i < mk_app.config->backend_count; i++) {
		const struct mk_running *x = mk_running_find(mk_app.config->backends[i].plugin, NULL);
		if (x == NULL || x->module->plugin->backend->caps & MK_CAP_DURABLE)
			continue;
		mk_diag_add(d, "storage backend '%s' keeps everything in the memory of this process",
			mk_app.config->backends[i].name);
		return -MK_EINVAL;
	}
	return check_memory(d);
}

static void say_key(int fd)
{
	uint64_t key[2];
	char text[40];

	mk_hash_key_get(key);
	snprintf(text, sizeof text, "%" PRIx64 " %" PRIx64, key[0], key[1]);
	mk_say(fd, MK_WORD_KEY, 0, text, NULL, 0);
}

/* The new program will read the configuration anew. */
static bool expects_same_workers(void)
{
	struct mk_config *c = NULL;
	struct mk_diag d = { 0 };
	bool is_same = mk_config_read(mk_app.config->path, &d, &c) < 0 ||
		mk_app_workers(c) == mk_worker_count;

	if (c != NULL)
		mk_config_free(&c);
	mk_diag_fini(&d);
	return is_same;
}

static void forecast(struct mk_losses *out)
{
	mk_losses_count(false, mk_app.config->cluster.name != NULL && expects_same_workers(), out);
}

static bool has_any(const struct mk_losses *l) { return mk_losses_clients(l) != 0 || l->rooms != 0; }

static void say_refusal(const struct mk_losses *l, struct mk_buf *out)
{
	mk_buf_addz(out, "--strict refuses an upgrade that would lose ");
	mk_losses_describe(l, out);
}

/* Spares the start of the new program. Logins may well be over by the time it is ready. */
static int check_strictly(struct mk_diag *d)
{
	struct mk_buf why = { 0 };
	struct mk_losses l;

	forecast(&l);
	if (mk_losses_clients(&l) == l.clients[MK_LOSS_LOGIN] && l.rooms == 0)
		return 0;
	say_refusal(&l, &why);
	mk_diag_add(d, "%s", mk_buf_z(&why));
	mk_buf_free(&why);
	return -MK_ECONFLICT;
}

/* reasons gets the text that the result points to. */
static struct mk_upgrade_losses summary(const struct mk_losses *l, struct mk_buf *reasons)
{
	mk_losses_describe(l, reasons);
	return (struct mk_upgrade_losses){ mk_losses_clients(l), l->can_resume, l->rooms, mk_buf_z(reasons) };
}

int mk_app_upgrade_forecast(struct mk_upgrade_losses *out, struct mk_buf *reasons, struct mk_diag *d)
{
	struct mk_losses l;
	int r = may_begin(d);

	if (r < 0)
		return r;
	forecast(&l);
	*out = summary(&l, reasons);
	return 0;
}

struct order { int answer_to; int64_t wait_ms; bool is_strict; struct mk_diag *d; int r; };

static void begin(void *arg)
{
	struct order *o = arg;
	int pair[2];

	if ((o->r = may_begin(o->d)) < 0 || (o->is_strict && (o->r = check_strictly(o->d)) < 0))
		return;
	if ((o->r = mk_handover_pair(pair)) < 0) {
		mk_diag_add(o->d, "no file descriptor is left");
		return;
	}
	say_key(pair[0]);
	o->r = spawn(pair[1], o->d);
	close(pair[1]);
	if (o->r < 0) {
		close(pair[0]);
		return;
	}
	upgrade.fd = pair[0];
	upgrade.goes_on_as_node = false;
	upgrade.workers = 0;
	upgrade.is_strict = o->is_strict;
	upgrade.answer_to = o->answer_to;
	upgrade.until = mk_now_usec() + o->wait_ms * 1000;
	mk_log(NULL, MK_NOTICE, "an upgrade begins", "program=%s pid=%d", mk_program_path(),
		(int)upgrade.child);
}

int mk_app_upgrade(int answer_to, int64_t wait_ms, bool is_strict, struct mk_diag *d)
{
	struct order o = { answer_to, wait_ms, is_strict, d, 0 };

	if (mk_main_call(begin, &o))
		return o.r;
	mk_diag_add(d, "the server is stopping");
	return -MK_ECLOSED;
}

/* ---- giving up --------------------------------------------------------------------------- */

static void answer(const char *version, const struct mk_upgrade_losses *losses, const char *why_not)
{
	char *line = mk_ctl_upgraded(version, losses, why_not);
	size_t n = strlen(line);

	/* Whoever waited may have gone. */
	if (upgrade.answer_to >= 0 && (write(upgrade.answer_to, line, n) != (ssize_t)n ||
	    write(upgrade.answer_to, "\n", 1) != 1))
		mk_log(NULL, MK_NOTICE, "the client that asked for an upgrade is gone", NULL);
	if (upgrade.answer_to >= 0)
		close(upgrade.answer_to);
	upgrade.answer_to = -1;
	mk_free(line);
}

/* Adds how it ended, if it did so by itself within wait_ms. */
static void end_child(int wait_ms, struct mk_buf *how)
{
	bool has_ended;
	int status;

	close(upgrade.fd);
	upgrade.fd = -1;
	while (!(has_ended = waitpid(upgrade.child, &status, WNOHANG) != 0) && wait_ms-- > 0)
		poll(NULL, 0, 1);
	if (!has_ended) {
		kill(upgrade.child, SIGKILL);
		waitpid(upgrade.child, &status, 0);
		if (how->n == 0)
			mk_buf_addz(how, "the new program does not answer");
	} else if (how->n == 0 && WIFEXITED(status)) {
		mk_buf_printf(how, "the new program has ended with status %d", WEXITSTATUS(status));
	} else if (how->n == 0) {
		mk_buf_printf(how, "signal %d has ended the new program", WTERMSIG(status));
	}
	upgrade.child = 0;
}

static void serve_again(void)
{
	if (mk_journal_is_frozen() && mk_journal_take_back() < 0)
		mk_log(NULL, MK_ERROR, "not all stanzas of the journal could be written anew", NULL);
	mk_moving_take_back();
	mk_workers_hush(false);
}

static void take_back(void)
{
	struct mk_diag d = { 0 };

	serve_again();
	mk_drain_cancel();
	mk_calls_accept();
	mk_app.ctl = mk_ctl_start(mk_app.config->control_socket, &d) == 0;
	if (!mk_app.ctl)
		mk_log(NULL, MK_ERROR, "the control socket can't be opened again", "reason=%s",
			mk_diag_text(&d));
	mk_diag_fini(&d);
	upgrade.has_begun = false;
	mk_notify("READY=1");
}

/* why is "" if the new process has exited without a message. */
static void give_up(const char *why)
{
	struct mk_buf how = { 0 };

	mk_buf_add(&how, why, strcspn(why, "\n"));
	end_child(how.n == 0 ? 1000 : 0, &how);
	if (upgrade.has_begun)
		take_back();
	mk_log(NULL, MK_ERROR, "the upgrade has failed; this server goes on", "reason=%s", mk_buf_z(&how));
	answer(NULL, NULL, mk_buf_z(&how));
	mk_buf_free(&how);
}

void mk_upgrade_cancel(void)
{
	if (upgrade.child != 0)
		give_up("the server is stopping");
}

/* ---- handing over ------------------------------------------------------------------------ */

/* Nothing is under way any more, and all is on disk. */
static bool is_at_rest(void)
{
	return (mk_app.config->cluster.name == NULL || mk_cluster->is_at_rest()) &&
	       mk_append_queued() == 0 && mk_workers_are_quiet() && !mk_journal_is_waited_for() &&
	       mk_append_queued() == 0;
}

static bool awaits_repairs(void) { return mk_nodes_have_repairs() && mk_now_usec() < upgrade.repairs_until; }

static uint32_t questions(void) { return mk_nodes_pending() + mk_iq_pending(); }

/* Paused workers can't receive answers from nodes, clients and components, so first wait briefly for
 * those. Requests still pending then fail, because the new process does not know them. */
static void end_questions(mk_usec until)
{
	for (;;) {
		while (questions() != 0 && mk_now_usec() < until)
			poll(NULL, 0, 1);
		mk_workers_hush(true);
		if (questions() == 0 || mk_now_usec() >= until)
			break;
		mk_workers_hush(false);
	}
	mk_nodes_give_up();
	mk_iq_give_up();
}

/* Something long may be under way. Then all others are served for a while, before the next attempt, which
 * is longer: a busy database needs its time for the last rows. */
static bool come_to_rest(void)
{
	mk_usec begin = mk_now_usec(), end = begin + REST_MS * INT64_C(1000);
	int64_t hush_ms = 0;

	do {
		mk_usec until, grace = begin + ASK_MS * INT64_C(1000);
		bool is_resting = false;
		end_questions(grace);
		mk_drain_busy();
		hush_ms += hush_ms < HUSH_MAX ? HUSH_MS : 0;
		until = mk_now_usec() + hush_ms * 1000;
		/* Jobs that wait for an outside service give up after the grace period. One that has only
		 * just begun still gets HUSH_MS. */
		if (grace < mk_now_usec() + HUSH_MS * INT64_C(1000))
			grace = mk_now_usec() + HUSH_MS * INT64_C(1000);
		mk_insts_set_deadline(grace);
		while (!is_resting && mk_now_usec() < until) {
			mk_append_hurry();
			is_resting = is_at_rest();
			if (!is_resting)
				poll(NULL, 0, 1);
		}
		mk_insts_set_deadline(0);
		if (is_resting)
			return true;
		mk_workers_hush(false);
		poll(NULL, 0, HUSH_MS);
	} while (mk_now_usec() < end);
	return false;
}

/* Clients are served while the repairs run. A node may also be declared lost while the workers are paused. */
static bool rest_after_repairs(void)
{
	for (;;) {
		while (awaits_repairs())
			poll(NULL, 0, 10);
		if (!come_to_rest())
			return false;
		if (!awaits_repairs())
			return true;
		mk_workers_hush(false);
	}
}

static void give_listener(void *, const char *address, uint16_t port, const int *fd, unsigned n)
{
	for (unsigned i = 0; i < n; i += MK_WORD_FDS)
		mk_say(upgrade.fd, MK_WORD_LISTENER, port, address, fd + i,
			n - i < MK_WORD_FDS ? n - i : MK_WORD_FDS);
}

/*
 * Work that waits for a client or a timer does not finish while the workers are paused. So if an account is
 * busy, or a strict upgrade meets a login, the server runs for a moment and tries again. Returns why
 * it has failed, or NULL.
 */
static const char *pack(void)
{
	bool is_node = mk_app.config->cluster.name != NULL;
	bool with_far = is_node && upgrade.workers == mk_worker_count;
	mk_usec end;

	mk_drain_input(false, mk_now_usec() + REST_MS * INT64_C(1000));
	end = mk_now_usec() + REST_MS * INT64_C(1000);
	for (int attempt = 1; rest_after_repairs(); attempt++) {
		int64_t busy = 0;

		mk_drain_sessions();
		mk_journal_lend();
		if (!is_node || upgrade.goes_on_as_node)
			busy = mk_moving_pack(with_far, upgrade.spare_bytes);
		if (busy < 0)
			return "the memory limit leaves no room for a copy of the sessions; "
				"raise it and reload, or restart the server instead";
		mk_losses_count(true, with_far, &upgrade.losses);
		if (attempt == PACKINGS || mk_now_usec() >= end ||
		    (busy == 0 && !(upgrade.is_strict && has_any(&upgrade.losses))))
			return NULL;
		serve_again();
		poll(NULL, 0, HUSH_MS);
		mk_drain_input(false, end);
	}
	return "storage, or a plugin, did not end in time what it was doing";
}

/* Peers must not look for this node's accounts elsewhere while it is replaced. */
static int64_t give_accounts(void)
{
	char text[MK_WORD_TEXT];
	uint64_t epoch;
	int fd;

	if (mk_app.config->cluster.name != NULL && upgrade.goes_on_as_node) {
		epoch = mk_cluster->node_lend(text, &fd);
		mk_say(upgrade.fd, MK_WORD_NODE, (int64_t)epoch, text, &fd, 1);
	}
	return mk_moving_give(upgrade.fd);
}

/* Why it could not be done, which may be in text; or NULL. */
static const char *hand_over(struct mk_buf *text)
{
	const char *why;
	int64_t n;

	upgrade.has_begun = true;
	upgrade.repairs_until = mk_now_usec() + REPAIR_MS * INT64_C(1000);
	mk_notify_reloading();
	mk_calls_refuse();
	mk_monitor_interrupt();
	mk_activity_hurry();
	if (mk_app.ctl)
		mk_ctl_stop();
	mk_app.ctl = false;
	mk_drain_for_upgrade();
	if ((why = pack()) != NULL)
		return why;
	if (upgrade.is_strict && has_any(&upgrade.losses)) {
		say_refusal(&upgrade.losses, text);
		return mk_buf_z(text);
	}
	/* If the new process has exited, that is detected below. */
	mk_listeners_each(give_listener, NULL);
	n = give_accounts();
	if (n < 0)
		return mk_hear(upgrade.fd, 0, &said) == 0 ? said.text : "";
	mk_say(upgrade.fd, MK_WORD_YOURS, 0, NULL, NULL, 0);
	switch (mk_hear(upgrade.fd, (int)(TAKE_MS + n / PER_MS), &said)) {
	case 0:
		return said.word == MK_WORD_TAKEN ? NULL : said.text;
	case -MK_EAGAIN:
		return "the new program did not take over in time";
	default:
		return "";
	}
}

static void on_ready(void)
{
	char *version = mk_strdup(said.text);
	struct mk_buf text = { 0 };
	const char *why;

	if (said.number > MK_HANDOVER_VERSION)
		why = "the new program is too new to take over from this one; restart the server";
	else
		why = hand_over(&text);
	if (why != NULL) {
		give_up(why);
	} else {
		struct mk_upgrade_losses l = summary(&upgrade.losses, &text);

		upgrade.is_over = true;
		mk_say(upgrade.fd, MK_WORD_COMMIT, 0, NULL, NULL, 0);
		if (has_any(&upgrade.losses))
			mk_log(NULL, MK_WARN, "the upgrade could not hand over everything",
				"disconnected=%lld can_resume=%lld rooms_lost=%lld reasons=%s",
				(long long)l.disconnected, (long long)l.can_resume, (long long)l.rooms,
				l.reasons);
		if (mk_nodes_have_repairs())
			mk_log(NULL, MK_WARN, "the upgrade has ended the reconciliation after a fault early; "
				"some clients may be out of date until they log in again", NULL);
		mk_follow_announce(upgrade.child);
		answer(version, &l, NULL);
	}
	mk_buf_free(&text);
	mk_free(version);
}

int mk_upgrade_fd(void) { return upgrade.fd; }

int mk_upgrade_wait_ms(int most)
{
	int64_t left = (upgrade.until - mk_now_usec()) / 1000 + 1;

	return upgrade.child == 0 || left > most ? most : left > 0 ? (int)left : 0;
}

bool mk_upgrade_look(void)
{
	if (upgrade.child == 0)
		return false;
	switch (mk_hear(upgrade.fd, 0, &said)) {
	case 0:
		if (said.word == MK_WORD_READY) {
			on_ready();
		} else if (said.word == MK_WORD_NODE) {
			upgrade.goes_on_as_node = true;
			upgrade.workers = said.number;
		} else if (said.word == MK_WORD_FAILED) {
			give_up(said.text);
		}
		break;
	case -MK_EAGAIN:
		if (mk_now_usec() >= upgrade.until)
			give_up("the new program was not ready in time");
		break;
	default:
		give_up("");
	}
	return upgrade.is_over;
}

/* ---- the end of the old program -------------------------------------------------------- */

static void part(struct mk_worker *, void *)
{
	mk_streams_handed_over();
}

bool mk_upgrade_is_over(void) { return upgrade.is_over; }

int mk_upgrade_leave(char **argv)
{
	/* The new one may be replaced before this process has begun to follow (follow.c). */
	prctl(PR_SET_CHILD_SUBREAPER, 1);
	/* Open objects are not freed: that would take time from the new process. */
	mk_workers_hear_last();
	mk_workers_call_together(part, NULL);
	if (mk_app.config->cluster.name != NULL) {
		int lease;

		mk_cluster->stop(upgrade.goes_on_as_node);
		if ((lease = mk_cluster->node_lend_lease()) >= 0)
			mk_say(upgrade.fd, MK_WORD_LEASE, 0, NULL, &lease, 1);
	}
	close(upgrade.fd);                     /* the new one may be that node  */
	mk_replicated_hand_over();
	mk_app_wait_for_streams(END_MS);
	mk_log(NULL, MK_NOTICE, "the new program has taken over", "pid=%d", (int)upgrade.child);
	return mk_follow_begin(argv, upgrade.child);
}
