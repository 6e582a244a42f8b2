/*
 * push/publish.c - see publish.h
 */
#include "publish.h"

#include <meerkat/svc/inbox.h>
#include <meerkat/svc/sm.h>

#include "known.h"
#include "notice.h"
#include "retry.h"

#define NS_PUBSUB  "http://jabber.org/protocol/pubsub"
#define ANSWER_MS  60000

/* ---- answers of app servers -------------------------------------------------------------- */

struct sent {
	struct mk_jid *user;
	char *service, *node;
	enum { IS_WELL, IS_ERROR, IS_OVER } how;
	bool is_counted;
	struct retry *retry;           /* of a notification, or NULL            */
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
	retry_free(&x->retry);
	mk_free(x);
}

void devices_changed_here(struct mk_inst *i, const struct mk_jid *user)
{
	struct mk_inst *giver;
	const struct mk_sm_svc *sm = mk_service_get(i, "sm", 1, &giver);
	struct mk_entity *e = mk_entity_find(user);

	known_forget(i, user);
	if (e != NULL && sm != NULL && sm->size > offsetof(struct mk_sm_svc, review) && sm->review != NULL)
		sm->review(giver, e);
}

void devices_changed(struct mk_inst *i, const struct mk_jid *user)
{
	known_forget_elsewhere(i, user);
	devices_changed_here(i, user);
}

static void has_counted(struct mk_inst *i, void *data)
{
	struct sent *x = data;

	if (x->is_counted)                     /* else i may be gone                */
		devices_changed(i, x->user);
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
	/* A sleeping phone can't enable itself again, so an outage must not disable it. */
	if (answer == NULL || push_is_temporary(answer)) {
		/* Without an answer the phone may have been woken, or i is stopping. */
		if (answer != NULL)
			retry_later(i, &x->retry);
		sent_free(x);
		return;
	}
	x->how = is_well ? IS_WELL : push_is_over(answer) ? IS_OVER : IS_ERROR;
	mk_job(i, count_answer, has_counted, x);
}

void publish_stop(struct mk_inst *i, const struct mk_jid *user, const struct mk_jid *service,
	const char *node)
{
	struct sent *x = mk_alloc(sizeof *x);

	*x = (struct sent){ mk_jid_to_bare(user), mk_strdup(mk_jid_full(service)), mk_strdup(node),
		IS_OVER, false, NULL };
	mk_job(i, count_answer, has_counted, x);
}

/* ---- a notification ------------------------------------------------------------------------- */

struct request { struct mk_stanza *iq; struct sent *sent; };

/* Fills in *out, and returns the <item/> that the notification goes into. NULL: d has no valid address. */
static struct mk_elem *request_make(const struct device *d, const struct mk_jid *user, struct request *out)
{
	const struct mk_elem *options = mk_form_find(d->enable, NS_OPTIONS);
	struct mk_elem *pubsub, *publish;
	struct mk_jid *service;

	if (mk_jid_parsez(d->service, &service) < 0)
		return NULL;
	out->iq = mk_stanza_new(MK_IQ, "set", user, service);
	mk_jid_unref(&service);
	pubsub = mk_elem_add(mk_stanza_root(out->iq), "pubsub", NS_PUBSUB);
	publish = mk_elem_add(pubsub, "publish", NULL);
	mk_elem_set(publish, "node", d->node);
	if (options != NULL)
		mk_elem_adopt(mk_elem_add(pubsub, "publish-options", NULL),
			mk_elem_copy(mk_stanza_arena(out->iq), options));
	out->sent = mk_alloc(sizeof *out->sent);
	*out->sent = (struct sent){ mk_jid_ref(user), mk_strdup(d->service), mk_strdup(d->node),
		d->errors != 0 ? IS_ERROR : IS_WELL, false, NULL };
	return mk_elem_add(publish, "item", NULL);
}

static void request_send(struct mk_inst *i, struct request *q)
{
	mk_metric_add(i, SENT, 1);
	mk_iq_ask(i, &q->iq, ANSWER_MS, on_answer, q->sent);
}

void publish_again(struct mk_inst *i, const struct device *d, struct retry **r)
{
	struct mk_elem *notification, *item;
	struct request q;

	if (mk_elem_read(mk_turn_arena(), mk_strz((*r)->xml), &notification) < 0 ||
	    (item = request_make(d, (*r)->user, &q)) == NULL) {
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

void batch_add(struct batch *b, const struct device *d, const struct mk_jid *user,
	const struct payload *payload)
{
	struct mk_elem *item = request_make(d, user, &b->v[b->n]), *notification;

	if (item == NULL)
		return;
	notification = mk_elem_add(item, "notification", NS);
	payload_write(notification, d->enable, payload);
	b->v[b->n++].sent->retry = retry_new(d, user, notification, payload->step);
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
		mk_job(i, batch_check, batch_end, b);
}
