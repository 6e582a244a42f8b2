/*
 * mam/archive.c - the rows of archives
 *
 * An archive is a box: a row for each message, by owner and id. A message between two
 * accounts of one domain is stored once: the recipient's row leads to the sender's, which
 * holds it. Rows are appended by write-behind (any worker) and read in jobs, behind what
 * the owner has queued. (A table of bodies with two small rows that lead there was a
 * third row to write for each message: a quarter of the cost.)
 *
 * The recipient's side must know whether the sender's has stored the message: shared[]
 * remembers the last few thousand. What it forgot is stored again, in the row.
 */
#include <poll.h>
#include <meerkat/append.h>
#include <meerkat/delivery.h>
#include <meerkat/export.h>
#include <meerkat/reads.h>
#include <meerkat/status.h>
#include <meerkat/words.h>
#include <meerkat/update.h>
#include <stdatomic.h>

#include "../lib/first-giver/first_giver.h"
#include "../lib/text/text.h"
#include "moved.h"

#define DAY_MS    INT64_C(86400000)
#define DAYS_STEP 1000
#define PART_BYTES (512 << 10)         /* of texts that are removed at a time   */
#define HAND_OVER_MAX 250              /* rows of a recipient in one write      */
#define FIRST_MAX  128                 /* rows of a walk's first page           */
#define FOUND_MAX  32                  /* rows of unknown size in one read      */
#define TEXT_BYTES (512 << 10)         /* of the shared texts in one read       */

static const struct mk_column box_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },         /* or a room's bare JID  */
	{ "id", MK_INT, MK_COL_SORT },                 /* mk_stanza_uid: has the time */
	{ "peer", MK_TEXT, MK_COL_FILTER },            /* bare                  */
	{ "flags", MK_INT, MK_COL_FILTER },            /* enum box_flag         */
	{ "size", MK_INT, 0 },                         /* bytes of the stanza   */
	{ "stanza", MK_TEXT, MK_COL_NULL },            /* absent: in the peer's row */
	{ 0 }
};
enum { BOX_ID = 2, BOX_PEER, BOX_FLAGS, BOX_SIZE, BOX_STANZA, BOX_COLUMNS };

static const struct mk_column text_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "id", MK_INT, MK_COL_SORT },
	{ "peer", MK_TEXT, MK_COL_INDEX },
	{ "words", MK_TEXT, MK_COL_SEARCH },
	{ 0 }
};
enum { TEXT_WORDS = 4, TEXT_COLUMNS };
const struct mk_table archive_text = { .size = sizeof archive_text, .version = 1,
	.name = "archive_text", .columns = text_columns,
	.flags = MK_TABLE_OWNED | MK_TABLE_TIME, .traits = MK_TRAIT_INDEPENDENT_OWNERS,
	.needs = MK_NEEDS(0), .duplicates = MK_DUPLICATES_BACKDATE, .feature = "archive",
	.addresses = MK_ADDRESSES(
		{ "peer words", MK_ADDRESS_KEPT, "the archive of another user or of a room" }) };

/*
 * On which days an owner wrote with whom. An index of the box by peer would cost as
 * much as the box itself, with each message; these rows are written once
 * a day (of what days_noted() remembers), and lead a query to short ranges.
 */
static const struct mk_column days_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },
	{ "peer", MK_TEXT, MK_COL_SORT },
	{ "day", MK_INT, MK_COL_SORT },
	{ 0 }
};
const struct mk_table archive_days = { .size = sizeof archive_days, .version = 1,
	.name = "archive_days", .columns = days_columns, .flags = MK_TABLE_OWNED,
	.traits = MK_TRAIT_INDEPENDENT_OWNERS,
	.needs = MK_NEEDS(0), .duplicates = MK_DUPLICATES_OVERWRITE, .feature = "archive",
	.addresses = MK_ADDRESSES({ "peer", MK_ADDRESS_KEPT, "the archive of another user or of a room" }) };

static int64_t day_of(int64_t id) { return mk_uid_wall_ms(id) / DAY_MS; }

/* ---- rows that lead to others (mk_table_link) ----------------------------------------- */

/* The peer's row of the same message, if the peer is an account of the domain. */
static bool peer_key(struct mk_value domain, struct mk_str peer, int64_t id, struct mk_value *key)
{
	const char *at = peer.n != 0 ? memchr(peer.p, '@', peer.n) : NULL;
	struct mk_str rest;

	if (at == NULL)
		return false;
	rest = (struct mk_str){ at + 1, (size_t)(peer.p + peer.n - at - 1) };
	if (!mk_str_eq(rest, mk_value_str(&domain)))
		return false;
	key[0] = domain;
	key[1] = mk_text((struct mk_str){ peer.p, (size_t)(at - peer.p) });
	key[2] = mk_int(id);
	return true;
}

static bool link_key(const struct mk_value *row, struct mk_value *key)
{
	return row[BOX_STANZA].type == 0 &&
	       peer_key(row[0], mk_value_str(&row[BOX_PEER]), row[BOX_ID].as.i, key);
}

/* Only what was sent is led to. */
static bool link_back(const struct mk_value *row, struct mk_value *key)
{
	return row[BOX_STANZA].type != 0 && (row[BOX_FLAGS].as.i & BOX_OUT) &&
	       peer_key(row[0], mk_value_str(&row[BOX_PEER]), row[BOX_ID].as.i, key);
}

static void link_take(struct mk_value *row, const struct mk_value *held)
{
	row[BOX_STANZA] = held[BOX_STANZA];
	row[BOX_SIZE] = held[BOX_SIZE];
}

static const struct mk_table_link box_link = { .size = sizeof box_link, .key = link_key,
	.back = link_back, .take = link_take };
const struct mk_table archive_box = { .size = sizeof archive_box, .version = 1,
	.name = "archive_box", .columns = box_columns, .flags = MK_TABLE_OWNED | MK_TABLE_TIME,
	.link = &box_link, .traits = MK_TRAIT_INDEPENDENT_OWNERS,
	.needs = MK_NEEDS(MK_NEED_CONDITIONS), .duplicates = MK_DUPLICATES_BACKDATE, .feature = "archive",
	.addresses = MK_ADDRESSES(
		{ "peer stanza", MK_ADDRESS_KEPT, "the archive of another user or of a room" }) };

/* ---- owners ------------------------------------------------------------------------- */

struct owner owner_of_account(const struct mk_jid *j)
{
	return (struct owner){ mk_jid_domain(j), mk_jid_local(j) };
}

struct owner owner_of(const struct mk_jid *j)
{
	struct mk_str domain = mk_claim_domain(j);

	return domain.n != 0 ? (struct owner){ domain, mk_jid_bare(j) } : owner_of_account(j);
}

struct mk_str owner_address(struct mk_arena *a, struct owner o)
{
	return owner_is_room(o) ? o.user
		: mk_strz(mk_arena_printf(a, "%.*s@%.*s", (int)o.user.n, o.user.p, (int)o.domain.n,
			o.domain.p));
}

struct mk_inst *instance_of(struct owner o)
{
	return giver_at(o.domain, "archive");
}

struct removed { struct mk_jid *room; int64_t *ids; uint32_t n; };

static bool tell_watcher(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct removed *r = arg;

	((const struct mk_archive_watch_svc *)fns)->removed(giver, r->room, r->ids, r->n);
	return true;
}

void report_removed(struct mk_store *st, struct owner o, const struct entry *e, uint32_t n)
{
	struct removed r = { .n = n };

	if (n == 0 || !owner_is_room(o) || mk_jid_parse(o.user, &r.room) < 0)
		return;
	r.ids = mk_arena_alloc(mk_store_arena(st), n * sizeof *r.ids);
	for (uint32_t k = 0; k < n; k++)
		r.ids[k] = e[k].id;
	mk_service_each(NULL, o.domain, MK_ARCHIVE_WATCH, 1, tell_watcher, &r);
	mk_jid_unref(&r.room);
}

