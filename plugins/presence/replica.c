/*
 * presence/replica.c - whom to send unavailable presence if a session's node is lost
 *
 * Contacts on this server notice that themselves (lost.c). Those on other servers can't, nor can recipients
 * of directed presence. So a session that has told such addresses replicates their list to the backup
 * node (meerkat/replica.h), where failover.c takes it over.
 *
 * A presence replica is lines of text: the client, then each address behind a letter for its kind.
 *
 * On the session's home worker. A server that is no node of a cluster has no replicas.
 */
#include "presence.h"

#include <meerkat/buf.h>
#include <meerkat/claim.h>

#include "../lib/sessions/sessions.h"

struct item { struct mk_replica *replica; };
static uint32_t slot;

/* ---- writing it ------------------------------------------------------------------------ */

struct list { struct mk_buf lines; struct veil veil; const struct names *stopped; };

static void add_line(struct list *l, char kind, const struct mk_jid *jid)
{
	struct mk_str text = mk_strz(mk_jid_full(jid));

	if (l->lines.n + text.n + 2 > MK_CLUSTER_BYTES)
		return;
	mk_buf_addc(&l->lines, kind);
	mk_buf_add(&l->lines, text.p, text.n);
	mk_buf_addc(&l->lines, '\n');
}

static void add_contact(const struct mk_jid *contact, uint32_t, void *list)
{
	struct list *l = list;

	if (!mk_claim_is_here(contact) && !names_has(l->stopped, contact) && veil_lets(&l->veil, contact))
		add_line(l, REPLICA_CONTACT, contact);
}

/* Whether j is a room or another service of this server. Those handle lost nodes themselves. */
static bool is_service(const struct mk_jid *j) { return mk_domain_type(j) == NULL && mk_claim_is_here(j); }

static void add_addresses(struct mk_inst *i, const struct mk_session *s, struct list *l)
{
	const struct presence *p = presence_peek(s);
	bool is_available = mk_session_is_available(s);
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);

	if (p == NULL || r == NULL)
		return;
	l->veil = veil_of(i, s, MK_BLOCKING_PRESENCE_OUT);
	l->stopped = p->stopped;
	if (is_available)
		r->each(ri, mk_session_entity(s), MK_ROSTER_FROM, add_contact, l);
	for (uint32_t k = 0; k < names_count(p->directed); k++) {
		const struct mk_jid *to = p->directed->v[k];
		bool is_contact = is_available && has_flag(i, mk_session_entity(s), to, MK_ROSTER_FROM);

		if (!is_service(to) && !is_contact)
			add_line(l, REPLICA_DIRECTED, to);
	}
}

static void write_replica(struct mk_inst *i, struct mk_replica *r, void *session, bool)
{
	struct list l = { 0 };
	size_t head;

	add_line(&l, ' ', mk_session_jid(session));
	head = l.lines.n;
	add_addresses(i, session, &l);
	if (l.lines.n == head)
		replica_end(session);
	else
		mk_replica_put(r, (struct mk_str){ l.lines.p, l.lines.n });
	mk_buf_free(&l.lines);
}

/* ---- when it changes ------------------------------------------------------------------- */

void replica_changed(struct mk_inst *i, struct mk_session *s, const struct mk_jid *to)
{
	struct mk_replica_set *set = mk_inst_data(i);
	struct item *item;

	if (set == NULL || !mk_session_is_open(s) || (to != NULL && is_service(to)))
		return;
	item = mk_session_slot(s, slot);
	if (item->replica != NULL)
		mk_replica_changed(item->replica);
	else
		item->replica = mk_replica_open(set, mk_entity_jid(mk_session_entity(s)),
			mk_jid_resource(mk_session_jid(s)), s);
}

void replica_end(struct mk_session *s)
{
	if (mk_session_slot_peek(s, slot) != NULL)
		mk_session_slot_clear(s, slot);
}

static bool wants_changes(struct mk_inst *i, const struct mk_jid *user)
{
	return mk_inst_data(i) != NULL && mk_entity_find(user) != NULL;
}

static void on_roster(struct mk_inst *i, const struct mk_jid *user, const struct mk_elem *)
{
	for (struct mk_session *s = mk_entity_sessions(mk_entity_find(user)); s != NULL;
	     s = mk_session_next(s))
		replica_changed(i, s, NULL);
}

/* ---- the slot, and the instance -------------------------------------------------------- */

static void fini(void *item) { mk_replica_drop(&((struct item *)item)->replica); }

static int pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *, const void *,
	struct mk_pack *)
{
	return 0;
}

static void replicate_again(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *session)
{
	replica_changed(i, session, NULL);
	drop_session(session);
}

/* Queued behind the job that reads the roster of an account that has moved. */
static void wait_for_roster(struct mk_inst *i, struct mk_entity *, const struct mk_jid *user, void *session)
{
	mk_entity_post(i, user, replicate_again, session, drop_session);
}

/* The session continues on this node, so a replica that this node has of it is obsolete. */
static int unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *,
	struct mk_unpack *, uint32_t)
{
	failover_cancel(i, mk_session_jid(s));
	mk_entity_post(i, mk_entity_jid(e), wait_for_roster, mk_session_ref(s), drop_session);
	return 0;
}

int replica_load_slots(struct mk_module *m)
{
	static const struct mk_slot s = { .size = sizeof s, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct item), .fini = fini,
		.name = "will", .version = 1, .pack = pack, .unpack = unpack };
	int r = failover_load_slots(m);

	return r < 0 ? r : mk_slot_register(m, &s, &slot);
}

int replica_start(struct mk_inst *i)
{
	static const struct mk_roster_watch_svc watch = { sizeof watch, wants_changes, on_roster };
	static const struct mk_replica_ops ops = { .size = sizeof ops, .version = 1, .name = "presence",
		.write = write_replica, .apply = failover_keep, .discard = failover_discard,
		.take_over = failover_begin };
	struct mk_replica_set *set = NULL;
	int r = mk_service_offer(i, "roster-watch", 1, &watch);

	if (r >= 0)
		r = mk_replica_register(i, &ops, &set);
	mk_inst_set_data(i, set);
	return r < 0 ? r : failover_start(i);
}
