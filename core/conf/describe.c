/*
 * conf/describe.c - what a schema allows, for people
 */
#include "conf/core.h"

#include <meerkat/retention.h>
#include "conf/value.h"
#include "base/ban.h"

static const char *const type_names[] = {
	[MK_CONF_END] = "?", [MK_CONF_BOOL] = "bool", [MK_CONF_INT] = "int",
	[MK_CONF_DURATION] = "duration", [MK_CONF_SIZE] = "size",
	[MK_CONF_STRING] = "string", [MK_CONF_ENUM] = "enum", [MK_CONF_JID] = "jid",
	[MK_CONF_ADDR] = "addr", [MK_CONF_FILE] = "file", [MK_CONF_SECRET] = "secret",
	[MK_CONF_REF] = "ref", [MK_CONF_LIST] = "list",
	[MK_CONF_MAP] = "map",
};

struct entries { const char *map; mk_conf_described_fn *fn; void *arg; };
static void one_of_entry(void *arg, const char *key, const char *type, const char *dflt,
	const char *range, const char *doc)
{
	const struct entries *e = arg;
	struct mk_buf b = { 0 };

	mk_buf_printf(&b, "%s.*.%s", e->map, key);
	e->fn(e->arg, mk_buf_z(&b), type, dflt, range, doc);
	mk_buf_free(&b);
}

/* A number that is not set is 0. That is no default if nobody could write it. */
static bool defaults_to_zero(const struct mk_conf_item *it)
{
	return (it->type == MK_CONF_INT || it->type == MK_CONF_DURATION || it->type == MK_CONF_SIZE) &&
		!(it->flags & MK_CONF_MAY_BE_UNSET) && mk_conf_in_range(it->type, it->range, 0) > 0;
}

void mk_conf_each(const struct mk_conf_schema *schema, mk_conf_described_fn *fn, void *arg)
{
	const struct mk_conf_item *it = schema->items;

	for (; it->key != NULL;
	     it = (const struct mk_conf_item *)((const char *)it + schema->item_size)) {
		const char *dflt = it->flags & MK_CONF_REQUIRED ? "(required)" : it->dflt;
		if (it->flags & MK_CONF_HIDDEN)
			continue;
		if (dflt == NULL)
			dflt = defaults_to_zero(it) ? "0" : it->type == MK_CONF_BOOL ? "no" : NULL;
		fn(arg, it->key, it->type <= MK_CONF_MAP ? type_names[it->type] : "?", dflt,
			it->range, it->doc != NULL ? it->doc : "");
		if (it->type == MK_CONF_MAP) {
			struct entries e = { it->key, fn, arg };
			mk_conf_each(it->entry, one_of_entry, &e);
		}
	}
}

struct lines { const char *where; struct mk_buf *out; };
static void one_line(void *arg, const char *key, const char *type, const char *dflt,
	const char *range, const char *doc)
{
	const struct lines *l = arg;
	const char *quote = dflt != NULL && (*dflt == '\0' || strchr(dflt, ' ') != NULL) ? "\"" : "";

	mk_buf_printf(l->out, "%s%s%s %s %s%s%s %s - %s\n", l->where,
		*l->where != '\0' ? "." : "", key, type, quote,
		dflt != NULL ? dflt : "-", quote, range != NULL ? range : "-", doc);
}
void mk_conf_describe(const struct mk_conf_schema *schema, const char *where,
	struct mk_buf *out)
{
	struct lines l = { where, out };
	mk_conf_each(schema, one_line, &l);
}

void mk_config_describe(struct mk_buf *out)
{
	for (const struct mk_core_section *s = mk_core_sections; s->path != NULL; s++)
		mk_conf_describe(s->schema, s->shown, out);
}