/* Secrets: nobody can make two that are taken for one another. */
static uint64_t hash_seed, hash_factor = UINT64_C(0x9e3779b97f4a7c15);

/* Twice: what the highest bits do to a product is no secret. */
static inline uint64_t hash_word(uint64_t h, uint64_t word)
{
	h = (h ^ word) * hash_factor;
	h = (h ^ h >> 32) * hash_factor;
	return h ^ h >> 32;
}

uint64_t hash_more(uint64_t h, struct mk_str s)
{
	uint64_t word = s.n;

	for (size_t k = 0; s.n < 8 && k < s.n; k++)
		word = word << 8 | (unsigned char)s.p[k];
	h = hash_word(h, word);
	/* The last eight bytes may overlap those before. */
	for (size_t k = 0; s.n >= 8 && k < s.n; k += 8) {
		memcpy(&word, s.p + (s.n - k < 8 ? s.n - 8 : k), 8);
		h = hash_word(h, word);
	}
	return h;
}

static uint64_t hash_of(struct mk_str s)
{
	return hash_more(hash_seed, s);
}

uint64_t owner_hash(struct owner o)
{
	return hash_more(hash_of(o.domain), o.user);
}

void archive_load(void)
{
	mk_random(&hash_seed, sizeof hash_seed);
	mk_random(&hash_factor, sizeof hash_factor);
	hash_factor |= 1;
}

/* ---- who reads behind what is queued -------------------------------------------------- */

/* The mark of each owner's last row. Owners share places, so each has several, and the lowest counts. With a
 * single one, a reader would often wait for others' rows, and a batch of jobs would then read again. */
#define MARK_BITS 15
#define MARK_PLACES 3
static _Atomic uint64_t marks[1 << MARK_BITS], text_marks[1 << MARK_BITS], list_marks[1 << MARK_BITS];
#define UNWRITTEN_MS (10 * 60 * 1000)

/* owner: owner_hash(). */
static _Atomic uint64_t *mark_place(const struct mk_table *t, uint64_t owner, unsigned k)
{
	_Atomic uint64_t *all = t == &archive_text ? text_marks : t == &archive_waiting ? list_marks : marks;
	const uint64_t mixed = (owner >> 32 ^ owner) * UINT64_C(0x9e3779b97f4a7c15);

	return &all[(mixed << (k * MARK_BITS)) >> (64 - MARK_BITS)];
}

static void mark_set(const struct mk_table *t, uint64_t owner)
{
	const uint64_t mark = mk_append_mark(t);

	for (unsigned k = 0; k < MARK_PLACES; k++) {
		_Atomic uint64_t *place = mark_place(t, owner, k);

		for (uint64_t old = *place; old < mark && !atomic_compare_exchange_weak(place, &old, mark);)
			;
	}
}

static uint64_t mark_of(const struct mk_table *t, struct owner o)
{
	const uint64_t owner = owner_hash(o);
	uint64_t lowest = UINT64_MAX;

	for (unsigned k = 0; k < MARK_PLACES; k++) {
		const uint64_t mark = *mark_place(t, owner, k);

		lowest = mark < lowest ? mark : lowest;
	}
	return lowest;
}

uint64_t box_mark(struct owner o)
{
	return mark_of(&archive_box, o);
}

void box_note_appended(struct owner o, const struct mk_table *t)
{
	mark_set(t, owner_hash(o));
}

enum mk_store_status see_appended_to(struct mk_store *st, struct owner o, const struct mk_table *t)
{
	return mk_append_wait(st, t, mark_of(t, o));
}

enum mk_store_status see_appended(struct mk_store *st, struct owner o)
{
	enum mk_store_status s = undecided_settle(st, o);

	if (s == MK_STORE_OK)
		s = retract_catch_up(st);
	return s == MK_STORE_OK ? see_appended_to(st, o, &archive_box) : s;
}

/* The same for the tables that a range is read from. */
static enum mk_store_status see_range(struct mk_store *st, struct owner o, const struct box_range *r)
{
	enum mk_store_status s = see_appended(st, o);

	return s == MK_STORE_OK && r->search != NULL ? see_appended_to(st, o, &archive_text) : s;
}

bool box_may_lack(int64_t id)
{
	return atomic_load_explicit(&is_clustered, memory_order_relaxed) &&
		mk_uid_wall_ms(id) > mk_wall_ms() - UNWRITTEN_MS;
}

/* ---- appending ------------------------------------------------------------------------ */

#define SHARED 8192
static struct { _Atomic uint64_t value; _Atomic uint32_t bytes, users; } shared[SHARED];

static uint64_t shared_value(int64_t id, const struct mk_jid *to)
{
	return (uint64_t)id ^ hash_of(mk_jid_bare(to));
}

static unsigned shared_place(int64_t id)
{
	return (unsigned)(((uint64_t)id * UINT64_C(0x9e3779b97f4a7c15)) >> 51);
}

void shared_note(int64_t id, const struct mk_jid *to, size_t bytes)
{
	unsigned at = shared_place(id);

	atomic_store_explicit(&shared[at].bytes, (uint32_t)bytes, memory_order_relaxed);
	atomic_store_explicit(&shared[at].value, shared_value(id, to), memory_order_release);
}

/* Somebody may take the place between the two loads: then bytes is another's, which a
 * quota can bear. */
bool shared_noted(int64_t id, const struct mk_jid *to, int64_t *bytes)
{
	unsigned at = shared_place(id);

	shared[at].users++;
	if (shared[at].value != shared_value(id, to)) {
		shared[at].users--;
		return false;
	}
	*bytes = (int64_t)atomic_load_explicit(&shared[at].bytes, memory_order_relaxed);
	return true;
}

void shared_release(int64_t id) { shared[shared_place(id)].users--; }

/* Afterwards, hand_over finds every row that shares one of these texts, and no new row shares them. */
static enum mk_store_status stop_sharing(struct mk_store *st, const struct entry *e, uint32_t n)
{
	for (uint32_t k = 0; k < n; k++) {
		unsigned at = shared_place(e[k].id);

		shared[at].value = 0;
		while (shared[at].users != 0)
			poll(NULL, 0, 1);
	}
	return mk_append_wait(st, &archive_box, mk_append_mark(&archive_box));
}

/* Days that were noted already, for an hour: rows can be erased. */
#define DAYS 8192
static _Atomic uint64_t days[DAYS];
static _Atomic uint64_t days_epoch;

void days_forget(void)
{
	atomic_fetch_add(&days_epoch, 1);
}

static void day_note(struct mk_inst *i, const struct mk_ev_stanza *ev, struct owner o,
	uint64_t owner, const struct entry *e, enum mk_replay replay)
{
	uint64_t hour = (uint64_t)(mk_uid_wall_ms(e->id) / (60 * 60 * 1000));
	uint64_t h = hash_more(owner, e->with) ^
		(hour + (atomic_load_explicit(&days_epoch, memory_order_relaxed) << 32)) *
		UINT64_C(0x9e3779b97f4a7c15);
	_Atomic uint64_t *place = &days[(h >> 40) % DAYS];
	struct mk_value row[] = { mk_text(o.domain), mk_text(o.user), mk_text(e->with),
		mk_int(day_of(e->id)) };

	if (atomic_load_explicit(place, memory_order_relaxed) == h)
		return;
	mk_append_deferred(i, ev, &archive_days, row, replay);
	atomic_store_explicit(place, h, memory_order_relaxed);
}

