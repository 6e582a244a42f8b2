/*
 * account/removal.c - tells the plugins of all host types of a removed account (meerkat/removal.h)
 *
 * Runs in jobs.
 */
#include <meerkat/removal.h>

#include "account/removal.h"

#include "domain/domain.h"
#include "store/store.h"
#include "base/ban.h"

/* The list of host types is the main thread's, so a job finds them by their domains. */
struct types { const struct mk_host_type **v; size_t n; };

static void add_type(struct types *all, const struct mk_host_type *t)
{
	for (size_t k = 0; k < all->n; k++)
		if (all->v[k] == t)
			return;
	all->v = mk_realloc(all->v, (all->n + 1) * sizeof *all->v);
	all->v[all->n++] = t;
}

static bool add_type_of(struct mk_domain *d, void *arg)
{
	add_type(arg, d->type);
	return true;
}

static int notify_type(const struct mk_host_type *t, struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_dispatch *d = t != NULL ? mk_dispatch(t) : NULL;
	int result = 0;

	for (uint32_t k = 0; d != NULL && k < d->service_count; k++) {
		const struct mk_reg_service *offer = d->services[k].r;
		struct mk_inst *i = d->services[k].inst;
		int r;

		/* Each host type also lists the global instances. */
		if (i->type != t || offer->version != 1 || !mk_streq(offer->name, MK_REMOVAL) ||
		    !mk_inst_enter(i))
			continue;
		r = ((const struct mk_removal_svc *)offer->fns)->removed(i, st, user);
		if (r < 0) {
			mk_log(i, MK_WARN, "data of a removed account is left; remove the account again",
				"user=%s reason=%s", mk_jid_full(user), mk_strerror(-r));
			result = -MK_EIO;
		}
		mk_inst_leave(i);
	}
	return result;
}

int mk_removal_notify(struct mk_store *st, const struct mk_jid *user)
{
	struct types all = { 0 };
	int result = 0;

	add_type(&all, mk_global_type);
	mk_domain_each(add_type_of, &all);
	for (size_t k = 0; k < all.n; k++)
		if (notify_type(all.v[k], st, user) < 0)
			result = -MK_EIO;
	mk_free(all.v);
	return result;
}

struct visit { struct mk_inst *inst; const struct mk_jid *user; mk_removal_fn *fn; };

static int visit_domain(void *arg, struct mk_store *st, struct mk_str domain)
{
	const struct visit *v = arg;
	const struct mk_domain *d = mk_domain_find(domain.p, domain.n);

	if (d == NULL || (v->inst->type != mk_global_type && d->type != v->inst->type))
		return 0;
	return v->fn(v->inst, st, v->user, domain);
}

int mk_removal_each_domain(struct mk_inst *i, struct mk_store *st, const struct mk_table *t,
	const struct mk_jid *user, mk_removal_fn *fn)
{
	return mk_store_each_domain(st, t, visit_domain, &(struct visit){ i, user, fn });
}
