/*
 * home/home.c - ownership requests, grants and conflicts
 *
 * A default owner remembers each grant until the new home's own entry appears in the directory. Grants are
 * directory entries too, though local ones that are not replicated, so every lookup on this node follows
 * them.
 */
#include <meerkat/hash.h>
#include <stdatomic.h>
#include "base/assert.h"
#include "base/list.h"
#include "base/map.h"
#include "cluster/home/home.h"
#include "loop/worker.h"
#include "base/ban.h"

#define MS         INT64_C(1000)
#define STABLE       (500 * MS)        /* without a membership change: a new process has found all nodes */
#define STABLE_KNOWN  (50 * MS)        /* the same, if it knows how many there are */
#define MISSING_WAIT    (3000 * MS)    /* then it stops waiting for the missing ones */
#define RETRY      (50 * MS)           /* until a deferred request is retried */
#define UNANSWERED (4000 * MS)         /* until a sent request is retried; longer than SETTLE */
#define FORCE_AFTER     (1000 * MS)    /* then any ready node must decide the request */
#define GIVE_UP    (5000 * MS)         /* then this node takes the account without an answer */
/* for settling an account, and for a grant to appear in the directory */
#define SETTLE     (3000 * MS)
#define HANDOVER   (150 * MS)          /* before a new default owner decides on an account */
#define NEWCOMER   (10000 * MS)        /* for so long, its predecessor may still have work to finish */
#define CONFLICT_DELAY      (200 * MS) /* one of two owners may be about to release the account */
#define IDLE       (250 * MS)          /* between two flushes */
#define PARTS      128                 /* of the directory, scanned for conflicts in one flush */
#define PAUSE      (5 * MS)            /* between two such flushes */
#define STRIPES    1024                /* of given_up */
#define CELLS_MAX  4000u               /* in a frame                        */
#define ANSWERS_MAX (CELLS_MAX * 16 * 64)     /* bytes queued for a peer that does not read */

#define NOBODY     MK_HOME_NONE        /* instead of a peer                 */
#define PENDING       (-3)             /* granted to the requester once the account is settled */

/* Special answers, sent in place of the hash of the owner's name. */
#define ASK_AGAIN  0u
#define GRANT_PENDING   1u

/* The flags of a directory entry; the lower value wins. Its resource field is the time of acquisition. */
enum entry_state {
	HOME,
	GRANTED,                       /* not open yet; resource is the peer that was granted it */
	YIELDING,                      /* lost a conflict, and is being closed */
};

struct peer {
	char name[MK_NODE_NAME_MAX + 1];       /* "": never seen              */
	_Atomic uint64_t hash;                 /* of the name; any thread     */
	uint64_t epoch;
	bool is_visible, is_silent, is_linked, is_ready;
	mk_usec new_until;                     /* 0 if it was ready before this node */
	bool must_send_ready;                  /* it has yet to be told whether this node is ready */
	struct mk_buf requests, answers;       /* cells to send               */
};

/* An ownership request. Further ones for the same account hang on `same`, and are in no map or list. */
struct request {
	struct mk_map_node by_account;
	struct mk_list node;                   /* in sent or deferred */
	struct request *same;
	uint64_t account;
	void *context;
	mk_usec since, at;                     /* when it was made; when it was last sent or deferred */
	int peer;                              /* to which it was sent */
	bool is_pending;                       /* GRANT_PENDING has arrived */
};

struct grant {
	struct mk_map_node by_account;
	struct mk_list node;
	uint64_t account, ticket;              /* ticket 0: the account is settled */
	mk_usec at;
	int peer;
	bool is_forced;
};

struct conflict { struct mk_list node; uint64_t account; mk_usec at; };

/* The nodes that can be default owners. */
struct ready { int n; struct { uint64_t hash; int peer; } node[MK_NODES_MAX]; };

