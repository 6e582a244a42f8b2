/*
 * store/exported.h - which tables and columns `storage export` shows (meerkat/export.h)
 */
#ifndef MK_STORE_EXPORTED_H
#define MK_STORE_EXPORTED_H

#include <meerkat/export.h>
#include <meerkat/table_home.h>

bool mk_table_is_exported(const struct mk_table *t);

static inline bool mk_column_is_secret(const struct mk_table *t, uint32_t column)
{
	return (mk_table_traits(t) & MK_SECRET_COLUMN(column)) != 0;
}

#endif
