/*
 * muc/owner_workarounds.c - how configuring a room differs for some apps, and for MongooseIM's clients
 *
 * owner.c has the rule. workarounds.c describes each difference.
 */
#include "requests.h"

#include <strings.h>

/* Its resource begins with "movim", or with "Movim." after Bind 2. */
static bool is_movim(const struct mk_jid *client)
{
	const struct mk_str resource = mk_jid_resource(client), name = MK_STR("movim");

	return resource.n >= name.n && strncasecmp(resource.p, name.p, name.n) == 0;
}

struct config_limits limits_for(const struct room *r, const struct mk_jid *sender)
{
	struct config_limits l = muc_limits(r->inst);

	l.is_for_app = !mk_jid_eq(sender, r->jid);
	l.may_miss_checkbox = l.is_for_app && mk_workaround(r->inst, &wa_password_checkbox);
	l.keeps_private_archive = mk_workaround(r->inst, &wa_private_archive);
	return l;
}

/* Movim returns both lists, but only one address of each. */
bool find_cut_lists(const struct room *r, const struct mk_jid *sender, struct form_jids *admins,
	struct form_jids *owners)
{
	uint32_t admins_now = 0, owners_now = 0;

	if (!is_movim(sender) || !mk_workaround(r->inst, &wa_cut_lists) || !admins->is_given ||
		!owners->is_given || admins->n > 1 || owners->n > 1)
		return false;
	EACH_AFFIL(e, r) {
		admins_now += e->affil == AFFIL_ADMIN;
		owners_now += e->affil == AFFIL_OWNER;
	}
	admins->only_adds = admins->n == 1 && admins_now > 1;
	owners->only_adds = owners->n == 1 && owners_now > 1;
	return admins->only_adds || owners->only_adds;
}

void warn_of_cut_list(const struct room *r, const struct mk_jid *owner)
{
	const struct seat *seat = room_seat(r, owner);
	struct mk_stanza *s = seat != NULL ? mk_stanza_new(MK_MESSAGE, "groupchat", r->jid, NULL)
					   : mk_stanza_new(MK_MESSAGE, NULL, r->jid, owner);

	mk_elem_add_text(mk_stanza_root(s), "body", NULL,
		MK_STR("The settings are saved. Admins and owners whom the form left out keep their rank. "
		       "To demote one, change that person's affiliation."));
	if (seat == NULL) {
		mk_send(&s);
		return;
	}
	seat_send(seat, s);
	mk_stanza_unref(&s);
}

/* Dino asks for the features of a locked room when it enters, and again only after a notice. */
static bool tells_first_settings(const struct room *r, const struct config *c)
{
	int codes[4];

	config_changes(&r->conf, c, codes);
	return codes[0] != 0 && mk_workaround(r->inst, &wa_first_settings);
}

void adjust_news(const struct room *r, const struct config *c, struct news *n)
{
	if (r->is_locked && tells_first_settings(r, c))
		n->codes[0] = 104;
	if (!mk_workaround(r->inst, &wa_fewer_notices))
		return;
	/* MongooseIM tells only of 172 and 173, and sends no presence again. */
	n->codes[n->whois_changes && !r->is_locked] = 0;
	n->logging_changes = n->whois_changes = false;
}
