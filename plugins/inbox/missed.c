/*
 * inbox/missed.c - carries out the retractions and changes of membership that this plugin has missed
 *
 * The core keeps them (meerkat/tombstone.h). Each is merged as a delta, at its place among the stored ones.
 * In jobs.
 */
#include "../lib/first-giver/first_giver.h"
#include "inbox.h"

#define EVERY_MS 2000

/* message may be NULL. */
static enum mk_store_status apply(struct mk_store *st, const struct mk_retraction *r, struct mk_str with,
	uint32_t flags, const struct mk_elem *message)
{
	struct mk_value delta[NEWS_COLUMNS] = { [NEWS_ID] = mk_int(r->uid), [NEWS_LAST] = mk_int(r->uid),
		[NEWS_FLAGS] = mk_int(flags | NEWS_IS_AGAIN), [NEWS_UNREAD] = mk_int(0) };
	const struct wish w = { .with = with, .read = -1, .muted = -1, .delta = delta };
	struct entry e;

	if (message != NULL)
		delta[NEWS_MESSAGE] = mk_text(mk_elem_write(mk_store_arena(st), message));
	return settle(st, r->owner, &w, &e, NULL, NULL);
}

enum mk_store_status missed_retraction(struct mk_store *st, const struct mk_retraction *r)
{
	struct mk_elem *message = mk_elem_copy(mk_store_arena(st), r->message);
	struct mk_elem *notice = mk_elem_child(message, "notice", MK_NS_ROOM_NOTICE);
	const char *peer = mk_str_eq(bare_attr(message, "from"), mk_jid_bare(r->owner)) &&
		mk_elem_attr(message, "to") != NULL ? "to" : "from";
	const struct mk_str full = mk_strz(mk_elem_attr(r->message, peer));
	const struct mk_str bare = bare_attr(r->message, peer);
	enum mk_store_status s;

	if (notice != NULL) {
		mk_elem_remove(message, notice);
		mk_elem_set_str(message, "to", mk_jid_bare(r->owner));
	}
	s = apply(st, r, bare, NEWS_IS_MODERATION, message);
	/* A conversation with an occupant of a room has the whole address. */
	return s <= MK_STORE_NOTFOUND && bare.n != full.n ? apply(st, r, full, NEWS_IS_MODERATION, message)
		: s;
}

static enum mk_store_status carry_out(struct mk_store *st, const struct mk_retraction *r)
{
	struct news news = { .account = r->owner };

	if (mk_retraction_target(r->message, NULL) != NULL)
		return missed_retraction(st, r);
	struct mk_inst *i = giver_at(r->domain, "inbox");

	if (i != NULL)
		read_membership(i, r->message, &news);
	return news_flags(&news) != 0
		? apply(st, r, bare_attr(r->message, "from"), news_flags(&news), NULL) : MK_STORE_OK;
}

enum mk_store_status missed_catch_up(struct mk_store *st)
{
	return mk_retractions_catch_up(st, MK_IN_INBOX, carry_out);
}

static void step(struct mk_inst *, struct mk_store *st)
{
	missed_catch_up(st);
	mk_copies_catch_up(st);
}

int missed_start(struct mk_inst *i) { return mk_every(i, EVERY_MS, step); }
