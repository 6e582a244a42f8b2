/*
 * restore/databases.c - see databases.h
 */
#include "restore/databases.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meerkat/io.h>

#include "base/file.h"
#include "backup/paths.h"
#include "backup/row.h"
#include "store/replicated.h"
#include "store/segment.h"
#include "base/ban.h"

/* The files of one database. */
static const char *const endings[] = { "-wal", "-shm", "-journal", "" };
#define ENDINGS (sizeof endings / sizeof *endings)

struct database {
	struct database *next;
	const void *conf;
	const char *path;
	const char *built;             /* in a scratch folder beside path       */
};
static struct {
	struct mk_plan *plan;
	bool only_missing;
	struct mk_arena *arena;
	struct database *first;
} staging;

static int failed(const struct mk_plan *p, const char *path)
{
	mk_diag_add(p->diag, "%s: %s", path, strerror(errno));
	return -MK_EIO;
}

static const struct database *find(const void *conf)
{
	const struct database *db = staging.first;

	while (db != NULL && db->conf != conf)
		db = db->next;
	return db;
}

static const char *staged_path(const void *conf, const char *given)
{
	const struct database *known = find(conf);
	struct mk_arena *a = staging.arena;
	char real[PATH_MAX];
	bool exists = realpath(given, real) != NULL;
	const char *path = mk_arena_strdup(a, exists ? real : given);

	if (known != NULL)
		return known->built;
	if ((exists && staging.only_missing) || *path != '/' || !mk_plan_can_replace(path))
		return given;
	const char *scratch = mk_arena_printf(a, "%s.%s", path, staging.only_missing ? "empty" : "new");
	const char *folder = mk_plan_staged(staging.plan, scratch, a);
	/* Without the folder the backend fails, and the restore with it. */
	if (mk_plan_add(staging.plan, MK_PLAN_SCRATCH, scratch, NULL) == 0 && mkdir(folder, 0700) < 0 &&
	    errno != EEXIST)
		failed(staging.plan, folder);
	struct database *db = mk_arena_alloc(a, sizeof *db);
	*db = (struct database){ staging.first, conf, path, mk_arena_printf(a, "%s/db", folder) };
	staging.first = db;
	/* Only a server that is no node founds a replicated database. */
	mk_replicated_prepare(NULL, false);
	return db->built;
}

void mk_databases_stage(struct mk_plan *p, bool only_missing)
{
	staging.plan = p;
	staging.only_missing = only_missing;
	staging.arena = mk_arena_new();
	mk_database_path_hook = staged_path;
}

bool mk_database_is_staged(const struct mk_store_backend *b) { return find(b->conf) != NULL; }

struct share { const struct mk_store_backend *backend; unsigned own, others; };

static void count_table(void *arg, const struct mk_table_info *t)
{
	struct share *s = arg;

	s->own += t->backend == s->backend;
	s->others += t->backend != s->backend;
}

static struct share share_of(const struct mk_store_backend *b)
{
	struct share s = { .backend = b };

	mk_tables_each(count_table, &s);
	return s;
}

bool mk_database_has_tables(const struct mk_store_backend *b) { return share_of(b).own != 0; }

/* With several backends, only filling them tells how much each one needs. */
int mk_databases_check_space(uint64_t bytes)
{
	for (unsigned k = 0; k < mk_store_backend_count(); k++) {
		const struct mk_store_backend *b = mk_store_backend_at(k);
		const struct database *db = find(b->conf);

		if (db != NULL && share_of(b).others == 0)
			return mk_backup_check_space(mk_folder_of(db->path, staging.arena), bytes,
				staging.plan->diag);
	}
	return 0;
}

static int switch_file(const struct database *db, const char *ending, bool has_former)
{
	struct mk_plan *p = staging.plan;
	struct mk_arena *a = staging.arena;
	const char *path = mk_arena_printf(a, "%s%s", db->path, ending);
	const char *built = mk_arena_printf(a, "%s%s", db->built, ending);
	const char *aside = has_former ? mk_arena_printf(a, "%s" MK_SET_ASIDE "%s", db->path, ending) : NULL;
	bool is_built = *ending == '\0' || access(built, F_OK) == 0;
	int r = aside != NULL ? mk_plan_add(p, MK_PLAN_REMOVE, aside, NULL) : 0;

	if (r == 0)
		r = mk_plan_add(p, is_built ? MK_PLAN_REPLACE : MK_PLAN_REMOVE, path, aside);
	if (r == 0 && is_built && rename(built, mk_plan_staged(p, path, a)) < 0)
		r = failed(p, built);
	return r;
}

void mk_databases_forget_unused(void)
{
	for (unsigned k = 0; k < mk_store_backend_count(); k++) {
		const struct mk_store_backend *b = mk_store_backend_at(k);
		struct database **at = &staging.first;

		while (*at != NULL && (*at)->conf != b->conf)
			at = &(*at)->next;
		if (*at != NULL && !mk_database_has_tables(b))
			*at = (*at)->next;
	}
}

