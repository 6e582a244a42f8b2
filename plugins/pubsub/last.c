/*
 * pubsub/last.c - the last items of an account's nodes, kept in memory (XEP-0163 4.3.4)
 *
 * Each client that comes to be there asks all its contacts' accounts, most of which have no node that it
 * wants. So each worker keeps of the accounts that were asked lately which nodes they have, and the last
 * items that somebody wanted. Who writes a node tells all workers to forget the account.
 */
#include "last.h"

#include "pep.h"
#include "pubsub.h"

#define CACHE "last"
enum { BUCKETS = 4096, MOST_NODES = 1000, TRIES = 3 };

struct last {
	char *node;
	int64_t access;
	int64_t seq;                   /* of the item                           */
	bool is_loaded;
	struct mk_stanza *message;     /* NULL: there is no item                */
};
struct waiting {
	struct waiting *next;
	struct mk_jid *client;
	bool sees_presence;
	int64_t asked;                 /* when: what was published later comes as an event */
	char **nodes;
	uint32_t n;
};
struct account {
	struct account *next;          /* in its bucket                         */
	struct account *newer, *older;
	struct mk_jid *jid;
	struct last *v;
	uint32_t n;
	bool is_known, is_loading;
	bool is_stale;                 /* written while it was being read       */
	int tries;
	struct waiting *waiting;       /* until it is read                      */
};
struct accounts { struct account *bucket[BUCKETS], *newest, *oldest; uint32_t n; };
static uint32_t slot;

static struct account **place(struct accounts *t, struct mk_str bare)
{
	uint32_t hash = 2166136261u;

	for (size_t k = 0; k < bare.n; k++)
		hash = (hash ^ (unsigned char)bare.p[k]) * 16777619u;
	struct account **at = &t->bucket[hash % BUCKETS];
	while (*at != NULL && !mk_str_eq(mk_jid_bare((*at)->jid), bare))
		at = &(*at)->next;
	return at;
}

/* ---- the order of use ----------------------------------------------------------------------- */

static void unlink_account(struct accounts *t, struct account *a)
{
	*(a->newer != NULL ? &a->newer->older : &t->newest) = a->older;
	*(a->older != NULL ? &a->older->newer : &t->oldest) = a->newer;
}

static void make_newest(struct accounts *t, struct account *a)
{
	a->newer = NULL;
	a->older = t->newest;
	*(t->newest != NULL ? &t->newest->newer : &t->oldest) = a;
	t->newest = a;
}

static void clear(struct account *a)
{
	for (uint32_t k = 0; k < a->n; k++) {
		mk_free(a->v[k].node);
		mk_stanza_unref(&a->v[k].message);
	}
	mk_free(a->v);
	a->v = NULL;
	a->n = 0;
	a->is_known = false;
}

static void waiting_free(struct waiting *w)
{
	mk_jid_unref(&w->client);
	for (uint32_t k = 0; k < w->n; k++)
		mk_free(w->nodes[k]);
	mk_free(w->nodes);
	mk_free(w);
}

static void discard(struct accounts *t, struct account *a)
{
	struct waiting *next;

	*place(t, mk_jid_bare(a->jid)) = a->next;
	unlink_account(t, a);
	t->n--;
	clear(a);
	for (struct waiting *w = a->waiting; w != NULL; w = next) {
		next = w->next;
		waiting_free(w);
	}
	mk_jid_unref(&a->jid);
	mk_free(a);
}

static struct account *find_or_make(struct mk_inst *i, const struct mk_jid *jid)
{
	const struct pubsub_conf *conf = mk_inst_conf(i);
	struct accounts *t = mk_worker_slot(slot);
	struct account **at = place(t, mk_jid_bare(jid)), *a = *at;

	if (a != NULL) {
		unlink_account(t, a);
		make_newest(t, a);
		return a;
	}
	*at = a = mk_alloc(sizeof *a);
	a->jid = mk_jid_to_bare(jid);
	make_newest(t, a);
	t->n++;
	for (struct account *old = t->oldest, *newer; old != a && t->n > conf->cached; old = newer) {
		newer = old->newer;
		if (!old->is_loading)
			discard(t, old);
	}
	return a;
}

