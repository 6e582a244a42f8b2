/*
 * link/mesh_test.c - who is alive, in a simulated cluster where things go wrong
 *
 *	mesh_test [FIRST [COUNT [NODES]]]      runs so many seeds from that one on
 *	mesh_test stalls HOURS                 for so many hours of a node, each stands still again and again
 *
 * A seed makes a plan: how many nodes, and what happens to them at which time. All the while,
 * and at the end when everything has been well for some time, the views of the nodes are
 * compared with the truth. If they differ, the plan is made as short as possible and printed.
 * The last line tells how soon nodes without power were hidden by all others.
 */
#include <stdio.h>
#include <stdlib.h>
#include "base/assert.h"
#include "cluster/directory/share.h"
#include "cluster/home/test_people.h"
#include "cluster/link/mesh.h"
#include "cluster/sim/world.h"

#define MS       INT64_C(1000)
#define SECOND   (1000 * MS)
#define STEP     (10 * MS)             /* from one look to the next         */
#define HIDDEN   (2200 * MS)           /* a dead node, by all others        */
#define STALL    (1000 * MS)           /* does not make a node look dead    */
#define SETTLED  (12 * SECOND)         /* after the last trouble, all views are right */
#define NODES    30                    /* eight, if nobody asks for more    */
#define TROUBLES 10
#define LIVES    64                    /* processes in one run              */
#define SESSIONS 40                    /* of a node                         */
#define ACCOUNTS 100
#define TOLD     (150 * MS)            /* to all others                     */
#define STRANGER 63                    /* a machine                         */
#define HEARD    (1300 * MS)           /* each node says something every second */
#define AGREED   (2 * SECOND)          /* nodes that hear each other, on homes */
#define LAST     (7 * SECOND)          /* before the end, nobody logs in any more */

/* Each has its own end: the node is started again, the cut heals. */
#define KINDS(X) \
	X(KILL, "is killed") X(POWER, "loses its power") X(LOSE_DATA, "is killed and loses its data") \
	X(LEAVE, "leaves") X(STALL_SHORT, "stands still") X(STALL_LONG, "stands still") \
	X(SLOW, "stands still again and again") X(CUT, "is cut off from") \
	X(ONE_WAY, "can't reach") X(SPLIT, "and half of the others are cut off from the rest") \
	X(CLOG, "has a connection that swallows everything, with") X(DELAY, "is far away from") \
	X(CLONE, "has a clone") X(NOISE, "is dialled by somebody who talks nonsense")
#define KIND(id, text) id,
enum kind { KINDS(KIND) KINDS_N };
#define TEXT(id, text) text,
static const char *const texts[] = { KINDS(TEXT) };

struct trouble { enum kind kind; unsigned a, b; mk_usec at, length; bool is_off; };
struct plan { uint64_t seed; unsigned nodes, n; struct trouble trouble[TROUBLES]; };

/* One process. */
struct life {
	struct run *run;
	unsigned node, host;
	uint64_t epoch;
	struct mk_env *env;
	struct mk_mesh *mesh;                  /* NULL: it has ended          */
	mk_usec began, ended;
	mk_usec seen;                          /* by anybody, the last time   */
	bool is_paused, is_clone, has_no_power;
	bool has_rival;                        /* with the same name          */
	struct mk_directory *directory;
	struct mk_share *share;
	struct mk_place session[SESSIONS];
	mk_usec changed[SESSIONS];
	int sessions;
	struct people people;
	mk_usec heard[STRANGER + 1];           /* by peer                     */
	mk_usec deaf[STRANGER + 1];            /* when one of both did not hear the other */
};

struct stranger { struct mk_dice dice; struct mk_pipe *pipe; bool has_spoken; };

struct run {
	struct mk_world *w;
	const struct plan *plan;
	struct life life[LIVES];
	struct stranger stranger[TROUBLES];
	unsigned lives, strangers, starts[NODES];
	/* When the last trouble ends that may make a living node look dead, or slow down
	 * others who look for dead ones. */
	mk_usec harm, slowness;
	mk_usec unrest;                        /* when any trouble began or ended */
	mk_usec deaf;                          /* when any two nodes did not hear each other */
	mk_usec single[PEOPLE];                /* when no two that agree had that account */
	uint64_t bytes;                        /* sent until the last second  */
	char wrong[200];                       /* what was found first        */
};