/* Given by us for this delivery; an archive that several lead to has neither. */
static bool is_ours(const struct mk_elem *c, const struct mk_jid *account)
{
	const char *by, initial = *mk_elem_name(c);

	if (initial != 's' && initial != 'd')
		return false;
	if (mk_elem_is(c, "stanza-id", "urn:xmpp:sid:0"))
		return (by = mk_elem_attr(c, "by")) != NULL && mk_str_eqz(mk_jid_bare(account), by);
	return mk_elem_is(c, "delay", MK_NS_DELAY) && (by = mk_elem_attr(c, "from")) != NULL &&
	       mk_str_eqz(mk_jid_domain(account), by);
}

struct mk_str stored_text(struct mk_arena *a, const struct mk_stanza *s,
	const struct mk_jid *account)
{
	const struct mk_elem *root = mk_stanza_elem(s), *c;
	struct mk_elem *copy;

	for (c = mk_elem_first(root); c != NULL; c = mk_elem_next(c))
		if (is_ours(c, account))
			break;
	if (c == NULL)
		return mk_stanza_write(a, s);
	copy = mk_elem_copy(a, root);
	for (struct mk_elem *x = mk_elem_first(copy), *next; x != NULL; x = next) {
		next = mk_elem_next(x);
		if (is_ours(x, account))
			mk_elem_remove(copy, x);
	}
	return mk_elem_write(a, copy);
}

/* How the entry's rows would come back after a crash. */
static enum mk_replay replay_of(const struct mk_ev_stanza *ev, const struct entry *e)
{
	if (ev == NULL || ev->stanza == NULL || !mk_ev_is_journaled(ev))
		return MK_REPLAY_NONE;
	/* Only what a client sent comes to stanza_recovered. */
	if (e->flags & BOX_OUT)
		return ev->session != NULL ? MK_REPLAY_SENDER : MK_REPLAY_NONE;
	return e->flags & BOX_WAITS ? MK_REPLAY_DELIVERY : MK_REPLAY_RECIPIENT;
}

static void rows_append(struct mk_inst *i, const struct mk_ev_stanza *ev, struct owner o,
	const struct entry *e, struct mk_str text, bool is_counted, bool may_move)
{
	struct mk_value row[BOX_COLUMNS] = { mk_text(o.domain), mk_text(o.user), mk_int(e->id),
		mk_text(e->with), mk_int(e->flags),
		mk_int(e->xml.n != 0 ? (int64_t)e->xml.n : e->size),
		e->is_shared ? mk_absent() : mk_text(e->xml) };

	uint64_t owner = owner_hash(o);
	enum mk_replay replay = replay_of(ev, e);
	/* A login has only the box written. The other rows must not make a replay deliver it again. */
	enum mk_replay others = replay == MK_REPLAY_DELIVERY ? MK_REPLAY_RECIPIENT : replay;

	day_note(i, ev, o, owner, e, others);
	if (may_move)
		late_append(i, ev, owner, row, e);
	else
		mk_append_deferred(i, ev, &archive_box, row, replay);
	if (is_counted)
		runs_see(i, ev, o, e->id);
	if (text.n != 0) {
		struct mk_value words[] = { row[0], row[1], row[2], row[3], mk_text(text) };
		mk_append_deferred(i, ev, &archive_text, words, others);
		mark_set(&archive_text, owner);
	}
	mark_set(&archive_box, owner);
}

void box_append(struct mk_inst *i, const struct mk_ev_stanza *ev, struct owner o,
	const struct entry *e, struct mk_str text)
{
	rows_append(i, ev, o, e, text, true, atomic_load_explicit(&is_clustered, memory_order_relaxed));
}

void box_import(struct mk_inst *i, struct owner o, const struct entry *e, struct mk_str text, bool is_new)
{
	rows_append(i, NULL, o, e, text, !is_new, false);
}

struct mk_str words_of(struct mk_arena *a, const struct mk_elem *message)
{
	const char *words = "";

	/* Its body only stands in for it. */
	if (mk_retraction_target(message, NULL) != NULL)
		return MK_STR_NONE;
	for (struct mk_elem *c = mk_elem_first(message); c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, "body", "jabber:client") || mk_elem_is(c, "subject", "jabber:client")) {
			struct mk_str t = mk_elem_text(c);
			if (t.n != 0)
				words = *words == '\0' ? mk_str_copy(a, t).p
					: mk_arena_printf(a, "%s\n%.*s", words, (int)t.n, t.p);
		}
	return mk_words_to_store(a, mk_strz(words));
}

/* ---- reading -------------------------------------------------------------------------- */

static void row_entry(const struct mk_row *row, struct entry *e)
{
	e->id = row->v[BOX_ID].as.i;
	e->with = mk_value_str(&row->v[BOX_PEER]);
	e->flags = row->v[BOX_FLAGS].as.i;
	e->size = row->v[BOX_SIZE].as.i;
	e->is_shared = row->v[BOX_STANZA].type == 0;
	e->xml = mk_value_str(&row->v[BOX_STANZA]);
}

enum mk_store_status box_bodies(struct mk_store *st, struct owner o, struct entry *e, uint32_t n)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value (*key)[3] = mk_arena_alloc(a, n * sizeof *key + 1);
	const struct mk_value **keys = mk_arena_alloc(a, n * sizeof *keys + 1);
	struct mk_row *rows = mk_arena_alloc(a, n * sizeof *rows + 1);
	uint32_t *whose = mk_arena_alloc(a, n * sizeof *whose + 1);
	enum mk_store_status s;
	uint32_t m = 0;

	for (uint32_t k = 0; k < n; k++)
		if (e[k].is_shared && peer_key(mk_text(o.domain), e[k].with, e[k].id, key[m])) {
			keys[m] = key[m];
			whose[m++] = k;
		}
	s = mk_get_many(st, &archive_box, keys, m, rows);
	for (uint32_t k = 0; s == MK_STORE_OK && k < m; k++)
		if (rows[k].v != NULL)
			e[whose[k]].xml = mk_value_str(&rows[k].v[BOX_STANZA]);
	return s;
}

static void page_make(struct mk_store *st, const struct mk_row *row, uint32_t n, bool more,
	struct box_page *out)
{
	uint32_t m = 0;

	out->e = mk_arena_alloc(mk_store_arena(st), n * sizeof *out->e + 1);
	for (uint32_t k = 0; k < n; k++)
		if (row[k].v != NULL)
			row_entry(&row[k], &out->e[m++]);
	out->n = m;
	out->more = more;
}

static enum mk_store_status rows_get(struct mk_store *st, struct owner o, const int64_t *ids,
	uint32_t n, struct mk_row **rows)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value (*key)[3] = mk_arena_alloc(a, n * sizeof *key + 1);
	const struct mk_value **keys = mk_arena_alloc(a, n * sizeof *keys + 1);

	*rows = mk_arena_alloc(a, n * sizeof **rows + 1);
	for (uint32_t k = 0; k < n; k++) {
		key[k][0] = mk_text(o.domain);
		key[k][1] = mk_text(o.user);
		key[k][2] = mk_int(ids[k]);
		keys[k] = key[k];
	}
	return mk_get_many(st, &archive_box, keys, n, *rows);
}

struct bounds { struct mk_value after, before, equals[BOX_COLUMNS]; struct mk_range range; };

static void bounds_make(struct bounds *b, const struct box_range *r)
{
	memset(b, 0, sizeof *b);
	b->after = mk_int(r->after);
	b->before = mk_int(r->before);
	b->range = (struct mk_range){ .size = sizeof b->range,
		.after = r->after != INT64_MIN ? &b->after : NULL,
		.before = r->before != INT64_MAX ? &b->before : NULL,
		.search = r->search, .limit = r->limit, .backward = r->backward };
	if (r->with.n != 0) {
		b->equals[BOX_PEER] = mk_text(r->with);        /* archive_text's, too   */
		b->range.equals = b->equals;
	}
	if (r->waits || r->received) {
		b->equals[BOX_FLAGS] = mk_int(r->waits ? BOX_WAITS : 0);
		b->range.equals = b->equals;
	}
}

