/*
 * check/server.c - the server's own state: configuration, listeners, storage
 */
#include "check/checks.h"

#include <meerkat/cursor.h>
#include <meerkat/probe.h>
#include "base/cluster_ops.h"
#include "conf/listener.h"
#include "ctl/server.h"
#include "domain/domain.h"
#include "loop/waiting.h"
#include "net/listen.h"
#include "store/journal.h"
#include "store/store.h"
#include "retention/delay.h"
#include "base/ban.h"

#define RECENT_USEC (INT64_C(600) * 1000000)
#define STALL_MS    10000

struct search { const struct mk_config_listener *listener; bool is_open; };

static void match_socket(void *arg, const char *address, uint16_t port, const int *, unsigned)
{
	struct search *s = arg;

	s->is_open |= mk_streq(address, s->listener->address) &&
		(port == s->listener->port || s->listener->port == 0);
}

static void check_listener(struct mk_check *c, const struct mk_config_listener *l)
{
	const char *subject = mk_arena_printf(c->arena, "%s port %d", l->kind, (int)l->port);
	struct search s = { .listener = l };

	mk_listeners_each(match_socket, &s);
	if (!s.is_open && l->own == NULL &&
	    (mk_waiting_has(MK_WAITING_DRAINED) || mk_waiting_has(MK_WAITING_DISK))) {
		mk_check_report(c, MK_CHECK_SKIPPED, "listener", subject, NULL,
			"is closed, because this node is drained");
		return;
	}
	if (!s.is_open) {
		mk_check_cause(c, "port", mk_arena_printf(c->arena, "%d", (int)l->port));
		if (mk_check_port_fails(c, l))
			return;
	}
	if (!s.is_open)
		mk_check_report(c, MK_CHECK_ERROR, "listener", subject,
			"'meerkatctl reload' tries again and tells why",
			"is configured, but not open");
	else if (l->plain_without_tls && l->tls < MK_TLS_STARTTLS_REQUIRED && !l->proxy_protocol &&
	    (*l->address == '\0' || mk_probe_is_public(l->address)))
		mk_check_report(c, MK_CHECK_WARNING, "listener", subject,
			"remove unsafe_plain_without_tls, or set 'address' to one that only your proxy "
			"reaches", "accepts passwords without TLS from any network");
	else
		mk_check_report(c, MK_CHECK_OK, "listener", subject, NULL, "is open on %s",
			*l->address != '\0' ? l->address : "all addresses");
}

static void report_pending(void *check, const char *setting)
{
	mk_check_cause(check, "edit", "restart");
	mk_check_report(check, MK_CHECK_WARNING, "config", setting, "run 'meerkatctl restart'",
		"has changed, but the old value is still in force");
}

static void check_runs(struct mk_check *c, const struct mk_host_type *type, const char *plugin)
{
	const struct mk_dispatch *d = mk_dispatch(type);

	for (uint32_t k = 0; k < d->inst_count; k++)
		if (mk_streq(mk_inst_plugin(d->insts[k]), plugin))
			return;
	mk_check_cause(c, "plugin", plugin);
	mk_check_explains(c, "stopped", type->name);
	mk_check_report(c, MK_CHECK_WARNING, "plugin", plugin,
		"run 'meerkatctl reload', which starts it or tells why it can't",
		"is in the configuration, but is not running");
}

static void check_host_type(struct mk_check *c, const struct mk_config_type *settings)
{
	const struct mk_host_type *type = mk_host_type_get(settings->name);

	if (type == NULL || mk_dispatch(type) == NULL)
		return;
	for (size_t k = 0; k < settings->plugin_count; k++)
		check_runs(c, type, settings->plugins[k].name);
	for (uint32_t k = 0; k < settings->auth.n; k++)
		check_runs(c, type, settings->auth.v[k]);
	mk_check_login_settings(c, settings);
}

