/*
 * muc-light - rooms without joining: members get all messages, online or not
 *
 * MongooseIM's open extension "MUC Light". This file has the settings, the claim, and the dispatch
 * of stanzas.
 */
#include "light.h"
#include "workarounds.h"

#include <meerkat/fair.h>
#include <meerkat/svc/profiles.h>
#include <meerkat/svc/rooms.h>

static const struct mk_conf_item items[] = {
	{ "host", MK_CONF_STRING, 0, offsetof(struct light_conf, host), "muclight.@HOST@", MK_SYNTAX_DOMAIN,
		"Address of the service; @HOST@ is the domain. Existing rooms keep the address at "
		"which they were created.", NULL },
	MK_CONF_STR(struct light_conf, name, "MUC Light", "Name of the service."),
	MK_CONF_ENTRIES(struct light_conf, fields, &field_schema,
		"What can be configured in a room. Without this: roomname (\"Untitled\") and subject. "
		"Unless it names a field data, that is a JSON object of the app's own."),
	MK_CONF_B(struct light_conf, self_service, "yes",
		"Lets users create rooms and add people. Otherwise only administrators do, by commands; "
		"owners keep their other rights."),
	MK_CONF_B(struct light_conf, equal_occupants, "no",
		"Rooms have no owners: their creators are members, too."),
	MK_CONF_B(struct light_conf, allow_multiple_owners, "no",
		"A room can have several owners. Otherwise a new owner takes the place of the old one."),
	MK_CONF_B(struct light_conf, promote_on_last_owner_leave, "yes",
		"When the last owner leaves, who is there longest becomes the owner. Otherwise the last "
		"owner can't leave before the others."),
	MK_CONF_B(struct light_conf, all_can_configure, "no",
		"Members can change the configuration. The subject they can change in any case."),
	MK_CONF_B(struct light_conf, all_can_invite, "no", "Members can add others."),
	MK_CONF_B(struct light_conf, blocking, "yes",
		"Users can keep rooms and other users from adding them."),
	MK_CONF_B(struct light_conf, rooms_in_rosters, "no",
		"Rosters that clients ask for have the user's rooms, too. They have no versions then."),
	MK_CONF_B(struct light_conf, is_logged, "yes",
		"New messages go into the room's archive, if the plugin mam runs."),
	MK_CONF_I(struct light_conf, rooms_per_user, "1000", "0..10000",
		"Rooms in which a user can be. 0: no limit."),
	MK_CONF_I(struct light_conf, max_occupants, "1000", "1..4000",
		"Largest number of occupants of a room."),
	MK_CONF_I(struct light_conf, rooms_per_page, "10", "1..1000",
		"Largest number of rooms in one answer to a user who asks for his rooms."),
	MK_CONF_I(struct light_conf, message_rate, "50", "0..65535",
		"Messages that an occupant may send per second. 0: no limit. The room refuses more."),
	MK_CONF_MS(struct light_conf, hibernate, "10m", "1s..",
		"How long a room that is not in use stays in memory."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct light_conf, items);

#define METRIC(id, kind, name, help) static const struct mk_metric id = \
	{ sizeof(struct mk_metric), kind, name, help }
METRIC(m_rooms, MK_GAUGE, "rooms", "Rooms in memory.");
METRIC(m_messages, MK_COUNTER, "messages_total", "Messages that rooms accepted for all occupants.");
METRIC(m_deliveries, MK_COUNTER, "deliveries_total", "Messages and notices sent to occupants.");
METRIC(m_created, MK_COUNTER, "created_total", "Rooms made.");
METRIC(m_refused, MK_COUNTER, "refused_total", "Messages and requests that were answered with an error.");
METRIC(m_floods, MK_COUNTER, "floods_total", "Messages refused because an occupant exceeded message_rate.");
METRIC(m_loaded, MK_COUNTER, "loaded_total", "Rooms looked up in storage.");
METRIC(m_failed, MK_COUNTER, "failed_total", "Reads and changes that storage failed.");
static const struct mk_metric *const metrics[] = { &m_rooms, &m_messages, &m_deliveries, &m_created,
	&m_refused, &m_floods, &m_loaded, &m_failed, NULL };

/* ---- what comes ------------------------------------------------------------------------- */

static enum mk_verdict on_stanza(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (ev->from == NULL)
		return MK_NEXT;
	if (mk_jid_local(ev->to).n == 0)
		return ev->match == MK_M_MESSAGE && mk_workaround(i, &wa_service)
			? mk_ev_refuse(ev, MK_ERR_BAD_REQUEST, "The service accepts no messages") : MK_NEXT;
	switch (mk_stanza_kind(ev->stanza)) {
	case MK_MESSAGE:
		return message_handle(i, room_peek(ev->entity), ev);
	case MK_PRESENCE:
		return MK_DROP;
	default:
		if (ev->match != MK_M_IQ)
			return MK_DROP;        /* an answer that nobody waits for           */
		return mk_jid_is_bare(ev->to) ? MK_NEXT
			: mk_ev_refuse(ev, MK_ERR_BAD_REQUEST, "Write to the room's bare address");
	}
}

static const struct { const char *xmlns; room_iq_fn *fn; uint32_t flags; } room_iqs[] = {
	{ NS_CREATE, room_create_iq, 0 }, { NS_DESTROY, room_destroy_iq, 0 },
	{ NS_CONFIG, room_config_iq, 0 }, { NS_AFFS, room_affs_iq, 0 },
	{ NS_LIGHT_INFO, room_info_iq, 0 }, { MK_NS_ROOM_POST, room_post_iq, 0 },
	{ "urn:xmpp:mam:2", room_archive, MK_IQ_UNORDERED },
	{ "urn:xmpp:mam:1", room_archive, MK_IQ_UNORDERED },
	{ NS_INFO, room_disco, MK_IQ_UNORDERED }, { NS_ITEMS, room_disco, MK_IQ_UNORDERED },
};
enum { ROOM_IQS = sizeof room_iqs / sizeof *room_iqs };

static enum mk_verdict on_room_iq(struct mk_inst *i, struct mk_iq_req *q)
{
	for (size_t k = 0; k < ROOM_IQS; k++)
		if (mk_streq(mk_elem_xmlns(mk_iq_payload(q)), room_iqs[k].xmlns))
			return room_iqs[k].fn(i, room_peek(mk_iq_entity(q)), q);
	return MK_NEXT;
}

#define IQ(fn_, ns, how) { .size = sizeof(struct mk_iq), .xmlns = (ns), .name = "query", .fn = (fn_), \
	.flags = (how) | MK_IQ_SERVICE }
