/*
 * main/site_settings.c - see site_settings.h
 */
#include "main/site_settings.h"

#include <stdio.h>
#include <sysexits.h>

#include <meerkat/table_home.h>
#include "base/log.h"
#include "domain/domain.h"
#include "main/inside.h"
#include "main/retention_clock.h"
#include "store/store.h"
#include "base/ban.h"

#define TEXT_MAX 65535
#define EXIT_USED_WITHOUT 3

enum { SCOPE, TEXT };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION }, /* always "*" */
	[TEXT] = { "settings", MK_TEXT, 0 },
	{ NULL, 0, 0 },
};
const struct mk_table mk_site_settings_table = {
	.size = sizeof mk_site_settings_table,
	.version = 1,
	.name = "site_settings",
	.columns = columns,
	.addresses = MK_ADDRESSES({ "settings", MK_ADDRESS_NONE, NULL }),
	.needs = MK_NEEDS(0),
	.traits = MK_HOME_REGION,
};

static int storage_failed(struct mk_diag *d)
{
	mk_diag_add(d, "storage does not answer, or refuses the request");
	return EX_TEMPFAIL;
}

/* A node stores the text before its server sets the clock, so the clock is read first. */
static int get(struct mk_store *st, struct mk_diag *d)
{
	const struct mk_value scope = mk_textz("*");
	struct mk_row row;
	const enum mk_store_status clock = mk_get(st, &mk_retention_table, &scope, &row);

	if (clock != MK_STORE_OK && clock != MK_STORE_NOTFOUND)
		return storage_failed(d);
	const enum mk_store_status s = mk_get(st, &mk_site_settings_table, &scope, &row);
	if (s == MK_STORE_NOTFOUND)
		return clock == MK_STORE_OK ? EXIT_USED_WITHOUT : 0;
	if (s != MK_STORE_OK)
		return storage_failed(d);
	const struct mk_str text = mk_value_str(&row.v[TEXT]);
	if (fwrite(text.p, 1, text.n, stdout) == text.n && fflush(stdout) == 0)
		return 0;
	mk_diag_add(d, "the settings can't be written to standard output");
	return 1;
}

static int put(struct mk_store *st, struct mk_diag *d)
{
	char *text = mk_arena_alloc(mk_store_arena(st), TEXT_MAX + 2);
	const size_t n = fread(text, 1, TEXT_MAX + 1, stdin);

	text[n] = '\0';
	if (ferror(stdin) || n == 0 || n > TEXT_MAX || strlen(text) != n) {
		mk_diag_add(d, "standard input must be a text of 1 to %d bytes", TEXT_MAX);
		return 1;
	}
	const struct mk_value row[] = { mk_textz("*"), mk_textz(text) };
	return mk_put(st, &mk_site_settings_table, row, MK_ANY) == MK_STORE_OK ? 0 : storage_failed(d);
}

int mk_site_settings_run(const char *conf_path, const char *action)
{
	struct mk_diag d = { 0 };

	if (!mk_streq(action, "get") && !mk_streq(action, "put")) {
		fputs("meerkatd: --site-settings takes get or put\n", stderr);
		return 2;
	}
	mk_log_set_level(MK_ERROR);
	mk_host_type_add("*");
	int r = mk_offline_open(conf_path, &d);
	if (r == 0) {
		struct mk_store *st = mk_store_new();

		r = mk_streq(action, "get") ? get(st, &d) : put(st, &d);
		mk_store_job_end(st);
		mk_store_free(&st);
	} else {
		r = r == -MK_EAGAIN ? EX_TEMPFAIL : 1;
	}
	mk_offline_close();
	fputs(mk_diag_text(&d), stderr);
	mk_diag_fini(&d);
	return r;
}
