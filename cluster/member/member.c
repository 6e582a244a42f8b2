/*
 * member/member.c - heartbeats, suspicion and indirect probes
 *
 * SWIM with the corrections of Lifeguard, for a full mesh. Each heartbeat lists all nodes that its sender
 * suspects (accuses). So an accusation is repeated while its cause lasts, and is known before this node's own
 * suspicion begins. Accusations only shorten a suspicion: a node that this one or a witness receives frames
 * from is alive, whatever others report.
 */
#include "base/assert.h"
#include "cluster/member/member.h"
#include "base/ban.h"

#define MS           INT64_C(1000)
#define TICK         (50 * MS)         /* with a jitter of a tenth */
#define TICKS_PER_HEARTBEAT 4
#define PROBE_AFTER          (450 * MS) /* two heartbeats are missing: ask other nodes */
#define PROBE_INTERVAL    (200 * MS)
#define SUSPECT_AFTER         (700 * MS) /* without a frame or a witness */
#define NAME_GRACE        (400 * MS)   /* longer, before another process may take its name */
#define GRACE        (60000 * MS)      /* from UNREACHABLE to DEAD          */
#define FORGET       (3600000 * MS)
#define LATE         (300 * MS)        /* a tick this late raises the strain */
#define STALLED       (500 * MS)       /* after such a stall, silence proves nothing */
#define STRAIN_MAX   8
#define STRAIN_ENDS  (2000 * MS)       /* the strain falls by one after this long */
#define WITNESSES    3                 /* probed at a time */
#define ACCUSERS     3                 /* more do not shorten a suspicion further */
#define LONG_AGO     (INT64_MIN / 2)

/*
 * How long a node stays SUSPECT, by possible and actual accusers: 4 s - 3.25 s * ln(actual + 1) / ln(possible
 * + 1).
 */
static const mk_usec suspect_time[ACCUSERS + 1][ACCUSERS + 1] = {
	{ 750 * MS },
	{ 4000 * MS, 750 * MS },
	{ 4000 * MS, 1949 * MS, 750 * MS },
	{ 4000 * MS, 2375 * MS, 1424 * MS, 750 * MS },
};

/* A set of members, by their slots. */
struct set { uint64_t bits[MK_NODES_MAX / 64]; };

struct entry {
	struct mk_member m;
	mk_usec last_frame;            /* when a frame from it last arrived */
	mk_usec witnessed;             /* when another node last received one */
	/* when its machine refused a connection; earlier witnesses don't count */
	mk_usec gone;
	mk_usec probed;
	int witness;                   /* slot of the last witness; -1: none */
	struct set accusers;           /* by their last heartbeat               */
	struct set deniers;            /* were probed, and don't reach it */
};

struct mk_members {
	struct mk_members_conf conf;
	struct entry *slot[MK_NODES_MAX];
	size_t count;
	mk_usec extra_time;            /* added to each suspicion */
	mk_usec tick;                  /* when the next one is due */
	unsigned ticks;
	mk_usec resumed;               /* when the last stall of this process ended */
	mk_usec accused;               /* when another node last accused this one */
	unsigned strain;
	mk_usec strained;              /* when the strain last changed */
	struct mk_control out;         /* too large for the stack */
};

static bool has(const struct set *s, int k) { return s->bits[k / 64] >> k % 64 & 1; }
static void put(struct set *s, int k, bool is_in)
{
	uint64_t bit = UINT64_C(1) << k % 64;

	s->bits[k / 64] = is_in ? s->bits[k / 64] | bit : s->bits[k / 64] & ~bit;
}

struct mk_members *mk_members_new(const struct mk_members_conf *c)
{
	struct mk_members *m = mk_alloc(sizeof(*m));

	m->conf = *c;
	m->tick = m->strained = mk_env_now(c->env);
	m->resumed = m->accused = LONG_AGO;
	return m;
}

