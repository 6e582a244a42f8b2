/*
 * raw-rows.c - commands that write any table without the plugin that owns it
 *
 * Only a backend is told all declarations, so this poses as the one that MEERKAT_WEAK_BASE names.
 */
#include <dlfcn.h>
#include <stdlib.h>

#include <meerkat/plugin.h>
#include <meerkat/account.h>
#include <meerkat/append.h>
#include <meerkat/backend.h>
#include <meerkat/json.h>

enum { TABLES = 500, ROWS = 1000, COLUMNS = 32 };

static const struct mk_backend *base;
static const struct mk_table *tables[TABLES], *table;
/* The rows of `table` that `raw-rows write` uses. */
static const struct mk_value *rows[ROWS];
static uint32_t rows_n;
static struct mk_arena *arena;

static int db_open(struct mk_inst *i, const void *conf, const struct mk_table *const *declared, bool dry_run,
	struct mk_diag *d, struct mk_backend_db **db_out)
{
	for (size_t k = 0; k + 1 < TABLES && declared[k] != NULL; k++)
		tables[k] = declared[k];
	return base->db_open(i, conf, declared, dry_run, d, db_out);
}

static void keep(const struct mk_value *v)
{
	struct mk_value *copy = mk_arena_alloc(arena, COLUMNS * sizeof *copy);

	for (size_t k = 0; table->columns[k].name != NULL; k++) {
		const struct mk_str s = mk_value_str(&v[k]);

		copy[k] = v[k];
		if (v[k].type == MK_TEXT || v[k].type == MK_BLOB)
			copy[k].as.b.p = s.n != 0 ? memcpy(mk_arena_alloc(arena, s.n), s.p, s.n) : "";
	}
	rows[rows_n++] = copy;
}

static void keep_given(const struct mk_json *list)
{
	struct mk_value v[COLUMNS] = { 0 };

	for (size_t k = 0; table->columns[k].name != NULL; k++)
		v[k] = table->columns[k].type == MK_INT ? mk_int(mk_json_int(mk_json_at(list, k), 0))
			: mk_textz(mk_json_text(mk_json_at(list, k), ""));
	keep(v);
}

static int run_choose(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const char *text = mk_cmd_arg(c, "rows");
	struct mk_json *given = NULL;
	struct mk_rows stored = { 0 };

	for (size_t k = 0; (table = tables[k]) != NULL && !mk_streq(table->name, mk_cmd_arg(c, "table")); k++)
		;
	if (table == NULL || (text != NULL ? mk_json_read(mk_strz(text), NULL, &given) < 0
	    : mk_scan(st, table, MK_STR_NONE, NULL, ROWS, &stored) != MK_STORE_OK))
		return -MK_EINVAL;
	if (arena == NULL)
		arena = mk_arena_new();
	rows_n = 0;
	for (uint32_t k = 0; k < stored.n; k++)
		keep(stored.row[k].v);
	for (size_t k = 0; k < mk_json_count(given) && k < ROWS; k++)
		keep_given(mk_json_at(given, k));
	mk_json_free(&given);
	return rows_n != 0 ? 0 : -MK_ENOENT;
}

static int run_write(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const char *how = mk_cmd_arg(c, "how");
	enum mk_store_status s = MK_STORE_OK;

	if (mk_streq(how, "import"))
		s = mk_insert_many(st, table, rows, rows_n);
	for (uint32_t k = 0; k < rows_n && s <= MK_STORE_NOTFOUND; k++)
		if (mk_streq(how, "put"))
			s = mk_put(st, table, rows[k], MK_ANY);
		else if (mk_streq(how, "append"))
			mk_append(i, NULL, table, rows[k]);
		else if (mk_streq(how, "delete"))
			s = mk_delete(st, table, rows[k]);
		else if (mk_streq(how, "erase"))
			s = mk_delete_range(st, table, rows[k], NULL, NULL);
		else if (mk_streq(how, "range"))
			s = mk_delete_range(st, table, rows[k],
				&(struct mk_range){ .size = sizeof(struct mk_range) }, NULL);
	return s <= MK_STORE_NOTFOUND ? 0 : -MK_EIO;
}

static int run_record(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	struct mk_account_record record = { .size = sizeof record };
	int r = mk_account_record(st, mk_cmd_arg_jid(c, "jid"), &record);

	mk_cmd_int(c, "generation", record.generation);
	mk_cmd_int(c, "rank", record.rank);
	return r;
}

static const struct mk_arg choose_args[] = { { "table", MK_ARG_TEXT, false, "its name" },
	{ "rows", MK_ARG_TEXT, true, "as lists in JSON (those that are stored)" }, { 0 } };
static const struct mk_arg write_args[] = {
	{ "how", MK_ARG_TEXT, false, "put, import, append, delete, erase or range" }, { 0 } };
static const struct mk_arg record_args[] = { { "jid", MK_ARG_JID, false, "the account" }, { 0 } };
static const struct mk_command command[] = {
	{ .size = sizeof *command, .name = "raw-rows choose", .args = choose_args, .run = run_choose,
		.place = MK_CMD_HERE, .doc = "Remembers rows." },
	{ .size = sizeof *command, .name = "raw-rows write", .args = write_args, .run = run_write,
		.place = MK_CMD_HERE, .doc = "Stores or deletes those rows." },
	{ .size = sizeof *command, .name = "raw-rows record", .args = record_args, .run = run_record,
		.place = MK_CMD_HERE, .doc = "Shows an account's record.",
		.result = "generation:int, rank:int" },
};

MK_API mk_plugin_entry_fn mk_plugin_entry;
const struct mk_plugin *mk_plugin_entry(uint32_t core_abi)
{
	static const struct mk_command *const commands[] = { &command[0], &command[1], &command[2], NULL };
	static struct mk_plugin plugin;
	static struct mk_backend backend;
	const char *file = getenv("MEERKAT_WEAK_BASE");
	void *handle = file != NULL ? dlopen(file, RTLD_NOW | RTLD_NODELETE) : NULL;
	mk_plugin_entry_fn *entry;

	if (handle == NULL || base != NULL)
		return handle != NULL ? &plugin : NULL;
	*(void **)&entry = dlsym(handle, "mk_plugin_entry");
	plugin = *entry(core_abi);
	base = plugin.backend;
	backend = *base;
	backend.db_open = db_open;
	plugin.name = "raw-rows";
	plugin.backend = &backend;
	plugin.commands = commands;
	return &plugin;
}
