/*
 * push - Push Notifications (XEP-0357): wakes the devices of people who are away
 *
 * When a message was delivered or stored, each device that does not see it gets a
 * notification, published to the node of its app server. If the account's devices are not in memory, a
 * job reads them, and nobody waits for that. Everything else runs at the account's home. Notifications
 * are from the account's bare JID, so that answers come back to its home, whichever node of a cluster
 * that is.
 */
#include <meerkat/cluster.h>
#include <meerkat/quota.h>
#include <meerkat/rights.h>
#include <meerkat/svc/csi.h>
#include <meerkat/svc/inbox.h>
#include <meerkat/svc/pubsub.h>
#include <meerkat/svc/rooms.h>
#include <meerkat/svc/sm.h>

#include "known.h"
#include "notice.h"

#define NS         "urn:xmpp:push:0"
#define NS_PUBSUB  "http://jabber.org/protocol/pubsub"
#define NS_OPTIONS "http://jabber.org/protocol/pubsub#publish-options"
#define NS_SUMMARY "urn:xmpp:push:summary"
#define ANSWER_MS  60000
#define ROOM_MAX   1000                /* members of a room, each of whom costs a look at the devices */
#define ENABLE_MAX 16384               /* bytes of the element              */

struct push_conf {
	int when;
	bool inactive, rooms, sender, body;
	const char *text;
	int64_t max_devices, max_errors;
};
enum { WHEN_DEVICE, WHEN_ACCOUNT };
static const struct mk_conf_item items[] = {
	MK_CONF_E(struct push_conf, when, "device", "device|account",
		"device: each device that does not see a message is notified. account: only if no client of "
		"the user is available."),
	MK_CONF_B(struct push_conf, inactive, "yes",
		"A device that is connected, but has said that nobody looks at it (XEP-0352), is notified, "
		"too."),
	MK_CONF_B(struct push_conf, rooms, "yes",
		"Members of a room of this server are notified of what is said there while they are not in "
		"it."),
	MK_CONF_B(struct push_conf, sender, "no", "The app server is told who sent the message."),
	MK_CONF_B(struct push_conf, body, "no", "The app server is told what the message says."),
	MK_CONF_STR(struct push_conf, text, "New message", "What it is told instead. Empty: nothing."),
	MK_CONF_I(struct push_conf, max_devices, "20", "1..500", "Devices that an account can have."),
	MK_CONF_I(struct push_conf, max_errors, "10", "1..1000",
		"A device is disabled after this many errors in a row. Errors that say that it is gone do "
		"that at once. Errors of type wait do not count."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct push_conf, items);

enum { SENT, FAILED, DISABLED };
static const struct mk_metric m_sent = { sizeof m_sent, MK_COUNTER, "sent_total",
	"Notifications that were published." };
static const struct mk_metric m_failed = { sizeof m_failed, MK_COUNTER, "failed_total",
	"Notifications that an app server refused, or did not answer." };
static const struct mk_metric m_disabled = { sizeof m_disabled, MK_COUNTER, "disabled_total",
	"Devices that were disabled because of errors." };
static const struct mk_metric *const metrics[] = { [SENT] = &m_sent, [FAILED] = &m_failed,
	[DISABLED] = &m_disabled, NULL };

/* ---- answers of app servers -------------------------------------------------------------- */

struct sent {
	struct mk_jid *user;
	char *service, *node;
	enum { IS_WELL, IS_ERROR, IS_OVER } how;
	bool is_counted;
};

static void count_answer(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct push_conf *c = mk_inst_conf(i);
	struct sent *x = data;

	x->is_counted = true;
	if (x->how != IS_OVER &&
	    (device_count_error(st, x->user, x->service, x->node, x->how == IS_ERROR) + 1 < c->max_errors ||
	     x->how == IS_WELL))
		return;
	if (device_disable(st, x->user, x->service, x->node) < 0)
		return;
	mk_metric_add(i, DISABLED, 1);
	mk_log(i, MK_INFO, "a device gets no more notifications, as its app server refuses them",
		"user=%s service=%s", mk_jid_full(x->user), x->service);
}

static void sent_free(struct sent *x)
{
	mk_jid_unref(&x->user);
	mk_free(x->service);
	mk_free(x->node);
	mk_free(x);
}

static void has_counted(struct mk_inst *i, void *data)
{
	struct sent *x = data;

	if (x->is_counted)                     /* else i may be gone                */
		known_forget(i, x->user);
	sent_free(x);
}

/* 7.1. x->how tells whether there were errors before. */
static void on_answer(struct mk_inst *i, const struct mk_stanza *answer, void *data)
{
	struct sent *x = data;
	bool is_well = answer != NULL && mk_stanza_type(answer) != MK_TYPE_ERROR;

	if (is_well && x->how == IS_WELL) {
		sent_free(x);
		return;
	}
	if (!is_well)
		mk_metric_add(i, FAILED, 1);
	/* A sleeping phone can't enable itself again, so a busy or silent app server must not disable it. */
	if (answer == NULL || push_is_busy(answer)) {
		sent_free(x);
		return;
	}
	x->how = is_well ? IS_WELL : push_is_over(answer) ? IS_OVER : IS_ERROR;
	mk_job(i, count_answer, has_counted, x);
}

/* ---- a notification ------------------------------------------------------------------------- */

static void summarize(const struct push_conf *c, struct mk_elem *notification, const struct mk_stanza *s,
	uint32_t count)
{
	struct mk_elem *x = mk_form_add(notification, "submit", NS_SUMMARY), *f;
	const struct mk_jid *from = mk_stanza_from(s);
	struct mk_str body = c->body ? mk_elem_child_text(mk_stanza_elem(s), "body", NULL) : MK_STR_NONE;

	f = mk_form_add_field(x, "message-count", NULL, NULL, NULL);
	mk_form_add_value(f, mk_strz(mk_arena_printf(mk_turn_arena(), "%u", count)));
	if (c->sender && from != NULL) {
		f = mk_form_add_field(x, "last-message-sender", NULL, NULL, NULL);
		mk_form_add_value(f, mk_stanza_type(s) == MK_TYPE_GROUPCHAT ? mk_strz(mk_jid_full(from))
			: mk_jid_bare(from));
	}
	if (body.n == 0 && c->text != NULL)
		body = mk_strz(c->text);
	if (body.n != 0)
		mk_form_add_value(mk_form_add_field(x, "last-message-body", NULL, NULL, NULL), body);
}

/* The notifications for one message. They wait while a job asks the inbox whether the user has muted the
 * conversation. */
struct batch {
	struct mk_stanza *message;     /* ref                                   */
	bool is_wanted;
	uint32_t n;
	struct { struct mk_stanza *iq; struct sent *sent; } v[];
};

static void batch_add(struct mk_inst *i, struct batch *b, const struct device *d, const struct mk_jid *user,
	uint32_t count)
{
	const struct mk_elem *options = mk_form_find(d->enable, NS_OPTIONS);
	struct mk_elem *pubsub, *e;
	struct mk_jid *service;
	struct mk_stanza *iq;
	struct sent *x;

	if (mk_jid_parsez(d->service, &service) < 0)
		return;
	iq = mk_stanza_new(MK_IQ, "set", user, service);
	pubsub = mk_elem_add(mk_stanza_root(iq), "pubsub", NS_PUBSUB);
	e = mk_elem_add(pubsub, "publish", NULL);
	mk_elem_set(e, "node", d->node);
	e = mk_elem_add(mk_elem_add(e, "item", NULL), "notification", NS);
	summarize(mk_inst_conf(i), e, b->message, count);
	if (options != NULL)
		mk_elem_adopt(mk_elem_add(pubsub, "publish-options", NULL),
			mk_elem_copy(mk_stanza_arena(iq), options));
	x = mk_alloc(sizeof *x);
	*x = (struct sent){ mk_jid_ref(user), mk_strdup(d->service), mk_strdup(d->node),
		d->errors != 0 ? IS_ERROR : IS_WELL, false };
	b->v[b->n].iq = iq;
	b->v[b->n++].sent = x;
	mk_jid_unref(&service);
}

static const struct mk_inbox_svc *inbox_of(struct mk_inst *i, struct mk_inst **giver)
{
	const struct mk_inbox_svc *svc = mk_service_get(i, "inbox", 1, giver);

	return svc != NULL && svc->size > offsetof(struct mk_inbox_svc, is_muted) ? svc : NULL;
}

/* If the inbox can't be read, the devices are notified. */
static void batch_check(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct batch *b = data;
	struct mk_inst *giver;
	const struct mk_inbox_svc *inbox = inbox_of(i, &giver);

	b->is_wanted = inbox == NULL || inbox->is_muted(giver, st, b->v[0].sent->user, b->message) != 1;
}

static void batch_end(struct mk_inst *i, void *data)
{
	struct batch *b = data;

	for (uint32_t k = 0; k < b->n; k++) {
		if (b->is_wanted) {
			mk_metric_add(i, SENT, 1);
			mk_iq_ask(i, &b->v[k].iq, ANSWER_MS, on_answer, b->v[k].sent);
		} else {
			mk_stanza_unref(&b->v[k].iq);
			sent_free(b->v[k].sent);
		}
	}
	mk_stanza_unref(&b->message);
	mk_free(b);
}

static void batch_send(struct mk_inst *i, struct batch *b)
{
	struct mk_inst *giver;

	b->is_wanted = b->n == 0 || inbox_of(i, &giver) == NULL;
	if (b->is_wanted)
		batch_end(i, b);
	else
		mk_job(i, batch_check, batch_end, b);
}

/* ---- who sees a message ------------------------------------------------------------------------ */

static bool is_inactive(struct mk_inst *i, const struct mk_session *s)
{
	const struct push_conf *c = mk_inst_conf(i);
	struct mk_inst *giver;
	const struct mk_csi_svc *csi = c->inactive ? mk_service_get(i, "csi", 1, &giver) : NULL;

	return csi != NULL && csi->is_inactive(giver, s);
}

static bool is_seen_at(struct mk_inst *i, const struct mk_session *s)
{
	return mk_session_is_open(s) && mk_session_stream(s) != NULL && mk_session_is_available(s) &&
	       !is_inactive(i, s);
}

/* The clients that see what comes now. */
struct seen { struct mk_jid **by; uint32_t n; };

static struct seen who_sees(struct mk_inst *i, const struct mk_jid *user)
{
	const struct mk_entity *e = mk_entity_find(user);
	struct seen all = { NULL, 0 };

	for (const struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL; s != NULL;
	     s = mk_session_next(s)) {
		if (!is_seen_at(i, s))
			continue;
		all.by = mk_realloc(all.by, (all.n + 1) * sizeof(struct mk_jid *));
		all.by[all.n++] = mk_jid_ref(mk_session_jid(s));
	}
	return all;
}

static void seen_free(struct seen *all)
{
	while (all->n > 0)
		mk_jid_unref(&all->by[--all->n]);
	mk_free(all->by);
}

static bool is_seen(struct mk_inst *i, const struct seen *all, const struct device *d)
{
	const struct push_conf *c = mk_inst_conf(i);
	uint32_t k = 0;

	if (c->when == WHEN_ACCOUNT)
		return all->n != 0;
	while (k < all->n && !mk_str_eqz(mk_jid_resource(all->by[k]), d->client))
		k++;
	return k < all->n;
}

/* What is to be told, and to whom. */
struct notice {
	const struct mk_jid *user;     /* bare                                  */
	const struct mk_stanza *message;
	const struct mk_jid *to;       /* as it came                            */
	const char *client;            /* NULL: whoever does not see it         */
	uint32_t count;
	struct seen seen;
};

static void notify(struct mk_inst *i, const struct notice *n, const struct devices *all)
{
	const struct chat *chat = chats_find(&all->chats, mk_stanza_from(n->message));
	bool is_room = mk_stanza_type(n->message) == MK_TYPE_GROUPCHAT;
	struct batch *b = mk_alloc(sizeof *b + all->n * sizeof b->v[0]);

	b->message = mk_stanza_ref(n->message);
	for (uint32_t k = 0; k < all->n && mk_account_is_active(n->user); k++) {
		const struct device *d = &all->v[k];
		/* A room sends to each client that is in it, or to the account if none is. */
		if ((n->client != NULL ? strcmp(n->client, d->client) == 0 : !is_seen(i, &n->seen, d)) &&
		    (!is_room || mk_jid_is_bare(n->to) || mk_str_eqz(mk_jid_resource(n->to), d->client)) &&
		    push_passes(d->enable, chat, n->message, n->user))
			batch_add(i, b, d, n->user, n->count);
	}
	batch_send(i, b);
}

/* The same with references, for a job that reads the devices. */
struct reading {
	struct mk_jid *user, *to;
	struct mk_stanza *message;
	char *client;
	uint32_t count;
	uint64_t state;                /* known_state                           */
	struct seen seen;              /* when the message came                 */
	struct devices *devices;
};

static void read_devices(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct reading *x = data;

	devices_load(i, st, x->user, &x->devices);
}

static void has_read(struct mk_inst *i, void *data)
{
	struct reading *x = data;

	if (x->devices != NULL)
		notify(i, &(struct notice){ x->user, x->message, x->to, x->client, x->count, x->seen },
			x->devices);
	if (x->devices != NULL)
		known_keep(i, mk_entity_find(x->user), x->user, &x->devices, x->state);
	devices_free(&x->devices);
	seen_free(&x->seen);
	mk_jid_unref(&x->user);
	mk_jid_unref(&x->to);
	mk_stanza_unref(&x->message);
	mk_free(x->client);
	mk_free(x);
}

/* client as in struct notice. known: the devices, or NULL: a job reads them. */
static void tell(struct mk_inst *i, const struct devices *known, const struct mk_jid *to,
	const struct mk_stanza *message, const char *client, uint32_t count)
{
	struct mk_jid *user = mk_jid_to_bare(to);
	struct seen seen = who_sees(i, user);
	struct reading *x;

	if (known != NULL) {
		notify(i, &(struct notice){ user, message, to, client, count, seen }, known);
		seen_free(&seen);
		mk_jid_unref(&user);
		return;
	}
	x = mk_alloc(sizeof *x);
	*x = (struct reading){ .user = user, .to = mk_jid_ref(to), .message = mk_stanza_ref(message),
		.client = client != NULL ? mk_strdup(client) : NULL, .count = count,
		.state = known_state(i, user), .seen = seen };
	mk_job(i, read_devices, has_read, x);
}

/* ---- messages ------------------------------------------------------------------------------------ */

static void stop_node(struct mk_inst *i, const struct mk_ev_stanza *ev, const char *node)
{
	struct sent *x = mk_alloc(sizeof *x);

	*x = (struct sent){ mk_jid_to_bare(ev->to), mk_strdup(mk_jid_full(ev->from)), mk_strdup(node),
		IS_OVER, false };
	mk_job(i, count_answer, has_counted, x);
}

/* Whether s is worth a notification, and was not written by the user. e may be NULL. */
static bool is_new(const struct mk_entity *e, const struct mk_jid *user, const struct mk_stanza *s)
{
	const struct mk_jid *from = mk_stanza_from(s);

	if (from == NULL || mk_jid_bare_eq(from, user) || !push_is_notable(s))
		return false;
	if (mk_stanza_type(s) != MK_TYPE_GROUPCHAT)
		return true;
	/* A MUC Light room names the author in the resource. */
	return mk_claim_writes_to_accounts(from) ? !mk_str_eq(mk_jid_resource(from), mk_jid_bare(user))
		: !known_was_sent(e, s);
}

static enum mk_verdict on_sent(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	(void)i;
	if (mk_stanza_type(ev->stanza) == MK_TYPE_GROUPCHAT && ev->session != NULL &&
	    push_is_notable(ev->stanza))
		known_note_sent(ev->entity, ev->to, ev->stanza);
	return MK_NEXT;
}

static enum mk_room_audience wants_notices(struct mk_inst *i, const struct mk_stanza *s, uint32_t members)
{
	const struct push_conf *c = mk_inst_conf(i);

	return c->rooms && members <= ROOM_MAX && push_is_notable(s)
		? MK_ROOM_ABSENT_MEMBERS : MK_ROOM_NOBODY;
}

/* A room also sends the notices that other plugins have asked for. */
static bool is_wanted_notice(struct mk_inst *i, const struct mk_stanza *s, enum mk_room_notice role)
{
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(s), "notice", MK_NS_ROOM_NOTICE);
	int64_t members;

	return role == MK_ROOM_NOTICE_ABSENT &&
	       mk_parse_int(mk_strz(mk_elem_attr(e, "members")), 0, UINT32_MAX, &members) == 0 &&
	       wants_notices(i, s, (uint32_t)members) != MK_ROOM_NOBODY;
}