void mk_members_free(struct mk_members **m)
{
	if (*m == NULL)
		return;
	for (int k = 0; k < MK_NODES_MAX; k++)
		mk_free((*m)->slot[k]);
	mk_free(*m);
	*m = NULL;
}

static int slot_of(const struct mk_members *m, struct mk_str name)
{
	for (int k = 0; k < MK_NODES_MAX; k++)
		if (m->slot[k] != NULL && mk_str_eqz(name, m->slot[k]->m.name))
			return k;
	return -1;
}

/* Returns NULL unless name and epoch both match. */
static struct entry *entry_of(const struct mk_members *m, const struct mk_who *who)
{
	int k = slot_of(m, who->name);

	return k >= 0 && m->slot[k]->m.epoch == who->epoch ? m->slot[k] : NULL;
}

const struct mk_member *mk_members_find(const struct mk_members *m, struct mk_str name)
{
	int k = slot_of(m, name);

	return k < 0 ? NULL : &m->slot[k]->m;
}

size_t mk_members_count(const struct mk_members *m) { return m->count; }

const struct mk_member *mk_members_at(const struct mk_members *m, size_t k)
{
	int at = 0;

	mk_assert(k < m->count);
	for (;; at++)
		if (m->slot[at] != NULL && k-- == 0)
			return &m->slot[at]->m;
}

unsigned mk_members_strain(const struct mk_members *m) { return m->strain; }

static void strain(struct mk_members *m, mk_usec now)
{
	if (m->strain < STRAIN_MAX)
		m->strain++;
	m->strained = now;
}

static void change(struct mk_members *m, struct entry *e, enum mk_member_state state)
{
	enum mk_member_state was = e->m.state;

	if (was == state)
		return;
	e->m.state = state;
	e->m.since = mk_env_now(m->conf.env);
	m->conf.changed(m->conf.arg, &e->m, was);
}

static mk_usec latest(mk_usec a, mk_usec b) { return a > b ? a : b; }

/* A node that stalls itself gives others more time. */
static mk_usec suspect_after(const struct mk_members *m) { return SUSPECT_AFTER * (1 + m->strain); }

/* True if frames from it arrive directly. */
static bool is_reachable(const struct mk_members *m, const struct entry *e, mk_usec now)
{
	return e->m.is_linked && mk_member_is_visible(&e->m) &&
		now - latest(e->last_frame, m->resumed) < suspect_after(m);
}

bool mk_members_is_silent(const struct mk_members *m, struct mk_str name)
{
	int k = slot_of(m, name);

	return k >= 0 && !is_reachable(m, m->slot[k], mk_env_now(m->conf.env));
}

const struct mk_member *mk_members_between(const struct mk_members *m, struct mk_str name)
{
	int k = slot_of(m, name);
	const struct entry *e = k >= 0 && mk_member_is_visible(&m->slot[k]->m) ? m->slot[k] : NULL;
	const struct mk_member *found = NULL;
	mk_usec now = mk_env_now(m->conf.env);
	unsigned jitter, count = 0;

	/* Choose at random, so that a retry may find a better relay, and the load is shared. */
	for (int y = 0; y < MK_NODES_MAX; y++) {
		if (y == k || m->slot[y] == NULL || !is_reachable(m, m->slot[y], now) ||
		    (e != NULL && has(&e->accusers, y)))
			continue;
		mk_env_random(m->conf.env, &jitter, sizeof(jitter));
		if (jitter % ++count == 0)
			found = &m->slot[y]->m;
	}
	return found;
}

/* ---- links ------------------------------------------------------------------- */

