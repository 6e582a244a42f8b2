/*
 * pubsub/pending.c - the command that resends pending subscription requests to an owner (XEP-0060 8.7)
 */
#include "pubsub.h"

#include <meerkat/svc/adhoc.h>

/* The nodes of an owner, to choose one. */
static int choose(struct call *c, const struct mk_adhoc *h, struct mk_adhoc_call *a)
{
	const char *me = mk_arena_strndup(c->arena, mk_jid_bare(c->by).p, mk_jid_bare(c->by).n);
	struct affiliate *affils = NULL;
	struct node *nodes = NULL;
	struct mk_elem *x, *f;
	uint32_t n = 0, count = 0;
	bool more;
	int err = nodes_read(c, me, NULL, PAGE, &nodes, &n, &more);

	if (err == 0)
		err = affils_read(c, NULL, me, &affils, &count);
	if (err < 0)
		return err;
	x = h->form(a, "Subscriptions that wait", NULL);
	f = h->field(x, "pubsub#node", "list-single", "Node", NULL);
	for (uint32_t k = 0; k < n; k++)
		mk_form_add_option(f, NULL, nodes[k].name);
	for (uint32_t k = 0; k < count; k++)
		if (affils[k].affil == AFFIL_OWNER)
			mk_form_add_option(f, NULL, affils[k].node);
	h->go_on(a, MK_ADHOC_COMPLETE);
	return 0;
}

static int ask_if_pending(struct call *c, const struct sub *sub, void *node)
{
	if (sub->is_pending) {
		struct mk_stanza *s = approval_new(c, node, sub);

		mk_send_to(s, c->by);
		mk_stanza_unref(&s);
	}
	return 0;
}

static int ask_again(struct call *c, const char *name)
{
	struct node n;
	int err = node_own(c, name, &n);

	return err == 0 ? subs_each(c, name, ask_if_pending, &n) : err;
}

static int run(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *a, struct mk_store *st)
{
	struct mk_str name;
	struct call c;
	int err;

	if (!call_begin(&c, i, st, h->to(a), h->from(a)))
		return h->fail(a, MK_ERR_SERVICE_UNAVAILABLE, NULL);
	name = h->value(a, "pubsub#node", 0);
	if (h->stage(a) == 0 && name.n == 0)
		return choose(&c, h, a);
	err = ask_again(&c, mk_arena_strndup(c.arena, name.p != NULL ? name.p : "", name.n));
	return err == REFUSED ? h->fail(a, c.refusal.error, NULL) : err;
}

int pending_start(struct mk_inst *i)
{
	static const struct mk_adhoc_command pending[] = {
		{ MK_ADHOC_SERVICE, NS_PUBSUB "#get-pending", "Subscriptions that wait for approval", NULL,
			run },
	};
	static const struct mk_adhoc_commands commands = MK_ADHOC_COMMANDS(pending);

	return mk_service_offer(i, "adhoc-commands", 1, &commands);
}
