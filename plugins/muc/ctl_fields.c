/*
 * muc/ctl_fields.c - turns the room settings of a command into a form
 *
 * A room skips unknown fields, as XEP-0004 demands. A command refuses them, since a typo could leave a room
 * open. Runs in the command's job.
 */
#include "ctl_fields.h"

#include <strings.h>

struct reader {
	struct mk_cmd *cmd;
	struct mk_arena *arena;
	const struct config_limits *limits;
	struct mk_elem *form;
	int err;
};

/* "1", "0", or NULL if value is no boolean. Tables of meerkatctl say yes and no. */
static const char *as_bool(const char *value)
{
	static const char *const words[] = { "0", "1", "false", "true", "no", "yes", "off", "on" };

	for (size_t k = 0; k < sizeof words / sizeof *words; k++)
		if (strcasecmp(value, words[k]) == 0)
			return words[k % 2];
	return NULL;
}

/* Translates the names that `muc info` prints, and where necessary their values. */
static const char *translate(const char *name, const char **value)
{
	const char *flag = as_bool(*value);

	for (const struct field *f = room_fields; f->var != NULL; f++) {
		if (!mk_streq(name, f->command))
			continue;
		if (f->kind == FIELD_CHOICE && flag != NULL)
			*value = f->words[*flag == '1'].word;
		return f->kind == FIELD_PROTECTED && flag == NULL ? "roomsecret" : f->var;
	}
	return name;
}

static void add_value(struct reader *r, const char *name, const char *value)
{
	struct form_field f = form_find(translate(name, &value), r->limits);

	if (f.var == NULL) {
		r->err = mk_cmd_fail(r->cmd, -MK_EINVAL,
			"a room has no setting '%s'; 'muc config ROOM' lists the settings", name);
		return;
	}
	struct mk_elem *field = mk_form_field(r->form, f.var);

	if (field == NULL && f.lacks != NULL)
		mk_cmd_warn(r->cmd, "'%s' has no effect without %s", name, f.lacks);
	if (field == NULL)
		field = mk_form_add_field(r->form, f.var, NULL, NULL, NULL);
	else if (!f.is_list && mk_form_value(r->form, f.var, 1).p == NULL)
		mk_cmd_warn(r->cmd, "'%s' is given more than once; the first value counts", name);
	/* `muc config` prints a list with spaces between its values. */
	for (const char *space; f.is_list && (space = strchr(value, ' ')) != NULL; value = space + 1)
		mk_form_add_value(field, (struct mk_str){ value, (size_t)(space - value) });
	mk_form_add_value(field, mk_strz(f.is_bool && as_bool(value) != NULL ? as_bool(value) : value));
}

static void add_json_value(struct reader *r, const char *name, const struct mk_json *v)
{
	enum mk_json_type type = mk_json_type_of(v);

	if (type == MK_JSON_NULL || type == MK_JSON_ARRAY || type == MK_JSON_OBJECT)
		r->err = mk_cmd_fail(r->cmd, -MK_EINVAL,
			"the field '%s' needs a text, number or boolean, or a list of them", name);
	else
		add_value(r, name, type == MK_JSON_TEXT ? mk_json_text(v, "") : mk_json_write(r->arena, v).p);
}

static bool add_json_field(void *arg, const char *name, const struct mk_json *v)
{
	struct reader *r = arg;

	if (mk_json_type_of(v) != MK_JSON_ARRAY)
		add_json_value(r, name, v);
	else if (mk_json_count(v) == 0)
		add_value(r, name, "");
	else
		for (size_t k = 0; k < mk_json_count(v) && r->err == 0; k++)
			add_json_value(r, name, mk_json_at(v, k));
	return r->err == 0;
}

static int read_json(struct reader *r, const char *text)
{
	struct mk_json *all = NULL;

	if (mk_json_read(mk_strz(text), NULL, &all) < 0)
		return mk_cmd_fail(r->cmd, -MK_EINVAL, "the fields begin with '{', but are no JSON object");
	mk_json_each(all, add_json_field, r);
	mk_json_free(&all);
	return r->err;
}

/* Quotes around two settings make the second one a part of the first one's value. */
static void warn_of_further_settings(const struct reader *r, const char *name, const char *value)
{
	for (const char *at = value; (at = strchr(at, ' ')) != NULL;) {
		size_t n = strcspn(++at, " =");
		const char *word = mk_arena_strndup(r->arena, at, n), *any = "";

		if (at[n] == '=' && form_find(translate(word, &any), r->limits).var != NULL)
			mk_cmd_warn(r->cmd, "'%s' was not set, because it is inside the value of '%s'", word,
				name);
	}
}

int fields_read(struct mk_cmd *c, struct mk_arena *a, const struct config_limits *l, const char *words,
	struct mk_elem *x)
{
	struct reader r = { c, a, l, x, 0 };

	if (*words == '{')
		return read_json(&r, words);
	while (*words != '\0' && r.err == 0) {
		size_t n = strcspn(words, "\n");
		char *line = mk_arena_strndup(a, words, n), *equals = strchr(line, '=');

		if (equals == NULL || equals == line)
			return mk_cmd_fail(c, -MK_EINVAL, "'%s' must have the form FIELD=VALUE", line);
		*equals = '\0';
		add_value(&r, line, equals + 1);
		warn_of_further_settings(&r, line, equals + 1);
		words += n + (words[n] == '\n');
	}
	return r.err;
}

int fields_check_new(struct mk_cmd *c, const struct config_limits *l, const struct mk_elem *x)
{
	struct form_jids admins = { 0 }, owners = { 0 };
	struct config config = { 0 };
	const char *why = "";
	uint16_t error = form_apply(x, l, &config, &admins, &owners, &why);

	config_clear(&config);
	form_jids_clear(&admins);
	form_jids_clear(&owners);
	return error != 0 ? mk_cmd_fail(c, -MK_EINVAL, "the room was not created: %s", why) : 0;
}
