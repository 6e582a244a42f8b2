/*
 * muc - group chat (XEP-0045): the plugin, and the way to a room
 *
 * What comes for an address at the service runs at the room's home, in order. If the
 * room isn't in memory, storage is asked first, in a job in which what else comes for
 * it waits; the handlers then find it, or that there is none. Settings are read
 * where they are needed, so that a reload counts at once; but for the host's name,
 * which is claimed at start and stays until then (no MK_CONF_RELOAD).
 */
#include "requests.h"
#include "members.h"
#include "placement.h"
#include "search.h"

#include <meerkat/retention.h>
#include <meerkat/check.h>
#include <meerkat/drain.h>
#include <meerkat/svc/rooms.h>
#include <meerkat/fair.h>
#include <meerkat/quota.h>
#include <meerkat/rate.h>

static const struct mk_conf_item items[] = {
	{ "host", MK_CONF_STRING, 0, offsetof(struct muc_conf, host), "conference.@HOST@", MK_SYNTAX_DOMAIN,
		"Address of the service; @HOST@ is the domain. Existing rooms keep the address at "
		"which they were created.", NULL },
	MK_CONF_STR(struct muc_conf, name, "Chatrooms", "Name of the service."),
	MK_CONF_E(struct muc_conf, create, "auto", "anybody|admins|nobody|users|host_type|auto",
		"Who may create a room. users: admins, and users and components of this server. host_type: "
		"admins, and users of this host type. auto: users, or anybody with 'compatibility: "
		"mongooseim'."),
	MK_CONF_LST(struct muc_conf, admins, NULL, MK_SYNTAX_ADDRESS,
		"Bare JIDs of users who are owners of every room."),
	MK_CONF_LST(struct muc_conf, new_owners, NULL, MK_SYNTAX_ADDRESS,
		"Users who own each new room, beside its creator. max_rooms does not hold for them."),
	MK_CONF_LST(struct muc_conf, new_admins, NULL, MK_SYNTAX_ADDRESS,
		"Users who are admins of each new room."),
	MK_CONF_LST(struct muc_conf, new_members, NULL, MK_SYNTAX_ADDRESS,
		"Users who are members of each new room."),
	MK_CONF_LST(struct muc_conf, new_outcasts, NULL, MK_SYNTAX_ADDRESS,
		"Users who are banned from each new room that they have not created."),
	MK_CONF_B(struct muc_conf, is_locked, "yes",
		"A new room is locked until its creator configures it or invites somebody. It also opens "
		"after five minutes, unless an owner has asked for its settings."),
	MK_CONF_B(struct muc_conf, old_join, "no",
		"Clients may enter with a presence that has no <x/> (groupchat 1.0). Otherwise "
		"they get an error that they are not in the room."),
	MK_CONF_E(struct muc_conf, is_persistent, "auto", "auto|yes|no",
		"New rooms are persistent: they stay when the last occupant leaves. auto: yes, except for a "
		"guest's room and with 'compatibility: mongooseim'."),
	MK_CONF_E(struct muc_conf, is_public, "auto", "auto|yes|no",
		"New rooms appear in the public list, which opens them to users of other domains and "
		"servers. auto: only with 'compatibility: mongooseim'."),
	MK_CONF_B(struct muc_conf, is_members_only, "no", "New rooms are for members only."),
	MK_CONF_B(struct muc_conf, is_moderated, "no",
		"New rooms are moderated: users without an affiliation can't speak until they get "
		"a voice."),
	MK_CONF_B(struct muc_conf, strangers_speak, "no",
		"In new rooms that are moderated, users without an affiliation can speak until a "
		"moderator takes their voice away."),
	MK_CONF_B(struct muc_conf, several_clients, "yes",
		"In new rooms, a user can enter with several clients under one nickname."),
	MK_CONF_B(struct muc_conf, members_invite, "no",
		"In new rooms for members only, members can invite others. An invitation makes "
		"the user a member."),
	MK_CONF_E(struct muc_conf, occupants_set_subject, "auto", "auto|yes|no",
		"In new rooms, all participants can change the subject. auto: only with "
		"'compatibility: mongooseim'."),
	MK_CONF_B(struct muc_conf, shows_jids, "no",
		"In new rooms, all occupants see the real JIDs of the others."),
	MK_CONF_E(struct muc_conf, allow_pm, "anyone", "anyone|participants|moderators|none",
		"Who may send private messages in new rooms."),
	MK_CONF_B(struct muc_conf, is_logged, "yes",
		"New persistent rooms have an archive, if the plugin mam runs."),
	MK_CONF_I(struct muc_conf, max_users, "20000", "1..1000000",
		"Largest number of clients in a room, whatever its configuration says."),
	MK_CONF_I(struct muc_conf, new_max_users, "0", "0..1000000",
		"Largest number of occupants in the configuration of a new room. "
		"0: none, or 200 with compatibility: mongooseim."),
	MK_CONF_I(struct muc_conf, max_rooms, "1000", "0..1000000",
		"Persistent rooms that one user may own. 0: no limit."),
	MK_CONF_I(struct muc_conf, rooms_per_page, "0", "0..5000",
		"Largest number of rooms in one answer. Clients that do not page see no more. "
		"0: 100, or 1000 with compatibility: mongooseim."),
	MK_CONF_I(struct muc_conf, max_affiliations, "20000", "1..1000000",
		"Largest number of affiliations of a room (members, admins, owners and outcasts)."),
	MK_CONF_KEEP(struct muc_conf, history, MK_CONF_INT, 0, "100", "0..10000",
		"Largest number of messages that a room keeps to show to new occupants."),
	MK_CONF_I(struct muc_conf, new_history, "20", "0..10000",
		"Number of messages that a new room shows to new occupants."),
	MK_CONF_MS(struct muc_conf, hibernate, "10m", "1s..",
		"How long an empty room stays in memory."),
	MK_CONF_MS(struct muc_conf, idle_owner, "0", "0|1s..",
		"An owner who is the only client in a persistent room is removed from it when the room has "
		"got no stanza for so long. Then the room can leave memory. 0: never."),
	MK_CONF_MS(struct muc_conf, keep_destroyed, "90d", "0s..",
		"How long the address of a destroyed persistent room is reserved, so that a bookmark does "
		"not create the room again. The owner who destroyed it, admins and operators can create it. "
		"0: not at all."),
	MK_CONF_MS(struct muc_conf, grace, "1m", "1s..",
		"How long users of a cluster's node that is lost stay in a room. Who comes back by then "
		"was never away for the others."),
	MK_CONF_B(struct muc_conf, tells_affiliations, "yes",
		"A user whose affiliation changes gets a message about it, if the user is not in "
		"the room."),
	MK_CONF_B(struct muc_conf, affiliation_versions, "no",
		"Rooms advertise versions of their member lists (XEP-0463), and send differences. Dino and "
		"Movim then forget members, and don't encrypt for them. Otherwise, a join that asks gets the "
		"whole list."),
	MK_CONF_BYTES(struct muc_conf, max_message, "256KB", "0|256..",
		"Largest message that a room accepts. 0: no limit."),
	MK_CONF_BYTES(struct muc_conf, max_presence, "4KB", "0|256..",
		"Largest presence that a room accepts. 0: no limit."),
	MK_CONF_I(struct muc_conf, message_rate, "50", "0..65535",
		"Messages that a client may send per second. 0: no limit. The room refuses more."),
	MK_CONF_MS(struct muc_conf, min_slow_mode, "0", "0|1s..1d",
		"Slow mode for all rooms: the time that a user has to wait between two messages. A room can "
		"have a longer one. Its admins and owners need not wait."),
	MK_CONF_I(struct muc_conf, search_rate, "120", "0..1000000",
		"Channel searches per minute of one account, or of another server; 0 is no limit."),
	MK_CONF_I(struct muc_conf, request_rate, "500", "0..65535",
		"Requests to occupants that a client may send per second. 0: no limit. A client "
		"that enters may ask for everybody's vCard."),
	MK_CONF_I(struct muc_conf, presence_rate, "10", "0..65535",
		"Changes of presence or nickname that a client may make per second. 0: no limit."),
	MK_CONF_BYTES(struct muc_conf, max_nick, "128", "1..1023", "Longest nickname."),
	MK_CONF_BYTES(struct muc_conf, max_subject, "2KB", "1..64KB", "Longest subject."),
	MK_CONF_BYTES(struct muc_conf, max_name, "256", "1..4KB", "Longest name of a room."),
	MK_CONF_BYTES(struct muc_conf, max_desc, "2KB", "1..64KB", "Longest description of a room."),
	MK_CONF_BYTES(struct muc_conf, max_password, "256", "1..1KB", "Longest password."),
	MK_CONF_STR(struct muc_conf, password_url, NULL,
		"A web service that checks the passwords for protected rooms, as MongooseIM's http_auth_pool "
		"does. It gets GET with the parameters from, to and pass, and answers with a JSON object: "
		"code 0 lets the user in, another code and msg refuse. An account or remote server has 60 "
		"attempts per room and minute. Enable the plugin http-client, too."),
	MK_CONF_MS(struct muc_conf, password_timeout, "2s", "50ms..1m",
		"Time limit for an answer of password_url. The whole room waits meanwhile."),
	MK_CONF_B(struct muc_conf, is_protected, "no",
		"New rooms are protected, so their creators need a password that password_url accepts, too."),
	MK_CONF_BYTES(struct muc_conf, max_reason, "1KB", "1..64KB",
		"Longest reason of a ban, a kick or an invitation."),
	MK_CONF_BYTES(struct muc_conf, max_vcard, "256KB", "1KB..1MB",
		"Largest vCard of a room. It contains the avatar."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct muc_conf, items);

#define METRIC(id, kind, name, help) static const struct mk_metric id = \
	{ sizeof(struct mk_metric), kind, name, help }
METRIC(m_rooms, MK_GAUGE, "rooms", "Rooms in memory.");
METRIC(m_occupants, MK_GAUGE, "occupants", "Clients in rooms.");
METRIC(m_messages, MK_COUNTER, "messages_total", "Messages that rooms accepted for all occupants.");
METRIC(m_deliveries, MK_COUNTER, "deliveries_total", "Messages delivered to occupants.");
METRIC(m_presences, MK_COUNTER, "presences_total", "Presences delivered to occupants.");
METRIC(m_created, MK_COUNTER, "created_total", "Rooms made.");
METRIC(m_refused, MK_COUNTER, "refused_total", "Stanzas that were answered with an error.");
METRIC(m_floods, MK_COUNTER, "floods_total", "Stanzas refused because an occupant exceeded a "
	"rate.");
METRIC(m_loaded, MK_COUNTER, "loaded_total", "Rooms read from storage.");
METRIC(m_failed, MK_COUNTER, "failed_total", "Reads and changes that storage failed.");
METRIC(m_gaps, MK_COUNTER, "gaps_total", "Notices to occupants that they have missed messages during a node "
	"failure.");
METRIC(m_orphans, MK_COUNTER, "orphans_total", "Clients that were told after a node failure that a room no "
	"longer has them.");
static const struct mk_metric *const metrics[] = { &m_rooms, &m_occupants, &m_messages,
	&m_deliveries, &m_presences, &m_created, &m_refused, &m_floods, &m_loaded, &m_failed, &m_gaps,
	&m_orphans, NULL };

/* ---- stanzas ------------------------------------------------------------------------- */

enum mk_verdict room_take(struct mk_inst *i, struct room *r, struct mk_ev_stanza *ev)
{
	if (r != NULL)
		room_touch(r);
	if (r != NULL && r->absence != NULL && mk_stanza_type(ev->stanza) != MK_TYPE_ERROR)
		absent_spoke(r, ev->stanza);
	switch (mk_stanza_kind(ev->stanza)) {
	case MK_PRESENCE:
		return presence_handle(i, r, ev);
	case MK_MESSAGE:
		return notices_recover(r, ev) ? MK_DONE : message_handle(i, r, ev);
	default:
		if (ev->match != MK_M_IQ)
			return occupant_answer(r, ev);
		return mk_jid_is_bare(ev->to) ? MK_NEXT : occupant_iq(i, r, ev);
	}
}

/* Nothing else is of use to a room that nobody is in. */
static bool needs_room(struct mk_inst *i, struct mk_entity *e, const struct mk_stanza *s)
{
	enum mk_stanza_type type = mk_stanza_type(s);

	if (room_peek(e) == NULL && muc_is_clustered(i) && failover_open(i, e))
		return true;
	if (room_peek(e) != NULL)
		return false;
	switch (mk_stanza_kind(s)) {
	case MK_PRESENCE: return type == MK_TYPE_NONE;
	case MK_MESSAGE: return type != MK_TYPE_ERROR;
	default: return (type == MK_TYPE_GET || type == MK_TYPE_SET) &&
		mk_elem_child(mk_stanza_elem(s), HEADCOUNT, NS_OPERATOR) == NULL;
	}
}

static void on_loaded(struct mk_inst *i, struct mk_entity *e, void *state)
{
	if (!(muc_is_clustered(i) && failover_loaded(i, e, state)) && state != NULL)
		room_loaded(i, e, state);
	room_unload(state);
}

static bool is_service_request(const struct mk_stanza *s);

/* What the service has no use for. MongooseIM refuses it with other conditions than the core does. */
static enum mk_verdict to_service(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (!mk_workaround(i, &wa_errors) || mk_stanza_type(ev->stanza) == MK_TYPE_ERROR)
		return MK_NEXT;
	if (mk_stanza_kind(ev->stanza) == MK_MESSAGE)
		room_refuse_ev(i, ev, MK_ERR_FORBIDDEN, "The service accepts no messages.");
	else if (ev->match == MK_M_IQ && !is_service_request(ev->stanza))
		room_refuse_ev(i, ev, MK_ERR_FEATURE_NOT_IMPLEMENTED, NULL);
	else
		return MK_NEXT;
	return MK_DONE;
}

static enum mk_verdict on_stanza(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct room *r = room_peek(ev->entity);
	enum mk_verdict v;

	if (ev->from == NULL)
		return MK_NEXT;
	if (mk_jid_local(ev->to).n == 0)
		return to_service(i, ev);
	v = guard_ask(i, r, ev);
	return v == MK_NEXT ? room_take(i, r, ev) : v;
}

/* ---- requests to a room -------------------------------------------------------------- */

typedef enum mk_verdict room_iq_fn(struct mk_inst *i, struct room *r, struct mk_iq_req *q);
static const struct { const char *xmlns; room_iq_fn *fn; uint32_t flags; } room_iqs[] = {
	{ NS_INFO, room_disco, MK_IQ_UNORDERED }, { NS_ITEMS, room_disco, MK_IQ_UNORDERED },
	{ "urn:xmpp:mam:2", archive_iq, MK_IQ_UNORDERED },
	{ "urn:xmpp:mam:1", archive_iq, MK_IQ_UNORDERED }, { "vcard-temp", avatar_iq, 0 },
	{ NS_MUC_OWNER, owner_iq, 0 }, { NS_MUC_ADMIN, admin_iq, 0 },
	{ "jabber:iq:register", register_iq, 0 },
	{ NS_COMMANDS, commands_iq, 0 }, { NS_MODERATE, moderate_iq, 0 }, { NS_FASTEN, moderate_iq, 0 },
	{ NS_OPERATOR, operator_iq, 0 }, { MK_NS_ROOM_POST, post_iq, 0 },
};
enum { ROOM_IQS = sizeof room_iqs / sizeof *room_iqs };

static enum mk_verdict on_room_iq(struct mk_inst *i, struct mk_iq_req *q)
{
	struct room *r = room_peek(mk_iq_entity(q));

	if (mk_elem_is(mk_iq_payload(q), PLACE, NS_OPERATOR) &&
	    mk_str_eqz(mk_jid_domain(mk_iq_to(q)), mk_jid_full(mk_iq_from(q))))
		return placement_iq(i, q, r != NULL);
	if (!room_exists_for(r, mk_iq_from(q)))
		r = NULL;
	for (size_t k = 0; k < ROOM_IQS; k++)
		if (mk_streq(mk_elem_xmlns(mk_iq_payload(q)), room_iqs[k].xmlns))
			return room_iqs[k].fn(i, r, q);
	return MK_NEXT;
}

/* ---- requests to the service --------------------------------------------------------- */

/* MongooseIM looks only at the namespace. */
static bool is_named(const struct mk_inst *i, struct mk_iq_req *q, const char *name)
{
	return mk_elem_is(mk_iq_payload(q), name, NULL) || mk_workaround(i, &wa_discovery);
}

/* Removed from XEP-0045 in 1.25, but asked for still: a name that nobody has. */
static enum mk_verdict on_unique(struct mk_inst *i, struct mk_iq_req *q)
{
	struct mk_elem *e = mk_elem_new(mk_iq_arena(q), "unique", NS_MUC "#unique");
	char name[40];

	if (!is_named(i, q, "unique"))
		return MK_NEXT;
	mk_token(name, sizeof name, 16);
	mk_elem_text_add(e, mk_strz(name));
	mk_iq_result(q, e);
	return MK_DONE;
}

static enum mk_verdict on_vcard(struct mk_inst *i, struct mk_iq_req *q)
{
	const struct muc_conf *c = mk_inst_conf(i);
	struct mk_elem *e = mk_elem_new(mk_iq_arena(q), "vCard", "vcard-temp");

	if (!is_named(i, q, "vCard"))
		return MK_NEXT;
	mk_elem_add_text(e, "FN", NULL, mk_strz(c->name));
	if (mk_workaround(i, &wa_discovery)) {
		mk_elem_add_text(e, "URL", NULL,
			mk_strz(mk_arena_printf(mk_iq_arena(q), "xmpp:%s", mk_jid_full(mk_iq_to(q)))));
		mk_elem_add_text(e, "DESC", NULL, MK_STR("Group chat service"));
	}
	mk_iq_result(q, e);
	return MK_DONE;
}

static enum mk_verdict on_ping(struct mk_inst *i, struct mk_iq_req *q)
{
	(void)i;
	mk_iq_result(q, NULL);
	return MK_DONE;
}

#define IQ(fn_, to, ns, name_, how) { .size = sizeof(struct mk_iq), .xmlns = ns,             \
	.name = name_, .fn = fn_, .flags = (how) | (to) }
