/*
 * upload/store.c - files on disk, and a row for each
 *
 * A file is written under a name that ends with ".part". When complete, it is renamed, or moved to
 * the external store. remove.c and clean.c delete files. Jobs only.
 */
#include "upload.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <meerkat/auth.h>
#include <meerkat/backend.h>
#include <meerkat/buf.h>
#include <meerkat/descriptors.h>
#include <meerkat/io.h>
#include <meerkat/retention.h>
#include <meerkat/table_home.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../lib/text/text.h"

enum { F_DOMAIN, F_ID, F_OWNER, F_NAME, F_TYPE, F_SIZE, F_EXPIRES, F_WHOLE, F_NODE, F_MESSAGE, F_COLUMNS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },             /* mk_uid: the time is in it */
	{ "owner", MK_TEXT, MK_COL_INDEX },        /* bare                      */
	{ "name", MK_TEXT, 0 },
	{ "type", MK_TEXT, 0 },
	{ "size", MK_INT, 0 },
	{ "expires", MK_INT, 0 },                  /* ms since 1970; 0 = never  */
	{ "whole", MK_INT, 0 },
	{ "node", MK_TEXT, 0 },                    /* that has it, or upload_file.object */
	{ "message", MK_INT, MK_COL_NULL },        /* absent: kept; since version 2 */
	{ 0 }
};
const struct mk_table upload_table = {
	.size = sizeof upload_table, .version = 2, .name = "upload_file", .columns = columns,
	.user = "owner",
	.needs = MK_NEEDS(MK_NEED_CONDITIONS), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES(
		{ "owner", MK_ADDRESS_HOME, NULL },
		{ "name type node", MK_ADDRESS_NONE, NULL }),
};

int upload_io_error(struct mk_inst *i, const char *what, const char *path)
{
	mk_log(i, MK_ERROR, what, "path=%s error=%s", path, strerror(errno));
	return -MK_EIO;
}

int upload_cannot_store(struct mk_inst *i, const struct upload_slot *s, const char *what, const char *path)
{
	const bool is_full = errno == ENOSPC || errno == EDQUOT;
	int r = upload_io_error(i, what, path);

	upload_set_fault(i, is_full ? UPLOAD_DISK_FULL : UPLOAD_FOLDER_FAILS, s);
	return is_full ? UPLOAD_NO_ROOM : r;
}

/* ---- places ------------------------------------------------------------------------------- */

/* The part of a path that stands for a user. */
const char *upload_hash(struct mk_arena *a, const char *user)
{
	uint8_t hash[64];
	char *out = mk_arena_alloc(a, 33);

	mk_hash_digest(MK_SHA256, user, strlen(user), hash);
	mk_hex_encode(out, hash, 16);
	return out;
}

const char *upload_root(struct mk_inst *i, struct mk_arena *a)
{
	const struct upload_conf *c = mk_inst_conf(i);

	return c->dir != NULL ? mk_arena_strdup(a, c->dir) : mk_arena_printf(a, "%s/upload", mk_data_dir());
}

const char *upload_folder(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user)
{
	return mk_arena_printf(a, "%s/%s/%s", upload_root(i, a), domain, upload_hash(a, user));
}

const char *upload_path(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user,
	int64_t id)
{
	return mk_arena_printf(a, "%s/%016llx", upload_folder(i, a, domain, user), (unsigned long long)id);
}

/* In the external store, files are below upload/HASH/DOMAIN, so that they can be listed by hash. */
const char *upload_prefix(struct mk_arena *a, const char *domain, const char *user)
{
	return mk_arena_printf(a, "upload/%s/%s/", upload_hash(a, user), domain);
}

const char *upload_object(struct mk_arena *a, const char *domain, const char *user, int64_t id)
{
	return mk_arena_printf(a, "%s%016llx", upload_prefix(a, domain, user), (unsigned long long)id);
}