struct mk_homes {
	struct mk_homes_conf conf;
	uint64_t hash;                         /* of this node's name         */
	bool is_ready, is_retired;
	mk_usec new_until;
	mk_usec began, last_change;            /* last_change: when a node last came or went */
	struct mk_map requests, grants;
	/* Oldest first. */
	struct mk_list sent, deferred, granted, conflicts;
	uint8_t tickets;
	uint32_t part, parts;                  /* conflict scan: the next part, and how many are left */
	uint64_t account;                      /* the last account that the scan saw */
	struct mk_control out;                 /* too large for the stack */
	struct peer peer[MK_NODES_MAX];
	int peers;                             /* the highest known peer, plus one */
	struct ready before;                   /* the ready nodes before the last change */
	mk_usec changed;
	/* Read by any thread. */
	struct ready *_Atomic ready;
	_Atomic bool is_default_owner;         /* this node is in ready */
	_Atomic int16_t peer_of[MK_OWNERS];
	_Atomic uint32_t given_up[STRIPES];    /* counts accounts, after their entries are removed */
	uint16_t owner;                        /* the directory owner of grants */
};

static inline uint64_t mix(uint64_t x)
{
	x = (x ^ x >> 32) * UINT64_C(0xd6e8feb86659fd93);
	x = (x ^ x >> 32) * UINT64_C(0xd6e8feb86659fd93);
	return x ^ x >> 32;
}

/* Must be equal on all nodes and in all versions. */
static uint64_t hash_of(const char *name) { return mix(mk_fnv64(MK_FNV64_INIT, mk_strz(name))); }

/* ---- any thread ---------------------------------------------------------------- */

static int peer_at(const struct mk_homes *h, const struct mk_place *p)
{
	if (p->owner == 0)
		return MK_HOME_HERE;
	return p->owner == h->owner ? (int)p->resource :
		atomic_load_explicit(&h->peer_of[p->owner], memory_order_relaxed);
}

static uint64_t hash_at(const struct mk_homes *h, int peer)
{
	return peer == MK_HOME_HERE ? h->hash :
		atomic_load_explicit(&h->peer[peer].hash, memory_order_relaxed);
}

/* All nodes prefer the same one of two entries for an account. */
static bool is_better(const struct mk_homes *h, const struct mk_place *a, const struct mk_place *b)
{
	if (a->flags != b->flags)
		return a->flags < b->flags;
	if (a->resource != b->resource)
		return a->resource < b->resource;
	return hash_at(h, peer_at(h, a)) < hash_at(h, peer_at(h, b));
}

/* Finds the best entry, ignoring those of the peer `except`. */
static bool find(const struct mk_homes *h, uint64_t account, int except, struct mk_place *out)
{
	struct mk_place p[MK_NODES_MAX];
	bool is_found = false;

	for (int k = mk_directory_find(h->conf.directory, account, p, MK_NODES_MAX); k-- > 0;) {
		if (peer_at(h, &p[k]) == except || (is_found && !is_better(h, &p[k], out)))
			continue;
		*out = p[k];
		is_found = true;
	}
	return is_found;
}

/*
 * Rendezvous hashing: if a node goes, only its own accounts move. except is a peer to leave out, or NOBODY.
 * If is_linked, only peers with a data link count.
 */
static int winner(const struct mk_homes *h, const struct ready *r, uint64_t account, bool is_linked,
	int except)
{
	uint64_t best = 0;
	int peer = NOBODY;

	for (int k = 0; k < r->n; k++) {
		uint64_t score = mix(account ^ r->node[k].hash);

		if (score < best || r->node[k].peer == except ||
		    (is_linked && r->node[k].peer != MK_HOME_HERE &&
		    !h->peer[r->node[k].peer].is_linked))
			continue;
		best = score;
		peer = r->node[k].peer;
	}
	return peer;
}

static int default_owner_of(const struct mk_homes *h, uint64_t account, bool is_linked)
{
	return winner(h, atomic_load_explicit(&h->ready, memory_order_acquire), account, is_linked,
		NOBODY);
}

int mk_homes_look_for(const struct mk_homes *h, uint64_t account, bool *is_open_out)
{
	struct mk_place p;
	int peer;

	*is_open_out = find(h, account, NOBODY, &p);
	if (*is_open_out)
		return peer_at(h, &p);
	peer = default_owner_of(h, account, false);
	return peer == NOBODY ? MK_HOME_HERE : peer;
}

