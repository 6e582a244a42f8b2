/*
 * member/member.c - heartbeats, suspicion, witnesses
 *
 * SWIM with the corrections of Lifeguard, for nodes that all have links with each other. Each
 * heartbeat lists everybody whom its sender accuses. So an accusation is repeated until its
 * reason has gone, and is known before one's own suspicion begins. It only makes a suspicion
 * shorter: whom I hear, or a witness hears, is alive, whatever others say.
 */
#include "base/assert.h"
#include "cluster/member/member.h"
#include "base/ban.h"

#define MS           INT64_C(1000)
#define TICK         (50 * MS)         /* more or less, by a tenth          */
#define TICKS_A_BEAT 4
#define ASK          (450 * MS)        /* two heartbeats are missing: who has heard it? */
#define ASK_AGAIN    (200 * MS)
#define MISS         (700 * MS)        /* nobody has: suspect               */
#define STILL        (400 * MS)        /* more, before another process gets its name */
#define GRACE        (60000 * MS)      /* from UNREACHABLE to DEAD          */
#define FORGET       (3600000 * MS)
#define LATE         (300 * MS)        /* a tick that late is a strain      */
#define ASLEEP       (500 * MS)        /* we can't tell who was silent meanwhile */
#define STRAIN_MAX   8
#define STRAIN_ENDS  (2000 * MS)       /* one less, after so long without a new one */
#define WITNESSES    3                 /* asked at a time                   */
#define ACCUSERS     3                 /* so many are as good as all        */
#define LONG_AGO     (INT64_MIN / 2)

/* How long a suspect has to be heard: 4 s - 3.25 s * ln(accusers + 1) / ln(who could + 1). */
static const mk_usec patience[ACCUSERS + 1][ACCUSERS + 1] = {
	{ 750 * MS },
	{ 4000 * MS, 750 * MS },
	{ 4000 * MS, 1949 * MS, 750 * MS },
	{ 4000 * MS, 2375 * MS, 1424 * MS, 750 * MS },
};

/* A set of members, by their slots. */
struct set { uint64_t bits[MK_NODES_MAX / 64]; };

struct entry {
	struct mk_member m;
	mk_usec heard;                 /* when a frame came from itself         */
	mk_usec witnessed;             /* when somebody else heard it           */
	mk_usec gone;                  /* its machine said so; hearing it before means nothing */
	mk_usec asked;
	int witness;                   /* slot of who heard it; -1 = nobody     */
	struct set accusers;           /* by their last heartbeat               */
	struct set deniers;            /* were asked, and don't hear it         */
};

struct mk_members {
	struct mk_members_conf conf;
	struct entry *slot[MK_NODES_MAX];
	size_t count;
	mk_usec extra_time;            /* that a suspect has to be heard        */
	mk_usec tick;                  /* when it is due                        */
	unsigned ticks;
	mk_usec woke;                  /* from a sleep in which nobody was heard */
	mk_usec accused;               /* when somebody last accused this node  */
	unsigned strain;
	mk_usec strained;              /* when that changed                     */
	struct mk_control out;         /* too large for a stack                 */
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
	m->woke = m->accused = LONG_AGO;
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

/* NULL unless it is the same process. */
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

/* A node that is late itself gives others more time. */
static mk_usec miss(const struct mk_members *m) { return MISS * (1 + m->strain); }

/* Whether it reaches this node by itself. */
static bool is_heard(const struct mk_members *m, const struct entry *e, mk_usec now)
{
	return e->m.is_linked && mk_member_is_visible(&e->m) &&
		now - latest(e->heard, m->woke) < miss(m);
}

bool mk_members_is_silent(const struct mk_members *m, struct mk_str name)
{
	int k = slot_of(m, name);

	return k >= 0 && !is_heard(m, m->slot[k], mk_env_now(m->conf.env));
}

const struct mk_member *mk_members_between(const struct mk_members *m, struct mk_str name)
{
	int k = slot_of(m, name);
	const struct entry *e = k >= 0 && mk_member_is_visible(&m->slot[k]->m) ? m->slot[k] : NULL;
	const struct mk_member *found = NULL;
	mk_usec now = mk_env_now(m->conf.env);
	unsigned chance, count = 0;

	/* By chance, so that the next attempt may do better, and all share the work. */
	for (int y = 0; y < MK_NODES_MAX; y++) {
		if (y == k || m->slot[y] == NULL || !is_heard(m, m->slot[y], now) ||
		    (e != NULL && has(&e->accusers, y)))
			continue;
		mk_env_random(m->conf.env, &chance, sizeof(chance));
		if (chance % ++count == 0)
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
	/* Who has left may still have been dialling. */
	if (who->epoch == e->m.epoch)
		return e->m.state == MK_MEMBER_LEFT ? MK_REFUSED_EPOCH : MK_REFUSED_NOT;
	/* A process that stands still for a moment keeps its name. */
	if (mk_member_is_visible(&e->m) && (now - e->witnessed < MISS ||
	    (e->m.is_linked && now - latest(e->heard, m->woke) < miss(m) + STILL)))
		return MK_REFUSED_NAME;
	return who->epoch < e->m.epoch ? MK_REFUSED_EPOCH : MK_REFUSED_NOT;
}

/* Slot k has another process now, or none. What was said by and about the old one is void. */
static void forget_words(struct mk_members *m, int k)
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
			forget_words(m, k);
		e->accusers = e->deniers = (struct set){ 0 };
		e->m.epoch = who->epoch;
		e->witnessed = e->gone = e->asked = LONG_AGO;
		e->witness = -1;
	}
	e->m.is_linked = true;
	e->heard = mk_env_now(m->conf.env);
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