int mk_databases_switch(void)
{
	int r = 0;

	for (const struct database *db = staging.first; db != NULL; db = db->next)
		for (size_t k = 0; r == 0 && k < ENDINGS; k++)
			r = switch_file(db, endings[k], access(db->path, F_OK) == 0);
	return r;
}

/* ---- the journal and the secret -------------------------------------------------------------- */

static int is_segment(const struct dirent *e)
{
	uint64_t number;

	return mk_segment_name_parse(e->d_name, &number);
}

/* Adds the step for each segment in the folder `from`. */
static int stage_segments(struct mk_plan *p, enum mk_plan_step step, const char *from, const char *journal,
	struct mk_arena *a)
{
	struct dirent **list = NULL;
	int n = scandir(from, &list, is_segment, alphasort), r = n < 0 ? failed(p, from) : 0;

	for (int k = 0; k < n; k++) {
		const char *path = mk_arena_printf(a, "%s/%s", journal, list[k]->d_name);
		const char *staged = mk_plan_staged(p, path, a);

		/* A new file may have the name of an old one. */
		if (r == 0 && access(staged, F_OK) < 0)
			r = mk_plan_add(p, step, path, NULL);
		if (r == 0 && step == MK_PLAN_REPLACE &&
		    rename(mk_arena_printf(a, "%s/%s", from, list[k]->d_name), staged) < 0)
			r = failed(p, staged);
		free(list[k]);
	}
	free(list);
	return r;
}

/* File by file, because the journal's folder may be a disk of its own. */
int mk_stage_journal(struct mk_plan *p, int backup, const char *data_dir)
{
	struct mk_arena *a = mk_arena_new();
	const char *journal = mk_arena_printf(a, "%s/journal", data_dir);
	const char *scratch = mk_arena_printf(a, "%s/new", journal), *built = mk_plan_staged(p, scratch, a);
	int r = mk_plan_add(p, MK_PLAN_SCRATCH, scratch, NULL);

	if (r == 0 && (mk_folder_make(journal, 0700) < 0 || mkdir(built, 0700) < 0))
		r = failed(p, journal);
	if (r == 0)
		r = mk_backup_journal_restore(backup, built, p->diag);
	if (r == 0)
		r = stage_segments(p, MK_PLAN_REPLACE, built, journal, a);
	if (r == 0)
		r = stage_segments(p, MK_PLAN_REMOVE, journal, journal, a);
	mk_arena_free(&a);
	return r;
}

int mk_stage_private(struct mk_plan *p, const char *path, const char *aside)
{
	int r = mk_plan_add(p, MK_PLAN_REPLACE, path, aside);

	if (r < 0)
		return r;
	struct mk_arena *a = mk_arena_new();
	int fd = open(mk_plan_staged(p, path, a), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	struct stat folder;
	if (fd < 0 || stat(mk_folder_of(path, a), &folder) < 0 ||
	    (geteuid() == 0 && fchown(fd, folder.st_uid, folder.st_gid) < 0))
		r = failed(p, path);
	if (r < 0 && fd >= 0)
		close(fd);
	mk_arena_free(&a);
	return r < 0 ? r : fd;
}

static bool has_contents(const char *path, const char *bytes, size_t n, struct mk_arena *a)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
	char *found = mk_arena_alloc(a, n + 1);
	bool has = fd >= 0 && read(fd, found, n + 1) == (ssize_t)n && memcmp(found, bytes, n) == 0;

	if (fd >= 0)
		close(fd);
	return has;
}

static int stage_file(struct mk_plan *p, const char *data_dir, const struct mk_buf *piece)
{
	struct mk_arena *a = mk_arena_new();
	const char *path = mk_arena_printf(a, "%s/%s", data_dir, piece->p);
	size_t name_bytes = strlen(piece->p) + 1;
	bool is_same = has_contents(path, piece->p + name_bytes, piece->n - name_bytes, a);
	int fd = mk_stage_private(p, path, is_same ? NULL : mk_arena_printf(a, "%s" MK_SET_ASIDE, path));
	int r = fd < 0 ? fd : 0;

	if (fd >= 0 && mk_write_fully(fd, piece->p + name_bytes, piece->n - name_bytes, 0) < 0)
		r = failed(p, path);
	if (fd >= 0)
		close(fd);
	mk_arena_free(&a);
	return r;
}

int mk_stage_secret(struct mk_plan *p, int backup, const char *data_dir)
{
	struct mk_backup_in in;
	int r = mk_backup_open(&in, backup, p->diag), kind = 0;

	while (r == 0 && kind != MK_PIECE_TABLE && kind != MK_PIECE_END) {
		kind = mk_backup_next(&in, p->diag);
		r = kind < 0 ? kind : 0;
		for (const char *const *f = mk_backup_files; kind == MK_PIECE_FILE && *f != NULL; f++)
			if (mk_streq(mk_buf_z(&in.piece), *f))
				r = stage_file(p, data_dir, &in.piece);
	}
	mk_buf_free(&in.piece);
	return r;
}
