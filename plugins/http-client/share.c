/*
 * http-client/share.c - round-robin queues, one for each share
 *
 * The share without a name is the plugin's own, and only the limits of the whole pool apply to it.
 */
#include "share.h"

struct share {
	struct mk_map_item item;
	struct mk_list turn;           /* in shares.turns while waiting is not empty */
	struct mk_list waiting;        /* of request.share_node, oldest first   */
	uint32_t active, pending;
	size_t bytes;
	char name[];
};

void shares_init(struct shares *all)
{
	*all = (struct shares){ 0 };
	mk_list_init(&all->turns);
}

void shares_fini(struct shares *all) { mk_map_fini(&all->by_name); }

static bool is_named(const struct share *s) { return s->name[0] != '\0'; }

/* The byte limits never refuse a first request, whatever its size. */
static bool is_full(const struct shares *all, const struct share *s)
{
	return all->pending >= PENDING_MAX || all->bytes >= PENDING_BYTES_MAX ||
		(s != NULL && is_named(s) &&
		 (s->pending >= SHARE_PENDING_MAX || s->bytes >= SHARE_BYTES_MAX));
}

bool share_join(struct shares *all, struct request *r)
{
	struct mk_str name = mk_strz(r->q.share);
	struct share *s = MK_MAP_GET(&all->by_name, name, struct share, item);

	if (is_full(all, s))
		return false;
	if (s == NULL) {
		s = mk_alloc(sizeof *s + name.n + 1);
		memcpy(s->name, name.p, name.n);
		mk_list_init(&s->waiting);
		mk_map_add(&all->by_name, &s->item, mk_strz(s->name));
	}
	r->share = s;
	s->pending++;
	s->bytes += r->q.body.n;
	all->pending++;
	all->bytes += r->q.body.n;
	return true;
}

void share_enqueue(struct shares *all, struct request *r)
{
	mk_list_push(&r->share->waiting, &r->share_node);
	if (!mk_list_linked(&r->share->turn))
		mk_list_push(&all->turns, &r->share->turn);
}

struct request *share_next(struct shares *all)
{
	MK_LIST_EACH(n, &all->turns) {
		struct share *s = MK_CONTAINER(n, struct share, turn);
		struct request *r = MK_CONTAINER(s->waiting.next, struct request, share_node);

		if (all->active >= r->q.max_active)
			return NULL;
		/* Half of the pool is kept for shares that have nothing active. */
		if (is_named(s) && s->active != 0 &&
		    (s->active >= SHARE_ACTIVE_MAX || all->active >= r->q.max_active / 2))
			continue;
		mk_list_remove(&r->share_node);
		mk_list_remove(&s->turn);
		if (!mk_list_empty(&s->waiting))
			mk_list_push(&all->turns, &s->turn);
		return r;
	}
	return NULL;
}

void share_activate(struct shares *all, struct request *r)
{
	r->share->active++;
	all->active++;
}

void share_release(struct shares *all, struct request *r)
{
	r->share->active--;
	all->active--;
}

void share_leave(struct shares *all, struct request *r)
{
	struct share *s = r->share;

	r->share = NULL;
	mk_list_remove(&r->share_node);
	if (mk_list_empty(&s->waiting))
		mk_list_remove(&s->turn);
	all->pending--;
	all->bytes -= r->q.body.n;
	s->bytes -= r->q.body.n;
	if (--s->pending == 0) {
		mk_map_remove(&all->by_name, &s->item.node);
		mk_free(s);
	}
}
