/*
 * main/app.c - starts and stops everything, in order
 *
 * Start order: configuration, log, workers, backends and their tables, plugins,
 * domains, instances by need, journal replay, listeners. Stop is the reverse.
 * Main thread.
 */
#include <meerkat/io.h>
#include <meerkat/server.h>
#include "main/inside.h"

#include <errno.h>
#include <malloc.h>
#include <poll.h>
#include <signal.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "account/activity.h"
#include "account/person.h"
#include "account/record.h"
#include "base/cluster_ops.h"
#include "base/cpus.h"
#include "base/file.h"
#include "base/log.h"
#include "base/memory.h"
#include "base/uid.h"
#include "base/version.h"
#include "cache/cache.h"
#include "check/monitor.h"
#include "ctl/ctl.h"
#include "ctl/server.h"
#include "domain/domain.h"
#include "loop/budget.h"
#include "loop/pause.h"
#include "loop/waiting.h"
#include "loop/slices.h"
#include "loop/worker.h"
#include "main/certificate_watch.h"
#include "main/connections.h"
#include "main/delays.h"
#include "main/first_domain.h"
#include "main/last_run.h"
#include "main/notify.h"
#include "main/rejoin.h"
#include "main/requirements.h"
#include "main/slow_replay.h"
#include "main/slow_start.h"
#include "net/handshake.h"
#include "net/reclaim.h"
#include "net/ring.h"
#include "route/fanout.h"
#include "route/route.h"
#include "route/unarchived.h"
#include "quarantine/crash_message.h"
#include "quarantine/poison.h"
#include "quarantine/quarantine.h"
#include "session/step.h"
#include "account/account.h"
#include "account/missed.h"
#include "account/rights.h"
#include "store/journal.h"
#include "store/outage.h"
#include "store/store.h"
#include "stream/consumer.h"
#include "stream/stream.h"
#include "main/retention_clock.h"
#include "store/journal_marks.h"
#include "base/ban.h"

#define CLOCK_NOTICE_MS 2000
#define LONG_STOP_USEC 5000000
#define LOGOUT_USEC 200                /* that a stop may wait for storage, for each session */
#define DAY_MS 86400000

struct mk_app mk_app;
static bool is_node;                   /* of a cluster                          */

const struct mk_config *mk_app_config(void) { return mk_app.config; }
struct mk_tls_store *mk_app_tls(void) { return mk_app.tls; }
mk_usec mk_app_started(void) { return mk_app.started; }

static void look_at_backend(void *arg, const char *name, const char *plugin, bool healthy,
	unsigned queued, unsigned threads)
{
	(void)name, (void)plugin, (void)queued, (void)threads;
	*(bool *)arg &= healthy;
}

bool mk_server_is_serving(const char **why_out)
{
	enum mk_waiting cause = mk_waiting_cause();
	bool serves = mk_app.serves;

	/* That deadline passes a moment before it is reported. */
	if (cause == MK_WAITING_NONE && mk_logins_are_refused())
		cause = MK_WAITING_ISOLATED;
	if (cause != MK_WAITING_NONE) {
		*why_out = mk_waiting_summary(cause);
		return false;
	}
	*why_out = serves ? "ready" : "starting or stopping";
	return serves;
}

bool mk_server_is_ready(const char **why_out)
{
	bool healthy = true;

	if (!mk_server_is_serving(why_out))
		return false;
	mk_stores_each(look_at_backend, &healthy);
	if (!healthy)                  /* who is not ready gets no logins that would */
		mk_stores_ask();
	*why_out = healthy ? "ready" : "a storage backend is away";
	return healthy;
}

const char *mk_server_version(void) { return mk_version; }

int mk_app_renew_node(const struct mk_config *c, struct mk_diag *d)
{
	return is_node && c->cluster.name != NULL ? mk_cluster->renew(c, d) : 0;
}

