/*
 * domain/reserved.c - domains that plugins have reserved (meerkat/reserve.h)
 *
 * One array, which never changes: each change publishes a new one, and the old one is freed when no thread
 * can be reading it. Any thread.
 */
#include <meerkat/reserve.h>

#include <pthread.h>
#include <stdio.h>

#include "domain/claim.h"
#include "loop/worker.h"
#include "base/ban.h"

struct row {
	const struct mk_inst *inst;
	char *host, *host_type;
	size_t label_n;                /* mk_claim_label of host                */
};
struct table { uint32_t n; struct row row[]; };

static _Atomic(struct table *) table;                  /* NULL: empty           */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;       /* of writers    */

static void table_free(void *p)
{
	struct table *t = p;

	for (uint32_t k = 0; k < t->n; k++) {
		mk_free(t->row[k].host);
		mk_free(t->row[k].host_type);
	}
	mk_free(t);
}

static void add(struct table *t, const struct mk_inst *i, const char *host, const char *host_type)
{
	t->row[t->n++] = (struct row){ i, mk_strdup(host), host_type != NULL ? mk_strdup(host_type) : NULL,
		mk_claim_label(host) };
}

static bool prepare(const char *host, char out[MK_CLAIM_HOST_MAX])
{
	struct mk_jid *j;
	bool is_domain;

	if (mk_claim_host_prepare(host, out) == 0)
		return true;
	if (mk_jid_parsez(host, &j) < 0)
		return false;
	is_domain = mk_str_eqz(mk_jid_domain(j), mk_jid_full(j));
	snprintf(out, MK_CLAIM_HOST_MAX, "%s", mk_jid_full(j));
	mk_jid_unref(&j);
	return is_domain;
}

/* Under the lock. */
static int replace(const struct mk_inst *i, const struct mk_reservation *v, uint32_t n)
{
	struct table *old = atomic_load(&table), *now;
	uint32_t old_n = old != NULL ? old->n : 0;
	char host[MK_CLAIM_HOST_MAX];

	now = mk_alloc(sizeof *now + ((size_t)old_n + n) * sizeof now->row[0]);
	for (uint32_t k = 0; k < old_n; k++)
		if (old->row[k].inst != i)
			add(now, old->row[k].inst, old->row[k].host, old->row[k].host_type);
	if (n == 0 && now->n == old_n) {
		table_free(now);
		return 0;
	}
	for (uint32_t k = 0; k < n; k++) {
		if (!prepare(v[k].host, host)) {
			table_free(now);
			return -MK_EINVAL;
		}
		add(now, i, host, v[k].host_type);
	}
	if (now->n == 0) {
		table_free(now);
		now = NULL;
	}
	atomic_store_explicit(&table, now, memory_order_release);
	atomic_fetch_add(&mk_domains_grew, 1);
	if (old != NULL)
		mk_quiesce(table_free, old);
	return 0;
}

int mk_claim_reserve(struct mk_inst *i, const struct mk_reservation *v, uint32_t n)
{
	int r;

	mk_inst_ends(MK_ENDS_CLAIMS, mk_claims_end);
	pthread_mutex_lock(&lock);
	r = replace(i, v, n);
	pthread_mutex_unlock(&lock);
	return r;
}

static bool matches(const struct row *r, struct mk_str name)
{
	const struct mk_domain *d;

	if (r->label_n == 0)
		return mk_str_eqz(name, r->host);
	/* The label and its dot. */
	if (name.n <= r->label_n + 1 || memcmp(name.p, r->host, r->label_n + 1) != 0)
		return false;
	d = mk_domain_find_any(name.p + r->label_n + 1, name.n - r->label_n - 1);
	return d != NULL && (r->host_type == NULL || strcmp(r->host_type, d->type->name) == 0);
}

bool mk_claim_is_reserved(const struct mk_jid *j)
{
	const struct table *t = atomic_load_explicit(&table, memory_order_acquire);

	for (uint32_t k = 0; t != NULL && k < t->n; k++)
		if (matches(&t->row[k], mk_jid_domain(j)))
			return true;
	return false;
}

void mk_claims_reserved_below(const struct mk_domain *d, void (*fn)(void *arg, struct mk_str label),
	void *arg)
{
	const struct table *t = atomic_load_explicit(&table, memory_order_acquire);
	const struct mk_host_type *type = d->type;

	for (uint32_t k = 0; t != NULL && k < t->n; k++) {
		const struct row *r = &t->row[k];
		const char *dot = strchr(r->host, '.');

		if (r->label_n != 0 && (r->host_type == NULL || mk_streq(r->host_type, type->name)))
			fn(arg, (struct mk_str){ r->host, r->label_n });
		else if (dot != NULL && mk_streq(dot + 1, mk_jid_full(d->jid)))
			fn(arg, (struct mk_str){ r->host, (size_t)(dot - r->host) });
	}
}