static void on_accepted(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	const struct devices *known = known_find(i, ev->entity, ev->to);
	enum mk_room_notice role;

	/* Most have no devices. */
	if ((known != NULL && known->n == 0) || !is_new(ev->entity, ev->to, ev->stanza))
		return;
	role = mk_room_notice_of(ev);
	if (role == MK_ROOM_NOTICE_NONE || is_wanted_notice(i, ev->stanza, role))
		tell(i, known, ev->to, ev->stanza, NULL, 1);
}

/* ---- messages that are meant for this plugin ------------------------------------------------------- */

/*
 * A room of another server or of a component writes to the account of an absent member (muc#offline).
 * Routing would refuse that message, so taking it withholds nothing from a client. Anybody can claim to be
 * a room: a remote one counts only if the user has a bookmark for it, or a device names it.
 */
static enum mk_verdict wake_member(struct mk_inst *i, const struct mk_ev_stanza *ev,
	const struct devices *all)
{
	bool is_known = mk_claim_is_here(ev->from) || chats_find(&all->chats, ev->from) != NULL;

	for (uint32_t k = 0; !is_known && k < all->n; k++)
		is_known = push_names_room(all->v[k].enable, ev->from);
	if (!is_known || all->n == 0)
		return MK_NEXT;
	if (push_is_notable(ev->stanza))
		tell(i, all, ev->to, ev->stanza, NULL, 1);
	return MK_DROP;
}

