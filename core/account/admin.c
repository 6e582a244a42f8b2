/*
 * account/admin.c - changing, removing, listing and counting accounts
 *
 * All of it runs in jobs.
 */
#include "account/inner.h"

#include <stdlib.h>
#include <meerkat/full.h>
#include <meerkat/import.h>
#include <meerkat/password.h>

#include "account/activity.h"
#include "account/credential.h"
#include "account/erase.h"
#include "account/erasers.h"
#include "account/person.h"
#include "account/record.h"
#include "account/removal.h"
#include "account/rights.h"
#include "domain/region.h"
#include "jid/jid.h"
#include "loop/worker.h"
#include "plugin/workaround.h"
#include "session/erased.h"
#include "session/session.h"
#include "store/erase.h"
#include "store/store.h"
#include "base/ban.h"

/* ---- changing them ------------------------------------------------------------------ */

void mk_account_notify(const struct mk_dispatch *d, enum mk_hook hook, struct mk_store *st,
	const struct mk_jid *user)
{
	const struct mk_chain *c = &d->chain[hook][0];
	struct mk_ev_account ev = { user };

	for (uint32_t i = 0; i < c->n; i++) {
		if (c->h[i].run != MK_STORED || !mk_inst_enter(c->h[i].inst))
			continue;
		((mk_account_removed_stored_fn *)c->h[i].fn)(c->h[i].inst, &ev, st);
		mk_inst_leave(c->h[i].inst);
	}
}

/* MongooseIM has no accounts on an anonymous domain. */
static bool is_for_guests(const struct mk_dispatch *d, const struct mk_jid *user)
{
	return d->mech_count == 1 && mk_streq(d->mechs[0].m->name, "ANONYMOUS") &&
		mk_domain_workaround_at(user, MK_WA_ANONYMOUS_DOMAINS);
}

int mk_account_could_create(struct mk_store *st, const struct mk_jid *user, struct mk_str password)
{
	const struct mk_dispatch *d = mk_dispatch_of_user(user);
	struct mk_claim_at claim;
	struct mk_str prepared;
	enum mk_auth_answer exists;

	if (d == NULL)
		return -MK_ENOENT;
	if (mk_saslprep(mk_store_arena(st), password, &prepared) < 0 || prepared.n == 0)
		return -MK_EINVAL;
	if (prepared.p != password.p)
		explicit_bzero((char *)prepared.p, prepared.n);
	exists = mk_claim_any(user, &claim) ? MK_AUTH_YES : mk_account_exists_in(d, st, user);
	if (exists != MK_AUTH_UNKNOWN)
		return exists == MK_AUTH_LATER ? -MK_EAGAIN : -MK_EEXIST;
	for (uint32_t i = 0; i < d->source_count; i++)
		if (d->sources[i].s->set_password != NULL && !is_for_guests(d, user))
			return 0;
	return -MK_EPERM;
}

static int reserve_name(struct mk_store *st, const struct mk_jid *user, bool is_imported)
{
	int r = is_imported ? 0 : mk_import_abandon(st, user);

	if (r < 0)
		return r;
	if (mk_removal_finish(st, user) < 0)
		return -MK_EAGAIN;
	r = mk_region_reserve(st, user);
	return r < 0 ? r : mk_record_create(st, user) < 0 ? -MK_EAGAIN : 0;
}

int mk_account_prepare(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_claim_at claim;

	return mk_claim_any(user, &claim) ? -MK_EEXIST : reserve_name(st, user, false);
}

void mk_account_created(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_dispatch *d = mk_dispatch_of_user(user);

	mk_account_changed(user);
	mk_activity_created(st, &(struct mk_source_account){ .user = user }, 1, false);
	if (d != NULL)
		mk_account_notify(d, MK_HOOK_account_created, st, user);
}

