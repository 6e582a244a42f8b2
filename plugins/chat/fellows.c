/*
 * chat/fellows.c - with `online_members`, tells a user's presence to the members of her groups
 *
 * On the account's home worker. Each of her sessions sends them directed presence (RFC 6121 4.6), so block
 * lists apply, and `presence` tells them when it ends. A member who is online answers to the session's full
 * address, if he has sent her his own before.
 */
#include "events.h"

#include <meerkat/array.h>
#include <meerkat/svc/inbox.h>
#include <meerkat/svc/memberships.h>
#include <meerkat/svc/presence.h>
#include <meerkat/svc/roster.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/sessions/sessions.h"

#define GROUPS_MAX 100
#define MEMBERS_MAX 100 /* of a group that counts */
#define FELLOWS_MAX 500
#define GATHER_MS 200 /* changes of members come in bursts */
#define RETRY_MS 5000
#define BOTH (MK_ROSTER_TO | MK_ROSTER_FROM)

struct due {
	struct mk_timer *timer;
	bool is_reading, is_outdated;
	bool has_departures;
};
static uint32_t slot;

struct fellows {
	struct mk_inst *inst;
	struct mk_jid *user;
	struct mk_jid **v;
	uint32_t n;
	int err;
};

static bool is_allowed(const struct mk_inst *i)
{
	return ((const struct chat_conf *)mk_inst_conf(i))->online_members;
}

static uint32_t subscription(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *other)
{
	struct mk_inst *roster;
	const struct mk_roster_svc *svc = mk_service_get(i, "roster", 1, &roster);
	const int flags = svc != NULL ? svc->flags(roster, e, other) : 0;

	return flags > 0 ? (uint32_t)flags & BOTH : 0;
}

static bool has_told(struct mk_inst *i, const struct mk_session *s, const struct mk_jid *other)
{
	struct mk_inst *presence;
	const struct mk_presence_svc *svc = mk_service_get(i, "presence", 1, &presence);
	const struct mk_jid *to;

	for (uint32_t k = 0; svc != NULL && (to = svc->directed(presence, s, k)) != NULL; k++)
		if (mk_jid_is_bare(to) && mk_jid_bare_eq(to, other))
			return true;
	return false;
}

bool shares_presence(struct mk_inst *i, const struct mk_session *s, const struct mk_jid *other)
{
	return (subscription(i, mk_session_entity(s), other) & MK_ROSTER_TO) || has_told(i, s, other);
}

static void ignore_refusal(struct mk_inst *, uint16_t, const char *, void *)
{
}

void send_presence(struct mk_inst *i, const struct mk_session *s, const struct mk_jid *to)
{
	struct mk_stanza *presence = mk_stanza_new(MK_PRESENCE, NULL, mk_session_jid(s), to);

	if (mk_session_priority(s) < 0)
		mk_elem_add_text(mk_stanza_root(presence), "priority", NULL, MK_STR("-1"));
	mk_send_as_client(i, &presence, ignore_refusal, NULL);
}

/* ---- who they are ---------------------------------------------------------------------------- */

static bool has_fellow(const struct fellows *f, const struct mk_jid *other)
{
	for (uint32_t k = 0; k < f->n; k++)
		if (mk_jid_eq(f->v[k], other))
			return true;
	return false;
}

static void add_fellow(void *fellows, struct mk_str address)
{
	struct fellows *f = fellows;
	struct mk_jid *member = NULL;

	if (f->n < FELLOWS_MAX && mk_jid_parse(address, &member) == 0 && mk_domain_type(member) != NULL &&
		!mk_jid_eq(member, f->user) && !has_fellow(f, member))
		MK_PUSH(f->v, f->n) = mk_jid_ref(member);
	mk_jid_unref(&member);
}

static void read_fellows(struct mk_inst *, struct mk_store *st, void *fellows)
{
	struct fellows *f = fellows;
	struct mk_inst *light;
	const struct mk_memberships_svc *svc = service_at(mk_jid_domain(f->user), MK_MEMBERSHIPS, &light);
	struct mk_str *rooms = NULL;
	uint32_t n = 0;

	f->err = svc != NULL ? svc->rooms(light, st, f->user, &rooms, &n) : 0;
	if (f->err == 0 && n != 0)
		f->err = svc->members(light, st, f->user, rooms, n < GROUPS_MAX ? n : GROUPS_MAX, MEMBERS_MAX,
			add_fellow, f);
}

static void fellows_free(void *fellows)
{
	struct fellows *f = fellows;

	while (f->n > 0)
		mk_jid_unref(&f->v[--f->n]);
	mk_jid_unref(&f->user);
	mk_free(f->v);
	mk_free(f);
}

/* ---- telling them ---------------------------------------------------------------------------- */

static bool has_departed(const struct mk_jid *to, void *fellows)
{
	const struct fellows *f = fellows;

	return mk_jid_is_bare(to) && mk_jid_local(to).n != 0 && mk_domain_type(to) != NULL &&
		!has_fellow(f, to) && !(subscription(f->inst, mk_entity_find(f->user), to) & MK_ROSTER_FROM);
}