int64_t mk_homes_tenure(const struct mk_homes *h, uint64_t account)
{
	const int64_t given_up = h->given_up[account % STRIPES];
	struct mk_place p;

	return find(h, account, NOBODY, &p) && peer_at(h, &p) == MK_HOME_HERE ? given_up + 1 : 0;
}

bool mk_homes_was_at(const struct mk_homes *h, uint64_t account, int peer)
{
	struct mk_place p[MK_NODES_MAX];

	for (int k = mk_directory_find_hidden(h->conf.directory, account, p, MK_NODES_MAX); k-- > 0;)
		if (peer < 0 || peer_at(h, &p[k]) == peer)
			return true;
	return false;
}

int mk_homes_successor(const struct mk_homes *h, uint64_t account)
{
	return winner(h, atomic_load_explicit(&h->ready, memory_order_acquire), account, false,
		mk_homes_find(h, account));
}

bool mk_homes_is_ready(const struct mk_homes *h) { return atomic_load(&h->is_default_owner); }

bool mk_homes_is_default_owner(const struct mk_homes *h, int peer)
{
	const struct ready *r = atomic_load(&h->ready);

	for (int k = 0; k < r->n; k++)
		if (r->node[k].peer == peer)
			return true;
	return false;
}

static void publish(struct mk_homes *h)
{
	struct ready *r = mk_alloc(sizeof(*r)), *old = atomic_load(&h->ready);
	mk_usec now = mk_env_now(h->conf.env);

	if (old != NULL && now - h->changed >= HANDOVER)
		h->before = *old;
	h->changed = now;
	if (h->is_ready) {
		r->node[0].hash = h->hash;
		r->node[r->n++].peer = MK_HOME_HERE;
	}
	for (int k = 0; k < h->peers; k++) {
		if (!h->peer[k].is_ready || !h->peer[k].is_visible)
			continue;
		r->node[r->n].hash = hash_at(h, k);
		r->node[r->n++].peer = k;
	}
	atomic_store_explicit(&h->ready, r, memory_order_release);
	atomic_store(&h->is_default_owner, h->is_ready);
	if (old != NULL)
		mk_quiesce(mk_free, old);
	if (h->conf.moved != NULL && old != NULL)
		h->conf.moved(h->conf.arg);
}

int mk_homes_former_owner(const struct mk_homes *h, uint64_t account)
{
	const struct ready *r = atomic_load(&h->ready);
	const mk_usec now = mk_env_now(h->conf.env);
	struct ready older;
	int former;

	older.n = 0;
	for (int k = 0; k < r->n; k++) {
		const int peer = r->node[k].peer;

		if (now >= (peer == MK_HOME_HERE ? h->new_until : h->peer[peer].new_until))
			older.node[older.n++] = r->node[k];
	}
	if (older.n == r->n)
		return NOBODY;
	former = winner(h, &older, account, false, NOBODY);
	return former != winner(h, r, account, false, NOBODY) ? former : NOBODY;
}

/* ---- entries of this node ------------------------------------------------------ */

static bool find_own(const struct mk_homes *h, uint64_t account, struct mk_place *out)
{
	struct mk_place p[MK_NODES_MAX];

	for (int k = mk_directory_find(h->conf.directory, account, p, MK_NODES_MAX); k-- > 0;) {
		if (p[k].owner == 0) {
			*out = p[k];
			return true;
		}
	}
	return false;
}

bool mk_homes_has(const struct mk_homes *h, uint64_t account)
{
	struct mk_place own;

	return find_own(h, account, &own);
}

/* True if both this node and another one are the account's home. */
static bool is_conflict(const struct mk_homes *h, uint64_t account, struct mk_place *own,
                      struct mk_place *other)
{
	return find_own(h, account, own) && own->flags == HOME &&
		find(h, account, MK_HOME_HERE, other) && other->flags == HOME;
}

static void note_conflict(struct mk_homes *h, uint64_t account)
{
	struct conflict *d = mk_alloc(sizeof(*d));

	d->account = account;
	d->at = mk_env_now(h->conf.env);
	mk_list_push(&h->conflicts, &d->node);
}

