/*
 * meerkat/svc/roster-gained.h - "svc:roster-gained/1": hears of a user's new subscriptions
 *
 * Use it instead of watching for stanzas of type `subscribed`. Groups, invitations, gateways and commands
 * give a subscription without one.
 */
#ifndef MK_SVC_ROSTER_GAINED_H
#define MK_SVC_ROSTER_GAINED_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_roster_gained_svc {
	uint32_t size;
	/* At the home of user, whose entity is open: she gets the contact's presence from now on. The roster
	 * in memory may have the contact only afterwards, as for a function of mk_entity_post. */
	void (*gained)(struct mk_inst *i, const struct mk_jid *user, const struct mk_jid *contact);
};

MK_END_DECLS
#endif