const char *upload_mask_hash(struct mk_arena *a, const char *hash, const char *domain, int64_t id)
{
	const char *file = mk_arena_printf(a, "direct %s %lld", domain, (long long)id);
	char *out = mk_arena_alloc(a, 33);
	uint8_t mask[64];

	mk_hmac(MK_SHA256, upload_secret(), UPLOAD_SECRET, file, strlen(file), mask);
	for (size_t k = 0; k < 16; k++)
		mask[k] ^= (uint8_t)strtoul((char[]){ hash[2 * k], hash[2 * k + 1], '\0' }, NULL, 16);
	mk_hex_encode(out, mask, 16);
	return out;
}

/* "upload/HASH/DOMAIN/NUMBER", or "direct/TOKEN/DOMAIN/NUMBER/NAME" */
bool upload_parse_object(struct mk_arena *a, const char *name, struct upload_found *out)
{
	const char *hash = strchr(name, '/'), *domain = hash != NULL ? strchr(hash + 1, '/') : NULL;
	const char *number = domain != NULL ? strchr(domain + 1, '/') : NULL;
	bool has_name = strncmp(name, UPLOAD_DIRECT, strlen(UPLOAD_DIRECT)) == 0;
	char *end;

	if (number == NULL || domain != hash + 33)
		return false;
	*out = (struct upload_found){ .name = name, .id = (int64_t)strtoull(number + 1, &end, 16),
		.domain = mk_arena_strndup(a, domain + 1, (size_t)(number - domain - 1)) };
	out->user_hash = has_name ? upload_mask_hash(a, hash + 1, out->domain, out->id)
		: mk_arena_strndup(a, hash + 1, 32);
	return end == number + 17 && *end == (has_name ? '/' : '\0');
}

const struct mk_files_svc *upload_bucket(struct mk_inst *i, struct mk_inst **giver_out)
{
	return mk_service_get(i, "files", 1, giver_out);
}

/* The name of a new folder is synced, or a power cut could take the folder with its files. */
static bool make_folder(const char *path)
{
	return mkdir(path, 0750) == 0 ? mk_sync_name(path) == 0 : errno == EEXIST;
}

bool upload_make_folders(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user)
{
	const char *path = upload_root(i, a);

	return make_folder(path) && make_folder(mk_arena_printf(a, "%s/%s", path, domain)) &&
	       make_folder(upload_folder(i, a, domain, user));
}

/* ---- rows ------------------------------------------------------------------------------------ */

/* No node has a slash in its name. */
static bool is_direct(const struct mk_value *v)
{
	struct mk_str node = mk_value_str(&v[F_NODE]);

	return node.n != 0 && memchr(node.p, '/', node.n) != NULL;
}

void upload_read_row(struct mk_arena *a, const struct mk_value *v, struct upload_file *out)
{
	char *owner = value_text(a, &v[F_OWNER]), *at = strchr(owner, '@');

	if (at != NULL)
		*at = '\0';
	*out = (struct upload_file){
		.id = v[F_ID].as.i, .size = v[F_SIZE].as.i, .expires_ms = v[F_EXPIRES].as.i,
		.domain = value_text(a, &v[F_DOMAIN]), .user = owner, .name = value_text(a, &v[F_NAME]),
		.type = value_text(a, &v[F_TYPE]), .node = value_text(a, &v[F_NODE]),
		.is_whole = v[F_WHOLE].as.i != 0,
		.message = v[F_MESSAGE].type != 0 ? v[F_MESSAGE].as.i : UPLOAD_KEPT,
	};
	out->object = is_direct(v) ? out->node : NULL;
}

bool upload_is_served(const struct upload_file *f)
{
	return f->is_whole && f->object == NULL && (f->expires_ms == 0 || f->expires_ms > mk_wall_ms());
}

bool upload_has_expired(const struct upload_file *f)
{
	return f->expires_ms != 0 && f->expires_ms <= mk_retention_ms();
}

int upload_find(struct mk_store *st, struct mk_arena *a, const char *domain, int64_t id,
	struct upload_file *out)
{
	const struct mk_value key[] = { mk_textz(domain), mk_int(id) };
	struct mk_row row;
	int r = mk_store_code(mk_get(st, &upload_table, key, &row));

