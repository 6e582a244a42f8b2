/*
 * backup/backup.c - writing all that this server keeps into a backup
 *
 * Works over the declarations, as administration does (admin.c), but with connections of its
 * own: each shows one moment for as long as it takes to read everything.
 */
#include "backup/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include <meerkat/full.h>

#include "base/cluster_ops.h"
#include "base/log.h"
#include "backup/paths.h"
#include "backup/row.h"
#include "backup/tree.h"
#include "store/inactive.h"
#include "store/inner.h"
#include "store/page.h"
#include "base/ban.h"

#define PIECE_BYTES (1u << 20)

#define FILE_MAX_BYTES 65536
#define SECRET_BYTES   32              /* with another size, no server starts   */

struct writing {
	const struct mk_backup_conf *conf;
	struct mk_backup_out out;
	struct mk_backup_sum *sum;
	struct mk_diag *diag;
	struct mk_backend_conn **conn; /* by backend                            */
	const struct mk_table_info *table;     /* whose rows are being written  */
	uint64_t bad_rows;             /* of that table                         */
	int result;
};

void mk_backup_line(char *lines, size_t room, const char *line, size_t n)
{
	size_t used = strlen(lines);

	snprintf(lines + used, room - used, "%.*s\n", (int)n, line);
}

/* A line that does not fit is only in the log. */
static void note_loss(struct writing *w, const char *line)
{
	static const char more[] = "and more, which the server's log lists";
	char *lost = w->sum->lost;

	mk_log(NULL, MK_ERROR, "a backup is incomplete", "reason=%s", line);
	if (strstr(lost, more) != NULL)
		return;
	if (strlen(lost) + strlen(line) + sizeof more + 2 > sizeof w->sum->lost)
		line = more;
	mk_backup_line(lost, sizeof w->sum->lost, line, strlen(line));
}

static void put_left_out(void *arg, const char *table)
{
	struct writing *w = arg;

	if (mk_stored_table_named(table) != NULL)
		return;
	mk_buf_printf(&w->out.piece, "left-out %s\n", table);
	mk_backup_line(w->sum->left_out, sizeof w->sum->left_out, table, strlen(table));
}

/* In the head, because earlier versions skip lines that they don't know. */
static void put_needs(void *arg, const struct mk_table_info *i)
{
	struct writing *w = arg;
	const struct mk_table *t = i->table;
	const char *feature = mk_table_feature(t);

	if (i->needs & MK_NEED_EXPLICIT)
		mk_buf_printf(&w->out.piece, "needs %s %u %u %s %s\n", t->name, t->needs, t->duplicates,
			t->group != NULL ? t->group : "-", feature != NULL ? feature : "-");
	if (!mk_backend_has_snapshots(i->backend->be)) {
		mk_buf_printf(&w->out.piece, "no-snapshot %s\n", t->name);
		mk_backup_line(w->sum->no_snapshot, sizeof w->sum->no_snapshot, t->name, strlen(t->name));
	}
}

static int put_head(struct writing *w)
{
	struct mk_buf *b = &w->out.piece;

	mk_buf_printf(b, "created %lld\nserver %s\n", (long long)w->sum->created_ms, w->conf->version);
	if (w->conf->config != NULL) {
		char *config = mk_path_absolute(w->conf->config), *data = mk_path_absolute(w->conf->data_dir);
		mk_buf_printf(b, "config %s\ndata %s\n", config, data);
		mk_free(config);
		mk_free(data);
	}
	for (char *const *f = w->conf->belong; f != NULL && *f != NULL; f++)
		mk_buf_printf(b, "belongs %s\n", *f);
	if (mk_inactive_tables_open(NULL) < 0)
		note_loss(w, "any tables of plugins that are off, which could not be examined");
	mk_stores_forgotten(NULL, put_left_out, w);
	mk_stored_tables_each(put_needs, w);
	return mk_backup_piece(&w->out, MK_PIECE_HEAD, w->diag);
}