static const struct mk_iq service_iqs[] = {
	IQ(service_disco, MK_IQ_SERVICE, NS_INFO, "query", MK_IQ_GET | MK_IQ_UNORDERED),
	IQ(service_disco, MK_IQ_SERVICE, NS_ITEMS, "query", MK_IQ_GET | MK_IQ_UNORDERED),
	IQ(operator_list, MK_IQ_SERVICE, NS_OPERATOR, "rooms", MK_IQ_GET | MK_IQ_UNORDERED),
	IQ(search_iq, MK_IQ_SERVICE, NS_CHANNEL_SEARCH, "search", MK_IQ_GET | MK_IQ_SET | MK_IQ_UNORDERED),
	IQ(search_iq, MK_IQ_SERVICE, NS_MUCLUMBUS, "search", MK_IQ_GET | MK_IQ_SET | MK_IQ_UNORDERED),
	IQ(on_unique, MK_IQ_SERVICE, NS_MUC "#unique", NULL, MK_IQ_GET | MK_IQ_UNORDERED),
	IQ(nicks_iq, MK_IQ_SERVICE, "jabber:iq:register", "query", MK_IQ_GET | MK_IQ_SET),
	IQ(on_vcard, MK_IQ_SERVICE, "vcard-temp", NULL, MK_IQ_GET | MK_IQ_UNORDERED),
	IQ(on_ping, MK_IQ_SERVICE | MK_IQ_ROOM, "urn:xmpp:ping", "ping",
		MK_IQ_GET | MK_IQ_UNORDERED),
};

