/*
 * store/notes.h - what a database records about an unfinished copy or restore
 *
 * Notes lie in the database that they are about, so that every node finds them, whatever its settings. The
 * default backend keeps those of a backend that can't hold their table. That table is created for the first
 * note, and is in no backup and no copy. All functions block, and return 0 or -MK_EAGAIN after a line in d.
 */
#ifndef MK_STORE_NOTES_H
#define MK_STORE_NOTES_H

#include "store/inner.h"

#define MK_NOTES_TABLE "storage_note"

enum mk_note_kind {
	MK_NOTE_RESTORING = 1,         /* the backend holds only a part of a backup */
	MK_NOTE_SOURCE,                /* the table is being copied from here   */
	MK_NOTE_TARGET,                /* the table is a copy, and not in use yet */
	MK_NOTE_MOVED,                 /* the table has moved away, so its rows here are outdated */
};
struct mk_note {
	struct mk_note *next;
	enum mk_note_kind kind;        /* 0: deleted                            */
	struct mk_store_backend *about;
	struct mk_store_backend *holder;       /* NULL: not stored yet          */
	const char *table;             /* or ""                                 */
	int64_t id;                    /* the same for both sides of a copy     */
	const char *node;              /* that makes the copy; "" without a cluster */
	bool is_final;                 /* both sides were equal, and no server has run since */
};

/* The notes about all configured backends, as a list in a. It opens the inactive tables of a copy. */
int mk_notes_read(struct mk_arena *a, struct mk_note **first_out, struct mk_diag *d);
int mk_note_put(struct mk_note *n, struct mk_diag *d);
int mk_note_delete(struct mk_note *n, struct mk_diag *d);
/* Whether b keeps its notes itself. */
bool mk_notes_fit(const struct mk_store_backend *b);
/* NULL only in a test of one backend, since a server's own tables need as much as the notes. */
struct mk_store_backend *mk_notes_holder(struct mk_store_backend *about);

#endif
