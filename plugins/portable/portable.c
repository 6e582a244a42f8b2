/*
 * portable/portable.c - the plugin, and its commands that export, import and verify accounts
 */
#include "portable.h"

#include <meerkat/export.h>
#include <sys/stat.h>

#include "aside.h"

#define THREADS 16                     /* their writes meet in one transaction  */

struct moving {
	struct mk_cmd *c;
	bool has_rows, has_hit_limit;
	uint64_t accounts;             /* that are here, or in the file         */
	mk_usec began, reported, period;       /* of progress; period 0: nobody wants it */
	uint64_t size;                 /* of the file that is read; 0: not known */
};

#define PROGRESS_ARG { "progress", MK_ARG_INT, true, \
	"seconds between reports of progress; 0: none (1 on a terminal, else 30)" }

#define SOURCE_ARG { "source", MK_ARG_TEXT, true, \
	"the name that the source's database had at the last import, if it has another now" }

#define MARKS_ARG { "marks", MK_ARG_FLAG, true, \
	"only for 'meerkatctl import': tell its converter how much of each account is here" }

#define ACCEPT_WORDS \
	"other-source, older-source, removals, expiry, unreadable, and either same-holders or new-holders"

/* input: the file that is read, or -1. */
static struct moving moving_begin(struct mk_cmd *c, int input)
{
	int64_t seconds = mk_cmd_arg_int(c, "progress", 0);
	mk_usec now = mk_now_usec();
	struct moving m = { .c = c, .began = now, .reported = now };
	struct stat st;

	if (seconds > 0 && seconds <= INT32_MAX)
		m.period = seconds * 1000000;
	if (input >= 0 && fstat(input, &st) == 0 && S_ISREG(st.st_mode))
		m.size = (uint64_t)st.st_size;
	return m;
}

static void progress(void *arg, uint64_t accounts, uint64_t bytes)
{
	struct moving *m = arg;
	mk_usec now = m->period != 0 ? mk_now_usec() : 0;
	struct mk_buf b = { 0 };

	if (m->period == 0 || now - m->reported < m->period)
		return;
	m->reported = now;
	mk_buf_printf(&b, "%llu accounts, %llu MB", (unsigned long long)accounts,
		(unsigned long long)(bytes >> 20));
	if (m->size != 0 && bytes <= m->size)
		mk_buf_printf(&b, " (%llu%%)", (unsigned long long)(bytes * 100 / m->size));
	mk_buf_printf(&b, " after %lld s", (long long)((now - m->began) / 1000000));
	mk_cmd_progress(m->c, mk_buf_z(&b));
	mk_buf_free(&b);
}

static void add_row(void *arg, const char *what, uint64_t n, const char *result, const char *example)
{
	struct moving *m = arg;

	m->has_rows = true;
	mk_cmd_row(m->c);
	mk_cmd_str(m->c, "what", what);
	mk_cmd_int(m->c, "count", (int64_t)n);
	mk_cmd_str(m->c, "result", result);
	mk_cmd_str(m->c, "example", example);
	if (strcmp(what, "accounts") == 0 && strncmp(result, "left ", 5) != 0 &&
	    strstr(result, "suspended") == NULL)
		m->accounts += n;
	/* Usually it is the administrator, who has used the invitation of `setup`. */
	if (strcmp(what, "accounts") == 0 && strcmp(result, NOT_IMPORTED) == 0)
		mk_cmd_warn(m->c, "%s%s existed before the import, and got no contacts or messages. To "
			"add them, run 'meerkatctl import SOURCE %s --update'. That keeps the account's "
			"rights, and restores its password of the old server", example,
			n > 1 ? " and others" : "", example);
	/* A plugin names the setting in its reason. */
	if (!m->has_hit_limit && strstr(result, "(max_") != NULL) {
		m->has_hit_limit = true;
		mk_cmd_warn(m->c, "to get what is beyond a limit, raise it and import with --update; "
			"--sync takes only what has changed at the source");
	}
}

static void failed(struct mk_cmd *c, int r, struct mk_buf *error, const char *what, bool has_imported)
{
	const char *file = mk_cmd_arg(c, "file");
	const bool is_named = r == -MK_EINVAL && file != NULL && !mk_streq(file, "-");

	mk_cmd_fail(c, r, "%s%s%s%s", is_named ? file : "", is_named ? ": " : "", mk_buf_z(error),
		has_imported ? "The accounts before that are here. The same command goes on behind them."
			: "");
	mk_log(NULL, MK_ERROR, what, "reason=%s", mk_buf_z(error));
}

