/*
 * convert/prosody_store.c - Prosody's stores, in its data folder or in its database
 *
 * In the folder, DOMAIN/STORE/USER.dat holds a table, USER.list a sequence of them, and DOMAIN/STORE.dat or
 * .list what is the domain's own. Letters that a file name may not have are written as %xx.
 *
 * Prosody may keep some stores here and others there, and its migrator leaves the files that it has copied.
 * So the database is read for the stores that it has, and for all stores of a domain whose accounts or rooms
 * it has.
 */
#include "prosody.h"

#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../../lib/text/text.h"
#include "base/map.h"
#include "marks.h"
#include "base/ban.h"

#define STANZA "_stanza"               /* the key of the element in an item from the database */

static const char *data_folder;
static struct {
	const char *name;
	const char *folder;            /* or NULL                               */
	bool has_rows, has_only_rows;
} domain;

/* ---- names ------------------------------------------------------------------------------------- */

static const char *decoded(struct mk_arena *a, const char *name, size_t n)
{
	char *plain = uri_decoded(mk_arena_strndup(a, name, n));
	const char *copy = mk_arena_strdup(a, plain);

	mk_free(plain);
	return copy;
}

/* The names of stores keep their underscores. */
static const char *encoded(struct mk_arena *a, const char *name, bool is_store)
{
	char *text = mk_arena_alloc(a, 3 * strlen(name) + 1), *to = text;

	for (; *name != '\0'; name++)
		if (isalnum((unsigned char)*name) || (is_store && *name == '_'))
			*to++ = *name;
		else
			to += snprintf(to, 4, "%%%02x", (unsigned char)*name);
	return text;
}

const char *store_label(struct mk_arena *a, const char *store)
{
	/* Each node is a store. */
	if (strncmp(store, "pep_", 4) == 0)
		return "pep_*";
	if (strncmp(store, "pubsub_", 7) == 0 && strcmp(store, "pubsub_nodes") != 0)
		return "pubsub_*";
	return name_ok(store) ? mk_arena_printf(a, "%.64s", store) : "with an unusual name";
}

static void report_store(struct mk_arena *a, unsigned long n, const char *what, const char *store)
{
	static const char *const internal[] = { "archive_cleanup", "cron", "muc_log_cleanup", "persistent",
		"skeletons", "smacks_h", "state", "upload_stats" };
	const char *note = "";

	for (size_t k = 0; k < sizeof internal / sizeof *internal; k++)
		if (strcmp(store, internal[k]) == 0)
			note = ", which only Prosody needs";
	out_left_many(n, mk_arena_printf(a, "%s of the store %s%s", what, store_label(a, store), note));
}

static void deliver(struct mk_arena *a, const char *store, struct lua *v, store_fn *fn, void *arg)
{
	fn(a, v, arg);
	lua_report_unused(v, store_label(a, store));
}

/* ---- files ---------------------------------------------------------------------------------------- */

/* How many files were read at a path: the folder of a store, or the file of a domain. */
struct reads { struct mk_map_item item; unsigned long n; char path[]; };
static struct mk_map reads;

static void count_read(const char *path)
{
	struct reads *r = (struct reads *)mk_map_get(&reads, mk_strz(path));

	if (r == NULL) {
		r = mk_alloc(sizeof *r + strlen(path) + 1);
		memcpy(r->path, path, strlen(path) + 1);
		mk_map_add(&reads, &r->item, mk_strz(r->path));
	}
	r->n++;
}

static const char *store_folder(struct mk_arena *a, const char *store)
{
	return mk_arena_printf(a, "%s/%s", domain.folder, encoded(a, store, true));
}

/* NULL: there is no such file that can be read. */
static const char *find_file(struct mk_arena *a, const char *store, const char *name, const char *ending)
{
	const char *folder = domain.folder != NULL ? store_folder(a, store) : NULL, *escaped, *path;

	if (folder == NULL)
		return NULL;
	escaped = name != NULL ? encoded(a, name, false) : "";
	path = mk_arena_printf(a, "%s%s%s.%s", folder, name != NULL ? "/" : "", escaped, ending);
	if (access(path, R_OK) == 0)
		return path;
	/* Scripts that write such files don't always escape the name. */
	if (name == NULL || strcmp(escaped, name) == 0 || strchr(name, '/') != NULL)
		return NULL;
	path = mk_arena_printf(a, "%s/%s.%s", folder, name, ending);
	return access(path, R_OK) == 0 ? path : NULL;
}

const char *store_file(struct mk_arena *a, const char *store, const char *name, const char *ending)
{
	const char *path = find_file(a, store, name, ending);

	if (path != NULL)
		count_read(name != NULL ? store_folder(a, store) : path);
	return path;
}

