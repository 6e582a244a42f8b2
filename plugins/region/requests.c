/*
 * requests.c - the IQs that were sent to another region and have no answer yet
 *
 * When the link breaks, they get an error. They are remembered even then, so that a late answer is not a
 * second one.
 */
#include "transit.h"

enum { REQUESTS_MAX = 50000, BYTES_MAX = 16 << 20, FORGET_MS = 60 * 1000 };

struct request {
	struct mk_map_item item;
	struct mk_list node;           /* in open or failed, oldest first       */
	struct mk_jid *from, *to;
	mk_usec since;
	bool has_failed;
	char key[];                    /* both addresses, then the id           */
};
struct requests {
	struct mk_map map;
	struct mk_list open, failed;
	size_t bytes;
};

void requests_open(struct peer *p)
{
	p->requests = mk_alloc(sizeof *p->requests);
	mk_list_init(&p->requests->open);
	mk_list_init(&p->requests->failed);
}

/* An error may come from the bare address of what was asked. A bare address has no line break. */
static struct mk_str key_of(const struct mk_jid *asker, const struct mk_jid *asked, const char *id)
{
	struct mk_str bare = mk_jid_bare(asked);

	return mk_strz(mk_arena_printf(mk_turn_arena(), "%.*s\n%s\n%s", (int)bare.n, bare.p,
		mk_jid_full(asker), id));
}

static const char *id_of(const struct request *r) { return strchr(strchr(r->key, '\n') + 1, '\n') + 1; }

static void forget(struct requests *all, struct request *r)
{
	all->bytes -= r->item.key.n;
	mk_map_remove(&all->map, &r->item.node);
	mk_list_remove(&r->node);
	mk_jid_unref(&r->from);
	mk_jid_unref(&r->to);
	mk_free(r);
}

static void forget_old(struct requests *all, struct mk_list *list, mk_usec before)
{
	MK_LIST_EACH(n, list) {
		struct request *r = MK_CONTAINER(n, struct request, node);

		if (r->since >= before && all->map.count < REQUESTS_MAX && all->bytes < BYTES_MAX)
			break;
		forget(all, r);
	}
}

static void prune(struct requests *all, mk_usec before)
{
	forget_old(all, &all->failed, before);
	forget_old(all, &all->open, before);
}

static mk_usec horizon(void) { return mk_now_usec() - FORGET_MS * INT64_C(1000); }

void requests_close(struct peer *p)
{
	prune(p->requests, INT64_MAX);
	mk_map_fini(&p->requests->map);
	mk_free(p->requests);
}

void requests_add(struct peer *p, const struct mk_stanza *request, const struct mk_jid *to)
{
	struct requests *all = p->requests;
	const struct mk_jid *from = mk_stanza_from(request);
	struct request *r;
	struct mk_str key;

	if (from == NULL || mk_stanza_id(request) == NULL)
		return;
	key = key_of(from, to, mk_stanza_id(request));
	r = MK_MAP_GET(&all->map, key, struct request, item);
	if (r != NULL)
		forget(all, r);
	prune(all, horizon());
	r = mk_alloc(sizeof *r + key.n + 1);
	memcpy(r->key, key.p, key.n);
	r->from = mk_jid_ref(from);
	r->to = mk_jid_ref(to);
	r->since = mk_now_usec();
	all->bytes += key.n;
	mk_map_add(&all->map, &r->item, (struct mk_str){ r->key, key.n });
	mk_list_push(&all->open, &r->node);
}

/* What follows the tag; NULL if id has none. */
static const char *behind_tag(const char *id)
{
	const size_t n = sizeof MK_REGION_RETURN_TAG - 1;
	const char *dot = strncmp(id, MK_REGION_RETURN_TAG, n) == 0 ? strchr(id + n, '.') : NULL;

	return dot != NULL ? dot + 1 : NULL;
}

/* A request that another region has passed on has its tag already. */
void requests_tag(struct mk_stanza *request, region_id origin)
{
	const char *id = mk_stanza_id(request);

	if (id != NULL && behind_tag(id) == NULL)
		mk_stanza_set_id(request, mk_arena_printf(mk_turn_arena(), MK_REGION_RETURN_TAG "%u.%s",
			origin, id));
}

void requests_untag(struct mk_stanza *answer)
{
	const char *id = mk_stanza_id(answer) != NULL ? behind_tag(mk_stanza_id(answer)) : NULL;

	if (id != NULL && mk_domain_type(mk_stanza_to(answer)) == NULL)
		mk_stanza_set_id(answer, mk_arena_printf(mk_turn_arena(), "%s", id));
}

bool requests_answered(struct peer *p, const struct mk_stanza *answer)
{
	const struct mk_jid *from = mk_stanza_from(answer);
	struct request *r;
	bool is_awaited;

	if (from == NULL || mk_stanza_id(answer) == NULL)
		return true;
	r = MK_MAP_GET(&p->requests->map, key_of(mk_stanza_to(answer), from, mk_stanza_id(answer)),
		struct request, item);
	if (r == NULL)
		return true;
	is_awaited = !r->has_failed;
	forget(p->requests, r);
	return is_awaited;
}

void requests_fail(struct peer *p)
{
	struct requests *all = p->requests;

	prune(all, horizon());
	MK_LIST_EACH(n, &all->open) {
		struct request *r = MK_CONTAINER(n, struct request, node);
		struct mk_stanza *s = mk_stanza_new(MK_IQ, "get", r->from, r->to);

		mk_stanza_set_id(s, id_of(r));
		mk_send_error(s, r->to, MK_ERR_REMOTE_SERVER_TIMEOUT, NULL);
		mk_stanza_unref(&s);
		r->has_failed = true;
		r->since = mk_now_usec();
	}
	mk_list_move(&all->failed, &all->open);
}
