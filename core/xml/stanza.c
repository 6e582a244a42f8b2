/*
 * xml/stanza.c - stanzas: made, sealed, edited, rendered, let go
 *
 * One holder while open, any thread once sealed. A stanza and its tree share
 * one arena, which ends with the last reference. Its from and to are JIDs it
 * holds references to; the root's attributes borrow their text.
 */
#include "xml/stanza.h"

#include <meerkat/bounce.h>
#include <meerkat/content.h>
#include "base/assert.h"
#include "base/bytes.h"
#include "xml/known.h"
#include "xml/refusal.h"
#include "base/ban.h"

/* ---- kinds and types ------------------------------------------------------------- */

#define NAME(lit) { lit, sizeof(lit) - 1 }
static const struct mk_str kind_names[] = {
	[MK_MESSAGE] = NAME("message"), [MK_PRESENCE] = NAME("presence"), [MK_IQ] = NAME("iq"),
};

struct mk_str mk_stanza_name(const struct mk_stanza *s) { return kind_names[s->kind]; }

#define K(k) (1u << (k))
static const struct { struct mk_str name; uint8_t kinds, match; } types[] = {
	[MK_TYPE_ERROR] = { NAME("error"), K(MK_MESSAGE) | K(MK_PRESENCE) | K(MK_IQ), MK_M_ERROR },
	[MK_TYPE_CHAT] = { NAME("chat"), K(MK_MESSAGE), MK_M_MESSAGE },
	[MK_TYPE_GROUPCHAT] = { NAME("groupchat"), K(MK_MESSAGE), MK_M_MESSAGE },
	[MK_TYPE_HEADLINE] = { NAME("headline"), K(MK_MESSAGE), MK_M_MESSAGE },
	[MK_TYPE_NORMAL] = { NAME("normal"), K(MK_MESSAGE), MK_M_MESSAGE },
	[MK_TYPE_UNAVAILABLE] = { NAME("unavailable"), K(MK_PRESENCE), MK_M_PRESENCE },
	[MK_TYPE_PROBE] = { NAME("probe"), K(MK_PRESENCE), MK_M_PROBE },
	[MK_TYPE_SUBSCRIBE] = { NAME("subscribe"), K(MK_PRESENCE), MK_M_SUBSCRIPTION },
	[MK_TYPE_SUBSCRIBED] = { NAME("subscribed"), K(MK_PRESENCE), MK_M_SUBSCRIPTION },
	[MK_TYPE_UNSUBSCRIBE] = { NAME("unsubscribe"), K(MK_PRESENCE), MK_M_SUBSCRIPTION },
	[MK_TYPE_UNSUBSCRIBED] = { NAME("unsubscribed"), K(MK_PRESENCE), MK_M_SUBSCRIPTION },
	[MK_TYPE_GET] = { NAME("get"), K(MK_IQ), MK_M_IQ },
	[MK_TYPE_SET] = { NAME("set"), K(MK_IQ), MK_M_IQ },
	[MK_TYPE_RESULT] = { NAME("result"), K(MK_IQ), MK_M_ANSWER },
};
#define TYPES (sizeof types / sizeof *types)

const char *mk_stanza_type_name(enum mk_stanza_type t)
{
	return (size_t)t < TYPES ? types[t].name.p : NULL;
}

static uint8_t type_of(uint8_t kind, const struct mk_attr *type)
{
	for (uint8_t t = 1; t < TYPES; t++)
		if (types[t].name.n == type->value_n && types[t].kinds & K(kind) &&
		    mk_bytes_eq(types[t].name.p, type->value, type->value_n))
			return t;
	return MK_TYPE_NONE;
}

static const struct { const char *name, *type; } errors[] = {
#define ERROR_ROW(id, name, type, code) [MK_ERR_##id] = { name, type },
	MK_STANZA_ERRORS(ERROR_ROW)
#undef ERROR_ROW
};

const char *mk_stanza_error_name(uint16_t error)
{
	return error < MK_ERR_LAST_ ? errors[error].name : NULL;
}

/* ---- life ------------------------------------------------------------------------ */

struct mk_stanza *mk_stanza_alloc(void)
{
	struct mk_arena *a;
	struct mk_stanza *s;
	void *p;

	a = mk_arena_new_with(sizeof *s, &p);
	s = p;
	atomic_init(&s->refs, 1);
	s->arena = a;
	s->time_ms = mk_wall_ms();
	return s;
}

