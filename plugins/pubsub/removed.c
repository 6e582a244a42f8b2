/*
 * pubsub/removed.c - the latest retractions and purges of each node, for reconcile.c; in jobs
 *
 * Only nodes of a cluster write these rows. A row has a <removed/> element with a <retract id= seq=/> or a
 * <purge event= seq=/> for each, oldest first.
 */
#include "pubsub.h"

#include <meerkat/reconcile.h>

#include "../lib/elements/elements.h"

enum { KEPT = 100, KEPT_MS = 24 * 3600 * 1000 };

enum { R_DOMAIN, R_USER, R_NODE, R_REMOVED, R_COLUMNS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "node", MK_TEXT, MK_COL_SORT },
	{ "removed", MK_TEXT, 0 },
	{ 0 }
};
const struct mk_table removed_table = { .size = sizeof removed_table, .version = 1,
	.name = "pubsub_removed", .columns = columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_CONDITIONS), .feature = "pubsub",
	.addresses = MK_ADDRESSES(
		{ "removed", MK_ADDRESS_KEPT, "ids of items of somebody else's node" },
		{ "node", MK_ADDRESS_NONE, NULL }) };

struct mk_elem *removed_since(struct mk_arena *a, const struct mk_row *row, int64_t since)
{
	struct mk_elem *all = NULL, *e;
	int64_t seq = 0;

	if (row->v == NULL || mk_elem_read(a, mk_value_str(&row->v[R_REMOVED]), &all) < 0)
		return mk_elem_new(a, "removed", NS_OWN);
	while ((e = mk_elem_first(all)) != NULL &&
	       (mk_parse_int(mk_strz(mk_elem_attr(e, "seq")), 0, INT64_MAX, &seq) < 0 || seq < since))
		mk_elem_remove(all, e);
	return all;
}

static enum mk_store_status add(struct call *c, const char *node, const char *id, const char *event)
{
	struct mk_value v[R_COLUMNS] = { mk_text(c->at.domain), mk_text(c->at.user), mk_textz(node) };
	struct mk_row row = { 0 };
	enum mk_store_status s = mk_get(c->st, &removed_table, v, &row);
	struct mk_elem *all, *e;
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		return s;
	/* A purge makes earlier entries needless. */
	all = removed_since(c->arena, &row, id != NULL ? mk_uid_at(mk_wall_ms() - KEPT_MS) : INT64_MAX);
	e = mk_elem_add(all, id != NULL ? "retract" : "purge", NULL);
	mk_elem_set(e, "id", id);
	mk_elem_set(e, "event", event);
	mk_elem_set_int(e, "seq", mk_uid());
	for (uint32_t n = count_children(all); n > KEPT; n--)
		mk_elem_remove(all, mk_elem_first(all));
	v[R_REMOVED] = mk_text(mk_elem_write(c->arena, all));
	return mk_put(c->st, &removed_table, v, s == MK_STORE_OK ? row.version : MK_NEW);
}

void removed_note(struct call *c, const char *node, const char *id, const char *event)
{
	enum mk_store_status s = MK_STORE_OK;

	if (!mk_reconcile_is_active())
		return;
	NODE_UPDATE(c, node, s == MK_STORE_CONFLICT)
		s = add(c, node, id, event);
	if (s != MK_STORE_OK)
		mk_log(c->inst, MK_WARN, "a retraction could not be recorded for clients that miss its event",
			"service=%s node=%s", mk_jid_full(c->at.jid), node);
}
