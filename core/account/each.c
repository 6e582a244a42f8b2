/*
 * account/each.c - visits the accounts of all domains, a page at a time. Runs in jobs.
 */
#include <meerkat/array.h>
#include <meerkat/move.h>

#include "account/inner.h"
#include "store/cursor.h"
#include "base/ban.h"

#define PAGE 500

struct domains { const struct mk_domain **v; size_t n; };

/* Domains are never freed. */
static bool add_domain(struct mk_domain *d, void *domains)
{
	struct domains *all = domains;

	MK_PUSH(all->v, all->n) = d;
	return true;
}

int mk_account_each(struct mk_store *st, struct mk_str domain,
	int (*fn)(void *arg, struct mk_store *st, const struct mk_jid *user), void *arg)
{
	MK_SCRATCH(st);
	struct mk_buf last = { 0 };
	struct mk_str *names;
	int n = 0, r = 0;

	while (r == 0 &&
	       (n = mk_account_list(st, domain, (struct mk_str){ last.p, last.n }, PAGE, &names)) > 0) {
		for (int k = 0; r == 0 && k < n; k++) {
			MK_SCRATCH(st);
			struct mk_jid *user = NULL;

			if (mk_jid_make(names[k], domain, MK_STR_NONE, &user) == 0)
				r = fn(arg, st, user);
			mk_jid_unref(&user);
		}
		last.n = 0;
		mk_buf_add(&last, names[n - 1].p, names[n - 1].n);
		mk_store_job_end(st);
		if (r == 0 && n == PAGE && mk_is_cancelled())
			r = -MK_EAGAIN;
	}
	mk_buf_free(&last);
	return r != 0 ? r : n == -MK_EPERM || n == -MK_ENOENT ? 0 : n;
}

int mk_move_each_account(struct mk_store *st,
	int (*fn)(void *arg, struct mk_store *st, const struct mk_jid *user), void *arg)
{
	struct domains all = { 0 };
	int r = 0;

	mk_domain_each(add_domain, &all);
	for (size_t k = 0; r == 0 && k < all.n; k++)
		r = mk_account_each(st, mk_jid_domain(all.v[k]->jid), fn, arg);
	mk_free(all.v);
	return r;
}
