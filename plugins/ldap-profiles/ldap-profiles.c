/*
 * ldap-profiles - copies names and photos from a directory into vCards, so that no request waits for it
 *
 * This file starts the rounds (round.c): periodically on one node, and by a command.
 */
#include <meerkat/async.h>
#include <meerkat/cluster.h>
#include <meerkat/cursor.h>
#include <meerkat/domains.h>

#include "copy.h"
#include "round.h"

#define TICK_MS  5000                  /* also the wait for the first round     */
#define RETRY_MS 60000

enum { M_DIR, M_ROUNDS = M_DIR + DIR_M_COUNT, M_CHANGED, M_SKIPPED };

struct state {
	struct dir *dir;
	/* only for tick() */
	mk_usec last;                  /* when the last round ended; 0: never   */
	bool has_failed;
};

static const char *read_domain(struct mk_inst *i, struct mk_store *st, struct mk_str domain, bool is_thorough,
	struct round_counts *n)
{
	const struct state *s = mk_inst_data(i);
	const char *fault = round_run(i, st, s->dir, domain, is_thorough, n);

	mk_metric_add(i, M_ROUNDS, fault == NULL);
	mk_metric_add(i, M_CHANGED, n->changed);
	mk_metric_add(i, M_SKIPPED, n->skipped);
	if (n->changed != 0)
		mk_log(i, MK_INFO, "profiles are updated", "domain=%.*s changed=%lld skipped=%lld",
			(int)domain.n, domain.p, (long long)n->changed, (long long)n->skipped);
	return fault;
}

struct domain { struct domain *next; struct mk_str name; };
struct domains { struct domain *first; struct mk_arena *arena; const char *type; };

static bool add_domain(const struct mk_jid *domain, void *arg)
{
	struct domains *all = arg;

	if (mk_streq(mk_domain_type(domain), all->type)) {
		struct domain *d = mk_arena_alloc(all->arena, sizeof *d);

		*d = (struct domain){ all->first, mk_str_copy(all->arena, mk_jid_domain(domain)) };
		all->first = d;
	}
	return true;
}

static void tick(struct mk_inst *i, struct mk_store *st)
{
	const struct conf *c = mk_inst_conf(i);
	struct state *s = mk_inst_data(i);
	struct domains all = { NULL, mk_store_arena(st), mk_inst_type(i) };
	bool had_failed = s->has_failed;
	int64_t wait_ms = had_failed && c->refresh > RETRY_MS ? RETRY_MS : c->refresh;

	if (s->last != 0 && mk_now_usec() - s->last < 1000 * wait_ms)
		return;
	s->has_failed = false;
	mk_domains_each(add_domain, &all);
	for (const struct domain *d = all.first; d != NULL; d = d->next) {
		MK_SCRATCH(st);
		const char *fault = read_domain(i, st, d->name, false, &(struct round_counts){ 0 });

		s->has_failed |= fault != NULL;
		if (mk_inst_deadline(i) != 0)
			return;
		if (fault != NULL && !had_failed)
			mk_log(i, MK_WARN, "profiles are not updated", "domain=%s reason=%s", d->name.p,
				fault);
	}
	s->last = mk_now_usec();
}

static int run_read(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct round_counts n = { 0 };
	const char *fault = read_domain(i, st, mk_jid_domain(mk_cmd_arg_jid(c, "domain")), true, &n);

	if (fault != NULL)
		return mk_cmd_fail(c, -MK_EAGAIN, "profiles are not updated: %s", fault);
	mk_cmd_int(c, "people", n.people);
	mk_cmd_int(c, "changed", n.changed);
	mk_cmd_int(c, "skipped", n.skipped);
	mk_cmd_int(c, "failed", n.failed);
	return 0;
}

static const struct mk_arg args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "a domain of the host type that has the plugin" }, { 0 }
};
static const struct mk_command command_read = { .size = sizeof command_read, .name = "ldap-profiles read",
	.rest = "POST /domains/{domain}/ldap-profiles/read", .who = MK_CMD_FOR_DOMAIN,
	.doc = "Copies changed names and photos from the directory now.", .args = args, .run = run_read,
	.result = "people:int, changed:int, skipped:int, failed:int" };
static const struct mk_command *const commands[] = { &command_read, NULL };

static void stop(struct mk_inst *i)
{
	struct state *s = mk_inst_data(i);

	dir_free(&s->dir);
	mk_free(s);
}

static int start(struct mk_inst *i)
{
	struct state *s = mk_alloc(sizeof *s);
	int r;

	s->dir = dir_new(i, M_DIR);
	mk_inst_set_data(i, s);
	/* With two, a check does not wait for a long round. */
	r = mk_job_threads(i, 2);
	if (r >= 0)
		r = copy_start(i);
	if (r >= 0)
		r = mk_cluster_every(i, TICK_MS, tick);
	if (r < 0)
		stop(i);
	return r;
}

static void check_services(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	const struct state *s = mk_inst_data(i);
	const struct dir_conf of_dir = conf_dir(mk_inst_conf(i));
	const struct dir_search people = conf_people(mk_store_arena(st), mk_inst_conf(i),
		mk_jid_domain(mk_check_user(c)));

	dir_walk_health(c, s->dir, &of_dir, &people, "names and photos are missing or outdated");
}

static void connections(struct mk_connections *all, const void *conf)
{
	const struct conf *c = conf;

	dir_connections(all, c->servers, c->starttls);
}

static const struct mk_checks checks = { .size = sizeof checks, .services = check_services,
	.connections = connections };

#define COUNTER(name, doc) (&(const struct mk_metric){ sizeof(struct mk_metric), MK_COUNTER, name, doc })
static const struct mk_metric *const metrics[] = {
	[M_DIR + DIR_M_SEARCHES] = COUNTER("searches_total", "Searches."),
	[M_DIR + DIR_M_BINDS] = COUNTER("binds_total", "Logins at the directory."),
	[M_DIR + DIR_M_FAILURES] = COUNTER("failures_total", "Requests that a server did not answer."),
	[M_ROUNDS] = COUNTER("readings_total", "Times that all people of a domain were read."),
	[M_CHANGED] = COUNTER("changed_total", "vCards that were updated."),
	[M_SKIPPED] = COUNTER("skipped_total", "Photos and values that were too large or unusable."),
	NULL
};
static const struct mk_table *const tables[] = { &copy_table, NULL };
static const char *const needs[] = { "svc:vcard/1", "?svc:pubsub/1", NULL };
static const char *const gives[] = { "svc:vcard-source/1", "svc:vcard-view/1", "svc:pubsub-watch/1", NULL };

MK_PLUGIN(ldap_profiles, "ldap-profiles", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Names and photos from a directory (LDAP).", .needs = needs,
	.gives = gives, .conf = &conf_schema, .tables = tables, .metrics = metrics, .commands = commands,
	.check = conf_check, .start = start, .stop = stop, .checks = &checks)
