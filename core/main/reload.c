/*
 * main/reload.c - new settings for a running server
 *
 * Everything is read and checked before anything changes. Main thread.
 */
#include "main/inside.h"

#include <errno.h>
#include "account/account.h"
#include "account/rights.h"
#include "account/self_service.h"
#include "base/cluster_ops.h"
#include "base/log.h"
#include "base/memory.h"
#include "check/monitor.h"
#include "conf/fill.h"
#include "ctl/server.h"
#include "domain/domain.h"
#include "loop/worker.h"
#include "main/delays.h"
#include "main/first_domain.h"
#include "main/last_run.h"
#include "main/notify.h"
#include "main/requirements.h"
#include "net/listen.h"
#include "session/session.h"
#include "store/inner.h"
#include "account/missed.h"
#include "route/unarchived.h"
#include "base/ban.h"

static void reload_domains(const struct mk_config *old, const struct mk_config *c)
{
	for (size_t i = 0; i < old->domain_count; i++)
		if (mk_config_domain(c, old->domains[i].name) == NULL)
			mk_domain_leave(mk_strz(old->domains[i].name));
	for (size_t i = 0; i < c->domain_count; i++) {
		const struct mk_config_domain *was = mk_config_domain(old, c->domains[i].name);
		const struct mk_domain *served = mk_domain_named(mk_strz(c->domains[i].name));
		const struct mk_host_type *type = served != NULL ? served->type : NULL;

		if (type != NULL && strcmp(type->name, c->domains[i].type) != 0)
			mk_delay_domain(mk_jid_full(served->jid), type->name, c->domains[i].type);
		if (was == NULL || strcmp(was->type, c->domains[i].type) != 0)
			mk_domain_take(mk_strz(c->domains[i].name), c->domains[i].type);
	}
}

static void no_line(void *, const char *, const char *, const char *, const char *)
{
}

/* A host type can't be removed while domains added at run time use it. The file doesn't name those. */
struct orphans { const struct mk_config *c; struct mk_diag *d; uint32_t n; };
static bool is_orphan(struct mk_domain *dom, void *arg)
{
	struct orphans *o = arg;

	if (dom->stored_type != NULL && mk_config_domain(o->c, mk_domain_name_today(dom)) == NULL &&
	    mk_type_conf(o->c, dom->stored_type->name) == NULL && o->n++ == 0)
		mk_diag_add(o->d, "host type '%s' can't be removed: domain %s, which was added at "
			"run time, uses it",
			dom->stored_type->name, mk_jid_full(dom->jid));
	return true;
}
static int check_domains(const struct mk_config *c, struct mk_diag *d)
{
	struct orphans o = { c, d, 0 };

	mk_domain_each(is_orphan, &o);
	if (o.n > 1)
		mk_diag_add(d, "(and %u more such domains)", (unsigned)o.n - 1);
	return o.n != 0 ? -MK_EINVAL : 0;
}

static bool count_dynamic(struct mk_domain *dom, void *arg)
{
	*(size_t *)arg += dom->stored_type != NULL;
	return true;
}

/* address: NULL for any. */
static bool listens_on(const struct mk_config *c, const char *address, int64_t port)
{
	for (size_t i = 0; i < c->listener_count; i++)
		if (c->listeners[i].port == port &&
		    (address == NULL || mk_streq(c->listeners[i].address, address)))
			return true;
	return false;
}

static bool closes_listener(const struct mk_config *old, const struct mk_config *c, const char *kind)
{
	for (size_t i = 0; i < old->listener_count; i++)
		if (mk_streq(old->listeners[i].kind, kind) &&
		    !listens_on(c, old->listeners[i].address, old->listeners[i].port))
			return true;
	return false;
}

/* A listener closes before the one that replaces it opens, so the new address is tried first. */
static int check_moved_listeners(const struct mk_config *old, const struct mk_config *c, struct mk_diag *d)
{
	for (size_t i = 0; i < c->listener_count; i++) {
		const struct mk_config_listener *l = &c->listeners[i];

		if (listens_on(old, l->address, l->port) || !closes_listener(old, c, l->kind))
			continue;
		int error = mk_listener_bind_error(l->address, (uint16_t)l->port);

		if (error == 0 || (error == EADDRINUSE && listens_on(old, NULL, l->port)))
			continue;
		mk_diag_add(d, "listener %s on %s, port %d: %s", l->kind,
			*l->address != '\0' ? l->address : "all addresses", (int)l->port, strerror(error));
		return -MK_EINVAL;
	}
	return 0;
}

