/*
 * store/overdue.c - see overdue.h
 *
 * Only OWNED tables are checked. A purge covers the TIME tables of the feature "archive", whose column `peer`
 * tells the conversation. A retraction covers each value that is a <message/>, and the rows with SEARCH
 * columns that were made from the same stanza. A purge of offline storage covers the feature "offline" and
 * the group "archive_queue".
 */
#include "store/overdue.h"

#include <pthread.h>

#include "store/tombstone.h"
#include "base/ban.h"

#define OVERDUE_MS 1000                /* no node is given up sooner            */

_Atomic int64_t mk_overdue_until;

struct check {
	struct mk_store *st;
	struct mk_tombstones tombstones;
	struct mk_map retracted;       /* the ids of such messages in the batch */
	struct mk_arena *scratch;      /* of one row                            */
	bool is_written;
	bool needs_repeat;             /* a watcher has seen a row before it was marked */
	unsigned unchecked;
};

static bool is_checked(const struct mk_append_row *row)
{
	return row->since != 0 && (row->table->flags & MK_TABLE_OWNED) && row->v[0].type != 0;
}

/* The oldest id of the batch, or 0 if no row is overdue. */
static int64_t overdue_since(struct mk_append_row *const *rows, unsigned n)
{
	uint32_t now_ms = (uint32_t)(mk_now_usec() / 1000);
	int64_t oldest = INT64_MAX;
	bool has_waited = false;

	for (unsigned k = 0; k < n; k++) {
		if (!is_checked(rows[k]))
			continue;
		has_waited |= rows[k]->is_overdue || now_ms - rows[k]->queued_ms > OVERDUE_MS;
		oldest = rows[k]->since < oldest ? rows[k]->since : oldest;
	}
	return has_waited || mk_uid_wall_ms(oldest) < mk_wall_ms() - OVERDUE_MS ? oldest : 0;
}

/* A room's rows have its whole address in the place of the user. */
static struct mk_str owner_of(struct mk_arena *a, const struct mk_append_row *row)
{
	struct mk_str domain = mk_value_str(&row->v[0]), user = mk_value_str(&row->v[1]);

	if (user.n != 0 && memchr(user.p, '@', user.n) != NULL)
		return user;
	return mk_strz(mk_arena_printf(a, "%.*s@%.*s", (int)user.n, user.p, (int)domain.n, domain.p));
}

static bool is_purged(const struct check *c, const struct mk_append_row *row, struct mk_str owner)
{
	const struct mk_table *t = row->table;

	if (!(t->flags & MK_TABLE_TIME) || !mk_streq(t->feature, "archive"))
		return false;
	for (uint32_t k = 0; t->columns[k].name != NULL; k++)
		if (mk_streq(t->columns[k].name, "peer"))
			return row->since <= mk_tombstones_purged(&c->tombstones, owner,
				mk_value_str(&row->v[k]));
	return false;
}

static struct mk_str id_key(const struct mk_append_row *row)
{
	return (struct mk_str){ (const char *)&row->since, sizeof row->since };
}

static bool has_retracted_words(const struct check *c, const struct mk_append_row *row)
{
	for (const struct mk_column *column = row->table->columns; column->name != NULL; column++)
		if (column->flags & MK_COL_SEARCH)
			return mk_map_get(&c->retracted, id_key(row)) != NULL;
	return false;
}

static bool is_final(enum mk_store_status s) { return s != MK_STORE_RETRY && s != MK_STORE_UNCERTAIN; }

/* Another owner's row may share its text, and has to get that once it is written itself. */
static bool erase(struct check *c, struct mk_append_row *row)
{
	if (!c->is_written) {
		row->is_left_out = true;
		return true;
	}
	return is_final(mk_store_hand_over(c->st, mk_table_find(row->table), row->v)) &&
	       ((row->is_left_out && !row->may_be_stored) || is_final(mk_delete(c->st, row->table, row->v)));
}

