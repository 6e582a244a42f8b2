/*
 * convert/app_state.c - MongooseIM's read markers, login tokens and dynamic domains
 */
#include "convert.h"

#include <stdlib.h>

#include "changes.h"
#include "base/ban.h"

#define NS_SMART "esl:xmpp:smart-markers:0"

static void set_time(struct mk_elem *e, const char *name, int64_t ms)
{
	char stamp[32];

	mk_time_format(stamp, ms);
	mk_elem_set(e, name, stamp);
}

void put_markers(struct rows *r, const char *host, const char *name)
{
	if (!rows_of(r, host, name))
		return;
	mk_portable_open(out, mk_elem_new(out->arena, "markers", NS_SMART));
	for (; rows_of(r, host, name); rows_next(r)) {
		struct mk_arena *a = mk_arena_new();
		const char type = *r->col[5];
		struct mk_elem *e = mk_elem_new(a,
			type == 'R'           ? "received"
				: type == 'D' ? "displayed"
					      : "acknowledged",
			NS_SMART);

		mk_elem_set(e, "jid", r->col[r == &tables.room_markers ? 2 : 3]);
		mk_elem_set(e, "thread", r->col[4]);
		mk_elem_set(e, "id", r->col[6]);
		set_time(e, "stamp", strtoll(r->col[7], NULL, 10) / 1000);
		mk_portable_put(out, e);
		mk_arena_free(&a);
	}
	mk_portable_close(out);
}

/* col: the token, its end, its count, and the number of its mechanism. */
static void add_fast_token(struct mk_elem *client, const char *name, char *const *col)
{
	static const char *const mechanisms[] = { [1] = "256-NONE",
		[7] = "384-NONE",
		"512-NONE",
		[10] = "3-256-NONE",
		"3-384-NONE",
		"3-512-NONE",
		"256-EXPR",
		"384-EXPR",
		"512-EXPR",
		"3-256-EXPR",
		"3-384-EXPR",
		"3-512-EXPR" };
	const unsigned long k = strtoul(col[3], NULL, 10);
	int64_t seconds;

	if (*col[0] == '\0' ||
		mk_parse_int(mk_strz(col[1]), mk_wall_ms() / 1000, INT64_MAX / 1000, &seconds) < 0)
		return;
	struct mk_elem *e = mk_elem_add_text(client, name, NULL, mk_strz(col[0]));

	set_time(e, "expiry", seconds * 1000);
	mk_elem_set(e, "count", col[2]);
	if (k < sizeof mechanisms / sizeof *mechanisms && mechanisms[k] != NULL)
		mk_elem_setf(e, "mechanism", "HT-SHA-%s", mechanisms[k]);
}

void put_tokens(struct mk_arena *a, const char *host, const char *name)
{
	struct mk_elem *all = mk_elem_new(a, "tokens", NS_FAST);

	for (struct rows *r = &tables.token_numbers; rows_of(r, host, name); rows_next(r)) {
		struct mk_elem *e = mk_elem_new(a, "tokens", "erlang-solutions.com:xmpp:token-auth:0");

		mk_elem_set(e, "sequence", r->col[2]);
		mk_portable_put(out, e);
	}
	for (struct rows *r = &tables.fast_tokens; rows_of(r, host, name); rows_next(r)) {
		struct mk_elem *client = mk_elem_new(a, "client", NS_FAST);

		mk_elem_set(client, "id", r->col[2]);
		add_fast_token(client, "current", r->col + 3);
		add_fast_token(client, "next", r->col + 7);
		if (mk_elem_first(client) != NULL)
			mk_elem_adopt(all, client);
		else
			out_left("FAST tokens that have expired");
	}
	if (mk_elem_first(all) != NULL)
		mk_portable_put(out, all);
}

void put_domains(struct rows *r)
{
	for (; !r->is_over; rows_next(r)) {
		out->arena = mk_arena_new();
		struct mk_elem *e = mk_elem_new(out->arena, "domain", MK_NS_PORTABLE_DOMAIN);

		mk_elem_set(e, "jid", r->col[0]);
		mk_elem_set(e, "type", *r->col[2] != '\0' ? r->col[2] : NULL);
		mk_elem_set(e, MK_PORTABLE_CREATED, *r->col[5] != '\0' ? r->col[5] : NULL);
		changes_note_domain(r->col[0], r->col[5]);
		/* A domain whose removal has begun comes disabled, too. */
		mk_elem_set(e, "disabled", mk_streq(r->col[3], "1") ? NULL : "true");
		mk_portable_open(out, e);
		put_mongooseim_keys(out->arena, r->col[4]);
		mk_portable_close(out);
		mk_arena_free(&out->arena);
	}
}
