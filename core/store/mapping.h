/*
 * store/mapping.h - which backend keeps which table, and what is wrong with that choice
 *
 * Read from the settings when storage opens; constant from then on.
 */
#ifndef MK_STORE_MAPPING_H
#define MK_STORE_MAPPING_H

#include "store/inner.h"

struct mk_mapping_entry { const char *table; struct mk_store_backend *backend; };
struct mk_mapping {
	struct mk_store_backend *fallback;                     /* storage.default       */
	struct mk_store_backend *feature[MK_FEATURE_COUNT];    /* or NULL               */
	struct mk_mapping_entry *tables;                       /* storage.tables        */
	unsigned table_count;
	bool is_clustered;
};

/* The backends exist already. What m points to is in a. -MK_ENOENT, with lines in d. */
int  mk_mapping_read(struct mk_mapping *m, const struct mk_config *c, struct mk_arena *a, struct mk_diag *d);
struct mk_store_backend *mk_mapping_backend(const struct mk_mapping *m, const struct mk_table *t);
/* Whether its backend can keep the table. -MK_EINVAL, with a line in d that says what to change. */
int  mk_mapping_check(const struct mk_mapping *m, const struct mk_table_info *i, struct mk_diag *d);
/* The same for a table and one that was declared before it, if they are written in one batch. */
int  mk_mapping_check_group(const struct mk_table_info *i, const struct mk_table_info *other,
	struct mk_diag *d);
/* Logs what is allowed, but probably a mistake. The tables are declared. */
void mk_mapping_warn(const struct mk_mapping *m);

/* The place of a name in MK_FEATURES, or -1. name may be NULL. */
int  mk_feature_find(const char *name);
/* Whether the setting of this feature applies to the table. */
bool mk_table_is_of_feature(const struct mk_table_info *i, int feature);

#endif