void mk_app_set_limits(const struct mk_config *c)
{
	struct mk_config_limits l = c->limits;
	struct rlimit r;

	mk_memory_set_limits(l.memory_bytes, l.backlog_total_bytes);
	if (l.preauth_total == 0 && getrlimit(RLIMIT_NOFILE, &r) == 0)
		l.preauth_total = MIN((int64_t)r.rlim_cur / 5, mk_memory_limit() / 4 / MK_LOGIN_BYTES);
	mk_limits_set(&l);
	mk_net_limits(l.write_timeout_ms, l.turn_bytes, l.handshakes);
	mk_steps_measure(c->measure);
}

/* ---- start ----------------------------------------------------------------------------- */

static bool wants_rings;

static void worker_init(struct mk_worker *w)
{
	if (wants_rings)
		mk_ring_open();
	mk_sessions_worker_init(w);
	mk_routes_worker_init();
	mk_streams_worker_init(w);
}

static void worker_fini(struct mk_worker *w)
{
	mk_streams_worker_fini(w);
	if (mk_cluster != NULL)
		mk_cluster->worker_fini();
	mk_routes_worker_fini();
	mk_sessions_worker_fini(w);
	mk_jid_thread_end();
	mk_ring_close();
}

int mk_app_start_workers(unsigned count, struct mk_diag *d)
{
	int r = mk_workers_start(count, worker_init, worker_fini);

	if (r < 0)
		mk_diag_add(d, "workers can't be started: %s", mk_strerror(-r));
	mk_app.workers = r >= 0;
	return r;
}

static int make_dir(const char *path, struct mk_diag *d)
{
	if (mk_folder_make(path, 0750) == 0)
		return 0;
	mk_diag_add(d, "%s: can't be made: %s", path, strerror(errno));
	return -MK_EIO;
}

static void raise_files(void)
{
	struct rlimit r;

	if (getrlimit(RLIMIT_NOFILE, &r) == 0 && r.rlim_cur < r.rlim_max) {
		r.rlim_cur = r.rlim_max;
		setrlimit(RLIMIT_NOFILE, &r);
	}
}

static void replay_one(void *arg, struct mk_stanza *s)
{
	uint64_t *n = arg;

	mk_replay_pace(mk_stanza_bytes(s));
	mk_crash_messages_replayed(s);
	if (!is_node || !mk_cluster->was_replayed(s)) {
		(*n)++;
		mk_stanza_seal(s);
		if (is_node) {
			mk_cluster->message_journaled(s, 0);
			mk_recover(s);
		} else {
			mk_recover_alone(s);
		}
	}
	mk_stanza_unref(&s);
}

/*
 * Ids are ordered, and who reads an archive, or is sent what waits, goes on from the last one:
 * what comes now must have higher ids than all that was stored, whatever the clock says. The
 * journal's time helps where the file is missing: data of version 1 has none.
 */
static void go_on_in_time(const struct mk_config *c)
{
	struct mk_buf path = { 0 };
	int64_t written, back;

	mk_buf_printf(&path, "%s/journal", c->data_dir);
	written = mk_journal_written(mk_buf_z(&path));
	mk_buf_clear(&path);
	mk_buf_printf(&path, "%s/clock", c->data_dir);
	if (mk_uid_open(mk_buf_z(&path), written) < 0)
		mk_log(NULL, MK_WARN, "the last message id can't be stored for the next start",
			"file=%s", mk_buf_z(&path));
	mk_buf_free(&path);
	back = written - mk_wall_ms();
	if (back > CLOCK_NOTICE_MS)
		mk_log(NULL, MK_WARN, "the clock is behind the time of the last stop",
			"seconds=%lld", (long long)back / 1000);
}

