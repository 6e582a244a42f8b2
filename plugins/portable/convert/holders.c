/*
 * convert/holders.c - what tells the import that a name has a new holder (see ../holder.c)
 */
#include "convert.h"

#include <stdlib.h>

#include "base/ban.h"

struct rows holders_of_accounts = { .is_over = true }, holders_of_rooms = { .is_over = true };

int64_t archive_key_ms(int64_t key)
{
	return (tables.is_mongooseim ? key >> 8 : key) / 1000;
}

void set_holder(struct mk_elem *tag, struct rows *r, const char *host, const char *name)
{
	for (; rows_of(r, host, name); rows_next(r)) {
		const int64_t key = strtoll(r->col[3], NULL, 10);

		if (mk_streq(r->col[2], MK_PORTABLE_OLDEST) || mk_streq(r->col[2], MK_PORTABLE_NEWEST))
			mk_elem_set_int(tag, r->col[2], archive_key_ms(key));
		else if (*r->col[3] != '\0')
			mk_elem_set(tag, r->col[2], r->col[3]);
	}
}

void holders_end(void)
{
	while (!holders_of_accounts.is_over)
		rows_next(&holders_of_accounts);
	while (!holders_of_rooms.is_over)
		rows_next(&holders_of_rooms);
}
