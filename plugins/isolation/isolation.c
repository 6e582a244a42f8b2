/*
 * isolation - domains of this server that know nothing of each other
 *
 * What a user sends is checked at his home, so that rooms and services of other domains are out of reach,
 * too. What comes for a user is checked at his, for what services send. Other servers are no concern.
 */
#include <meerkat/plugin.h>
#include <meerkat/svc/send-guard.h>

static const struct mk_metric m_stopped = { sizeof m_stopped, MK_COUNTER, "stopped_total",
	"Stanzas from one domain of this server to another." };
static const struct mk_metric *const metrics[] = { &m_stopped, NULL };
enum { STOPPED };

/* The local domain of j; for a service, its parent domain. Empty if j is on another server. */
static struct mk_str domain_of(const struct mk_jid *j)
{
	return mk_domain_type(j) != NULL ? mk_jid_domain(j) : mk_claim_domain(j);
}

static bool separates(struct mk_inst *, const struct mk_jid *a, const struct mk_jid *b)
{
	const struct mk_str from = domain_of(a), to = domain_of(b);

	return from.n != 0 && to.n != 0 && !mk_str_eq(from, to);
}

static enum mk_verdict on_stanza(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (ev->from == NULL || !separates(i, ev->from, ev->to))
		return MK_NEXT;
	mk_metric_add(i, STOPPED, 1);
	return mk_ev_refuse(ev, MK_ERR_SERVICE_UNAVAILABLE, "This server keeps its domains apart");
}

static uint16_t refusal(struct mk_inst *i, const struct mk_stanza *iq)
{
	if (!separates(i, mk_stanza_from(iq), mk_stanza_to(iq)))
		return 0;
	mk_metric_add(i, STOPPED, 1);
	return MK_ERR_SERVICE_UNAVAILABLE;
}

static int start(struct mk_inst *i)
{
	static const struct mk_send_guard_svc guard = { sizeof guard, separates, refusal };
	int r = mk_on_stanza_in(i, MK_PRIO_GUARD, MK_M_ALL, on_stanza);

	if (r == 0)
		r = mk_service_offer(i, MK_SEND_GUARD, 1, &guard);
	/* Errors and answers follow from what has passed, or are our own refusal. */
	return r < 0 ? r : mk_on_stanza_deliver(i, MK_PRIO_GUARD - 5,
		MK_M_ALL & ~(uint32_t)(MK_M_ANSWER | MK_M_ERROR), on_stanza);
}

MK_PLUGIN(isolation, "isolation", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Keeps the domains of this server apart.",
	.metrics = metrics, .start = start)
