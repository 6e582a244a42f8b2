/*
 * backup/restore.c - what a backup holds: checking it, and filling storage with it
 */
#include "backup/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <meerkat/full.h>

#include "backup/row.h"
#include "backup/tree.h"
#include "store/inner.h"
#include "base/file.h"
#include "base/uid.h"
#include "base/ban.h"

#define BATCH_MAX   1000               /* rows written at a time                */
#define START_BYTES (32 << 20)         /* that a restore leaves free            */

/* ---- reading --------------------------------------------------------------------------------- */

struct reading {
	struct mk_backup_in in;
	struct mk_backup_sum sum;
	struct mk_diag *diag;
	struct mk_arena *arena;        /* of the declarations                   */
	const char *head;              /* its lines, in the arena; or NULL      */
	struct mk_table_info table;    /* the current table, as the backup declares it */
};

static struct mk_str content(const struct reading *r)
{
	return (struct mk_str){ r->in.piece.p, r->in.piece.n };
}

static int damaged(struct reading *r, const char *what)
{
	mk_diag_add(r->diag, "the backup is damaged, or another program wrote it: %s", what);
	return -MK_EINVAL;
}

static void take_head(struct reading *r)
{
	const char *p = mk_buf_z(&r->in.piece), *end;

	r->head = mk_arena_strdup(r->arena, p);
	for (; (end = strchr(p, '\n')) != NULL; p = end + 1) {
		sscanf(p, "created %lld", (long long *)&r->sum.created_ms);
		sscanf(p, "server %31s", r->sum.version);
		if (strncmp(p, "config ", 7) == 0)
			snprintf(r->sum.config, sizeof r->sum.config, "%.*s", (int)(end - p - 7), p + 7);
		else if (strncmp(p, "data ", 5) == 0)
			snprintf(r->sum.data_dir, sizeof r->sum.data_dir, "%.*s", (int)(end - p - 5), p + 5);
		else if (strncmp(p, "belongs ", 8) == 0 &&
		         strlen(r->sum.belong) + (size_t)(end - p) >= sizeof r->sum.belong)
			r->sum.belong_more++;
		else if (strncmp(p, "belongs ", 8) == 0)
			mk_backup_line(r->sum.belong, sizeof r->sum.belong, p + 8, (size_t)(end - p - 8));
		else if (strncmp(p, "left-out ", 9) == 0)
			mk_backup_line(r->sum.left_out, sizeof r->sum.left_out, p + 9,
				(size_t)(end - p - 9));
		else if (strncmp(p, "no-snapshot ", 12) == 0)
			mk_backup_line(r->sum.no_snapshot, sizeof r->sum.no_snapshot, p + 12,
				(size_t)(end - p - 12));
	}
}

/* The declaration in the current piece, with the needs that the head has for it. NULL: it is damaged. */
static struct mk_table *read_table(const struct reading *r, struct mk_arena *a)
{
	struct mk_table *t = mk_backup_take_table(content(r), a);
	char group[50], feature[50];

	if (t == NULL || r->head == NULL)
		return t;
	const char *start = mk_arena_printf(a, "\nneeds %s ", t->name), *line = strstr(r->head, start);
	if (line == NULL)
		return t;
	if (sscanf(line + strlen(start), "%u %u %49s %49s", &t->needs, &t->duplicates, group, feature) != 4)
		return NULL;
	t->group = mk_streq(group, "-") ? NULL : mk_arena_strdup(a, group);
	t->feature = mk_streq(feature, "-") ? NULL : mk_arena_strdup(a, feature);
	return mk_table_needs_fault(t) == NULL ? t : NULL;
}

static int take_declaration(struct reading *r)
{
	struct mk_table *t = read_table(r, r->arena);

	if (t == NULL)
		return damaged(r, "a declaration can't be read");
	mk_table_measure(t, &r->table);
	r->sum.tables++;
	return 0;
}

/* Whether a table that no enabled plugin declares can be made here. */
static int table_has_place(struct reading *r)
{
	const struct mk_store_backend *b = mk_store_backend_for(r->table.table);
	struct mk_buf why = { 0 };

	if (b == NULL || mk_backend_can_hold(b, &r->table, &why))
		return 0;
	mk_diag_add(r->diag, "%s; enable the plugin that it belongs to, or give it another backend in "
		"storage.tables", mk_buf_z(&why));
	mk_buf_free(&why);
	return -MK_ECONFLICT;
}