static const struct mk_arg args_export[] = {
	{ "file", MK_ARG_FILE_NEW, false, "the file to write; - for standard output" },
	{ "address", MK_ARG_JID, true, "an account, a room or a domain; all accounts if it is left out" },
	PROGRESS_ARG,
	{ "accounts-only", MK_ARG_FLAG, true, "leave out rooms, services and uploaded files" },
	{ 0 }
};

static int run_export(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	int fd = mk_cmd_file(c), r;
	struct moving m = moving_begin(c, -1);
	struct portable_conf conf = { i, c, .only = mk_cmd_arg_jid(c, "address"), .row = add_row,
		.progress = progress, .arg = &m, .accounts_only = mk_cmd_flag(c, "accounts-only") };
	struct mk_buf error = { 0 };

	if (fd < 0)
		return fd;
	r = portable_export(st, fd, &conf, &error);
	if (r < 0)
		failed(c, r, &error, "accounts could not be exported", false);
	else
		mk_log(NULL, MK_NOTICE, "accounts were exported", "accounts=%llu",
			(unsigned long long)m.accounts);
	mk_buf_free(&error);
	return r > 0 ? mk_cmd_incomplete(c, "the export can be imported, but lacks what is left out") : r;
}

static const struct mk_command export_command = { .size = sizeof(struct mk_command), .name = "account export",
	.doc = "Writes accounts with all that they have as XML (XEP-0227), for this server or another. "
		"A domain comes with its rooms and services. "
		"Passwords are in it as SCRAM keys, so keep the file safe.",
	.args = args_export, .run = run_export, .place = MK_CMD_HERE,
	.result = "[what, count:int, result, example]" };

static const struct mk_arg args_import[] = {
	{ "file", MK_ARG_FILE, false, "an exported file; - for standard input" },
	{ "address", MK_ARG_JID, true, "an account, or a domain; all that the file has if it is left out" },
	{ "dry-run", MK_ARG_FLAG, true, "only tell what would be done" },
	{ "update", MK_ARG_FLAG, true, "accounts that are here already get the file's data and "
		"password, too" },
	{ "sync", MK_ARG_FLAG, true, "accounts that an earlier import has made get what has changed since" },
	{ "close-gone", MK_ARG_FLAG, true, "with --sync: set aside the accounts and rooms, and "
		"disable the domains, that the source no longer has, unless they were used here" },
	{ "senders", MK_ARG_FLAG, true, "only add the sender to archived messages that lack one here" },
	PROGRESS_ARG, SOURCE_ARG, MARKS_ARG,
	{ "accept", MK_ARG_TEXT, true,
		"go on despite these doubts, with commas between them: " ACCEPT_WORDS },
	{ 0 }
};

/* False if a word is unknown. */
static bool parse_accepts(const char *list, unsigned *out)
{
	static const char *const words[] = { "other-source", "older-source", "removals", "expiry",
		"same-holders", "new-holders", "unreadable", NULL };

	for (const char *p = list; p != NULL && *p != '\0'; p += strspn(p, ", ")) {
		const struct mk_str word = { p, strcspn(p, ", ") };
		unsigned k = 0;

		while (words[k] != NULL && !mk_str_eqz(word, words[k]))
			k++;
		if (words[k] == NULL)
			return false;
		*out |= 1u << k;
		p += word.n;
	}
	return !(*out & ACCEPT_SAME_HOLDERS) || !(*out & ACCEPT_NEW_HOLDERS);
}

static int run_import(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	int fd = mk_cmd_file(c), r;
	struct moving m = moving_begin(c, fd);
	struct portable_conf conf = { i, c, .only = mk_cmd_arg_jid(c, "address"), .row = add_row,
		.arg = &m, .is_trial = mk_cmd_flag(c, "dry-run"), .update = mk_cmd_flag(c, "update"),
		.sync = mk_cmd_flag(c, "sync"), .senders = mk_cmd_flag(c, "senders"), .progress = progress };
	struct mk_buf error = { 0 };

	if (fd < 0)
		return fd;
	conf.source = mk_cmd_arg(c, "source");
	conf.sends_marks = mk_cmd_flag(c, "marks");
	if (!parse_accepts(mk_cmd_arg(c, "accept"), &conf.accepts))
		return mk_cmd_fail(c, -MK_EINVAL, "--accept takes " ACCEPT_WORDS);
	if (conf.senders && (conf.sync || conf.update))
		return mk_cmd_fail(c, -MK_EINVAL, "give --senders without --sync and --update");
	if ((conf.closes_gone = mk_cmd_flag(c, "close-gone")) && !conf.sync)
		return mk_cmd_fail(c, -MK_EINVAL, "give --close-gone with --sync");
	if (conf.sync && conf.update)
		return mk_cmd_fail(c, -MK_EINVAL, "give either --sync or --update");
	r = portable_import(st, fd, &conf, &error);
	if (r < 0)
		failed(c, r, &error, "an import of accounts ended early", m.accounts != 0);
	else if (!m.has_rows)
		mk_cmd_none(c, conf.senders ? "no message lacks its sender" : "there are no accounts in it");
	else if (!conf.is_trial)
		mk_log(NULL, MK_NOTICE, "accounts were imported", "accounts=%llu",
			(unsigned long long)m.accounts);
	mk_buf_free(&error);
	return r;
}

