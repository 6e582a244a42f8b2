/*
 * blocking/removal.c - rules that allow a removed account something don't apply to the name's next owner
 *
 * Rules that deny stay: whoever was blocked could otherwise remove the account and register it again. Runs
 * in the job that removes the account or its domain.
 */
#include <meerkat/rights.h>

#include "blocking.h"

#define LISTS 2                        /* the column of blocking_table          */
#define TRIES 8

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

static int on_row(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c,
	const struct mk_row *row)
{
	enum mk_store_status s = MK_STORE_CONFLICT;
	struct mk_jid *account = NULL;

	if (mk_jid_make(mk_value_str(&row->v[1]), mk_value_str(&row->v[0]), MK_STR_NONE, &account) < 0)
		return 0;
	for (int k = 0; k < TRIES && s == MK_STORE_CONFLICT; k++)
		s = rewrite(st, account, c);
	memory_forget(i, account);
	mk_jid_unref(&account);
	return s == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

static int on_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	return mk_rights_search(i, st, c, &blocking_table, LISTS, on_row);
}

int removal_start(struct mk_inst *i)
{
	static const struct mk_rights_watcher watcher = { sizeof watcher, NULL, on_revoke };

	return mk_rights_watch(i, &watcher);
}
