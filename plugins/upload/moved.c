/*
 * upload/moved.c - counts the files that an account has left in its former regions towards its quotas
 *
 * Files stay where they were uploaded, so that their URLs hold. Before a move, the old region writes their
 * sums into a row that goes along. The new region renews the row by asking the old one, and goes by the last
 * sums while that is away. Jobs only.
 */
#include "upload.h"

#include <meerkat/carry.h>
#include <meerkat/cursor.h>
#include <meerkat/placement.h>

#include "../lib/json-members/json_members.h"

#define RENEW_MS 60000
#define URL_QUESTION "\"url"           /* neither a local part nor JSON, so older versions refuse it */

enum { C_DOMAIN, C_USER, C_REGION, C_TIME, C_FILES, C_BYTES, C_DAY_FILES, C_DAY_BYTES, C_DAY_FIRST, COLUMNS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION }, { "user", MK_TEXT, MK_COL_PARTITION },
	{ "region", MK_INT, MK_COL_SORT },
	{ "counted", MK_INT, 0 },                  /* ms since 1970             */
	{ "files", MK_INT, 0 }, { "bytes", MK_INT, 0 },
	{ "day_files", MK_INT, 0 }, { "day_bytes", MK_INT, 0 }, { "day_first", MK_INT, 0 },
	{ 0 }
};
const struct mk_table upload_moved_table = { .size = sizeof upload_moved_table, .version = 1,
	.name = "upload_moved", .columns = columns, .flags = MK_TABLE_OWNED, .needs = MK_NEEDS(0) };

/* Fills the columns from C_FILES on with what this region has. */
static int count_here(struct mk_store *st, struct mk_str domain, struct mk_str user, struct mk_value *row)
{
	struct mk_arena *a = mk_store_arena(st);
	struct upload_use u;
	int r = upload_used_here(st, mk_arena_strndup(a, domain.p, domain.n),
		mk_arena_strndup(a, user.p, user.n), &u);

	row[C_FILES] = mk_int(u.files);
	row[C_BYTES] = mk_int(u.bytes);
	row[C_DAY_FILES] = mk_int(u.day_files);
	row[C_DAY_BYTES] = mk_int(u.day_bytes);
	row[C_DAY_FIRST] = mk_int(u.day_first_ms);
	return r;
}

static int store(struct mk_store *st, struct mk_value *row)
{
	enum mk_store_status s;

	row[C_TIME] = mk_int(mk_wall_ms());
	s = row[C_FILES].as.i != 0 ? mk_put(st, &upload_moved_table, row, MK_ANY)
		: mk_delete(st, &upload_moved_table, row);
	return s <= MK_STORE_NOTFOUND ? 0 : -MK_EIO;
}

static int prepare_move(struct mk_inst *, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_value row[COLUMNS] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)),
		mk_int(mk_region_here()) };
	int r = count_here(st, mk_jid_domain(user), mk_jid_local(user), row);

	return r < 0 ? r : store(st, row);
}

static struct mk_str base_url(struct mk_inst *i, struct mk_store *st, struct mk_str domain)
{
	const struct upload_conf *c = mk_inst_conf(i);

	return mk_strz(c->direct ? "" : upload_base_url(i, mk_store_arena(st), domain));
}

unsigned upload_region_with_same_url(struct mk_inst *i, struct mk_store *st, const char *domain)
{
	struct mk_str url;

	for (unsigned region = 1; region <= MK_REGION_MAX; region++)
		if ((mk_region_others() >> region & 1) &&
		    mk_region_query(i, st, region, mk_strz(domain), MK_STR(URL_QUESTION), &url) == 0 &&
		    mk_str_eq(url, base_url(i, st, mk_strz(domain))))
			return region;
	return 0;
}

/* The question is the account's local part. The answer is a JSON object with the columns from C_FILES on. */
static int answer(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct mk_str user,
	struct mk_str *answer_out)
{
	struct mk_value row[COLUMNS];
	struct mk_json *o;

