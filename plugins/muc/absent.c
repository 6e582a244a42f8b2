/*
 * muc/absent.c - clients whose home node is lost
 *
 * Such clients may resume their sessions on another node, so they stay occupants for the time `grace`. They
 * are sent only private messages, which are stored for them. A client whose session turns out to go on
 * gets what it has missed (catch_up.c). The others are removed with status 333.
 *
 * An open account proves nothing: another client may have the same resource by now. So the room asks the
 * user's home node whether that session is in the room, and repeats the question with a growing delay.
 * The session may be restored later, so "no" is not final before the grace period ends.
 */
#include "cluster.h"

#include <meerkat/backoff.h>
#include <meerkat/region.h>

enum { LOOK_MS = 1000, MAX_LOOK_MS = 8000, ANSWER_MS = 10 * 1000 };
/* The grace period of a client that its home node does not know when the room verifies it. */
enum { VERIFY_MS = 4000 };
/* For so long after a node failure, a stanza may bounce because it went to the wrong node. */
enum { BOUNCES_MS = 60 * 1000 };
enum { TICK_MS = 100 };                /* the unit of seat.deadline             */

static uint32_t now_ticks(void) { return (uint32_t)(mk_now_usec() / 1000 / TICK_MS); }

static void come_back(struct room *r, struct seat *s)
{
	absent_gone(r, s);
	recent_send_presence(r, s);
	recent_send_messages(r, s);
}

/* ---- the end of the grace period ----------------------------------------------------- */

/* Users of other servers or regions, and gateways, have no home node here. */
static bool is_local(const struct mk_jid *client)
{
	return mk_domain_type(client) != NULL && !mk_region_is_remote(client);
}

static bool is_closed(const struct mk_jid *client) { return is_local(client) && !mk_cluster_is_open(client); }

/* In case it is connected. If this does not reach it, its home node tells it later (selfping.c). */
static void tell_removed(const struct room *r, const struct seat *s)
{
	struct mk_jid *address;
	struct mk_stanza *st;

	if (s->is_denied || is_closed(s->jid))
		return;
	address = occupant_address(r, s->occupant);
	st = presence_past(address, true);
	mk_send_to(st, s->jid);
	mk_stanza_unref(&st);
	mk_jid_unref(&address);
}

static void over(struct mk_inst *i, void *data);

static void watch_deadline(struct room *r, uint32_t deadline)
{
	struct absence *a = r->absence;
	int64_t ticks = (int64_t)deadline - now_ticks();

	if (a->over != NULL && a->deadline <= deadline)
		return;
	mk_timer_stop(&a->over);
	a->deadline = deadline;
	a->over = mk_timer_start(r->inst, ticks > 0 ? ticks * TICK_MS : 0, over, r);
}

static void over(struct mk_inst *, void *data)
{
	struct room *r = data;

	r->absence->over = NULL;
	/* Backwards, because the last seat takes the place of one that is removed. */
	for (uint32_t k = r->seats_n; k-- > 0;) {
		struct seat *s = r->seats[k];
		bool is_last = r->seats_n == 1;

		if (!s->is_absent)
			continue;
		if (s->deadline > now_ticks()) {
			watch_deadline(r, s->deadline);
			continue;
		}
		tell_removed(r, s);
		presence_gone(r, s);
		if (is_last)
			return;        /* the room may be gone                      */
	}
}

/* ---- marking ------------------------------------------------------------------------- */

/* An earlier deadline stays. */
static void mark_for(struct room *r, struct seat *s, int64_t ms)
{
	uint64_t deadline = now_ticks() + (uint64_t)ms / TICK_MS + 1;

	if (r->absence == NULL) {
		r->absence = mk_alloc(sizeof *r->absence);
		absent_look_soon(r);
	}
	if (!s->is_absent || deadline < s->deadline)
		s->deadline = deadline < UINT32_MAX ? (uint32_t)deadline : UINT32_MAX;
	r->absence->n += !s->is_absent;
	s->is_absent = true;
	replica_client(r, s->occupant);
	watch_deadline(r, s->deadline);
}

