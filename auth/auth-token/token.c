/*
 * auth-token/token.c - see token.h
 */
#include "token.h"

#include <string.h>

#include "../../plugins/lib/text/text.h"

const char *const kind_names[] = { "access", "refresh", "provision" };

static bool field_next(struct mk_str *left, struct mk_str *out)
{
	*out = take_field(left, '\0');
	return out->n != 0;
}

bool token_read(struct mk_str data, struct token *t)
{
	struct mk_str left, kind;

	if (data.n < MAC_SIZE + 2 || data.p[data.n - MAC_SIZE - 1] != '\0')
		return false;
	t->mac = (struct mk_str){ data.p + data.n - MAC_SIZE, MAC_SIZE };
	t->body = left = (struct mk_str){ data.p, data.n - MAC_SIZE - 1 };
	if (!field_next(&left, &kind) || !field_next(&left, &t->jid) || !field_next(&left, &t->expiry))
		return false;
	t->rest = left;
	for (t->kind = ACCESS; t->kind <= PROVISION; t->kind++)
		if (mk_str_eqz(kind, kind_names[t->kind]))
			return true;
	return false;
}

int64_t credential_of(const struct token *t)
{
	struct mk_str left = t->rest, field;
	int64_t id;

	if (t->kind == REFRESH)
		field_next(&left, &field);
	if (t->kind == PROVISION || !field_next(&left, &field))
		return 0;
	return mk_parse_int(field, 1, INT64_MAX, &id) == 0 ? id : 0;
}