struct days {
	struct mk_value owner[2], after[2], before[2];
	struct mk_cursor cursor;
	bool has_begun, is_busy;
};
enum { DAYS_DAY = 3, FEW_DAYS = 3, JOINED_DAYS = 32, ROWS_PER_READ = 64 };

/* Days on which there is something with r->with, within r, in the order of reading. */
static struct mk_cursor *days_of(struct days *d, struct owner o, const struct box_range *r)
{
	*d = (struct days){ { mk_text(o.domain), mk_text(o.user) },
		{ mk_text(r->with), mk_int(day_of(r->after < 0 ? 0 : r->after) - 1) },
		{ mk_text(r->with), mk_int(day_of(r->before) + 1) },
		{ .table = &archive_days, .partition = d->owner, .after = d->after, .before = d->before,
			.backward = r->backward, .first_page = FIRST_MAX }, false, false };
	return &d->cursor;
}

/* r, within two days and those between them. */
static struct box_range day_range(const struct box_range *r, int64_t day, int64_t other_day)
{
	int64_t first = mk_uid_at((day < other_day ? day : other_day) * DAY_MS);
	int64_t next = mk_uid_at(((day < other_day ? other_day : day) + 1) * DAY_MS);
	struct box_range d = *r;

	if (d.after < first - 1)
		d.after = first - 1;
	if (d.before > next)
		d.before = next;
	return d;
}

/* Sets *out to r within the first of the n days, and returns how many those are. One read takes days that
 * follow each other. It also crosses the gaps between days, if the rows there cost less than more reads. */
static uint32_t next_days(struct mk_store *st, struct days *d, const struct box_range *r,
	const struct mk_row *day, uint32_t n, struct box_range *out)
{
	const int64_t first = day[0].v[DAYS_DAY].as.i;
	const uint32_t most = n < JOINED_DAYS ? n : JOINED_DAYS;
	uint32_t k = 1;

	while (k < n && llabs(day[k].v[DAYS_DAY].as.i - first) == k)
		k++;
	/* The first days often fill the page. */
	if (d->has_begun && !d->is_busy && most >= k + FEW_DAYS) {
		const struct box_range all = { .after = r->after, .before = r->before,
			.limit = most * ROWS_PER_READ };
		const struct box_range span = day_range(&all, first, day[most - 1].v[DAYS_DAY].as.i);
		struct bounds b;
		uint64_t rows;

		bounds_make(&b, &span);
		d->is_busy = mk_count_rows(st, &archive_box, d->owner, &b.range, &rows) != MK_STORE_OK ||
			rows >= all.limit;
		k = d->is_busy ? k : most;
	}
	d->has_begun = true;
	*out = day_range(r, first, day[k - 1].v[DAYS_DAY].as.i);
	return k;
}

struct walk {
	struct mk_store *st;
	struct owner owner;
	bool (*fn)(void *arg, struct box_page *part);
	void *arg;
	uint32_t seen;
	bool is_over;
};

/* Rows may only point to their texts, so a small page can stand for many bytes. Returns how many of the n
 * rows make the next part. */
static uint32_t part_size(const struct box_range *r, const struct mk_row *row, uint32_t n)
{
	uint32_t k = 0;

	if (r->search != NULL)
		return n < FOUND_MAX ? n : FOUND_MAX;
	for (int64_t bytes = 0; k < n && (bytes < TEXT_BYTES || !r->needs_texts); k++)
		bytes += row[k].v[BOX_SIZE].as.i;
	return k;
}

static enum mk_store_status walk_part(struct walk *w, const struct box_range *r, const struct mk_row *row,
	uint32_t n)
{
	enum mk_store_status s = MK_STORE_OK;
	struct box_page part = { 0 };
	int64_t ids[FOUND_MAX];

	for (uint32_t k = 0; r->search != NULL && k < n; k++)
		ids[k] = row[k].v[BOX_ID].as.i;
	if (r->search != NULL)
		s = box_find_written(w->st, w->owner, ids, n, &part);
	else
		page_make(w->st, row, n, false, &part);
	if (r->limit != 0 && part.n > r->limit - w->seen)
		part.n = r->limit - w->seen;
	if (s == MK_STORE_OK && r->needs_texts)
		s = box_bodies(w->st, w->owner, part.e, part.n);
	w->seen += part.n;
	w->is_over = s != MK_STORE_OK || (part.n != 0 && (!w->fn(w->arg, &part) || w->seen == r->limit));
	return s;
}

static enum mk_store_status walk_range(struct walk *w, const struct box_range *r)
{
	const struct mk_value partition[] = { mk_text(w->owner.domain), mk_text(w->owner.user) };
	const uint32_t all = r->expected != 0 ? r->expected : r->limit;
	const uint32_t left = all > w->seen ? all - w->seen : 0;
	struct bounds b;

	bounds_make(&b, r);
	struct mk_cursor c = { .table = r->search != NULL ? &archive_text : &archive_box,
		.partition = partition, .after = b.range.after, .before = b.range.before,
		.equals = b.range.equals, .search = r->search, .backward = r->backward,
		.first_page = left <= FIRST_MAX ? left : r->expected != 0 ? FIRST_MAX : 0 };

	MK_EACH_PAGE(page, w->st, &c)
		for (uint32_t k = 0, n; k < page->n; k += n) {
			n = part_size(r, page->row + k, page->n - k);
			enum mk_store_status s = walk_part(w, r, page->row + k, n);
			if (w->is_over)
				return s;
			mk_store_job_end(w->st);
		}
	return c.status;
}

enum mk_store_status box_each_part(struct mk_store *st, struct owner o, const struct box_range *r,
	bool (*fn)(void *arg, struct box_page *part), void *arg)
{
	struct walk w = { .st = st, .owner = o, .fn = fn, .arg = arg };
	enum mk_store_status s = see_range(st, o, r);
	struct days days;

	if (s != MK_STORE_OK)
		return s;
	if (r->with.n == 0 || r->search != NULL)
		return walk_range(&w, r);
	MK_EACH_PAGE(page, st, days_of(&days, o, r))
		for (uint32_t k = 0; k < page->n;) {
			struct box_range d;

			k += next_days(st, &days, r, page->row + k, page->n - k, &d);
			if ((s = walk_range(&w, &d)) != MK_STORE_OK || w.is_over)
				return s;
		}
	return days.cursor.status;
}

struct each { entry_fn *fn; void *arg; };

static bool each_of_part(void *arg, struct box_page *part)
{
	const struct each *x = arg;

	for (uint32_t k = 0; k < part->n; k++)
		if (!x->fn(x->arg, &part->e[k]))
			return false;
	return true;
}

enum mk_store_status box_each(struct mk_store *st, struct owner o, const struct box_range *r, entry_fn *fn,
	void *arg)
{
	return box_each_part(st, o, r, each_of_part, &(struct each){ fn, arg });
}

static bool add_to_sum(void *arg, const struct entry *e)
{
	struct box_sum *s = arg;

	s->entries++;
	s->bytes += e->size;
	s->last_id = e->id;
	s->is_cut = (s->most_entries != 0 && s->entries > s->most_entries) ||
		(s->most_bytes != 0 && s->bytes > s->most_bytes) ||
		(s->until != 0 && mk_now_usec() > s->until);
	return !s->is_cut;
}

enum mk_store_status box_add_up(struct mk_store *st, struct owner o, const struct box_range *r,
	struct box_sum *sum)
{
	return box_each(st, o, r, add_to_sum, sum);
}

struct entry entry_copy(struct mk_arena *a, const struct entry *e)
{
	struct entry copy = *e;

	copy.with = mk_str_copy(a, e->with);
	copy.xml = mk_str_copy(a, e->xml);
	return copy;
}

