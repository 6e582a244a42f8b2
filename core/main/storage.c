/*
 * main/storage.c - opens storage, and waits for it while it is unavailable
 *
 * A machine may boot before its database is up. Main thread.
 */
#include "main/inside.h"

#include <meerkat/backoff.h>
#include <errno.h>
#include <signal.h>
#include "account/account.h"
#include "account/missing_keys.h"
#include "account/record.h"
#include "base/cluster_ops.h"
#include "base/log.h"
#include "domain/domain.h"
#include "main/notify.h"
#include "main/slow_start.h"
#include "store/capacity.h"
#include "store/copy.h"
#include "store/replicated.h"
#include "main/diagnose.h"
#include "store/store.h"
#include "route/retractions.h"
#include "session/erased.h"
#include "main/retention_clock.h"
#include "base/ban.h"

/* Waits before the next attempt to open storage, which failed because of why. False: give up. */
static bool wait_for_storage(struct mk_patience *p, const char *why)
{
	sigset_t set;
	mk_usec now = mk_now_usec();
	int sig;

	if (now >= p->until)
		return false;
	if (p->delay_ms == 0)
		mk_log(NULL, MK_WARN, "waiting for storage", "reason=%.*s",
			(int)strcspn(why, "\n"), why);
	mk_slow_start_retry(why);
	mk_start_error_save(mk_app_config()->data_dir, why);
	p->delay_ms = mk_backoff_next(100, 4000, p->delay_ms);
	int64_t ms = mk_jitter(p->delay_ms);
	if (ms > (p->until - now) / 1000)
		ms = (p->until - now) / 1000;
	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	sigaddset(&set, SIGINT);
	sigaddset(&set, SIGUSR1);
	do {
		/* SIGHUP stays pending until the server runs. */
		struct timespec t = { ms / 1000, ms % 1000 * 1000000 };
		sig = sigtimedwait(&set, NULL, &t);
		if (sig == SIGUSR1)
			mk_app_reopen_log();
	} while (sig == SIGUSR1 || (sig < 0 && errno == EINTR));
	p->is_asked_to_stop = sig > 0 || mk_calls_quit();
	return !p->is_asked_to_stop;
}

static int stores_open_when_there(const struct mk_config *c,
	const struct mk_store_backend_conf *b, const struct mk_table *const *tables,
	struct mk_patience *p, struct mk_diag *d)
{
	struct mk_diag why = { 0 };
	int r;

	while ((r = mk_stores_open(c, b, c->backend_count, tables, false, &why)) == -MK_EAGAIN &&
	       wait_for_storage(p, mk_buf_z(&why.text)))
		mk_diag_fini(&why);
	if (!p->is_asked_to_stop && why.text.n != 0)
		mk_diag_add(d, "%.*s", (int)why.text.n - 1, mk_buf_z(&why.text));
	mk_diag_fini(&why);
	return r;
}

static int check_alone(struct mk_diag *d)
{
	if (!mk_takeover_is_due())
		return mk_cluster_linked->node_check_alone(mk_app.config, d);
	mk_diag_add(d, "a change of the storage backend needs a restart");
	return -MK_ECONFLICT;
}

static void tell_of_copy(void) { mk_notify_busy("Completing a storage copy"); }

static struct mk_copy_server copy_server(void)
{
	return (struct mk_copy_server){ .node = mk_app.config->cluster.name, .is_forced = mk_app.is_forced,
		.check_alone = check_alone, .is_busy = tell_of_copy };
}

/* A node writes when it joins its cluster. The row that this deletes never exists. */
static int check_writable(struct mk_diag *d)
{
	const struct mk_value scope = mk_textz("*none");
	struct mk_store *st = mk_store_new();
	const enum mk_store_status s = mk_delete(st, &mk_retention_table, &scope);

	mk_store_job_end(st);
	mk_store_free(&st);
	if (s != MK_STORE_RETRY && s != MK_STORE_UNCERTAIN)
		return 0;
	mk_diag_add(d, "the database takes no writes, and a node has to write to join its cluster");
	return -MK_EAGAIN;
}

