/*
 * admin/any.c - any command of meerkatctl: the client chooses one from the table, and gets a form for its
 * arguments
 */
#include "admin.h"

#include <inttypes.h>
#include <stdio.h>

#include "../lib/json-members/json_members.h"

static bool is_type(const struct mk_json *arg, const char *type)
{
	return strcmp(json_text_at(arg, "type"), type) == 0;
}

/* Files are on the machine of whoever runs meerkatctl. */
static bool is_offered(const struct mk_json *command, const struct mk_jid *domain)
{
	const struct mk_json *args = mk_json_get(command, "args");

	for (size_t k = 0; k < mk_json_count(args); k++)
		if (is_type(mk_json_at(args, k), "file") || is_type(mk_json_at(args, k), "new-file"))
			return false;
	return domain == NULL || mk_json_bool(mk_json_get(command, "for_domain"), false);
}

static const struct mk_json *find(const struct mk_json *table, struct mk_str name,
	const struct mk_jid *domain)
{
	for (size_t k = 0; k < mk_json_count(table); k++)
		if (mk_str_eqz(name, json_text_at(mk_json_at(table, k), "name")) &&
		    is_offered(mk_json_at(table, k), domain))
			return mk_json_at(table, k);
	return NULL;
}

/* ---- forms ----------------------------------------------------------------------------------- */

static int choose(const struct mk_adhoc *h, struct mk_adhoc_call *c, const struct mk_json *table,
	const struct mk_jid *domain)
{
	struct mk_elem *x = h->form(c, "Any command", "All commands of meerkatctl."),
		*f = h->field(x, "command", "list-single", "The command", NULL);

	mk_elem_add(f, "required", NULL);
	for (size_t k = 0; k < mk_json_count(table); k++) {
		const struct mk_json *command = mk_json_at(table, k);
		char label[200];

		if (!is_offered(command, domain))
			continue;
		snprintf(label, sizeof label, "%s: %s", json_text_at(command, "name"),
			json_text_at(command, "doc"));
		mk_form_add_option(f, label, json_text_at(command, "name"));
	}
	h->go_on(c, MK_ADHOC_NEXT);
	return 0;
}

static void add_field(const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_elem *x,
	const struct mk_json *arg)
{
	const struct mk_json *words = mk_json_get(mk_json_get(arg, "values"), "words");
	const char *type = is_type(arg, "flag") ? "boolean" : is_type(arg, "secret") ? "text-private"
		: is_type(arg, "words") ? "text-multi" : mk_json_count(words) != 0 ? "list-single"
		: is_type(arg, "jid") ? "jid-single" : "text-single";
	const char *domain = is_type(arg, "domain") ? mk_jid_full(h->to(c)) : NULL;
	struct mk_elem *f = h->field(x, json_text_at(arg, "name"), type, json_text_at(arg, "doc"), domain);

	for (size_t k = 0; k < mk_json_count(words); k++)
		mk_form_add_option(f, NULL, mk_json_text(mk_json_at(words, k), ""));
	if (!mk_json_bool(mk_json_get(arg, "optional"), false))
		mk_elem_add(f, "required", NULL);
}

static int ask_for_args(const struct mk_adhoc *h, struct mk_adhoc_call *c, const struct mk_json *command)
{
	const struct mk_json *args = mk_json_get(command, "args");
	struct mk_elem *x = h->form(c, json_text_at(command, "name"), json_text_at(command, "doc"));

	for (size_t k = 0; k < mk_json_count(args); k++)
		add_field(h, c, x, mk_json_at(args, k));
	h->go_on(c, MK_ADHOC_COMPLETE);
	return 0;
}

static struct mk_json *args_of(const struct mk_adhoc *h, struct mk_adhoc_call *c,
	const struct mk_json *command)
{
	const struct mk_json *args = mk_json_get(command, "args");
	struct mk_json *o = mk_json_object();

	for (size_t k = 0; k < mk_json_count(args); k++) {
		const struct mk_json *arg = mk_json_at(args, k);
		struct mk_str v = admin_lines(h, c, json_text_at(arg, "name"));
		bool is = false;

		if (v.n == 0)
			continue;
		if (is_type(arg, "flag") && mk_form_bool(v, &is) == 0)
			mk_json_put(o, json_text_at(arg, "name"), mk_json_new_bool(is));
		else
			mk_json_put(o, json_text_at(arg, "name"), mk_json_new_text(v));
	}
	return o;
}

/* ---- the answer ------------------------------------------------------------------------------ */

static const char *write_value(struct mk_arena *a, const struct mk_json *v)
{
	const char *text = mk_json_text(v, NULL);
	struct mk_str json;

	if (text != NULL)
		return text;
	if (mk_json_type_of(v) == MK_JSON_NULL)
		return "";
	json = mk_json_write(a, v);
	return mk_arena_strndup(a, json.p, json.n);
}

struct row { struct mk_elem *x; struct mk_arena *a; bool is_head; };
static bool add_column(void *arg, const char *key, const struct mk_json *value)
{
	const struct row *r = arg;

	mk_form_add_field(r->x, key, r->is_head ? "text-single" : NULL, r->is_head ? key : NULL,
		r->is_head ? NULL : write_value(r->a, value));
	return true;
}

/* XEP-0004 3.4: a table; of one thing, its fields. */
static void show(const struct mk_adhoc *h, struct mk_adhoc_call *c, const struct mk_json *answer)
{
	const struct mk_json *rows = mk_json_get(answer, "rows");
	const char *text = json_optional_at(answer, "text");
	struct row r = { .a = h->arena(c) };
	struct mk_elem *x;

	if (text != NULL)
		h->note(c, MK_ADHOC_INFO, text);
	if (mk_json_count(rows) == 0)
		return;
	x = mk_form_add(h->command(c), "result", NULL);
	if (mk_json_bool(mk_json_get(answer, "record"), false)) {
		r.x = x;
		mk_json_each(mk_json_at(rows, 0), add_column, &r);
		return;
	}
	r.x = mk_elem_add(x, "reported", NULL);
	r.is_head = true;
	mk_json_each(mk_json_at(rows, 0), add_column, &r);
	r.is_head = false;
	for (size_t k = 0; k < mk_json_count(rows); k++) {
		r.x = mk_elem_add(x, "item", NULL);
		mk_json_each(mk_json_at(rows, k), add_column, &r);
	}
}

int run_any(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st)
{
	const struct mk_jid *domain = admin_of(i, h, c);
	const struct mk_json *table = mk_json_get(h->told(c, 0), "rows"), *command, *answer = h->told(c, 1);

	if (admin_lacks_code(i, h, c, st))
		return 0;
	/* Plugins come and go: the table is asked for in each stage. */
	if (h->told(c, 0) == NULL)
		return h->ask(c, NULL, "commands", NULL);
	if (h->stage(c) == 0)
		return choose(h, c, table, domain);
	command = find(table, h->value(c, "command", 0), domain);
	if (command == NULL)
		return h->fail(c, MK_ERR_BAD_REQUEST, "There is no such command.");
	if (h->stage(c) == 1 && mk_json_count(mk_json_get(command, "args")) != 0)
		return ask_for_args(h, c, command);
	if (answer == NULL)
		return h->ask(c, domain, json_text_at(command, "name"), args_of(h, c, command));
	if (!mk_json_bool(mk_json_get(answer, "ok"), false))
		return admin_failed(h, c, answer);
	show(h, c, answer);
	admin_note_more(h, c, json_text_at(command, "name"), answer);
	return 0;
}