struct collecting { struct mk_arena *arena; struct box_page *page; uint32_t limit; };

static bool collect(void *arg, const struct entry *e)
{
	const struct collecting *c = arg;

	c->page->more = c->page->n == c->limit;
	if (!c->page->more)
		c->page->e[c->page->n++] = entry_copy(c->arena, e);
	return true;
}

static enum mk_store_status count_with(struct mk_store *st, struct owner o,
	const struct box_range *r, uint64_t *out)
{
	struct days days;

	*out = 0;
	MK_EACH_PAGE(page, st, days_of(&days, o, r))
		for (uint32_t k = 0; k < page->n;) {
			struct box_range d;
			struct bounds b;
			uint64_t n = 0;

			k += next_days(st, &days, r, page->row + k, page->n - k, &d);
			if (r->limit != 0)
				d.limit = r->limit - (uint32_t)*out;
			bounds_make(&b, &d);
			enum mk_store_status s = mk_count_rows(st, &archive_box, days.owner, &b.range, &n);
			*out += n;
			if (s != MK_STORE_OK || (r->limit != 0 && *out >= r->limit))
				return s;
		}
	return days.cursor.status;
}

static bool have_same_owner(const struct mk_value *a, const struct mk_value *b)
{
	return mk_str_eq(mk_value_str(&a[0]), mk_value_str(&b[0])) &&
	       mk_str_eq(mk_value_str(&a[1]), mk_value_str(&b[1]));
}

/* Deletes the days before `first`, in the domains that are wanted (NULL: in all). */
static enum mk_store_status days_erase(struct mk_store *st, const struct mk_rows *rows, int64_t first,
	bool (*wanted)(void *arg, struct mk_str domain), void *arg)
{
	struct mk_write *w = mk_arena_alloc(mk_store_arena(st), (rows->n + 1) * sizeof *w);
	enum mk_store_status s = MK_STORE_OK;
	uint32_t n = 0;

	for (uint32_t k = 0; k < rows->n && s == MK_STORE_OK; k++) {
		const struct mk_value *x = rows->row[k].v;
		if (x[3].as.i < first && (wanted == NULL || wanted(arg, mk_value_str(&x[0]))))
			w[n++] = (struct mk_write){ MK_WRITE_DELETE, &archive_days, x, MK_ANY };
		if (k + 1 == rows->n || !have_same_owner(x, rows->row[k + 1].v)) {
			s = mk_write_each(st, w, n, NULL);
			n = 0;
		}
	}
	return s;
}

enum mk_store_status days_delete_of(struct mk_store *st, struct owner o, int64_t before)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	struct mk_cursor c = { .table = &archive_days, .partition = partition, .first_page = DAYS_STEP };
	enum mk_store_status s;

	MK_EACH_PAGE(page, st, &c)
		if ((s = days_erase(st, page, day_of(before), NULL, NULL)) != MK_STORE_OK)
			return s;
	return c.status;
}

enum mk_store_status days_delete_with(struct mk_store *st, struct owner o, struct mk_str peer, int64_t before)
{
	const struct box_range r = { .after = INT64_MIN, .before = before, .with = peer };
	enum mk_store_status s;
	struct days days;

	MK_EACH_PAGE(page, st, days_of(&days, o, &r))
		if ((s = days_erase(st, page, day_of(before), NULL, NULL)) != MK_STORE_OK)
			return s;
	count_forget();
	return days.cursor.status;
}

enum mk_store_status days_next_peer(struct mk_store *st, struct owner o, struct mk_str after,
	struct mk_str *peer_out)
{
	const struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	const struct mk_value last[] = { mk_text(after), mk_int(INT64_MAX) };
	const struct mk_range next = { .size = sizeof next, .after = last, .limit = 1 };
	struct mk_rows rows;
	enum mk_store_status s = mk_query(st, &archive_days, partition, &next, &rows);

	if (s != MK_STORE_OK || rows.n == 0)
		return s != MK_STORE_OK ? s : MK_STORE_NOTFOUND;
	*peer_out = mk_value_str(&rows.row[0].v[2]);
	return s;
}

enum mk_store_status days_delete(struct mk_store *st, int64_t before,
	bool (*wanted)(void *arg, struct mk_str domain), void *arg, const struct mk_value **after,
	bool *more)
{
	struct mk_rows rows;
	enum mk_store_status s = mk_scan(st, &archive_days, MK_STR_NONE, *after, DAYS_STEP, &rows);

	if (s == MK_STORE_OK)
		s = days_erase(st, &rows, day_of(before), wanted, arg);
	if (s != MK_STORE_OK)
		return s;
	*more = rows.more && rows.n != 0;
	*after = *more ? rows.row[rows.n - 1].v : NULL;
	return s;
}

enum mk_store_status box_rows(struct mk_store *st, struct owner o, const struct box_range *r,
	struct box_page *out)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	enum mk_store_status s;
	struct mk_rows rows;
	struct bounds b;

	if (r->with.n != 0 || r->search != NULL) {
		struct collecting c = { mk_store_arena(st), out, r->limit };
		struct box_range one_more = *r;

		one_more.limit++;
		*out = (struct box_page){ .e = mk_arena_alloc(c.arena, one_more.limit * sizeof *out->e) };
		return box_each(st, o, &one_more, collect, &c);
	}
	bounds_make(&b, r);
	if ((s = see_range(st, o, r)) == MK_STORE_OK &&
	    (s = mk_query(st, &archive_box, partition, &b.range, &rows)) == MK_STORE_OK)
		page_make(st, rows.row, rows.n, rows.more, out);
	return s;
}

enum mk_store_status box_read(struct mk_store *st, struct owner o, const struct box_range *r,
	struct box_page *out)
{
	enum mk_store_status s = box_rows(st, o, r, out);

	return s == MK_STORE_OK ? box_bodies(st, o, out->e, out->n) : s;
}

enum mk_store_status box_count(struct mk_store *st, struct owner o, const struct box_range *r,
	uint64_t *out)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	enum mk_store_status s = see_range(st, o, r);
	struct bounds b;

	if (s == MK_STORE_OK && r->with.n != 0 && r->search == NULL)
		return count_with(st, o, r, out);
	bounds_make(&b, r);
	return s != MK_STORE_OK ? s : mk_count_rows(st,
		r->search != NULL ? &archive_text : &archive_box, partition, &b.range, out);
}

bool box_ahead(struct mk_store *st, struct owner o, const struct box_range *r, bool is_count)
{
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	struct bounds b;

	bounds_make(&b, r);
	return mk_read_ahead(st, &(struct mk_read){ .op = is_count ? MK_READ_COUNT : MK_READ_QUERY,
		.table = &archive_box, .key = partition, .range = &b.range });
}

enum mk_store_status box_find_written(struct mk_store *st, struct owner o, const int64_t *ids, uint32_t n,
	struct box_page *out)
{
	struct mk_row *rows;
	enum mk_store_status s = rows_get(st, o, ids, n, &rows);

	if (s == MK_STORE_OK)
		page_make(st, rows, n, false, out);
	return s;
}

enum mk_store_status box_find(struct mk_store *st, struct owner o, const int64_t *ids, uint32_t n,
	struct box_page *out)
{
	enum mk_store_status s = see_appended(st, o);

	return s == MK_STORE_OK ? box_find_written(st, o, ids, n, out) : s;
}

enum mk_store_status box_get(struct mk_store *st, struct owner o, const int64_t *ids, uint32_t n,
	struct box_page *out)
{
	enum mk_store_status s = box_find(st, o, ids, n, out);

	return s == MK_STORE_OK ? box_bodies(st, o, out->e, out->n) : s;
}

/* ---- changing -------------------------------------------------------------------------- */