/* Type, match, id and lang as the root says. */
static void read_root(struct mk_stanza *s, struct mk_given *given)
{
	struct mk_attr **end = &s->root->attrs, *a, *type = NULL;

	s->id = s->lang = NULL;
	given->from = given->to = NULL;
	for (; (a = *end) != NULL; end = &a->next) {
		if (a->xmlns != NULL)
			continue;
		if (MK_ATTR_IS(a, "to"))
			given->to = a;
		else if (MK_ATTR_IS(a, "id"))
			s->id = a->value;
		else if (MK_ATTR_IS(a, "type"))
			type = a;
		else if (MK_ATTR_IS(a, "from"))
			given->from = a;
		else if (MK_ATTR_IS(a, "xml:lang"))
			s->lang = a->value;
	}
	given->end = end;
	s->flags = (uint8_t)((s->flags & ~MK_STANZA_BAD_TYPE) | MK_STANZA_READ);
	s->type = MK_TYPE_NONE;
	s->match = s->kind == MK_MESSAGE ? MK_M_MESSAGE :
	           s->kind == MK_PRESENCE ? MK_M_PRESENCE : MK_M_IQ;
	if (type != NULL)
		s->type = type_of(s->kind, type);
	if (s->type != MK_TYPE_NONE)
		s->match = types[s->type].match;
	else if (type != NULL)
		s->flags |= MK_STANZA_BAD_TYPE;
	if (s->kind == MK_IQ) {
		if (s->type == MK_TYPE_ERROR)
			s->match = MK_M_ANSWER;
		else if (s->type == MK_TYPE_NONE)
			s->flags |= MK_STANZA_BAD_TYPE;
	}
}

int mk_stanza_adopt(struct mk_stanza *s, struct mk_elem *root, struct mk_given *given)
{
	uint8_t kind = MK_MESSAGE;
	struct mk_given unused;

	while (kind <= MK_IQ && !mk_streq(root->name, kind_names[kind].p))
		kind++;
	if (kind > MK_IQ || !mk_streq(mk_elem_xmlns(root), MK_NS_CLIENT))
		return -MK_EINVAL;
	s->kind = kind;
	s->root = root;
	read_root(s, given != NULL ? given : &unused);
	return 0;
}

struct mk_stanza *mk_stanza_ref(const struct mk_stanza *s)
{
	struct mk_stanza *t = (struct mk_stanza *)s;

	atomic_fetch_add_explicit(&t->refs, 1, memory_order_relaxed);
	return t;
}

static void wire_drop(struct mk_stanza *s)
{
	struct mk_stanza *compact;
	struct mk_shared *wire;

	if (atomic_load_explicit(&s->wire, memory_order_relaxed) == NULL)
		return;
	wire = atomic_exchange_explicit(&s->wire, NULL, memory_order_acq_rel);
	if (wire != NULL)
		mk_shared_unref(&wire);
	compact = atomic_exchange_explicit(&s->compact, NULL, memory_order_acq_rel);
	mk_stanza_unref(&compact);
}

static inline bool is_last(struct mk_stanza *s)
{
	return atomic_fetch_sub_explicit(&s->refs, 1, memory_order_acq_rel) == 1;
}

/* s has no reference any more. */
static __attribute__((noinline)) void end(struct mk_stanza *s)
{
	struct mk_stanza *original;

	/* A copy's reference to its original may be the last one in turn. */
	do {
		if (s->journal != NULL || atomic_load_explicit(&s->pin, memory_order_relaxed) != NULL)
			mk_stanza_leave_record(s);
		original = s->original;
		mk_jid_unref(&s->from);
		mk_jid_unref(&s->to);
		wire_drop(s);
		struct mk_arena *a = s->arena;
		if (s->flags & MK_STANZA_SECRET)
			mk_arena_wipe(a);
		if (MK_UNLIKELY(mk_stanza_is_compact(s)))
			mk_stanza_compact_free(s);
		else
			mk_arena_free(&a);
		s = original;
	} while (s != NULL && is_last(s));
}

void mk_stanza_unref(struct mk_stanza **sp)
{
	struct mk_stanza *s = *sp;

	*sp = NULL;
	if (s != NULL && is_last(s))
		end(s);
}

static void set_address(struct mk_stanza *s, struct mk_jid **field, struct mk_str name,
                        const struct mk_jid *j)
{
	struct mk_jid *old = *field;

	mk_assert(!(s->flags & MK_STANZA_SEALED));
	*field = j != NULL ? mk_jid_ref(j) : NULL;
	if (j != NULL)
		mk_elem_borrow(s->root, name, (struct mk_str){ j->text, j->full_n })->is_plain = j->is_plain;
	else
		mk_elem_set(s->root, name.p, NULL);
	mk_jid_unref(&old);
}

void mk_stanza_set_from(struct mk_stanza *s, const struct mk_jid *from)
{
	set_address(s, &s->from, MK_STR("from"), from);
}

