/*
 * pubsub/service.c - "svc:pubsub/1": nodes for other plugins (meerkat/svc/pubsub.h)
 */
#include "pubsub.h"

/* Maps a refusal to an error code for plugins. */
static int result(const struct call *c, int err)
{
	if (err != REFUSED)
		return err;
	switch (c->refusal.error) {
	case MK_ERR_ITEM_NOT_FOUND: return -MK_ENOENT;
	case MK_ERR_NOT_ALLOWED:
	case MK_ERR_RESOURCE_CONSTRAINT:
	case MK_ERR_CONFLICT:       return -MK_ELIMIT;
	default: return mk_streq(c->refusal.condition, "payload-too-big") ? -MK_ELIMIT : -MK_EINVAL;
	}
}

static int item_out(struct call *c, const struct item *item, struct mk_pubsub_item *out)
{
	struct mk_elem *payload = NULL;

	if (item->payload.n != 0 && mk_elem_read(c->arena, item->payload, &payload) < 0)
		return -MK_EIO;
	out->size = sizeof *out;
	out->is_first = false;
	out->id = item->id;
	out->payload = payload;
	out->publisher = item->publisher;
	out->time_ms = mk_uid_time(item->seq);
	return 0;
}

static int svc_get(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const char *node, const char *id, struct mk_pubsub_item *out)
{
	struct item item;
	struct node n;
	struct call c;
	int err = call_begin(&c, i, st, service, NULL) ? node_get(&c, node, &n) : -MK_ENOENT;

	if (err == 0)
		err = id != NULL ? item_get(&c, node, id, &item) : item_at(&c, node, n.last, &item);
	if (err == 0 && item.seq < oldest_seq(&n))
		err = -MK_ENOENT;
	return err == 0 ? item_out(&c, &item, out) : err;
}

static int svc_items(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const char *node, uint32_t limit, bool (*fn)(void *arg, const struct mk_pubsub_item *item), void *arg)
{
	struct span s = { .backward = true, .bytes = PAGE_BYTES };
	struct mk_pubsub_item out = { 0 };
	struct item *items;
	struct node n;
	struct call c;
	uint32_t count = 0;
	bool more = true;
	int err = call_begin(&c, i, st, service, NULL) ? node_get(&c, node, &n) : -MK_ENOENT;

	if (err == 0)
		s.after = oldest_seq(&n);
	for (uint32_t given = 0; err == 0 && more && (limit == 0 || given < limit); given += count) {
		s.limit = limit == 0 || limit - given > PAGE ? PAGE : limit - given;
		err = items_read(&c, node, &s, &items, &count, &more);
		for (uint32_t k = 0; err == 0 && k < count; k++) {
			err = item_out(&c, &items[k], &out);
			if (err < 0 || !fn(arg, &out))
				return err;
		}
		if (count > 0)
			s.before = items[count - 1].seq;
		else
			break;
	}
	return err;
}

static int svc_count_items(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const char *node, uint64_t *n_out)
{
	struct node n;
	struct call c;
	int err = call_begin(&c, i, st, service, NULL) ? node_get(&c, node, &n) : -MK_ENOENT;

	if (err == 0)
		*n_out = (uint64_t)n.items;
	return err;
}

static void take_item(struct call *c, struct publication *p, const struct mk_pubsub_item *item)
{
	p->id = item->id;
	p->has_item = true;
	p->publisher = item->publisher;
	if (item->payload != NULL)     /* a copy has no neighbours               */
		p->payload = mk_elem_copy(c->arena, item->payload);
}

static int publish_item(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const struct mk_pubsub_item *item, struct publication p, const char **id_out)
{
	struct call c;

	if (!call_begin(&c, i, st, service, NULL))
		return -MK_ENOENT;
	take_item(&c, &p, item);
	return result(&c, publish(&c, &p, id_out));
}

static int svc_publish(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const char *node, const struct mk_pubsub_item *item, const struct mk_pubsub_option *options,
	uint32_t n, const char **id_out)
{
	return publish_item(i, st, service, item,
		(struct publication){ .node = node, .wish = { .options = options, .n = n } }, id_out);
}

static int svc_publish_copy(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const char *node, const struct mk_pubsub_item *item, const struct mk_pubsub_option *options,
	uint32_t n)
{
	return publish_item(i, st, service, item, (struct publication){ .node = node,
		.wish = { .options = options, .n = n }, .is_any_size = true }, NULL);
}

static int svc_publish_copies(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const char *const node[2], const struct mk_pubsub_item item[2],
	const struct mk_pubsub_option *options, uint32_t n)
{
	struct publication p[2];
	struct call c;

	if (!call_begin(&c, i, st, service, NULL))
		return -MK_ENOENT;
	for (int k = 0; k < 2; k++) {
		p[k] = (struct publication){ .node = node[k], .wish = { .options = options, .n = n },
			.is_any_size = true };
		take_item(&c, &p[k], &item[k]);
	}
	return result(&c, publish_two(&c, p));
}

static int svc_retract(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const char *node, const char *id, bool notify)
{
	struct call c;

	return call_begin(&c, i, st, service, NULL) ? result(&c, retract(&c, node, id, notify)) : -MK_ENOENT;
}

static int svc_configure(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const char *node, const struct mk_pubsub_option *options, uint32_t n)
{
	const struct wish w = { .options = options, .n = n };
	struct call c;

	return call_begin(&c, i, st, service, NULL) ? result(&c, node_configure(&c, node, &w)) : -MK_ENOENT;
}

static int svc_remove(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const char *node)
{
	struct call c;

	return call_begin(&c, i, st, service, NULL) ? result(&c, node_delete(&c, node, NULL)) : -MK_ENOENT;
}

static int svc_may_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const char *node, const struct mk_jid *asker)
{
	struct node n;
	struct call c;
	int err = call_begin(&c, i, st, service, asker) ? node_get(&c, node, &n) : -MK_ENOENT;

	if (err == 0)
		err = may_read(&c, &n, asker, BY_REQUEST);
	return err == REFUSED ? -MK_EPERM : err;
}

static const char *svc_old_node_type(struct mk_inst *i)
{
	const struct pubsub_conf *c = mk_inst_conf(i);

	return pep_mode(i) == PEP_YES ? NULL : c->hometree ? "hometree" : "flat";
}

int service_start(struct mk_inst *i)
{
	static const struct mk_pubsub_svc service = { sizeof service, svc_get, svc_items, svc_publish,
		svc_retract, svc_configure, svc_remove, svc_may_read, svc_publish_copy, svc_old_node_type,
		svc_count_items, svc_publish_copies };

	return mk_service_offer(i, "pubsub", 1, &service);
}
