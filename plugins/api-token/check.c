/*
 * api-token/check.c - whether the owner and the maker of a token are still who they were. Runs in jobs.
 */
#include "api-token.h"

#include <meerkat/cursor.h>
#include <meerkat/retention.h>

/* Of the account or domain in a column. If that is empty, *out stays as it is. */
static int read_record(struct mk_store *st, const struct mk_value *column, struct mk_account_record *out)
{
	struct mk_jid *j = NULL;
	int r = mk_jid_parse(mk_value_str(column), &j) == 0 ? mk_account_record(st, j, out) : 0;

	mk_jid_unref(&j);
	return r;
}

struct owner { struct mk_account_record user, domain; };

static int read_owner(struct mk_store *st, const struct mk_value *token, struct owner *out)
{
	*out = (struct owner){ .user.size = sizeof out->user, .domain.size = sizeof out->domain };
	if (read_record(st, &token[USER], &out->user) < 0)
		return -MK_EAGAIN;
	return read_record(st, &token[DOMAIN], &out->domain);
}

int token_generation(struct mk_store *st, const struct mk_value *token, struct mk_value *out)
{
	struct owner o;
	int r = read_owner(st, token, &o);

	if (r == 0)
		*out = mk_int(o.user.generation > o.domain.lifetime ? o.user.generation : o.domain.lifetime);
	return r;
}

int token_check(struct mk_store *st, const struct mk_value *token, struct mk_maker *maker_out)
{
	const struct mk_str name = mk_value_str(&token[USER]);
	/* The account that it is for has seen it, too. */
	const struct mk_maker user = {
		.name = name.n != 0 ? mk_arena_strndup(mk_store_arena(st), name.p, name.n) : "",
		.generation = mk_generation_of(&token[GENERATION], token[MADE].as.i) };
	struct mk_maker_needs needs = { mk_value_str(&token[DOMAIN]), MK_RIGHTS_NONE, true };
	struct owner o;
	int r = maker_get(st, token, maker_out);

	if (r < 0 || (r = read_owner(st, token, &o)) < 0)
		return r;
	if (user.generation < o.domain.lifetime)
		return -MK_ENOENT;
	r = mk_maker_check(st, &user, &needs);
	needs.rights = o.user.rank == MK_RIGHTS_SERVER ? MK_RIGHTS_SERVER : MK_RIGHTS_DOMAIN;
	return r < 0 ? r : mk_maker_check(st, maker_out, &needs);
}

/* A deletion that fails is repeated the next time. */
bool token_is_over(struct mk_store *st, const struct mk_value *token)
{
	const int64_t expires = token[EXPIRES].as.i != 0 ? token[EXPIRES].as.i : INT64_MAX;
	struct mk_maker maker;

	if (expires > mk_retention_ms() && token_check(st, token, &maker) != -MK_ENOENT)
		return expires <= mk_wall_ms();
	token_delete(st, token);
	return true;
}

void tokens_expire(struct mk_inst *, struct mk_store *st)
{
	struct mk_cursor all = { .table = &tokens };

	MK_EACH_ROW(row, st, &all)
		if (row->v[EXPIRES].as.i != 0 && row->v[EXPIRES].as.i <= mk_retention_ms())
			token_delete(st, row->v);
}