static bool is_service_request(const struct mk_stanza *s)
{
	const struct mk_elem *payload = mk_elem_first(mk_stanza_elem(s));

	for (size_t k = 0; payload != NULL && k < sizeof service_iqs / sizeof *service_iqs; k++)
		if (mk_streq(mk_elem_xmlns(payload), service_iqs[k].xmlns))
			return true;
	return payload == NULL || mk_streq(mk_elem_xmlns(payload), NS_COMMANDS);
}

/* ---- life ---------------------------------------------------------------------------- */

static const struct mk_table *const muc_tables[] = { &room_table, &affil_table, &vcard_table,
	&activity_table, &nicks_table, &tombstone_table, NULL };

static const char *const needs[] = { "?svc:archive/1", NULL };

static int check_users(const struct mk_conf_view *v, struct mk_diag *d, const char *name,
	const struct mk_conf_list *users)
{
	int err = 0;

	for (uint32_t k = 0; k < users->n; k++) {
		struct mk_jid *j = NULL;
		bool ok = mk_jid_parsez(users->v[k], &j) == 0 && mk_jid_is_bare(j) && mk_jid_local(j).n != 0;

		mk_jid_unref(&j);
		if (!ok) {
			mk_conf_refuse(v, d, name, "'%s' is not a bare address", users->v[k]);
			err = -MK_EINVAL;
		}
	}
	return err;
}

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct muc_conf *c = mk_conf_view_values(v);
	const struct { const char *name; const struct mk_conf_list *users; } lists[] = {
		{ "admins", &c->admins }, { "new_owners", &c->new_owners }, { "new_admins", &c->new_admins },
		{ "new_members", &c->new_members }, { "new_outcasts", &c->new_outcasts } };
	int err = password_check_settings(v, d);

	if (!mk_claim_host_ok(c->host)) {
		mk_conf_refuse(v, d, "host", "'%s' must have the form NAME.@HOST@", c->host);
		err = -MK_EINVAL;
	}
	for (size_t k = 0; k < sizeof lists / sizeof *lists; k++)
		if (check_users(v, d, lists[k].name, lists[k].users) < 0)
			err = -MK_EINVAL;
	return err;
}