static void take(struct mk_homes *h, uint64_t account)
{
	mk_usec age = (mk_env_now(h->conf.env) - h->began) * h->conf.timeout_factor;
	int64_t seconds = age / (1000 * MS) + h->conf.clock;
	struct mk_place p = { .account = account, .flags = HOME,
		.resource = seconds < UINT32_MAX ? (uint32_t)seconds : UINT32_MAX }, other;

	mk_share_put(h->conf.share, &p);
	if (is_conflict(h, account, &p, &other))
		note_conflict(h, account);
}

void mk_homes_adopt(struct mk_homes *h, uint64_t account) { take(h, account); }

void mk_homes_release(struct mk_homes *h, uint64_t account)
{
	struct mk_place p;

	if (find_own(h, account, &p))
		mk_share_remove(h->conf.share, &p);
	h->given_up[account % STRIPES]++;
}

/* The node that had the account first keeps it. */
static void resolve_conflict(struct mk_homes *h, uint64_t account)
{
	struct mk_place own, other;

	if (!is_conflict(h, account, &own, &other) || is_better(h, &own, &other))
		return;
	own.flags = YIELDING;
	mk_share_put(h->conf.share, &own);
	h->conf.lost(h->conf.arg, account);
}

/* ---- acting as the default owner ------------------------------------------------ */

static bool has_account(const struct mk_map_node *, const void *, size_t)
{
	return true;                           /* the hash is the account     */
}

static struct grant *grant_of(const struct mk_homes *h, uint64_t account)
{
	struct mk_map_node *n = mk_map_find(&h->grants, account, NULL, 0);

	return n == NULL ? NULL : MK_CONTAINER(n, struct grant, by_account);
}

static struct mk_place place_of(const struct mk_homes *h, const struct grant *g)
{
	return (struct mk_place){ .account = g->account, .owner = h->owner, .flags = GRANTED,
		.resource = (uint32_t)g->peer };
}

static void grant_free(struct mk_homes *h, struct grant *g)
{
	struct mk_place p = place_of(h, g), was;

	mk_directory_remove(h->conf.directory, &p, &was);
	mk_map_remove(&h->grants, &g->by_account);
	mk_list_remove(&g->node);
	mk_free(g);
}

static void reply(struct mk_homes *h, int peer, uint64_t account, int home)
{
	mk_cells_add(&h->peer[peer].answers, (struct mk_cell){ account,
		home == NOBODY ? ASK_AGAIN : home == PENDING ? GRANT_PENDING : hash_at(h, home) });
}

/*
 * A node that has just become the default owner waits, as the previous one's grants may not be visible yet.
 */
static bool is_default_owner(const struct mk_homes *h, uint64_t account, bool is_forced)
{
	if (!h->is_ready || is_forced)
		return h->is_ready;
	return default_owner_of(h, account, false) == MK_HOME_HERE &&
		(mk_env_now(h->conf.env) - h->changed >= HANDOVER ||
		 winner(h, &h->before, account, false, NOBODY) == MK_HOME_HERE);
}

static void settled(struct mk_homes *h, struct grant *g)
{
	struct mk_place p;

	/* Meanwhile another node may have become the default owner, or the home. */
	if (!is_default_owner(h, g->account, g->is_forced) || find(h, g->account, g->peer, &p)) {
		reply(h, g->peer, g->account, NOBODY);
		grant_free(h, g);
		return;
	}
	g->ticket = 0;
	g->at = mk_env_now(h->conf.env);
	mk_list_remove(&g->node);
	mk_list_push(&h->granted, &g->node);
	reply(h, g->peer, g->account, g->peer);
}

void mk_homes_settled(struct mk_homes *h, uint64_t ticket)
{
	struct grant *g = grant_of(h, ticket >> 8);

	/* The grant may have timed out already. */
	if (g != NULL && g->ticket == ticket)
		settled(h, g);
}

static void grant(struct mk_homes *h, uint64_t account, int peer, bool is_forced)
{
	struct grant *g = mk_alloc(sizeof(*g));
	struct mk_place p, was;

	g->account = account;
	g->peer = peer;
	g->is_forced = is_forced;
	g->at = mk_env_now(h->conf.env);
	h->tickets += h->tickets == UINT8_MAX ? 2 : 1;         /* never 0     */
	g->ticket = account << 8 | h->tickets;
	mk_map_insert(&h->grants, &g->by_account, account);
	mk_list_push(&h->granted, &g->node);
	p = place_of(h, g);
	mk_directory_put(h->conf.directory, &p, &was);
	reply(h, peer, account, PENDING);
	h->conf.settle(h->conf.arg, account, g->ticket);
}

