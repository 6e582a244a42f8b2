/*
 * link/mesh_test.c - membership, directory and ownership in a simulated cluster with faults
 *
 *	mesh_test [FIRST [COUNT [NODES]]]       runs COUNT seeds, starting at FIRST
 *	mesh_test stalls HOURS                  runs that many node-hours of repeated stalls
 *
 * A seed gives a plan: the number of nodes, and which faults hit them when. The nodes' views are compared
 * with the truth throughout, and again after a quiet period at the end. If they differ, the plan is minimised
 * and printed. The last line of output tells how fast a power loss was detected.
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
#define STEP     (10 * MS)             /* between two checks */
#define DETECTED   (2200 * MS)         /* until all nodes find a dead one unreachable */
#define STALL    (1000 * MS)           /* a stall this long must not look like a failure */
#define SETTLED  (12 * SECOND)         /* after the last fault, until all views are right */
#define NODES    30                    /* the maximum; at most eight by default */
#define FAULTS 10
#define PROCESSES    64                /* processes in one run              */
#define SESSIONS 40                    /* per node */
#define ACCOUNTS 100
#define REPLICATED     (150 * MS)      /* until all nodes have a change */
#define STRANGER 63                    /* the machine that sends garbage */
#define SILENCE    (1300 * MS)         /* each node sends at least once a second */
#define AGREED   (2 * SECOND)          /* until connected nodes agree on homes */
#define LAST     (7 * SECOND)          /* no logins this long before the end */

/* Each fault has its own repair: the node restarts, the cut heals. */
#define KINDS(X) \
	X(KILL, "is killed") X(POWER, "loses its power") X(LOSE_DATA, "is killed and loses its data") \
	X(LEAVE, "leaves") X(STALL_SHORT, "stalls") X(STALL_LONG, "stalls") \
	X(SLOW, "stalls repeatedly") X(CUT, "is cut off from") \
	X(ONE_WAY, "can't reach") X(SPLIT, "and half of the others are cut off from the rest") \
	X(BLACKHOLE, "has a connection that drops everything, with") X(DELAY, "is far away from") \
	X(CLONE, "has a clone") X(NOISE, "is dialled by a stranger that sends garbage")
#define KIND(id, text) id,
enum kind { KINDS(KIND) KINDS_N };
#define TEXT(id, text) text,
static const char *const texts[] = { KINDS(TEXT) };

struct fault { enum kind kind; unsigned a, b; mk_usec at, length; bool is_off; };
struct plan { uint64_t seed; unsigned nodes, n; struct fault fault[FAULTS]; };

/* One process. */
struct process {
	struct run *run;
	unsigned node, host;
	uint64_t epoch;
	struct mk_env *env;
	struct mk_mesh *mesh;                  /* NULL: it has ended          */
	mk_usec began, ended;
	mk_usec seen;                          /* when any node last saw it as alive */
	bool is_paused, is_clone, has_no_power;
	bool has_rival;                        /* another process has the same name */
	struct mk_directory *directory;
	struct mk_share *share;
	struct mk_place session[SESSIONS];
	mk_usec changed[SESSIONS];
	int sessions;
	struct people people;
	uint64_t visible, silent, linked;      /* a bit for each peer         */
	mk_usec last_frame[STRANGER + 1];      /* by peer                     */
	mk_usec disconnected[STRANGER + 1];    /* when the two were last not connected both ways */
};

struct stranger { struct mk_dice dice; struct mk_pipe *pipe; bool has_sent; };

struct run {
	struct mk_world *w;
	const struct plan *plan;
	struct process process[PROCESSES];
	struct stranger stranger[FAULTS];
	unsigned processes, strangers, starts[NODES];
	/*
	 * The end of the last fault that may make a live node look dead, and of the last one that may delay
	 * detection.
	 */
	mk_usec harm, slowness;
	mk_usec last_fault;                    /* when any fault last began or ended */
	mk_usec disconnected;                  /* when any two nodes were last not connected */
	/* when the account last had no conflict between connected nodes */
	mk_usec single[PEOPLE];
	uint64_t bytes;                        /* sent before the last second */
	char wrong[200];                       /* the first violation */
};

static mk_usec detection[100000];              /* detection times, until the last node noticed */
static unsigned detection_n;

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

