/*
 * notes - users keep short notes, and an administrator can let others read them.
 *
 * The manual's plugin tutorial has this code, and explains it. Functions with a struct mk_store run in a
 * job, start() runs on the main thread, and the handlers run on the account's worker.
 */
#include <meerkat/plugin.h>
#include <meerkat/cache.h>
#include <meerkat/quota.h>

#define NS "urn:example:notes"
#define CACHE "notes"
#define NOTES_MAX 100
#define TEXT_MAX 1000

struct notes_conf {
	int64_t max_notes;
};

static const struct mk_conf_item items[] = {
	MK_CONF_I(struct notes_conf, max_notes, "20", "1..100", "How many notes an account may keep."),
	{ 0 },
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct notes_conf, items);

enum { NOTE_DOMAIN, NOTE_USER, NOTE_ID, NOTE_TEXT };

static const struct mk_column note_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },
	{ "text", MK_TEXT, 0 },
	{ 0 },
};
static const struct mk_table note_table = {
	.size = sizeof note_table,
	.version = 1,
	.name = "notes_note",
	.columns = note_columns,
	.flags = MK_TABLE_OWNED,
	.addresses = MK_ADDRESSES({ "text", MK_ADDRESS_KEPT, "a note belongs to its author" }),
	.needs = MK_NEEDS(0),
};

static const struct mk_column reader_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "reader", MK_TEXT, MK_COL_SORT },
	{ 0 },
};
static const struct mk_table reader_table = {
	.size = sizeof reader_table,
	.version = 1,
	.name = "notes_reader",
	.columns = reader_columns,
	.flags = MK_TABLE_OWNED,
	.addresses = MK_ADDRESSES({ "reader", MK_ADDRESS_ERASED, NULL }),
	.needs = MK_NEEDS(0),
};

static const struct mk_quota quota = {
	.size = sizeof quota,
	.name = "notes",
	.what = "notes",
	.count_setting = "max_notes",
	.table = &note_table,
};

static int add_note(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	const struct mk_jid *owner = mk_iq_to(r);
	const struct mk_value row[] = {
		mk_text(mk_jid_domain(owner)),
		mk_text(mk_jid_local(owner)),
		mk_int(mk_uid()),
		mk_text(mk_elem_text(mk_iq_payload(r))),
	};
	int err = mk_quota_check(i, st, &quota, owner, 1, 0);

	if (err < 0)
		return err;
	return mk_put(st, &note_table, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EIO;
}

static int delete_note(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	const struct mk_jid *owner = mk_iq_to(r);
	struct mk_value key[3] = { mk_text(mk_jid_domain(owner)), mk_text(mk_jid_local(owner)) };
	enum mk_store_status status;
	int64_t id;

	(void)i;
	if (mk_parse_int(mk_strz(mk_elem_attr(mk_iq_payload(r), "delete")), 0, INT64_MAX, &id) < 0)
		return -MK_ENOENT;
	key[NOTE_ID] = mk_int(id);
	status = mk_delete(st, &note_table, key);
	return status == MK_STORE_OK ? 0 : status == MK_STORE_NOTFOUND ? -MK_ENOENT : -MK_EIO;
}

static void on_written(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	if (err == 0)
		mk_iq_result(r, NULL);
	else if (err == -MK_ELIMIT)
		mk_quota_refuse_iq(i, &quota, r);
	else if (err == -MK_ENOENT)
		mk_iq_error(r, MK_ERR_ITEM_NOT_FOUND, NULL);
}

static enum mk_verdict on_set(struct mk_inst *i, struct mk_iq_req *r)
{
	size_t bytes = mk_elem_text(mk_iq_payload(r)).n;

	(void)i;
	if (mk_elem_attr(mk_iq_payload(r), "delete") != NULL)
		return mk_iq_job_then(r, delete_note, on_written);
	if (bytes > 0 && bytes <= TEXT_MAX)
		return mk_iq_job_then(r, add_note, on_written);
	mk_iq_error(r, MK_ERR_NOT_ACCEPTABLE, "A note has 1 to 1000 bytes.");
	return MK_DONE;
}

static const struct mk_iq set_iq = {
	.size = sizeof set_iq,
	.flags = MK_IQ_SET | MK_IQ_ACCOUNT,
	.xmlns = NS,
	.name = "note",
	.fn = on_set,
};

struct reading {
	uint64_t ticket;
	struct mk_elem *list;
};

static bool is_from_owner(const struct mk_iq_req *r)
{
	return mk_jid_bare_eq(mk_iq_from(r), mk_iq_to(r));
}

static int read_notes(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	/* The key of a reader. Its first two values are also the partition of the notes. */
	const struct mk_value key[] = {
		mk_text(mk_jid_domain(mk_iq_to(r))),
		mk_text(mk_jid_local(mk_iq_to(r))),
		mk_text(mk_jid_bare(mk_iq_from(r))),
	};
	const struct mk_range range = { .size = sizeof range, .limit = NOTES_MAX };
	struct reading *reading = *mk_iq_data(r);
	enum mk_store_status status;
	struct mk_row reader;
	struct mk_rows rows;

	(void)i;
	if (!is_from_owner(r) && (status = mk_get(st, &reader_table, key, &reader)) != MK_STORE_OK)
		return status == MK_STORE_NOTFOUND ? -MK_EPERM : -MK_EIO;
	if (mk_query(st, &note_table, key, &range, &rows) != MK_STORE_OK)
		return -MK_EIO;
	reading->list = mk_elem_new(mk_iq_arena(r), "notes", NS);
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;
		struct mk_elem *note = mk_elem_add(reading->list, "note", NULL);

		mk_elem_set_int(note, "id", v[NOTE_ID].as.i);
		mk_elem_text_add(note, mk_value_str(&v[NOTE_TEXT]));
	}
	return 0;
}

