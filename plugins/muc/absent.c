/*
 * muc/absent.c - clients of users who were at home on a node that is lost
 *
 * Nobody has heard of their end, and most of them come back at once. So they stay in the room
 * for a while, and are sent nothing but private messages, which are stored for them. Who enters anew
 * takes the place of his earlier client. If the node was only cut off, its clients get what was said
 * without them, and see who has come, gone or changed.
 *
 * That a user is connected tells nothing of this client of his: another one may have the same resource
 * by now. So the home of the user is asked whether its client is in the room. While somebody is
 * absent, the room looks again and again, ever more seldom: how long nodes need to agree on who is
 * at home where, nobody knows.
 */
#include "room.h"

#include <meerkat/backoff.h>
#include <meerkat/svc/presence.h>

enum { LOOK_MS = 1000, ANSWER_MS = 10 * 1000 };

/* A nickname whose presence the others have seen change. */
struct change { struct mk_map_item item; char nick[]; };

struct absence {
	uint32_t n;                    /* seats that are absent                 */
	int64_t since;                 /* they got all messages up to this id   */
	int64_t pause;                 /* ms until the next look                */
	struct mk_map changes;
	struct mk_timer *over, *look;
};

void absence_end(struct room *r)
{
	if (r->absence == NULL)
		return;
	mk_timer_stop(&r->absence->over);
	mk_timer_stop(&r->absence->look);
	MK_MAP_EACH(n, &r->absence->changes)
		mk_free(MK_CONTAINER(n, struct change, item.node));
	mk_map_fini(&r->absence->changes);
	mk_free(r->absence);
	r->absence = NULL;
}

void absent_gone(struct room *r, struct seat *s)
{
	if (!s->is_absent)
		return;
	s->is_absent = false;
	/* NULL: the room ends. */
	if (r->absence != NULL && --r->absence->n == 0)
		absence_end(r);
}

void absent_missed(struct room *r, const struct occupant *o)
{
	struct mk_str nick = occupant_nick(o);
	struct change *c;

	if (mk_map_get(&r->absence->changes, nick) != NULL)
		return;
	c = mk_alloc(sizeof *c + nick.n + 1);
	memcpy(c->nick, nick.p, nick.n);
	mk_map_add(&r->absence->changes, &c->item, mk_strz(c->nick));
}

/* ---- who is back --------------------------------------------------------------------- */

static void show_change(struct room *r, struct seat *to, struct mk_str nick)
{
	struct occupant *o = room_occupant(r, nick);
	struct mk_jid *address = NULL;
	struct mk_stanza *s;

	if (o == to->occupant) {
		presence_own(r, to, &(struct entry){ .id = NULL });
		return;
	}
	if (o != NULL && presence_is_visible(r, o->role))
		s = presence_shown(r, o, room_shows_jids(r, to->occupant));
	else if (mk_jid_with_resource(r->jid, nick, &address) == 0)
		s = presence_past(address, NULL, false);
	else
		return;
	seat_send(to, s);
	mk_stanza_unref(&s);
	mk_jid_unref(&address);
}

static void is_back(struct room *r, struct seat *s)
{
	int64_t since = r->absence->since;

	s->is_absent = false;
	MK_MAP_EACH(n, &r->absence->changes)
		show_change(r, s, MK_CONTAINER(n, struct change, item.node)->item.key);
	s->is_absent = true;
	absent_gone(r, s);
	history_send_after(r, s, since);
}

struct question { struct mk_jid *room, *client; };

static void answered(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct question *q = data;
	struct room *r = replies != NULL ? room_peek(mk_entity_find(q->room)) : NULL;
	struct seat *s = r != NULL ? room_seat(r, q->client) : NULL;

	(void)i;
	/* Who can't tell is of an earlier version. */
	if (s != NULL && s->is_absent && n == 1 && (replies[0].err == 0 || replies[0].err == -MK_EVERSION))
		is_back(r, s);
	mk_jid_unref(&q->room);
	mk_jid_unref(&q->client);
	mk_free(q);
}

static void ask(struct room *r, const struct seat *s)
{
	struct question *q = mk_alloc(sizeof *q);
	struct mk_jid *user = mk_jid_to_bare(s->jid);
	struct mk_str resource = mk_jid_resource(s->jid);
	const char *text = mk_arena_printf(mk_turn_arena(), "%s\n%.*s", mk_jid_full(r->jid),
		(int)resource.n, resource.p);

	q->room = mk_jid_ref(r->jid);
	q->client = mk_jid_ref(s->jid);
	mk_cluster_ask(r->inst, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = 1, .name = ABSENT, .node = MK_CLUSTER_HOME, .about = user,
		.bytes = mk_strz(text) }, ANSWER_MS, answered, q);
	mk_jid_unref(&user);
}

/* ---- at the user's home -------------------------------------------------------------- */

struct search { struct mk_session *session; struct mk_str room; bool is_served, is_found; };