/* ---- from storage ---------------------------------------------------------------------------- */

struct load {
	struct mk_jid *jid;
	char **wanted;                 /* nodes whose last item somebody wants  */
	uint32_t wanted_n;
	struct last *v;
	uint32_t n;
	bool has_failed;
};

static bool is_wanted(const struct load *l, const char *node)
{
	for (uint32_t k = 0; k < l->wanted_n; k++)
		if (strcmp(l->wanted[k], node) == 0)
			return true;
	return false;
}

static void load_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct load *l = data;
	struct node *nodes;
	uint32_t n = 0;
	struct call c;
	bool more;

	mk_metric_add(i, LOOKED_UP, 1);
	l->has_failed = !call_begin(&c, i, st, l->jid, NULL) ||
		nodes_read(&c, NULL, NULL, MOST_NODES, &nodes, &n, &more) < 0;
	if (l->has_failed)
		return;
	l->v = mk_alloc((n + 1) * sizeof *l->v);
	for (uint32_t k = 0; k < n; k++) {
		if (nodes[k].config.send_last != LAST_ON_PRESENCE || !nodes[k].config.notifies)
			continue;
		bool is = is_wanted(l, nodes[k].name);
		l->v[l->n++] = (struct last){ mk_strdup(nodes[k].name), nodes[k].config.access,
			nodes[k].last, is, is ? event_of_last(&c, &nodes[k]) : NULL };
	}
}

static void give(struct mk_inst *i, const struct account *a, const struct interest *w, int64_t asked);
static bool is_ready(const struct account *a, const struct interest *w);
static void load_begin(struct mk_inst *i, struct account *a);

static void load_done(struct mk_inst *i, void *data)
{
	struct load *l = data;
	struct account *a = *place(mk_worker_slot(slot), mk_jid_bare(l->jid));
	struct waiting *w = a->waiting, *next;

	clear(a);
	a->v = l->v;
	a->n = l->n;
	a->is_known = l->v != NULL;
	a->is_loading = false;
	for (uint32_t k = 0; k < l->wanted_n; k++)
		mk_free(l->wanted[k]);
	mk_free(l->wanted);
	mk_jid_unref(&l->jid);
	mk_free(l);
	if (a->is_stale && a->is_known && a->tries < TRIES) {  /* else an old item may follow a new one */
		load_begin(i, a);
		return;
	}
	a->waiting = NULL;
	a->tries = 0;
	for (; w != NULL; w = next) {
		const struct interest in = { w->client, (const char *const *)w->nodes, w->n,
			w->sees_presence };
		next = w->next;
		if (a->is_known && !a->is_loading && is_ready(a, &in)) {
			give(i, a, &in, w->asked);
			waiting_free(w);
		} else if (a->is_known || a->is_loading) {
			w->next = a->waiting;      /* came while others' were read          */
			a->waiting = w;
			if (!a->is_loading)
				load_begin(i, a);
		} else {
			waiting_free(w);           /* storage is away                       */
		}
	}
	if (!a->is_loading && (a->is_stale || !a->is_known))
		discard(mk_worker_slot(slot), a);
}

static void want(struct load *l, uint32_t *room, const char *node)
{
	if (is_wanted(l, node))
		return;
	if (l->wanted_n == *room) {
		*room = 2 * *room + 8;
		l->wanted = mk_realloc(l->wanted, *room * sizeof *l->wanted);
	}
	l->wanted[l->wanted_n++] = mk_strdup(node);
}