static mk_usec hidden[100000];                 /* after so long, by the last one */
static unsigned hidden_n;

static void name_of(char out[16], unsigned node) { snprintf(out, 16, "node-%u", node); }
static int peer_of(const char *name)
{
	return strncmp(name, "node-", 5) == 0 ? (int)strtoul(name + 5, NULL, 10) : STRANGER;
}

__attribute__((format(printf, 2, 3)))
static void wrong(struct run *r, const char *fmt, ...)
{
	struct mk_buf b = { 0 };
	va_list ap;

	if (r->wrong[0] != '\0')
		return;
	va_start(ap, fmt);
	mk_buf_vprintf(&b, fmt, ap);
	va_end(ap);
	snprintf(r->wrong, sizeof(r->wrong), "%.3f s: %s", (double)mk_world_now(r->w) / SECOND, mk_buf_z(&b));
	mk_buf_free(&b);
}

static struct life *life_of(struct run *r, const char *name, uint64_t epoch)
{
	char own[16];

	for (unsigned k = 0; k < r->lives; k++) {
		if (r->life[k].epoch != epoch)
			continue;
		name_of(own, r->life[k].node);
		if (mk_streq(own, name))
			return &r->life[k];
	}
	return NULL;
}

static struct life *running(struct run *r, unsigned node)
{
	for (unsigned k = 0; k < r->lives; k++)
		if (r->life[k].node == node && r->life[k].mesh != NULL && !r->life[k].is_clone)
			return &r->life[k];
	return NULL;
}

static void on_changed(void *arg, const struct mk_member *m, enum mk_member_state was)
{
	struct life *l = arg, *of = life_of(l->run, m->name, m->epoch), *holder;
	mk_usec now = mk_world_now(l->run->w);

	mk_share_changed(l->share, m);
	mk_homes_changed(l->people.homes, peer_of(m->name), m);
	/* Of two with the same name, one has no links, and sees nobody. */
	if (of == NULL || of->mesh == NULL || l->has_rival || of->has_rival ||
	    now - l->run->harm < 5 * SECOND)
		return;
	if (m->state == MK_MEMBER_UNREACHABLE || m->state == MK_MEMBER_DEAD)
		wrong(l->run, "node-%u takes node-%u for dead, which is alive", l->node, of->node);
	holder = running(l->run, of->node);
	if (was >= MK_MEMBER_DEAD && of->is_clone && holder != NULL && holder->began < of->began)
		wrong(l->run, "node-%u takes a clone for node-%u", l->node, of->node);
}

static void on_refused(void *arg, const char *address, enum mk_refusal why)
{
	struct life *l = arg;

	(void)address;
	l->has_rival |= why == MK_REFUSED_NAME;
}

static void on_renewed(void *arg, uint64_t epoch)
{
	struct life *l = arg;

	l->epoch = epoch;
	l->run->starts[l->node] = (unsigned)(epoch >> 32);
}

static void on_linked(void *arg, const char *name, uint64_t epoch)
{
	struct life *l = arg;

	mk_share_linked(l->share, name, epoch);
	mk_homes_linked(l->people.homes, peer_of(name));
}

static void on_unlinked(void *arg, const char *name)
{
	struct life *l = arg;

	mk_share_unlinked(l->share, name);
	mk_homes_unlinked(l->people.homes, peer_of(name));
}

static void on_heard(void *arg, const char *name, const struct mk_control *c)
{
	struct life *l = arg;

	l->heard[peer_of(name)] = mk_world_now(l->run->w);
	mk_share_heard(l->share, name, c);
	mk_homes_heard(l->people.homes, peer_of(name), c);
}

static void flush(struct life *l)
{
	mk_homes_flush(l->people.homes, mk_env_now(l->env));
	mk_share_flush(l->share, mk_env_now(l->env));
}

static void on_roomy(void *arg) { flush(arg); }

static bool send_data(void *arg, const char *to, const struct mk_control *c)
{
	struct life *l = arg;

	return mk_mesh_send(l->mesh, to, c);
}

static bool send_homes(void *arg, int peer, const struct mk_control *c)
{
	struct people *p = arg;
	struct life *l = p->arg;
	char name[16];

	name_of(name, (unsigned)peer);
	return mk_mesh_send(l->mesh, peer == STRANGER ? "stranger" : name, c);
}