/* Whether rows of the backup's table can be this server's. */
static int table_fits(struct reading *r)
{
	const struct mk_table *t = r->table.table;
	const struct mk_table_info *here = mk_table_named(t->name);

	if (here == NULL)
		return table_has_place(r);
	if (mk_table_follows(t, here->table))
		return 0;
	if (t->version > here->table->version) {
		mk_diag_add(r->diag, "table %s is of a newer version in the backup (%u, here %u): update "
			"Meerkat first", t->name, t->version, here->table->version);
		return -MK_EVERSION;
	}
	mk_diag_add(r->diag, "table %s has other columns in the backup than here", t->name);
	return -MK_ECONFLICT;
}

static int check_rows(struct reading *r)
{
	struct mk_str from = content(r);
	struct mk_value v[MK_COLUMNS_MAX];

	if (r->table.table == NULL)
		return damaged(r, "rows without a table");
	r->sum.row_bytes += from.n;
	for (; from.n != 0; r->sum.rows++)
		if (!mk_backup_take_row(&from, &r->table, v))
			return damaged(r, r->table.table->name);
	return 0;
}

static int check_end(struct reading *r)
{
	struct mk_str from = content(r);
	uint64_t tables, rows, stanzas;
	uint32_t is_one_moment;

	if (!mk_take_u64(&from, &tables) || !mk_take_u64(&from, &rows) ||
	    !mk_take_u64(&from, &stanzas) || !mk_take_u32(&from, &is_one_moment) ||
	    tables != r->sum.tables || rows != r->sum.rows || stanzas != r->sum.stanzas)
		return damaged(r, "its totals are wrong");
	if (r->in.has_files != (r->sum.config[0] == '/' && r->sum.data_dir[0] == '/'))
		return damaged(r, "its version does not fit its contents");
	r->sum.is_one_moment = is_one_moment != 0;
	for (size_t k = 0; k < from.n && k + 1 < sizeof r->sum.lost; k++)
		r->sum.lost[k] = from.p[k] == '\n' || (from.p[k] >= ' ' && from.p[k] <= '~')
			? from.p[k] : '?';
	r->sum.bytes = r->in.at;
	r->sum.has_files = r->in.has_files;
	return 0;
}

static int check_entry(struct reading *r)
{
	struct mk_backup_entry e;

	if (!mk_backup_take_entry(content(r), &e))
		return damaged(r, "a file's name or mode");
	r->sum.files += S_ISREG(e.mode);
	return 0;
}

static int check_piece(struct reading *r, int kind)
{
	int e;

	switch (kind) {
	case MK_PIECE_HEAD:
		take_head(r);
		return 0;
	case MK_PIECE_FILE:
		return memchr(r->in.piece.p, '\0', r->in.piece.n) != NULL ? 0 : damaged(r, "a file's name");
	case MK_PIECE_JOURNAL:
		return mk_backup_journal_ok(content(r),
			&r->sum.stanzas) ? 0 : damaged(r, "stanzas");
	case MK_PIECE_TABLE:
		e = take_declaration(r);
		return e < 0 ? e : table_fits(r);
	case MK_PIECE_ROWS:
		return check_rows(r);
	case MK_PIECE_ENTRY:
		return check_entry(r);
	case MK_PIECE_DATA:
		return 0;
	default:
		return check_end(r);
	}
}

static int each_piece(int fd, struct reading *r, int (*fn)(struct reading *r, int kind))
{
	int e = mk_backup_open(&r->in, fd, r->diag), kind = 0;

	r->arena = mk_arena_new();
	while (e == 0 && kind != MK_PIECE_END) {
		kind = mk_backup_next(&r->in, r->diag);
		e = kind < 0 ? kind : fn(r, kind);
		if (kind == MK_PIECE_ROWS && r->in.piece.n != 0 && r->table.table != NULL)
			r->sum.is_of_region |= mk_streq(r->table.table->name, "region_membership");
	}
	if (r->in.piece.p != NULL)
		explicit_bzero(r->in.piece.p, r->in.piece.cap);
	mk_buf_free(&r->in.piece);
	mk_arena_free(&r->arena);
	return e;
}

int mk_backup_check(int fd, struct mk_backup_sum *sum_out, struct mk_diag *d)
{
	struct reading r = { .diag = d };
	int e = each_piece(fd, &r, check_piece);

	if (e == 0)
		*sum_out = r.sum;
	return e;
}

/* ---- restoring --------------------------------------------------------------------------------- */

struct looking { struct mk_store *st; const char *used; int result; };
static void look_for_rows(void *arg, const struct mk_table_info *t)
{
	struct looking *l = arg;
	struct mk_rows rows = { 0 };

	/* Each start writes these tables. */
	if (l->result != 0 || l->used != NULL || mk_streq(t->table->name, "account_rank") ||
	    mk_streq(t->table->name, "retention_clock") || mk_streq(t->table->name, "retention_value") ||
	    mk_streq(t->table->name, "site_settings") ||
	    mk_streq(t->table->name, "rooms_backend") || mk_streq(t->table->name, "rooms_backend_seen"))
		return;
	if (mk_scan(l->st, t->table, MK_STR_NONE, NULL, 1, &rows) != MK_STORE_OK)
		l->result = -MK_EIO;
	else if (rows.n != 0)
		l->used = t->table->name;
}

