/*
 * muc-light/service.c - discovery: of the service, of rooms, and of the asker's own rooms
 */
#include "light.h"
#include "workarounds.h"

#include <meerkat/svc/archive.h>
#include <stdlib.h>

static void info(struct mk_inst *i, struct mk_elem *query, struct mk_str name)
{
	static const char *const archived[] = { "urn:xmpp:mam:2", "urn:xmpp:mam:2#extended",
		"urn:xmpp:mam:1" };
	static const char *const emulated[] = { MK_ARCHIVE_MONGOOSEIM_FEATURES };
	struct mk_elem *e = mk_elem_add(query, "identity", NULL);
	struct mk_inst *archive;
	bool has_archive = mk_service_get(i, "archive", 1, &archive) != NULL;
	bool emulates = mk_workaround(i, &wa_service);

	mk_elem_set(e, "category", "conference");
	mk_elem_set(e, "type", "text");
	mk_elem_set_str(e, "name", name);
	for (size_t k = 0; has_archive && emulates && k < sizeof emulated / sizeof *emulated; k++)
		mk_elem_set(mk_elem_add(query, "feature", NULL), "var", emulated[k]);
	mk_elem_set(mk_elem_add(query, "feature", NULL), "var", NS_LIGHT);
	for (size_t k = 0; has_archive && !emulates && k < sizeof archived / sizeof *archived; k++)
		mk_elem_set(mk_elem_add(query, "feature", NULL), "var", archived[k]);
}

/* ---- the asker's rooms ------------------------------------------------------------------ */

static struct mk_str address_at(void *arg, uint32_t k) { return ((const struct mk_str *)arg)[k]; }

static size_t localpart_length(struct mk_str room)
{
	const char *at = memchr(room.p, '@', room.n);

	return at != NULL ? (size_t)(at - room.p) : 0;
}

/* MongooseIM's order: "a@" comes before "a2@". All rooms have the same domain. */
static int by_localpart(const void *left, const void *right)
{
	const struct mk_str *a = left, *b = right;
	size_t a_n = localpart_length(*a), b_n = localpart_length(*b);
	int order = memcmp(a->p, b->p, a_n < b_n ? a_n : b_n);

	return order != 0 ? order : (a_n > b_n) - (a_n < b_n);
}

static int items(struct mk_inst *i, struct mk_iq_req *q, struct mk_store *st)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct mk_elem *query = *mk_iq_data(q);
	struct mk_rsm page = { .size = sizeof page };
	uint32_t n = 0, from = 0, to = 0;
	struct mk_str *rooms = NULL;
	struct room_line *line;
	uint16_t error = mk_rsm_read(mk_iq_payload(q), &page);
	int err = rooms_of(st, mk_iq_to(q), mk_iq_from(q), &rooms, &n);

	if (err < 0)
		return err;
	if (n > 1 && mk_workaround(i, &wa_service))
		qsort(rooms, n, sizeof *rooms, by_localpart);
	if (error == 0)
		error = mk_rsm_page(&page, n, (uint32_t)c->rooms_per_page, address_at, rooms, &from, &to);
	if (error != 0) {
		mk_iq_error(q, error, NULL);
		return 0;
	}
	line = mk_arena_alloc(mk_store_arena(st), (to - from + 1) * sizeof *line);
	err = rooms_describe(i, st, mk_iq_to(q), rooms + from, to - from, line);
	if (err < 0)
		return err;
	for (uint32_t k = 0; k < to - from; k++) {
		struct mk_elem *e;
		if (line[k].version == 0)
			continue;
		e = mk_elem_add(query, "item", NULL);
		mk_elem_set_str(e, "jid", line[k].room);
		mk_elem_set_str(e, "name", line[k].name);
		mk_elem_set_int(e, "version", line[k].version);
	}
	if (n != 0 || page.is_given)
		mk_rsm_write(query, from < to ? rooms[from] : MK_STR_NONE,
			from < to ? rooms[to - 1] : MK_STR_NONE, from, n);
	mk_iq_result(q, query);
	return 0;
}

/* ---- requests ---------------------------------------------------------------------------- */

enum mk_verdict service_disco(struct mk_inst *i, struct mk_iq_req *q)
{
	const struct light_conf *c = mk_inst_conf(i);
	const char *xmlns = mk_elem_xmlns(mk_iq_payload(q));
	const char *node = mk_elem_attr_nonempty(mk_iq_payload(q), "node");
	struct mk_elem *query = mk_elem_new(mk_iq_arena(q), "query", xmlns);

	/* The server's list of services names this node. */
	if (node != NULL && !mk_streq(node, NS_LIGHT)) {
		mk_iq_error(q, MK_ERR_ITEM_NOT_FOUND, NULL);
		return MK_DONE;
	}
	mk_elem_set(query, "node", node);
	if (mk_streq(xmlns, NS_ITEMS)) {
		*mk_iq_data(q) = query;
		return mk_iq_job(q, items);
	}
	info(i, query, mk_strz(c->name));
	mk_iq_result(q, query);
	return MK_DONE;
}

enum mk_verdict room_disco(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct mk_elem *query = mk_elem_new(mk_iq_arena(q), "query", mk_elem_xmlns(mk_iq_payload(q)));
	struct mk_str name;

	if (r == NULL || affs_find(&r->occupants, mk_iq_from(q)) == NULL ||
	    mk_elem_attr_nonempty(mk_iq_payload(q), "node") != NULL) {
		mk_iq_error(q, MK_ERR_ITEM_NOT_FOUND, NULL);
		return MK_DONE;
	}
	if (mk_streq(mk_elem_xmlns(query), NS_INFO)) {
		name = config_value(config_fields(&c->fields), r->config, "roomname");
		info(i, query, name.p != NULL ? name : mk_jid_local(r->jid));
	}
	mk_iq_result(q, query);
	return MK_DONE;
}

/* The server names its services. */
void host_items(struct mk_inst *i, const struct mk_jid *about, const char *node,
	const struct mk_jid *, struct mk_elem *query)
{
	const struct light_conf *c = mk_inst_conf(i);
	struct mk_jid *service = NULL;
	struct mk_elem *item;

	if (node != NULL || mk_claim_address(c->host, mk_jid_domain(about), &service) < 0)
		return;
	item = mk_elem_add(query, "item", NULL);
	mk_elem_set(item, "jid", mk_jid_full(service));
	mk_elem_set(item, "name", c->name);
	mk_elem_set(item, "node", NS_LIGHT);
	mk_jid_unref(&service);
}
