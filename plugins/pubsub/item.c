/*
 * pubsub/item.c - items are published and retracted (XEP-0060 7); in jobs
 *
 * Items are ordered by seq, an increasing number that encodes the time. Publishing an id again
 * gives it a new seq. A node that does not persist items has no item rows.
 */
#include "pubsub.h"

#include <meerkat/cursor.h>
#include <meerkat/retention.h>
#include <meerkat/rights.h>

#include "crossing.h"
#include "tie.h"

static int64_t oldest_at(const struct node *n, int64_t now_ms)
{
	const int64_t seconds = n->config.expires_s;

	return seconds >= now_ms / 1000 ? 0 : mk_uid_surely_before(now_ms - seconds * 1000);
}

/* The system clock hides an item, but only the retention clock deletes it. */
int64_t oldest_seq(const struct node *n) { return oldest_at(n, mk_wall_ms()); }

struct mk_elem *item_elem(struct mk_arena *a, struct mk_elem *items, const struct node *n,
	const struct item *item, bool has_payload)
{
	struct mk_elem *e = mk_elem_add(items, "item", NULL), *payload;

	mk_elem_set(e, "id", item->id);
	if (n->config.shown == SHOWS_PUBLISHER)
		mk_elem_set(e, "publisher", item->publisher);
	else if (n->config.shown == SHOWS_OWNER)
		mk_elem_set(e, "publisher", n->creator);
	if (has_payload && item->payload.n != 0 && mk_elem_read(a, item->payload, &payload) == 0)
		mk_elem_adopt(e, payload);
	return e;
}

/* ---- publishing -------------------------------------------------------------------------- */

/* Whether the node takes an item like this (7.1.3). */
static int check(struct call *c, const struct node *n, const struct publication *p,
	struct mk_str *payload_out)
{
	const struct pubsub_conf *conf = mk_inst_conf(c->inst);
	const struct config *config = &n->config;
	size_t most = (size_t)(config->max_payload < conf->max_payload ? config->max_payload
		: conf->max_payload);

	if (config->node_type == TYPE_COLLECTION)
		return refuse(c, MK_ERR_FEATURE_NOT_IMPLEMENTED, "unsupported", "publish");
	if (!p->has_item && (config->persists || config->has_payloads))
		return refuse(c, MK_ERR_BAD_REQUEST, "item-required", NULL);
	if (p->has_item && !config->persists && !config->has_payloads)
		return refuse(c, MK_ERR_BAD_REQUEST, "item-forbidden", NULL);
	if (p->payload == NULL && config->has_payloads)
		return refuse(c, MK_ERR_BAD_REQUEST, "payload-required", NULL);
	if (p->payload != NULL && mk_elem_next(p->payload) != NULL)
		return refuse(c, MK_ERR_BAD_REQUEST, "invalid-payload", NULL);
	if (p->id != NULL && (*p->id == '\0' || strlen(p->id) > LONGEST_NAME))
		return refuse(c, MK_ERR_NOT_ACCEPTABLE, NULL, NULL);
	*payload_out = p->payload != NULL ? mk_elem_write(c->arena, p->payload) : MK_STR_NONE;
	return payload_out->n <= most || p->is_any_size ? 0
		: refuse(c, MK_ERR_NOT_ACCEPTABLE, "payload-too-big", NULL);
}

/* The items that a new one displaces: that with the same id, expired ones, and the oldest beyond the
 * limit. */
struct leaving { struct item *v; uint32_t n, replaced; };

/* Adds items to the list of those to delete, without duplicates, until it has `most`. */
static void leave(struct call *c, struct leaving *l, const struct item *items, uint32_t n, int64_t most)
{
	struct item *v = mk_arena_alloc(c->arena, (l->n + n + 1) * sizeof *v);

	for (uint32_t k = 0; k < l->n; k++)
		v[k] = l->v[k];
	l->v = v;
	for (uint32_t k = 0; k < n && l->n < most; k++) {
		uint32_t at = 0;
		while (at < l->n && v[at].seq != items[k].seq)
			at++;
		if (at == l->n)
			v[l->n++] = items[k];
	}
}

int64_t most_items(const struct call *c, const struct node *n)
{
	const int64_t of_site = ((const struct pubsub_conf *)mk_inst_conf(c->inst))->max_items;

	return n->config.max_items <= of_site || mk_domain_keeps_all(c->at.domain) ? n->config.max_items
		: of_site;
}

