/*
 * ctl/cmd.c - arguments of a command, checked, and what it answers
 *
 * Belongs to the job that runs the command.
 */
#include "ctl/cmd.h"

#include <fcntl.h>
#include <stdlib.h>
#include <meerkat/address_state.h>
#include <meerkat/audit.h>
#include <meerkat/auth.h>
#include <meerkat/carry.h>
#include <meerkat/escape.h>
#include <meerkat/export.h>
#include <meerkat/jid.h>
#include "base/assert.h"
#include "ctl/json_numbers.h"
#include "base/ban.h"

static const struct mk_arg *arg_find(const struct mk_command *c, const char *name)
{
	for (const struct mk_arg *a = c->args; a != NULL && a->name != NULL; a++)
		if (strcmp(a->name, name) == 0)
			return a;
	return NULL;
}

void mk_cmd_warn(struct mk_cmd *c, const char *fmt, ...)
{
	va_list ap;

	if (c->warning.n != 0 && c->warning.p[c->warning.n - 1] != '\n')
		mk_buf_addc(&c->warning, '\n');
	va_start(ap, fmt);
	mk_buf_vprintf(&c->warning, fmt, ap);
	va_end(ap);
}

int mk_cmd_fail(struct mk_cmd *c, int err, const char *fmt, ...)
{
	va_list ap;

	mk_buf_clear(&c->error);
	va_start(ap, fmt);
	mk_buf_vprintf(&c->error, fmt, ap);
	va_end(ap);
	c->err = err < 0 ? err : -err;
	return c->err;
}

int mk_cmd_incomplete(struct mk_cmd *c, const char *why)
{
	c->is_incomplete = true;
	return mk_cmd_fail(c, -MK_EIO, "%s", why);
}

const struct mk_arg_values *mk_cmd_values(const struct mk_command *command, const char *arg)
{
	const struct mk_arg_values *v = command->values;

	while (v != NULL && v->arg != NULL && strcmp(v->arg, arg) != 0)
		v++;
	return v != NULL && v->arg != NULL ? v : NULL;
}

static int check_words(struct mk_cmd *c, const struct mk_arg *a, const char *value)
{
	const struct mk_arg_values *v = mk_cmd_values(c->command, a->name);
	struct mk_buf all = { 0 };
	int r;

	if (v == NULL || v->words == NULL)
		return 0;
	for (const char *w = v->words; *w != '\0'; w += strcspn(w, "|"), w += *w == '|') {
		size_t n = strcspn(w, "|");
		if (strlen(value) == n && memcmp(w, value, n) == 0) {
			mk_buf_free(&all);
			return 0;
		}
		mk_buf_printf(&all, "%s%.*s", all.n != 0 ? ", " : "", (int)n, w);
	}
	r = mk_cmd_fail(c, -MK_EINVAL, "'%s' is not a valid %s: %s", value, a->name, mk_buf_z(&all));
	mk_buf_free(&all);
	return r;
}

static int check_arg(struct mk_cmd *c, const struct mk_arg *a, const json_t *v)
{
	struct mk_jid *j = NULL;
	int64_t n;

	if (mk_arg_type(a) == MK_ARG_FLAG)
		return json_is_boolean(v) ? 0 : mk_cmd_fail(c, -MK_EINVAL,
			"'%s' is a flag: yes or no", a->name);
	if (mk_arg_type(a) == MK_ARG_INT) {
		if (json_is_integer(v) || (json_is_string(v) &&
		    mk_parse_int(mk_strz(json_string_value(v)), INT64_MIN, INT64_MAX, &n) == 0))
			return 0;
		return mk_cmd_fail(c, -MK_EINVAL, "'%s' must be a whole number", a->name);
	}
	if (!json_is_string(v))
		return mk_cmd_fail(c, -MK_EINVAL, "'%s' must be text", a->name);
	if (!mk_arg_is_address(a))
		return check_words(c, a, json_string_value(v));
	if (mk_jid_parsez(json_string_value(v), &j) < 0 ||
	    (mk_arg_type(a) == MK_ARG_DOMAIN && (mk_jid_local(j).n != 0 || !mk_jid_is_bare(j)))) {
		mk_jid_unref(&j);
		return mk_cmd_fail(c, -MK_EJID, "'%s' is not a valid %s, without spaces (argument '%s')",
			json_string_value(v), mk_arg_type(a) == MK_ARG_DOMAIN
			? "domain; write it like example.org" : "address; write it like alice@example.org",
			a->name);
	}
	mk_assert(c->jid_n < sizeof c->jids / sizeof *c->jids);
	c->jid_names[c->jid_n] = a->name;
	c->jids[c->jid_n++] = j;
	return 0;
}

