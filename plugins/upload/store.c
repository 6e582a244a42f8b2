/*
 * upload/store.c - files on disk, and a row for each
 *
 * A file is written under a name that ends with ".part". When complete, it is renamed, or moved to
 * the external store. upload_clean finds files that no longer have a row or a user. Jobs only.
 */
#include "upload.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <meerkat/auth.h>
#include <meerkat/backend.h>
#include <meerkat/buf.h>
#include <meerkat/cursor.h>
#include <meerkat/descriptors.h>
#include <meerkat/removal.h>
#include <meerkat/svc/files.h>
#include <meerkat/table_home.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define DAY_MS  (24 * 3600 * 1000LL)
#define HOUR_S  3600                   /* a younger file may not have its row yet */
#define BATCH   100

enum { F_DOMAIN, F_ID, F_OWNER, F_NAME, F_TYPE, F_SIZE, F_EXPIRES, F_WHOLE, F_NODE, F_COLUMNS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },             /* mk_uid: the time is in it */
	{ "owner", MK_TEXT, MK_COL_INDEX },        /* bare                      */
	{ "name", MK_TEXT, 0 },
	{ "type", MK_TEXT, 0 },
	{ "size", MK_INT, 0 },
	{ "expires", MK_INT, 0 },                  /* ms since 1970; 0 = never  */
	{ "whole", MK_INT, 0 },
	{ "node", MK_TEXT, 0 },                    /* that wrote it, or upload_file.object */
	{ 0 }
};
const struct mk_table upload_table = {
	.size = sizeof upload_table, .version = 1, .name = "upload_file", .columns = columns,
	.user = "owner",
	.needs = MK_NEEDS(MK_NEED_CONDITIONS), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES(
		{ "owner", MK_ADDRESS_HOME, NULL },
		{ "name type node", MK_ADDRESS_NONE, NULL }),
};

static int io(struct mk_inst *i, const char *what, const char *path)
{
	mk_log(i, MK_ERROR, what, "path=%s error=%s", path, strerror(errno));
	return -MK_EIO;
}

static int cannot_store(struct mk_inst *i, const struct upload_slot *s, const char *what, const char *path)
{
	int r = io(i, what, path);

	upload_set_fault(i, UPLOAD_FOLDER_FAILS, s);
	return r;
}

/* ---- places ------------------------------------------------------------------------------- */

/* The part of a path that stands for a user. */
static const char *hash_of(struct mk_arena *a, const char *user)
{
	uint8_t hash[64];
	char *out = mk_arena_alloc(a, 33);

	mk_hash_digest(MK_SHA256, user, strlen(user), hash);
	mk_hex_encode(out, hash, 16);
	return out;
}

static const char *root(struct mk_inst *i, struct mk_arena *a)
{
	const struct upload_conf *c = mk_inst_conf(i);

	return c->dir != NULL ? mk_arena_strdup(a, c->dir) : mk_arena_printf(a, "%s/upload", mk_data_dir());
}

static const char *folder_of(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user)
{
	return mk_arena_printf(a, "%s/%s/%s", root(i, a), domain, hash_of(a, user));
}

static const char *path_of(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user,
	int64_t id)
{
	return mk_arena_printf(a, "%s/%016llx", folder_of(i, a, domain, user), (unsigned long long)id);
}

/* In the external store, files are below upload/HASH/DOMAIN, so that they can be listed by hash. */
static const char *outside_of(struct mk_arena *a, const char *domain, const char *user)
{
	return mk_arena_printf(a, "upload/%s/%s", hash_of(a, user), domain);
}

static const struct mk_files_svc *outside(struct mk_inst *i, struct mk_inst **giver_out)
{
	return mk_service_get(i, "files", 1, giver_out);
}

/* Makes the folder's file names durable. */
static bool sync_folder(const char *path)
{
	int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	bool is_done = fd >= 0 && fsync(fd) == 0;

	if (fd >= 0)
		close(fd);
	return is_done;
}

/* The name of a new folder is synced, or a power cut could take the folder with its files. */
static bool make_folder(struct mk_arena *a, const char *path)
{
	return mkdir(path, 0750) == 0 ? sync_folder(mk_arena_printf(a, "%s/..", path)) : errno == EEXIST;
}

