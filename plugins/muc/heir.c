/*
 * muc/heir.c - rooms outlive their node: a copy of each is on the node that would be its home next
 *
 * The home of a room tells that node, its heir, all that it knows of the room, and then what changes:
 * messages at once, the rest in the next turn. If the home is lost, the heir opens the room from the
 * copy, and nobody hears of it. If that is not the new home after all, it sends the copy there.
 *
 * After a split, two nodes may have a room. The one that gives way sends what it has to the
 * other one (merge.c).
 *
 * Copies lie on the worker of the room's address. A server that is no node of a cluster has none.
 */
#include "room.h"

#include <meerkat/server.h>

#define NS_COPY "urn:meerkat:muc:copy"         /* never on the wire             */

/* Names of messages to other nodes. */
#define COPY  "copy"                   /* to the heir; nothing in it: the room is over */
#define AGAIN "copy-again"             /* from the heir: it lacks the beginning */
#define MERGE "merge"                  /* to the home: what another node had of the room */
enum { VERSION = 1, PIECE = 1 << 20 };
/* What a lost node appended to the archive before is written. For as long, messages that it
 * had taken may come again. */
enum { WRITTEN_MS = 60 * 1000, REPEATS_MS = WRITTEN_MS };

/* What the heir of a room is told. Lives until the room has ended, and nothing waits. */
struct telling {
	struct telling *next, **link;  /* all of this worker                    */
	struct telling *waiting;       /* the next that has something to tell   */
	struct room *room;             /* NULL: it has ended                    */
	struct text text;
	int node;                      /* who has a copy, or MK_CLUSTER_NONE    */
	int64_t since;                 /* what came before was in a copy        */
	struct copy *before;           /* of the lost home, for a while         */
	struct mk_timer *ends;         /* then it goes                          */
	bool is_waiting, is_head_new, has_new_clients;
	bool was_changed;              /* its head, since it was opened here    */
};
struct worker { struct telling *all, *waiting; struct mk_map copies; };
static uint32_t worker_slot;

static struct worker *here(void) { return mk_worker_slot(worker_slot); }

/* ---- copies that this node keeps ----------------------------------------------------- */

static struct copy *copy_of(const struct mk_jid *room)
{
	return MK_MAP_GET(&here()->copies, mk_jid_bare(room), struct copy, item);
}

static struct copy *copy_new(const struct mk_jid *room)
{
	struct copy *c = mk_alloc(sizeof *c);

	c->room = mk_jid_to_bare(room);
	mk_map_add(&here()->copies, &c->item, mk_jid_bare(c->room));
	return c;
}

bool heir_has(const struct mk_jid *room) { return copy_of(room) != NULL; }

struct copy *heir_take(const struct mk_jid *room)
{
	struct copy *c = copy_of(room);

	if (c != NULL)
		mk_map_remove(&here()->copies, &c->item.node);
	return c;
}

void heir_free(struct copy **c)
{
	if (*c != NULL)
		copy_clear(*c);
	mk_free(*c);
	*c = NULL;
}

static void worker_fini(void *data)
{
	struct worker *w = data;

	MK_MAP_EACH(n, &w->copies)
		heir_free(&(struct copy *){ MK_CONTAINER(n, struct copy, item.node) });
	mk_map_fini(&w->copies);
}

/* ---- telling ------------------------------------------------------------------------- */

static void send_to(struct mk_inst *i, int node, const char *name, const struct mk_jid *room,
	const struct text *t)
{
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = VERSION, .name = name, .node = node, .about = room,
		.bytes = t != NULL ? (struct mk_str){ t->p, t->n } : MK_STR_NONE });
}

static void send_text(struct telling *t)
{
	if (t->text.n != 0)
		send_to(t->room->inst, t->node, COPY, t->room->jid, &t->text);
	text_free(&t->text);
}

static void add_head(const struct room *r, struct text *t)
{
	text_add_head(t, r->is_stored ? MK_STR_NONE : store_pack(mk_turn_arena(), r), history_most(r));
}

static void add_clients(const struct occupant *o, struct text *t)
{
	for (const struct seat *s = o->seats; s != NULL; s = s->next)
		text_add_client(t, &(struct copied_client){ .jid = s->jid, .nick = o->nick,
			.presence = s->presence, .role = o->role, .affil = o->affil,
			.is_seen = s == o->seats, .is_absent = s->is_absent });
}