/* Writes the row without the content of its message, if that was retracted. */
static bool strip(struct check *c, struct mk_append_row *row, struct mk_str owner)
{
	const struct mk_table_info *t = mk_table_find(row->table);
	struct mk_value v[MK_COLUMNS_MAX];
	struct mk_elem *message;

	for (uint32_t k = t->keys; k < t->columns; k++) {
		struct mk_str text = mk_value_str(&row->v[k]);

		if (row->v[k].type != MK_TEXT || text.n < 9 || memcmp(text.p, "<message ", 9) != 0 ||
		    mk_elem_read(c->scratch, text, &message) < 0)
			continue;
		message = mk_tombstones_strip(&c->tombstones, c->scratch, owner, message, row->since);
		if (message == NULL)
			continue;
		if (mk_map_get(&c->retracted, id_key(row)) == NULL)
			mk_map_add(&c->retracted,
				mk_arena_alloc(c->tombstones.arena, sizeof(struct mk_map_item)), id_key(row));
		if (row->is_left_out)
			return true;
		memcpy(v, row->v, t->columns * sizeof *v);
		v[k] = mk_text(mk_elem_write(c->scratch, message));
		row->is_left_out = is_final(mk_put(c->st, row->table, v, MK_ANY));
		return row->is_left_out;
	}
	return true;
}

static bool lists_waiting_messages(const struct mk_table *t)
{
	return mk_streq(t->feature, "offline") || mk_streq(t->group, "archive_queue");
}

bool mk_appended_is_purged_offline(const struct mk_appended *row)
{
	return MK_CONTAINER(row->row, const struct mk_append_row, v)->is_purged_offline;
}

/* The row's pin is never dropped, so the next start replays its message, which is then quarantined. */
static void leave_in_journal(struct mk_append_row *row)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	static struct mk_buf pins;

	pthread_mutex_lock(&lock);
	mk_buf_add(&pins, &row->pin, sizeof(struct mk_pin *));
	pthread_mutex_unlock(&lock);
	row->pin = NULL;
	row->is_left_out = true;
}

static bool check_row(struct check *c, struct mk_append_row *row)
{
	struct mk_str owner = owner_of(c->scratch, row);

	/* A late row has the id of its message, which may have waited in storage for months. */
	if (row->since <= c->tombstones.expired && row->late_since <= c->tombstones.expired) {
		c->unchecked += !row->is_left_out;
		if (!row->is_left_out)
			leave_in_journal(row);
		return true;
	}
	if (row->since <= mk_tombstones_purged_offline(&c->tombstones, owner, MK_STR_NONE)) {
		if (lists_waiting_messages(row->table))
			return erase(c, row);
		c->needs_repeat |= c->is_written && row->is_watched && !row->is_purged_offline;
		row->is_purged_offline = true;
	}
	if (row->since <= mk_tombstones_erased(&c->tombstones, owner, mk_value_str(&row->v[0])) ||
	    is_purged(c, row, owner) || has_retracted_words(c, row))
		return erase(c, row);
	return strip(c, row, owner);
}

bool mk_overdue_check(struct mk_store *st, struct mk_append_row *const *rows, unsigned n, bool is_written)
{
	struct check c = { .st = st, .is_written = is_written };
	int64_t since = overdue_since(rows, n);
	bool is_ok;

	if (since == 0)
		return true;
	is_ok = mk_tombstones_read(&c.tombstones, st, MK_STR_NONE, MK_STR_NONE, since) == 0;
	for (unsigned k = 0; is_ok && c.tombstones.by_subject.count != 0 && k < n; k++) {
		c.scratch = mk_arena_new();
		is_ok = !is_checked(rows[k]) || check_row(&c, rows[k]);
		mk_arena_free(&c.scratch);
	}
	if (c.unchecked != 0)
		mk_log(NULL, MK_ERROR, "queued rows are older than the tombstones, and are not written; "
			"restart this node to move their messages into the quarantine",
			"rows=%u days=%d", c.unchecked, MK_TOMBSTONE_DAYS);
	mk_map_fini(&c.retracted);
	mk_tombstones_fini(&c.tombstones);
	mk_store_job_end(st);
	return is_ok && !c.needs_repeat;
}
