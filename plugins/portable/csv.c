/*
 * portable/csv.c - accounts from a table: lines USER,DOMAIN,PASSWORD or JID,PASSWORD
 *
 * meerkatctl opens the file. Over HTTP it is a file of the server's, and only a name with the extension .csv
 * is opened: what can't be read as an account may be told, and that must never be somebody's key.
 * The console sends the table itself instead, for one domain.
 */
#include "portable.h"

#include <errno.h>
#include <fcntl.h>
#include <meerkat/backend.h>
#include <meerkat/rights.h>
#include <meerkat/svc/registration.h>
#include <meerkat/utf8.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../lib/first-giver/first_giver.h"
#include "csv_reader.h"

#define ENDING ".csv"
#define MOST   (64u << 20)             /* bytes of a file                       */
#define MOST_TEXT (512u << 10)         /* bytes of a table that is an argument  */

enum { USER, DOMAIN, PASSWORD, ADDRESS, FIELDS };

/* Without a column DOMAIN, the column USER has whole addresses. */
struct layout {
	int column[FIELDS];            /* -1: the table has none                */
	unsigned columns;              /* 0: no header was found                */
	bool has_two_names;            /* an address, which is read, and a name */
};
struct run {
	struct mk_cmd *cmd;
	struct mk_store *st;
	const char *domain;            /* of all accounts; NULL: any            */
	struct mk_json *previewed;     /* in a dry run: its keys are the new addresses so far */
};
struct short_passwords { int64_t count, first_line; };
struct outcome {
	const char *result;            /* a code for programs; NULL: storage has failed */
	const char *reason;            /* for people; it never quotes the line  */
};

/* Ignores case, and the gap in "User name" or "user_name". */
static bool is_heading(const char *cell, const char *name)
{
	for (; *name != '\0'; cell++, name++) {
		cell += strspn(cell, " _-");
		if (strncasecmp(cell, name, 1) != 0)
			return false;
	}
	return *cell == '\0';
}

static bool names_our_domain(const struct csv_cell *cell)
{
	struct mk_jid *jid = NULL;
	bool is_ours = mk_jid_parsez(cell->text.p, &jid) == 0 && mk_domain_type(jid) != NULL;

	mk_jid_unref(&jid);
	return is_ours;
}

/* Whether the record names the columns. Of two names for a field, the later one here wins. */
static bool take_header(const struct csv_record *r, struct layout *out)
{
	static const struct { const char *name; unsigned field; } names[] = {
		{ "account", USER }, { "name", USER }, { "login", USER }, { "user", USER },
		{ "username", USER }, { "address", ADDRESS }, { "jid", ADDRESS },
		{ "server", DOMAIN }, { "host", DOMAIN }, { "domain", DOMAIN },
		{ "pass", PASSWORD }, { "password", PASSWORD } };
	struct layout l = { { -1, -1, -1, -1 }, r->filled, false };

	for (size_t x = 0; x < sizeof names / sizeof *names; x++)
		for (unsigned k = 0; k < r->filled && k < CSV_COLUMNS; k++)
			if (is_heading(r->cell[k].text.p, names[x].name))
				l.column[names[x].field] = (int)k;
	if (l.column[ADDRESS] >= 0 && (l.column[USER] < 0 || l.column[DOMAIN] < 0)) {
		l.has_two_names = l.column[USER] >= 0;
		l.column[USER] = l.column[ADDRESS];
		l.column[DOMAIN] = -1;
	}
	/* "user,example.org,password" is an account. */
	if (l.column[USER] < 0 || l.column[PASSWORD] < 0 || names_our_domain(&r->cell[1]))
		return false;
	*out = l;
	return true;
}

/* In "ann@example.org,example.org," the password is missing: the domain must not become it. */
static struct layout layout_without_header(const struct csv_record *r)
{
	if (r->filled <= 2 && strchr(r->cell[0].text.p, '@') != NULL &&
	    (r->n < 3 || !names_our_domain(&r->cell[1])))
		return (struct layout){ { 0, -1, 1, -1 }, 2, false };
	return (struct layout){ { 0, 1, 2, -1 }, 3, false };
}