static int put_files(struct writing *w, const char *const *names)
{
	int r = 0;

	for (const char *const *f = names; *f != NULL && r == 0; f++) {
		char *path = mk_backup_path(w->conf->data_dir, *f);
		int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
		mk_buf_add(&w->out.piece, *f, strlen(*f) + 1);
		ssize_t n = fd >= 0 ? read(fd, mk_buf_need(&w->out.piece, FILE_MAX_BYTES), FILE_MAX_BYTES)
		                    : -1;
		if (n >= 0 && n != SECRET_BYTES && mk_streq(*f, "secret.key")) {
			note_loss(w, "secret.key, which is damaged");
		} else if (n >= 0) {
			w->out.piece.n += (size_t)n;
			r = mk_backup_piece(&w->out, MK_PIECE_FILE, w->diag);
		} else if (errno != ENOENT) {
			mk_diag_add(w->diag, "%s: %s", path, strerror(errno));
			r = -MK_EIO;
		}
		mk_buf_clear(&w->out.piece);
		if (fd >= 0)
			close(fd);
		mk_free(path);
	}
	return r;
}

static int put_journal(struct writing *w)
{
	char *dir = mk_backup_path(w->conf->data_dir, "journal");
	int r = mk_backup_journal(dir, &w->out, &w->sum->stanzas, w->diag);

	mk_free(dir);
	return r;
}

static int is_away(struct mk_diag *d, const struct mk_store_backend *b)
{
	mk_diag_add(d, "storage backend %s does not answer", b->name);
	return -MK_EIO;
}

/* Closes the connections from index `first` on, which have no snapshot. */
static void conns_close(struct writing *w, unsigned first)
{
	for (unsigned i = first; i < mk_store_backend_count(); i++)
		if (w->conn[i] != NULL) {
			mk_store_backend_at(i)->be->conn_close(w->conn[i]);
			w->conn[i] = NULL;
		}
}

/* Starts the snapshots of all backends in quick succession. */
static int snapshots_begin(struct writing *w)
{
	unsigned n = mk_store_backend_count();

	w->conn = mk_alloc((n + 1) * sizeof *w->conn);
	for (unsigned i = 0; i < n; i++) {
		struct mk_store_backend *b = mk_store_backend_at(i);
		if (b->be->conn_open(b->db, &w->conn[i]) < 0) {
			w->conn[i] = NULL;
			conns_close(w, 0);
			return is_away(w->diag, b);
		}
	}
	w->sum->is_one_moment = *w->sum->no_snapshot == '\0';
	for (unsigned i = 0; i < n; i++) {
		struct mk_store_backend *b = mk_store_backend_at(i);
		if (mk_backend_has_snapshots(b->be) && b->be->snapshot_begin(w->conn[i]) != MK_STORE_OK) {
			conns_close(w, i);
			return is_away(w->diag, b);
		}
	}
	return 0;
}

static void snapshots_end(struct writing *w)
{
	for (unsigned i = 0; w->conn != NULL && i < mk_store_backend_count(); i++) {
		const struct mk_backend *be = mk_store_backend_at(i)->be;
		if (w->conn[i] == NULL)
			continue;
		if (mk_backend_has_snapshots(be))
			be->snapshot_end(w->conn[i]);
		be->conn_close(w->conn[i]);
	}
	mk_free(w->conn);
}

/* The key of a page's last row, for the next page: outlives the page. */
static void key_keep(struct mk_buf *bytes, const struct mk_table_info *t, const struct mk_value *row,
	struct mk_value *key)
{
	struct mk_buf next = { 0 };
	size_t at = 0;

	for (uint32_t i = 0; i < t->keys; i++)
		if (row[i].type != MK_INT)
			mk_buf_add(&next, row[i].as.b.p, row[i].as.b.n);
	for (uint32_t i = 0; i < t->keys; i++) {
		key[i] = row[i];
		if (row[i].type == MK_INT)
			continue;
		key[i].as.b.p = mk_buf_z(&next) + at;
		at += row[i].as.b.n;
	}
	mk_buf_free(bytes);
	*bytes = next;
}

static void note_damage(struct writing *w, uint64_t n, const char *what)
{
	char line[128];

	snprintf(line, sizeof line, "%llu damaged %s%s of table %s", (unsigned long long)n, what,
		n == 1 ? "" : "s", w->table->table->name);
	if (n != 0)
		note_loss(w, line);
}

/* An mk_dump_fn. One row that a restore refuses would make the whole backup useless. */
static bool put_row(void *arg, const struct mk_value *row)
{
	struct writing *w = arg;

	if (row == NULL) {
		if (!mk_backup_may_go_on(w->conf, w->sum->rows, w->diag))
			w->result = -MK_ECLOSED;
	} else if (!mk_values_ok(w->table->table, row, 0, w->table->columns)) {
		w->bad_rows++;
	} else {
		mk_backup_put_row(&w->out.piece, row, w->table->columns);
		w->sum->rows++;
		if (w->out.piece.n >= PIECE_BYTES)
			w->result = mk_backup_piece(&w->out, MK_PIECE_ROWS, w->diag);
	}
	return w->result == 0;
}