static const struct mk_command import_command = { .size = sizeof(struct mk_command), .name = "account import",
	.doc = "Creates accounts from XML (XEP-0227), with their passwords. Accounts that are here already "
		"stay as they are, so an import that was interrupted goes on when it is repeated.",
	.args = args_import, .run = run_import, .place = MK_CMD_HERE,
	.result = "[what, count:int, result, example]" };

static void verify_row(struct moving *m, const char *address, const char *what, const char *item, uint64_t n,
	const char *result)
{
	struct mk_cmd *c = m->c;

	m->has_rows = true;
	mk_cmd_row(c);
	mk_cmd_str(c, "address", address);
	mk_cmd_str(c, "what", what);
	mk_cmd_str(c, "item", item);
	mk_cmd_int(c, "count", (int64_t)n);
	mk_cmd_str(c, "result", result);
}

static void add_difference(void *arg, const struct mk_jid *user, const char *what, const char *item,
	const char *result)
{
	verify_row(arg, mk_jid_full(user), what, item, 1, result);
}

static void add_sum(void *arg, const char *what, uint64_t n, const char *result, const char *example)
{
	verify_row(arg, example, what, NULL, n, result);
}

static const struct mk_arg args_verify[] = {
	{ "file", MK_ARG_FILE, false, "an exported file; - for standard input" },
	{ "address", MK_ARG_JID, true, "an account, or a domain; all that the file has if it is left out" },
	PROGRESS_ARG, SOURCE_ARG, MARKS_ARG, { 0 }
};

static int run_verify(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	int fd = mk_cmd_file(c), r;
	struct moving m = moving_begin(c, fd);
	struct portable_conf conf = { i, c, .only = mk_cmd_arg_jid(c, "address"), .row = add_sum,
		.arg = &m, .is_trial = true, .differs = add_difference, .progress = progress,
		.sends_marks = mk_cmd_flag(c, "marks") };
	struct mk_buf error = { 0 };

	if (fd < 0)
		return fd;
	conf.source = mk_cmd_arg(c, "source");
	r = portable_import(st, fd, &conf, &error);
	if (r < 0)
		mk_cmd_fail(c, r, "%s", mk_buf_z(&error));
	else if (!m.has_rows)
		r = mk_cmd_fail(c, -MK_ENOENT, "there are no such accounts in it");
	mk_buf_free(&error);
	return r;
}

static const struct mk_command verify_command = { .size = sizeof(struct mk_command), .name = "account verify",
	.doc = "Compares the accounts and rooms of an XML file (XEP-0227) with those here, and names each "
		"difference. It changes nothing.",
	.args = args_verify, .run = run_verify, .place = MK_CMD_HERE,
	.result = "[address, what, item, count:int, result]" };

static int start(struct mk_inst *i)
{
	int r = aside_start(i);

	if (r == 0 && (r = aside_move_start(i)) == 0)
		mk_inst_set_data(i, mk_job_pool_new("import", THREADS));
	return r;
}

static void stop(struct mk_inst *i)
{
	struct mk_job_pool *pool = mk_inst_data(i);

	mk_job_pool_free(&pool);
}

static const struct mk_command *const commands[] = { &export_command, &import_command, &verify_command,
	&csv_command, &csv_text_command, &aside_list_command, &aside_export_command, &aside_erase_command,
	NULL };
static const struct mk_table *const tables[] = { &baseline_table, &marks_table, &aside_table,
	&aside_item_table, &source_domain_table, NULL };

MK_PLUGIN(portable, "portable", .flags = MK_PLUGIN_GLOBAL, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Imports and exports accounts (XEP-0227). The server starts it by itself.",
	.tables = tables, .commands = commands, .start = start, .stop = stop)
