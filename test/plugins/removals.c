/*
 * test/plugins/removals.c - logs each call that it gets at an account's end
 */
#include <meerkat/map.h>
#include <meerkat/plugin.h>
#include <meerkat/removal.h>

struct conf {
	const char *offers, *fails;
};
static const struct mk_conf_item items[] = {
	MK_CONF_STR(struct conf, offers, "", "A further service. The result of offering it is ignored."),
	MK_CONF_STR(struct conf, fails, "", "The address for which the handler fails."),
	{ 0 },
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct conf, items);

static void note(struct mk_inst *i, const char *call, struct mk_str user)
{
	mk_log(i, MK_NOTICE, "told", "call=%s instance=%s about=%.*s", call, mk_inst_type(i), (int)user.n,
		user.p);
}

static int erase(struct mk_inst *i, struct mk_store *, const struct mk_removal *r)
{
	static const char *const calls[][2] = {
		[MK_REMOVAL_ACCOUNT] = { "account", "own-account" },
		[MK_REMOVAL_DATA] = { "data", "own-data" },
		[MK_REMOVAL_FINISHED] = { "finished", "own-finished" },
	};
	const struct conf *c = mk_inst_conf(i);

	if (r->reason == MK_REMOVAL_SEARCH) {
		MK_MAP_EACH(n, r->names)
			note(i, "search", MK_CONTAINER(n, struct mk_map_item, node)->key);
		return 0;
	}
	note(i, calls[r->reason][r->is_own], mk_jid_bare(r->user));
	return mk_streq(c->fails, mk_jid_full(r->user)) ? -MK_EIO : 0;
}

static void forget(struct mk_inst *i, const struct mk_jid *user)
{
	note(i, "forget", mk_jid_bare(user));
}

static int version_1(struct mk_inst *i, struct mk_store *, const struct mk_jid *user)
{
	note(i, "version-1", mk_jid_bare(user));
	return 0;
}

static void inline_hook(struct mk_inst *i, const struct mk_ev_account *ev)
{
	note(i, "inline-hook", mk_jid_bare(ev->jid));
}

static void stored_hook(struct mk_inst *i, const struct mk_ev_account *ev, struct mk_store *)
{
	note(i, "stored-hook", mk_jid_bare(ev->jid));
}

static int start(struct mk_inst *i)
{
	static const struct mk_removal_handler handler = {
		.size = sizeof handler,
		.reasons = MK_REMOVAL_ACCOUNT | MK_REMOVAL_DATA | MK_REMOVAL_SEARCH | MK_REMOVAL_FINISHED,
		.erase = erase,
		.forget = forget,
	};
	static const struct mk_removal_svc old = { sizeof old, version_1 };
	const struct conf *c = mk_inst_conf(i);
	int r;

	if (c->offers != NULL && c->offers[0] != '\0')
		mk_service_offer(i, c->offers, 1, &old);
	if ((r = mk_on_account_removed(i, MK_PRIO_LAST, inline_hook)) < 0 ||
		(r = mk_on_account_removed_stored(i, MK_PRIO_LAST, stored_hook)) < 0 ||
		(r = mk_service_offer(i, MK_REMOVAL, 1, &old)) < 0)
		return r;
	return mk_removal_handle(i, &handler);
}

MK_PLUGIN(removals, "removals", .flags = MK_PLUGIN_PER_TYPE, .version = "1", .summary = "Made for tests.",
	.conf = &schema, .start = start)