struct waking { struct devices *devices; uint64_t state; };    /* state: known_state */

static void wake_read(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *data)
{
	devices_load(i, st, ev->to, &((struct waking *)data)->devices);
}

static enum mk_verdict wake_done(struct mk_inst *i, struct mk_ev_stanza *ev, void *data)
{
	struct waking *w = data;
	enum mk_verdict v = w->devices != NULL ? wake_member(i, ev, w->devices) : MK_NEXT;

	if (w->devices != NULL)
		known_keep(i, mk_entity_find(ev->to), ev->to, &w->devices, w->state);
	devices_free(&w->devices);
	mk_free(w);
	return v;
}

static enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct devices *known = known_find(i, ev->entity, ev->to);
	struct waking *w;
	const char *node;

	if ((known != NULL && known->n == 0) || ev->from == NULL)
		return MK_NEXT;
	if (mk_stanza_type(ev->stanza) != MK_TYPE_GROUPCHAT) {
		if (push_is_stopped(ev->stanza, &node) && !mk_ev_is_redelivery(ev))
			stop_node(i, ev, node);
		return MK_NEXT;
	}
	if (!mk_jid_is_bare(ev->to) || mk_domain_type(ev->from) != NULL ||
	    mk_claim_writes_to_accounts(ev->from))
		return MK_NEXT;
	if (known != NULL)
		return wake_member(i, ev, known);
	w = mk_alloc(sizeof *w);
	w->state = known_state(i, ev->to);
	return mk_ev_job_then(ev, wake_read, wake_done, w);
}

