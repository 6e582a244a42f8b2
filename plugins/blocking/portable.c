/*
 * blocking/portable.c - lists that come from another server, or go there (XEP-0227 4.8)
 *
 * They are written as privacy lists, which hold the block list, too. A block list is read as well.
 */
#include "blocking.h"

#include <stdlib.h>

#include <meerkat/status.h>
#include <meerkat/update.h>
#include <meerkat/svc/portable.h>

#include "../lib/elements/elements.h"

static void add_item(const char *jid, void *list)
{
	mk_elem_set(mk_elem_add(list, "item", NULL), "jid", jid);
}

static int write(struct mk_inst *, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p)
{
	struct mk_elem *d;
	uint64_t version;
	enum mk_store_status s = document_read(st, user, &d, &version);

	if (s != MK_STORE_OK)
		return mk_store_code(s);
	if (mk_elem_first(d) != NULL)
		mk_portable_put(p, d);
	if (mk_portable_is_compared(p)) {
		struct mk_elem *list = mk_elem_new(mk_store_arena(st), "blocklist", NS_BLOCKING);
		document_each_blocked(d, add_item, list);
		mk_portable_put(p, list);
	}
	return 0;
}

/* How much of e was taken and left out. */
struct result { uint32_t took, wrong, full; };

struct rule { struct mk_elem *item; int64_t order; uint32_t at; };

static int by_order(const void *a, const void *b)
{
	const struct rule *x = a, *y = b;

	return x->order != y->order ? (x->order > y->order) - (x->order < y->order)
		: (x->at > y->at) - (x->at < y->at);
}

/* ejabberd gives all blocked addresses the order 0, which XEP-0016 forbids. Such a list of n items is
 * numbered anew; items of one order keep their sequence. */
static const struct mk_elem *with_unique_orders(struct mk_arena *a, const struct mk_elem *list, uint32_t n)
{
	struct mk_elem *copy = mk_elem_copy(a, list), *e = mk_elem_first(copy);
	struct rule *v = mk_arena_alloc(a, n * sizeof *v);
	bool has_ties = false;

	for (uint32_t k = 0; k < n; k++, e = mk_elem_next(e)) {
		v[k] = (struct rule){ .item = e, .at = k };
		if (mk_parse_int(mk_strz(mk_elem_attr(e, "order")), 0, UINT32_MAX, &v[k].order) < 0)
			return list;
	}
	qsort(v, n, sizeof *v, by_order);
	for (uint32_t k = 1; k < n; k++)
		has_ties = has_ties || v[k].order == v[k - 1].order;
	for (uint32_t k = 0; has_ties && k < n; k++)
		mk_elem_set_int(v[k].item, "order", k);
	return copy;
}

static void add_lists(struct mk_inst *i, struct mk_arena *a, struct mk_elem *d, const struct mk_elem *e,
	struct result *r)
{
	const struct blocking_conf *conf = mk_inst_conf(i);
	const struct mk_elem *dflt = mk_elem_child(e, "default", NULL);
	const char *name = dflt != NULL ? mk_elem_attr(dflt, "name") : NULL;

	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c)) {
		const uint32_t items = count_children(c);
		if (!mk_elem_is(c, "list", NULL) || mk_elem_first(c) == NULL)
			continue;
		if (document_count(d) + items > conf->max_items)
			r->full++;
		else if (document_put(a, d, with_unique_orders(a, c, items)) != 0)
			r->wrong++;
		else
			r->took++;
	}
	if (name == NULL || document_list(d, name) == NULL || mk_streq(document_default(d), name))
		return;
	document_set_default(d, name);
	/* A sync may bring nothing but another default. */
	r->took += r->took == 0;
}

static void add_blocked(struct mk_inst *i, struct mk_arena *a, struct mk_elem *d, const struct mk_elem *e,
	struct result *r)
{
	const struct blocking_conf *conf = mk_inst_conf(i);
	int64_t room = conf->max_items - document_count(d);
	uint32_t n = count_children(e);
	const char **v;

	v = mk_arena_alloc(a, (n + 1) * sizeof *v);
	n = 0;
	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c)) {
		struct mk_jid *jid = NULL;
		if (!mk_elem_is(c, "item", NULL) || mk_elem_attr(c, "jid") == NULL ||
		    mk_jid_parsez(mk_elem_attr(c, "jid"), &jid) < 0)
			r->wrong++;
		else if (n >= room)
			r->full++;
		else
			v[n++] = mk_arena_strdup(a, mk_jid_full(jid));
		mk_jid_unref(&jid);
	}
	if (n != 0)
		document_block(a, d, v, n);
	r->took += n;
}

static int read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const struct mk_elem *e,
	struct mk_portable *p)
{
	struct mk_arena *a = mk_store_arena(st);
	enum mk_store_status s = MK_STORE_CONFLICT;
	struct result r = { 0 };

	MK_UPDATE(&blocking_table, mk_jid_domain(user), mk_jid_local(user), s == MK_STORE_CONFLICT) {
		struct mk_elem *d;
		uint64_t version;
		r = (struct result){ 0 };
		s = document_read(st, user, &d, &version);
		if (s != MK_STORE_OK)
			break;
		d = mk_elem_copy(a, d);
		(mk_elem_is(e, "blocklist", NULL) ? add_blocked : add_lists)(i, a, d, e, &r);
		struct mk_str text = r.took != 0 ? mk_elem_write(a, d) : MK_STR_NONE;
		if (text.n > LISTS_MAX)
			r = (struct result){ .full = r.took + r.full, .wrong = r.wrong };
		else if (text.n != 0 && !mk_portable_is_trial(p))
			s = document_write(st, user, text, version);
	}
	if (s != MK_STORE_OK)
		return s == MK_STORE_RETRY || s == MK_STORE_CONFLICT ? -MK_EAGAIN : -MK_EIO;
	mk_portable_took(p, r.took);
	mk_portable_left(p, r.wrong, "they break the rules for such lists");
	mk_portable_left(p, r.full, "they are too many for one user (max_items)");
	return 0;
}

static int remove_items(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *e, struct mk_portable *p)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_elem *d;
	uint64_t version;
	uint32_t n = 0;

	if (document_read(st, user, &d, &version) != MK_STORE_OK)
		return -MK_EAGAIN;
	d = mk_elem_copy(a, d);
	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c), n++) {
		struct mk_elem *without_rules = mk_elem_new(a, "list", NS_PRIVACY);

		mk_elem_set(without_rules, "name", mk_elem_attr(c, "name"));
		if (mk_elem_is(c, "item", NULL))
			document_unblock(d, &(const char *){ mk_elem_attr(c, "jid") }, 1);
		else if (mk_elem_is(c, "list", NULL))
			document_put(a, d, without_rules);
		else
			document_set_default(d, NULL);
	}
	mk_portable_took(p, n);
	if (n == 0 || mk_portable_is_trial(p))
		return 0;
	enum mk_store_status s = document_write(st, user,
		mk_elem_first(d) != NULL ? mk_elem_write(a, d) : MK_STR_NONE, version);
	return s == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

int portable_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "query", NS_PRIVACY, 0 },
		{ "blocklist", NS_BLOCKING, 0 }, { 0 } };
	static const struct mk_portable_svc svc = { .size = sizeof svc, .what = "block and privacy lists",
		.takes = takes, .write = write, .read = read, .remove = remove_items,
		.tables = "privacy_lists" };

	return mk_service_offer(i, "portable", 1, &svc);
}