/* Also true if the source does not answer. */
static bool may_have(const struct mk_dispatch *d, uint32_t i, struct mk_store *st, const struct mk_jid *user)
{
	if (mk_source_enter(d->sources[i].inst, MK_ASKS_OTHER) != MK_AUTH_YES)
		return true;
	const enum mk_auth_answer a = d->sources[i].s->exists(d->sources[i].inst, st, user);

	mk_source_leave(d->sources[i].inst);
	return a != MK_AUTH_UNKNOWN;
}

bool mk_account_can_set_password(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_dispatch *d = mk_dispatch_of_user(user);

	for (uint32_t i = 0; d != NULL && i < d->source_count; i++)
		if (d->sources[i].s->set_password != NULL && may_have(d, i, st, user))
			return true;
	return false;
}

static bool holds_links(const struct mk_source *s)
{
	return s->flags & MK_SOURCE_LINKS;
}

bool mk_account_can_remove(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_dispatch *d = mk_dispatch_of_user(user);
	bool can_remove = false;

	for (uint32_t i = 0; d != NULL && i < d->source_count; i++) {
		if (!may_have(d, i, st, user))
			continue;
		can_remove = d->sources[i].s->remove != NULL;
		if (!holds_links(d->sources[i].s))
			break;
	}
	return can_remove;
}

/* The part of it that the credential sources do. */
static int store_password(struct mk_store *st, const struct mk_jid *user, struct mk_str password,
	bool create, bool is_imported)
{
	const struct mk_dispatch *d = mk_dispatch_of_user(user);
	struct mk_claim_at claim;
	struct mk_str prepared;
	bool can = false;
	int r = -MK_ENOENT, reserved;

	if (d == NULL)
		return -MK_ENOENT;
	if (create && is_for_guests(d, user))
		return -MK_EPERM;
	if (create && mk_claim_any(user, &claim))
		return -MK_EEXIST;
	if (mk_saslprep(mk_store_arena(st), password, &prepared) < 0 || prepared.n == 0 ||
	    mk_credential_is_password(prepared))
		return -MK_EINVAL;
	if (create) {
		/* One user in two sources would have two passwords. */
		switch (mk_account_exists_in(d, st, user)) {
		case MK_AUTH_UNKNOWN: break;
		case MK_AUTH_LATER: return -MK_EAGAIN;
		default: return -MK_EEXIST;
		}
		reserved = reserve_name(st, user, is_imported);
		if (reserved < 0)
			return reserved;
	}
	for (uint32_t i = 0; i < d->source_count && r == -MK_ENOENT; i++) {
		if (d->sources[i].s->set_password == NULL)
			continue;
		if (mk_source_enter(d->sources[i].inst, MK_ASKS_OTHER) != MK_AUTH_YES) {
			r = -MK_EAGAIN;
			break;
		}
		can = true;
		r = d->sources[i].s->set_password(d->sources[i].inst, st, user, prepared, create);
		mk_source_leave(d->sources[i].inst);
	}
	if (r >= 0 && create)
		mk_account_created(st, user);
	else
		mk_account_changed(user);      /* also after a failure: it may have been written */
	if (prepared.p != password.p)
		explicit_bzero((char *)prepared.p, prepared.n);
	if (r == -MK_ENOENT && !can)
		return -MK_EPERM;
	if (r == -MK_ENOENT && !create) {
		const enum mk_auth_answer a = mk_account_exists_in(d, st, user);

		if (a == MK_AUTH_LATER)
			return -MK_EAGAIN;
		return a == MK_AUTH_YES || mk_person_is_recorded(st, user) ? -MK_EPERM : r;
	}
	return r < 0 ? r : 0;
}