/* Somebody at this node is served by that one. */
static void send_person(void *arg, int peer, unsigned k)
{
	struct life *of = running(((struct life *)arg)->run, (unsigned)peer);

	if (of != NULL)
		of->people.person[k].is_expected = true;
}

/* As long as nodes only come and go, or stand still for a moment, they agree on who is there. */
static bool may_disagree(const struct plan *p)
{
	for (unsigned k = 0; k < p->n; k++)
		if (p->trouble[k].kind > STALL_SHORT)
			return true;
	return false;
}

static void start(struct run *r, unsigned node, bool is_clone)
{
	struct life *l = &r->life[r->lives++];
	struct mk_mesh_conf c = { .cluster = "test", .arg = l, .changed = on_changed,
		.refused = on_refused, .renewed = on_renewed, .linked = on_linked,
		.unlinked = on_unlinked, .received = on_heard, .writable = on_roomy };
	struct mk_share_conf share = { .log_size = 16u << r->lives % 5, .arg = l, .send = send_data };
	char name[16], address[16], seed[NODES][16];
	const char *seeds[NODES];

	mk_assert(r->lives <= LIVES);
	*l = (struct life){ .run = r, .node = node, .host = is_clone ? NODES + node : node,
		.is_clone = is_clone, .began = mk_world_now(r->w) };
	l->env = mk_world_start(r->w, l->host);
	l->epoch = (uint64_t)++r->starts[node] << 32 | (mk_dice_u64(mk_world_dice(r->w)) & UINT32_MAX);
	name_of(name, node);
	mk_world_address(address, l->host);
	/* At first two are known. Who starts again remembers all. */
	c.seeds_n = l->began == 0 ? 2 : r->plan->nodes;
	for (unsigned k = 0; k < c.seeds_n; k++) {
		mk_world_address(seed[k], k);
		seeds[k] = seed[k];
	}
	c.env = l->env;
	c.name = name;
	c.address = address;
	c.seeds = seeds;
	c.epoch = l->epoch;
	l->directory = share.directory = mk_directory_new();
	l->share = mk_share_new(&share);
	l->people.w = r->w;
	l->people.arg = l;
	l->people.send = send_person;
	l->people.keeps_all = !may_disagree(r->plan);
	people_begin(&l->people, &(struct mk_homes_conf){ .env = l->env, .directory = l->directory,
		.share = l->share, .name = name, .send = send_homes,
		/* Not all clocks are right. */
		.clock = (uint32_t)(l->began / SECOND) + 1000 + node % 3 });
	mk_assert(mk_mesh_new(&c, &l->mesh) == 0);
}

static void stop(struct run *r, struct life *l, enum kind how)
{
	struct mk_mesh *m = l->mesh;

	l->mesh = NULL;
	l->ended = mk_world_now(r->w);
	if (how == LEAVE)
		mk_mesh_leave(m);
	l->has_no_power = how == POWER;
	if (how == POWER)
		mk_world_power(r->w, l->host, false);
	else
		mk_world_kill(l->env);
	/* Its connections are no longer its own. */
	mk_mesh_free(&m);
	mk_homes_free(&l->people.homes);
	mk_share_free(&l->share);
	mk_directory_free(&l->directory);
}

/* ---- troubles ---------------------------------------------------------------- */

static void cut(struct run *r, unsigned a, unsigned b, bool is_off, bool is_both)
{
	mk_world_cut(r->w, a, b, is_off);
	if (is_both)
		mk_world_cut(r->w, b, a, is_off);
}

static void pause_life(struct life *l, bool is_paused)
{
	if (l == NULL || l->is_paused == is_paused)
		return;
	l->is_paused = is_paused;
	l->people.woke = mk_world_now(l->run->w);
	mk_world_pause(l->env, is_paused);
}