static int make_room(struct call *c, const struct node *n, const char *id, struct leaving *l)
{
	const int64_t most = most_items(c, n);
	int64_t oldest = oldest_at(n, mk_retention_ms()), surplus;
	struct item same, *old = NULL;
	uint32_t count = 0;
	bool more;
	int err = n->items > 0 && id != NULL ? item_get(c, n->name, id, &same) : -MK_ENOENT;

	if (err == 0)
		leave(c, l, &same, 1, INT64_MAX);
	if (err == -MK_ENOENT)
		err = 0;
	if (err == 0 && n->items > 0 && oldest != 0) {
		const struct span s = { .before = oldest, .limit = PAGE, .omits_payloads = true };
		err = items_read(c, n->name, &s, &old, &count, &more);
		if (err == 0 && count > 0)
			leave(c, l, old, count, INT64_MAX);
	}
	l->replaced = l->n;
	surplus = n->items + 1 - l->n - most;
	if (err < 0 || surplus <= 0)
		return err;
	if (n->config.when_full == FULL_REJECTS)
		return refuse(c, MK_ERR_CONFLICT, "node-full", NULL);
	/* One more than needed, as the one of the same id may be among them. */
	const struct span s = { .after = oldest, .limit = surplus < PAGE ? (uint32_t)surplus + 1 : PAGE,
		.omits_payloads = true };
	err = items_read(c, n->name, &s, &old, &count, &more);
	if (err == 0)
		leave(c, l, old, count, l->replaced + surplus);
	return err;
}

/* The usual node of an account, with room for one item: the old item is replaced, whatever its id. */
static int replace_only(struct call *c, const struct node *n, const char *id, struct leaving *l)
{
	struct item *old = mk_arena_alloc(c->arena, sizeof *old);
	int err = item_at(c, n->name, n->last, old);

	if (err == 0)
		*l = (struct leaving){ old, 1, mk_streq(old->id, id) };
	return err;
}

static int store(struct call *c, struct node *n, const struct item *item, bool has_id, struct leaving *l)
{
	int err;

	*l = (struct leaving){ 0 };
	if (!n->config.persists || most_items(c, n) == 0)
		return n->version == MK_NEW ? node_put(c, n, NULL) : 0;
	err = n->items == 1 && n->config.max_items == 1 && n->config.when_full != FULL_REJECTS
		? replace_only(c, n, item->id, l) : -MK_ENOENT;
	if (err == -MK_ENOENT)
		err = make_room(c, n, has_id ? item->id : NULL, l);
	if (err < 0)
		return err;
	n->items = n->items + 1 - l->n;
	n->last = item->seq;
	return items_change(c, n, item, l->v, l->n);
}

static void tell(struct call *c, const struct node *n, const struct item *item, bool has_item,
	const struct leaving *l)
{
	struct mk_elem *items;
	struct mk_stanza *s;

	mk_metric_add(c->inst, PUBLISHED, 1);
	if (!n->config.notifies)
		return;
	s = event_new(c, n, "items", &items);
	if (has_item)
		item_elem(mk_stanza_arena(s), items, n, item, n->config.has_payloads);
	if (c->at.is_account)
		crossing_mark(s, CROSSING_EVENT, n->name, item->seq);
	event_send(c, n, &s);
	/* In a node with one item, the new item implies that the old one is gone. */
	if (l->n == l->replaced || n->config.when_full != FULL_RETRACTS || !n->config.tells_retract ||
	    (n->config.max_items == 1 && (c->at.is_account || !mk_workaround(c->inst, &wa_notices))))
		return;
	s = event_new(c, n, "items", &items);
	for (uint32_t k = l->replaced; k < l->n; k++)
		mk_elem_set(mk_elem_add(items, "retract", NULL), "id", l->v[k].id);
	event_send(c, n, &s);
}

static int may_remove(struct call *c, const struct who *w, const struct item *item)
{
	const char *by = item->publisher;
	const bool is_own = c->by != NULL && by != NULL &&
		mk_str_eq(mk_jid_bare(c->by), (struct mk_str){ by, strcspn(by, "/") });
	/* An earlier owner of the name may have published it. */
	const int removed = is_own ? mk_account_removed_since(c->st, c->by, item->seq) : 0;
	const struct refusal *refusal = who_may_retract(w, is_own && removed == 0);

	if (removed < 0)
		return removed;
	return refusal != NULL ? refuse_as(c, refusal) : 0;
}

