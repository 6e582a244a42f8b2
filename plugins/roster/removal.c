/*
 * roster/removal.c - cancels the subscriptions of an account that is removed (XEP-0077 3.2) or erased
 *
 * Runs in the job that removes the account. Contacts are told by stanzas. A contact who blocks the account
 * would drop those and keep the subscription, which the next owner of the name would inherit. So the
 * roster of such a contact is changed directly. So are all rosters when the account's domain is removed, as
 * a disabled domain can't send, those of other disabled domains, and those of a host type whose plugin
 * presence is off.
 */
#include "roster.h"

#include <meerkat/map.h>
#include <meerkat/region.h>
#include <meerkat/removal.h>
#include <meerkat/svc/blocking.h>

#include "../lib/sessions/sessions.h"

struct removal {
	struct mk_store *st;
	const struct mk_jid *user;
	int err;                       /* the last failure                      */
};

struct provider { struct mk_inst *inst; const void *fns; };

static bool take_first(struct mk_inst *giver, const void *fns, void *arg)
{
	*(struct provider *)arg = (struct provider){ giver, fns };
	return false;
}

/* All NULL if the contact is on another server or in another region, or its host type lacks the service. */
static struct provider provider_for(const struct mk_jid *contact, const char *service)
{
	struct provider p = { 0 };

	if (mk_jid_local(contact).n != 0 && !mk_region_is_remote(contact))
		mk_service_each_stored(mk_jid_domain(contact), service, 1, take_first, &p);
	return p;
}

static int cancel(struct mk_roster_item *item, void *)
{
	const uint32_t ended = MK_ROSTER_TO | MK_ROSTER_FROM | MK_ROSTER_ASK | MK_ROSTER_PENDING |
		MK_ROSTER_APPROVED;

	if (!(item->flags & ended))
		return MK_ROSTER_KEEP;
	item->flags &= ~ended;
	item->request = MK_STR_NONE;
	return MK_ROSTER_WRITE;
}

int roster_cancel(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact)
{
	return roster_change_stored(i, st, user, contact, cancel, NULL);
}

static int cancel_if_blocked(const struct removal *r, const struct mk_jid *contact)
{
	const struct provider blocking = provider_for(contact, "blocking");
	const struct provider roster = provider_for(contact, "roster");
	const struct mk_blocking_svc *svc = blocking.fns;
	const bool is_served = mk_domain_type(contact) != NULL;

	/* The rosters of a domain that is being removed go with it. */
	if (!is_served && mk_str_eq(mk_jid_domain(contact), mk_jid_domain(r->user)))
		return 0;
	if (roster.inst == NULL || (is_served && mk_domain_type(r->user) != NULL &&
	    provider_for(contact, "presence").inst != NULL &&
	    (svc == NULL || svc->check(blocking.inst, r->st, contact, r->user, MK_BLOCKING_OTHER) == 1)))
		return 0;
	return roster_cancel(roster.inst, r->st, contact, r->user);
}

static void tell_contact(const struct mk_roster_item *item, void *arg)
{
	const bool watches = item->flags & (MK_ROSTER_TO | MK_ROSTER_ASK);
	const bool is_watched = item->flags & (MK_ROSTER_FROM | MK_ROSTER_PENDING);
	struct removal *r = arg;
	struct mk_jid *contact = NULL;
	int err;

	if ((!watches && !is_watched) || mk_jid_parsez(item->contact, &contact) < 0)
		return;
	if ((err = cancel_if_blocked(r, contact)) < 0)
		r->err = err;
	if (watches && mk_domain_type(r->user) != NULL)
		presence_send(r->user, "unsubscribe", contact);
	if (is_watched && mk_domain_type(r->user) != NULL)
		presence_send(r->user, "unsubscribed", contact);
	mk_jid_unref(&contact);
}

static int tell_contacts(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct removal r = { st, user, 0 };
	int err = roster_items(i, st, user, UINT32_MAX, tell_contact, &r);

	return err < 0 ? err : r.err;
}

/* ---- after this plugin was off, or a restore has undone the stanzas of other regions ------------- */

struct missed { struct mk_inst *inst; const struct mk_map *names; };

static int cancel_if_removed(void *missed, struct mk_store *st, const struct mk_row *row)
{
	const struct missed *m = missed;
	const struct mk_str domain = mk_value_str(&row->v[0]), local = mk_value_str(&row->v[1]),
		name = mk_value_str(&row->v[2]);
	struct mk_jid *user = NULL, *contact = NULL;
	int r = 0;

	if (mk_map_get(m->names, name) != NULL && mk_jid_make(local, domain, MK_STR_NONE, &user) == 0 &&
	    mk_jid_parse(name, &contact) == 0) {
		const char *type = mk_inst_type(m->inst);
		struct mk_inst *roster = mk_streq(mk_domain_type(user), type) ? m->inst
			: provider_for(user, "roster").inst;

		/* If the account's own instance was off, contacts of other host types were not told. */
		if (roster == m->inst || (roster != NULL && mk_streq(mk_domain_type(contact), type)))
			r = roster_cancel(roster, st, user, contact);
	}
	mk_jid_unref(&user);
	mk_jid_unref(&contact);
	return r < 0 ? r : 0;
}

static int on_removal(struct mk_inst *i, struct mk_store *st, const struct mk_removal *r)
{
	/* No index leads to the rosters that name an account. */
	if (r->reason == MK_REMOVAL_SEARCH)
		return mk_removal_each_row(st, &roster_table, cancel_if_removed,
			&(struct missed){ i, r->names });
	/* `storage erase` also takes an address whose domain is gone. */
	if (r->is_own || (r->reason == MK_REMOVAL_DATA && mk_domain_type(r->user) == NULL))
		return tell_contacts(i, st, r->user);
	return 0;
}

int roster_removal_start(struct mk_inst *i)
{
	static const struct mk_removal_handler removal = { .size = sizeof removal,
		.reasons = MK_REMOVAL_ACCOUNT | MK_REMOVAL_DATA | MK_REMOVAL_SEARCH, .erase = on_removal };

	return mk_removal_handle(i, &removal);
}
