/*
 * store/backup.c - writing all that this server keeps into a backup
 *
 * Works over the declarations, as administration does (admin.c), but with connections of its
 * own: each shows one moment for as long as it takes to read everything.
 */
#include "store/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "store/backup_paths.h"
#include "store/backup_row.h"
#include "store/backup_tree.h"
#include "store/inner.h"
#include "base/ban.h"

#define PAGE_MAX    500                /* rows read at a time, if they are small */
#define PAGE_BYTES  (1u << 20)         /* larger pages get fewer rows           */
#define PIECE_BYTES (1u << 20)

#define FILE_MAX_BYTES 65536

struct writing {
	const struct mk_backup_conf *conf;
	struct mk_backup_out out;
	struct mk_backup_sum *sum;
	struct mk_diag *diag;
	struct mk_backend_conn **conn; /* by backend                            */
	int result;
};

void mk_backup_line(char *lines, size_t room, const char *line, size_t n)
{
	size_t used = strlen(lines);

	snprintf(lines + used, room - used, "%.*s\n", (int)n, line);
}

static void put_left_out(void *arg, const char *table)
{
	struct writing *w = arg;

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
	mk_stores_forgotten(NULL, put_left_out, w);
	mk_tables_each(put_needs, w);
	return mk_backup_piece(&w->out, MK_PIECE_HEAD, w->diag);
}

static int put_files(struct writing *w)
{
	int r = 0;

	for (const char *const *f = mk_backup_files; *f != NULL && r == 0; f++) {
		char *path = mk_backup_path(w->conf->data_dir, *f);
		int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
		mk_buf_add(&w->out.piece, *f, strlen(*f) + 1);
		ssize_t n = fd >= 0 ? read(fd, mk_buf_need(&w->out.piece, FILE_MAX_BYTES), FILE_MAX_BYTES)
		                    : -1;
		if (n >= 0) {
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

/* Those from first on have no snapshot. */
static void conns_close(struct writing *w, unsigned first)
{
	for (unsigned i = first; i < mk_store_backend_count(); i++)
		if (w->conn[i] != NULL) {
			mk_store_backend_at(i)->be->conn_close(w->conn[i]);
			w->conn[i] = NULL;
		}
}

/* All backends, right after each other. */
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

static void put_rows(void *arg, const struct mk_table_info *t)
{
	struct writing *w = arg;
	struct mk_backend_conn *conn = w->conn[t->backend->index];
	struct mk_value key[MK_COLUMNS_MAX], *after = NULL;
	struct mk_buf kept = { 0 };
	uint32_t limit = PAGE_MAX / 10;
	bool more = true;

	if (w->result != 0)
		return;
	mk_backup_put_table(&w->out.piece, t);
	w->result = mk_backup_piece(&w->out, MK_PIECE_TABLE, w->diag);
	w->sum->tables++;
	while (w->result == 0 && more) {
		struct mk_arena *a = mk_arena_new();
		struct mk_rows rows = { 0 };
		size_t before = w->out.piece.n;
		if (t->backend->be->scan(conn, t->table, MK_STR_NONE, after, limit,
		    a, &rows) != MK_STORE_OK)
			w->result = is_away(w->diag, t->backend);
		for (uint32_t i = 0; i < rows.n; i++)
			mk_backup_put_row(&w->out.piece, rows.row[i].v, t->columns);
		size_t bytes = w->out.piece.n - before;
		w->sum->rows += rows.n;
		more = rows.more && rows.n != 0;
		if (more) {
			key_keep(&kept, t, rows.row[rows.n - 1].v, key);
			after = key;
		}
		if (w->result == 0 && w->out.piece.n != 0 && (!more || w->out.piece.n >= PIECE_BYTES))
			w->result = mk_backup_piece(&w->out, MK_PIECE_ROWS, w->diag);
		if (w->result == 0 && !mk_backup_may_go_on(w->conf, w->sum->rows, w->diag))
			w->result = -MK_ECLOSED;
		limit = bytes > PAGE_BYTES ? limit / 4 + 1 : 2 * limit < PAGE_MAX ? 2 * limit : PAGE_MAX;
		mk_arena_free(&a);
	}
	mk_buf_free(&kept);
}

static int put_end(struct writing *w)
{
	mk_put_u64(&w->out.piece, w->sum->tables);
	mk_put_u64(&w->out.piece, w->sum->rows);
	mk_put_u64(&w->out.piece, w->sum->stanzas);
	mk_put_u32(&w->out.piece, w->sum->is_one_moment);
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
		r = put_files(&w);
	if (r == 0 && mk_append_flush_all(NULL) != MK_STORE_OK) {
		mk_diag_add(d, "storage does not accept the rows that wait to be written");
		r = -MK_EIO;
	}
	/* Journal, then tables: what goes from one to the other meanwhile is in both, and not
	 * in neither. */
	if (r == 0)
		r = put_journal(&w);
	if (r == 0)
		r = snapshots_begin(&w);
	w.result = r;
	if (r == 0)
		mk_tables_each(put_rows, &w);
	snapshots_end(&w);
	/* Files come last, so that each upload that has a row is there. */
	if (w.result == 0 && sum.has_files)
		w.result = mk_backup_put_tree(&w.out, c, &sum, d);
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

