/*
 * inbox/news.c - collects the changes of conversations (deltas) until they are stored
 *
 * All that happens in a conversation within half a second (storage.append_wait) becomes one row
 * (mk_append_late_for): a message costs a look into a table, not a row of its own. The row says what has
 * changed, so whoever writes it need not know the conversation. entries.c puts both together.
 *
 * A note has two owners: the worker, whose table leads to it, and the thread that writes rows. The
 * worker changes it while it is open. Its stanzas are kept until the row is durable, so that the
 * journal hands them back after a crash. A note that holds KEPT of them is full: the next one
 * begins a row.
 */
#include <sched.h>
#include <stdatomic.h>

#include <meerkat/compact.h>
#include "inbox.h"
#include "workarounds.h"

#define SETS  1024                     /* a conversation has its place in one of these, */
#define WAYS  4                        /* beside so many others                 */
#define KEPT  16                       /* stanzas, beside the last one          */
#define KEPT_BYTES (8 << 10)           /* a larger one begins a row, which counts its memory */

enum { OPEN, BUSY, CLOSED };

struct note {
	_Atomic uint32_t refs;
	_Atomic int state;             /* BUSY: the worker is changing it       */
	uint32_t epoch;
	bool is_active;                /* it is known not to be in the archive; the worker's */
	bool has_usec, shows_addressee, may_be_erased, is_exact;
	uint32_t flags, kept_n;
	uint64_t hash;
	int64_t id, last, unread;      /* id: of the first                      */
	int64_t usec;                  /* entry.usec of the last                */
	int64_t reset;                 /* up to which she has read, with NEWS_IS_RESET */
	int64_t came;                  /* the message that was noted last       */
	struct mk_jid *account;        /* ref                                   */
	struct mk_stanza *message;     /* ref, or NULL                          */
	struct mk_stanza *kept[KEPT];  /* refs                                  */
	struct mk_arena *arena;        /* of the row's text                     */
	char *read;
	uint32_t with_n;
	char with[];
};

struct notes { struct note **place; };
static uint32_t notes_slot;
static _Atomic uint32_t epoch;         /* changes when any account is removed */
static int64_t first_id;               /* older ids are journal replays         */

/* Indexed by a hash of the account. Accounts that collide wait a little for each other. */
#define MARKS 4096
static _Atomic uint64_t marks[MARKS];

/* ---- notes ----------------------------------------------------------------------------- */

static void note_unref(struct note *n)
{
	if (atomic_fetch_sub_explicit(&n->refs, 1, memory_order_acq_rel) != 1)
		return;
	mk_jid_unref(&n->account);
	mk_free(n->read);
	mk_free(n);
}

static void notes_fini(void *data)
{
	struct notes *t = data;

	for (uint32_t k = 0; t->place != NULL && k < SETS * WAYS; k++)
		if (t->place[k] != NULL)
			note_unref(t->place[k]);
	mk_free(t->place);
}

int news_load(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot,
		.scope = MK_SLOT_WORKER | MK_SLOT_REBUILT, .bytes = sizeof(struct notes),
		.fini = notes_fini };

	first_id = mk_uid();
	return mk_slot_register(m, &slot, &notes_slot);
}

void news_forget(void)
{
	atomic_fetch_add(&epoch, 1);
}

/* The hash of a conversation. */
static uint64_t hash_of(const struct mk_jid *account, struct mk_str s)
{
	uint64_t h = mk_jid_hash(account), word;

	for (; s.n >= 8; s.p += 8, s.n -= 8) {
		memcpy(&word, s.p, 8);
		h = (h ^ word) * UINT64_C(0x9e3779b97f4a7c15);
		h ^= h >> 32;
	}
	word = s.n;
	while (s.n > 0)
		word = word << 8 | (unsigned char)s.p[--s.n];
	h = (h ^ word) * UINT64_C(0x9e3779b97f4a7c15);
	return h ^ h >> 32;
}

static bool is_of(const struct note *n, uint64_t hash, const struct mk_jid *account,
	struct mk_str with)
{
	return n != NULL && n->hash == hash && mk_jid_bare_eq(n->account, account) &&
	       mk_str_eq((struct mk_str){ n->with, n->with_n }, with);
}

/* Where the conversation's note is, or else where one can be put. */
static struct note **place_of(uint64_t hash, const struct mk_jid *account, struct mk_str with)
{
	struct notes *t = mk_worker_slot(notes_slot);
	struct note **set, **best;

	if (t->place == NULL)
		t->place = mk_alloc_sparse(SETS * WAYS * sizeof(struct note *));
	set = best = &t->place[(hash >> 32 ^ hash) % SETS * WAYS];
	for (struct note **p = set; p < set + WAYS; p++) {
		if (is_of(*p, hash, account, with))
			return p;
		/* Evict the oldest note, which will be written as it is. */
		if (*best != NULL && (*p == NULL || (*p)->id < (*best)->id))
			best = p;
	}
	return best;
}

static struct note *find(const struct mk_jid *account, struct mk_str with)
{
	uint64_t hash = hash_of(account, with);
	struct note *n = *place_of(hash, account, with);