/* The k-th message of the history, which has been written to the archive long ago. */
static void add_old(const struct room *r, uint32_t k, struct text *t)
{
	const struct message *m = &r->history[(r->history_at + k) % r->history_size];

	text_add_message(t, &(struct copied_message){ .id = mk_stanza_uid(m->stanza), .is_kept = true,
		.time_ms = m->time_ms, .source = m->source, .author = "",
		.xml = mk_stanza_write(mk_turn_arena(), m->stanza) });
}

/* Clients that the heir doesn't know as they are; is_all: each. What is said in pieces is sent. */
static void tell_clients(struct telling *t, bool is_all)
{
	for (enum role role = ROLE_NONE; role <= ROLE_MODERATOR; role++)
		for (uint32_t k = 0; k < t->room->of_role[role].n; k++) {
			struct occupant *o = t->room->of_role[role].v[k];
			if (o->is_told && !is_all)
				continue;
			o->is_told = true;
			add_clients(o, &t->text);
			if (t->text.n > PIECE)
				send_text(t);
		}
	t->has_new_clients = false;
}

static void tell_all(struct telling *t)
{
	const struct room *r = t->room;

	text_free(&t->text);
	text_add_begin(&t->text, t->since, t->was_changed);
	add_head(r, &t->text);
	tell_clients(t, true);
	for (uint32_t k = 0; k < r->history_n; k++) {
		add_old(r, k, &t->text);
		if (t->text.n > PIECE)
			send_text(t);
	}
}

static void tell(struct telling *t)
{
	int heir = mk_cluster_heir(t->room->jid);

	/* Who is about to be the home is not known yet as that. */
	if (heir == MK_CLUSTER_HERE)
		heir = MK_CLUSTER_NONE;
	if (heir != t->node) {
		if (t->node != MK_CLUSTER_NONE)
			send_to(t->room->inst, t->node, COPY, t->room->jid, NULL);
		t->node = heir;
		if (heir != MK_CLUSTER_NONE)
			tell_all(t);
	} else if (heir != MK_CLUSTER_NONE) {
		if (t->is_head_new)
			add_head(t->room, &t->text);
		if (t->has_new_clients)
			tell_clients(t, false);
	}
	t->is_head_new = false;
	if (t->node != MK_CLUSTER_NONE)
		send_text(t);
	else
		text_free(&t->text);
}

/* Of all plugins' instances on this worker. */
static void tell_waiting(struct mk_inst *i, void *data)
{
	struct worker *w = here();

	(void)i;
	(void)data;
	while (w->waiting != NULL) {
		struct telling *t = w->waiting;
		w->waiting = t->waiting;
		t->is_waiting = false;
		if (t->room != NULL)
			tell(t);
		else
			mk_free(t);
	}
}

static void tell_soon(struct telling *t)
{
	struct worker *w = here();

	if (t->is_waiting)
		return;
	if (w->waiting == NULL)
		mk_worker_ask(t->room->inst, mk_worker_here(), tell_waiting, NULL);
	t->is_waiting = true;
	t->waiting = w->waiting;
	w->waiting = t;
}

/* ---- what the room calls ------------------------------------------------------------- */

void heir_begin(struct room *r)
{
	struct worker *w = here();
	struct telling *t = mk_alloc(sizeof *t);

	t->room = r;
	t->node = MK_CLUSTER_NONE;
	t->next = w->all;
	t->link = &w->all;
	if (t->next != NULL)
		t->next->link = &t->next;
	w->all = t;
	r->telling = t;
	tell_soon(t);
}

void heir_client(struct room *r, struct occupant *o)
{
	if (r->telling == NULL)
		return;
	o->is_told = false;
	r->telling->has_new_clients = true;
	tell_soon(r->telling);
}

void heir_gone(struct room *r, const struct mk_jid *client)
{
	if (r->telling == NULL || r->telling->node == MK_CLUSTER_NONE)
		return;
	text_add_gone(&r->telling->text, client);
	tell_soon(r->telling);
}

void heir_head(struct room *r)
{
	if (r->telling == NULL)
		return;
	r->telling->is_head_new = r->telling->was_changed = true;
	tell_soon(r->telling);
}

void heir_said(struct room *r, const struct seat *author, int64_t source, const struct mk_stanza *sent,
	bool is_kept)
{
	struct telling *t = r->telling;

	if (t == NULL || t->node == MK_CLUSTER_NONE)
		return;
	text_add_message(&t->text, &(struct copied_message){ .id = mk_stanza_uid(sent),
		.is_kept = is_kept, .time_ms = mk_stanza_time(sent), .source = source,
		.author = author != NULL && room_is_archived(r) ? mk_jid_full(author->jid) : "",
		.role = author != NULL ? author->occupant->role : 0,
		.affil = author != NULL ? author->occupant->affil : 0,
		.xml = mk_stanza_write(mk_turn_arena(), sent) });
	/* In this turn: its sender hears that it was taken when the heir has it. */
	if (t->is_head_new)
		tell(t);
	else
		send_text(t);
}

