/*
 * push/publish.c - see publish.h
 */
#include "publish.h"

#include <meerkat/async.h>
#include <meerkat/running.h>
#include <meerkat/svc/inbox.h>
#include <meerkat/svc/sm.h>
#include <meerkat/utf8.h>

#include "history.h"
#include "known.h"
#include "notice.h"
#include "order.h"
#include "retry.h"
#include "sender.h"

#define NS_PUBSUB  "http://jabber.org/protocol/pubsub"
#define NS_STANZAS "urn:ietf:params:xml:ns:xmpp-stanzas"
#define ANSWER_MS  60000
#define DETAIL_MAX 400                 /* bytes                                 */

/* ---- how a notification ends --------------------------------------------------------------- */

/* enum mk_push_outcome, and two that only app servers cause. */
enum { UNANSWERED = MK_PUSH_GONE + 1, UNCLEAR };
static const char *const outcome_names[] = { [MK_PUSH_SENT] = "sent", [MK_PUSH_SKIPPED] = "skipped",
	[MK_PUSH_RETRY] = "failed", [MK_PUSH_REJECTED] = "rejected", [MK_PUSH_GONE] = "gone",
	[UNANSWERED] = "unanswered", [UNCLEAR] = "rejected" };

struct sent {
	struct mk_jid *user;
	char *service, *node;
	bool had_errors;
	int64_t at_ms;                 /* a device that is enabled later is another one */
	struct retry *retry;           /* may be NULL                           */
	publish_tell_fn *tell;         /* of a test, else NULL                  */
	void *tell_data;
	struct turn turn;              /* among the device's notifications      */
	bool is_for_sender;
	/* while it waits for its turn, or a sender has it */
	struct mk_stanza *iq;
	struct mk_async *async;
	/* the result */
	uint32_t outcome;
	char *detail;
	int64_t retry_after_ms, gone_since_ms;
	bool is_counted, is_disabled;
};

static struct sent *sent_new(const struct mk_jid *user, const char *service, const char *node)
{
	struct sent *x = mk_alloc(sizeof *x);

	*x = (struct sent){ .user = mk_jid_to_bare(user), .service = mk_strdup(service),
		.node = mk_strdup(node), .at_ms = mk_wall_ms() };
	return x;
}

static void sent_set(struct sent *x, uint32_t outcome, const char *detail)
{
	struct mk_str text = mk_utf8_cut(mk_strz(detail != NULL ? detail : ""), DETAIL_MAX);

	x->outcome = outcome;
	x->detail = mk_strndup(text.p, text.n);
}

static void sent_free(struct sent *x)
{
	if (x->tell != NULL)
		x->tell(outcome_names[x->outcome], x->detail, x->tell_data);
	mk_jid_unref(&x->user);
	mk_free(x->service);
	mk_free(x->node);
	mk_free(x->detail);
	retry_free(&x->retry);
	mk_free(x);
}

/*
 * "Gone" is out of date if the app has enabled the device since. It still counts as an error, so that a token
 * that stays dead is removed in the end.
 */
static bool is_over(struct mk_inst *i, struct mk_store *st, const struct sent *x)
{
	const struct push_conf *c = mk_inst_conf(i);
	int64_t since_ms = x->gone_since_ms > 0 && x->gone_since_ms < x->at_ms ? x->gone_since_ms : x->at_ms;
	bool is_error = x->outcome != MK_PUSH_SENT;

	if (x->outcome == MK_PUSH_GONE && device_is_newer(st, x->user, x->service, x->node, since_ms) == 0)
		return true;
	return device_count_error(st, x->user, x->service, x->node, is_error) + 1 >= c->max_errors &&
		is_error;
}

static void count_answer(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct sent *x = data;

	x->is_counted = true;
	if (!is_over(i, st, x) || device_disable(st, x->user, x->service, x->node) < 0)
		return;
	mk_metric_add(i, DISABLED, 1);
	history_note(i, x->user, x->service, x->node, x->detail, true);
	x->is_disabled = true;
}

void devices_changed(struct mk_inst *i, const struct mk_jid *user)
{
	struct mk_inst *giver;
	const struct mk_sm_svc *sm = mk_service_get(i, "sm", 1, &giver);
	struct mk_entity *e = mk_entity_find(user);

	known_forget(i, user);
	if (e != NULL && sm != NULL && sm->review != NULL)
		sm->review(giver, e);
}

static void on_changed(struct mk_inst *i, struct mk_entity *, const struct mk_jid *user, void *)
{
	devices_changed(i, user);
}

