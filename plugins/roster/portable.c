/*
 * roster/portable.c - contacts that come from another server, or go there (XEP-0227 4.4, 4.9)
 */
#include "roster.h"

#include <meerkat/svc/portable.h>

#include "../lib/elements/elements.h"

#define NS_PIE "urn:xmpp:pie:0"

#define STEP 500                       /* items in one transaction              */

/* ---- writing ------------------------------------------------------------------------------- */

struct writing { struct mk_arena *arena; struct mk_elem *query; struct mk_portable *p; };

static void add_item(const struct mk_roster_item *item, void *arg)
{
	const struct writing *w = arg;

	if (item->flags & MK_ROSTER_LISTED)
		roster_item_add(w->query, item->contact, item->flags, item->name, item->groups,
			item->groups_n);
}

static void put_request(const struct mk_roster_item *item, void *arg)
{
	const struct writing *w = arg;
	struct mk_elem *e;

	/* The content of an oversized request was not stored. */
	if (mk_elem_read(w->arena, item->request, &e) < 0)
		e = mk_elem_new(w->arena, "presence", "jabber:client");
	mk_elem_set(e, "type", "subscribe");
	mk_elem_set(e, "from", item->contact);
	mk_portable_put(w->p, e);
}

static int write(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p)
{
	struct writing w = { mk_store_arena(st), mk_elem_new(mk_store_arena(st), "query", NS_ROSTER), p };
	int r = roster_items(i, st, user, MK_ROSTER_LISTED, add_item, &w);

	if (r == 0 && mk_elem_first(w.query) != NULL)
		mk_portable_put(p, w.query);
	return r < 0 ? r : roster_items(i, st, user, MK_ROSTER_PENDING, put_request, &w);
}

/* ---- reading ------------------------------------------------------------------------------- */

static uint32_t flags_of(const struct mk_elem *e)
{
	const char *s = mk_elem_attr(e, "subscription"), *approved = mk_elem_attr(e, "approved");
	uint32_t flags = mk_streq(s, "both") ? MK_ROSTER_TO | MK_ROSTER_FROM
		: mk_streq(s, "to") ? MK_ROSTER_TO : mk_streq(s, "from") ? MK_ROSTER_FROM : 0;

	if (mk_streq(mk_elem_attr(e, "ask"), "subscribe") && !(flags & MK_ROSTER_TO))
		flags |= MK_ROSTER_ASK;
	if (mk_streq(approved, "true") || mk_streq(approved, "1"))
		flags |= MK_ROSTER_APPROVED;
	return flags;
}

static void read_names(const struct roster_conf *c, struct mk_arena *a, const struct mk_elem *e,
	struct mk_roster_item *item, struct mk_portable *p)
{
	static const char too_long[] = "only a name or a group, which is too long (max_name)";
	const char *name = mk_elem_attr(e, "name"), **groups;
	uint32_t n = count_children(e);

	if (name != NULL && strlen(name) > (size_t)c->max_name)
		mk_portable_left(p, 1, too_long);
	else if (name != NULL && *name != '\0')
		item->name = name;
	item->groups = groups = mk_arena_alloc(a, (n + 1) * sizeof *groups);
	for (const struct mk_elem *g = mk_elem_first(e); g != NULL; g = mk_elem_next(g)) {
		struct mk_str text = mk_elem_text(g);
		uint32_t k = 0;
		while (k < item->groups_n && !mk_str_eqz(text, groups[k]))
			k++;
		if (!mk_elem_is(g, "group", NULL) || text.n == 0 || k < item->groups_n)
			continue;
		if (text.n > (size_t)c->max_name)
			mk_portable_left(p, 1, too_long);
		else if (item->groups_n >= c->max_groups)
			mk_portable_left(p, 1, "only a group, since the contact has too many (max_groups)");
		else
			groups[item->groups_n++] = mk_arena_strndup(a, text.p, text.n);
	}
}

/* The bare address; NULL: it is invalid, or the user's own. */
static struct mk_jid *contact_of(const char *text, const struct mk_jid *user)
{
	struct mk_jid *full, *bare;

	if (text == NULL || mk_jid_parsez(text, &full) < 0)
		return NULL;
	bare = mk_jid_to_bare(full);
	mk_jid_unref(&full);
	if (mk_jid_eq(bare, user))
		mk_jid_unref(&bare);
	return bare;
}

static int store(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct roster_new *v,
	uint32_t n, struct mk_portable *p)
{
	uint32_t full = 0;
	int r = n == 0 || mk_portable_is_trial(p) ? 0 : roster_put_all(i, st, user, v, n,
		mk_portable_is_new(p), &full);

	for (uint32_t k = 0; k < n; k++)
		mk_jid_unref(&v[k].contact);
	if (r == 0) {
		mk_portable_took(p, n - full);
		mk_portable_left(p, full, "the roster has no room for more (max_items, max_requests)");
	}
	return r;
}

