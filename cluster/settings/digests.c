/*
 * settings/digests.c - see digests.h
 *
 * Values are taken from filled structs, so a default equals the same value written out, and 60s equals 1m.
 * A plugin's struct is filled again here, because the one in use may hold an earlier value.
 */
#include "cluster/settings/digests.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include <meerkat/array.h>
#include <meerkat/auth.h>
#include "conf/core.h"
#include "conf/fill.h"
#include "main/inside.h"
#include "plugin/implicit.h"
#include "stream/stream.h"
#include "base/ban.h"

#define FILE_MAX (64 << 20) /* the rest of a file is not compared */

struct line {
	const char *name;
	const char *path; /* if set, the digest is that of the file's content */
	uint64_t digest;
	int parent;
};

struct mk_digests {
	uint8_t key[MK_DIGEST_KEY];
	struct mk_arena *arena;
	struct line *v;
	size_t n;
};

/* Continues the digest `before` with more bytes. */
static uint64_t digest_more(const struct mk_digests *d, uint64_t before, struct mk_str bytes)
{
	uint8_t key[MK_DIGEST_KEY + 8], mac[32];
	uint64_t digest = 0;

	memcpy(key, d->key, MK_DIGEST_KEY);
	for (int k = 0; k < 8; k++)
		key[MK_DIGEST_KEY + k] = (uint8_t)(before >> 8 * k);
	mk_hmac(MK_SHA256, key, sizeof key, bytes.p, bytes.n, mac);
	for (int k = 0; k < 8; k++)
		digest = digest << 8 | mac[k];
	return digest;
}

static uint64_t digest_text(const struct mk_digests *d, const char *text)
{
	return digest_more(d, 0, mk_strz(text != NULL ? text : ""));
}

static int by_text(const void *a, const void *b)
{
	return strcmp(*(const char *const *)a, *(const char *const *)b);
}

static uint64_t digest_list(const struct mk_digests *d, const struct mk_conf_list *list, bool is_ordered)
{
	const char **v = mk_alloc((list->n + 1) * sizeof *v);
	uint64_t digest = 0;

	for (uint32_t k = 0; k < list->n; k++)
		v[k] = list->v[k];
	if (!is_ordered)
		qsort(v, list->n, sizeof *v, by_text);
	for (uint32_t k = 0; k < list->n; k++)
		if (k == 0 || !mk_streq(v[k], v[k - 1]))
			digest = digest_more(d, digest, mk_strz(v[k]));
	mk_free(v);
	return digest;
}

static uint64_t digest_file(const struct mk_digests *d, uint64_t digest, const char *path)
{
	struct stat st;
	char block[16384];
	FILE *f = stat(path, &st) == 0 && S_ISREG(st.st_mode) ? fopen(path, "re") : NULL;

	if (f == NULL)
		return digest;
	for (size_t k = 0; k < FILE_MAX / sizeof block && !feof(f) && !ferror(f); k++)
		digest = digest_more(d, digest, (struct mk_str){ block, fread(block, 1, sizeof block, f) });
	fclose(f);
	return digest;
}

/* ---- descriptors ---------------------------------------------------------------------------- */

static const char *name_of(struct mk_digests *d, const char *section, const char *key)
{
	char *name = mk_arena_printf(d->arena, "%s.%s", section, key);

	for (char *p = name; *p != '\0'; p++)
		if ((unsigned char)*p < ' ')
			*p = '?';
	return name;
}

static struct line *add(struct mk_digests *d, const char *name, int parent, uint64_t value)
{
	MK_GROW(d->v, d->n + 1);
	d->v[d->n] = (struct line){ name, NULL, digest_more(d, value, mk_strz(name)), parent };
	return &d->v[d->n++];
}

static void add_struct(struct mk_digests *d, const char *section, const struct mk_conf_schema *schema,
	const void *values);

static void add_map(struct mk_digests *d, const char *name, const struct mk_conf_item *it,
	const struct mk_conf_map *map)
{
	uint64_t set = 0, order = 0;

	for (uint32_t k = 0; k < map->n; k++) {
		const char *entry = name_of(d, name, map->v[k].name);

		set += add(d, entry, (int)strlen(name), 0)->digest;
		order = digest_more(d, order, mk_strz(entry));
		add_struct(d, entry, it->entry, map->v[k].values);
	}
	/* Only nodes with the same entries compare their order. */
	if (mk_streq(it->range, "ordered"))
		add(d, mk_arena_printf(d->arena, "%s (order)\t%" PRIx64, name, set), MK_DIGEST_SETTING,
			order);
}