int mk_cmd_begin(struct mk_cmd *c, const struct mk_command *command, const json_t *args)
{
	const char *key;
	json_t *v;
	int r;

	memset(c, 0, sizeof *c);
	c->file = c->connection = -1;
	c->command = command;
	c->args = args;
	c->looked = mk_now_usec();
	json_object_foreach((json_t *)args, key, v) {
		const struct mk_arg *a = arg_find(command, key);
		if (a == NULL)
			return mk_cmd_fail(c, -MK_EINVAL, "'%s' has no argument '%s'",
				command->name, key);
		if ((r = check_arg(c, a, v)) < 0)
			return r;
	}
	for (const struct mk_arg *a = command->args; a != NULL && a->name != NULL; a++)
		if (!a->optional && mk_arg_type(a) != MK_ARG_FLAG && json_object_get(args, a->name) == NULL)
			return mk_cmd_fail(c, -MK_EINVAL, "'%s' needs the argument '%s': %s",
				command->name, a->name, a->doc);
	return 0;
}

static const char *error_code(int err)
{
	switch (-err) {
	case MK_EINVAL:    return "invalid";
	case MK_ENOENT:    return "not-found";
	case MK_EEXIST:    return "exists";
	case MK_ECONFLICT: return "conflict";
	case MK_ELIMIT:    return "limit";
	case MK_EJID:      return "jid";
	case MK_EAUTH:     return "auth";
	case MK_EPERM:     return "not-allowed";
	case MK_EAGAIN:    return "try-again";
	default:           return "failed";
	}
}

/* JSON is UTF-8: what isn't (a file's text in a message) shows its place. */
json_t *mk_text_json(const char *p, size_t n)
{
	if (mk_utf8_valid(p, n) && memchr(p, '\0', n) == NULL)
		return json_stringn_nocheck(p, n);
	char *z = mk_strndup(p, n);
	for (size_t i = 0; i < n; i++)
		if (z[i] == '\0' || (unsigned char)z[i] >= 0x80)
			z[i] = '?';
	json_t *v = json_stringn(z, n);
	mk_free(z);
	return v;
}

/* ---- rows as text ----------------------------------------------------------------------- */

static void text_string(struct mk_buf *b, const char *p, size_t n)
{
	json_t *mended = mk_utf8_valid(p, n) ? NULL : mk_text_json(p, n);

	mk_buf_add_json_string(b, (struct mk_str){ mended != NULL ? json_string_value(mended) : p, n });
	json_decref(mended);
}

static void text_key(struct mk_buf *b, const char *key)
{
	if (b->p[b->n - 1] != '{')
		mk_buf_addc(b, ',');
	text_string(b, key, strlen(key));
	mk_buf_addc(b, ':');
}

static void text_int(struct mk_buf *b, int64_t value)
{
	char digits[24];
	size_t at = sizeof digits;
	uint64_t n = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;

	do {
		digits[--at] = (char)('0' + n % 10);
		n /= 10;
	} while (n != 0);
	if (value < 0)
		digits[--at] = '-';
	mk_buf_add(b, digits + at, sizeof digits - at);
}

static void text_row(struct mk_cmd *c)
{
	mk_cmd_output_check(c, false);
	mk_buf_addz(c->into, c->row == NULL ? "[{" : "},{");
	c->row = c->rows;
}

