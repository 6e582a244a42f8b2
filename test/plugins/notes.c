/* For test_quota.py: stores notes of accounts within a quota, as an outside plugin would. */
#include <meerkat/plugin.h>
#include <meerkat/quota.h>

struct settings { int64_t max_notes, max_bytes; const char *count_setting; };
static const struct mk_conf_item items[] = {
	MK_CONF_I(struct settings, max_notes, "0", "0..", "Notes of one account. 0: no limit."),
	MK_CONF_BYTES(struct settings, max_bytes, "0", "0..", "Their size. 0: no limit."),
	MK_CONF_STR(struct settings, count_setting, "max_notes", "Others make the declaration invalid."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },
	{ "text", MK_TEXT, 0 },
	{ 0 }
};
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = "test_note",
	.columns = columns, .flags = MK_TABLE_OWNED };
static const struct mk_table *const tables[] = { &table, NULL };

static const struct mk_quota quota = { .size = sizeof quota, .name = "notes", .what = "notes",
	.count_setting = "max_notes", .bytes_setting = "max_bytes", .table = &table };

static int write_note(struct mk_store *st, void *row)
{
	return mk_put(st, &table, row, MK_NEW) == MK_STORE_OK ? 0 : -MK_EIO;
}

static void undo_note(struct mk_store *st, void *row) { mk_delete(st, &table, row); }

/* To the host, so at the sender's home: requests of several senders run at the same time. */
static int on_note(struct mk_inst *i, struct mk_iq_req *req, struct mk_store *st)
{
	struct mk_str text = mk_elem_text(mk_iq_payload(req));
	struct mk_jid *user;
	int r = mk_jid_parsez(mk_elem_attr(mk_iq_payload(req), "for"), &user);

	if (r < 0)
		return r;
	struct mk_value row[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)), mk_int(mk_uid()),
		mk_text(text) };
	const struct mk_quota_write write = { .size = sizeof write, .count = 1, .bytes = (int64_t)text.n,
		.write = write_note, .undo = undo_note, .arg = row };

	r = mk_quota_store(i, st, &quota, user, &write);
	mk_jid_unref(&user);
	if (r == -MK_ELIMIT)
		mk_quota_refuse_iq(i, &quota, req);
	else if (r == 0)
		mk_iq_result(req, NULL);
	return r == -MK_ELIMIT ? 0 : r;
}

static int start(struct mk_inst *i)
{
	static const struct mk_iq iq = { .size = sizeof iq, .flags = MK_IQ_SET | MK_IQ_HOST,
		.xmlns = "urn:example:notes", .name = "note", .stored_fn = on_note };
	const struct settings *c = mk_inst_conf(i);
	struct mk_quota invalid = quota;
	int r = mk_iq_handle(i, &iq);

	invalid.count_setting = c->count_setting;
	return r < 0 ? r : mk_quota_add(i, mk_streq(c->count_setting, "max_notes") ? &quota : &invalid);
}

MK_PLUGIN(notes, "notes", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Notes within a quota, for tests.", .conf = &schema, .tables = tables, .start = start)
