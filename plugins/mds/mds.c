/*
 * mds - tells a user's other clients what one has displayed (XEP-0490 4), from the message that it
 * sends to the author
 *
 * At the home of the user. Nothing is kept.
 */
#include <meerkat/plugin.h>
#include <meerkat/svc/pubsub.h>
#include <meerkat/workaround.h>

#define NS "urn:xmpp:mds:displayed:0"

enum { PUBLISHED, FAILED };
static const struct mk_metric m_published = { sizeof m_published, MK_COUNTER, "published_total",
	"Positions in chats that were taken from messages and published." };
static const struct mk_metric m_failed = { sizeof m_failed, MK_COUNTER, "failed_total",
	"Positions that could not be published." };
static const struct mk_metric *const metrics[] = { &m_published, &m_failed, NULL };

/* XEP-0490 3.2. Of a new node; one that is there keeps its own. */
static const struct mk_pubsub_option options[] = { { "access_model", "whitelist" },
	{ "persist_items", "true" }, { "max_items", "max" }, { "send_last_published_item", "never" } };

static void publish(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *)
{
	struct mk_pubsub_item item = { .size = sizeof item, .id = mk_jid_full(mk_stanza_to(ev->stanza)),
		.payload = mk_elem_child(mk_stanza_elem(ev->stanza), "displayed", NS),
		.publisher = mk_jid_full(ev->from) };
	struct mk_jid *user = mk_jid_to_bare(ev->from);
	struct mk_inst *pi;
	const struct mk_pubsub_svc *svc = mk_service_get(i, "pubsub", 1, &pi);
	int err = svc != NULL ? svc->publish(pi, st, user, NS, &item, options,
		sizeof options / sizeof *options, NULL) : -MK_ECLOSED;

	mk_metric_add(i, err < 0 ? FAILED : PUBLISHED, 1);
	mk_jid_unref(&user);
}

/* Strips <displayed/>, which nobody else may see. */
static enum mk_verdict strip(struct mk_inst *, struct mk_ev_stanza *ev, void *)
{
	mk_ev_strip(ev, "displayed", NS, NULL);
	return MK_NEXT;
}

static enum mk_verdict on_in(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (mk_elem_child(mk_stanza_elem(ev->stanza), "displayed", NS) == NULL)
		return MK_NEXT;
	if (mk_stanza_to(ev->stanza) == NULL || mk_stanza_type(ev->stanza) == MK_TYPE_ERROR)
		return strip(i, ev, NULL);
	return mk_ev_job_then(ev, publish, strip, NULL);
}

static struct mk_workaround wa_gajim = MK_WORKAROUND("mds.gajim", MK_FOR_APPS,
	"A client whose resource begins with `gajim.` is not offered `server-assist`, with which Gajim 2.1 "
	"can't mark a chat as read. It then publishes its position itself.");
static struct mk_workaround *const workarounds[] = { &wa_gajim, NULL };

static bool is_gajim(const struct mk_jid *client)
{
	const struct mk_str resource = mk_jid_resource(client), prefix = MK_STR("gajim.");

	return resource.n >= prefix.n && memcmp(resource.p, prefix.p, prefix.n) == 0;
}

static void offer(struct mk_inst *i, const struct mk_jid *, const char *node, const struct mk_jid *asker,
	struct mk_elem *query)
{
	if (node == NULL && !(asker != NULL && is_gajim(asker) && mk_workaround(i, &wa_gajim)))
		mk_elem_set(mk_elem_add(query, "feature", NULL), "var", "urn:xmpp:mds:server-assist:0");
}

static int start(struct mk_inst *i)
{
	int r = mk_on_stanza_in(i, MK_PRIO_REWRITE + 10, MK_M_MESSAGE, on_in);

	return r < 0 ? r : mk_disco_extend(i, MK_DISCO_ACCOUNT, false, offer);
}

static const char *const needs[] = { "svc:pubsub/1", NULL };

MK_PLUGIN(mds, "mds", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Takes from messages what clients have shown, and tells the user's others (XEP-0490).",
	.needs = needs, .metrics = metrics, .workarounds = workarounds, .start = start)
