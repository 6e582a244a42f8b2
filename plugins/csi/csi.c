/*
 * csi - Client State Indication (XEP-0352): less for clients that nobody looks at
 *
 * While a client is inactive, what may wait waits in a slot of its session: of presence and chat
 * states the last of each sender. As soon as something comes that matters, all of it goes out before
 * that, in order: the radio is awake anyway. This hook runs before all others of stanza_out, so nobody
 * has counted (XEP-0198) what waits here. With csi.hold-messages all messages wait, too: the
 * journal keeps them, and they are handed on when the stream or the session ends. Everything is on the
 * session's worker.
 */
#include <meerkat/array.h>
#include <meerkat/backlog.h>
#include <meerkat/compact.h>
#include <meerkat/memory.h>
#include <meerkat/svc/csi.h>
#include <meerkat/upgrade.h>
#include <meerkat/workaround.h>

#include "kind.h"

#define NS "urn:xmpp:csi:0"
#define MESSAGE_BYTES_MAX (1 << 20)    /* with more, all that waits is sent     */

struct csi_conf {
	bool presence, chat_states, events;
	int64_t max;
};
static const struct mk_conf_item items[] = {
	MK_CONF_B(struct csi_conf, presence, "yes", "Presence waits while a client is inactive."),
	MK_CONF_B(struct csi_conf, chat_states, "yes", "Chat states wait."),
	MK_CONF_B(struct csi_conf, events, "yes", "Notifications of PubSub nodes wait."),
	MK_CONF_I(struct csi_conf, max, "100", "0..1000",
		"When more stanzas than this wait, all are sent. 0: nothing waits."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct csi_conf, items);

enum { INACTIVE, HELD, SAVED };
static const struct mk_metric m_inactive = { sizeof m_inactive, MK_GAUGE, "inactive",
	"Sessions whose client is inactive." };
static const struct mk_metric m_held = { sizeof m_held, MK_COUNTER, "held_total",
	"Stanzas that had to wait." };
static const struct mk_metric m_saved = { sizeof m_saved, MK_COUNTER, "saved_total",
	"Stanzas that were never sent, as the same sender had something newer." };
static const struct mk_metric *const metrics[] = { [INACTIVE] = &m_inactive, [HELD] = &m_held,
	[SAVED] = &m_saved, NULL };

struct held {
	struct mk_stanza *stanza;
	struct mk_jid *to;
	struct mk_session *other;      /* ref: it has got this message, too; or NULL */
	enum csi_kind kind;
};
struct csi {
	struct mk_inst *inst;
	bool is_inactive, is_sending;
	uint32_t n;
	uint32_t message_bytes;        /* of those of kind CSI_MESSAGE          */
	struct mk_jid *client;         /* ref, while there are such             */
	struct held *held;             /* oldest first                          */
};
static uint32_t csi_slot;

static struct mk_workaround wa_hold_messages = MK_WORKAROUND("csi.hold-messages", 0,
	"Messages wait for an inactive client too, up to `max` stanzas or 1 MB.");
static struct mk_workaround wa_early_feature = MK_WORKAROUND("csi.early-feature", 0,
	"The stream feature is offered before the login too.");
static struct mk_workaround *const workarounds[] = { &wa_hold_messages, &wa_early_feature, NULL };

static struct csi *csi_of(const struct mk_session *s)
{
	return s != NULL ? mk_session_slot_peek(s, csi_slot) : NULL;
}

static void held_free(struct held *h)
{
	mk_stanza_unref_queued(&h->stanza);
	mk_jid_unref(&h->to);
	mk_session_unref(&h->other);
}

static void hold(struct csi *c, struct mk_stanza *s, const struct mk_jid *to, enum csi_kind kind)
{
	MK_GROW(c->held, c->n + 1);
	s = kind != CSI_NOW && kind != CSI_MESSAGE ? mk_stanza_compact(s) : mk_stanza_ref(s);
	c->held[c->n++] = (struct held){ .to = mk_jid_ref(to), .kind = kind,
		.stanza = mk_stanza_ref_queued(s) };
	mk_stanza_unref(&s);
}

/* It assumes that all are as large as the newest. */
static bool exceeds_allowance(const struct csi *c)
{
	size_t bytes = mk_stanza_bytes_now(c->held[c->n - 1].stanza);

	return c->n * bytes > mk_memory_allowance(bytes);
}

static void hold_message(struct csi *c, const struct mk_session *s, struct mk_stanza *message,
	const struct mk_jid *to, struct mk_session *other)
{
	mk_stanza_keep(message);
	hold(c, message, to, CSI_MESSAGE);
	c->held[c->n - 1].other = other != NULL ? mk_session_ref(other) : NULL;
	c->message_bytes += (uint32_t)mk_stanza_bytes(message);
	if (c->client == NULL)
		c->client = mk_jid_ref(mk_session_jid(s));
}

/* Drops the queued stanza of the same kind and sender, which s supersedes. */
static void forget_older(struct csi *c, const struct mk_stanza *s, enum csi_kind kind)
{
	const struct mk_jid *from = mk_stanza_from(s);

	for (uint32_t n = 0; from != NULL && n < c->n; n++) {
		const struct mk_jid *other = mk_stanza_from(c->held[n].stanza);
		if (c->held[n].kind != kind || other == NULL || !mk_jid_eq(other, from))
			continue;
		held_free(&c->held[n]);
		c->n--;
		memmove(c->held + n, c->held + n + 1, (c->n - n) * sizeof *c->held);
		mk_metric_add(c->inst, SAVED, 1);
		return;
	}
}

static void send_all(struct csi *c, struct mk_session *s)
{
	struct held *all = c->held;
	uint32_t n = c->n;

	c->held = NULL;
	c->n = c->message_bytes = 0;
	mk_jid_unref(&c->client);
	c->is_sending = true;
	for (uint32_t i = 0; i < n; i++) {
		if (all[i].kind == CSI_MESSAGE)
			mk_session_send_held(s, all[i].stanza, all[i].to, all[i].other);
		else
			mk_session_send_to(s, all[i].stanza, all[i].to);
		held_free(&all[i]);
	}
	c->is_sending = false;
	mk_free(all);
}

/* If all of an account's clients are active, the plugin skips it until one becomes inactive. */
static void skip(struct mk_inst *i, struct mk_entity *e)
{
	const struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL;

	for (; s != NULL; s = mk_session_next(s)) {
		const struct csi *c = csi_of(s);
		if (c != NULL && c->is_inactive)
			return;
	}
	if (e != NULL)
		mk_entity_skip(i, e);
}

static enum mk_verdict on_out(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct csi *c = csi_of(ev->session);
	const struct csi_conf *conf;
	enum csi_kind kind;

	if (c == NULL || !c->is_inactive || c->is_sending) {
		skip(i, ev->entity);
		return MK_NEXT;
	}
	conf = mk_inst_conf(i);
	kind = csi_kind(ev->stanza);
	if ((kind == CSI_PRESENCE && !conf->presence) || (kind == CSI_STATE && !conf->chat_states) ||
	    (kind == CSI_EVENT && !conf->events))
		kind = CSI_NOW;
	if (ev->match == MK_M_MESSAGE && mk_session_stream(ev->session) != NULL &&
	    mk_workaround(i, &wa_hold_messages) && csi_kind(ev->stanza) == CSI_NOW)
		kind = CSI_MESSAGE;
	if ((kind == CSI_NOW || conf->max == 0) && c->n == 0)
		return MK_NEXT;
	if (kind == CSI_NOW) {
		/* It goes the same way as the others, or it would overtake those that enter the backlog. */
		hold(c, ev->stanza, ev->to, kind);
		send_all(c, ev->session);
		return MK_DONE;
	}
	if (kind == CSI_PRESENCE || kind == CSI_STATE)
		forget_older(c, ev->stanza, kind);
	if (kind == CSI_MESSAGE)
		hold_message(c, ev->session, ev->stanza, ev->to,
			mk_session_other_recipient(ev->session, ev->stanza, ev->to));
	else
		hold(c, ev->stanza, ev->to, kind);
	mk_metric_add(i, HELD, 1);
	if (c->n > conf->max || c->message_bytes > MESSAGE_BYTES_MAX || exceeds_allowance(c))
		send_all(c, ev->session);
	return MK_DONE;
}

/* ---- messages that wait when the stream ends ------------------------------------------------ */

/* After a shutdown the journal has them, and after a move the other node. */
static void on_close(struct mk_inst *, const struct mk_ev_session *ev)
{
	struct csi *c = csi_of(ev->session);

	if (c == NULL || c->client == NULL)
		return;
	if (ev->reason == MK_CLOSE_SHUTDOWN || ev->reason == MK_CLOSE_MOVED)
		mk_jid_unref(&c->client);
	else
		send_all(c, ev->session);
}

static enum mk_verdict on_lost(struct mk_inst *i, struct mk_ev_session *ev)
{
	if (ev->reason != MK_CLOSE_SHUTDOWN)
		on_close(i, ev);
	return MK_NEXT;
}

/* ---- what the client says -------------------------------------------------------------- */

static void set_active(struct csi *c, struct mk_session *s)
{
	if (!c->is_inactive)
		return;
	c->is_inactive = false;
	mk_metric_add(c->inst, INACTIVE, -1);
	send_all(c, s);
}

static void set_inactive(struct mk_inst *i, struct mk_session *s)
{
	struct csi *c = mk_session_slot(s, csi_slot);

	if (c->is_inactive)
		return;
	c->inst = i;
	c->is_inactive = true;
	mk_entity_heed(i, mk_session_entity(s));
	mk_metric_add(i, INACTIVE, 1);
}

static void on_active(struct mk_inst *, struct mk_stream *st, const struct mk_elem *)
{
	struct csi *c = csi_of(mk_stream_session(st));

	if (c != NULL)
		set_active(c, mk_stream_session(st));
}

static void on_inactive(struct mk_inst *i, struct mk_stream *st, const struct mk_elem *)
{
	set_inactive(i, mk_stream_session(st));
}

static void inline_active(struct mk_inst *i, struct mk_stream *st, const struct mk_elem *request,
	struct mk_elem *)
{
	on_active(i, st, request);
}

static void inline_inactive(struct mk_inst *i, struct mk_stream *st, const struct mk_elem *request,
	struct mk_elem *)
{
	on_inactive(i, st, request);
}

/* 5.2: a stream that resumes a session is active, too. */
static void on_resumed(struct mk_inst *, const struct mk_ev_session *ev)
{
	struct csi *c = csi_of(ev->session);

	if (c != NULL)
		set_active(c, ev->session);
}

/* ---- the slot ------------------------------------------------------------------------------ */

static void csi_fini(void *data)
{
	struct csi *c = data;

	if (c->is_inactive)
		mk_metric_add(c->inst, INACTIVE, -1);
	for (uint32_t n = 0; n < c->n; n++) {
		/* The plugin stops, and the session goes on. */
		if (c->client != NULL && c->held[n].kind == CSI_MESSAGE && !mk_inst_is_reloaded(c->inst))
			mk_redeliver(c->held[n].stanza, c->client);
		held_free(&c->held[n]);
	}
	mk_jid_unref(&c->client);
	mk_free(c->held);
}

static int csi_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	const struct csi *c = data;

	mk_pack_int(p, c->is_inactive);
	mk_pack_int(p, c->n);
	for (uint32_t n = 0; n < c->n; n++) {
		mk_pack_int(p, c->held[n].kind);
		mk_pack_stanza(p, c->held[n].stanza);
		mk_pack_jid(p, c->held[n].to);
	}
	return 0;
}

