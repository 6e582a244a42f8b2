/*
 * groups/portable.c - the groups of an account or a room in exports and imports
 *
 *	<groups xmlns='urn:meerkat:portable:groups'>
 *	  <group name='staff' title='Staff' everybody='false'/>
 *	</groups>
 *
 * The first member creates the group. An import adds nobody to a group that an operator has created here,
 * because that would show people to each other who were not contacts before.
 */
#include <meerkat/svc/portable.h>

#include "groups.h"

static bool is_room(const struct mk_jid *member) { return mk_claim_domain(member).n != 0; }

static struct group_id id_in(const struct mk_jid *member, const struct mk_elem *e)
{
	return (struct group_id){ is_room(member) ? mk_claim_domain(member) : mk_jid_domain(member),
		mk_elem_attr(e, "name") };
}

static bool has(const struct group *g, const struct mk_jid *member)
{
	return is_room(member) ? addresses_have(g->rooms, mk_jid_bare(member))
		: index_has_member(g->id, mk_jid_bare(member));
}

static int set(struct mk_inst *i, struct mk_store *st, struct group_id id, const struct mk_jid *member,
	bool is_in)
{
	return (is_room(member) ? group_set_room : group_set_member)(i, st, id, mk_jid_full(member), is_in);
}

static int write_groups(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	struct mk_portable *p)
{
	struct groups all = is_room(user) ? index_list(mk_store_arena(st), mk_claim_domain(user))
		: index_list_for(mk_store_arena(st), user);
	struct mk_elem *list = mk_elem_new(mk_store_arena(st), "groups", MK_NS_PORTABLE_GROUPS);

	for (uint32_t k = 0; k < all.n; k++) {
		struct mk_elem *e;

		if (!has(&all.v[k], user))
			continue;
		e = mk_elem_add(list, "group", NULL);
		mk_elem_set(e, "name", all.v[k].id.name);
		mk_elem_set(e, "title", all.v[k].title);
		mk_elem_set(e, "everybody", all.v[k].flags & GROUP_EVERYBODY ? "true" : "false");
	}
	if (mk_elem_first(list) != NULL)
		mk_portable_put(p, list);
	return 0;
}

static int join(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const struct mk_elem *e,
	bool is_trial)
{
	const struct group_id id = id_in(user, e);
	const char *title = mk_elem_attr(e, "title") != NULL ? mk_elem_attr(e, "title") : id.name;
	uint32_t flags = GROUP_IMPORTED |
		(mk_streq(mk_elem_attr(e, "everybody"), "true") ? GROUP_EVERYBODY : 0);
	struct group g;
	int r = 0;

	if (!mk_elem_is(e, "group", MK_NS_PORTABLE_GROUPS) || id.name == NULL ||
	    !group_name_is_valid(id.name))
		return -MK_EINVAL;
	if (!index_get(mk_store_arena(st), id, false, &g)) {
		if (is_trial)
			return 0;
		/* Another thread of the import may create it, too. */
		r = group_create(i, st, id, title, flags);
		if (!index_get(mk_store_arena(st), id, false, &g))
			return r < 0 ? r : -MK_EAGAIN;
	}
	if (((g.flags | GROUP_IMPORTED) & ~(uint32_t)GROUP_COPY) != flags)
		return -MK_EEXIST;
	if (!(g.flags & (GROUP_IMPORTED | GROUP_EVERYBODY)))
		return has(&g, user) ? 0 : -MK_EEXIST;
	if (!(g.flags & GROUP_IMPORTED))
		return is_room(user) && !is_trial ? set(i, st, id, user, true) : 0;
	if (is_trial)
		return 0;
	r = mk_streq(g.title, title) ? 0 : group_retitle(i, st, &g, title);
	return r < 0 ? r : set(i, st, id, user, true);
}

static int read_groups(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *list, struct mk_portable *p)
{
	for (const struct mk_elem *e = mk_elem_first(list); e != NULL; e = mk_elem_next(e)) {
		int r = join(i, st, user, e, mk_portable_is_trial(p));

		if (r == 0)
			mk_portable_took(p, 1);
		else if (r == -MK_EINVAL)
			mk_portable_left(p, 1, GROUP_NAME_RULE);
		else if (r == -MK_EEXIST)
			mk_portable_left(p, 1, "a different group of that name exists here");
		else if (r == -MK_ELIMIT)
			mk_portable_left(p, 1, "more than max_members or max_groups of the plugin groups");
		else
			return -MK_EAGAIN;
	}
	return 0;
}

/* Memberships of a room are taken back at once. At a member's next login, that would also take the
 * affiliation that the import gives her in the meantime. */
static int leave(struct mk_inst *i, struct mk_store *st, struct group_id id, const struct mk_jid *member)
{
	struct group g;
	int r = set(i, st, id, member, false);

	if (r == 0 && is_room(member) && index_get(mk_store_arena(st), id, true, &g))
		r = rooms_update_all(i, st, g.members);
	return r == -MK_ELIMIT ? 0 : r;
}

static int remove_groups(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *list, struct mk_portable *p)
{
	for (const struct mk_elem *e = mk_elem_first(list); e != NULL; e = mk_elem_next(e)) {
		const struct group_id id = id_in(user, e);

		if (mk_streq(mk_elem_attr(e, "everybody"), "true") && !is_room(user))
			mk_portable_left(p, 1, "a group of everybody stays until 'group delete'");
		else if (!mk_portable_is_trial(p) && leave(i, st, id, user) < 0)
			return -MK_EAGAIN;
		else
			mk_portable_took(p, 1);
	}
	return mk_portable_is_trial(p) || is_room(user) || rooms_update(i, st, user) == 0 ? 0 : -MK_EAGAIN;
}

int portable_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "groups", MK_NS_PORTABLE_GROUPS, 1 }, { 0 } };
	static const struct mk_portable_svc svc = { .size = sizeof svc, .what = "group memberships",
		.takes = takes, .write = write_groups, .read = read_groups, .remove = remove_groups,
		.of_rooms = true, .write_room = write_groups };

	return mk_service_offer(i, "portable", 1, &svc);
}
