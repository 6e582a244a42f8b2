/*
 * check/run.c - one pass over the checks of the core and of all plugins
 */
#include "check/checks.h"

#include <meerkat/array.h>

#include "ctl/server.h"
#include "store/store.h"
#include "base/ban.h"

#define DOMAINS_MAX 20
#define PASS_MS     45000

struct domains { const struct mk_domain *v[DOMAINS_MAX]; unsigned n, enabled, disabled; };
struct instances { struct mk_inst **v; size_t n; };

/* Those of the configuration come first, so that each run covers the same ones. */
static bool precedes(const struct mk_domain *a, const struct mk_domain *b)
{
	if (a->is_static != b->is_static)
		return a->is_static;
	return strcmp(mk_jid_full(a->jid), mk_jid_full(b->jid)) < 0;
}

static bool choose_domain(struct mk_domain *d, void *arg)
{
	struct domains *chosen = arg;
	unsigned at = chosen->n;

	if (!d->enabled) {
		chosen->disabled += !d->is_removed;
		return true;
	}
	chosen->enabled++;
	for (; at > 0 && precedes(d, chosen->v[at - 1]); at--)
		if (at < DOMAINS_MAX)
			chosen->v[at] = chosen->v[at - 1];
	if (at < DOMAINS_MAX)
		chosen->v[at] = d;
	chosen->n += chosen->n < DOMAINS_MAX;
	return true;
}

static void report_coverage(struct mk_check *c, const struct domains *d)
{
	if (d->n == 0)
		mk_check_report(c, MK_CHECK_ERROR, "domains", "all domains", "run 'meerkatctl setup DOMAIN'",
			"no domain is enabled");
	if (d->disabled != 0)
		mk_check_report(c, MK_CHECK_SKIPPED, "domains", "all domains",
			"'meerkatctl domain list' names them", "disabled domains: %u", d->disabled);
	if (d->enabled > d->n)
		mk_check_report(c, MK_CHECK_SKIPPED, "domains", "all domains",
			"'meerkatctl check DOMAIN' covers any other", "this run covers %u of %u domains",
			d->n, d->enabled);
	if (c->prober == NULL) {
		mk_check_cause(c, "plugin", MK_PROBER);
		mk_check_report(c, MK_CHECK_ERROR, "plugin", MK_PROBER,
			"run 'meerkatctl reload', which starts it or tells why it can't",
			"is not running, so domains and outside services are not checked");
	}
	if (d->enabled > d->n || c->prober == NULL)
		mk_check_all_expiries(c);
}

/* Main thread. */
static void list_instances(void *arg)
{
	struct instances *all = arg;

	MK_LIST_EACH(x, &mk_modules) {
		struct mk_module *m = MK_CONTAINER(x, struct mk_module, node);

		MK_LIST_EACH(y, &m->insts) {
			MK_GROW(all->v, all->n + 1);
			all->v[all->n] = MK_CONTAINER(y, struct mk_inst, module_node);
			mk_inst_ref(all->v[all->n++]);
		}
	}
}

enum step { SERVICES, HEALTH, DOMAIN_HEALTH };

static void ask_plugin(struct mk_check *c, enum step step, const struct mk_domain *domain,
	struct mk_store *st)
{
	const struct mk_checks *checks = mk_plugin_checks(c->inst->module->plugin);

	if (step == SERVICES)
		mk_probe_services(c, domain, st);
	if (step == HEALTH)
		mk_check_administrators(c, st);
	if (step == HEALTH && checks != NULL && checks->health != NULL)
		checks->health(c->inst, c, st);
	if (step == DOMAIN_HEALTH && domain != NULL && checks != NULL && checks->domain_health != NULL)
		checks->domain_health(c->inst, c, domain->jid, st);
}

/* The first of the n domains that i serves, or NULL. */
static const struct mk_domain *served_by(const struct mk_inst *i, const struct mk_domain *const *v,
	unsigned n)
{
	for (unsigned k = 0; k < n; k++)
		if (i->type == mk_global_type || i->type == v[k]->type)
			return v[k];
	return NULL;
}