enum mk_refusal mk_members_judge(const struct mk_members *m, const struct mk_who *who,
                                 uint64_t *known_epoch_out)
{
	int k = slot_of(m, who->name);
	const struct entry *e = k < 0 ? NULL : m->slot[k];
	mk_usec now = mk_env_now(m->conf.env);

	if (e == NULL)
		return m->count < MK_NODES_MAX - 1 ? MK_REFUSED_NOT : MK_REFUSED_FULL;
	*known_epoch_out = e->m.epoch;
	/* A process that has left may still have had a dial in progress. */
	if (who->epoch == e->m.epoch)
		return e->m.state == MK_MEMBER_LEFT ? MK_REFUSED_EPOCH : MK_REFUSED_NOT;
	/* A process that stalls briefly keeps its name. */
	if (mk_member_is_visible(&e->m) && (now - e->witnessed < SUSPECT_AFTER ||
	    (e->m.is_linked && now - latest(e->last_frame, m->resumed) < suspect_after(m) + NAME_GRACE)))
		return MK_REFUSED_NAME;
	return who->epoch < e->m.epoch ? MK_REFUSED_EPOCH : MK_REFUSED_NOT;
}

/* Slot k has a new process, or none. Drops what the old one reported about others. */
static void forget_reports(struct mk_members *m, int k)
{
	for (int x = 0; x < MK_NODES_MAX; x++) {
		if (m->slot[x] == NULL)
			continue;
		put(&m->slot[x]->accusers, k, false);
		put(&m->slot[x]->deniers, k, false);
		if (m->slot[x]->witness == k)
			m->slot[x]->witness = -1;
	}
}

static struct entry *add(struct mk_members *m, const struct mk_who *who)
{
	struct entry *e = mk_alloc(sizeof(*e));
	int k = 0;

	while (m->slot[k] != NULL)
		k++;
	m->slot[k] = e;
	m->count++;
	memcpy(e->m.name, who->name.p, who->name.n);
	e->m.state = MK_MEMBER_DEAD;
	return e;
}

void mk_members_linked(struct mk_members *m, const struct mk_who *who)
{
	int k = slot_of(m, who->name);
	struct entry *e = k < 0 ? add(m, who) : m->slot[k];

	if (k < 0 || e->m.epoch != who->epoch) {
		if (e->m.state != MK_MEMBER_LEFT)
			change(m, e, MK_MEMBER_DEAD);
		if (k >= 0)
			forget_reports(m, k);
		e->accusers = e->deniers = (struct set){ 0 };
		e->m.epoch = who->epoch;
		e->witnessed = e->gone = e->probed = LONG_AGO;
		e->witness = -1;
	}
	e->m.is_linked = true;
	e->last_frame = mk_env_now(m->conf.env);
	change(m, e, MK_MEMBER_ALIVE);
}

void mk_members_unlinked(struct mk_members *m, struct mk_str name)
{
	int k = slot_of(m, name);

	if (k >= 0)
		m->slot[k]->m.is_linked = false;
}

void mk_members_gone(struct mk_members *m, struct mk_str name)
{
	int k = slot_of(m, name);
	struct entry *e = k < 0 ? NULL : m->slot[k];

	/* This counts once. If a witness reaches the node later, only our route to it is blocked. */
	if (e == NULL || e->m.is_linked || e->gone >= e->last_frame)
		return;
	e->gone = mk_env_now(m->conf.env);
	e->last_frame = e->witnessed = LONG_AGO;
	if (mk_member_is_visible(&e->m))
		change(m, e, MK_MEMBER_UNREACHABLE);
}

/* ---- messages ---------------------------------------------------------------- */

static void heartbeat(struct mk_members *m)
{
	m->out.type = MK_FRAME_PING;
	m->out.list_n = 0;
	for (int k = 0; k < MK_NODES_MAX; k++) {
		const struct entry *e = m->slot[k];

		if (e != NULL && (e->m.state == MK_MEMBER_SUSPECT || e->m.state == MK_MEMBER_UNREACHABLE))
			m->out.list[m->out.list_n++] = (struct mk_who){
				.name = mk_strz(e->m.name), .epoch = e->m.epoch };
	}
	m->ticks = 0;
	m->conf.send(m->conf.arg, NULL, &m->out);
}

