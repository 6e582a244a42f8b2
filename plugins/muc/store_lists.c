/*
 * muc/store_lists.c - finds, lists and counts stored rooms, in jobs
 */
#include "tables.h"

#include <meerkat/cursor.h>

struct mk_str store_name(struct mk_inst *i, struct mk_store *st, const struct mk_jid *jid)
{
	const struct mk_value key[2] = { mk_text(mk_claim_domain(jid)), mk_textz(mk_jid_full(jid)) };
	struct mk_row row;

	if (!mk_claim_is_of(i, jid) || mk_get(st, &room_table, key, &row) != MK_STORE_OK)
		return MK_STR_NONE;
	return value_text(&row.v[R_name]);
}

int store_has_room(struct mk_inst *, struct mk_store *st, const struct mk_jid *jid)
{
	const struct mk_value key[2] = { mk_text(mk_claim_domain(jid)), mk_textz(mk_jid_full(jid)) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &room_table, key, &row);

	return s == MK_STORE_OK ? 1 : mk_store_failure(s);
}

/* equals takes a value for each column. */
static const struct mk_value *equal_to(struct mk_arena *a, uint32_t columns, uint32_t at, struct mk_value v)
{
	struct mk_value *all = mk_arena_alloc(a, columns * sizeof *all);

	all[at] = v;
	return all;
}

int store_list(struct mk_store *st, struct mk_str domain, struct mk_str after, struct mk_str before,
	bool backward, bool hidden_too, uint32_t limit, struct stored_room **out, uint32_t *n_out)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value key = mk_text(domain), low = mk_text(after), high = mk_text(before);
	struct mk_range range = { .size = sizeof range,
		.limit = limit,
		.backward = backward,
		.after = after.n != 0 ? &low : NULL,
		.before = before.n != 0 ? &high : NULL,
		.equals = hidden_too ? NULL : equal_to(a, R_COLUMNS, R_is_public, mk_int(1)) };
	struct mk_rows rows;
	enum mk_store_status s = mk_query(st, &room_table, &key, &range, &rows);

	*out = NULL;
	*n_out = 0;
	if (s == MK_STORE_NOTFOUND)
		return 0;
	if (s != MK_STORE_OK)
		return mk_store_code(s);
	*out = mk_arena_alloc(a, (rows.n + 1) * sizeof **out);
	for (uint32_t k = 0; k < rows.n; k++)
		(*out)[k] = (struct stored_room){ mk_value_str(&rows.row[k].v[R_ROOM]),
			value_text(&rows.row[k].v[R_name]), rows.row[k].v[R_is_public].as.i != 0, true };
	*n_out = rows.n;
	return 0;
}

int store_each_room(struct mk_store *st, struct mk_str domain, int (*fn)(void *arg, struct mk_str room),
	void *arg)
{
	const struct mk_value key = mk_text(domain);
	struct mk_cursor c = { .table = &room_table, .partition = &key };

	MK_EACH_ROW(row, st, &c) {
		const int r = fn(arg, mk_value_str(&row->v[R_ROOM]));

		if (r < 0)
			return r;
	}
	return mk_store_code(c.status);
}

int store_channels(struct mk_store *st, struct mk_str domain, struct mk_arena *a, const char **after,
	channel_fn *fn, void *arg)
{
	enum { BATCH = 200 };
	struct mk_value key = mk_text(domain), low = mk_textz(*after);
	struct mk_range range = { .size = sizeof range,
		.limit = BATCH,
		.after = *after != NULL ? &low : NULL,
		.equals = equal_to(mk_store_arena(st), R_COLUMNS, R_is_public, mk_int(1)) };
	struct mk_rows rows;
	enum mk_store_status s = mk_query(st, &room_table, &key, &range, &rows);

	if (s != MK_STORE_OK)
		return mk_store_failure(s);
	for (uint32_t k = 0; k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;

		fn(arg,
			&(struct channel){ .address = value_copy(st, &v[R_ROOM]),
				.name = value_copy(st, &v[R_name]),
				.description = value_copy(st, &v[R_desc]),
				.language = value_copy(st, &v[R_lang]),
				.is_open = v[R_is_members_only].as.i == 0 && v[R_password].type == 0,
				.shows_addresses = v[R_whois].as.i == WHOIS_ANYONE,
				.is_stored = true });
	}
	if (rows.n < BATCH)
		return 0;
	*after = mk_arena_strdup(a, value_copy(st, &rows.row[rows.n - 1].v[R_ROOM]));
	return 1;
}

int store_count(struct mk_store *st, struct mk_str domain, struct mk_str before, uint64_t *out)
{
	struct mk_value key = mk_text(domain), high = mk_text(before);
	struct mk_range all = { .size = sizeof all,
		.before = before.n != 0 ? &high : NULL,
		.equals = equal_to(mk_store_arena(st), R_COLUMNS, R_is_public, mk_int(1)) };
	enum mk_store_status s = mk_count_rows(st, &room_table, &key, &all, out);

	if (s == MK_STORE_NOTFOUND)
		*out = 0;
	return mk_store_failure(s);
}

int store_owned(struct mk_store *st, const struct mk_jid *room, const struct mk_jid *jid, uint64_t *out)
{
	struct mk_value *equals = mk_arena_alloc(mk_store_arena(st), A_COLUMNS * sizeof *equals);
	struct mk_value key = mk_text(mk_claim_domain(room));
	struct mk_range range = { .size = sizeof range, .equals = equals };
	enum mk_store_status s;

	equals[A_USER] = mk_text(mk_jid_bare(jid));
	equals[A_AFFILIATION] = mk_int(AFFIL_OWNER);
	s = mk_count_rows(st, &affil_table, &key, &range, out);
	if (s == MK_STORE_NOTFOUND)
		*out = 0;
	return mk_store_failure(s);
}

int store_each_owned(struct mk_store *st, const struct mk_jid *user,
	void (*fn)(void *arg, struct mk_str room), void *arg)
{
	const struct mk_value domain = mk_text(mk_jid_domain(user));
	const struct mk_value equals[A_COLUMNS] = { [A_USER] = mk_text(mk_jid_bare(user)) };
	struct mk_cursor c = { .table = &affil_table, .partition = &domain, .equals = equals };

	MK_EACH_ROW(row, st, &c)
		if (row->v[A_AFFILIATION].as.i == AFFIL_OWNER)
			fn(arg, mk_value_str(&row->v[A_ROOM]));
	return mk_store_code(c.status);
}