/* ---- lost connections ------------------------------------------------------------------------------ */

/* What went to a client that is gone without having said that it came. */
struct lost { const struct mk_ev_session *ev; const struct mk_stanza *last; uint32_t n; };

static void count_lost(const struct mk_stanza *s, void *arg)
{
	struct lost *l = arg;

	if (mk_stanza_kind(s) != MK_MESSAGE || !is_new(l->ev->entity, mk_session_jid(l->ev->session), s))
		return;
	l->last = s;
	l->n++;
}

static enum mk_verdict on_lost(struct mk_inst *i, struct mk_ev_session *ev)
{
	struct mk_inst *giver;
	const struct mk_sm_svc *sm = mk_service_get(i, "sm", 1, &giver);
	const struct mk_jid *jid = mk_session_jid(ev->session);
	struct lost l = { ev, NULL, 0 };

	if (is_inactive(i, ev->session))       /* it was told of each               */
		return MK_NEXT;
	if (ev->reason == MK_CLOSE_SHUTDOWN || sm == NULL ||
	    sm->size < offsetof(struct mk_sm_svc, unacked) + sizeof sm->unacked)
		return MK_NEXT;
	sm->unacked(giver, ev->session, count_lost, &l);
	if (l.n != 0) {
		struct mk_str resource = mk_jid_resource(jid);
		tell(i, known_find(i, ev->entity, jid), jid, l.last,
			mk_arena_strndup(mk_turn_arena(), resource.p, resource.n), l.n);
	}
	return MK_NEXT;
}