void devices_changed_by_job(struct mk_inst *i, const struct mk_jid *user)
{
	mk_entity_post(i, user, on_changed, NULL, NULL);
}

static void has_counted(struct mk_inst *i, void *data)
{
	struct sent *x = data;

	if (x->is_counted)                     /* else i may be gone                */
		devices_changed(i, x->user);
	if (x->is_disabled)
		mk_log(i, MK_INFO, "a device gets no more notifications, as its app server refuses them",
			"user=%s service=%s reason=%s", mk_jid_full(x->user), x->service, x->detail);
	sent_free(x);
}

/* Takes x. A sleeping phone can't enable itself again, so an outage must not disable it. */
static void conclude(struct mk_inst *i, void *data)
{
	struct sent *x = data;
	const char *name = outcome_names[x->outcome];

	if (x->outcome != MK_PUSH_SENT && x->outcome != MK_PUSH_SKIPPED)
		mk_metric_add(i, FAILED, 1);
	/* A retry would bring an older count than that of the next one. */
	if (x->outcome == MK_PUSH_RETRY && x->retry != NULL && !turn_has_followers(&x->turn) &&
	    !retry_later(i, &x->retry, x->retry_after_ms))
		name = "given up";
	if (x->outcome != MK_PUSH_SKIPPED)
		history_note(i, x->user, x->service, x->node,
			mk_arena_printf(mk_turn_arena(), "%s: %s", name, x->detail), false);
	turn_end(&x->turn);
	if (x->outcome == MK_PUSH_GONE || x->outcome == UNCLEAR ||
	    (x->outcome == MK_PUSH_SENT && x->had_errors))
		mk_job(i, count_answer, has_counted, x);
	else
		sent_free(x);
}

void publish_stop(struct mk_inst *i, const struct mk_jid *user, const struct mk_jid *service,
	const char *node)
{
	struct sent *x = sent_new(user, mk_jid_full(service), node);

	sent_set(x, MK_PUSH_GONE, "the app server has disabled it");
	mk_job(i, count_answer, has_counted, x);
}

/* ---- answers of app servers (XEP-0357 7.1) ------------------------------------------------- */

static const char *describe_error(const struct mk_stanza *answer)
{
	const struct mk_elem *e = mk_elem_child(mk_stanza_elem(answer), "error", NULL);
	const struct mk_elem *condition = e != NULL ? mk_elem_child(e, NULL, NS_STANZAS) : NULL;
	struct mk_str text = e != NULL ? mk_elem_child_text(e, "text", NS_STANZAS) : MK_STR_NONE;

	return mk_arena_printf(mk_turn_arena(), "%s%s%.*s",
		condition != NULL ? mk_elem_name(condition) : "error", text.n != 0 ? ", " : "", (int)text.n,
		text.n != 0 ? text.p : "");
}

static void on_answer(struct mk_inst *i, const struct mk_stanza *answer, void *data)
{
	/* The plugin webpush adds <retry/> or <rejected/> to its errors. */
	const struct mk_elem *error = answer != NULL ? mk_elem_child(mk_stanza_elem(answer), "error", NULL)
		: NULL;
	const struct mk_elem *retry = error != NULL ? mk_elem_child(error, "retry", NS_WEBPUSH) : NULL;

	if (retry != NULL)
		mk_parse_int(mk_strz(mk_elem_attr(retry, "after-ms")), 0, INT64_MAX,
			&((struct sent *)data)->retry_after_ms);
	/* Without an answer the phone may have been woken, or i is stopping. */
	if (answer == NULL)
		sent_set(data, UNANSWERED, "the app server did not answer");
	else if (mk_stanza_type(answer) != MK_TYPE_ERROR)
		sent_set(data, MK_PUSH_SENT, "the app server took it");
	else if (error != NULL && mk_elem_child(error, "rejected", NS_WEBPUSH) != NULL)
		sent_set(data, MK_PUSH_REJECTED, describe_error(answer));
	else
		sent_set(data, push_is_temporary(answer) ? MK_PUSH_RETRY : push_is_over(answer) ? MK_PUSH_GONE
			: UNCLEAR, describe_error(answer));
	conclude(i, data);
}

/* ---- senders ------------------------------------------------------------------------------- */

static const struct mk_elem *options_of(const struct mk_stanza *iq)
{
	const struct mk_elem *e = mk_elem_child(mk_elem_first(mk_stanza_elem(iq)), "publish-options", NULL);

	return e != NULL ? mk_elem_first(e) : NULL;
}

