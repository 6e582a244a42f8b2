/*
 * store/generation.c - keeps the generation of each database in the data folder (meerkat/generation.h)
 *
 * The file generation-HASH has three lines: number, host and server. While a host is refused,
 * generation-HASH.refused names it. The command renames that file, and so works without storage.
 */
#include "store/generation.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <meerkat/hash.h>

#include "base/file.h"
#include "base/log.h"
#include "store/inner.h"
#include "base/ban.h"

#define PREFIX   "generation-"
#define REFUSED  ".refused"
#define ACCEPTED ".accepted"
#define FILE_MAX 1024

static enum mk_outdated override;

void mk_generation_override(enum mk_outdated answer) { override = answer; }

/* NULL in a backend's own tests, which have no plugin instance and no data folder. */
static const char *path_of(const void *conf, const char *database, const char *ending, struct mk_arena *a)
{
	for (unsigned k = 0; k < mk_store_backend_count(); k++) {
		const struct mk_store_backend *b = mk_store_backend_at(k);
		unsigned long long hash = mk_fnv64(mk_fnv64(0, mk_strz(b->name)), mk_strz(database));

		if (b->conf == conf && b->inst != NULL)
			return mk_arena_printf(a, "%s/" PREFIX "%016llx%s", mk_data_dir(), hash, ending);
	}
	return NULL;
}

/* "" if the file can't be read. */
static const char *read_file(const char *path, struct mk_arena *a)
{
	int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW) : -1;
	char *text = fd >= 0 ? mk_file_bytes(fd, FILE_MAX, &(size_t){ 0 }) : NULL;
	const char *copy = text != NULL ? mk_arena_strdup(a, text) : "";

	if (fd >= 0)
		close(fd);
	free(text);
	return copy;
}

static void update_file(const char *path, const char *text, struct mk_arena *a)
{
	if (path != NULL && !mk_streq(read_file(path, a), text) &&
	    mk_file_replace(path, text, strlen(text)) < 0)
		mk_log(NULL, MK_WARN, "the database's generation can't be saved", "file=%s reason=%s", path,
			strerror(errno));
}

static bool read_line(const char **at, char *out, size_t size)
{
	size_t n = strcspn(*at, "\n");

	if (n >= size || (*at)[n] != '\n')
		return false;
	memcpy(out, *at, n);
	out[n] = '\0';
	*at += n + 1;
	return true;
}

void mk_generation_load(const void *conf, const char *database, struct mk_generation *out)
{
	struct mk_arena *a = mk_arena_new();
	const char *path = path_of(conf, database, "", a), *at = read_file(path, a);
	char number[24];

	if (!read_line(&at, number, sizeof number) || !read_line(&at, out->host, sizeof out->host) ||
	    !read_line(&at, out->server, sizeof out->server) ||
	    mk_parse_int(mk_strz(number), 1, INT64_MAX / 2, &out->number) < 0) {
		*out = (struct mk_generation){ 0 };
		if (path != NULL && access(path, F_OK) == 0)
			mk_log(NULL, MK_WARN, "the database's saved generation can't be read, so the most "
				"recent host that answers is used", "file=%s", path);
	}
	mk_arena_free(&a);
}

/* Entries are never removed. */
static struct used { struct used *next; const void *conf; _Atomic uint64_t host; } *_Atomic used_hosts;

static struct used *used_by(const void *conf)
{
	struct used *u = used_hosts;

	while (u != NULL && u->conf != conf)
		u = u->next;
	return u;
}

static void note_host(const void *conf, const char *host)
{
	struct used *u = used_by(conf);

	if (u == NULL) {
		u = mk_alloc(sizeof *u);
		u->conf = conf;
		while (!atomic_compare_exchange_weak(&used_hosts, &u->next, u))
			continue;
	}
	u->host = mk_fnv64(0, mk_strz(host));
}

uint64_t mk_generation_host(const struct mk_store_backend *b)
{
	const struct used *u = used_by(b->conf);

	return u != NULL ? u->host : 0;
}

