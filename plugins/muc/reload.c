/*
 * muc/reload.c - brings an open room up to date with storage
 *
 * Another node may have changed the rows: the room's previous home. The room is not held while they are read,
 * so that it keeps working when the database is down. If the room changes meanwhile, the result is discarded
 * and the rows are read again.
 *
 * A temporary room has no rows. It asks storage which of its affiliated accounts were removed meanwhile.
 */
#include "cluster.h"

#include <meerkat/backoff.h>
#include <meerkat/rights.h>

enum { RETRY_MS = 500, MAX_RETRY_MS = 8000 };

struct account { struct mk_jid *jid; bool is_removed; };

struct reload {
	struct room *room;             /* NULL: the result is not needed any more */
	struct mk_jid *jid;
	uint32_t changes;              /* room_cluster.changes at the start     */
	void *state;
	int err;
	int64_t removals_since;
	struct account *accounts;
	uint32_t accounts_n;
};

/* ---- removed accounts ---------------------------------------------------------------- */

/* Job. */
static int find_removed(struct reload *l, struct mk_store *st)
{
	for (uint32_t k = 0; k < l->accounts_n; k++) {
		int found = mk_account_removed_since(st, l->accounts[k].jid, l->removals_since);

		if (found < 0)
			return found;
		l->accounts[k].is_removed = found != 0;
	}
	return 0;
}

static void forget_removed(struct room *r, const struct reload *l)
{
	r->cluster->removals_since = 0;
	for (uint32_t k = 0; k < l->accounts_n; k++) {
		if (!l->accounts[k].is_removed)
			continue;
		hats_take_all(r->hats, l->accounts[k].jid);
		room_forget_account(r, l->accounts[k].jid);
	}
}

/* ---- telling the occupants ----------------------------------------------------------- */

/* r takes over what room_load has read. Takes l. False if that is NULL. Nobody is told. */
static bool room_refresh(struct room *r, struct loaded *l)
{
	if (l == NULL)
		return false;
	room_affils_clear(r);
	loaded_apply(r, l);
	if (l->is_found && r->activity.hour == 0)
		r->activity = l->activity;
	undecided_open(r);
	listing_update(r);
	room_unload(l);
	return true;
}

static void tell_changes(struct room *r, const struct config *before, int64_t subject_ms)
{
	int codes[4] = { 0 };

	archive_tell(r);
	config_changes(before, &r->conf, codes);
	if (codes[0] != 0)
		room_tell_codes(r, codes);
	room_show_anew(r, before->broadcast, before->whois != r->conf.whois);
	room_occupants_each(r, occupant_review, NULL);
	for (uint32_t k = 0; r->subject_ms != subject_ms && k < r->seats_n; k++)
		subject_send(r, r->seats[k]);
}

/* Takes state. False if the room was destroyed on another node: r is gone then. */
static bool apply(struct room *r, void *state)
{
	int64_t subject_ms = r->subject_ms, affil_version = r->affil_version;
	struct config before = { 0 };

	config_copy(&before, &r->conf);
	if (room_refresh(r, state)) {
		if (r->affil_version != affil_version)
			mav_free(&r->mav);
		tell_changes(r, &before, subject_ms);
		r->cluster->changes++;
		r->cluster->needs_head = true;
		mk_replica_changed(r->cluster->replica);
	} else if (r->is_stored) {
		config_clear(&before);
		room_destroy(r, NULL, NULL, NULL);
		return false;
	}
	config_clear(&before);
	return true;
}

/* ---- reading ------------------------------------------------------------------------- */

static void retry(struct mk_inst *, void *data)
{
	struct room *r = data;

	r->cluster->reload_timer = NULL;
	reload_start(r);
}

static void read_rows(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct reload *l = data;

	l->err = room_load(i, st, l->jid, NULL, &l->state);
	if (l->err == 0)
		l->err = find_removed(l, st);
}

static void rows_read(struct mk_inst *i, void *data)
{
	struct reload *l = data;
	struct room *r = l->room;
	struct room_cluster *c = r != NULL ? r->cluster : NULL;

	if (c != NULL)
		c->reload = NULL;
	if (c != NULL && l->err == 0 && c->changes == l->changes && r->changing == 0) {
		c->reload_delay_ms = 0;
		forget_removed(r, l);
		if (apply(r, l->state))
			room_check(r);
	} else {
		room_unload(l->state);
		if (c != NULL) {
			c->reload_delay_ms = mk_backoff_next(RETRY_MS, MAX_RETRY_MS, c->reload_delay_ms);
			c->reload_timer = mk_timer_start(i, mk_jitter(c->reload_delay_ms), retry, r);
		}
	}
	for (uint32_t k = 0; k < l->accounts_n; k++)
		mk_jid_unref(&l->accounts[k].jid);
	mk_free(l->accounts);
	mk_jid_unref(&l->jid);
	mk_free(l);
}

void reload_stop(struct room *r)
{
	if (r->cluster->reload != NULL)
		r->cluster->reload->room = NULL;
	r->cluster->reload = NULL;
	mk_timer_stop(&r->cluster->reload_timer);
}

void reload_start(struct room *r)
{
	struct reload *l = mk_alloc(sizeof *l);

	reload_stop(r);
	*l = (struct reload){ .room = r, .jid = mk_jid_ref(r->jid), .changes = r->cluster->changes,
		.err = -MK_ECLOSED, .removals_since = r->cluster->removals_since };
	if (!r->is_stored && l->removals_since != 0)
		EACH_AFFIL(a, r)
			if (mk_jid_local(a->jid).n != 0)
				MK_PUSH(l->accounts, l->accounts_n) =
					(struct account){ mk_jid_ref(a->jid), false };
	r->cluster->reload = l;
	mk_job(r->inst, read_rows, rows_read, l);
}

void reload_since(struct room *r, int64_t since)
{
	if (r->cluster->removals_since == 0 || since < r->cluster->removals_since)
		r->cluster->removals_since = since;
	reload_start(r);
}