/* These two return what is wrong, or NULL. */
static const char *check_cells(const struct csv_record *r, const struct layout *l, bool has_header)
{
	if (r->has_open_quote)
		return "a cell begins with a quote, but does not end with one";
	if (r->filled > l->columns)
		return "too many cells; name all columns in a header, and quote a password with a separator";
	if (r->n >= l->columns)
		return NULL;
	return has_header ? "fewer cells than the header has"
		: "expected user@domain,password or user,domain,password, or the header user,password";
}

static const char *take_address(const struct csv_record *r, const struct layout *l,
	const char *default_domain, struct mk_jid **out)
{
	const char *user = r->cell[l->column[USER]].text.p;
	const char *domain = l->column[DOMAIN] >= 0 ? r->cell[l->column[DOMAIN]].text.p : NULL;
	struct mk_buf text = { 0 };

	/* A list of members has postal addresses, and a town must not become an account. */
	if (l->has_two_names && strchr(user, '@') == NULL)
		return "the address is not user@domain; remove that column to use the names instead";
	if (*user == '\0')
		return "the user name is empty";
	if (domain == NULL && strchr(user, '@') == NULL)
		domain = default_domain;
	if (domain != NULL ? *domain == '\0' : strchr(user, '@') == NULL)
		return "the domain is missing; write user@domain, or fill a column named domain";
	if (domain != NULL && strchr(user, '@') != NULL)
		return "only a password may follow user@domain; quote it if it has a separator";
	mk_buf_addz(&text, user);
	if (domain != NULL)
		mk_buf_printf(&text, "@%s", domain);
	if (mk_jid_parsez(mk_buf_z(&text), out) == 0 && !mk_jid_is_bare(*out))
		mk_jid_unref(out);
	mk_buf_free(&text);
	return *out != NULL ? NULL : "not a valid address; a name has no spaces and none of \" & ' / : < >";
}

static const char *note_on_spaces(const struct csv_cell *password)
{
	if (password->is_trimmed)
		return "spaces around the password were dropped";
	if (password->text.p[0] == ' ' || password->text.p[password->text.n - 1] == ' ')
		return "the quoted password begins or ends with a space, which was kept";
	return "";
}

static int preview(const struct run *x, const struct mk_jid *jid, struct mk_str password)
{
	int r = mk_account_could_create(x->st, jid, password);

	if (r < 0)
		return r;
	if (mk_json_get(x->previewed, mk_jid_full(jid)) != NULL)
		return -MK_EEXIST;
	mk_json_put(x->previewed, mk_jid_full(jid), mk_json_new_bool(true));
	return 0;
}

static struct outcome create(const struct run *x, const struct mk_jid *jid, const struct csv_cell *password)
{
	const bool is_dry_run = x->previewed != NULL;

	if (x->domain != NULL && !mk_str_eqz(mk_jid_domain(jid), x->domain))
		return (struct outcome){ "not-allowed", "the address is in another domain" };
	if (x->domain != NULL && mk_account_outranks(jid, mk_cmd_asked_by(x->cmd)))
		return (struct outcome){ "not-allowed", "the address has more rights than you" };
	if (password->text.n == 0)
		return (struct outcome){ "empty-password", "the password is empty" };
	switch (is_dry_run ? preview(x, jid, password->text)
		: mk_account_set_password(x->st, jid, password->text, true)) {
	case 0:
		return (struct outcome){ is_dry_run ? "new" : "created", note_on_spaces(password) };
	case -MK_EEXIST:
		return (struct outcome){ "exists", "its password was not changed" };
	case -MK_EAGAIN:
	case -MK_EIO:
		return (struct outcome){ 0 };
	case -MK_EINVAL:
		return (struct outcome){ "not-allowed",
			"the password is not UTF-8, or has a forbidden character such as a line break" };
	default:
		return (struct outcome){ "not-allowed", mk_domain_type(jid) == NULL
			? "the domain is not one of this server's" : "this domain takes no new accounts" };
	}
}

/* The rules of the plugin register bind no administrator, who may be bringing old passwords along. */
static bool is_short(const struct mk_jid *jid, struct mk_str password)
{
	struct mk_inst *giver;
	const struct mk_registration_svc *svc = service_at(mk_jid_domain(jid), "registration", &giver);

	return svc != NULL && (int64_t)mk_utf8_count(password) < svc->password_min(giver);
}

