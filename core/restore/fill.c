/*
 * restore/fill.c - see fill.h
 *
 * The marker is a JSON object: "backends" has the names of those that are filled in place, "has_notes" tells
 * whether all of them have a note, and "next" is what a start has to do:
 *
 *   undo     bring the saved rows back
 *   refuse   its settings may name other databases than the restore's did, or no rows were saved
 *   finish   the restore is committed
 */
#include "restore/fill.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdlib.h>
#include <unistd.h>

#include <meerkat/io.h>

#include "base/cluster_ops.h"
#include "base/file.h"
#include "base/log.h"
#include "restore/databases.h"
#include "store/inactive.h"
#include "store/notes.h"
#include "store/former_values.h"
#include "base/ban.h"

#define MARKER MK_BACKUP_FORMER ".state"
#define SAVED  MK_BACKUP_FORMER ".rows"

struct filling {
	struct mk_arena *arena;
	const char *marker_path, *saved_path;
	json_t *marker;                /* or NULL                               */
	struct mk_note *notes;
	struct mk_diag *diag;
};

static int failed(const struct filling *f, const char *path)
{
	mk_diag_add(f->diag, "%s: %s", path, strerror(errno));
	return -MK_EIO;
}

static bool has_note(const struct filling *f)
{
	for (const struct mk_note *n = f->notes; n != NULL; n = n->next)
		if (n->kind == MK_NOTE_RESTORING && mk_database_has_tables(n->about))
			return true;
	return false;
}

static bool is_next(const struct filling *f, const char *step)
{
	return mk_streq(json_string_value(json_object_get(f->marker, "next")), step);
}

/* Without its notes, a marker is about a database that is untouched, or that another node has restored. */
static bool is_unfinished(const struct filling *f)
{
	return has_note(f) || (f->marker != NULL && !json_is_true(json_object_get(f->marker, "has_notes")));
}

static int filling_open(struct filling *f, const char *data_dir, struct mk_diag *d)
{
	*f = (struct filling){ .arena = mk_arena_new(), .diag = d };
	f->marker_path = mk_arena_printf(f->arena, "%s/" MARKER, data_dir);
	f->saved_path = mk_arena_printf(f->arena, "%s/" SAVED, data_dir);
	if (access(f->marker_path, F_OK) == 0) {
		f->marker = json_load_file(f->marker_path, 0, NULL);
		if (f->marker == NULL)
			f->marker = json_object();
	}
	return mk_notes_read(f->arena, &f->notes, d);
}

static void filling_close(struct filling *f)
{
	json_decref(f->marker);
	mk_arena_free(&f->arena);
}

static bool is_in_place(const void *marker, const struct mk_store_backend *b)
{
	return json_object_get(json_object_get(marker, "backends"), b->name) != NULL;
}

static int write_marker(struct filling *f, const char *path, const char *next)
{
	json_object_set_new(f->marker, "next", json_string(next));
	char *text = json_dumps(f->marker, 0);
	int r = text != NULL && mk_file_replace(path, text, strlen(text)) == 0 ? 0 : failed(f, path);

	free(text);
	return r;
}

/* A restored table is no longer one side of a copy. That includes those of plugins that are off. */
static bool is_outdated(const struct filling *f, const struct mk_note *n)
{
	const struct mk_table_info *t = mk_stored_table_named(n->table);

	return n->kind != 0 && is_next(f, "finish") &&
	       (t != NULL ? t->backend == n->about : n->kind == MK_NOTE_MOVED);
}

static int clean_up(struct filling *f)
{
	int r = 0;

	for (struct mk_note *n = f->notes; r == 0 && n != NULL; n = n->next)
		if (is_in_place(f->marker, n->about) && (n->kind == MK_NOTE_RESTORING || is_outdated(f, n)))
			r = mk_note_delete(n, f->diag);
	if (r == 0 && f->marker != NULL &&
	    ((unlink(f->marker_path) < 0 && errno != ENOENT) || mk_sync_name(f->marker_path) < 0))
		r = failed(f, f->marker_path);
	if (r == 0 && access(f->saved_path, F_OK) == 0)
		unlink(f->saved_path);
	return r;
}

static int undo(struct filling *f, const struct mk_backup_conf *c)
{
	struct mk_backup_conf rows = { .go_on = c->go_on, .arg = c->arg, .takes = is_in_place,
		.takes_arg = f->marker };
	struct mk_backup_sum sum;
	int fd = open(f->saved_path, O_RDONLY | O_CLOEXEC);
	int r = fd >= 0 ? mk_backup_check(fd, &sum, f->diag) : failed(f, f->saved_path);

	if (r == 0)
		r = mk_backup_restore(fd, &rows, &sum, f->diag);
	if (fd >= 0)
		close(fd);
	if (r < 0) {
		mk_diag_add(f->diag, "the rows from before an unfinished restore can't be brought back from "
			"%s; 'meerkatctl restore' can still finish", f->saved_path);
		return r;
	}
	mk_log(NULL, MK_NOTICE, "the data from before a restore is back", NULL);
	return clean_up(f);
}

static int save_rows(struct filling *f, const struct mk_backup_conf *c)
{
	struct mk_backup_conf rows = *c;
	struct mk_backup_sum sum;
	int fd = open(f->saved_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);

	/* No such folder exists. The journal is switched, and may be unreadable. */
	rows.data_dir = mk_arena_printf(f->arena, "%s.none", f->saved_path);
	int r = fd >= 0 ? mk_backup_write(fd, &rows, &sum, f->diag) : failed(f, f->saved_path);
	if (fd >= 0)
		close(fd);
	if (r < 0) {
		unlink(f->saved_path);
		mk_diag_add(f->diag, "the present rows can't be saved before the restore; if their database "
			"is damaged, replace it with an empty one");
	}
	return r;
}