static void check_on_main(void *check)
{
	const struct mk_config *config = mk_server->config();

	mk_server->requirements(config, check);
	mk_server->later(report_pending, check);
	for (size_t i = 0; i < config->type_count; i++)
		check_host_type(check, &config->types[i]);
	for (size_t i = 0; i < config->listener_count; i++)
		check_listener(check, &config->listeners[i]);
	if (!mk_config_has_listener(config, "c2s") && !mk_config_has_listener(config, "http"))
		mk_check_report(check, MK_CHECK_ERROR, "listener", "c2s",
			"add '{ kind: c2s, port: 5222 }' to listeners", "there is no listener for clients");
}

static void report_backend(void *check, const char *name, enum mk_store_health health)
{
	static const char make_room[] = "raise its size limit, free disk space, or shorten mam's retention "
		"and run 'meerkatctl retention apply'";

	if (health != MK_STORE_IS_NEARLY_FULL)
		mk_check_explains(check, "storage", "");
	if (health == MK_STORE_IS_FULL)
		mk_check_cause(check, "disk", "");
	if (health == MK_STORE_IS_DOWN)
		mk_check_report(check, MK_CHECK_ERROR, "storage", name,
			"start the database, or correct its address or password in storage.backends; the log "
			"tells which",
			"does not answer");
	else if (health == MK_STORE_IS_FULL)
		mk_check_report(check, MK_CHECK_ERROR, "storage", name, make_room, "is full");
	else if (health == MK_STORE_IS_NEARLY_FULL)
		mk_check_report(check, MK_CHECK_WARNING, "storage", name, make_room, "is nearly full");
	else
		mk_check_report(check, MK_CHECK_OK, "storage", name, NULL, "answers");
}

static void check_default_backend(struct mk_check *c)
{
	for (size_t i = 0; i < c->config->backend_count; i++) {
		const struct mk_config_backend *b = &c->config->backends[i];

		if (mk_streq(b->name, c->config->storage_default) && mk_streq(b->plugin, "memory"))
			mk_check_report(c, MK_CHECK_WARNING, "memory", "storage.default",
				"choose sqlite or another database",
				"loses all its data when the server stops");
	}
}

/* A reload refuses to remove a host type that stored domains use, but a start can't. */
static void check_stored_domains(struct mk_check *c, struct mk_store *st)
{
	enum { NAME, TYPE, ENABLED };
	struct mk_cursor domains = { .table = &mk_domain_table };
	const char *first = NULL, *type = NULL;
	size_t n = 0;

	MK_EACH_ROW(row, st, &domains) {
		const struct mk_str name = mk_value_str(&row->v[NAME]);

		if (row->v[ENABLED].as.i != 0 && mk_domain_named(name) == NULL && n++ == 0) {
			first = mk_str_copy(c->arena, name).p;
			type = mk_str_copy(c->arena, mk_value_str(&row->v[TYPE])).p;
		}
	}
	if (n != 0)
		mk_check_report(c, MK_CHECK_ERROR, "config",
			n == 1 ? first : mk_arena_printf(c->arena, "%s and %zu more", first, n - 1),
			"define that host type and restart, or run 'meerkatctl domain add' with another one",
			"is not served, although it is stored with the host type '%s'", type);
}

static bool report_stall(struct mk_check *c)
{
	if (mk_journal_stalled_ms() < STALL_MS)
		return false;
	mk_check_cause(c, "disk", "");
	mk_check_report(c, MK_CHECK_ERROR, "storage", "journal",
		"repair the disk of the data folder; the log and 'dmesg' may have its errors",
		"can't be synced, so messages can't be acknowledged here");
	return true;
}

/* The journal only counts its errors, so their age is that of the run that first saw them. */
static void check_journal(struct mk_check *c)
{
	static _Atomic uint64_t errors_seen;
	static _Atomic mk_usec warns_until;
	struct mk_journal_stats journal;

	mk_journal_stats(&journal);
	if (atomic_exchange(&errors_seen, journal.errors) != journal.errors)
		warns_until = mk_now_usec() + RECENT_USEC;
	if (report_stall(c) || mk_now_usec() >= warns_until)
		return;
	mk_check_cause(c, "disk", "");
	mk_check_report(c, MK_CHECK_WARNING, "storage", "journal",
		"look for a full or failing disk in the log; this goes after ten minutes without errors",
		"has had errors lately");
}