/* why is for the clients of a reset. Its note has a fixed text, by which other nodes recognize it. */
static int end_logins(struct mk_store *st, const struct mk_jid *user, unsigned ends, const char *why)
{
	const struct mk_dispatch *d = mk_dispatch_of_domain(mk_jid_domain(user));
	const bool is_reset = ends & MK_ENDS_ACCOUNT_SESSIONS;
	int r, noted = 0;

	if (d != NULL)
		mk_account_notify(d, MK_HOOK_password_changed, st, user);
	if (is_reset || (ends & MK_ENDS_PASSWORD_SESSIONS)) {
		/* One generation before the sessions end, so that no client returns with a certificate. The
		 * second one, below, ends the grants that a session has obtained meanwhile. */
		noted = mk_record_change(st, user, MK_RECORD_CREDENTIALS);
		mk_rights_changed(user, MK_CHANGE_OTHER);
		r = mk_ended_note(st, user, "not-authorized",
			is_reset ? MK_ENDED_BY_RESET : MK_ENDED_BY_CHANGE);
		if (r < 0)
			noted = r;
		mk_account_end_all(user, "not-authorized", is_reset ? why : MK_ENDED_BY_CHANGE, NULL);
	}
	if ((ends & MK_ENDS_CLIENT_GRANTS) && (r = mk_record_change(st, user, MK_RECORD_CLIENTS)) < 0)
		noted = r;
	if (ends & MK_ENDS_ACCOUNT_GRANTS) {
		r = mk_rights_revoke(st, user, is_reset ? MK_CHANGE_RESET : MK_CHANGE_CREDENTIALS);
	} else {
		r = mk_record_change(st, user, MK_RECORD_PASSWORD);
		mk_rights_changed(user, MK_CHANGE_CREDENTIALS);
	}
	return r < 0 ? r : noted;
}

int mk_account_end_logins(struct mk_store *st, const struct mk_jid *user, unsigned ends)
{
	return end_logins(st, user, ends, "the account was logged out everywhere");
}

int mk_account_keys_changed(struct mk_store *st, const struct mk_jid *user, bool is_reset)
{
	const unsigned sessions = is_reset ? MK_ENDS_ACCOUNT_SESSIONS : MK_ENDS_PASSWORD_SESSIONS;

	return end_logins(st, user, MK_ENDS_ACCOUNT_GRANTS | sessions, MK_ENDED_BY_RESET);
}

int mk_account_change_password(struct mk_store *st, const struct mk_jid *user, struct mk_str password,
	unsigned ends)
{
	mk_reserve_begin();            /* a stolen password must end, also when storage is full */
	mk_credentials_will_end(ends);
	int r = store_password(st, user, password, false, false);
	mk_credentials_will_end(0);
	if (r >= 0)
		mk_person_password_set(st, user);
	if (r >= 0 && ends == MK_ENDS_ONLY_PASSWORD)
		mk_rights_changed(user, MK_CHANGE_CREDENTIALS);
	else if (r >= 0)
		r = end_logins(st, user, ends, MK_ENDED_BY_RESET);
	mk_reserve_end();
	return r;
}

int mk_account_set_password(struct mk_store *st, const struct mk_jid *user,
	struct mk_str password, bool create)
{
	return create ? store_password(st, user, password, true, false)
		: mk_account_change_password(st, user, password, MK_ENDS_ACCOUNT_GRANTS);
}

int mk_account_replace_password(struct mk_store *st, const struct mk_jid *user, struct mk_str password)
{
	return mk_account_change_password(st, user, password, MK_ENDS_ONLY_PASSWORD);
}

int mk_account_add_imported(struct mk_store *st, const struct mk_jid *user, struct mk_str password)
{
	return store_password(st, user, password, true, true);
}

int mk_account_reset_password(struct mk_store *st, const struct mk_jid *user, struct mk_str password)
{
	return mk_account_change_password(st, user, password,
		MK_ENDS_ACCOUNT_SESSIONS | MK_ENDS_ACCOUNT_GRANTS);
}

int mk_account_add_keys(struct mk_store *st, const struct mk_jid *user,
	const struct mk_scram_keys *keys)
{
	const struct mk_dispatch *d = mk_dispatch_of_user(user);
	int r = -MK_EPERM;

	for (uint32_t i = 0; d != NULL && i < d->source_count && (r == -MK_EPERM || r == -MK_ENOENT); i++) {
		const struct mk_source *s = d->sources[i].s;
		if (s->add_keys == NULL)
			continue;
		if (mk_source_enter(d->sources[i].inst, MK_ASKS_OTHER) != MK_AUTH_YES)
			return -MK_EAGAIN;
		r = s->add_keys(d->sources[i].inst, st, user, keys);
		mk_source_leave(d->sources[i].inst);
	}
	if (r == 0)
		mk_account_changed(user);
	return r;
}

