/*
 * upload/clean.c - compares the folder and the bucket with the database
 *
 * A file is deleted if its row says that it has expired, or a stored removal covers it (remove.c). A file
 * without either is unknown. It is only counted, because the database may be empty, restored or the wrong
 * one. Jobs only.
 */
#include "upload.h"

#include <dirent.h>
#include <errno.h>
#include <meerkat/async.h>
#include <meerkat/retention.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define IDLE_MS INT64_C(3600000) /* a younger file may still be in use by an upload or a probe */
#define DIGITS "0123456789abcdef"
enum { BATCH = 100, HASH_LENGTH = 32, ID_LENGTH = 16 };

enum verdict { KEEP, EXPIRED, IS_REMOVED, UNFINISHED, UNKNOWN };

/* A walk over one part of the folder or the bucket. */
struct walk {
	struct mk_inst *inst;
	struct mk_store *st;
	struct upload_cleaning *job;
	const struct mk_files_svc *files; /* NULL: the folder */
	struct mk_inst *giver;
};

static bool goes_on(const struct walk *w)
{
	if (mk_inst_deadline(w->inst) != 0)
		w->job->error = -MK_EAGAIN;
	return w->job->error != -MK_EAGAIN;
}

/* row is NULL if there is none. */
static enum verdict judge(const struct walk *w, const struct upload_found *f, const struct upload_file *row)
{
	const int64_t now = mk_retention_ms();
	const bool is_idle = f->written_ms < now - IDLE_MS;
	int r;

	if (f->is_part)
		return is_idle ? UNFINISHED : KEEP;
	if (row != NULL)
		return upload_has_expired(row) ? EXPIRED : KEEP;
	if ((r = upload_is_removed(w->st, f)) < 0)
		w->job->error = -MK_EAGAIN;
	if (r != 0)
		return r > 0 ? IS_REMOVED : KEEP;
	return is_idle && (w->files == NULL || !w->job->is_bucket_shared) ? UNKNOWN : KEEP;
}

static bool delete_file(const struct walk *w, const char *name)
{
	if (w->files != NULL ? w->files->remove(w->giver, name) == 0 : unlink(name) == 0) {
		w->job->removed++;
		mk_metric_add(w->inst, REMOVED, 1);
		return true;
	}
	if (w->files != NULL)
		w->job->error = -MK_EIO;
	else if (errno != ENOENT)
		w->job->error = upload_io_error(w->inst, "uploads can't be removed", name);
	return false;
}

/* While another node may have a copy, the row tells it of the expiry. */
static bool was_last_copy(const struct walk *w, const struct upload_found *f)
{
	return w->files != NULL || upload_drop_copies(w->inst, w->st, f, &(bool){ false });
}

static void visit(const struct walk *w, const struct upload_found *f, const struct upload_file *row)
{
	struct upload_cleaning *job = w->job;
	const enum verdict v = judge(w, f, row);
	const bool is_wanted = v != KEEP && (v == UNKNOWN) == (job->unknown_fn != NULL);

	if (row != NULL && row->object != NULL && !row->is_whole)
		upload_set_whole(w->st, f->domain, f->id);
	job->removed += is_wanted && job->is_dry_run;
	const bool is_deleted = is_wanted && !job->is_dry_run && delete_file(w, f->name);
	if (is_wanted && job->unknown_fn != NULL && (is_deleted || job->is_dry_run))
		job->unknown_fn(job, f);
	if (!is_deleted)
		job->unknown += v == UNKNOWN;
	else if (v == IS_REMOVED)
		upload_end_removal(w->inst, w->st, f, w->files != NULL);
	else if (row != NULL && (!row->is_whole || (v == EXPIRED && was_last_copy(w, f))))
		upload_delete_row(w->st, f->domain, f->id);
}