/* Sets *jid_out if the record has a valid address. */
static struct outcome import(const struct run *x, const struct csv_record *r, const struct layout *header,
	struct short_passwords *weak, struct mk_jid **jid_out)
{
	struct layout l = header->columns != 0 ? *header : layout_without_header(r);
	const char *fault = check_cells(r, &l, header->columns != 0);

	if (fault != NULL)
		return (struct outcome){ "invalid-record", fault };
	if ((fault = take_address(r, &l, x->domain, jid_out)) != NULL)
		return (struct outcome){ "invalid-jid", fault };
	const struct csv_cell *password = &r->cell[l.column[PASSWORD]];
	const struct outcome o = create(x, *jid_out, password);
	const bool is_new = mk_streq(o.result, "new") || mk_streq(o.result, "created");

	if (is_new && is_short(*jid_out, password->text) && weak->count++ == 0)
		weak->first_line = r->number;
	return o;
}

/* In a wrong line any field may be the password. So only an address of one of our domains is told. */
static void tell(struct mk_cmd *c, const struct csv_record *r, const struct mk_jid *jid, struct outcome o)
{
	char line[32];

	snprintf(line, sizeof line, "line %lld", (long long)r->number);
	mk_cmd_row(c);
	if (mk_cmd_flag(c, "verbatim"))
		mk_cmd_str(c, "user", jid != NULL ? mk_jid_full(jid) : r->line);
	else
		mk_cmd_str(c, "user", jid != NULL && mk_domain_type(jid) != NULL ? mk_jid_full(jid) : line);
	mk_cmd_str(c, "result", o.result);
	mk_cmd_str(c, "reason", o.reason);
}

static void warn_of_unread_columns(struct mk_cmd *c, const struct layout *header)
{
	unsigned used = header->column[DOMAIN] >= 0 ? 3 : 2;

	if (header->columns > used)
		mk_cmd_warn(c, "%u %s not read: only the address and the password are\n",
			header->columns - used, header->columns - used == 1 ? "column was" : "columns were");
}

static int add_all(const struct run *x, char *text)
{
	struct mk_cmd *c = x->cmd;
	struct csv table = csv_open(text);
	struct csv_record r;
	struct layout header = { 0 };
	struct short_passwords weak = { 0 };
	bool may_be_header = true, is_empty = true;
	int64_t made = 0;
	int e = 0;

	while (e == 0 && csv_next(&table, &r)) {
		struct mk_jid *jid = NULL;
		struct outcome o;

		if (may_be_header && header.columns == 0 && take_header(&r, &header))
			continue;
		o = import(x, &r, &header, &weak, &jid);
		may_be_header &= jid == NULL;          /* a title may stand above it    */
		is_empty = false;
		if (o.result == NULL || !mk_cmd_goes_on(c)) {
			e = mk_cmd_fail(c, -MK_EAGAIN, "it ended early: storage does not answer, or the "
				"server is stopping. The same command goes on behind the %lld accounts that "
				"it made", (long long)made);
		} else {
			made += strcmp(o.result, "created") == 0;
			tell(c, &r, jid, o);
		}
		mk_jid_unref(&jid);
		mk_store_job_end(x->st);
	}
	warn_of_unread_columns(c, &header);
	if (weak.count != 0)
		mk_cmd_warn(c, "passwords shorter than register.password_min: %lld, the first in line %lld\n",
			(long long)weak.count, (long long)weak.first_line);
	if (is_empty)
		mk_cmd_none(c, "there are no accounts in it");
	if (x->previewed == NULL)
		mk_log(NULL, MK_NOTICE, "accounts were imported", "accounts=%lld", (long long)made);
	csv_close(&table);
	return e;
}

/* Further extensions may follow, as in users.csv.1. */
static bool is_named_csv(const char *path)
{
	const char *slash = strrchr(path, '/'), *name = slash != NULL ? slash + 1 : path;
	const char *last = strrchr(name, '.');

	return last != name && (mk_streq(last, ENDING) || strstr(name, ENDING ".") != NULL);
}

