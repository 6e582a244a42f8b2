/*
 * check/quarantine.c - warns of quarantined messages
 */
#include "check/checks.h"

#include "quarantine/quarantine.h"
#include "base/ban.h"

#define SHOWN 5

static const char *text_of(struct mk_check *c, const struct mk_row *row, int column)
{
	return mk_arena_strndup(c->arena, row->v[column].as.b.p, row->v[column].as.b.n);
}

void mk_check_quarantine(struct mk_check *c, struct mk_store *st)
{
	const struct mk_range first = { .size = sizeof first, .limit = SHOWN };
	const struct mk_value scope = mk_textz("*");
	struct mk_rows rows;

	if (mk_query(st, &mk_quarantine_table, &scope, &first, &rows) != MK_STORE_OK) {
		mk_check_report(c, MK_CHECK_SKIPPED, "server", "quarantine", "repair storage first",
			"can't be read");
		return;
	}
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_row *r = &rows.row[k];

		mk_check_report(c, MK_CHECK_WARNING, "server",
			mk_arena_printf(c->arena, "message %s", text_of(c, r, MK_QUARANTINE_ID)),
			"remove the cause and run 'meerkatctl quarantine retry ID', or 'quarantine drop ID'",
			"is quarantined (reason: %s, plugin: %s)", text_of(c, r, MK_QUARANTINE_REASON),
			text_of(c, r, MK_QUARANTINE_PLUGIN));
	}
	if (rows.more)
		mk_check_report(c, MK_CHECK_WARNING, "server", "quarantine",
			"see 'meerkatctl quarantine list'", "has more messages");
}