static void visit_all(const struct walk *w, const struct upload_found *found, uint32_t n)
{
	struct upload_file *rows[BATCH];

	if (n == 0)
		return;
	if (upload_find_many(w->st, found, n, rows) < 0) {
		w->job->error = -MK_EAGAIN;
		return;
	}
	for (uint32_t k = 0; k < n && goes_on(w); k++)
		visit(w, &found[k], rows[k]);
}

/* ---- the folder ---- */

static bool read_entry(struct mk_arena *a, const char *folder, const char *name, struct upload_found *f)
{
	struct stat file;
	char *end;

	f->id = (int64_t)strtoull(name, &end, 16);
	f->is_part = mk_streq(end, ".part");
	f->name = mk_arena_printf(a, "%s/%s", folder, name);
	if (end != name + ID_LENGTH || (*end != '\0' && !f->is_part) || lstat(f->name, &file) < 0)
		return false;
	f->written_ms = (int64_t)file.st_mtime * 1000;
	return true;
}

static void clean_user(const struct walk *w, const char *folder, const char *domain, const char *user_hash)
{
	DIR *d = opendir(folder);

	if (d == NULL)
		return;
	for (uint32_t n = BATCH; n == BATCH && goes_on(w);) {
		MK_SCRATCH(w->st);
		struct upload_found found[BATCH];
		const struct dirent *e;

		for (n = 0; n < BATCH && (e = readdir(d)) != NULL;) {
			found[n] = (struct upload_found){ .domain = domain, .user_hash = user_hash };
			n += read_entry(mk_store_arena(w->st), folder, e->d_name, &found[n]);
		}
		visit_all(w, found, n);
	}
	closedir(d);
	rmdir(folder); /* if nothing is left in it */
}

static void clean_domain(const struct walk *w, const char *root, const char *domain, char digit)
{
	MK_SCRATCH(w->st);
	struct mk_arena *a = mk_store_arena(w->st);
	DIR *d = opendir(mk_arena_printf(a, "%s/%s", root, domain));

	if (d == NULL)
		return;
	for (const struct dirent *e; goes_on(w) && (e = readdir(d)) != NULL;) {
		char folder[PATH_MAX];

		if (e->d_name[0] == digit && strlen(e->d_name) == HASH_LENGTH &&
			snprintf(folder, sizeof folder, "%s/%s/%s", root, domain, e->d_name) < PATH_MAX)
			clean_user(w, folder, domain, e->d_name);
	}
	closedir(d);
}

static void clean_folder(const struct walk *w, char digit)
{
	const char *root = upload_root(w->inst, mk_store_arena(w->st));
	DIR *d = opendir(root);

	if (d == NULL)
		return;
	for (const struct dirent *e; (e = readdir(d)) != NULL;)
		if (e->d_name[0] != '.' && mk_utf8_valid(e->d_name, strlen(e->d_name)))
			clean_domain(w, root, e->d_name, digit);
	closedir(d);
}

/* ---- the bucket ---- */

static void clean_prefix(const struct walk *w, const char *top, char digit)
{
	const char *prefix = mk_arena_printf(mk_store_arena(w->st), "%s%c", top, digit);
	char after[UPLOAD_OBJECT_MAX] = "";

	while (goes_on(w)) {
		MK_SCRATCH(w->st);
		struct mk_arena *a = mk_store_arena(w->st);
		struct upload_found found[BATCH];
		struct mk_files_entry *e;
		uint32_t listed, k, n = 0;

		if (w->files->list(w->giver, a, prefix, after, &e, &listed) < 0)
			w->job->error = -MK_EAGAIN;
		if (!goes_on(w) || listed == 0)
			return;
		for (k = 0; k < listed && n < BATCH; k++)
			if (upload_parse_object(a, e[k].name, &found[n]))
				found[n++].written_ms = e[k].written_ms;
		visit_all(w, found, n);
		snprintf(after, sizeof after, "%s", e[k - 1].name);
	}
}

