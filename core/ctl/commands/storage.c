/*
 * ctl/commands/storage.c - backends and what they hold
 */
#include "ctl/commands/commands.h"

#include <meerkat/carry.h>
#include <meerkat/account.h>
#include <meerkat/cursor.h>
#include <meerkat/export.h>
#include <meerkat/full.h>
#include <meerkat/map.h>
#include <meerkat/rate.h>
#include <meerkat/removal.h>
#include <meerkat/slot.h>
#include <meerkat/table_home.h>

#include "domain/domain.h"
#include "account/account.h"
#include "account/erase.h"
#include "account/missed.h"
#include "account/removal.h"
#include "account/rights.h"
#include "cache/cache.h"
#include "store/copy.h"
#include "store/exported.h"
#include "store/generation.h"
#include "session/erased.h"
#include "store/store.h"
#include "base/redact.h"
#include "store/erase.h"
#include "store/inner.h"
#include "base/ban.h"

static void one_backend(void *arg, const char *name, const char *plugin, bool healthy,
	unsigned queued, unsigned threads)
{
	struct mk_cmd *c = arg;

	mk_cmd_row(c);
	mk_cmd_str(c, "backend", name);
	mk_cmd_str(c, "plugin", plugin);
	mk_cmd_bool(c, "healthy", healthy);
	mk_cmd_int(c, "queued", queued);
	mk_cmd_int(c, "threads", threads);
}
COMMAND(storage_status, "storage status", "GET /storage",
	"Lists the storage backends, and whether they answer.", NULL,
	.result = "[backend, plugin, healthy:bool, queued:int, threads:int]")
{
	UNUSED;
	mk_stores_each(one_backend, c);
	return 0;
}

static int do_plan(struct mk_cmd *c, struct mk_diag *d)
{
	int r = mk_store_plan(d);
	if (r >= 0 && d->text.n != 0)
		mk_cmd_text(c, "%s", mk_buf_z(&d->text));
	else if (r >= 0)
		mk_cmd_none(c, "nothing to do");
	return r;
}
COMMAND(storage_plan, "storage plan", "GET /storage/plan",
	"Tells what the server would create or change in the "
	"databases when it opens them.", NULL)
{
	UNUSED;
	return mk_cmd_on_main(c, do_plan);
}

static bool has_search(const struct mk_table *t)
{
	for (const struct mk_column *c = t->columns; c->name != NULL; c++)
		if (c->flags & MK_COL_SEARCH)
			return true;
	return false;
}

static const char *home_of(const struct mk_table *t)
{
	const uint64_t traits = mk_table_traits(t);

	return (t->flags & MK_TABLE_OWNED) || (traits & MK_HOME_ACCOUNT) ? "account"
		: traits & MK_HOME_ROOM ? "room" : traits & MK_HOME_DOMAIN ? "domain"
		: traits & MK_HOME_REGION ? "region" : "undeclared";
}

static void list_table(void *arg, const struct mk_table *t, const char *plugin)
{
	static const struct { uint32_t need; const char *name; } names[] = {
		{ MK_NEED_BATCH, "batches" }, { MK_NEED_CONDITIONS, "conditions" },
		{ MK_NEED_HOME_CONDITIONS, "home-conditions" }, { MK_NEED_KEY_ORDER, "key-order" },
		{ MK_NEED_DELETE_COUNT, "delete-count" },
	};
	uint32_t needs = mk_table_needs(t);
	struct mk_buf text = { 0 };
	struct mk_cmd *c = arg;

	for (size_t k = 0; k < sizeof names / sizeof *names; k++)
		if (needs & names[k].need)
			mk_buf_printf(&text, "%s%s", text.n != 0 ? " " : "", names[k].name);
	if (has_search(t))
		mk_buf_printf(&text, "%ssearch", text.n != 0 ? " " : "");
	mk_cmd_row(c);
	mk_cmd_str(c, "table", t->name);
	mk_cmd_str(c, "plugin", plugin);
	mk_cmd_str(c, "feature", mk_table_feature(t));
	mk_cmd_str(c, "backend", mk_table_backend_name(t));
	mk_cmd_str(c, "group", mk_table_group(t));
	mk_cmd_str(c, "needs",
		!(needs & MK_NEED_EXPLICIT) ? "undeclared" : text.n != 0 ? mk_buf_z(&text) : "none");
	mk_cmd_str(c, "home", home_of(t));
	mk_buf_free(&text);
}
static void tables_main(void *arg) { mk_server->tables(list_table, arg); }
COMMAND(storage_tables, "storage tables", "GET /storage/tables",
	"Lists the tables, with what they need and the backend that keeps them.", NULL,
	.result = "[table, plugin, feature, backend, group, needs, home]")
{
	UNUSED;
	return mk_server->call(tables_main, c) ? 0 : mk_cmd_stopping(c);
}