/* Bytes, a node of another cluster, or one of this cluster that then says broken things. */
static void talk_nonsense(void *node, void *link)
{
	static struct mk_control c;
	struct mk_env *e = node;
	struct stranger *x = link;
	struct mk_dice *d = &x->dice;
	struct mk_buf b = { 0 };

	c = (struct mk_control){ .type = MK_FRAME_HELLO, .minor_max = UINT32_MAX, .cluster = "test",
		.who = { MK_STR("stranger"), MK_STR("h63:5250"), 1 } };
	c.cluster[15] = mk_dice_is(d, 30);
	if (mk_dice_is(d, 80))
		mk_control_write(&b, &c);
	c.list_n = 1;
	c.list[0] = c.who;
	for (int k = 0; k < 20; k++) {
		static const enum mk_frame_type types[] = { MK_FRAME_PING, MK_FRAME_PROBE_REQ,
			MK_FRAME_ALIVE, MK_FRAME_PROBE_RES, MK_FRAME_HELLO };
		size_t at = b.n;

		c.type = types[mk_dice_in(d, 0, 4)];
		mk_control_write(&b, &c);
		if (mk_dice_is(d, 20))
			b.p[mk_dice_in(d, (int64_t)at, (int64_t)b.n - 1)] = (char)mk_dice_u64(d);
	}
	if (!x->has_spoken && mk_env_send(e, x->pipe, b.p, b.n) != 0) {
		x->has_spoken = true;
		mk_env_close(e, x->pipe);
	}
	mk_buf_free(&b);
}

static void send_stranger(struct run *r, unsigned to)
{
	static const struct mk_env_events events = { .ready = talk_nonsense };
	struct mk_env *e = mk_world_start(r->w, STRANGER);
	struct stranger *x = &r->stranger[r->strangers++];
	char address[16];

	x->dice.seed = mk_dice_u64(mk_world_dice(r->w));
	e->events = &events;
	e->node = e;
	mk_world_address(address, to);
	x->pipe = mk_env_dial(e, address, x);
}

static bool is_left(const struct run *r, const struct trouble *t, unsigned node)
{
	return (node + t->a) % r->plan->nodes < r->plan->nodes / 2;
}

/* Begins or ends it. Returns when to call it again, 0 = never. */
static mk_usec turn(struct run *r, struct trouble *t)
{
	struct life *l = running(r, t->a);
	mk_usec now = mk_world_now(r->w), end = t->at + t->length;
	bool is_end = now >= end;

	switch (t->kind) {
	case KILL:
	case POWER:
	case LOSE_DATA:
	case LEAVE:
		if (!is_end && l != NULL) {
			pause_life(l, false);
			stop(r, l, t->kind);
			t->is_off = true;
		} else if (is_end && t->is_off) {
			if (t->kind == POWER)
				mk_world_power(r->w, t->a, true);
			if (t->kind == LOSE_DATA)
				r->starts[t->a] = 0;
			start(r, t->a, false);
		}
		break;
	case STALL_SHORT:
	case STALL_LONG:
		pause_life(l, !is_end);
		break;
	case SLOW:
		if (is_end || l == NULL || l->is_paused) {
			pause_life(l, false);
			return is_end ? 0 : now + mk_dice_in(mk_world_dice(r->w), 10, 1000) * MS;
		}
		pause_life(l, true);
		end = now + mk_dice_in(mk_world_dice(r->w), 50, 400) * MS;
		break;
	case CUT:
	case ONE_WAY:
		cut(r, t->a, t->b, !is_end, t->kind == CUT);
		break;
	case SPLIT:
		for (unsigned k = 0; k < r->plan->nodes; k++)
			for (unsigned j = 0; j < k; j++)
				if (is_left(r, t, k) != is_left(r, t, j))
					cut(r, k, j, !is_end, true);
		break;
	case CLOG:
		if (!is_end)
			mk_world_clog(r->w, t->a, t->b);
		break;
	case DELAY:
		mk_world_delay(r->w, t->a, t->b, is_end ? 0 : 50 * MS);
		mk_world_delay(r->w, t->b, t->a, is_end ? 0 : 80 * MS);
		break;
	case CLONE:
		for (unsigned k = 0; k < r->lives; k++)
			if (r->life[k].is_clone && r->life[k].node == t->a && r->life[k].mesh != NULL)
				stop(r, &r->life[k], KILL);
		if (!is_end)
			start(r, t->a, true);
		break;
	case NOISE:
		if (!is_end)
			send_stranger(r, t->a);
		break;
	case KINDS_N:
		break;
	}
	r->unrest = now;
	if (t->kind >= STALL_SHORT && t->kind < CLONE && r->slowness < t->at + t->length)
		r->slowness = t->at + t->length;
	if (t->kind >= STALL_LONG && t->kind != SLOW && t->kind < CLONE)
		r->harm = r->slowness;
	return is_end ? 0 : end;
}

