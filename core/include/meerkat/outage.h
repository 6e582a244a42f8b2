/*
 * meerkat/outage.h - for a backend whose database can fail in part
 */
#ifndef MK_OUTAGE_H
#define MK_OUTAGE_H

#include <meerkat/backend.h>

MK_BEGIN_DECLS

/* A status of the calls that write or delete: nothing was written, because the database takes no writes for
 * now. Callers see RETRY and appended rows wait, but the connection stays open and reads go on. */
#define MK_BACKEND_READ_ONLY ((enum mk_store_status)6)

struct mk_partition_probe {
	const struct mk_table *table;
	const struct mk_value *key;    /* a whole key; its row need not exist   */
	bool is_unavailable;           /* the result; false at first            */
};
/* Finds out which of n partitions, at most 1,000, are unavailable. It must not wait for them. */
typedef enum mk_store_status mk_partition_probe_fn(struct mk_backend_conn *c, struct mk_partition_probe *p,
	uint32_t n);
/*
 * For a database that can lose some partitions, such as those of a shard. Call it in db_open, with its conf.
 * After a failed append, the core then postpones the rows of those partitions, and writes the others.
 */
MK_API void mk_backend_probe_partitions(const void *conf, mk_partition_probe_fn *fn);

MK_END_DECLS
#endif
