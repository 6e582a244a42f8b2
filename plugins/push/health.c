/*
 * push/health.c - whether notifications can leave this server
 *
 * Looks at a sample of each domain's devices, and pings their push services. No phone is woken.
 */
#include <meerkat/probe.h>
#include <meerkat/running.h>

#include "../lib/text/text.h"
#include "publish.h"
#include "sender.h"

#define DEVICES_MAX  100
#define SERVICES_MAX 5
#define PING_MS      30000
#define QUOTE_MAX    200
#define NS_STANZAS   "urn:ietf:params:xml:ns:xmpp-stanzas"
#define NO_ANSWER    "no answer in time"
#define ADD_A_WAY    "enable s2s and names for the apps of others, or app-push for your own"

struct service { const char *name, *user; };   /* with one account that uses it */
struct services { struct service v[SERVICES_MAX]; unsigned n; };

static void requirements(struct mk_requirements *r, const void *settings)
{
	static const char *const ways[] = { "s2s", "app-push", "component", "webpush" };
	const struct push_conf *conf = settings;

	for (size_t k = 0; k < sizeof ways / sizeof ways[0]; k++)
		if (mk_require_plugin(r, ways[k], NULL))
			return;
	if (!conf->standby)
		mk_require_warn(r, NULL, ADD_A_WAY, "notifications have no way out of this server");
}

static const char *column(struct mk_arena *a, const struct mk_row *row, unsigned index)
{
	return value_text(a, &row->v[index]);
}

/* False: it is there already, or there is no room. */
static bool add_service(struct services *found, const char *name, const char *user)
{
	for (unsigned k = 0; k < found->n; k++)
		if (mk_streq(found->v[k].name, name))
			return false;
	if (found->n == SERVICES_MAX)
		return false;
	found->v[found->n++] = (struct service){ name, user };
	return true;
}

/* Adds the domains of those of the user's push services that are on other servers. */
static void add_remote(struct mk_inst *i, struct mk_store *st, struct mk_arena *a, const char *address,
	struct services *found)
{
	struct devices *all = NULL;
	struct mk_jid *user, *service;
	struct sender sender;

	if (mk_jid_parsez(address, &user) < 0)
		return;
	if (devices_load(i, st, user, &all) == 0) {
		for (uint32_t k = 0; k < all->n; k++) {
			struct mk_str domain;

			if (sender_of(i, user, &all->v[k], &sender) ||
			    mk_jid_parsez(all->v[k].service, &service) < 0)
				continue;
			domain = mk_jid_domain(service);
			if (!mk_claim_is_here(service))
				add_service(found, mk_arena_strndup(a, domain.p, domain.n), address);
			mk_jid_unref(&service);
		}
		devices_free(&all);
	}
	mk_jid_unref(&user);
}

/* One account for each service is enough. */
static struct services find_remote(struct mk_inst *i, struct mk_store *st, struct mk_arena *a,
	const struct mk_jid *domain)
{
	enum { USER = 1, SERVICE = 2 };
	struct services seen = { 0 }, found = { 0 };
	struct mk_rows rows;

	if (mk_scan(st, &device_table, mk_jid_domain(domain), NULL, DEVICES_MAX, &rows) != MK_STORE_OK)
		return found;
	for (uint32_t k = 0; k < rows.n; k++) {
		const char *user = mk_arena_printf(a, "%s@%s", column(a, &rows.row[k], USER),
			mk_jid_full(domain));

		if (add_service(&seen, column(a, &rows.row[k], SERVICE), user))
			add_remote(i, st, a, user, &found);
	}
	return found;
}

/* The error's text may be another server's, so it is reduced to printable ASCII. */
static const char *describe(const struct mk_elem *error, const char *condition)
{
	struct mk_str text = mk_elem_child_text(error, "text", NS_STANZAS);
	char *line;

	if (text.n == 0)
		return condition;
	line = mk_arena_printf(mk_turn_arena(), "%s (%.*s%s)", condition,
		text.n > QUOTE_MAX ? QUOTE_MAX : (int)text.n, text.p, text.n > QUOTE_MAX ? "..." : "");
	for (char *p = line; *p != '\0'; p++)
		if (*p < ' ' || *p > '~')
			*p = '?';
	return line;
}