/* Somebody whom only the publish model admits may not replace the item of another. In a node for one item,
 * every new item replaces the old one anyway. */
static int may_replace(struct call *c, const struct node *n, const struct who *w, const char *id)
{
	struct item old;

	if (id == NULL || w->affil >= AFFIL_PUBLISH_ONLY ||
	    (n->config.max_items == 1 && n->config.when_full != FULL_REJECTS))
		return 0;
	const int err = item_get(c, n->name, id, &old);

	if (err < 0)
		return err == -MK_ENOENT ? 0 : err;
	return may_remove(c, w, &old);
}

/* The node as it is, or a new one. */
static int find_or_make(struct call *c, const struct publication *p, struct node *n)
{
	struct who w;
	int err = node_get_or_make(c, p->node, &p->wish, n);

	if (err == REFUSED && p->preconditions != NULL && mk_workaround(c->inst, &wa_errors) &&
	    (c->refusal.error == MK_ERR_NOT_ACCEPTABLE || c->refusal.error == MK_ERR_BAD_REQUEST))
		return refuse(c, MK_ERR_CONFLICT, "precondition-not-met", NULL);
	if (err == 0 && p->preconditions != NULL && !config_meets(&n->config, c->arena, p->preconditions))
		return refuse(c, MK_ERR_CONFLICT, "precondition-not-met", NULL);
	if (err == 0)
		err = who_asks(c, n, &w);
	if (err == 0 && who_may_publish(&n->config, &w) != NULL)
		return refuse_as(c, who_may_publish(&n->config, &w));
	return err == 0 ? may_replace(c, n, &w, p->id) : err;
}

/* A publication on its way. */
struct storing { struct node node; struct item item; struct leaving leaving; bool has_id; };

static int store_item(struct call *c, struct node *n, void *arg)
{
	struct storing *s = arg;

	return store(c, n, &s->item, s->has_id, &s->leaving);
}

static int storing_init(struct call *c, const struct publication *p, struct storing *s)
{
	char token[40];

	*s = (struct storing){ .item = { .id = p->id, .publisher = p->publisher }, .has_id = p->id != NULL };
	if (p->node == NULL || *p->node == '\0')
		return refuse(c, MK_ERR_BAD_REQUEST, "nodeid-required", NULL);
	if (!s->has_id) {
		mk_token(token, sizeof token, 16);
		s->item.id = mk_arena_strdup(c->arena, token);
	}
	return 0;
}

static int try_publish(struct call *c, const struct publication *p, struct storing *s)
{
	struct node *n = &s->node;
	int err = find_or_make(c, p, n);

	/* The limit of nodes is checked against what is stored. */
	if (err == 0 && c->collected != NULL && n->version == MK_NEW)
		return -MK_ECONFLICT;
	if (err == 0)
		err = check(c, n, p, &s->item.payload);
	if (err == 0 && n->config.is_purged && keeps_items(n) && p->publisher != NULL && !p->is_quiet)
		err = tie(c, n->name, p->publisher);
	if (err < 0)
		return err;
	if (n->last != 0)
		mk_uid_seen(n->last);
	s->item.seq = p->seq == 0 ? mk_uid() : p->seq > n->last ? p->seq : n->last + 1;
	s->item.is_first = n->items == 0;
	/* After an error, the event reads them again. */
	n->has_no_affils = goes_to_contacts(c, n) && affils_exist(c, n) == 0;
	n->unrestricted_seq = n->has_no_affils ? s->item.seq : 0;
	return node_store(c, n, store_item, s);
}

static void announce(struct call *c, const struct publication *p, const struct storing *s)
{
	for (uint32_t k = s->leaving.replaced; p->displaced != NULL && k < s->leaving.n; k++)
		mk_elem_set(mk_elem_add(p->displaced, "item", NULL), "id", s->leaving.v[k].id);
	if (!p->is_quiet)
		tell(c, &s->node, &s->item, p->has_item, &s->leaving);
	tell_watchers(c, MK_PUBSUB_PUBLISHED, p->node, &s->item, p->payload);
}

int publish(struct call *c, const struct publication *p, const char **id_out)
{
	struct storing s;
	int err = storing_init(c, p, &s);

	if (err < 0)
		return err;
	NODE_UPDATE(c, p->node, err == -MK_ECONFLICT)
		err = try_publish(c, p, &s);
	if (err < 0)
		return err == -MK_ECONFLICT ? -MK_EAGAIN : err;
	if (id_out != NULL)
		*id_out = p->has_item ? s.item.id : NULL;
	announce(c, p, &s);
	return 0;
}

