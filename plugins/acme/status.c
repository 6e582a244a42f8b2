/*
 * acme/status.c - the state of each certificate, for commands, metrics and the health check
 */
#include "acme.h"

#include <meerkat/gauge.h>

#include "../lib/command-results/command_results.h"

#define PAGE 1000
#define FINDINGS_MAX 20                /* of one state                          */

enum state { VALID, INCOMPLETE, PENDING, FAILED, OVERDUE, STATES };
static const struct { const char *name, *finding; enum mk_check_status severity; } states[] = {
	[VALID] = { "valid", "", MK_CHECK_OK },
	[INCOMPLETE] = { "incomplete", "the certificate lacks names", MK_CHECK_WARNING },
	[PENDING] = { "pending", "there is no certificate from the CA yet", MK_CHECK_WARNING },
	[FAILED] = { "failed", "no certificate could be obtained", MK_CHECK_ERROR },
	[OVERDUE] = { "overdue", "the certificate has not been renewed", MK_CHECK_ERROR },
};
static const struct mk_metric gauge = { sizeof gauge, MK_GAUGE, "domains",
	"Domains by the state of their certificate, as in 'meerkatctl acme status'." };

struct status { enum state state; const char *missing, *problem; };

static const char *problem_of(struct mk_arena *a, const struct record *r)
{
	unsigned n = 0;

	if (*r->unresolved != '\0')
		return mk_arena_printf(a, "%s%sno address in DNS for %s", r->error,
			*r->error != '\0' ? "; " : "", r->unresolved);
	if (*r->error != '\0')
		return r->error;
	NAMES_EACH(name, a, r->names)
		n++;
	return n == NAMES_MAX ? mk_arena_printf(a, "a certificate holds at most %d names", NAMES_MAX)
		: "the order is under way, or waits for orders_per_hour";
}

static struct status status_of(struct mk_arena *a, const struct settings *s, const struct record *r)
{
	struct status status = { .missing = names_without(a, wanted_names(a, s, r->domain), r->names) };
	bool is_from_ca = mk_streq(r->directory, s->directory);

	if (policy_is_overdue(r, mk_wall_ms()))
		status.state = OVERDUE;
	else if (!is_from_ca)
		status.state = r->failures > 0 ? FAILED : PENDING;
	else if (*status.missing != '\0')
		status.state = INCOMPLETE;
	status.problem = status.state != VALID ? problem_of(a, r) : r->error;
	return status;
}

static const char *advice_for(const struct settings *s, const struct record *r)
{
	static const char *const by_challenge[] = {
		[TLS_ALPN_01] = "make sure that this server reaches the CA, and that port 443 of each name "
			"leads here; then run 'meerkatctl acme renew DOMAIN'",
		[HTTP_01] = "make sure that this server reaches the CA, and that port 80 of each name leads "
			"here; then run 'meerkatctl acme renew DOMAIN'",
		[DNS_01] = "make sure that this server reaches the CA, and that dns_hook publishes its "
			"record; then run 'meerkatctl acme renew DOMAIN'",
	};

	if (r->limited_until > mk_wall_ms())
		return "wait: the CA has asked for a pause, and 'meerkatctl acme status' shows its end";
	if (*r->error != '\0')
		return by_challenge[s->challenge];
	if (*r->unresolved != '\0')
		return "create A, AAAA or CNAME records for these names, or list them in acme's 'exclude'";
	return "wait a minute, then see 'meerkatctl acme status'";
}

/* Counts the domains by state. With c, it reports the first ones of each bad state. */
static void survey(struct mk_inst *i, struct mk_check *c, unsigned count[STATES])
{
	const struct settings *s = mk_inst_conf(i);
	struct mk_arena *list = mk_arena_new();
	struct domain *domains;
	size_t n = domains_list(i, list, &domains), failed = 0;

	for (size_t k = 0; k < n; k++) {
		const struct record *r = &domains[k].record;

		if (c != NULL && !mk_check_covers(c, r->domain))
			continue;
		struct mk_arena *a = mk_arena_new();
		struct status status = status_of(a, s, r);

		if (count[status.state]++ < FINDINGS_MAX && status.state != VALID && c != NULL) {
			mk_check_cause(c, "certificate", r->domain);
			mk_check_report(c, states[status.state].severity, "acme", r->domain, advice_for(s, r),
				"%s: %s", states[status.state].finding, status.problem);
		}
		if (status.state == VALID && r->failures > 0 && c != NULL && failed++ < FINDINGS_MAX)
			mk_check_report(c, MK_CHECK_WARNING, "acme", r->domain, advice_for(s, r),
				"the certificate is valid, but the last order has failed: %s", r->error);
		mk_arena_free(&a);
	}
	mk_arena_free(&list);
}

