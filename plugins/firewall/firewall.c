/*
 * firewall - passes, drops, bounces, limits or logs stanzas by rules in the configuration
 *
 * The plugin is global, so that a stanza meets all rules where it enters the server, before the sender's
 * archive and carbon copies get it. A component has no hook there; its stanzas meet the rules at the
 * recipient, before any other handler has kept them.
 *
 * An invitation through a room, and the addition of a member, also meet the rules as a message from the
 * inviter to the invited user.
 */
#include <meerkat/login.h>
#include <meerkat/rate.h>
#include <meerkat/svc/room-invitations.h>
#include <meerkat/svc/send-guard.h>
#include <pthread.h>

#include "rules.h"

enum { PRIORITY = MK_PRIO_GUARD - 15, LOG_LINES = 100, LOG_PERIOD_MS = 10 * 1000 };

static const struct mk_conf_item rule_items[] = {
	MK_CONF_LST(struct rule_conf, direction, "from-client, from-remote, from-component", DIRECTIONS,
		"Where the rule applies. The to-... directions also see what the server itself sends."),
	MK_CONF_LST(struct rule_conf, from, "", NULL,
		"Senders as [USER@]DOMAIN[/RESOURCE]. USER and RESOURCE may contain *. DOMAIN is a name, "
		"*.NAME, *, (local) or (remote). Empty: all."),
	MK_CONF_LST(struct rule_conf, to, "", NULL, "Recipients, in the same form. Empty: all."),
	MK_CONF_STR(struct rule_conf, from_user, NULL,
		"A regular expression (PCRE2) to find in the sender's user name. In all patterns of a rule, "
		"groups of the same name must capture the same text."),
	MK_CONF_STR(struct rule_conf, from_domain, NULL, "A regular expression for the sender's domain."),
	MK_CONF_STR(struct rule_conf, from_resource, NULL, "A regular expression for the sender's resource."),
	MK_CONF_STR(struct rule_conf, to_user, NULL, "A regular expression for the recipient's user name."),
	MK_CONF_STR(struct rule_conf, to_domain, NULL, "A regular expression for the recipient's domain."),
	MK_CONF_STR(struct rule_conf, to_resource, NULL,
		"A regular expression for the recipient's resource."),
	MK_CONF_LST(struct rule_conf, from_host_type, "", NULL,
		"Host types of the sender. A service has that of its domain, a component none. Empty: all."),
	MK_CONF_LST(struct rule_conf, to_host_type, "", NULL, "Host types of the recipient. Empty: all."),
	MK_CONF_LST(struct rule_conf, to_domain_kind, "", DOMAIN_KINDS,
		"Whether the recipient is at a domain of this server, at one of its services, at a "
		"component, or elsewhere. Empty: all."),
	MK_CONF_LST(struct rule_conf, kind, "", KINDS, "Kinds of stanzas. Empty: all."),
	MK_CONF_LST(struct rule_conf, type, "", TYPES, "Types of stanzas. Empty: all."),
	MK_CONF_LST(struct rule_conf, payload, "", NULL,
		"Children of the stanza, as NAMESPACE or 'NAMESPACE ELEMENT'. Empty: any or none."),
	MK_CONF_LST(struct rule_conf, text, "", NULL,
		"Phrases in a body, subject, status or reason, in any case. Empty: any or none."),
	MK_CONF_FIELD(struct rule_conf, action, int, MK_CONF_ENUM, MK_CONF_RELOAD | MK_CONF_REQUIRED, NULL,
		ACTIONS, "What happens to a stanza that matches."),
	MK_CONF_I(struct rule_conf, rate, "0", "0..1000000", "For limit: stanzas that pass in one period."),
	MK_CONF_MS(struct rule_conf, period, "1m", "1s..7d", "For limit: the period."),
	MK_CONF_E(struct rule_conf, per, "sender", SCOPES,
		"For limit: count by the sender's bare JID or domain, by the recipient, or all together."),
	MK_CONF_STR(struct rule_conf, error, NULL,
		"The stanza error. Not set: policy-violation for bounce, resource-constraint for limit."),
	MK_CONF_STR(struct rule_conf, message, NULL, "The text of that error."),
	MK_CONF_B(struct rule_conf, log, "no",
		"Also log the stanzas that the rule acts on, without content."),
	MK_CONF_B(struct rule_conf, invitations, "yes",
		"Also applies to an invitation through a room, as if the inviter wrote to the invited user."),
	{ 0 }
};
static const struct mk_conf_schema rule_schema = MK_CONF_SCHEMA(struct rule_conf, rule_items);
static const struct mk_conf_item items[] = {
	MK_CONF_ENTRIES_AS(struct settings, rules, &rule_schema, "ordered",
		"The rules in order, under names of your choice."),
	MK_CONF_LST(struct settings, deny_logins, NULL, MK_SYNTAX_ADDRESS,
		"Accounts whose XMPP clients can't log in, whether they exist yet or not."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

/* In the order of enum action. */
#define COUNTER(name, help) (&(const struct mk_metric){ sizeof(struct mk_metric), MK_COUNTER, name, help })
static const struct mk_metric *const metrics[] = {
	COUNTER("passed_total", "Stanzas that a rule has exempted from later rules."),
	COUNTER("dropped_total", "Stanzas that a rule has dropped."),
	COUNTER("bounced_total", "Stanzas that a rule has bounced."),
	COUNTER("limited_total", "Stanzas that exceeded the rate of a rule."),
	COUNTER("logged_total", "Stanzas that matched a rule with the action log."), NULL };

struct firewall {
	_Atomic uint32_t directions;   /* of rules; spares other stanzas the lock */
	pthread_rwlock_t lock;
	struct rules *rules;
	struct mk_rate *limits, *log_lines;    /* by rule name, so they outlast a reload */
};

/* ---- stanzas ---------------------------------------------------------------------------- */

static bool is_within_rate(const struct firewall *f, const struct rule *r, const struct candidate *c)
{
	struct mk_str who = r->per == PER_SENDER ? mk_jid_bare(c->from)
		: r->per == PER_DOMAIN ? mk_jid_domain(c->from)
		: r->per == PER_RECIPIENT ? mk_jid_bare(c->to) : MK_STR("");

	return mk_rate_take_written(f->limits,
		mk_arena_printf(mk_turn_arena(), "%.*s/%s", (int)who.n, who.p, r->name),
		r->rate, r->period_ms, mk_stanza_time(c->stanza));
}

static void log_match(struct mk_inst *i, const struct rule *r, const struct candidate *c)
{
	const struct firewall *f = mk_inst_data(i);
	int64_t now = mk_now_usec() / 1000;

	if (mk_rate_take(f->log_lines, r->name, LOG_LINES, LOG_PERIOD_MS, now))
		mk_log(i, MK_NOTICE, "a firewall rule matched", "rule=%s kind=%s from=%s to=%s", r->name,
			mk_elem_name(mk_stanza_elem(c->stanza)), mk_jid_full(c->from), mk_jid_full(c->to));
	else if (mk_rate_take(f->log_lines, r->name, LOG_LINES + 1, LOG_PERIOD_MS, now))
		mk_log(i, MK_NOTICE, "a firewall rule matches too often to log each stanza",
			"rule=%s", r->name);
}

static void log_undecided(struct mk_inst *i, struct candidate *c)
{
	const struct firewall *f = mk_inst_data(i);
	const char *name = c->undecided->name;

	c->undecided = NULL;
	if (mk_rate_take(f->log_lines, "/undecided", 1, LOG_PERIOD_MS, mk_now_usec() / 1000))
		mk_log(i, MK_WARN, "a pattern of a firewall rule has reached its limit",
			"rule=%s from=%s to=%s", name, mk_jid_full(c->from), mk_jid_full(c->to));
}

enum occasion { FIRST_CHECK, REPLAY, INVITER };

/*
 * The rule that stops c, or NULL. The caller holds the lock. For the check of an inviter, limit
 * and log rules are skipped, because they have counted the stanza that asked for the invitation.
 */
static const struct rule *run_rules(struct mk_inst *i, struct candidate *c, enum occasion occasion)
{
	const struct firewall *f = mk_inst_data(i);

	for (uint32_t k = 0; k < f->rules->n; k++) {
		struct rule *r = &f->rules->v[k];

		if (occasion == INVITER && (r->action == LIMIT || r->action == LOG || !r->judges_inviters))
			continue;
		const bool matches = rule_matches(f->rules, k, c);

		if (c->undecided != NULL)
			log_undecided(i, c);
		if (!matches)
			continue;
		r->matched++;
		/* A replayed stanza may be in the count already, which other nodes keep over a crash. */
		if (r->action == LIMIT && (occasion == REPLAY || is_within_rate(f, r, c)))
			continue;
		mk_metric_add(i, r->action, 1);
		if (r->logs)
			log_match(i, r, c);
		if (r->action == PASS)
			break;
		if (r->action != LOG) {
			r->stopped++;
			return r;
		}
	}
	return NULL;
}

static enum mk_verdict verdict_of(const struct rule *r, struct mk_ev_stanza *ev)
{
	return r == NULL ? MK_NEXT : r->action == DROP ? MK_DROP : mk_ev_refuse(ev, r->error, r->message);
}

static enum mk_verdict filter(struct mk_inst *i, struct mk_ev_stanza *ev, enum direction direction)
{
	struct firewall *f = mk_inst_data(i);
	struct candidate c = { .inst = i, .stanza = ev->stanza, .from = ev->from, .to = ev->to,
		.direction = direction };
	enum mk_verdict verdict;

	if (!(f->directions & 1U << direction) || ev->from == NULL ||
	    (direction == FROM_COMPONENT && !is_component(i, ev->from)))
		return MK_NEXT;
	pthread_rwlock_rdlock(&f->lock);
	verdict = verdict_of(run_rules(i, &c, mk_ev_is_replay(ev) ? REPLAY : FIRST_CHECK), ev);
	pthread_rwlock_unlock(&f->lock);
	return verdict;
}

/* ---- invitations ------------------------------------------------------------------------ */

/* The rule that would stop s on its way from inviter to user, or NULL. The caller holds the lock. */
static const struct rule *judge_inviter(struct mk_inst *i, const struct mk_stanza *s,
	const struct mk_jid *inviter, const struct mk_jid *user)
{
	struct candidate c = { .inst = i, .stanza = s, .from = inviter, .to = user };
	const struct rule *r = NULL;

	c.direction = mk_domain_type(inviter) != NULL ? FROM_CLIENT
		: is_component(i, inviter) ? FROM_COMPONENT : FROM_REMOTE;
	/* An operator's invitation is from the room service, which enters the server nowhere. */
	if (c.direction != FROM_REMOTE || !mk_claim_is_here(inviter))
		r = run_rules(i, &c, INVITER);
	c.direction = mk_domain_type(user) != NULL ? TO_ACCOUNT : mk_claim_is_here(user) ? TO_SERVICE
		: TO_REMOTE;
	return r != NULL ? r : run_rules(i, &c, INVITER);
}

/* A forged inviter gains nothing, because the stanza has passed the rules with its real sender. */
static enum mk_verdict filter_inviter(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct firewall *f = mk_inst_data(i);
	struct mk_jid *inviter = f->directions != 0 ? mk_room_inviter(ev->stanza) : NULL;
	enum mk_verdict verdict;

	if (inviter == NULL)
		return MK_NEXT;
	pthread_rwlock_rdlock(&f->lock);
	verdict = verdict_of(judge_inviter(i, ev->stanza, inviter, ev->to), ev);
	pthread_rwlock_unlock(&f->lock);
	mk_jid_unref(&inviter);
	return verdict;
}

/* The rules count and log what they match, so they run only once, in the job. */
static int knows_adder(struct mk_inst *i, const struct mk_room_addition *)
{
	const struct firewall *f = mk_inst_data(i);

	return f->directions == 0 ? 1 : -MK_EAGAIN;
}

static int check_adder(struct mk_inst *i, struct mk_store *, const struct mk_room_addition *a)
{
	struct firewall *f = mk_inst_data(i);
	struct mk_stanza *invitation = mk_stanza_new(MK_MESSAGE, NULL, a->room, a->user);
	bool passes;

	mk_elem_add(mk_stanza_root(invitation), "x", MK_NS_ROOM_INVITATION);
	pthread_rwlock_rdlock(&f->lock);
	passes = judge_inviter(i, invitation, a->by, a->user) == NULL;
	pthread_rwlock_unlock(&f->lock);
	mk_stanza_unref(&invitation);
	return passes;
}

/* ---- what users do over HTTP ------------------------------------------------------------ */

static bool stops_all(struct mk_inst *i, const struct mk_jid *user, const struct mk_jid *room)
{
	struct firewall *f = mk_inst_data(i);
	struct candidate c = { .inst = i, .from = user, .to = room };
	bool is_stopped;

	pthread_rwlock_rdlock(&f->lock);
	is_stopped = rules_stop_all(f->rules, FROM_CLIENT, &c) || rules_stop_all(f->rules, TO_SERVICE, &c);
	pthread_rwlock_unlock(&f->lock);
	return is_stopped;
}

static uint16_t iq_refusal(struct mk_inst *i, const struct mk_stanza *iq)
{
	struct firewall *f = mk_inst_data(i);
	struct candidate c = { .inst = i, .stanza = iq, .from = mk_stanza_from(iq), .to = mk_stanza_to(iq),
		.direction = FROM_CLIENT };
	const struct rule *r;
	uint16_t error;

	pthread_rwlock_rdlock(&f->lock);
	r = run_rules(i, &c, FIRST_CHECK);
	error = r != NULL ? r->error : 0;
	pthread_rwlock_unlock(&f->lock);
	return error;
}

/* ---- hooks ------------------------------------------------------------------------------ */

static enum mk_verdict filter_at_recipient(struct mk_inst *i, struct mk_ev_stanza *ev, enum direction to)
{
	enum mk_verdict verdict = filter(i, ev, FROM_COMPONENT);

	if (verdict == MK_NEXT)
		verdict = filter(i, ev, to);
	return verdict != MK_NEXT ? verdict : filter_inviter(i, ev);
}

static enum mk_verdict from_client(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	return filter(i, ev, FROM_CLIENT);
}

static enum mk_verdict from_remote(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	return filter(i, ev, FROM_REMOTE);
}

static enum mk_verdict to_account(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	return mk_ev_is_redelivery(ev) ? MK_NEXT : filter_at_recipient(i, ev, TO_ACCOUNT);
}

static enum mk_verdict to_service(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	return filter_at_recipient(i, ev, TO_SERVICE);
}

static enum mk_verdict to_remote(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	return filter_at_recipient(i, ev, TO_REMOTE);
}

/* ---- the command ------------------------------------------------------------------------ */

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *)
{
	struct firewall *f = mk_inst_data(i);

	pthread_rwlock_rdlock(&f->lock);
	for (const struct rule *r = f->rules->v; r < f->rules->v + f->rules->n; r++) {
		mk_cmd_row(c);
		mk_cmd_str(c, "rule", r->name);
		mk_cmd_int(c, "matched", r->matched);
		mk_cmd_int(c, "stopped", r->stopped);
	}
	pthread_rwlock_unlock(&f->lock);
	return 0;
}

static const struct mk_command list = { .size = sizeof list, .name = "firewall rules",
	.doc = "Lists the rules, with the stanzas that each has matched and stopped since the start.",
	.run = run_list, .place = MK_CMD_ALL, .rest = "GET /firewall/rules",
	.result = "[rule, matched:int, stopped:int]" };
static const struct mk_command *const commands[] = { &list, NULL };

/* ---- life ------------------------------------------------------------------------------- */

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	struct rules *rules = rules_compile(mk_conf_view_values(v));
	int r = rules->error != NULL ? -MK_EINVAL : 0;

	if (r < 0)
		mk_conf_refuse(v, d, "rules", "%s", rules->error);
	rules_free(&rules);
	return r;
}