void mk_stanza_set_to(struct mk_stanza *s, const struct mk_jid *to)
{
	set_address(s, &s->to, MK_STR("to"), to);
}

void mk_stanza_set_id(struct mk_stanza *s, const char *id)
{
	mk_assert(!(s->flags & MK_STANZA_SEALED));
	mk_elem_set(s->root, "id", id);
	s->id = mk_elem_attr(s->root, "id");
}

static inline void put_address(struct mk_stanza *s, struct mk_jid **field, struct mk_str name,
	struct mk_attr *a, struct mk_given *given, const struct mk_jid *j)
{
	if (a == NULL) {
		a = mk_elem_attr_put(s->root, name, given->end, 0);
		given->end = &a->next;
	}
	a->value = j->text;
	a->value_n = j->full_n;
	a->is_plain = j->is_plain;
	*field = mk_jid_ref(j);
}

void mk_stanza_put_from(struct mk_stanza *s, struct mk_given *given, const struct mk_jid *from)
{
	put_address(s, &s->from, MK_STR("from"), given->from, given, from);
}

void mk_stanza_put_to(struct mk_stanza *s, struct mk_given *given, const struct mk_jid *to)
{
	put_address(s, &s->to, MK_STR("to"), given->to, given, to);
}

void mk_stanza_put_lang(struct mk_stanza *s, struct mk_given *given, const char *lang)
{
	size_t n = strlen(lang);
	struct mk_attr *a = mk_elem_attr_put(s->root, MK_STR("xml:lang"), given->end, n + 1);

	given->end = &a->next;
	s->lang = a->value = memcpy(a + 1, lang, n + 1);
	a->value_n = (uint32_t)n;
}

/* ---- what is kept if nobody takes it ------------------------------------------------ */

/*
 * XEP-0160 3 and XEP-0313 7.1 name a body; the rest is what clients would miss
 * in the conversation when they come back. A name of NULL: any element of that
 * namespace. Chat states, a receipt's request and ids alone say nothing that
 * is of use later. <markable/> counts as a payload, since archives take it.
 */
static const struct { const char *name, *xmlns; unsigned kind; } kept[] = {
	{ "body", MK_NS_CLIENT, MK_CONTENT_BODY },
	{ "subject", MK_NS_CLIENT, MK_CONTENT_SUBJECT },
	{ "received", "urn:xmpp:receipts", MK_CONTENT_RECEIPT },
	{ "received", "urn:xmpp:chat-markers:0", MK_CONTENT_OTHER },
	{ "displayed", "urn:xmpp:chat-markers:0", MK_CONTENT_OTHER },
	{ "acknowledged", "urn:xmpp:chat-markers:0", MK_CONTENT_OTHER },
	{ "reactions", "urn:xmpp:reactions:0", MK_CONTENT_OTHER },
	{ "replace", "urn:xmpp:message-correct:0", MK_CONTENT_OTHER },
	{ "retract", "urn:xmpp:message-retract:0", MK_CONTENT_OTHER },
	{ "retract", "urn:xmpp:message-retract:1", MK_CONTENT_OTHER },
	{ "apply-to", "urn:xmpp:fasten:0", MK_CONTENT_OTHER },
	{ "ringing", "urn:xmpp:jingle-message:0", MK_CONTENT_AUTOMATIC },
	{ NULL, "urn:xmpp:jingle-message:0", MK_CONTENT_OTHER },
	{ NULL, "urn:xmpp:call-invites:0", MK_CONTENT_OTHER },
	{ "encrypted", "eu.siacs.conversations.axolotl", MK_CONTENT_ENCRYPTED },
	{ "encrypted", "urn:xmpp:omemo:1", MK_CONTENT_ENCRYPTED },
	{ "encrypted", "urn:xmpp:omemo:2", MK_CONTENT_ENCRYPTED },
	{ "x", "jabber:x:encrypted", MK_CONTENT_ENCRYPTED },
	{ "openpgp", "urn:xmpp:openpgp:0", MK_CONTENT_ENCRYPTED },
	{ "x", "jabber:x:conference", MK_CONTENT_OTHER },
	{ "x", "jabber:x:oob", MK_CONTENT_FILE },
	{ "file-sharing", "urn:xmpp:sfs:0", MK_CONTENT_FILE },
	{ "sources", "urn:xmpp:sfs:0", MK_CONTENT_AUTOMATIC },
};

/* OMEMO clients send keys without a payload to keep their sessions working (XEP-0384). */
static bool is_key_transport(const struct mk_elem *e)
{
	const struct mk_elem *header = mk_elem_child(e, "header", NULL);

	return header != NULL && mk_elem_first(header) != NULL && mk_elem_child(e, "payload", NULL) == NULL;
}

