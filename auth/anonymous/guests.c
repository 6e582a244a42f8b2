/*
 * anonymous/guests.c - see guests.h
 *
 * A row says that a name was given out for one session. Nobody can log in with it again, so once its home
 * node has no such session, the data may go. An erasure leaves records that protect a name's next owner. A
 * guest's name has none, so those go too, when no node can replay its messages any more.
 */
#include "guests.h"

#include <meerkat/address_state.h>
#include <meerkat/async.h>
#include <meerkat/auth.h>
#include <meerkat/cursor.h>
#include <meerkat/map.h>
#include <meerkat/removal.h>
#include <meerkat/retention.h>
#include <meerkat/table_home.h>

#define HOUR_MS    INT64_C(3600000)
#define ERASE_MS   (24 * HOUR_MS)      /* after the login, at the earliest      */
#define FORGET_MS  (30 * ERASE_MS)     /* after the erasure                     */

enum { DOMAIN, USER, SINCE, IS_ERASED, COLUMNS };
static const struct mk_column columns[] = {
	[DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[USER] = { "name", MK_TEXT, MK_COL_PARTITION },
	[SINCE] = { "since", MK_INT, 0 },      /* mk_uid of the login, or of the erasure */
	[IS_ERASED] = { "is_erased", MK_INT, 0 },
	{ 0 }
};
const struct mk_table guests = { .size = sizeof guests, .version = 1, .name = "anonymous_guest",
	.columns = columns, .needs = MK_NEEDS(0), .duplicates = MK_DUPLICATES_OVERWRITE,
	.traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "name", MK_ADDRESS_KEPT, "a guest's random name, for 30 days" }) };

static void note(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, bool is_erased)
{
	const struct mk_value row[COLUMNS] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_int(mk_uid()), mk_int(is_erased) };

	if (mk_put(st, &guests, row, MK_ANY) != MK_STORE_OK)
		mk_append(i, NULL, &guests, row);
}

void guest_arrived(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	note(i, st, user, false);
}

void guest_left(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	int r = mk_account_remove(st, user);

	if (r < 0 && r != -MK_ENOENT)
		mk_log(i, MK_WARN, "the data of an anonymous user could not be removed; that is repeated",
			"user=%s error=%s", mk_jid_full(user), mk_strerror(-r));
	note(i, st, user, r >= 0 || r == -MK_ENOENT);
}

/* ---- each hour, on each node ----------------------------------------------------------------- */

struct overdue { struct mk_map_item item; struct mk_jid *user; bool is_online; };

static void mark_online(struct mk_inst *, struct mk_session *s, void *by_address)
{
	struct overdue *o = MK_MAP_GET(by_address, mk_jid_bare(mk_session_jid(s)), struct overdue, item);

	if (o != NULL)
		o->is_online = true;
}

/* A reference to the row's guest if it is due, and this node is its home; otherwise NULL. */
static struct mk_jid *due_here(struct mk_inst *i, const struct mk_value *row)
{
	struct mk_jid *user = NULL;

	if (row[SINCE].as.i < mk_retention_uid(row[IS_ERASED].as.i ? FORGET_MS : ERASE_MS) &&
	    mk_jid_make(mk_value_str(&row[USER]), mk_value_str(&row[DOMAIN]), MK_STR_NONE, &user) == 0 &&
	    (!mk_streq(mk_domain_type(user), mk_inst_type(i)) || mk_cluster_home(user) != MK_CLUSTER_HERE))
		mk_jid_unref(&user);
	return user;
}

static void clean_one(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_value *row)
{
	MK_SCRATCH(st);
	const int has_owner = mk_address_has_owner(st, user);

	/* Somebody may have registered the name. */
	if (has_owner == 0 && !row[IS_ERASED].as.i)
		guest_left(i, st, user);
	else if (has_owner > 0 || (has_owner == 0 && mk_removal_forget(st, user) == 0))
		mk_delete(st, &guests, row);
}

static void clean_page(struct mk_inst *i, struct mk_store *st, const struct mk_rows *page)
{
	struct overdue *v = mk_arena_alloc(mk_store_arena(st), page->n * sizeof *v);
	struct mk_map by_address = { 0 };

	for (uint32_t k = 0; k < page->n; k++)
		if ((v[k].user = due_here(i, page->row[k].v)) != NULL && !page->row[k].v[IS_ERASED].as.i)
			mk_map_add(&by_address, &v[k].item, mk_jid_bare(v[k].user));
	if (by_address.count != 0)
		mk_sessions_visit(i, mark_online, &by_address, NULL);
	mk_map_fini(&by_address);
	for (uint32_t k = 0; k < page->n; k++) {
		/* Its session may just have moved to another node, or to the next process. */
		if (v[k].user != NULL && !v[k].is_online && mk_cluster_home(v[k].user) == MK_CLUSTER_HERE &&
		    mk_inst_deadline(i) == 0)
			clean_one(i, st, v[k].user, page->row[k].v);
		mk_jid_unref(&v[k].user);
	}
}

static void clean(struct mk_inst *i, struct mk_store *st)
{
	struct mk_cursor all = { .table = &guests };

	MK_EACH_PAGE(page, st, &all)
		clean_page(i, st, page);
}

static int is_guest(struct mk_inst *, struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_value key[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_row row;
	const enum mk_store_status s = mk_get(st, &guests, key, &row);

	return s == MK_STORE_OK ? 1 : mk_store_failure(s);
}

int guests_start(struct mk_inst *i)
{
	static const struct mk_guests_svc svc = { .size = sizeof svc, .is_guest = is_guest };
	const int r = mk_service_offer(i, MK_GUESTS, 1, &svc);

	return r < 0 ? r : mk_every(i, HOUR_MS, clean);
}