static int csi_unpack(struct mk_inst *i, struct mk_entity *, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t)
{
	struct csi *c = data;

	c->inst = i;
	c->is_inactive = mk_unpack_int(u, 0, 1) != 0;
	mk_metric_add(i, INACTIVE, c->is_inactive);
	for (uint32_t n = mk_unpack_count(u); n > 0 && mk_unpack_ok(u); n--) {
		enum csi_kind kind = (enum csi_kind)mk_unpack_int(u, CSI_PRESENCE, CSI_MESSAGE);
		struct mk_stanza *stanza = mk_unpack_stanza(u);
		struct mk_jid *to = mk_unpack_jid(u);
		if (stanza == NULL || to == NULL)
			mk_unpack_fail(u);
		else if (kind == CSI_MESSAGE)
			hold_message(c, s, stanza, to, NULL);
		else
			hold(c, stanza, to, kind);
		mk_stanza_unref(&stanza);
		mk_jid_unref(&to);
	}
	if (!mk_unpack_ok(u))          /* the core routes the messages          */
		mk_jid_unref(&c->client);
	return 0;
}

/* ---- the plugin ------------------------------------------------------------------------------- */

static bool svc_is_inactive(struct mk_inst *, const struct mk_session *s)
{
	const struct csi *c = csi_of(s);

	return c != NULL && c->is_inactive;
}