/* A service that does not know pings has been reached all the same. */
static void on_pong(struct mk_inst *, const struct mk_stanza *answer, void *data)
{
	static const char *const faults[] = { "remote-server-not-found", "remote-server-timeout",
		"policy-violation", "not-allowed" };
	const struct mk_elem *e = answer != NULL ? mk_elem_child(mk_stanza_elem(answer), "error", NULL)
		: NULL;
	const char *fault = answer != NULL ? "" : NO_ANSWER;
	struct mk_cluster_question *q = data;

	for (size_t k = 0; e != NULL && k < sizeof faults / sizeof faults[0]; k++)
		if (mk_elem_child(e, faults[k], NS_STANZAS) != NULL)
			fault = describe(e, faults[k]);
	mk_cluster_answer(&q, 0, mk_strz(fault));
}

/* At the account's home, so the ping and its answer take the way of a notification. */
static void on_ping(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_stanza *s;
	struct mk_jid *to;

	if (q == NULL)
		return;
	if (m->about == NULL || mk_jid_parse(m->bytes, &to) < 0) {
		mk_cluster_answer(&q, -MK_EJID, MK_STR_NONE);
		return;
	}
	s = mk_stanza_new(MK_IQ, "get", m->about, to);
	mk_elem_add(mk_stanza_root(s), "ping", "urn:xmpp:ping");
	mk_iq_ask(i, &s, PING_MS, on_pong, q);
	mk_jid_unref(&to);
}

int health_start(struct mk_inst *i)
{
	return mk_cluster_handle(i, "ping", 1, on_ping);
}

static void on_reply(struct mk_inst *, const struct mk_cluster_reply *r, size_t n, void *call)
{
	if (r == NULL || n == 0 || r->err < 0)
		mk_probe_reply(call, NO_ANSWER);
	else
		mk_probe_reply(call, r->bytes.n == 0 ? ""
			: mk_arena_strndup(mk_turn_arena(), r->bytes.p, r->bytes.n));
}

/* addresses: "ACCOUNT SERVICE" */
static void ask_home(struct mk_inst *i, struct mk_probe_call *call, const char *addresses)
{
	size_t n = strcspn(addresses, " ");
	struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = "ping", .node = MK_CLUSTER_HOME,
		.bytes = mk_strz(addresses + n + 1) };
	struct mk_jid *user;

	if (mk_jid_parse((struct mk_str){ addresses, n }, &user) < 0) {
		mk_probe_reply(call, "jid-malformed");
		return;
	}
	m.about = user;
	mk_cluster_ask(i, &m, PING_MS, on_reply, call);
	mk_jid_unref(&user);
}

/* Users choose these services, so a broken one is only a warning. */
static void try_service(struct mk_check *c, const char *domain, const char *service, const char *user)
{
	struct mk_arena *a = mk_check_arena(c);
	const char *fault = mk_probe_on_worker(c, ask_home, mk_arena_printf(a, "%s %s", user, service));

	mk_check_cause(c, "peer", service);
	if (mk_streq(fault, ""))
		mk_check_report(c, MK_CHECK_OK, "push", domain, NULL, "reaches the push service %s", service);
	else
		mk_check_report(c, MK_CHECK_WARNING, "push", domain,
			mk_arena_printf(a, "see 'meerkatctl s2s why %s'; if this server is connected, the "
				"service itself is down or refuses us: tell its operator, usually the app's "
				"maker, and retry with 'meerkatctl push test USER'", service),
			"does not reach the push service %s: %s", service, fault != NULL ? fault : NO_ANSWER);
}

static void domain_health(struct mk_inst *i, struct mk_check *c, const struct mk_jid *domain,
	struct mk_store *st)
{
	const struct push_conf *conf = mk_inst_conf(i);
	const char *name = mk_jid_full(domain);
	bool federates = mk_plugin_runs_for("s2s", domain);
	struct services remote;

	/* With s2s only a probe can tell; without it none is needed. */
	if (federates != mk_check_may_probe(c))
		return;
	remote = find_remote(i, st, mk_check_arena(c), domain);
	if (remote.n == 0)
		mk_check_report(c, MK_CHECK_SKIPPED, "push", name,
			federates ? "'meerkatctl push test USER' notifies a user's devices" : ADD_A_WAY,
			"no device was found that uses a push service on another server%s",
			federates ? "" : ", and none could be reached");
	else if (!federates)
		mk_check_report(c, conf->standby ? MK_CHECK_WARNING : MK_CHECK_ERROR, "push", name, ADD_A_WAY,
			"phones use the push service %s, but notifications have no way there",
			remote.v[0].name);
	for (unsigned k = 0; federates && k < remote.n; k++)
		try_service(c, name, remote.v[k].name, remote.v[k].user);
}

const struct mk_checks push_checks = { .size = sizeof push_checks, .requirements = requirements,
	.domain_health = domain_health };