/* ---- what must be true ------------------------------------------------------- */

static bool knows(const struct life *l, const struct mk_place *p)
{
	struct mk_place found[SESSIONS * NODES];
	int n = mk_directory_find(l->directory, p->account, found, SESSIONS * NODES);

	while (n > 0 && (found[n - 1].resource != p->resource || found[n - 1].priority != p->priority))
		n--;
	return n > 0;
}

/* No ghosts: who is dead is hidden in time, with its sessions. */
static void look_for_ghosts(struct run *r, const struct life *l, struct life *of)
{
	const struct mk_members *m = mk_mesh_members(l->mesh);
	const struct mk_member *x;
	mk_usec now = mk_world_now(r->w), since = r->slowness > 0 ? r->slowness + 4 * SECOND : 0;
	bool is_visible;
	char name[16];

	name_of(name, of->node);
	x = mk_members_find(m, mk_strz(name));
	is_visible = x != NULL && x->epoch == of->epoch && mk_member_is_visible(x);
	if (is_visible)
		of->seen = now;
	since = since > of->ended ? since : of->ended;
	since = since > l->began ? since : l->began;
	if (now - since <= HIDDEN + mk_members_strain(m) * 700 * MS)
		return;
	if (is_visible)
		wrong(r, "node-%u still sees node-%u, which is dead", l->node, of->node);
	if (of->sessions > 0 && knows(l, &of->session[0]))
		wrong(r, "node-%u still knows a session of node-%u, which is dead", l->node, of->node);
}

/* Everybody sees everybody else who is there, and nobody else. */
static void compare_views(struct run *r)
{
	for (unsigned a = 0; a < r->plan->nodes; a++) {
		struct life *l = running(r, a);
		const struct mk_members *m = mk_mesh_members(l->mesh);
		unsigned visible = 0;

		for (unsigned b = 0; b < r->plan->nodes; b++) {
			const struct mk_member *x;
			char name[16];

			name_of(name, b);
			x = mk_members_find(m, mk_strz(name));
			if (a == b)
				continue;
			if (x == NULL || x->state != MK_MEMBER_ALIVE || !x->is_linked)
				wrong(r, "node-%u does not see node-%u", a, b);
			else if (x->epoch != running(r, b)->epoch)
				wrong(r, "node-%u sees another process than node-%u", a, b);
		}
		for (size_t k = 0; k < mk_members_count(m); k++)
			visible += mk_member_is_visible(mk_members_at(m, k));
		if (visible != r->plan->nodes - 1)
			wrong(r, "node-%u sees %u others", a, visible);
	}
}

/* ---- sessions ---------------------------------------------------------------- */

static uint64_t account_of(unsigned k) { return k * UINT64_C(0x9e3779b97f4a7c15) >> 8; }

/* People log in and out, and have other priorities. */
static void live(struct run *r, struct life *l)
{
	struct mk_dice *d = mk_world_dice(r->w);
	int k = l->sessions > 0 ? (int)mk_dice_in(d, 0, l->sessions - 1) : 0;
	unsigned what = (unsigned)mk_dice_in(d, 0, 29);

	if (what == 0 && l->sessions < SESSIONS) {
		k = l->sessions++;
		/* home/ leaves entries with such flags alone. */
		l->session[k] = (struct mk_place){ .resource = (uint32_t)mk_dice_u64(d), .flags = 7,
			.account = account_of((unsigned)mk_dice_in(d, 1, ACCOUNTS)) };
	} else if (what == 1 && l->sessions > 0) {
		mk_share_remove(l->share, &l->session[k]);
		l->session[k] = l->session[--l->sessions];
		l->changed[k] = l->changed[l->sessions];
		return;
	} else if (what != 2 || l->sessions == 0) {
		return;
	}
	l->session[k].priority = (int8_t)mk_dice_in(d, -128, 127);
	l->changed[k] = mk_world_now(r->w);
	mk_share_put(l->share, &l->session[k]);
}

/* Each session of one node is where the other looks for it. */
static void look_for_sessions(struct run *r, const struct life *l, const struct life *of)
{
	for (int k = 0; k < of->sessions; k++)
		if (mk_world_now(r->w) - of->changed[k] >= TOLD && !knows(l, &of->session[k]))
			wrong(r, "node-%u does not know a session of node-%u", l->node, of->node);
}