/* What the caller has opened; else a path from the data folder on, or an absolute one.
 * A failure is told to c. */
static int read_file(struct mk_cmd *c, const char *name, struct mk_buf *text)
{
	struct mk_buf path = { 0 };
	struct stat s;
	int fd = mk_cmd_file(c), r;

	if (fd >= 0)
		return mk_cmd_read_text(c, fd, name, MOST, text);
	if (!is_named_csv(name))
		return mk_cmd_fail(c, -MK_EINVAL, "the name of the file must end in " ENDING);
	mk_buf_printf(&path, "%s%s%s", *name != '/' ? mk_data_dir() : "", *name != '/' ? "/" : "", name);
	fd = open(mk_buf_z(&path), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0)
		r = mk_cmd_fail(c, -MK_ENOENT, "%s: %s", path.p, strerror(errno));
	else if (fstat(fd, &s) < 0 || !S_ISREG(s.st_mode))
		r = mk_cmd_fail(c, -MK_EINVAL, "%s is no file", path.p);
	else
		r = mk_cmd_read_text(c, fd, path.p, MOST, text);
	if (fd >= 0)
		close(fd);
	mk_buf_free(&path);
	return r;
}

static const struct mk_arg args_csv[] = {
	{ "file", MK_ARG_TEXT, false, "a file that meerkatctl can read, or -; else a file on the server, "
		"NAME.csv, in its data folder or with a whole path" },
	{ "verbatim", MK_ARG_FLAG, true, "tell wrong lines as they stand, with their passwords, and "
		"not by their numbers" },
	{ 0 }
};

static int run_import_csv(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	struct mk_buf text = { 0 };
	int r = read_file(c, mk_cmd_arg(c, "file"), &text);

	if (r < 0)
		return r;
	mk_buf_z(&text);
	r = add_all(&(struct run){ .cmd = c, .st = st }, text.p);
	explicit_bzero(text.p, text.n);
	mk_buf_free(&text);
	return r;
}

const struct mk_command csv_command = { .size = sizeof(struct mk_command), .name = "account import-csv",
	.doc = "Creates accounts from lines JID,PASSWORD or USER,DOMAIN,PASSWORD. Existing ones stay as "
		"they are.",
	.args = args_csv, .run = run_import_csv, .place = MK_CMD_HERE, .rest = "POST /accounts/import-csv",
	.result = "[user, result, reason]" };

static int run_import_text(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	struct run x = { .cmd = c, .st = st, .domain = mk_cmd_arg(c, "domain") };
	const char *table = mk_cmd_arg(c, "table");
	struct mk_buf text = { 0 };
	int r;

	if (mk_domain_type(mk_cmd_arg_jid(c, "domain")) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "this server does not serve %s", x.domain);
	if (strlen(table) > MOST_TEXT)
		return mk_cmd_fail(c, -MK_ELIMIT, "the table is larger than %u KB", MOST_TEXT >> 10);
	if (strncmp(table, "\xef\xbb\xbf", 3) == 0)    /* a byte order mark     */
		table += 3;
	if (mk_cmd_flag(c, "dry-run"))
		x.previewed = mk_json_object();
	mk_buf_add_secret(&text, table, strlen(table) + 1);
	r = add_all(&x, text.p);
	mk_buf_free_secret(&text);
	mk_json_free(&x.previewed);
	return r;
}

static const struct mk_arg args_text[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain of the accounts" },
	{ "table", MK_ARG_SECRET, false, "the content of a CSV file; below a header, names need no domain" },
	{ "dry-run", MK_ARG_FLAG, true, "only tell what would become of each line" },
	{ 0 }
};
const struct mk_command csv_text_command = { .size = sizeof(struct mk_command),
	.name = "account import-table",
	.doc = "Creates accounts of one domain as 'account import-csv' does, from text instead of a file.",
	.args = args_text, .run = run_import_text, .place = MK_CMD_HERE,
	.who = MK_CMD_FOR_DOMAIN | MK_CMD_NO_TOKEN, .rest = "POST /domains/{domain}/accounts/import",
	.result = "[user, result, reason]" };
