/*
 * muc/notice.c - tells the accounts of a room's members what was said (svc/rooms.h, "room-notices")
 *
 * A notice is routed like any message, so the member's guards apply to it and it keeps its order with
 * the member's other stanzas. This plugin ends its chain at the member's home: no client gets it.
 *
 * All notices of one message are derived from one stanza, the record, which is addressed to the room and
 * names the author. The journal has the record as long as a plugin holds a notice. After a crash the
 * room gets the record back and sends the notices again. A temporary room is gone then, but its messages are
 * still in inboxes, so there each notice of a retraction is a record of its own. In a cluster, the other
 * nodes journal the notices of their accounts.
 */
#include "protocol.h"

#include <meerkat/copies.h>
#include <meerkat/svc/inbox.h>
#include <meerkat/svc/rooms.h>

struct sending {
	const struct room *room;
	const struct mk_ev_stanza *ev; /* or NULL                               */
	bool keeps_each;
	const struct mk_stanza *said;
	const struct mk_jid *author;
	uint32_t members;
	enum mk_room_audience audience;
	const struct mk_jid **absent;  /* their notices go last                 */
	uint32_t absent_n;
	struct mk_stanza *record, *notice[MK_ROOM_NOTICE_ABSENT + 1];  /* refs; made on first use */
};

static bool is_recipient(const struct room *r, const struct affil_entry *a)
{
	return a->affil >= AFFIL_MEMBER && mk_jid_local(a->jid).n != 0 &&
	       mk_streq(mk_domain_type(a->jid), mk_inst_type(r->inst));
}

static void count_members(struct sending *x)
{
	if (x->members == 0)
		EACH_AFFIL(a, x->room)
			x->members += is_recipient(x->room, a);
}

static bool ask(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_room_notices_svc *svc = fns;
	struct sending *x = arg;
	enum mk_room_audience audience;

	count_members(x);
	audience = svc->wants(giver, x->said, x->members);
	if (audience == MK_ROOM_ALL_MEMBERS || audience > x->audience)
		x->audience = audience;
	return x->audience != MK_ROOM_ALL_MEMBERS;
}

/* Without <notice/>. */
static struct mk_stanza *copy_to(const struct mk_stanza *said, const struct mk_jid *to, int64_t uid)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, "groupchat", mk_stanza_from(said), to);
	struct mk_elem *root = mk_stanza_root(s);

	mk_stanza_set_uid(s, uid);
	if (mk_stanza_id(said) != NULL)
		mk_stanza_set_id(s, mk_stanza_id(said));
	if (mk_stanza_lang(said) != NULL)
		mk_elem_set(root, "xml:lang", mk_stanza_lang(said));
	for (const struct mk_elem *c = mk_elem_first(mk_stanza_elem(said)); c != NULL; c = mk_elem_next(c))
		if (!mk_elem_is(c, NULL, MK_NS_ROOM_NOTICE))
			mk_elem_add_copy(root, c);
	return s;
}

static struct mk_stanza *notice_new(const struct sending *x, enum mk_room_notice role)
{
	struct mk_stanza *s = mk_stanza_derive(x->record);
	struct mk_elem *root = mk_stanza_root(s), *e;

	/* The author's address stays with an anonymous room. */
	mk_elem_remove(root, mk_elem_child(root, "notice", MK_NS_ROOM_NOTICE));
	e = mk_elem_add(root, "notice", MK_NS_ROOM_NOTICE);
	mk_elem_set_int(e, "role", role);
	mk_elem_set_int(e, "members", x->members);
	if (room_shows_jids_to_all(x->room))           /* for the member's block list */
		mk_elem_set_str(e, "from", mk_jid_bare(x->author));
	return s;
}

static void send_kept(const struct sending *x, const struct mk_stanza *notice, const struct mk_jid *to)
{
	struct mk_stanza *s = copy_to(notice, to, mk_stanza_uid(notice));

	mk_elem_add_copy(mk_stanza_root(s),
		mk_elem_child(mk_stanza_elem(notice), "notice", MK_NS_ROOM_NOTICE));
	mk_ev_keep(x->ev, s);
	mk_send(&s);
}

static bool is_retraction(const struct sending *x)
{
	return mk_retraction_target(mk_stanza_elem(x->said), NULL) != NULL;
}

