/*
 * s2s/ctl.c - meerkatctl s2s list, why, reset
 */
#include "s2s.h"

#include <meerkat/svc/names.h>
#include <stdio.h>

static const char *const states[] = { [STATE_IDLE] = "idle", [STATE_CONNECTING] = "connecting",
	[STATE_OPEN] = "open", [STATE_FAILED] = "failed" };

static void one_row(const struct told *t, void *arg)
{
	struct mk_cmd *c = arg;

	mk_cmd_row(c);
	mk_cmd_str(c, "domain", t->domain);
	mk_cmd_str(c, "to", states[t->state]);
	mk_cmd_int(c, "from", t->in);
	mk_cmd_int(c, "waiting", t->waits);
}

static int do_list(struct mk_inst *, struct mk_cmd *c, struct mk_store *)
{
	records_each(NULL, one_row, c);
	return 0;
}

/* ---- why ----------------------------------------------------------------------------- */

static void tell_trail(struct mk_cmd *c, const struct told *t, enum record_side side)
{
	static const char *const titles[] = { [TO_IT] = "To it, since", [FROM_IT] = "From it, since",
		[REJECTED] = "The last rejected stanza, at" };
	const char *line = t->trail[side], *end;
	char time[32];

	if (line == NULL)
		return;
	mk_time_format(time, t->since_ms[side]);
	mk_cmd_text(c, "%s %s:\n", titles[side], time);
	for (; (end = strchr(line, '\n')) != NULL; line = end + 1)
		mk_cmd_text(c, "  %.*s\n", (int)(end - line), line);
}

/* Prints advice if the history ends in a failure. */
static void tell_advice(struct mk_cmd *c, const char *trail)
{
	bool by_clock = false;
	const char *text = trail != NULL ? advice_for(trail, &by_clock) : NULL;
	char time[32];

	if (text == NULL)
		return;
	mk_cmd_text(c, "What to do: %s\n", text);
	if (by_clock) {
		mk_time_format(time, mk_wall_ms());
		mk_cmd_text(c, "This machine's clock says %s.\n", time);
	}
}

/* While the last thing that happened is that a dialback key was sent. */
static void tell_dialback_advice(struct mk_cmd *c, const char *trail)
{
	static const char last[] = KEY_SENT "\n";
	size_t n = trail != NULL ? strlen(trail) : 0;

	if (n >= sizeof last - 1 && strcmp(trail + n - (sizeof last - 1), last) == 0)
		mk_cmd_text(c, "What to do: If this takes more than a few seconds, the other server probably "
			"can't connect back to this one to check the key. Check the SRV records of the "
			"domain here, and whether a firewall lets connections in to the port of s2s.\n");
}

static void one_story(const struct told *t, void *arg)
{
	struct mk_cmd *c = arg;

	switch (t->state) {
	case STATE_IDLE:
		mk_cmd_text(c, "%s: this server has no stream to it now.\n", t->domain);
		break;
	case STATE_CONNECTING:
		mk_cmd_text(c, "%s: this server is connecting to it.\n", t->domain);
		break;
	case STATE_OPEN:
		mk_cmd_text(c, "%s: this server is connected to it.\n", t->domain);
		break;
	case STATE_FAILED:
		mk_cmd_text(c, "%s: this server could not connect to it.\n", t->domain);
		break;
	}
	tell_trail(c, t, TO_IT);
	if (t->state == STATE_FAILED)
		tell_advice(c, t->trail[TO_IT]);
	else if (t->state == STATE_CONNECTING)
		tell_dialback_advice(c, t->trail[TO_IT]);
	tell_trail(c, t, FROM_IT);
	if (t->in == 0)
		tell_advice(c, t->trail[FROM_IT]);
	tell_trail(c, t, REJECTED);
	tell_advice(c, t->trail[REJECTED]);
}

/* Prints which host types may not talk with the domain. */
static void tell_policy(struct mk_inst *i, struct mk_cmd *c, struct mk_str domain)
{
	const char *type = NULL;
	struct mk_str entry = blocked_by(domain);

	if (entry.n != 0)
		mk_cmd_text(c, "An administrator has blocked it.\n"
			"What to do: \"meerkatctl s2s unblock %.*s\" lifts the block.\n",
			(int)entry.n, entry.p);
	if (!settings_allow(i, NULL, domain)) {
		mk_cmd_text(c, "The settings forbid to talk with it (allow, deny).\n"
			"What to do: change these settings of the plugin s2s, and run \"meerkatctl "
			"reload\".\n");
		return;
	}
	for (uint32_t k = 0; (type = settings_type(i, k)) != NULL; k++)
		if (!settings_allow(i, type, domain))
			mk_cmd_text(c, "The settings forbid it to the domains of host type %s (s2s, "
				"host_types).\n", type);
}

static int do_why(struct mk_inst *i, struct mk_cmd *c, struct mk_store *)
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, "domain");

	if (mk_domain_type(j) != NULL || !mk_claim_is_of(i, j))
		return mk_cmd_fail(c, -MK_EINVAL, "%s is a domain of this server", mk_jid_full(j));
	tell_policy(i, c, mk_jid_domain(j));
	if (records_each(mk_jid_full(j), one_story, c) == 0)
		mk_cmd_text(c, "%s: nobody here has written to it lately, and it has not connected to this "
			"server.\n", mk_jid_full(j));
	return 0;
}

static int do_reset(struct mk_inst *i, struct mk_cmd *c, struct mk_store *)
{
	struct mk_inst *names;
	const struct mk_names_svc *svc = mk_service_get(i, "names", 1, &names);

	if (svc != NULL)
		svc->forget(names);
	remote_reset(i, mk_cmd_arg_jid(c, "domain"));
	return 0;
}

static const struct mk_arg args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain of the other server" },
	{ 0 }
};
static const struct mk_arg_values values[] = {
	{ "domain", NULL, "s2s list", "domain" },
	{ 0 }
};
static const struct mk_command list = { .size = sizeof list, .name = "s2s list",
	.doc = "Shows the domains of other servers that this one talks with.",
	.run = do_list, .place = MK_CMD_ALL, .rest = "GET /s2s",
	.result = "[domain, to, from:int, waiting:int]" };
static const struct mk_command why = { .size = sizeof why, .name = "s2s why",
	.doc = "Tells what was tried to reach another domain, and where it stopped.",
	.args = args, .run = do_why, .values = values, .place = MK_CMD_HOME, .rest = "GET /s2s/why" };
static const struct mk_command reset = { .size = sizeof reset, .name = "s2s reset",
	.doc = "Ends the streams to another domain, empties the DNS cache, and lets it be tried again "
		"at once.",
	.args = args, .run = do_reset, .values = values, .place = MK_CMD_HOME, .rest = "POST /s2s/reset" };
const struct mk_command *const commands[] = { &list, &why, &reset, &command_block, &command_unblock,
	&command_blocked, NULL };
