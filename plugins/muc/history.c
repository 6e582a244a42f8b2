/*
 * muc/history.c - the last messages of a room, for those who enter
 *
 * They are a ring, in the order of their ids.
 */
#include "room.h"

#include <meerkat/content.h>

void history_clear(struct room *r)
{
	for (uint32_t k = 0; k < r->history_n; k++)
		mk_stanza_unref(&history_at(r, k)->stanza);
	r->history_n = r->history_at = 0;
}

uint32_t history_most(const struct room *r)
{
	const struct muc_conf *c = mk_inst_conf(r->inst);

	return (uint32_t)(r->conf.history < c->history ? r->conf.history : c->history);
}

void history_trim(struct room *r, uint32_t most)
{
	while (r->history_n > most) {
		mk_stanza_unref(&r->history[r->history_at].stanza);
		r->history_at = (r->history_at + 1) % r->history_size;
		r->history_n--;
	}
}

struct message *history_at(const struct room *r, uint32_t k)
{
	return &r->history[(r->history_at + k) % r->history_size];
}

int64_t history_last(const struct room *r)
{
	return r->history_n != 0 ? mk_stanza_uid(history_at(r, r->history_n - 1)->stanza) : 0;
}

struct message *history_find(const struct room *r, int64_t id, int64_t source)
{
	for (uint32_t k = r->history_n; k-- > 0;) {
		struct message *m = history_at(r, k);
		if ((source != 0 && m->source == source) || mk_stanza_uid(m->stanza) == id)
			return m;
	}
	return NULL;
}

#define HISTORY_BYTES (6 << 20)
#define LARGE_BYTES (64 << 10)

/* How many of the newest messages fit into so many bytes. */
static uint32_t history_within(const struct room *r, size_t most)
{
	size_t bytes = 0;
	uint32_t n = 0;

	while (n < r->history_n &&
		(bytes += mk_stanza_bytes(history_at(r, r->history_n - 1 - n)->stanza)) <= most)
		n++;
	return n;
}

void history_add(struct room *r, struct mk_stanza *s, int64_t time_ms, int64_t source)
{
	uint32_t most = history_most(r), k;
	int64_t id = mk_stanza_uid(s);

	if (most == 0) {
		history_clear(r);
		return;
	}
	if (r->history_n >= most && id < mk_stanza_uid(history_at(r, 0)->stanza))
		return;
	history_trim(r, most - 1);
	if (mk_stanza_bytes(s) > LARGE_BYTES)
		history_trim(r, history_within(r, HISTORY_BYTES));
	if (r->history_n == r->history_size) {
		uint32_t size = r->history_size * 2 + 4;
		struct message *v = mk_alloc(size * sizeof *v);
		for (uint32_t k = 0; k < r->history_n; k++)
			v[k] = *history_at(r, k);
		mk_free(r->history);
		r->history = v;
		r->history_size = size;
		r->history_at = 0;
	}
	for (k = r->history_n++; k > 0 && mk_stanza_uid(history_at(r, k - 1)->stanza) > id; k--)
		*history_at(r, k) = *history_at(r, k - 1);
	*history_at(r,
		k) = (struct message){ .stanza = mk_stanza_compact(s), .time_ms = time_ms, .source = source };
}

/* With <delay/>, made when somebody first wants it; another node may have done that. */
static void make_delayed(struct room *r, struct message *m)
{
	struct mk_str room = mk_strz(mk_jid_full(r->jid));
	struct mk_stanza *s;
	struct mk_arena *a;
	struct mk_elem *e;
	int64_t since;

	if (m->is_delayed)
		return;
	a = mk_arena_new();
	e = mk_stanza_copy_elem(a, m->stanza);
	if (mk_delay_find(e, room, &since) != 0 && mk_stanza_from_elem(e, &s) == 0) {
		mk_delay_add(mk_stanza_root(s), room, m->time_ms);
		mk_stanza_set_uid(s, mk_stanza_uid(m->stanza));
		mk_stanza_unref(&m->stanza);
		m->stanza = mk_stanza_compact(s);
		mk_stanza_unref(&s);
	}
	mk_arena_free(&a);
	m->is_delayed = true;
}

struct mk_stanza *history_late(struct room *r, struct message *m)
{
	make_delayed(r, m);
	return m->stanza;
}

bool message_is_to_archive(const struct mk_elem *root)
{
	return mk_message_archiving(root) == MK_ARCHIVING_CONTENT;
}

bool message_is_history(const struct mk_elem *root)
{
	return (mk_elem_child(root, "body", NULL) != NULL || mk_message_contains(root, MK_CONTENT_SHOWN)) &&
		mk_message_archiving(root) != MK_ARCHIVING_FORBIDDEN;
}

bool message_is_lasting(const struct mk_stanza *s)
{
	/* Also what must not be stored: it is only delivered late. */
	return mk_stanza_kind(s) == MK_MESSAGE &&
		(message_is_to_archive(mk_stanza_elem(s)) ||
			mk_elem_child(mk_stanza_elem(s), "body", NULL) != NULL ||
			mk_jid_is_bare(mk_stanza_from(s)));
}