/* What is loaded already stays so. */
static void load_begin(struct mk_inst *i, struct account *a)
{
	struct load *l = mk_alloc(sizeof *l);
	uint32_t room = 0;

	l->jid = mk_jid_ref(a->jid);
	for (uint32_t k = 0; k < a->n; k++)
		if (a->v[k].is_loaded)
			want(l, &room, a->v[k].node);
	for (const struct waiting *w = a->waiting; w != NULL; w = w->next)
		for (uint32_t k = 0; k < w->n; k++)
			want(l, &room, w->nodes[k]);
	a->is_loading = true;
	a->is_stale = false;
	a->tries++;
	mk_job(i, load_work, load_done, l);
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

/* Storage has to tell who may read it. */
struct checked { struct mk_jid *account, *client; char *node; int64_t asked; };

static void check_work(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct checked *k = data;
	struct node n;
	struct call c;
	struct who w;

	if (call_begin(&c, i, st, k->account, k->client) && node_get(&c, k->node, &n) == 0 &&
	    n.last < k->asked && who_asks(&c, &n, &w) == 0 && who_may_read(&n.config, &w) == NULL)
		event_last(&c, &n, k->client, NULL);
}

static void check_done(struct mk_inst *i, void *data)
{
	struct checked *k = data;

	(void)i;
	mk_jid_unref(&k->account);
	mk_jid_unref(&k->client);
	mk_free(k->node);
	mk_free(k);
}

static void check_then_give(struct mk_inst *i, const struct account *a, const struct mk_jid *client,
	const char *node, int64_t asked)
{
	struct checked *k = mk_alloc(sizeof *k);

	*k = (struct checked){ mk_jid_ref(a->jid), mk_jid_ref(client), mk_strdup(node), asked };
	mk_job(i, check_work, check_done, k);
}

static void give(struct mk_inst *i, const struct account *a, const struct interest *w, int64_t asked)
{
	bool is_own = mk_jid_bare_eq(a->jid, w->client);

	for (uint32_t k = 0; k < w->n; k++) {
		const struct last *l = find_node(a, w->nodes[k]);
		if (l == NULL || l->message == NULL || l->seq > asked)
			continue;
		if (is_own || l->access == ACCESS_OPEN || (l->access == ACCESS_PRESENCE && w->sees_presence))
			mk_send_to(l->message, w->client);
		else if (l->access == ACCESS_PRESENCE || l->access == ACCESS_ROSTER)
			check_then_give(i, a, w->client, l->node, asked);
	}
}

void last_send(struct mk_inst *i, const struct mk_jid *account, const struct interest *w)
{
	struct account *a = find_or_make(i, account);
	int64_t asked = mk_uid();
	struct waiting *later;

	if (a->is_known && !a->is_loading && is_ready(a, w)) {
		give(i, a, w, asked);
		return;
	}
	later = mk_alloc(sizeof *later);
	later->client = mk_jid_ref(w->client);
	later->sees_presence = w->sees_presence;
	later->asked = asked;
	later->nodes = mk_alloc((w->n + 1) * sizeof *later->nodes);
	for (; later->n < w->n; later->n++)
		later->nodes[later->n] = mk_strdup(w->nodes[later->n]);
	later->next = a->waiting;
	a->waiting = later;
	if (!a->is_loading)
		load_begin(i, a);
}

/* ---- forgetting ------------------------------------------------------------------------------ */

static void forget(struct accounts *t, struct account *a)
{
	if (a->is_loading)
		a->is_stale = true;
	else
		discard(t, a);
}

static void forget_key(struct mk_inst *i, struct mk_str key)
{
	struct accounts *t = mk_worker_slot(slot);
	struct account *next, *a = key.n != 0 ? *place(t, key) : NULL;

	(void)i;
	if (a != NULL)
		forget(t, a);
	for (a = key.n == 0 ? t->oldest : NULL; a != NULL; a = next) {
		next = a->newer;
		forget(t, a);
	}
}

void pep_changed(struct mk_inst *i, const struct mk_jid *account)
{
	mk_cluster_forget(i, CACHE, mk_jid_bare(account));
}

void last_worker_stop(struct mk_inst *i)
{
	forget_key(i, MK_STR_NONE);
}

static void fini(void *data)
{
	struct accounts *t = data;

	while (t->oldest != NULL)
		discard(t, t->oldest);
}

int last_load(struct mk_module *m)
{
	static const struct mk_slot s = { .size = sizeof s,
		.scope = MK_SLOT_WORKER | MK_SLOT_REBUILT, .bytes = sizeof(struct accounts), .fini = fini };

	return mk_slot_register(m, &s, &slot);
}

int last_start(struct mk_inst *i)
{
	return mk_cluster_cache(i, CACHE, forget_key);
}