/*
 * Decides the request of `from`. Returns the owner, NOBODY to have it retried, or PENDING if it was answered.
 */
static int decide_owner(struct mk_homes *h, int from, uint64_t account, bool is_forced)
{
	struct grant *g = grant_of(h, account);
	struct mk_place p;

	if (!is_default_owner(h, account, is_forced))
		return NOBODY;
	if (g != NULL && g->peer == from) {
		/* A repeated request: the first answer was lost. */
		if (g->ticket == 0)
			settled(h, g);
		else
			reply(h, from, account, PENDING);
		return PENDING;
	}
	/* An entry of the requester itself is stale, or it would not ask. */
	if (find(h, account, from, &p))
		return p.flags == YIELDING ? NOBODY : peer_at(h, &p);
	if (from == MK_HOME_HERE)
		return MK_HOME_HERE;
	if (h->conf.is_expected != NULL && h->conf.is_expected(h->conf.arg, account))
		return NOBODY;
	grant(h, account, from, is_forced);
	return PENDING;
}

static void on_requests(struct mk_homes *h, int peer, struct mk_str cells)
{
	for (size_t k = 0; k < cells.n / 16 && h->peer[peer].answers.n < ANSWERS_MAX; k++) {
		struct mk_cell c = mk_cells_at(cells, k);
		int home;

		if (c.a >> 56 != 0)
			continue;
		home = decide_owner(h, peer, c.a, c.b != 0);
		if (home != PENDING)
			reply(h, peer, c.a, home);
	}
}

/* ---- requests of this node ------------------------------------------------------ */

static struct request *request_of(const struct mk_homes *h, uint64_t account)
{
	struct mk_map_node *n = mk_map_find(&h->requests, account, NULL, 0);

	return n == NULL ? NULL : MK_CONTAINER(n, struct request, by_account);
}

/* While a grant is pending, lookups on this node already name it as the home. */
static void set_pending(struct mk_homes *h, struct request *c, bool is_pending)
{
	struct mk_place p = { .account = c->account, .owner = h->owner, .flags = GRANTED,
		.resource = (uint32_t)MK_HOME_HERE }, was;

	if (is_pending)
		mk_directory_put(h->conf.directory, &p, &was);
	else if (c->is_pending)
		mk_directory_remove(h->conf.directory, &p, &was);
	if (c->is_pending && !is_pending && !find_own(h, c->account, &p))
		h->given_up[c->account % STRIPES]++;
	c->is_pending = is_pending;
}

static void answer(struct mk_homes *h, struct request *c, int home)
{
	set_pending(h, c, false);
	mk_list_remove(&c->node);
	mk_map_remove(&h->requests, &c->by_account);
	while (c != NULL) {
		struct request *same = c->same;

		h->conf.answered(h->conf.arg, c->context, home);
		mk_free(c);
		c = same;
	}
}

static void defer(struct mk_homes *h, struct request *c)
{
	set_pending(h, c, false);
	mk_list_remove(&c->node);
	c->peer = NOBODY;
	c->at = mk_env_now(h->conf.env);
	mk_list_push(&h->deferred, &c->node);
}

/* Defers the requests that were sent to a peer which will not answer. */
static void defer_all(struct mk_homes *h, int peer)
{
	MK_LIST_EACH(n, &h->sent)
		if (MK_CONTAINER(n, struct request, node)->peer == peer)
			defer(h, MK_CONTAINER(n, struct request, node));
}

/* A peer that is silent or has no data link still holds a lease. It may grant its accounts, so no other node
 * may decide them in its place. */
static bool must_wait_for_peer(const struct mk_homes *h)
{
	for (const struct peer *p = h->peer; p < h->peer + h->peers; p++)
		if (p->is_visible && (p->is_silent || !p->is_linked))
			return true;
	return false;
}