static inline unsigned listed_kind(const char *name, const char *xmlns)
{
	for (size_t i = 0; i < sizeof kept / sizeof *kept; i++)
		if (mk_streq(xmlns, kept[i].xmlns) && (kept[i].name == NULL || mk_streq(name, kept[i].name)))
			return kept[i].kind;
	return 0;
}

unsigned mk_content_of(const struct mk_elem *child)
{
	unsigned kind = listed_kind(child->name, mk_elem_xmlns(child));

	/* A fastening that names no message says nothing. */
	if (kind == MK_CONTENT_OTHER && mk_streq(child->name, "apply-to") &&
	    mk_elem_attr(child, "id") == NULL)
		return 0;
	return kind == MK_CONTENT_ENCRYPTED && is_key_transport(child) ? MK_CONTENT_AUTOMATIC : kind;
}

bool mk_message_contains(const struct mk_elem *message, unsigned kinds)
{
	for (const struct mk_elem *c = mk_elem_first(message); c != NULL; c = mk_elem_next(c))
		if (mk_content_of(c) & kinds)
			return true;
	return false;
}

/* A room's invitation, notice or private message. Chat states in a private conversation have the mark too. */
static bool is_room_content(const struct mk_elem *message, const struct mk_elem *c)
{
	return mk_elem_is(c, "x", "http://jabber.org/protocol/muc#user") && (mk_elem_first(c) != NULL ||
	       mk_elem_child(message, NULL, "http://jabber.org/protocol/chatstates") == NULL);
}

bool (*_Atomic mk_stanza_writes_to_accounts)(const struct mk_jid *from, const struct mk_jid *to);

/* Of a groupchat message: it is for an account, not for a client that is in a room. */
static bool is_to_account(const struct mk_stanza *s)
{
	bool (*writes)(const struct mk_jid *, const struct mk_jid *) = mk_stanza_writes_to_accounts;

	return writes != NULL && s->from != NULL && s->to != NULL && mk_jid_is_bare(s->to) &&
	       writes(s->from, s->to);
}

bool mk_content_is_metadata(const struct mk_elem *child)
{
	const char *xmlns = mk_elem_xmlns(child);

	return mk_streq(xmlns, MK_NS_HINTS) || mk_streq(xmlns, "urn:xmpp:sid:0") ||
	       mk_streq(xmlns, "urn:xmpp:delay") || mk_streq(xmlns, "urn:xmpp:occupant-id:0") ||
	       mk_elem_is(child, "thread", MK_NS_CLIENT) ||
	       (mk_elem_is(child, "x", "http://jabber.org/protocol/muc#user") &&
	        mk_elem_first(child) == NULL);
}

static bool is_transient(const char *xmlns)
{
	static const char *const namespaces[] = {
		/* Copies and results for one client. */
		"urn:xmpp:carbons:2", "urn:xmpp:mam:2", "urn:xmpp:mam:1",
		/* Of use only at once. */
		"http://jabber.org/protocol/ibb", "urn:xmpp:rtt:0", "urn:xmpp:attention:0", "jabber:x:event",
		/* Requests and remarks that need some content to refer to. */
		"urn:xmpp:receipts", "http://jabber.org/protocol/amp", "jabber:x:expire",
		"http://jabber.org/protocol/nick",
	};

	for (size_t i = 0; i < sizeof namespaces / sizeof *namespaces; i++)
		if (mk_streq(xmlns, namespaces[i]))
			return true;
	return false;
}

static __attribute__((noinline)) enum mk_message_class class_without_content(const struct mk_elem *message,
	bool may_wait)
{
	bool has_state = false, has_more = false;

	for (const struct mk_elem *c = mk_elem_first(message); c != NULL; c = mk_elem_next(c)) {
		if (mk_streq(mk_elem_xmlns(c), "http://jabber.org/protocol/chatstates")) {
			has_state = true;
		} else if (!mk_content_is_metadata(c)) {
			if (may_wait && !is_transient(mk_elem_xmlns(c)))
				return MK_MESSAGE_PAYLOAD;
			has_more = true;
		}
	}
	return has_state && !has_more ? MK_MESSAGE_CHAT_STATE : MK_MESSAGE_TRANSIENT;
}

static enum mk_message_class class_by_children(const struct mk_elem *message, enum mk_stanza_type type)
{
	bool found = false;

