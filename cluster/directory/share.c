/*
 * directory/share.c - see share.h
 *
 * A frame of changes that brings a follower up to date has a checksum over all entries of its sender. If the
 * follower's checksum differs, it starts over. A new set of entries stays hidden until the first such frame,
 * so lookups never see a partial snapshot.
 */
#include <endian.h>
#include "base/assert.h"
#include "base/buf.h"
#include "cluster/directory/share.h"
#include "base/ban.h"

#define CELLS_MAX   4000u              /* in a frame                        */
#define FRAMES_MAX  16                 /* to one node in a flush            */
#define PARTS_SWEPT 16                 /* in a flush                        */
#define SUM_INTERVAL        1000000    /* us; the checksum also shows that the link works */
#define LOST_KEPT   60000000           /* us for which the entries of a lost process stay, hidden */
#define PRESENT       (UINT64_C(1) << 63)      /* in mk_cell.b: a put, not a removal */

/* The entries of one process. */
struct set {
	uint16_t owner;                /* in the directory; 0: there is no set */
	uint64_t seq, sum;             /* the last change; the checksum */
};

struct remote {
	char name[MK_NODE_NAME_MAX + 1];       /* "": free                    */
	uint64_t epoch;
	bool is_linked, is_visible;
	mk_usec hidden_since;
	struct set shown, incoming;
	bool must_ask;                 /* FOLLOW has yet to be sent */
	/* The remote as a follower of this node. */
	bool is_following, in_snapshot;
	bool needs_sum;                /* it is owed a frame with the checksum */
	mk_usec sum_sent;              /* when it got the last one              */
	uint64_t next;                 /* the first change that it needs        */
	uint32_t part;                 /* the next part of the directory for its snapshot */
	struct mk_buf cells;           /* of the snapshot, not sent yet */
	bool is_first, is_last;        /* frame of the snapshot */
};

/* A node is often back before the plugins have asked what was open there (mk_cluster_was_at). */
struct lost { struct set set; mk_usec until; };

enum use { FREE, USED, OLD, SWEPT };

struct mk_share {
	struct mk_share_conf conf;
	struct mk_share_watch watch;           /* all NULL: no watcher */
	struct remote remote[MK_NODES_MAX];
	struct lost lost[MK_NODES_MAX];        /* a ring; the next one replaces the oldest */
	unsigned losses;
	struct mk_cell *log;           /* change n is at n % conf.log_size    */
	uint64_t seq, sum;
	uint8_t use[MK_OWNERS];        /* enum use                              */
	unsigned old;                  /* owners that are OLD or SWEPT */
	uint32_t sweep;                /* the next part                         */
	struct mk_buf cells;
	struct mk_control out;         /* too large for the stack */
};

static uint64_t mix(struct mk_cell c)
{
	uint64_t x = c.a * UINT64_C(0x9e3779b97f4a7c15) ^ c.b;

	x = (x ^ x >> 32) * UINT64_C(0xd6e8feb86659fd93);
	x = (x ^ x >> 32) * UINT64_C(0xd6e8feb86659fd93);
	return x ^ x >> 32;
}

void mk_cells_add(struct mk_buf *b, struct mk_cell c)
{
	uint64_t le[2] = { htole64(c.a), htole64(c.b) };

	mk_buf_add(b, le, sizeof(le));
}

struct mk_cell mk_cells_at(struct mk_str cells, size_t k)
{
	uint64_t le[2];

	memcpy(le, cells.p + k * sizeof(le), sizeof(le));
	return (struct mk_cell){ le64toh(le[0]), le64toh(le[1]) };
}

/* Applies a change to a set of entries and to its checksum. */
static void apply(const struct mk_share *s, struct set *set, struct mk_cell c)
{
	struct mk_directory *d = s->conf.directory;
	struct mk_place p = mk_place_unpack(c, set->owner), was;

	if (s->conf.changed != NULL)
		s->conf.changed(s->conf.arg, &(uint64_t){ p.account });
	if ((c.b & PRESENT) != 0 ? mk_directory_put(d, &p, &was) : mk_directory_remove(d, &p, &was))
		set->sum -= mix(mk_place_pack(&was));
	if ((c.b & PRESENT) != 0)
		set->sum += mix(mk_place_pack(&p));
}