static void on_ping(struct mk_members *m, int from, const struct mk_control *c, mk_usec now)
{
	bool is_new = false;

	for (int k = 0; k < MK_NODES_MAX; k++)
		if (m->slot[k] != NULL)
			put(&m->slot[k]->accusers, from, false);
	for (uint32_t n = 0; n < c->list_n; n++) {
		struct entry *e = entry_of(m, &c->list[n]);

		if (e != NULL)
			put(&e->accusers, from, true);
		if (mk_str_eqz(c->list[n].name, m->conf.name)) {
			is_new = now - m->accused >= SUSPECT_AFTER;
			m->accused = now;
		}
	}
	/* Refute the accusation at once. It may be caused by a stall here, so raise the strain too. */
	if (is_new) {
		strain(m, now);
		heartbeat(m);
	}
}

static void on_probe(struct mk_members *m, int from, const struct mk_control *c, mk_usec now)
{
	const struct entry *e = entry_of(m, &c->who);
	mk_usec age = e != NULL ? now - e->last_frame : INT64_MAX;

	/* After a stall of its own, this node can't tell whether the other one was silent. */
	if (age >= SUSPECT_AFTER && now - m->resumed < SUSPECT_AFTER)
		return;
	m->out.type = MK_FRAME_PROBE_RES;
	m->out.who = c->who;
	m->out.age_ms = age / MS < UINT32_MAX ? (uint32_t)(age / MS) : UINT32_MAX;
	m->conf.send(m->conf.arg, &m->slot[from]->m, &m->out);
}

static void on_probe_result(struct mk_members *m, int from, const struct mk_control *c, mk_usec now)
{
	struct entry *e = entry_of(m, &c->who);
	mk_usec when = now - c->age_ms * MS;

	if (e == NULL)
		return;
	put(&e->deniers, from, c->age_ms * MS >= SUSPECT_AFTER);
	if (c->age_ms * MS < SUSPECT_AFTER && when > latest(e->witnessed, e->gone)) {
		e->witnessed = when;
		e->witness = from;
	}
}

void mk_members_receive(struct mk_members *m, struct mk_str name, const struct mk_control *c)
{
	int from = slot_of(m, name);
	mk_usec now = mk_env_now(m->conf.env);

	if (from < 0 || m->slot[from]->m.state == MK_MEMBER_LEFT)
		return;
	m->slot[from]->last_frame = now;
	change(m, m->slot[from], MK_MEMBER_ALIVE);
	if (c == NULL)
		return;
	if (c->type == MK_FRAME_PING)
		on_ping(m, from, c, now);
	else if (c->type == MK_FRAME_PROBE_REQ)
		on_probe(m, from, c, now);
	else if (c->type == MK_FRAME_PROBE_RES)
		on_probe_result(m, from, c, now);
	else if (c->type == MK_FRAME_LEAVE)
		change(m, m->slot[from], MK_MEMBER_LEFT);
}

/* Asks other nodes about slot k: the last witness first, then any that have not denied reaching it. */
static void probe(struct mk_members *m, int k, mk_usec now)
{
	struct entry *e = m->slot[k];
	unsigned begin, probed = 0;

	e->probed = now;
	/* Those that denied it may have a link to it again by now. */
	if (e->m.state == MK_MEMBER_UNREACHABLE)
		e->deniers = (struct set){ 0 };
	mk_env_random(m->conf.env, &begin, sizeof(begin));
	m->out.type = MK_FRAME_PROBE_REQ;
	m->out.who = (struct mk_who){ .name = mk_strz(e->m.name), .epoch = e->m.epoch };
	for (int n = -1; n < MK_NODES_MAX && probed < WITNESSES; n++) {
		int y = n < 0 ? e->witness : (int)((begin + (unsigned)n) % MK_NODES_MAX);

		if (y < 0 || y == k || m->slot[y] == NULL || !is_reachable(m, m->slot[y], now) ||
		    (n >= 0 && (y == e->witness || has(&e->accusers, y) || has(&e->deniers, y))))
			continue;
		m->conf.send(m->conf.arg, &m->slot[y]->m, &m->out);
		probed++;
	}
}

/* ---- timers --------------------------------------------------------------------- */

