/*
 * s2s/health.c - whether this server reaches others, by a ping that takes the way of a user's message
 *
 * No server is built in. It tries the one that the operator names, or else those of the settings and some
 * that it has lately tried to reach. One failure may be the other side's; if all fail, it is likely ours.
 */
#include "s2s.h"

#include <ctype.h>
#include <meerkat/domains.h>
#include <meerkat/probe.h>
#include <stdlib.h>

#define PEERS_MAX 8
#define EACH_MAX  3                    /* of those that have failed, and of the others */
#define TRYING    "Trying "            /* in a trail: the domain has an address */
/* The result of a ping is REACHED, or FAILED and the trail, or empty if its node has not answered. */
#define REACHED   "+"
#define FAILED    "-"
#define SEPARATOR "\f"

struct peer { const char *domain, *trail; bool is_named; };            /* trail: of a failure */
struct peers {
	struct mk_inst *inst;
	struct mk_check *check;
	const struct mk_jid *from;
	struct peer v[PEERS_MAX];
	unsigned n, known[2];          /* by whether they have failed           */
};

/* ---- whom to try ------------------------------------------------------------------------- */

static bool choose_sender(const struct mk_jid *domain, void *peers)
{
	struct peers *all = peers;

	if (!mk_check_covers(all->check, mk_jid_full(domain)) ||
	    !settings_federates(all->inst, mk_domain_type(domain)))
		return true;
	if (all->from == NULL || mk_streq(mk_jid_full(all->from), "localhost") ||
	    (!mk_streq(mk_jid_full(domain), "localhost") &&
	     strcmp(mk_jid_full(domain), mk_jid_full(all->from)) < 0))
		all->from = domain;
	return true;
}

static bool add_peer(struct peers *all, const char *domain, bool is_named)
{
	for (unsigned k = 0; k < all->n; k++)
		if (mk_streq(all->v[k].domain, domain))
			return false;
	if (all->n == PEERS_MAX || all->from == NULL ||
	    !may_talk(all->inst, all->from, mk_strz(domain)))
		return false;
	all->v[all->n++] = (struct peer){ mk_arena_strdup(mk_check_arena(all->check), domain), NULL,
		is_named };
	return true;
}

/* A domain without an address, such as one that a user has mistyped, says nothing about this server. */
static void add_known(const struct told *t, void *peers)
{
	struct peers *all = peers;
	unsigned *count = &all->known[t->state == STATE_FAILED || t->state == STATE_CONNECTING];

	if (*count < EACH_MAX && t->trail[TO_IT] != NULL && strstr(t->trail[TO_IT], TRYING) != NULL)
		*count += add_peer(all, t->domain, false);
}

static void choose_peers(struct peers *all)
{
	const struct settings *s = mk_inst_conf(all->inst);

	for (uint32_t k = 0; k < s->domains.n; k++)
		if (((const struct domain_settings *)s->domains.v[k].values)->connect.n != 0 &&
		    strchr(s->domains.v[k].name, '*') == NULL)
			add_peer(all, s->domains.v[k].name, true);
	records_each(NULL, add_known, all);
}

/* ---- one ping, at the peer's home, where its answer arrives and its trail is -------------- */

struct ping { struct mk_cluster_question *question; struct mk_jid *to; };

/* In a cluster, the answer may have come by a stream to another node. An authenticated stream will do. */
static void judge_without_answer(const struct told *t, void *result)
{
	char node[MK_CLUSTER_NAME];

	mk_cluster_name(MK_CLUSTER_HERE, node);
	if (*node != '\0' && t->state == STATE_OPEN)
		*(const char **)result = REACHED;
	else if (t->trail[TO_IT] != NULL)
		*(const char **)result = mk_arena_printf(mk_turn_arena(), FAILED "%s", t->trail[TO_IT]);
}

/* While the stream is open, an error is the peer's own, for example about a component that is down. */
static void judge_error(const struct told *t, void *result)
{
	if (t->state == STATE_OPEN)
		*(const char **)result = REACHED;
	else
		judge_without_answer(t, result);
}

/* A server that does not know pings has been reached all the same. */
static bool is_from_peer(const struct mk_stanza *answer)
{
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(answer), "error", NULL);

	return e == NULL || mk_elem_child(e, "service-unavailable", NS_STANZAS) != NULL ||
		mk_elem_child(e, "feature-not-implemented", NS_STANZAS) != NULL;
}