int mk_app_settle_storage(struct mk_patience *p, struct mk_diag *d)
{
	const struct mk_copy_server server = copy_server();
	struct mk_diag why = { 0 };
	int r;

	mk_slow_start_enter("it completes a restore or a storage copy");
	do {
		mk_diag_fini(&why);
		if ((r = mk_restore_fill(&why)) == 0)
			r = mk_copies_at_start(&server, &why);
		if (r == 0 && server.node != NULL)
			r = check_writable(&why);
	} while (r == -MK_EAGAIN && wait_for_storage(p, mk_diag_text(&why)));
	mk_slow_start_leave();
	if (r < 0 && !p->is_asked_to_stop && why.text.n != 0)
		mk_diag_add(d, "%.*s", (int)why.text.n - 1, mk_buf_z(&why.text));
	mk_diag_fini(&why);
	return r;
}

void mk_app_complete_copies(void)
{
	const struct mk_copy_server server = copy_server();

	mk_copies_at_stop(&server);
}

int mk_app_load_domains(struct mk_patience *p, struct mk_diag *d)
{
	const char *what = "domains can't be read from storage";
	struct mk_store *st = mk_store_new();
	int r;

	mk_slow_start_enter("it reads domains and accounts from storage");
	while ((r = mk_domains_load(st)) == -MK_EAGAIN && wait_for_storage(p, what))
		;
	if (r == 0) {
		mk_retention_load(st);
		what = "suspended accounts can't be read from storage";
		while ((r = mk_suspended_load(st)) == -MK_EAGAIN && wait_for_storage(p, what))
			;
	}
	if (r == 0) {
		what = "the records of accounts can't be read from storage";
		mk_record_forget(NULL);
		while ((r = mk_ranks_load(st)) == -MK_EAGAIN && wait_for_storage(p, what))
			;
	}
	if (r == 0) {
		mk_records_load(st);           /* if it fails, their first use repeats it */
		what = "the SCRAM mechanisms of domains can't be read from storage";
		while ((r = mk_missing_keys_load(st)) == -MK_EAGAIN && wait_for_storage(p, what))
			;
	}
	/* A damaged table must not prevent a start. Replayed messages then wait. */
	if (r == 0 && mk_tombstones_load(st) < 0)
		mk_log(NULL, MK_WARN, "tombstones can't be read from storage", NULL);
	if (r == 0)
		mk_retractions_load(st);
	mk_slow_start_leave();
	mk_erased_note_missed();
	mk_store_free(&st);
	if (r < 0 && !p->is_asked_to_stop)
		mk_diag_add(d, "%s", what);
	return r;
}

int mk_app_open_stores(const struct mk_config *c, struct mk_patience *p, struct mk_diag *d)
{
	struct mk_store_backend_conf *b = mk_alloc((c->backend_count + 1) * sizeof *b);
	const struct mk_table **tables = mk_app_tables(c);
	int r = 0;

	for (size_t i = 0; i < c->backend_count && r == 0; i++) {
		struct mk_module *m;
		struct mk_arena *a = mk_arena_new();
		void *values = NULL;
		r = mk_module_open(c->backends[i].plugin, mk_plugin_dirs(c), d, &m);
		if (r == 0)
			r = mk_conf_check_plugin(m->plugin, c->backends[i].node, "storage.backends", a,
				d, &values);
		if (r < 0) {
			mk_arena_free(&a);
			break;
		}
		struct mk_inst *inst;
		r = mk_inst_start(m, mk_global_type, values, a, d, &inst);
		if (r < 0)
			break;
		mk_running_add(m, mk_global_type, inst);
		b[i] = (struct mk_store_backend_conf){ .name = c->backends[i].name,
			.backend = m->plugin->backend, .inst = inst, .conf = values,
			.connections = (unsigned)c->backends[i].connections,
			.idle_ms = c->backends[i].idle_ms,
			.threads = (unsigned)c->backends[i].threads };
		if (b[i].threads == 0) {
			b[i].threads = mk_threads_for_workers(mk_app_workers(c));
			if (b[i].connections == 0)
				b[i].connections = mk_connections_for_threads(b[i].threads);
		} else if (b[i].connections == 0 && b[i].threads == c->jobs && c->jobs < 4) {
			b[i].connections = MK_CONNECTIONS_LEAST;
		}
	}
	mk_replicated_prepare(c, mk_takeover_is_due());
	mk_slow_start_enter("it connects to storage, and brings the tables up to date");
	if (r == 0)
		r = stores_open_when_there(c, b, tables, p, d);
	mk_slow_start_leave();
	mk_replicated_prepare(NULL, false);
	mk_app.stores = r == 0;
	for (size_t i = 0; i < c->backend_count && r == 0; i++)
		if (c->backends[i].connections == 0)
			mk_conns_keep_to_share(c->backends[i].name);
	mk_free(b);
	mk_free(tables);
	return r;
}
