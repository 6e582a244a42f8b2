/*
 * settings/compare.c - see compare.h
 *
 * The lists are sorted, so one pass merges them. Every node words a difference in the same way.
 */
#include "cluster/settings/compare.h"

#include <stdlib.h>

#include <meerkat/buf.h>
#include "base/ban.h"

/* For each top-level section, so that thousands of domains do not hide a plugin's setting. */
#define NAMED_MAX 100

struct line {
	const char *name;
	uint64_t digest;
	long parent;
};

struct cursor {
	const char *node;
	struct line *v;
	size_t n, at;
	/* Of the name that is being compared. */
	enum { LEFT_OUT, MISSING, PRESENT } state;
	uint64_t digest;
};

static void parse(struct cursor *c, char *list)
{
	size_t most = 1;

	for (const char *p = list; (p = strchr(p, '\n')) != NULL; p++)
		most++;
	c->v = mk_alloc(most * sizeof *c->v);
	for (char *p; (p = strsep(&list, "\n")) != NULL;) {
		uint64_t digest = strtoull(p, &p, 16);
		long parent = strtol(p, &p, 10);

		if (*p == ' ' && parent < (long)strlen(p))
			c->v[c->n++] = (struct line){ p + 1, digest, parent };
	}
}

static int by_parent(const void *child, const void *line)
{
	const struct line *x = child, *y = line;
	int order = strncmp(x->name, y->name, (size_t)x->parent);

	return order != 0 ? order : -(y->name[x->parent] != '\0');
}

static bool should_have(const struct cursor *c, const struct line *l)
{
	return l->parent == 0 || (l->parent > 0 && bsearch(l, c->v, c->n, sizeof *c->v, by_parent) != NULL);
}

/* Moves all cursors past the next name, and returns it. NULL at the end. */
static const char *advance(struct cursor *v, size_t n)
{
	struct line least = { 0 };

	for (struct cursor *c = v; c < v + n; c++)
		if (c->at < c->n && (least.name == NULL || strcmp(c->v[c->at].name, least.name) < 0))
			least = c->v[c->at];
	if (least.name == NULL)
		return NULL;
	for (struct cursor *c = v; c < v + n; c++) {
		bool has_it = c->at < c->n && mk_streq(c->v[c->at].name, least.name);

		c->state = has_it ? PRESENT : should_have(c, &least) ? MISSING : LEFT_OUT;
		c->digest = has_it ? c->v[c->at++].digest : 0;
	}
	return least.name;
}

/* Appends the nodes that are like this one, and leaves them out from now on. */
static void take_group(struct mk_buf *out, const char *words, struct cursor like, struct cursor *v, size_t n)
{
	for (struct cursor *c = v; c < v + n; c++)
		if (c->state == like.state && c->digest == like.digest) {
			mk_buf_addz(out, words);
			mk_buf_addz(out, c->node);
			words = ", ";
			c->state = LEFT_OUT;
		}
}

/* Writes which nodes agree. Returns the words that come before that, or NULL if all agree. */
static const char *group_nodes(struct mk_buf *out, struct cursor *v, size_t n)
{
	unsigned values = 0;

	mk_buf_clear(out);
	for (size_t k = 0; k < n; k++)
		if (v[k].state == PRESENT)
			take_group(out, values++ == 0 ? "on " : "; another on ", v[k], v, n);
	size_t before = out->n;

	take_group(out, "; missing on ", (struct cursor){ .state = MISSING }, v, n);
	return values > 1 ? "one value" : out->n > before ? "present" : NULL;
}

static bool is_listed(const struct mk_conf_list *sections, const char *name)
{
	for (uint32_t k = 0; k < sections->n; k++) {
		size_t n = strlen(sections->v[k]);

		if (strncmp(name, sections->v[k], n) == 0 && strcspn(name + n, ". \t") == 0)
			return true;
	}
	return false;
}

static struct mk_difference **append(struct mk_difference **tail, const char *setting, const char *nodes,
	struct mk_arena *a)
{
	*tail = mk_arena_alloc(a, sizeof **tail);
	(*tail)->setting = mk_arena_strndup(a, setting, strcspn(setting, "\t"));
	(*tail)->nodes = nodes;
	return &(*tail)->next;
}

static struct mk_difference *merge(struct cursor *v, size_t n, const struct mk_conf_list *may_differ,
	struct mk_arena *a)
{
	struct mk_difference *first = NULL, **tail = &first;
	struct mk_buf nodes = { 0 };
	size_t in_section = 0, unnamed = 0;

	for (const char *name, *last = ""; (name = advance(v, n)) != NULL;) {
		const char *words = group_nodes(&nodes, v, n);

		if (words == NULL || is_listed(may_differ, name))
			continue;
		in_section = strncmp(name, last, strcspn(name, ".") + 1) == 0 ? in_section + 1 : 1;
		last = name;
		if (in_section > NAMED_MAX)
			unnamed++;
		else
			tail = append(tail, name, mk_arena_printf(a, "%s %s", words, mk_buf_z(&nodes)), a);
	}
	if (unnamed != 0)
		append(tail, "the rest", mk_arena_printf(a, "%zu more settings", unnamed), a);
	mk_buf_free(&nodes);
	return first;
}

static int by_node(const void *a, const void *b)
{
	return strcmp(((const struct mk_node_settings *)a)->node, ((const struct mk_node_settings *)b)->node);
}

struct mk_difference *mk_settings_compare(struct mk_node_settings *nodes, size_t n,
	const struct mk_conf_list *may_differ, struct mk_arena *a)
{
	struct cursor *v = mk_alloc((n + 1) * sizeof *v);
	struct mk_difference *first;

	qsort(nodes, n, sizeof *nodes, by_node);
	for (size_t k = 0; k < n; k++) {
		v[k].node = nodes[k].node;
		parse(&v[k], nodes[k].list);
	}
	first = merge(v, n, may_differ, a);
	for (size_t k = 0; k < n; k++)
		mk_free(v[k].v);
	mk_free(v);
	return first;
}