	for (const struct mk_elem *c = mk_elem_first(message); c != NULL; c = mk_elem_next(c)) {
		const char *xmlns = mk_elem_xmlns(c);

		if ((c->name[0] == 'n' || !found) && mk_streq(xmlns, MK_NS_HINTS)) {
			/* <no-permanent-store/> allows to wait for the recipient. */
			if (mk_streq(c->name, "no-store"))
				return class_without_content(message, false);
			found |= mk_streq(c->name, "store");
		}
		if (!found && type != MK_TYPE_HEADLINE)
			found = listed_kind(c->name, xmlns) != 0 || is_room_content(message, c);
	}
	if (found)
		return MK_MESSAGE_CONTENT;
	return type == MK_TYPE_HEADLINE || type == MK_TYPE_GROUPCHAT ? MK_MESSAGE_TRANSIENT
		: class_without_content(message, true);
}

bool mk_message_has_content(const struct mk_stanza *s)
{
	return class_by_children(s->root, s->type) >= MK_MESSAGE_PAYLOAD;
}

enum mk_message_class mk_stored_message_class(const struct mk_elem *message)
{
	const char *type = mk_elem_attr(message, "type");

	if (mk_streq(type, "error"))
		return MK_MESSAGE_TRANSIENT;
	return class_by_children(message, mk_streq(type, "groupchat") ? MK_TYPE_GROUPCHAT
		: mk_streq(type, "headline") ? MK_TYPE_HEADLINE : MK_TYPE_CHAT);
}

static enum mk_archiving archiving_of(const struct mk_elem *message, const struct mk_elem *c)
{
	if ((mk_content_of(c) & ~MK_CONTENT_RECEIPT) != 0 || mk_streq(c->name, "encrypted") ||
	    mk_elem_is(c, "markable", "urn:xmpp:chat-markers:0"))
		return MK_ARCHIVING_CONTENT;
	return listed_kind(c->name, mk_elem_xmlns(c)) != 0 || is_room_content(message, c) ? MK_ARCHIVING_MINOR
		: MK_ARCHIVING_NO_CONTENT;
}

enum mk_archiving mk_message_archiving(const struct mk_elem *message)
{
	const char *type = mk_elem_attr(message, "type");
	const bool is_headline = mk_streq(type, "headline");
	enum mk_archiving found = MK_ARCHIVING_NO_CONTENT;

	for (const struct mk_elem *c = mk_elem_first(message); c != NULL; c = mk_elem_next(c)) {
		if (mk_streq(mk_elem_xmlns(c), MK_NS_HINTS)) {
			if (mk_streq(c->name, "no-store") || mk_streq(c->name, "no-permanent-store"))
				return MK_ARCHIVING_FORBIDDEN;
			if (mk_streq(c->name, "store"))
				found = MK_ARCHIVING_CONTENT;
		} else if (found != MK_ARCHIVING_CONTENT && !is_headline) {
			const enum mk_archiving own = archiving_of(message, c);

			found = own > found ? own : found;
		}
	}
	return mk_streq(type, "error") ? MK_ARCHIVING_NO_CONTENT : found;
}

/* What the server writes in an account's name is for the clients that are there: results, notices, and PEP
 * events, of which the next login gets the last anyway. */
static bool is_servers_own(const struct mk_stanza *s)
{
	if (s->from == NULL || !mk_jid_is_bare(s->from))
		return s->from == NULL;
	return (s->to != NULL && mk_jid_bare_eq(s->from, s->to)) || (s->from->local_n != 0 &&
	       mk_elem_child(s->root, "event", "http://jabber.org/protocol/pubsub#event") != NULL);
}

static enum mk_message_class classify(const struct mk_stanza *s)
{
	/* XEP-0160 3: not these types; XEP-0334 4: <store/> can't change it for
	 * errors. */
	if (s->kind != MK_MESSAGE || s->type == MK_TYPE_ERROR ||
	    (s->type == MK_TYPE_GROUPCHAT && !is_to_account(s)))
		return MK_MESSAGE_TRANSIENT;
	enum mk_message_class found = class_by_children(s->root, s->type);

	return found == MK_MESSAGE_PAYLOAD && is_servers_own(s) ? MK_MESSAGE_TRANSIENT : found;
}

enum mk_message_class mk_stanza_class(const struct mk_stanza *s)
{
	return s->flags & MK_STANZA_SEALED ? (enum mk_message_class)s->message_class : classify(s);
}

bool mk_stanza_storable(const struct mk_stanza *s)
{
	return (s->flags & MK_STANZA_SEALED ? s->message_class : classify(s)) == MK_MESSAGE_CONTENT;
}

static __attribute__((noinline)) void seal(struct mk_stanza *s)
{
	/* What it is now counts: its root may have been built or edited, and its
	 * children always. */
	if (!(s->flags & MK_STANZA_READ))
		read_root(s, &(struct mk_given){ 0 });
	s->flags &= (uint8_t)~MK_STANZA_STORABLE;
	s->message_class = (uint8_t)classify(s);
	s->flags |= (uint8_t)(MK_STANZA_SEALED |
		(s->message_class >= MK_MESSAGE_PAYLOAD ? MK_STANZA_STORABLE : 0));
}