static void text_end(struct mk_cmd *c)
{
	mk_buf_addz(c->into, c->row == NULL ? "[]" : "}]");
	if (!c->is_record || c->output == NULL || !c->output->may_spool)
		mk_cmd_output_check(c, true);
}

json_t *mk_cmd_end(struct mk_cmd *c)
{
	json_t *o = json_object();

	if (c->page != NULL)
		mk_cmd_page_end(c);
	if ((c->err == 0 || c->is_incomplete) && c->rows != NULL && c->into != NULL)
		text_end(c);
	json_object_set_new(o, "ok", json_boolean(c->err == 0));
	if (c->err != 0) {
		const char *why = c->error.n != 0 ? mk_buf_z(&c->error) : mk_strerror(-c->err);
		json_object_set_new(o, "error", mk_text_json(why, strlen(why)));
		json_object_set_new(o, "code", json_string(error_code(c->err)));
	}
	if (c->is_incomplete)
		json_object_set_new(o, "incomplete", json_true());
	if (c->err == 0 || c->is_incomplete) {
		if (c->text.n != 0)
			json_object_set_new(o, "text", mk_text_json(c->text.p, c->text.n));
		if (c->rows != NULL && c->into == NULL)
			json_object_set(o, "rows", c->rows);
		if (c->has_more)
			json_object_set_new(o, "more", json_true());
		if (c->next.n != 0)
			json_object_set_new(o, "next", mk_text_json(c->next.p, c->next.n));
		if (c->is_record)
			json_object_set_new(o, "record", json_true());
	}
	if (c->warning.n != 0)
		json_object_set_new(o, "warning", mk_text_json(c->warning.p, c->warning.n));
	json_decref(c->rows);
	for (unsigned i = 0; i < c->jid_n; i++)
		mk_jid_unref(&c->jids[i]);
	mk_buf_free(&c->text);
	mk_buf_free(&c->error);
	mk_buf_free(&c->warning);
	mk_buf_free(&c->next);
	return o;
}

const char *mk_cmd_arg(const struct mk_cmd *c, const char *name)
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, name);

	return j != NULL ? mk_jid_full(j) : json_string_value(json_object_get(c->args, name));
}

int64_t mk_cmd_arg_int(const struct mk_cmd *c, const char *name, int64_t dflt)
{
	const json_t *v = json_object_get(c->args, name);
	int64_t n = dflt;

	if (json_is_integer(v))
		return json_integer_value(v);
	if (json_is_string(v))
		mk_parse_int(mk_strz(json_string_value(v)), INT64_MIN, INT64_MAX, &n);
	return n;
}

const struct mk_jid *mk_cmd_arg_jid(const struct mk_cmd *c, const char *name)
{
	for (unsigned i = 0; i < c->jid_n; i++)
		if (strcmp(c->jid_names[i], name) == 0)
			return c->jids[i];
	return NULL;
}

const struct mk_jid *mk_cmd_arg_account(struct mk_cmd *c, const char *name, struct mk_store *st)
{
	const struct mk_jid *j = mk_cmd_arg_jid(c, name);

	if (j == NULL) {
		mk_cmd_fail(c, -MK_EINVAL, "'%s' was not given", name);
		return NULL;
	}
	if (mk_jid_local(j).n == 0 || !mk_jid_is_bare(j)) {
		mk_cmd_fail(c, -MK_EJID, "expected user@domain: %s", mk_jid_full(j));
		return NULL;
	}
	const int r = mk_region_address_has_owner(st, j);

	if (r < 0)
		mk_cmd_fail(c, r, "%s: the credential source does not answer now", mk_jid_full(j));
	else if (r == 0)
		mk_cmd_fail(c, -MK_ENOENT, "%s: no such account", mk_jid_full(j));
	else if (mk_domain_type(j) == NULL)
		mk_cmd_fail(c, -MK_ENOENT, "%s: its domain is disabled", mk_jid_full(j));
	else
		return j;
	return NULL;
}

bool mk_cmd_flag(const struct mk_cmd *c, const char *name)
{
	return json_is_true(json_object_get(c->args, name));
}

