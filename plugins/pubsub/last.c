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

#include "pep.h"
#include "pubsub.h"

#define CACHE "last"
enum { MOST_NODES = 1000, TRIES = 3, MOST_WAITING = 10000 };
/* The cache may take so much for each account that the setting `cached` allows, but at least BYTES_MIN. */
enum { BYTES_EACH = 16 << 10, BYTES_MIN = 16 << 20 };

struct last {
	const char *node;              /* interned                              */
	int64_t access;
	int64_t seq;                   /* of the item                           */
	bool is_loaded;
	struct mk_stanza *message;     /* compact; NULL: there is no item       */
};
struct waiting {
	struct waiting *next;
	struct mk_jid *client;
	bool sees_presence;
	int64_t asked;                 /* when: what was published later comes as an event */
	char **nodes;
	uint32_t n;
};
/* What the cache has of an account. It does not change. */
struct account {
	uint32_t refs, n;
	size_t bytes;
	struct mk_jid *jid;
	struct last v[];
};

static void *account_ref(void *a)
{
	((struct account *)a)->refs++;
	return a;
}

static void account_unref(void *data)
{
	struct account *a = data;

	if (a == NULL || --a->refs != 0)
		return;
	for (uint32_t k = 0; k < a->n; k++) {
		mk_intern_release(&a->v[k].node);
		mk_stanza_unref(&a->v[k].message);
	}
	mk_jid_unref(&a->jid);
	mk_free(a);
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
	struct mk_jid *jid;
	struct waiting *waiting;
	uint32_t waiting_n;
	bool is_stale;                 /* written while it was being read       */
	int tries;
	/* the job's, while it runs */
	char **wanted;                 /* nodes whose last item somebody wants  */
	uint32_t wanted_n, wanted_room;
	struct account *result;        /* NULL: storage failed                  */
};
static _Thread_local struct mk_map loads;

static bool is_wanted(const struct load *l, const char *node)
{
	for (uint32_t k = 0; k < l->wanted_n; k++)
		if (strcmp(l->wanted[k], node) == 0)
			return true;
	return false;
}

static bool load_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct load *l = data;
	struct account *a;
	struct node *nodes;
	uint32_t n = 0;
	struct call c;
	bool more;

	mk_metric_add(i, LOOKED_UP, 1);
	if (!call_begin(&c, i, st, l->jid, NULL))
		return true;
	if (nodes_read(&c, NULL, NULL, MOST_NODES, &nodes, &n, &more) < 0)
		return false;
	a = mk_alloc(sizeof *a + n * sizeof *a->v);
	*a = (struct account){ .refs = 1, .bytes = sizeof *a + n * sizeof *a->v, .jid = mk_jid_ref(l->jid) };
	for (uint32_t k = 0; k < n; k++) {
		if (nodes[k].config.send_last != LAST_ON_PRESENCE || !nodes[k].config.notifies)
			continue;
		bool is = is_wanted(l, nodes[k].name);
		struct mk_stanza *message = NULL;

		if (is && event_of_last(&c, &nodes[k], &message) < 0) {
			account_unref(a);
			return false;
		}
		struct last *last = &a->v[a->n++];

		*last = (struct last){ mk_intern(mk_strz(nodes[k].name)), nodes[k].config.access,
			nodes[k].last, is, message != NULL ? mk_stanza_compact(message) : NULL };
		a->bytes += strlen(last->node) + (message != NULL ? mk_stanza_bytes_now(last->message) : 0);
		mk_stanza_unref(&message);
	}
	l->result = a;
	return true;
}

static void give(struct mk_inst *i, const struct account *a, const struct interest *w, int64_t asked);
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
static void serve_waiting(struct mk_inst *i, struct load *l, const struct account *a)
{
	struct waiting *w = l->waiting, *next;

	for (l->waiting = NULL; w != NULL; w = next) {
		const struct interest in = { w->client, (const char *const *)w->nodes, w->n,
			w->sees_presence };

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
	struct account *a = l->result;

	while (l->wanted_n > 0)
		mk_free(l->wanted[--l->wanted_n]);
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
		mk_jid_unref(&l->jid);
		mk_free(l->wanted);
		mk_free(l);
	}
	account_unref(a);
}