/* The storage puts the time on the element of each item. */
static void take_stamp(struct mk_arena *a, struct lua *item)
{
	struct lua *attr = lua_get(item, "attr");
	const char *stamp = lua_text(attr, "stamp");
	int64_t ms;

	lua_get(attr, "stamp_legacy");
	if (lua_time_ms(item, "when") == 0 && stamp != NULL && mk_time_parse(mk_strz(stamp), &ms) == 0)
		lua_add(a, item, lua_new_text(a, "when"),
			(struct lua){ .type = LUA_NUMBER, .number = (double)ms / 1000, .is_used = true });
}

/* Maps the file, and parses one value at a time. */
static unsigned read_file(const char *store, const char *user, bool is_list, store_fn *fn, void *arg)
{
	struct mk_arena *names = mk_arena_new();
	const char *path = store_file(names, store, user, is_list ? "list" : "dat");
	int fd = path != NULL ? open(path, O_RDONLY | O_CLOEXEC) : -1, r = path != NULL && fd < 0 ? -1 : 0;
	struct stat st;
	unsigned n = 0;

	if (fd >= 0 && fstat(fd, &st) == 0 && st.st_size > 0) {
		char *all = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
		const char *p = all;

		for (r = all != MAP_FAILED ? 1 : -1; r > 0; ) {
			struct mk_arena *a = mk_arena_new();
			struct lua v;

			r = lua_next(a, &p, all + st.st_size, &v);
			if (r > 0 && v.type == LUA_TABLE) {
				if (is_list)
					take_stamp(a, &v);
				deliver(a, store, &v, fn, arg);
				n++;
			} else if (r > 0) {
				report_store(a, 1, "values that are no tables", store);
			}
			mk_arena_free(&a);
		}
		if (all != MAP_FAILED)
			munmap(all, (size_t)st.st_size);
	}
	if (r < 0) {
		fprintf(stderr, "%s is damaged: what is behind the damage is left out\n", path);
		report_store(names, 1, "ends of damaged files", store);
		out_damaged();
	}
	if (fd >= 0)
		close(fd);
	mk_arena_free(&names);
	return n;
}

/* A file that ends in .lidx is the index of a list. */
static int is_data(const struct dirent *d)
{
	return d->d_name[0] != '.' && !text_ends(d->d_name, ".lidx");
}

static int is_table(const struct dirent *d)
{
	return text_ends(d->d_name, ".dat");
}

/* Of a folder, up to max of them; a file counts as one. */
static unsigned long count_files(const char *path, int (*counts)(const struct dirent *d), unsigned long max)
{
	DIR *dir = opendir(path);
	unsigned long n = dir == NULL && errno != ENOENT;

	for (const struct dirent *d; dir != NULL && n < max && (d = readdir(dir)) != NULL; )
		n += counts(d) != 0;
	if (dir != NULL)
		closedir(dir);
	return n;
}

static void report_files(struct mk_arena *a, const char *)
{
	struct dirent **found;
	int n = domain.folder != NULL ? scandir(domain.folder, &found, is_data, alphasort) : -1;

	if (n < 0 && domain.folder != NULL)
		out_left("folders that can't be read");
	for (int k = 0; k < n; k++) {
		const char *file = found[k]->d_name, *path = mk_arena_printf(a, "%s/%s", domain.folder, file);
		const struct reads *r = (struct reads *)mk_map_get(&reads, mk_strz(path));
		unsigned long all = count_files(path, is_data, ULONG_MAX), read = r != NULL ? r->n : 0;

		report_store(a, all > read ? all - read : 0, "files", decoded(a, file, strcspn(file, ".")));
		free(found[k]);
	}
	if (n >= 0)
		free(found);
}

/* ---- rows ----------------------------------------------------------------------------------------- */

static bool is_in_database(const char *store)
{
	sqlite3_stmt *s;

	/* This module writes its lists as files, whatever the storage is. */
	if (!domain.has_rows || strcmp(store, "http_upload") == 0)
		return false;
	if (domain.has_only_rows)
		return true;
	s = DB_RUN("SELECT 1 FROM temp.stores WHERE host = ? AND store = ?", domain.name, store);
	sqlite3_reset(s);
	return s != NULL;
}

