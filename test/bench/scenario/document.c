/*
 * scenario/document.c - typed values of a YAML document, with variables and error messages
 *
 * A number is a product: factors joined by * and /, each a literal or a $variable that holds a literal.
 */
#include "document.h"

#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define WORD "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"

bool document_fail(struct document *d, const yaml_node_t *node, const char *format, ...)
{
	int n = snprintf(d->error, sizeof(d->error), "%.200s:%zu: ", d->path, node->start_mark.line + 1);
	va_list ap;

	va_start(ap, format);
	vsnprintf(d->error + n, sizeof(d->error) - (size_t)n, format, ap);
	va_end(ap);
	return false;
}

void document_suggest(char *list, const char *word)
{
	size_t n = strlen(list);

	snprintf(list + n, DOCUMENT_ERROR_MAX - n, "%s%s", n ? ", " : "", word);
}

const char *document_text(const yaml_node_t *node)
{
	return node->type == YAML_SCALAR_NODE ? (const char *)node->data.scalar.value : "";
}

yaml_node_t *document_get(struct document *d, yaml_node_t *map, const char *key)
{
	if (map->type != YAML_MAPPING_NODE)
		return NULL;
	for (yaml_node_pair_t *p = map->data.mapping.pairs.start; p < map->data.mapping.pairs.top; p++) {
		if (strcmp(document_text(yaml_document_get_node(&d->yaml, p->key)), key) == 0)
			return yaml_document_get_node(&d->yaml, p->value);
	}
	return NULL;
}

size_t document_list(struct document *d, yaml_node_t *map, const char *key, size_t max)
{
	yaml_node_t *list = document_get(d, map, key);
	size_t n = 0;

	if (!list)
		return document_fail(d, map, "'%s' is missing; add it, with a list", key);
	if (list->type == YAML_SEQUENCE_NODE)
		n = (size_t)(list->data.sequence.items.top - list->data.sequence.items.start);
	if (n == 0 || n > max)
		return document_fail(d, list, "'%s' must be a list of 1 to %zu items, each after a '-'", key,
		                     max);
	return n;
}

yaml_node_t *document_item(struct document *d, yaml_node_t *list, size_t i)
{
	return yaml_document_get_node(&d->yaml, list->data.sequence.items.start[i]);
}

/* ---- variables ---- */

/* Where the value of the variable is kept; NULL if there is none. */
static const char **variable(struct document *d, const char *name, size_t len)
{
	for (size_t i = 0; i < d->n_variables; i++) {
		if (strlen(d->variables[i].name) == len && memcmp(d->variables[i].name, name, len) == 0)
			return &d->variables[i].value;
	}
	return NULL;
}

static bool unknown_variable(struct document *d, yaml_node_t *node, const char *name, size_t len)
{
	char known[DOCUMENT_ERROR_MAX] = "";

	for (size_t i = 0; i < d->n_variables; i++)
		document_suggest(known, d->variables[i].name);
	return document_fail(d, node, "there is no variable '%.*s'; add it to 'variables'%s%s", (int)len,
	                     name, known[0] ? ", or use one of: " : "", known);
}

static bool read_variables(struct document *d, yaml_node_t *map)
{
	if (map->type != YAML_MAPPING_NODE)
		return document_fail(d, map, "'variables' must be a mapping, such as { users: 100 }");
	for (yaml_node_pair_t *p = map->data.mapping.pairs.start; p < map->data.mapping.pairs.top; p++) {
		yaml_node_t *key = yaml_document_get_node(&d->yaml, p->key);
		const char *name = document_text(key);
		const char *value = document_text(yaml_document_get_node(&d->yaml, p->value));

		if (!name[0] || name[strspn(name, WORD)] || !value[0])
			return document_fail(d, key, "write a variable as NAME: VALUE, with letters, digits "
			                     "and _ in its name, and one number or word as its value");
		if (variable(d, name, strlen(name)))
			return document_fail(d, key, "variable '%s' is given twice; remove one", name);
		if (d->n_variables == DOCUMENT_VARIABLES_MAX)
			return document_fail(d, key, "use at most %d variables", DOCUMENT_VARIABLES_MAX);
		d->variables[d->n_variables].name = name;
		d->variables[d->n_variables++].value = value;
	}
	return true;
}

