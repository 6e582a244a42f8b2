/*
 * account/export.c - export and import of accounts with their keys
 */
#include "account/inner.h"

#include "account/activity.h"
#include "account/record.h"
#include "domain/claim.h"
#include "base/ban.h"

int mk_account_keys(struct mk_store *st, const struct mk_jid *user, struct mk_str *value_out)
{
	const struct mk_dispatch *d = mk_dispatch_of_domain(mk_jid_domain(user));
	enum mk_auth_answer a = MK_AUTH_UNKNOWN;

	*value_out = MK_STR_NONE;
	for (uint32_t i = 0; d != NULL && i < d->source_count && a == MK_AUTH_UNKNOWN; i++) {
		const struct mk_source *s = d->sources[i].s;
		if (s->keys == NULL)
			continue;
		if (mk_source_enter(d->sources[i].inst, MK_ASKS_OTHER) != MK_AUTH_YES)
			return -MK_EAGAIN;
		a = s->keys(d->sources[i].inst, st, user, value_out);
		mk_source_leave(d->sources[i].inst);
	}
	return a == MK_AUTH_LATER ? -MK_EAGAIN : 0;
}

static const struct mk_source *taker(const struct mk_dispatch *d, struct mk_inst **inst)
{
	if (d != NULL)
		MK_EACH_SOURCE(i, d) {
			const struct mk_source *s = d->sources[i].s;
			if (s->add_accounts != NULL) {
				*inst = d->sources[i].inst;
				return s;
			}
		}
	return NULL;
}

bool mk_account_can_add(struct mk_str domain)
{
	struct mk_inst *inst;

	return taker(mk_dispatch_of_domain(domain), &inst) != NULL;
}

int mk_account_add_many(struct mk_store *st, struct mk_source_account *accounts, uint32_t n, bool replace)
{
	struct mk_inst *inst;
	const struct mk_dispatch *d = mk_dispatch_of_domain(mk_jid_domain(accounts[0].user));
	const struct mk_source *s = taker(d, &inst);
	int r;

	if (s == NULL)
		return -MK_EPERM;
	for (uint32_t k = 0; !replace && k < n; k++)
		if (mk_record_create(st, accounts[k].user) < 0)
			return -MK_EAGAIN;
	if (mk_source_enter(inst, MK_ASKS_OTHER) != MK_AUTH_YES)
		return -MK_EAGAIN;
	r = s->add_accounts(inst, st, accounts, n, replace);
	mk_source_leave(inst);
	/* Also after a failure: they may have been written. */
	for (uint32_t k = 0; k < n; k++)
		mk_account_changed(accounts[k].user);
	/* Callers pass replace only for accounts that exist. */
	if (r >= 0 && !replace)
		mk_activity_created(st, accounts, n, true);
	for (uint32_t k = 0; r >= 0 && !replace && k < n; k++)
		if (accounts[k].result == 0)
			mk_account_notify(d, MK_HOOK_account_created, st, accounts[k].user);
	return r;
}