	return is_of(n, hash, account, with) ? n : NULL;
}

bool news_knows(const struct mk_jid *account, struct mk_str with)
{
	const struct note *n = find(account, with);

	return n != NULL && n->epoch == atomic_load(&epoch);
}

void news_archive(const struct mk_jid *account, struct mk_str with)
{
	struct note *n = find(account, with);

	if (n != NULL)
		n->is_active = false;
}

/* ---- the row --------------------------------------------------------------------------- */

/* MongooseIM keeps a room's private message with the occupant's address as `to`. Our rooms name that. */
static void restore_addressee(struct mk_elem *message, const struct mk_jid *from)
{
	struct mk_elem *all = mk_elem_child(message, "addresses", "http://jabber.org/protocol/address");
	const struct mk_elem *first = all != NULL ? mk_elem_first(all) : NULL;
	struct mk_jid *to = NULL;

	if (first != NULL && from != NULL && mk_jid_parse(mk_strz(mk_elem_attr(first, "jid")), &to) == 0 &&
	    mk_jid_bare_eq(to, from)) {
		mk_elem_set(message, "to", mk_jid_full(to));
		mk_elem_remove(message, all);
	}
	mk_jid_unref(&to);
}

static void fill(void *data, struct mk_value *row)
{
	struct note *n = data;
	int open = OPEN;

	while (!atomic_compare_exchange_weak_explicit(&n->state, &open, CLOSED, memory_order_acquire,
	                                              memory_order_relaxed)) {
		open = OPEN;
		sched_yield();         /* the worker is through in a moment     */
	}
	n->arena = mk_arena_new();
	if (n->message != NULL) {
		struct mk_elem *e = mk_elem_copy(n->arena, mk_stanza_elem(n->message));
		struct mk_elem *notice = mk_elem_child(e, "notice", MK_NS_ROOM_NOTICE);
		if (notice != NULL)
			mk_elem_remove(e, notice);
		/* What goes to many does not name this account. */
		if (notice != NULL || mk_elem_attr(e, "to") == NULL)
			mk_elem_set_str(e, "to", mk_jid_bare(n->account));
		if (n->shows_addressee && memchr(n->with, '/', n->with_n) != NULL)    /* with an occupant */
			restore_addressee(e, mk_stanza_from(n->message));
		row[NEWS_MESSAGE] = mk_text(mk_elem_write(n->arena, e));
	}
	row[0] = mk_text(mk_jid_domain(n->account));
	row[1] = mk_text(mk_jid_local(n->account));
	row[NEWS_ID] = mk_int(n->id);
	row[NEWS_WITH] = mk_text((struct mk_str){ n->with, n->with_n });
	row[NEWS_FLAGS] = mk_int(n->flags);
	row[NEWS_UNREAD] = mk_int(n->unread);
	row[NEWS_LAST] = mk_int(n->last);
	row[NEWS_USEC] = mk_int(n->usec);
	/* A marker from before the reset no longer matters. */
	if (n->reset != 0 && n->unread != 0)
		row[NEWS_READ] = mk_textz(mk_arena_printf(n->arena, "%lld", (long long)n->reset));
	else if (n->read != NULL)
		row[NEWS_READ] = mk_textz(n->read);
}

static void written(void *data)
{
	struct note *n = data;

	mk_stanza_unref(&n->message);
	while (n->kept_n > 0)
		mk_stanza_unref(&n->kept[--n->kept_n]);
	mk_arena_free(&n->arena);
	note_unref(n);
}

/* ---- noting ---------------------------------------------------------------------------- */

static _Atomic uint64_t *mark_of(const struct mk_jid *account)
{
	uint64_t h = mk_jid_hash(account);

	return &marks[(h >> 32 ^ h) % MARKS];
}

uint64_t news_mark(const struct mk_jid *account)
{
	return atomic_load_explicit(mark_of(account), memory_order_acquire);
}

bool is_marked(const struct mk_elem *message, const char *id)
{
	if (mk_streq(mk_elem_attr(message, "id"), id))
		return true;
	/* In rooms the marker has the room's id (XEP-0333 4.1). */
	for (const struct mk_elem *c = mk_elem_first(message); c != NULL; c = mk_elem_next(c))
		if ((mk_elem_is(c, "stanza-id", NS_SID) || mk_elem_is(c, "earlier", NS_EARLIER)) &&
		    mk_streq(mk_elem_attr(c, "id"), id))
			return true;
	return false;
}

/* An id has only milliseconds, and must not follow the clock more closely: it could be guessed. So the time
 * at which the message is noted gives the microseconds, up to the end of the id's millisecond. */
static int64_t usec_of(int64_t id)
{
	int64_t usec = mk_wall_usec() - mk_uid_time(id) * 1000;

	return usec < 0 ? 0 : usec > 999 ? 999 : usec;
}

static void reset(struct note *n, int64_t id)
{
	n->unread = 0;
	n->reset = id;
	n->flags |= NEWS_IS_RESET;
}