static int count_owned(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	const struct muc_conf *c = mk_inst_conf(i);
	struct mk_jid *service = NULL;
	uint64_t n = 0;
	int err = 0;

	if (mk_claim_address(c->host, mk_jid_domain(account), &service) == 0)
		err = store_owned(st, service, account, &n);
	mk_jid_unref(&service);
	out->count = (int64_t)n;
	return err;
}

/* For `account usage`. change.c enforces the limit, also for users of other domains. */
static const struct mk_quota rooms_quota = { .size = sizeof rooms_quota, .name = "rooms",
	.what = "persistent rooms", .count_setting = "max_rooms", .measure = count_owned };

/* When the plugin stops, the streams to other servers are closed already: too late for occupants there. */
static bool drain_step(struct mk_inst *i, enum mk_drain_stage stage)
{
	for (struct room *r = rooms_first(); stage == MK_DRAIN_FAREWELL && r != NULL; r = r->next)
		if (r->inst == i && r->seats_n != 0 && !replica_has_successor(r))
			room_tell_stop(r);
	return true;
}
static const struct mk_drain drain = { .size = sizeof drain, .step = drain_step };

static int (*const starts[])(struct mk_inst *i) = { removal_start, portable_start, watch_start, posts_start,
	members_start, notices_start, visit_start, direct_start, retract_start, nicks_start };
