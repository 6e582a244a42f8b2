/*
 * muc/post.c - messages that another plugin posts to a room without entering it ("room-posts", svc/rooms.h)
 */
#include "requests.h"

#include <meerkat/svc/rooms.h>

/* An occupant must neither seem to be the author, nor be able to block posts by taking the nickname. */
static bool is_nick_free(const struct room *r, struct mk_str nick)
{
	return nick_is_ok(mk_inst_conf(r->inst), nick) && room_occupant(r, nick) == NULL &&
		room_nick_owner(r, nick, r->jid) == NULL;
}

enum mk_verdict post_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	const struct muc_conf *c = mk_inst_conf(i);
	const struct mk_elem *post = mk_iq_payload(q);
	struct occupant occupant = { .role = ROLE_PARTICIPANT, .affil = AFFIL_NONE };
	struct seat author = { .occupant = &occupant };
	struct mk_stanza *s;
	char id[33];

	if (!mk_jid_eq(mk_iq_from(q), mk_iq_to(q)))
		return MK_NEXT;
	if (r == NULL || !r->is_stored)
		return room_refuse_iq(q, MK_ERR_ITEM_NOT_FOUND, NULL);
	if ((c->max_message != 0 && mk_elem_text(post).n > (size_t)c->max_message) ||
	    mk_jid_with_resource(r->jid, mk_strz(mk_elem_attr(post, "nick")), &author.jid) < 0)
		return room_refuse_iq(q, MK_ERR_NOT_ACCEPTABLE, NULL);
	s = mk_room_post_message(post, is_nick_free(r, mk_jid_resource(author.jid)) ? author.jid : r->jid,
		NULL);
	occupant_id_make(r, mk_strz(mk_jid_full(author.jid)), id);
	mk_elem_set(mk_elem_add(mk_stanza_root(s), "occupant-id", NS_OCCUPANT), "id", id);
	message_add_id(s, r->jid);
	archive_tell(r);
	room_spoke(r);
	message_publish(r, &author, NULL, 0, s);
	mk_stanza_unref(&s);
	mk_jid_unref(&author.jid);
	mk_iq_result(q, NULL);
	return MK_DONE;
}

int posts_start(struct mk_inst *i)
{
	static const struct mk_room_posts_svc svc = { sizeof svc, store_has_room };

	return mk_service_offer(i, "room-posts", 1, &svc);
}
