/*
 * carbons - both sides of a conversation to all of a user's clients (XEP-0280)
 *
 * Inline, at the user's home. Whether a session wants copies is a slot of that
 * session, made when it asks; where no other session asked, a message costs a
 * look at each. Copies are handed to sessions, never routed: so one that comes
 * by routing is forged, or of a session that is over, and goes no further (S-07).
 */
#include <meerkat/compact.h>
#include <meerkat/backlog.h>
#include <meerkat/content.h>
#include <meerkat/hash.h>
#include <meerkat/plugin.h>
#include <meerkat/send.h>
#include <meerkat/svc/archive.h>
#include <meerkat/workaround.h>

#define NS_CARBONS  "urn:xmpp:carbons:2"
#define NS_FORWARD  "urn:xmpp:forward:0"
#define NS_HINTS    "urn:xmpp:hints"
#define NS_MUC_USER "http://jabber.org/protocol/muc#user"

enum { SENT, RECEIVED, REFUSED };      /* metrics; the first two are also the ways of a message */

static struct mk_workaround wa_room_messages = MK_WORKAROUND("carbons.room-messages", 0,
	"Private messages from rooms are copied to the user's other clients.");
static struct mk_workaround *const workarounds[] = { &wa_room_messages, NULL };

static const struct mk_metric metric_sent = { sizeof(struct mk_metric), MK_COUNTER,
	"sent_total", "Copies of messages that a user's other client sent." };
static const struct mk_metric metric_received = { sizeof(struct mk_metric), MK_COUNTER,
	"received_total", "Copies of messages that a user's other client received." };
static const struct mk_metric metric_refused = { sizeof(struct mk_metric), MK_COUNTER,
	"refused_total", "Messages refused because they claimed to be carbon copies." };
static const struct mk_metric *const metrics[] = { &metric_sent, &metric_received,
	&metric_refused, NULL };

struct wish { bool wants; };
/*
 * An error is copied if what it answers was (6.1), which it need not quote: the
 * account's last copied messages, as hashes of id and correspondent.
 */
#define COPIED_MAX 32
struct copied { uint64_t hash[COPIED_MAX]; uint32_t next; };
static uint32_t wish_slot, copied_slot;

/* ---- who wants copies ---------------------------------------------------------- */

static bool wants(const struct mk_session *s)
{
	return mk_session_slot_peek(s, wish_slot) != NULL && mk_session_is_open(s);
}

static void enable(struct mk_session *s)
{
	((struct wish *)mk_session_slot(s, wish_slot))->wants = true;
}

static enum mk_verdict on_iq(struct mk_inst *i, struct mk_iq_req *r)
{
	struct mk_session *s = mk_iq_session(r);

	(void)i;
	if (s == NULL)
		mk_iq_error(r, MK_ERR_NOT_ALLOWED, NULL);
	else {
		if (mk_elem_is(mk_iq_payload(r), "enable", NULL))
			enable(s);
		else
			mk_session_slot_clear(s, wish_slot);
		mk_iq_result(r, NULL);
	}
	return MK_DONE;
}

/* XEP-0386 4.2: it can't fail, so there is no answer. */
static void on_bind(struct mk_inst *i, struct mk_stream *st, const struct mk_elem *request,
	struct mk_elem *reply)
{
	(void)i;
	(void)request;
	(void)reply;
	enable(mk_stream_session(st));
}

/* ---- what is copied (6.1, "urn:xmpp:carbons:rules:0") --------------------------------------- */

static uint64_t hash_more(uint64_t h, const char *p, size_t n)
{
	return mk_fnv64_step(mk_fnv64(h, (struct mk_str){ p, n }), 0xff);
}

/* FNV-1a: somebody who finds two that collide gets one error copied. Never 0. */
static uint64_t message_hash(const struct mk_stanza *s, const struct mk_jid *with)
{
	const char *id = mk_stanza_id(s);
	struct mk_str bare = mk_jid_bare(with);
	uint64_t h = MK_FNV64_INIT;

	if (id == NULL)
		return 0;
	h = hash_more(hash_more(h, id, strlen(id)), bare.p, bare.n);
	return h != 0 ? h : 1;
}

static bool was_copied(const struct mk_ev_stanza *ev, const struct mk_jid *with)
{
	const struct copied *c = mk_entity_slot_peek(ev->entity, copied_slot);
	uint64_t h = message_hash(ev->stanza, with);

	for (uint32_t n = 0; c != NULL && h != 0 && n < COPIED_MAX; n++)
		if (c->hash[n] == h)
			return true;
	return false;
}