/* ---- owners in the directory --------------------------------------------------- */

/* If a peer keeps making us start over, all owners may be in use. Its set then has to wait for the sweep. */
static struct set set_new(struct mk_share *s)
{
	uint16_t owner = 1;

	while (s->use[owner] != FREE)
		if (++owner == MK_OWNERS)
			return (struct set){ 0 };
	s->use[owner] = USED;
	return (struct set){ .owner = owner };
}

static void set_drop(struct mk_share *s, struct set *set)
{
	if (set->owner == 0)
		return;
	mk_directory_show(s->conf.directory, set->owner, false);
	s->use[set->owner] = OLD;
	s->old++;
	*set = (struct set){ 0 };
}

static bool is_live(const struct mk_place *p, void *arg)
{
	return ((const struct mk_share *)arg)->use[p->owner] != SWEPT;
}

static void sweep(struct mk_share *s)
{
	for (int k = 0; k < PARTS_SWEPT && s->old > 0; k++) {
		if (s->sweep == 0)
			for (uint16_t owner = 0; owner < MK_OWNERS; owner++)
				s->use[owner] = s->use[owner] == OLD ? SWEPT : s->use[owner];
		if (mk_directory_part(s->conf.directory, &s->sweep, is_live, s))
			continue;
		s->sweep = 0;
		for (uint16_t owner = 0; owner < MK_OWNERS; owner++) {
			if (s->use[owner] != SWEPT)
				continue;
			s->use[owner] = FREE;
			s->old--;
		}
	}
}

/* ---- remotes ------------------------------------------------------------------- */

void mk_share_watch(struct mk_share *s, const struct mk_share_watch *w) { s->watch = *w; }

uint16_t mk_share_owner(struct mk_share *s)
{
	uint16_t owner = set_new(s).owner;

	mk_assert(owner != 0);
	mk_directory_show(s->conf.directory, owner, true);
	return owner;
}

static void show(struct mk_share *s, const struct remote *r, bool is_visible)
{
	if (s->conf.changed != NULL)
		s->conf.changed(s->conf.arg, NULL);
	if (is_visible && s->watch.shown != NULL)
		s->watch.shown(s->watch.arg, r->name, r->shown.owner);
	mk_directory_show(s->conf.directory, r->shown.owner, is_visible);
}

static struct remote *remote_of(const struct mk_share *s, const char *name)
{
	for (int k = 0; k < MK_NODES_MAX; k++)
		if (mk_streq(s->remote[k].name, name))
			return (struct remote *)&s->remote[k];
	return NULL;
}

static void forget(struct mk_share *s, struct remote *r)
{
	set_drop(s, &r->shown);
	set_drop(s, &r->incoming);
	mk_buf_free(&r->cells);
	*r = (struct remote){ 0 };
}

static void keep_as_lost(struct mk_share *s, struct remote *r)
{
	struct lost *l = &s->lost[s->losses++ % MK_NODES_MAX];

	set_drop(s, &l->set);
	show(s, r, false);
	*l = (struct lost){ r->shown, r->hidden_since + LOST_KEPT };
	r->shown = (struct set){ 0 };
}

void mk_share_changed(struct mk_share *s, const struct mk_member *m)
{
	struct remote *r = remote_of(s, m->name);
	bool was;

	if (r != NULL && r->is_visible && !mk_member_is_visible(m))
		r->hidden_since = m->since;
	if (r != NULL && r->shown.owner != 0 && m->state == MK_MEMBER_DEAD)
		keep_as_lost(s, r);
	if (m->state >= MK_MEMBER_DEAD) {
		if (r != NULL)
			forget(s, r);
		return;
	}
	if (r == NULL) {
		r = remote_of(s, "");
		mk_assert(r != NULL);
		memcpy(r->name, m->name, sizeof(r->name));
		r->epoch = m->epoch;
	}
	was = r->is_visible;
	r->is_visible = mk_member_is_visible(m);
	if (r->shown.owner != 0 && r->is_visible != was)
		show(s, r, r->is_visible);
}