static int open_journal(const struct mk_config *c, struct mk_diag *d)
{
	struct mk_buf dir = { 0 };

	mk_buf_printf(&dir, "%s/journal", c->data_dir);
	struct mk_journal_conf jc = { .dir = mk_buf_z(&dir), .segment_bytes = c->journal_segment,
		.max_bytes = c->journal_max, .sync_ms = c->journal_sync_ms,
		.ack_delay_ms = c->journal_ack_delay_ms, .has_reserve = true,
		.workers = mk_worker_count, .is_lent = mk_takeover_is_due() };
	int r = mk_journal_open(&jc, d);
	mk_app.journal = r == 0;
	/* The journal's folder and the file `clock` beside it may be new. */
	if (r == 0 && !jc.is_lent && mk_sync_name(jc.dir) < 0)
		mk_log(NULL, MK_WARN, "the data folder can't be synced", "dir=%s error=%s", c->data_dir,
			strerror(errno));
	mk_buf_free(&dir);
	return r == 0 && !is_node ? mk_last_run_check_storage(c, d) : r;
}

static void log_replay(uint64_t n)
{
	if (n != 0)
		mk_log(NULL, MK_NOTICE, "journal replayed", "stanzas=%llu", (unsigned long long)n);
}

/* Recipients may be online elsewhere. */
static void await_nodes(void)
{
	struct mk_journal_stats st;

	mk_journal_stats(&st);
	if (is_node && st.live != 0)
		mk_cluster->node_await();
}

#define REPLAY_WAIT_USEC (5 * 1000000)

static void do_nothing(struct mk_worker *w, void *arg) { (void)w, (void)arg; }

/*
 * Replayed messages reach their recipients in any order, as their senders' handlers may need jobs. A client
 * that read its archive meanwhile could get past the id of one that is still under way. So no client is
 * let in until each of them is at its recipient's home, or storage has been slow for too long.
 */
static void await_replay(void)
{
	mk_usec until = mk_now_usec() + REPLAY_WAIT_USEC;

	while (mk_is_recovering() && mk_now_usec() < until)
		poll(NULL, 0, 1);
	mk_workers_call(do_nothing, NULL);
}

static void replay_journal(void)
{
	uint64_t n = 0;

	await_nodes();
	if (is_node)
		mk_cluster->replayed_load();
	mk_journal_replay(replay_one, &n);
	if (is_node)
		mk_cluster->replayed_free();
	else if (n != 0)
		await_replay();
	log_replay(n);
	mk_crash_messages_quarantine();
}

static int open_certificates(const struct mk_config *c, struct mk_diag *d)
{
	size_t n;
	struct mk_tls_cert_conf *certs = mk_app_certificates(c, &n);
	int r = mk_tls_store_new(certs, n, d, &mk_app.tls);

	mk_free(certs);
	if (r < 0)
		return r;
	mk_tls_store_use_installed(mk_app.tls);
	mk_app_expect_certificates(c);
	mk_app_share_certificates();
	mk_tls_store_log(mk_app.tls);
	mk_tls_store_show(mk_app.tls);
	mk_app_warn_of_names(c, mk_app.tls);
	return 0;
}

static int open_listeners(const struct mk_config *c, struct mk_diag *d)
{
	int r = mk_app_probe_listeners(d);

	if (r == 0 && !mk_takeover_is_due()) {
		r = is_node ? mk_cluster->start(d) : 0;
		if (r == 0 && is_node)
			mk_rejoin_await_lease();
		if (r == 0) {
			mk_missed_after_plugins();
			replay_journal();
		}
	}
	return r == 0 ? mk_app_start_listeners(c, d) : r;
}

/* What only one server can have. */
static int open_what_is_one_s(const struct mk_config *c, struct mk_diag *d)
{
	bool takes_over = mk_takeover_is_due();
	int r = open_journal(c, d);

	if (r < 0)
		return r;
	if (takes_over)
		mk_moving_begin();
	/* A command that came before go_on_as_server would find no cluster and no sessions. */
	mk_ctl_pause(takes_over);
	if ((r = open_listeners(c, d)) < 0 || (!mk_app.ctl && (r = mk_ctl_start(c->control_socket, d)) < 0))
		return r;
	mk_app.ctl = true;
	if (takes_over)
		mk_moving_take();
	return 0;
}