void mk_generation_save(const void *conf, const char *database, const struct mk_generation *g)
{
	struct mk_arena *a = mk_arena_new();
	const char *path = path_of(conf, database, "", a);

	if (path != NULL && override != MK_OUTDATED_INSPECTED) {
		note_host(conf, g->host);
		update_file(path, mk_arena_printf(a, "%lld\n%s\n%s\n", (long long)g->number, g->host,
			g->server), a);
		unlink(mk_arena_printf(a, "%s" REFUSED, path));
		unlink(mk_arena_printf(a, "%s" ACCEPTED, path));
	}
	mk_arena_free(&a);
}

enum mk_outdated mk_generation_outdated(const void *conf, const char *database, const char *host)
{
	struct mk_arena *a = mk_arena_new();
	enum mk_outdated answer = override;

	if (mk_streq(read_file(path_of(conf, database, ACCEPTED, a), a), host))
		answer = MK_OUTDATED_ACCEPTED;
	if (answer == MK_OUTDATED_REFUSED)
		update_file(path_of(conf, database, REFUSED, a), host, a);
	mk_arena_free(&a);
	return answer;
}

int mk_generation_accept(const char *data_dir, void (*fn)(void *arg, const char *host), void *arg,
	struct mk_diag *d)
{
	struct mk_arena *a = mk_arena_new();
	DIR *dir = opendir(data_dir);
	int n = dir != NULL ? 0 : -MK_EIO;

	for (const struct dirent *e; n >= 0 && (e = readdir(dir)) != NULL;) {
		if (fnmatch(PREFIX "*" REFUSED, e->d_name, 0) != 0)
			continue;
		const char *path = mk_arena_printf(a, "%s/%s", data_dir, e->d_name);
		const char *host = read_file(path, a);
		int stem = (int)(strlen(path) - strlen(REFUSED));

		n = rename(path, mk_arena_printf(a, "%.*s" ACCEPTED, stem, path)) == 0 ? n + 1 : -MK_EIO;
		if (n > 0)
			fn(arg, host);
	}
	if (n < 0)
		mk_diag_add(d, "%s: %s", data_dir, strerror(errno));
	if (dir != NULL)
		closedir(dir);
	mk_arena_free(&a);
	return n;
}

/* ---- comparing the hosts again ------------------------------------------------------------- */

static struct watch { struct watch *next; void *db; enum mk_host_comparison (*compare)(void *db); } *watches;
static pthread_mutex_t watch_lock = PTHREAD_MUTEX_INITIALIZER;

void mk_generation_watch(void *db, enum mk_host_comparison (*compare)(void *db))
{
	struct watch *w = mk_alloc(sizeof *w);

	pthread_mutex_lock(&watch_lock);
	*w = (struct watch){ watches, db, compare };
	watches = w;
	pthread_mutex_unlock(&watch_lock);
}

void mk_generation_unwatch(void *db)
{
	struct watch **at = &watches, *w;

	pthread_mutex_lock(&watch_lock);
	while ((w = *at) != NULL && w->db != db)
		at = &w->next;
	if (w != NULL)
		*at = w->next;
	pthread_mutex_unlock(&watch_lock);
	mk_free(w);
}

bool mk_generation_is_watched(void)
{
	pthread_mutex_lock(&watch_lock);
	bool is_watched = watches != NULL;
	pthread_mutex_unlock(&watch_lock);
	return is_watched;
}

enum mk_host_comparison mk_generation_compare(void)
{
	enum mk_host_comparison worst = MK_HOST_CURRENT;

	pthread_mutex_lock(&watch_lock);
	for (const struct watch *w = watches; w != NULL && worst != MK_HOST_BEHIND; w = w->next) {
		enum mk_host_comparison result = w->compare(w->db);

		if (result > worst)
			worst = result;
	}
	pthread_mutex_unlock(&watch_lock);
	return worst;
}
