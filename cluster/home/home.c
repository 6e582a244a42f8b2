/*
 * home/home.c - registrars, claims, grants, and who gives way
 *
 * A registrar remembers what it has granted until the directory shows it. These grants stand in
 * the directory, too, where other nodes don't see them: so each look-up here follows them.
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
#define CALM       (500 * MS)          /* a new process has found all others then */
#define CALM_SOON  (50 * MS)           /* the same, if it knows how many there are */
#define MISSING    (3000 * MS)         /* then it goes on without some of those */
#define AGAIN      (50 * MS)           /* until a claim without an answer is made again */
#define UNANSWERED (4000 * MS)         /* more than SETTLE: the registrar won't answer */
#define INSIST     (1000 * MS)         /* then any node that is ready has to answer */
#define GIVE_UP    (5000 * MS)         /* then nobody is asked any more     */
#define SETTLE     (3000 * MS)         /* to end what is under way, and for the directory to show a grant */
#define HANDOVER   (150 * MS)          /* of an account to another registrar */
#define DOUBT      (200 * MS)          /* two have it, but the end of one may be under way */
#define IDLE       (250 * MS)          /* from one flush to the next        */
#define PARTS      128                 /* of the directory, in a flush      */
#define PAUSE      (5 * MS)            /* before the next of these          */
#define CELLS_MAX  4000u               /* in a frame                        */
#define ANSWERS_MAX (CELLS_MAX * 16 * 64)     /* bytes for who doesn't read */

#define NOBODY     MK_HOME_NONE        /* instead of a peer                 */
#define SOON       (-3)                /* the one that asks, but it has to wait */

/* Answers, in place of the hash of a name. */
#define ASK_AGAIN  0u
#define YOU_SOON   1u

/* In the flags of an entry: the lower, the better. Its resource is when it was claimed. */
enum right {
	HOME,
	GRANTED,                       /* soon; resource is the peer that got it */
	GIVES_WAY,                     /* and ends soon                         */
};

struct peer {
	char name[MK_NODE_NAME_MAX + 1];       /* "": never seen              */
	_Atomic uint64_t hash;                 /* of the name; any thread     */
	uint64_t epoch;
	bool is_visible, is_linked, is_ready;
	bool has_to_hear;                      /* whether this node is ready  */
	struct mk_buf claims, answers;         /* cells to send               */
};

/* Of an account; others for the same have no map node and no list node of their own. */
struct claim {
	struct mk_map_node by_account;
	struct mk_list node;                   /* in asked or later           */
	struct claim *same;
	uint64_t account;
	void *ask;
	mk_usec since, at;                     /* made; asked or put off      */
	int peer;                              /* that was asked              */
	bool is_chosen;                        /* the answer will be: here    */
};

struct grant {
	struct mk_map_node by_account;
	struct mk_list node;
	uint64_t account, ticket;              /* 0: settled                  */
	mk_usec at;
	int peer;
	bool insists;
};

struct doubt { struct mk_list node; uint64_t account; mk_usec at; };

/* The nodes that may be registrars. */
struct ready { int n; struct { uint64_t hash; int peer; } node[MK_NODES_MAX]; };

struct mk_homes {
	struct mk_homes_conf conf;
	uint64_t hash;                         /* of this node's name         */
	bool is_ready, is_retired;
	mk_usec began, calm;                   /* when a node came or went    */
	struct mk_map claims, grants;
	/* Oldest first. */
	struct mk_list asked, later, granted, doubts;
	uint8_t tickets;
	uint32_t part, parts;                  /* of the directory: the next, and how many to look at */
	uint64_t account;                      /* the last one there          */
	struct mk_control out;                 /* too large for a stack       */
	struct peer peer[MK_NODES_MAX];
	int peers;                             /* all known ones are below    */
	struct ready before;                   /* the last change             */
	mk_usec changed;
	/* any thread */
	struct ready *_Atomic ready;
	_Atomic bool is_registrar;             /* ready has this node         */
	_Atomic int16_t peer_of[MK_OWNERS];
	uint16_t owner;                        /* of grants                   */
};

static inline uint64_t mix(uint64_t x)
{
	x = (x ^ x >> 32) * UINT64_C(0xd6e8feb86659fd93);
	x = (x ^ x >> 32) * UINT64_C(0xd6e8feb86659fd93);
	return x ^ x >> 32;
}

/* The same on all nodes, whatever their versions. */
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

/* Of two entries for one account, all nodes prefer the same. */
static bool is_better(const struct mk_homes *h, const struct mk_place *a, const struct mk_place *b)
{
	if (a->flags != b->flags)
		return a->flags < b->flags;
	if (a->resource != b->resource)
		return a->resource < b->resource;
	return hash_at(h, peer_at(h, a)) < hash_at(h, peer_at(h, b));
}