bool heir_has_said(struct room *r, int64_t source)
{
	const struct copied_message *m = r->telling != NULL && r->telling->before != NULL
		? copy_said(r->telling->before, source) : NULL;
	struct mk_stanza *s;

	if (m != NULL && (s = copied_stanza(m)) != NULL) {
		room_send(r, s, TO_ALL);
		mk_stanza_unref(&s);
	}
	/* This node has sent it to all, and hears of it again after another one was lost. */
	return m != NULL || (r->telling != NULL && source <= history_last(r) &&
		history_find(r, source, source) != NULL);
}

void heir_retracted(struct room *r, int64_t id)
{
	if (r->telling == NULL || r->telling->node == MK_CLUSTER_NONE)
		return;
	text_add_retracted(&r->telling->text, id);
	tell_soon(r->telling);
}

void heir_anew(struct room *r)
{
	if (r->telling == NULL)
		return;
	if (r->telling->node != MK_CLUSTER_NONE)
		send_to(r->inst, r->telling->node, COPY, r->jid, NULL);
	r->telling->node = MK_CLUSTER_NONE;
	tell_soon(r->telling);
}

/* To the node that keeps the room. */
static void hand_over(struct telling *t)
{
	struct room *r = t->room;

	text_free(&t->text);
	text_add_begin(&t->text, t->since, t->was_changed);
	add_head(r, &t->text);
	for (uint32_t k = 0; k < r->seats_n; k++)
		if (r->seats[k] == r->seats[k]->occupant->seats)
			add_clients(r->seats[k]->occupant, &t->text);
	for (uint32_t k = 0; k < r->history_n; k++)
		add_old(r, k, &t->text);
	send_to(r->inst, MK_CLUSTER_HOME, MERGE, r->jid, &t->text);
}

bool heir_exists(const struct room *r)
{
	return r->telling != NULL && (r->telling->node != MK_CLUSTER_NONE || mk_cluster_home(r->jid) >= 0);
}

bool heir_end(struct room *r)
{
	struct telling *t = r->telling;
	bool is_kept, is_heirs;
	const char *why;

	if (t == NULL)
		return false;
	is_kept = r->seats_n != 0 && mk_cluster_home(r->jid) >= 0;
	/* This node ends, and the heir goes on at once. */
	is_heirs = !is_kept && r->seats_n != 0 && t->node != MK_CLUSTER_NONE && !mk_server_is_ready(&why);
	if (is_kept)
		hand_over(t);
	if (is_heirs)
		tell(t);
	else if (t->node != MK_CLUSTER_NONE)
		send_to(r->inst, t->node, COPY, r->jid, NULL);
	text_free(&t->text);
	mk_timer_stop(&t->ends);
	heir_free(&t->before);
	*t->link = t->next;
	if (t->next != NULL)
		t->next->link = t->link;
	r->telling = NULL;
	t->room = NULL;
	if (!t->is_waiting)
		mk_free(t);
	return is_kept || is_heirs;
}

/* ---- opening a room from its copy ---------------------------------------------------- */

static struct seat *seat_again(struct room *r, const struct copied_client *x)
{
	struct mk_jid *address = NULL;
	struct seat *s;

	if (mk_jid_with_resource(r->jid, mk_strz(x->nick), &address) < 0)
		return NULL;
	s = room_enter(r, x->jid, address, (enum affil)x->affil,
		x->role <= ROLE_MODERATOR ? (enum role)x->role : ROLE_NONE);
	s->presence = x->presence != NULL ? mk_strdup(x->presence) : NULL;
	mk_jid_unref(&address);
	return s;
}

struct mk_stanza *copied_stanza(const struct copied_message *m)
{
	struct mk_stanza *s = NULL;
	struct mk_elem *e;

	if (mk_elem_read(mk_turn_arena(), m->xml, &e) < 0 || mk_stanza_from_elem(e, &s) < 0)
		return NULL;
	mk_stanza_set_uid(s, m->id);
	return s;
}

static void before_ends(struct mk_inst *i, void *data)
{
	struct telling *t = data;

	(void)i;
	t->ends = NULL;
	heir_free(&t->before);
}