/* Empties the words of n entries. The rows stay, or a replay of the journal would append them again. */
static enum mk_store_status texts_empty(struct mk_store *st, struct owner o, const struct entry *e,
	uint32_t n)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value (*row)[TEXT_COLUMNS] = mk_arena_alloc(a, n * sizeof *row + 1);
	const struct mk_value **keys = mk_arena_alloc(a, n * sizeof *keys + 1);
	struct mk_row *found = mk_arena_alloc(a, n * sizeof *found + 1);
	struct mk_write *w = mk_arena_alloc(a, n * sizeof *w + 1);
	enum mk_store_status s = see_appended_to(st, o, &archive_text);

	for (uint32_t k = 0; k < n; k++) {
		row[k][0] = mk_text(o.domain);
		row[k][1] = mk_text(o.user);
		row[k][BOX_ID] = mk_int(e[k].id);
		row[k][BOX_PEER] = row[k][TEXT_WORDS] = mk_textz("");
		keys[k] = row[k];
	}
	if (s == MK_STORE_OK)
		s = mk_get_many(st, &archive_text, keys, n, found);
	/* Without a row, a deletion still hides a backdated one that another node has yet to write. */
	for (uint32_t k = 0; k < n && s == MK_STORE_OK; k++)
		w[k] = (struct mk_write){ found[k].v != NULL ? MK_WRITE_PUT : MK_WRITE_DELETE, &archive_text,
			row[k], MK_ANY };
	return s == MK_STORE_OK ? mk_write_each(st, w, n, NULL) : s;
}

enum mk_store_status text_forget(struct mk_store *st, struct owner o, int64_t id)
{
	return texts_empty(st, o, &(struct entry){ .id = id }, 1);
}

/* The row under key gets another text. */
static enum mk_store_status text_put(struct mk_store *st, const struct mk_value *key,
	struct mk_str xml)
{
	enum mk_store_status s = MK_STORE_CONFLICT;
	struct mk_value v[BOX_COLUMNS];
	struct mk_row row;

	MK_UPDATE(&archive_box, mk_value_str(&key[0]), mk_value_str(&key[1]), s == MK_STORE_CONFLICT) {
		s = mk_get(st, &archive_box, key, &row);
		if (s != MK_STORE_OK)
			return s;
		memcpy(v, row.v, sizeof v);
		v[BOX_SIZE] = mk_int((int64_t)xml.n);
		v[BOX_STANZA] = mk_text(xml);
		s = mk_put(st, &archive_box, v, row.version);
	}
	return s;
}

enum mk_store_status box_replace(struct mk_store *st, struct owner o, const struct entry *e,
	struct mk_str xml)
{
	struct mk_value own[] = { mk_text(o.domain), mk_text(o.user), mk_int(e->id) }, peer[3];
	bool has_peer = peer_key(own[0], e->with, e->id, peer);
	enum mk_store_status s = text_forget(st, o, e->id);

	if (has_peer && s == MK_STORE_OK)
		s = text_forget(st, (struct owner){ o.domain, mk_value_str(&peer[1]) }, e->id);
	if (s != MK_STORE_OK)
		return s;
	return text_put(st, e->is_shared && has_peer ? peer : own, old_id_keep(mk_store_arena(st), e, xml));
}

enum mk_store_status box_add_sender(struct mk_store *st, struct owner o, int64_t id, const char *from)
{
	MK_SCRATCH(st);
	struct mk_value v[BOX_COLUMNS] = { mk_text(o.domain), mk_text(o.user), mk_int(id) };
	struct mk_elem *message;
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &archive_box, v, &row);

	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? MK_STORE_OK : s;
	memcpy(v, row.v, sizeof v);
	if (mk_elem_read(mk_store_arena(st), mk_value_str(&v[BOX_STANZA]), &message) < 0 ||
	    mk_elem_attr(message, "from") != NULL)
		return MK_STORE_OK;
	mk_elem_set(message, "from", from);
	v[BOX_STANZA] = mk_text(mk_elem_write(mk_store_arena(st), message));
	/* The version keeps a retraction or a deletion that has come in between. */
	s = mk_put(st, &archive_box, v, row.version);
	return s == MK_STORE_CONFLICT ? MK_STORE_RETRY : s;
}

enum mk_store_status box_restore(struct mk_store *st, struct owner o, const struct entry *e,
	struct mk_str text)
{
	const struct mk_value row[BOX_COLUMNS] = { mk_text(o.domain), mk_text(o.user), mk_int(e->id),
		mk_text(e->with), mk_int(e->flags), mk_int((int64_t)e->xml.n), mk_text(e->xml) };
	const struct mk_value words[] = { row[0], row[1], row[2], row[3], mk_text(text) };
	const struct mk_value day[] = { row[0], row[1], row[BOX_PEER], mk_int(day_of(e->id)) };
	enum mk_store_status s = text.n != 0 ? mk_put(st, &archive_text, words, MK_ANY) : MK_STORE_OK;

	if (s == MK_STORE_OK)
		s = mk_put(st, &archive_days, day, MK_ANY);
	return s == MK_STORE_OK ? mk_put(st, &archive_box, row, MK_ANY) : s;
}

static int by_peer(const void *a, const void *b)
{
	const struct entry *x = a, *y = b;
	int order = x->with.n != y->with.n ? (x->with.n < y->with.n ? -1 : 1)
		: memcmp(x->with.p, y->with.p, x->with.n);

	return order != 0 ? order : (x->id > y->id) - (x->id < y->id);
}

/* For entries that were all sent to this account. */
static enum mk_store_status hand_over_to(struct mk_store *st, struct owner peer, const struct entry *e,
	uint32_t n)
{
	MK_SCRATCH(st);
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value (*v)[BOX_COLUMNS] = mk_arena_alloc(a, n * sizeof *v);
	struct mk_write *w = mk_arena_alloc(a, n * sizeof *w);
	int64_t *ids = mk_arena_alloc(a, n * sizeof *ids);
	struct mk_row *rows;
	uint32_t m = 0;

	for (uint32_t k = 0; k < n; k++)
		ids[k] = e[k].id;
	enum mk_store_status s = rows_get(st, peer, ids, n, &rows);
	for (uint32_t k = 0; s == MK_STORE_OK && k < n; k++) {
		if (rows[k].v == NULL || rows[k].v[BOX_STANZA].type != 0)
			continue;
		memcpy(v[k], rows[k].v, sizeof *v);
		v[k][BOX_STANZA] = mk_text(e[k].xml);
		w[m++] = (struct mk_write){ MK_WRITE_PUT, &archive_box, v[k], rows[k].version };
	}
	return m != 0 ? mk_write_each(st, w, m, NULL) : s;
}

/* The recipients' rows that lead to these stand alone from now on. */
static enum mk_store_status hand_over(struct mk_store *st, struct owner o, const struct entry *e, uint32_t n)
{
	struct entry *sent = mk_arena_alloc(mk_store_arena(st), n * sizeof *sent);
	enum mk_store_status s = MK_STORE_OK;
	struct mk_value key[3];
	uint32_t m = 0;

	for (uint32_t k = 0; k < n; k++)
		if (!e[k].is_shared && (e[k].flags & BOX_OUT) && e[k].xml.n != 0)
			sent[m++] = e[k];
	qsort(sent, m, sizeof *sent, by_peer);
	for (uint32_t from = 0, end = 0; from < m && s == MK_STORE_OK; from = end) {
		while (end < m && end - from < HAND_OVER_MAX && mk_str_eq(sent[end].with, sent[from].with))
			end++;
		if (!peer_key(mk_text(o.domain), sent[from].with, 0, key))
			continue;
		MK_UPDATE(&archive_box, o.domain, mk_value_str(&key[1]), s == MK_STORE_CONFLICT)
			s = hand_over_to(st, (struct owner){ o.domain, mk_value_str(&key[1]) }, sent + from,
				end - from);
	}
	return s;
}