static const struct mk_iq service_iqs[] = {
	IQ(service_disco, NS_INFO, MK_IQ_GET | MK_IQ_UNORDERED),
	IQ(service_disco, NS_ITEMS, MK_IQ_GET | MK_IQ_UNORDERED),
	IQ(service_create, NS_CREATE, MK_IQ_SET),
	IQ(service_blocking, NS_BLOCKING, MK_IQ_GET | MK_IQ_SET),
};

/* ---- life ------------------------------------------------------------------------------- */

static const char *const needs[] = { "?svc:archive/1", "?svc:blocking/1", NULL };

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct light_conf *c = mk_conf_view_values(v);
	int err = 0;

	if (!mk_claim_host_ok(c->host)) {
		mk_conf_refuse(v, d, "host", "'%s' must have the form NAME.@HOST@", c->host);
		err = -MK_EINVAL;
	}
	for (uint32_t k = 0; k < c->fields.n; k++) {
		const struct field *f = c->fields.v[k].values;
		const char *name = c->fields.v[k].name;
		if (!field_name_ok(name)) {
			mk_conf_refuse(v, d, "fields", "'%s' can't be the name of a field", name);
			err = -MK_EINVAL;
		} else if (!field_value_ok(f, mk_strz(f->dflt))) {
			mk_conf_refuse(v, d, "fields", "the default of %s is not of its type, or not one of "
				"its values", name);
			err = -MK_EINVAL;
		}
	}
	return err;
}

static int start(struct mk_inst *i)
{
	static const struct mk_profiles_svc titles = { .size = sizeof titles, .read = rooms_read_titles };
	const struct light_conf *c = mk_inst_conf(i);
	const struct mk_claim claim = { .size = sizeof claim, .host = c->host, .stanza = on_stanza,
		.needs_load = room_is_needed, .load = room_load, .loaded = room_loaded,
		.writes_to_accounts = true };
	int err = mk_claim_add(i, &claim);

	if (err == 0)
		err = mk_job_threads_if_apart(i, light_tables[0], "archive");
	for (size_t k = 0; err == 0 && k < sizeof service_iqs / sizeof *service_iqs; k++)
		err = mk_iq_handle(i, &service_iqs[k]);
	for (size_t k = 0; err == 0 && k < ROOM_IQS; k++) {
		const struct mk_iq iq = { .size = sizeof iq, .xmlns = room_iqs[k].xmlns,
			.flags = MK_IQ_GET | MK_IQ_SET | MK_IQ_ROOM | room_iqs[k].flags, .fn = on_room_iq };
		err = mk_iq_handle(i, &iq);
	}
	if (err == 0)
		err = archive_start(i);
	if (err == 0)
		err = posts_start(i);
	if (err == 0)
		err = mk_service_offer(i, MK_ROOM_PROFILES, 1, &titles);
	if (err == 0)
		err = mk_disco_extend(i, MK_DISCO_HOST, true, host_items);
	if (err == 0)
		err = mk_removal_handle(i, &light_removal);
	if (err == 0)
		err = mk_quota_add(i, &rooms_quota);
	if (err == 0)
		err = roster_start(i);
	if (err == 0)
		err = memberships_start(i);
	if (err == 0)
		err = portable_start(i);
	return err == 0 ? rooms_start(i) : err;
}

MK_PLUGIN(muc_light, "muc-light", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "Rooms that nobody enters: members get all messages, online or "
		"not (MUC Light).",
	.needs = needs, .conf = &schema, .tables = light_tables, .metrics = metrics,
	.workarounds = workarounds,
	.commands = light_commands, .check = check, .load = rooms_load, .start = start)