/* Asks each instance that serves one of the n domains, once; with none, all instances. */
static void ask_plugins(struct mk_check *c, const struct instances *all, enum step step,
	const struct mk_domain *const *domains, unsigned n, struct mk_store *st)
{
	for (size_t k = 0; k < all->n && !mk_check_is_over(c); k++) {
		struct mk_inst *i = all->v[k];
		const struct mk_domain *domain = served_by(i, domains, n);

		if ((n != 0 && domain == NULL) || !mk_inst_enter(i))
			continue;
		c->inst = i;
		c->next_causes = NULL;
		ask_plugin(c, step, domain, st);
		c->next_causes = NULL;
		c->inst = NULL;
		mk_inst_leave(i);
		mk_store_job_end(st);
	}
}

/* The first finding of a cause is the one that is shown, so causes come before their effects. Without probes,
 * a plugin knows why a certificate is missing. With them, DNS explains why a plugin's URL fails. */
static void check_in_order(struct mk_check *c, const struct instances *plugins, const struct domains *d,
	struct mk_store *st)
{
	unsigned chosen = c->only != NULL;

	if (!c->may_probe)
		ask_plugins(c, plugins, HEALTH, d->v, chosen, st);
	else if (d->n != 0)
		ask_plugins(c, plugins, SERVICES, d->v, d->n, st);
	for (unsigned k = 0; k < d->n && c->prober != NULL && !mk_check_is_over(c); k++)
		c->prober->check_domain(c->run, mk_prober_domain(c, d->v[k]));
	if (c->may_probe && c->prober != NULL) {
		c->prober->check_public_urls(c->run);
		ask_plugins(c, plugins, HEALTH, d->v, chosen, st);
	}
	for (unsigned k = 0; k < d->n; k++)
		ask_plugins(c, plugins, DOMAIN_HEALTH, &d->v[k], 1, st);
}

void mk_check_databases(struct mk_check *c, struct mk_store *st)
{
	struct instances plugins = { 0 };

	c->deadline = mk_now_usec() + PASS_MS * INT64_C(1000);
	if (!mk_server->call(list_instances, &plugins))
		c->is_interrupted = true;
	for (size_t k = 0; k < plugins.n; k++) {
		const struct mk_plugin *p = plugins.v[k]->module->plugin;
		const struct mk_checks *checks = mk_plugin_checks(p);

		if (p->backend != NULL && checks != NULL && checks->services != NULL &&
		    !mk_check_is_over(c) && mk_inst_enter(plugins.v[k])) {
			c->inst = plugins.v[k];
			checks->services(c->inst, c, st);
			c->next_causes = NULL;
			mk_inst_leave(c->inst);
			c->inst = NULL;
		}
		mk_inst_unref(plugins.v[k]);
	}
	mk_free(plugins.v);
}

void mk_check_run(struct mk_check *c, const struct mk_domain *only, struct mk_store *st)
{
	struct domains domains = { .v = { only }, .n = only != NULL };
	struct instances plugins = { 0 };
	bool is_late;

	c->deadline = mk_now_usec() + PASS_MS * INT64_C(1000);
	c->only = only != NULL ? mk_jid_full(only->jid) : NULL;
	if (only == NULL)
		mk_domain_each(choose_domain, &domains);
	if (c->may_probe) {
		mk_probe_config_files(c);
		mk_probe_time_server(c);
	} else {
		mk_check_machine(c);
		report_coverage(c, &domains);
		mk_check_server(c, st);
	}
	if (!mk_server->call(list_instances, &plugins))
		c->is_interrupted = true;
	check_in_order(c, &plugins, &domains, st);
	for (size_t k = 0; k < plugins.n; k++)
		mk_inst_unref(plugins.v[k]);
	mk_free(plugins.v);
	is_late = mk_check_is_over(c);
	c->deadline = 0;
	if (is_late)
		mk_check_report(c, MK_CHECK_WARNING, "server", "checks",
			"repair what does not answer, check a single domain, or lower check.timeout",
			"some checks were left out, because the run has taken %d seconds", PASS_MS / 1000);
}