/* The best entry that is not of that peer. */
static bool find(const struct mk_homes *h, uint64_t account, int but, struct mk_place *out)
{
	struct mk_place p[MK_NODES_MAX];
	bool is_found = false;

	for (int k = mk_directory_find(h->conf.directory, account, p, MK_NODES_MAX); k-- > 0;) {
		if (peer_at(h, &p[k]) == but || (is_found && !is_better(h, &p[k], out)))
			continue;
		*out = p[k];
		is_found = true;
	}
	return is_found;
}

/* The winner of a rendezvous hash: if a node goes, only its own accounts move. but: a peer that
 * can't be it, or NOBODY. */
static int winner(const struct mk_homes *h, const struct ready *r, uint64_t account, bool is_linked,
	int but)
{
	uint64_t best = 0;
	int peer = NOBODY;

	for (int k = 0; k < r->n; k++) {
		uint64_t score = mix(account ^ r->node[k].hash);

		if (score < best || r->node[k].peer == but ||
		    (is_linked && r->node[k].peer != MK_HOME_HERE &&
		    !h->peer[r->node[k].peer].is_linked))
			continue;
		best = score;
		peer = r->node[k].peer;
	}
	return peer;
}

static int registrar_of(const struct mk_homes *h, uint64_t account, bool is_linked)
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
	peer = registrar_of(h, account, false);
	return peer == NOBODY ? MK_HOME_HERE : peer;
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

bool mk_homes_is_ready(const struct mk_homes *h) { return atomic_load(&h->is_registrar); }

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
	atomic_store(&h->is_registrar, h->is_ready);
	if (old != NULL)
		mk_quiesce(mk_free, old);
	if (h->conf.moved != NULL && old != NULL)
		h->conf.moved(h->conf.arg);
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

/* Whether this node is its home, and another one is as well. */
static bool is_double(const struct mk_homes *h, uint64_t account, struct mk_place *own,
                      struct mk_place *other)
{
	return find_own(h, account, own) && own->flags == HOME &&
		find(h, account, MK_HOME_HERE, other) && other->flags == HOME;
}

static void doubt(struct mk_homes *h, uint64_t account)
{
	struct doubt *d = mk_alloc(sizeof(*d));

	d->account = account;
	d->at = mk_env_now(h->conf.env);
	mk_list_push(&h->doubts, &d->node);
}

static void take(struct mk_homes *h, uint64_t account)
{
	mk_usec age = (mk_env_now(h->conf.env) - h->began) * h->conf.timeout_factor;
	int64_t seconds = age / (1000 * MS) + h->conf.clock;
	struct mk_place p = { .account = account, .flags = HOME,
		.resource = seconds < UINT32_MAX ? (uint32_t)seconds : UINT32_MAX }, other;

	mk_share_put(h->conf.share, &p);
	if (is_double(h, account, &p, &other))
		doubt(h, account);
}

void mk_homes_adopt(struct mk_homes *h, uint64_t account) { take(h, account); }

void mk_homes_release(struct mk_homes *h, uint64_t account)
{
	struct mk_place p;

	if (find_own(h, account, &p))
		mk_share_remove(h->conf.share, &p);
}

/* Who had it first keeps it. */
static void decide(struct mk_homes *h, uint64_t account)
{
	struct mk_place own, other;

	if (!is_double(h, account, &own, &other) || is_better(h, &own, &other))
		return;
	own.flags = GIVES_WAY;
	mk_share_put(h->conf.share, &own);
	h->conf.lost(h->conf.arg, account);
}

/* ---- being the registrar ------------------------------------------------------- */

static bool has_account(const struct mk_map_node *n, const void *key, size_t key_n)
{
	(void)key;
	(void)key_n;
	(void)n;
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
		home == NOBODY ? ASK_AGAIN : home == SOON ? YOU_SOON : hash_at(h, home) });
}

/* What an earlier registrar has granted may not stand in the directory yet. */
static bool is_registrar(const struct mk_homes *h, uint64_t account, bool insists)
{
	if (!h->is_ready || insists)
		return h->is_ready;
	return registrar_of(h, account, false) == MK_HOME_HERE &&
		(mk_env_now(h->conf.env) - h->changed >= HANDOVER ||
		 winner(h, &h->before, account, false, NOBODY) == MK_HOME_HERE);
}