/* False if there is no bucket to walk. */
static bool open_bucket(struct walk *w)
{
	int owned = upload_own_bucket(w->inst, w->st, UPLOAD_ASK), shared = 0;

	if (owned == -MK_ENOENT || (w->files = upload_bucket(w->inst, &w->giver)) == NULL)
		return false;
	if (owned == 0)
		shared = upload_bucket_is_shared(w->inst, mk_store_arena(w->st));
	if ((owned < 0 && owned != -MK_EPERM) || shared < 0)
		w->job->error = -MK_EIO;
	w->job->is_bucket_foreign = owned == -MK_EPERM;
	w->job->is_bucket_shared = shared > 0;
	return owned == 0 && shared >= 0;
}

/* ---- both ---- */

static void clean_parts(struct mk_inst *i, struct mk_store *st, struct upload_cleaning *job, unsigned first,
	unsigned end)
{
	struct upload_own *own = mk_inst_data(i);
	struct walk folder = { .inst = i, .st = st, .job = job }, bucket = folder;
	const bool has_bucket = open_bucket(&bucket);
	uint64_t added = 0;

	for (unsigned part = first; part < end; part++) {
		const uint64_t before = job->unknown;

		clean_folder(&folder, DIGITS[part]);
		if (has_bucket) {
			clean_prefix(&bucket, "upload/", DIGITS[part]);
			clean_prefix(&bucket, UPLOAD_DIRECT, DIGITS[part]);
		}
		if (!goes_on(&folder))
			break;
		const uint64_t now = job->unknown - before, known = atomic_exchange(&own->unknown[part], now);
		added += now > known ? now - known : 0;
	}
	if (added != 0)
		mk_log(i, MK_WARN,
			"the database does not know some uploaded files; "
			"'meerkatctl upload remove-unknown --dry-run' lists them",
			"files=%ju", (uintmax_t)added);
}

void upload_clean(struct mk_inst *i, struct mk_store *st, struct upload_cleaning *job)
{
	upload_apply_lowered(i, st);
	clean_parts(i, st, job, 0, UPLOAD_PARTS);
	upload_count_total(i, st);
}

static void clean_next_part(struct mk_inst *i, struct mk_store *st)
{
	struct upload_own *own = mk_inst_data(i);
	const unsigned part = own->next_part++ % UPLOAD_PARTS;

	clean_parts(i, st, &(struct upload_cleaning){ 0 }, part, part + 1);
	upload_count_total(i, st);
}

/* A job of its own, so that a long walk does not delay it. */
static void renew_marker(struct mk_inst *i, struct mk_store *st)
{
	upload_own_bucket(i, st, UPLOAD_RENEW);
	upload_retry_store(i, st);
}

/* Rows whose bytes no walk has found would count towards their owner's quota for ever. */
static void expire_rows(struct mk_inst *i, struct mk_store *st)
{
	const int64_t before = mk_retention_ms() - UPLOAD_SLOT_MAX_MS;
	struct mk_cursor c = { .table = &upload_table };

	MK_EACH_ROW(row, st, &c) {
		struct upload_file f;

		upload_read_row(mk_store_arena(st), row->v, &f);
		if (f.expires_ms != 0 && f.expires_ms < before && upload_has_domain(i, f.domain))
			upload_remove(i, st, f.domain, f.id, false);
		if (mk_inst_deadline(i) != 0)
			break;
	}
}

int upload_clean_start(struct mk_inst *i)
{
	int r;

	if ((r = mk_every(i, UPLOAD_CLEAN_MS, renew_marker)) < 0 ||
		(r = mk_every(i, UPLOAD_CLEAN_MS, clean_next_part)) < 0 ||
		(r = mk_cluster_every(i, UPLOAD_CLEAN_MS, upload_apply_lowered)) < 0 ||
		(r = mk_cluster_every(i, UPLOAD_PARTS * UPLOAD_CLEAN_MS, upload_expire_notes)) < 0)
		return r;
	return mk_cluster_every(i, UPLOAD_PARTS * UPLOAD_CLEAN_MS, expire_rows);
}
