/*
 * entry.c - how stanzas are written for the link, the journal and the table, and which of them are durable
 */
#include "transit.h"

#include <meerkat/compact.h>
#include <meerkat/content.h>
#include <meerkat/delivery.h>
#include <meerkat/refusal.h>
#include <meerkat/svc/rooms.h>

#define NS_HINTS "urn:xmpp:hints"

enum { RENAMED = 1, FROM_OWN_SERVICE = 2 };

void batch_head_put(struct mk_buf *w, const struct batch_head *h)
{
	put_u8(w, h->kind);
	put_u64(w, h->queue);
	put_u64(w, (uint64_t)h->sequence);
	put_u64(w, (uint64_t)h->directory);
	put_u64(w, (uint64_t)h->now_ms);
}

static int64_t get_natural(struct reader *r)
{
	uint64_t v = get_u64(r);

	r->is_bad |= v > INT64_MAX;
	return (int64_t)(v & INT64_MAX);
}

/* Bounded, so that sums and differences of times can't overflow. */
static int64_t get_time(struct reader *r)
{
	int64_t ms = get_natural(r);

	r->is_bad |= ms > INT64_MAX / 8;
	return ms;
}

struct batch_head batch_head_get(struct reader *r)
{
	struct batch_head h;

	h.kind = get_u8(r);
	h.queue = get_u64(r);
	h.sequence = get_natural(r);
	h.directory = get_natural(r);
	h.now_ms = get_time(r);
	r->is_bad |= h.kind < BATCH_DURABLE || h.kind > BATCH_RECONCILE;
	return h;
}

/* ---- kinds ------------------------------------------------------------------------------ */

static bool is_chat_state(const struct mk_stanza *s)
{
	return !mk_stanza_may_wait(s) && mk_stanza_child(s, "body", "jabber:client") == NULL &&
	       mk_stanza_child(s, NULL, "http://jabber.org/protocol/chatstates") != NULL;
}

static bool is_occupant(const struct mk_jid *j)
{
	return j != NULL && !mk_jid_is_bare(j) && mk_domain_type(j) == NULL &&
	       mk_region_address_of(j) == MK_REGION_STATEFUL;
}

/* A room's presence can't be asked for again, and belongs between its messages. */
static enum batch_kind presence_kind(const struct mk_stanza *s, const struct mk_jid *to)
{
	switch (mk_stanza_type(s)) {
	case MK_TYPE_PROBE:
	case MK_TYPE_ERROR:
		return BATCH_TRANSIENT;
	case MK_TYPE_NONE:
	case MK_TYPE_UNAVAILABLE:
		if (is_occupant(to) && mk_stanza_type(s) == MK_TYPE_NONE &&
		    mk_stanza_child(s, "x", "http://jabber.org/protocol/muc") != NULL)
			return BATCH_URGENT;
		return is_occupant(to) || is_occupant(mk_stanza_from(s)) ? BATCH_DURABLE : BATCH_TRANSIENT;
	default:
		return BATCH_DURABLE;
	}
}

enum batch_kind entry_kind(const struct mk_stanza *s, const struct mk_jid *to)
{
	enum mk_stanza_type type = mk_stanza_type(s);

	if (mk_stanza_kind(s) == MK_IQ)
		return type == MK_TYPE_GET || type == MK_TYPE_SET ? BATCH_URGENT : BATCH_TRANSIENT;
	if (mk_stanza_kind(s) == MK_PRESENCE)
		return presence_kind(s, to);
	if (type == MK_TYPE_ERROR || mk_stanza_may_wait(s))
		return BATCH_DURABLE;
	if (is_chat_state(s))
		return BATCH_TRANSIENT;
	if (mk_stanza_child(s, "no-store", NS_HINTS) == NULL)
		return BATCH_DURABLE;
	return type == MK_TYPE_GROUPCHAT || type == MK_TYPE_HEADLINE ? BATCH_TRANSIENT : BATCH_URGENT;
}

/* ---- entries ---------------------------------------------------------------------------- */

/*
 * A replay or a failover may route a message again, and then it must get the same key. But rooms and PubSub
 * also repeat stanzas on purpose, as history, and those must get another one.
 */
static bool is_sent_once(const struct mk_ev_stanza *ev)
{
	const struct mk_stanza *s = ev->stanza;

	if (mk_stanza_outlives_session(s) || mk_ev_is_sent_once(ev) ||
	    mk_room_notice_of(ev) != MK_ROOM_NOTICE_NONE)
		return true;
	return mk_stanza_type(s) == MK_TYPE_GROUPCHAT &&
	       mk_stanza_child(s, "body", "jabber:client") != NULL &&
	       mk_stanza_child(s, "delay", "urn:xmpp:delay") == NULL;
}