static void ask(struct mk_share *s, struct remote *r)
{
	s->out.type = MK_FRAME_FOLLOW;
	s->out.seq = r->incoming.owner != 0 ? 0 : r->shown.seq;
	r->must_ask = !s->conf.send(s->conf.arg, r->name, &s->out);
}

static void follow(struct mk_share *s, struct remote *r, bool from_scratch)
{
	set_drop(s, &r->incoming);
	if (from_scratch)
		r->incoming = set_new(s);
	ask(s, r);
}

void mk_share_linked(struct mk_share *s, const char *name, uint64_t epoch)
{
	struct remote *r = remote_of(s, name);

	if (r == NULL || r->epoch != epoch)
		return;
	mk_share_unlinked(s, name);
	r->is_linked = true;
	follow(s, r, r->shown.owner == 0);
}

void mk_share_unlinked(struct mk_share *s, const char *name)
{
	struct remote *r = remote_of(s, name);

	if (r != NULL)
		r->is_linked = r->must_ask = r->is_following = r->in_snapshot = false;
}

bool mk_share_is_complete(const struct mk_share *s, const char *name)
{
	const struct remote *r = remote_of(s, name);

	return r != NULL && r->shown.owner != 0;
}

/* ---- following others ---------------------------------------------------------- */

static void on_ops(struct mk_share *s, struct remote *r, const struct mk_control *c)
{
	struct set *set = r->incoming.owner != 0 ? &r->incoming : &r->shown;
	size_t n = c->cells.n / sizeof(struct mk_cell);
	struct mk_place place;

	/* Any other sequence number answers an earlier FOLLOW. */
	if (set->owner == 0 || c->seq != set->seq + 1)
		return;
	for (size_t k = 0; k < n; k++) {
		struct mk_cell cell = mk_cells_at(c->cells, k);

		apply(s, set, cell);
		if ((cell.b & PRESENT) == 0 || set != &r->shown || !r->is_visible ||
			s->watch.appeared == NULL)
			continue;
		place = mk_place_unpack(cell, set->owner);
		s->watch.appeared(s->watch.arg, &place);
	}
	set->seq += n;
	if (!c->is_last)
		return;
	if (c->sum != set->sum) {
		/* Start over, but keep the present set visible until the new one is complete. */
		follow(s, r, true);
		return;
	}
	if (set == &r->incoming) {
		struct set old = r->shown;

		r->shown = *set;
		r->incoming = (struct set){ 0 };
		show(s, r, r->is_visible);
		set_drop(s, &old);
	}
}

static void on_snapshot(struct mk_share *s, struct remote *r, const struct mk_control *c)
{
	if (c->is_first) {
		set_drop(s, &r->incoming);
		r->incoming = set_new(s);
	}
	if (r->incoming.owner == 0)
		return;
	for (size_t k = 0; k < c->cells.n / sizeof(struct mk_cell); k++)
		apply(s, &r->incoming, mk_cells_at(c->cells, k));
	r->incoming.seq = c->seq;
}

/* ---- being followed ------------------------------------------------------------ */

static bool is_in_log(const struct mk_share *s, uint64_t next)
{
	return next <= s->seq + 1 && s->seq + 1 - next <= s->conf.log_size;
}

static void begin_snapshot(struct mk_share *s, struct remote *r)
{
	r->in_snapshot = r->is_first = true;
	r->is_last = false;
	r->part = 0;
	r->next = s->seq + 1;
	mk_buf_clear(&r->cells);
}

static void on_follow(struct mk_share *s, struct remote *r, const struct mk_control *c)
{
	r->is_following = r->needs_sum = true;
	r->in_snapshot = false;
	r->next = c->seq + 1;
	if (!is_in_log(s, r->next))
		begin_snapshot(s, r);
}

static bool collect(const struct mk_place *p, void *arg)
{
	if (p->owner == 0)
		mk_cells_add(arg, mk_place_pack(p));
	return true;
}