static enum mk_store_status delete_part(struct mk_store *st, struct owner o, const struct entry *e,
	uint32_t n)
{
	/* One range: a database that marks deleted rows would have to read past each of them. */
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) }, end = mk_int(e[n - 1].id + 1);
	struct mk_range oldest = { .size = sizeof oldest, .before = &end };
	enum mk_store_status s = see_appended_to(st, o, &archive_text);

	count_forget();
	/* Rows go last, so that what fails is done again. */
	if (s == MK_STORE_OK)
		s = mk_delete_range(st, &archive_text, partition, &oldest, NULL);
	if (s == MK_STORE_OK)
		s = old_ids_delete(st, o, end.as.i);
	if (s == MK_STORE_OK)
		s = hand_over(st, o, e, n);
	return s == MK_STORE_OK ? mk_delete_range(st, &archive_box, partition, &oldest, NULL) : s;
}

static enum mk_store_status blank_part(struct mk_store *st, struct owner o, const struct entry *e,
	uint32_t n)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value (*row)[BOX_COLUMNS] = mk_arena_alloc(a, n * sizeof *row + 1);
	struct mk_write *w = mk_arena_alloc(a, n * sizeof *w + 1);
	enum mk_store_status s = texts_empty(st, o, e, n);

	if (s == MK_STORE_OK)
		s = hand_over(st, o, e, n);
	for (uint32_t k = 0; s == MK_STORE_OK && k < n; k++) {
		struct mk_value v[] = { mk_text(o.domain), mk_text(o.user), mk_int(e[k].id),
			mk_text(e[k].with), mk_int(e[k].flags & ~BOX_WAITS), mk_int(0), mk_text(MK_STR("")) };
		memcpy(row[k], v, sizeof v);
		w[k] = (struct mk_write){ MK_WRITE_PUT, &archive_box, row[k], MK_ANY };
	}
	return s == MK_STORE_OK ? mk_write_each(st, w, n, NULL) : s;
}

/* A text that is handed over is stored twice for a moment, and full storage has little room for that. */
static enum mk_store_status in_parts(struct mk_store *st, struct owner o, const struct entry *e, uint32_t n,
	enum mk_store_status (*fn)(struct mk_store *, struct owner, const struct entry *, uint32_t))
{
	enum mk_store_status s = stop_sharing(st, e, n);

	for (uint32_t from = 0, end = 0; from < n && s == MK_STORE_OK; from = end) {
		for (size_t bytes = 0; end < n && bytes < PART_BYTES; end++)
			bytes += e[end].xml.n;
		s = fn(st, o, e + from, end - from);
	}
	return s;
}

enum mk_store_status box_delete(struct mk_store *st, struct owner o, const struct entry *e,
	uint32_t n)
{
	return in_parts(st, o, e, n, delete_part);
}

enum mk_store_status box_blank(struct mk_store *st, struct owner o, const struct entry *e,
	uint32_t n)
{
	return in_parts(st, o, e, n, blank_part);
}

/* ---- the service ------------------------------------------------------------------------ */

static struct mk_str bare_of(struct mk_str jid)
{
	return take_field(&jid, '/');
}

void svc_append(struct mk_inst *i, const struct mk_ev_stanza *ev, const struct mk_jid *owner,
	const struct mk_archive_entry *entry)
{
	const struct mam_conf *c = mk_inst_conf(i);
	struct mk_arena *a = mk_turn_arena();
	struct entry e = { .id = entry->id, .with = bare_of(entry->with),
		.xml = mk_elem_write(a, entry->message) };

	box_append(i, ev, owner_of(owner), &e,
		c->search ? words_of(a, entry->message) : MK_STR_NONE);
	if (c->search && mk_streq(mk_elem_attr(entry->message, "type"), "error"))
		versions_refuse(i, owner, &e, entry->message);
	mk_metric_add(i, STORED, 1);
}

/* An id in the name of an account or a domain of this server. Ours are added when a message is
 * delivered and are never stored, but earlier versions stored those that a sender had forged. */
static bool is_forged_id(const struct mk_elem *c, struct owner o)
{
	const char *by = mk_elem_is(c, "stanza-id", NS_SID) ? mk_elem_attr(c, "by") : NULL;
	struct mk_jid *j = NULL;
	bool is_forged;

	if (by == NULL || mk_str_eqz(o.user, by) || mk_jid_parsez(by, &j) < 0)
		return false;
	is_forged = mk_jid_is_bare(j) && mk_domain_type(j) != NULL;
	mk_jid_unref(&j);
	return is_forged;
}

struct mk_elem *entry_read(struct mk_arena *a, struct owner o, const struct entry *e, const char **old_out)
{
	struct mk_elem *message = NULL;

	*old_out = NULL;
	if (e->xml.n == 0)
		return NULL;
	if (mk_elem_read(a, e->xml, &message) < 0) {
		mk_log(NULL, MK_ERROR, "an archived message is damaged, and is left out",
			"domain=%.*s user=%.*s id=%lld", (int)o.domain.n, o.domain.p, (int)o.user.n, o.user.p,
			(long long)e->id);
		return NULL;
	}
	for (struct mk_elem *c = mk_elem_first(message), *next; c != NULL; c = next) {
		next = mk_elem_next(c);
		if (is_forged_id(c, o))
			mk_elem_remove(message, c);
	}
	*old_out = old_id_take(e, message);
	return message;
}

struct mk_elem *entry_message(struct mk_arena *a, struct owner o, const struct entry *e)
{
	const char *old;

	return entry_read(a, o, e, &old);
}

/* A room's messages are stored with their stanza-id, but some servers add it only when they send one. */
static void add_room_id(struct mk_elem *message, struct owner o, const char *old)
{
	struct mk_elem *id;

	for (id = mk_elem_first(message); id != NULL; id = mk_elem_next(id))
		if (mk_elem_is(id, "stanza-id", NS_SID) && mk_str_eq(o.user, mk_strz(mk_elem_attr(id, "by"))))
			return;
	id = mk_elem_add(message, "stanza-id", NS_SID);
	mk_elem_set_str(id, "by", o.user);
	mk_elem_set(id, "id", old);
}

void entry_out(struct mk_store *st, struct owner o, const struct entry *e, struct mk_archive_entry *out)
{
	const char *old;
	struct mk_elem *message = entry_read(mk_store_arena(st), o, e, &old);

	if (old != NULL && memchr(o.user.p, '@', o.user.n) != NULL)
		add_room_id(message, o, old);
	*out = (struct mk_archive_entry){ .size = sizeof *out, .id = e->id, .with = e->with,
		.message = message };
}

/* words: as in struct box_range. */
static int read_range(struct mk_store *st, const struct mk_jid *owner, const struct mk_archive_range *range,
	const char *words, void (*fn)(void *arg, const struct mk_archive_entry *entry), void *arg)
{
	struct box_range r = { .after = range->after != 0 ? range->after : INT64_MIN,
		.before = range->before != 0 ? range->before : INT64_MAX,
		.with = range->with != NULL ? mk_jid_bare(range->with) : MK_STR_NONE, .search = words,
		.limit = range->limit > 1000 ? 1000 : range->limit, .backward = !range->is_forward };
	struct mk_archive_entry entry;
	struct box_page page;
	enum mk_store_status s;

	if (r.limit == 0)
		return 0;
	s = box_read(st, owner_of(owner), &r, &page);
	if (s != MK_STORE_OK)
		return s == MK_STORE_INVALID && words != NULL ? -MK_EINVAL : mk_store_code(s);
	for (uint32_t k = 0; k < page.n; k++) {
		entry_out(st, owner_of(owner), &page.e[range->is_forward ? k : page.n - 1 - k], &entry);
		fn(arg, &entry);
	}
	return (int)page.n;
}