/* Nothing else is there. */
static void count_sessions(struct run *r)
{
	struct mk_place found[SESSIONS * NODES];
	int all = 0;

	for (unsigned k = 0; k < r->plan->nodes; k++)
		all += running(r, k)->sessions;
	for (unsigned k = 0; k < r->plan->nodes; k++) {
		int n = 0;

		for (unsigned j = 1; j <= ACCOUNTS; j++)
			n += mk_directory_find(running(r, k)->directory, account_of(j), found, SESSIONS * NODES);
		if (n != all)
			wrong(r, "node-%u knows %d sessions, but there are %d", k, n, all);
	}
}

/* ---- homes ------------------------------------------------------------------- */

static bool hears(const struct run *r, const struct life *l, const struct life *of)
{
	const struct mk_member *m;
	char name[16];

	name_of(name, of->node);
	m = mk_members_find(mk_mesh_members(l->mesh), mk_strz(name));
	return m != NULL && m->epoch == of->epoch && mk_member_is_visible(m) &&
		mk_world_now(r->w) - l->heard[of->node] < HEARD;
}

/* Nobody else that this node agrees with has the same. */
static void look_for_doubles(struct run *r, unsigned k)
{
	mk_usec now = mk_world_now(r->w);
	bool is_double = false;

	for (unsigned a = 0; a < r->plan->nodes; a++) {
		const struct life *l = running(r, a);

		for (unsigned b = 0; l != NULL && l->people.person[k].is_open && b < a; b++) {
			const struct life *of = running(r, b);

			if (of == NULL || !of->people.person[k].is_open)
				continue;
			if (now - r->deaf > AGREED)
				wrong(r, "node-%u and node-%u both have account %u", a, b, k);
			is_double |= now - l->deaf[b] > AGREED;
		}
	}
	if (!is_double)
		r->single[k] = now;
	if (now - r->single[k] > AGREED)
		wrong(r, "two nodes still have account %u", k);
}

static void look_at_homes(struct run *r)
{
	mk_usec now = mk_world_now(r->w);

	for (unsigned a = 0; a < r->plan->nodes; a++) {
		struct life *l = running(r, a);

		for (unsigned b = 0; l != NULL && b < a; b++) {
			struct life *of = running(r, b);

			if (of == NULL || (hears(r, l, of) && hears(r, of, l)))
				continue;
			l->deaf[b] = of->deaf[a] = r->deaf = now;
		}
		if (l != NULL && l->people.wrong != NULL)
			wrong(r, "somebody at node-%u %s", a, l->people.wrong);
	}
	/* They notice a while after it began. */
	for (unsigned k = 0; k < r->plan->n; k++) {
		const struct trouble *t = &r->plan->trouble[k];

		if (t->kind >= CUT && t->kind <= CLOG && now >= t->at && now < t->at + t->length + HEARD)
			r->deaf = now;
	}
	for (unsigned k = 0; k < PEOPLE; k++)
		look_for_doubles(r, k);
}

/* All nodes say the same of everybody, and know nothing else. */
static void compare_homes(struct run *r)
{
	for (unsigned k = 0; k < PEOPLE; k++) {
		int home = -1, open = 0;

		for (unsigned a = 0; a < r->plan->nodes; a++)
			open += running(r, a)->people.person[k].is_open;
		for (unsigned a = 0; a < r->plan->nodes; a++) {
			const struct life *l = running(r, a);
			int found = mk_homes_find(l->people.homes, person_account(k));
			struct mk_place p[NODES];

			found = found == MK_HOME_HERE ? (int)a : found;
			if (l->people.person[k].is_open && found != (int)a)
				wrong(r, "node-%u does not know that it has account %u", a, k);
			if (home >= 0 && found != home)
				wrong(r, "account %u is at node-%d for some, at node-%d for others", k, home, found);
			if (mk_directory_find(l->directory, person_account(k), p, NODES) != open)
				wrong(r, "node-%u does not know whether account %u is open", a, k);
			home = found;
		}
	}
}

