/*
 * pubsub/push.c - see push.h
 */
#include "push.h"

#include <meerkat/async.h>
#include <meerkat/error.h>
#include <meerkat/svc/push.h>

enum { MOST_FIELDS = 100 };

/* In the arena of the request, from which it borrows. */
struct push {
	struct mk_iq_req *request;
	struct mk_push_device device;
	struct mk_push_notification notification;
	struct mk_async *async;
	enum mk_push_outcome outcome;
	const char *fault;             /* of the device's options, or NULL      */
	bool has_no_sender;
};

static enum push_nodes mode(const struct call *c)
{
	const struct pubsub_conf *conf = mk_inst_conf(c->inst);

	return c->at.is_account ? PUSH_NODES_NO : (enum push_nodes)conf->push_nodes;
}

bool push_is_wanted(const struct call *c, const struct mk_elem *create)
{
	const char *type = mk_elem_attr(create, "type");

	return type != NULL ? mode(c) != PUSH_NODES_NO && strcmp(type, "push") == 0
		: mode(c) == PUSH_NODES_DEFAULT;
}

/* False if the payload is no notification, or lacks what an alert shows. */
static bool read_notification(const struct publication *p, struct mk_push_notification *out)
{
	const struct mk_elem *x;
	struct mk_str count;
	int64_t n = 0;
	int fields = 0;
	bool is_silent;

	if (p->payload == NULL || !mk_elem_is(p->payload, "notification", "urn:xmpp:push:0") ||
	    mk_elem_next(p->payload) != NULL || (x = mk_form_find(p->payload, NULL)) == NULL)
		return false;
	for (const struct mk_elem *f = mk_elem_first(x); f != NULL; f = mk_elem_next(f))
		if (++fields > MOST_FIELDS)
			return false;
	count = mk_form_value(x, "message-count", 0);
	if (count.n != 0 && mk_parse_int(count, 0, INT32_MAX, &n) < 0)
		return false;
	*out = (struct mk_push_notification){ .size = sizeof *out, .kind = MK_PUSH_MESSAGE,
		.count = (uint32_t)n, .sender = mk_form_value(x, "last-message-sender", 0),
		.body = mk_form_value(x, "last-message-body", 0), .data = x };
	return (mk_form_bool(mk_form_value(p->preconditions, "silent", 0), &is_silent) == 0 && is_silent) ||
	       (count.n != 0 && out->sender.n != 0 && mk_form_field(x, "last-message-body") != NULL);
}

int push_prepare(struct call *c, const struct publication *p)
{
	const struct mk_elem *options = p->preconditions;
	struct mk_push_notification notification;
	struct node n;
	struct who w;
	int err;

	if (mode(c) == PUSH_NODES_NO || p->node == NULL)
		return 0;
	err = node_get(c, p->node, &n);
	if (err < 0 || !n.config.is_push)
		return err == -MK_ENOENT ? 0 : err;
	if ((err = who_asks(c, &n, &w)) < 0)
		return err;
	if (w.affil < AFFIL_PUBLISH_ONLY)
		return refuse(c, MK_ERR_FORBIDDEN, NULL, NULL);
	if (options == NULL || mk_form_field(options, "device_id") == NULL ||
	    mk_form_field(options, "service") == NULL)
		return refuse(c, MK_ERR_CONFLICT, "precondition-not-met", NULL);
	if (!read_notification(p, &notification))
		return refuse(c, MK_ERR_BAD_REQUEST, "invalid-payload", NULL);
	c->push = mk_arena_alloc(c->answers, sizeof *c->push);
	*c->push = (struct push){ .notification = notification, .outcome = MK_PUSH_RETRY,
		.device = { .size = sizeof c->push->device, .node = p->node, .options = options,
			.service = mk_arena_strdup(c->answers, mk_jid_full(c->at.jid)),
			.domain = mk_arena_strndup(c->answers, c->at.domain.p, c->at.domain.n) } };
	return 0;
}

static void on_result(const struct mk_push_result *result, void *data)
{
	struct push *p = data;

	p->outcome = result->outcome;
	mk_async_end(&p->async);
}

static bool offer(struct mk_inst *giver, const void *fns, void *data)
{
	const struct mk_push_sender_svc *svc = fns;
	struct push *p = data;
	const char *text;

	if (!svc->takes(giver, &p->device))
		return true;
	p->has_no_sender = false;
	if (svc->check(giver, &p->device, mk_iq_arena(p->request), &text)) {
		svc->send(giver, &p->device, &p->notification, on_result, p);
	} else {
		p->fault = text;
		on_result(&(struct mk_push_result){ .outcome = MK_PUSH_REJECTED }, p);
	}
	return false;
}

static void hand_over(struct mk_inst *i, struct mk_async *async, void *data)
{
	struct push *p = data;
	struct mk_jid *publisher = mk_jid_to_bare(mk_iq_from(p->request));

	p->async = async;
	p->device.user = publisher;
	p->has_no_sender = true;
	mk_service_each(i, mk_strz(p->device.domain), MK_PUSH_SENDER, 1, offer, p);
	mk_jid_unref(&publisher);
	if (p->has_no_sender)
		mk_async_end(&p->async);
}

/* A publishing server disables the device unless the error has the type wait (XEP-0357 7.1). */
static void answer(struct mk_inst *i, struct mk_iq_req *r, void *data)
{
	const struct push *p = data;

	mk_metric_add(i, p->outcome == MK_PUSH_SENT ? PUBLISHED : REFUSALS, 1);
	if (p->outcome == MK_PUSH_SENT)
		mk_iq_result(r, NULL);
	else if (p->outcome == MK_PUSH_GONE)
		mk_iq_error_typed(r, MK_ERR_NOT_ACCEPTABLE, "cancel",
			mk_elem_new(mk_iq_arena(r), "device-not-registered", NS_ERRORS), NULL);
	else if (p->outcome == MK_PUSH_RETRY)
		mk_iq_error_typed(r, MK_ERR_SERVICE_UNAVAILABLE, "wait", NULL, p->has_no_sender
			? "no push service is set up for this address" : "the push service has failed");
	else
		mk_iq_error(r, MK_ERR_BAD_REQUEST,
			p->fault != NULL ? p->fault : "this notification can't be sent to this device");
}

void push_send(struct mk_iq_req *r, struct push *p)
{
	p->request = r;
	mk_iq_async(r, hand_over, answer, p);
}