unsigned mk_app_workers(const struct mk_config *c)
{
	long n = c->workers != 0 ? (long)c->workers : (long)mk_cpu_count();
	return n < 1 ? 1 : n > 256 ? 256 : (unsigned)n;
}

int mk_app_open_log(const struct mk_config *c, struct mk_diag *d)
{
	int r = mk_log_open(c->log.file, (enum mk_log_format)c->log.format,
		(enum mk_level)c->log.level);

	if (r < 0)
		mk_diag_add(d, "log file %s can't be opened",
			c->log.file != NULL ? c->log.file : "(standard error)");
	return r;
}

static const struct mk_server for_ctl = {
	.call = mk_main_call, .quit = mk_app_quit, .config = mk_app_config,
	.started = mk_app_started, .reload = mk_app_reload, .later = mk_app_later,
	.module = mk_app_module, .plugin_start = mk_app_plugin_start,
	.plugin_stop = mk_app_plugin_stop, .plugin_reload = mk_app_plugin_reload,
	.tls = mk_app_tls, .certificate = mk_app_certificate, .renew = mk_app_renew,
	.renew_stored = mk_app_renew_stored,
	.reopen_log = mk_app_reopen_log, .turn_away = mk_app_turn_away,
	.restore = mk_app_restore, .upgrade = mk_app_upgrade, .upgrade_forecast = mk_app_upgrade_forecast,
	.tables = mk_app_tables_each, .requirements = mk_requirements_report,
	.is_replaced = mk_program_is_replaced,
};

/* The old server ends. */
static int go_on_as_server(struct mk_diag *d)
{
	int r;

	mk_takeover_end(is_node);
	mk_record_forget(NULL);        /* the old process may have changed some */
	mk_journal_own();
	r = is_node ? mk_cluster->start(d) : 0;
	if (r == 0) {
		/* Whom sessions write to may be online elsewhere. */
		if (is_node)
			mk_cluster->node_await();
		log_replay(mk_moving_end());
		mk_workers_hush(false);
		mk_missed_after_plugins();
		/* The old process may have changed rights since the plugins here started. */
		mk_table_caches_missed(true);
		mk_rights_check_all();
		mk_ctl_pause(false);
	}
	return r;
}

static void log_refusal(const char *reason)
{
	mk_log(NULL, MK_ERROR, mk_waiting_summary(MK_WAITING_JOIN), "reason=%s advice=%s", reason,
		mk_waiting_advice(MK_WAITING_JOIN));
}

/*
 * Nodes would not see this server's sessions, and it would not see theirs. So it answers only health checks.
 * It does not exit, because scripts start a new node before they run `cluster join` on it.
 */
static int wait_for_join(const struct mk_config *c, struct mk_diag *d)
{
	int r;

	if (mk_takeover_is_due()) {
		mk_diag_add(d, "%s; %s", mk_waiting_summary(MK_WAITING_JOIN),
			mk_waiting_advice(MK_WAITING_JOIN));
		return -MK_ECONFLICT;
	}
	log_refusal(mk_diag_text(d));
	mk_waiting_set(MK_WAITING_JOIN, mk_diag_text(d));
	mk_diag_fini(d);
	*d = (struct mk_diag){ 0 };
	mk_slow_start_stay();
	r = mk_app.ctl ? 0 : mk_ctl_start(c->control_socket, d);
	mk_app.ctl = r == 0;
	return r;
}

static int check_alone(const struct mk_config *c, struct mk_diag *d)
{
	mk_slow_start_enter("it checks whether nodes of a cluster use the database");
	int r = mk_cluster_linked->node_check_alone(c, d);
	mk_slow_start_leave();
	return r;
}

/* A service whose TLS fails stops an upgrade, since the old process serves on. Any other start goes on: the
 * service may only hang, and users should not lose their server for that. */