/* Whether it is among the first n; it takes the place of that one. */
static bool is_again(struct roster_new *v, uint32_t n)
{
	for (uint32_t k = 0; k < n; k++)
		if (mk_jid_eq(v[k].contact, v[n].contact)) {
			mk_jid_unref(&v[k].contact);
			v[k] = v[n];
			return true;
		}
	return false;
}

/* Prosody writes a request in the namespace of the document. */
static const struct mk_elem *as_stanza(struct mk_arena *a, const struct mk_elem *e)
{
	struct mk_elem *presence;

	if (!mk_elem_is(e, "presence", NS_PIE))
		return e;
	presence = mk_elem_new(a, "presence", "jabber:client");
	mk_elem_set(presence, "from", mk_elem_attr(e, "from"));
	mk_elem_set(presence, "type", mk_elem_attr(e, "type"));
	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c))
		if (mk_streq(mk_elem_xmlns(c), NS_PIE))
			mk_elem_add_text(presence, mk_elem_name(c), NULL, mk_elem_text(c));
		else
			mk_elem_adopt(presence, mk_elem_copy(a, c));
	return presence;
}

static int read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const struct mk_elem *e,
	struct mk_portable *p)
{
	struct mk_arena *a = mk_store_arena(st);
	struct roster_new *v = mk_arena_alloc(a, STEP * sizeof *v);
	uint32_t n = 0;
	int r = 0;

	if (mk_elem_is(e, "presence", NULL)) {
		v[0] = (struct roster_new){ contact_of(mk_elem_attr(e, "from"), user), true,
			{ .request = mk_elem_write(a, as_stanza(a, e)) } };
		if (!mk_streq(mk_elem_attr(e, "type"), "subscribe") || v[0].contact == NULL) {
			mk_jid_unref(&v[0].contact);
			mk_portable_left(p, 1, "presence that is no request for a subscription");
			return 0;
		}
		return store(i, st, user, v, 1, p);
	}
	for (const struct mk_elem *c = mk_elem_first(e); c != NULL && r == 0; c = mk_elem_next(c)) {
		if (!mk_elem_is(c, "item", NS_ROSTER) || mk_streq(mk_elem_attr(c, "subscription"), "remove"))
			continue;
		v[n] = (struct roster_new){ .contact = contact_of(mk_elem_attr(c, "jid"), user) };
		if (v[n].contact == NULL) {
			mk_portable_left(p, 1, "the address is none, or the user's own");
			continue;
		}
		v[n].item.flags = flags_of(c);
		read_names(mk_inst_conf(i), a, c, &v[n].item, p);
		if (is_again(v, n))
			mk_portable_left(p, 1, "the same contact again");
		else if (++n == STEP) {
			r = store(i, st, user, v, n, p);
			n = 0;
		}
	}
	return r < 0 ? r : store(i, st, user, v, n, p);
}

/* A request and a contact are one item here, and two in a document. */
static int drop(struct mk_roster_item *item, void *is_request)
{
	item->flags &= *(const bool *)is_request ? ~(uint32_t)MK_ROSTER_PENDING : MK_ROSTER_PENDING;
	if (!(item->flags & MK_ROSTER_LISTED)) {
		item->name = NULL;
		item->groups_n = 0;
	}
	return MK_ROSTER_WRITE;
}

static int remove_one(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const char *jid,
	bool is_request, struct mk_portable *p)
{
	struct mk_jid *contact = contact_of(jid, user);
	struct mk_roster_change *c = NULL;
	int r = contact == NULL || mk_portable_is_trial(p) ? 0
		: roster_change(i, st, user, contact, drop, &is_request, &c);

	/* The source has told the contact already, and has that side's item, too. roster_apply would cancel
	 * the subscriptions of an item that was listed. */
	if (c != NULL) {
		c->old_flags &= ~(uint32_t)MK_ROSTER_LISTED;
		roster_apply_later(i, &c);
	}
	mk_jid_unref(&contact);
	mk_portable_took(p, r >= 0);
	mk_portable_left(p, r == -MK_EPERM, "another plugin gives these contacts, so they stay");
	return r >= 0 || r == -MK_EPERM ? 0 : r;
}

static int remove_items(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *e, struct mk_portable *p)
{
	int r = 0;

	if (mk_elem_is(e, "presence", NULL))
		return remove_one(i, st, user, mk_elem_attr(e, "from"), true, p);
	for (const struct mk_elem *c = mk_elem_first(e); c != NULL && r == 0; c = mk_elem_next(c))
		r = remove_one(i, st, user, mk_elem_attr(c, "jid"), false, p);
	return r;
}

int roster_portable_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "query", NS_ROSTER, 1 },
		{ "presence", "jabber:client", 0 }, { "presence", NS_PIE, 0 }, { 0 } };
	static const struct mk_portable_svc svc = { .size = sizeof svc, .what = "contacts", .takes = takes,
		.write = write, .read = read, .remove = remove_items,
		.tables = "roster" };

	return mk_service_offer(i, "portable", 1, &svc);
}