static struct process *process_of(struct run *r, const char *name, uint64_t epoch)
{
	char own[16];

	for (unsigned k = 0; k < r->processes; k++) {
		if (r->process[k].epoch != epoch)
			continue;
		name_of(own, r->process[k].node);
		if (mk_streq(own, name))
			return &r->process[k];
	}
	return NULL;
}

static struct process *running(struct run *r, unsigned node)
{
	for (unsigned k = 0; k < r->processes; k++)
		if (r->process[k].node == node && r->process[k].mesh != NULL && !r->process[k].is_clone)
			return &r->process[k];
	return NULL;
}

static void set_bit(uint64_t *peers, const char *name, bool is_set)
{
	*peers = (*peers & ~(UINT64_C(1) << peer_of(name))) | (uint64_t)is_set << peer_of(name);
}

static void on_changed(void *arg, const struct mk_member *m, enum mk_member_state was)
{
	struct process *l = arg, *of = process_of(l->run, m->name, m->epoch), *holder;
	mk_usec now = mk_world_now(l->run->w);

	mk_share_changed(l->share, m);
	mk_homes_changed(l->people.homes, peer_of(m->name), m);
	set_bit(&l->visible, m->name, mk_member_is_visible(m));
	set_bit(&l->silent, m->name, m->state == MK_MEMBER_SUSPECT);
	/* Of two processes with the same name, one has no links and sees no members. */
	if (of == NULL || of->mesh == NULL || l->has_rival || of->has_rival ||
	    now - l->run->harm < 5 * SECOND)
		return;
	if (m->state == MK_MEMBER_UNREACHABLE || m->state == MK_MEMBER_DEAD)
		wrong(l->run, "node-%u takes node-%u for dead, which is alive", l->node, of->node);
	holder = running(l->run, of->node);
	if (was >= MK_MEMBER_DEAD && of->is_clone && holder != NULL && holder->began < of->began)
		wrong(l->run, "node-%u takes a clone for node-%u", l->node, of->node);
}

static void on_refused(void *arg, const char *, enum mk_refusal why)
{
	struct process *l = arg;

	l->has_rival |= why == MK_REFUSED_NAME;
}

static void on_renewed(void *arg, uint64_t epoch)
{
	struct process *l = arg;

	l->epoch = epoch;
	l->run->starts[l->node] = (unsigned)(epoch >> 32);
}

static void on_linked(void *arg, const char *name, uint64_t epoch)
{
	struct process *l = arg;

	mk_share_linked(l->share, name, epoch);
	mk_homes_linked(l->people.homes, peer_of(name));
	set_bit(&l->linked, name, true);
}

static void on_unlinked(void *arg, const char *name)
{
	struct process *l = arg;

	mk_share_unlinked(l->share, name);
	mk_homes_unlinked(l->people.homes, peer_of(name));
	set_bit(&l->linked, name, false);
}

static void on_received(void *arg, const char *name, const struct mk_control *c)
{
	struct process *l = arg;

	l->last_frame[peer_of(name)] = mk_world_now(l->run->w);
	mk_share_receive(l->share, name, c);
	mk_homes_receive(l->people.homes, peer_of(name), c);
}

static void flush(struct process *l)
{
	/* Requests wait for such a peer, which a real node would reach through a relay, or outlast. */
	if (l->visible & (l->silent | ~l->linked))
		l->people.resumed = mk_world_now(l->run->w);
	mk_homes_flush(l->people.homes, mk_env_now(l->env));
	mk_share_flush(l->share, mk_env_now(l->env));
}

static void on_writable(void *arg) { flush(arg); }

static bool send_data(void *arg, const char *to, const struct mk_control *c)
{
	struct process *l = arg;

	return mk_mesh_send(l->mesh, to, c);
}

static bool send_homes(void *arg, int peer, const struct mk_control *c)
{
	struct people *p = arg;
	struct process *l = p->arg;
	char name[16];

	name_of(name, (unsigned)peer);
	return mk_mesh_send(l->mesh, peer == STRANGER ? "stranger" : name, c);
}

/* Redirects a login to that peer. */
static void send_person(void *arg, int peer, unsigned k)
{
	struct process *of = running(((struct process *)arg)->run, (unsigned)peer);

	if (of != NULL)
		of->people.person[k].is_expected = true;
}