	if (r == 0)
		upload_read_row(a, row.v, out);
	return r;
}

int upload_find_by_url(struct mk_store *st, const char *url, struct upload_file *out)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *path = strstr(url, UPLOAD_PATH), *domain, *name;
	int64_t id;

	if (path == NULL || upload_path_read(a, upload_secret(),
	    upload_unescape(a, mk_strz(path + strlen(UPLOAD_PATH)), '+'), &domain, &id, &name) < 0)
		return upload_direct_find(st, url, out);
	return upload_find(st, a, domain, id, out);
}

int upload_list(struct mk_store *st, const char *domain, const char *owner, int64_t before, uint32_t limit,
	struct upload_file **files_out)
{
	const struct mk_value partition = mk_textz(domain), end = mk_int(before);
	const struct mk_value equals[F_COLUMNS] = { [F_OWNER] = mk_textz(owner) };
	const struct mk_range range = { .size = sizeof range, .before = &end, .limit = limit,
		.equals = owner != NULL ? equals : NULL, .backward = true };
	struct mk_rows rows = { 0 };

	if (mk_query(st, &upload_table, &partition, &range, &rows) > MK_STORE_NOTFOUND)
		return -MK_EIO;
	*files_out = mk_arena_alloc(mk_store_arena(st), (rows.n + 1) * sizeof **files_out);
	for (uint32_t k = 0; k < rows.n; k++)
		upload_read_row(mk_store_arena(st), rows.row[k].v, *files_out + k);
	return (int)rows.n;
}

int upload_find_any(struct mk_store *st, struct mk_arena *a, const char *const *domains, uint32_t n,
	int64_t id, struct upload_file *out)
{
	struct mk_value *values = mk_arena_alloc(a, (2 * (size_t)n + 1) * sizeof *values);
	const struct mk_value **keys = mk_arena_alloc(a, (n + 1) * sizeof(const struct mk_value *));
	struct mk_row *rows = mk_arena_alloc(a, (n + 1) * sizeof *rows);

	for (size_t k = 0; k < n; k++) {
		values[2 * k] = mk_textz(domains[k]);
		values[2 * k + 1] = mk_int(id);
		keys[k] = &values[2 * k];
	}
	if (n != 0 && mk_get_many(st, &upload_table, keys, n, rows) != MK_STORE_OK)
		return -MK_EIO;
	for (uint32_t k = 0; k < n; k++)
		if (rows[k].v != NULL) {
			upload_read_row(a, rows[k].v, out);
			return 0;
		}
	return -MK_ENOENT;
}

int upload_find_many(struct mk_store *st, const struct upload_found *found, uint32_t n,
	struct upload_file **files_out)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value *values = mk_arena_alloc(a, 2 * (size_t)n * sizeof *values);
	const struct mk_value **keys = mk_arena_alloc(a, n * sizeof(const struct mk_value *));
	struct mk_row *rows = mk_arena_alloc(a, n * sizeof *rows);

	for (size_t k = 0; k < n; k++) {
		values[2 * k] = mk_textz(found[k].domain);
		values[2 * k + 1] = mk_int(found[k].id);
		keys[k] = &values[2 * k];
	}
	if (mk_get_many(st, &upload_table, keys, n, rows) != MK_STORE_OK)
		return -MK_EIO;
	for (uint32_t k = 0; k < n; k++) {
		files_out[k] = rows[k].v != NULL ? mk_arena_alloc(a, sizeof **files_out) : NULL;
		if (files_out[k] != NULL)
			upload_read_row(a, rows[k].v, files_out[k]);
	}
	return 0;
}