static void tell_fellows(struct mk_inst *i, struct mk_entity *e, struct fellows *f, bool has_departures)
{
	struct mk_inst *presence;
	const struct mk_presence_svc *svc = mk_service_get(i, "presence", 1, &presence);

	for (struct mk_session *s = mk_entity_sessions(e); svc != NULL && s != NULL; s = mk_session_next(s)) {
		if (!session_is_online(s))
			continue;
		if (has_departures)
			svc->leave(presence, s, has_departed, f);
		for (uint32_t k = 0; k < f->n; k++)
			if (subscription(i, e, f->v[k]) != BOTH && !has_told(i, s, f->v[k]))
				send_presence(i, s, f->v[k]);
	}
}

static void read_soon(struct mk_inst *i, struct mk_entity *e, int64_t delay_ms);

static void use_fellows(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *, void *fellows)
{
	struct fellows *f = fellows;
	struct due *due = e != NULL ? mk_entity_slot_peek(e, slot) : NULL;

	if (due != NULL && due->is_reading) {
		due->is_reading = false;
		if (f->err == 0)
			tell_fellows(i, e, f, due->has_departures);
		if (f->err < 0 || due->is_outdated)
			read_soon(i, e, f->err < 0 ? RETRY_MS : GATHER_MS);
		else
			mk_entity_slot_clear(e, slot);
	}
	fellows_free(f);
}

/* Her initial presence may still wait for her roster. */
static void have_read(struct mk_inst *i, void *fellows)
{
	mk_entity_post(i, ((struct fellows *)fellows)->user, use_fellows, fellows, fellows_free);
}

static void read_now(struct mk_inst *i, void *entity)
{
	struct due *due = mk_entity_slot(entity, slot);
	struct fellows *f = mk_alloc(sizeof *f);

	*due = (struct due){ .is_reading = true, .has_departures = due->has_departures };
	*f = (struct fellows){ i, mk_jid_ref(mk_entity_jid(entity)), .err = -MK_ECLOSED };
	mk_job(i, read_fellows, have_read, f);
}

static void read_soon(struct mk_inst *i, struct mk_entity *e, int64_t delay_ms)
{
	struct due *due = mk_entity_slot(e, slot);

	due->is_outdated = true;
	if (due->timer == NULL && !due->is_reading)
		due->timer = mk_timer_start(i, delay_ms, read_now, e);
}

/* ---- hooks ----------------------------------------------------------------------------------- */

static enum mk_verdict on_own_presence(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (is_allowed(i) && ev->session != NULL && !mk_session_is_available(ev->session) &&
		mk_stanza_to(ev->stanza) == NULL && mk_stanza_type(ev->stanza) == MK_TYPE_NONE)
		read_soon(i, ev->entity, GATHER_MS);
	return MK_NEXT;
}

static void answer_presence(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	for (struct mk_session *s = mk_entity_sessions(ev->entity); s != NULL; s = mk_session_next(s))
		if (session_is_online(s) && has_told(i, s, ev->from))
			presence_send(mk_session_jid(s), NULL, ev->from);
}

static void note_members(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	const struct mk_elem *x = mk_elem_child(mk_stanza_elem(ev->stanza), "x", MK_NS_LIGHT_AFFILIATIONS);

	if (x == NULL || !any_session(ev->entity, session_is_online) ||
		chat_type_of(i, ev->from) != CHAT_GROUP)
		return;
	read_soon(i, ev->entity, GATHER_MS);
	for (const struct mk_elem *user = mk_elem_first(x); user != NULL; user = mk_elem_next(user))
		if (mk_streq(mk_elem_attr(user, "affiliation"), "none"))
			((struct due *)mk_entity_slot(ev->entity, slot))->has_departures = true;
}

static enum mk_verdict on_delivered(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (!is_allowed(i) || ev->entity == NULL || ev->from == NULL || !mk_jid_is_bare(ev->to))
		return MK_NEXT;
	if (ev->match == MK_M_PRESENCE && mk_stanza_type(ev->stanza) == MK_TYPE_NONE)
		answer_presence(i, ev);
	else if (mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT)
		note_members(i, ev);
	return MK_NEXT;
}

static void fini(void *due)
{
	mk_timer_stop(&((struct due *)due)->timer);
}

int fellows_load(struct mk_module *m)
{
	static const struct mk_slot of_account = { .size = sizeof of_account,
		.scope = MK_SLOT_ENTITY | MK_SLOT_REBUILT,
		.bytes = sizeof(struct due),
		.fini = fini };

	return mk_slot_register(m, &of_account, &slot);
}

int fellows_start(struct mk_inst *i)
{
	const int r = mk_on_stanza_in(i, MK_PRIO_COPY + 6, MK_M_PRESENCE, on_own_presence);

	return r < 0 ? r
		     : mk_on_stanza_deliver(i, MK_PRIO_COPY + 6, MK_M_MESSAGE | MK_M_PRESENCE, on_delivered);
}
