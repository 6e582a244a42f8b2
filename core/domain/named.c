/*
 * domain/named.c - addresses that plugins claim by name while they run (mk_claim_open)
 *
 * Domains, users' addresses and "LABEL.@HOST@" are one sorted array, which never changes: opening or
 * closing a claim publishes a new array. The old one, and a claim that was closed, are freed when no
 * thread can be reading them. Any thread.
 */
#include <meerkat/reserve.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/cluster_ops.h"
#include "domain/claim.h"
#include "loop/worker.h"
#include "base/ban.h"

#define FEW 4

struct named { uint64_t hash; struct mk_claim_entry entry; };
struct names {
	struct named *elsewhere;       /* MK_CLAIM_ELSEWHERE, or NULL           */
	uint32_t users;                /* rows that are addresses at our domains */
	uint32_t below;                /* rows that are "LABEL.@HOST@"          */
	uint32_t n;
	struct named *row[];           /* by hash                               */
};

static _Atomic(struct names *) names;                  /* NULL: none            */
_Atomic uint32_t mk_claimed_users;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;       /* of writers    */

/* Under the lock. */
static void tell(const struct named *x, bool is_open)
{
	if (mk_cluster != NULL)
		mk_cluster->claim_changed(x->entry.r->claim.host, is_open);
}

/* The first index whose hash is not less than `hash`. */
static uint32_t place_of(const struct names *all, uint64_t hash)
{
	uint32_t from = 0, to = all != NULL ? all->n : 0;

	while (from < to) {
		uint32_t middle = from + (to - from) / 2;
		if (all->row[middle]->hash < hash)
			from = middle + 1;
		else
			to = middle;
	}
	return from;
}

static struct named *find(const struct names *all, struct mk_str name)
{
	uint64_t hash;

	/* Comparing a few names is cheaper than hashing one. */
	if (all != NULL && all->n <= FEW) {
		for (uint32_t k = 0; k < all->n; k++)
			if (mk_str_eqz(name, all->row[k]->entry.r->claim.host))
				return all->row[k];
		return NULL;
	}
	hash = mk_hash_bytes(name.p, name.n);
	for (uint32_t k = place_of(all, hash); all != NULL && k < all->n; k++) {
		if (all->row[k]->hash != hash)
			break;
		if (mk_str_eqz(name, all->row[k]->entry.r->claim.host))
			return all->row[k];
	}
	return NULL;
}

static void named_free(void *p)
{
	struct named *x = p;

	mk_free((void *)x->entry.r);
	mk_free(x);
}

static struct names *names_new(uint32_t room)
{
	return mk_alloc(sizeof(struct names) + room * sizeof(struct named *));
}

/* An address is in lower case, and has one '@' at most. */
static bool is_below(const char *host) { return mk_claim_label(host) != 0; }
static bool is_users(const struct named *x)
{
	return strchr(x->entry.r->claim.host, '@') != NULL && !is_below(x->entry.r->claim.host);
}

static void add_row(struct names *all, uint32_t at, struct named *x)
{
	all->row[at] = x;
	all->n++;
	all->users += is_users(x);
	all->below += is_below(x->entry.r->claim.host);
}

/* Under the lock. */
static void publish(struct names *now, struct names *old)
{
	atomic_store_explicit(&names, now, memory_order_release);
	atomic_store(&mk_claimed_users, now->users);
	atomic_fetch_add(&mk_domains_grew, 1);
	if (old != NULL)
		mk_quiesce(mk_free, old);
}

/* host NULL: any. */
static bool is_claim_of(const struct named *x, const struct mk_inst *i, const char *host)
{
	return x != NULL && x->entry.inst == i &&
	       (host == NULL || strcmp(x->entry.r->claim.host, host) == 0);
}

static void withdraw(const struct mk_inst *i, const char *host)
{
	pthread_mutex_lock(&lock);
	struct names *old = atomic_load(&names);
	uint32_t n = old != NULL ? old->n : 0;
	bool ends_elsewhere = old != NULL && is_claim_of(old->elsewhere, i, host);
	struct names *now = names_new(n);
	for (uint32_t k = 0; k < n; k++)
		if (!is_claim_of(old->row[k], i, host))
			add_row(now, now->n, old->row[k]);
	if (now->n == n && !ends_elsewhere) {
		mk_free(now);
	} else {
		now->elsewhere = ends_elsewhere ? NULL : old->elsewhere;
		publish(now, old);
		if (ends_elsewhere)
			mk_quiesce(named_free, old->elsewhere);
		for (uint32_t k = 0; k < n; k++)
			if (is_claim_of(old->row[k], i, host)) {
				tell(old->row[k], false);
				mk_quiesce(named_free, old->row[k]);
			}
	}
	pthread_mutex_unlock(&lock);
}