static void note_copied(const struct mk_ev_stanza *ev, const struct mk_jid *with)
{
	struct copied *c;
	uint64_t h = message_hash(ev->stanza, with);

	if (h == 0 || mk_stanza_type(ev->stanza) == MK_TYPE_ERROR)
		return;
	c = mk_entity_slot(ev->entity, copied_slot);
	c->hash[c->next++ % COPIED_MAX] = h;
}

/* Beyond 6.1: the other clients would skip what is archived but not copied, because they continue from a
 * later id. <no-store/> does not forbid a copy, and a subject alone gets none. */
static bool is_content(const struct mk_stanza *s)
{
	if (mk_message_contains(mk_stanza_elem(s), MK_CONTENT_ANY & ~MK_CONTENT_SUBJECT))
		return true;
	return mk_stanza_is_conversation(s) && (!mk_message_contains(mk_stanza_elem(s), MK_CONTENT_SUBJECT) ||
	       mk_stanza_child(s, "store", NS_HINTS) != NULL);
}

static bool is_eligible(const struct mk_ev_stanza *ev, int way)
{
	const struct mk_jid *with = way == SENT ? ev->to : ev->from;
	enum mk_stanza_type type = mk_stanza_type(ev->stanza);
	bool has_body = false, is_im = false, is_muc = false, is_invitation = false;

	if (type == MK_TYPE_GROUPCHAT || mk_stanza_kind(ev->stanza) != MK_MESSAGE)
		return false;
	for (const struct mk_elem *c = mk_elem_first(mk_stanza_elem(ev->stanza)); c != NULL;
	     c = mk_elem_next(c)) {
		const char *xmlns = mk_elem_xmlns(c);

		if (mk_elem_is(c, "private", NS_CARBONS) || mk_elem_is(c, "no-copy", NS_HINTS))
			return false;
		has_body |= mk_elem_is(c, "body", "jabber:client");
		is_im |= mk_streq(xmlns, "urn:xmpp:receipts") ||
		         mk_streq(xmlns, "urn:xmpp:chat-markers:0") ||
		         mk_streq(xmlns, "http://jabber.org/protocol/chatstates") ||
		         (type != MK_TYPE_CHAT && mk_streq(xmlns, "urn:xmpp:jingle-message:0"));
		is_invitation |= mk_elem_is(c, "x", "jabber:x:conference");
		if (mk_elem_is(c, "x", NS_MUC_USER)) {
			is_muc = true;
			is_invitation |= mk_elem_child(c, "invite", NS_MUC_USER) != NULL;
		}
	}
	if (type == MK_TYPE_ERROR)
		return was_copied(ev, with);
	if (is_invitation)
		return true;
	/* The room sends these to each client that joined. MongooseIM copies them nevertheless. */
	if (way == RECEIVED && is_muc && !mk_jid_is_bare(ev->from) &&
	    !mk_domain_workaround(ev->to, &wa_room_messages))
		return false;
	if (type == MK_TYPE_CHAT || is_im)
		return true;
	return type != MK_TYPE_HEADLINE && (has_body || (!is_muc && is_content(ev->stanza)));
}

/* ---- copies -------------------------------------------------------------------- */

/* XEP-0313 3.4: the id in the archive of who sent it, which the recipient must not see. */
static void add_id(struct mk_inst *i, const struct mk_ev_stanza *ev, struct mk_elem *message)
{
	struct mk_inst *archive;
	const struct mk_archive_svc *svc = mk_service_get(i, "archive", 1, &archive);

	if (svc == NULL || !mk_stanza_is_conversation(ev->stanza) ||
	    (svc->wants_no_id != NULL &&
	     svc->wants_no_id(archive, message)))
		return;
	mk_stanza_id_add(message, mk_entity_jid(ev->entity), mk_stanza_uid(ev->stanza));
}

/* A copy has the uid of its message, so that a session gets only one of them, once. But a service
 * may send a message back to the account, and MongooseIM sends both for a room's private message. */
static bool shares_uid(const struct mk_ev_stanza *ev, int way)
{
	if (way == SENT)
		return mk_jid_local(ev->to).n != 0 && mk_domain_type(ev->to) != NULL;
	return !mk_domain_workaround(ev->to, &wa_room_messages) ||
	       mk_stanza_child(ev->stanza, "x", NS_MUC_USER) == NULL;
}

