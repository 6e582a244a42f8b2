/*
 * portable/domains.c - the server's domains, and the plugins that have parts of their accounts
 */
#include "inner.h"

#include <meerkat/array.h>
#include <meerkat/domains.h>
#include <stdlib.h>

struct named_domain { struct mk_map_item item; const struct mk_jid *jid; uint64_t number; };

const struct mk_jid *domains_get(const struct domains *l, struct mk_str name)
{
	const struct named_domain *d = MK_MAP_GET(&l->by_name, name, struct named_domain, item);

	return d != NULL ? d->jid : NULL;
}

uint64_t domains_number(const struct domains *l, const struct mk_jid *domain)
{
	const struct named_domain *d = MK_MAP_GET(&l->by_name, mk_jid_domain(domain), struct named_domain,
		item);

	return d != NULL ? d->number : 0;
}

uint64_t *domains_add(struct domains *l, const struct mk_jid *domain)
{
	struct named_domain *d = MK_MAP_GET(&l->by_name, mk_jid_domain(domain), struct named_domain, item);

	if (d != NULL)
		return &d->number;
	d = mk_alloc(sizeof *d);
	d->jid = MK_PUSH(l->v, l->n) = mk_jid_ref(domain);
	mk_map_add(&l->by_name, &d->item, mk_jid_domain(d->jid));
	return &d->number;
}

void domains_free(struct domains *l)
{
	MK_MAP_EACH(n, &l->by_name)
		mk_free(MK_CONTAINER(n, struct named_domain, item.node));
	mk_map_fini(&l->by_name);
	while (l->n > 0)
		mk_jid_unref(&l->v[--l->n]);
	mk_free(l->v);
	l->v = NULL;
}

struct search { const struct mk_jid *only; struct domains found; };

static bool add_if_wanted(const struct mk_jid *domain, void *search)
{
	struct search *s = search;

	if (s->only == NULL || mk_str_eq(mk_jid_domain(s->only), mk_jid_domain(domain)))
		domains_add(&s->found, domain);
	return true;
}

/* Only dynamic domains can be disabled. */
static void add_dynamic(struct search *s)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_domain_info *all;
	uint32_t n = mk_domains_list(a, &all);

	for (uint32_t k = 0; k < n; k++) {
		struct mk_jid *domain = NULL;

		if (mk_jid_parsez(all[k].name, &domain) == 0)
			add_if_wanted(domain, s);
		mk_jid_unref(&domain);
	}
	mk_arena_free(&a);
}

static int by_name(const void *a, const void *b)
{
	const struct mk_jid *const *x = a, *const *y = b;

	return strcmp(mk_jid_full(*x), mk_jid_full(*y));
}

struct domains domains_find(const struct mk_jid *only)
{
	struct search s = { .only = only };

	mk_domains_each(add_if_wanted, &s);
	if (only == NULL || s.found.n == 0)
		add_dynamic(&s);
	if (s.found.n > 1)
		qsort(s.found.v, s.found.n, sizeof(struct mk_jid *), by_name);
	return s.found;
}

struct visit { part_fn *fn; void *arg; };

static bool visit_part(struct mk_inst *giver, const void *fns, void *visit)
{
	const struct visit *v = visit;

	return v->fn(giver, fns, v->arg);
}

void parts_each(const struct mk_jid *domain, part_fn *fn, void *arg)
{
	mk_service_each_stored(mk_jid_domain(domain), "portable", 1, visit_part, &(struct visit){ fn, arg });
}

struct asking { struct mk_store *st; const struct mk_jid *room; int result; };

static bool ask_for_room(struct mk_inst *i, const struct mk_portable_svc *s, void *asking)
{
	struct asking *q = asking;
	struct mk_portable p = HANDLE(.user = q->room, .is_trial = true);

	if (!mk_claim_is_of(i, q->room) || s->find == NULL)
		return true;
	q->result = s->find(i, q->st, q->room, &p);
	return false;
}

int parts_find_room(struct mk_store *st, const struct mk_jid *domain, const struct mk_jid *room)
{
	struct asking q = { st, room, 0 };

	parts_each(domain, ask_for_room, &q);
	return q.result;
}