static bool override(struct document *d, yaml_node_t *node, const char *assignment)
{
	size_t len = strcspn(assignment, "=");
	const char **value = variable(d, assignment, len);

	if (!assignment[len])
		return document_fail(d, node, "write --set %s=VALUE", assignment);
	if (!value)
		return unknown_variable(d, node, assignment, len);
	*value = assignment + len + 1;
	return true;
}

static bool load(struct document *d, yaml_parser_t *parser, yaml_document_t *out)
{
	if (yaml_parser_load(parser, out))
		return true;
	snprintf(d->error, sizeof(d->error), "%.200s:%zu: not valid YAML: %s; check indentation, brackets "
	         "and quotes", d->path, parser->problem_mark.line + 1,
	         parser->problem ? parser->problem : "out of memory");
	return false;
}

static bool load_only_document(struct document *d, const char *text, size_t len)
{
	yaml_parser_t parser;
	yaml_document_t next;
	yaml_node_t *extra;
	bool ok;

	if (!yaml_parser_initialize(&parser))
		abort();
	yaml_parser_set_input_string(&parser, (const unsigned char *)text, len);
	ok = load(d, &parser, &d->yaml) && load(d, &parser, &next);
	if (ok) {
		extra = yaml_document_get_root_node(&next);
		if (extra)
			ok = document_fail(d, extra, "a second document begins; put it into its own file");
		yaml_document_delete(&next);
	}
	yaml_parser_delete(&parser);
	return ok;
}

yaml_node_t *document_open(struct document *d, const char *path, const char *text, size_t len,
                           const char *const *overrides, size_t n_overrides)
{
	yaml_node_t *root, *variables;

	*d = (struct document){ .path = path };
	if (!load_only_document(d, text, len))
		return NULL;
	root = yaml_document_get_root_node(&d->yaml);
	if (!root) {
		snprintf(d->error, sizeof(d->error), "%.200s:1: the file is empty; add 'groups' and 'phases'",
		         path);
		return NULL;
	}
	variables = document_get(d, root, "variables");
	if (variables && !read_variables(d, variables))
		return NULL;
	for (size_t i = 0; i < n_overrides; i++) {
		if (!override(d, variables ? variables : root, overrides[i]))
			return NULL;
	}
	return root;
}

void document_close(struct document *d)
{
	yaml_document_delete(&d->yaml);
}

/* ---- values ---- */

/* Reads digits and a unit that suits the type, and returns their end; NULL if there are no digits. */
static const char *literal(const char *text, enum field_type type, double *out)
{
	static const struct { const char *name; double factor; } units[] = {
		{ "ms", 1e-3 }, { "s", 1 }, { "m", 60 }, { "h", 3600 }, { "%", 0.01 },
	};
	size_t digits = strspn(text, "0123456789.");
	char *end;

	*out = strtod(text, &end);
	if (digits == 0 || end != text + digits)
		return NULL;
	for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
		size_t n = strlen(units[i].name);

		if (strncmp(end, units[i].name, n) == 0 && (*end == '%') == (type != FIELD_DURATION)) {
			*out *= units[i].factor;
			return end + n;
		}
	}
	return end;
}

static bool not_a_number(struct document *d, yaml_node_t *node, const struct field *f, const char *text)
{
	return document_fail(d, node, "'%s' cannot be '%.80s'; write %s", f->key, text,
	                     f->type == FIELD_DURATION ? "a duration such as 500ms, 10s, 2m, 1h or $name * 2"
	                                               : "a number such as 100, 0.5 or $name / 2");
}

/* Reads the literal or variable at *pos, and moves behind it. */
static bool factor(struct document *d, yaml_node_t *node, const struct field *f, const char **pos,
                   double *out)
{
	const char *name = *pos + 1, **value, *end;
	size_t len;

	if (**pos != '$') {
		end = literal(*pos, f->type, out);
		if (!end)
			return not_a_number(d, node, f, document_text(node));
		*pos = end;
		return true;
	}
	len = strspn(name, WORD);
	value = variable(d, name, len);
	if (!value)
		return unknown_variable(d, node, name, len);
	end = literal(*value, f->type, out);
	*pos = name + len;
	return (end && !*end) || not_a_number(d, node, f, *value);
}