static uint64_t digest_value(const struct mk_digests *d, const struct mk_conf_item *it, const void *field)
{
	const struct mk_jid *const *jid = field;
	const char *word = it->range;

	switch (it->type) {
	case MK_CONF_BOOL:
		return *(const bool *)field;
	case MK_CONF_INT:
	case MK_CONF_DURATION:
	case MK_CONF_SIZE:
		return (uint64_t) * (const int64_t *)field;
	case MK_CONF_ENUM:
		/* Another version may number the words differently. */
		for (int k = *(const int *)field; k > 0; k--)
			word += strcspn(word, "|") + 1;
		return word != NULL ? digest_more(d, 0, (struct mk_str){ word, strcspn(word, "|") }) : 0;
	case MK_CONF_JID:
		return *jid != NULL ? digest_text(d, mk_jid_full(*jid)) : 0;
	case MK_CONF_LIST:
		return digest_list(d, field, it == mk_conf_item(&mk_type_schema, "auth"));
	case MK_CONF_MAP:
		return 0;
	case MK_CONF_FILE:
		return *(const char *const *)field != NULL;
	default:
		return digest_text(d, *(const char *const *)field);
	}
}

/* A file may be a node's own key, or a database whose locks a close() would end. So it must be marked. */
static bool is_compared(const struct mk_conf_item *it)
{
	return !(it->flags & MK_CONF_PER_NODE) && (it->type != MK_CONF_FILE || mk_streq(it->range, "shared"));
}

static void add_struct(struct mk_digests *d, const char *section, const struct mk_conf_schema *schema,
	const void *values)
{
	for (const struct mk_conf_item *it = schema->items; it->key != NULL;
		it = (const struct mk_conf_item *)((const char *)it + schema->item_size)) {
		if (!is_compared(it))
			continue;
		const void *field = (const char *)values + it->offset;
		const char *name = name_of(d, section, it->key);
		struct line *line = add(d, name, MK_DIGEST_SETTING, digest_value(d, it, field));

		if (it->type == MK_CONF_FILE && *(const char *const *)field != NULL)
			line->path = mk_arena_strdup(d->arena, *(const char *const *)field);
		else if (it->type == MK_CONF_MAP)
			add_map(d, name, it, field);
	}
}

/* A secret whose file has vanished since the last reload counts as not set. */
static void add_section(struct mk_digests *d, const char *section, const struct mk_conf_schema *schema,
	const struct mk_node *node)
{
	if (schema == NULL)
		return;
	struct mk_arena *a = mk_arena_new();
	void *values = mk_arena_alloc(a, schema->struct_size + 1);

	mk_conf_fill(schema, node, section, a, NULL, values);
	add_struct(d, section, schema, values);
	mk_arena_free(&a);
}

/* ---- the parts of a configuration ----------------------------------------------------------- */

/* These run because of other settings, which are compared themselves. */
static bool is_implicit(const char *plugin)
{
	const struct mk_implicit_plugin *p = mk_implicit_plugins;

	while (p->name != NULL && !mk_streq(p->name, plugin))
		p++;
	return p->name != NULL;
}

/* Global plugins have the host type "*", so it does not matter which one names them. */
static void add_plugin(struct mk_digests *d, const struct mk_config *c, const struct mk_running *x)
{
	const struct mk_plugin *p = x->module->plugin;
	const char *type = name_of(d, "host_types", x->type->name), *configured_on;
	const char *name = name_of(d, name_of(d, type, "plugins"), p->name);

	if (!is_implicit(p->name))
		add(d, name, x->type == mk_global_type ? 0 : (int)strlen(type), 0);
	add_section(d, name, p->conf, mk_plugin_settings(c, x->module, x->type->name, &configured_on));
}