static void send_one(struct sending *x, const struct affil_entry *a)
{
	enum mk_room_notice role = MK_ROOM_NOTICE_AUTHOR;

	if (!is_recipient(x->room, a))
		return;
	if (!mk_jid_bare_eq(a->jid, x->author))
		role = room_has_user(x->room, a->jid) ? MK_ROOM_NOTICE_PRESENT : MK_ROOM_NOTICE_ABSENT;
	if (role == MK_ROOM_NOTICE_AUTHOR ? x->audience != MK_ROOM_ALL_MEMBERS
	    : role == MK_ROOM_NOTICE_PRESENT && x->audience == MK_ROOM_ABSENT_MEMBERS)
		return;
	/* A retraction has to reach the copy that she got earlier. */
	if (role == MK_ROOM_NOTICE_ABSENT && !member_may_read(x->room, a) && !is_retraction(x))
		return;
	if (x->notice[role] == NULL)
		x->notice[role] = notice_new(x, role);
	if (x->keeps_each)
		send_kept(x, x->notice[role], a->jid);
	else if (role == MK_ROOM_NOTICE_ABSENT)
		x->absent[x->absent_n++] = a->jid;
	else
		mk_send_to(x->notice[role], a->jid);
}

static bool is_wanted(struct sending *x)
{
	mk_service_each(x->room->inst, x->room->domain, "room-notices", 1, ask, x);
	if (x->audience != MK_ROOM_ALL_MEMBERS && is_retraction(x) && mk_inbox_is_off(x->room->jid)) {
		x->audience = MK_ROOM_ALL_MEMBERS;
		count_members(x);
	}
	return x->audience != MK_ROOM_NOBODY && x->members != 0;
}

/* One notice after the other, so that a cluster sends each to a node once. */
static void send_all(struct sending *x)
{
	x->absent = mk_arena_alloc(mk_turn_arena(), x->members * sizeof *x->absent);
	EACH_AFFIL(a, x->room)
		send_one(x, a);
	for (uint32_t k = 0; k < x->absent_n; k++)
		mk_send_to(x->notice[MK_ROOM_NOTICE_ABSENT], x->absent[k]);
	for (size_t k = 0; k < sizeof x->notice / sizeof x->notice[0]; k++)
		if (x->notice[k] != NULL)
			mk_stanza_unref(&x->notice[k]);
}

void notices_send(const struct room *r, const struct mk_ev_stanza *ev, const struct mk_jid *author,
	const struct mk_stanza *said)
{
	struct sending x = { .room = r, .ev = ev, .said = said, .author = author };
	struct mk_elem *root;

	if (!is_wanted(&x))
		return;
	/* The archive's record is from the room to itself too, and the journal replays only one of the
	 * records that have the same addresses and uid. */
	x.record = copy_to(said, r->jid,
		mk_jid_is_bare(mk_stanza_from(said)) ? mk_uid() : mk_stanza_uid(said));
	root = mk_stanza_root(x.record);
	mk_elem_set_str(mk_elem_add(root, "notice", MK_NS_ROOM_NOTICE), "author", mk_jid_bare(author));
	/* Plugins that store something ask for all members. The others need no journal record. */
	x.keeps_each = x.audience == MK_ROOM_ALL_MEMBERS && !r->is_stored && is_retraction(&x);
	if (x.audience == MK_ROOM_ALL_MEMBERS && !x.keeps_each)
		mk_ev_keep(ev, x.record);
	send_all(&x);
	mk_stanza_unref(&x.record);
}

bool notices_recover(const struct room *r, const struct mk_ev_stanza *ev)
{
	struct sending x = { .room = r, .said = ev->stanza, .record = ev->stanza };
	const struct mk_elem *e;
	struct mk_jid *author;

	if (!mk_jid_bare_eq(ev->from, ev->to) ||
	    (e = mk_elem_child(mk_stanza_elem(ev->stanza), "notice", MK_NS_ROOM_NOTICE)) == NULL)
		return false;
	if (r == NULL || mk_elem_attr(e, "author") == NULL ||
	    mk_jid_parsez(mk_elem_attr(e, "author"), &author) < 0)
		return true;
	x.author = author;
	if (is_wanted(&x))
		send_all(&x);
	mk_jid_unref(&author);
	return true;
}

void notices_end(const struct room *r, const struct mk_jid *member)
{
	struct mk_inst *inbox;

	if (mk_service_get(r->inst, "inbox", 1, &inbox) != NULL || mk_inbox_is_off(r->jid))
		mk_copies_member_left(r->jid, member);
}

/* At the member's home, after the guards. MK_DONE runs the hook message_accepted. */
static enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	return mk_room_notice_of(ev) != MK_ROOM_NOTICE_NONE && mk_claim_is_of(i, ev->from)
		? MK_DONE : MK_NEXT;
}

int notices_start(struct mk_inst *i)
{
	return mk_on_stanza_deliver(i, MK_PRIO_REWRITE - 30, MK_M_MESSAGE, on_deliver);
}