static struct mk_stanza *copy_of(struct mk_inst *i, const struct mk_ev_stanza *ev, int way)
{
	const struct mk_elem *root = mk_stanza_elem(ev->stanza);
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, mk_elem_attr(root, "type"),
		mk_entity_jid(ev->entity), NULL);
	struct mk_elem *wrapper = mk_elem_add(mk_stanza_root(s), way == SENT ? "sent" : "received",
		NS_CARBONS);
	struct mk_elem *forwarded = mk_elem_add(wrapper, "forwarded", NS_FORWARD);
	struct mk_elem *inner = mk_elem_copy(mk_stanza_arena(s), root);

	mk_elem_set(inner, "from", mk_jid_full(ev->from));
	mk_elem_set(inner, "to", mk_jid_full(ev->to));
	if (way == SENT)
		add_id(i, ev, inner);
	mk_elem_adopt(forwarded, inner);
	/* RFC 6120 8.3.1: the copy has the type error too, so it needs the child. */
	if (mk_stanza_type(ev->stanza) == MK_TYPE_ERROR && mk_elem_child(root, "error", NULL) != NULL)
		mk_elem_adopt(mk_stanza_root(s),
			mk_elem_copy(mk_stanza_arena(s), mk_elem_child(root, "error", NULL)));
	if (shares_uid(ev, way))
		mk_stanza_set_uid(s, mk_stanza_uid(ev->stanza));
	return s;
}

/* Whether s is to get a copy: it wants them, it is not where the message came
 * from, and it did not get the message itself. */
static bool is_for(const struct mk_ev_stanza *ev, const struct mk_session *s, int way)
{
	if (!wants(s) || s == ev->session)
		return false;
	/* With core.before-presence, this is a client that has said that it is unavailable. */
	if (!mk_session_is_available(s) && mk_session_priority(s) < 0)
		return false;
	return way == SENT || (!mk_ev_was_delivered_to(ev, s) &&
	                       !mk_jid_eq(mk_session_jid(s), ev->from));
}

/* s: the first that is to get one. */
static void copy_from(struct mk_inst *i, const struct mk_ev_stanza *ev, int way, struct mk_session *s)
{
	struct mk_stanza *made;

	if (!is_eligible(ev, way))
		return;
	made = copy_of(i, ev, way);
	note_copied(ev, way == SENT ? ev->to : ev->from);
	for (; s != NULL; s = mk_session_next(s))
		if (is_for(ev, s, way)) {
			mk_session_forward(s, made, ev->from);
			mk_metric_add(i, (uint32_t)way, 1);
		}
	mk_stanza_unref(&made);
}

static inline void copy(struct mk_inst *i, const struct mk_ev_stanza *ev, int way)
{
	struct mk_session *s = mk_entity_sessions(ev->entity);

	while (s != NULL && !is_for(ev, s, way))
		s = mk_session_next(s);
	if (s != NULL)
		copy_from(i, ev, way, s);
}

static enum mk_verdict refuse(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	mk_metric_add(i, REFUSED, 1);
	ev->error = MK_ERR_NOT_ALLOWED;
	ev->error_text = "Only a user's own server makes carbon copies";
	return MK_FAIL;
}

/* A gateway that may write in the user's name reports what she has sent on the other network. */
static enum mk_verdict pass_gateway_copy(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct mk_stanza *made;

	if (mk_stanza_child(ev->stanza, "received", NS_CARBONS) != NULL)
		return refuse(i, ev);
	if (mk_stanza_child(ev->stanza, "sent", NS_CARBONS) == NULL ||
	    mk_stanza_from_elem(mk_stanza_elem(ev->stanza), &made) < 0)
		return MK_NEXT;
	for (struct mk_session *s = mk_entity_sessions(ev->entity); s != NULL; s = mk_session_next(s))
		if (is_for(ev, s, SENT) && (mk_jid_is_bare(ev->to) || mk_jid_eq(ev->to, mk_session_jid(s))))
			mk_session_forward(s, made, mk_ev_actor(ev));
	mk_stanza_unref(&made);
	return MK_DONE;
}

/* Other clients of ours get what is sent to ourselves as recipients. */
static enum mk_verdict on_sent(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (ev->entity != NULL && !mk_jid_bare_eq(ev->to, mk_entity_jid(ev->entity)))
		copy(i, ev, SENT);
	else if (ev->entity != NULL && mk_ev_actor(ev) != NULL)
		return pass_gateway_copy(i, ev);
	return MK_NEXT;
}

/* What comes a second time was copied the first time. */
static enum mk_verdict on_received(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (ev->entity != NULL && !mk_ev_is_redelivery(ev))
		copy(i, ev, RECEIVED);
	return MK_NEXT;
}