/* Nodes agree on membership as long as they only start, stop or stall briefly. */
static bool may_disagree(const struct plan *p)
{
	for (unsigned k = 0; k < p->n; k++)
		if (p->fault[k].kind > STALL_SHORT)
			return true;
	return false;
}

static void start(struct run *r, unsigned node, bool is_clone)
{
	struct process *l = &r->process[r->processes++];
	struct mk_mesh_conf c = { .cluster = "test", .arg = l, .changed = on_changed,
		.refused = on_refused, .renewed = on_renewed, .linked = on_linked,
		.unlinked = on_unlinked, .received = on_received, .writable = on_writable };
	struct mk_share_conf share = { .log_size = 16u << r->processes % 5, .arg = l, .send = send_data };
	char name[16], address[16], seed[NODES][16];
	const char *seeds[NODES];

	mk_assert(r->processes <= PROCESSES);
	*l = (struct process){ .run = r, .node = node, .host = is_clone ? NODES + node : node,
		.is_clone = is_clone, .began = mk_world_now(r->w) };
	l->env = mk_world_start(r->w, l->host);
	l->epoch = (uint64_t)++r->starts[node] << 32 | (mk_dice_u64(mk_world_dice(r->w)) & UINT32_MAX);
	name_of(name, node);
	mk_world_address(address, l->host);
	/* At the first start a node has two seeds. After a restart it remembers all nodes. */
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
		/* Wall clocks differ. */
		.clock = (uint32_t)(l->began / SECOND) + 1000 + node % 3 });
	mk_assert(mk_mesh_new(&c, &l->mesh) == 0);
}

static void stop(struct run *r, struct process *l, enum kind how)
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
	/* The simulated machine has closed its connections already. */
	mk_mesh_free(&m);
	mk_homes_free(&l->people.homes);
	mk_share_free(&l->share);
	mk_directory_free(&l->directory);
}

/* ---- faults --------------------------------------------------------------------- */

static void cut(struct run *r, unsigned a, unsigned b, bool is_off, bool is_both)
{
	mk_world_cut(r->w, a, b, is_off);
	if (is_both)
		mk_world_cut(r->w, b, a, is_off);
}

static void pause_process(struct process *l, bool is_paused)
{
	if (l == NULL || l->is_paused == is_paused)
		return;
	l->is_paused = is_paused;
	l->people.resumed = mk_world_now(l->run->w);
	mk_world_pause(l->env, is_paused);
}

/* Sends random bytes, the HELLO of another cluster, or a valid HELLO followed by damaged frames. */
static void send_garbage(void *node, void *link)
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
	if (!x->has_sent && mk_env_send(e, x->pipe, b.p, b.n) != 0) {
		x->has_sent = true;
		mk_env_close(e, x->pipe);
	}
	mk_buf_free(&b);
}

static void send_stranger(struct run *r, unsigned to)
{
	static const struct mk_env_events events = { .ready = send_garbage };
	struct mk_env *e = mk_world_start(r->w, STRANGER);
	struct stranger *x = &r->stranger[r->strangers++];
	char address[16];

	x->dice.seed = mk_dice_u64(mk_world_dice(r->w));
	e->events = &events;
	e->node = e;
	mk_world_address(address, to);
	x->pipe = mk_env_dial(e, address, x);
}

static bool is_left(const struct run *r, const struct fault *t, unsigned node)
{
	return (node + t->a) % r->plan->nodes < r->plan->nodes / 2;
}