void absent_mark(struct room *r, struct seat *s)
{
	mark_for(r, s, ((const struct muc_conf *)mk_inst_conf(r->inst))->grace);
}

static void note_received(struct seat *s)
{
	int64_t settled = recent_settled_id();

	if (!s->is_absent && s->since < settled)
		s->since = settled;
}

static void ask(struct room *r, const struct seat *s, bool is_verifying);

static void look_at(struct room *r, struct seat *s, int node)
{
	if (s->is_absent || !(is_closed(s->jid) || mk_cluster_was_at(s->jid, node)))
		return;
	note_received(s);
	absent_mark(r, s);
	/* The user is on another node already, perhaps since an earlier fault. */
	if (!is_closed(s->jid))
		ask(r, s, false);
}

void absent_look(struct room *r, int node)
{
	for (uint32_t k = 0; k < r->seats_n; k++)
		look_at(r, r->seats[k], node);
}

bool absent_bounced(struct room *r, struct seat *s)
{
	if (r->cluster == NULL || !is_local(s->jid) ||
	    (cluster_quiet_ms() > BOUNCES_MS && !mk_cluster_was_at(s->jid, MK_CLUSTER_ALL)))
		return false;
	note_received(s);
	absent_mark(r, s);
	absent_look_soon(r);
	return true;
}

/* ---- asking the users' home nodes ---------------------------------------------------- */

struct question { struct mk_jid *room, *client; int64_t since; bool is_verifying; };

static void note_answer(struct room *r, struct seat *s, int err, bool is_verifying)
{
	if (err == 0) {
		if (s->is_absent)
			come_back(r, s);
	} else if (err == -MK_EAGAIN) {
		if (is_verifying) {
			note_received(s);
			mark_for(r, s, VERIFY_MS);
			absent_look_soon(r);
		}
		s->is_denied = s->is_absent;
	}
}

static void answered(struct mk_inst *, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct question *q = data;
	struct room *r = n == 1 ? room_peek(mk_entity_find(q->room)) : NULL;
	struct seat *s = r != NULL ? room_seat(r, q->client) : NULL;

	/* With another `since`, the client has entered again or was marked after the question. */
	if (s != NULL && s->since == q->since)
		note_answer(r, s, replies[0].err, q->is_verifying);
	mk_jid_unref(&q->room);
	mk_jid_unref(&q->client);
	mk_free(q);
}

struct mk_cluster_msg still_in_message(const struct room *r, const struct seat *s, const struct mk_jid *user)
{
	struct mk_str resource = mk_jid_resource(s->jid);
	const char *text = mk_arena_printf(mk_turn_arena(), "%s\n%.*s", mk_jid_full(r->jid),
		(int)resource.n, resource.p);

	return (struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg), .version = 1, .name = STILL_IN,
		.node = MK_CLUSTER_HOME, .about = user, .bytes = mk_strz(text) };
}

static void ask(struct room *r, const struct seat *s, bool is_verifying)
{
	struct question *q = mk_alloc(sizeof *q);
	struct mk_jid *user = mk_jid_to_bare(s->jid);
	struct mk_cluster_msg m = still_in_message(r, s, user);

	*q = (struct question){ mk_jid_ref(r->jid), mk_jid_ref(s->jid), s->since, is_verifying };
	mk_cluster_ask(r->inst, &m, ANSWER_MS, answered, q);
	mk_jid_unref(&user);
}

static void look(struct mk_inst *i, void *data)
{
	struct room *r = data;

	r->absence->delay_ms = mk_backoff_next(LOOK_MS, MAX_LOOK_MS, r->absence->delay_ms);
	r->absence->look = mk_timer_start(i, r->absence->delay_ms, look, r);
	for (uint32_t k = 0; k < r->seats_n; k++)
		if (r->seats[k]->is_absent && !is_closed(r->seats[k]->jid))
			ask(r, r->seats[k], false);
}

