/*
 * adapter/claim_table.c - the addresses that plugins on other nodes have claimed at run time
 * (mk_claim_open)
 *
 * There are few, such as the domain of a component, which is claimed where it is connected. Every stanza
 * looks here, so readers take no lock: a change publishes a new array, and the old one is freed when no
 * thread can still read it. Any thread.
 */
#include "cluster/adapter/adapter.h"

#include <pthread.h>
#include "domain/claim.h"
#include "base/ban.h"

struct table {
	uint32_t n;
	struct claim {
		char *host;            /* an address, a domain, or "LABEL.@HOST@" */
		size_t host_n, label_n;
		int node;
	} v[];
};
static _Atomic(struct table *) all;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;       /* of writers */

static void table_free(void *p)
{
	struct table *f = p;

	for (uint32_t k = 0; k < f->n; k++)
		mk_free(f->v[k].host);
	mk_free(f);
}

static void add(struct table *f, int node, const char *host, size_t n)
{
	struct claim *c = &f->v[f->n++];

	*c = (struct claim){ .host = mk_strndup(host, n), .host_n = n, .node = node };
	c->label_n = mk_claim_label(c->host);
}

/* Removes the node's claim on host, or all its claims if host is empty. Then adds the claim if is_open. */
static void change(int node, struct mk_str host, bool is_open)
{
	struct table *old, *now;

	pthread_mutex_lock(&lock);
	old = atomic_load(&all);
	now = mk_alloc(sizeof *now + ((old != NULL ? old->n : 0) + 1) * sizeof now->v[0]);
	for (uint32_t k = 0; old != NULL && k < old->n; k++) {
		const struct claim *c = &old->v[k];

		if (c->node != node || (host.n != 0 && !mk_str_eqz(host, c->host)))
			add(now, c->node, c->host, c->host_n);
	}
	if (is_open)
		add(now, node, host.p, host.n);
	if (now->n == 0) {
		mk_free(now);
		now = NULL;
	}
	atomic_store_explicit(&all, now, memory_order_release);
	if (old != NULL)
		mk_quiesce(table_free, old);
	pthread_mutex_unlock(&lock);
}

void mk_adapter_set_claim(int node, struct mk_str host, bool is_open) { change(node, host, is_open); }
void mk_adapter_drop_claims(int node) { change(node, MK_STR_NONE, false); }

static bool matches(const struct mk_jid *j, const struct claim *c)
{
	struct mk_str name = mk_jid_domain(j), host = { c->host, c->host_n };
	size_t n = c->label_n + 1;     /* with its dot */

	if (c->label_n == 0)
		return mk_str_eq(name, host) || mk_str_eq(mk_jid_bare(j), host);
	return name.n > n && memcmp(name.p, c->host, n) == 0 &&
	       mk_domain_find(name.p + n, name.n - n) != NULL;
}

int mk_adapter_find_claim(const struct mk_jid *j)
{
	const struct table *f = atomic_load_explicit(&all, memory_order_acquire);

	for (uint32_t k = 0; f != NULL && k < f->n; k++)
		if (matches(j, &f->v[k]))
			return f->v[k].node;
	return MK_CLAIMED_NOWHERE;
}
