/*
 * invite/table.c - invitations as rows of a table
 *
 * Anybody with the token may use it, so exports leave the table out. A row is deleted with its last
 * use, a day after it has expired, or with the account of the inviter.
 */
#include "invite.h"

#include <meerkat/export.h>
#include <meerkat/url.h>
#include <meerkat/cursor.h>
#include <meerkat/retention.h>
#include <meerkat/table_home.h>
#include <meerkat/update.h>

#include "../lib/text/encode.h"
#include "../lib/text/text.h"
#include "receipt.h"

#define HOUR_MS (60 * 60 * 1000)
#define DAY_MS  (24 * HOUR_MS)

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "token", MK_TEXT, MK_COL_SORT },
	{ "inviter", MK_TEXT, MK_COL_INDEX },
	{ "username", MK_TEXT, MK_COL_INDEX },
	{ "flags", MK_INT, 0 },
	{ "uses", MK_INT, 0 },
	{ "expires", MK_INT, 0 },
	{ "generation", MK_INT, MK_COL_NULL },         /* since version 2       */
	{ 0 }
};
enum { C_DOMAIN, C_TOKEN, C_INVITER, C_USERNAME, C_FLAGS, C_USES, C_EXPIRES, C_GENERATION, C_COUNT };
const struct mk_table invite_table = { .size = sizeof invite_table, .version = 2, .name = "invite",
	.columns = columns, .flags = MK_TABLE_SECRET, .user = "inviter",
	.needs = MK_NEEDS(MK_NEED_CONDITIONS),
	.traits = MK_HOME_REGION | MK_TRAIT_EXPORTED | MK_SECRET_COLUMN(C_TOKEN),
	.addresses = MK_ADDRESSES(
		{ "inviter", MK_ADDRESS_HOME, NULL },
		{ "username", MK_ADDRESS_KEPT, "reserves a name for somebody's guest" },
		{ "token", MK_ADDRESS_NONE, NULL }) };

static void to_row(const struct invite *v, struct mk_value row[C_COUNT])
{
	row[C_DOMAIN] = mk_text(v->domain);
	row[C_TOKEN] = mk_textz(v->token);
	row[C_INVITER] = mk_textz(v->inviter);
	row[C_USERNAME] = mk_textz(v->username);
	row[C_FLAGS] = mk_int(v->flags);
	row[C_USES] = mk_int(v->uses);
	row[C_EXPIRES] = mk_int(v->expires);
	row[C_GENERATION] = v->generation;
}

static void from_row(struct mk_arena *a, const struct mk_row *row, struct invite *v)
{
	*v = (struct invite){ .domain = mk_value_str(&row->v[C_DOMAIN]),
		.token = value_text(a, &row->v[C_TOKEN]),
		.inviter = value_text(a, &row->v[C_INVITER]), .username = value_text(a, &row->v[C_USERNAME]),
		.flags = (uint32_t)row->v[C_FLAGS].as.i, .uses = row->v[C_USES].as.i,
		.expires = row->v[C_EXPIRES].as.i, .generation = row->v[C_GENERATION],
		.version = row->version };
}

bool invite_is_open(const struct invite *v)
{
	return v->uses > 0 && (v->expires == 0 || v->expires > mk_wall_ms());
}

/* ---- looking ---------------------------------------------------------------------------------- */

int invite_read(struct mk_store *st, struct mk_str domain, const char *token, struct invite *out)
{
	struct mk_value key[] = { mk_text(domain), mk_textz(token) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &invite_table, key, &row);

	if (s == MK_STORE_OK)
		from_row(mk_store_arena(st), &row, out);
	return mk_store_code(s);
}

int invite_find(struct mk_inst *i, struct mk_store *st, struct mk_str domain, const char *token,
	struct invite *out)
{
	int r = strlen(token) < INVITE_TOKEN ? invite_read(st, domain, token, out) : -MK_ENOENT;

