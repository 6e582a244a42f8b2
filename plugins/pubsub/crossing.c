/*
 * pubsub/crossing.c - see crossing.h
 *
 * A session has notes only if an item is published within CROSSING_MS of its question.
 */
#include "crossing.h"

#include <inttypes.h>
#include <stdio.h>

#include <meerkat/array.h>
#include <meerkat/escape.h>
#include <meerkat/hash.h>

#include "pubsub.h"

/* An id is the seq in hexadecimal, "-", the kind, a hash of the node, and a random part. So a compact last
 * item need not be parsed. */
enum { SEQ_DIGITS = 16, NODE_AT = SEQ_DIGITS + 2, NODE_DIGITS = 8, ID_LENGTH = NODE_AT + NODE_DIGITS + 8 };
enum { NOTES_MAX = 1000 };

/* The latest item of one node that the session has got. */
struct note {
	uint64_t owner, node; /* hashes */
	int64_t seq;
	enum crossing_kind kind;
	bool may_be_gone; /* an event of another sort has followed, such as a retraction */
};
struct notes {
	struct note *v;
	uint32_t n;
	struct mk_timer *timer;
};
static uint32_t slot;

/* The same on all nodes of a cluster. */
static uint32_t hash_of(const char *node)
{
	return (uint32_t)mk_fnv64(MK_FNV64_INIT, mk_strz(node));
}

void crossing_mark(struct mk_stanza *message, enum crossing_kind kind, const char *node, int64_t seq)
{
	char id[ID_LENGTH + 1];

	snprintf(id, sizeof id, "%016" PRIx64 "-%c%08" PRIx32 "%.8s", (uint64_t)seq, kind, hash_of(node),
		mk_stanza_id(message));
	mk_stanza_set_id(message, id);
}

void crossing_unmark(struct mk_stanza *message)
{
	char id[40];

	mk_token(id, sizeof id, 16);
	mk_stanza_set_id(message, id);
}

static uint64_t read_hex(const char *text, int digits)
{
	uint64_t n = 0;

	for (int k = 0; k < digits; k++)
		n = n << 4 | ((unsigned)mk_hex_digit(text[k]) & 15);
	return n;
}

/* 0 if the message is not of that kind. */
static int64_t seq_of(const struct mk_stanza *message, enum crossing_kind kind)
{
	const char *id = mk_stanza_id(message);

	if (id == NULL || strlen(id) != ID_LENGTH || id[SEQ_DIGITS] != '-' ||
		id[SEQ_DIGITS + 1] != (char)kind)
		return 0;
	return (int64_t)(read_hex(id, SEQ_DIGITS) & INT64_MAX);
}

/* ---- the notes of a session ------------------------------------------------------------------ */

static struct note note_of(const struct mk_jid *owner, uint64_t node, int64_t seq, enum crossing_kind kind)
{
	return (struct note){ mk_jid_hash(owner), node, seq, kind, false };
}

static struct note *find(const struct notes *l, const struct note *like)
{
	for (uint32_t k = 0; l != NULL && k < l->n; k++)
		if (l->v[k].owner == like->owner && l->v[k].node == like->node)
			return &l->v[k];
	return NULL;
}

static void add(struct notes *l, const struct note *n)
{
	if (l->n == NOTES_MAX)
		return;
	MK_PUSH(l->v, l->n) = *n;
}

static void on_timer(struct mk_inst *, void *session)
{
	((struct notes *)mk_session_slot(session, slot))->timer = NULL;
	mk_session_slot_clear(session, slot);
}

/* The notes of s, which last for CROSSING_MS from now. */
static struct notes *renew(struct mk_inst *i, struct mk_session *s)
{
	struct notes *l = mk_session_slot(s, slot);

	mk_timer_stop(&l->timer);
	l->timer = mk_timer_start(i, CROSSING_MS, on_timer, s);
	return l;
}

void crossing_expect(struct mk_inst *i, struct mk_session *s, const struct mk_jid *contact)
{
	struct notes *l = renew(i, s);

	for (uint32_t k = l->n; k-- > 0;)
		if (l->v[k].owner == mk_jid_hash(contact))
			l->v[k] = l->v[--l->n];
}

void crossing_forget(struct mk_session *s)
{
	if (mk_session_slot_peek(s, slot) != NULL)
		mk_session_slot_clear(s, slot);
}

static void notes_fini(void *data)
{
	struct notes *l = data;

	mk_timer_stop(&l->timer);
	mk_free(l->v);
}

int crossing_load(struct mk_module *m)
{
	static const struct mk_slot notes = { .size = sizeof notes,
		.scope = MK_SLOT_SESSION | MK_SLOT_REBUILT,
		.bytes = sizeof(struct notes),
		.fini = notes_fini };

	return mk_slot_register(m, &notes, &slot);
}

/* ---- messages -------------------------------------------------------------------------------- */

bool crossing_repeats_last(struct mk_inst *i, struct mk_session *s, const struct mk_ev_stanza *ev,
	const char *node, bool awaits_last)
{
	struct notes *l = mk_session_slot_peek(s, slot);

	if (l == NULL && !awaits_last)
		return false;
	const struct note event = note_of(ev->from, hash_of(node), seq_of(ev->stanza, CROSSING_EVENT),
		CROSSING_EVENT);
	struct note *had = find(l, &event);
	const bool is_repeat = had != NULL && had->kind == CROSSING_LAST && had->seq == event.seq;

	/* If another event comes between a last item and its own event, the client needs that, too. */
	if (had != NULL && had->kind == CROSSING_EVENT && event.seq == 0)
		had->may_be_gone = true;
	else if (had != NULL)
		*had = event;
	else if (event.seq != 0)
		add(l != NULL ? l : renew(i, s), &event);
	return is_repeat;
}

bool crossing_repeats_event(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	const int64_t seq = seq_of(ev->stanza, CROSSING_LAST);
	struct mk_session *s = seq != 0 && ev->entity != NULL
		? mk_entity_session(ev->entity, mk_jid_resource(ev->to))
		: NULL;

	if (s == NULL || !mk_session_is_open(s))
		return false;
	const struct notes *l = mk_session_slot_peek(s, slot);
	const bool is_recent = mk_uid_time(seq) > mk_wall_ms() - CROSSING_MS;

	if (!is_recent && (l == NULL || l->n == 0))
		return false;
	const struct note last = note_of(ev->from, read_hex(mk_stanza_id(ev->stanza) + NODE_AT, NODE_DIGITS),
		seq, CROSSING_LAST);
	struct note *had = find(l, &last);

	if (had != NULL && had->kind == CROSSING_EVENT &&
		(had->seq == seq || (had->seq > seq && !had->may_be_gone)))
		return true;
	if (had != NULL)
		*had = last;
	else if (is_recent)
		add(renew(i, s), &last);
	return false;
}
