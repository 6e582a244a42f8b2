/*
 * backup/paths.c - see backup/paths.h
 */
#include "backup/paths.h"

#include <dirent.h>
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <meerkat/array.h>

#include "conf/fill.h"
#include "conf/yaml.h"
#include "backup/backup.h"
#include "base/ban.h"

char *mk_path_absolute(const char *path)
{
	struct mk_buf out = { 0 };
	char cwd[PATH_MAX];

	if (*path != '/' && getcwd(cwd, sizeof cwd) != NULL && cwd[1] != '\0')
		mk_buf_addz(&out, cwd);
	for (size_t n; *(path += strspn(path, "/")) != '\0'; path += n) {
		n = strcspn(path, "/");
		if (n == 2 && memcmp(path, "..", 2) == 0) {
			while (out.n > 0 && out.p[--out.n] != '/')
				continue;
		} else if (n != 1 || *path != '.') {
			mk_buf_printf(&out, "/%.*s", (int)n, path);
		}
	}
	if (out.n == 0)
		mk_buf_addz(&out, "/");
	return mk_buf_z(&out);
}

bool mk_path_is_within(const char *path, const char *folder)
{
	size_t n = strlen(folder);

	return strncmp(path, folder, n) == 0 && (path[n] == '\0' || path[n] == '/');
}

/* ---- declared files ------------------------------------------------------------------------ */

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct declared { struct declared *next; char *path; enum mk_backup_use use; } *declared;

enum mk_backup_use mk_backup_use_of(const char *path)
{
	enum mk_backup_use use = 0;

	pthread_mutex_lock(&lock);
	for (const struct declared *f = declared; f != NULL && use == 0; f = f->next) {
		size_t n = strlen(f->path);
		if (strncmp(path, f->path, n) == 0 && strchr("-.", path[n]) != NULL)
			use = f->use;
	}
	pthread_mutex_unlock(&lock);
	return use;
}

void mk_backup_declare_file(const char *path, enum mk_backup_use use)
{
	char *absolute = mk_path_absolute(path);
	struct declared *f;

	if (mk_backup_use_of(absolute) == use) {
		mk_free(absolute);
		return;
	}
	f = mk_alloc(sizeof *f);
	pthread_mutex_lock(&lock);
	*f = (struct declared){ declared, absolute, use };
	declared = f;
	pthread_mutex_unlock(&lock);
}

const char *(*mk_database_path_hook)(const void *conf, const char *path);

const char *mk_database_path(const void *conf, const char *path)
{
	return mk_database_path_hook != NULL ? mk_database_path_hook(conf, path) : path;
}

_Thread_local const char *mk_damage_advice;

void mk_database_met_damage(const char *advice) { mk_damage_advice = advice; }

/* ---- the list -------------------------------------------------------------------------------- */

void mk_paths_add(struct mk_paths *l, const char *path)
{
	struct stat st;
	char *absolute;

	if (path == NULL || stat(path, &st) < 0 || !(S_ISREG(st.st_mode) || S_ISDIR(st.st_mode)))
		return;
	absolute = mk_path_absolute(path);
	if (mk_backup_use_of(absolute) == MK_BACKUP_SKIP) {
		mk_free(absolute);
		return;
	}
	MK_GROW(l->v, l->n + 2);
	l->v[l->n++] = absolute;
}

/* The section "server" names only folders of the server's own, and of programs. */
static void add_settings(struct mk_paths *l, const struct mk_node *root, struct mk_arena *a)
{
	const struct mk_node *server = mk_node_get(root, "server"), *n = root;

	while (n != NULL) {
		if (n->is_path && n->kind == MK_NODE_SCALAR)
			mk_paths_add(l, mk_conf_path(n, n->text, a));
		if (n->first != NULL && n != server) {
			n = n->first;
			continue;
		}
		while (n != NULL && n->next == NULL)
			n = n->parent;
		n = n != NULL ? n->next : NULL;
	}
}

static void add_data_folder(struct mk_paths *l, const char *folder, struct mk_arena *a)
{
	/* A backup has what these hold, or they hold nothing that a new machine needs. */
	static const char *const own[] = { "journal", "clock", "crashes", "archiving", "secret.key",
		MK_BACKUP_FORMER, MK_BACKUP_PLAN, MK_BACKUP_PENDING, MK_BACKUP_STAMP, "lost+found",
		"start-error", "generation", "last-run", "spool" };
	DIR *dir = opendir(folder);

	for (size_t i = 0; i < sizeof own / sizeof *own; i++)
		mk_backup_declare_file(mk_arena_printf(a, "%s/%s", folder, own[i]), MK_BACKUP_SKIP);
	for (struct dirent *e; dir != NULL && (e = readdir(dir)) != NULL;)
		if (!mk_streq(e->d_name, ".") && !mk_streq(e->d_name, ".."))
			mk_paths_add(l, mk_arena_printf(a, "%s/%s", folder, e->d_name));
	if (dir != NULL)
		closedir(dir);
}

/* The settings of the package meerkat-turn, which no setting of ours names. */
static void add_turn_settings(struct mk_paths *l, const char *config, struct mk_arena *a)
{
	char *path = mk_path_absolute(mk_arena_printf(a, "%s/../turn/turnserver.conf", config));

	if (access(path, F_OK) == 0 && access(path, R_OK) < 0)
		mk_backup_declare_file(path, MK_BACKUP_NAME_ONLY);
	mk_paths_add(l, path);
	mk_free(path);
}

void mk_paths_add_config(struct mk_paths *l, const struct mk_config *c)
{
	struct mk_arena *a = mk_arena_new();

	if (c->log.file != NULL)
		mk_backup_declare_file(c->log.file, MK_BACKUP_SKIP);
	mk_backup_declare_file(c->control_socket, MK_BACKUP_SKIP);
	mk_backup_declare_file(mk_arena_printf(a, "%s/" MK_SAVED_BACKUPS, c->data_dir), MK_BACKUP_SKIP);
	add_data_folder(l, c->data_dir, a);
	for (const struct mk_conf_file *f = c->files; f != NULL; f = f->next)
		mk_paths_add(l, f->path);
	add_settings(l, c->root, a);
	add_turn_settings(l, c->path, a);
	mk_arena_free(&a);
}

/* "/" sorts first, so that the contents of a folder follow it at once. */
static int compare(const void *left, const void *right)
{
	const unsigned char *a = *(unsigned char *const *)left, *b = *(unsigned char *const *)right;

	for (; *a != '\0' && *a == *b; a++)
		b++;
	return (*a == '/' ? 1 : 2 * *a) - (*b == '/' ? 1 : 2 * *b);
}

void mk_paths_finish(struct mk_paths *l)
{
	size_t kept = 0;

	if (l->v == NULL)
		l->v = mk_alloc(sizeof *l->v);
	qsort(l->v, l->n, sizeof *l->v, compare);
	for (size_t i = 0; i < l->n; i++)
		if (kept > 0 && mk_path_is_within(l->v[i], l->v[kept - 1]))
			mk_free(l->v[i]);
		else
			l->v[kept++] = l->v[i];
	l->n = kept;
	l->v[kept] = NULL;
}

void mk_paths_free(struct mk_paths *l)
{
	for (size_t i = 0; i < l->n; i++)
		mk_free(l->v[i]);
	mk_free(l->v);
	*l = (struct mk_paths){ 0 };
}
