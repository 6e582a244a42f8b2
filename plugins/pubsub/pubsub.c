/*
 * pubsub - nodes that people publish to and subscribe to (XEP-0060), at a service of each domain and at
 * each account (XEP-0163): the plugin
 */
#include "pubsub.h"

#include <meerkat/removal.h>
#include <meerkat/row_filter.h>
#include <meerkat/retention.h>

#include "pep.h"
#include "tie.h"

static const struct mk_conf_item items[] = {
	{ "host", MK_CONF_STRING, 0, offsetof(struct pubsub_conf, host), "pubsub.@HOST@", MK_SYNTAX_DOMAIN,
		"Address of the service; @HOST@ is the domain.", NULL },
	MK_CONF_STR(struct pubsub_conf, name, "Publish-Subscribe", "Name of the service."),
	MK_CONF_E(struct pubsub_conf, create, "users", "anybody|users|admins",
		"Who may create nodes at the service: also users of other servers, those of this one, or "
		"admins only."),
	MK_CONF_B(struct pubsub_conf, hometree, "no",
		"Node names at the service are paths. A user can create only /home/DOMAIN/USER and nodes "
		"below it, parents first. Deleting a node deletes those below it."),
	MK_CONF_FIELD(struct pubsub_conf, pep, int, MK_CONF_ENUM, 0, "yes", "yes|no|mod_pubsub_old",
		"Whether clients can use nodes at accounts, which OMEMO, avatars and bookmarks need. "
		"mod_pubsub_old: yes, with the answers of MongooseIM's older module."),
	MK_CONF_FIELD(struct pubsub_conf, push_nodes, int, MK_CONF_ENUM, 0, "no", "no|yes|default",
		"Whether the service has nodes of the type push, whose items app-push sends to a device. "
		"default: a node that is created without a type is one, too."),
	MK_CONF_LST(struct pubsub_conf, admins, NULL, MK_SYNTAX_ADDRESS,
		"Bare JIDs of users who are owners of every node of the service."),
	MK_CONF_LST(struct pubsub_conf, node_defaults, NULL, NULL,
		"Configuration of new nodes of the service, each as OPTION=VALUE: access_model=whitelist, "
		"max_items=100."),
	MK_CONF_LST(struct pubsub_conf, account_defaults, NULL, NULL,
		"The same for new nodes of accounts."),
	MK_CONF_I(struct pubsub_conf, max_nodes, "1000", "1..1000000",
		"Nodes that an account may have, and that a user may create at the service."),
	MK_CONF_KEEP(struct pubsub_conf, max_items, MK_CONF_INT, 0, "1000000", "0..",
		"Items that a node keeps, whatever its configuration says."),
	MK_CONF_BYTES(struct pubsub_conf, max_payload, "200KB", "1KB..16MB", "Largest item."),
	MK_CONF_BYTES(struct pubsub_conf, quota, "100MB", "0..",
		"Bytes that the items of an account may have; 0: any number."),
	MK_CONF_BYTES(struct pubsub_conf, service_quota, "100MB", "0..",
		"Bytes that the items in all nodes of one creator may have at the service; 0: any number. "
		"It does not apply to admins."),
	MK_CONF_I(struct pubsub_conf, max_subscriptions, "1000", "1..10000",
		"Subscriptions that a user may have at the service, or at one account."),
	MK_CONF_I(struct pubsub_conf, max_affiliations, "20000", "1..1000000",
		"Affiliations that the owners of a node may give it."),
	MK_CONF_I(struct pubsub_conf, max_subscribers, "0", "0..1000000",
		"A node with so many subscriptions refuses requests for more. 0: no limit."),
	MK_CONF_I(struct pubsub_conf, cached, "10000", "1..10000000",
		"Accounts whose last items each thread keeps in memory."),
	MK_CONF_FIELD(struct pubsub_conf, presence_check, int64_t, MK_CONF_DURATION, 0, "1m", "100ms..1d",
		"Temporary subscriptions and items that a crash has left behind go after so long."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct pubsub_conf, items);

#define METRIC(id, name, help) static const struct mk_metric id = \
	{ sizeof(struct mk_metric), MK_COUNTER, name, help }
METRIC(m_published, "published_total", "Items published.");
METRIC(m_notified, "notifications_total", "Events sent to subscribers and contacts.");
METRIC(m_refused, "refused_total", "Requests that were answered with an error.");
METRIC(m_looked_up, "looked_up_total", "Accounts whose last items were read from storage.");
METRIC(m_failed, "failed_total", "Reads and changes that storage failed.");
static const struct mk_metric *const metrics[] = { &m_published, &m_notified, &m_refused, &m_looked_up,
	&m_failed, NULL };

/* ---- the service ----------------------------------------------------------------------------- */

/* Requests about one node run one after the other. So does the presence of one user. */
static struct mk_str node_asked(struct mk_inst *, const struct mk_stanza *s)
{
	const struct mk_elem *e = mk_elem_first(mk_stanza_elem(s));

	if (mk_stanza_kind(s) == MK_PRESENCE && mk_stanza_from(s) != NULL)
		return mk_jid_bare(mk_stanza_from(s));
	if (e != NULL && mk_elem_is(e, "presence", NS_OWN))
		return mk_strz(mk_elem_attr(e, "node"));
	if (mk_stanza_kind(s) != MK_IQ || e == NULL ||
	    (!mk_elem_is(e, "pubsub", NS_PUBSUB) && !mk_elem_is(e, "pubsub", NS_OWNER)))
		return MK_STR_NONE;
	e = mk_elem_first(e);
	return e != NULL ? mk_strz(mk_elem_attr(e, "node")) : MK_STR_NONE;
}

static enum mk_verdict on_stanza(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (mk_jid_local(ev->to).n != 0 || ev->from == NULL)
		return MK_NEXT;
	if (mk_stanza_kind(ev->stanza) == MK_PRESENCE)
		return tie_presence(ev);
	if (mk_stanza_kind(ev->stanza) != MK_MESSAGE)
		return MK_NEXT;
	return mk_jid_eq(ev->from, ev->to) ? tie_message(ev) : approval_message(i, ev);
}

/* ---- accounts that are gone ------------------------------------------------------------------ */

static int disown_node(struct call *c, const struct node *n, void *)
{
	struct node orphan = *n;
	struct affiliate *a;
	uint32_t count = 0;
	bool has_owner = false;
	int err = affils_read(c, n->name, NULL, &a, &count);

	for (uint32_t m = 0; err == 0 && m < count; m++)
		has_owner |= a[m].affil == AFFIL_OWNER && strcmp(a[m].jid, n->creator) != 0;
	orphan.creator = NULL;
	return err != 0 ? err : has_owner ? node_put(c, &orphan, NULL) : node_drop(c, &orphan);
}

static int disown(struct call *c, const char *creator)
{
	int err = nodes_each(c, creator, NULL, NULL, disown_node, NULL);

	return err == 0 ? service_used_forget(c, creator) : err;
}

static int disown_at(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_str domain)
{
	const struct pubsub_conf *conf = mk_inst_conf(i);
	struct mk_jid *service = NULL;
	struct call c;
	int err = 0;

	if (mk_claim_address(conf->host, domain, &service) == 0 && call_begin(&c, i, st, service, NULL))
		err = disown(&c, mk_jid_full(user));
	mk_jid_unref(&service);
	return err;
}

/* Its own nodes and items, and what it was at others, go with the tables' rows of the user. */
static int on_removal(struct mk_inst *i, struct mk_store *st, const struct mk_removal *r)
{
	struct call c;
	int err = mk_streq(mk_domain_type(r->user), mk_inst_type(i)) && call_begin(&c, i, st, r->user, NULL)
		? people_erase(&c) : 0;

	if (err >= 0)
		err = mk_removal_each_domain_naming(i, st, &node_table, node_creator_column, r->user,
			disown_at, nodes_orphan);
	return err < 0 || r->reason != MK_REMOVAL_DATA ? err : affils_erase_user(i, st, r->user);
}
static const struct mk_removal_handler removal = { .size = sizeof removal,
	.reasons = MK_REMOVAL_ACCOUNT | MK_REMOVAL_DATA, .erase = on_removal };

/* ---- life ------------------------------------------------------------------------------------ */

static const char *const needs[] = { "svc:roster/1", "?svc:caps/1", "?svc:disco/1", "?svc:presence/1",
	NULL };
static const char *const gives[] = { "svc:pubsub/1", "svc:caps-watch/1", NULL };

static int check_defaults(const struct mk_conf_view *v, struct mk_diag *d, const char *key,
	const struct mk_conf_list *l, bool is_account)
{
	struct mk_arena *a = mk_arena_new();
	const char *bad = NULL;
	struct config config;

	config_default(a, l, is_account, &config, &bad);
	if (bad != NULL)
		mk_conf_refuse(v, d, key, "'%s' is no option of a node with a value that it can have", bad);
	mk_arena_free(&a);
	return bad != NULL ? -MK_EINVAL : 0;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct pubsub_conf *c = mk_conf_view_values(v);
	int err = 0;

	if (!mk_claim_host_ok(c->host)) {
		mk_conf_refuse(v, d, "host", "'%s' must have the form NAME.@HOST@", c->host);
		err = -MK_EINVAL;
	}
	for (uint32_t k = 0; k < c->admins.n; k++) {
		struct mk_jid *j = NULL;
		bool ok = mk_jid_parsez(c->admins.v[k], &j) == 0 && mk_jid_is_bare(j);
		mk_jid_unref(&j);
		if (!ok) {
			mk_conf_refuse(v, d, "admins", "'%s' is not a bare address", c->admins.v[k]);
			err = -MK_EINVAL;
		}
	}
	if (check_defaults(v, d, "node_defaults", &c->node_defaults, false) < 0 ||
	    check_defaults(v, d, "account_defaults", &c->account_defaults, true) < 0)
		err = -MK_EINVAL;
	return err;
}

static int start(struct mk_inst *i)
{
	const struct pubsub_conf *c = mk_inst_conf(i);
	const struct mk_claim claim = { .size = sizeof claim, .host = c->host, .stanza = on_stanza,
		.entity = node_asked, .name = c->name };
	int err = mk_claim_add(i, &claim);

	if (err == 0)
		err = mk_quota_add(i, &nodes_quota);
	if (err == 0)
		err = mk_quota_add(i, &service_nodes_quota);
	if (err == 0)
		err = mk_quota_add(i, &items_quota);
	if (err == 0)
		err = mk_quota_add(i, &service_items_quota);
	if (err == 0)
		err = table_start();
	if (err == 0)
		err = export_start(i);
	if (err == 0)
		err = requests_start(i);
	if (err == 0)
		err = disco_start(i);
	if (err == 0)
		err = pep_start(i);
	if (err == 0)
		err = tie_start(i);
	if (err == 0)
		err = service_start(i);
	if (err == 0)
		err = pending_start(i);
	if (err == 0)
		err = portable_start(i);
	return err == 0 ? mk_removal_handle(i, &removal) : err;
}

MK_PLUGIN(pubsub, "pubsub", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Publish-subscribe, at a service and at each account (XEP-0060, XEP-0163).",
	.needs = needs, .gives = gives, .conf = &schema, .tables = pubsub_tables, .metrics = metrics,
	.workarounds = workarounds, .checks = &pubsub_checks,
	.commands = pubsub_commands, .check = check, .load = pep_load, .start = start,
	.worker_stop = pep_worker_stop)
