/*
 * blocking - block lists, privacy lists and abuse reports (XEP-0191 1.3, XEP-0016 1.7, XEP-0377 0.4.1)
 *
 * The block list is a view of the default privacy list, as XEP-0191 5 tells. This file has its
 * requests.
 */
#include "blocking.h"
#include "../lib/elements/elements.h"
#include "workarounds.h"

#include <meerkat/quota.h>
#include <meerkat/retention.h>
#include <meerkat/reads.h>

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct blocking_conf, privacy_lists, bool, MK_CONF_BOOL, 0, "yes", NULL,
		"Serve privacy lists (XEP-0016), too."),
	MK_CONF_I(struct blocking_conf, max_items, "1000", "1..10000",
		"Largest number of items in all lists of a user."),
	MK_CONF_I(struct blocking_conf, max_reports, "1000", "0..",
		"Reports of abuse that are kept of one user. 0: no limit."),
	MK_CONF_KEEP(struct blocking_conf, keep_reports, MK_CONF_DURATION, 0, "90d", "1h..",
		"How long reports of abuse are kept."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct blocking_conf, items);

static const struct mk_metric m_in = { sizeof m_in, MK_COUNTER, "stopped_in_total",
	"Stanzas that did not reach a user because of his lists." };
static const struct mk_metric m_out = { sizeof m_out, MK_COUNTER, "stopped_out_total",
	"Stanzas of users to addresses that they block." };
static const struct mk_metric m_loads = { sizeof m_loads, MK_COUNTER, "loads_total",
	"Lists that were read from storage." };
static const struct mk_metric m_changes = { sizeof m_changes, MK_COUNTER, "changes_total",
	"Changes of users' lists." };
static const struct mk_metric m_reports = { sizeof m_reports, MK_COUNTER, "reports_total",
	"Reports of abuse." };
static const struct mk_metric *const metrics[] = { &m_in, &m_out, &m_loads, &m_changes, &m_reports,
	NULL };
static const struct mk_table *const tables[] = { &blocking_table, &report_table, NULL };

/* ---- reading (XEP-0191 3.2) ------------------------------------------------------------------ */

static void add_blocked(const char *jid, void *arg)
{
	mk_elem_set(mk_elem_add(arg, "item", NULL), "jid", jid);
}

struct get { struct mk_elem *answer; uint64_t mark, version; };

static int get_work(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct get *g = *mk_iq_data(r);
	struct mk_elem *d;

	g->mark = memory_mark(i, mk_iq_to(r));
	if (document_read(st, mk_iq_to(r), &d, &g->version) != MK_STORE_OK)
		return -MK_EIO;
	g->answer = mk_elem_new(mk_iq_arena(r), "blocklist", NS_BLOCKING);
	document_each_blocked(d, add_blocked, g->answer);
	return 0;
}

/* Clients ask before their first presence, which then need not find out again that there are no lists. */
static void get_done(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	const struct get *g = *mk_iq_data(r);
	struct mk_entity *e = mk_entity_find(mk_iq_to(r));
	struct lists *none = NULL;

	if (err < 0)
		return;
	if (g->version == MK_NEW && e != NULL && !memory_has_last(e))
		memory_put(i, e, mk_iq_to(r), &none, g->mark);
	mk_iq_result(r, g->answer);
}

static enum mk_verdict on_get(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct lists *l;

	if (memory_find(i, mk_entity_find(mk_iq_to(r)), mk_iq_to(r), &l)) {
		struct mk_elem *answer = mk_elem_new(mk_iq_arena(r), "blocklist", NS_BLOCKING);

		lists_each_blocked(l, add_blocked, answer);
		mk_iq_result(r, answer);
		return MK_DONE;
	}
	*mk_iq_data(r) = mk_arena_alloc(mk_iq_arena(r), sizeof(struct get));
	return mk_iq_job_then(r, get_work, get_done);
}

/* ---- blocking and unblocking (3.3 to 3.5) ------------------------------------------------------- */

/* What is pushed: the items as they were asked for. */
static struct mk_elem *push_of(const struct change *c)
{
	struct mk_elem *push = mk_elem_new(c->arena, mk_elem_name(c->request), NS_BLOCKING);

	for (uint32_t k = 0; k < c->jids_n; k++)
		add_blocked(c->jid[k], push);
	return push;
}

static const char *default_name(const struct change *c, const struct mk_elem *d)
{
	return document_default(d) != NULL ? mk_arena_strdup(c->arena, document_default(d)) : NULL;
}

static uint16_t edit_block(struct change *c, struct mk_elem *d)
{
	document_block(c->arena, d, c->jid, c->jids_n);
	c->block = push_of(c);
	c->list = default_name(c, d);
	return 0;
}