/* What other workers, nodes and regions ask. */
static const struct { const char *name; mk_cluster_fn *fn; } questions[] = {
	{ ARRIVAL, arrival_look }, { STILL_IN, selfping_asked }, { OPERATOR, operator_ask },
	{ LISTING, listing_asked }, { CHANNELS, channels_asked }, { REGION_LISTING, listing_region_asked },
	{ REGION_CHANNELS, channels_region_asked },
};

static int start(struct mk_inst *i)
{
	const struct muc_conf *c = mk_inst_conf(i);
	const struct mk_claim claim = { .size = sizeof claim, .host = c->host, .stanza = on_stanza,
		.needs_load = needs_room, .load = room_load, .loaded = on_loaded };
	struct mk_replica_set *replicas = NULL;
	int err = mk_claim_add(i, &claim);

	if (err == 0)
		err = mk_job_threads_if_apart(i, &room_table, "archive");
	for (size_t k = 0; err == 0 && k < sizeof service_iqs / sizeof *service_iqs; k++)
		err = mk_iq_handle(i, &service_iqs[k]);
	for (size_t k = 0; err == 0 && k < ROOM_IQS; k++) {
		const struct mk_iq iq = { .size = sizeof iq, .xmlns = room_iqs[k].xmlns,
			.flags = MK_IQ_GET | MK_IQ_SET | MK_IQ_ROOM | room_iqs[k].flags,
			.fn = on_room_iq };
		err = mk_iq_handle(i, &iq);
	}
	if (err == 0)
		err = mk_disco_extend(i, MK_DISCO_HOST, true, host_items);
	if (err == 0)
		err = mk_quota_add(i, &rooms_quota);
	if (err == 0)
		err = mk_service_offer(i, MK_DRAIN, 1, &drain);
	for (size_t k = 0; err == 0 && k < sizeof starts / sizeof *starts; k++)
		err = starts[k](i);
	if (err == 0)
		err = cluster_start(i, &replicas);
	for (size_t k = 0; err == 0 && k < sizeof questions / sizeof *questions; k++)
		err = mk_cluster_handle(i, questions[k].name, 1, questions[k].fn);
	if (err == 0) {
		struct shared *s = mk_alloc(sizeof *s);
		*s = (struct shared){ listings_new(), replicas, mk_rate_new() };
		mk_inst_set_data(i, s);
	}
	return err;
}

static void stop(struct mk_inst *i)
{
	struct shared *s = mk_inst_data(i);

	listings_free(&s->listings);
	mk_rate_free(&s->rates);
	mk_free(s);
}

static const struct mk_checks checks = { .size = sizeof checks, .services = password_check_service,
	.health = store_check_owners };

MK_PLUGIN(muc, "muc", .flags = MK_PLUGIN_PER_TYPE,
	.version = "1.0", .license = "BSD-2-Clause",
	.summary = "Chat rooms (XEP-0045).",
	.needs = needs, .conf = &schema, .tables = muc_tables, .metrics = metrics,
	.commands = muc_commands,
	.workarounds = workarounds,
	.check = check, .load = room_load_slots, .start = start, .stop = stop,
	.worker_stop = failover_stop,
	.checks = &checks)
