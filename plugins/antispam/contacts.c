/*
 * antispam/contacts.c - releases the held stanzas of senders who have become contacts
 *
 * At the user's home, after each change of her roster. Initial presence catches up on changes that nobody
 * reported: a group gave the contact while she was offline, this plugin was off, or the server crashed.
 */
#include <meerkat/async.h>
#include <meerkat/map.h>
#include <meerkat/svc/roster.h>

#include "antispam.h"

/* A user has one job at a time, because a group can bring a thousand contacts at once. */
struct review { struct mk_map_item item; struct mk_jid *user; bool is_outdated; };
static _Thread_local struct mk_map reviews;

static void review_start(struct mk_inst *i, const struct mk_jid *user);

static bool review_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	return held_release_known(i, st, ((const struct review *)data)->user) == 0;
}

static void review_done(struct mk_inst *i, void *data)
{
	struct review *r = data;

	mk_map_remove(&reviews, &r->item.node);
	if (reviews.count == 0)
		mk_map_fini(&reviews);
	if (r->is_outdated)
		review_start(i, r->user);
	mk_jid_unref(&r->user);
	mk_free(r);
}

static void review_start(struct mk_inst *i, const struct mk_jid *user)
{
	struct review *r = MK_MAP_GET(&reviews, mk_jid_bare(user), struct review, item);

	if (r != NULL) {
		r->is_outdated = true;
		return;
	}
	r = mk_alloc(sizeof *r);
	r->user = mk_jid_to_bare(user);
	mk_map_add(&reviews, &r->item, mk_jid_bare(r->user));
	mk_job_retried(i, review_work, review_done, r);
}

static bool may_hold(struct mk_inst *i, const struct mk_jid *)
{
	const struct antispam_conf *c = mk_inst_conf(i);

	return c->messages == HOLD || c->messages == CHALLENGE ||
	       c->requests == HOLD || c->requests == CHALLENGE;
}

static void on_roster_changed(struct mk_inst *i, const struct mk_jid *user, const struct mk_elem *)
{
	review_start(i, user);
}

static enum mk_verdict on_presence(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (may_hold(i, ev->from) && ev->session != NULL && !mk_session_is_available(ev->session) &&
	    mk_stanza_to(ev->stanza) == NULL && mk_stanza_type(ev->stanza) == MK_TYPE_NONE)
		review_start(i, ev->from);
	return MK_NEXT;
}

int contacts_start(struct mk_inst *i)
{
	static const struct mk_roster_watch_svc watch = { sizeof watch, may_hold, on_roster_changed };
	int r = mk_service_offer(i, "roster-watch", 1, &watch);

	return r < 0 ? r : mk_on_stanza_in(i, MK_PRIO_COPY + 1, MK_M_PRESENCE, on_presence);
}
