/*
 * roster/given.c - contacts that other plugins give (svc:roster-more/1)
 *
 * In jobs. These contacts are not stored in the table, and are merged in when a roster is read. If
 * the user has the same contact, the item has the user's name for it, and the groups of both.
 */
#include "roster.h"

#include <meerkat/export.h>
#include <stdlib.h>

struct given { struct given *next; struct mk_roster_item *item; };
struct reading {
	struct mk_arena *arena;
	struct mk_store *st;
	const struct mk_jid *user, *contact;
	struct given *first;
	uint32_t n;
	bool forbids_naming;           /* a plugin that gave one of them does   */
	int err;
};

static void take(const struct mk_roster_item *item, void *arg)
{
	struct reading *r = arg;
	struct given *g = mk_arena_alloc(r->arena, sizeof *g);

	g->item = roster_item_keep(r->arena, item);
	g->item->flags = (item->flags & (MK_ROSTER_TO | MK_ROSTER_FROM)) | MK_ROSTER_LISTED;
	g->next = r->first;
	r->first = g;
	r->n++;
}

static bool ask_giver(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_roster_more_svc *svc = fns;
	struct reading *r = arg;
	uint32_t before = r->n;

	if (svc->contacts != NULL && svc->wants(giver))
		r->err = svc->contacts(giver, r->st, r->user, r->contact, take, r);
	if (r->n != before && !svc->allows_naming)
		r->forbids_naming = true;
	return r->err == 0;
}

static int read_given(struct mk_inst *i, struct reading *r)
{
	r->arena = mk_store_arena(r->st);
	mk_service_each(i, mk_jid_domain(r->user), "roster-more", 1, ask_giver, r);
	return r->err;
}

struct coverage { const struct mk_jid *user; enum roster_more more; };

static bool ask_coverage(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_roster_more_svc *svc = fns;
	struct coverage *c = arg;

	if (!svc->wants(giver))
		return true;
	if (svc->covers == NULL)
		c->more = ROSTER_MORE_ALWAYS;
	else if (svc->covers(giver, c->user))
		c->more = ROSTER_MORE_FOR_NOW;
	return c->more != ROSTER_MORE_ALWAYS;
}

enum roster_more roster_more(struct mk_inst *i, const struct mk_jid *user)
{
	struct coverage c = { user, ROSTER_MORE_NONE };

	mk_service_each(i, mk_jid_domain(user), "roster-more", 1, ask_coverage, &c);
	return c.more;
}

static bool has_group(const struct mk_roster_item *item, uint32_t n, const char *group)
{
	for (uint32_t k = 0; k < n; k++)
		if (strcmp(item->groups[k], group) == 0)
			return true;
	return false;
}

/* own: as it is stored; borrowed. */
static struct mk_roster_item merged(struct mk_arena *a, const struct mk_roster_item *own,
	const struct mk_roster_item *given)
{
	struct mk_roster_item both = *own;
	const char **groups = mk_arena_alloc(a, (own->groups_n + given->groups_n + 1) * sizeof *groups);

	/* An existing subscription has no pending request in that direction. */
	both.flags |= given->flags;
	if (given->flags & MK_ROSTER_TO)
		both.flags &= ~(uint32_t)MK_ROSTER_ASK;
	if (given->flags & MK_ROSTER_FROM)
		both.flags &= ~(uint32_t)MK_ROSTER_PENDING;
	if (both.name == NULL)
		both.name = given->name;
	if (own->groups_n != 0)
		memcpy(groups, own->groups, own->groups_n * sizeof *groups);
	both.groups = groups;
	for (uint32_t k = 0; k < given->groups_n; k++)
		if (!has_group(own, own->groups_n, given->groups[k]))
			groups[both.groups_n++] = given->groups[k];
	return both;
}

int roster_is_given(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact)
{
	struct reading r = { .st = st, .user = user, .contact = contact };
	int err = read_given(i, &r);

	return err < 0 ? err : r.n != 0;
}

int roster_have_subscriber(struct mk_inst *i, struct mk_store *st, const struct mk_jid *const *users,
	uint32_t n, const struct mk_jid *contact, bool *out)
{
	int err = roster_have_stored_subscriber(i, st, users, n, contact, out);

	for (uint32_t k = 0; err == 0 && k < n; k++) {
		struct reading r = { .st = st, .user = users[k], .contact = contact };

		/* After a giver's failure, the caller asks for that user alone. */
		if (!out[k] && read_given(i, &r) == 0)
			for (const struct given *g = r.first; g != NULL; g = g->next)
				out[k] |= (g->item->flags & MK_ROSTER_FROM) != 0;
	}
	return err;
}