static bool make_folders(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user)
{
	const char *path = root(i, a);

	return make_folder(a, path) && make_folder(a, mk_arena_printf(a, "%s/%s", path, domain)) &&
	       make_folder(a, folder_of(i, a, domain, user));
}

/* ---- rows ------------------------------------------------------------------------------------ */

static char *copy(struct mk_arena *a, const struct mk_value *v)
{
	struct mk_str s = mk_value_str(v);

	return mk_arena_strndup(a, s.n != 0 ? s.p : "", s.n);
}

/* No node has a slash in its name. */
static bool is_direct(const struct mk_value *v)
{
	struct mk_str node = mk_value_str(&v[F_NODE]);

	return node.n != 0 && memchr(node.p, '/', node.n) != NULL;
}

static void read_row(struct mk_arena *a, const struct mk_value *v, struct upload_file *out)
{
	char *owner = copy(a, &v[F_OWNER]), *at = strchr(owner, '@');

	if (at != NULL)
		*at = '\0';
	*out = (struct upload_file){
		.id = v[F_ID].as.i, .size = v[F_SIZE].as.i, .expires_ms = v[F_EXPIRES].as.i,
		.domain = copy(a, &v[F_DOMAIN]), .user = owner, .name = copy(a, &v[F_NAME]),
		.type = copy(a, &v[F_TYPE]), .node = copy(a, &v[F_NODE]), .is_whole = v[F_WHOLE].as.i != 0,
	};
	out->object = is_direct(v) ? out->node : NULL;
}

int upload_find(struct mk_store *st, struct mk_arena *a, const char *domain, int64_t id,
	struct upload_file *out)
{
	const struct mk_value key[] = { mk_textz(domain), mk_int(id) };
	struct mk_row row;
	int r = mk_store_code(mk_get(st, &upload_table, key, &row));

	if (r == 0)
		read_row(a, row.v, out);
	return r;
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
		read_row(mk_store_arena(st), rows.row[k].v, *files_out + k);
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
			read_row(a, rows[k].v, out);
			return 0;
		}
	return -MK_ENOENT;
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
		[F_EXPIRES] = mk_int(s->expires_ms), [F_WHOLE] = mk_int(is_whole),
		[F_NODE] = mk_textz(object != NULL ? object : node),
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

static int delete_row(struct mk_store *st, const char *domain, int64_t id)
{
	const struct mk_value key[] = { mk_textz(domain), mk_int(id) };

	return mk_store_code(mk_delete(st, &upload_table, key));
}

/* ---- how much a user has ------------------------------------------------------------------------ */

int upload_used_here(struct mk_store *st, const char *domain, const char *user, struct upload_use *out)
{
	struct mk_value partition = mk_textz(domain), equals[F_COLUMNS] = { { 0 } };
	struct mk_cursor c = { .table = &upload_table, .partition = &partition, .equals = equals,
		.first_page = 1000 };
	int64_t day_ago = mk_uid_since(mk_wall_ms() - DAY_MS);
	/* A slot lasts a day at most, and its upload gets another one. */
	int64_t ended = mk_uid_since(mk_wall_ms() - 2 * DAY_MS);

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
	int r = write_row(st, s, object, false, MK_NEW);

	if (r < 0)
		return -MK_EIO;
	if ((r = check_quotas(i, st, s)) < 0)
		delete_row(st, s->domain, s->id);
	return r;
}

static int create(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, bool is_imported,
	int *fd_out)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *part = mk_arena_printf(a, "%s.part", path_of(i, a, s->domain, s->user, s->id));
	int fd, r;

	if (!make_folders(i, a, s->domain, s->user))
		return cannot_store(i, s, "a folder for uploads can't be made", part);
	/* The row goes first: creating it gives the right to write the file. */
	r = write_row(st, s, NULL, false, is_imported ? MK_ANY : MK_NEW);
	if (r < 0)
		return r;
	r = is_imported ? 0 : check_quotas(i, st, s);
	fd = r == 0 ? open(part, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0640) : -1;
	/* upload_clean may have removed the empty folder meanwhile. */
	if (r == 0 && fd < 0 && errno == ENOENT && make_folders(i, a, s->domain, s->user))
		fd = open(part, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);
	if (r == 0 && (fd = mk_descriptor_admit(fd)) < 0)
		r = cannot_store(i, s, "an upload can't be written", part);
	if (r < 0)
		delete_row(st, s->domain, s->id);
	else
		*fd_out = fd;
	return r;
}