void status_update_gauges(struct mk_inst *i)
{
	unsigned count[STATES] = { 0 };

	survey(i, NULL, count);
	for (int state = 0; state < STATES; state++)
		mk_gauge_set(i, &gauge, "state", states[state].name, count[state]);
}

void status_clear_gauges(struct mk_inst *i)
{
	for (int state = 0; state < STATES; state++)
		mk_gauge_set(i, &gauge, "state", states[state].name, 0);
}

void status_health(struct mk_inst *i, struct mk_check *c, struct mk_store *)
{
	const struct settings *s = mk_inst_conf(i);
	unsigned count[STATES] = { 0 };

	survey(i, c, count);
	if (count[VALID] > 0)
		mk_check_report(c, MK_CHECK_OK, "acme", s->directory, NULL,
			"domains with a current certificate: %u", count[VALID]);
	for (int state = VALID + 1; state < STATES; state++)
		if (count[state] > FINDINGS_MAX)
			mk_check_report(c, states[state].severity, "acme", s->directory,
				"see 'meerkatctl acme status'", "for %u more domains, %s",
				count[state] - FINDINGS_MAX, states[state].finding);
}

static void put_row(struct mk_cmd *c, const struct settings *s, const struct record *r)
{
	struct mk_arena *a = mk_arena_new();
	struct status status = status_of(a, s, r);
	int64_t retry_at = r->retry_at > r->limited_until ? r->retry_at : r->limited_until;

	mk_cmd_str(c, "domain", r->domain);
	mk_cmd_str(c, "state", states[status.state].name);
	cmd_optional_time(c, "not_after", r->not_after);
	cmd_optional_time(c, "renew_at", r->renew_at);
	cmd_optional_time(c, "retry_at", status.state != VALID && r->failures > 0 ? retry_at : 0);
	mk_cmd_int(c, "failures", r->failures);
	mk_cmd_str(c, "missing", status.missing);
	mk_cmd_str(c, "problem", status.problem);
	mk_arena_free(&a);
}

static int load_named(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct record *out)
{
	const char *domain = mk_jid_full(mk_cmd_arg_jid(c, "domain"));

	if (!wanted_is_domain(mk_inst_conf(i), domain))
		return mk_cmd_fail(c, -MK_ENOENT, "%s gets no certificate of its own by ACME: it is "
			"excluded, or not an enabled domain of this server", domain);
	return record_load(st, domain, out) < 0 ? mk_cmd_fail(c, -MK_EIO, "storage is unavailable") : 0;
}

static int run_status(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *only = mk_cmd_arg_jid(c, "domain");
	int r = only != NULL ? load_named(i, c, st, &(struct record){ 0 }) : 0;
	struct domain *domains;
	size_t n = domains_list(i, mk_store_arena(st), &domains);

	for (size_t k = 0; r == 0 && k < n; k++) {
		const struct record *record = &domains[k].record;

		if ((only == NULL || mk_streq(record->domain, mk_jid_full(only))) &&
		    mk_cmd_row_sorted(c, record->domain, PAGE))
			put_row(c, mk_inst_conf(i), record);
	}
	return r;
}

static int run_renew(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct record record = { .domain = "" };
	int r = load_named(i, c, st, &record);
	char until[32];

	if (r < 0)
		return r;
	if (record.limited_until > mk_wall_ms()) {
		mk_time_format(until, record.limited_until);
		return mk_cmd_fail(c, -MK_EAGAIN, "the CA has asked to wait until %s: %s", until,
			record.error);
	}
	domains_request(i, record.domain);
	mk_cmd_text(c, "the order is queued; 'meerkatctl acme status %s' shows the result\n", record.domain);
	return 0;
}

static const struct mk_arg status_args[] = {
	{ "domain", MK_ARG_DOMAIN, true, "only this domain" },
	{ "after", MK_ARG_TEXT, true, "the last domain of the previous page" },
	{ 0 }
};
static const struct mk_command status_command = { .size = sizeof status_command, .name = "acme status",
	.doc = "Shows the state of each certificate from the CA, and why an order has failed.",
	.args = status_args, .run = run_status, .place = MK_CMD_HERE, .rest = "GET /acme",
	.result = "[domain, state, not_after, renew_at, retry_at, failures:int, missing, problem]" };

/* Not for the administrators of a domain, since all domains share the CA's limits. */
static const struct mk_arg renew_args[] = { { "domain", MK_ARG_DOMAIN, false, "whose certificate" }, { 0 } };
static const struct mk_command renew_command = { .size = sizeof renew_command, .name = "acme renew",
	.doc = "Orders a new certificate for a domain now, without waiting for DNS or the next retry.",
	.args = renew_args, .run = run_renew, .place = MK_CMD_HERE, .rest = "POST /acme/{domain}/renew" };

const struct mk_command *const commands[] = { &status_command, &renew_command, NULL };
