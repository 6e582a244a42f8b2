/*
 * xml/moved.c - see moved.h
 */
#include "xml/moved.h"

#include <pthread.h>
#include <meerkat/compact.h>
#include "base/list.h"
#include "base/map.h"
#include "base/ban.h"

/* One object. Edited copies have the uid of their original. */
struct one {
	struct one *next;              /* of the same uid                       */
	struct mk_stanza *stanza;      /* ref                                   */
	uint64_t text;                 /* hash of its serialised form           */
	struct mk_list node;           /* in moved.kept; is_kept                */
	bool is_kept;                  /* it has a journal record               */
	bool is_taken;
};
struct all { struct mk_map_node node; int64_t uid; struct one *first; };

static struct {
	pthread_mutex_t lock;
	bool is_open;
	struct mk_map by_uid;
	struct mk_list kept;           /* in order                              */
} moved = { .lock = PTHREAD_MUTEX_INITIALIZER };

static bool uid_eq(const struct mk_map_node *n, const void *key, size_t key_n)
{
	return memcmp(&MK_CONTAINER(n, struct all, node)->uid, key, key_n) == 0;
}

void mk_moved_begin(void)
{
	pthread_mutex_lock(&moved.lock);
	mk_map_init(&moved.by_uid, uid_eq);
	mk_list_init(&moved.kept);
	moved.is_open = true;
	pthread_mutex_unlock(&moved.lock);
}

static struct all *all_of(int64_t uid)
{
	uint64_t hash = mk_hash_bytes(&uid, sizeof uid);
	struct mk_map_node *n = mk_map_find(&moved.by_uid, hash, &uid, sizeof uid);
	struct all *all;

	if (n != NULL)
		return MK_CONTAINER(n, struct all, node);
	all = mk_alloc(sizeof *all);
	all->uid = uid;
	mk_map_insert(&moved.by_uid, &all->node, hash);
	return all;
}

static struct one *add(struct all *all, struct mk_stanza *s, uint64_t text)
{
	struct one *one = mk_alloc(sizeof *one);

	one->stanza = s;
	one->text = text;
	one->next = all->first;
	all->first = one;
	return one;
}

void mk_moved_kept(struct mk_stanza *s)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_str text;
	struct one *one;

	mk_stanza_seal(s);
	text = mk_elem_write(a, s->root);
	pthread_mutex_lock(&moved.lock);
	one = add(all_of(s->uid), s, mk_hash_bytes(text.p, text.n));
	one->is_kept = true;
	mk_list_push(&moved.kept, &one->node);
	pthread_mutex_unlock(&moved.lock);
	mk_arena_free(&a);
}

/* Returns an open (unsealed) stanza. */
static struct mk_stanza *read_stanza(int64_t uid, int64_t time_ms, struct mk_str xml)
{
	struct mk_stanza *s;

	if (mk_stanza_read(xml, NULL, &s) < 0)
		return NULL;
	s->uid = uid;
	s->time_ms = time_ms;
	return s;
}

/* The first taker may still change the stanza, since nobody else uses it yet. */
static void take(struct one *one, bool is_renamed)
{
	if (!one->is_kept || one->is_taken)
		return;
	one->is_taken = true;
	one->stanza->flags &= (uint8_t)~MK_STANZA_REPLAYED;
	if (is_renamed)
		one->stanza->flags |= MK_STANZA_RENAMED;
}

/* Finds the journaled original of the edited copy s. One uid may have several, for different recipients. */
static struct one *record_of(const struct all *all, const struct mk_stanza *s)
{
	struct one *found = NULL;

	for (struct one *one = all->first; one != NULL; one = one->next) {
		const struct mk_jid *to = one->stanza->to;

		/* A carbon copy has the uid of its message, but no address. */
		if (s->to == NULL && to != NULL && mk_stanza_may_wait(one->stanza))
			continue;
		if (one->is_kept && (found == NULL || (to != NULL && s->to != NULL && mk_jid_eq(to, s->to))))
			found = one;
	}
	return found;
}

static struct mk_stanza *find_or_read(int64_t uid, int64_t time_ms, bool is_renamed, struct mk_str xml)
{
	struct all *all = moved.is_open ? all_of(uid) : NULL;
	uint64_t text = mk_hash_bytes(xml.p, xml.n);
	struct one *one = all != NULL ? all->first : NULL, *record;
	struct mk_stanza *s;

	while (one != NULL && one->text != text)
		one = one->next;
	if (one != NULL) {
		take(one, is_renamed);
		return mk_stanza_ref(one->stanza);
	}
	s = read_stanza(uid, time_ms, xml);
	if (s == NULL)
		return NULL;
	if (is_renamed)
		s->flags |= MK_STANZA_RENAMED;
	record = all != NULL ? record_of(all, s) : NULL;
	if (record != NULL) {
		take(record, false);
		s->original = mk_stanza_ref(record->stanza);
	}
	mk_stanza_seal(s);
	if (all != NULL)
		add(all, mk_stanza_ref(s), text);
	return s;
}

struct mk_stanza *mk_moved_stanza(int64_t uid, int64_t time_ms, bool is_renamed, struct mk_str xml)
{
	struct mk_stanza *s;

	pthread_mutex_lock(&moved.lock);
	s = find_or_read(uid, time_ms, is_renamed, xml);
	pthread_mutex_unlock(&moved.lock);
	return s;
}

static bool is_held(const struct one *one) { return atomic_load(&one->stanza->refs) > 1; }

/* Settles the stanzas of one uid. Edited copies go first, since they hold references to their originals. */
static bool settle(struct mk_map_node *n, void *)
{
	struct all *all = MK_CONTAINER(n, struct all, node);

	for (struct one **p = &all->first, *one; (one = *p) != NULL;) {
		if (one->is_kept || is_held(one)) {
			p = &one->next;
			continue;
		}
		*p = one->next;
		mk_stanza_unref(&one->stanza);
		mk_free(one);
	}
	for (struct one *one = all->first; one != NULL; one = one->next) {
		if (!one->is_taken || is_held(one))
			continue;
		one->is_taken = false;
		one->stanza->flags &= (uint8_t)~MK_STANZA_RENAMED;
		one->stanza->flags |= MK_STANZA_REPLAYED;
	}
	return true;
}

void mk_moved_settle(void)
{
	mk_map_each(&moved.by_uid, settle, NULL);
}

static bool forget(struct mk_map_node *n, void *)
{
	struct all *all = MK_CONTAINER(n, struct all, node);
	struct one *one;

	mk_map_remove(&moved.by_uid, n);
	while ((one = all->first) != NULL) {
		all->first = one->next;
		mk_stanza_unref(&one->stanza);
		mk_free(one);
	}
	mk_free(all);
	return true;
}

void mk_moved_end(void (*fn)(void *arg, struct mk_stanza *s), void *arg)
{
	pthread_mutex_lock(&moved.lock);
	moved.is_open = false;         /* nobody else comes any more            */
	pthread_mutex_unlock(&moved.lock);
	MK_LIST_EACH(n, &moved.kept) {
		struct one *one = MK_CONTAINER(n, struct one, node);
		if (!one->is_taken)
			fn(arg, one->stanza);
	}
	mk_map_each(&moved.by_uid, forget, NULL);
	mk_map_fini(&moved.by_uid);
}
