/*
 * muc/show.c - builds an occupant's presence, and keeps it while many want it
 */
#include "show.h"

#include <meerkat/sid.h>
#include <stdlib.h>

/* Whether by names the room, its service, or a domain of this server. */
static bool is_ours(const struct mk_jid *room, const char *by)
{
	struct mk_jid *j = NULL;
	bool yes;

	if (by == NULL || mk_jid_parsez(by, &j) < 0)
		return false;
	yes = mk_jid_bare_eq(j, room) ||
		(mk_jid_local(j).n == 0 &&
			(mk_str_eq(mk_jid_domain(j), mk_jid_domain(room)) || mk_domain_type(j) != NULL));
	mk_jid_unref(&j);
	return yes;
}

bool is_forged(const struct mk_jid *room, const struct mk_elem *e)
{
	const char *ns = mk_elem_xmlns(e);

	if (strncmp(ns, NS_MUC, sizeof NS_MUC - 1) == 0)
		return true;
	if (mk_streq(ns, NS_OCCUPANT) || mk_streq(ns, "urn:xmpp:hats:0"))
		return true;
	/* Who took back what another said, only the room can tell (XEP-0425 5); and only
	 * an archive has tombstones. */
	if (mk_streq(ns, NS_MODERATE) || mk_elem_is(e, "retracted", NS_RETRACT) ||
		(mk_elem_is(e, "retract", NS_RETRACT) && mk_elem_child(e, NULL, NS_MODERATE) != NULL))
		return true;
	if (mk_streq(ns, NS_MODERATE_0) ||
		(mk_streq(ns, NS_FASTEN) && mk_elem_child(e, NULL, NS_MODERATE_0) != NULL))
		return true;
	if (mk_elem_is(e, "stanza-id", NS_SID))
		return mk_stanza_id_is_local(e) || is_ours(room, mk_elem_attr(e, "by"));
	if (mk_elem_is(e, "delay", MK_NS_DELAY))
		return is_ours(room, mk_elem_attr(e, "from"));
	if (mk_elem_is(e, "x", "jabber:x:delay"))
		return is_ours(room, mk_elem_attr(e, "from"));
	return mk_elem_is(e, "addresses", NS_ADDRESS);
}

static int by_number(const void *a, const void *b)
{
	return *(const int *)a - *(const int *)b;
}

static int by_number_descending(const void *a, const void *b)
{
	return by_number(b, a);
}

void presence_add_codes(struct mk_elem *x, const int *a, const int *b, bool is_descending)
{
	int all[16];
	size_t n = 0;

	for (; *a != 0 && n < 8; a++)
		all[n++] = *a;
	for (; b != NULL && *b != 0 && n < 16; b++)
		all[n++] = *b;
	qsort(all, n, sizeof *all, is_descending ? by_number_descending : by_number);
	for (size_t k = 0; k < n; k++)
		if (k == 0 || all[k] != all[k - 1])
			mk_elem_setf(mk_elem_add(x, "status", NULL), "code", "%d", all[k]);
}

void presence_add_payload(struct mk_elem *root, struct mk_arena *a, const struct mk_jid *room,
	const struct mk_elem *from)
{
	for (const struct mk_elem *c = mk_elem_first(from); c != NULL; c = mk_elem_next(c))
		if (!is_forged(room, c))
			mk_elem_adopt(root, mk_elem_copy(a, c));
}

static void add_item(struct mk_elem *x, const struct shown *p, bool with_jid, bool with_actor)
{
	const struct why *w = p->why;
	struct mk_elem *item = mk_elem_add(x, "item", NULL), *actor;

	mk_elem_set(item, "affiliation", affil_name(p->occupant->affil));
	mk_elem_set(item, "role", role_name(p->role));
	if (with_jid)
		mk_elem_set(item, "jid", mk_jid_full(p->seat->jid));
	if (w == NULL)
		return;
	if (w->nick != NULL)
		mk_elem_set(item, "nick", w->nick);
	if (w->actor != NULL || (w->actor_jid != NULL && with_actor)) {
		actor = mk_elem_add(item, "actor", NULL);
		if (w->actor != NULL)
			mk_elem_set(actor, "nick", w->actor->nick);
		if (w->actor_jid != NULL && with_actor)
			mk_elem_setf(actor, "jid", "%.*s", (int)mk_jid_bare(w->actor_jid).n,
				mk_jid_bare(w->actor_jid).p);
	}
	if (w->reason != NULL)
		mk_elem_add_text(item, "reason", NULL, mk_strz(w->reason));
}

struct mk_stanza *presence_build(const struct room *r, const struct shown *p, bool with_jid)
{
	struct mk_jid *from = occupant_address(r, p->occupant);
	struct mk_stanza *s = mk_stanza_new(MK_PRESENCE, p->type, from, NULL);
	struct mk_elem *root = mk_stanza_root(s), *x, *kept;
	char id[33];