void mk_stanza_seal(struct mk_stanza *s)
{
	if (!(s->flags & MK_STANZA_SEALED))
		seal(s);
}

/* ---- reading ----------------------------------------------------------------------- */

enum mk_stanza_kind mk_stanza_kind(const struct mk_stanza *s)
{
	return s->kind;
}

enum mk_stanza_type mk_stanza_type(const struct mk_stanza *s)
{
	return s->type;
}

const struct mk_elem *mk_stanza_elem(const struct mk_stanza *s)
{
	const struct mk_elem *root = __atomic_load_n(&s->root, __ATOMIC_ACQUIRE);

	return MK_LIKELY(root != NULL) ? root : mk_stanza_expand(s);
}

const char *mk_stanza_id(const struct mk_stanza *s)
{
	return s->id;
}

const char *mk_stanza_lang(const struct mk_stanza *s)
{
	return s->lang;
}

const struct mk_jid *mk_stanza_from(const struct mk_stanza *s)
{
	return s->from;
}

const struct mk_jid *mk_stanza_to(const struct mk_stanza *s)
{
	return s->to;
}

const char *mk_stanza_to_as_written(const struct mk_stanza *s)
{
	/* An original with another recipient is another message. */
	while (s->original != NULL && s->original->to == s->to)
		s = s->original;
	return s->to_as_written;
}

bool mk_stanza_is_renamed(const struct mk_stanza *s)
{
	return s->flags & MK_STANZA_RENAMED;
}

/* A copy shares its original's; one that was made earlier than the original got
 * its own finds it there. */
int64_t mk_stanza_uid(const struct mk_stanza *s)
{
	struct mk_stanza *t = (struct mk_stanza *)s;
	int64_t uid = 0, mine;

	for (;; t = t->original) {
		uid = __atomic_load_n(&t->uid, __ATOMIC_ACQUIRE);
		if (uid != 0)
			return uid;
		if (t->original == NULL)
			break;
	}
	mine = mk_uid();
	return __atomic_compare_exchange_n(&t->uid, &uid, mine, false, __ATOMIC_ACQ_REL,
	                                   __ATOMIC_ACQUIRE) ? mine : uid;
}

void mk_stanza_set_uid(struct mk_stanza *s, int64_t uid)
{
	mk_assert(!(s->flags & MK_STANZA_SEALED) && uid != 0);
	s->uid = uid;
}

void (*_Atomic mk_stanza_committed)(struct mk_stanza *original);

struct mk_stanza *mk_stanza_ticket(struct mk_stanza *s)
{
	while (s->original != NULL)
		s = s->original;
	atomic_fetch_add_explicit(&s->tickets, 1, memory_order_relaxed);
	return s;
}

void mk_stanza_ticket_done(struct mk_stanza *original)
{
	if (atomic_fetch_sub_explicit(&original->tickets, 1, memory_order_acq_rel) == 1 &&
	    original->awaited != MK_AWAITED_NOT && mk_stanza_committed != NULL)
		mk_stanza_committed(original);
}

bool mk_stanza_is_kept(const struct mk_stanza *s)
{
	for (; s != NULL; s = s->original)
		if (__atomic_load_n(&s->journal, __ATOMIC_ACQUIRE) != NULL)
			return true;
	return false;
}

int64_t mk_stanza_time(const struct mk_stanza *s)
{
	return s->time_ms;
}

size_t mk_stanza_bytes(const struct mk_stanza *s)
{
	size_t n = 0;

	for (; s != NULL; s = s->original)
		n += mk_stanza_is_compact(s) ? mk_stanza_expanded_bytes(s) : mk_arena_bytes(s->arena);
	return n;
}

/* ---- building and editing ------------------------------------------------------------ */

struct mk_elem *mk_stanza_root(struct mk_stanza *s)
{
	mk_assert(!(s->flags & MK_STANZA_SEALED));
	s->flags &= (uint8_t)~MK_STANZA_READ;      /* who asks may set attributes */
	return s->root;
}

struct mk_arena *mk_stanza_arena(struct mk_stanza *s)
{
	mk_assert(!(s->flags & MK_STANZA_SEALED));
	return s->arena;
}

struct mk_stanza *mk_stanza_new(enum mk_stanza_kind kind, const char *type,
	const struct mk_jid *from, const struct mk_jid *to)
{
	struct mk_stanza *s = mk_stanza_alloc();

	mk_assert(kind >= MK_MESSAGE && kind <= MK_IQ);
	s->kind = (uint8_t)kind;
	s->root = mk_elem_new(s->arena, kind_names[kind].p, MK_NS_CLIENT);
	if (type != NULL)
		mk_elem_set(s->root, "type", type);
	if (from != NULL)
		mk_stanza_set_from(s, from);
	if (to != NULL)
		mk_stanza_set_to(s, to);
	read_root(s, &(struct mk_given){ 0 });
	return s;
}

