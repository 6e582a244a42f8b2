/*
 * s2s/pairs.c - the authorised (sender, recipient) domain pairs of an incoming stream
 *
 * A server may have thousands of domains. Most lookups repeat the previous one, so that is cached.
 */
#include "pairs.h"

#include <search.h>

static int by_text(struct mk_str a, struct mk_str b)
{
	int r = a.n == b.n ? 0 : a.n < b.n ? -1 : 1;

	return r != 0 || a.n == 0 ? r : memcmp(a.p, b.p, a.n);
}

static int compare(const void *one, const void *other)
{
	const struct pair *a = one, *b = other;
	int r = by_text(a->from_name, b->from_name);

	return r != 0 ? r : by_text(a->to_name, b->to_name);
}

struct pair *pairs_find(struct pairs *all, struct mk_str from, struct mk_str to)
{
	const struct pair key = { .from_name = from, .to_name = to };
	void *at;

	if (all->last != NULL && compare(all->last, &key) == 0)
		return all->last;
	at = tfind(&key, &all->tree, compare);
	if (at == NULL)
		return NULL;
	all->last = *(struct pair **)at;
	return all->last;
}

struct pair *pairs_add(struct pairs *all, const struct mk_jid *from, const struct mk_jid *to)
{
	struct pair *p = mk_alloc(sizeof *p);

	p->from = mk_jid_ref(from);
	p->to = mk_jid_ref(to);
	p->from_name = mk_jid_domain(p->from);
	p->to_name = mk_jid_domain(p->to);
	p->record = record_get(mk_jid_full(from));
	p->next = all->first;
	all->first = p;
	all->n++;
	tsearch(p, &all->tree, compare);
	return p;
}

static void pair_free(struct pair *p)
{
	if (p->is_proved)
		record_in(p->record, -1);
	record_put(&p->record);
	mk_jid_unref(&p->from);
	mk_jid_unref(&p->to);
	mk_free(p);
}

void pairs_remove(struct pairs *all, struct pair *p)
{
	struct pair **at = &all->first;

	while (*at != p)
		at = &(*at)->next;
	*at = p->next;
	all->n--;
	all->last = NULL;
	tdelete(p, &all->tree, compare);
	pair_free(p);
}

static void leave_it(void *) { }

void pairs_clear(struct pairs *all)
{
	struct pair *p, *next;

	tdestroy(all->tree, leave_it);
	for (p = all->first; p != NULL; p = next) {
		next = p->next;
		pair_free(p);
	}
	*all = (struct pairs){ .first = NULL };
}