/* Begins or ends the fault. Returns when to call it again, or 0. */
static mk_usec step_fault(struct run *r, struct fault *t)
{
	struct process *l = running(r, t->a);
	mk_usec now = mk_world_now(r->w), end = t->at + t->length;
	bool is_end = now >= end;

	switch (t->kind) {
	case KILL:
	case POWER:
	case LOSE_DATA:
	case LEAVE:
		if (!is_end && l != NULL) {
			pause_process(l, false);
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
		pause_process(l, !is_end);
		break;
	case SLOW:
		if (is_end || l == NULL || l->is_paused) {
			pause_process(l, false);
			return is_end ? 0 : now + mk_dice_in(mk_world_dice(r->w), 10, 1000) * MS;
		}
		pause_process(l, true);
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
	case BLACKHOLE:
		if (!is_end)
			mk_world_blackhole(r->w, t->a, t->b);
		break;
	case DELAY:
		mk_world_delay(r->w, t->a, t->b, is_end ? 0 : 50 * MS);
		mk_world_delay(r->w, t->b, t->a, is_end ? 0 : 80 * MS);
		break;
	case CLONE:
		for (unsigned k = 0; k < r->processes; k++)
			if (r->process[k].is_clone && r->process[k].node == t->a && r->process[k].mesh != NULL)
				stop(r, &r->process[k], KILL);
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
	r->last_fault = now;
	if (t->kind >= STALL_SHORT && t->kind < CLONE && r->slowness < t->at + t->length)
		r->slowness = t->at + t->length;
	if (t->kind >= STALL_LONG && t->kind != SLOW && t->kind < CLONE)
		r->harm = r->slowness;
	return is_end ? 0 : end;
}

/* ---- invariants ----------------------------------------------------------------- */

static bool knows(const struct process *l, const struct mk_place *p)
{
	struct mk_place found[SESSIONS * NODES];
	int n = mk_directory_find(l->directory, p->account, found, SESSIONS * NODES);

	while (n > 0 && (found[n - 1].resource != p->resource || found[n - 1].priority != p->priority))
		n--;
	return n > 0;
}

/* A dead node becomes unreachable in time, and its sessions disappear from lookups. */
static void check_dead_node(struct run *r, const struct process *l, struct process *of)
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
	if (now - since <= DETECTED + mk_members_strain(m) * 700 * MS)
		return;
	if (is_visible)
		wrong(r, "node-%u still sees node-%u, which is dead", l->node, of->node);
	if (of->sessions > 0 && knows(l, &of->session[0]))
		wrong(r, "node-%u still knows a session of node-%u, which is dead", l->node, of->node);
}

/* Each node sees all running nodes, and no others. */
static void compare_views(struct run *r)
{
	for (unsigned a = 0; a < r->plan->nodes; a++) {
		struct process *l = running(r, a);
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

/* Users log in, log out and change their priorities. */
static void change_sessions(struct run *r, struct process *l)
{
	struct mk_dice *d = mk_world_dice(r->w);
	int k = l->sessions > 0 ? (int)mk_dice_in(d, 0, l->sessions - 1) : 0;
	unsigned what = (unsigned)mk_dice_in(d, 0, 29);

	if (what == 0 && l->sessions < SESSIONS) {
		k = l->sessions++;
		/* home/ ignores entries with these flags. */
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

/* l has all sessions of the node `of` in its directory. */
static void check_sessions(struct run *r, const struct process *l, const struct process *of)
{
	for (int k = 0; k < of->sessions; k++)
		if (mk_world_now(r->w) - of->changed[k] >= REPLICATED && !knows(l, &of->session[k]))
			wrong(r, "node-%u does not know a session of node-%u", l->node, of->node);
}

/* No directory has additional entries. */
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

static bool is_connected(const struct run *r, const struct process *l, const struct process *of)
{
	const struct mk_member *m;
	char name[16];

	name_of(name, of->node);
	m = mk_members_find(mk_mesh_members(l->mesh), mk_strz(name));
	return m != NULL && m->epoch == of->epoch && mk_member_is_visible(m) &&
		mk_world_now(r->w) - l->last_frame[of->node] < SILENCE;
}

/* No two connected nodes own the same account. */
static void check_conflicts(struct run *r, unsigned k)
{
	mk_usec now = mk_world_now(r->w);
	bool is_double = false;

	for (unsigned a = 0; a < r->plan->nodes; a++) {
		const struct process *l = running(r, a);

		for (unsigned b = 0; l != NULL && l->people.person[k].is_open && b < a; b++) {
			const struct process *of = running(r, b);

			if (of == NULL || !of->people.person[k].is_open)
				continue;
			if (now - r->disconnected > AGREED)
				wrong(r, "node-%u and node-%u both have account %u", a, b, k);
			is_double |= now - l->disconnected[b] > AGREED;
		}
	}
	if (!is_double)
		r->single[k] = now;
	if (now - r->single[k] > AGREED)
		wrong(r, "two nodes still have account %u", k);
}

static void check_homes(struct run *r)
{
	mk_usec now = mk_world_now(r->w);

	for (unsigned a = 0; a < r->plan->nodes; a++) {
		struct process *l = running(r, a);

		for (unsigned b = 0; l != NULL && b < a; b++) {
			struct process *of = running(r, b);

			if (of == NULL || (is_connected(r, l, of) && is_connected(r, of, l)))
				continue;
			l->disconnected[b] = of->disconnected[a] = r->disconnected = now;
		}
		if (l != NULL && l->people.wrong != NULL)
			wrong(r, "somebody at node-%u %s", a, l->people.wrong);
	}
	/* Nodes notice a cut only some time after it began. */
	for (unsigned k = 0; k < r->plan->n; k++) {
		const struct fault *t = &r->plan->fault[k];

		if (t->kind >= CUT && t->kind <= BLACKHOLE && now >= t->at && now < t->at + t->length + SILENCE)
			r->disconnected = now;
	}
	for (unsigned k = 0; k < PEOPLE; k++)
		check_conflicts(r, k);
}

/* All nodes agree on the home of each account, and have no stale entries. */
static void compare_homes(struct run *r)
{
	for (unsigned k = 0; k < PEOPLE; k++) {
		int home = -1, open = 0;

		for (unsigned a = 0; a < r->plan->nodes; a++)
			open += running(r, a)->people.person[k].is_open;
		for (unsigned a = 0; a < r->plan->nodes; a++) {
			const struct process *l = running(r, a);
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

static void step_and_check(struct run *r, bool is_quiet, bool is_late)
{
	mk_usec now = mk_world_now(r->w);
	struct mk_dice *d = mk_world_dice(r->w);
	const struct process *a, *b;

	for (unsigned k = 0; k < r->processes; k++) {
		struct process *l = &r->process[k];

		if (l->mesh == NULL || l->is_paused)
			continue;
		if (!is_quiet && !l->is_clone)
			change_sessions(r, l);
		people_live(&l->people, is_late);
		flush(l);
		for (unsigned j = 0; j < r->processes; j++)
			if (r->process[j].mesh == NULL)
				check_dead_node(r, l, &r->process[j]);
	}
	check_homes(r);
	a = running(r, (unsigned)mk_dice_in(d, 0, r->plan->nodes - 1));
	b = running(r, (unsigned)mk_dice_in(d, 0, r->plan->nodes - 1));
	if (a != NULL && b != NULL && !a->has_rival && !b->has_rival &&
	    now - r->last_fault > 8 * SECOND && now - r->slowness > 8 * SECOND)
		check_sessions(r, a, b);
}

/* A healthy cluster sends little besides heartbeats: five of 17 bytes a second to each peer. */
static void check_traffic(struct run *r)
{
	uint64_t links = r->plan->nodes * (r->plan->nodes - 1), bytes = mk_world_bytes(r->w) - r->bytes;

	/* A stranger that was a member for a moment is listed in heartbeats for a minute. */
	if (r->strangers == 0 && bytes > 2 * links * 5 * 17)
		wrong(r, "%llu bytes in a quiet second", (unsigned long long)bytes);
}

static void note_times(struct run *r)
{
	for (unsigned k = 0; k < r->processes; k++) {
		const struct process *l = &r->process[k], *next = running(r, l->node);

		/* Skip cases in which a restart, not the detector, ended the old process. */
		if (l->has_no_power && l->seen > l->ended && r->slowness == 0 &&
		    next->began > l->seen + 100 * MS &&
		    detection_n < sizeof(detection) / sizeof(*detection))
			detection[detection_n++] = l->seen - l->ended;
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
	/* A third of the seeds has only harmless stalls, and a third only crashes and shutdowns. */
	enum kind first = seed % 3 == 0 ? STALL_SHORT : 0;
	enum kind last = seed % 3 == 0 ? STALL_SHORT : seed % 3 == 1 ? LEAVE : KINDS_N - 1;

	p.n = (unsigned)mk_dice_in(&d, 1, FAULTS);
	for (unsigned k = 0; k < p.n; k++) {
		struct fault *t = &p.fault[k];

		t->kind = (enum kind)mk_dice_in(&d, first, last);
		t->a = (unsigned)mk_dice_in(&d, 0, p.nodes - 1);
		t->b = (t->a + (unsigned)mk_dice_in(&d, 1, p.nodes - 1)) % p.nodes;
		t->at = mk_dice_in(&d, 5000, 30000) * MS;
		t->length = t->kind == STALL_SHORT ? mk_dice_in(&d, 10, STALL / MS) * MS :
			mk_dice_in(&d, 100, seed % 10 == 5 ? 80000 : 10000) * MS;
	}
	return p;
}

/* Returns false if an invariant was violated, which out then describes. */
static bool run(const struct plan *plan, char out[200])
{
	static struct run r;
	struct plan p = *plan;                 /* a run changes its faults */
	mk_usec next[FAULTS] = { 0 }, end = 10 * SECOND;

	memset(&r, 0, sizeof(r));
	r.plan = &p;
	r.w = mk_world_new(p.seed);
	for (unsigned k = 0; k < p.nodes; k++)
		start(&r, k, false);
	for (unsigned k = 0; k < p.n; k++) {
		next[k] = p.fault[k].at;
		end = end > next[k] + p.fault[k].length ? end : next[k] + p.fault[k].length;
	}
	end -= end % STEP;
	for (mk_usec now = 0; now < end + SETTLED && r.wrong[0] == '\0'; now += STEP) {
		mk_world_run(r.w, now);
		if (now == end + SETTLED - SECOND)
			r.bytes = mk_world_bytes(r.w);
		for (unsigned k = 0; k < p.n; k++)
			if (next[k] != 0 && now >= next[k])
				next[k] = step_fault(&r, &p.fault[k]);
		step_and_check(&r, now >= end + SETTLED - SECOND, now >= end + SETTLED - LAST);
	}
	if (r.wrong[0] == '\0') {
		compare_views(&r);
		count_sessions(&r);
		compare_homes(&r);
		check_traffic(&r);
		note_times(&r);
	}
	for (unsigned k = 0; k < r.processes; k++)
		if (r.process[k].mesh != NULL)
			stop(&r, &r.process[k], KILL);
	mk_world_free(&r.w);
	memcpy(out, r.wrong, sizeof(r.wrong));
	return r.wrong[0] == '\0';
}

/* Removes every fault that the violation does not depend on. */
static void shorten(struct plan *p, char out[200])
{
	for (unsigned k = 0; k < p->n;) {
		struct plan less = *p;
		char what[200];

		memmove(&less.fault[k], &less.fault[k + 1], (less.n - k - 1) * sizeof(*less.fault));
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
		const struct fault *t = &p->fault[k];

		printf("%8.3f to %.3f s: node-%u %s", (double)t->at / SECOND,
			(double)(t->at + t->length) / SECOND, t->a, texts[t->kind]);
		if (t->kind == CUT || t->kind == ONE_WAY || t->kind == BLACKHOLE || t->kind == DELAY)
			printf(" node-%u", t->b);
		printf("\n");
	}
	printf("%s\n\n", what);
}

/* Looks for false alarms: the only faults are stalls of 50 to 400 ms, 10 to 1000 ms apart. */
static int stalls(double hours)
{
	enum { MANY = 5, TIME = 600 };
	double done = 0;

	for (uint64_t seed = 1; done < hours; seed++) {
		struct plan p = { .seed = seed, .nodes = MANY, .n = MANY };
		char what[200];

		for (unsigned k = 0; k < MANY; k++)
			p.fault[k] = (struct fault){ .kind = SLOW, .a = k, .b = (k + 1) % MANY,
				.at = 5 * SECOND, .length = TIME * SECOND };
		if (!run(&p, what)) {
			print_plan(&p, what);
			return 1;
		}
		done += MANY * TIME / 3600.0;
	}
	printf("%.0f hours of a node that stalls repeatedly: none was declared unreachable\n", done);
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
	if (detection_n > 0) {
		const mk_usec *median = &detection[detection_n / 2], *longest = &detection[detection_n - 1];

		qsort(detection, detection_n, sizeof(*detection), by_size);
		printf("without power %u times, unreachable for all after %.2f s (median), %.2f s (longest)\n",
			detection_n, (double)*median / SECOND, (double)*longest / SECOND);
	}
	return failed > 0;
}