static void list_columns(void *arg, const struct mk_table *t, const char *plugin)
{
	static const char *const uses[] = { "undeclared", [MK_ADDRESS_NONE] = "no address",
		[MK_ADDRESS_ERASED] = "erased", [MK_ADDRESS_HOME] = "erased", [MK_ADDRESS_KEPT] = "kept" };
	struct mk_cmd *c = arg;

	for (uint32_t k = 1; t->columns[k].name != NULL; k++) {
		struct mk_address a = mk_table_address(t, k);

		if (t->columns[k].type == MK_INT)
			continue;
		mk_cmd_row(c);
		mk_cmd_str(c, "plugin", plugin);
		mk_cmd_str(c, "table", t->name);
		mk_cmd_str(c, "column", t->columns[k].name);
		mk_cmd_str(c, "removal", uses[a.use <= MK_ADDRESS_KEPT ? a.use : 0]);
		mk_cmd_str(c, "why", a.why != NULL ? a.why : "");
		mk_cmd_str(c, "export",
			!mk_table_is_exported(t) ? "no" : mk_column_is_secret(t, k) ? "secret" : "yes");
	}
}
static void addresses_main(void *arg) { mk_server->tables(list_columns, arg); }
COMMAND(storage_addresses, "storage addresses", "GET /storage/addresses",
	"Tells for each column what the removal of an account does with the addresses in it, and "
	"whether `storage export` shows it.",
	NULL, .result = "[plugin, table, column, removal, why, export]")
{
	UNUSED;
	return mk_server->call(addresses_main, c) ? 0 : mk_cmd_stopping(c);
}

struct copy_report { struct mk_cmd *cmd; uint64_t tables, different; struct mk_buf names; };

static void copied(void *arg, const char *table, const struct mk_copy_count *count)
{
	struct copy_report *report = arg;
	struct mk_cmd *c = report->cmd;

	mk_cmd_row(c);
	mk_cmd_str(c, "table", table);
	mk_cmd_int(c, "rows", (int64_t)count->written);
	mk_cmd_int(c, "skipped", (int64_t)count->equal);
	mk_cmd_int(c, "deleted", (int64_t)count->deleted);
	mk_cmd_int(c, "different", (int64_t)count->different);
	mk_buf_printf(&report->names, " %s ", table);
	report->tables++;
	report->different += count->different;
}
static void not_copied(void *arg, const char *table)
{
	struct copy_report *report = arg;
	struct mk_buf word = { 0 };

	mk_buf_printf(&word, " %s ", table);
	if (strstr(mk_buf_z(&report->names), mk_buf_z(&word)) == NULL)
		mk_cmd_text(report->cmd, "Table %s is not copied: its plugin is not installed, or the table "
			"does not belong in that backend.\n", table);
	mk_buf_free(&word);
}
static const struct mk_arg args_copy[] = {
	{ "from", MK_ARG_TEXT, false, "a configured backend" },
	{ "to", MK_ARG_TEXT, false, "another one" },
	{ "only", MK_ARG_TEXT, true, "copy only these features, such as archive,offline" },
	{ "except", MK_ARG_TEXT, true, "leave out these features, such as search" },
	{ "replace", MK_ARG_FLAG, true, "also delete rows that are not from an earlier copy" }, { 0 }
};
static const struct mk_arg_values values_copy[] = {
	{ "from", NULL, "storage status", "backend" }, { "to", NULL, "storage status", "backend" }, { 0 }
};
COMMAND_FOR(MK_CMD_NO_TOKEN, MK_CMD_HERE, storage_copy, "storage copy", "POST /storage/copy",
	"Copies all tables from one backend into another, and compares both.",
	args_copy, values_copy, .result = "[table, rows:int, skipped:int, deleted:int, different:int]")
{
	struct copy_report report = { .cmd = c };
	const struct mk_copy what = { .from = mk_cmd_arg(c, "from"), .to = mk_cmd_arg(c, "to"),
		.only = mk_cmd_arg(c, "only"), .except = mk_cmd_arg(c, "except"), .progress = copied,
		.node = mk_server->config()->cluster.name, .replaces = mk_cmd_flag(c, "replace"),
		.arg = &report };
	struct mk_diag d = { 0 };
	int r;

	UNUSED;
	r = mk_store_copy(&what, &d);
	if (r == 0 && report.tables == 0)
		mk_cmd_text(c, "Nothing is copied: the settings put none of these tables into %s.\n",
			what.from);
	else if (r == 0)
		mk_cmd_text(c, "Both sides were compared: %llu rows differ. The next stop copies all later "
			"changes, and compares again.\n", (unsigned long long)report.different);
	if (r == 0 && mk_storage_is_full() && mk_append_queued() != 0)
		mk_cmd_text(c, "%u rows wait for room in a full backend, and are not copied.\n",
			mk_append_queued());
	if (r == 0 && what.only == NULL)
		mk_stores_forgotten(mk_cmd_arg(c, "from"), not_copied, &report);
	mk_buf_free(&report.names);
	if (r < 0)
		mk_cmd_fail(c, r, "%s", d.text.n != 0 ? mk_buf_z(&d.text) : mk_strerror(-r));
	mk_diag_fini(&d);
	return r;
}

