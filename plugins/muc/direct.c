/*
 * muc/direct.c - tells a room of the direct invitations (XEP-0249) that name it
 *
 * They go from user to user, so this runs at the home of the inviter, or of the guest if the inviter is no
 * user of this server. The room gets its note before the guest gets the invitation, and invite.c decides.
 */
#include "requests.h"

static void tell_room(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	const struct mk_elem *x = mk_elem_child(mk_stanza_elem(ev->stanza), "x", "jabber:x:conference");
	const char *address = x != NULL ? mk_elem_attr(x, "jid") : NULL;
	struct mk_jid *room = NULL;

	if (address != NULL && mk_jid_parsez(address, &room) == 0 && mk_jid_local(room).n != 0 &&
		mk_jid_is_bare(room) && is_at_rooms(i, room)) {
		struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, room, room);
		struct mk_elem *note = mk_elem_add(mk_stanza_root(s), "direct", NS_OPERATOR);

		mk_elem_set(note, "by", mk_jid_full(ev->from));
		mk_elem_set_str(note, "guest", mk_jid_bare(ev->to));
		mk_stanza_keep(s);
		mk_send(&s);
	}
	mk_jid_unref(&room);
}

static enum mk_verdict on_sent(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (mk_stanza_type(ev->stanza) != MK_TYPE_GROUPCHAT)
		tell_room(i, ev);
	return MK_NEXT;
}

static enum mk_verdict on_received(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (mk_stanza_type(ev->stanza) != MK_TYPE_GROUPCHAT && ev->from != NULL &&
		mk_domain_type(ev->from) == NULL && !mk_ev_is_redelivery(ev))
		tell_room(i, ev);
	return MK_NEXT;
}

int direct_start(struct mk_inst *i)
{
	/* Both come after the guards, so a refused invitation admits nobody. */
	const int err = mk_on_stanza_in(i, MK_PRIO_LAST + 9, MK_M_MESSAGE, on_sent);

	return err < 0 ? err : mk_on_stanza_deliver(i, MK_PRIO_REWRITE - 25, MK_M_MESSAGE, on_received);
}
