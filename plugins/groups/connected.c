/*
 * groups/connected.c - finds out which members have a session
 */
#include <meerkat/cluster.h>
#include <stdlib.h>

#include "../lib/text/order.h"
#include "groups.h"

struct search {
	struct addresses users;
	bool *has_session; /* for each; only its user's worker writes it */
};

static void note_session(struct mk_inst *, struct mk_session *s, void *search)
{
	const struct search *x = search;
	const char *bare = mk_jid_full(mk_entity_jid(mk_session_entity(s)));
	const char **found = bsearch(&bare, x->users.v, x->users.n, sizeof *x->users.v, order_texts);

	if (found != NULL)
		x->has_session[found - x->users.v] = true;
}

static bool is_open_in_cluster(const char *address)
{
	struct mk_jid *user = NULL;
	const bool is_open = mk_jid_parsez(address, &user) == 0 && mk_cluster_is_open(user);

	mk_jid_unref(&user);
	return is_open;
}

struct addresses connected_among(struct mk_inst *i, struct mk_store *st, struct addresses users)
{
	struct mk_arena *a = mk_store_arena(st);
	struct search x = { users, mk_arena_alloc(a, users.n + 1) };
	struct addresses found = { mk_arena_alloc(a, (users.n + 1) * sizeof *found.v), 0 };
	char node[MK_CLUSTER_NAME];

	mk_cluster_name(MK_CLUSTER_HERE, node);
	mk_sessions_visit(i, note_session, &x, NULL);
	for (uint32_t k = 0; k < users.n; k++)
		if (x.has_session[k] || (node[0] != '\0' && is_open_in_cluster(users.v[k])))
			found.v[found.n++] = users.v[k];
	return found;
}