int mk_backup_check_empty(struct mk_store *st, struct mk_diag *d)
{
	struct looking l = { .st = st };

	mk_tables_each(look_for_rows, &l);
	if (l.result < 0)
		mk_diag_add(d, "storage does not answer");
	if (l.used != NULL)
		mk_diag_add(d, "this server is not empty (table %s has rows): --force replaces everything "
			"with the backup", l.used);
	return l.used != NULL ? -MK_EEXIST : l.result;
}

int mk_backup_check_space(const char *folder, uint64_t bytes, struct mk_diag *d)
{
	struct statvfs fs;

	if (statvfs(folder, &fs) < 0 || fs.f_blocks == 0)
		return 0;
	unsigned long long available = (unsigned long long)fs.f_bavail * fs.f_frsize;
	if (available >= bytes + START_BYTES)
		return 0;
	mk_diag_add(d, "%s has too little space: the restore needs at least %llu MB more", folder,
		((bytes + START_BYTES - available) >> 20) + 1);
	return -MK_EIO;
}

struct restoring {
	struct reading r;              /* first: pieces are its                 */
	const struct mk_backup_conf *conf;
	struct mk_store *st;
	const struct mk_table_info *to;
	uint64_t written;
};

static bool takes(const struct restoring *x, const struct mk_table_info *t)
{
	return x->conf->takes == NULL || x->conf->takes(x->conf->takes_arg, t->backend);
}

static void erase_table(void *arg, const struct mk_table_info *t)
{
	struct restoring *x = arg;
	const struct mk_backend *be = t->backend->be;
	struct mk_backend_conn *conn = NULL;
	enum mk_store_status s = MK_STORE_RETRY;

	if (!takes(x, t) || x->written == UINT64_MAX)
		return;
	if (be->conn_open(t->backend->db, &conn) == 0) {
		struct mk_rows rows = { .n = 1 };
		do {
			struct mk_arena *a = mk_arena_new();
			uint64_t n;
			s = be->scan(conn, t->table, MK_STR_NONE, NULL, 1, a, &rows);
			if (s == MK_STORE_OK && rows.n != 0)
				s = be->drop_domain(conn, t->table, mk_value_str(&rows.row[0].v[0]), &n);
			mk_arena_free(&a);
			if (x->conf->go_on != NULL)
				x->conf->go_on(x->conf->arg, 0);
		} while (s == MK_STORE_OK && rows.n != 0);
		be->conn_close(conn);
	}
	if (s != MK_STORE_OK) {
		mk_diag_add(x->r.diag, "table %s can't be emptied", t->table->name);
		x->written = UINT64_MAX;
	}
}

static int erase_all(struct restoring *x)
{
	mk_tables_each(erase_table, x);
	return x->written == UINT64_MAX ? -MK_EIO : 0;
}

/* Replaces the file atomically: a half-written secret would be accepted as valid. */
static int restore_file(struct restoring *x)
{
	const char *name = x->r.in.piece.p;
	size_t n = strlen(name) + 1;
	const char *const *f = mk_backup_files;

	if (mk_streq(name, "clock"))
		mk_uid_restore(name + n, x->r.in.piece.n - n);
	while (*f != NULL && !mk_streq(*f, name))
		f++;
	if (*f == NULL || x->conf->data_dir == NULL)   /* newer servers may add files */
		return 0;
	char *path = mk_backup_path(x->conf->data_dir, name);
	int e = 0;
	if (mk_file_replace(path, name + n, x->r.in.piece.n - n) < 0) {
		mk_diag_add(x->r.diag, "%s: %s", path, strerror(errno));
		e = -MK_EIO;
	}
	mk_free(path);
	return e;
}

/* A declaration that stays to the end of the process, as plugins' do. */
static int declare(struct reading *r)
{
	static struct mk_arena *forever;
	const struct mk_table *one[2] = { 0 };
	int e = take_declaration(r);

	if (e < 0 || mk_table_named(r->table.table->name) != NULL)
		return e;
	if (forever == NULL)
		forever = mk_arena_new();
	one[0] = read_table(r, forever);
	return mk_stores_declare(one, r->diag);
}

static int declare_piece(struct reading *r, int kind)
{
	if (kind == MK_PIECE_HEAD)
		take_head(r);
	return kind == MK_PIECE_TABLE ? declare(r) : 0;
}