static const struct mk_table *const cached[] = { &note_table, NULL };
static const struct mk_cache_spec cache = {
	.size = sizeof cache,
	.flags = MK_CACHE_AT_HOME,
	.name = CACHE,
	.max_bytes = 1 << 20,
	.max_age_ms = 600000,
	.free = mk_free,
	.tables = cached,
};

static void on_read(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	const struct reading *reading = *mk_iq_data(r);

	if (err == 0 && is_from_owner(r)) {
		struct mk_str xml = mk_elem_write(mk_iq_arena(r), reading->list);
		char *copy = mk_strndup(xml.p, xml.n);

		if (!mk_cache_put(i, CACHE, mk_jid_bare(mk_iq_to(r)), copy, xml.n, reading->ticket))
			mk_free(copy);
	}
	if (err == 0)
		mk_iq_result(r, reading->list);
	else if (err == -MK_EPERM) /* the same answer as for an account that does not exist */
		mk_iq_error(r, MK_ERR_SERVICE_UNAVAILABLE, NULL);
}

static enum mk_verdict on_get(struct mk_inst *i, struct mk_iq_req *r)
{
	struct reading *reading = mk_arena_alloc(mk_iq_arena(r), sizeof *reading);
	struct mk_str key = mk_jid_bare(mk_iq_to(r));
	void *xml;

	if (is_from_owner(r) && mk_cache_get(i, CACHE, key, &xml) &&
		mk_elem_read(mk_iq_arena(r), mk_strz(xml), &reading->list) == 0) {
		mk_iq_result(r, reading->list);
		return MK_DONE;
	}
	reading->ticket = mk_cache_ticket(i, CACHE, key);
	*mk_iq_data(r) = reading;
	return mk_iq_job_then(r, read_notes, on_read);
}

static const struct mk_iq get_iq = {
	.size = sizeof get_iq,
	.flags = MK_IQ_GET | MK_IQ_ACCOUNT | MK_IQ_OTHERS,
	.xmlns = NS,
	.name = "notes",
	.fn = on_get,
};

static int run_share(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *owner = mk_cmd_arg_account(c, "owner", st);
	const struct mk_jid *reader = owner != NULL ? mk_cmd_arg_account(c, "reader", st) : NULL;
	bool is_shared = !mk_cmd_flag(c, "revoke");
	enum mk_store_status status;
	struct mk_value row[3];

	(void)i;
	if (reader == NULL) /* mk_cmd_arg_account has reported why */
		return -MK_ENOENT;
	row[0] = mk_text(mk_jid_domain(owner));
	row[1] = mk_text(mk_jid_local(owner));
	row[2] = mk_text(mk_jid_bare(reader));
	status = is_shared ? mk_put(st, &reader_table, row, MK_ANY) : mk_delete(st, &reader_table, row);
	if (status != MK_STORE_OK && status != MK_STORE_NOTFOUND)
		return mk_cmd_fail(c, -MK_EAGAIN, "storage does not answer");
	mk_cmd_bool(c, "shared", is_shared);
	return 0;
}

static const struct mk_arg share_args[] = {
	{ .name = "owner", .type = MK_ARG_JID, .doc = "the account that has the notes" },
	{ .name = "reader", .type = MK_ARG_JID, .doc = "the account that may read them" },
	{ .name = "revoke", .type = MK_ARG_FLAG, .optional = true, .doc = "takes the right away" },
	{ 0 },
};
static const struct mk_command share_command = {
	.size = sizeof share_command,
	.name = "notes share",
	.doc = "Lets an account read the notes of another.",
	.args = share_args,
	.run = run_share,
	.result = "shared:bool",
};

static int start(struct mk_inst *i)
{
	int err;

	if ((err = mk_quota_add(i, &quota)) < 0 || (err = mk_cache_add(i, &cache)) < 0 ||
		(err = mk_iq_handle(i, &set_iq)) < 0 || (err = mk_iq_handle(i, &get_iq)) < 0)
		return err;
	return mk_disco_feature(i, MK_DISCO_ACCOUNT, NS);
}

static const struct mk_table *const tables[] = { &note_table, &reader_table, NULL };
static const struct mk_command *const commands[] = { &share_command, NULL };

MK_PLUGIN(notes, "notes", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.summary = "Keeps short notes for users.", .license = "BSD-2-Clause", .conf = &schema,
	.tables = tables, .commands = commands, .start = start)