	return r < 0 ? r : invite_is_open(out) ? invite_check(i, st, out) : -MK_ENOENT;
}

/* Counts the valid invitations, other than token, with this value in this column. */
static int count_valid(struct mk_store *st, struct mk_str domain, int column, struct mk_str value,
	const char *token)
{
	struct mk_value partition = mk_text(domain), equals[C_COUNT] = { { 0 } };
	struct mk_cursor c = { .table = &invite_table, .partition = &partition, .equals = equals };
	int n = 0;

	equals[column] = mk_text(value);
	MK_EACH_ROW(row, st, &c) {
		struct invite v;
		from_row(mk_store_arena(st), row, &v);
		/* One that has ended with its maker reserves no name. */
		n += invite_is_open(&v) && !(v.flags & INVITE_RESET) && !mk_streq(v.token, token) &&
			(column != C_USERNAME || invite_check_people(st, &v) != -MK_ENOENT);
	}
	return c.status == MK_STORE_OK ? n : mk_store_code(c.status);
}

int invite_keeps(struct mk_store *st, const struct mk_jid *user, const char *token)
{
	int n = count_valid(st, mk_jid_domain(user), C_USERNAME, mk_jid_local(user), token);

	return n > 0 ? 1 : n;
}

static int each(struct mk_store *st, struct mk_str domain, const struct mk_value *equals,
	void (*fn)(const struct invite *v, void *arg), void *arg)
{
	struct mk_value partition = mk_text(domain);
	struct mk_cursor c = { .table = &invite_table, .partition = &partition, .equals = equals };

	MK_EACH_ROW(row, st, &c) {
		struct invite v;
		from_row(mk_store_arena(st), row, &v);
		fn(&v, arg);
	}
	return mk_store_code(c.status);
}

int invite_each(struct mk_store *st, struct mk_str domain,
	void (*fn)(const struct invite *v, void *arg), void *arg)
{
	return each(st, domain, NULL, fn, arg);
}

int invite_each_of(struct mk_store *st, const struct mk_jid *inviter,
	void (*fn)(const struct invite *v, void *arg), void *arg)
{
	const struct mk_value equals[C_COUNT] = { [C_INVITER] = mk_text(mk_jid_bare(inviter)) };

	return each(st, mk_jid_domain(inviter), equals, fn, arg);
}

/* ---- changing --------------------------------------------------------------------------------- */

static int count_open(struct mk_inst *, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	int n = count_valid(st, mk_jid_domain(account), C_INVITER, mk_jid_bare(account), NULL);

	out->count = n;
	return n < 0 ? n : 0;
}

const struct mk_quota invite_quota = { .size = sizeof invite_quota, .flags = MK_QUOTA_ZERO_FORBIDS,
	.name = "invitations", .what = "open invitations", .count_setting = "per_user",
	.measure = count_open };

static int write_row(struct mk_store *st, void *row)
{
	return mk_store_code(mk_put(st, &invite_table, row, MK_NEW));
}

static void undo_row(struct mk_store *st, void *row) { mk_delete(st, &invite_table, row); }

int invite_create(struct mk_inst *i, struct mk_store *st, struct invite *v)
{
	char *token = mk_arena_alloc(mk_store_arena(st), INVITE_TOKEN);
	struct mk_value row[C_COUNT];
	const struct mk_quota_write write = { .size = sizeof write, .count = 1, .write = write_row,
		.undo = undo_row, .arg = row };
	struct mk_jid *inviter = NULL;
	int r = invite_set_generation(st, v);

	if (r < 0)
		return r;
	mk_token(token, INVITE_TOKEN, 16);
	v->token = token;
	to_row(v, row);
	/* The invitations of the domain itself have no limit. */
	if (strchr(v->inviter, '@') == NULL)
		return write_row(st, row);
	r = mk_jid_parsez(v->inviter, &inviter);
	if (r == 0)
		r = mk_quota_store(i, st, &invite_quota, inviter, &write);
	mk_jid_unref(&inviter);
	return r;
}