static int open_services(const struct mk_config *c, struct mk_patience *p, struct mk_diag *d)
{
	struct mk_diag tls = { 0 };
	int r = mk_connections_check_at_start(c, &tls);

	if (r == 0 || !mk_takeover_is_due())
		r = mk_app_open_stores(c, p, d);
	if (r < 0 && tls.count != 0)
		mk_diag_add(d, "%.*s", (int)tls.text.n - 1, mk_diag_text(&tls));
	mk_diag_fini(&tls);
	return r;
}

static int start_all(struct mk_patience *p, struct mk_diag *d)
{
	struct mk_config *c = mk_app.config;
	bool takes_over = mk_takeover_is_due();
	int r;

	if (takes_over && (r = mk_takeover_check_version(c, d)) < 0)
		return r;
	raise_files();
	if ((r = make_dir(c->data_dir, d)) < 0 || (r = make_dir(c->run_dir, d)) < 0)
		return r;
	if (!takes_over)
		go_on_in_time(c);
	mk_crash_messages_open(c->data_dir);
	mk_crashes_open(c->data_dir, mk_crash_message_save);
	mk_uid_set_node((unsigned)c->node_id);
	mk_unarchived_open(c->data_dir, takes_over);
	mk_host_type_add("*");
	for (size_t i = 0; i < c->type_count; i++)
		mk_type_settings(mk_host_type_add(c->types[i].name), &c->types[i]);
	mk_app_set_limits(c);
	mk_conn_consumer = mk_stream_consumer;
	mk_reclaim_init();
	wants_rings = c->io_uring && mk_ring_is_safe();
	if ((r = mk_app_start_workers(mk_app_workers(c), d)) < 0)
		return r;
	if (c->watchdog_ms != 0)
		mk_watchdog_start(c->watchdog_ms);
	if (c->cluster.name != NULL && !takes_over)
		mk_cluster_linked->promises_start(c);
	if ((r = mk_app_check_plugins(c, d)) < 0 || (r = mk_last_run_check_settings(c, d)) < 0)
		return r;
	mk_last_run_load_services(c);
	mk_commands_start(&for_ctl);
	if (!takes_over)
		mk_slow_start_begin();
	if ((r = open_services(c, p, d)) < 0)
		return r;
	if (c->cluster.name == NULL && !mk_app.is_forced && (r = check_alone(c, d)) < 0)
		return r == -MK_ECONFLICT ? wait_for_join(c, d) : r;
	if ((r = mk_app_settle_storage(p, d)) < 0 || (r = mk_account_init(c->data_dir, d)) < 0)
		return r;
	is_node = c->cluster.name != NULL;
	if (is_node)
		mk_cluster = mk_cluster_linked;
	if (is_node && (r = mk_cluster->open(c, d)) < 0)
		return r;
	for (size_t i = 0; i < c->domain_count; i++)
		if ((r = mk_domain_add_configured(mk_strz(c->domains[i].name), c->domains[i].type)) < 0) {
			mk_diag_at(d, c->domains[i].node, "domain '%s': %s", c->domains[i].name,
				mk_strerror(-r));
			return r;
		}
	mk_records_start();
	if ((r = mk_app_load_domains(p, d)) < 0)
		return r;
	if (p->delay_ms != 0)
		mk_log(NULL, MK_NOTICE, "storage answers", "waited_ms=%lld",
			(long long)(mk_now_usec() - p->since) / 1000);
	if ((r = mk_first_domains_check(c, takes_over ? MK_FIRST_DOMAIN_LIVE : MK_FIRST_DOMAIN_START, d)) < 0)
		return r;
	mk_first_domains_adopt(c);
	mk_app_load_delays(c);
	mk_slow_start_before_plugins();
	if ((r = mk_missed_before_plugins(d)) < 0)
		return r;
	mk_missed_start();
	mk_quarantine_start();
	mk_poison_start();
	if (is_node)
		mk_commands_serve_nodes();
	mk_activity_start();
	mk_people_start();
	mk_domains_follow();
	for (size_t i = 0; i < c->type_count; i++)
		if ((r = mk_type_start(c, &c->types[i], d)) < 0)
			return r;
	mk_app_start_delays();
	mk_certificate_watch_start();
	if ((r = open_certificates(c, d)) < 0 || (takes_over && (r = mk_takeover_begin(d)) < 0))
		return r;
	if (takes_over) {
		go_on_in_time(c);
		/* Commands of the old server may have changed some meanwhile. */
		mk_domains_forget();
		if ((r = mk_app_load_domains(p, d)) < 0)
			return r;
	}
	if ((r = open_what_is_one_s(c, d)) < 0)
		return r;
	if (takes_over && (r = go_on_as_server(d)) < 0)
		return r;
	if (mk_cluster != NULL)
		mk_cluster->admin_plugins_changed();
	mk_unarchived_note_plugins();
	mk_requirements_log(c);
	mk_last_run_record(c);
	mk_monitor_start();
	mk_retention_keep();
	mk_app.serves = true;
	return 0;
}