/* The givers are asked after the write. If one ends later than that, the item is read again anyway. */
int roster_change_stored(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact, mk_roster_change_fn *fn, void *arg)
{
	struct mk_roster_change *c = NULL;
	int r = roster_change_own(i, st, user, contact, fn, arg, &c);

	if (c != NULL && roster_is_given(i, st, user, contact) <= 0)
		roster_apply_later(i, &c);
	roster_change_free(&c);
	return r;
}

int roster_get_all(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact, struct mk_roster_item *out)
{
	struct reading r = { .st = st, .user = user, .contact = contact };
	int own = roster_get(i, st, user, contact, out), err;

	if (own < 0 && own != -MK_ENOENT)
		return own;
	err = read_given(i, &r);
	if (err < 0)
		return err;
	if (r.first == NULL)
		return own;
	*out = own == 0 ? merged(r.arena, out, r.first->item) : *r.first->item;
	for (const struct given *g = r.first->next; g != NULL; g = g->next)
		*out = merged(r.arena, out, g->item);
	return 0;
}

/* ---- naming ----------------------------------------------------------------------------- */

struct naming { struct mk_arena *arena; struct mk_roster_item wish, given, own; };

/* A request is over once it has what it asked for. */
static void set_subscription(struct mk_roster_item *item, uint32_t flags)
{
	item->flags = (item->flags & ~(uint32_t)(MK_ROSTER_TO | MK_ROSTER_FROM)) | flags;
	if (flags & MK_ROSTER_TO)
		item->flags &= ~(uint32_t)MK_ROSTER_ASK;
	if (flags & MK_ROSTER_FROM)
		item->flags &= ~(uint32_t)(MK_ROSTER_PENDING | MK_ROSTER_APPROVED);
}

/* Clients send the given groups back. Those are not stored, so that they end with the membership. */
static int set_name(struct mk_roster_item *item, void *arg)
{
	struct naming *n = arg;
	const char **groups = mk_arena_alloc(n->arena, (n->wish.groups_n + 1) * sizeof *groups);
	uint32_t count = 0;

	for (uint32_t k = 0; k < n->wish.groups_n; k++)
		if (!has_group(&n->given, n->given.groups_n, n->wish.groups[k]) ||
		    has_group(item, item->groups_n, n->wish.groups[k]))
			groups[count++] = n->wish.groups[k];
	if (n->wish.flags & MK_ROSTER_LISTED)
		set_subscription(item, n->wish.flags);
	item->flags |= MK_ROSTER_LISTED;
	item->name = n->wish.name;
	item->groups = groups;
	item->groups_n = count;
	n->own = *item;
	return MK_ROSTER_PUSH;
}

int roster_name(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *contact, const struct mk_roster_item *wish, struct mk_roster_change **out)
{
	struct reading r = { .st = st, .user = user, .contact = contact };
	struct naming n = { .arena = mk_store_arena(st), .wish = *wish };
	struct mk_roster_item both;
	int err = read_given(i, &r);

	if (err < 0)
		return err;
	if (r.forbids_naming)
		return -MK_EPERM;
	for (const struct given *g = r.first; g != NULL; g = g->next)
		n.given = merged(n.arena, &n.given, g->item);
	err = roster_change_own(i, st, user, contact, set_name, &n, out);
	if (err < 0 || r.n == 0)
		return err;
	/* Clients and memory get the merged item. */
	both = merged(n.arena, &n.own, &n.given);
	both = *roster_item_keep((*out)->arena, &both);
	(*out)->flags = both.flags;
	(*out)->old_flags |= n.given.flags;
	(*out)->name = both.name;
	(*out)->groups = both.groups;
	(*out)->groups_n = both.groups_n;
	return 0;
}

/* ---- all of them ------------------------------------------------------------------------ */

struct merging {
	struct mk_arena *arena;
	struct mk_roster_item **v;     /* by address; NULL once reported        */
	const char **address;
	uint32_t n, flags;
	void (*fn)(const struct mk_roster_item *item, void *arg);
	void *arg;
};