/* What the lost home had appended to the archive may not be written. */
static void inherit_message(struct room *r, const struct copied_message *m, bool is_of_history)
{
	bool is_written = *m->author == '\0' || m->time_ms < mk_wall_ms() - WRITTEN_MS;
	struct mk_stanza *s = !is_written || is_of_history ? copied_stanza(m) : NULL;

	if (s == NULL)
		return;
	if (is_of_history)
		history_add(r, s, m->time_ms, m->source);
	if (!is_written && r->is_known_archived)
		archive_again(r, m, s);
	mk_stanza_unref(&s);
}

static void inherit_messages(struct room *r, const struct copy *c)
{
	uint32_t left = c->kept.n;

	history_clear(r);
	for (const struct copied_message *m = c->kept.oldest; m != NULL; m = m->next)
		inherit_message(r, m, left-- <= c->most);
	for (const struct copied_message *m = c->loose.oldest; m != NULL; m = m->next)
		inherit_message(r, m, false);
}

void room_inherit(struct room *r, struct copy **c)
{
	/* Who comes last under a nickname is seen. */
	for (int is_seen = 0; is_seen <= 1; is_seen++)
		MK_MAP_EACH(n, &(*c)->clients)
			if (MK_CONTAINER(n, struct copied_client, item.node)->is_seen == is_seen)
				seat_again(r, MK_CONTAINER(n, struct copied_client, item.node));
	r->is_known_archived = room_is_archived(r);
	inherit_messages(r, *c);
	if (r->telling != NULL) {
		r->telling->since = history_settled(r);
		r->telling->before = *c;
		r->telling->ends = mk_timer_start(r->inst, REPEATS_MS, before_ends, r->telling);
		*c = NULL;
	}
	absent_look(r, MK_CLUSTER_ALL);
}

/* The lost home has not sent it to who has entered here since, or whom it could not reach. */
static void tell_the_rest(struct room *r, int64_t id)
{
	struct message *m = history_find(r, id, 0);

	for (uint32_t k = 0; m != NULL && k < r->seats_n; k++) {
		const struct copied_client *known = copy_client(r->telling->before, r->seats[k]->jid);

		if (known == NULL || known->is_absent)
			seat_send(r->seats[k], history_late(r, m));
	}
}

/* What the lost home had still said, but was heard only now. */
static void inherit_late(struct room *r, struct mk_str text)
{
	struct copy late = { .most = UINT32_MAX };

	copy_read(r->telling->before, text);
	copy_read(&late, text);
	MK_MAP_EACH(n, &late.clients) {
		const struct copied_client *c = MK_CONTAINER(n, struct copied_client, item.node);
		struct seat *s = room_seat(r, c->jid) == NULL ? seat_again(r, c) : NULL;

		if (s != NULL)
			absent_look_at(r, s, MK_CLUSTER_ALL);
	}
	for (const struct copied_message *m = late.kept.oldest; m != NULL; m = m->next) {
		bool is_new = history_find(r, m->id, 0) == NULL;

		inherit_message(r, m, is_new);
		if (is_new)
			tell_the_rest(r, m->id);
	}
	for (const struct copied_message *m = late.loose.oldest; m != NULL; m = m->next)
		inherit_message(r, m, false);
	copy_clear(&late);
}

/* Has the home of the room open it: the claim's load comes first (muc.c). */
static void wake(const struct mk_jid *room)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, room, room);

	mk_elem_add(mk_stanza_root(s), "wake", NS_COPY);
	mk_send(&s);
}

bool heir_woke(const struct mk_ev_stanza *ev)
{
	return mk_elem_child(mk_stanza_elem(ev->stanza), "wake", NS_COPY) != NULL &&
	       mk_jid_eq(ev->from, ev->to);
}

/* ---- what other nodes tell ----------------------------------------------------------- */

static void on_copy(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct copy *c = copy_of(m->about);
	struct room *r = room_peek(e);

	(void)q;
	if (r != NULL) {
		/* Else two nodes have the room: one of them will give way. */
		if (r->telling != NULL && r->telling->before != NULL &&
		    r->telling->before->from == m->node && !copy_is_begin(m->bytes))
			inherit_late(r, m->bytes);
		return;
	}
	if (m->bytes.n == 0) {
		if (c != NULL && c->from == m->node) {
			c = heir_take(m->about);
			heir_free(&c);
		}
		return;
	}
	if ((c == NULL || c->from != m->node) && !copy_is_begin(m->bytes)) {
		send_to(i, m->node, AGAIN, m->about, NULL);
		return;
	}
	if (c == NULL)
		c = copy_new(m->about);
	c->from = m->node;
	if (copy_read(c, m->bytes) < 0)
		mk_log(i, MK_ERROR, "another node told something of a room that this one does not understand",
			"room=%s", mk_jid_full(m->about));
}

