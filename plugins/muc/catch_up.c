/*
 * muc/catch_up.c - sends a client what it has missed, from the log of recent.c
 */
#include "cluster.h"

#define GAP_TEXT                                                                                 \
	"The connection between this room and you was interrupted, and some messages could not " \
	"be delivered."

void recent_send_nick(struct room *r, struct seat *to, struct mk_str nick)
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
		s = presence_past(address, false);
	else
		return;
	seat_send(to, s);
	mk_stanza_unref(&s);
	mk_jid_unref(&address);
}

void recent_send_presence(struct room *r, struct seat *s)
{
	struct recent_log *log = &r->cluster->recent;

	if (s->since < log->dropped_nick_id)
		EACH_OCCUPANT(o, r, NULL)
			if (presence_is_visible(r, o->role) &&
				MK_MAP_GET(&log->by_nick, occupant_nick(o), struct recent_entry, item) ==
					NULL)
				recent_send_nick(r, s, occupant_nick(o));
	MK_LIST_EACH(n, &log->entries) {
		const struct recent_entry *e = MK_CONTAINER(n, struct recent_entry, node);

		if (e->message.stanza == NULL && e->id > s->since)
			recent_send_nick(r, s, e->item.key);
	}
}

static void send_gap(struct room *r, struct seat *s)
{
	struct mk_stanza *notice = mk_stanza_new(MK_MESSAGE, "groupchat", r->jid, NULL);

	mk_elem_add_text(mk_stanza_root(notice), "body", NULL,
		mk_strz(room_is_archived(r) ? GAP_TEXT " They are in the room's archive." : GAP_TEXT));
	seat_send(s, notice);
	mk_stanza_unref(&notice);
	mk_metric_add(r->inst, GAPS, 1);
}

void recent_send_messages(struct room *r, struct seat *s)
{
	struct recent_log *log = &r->cluster->recent;
	bool is_paced = arrival_catch_up(r, s);

	if (s->has_gap || s->since < log->dropped_id)
		send_gap(r, s);
	s->has_gap = false;
	MK_LIST_EACH(n, &log->entries) {
		struct recent_entry *e = MK_CONTAINER(n, struct recent_entry, node);

		if (e->message.stanza != NULL && e->id > s->since)
			seat_send(s, history_late(r, &e->message));
	}
	if (is_paced)
		arrival_go(s);
}