/* ---- what clients ask for ------------------------------------------------------------------------- */

static void changed(struct mk_inst *i, struct mk_iq_req *r, int err)
{
	if (err == 0) {
		known_forget(i, mk_iq_to(r));
		mk_iq_result(r, NULL);
	}
}

static int enable(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	const struct push_conf *c = mk_inst_conf(i);

	return device_enable(st, mk_iq_to(r), *mk_iq_data(r), c->max_devices);
}

/* 5: whose address is it, prepared; NULL: no address. */
static const char *service_of(struct mk_iq_req *r)
{
	const char *text = mk_elem_attr(mk_iq_payload(r), "jid"), *out;
	struct mk_jid *j;

	if (text == NULL || mk_jid_parsez(text, &j) < 0)
		return NULL;
	out = mk_arena_strdup(mk_iq_arena(r), mk_jid_full(j));
	mk_jid_unref(&j);
	return out;
}

static enum mk_verdict refuse(struct mk_iq_req *r, const char *text)
{
	mk_iq_error(r, MK_ERR_BAD_REQUEST, text);
	return MK_DONE;
}

static enum mk_verdict on_enable(struct mk_inst *i, struct mk_iq_req *r)
{
	const struct mk_elem *e = mk_iq_payload(r), *form = mk_elem_child(e, "x", MK_NS_FORM);
	struct mk_str client = mk_jid_resource(mk_iq_from(r));
	struct mk_arena *a = mk_iq_arena(r);
	struct device *d = mk_arena_alloc(a, sizeof *d);