/* Naming the default backend is the same as naming none. A backend that holds nothing may be missing. */
static void add_storage(struct mk_digests *d, const struct mk_config *c)
{
	const struct mk_node *table = c->storage_tables != NULL ? c->storage_tables->first : NULL;
	struct mk_config normal = *c;
	bool is_split = false;

	for (int k = 0; k < MK_FEATURE_COUNT; k++) {
		if (mk_streq(normal.storage_feature[k], c->storage_default))
			normal.storage_feature[k] = NULL;
		is_split |= normal.storage_feature[k] != NULL;
	}
	/* Unless it is set, an index follows its feature. */
	if (is_split)
		normal.storage_feature[MK_FEATURE_SEARCH] = c->storage_feature[MK_FEATURE_SEARCH];
	add_struct(d, "storage", &mk_storage_schema, &normal);
	for (; table != NULL; table = table->next)
		if (is_split || !mk_streq(table->text, c->storage_default))
			add(d, name_of(d, "storage.tables", table->key), 0, digest_text(d, table->text));
	for (size_t k = 0; k < c->backend_count; k++) {
		const struct mk_config_backend *b = &c->backends[k];
		const struct mk_module *m = mk_module_find(b->plugin);
		const char *name = name_of(d, "storage.backends", b->name);

		add_struct(d, name, &mk_backend_schema, b);
		add_section(d, name, m != NULL ? m->plugin->conf : NULL, b->node);
	}
}

/* Nodes may listen on different ports. Listeners with the same kind and port should be alike. */
static void add_listener(struct mk_digests *d, const struct mk_config_listener *l)
{
	const char *name = mk_arena_printf(d->arena, "listeners.%s-%d", l->kind, (int)l->port);
	const struct mk_module *m = l->own != NULL ? mk_module_find(l->kind) : NULL;
	const struct mk_transport *t = m != NULL ? mk_plugin_transport(m->plugin) : NULL;

	add_struct(d, name, &mk_listener_schema, l);
	add_section(d, name, t != NULL ? t->conf : NULL, l->own);
}

static int by_name(const void *a, const void *b)
{
	const struct line *x = a, *y = b;
	int order = strcmp(x->name, y->name);

	return order != 0 ? order : (x->digest > y->digest) - (x->digest < y->digest);
}

/* The sections server, log, check and storage.journal concern only the machine. */
struct mk_digests *mk_digests_new(const struct mk_config *c, const uint8_t key[MK_DIGEST_KEY])
{
	struct mk_digests *d = mk_alloc(sizeof *d);

	memcpy(d->key, key, MK_DIGEST_KEY);
	d->arena = mk_arena_new();
	add_struct(d, "tls", &mk_tls_schema, c);
	add_struct(d, "limits", &mk_limits_schema, c);
	add_struct(d, "cluster", &mk_cluster_schema, &c->cluster);
	add_storage(d, c);
	for (size_t k = 0; k < c->type_count; k++) {
		const char *name = name_of(d, "host_types", c->types[k].name);

		add(d, name, 0, 0);
		add_struct(d, name, &mk_type_schema, &c->types[k]);
	}
	for (size_t k = 0; k < c->domain_count; k++) {
		const char *name = name_of(d, "domains", c->domains[k].name);

		add(d, name, 0, 0);
		add_struct(d, name, &mk_domain_schema, &c->domains[k]);
	}
	for (size_t k = 0; k < c->shaper_count; k++)
		add_struct(d, name_of(d, "shapers", c->shapers[k].name), &mk_shaper_schema, &c->shapers[k]);
	for (size_t k = 0; k < c->listener_count; k++)
		if (c->listeners[k].port != 0)
			add_listener(d, &c->listeners[k]);
	MK_LIST_EACH(n, &mk_all_running) {
		const struct mk_running *x = MK_CONTAINER(n, struct mk_running, node);

		if (x->module->plugin->backend == NULL)
			add_plugin(d, c, x);
	}
	qsort(d->v, d->n, sizeof *d->v, by_name);
	return d;
}

void mk_digests_free(struct mk_digests **d)
{
	if (*d == NULL)
		return;
	mk_arena_free(&(*d)->arena);
	mk_free((*d)->v);
	mk_free(*d);
	*d = NULL;
}

/* Listeners on several addresses repeat a name. Its line then stands for all their values. */
char *mk_digests_list(const struct mk_digests *d)
{
	struct mk_buf out = { 0 };
	uint64_t sum = 0, last = 0;

	mk_buf_printf(&out, "%016" PRIx64 "\n", digest_text(d, "key"));
	for (size_t k = 0; k < d->n; k++) {
		const struct line *l = &d->v[k];
		uint64_t digest = l->path != NULL ? digest_file(d, l->digest, l->path) : l->digest;

		sum += digest != last ? digest : 0;
		last = digest;
		if (k + 1 < d->n && mk_streq(l->name, l[1].name))
			continue;
		mk_buf_printf(&out, "%016" PRIx64 " %d %s\n", sum, l->parent, l->name);
		sum = 0;
	}
	return mk_buf_z(&out);
}
