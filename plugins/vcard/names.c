/*
 * vcard/names.c - names that users can't change, and the copy of the name in PEP (XEP-0172)
 */
#include "vcard.h"

#include <meerkat/svc/pubsub.h>

#define NS_NICK "http://jabber.org/protocol/nick"

bool has_fixed_names(struct mk_inst *i)
{
	return !((const struct vcard_conf *)mk_inst_conf(i))->name_change;
}

/* The vCard is read back, because a directory may have overruled what was stored. */
int nickname_publish(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, bool only_corrects)
{
	struct mk_inst *giver;
	const struct mk_pubsub_svc *svc = mk_service_get(i, "pubsub", 1, &giver);
	struct mk_elem *vcard = mk_elem_new(mk_store_arena(st), "vCard", NS_VCARD);
	struct mk_elem *nick = mk_elem_new(mk_store_arena(st), "nick", NS_NICK);
	struct mk_pubsub_item last = { .size = sizeof last, .id = "current" };
	int r = svc != NULL ? store_get(i, st, user, &vcard) : 0;

	if (svc == NULL || (r < 0 && r != -MK_ENOENT))
		return r;
	const struct mk_str name = mk_elem_child_text(vcard, "FN", NS_VCARD);

	if (only_corrects) {
		if ((r = svc->get(giver, st, user, NS_NICK, NULL, &last)) < 0)
			return r == -MK_ENOENT ? 0 : r;
		const struct mk_str shown = last.payload != NULL ? mk_elem_text(last.payload) : MK_STR_NONE;

		if (shown.n == 0 || mk_str_eq(shown, name) ||
			mk_str_eq(shown, mk_elem_child_text(vcard, "NICKNAME", NS_VCARD)))
			return 0;
	}
	const struct mk_pubsub_item item = { .size = sizeof item, .id = last.id, .payload = nick };

	if (name.n != 0)
		mk_elem_text_add(nick, name);
	return svc->publish(giver, st, user, NS_NICK, &item, &(struct mk_pubsub_option){ "max_items", "1" },
		1, NULL);
}

void nickname_correct(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	if (has_fixed_names(i) && nickname_publish(i, st, user, true) < 0)
		mk_log(i, MK_WARN, "a nickname could not be corrected", "user=%s", mk_jid_full(user));
}

static bool wants(struct mk_inst *i, const struct mk_jid *service, const char *node)
{
	return mk_jid_local(service).n != 0 && mk_streq(node, NS_NICK) && has_fixed_names(i);
}

static void changed(struct mk_inst *i, struct mk_store *st, enum mk_pubsub_event,
	const struct mk_jid *service, const char *, const struct mk_pubsub_item *, const struct mk_jid *by)
{
	if (by != NULL && !mk_jid_is_bare(by))
		nickname_correct(i, st, service);
}

const struct mk_pubsub_watch_svc nickname_watch = { sizeof nickname_watch, wants, changed };
