/*
 * meerkat/table_home.h - to what a table's rows belong, and so which region has them
 *
 * The rows of an OWNED table belong to the account, room or service in their key. Each other table names its
 * home with one of these bits in mk_table.traits. `meerkatctl storage tables` shows it. The rows of a table
 * that names none stay in the region where they were written.
 */
#ifndef MK_TABLE_HOME_H
#define MK_TABLE_HOME_H

#include <meerkat/store.h>

enum mk_table_home {
	/* The rows move with the account that mk_table.user names, or as mk_move_table_add says. */
	MK_HOME_ACCOUNT = 0x100,
	/* They belong to a room or a service, and stay in its region when an account that they name moves. */
	MK_HOME_ROOM = 0x200,
	/* They hold for the whole domain, so the plugin has to bring each change to all regions. */
	MK_HOME_DOMAIN = 0x400,
	/* They describe one region's own servers, files or pending work, and stay there. */
	MK_HOME_REGION = 0x800,
};

/* mk_table.traits, also of a table that was compiled without that member. */
static inline uint64_t mk_table_traits(const struct mk_table *t)
{
	return t->traits;
}

#endif