/* Removes the row of the one source that has it. 0, -MK_ENOENT, -MK_EPERM ... Sets *may_be_gone if a
 * source has removed a row, or has failed while it tried. */
static int remove_from_source(const struct mk_dispatch *d, struct mk_store *st,
	const struct mk_jid *user, bool links, bool *may_be_gone)
{
	bool is_known = false;

	MK_EACH_SOURCE(i, d) {
		const struct mk_source *s = d->sources[i].s;
		struct mk_inst *inst = d->sources[i].inst;
		int r;
		if (holds_links(s) != links)
			continue;
		if (mk_source_enter(inst, MK_ASKS_OTHER) != MK_AUTH_YES)
			return -MK_EAGAIN;
		if (s->remove != NULL) {
			r = s->remove(inst, st, user);
			*may_be_gone |= r <= 0 && r != -MK_ENOENT && r != -MK_EPERM;
		} else {
			enum mk_auth_answer a = s->exists(inst, st, user);
			r = a == MK_AUTH_UNKNOWN ? -MK_ENOENT : a == MK_AUTH_LATER ? -MK_EAGAIN
			                                                           : -MK_EPERM;
		}
		mk_source_leave(inst);
		is_known |= r > 0;
		if (r <= 0 && r != -MK_ENOENT)
			return r;
	}
	return is_known ? 0 : -MK_ENOENT;
}

/* Links go last, so that a refusal or an outage leaves them. */
static int remove_with_links(const struct mk_dispatch *d, struct mk_store *st, const struct mk_jid *user,
	bool *may_be_gone)
{
	const int r = remove_from_source(d, st, user, false, may_be_gone);

	if (r < 0 && r != -MK_ENOENT)
		return r;
	const int unlinked = remove_from_source(d, st, user, true, may_be_gone);

	return unlinked == -MK_ENOENT ? r : unlinked;
}

/* Erases the account's data, and the rights of its name in all domains. d is NULL if its domain is gone. */
static int erase_everywhere(const struct mk_dispatch *d, struct mk_store *st, const struct mk_jid *user,
	uint64_t *rows_out)
{
	const mk_usec began = mk_now_usec();
	int marked = mk_erased_mark(st, user), revoked = mk_rights_revoke(st, user, MK_CHANGE_REMOVED);
	int told, erased;

	mk_account_removed(user);
	if (d != NULL)
		mk_account_notify(d, MK_HOOK_account_removed, st, user);
	told = mk_erasers_tell(st, user, MK_REMOVAL_ACCOUNT);
	/* The next attempt needs the rows, for example to find the contacts, unless it needs their space. */
	erased = told < 0 && !mk_storage_is_full() ? told
		: mk_erase_removed(st, user, began, told >= 0 && revoked >= 0, rows_out);
	/* A cache may have read the rows again since the first report. */
	mk_rights_changed(user, MK_CHANGE_OTHER);
	return erased < 0 ? erased : told < 0 ? told : revoked < 0 ? revoked : marked;
}

int mk_removal_repeat(struct mk_store *st, const struct mk_jid *user)
{
	return erase_everywhere(mk_dispatch_of_domain(mk_jid_domain(user)), st, user, NULL);
}

int mk_removal_finish(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_dispatch *d = mk_dispatch_of_domain(mk_jid_domain(user));
	int r = d != NULL ? mk_removal_is_unfinished(st, user) : 0;
	uint64_t rows = 0;

	if (r <= 0)
		return r;
	if (erase_everywhere(d, st, user, &rows) < 0) {
		mk_log(NULL, MK_WARN, "a name can't be used yet, because data of its removed account is left",
			"user=%s", mk_jid_full(user));
		return -MK_EAGAIN;
	}
	mk_log(NULL, MK_NOTICE, "the removal of an account is finished", "user=%s rows=%llu",
		mk_jid_full(user), (unsigned long long)rows);
	return mk_removal_end(st, user);
}