int invite_delete(struct mk_store *st, struct mk_str domain, const char *token)
{
	struct mk_value key[] = { mk_text(domain), mk_textz(token) };

	return mk_store_code(mk_delete(st, &invite_table, key));
}

int invite_delete_resets(struct mk_store *st, const struct mk_jid *user)
{
	const struct mk_value domain = mk_text(mk_jid_domain(user));
	const struct mk_value equals[C_COUNT] = { [C_USERNAME] = mk_text(mk_jid_local(user)) };
	struct mk_cursor c = { .table = &invite_table, .partition = &domain, .equals = equals,
		.must_finish = true };
	int r;

	MK_EACH_ROW(row, st, &c)
		if ((row->v[C_FLAGS].as.i & INVITE_RESET) &&
		    (r = mk_store_failure(mk_delete(st, &invite_table, row->v))) < 0)
			return r;
	return mk_store_code(c.status);
}

int invite_use(struct mk_store *st, struct mk_str domain, const char *token, int n)
{
	struct mk_value row[C_COUNT];
	struct invite v = { 0 };
	int r = -MK_EAGAIN;

	/* Again if somebody else used it meanwhile. */
	MK_UPDATE(&invite_table, domain, mk_strz(token), r == -MK_ECONFLICT) {
		r = invite_read(st, domain, token, &v);
		if (r < 0)
			return r;
		if (v.uses + n < 0)
			return -MK_EPERM;
		v.uses += n;
		to_row(&v, row);
		r = mk_store_code(mk_put(st, &invite_table, row, v.version));
	}
	return r == -MK_ECONFLICT ? -MK_EAGAIN : r;
}

/* ---- the end of their time ---------------------------------------------------------------------- */

static void expire(struct mk_inst *, struct mk_store *st)
{
	struct mk_cursor c = { .table = &invite_table };

	MK_EACH_ROW(row, st, &c)
		if (row->v[C_EXPIRES].as.i != 0 && row->v[C_EXPIRES].as.i + DAY_MS < mk_retention_ms())
			mk_delete(st, &invite_table, row->v);
	if (c.status == MK_STORE_OK)
		terms_expire(st);
	receipt_expire(st);
}

int invite_start(struct mk_inst *i) { return mk_cluster_every(i, HOUR_MS, expire); }

/* ---- addresses ------------------------------------------------------------------------------------ */

/* RFC 5122: all but these is written as %XX. */
static const char *escaped(struct mk_arena *a, const char *jid)
{
	return percent_text(a, mk_strz(jid), "@");
}

const char *invite_uri(struct mk_arena *a, const struct invite *v)
{
	const char *domain = mk_arena_strndup(a, v->domain.p, v->domain.n);

	/* XEP-0401 4.1, 4.4 */
	if (v->username[0] == '\0' && (v->flags & INVITE_CONTACT))
		return mk_arena_printf(a, "xmpp:%s?roster;preauth=%s%s", escaped(a, v->inviter), v->token,
			v->flags & INVITE_ACCOUNT ? ";ibr=y" : "");
	return mk_arena_printf(a, "xmpp:%s%s%s?register;preauth=%s", escaped(a, v->username),
		v->username[0] != '\0' ? "@" : "", escaped(a, domain), v->token);
}

const char *invite_page_url(const struct mk_inst *i, struct mk_arena *a, const struct invite *v)
{
	const struct invites_conf *c = mk_inst_conf(i);

	if (c->page == NULL || *c->page == '\0')
		return NULL;
	return mk_arena_printf(a, "%s%s", mk_url_for_domain(a, c->page, v->domain), v->token);
}

const char *invite_link(const struct mk_inst *i, struct mk_arena *a, const struct invite *v)
{
	const char *page = invite_page_url(i, a, v);

	return page != NULL ? page : invite_uri(a, v);
}