	if (mk_str_eqz(user, URL_QUESTION)) {
		*answer_out = base_url(i, st, domain);
		return 0;
	}
	/* A request of files.c has quotes, which no local part has. */
	if (user.n != 0 && memchr(user.p, '"', user.n) != NULL)
		return upload_files_answer(i, st, domain, user, answer_out);
	int r = user.n != 0 && mk_utf8_valid(user.p, user.n) ? count_here(st, domain, user, row) : -MK_EINVAL;
	if (r < 0)
		return r;
	o = mk_json_object();
	for (int k = C_FILES; k < COLUMNS; k++)
		mk_json_put(o, columns[k].name, mk_json_new_int(row[k].as.i));
	*answer_out = json_finish(mk_store_arena(st), &o);
	return 0;
}

/* After a failure, row stays as it is. */
static void renew(struct mk_inst *i, struct mk_store *st, struct mk_value *row)
{
	struct mk_json *o = NULL;
	struct mk_str text;

	if (mk_region_query(i, st, (unsigned)row[C_REGION].as.i, mk_value_str(&row[C_DOMAIN]),
	                    mk_value_str(&row[C_USER]), &text) < 0 || mk_json_read(text, NULL, &o) < 0)
		return;
	for (int k = C_FILES; k < COLUMNS; k++)
		row[k] = mk_int(json_int_at(o, columns[k].name));
	mk_json_free(&o);
	store(st, row);                /* or else the next call asks again      */
}

static void add(struct upload_use *u, const struct mk_value *row)
{
	u->files += row[C_FILES].as.i;
	u->bytes += row[C_BYTES].as.i;
	if (row[C_DAY_FILES].as.i == 0 || mk_wall_ms() - row[C_TIME].as.i >= UPLOAD_DAY_MS)
		return;
	if (u->day_files == 0 || row[C_DAY_FIRST].as.i < u->day_first_ms)
		u->day_first_ms = row[C_DAY_FIRST].as.i;
	u->day_files += row[C_DAY_FILES].as.i;
	u->day_bytes += row[C_DAY_BYTES].as.i;
}

static int add_up(struct mk_inst *i, struct mk_store *st, const char *domain, const char *user,
	struct upload_use *out)
{
	const struct mk_value owner[] = { mk_textz(domain), mk_textz(user) };
	const struct mk_range all = { .size = sizeof all, .limit = MK_REGION_MAX };
	struct mk_rows rows;
	int r = upload_used_here(st, domain, user, out);

	if (r == 0)
		r = upload_add_deleted(st, owner, out);
	if (r < 0 || mk_region_others() == 0)
		return r;
	if (mk_query(st, &upload_moved_table, owner, &all, &rows) != MK_STORE_OK)
		return -MK_EIO;
	for (uint32_t k = 0; k < rows.n; k++) {
		struct mk_value row[COLUMNS];

		memcpy(row, rows.row[k].v, sizeof row);
		if (row[C_REGION].as.i == mk_region_here())
			continue;
		if (mk_wall_ms() - row[C_TIME].as.i >= RENEW_MS)
			renew(i, st, row);
		add(out, row);
	}
	return 0;
}

int upload_used(struct mk_inst *i, struct mk_store *st, const char *domain, const char *user,
	struct upload_use *out)
{
	const mk_usec began = mk_now_usec();
	const int r = add_up(i, st, domain, user, out);

	if (r == 0)
		upload_remember_use(domain, user, out, began);
	return r;
}

int upload_former_regions(struct mk_store *st, const struct mk_jid *user, uint64_t *regions)
{
	const struct mk_value owner[] = { mk_text(mk_jid_domain(user)), mk_text(mk_jid_local(user)) };
	struct mk_cursor c = { .table = &upload_moved_table, .partition = owner };

	if (mk_region_others() == 0)
		return 0;
	MK_EACH_ROW(row, st, &c)
		*regions |= mk_region_others() & UINT64_C(1) << (row->v[C_REGION].as.i & MK_REGION_MAX);
	return mk_store_code(c.status);
}

int upload_moved_start(struct mk_inst *i)
{
	static const struct mk_move_prepare_svc prepare = { sizeof prepare, prepare_move };
	static const struct mk_region_answers answers = { sizeof answers, answer };
	int r = mk_service_offer(i, MK_MOVE_PREPARE, 1, &prepare);

	return r < 0 ? r : mk_service_offer(i, MK_REGION_ANSWERS, 1, &answers);
}