/* mk_cmd_str removes passwords from XML, but not from a stanza within a plugin's own encoding. */
static bool may_hold_secret(struct mk_str blob)
{
	if (blob.n == 0 || memchr(blob.p, '<', blob.n) == NULL ||
	    (blob.p[0] == '<' && mk_utf8_valid(blob.p, blob.n) && memchr(blob.p, '\0', blob.n) == NULL))
		return false;
	for (; blob.n != 0; blob.n--)
		if (mk_is_secret_name(blob))
			return true;
	return false;
}

/* In a secret table even a key may give access, such as the node of a push device. */
static bool is_hidden_from_readers(const struct mk_table *t, const struct mk_value *v)
{
	if (v->type != MK_TEXT && v->type != MK_BLOB)
		return false;
	return (t->flags & MK_TABLE_SECRET) || (v->type == MK_BLOB && may_hold_secret(mk_value_str(v)));
}

static int export_row(void *arg, const struct mk_table *t, const struct mk_row *row)
{
	struct mk_cmd *c = arg;

	mk_cmd_row(c);
	mk_cmd_str(c, "table", t->name);
	for (uint32_t k = 0; k < row->n; k++) {
		const struct mk_value *v = &row->v[k];
		struct mk_str s = mk_value_str(v);
		if (mk_column_is_secret(t, k))
			continue;
		if (v->type == MK_INT) {
			mk_cmd_int(c, t->columns[k].name, v->as.i);
		} else if (mk_cmd_asked_by(c)->only_reads && is_hidden_from_readers(t, v)) {
			mk_cmd_str(c, t->columns[k].name, MK_HIDDEN);
		} else if (v->type == MK_TEXT || (v->type == MK_BLOB && mk_utf8_valid(s.p, s.n) &&
		           memchr(s.p, '\0', s.n) == NULL)) {
			char *z = mk_strndup(s.p, s.n);
			mk_cmd_str(c, t->columns[k].name, z);
			mk_free(z);
		} else if (v->type == MK_BLOB) {
			char *z = mk_alloc(4 * ((s.n + 2) / 3) + 1);
			mk_base64_encode(z, s.p, s.n);
			mk_cmd_str(c, t->columns[k].name, z);
			mk_free(z);
		} else {
			mk_cmd_str(c, t->columns[k].name, NULL);
		}
	}
	return c->err;
}

struct service_search { struct mk_export export; int result; };

static bool search_service(struct mk_inst *i, const void *fns, void *arg)
{
	struct service_search *s = arg;

	s->result = -MK_EIO;
	if (mk_inst_enter(i)) {
		s->result = ((const struct mk_export_svc *)fns)->search(i, &s->export);
		mk_inst_leave(i);
	}
	return s->result == 0;
}

static int export_services(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *user)
{
	struct service_search s = { .export = { sizeof s.export, st, user, 0, export_row, c } };

	if (mk_removal_time(st, user, &s.export.since) < 0)
		return -MK_EIO;
	mk_service_each(NULL, mk_jid_domain(user), MK_EXPORT, 1, search_service, &s);
	return s.result;
}

