/*
 * muc/disco.c - service discovery of the service, of rooms, and of who is in them
 * (XEP-0045 6, XEP-0030, XEP-0059, XEP-0128)
 *
 * Which rooms a service has is in listing.c.
 */
#include "requests.h"
#include "search.h"

#include <meerkat/svc/archive.h>

#include <stdio.h>
#include <stdlib.h>

/* ---- the service --------------------------------------------------------------------- */

static void feature(struct mk_elem *query, const char *var)
{
	mk_elem_set(mk_elem_add(query, "feature", NULL), "var", var);
}

static void identity(struct mk_elem *query, const char *name)
{
	struct mk_elem *e = mk_elem_add(query, "identity", NULL);

	mk_elem_set(e, "category", "conference");
	mk_elem_set(e, "type", "text");
	mk_elem_set(e, "name", name);
}

#define FEATURES(query, ...) features(query, (const char *const[]){ __VA_ARGS__, NULL })
static void features(struct mk_elem *query, const char *const *vars)
{
	for (; *vars != NULL; vars++)
		feature(query, *vars);
}

static void common_features(struct mk_elem *query)
{
	FEATURES(query, NS_INFO, NS_ITEMS, NS_MUC, NS_MUC "#stable_id", NS_MUC "#self-ping-optimization",
		NS_OCCUPANT, NS_SID, "jabber:iq:register", "vcard-temp");
}

static void service_features(struct mk_inst *i, struct mk_elem *query)
{
	if (!mk_workaround(i, &wa_discovery)) {
		common_features(query);
		FEATURES(query, MK_NS_RSM, NS_MUC "#unique", NS_CHANNEL_SEARCH, NS_MUCLUMBUS);
		return;
	}
	FEATURES(query, NS_INFO, NS_ITEMS, NS_MUC, NS_MUC "#unique", "jabber:iq:register", MK_NS_RSM,
		"vcard-temp", "jabber:x:conference");
	if (archive_is_offered(i))
		FEATURES(query, MK_ARCHIVE_MONGOOSEIM_FEATURES);
}

/* All traffic is let through, which this error says (18.1.1). */
static uint16_t no_node(bool is_items, const char *node)
{
	return !is_items && mk_streq(node, NS_MUC "#traffic") ? MK_ERR_SERVICE_UNAVAILABLE
	                                                       : MK_ERR_ITEM_NOT_FOUND;
}

enum mk_verdict service_disco(struct mk_inst *i, struct mk_iq_req *q)
{
	const struct muc_conf *c = mk_inst_conf(i);
	const struct mk_elem *payload = mk_iq_payload(q);
	bool is_items = mk_streq(mk_elem_xmlns(payload), NS_ITEMS);
	struct mk_elem *query = mk_elem_new(mk_iq_arena(q), "query", mk_elem_xmlns(payload));

	if (mk_elem_attr_nonempty(payload, "node") != NULL)
		return room_refuse_iq(q, no_node(is_items, mk_elem_attr_nonempty(payload, "node")), NULL);
	if (!is_items) {
		identity(query, c->name);
		service_features(i, query);
		mk_iq_result(q, query);
		return MK_DONE;
	}
	return service_items(i, q, query);
}

/* ---- a room (6.4, 6.5) --------------------------------------------------------------- */

static void number_field(struct mk_elem *x, const char *var, const char *label, int64_t n)
{
	char text[24];

	snprintf(text, sizeof text, "%lld", (long long)n);
	mk_form_add_field(x, var, "text-single", label, text);
}

/* XEP-0502: of what all may see and enter (7). */
static void activity_info(struct room *r, struct mk_elem *x)
{
	char text[32];
	double mean;

	if (!r->is_stored || !r->conf.is_public || !config_is_open(&r->conf))
		return;
	mean = activity_mean(&r->activity, mk_wall_ms() / HOUR_MS);
	if (mean < 0)
		return;
	snprintf(text, sizeof text, "%.2f", mean);
	mk_form_add_field(x, "{urn:xmpp:muc-activity}message-activity", "text-single", "Messages per hour",
		text);
}