/* Whose line it is. */
static void log_context(const struct mk_inst *i, struct mk_buf *fields)
{
	if (i == NULL)
		return;
	if (i->type != mk_global_type)
		mk_log_field(fields, "type", mk_strz(i->type->name));
	mk_log_field(fields, "plugin", mk_strz(i->module->plugin->name));
}

int mk_app_start(const char *conf_path, struct mk_diag *d)
{
	int r;

	mk_calls_begin();
	mk_waiting_init(mk_calls_fd());
	mk_pause_never_block();
	mk_log_set_context(log_context);
	mk_app.started = mk_now_usec();
	struct mk_config *c = NULL;
	r = mk_restore_read_config(conf_path, d, &c);
	if (r < 0)
		return r == -MK_ECLOSED ? 1 : r;
	mk_app.config = c;
	if ((r = mk_app_open_log(c, d)) < 0)
		return r;
	/* An old server that still runs has storage: there is nothing to wait for. */
	struct mk_patience p = { .since = mk_app.started,
		.until = mk_now_usec() + (mk_takeover_is_due() ? 0 : c->start_wait_ms * 1000) };
	if (mk_is_rejoining())
		p.until = INT64_MAX;
	r = start_all(&p, d);
	if (r == -MK_EAGAIN && mk_is_rejoining() && !p.is_asked_to_stop)
		mk_rejoin_repeat_start(mk_diag_text(d));
	mk_slow_start_end();
	if (p.is_asked_to_stop)
		mk_notify("STOPPING=1");
	if (r < 0) {
		mk_takeover_fail(mk_diag_text(d));
		mk_app_stop();
		return p.is_asked_to_stop ? 1 : r;
	}
	if (!mk_app.serves)
		return 0;
	mk_log(NULL, MK_NOTICE, "server is ready", "version=%s workers=%u start_ms=%lld", mk_version,
		mk_worker_count, (long long)(mk_now_usec() - mk_app.started) / 1000);
	return 0;
}

/* ---- running --------------------------------------------------------------------------- */

void mk_app_reopen_log(void)
{
	if (mk_log_reopen() < 0)
		mk_log(NULL, MK_ERROR, "the log file can't be opened again", NULL);
}

static void on_hup(void)
{
	struct mk_diag d = { 0 };

	if (!mk_app.serves)
		log_refusal("a reload does not change that");
	else if (mk_app_reload(0, &d, NULL, NULL) < 0)
		mk_log(NULL, MK_ERROR, "reload refused; the old settings stay", "reason=%s",
			mk_buf_z(&d.text));
	mk_diag_fini(&d);
}

/* poll fails if the kernel lacks memory, or if the limit on descriptors is below n. Neither is a reason to
 * stop, so the caller then looks for its events at short intervals. */
static void wait_for_events(struct pollfd *p, nfds_t n, int wait_ms)
{
	static bool has_failed;
	bool fails = poll(p, n, wait_ms) < 0 && errno != EINTR;

	if (fails && !has_failed)
		mk_log(NULL, MK_ERROR, "the main thread can't wait for events", "error=%s", strerror(errno));
	has_failed = fails;
	if (fails)
		poll(NULL, 0, 100);
}

