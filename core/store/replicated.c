/*
 * store/replicated.c - see replicated.h
 *
 * The list changes only on the main thread, while no tunnel is open and no command runs. A server that is
 * not a node may have several entries; the oldest one is the database that it brings into a cluster.
 */
#include "store/replicated.h"

#include "base/cluster_ops.h"
#include "store/inner.h"
#include "base/ban.h"

struct entry { struct entry *next; const struct mk_replicated_ops *ops; struct mk_backend_db *db; };

static struct {
	const struct mk_config *config;
	bool is_upgrade;
	struct mk_replicated_node node;
	struct entry *first;
} all;

void mk_replicated_prepare(const struct mk_config *c, bool is_upgrade)
{
	all.config = c;
	all.is_upgrade = is_upgrade;
}

void mk_replicated_recover(void) { all.node.recovers = true; }

bool mk_replicated_has(const struct mk_table *t)
{
	const struct mk_table_info *info = mk_table_find(t);

	return all.first != NULL && info != NULL && info->backend->db == all.first->db;
}

int mk_replicated_open(const struct mk_replicated_ops *ops, struct mk_backend_db *db, struct mk_diag *d,
	const struct mk_replicated_node **node_out)
{
	struct entry **end = &all.first;

	if (all.config != NULL && all.config->cluster.name != NULL) {
		if (all.first != NULL) {
			mk_diag_add(d, "a cluster can have only one backend with a copy on each node");
			return -MK_EINVAL;
		}
		int r = mk_cluster_linked->tunnels_open(all.config, all.is_upgrade, d, &all.node);
		if (r < 0)
			return r;
	}
	while (*end != NULL)
		end = &(*end)->next;
	*end = mk_alloc(sizeof **end);
	**end = (struct entry){ .ops = ops, .db = db };
	*node_out = &all.node;
	return 0;
}

int mk_replicated_listen(struct mk_diag *d)
{
	return all.node.name != NULL ? mk_cluster_linked->tunnels_listen(d) : 0;
}

int mk_replicated_dial(const char *address, const struct mk_greeting *g, struct mk_greeting *answer_out)
{
	return all.node.name != NULL ? mk_cluster_linked->tunnels_dial(address, g, answer_out) : -MK_ENOENT;
}

void mk_replicated_close(struct mk_backend_db *db)
{
	struct entry **at = &all.first;

	while (*at != NULL && (*at)->db != db)
		at = &(*at)->next;
	if (*at == NULL)
		return;
	if (all.node.name != NULL) {
		mk_cluster_linked->tunnels_close();
		all.node = (struct mk_replicated_node){ 0 };
	}
	struct entry *e = *at;
	*at = e->next;
	mk_free(e);
}

int mk_replicated_accept(const struct mk_greeting *g, struct mk_greeting *answer_out)
{
	return all.first->ops->accept(all.first->db, g, answer_out);
}

uint64_t mk_replicated_identity(void)
{
	return all.first != NULL ? all.first->ops->identity(all.first->db) : 0;
}

int mk_replicated_join(bool is_dry_run, struct mk_diag *d)
{
	return all.first != NULL ? all.first->ops->join(all.first->db, is_dry_run, d) : 0;
}

int mk_replicated_remove(const char *node, struct mk_diag *d)
{
	return all.first != NULL ? all.first->ops->remove(all.first->db, node, d) : 0;
}

void mk_replicated_describe(struct mk_diag *d)
{
	if (all.first != NULL)
		all.first->ops->describe(all.first->db, d);
}

void mk_replicated_hand_over(void)
{
	for (const struct entry *e = all.first; e != NULL; e = e->next)
		e->ops->hand_over(e->db);
}
