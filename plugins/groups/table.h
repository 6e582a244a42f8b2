/*
 * groups/table.h - what table.c shares with copy.c
 */
#ifndef GROUPS_TABLE_H
#define GROUPS_TABLE_H

#include <meerkat/status.h>

#include "groups.h"

/* The columns of group_table. */
enum { C_DOMAIN, C_GROUP, C_TITLE, C_FLAGS, C_CREATED };
/* Those of the other two. C_ADDED: an mk_uid from when the address was added, and never below its group's. */
enum { C_ADDRESS = 2, C_ADDED, C_ACCOUNT };

/* The rows of one group's members or rooms. */
struct mk_range range_of(struct mk_store *st, struct group_id id);
/* These two leave the index alone. */
int put_address_row(struct mk_store *st, const struct mk_table *t, struct group_id id, const char *address,
	int64_t added);
int delete_address_rows(struct mk_store *st, struct group_id id);
/* Writes the group's own row, and then does the same. -MK_EINVAL, -MK_EEXIST. */
int put_group(struct mk_store *st, const struct group *g, const char *title,
	uint64_t expect);
/* For older nodes, which take the key of a room's row for a member's. */
void group_rooms_written(struct mk_inst *i, struct mk_store *st, struct group_id id);

#endif