static int write_row(struct mk_store *st, const struct upload_slot *s, const char *object, bool is_whole,
	uint64_t expect)
{
	char node[MK_CLUSTER_NAME];

	mk_cluster_name(MK_CLUSTER_HERE, node);
	const struct mk_value row[F_COLUMNS] = {
		[F_DOMAIN] = mk_textz(s->domain), [F_ID] = mk_int(s->id),
		[F_OWNER] = mk_textz(mk_arena_printf(mk_store_arena(st), "%s@%s", s->user, s->domain)),
		[F_NAME] = mk_textz(s->name), [F_TYPE] = mk_textz(s->type), [F_SIZE] = mk_int(s->size),
		[F_EXPIRES] = mk_int(s->expires_ms != UPLOAD_NO_EXPIRY_YET ? s->expires_ms : 0),
		[F_WHOLE] = mk_int(is_whole),
		[F_NODE] = mk_textz(object != NULL ? object : node),
		/* Only imported files have a negative id, or an expiry of their own. */
		[F_MESSAGE] = s->is_for_profile || s->id < 0 || s->has_own_expiry ? mk_absent()
			: mk_int(UPLOAD_UNATTACHED),
	};
	enum mk_store_status put = mk_put(st, &upload_table, row, expect);

	return put == MK_STORE_CONFLICT ? -MK_EEXIST : mk_store_code(put);
}

void upload_set_whole(struct mk_store *st, const char *domain, int64_t id)
{
	struct mk_value v[F_COLUMNS] = { mk_textz(domain), mk_int(id) };
	struct mk_row row;

	if (mk_get(st, &upload_table, v, &row) != MK_STORE_OK)
		return;
	memcpy(v, row.v, sizeof v);
	v[F_WHOLE] = mk_int(1);
	mk_put(st, &upload_table, v, row.version);
}

int upload_shorten(struct mk_store *st, const char *domain, int64_t id, int64_t expires_ms)
{
	struct mk_value v[F_COLUMNS] = { mk_textz(domain), mk_int(id) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &upload_table, v, &row);

	if (s != MK_STORE_OK || (row.v[F_EXPIRES].as.i != 0 && row.v[F_EXPIRES].as.i <= expires_ms))
		return mk_store_failure(s);
	memcpy(v, row.v, sizeof v);
	v[F_EXPIRES] = mk_int(expires_ms);
	return mk_store_code(mk_put(st, &upload_table, v, row.version));
}

int upload_attach(struct mk_store *st, const char *domain, int64_t id, int64_t message)
{
	struct mk_value v[F_COLUMNS] = { mk_textz(domain), mk_int(id) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &upload_table, v, &row);

	if (s != MK_STORE_OK)
		return mk_store_code(s);
	memcpy(v, row.v, sizeof v);
	v[F_MESSAGE] = mk_int(v[F_MESSAGE].as.i == UPLOAD_UNATTACHED ? message : UPLOAD_KEPT);
	return mk_store_code(mk_put(st, &upload_table, v, row.version));
}

int upload_set_node(struct mk_store *st, const struct mk_row *row, const char *node)
{
	struct mk_value v[F_COLUMNS];
	struct mk_row now;

	memcpy(v, row->v, sizeof v);
	v[F_NODE] = mk_textz(node);
	enum mk_store_status s = mk_put(st, &upload_table, v, row->version);
	if (s == MK_STORE_CONFLICT && mk_get(st, &upload_table, v, &now) == MK_STORE_NOTFOUND)
		return 0;
	return mk_store_code(s);
}

int upload_delete_row(struct mk_store *st, const char *domain, int64_t id)
{
	const struct mk_value key[] = { mk_textz(domain), mk_int(id) };

	return mk_store_code(mk_delete(st, &upload_table, key));
}

/* ---- how much a user has ------------------------------------------------------------------------ */

int upload_count(struct mk_store *st, const char *domain, const char *user, uint64_t *out)
{
	const struct mk_value partition = mk_textz(domain), equals[F_COLUMNS] = {
		[F_OWNER] = mk_textz(mk_arena_printf(mk_store_arena(st), "%s@%s", user, domain)) };
	const struct mk_range own = { .size = sizeof own, .equals = equals };

	return mk_store_code(mk_count_rows(st, &upload_table, &partition, &own, out));
}

