/*
 * pubsub/sync.c - `import --sync` removes the items, people and nodes that the source no longer has
 *
 * Runs in a job of the import.
 */
#include "pubsub.h"

#include <meerkat/svc/portable.h>

static int remove_node(struct call *c, const struct node *n, struct mk_portable *p)
{
	int err = 0;

	if (mk_portable_is_trial(p)) {
		mk_portable_took(p, 1);
	} else if (n->items != 0) {
		mk_portable_left(p, 1, "a node is gone at the source, but has items published here");
	} else {
		err = node_drop(c, n);
		mk_portable_took(p, err == 0);
	}
	return err == -MK_ECONFLICT ? -MK_EAGAIN : err;
}

static int remove_subscription(struct call *c, const char *node, const struct mk_elem *e)
{
	const char *subid = mk_elem_attr(e, "subid");
	struct sub *all = NULL;
	uint32_t n = 0;
	int err = subs_at(c, node, mk_elem_attr(e, "jid"), &all, &n);

	for (uint32_t k = 0; err == 0 && k < n; k++)
		if (subid == NULL || mk_streq(all[k].subid, subid))
			err = sub_delete(c, &all[k]);
	return err;
}

/* creator may be NULL. */
static int remove_one(struct call *c, const char *node, const char *creator, const struct mk_elem *e)
{
	const char *jid = mk_elem_attr(e, "jid");

	if (mk_elem_is(e, "item", NULL))
		return retract(c, node, mk_elem_attr(e, "id"), false);
	if (mk_elem_is(e, "subscription", NULL))
		return remove_subscription(c, node, e);
	/* Without a row, the creator would be an owner. */
	return mk_streq(jid, creator) ? affil_put(c, node, jid, AFFIL_NONE) : affil_delete(c, node, jid);
}

int sync_remove(struct call *c, const char *node, const struct mk_elem *e, struct mk_portable *p)
{
	struct node n;
	int err = node_get(c, node, &n);
	bool is_gone = err == -MK_ENOENT;

	if (err < 0 && !is_gone)
		return err;
	if (mk_elem_is(e, "configure", NS_OWNER))
		return is_gone ? 0 : remove_node(c, &n, p);
	for (const struct mk_elem *one = mk_elem_first(e); one != NULL; one = mk_elem_next(one)) {
		err = is_gone || mk_portable_is_trial(p) ? 0 : remove_one(c, node, n.creator, one);
		/* A retraction is refused if a new item has already displaced this one. */
		if (err < 0 && err != REFUSED && err != -MK_ENOENT)
			return err;
		mk_portable_took(p, 1);
	}
	return 0;
}