	/* Said once. If a witness hears it later, only the way to its machine is closed. */
	if (e == NULL || e->m.is_linked || e->gone >= e->heard)
		return;
	e->gone = mk_env_now(m->conf.env);
	e->heard = e->witnessed = LONG_AGO;
	if (mk_member_is_visible(&e->m))
		change(m, e, MK_MEMBER_UNREACHABLE);
}

/* ---- messages ---------------------------------------------------------------- */

static void beat(struct mk_members *m)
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
	bool is_news = false;

	for (int k = 0; k < MK_NODES_MAX; k++)
		if (m->slot[k] != NULL)
			put(&m->slot[k]->accusers, from, false);
	for (uint32_t n = 0; n < c->list_n; n++) {
		struct entry *e = entry_of(m, &c->list[n]);

		if (e != NULL)
			put(&e->accusers, from, true);
		if (mk_str_eqz(c->list[n].name, m->conf.name)) {
			is_news = now - m->accused >= MISS;
			m->accused = now;
		}
	}
	/* Show at once that it is wrong. There may be a reason for it here, though. */
	if (is_news) {
		strain(m, now);
		beat(m);
	}
}

static void on_question(struct mk_members *m, int from, const struct mk_control *c, mk_usec now)
{
	const struct entry *e = entry_of(m, &c->who);
	mk_usec age = e != NULL ? now - e->heard : INT64_MAX;

	/* Who has slept can't tell. */
	if (age >= MISS && now - m->woke < MISS)
		return;
	m->out.type = MK_FRAME_PROBE_RES;
	m->out.who = c->who;
	m->out.age_ms = age / MS < UINT32_MAX ? (uint32_t)(age / MS) : UINT32_MAX;
	m->conf.send(m->conf.arg, &m->slot[from]->m, &m->out);
}

static void on_answer(struct mk_members *m, int from, const struct mk_control *c, mk_usec now)
{
	struct entry *e = entry_of(m, &c->who);
	mk_usec when = now - c->age_ms * MS;

	if (e == NULL)
		return;
	put(&e->deniers, from, c->age_ms * MS >= MISS);
	if (c->age_ms * MS < MISS && when > latest(e->witnessed, e->gone)) {
		e->witnessed = when;
		e->witness = from;
	}
}

void mk_members_heard(struct mk_members *m, struct mk_str name, const struct mk_control *c)
{
	int from = slot_of(m, name);
	mk_usec now = mk_env_now(m->conf.env);

	if (from < 0 || m->slot[from]->m.state == MK_MEMBER_LEFT)
		return;
	m->slot[from]->heard = now;
	change(m, m->slot[from], MK_MEMBER_ALIVE);
	if (c == NULL)
		return;
	if (c->type == MK_FRAME_PING)
		on_ping(m, from, c, now);
	else if (c->type == MK_FRAME_PROBE_REQ)
		on_question(m, from, c, now);
	else if (c->type == MK_FRAME_PROBE_RES)
		on_answer(m, from, c, now);
	else if (c->type == MK_FRAME_LEAVE)
		change(m, m->slot[from], MK_MEMBER_LEFT);
}

