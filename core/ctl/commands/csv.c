/*
 * ctl/commands/csv.c - accounts from a table: lines USER,DOMAIN,PASSWORD (RFC 4180)
 *
 * meerkatctl opens the file. Over HTTP it is a file of the server's, and only a name with the extension .csv
 * is opened: what can't be read as an account may be told, and that must never be somebody's key.
 */
#include "ctl/commands/commands.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meerkat/auth.h>
#include "base/file.h"
#include "base/log.h"
#include "domain/domain.h"
#include "store/store.h"
#include "base/ban.h"

#define ENDING ".csv"
#define MOST   (64u << 20)             /* bytes of a file                       */

enum { USER, DOMAIN, PASSWORD, FIELDS, COLUMNS_MAX = 64 };

struct table {
	char *at, separator;
	int64_t line;                  /* the number of the one at `at`         */
	unsigned column[FIELDS];       /* where each field stands               */
	unsigned columns;              /* FIELDS, or as many as the header has  */
	struct mk_buf copy;            /* of the last record's line             */
};
struct record {
	struct mk_str line, cell[COLUMNS_MAX], field[FIELDS];
	uint32_t n, filled;            /* cells; those up to the last one that is not empty */
	int64_t number;
};

/* The first comma, semicolon or tab that the first line has twice. */
static char separator_of(const char *text)
{
	text += strspn(text, "\r\n");
	size_t n = strcspn(text, "\r\n");

	for (size_t k = 0; k < n; k++)
		if (strchr(",;\t", text[k]) != NULL && memchr(text + k + 1, text[k], n - k - 1) != NULL)
			return text[k];
	return ',';
}

/* A field, in place: without its quotes, and with a NUL behind it. Returns what ends it. */
static char take_field(struct table *t, struct mk_str *out)
{
	char *p = t->at, *to = p, end;
	bool is_quoted = *p == '"';

	p += is_quoted;
	for (*out = (struct mk_str){ to, 0 }; *p != '\0'; *to++ = *p++) {
		if (is_quoted && *p == '"' && *++p != '"')
			is_quoted = false;
		if (!is_quoted && (*p == t->separator || *p == '\n' || *p == '\0'))
			break;
		t->line += *p == '\n';
	}
	end = *p;
	t->at = p + (end != '\0');
	t->line += end == '\n';
	if (end != t->separator && to > out->p && to[-1] == '\r')
		to--;
	*to = '\0';
	out->n = (size_t)(to - out->p);
	return end;
}

/* Skips rows whose cells are all empty. False: there is no further record. */
static bool take_record(struct table *t, struct record *r)
{
	struct mk_str cell;
	char end;

	do {
		if (*t->at == '\0')
			return false;
		mk_buf_clear(&t->copy);
		mk_buf_add(&t->copy, t->at, strcspn(t->at, "\r\n"));
		*r = (struct record){ .line = { mk_buf_z(&t->copy), t->copy.n }, .number = t->line };
		do {
			end = take_field(t, &cell);
			if (r->n < COLUMNS_MAX)
				r->cell[r->n] = cell;
			r->n++;
			r->filled = cell.n != 0 ? r->n : r->filled;
		} while (end == t->separator);
	} while (r->filled == 0);
	for (unsigned k = 0; k < FIELDS; k++)
		r->field[k] = r->cell[t->column[k]];
	return true;
}

/* Whether the record names the columns; then they are in its order. Of two names, the later one here wins. */
static bool take_header(struct table *t, const struct record *r)
{
	static const struct { const char *name; unsigned field; } names[] = {
		{ "name", USER }, { "login", USER }, { "user", USER }, { "username", USER },
		{ "server", DOMAIN }, { "host", DOMAIN }, { "domain", DOMAIN },
		{ "pass", PASSWORD }, { "password", PASSWORD } };
	unsigned column[FIELDS] = { 0 }, found = 0;

	for (size_t x = 0; x < sizeof names / sizeof *names; x++)
		for (unsigned k = 0; k < r->filled && k < COLUMNS_MAX; k++)
			if (r->cell[k].n != 0 && strcasecmp(r->cell[k].p, names[x].name) == 0) {
				column[names[x].field] = k;
				found |= 1u << names[x].field;
			}
	if (found != (1u << FIELDS) - 1)
		return false;
	memcpy(t->column, column, sizeof column);
	t->columns = r->filled;
	return true;
}

/* Excel may name the separator in a first line "sep=;", and ends lines with CR alone on a Mac. */
static struct table table_of(char *text)
{
	struct table t = { .at = text, .separator = separator_of(text), .line = 1,
		.column = { USER, DOMAIN, PASSWORD }, .columns = FIELDS };

	if (strchr(text, '\n') == NULL)
		for (char *p = text; (p = strchr(p, '\r')) != NULL;)
			*p = '\n';
	if (strncasecmp(text, "sep=", 4) == 0 && strcspn(text, "\r\n") == 5) {
		t.separator = text[4];
		t.at += 5;
	}
	return t;
}

