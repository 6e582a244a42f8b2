/*
 * muc/arrive.c - what who enters is sent, at the speed at which it is taken (XEP-0045 7.1)
 *
 * The others' presence, its own, history, subject, then what has been said since, in
 * this order. In a room of thousands that is more than a connection takes at once: so
 * it goes out in bursts, and after each the client's home is asked whether the client
 * has it. A small room needs one burst, and nobody is asked.
 *
 * Meanwhile the room goes on. Where an arrival has come to is a place in the order of
 * occupants (room.of_role); who changes before it is told of at once, who changes
 * behind it is shown later as he is then. So nothing is copied, and of presence nothing
 * waits. Messages do, as references. All at the room's home but what says otherwise.
 */
#include "protocol.h"

#include <meerkat/region.h>
#include <meerkat/svc/sm.h>

/* Memory of stanzas: of a burst; and of messages that wait, after which the client gets
 * all that is left, and its connection's limits tell whether it is too slow. */
enum { BURST_BYTES = 256 << 10, WAITING_BYTES = 4 << 20 };
/* What may be under way when the next burst follows. */
enum { MOST_UNSENT = 128 << 10 };
enum { ASK_AGAIN_MS = 100, ANSWER_MS = 10 * 1000 };

struct arrival {
	struct arrival *next;          /* of the same occupant                  */
	struct room *room;
	struct seat *seat;
	struct entry entry;
	char *id;                      /* entry.id                              */
	uint32_t serial;               /* of the question that is under way     */
	uint32_t at;                   /* next is occupant `at` of this role    */
	uint8_t role;
	bool is_in;                    /* has its own presence: now what waits  */
	bool is_catching_up;           /* it may have some of what waits        */
	struct mk_stanza **waiting;    /* refs; history, subject, live ones     */
	uint32_t first, n;             /* first to send, behind the last        */
	size_t bytes;                  /* of live ones                          */
	struct mk_timer *timer;
};

static struct arrival *arrival_of(const struct seat *s)
{
	struct arrival *a = s->occupant->arrivals;

	while (a != NULL && a->seat != s)
		a = a->next;
	return a;
}

/* ---- the end ------------------------------------------------------------------------- */

static void let_go(struct arrival *a)
{
	struct arrival **p = &a->seat->occupant->arrivals;

	while (*p != a)
		p = &(*p)->next;
	*p = a->next;
	a->room->arriving--;
	mk_timer_stop(&a->timer);
	for (; a->first < a->n; a->first++)
		mk_stanza_unref(&a->waiting[a->first]);
	mk_free(a->waiting);
	mk_free(a->id);
	mk_free(a);
}

/* ---- bursts -------------------------------------------------------------------------- */

/* The next who is to be seen, or NULL: that was the last. */
static struct occupant *next_shown(struct arrival *a)
{
	struct room *r = a->room;

	for (; a->role <= ROLE_MODERATOR; a->role++, a->at = 0)
		while (presence_is_visible(r, a->role) && a->at < r->of_role[a->role].n) {
			struct occupant *o = r->of_role[a->role].v[a->at++];
			if (o != a->seat->occupant)
				return o;
		}
	return NULL;
}

static size_t show(struct arrival *a, struct occupant *o)
{
	struct mk_stanza *st = presence_shown(a->room, o, room_shows_jids(a->room, a->seat->occupant));
	size_t bytes = mk_stanza_bytes(st);

	mk_send_to(st, a->seat->jid);
	mk_stanza_unref(&st);
	return bytes;
}

/* Whether it has got everything. */
static bool send_burst(struct arrival *a, size_t most)
{
	struct occupant *o;
	size_t bytes = 0;
	int64_t presences = 0;

	while (!a->is_in && bytes < most) {
		o = next_shown(a);
		if (o != NULL) {
			bytes += show(a, o);
			presences++;
		} else {
			a->is_in = true;
			presence_own(a->room, a->seat, &a->entry);
		}
	}
	mk_metric_add(a->room->inst, PRESENCES, presences);
	while (a->is_in && a->first < a->n && bytes < most) {
		struct mk_stanza *st = a->waiting[a->first++];
		bytes += mk_stanza_bytes(st);
		if (a->is_catching_up && mk_stanza_kind(st) == MK_MESSAGE)
			mk_send_once(st, a->seat->jid);
		else
			mk_send_to(st, a->seat->jid);
		mk_stanza_unref(&st);
	}
	return a->is_in && a->first == a->n;
}