static void on_again(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct room *r = room_peek(e);

	(void)i;
	(void)q;
	if (r == NULL || r->telling == NULL || r->telling->node != m->node)
		return;
	r->telling->node = MK_CLUSTER_NONE;
	tell_soon(r->telling);
}

static void on_merge(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct copy *c;

	(void)q;
	if (room_peek(e) != NULL) {
		room_merge(i, e, m->bytes);
		return;
	}
	c = copy_of(m->about);
	if (c == NULL)
		c = copy_new(m->about);
	c->from = MK_CLUSTER_HERE;
	if (copy_read(c, m->bytes) == 0)
		wake(m->about);
}

/* ---- nodes come and go --------------------------------------------------------------- */

struct loss { struct mk_inst *inst; int node; struct mk_jid **v; uint32_t n; };

/* Storage has all of a room that nobody is in, unless something was said a moment ago. */
static bool is_idle(const struct copy *c)
{
	return c->clients.count == 0 &&
	       (c->kept.n == 0 || c->kept.newest->time_ms < mk_wall_ms() - WRITTEN_MS);
}

static bool find_lost(struct mk_map_node *n, void *arg)
{
	struct loss *l = arg;
	struct copy *c = MK_CONTAINER(n, struct copy, item.node);

	if (c->from != l->node || !mk_claim_is_of(l->inst, c->room))
		return true;
	if (is_idle(c)) {
		c = heir_take(c->room);
		heir_free(&c);
	} else {
		l->v[l->n++] = mk_jid_ref(c->room);
	}
	return true;
}

/* The heir is another node than all had thought: to the new home. */
static void pass_on(struct mk_inst *i, const struct mk_jid *room)
{
	struct copy *c = heir_take(room);
	struct text t = { 0 };

	copy_write(c, &t);
	send_to(i, MK_CLUSTER_HOME, MERGE, room, &t);
	text_free(&t);
	heir_free(&c);
}

static void open_lost(struct mk_inst *i, int node)
{
	struct mk_map *copies = &here()->copies;
	struct loss l = { i, node, NULL, 0 };

	if (copies->count == 0)
		return;
	l.v = mk_alloc(copies->count * sizeof *l.v);
	mk_map_each(copies, find_lost, &l);
	for (uint32_t k = 0; k < l.n; k++) {
		if (mk_cluster_home(l.v[k]) == MK_CLUSTER_HERE)
			wake(l.v[k]);
		else
			pass_on(i, l.v[k]);
		mk_jid_unref(&l.v[k]);
	}
	mk_free(l.v);
}

static void on_change(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	if (what == MK_CLUSTER_LOST)
		open_lost(i, node);
	for (struct telling *t = here()->all; t != NULL; t = t->next) {
		if (t->room->inst != i)
			continue;
		if (what == MK_CLUSTER_LOST)
			absent_look(t->room, node);
		else if (what == MK_CLUSTER_UP)
			absent_look_soon(t->room);
		else if (what == MK_CLUSTER_MISSED && t->node == node)
			t->node = MK_CLUSTER_NONE;     /* all of it, from the beginning         */
		tell_soon(t);
	}
}

/* ---- life ---------------------------------------------------------------------------- */

int heir_load(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot,
		.scope = MK_SLOT_WORKER | MK_SLOT_REBUILT, .bytes = sizeof(struct worker),
		.fini = worker_fini };

	return mk_slot_register(m, &slot, &worker_slot);
}

int heir_start(struct mk_inst *i, bool *is_clustered_out)
{
	char name[MK_CLUSTER_NAME];
	int err;

	mk_cluster_name(MK_CLUSTER_HERE, name);
	*is_clustered_out = *name != '\0';
	if (!*is_clustered_out)
		return 0;
	err = mk_cluster_handle(i, COPY, VERSION, on_copy);
	if (err == 0)
		err = mk_cluster_handle(i, AGAIN, VERSION, on_again);
	if (err == 0)
		err = mk_cluster_handle(i, MERGE, VERSION, on_merge);
	return err < 0 ? err : mk_cluster_watch(i, on_change);
}