static void on_result(const struct mk_push_result *result, void *data)
{
	struct sent *x = data;

	sent_set(x, result->outcome <= MK_PUSH_GONE ? result->outcome : MK_PUSH_RETRY, result->detail);
	x->retry_after_ms = result->retry_after_ms;
	x->gone_since_ms = result->gone_since_ms;
	mk_async_end(&x->async);
}

static void hand_over(struct mk_inst *i, struct mk_async *async, void *data)
{
	struct sent *x = data;
	const struct mk_elem *publish = mk_elem_first(mk_elem_first(mk_stanza_elem(x->iq)));
	struct mk_push_notification n;
	struct sender s;

	x->async = async;
	payload_read(mk_elem_first(mk_elem_first(publish)), &n);
	if (sender_find(i, x->user, x->service, x->node, options_of(x->iq), &s))
		s.svc->send(s.inst, &s.device, &n, on_result, x);
	else
		on_result(&(struct mk_push_result){ .outcome = MK_PUSH_RETRY, .detail = SENDER_MISSING }, x);
}

static void sender_has_ended(struct mk_inst *i, void *data)
{
	struct sent *x = data;

	mk_stanza_unref(&x->iq);
	if (x->detail == NULL)
		sent_set(x, MK_PUSH_RETRY, "the plugin is stopping");
	conclude(i, x);
}

/* ---- a notification ------------------------------------------------------------------------- */

struct request { struct mk_stanza *iq; struct sent *sent; };

/* Fills in *out, and returns the <item/> that the notification goes into. NULL: d has no valid address. */
static struct mk_elem *request_make(struct mk_inst *i, const struct device *d, const struct mk_jid *user,
	struct request *out)
{
	const struct mk_elem *options = mk_form_find(d->enable, NS_OPTIONS);
	struct mk_elem *pubsub, *publish;
	struct mk_jid *service;
	struct sender s;

	if (mk_jid_parsez(d->service, &service) < 0)
		return NULL;
	const bool is_for_sender = sender_of(i, user, d, &s) || sender_is_missing(i, service, options);
	out->iq = mk_stanza_new(MK_IQ, "set", user, service);
	mk_jid_unref(&service);
	pubsub = mk_elem_add(mk_stanza_root(out->iq), "pubsub", NS_PUBSUB);
	publish = mk_elem_add(pubsub, "publish", NULL);
	mk_elem_set(publish, "node", d->node);
	if (options != NULL)
		mk_elem_adopt(mk_elem_add(pubsub, "publish-options", NULL),
			mk_elem_copy(mk_stanza_arena(out->iq), options));
	out->sent = sent_new(user, d->service, d->node);
	out->sent->is_for_sender = is_for_sender;
	out->sent->had_errors = d->errors != 0;
	return mk_elem_add(publish, "item", NULL);
}

static bool is_for_webpush(const struct sent *x)
{
	struct mk_jid *service = NULL;
	bool is = mk_plugin_service("webpush", x->user, &service) == 0 &&
		mk_streq(mk_jid_full(service), x->service);

	mk_jid_unref(&service);
	return is;
}

/* Our own service for browsers encrypts each notification, so no app server learns its details. */
static bool wants_details(const struct request *q, const struct device *d)
{
	return mk_elem_child(d->enable, "details", NS_WEBPUSH) != NULL && is_for_webpush(q->sent);
}

/* Returns the <notification/>. */
static const struct mk_elem *request_fill(const struct request *q, struct mk_elem *item,
	const struct device *d, const struct payload *payload)
{
	struct mk_elem *notification = mk_elem_add(item, "notification", NS);
	struct payload p = *payload;

	if (!q->sent->is_for_sender && p.message != NULL && wants_details(q, d)) {
		p.shows_sender = p.shows_names = p.shows_call_end = true;
		p.shows_body = !push_is_encrypted(mk_stanza_elem(p.message));
	}
	if (q->sent->is_for_sender)
		payload_write_plain(notification, &p);
	else
		payload_write(notification, d->enable, &p);
	return notification;
}

static void send_now(struct mk_inst *i, struct sent *x)
{
	mk_metric_add(i, SENT, 1);
	if (x->is_for_sender)
		mk_async(i, hand_over, sender_has_ended, x);
	else
		mk_iq_ask(i, &x->iq, ANSWER_MS, on_answer, x);
}

static void send_in_turn(struct mk_inst *i, void *data)
{
	struct sent *x = data;

	/* A stop has no time for a long queue, so it sends only the newest. */
	if (x->turn.queue != NULL && !(mk_inst_deadline(i) != 0 && turn_has_followers(&x->turn))) {
		send_now(i, x);
		return;
	}
	turn_end(&x->turn);
	mk_stanza_unref(&x->iq);
	sent_free(x);
}