int upload_create(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int *fd_out)
{
	return create(i, st, s, false, fd_out);
}

int upload_create_imported(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int *fd_out)
{
	return create(i, st, s, true, fd_out);
}

int upload_reopen(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int *fd_out)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *part = mk_arena_printf(a, "%s.part", path_of(i, a, s->domain, s->user, s->id));
	int fd = open(part, O_RDWR | O_CLOEXEC);

	if (fd < 0)
		return errno == ENOENT ? -MK_ENOENT : cannot_store(i, s, "an upload can't be written", part);
	*fd_out = fd;
	return 0;
}

/* Moves the finished file `part` to its final place. 0 or -MK_EIO. */
static int keep(struct mk_inst *i, struct mk_arena *a, const struct upload_slot *s, const char *part, int fd)
{
	const char *path = path_of(i, a, s->domain, s->user, s->id);
	struct mk_inst *giver;
	const struct mk_files_svc *files = outside(i, &giver);

	if (files != NULL) {
		int r = files->put(giver, mk_arena_printf(a, "%s/%016llx", outside_of(a, s->domain, s->user),
			(unsigned long long)s->id), fd, s->size);
		if (r == 0)
			unlink(part);
		upload_set_fault(i, r == 0 ? UPLOAD_WORKS : UPLOAD_STORE_FAILS, s);
		return r;
	}
	if (fdatasync(fd) < 0)
		return cannot_store(i, s, "an upload can't be written", part);
	if (rename(part, path) < 0 || !sync_folder(folder_of(i, a, s->domain, s->user)))
		return cannot_store(i, s, "an uploaded file can't be renamed", path);
	upload_set_fault(i, UPLOAD_WORKS, s);
	return 0;
}

int upload_finish(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int fd)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *part = mk_arena_printf(a, "%s.part", path_of(i, a, s->domain, s->user, s->id));
	int r = keep(i, a, s, part, fd);

	if (r < 0) {
		upload_abandon(i, st, s, fd);
		return r;
	}
	close(fd);
	return write_row(st, s, NULL, true, MK_ANY);
}

void upload_abandon(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s, int fd)
{
	struct mk_arena *a = mk_store_arena(st);

	close(fd);
	unlink(mk_arena_printf(a, "%s.part", path_of(i, a, s->domain, s->user, s->id)));
	delete_row(st, s->domain, s->id);
}

/* ---- whether files can come -------------------------------------------------------------------------- */

/* What a crash leaves of it has no row, so upload_clean removes it. */
void upload_probe(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user)
{
	static const char block[4096];
	const struct upload_slot s = { .id = mk_uid(), .domain = domain, .user = user, .size = sizeof block };
	const char *path = path_of(i, a, domain, user, s.id), *part = mk_arena_printf(a, "%s.part", path);
	int fd = make_folders(i, a, domain, user) ? open(part, O_RDWR | O_CREAT | O_CLOEXEC, 0640) : -1;
	struct mk_inst *giver;
	const struct mk_files_svc *files = outside(i, &giver);

	if (fd < 0 || write(fd, block, sizeof block) != (ssize_t)sizeof block)
		cannot_store(i, &s, "an upload can't be written", part);
	else if (keep(i, a, &s, part, fd) == 0 && files != NULL)
		files->remove(giver, mk_arena_printf(a, "%s/%016llx", outside_of(a, domain, user),
			(unsigned long long)s.id));
	if (fd >= 0)
		close(fd);
	unlink(part);
	unlink(path);
}

