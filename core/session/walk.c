/*
 * session/walk.c - see walk.h
 */
#include "session/walk.h"

#include "base/map_scan.h"
#include "session/tables.h"
#include "base/ban.h"

struct entity_visitor {
	bool (*fn)(struct mk_entity *e, void *arg);
	void *arg;
};
struct session_visitor {
	bool (*fn)(struct mk_session *s, void *arg);
	void *arg;
};

static bool visit_node(struct mk_map_node *n, void *visitor)
{
	const struct entity_visitor *v = visitor;

	return v->fn(MK_CONTAINER(n, struct mk_entity, node), v->arg);
}

bool mk_entity_each_session(struct mk_entity *e, bool (*fn)(struct mk_session *s, void *arg), void *arg)
{
	bool goes_on = true;

	mk_entity_keep(e);
	for (struct mk_session *s = e->sessions, *next; s != NULL && goes_on; s = next) {
		next = s->next;
		goes_on = fn(s, arg);
	}
	mk_entity_unkeep(e);
	return goes_on;
}

static bool visit_sessions(struct mk_entity *e, void *visitor)
{
	const struct session_visitor *v = visitor;

	return mk_entity_each_session(e, v->fn, v->arg);
}

void mk_entities_each(struct mk_worker *w, bool (*fn)(struct mk_entity *e, void *arg), void *arg)
{
	struct mk_tables *t = w->core;

	if (t != NULL)
		mk_map_each(&t->entities, visit_node, &(struct entity_visitor){ fn, arg });
}

void mk_sessions_each(struct mk_worker *w, bool (*fn)(struct mk_session *s, void *arg), void *arg)
{
	mk_entities_each(w, visit_sessions, &(struct session_visitor){ fn, arg });
}

bool mk_entities_slice(uint32_t *cursor, bool (*fn)(struct mk_entity *e, void *arg), void *arg)
{
	struct entity_visitor v = { fn, arg };

	if (mk_tables() == NULL)
		return true;
	do {
		if (!mk_map_scan(&mk_tables()->entities, cursor, MK_SLICE_ITEMS, visit_node, &v))
			return false;
	} while (*cursor != 0 && !mk_slice_is_over());
	return *cursor == 0;
}

bool mk_sessions_slice(uint32_t *cursor, bool (*fn)(struct mk_session *s, void *arg), void *arg)
{
	return mk_entities_slice(cursor, visit_sessions, &(struct session_visitor){ fn, arg });
}

struct walk {
	struct entity_visitor visitor;
	void (*done)(void *arg);
	uint32_t cursor;
};

static void walk_on(struct mk_inst *i, void *walk)
{
	struct walk *w = walk;

	if (!mk_entities_slice(&w->cursor, w->visitor.fn, w->visitor.arg)) {
		mk_worker_ask(i, mk_self->index, walk_on, w);
		return;
	}
	if (w->done != NULL)
		w->done(w->visitor.arg);
	mk_free(w);
}

void mk_entities_walk(struct mk_inst *i, bool (*fn)(struct mk_entity *e, void *arg), void (*done)(void *arg),
	void *arg)
{
	struct walk *w = mk_alloc(sizeof *w);

	*w = (struct walk){ { fn, arg }, done, 0 };
	walk_on(i, w);
}

/* ---- for plugins ------------------------------------------------------------------- */

struct visit {
	_Atomic unsigned left; /* workers */
	struct mk_inst *inst;
	void (*fn)(struct mk_inst *i, struct mk_session *s, void *data);
	void *data;
	void (*drop)(void *data);
};

static bool visit_if_open(struct mk_session *s, void *visit)
{
	const struct visit *v = visit;

	if (mk_session_is_open(s))
		v->fn(v->inst, s, v->data);
	return true;
}

static bool visit_entity(struct mk_entity *e, void *visit)
{
	return mk_entity_each_session(e, visit_if_open, visit);
}

static void visit_done(void *visit)
{
	struct visit *v = visit;

	if (atomic_fetch_sub(&v->left, 1) > 1)
		return;
	if (v->drop != NULL)
		v->drop(v->data);
	mk_free(v);
}

static void visit_for_worker(struct mk_inst *i, void *visit)
{
	mk_entities_walk(i, visit_entity, visit_done, visit);
}

static void visit_for_job(struct mk_worker *, void *visit)
{
	mk_entities_slice(mk_call_cursor(), visit_entity, visit);
}

void mk_sessions_visit(struct mk_inst *i, void (*fn)(struct mk_inst *i, struct mk_session *s, void *data),
	void *data, void (*drop)(void *data))
{
	struct visit *v = mk_alloc(sizeof *v);

	*v = (struct visit){ mk_self != NULL ? mk_worker_count : 1, i, fn, data, drop };
	if (mk_self == NULL) {
		mk_workers_call(visit_for_job, v);
		visit_done(v);
		return;
	}
	mk_worker_ask(i, 0, visit_for_worker, v);
	for (unsigned k = 1; k < mk_worker_count; k++)
		mk_worker_ask(i, k, visit_for_worker, v);
}
