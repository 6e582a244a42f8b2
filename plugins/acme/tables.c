/*
 * acme/tables.c - certificates, orders and CA accounts in storage
 *
 * Only the ordering node writes them.
 */
#include "acme.h"

#include <meerkat/table_home.h>

/* The columns after the key, which are named like the fields. */
#define RECORD_COLUMNS(TEXT, INT) \
	TEXT(names) TEXT(directory) TEXT(chain) TEXT(key) INT(not_before) INT(not_after) INT(renew_at) \
	INT(ask_at) INT(attempted_at) INT(retry_at) INT(limited_until) INT(failures) INT(settings_hash) \
	INT(dns_hash) TEXT(error) TEXT(unresolved)
#define ACCOUNT_COLUMNS(TEXT, INT) TEXT(key) TEXT(url) TEXT(email) INT(spent_until) INT(paused_until)
#define ORDER_COLUMNS(TEXT, INT) TEXT(url) TEXT(key) INT(purpose) INT(created_at)

#define DECLARE_TEXT(field) { #field, MK_TEXT, 0 },
#define DECLARE_INT(field) { #field, MK_INT, 0 },
#define READ_TEXT(field) out->field = text_at(st, &row, column++);
#define READ_INT(field) out->field = int_at(&row, column++);
#define WRITE_TEXT(field) mk_textz(from->field),
#define WRITE_INT(field) mk_int(from->field),

static const struct mk_column record_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	RECORD_COLUMNS(DECLARE_TEXT, DECLARE_INT)
	{ 0 }
};
const struct mk_table records = { .size = sizeof records, .version = 1, .name = "acme_certificate",
	.columns = record_columns, .flags = MK_TABLE_SECRET, .needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "names directory chain key error unresolved", MK_ADDRESS_NONE, NULL }) };

static const struct mk_column account_columns[] = {
	{ "scope", MK_TEXT, MK_COL_PARTITION },        /* "*", so that it outlasts every domain */
	{ "directory", MK_TEXT, MK_COL_SORT },
	ACCOUNT_COLUMNS(DECLARE_TEXT, DECLARE_INT)
	{ 0 }
};
static const struct mk_table accounts = { .size = sizeof accounts, .version = 1, .name = "acme_account",
	.columns = account_columns, .flags = MK_TABLE_SECRET, .needs = MK_NEEDS(0),
	.traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "directory key url email", MK_ADDRESS_NONE, NULL }) };

static const struct mk_column order_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	ORDER_COLUMNS(DECLARE_TEXT, DECLARE_INT)
	{ 0 }
};
static const struct mk_table orders = { .size = sizeof orders, .version = 1, .name = "acme_order",
	.columns = order_columns, .flags = MK_TABLE_SECRET, .needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "url key", MK_ADDRESS_NONE, NULL }) };

const struct mk_table *const tables[] = { &records, &accounts, &orders, NULL };

static const char *text_at(struct mk_store *st, const struct mk_row *row, int column)
{
	struct mk_str s = row->v != NULL ? mk_value_str(&row->v[column]) : MK_STR_NONE;

	return s.n > 0 ? mk_arena_strndup(mk_store_arena(st), s.p, s.n) : "";
}

static int64_t int_at(const struct mk_row *row, int column)
{
	return row->v != NULL ? row->v[column].as.i : 0;
}

void record_read(struct mk_store *st, const char *domain, struct mk_row row, struct record *out)
{
	int column = 1;

	out->domain = domain;
	RECORD_COLUMNS(READ_TEXT, READ_INT)
	policy_forget_future(out, mk_wall_ms());
}

int record_load(struct mk_store *st, const char *domain, struct record *out)
{
	const struct mk_value key = mk_textz(domain);
	struct mk_row row = { 0 };

	if (mk_get(st, &records, &key, &row) > MK_STORE_NOTFOUND)
		return -MK_EIO;
	record_read(st, domain, row, out);
	return 0;
}

int record_save(struct mk_store *st, const struct record *from)
{
	const struct mk_value row[] = { mk_textz(from->domain), RECORD_COLUMNS(WRITE_TEXT, WRITE_INT) };

	return mk_put(st, &records, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EIO;
}

int record_delete(struct mk_store *st, const char *domain)
{
	const struct mk_value key = mk_textz(domain);

	return mk_delete(st, &records, &key) > MK_STORE_NOTFOUND ? -MK_EIO : 0;
}

int account_load(struct mk_store *st, const char *directory, struct account *out)
{
	const struct mk_value key[] = { mk_textz("*"), mk_textz(directory) };
	struct mk_row row = { 0 };
	int column = 2;

	if (mk_get(st, &accounts, key, &row) > MK_STORE_NOTFOUND)
		return -MK_EIO;
	out->directory = directory;
	ACCOUNT_COLUMNS(READ_TEXT, READ_INT)
	/* Each was about an hour ahead at most when it was stored. */
	if (policy_is_from_future(out->spent_until - HOUR, mk_wall_ms()))
		out->spent_until = 0;
	if (policy_is_from_future(out->paused_until - HOUR, mk_wall_ms()))
		out->paused_until = 0;
	return 0;
}

int account_save(struct mk_store *st, const struct account *from)
{
	const struct mk_value row[] = { mk_textz("*"), mk_textz(from->directory),
		ACCOUNT_COLUMNS(WRITE_TEXT, WRITE_INT) };

	return mk_put(st, &accounts, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EIO;
}

int stored_order_load(struct mk_store *st, const char *domain, struct stored_order *out)
{
	const struct mk_value key = mk_textz(domain);
	struct mk_row row = { 0 };
	int column = 1;

	if (mk_get(st, &orders, &key, &row) > MK_STORE_NOTFOUND)
		return -MK_EIO;
	out->domain = domain;
	ORDER_COLUMNS(READ_TEXT, READ_INT)
	return 0;
}

int stored_order_save(struct mk_store *st, const struct stored_order *from)
{
	const struct mk_value row[] = { mk_textz(from->domain), ORDER_COLUMNS(WRITE_TEXT, WRITE_INT) };

	return mk_put(st, &orders, row, MK_ANY) == MK_STORE_OK ? 0 : -MK_EIO;
}

int stored_order_delete(struct mk_store *st, const char *domain)
{
	const struct mk_value key = mk_textz(domain);

	return mk_delete(st, &orders, &key) > MK_STORE_NOTFOUND ? -MK_EIO : 0;
}
