/*
 * check/certificates.c - names, dates and chains of the certificates that handshakes get
 */
#include "check/checks.h"

#include "check/probe.h"
#include "ctl/server.h"
#include "base/ban.h"

#define SOON_S (14 * MK_DAY_S)

bool mk_check_has_certificate(const char *name)
{
	struct mk_tls_chain *chain = mk_tls_store_chain(mk_server->tls(), name, 0);
	struct mk_tls_facts facts;
	bool has_name = mk_tls_chain_facts(chain, name, &facts) && facts.has_name;

	mk_tls_chain_free(&chain);
	return has_name;
}

/* A certificate for a few days is renewed later than one for months. */
static bool expires_soon(const struct mk_tls_facts *f, int64_t now_s)
{
	int64_t left = f->not_after_s - now_s;

	return left < SOON_S && left < (f->not_after_s - f->not_before_s) / 4;
}

/* One new certificate repairs all names of a domain, and all domains that share the old one. */
static void name_causes(struct mk_check *c, const char *domain, const char *name,
	const struct mk_tls_facts *f)
{
	mk_check_cause(c, "certificate", name);
	if (!mk_streq(name, domain))
		mk_check_cause(c, "certificate", domain);
	if (f->has_name)
		mk_check_cause(c, "expiry", mk_arena_printf(c->arena, "%lld", (long long)f->not_after_s));
}

static void report_facts(struct mk_check *c, const char *domain, const char *name,
	const char *advice, const struct mk_tls_facts *f)
{
	int64_t now_s = mk_wall_ms() / 1000;
	char until[32];

	mk_time_format(until, f->not_after_s * 1000);
	name_causes(c, domain, name, f);
	if (!f->has_name && mk_streq(name, domain))
		mk_check_report(c, MK_CHECK_ERROR, "certificate", name, advice,
			"no certificate has this name, so clients refuse the connection");
	else if (!f->has_name)
		mk_check_report(c, MK_CHECK_WARNING, "certificate", name, advice,
			"no certificate has this name, so users of most other servers can't reach this "
			"service");
	else if (f->not_after_s < now_s)
		mk_check_report(c, MK_CHECK_ERROR, "certificate", name, advice, "has expired on %.10s",
			until);
	else if (f->not_before_s > now_s)
		mk_check_report(c, MK_CHECK_ERROR, "certificate", name,
			"set this machine's clock, or use the previous certificate", "is not valid yet");
	else if (expires_soon(f, now_s))
		mk_check_report(c, MK_CHECK_WARNING, "certificate", name, advice, "expires soon, on %.10s",
			until);
	else if (f->is_self_signed && c->config->check.ca_file == NULL)
		mk_check_report(c, MK_CHECK_WARNING, "certificate", name, advice,
			"is self-signed, so clients warn their users and most servers refuse it");
	else
		mk_check_report(c, MK_CHECK_OK, "certificate", name, NULL, "is valid until %.10s", until);
}

static void report_chain(struct mk_check *c, const char *name, struct mk_tls_chain *chain,
	const struct mk_tls_facts *f)
{
	int64_t now_s = mk_wall_ms() / 1000;
	const char *fault;

	/* report_facts has said these. */
	if (!f->has_name || f->not_after_s < now_s || f->not_before_s > now_s ||
	    (f->is_self_signed && c->config->check.ca_file == NULL))
		return;
	fault = mk_probe_verify(c, chain,
		(struct mk_link_proof){ .domain = name, .service = "_xmpp-server" });
	mk_check_explains(c, "certificate", name);
	if (fault != NULL)
		mk_check_report(c, MK_CHECK_ERROR, "chain", name, "install the intermediate certificates, "
			"too (fullchain.pem); for an authority of your own, set check.ca_file", "%s", fault);
	else
		mk_check_report(c, MK_CHECK_OK, "chain", name, NULL, "leads to a trusted authority");
}

/* A name may have one certificate for each key type. Those that it shares with the domain are left out. */
void mk_check_certificates(struct mk_check *c, const char *domain, const char *name, const char *advice)
{
	for (unsigned i = 0;; i++) {
		struct mk_tls_chain *chain = mk_tls_store_chain(mk_server->tls(), name, i), *of_domain;
		struct mk_tls_facts facts = { 0 };
		bool is_shared;

		if (chain == NULL && i > 0)
			return;
		mk_tls_chain_facts(chain, name, &facts);
		of_domain = mk_tls_store_chain(mk_server->tls(), domain, i);
		is_shared = !mk_streq(name, domain) && facts.has_name &&
			mk_str_eq(mk_tls_chain_at(chain, 0), mk_tls_chain_at(of_domain, 0));
		if (!is_shared && c->may_probe)
			report_chain(c, name, chain, &facts);
		else if (!is_shared)
			report_facts(c, domain, name, advice, &facts);
		mk_tls_chain_free(&of_domain);
		mk_tls_chain_free(&chain);
	}
}

struct expiries { int64_t now_s; unsigned expired, soon; };

static void count_expiry(void *arg, const char *, const char *, int64_t not_after_s)
{
	struct expiries *e = arg;

	if (not_after_s < e->now_s)
		e->expired++;
	else if (not_after_s < e->now_s + SOON_S)
		e->soon++;
}

void mk_check_all_expiries(struct mk_check *c)
{
	static const char advice[] = "renew them; 'meerkatctl certificate list' names them";
	struct expiries e = { .now_s = mk_wall_ms() / 1000 };

	mk_tls_store_each(mk_server->tls(), count_expiry, &e);
	if (e.expired != 0)
		mk_check_report(c, MK_CHECK_ERROR, "certificate", "all domains", advice,
			"expired certificates: %u", e.expired);
	if (e.soon != 0)
		mk_check_report(c, MK_CHECK_WARNING, "certificate", "all domains", advice,
			"certificates that expire within two weeks: %u", e.soon);
}
