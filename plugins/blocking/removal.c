/*
 * blocking/removal.c - rules that allow a removed account something don't apply to the name's next owner
 *
 * Rules that deny stay: whoever was blocked could otherwise remove the account and register it again. Runs
 * in the job that removes the account or its domain.
 */
#include <meerkat/region.h>
#include <meerkat/removal.h>
#include <meerkat/rights.h>
#include <meerkat/row_filter.h>
#include <meerkat/update.h>
#include <meerkat/svc/roster.h>

#include "blocking.h"

#define LISTS 2                        /* the column of blocking_table          */

static bool allows_removed(const struct mk_elem *item, const struct mk_rights_change *c)
{
	struct mk_jid *j = NULL;
	bool does = mk_streq(mk_elem_attr(item, "action"), "allow") &&
		mk_streq(mk_elem_attr(item, "type"), "jid") &&
		mk_jid_parse(mk_strz(mk_elem_attr(item, "value")), &j) == 0 && mk_rights_affects(c, j);

	mk_jid_unref(&j);
	return does;
}

/* Whether the list has changed. */
static bool remove_rules(struct mk_elem *list, const struct mk_rights_change *c)
{
	bool has_changed = false;

	for (struct mk_elem *item = mk_elem_first(list), *next; item != NULL; item = next) {
		next = mk_elem_next(item);
		if (!allows_removed(item, c))
			continue;
		has_changed = true;
		if (item != mk_elem_first(list) || next != NULL) {
			mk_elem_remove(list, item);
			continue;
		}
		/* A list needs an item. Without a rule that denies, it has allowed everybody already. */
		mk_elem_set(item, "type", NULL);
		mk_elem_set(item, "value", NULL);
	}
	return has_changed;
}

static enum mk_store_status rewrite(struct mk_store *st, const struct mk_jid *account,
	const struct mk_rights_change *c)
{
	struct mk_elem *d = NULL;
	uint64_t version = 0;
	bool has_changed = false;
	enum mk_store_status s = document_read(st, account, &d, &version);

	if (s != MK_STORE_OK)
		return s;
	for (struct mk_elem *list = mk_elem_first(d); list != NULL; list = mk_elem_next(list))
		has_changed |= remove_rules(list, c);
	return has_changed ? document_write(st, account, mk_elem_write(mk_store_arena(st), d), version) : s;
}

static int on_row(struct mk_inst *, struct mk_store *st, const struct mk_rights_change *c,
	const struct mk_row *row)
{
	enum mk_store_status s = MK_STORE_CONFLICT;
	struct mk_jid *account = NULL;

	if (mk_jid_make(mk_value_str(&row->v[1]), mk_value_str(&row->v[0]), MK_STR_NONE, &account) < 0)
		return 0;
	MK_UPDATE(&blocking_table, mk_jid_domain(account), mk_jid_local(account), s == MK_STORE_CONFLICT)
		s = rewrite(st, account, c);
	mk_jid_unref(&account);
	return s == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

static int on_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	static const struct mk_row_filter allowing = { .column = LISTS, .contains = "allow" };

	return mk_rights_search_where(i, st, c, &blocking_table, &allowing, on_row);
}

/* ---- rules that allow a roster group --------------------------------------------------------- */

struct leaving {
	struct mk_inst *inst, *roster_inst;
	const struct mk_roster_svc *roster;
	struct mk_store *st;
	const struct mk_jid *user;     /* who is removed                        */
	struct mk_elem *document;      /* of the contact that is at work        */
	int err;
};

static bool is_allowed_group(const struct mk_elem *d, const char *group)
{
	for (const struct mk_elem *list = mk_elem_first(d); list != NULL; list = mk_elem_next(list))
		for (const struct mk_elem *e = mk_elem_first(list); e != NULL; e = mk_elem_next(e))
			if (mk_streq(mk_elem_attr(e, "type"), "group") &&
			    mk_streq(mk_elem_attr(e, "action"), "allow") &&
			    mk_streq(mk_elem_attr(e, "value"), group))
				return true;
	return false;
}