/* NULL if all backends are switched. */
static json_t *new_marker(void)
{
	json_t *backends = json_object();
	bool has_notes = true;

	for (unsigned k = 0; k < mk_store_backend_count(); k++) {
		const struct mk_store_backend *b = mk_store_backend_at(k);

		if ((b->caps & MK_CAP_DURABLE) && !mk_database_is_staged(b) && mk_database_has_tables(b)) {
			json_object_set_new(backends, b->name, json_true());
			has_notes &= mk_notes_fit(b);
		}
	}
	if (json_object_size(backends) != 0)
		return json_pack("{s:o, s:b}", "backends", backends, "has_notes", has_notes);
	json_decref(backends);
	return NULL;
}

static int put_notes(struct filling *f)
{
	int r = 0;

	for (unsigned k = 0; r == 0 && k < mk_store_backend_count(); k++) {
		struct mk_note *n = mk_arena_alloc(f->arena, sizeof *n);

		*n = (struct mk_note){ .next = f->notes, .kind = MK_NOTE_RESTORING, .table = "", .node = "",
			.about = mk_store_backend_at(k) };
		if (is_in_place(f->marker, n->about) && mk_notes_fit(n->about) &&
		    (r = mk_note_put(n, f->diag)) == 0)
			f->notes = n;
	}
	return r;
}

static bool is_durable(const void *, const struct mk_store_backend *b)
{
	return (b->caps & MK_CAP_DURABLE) != 0;
}

static int fill_all(int backup, const struct mk_backup_conf *c, struct mk_diag *d)
{
	struct mk_backup_conf rows = { .go_on = c->go_on, .arg = c->arg, .takes = is_durable,
		.obeys_size_limits = true };
	struct mk_backup_sum sum;
	int r = mk_backup_restore(backup, &rows, &sum, d);

	if (r == 0)
		r = mk_cluster_linked->node_table_restored(d);
	if (r == 0)
		r = mk_former_restored(d);
	return r < 0 ? r : mk_backup_check_space(c->data_dir, 0, d);
}

/* Takes marker. After an interrupted attempt, the rows that it has saved remain the way back. */
static int fill_in_place(struct filling *f, json_t *marker, struct mk_plan *p, int backup,
	const struct mk_backup_conf *c, bool changes_settings)
{
	bool is_first = !is_unfinished(f) || is_next(f, "finish");
	bool can_undo = is_first || (is_next(f, "undo") && !changes_settings);
	int r = is_first ? clean_up(f) : 0;

	json_decref(f->marker);
	f->marker = marker;
	if (r < 0 || (is_first && (r = save_rows(f, c)) < 0))
		return r;
	if ((r = mk_plan_add(p, MK_PLAN_REPLACE, f->marker_path, NULL)) < 0 ||
	    (r = write_marker(f, mk_plan_staged(p, f->marker_path, f->arena), "finish")) < 0 ||
	    (r = write_marker(f, f->marker_path, can_undo && !changes_settings ? "undo" : "refuse")) < 0 ||
	    (r = put_notes(f)) < 0) {
		if (is_first)
			clean_up(f);
		return r;
	}
	r = fill_all(backup, c, f->diag);
	if (r < 0 && can_undo)
		undo(f, c);
	return r;
}

int mk_fill(struct mk_plan *p, int backup, const struct mk_backup_conf *c, bool changes_settings)
{
	struct filling f;
	int r = filling_open(&f, c->data_dir, p->diag);
	json_t *marker = r == 0 ? new_marker() : NULL;

	if (marker != NULL)
		r = fill_in_place(&f, marker, p, backup, c, changes_settings);
	else if (r == 0 && (r = mk_plan_add(p, MK_PLAN_REMOVE, f.marker_path, NULL)) == 0)
		r = fill_all(backup, c, p->diag);
	filling_close(&f);
	return r;
}

static int refuse(const struct filling *f)
{
	mk_diag_add(f->diag, "storage holds only a part of a backup, because a restore is running or was "
		"interrupted; the same 'meerkatctl restore' finishes it");
	if (access(f->saved_path, F_OK) == 0)
		mk_diag_add(f->diag, "%s is a backup of the database's former rows", f->saved_path);
	return -MK_ECONFLICT;
}

int mk_fill_settle(const struct mk_backup_conf *c, struct mk_diag *d)
{
	struct filling f;
	int r = filling_open(&f, c->data_dir, d);

	if (r == 0 && (!is_unfinished(&f) || is_next(&f, "finish")))
		r = clean_up(&f);
	else if (r == 0)
		r = is_next(&f, "undo") ? undo(&f, c) : refuse(&f);
	filling_close(&f);
	return r;
}

bool mk_fill_needs_settling(const char *data_dir)
{
	struct mk_buf path = { 0 };

	mk_buf_printf(&path, "%s/" MARKER, data_dir);
	bool exists = access(mk_buf_z(&path), F_OK) == 0;
	mk_buf_free(&path);
	return exists;
}

int mk_fill_is_unfinished(const char *data_dir, struct mk_diag *d)
{
	struct filling f;
	int r = filling_open(&f, data_dir, d);

	if (r == 0)
		r = is_unfinished(&f);
	filling_close(&f);
	return r;
}