static int export_all(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *user, bool with_services)
{
	int r = mk_store_export(st, user, export_row, c);

	return r == 0 && with_services ? export_services(c, st, user) : r;
}

#define OWN_EXPORTS_AT_ONCE  2
#define OWN_EXPORTS_PER_HOUR 30

static struct mk_rate *own_exports;

static void own_exports_init(void) { own_exports = mk_rate_new(); }

/* The search of the services costs as much as the domain is large, whatever the user has stored. */
static int export_own(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *user)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	static _Atomic unsigned running;
	int r;

	pthread_once(&once, own_exports_init);
	if (++running > OWN_EXPORTS_AT_ONCE)
		r = mk_cmd_fail(c, -MK_EAGAIN, "other users are exporting their data; try again later");
	else if (!mk_rate_take(own_exports, mk_jid_full(mk_cmd_asked_by(c)->account), OWN_EXPORTS_PER_HOUR,
		 3600 * 1000, mk_now_usec() / 1000))
		r = mk_cmd_fail(c, -MK_ELIMIT, "you have made too many exports; try again in an hour");
	else
		r = export_all(c, st, user, true);
	running--;
	return r;
}

static const struct mk_arg export_args[] = {
	{ "jid", MK_ARG_JID, false, "the account's bare JID" },
	{ "services", MK_ARG_FLAG, true,
		"add contacts from groups, and what the user wrote in the domain's rooms and PubSub service; "
		"users always get these" },
	{ 0 }
};
COMMAND_FOR(MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT, MK_CMD_HERE, storage_export, "storage export",
	"GET /accounts/{jid}/data",
	"Prints all that is stored about a user, except passwords, tokens and other secrets.",
	export_args, NULL, .result = "[table, *]")
{
	const struct mk_jid *user = mk_cmd_arg_jid(c, "jid");
	int r;

	UNUSED;
	r = mk_cmd_asked_by(c)->account != NULL ? export_own(c, st, user)
		: export_all(c, st, user, mk_cmd_flag(c, "services"));
	if (c->err != 0)
		return c->err;
	if (r == -MK_EAGAIN)
		return mk_cmd_fail(c, r, "storage does not accept the rows that wait to be written");
	if (r >= 0 && c->rows == NULL)
		mk_cmd_none(c, "nothing is stored");
	return r < 0 ? mk_cmd_fail(c, r, "storage does not answer") : 0;
}

struct row_counts { uint64_t rows; struct mk_buf tables; };

static void add_count(void *counts, const char *table, uint64_t rows)
{
	struct row_counts *n = counts;

	mk_buf_printf(&n->tables, "%s%s %llu", n->rows != 0 ? ", " : "", table, (unsigned long long)rows);
	n->rows += rows;
}

static int show_rows(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *owner, enum mk_erasure kind)
{
	struct row_counts n = { 0 };
	int r = mk_store_count_erasure(st, owner, kind, add_count, &n);

	if (r == 0) {
		mk_cmd_int(c, "rows", (int64_t)n.rows);
		mk_cmd_str(c, "tables", mk_buf_z(&n.tables));
	}
	mk_buf_free(&n.tables);
	return r < 0 ? mk_cmd_fail(c, r, "storage does not answer") : 0;
}

int mk_cmd_show_rows(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *owner)
{
	return show_rows(c, st, owner, mk_jid_local(owner).n != 0 ? MK_ERASURE_REMOVAL : MK_ERASURE_DOMAIN);
}

static const struct mk_arg erase_args[] = { { "jid", MK_ARG_JID, false, "the account's bare JID" },
	{ "dry-run", MK_ARG_FLAG, true, "only count its rows in each table" }, { 0 } };
