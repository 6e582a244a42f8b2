/*
 * pubsub/hometree.c - the setting `hometree`: node names at the service are paths; in jobs
 *
 * A user's home is /home/DOMAIN/USER. The tree exists only in the names, so a subtree is a range of rows.
 */
#include "pubsub.h"

#define HOMES "/home/"
enum { HOME_DEPTH = 3 };

static bool is_enabled(const struct call *c)
{
	return !c->at.is_account && ((const struct pubsub_conf *)mk_inst_conf(c->inst))->hometree;
}

/* 0 for a name that is no path below HOMES. */
static unsigned depth_of(const char *name)
{
	unsigned n = 0;

	if (strncmp(name, HOMES, strlen(HOMES)) != 0)
		return 0;
	for (const char *p = name; (p = strchr(p, '/')) != NULL; p++, n++)
		if (p[1] == '/' || p[1] == '\0')
			return 0;
	return n;
}

static bool is_in_tree(const struct call *c, const char *name)
{
	return is_enabled(c) && depth_of(name) >= HOME_DEPTH;
}

const char *hometree_parent(struct call *c, const char *name)
{
	if (!is_enabled(c) || depth_of(name) <= HOME_DEPTH)
		return NULL;
	return mk_arena_strndup(c->arena, name, (size_t)(strrchr(name, '/') - name));
}

static bool is_in_own_home(struct call *c, const char *name)
{
	struct mk_str domain = mk_jid_domain(c->by), user = mk_jid_local(c->by);
	const char *home;
	size_t n;

	if (user.n == 0 || !is_in_tree(c, name))
		return false;
	home = mk_arena_printf(c->arena, HOMES "%.*s/%.*s", (int)domain.n, domain.p, (int)user.n, user.p);
	n = strlen(home);
	return strncmp(name, home, n) == 0 && (name[n] == '\0' || name[n] == '/');
}

int hometree_check_new(struct call *c, const char *name)
{
	const char *parent = hometree_parent(c, name);
	struct node n;
	int err;

	if (!is_enabled(c) || c->by == NULL)
		return 0;
	if (!is_admin(c) && !is_in_own_home(c, name))
		return refuse(c, MK_ERR_FORBIDDEN, NULL, NULL);
	err = parent != NULL ? node_own(c, parent, &n) : 0;
	return err == REFUSED ? refuse(c, MK_ERR_FORBIDDEN, NULL, NULL) : err;
}

int hometree_each_below(struct call *c, const char *name, hometree_fn *fn, void *arg)
{
	const char *after = mk_arena_printf(c->arena, "%s/", name);
	const char *end = mk_arena_printf(c->arena, "%s%c", name, '/' + 1);
	int err = is_in_tree(c, name) ? nodes_each(c, NULL, after, end, fn, arg) : 0;

	return err < 0 ? err : 0;
}