static int by_address(const void *a, const void *b)
{
	return strcmp((*(struct mk_roster_item *const *)a)->contact,
		(*(struct mk_roster_item *const *)b)->contact);
}

static int compare_text(const void *key, const void *at) { return strcmp(key, *(const char *const *)at); }

static void tell_own(const struct mk_roster_item *item, void *arg)
{
	struct merging *m = arg;
	const char **at = bsearch(item->contact, m->address, m->n, sizeof *m->address, compare_text);
	struct mk_roster_item both = *item;

	if (at != NULL) {
		both = merged(m->arena, item, m->v[at - m->address]);
		m->v[at - m->address] = NULL;
	}
	if (both.flags & m->flags)
		m->fn(&both, m->arg);
}

int roster_items_all(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, bool is_stored,
	uint32_t flags, void (*fn)(const struct mk_roster_item *item, void *arg), void *arg)
{
	struct reading r = { .st = st, .user = user };
	struct merging m = { .flags = flags, .fn = fn, .arg = arg };
	int err = read_given(i, &r);

	if (err < 0)
		return err;
	if (r.n == 0)
		return is_stored ? roster_items(i, st, user, flags, fn, arg) : 0;
	m.arena = r.arena;
	m.v = mk_arena_alloc(r.arena, r.n * sizeof *m.v);
	m.address = mk_arena_alloc(r.arena, r.n * sizeof *m.address);
	/* The list has the last one first. The contacts of one group come in order. */
	bool is_sorted = true;
	uint32_t left = r.n;

	for (const struct given *g = r.first; g != NULL; g = g->next) {
		m.v[--left] = g->item;
		is_sorted = is_sorted && (g->next == NULL || by_address(&g->next->item, &g->item) <= 0);
	}
	if (!is_sorted)
		qsort(m.v, r.n, sizeof *m.v, by_address);
	/* A contact may be given several times. */
	m.n = 1;
	for (uint32_t k = 1; k < r.n; k++)
		if (by_address(&m.v[m.n - 1], &m.v[k]) == 0)
			*m.v[m.n - 1] = merged(r.arena, m.v[m.n - 1], m.v[k]);
		else
			m.v[m.n++] = m.v[k];
	for (uint32_t k = 0; k < m.n; k++)
		m.address[k] = m.v[k]->contact;
	if (is_stored)
		err = roster_items(i, st, user, UINT32_MAX, tell_own, &m);
	for (uint32_t k = 0; err == 0 && k < m.n; k++)
		if (m.v[k] != NULL && (m.v[k]->flags & flags))
			fn(m.v[k], arg);
	return err;
}

/* ---- for `storage export` (meerkat/export.h) ----------------------------------------------- */

static bool is_complete(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_roster_more_svc *svc = fns;
	struct reading *r = arg;

	if (svc->is_incomplete != NULL && svc->is_incomplete(giver))
		r->err = -MK_EIO;
	return r->err == 0;
}

static int export_given(struct mk_inst *i, const struct mk_export *e)
{
	static const struct mk_column columns[] = { { "contact", MK_TEXT, 0 }, { "name", MK_TEXT, 0 },
		{ "groups", MK_TEXT, 0 }, { 0 } };
	/* Only the form of the rows, which are not stored. */
	static const struct mk_table form = { .size = sizeof form, .name = "group_contact",
		.columns = columns };
	struct reading r = { .st = e->st, .user = e->user };

	mk_service_each(i, mk_jid_domain(e->user), "roster-more", 1, is_complete, &r);
	if (r.err == 0)
		read_given(i, &r);
	for (const struct given *g = r.first; g != NULL && r.err == 0; g = g->next) {
		const struct mk_roster_item *item = g->item;
		const struct mk_value v[] = { mk_textz(item->contact),
			item->name != NULL ? mk_textz(item->name) : mk_absent(),
			mk_text(roster_groups_join(r.arena, item->groups, item->groups_n)) };

		r.err = e->add(e->arg, &form, &(struct mk_row){ .v = v, .n = sizeof v / sizeof *v });
	}
	return r.err;
}

int roster_export_start(struct mk_inst *i)
{
	static const struct mk_export_svc svc = { sizeof svc, export_given };

	return mk_service_offer(i, MK_EXPORT, 1, &svc);
}
