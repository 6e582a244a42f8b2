/*
 * names/health.c - whether the resolver and DNSSEC work, tried on this server's own domains
 */
#include "names.h"

#include <meerkat/probe.h>

static void on_answer(struct mk_inst *, const struct mk_names_answer *a, void *call)
{
	mk_probe_reply(call, a->status == MK_NAMES_FORGED || a->status == MK_NAMES_NO_ANSWER ? a->why : "");
}

static void look_up(struct mk_inst *i, struct mk_probe_call *call, const char *domain)
{
	struct mk_inst *self;
	const struct mk_names_svc *svc = mk_service_get(i, "names", 1, &self);

	if (svc != NULL)
		svc->find(self, i, mk_strz(domain), "_xmpps-server/_xmpp-server", on_answer, call);
	else
		mk_probe_reply(call, "the plugin is stopping");
}

static void domain_health(struct mk_inst *, struct mk_check *c, const struct mk_jid *domain,
	struct mk_store *)
{
	const char *fault;

	if (!mk_check_may_probe(c))
		return;
	fault = mk_probe_on_worker(c, look_up, mk_jid_full(domain));
	mk_check_cause(c, "resolver", "");
	if (mk_streq(fault, ""))
		mk_check_report(c, MK_CHECK_OK, "resolver", mk_jid_full(domain), NULL,
			"federation's resolver answers for it");
	else
		mk_check_report(c, MK_CHECK_ERROR, "resolver", mk_jid_full(domain),
			"set names.resolver to one that passes DNSSEC records on, or sign the zone again",
			"federation's resolver fails: %s", fault != NULL ? fault : "no answer in time");
}

static void health(struct mk_inst *i, struct mk_check *c, struct mk_store *)
{
	if (resolver_lacks_anchor(mk_inst_conf(i)))
		mk_check_report(c, MK_CHECK_WARNING, "resolver", "names",
			"install dns-root-data, or set names.trust_anchor",
			"has no trust anchor, so DNSSEC and DANE are off");
}

const struct mk_checks names_checks = { .size = sizeof names_checks, .health = health,
	.domain_health = domain_health };