static uint64_t key_of(const struct mk_ev_stanza *ev)
{
	const struct mk_jid *from = mk_stanza_from(ev->stanza);
	uint64_t key = mk_fnv64(MK_FNV64_INIT, mk_strz(from != NULL ? mk_jid_full(from) : ""));

	key = mk_fnv64(mk_fnv64_step(key, ' '), mk_strz(mk_jid_full(ev->to)));
	key += (uint64_t)(is_sent_once(ev) ? mk_stanza_uid(ev->stanza) : mk_uid());
	return key != 0 ? key : 1;
}

static bool is_from_own_service(const struct mk_stanza *s)
{
	const struct mk_jid *from = mk_stanza_from(s);

	return mk_stanza_kind(s) == MK_IQ &&
	       (mk_stanza_type(s) == MK_TYPE_GET || mk_stanza_type(s) == MK_TYPE_SET) && from != NULL &&
	       mk_domain_type(from) == NULL && !is_region_host(from) && mk_claim_is_here(from) &&
	       mk_region_address_of(from) == MK_REGION_OTHER;
}

struct entry entry_of(const struct mk_ev_stanza *ev)
{
	const struct mk_stanza *s = ev->stanza;

	return (struct entry){ key_of(ev), mk_stanza_time(s), mk_stanza_is_renamed(s),
		is_from_own_service(s), mk_stanza_write_to(mk_turn_arena(), s, ev->to) };
}

void entry_put(struct mk_buf *w, const struct entry *e)
{
	put_u64(w, e->key);
	put_u64(w, (uint64_t)e->time_ms);
	put_u8(w, (e->is_renamed ? RENAMED : 0) | (e->is_from_own_service ? FROM_OWN_SERVICE : 0));
	put_str(w, e->xml);
}

bool entry_get(struct reader *r, struct entry *out)
{
	if (r->n == 0)
		return false;
	out->key = get_u64(r);
	out->time_ms = get_time(r);
	uint8_t flags = get_u8(r);
	out->is_renamed = flags & RENAMED;
	out->is_from_own_service = flags & FROM_OWN_SERVICE;
	out->xml = get_str(r, ENTRY_BYTES_MAX);
	r->is_bad |= out->key == 0;
	return !r->is_bad;
}

bool is_region_host(const struct mk_jid *j)
{
	return j != NULL && mk_str_eq(mk_jid_domain(j), MK_STR(REGION_HOST));
}

bool entry_is_own(const struct mk_jid *from, const struct mk_jid *to)
{
	return is_region_host(from) && mk_jid_eq(from, to);
}

/* Handlers rely on presence and requests having a sender. */
static bool needs_sender(const struct mk_stanza *s)
{
	enum mk_stanza_type type = mk_stanza_type(s);

	return mk_stanza_kind(s) != MK_MESSAGE && type != MK_TYPE_ERROR && type != MK_TYPE_RESULT;
}

struct mk_stanza *entry_stanza(const struct entry *e)
{
	struct mk_stanza *s;

	if (mk_stanza_read(e->xml, NULL, &s) < 0)
		return NULL;
	if (mk_stanza_to(s) == NULL || entry_is_own(mk_stanza_from(s), mk_stanza_to(s)) ||
	    (mk_stanza_from(s) == NULL && needs_sender(s)))
		mk_stanza_unref(&s);
	else if (e->is_renamed)
		mk_stanza_set_renamed(s);
	return s;
}

/* ---- journal records ---------------------------------------------------------------------- */

struct mk_stanza *record_new(const struct mk_jid *address, const char *name, const char *xmlns,
	struct mk_str bytes)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, NULL, address, address);
	char *text = mk_alloc(4 * ((bytes.n + 2) / 3) + 1);
	size_t n = mk_base64_encode(text, bytes.p, bytes.n);

	mk_elem_add_text(mk_stanza_root(s), name, xmlns, (struct mk_str){ text, n });
	mk_free(text);
	return s;
}

struct mk_str record_bytes(const struct mk_elem *child)
{
	struct mk_str text = mk_elem_text(child);
	char *bytes = mk_arena_alloc(mk_turn_arena(), 3 * (text.n / 4) + 1);
	int n = text.n != 0 ? mk_base64_decode(bytes, text.p, text.n) : 0;

	return (struct mk_str){ bytes, n > 0 ? (size_t)n : 0 };
}