/* A mistake in a file may not end the service for everybody. */
static int check_service(const struct mk_config *old, const struct mk_config *c,
	struct mk_diag *d)
{
	int r = mk_config_check_cut(old, c, d);
	size_t dynamic = 0;

	if (r < 0)
		goto out;
	mk_domain_each(count_dynamic, &dynamic);
	if (c->domain_count + dynamic == 0 && old->domain_count != 0) {
		mk_diag_add(d, "%s: no domain would be left, and all sessions would end", c->path);
		r = -MK_EINVAL;
	}
	if (c->listener_count == 0 && old->listener_count != 0) {
		mk_diag_add(d, "%s: no listener would be left, and nobody could connect", c->path);
		r = -MK_EINVAL;
	}
	if (r == 0)
		r = check_moved_listeners(old, c, d);
out:
	if (r < 0)
		mk_diag_add(d, "(if that is what you want: meerkatctl reload --force)");
	return r;
}

static void config_gone(void *p)
{
	struct mk_config *c = p;
	mk_config_free(&c);
}

struct lines {
	void (*fn)(void *arg, const char *setting, const char *from, const char *to,
	           const char *need);
	void *arg;
	bool changes_logins;
};

static bool is_source(struct mk_str plugin)
{
	MK_LIST_EACH(node, &mk_all_running) {
		const struct mk_running *x = MK_CONTAINER(node, struct mk_running, node);

		if (!mk_list_empty(&x->inst->sources) && mk_str_eqz(plugin, x->module->plugin->name))
			return true;
	}
	return false;
}

/* Whether the setting may decide which sources of credentials are asked, or what they answer. */
static bool concerns_logins(const char *setting)
{
	const struct mk_str section = { setting, strcspn(setting, ".") };
	const char *plugin = strstr(setting, ".plugins.");

	if (!mk_str_eqz(section, "host_types"))
		return mk_str_eqz(section, "domains");
	if (plugin == NULL)
		return true;
	plugin += strlen(".plugins.");
	return is_source((struct mk_str){ plugin, strcspn(plugin, ".") });
}

static void one_line(void *arg, const char *setting, const char *from, const char *to,
	const char *need)
{
	struct lines *l = arg;

	l->changes_logins |= concerns_logins(setting);
	if (strcmp(need, "restart") == 0)
		mk_later_add(setting, from, to);
	if (l->fn != NULL)
		l->fn(l->arg, setting, from, to, need);
}

/* Reports a renewed certificate. Its file names stay the same, so the settings show no change. */
static void renewed(void *arg, const char *domain, int64_t from_s, int64_t to_s)
{
	const struct lines *l = arg;
	struct mk_buf setting = { 0 }, from = { 0 }, to = { 0 };
	char when[32];

	if (l->fn == NULL || from_s == 0 || to_s == 0)
		return;
	mk_buf_printf(&setting, "certificate of %s", domain);
	mk_time_format(when, from_s * 1000);
	mk_buf_printf(&from, "until %.10s", when);
	mk_time_format(when, to_s * 1000);
	mk_buf_printf(&to, "renewed until %.10s", when);
	l->fn(l->arg, mk_buf_z(&setting), mk_buf_z(&from), mk_buf_z(&to), "live");
	mk_buf_free(&setting);
	mk_buf_free(&from);
	mk_buf_free(&to);
}

static void note_outage(void *is_down, const char *, const char *, bool healthy, unsigned,
	unsigned)
{
	*(bool *)is_down |= !healthy;
}

/* During an outage, nobody could log in without the cache. So only settings for logins empty it then. */
static void forget_logins(bool changes_logins)
{
	bool is_down = false;

	mk_stores_each(note_outage, &is_down);
	if (changes_logins || !is_down)
		mk_account_forget_all();
}

