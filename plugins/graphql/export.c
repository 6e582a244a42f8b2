/*
 * graphql/export.c - the file of retrievePersonalData: a ZIP archive with one JSON file, and CSV files
 *
 * Administrators of a domain choose its name, so it is a new file named *.zip, directly in the server's data
 * directory or in export_folder. It is written in a job.
 * Format: PKWARE's APPNOTE, without compression.
 */
#include "graphql.h"

#include <meerkat/audit.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <meerkat/backend.h>
#include <unistd.h>

enum { FILES = 100, NAME_BYTES = 200 };

struct export {
	struct run *run;
	const char *folder, *name;
	struct mk_str rows;
	bool has_run;
	const char *code, *error;
};

static uint32_t crc_of(struct mk_str s)
{
	uint32_t crc = UINT32_MAX;

	for (size_t k = 0; k < s.n; k++) {
		crc ^= (uint8_t)s.p[k];
		for (int bit = 0; bit < 8; bit++)
			crc = crc >> 1 ^ (crc & 1 ? 0xedb88320 : 0);
	}
	return ~crc;
}

struct record { uint8_t bytes[128 * (EXPORT_CSV_FILES + 1)]; size_t n; };

static void add(struct record *r, uint64_t value, unsigned bytes)
{
	for (unsigned k = 0; k < bytes; k++)
		r->bytes[r->n++] = k < 8 ? (uint8_t)(value >> 8 * k) : 0;
}

/* What the local header and the directory's have in common. */
static void add_entry(struct record *r, const char *name, uint32_t crc, size_t size)
{
	add(r, 10, 2);                 /* the version needed                    */
	add(r, 0, 6);                  /* flags, method, time                   */
	add(r, 1 << 5 | 1, 2);         /* the first date that there is          */
	add(r, crc, 4);
	add(r, size, 4);
	add(r, size, 4);
	add(r, strlen(name), 2);
	add(r, 0, 2);                  /* no extra field                        */
}

static void add_name(struct record *r, const char *name)
{
	for (; *name != '\0'; name++)
		add(r, (uint8_t)*name, 1);
}

static bool write_all(int fd, const void *p, size_t n)
{
	for (size_t at = 0; at < n;) {
		ssize_t done = write(fd, (const char *)p + at, n - at);

		if (done < 0 && errno != EINTR)
			return false;
		at += done > 0 ? (size_t)done : 0;
	}
	return true;
}

struct zip { int fd; unsigned files; size_t written; struct record directory; };

static bool write_file(struct zip *z, const char *name, struct mk_str data)
{
	struct record head = { 0 };
	uint32_t crc = crc_of(data);

	add(&head, 0x04034b50, 4);
	add_entry(&head, name, crc, data.n);
	add_name(&head, name);
	add(&z->directory, 0x02014b50, 4);
	add(&z->directory, 10, 2);
	add_entry(&z->directory, name, crc, data.n);
	add(&z->directory, 0, 10);     /* comment, disk, attributes             */
	add(&z->directory, z->written, 4);
	add_name(&z->directory, name);
	z->files++;
	z->written += head.n + data.n;
	return write_all(z->fd, head.bytes, head.n) && write_all(z->fd, data.p, data.n);
}

static bool write_directory(const struct zip *z)
{
	struct record end = { 0 };

	add(&end, 0x06054b50, 4);
	add(&end, 0, 4);               /* disks                                 */
	add(&end, z->files, 2);
	add(&end, z->files, 2);
	add(&end, z->directory.n, 4);
	add(&end, z->written, 4);
	add(&end, 0, 2);               /* comment                               */
	return write_all(z->fd, z->directory.bytes, z->directory.n) && write_all(z->fd, end.bytes, end.n);
}

static bool write_zip(struct mk_inst *i, int fd, struct mk_str json)
{
	struct zip z = { .fd = fd };
	struct mk_json *rows = NULL;
	bool is_ok = write_file(&z, "personal-data.json", json) && mk_json_read(json, NULL, &rows) == 0;

	for (unsigned k = 0; is_ok && k < EXPORT_CSV_FILES; k++) {
		struct mk_arena *a = mk_arena_new();
		const char *name;
		struct mk_str csv = export_csv(i, a, rows, k, &name);

		is_ok = csv.n == 0 || write_file(&z, name, csv);
		mk_arena_free(&a);
	}
	mk_json_free(&rows);
	return is_ok && write_directory(&z) && fsync(fd) == 0;
}

static bool is_zip(const char *name)
{
	size_t n = strlen(name);

	return n > 4 && strcmp(name + n - 4, ".zip") == 0;
}

static unsigned count_files(DIR *dir)
{
	unsigned n = 0;

	for (const struct dirent *e = readdir(dir); e != NULL; e = readdir(dir))
		n += is_zip(e->d_name);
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
		if (!write_zip(e->run->inst, fd, e->rows)) {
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

static void export_job(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct export *e = data;
	size_t n = strlen(e->name);
	DIR *dir = opendir(e->folder);

	(void)st;
	e->has_run = true;
	if (n != 0 && e->name[n - 1] == '/')
		fail(e, "location_is_a_directory_error", "The path names a directory");
	else if (dir == NULL || strchr(e->name, '/') != NULL)
		fail(e, "file_creation_permission_denied_error",
			"Files are only written directly into the server's data directory, or into "
			"export_folder of the plugin graphql");
	else if (!is_zip(e->name) || n > NAME_BYTES)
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

static void exported(struct mk_inst *i, void *data)
{
	const struct export *e = data;
	struct told *t;

	(void)i;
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