static void want(struct load *l, const char *node)
{
	if (is_wanted(l, node))
		return;
	if (l->wanted_n == l->wanted_room) {
		l->wanted_room = 2 * l->wanted_room + 8;
		l->wanted = mk_realloc(l->wanted, l->wanted_room * sizeof *l->wanted);
	}
	l->wanted[l->wanted_n++] = mk_strdup(node);
}

/* Reads what the waiting clients want, and again the items that old has. old may be NULL. */
static void load_begin(struct mk_inst *i, struct load *l, const struct account *old)
{
	for (uint32_t k = 0; old != NULL && k < old->n; k++)
		if (old->v[k].is_loaded)
			want(l, old->v[k].node);
	for (const struct waiting *w = l->waiting; w != NULL; w = w->next)
		for (uint32_t k = 0; k < w->n; k++)
			want(l, w->nodes[k]);
	l->result = NULL;
	l->is_stale = false;
	l->tries++;
	mk_job_retried(i, load_work, load_done, l);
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
	struct who w;
	int r;

	if (!call_begin(&c, i, st, k->owner, k->client))
		return true;
	r = c.at.is_account ? mk_blocking_check(i, st, k->owner, k->client, MK_BLOCKING_PRESENCE_OUT) : 1;
	if (r == 1 && (r = node_get(&c, k->node, &n)) == 0 && n.last < k->asked &&
	    (r = who_asks(&c, &n, &w)) == 0 && who_may_read(&n.config, &w) == NULL)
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

static void check_done(struct mk_inst *i, void *data)
{
	(void)i;
	check_free(data);
}

static void check_begin(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *home, void *data)
{
	(void)e, (void)home;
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
	return svc->size > offsetof(struct mk_blocking_svc, knows)
		? svc->knows(giver, a->jid, client, MK_BLOCKING_PRESENCE_OUT) : -MK_EAGAIN;
}

static void send_clone(const struct mk_stanza *message, const struct mk_jid *client)
{
	struct mk_stanza *clone = mk_stanza_clone(message);

	mk_send_to(clone, client);
	mk_stanza_unref(&clone);
}

static void give(struct mk_inst *i, const struct account *a, const struct interest *w, int64_t asked)
{
	bool is_own = mk_jid_bare_eq(a->jid, w->client);
	int may = is_own || a->n == 0 ? 1 : may_hear(i, a, w->client);

	for (uint32_t k = 0; may != 0 && k < w->n; k++) {
		const struct last *l = find_node(a, w->nodes[k]);
		if (l == NULL || l->message == NULL || l->seq > asked)
			continue;
		if (may == 1 && (is_own || l->access == ACCESS_OPEN ||
		                 (l->access == ACCESS_PRESENCE && w->sees_presence)))
			send_clone(l->message, w->client);
		else if (l->access == ACCESS_OPEN || l->access == ACCESS_PRESENCE ||
		         l->access == ACCESS_ROSTER)
			check_begin(i, NULL, a->jid, check_new(a->jid, l->node, w->client, asked));
	}
}

static void wait_for(struct load *l, const struct interest *w, int64_t asked)
{
	struct waiting *later = mk_alloc(sizeof *later);

	later->client = mk_jid_ref(w->client);
	later->sees_presence = w->sees_presence;
	later->asked = asked;
	later->nodes = mk_alloc((w->n + 1) * sizeof *later->nodes);
	for (; later->n < w->n; later->n++)
		later->nodes[later->n] = mk_strdup(w->nodes[later->n]);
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
		l->jid = mk_jid_to_bare(account);
		mk_map_add(&loads, &l->item, mk_jid_bare(l->jid));
		wait_for(l, w, asked);
		load_begin(i, l, a);
	}
	account_unref(a);
}

/* ---- forgetting ------------------------------------------------------------------------------ */

static bool make_stale(struct mk_map_node *n, void *arg)
{
	(void)arg;
	MK_CONTAINER(n, struct load, item.node)->is_stale = true;
	return true;
}

static void forgotten(struct mk_inst *i, struct mk_str key)
{
	struct mk_map_item *load = mk_map_get(&loads, key);

	(void)i;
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
		.flags = MK_CACHE_AT_HOME, .max_bytes = BYTES_MIN,
		.free = account_unref, .copy = account_ref, .forgotten = forgotten, .tables = cached };

	return mk_cache_add(i, &cache);
}