/* ---- forged ones --------------------------------------------------------------- */

static enum mk_verdict on_guard(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct mk_elem *c;

	for (c = mk_stanza_child(ev->stanza, NULL, NS_CARBONS); c != NULL; c = mk_elem_next(c))
		if (mk_streq(mk_elem_xmlns(c), NS_CARBONS) &&
		    (mk_elem_is(c, "sent", NULL) || mk_elem_is(c, "received", NULL)))
			break;
	if (c == NULL)
		return MK_NEXT;
	/* A copy that XEP-0198 gives back: the others got theirs. */
	if (ev->from != NULL && mk_jid_is_bare(ev->from) && mk_jid_bare_eq(ev->from, ev->to))
		return MK_DROP;
	return refuse(i, ev);
}

/* ---- to another process -------------------------------------------------------- */

/* That there is a wish is all there is to say. */
static int wish_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	(void)i;
	(void)e;
	(void)s;
	(void)data;
	(void)p;
	return 0;
}

static int wish_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	(void)i;
	(void)e;
	(void)s;
	(void)u;
	(void)version;
	((struct wish *)data)->wants = true;
	return 0;
}

static int copied_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	const struct copied *c = data;
	uint32_t n = c->next < COPIED_MAX ? c->next : COPIED_MAX;

	(void)i;
	(void)e;
	(void)s;
	mk_pack_int(p, n);
	for (uint32_t k = c->next - n; k != c->next; k++)
		mk_pack_int(p, (int64_t)c->hash[k % COPIED_MAX]);
	return 0;
}

static int copied_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	struct copied *c = data;
	uint32_t n = mk_unpack_count(u);

	(void)i;
	(void)e;
	(void)s;
	(void)version;
	for (; n > 0 && mk_unpack_ok(u); n--)
		c->hash[c->next++ % COPIED_MAX] = (uint64_t)mk_unpack_int(u, INT64_MIN, INT64_MAX);
	return 0;
}

/* ---- life ---------------------------------------------------------------------- */

static int load(struct mk_module *m)
{
	static const struct mk_slot wish = { .size = sizeof wish, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct wish), .name = "wish", .version = 1, .pack = wish_pack,
		.unpack = wish_unpack };
	static const struct mk_slot copied = { .size = sizeof copied, .scope = MK_SLOT_ENTITY,
		.bytes = sizeof(struct copied), .name = "copied", .version = 1, .pack = copied_pack,
		.unpack = copied_unpack };
	int r = mk_slot_register(m, &wish, &wish_slot);

	return r < 0 ? r : mk_slot_register(m, &copied, &copied_slot);
}

static int start(struct mk_inst *i)
{
	static const struct mk_iq enable_iq = { .size = sizeof enable_iq,
		.flags = MK_IQ_SET | MK_IQ_ACCOUNT, .xmlns = NS_CARBONS, .name = "enable", .fn = on_iq };
	static const struct mk_iq disable_iq = { .size = sizeof disable_iq,
		.flags = MK_IQ_SET | MK_IQ_ACCOUNT, .xmlns = NS_CARBONS, .name = "disable", .fn = on_iq };
	static const struct mk_inline_request bind = { .size = sizeof bind, .where = MK_INLINE_BIND2,
		.xmlns = NS_CARBONS, .name = "enable", .fn = on_bind };
	static const uint32_t match = MK_M_MESSAGE | MK_M_ERROR;
	int r;

	if ((r = mk_on_stanza_deliver(i, MK_PRIO_GUARD + 1, match, on_guard)) < 0 ||
	    (r = mk_on_stanza_in(i, MK_PRIO_ROUTED, match, on_sent)) < 0 ||
	    (r = mk_on_stanza_deliver(i, MK_PRIO_ROUTED, match, on_received)) < 0 ||
	    (r = mk_iq_handle(i, &enable_iq)) < 0 || (r = mk_iq_handle(i, &disable_iq)) < 0 ||
	    (r = mk_inline_handle(i, &bind)) < 0 ||
	    (r = mk_disco_feature(i, MK_DISCO_HOST, NS_CARBONS)) < 0)
		return r;
	return mk_disco_feature(i, MK_DISCO_HOST, "urn:xmpp:carbons:rules:0");
}

static const char *const needs[] = { "?svc:archive/1", NULL };

MK_PLUGIN(carbons, "carbons", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause",
	.summary = "Copies messages to all of a user's clients (XEP-0280).",
	.workarounds = workarounds,
	.needs = needs, .metrics = metrics, .load = load, .start = start)