int publish_two(struct call *c, const struct publication p[2])
{
	struct collected both = { 0 };
	struct storing s[2];
	int err = c->at.is_account && !mk_streq(p[0].node, p[1].node) ? 0 : -MK_ECONFLICT;

	c->collected = &both;
	for (int k = 0; err == 0 && k < 2; k++)
		if ((err = storing_init(c, &p[k], &s[k])) == 0)
			err = try_publish(c, &p[k], &s[k]);
	c->collected = NULL;
	if (err == 0)
		err = collected_write(c, &both);
	if (err == -MK_ECONFLICT)
		return (err = publish(c, &p[0], NULL)) < 0 ? err : publish(c, &p[1], NULL);
	for (int k = 0; err == 0 && k < 2; k++)
		announce(c, &p[k], &s[k]);
	return err;
}

/* ---- retracting --------------------------------------------------------------------------- */

/* Finds the newest item other than seq; 0 if there is none. */
static int last_without(struct call *c, const struct node *n, int64_t seq, int64_t *out)
{
	const struct span s = { .backward = true, .limit = 2 };
	struct item *items;
	uint32_t count = 0;
	bool more;
	int err = items_read(c, n->name, &s, &items, &count, &more);

	*out = 0;
	for (uint32_t k = count; k-- > 0;)
		if (items[k].seq != seq)
			*out = items[k].seq;
	return err;
}

static int take_out(struct call *c, const char *node, const char *id, struct node *n)
{
	struct item item = { 0 };
	struct who w = { 0 };
	int err = node_find(c, node, n);

	if (err < 0)
		return err;
	if (id == NULL || *id == '\0')
		return refuse(c, MK_ERR_BAD_REQUEST, "item-required", NULL);
	if (!keeps_items(n))
		return refuse(c, MK_ERR_FEATURE_NOT_IMPLEMENTED, "unsupported", "persistent-items");
	err = who_asks(c, n, &w);
	if (err == 0)
		err = item_get(c, node, id, &item);
	if (err == -MK_ENOENT)
		/* A user who may not retract does not learn which items there are. */
		return w.affil >= AFFIL_PUBLISH_ONLY ? refuse(c, MK_ERR_ITEM_NOT_FOUND, NULL, NULL)
			: refuse(c, MK_ERR_FORBIDDEN, NULL, NULL);
	if (err < 0)
		return err;
	if ((err = may_remove(c, &w, &item)) < 0)
		return err;
	n->items -= n->items > 0;
	if (item.seq == n->last)
		err = last_without(c, n, item.seq, &n->last);
	return err == 0 ? items_change(c, n, NULL, &item, 1) : err;
}

int retract(struct call *c, const char *node, const char *id, bool tells)
{
	const struct item item = { .id = id };
	struct mk_elem *items;
	struct mk_stanza *s;
	struct node n;
	int err = -MK_ECONFLICT;

	NODE_UPDATE(c, node, err == -MK_ECONFLICT)
		err = take_out(c, node, id, &n);
	if (err < 0)
		return err == -MK_ECONFLICT ? -MK_EAGAIN : err;
	if (tells || n.config.tells_retract) {
		removed_note(c, node, id, NULL);
		s = event_new(c, &n, "items", &items);
		mk_elem_set(mk_elem_add(items, "retract", NULL), "id", id);
		event_send(c, &n, &s);
	}
	tell_watchers(c, MK_PUBSUB_RETRACTED, node, &item, NULL);
	return 0;
}

int retract_all_of(struct call *c, const char *node, const char *publisher, int64_t since)
{
	struct span s = { .after = since, .limit = PAGE, .bytes = PAGE_BYTES };
	struct mk_arena *callers = c->arena;
	struct item *items;
	uint32_t count = 0;
	bool more = true;
	int err = 0;

	while (err == 0 && more) {
		MK_SCRATCH(c->st);

		c->arena = mk_store_arena(c->st);
		err = items_read(c, node, &s, &items, &count, &more);
		for (uint32_t k = 0; err == 0 && k < count; k++) {
			if (mk_streq(items[k].publisher, publisher))
				err = retract(c, node, items[k].id, true);
			s.after = items[k].seq;
		}
	}
	c->arena = callers;
	return err;
}
