/*
 * store/sweep.c - finds a removed account's address in columns that have no index for it (erase.h)
 */
#include "store/erase.h"

#include <meerkat/removal.h>
#include "store/inner.h"
#include "base/ban.h"

struct sweep {
	const struct mk_table *table;
	const struct mk_jid *user;
	bool in_texts;
	uint64_t rows;
	uint32_t use[MK_COLUMNS_MAX];  /* enum mk_address_use; 0: not searched  */
};

static bool is_among(char c, const char *set) { return (unsigned char)c <= ' ' || strchr(set, c) != NULL; }

static bool is_end(const char *p, const char *end)
{
	if (p < end && *p == '.')      /* of a sentence                         */
		p++;
	return p == end || is_among(*p, "\"&'/:<>,;|?!)]}");
}

/* ann@example.org is not in joann@example.org, nor in ann@example.org.uk. */
static bool text_has(struct mk_str text, struct mk_str address)
{
	const char *end = text.p + text.n;

	for (const char *p = text.p; (p = memmem(p, (size_t)(end - p), address.p, address.n)) != NULL; p++)
		if ((p == text.p || is_among(p[-1], "\"&'/:<>,;|=([{")) && is_end(p + address.n, end))
			return true;
	return false;
}

static bool names_user(const struct sweep *s, const struct mk_row *row, uint32_t column)
{
	const struct mk_str text = mk_value_str(&row->v[column]), bare = mk_jid_bare(s->user);

	if (text.n == 0)
		return false;
	if (s->use[column] == MK_ADDRESS_HOME && mk_str_eq(text, mk_jid_local(s->user)))
		return mk_str_eq(mk_value_str(&row->v[0]), mk_jid_domain(s->user));
	if (text.n < bare.n)
		return false;
	if (s->in_texts)
		return text_has(text, bare);
	return memcmp(text.p, bare.p, bare.n) == 0 && (text.n == bare.n || text.p[bare.n] == '/');
}

static int visit(void *sweep, struct mk_store *st, const struct mk_row *row)
{
	struct sweep *s = sweep;

	for (uint32_t k = 0; k < row->n; k++)
		if (s->use[k] != 0 && names_user(s, row, k)) {
			s->rows++;
			return mk_store_erase_row(st, s->table, row);
		}
	return 0;
}

int mk_store_sweep(struct mk_store *st, const struct mk_table *t, const struct mk_jid *user, bool in_texts,
	uint64_t *rows)
{
	struct sweep s = { .table = t, .user = user, .in_texts = in_texts };
	bool is_needed = false;
	int r;

	if (t->traits & MK_TRAIT_NO_SWEEP)
		return 0;
	for (uint32_t k = t->flags & MK_TABLE_OWNED ? 2 : 0; t->columns[k].name != NULL; k++) {
		uint32_t use = mk_table_address(t, k).use;

		if ((use == MK_ADDRESS_ERASED || use == MK_ADDRESS_HOME) &&
		    !mk_streq(mk_table_user(t), t->columns[k].name)) {
			s.use[k] = use;
			is_needed = true;
		}
	}
	r = is_needed ? mk_store_each_row(st, t, visit, &s) : 0;
	*rows += s.rows;
	return r;
}