/* Answers the request, sends it to the default owner, or defers it. */
static void advance(struct mk_homes *h, struct request *c)
{
	mk_usec age = mk_env_now(h->conf.env) - c->since;
	struct mk_place p;
	int peer;

	if (age >= FORCE_AFTER && must_wait_for_peer(h)) {
		c->since += age;
		age = 0;
	}
	defer(h, c);
	if (find(h, c->account, NOBODY, &p) && p.flags != YIELDING) {
		answer(h, c, peer_at(h, &p));
		return;
	}
	/* This node is still closing the account after a conflict. */
	if (find_own(h, c->account, &p))
		return;
	peer = default_owner_of(h, c->account, age >= FORCE_AFTER);
	if (age >= GIVE_UP || peer == MK_HOME_HERE) {
		peer = age >= GIVE_UP ? MK_HOME_HERE :
			decide_owner(h, MK_HOME_HERE, c->account, age >= FORCE_AFTER);
		if (peer == MK_HOME_HERE)
			take(h, c->account);
		if (peer != NOBODY)
			answer(h, c, peer);
		return;
	}
	if (peer == NOBODY || !h->peer[peer].is_linked)
		return;
	mk_list_remove(&c->node);
	c->peer = peer;
	mk_list_push(&h->sent, &c->node);
	mk_cells_add(&h->peer[peer].requests, (struct mk_cell){ c->account, age >= FORCE_AFTER });
}

void mk_homes_acquire(struct mk_homes *h, uint64_t account, void *context)
{
	struct request *c = mk_alloc(sizeof(*c)), *first = request_of(h, account);

	mk_assert(account >> 56 == 0);
	c->account = account;
	c->context = context;
	c->since = mk_env_now(h->conf.env);
	if (first != NULL) {
		c->same = first->same;
		first->same = c;
		return;
	}
	mk_map_insert(&h->requests, &c->by_account, account);
	advance(h, c);
}

static void on_answers(struct mk_homes *h, int from, struct mk_str cells)
{
	for (size_t k = 0; k < cells.n / 16; k++) {
		struct mk_cell cell = mk_cells_at(cells, k);
		struct request *c = request_of(h, cell.a);
		int peer = NOBODY;

		if (c == NULL || c->peer != from)
			continue;              /* it was sent to another peer since */
		if (cell.b == GRANT_PENDING) {
			set_pending(h, c, true);
			continue;
		}
		if (cell.b == h->hash) {
			take(h, c->account);
			answer(h, c, MK_HOME_HERE);
			continue;
		}
		for (int n = 0; n < h->peers && peer == NOBODY; n++)
			if (hash_at(h, n) == cell.b && h->peer[n].is_visible)
				peer = n;
		if (peer != NOBODY)
			answer(h, c, peer);
		else
			defer(h, c);
	}
}

/* ---- events from other nodes ---------------------------------------------------- */

static void on_shown(void *arg, const char *name, uint16_t owner)
{
	struct mk_homes *h = arg;

	for (int k = 0; k < h->peers; k++)
		if (mk_streq(h->peer[k].name, name))
			atomic_store_explicit(&h->peer_of[owner], (int16_t)k, memory_order_relaxed);
	h->parts = MK_DIRECTORY_PARTS;
}

static void on_appeared(void *arg, const struct mk_place *p)
{
	struct mk_homes *h = arg;
	struct grant *g = grant_of(h, p->account);
	struct mk_place own, other;

	if (g != NULL && g->peer == peer_at(h, p))
		grant_free(h, g);
	if (is_conflict(h, p->account, &own, &other))
		note_conflict(h, p->account);
}

void mk_homes_unlinked(struct mk_homes *h, int peer)
{
	struct peer *p = &h->peer[peer];

	p->is_linked = p->must_send_ready = false;
	mk_buf_free(&p->requests);
	mk_buf_free(&p->answers);
	defer_all(h, peer);
}

void mk_homes_linked(struct mk_homes *h, int peer)
{
	mk_homes_unlinked(h, peer);
	h->peer[peer].is_linked = true;
	h->peer[peer].must_send_ready = h->is_ready;
}