int svc_range(struct mk_inst *, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_archive_range *range, void (*fn)(void *arg, const struct mk_archive_entry *entry),
	void *arg)
{
	return read_range(st, owner, range, NULL, fn, arg);
}

int svc_search(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_archive_range *range, const char *text,
	void (*fn)(void *arg, const struct mk_archive_entry *entry), void *arg)
{
	if (!((const struct mam_conf *)mk_inst_conf(i))->search)
		return -MK_ENOENT;
	return read_range(st, owner, range, mk_words_to_find(mk_store_arena(st), mk_strz(text)).p, fn, arg);
}

int svc_get_many(struct mk_inst *, struct mk_store *st, const struct mk_archive_place *places, uint32_t n,
	struct mk_archive_entry *out)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_value (*key)[3] = mk_arena_alloc(a, n * sizeof *key + 1);
	const struct mk_value **keys = mk_arena_alloc(a, n * sizeof *keys + 1);
	struct mk_row *rows = mk_arena_alloc(a, n * sizeof *rows + 1);
	struct entry *e = mk_arena_alloc(a, n * sizeof *e + 1);
	struct owner account = { 0 };
	uint32_t m = 0;

	for (uint32_t k = 0; k < n; k++) {
		if (places[k].owner == NULL)
			continue;
		const struct owner o = owner_of(places[k].owner);

		account = owner_is_room(o) ? account : o;
		key[k][0] = mk_text(o.domain);
		key[k][1] = mk_text(o.user);
		key[k][2] = mk_int(places[k].id);
		keys[m++] = key[k];
	}
	enum mk_store_status s = retract_catch_up(st);

	if (s == MK_STORE_OK)
		s = mk_get_many(st, &archive_box, keys, m, rows);
	for (uint32_t k = 0; s == MK_STORE_OK && k < n; k++)
		if (places[k].owner != NULL && (rows++)->v != NULL)
			row_entry(rows - 1, &e[k]);
	if (s == MK_STORE_OK)
		s = box_bodies(st, account, e, n);
	for (uint32_t k = 0; s == MK_STORE_OK && k < n; k++)
		if (e[k].id != 0)
			entry_out(st, owner_of(places[k].owner), &e[k], &out[k]);
	return mk_store_code(s);
}

int svc_recent(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, int64_t before,
	uint32_t limit, void (*fn)(void *arg, const struct mk_archive_entry *entry), void *arg)
{
	return svc_range(i, st, owner, &(struct mk_archive_range){ .before = before, .limit = limit }, fn,
		arg);
}

int svc_get(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, int64_t id,
	struct mk_archive_entry *out)
{
	struct box_page page;
	enum mk_store_status s = box_get(st, owner_of(owner), &id, 1, &page);

	(void)i;
	if (s != MK_STORE_OK || page.n == 0)
		return s != MK_STORE_OK ? mk_store_code(s) : -MK_ENOENT;
	entry_out(st, owner_of(owner), &page.e[0], out);
	return 0;
}

int svc_replace(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner, int64_t id,
	const struct mk_elem *message)
{
	struct owner o = owner_of(owner);
	struct box_page page;
	enum mk_store_status s = box_get(st, o, &id, 1, &page);

	if (s == MK_STORE_OK && page.n == 0)
		s = MK_STORE_NOTFOUND;
	if (s == MK_STORE_OK)
		s = versions_replace(st, o, &page.e[0], message, mk_uid(), &(bool){ false });
	if (s == MK_STORE_OK)
		mk_metric_add(i, RETRACTED, 1);
	return mk_store_code(s);
}

/* NOTFOUND if no table that svc_erase empties has a row of this partition. */
static enum mk_store_status find_any_row(struct mk_store *st, const struct mk_value *partition)
{
	static const struct mk_table *const tables[] = { &archive_prefs, &archive_days, &archive_text,
		&archive_runs, &archive_moved, &archive_old_ids, &archive_box };
	static const struct mk_range one = { .size = sizeof one, .limit = 1 };
	enum { N = sizeof tables / sizeof *tables };
	struct mk_read reads[N];

	for (int k = 0; k < N; k++)
		reads[k] = (struct mk_read){ .op = MK_READ_COUNT, .table = tables[k], .key = partition,
			.range = &one };
	const enum mk_store_status s = mk_read_many(st, reads, N);

	for (int k = 0; k < N; k++)
		if (s != MK_STORE_OK || reads[k].count != 0)
			return s;
	return MK_STORE_NOTFOUND;
}

int svc_erase(struct mk_inst *i, struct mk_store *st, const struct mk_jid *owner)
{
	struct owner o = owner_of(owner);
	struct mk_value partition[] = { mk_text(o.domain), mk_text(o.user) };
	enum mk_store_status s = see_appended(st, o);

	(void)i;
	if (s == MK_STORE_OK)
		s = see_appended_to(st, o, &archive_text);
	if (s == MK_STORE_OK)
		s = find_any_row(st, partition);
	/* The deletion still has to hide a backdated message that another node writes later. */
	if (s == MK_STORE_NOTFOUND)
		return mk_store_code(mk_delete_range(st, &archive_box, partition, NULL, NULL));
	days_forget();
	count_forget();
	if (s == MK_STORE_OK && mk_claim_domain(owner).n != 0)
		s = room_prefs_erase(st, owner);
	if (s == MK_STORE_OK)
		s = mk_delete_range(st, &archive_days, partition, NULL, NULL);
	if (s == MK_STORE_OK)
		s = mk_delete_range(st, &archive_text, partition, NULL, NULL);
	if (s == MK_STORE_OK)
		s = runs_delete(st, o, INT64_MAX);
	if (s == MK_STORE_OK)
		s = moved_delete(st, o, INT64_MAX);
	if (s == MK_STORE_OK)
		s = old_ids_delete(st, o, INT64_MAX);
	if (s == MK_STORE_OK)
		s = mk_delete_range(st, &archive_box, partition, NULL, NULL);
	return mk_store_code(s);
}

/* ---- a user's messages in rooms (meerkat/export.h) ------------------------------------- */

static int export_message(const struct mk_export *e, const struct mk_row *row)
{
	return mk_value_str(&row->v[BOX_STANZA]).n != 0 ? e->add(e->arg, &archive_box, row) : 0;
}

/* day: a row of archive_days. In a room's archive the peer is the author. */
static int export_day(const struct mk_export *e, const struct mk_row *day)
{
	const struct box_range all = { .after = e->since, .before = INT64_MAX, .with = mk_jid_bare(e->user) };
	const struct box_range r = day_range(&all, day->v[DAYS_DAY].as.i, day->v[DAYS_DAY].as.i);
	struct bounds b;

	bounds_make(&b, &r);
	return r.after < r.before ? mk_export_each_row(e, &archive_box, day->v, &b.range, export_message) : 0;
}

static int export_room(const struct mk_export *e, const struct mk_row *first)
{
	const struct mk_str owner = mk_value_str(&first->v[1]);
	const struct mk_value after[] = { mk_text(mk_jid_bare(e->user)), mk_int(INT64_MIN) };
	const struct mk_value before[] = { after[0], mk_int(INT64_MAX) };
	const struct mk_range r = { .size = sizeof r, .after = after, .before = before };
	bool is_room = owner.n != 0 && memchr(owner.p, '@', owner.n) != NULL;

	return is_room ? mk_export_each_row(e, &archive_days, first->v, &r, export_day) : 0;
}

static int export_rooms(struct mk_inst *i, const struct mk_export *e)
{
	(void)i;
	return mk_export_each_partition(e, &archive_days, export_room);
}

int archive_start(struct mk_inst *i)
{
	static const struct mk_export_svc svc = { sizeof svc, export_rooms };

	return mk_service_offer(i, MK_EXPORT, 1, &svc);
}
