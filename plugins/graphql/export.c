/*
 * graphql/export.c - the file of retrievePersonalData: a ZIP archive with one JSON file, and CSV files
 *
 * Administrators of a domain choose its name, so it is a new file named *.zip, directly in the server's data
 * directory or in export_folder. It is written in a job.
 */
#include "graphql.h"

#include <meerkat/audit.h>
#include <archive.h>
#include <archive_entry.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <meerkat/backend.h>
#include <unistd.h>

#include "../lib/text/text.h"

enum { FILES = 100, NAME_BYTES = 200 };

struct export {
	struct run *run;
	const char *folder, *name;
	struct mk_str rows;
	bool has_run;
	const char *code, *error;
};

static bool write_file(struct archive *zip, const char *name, struct mk_str data)
{
	struct archive_entry *entry = archive_entry_new();

	if (entry == NULL)
		return false;
	archive_entry_set_pathname(entry, name);
	archive_entry_set_mode(entry, AE_IFREG | 0600);
	archive_entry_set_size(entry, (la_int64_t)data.n);
	archive_entry_set_mtime(entry, mk_wall_ms() / 1000, 0);
	int r = archive_write_header(zip, entry);

	archive_entry_free(entry);
	return r == ARCHIVE_OK && archive_write_data(zip, data.p, data.n) == (la_ssize_t)data.n;
}

static bool write_zip(int fd, struct mk_str json)
{
	struct archive *zip = archive_write_new();
	struct mk_json *rows = NULL;
	bool is_ok = zip != NULL && archive_write_set_format_zip(zip) == ARCHIVE_OK &&
		archive_write_open_fd(zip, fd) == ARCHIVE_OK && write_file(zip, "personal-data.json", json) &&
		mk_json_read(json, NULL, &rows) == 0;

	for (unsigned k = 0; is_ok && k < EXPORT_CSV_FILES; k++) {
		struct mk_arena *a = mk_arena_new();
		const char *name;
		struct mk_str csv = export_csv(a, rows, k, &name);

		is_ok = csv.n == 0 || write_file(zip, name, csv);
		mk_arena_free(&a);
	}
	mk_json_free(&rows);
	is_ok = is_ok && archive_write_close(zip) == ARCHIVE_OK;
	archive_write_free(zip);
	return is_ok && fsync(fd) == 0;
}

static unsigned count_files(DIR *dir)
{
	unsigned n = 0;

	for (const struct dirent *e = readdir(dir); e != NULL; e = readdir(dir))
		n += text_ends(e->d_name, ".zip");
	return n;
}

static void fail(struct export *e, const char *code, const char *error)
{
	e->code = code;
	e->error = error;
}

static void create(struct export *e, DIR *dir)
{
	int fd = openat(dirfd(dir), e->name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

	if (fd < 0 && errno == EEXIST) {
		fail(e, "file_already_exist_error", "A file of this name exists");
	} else if (fd < 0) {
		fail(e, "file_creation_permission_denied_error", "The file can't be created");
	} else {
		if (!write_zip(fd, e->rows)) {
			fail(e, "internal_server_error", "The file can't be written");
			unlinkat(dirfd(dir), e->name, 0);
		}
		close(fd);
	}
}

/* The rest of a path that begins with that folder, or NULL. */
static const char *below(const char *folder, const char *path)
{
	size_t n = folder != NULL ? strlen(folder) : 0;

	n -= n != 0 && folder[n - 1] == '/';
	return folder != NULL && strncmp(path, folder, n) == 0 && path[n] == '/' ? path + n + 1 : NULL;
}

/* A path into the data directory is as good as the name alone. */
static void set_path(struct export *e, const char *path)
{
	const char *folder = ((const struct settings *)mk_inst_conf(e->run->inst))->export_folder;
	const char *name = below(folder, path);

	if (name == NULL || strchr(name, '/') != NULL)
		name = below(folder = mk_data_dir(), path);
	if (name == NULL)
		name = strncmp(path, "./", 2) == 0 && path[2] != '\0' ? path + 2 : path;
	e->folder = mk_arena_strdup(e->run->r.arena, folder);
	e->name = mk_arena_strdup(e->run->r.arena, name);
}

static void export_job(struct mk_inst *i, struct mk_store *, void *data)
{
	struct export *e = data;
	size_t n = strlen(e->name);
	DIR *dir = opendir(e->folder);

	e->has_run = true;
	if (n != 0 && e->name[n - 1] == '/')
		fail(e, "location_is_a_directory_error", "The path names a directory");
	else if (dir == NULL || strchr(e->name, '/') != NULL)
		fail(e, "file_creation_permission_denied_error",
			"Files are only written directly into the server's data directory, or into "
			"export_folder of the plugin graphql");
	else if (!text_ends(e->name, ".zip") || n > NAME_BYTES)
		fail(e, "wrong_filename_error", "The name must end in .zip, and have 200 bytes at most");
	else if (count_files(dir) >= FILES)
		fail(e, "limit", "The directory has 100 ZIP files; remove some first");
	else
		create(e, dir);
	if (dir != NULL)
		closedir(dir);
	if (e->code == NULL)
		mk_audit(i, "personal data was exported", "file=%s by=%s", e->name,
			e->run->asker.name != NULL ? e->run->asker.name : "");
}

static void exported(struct mk_inst *, void *data)
{
	const struct export *e = data;
	struct told *t;

	if (!e->has_run) {
		run_done(e->run, true);
		return;
	}
	t = run_told(e->run);
	t->code = e->code;
	t->error = e->error;
	run_on(e->run);
}

void export_begin(struct run *x, const char *name, struct mk_str rows)
{
	struct export *e = mk_arena_alloc(x->r.arena, sizeof *e);

	*e = (struct export){ .run = x, .rows = rows.n != 0 ? rows : MK_STR("[]") };
	set_path(e, name);
	if (x->asker.only_reads) {
		run_told(x)->code = "not-allowed";
		run_on(x);
	} else {
		mk_job(x->inst, export_job, exported, e);
	}
}