void mk_claims_end(struct mk_inst *i)
{
	withdraw(i, NULL);
	mk_claim_reserve(i, NULL, 0);
}

/* A host type's plugin may claim only at or below one of the type's domains; d is that domain, or NULL.
 * A global plugin may claim any name. */
static bool is_in_force(const struct mk_inst *i, const struct mk_domain *d)
{
	return i->type == mk_global_type ||
	       (d != NULL && atomic_load(&d->enabled) && d->type == i->type);
}

/* Whether i may claim host, which is j unless that is NULL. Under the lock. */
static int may_open(const struct mk_inst *i, const struct names *all, const char *host,
	const struct mk_jid *j)
{
	struct mk_claim_at taken;
	struct mk_domain *d;

	if (atomic_load(&i->state) > MK_INST_RUNNING)
		return -MK_ECLOSED;
	if (find(all, mk_strz(host)) != NULL)
		return -MK_EEXIST;
	if (is_below(host))
		return 0;
	if (j == NULL)
		return all != NULL && all->elsewhere != NULL ? -MK_EEXIST
			: i->type != mk_global_type ? -MK_EPERM : 0;
	d = mk_domain_of(j);
	if (j->local_n != 0 && d == NULL)
		return -MK_EINVAL;
	if (j->local_n == 0 && (d != NULL || (mk_claim_find(j, &taken) && !taken.is_elsewhere)))
		return -MK_EEXIST;
	return is_in_force(i, d != NULL ? d : mk_claim_parent(j)) ? 0 : -MK_EPERM;
}

/* A new array with x in it. */
static _Atomic bool had_elsewhere;

static void add(struct named *x, bool is_elsewhere)
{
	struct names *all = atomic_load(&names);
	uint32_t n = all != NULL ? all->n : 0, at = place_of(all, x->hash);
	struct names *now = names_new(n + 1);

	if (all != NULL)
		now->elsewhere = all->elsewhere;
	if (is_elsewhere) {
		now->elsewhere = x;
		had_elsewhere = true;
		at = n;
	}
	for (uint32_t k = 0; k < n; k++)
		add_row(now, k + (k >= at), all->row[k]);
	if (!is_elsewhere)
		add_row(now, at, x);
	if (!is_elsewhere && !is_users(x))
		mk_known_services_add(mk_strz(x->entry.r->claim.host));
	publish(now, all);
}

/* Writes the canonical form of host to out. *j_out is NULL unless it is an address. */
static int prepare(const char *host, char out[MK_CLAIM_HOST_MAX], struct mk_jid **j_out)
{
	*j_out = NULL;
	if (host == NULL)
		return -MK_EINVAL;
	if (strcmp(host, MK_CLAIM_ELSEWHERE) == 0) {
		snprintf(out, MK_CLAIM_HOST_MAX, "%s", host);
		return 0;
	}
	if (mk_claim_host_prepare(host, out) == 0)
		return 0;
	if (mk_jid_parsez(host, j_out) < 0)
		return -MK_EINVAL;
	if (mk_jid_is_bare(*j_out) && (*j_out)->full_n < MK_CLAIM_HOST_MAX) {
		snprintf(out, MK_CLAIM_HOST_MAX, "%s", mk_jid_full(*j_out));
		return 0;
	}
	mk_jid_unref(j_out);
	return -MK_EINVAL;
}