/* ---- has the client taken it? -------------------------------------------------------- */

struct question { struct mk_jid *room, *client; uint32_t serial; };

static void question_free(struct question *q)
{
	mk_jid_unref(&q->room);
	mk_jid_unref(&q->client);
	mk_free(q);
}

struct asked { const struct mk_session *session; int room; };

static bool ask_for_room(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_sm_svc *sm = fns;
	struct asked *a = arg;

	a->room = sm->room(giver, a->session);
	return false;
}

/* At its home. Without a stream it waits to be resumed. */
static bool has_taken(struct mk_inst *i, const struct mk_session *s)
{
	struct asked a = { s, -MK_ENOENT };

	if (mk_session_stream(s) == NULL || mk_session_unsent(s) > MOST_UNSENT)
		return false;
	mk_service_each(i, mk_jid_domain(mk_session_jid(s)), "sm", 1, ask_for_room, &a);
	return a.room != 0;
}

/* At the client's home, behind what it was sent. If it isn't there, the room will hear
 * of that, and need not wait for it. */
void arrival_look(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	const struct mk_session *s = e != NULL ? mk_entity_session(e, m->bytes) : NULL;

	if (q != NULL)
		mk_cluster_answer(&q, s == NULL || has_taken(i, s) ? 0 : -MK_EAGAIN, MK_STR_NONE);
}

static void go_on(struct arrival *a);
static void ask(struct arrival *a);

static void ask_again(struct mk_inst *i, void *data)
{
	struct arrival *a = data;

	(void)i;
	a->timer = NULL;
	ask(a);
}

static void answered(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct question *q = data;
	struct room *r = replies != NULL ? room_peek(mk_entity_find(q->room)) : NULL;
	struct seat *s = r != NULL ? room_seat(r, q->client) : NULL;
	struct arrival *a = s != NULL ? arrival_of(s) : NULL;

	if (a != NULL && a->serial == q->serial) {
		if (n == 0 || (replies[0].err != -MK_EAGAIN && replies[0].err != -MK_ETIMEOUT))
			go_on(a);
		else
			a->timer = mk_timer_start(i, ASK_AGAIN_MS, ask_again, a);
	}
	question_free(q);
}

static void ask(struct arrival *a)
{
	struct question *q = mk_alloc(sizeof *q);
	struct mk_jid *client = mk_jid_to_bare(a->seat->jid);

	q->room = mk_jid_ref(a->room->jid);
	q->client = mk_jid_ref(a->seat->jid);
	q->serial = ++a->serial;
	mk_timer_stop(&a->timer);
	mk_region_ask(a->room->inst, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = 1, .name = ARRIVAL, .node = MK_CLUSTER_HOME, .about = client,
		.bytes = mk_jid_resource(q->client) }, ANSWER_MS, answered, q);
	mk_jid_unref(&client);
}

static void go_on(struct arrival *a)
{
	if (send_burst(a, BURST_BYTES))
		let_go(a);
	else
		ask(a);
}

/* ---- to another process ---------------------------------------------------------------- */

void arrival_pack(const struct seat *s, struct mk_pack *p)
{
	const struct arrival *a = arrival_of(s);

	mk_pack_int(p, a != NULL);
	if (a == NULL)
		return;
	mk_pack_str(p, mk_strz(a->id));
	mk_pack_int(p, a->entry.is_new_room);
	mk_pack_int(p, a->entry.is_renamed);
	mk_pack_int(p, a->entry.tells_version);
	mk_pack_int(p, a->role);
	mk_pack_int(p, a->at);
	mk_pack_int(p, a->is_in);
	mk_pack_int(p, a->n - a->first);
	for (uint32_t k = a->first; k < a->n; k++)
		mk_pack_stanza(p, a->waiting[k]);
}

static void waiting_unpack(struct arrival *a, struct mk_unpack *u)
{
	for (uint32_t n = mk_unpack_count(u); n > 0 && mk_unpack_ok(u); n--) {
		struct mk_stanza *s = mk_unpack_stanza(u);
		if (s == NULL)
			mk_unpack_fail(u);
		else
			MK_PUSH(a->waiting, a->n) = s;
	}
}