static void inherit_counters(struct rule *r, const struct rules *old)
{
	for (uint32_t k = 0; k < old->n; k++)
		if (mk_streq(old->v[k].name, r->name)) {
			r->matched = old->v[k].matched;
			r->stopped = old->v[k].stopped;
		}
}

static int reload(struct mk_inst *i, const void *conf, struct mk_diag *)
{
	struct firewall *f = mk_inst_data(i);
	struct rules *old = f->rules, *rules = rules_compile(conf);

	pthread_rwlock_wrlock(&f->lock);
	for (uint32_t k = 0; k < rules->n; k++)
		inherit_counters(&rules->v[k], old);
	f->rules = rules;
	f->directions = rules->directions;
	pthread_rwlock_unlock(&f->lock);
	rules_free(&old);
	return 0;
}

static bool denies_login(struct mk_inst *i, const struct mk_jid *account)
{
	const struct settings *c = mk_inst_conf(i);

	for (uint32_t k = 0; k < c->deny_logins.n; k++)
		if (mk_str_eqz(mk_jid_bare(account), c->deny_logins.v[k]))
			return true;
	return false;
}

static int start(struct mk_inst *i)
{
	static const struct mk_account_guard_svc logins = { sizeof logins, denies_login };
	static const struct mk_member_guard_svc guard = { sizeof guard, knows_adder, check_adder };
	static const struct mk_send_guard_svc sending = { sizeof sending, stops_all, iq_refusal };
	struct firewall *f;
	int r;

	if ((r = mk_on_stanza_in(i, PRIORITY, MK_M_ALL, from_client)) < 0 ||
	    (r = mk_on_s2s_in(i, PRIORITY, MK_M_ALL, from_remote)) < 0 ||
	    (r = mk_on_stanza_deliver(i, PRIORITY, MK_M_ALL, to_account)) < 0 ||
	    (r = mk_on_stanza_service(i, PRIORITY, MK_M_ALL, to_service)) < 0 ||
	    (r = mk_on_s2s_out(i, PRIORITY, MK_M_ALL, to_remote)) < 0 ||
	    (r = mk_service_offer(i, MK_ACCOUNT_GUARD, 1, &logins)) < 0 ||
	    (r = mk_service_offer(i, MK_SEND_GUARD, 1, &sending)) < 0 ||
	    (r = mk_service_offer(i, MK_MEMBER_GUARD, 1, &guard)) < 0)
		return r;
	f = mk_alloc(sizeof *f);
	/* With the default kind of lock, busy workers would keep a reload waiting. */
	*f = (struct firewall){ .lock = PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP,
		.rules = rules_compile(mk_inst_conf(i)), .limits = mk_rate_new_shared("firewall"),
		.log_lines = mk_rate_new() };
	f->directions = f->rules->directions;
	mk_inst_set_data(i, f);
	return 0;
}

static void stop(struct mk_inst *i)
{
	struct firewall *f = mk_inst_data(i);

	rules_free(&f->rules);
	mk_rate_free(&f->limits);
	mk_rate_free(&f->log_lines);
	pthread_rwlock_destroy(&f->lock);
	mk_free(f);
}

MK_PLUGIN(firewall, "firewall", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Drops, bounces, limits or logs stanzas by rules.", .conf = &schema, .metrics = metrics,
	.commands = commands, .check = check, .start = start, .reload = reload, .stop = stop)
