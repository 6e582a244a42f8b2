/*
 * muc/affil_list.c - sends the affiliations to a client that asks for them as it enters (XEP-0463)
 */
#include "protocol.h"

struct mk_stanza *affils_message(const struct room *r, struct mk_elem **x_out)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, r->jid, NULL);
	char id[40];

	mk_token(id, sizeof id, 16);
	mk_stanza_set_id(s, id);
	*x_out = mk_elem_add(mk_stanza_root(s), "x", NS_MUC_USER);
	/* Apps would take a copy from the user's archive for the present state. */
	mk_elem_add(mk_stanza_root(s), "no-store", NS_HINTS);
	return s;
}

/* Items of one message. */
enum { MAV_ITEMS = 500 };

struct answering {
	struct room *room;
	const struct seat *to;
	struct mk_stanza *stanza;
	struct mk_elem *x;
	int64_t since; /* 0: all of them                        */
	bool may[AFFIL_OWNER + 1];
	uint32_t n, sent;
};

static void answer_begin(struct answering *w)
{
	const int64_t until = w->room->affil_version;

	w->stanza = affils_message(w->room, &w->x);
	/* A further message goes on from where the first one has led to. */
	mav_show(w->x, w->sent != 0 ? until : w->since, until);
	w->n = 0;
}

static void answer_end(struct answering *w)
{
	mk_send_to(w->stanza, w->to->jid);
	mk_stanza_unref(&w->stanza);
	w->sent++;
}

static void answer_item(void *arg, const struct mk_jid *jid, enum affil a)
{
	struct answering *w = arg;
	struct mk_elem *item;

	/* A difference must take a banned member off the list, also for those who don't see bans. */
	if (a == AFFIL_OUTCAST && !w->may[a] && w->since != 0)
		a = AFFIL_NONE;
	if (!w->may[a])
		return;
	if (w->stanza != NULL && w->n == MAV_ITEMS)
		answer_end(w);
	if (w->stanza == NULL)
		answer_begin(w);
	item = mk_elem_add(w->x, "item", NS_MUC_USER);
	mk_elem_set(item, "jid", mk_jid_full(jid));
	mk_elem_set(item, "affiliation", affil_name(a));
	w->n++;
}

bool affils_answer(struct room *r, const struct seat *s, const char *id, const struct mk_elem *x)
{
	const struct mk_elem *mav = x != NULL ? mk_elem_child(x, "mav", NS_MAV) : NULL;
	struct answering w = { .room = r, .to = s };
	struct standing by = { (enum affil)s->occupant->affil, (enum role)s->occupant->role };
	bool may_any = false;
	/* Dino and Movim ask at every join, and Movim takes any message with a version for the whole list.
	 * So a room that does not advertise versions sends that list in one message, or nothing. */
	bool is_advertised = room_shows_versions(r);

	if (mav == NULL || (!is_advertised && r->affils.count > MAV_ITEMS))
		return false;
	for (int a = AFFIL_OUTCAST; a <= AFFIL_OWNER; a++) {
		w.may[a] = a != AFFIL_NONE && may_list_affil(r, by, (enum affil)a) == 0;
		may_any |= w.may[a];
	}
	if (!may_any && !is_advertised)
		return false;
	if (!may_any) {
		struct mk_stanza *m = mk_stanza_new(MK_MESSAGE, "error", r->jid, s->jid);
		struct mk_elem *e = mk_elem_add(mk_stanza_root(m), "error", NULL);
		if (id != NULL)
			mk_stanza_set_id(m, id);
		mk_elem_set(e, "by", mk_jid_full(r->jid));
		mk_elem_set(e, "type", "auth");
		mk_elem_add(e, "forbidden", NS_STANZAS);
		mk_send(&m);
		return false;
	}
	w.since = mav_parse(mk_elem_attr(mav, "since"));
	if (w.since == r->affil_version)
		return true;
	/* Who left the members' list is none of it any more. */
	w.may[AFFIL_NONE] = w.may[AFFIL_MEMBER];
	if (!is_advertised || w.since == 0 || !mav_since(r->mav, w.since, answer_item, &w) ||
		w.sent + w.n == 0) {
		w.since = 0;
		if (w.stanza == NULL) /* even if it has no item (4.2.1) */
			answer_begin(&w);
		EACH_AFFIL(e, r)
			if (e->affil != AFFIL_NONE)
				answer_item(&w, e->jid, (enum affil)e->affil);
	}
	answer_end(&w);
	return true;
}
