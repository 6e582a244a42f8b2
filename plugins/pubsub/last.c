/*
 * pubsub/last.c - the last items of an account's nodes, kept in memory (XEP-0163 4.3.4)
 *
 * Each client that comes online queries the accounts of all its contacts, most of which have no
 * node that it wants. So each worker caches the node names of recently queried accounts, and the
 * last items that were requested. A write to a node invalidates the cache at the account's home.
 */
#include "last.h"

#include <meerkat/async.h>
#include <meerkat/cache.h>
#include <meerkat/compact.h>
#include <meerkat/map.h>
#include <meerkat/svc/blocking.h>

#include "last_batch.h"
#include "pep.h"
#include "pubsub.h"

#define CACHE "last"
enum { TRIES = 3, MOST_WAITING = 10000 };
/* The cache may take so much for each account that the setting `cached` allows, but at least BYTES_MIN. */
enum { BYTES_EACH = 16 << 10, BYTES_MIN = 16 << 20 };

struct waiting {
	struct waiting *next;
	struct mk_jid *client;
	bool sees_presence;
	int64_t asked;                 /* when: what was published later comes as an event */
	char **nodes;
	uint32_t n;
};

static struct waiting *waiting_new(const struct interest *w, int64_t asked)
{
	struct waiting *later = mk_alloc(sizeof *later);

	later->client = mk_jid_ref(w->client);
	later->sees_presence = w->sees_presence;
	later->asked = asked;
	later->nodes = mk_alloc((w->n + 1) * sizeof *later->nodes);
	for (; later->n < w->n; later->n++)
		later->nodes[later->n] = mk_strdup(w->nodes[later->n]);
	return later;
}

static struct interest interest_of(const struct waiting *w)
{
	return (struct interest){ w->client, (const char *const *)w->nodes, w->n, w->sees_presence };
}

static void waiting_free(struct waiting *w)
{
	mk_jid_unref(&w->client);
	for (uint32_t k = 0; k < w->n; k++)
		mk_free(w->nodes[k]);
	mk_free(w->nodes);
	mk_free(w);
}

/* ---- from storage ---------------------------------------------------------------------------- */

/* An account that is being read. */
struct load {
	struct mk_map_item item;       /* in loads                              */
	struct waiting *waiting;
	uint32_t waiting_n;
	bool is_stale;                 /* written while it was being read       */
	int tries;
	struct last_read read;         /* the job's, while it runs              */
};
static _Thread_local struct mk_map loads;

static bool load_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct last_read *read = &((struct load *)data)->read;

	return last_read_all(i, st, &read, 1);
}

static void give(struct mk_inst *i, struct account *a, const struct interest *w, int64_t asked);
static bool is_ready(const struct account *a, const struct interest *w);
static void load_begin(struct mk_inst *i, struct load *l, const struct account *old);

static void keep(struct mk_inst *i, struct account *a)
{
	size_t most = (size_t)((const struct pubsub_conf *)mk_inst_conf(i))->cached;
	size_t bytes = most < SIZE_MAX / BYTES_EACH ? most * BYTES_EACH : SIZE_MAX;
	struct mk_str key = mk_jid_bare(a->jid);

	mk_cache_resize(i, CACHE, bytes > BYTES_MIN ? bytes : BYTES_MIN, most);
	/* The caller has looked at is_stale, which unlike a ticket never changes for another account. */
	if (mk_cache_put(i, CACHE, key, a, a->bytes, mk_cache_ticket(i, CACHE, key)))
		account_ref(a);
}

/* Clients that came during the job, and want items that it did not read, wait on. */
static void serve_waiting(struct mk_inst *i, struct load *l, struct account *a)
{
	struct waiting *w = l->waiting, *next;

	for (l->waiting = NULL; w != NULL; w = next) {
		const struct interest in = interest_of(w);

		next = w->next;
		if (a != NULL && !is_ready(a, &in)) {
			w->next = l->waiting;
			l->waiting = w;
			continue;
		}
		if (a != NULL)
			give(i, a, &in, w->asked);
		waiting_free(w);
		l->waiting_n--;
	}
}

static void load_done(struct mk_inst *i, void *data)
{
	struct load *l = data;
	struct account *a = l->read.result;

	while (l->read.wanted_n > 0)
		mk_free(l->read.wanted[--l->read.wanted_n]);
	/* A stale result is read again first, as an old item could follow a new one. */
	if (a == NULL || !l->is_stale || l->tries == TRIES) {
		if (a != NULL && !l->is_stale)
			keep(i, a);
		l->tries = 0;
		serve_waiting(i, l, a);
	}
	if (l->waiting != NULL) {
		load_begin(i, l, a);
	} else {
		mk_map_remove(&loads, &l->item.node);
		if (loads.count == 0)
			mk_map_fini(&loads);
		mk_jid_unref(&l->read.jid);
		mk_free(l->read.wanted);
		mk_free(l);
	}
	account_unref(a);
}

