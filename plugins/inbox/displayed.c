/*
 * inbox/displayed.c - a conversation that was displayed on one device is read (XEP-0490)
 *
 * Clients publish their position to a node of the account, directly or through the plugin mds. Both
 * arrive here, in the job that has stored the item, so a later query sees the result.
 */
#include <meerkat/svc/pubsub.h>

#include "inbox.h"

#define NS_MDS "urn:xmpp:mds:displayed:0"

static bool wants(struct mk_inst *, const struct mk_jid *service, const char *node)
{
	return mk_jid_local(service).n != 0 && strcmp(node, NS_MDS) == 0;
}

static void changed(struct mk_inst *i, struct mk_store *st, enum mk_pubsub_event what,
	const struct mk_jid *account, const char *, const struct mk_pubsub_item *item,
	const struct mk_jid *)
{
	const struct mk_elem *id = what == MK_PUBSUB_PUBLISHED && item->payload != NULL
		? mk_elem_child(item->payload, "stanza-id", NS_SID) : NULL;
	struct wish w = { .read = -1, .muted = -1, .displayed = id != NULL ? mk_elem_attr(id, "id") : NULL };
	enum mk_store_status s;
	struct mk_jid *with;
	struct entry e;

	if (w.displayed == NULL || mk_jid_parsez(item->id, &with) < 0)
		return;
	w.with = conversation_of(i, account, with, false);
	s = settle(st, account, &w, &e, NULL, NULL);
	/* A private chat in a remote room is listed under the occupant's address. */
	if (s == MK_STORE_NOTFOUND && !mk_str_eqz(w.with, mk_jid_full(with))) {
		w.with = mk_strz(mk_jid_full(with));
		s = settle(st, account, &w, &e, NULL, NULL);
	}
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		mk_log(i, MK_WARN, "a displayed conversation could not be marked as read",
			"user=%s status=%d", mk_jid_full(account), (int)s);
	mk_jid_unref(&with);
}

int displayed_start(struct mk_inst *i)
{
	static const struct mk_pubsub_watch_svc watch = { sizeof watch, wants, changed };

	return mk_service_offer(i, "pubsub-watch", 1, &watch);
}