static void live_and_look(struct run *r, bool is_quiet, bool is_late)
{
	mk_usec now = mk_world_now(r->w);
	struct mk_dice *d = mk_world_dice(r->w);
	const struct life *a, *b;

	for (unsigned k = 0; k < r->lives; k++) {
		struct life *l = &r->life[k];

		if (l->mesh == NULL || l->is_paused)
			continue;
		if (!is_quiet && !l->is_clone)
			live(r, l);
		people_live(&l->people, is_late);
		flush(l);
		for (unsigned j = 0; j < r->lives; j++)
			if (r->life[j].mesh == NULL)
				look_for_ghosts(r, l, &r->life[j]);
	}
	look_at_homes(r);
	a = running(r, (unsigned)mk_dice_in(d, 0, r->plan->nodes - 1));
	b = running(r, (unsigned)mk_dice_in(d, 0, r->plan->nodes - 1));
	if (a != NULL && b != NULL && !a->has_rival && !b->has_rival &&
	    now - r->unrest > 8 * SECOND && now - r->slowness > 8 * SECOND)
		look_for_sessions(r, a, b);
}

/* When all is well, there are heartbeats and little else: 5 a second to each, 17 bytes. */
static void weigh(struct run *r)
{
	uint64_t links = r->plan->nodes * (r->plan->nodes - 1), bytes = mk_world_bytes(r->w) - r->bytes;

	/* A stranger who was a node for a moment is accused for a minute. */
	if (r->strangers == 0 && bytes > 2 * links * 5 * 17)
		wrong(r, "%llu bytes in a quiet second", (unsigned long long)bytes);
}

static void note_times(struct run *r)
{
	for (unsigned k = 0; k < r->lives; k++) {
		const struct life *l = &r->life[k], *next = running(r, l->node);

		/* A new process also ends what others see of the old one. */
		if (l->has_no_power && l->seen > l->ended && r->slowness == 0 &&
		    next->began > l->seen + 100 * MS &&
		    hidden_n < sizeof(hidden) / sizeof(*hidden))
			hidden[hidden_n++] = l->seen - l->ended;
	}
}

static int by_size(const void *a, const void *b)
{
	mk_usec x = *(const mk_usec *)a, y = *(const mk_usec *)b;

	return (x > y) - (x < y);
}

/* ---- a run ------------------------------------------------------------------- */

static struct plan plan_of(uint64_t seed, unsigned nodes)
{
	struct mk_dice d = { seed };
	struct plan p = { .seed = seed, .nodes = nodes != 0 ? nodes : (unsigned)mk_dice_in(&d, 2, 8) };
	/* A third of the seeds knows only what must not harm, a third only deaths. */
	enum kind first = seed % 3 == 0 ? STALL_SHORT : 0;
	enum kind last = seed % 3 == 0 ? STALL_SHORT : seed % 3 == 1 ? LEAVE : KINDS_N - 1;

	p.n = (unsigned)mk_dice_in(&d, 1, TROUBLES);
	for (unsigned k = 0; k < p.n; k++) {
		struct trouble *t = &p.trouble[k];

		t->kind = (enum kind)mk_dice_in(&d, first, last);
		t->a = (unsigned)mk_dice_in(&d, 0, p.nodes - 1);
		t->b = (t->a + (unsigned)mk_dice_in(&d, 1, p.nodes - 1)) % p.nodes;
		t->at = mk_dice_in(&d, 5000, 30000) * MS;
		t->length = t->kind == STALL_SHORT ? mk_dice_in(&d, 10, STALL / MS) * MS :
			mk_dice_in(&d, 100, seed % 10 == 5 ? 80000 : 10000) * MS;
	}
	return p;
}