/* Makes the account; *jid_out: if there could be one. */
static const char *make(struct mk_store *st, const struct record *r, struct mk_jid **jid_out)
{
	struct mk_buf text = { 0 };
	int e = -MK_EJID;

	mk_buf_printf(&text, "%s@%s", r->field[USER].p, r->field[DOMAIN].p);
	if (r->field[USER].n != 0 && r->field[DOMAIN].n != 0)
		e = mk_jid_parsez(mk_buf_z(&text), jid_out);
	mk_buf_free(&text);
	if (e == 0 && !mk_jid_is_bare(*jid_out))
		mk_jid_unref(jid_out);
	if (e < 0 || *jid_out == NULL)
		return "invalid-jid";
	if (r->field[PASSWORD].n == 0)
		return "empty-password";
	e = mk_account_set_password(st, *jid_out, r->field[PASSWORD], true);
	return e == 0 ? "created" : e == -MK_EEXIST ? "exists" : e == -MK_EAGAIN || e == -MK_EIO ? NULL
		: "not-allowed";
}

/* In a wrong line any field may be the password. So only an address of one of our domains is told. */
static void tell(struct mk_cmd *c, const struct record *r, const struct mk_jid *jid, const char *result)
{
	char line[32];

	snprintf(line, sizeof line, "line %lld", (long long)r->number);
	mk_cmd_row(c);
	if (mk_cmd_flag(c, "verbatim"))
		mk_cmd_str(c, "user", jid != NULL ? mk_jid_full(jid) : r->line.p);
	else
		mk_cmd_str(c, "user", jid != NULL && mk_domain_of(jid) != NULL ? mk_jid_full(jid) : line);
	mk_cmd_str(c, "result", result);
}

static int add_all(struct mk_cmd *c, struct mk_store *st, char *text)
{
	struct mk_cmd_going going = { c, mk_now_usec() };
	struct table t = table_of(text);
	struct record r;
	int64_t made = 0;
	int e = 0;
	bool more = take_record(&t, &r);

	if (more && take_header(&t, &r))
		more = take_record(&t, &r);
	if (t.columns > FIELDS)
		mk_buf_printf(&c->warning, "%u columns were not read: only user, domain and password are\n",
			t.columns - FIELDS);
	if (!more)
		mk_cmd_none(c, "there are no accounts in it");
	for (; e == 0 && more; more = take_record(&t, &r)) {
		struct mk_jid *jid = NULL;
		const char *result = r.n < t.columns || r.filled > t.columns ? "invalid-record"
			: make(st, &r, &jid);

		if (result == NULL || !mk_cmd_goes_on(&going)) {
			e = mk_cmd_fail(c, -MK_EAGAIN, "it ended early: storage does not answer, or the "
				"server is stopping. The same command goes on behind the %lld accounts that "
				"it made", (long long)made);
		} else {
			made += strcmp(result, "created") == 0;
			tell(c, &r, jid, result);
		}
		mk_jid_unref(&jid);
		mk_store_job_end(st);
	}
	mk_log(NULL, MK_NOTICE, "accounts were imported", "accounts=%lld", (long long)made);
	if (t.copy.p != NULL)
		explicit_bzero(t.copy.p, t.copy.cap);
	mk_buf_free(&t.copy);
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
 * NULL after a failure that is told. */
static char *read_file(struct mk_cmd *c, const char *name, size_t *n_out)
{
	struct mk_buf path = { 0 };
	struct stat s;
	char *text = NULL;
	int fd;

	if (c->file >= 0) {
		if ((text = mk_file_text(c->file, MOST, n_out)) == NULL)
			mk_cmd_fail(c, -MK_EINVAL, "%s: %s", name, mk_file_error(errno));
		return text;
	}
	if (!is_named_csv(name)) {
		mk_cmd_fail(c, -MK_EINVAL, "the name of the file must end in " ENDING);
		return NULL;
	}
	mk_buf_printf(&path, "%s%s%s", *name != '/' ? mk_server->config()->data_dir : "",
		*name != '/' ? "/" : "", name);
	fd = open(mk_buf_z(&path), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
	if (fd < 0)
		mk_cmd_fail(c, -MK_ENOENT, "%s: %s", mk_buf_z(&path), mk_file_error(errno));
	else if (fstat(fd, &s) < 0 || !S_ISREG(s.st_mode))
		mk_cmd_fail(c, -MK_EINVAL, "%s is no file", mk_buf_z(&path));
	else if ((text = mk_file_text(fd, MOST, n_out)) == NULL)
		mk_cmd_fail(c, -MK_EINVAL, "%s: %s", mk_buf_z(&path), mk_file_error(errno));
	if (fd >= 0)
		close(fd);
	mk_buf_free(&path);
	return text;
}

static const struct mk_arg args_csv[] = {
	{ "file", MK_ARG_TEXT, false, "a file that meerkatctl can read, or -; else a file on the server, "
		"NAME.csv, in its data folder or with a whole path" },
	{ "verbatim", MK_ARG_FLAG, true, "tell wrong lines as they stand, with their passwords, and "
		"not by their numbers" },
	{ 0 }
};
COMMAND(account_import_csv, "account import-csv", "POST /accounts/import-csv",
	"Creates accounts from lines USER,DOMAIN,PASSWORD. Those that are here already stay as they are.",
	args_csv, .result = "[user, result]")
{
	size_t n = 0;
	char *text = read_file(c, mk_cmd_arg(c, "file"), &n);
	int r;

	UNUSED;
	if (text == NULL)
		return c->err;
	if (!mk_utf8_valid(text, n))
		mk_buf_printf(&c->warning, "some lines are not UTF-8; save the file in that encoding\n");
	if (strlen(text) != n)
		r = mk_cmd_fail(c, -MK_EINVAL, "that is no text");
	else
		r = add_all(c, st, text);
	explicit_bzero(text, n);
	free(text);
	return r;
}

const struct mk_command *const mk_commands_csv[] = { &command_account_import_csv, NULL };