	(void)i;
	d->service = service_of(r);
	d->node = mk_elem_attr(e, "node");
	if (d->service == NULL || d->node == NULL || *d->node == '\0')
		return refuse(r, "jid and node are required");
	if (form != NULL && !mk_form_is(form, NS_OPTIONS))
		return refuse(r, "the form has to be one of publish-options");
	if (mk_elem_write(a, e).n > ENABLE_MAX || strlen(d->node) > 1023)
		return refuse(r, "this is too long");
	d->client = mk_arena_strndup(a, client.n != 0 ? client.p : "", client.n);
	d->enable = e;
	*mk_iq_data(r) = d;
	return mk_iq_job_then(r, enable, changed);
}

static int disable(struct mk_inst *i, struct mk_iq_req *r, struct mk_store *st)
{
	(void)i;
	return device_disable(st, mk_iq_to(r), *mk_iq_data(r), mk_elem_attr(mk_iq_payload(r), "node"));
}

static enum mk_verdict on_disable(struct mk_inst *i, struct mk_iq_req *r)
{
	const char *service = service_of(r);

	(void)i;
	if (service == NULL)
		return refuse(r, "jid is required");
	*mk_iq_data(r) = (void *)service;
	return mk_iq_job_then(r, disable, changed);
}

/* ---- rooms of this server --------------------------------------------------------------------- */

/* Sent by nodes of ABI 1.59, whose rooms send no notices. */
static void on_said(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	const struct devices *known = m->about != NULL ? known_find(i, e, m->about) : NULL;
	struct mk_stanza *s;
	struct mk_elem *x;

	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	if (m->about == NULL || (known != NULL && known->n == 0) ||
	    mk_elem_read(mk_turn_arena(), m->bytes, &x) < 0 || mk_stanza_from_elem(x, &s) < 0)
		return;
	tell(i, known, m->about, s, NULL, 1);
	mk_stanza_unref(&s);
}

/* ---- settings for chats ---------------------------------------------------------------------- */

static bool wants(struct mk_inst *i, const struct mk_jid *service, const char *node)
{
	(void)i;
	return mk_jid_local(service).n != 0 && strcmp(node, CHATS_NODE) == 0;
}

/* The account's home keeps them in memory. */
static void chats_changed(struct mk_inst *i, struct mk_store *st, enum mk_pubsub_event what,
	const struct mk_jid *service, const char *node, const struct mk_pubsub_item *item,
	const struct mk_jid *by)
{
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = "changed",
		.node = MK_CLUSTER_HOME, .about = service };

	(void)st;
	(void)what;
	(void)node;
	(void)item;
	(void)by;
	mk_cluster_tell(i, &m);
}