static void feature(struct mk_inst *i, struct mk_stream *st, struct mk_elem *features)
{
	if (mk_stream_state(st) != MK_STREAM_OPEN || mk_workaround(i, &wa_early_feature))
		mk_elem_add(features, "csi", NS);
}

static int load(struct mk_module *m)
{
	const struct mk_slot slot = { .size = sizeof slot, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct csi), .fini = csi_fini, .name = "held", .version = 1,
		.pack = csi_pack, .unpack = csi_unpack };

	return mk_slot_register(m, &slot, &csi_slot);
}

static int start(struct mk_inst *i)
{
	static const struct mk_csi_svc svc = { .size = sizeof svc, .is_inactive = svc_is_inactive };
	static const struct mk_inline_request active = { sizeof active, MK_INLINE_BIND2, NS, "active", NULL,
		inline_active };
	static const struct mk_inline_request inactive = { sizeof inactive, MK_INLINE_BIND2, NS, "inactive",
		NULL, inline_inactive };
	int r;

	if ((r = mk_stream_feature(i, MK_STREAM_OPEN | MK_STREAM_AUTHED | MK_STREAM_BOUND, feature)) < 0 ||
	    (r = mk_nonza_handle(i, NS, "active", MK_STREAM_BOUND, on_active)) < 0 ||
	    (r = mk_nonza_handle(i, NS, "inactive", MK_STREAM_BOUND, on_inactive)) < 0 ||
	    (r = mk_inline_handle(i, &active)) < 0 ||
	    (r = mk_inline_handle(i, &inactive)) < 0 ||
	    (r = mk_on_stanza_out(i, 1, MK_M_ALL | MK_M_SKIPS, on_out)) < 0 ||
	    (r = mk_on_session_lost(i, MK_PRIO_GUARD - 5, MK_M_ALL, on_lost)) < 0 ||
	    (r = mk_on_session_close(i, MK_PRIO_GUARD - 5, on_close)) < 0 ||
	    (r = mk_on_session_resumed(i, MK_PRIO_LAST, on_resumed)) < 0)
		return r;
	return mk_service_offer(i, "csi", 1, &svc);
}

static const char *const gives[] = { "svc:csi/1", NULL };

MK_PLUGIN(csi, "csi", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Less for clients that nobody looks at (XEP-0352).", .gives = gives, .conf = &schema,
	.workarounds = workarounds,
	.metrics = metrics, .load = load, .start = start)