int mk_account_erase_all(struct mk_store *st, struct mk_str domain, uint64_t *rows_out)
{
	const struct mk_dispatch *d = mk_dispatch_of_domain(domain);
	struct mk_buf last = { 0 };
	struct mk_str *users = NULL;
	int n, r = 0;

	do {
		struct mk_jid *user = NULL;

		n = mk_account_list(st, domain, (struct mk_str){ last.p, last.n }, 1, &users);
		last.n = 0;
		if (n > 0)
			mk_buf_add(&last, users[0].p, users[0].n);
		if (n > 0 && mk_jid_make(users[0], domain, MK_STR_NONE, &user) == 0) {
			uint64_t rows = 0;

			mk_store_erases_domain = true;
			r = erase_everywhere(d, st, user, &rows);
			mk_store_erases_domain = false;
			*rows_out += rows;
		}
		mk_jid_unref(&user);
		mk_store_job_end(st);
	} while (n > 0 && r == 0);
	mk_buf_free(&last);
	return r < 0 ? r : n == -MK_EPERM ? 0 : n;
}

/* data_only: the sources keep their entry. rows_out may be NULL. */
static int remove_account(struct mk_store *st, const struct mk_jid *user, struct mk_stanza *last,
	bool data_only, uint64_t *rows_out)
{
	const struct mk_dispatch *d = user->local_n != 0
		? mk_dispatch_of_domain(mk_jid_domain(user)) : NULL;
	uint64_t rows = 0;
	bool may_be_gone = false;
	int r, noted, erased, was_unfinished;

	if (d == NULL)
		return -MK_ENOENT;
	/* Noted first: once the name is free, its next owner must not find what a failure leaves. */
	was_unfinished = mk_removal_is_unfinished(st, user);
	if (was_unfinished < 0 || (!was_unfinished && mk_removal_begin(st, user) < 0))
		return -MK_EAGAIN;
	r = data_only ? 0 : remove_with_links(d, st, user, &may_be_gone);
	mk_account_changed(user);
	/* With the note left, the next attempt would erase the data even if the source refused. */
	if (r < 0 && r != -MK_ENOENT && !may_be_gone && !was_unfinished)
		mk_removal_end(st, user);
	if (r < 0 && r != -MK_ENOENT)
		return r == -MK_EIO ? -MK_EAGAIN : r;
	mk_suspended_end(user);
	/* XEP-0077 3.2: what a client whose account is gone is told. */
	if (last != NULL)
		mk_stanza_seal(last);
	noted = mk_ended_note(st, user, "not-authorized", NULL);
	/* For what its sessions give back. erase_everywhere repeats it, and reports a failure. */
	mk_erased_mark(st, user);
	mk_account_end_all(user, "not-authorized", NULL, last);
	erased = erase_everywhere(d, st, user, &rows);
	if (erased < 0) {
		mk_log(NULL, MK_WARN, "an account is removed, but data of it is left; remove it again",
			"user=%s", mk_jid_full(user));
		return -MK_EIO;
	}
	if (r == 0 || was_unfinished)
		mk_log(NULL, MK_NOTICE, "account removed", "user=%s rows=%llu", mk_jid_full(user),
			(unsigned long long)rows);
	if (mk_removal_end(st, user) < 0 || noted < 0)
		return -MK_EAGAIN;
	mk_erasers_tell(st, user, MK_REMOVAL_FINISHED);
	if (rows_out != NULL)
		*rows_out = rows;
	return was_unfinished ? 0 : r;
}

int mk_account_remove_saying(struct mk_store *st, const struct mk_jid *user, struct mk_stanza *last)
{
	mk_reserve_begin();
	int r = remove_account(st, user, last, false, NULL);
	mk_reserve_end();
	return r;
}