static void on_pong(struct mk_inst *, const struct mk_stanza *answer, void *ping)
{
	const char *result = FAILED;
	struct ping *p = ping;

	if (answer != NULL && is_from_peer(answer))
		result = REACHED;
	else
		records_each(mk_jid_full(p->to), answer != NULL ? judge_error : judge_without_answer,
			&result);
	mk_cluster_answer(&p->question, 0, mk_strz(result));
	mk_jid_unref(&p->to);
	mk_free(p);
}

/* The message is "TIMEOUT_MS FROM". */
static void on_ping(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	char *rest = mk_arena_strndup(mk_turn_arena(), m->bytes.p, m->bytes.n);
	int64_t timeout_ms = strtoll(strsep(&rest, " "), NULL, 10);
	struct mk_jid *from = domain_read(rest);

	if (q != NULL && from != NULL && m->about != NULL) {
		struct mk_stanza *s = mk_stanza_new(MK_IQ, "get", from, m->about);
		struct ping *p = mk_alloc(sizeof *p);

		*p = (struct ping){ q, mk_jid_ref(m->about) };
		remote_is_up(i, p->to);        /* or the pause after a failure would hide a repair */
		mk_elem_add(mk_stanza_root(s), "ping", "urn:xmpp:ping");
		mk_iq_ask(i, &s, timeout_ms, on_pong, p);
	} else if (q != NULL) {
		mk_cluster_answer(&q, -MK_EJID, MK_STR_NONE);
	}
	mk_jid_unref(&from);
}

int s2s_health_start(struct mk_inst *i)
{
	return mk_cluster_handle(i, "ping", 1, on_ping);
}

/* ---- all pings at once, on a worker ------------------------------------------------------ */

struct round {
	struct mk_arena *arena;        /* holds this struct, too                */
	struct mk_probe_call *call;
	unsigned n, pending;
	struct result { struct round *round; const char *text; } v[PEERS_MAX];
};

static void end_one(struct round *r)
{
	struct mk_arena *a = r->arena;
	const char *all = "";

	if (--r->pending != 0)
		return;
	for (unsigned k = 0; k < r->n; k++)
		all = mk_arena_printf(a, "%s%s" SEPARATOR, all, r->v[k].text);
	mk_probe_reply(r->call, all);
	mk_arena_free(&a);
}

static void on_reply(struct mk_inst *, const struct mk_cluster_reply *reply, size_t n, void *result)
{
	struct result *r = result;

	if (reply != NULL && n != 0 && reply->err == 0 && reply->bytes.n != 0)
		r->text = mk_arena_strndup(r->round->arena, reply->bytes.p, reply->bytes.n);
	end_one(r->round);
}

/* order: "TIMEOUT_MS FROM TO...". The pings have to end before the wait for their results does. */
static void ask_homes(struct mk_inst *i, struct mk_probe_call *call, const char *order)
{
	struct mk_arena *a = mk_arena_new();
	struct round *r = mk_arena_alloc(a, sizeof *r);
	char *rest = mk_arena_strdup(a, order);
	long long timeout_ms = strtoll(strsep(&rest, " "), NULL, 10);
	struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = "ping", .node = MK_CLUSTER_HOME,
		.bytes = mk_strz(mk_arena_printf(a, "%lld %s", timeout_ms * 4 / 5, strsep(&rest, " "))) };

	*r = (struct round){ .arena = a, .call = call, .pending = 1 };
	for (; r->n < PEERS_MAX && rest != NULL; r->n++) {
		struct mk_jid *to = domain_read(strsep(&rest, " "));

		r->v[r->n] = (struct result){ r, "" };
		if (to == NULL)
			continue;
		m.about = to;
		r->pending++;
		mk_cluster_ask(i, &m, timeout_ms + 1, on_reply, &r->v[r->n]);
		mk_jid_unref(&to);
	}
	end_one(r);
}

/* ---- the findings ------------------------------------------------------------------------ */

static const char *last_line(struct mk_arena *a, const char *trail)
{
	const char *line = trail;

	if (*trail == '\0')
		return "no answer";
	for (const char *p = trail; p[1] != '\0'; p++)
		if (*p == '\n')
			line = p + 1;
	return mk_arena_printf(a, "the last step was \"%.*s\"", (int)strcspn(line, "\n"), line);
}

