/*
 * conf/show.c - the settings that a plugin runs with, as text
 *
 * Values come from the plugin's struct, because the file may have changes that wait for a restart. Text is
 * hidden whenever it might contain a secret.
 */
#include "conf/show.h"

#include <meerkat/jid.h>
#include "base/redact.h"
#include "conf/syntax.h"
#include "conf/value.h"
#include "base/ban.h"

struct unit { const char *name; int64_t size; };
static const struct unit durations[] = { { "d", 86400000 }, { "h", 3600000 }, { "m", 60000 }, { "s", 1000 },
	{ "ms", 1 } };
static const struct unit sizes[] = { { "GB", 1 << 30 }, { "MB", 1 << 20 }, { "KB", 1 << 10 }, { "", 1 } };

static void add_amount(struct mk_buf *b, int64_t n, const struct unit *u)
{
	while (n % u->size != 0)
		u++;
	mk_buf_printf(b, "%lld%s", (long long)(n / u->size), n != 0 ? u->name : "");
}

static void add_word(struct mk_buf *b, const char *words, int index)
{
	for (; index > 0 && strchr(words, '|') != NULL; index--)
		words += strcspn(words, "|") + 1;
	mk_buf_add(b, words, strcspn(words, "|"));
}

/* A number outside its range stands for one that is not set. */
static bool is_unset_number(const struct mk_conf_item *it, const void *field)
{
	return (it->type == MK_CONF_INT || it->type == MK_CONF_DURATION || it->type == MK_CONF_SIZE) &&
		it->dflt == NULL && mk_conf_in_range(it->type, it->range, *(const int64_t *)field) == 0;
}

/* Returns whether the value is free text. */
static bool add_value(struct mk_buf *b, const struct mk_conf_item *it, const void *field)
{
	const struct mk_conf_list *list = field;

	switch (it->type) {
	case MK_CONF_BOOL:
		mk_buf_addz(b, *(const bool *)field ? "yes" : "no");
		return false;
	case MK_CONF_INT:
		mk_buf_printf(b, "%lld", (long long)*(const int64_t *)field);
		return false;
	case MK_CONF_DURATION:
	case MK_CONF_SIZE:
		add_amount(b, *(const int64_t *)field, it->type == MK_CONF_SIZE ? sizes : durations);
		return false;
	case MK_CONF_ENUM:
		add_word(b, it->range, *(const int *)field);
		return false;
	case MK_CONF_MAP:
		return false;
	case MK_CONF_JID:
		if (*(const struct mk_jid *const *)field != NULL)
			mk_buf_addz(b, mk_jid_full(*(const struct mk_jid *const *)field));
		return true;
	case MK_CONF_LIST:
		for (uint32_t k = 0; k < list->n; k++)
			mk_buf_printf(b, "%s%s", k != 0 ? ", " : "", list->v[k]);
		return true;
	default:
		if (*(const char *const *)field != NULL)
			mk_buf_addz(b, *(const char *const *)field);
		return true;
	}
}

/* A URL with a user or a query, an HTTP header, a connection string, or a program's arguments. */
static bool looks_secret(const char *key, const char *text)
{
	const char *url = strstr(text, "://");

	for (const char *at = url; at != NULL && (at = strpbrk(at, "@?")) != NULL; at += strlen("@HOST@"))
		if (strncmp(at, "@HOST@", strlen("@HOST@")) != 0)
			return true;
	return strstr(key, "header") != NULL || strcasestr(text, "password=") != NULL ||
		(mk_streq(key, "program") && strpbrk(text, " \t") != NULL);
}

static bool is_spelling_of(const struct mk_conf_item *it, const char *written, const char *value)
{
	struct mk_arena *a = mk_arena_new();
	bool is_same = mk_streq(mk_conf_normal(it, written, a), value);

	mk_arena_free(&a);
	return is_same;
}

struct search { const struct mk_conf_item *item; const char *plugin, *text; bool is_secret, is_written; };
enum depth { OUTSIDE, IN_PLUGIN, IN_SETTING };

/* Looks at each place where the configuration has this setting of the plugin. */
static void search_tree(struct search *x, const struct mk_node *n, enum depth depth)
{
	if (depth != IN_SETTING && mk_streq(n->key, depth == OUTSIDE ? x->plugin : x->item->key))
		depth = depth == OUTSIDE ? IN_PLUGIN : IN_SETTING;
	if (depth == IN_SETTING && n->kind == MK_NODE_SCALAR) {
		x->is_secret |= n->is_secret;
		x->is_written |= is_spelling_of(x->item, n->text, x->text);
	}
	for (const struct mk_node *child = n->first; child != NULL; child = child->next)
		search_tree(x, child, depth);
}

static bool may_be_secret(const struct mk_conf_shower *s, const struct mk_conf_item *it, const char *text)
{
	struct search x = { .plugin = s->plugin, .item = it, .text = text };

	if (it->type == MK_CONF_SECRET)
		return true;
	if (mk_streq(text, it->dflt))
		return false;
	search_tree(&x, s->root, OUTSIDE);
	/* A string that the file no longer has may have come from the environment. */
	return x.is_secret || looks_secret(it->key, text) || (it->type == MK_CONF_STRING && !x.is_written);
}

static void show_struct(const struct mk_conf_shower *s, const char *prefix,
	const struct mk_conf_schema *schema, const void *values)
{
	struct mk_buf key = { 0 }, value = { 0 };

	for (const struct mk_conf_item *it = schema->items; it->key != NULL;
	     it = (const struct mk_conf_item *)((const char *)it + schema->item_size)) {
		const void *field = (const char *)values + it->offset;
		const struct mk_conf_map *map = field;
		uint32_t entries = it->type == MK_CONF_MAP ? map->n : 0;

		if (it->flags & MK_CONF_HIDDEN)
			continue;
		for (uint32_t k = 0; k < entries; k++) {
			mk_buf_printf(&key, "%s%s.%s.", prefix, it->key, map->v[k].name);
			show_struct(s, mk_buf_z(&key), it->entry, map->v[k].values);
			mk_buf_clear(&key);
		}
		if (entries != 0)
			continue;
		bool is_hidden = !is_unset_number(it, field) && add_value(&value, it, field) &&
			may_be_secret(s, it, mk_buf_z(&value));

		/* A URL with @HOST@ leads to this server. */
		if (!is_hidden && strstr(mk_buf_z(&value), "@HOST@") == NULL)
			mk_redact_urls(&value, MK_HIDE_PATHS);
		const char *shown = is_hidden ? MK_HIDDEN : mk_buf_z(&value);

		mk_buf_printf(&key, "%s%s", prefix, it->key);
		s->fn(s->arg, mk_buf_z(&key), value.n != 0 ? shown : NULL, it);
		if (value.n != 0)
			explicit_bzero(value.p, value.n);
		mk_buf_clear(&key);
		mk_buf_clear(&value);
	}
	mk_buf_free(&key);
	mk_buf_free(&value);
}

void mk_conf_show(const struct mk_conf_shower *s, const struct mk_conf_schema *schema, const void *values)
{
	show_struct(s, "", schema, values);
}

void mk_conf_show_number(struct mk_buf *b, const struct mk_conf_item *item, int64_t value)
{
	add_value(b, item, &value);
}