COMMAND_FOR(MK_CMD_FOR_DOMAIN, MK_CMD_HOME | MK_CMD_HOME_THEN_ALL, storage_erase, "storage erase",
	"DELETE /accounts/{jid}/data",
	"Ends a user's sessions and subscriptions, and erases the user's data and uploads. The account "
	"stays, with its password, certificates, second factor, rights, suspension, bans and groups. Other "
	"users and rooms keep the messages that they have received.",
	erase_args, NULL, .result = "rows:int, tables")
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, "jid");
	uint64_t rows = 0;
	int r;

	UNUSED;
	if (!mk_jid_is_bare(j))
		return mk_cmd_fail(c, -MK_EJID, "expected user@domain: %s", mk_jid_full(j));
	if (mk_cmd_asked_by(c)->is_token && mk_account_rank(j) != MK_RIGHTS_NONE)
		return mk_cmd_fail(c, -MK_EPERM, MK_CMD_NEEDS_PASSWORD);
	if (mk_cmd_flag(c, "dry-run"))
		return show_rows(c, st, j, MK_ERASURE_DATA);
	if (mk_erased_mark(st, j) < 0)
		return mk_cmd_fail(c, -MK_EAGAIN, "storage does not answer");
	mk_kick(c, st, j, "erased by an administrator");
	r = mk_erase_data(st, j, &rows);
	mk_caches_forget_account(j);
	if (mk_account_reload(st, j) < 0 && r == 0)
		r = -MK_EAGAIN;
	mk_rights_changed(j, MK_CHANGE_OTHER);
	if (r < 0 && mk_storage_is_full())
		return mk_cmd_fail(c, r, "%llu rows are erased, but storage is still full, and queued rows "
			"may be this user's; repeat the command when they are written",
			(unsigned long long)rows);
	if (r < 0)
		return mk_cmd_fail(c, r, "some data is left, because storage or a plugin has failed; the log "
			"tells which. Repeat the command");
	mk_cmd_int(c, "rows", (int64_t)rows);
	return 0;
}

static int note_dropped(struct mk_store *st, struct mk_str name)
{
	struct mk_jid *domain = NULL;
	int r = mk_jid_parse(name, &domain);

	if (r == 0)
		r = mk_missed_note(st, domain, MK_ERASURE_DOMAIN, 0);
	mk_jid_unref(&domain);
	return r;
}

struct owner { struct mk_map_item item; struct mk_jid *jid; };
struct owners { struct mk_store *st; struct mk_str domain; struct mk_map found; int result; };

static void find_owners(void *owners, const struct mk_table_info *t)
{
	struct owners *all = owners;
	struct mk_cursor c = { .table = t->table, .domain = all->domain, .first_of_partitions = true,
		.must_finish = true };

	if (all->result < 0 || !(t->table->flags & MK_TABLE_OWNED))
		return;
	MK_EACH_ROW(row, all->st, &c) {
		const struct mk_str local = mk_value_str(&row->v[1]);
		struct mk_jid *user = NULL;

		if (local.n != 0 && mk_jid_make(local, all->domain, MK_STR_NONE, &user) == 0 &&
		    mk_map_get(&all->found, mk_jid_bare(user)) == NULL) {
			struct owner *o = mk_alloc(sizeof *o);

			o->jid = mk_jid_ref(user);
			mk_map_add(&all->found, &o->item, mk_jid_bare(o->jid));
		}
		mk_jid_unref(&user);
	}
	all->result = mk_store_failure(c.status);
}

/* No source lists the accounts of a domain that was removed before, so they are found by their rows. */
static int erase_former_accounts(struct mk_store *st, const struct mk_jid *domain, uint64_t *rows_out)
{
	struct owners all = { .st = st, .domain = mk_jid_domain(domain) };
	struct row_counts sum = { 0 };

	mk_tables_each(find_owners, &all);
	if (all.result == 0 && all.found.count != 0)
		all.result = mk_removal_missed(st, &all.found);
	mk_store_erases_domain = true;
	MK_MAP_EACH(n, &all.found) {
		struct owner *o = MK_CONTAINER(n, struct owner, item.node);

		if (all.result == 0)
			all.result = mk_store_count_erasure(st, o->jid, MK_ERASURE_REMOVAL, add_count, &sum);
		if (all.result == 0)
			all.result = mk_removal_repeat(st, o->jid);
		mk_buf_free(&sum.tables);
		mk_store_job_end(st);
		mk_jid_unref(&o->jid);
		mk_free(o);
	}
	mk_store_erases_domain = false;
	mk_map_fini(&all.found);
	*rows_out += sum.rows;
	return all.result;
}