	mk_jid_unref(&from);
	if (p->id != NULL)
		mk_stanza_set_id(s, p->id);
	if (p->payload != NULL)
		presence_add_payload(root, mk_stanza_arena(s), r->jid, p->payload);
	else if (p->type == NULL && p->seat->presence != NULL &&
		mk_elem_read(mk_stanza_arena(s), mk_strz(p->seat->presence), &kept) == 0)
		for (struct mk_elem *c = mk_elem_first(kept), *next; c != NULL; c = next) {
			next = mk_elem_next(c);
			mk_elem_remove(kept, c);
			mk_elem_adopt(root, c);
		}
	else if (p->type != NULL && p->why != NULL && p->why->status != NULL)
		mk_elem_add_text(root, "status", NULL, mk_strz(p->why->status));
	x = mk_elem_add(root, "x", NS_MUC_USER);
	if (p->version != 0)
		mav_show(x, 0, p->version);
	else if (p->why != NULL && p->why->until != 0 && room_shows_versions(r))
		mav_show(x, p->why->since, p->why->until);
	add_item(x, p, with_jid, with_jid);
	if (p->why != NULL && p->why->destroy != NULL)
		mk_elem_adopt(x, mk_elem_copy(mk_stanza_arena(s), p->why->destroy));
	/* MongooseIM has the reason as the first code, and <x/> as the only child at a room's end. */
	presence_add_codes(x, p->codes, p->why != NULL ? p->why->codes : NULL,
		p->type != NULL && mk_workaround(r->inst, &wa_presence));
	if (p->why != NULL && p->why->destroy != NULL && mk_workaround(r->inst, &wa_presence))
		return s;
	occupant_id_text(r, p->occupant, id);
	mk_elem_set(mk_elem_add(root, "occupant-id", NS_OCCUPANT), "id", id);
	if (p->type == NULL)
		hats_show(r->hats, p->seat->jid, root);
	return s;
}

void shown_add_code(struct shown *p, int code)
{
	for (size_t k = 0; k + 1 < sizeof p->codes / sizeof *p->codes; k++)
		if (p->codes[k] == 0) {
			p->codes[k] = code;
			return;
		}
}

struct mk_stanza *presence_build_own(const struct room *r, struct shown p)
{
	shown_add_code(&p, 110);
	return presence_build(r, &p, room_shows_jids(r, p.occupant));
}

void presence_own(struct room *r, const struct seat *s, const struct entry *e)
{
	struct shown p = { .occupant = s->occupant,
		.seat = s,
		.role = s->occupant->role,
		.id = e->id,
		.version = e->tells_version ? r->affil_version : 0 };
	struct mk_stanza *st;

	/* MongooseIM shows a further client the nickname as it shows any occupant. */
	if (s->occupant->seats->next != NULL && mk_workaround(r->inst, &wa_presence)) {
		const struct seat *other = s->occupant->seats != s ? s->occupant->seats : s->next;

		st = presence_build(r,
			&(struct shown){ .occupant = s->occupant, .seat = other, .role = p.role },
			room_shows_jids(r, s->occupant));
		mk_send_to(st, s->jid);
		mk_stanza_unref(&st);
	}
	if (room_shows_jids_to_all(r))
		shown_add_code(&p, 100);
	if (r->is_known_archived)
		shown_add_code(&p, 170);
	if (e->is_new_room)
		shown_add_code(&p, 201);
	if (e->is_renamed)
		shown_add_code(&p, 210);
	st = presence_build_own(r, p);
	mk_send_to(st, s->jid);
	mk_stanza_unref(&st);
}

struct mk_stanza *presence_past(const struct mk_jid *address, bool is_own)
{
	static const int out[] = { 110, 333, 0 };
	struct mk_stanza *s = mk_stanza_new(MK_PRESENCE, "unavailable", address, NULL);
	struct mk_elem *x = mk_elem_add(mk_stanza_root(s), "x", NS_MUC_USER);
	struct mk_elem *item = mk_elem_add(x, "item", NULL);

	mk_elem_set(item, "affiliation", "none");
	mk_elem_set(item, "role", "none");
	if (is_own)
		presence_add_codes(x, out, NULL, false);
	return s;
}

/* ---- what is shown to many ----------------------------------------------------------- */

/* Who enters is shown everybody: that is built once for all who come while it is as it
 * is. It costs about 600 bytes each, so it goes when nobody has entered for a whole
 * cool_ms, and is not kept in rooms where few would see it twice. */
enum { COOL_MIN_MS = 2000, COOL_MAX_MS = 20 * 1000, COOL_MS_EACH = 50, MOST_SHOWN = 2000 };

/* The more occupants, the more it costs to build their presence again. */
static int64_t cool_ms(const struct room *r)
{
	int64_t ms = (int64_t)r->by_nick.count * COOL_MS_EACH;

	return ms < COOL_MIN_MS ? COOL_MIN_MS : ms < COOL_MAX_MS ? ms : COOL_MAX_MS;
}

static void cool(struct mk_inst *i, void *data)
{
	struct room *r = data;

	r->cooling = r->is_shown_used ? mk_timer_start(i, cool_ms(r), cool, r) : NULL;
	if (!r->is_shown_used)
		EACH_OCCUPANT(o, r, NULL)
			occupant_stale(o);
	r->is_shown_used = false;
}

struct mk_stanza *presence_shown(struct room *r, struct occupant *o, bool with_jid)
{
	struct shown p = { .occupant = o, .seat = o->seats, .role = o->role };
	struct mk_stanza *s;

	r->is_shown_used = true;
	if (o->shown != NULL && o->shown[with_jid] != NULL)
		return mk_stanza_ref(o->shown[with_jid]);
	s = presence_build(r, &p, with_jid);
	if (r->by_nick.count > MOST_SHOWN)
		return s;
	if (o->shown == NULL)
		o->shown = mk_alloc(2 * sizeof *o->shown);
	o->shown[with_jid] = mk_stanza_compact(s);
	mk_stanza_unref(&s);
	if (r->cooling == NULL)
		r->cooling = mk_timer_start(r->inst, cool_ms(r), cool, r);
	return mk_stanza_ref(o->shown[with_jid]);
}
