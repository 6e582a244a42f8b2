/*
 * convert/toml.c - TOML as the nodes that conf/ makes of YAML
 *
 * All of TOML 1.0 but \u in texts. Dates are text.
 */
#include "tools/convert/convert.h"

#include <ctype.h>

#include "base/ban.h"

#define DEPTH 32

struct toml { const char *p; int line; const char *file; struct mk_arena *a; };

static _Noreturn void bad(const struct toml *t, const char *why)
{
	fail("%s:%d: %s", t->file, t->line, why);
}

static struct mk_node *add(struct toml *t, struct mk_node *parent, const char *key, enum mk_node_kind kind)
{
	struct mk_node *n = mk_arena_alloc(t->a, sizeof *n), **at;

	*n = (struct mk_node){ .kind = kind, .key = key, .file = t->file, .line = t->line, .parent = parent };
	if (parent != NULL) {
		for (at = &parent->first; *at != NULL; )
			at = &(*at)->next;
		*at = n;
	}
	return n;
}

/* To what is next on the line, or on any line. */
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

static void escaped(struct toml *t, struct mk_buf *b)
{
	static const char letters[] = "btnfre\"\\", codes[] = "\b\t\n\f\r\x1b\"\\";
	const char *l = t->p[1] != '\0' ? strchr(letters, t->p[1]) : NULL;

	if (l != NULL) {
		mk_buf_addc(b, codes[l - letters]);
		t->p += 2;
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
	struct mk_buf b = { 0 };
	const char *text;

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
			escaped(t, &b);
			continue;
		}
		t->line += *t->p == '\n';
		mk_buf_addc(&b, *t->p++);
	}
	t->p += is_long ? 3 : 1;
	text = mk_arena_strdup(t->a, mk_buf_z(&b));
	mk_buf_free(&b);
	return text;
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
	return mk_arena_strndup(t->a, from, (size_t)(t->p - from));
}

static struct mk_node *get(struct mk_node *map, const char *key)
{
	return (struct mk_node *)(uintptr_t)mk_node_get(map, key);
}

/* The table of this name; in a list of tables, its last one. */
static struct mk_node *table(struct toml *t, struct mk_node *map, const char *key)
{
	struct mk_node *n = get(map, key);

	if (n == NULL)
		return add(t, map, key, MK_NODE_MAP);
	if (n->kind == MK_NODE_LIST)
		for (n = n->first; n != NULL && n->next != NULL; )
			n = n->next;
	if (n == NULL || n->kind != MK_NODE_MAP)
		bad(t, "a name that has a value already");
	return n;
}

static void read_pair(struct toml *t, struct mk_node *map, int depth);

static void read_value(struct toml *t, struct mk_node *parent, const char *key, int depth)
{
	char end = *t->p == '[' ? ']' : '}';
	struct mk_node *n;

	if (depth > DEPTH)
		bad(t, "values are nested too deeply");
	if (*t->p == '"' || *t->p == '\'') {
		n = add(t, parent, key, MK_NODE_SCALAR);
		n->quoted = true;
		n->text = quoted(t);
	} else if (*t->p == '[' || *t->p == '{') {
		n = add(t, parent, key, *t->p == '[' ? MK_NODE_LIST : MK_NODE_MAP);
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
		char *to;
		if (len == 0)
			bad(t, "a value is missing");
		n = add(t, parent, key, MK_NODE_SCALAR);
		n->text = to = mk_arena_strndup(t->a, t->p, len);
		for (const char *from = n->text; isdigit((unsigned char)*n->text); from++) {
			if (*from != '_')        /* 16_384                       */
				*to++ = *from;
			if (*from == '\0')
				break;
		}
		t->p += len;
	}
}

static void read_pair(struct toml *t, struct mk_node *map, int depth)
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
	if (get(map, key) != NULL)
		bad(t, "a name that has a value already");
	read_value(t, map, key, depth);
}

/* [a.b] or [[a.b]]: the table that the lines below belong to. */
static struct mk_node *read_head(struct toml *t, struct mk_node *map)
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
	struct mk_node *list = get(map, key);
	if (list == NULL)
		list = add(t, map, key, MK_NODE_LIST);
	if (list->kind != MK_NODE_LIST)
		bad(t, "a name that has a value already");
	return add(t, list, NULL, MK_NODE_MAP);
}

struct mk_node *toml_read(struct mk_arena *a, const char *file, const char *text)
{
	struct toml t = { text, 1, file, a };
	struct mk_node *root = add(&t, NULL, NULL, MK_NODE_MAP), *here = root;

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