static void batch_done(struct mk_inst *i, struct last_read *r, bool is_read)
{
	struct load *l = MK_CONTAINER(r, struct load, read);

	/* Alone, because one account's rows may be the cause of the failure. */
	if (!is_read)
		mk_job_retried(i, load_work, load_done, l);
	else
		load_done(i, l);
}

/* Reads what the waiting clients want, and again the items that old has. old may be NULL. */
static void load_begin(struct mk_inst *i, struct load *l, const struct account *old)
{
	const struct mk_jid *client = l->waiting->client;

	for (uint32_t k = 0; old != NULL && k < old->n; k++)
		if (old->v[k].is_loaded)
			last_read_want(&l->read, old->v[k].node);
	for (const struct waiting *w = l->waiting; w != NULL; w = w->next)
		for (uint32_t k = 0; k < w->n; k++)
			last_read_want(&l->read, w->nodes[k]);
	l->read.result = NULL;
	l->is_stale = false;
	l->tries++;
	last_batch_read(i, &l->read, client, batch_done);
}

/* ---- giving ---------------------------------------------------------------------------------- */

static const struct last *find_node(const struct account *a, const char *node)
{
	for (uint32_t k = 0; k < a->n; k++)
		if (strcmp(a->v[k].node, node) == 0)
			return &a->v[k];
	return NULL;
}

static bool is_ready(const struct account *a, const struct interest *w)
{
	for (uint32_t k = 0; k < w->n; k++) {
		const struct last *l = find_node(a, w->nodes[k]);
		if (l != NULL && !l->is_loaded)
			return false;
	}
	return true;
}

/* A last item whose delivery needs an access check in storage. */
struct checked { struct mk_jid *owner, *client; char *node, *subid; int64_t asked; };

static bool check_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct checked *k = data;
	struct node n;
	struct call c;
	int r;

	if (!call_begin(&c, i, st, k->owner, k->client))
		return true;
	r = c.at.is_account ? mk_blocking_check(i, st, k->owner, k->client, MK_BLOCKING_PRESENCE_OUT) : 1;
	if (r == 1 && (r = node_get(&c, k->node, &n)) == 0 && n.last < k->asked)
		r = event_last_now(&c, &n, k->client, k->subid);
	return r == 0 || r == -MK_ENOENT;
}

static struct checked *check_new(const struct mk_jid *owner, const char *node, const struct mk_jid *client,
	int64_t asked)
{
	struct checked *k = mk_alloc(sizeof *k);

	*k = (struct checked){ mk_jid_ref(owner), mk_jid_ref(client), mk_strdup(node), NULL, asked };
	return k;
}

static void check_free(void *data)
{
	struct checked *k = data;

	mk_jid_unref(&k->owner);
	mk_jid_unref(&k->client);
	mk_free(k->node);
	mk_free(k->subid);
	mk_free(k);
}

static void check_done(struct mk_inst *, void *data)
{
	check_free(data);
}

static void check_begin(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	mk_job_retried(i, check_work, check_done, data);
}

void last_send_later(struct mk_inst *i, const struct mk_jid *owner, const char *node,
	const struct mk_jid *client, const char *subid)
{
	struct checked *k = check_new(owner, node, client, mk_uid());

	k->subid = subid != NULL ? mk_strdup(subid) : NULL;
	mk_entity_post(i, owner, check_begin, k, check_free);
}

/* Whether the account's block list lets the client hear of its nodes: 1, 0, or -MK_EAGAIN: ask storage. */
static int may_hear(struct mk_inst *i, const struct account *a, const struct mk_jid *client)
{
	struct mk_inst *giver;
	const struct mk_blocking_svc *svc = mk_service_get(i, "blocking", 1, &giver);

	if (svc == NULL)
		return 1;
	return svc->knows(giver, a->jid, client, MK_BLOCKING_PRESENCE_OUT);
}

static void send_clone(const struct mk_stanza *message, const struct mk_jid *client)
{
	struct mk_stanza *clone = mk_stanza_clone(message);

	mk_send_to(clone, client);
	mk_stanza_unref(&clone);
}

/* Whether the facts in memory suffice to admit the client. */
static bool is_accessible(const struct last *l, const struct interest *w)
{
	const struct who contact = { .sees_presence = w->sees_presence };

	return !l->may_have_affils && who_may_hear(&(struct config){ .access = l->access }, &contact) == NULL;
}

/* may: as from may_hear. */
static void give_if(struct mk_inst *i, const struct account *a, const struct interest *w, int64_t asked,
	int may)
{
	bool is_own = mk_jid_bare_eq(a->jid, w->client);

	for (uint32_t k = 0; may != 0 && k < w->n; k++) {
		const struct last *l = find_node(a, w->nodes[k]);
		if (l == NULL || l->message == NULL || l->seq > asked)
			continue;
		if (may == 1 && (is_own || is_accessible(l, w)))
			send_clone(l->message, w->client);
		else if (l->access == ACCESS_OPEN || l->access == ACCESS_PRESENCE ||
		         l->access == ACCESS_ROSTER)
			check_begin(i, NULL, a->jid, check_new(a->jid, l->node, w->client, asked));
	}
}

