/*
 * convert/groups.c - collects groups, and writes each account's memberships
 */
#include "groups.h"

#include <meerkat/svc/groups.h>

#include "base/map.h"
#include "base/ban.h"

struct group { struct mk_map_item item; const char *name, *title; bool is_everybody, is_written; };
struct membership { struct membership *next; struct group *group; };
/* An account, or a domain with its groups of everybody. */
struct member { struct mk_map_item item; struct membership *first; bool is_written; };

static struct mk_arena *arena;
static struct mk_map groups;           /* by "HOST/NAME"                        */
static struct mk_map members;          /* by address                            */

static struct mk_str key_of(const char *host, const char *name)
{
	if (arena == NULL)
		arena = mk_arena_new();
	return mk_strz(mk_arena_printf(arena, "%s/%s", host, name));
}

static void join(struct group *g, struct mk_str address)
{
	struct member *m = MK_MAP_GET(&members, address, struct member, item);
	struct membership **at;

	if (m == NULL) {
		m = mk_arena_alloc(arena, sizeof *m);
		mk_map_add(&members, &m->item, mk_strz(mk_arena_strndup(arena, address.p, address.n)));
	}
	for (at = &m->first; *at != NULL; at = &(*at)->next)
		if ((*at)->group == g)
			return;
	*at = mk_arena_alloc(arena, sizeof **at);
	(*at)->group = g;
}

void groups_add(const char *host, const char *name, const char *title, bool is_everybody)
{
	struct mk_str key = key_of(host, name);
	char *own_name;
	struct group *g;

	if (mk_map_get(&groups, key) != NULL)
		return;
	if (*title == '\0')
		title = name;
	if (!mk_utf8_valid(key.p, key.n) || !mk_utf8_valid(title, strlen(title))) {
		out_left("groups whose names are not UTF-8");
		return;
	}
	/* A name here has no '/'. Escaping '%', too, keeps different names different. */
	own_name = mk_arena_alloc(arena, 3 * strlen(name) + 1);
	if (strpbrk(name, "/%") != NULL)
		mk_percent_encode(own_name, mk_strz(name), " ");
	else
		memcpy(own_name, name, strlen(name) + 1);
	g = mk_arena_alloc(arena, sizeof *g);
	*g = (struct group){ .name = own_name, .title = mk_arena_strdup(arena, title),
		.is_everybody = is_everybody };
	mk_map_add(&groups, &g->item, key);
	if (is_everybody)
		join(g, mk_strz(host));
}

void groups_add_member(const char *host, const char *name, const char *jid)
{
	struct group *g = MK_MAP_GET(&groups, key_of(host, name), struct group, item);
	struct mk_jid *user = NULL;

	if (g == NULL)
		out_left("members of groups that are not taken");
	else if (mk_jid_parsez(jid, &user) < 0 || mk_jid_local(user).n == 0 || !mk_jid_is_bare(user) ||
	         !mk_str_eqz(mk_jid_domain(user), host))
		out_left("members of groups who are not accounts of the group's domain");
	else if (!g->is_everybody)
		join(g, mk_jid_bare(user));
	mk_jid_unref(&user);
}

static void add_memberships(struct mk_elem *list, const char *address)
{
	struct member *m = MK_MAP_GET(&members, mk_strz(address), struct member, item);

	if (m == NULL)
		return;
	m->is_written = true;
	for (const struct membership *x = m->first; x != NULL; x = x->next) {
		struct mk_elem *e = mk_elem_add(list, "group", NULL);

		mk_elem_set(e, "name", x->group->name);
		mk_elem_set(e, "title", x->group->title);
		mk_elem_set(e, "everybody", x->group->is_everybody ? "true" : "false");
		x->group->is_written = true;
	}
}

void groups_of_account(const char *user, const char *host)
{
	struct mk_elem *list;
	struct mk_arena *a;

	if (members.count == 0)
		return;
	a = mk_arena_new();
	list = mk_elem_new(a, "groups", MK_NS_PORTABLE_GROUPS);
	add_memberships(list, host);
	add_memberships(list, mk_arena_printf(a, "%s@%s", user, host));
	if (mk_elem_first(list) != NULL)
		mk_portable_put(out, list);
	mk_arena_free(&a);
}

void groups_end(void)
{
	MK_MAP_EACH(n, &members) {
		const struct member *m = (const struct member *)n;

		if (!m->is_written && !m->first->group->is_everybody)
			out_left("members of groups who have no account in the source");
	}
	MK_MAP_EACH(n, &groups)
		if (!((const struct group *)n)->is_written)
			out_left("groups without accounts");
	mk_map_fini(&members);
	mk_map_fini(&groups);
	mk_arena_free(&arena);
}