void absent_look_soon(struct room *r)
{
	if (r->absence == NULL)
		return;
	r->absence->delay_ms = 0;
	if (r->absence->look != NULL && mk_timer_left(r->absence->look) <= LOOK_MS)
		return;
	mk_timer_stop(&r->absence->look);
	r->absence->look = mk_timer_start(r->inst, LOOK_MS, look, r);
}

void absent_restored(struct room *r, struct seat *s)
{
	look_at(r, s, MK_CLUSTER_ALL);
	if (!s->is_absent && is_local(s->jid))
		ask(r, s, true);
}

void absent_verify(struct room *r)
{
	/* While a node is missing, its absent clients keep their whole grace period. */
	for (uint32_t k = 0; k < r->seats_n; k++)
		if (is_local(r->seats[k]->jid) && !(r->seats[k]->is_absent && cluster_lacks_node()))
			ask(r, r->seats[k], true);
}

/* ---- what clients do ----------------------------------------------------------------- */

void absent_spoke(struct room *r, const struct mk_stanza *s)
{
	struct seat *seat = room_seat(r, mk_stanza_from(s));

	if (seat == NULL || !seat->is_absent)
		return;
	/* A client that enters again gets the state of the room anyway, and one that leaves needs none. */
	if (mk_stanza_kind(s) == MK_PRESENCE && (mk_stanza_type(s) == MK_TYPE_UNAVAILABLE ||
	                                         mk_elem_child(mk_stanza_elem(s), "x", NS_MUC) != NULL)) {
		absent_gone(r, seat);
		seat->since = mk_stanza_uid(s);
		seat->has_gap = false;
	} else {
		/* The stanza proves nothing: it may be older than the client's leaving. */
		ask(r, seat, false);
	}
}

/* s shares its nickname with another client, so the other occupants see nothing of this. */
static void remove_quietly(struct room *r, struct seat *s)
{
	tell_removed(r, s);
	watch_left(r, s->jid, s->occupant->nick, MK_LEAVE_LOST, NULL);
	room_leave(r, s);
}

void absent_replaced(struct room *r, const struct seat *by)
{
	if (!r->conf.several_clients && by->next != NULL && by->next->is_absent)
		remove_quietly(r, by->next);
}

void absent_leaving(struct room *r, const struct seat *leaving)
{
	for (const struct seat *s = leaving->occupant->seats; s != NULL; s = s->next)
		if (s != leaving && !s->is_absent)
			return;
	for (struct seat *s = leaving->occupant->seats, *next; s != NULL; s = next) {
		next = s->next;
		if (s != leaving)
			remove_quietly(r, s);
	}
}

/* ---- upgrade ------------------------------------------------------------------------- */

void absent_pack(const struct room *r, struct mk_pack *p)
{
	mk_pack_int(p, r->seats_n);
	for (uint32_t k = 0; k < r->seats_n; k++) {
		const struct seat *s = r->seats[k];

		mk_pack_jid(p, s->jid);
		mk_pack_int(p, s->since);
		mk_pack_int(p, s->has_gap);
		mk_pack_int(p, s->is_absent);
		if (!s->is_absent)
			continue;
		mk_pack_int(p, s->is_denied);
		mk_pack_int(p, s->deadline > now_ticks() ? s->deadline - now_ticks() : 0);
	}
}

void absent_unpack(struct room *r, struct mk_unpack *u)
{
	for (uint32_t n = mk_unpack_count(u); n > 0 && mk_unpack_ok(u); n--) {
		struct mk_jid *client = mk_unpack_jid(u);
		struct seat *s = client != NULL ? room_seat(r, client) : NULL;

		mk_jid_unref(&client);
		if (s == NULL) {
			mk_unpack_fail(u);
			return;
		}
		s->since = mk_unpack_int(u, 0, INT64_MAX);
		s->has_gap = mk_unpack_int(u, 0, 1) != 0;
		if (mk_unpack_int(u, 0, 1) == 0)
			continue;
		s->is_denied = mk_unpack_int(u, 0, 1) != 0;
		mark_for(r, s, mk_unpack_int(u, 0, UINT32_MAX) * TICK_MS);
	}
}