/* Who could have heard slot k: the last witness first, then whoever has not said no. */
static void ask(struct mk_members *m, int k, mk_usec now)
{
	struct entry *e = m->slot[k];
	unsigned begin, asked = 0;

	e->asked = now;
	/* After a while, others may have a link with it again. */
	if (e->m.state == MK_MEMBER_UNREACHABLE)
		e->deniers = (struct set){ 0 };
	mk_env_random(m->conf.env, &begin, sizeof(begin));
	m->out.type = MK_FRAME_PROBE_REQ;
	m->out.who = (struct mk_who){ .name = mk_strz(e->m.name), .epoch = e->m.epoch };
	for (int n = -1; n < MK_NODES_MAX && asked < WITNESSES; n++) {
		int y = n < 0 ? e->witness : (int)((begin + (unsigned)n) % MK_NODES_MAX);

		if (y < 0 || y == k || m->slot[y] == NULL || !is_heard(m, m->slot[y], now) ||
		    (n >= 0 && (y == e->witness || has(&e->accusers, y) || has(&e->deniers, y))))
			continue;
		m->conf.send(m->conf.arg, &m->slot[y]->m, &m->out);
		asked++;
	}
}

/* ---- time -------------------------------------------------------------------- */

void mk_members_set_extra_time(struct mk_members *m, mk_usec time) { m->extra_time = time; }

static mk_usec patience_with(const struct mk_members *m, int k, mk_usec now)
{
	const struct entry *e = m->slot[k];
	unsigned could = 0, did = 0;

	for (int y = 0; y < MK_NODES_MAX; y++) {
		if (y == k || m->slot[y] == NULL || !is_heard(m, m->slot[y], now))
			continue;
		could++;
		did += has(&e->accusers, y) || has(&e->deniers, y);
	}
	could = could < ACCUSERS ? could : ACCUSERS;
	return patience[could][did < could ? did : could] + m->extra_time;
}

/* True if everybody should hear of it at once. */
static bool look_at(struct mk_members *m, int k, mk_usec now)
{
	struct entry *e = m->slot[k];
	mk_usec silence = now - latest(m->woke, latest(e->heard, e->witnessed));

	if (e->m.state >= MK_MEMBER_DEAD) {
		if (now - e->m.since >= FORGET && !e->m.is_linked) {
			forget_words(m, k);
			mk_free(e);
			m->slot[k] = NULL;
			m->count--;
		}
		return false;
	}
	if (now - latest(m->woke, e->heard) >= ASK && now - e->asked >= ASK_AGAIN)
		ask(m, k, now);
	if (silence < miss(m)) {
		/* After a sleep, hidden nodes stay hidden until they are heard. */
		if (e->m.state == MK_MEMBER_SUSPECT || now - latest(e->heard, e->witnessed) < miss(m))
			change(m, e, MK_MEMBER_ALIVE);
		return false;
	}
	if (e->m.state == MK_MEMBER_ALIVE) {
		change(m, e, MK_MEMBER_SUSPECT);
		return true;
	}
	if (e->m.state == MK_MEMBER_SUSPECT && now - e->m.since >= patience_with(m, k, now))
		change(m, e, MK_MEMBER_UNREACHABLE);
	else if (e->m.state == MK_MEMBER_UNREACHABLE && now - e->m.since >= GRACE)
		change(m, e, MK_MEMBER_DEAD);
	return false;
}

mk_usec mk_members_run(struct mk_members *m)
{
	mk_usec now = mk_env_now(m->conf.env), late = now - m->tick;
	bool is_urgent = false;
	uint16_t chance;

	if (late < 0)
		return m->tick;
	if (late >= LATE)
		strain(m, now);
	else if (m->strain > 0 && now - m->strained >= STRAIN_ENDS) {
		m->strain--;
		m->strained = now;
	}
	if (late >= ASLEEP)
		m->woke = now;
	/* After a pause, what has come meanwhile is read first. */
	for (int k = 0; k < MK_NODES_MAX && late < LATE; k++)
		if (m->slot[k] != NULL)
			is_urgent |= look_at(m, k, now);
	if (++m->ticks >= TICKS_A_BEAT || is_urgent || late >= LATE)
		beat(m);
	mk_env_random(m->conf.env, &chance, sizeof(chance));
	m->tick = now + TICK * 9 / 10 + chance % (TICK / 5);
	return m->tick;
}