static int leave_groups(struct mk_roster_item *item, void *arg)
{
	const struct leaving *l = arg;
	const char **kept = mk_arena_alloc(mk_store_arena(l->st), (item->groups_n + 1) * sizeof *kept);
	uint32_t n = 0;

	for (uint32_t k = 0; k < item->groups_n; k++)
		if (!is_allowed_group(l->document, item->groups[k]))
			kept[n++] = item->groups[k];
	if (n == item->groups_n)
		return MK_ROSTER_KEEP;
	item->groups = kept;
	item->groups_n = n;
	return MK_ROSTER_WRITE;
}

static void visit_contact(const struct mk_roster_item *item, void *arg)
{
	struct leaving *l = arg;
	struct mk_jid *contact = NULL;
	uint64_t version = 0;
	int r = 0;

	if (mk_jid_parsez(item->contact, &contact) == 0 && mk_jid_local(contact).n != 0 &&
	    mk_streq(mk_domain_type(contact), mk_inst_type(l->inst))) {
		if (document_read(l->st, contact, &l->document, &version) != MK_STORE_OK)
			r = -MK_EAGAIN;
		else if (version != MK_NEW)
			r = l->roster->change(l->roster_inst, l->st, contact, l->user, leave_groups, l, NULL);
	}
	if (r < 0 && r != -MK_EPERM)   /* another plugin gives this contact     */
		l->err = r;
	mk_jid_unref(&contact);
}

/* ---- an account of another region ------------------------------------------------------------ */

/* The stanzas that cancel its subscriptions may be blocked, so that is done here, too. */
static int leave_and_cancel(struct mk_roster_item *item, void *arg)
{
	bool has_subscription = item->flags & ~(uint32_t)MK_ROSTER_LISTED;
	int r = leave_groups(item, arg);

	item->flags &= MK_ROSTER_LISTED;
	item->request = MK_STR_NONE;
	return has_subscription ? MK_ROSTER_WRITE : r;
}

/* Its roster is not here, so everybody who has privacy lists may be a contact. */
static int visit_lists(void *arg, struct mk_store *st, const struct mk_row *row)
{
	struct leaving *l = arg;
	struct mk_jid *contact = NULL;
	uint64_t version = 0;
	int r = 0;

	if (mk_jid_make(mk_value_str(&row->v[1]), mk_value_str(&row->v[0]), MK_STR_NONE, &contact) == 0 &&
	    mk_streq(mk_domain_type(contact), mk_inst_type(l->inst)) && !mk_jid_eq(contact, l->user))
		r = document_read(st, contact, &l->document, &version) != MK_STORE_OK ? -MK_EAGAIN
			: l->roster->change(l->roster_inst, st, contact, l->user, leave_and_cancel, l, NULL);
	mk_jid_unref(&contact);
	return r < 0 && r != -MK_EPERM ? r : 0;
}

/* No index leads to the rosters that name the account, so this finds only its own contacts. */
static int on_removed(struct mk_inst *i, struct mk_store *st, const struct mk_removal *removal)
{
	const struct mk_jid *user = removal->user;
	struct leaving l = { .inst = i, .st = st, .user = user };
	int r;

	l.roster = mk_service_get(i, "roster", 1, &l.roster_inst);
	if (l.roster != NULL && mk_region_is_remote(user))
		return mk_removal_each_row(st, &blocking_table, visit_lists, &l);
	r = l.roster != NULL ? l.roster->items(l.roster_inst, st, user, UINT32_MAX, visit_contact, &l) : 0;
	return r < 0 ? r : l.err;
}

int removal_start(struct mk_inst *i)
{
	static const struct mk_rights_watcher watcher = { sizeof watcher, NULL, on_revoke };
	static const struct mk_removal_handler removal = { .size = sizeof removal,
		.reasons = MK_REMOVAL_ACCOUNT, .erase = on_removed };
	int r = mk_rights_watch(i, &watcher);

	return r < 0 ? r : mk_removal_handle(i, &removal);
}