static bool number(struct document *d, yaml_node_t *node, const struct field *f, double *out)
{
	const char *pos = document_text(node);
	double product = 1, value = 0;

	for (char operation = '*'; operation; operation = *pos++) {
		if (operation != '*' && operation != '/')
			return not_a_number(d, node, f, document_text(node));
		pos += strspn(pos, " ");
		if (!factor(d, node, f, &pos, &value))
			return false;
		if (operation == '/' && value == 0)
			return document_fail(d, node, "'%s' divides by zero; change the divisor", f->key);
		product = operation == '*' ? product * value : product / value;
		pos += strspn(pos, " ");
	}
	if (!(product >= f->min && product <= f->max))
		return document_fail(d, node, "'%s' is %.10g; choose from %.10g to %.10g%s", f->key, product,
		                     f->min, f->max, f->type == FIELD_DURATION ? " seconds" : "");
	*out = product;
	return true;
}

static bool choice(struct document *d, yaml_node_t *node, const char *key, const char *text,
                   const char *const *choices, int *out)
{
	char known[DOCUMENT_ERROR_MAX] = "";

	for (int i = 0; choices[i]; i++) {
		if (strcmp(text, choices[i]) == 0) {
			*out = i;
			return true;
		}
		document_suggest(known, choices[i]);
	}
	return document_fail(d, node, "'%s' cannot be '%.80s'; choose one of: %s", key, text, known);
}

static bool word(struct document *d, yaml_node_t *node, const struct field *f, void *to)
{
	static const char *const flags[] = { "no", "yes", "false", "true", NULL };
	const char *text = document_text(node), **value;
	int index = 0;

	if (text[0] == '$') {
		value = variable(d, text + 1, strlen(text + 1));
		if (!value)
			return unknown_variable(d, node, text + 1, strlen(text + 1));
		text = *value;
	}
	if (f->type == FIELD_CHOICE)
		return choice(d, node, f->key, text, f->choices, to);
	if (f->type == FIELD_FLAG) {
		if (!choice(d, node, f->key, text, flags, &index))
			return false;
		*(bool *)to = index % 2;
		return true;
	}
	if (!text[0] || text[strspn(text, WORD ".-%")] || strlen(text) >= DOCUMENT_NAME_MAX)
		return document_fail(d, node, "'%s' cannot be '%.80s'; use 1 to %d letters, digits, '.', '-' "
		                     "and '_'", f->key, text, DOCUMENT_NAME_MAX - 1);
	memcpy(to, text, strlen(text) + 1);
	return true;
}

bool document_value(struct document *d, yaml_node_t *node, const struct field *f, void *out)
{
	void *to = (char *)out + f->offset;
	double value = 0;

	if (f->type == FIELD_OTHER)
		return true;
	if (node->type != YAML_SCALAR_NODE || strlen(document_text(node)) != node->data.scalar.length)
		return document_fail(d, node, "'%s' takes one number or word", f->key);
	if (f->type == FIELD_FLAG || f->type == FIELD_CHOICE || f->type == FIELD_NAME)
		return word(d, node, f, to);
	if (!number(d, node, f, &value))
		return false;
	if (f->type == FIELD_COUNT)
		*(uint32_t *)to = (uint32_t)(value + 1e-6);     /* 100 * 0.29 is a little less than 29 */
	else if (f->type == FIELD_DURATION)
		*(uint64_t *)to = (uint64_t)(value * 1e9 + 0.5);
	else
		*(double *)to = value;
	return true;
}

bool document_read(struct document *d, yaml_node_t *map, const char *what, const struct field *fields,
                   void *out)
{
	char known[DOCUMENT_ERROR_MAX] = "";
	uint64_t seen = 0;

	for (const struct field *f = fields; f->key; f++)
		document_suggest(known, f->key);
	if (map->type != YAML_MAPPING_NODE)
		return document_fail(d, map, "%s must be a mapping (KEY: VALUE); its keys are: %s", what,
		                     known);
	for (yaml_node_pair_t *p = map->data.mapping.pairs.start; p < map->data.mapping.pairs.top; p++) {
		yaml_node_t *key = yaml_document_get_node(&d->yaml, p->key);
		const struct field *f = fields;

		while (f->key && strcmp(f->key, document_text(key)) != 0)
			f++;
		if (!f->key)
			return document_fail(d, key, "%s has no key '%.80s'; its keys are: %s", what,
			                     document_text(key), known);
		if (seen >> (f - fields) & 1)
			return document_fail(d, key, "'%s' is given twice; remove one", f->key);
		seen |= 1ull << (f - fields);
		if (!document_value(d, yaml_document_get_node(&d->yaml, p->value), f, out))
			return false;
	}
	return true;
}
