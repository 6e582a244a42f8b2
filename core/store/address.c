/*
 * store/address.c - which columns hold addresses (mk_table.addresses)
 *
 * Pure functions; any thread.
 */
#include "store/inner.h"

#include "base/ban.h"

/* Takes the first name off *list; n 0: there is none left. */
static struct mk_str next_name(const char **list)
{
	struct mk_str name = { *list + strspn(*list, " "), 0 };

	name.n = strcspn(name.p, " ");
	*list = name.p + name.n;
	return name;
}

struct mk_address mk_table_address(const struct mk_table *t, uint32_t column)
{
	const struct mk_column *c = &t->columns[column];
	struct mk_str name;

	for (const struct mk_address *a = t->addresses; a != NULL && a->columns != NULL; a++)
		for (const char *list = a->columns; (name = next_name(&list)).n != 0; )
			if (mk_str_eqz(name, c->name))
				return (struct mk_address){ c->name, a->use, a->why };
	if (column == 0 || c->type == MK_INT)
		return (struct mk_address){ c->name, MK_ADDRESS_NONE, NULL };
	if (column == 1 && (t->flags & MK_TABLE_OWNED))
		return (struct mk_address){ c->name, MK_ADDRESS_HOME, NULL };
	return (struct mk_address){ c->name,
		mk_streq(mk_table_user(t), c->name) ? MK_ADDRESS_ERASED : 0, NULL };
}

static bool has_column(const struct mk_table *t, struct mk_str name)
{
	const struct mk_column *c = t->columns;

	while (c->name != NULL && !mk_str_eqz(name, c->name))
		c++;
	return c->name != NULL;
}

int mk_table_check_addresses(const struct mk_table *t, struct mk_diag *d)
{
	struct mk_str name;

	for (const struct mk_address *a = t->addresses; a != NULL && a->columns != NULL; a++) {
		if (a->use < MK_ADDRESS_NONE || a->use > MK_ADDRESS_KEPT ||
		    (a->use == MK_ADDRESS_KEPT && a->why == NULL)) {
			mk_diag_add(d, "table %s: addresses: '%s' needs a use, and MK_ADDRESS_KEPT a reason",
				t->name, a->columns);
			return -MK_EINVAL;
		}
		for (const char *list = a->columns; (name = next_name(&list)).n != 0; )
			if (!has_column(t, name)) {
				mk_diag_add(d, "table %s: addresses: there is no column '%.*s'", t->name,
					(int)name.n, name.p);
				return -MK_EINVAL;
			}
	}
	return 0;
}