int mk_cmd_file(struct mk_cmd *c)
{
	if (c->file >= 0)
		return c->file;
	for (const struct mk_arg *a = c->command->args; a != NULL && a->name != NULL; a++)
		if (mk_arg_type(a) == MK_ARG_FILE || mk_arg_type(a) == MK_ARG_FILE_NEW)
			return mk_cmd_fail(c, -MK_EINVAL, "'%s' needs an open file from its caller, as "
				"meerkatctl passes it", c->command->name);
	return -MK_EINVAL;
}

int mk_cmd_take_over(struct mk_cmd *c)
{
	int fd = c->connection >= 0 ? fcntl(c->connection, F_DUPFD_CLOEXEC, 3) : -1;

	c->is_taken = fd >= 0;
	return fd;
}

void mk_cmd_row(struct mk_cmd *c)
{
	c->rows_n++;
	if (c->rows == NULL)
		c->rows = json_array();
	if (c->into != NULL) {
		text_row(c);
		return;
	}
	c->row = json_object();
	json_array_append_new(c->rows, c->row);
}

void mk_cmd_none(struct mk_cmd *c, const char *why)
{
	mk_assert(c->rows == NULL);
	c->rows = json_array();
	mk_cmd_text(c, "%s\n", why);
}

/* Values without a row are of one thing. */
static void begin_value(struct mk_cmd *c, const char *key)
{
	if (c->row == NULL && c->page == NULL) {
		mk_cmd_row(c);
		c->is_record = true;
	}
	if (c->into != NULL)
		text_key(c->into, key);
}

void mk_cmd_json(struct mk_cmd *c, const char *key, json_t *v)
{
	char *text;

	begin_value(c, key);
	if (c->into == NULL) {
		json_object_set_new(c->row, key, v);
		return;
	}
	text = mk_json_dumps(v, JSON_ENCODE_ANY | JSON_COMPACT);
	mk_buf_addz(c->into, text != NULL ? text : "null");
	free(text);
	json_decref(v);
}

/* Bookmarks and invitations hold the passwords of rooms. *a_out gets an arena for the result, or stays. */
static const char *redact_for_asker(const struct mk_cmd *c, const char *text, struct mk_arena **a_out)
{
	if (c->asker == NULL || !c->asker->only_reads || !c->asker->is_token || text == NULL || *text != '<')
		return text;
	*a_out = mk_arena_new();
	return mk_xml_redact(*a_out, mk_strz(text)).p;
}

void mk_cmd_str(struct mk_cmd *c, const char *key, const char *value)
{
	struct mk_arena *a = NULL;

	value = redact_for_asker(c, value, &a);
	if (c->into != NULL) {
		begin_value(c, key);
		if (value != NULL)
			text_string(c->into, value, strlen(value));
		else
			MK_BUF_LIT(c->into, "null");
	} else {
		mk_cmd_json(c, key, value != NULL ? mk_text_json(value, strlen(value)) : json_null());
	}
	mk_arena_free(&a);
}
void mk_cmd_int(struct mk_cmd *c, const char *key, int64_t value)
{
	if (c->into != NULL) {
		begin_value(c, key);
		text_int(c->into, value);
	} else {
		mk_cmd_json(c, key, json_integer(value));
	}
}
void mk_cmd_bool(struct mk_cmd *c, const char *key, bool value)
{
	if (c->into != NULL) {
		begin_value(c, key);
		mk_buf_addz(c->into, value ? "true" : "false");
	} else {
		mk_cmd_json(c, key, json_boolean(value));
	}
}

void mk_cmd_text(struct mk_cmd *c, const char *fmt, ...)
{
	size_t start = c->text.n;
	struct mk_arena *a = NULL;
	const char *shown;
	va_list ap;

	va_start(ap, fmt);
	mk_buf_vprintf(&c->text, fmt, ap);
	va_end(ap);
	shown = redact_for_asker(c, mk_buf_z(&c->text) + start, &a);
	if (shown != c->text.p + start) {
		c->text.n = start;
		mk_buf_addz(&c->text, shown);
	}
	mk_arena_free(&a);
}