int upload_used_here(struct mk_store *st, const char *domain, const char *user, struct upload_use *out)
{
	struct mk_value partition = mk_textz(domain), equals[F_COLUMNS] = { { 0 } };
	struct mk_cursor c = { .table = &upload_table, .partition = &partition, .equals = equals,
		.first_page = 1000 };
	int64_t day_ago = mk_uid_since(mk_wall_ms() - UPLOAD_DAY_MS);
	int64_t ended = mk_uid_since(mk_retention_ms() - UPLOAD_SLOT_MAX_MS);

	equals[F_OWNER] = mk_textz(mk_arena_printf(mk_store_arena(st), "%s@%s", user, domain));
	*out = (struct upload_use){ .is_of_component = *user == UPLOAD_COMPONENT };
	MK_EACH_ROW(row, st, &c) {
		const struct mk_value *v = row->v;
		out->files++;
		out->bytes += v[F_SIZE].as.i;
		if (v[F_ID].as.i < ended && v[F_WHOLE].as.i == 0 && is_direct(v))
			out->unconfirmed = v[F_ID].as.i;
		if (v[F_ID].as.i < day_ago)
			continue;
		if (out->day_bytes == 0)
			out->day_first_ms = mk_uid_time(v[F_ID].as.i);
		out->day_files++;
		out->day_bytes += v[F_SIZE].as.i;
	}
	return mk_store_code(c.status);
}

static int used_by(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct upload_use *out)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_str domain = mk_jid_domain(account), user = mk_jid_local(account);

	return upload_used(i, st, mk_arena_strndup(a, domain.p, domain.n),
		mk_arena_strndup(a, user.p, user.n), out);
}

static int measure_all(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	struct upload_use u;
	int r = used_by(i, st, account, &u);

	*out = (struct mk_quota_amount){ u.files, u.bytes };
	return r;
}

static int measure_day(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	struct upload_use u;
	int r = used_by(i, st, account, &u);

	*out = (struct mk_quota_amount){ u.day_files, u.day_bytes };
	return r;
}

const struct mk_quota upload_quota = { .size = sizeof upload_quota, .name = "files",
	.what = "uploaded files", .count_setting = "max_files", .bytes_setting = "quota",
	.measure = measure_all };
const struct mk_quota upload_day_quota = { .size = sizeof upload_day_quota, .name = "files_per_day",
	.what = "uploads within 24 hours", .count_setting = "files_per_day", .bytes_setting = "per_day",
	.measure = measure_day };
/* Not registered, because no account has them. */
static const struct mk_quota component_quota = { .size = sizeof component_quota, .name = "component_files",
	.what = "uploaded files", .bytes_setting = "component_quota" };
const struct mk_quota upload_component_day_quota = { .size = sizeof upload_component_day_quota,
	.name = "component_files_per_day", .what = "uploads within 24 hours",
	.bytes_setting = "component_per_day" };

const struct mk_quota *upload_excess(struct mk_inst *i, const struct upload_use *u, int64_t size)
{
	const struct mk_quota_amount day = { u->day_files, u->day_bytes }, all = { u->files, u->bytes };
	const struct mk_quota *per_day = u->is_of_component ? &upload_component_day_quota : &upload_day_quota;
	const struct mk_quota *total = u->is_of_component ? &component_quota : &upload_quota;

	if (mk_quota_fits(i, per_day, day, 1, size) < 0)
		return per_day;
	return mk_quota_fits(i, total, all, 1, size) < 0 ? total : NULL;
}

/* ---- a file comes ----------------------------------------------------------------------------------- */

/* The file has its row, so that two uploads at once can't both be the last that fits. */
static int check_quotas(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s)
{
	struct upload_use use;
	int r = upload_used(i, st, s->domain, s->user, &use);

	use.files--;
	use.day_files--;
	use.bytes -= s->size;
	use.day_bytes -= s->size;
	return r == 0 && upload_excess(i, &use, s->size) != NULL ? -MK_ELIMIT : r;
}