int mk_account_unregister(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_person_result owner;
	uint64_t rows = 0;

	if (mk_person_dispatch(user) == NULL) {
		const int lost = mk_region_give_up_lost(st, user);
		const int removed = lost < 0 ? lost : mk_account_remove(st, user);

		return removed == -MK_ENOENT && lost > 0 ? 0 : removed;
	}
	if (mk_person_update(st, user, MK_UPDATE_NOTHING, &owner) < 0 && !owner.is_known)
		return -MK_EAGAIN;
	mk_reserve_begin();
	/* The entry of a replaced person belongs to her successor, but her local password does not. */
	const bool keeps_entry = owner.standing == MK_STANDING_REPLACED &&
		mk_person_is_local(st, user) == MK_AUTH_UNKNOWN;
	int r = remove_account(st, user, NULL, keeps_entry, &rows);
	if (r == -MK_EPERM && (owner.standing == MK_STANDING_LOCKED ||
	    owner.standing == MK_STANDING_MISSING || mk_removal_is_unfinished(st, user) > 0))
		r = remove_account(st, user, NULL, true, &rows);
	mk_reserve_end();
	return r == -MK_ENOENT && rows != 0 ? 0 : r;
}

int mk_account_remove(struct mk_store *st, const struct mk_jid *user)
{
	return mk_account_remove_saying(st, user, NULL);
}

/* ---- listing them ------------------------------------------------------------------- */

static int by_bytes(const void *a, const void *b)
{
	const struct mk_str *x = a, *y = b;
	size_t n = x->n < y->n ? x->n : y->n;
	int r = n != 0 ? memcmp(x->p, y->p, n) : 0;

	return r != 0 ? r : x->n < y->n ? -1 : x->n > y->n;
}

int mk_account_list(struct mk_store *st, struct mk_str domain, struct mk_str after,
	uint32_t limit, struct mk_str **users_out)
{
	const struct mk_dispatch *d = mk_dispatch_of_domain(domain);
	struct mk_str *all = NULL, *page;
	uint32_t n = 0, kept = 0, sources = 0;

	if (d == NULL)
		return -MK_ENOENT;
	MK_EACH_SOURCE(i, d) {
		int r;
		if (d->sources[i].s->list == NULL)
			continue;
		if (mk_source_enter(d->sources[i].inst, MK_ASKS_OTHER) != MK_AUTH_YES)
			return -MK_EAGAIN;
		r = d->sources[i].s->list(d->sources[i].inst, st, domain, after, limit, &page);
		mk_source_leave(d->sources[i].inst);
		if (r < 0)
			return r;
		sources++;
		if (r == 0)
			continue;
		struct mk_str *more = mk_arena_alloc(mk_store_arena(st), (n + (size_t)r) * sizeof *more);
		if (n != 0)
			memcpy(more, all, n * sizeof *more);
		memcpy(more + n, page, (size_t)r * sizeof *more);
		all = more;
		n += (uint32_t)r;
	}
	if (sources == 0)
		return -MK_EPERM;
	if (sources > 1 && n > 1)
		qsort(all, n, sizeof *all, by_bytes);
	for (uint32_t i = 0; i < n && kept < limit; i++)
		if (kept == 0 || !mk_str_eq(all[kept - 1], all[i]))
			all[kept++] = all[i];
	*users_out = all;
	return (int)kept;
}

int mk_account_count(struct mk_store *st, struct mk_str domain, uint64_t *count_out)
{
	const struct mk_dispatch *d = mk_dispatch_of_domain(domain);
	uint64_t sum = 0, one;
	uint32_t sources = 0;

	if (d == NULL)
		return -MK_ENOENT;
	MK_EACH_SOURCE(i, d) {
		int r;
		if (d->sources[i].s->count == NULL)
			continue;
		if (mk_source_enter(d->sources[i].inst, MK_ASKS_OTHER) != MK_AUTH_YES)
			return -MK_EAGAIN;
		r = d->sources[i].s->count(d->sources[i].inst, st, domain, &one);
		mk_source_leave(d->sources[i].inst);
		if (r < 0)
			return r;
		sum += one;
		sources++;
	}
	if (sources == 0)
		return -MK_EPERM;
	*count_out = sum;
	return 0;
}
