/*
 * blocking/reconcile.c - changes of the lists of which the account's home node was not told
 *
 * In a cluster, the account's slot has the lists that its clients and contacts were last told of. Whenever
 * the lists are read again, the difference is pushed and applied to presence. The event of
 * meerkat/reconcile.h causes such a read.
 */
#include <meerkat/reconcile.h>

#include "blocking.h"

/* ---- the difference ------------------------------------------------------------------------ */

/* Pushes the addresses that `blocks` blocks and `other` does not. */
static void push_difference(const struct mk_entity *e, const struct lists *blocks, const struct lists *other,
	const char *name)
{
	struct mk_elem *push = NULL;

	change_add_difference(mk_turn_arena(), blocks, other, name, &push);
	change_push(e, push, true);
}

struct changed { const struct mk_entity *entity; const struct lists *other; bool only_missing; };

static void push_list(const char *name, uint64_t hash, void *arg)
{
	const struct changed *c = arg;
	uint64_t other = lists_hash_of(c->other, name);
	struct mk_elem *query;

	if (other == hash || (c->only_missing && other != 0))
		return;
	query = document_new(mk_turn_arena());
	mk_elem_set(mk_elem_add(query, "list", NULL), "name", name);
	change_push(c->entity, query, false);
}

static void tell_difference(struct mk_inst *i, const struct mk_entity *e, const struct lists *before,
	const struct lists *now)
{
	if (lists_hash(before) == lists_hash(now))
		return;
	push_difference(e, now, before, "block");
	push_difference(e, before, now, "unblock");
	lists_each(now, push_list, &(struct changed){ e, before, false });
	lists_each(before, push_list, &(struct changed){ e, now, true });
	for (struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s))
		change_tell_presence(i, s, before, active_of(s), now, active_of(s));
}

void reconcile_tell(struct mk_inst *i, const struct mk_entity *e, const struct lists *now)
{
	if (mk_reconcile_is_active() && memory_has_last(e))
		tell_difference(i, e, memory_last(e), now);
}

/* ---- the event ----------------------------------------------------------------------------- */

struct reading { struct mk_jid *account; struct lists *lists; uint64_t mark; int err; };

static void read_lists(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct reading *x = data;

	x->mark = memory_mark(i, x->account);
	x->err = lists_read(i, st, x->account, &x->lists);
}

static int have_lists(struct mk_inst *i, struct mk_reconcile *r, void *data)
{
	struct reading *x = data;
	int err = x->err;

	/* Without earlier lists to compare with, as after a drain, clients get all that is blocked. */
	if (err >= 0) {
		tell_difference(i, r->entity, memory_last(r->entity), x->lists);
		memory_put(i, r->entity, x->account, &x->lists, x->mark);
	}
	lists_free(&x->lists);
	mk_jid_unref(&x->account);
	mk_free(x);
	return err;
}

static int run(struct mk_inst *, struct mk_reconcile *r)
{
	struct reading *x;

	if (mk_entity_sessions(r->entity) == NULL)
		return 0;
	x = mk_alloc(sizeof *x);
	*x = (struct reading){ .account = mk_jid_ref(mk_entity_jid(r->entity)), .err = -MK_ECLOSED };
	return mk_reconcile_job(r, read_lists, have_lists, x);
}

/* Before the roster, so that a new contact who is blocked as well gets no presence. */
int reconcile_start(struct mk_inst *i)
{
	static const struct mk_reconcile_ops ops = { sizeof ops, MK_RECONCILE_DROPPED,
		MK_RECONCILE_RULES - 10, run };

	return mk_reconcile_register(i, &ops);
}