int upload_reserve(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, const char *object)
{
	int r = upload_take_space(i, st, s->size);

	if (r < 0)
		return r;
	if (write_row(st, s, object, false, MK_NEW) < 0)
		r = -MK_EIO;
	else if ((r = check_quotas(i, st, s)) < 0 || (r = upload_note_lowered(i, st, s)) < 0)
		upload_delete_row(st, s->domain, s->id);
	if (r < 0)
		upload_add_to_total(i, -s->size);
	return r;
}

static int create(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, bool is_imported,
	int *fd_out)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *part = mk_arena_printf(a, "%s.part", upload_path(i, a, s->domain, s->user, s->id));
	int fd, r;

	if (!upload_make_folders(i, a, s->domain, s->user))
		return upload_cannot_store(i, s, "a folder for uploads can't be made", part);
	/* The row goes first: creating it gives the right to write the file. */
	r = write_row(st, s, NULL, false, is_imported ? MK_ANY : MK_NEW);
	if (r < 0)
		return r;
	r = is_imported ? 0 : check_quotas(i, st, s);
	fd = r == 0 ? open(part, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0640) : -1;
	/* upload_clean may have removed the empty folder meanwhile. */
	if (r == 0 && fd < 0 && errno == ENOENT && upload_make_folders(i, a, s->domain, s->user))
		fd = open(part, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);
	if (r == 0 && (fd = mk_descriptor_admit(fd)) < 0)
		r = upload_cannot_store(i, s, "an upload can't be written", part);
	if (r < 0)
		upload_delete_row(st, s->domain, s->id);
	else
		*fd_out = fd;
	return r;
}

int upload_create(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int *fd_out)
{
	int r = upload_check_deleted(st, s);

	if (r < 0 || (r = upload_check_disk(i, st, s->size)) < 0 ||
	    (r = upload_take_space(i, st, s->size)) < 0)
		return r;
	if ((r = create(i, st, s, false, fd_out)) < 0)
		upload_add_to_total(i, -s->size);
	return r;
}

int upload_create_imported(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int *fd_out)
{
	int r = create(i, st, s, true, fd_out);

	upload_forget_use(s);
	if (r == 0)
		upload_add_to_total(i, s->size);
	return r;
}

int upload_add_stored(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, const char *object)
{
	upload_mark_bucket(i, st);
	const int r = write_row(st, s, object, true, MK_ANY);

	upload_forget_use(s);
	if (r == 0)
		upload_add_to_total(i, s->size);
	return r;
}

int upload_reopen(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int *fd_out)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *part = mk_arena_printf(a, "%s.part", upload_path(i, a, s->domain, s->user, s->id));
	int fd = open(part, O_RDWR | O_CLOEXEC);

	if (fd < 0)
		return errno == ENOENT ? -MK_ENOENT
			: upload_cannot_store(i, s, "an upload can't be written", part);
	*fd_out = fd;
	return 0;
}

/* Moves the finished file `part` to its final place. 0, UPLOAD_NO_ROOM or -MK_EIO. */
static int keep(struct mk_inst *i, struct mk_arena *a, const struct upload_slot *s, const char *part, int fd)
{
	const char *path = upload_path(i, a, s->domain, s->user, s->id);
	struct mk_inst *giver;
	const struct mk_files_svc *files = upload_bucket(i, &giver);

	if (files != NULL) {
		int r = files->put(giver, upload_object(a, s->domain, s->user, s->id), fd, s->size);
		if (r == 0)
			unlink(part);
		upload_set_fault(i, r == 0 ? UPLOAD_WORKS : UPLOAD_STORE_FAILS, s);
		return r;
	}
	if (fdatasync(fd) < 0)
		return upload_cannot_store(i, s, "an upload can't be written", part);
	if (rename(part, path) < 0 || mk_sync_name(path) < 0)
		return upload_cannot_store(i, s, "an uploaded file can't be renamed", path);
	upload_set_fault(i, UPLOAD_WORKS, s);
	return 0;
}