static void room_features(const struct room *r, struct mk_elem *query)
{
	const struct config *c = &r->conf;

	if (mk_workaround(r->inst, &wa_discovery))
		FEATURES(query, NS_MUC, NS_MUC "#stable_id");
	else
		common_features(query);
	feature(query, c->is_public ? "muc_public" : "muc_hidden");
	feature(query, c->is_persistent ? "muc_persistent" : "muc_temporary");
	feature(query, c->is_members_only ? "muc_membersonly" : "muc_open");
	feature(query, c->is_moderated ? "muc_moderated" : "muc_unmoderated");
	feature(query, c->whois == WHOIS_ANYONE ? "muc_nonanonymous" : "muc_semianonymous");
	feature(query, c->password != NULL ? "muc_passwordprotected" : "muc_unsecured");
	if (mk_workaround(r->inst, &wa_discovery)) {
		if (room_is_archived(r))
			FEATURES(query, MK_ARCHIVE_MONGOOSEIM_FEATURES);
		return;
	}
	if (room_is_archived(r)) {
		feature(query, "urn:xmpp:mam:2");
		feature(query, "urn:xmpp:mam:2#extended");
		feature(query, "urn:xmpp:mam:1");
		feature(query, NS_RETRACT "#tombstone");
	}
	feature(query, NS_COMMANDS);
	feature(query, NS_HATS);
	if (room_shows_versions(r))
		feature(query, NS_MAV);
	feature(query, NS_MODERATE);
	feature(query, NS_MODERATE_0);
	feature(query, NS_RETRACT);
}

static void room_info(struct room *r, const struct mk_jid *asker, struct mk_elem *query)
{
	const struct config *c = &r->conf;
	struct mk_elem *x;
	char hats[17];

	identity(query, c->name != NULL ? c->name : "");
	if (c->name == NULL)
		mk_elem_setf(mk_elem_first(query), "name", "%.*s", (int)mk_jid_local(r->jid).n,
			mk_jid_local(r->jid).p);
	room_features(r, query);
	x = mk_form_add(query, "result", NS_MUC "#roominfo");
	if (hats_hash(r->hats, hats))
		mk_form_add_field(x, "hats#hash", "text-single", "Hats hash", hats);
	mk_form_add_field(x, "muc#roominfo_description", "text-single", "Description",
		c->desc != NULL ? c->desc : "");
	mk_form_add_field(x, "muc#roominfo_subject", "text-single", "Current discussion topic",
		r->subject != NULL && room_allows(r, asker, RIGHT_READ) ? r->subject : "");
	mk_form_add_field(x, "muc#roomconfig_changesubject", "boolean", "Subject can be modified",
		c->occupants_set_subject ? "1" : "0");
	number_field(x, "muc#roominfo_occupants", "Number of occupants", r->by_nick.count);
	if (c->lang != NULL)
		mk_form_add_field(x, "muc#roominfo_lang", "text-single", "Language of discussion", c->lang);
	number_field(x, "muc#maxhistoryfetch", "Maximum number of history messages",
		c->history);
	number_field(x, "muc#roominfo_slow_mode_duration", "Seconds between messages of one user",
		room_slow_mode_s(r));
	if (c->pubsub != NULL) {
		mk_form_add_field(x, "muc#roomconfig_pubsub", "text-single", "Associated pubsub node",
			c->pubsub);
		/* Its name before XEP-0045 1.35.5. */
		mk_form_add_field(x, "muc#roominfo_pubsub", "text-single", "Associated pubsub node",
			c->pubsub);
	}
	form_add_rights(x, c);
	avatar_info(r, x);
	activity_info(r, x);
}

static int by_nick(const void *a, const void *b)
{
	const struct occupant *const *x = a, *const *y = b;
	return strcmp((*x)->nick, (*y)->nick);
}

static struct mk_str address_at(void *arg, uint32_t k)
{
	return mk_strz(((const char **)arg)[k]);
}

/* To those inside (6.5). */
static uint16_t room_occupants(struct room *r, const struct mk_jid *asker, const struct mk_rsm *p,
	struct mk_arena *a, struct mk_elem *query)
{
	const bool has_hidden = room_allows(r, asker, RIGHT_HIDDEN_OCCUPANTS);
	struct occupant **v;
	const char **address;
	uint32_t n = 0, from, to;
	uint16_t error;

