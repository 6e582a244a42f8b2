/*
 * convert/prosody.c - Prosody's data folder or its database, without Prosody
 */
#include "prosody.h"

#include <unistd.h>

#include "progress.h"
#include "base/ban.h"

static bool has_found;

static void convert_domain(struct mk_arena *, const char *domain)
{
	/* "_global" has what is of no domain. */
	if (*domain == '_')
		return;
	has_found |= prosody_accounts(domain);
	has_found |= prosody_rooms(domain);
	has_found |= prosody_pubsub_service(domain);
}

static void count_account(struct mk_arena *, const char *)
{
	progress_expect(PROGRESS_ACCOUNT, 1);
}

static void count_accounts(struct mk_arena *, const char *domain)
{
	if (*domain != '_')
		store_each_user("accounts", count_account);
}

/* The database is open. */
static bool convert(const char *folder, const char *uploads)
{
	out_source("prosody", NULL);
	store_begin(folder);
	prosody_uploads_begin(folder, uploads);
	if (progress_is_wanted())
		store_each_domain(count_accounts);
	store_each_domain(convert_domain);
	prosody_uploads_end();
	store_end();
	db_close();
	return has_found;
}

bool convert_prosody(const char *folder)
{
	struct mk_buf path = { 0 };

	db_open();
	mk_buf_printf(&path, "%s/prosody.sqlite", folder);
	if (access(mk_buf_z(&path), F_OK) == 0)
		db_load_file(mk_buf_z(&path));
	mk_buf_free(&path);
	return convert(folder, uploads_take_option());
}

bool convert_prosody_sqlite(const char *path)
{
	const char *folder;

	if (!db_is_file(path))
		return false;
	folder = uploads_take_option();
	db_open();
	db_load_file(path);
	if (!convert(folder, NULL))
		fail("%s is a database of SQLite, but has no accounts of Prosody", path);
	return true;
}

void convert_prosody_sql(sql_query_fn *query)
{
	db_open();
	db_load_rows(query);
	if (!convert(uploads_take_option(), NULL))
		fail("this database has Prosody's tables, but none of its accounts: name its data folder by "
			"--uploads");
}
