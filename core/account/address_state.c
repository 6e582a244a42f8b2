/*
 * account/address_state.c - see meerkat/address_state.h
 */
#include <meerkat/address_state.h>

#include <meerkat/placement.h>
#include <meerkat/removal.h>
#include <meerkat/rights.h>
#include "account/inner.h"
#include "account/person.h"
#include "domain/domain.h"
#include "base/ban.h"

struct search {
	struct mk_store *st;
	const struct mk_jid *user;
	int result;
};

static bool ask_for_guest(struct mk_inst *i, const void *fns, void *search)
{
	const struct mk_guests_svc *svc = fns;
	struct search *s = search;

	s->result = svc->is_guest != NULL ? svc->is_guest(i, s->st, s->user) : 0;
	return s->result == 0;
}

/* 1, 0 or an error. A removal erases the record after the source's entry. */
static int is_hidden(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_person_record person;
	int r = mk_person_read(st, user, &person);

	if (r < 0 || !person.exists)
		return r;
	r = mk_removal_is_unfinished(st, user);
	return r < 0 ? r : !r;
}

static bool ask_whether_empty(struct mk_inst *i, const void *fns, void *search)
{
	const struct mk_source_view_svc *svc = fns;
	struct search *s = search;
	const struct mk_dispatch *d = mk_dispatch_of_user(s->user);

	for (uint32_t k = 0; d != NULL && k < d->source_count; k++) {
		if (d->sources[k].inst != i)
			continue;
		s->result = -MK_EAGAIN;
		if (mk_source_enter(i, MK_ASKS_OTHER) == MK_AUTH_YES) {
			s->result = svc->is_empty(i, s->st);
			mk_source_leave(i);
		}
	}
	return s->result == 0;
}

/* Somebody who has never logged in has no record. So only a source that shows its other people is believed
 * that a name is unused. */
static bool is_source_in_doubt(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_value key = mk_text(mk_jid_domain(user));
	struct search empty = { st, user, 0 };
	struct mk_row doubt;

	if (mk_outside_source(mk_dispatch_of_user(user)) == NULL)
		return false;
	const enum mk_store_status s = mk_get(st, &mk_person_doubt_table, &key, &doubt);
	if (s > MK_STORE_NOTFOUND ||
		(s == MK_STORE_OK && doubt.v[MK_DOUBT_MISSING].as.i > doubt.v[MK_DOUBT_PEOPLE].as.i / 2))
		return true;
	mk_service_each_stored(mk_jid_domain(user), MK_SOURCE_VIEW, 1, ask_whether_empty, &empty);
	return empty.result != 0;
}

static enum mk_address_state state_of(struct mk_store *st, const struct mk_domain *d,
	const struct mk_jid *user)
{
	const enum mk_auth_answer answer = mk_account_exists_in(mk_dispatch(d->type), st, user);
	struct search guest = { st, user, 0 };

	if (answer == MK_AUTH_YES || answer == MK_AUTH_NO)
		return d->enabled ? MK_ADDRESS_IS_ACCOUNT : MK_ADDRESS_IS_DISABLED;
	const int hidden = answer == MK_AUTH_UNKNOWN ? is_hidden(st, user) : -MK_EAGAIN;
	if (hidden != 0)
		return hidden > 0 ? MK_ADDRESS_IS_HIDDEN : MK_ADDRESS_IS_UNDECIDED;
	mk_service_each_stored(mk_jid_domain(user), MK_GUESTS, 1, ask_for_guest, &guest);
	if (guest.result != 0)
		return guest.result > 0 ? MK_ADDRESS_IS_GUEST : MK_ADDRESS_IS_UNDECIDED;
	if (is_source_in_doubt(st, user))
		return MK_ADDRESS_IS_UNDECIDED;
	return mk_region_has_lost(st, user) ? MK_ADDRESS_IS_LOST : MK_ADDRESS_IS_UNUSED;
}

enum mk_address_state mk_address_state(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_str name = mk_jid_domain(user);
	const struct mk_domain *d = mk_domain_find_any(name.p, name.n);

	if (d == NULL || mk_jid_local(user).n == 0)
		return MK_ADDRESS_IS_UNUSED;
	struct mk_jid *bare = mk_jid_to_bare(user);
	const enum mk_address_state state = state_of(st, d, bare);
	mk_jid_unref(&bare);
	return state;
}

int mk_address_was_removed(struct mk_store *st, const struct mk_jid *user, int64_t since_ms)
{
	/* A removal frees the name before it records its time, so this comes first. */
	int r = mk_removal_is_unfinished(st, user);

	if (r == 0)
		r = mk_account_removed_since(st, user, since_ms > 0 ? mk_uid_since(since_ms) : 0);
	return r != 0 ? r : mk_region_was_removed(st, user, since_ms);
}

int mk_address_has_owner(struct mk_store *st, const struct mk_jid *user)
{
	switch (mk_address_state(st, user)) {
	case MK_ADDRESS_IS_ACCOUNT:
	case MK_ADDRESS_IS_HIDDEN:
	case MK_ADDRESS_IS_DISABLED:
		return 1;
	case MK_ADDRESS_IS_GUEST:
	case MK_ADDRESS_IS_LOST:
	case MK_ADDRESS_IS_UNUSED:
		return 0;
	case MK_ADDRESS_IS_UNDECIDED:
		break;
	}
	return -MK_EAGAIN;
}
