/* For test_services.py: a service with a name. Its plugin answers no discovery and no commands
 * by itself. */
#include <meerkat/svc/adhoc.h>

static enum mk_verdict stanza(struct mk_inst *, struct mk_ev_stanza *)
{
	return MK_NEXT;
}

static int ring(struct mk_inst *, const struct mk_adhoc *h, struct mk_adhoc_call *c,
	struct mk_store *)
{
	h->note(c, MK_ADHOC_INFO, mk_arena_printf(h->arena(c), "Somebody comes to %s.",
		mk_jid_full(h->from(c))));
	return 0;
}
static const struct mk_adhoc_command table[] = {
	{ MK_ADHOC_SERVICE, "ring", "Ring the bell", NULL, ring },
};

static int start(struct mk_inst *i)
{
	static const struct mk_adhoc_commands commands = MK_ADHOC_COMMANDS(table);
	static const struct mk_claim desk = { .size = sizeof desk, .host = "desk.@HOST@",
		.stanza = stanza, .name = "Help desk" };
	static const struct mk_claim back = { .size = sizeof back, .host = "back.@HOST@",
		.stanza = stanza };
	int r;

	if ((r = mk_claim_add(i, &desk)) < 0 || (r = mk_claim_add(i, &back)) < 0 ||
	    (r = mk_disco_identity(i, MK_DISCO_SERVICE, "component", "generic", "Help desk")) < 0 ||
	    (r = mk_disco_feature(i, MK_DISCO_SERVICE, "urn:example:desk")) < 0)
		return r;
	return mk_service_offer(i, "adhoc-commands", 1, &commands);
}

MK_PLUGIN(desk, "desk", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause", .summary = "A service with a name, for tests.", .start = start)
