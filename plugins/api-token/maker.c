/*
 * api-token/maker.c - who has made a token for somebody else
 *
 * The maker has seen the token, so it is valid only while he has the right to make it. Makers have a table
 * of their own, with one partition, so that one query finds a maker's tokens in all domains. Tokens from
 * the control socket, from the administrator of a listener and from an account for itself have no row.
 * All of it runs in jobs.
 */
#include "api-token.h"

#include <meerkat/cursor.h>
#include <meerkat/table_home.h>

enum { M_SCOPE, M_DOMAIN, M_ID, M_MAKER, M_MAKER_DOMAIN };
static const struct mk_column columns[] = {
	[M_SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },            /* always "*"            */
	[M_DOMAIN] = { "token_domain", MK_TEXT, MK_COL_SORT },
	[M_ID] = { "id", MK_TEXT, MK_COL_SORT },
	[M_MAKER] = { "maker", MK_TEXT, MK_COL_INDEX },                /* an account; a domain for its
	                                                                * own password          */
	[M_MAKER_DOMAIN] = { "maker_domain", MK_TEXT, MK_COL_INDEX },
	{ 0 }
};
const struct mk_table makers = { .size = sizeof makers, .version = 1, .name = "api_token_maker",
	.columns = columns, .flags = MK_TABLE_SECRET,
	.needs = MK_NEEDS(0), .traits = MK_HOME_ACCOUNT | MK_TRAIT_SURVIVES_ERASE,
	.addresses = MK_ADDRESSES(
		{ "maker", MK_ADDRESS_ERASED, NULL },
		{ "token_domain id maker_domain", MK_ADDRESS_NONE, NULL }) };

int maker_put(struct mk_store *st, const struct mk_value *token, const char *maker)
{
	const char *at = strchr(maker, '@');
	const struct mk_value row[] = { mk_textz("*"), token[DOMAIN], token[TOKEN_ID],
		mk_textz(maker), mk_textz(at != NULL ? at + 1 : maker) };

	return mk_store_failure(mk_put(st, &makers, row, MK_ANY));
}

int maker_get(struct mk_store *st, const struct mk_value *token, struct mk_maker *out)
{
	const struct mk_value key[] = { mk_textz("*"), token[DOMAIN], token[TOKEN_ID] };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &makers, key, &row);

	*out = (struct mk_maker){ "", mk_generation_of(&token[MAKER_GENERATION], token[MADE].as.i), false };
	if (s == MK_STORE_OK) {
		const struct mk_str name = mk_value_str(&row.v[M_MAKER]);

		out->name = mk_arena_strndup(mk_store_arena(st), name.p, name.n);
	}
	return s == MK_STORE_NOTFOUND && token[MAKER_GENERATION].type == MK_INT ? -MK_ENOENT
		: mk_store_failure(s);
}

int maker_is_for(struct mk_store *st, const struct mk_value *row, const struct mk_jid *user)
{
	struct mk_row token;
	enum mk_store_status s;

	if (!mk_str_eq(mk_value_str(&row[M_DOMAIN]), mk_jid_domain(user)))
		return 0;
	s = mk_get(st, &tokens, row + M_DOMAIN, &token);
	return s == MK_STORE_OK ? mk_str_eq(mk_value_str(&token.v[USER]), mk_jid_bare(user))
		: mk_store_failure(s);
}

/* The token goes first: without the row of its maker, one of version 1 would be valid for ever. */
int token_delete(struct mk_store *st, const struct mk_value *token)
{
	const struct mk_value key[] = { mk_textz("*"), token[DOMAIN], token[TOKEN_ID] };
	int r = mk_store_failure(mk_delete(st, &tokens, token));

	return r < 0 ? r : mk_store_failure(mk_delete(st, &makers, key));
}

/* Deletes the tokens of a partition that have this value in a column; with column 0, all of them. at: where
 * the rows of t have the key of a token. */
static int delete_matching(struct mk_store *st, const struct mk_table *t, struct mk_str partition, int column,
	struct mk_str value, int at)
{
	struct mk_value equals[COLUMNS] = { { 0 } }, key = mk_text(partition);
	struct mk_cursor c = { .table = t, .partition = &key, .equals = column != 0 ? equals : NULL,
		.must_finish = true };
	int r;

	equals[column] = mk_text(value);
	MK_EACH_ROW(row, st, &c)
		if ((r = token_delete(st, row->v + at)) != 0)
			return r;
	return mk_store_code(c.status);
}

int tokens_revoke(struct mk_inst *, struct mk_store *st, const struct mk_rights_change *c)
{
	struct mk_str domain = mk_jid_domain(c->who), who = mk_jid_bare(c->who);
	bool is_account = mk_jid_local(c->who).n != 0;
	bool is_whole_domain = !is_account && c->reason == MK_CHANGE_REMOVED;
	int r = delete_matching(st, &makers, MK_STR("*"), is_whole_domain ? M_MAKER_DOMAIN : M_MAKER, who,
		M_DOMAIN);

	if (r == 0 && (is_account || is_whole_domain))
		r = delete_matching(st, &tokens, domain, is_account ? USER : 0, who, DOMAIN);
	return r;
}
