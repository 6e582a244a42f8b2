/*
 * secret.c - changes the secret with which all regions sign credentials
 *
 * First all regions accept the new secret, then they sign with it, and a second command ends the former one.
 * Each step is stored, and begins only when all regions have the one before. So none refuses what another
 * has signed, and a command that was interrupted can be repeated.
 */
#include "../lib/command-results/command_results.h"
#include "secret.h"

#include "announce.h"
#include "registry.h"

static int advance(struct signing *s, enum signing_stage stage)
{
	s->stage = (uint8_t)stage;
	s->version = later_than(s->version);
	return 1;
}

static int add_next(struct membership *m, void *)
{
	struct signing *s = &m->signing;

	if (s->stage != SIGNING_SETTLED)
		return s->stage == SIGNING_ANNOUNCED ? 0 : -MK_EEXIST;
	if (s->version == 0)
		memcpy(s->current, m->own.secret, MK_SERVER_SECRET);
	mk_random(s->other, MK_SERVER_SECRET);
	return advance(s, SIGNING_ANNOUNCED);
}

static int use_next(struct membership *m, void *)
{
	struct signing *s = &m->signing;
	uint8_t former[MK_SERVER_SECRET];

	if (s->stage != SIGNING_ANNOUNCED)
		return 0;
	memcpy(former, s->current, MK_SERVER_SECRET);
	memcpy(s->current, s->other, MK_SERVER_SECRET);
	memcpy(s->other, former, MK_SERVER_SECRET);
	explicit_bzero(former, sizeof former);
	return advance(s, SIGNING_CHANGED);
}

static int end_former(struct membership *m, void *)
{
	struct signing *s = &m->signing;

	if (s->stage != SIGNING_CHANGED)
		return s->stage == SIGNING_SETTLED && s->version != 0 ? 0 : -MK_ENOENT;
	memset(s->other, 0, MK_SERVER_SECRET);
	return advance(s, SIGNING_SETTLED);
}

static int step(struct mk_cmd *c, struct mk_store *st, int (*fn)(struct membership *m, void *arg))
{
	int r = registry_change(st, fn, NULL);

	if (r == -MK_EEXIST)
		return mk_cmd_fail(c, r, "the secret has been changed, and the former one is still accepted; "
			"run 'region secret --finish' before the next change");
	if (r == -MK_ENOENT)
		return mk_cmd_fail(c, r, "the secret has not been changed; run 'region secret' first");
	if (r < 0)
		return cmd_storage_error(c, r);
	return announce_members(c, st, region_members());
}

static int run_secret(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	int r = announce_check_primary(c);

	if (r < 0 || (r = announce_members(c, st, region_members())) < 0)
		return r;
	if (mk_cmd_flag(c, "finish")) {
		if ((r = step(c, st, end_former)) == 0)
			mk_cmd_text(c, "no region accepts the former secret any more\n");
	} else if ((r = step(c, st, add_next)) == 0 && (r = step(c, st, use_next)) == 0) {
		mk_cmd_text(c, "all regions sign with a new secret, and accept the former one until "
			"'meerkatctl region secret --finish'\n");
	}
	return r;
}

static const struct mk_arg secret_args[] = {
	{ "finish", MK_ARG_FLAG, true, "stop accepting the former secret, which ends its tokens" }, { 0 }
};
const struct mk_command secret_command = { .size = sizeof secret_command, .name = "region secret",
	.who = MK_CMD_NO_TOKEN,
	.doc = "In the primary region: changes the secret with which all regions sign login tokens, dialback "
	"keys and upload slots.", .args = secret_args, .run = run_secret, .place = MK_CMD_HERE,
	.rest = "POST /regions/secret" };