void upload_check_folder(struct mk_inst *i)
{
	struct mk_arena *a = mk_arena_new();
	const char *path = root(i, a);

	/* The first upload makes a missing folder. */
	if (access(mk_arena_printf(a, "%s/.", path), W_OK) == 0 ||
	    (errno == ENOENT && access(dirname(mk_arena_strdup(a, path)), W_OK | X_OK) == 0))
		upload_set_fault(i, UPLOAD_WORKS, NULL);
	else
		cannot_store(i, NULL, "the folder for uploads can't be used", path);
	mk_arena_free(&a);
}

/* ---- a file is read, or goes ------------------------------------------------------------------------ */

int upload_open(struct mk_inst *i, struct mk_arena *a, const char *domain, const char *user, int64_t id,
	struct upload_bytes *out)
{
	const char *path = path_of(i, a, domain, user, id);
	int fd = mk_descriptor_admit(open(path, O_RDONLY | O_CLOEXEC));
	struct mk_inst *giver;

	*out = (struct upload_bytes){ fd, NULL };
	if (fd >= 0)
		return 0;
	if (errno != ENOENT)
		return io(i, "an upload can't be read", path);
	if (outside(i, &giver) == NULL)
		return -MK_ENOENT;
	out->outside = mk_arena_printf(a, "%s/%016llx", outside_of(a, domain, user), (unsigned long long)id);
	return 0;
}