static bool send_snapshot(struct mk_share *s, struct remote *r)
{
	size_t max = CELLS_MAX * sizeof(struct mk_cell), n;

	while (!r->is_last && r->cells.n < max)
		r->is_last = !mk_directory_part(s->conf.directory, &r->part, collect, &r->cells);
	n = r->cells.n < max ? r->cells.n : max;
	s->out.type = MK_FRAME_SNAPSHOT;
	s->out.seq = r->next - 1;
	s->out.is_first = r->is_first;
	s->out.cells = (struct mk_str){ r->cells.p, n };
	if (!s->conf.send(s->conf.arg, r->name, &s->out))
		return false;
	r->is_first = false;
	if (n > 0)
		memmove(r->cells.p, r->cells.p + n, r->cells.n - n);
	r->cells.n -= n;
	r->in_snapshot = !r->is_last || r->cells.n > 0;
	return true;
}

static bool send_ops(struct mk_share *s, struct remote *r, mk_usec now)
{
	uint64_t n = s->seq + 1 - r->next;

	n = n < CELLS_MAX ? n : CELLS_MAX;
	mk_buf_clear(&s->cells);
	for (uint64_t k = r->next; k < r->next + n; k++)
		mk_cells_add(&s->cells, s->log[k % s->conf.log_size]);
	s->out.type = MK_FRAME_OPS;
	s->out.seq = r->next;
	s->out.is_last = r->next + n == s->seq + 1;
	s->out.sum = s->sum;
	s->out.cells = (struct mk_str){ s->cells.p, s->cells.n };
	if (!s->conf.send(s->conf.arg, r->name, &s->out))
		return false;
	r->next += n;
	r->needs_sum = !s->out.is_last;
	r->sum_sent = now;
	return true;
}

void mk_share_flush(struct mk_share *s, mk_usec now)
{
	for (int k = 0; k < MK_NODES_MAX; k++) {
		struct remote *r = &s->remote[k];

		if (r->is_linked && r->shown.owner == 0 && r->incoming.owner == 0 && s->old == 0)
			follow(s, r, true);
		if (r->must_ask)
			ask(s, r);
		r->needs_sum |= now - r->sum_sent >= SUM_INTERVAL;
		for (int frames = 0; r->is_following && frames < FRAMES_MAX; frames++) {
			if (!is_in_log(s, r->next))
				begin_snapshot(s, r);
			if (r->in_snapshot ? !send_snapshot(s, r) :
			    (r->next > s->seq && !r->needs_sum) || !send_ops(s, r, now))
				break;
		}
	}
	for (unsigned k = 0; k < s->losses && k < MK_NODES_MAX; k++)
		if (now >= s->lost[k].until)
			set_drop(s, &s->lost[k].set);
	sweep(s);
}

void mk_share_receive(struct mk_share *s, const char *from, const struct mk_control *c)
{
	struct remote *r = remote_of(s, from);

	if (r == NULL || !r->is_linked)
		return;
	if (c->type == MK_FRAME_FOLLOW)
		on_follow(s, r, c);
	else if (c->type == MK_FRAME_OPS)
		on_ops(s, r, c);
	else if (c->type == MK_FRAME_SNAPSHOT)
		on_snapshot(s, r, c);
}

/* ---- entries of this node ------------------------------------------------------- */

static void change(struct mk_share *s, struct mk_cell c)
{
	struct set own = { .sum = s->sum };

	apply(s, &own, c);
	s->sum = own.sum;
	s->log[++s->seq % s->conf.log_size] = c;
}

void mk_share_put(struct mk_share *s, const struct mk_place *p) { change(s, mk_place_pack(p)); }

void mk_share_remove(struct mk_share *s, const struct mk_place *p)
{
	struct mk_cell c = mk_place_pack(p);

	c.b &= ~PRESENT;
	change(s, c);
}

struct mk_share *mk_share_new(const struct mk_share_conf *c)
{
	struct mk_share *s = mk_alloc(sizeof(*s));

	mk_assert(c->log_size > 0 && (c->log_size & (c->log_size - 1)) == 0);
	s->conf = *c;
	s->log = mk_alloc(c->log_size * sizeof(*s->log));
	s->use[0] = USED;
	mk_directory_show(c->directory, 0, true);
	return s;
}

void mk_share_free(struct mk_share **s)
{
	if (*s == NULL)
		return;
	for (int k = 0; k < MK_NODES_MAX; k++)
		mk_buf_free(&(*s)->remote[k].cells);
	mk_buf_free(&(*s)->cells);
	mk_free((*s)->log);
	mk_free(*s);
	*s = NULL;
}