/* The accounts of a domain that has moved still exist, so other domains keep what they have of them. */
static int drop_domain(struct mk_store *st, struct mk_str domain, bool has_moved, uint64_t *rows_out)
{
	uint64_t rest = 0;
	struct mk_jid *j = NULL;
	int r = mk_jid_parse(domain, &j);

	if (r == 0)
		r = mk_erased_mark(st, j);
	if (r == 0 && !has_moved)
		r = mk_account_erase_all(st, domain, rows_out);
	if (r == -MK_ENOENT)
		r = erase_former_accounts(st, j, rows_out);
	mk_jid_unref(&j);
	if (r == 0)
		r = note_dropped(st, domain);
	if (r == 0)
		r = mk_store_drop_domain(st, domain, &rest);
	*rows_out += rest;
	return r;
}

int mk_cmd_drop_domain(struct mk_store *st, struct mk_str domain, uint64_t *rows_out)
{
	return drop_domain(st, domain, false, rows_out);
}

static const struct mk_arg drop_args[] = { { "domain", MK_ARG_DOMAIN, false, "the domain" },
	{ "dry-run", MK_ARG_FLAG, true, "only count its rows in each table" },
	{ "moved", MK_ARG_FLAG, true,
		"it is on another server now, so its users keep their contacts and rooms at other domains" },
	{ 0 } };
/* A served domain is refused: its sessions and rooms would continue without their data. */
COMMAND(storage_drop_domain, "storage drop-domain", "DELETE /domains/{domain}/data",
	"Erases all data of a domain that is disabled or was removed.", drop_args,
	.result = "rows:int, tables")
{
	const struct mk_jid *d = mk_cmd_arg_jid(c, "domain");
	uint64_t rows = 0;
	int r;

	UNUSED;
	if (mk_domain_of(d) != NULL)
		return mk_cmd_fail(c, -MK_ECONFLICT, "%s is being served: disable or remove it first",
			mk_jid_full(d));
	if (mk_cmd_flag(c, "dry-run"))
		return mk_cmd_show_rows(c, st, d);
	r = mk_rights_revoke(st, d, MK_CHANGE_REMOVED);
	if (r == 0)
		r = drop_domain(st, mk_jid_domain(d), mk_cmd_flag(c, "moved"), &rows);
	if (r < 0)
		return mk_cmd_fail(c, r, "storage does not answer");
	mk_account_forget_all();
	/* Plugins may have copies of its rows. */
	mk_rights_changed(d, MK_CHANGE_OTHER);
	mk_cmd_int(c, "rows", (int64_t)rows);
	return 0;
}

static void tell_checksums(void *arg, const char *backend, bool is_added)
{
	mk_cmd_row(arg);
	mk_cmd_str(arg, "backend", backend);
	mk_cmd_bool(arg, "rewritten", is_added);
}

COMMAND(storage_add_checksums, "storage add-checksums", "POST /storage/checksums",
	"Rewrites each SQLite database whose pages have no checksums. Writes wait meanwhile.", NULL,
	.result = "[backend, rewritten:bool]")
{
	struct mk_diag d = { 0 };
	int r = mk_stores_add_checksums(tell_checksums, c, &d);

	UNUSED;
	if (r < 0)
		mk_cmd_fail(c, r, "%s", mk_diag_text(&d));
	mk_diag_fini(&d);
	return r;
}

static void tell_accepted(void *arg, const char *host)
{
	mk_cmd_row(arg);
	mk_cmd_str(arg, "host", host);
}

COMMAND_FOR(MK_CMD_NO_TOKEN, MK_CMD_HERE, storage_accept_host, "storage accept-host",
	"POST /storage/accept-host",
	"Accepts a database host that the server refuses because its data is outdated. "
	"What was stored since that host was last used is given up.", NULL, NULL, .result = "[host]")
{
	struct mk_diag d = { 0 };
	int r = mk_generation_accept(mk_server->config()->data_dir, tell_accepted, c, &d);

	UNUSED;
	if (r < 0)
		mk_cmd_fail(c, r, "%s", mk_diag_text(&d));
	else if (r == 0)
		mk_cmd_none(c, "no host is refused");
	mk_diag_fini(&d);
	return r < 0 ? r : 0;
}

const struct mk_command *const mk_commands_storage[] = {
	&command_storage_status, &command_storage_plan, &command_storage_tables, &command_storage_addresses,
	&command_storage_copy, &command_storage_add_checksums, &command_storage_accept_host,
	&command_storage_export, &command_storage_erase, &command_storage_drop_domain, NULL
};
