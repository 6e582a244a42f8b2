/*
 * meerkat/svc/node-data.h - data that a plugin keeps on only some nodes of a cluster
 */
#ifndef MK_SVC_NODE_DATA_H
#define MK_SVC_NODE_DATA_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* In a job on a node: how many nodes the cluster has, up or not, until `cluster forget`. -MK_EAGAIN. */
MK_API int mk_cluster_count_members(struct mk_store *st);
/* In a job on a node: whether another one has gone within the last hour without an orderly stop. */
MK_API bool mk_cluster_has_lost_node(void);

struct mk_backup_files {
	uint32_t size;
	/* Saves all of fd, to be restored at `path`. That lies below `folder`, which is in the data folder or
	 * named by a setting. Once for each path. After an error, the backup fails. */
	int (*add)(const struct mk_backup_files *self, const char *folder, const char *path, int fd);
};

/* Offer this in start(), version 1. */
#define MK_NODE_DATA "node-data"
struct mk_node_data_svc {
	uint32_t size;
	/* Runs in the job of `cluster drain` and `cluster leave`, and should end within seconds. Returns a
	 * warning that says what would be lost with this node and how to keep it, or NULL. `cluster leave`
	 * then needs --force. The text must last as long as the job. */
	const char *(*warning)(struct mk_inst *i, struct mk_store *st);
	/* Optional. Runs in the job of `backup --all`, after the files were copied. Returns what this node
	 * should have and lacks, as words that can follow "the backup lacks", or NULL. The backup then counts
	 * as incomplete. The text must last as long as the job. */
	const char *(*missing)(struct mk_inst *i, struct mk_store *st);
	/* Optional. Runs in that job before this node's files are copied, and adds those that only other
	 * nodes have. Returns what it can't get, as `missing` does. */
	const char *(*save)(struct mk_inst *i, struct mk_store *st, const struct mk_backup_files *backup);
};

MK_END_DECLS
#endif