static void report_wait(struct mk_check *c, enum mk_waiting cause)
{
	struct mk_buf why = { 0 };

	if (cause == MK_WAITING_NONE)
		return;
	mk_waiting_describe(cause, &why);
	mk_check_report(c, MK_CHECK_ERROR, "server", "meerkatd", mk_waiting_advice(cause),
		"takes no clients: %s", mk_buf_z(&why));
	mk_buf_free(&why);
}

static void report_if_down(void *check, const char *name, const char *, bool is_healthy,
	unsigned, unsigned)
{
	if (!is_healthy)
		report_backend(check, name, MK_STORE_IS_DOWN);
}

bool mk_check_blocked(struct mk_check *c)
{
	enum mk_waiting cause = mk_waiting_cause();

	if (!mk_waiting_stops_work(cause) && mk_journal_blocked_ms() < STALL_MS)
		return false;
	mk_check_report(c, MK_CHECK_SKIPPED, "server", "checks", NULL,
		"the other checks can't run until the errors are repaired");
	report_wait(c, cause);
	report_stall(c);
	if (cause == MK_WAITING_LEASE) {
		mk_stores_each(report_if_down, c);
		mk_cluster->node_health(c);
	}
	return true;
}

static void check_delays(struct mk_check *c)
{
	for (const struct mk_delay *d = mk_delays_list(c->arena, MK_DELAYS_SHOWN); d != NULL; d = d->next)
		mk_check_report(c, MK_CHECK_WARNING, "config", d->subject, mk_delay_advice(d), "%s",
			mk_delay_text(c->arena, d));
}

void mk_check_server(struct mk_check *c, struct mk_store *st)
{
	if (!mk_server->call(check_on_main, c)) {
		c->is_interrupted = true;
		return;
	}
	report_wait(c, mk_waiting_cause());
	if (mk_server->is_replaced())
		mk_check_report(c, MK_CHECK_WARNING, "server", "meerkatd", "run 'meerkatctl upgrade'",
			"the installed program is not the one that runs");
	mk_stores_ping(st, report_backend, c);
	mk_check_capacity(c);
	mk_check_quarantine(c, st);
	mk_check_people(c, st);
	check_stored_domains(c, st);
	check_delays(c);
	check_journal(c);
	check_default_backend(c);
	if (mk_cluster != NULL)
		mk_cluster->node_health(c);
}

static void report_edit(void *check, const char *setting, const char *, const char *, const char *need)
{
	mk_check_cause(check, "edit", need);
	mk_check_report(check, MK_CHECK_WARNING, "config", setting,
		mk_streq(need, "restart") ? "run 'meerkatctl restart'" : "run 'meerkatctl reload'",
		"was edited, but the server has not loaded the change");
}

/* A dry run's list of changes won't do: it also has the plugins that were stopped by hand. */
static void check_edits(struct mk_check *c, struct mk_diag *d)
{
	struct mk_config *on_disk = NULL;

	if (mk_config_read(c->config->path, d, &on_disk) < 0)
		return;
	mk_config_diff(mk_server->config(), on_disk, report_edit, c);
	mk_config_free(&on_disk);
}

static void try_reload(void *check)
{
	struct mk_check *c = check;
	struct mk_diag d = { 0 };

	if (mk_server->reload(MK_RELOAD_DRY_RUN | MK_RELOAD_FORCED, &d, NULL, NULL) < 0) {
		const char *text = mk_diag_text(&d), *port = strstr(text, ", port ");

		if (port != NULL) {
			port += strlen(", port ");
			mk_check_cause(c, "port", mk_arena_strndup(c->arena, port, strcspn(port, ":")));
		}
		mk_check_report(c, MK_CHECK_ERROR, "config", c->config->path,
			"correct it; 'meerkatctl check-config' lists all mistakes",
			"the next start would fail: %.*s", (int)strcspn(text, "\n"), text);
	} else {
		mk_check_report(c, MK_CHECK_OK, "config", c->config->path, NULL, "is valid");
		check_edits(c, &d);
	}
	mk_diag_fini(&d);
}

void mk_probe_config_files(struct mk_check *c)
{
	mk_server->call(try_reload, c);
}
