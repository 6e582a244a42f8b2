/*
 * muc-light/config.c - see config.h
 */
#include "config.h"

#include <ctype.h>
#include <stdlib.h>

#include "../lib/command-results/json_command.h"

static const struct mk_conf_item field_items[] = {
	MK_CONF_E(struct field, type, "text", FIELD_TYPES, "What its values are."),
	{ "default", MK_CONF_STRING, MK_CONF_RELOAD, offsetof(struct field, dflt), "", NULL,
		"Its value in rooms where nobody has set it.", NULL },
	MK_CONF_LST(struct field, values, NULL, NULL,
		"The only values that it takes. Empty: all of its type."),
	MK_CONF_E(struct field, means, "nothing", FIELD_MEANS,
		"Which setting of the service a boolean field replaces in its room."),
	{ 0 }
};
const struct mk_conf_schema field_schema = MK_CONF_SCHEMA(struct field, field_items);

static const struct field untitled = { .dflt = "Untitled" }, empty = { .dflt = "" };
static const struct field app_data = { .type = FIELD_OBJECT, .dflt = "" };
static const struct mk_conf_entry usual[] = { { "roomname", &untitled }, { "subject", &empty } };
static const struct mk_conf_map usual_fields = { usual, 2 };

const struct mk_conf_map *config_fields(const struct mk_conf_map *set)
{
	return set->n != 0 ? set : &usual_fields;
}

/* A field's name is used as an XML element name. */
bool field_name_ok(const char *name)
{
	if (!isalpha((unsigned char)*name) && *name != '_')
		return false;
	for (const char *p = name; *p != '\0'; p++)
		if (!isalnum((unsigned char)*p) && strchr("_-.", *p) == NULL)
			return false;
	return strcmp(name, "version") != 0 && strcmp(name, "prev-version") != 0;
}

static bool is_number(struct mk_str value)
{
	char text[64], *end;

	if (value.n == 0 || value.n >= sizeof text || isspace((unsigned char)*value.p))
		return false;
	memcpy(text, value.p, value.n);
	text[value.n] = '\0';
	return strspn(text, "+-.0123456789eE") == value.n && (strtod(text, &end), *end == '\0');
}

static bool is_listed(const struct mk_conf_list *values, struct mk_str value)
{
	for (uint32_t k = 0; k < values->n; k++)
		if (mk_str_eqz(value, values->v[k]))
			return true;
	return values->n == 0;
}

bool field_value_ok(const struct field *f, struct mk_str value)
{
	int64_t n;

	if (!is_listed(&f->values, value))
		return false;
	switch ((enum field_type)f->type) {
	case FIELD_INTEGER: return mk_parse_int(value, INT64_MIN, INT64_MAX, &n) == 0;
	case FIELD_NUMBER: return is_number(value);
	case FIELD_BOOLEAN: return mk_str_eqz(value, "true") || mk_str_eqz(value, "false");
	case FIELD_OBJECT: return value.n == 0 || (value.n <= FIELD_BYTES && is_json_object(value));
	case FIELD_TEXT: break;
	}
	return value.n <= FIELD_BYTES;
}

static const struct field *find(const struct mk_conf_map *fields, const char *name)
{
	for (uint32_t k = 0; k < fields->n; k++)
		if (strcmp(fields->v[k].name, name) == 0)
			return fields->v[k].values;
	return strcmp(name, "data") == 0 ? &app_data : NULL;
}

static struct mk_str value_of(const struct field *f, const struct mk_elem *stored, const char *name)
{
	const struct mk_elem *e = stored != NULL ? mk_elem_child(stored, name, NULL) : NULL;
	struct mk_str value = e != NULL ? mk_elem_text(e) : MK_STR_NONE;

	/* Use the default if a reload has changed the field's type, so that the stored value is invalid. */
	if (e == NULL || !field_value_ok(f, value))
		return mk_strz(f->dflt);
	return value.n != 0 ? value : MK_STR("");
}

struct mk_str config_value(const struct mk_conf_map *fields, const struct mk_elem *stored,
	const char *name)
{
	const struct field *f = find(fields, name);

	return f != NULL ? value_of(f, stored, name) : MK_STR_NONE;
}

void config_write(const struct mk_conf_map *fields, const struct mk_elem *stored, struct mk_elem *to)
{
	const struct mk_str data = config_value(fields, stored, "data");

	for (uint32_t k = 0; k < fields->n; k++)
		mk_elem_add_text(to, fields->v[k].name, NULL,
			value_of(fields->v[k].values, stored, fields->v[k].name));
	if (data.n != 0 && find(fields, "data") == &app_data)
		mk_elem_add_text(to, "data", NULL, data);
}

bool config_allows(const struct mk_conf_map *fields, const struct mk_elem *stored,
	enum field_means means, bool dflt)
{
	for (uint32_t k = 0; k < fields->n; k++) {
		const struct field *f = fields->v[k].values;
		if (f->means == (int)means)
			return mk_str_eqz(value_of(f, stored, fields->v[k].name), "true");
	}
	return dflt;
}

const char *config_check(const struct mk_conf_map *fields, struct mk_arena *a,
	const struct mk_elem *wish)
{
	for (const struct mk_elem *e = mk_elem_first(wish); e != NULL; e = mk_elem_next(e)) {
		const struct field *f = find(fields, mk_elem_name(e));
		if (strcmp(mk_elem_name(e), "version") == 0)
			return "Only the room sets its version";
		if (f == NULL)
			return mk_arena_printf(a, "%s:unknown field", mk_elem_name(e));
		if (!field_value_ok(f, mk_elem_text(e)))
			return mk_arena_printf(a, "%s:bad value", mk_elem_name(e));
	}
	return NULL;
}

struct mk_elem *config_merge(struct mk_arena *a, const struct mk_elem *stored,
	const struct mk_elem *wish)
{
	struct mk_elem *all = mk_elem_new(a, "configuration", NS_CONFIG), *old;

	for (const struct mk_elem *e = stored != NULL ? mk_elem_first(stored) : NULL; e != NULL;
	     e = mk_elem_next(e))
		mk_elem_add_text(all, mk_elem_name(e), NULL, mk_elem_text(e));
	for (const struct mk_elem *e = wish != NULL ? mk_elem_first(wish) : NULL; e != NULL;
	     e = mk_elem_next(e)) {
		old = mk_elem_child(all, mk_elem_name(e), NULL);
		if (old != NULL)
			mk_elem_remove(all, old);
		mk_elem_add_text(all, mk_elem_name(e), NULL, mk_elem_text(e));
	}
	return all;
}
