/*
 * meerkat/svc/node-data.h - data that a plugin keeps on only one node of a cluster
 */
#ifndef MK_SVC_NODE_DATA_H
#define MK_SVC_NODE_DATA_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* Offer this in start(), version 1. */
#define MK_NODE_DATA "node-data"
struct mk_node_data_svc {
	uint32_t size;
	/* Runs in the job of `cluster drain`, and should end within seconds. Returns a warning that says what
	 * would be lost with this node and how to keep it, or NULL. The text must last as long as the job. */
	const char *(*warning)(struct mk_inst *i, struct mk_store *st);
	/* Optional. Runs in the job of `backup --all`, after the files were copied. Returns what this node
	 * should have and lacks, as words that can follow "the backup lacks", or NULL. The backup then counts
	 * as incomplete. The text must last as long as the job. */
	const char *(*missing)(struct mk_inst *i, struct mk_store *st);
};

MK_END_DECLS
#endif