static uint16_t edit_unblock(struct change *c, struct mk_elem *d)
{
	c->list = default_name(c, d);
	document_unblock(d, c->jid, c->jids_n);
	c->unblock = push_of(c);
	return 0;
}

/* 0, or what is wrong with the items. */
static uint16_t read_items(struct change *c)
{
	const struct mk_elem *item;
	struct mk_jid *jid;
	const char **v;
	uint32_t n = count_children(c->request);

	c->jid = v = mk_arena_alloc(c->arena, (n + 1) * sizeof *v);
	for (item = mk_elem_first(c->request); item != NULL; item = mk_elem_next(item)) {
		/* Extensions are skipped only beside an item, because an empty <unblock/> means everybody. */
		if (!mk_streq(mk_elem_name(item), "item") && !mk_streq(mk_elem_xmlns(item), NS_BLOCKING) &&
		    mk_elem_child(c->request, "item", NS_BLOCKING) != NULL)
			continue;
		if (!mk_elem_is(item, "item", NS_BLOCKING) || mk_elem_attr(item, "jid") == NULL)
			return MK_ERR_BAD_REQUEST;
		if (mk_jid_parsez(mk_elem_attr(item, "jid"), &jid) < 0)
			return MK_ERR_JID_MALFORMED;
		v[c->jids_n++] = mk_arena_strdup(c->arena, mk_jid_full(jid));
		mk_jid_unref(&jid);
	}
	return 0;
}

static enum mk_verdict on_set(struct mk_inst *i, struct mk_iq_req *r)
{
	bool is_block = mk_elem_is(mk_iq_payload(r), "block", NULL);
	struct change *c;
	uint16_t error;

	(void)i;
	if (is_block && mk_elem_first(mk_iq_payload(r)) == NULL)
		return MK_FAIL;
	c = change_new(r);
	error = read_items(c);
	c->edit = is_block ? edit_block : edit_unblock;
	if (error == 0)
		return change_run(i, r, c);
	change_free(&c);
	mk_iq_error(r, error, NULL);
	return MK_DONE;
}

/* ---- the plugin ----------------------------------------------------------------------------------- */

static int load(struct mk_module *m)
{
	int r = memory_load(m);

	return r < 0 ? r : guard_load(m);
}

static int count_items(struct mk_inst *, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	struct mk_elem *lists;
	uint64_t version;

	if (document_read(st, account, &lists, &version) != MK_STORE_OK)
		return -MK_EIO;
	out->count = document_count(lists);
	return 0;
}

/* change.c enforces it, in the transaction that changes the lists. */
const struct mk_quota blocking_quota = { .size = sizeof blocking_quota, .name = "items",
	.what = "items of block and privacy lists", .count_setting = "max_items", .measure = count_items };

static int start(struct mk_inst *i)
{
	static const struct mk_iq requests[] = {
		{ .size = sizeof requests[0], .flags = MK_IQ_GET | MK_IQ_ACCOUNT, .xmlns = NS_BLOCKING,
		  .name = "blocklist", .fn = on_get },
		{ .size = sizeof requests[0], .flags = MK_IQ_SET | MK_IQ_ACCOUNT, .xmlns = NS_BLOCKING,
		  .name = "block", .fn = on_set },
		{ .size = sizeof requests[0], .flags = MK_IQ_SET | MK_IQ_ACCOUNT, .xmlns = NS_BLOCKING,
		  .name = "unblock", .fn = on_set } };
	const struct blocking_conf *c = mk_inst_conf(i);
	int r;

	r = owners_start(i);
	if (r >= 0)
		r = memory_start(i);
	if (r >= 0)
		r = reconcile_start(i);
	if (r >= 0)
		r = mk_read_at_login(&blocking_table);
	if (r >= 0)
		r = guard_start(i);
	if (r >= 0)
		r = mk_quota_add(i, &blocking_quota);
	if (r >= 0)
		r = report_start(i);
	if (r >= 0)
		r = portable_start(i);
	if (r >= 0 && c->privacy_lists)
		r = privacy_start(i);
	for (size_t k = 0; r >= 0 && k < sizeof requests / sizeof requests[0]; k++)
		r = mk_iq_handle(i, &requests[k]);
	if (r >= 0)
		r = mk_disco_feature(i, MK_DISCO_HOST, NS_BLOCKING);
	if (r < 0)
		owners_stop(i);
	return r;
}

static const char *const needs[] = { "?svc:roster/1", "?svc:presence/1", NULL };
static const char *const gives[] = { "svc:blocking/1", NULL };

MK_PLUGIN(blocking, "blocking", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause",
	.summary = "Stops what users don't want to get (XEP-0191, XEP-0016).", .needs = needs,
	.gives = gives, .conf = &schema, .tables = tables, .metrics = metrics,
	.workarounds = workarounds,
	.commands = report_commands, .load = load, .start = start, .stop = owners_stop)