	if (!room_allows(r, asker, RIGHT_OCCUPANTS) &&
	    !(mk_workaround(r->inst, &wa_public_list) && r->conf.lists_occupants)) {
		if (mk_workaround(r->inst, &wa_errors))
			return MK_ERR_FORBIDDEN;
		if (p->is_given)
			mk_rsm_write(query, MK_STR_NONE, MK_STR_NONE, -1, 0);
		return 0;
	}
	v = mk_arena_alloc(a, (r->by_nick.count + 1) * sizeof *v);
	EACH_OCCUPANT(o, r, NULL)
		if (has_hidden || presence_is_visible(r, o->role) || mk_jid_bare_eq(o->seats->jid, asker))
			v[n++] = o;
	qsort(v, n, sizeof *v, by_nick);
	address = mk_arena_alloc(a, (n + 1) * sizeof *address);
	for (uint32_t k = 0; k < n; k++)
		address[k] = mk_arena_printf(a, "%s/%s", mk_jid_full(r->jid), v[k]->nick);
	error = mk_rsm_page(p, n, PAGE, address_at, address, &from, &to);
	if (error != 0)
		return error;
	for (uint32_t k = from; k < to; k++)
		mk_elem_set(mk_elem_add(query, "item", NULL), "jid", address[k]);
	if (p->is_given || to - from < n)
		mk_rsm_write(query, from < to ? mk_strz(address[from]) : MK_STR_NONE,
			from < to ? mk_strz(address[to - 1]) : MK_STR_NONE, from, n);
	return 0;
}

/* Job: 7.12, of who has none in this room. */
static int service_nick(struct mk_inst *i, struct mk_iq_req *q, struct mk_store *st)
{
	struct mk_elem *query = *mk_iq_data(q);
	struct mk_str nick;
	int err = nicks_of(st, mk_iq_to(q), mk_iq_from(q), &nick);

	(void)i;
	if (err < 0)
		return err;
	if (nick.n != 0)
		identity(query, mk_arena_strndup(mk_iq_arena(q), nick.p, nick.n));
	mk_iq_result(q, query);
	return 0;
}

enum mk_verdict room_disco(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	const struct mk_elem *payload = mk_iq_payload(q);
	const char *node = mk_elem_attr_nonempty(payload, "node");
	bool is_items = mk_streq(mk_elem_xmlns(payload), NS_ITEMS);
	struct mk_elem *query = mk_elem_new(mk_iq_arena(q), "query", mk_elem_xmlns(payload));
	struct mk_rsm page = { .size = sizeof page };
	uint16_t error;

	(void)i;
	if (r == NULL)
		return room_refuse_iq(q, MK_ERR_ITEM_NOT_FOUND, NULL);
	if (!is_items && mk_streq(node, "x-roomuser-item")) {
		const struct affil_entry *a = room_affil_entry(r, mk_iq_from(q));
		mk_elem_set(query, "node", node);
		if (a == NULL || a->nick == NULL) {
			*mk_iq_data(q) = query;
			return mk_iq_job(q, service_nick);
		}
		identity(query, a->nick);
		mk_iq_result(q, query);
		return MK_DONE;
	}
	if (is_items && mk_streq(node, NS_COMMANDS)) {
		mk_elem_set(query, "node", node);
		commands_items(r, mk_iq_from(q), query);
		mk_iq_result(q, query);
		return MK_DONE;
	}
	if (node != NULL)
		return room_refuse_iq(q, no_node(is_items, node), NULL);
	error = mk_rsm_read(payload, &page);
	if (error == 0 && is_items)
		error = room_occupants(r, mk_iq_from(q), &page, mk_iq_arena(q), query);
	if (error != 0)
		return room_refuse_iq(q, error, NULL);
	if (!is_items)
		room_info(r, mk_iq_from(q), query);
	mk_iq_result(q, query);
	return MK_DONE;
}

/* ---- the server names its service (6.1) ---------------------------------------------- */

void host_items(struct mk_inst *i, const struct mk_jid *about, const char *node,
	const struct mk_jid *asker, struct mk_elem *query)
{
	const struct muc_conf *c = mk_inst_conf(i);
	struct mk_jid *service = NULL;
	struct mk_elem *item;

	(void)asker;
	if (node != NULL || mk_claim_address(c->host, mk_jid_domain(about), &service) < 0)
		return;
	item = mk_elem_add(query, "item", NULL);
	mk_elem_set(item, "jid", mk_jid_full(service));
	mk_elem_set(item, "name", c->name);
	mk_jid_unref(&service);
}