/* Messages that have waited for a job come in any order. The one with the highest id is the last. */
static void message_put(struct note *n, const struct news *w)
{
	bool is_last = n->message == NULL || w->id > n->last;
	struct mk_stanza *old = is_last ? n->message : mk_stanza_ref(w->message);

	if (is_last) {
		n->last = w->id;
		n->usec = n->has_usec ? usec_of(w->id) : 0;
		n->message = mk_stanza_ref(w->message);
	}
	/* A replay of one of its messages must not be entered before this row. */
	if (w->id < n->id)
		n->id = w->id;
	n->came = w->id;
	n->unread += !w->is_moderation && !w->is_notice && !w->is_own;
	if ((w->is_own && !is_automatic(mk_stanza_elem(w->message))) || w->has_joined)
		reset(n, n->last);
	if (old != NULL)
		n->kept[n->kept_n++] = old;
}

/* From this node's journal after a restart, or from the journal of a lost node. */
static bool is_again(const struct news *w) { return w->is_replay || w->id <= first_id; }

/* Whether w could become part of an open note. */
static bool merge(struct note *n, const struct news *w)
{
	struct mk_stanza *s = w->message != NULL ? w->message : w->marker;

	if (w->is_over || w->is_binned || w->is_back || w->is_moderation || w->is_notice || is_again(w) ||
	    n->flags & (NEWS_IS_AGAIN | NEWS_IS_MODERATION | NEWS_IS_BINNED | NEWS_IS_NOTICE) ||
	    n->kept_n == KEPT || w->may_be_erased || n->may_be_erased ||
	    mk_stanza_bytes(s) > KEPT_BYTES)
		return false;
	if (w->message != NULL) {
		message_put(n, w);
		return true;
	}
	/* In a row, the read marker applies before the messages. */
	if (n->message == NULL)
		return mk_streq(n->read, w->read);
	if (!is_marked(mk_stanza_elem(n->message), w->read))
		return !n->is_exact || (n->reset != 0 && n->unread == 0);
	reset(n, n->last);
	n->kept[n->kept_n++] = mk_stanza_ref(s);
	return true;
}

uint32_t news_flags(const struct news *w)
{
	return (w->is_over ? NEWS_IS_OVER : 0) | (w->is_moderation ? NEWS_IS_MODERATION : 0) |
		(w->is_binned ? NEWS_IS_BINNED : 0) | (w->is_back ? NEWS_IS_BACK : 0) |
		(w->is_correction ? NEWS_IS_CORRECTION : 0) | (w->is_notice ? NEWS_IS_NOTICE : 0) |
		(w->has_joined ? NEWS_IS_DOUBT : 0);
}

static struct note *note_new(const struct mk_inst *i, const struct news *w, uint64_t hash)
{
	struct note *n = mk_alloc(sizeof *n + w->with.n);

	atomic_init(&n->refs, 2);
	atomic_init(&n->state, OPEN);
	n->epoch = atomic_load(&epoch);
	n->hash = hash;
	n->is_exact = is_exact(i);
	n->has_usec = mk_workaround(i, &wa_microseconds);
	n->shows_addressee = mk_workaround(i, &wa_addressee);
	n->id = n->last = n->came = w->id;
	n->account = mk_jid_ref(w->account);
	n->with_n = (uint32_t)w->with.n;
	memcpy(n->with, w->with.p, w->with.n);
	n->flags = news_flags(w) | (is_again(w) ? NEWS_IS_AGAIN : 0);
	n->may_be_erased = w->may_be_erased;
	if (w->marker != NULL)
		n->kept[n->kept_n++] = mk_stanza_ref(w->marker);
	if (w->read != NULL)
		n->read = mk_strdup(w->read);
	if (w->message != NULL)
		message_put(n, w);
	return n;
}

/* A new message unarchives a conversation. Returns true if it may have been archived. */
static bool leaves_archive(struct note *n, const struct news *w)
{
	if (w->message == NULL || w->is_moderation || w->is_notice || n->is_active)
		return false;
	n->is_active = true;
	return true;
}

bool news_note(struct mk_inst *i, const struct news *w)
{
	uint64_t hash = hash_of(w->account, w->with);
	struct note **place = place_of(hash, w->account, w->with), *n = *place;
	int open = OPEN;
	bool is_active, is_merged;

	/* A message to several clients comes several times. */
	if (is_of(n, hash, w->account, w->with) && w->message != NULL && n->came == w->id)
		return false;
	if (is_of(n, hash, w->account, w->with) &&
	    atomic_compare_exchange_strong_explicit(&n->state, &open, BUSY, memory_order_acquire,
	                                            memory_order_relaxed)) {
		is_merged = merge(n, w);
		atomic_store_explicit(&n->state, OPEN, memory_order_release);
		if (is_merged)
			return leaves_archive(n, w);
	}
	is_active = is_of(n, hash, w->account, w->with) && n->is_active;
	if (n != NULL)
		note_unref(n);
	n = *place = note_new(i, w, hash);
	n->is_active = is_active;
	mk_append_late_for(i, w->id, &inbox_news,
		sizeof *n + (w->message != NULL ? mk_stanza_bytes(w->message) : 0), fill, written, n);
	atomic_store_explicit(mark_of(w->account), mk_append_mark(&inbox_news), memory_order_release);
	return leaves_archive(n, w);
}