/* True if all went well; otherwise says what did not. */
static bool run(const struct plan *plan, char out[200])
{
	static struct run r;
	struct plan p = *plan;                 /* the troubles remember something */
	mk_usec next[TROUBLES] = { 0 }, end = 10 * SECOND;

	memset(&r, 0, sizeof(r));
	r.plan = &p;
	r.w = mk_world_new(p.seed);
	for (unsigned k = 0; k < p.nodes; k++)
		start(&r, k, false);
	for (unsigned k = 0; k < p.n; k++) {
		next[k] = p.trouble[k].at;
		end = end > next[k] + p.trouble[k].length ? end : next[k] + p.trouble[k].length;
	}
	end -= end % STEP;
	for (mk_usec now = 0; now < end + SETTLED && r.wrong[0] == '\0'; now += STEP) {
		mk_world_run(r.w, now);
		if (now == end + SETTLED - SECOND)
			r.bytes = mk_world_bytes(r.w);
		for (unsigned k = 0; k < p.n; k++)
			if (next[k] != 0 && now >= next[k])
				next[k] = turn(&r, &p.trouble[k]);
		live_and_look(&r, now >= end + SETTLED - SECOND, now >= end + SETTLED - LAST);
	}
	if (r.wrong[0] == '\0') {
		compare_views(&r);
		count_sessions(&r);
		compare_homes(&r);
		weigh(&r);
		note_times(&r);
	}
	for (unsigned k = 0; k < r.lives; k++)
		if (r.life[k].mesh != NULL)
			stop(&r, &r.life[k], KILL);
	mk_world_free(&r.w);
	memcpy(out, r.wrong, sizeof(r.wrong));
	return r.wrong[0] == '\0';
}

/* Without every trouble that the mistake does not need. */
static void shorten(struct plan *p, char out[200])
{
	for (unsigned k = 0; k < p->n;) {
		struct plan less = *p;
		char what[200];

		memmove(&less.trouble[k], &less.trouble[k + 1], (less.n - k - 1) * sizeof(*less.trouble));
		less.n--;
		if (run(&less, what)) {
			k++;
			continue;
		}
		*p = less;
		memcpy(out, what, sizeof(what));
	}
}

static void print_plan(const struct plan *p, const char *what)
{
	printf("seed %llu, %u nodes\n", (unsigned long long)p->seed, p->nodes);
	for (unsigned k = 0; k < p->n; k++) {
		const struct trouble *t = &p->trouble[k];

		printf("%8.3f to %.3f s: node-%u %s", (double)t->at / SECOND,
			(double)(t->at + t->length) / SECOND, t->a, texts[t->kind]);
		if (t->kind == CUT || t->kind == ONE_WAY || t->kind == CLOG || t->kind == DELAY)
			printf(" node-%u", t->b);
		printf("\n");
	}
	printf("%s\n\n", what);
}

/* False alarms: nothing is wrong but that nodes stand still for 50 to 400 ms, with 10 to 1000 ms between. */
static int stalls(double hours)
{
	enum { MANY = 5, TIME = 600 };
	double done = 0;

	for (uint64_t seed = 1; done < hours; seed++) {
		struct plan p = { .seed = seed, .nodes = MANY, .n = MANY };
		char what[200];

		for (unsigned k = 0; k < MANY; k++)
			p.trouble[k] = (struct trouble){ .kind = SLOW, .a = k, .b = (k + 1) % MANY,
				.at = 5 * SECOND, .length = TIME * SECOND };
		if (!run(&p, what)) {
			print_plan(&p, what);
			return 1;
		}
		done += MANY * TIME / 3600.0;
	}
	printf("%.0f hours of a node that stands still again and again: nobody was taken for dead\n", done);
	return 0;
}

int main(int argc, char **argv)
{
	if (argc == 3 && strcmp(argv[1], "stalls") == 0)
		return stalls(strtod(argv[2], NULL));

	uint64_t first = argc > 1 ? strtoull(argv[1], NULL, 10) : 1;
	uint64_t count = argc > 2 ? strtoull(argv[2], NULL, 10) : argc > 1 ? 1 : 200;
	unsigned failed = 0, nodes = argc > 3 ? (unsigned)strtoul(argv[3], NULL, 10) : 0;

	mk_assert(nodes <= NODES && nodes != 1);
	for (uint64_t seed = first; seed < first + count && failed < 1; seed++) {
		struct plan p = plan_of(seed, nodes);
		char what[200];

		if (run(&p, what))
			continue;
		failed++;
		shorten(&p, what);
		print_plan(&p, what);
	}
	printf("%llu seeds, %u failed\n", (unsigned long long)count, failed);
	if (hidden_n > 0) {
		const mk_usec *median = &hidden[hidden_n / 2], *longest = &hidden[hidden_n - 1];

		qsort(hidden, hidden_n, sizeof(*hidden), by_size);
		printf("without power %u times, hidden by all after %.2f s (median), %.2f s (longest)\n",
			hidden_n, (double)*median / SECOND, (double)*longest / SECOND);
	}
	return failed > 0;
}