int mk_stanza_read_addresses(struct mk_stanza *s)
{
	const char *from_text = mk_elem_attr(s->root, "from"), *to_text = mk_elem_attr(s->root, "to");
	struct mk_jid *from = NULL, *to = NULL;
	int r = 0;

	if (from_text != NULL)
		r = mk_jid_parsez(from_text, &from);
	if (r == 0 && to_text != NULL)
		r = mk_jid_parsez(to_text, &to);
	if (r == 0 && from != NULL)
		mk_stanza_set_from(s, from);
	if (r == 0 && to != NULL)
		mk_stanza_set_to(s, to);
	mk_jid_unref(&from);
	mk_jid_unref(&to);
	return r;
}

int mk_stanza_from_elem(const struct mk_elem *e, struct mk_stanza **out)
{
	struct mk_stanza *s = mk_stanza_alloc();
	int r = mk_stanza_adopt(s, mk_elem_copy(s->arena, e), NULL);

	if (r == 0)
		r = mk_stanza_read_addresses(s);
	if (r < 0)
		mk_stanza_unref(&s);
	else
		*out = s;
	return r;
}

struct mk_stanza *mk_stanza_edit_children(struct mk_stanza **sp)
{
	struct mk_stanza *s = *sp, *copy;

	/* Nobody can take a reference while ours is the only one. */
	if (atomic_load_explicit(&s->refs, memory_order_acquire) == 1 && !mk_stanza_is_compact(s)) {
		wire_drop(s);
		s->flags &= (uint8_t)~MK_STANZA_SEALED;
		return s;
	}
	copy = mk_stanza_alloc();
	copy->kind = s->kind;
	copy->type = s->type;
	copy->match = s->match;
	copy->message_class = s->message_class;
	/* The copy is one recipient's version: not for many. */
	copy->flags = s->flags & (uint8_t)~(MK_STANZA_SEALED | MK_STANZA_FANOUT);
	copy->awaited = s->awaited;
	copy->root = mk_elem_copy_top(copy->arena, mk_stanza_elem(s));
	copy->from = s->from != NULL ? mk_jid_ref(s->from) : NULL;
	copy->to = s->to != NULL ? mk_jid_ref(s->to) : NULL;
	copy->id = s->id;
	copy->lang = s->lang;
	copy->time_ms = s->time_ms;
	copy->uid = s->uid;
	copy->original = s;
	*sp = copy;
	return copy;
}

struct mk_stanza *mk_stanza_edit(struct mk_stanza **sp)
{
	struct mk_stanza *s = mk_stanza_edit_children(sp);

	s->flags &= (uint8_t)~MK_STANZA_READ;
	return s;
}

struct mk_stanza *mk_stanza_derive(struct mk_stanza *s)
{
	struct mk_stanza *copy = mk_stanza_ref(s);

	mk_stanza_seal(s);
	return mk_stanza_edit(&copy);
}

/* ---- errors ------------------------------------------------------------------------- */

bool (*_Atomic mk_stanza_errors_quote)(const struct mk_jid *sender);

/* Only for clients. An archive's id would tell them how far their message has got. */
static void quote_payload(struct mk_stanza *answer, const struct mk_stanza *s)
{
	bool (*quotes)(const struct mk_jid *) = mk_stanza_errors_quote;

	if (quotes == NULL || s->kind == MK_PRESENCE || (s->flags & MK_STANZA_SECRET) ||
	    mk_jid_is_bare(s->from) || !quotes(s->from))
		return;
	for (const struct mk_elem *c = mk_elem_first(mk_stanza_elem(s)); c != NULL; c = mk_elem_next(c))
		if (!mk_elem_is(c, "error", NULL) && !mk_elem_is(c, "stanza-id", NULL))
			mk_elem_add_copy(answer->root, c);
}

struct mk_stanza *mk_stanza_error(const struct mk_stanza *s, uint16_t error, const char *text)
{
	struct mk_stanza *answer;
	struct mk_elem *e;
	struct mk_jid *self = NULL;