int mk_backup_declare_tables(int fd, struct mk_diag *d)
{
	struct reading r = { .diag = d };

	return each_piece(fd, &r, declare_piece);
}

/* A full database goes beyond its limit (meerkat/full.h), and its own backup should fit. */
static int check_size(struct restoring *x, const struct mk_store_backend *b)
{
	uint64_t bytes = 0, limit = 0;

	if (x->conf->obeys_size_limits && b->be->usage != NULL)
		b->be->usage(b->db, &bytes, &limit);
	if (limit == 0 || bytes / 2 <= limit)
		return 0;
	mk_diag_add(x->r.diag, "the backup is too large for storage backend %s; raise its limit of %llu MB, "
		"and restore with --rows-only", b->name, (unsigned long long)limit >> 20);
	return -MK_ELIMIT;
}

static int write_rows(struct restoring *x, const struct mk_write *w, uint32_t n)
{
	struct mk_store_backend *b = x->to->backend;
	enum mk_store_status s = MK_STORE_RETRY;

	if (n == 0)
		return 0;
	for (int tries = 0; tries < 5 && (s == MK_STORE_RETRY || s == MK_STORE_UNCERTAIN); tries++) {
		if (tries != 0)
			usleep(200000);
		s = mk_store_append(x->st, b, w, n);
	}
	x->written += n;
	if (s == MK_STORE_OK)
		return mk_backup_may_go_on(x->conf, x->written, x->r.diag) ? check_size(x, b) : -MK_ECLOSED;
	mk_diag_add(x->r.diag, "rows of table %s can't be written", x->to->table->name);
	return -MK_EIO;
}

static int restore_rows(struct restoring *x)
{
	struct mk_str from = content(&x->r);
	uint32_t columns = x->to->columns, n = 0;
	struct mk_value *v = mk_alloc((size_t)BATCH_MAX * columns * sizeof *v);
	struct mk_write *w = mk_alloc(BATCH_MAX * sizeof *w);
	int e = 0;

	while (from.n != 0 && e == 0) {
		/* Columns that came later stay absent. */
		bool ok = mk_backup_take_row(&from, &x->r.table, v + (size_t)n * columns);
		mk_assert(ok);
		mk_row_seen(x->to, v + (size_t)n * columns);
		w[n] = (struct mk_write){ .op = MK_WRITE_PUT, .table = x->to->table,
			.row = v + (size_t)n * columns, .expect = MK_NEW };
		x->r.sum.rows++;
		if (++n == BATCH_MAX) {
			e = write_rows(x, w, n);
			n = 0;
			memset(v, 0, (size_t)BATCH_MAX * columns * sizeof *v);
		}
	}
	if (e == 0)
		e = write_rows(x, w, n);
	mk_store_job_end(x->st);
	mk_free(v);
	mk_free(w);
	return e;
}

static int restore_journal(int fd, const char *data_dir, struct mk_diag *d)
{
	char *dir = mk_backup_path(data_dir, "journal");
	int e = mk_backup_journal_clear(dir, d);

	if (e == 0)
		e = mk_backup_journal_restore(fd, dir, d);
	mk_free(dir);
	return e;
}

static int restore_piece(struct reading *r, int kind)
{
	struct restoring *x = (struct restoring *)r;
	int e;

	switch (kind) {
	case MK_PIECE_HEAD:
		take_head(r);
		return 0;
	case MK_PIECE_FILE:
		return restore_file(x);
	case MK_PIECE_TABLE:
		e = declare(r);
		x->to = e == 0 ? mk_table_named(r->table.table->name) : NULL;
		return e;
	case MK_PIECE_ROWS:
		return takes(x, x->to) ? restore_rows(x) : check_rows(r);
	case MK_PIECE_JOURNAL:
	case MK_PIECE_ENTRY:           /* restore/files.c writes those          */
	case MK_PIECE_DATA:
		return check_piece(r, kind);
	default:
		return check_end(r);
	}
}

int mk_backup_restore(int fd, const struct mk_backup_conf *c, struct mk_backup_sum *sum_out,
	struct mk_diag *d)
{
	struct restoring x = { .r.diag = d, .conf = c, .st = mk_store_new() };
	/* First, so that the tables of plugins that are off are emptied too. */
	int e = mk_backup_declare_tables(fd, d);

	mk_reserve_begin();
	if (e == 0 && c->data_dir != NULL)
		e = restore_journal(fd, c->data_dir, d);
	if (e == 0 && (e = erase_all(&x)) == 0)
		e = each_piece(fd, &x.r, restore_piece);
	mk_reserve_end();
	if (e == 0)
		*sum_out = x.r.sum;
	mk_store_free(&x.st);
	return e;
}