void mk_app_run(void)
{
	sigset_t set;
	int sfd;

	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGINT);
	sigaddset(&set, SIGHUP);
	sigaddset(&set, SIGUSR1);
	sfd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	mk_notify_status("READY=1\n");
	bool quit = false;
	mk_usec warned = mk_now_usec();        /* the start did                  */
	while (!quit && !mk_calls_quit()) {
		struct pollfd p[4] = { { sfd, POLLIN, 0 }, { mk_calls_fd(), POLLIN, 0 },
			{ mk_upgrade_fd(), POLLIN, 0 }, { mk_takeover_first_fd(), POLLIN, 0 } };
		struct signalfd_siginfo si;
		int wait_ms = mk_app.serves ? mk_certificate_watch_tick(mk_monitor_tick(DAY_MS)) : DAY_MS;

		if (mk_app.serves)
			wait_ms = mk_app_tick_delays(wait_ms);
		wait_for_events(p, 4, mk_upgrade_wait_ms(wait_ms));
		/* Whoever started the server takes it for gone. */
		quit = p[3].revents != 0;
		if (mk_app.serves && mk_now_usec() - warned >= DAY_MS * INT64_C(1000)) {
			warned = mk_now_usec();
			mk_tls_store_warn(mk_app.tls);
		}
		while (read(sfd, &si, sizeof si) == sizeof si) {
			if (si.ssi_signo == SIGHUP)
				on_hup();
			else if (si.ssi_signo == SIGUSR1)
				mk_app_reopen_log();
			else
				quit = true;
		}
		mk_calls_run();
		mk_notify_status(NULL);
		if (!quit && mk_upgrade_look())
			break;
	}
	close(sfd);
	if (mk_upgrade_is_over())
		return;
	mk_rejoin_before_stop(quit);
	if (mk_restore_is_due())
		mk_notify_reloading();
	else
		mk_notify("STOPPING=1");
}

/* ---- stop ------------------------------------------------------------------------------ */

static void close_streams(struct mk_worker *w, void *arg)
{
	(void)w;
	if (mk_streams_close_some())
		*(_Atomic bool *)arg = true;
}

static void close_links(struct mk_worker *w, void *arg)
{
	(void)w;
	(void)arg;
	mk_links_close_all(NULL);
}

static void count_open(struct mk_worker *w, void *arg)
{
	(void)w;
	*(uint32_t *)arg += mk_streams_lingering();
}

void mk_app_wait_for_streams(int64_t limit_ms)
{
	mk_usec until = mk_now_usec() + limit_ms * 1000;

	for (;;) {
		uint32_t n = 0;
		mk_workers_call(count_open, &n);
		if (n == 0 || mk_now_usec() > until)
			return;
		poll(NULL, 0, 10);
	}
}

static void count_sessions(struct mk_worker *w, void *sum)
{
	*(int64_t *)sum += mk_sessions_count(w);
}

/*
 * Plugins store something for each session that ends, and may lag far behind when millions do. Waits for them
 * while storage accepts writes, and returns the time of the last progress.
 */
static mk_usec wait_for_logouts(mk_usec began, int64_t sessions)
{
	const mk_usec closed = mk_now_usec(), until = closed + sessions * LOGOUT_USEC;
	const mk_usec stall = mk_app.config->shutdown_ms * 1000 / 2;

	for (;; poll(NULL, 0, 10)) {
		const mk_usec written = mk_written_at, now = mk_now_usec();

		if (!mk_workers_await_jobs() || written < began || now >= written + stall || now >= until)
			return written > closed ? written : closed;
		if (now - began > LONG_STOP_USEC)
			mk_notify_busy("Closing sessions");
	}
}