void arrival_unpack(struct room *r, struct seat *s, struct mk_unpack *u)
{
	struct arrival *a;
	struct entry e = { 0 };
	struct mk_str id;
	char *text;

	if (mk_unpack_int(u, 0, 1) == 0)
		return;
	id = mk_unpack_str(u);
	text = id.p != NULL ? mk_strndup(id.p, id.n) : NULL;
	e.id = text;
	e.is_new_room = mk_unpack_int(u, 0, 1);
	e.is_renamed = mk_unpack_int(u, 0, 1);
	e.tells_version = mk_unpack_int(u, 0, 1);
	arrival_begin(r, s, &e);
	mk_free(text);
	a = arrival_of(s);
	a->role = (uint8_t)mk_unpack_int(u, ROLE_NONE, ROLE_MODERATOR + 1);
	a->at = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	a->is_in = mk_unpack_int(u, 0, 1);
	waiting_unpack(a, u);
	a->serial = 1;
	a->timer = mk_timer_start(r->inst, ASK_AGAIN_MS, ask_again, a);
}

/* ---- what the room calls ------------------------------------------------------------- */

bool arrival_begin(struct room *r, struct seat *s, const struct entry *e)
{
	struct arrival *a = arrival_of(s);
	bool is_new = a == NULL || a->is_catching_up;

	if (a != NULL && a->is_catching_up)
		let_go(a);
	if (is_new) {
		a = mk_alloc(sizeof *a);
		a->room = r;
		a->seat = s;
		a->next = s->occupant->arrivals;
		s->occupant->arrivals = a;
		r->arriving++;
	}
	mk_free(a->id);
	a->id = e->id != NULL ? mk_strdup(e->id) : NULL;
	a->entry = *e;
	a->entry.id = a->id;
	a->role = ROLE_VISITOR;
	a->at = 0;
	a->is_in = false;
	return is_new;
}

bool arrival_catch_up(struct room *r, struct seat *s)
{
	struct arrival *a;

	if (arrival_of(s) != NULL)
		return false;
	arrival_begin(r, s, &(struct entry){ .id = NULL });
	a = arrival_of(s);
	a->is_in = a->is_catching_up = true;
	return true;
}

void arrival_go(struct seat *s)
{
	go_on(arrival_of(s));
}

bool arrival_knows(const struct seat *s, const struct occupant *o)
{
	const struct arrival *a = arrival_of(s);

	return a == NULL || a->is_in || o->role < a->role || (o->role == a->role && o->at < a->at);
}

bool arrival_keep(const struct seat *s, struct mk_stanza *st)
{
	struct arrival *a = arrival_of(s);

	if (a == NULL)
		return false;
	if (!a->is_in && mk_stanza_kind(st) == MK_PRESENCE) {
		/* Others' presence is sent as it changes; its own comes last, as it is then. */
		if (mk_stanza_type(st) != MK_TYPE_NONE ||
		    !mk_str_eq(mk_jid_resource(mk_stanza_from(st)), occupant_nick(s->occupant)))
			return false;
		/* With an id it answers a presence that the client waits for. */
		if (mk_stanza_id(st) == NULL)
			return true;
	}
	MK_PUSH(a->waiting, a->n) = mk_stanza_ref(st);
	if (a->serial != 0)
		a->bytes += mk_stanza_bytes(st);
	if (a->bytes > WAITING_BYTES) {
		send_burst(a, SIZE_MAX);
		let_go(a);
	}
	return true;
}

void arrivals_moved(struct room *r, struct occupant *o, uint32_t from)
{
	if (!presence_is_visible(r, o->role))
		return;
	for (uint32_t k = 0; k < r->seats_n; k++) {
		struct arrival *a = arrival_of(r->seats[k]);
		if (a != NULL && !a->is_in && a->role == o->role && o->at < a->at &&
		    from >= a->at && o != a->seat->occupant)
			show(a, o);
	}
}

void arrival_move(struct seat *s, struct occupant *to)
{
	struct arrival *a = arrival_of(s), **p = &s->occupant->arrivals;

	if (a == NULL)
		return;
	while (*p != a)
		p = &(*p)->next;
	*p = a->next;
	a->next = to->arrivals;
	to->arrivals = a;
}

void arrival_end(struct seat *s)
{
	struct arrival *a = arrival_of(s);

	if (a == NULL)
		return;
	if (a->is_in && !mk_inst_is_reloaded(a->room->inst))
		send_burst(a, SIZE_MAX);
	let_go(a);
}