void mk_members_set_extra_time(struct mk_members *m, mk_usec time) { m->extra_time = time; }

static mk_usec suspect_time_of(const struct mk_members *m, int k, mk_usec now)
{
	const struct entry *e = m->slot[k];
	unsigned could = 0, did = 0;

	for (int y = 0; y < MK_NODES_MAX; y++) {
		if (y == k || m->slot[y] == NULL || !is_reachable(m, m->slot[y], now))
			continue;
		could++;
		did += has(&e->accusers, y) || has(&e->deniers, y);
	}
	could = could < ACCUSERS ? could : ACCUSERS;
	return suspect_time[could][did < could ? did : could] + m->extra_time;
}

/* Returns true if a heartbeat should announce a new suspicion at once. */
static bool check_member(struct mk_members *m, int k, mk_usec now)
{
	struct entry *e = m->slot[k];
	mk_usec silence = now - latest(m->resumed, latest(e->last_frame, e->witnessed));

	if (e->m.state >= MK_MEMBER_DEAD) {
		if (now - e->m.since >= FORGET && !e->m.is_linked) {
			forget_reports(m, k);
			mk_free(e);
			m->slot[k] = NULL;
			m->count--;
		}
		return false;
	}
	if (now - latest(m->resumed, e->last_frame) >= PROBE_AFTER && now - e->probed >= PROBE_INTERVAL)
		probe(m, k, now);
	if (silence < suspect_after(m)) {
		/*
		 * After a stall of this process, unreachable nodes stay so until a frame or a witness
		 * arrives.
		 */
		if (e->m.state == MK_MEMBER_SUSPECT ||
		    now - latest(e->last_frame, e->witnessed) < suspect_after(m))
			change(m, e, MK_MEMBER_ALIVE);
		return false;
	}
	if (e->m.state == MK_MEMBER_ALIVE) {
		change(m, e, MK_MEMBER_SUSPECT);
		return true;
	}
	if (e->m.state == MK_MEMBER_SUSPECT && now - e->m.since >= suspect_time_of(m, k, now))
		change(m, e, MK_MEMBER_UNREACHABLE);
	else if (e->m.state == MK_MEMBER_UNREACHABLE && now - e->m.since >= GRACE)
		change(m, e, MK_MEMBER_DEAD);
	return false;
}

bool mk_members_are_healthy(const struct mk_members *m)
{
	mk_usec since = mk_env_now(m->conf.env) + TICKS_PER_HEARTBEAT * TICK - PROBE_AFTER;

	for (int k = 0; k < MK_NODES_MAX; k++) {
		const struct entry *e = m->slot[k];

		if (e != NULL && (e->m.state != MK_MEMBER_ALIVE || e->last_frame < since))
			return false;
	}
	return m->strain == 0;
}

mk_usec mk_members_run(struct mk_members *m, bool may_skip)
{
	mk_usec now = mk_env_now(m->conf.env), late = now - m->tick;
	bool is_urgent = false;
	uint16_t jitter;

	if (late < 0)
		return m->tick;
	if (late >= LATE)
		strain(m, now);
	else if (m->strain > 0 && now - m->strained >= STRAIN_ENDS) {
		m->strain--;
		m->strained = now;
	}
	if (late >= STALLED)
		m->resumed = now;
	/* After a stall, read the frames that arrived meanwhile before judging anybody. */
	for (int k = 0; k < MK_NODES_MAX && late < LATE; k++)
		if (m->slot[k] != NULL)
			is_urgent |= check_member(m, k, now);
	if (++m->ticks >= TICKS_PER_HEARTBEAT || is_urgent || late >= LATE)
		heartbeat(m);
	mk_env_random(m->conf.env, &jitter, sizeof(jitter));
	m->tick = now + TICK * 9 / 10 + jitter % (TICK / 5);
	for (; may_skip && m->ticks + 1 < TICKS_PER_HEARTBEAT; m->ticks++)
		m->tick += TICK;
	return m->tick;
}
