/*
 * muc/store_activity.c - counts what is said in a room, and stores the count (XEP-0502)
 */
#include "tables.h"

enum { ACTIVITY_MS = 10 * 60 * 1000 };

/* A copy: the room isn't held, and may go meanwhile. */
struct spoken {
	struct mk_arena *arena;
	struct mk_value row[M_COLUMNS];
};

/* Job. If it fails, the next one has all that this one had. */
static void write_spoken(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct spoken *s = data;

	if (mk_put(st, &activity_table, s->row, MK_ANY) != MK_STORE_OK)
		mk_metric_add(i, FAILED, 1);
}

static void spoken_written(struct mk_inst *, void *data)
{
	struct mk_arena *a = ((struct spoken *)data)->arena;

	mk_arena_free(&a);
}

void activity_save(struct room *r)
{
	struct mk_arena *a;
	struct spoken *s;

	if (!r->is_stored || !r->is_activity_new)
		return;
	a = mk_arena_new();
	s = mk_arena_alloc(a, sizeof *s);
	s->arena = a;
	s->row[M_DOMAIN] = mk_textz(mk_arena_strndup(a, r->domain.p, r->domain.n));
	s->row[M_ROOM] = mk_textz(mk_arena_strdup(a, mk_jid_full(r->jid)));
	s->row[M_HOUR] = mk_int(r->activity.hour);
	s->row[M_MESSAGES] = mk_textz(activity_write(a, &r->activity));
	r->is_activity_new = false;
	r->activity_due = mk_now_usec() + (mk_usec)ACTIVITY_MS * 1000;
	mk_job(r->inst, write_spoken, spoken_written, s);
}

void room_spoke(struct room *r)
{
	activity_count(&r->activity, mk_wall_ms() / HOUR_MS);
	r->is_activity_new = true;
	if (mk_now_usec() >= r->activity_due)
		activity_save(r);
}
