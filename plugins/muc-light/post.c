/*
 * muc-light/post.c - messages that another plugin posts to a room ("room-posts", svc/rooms.h)
 */
#include "light.h"

#include <meerkat/svc/rooms.h>

enum mk_verdict room_post_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	struct mk_jid *from = NULL;
	struct mk_stanza *s;

	if (!mk_jid_eq(mk_iq_from(q), mk_iq_to(q)))
		return MK_NEXT;
	/* Clients expect the author's JID as the resource. */
	if (r == NULL || r->occupants.n == 0 ||
	    mk_jid_with_resource(r->jid, mk_jid_bare(r->jid), &from) < 0) {
		mk_iq_error(q, MK_ERR_ITEM_NOT_FOUND, NULL);
		return MK_DONE;
	}
	s = mk_room_post_message(mk_iq_payload(q), from, r->occupants.v[0].jid);
	mk_jid_unref(&from);
	mk_stanza_id_add(mk_stanza_root(s), r->jid, mk_stanza_uid(s));
	mk_metric_add(i, MESSAGES, 1);
	archive_said(i, NULL, r->jid, s, r->jid);
	send_to_all(i, NULL, &s, &r->occupants);
	mk_iq_result(q, NULL);
	return MK_DONE;
}

static int is_stored(struct mk_inst *, struct mk_store *st, const struct mk_jid *room)
{
	struct room *r = NULL;
	int err = room_read(st, room, &r, NULL);

	if (r == NULL)
		return err;
	room_unref(&r);
	return 1;
}

int posts_start(struct mk_inst *i)
{
	static const struct mk_room_posts_svc svc = { sizeof svc, is_stored };

	return mk_service_offer(i, "room-posts", 1, &svc);
}
