/*
 * push/sender.c - see sender.h
 */
#include "sender.h"

#include "publish.h"

static bool offer(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_push_sender_svc *svc = fns;
	struct sender *s = arg;

	if (!svc->takes(giver, &s->device))
		return true;
	s->svc = svc;
	s->inst = giver;
	return false;
}

bool sender_find(struct mk_inst *i, const struct mk_jid *user, const char *service, const char *node,
	const struct mk_elem *options, struct sender *out)
{
	*out = (struct sender){ .device = { sizeof out->device, user, service, node, options, NULL } };
	mk_service_each(i, mk_jid_domain(user), MK_PUSH_SENDER, 1, offer, out);
	return out->svc != NULL;
}

bool sender_of(struct mk_inst *i, const struct mk_jid *user, const struct device *d, struct sender *out)
{
	return sender_find(i, user, d->service, d->node, mk_form_find(d->enable, NS_OPTIONS), out);
}

bool sender_check(struct mk_inst *i, const struct mk_jid *user, const struct device *d, struct mk_arena *a,
	const char **text_out)
{
	struct sender s;

	*text_out = NULL;
	return !sender_of(i, user, d, &s) || s.svc->check(s.inst, &s.device, a, text_out);
}

bool sender_is_missing(struct mk_inst *i, const struct mk_jid *service, const struct mk_elem *options)
{
	struct mk_inst *pubsub;

	return options != NULL && mk_form_field(options, "device_id") != NULL &&
	       mk_service_get(i, "pubsub", 1, &pubsub) != NULL && mk_claim_is_of(pubsub, service);
}