int upload_read(struct mk_inst *i, const struct upload_bytes *b, char *p, size_t max, int64_t at,
	size_t *n_out)
{
	struct mk_inst *giver;
	const struct mk_files_svc *files = b->outside != NULL ? outside(i, &giver) : NULL;
	ssize_t got = 0;

	*n_out = 0;
	if (b->outside != NULL) {
		int r = files != NULL ? files->get(giver, b->outside, at, p, max, n_out) : -MK_EIO;
		return r == 0 && *n_out == 0 ? -MK_EIO : r;
	}
	while (*n_out < max) {
		got = pread(b->fd, p + *n_out, max - *n_out, at + (int64_t)*n_out);
		if (got < 0 && errno == EINTR)
			continue;
		if (got <= 0)
			break;
		*n_out += (size_t)got;
	}
	if (*n_out != 0)
		return 0;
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

int upload_remove(struct mk_inst *i, struct mk_store *st, const char *domain, int64_t id)
{
	struct mk_arena *a = mk_store_arena(st);
	struct upload_file f;
	struct mk_inst *giver;
	const struct mk_files_svc *files = outside(i, &giver);
	int r = upload_find(st, a, domain, id, &f);

	if (r < 0)
		return r;
	if (f.object != NULL)
		r = files != NULL ? files->remove(giver, f.object) : -MK_EIO;
	else if (unlink(path_of(i, a, f.domain, f.user, f.id)) < 0 && files != NULL)
		r = files->remove(giver, mk_arena_printf(a, "%s/%016llx", outside_of(a, f.domain, f.user),
			(unsigned long long)f.id));
	return r < 0 ? r : delete_row(st, domain, id);
}

/* A file's name begins with its id. Those of imported files are negative. */
static bool is_newer(const char *name, int64_t id) { return (int64_t)strtoull(name, NULL, 16) > id; }

/* The files directly below prefix, up to that id. */
static int remove_outside(struct mk_inst *i, struct mk_arena *a, const char *prefix, int64_t until)
{
	struct mk_inst *giver;
	const struct mk_files_svc *files = outside(i, &giver);
	const char *after = "";
	struct mk_files_entry *e;
	uint32_t n;
	int listed = 0, r = 0;

	while (files != NULL && (listed = files->list(giver, a, prefix, after, &e, &n)) == 0 && n > 0) {
		for (uint32_t k = 0; k < n; k++) {
			const char *slash = strrchr(e[k].name, '/');

			if (slash == NULL || is_newer(slash + 1, until))
				continue;
			if (files->remove(giver, e[k].name) < 0)
				r = -MK_EIO;
			else
				mk_metric_add(i, REMOVED, 1);
		}
		after = e[n - 1].name;
	}
	return listed < 0 ? -MK_EIO : r;
}

static int remove_in_folder(struct mk_inst *i, const char *folder, int64_t until)
{
	DIR *d = opendir(folder);
	const struct dirent *e;
	int r = 0;

	if (d == NULL)
		return errno == ENOENT ? 0 : io(i, "uploads can't be removed", folder);
	while ((e = readdir(d)) != NULL) {
		if (e->d_name[0] == '.' || is_newer(e->d_name, until))
			continue;
		if (unlinkat(dirfd(d), e->d_name, 0) == 0)
			mk_metric_add(i, REMOVED, 1);
		else if (errno != ENOENT)
			r = io(i, "uploads can't be removed", folder);
	}
	closedir(d);
	rmdir(folder);
	return r;
}

int upload_remove_user(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *domain = mk_arena_strndup(a, mk_jid_domain(owner).p, mk_jid_domain(owner).n);
	const char *user = mk_arena_strndup(a, mk_jid_local(owner).p, mk_jid_local(owner).n);
	int64_t until;
	int here, there;

	if (mk_erasure_time(st, owner, &until) < 0)
		return -MK_EAGAIN;
	if (until == 0)                        /* an older node has removed the account */
		until = INT64_MAX;
	here = remove_in_folder(i, folder_of(i, a, domain, user), until);
	there = remove_outside(i, a, mk_arena_printf(a, "%s/", outside_of(a, domain, user)), until);
	return here < 0 ? here : there;
}

/* ---- what is left over ---------------------------------------------------------------------- */

/* The state for comparing one folder's files with the rows. */
struct look {
	struct mk_inst *inst;
	struct mk_store *st;
	const char *domain;
	int dir;
	int64_t now_ms;
	uint32_t n, removed;
	struct left { int64_t id; char name[32]; } left[BATCH];
};

static bool is_old(const struct look *l, const char *name)
{
	struct stat s;

	return fstatat(l->dir, name, &s, AT_SYMLINK_NOFOLLOW) == 0 &&
	       s.st_mtime < l->now_ms / 1000 - HOUR_S;
}

static void look_up(struct look *l)
{
	struct mk_value keys[BATCH][2];
	const struct mk_value *all[BATCH];
	struct mk_row rows[BATCH];

	for (uint32_t n = 0; n < l->n; n++) {
		keys[n][0] = mk_textz(l->domain);
		keys[n][1] = mk_int(l->left[n].id);
		all[n] = keys[n];
	}
	if (l->n == 0 || mk_get_many(l->st, &upload_table, all, l->n, rows) != MK_STORE_OK)
		return;
	for (uint32_t n = 0; n < l->n; n++) {
		const struct mk_value *v = rows[n].v;
		const char *name = l->left[n].name;
		bool is_part = strlen(name) > 16;
		bool goes = v == NULL || (is_part && v[F_WHOLE].as.i == 0) ? is_old(l, name)
			: v[F_EXPIRES].as.i != 0 && v[F_EXPIRES].as.i <= l->now_ms;
		if (!goes || unlinkat(l->dir, name, 0) < 0)
			continue;
		l->removed++;
		if (v != NULL)
			delete_row(l->st, l->domain, l->left[n].id);
	}
}

static uint32_t clean_folder(struct mk_inst *i, struct mk_store *st, const char *domain, const char *path)
{
	DIR *d = opendir(path);
	struct look l = { .inst = i, .st = st, .domain = domain, .now_ms = mk_wall_ms() };
	const struct dirent *e;

	if (d == NULL)
		return 0;
	l.dir = dirfd(d);
	while ((e = readdir(d)) != NULL) {
		char *end;
		unsigned long long id = strtoull(e->d_name, &end, 16);
		if (end != e->d_name + 16 || (*end != '\0' && strcmp(end, ".part") != 0))
			continue;
		l.left[l.n].id = (int64_t)id;
		snprintf(l.left[l.n].name, sizeof l.left->name, "%.31s", e->d_name);
		if (++l.n == BATCH) {
			look_up(&l);
			l.n = 0;
		}
	}
	look_up(&l);
	closedir(d);
	rmdir(path);                           /* if nothing is left in it          */
	return l.removed;
}

/* "upload/HASH/DOMAIN/NUMBER", or "direct/TOKEN/DOMAIN/NUMBER/NAME" */
bool upload_parse_outside(struct mk_arena *a, const char *name, const char **domain_out, int64_t *id_out)
{
	const char *hash = strchr(name, '/'), *domain = hash != NULL ? strchr(hash + 1, '/') : NULL;
	const char *number = domain != NULL ? strchr(domain + 1, '/') : NULL;
	bool has_name = strncmp(name, UPLOAD_DIRECT, strlen(UPLOAD_DIRECT)) == 0;
	char *end;

	if (number == NULL)
		return false;
	*domain_out = mk_arena_strndup(a, domain + 1, (size_t)(number - domain - 1));
	*id_out = (int64_t)strtoull(number + 1, &end, 16);
	return end == number + 17 && *end == (has_name ? '/' : '\0');
}

/* Like look_up, for a page of the external store's files. Returns the number removed. */
static uint32_t clean_some(struct mk_store *st, struct mk_arena *a, const struct mk_files_svc *files,
	struct mk_inst *giver, const struct mk_files_entry *e, uint32_t n)
{
	int64_t now = mk_wall_ms();
	uint32_t removed = 0;

	for (uint32_t k = 0; k < n; k++) {
		const char *domain;
		int64_t id;
		struct mk_row row = { 0 };
		enum mk_store_status s;
		if (!upload_parse_outside(a, e[k].name, &domain, &id))
			continue;
		const struct mk_value key[] = { mk_textz(domain), mk_int(id) };
		s = mk_get(st, &upload_table, key, &row);
		bool is_lost = s == MK_STORE_NOTFOUND && e[k].written_ms < now - HOUR_S * 1000LL;
		bool is_over = s == MK_STORE_OK && row.v[F_EXPIRES].as.i != 0 && row.v[F_EXPIRES].as.i <= now;
		if (s == MK_STORE_OK && is_direct(row.v) && row.v[F_WHOLE].as.i == 0)
			upload_set_whole(st, domain, id);
		if ((!is_lost && !is_over) || files->remove(giver, e[k].name) < 0)
			continue;
		removed++;
		if (is_over)
			mk_delete(st, &upload_table, key);
	}
	return removed;
}

static uint32_t clean_outside(struct mk_inst *i, struct mk_store *st, const char *top, const char *begins)
{
	struct mk_inst *giver;
	const struct mk_files_svc *files = outside(i, &giver);
	uint32_t removed = 0, n;

	for (; files != NULL && *begins != '\0'; begins++) {
		char after[1200] = "", prefix[16];
		snprintf(prefix, sizeof prefix, "%s%c", top, *begins);
		do {
			struct mk_arena *a = mk_arena_new();
			struct mk_files_entry *e;
			if (files->list(giver, a, prefix, after, &e, &n) < 0)
				n = 0;
			removed += clean_some(st, a, files, giver, e, n);
			if (n > 0)
				snprintf(after, sizeof after, "%s", e[n - 1].name);
			mk_arena_free(&a);
		} while (n > 0);
	}
	return removed;
}

uint32_t upload_clean(struct mk_inst *i, struct mk_store *st, const char *begins)
{
	struct mk_arena *a = mk_arena_new();
	const char *top = root(i, a);
	DIR *domains = opendir(top), *users;
	const struct dirent *d, *u;
	uint32_t n = 0;

	while (domains != NULL && (d = readdir(domains)) != NULL) {
		const char *path = mk_arena_printf(a, "%s/%s", top, d->d_name);
		users = d->d_name[0] != '.' ? opendir(path) : NULL;
		while (users != NULL && (u = readdir(users)) != NULL)
			if (strlen(u->d_name) == 32 && strchr(begins, u->d_name[0]) != NULL)
				n += clean_folder(i, st, d->d_name,
					mk_arena_printf(a, "%s/%s", path, u->d_name));
		if (users != NULL)
			closedir(users);
	}
	if (domains != NULL)
		closedir(domains);
	mk_arena_free(&a);
	n += clean_outside(i, st, "upload/", begins);
	if (((const struct upload_conf *)mk_inst_conf(i))->direct)
		n += clean_outside(i, st, UPLOAD_DIRECT, begins);
	mk_metric_add(i, REMOVED, n);
	return n;
}
