/*
 * old-clips - users save messages as clips, and an administrator gives their kiosks a password.
 *
 * It uses the additions of interfaces 1.69 and 1.70. Functions with a struct mk_store run in a job, start()
 * runs on the main thread, and the handlers run on the account's worker.
 */
#include <meerkat/plugin.h>
#include <meerkat/activity.h>
#include <meerkat/cache.h>
#include <meerkat/content.h>
#include <meerkat/copies.h>
#include <meerkat/credential.h>
#include <meerkat/cursor.h>
#include <meerkat/retention.h>
#include <meerkat/status.h>

#define NS "urn:example:clips"
#define CACHE "clips"

struct clips_conf {
	const char *domain;
};

static const struct mk_conf_item items[] = {
	MK_CONF_STR_AS(struct clips_conf, domain, "", MK_SYNTAX_DOMAIN, "Whose users may save clips."),
	{ 0 },
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct clips_conf, items);

/* The data of a clip is its text, and that of a kiosk its keys. */
enum { COL_DOMAIN, COL_USER, COL_ID, COL_DATA };

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },
	{ "data", MK_BLOB, 0 },
	{ 0 },
};
static const struct mk_table clip_table = {
	.size = sizeof clip_table,
	.name = "clips_clip",
	.version = 1,
	.columns = columns,
	.flags = MK_TABLE_OWNED,
	.addresses = MK_ADDRESSES({ "data", MK_ADDRESS_KEPT, "a clip belongs to whoever saved it" }),
};
static const struct mk_table kiosk_table = {
	.size = sizeof kiosk_table,
	.name = "clips_kiosk",
	.version = 1,
	.columns = columns,
	.flags = MK_TABLE_OWNED,
};

#define OWNER(jid) mk_text(mk_jid_domain(jid)), mk_text(mk_jid_local(jid))

/* The plugin never invalidates these two caches itself. */
static const struct mk_cache_spec count_cache = {
	.size = sizeof count_cache,
	.flags = MK_CACHE_AT_HOME | MK_CACHE_DURING_LOGIN,
	.name = CACHE,
	.max_bytes = 1 << 20,
	.max_age_ms = 600000,
	.free = mk_free,
	.tables = (const struct mk_table *const[]){ &clip_table, NULL },
};
static const struct mk_table_cache_spec kiosk_cache = {
	.size = sizeof kiosk_cache,
	.flags = MK_TABLE_CACHE_REQUIRED,
	.name = "kiosks",
	.tables = (const struct mk_table *const[]){ &kiosk_table, NULL },
	.key_columns = 2,
};
static struct mk_table_cache *kiosks;

static int put_row(struct mk_store *st, const struct mk_table *t, const struct mk_jid *owner, int64_t id,
	struct mk_str data)
{
	const struct mk_value row[] = { OWNER(owner), mk_int(id), mk_blob(data.p, data.n) };

	return mk_store_code(mk_put(st, t, row, MK_ANY));
}

static int add_clip(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	(void)i;
	return put_row(st, &clip_table, mk_iq_to(r), mk_uid(),
		mk_elem_write(mk_store_arena(st), mk_iq_payload(r)));
}

static void on_added(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	(void)i;
	if (err == 0)
		mk_iq_result(r, NULL);
}

static enum mk_verdict on_set(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct clips_conf *conf = mk_inst_conf(i);

	if (!mk_str_eqz(mk_jid_domain(mk_iq_to(r)), conf->domain))
		mk_iq_error(r, MK_ERR_NOT_ALLOWED, NULL);
	else if (mk_iq_credential(r) != 0)
		mk_iq_error(r, MK_ERR_FORBIDDEN, MK_CREDENTIAL_FORBIDDEN);
	else if (!mk_message_contains(mk_iq_payload(r), MK_CONTENT_BODY | MK_CONTENT_FILE))
		mk_iq_error(r, MK_ERR_NOT_ACCEPTABLE, NULL);
	else
		return mk_iq_job_then(r, add_clip, on_added);
	return MK_DONE;
}

static const struct mk_iq set_iq = {
	.size = sizeof set_iq,
	.flags = MK_IQ_SET | MK_IQ_ACCOUNT,
	.xmlns = NS,
	.name = "clip",
	.fn = on_set,
};

struct counting {
	uint64_t ticket;
	int64_t clips;
};

static int count_clips(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	const struct mk_value owner[] = { OWNER(mk_iq_to(r)) };
	struct mk_cursor walk = { .table = &clip_table,
		.partition = owner,
		.first_page = 2,
		.until = mk_now_usec() + MK_SEARCH_USEC };
	struct counting *counting = *mk_iq_data(r);

	(void)i;
	MK_EACH_PAGE(page, st, &walk)
		counting->clips += page->n;
	return mk_store_code(walk.status);
}

static void answer(struct mk_iq_req *r, int64_t clips, bool is_cached)
{
	struct mk_elem *e = mk_elem_new(mk_iq_arena(r), "count", NS);

	mk_elem_set_int(e, "clips", clips);
	mk_elem_set_int(e, "cached", is_cached);
	mk_iq_result(r, e);
}

static void on_counted(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	const struct counting *counting = *mk_iq_data(r);
	int64_t *copy;

	if (err < 0)
		return;
	copy = mk_alloc(sizeof *copy);
	*copy = counting->clips;
	if (!mk_cache_put(i, CACHE, mk_jid_bare(mk_iq_to(r)), copy, sizeof *copy, counting->ticket))
		mk_free(copy);
	answer(r, counting->clips, false);
}

