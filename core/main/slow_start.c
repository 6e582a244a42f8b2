/*
 * main/slow_start.c - lets a server that has not finished its start tell why (see slow_start.h)
 *
 * One call to a database can block the main thread for minutes. A second thread then does its work, under a
 * lock that the main thread takes when the call returns.
 */
#include "main/slow_start.h"

#include <signal.h>
#include <unistd.h>

#include "base/cluster_ops.h"
#include "base/log.h"
#include "base/thread.h"
#include "ctl/cmd.h"
#include "ctl/ctl.h"
#include "jid/jid.h"
#include "loop/waiting.h"
#include "main/inside.h"
#include "main/notify.h"
#include "plugin/async.h"
#include "base/ban.h"

#define SILENT_USEC INT64_C(6000000)   /* longer than a join takes after a crash */
#define POLL_USEC   INT64_C(50000)
#define EXTEND_USEC INT64_C(30000000)  /* between two requests for more time    */
#define STOP_USEC   INT64_C(3000000)   /* for the main thread to obey a stop    */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t ended = PTHREAD_COND_INITIALIZER;
static struct {
	pthread_t thread;
	bool has_thread, is_open;
	const char *step;              /* in which the main thread is, or NULL  */
	mk_usec opens_at, extends_at;
	mk_usec stops_at;              /* 0: nobody has asked for a stop        */
	enum mk_waiting cause;
	mk_usec announces_at;          /* that cause; INT64_MAX: it is announced */
} start;

/* ---- opening ----------------------------------------------------------------------------- */

/* Certificates that are in storage, such as those of ACME, are added when their plugin starts. */
static struct mk_tls_store *load_certificates(struct mk_diag *d)
{
	size_t n;
	struct mk_tls_cert_conf *certs = mk_app_certificates(mk_app.config, &n);
	struct mk_tls_store *tls = NULL;

	if (mk_cluster == NULL && mk_app.config->cluster.name != NULL)
		mk_cluster_linked->certificates_choose(mk_app.config, certs, n, true);
	if (mk_tls_store_new(certs, n, d, &tls) == 0) {
		mk_tls_store_use_installed(tls);
		mk_tls_store_expect_more(tls, true);
	}
	mk_free(certs);
	return tls;
}

static void open_listener(const struct mk_config_listener *l, struct mk_tls_store *tls, struct mk_diag *d)
{
	struct mk_module *m;
	int r;

	if (l->own == NULL || (l->tls != MK_TLS_NONE && tls == NULL) || mk_app_module(l->kind, &m, d) < 0 ||
	    !mk_plugin_gives(m->plugin, MK_GIVES_HEALTH_CHECKS))
		return;
	mk_insts_use_pool(mk_cmd_pool);
	r = mk_running_start(mk_app.config, m, mk_global_type, d);
	mk_insts_use_pool(NULL);
	if (r >= 0)
		mk_app_start_early_listener(l, tls, d);
}

/* A failure does not end the start, which tries again when it is complete. */
static void open_all(void)
{
	const struct mk_config *c = mk_app.config;
	struct mk_diag d = { 0 };
	struct mk_tls_store *own = mk_app.tls == NULL ? load_certificates(&d) : NULL;

	start.is_open = true;
	mk_waiting_set(MK_WAITING_START, start.step != NULL ? start.step : "");
	for (size_t k = 0; k < c->listener_count; k++)
		open_listener(&c->listeners[k], own != NULL ? own : mk_app.tls, &d);
	if (own != NULL)
		mk_tls_store_free(&own);
	mk_app.ctl = mk_ctl_start(c->control_socket, &d) == 0;
	if (d.count != 0)
		mk_log(NULL, MK_WARN, "not all health checks can be answered during the start", "reason=%s",
			mk_diag_text(&d));
	mk_diag_fini(&d);
}

/* ---- waiting ----------------------------------------------------------------------------- */

/* Work of our own comes to an end, so it gets more time. A wait for others may not, so the service counts as
 * started, and `systemctl start` returns. */