static bool has_no_connection(struct mk_arena *a, const struct peer *p)
{
	static const char *const signs[] = { TRYING, "does not answer", "Connection refused", "timed out",
		"unreachable", "No route", "no way there", "not permitted", "Permission denied" };
	const char *line = last_line(a, p->trail);

	for (size_t k = 0; k < sizeof signs / sizeof signs[0]; k++)
		if (strstr(line, signs[k]) != NULL)
			return strstr(p->trail, "TLS: ") == NULL;
	return false;
}

static const char *advice_of(struct mk_arena *a, const struct peer *p, bool reaches_none)
{
	bool by_clock;
	const char *text = advice_for(p->trail, &by_clock);

	if (reaches_none && has_no_connection(a, p))
		text = "Allow outgoing connections to TCP port 5269, in this machine's firewall and at your "
			"provider, unless that server is down.";
	else if (text == NULL)
		text = "The other server has to connect back, so allow incoming connections to port 5269.";
	return mk_arena_printf(a, "%c%.*s; see 'meerkatctl s2s why %s'", tolower((unsigned char)*text),
		(int)strlen(text) - 2, text + 1, p->domain);
}

static void report_failure(struct peers *all, const struct peer *p, bool reaches_none)
{
	struct mk_check *c = all->check;
	struct mk_arena *a = mk_check_arena(c);
	enum mk_check_status status = reaches_none || p->is_named ? MK_CHECK_WARNING : MK_CHECK_SKIPPED;

	if (reaches_none && (all->n > 1 || p->is_named))
		status = MK_CHECK_ERROR;
	mk_check_cause(c, "peer", p->domain);
	if (reaches_none)
		mk_check_cause(c, "plugin", "s2s");
	if (reaches_none && strstr(p->trail, KEY_SENT) != NULL)
		mk_check_cause(c, "incoming", mk_jid_full(all->from));
	if (strstr(p->trail, "refuses this server's certificate") != NULL)
		mk_check_cause(c, "certificate", mk_jid_full(all->from));
	if (strstr(p->trail, "No DNS server tells") != NULL)
		mk_check_cause(c, "resolver", "");
	mk_check_report(c, status, "federation", p->domain, advice_of(a, p, reaches_none),
		"can't be reached%s: %s", reaches_none ? "" : ", though other servers can",
		last_line(a, p->trail));
}

static void try_peers(struct peers *all)
{
	struct mk_check *c = all->check;
	struct mk_arena *a = mk_check_arena(c);
	const char *reply, *order = mk_arena_printf(a, "%lld %s", (long long)mk_check_timeout_ms(c),
		mk_jid_full(all->from));
	bool reaches_none = true;
	char *rest;

	for (unsigned k = 0; k < all->n; k++)
		order = mk_arena_printf(a, "%s %s", order, all->v[k].domain);
	reply = mk_probe_on_worker(c, ask_homes, order);
	rest = reply != NULL ? mk_arena_strdup(a, reply) : NULL;
	for (struct peer *p = all->v; p < all->v + all->n; p++) {
		const char *result = rest != NULL ? strsep(&rest, SEPARATOR) : "";

		if (mk_streq(result, REACHED)) {
			reaches_none = false;
			mk_check_report(c, MK_CHECK_OK, "federation", p->domain, NULL,
				"can be reached from %s", mk_jid_full(all->from));
		} else if (*result == '\0') {
			mk_check_report(c, MK_CHECK_SKIPPED, "federation", p->domain, NULL,
				"is not tested, because the node that connects to it is busy or older");
		} else {
			p->trail = result + strlen(FAILED);
		}
	}
	for (unsigned k = 0; k < all->n; k++)
		if (all->v[k].trail != NULL)
			report_failure(all, &all->v[k], reaches_none);
}

void s2s_health(struct mk_inst *i, struct mk_check *c, struct mk_store *)
{
	struct peers all = { .inst = i, .check = c };
	const char *named = mk_check_peer(c);

	if (!mk_check_may_probe(c))
		return;
	mk_domains_each(choose_sender, &all);
	if (named != NULL)
		add_peer(&all, named, true);
	else
		choose_peers(&all);
	if (all.n != 0)
		try_peers(&all);
	else if (named != NULL)
		mk_check_report(c, MK_CHECK_ERROR, "federation", named,
			"change allow, deny or host_types in the settings of s2s, or see `s2s blocked`",
			"is forbidden by this server's settings");
	else if (all.from != NULL)
		mk_check_report(c, MK_CHECK_SKIPPED, "federation", "outgoing port 5269",
			"run 'meerkatctl check --peer DOMAIN' with the domain of any other server",
			"is not tested, because no other server is known yet");
}