/* The row that this one leads to has gone since the scan. Before that, this one has taken over from it. */
static enum mk_store_status put_afresh(struct writing *w, struct mk_backend_conn *conn,
	const struct mk_value *key, struct mk_arena *a)
{
	struct mk_row row;
	enum mk_store_status s = w->table->backend->be->get(conn, w->table->table, key, a, &row);

	if (s == MK_STORE_OK)
		put_row(w, row.v);
	return s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
}

/*
 * Without a snapshot, the scan can miss a row that another one leads to (mk_table.link): it may be written
 * after the scan has passed its place, or be erased before the scan gets there. So it is also saved beside
 * the row that needs it. Of rows with one key, a restore takes the first.
 */
static enum mk_store_status put_page(struct writing *w, struct mk_backend_conn *conn,
	const struct mk_rows *page, struct mk_arena *a)
{
	const struct mk_table_info *t = w->table;
	const struct mk_backend *be = t->backend->be;
	const struct mk_table_link *link = mk_backend_has_snapshots(be) ? NULL : mk_table_link(t->table);
	const struct mk_value **keys = mk_arena_alloc(a, page->n * sizeof *keys + 1);
	const struct mk_value **linking = mk_arena_alloc(a, page->n * sizeof *linking + 1);
	struct mk_value key[MK_COLUMNS_MAX];
	uint32_t n = 0;

	for (uint32_t i = 0; w->result == 0 && i < page->n; i++) {
		if (link != NULL && link->key(page->row[i].v, key)) {
			keys[n] = mk_values_copy(a, key, t->keys);
			linking[n++] = page->row[i].v;
		} else {
			put_row(w, page->row[i].v);
		}
	}
	if (n == 0)
		return MK_STORE_OK;
	struct mk_row *linked = mk_arena_alloc(a, n * sizeof *linked);
	enum mk_store_status s = mk_backend_get_many(conn, be, t->table, keys, n, a, linked);

	for (uint32_t i = 0; s == MK_STORE_OK && w->result == 0 && i < n; i++) {
		if (linked[i].v == NULL)
			s = put_afresh(w, conn, linking[i], a);
		else if (put_row(w, linked[i].v))
			put_row(w, linking[i]);
	}
	return s;
}

/* For a backend without dump. */
static enum mk_store_status scan_rows(struct writing *w, struct mk_backend_conn *conn)
{
	const struct mk_table_info *t = w->table;
	struct mk_value key[MK_COLUMNS_MAX], *after = NULL;
	struct mk_buf kept = { 0 };
	enum mk_store_status s;
	uint32_t limit = MK_PAGE_FIRST;
	bool more;

	do {
		struct mk_arena *a = mk_arena_new();
		struct mk_rows rows = { 0 };
		uint64_t before = w->out.bytes + w->out.piece.n;
		mk_page_read_into(a);
		s = t->backend->be->scan(conn, t->table, MK_STR_NONE, after, limit, a, &rows);
		mk_page_read_into(NULL);
		if (s == MK_STORE_OK)
			s = put_page(w, conn, &rows, a);
		uint64_t bytes = w->out.bytes + w->out.piece.n - before;
		more = s == MK_STORE_OK && w->result == 0 && rows.more && rows.n != 0;
		if (more) {
			key_keep(&kept, t, rows.row[rows.n - 1].v, key);
			after = key;
		}
		limit = mk_page_limit(rows.n, bytes);
		mk_arena_free(&a);
	} while (more && put_row(w, NULL));
	mk_buf_free(&kept);
	return s;
}

static void put_rows(void *arg, const struct mk_table_info *t)
{
	struct writing *w = arg;
	const struct mk_backend *be = t->backend->be;
	struct mk_backend_conn *conn = w->conn[t->backend->index];
	struct mk_dump_damage damage = { 0 };

	if (w->result != 0)
		return;
	mk_backup_put_table(&w->out.piece, t);
	w->result = mk_backup_piece(&w->out, MK_PIECE_TABLE, w->diag);
	if (w->result != 0)
		return;
	w->sum->tables++;
	w->table = t;
	w->bad_rows = 0;
	enum mk_store_status s = be->dump != NULL ? be->dump(conn, t->table, put_row, w, &damage)
		: scan_rows(w, conn);
	if (w->result == 0 && s != MK_STORE_OK) {
		mk_diag_add(w->diag, "storage backend %s does not answer, or its table %s is damaged",
			t->backend->name, t->table->name);
		w->result = -MK_EIO;
	}
	if (w->result == 0 && put_row(w, NULL) && w->out.piece.n != 0)
		w->result = mk_backup_piece(&w->out, MK_PIECE_ROWS, w->diag);
	note_damage(w, damage.pages, "page");
	note_damage(w, damage.rows + w->bad_rows, "row");
}