void mk_homes_changed(struct mk_homes *h, int peer, const struct mk_member *m)
{
	struct peer *p = &h->peer[peer];
	bool was = p->is_visible;

	h->peers = peer < h->peers ? h->peers : peer + 1;
	memcpy(p->name, m->name, sizeof(p->name));
	atomic_store_explicit(&p->hash, hash_of(p->name), memory_order_relaxed);
	if (p->epoch != m->epoch || m->state >= MK_MEMBER_DEAD)
		p->is_ready = false;
	p->epoch = m->epoch;
	p->is_visible = mk_member_is_visible(m);
	p->is_silent = m->state == MK_MEMBER_SUSPECT;
	if (p->is_visible == was)
		return;
	h->last_change = mk_env_now(h->conf.env);
	publish(h);
	if (p->is_visible)
		return;
	MK_LIST_EACH(n, &h->granted)
		if (MK_CONTAINER(n, struct grant, node)->peer == peer)
			grant_free(h, MK_CONTAINER(n, struct grant, node));
	defer_all(h, peer);
}

void mk_homes_receive(struct mk_homes *h, int peer, const struct mk_control *c)
{
	struct peer *p = &h->peer[peer];

	if (!p->is_linked)
		return;
	if (c->type == MK_FRAME_OWNER_REQ)
		on_requests(h, peer, c->cells);
	if (c->type != MK_FRAME_OWNER_RES)
		return;
	if (p->is_ready != (c->is_ready != 0)) {
		p->is_ready = c->is_ready != 0;
		p->new_until = h->is_ready ? mk_env_now(h->conf.env) + NEWCOMER : 0;
		publish(h);
	}
	on_answers(h, peer, c->cells);
}

/* ---- timeouts and flushing ------------------------------------------------------ */

static void change_readiness(struct mk_homes *h, bool is_ready)
{
	h->is_ready = is_ready;
	h->new_until = mk_env_now(h->conf.env) + NEWCOMER;
	for (int k = 0; k < h->peers; k++)
		h->peer[k].must_send_ready = h->peer[k].is_linked;
	publish(h);
}

void mk_homes_retire(struct mk_homes *h)
{
	h->is_retired = true;
	if (h->is_ready)
		change_readiness(h, false);
}

void mk_homes_end_retirement(struct mk_homes *h) { h->is_retired = false; }

/* A new process is ready once it has the directory entries of all peers. */
static void get_ready(struct mk_homes *h, mk_usec now)
{
	int others = 0;
	bool is_early;

	if (h->is_ready || h->is_retired || now - h->last_change < STABLE_KNOWN)
		return;
	for (int k = 0; k < h->peers; k++) {
		if (h->peer[k].is_visible && !mk_share_is_complete(h->conf.share, h->peer[k].name))
			return;
		others += h->peer[k].is_visible;
	}
	is_early = h->conf.others == 0 ? now - h->last_change < STABLE :
		others < h->conf.others && now - h->began < MISSING_WAIT;
	if (is_early)
		return;
	change_readiness(h, true);
}

static void check_requests(struct mk_homes *h, struct mk_list *list, mk_usec now, mk_usec timeout)
{
	struct mk_list due;

	mk_list_init(&due);
	MK_LIST_EACH(n, list) {
		if (now - MK_CONTAINER(n, struct request, node)->at < timeout)
			break;
		mk_list_remove(n);
		mk_list_push(&due, n);
	}
	while (!mk_list_empty(&due))
		advance(h, MK_CONTAINER(mk_list_first(&due), struct request, node));
}

static void check_grants(struct mk_homes *h, mk_usec now)
{
	MK_LIST_EACH(n, &h->granted) {
		struct grant *g = MK_CONTAINER(n, struct grant, node);

		if (now - g->at < SETTLE)
			break;
		if (g->ticket != 0)
			settled(h, g);
		else
			grant_free(h, g);
	}
}

static void check_conflicts(struct mk_homes *h, mk_usec now)
{
	MK_LIST_EACH(n, &h->conflicts) {
		struct conflict *d = MK_CONTAINER(n, struct conflict, node);
		uint64_t account = d->account;

		if (now - d->at < CONFLICT_DELAY)
			break;
		mk_list_remove(n);
		mk_free(d);
		resolve_conflict(h, account);
	}
}

/* Called for each entry of the scan. Entries of one account are adjacent. */
static bool find_conflict(const struct mk_place *p, void *arg)
{
	struct mk_homes *h = arg;
	struct mk_place own, other;

	/* Two entries in a row for one account may be a conflict. */
	if (p->account == h->account && is_conflict(h, p->account, &own, &other))
		note_conflict(h, p->account);
	h->account = p->account;
	return true;
}

