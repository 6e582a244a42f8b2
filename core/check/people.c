/*
 * check/people.c - reports people whom an outside source has lost or replaced
 */
#include <meerkat/cursor.h>

#include "account/account.h"
#include "account/person.h"
#include "check/checks.h"
#include "domain/domain.h"
#include "base/ban.h"

static void report_doubt(struct mk_check *c, const struct mk_value *row)
{
	const struct mk_str name = mk_str_copy(c->arena, mk_value_str(&row[MK_DOUBT_DOMAIN]));
	const struct mk_domain *d = mk_domain_find_any(name.p, name.n);

	if (d == NULL || mk_outside_source(mk_dispatch(d->type)) == NULL || !mk_check_covers(c, name.p))
		return;
	mk_check_report(c, MK_CHECK_ERROR, "login", mk_arena_printf(c->arena, "people of %s", name.p),
		"correct the source's settings, such as 'base'; if they are right, run "
		"'meerkatctl domain confirm DOMAIN' with --same-people or --leavers",
		"%lld of %lld are missing from their credential source, and %lld have a new id; "
		"they can't log in, but are too many to be suspended",
		(long long)row[MK_DOUBT_MISSING].as.i, (long long)row[MK_DOUBT_PEOPLE].as.i,
		(long long)row[MK_DOUBT_REPLACED].as.i);
}

struct replaced {
	struct mk_check *c;
	const char *first;
	size_t n;
};

static void count_replaced(void *replaced, const struct mk_jid *user, int64_t, const char *reason)
{
	struct replaced *r = replaced;

	if (mk_standing_of_reason(reason) == MK_STANDING_REPLACED &&
		mk_check_covers(r->c, mk_jid_domain(user).p) && r->n++ == 0)
		r->first = mk_arena_strdup(r->c->arena, mk_jid_full(user));
}

void mk_check_people(struct mk_check *c, struct mk_store *st)
{
	struct mk_cursor doubts = { .table = &mk_person_doubt_table };
	struct replaced r = { .c = c };

	if (!mk_has_outside_sources)
		return;
	MK_EACH_ROW(row, st, &doubts)
		report_doubt(c, row->v);
	if (doubts.status != MK_STORE_OK)
		mk_check_report(c, MK_CHECK_SKIPPED, "login", "people", "repair storage first",
			"can't be read");
	mk_suspended_each(count_replaced, &r);
	if (r.n != 0)
		mk_check_report(c, MK_CHECK_WARNING, "login",
			r.n == 1 ? r.first : mk_arena_printf(c->arena, "%s and %zu more", r.first, r.n - 1),
			"run 'meerkatctl account confirm JID' if it is the same person, or else erase the "
			"former owner's data with 'meerkatctl account unregister JID'",
			"suspended, because the name may now belong to another person");
}