int mk_claim_open(struct mk_inst *i, const struct mk_claim *c)
{
	char host[MK_CLAIM_HOST_MAX];
	struct mk_reg_claim *r;
	struct mk_jid *j;
	int err = prepare(c->host, host, &j);

	if (err < 0)
		return err;
	r = mk_claim_copy(c, host);
	if (r != NULL) {
		struct named *x = mk_alloc(sizeof *x);
		x->hash = mk_hash_bytes(host, strlen(host));
		x->entry = (struct mk_claim_entry){ .inst = i, .r = r,
			.h = { i, (mk_any_fn *)r->claim.stanza, i->module->plugin->name, 0,
				MK_INLINE } };
		mk_inst_ends(MK_ENDS_CLAIMS, mk_claims_end);
		pthread_mutex_lock(&lock);
		err = may_open(i, atomic_load(&names), host, j);
		if (err == 0)
			add(x, strcmp(host, MK_CLAIM_ELSEWHERE) == 0);
		if (err == 0 && strcmp(host, MK_CLAIM_ELSEWHERE) != 0)
			tell(x, true);
		pthread_mutex_unlock(&lock);
		if (err < 0)
			named_free(x);
	} else {
		err = MK_REGISTRATION_INVALID(i,
			"size and stanza are required; needs_load, load and loaded go together");
	}
	if (j != NULL)
		mk_jid_unref(&j);
	return err;
}

void mk_claim_close(struct mk_inst *i, const char *host)
{
	char name[MK_CLAIM_HOST_MAX];
	struct mk_jid *j;

	if (prepare(host, name, &j) < 0)
		return;
	withdraw(i, name);
	if (j != NULL)
		mk_jid_unref(&j);
}

void mk_claims_each(void (*fn)(void *arg, const char *host), void *arg)
{
	const struct names *all;

	pthread_mutex_lock(&lock);
	all = atomic_load(&names);
	for (uint32_t k = 0; all != NULL && k < all->n; k++)
		fn(arg, all->row[k]->entry.r->claim.host);
	pthread_mutex_unlock(&lock);
}

/* ---- looking them up ------------------------------------------------------------------- */

/* d: the domain that the address is at, or below. */
static bool found(const struct named *x, struct mk_domain *d, struct mk_claim_at *out)
{
	if (!is_in_force(x->entry.inst, d))
		return false;
	*out = (struct mk_claim_at){ .claim = &x->entry,
		.dispatch = mk_dispatch(x->entry.inst->type),
		.domain = d != NULL && atomic_load(&d->enabled) ? d : NULL, .is_named = true };
	return true;
}

bool mk_claim_of_user(const struct mk_jid *j, struct mk_domain *d, struct mk_claim_at *out)
{
	const struct names *all = atomic_load_explicit(&names, memory_order_acquire);
	const struct named *x = all != NULL && j->local_n != 0 ? find(all, mk_jid_bare(j)) : NULL;

	return x != NULL && found(x, d, out);
}

enum mk_claimed mk_claim_named(const struct mk_jid *j, struct mk_claim_at *out)
{
	const struct names *all = atomic_load_explicit(&names, memory_order_acquire);
	const struct named *x = all != NULL ? find(all, mk_jid_domain(j)) : NULL;

	return x == NULL ? MK_CLAIMED_NOT : found(x, mk_claim_parent(j), out) ? MK_CLAIMED
		: MK_CLAIMED_OFF;
}

enum mk_claimed mk_claim_below(struct mk_str label, struct mk_domain *d, struct mk_claim_at *out)
{
	const struct names *all = atomic_load_explicit(&names, memory_order_acquire);
	char host[MK_CLAIM_HOST_MAX];
	const struct named *x;
	const char *type;

	if (all == NULL || all->below == 0)
		return MK_CLAIMED_NOT;
	snprintf(host, sizeof host, "%.*s.@HOST@", (int)label.n, label.p);
	x = find(all, mk_strz(host));
	type = x != NULL ? x->entry.r->claim.host_type : NULL;
	if (x == NULL || (type != NULL && strcmp(type, d->type->name) != 0) ||
	    (x->entry.inst->type != mk_global_type && x->entry.inst->type != d->type))
		return MK_CLAIMED_NOT;
	return atomic_load(&d->enabled) && found(x, d, out) ? MK_CLAIMED : MK_CLAIMED_OFF;
}

bool mk_claim_elsewhere_has_ended(void)
{
	struct mk_claim_at at;

	return had_elsewhere && !mk_claim_elsewhere(&at);
}

bool mk_claim_elsewhere(struct mk_claim_at *out)
{
	const struct names *all = atomic_load_explicit(&names, memory_order_acquire);

	if (all == NULL || all->elsewhere == NULL)
		return false;
	*out = (struct mk_claim_at){ .claim = &all->elsewhere->entry,
		.dispatch = mk_dispatch(mk_global_type), .is_elsewhere = true };
	return true;
}