static void send_cells(struct mk_homes *h, int peer, enum mk_frame_type type, struct mk_buf *cells)
{
	struct peer *p = &h->peer[peer];

	if (cells->n == 0 && !p->must_send_ready)
		return;
	while (cells->n > 0 || (type == MK_FRAME_OWNER_RES && p->must_send_ready)) {
		size_t n = cells->n < CELLS_MAX * 16 ? cells->n : CELLS_MAX * 16;

		h->out.type = type;
		h->out.is_ready = h->is_ready;
		h->out.cells = (struct mk_str){ cells->p, n };
		if (!h->conf.send(h->conf.arg, peer, &h->out))
			return;
		if (type == MK_FRAME_OWNER_RES)
			p->must_send_ready = false;
		if (n > 0)
			memmove(cells->p, cells->p + n, cells->n - n);
		cells->n -= n;
	}
	mk_buf_free(cells);
}

mk_usec mk_homes_flush(struct mk_homes *h, mk_usec now)
{
	get_ready(h, now);
	check_requests(h, &h->sent, now, UNANSWERED);
	check_requests(h, &h->deferred, now, RETRY);
	check_grants(h, now);
	check_conflicts(h, now);
	for (int k = 0; k < PARTS && h->parts > 0; k++, h->parts--)
		if (!mk_directory_part(h->conf.directory, &h->part, find_conflict, h))
			h->part = 0;
	for (int k = 0; k < h->peers; k++) {
		if (!h->peer[k].is_linked)
			continue;
		send_cells(h, k, MK_FRAME_OWNER_RES, &h->peer[k].answers);
		send_cells(h, k, MK_FRAME_OWNER_REQ, &h->peer[k].requests);
	}
	if (h->parts > 0)
		return now + PAUSE;
	return now + (mk_list_empty(&h->deferred) && mk_list_empty(&h->conflicts) ? IDLE : RETRY);
}

/* ---- life cycle ----------------------------------------------------------------- */

struct mk_homes *mk_homes_new(const struct mk_homes_conf *c)
{
	struct mk_homes *h = mk_alloc(sizeof(*h));
	struct mk_share_watch watch = { h, on_shown, on_appeared };

	h->conf = *c;
	h->conf.timeout_factor += c->timeout_factor == 0;
	h->hash = hash_of(c->name);
	h->began = h->last_change = mk_env_now(c->env);
	mk_map_init(&h->requests, has_account);
	mk_map_init(&h->grants, has_account);
	mk_list_init(&h->sent);
	mk_list_init(&h->deferred);
	mk_list_init(&h->granted);
	mk_list_init(&h->conflicts);
	h->owner = mk_share_owner(c->share);
	mk_share_watch(c->share, &watch);
	publish(h);
	return h;
}

static bool request_free(struct mk_map_node *n, void *arg)
{
	struct request *c = MK_CONTAINER(n, struct request, by_account);

	mk_map_remove(&((struct mk_homes *)arg)->requests, n);
	while (c != NULL) {
		struct request *same = c->same;

		mk_free(c);
		c = same;
	}
	return true;
}

void mk_homes_free(struct mk_homes **h)
{
	const struct mk_share_watch nobody = { 0 };

	if (*h == NULL)
		return;
	mk_share_watch((*h)->conf.share, &nobody);
	mk_map_each(&(*h)->requests, request_free, *h);
	mk_map_fini(&(*h)->requests);
	MK_LIST_EACH(n, &(*h)->granted)
		mk_free(MK_CONTAINER(n, struct grant, node));
	mk_map_fini(&(*h)->grants);
	MK_LIST_EACH(n, &(*h)->conflicts)
		mk_free(MK_CONTAINER(n, struct conflict, node));
	for (int k = 0; k < (*h)->peers; k++) {
		mk_buf_free(&(*h)->peer[k].requests);
		mk_buf_free(&(*h)->peer[k].answers);
	}
	mk_free(atomic_load(&(*h)->ready));
	mk_free(*h);
	*h = NULL;
}