/* Streams get system-shutdown; what is written to slow ones may take a while. */
static void end_streams(bool drains, mk_usec until)
{
	const mk_usec began = mk_now_usec();
	int64_t sessions = 0;

#ifdef __GLIBC__
	/* Otherwise freed blocks gather in the fast bins, and one later call merges them all. */
	mallopt(M_MXFAST, 0);
#endif
	mk_workers_call(count_sessions, &sessions);
	for (_Atomic bool has_more = true; has_more;) {
		has_more = false;
		mk_workers_call_together(close_streams, (void *)&has_more);
		if (mk_now_usec() - began > LONG_STOP_USEC)
			mk_notify_busy("Closing sessions");
	}
	/* The limit is for waiting, and the last client gets as much time as the first. */
	until += wait_for_logouts(began, sessions) - began;
	if (drains)
		mk_drain_close(mk_app.config->shutdown_ms / 2);
	mk_app_stop_listeners(false);
	/* Afterwards: what a stream had to say may go by a link of another worker. */
	mk_workers_call(close_links, NULL);
	mk_app_wait_for_streams((until - mk_now_usec()) / 1000);
}

void mk_app_stop(void)
{
	bool drains = mk_app.serves, is_flushed;
	mk_usec spent = 0;

	mk_upgrade_cancel();
	mk_app.serves = false;
	mk_calls_refuse();
	mk_budgets_stop();
	if (drains)
		mk_fan_outs_await(mk_app.config->shutdown_ms / 5);
	mk_fan_outs_hurry(is_node ? MK_HURRY_ALL : MK_HURRY_UNKEPT);
	if (is_node)
		mk_cluster->channels_stop_batching();
	mk_monitor_interrupt();
	if (mk_app.ctl)
		mk_ctl_stop();
	mk_app_stop_listeners(drains);
	if (mk_app.workers)
		mk_activity_stop();
	mk_people_stop();
	if (drains) {
		mk_usec begin = mk_now_usec();
		mk_drain_flush(mk_app.config->shutdown_ms * 2 / 5);
		spent = mk_now_usec() - begin;
	}
	/* A row that is not written keeps its message in the journal, which would deliver it again. */
	is_flushed = mk_app.journal && mk_app.stores && !mk_journal_is_frozen() &&
		mk_append_flush() == MK_STORE_OK && drains;
	if (is_flushed)
		mk_unarchived_close();
	if (drains)
		mk_drain_save();
	/* What sessions still owe stays in the journal for the next start. */
	if (mk_app.journal)
		mk_journal_freeze();
	/* Unless another client of the account has acknowledged it, and its rows are written. */
	if (is_flushed && mk_append_flush() == MK_STORE_OK)
		mk_journal_replace_received(MK_STAGE_FINISHED | MK_STAGE_RECIPIENT_ONLY);
	if (mk_app.workers)
		end_streams(drains, mk_now_usec() + mk_app.config->shutdown_ms * 1000 - spent);
	if (is_node)
		mk_cluster->node_leave();
	mk_app_stop_plugins();
	if (is_node) {                         /* a reload may have removed the section */
		mk_cluster->stop(false);
		mk_cluster->admin_stop();
	}
	is_node = false;
	if (mk_cluster_linked != NULL)
		mk_cluster_linked->promises_stop();
	if (mk_app.workers) {
		mk_watchdog_stop();
		mk_workers_stop();
		mk_handshakes_stop();
	}
	mk_commands_stop();
	mk_quarantine_stop();
	mk_monitor_stop();
	if (mk_app.journal)
		mk_journal_close();
	if (mk_app.stores) {
		if (drains)
			mk_app_complete_copies();
		mk_people_free();
		mk_stores_close();
	}
	mk_activity_free();
	mk_uid_close();
	mk_app_stop_backends();
	if (mk_app.tls != NULL)
		mk_tls_store_free(&mk_app.tls);
	mk_log(NULL, MK_NOTICE, "server has stopped", NULL);
	struct mk_config *c = mk_app.config;
	mk_app.config = NULL;
	mk_later_done("");
	if (c != NULL)
		mk_config_free(&c);
}