/* A client that waits only for the account's block list. */
struct screened { struct account *account; struct waiting *waiting; uint64_t ticket; int may; };

static void screen_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct screened *s = data;

	s->may = mk_blocking_check(i, st, s->account->jid, s->waiting->client, MK_BLOCKING_PRESENCE_OUT);
}

static void screen_done(struct mk_inst *i, void *data)
{
	struct screened *s = data;
	const struct interest w = interest_of(s->waiting);
	const struct mk_jid *owner = s->account->jid;

	/* If the nodes may have changed meanwhile, each is read again. */
	if (s->may == 1 && (s->ticket != mk_cache_ticket(i, CACHE, mk_jid_bare(owner)) ||
	                    mk_cluster_home(owner) != MK_CLUSTER_HERE))
		s->may = -MK_EAGAIN;
	if (s->may == 1 && may_hear(i, s->account, w.client) == 0)
		s->may = 0;
	give_if(i, s->account, &w, s->waiting->asked, s->may);
	account_unref(s->account);
	waiting_free(s->waiting);
	mk_free(s);
}

/* Whether the client wants an item that needs no check but that of the block list. */
static bool wants_accessible(const struct account *a, const struct interest *w)
{
	for (uint32_t k = 0; k < w->n; k++) {
		const struct last *l = find_node(a, w->nodes[k]);

		if (l != NULL && l->message != NULL && is_accessible(l, w))
			return true;
	}
	return false;
}

static void give(struct mk_inst *i, struct account *a, const struct interest *w, int64_t asked)
{
	int may = a->n == 0 || mk_jid_bare_eq(a->jid, w->client) ? 1 : may_hear(i, a, w->client);
	struct screened *s;

	if (may >= 0 || !wants_accessible(a, w)) {
		give_if(i, a, w, asked, may);
		return;
	}
	s = mk_alloc(sizeof *s);
	*s = (struct screened){ account_ref(a), waiting_new(w, asked),
		mk_cache_ticket(i, CACHE, mk_jid_bare(a->jid)), -MK_EAGAIN };
	mk_job(i, screen_work, screen_done, s);
}

static void wait_for(struct load *l, const struct interest *w, int64_t asked)
{
	struct waiting *later = waiting_new(w, asked);

	later->next = l->waiting;
	l->waiting = later;
	l->waiting_n++;
}

void last_send(struct mk_inst *i, const struct mk_jid *account, const struct interest *w)
{
	struct load *l = MK_MAP_GET(&loads, mk_jid_bare(account), struct load, item);
	int64_t asked = mk_uid();
	void *a = NULL;

	/* The client may be of another host type. The account's type has the cache that changes reach. */
	i = pep_inst_of(i, account);
	if (i == NULL)
		return;
	if (l != NULL && l->waiting_n >= MOST_WAITING) {
		mk_metric_add(i, FAILED, 1);
	} else if (l != NULL) {
		wait_for(l, w, asked);
	} else if (mk_cache_get(i, CACHE, mk_jid_bare(account), &a) && is_ready(a, w)) {
		give(i, a, w, asked);
	} else {
		l = mk_alloc(sizeof *l);
		l->read.jid = mk_jid_to_bare(account);
		mk_map_add(&loads, &l->item, mk_jid_bare(l->read.jid));
		wait_for(l, w, asked);
		load_begin(i, l, a);
	}
	account_unref(a);
}

/* ---- forgetting ------------------------------------------------------------------------------ */

static bool make_stale(struct mk_map_node *n, void *)
{
	MK_CONTAINER(n, struct load, item.node)->is_stale = true;
	return true;
}

static void forgotten(struct mk_inst *, struct mk_str key)
{
	struct mk_map_item *load = mk_map_get(&loads, key);

	if (key.n == 0)
		mk_map_each(&loads, make_stale, NULL);
	else if (load != NULL)
		make_stale(&load->node, NULL);
}

void last_worker_stop(struct mk_inst *i) { mk_cache_remove(i, CACHE, MK_STR_NONE); }

int last_start(struct mk_inst *i)
{
	/* Each change of its items also writes a node's row. */
	static const struct mk_table *const cached[] = { &node_table, NULL };
	static const struct mk_cache_spec cache = { .size = sizeof cache, .name = CACHE,
		.flags = MK_CACHE_AT_HOME | MK_CACHE_DURING_LOGIN | MK_CACHE_HOME_WORKER,
		.max_bytes = BYTES_MIN,
		.free = account_unref, .copy = account_ref, .forgotten = forgotten, .tables = cached };

	return mk_cache_add(i, &cache);
}
