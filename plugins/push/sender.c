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

/* Apps that register by hand name the provider, such as "fcm", or the user's domain. */
static bool is_no_service(const struct mk_jid *user, const struct device *d)
{
	const struct mk_elem *options = mk_form_find(d->enable, NS_OPTIONS);
	struct mk_jid *service;

	if (options == NULL || mk_form_field(options, "device_id") == NULL ||
	    mk_jid_parse(mk_strz(d->service), &service) < 0)
		return false;
	const bool is_wrong = mk_str_eq(mk_strz(d->service), mk_jid_domain(user)) ||
		(strpbrk(d->service, ".:") == NULL && !mk_claim_is_here(service));

	mk_jid_unref(&service);
	return is_wrong;
}

bool sender_check(struct mk_inst *i, const struct mk_jid *user, const struct device *d, struct mk_arena *a,
	const char **text_out)
{
	struct sender s;

	*text_out = NULL;
	if (sender_of(i, user, d, &s))
		return s.svc->check(s.inst, &s.device, a, text_out);
	if (is_no_service(user, d))
		*text_out = "the service must be the address of a push gateway, such as push.DOMAIN; "
			"the provider belongs into the option 'service'";
	return *text_out == NULL;
}

bool sender_is_missing(struct mk_inst *i, const struct mk_jid *service, const struct mk_elem *options)
{
	struct mk_inst *pubsub;

	return options != NULL && mk_form_field(options, "device_id") != NULL &&
	       mk_service_get(i, "pubsub", 1, &pubsub) != NULL && mk_claim_is_of(pubsub, service);
}
