/*
 * route/former_members.c - see former_members.h
 */
#include "route/former_members.h"

#include <meerkat/copies.h>
#include <meerkat/region.h>
#include <meerkat/retention.h>
#include <meerkat/session.h>
#include <meerkat/table_home.h>
#include "session/erased.h"
#include "base/ban.h"

#define KEPT_MS     (90 * INT64_C(86400000))
#define EXPIRY_USEC (3600 * INT64_C(1000000))

enum { DOMAIN, ROOM, LEFT, ACCOUNT, COLUMNS };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[ROOM] = { "room", MK_TEXT, MK_COL_SORT },
	[LEFT] = { "id", MK_INT, MK_COL_SORT },                /* mk_uid of the departure */
	[ACCOUNT] = { "account", MK_TEXT, MK_COL_INDEX },
	{ NULL, 0, 0 }
};
const struct mk_table mk_former_members_table = { .size = sizeof(struct mk_table), .version = 1,
	.name = "former_member", .columns = columns, .user = "account", .needs = MK_NEEDS(0),
	.duplicates = MK_DUPLICATES_OVERWRITE, .traits = MK_HOME_ROOM,
	.addresses = MK_ADDRESSES({ "room", MK_ADDRESS_NONE, NULL }) };

void mk_copies_member_left(const struct mk_jid *room, const struct mk_jid *account)
{
	const struct mk_value row[COLUMNS] = { mk_text(mk_owner_domain(room)), mk_text(mk_jid_bare(room)),
		mk_int(mk_uid()), mk_text(mk_jid_bare(account)) };

	if (mk_jid_local(account).n != 0 && mk_domain_type(account) != NULL && !mk_region_is_remote(account))
		mk_append(NULL, NULL, &mk_former_members_table, row);
}

int mk_former_members_each(struct mk_store *st, const struct mk_jid *room, int64_t since,
	int (*fn)(struct mk_store *st, const struct mk_jid *account, const void *arg), const void *arg)
{
	const struct mk_table *t = &mk_former_members_table;
	const struct mk_value domain = mk_text(mk_owner_domain(room)), name = mk_text(mk_jid_bare(room));
	const struct mk_value after[] = { name, mk_int(since) }, before[] = { name, mk_int(INT64_MAX) };
	struct mk_cursor c = { .table = t, .partition = &domain, .after = after, .before = before };

	if (mk_append_wait(st, t, mk_append_mark(t)) != MK_STORE_OK)
		return -MK_EAGAIN;
	MK_EACH_ROW(row, st, &c) {
		struct mk_jid *account = NULL;
		int r = mk_jid_parse(mk_value_str(&row->v[ACCOUNT]), &account) < 0 ? 0 : fn(st, account, arg);

		mk_jid_unref(&account);
		if (r < 0)
			return r;
	}
	return mk_store_code(c.status);
}

void mk_former_members_expire(struct mk_store *st)
{
	static mk_usec last;
	struct mk_cursor all = { .table = &mk_former_members_table };

	if (last == 0)
		last = mk_now_usec();
	if (mk_now_usec() - last < EXPIRY_USEC)
		return;
	last = mk_now_usec();
	const int64_t oldest = mk_retention_uid(KEPT_MS);
	MK_EACH_ROW(row, st, &all)
		if (row->v[LEFT].as.i < oldest && mk_delete(st, all.table, row->v) > MK_STORE_NOTFOUND)
			return;
}