	mk_assert(error > MK_ERR_NONE && error < MK_ERR_LAST_);
	/* RFC 6120 8.3.1: no error for an error, none for an answer. That
	 * somebody left, or a subscription ended, wants none either. */
	if (s->from == NULL || s->type == MK_TYPE_ERROR || s->type == MK_TYPE_RESULT ||
	    s->type == MK_TYPE_UNAVAILABLE || s->type == MK_TYPE_UNSUBSCRIBE ||
	    s->type == MK_TYPE_UNSUBSCRIBED)
		return NULL;
	/* Without 'to' it was for the sender's own account. As a rule the payload
	 * doesn't go back: the id tells what was meant. */
	if (s->to == NULL)
		self = mk_jid_to_bare(s->from);
	answer = mk_stanza_new(s->kind, "error", self != NULL ? self : s->to, s->from);
	mk_jid_unref(&self);
	if (s->id != NULL)
		mk_stanza_set_id(answer, s->id);
	quote_payload(answer, s);
	e = mk_elem_add(answer->root, "error", NULL);
	/* Without an explanation, this condition stands for a failure of storage (mk_store_error). */
	mk_elem_set(e, "type",
		error == MK_ERR_INTERNAL_SERVER_ERROR && text == NULL ? "wait" : errors[error].type);
	mk_elem_add(e, errors[error].name, MK_NS_STANZAS);
	if (text != NULL) {
		struct mk_elem *t = mk_elem_add_text(e, "text", MK_NS_STANZAS, mk_strz(text));
		mk_elem_set(t, "xml:lang", "en");
	}
	return answer;
}

/* ---- rendering ------------------------------------------------------------------------ */

static struct mk_str write_compact(struct mk_arena *a, const struct mk_stanza *s)
{
	struct mk_buf b = { NULL, 0, 0 };
	struct mk_str text;

	mk_stanza_render_alone(&b, s, NULL);
	text = (struct mk_str){ mk_arena_strndup(a, b.p, b.n), b.n };
	mk_buf_free(&b);
	return text;
}

struct mk_str mk_stanza_write(struct mk_arena *a, const struct mk_stanza *s)
{
	struct mk_elem *root;
	struct mk_str text;

	if (mk_stanza_is_compact(s))
		return write_compact(a, s);
	root = s->root;
	if (root->source != NULL)
		return (struct mk_str){ root->source, root->source_n };
	/* Others may be reading one that is sealed. */
	if (s->flags & MK_STANZA_SEALED)
		return mk_elem_write(a, root);
	text = mk_elem_write(s->arena, root);
	if (text.n <= UINT32_MAX) {
		root->source = text.p;
		root->source_n = (uint32_t)text.n;
	}
	return text;
}

/* The rendering behind "<name to='…'", made once. Two threads may both make
 * it; the first stays. */
static struct mk_shared *wire_of(struct mk_stanza *s)
{
	struct mk_shared *wire = atomic_load_explicit(&s->wire, memory_order_acquire), *found = NULL;
	struct mk_buf b = { NULL, 0, 0 };

	if (wire != NULL)
		return wire;
	mk_buf_need(&b, 1000);         /* nearly all fit                        */
	mk_elem_render_rest(&b, s->root, true);
	wire = mk_shared_new(b.p, b.n);
	mk_buf_free(&b);
	if (!atomic_compare_exchange_strong_explicit(&s->wire, &found, wire,
	                                             memory_order_acq_rel, memory_order_acquire)) {
		mk_shared_unref(&wire);
		wire = found;
	}
	return wire;
}

struct mk_shared *mk_stanza_wire(const struct mk_stanza *s) { return wire_of((struct mk_stanza *)s); }

static inline __attribute__((always_inline)) void render(struct mk_buf *b,
	const struct mk_stanza *s, const struct mk_jid *to, bool alone)
{
	if (to == NULL)
		to = s->to;
	mk_buf_addc(b, '<');
	mk_buf_add(b, kind_names[s->kind].p, kind_names[s->kind].n);
	if (alone)
		MK_BUF_LIT(b, " xmlns='jabber:client'");
	if (to != NULL) {
		MK_BUF_LIT(b, " to='");
		if (to->is_plain)
			mk_buf_add(b, to->text, to->full_n);
		else
			mk_escape_attr(b, to->text, to->full_n);
		mk_buf_addc(b, '\'');
	}
	if ((s->flags & (MK_STANZA_FANOUT | MK_STANZA_SEALED)) ==
	    (MK_STANZA_FANOUT | MK_STANZA_SEALED) || mk_stanza_is_compact(s)) {
		const struct mk_shared *wire = wire_of((struct mk_stanza *)s);
		mk_buf_add(b, wire->bytes, wire->n);
	} else {
		mk_elem_render_rest(b, s->root, to != NULL);
	}
}

void mk_stanza_render(struct mk_buf *b, const struct mk_stanza *s, const struct mk_jid *to)
{
	render(b, s, to, false);
}

void mk_stanza_render_alone(struct mk_buf *b, const struct mk_stanza *s, const struct mk_jid *to)
{
	render(b, s, to, true);
}