static enum mk_verdict on_get(struct mk_inst *i, struct mk_iq_req *r)
{
	struct counting *counting = mk_arena_alloc(mk_iq_arena(r), sizeof *counting);
	struct mk_str key = mk_jid_bare(mk_iq_to(r));
	void *clips;

	if (mk_cache_get(i, CACHE, key, &clips)) {
		answer(r, *(const int64_t *)clips, true);
		return MK_DONE;
	}
	*counting = (struct counting){ .ticket = mk_cache_ticket(i, CACHE, key) };
	*mk_iq_data(r) = counting;
	return mk_iq_job_then(r, count_clips, on_counted);
}

static const struct mk_iq get_iq = {
	.size = sizeof get_iq,
	.flags = MK_IQ_GET | MK_IQ_ACCOUNT,
	.xmlns = NS,
	.name = "count",
	.fn = on_get,
};

static int remove_page(struct mk_store *st, const struct mk_deletion *d, const struct mk_rows *page,
	uint64_t *n)
{
	int r = 0;

	for (uint32_t k = 0; r >= 0 && k < page->n; k++) {
		const struct mk_value *v = page->row[k].v;
		const struct mk_stored_copy copy = { .domain = mk_value_str(&v[COL_DOMAIN]),
			.peer = mk_strz(""),
			.uid = v[COL_ID].as.i };

		r = mk_deletion_covers(st, d, &copy);
		*n += r == 1;
		if (r == 1 && !d->is_dry_run)
			r = mk_store_failure(mk_delete(st, &clip_table, v));
	}
	return r < 0 ? r : 0;
}

static int remove_clips(struct mk_inst *i, struct mk_store *st, const struct mk_deletion *d, uint64_t *n)
{
	(void)i;
	return mk_deletion_each_page(st, d, &clip_table, remove_page, n);
}

static const struct mk_copy_holder holder = {
	.size = sizeof holder,
	.reasons = MK_DELETE_EXPIRED | MK_DELETE_PURGED,
	.remove = remove_clips,
};

struct listing {
	struct mk_arena *arena;
	struct mk_credential *found;
};

static void copy_kiosk(void *arg, const struct mk_value *row)
{
	struct listing *l = arg;

	l->found = mk_arena_alloc(l->arena, sizeof *l->found);
	l->found->id = row[COL_ID].as.i;
	l->found->keys = mk_str_copy(l->arena, mk_value_str(&row[COL_DATA]));
}

/* An account has one kiosk at most. */
static int list_kiosks(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_credential **list_out)
{
	struct listing l = { .arena = mk_store_arena(st) };
	int n = mk_table_cache_get(kiosks, mk_jid_bare(user), copy_kiosk, &l);

	(void)i;
	*list_out = l.found;
	return n;
}

static const struct mk_credentials_svc credentials = { .size = sizeof credentials, .list = list_kiosks };

static int run_kiosk(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_jid(c, "user");
	const struct mk_value owner[] = { OWNER(user) };
	struct mk_cursor walk = { .table = &kiosk_table, .partition = owner, .keeps_rows = true };
	struct mk_credential made;
	const char *password;
	int err;

	(void)i;
	MK_EACH_ROW(row, st, &walk)
		if ((err = mk_store_failure(mk_delete(st, &kiosk_table, row->v))) < 0 ||
			(err = mk_credential_end(st, user, row->v[COL_ID].as.i)) < 0)
			return err;
	if ((err = mk_store_code(walk.status)) < 0 ||
		(err = mk_credential_make(st, user, &made, &password)) < 0 ||
		(err = put_row(st, &kiosk_table, user, made.id, made.keys)) < 0)
		return err;
	mk_cmd_str(c, "password", password);
	return 0;
}

static int run_age(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct mk_account_activity activity = { .size = sizeof activity };
	int err = mk_account_activity(st, mk_cmd_arg_jid(c, "user"), &activity);

	(void)i;
	if (err == 0)
		mk_cmd_int(c, "seconds", (mk_retention_ms() - activity.created_ms) / 1000);
	return err;
}

static const struct mk_arg user_args[] = {
	{ .name = "user", .type = MK_ARG_JID, .doc = "the account" },
	{ 0 },
};
static const struct mk_command kiosk_command = {
	.size = sizeof kiosk_command,
	.name = "old-clips kiosk",
	.doc = "Makes a password for an account's kiosk, and ends the previous one.",
	.args = user_args,
	.run = run_kiosk,
	.result = "password",
};
static const struct mk_command age_command = {
	.size = sizeof age_command,
	.name = "old-clips age",
	.doc = "Shows how old an account is.",
	.args = user_args,
	.run = run_age,
	.result = "seconds:int",
};

static int start(struct mk_inst *i)
{
	int err;

	if ((err = mk_cache_add(i, &count_cache)) < 0 ||
		(err = mk_table_cache_add(i, &kiosk_cache, &kiosks)) < 0 ||
		(err = mk_copies_hold(i, &holder)) < 0 || (err = mk_iq_handle(i, &set_iq)) < 0 ||
		(err = mk_iq_handle(i, &get_iq)) < 0)
		return err;
	return mk_service_offer(i, "credentials", 1, &credentials);
}

static const struct mk_table *const tables[] = { &clip_table, &kiosk_table, NULL };
static const struct mk_command *const commands[] = { &kiosk_command, &age_command, NULL };

MK_PLUGIN(old_clips, "old-clips", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Keeps the messages that users save.", .conf = &schema, .tables = tables,
	.commands = commands, .start = start)