static bool storage_is_read_only(void)
{
	for (unsigned k = 0; k < mk_store_backend_count(); k++)
		if (mk_store_backend_at(k)->refuses_writes || mk_store_backend_at(k)->is_read_only)
			return true;
	return false;
}

/* A database that is full or damaged may take no rows, and that is when a backup is needed most. */
static int flush_rows(struct writing *w)
{
	char line[128], count[16] = "";

	if (mk_append_flush_all(NULL) == MK_STORE_OK)
		return 0;
	if (mk_cluster != NULL && !mk_storage_is_full() && !storage_is_read_only()) {
		mk_diag_add(w->diag, "storage does not accept the rows that wait to be written");
		return -MK_EIO;
	}
	/* Other nodes may have rows too, and their number is unknown. */
	if (mk_cluster == NULL)
		snprintf(count, sizeof count, "%u ", mk_append_queued());
	snprintf(line, sizeof line, "%snew rows, such as archived messages, that wait in memory because the "
		"database %s", count, mk_storage_is_full() ? "is full" : "refuses writes");
	note_loss(w, line);
	return 0;
}

static int put_tree(struct writing *w)
{
	struct mk_buf lines = { 0 };
	const int r = mk_backup_put_tree(&w->out, w->conf, w->sum, &lines, w->diag);

	for (char *line = mk_buf_z(&lines), *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
		*end = '\0';
		note_loss(w, line);
	}
	mk_buf_free(&lines);
	return r;
}

static int put_end(struct writing *w)
{
	mk_put_u64(&w->out.piece, w->sum->tables);
	mk_put_u64(&w->out.piece, w->sum->rows);
	mk_put_u64(&w->out.piece, w->sum->stanzas);
	mk_put_u32(&w->out.piece, w->sum->is_one_moment);
	mk_buf_addz(&w->out.piece, w->sum->lost);      /* earlier versions ignore it */
	int r = mk_backup_piece(&w->out, MK_PIECE_END, w->diag);
	/* A pipe can't be synced, and need not be. */
	if (r == 0 && fsync(w->out.fd) < 0 && errno != EINVAL && errno != EROFS) {
		mk_diag_add(w->diag, "the backup can't be written: %s", strerror(errno));
		r = -MK_EIO;
	}
	return r;
}

int mk_backup_write(int fd, const struct mk_backup_conf *c, struct mk_backup_sum *sum_out,
	struct mk_diag *d)
{
	struct mk_backup_sum sum = { .created_ms = mk_wall_ms(), .has_files = c->config != NULL };
	struct writing w = { .conf = c, .sum = &sum, .diag = d };
	int r = mk_backup_begin(&w.out, fd, sum.has_files, d);

	if (r == 0)
		r = put_head(&w);
	if (r == 0)
		r = put_files(&w, mk_backup_files);
	if (r == 0)                    /* a restore merges it with the one that is there */
		r = put_files(&w, (const char *const[]){ "clock", NULL });
	if (r == 0)
		r = flush_rows(&w);
	/* The journal goes before the tables, so that a stanza stored meanwhile is duplicated rather
	 * than lost. */
	if (r == 0)
		r = put_journal(&w);
	if (r == 0)
		r = snapshots_begin(&w);
	w.result = r;
	if (r == 0)
		mk_stored_tables_each(put_rows, &w);
	snapshots_end(&w);
	/* Files come last, so that each upload that has a row is there. */
	if (w.result == 0 && sum.has_files)
		w.result = put_tree(&w);
	if (w.result == 0)
		w.result = put_end(&w);
	if (w.out.piece.p != NULL)
		explicit_bzero(w.out.piece.p, w.out.piece.cap);
	mk_buf_free(&w.out.piece);
	sum.bytes = w.out.bytes;
	if (w.result == 0)
		*sum_out = sum;
	return w.result;
}