/* Adds the value in the first two columns to t; for the key "", each value that it has. */
static bool add_columns(struct mk_arena *a, const char *store, sqlite3_stmt *s, struct lua *t,
	const char *key)
{
	struct lua v;

	if (!lua_from_columns(a, db_text(s, 0), db_text(s, 1), &v)) {
		report_store(a, 1, "damaged rows", store);
		return false;
	}
	if (*key != '\0' || v.type != LUA_TABLE)
		lua_add(a, t, lua_new_text(a, *key != '\0' ? key : STANZA), v);
	else
		LUA_EACH(x, &v)
			lua_add(a, t, x->key, x->value);
	return true;
}

static unsigned read_table_rows(const char *store, const char *user, store_fn *fn, void *arg)
{
	sqlite3_stmt *s = DB_RUN("SELECT type, value, key FROM prosody WHERE host = ? AND user = ? AND "
		"store = ?", domain.name, user, store);
	struct lua t = { .type = LUA_TABLE };
	struct mk_arena *a;

	if (s == NULL)
		return 0;
	for (a = mk_arena_new(); s != NULL; s = db_next(s))
		add_columns(a, store, s, &t, db_text(s, 2));
	DB_RUN("DELETE FROM prosody WHERE host = ? AND user = ? AND store = ?", domain.name, user, store);
	deliver(a, store, &t, fn, arg);
	mk_arena_free(&a);
	return 1;
}

static unsigned read_list_rows(const char *store, const char *user, store_fn *fn, void *arg)
{
	sqlite3_stmt *s = DB_RUN("SELECT type, value, key, \"when\", \"with\" FROM prosodyarchive "
		"WHERE host = ? AND user = ? AND store = ? ORDER BY sort_id", domain.name, user, store);
	const bool has_mark = strcmp(store, "archive") == 0 || strcmp(store, "muc_log") == 0;
	unsigned n = 0;

	if (s == NULL)
		return 0;
	if (has_mark)
		marks_open(domain.name, user);
	for (; s != NULL; s = db_next(s)) {
		struct mk_arena *a = mk_arena_new();
		struct lua t = { .type = LUA_TABLE };

		if (has_mark)
			marks_note(sqlite3_column_int(s, 3), sqlite3_column_int(s, 3) * INT64_C(1000));
		lua_add(a, &t, lua_new_text(a, "key"), lua_new_text(a, db_text(s, 2)));
		lua_add(a, &t, lua_new_text(a, "when"),
			(struct lua){ .type = LUA_NUMBER, .number = sqlite3_column_double(s, 3) });
		if (*db_text(s, 4) != '\0')
			lua_add(a, &t, lua_new_text(a, "with"), lua_new_text(a, db_text(s, 4)));
		if (add_columns(a, store, s, &t, "")) {
			deliver(a, store, &t, fn, arg);
			n++;
		}
		mk_arena_free(&a);
	}
	DB_RUN("DELETE FROM prosodyarchive WHERE host = ? AND user = ? AND store = ?", domain.name, user,
		store);
	return n;
}

static const char *user_after(struct mk_arena *a, const char *store, const char *user)
{
	return db_value(a, DB_RUN("SELECT user FROM prosody WHERE host = ? AND user > ? AND store = ? "
		"ORDER BY user LIMIT 1", domain.name, user, store));
}

/* ---- either ----------------------------------------------------------------------------------------- */

unsigned store_table(const char *store, const char *user, store_fn *fn, void *arg)
{
	return is_in_database(store) ? read_table_rows(store, user != NULL ? user : "", fn, arg)
		: read_file(store, user, false, fn, arg);
}

unsigned store_list(const char *store, const char *user, store_fn *fn, void *arg)
{
	return is_in_database(store) ? read_list_rows(store, user != NULL ? user : "", fn, arg)
		: read_file(store, user, true, fn, arg);
}

struct mk_elem *store_item_elem(struct mk_arena *a, struct lua *item, const char *xmlns)
{
	struct lua *stanza = lua_get(item, STANZA);

	return lua_elem(a, stanza != NULL ? stanza : item, xmlns);
}

int64_t store_item_ms(struct lua *item)
{
	return lua_time_ms(item, "when");
}

bool store_has_user(const char *store, const char *user)
{
	struct mk_arena *a = mk_arena_new();
	bool has;

	if (is_in_database(store))
		has = (user == NULL ? user_after(a, store, "") : db_value(a, DB_RUN("SELECT 1 FROM prosody "
			"WHERE host = ? AND user = ? AND store = ?", domain.name, user, store))) != NULL;
	else if (user == NULL)
		has = domain.folder != NULL && count_files(store_folder(a, store), is_table, 1) != 0;
	else
		has = find_file(a, store, user, "dat") != NULL;
	mk_arena_free(&a);
	return has;
}