/* HTTP requests that run at once arrive in any order, while the stream to an app server keeps it. A test
 * has no count. */
static void request_send(struct mk_inst *i, struct request *q)
{
	struct sent *x = q->sent;

	x->iq = q->iq;
	if (x->retry == NULL || !(x->is_for_sender || is_for_webpush(x))) {
		send_now(i, x);
		return;
	}
	const char *name = mk_arena_printf(mk_turn_arena(), "%s %s %s",
		x->retry->step == CALL_NONE ? "message" : "call", x->service, x->node);

	turn_take(&x->turn, turn_key(x->user, name));
	turn_await(&x->turn, i, send_in_turn, x);
}

void publish_test(struct mk_inst *i, const struct device *d, const struct mk_jid *user, publish_tell_fn *tell,
	void *data)
{
	struct request q;
	struct mk_elem *item = request_make(i, d, user, &q);

	if (item == NULL) {
		tell(outcome_names[MK_PUSH_REJECTED], "its address is malformed", data);
		return;
	}
	request_fill(&q, item, d, &(struct payload){ .count = 1, .text = "Test notification" });
	q.sent->tell = tell;
	q.sent->tell_data = data;
	request_send(i, &q);
}

void publish_again(struct mk_inst *i, const struct device *d, struct retry **r)
{
	struct mk_elem *notification, *item;
	struct request q;

	if (mk_elem_read(mk_turn_arena(), mk_strz((*r)->xml), &notification) < 0 ||
	    (item = request_make(i, d, (*r)->user, &q)) == NULL) {
		retry_free(r);
		return;
	}
	mk_elem_adopt(item, mk_elem_copy(mk_stanza_arena(q.iq), notification));
	q.sent->retry = *r;
	*r = NULL;
	request_send(i, &q);
}

/* The notifications for one message. They wait while a job asks the inbox whether the user has muted the
 * conversation. */
struct batch {
	struct mk_stanza *message;     /* ref                                   */
	bool is_wanted;
	bool is_call;                  /* it rings in a muted conversation, too */
	uint32_t n;
	struct request v[];
};

struct batch *batch_new(const struct mk_stanza *message, uint32_t devices, bool is_call)
{
	struct batch *b = mk_alloc(sizeof *b + devices * sizeof b->v[0]);

	b->message = mk_stanza_ref(message);
	b->is_call = is_call;
	return b;
}

void batch_add(struct mk_inst *i, struct batch *b, const struct device *d, const struct mk_jid *user,
	const struct payload *payload)
{
	struct request *q = &b->v[b->n];
	struct mk_elem *item = request_make(i, d, user, q);

	if (item == NULL)
		return;
	q->sent->retry = retry_new(d, user, request_fill(q, item, d, payload), payload->step);
	b->n++;
}

static const struct mk_inbox_svc *inbox_of(struct mk_inst *i, struct mk_inst **giver)
{
	const struct mk_inbox_svc *svc = mk_service_get(i, "inbox", 1, giver);

	if (((const struct push_conf *)mk_inst_conf(i))->muted)
		return NULL;
	return svc;
}

static bool batch_check(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct batch *b = data;
	struct mk_inst *giver;
	const struct mk_inbox_svc *inbox = inbox_of(i, &giver);
	int muted = inbox != NULL ? inbox->is_muted(giver, st, b->v[0].sent->user, b->message) : 0;

	b->is_wanted = muted == 0;
	return muted >= 0;
}

static void batch_end(struct mk_inst *i, void *data)
{
	struct batch *b = data;

	for (uint32_t k = 0; k < b->n; k++) {
		if (b->is_wanted) {
			const struct sent *x = b->v[k].sent;

			/* The newer one wakes the device as well. */
			retry_cancel(x->user, x->service, x->node, b->is_call);
			request_send(i, &b->v[k]);
		} else {
			mk_stanza_unref(&b->v[k].iq);
			sent_free(b->v[k].sent);
		}
	}
	mk_stanza_unref(&b->message);
	mk_free(b);
}

void batch_send(struct mk_inst *i, struct batch *b)
{
	struct mk_inst *giver;

	b->is_wanted = b->n == 0 || b->is_call || inbox_of(i, &giver) == NULL;
	if (b->is_wanted)
		batch_end(i, b);
	else
		job_in_order(i, turn_key(b->v[0].sent->user, "muting"), NULL, batch_check, batch_end, b);
}