static bool note_room(const struct mk_jid *to, void *arg)
{
	struct search *x = arg;

	x->is_found |= mk_str_eq(mk_jid_bare(to), x->room);
	return false;                          /* it leaves none                */
}

static bool look_at_directed(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_presence_svc *svc = fns;
	struct search *x = arg;

	x->is_served = true;
	svc->leave(giver, x->session, note_room, x);
	return false;
}

void absent_asked(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	const char *end = m->bytes.n != 0 ? memchr(m->bytes.p, '\n', m->bytes.n) : NULL;
	struct search x = { .session = NULL };

	if (q == NULL)
		return;
	if (end != NULL && e != NULL) {
		x.room = (struct mk_str){ m->bytes.p, (size_t)(end - m->bytes.p) };
		x.session = mk_entity_session(e, (struct mk_str){ end + 1, m->bytes.n - x.room.n - 1 });
	}
	if (x.session != NULL)
		mk_service_each(i, mk_jid_domain(m->about), "presence", 1, look_at_directed, &x);
	mk_cluster_answer(&q, x.session != NULL && (x.is_found || !x.is_served) ? 0 : -MK_EAGAIN,
		MK_STR_NONE);
}

/* ---- time ---------------------------------------------------------------------------- */

/* Users of other servers, and gateways, are connected to nobody here. */
static bool is_lost(const struct mk_jid *client)
{
	return mk_domain_type(client) != NULL && !mk_cluster_is_open(client);
}

/* Its user may have logged in elsewhere already. */
static bool went_with(const struct mk_jid *client, int node)
{
	return is_lost(client) || mk_cluster_was_at(client, node);
}

/* In case it is connected, and nobody could tell. */
static void tell_itself(const struct room *r, const struct seat *s)
{
	struct mk_jid *address = occupant_address(r, s->occupant);
	struct mk_stanza *st = presence_past(address, NULL, true);

	mk_send_to(st, s->jid);
	mk_stanza_unref(&st);
	mk_jid_unref(&address);
}

/* They have not come back. */
static void over(struct mk_inst *i, void *data)
{
	struct room *r = data;

	(void)i;
	r->absence->over = NULL;
	/* The last seat takes the place of one that goes. */
	for (uint32_t k = r->seats_n; k-- > 0;) {
		bool is_last = r->seats_n == 1;
		if (!r->seats[k]->is_absent)
			continue;
		if (!is_lost(r->seats[k]->jid))
			tell_itself(r, r->seats[k]);
		presence_gone(r, r->seats[k]);
		if (is_last)
			return;        /* and with it, the room may be gone         */
	}
}

static void look(struct mk_inst *i, void *data)
{
	struct room *r = data;

	r->absence->pause = mk_backoff(r->absence->pause, INT32_MAX, 1);
	r->absence->look = mk_timer_start(i, r->absence->pause, look, r);
	for (uint32_t k = 0; k < r->seats_n; k++)
		if (r->seats[k]->is_absent && !is_lost(r->seats[k]->jid))
			ask(r, r->seats[k]);
}

void absent_look_soon(struct room *r)
{
	if (r->absence == NULL)
		return;
	r->absence->pause = LOOK_MS;
	mk_timer_stop(&r->absence->look);
	r->absence->look = mk_timer_start(r->inst, LOOK_MS, look, r);
}

void absent_look_at(struct room *r, struct seat *s, int node)
{
	const struct muc_conf *c = mk_inst_conf(r->inst);

	if (s->is_absent || !went_with(s->jid, node))
		return;
	if (r->absence == NULL) {
		r->absence = mk_alloc(sizeof *r->absence);
		r->absence->since = history_settled(r);
		r->absence->over = mk_timer_start(r->inst, c->grace, over, r);
		absent_look_soon(r);
	}
	s->is_absent = true;
	r->absence->n++;
}

void absent_look(struct room *r, int node)
{
	for (uint32_t k = 0; k < r->seats_n; k++)
		absent_look_at(r, r->seats[k], node);
}

void absent_spoke(struct room *r, const struct mk_stanza *s)
{
	struct seat *seat = room_seat(r, mk_stanza_from(s));

	if (seat == NULL || !seat->is_absent)
		return;
	/* Who enters anew is given all that, and who leaves needs none of it. */
	if (mk_stanza_kind(s) != MK_PRESENCE)
		is_back(r, seat);
	else
		absent_gone(r, seat);
}

void absent_replaced(struct room *r, const struct seat *by)
{
	for (uint32_t k = r->seats_n; k-- > 0 && r->absence != NULL;) {
		struct seat *s = r->seats[k];
		if (!s->is_absent || !mk_jid_bare_eq(s->jid, by->jid))
			continue;
		if (s->occupant == by->occupant) {
			watch_left(r, s->jid, s->occupant->nick, MK_LEAVE_LOST, NULL);
			room_leave(r, s);
		} else {
			presence_gone(r, s);
		}
	}
}
