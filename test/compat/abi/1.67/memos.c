/*
 * memos.c - a plugin of interface 1.67: accounts store memos, within a quota
 *
 * It uses what came after 1.59: a table's needs and addresses, a quota, a cache, work without a thread,
 * the hooks for new accounts and accepted messages, the removal service, a command's declared result,
 * a requirement and a health check.
 */
#include <meerkat/plugin.h>
#include <meerkat/async.h>
#include <meerkat/cache.h>
#include <meerkat/check.h>
#include <meerkat/quota.h>
#include <meerkat/removal.h>

#define NS "urn:test:memos"

struct conf { int64_t max_memos; };
static const struct mk_conf_item items[] = {
	MK_CONF_I(struct conf, max_memos, "2", "0..", "Memos of one account."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

/* ---- memos ---- */

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },
	{ "text", MK_TEXT, 0 },
	{ 0 }
};
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = "old_memo",
	.columns = columns, .flags = MK_TABLE_OWNED, .needs = MK_NEEDS(0),
	.addresses = MK_ADDRESSES({ "text", MK_ADDRESS_KEPT, "a memo of somebody else" }) };
static const struct mk_table *const tables[] = { &table, NULL };

static const struct mk_quota quota = { .size = sizeof quota, .name = "memos", .what = "memos",
	.count_setting = "max_memos", .table = &table, .error = MK_ERR_POLICY_VIOLATION };

static int put(struct mk_store *st, void *row)
{
	return mk_put(st, &table, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EIO;
}

static int add(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_str text)
{
	struct mk_value row[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)), mk_int(mk_uid()),
		mk_text(text) };
	const struct mk_quota_write write = { .size = sizeof write, .count = 1, .write = put, .arg = row };

	return mk_quota_store(i, st, &quota, user, &write);
}

static int on_memo(struct mk_inst *i, struct mk_iq_req *req, struct mk_store *st)
{
	int r = add(i, st, mk_iq_to(req), mk_elem_text(mk_iq_payload(req)));

	if (r == -MK_ELIMIT)
		mk_quota_refuse_iq(i, &quota, req);
	else if (r == 0)
		mk_iq_result(req, NULL);
	return r == -MK_ELIMIT ? 0 : r;
}

static void on_created(struct mk_inst *i, const struct mk_ev_account *ev, struct mk_store *st)
{
	if (add(i, st, ev->jid, MK_STR("the first memo")) < 0)
		mk_log(i, MK_WARN, "the first memo was not stored", NULL);
}

/* ---- <last/>: the text of the last message that the account got ---- */

static void on_accepted(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct mk_str body = mk_elem_child_text(mk_stanza_elem(ev->stanza), "body", NULL);
	struct mk_str key = mk_jid_bare(ev->to);
	char *text;

	if (body.n == 0)
		return;
	text = mk_strndup(body.p, body.n);
	if (!mk_cache_put(i, "last", key, text, body.n, mk_cache_ticket(i, "last", key)))
		mk_free(text);
}

static void begin_last(struct mk_inst *i, struct mk_async *a, void *data)
{
	(void)i, (void)data;
	mk_async_end(&a);
}

static void answer_last(struct mk_inst *i, struct mk_iq_req *req, void *data)
{
	struct mk_elem *e = mk_elem_new(mk_iq_arena(req), "last", NS);
	void *text;

	(void)data;
	if (mk_cache_get(i, "last", mk_jid_bare(mk_iq_to(req)), &text))
		mk_elem_set(e, "text", text);
	mk_iq_result(req, e);
}

static enum mk_verdict on_last(struct mk_inst *i, struct mk_iq_req *req)
{
	(void)i;
	return mk_iq_async(req, begin_last, answer_last, NULL);
}

static int on_removed(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	(void)st;
	mk_cache_forget(i, "last", mk_jid_bare(user));
	return 0;
}

/* ---- for the operator ---- */

static int limit(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	(void)st;
	mk_cmd_int(c, "memos", mk_quota_limit(i, &quota).count);
	return 0;
}
static const struct mk_command limit_command = { .size = sizeof limit_command, .name = "old-memos limit",
	.doc = "Shows the limit.", .run = limit, .result = "memos:int" };
static const struct mk_command *const commands[] = { &limit_command, NULL };

static void requirements(struct mk_requirements *r, const void *conf)
{
	(void)conf;
	mk_require_plugin(r, "otel", "memos are not traced");
}

static void health(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	(void)st;
	mk_check_report(c, MK_CHECK_WARNING, "memos", mk_inst_type(i), "raise max_memos", "only %d memos fit",
		(int)mk_quota_limit(i, &quota).count);
}
static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements,
	.health = health };

static int start(struct mk_inst *i)
{
	static const struct mk_iq memo = { .size = sizeof memo, .flags = MK_IQ_SET | MK_IQ_ACCOUNT,
		.xmlns = NS, .name = "memo", .stored_fn = on_memo };
	static const struct mk_iq last = { .size = sizeof last, .flags = MK_IQ_GET | MK_IQ_ACCOUNT,
		.xmlns = NS, .name = "last", .fn = on_last };
	static const struct mk_cache_spec cache = { .size = sizeof cache, .flags = MK_CACHE_AT_HOME,
		.name = "last", .max_bytes = 1 << 20, .free = mk_free };
	static const struct mk_removal_svc removal = { .size = sizeof removal, .removed = on_removed };
	int r;

	if ((r = mk_iq_handle(i, &memo)) < 0 || (r = mk_iq_handle(i, &last)) < 0 ||
	    (r = mk_quota_add(i, &quota)) < 0 || (r = mk_cache_add(i, &cache)) < 0 ||
	    (r = mk_on_account_created_stored(i, MK_PRIO_COPY, on_created)) < 0 ||
	    (r = mk_on_message_accepted(i, MK_PRIO_COPY, on_accepted)) < 0)
		return r;
	return mk_service_offer(i, MK_REMOVAL, 1, &removal);
}

MK_PLUGIN(memos, "old-memos", .flags = MK_PLUGIN_PER_TYPE, .version = "1", .license = "BSD-2-Clause",
	.summary = "Made for tests.", .conf = &schema, .tables = tables, .commands = commands,
	.checks = &checks, .start = start)
