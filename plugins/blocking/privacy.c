/*
 * blocking/privacy.c - privacy lists (XEP-0016 1.7)
 *
 * A session that has asked for them has a slot, with the name of its active list.
 */
#include "blocking.h"
#include "workarounds.h"

/* ---- reading (2.3) --------------------------------------------------------------------------- */

struct get { const char *name, *active; };     /* name NULL: all names          */

static void names_add(struct mk_elem *answer, const struct mk_elem *d, const char *active)
{
	if (active != NULL && document_list(d, active) != NULL)
		mk_elem_set(mk_elem_add(answer, "active", NULL), "name", active);
	if (document_default(d) != NULL)
		mk_elem_set(mk_elem_add(answer, "default", NULL), "name", document_default(d));
	for (const struct mk_elem *c = mk_elem_first(d); c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, "list", NULL))
			mk_elem_set(mk_elem_add(answer, "list", NULL), "name", mk_elem_attr(c, "name"));
}

static int get_work(struct mk_inst *, struct mk_iq_req *r, struct mk_store *st)
{
	const struct get *g = *mk_iq_data(r);
	struct mk_elem *d, *answer = document_new(mk_iq_arena(r)), *list;
	uint64_t version;

	if (document_read(st, mk_iq_to(r), &d, &version) != MK_STORE_OK)
		return -MK_EIO;
	if (g->name == NULL) {
		names_add(answer, d, g->active);
	} else {
		list = document_list(d, g->name);
		if (list == NULL) {
			mk_iq_error(r, MK_ERR_ITEM_NOT_FOUND, NULL);
			return 0;
		}
		mk_elem_adopt(answer, mk_elem_copy(mk_iq_arena(r), list));
	}
	mk_iq_result(r, answer);
	return 0;
}

static enum mk_verdict on_get(struct mk_iq_req *r, const struct mk_session *s)
{
	const struct mk_elem *wanted = mk_elem_first(mk_iq_payload(r));
	struct get *g = mk_arena_alloc(mk_iq_arena(r), sizeof *g);

	if (active_of(s) != NULL)
		g->active = mk_arena_strdup(mk_iq_arena(r), active_of(s));
	if (wanted != NULL) {
		g->name = mk_elem_attr(wanted, "name");
		if (mk_elem_next(wanted) != NULL || !mk_elem_is(wanted, "list", NULL) || g->name == NULL)
			return MK_FAIL;
	}
	*mk_iq_data(r) = g;
	return mk_iq_job(r, get_work);
}

/* ---- the default list and others (2.5 to 2.8) ---------------------------------------------------- */

static bool is_active_elsewhere(const struct change *c, const char *name)
{
	for (uint32_t k = 0; k < c->active_n; k++)
		if (strcmp(c->active[k], name) == 0)
			return true;
	return false;
}

static uint16_t edit_default(struct change *c, struct mk_elem *d)
{
	const char *name = mk_elem_attr(mk_elem_first(c->request), "name"), *old = document_default(d);

	if (name != NULL && document_list(d, name) == NULL)
		return MK_ERR_ITEM_NOT_FOUND;
	if (old != NULL && c->is_default_used && !mk_streq(old, name))
		return MK_ERR_CONFLICT;
	document_set_default(d, name);
	return 0;
}

static uint16_t edit_list(struct change *c, struct mk_elem *d)
{
	const struct mk_elem *list = mk_elem_first(c->request);
	const char *name = mk_elem_attr(list, "name");

	if (mk_elem_first(list) == NULL && name != NULL && document_list(d, name) != NULL &&
	    (is_active_elsewhere(c, name) ||
	     (c->is_default_used && mk_streq(name, document_default(d)))))
		return MK_ERR_CONFLICT;
	c->list = name;
	if (mk_elem_first(list) == NULL && name != NULL && document_list(d, name) == NULL &&
	    mk_domain_workaround(c->account, &wa_privacy_lists))
		return 0;
	return document_put(c->arena, d, list);
}

/* ---- the active list (2.4) ------------------------------------------------------------------------- */

struct activate {
	const char *name;
	bool is_missing;
	struct lists *lists;
	uint64_t mark;
};

static int activate_work(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	struct activate *a = *mk_iq_data(r);
	struct mk_elem *d;
	uint64_t version;

	a->mark = memory_mark(i, mk_iq_to(r));
	if (document_read(st, mk_iq_to(r), &d, &version) != MK_STORE_OK)
		return -MK_EIO;
	a->is_missing = a->name != NULL && document_list(d, a->name) == NULL;
	return a->is_missing ? 0 : lists_make(i, st, mk_iq_to(r), d, &a->lists);
}

static void activate_done(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	struct activate *a = *mk_iq_data(r);
	struct mk_session *s = mk_iq_session(r);
	const struct lists *lists = a->lists;
	char *before;

	if (err < 0)
		return;
	if (a->is_missing) {
		mk_iq_error(r, MK_ERR_ITEM_NOT_FOUND, NULL);
		return;
	}
	if (s == NULL || !mk_session_is_open(s)) {
		lists_free(&a->lists);
		mk_iq_result(r, NULL);
		return;
	}
	before = active_of(s) != NULL ? mk_strdup(active_of(s)) : NULL;
	reconcile_tell(i, mk_session_entity(s), lists);
	memory_put(i, mk_session_entity(s), mk_iq_to(r), &a->lists, a->mark);
	active_set(s, a->name);
	change_tell_presence(i, s, lists, before, lists, a->name);
	mk_free(before);
	mk_iq_result(r, NULL);
}

static enum mk_verdict activate(struct mk_iq_req *r, const char *name)
{
	struct activate *a = mk_arena_alloc(mk_iq_arena(r), sizeof *a);

	a->name = name;
	*mk_iq_data(r) = a;
	return mk_iq_job_then(r, activate_work, activate_done);
}

/* ---- requests ---------------------------------------------------------------------------------------- */

static enum mk_verdict on_iq(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct mk_elem *wanted = mk_elem_first(mk_iq_payload(r));
	struct mk_session *s = mk_iq_session(r);
	struct change *c;

	(void)i;
	if (s == NULL) {
		mk_iq_error(r, MK_ERR_NOT_ALLOWED, NULL);
		return MK_DONE;
	}
	if (!active_is_used(s))
		active_set(s, NULL);
	if (!mk_iq_is_set(r))
		return on_get(r, s);
	/* 2.1: one at a time. */
	if (wanted == NULL || mk_elem_next(wanted) != NULL)
		return MK_FAIL;
	if (mk_elem_is(wanted, "active", NULL))
		return activate(r, mk_elem_attr(wanted, "name"));
	if (!mk_elem_is(wanted, "default", NULL) && !mk_elem_is(wanted, "list", NULL))
		return MK_FAIL;
	c = change_new(r);
	c->edit = mk_elem_is(wanted, "default", NULL) ? edit_default : edit_list;
	return change_run(i, r, c);
}

int privacy_start(struct mk_inst *i)
{
	static const struct mk_iq iq = { .size = sizeof iq,
		.flags = MK_IQ_GET | MK_IQ_SET | MK_IQ_ACCOUNT, .xmlns = NS_PRIVACY, .name = "query",
		.fn = on_iq };
	int r = mk_iq_handle(i, &iq);

	return r < 0 ? r : mk_disco_feature(i, MK_DISCO_HOST, NS_PRIVACY);
}
