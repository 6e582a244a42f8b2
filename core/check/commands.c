/*
 * check/commands.c - meerkatctl check, check status, dns records
 */
#include "check/address.h"
#include "check/checks.h"
#include "check/monitor.h"
#include "check/prober.h"
#include "ctl/commands/commands.h"
#include "base/ban.h"

#define FINDINGS "[check, subject, status, finding, advice, time]"

static void add_row(void *cmd, const struct mk_finding *f)
{
	static const char *const words[] = { [MK_CHECK_OK] = "ok", [MK_CHECK_SKIPPED] = "skipped",
		[MK_CHECK_WARNING] = "warning", [MK_CHECK_ERROR] = "error" };
	char when[32];

	mk_time_format(when, f->wall_ms);
	mk_cmd_row(cmd);
	mk_cmd_str(cmd, "check", f->check);
	mk_cmd_str(cmd, "subject", f->subject);
	mk_cmd_str(cmd, "status", words[f->status]);
	mk_cmd_str(cmd, "finding", f->text);
	mk_cmd_str(cmd, "advice", f->advice);
	mk_cmd_str(cmd, "time", when);
}

static bool is_blocked(struct mk_cmd *c)
{
	struct mk_check *check = mk_check_new();
	bool has_report = mk_check_blocked(check);

	for (const struct mk_finding *f = check->first; f != NULL; f = f->next)
		add_row(c, f);
	mk_check_free(&check);
	return has_report;
}

static int interrupted(struct mk_cmd *c)
{
	return mk_cmd_fail(c, -MK_EAGAIN, "an upgrade, or the stop of the server or of a plugin, has "
		"interrupted the checks");
}

static int not_enabled(struct mk_cmd *c, const struct mk_jid *name)
{
	return mk_cmd_fail(c, -MK_ENOENT, "%s is not an enabled domain of this server", mk_jid_full(name));
}

static const struct mk_arg args_check[] = {
	{ "domain", MK_ARG_DOMAIN, true, "the domain to check; without, the first 20" },
	{ "local", MK_ARG_FLAG, true, "leave out the checks that use the network" },
	{ "peer", MK_ARG_DOMAIN, true, "the domain of another server, with which federation is tested" },
	{ 0 }
};
COMMAND(check, "check", "POST /check",
	"Tests logins, DNS, certificates, federation, outside services and more, and says what to do.",
	args_check, .result = FINDINGS)
{
	const struct mk_jid *name = mk_cmd_arg_jid(c, "domain"), *peer = mk_cmd_arg_jid(c, "peer");
	const struct mk_domain *domain = name != NULL ? mk_domain_of(name) : NULL;

	UNUSED;
	if (is_blocked(c))
		return 0;
	if (name != NULL && domain == NULL)
		return not_enabled(c, name);
	if (peer != NULL && (mk_claim_is_here(peer) || mk_cmd_flag(c, "local")))
		return mk_cmd_fail(c, -MK_EINVAL,
			"'peer' takes another server's domain, and excludes 'local'");
	return mk_monitor_run(domain, peer != NULL ? mk_jid_full(peer) : NULL, !mk_cmd_flag(c, "local"), st,
		add_row, c) ? 0 : interrupted(c);
}

COMMAND(check_status, "check status", "GET /check",
	"Shows the latest findings of the health checks, without using the network.", NULL,
	.result = FINDINGS)
{
	UNUSED;
	return is_blocked(c) || mk_monitor_status(st, add_row, c) ? 0 : interrupted(c);
}

/* False: a word is not an address. */
static bool read_addresses(struct mk_arena *a, const char *text, struct mk_conf_list *out)
{
	const char **v = mk_arena_alloc(a, (strlen(text) + 1) * sizeof *v);
	char *rest = mk_arena_strdup(a, text);

	out->v = v;
	while (rest != NULL) {
		const char *word = strsep(&rest, ", ");

		if (mk_address_is_literal(word))
			v[out->n++] = word;
		else if (*word != '\0')
			return false;
	}
	return true;
}

static const struct mk_arg args_records[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain" },
	{ "address", MK_ARG_TEXT, true, "the server's public IP addresses, with commas between them" }, { 0 }
};
COMMAND(dns_records, "dns records", "GET /domains/{domain}/dns-records",
	"Prints the DNS records that a domain and its services need, as lines of a zone file.", args_records)
{
	const struct mk_jid *name = mk_cmd_arg_jid(c, "domain");
	const struct mk_domain *domain = mk_domain_of(name);
	const char *given = mk_cmd_arg(c, "address");
	struct mk_conf_list addresses = { 0 };
	struct mk_check *check;
	int r = 0;

	UNUSED;
	if (domain == NULL)
		return not_enabled(c, name);
	if (given != NULL && !read_addresses(mk_store_arena(st), given, &addresses))
		return mk_cmd_fail(c, -MK_EINVAL, "'address' takes IP addresses, with commas between them");
	check = mk_check_new_run();
	if (addresses.n != 0)
		check->run->addresses = addresses;
	if (check->prober != NULL)
		mk_cmd_text(c, "%s", check->prober->zone(check->run, mk_prober_domain(check, domain)));
	else
		r = mk_cmd_fail(c, -MK_EAGAIN, MK_PROBER_MISSING);
	mk_check_free(&check);
	return r;
}

/* ctl/ may not include this folder. */
__attribute__((constructor)) static void add_commands(void)
{
	static const struct mk_command *const commands[] = { &command_check, &command_check_status,
		&command_dns_records, NULL };

	mk_commands_add(commands);
}