int upload_finish(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int fd)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *part = mk_arena_printf(a, "%s.part", upload_path(i, a, s->domain, s->user, s->id));
	int r = keep(i, a, s, part, fd);

	if (r < 0) {
		upload_abandon(i, st, s, fd);
		return r;
	}
	close(fd);
	if (*s->user != '\0')
		upload_mark_bucket(i, st);
	r = write_row(st, s, NULL, true, MK_ANY);
	return r < 0 ? r : upload_note_lowered(i, st, s);
}

void upload_abandon(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int fd)
{
	struct mk_arena *a = mk_store_arena(st);

	close(fd);
	unlink(mk_arena_printf(a, "%s.part", upload_path(i, a, s->domain, s->user, s->id)));
	upload_delete_row(st, s->domain, s->id);
	upload_add_to_total(i, -s->size);
}

/* ---- whether files can come -------------------------------------------------------------------------- */

void upload_probe(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user)
{
	static const char block[4096];
	const struct upload_slot s = { .id = mk_uid(), .domain = domain, .user = user, .size = sizeof block };
	const char *path = upload_path(i, a, domain, user, s.id), *part = mk_arena_printf(a, "%s.part", path);
	int fd = upload_make_folders(i, a, domain, user) ? open(part, O_RDWR | O_CREAT | O_CLOEXEC, 0640)
		: -1;
	struct mk_inst *giver;
	const struct mk_files_svc *files = upload_bucket(i, &giver);

	if (fd < 0 || write(fd, block, sizeof block) != (ssize_t)sizeof block)
		upload_cannot_store(i, &s, "an upload can't be written", part);
	else if (keep(i, a, &s, part, fd) == 0 && files != NULL)
		files->remove(giver, upload_object(a, domain, user, s.id));
	if (fd >= 0)
		close(fd);
	unlink(part);
	unlink(path);
}

void upload_check_folder(struct mk_inst *i)
{
	struct mk_arena *a = mk_arena_new();
	const char *path = upload_root(i, a);

	/* The first upload makes a missing folder. */
	if (access(mk_arena_printf(a, "%s/.", path), W_OK) == 0 ||
	    (errno == ENOENT && access(dirname(mk_arena_strdup(a, path)), W_OK | X_OK) == 0))
		upload_set_fault(i, UPLOAD_WORKS, NULL);
	else
		upload_cannot_store(i, NULL, "the folder for uploads can't be used", path);
	mk_arena_free(&a);
}

/* ---- a file is read --------------------------------------------------------------------------------- */

int upload_open(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user, int64_t id,
	struct upload_bytes *out)
{
	const char *path = upload_path(i, a, domain, user, id);
	int fd = mk_descriptor_admit(open(path, O_RDONLY | O_CLOEXEC));
	struct mk_inst *giver;

	*out = (struct upload_bytes){ fd, NULL };
	if (fd >= 0)
		return 0;
	if (errno != ENOENT)
		return upload_io_error(i, "an upload can't be read", path);
	if (upload_bucket(i, &giver) == NULL)
		return -MK_ENOENT;
	out->outside = upload_object(a, domain, user, id);
	return 0;
}

int upload_read(struct mk_inst *i, const struct upload_bytes *b, char *p, size_t max, int64_t at,
	size_t *n_out)
{
	struct mk_inst *giver;
	const struct mk_files_svc *files = b->outside != NULL ? upload_bucket(i, &giver) : NULL;

	*n_out = 0;
	if (b->outside != NULL) {
		int r = files != NULL ? files->get(giver, b->outside, at, p, max, n_out) : -MK_EIO;
		return r == 0 && *n_out == 0 ? -MK_EIO : r;
	}
	ssize_t got = mk_read_fully(b->fd, p, max, at);

	if (got > 0) {
		*n_out = (size_t)got;
		return 0;
	}
	mk_log(i, MK_ERROR, "an upload can't be read", "offset=%lld error=%s", (long long)at,
		got < 0 ? strerror(errno) : "the file is shorter than it was");
	return -MK_EIO;
}

void upload_close(struct upload_bytes *b)
{
	if (b->fd >= 0)
		close(b->fd);
	*b = UPLOAD_NOWHERE;
}