static void settled(struct mk_homes *h, struct grant *g)
{
	struct mk_place p;

	/* Meanwhile, another node may have become its registrar, or its home. */
	if (!is_registrar(h, g->account, g->insists) || find(h, g->account, g->peer, &p)) {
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

	/* It may have taken so long that nobody waits for it any more. */
	if (g != NULL && g->ticket == ticket)
		settled(h, g);
}

static void grant(struct mk_homes *h, uint64_t account, int peer, bool insists)
{
	struct grant *g = mk_alloc(sizeof(*g));
	struct mk_place p, was;

	g->account = account;
	g->peer = peer;
	g->insists = insists;
	g->at = mk_env_now(h->conf.env);
	h->tickets += h->tickets == UINT8_MAX ? 2 : 1;         /* never 0     */
	g->ticket = account << 8 | h->tickets;
	mk_map_insert(&h->grants, &g->by_account, account);
	mk_list_push(&h->granted, &g->node);
	p = place_of(h, g);
	mk_directory_put(h->conf.directory, &p, &was);
	reply(h, peer, account, SOON);
	h->conf.settle(h->conf.arg, account, g->ticket);
}

/* Who is to have what `from` claims. NOBODY: this node can't tell. SOON: it has been told. */
static int judge(struct mk_homes *h, int from, uint64_t account, bool insists)
{
	struct grant *g = grant_of(h, account);
	struct mk_place p;

	if (!is_registrar(h, account, insists))
		return NOBODY;
	if (g != NULL && g->peer == from) {
		/* The first answer was lost. */
		if (g->ticket == 0)
			settled(h, g);
		else
			reply(h, from, account, SOON);
		return SOON;
	}
	/* What it has itself has ended, or it would not ask. */
	if (find(h, account, from, &p))
		return p.flags == GIVES_WAY ? NOBODY : peer_at(h, &p);
	if (from == MK_HOME_HERE)
		return MK_HOME_HERE;
	if (h->conf.is_expected != NULL && h->conf.is_expected(h->conf.arg, account))
		return NOBODY;
	grant(h, account, from, insists);
	return SOON;
}

static void on_claims(struct mk_homes *h, int peer, struct mk_str cells)
{
	for (size_t k = 0; k < cells.n / 16 && h->peer[peer].answers.n < ANSWERS_MAX; k++) {
		struct mk_cell c = mk_cells_at(cells, k);
		int home;

		if (c.a >> 56 != 0)
			continue;
		home = judge(h, peer, c.a, c.b != 0);
		if (home != SOON)
			reply(h, peer, c.a, home);
	}
}

/* ---- claims of this node ------------------------------------------------------- */

static struct claim *claim_of(const struct mk_homes *h, uint64_t account)
{
	struct mk_map_node *n = mk_map_find(&h->claims, account, NULL, 0);

	return n == NULL ? NULL : MK_CONTAINER(n, struct claim, by_account);
}

/* Whether this node treats the account as its own already. */
static void choose(struct mk_homes *h, struct claim *c, bool is_chosen)
{
	struct mk_place p = { .account = c->account, .owner = h->owner, .flags = GRANTED,
		.resource = (uint32_t)MK_HOME_HERE }, was;

	if (is_chosen)
		mk_directory_put(h->conf.directory, &p, &was);
	else if (c->is_chosen)
		mk_directory_remove(h->conf.directory, &p, &was);
	c->is_chosen = is_chosen;
}

static void answer(struct mk_homes *h, struct claim *c, int home)
{
	choose(h, c, false);
	mk_list_remove(&c->node);
	mk_map_remove(&h->claims, &c->by_account);
	while (c != NULL) {
		struct claim *same = c->same;

		h->conf.answered(h->conf.arg, c->ask, home);
		mk_free(c);
		c = same;
	}
}

static void put_off(struct mk_homes *h, struct claim *c)
{
	choose(h, c, false);
	mk_list_remove(&c->node);
	c->peer = NOBODY;
	c->at = mk_env_now(h->conf.env);
	mk_list_push(&h->later, &c->node);
}

/* That peer won't answer. */
static void put_off_all(struct mk_homes *h, int peer)
{
	MK_LIST_EACH(n, &h->asked)
		if (MK_CONTAINER(n, struct claim, node)->peer == peer)
			put_off(h, MK_CONTAINER(n, struct claim, node));
}

/* Answers it, asks for it, or puts it off. */
static void pursue(struct mk_homes *h, struct claim *c)
{
	mk_usec age = mk_env_now(h->conf.env) - c->since;
	struct mk_place p;
	int peer;

	put_off(h, c);
	if (find(h, c->account, NOBODY, &p) && p.flags != GIVES_WAY) {
		answer(h, c, peer_at(h, &p));
		return;
	}
	/* What gives way here has to end first. */
	if (find_own(h, c->account, &p))
		return;
	peer = registrar_of(h, c->account, age >= INSIST);
	if (age >= GIVE_UP || peer == MK_HOME_HERE) {
		peer = age >= GIVE_UP ? MK_HOME_HERE : judge(h, MK_HOME_HERE, c->account, age >= INSIST);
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
	mk_list_push(&h->asked, &c->node);
	mk_cells_add(&h->peer[peer].claims, (struct mk_cell){ c->account, age >= INSIST });
}

void mk_homes_acquire(struct mk_homes *h, uint64_t account, void *ask)
{
	struct claim *c = mk_alloc(sizeof(*c)), *first = claim_of(h, account);

	mk_assert(account >> 56 == 0);
	c->account = account;
	c->ask = ask;
	c->since = mk_env_now(h->conf.env);
	if (first != NULL) {
		c->same = first->same;
		first->same = c;
		return;
	}
	mk_map_insert(&h->claims, &c->by_account, account);
	pursue(h, c);
}

static void on_homes(struct mk_homes *h, int from, struct mk_str cells)
{
	for (size_t k = 0; k < cells.n / 16; k++) {
		struct mk_cell cell = mk_cells_at(cells, k);
		struct claim *c = claim_of(h, cell.a);
		int peer = NOBODY;

		if (c == NULL || c->peer != from)
			continue;              /* it has asked another one since      */
		if (cell.b == YOU_SOON) {
			choose(h, c, true);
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
			put_off(h, c);
	}
}

/* ---- what others tell ---------------------------------------------------------- */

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
	if (is_double(h, p->account, &own, &other))
		doubt(h, p->account);
}

void mk_homes_unlinked(struct mk_homes *h, int peer)
{
	struct peer *p = &h->peer[peer];

	p->is_linked = p->has_to_hear = false;
	mk_buf_free(&p->claims);
	mk_buf_free(&p->answers);
	put_off_all(h, peer);
}

void mk_homes_linked(struct mk_homes *h, int peer)
{
	mk_homes_unlinked(h, peer);
	h->peer[peer].is_linked = true;
	h->peer[peer].has_to_hear = h->is_ready;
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
	if (p->is_visible == was)
		return;
	h->calm = mk_env_now(h->conf.env);
	publish(h);
	if (p->is_visible)
		return;
	MK_LIST_EACH(n, &h->granted)
		if (MK_CONTAINER(n, struct grant, node)->peer == peer)
			grant_free(h, MK_CONTAINER(n, struct grant, node));
	put_off_all(h, peer);
}

void mk_homes_heard(struct mk_homes *h, int peer, const struct mk_control *c)
{
	struct peer *p = &h->peer[peer];

	if (!p->is_linked)
		return;
	if (c->type == MK_FRAME_OWNER_REQ)
		on_claims(h, peer, c->cells);
	if (c->type != MK_FRAME_OWNER_RES)
		return;
	if (p->is_ready != (c->is_ready != 0)) {
		p->is_ready = c->is_ready != 0;
		publish(h);
	}
	on_homes(h, peer, c->cells);
}

/* ---- time ---------------------------------------------------------------------- */

static void change_readiness(struct mk_homes *h, bool is_ready)
{
	h->is_ready = is_ready;
	for (int k = 0; k < h->peers; k++)
		h->peer[k].has_to_hear = h->peer[k].is_linked;
	publish(h);
}

void mk_homes_retire(struct mk_homes *h)
{
	h->is_retired = true;
	if (h->is_ready)
		change_readiness(h, false);
}

/* A new process is ready once it knows all that the others have told. */
static void get_ready(struct mk_homes *h, mk_usec now)
{
	int others = 0;

	if (h->is_ready || h->is_retired || now - h->calm < CALM_SOON)
		return;
	for (int k = 0; k < h->peers; k++) {
		if (h->peer[k].is_visible && !mk_share_is_complete(h->conf.share, h->peer[k].name))
			return;
		others += h->peer[k].is_visible;
	}
	if (h->conf.others == 0 ? now - h->calm < CALM : others < h->conf.others && now - h->began < MISSING)
		return;
	change_readiness(h, true);
}

static void look_at_claims(struct mk_homes *h, struct mk_list *list, mk_usec now, mk_usec timeout_factor)
{
	struct mk_list due;

	mk_list_init(&due);
	MK_LIST_EACH(n, list) {
		if (now - MK_CONTAINER(n, struct claim, node)->at < timeout_factor)
			break;
		mk_list_remove(n);
		mk_list_push(&due, n);
	}
	while (!mk_list_empty(&due))
		pursue(h, MK_CONTAINER(mk_list_first(&due), struct claim, node));
}

static void look_at_grants(struct mk_homes *h, mk_usec now)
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

static void look_at_doubts(struct mk_homes *h, mk_usec now)
{
	MK_LIST_EACH(n, &h->doubts) {
		struct doubt *d = MK_CONTAINER(n, struct doubt, node);
		uint64_t account = d->account;

		if (now - d->at < DOUBT)
			break;
		mk_list_remove(n);
		mk_free(d);
		decide(h, account);
	}
}

/* Entries of one account follow each other. */
static bool compare(const struct mk_place *p, void *arg)
{
	struct mk_homes *h = arg;
	struct mk_place own, other;

	/* The entry before this one was for the same account. */
	if (p->account == h->account && is_double(h, p->account, &own, &other))
		doubt(h, p->account);
	h->account = p->account;
	return true;
}

static void send_cells(struct mk_homes *h, int peer, enum mk_frame_type type, struct mk_buf *cells)
{
	struct peer *p = &h->peer[peer];

	if (cells->n == 0 && !p->has_to_hear)
		return;
	while (cells->n > 0 || (type == MK_FRAME_OWNER_RES && p->has_to_hear)) {
		size_t n = cells->n < CELLS_MAX * 16 ? cells->n : CELLS_MAX * 16;

		h->out.type = type;
		h->out.is_ready = h->is_ready;
		h->out.cells = (struct mk_str){ cells->p, n };
		if (!h->conf.send(h->conf.arg, peer, &h->out))
			return;
		if (type == MK_FRAME_OWNER_RES)
			p->has_to_hear = false;
		if (n > 0)
			memmove(cells->p, cells->p + n, cells->n - n);
		cells->n -= n;
	}
	mk_buf_free(cells);
}

mk_usec mk_homes_flush(struct mk_homes *h, mk_usec now)
{
	get_ready(h, now);
	look_at_claims(h, &h->asked, now, UNANSWERED);
	look_at_claims(h, &h->later, now, AGAIN);
	look_at_grants(h, now);
	look_at_doubts(h, now);
	for (int k = 0; k < PARTS && h->parts > 0; k++, h->parts--)
		if (!mk_directory_part(h->conf.directory, &h->part, compare, h))
			h->part = 0;
	for (int k = 0; k < h->peers; k++) {
		if (!h->peer[k].is_linked)
			continue;
		send_cells(h, k, MK_FRAME_OWNER_RES, &h->peer[k].answers);
		send_cells(h, k, MK_FRAME_OWNER_REQ, &h->peer[k].claims);
	}
	if (h->parts > 0)
		return now + PAUSE;
	return now + (mk_list_empty(&h->later) && mk_list_empty(&h->doubts) ? IDLE : AGAIN);
}

/* ---- the whole ----------------------------------------------------------------- */

struct mk_homes *mk_homes_new(const struct mk_homes_conf *c)
{
	struct mk_homes *h = mk_alloc(sizeof(*h));
	struct mk_share_watch watch = { h, on_shown, on_appeared };

	h->conf = *c;
	h->conf.timeout_factor += c->timeout_factor == 0;
	h->hash = hash_of(c->name);
	h->began = h->calm = mk_env_now(c->env);
	mk_map_init(&h->claims, has_account);
	mk_map_init(&h->grants, has_account);
	mk_list_init(&h->asked);
	mk_list_init(&h->later);
	mk_list_init(&h->granted);
	mk_list_init(&h->doubts);
	h->owner = mk_share_owner(c->share);
	mk_share_watch(c->share, &watch);
	publish(h);
	return h;
}

static bool claim_free(struct mk_map_node *n, void *arg)
{
	struct claim *c = MK_CONTAINER(n, struct claim, by_account);

	mk_map_remove(&((struct mk_homes *)arg)->claims, n);
	while (c != NULL) {
		struct claim *same = c->same;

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
	mk_map_each(&(*h)->claims, claim_free, *h);
	mk_map_fini(&(*h)->claims);
	MK_LIST_EACH(n, &(*h)->granted)
		mk_free(MK_CONTAINER(n, struct grant, node));
	mk_map_fini(&(*h)->grants);
	MK_LIST_EACH(n, &(*h)->doubts)
		mk_free(MK_CONTAINER(n, struct doubt, node));
	for (int k = 0; k < (*h)->peers; k++) {
		mk_buf_free(&(*h)->peer[k].claims);
		mk_buf_free(&(*h)->peer[k].answers);
	}
	mk_free(atomic_load(&(*h)->ready));
	mk_free(*h);
	*h = NULL;
}
