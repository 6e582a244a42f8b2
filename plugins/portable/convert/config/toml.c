/*
 * config/toml.c - TOML 1.0 as a tree
 *
 * Numbers, booleans and dates are text.
 */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <unistr.h>

#include "report.h"
#include "base/ban.h"

#define DEPTH 32

struct toml {
	const char *p, *file;
	int line;
	char *string;                  /* as long as the source; for the string that is being read */
	size_t n;
};

static _Noreturn void bad(const struct toml *t, const char *why) { refuse(t->file, t->line, why); }

static struct node *add_here(const struct toml *t, struct node *parent, const char *key, enum kind kind)
{
	struct node *n = add(parent, key, kind);

	n->file = t->file;
	n->line = t->line;
	return n;
}

/* Skips blanks and comments, and also line ends if any_line is set. */
static void skip(struct toml *t, bool any_line)
{
	for (;; t->p++) {
		if (*t->p == '#')
			t->p += strcspn(t->p, "\n");
		if (*t->p == '\n' && any_line)
			t->line++;
		else if (*t->p != ' ' && *t->p != '\t' && *t->p != '\r')
			return;
	}
}

/* \uXXXX or \UXXXXXXXX, as UTF-8. */
static void code_point(struct toml *t)
{
	int digits = t->p[1] == 'u' ? 4 : 8;
	unsigned long c = strtoul(format("%.*s", digits, t->p + 2), NULL, 16);

	if (strspn(t->p + 2, "0123456789abcdefABCDEF") < (size_t)digits || c == 0 || c > 0x10ffff ||
	    (c >= 0xd800 && c < 0xe000))
		bad(t, "this escape sequence is no character");
	t->p += 2 + digits;
	t->n += (size_t)u8_uctomb((uint8_t *)t->string + t->n, (ucs4_t)c, 4);
}

static void escaped(struct toml *t)
{
	static const char letters[] = "btnfre\"\\", codes[] = "\b\t\n\f\r\x1b\"\\";
	const char *l = t->p[1] != '\0' ? strchr(letters, t->p[1]) : NULL;

	if (l != NULL) {
		t->string[t->n++] = codes[l - letters];
		t->p += 2;
		return;
	}
	if (t->p[1] == 'u' || t->p[1] == 'U') {
		code_point(t);
		return;
	}
	/* A backslash at the end of a line takes white space up to the next text away. */
	t->p++;
	if (!isspace((unsigned char)*t->p))
		bad(t, "this escape sequence is not known");
	for (; isspace((unsigned char)*t->p); t->p++)
		t->line += *t->p == '\n';
}

static const char *quoted(struct toml *t)
{
	const char quote = *t->p, three[] = { quote, quote, quote, '\0' };
	bool is_long = strncmp(t->p, three, 3) == 0;

	t->n = 0;
	t->p += is_long ? 3 : 1;
	if (is_long && *t->p == '\r')
		t->p++;
	if (is_long && *t->p == '\n') {
		t->p++;
		t->line++;
	}
	/* If more than three quotes end a long text, the first ones belong to it. */
	while (is_long ? strncmp(t->p, three, 3) != 0 || t->p[3] == quote : *t->p != quote) {
		if (*t->p == '\0' || (*t->p == '\n' && !is_long))
			bad(t, "a text without its end");
		if (*t->p == '\\' && quote == '"') {
			escaped(t);
			continue;
		}
		t->line += *t->p == '\n';
		t->string[t->n++] = *t->p++;
	}
	t->p += is_long ? 3 : 1;
	return format("%.*s", (int)t->n, t->string);
}

static const char *name(struct toml *t)
{
	const char *from = t->p;

	if (*t->p == '"' || *t->p == '\'')
		return quoted(t);
	while (isalnum((unsigned char)*t->p) || *t->p == '_' || *t->p == '-')
		t->p++;
	if (t->p == from)
		bad(t, "a name is missing");
	return format("%.*s", (int)(t->p - from), from);
}

/* The table of this name; in a list of tables, its last one. */
static struct node *table(struct toml *t, struct node *map, const char *key)
{
	struct node *n = peek(map, key);

	if (n == NULL)
		return add_here(t, map, key, MAP);
	if (n->kind == LIST)
		n = n->last;
	if (n == NULL || n->kind != MAP)
		bad(t, "a name that has a value already");
	return n;
}

static void read_pair(struct toml *t, struct node *map, int depth);

static void read_value(struct toml *t, struct node *parent, const char *key, int depth)
{
	char end = *t->p == '[' ? ']' : '}';
	struct node *n;

	if (depth > DEPTH)
		bad(t, "values are nested too deeply");
	if (*t->p == '"' || *t->p == '\'') {
		n = add_here(t, parent, key, TEXT);
		n->text = quoted(t);
	} else if (*t->p == '[' || *t->p == '{') {
		n = add_here(t, parent, key, *t->p == '[' ? LIST : MAP);
		t->p++;
		for (skip(t, true); *t->p != end; skip(t, true)) {
			if (end == ']')
				read_value(t, n, NULL, depth + 1);
			else
				read_pair(t, n, depth + 1);
			skip(t, true);
			if (*t->p == ',')
				t->p++;
			else if (*t->p != end)
				bad(t, "a list or a table without its end");
		}
		t->p++;
	} else {
		size_t len = strcspn(t->p, ",]}# \t\r\n");
		if (len == 0)
			bad(t, "a value is missing");
		n = add_here(t, parent, key, TEXT);
		n->text = format("%.*s", (int)len, t->p);
		if (isdigit((unsigned char)*n->text))
			n->text = replaced(n->text, "_", "");
		t->p += len;
	}
}

static void read_pair(struct toml *t, struct node *map, int depth)
{
	const char *key = name(t);

	for (skip(t, false); *t->p == '.'; skip(t, false)) {
		t->p++;
		skip(t, false);
		map = table(t, map, key);
		key = name(t);
	}
	if (*t->p != '=')
		bad(t, "'=' is missing");
	t->p++;
	skip(t, false);
	if (peek(map, key) != NULL)
		bad(t, "a name that has a value already");
	read_value(t, map, key, depth);
}

/* [a.b] or [[a.b]]: the table that the lines below belong to. */
static struct node *read_head(struct toml *t, struct node *map)
{
	bool is_list = t->p[1] == '[';
	const char *key;

	t->p += is_list ? 2 : 1;
	for (;;) {
		skip(t, false);
		key = name(t);
		skip(t, false);
		if (*t->p != '.')
			break;
		t->p++;
		map = table(t, map, key);
	}
	if (strncmp(t->p, "]]", is_list ? 2 : 1) != 0)
		bad(t, "']' is missing");
	t->p += is_list ? 2 : 1;
	if (!is_list)
		return table(t, map, key);
	struct node *list = peek(map, key);
	if (list == NULL)
		list = add_here(t, map, key, LIST);
	if (list->kind != LIST)
		bad(t, "a name that has a value already");
	return add_here(t, list, NULL, MAP);
}

struct node *toml_read(const char *file, const char *source)
{
	struct toml t = { .p = source, .file = file, .line = 1, .string = allocate(strlen(source) + 1) };
	struct node *root = add_here(&t, NULL, NULL, MAP), *here = root;

	for (skip(&t, true); *t.p != '\0'; skip(&t, true)) {
		if (*t.p == '[')
			here = read_head(&t, root);
		else
			read_pair(&t, here, 0);
		skip(&t, false);
		if (*t.p != '\n' && *t.p != '\0')
			bad(&t, "something stands behind a value");
	}
	return root;
}
