/*
 * muc/removal.c - takes the affiliations and hats of a removed account or domain from all rooms
 */
#include "requests.h"
#include "tables.h"

#include <meerkat/cursor.h>
#include <meerkat/removal.h>
#include <meerkat/rights.h>
#include <meerkat/row_filter.h>
#include <meerkat/update.h>

#define REMOVED "removed"           /* message to the home of a stored room  */
#define AFFILIATIONS "affiliations" /* as a cache; its keys are bare JIDs    */

/* The next owner of the name is somebody else. r may be gone afterwards. */
static void forget_in(struct room *r, const struct mk_jid *user)
{
	uint32_t seats = r->seats_n;

	room_forget_account(r, user);
	if (r->seats_n != seats)
		room_check(r);
}

/* No row leads to a room that is not stored, so each worker looks through its own. */
static void forget_in_temporary_rooms(struct mk_inst *i, struct mk_str key)
{
	struct mk_jid *user = NULL;

	if (key.n == 0 || mk_jid_parse(key, &user) < 0)
		return;
	for (struct room *r = rooms_first(), *next; r != NULL; r = next) {
		next = r->next;
		if (r->inst == i && !r->is_stored)
			forget_in(r, user);
	}
	mk_jid_unref(&user);
}

static void affil_forget(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *)
{
	struct room *r = room_peek(e);
	struct mk_jid *user = NULL;

	if (r != NULL && mk_jid_parse(m->bytes, &user) == 0)
		forget_in(r, user);
	mk_jid_unref(&user);
}

static void tell_room(struct mk_inst *i, struct mk_str address, const struct mk_jid *user)
{
	struct mk_jid *room = NULL;

	if (mk_jid_parse(address, &room) == 0)
		mk_cluster_tell(i,
			&(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
				.version = 1,
				.name = REMOVED,
				.node = MK_CLUSTER_HOME,
				.about = room,
				.bytes = mk_jid_bare(user) });
	mk_jid_unref(&room);
}

static int tell_stored_rooms(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain)
{
	struct mk_value key = mk_text(domain);
	const struct mk_value equals[A_COLUMNS] = { [A_USER] = mk_text(mk_jid_bare(user)) };
	struct mk_cursor c = { .table = &affil_table,
		.partition = &key,
		.equals = equals,
		.must_finish = true };

	MK_EACH_ROW(row, st, &c) {
		tell_room(i, mk_value_str(&row->v[A_ROOM]), user);
		warn_if_last_owner(i, st, row->v);
	}
	return mk_store_code(c.status);
}

static int account_removed(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	mk_cluster_forget(i, AFFILIATIONS, mk_jid_bare(user));
	return mk_removal_each_domain_naming(i, st, &affil_table, A_USER, user, tell_stored_rooms, NULL);
}

/* `storage erase`. A ban is the room's decision, and stays. */
static int erase_affiliations(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_str domain)
{
	const struct mk_value key = mk_text(domain);
	const struct mk_value equals[A_COLUMNS] = { [A_USER] = mk_text(mk_jid_bare(user)) };
	struct mk_cursor c = { .table = &affil_table,
		.partition = &key,
		.equals = equals,
		.must_finish = true };

	MK_EACH_ROW(row, st, &c) {
		if (row->v[A_AFFILIATION].as.i == AFFIL_OUTCAST)
			continue;
		warn_if_last_owner(i, st, row->v);
		int r = mk_store_failure(mk_delete(st, &affil_table, row->v));
		tell_room(i, mk_value_str(&row->v[A_ROOM]), user);
		if (r < 0)
			return r;
	}
	return mk_store_code(c.status);
}

static int erase_in_all_domains(struct mk_inst *i, struct mk_store *st, const struct mk_jid *who)
{
	return mk_removal_each_domain_naming(i, st, &affil_table, A_USER, who, erase_affiliations,
		erase_affiliations);
}

static int account_erased(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	int err = mk_domain_type(user) == NULL ? erase_affiliations(i, st, user, mk_jid_domain(user)) : 0;

	return err < 0 ? err : erase_in_all_domains(i, st, user);
}

static void forget_hats(struct mk_inst *i, const struct mk_rights_change *c)
{
	for (struct room *r = c->reason == MK_CHANGE_REMOVED ? rooms_first() : NULL; r != NULL; r = r->next)
		if (r->inst == i && hats_take_all(r->hats, c->who))
			replica_head(r);
}

static void on_rights_changed(struct mk_inst *i, const struct mk_rights_change *c)
{
	forget_hats(i, c);
	/* A reload names nobody. */
	for (struct room *r = c->who == NULL ? rooms_first() : NULL, *next; r != NULL; r = next) {
		next = r->next;
		if (r->inst == i)
			room_renew_owners(r);
	}
}

static int erase_hats_of_room(struct mk_inst *, struct mk_store *st, const struct mk_rights_change *c,
	const struct mk_row *found)
{
	enum mk_store_status s = MK_STORE_CONFLICT;
	struct mk_value v[R_COLUMNS];
	struct mk_row row;

	MK_UPDATE(&room_table, mk_value_str(&found->v[1]), MK_STR_NONE, s == MK_STORE_CONFLICT) {
		struct hats *hats;

		if ((s = mk_get(st, &room_table, found->v, &row)) != MK_STORE_OK)
			break;
		hats = hats_read(value_text(&row.v[R_HATS]));
		if (hats_take_all(hats, c->who)) {
			memcpy(v, row.v, sizeof v);
			v[R_HATS] = mk_text(hats_write(mk_store_arena(st), hats));
			s = mk_put(st, &room_table, v, row.version);
		}
		hats_free(&hats);
	}
	return mk_store_failure(s);
}

static int erase_hats(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	/* hats_write puts each wearer into a <user/>. */
	static const struct mk_row_filter worn = { .column = R_HATS, .contains = "user" };

	return mk_rights_search_where(i, st, c, &room_table, &worn, erase_hats_of_room);
}

/* A whole domain can have an affiliation too, which the next owner of its name must not inherit. */
static int revoke_grants(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	int err = erase_hats(i, st, c);

	if (err < 0 || c->reason != MK_CHANGE_REMOVED || mk_jid_local(c->who).n != 0)
		return err;
	mk_cluster_forget(i, AFFILIATIONS, mk_jid_bare(c->who));
	return erase_in_all_domains(i, st, c->who);
}

static int on_removal(struct mk_inst *i, struct mk_store *st, const struct mk_removal *r)
{
	return r->reason == MK_REMOVAL_DATA ? account_erased(i, st, r->user)
					    : account_removed(i, st, r->user);
}

int removal_start(struct mk_inst *i)
{
	static const struct mk_rights_watcher watcher = { sizeof watcher, on_rights_changed, revoke_grants };
	static const struct mk_removal_handler removal = { .size = sizeof removal,
		.reasons = MK_REMOVAL_ACCOUNT | MK_REMOVAL_DATA,
		.erase = on_removal };
	int err = mk_cluster_handle(i, REMOVED, 1, affil_forget);

	if (err == 0)
		err = mk_rights_watch(i, &watcher);
	if (err == 0)
		err = mk_cluster_cache(i, AFFILIATIONS, forget_in_temporary_rooms);
	return err < 0 ? err : mk_removal_handle(i, &removal);
}