static void tell_manager(mk_usec now)
{
	if (start.cause != MK_WAITING_START && now >= start.announces_at) {
		start.announces_at = INT64_MAX;
		mk_commands_allow_status();
		mk_notify_status("READY=1\n");
	} else if (start.cause == MK_WAITING_START && now >= start.extends_at) {
		start.extends_at = now + EXTEND_USEC;
		mk_notify_status("EXTEND_TIMEOUT_USEC=90000000\n");
	} else {
		mk_notify_status(NULL);
	}
}

void mk_slow_start_poll(void)
{
	enum mk_waiting cause = mk_waiting_cause();
	mk_usec now = mk_now_usec();

	if (cause > MK_WAITING_START)
		cause = MK_WAITING_START;
	if (cause != start.cause) {
		start.cause = cause;
		start.announces_at = now + SILENT_USEC;
	}
	if (!start.is_open && now >= start.opens_at)
		open_all();
	if (start.is_open)
		tell_manager(now);
	mk_calls_run();
}

static bool is_asked_to_stop(void)
{
	sigset_t pending;

	sigpending(&pending);
	return mk_calls_quit() || sigismember(&pending, SIGTERM) || sigismember(&pending, SIGINT);
}

/* A call to storage can't be interrupted. Nobody is served yet, and each step is safe against a crash. */
static void exit_if_asked(void)
{
	if (!is_asked_to_stop())
		return;
	if (start.stops_at == 0)
		start.stops_at = mk_now_usec() + STOP_USEC;
	if (mk_now_usec() < start.stops_at)
		return;
	mk_log(NULL, MK_NOTICE, "server has stopped during its start; the next start repeats the step",
		"step=%s", start.step);
	mk_notify("STOPPING=1");
	_exit(0);
}

static void *stand_in(void *)
{
	pthread_mutex_lock(&lock);
	while (start.has_thread)
		if (!mk_cond_wait(&ended, &lock, mk_now_usec() + POLL_USEC) && start.step != NULL) {
			exit_if_asked();
			mk_slow_start_poll();
		}
	pthread_mutex_unlock(&lock);
	mk_jid_thread_end();
	return NULL;
}

void mk_slow_start_begin(void)
{
	pthread_mutex_lock(&lock);
	start.cause = MK_WAITING_START;
	start.opens_at = mk_now_usec() + SILENT_USEC;
	start.has_thread = mk_thread_start(&start.thread, "start", stand_in, NULL) == 0;
	pthread_mutex_unlock(&lock);
}

void mk_slow_start_enter(const char *what)
{
	pthread_mutex_lock(&lock);
	start.step = what;
	if (start.is_open)
		mk_waiting_set(MK_WAITING_START, what != NULL ? what : "");
	pthread_mutex_unlock(&lock);
}

/* An attempt may take a minute, and wait for another node's migration. */
void mk_slow_start_retry(const char *why)
{
	pthread_mutex_lock(&lock);
	mk_waiting_set(MK_WAITING_STORAGE, why);
	mk_notify_status("EXTEND_TIMEOUT_USEC=240000000\n");
	pthread_mutex_unlock(&lock);
}

void mk_slow_start_leave(void)
{
	mk_slow_start_enter(NULL);
	mk_waiting_set(MK_WAITING_STORAGE, NULL);
}

/* ---- ending ------------------------------------------------------------------------------ */

static void end_thread(void)
{
	if (!start.has_thread)
		return;
	pthread_mutex_lock(&lock);
	start.has_thread = false;
	pthread_cond_signal(&ended);
	pthread_mutex_unlock(&lock);
	pthread_join(start.thread, NULL);
}

/* The listeners stay, and get the plugin's next instance. */
void mk_slow_start_before_plugins(void)
{
	end_thread();
	if (start.is_open)
		mk_app_stop_plugins();
}

void mk_slow_start_stay(void)
{
	end_thread();
	mk_commands_allow_status();
	if (!start.is_open)
		open_all();
}

void mk_slow_start_end(void)
{
	end_thread();
	if (mk_app.serves)
		mk_waiting_set(MK_WAITING_START, NULL);
}
