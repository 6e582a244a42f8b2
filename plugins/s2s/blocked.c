/*
 * s2s/blocked.c - the stored list of blocked servers, and its commands
 *
 * Each node has the whole list in memory. While storage is down, the entries that it last read hold.
 */
#include "s2s.h"

#include <meerkat/cache.h>
#include <meerkat/carry.h>
#include <meerkat/cursor.h>
#include <meerkat/table_home.h>

#include "../lib/command-results/command_results.h"

#define SCOPE "*"

enum { DOMAIN_BYTES = 1023, REASON_BYTES = 500 };

enum { C_SCOPE, C_SERVER, C_SINCE, C_REASON };
static const struct mk_column columns[] = {
	[C_SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },    /* always SCOPE          */
	[C_SERVER] = { "server", MK_TEXT, MK_COL_SORT },
	[C_SINCE] = { "since", MK_INT, 0 },                    /* ms since 1970         */
	[C_REASON] = { "reason", MK_TEXT, 0 },
	{ 0 }
};
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = "s2s_blocked",
	.columns = columns, .needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "server reason", MK_ADDRESS_NONE, NULL }) };
const struct mk_table *const blocked_tables[] = { &table, NULL };

static struct mk_table_cache *cache;

int blocked_start(struct mk_inst *i)
{
	static const struct mk_table_cache_spec spec = { .size = sizeof spec, .name = "blocked",
		.tables = blocked_tables, .key_columns = 2 };

	return mk_table_cache_add(i, &spec, &cache);
}

static void note_row(void *is_found, const struct mk_value *)
{
	*(bool *)is_found = true;
}

static bool is_listed(struct mk_str domain)
{
	char key[2 + DOMAIN_BYTES];
	bool is = false;

	if (domain.n > DOMAIN_BYTES)
		return false;
	key[0] = *SCOPE;
	key[1] = '/';
	memcpy(key + 2, domain.p, domain.n);
	mk_table_cache_get(cache, (struct mk_str){ key, 2 + domain.n }, note_row, &is);
	return is;
}

struct mk_str blocked_by(struct mk_str domain)
{
	const char *end = domain.p + domain.n, *dot = memchr(domain.p, '.', domain.n);

	while (!is_listed(domain)) {
		if (dot == NULL)
			return MK_STR_NONE;
		domain = (struct mk_str){ dot + 1, (size_t)(end - dot - 1) };
		dot = memchr(domain.p, '.', domain.n);
		/* Users write the addresses in reports. One about "spam@org" must not block all of .org. */
		if (dot == NULL)
			return MK_STR_NONE;
	}
	return domain;
}

/* ---- commands -------------------------------------------------------------------------------- */

static int run_block(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *server = mk_cmd_arg_jid(c, "domain");
	const char *reason = mk_cmd_arg(c, "reason") != NULL ? mk_cmd_arg(c, "reason") : "";
	const struct mk_value row[] = { mk_textz(SCOPE), mk_text(mk_jid_domain(server)), mk_int(mk_wall_ms()),
		mk_textz(reason) };

	if (mk_claim_is_here(server))
		return mk_cmd_fail(c, -MK_EINVAL, "%s is a domain of this server", mk_jid_full(server));
	if (strchr(mk_jid_full(server), '*') != NULL)
		return mk_cmd_fail(c, -MK_EINVAL, "leave out the *: a block covers all subdomains");
	if (strlen(reason) > REASON_BYTES)
		return mk_cmd_fail(c, -MK_EINVAL, "the reason is longer than %d bytes", REASON_BYTES);
	return mk_put(st, &table, row, MK_ANY) == MK_STORE_OK ? 0 : cmd_no_storage(c);
}

/* A missing entry is no error, so that a repeated command reaches the regions that the first one did not. */
static int run_unblock(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const char *server = mk_cmd_arg(c, "domain");
	const struct mk_value key[] = { mk_textz(SCOPE), mk_textz(server) };
	enum mk_store_status s = mk_delete(st, &table, key);
	struct mk_str above = blocked_by(mk_jid_domain(mk_cmd_arg_jid(c, "domain")));

	if (s > MK_STORE_NOTFOUND)
		return cmd_no_storage(c);
	if (above.n != 0)
		mk_cmd_warn(c, "%s stays blocked, because %.*s is\n", server, (int)above.n, above.p);
	else if (!settings_allow(i, NULL, mk_strz(server)))
		mk_cmd_warn(c, "%s stays blocked by the settings allow or deny of s2s\n", server);
	else if (s == MK_STORE_NOTFOUND)
		mk_cmd_warn(c, "%s was not blocked\n", server);
	return 0;
}

static void put_text(struct mk_cmd *c, struct mk_store *st, const char *key, const struct mk_value *v)
{
	struct mk_str text = mk_value_str(v);

	mk_cmd_str(c, key, text.n != 0 ? mk_arena_strndup(mk_store_arena(st), text.p, text.n) : "");
}

static int run_blocked(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_value scope = mk_textz(SCOPE);
	struct mk_cursor all = { .table = &table, .partition = &scope };

	MK_EACH_ROW(row, st, &all) {
		mk_cmd_row(c);
		put_text(c, st, "domain", &row->v[C_SERVER]);
		cmd_time(c, "since", row->v[C_SINCE].as.i);
		put_text(c, st, "reason", &row->v[C_REASON]);
	}
	return all.status == MK_STORE_OK ? 0 : cmd_no_storage(c);
}

static const struct mk_arg block_args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain of the other server" },
	{ "reason", MK_ARG_TEXT, true, "a note for administrators" },
	{ 0 }
};
static const struct mk_arg unblock_args[] = { { "domain", MK_ARG_DOMAIN, false, "a blocked domain" }, { 0 } };
static const struct mk_arg_values unblock_values[] = { { "domain", NULL, "s2s blocked", "domain" }, { 0 } };

const struct mk_command command_block = { .size = sizeof command_block, .name = "s2s block",
	.doc = "Stops all traffic with another server and its subdomains.", .args = block_args,
	.run = run_block, .place = MK_CMD_HERE | MK_CMD_EVERY_REGION, .rest = "PUT /s2s/blocked/{domain}" };
const struct mk_command command_unblock = { .size = sizeof command_unblock, .name = "s2s unblock",
	.doc = "Lifts a block that 's2s block' has made.", .args = unblock_args, .values = unblock_values,
	.run = run_unblock, .place = MK_CMD_HERE | MK_CMD_EVERY_REGION,
	.rest = "DELETE /s2s/blocked/{domain}" };
const struct mk_command command_blocked = { .size = sizeof command_blocked, .name = "s2s blocked",
	.doc = "Lists the servers that 's2s block' has blocked.", .run = run_blocked, .place = MK_CMD_HERE,
	.rest = "GET /s2s/blocked", .result = "[domain, since, reason]" };