static void on_changed(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	(void)e;
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	if (m->about != NULL)
		known_forget(i, m->about);
}

static void on_rights_changed(struct mk_inst *i, const struct mk_rights_change *c)
{
	if (c->who != NULL && mk_jid_local(c->who).n != 0)
		known_forget(i, c->who);
}

/* After a reset, a device may be that of who has stolen the password. Clients enable theirs at login. */
static int on_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c)
{
	const struct mk_value partition[] = { mk_text(mk_jid_domain(c->who)), mk_text(mk_jid_local(c->who)) };
	uint64_t n;

	if (c->reason != MK_CHANGE_RESET || !mk_streq(mk_domain_type(c->who), mk_inst_type(i)))
		return 0;
	return mk_delete_range(st, &device_table, partition, NULL, &n) <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

/* ---- the plugin -------------------------------------------------------------------------------------- */

static int start(struct mk_inst *i)
{
	static const struct mk_iq enables = { sizeof enables, MK_IQ_SET | MK_IQ_ACCOUNT, NS, "enable",
		on_enable, NULL };
	static const struct mk_iq disables = { sizeof disables, MK_IQ_SET | MK_IQ_ACCOUNT, NS, "disable",
		on_disable, NULL };
	static const struct mk_room_notices_svc rooms = { sizeof rooms, wants_notices };
	static const struct mk_pubsub_watch_svc watch = { sizeof watch, wants, chats_changed };
	static const struct mk_rights_watcher rights = { sizeof rights, on_rights_changed, on_revoke };
	/* Nothing is refused: a device too many replaces the oldest. */
	static const struct mk_quota quota = { .size = sizeof quota, .name = "devices",
		.what = "push devices",
		.count_setting = "max_devices", .table = &device_table };
	static const char *const features[] = { NS, "tigase:push:filter:muted:0",
		"tigase:push:filter:groupchat:0" };
	int r;

	for (size_t n = 0; n < sizeof features / sizeof *features; n++)
		if ((r = mk_disco_feature(i, MK_DISCO_ACCOUNT, features[n])) < 0)
			return r;
	if ((r = mk_disco_feature(i, MK_DISCO_HOST, NS)) < 0 ||
	    (r = known_start(i)) < 0 ||
	    (r = mk_rights_watch(i, &rights)) < 0 ||
	    (r = mk_quota_add(i, &quota)) < 0 ||
	    (r = mk_iq_handle(i, &enables)) < 0 ||
	    (r = mk_iq_handle(i, &disables)) < 0 ||
	    (r = mk_cluster_handle(i, "changed", 1, on_changed)) < 0 ||
	    (r = mk_cluster_handle(i, "said", 1, on_said)) < 0 ||
	    (r = mk_service_offer(i, "pubsub-watch", 1, &watch)) < 0 ||
	    (r = mk_service_offer(i, "room-notices", 1, &rooms)) < 0 ||
	    (r = mk_on_session_lost(i, MK_PRIO_ROUTED, MK_M_ALL, on_lost)) < 0 ||
	    (r = mk_on_stanza_in(i, MK_PRIO_LAST + 4, MK_M_MESSAGE | MK_M_SKIPS, on_sent)) < 0 ||
	    (r = mk_on_stanza_deliver(i, MK_PRIO_COPY - 8, MK_M_MESSAGE | MK_M_SKIPS, on_deliver)) < 0)
		return r;
	return mk_on_message_accepted_skips(i, MK_PRIO_COPY + 50, on_accepted);
}

static const struct mk_table *const tables[] = { &device_table, NULL };
static const char *const gives[] = { "svc:pubsub-watch/1", "svc:room-notices/1", NULL };
static const char *const needs[] = { "?svc:csi/1", "?svc:inbox/1", "?svc:pubsub/1", "?svc:sm/1", NULL };

MK_PLUGIN(push, "push", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Wakes the devices of people who are away (XEP-0357).", .needs = needs,
	.gives = gives, .conf = &schema,
	.tables = tables, .metrics = metrics, .commands = push_commands, .load = known_load, .start = start)