int mk_app_reload(unsigned how, struct mk_diag *d,
	void (*line)(void *arg, const char *setting, const char *from, const char *to,
	             const char *need), void *arg)
{
	struct mk_config *c = NULL, *old = mk_app.config;
	struct mk_tls_change *certificates = NULL;
	struct lines lines = { line, arg, false };
	int r, failed = 0;

	if ((r = mk_config_read(old->path, d, &c)) < 0)
		return r;
	if ((!(how & MK_RELOAD_FORCED) && (r = check_service(old, c, d)) < 0) ||
	    (r = mk_app_check_plugins(c, d)) < 0 || (r = check_domains(c, d)) < 0 ||
	    (r = mk_first_domains_check(c, MK_FIRST_DOMAIN_LIVE, d)) < 0 ||
	    (how != MK_RELOAD_FORCED && (r = mk_last_run_check_settings(c, d)) < 0) ||
	    (r = mk_app_change_certificates(c, d, &certificates)) < 0) {
		mk_config_free(&c);
		return r;
	}
	if (how & MK_RELOAD_DRY_RUN) {
		mk_requirements_describe(c, old, d);
		mk_app_preview_delays(c, d);
		mk_config_diff(old, c, line != NULL ? line : no_line, arg);
		mk_by_hand_look(c, line != NULL ? line : no_line, arg);
		mk_tls_change_each(certificates, renewed, &lines);
		mk_tls_change_free(&certificates);
		mk_config_free(&c);
		return 0;
	}
	mk_notify_reloading();
	/* Tables of plugins that are new, before they start. */
	const struct mk_table **tables = mk_app_tables(c);
	r = mk_stores_declare(tables, d);
	mk_free(tables);
	if (r < 0 || (r = mk_missed_before_plugins(d)) < 0 || (r = mk_app_open_log(c, d)) < 0) {
		mk_tls_change_free(&certificates);
		mk_config_free(&c);
		mk_notify("READY=1");
		return r;
	}
	/* There is no rollback from here on: failures are reported, and the rest is applied. */
	mk_config_diff(old, c, one_line, &lines);
	mk_by_hand_look(c, one_line, &lines);
	mk_tls_change_each(certificates, renewed, &lines);
	mk_tls_change_make(&certificates);
	mk_app_expect_certificates(c);
	mk_app_share_certificates();
	mk_app_warn_of_names(c, mk_app.tls);
	mk_app_set_limits(c);
	if (c->limits.memory_bytes != old->limits.memory_bytes && mk_memory_is_short())
		mk_diag_add(d, "limits.memory: warning: the server uses %lld MB, so memory is short already",
			(long long)(mk_memory_measure() >> 20));
	if (c->watchdog_ms != old->watchdog_ms) {
		mk_watchdog_stop();
		if (c->watchdog_ms != 0)
			mk_watchdog_start(c->watchdog_ms);
	}
	mk_first_domains_adopt(c);
	for (size_t i = 0; i < c->type_count; i++)
		if ((r = mk_type_reload(c, &c->types[i], d)) < 0)
			failed = r;
	forget_logins(lines.changes_logins);
	reload_domains(old, c);
	for (size_t i = 0; i < old->type_count; i++)
		if (mk_type_conf(c, old->types[i].name) == NULL)
			mk_type_end(mk_host_type_get(old->types[i].name));
	if ((r = mk_app_reload_listeners(c, d)) < 0)
		failed = r;
	if ((r = mk_globals_reload(c, d)) < 0)
		failed = r;
	if ((r = mk_app_renew_node(c, d)) < 0)
		failed = r;
	if (failed == 0)
		mk_requirements_describe(c, old, d);
	mk_delays_describe(d);
	mk_requirements_log(c);
	mk_last_run_record(c);
	mk_app.config = c;
	mk_monitor_invalidate();
	mk_quiesce(config_gone, old);
	if (mk_cluster != NULL)
		mk_cluster->admin_plugins_changed();
	mk_missed_after_plugins();
	mk_unarchived_note_plugins();
	mk_self_service_release(NULL);
	mk_rights_check_all();
	mk_log(NULL, failed < 0 ? MK_ERROR : MK_NOTICE, "settings reloaded", "result=%s",
		failed < 0 ? "partly" : "all");
	mk_notify("READY=1");
	return failed;
}
