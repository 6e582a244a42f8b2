/*
 * store/copy.c - `storage copy`: chooses the tables, and records that they are being copied (copy.h)
 */
#include "store/copy.h"

#include <meerkat/full.h>

#include "store/inactive.h"
#include "store/mapping.h"
#include "store/notes.h"
#include "base/ban.h"

struct copying {
	const struct mk_copy *what;
	struct mk_note *notes;
	struct mk_note source, target; /* of the current table                  */
	struct mk_store_backend *from, *to;
	uint32_t only, except;         /* a bit for each feature                */
	struct mk_diag *diag;
	int result;
};

static int read_features(const char *list, struct mk_diag *d, uint32_t *out)
{
	for (const char *p = list != NULL ? list : ""; *p != '\0'; p += strspn(p, ", ")) {
		char *name = mk_strndup(p, strcspn(p, ", "));
		int feature = mk_feature_find(name);

		if (feature < 0)
			mk_diag_add(d, "there is no feature '%s'; docs/operate/storage.md lists them", name);
		p += strlen(name);
		mk_free(name);
		if (feature < 0)
			return -MK_EINVAL;
		*out |= 1U << feature;
	}
	return 0;
}

static bool is_of_any(const struct mk_table_info *t, uint32_t features)
{
	for (int k = 0; k < MK_FEATURE_COUNT; k++)
		if ((features & 1U << k) && mk_table_is_of_feature(t, k))
			return true;
	return false;
}

static bool is_wanted(const void *arg, const struct mk_table_info *t)
{
	const struct copying *c = arg;

	/* A plugin that is off must not prevent the move. The command names its table. */
	if (mk_table_named(t->table->name) == NULL && !mk_backend_can_hold(c->to, t, NULL))
		return false;
	return t->backend == c->from && (c->only == 0 || is_of_any(t, c->only)) && !is_of_any(t, c->except);
}

static void check_table(void *arg, const struct mk_table_info *t)
{
	struct copying *c = arg;
	struct mk_buf why = { 0 };
	const char *feature = t->has_search ? "search" : mk_table_feature(t->table);

	if (c->result != 0 || !is_wanted(c, t) || mk_backend_can_hold(c->to, t, &why))
		return;
	if (mk_feature_find(feature) >= 0)
		mk_diag_add(c->diag, "%s; leave it out with --except %s", mk_buf_z(&why), feature);
	else
		mk_diag_add(c->diag, "%s; choose features with --only", mk_buf_z(&why));
	mk_buf_free(&why);
	c->result = -MK_EINVAL;
}

static bool is_about_target(const struct copying *c, const struct mk_note *n, const struct mk_table_info *t)
{
	return n->kind != 0 && n->about == c->to && mk_streq(n->table, t->table->name);
}

/* A copy deletes rows. With the wrong database or direction, they would be the only ones. */
static void check_target(void *arg, const struct mk_table_info *t)
{
	struct copying *c = arg;

	if (c->result != 0 || !is_wanted(c, t) || c->what->replaces)
		return;
	/* A start writes these even if the backend gets no room or archive (retention/rooms.h). */
	if (mk_streq(t->table->name, "rooms_backend") || mk_streq(t->table->name, "rooms_backend_seen"))
		return;
	for (const struct mk_note *n = c->notes; n != NULL; n = n->next)
		if (is_about_target(c, n, t))
			return;
	c->result = mk_copy_has_rows(t, c->to, c->diag);
	if (c->result > 0) {
		mk_diag_add(c->diag, "table %s has rows in backend %s that are not from an earlier copy; "
			"--replace deletes them", t->table->name, c->to->name);
		c->result = -MK_ECONFLICT;
	}
}

/* All notes precede the first row, so that an interrupted copy is completed like any other. */
static void put_notes(void *arg, const struct mk_table_info *t)
{
	struct copying *c = arg;

	if (c->result != 0 || !is_wanted(c, t))
		return;
	c->source.table = c->target.table = t->table->name;
	/* The source may be full. Only a start after a crash needs this note. */
	mk_note_put(&c->source, NULL);
	c->result = mk_note_put(&c->target, c->diag);
	for (struct mk_note *n = c->notes; c->result == 0 && n != NULL; n = n->next)
		if (is_about_target(c, n, t))
			c->result = mk_note_delete(n, c->diag);
		else if (n->kind == MK_NOTE_SOURCE && mk_streq(n->table, t->table->name))
			mk_note_delete(n, NULL);
}

static void copy_table(void *arg, const struct mk_table_info *t)
{
	struct copying *c = arg;
	struct mk_copy_count count;

	if (c->result != 0 || !is_wanted(c, t))
		return;
	c->result = mk_copy_table(t, c->from, c->to, NULL, &count, c->diag);
	if (c->result == 0 && c->what->progress != NULL)
		c->what->progress(c->what->arg, t->table->name, &count);
}

static int copy_all(struct copying *c)
{
	static pthread_mutex_t one = PTHREAD_MUTEX_INITIALIZER;

	if (pthread_mutex_trylock(&one) != 0) {
		mk_diag_add(c->diag, "another copy is being made");
		return -MK_ECONFLICT;
	}
	struct mk_arena *a = mk_arena_new();
	const char *node = c->what->node != NULL ? c->what->node : "";
	int64_t id;
	mk_random(&id, sizeof id);
	c->source = (struct mk_note){ .kind = MK_NOTE_SOURCE, .about = c->from, .id = id, .node = node };
	c->target = (struct mk_note){ .kind = MK_NOTE_TARGET, .about = c->to, .id = id, .node = node };
	mk_copies_expect();
	c->result = mk_notes_read(a, &c->notes, c->diag);
	if (c->result == 0)
		c->result = mk_copy_declare(c->to, is_wanted, c, c->diag);
	if (mk_notes_holder(c->to) != NULL) {
		mk_stored_tables_each(check_target, c);
		mk_stored_tables_each(put_notes, c);
	}
	mk_stored_tables_each(copy_table, c);
	mk_arena_free(&a);
	pthread_mutex_unlock(&one);
	return c->result;
}

int mk_store_copy(const struct mk_copy *what, struct mk_diag *d)
{
	struct copying c = { .what = what, .from = mk_store_backend(what->from),
		.to = mk_store_backend(what->to), .diag = d };

	if (c.from == NULL || c.to == NULL) {
		mk_diag_add(d, "there is no storage backend '%s'", c.from == NULL ? what->from : what->to);
		return -MK_ENOENT;
	}
	if (c.from == c.to) {
		mk_diag_add(d, "'%s' can't be copied to itself", what->from);
		return -MK_EINVAL;
	}
	if (read_features(what->only, d, &c.only) < 0 || read_features(what->except, d, &c.except) < 0)
		return -MK_EINVAL;
	c.result = mk_inactive_tables_open(d);
	mk_stored_tables_each(check_table, &c);
	if (c.result != 0)
		return c.result;
	/* Rows that still wait for write-behind belong to the copy, too. If they have no room, their
	 * messages stay in the journal, which is replayed into the new backend. */
	if (mk_append_flush() != MK_STORE_OK && atomic_load(&c.from->queue->rows) != 0 &&
	    !mk_storage_is_full()) {
		mk_diag_add(d, "'%s' does not accept the rows that wait to be written", what->from);
		return -MK_EIO;
	}
	return copy_all(&c);
}