static void each_user_in_database(const char *store, store_name_fn *fn)
{
	struct mk_buf last = { 0 };
	const char *user;

	do {
		struct mk_arena *a = mk_arena_new();

		user = user_after(a, store, mk_buf_z(&last));
		if (user != NULL) {
			mk_buf_clear(&last);
			mk_buf_addz(&last, user);
			fn(a, user);
		}
		mk_arena_free(&a);
	} while (user != NULL);
	mk_buf_free(&last);
}

static void each_user_in_folder(const char *store, store_name_fn *fn)
{
	struct mk_arena *names = mk_arena_new();
	const char *folder = store_folder(names, store);
	struct dirent **found;
	int n = scandir(folder, &found, is_table, alphasort);

	if (n < 0 && errno != ENOENT)
		fail("%s: %s", folder, strerror(errno));
	for (int k = 0; k < n; k++) {
		struct mk_arena *a = mk_arena_new();

		fn(a, decoded(a, found[k]->d_name, strlen(found[k]->d_name) - strlen(".dat")));
		mk_arena_free(&a);
		free(found[k]);
	}
	if (n >= 0)
		free(found);
	mk_arena_free(&names);
}

void store_each_user(const char *store, store_name_fn *fn)
{
	if (is_in_database(store))
		each_user_in_database(store, fn);
	else if (domain.folder != NULL)
		each_user_in_folder(store, fn);
}

/* ---- domains ------------------------------------------------------------------------------------------ */

void store_each_domain(store_name_fn *fn)
{
	for (sqlite3_stmt *s = DB_RUN("SELECT name, max(folder), max(has_rows), max(has_only_rows) "
	     "FROM temp.domains GROUP BY name ORDER BY name", NULL); s != NULL; s = db_next(s)) {
		struct mk_arena *a = mk_arena_new();

		domain.name = db_text(s, 0);
		domain.folder = *db_text(s, 1) != '\0' ? db_text(s, 1) : NULL;
		domain.has_rows = sqlite3_column_int(s, 2) != 0;
		domain.has_only_rows = sqlite3_column_int(s, 3) != 0;
		fn(a, domain.name);
		mk_arena_free(&a);
	}
}

static void add_folder(struct mk_arena *a, const char *name)
{
	const char *path = mk_arena_printf(a, "%s/%s", data_folder, name);
	struct stat st;

	/* The first has uploaded files; the others are the database, and files of the running server. */
	if (strcmp(name, "http_upload") == 0 || strncmp(name, "prosody.sqlite", 14) == 0 ||
	    strcmp(name, "prosody.pid") == 0 || strcmp(name, "prosody.sock") == 0)
		return;
	if (stat(path, &st) == 0 && S_ISDIR(st.st_mode))
		DB_RUN("INSERT INTO temp.domains VALUES (?, ?, 0, 0)", decoded(a, name, strlen(name)), path);
	else
		out_left("other files in Prosody's data folder");
}

void store_begin(const char *folder)
{
	struct mk_arena *a = mk_arena_new();
	DIR *dir = folder != NULL ? opendir(folder) : NULL;

	if (folder != NULL && dir == NULL)
		fail("%s: %s", folder, strerror(errno));
	data_folder = folder;
	DB_RUN("CREATE TABLE temp.stores (host, store, PRIMARY KEY (host, store))", NULL);
	DB_RUN("INSERT INTO temp.stores SELECT host, store FROM prosody "
		"UNION SELECT host, store FROM prosodyarchive", NULL);
	DB_RUN("CREATE TABLE temp.domains AS SELECT host AS name, '' AS folder, 1 AS has_rows, "
		"max(store IN ('accounts', 'config')) AS has_only_rows FROM temp.stores GROUP BY host", NULL);
	for (const struct dirent *d; dir != NULL && (d = readdir(dir)) != NULL; )
		if (d->d_name[0] != '.')
			add_folder(a, d->d_name);
	if (dir != NULL)
		closedir(dir);
	mk_arena_free(&a);
}

void store_end(void)
{
	struct mk_arena *a = mk_arena_new();

	for (sqlite3_stmt *s = DB_RUN("SELECT store, count(*) FROM prosody GROUP BY store UNION ALL "
	     "SELECT store, count(*) FROM prosodyarchive GROUP BY store", NULL); s != NULL; s = db_next(s))
		report_store(a, (unsigned long)sqlite3_column_int64(s, 1), "rows", db_text(s, 0));
	store_each_domain(report_files);
	for (struct mk_map_node *r = mk_map_next(&reads, NULL), *next; r != NULL; r = next) {
		next = mk_map_next(&reads, r);
		mk_free(r);
	}
	mk_map_fini(&reads);
	mk_arena_free(&a);
}
