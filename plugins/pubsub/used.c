/*
 * pubsub/used.c - the bytes that the nodes of one creator hold at the service
 *
 * The sum is a row in the service's partition, so it is written in the transaction of a publication. It is
 * counted anew from the items when the row is missing, and before a publication is refused. In jobs.
 */
#include "pubsub.h"

#include <meerkat/removal.h>
#include <meerkat/status.h>

#include "../lib/text/text.h"

enum { U_DOMAIN, U_USER, U_CREATOR, U_BYTES, U_COUNTED, U_COLUMNS };
enum { RECOUNT_MS = 60 * 1000 };

static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "user", MK_TEXT, MK_COL_PARTITION },     /* empty                     */
	{ "creator", MK_TEXT, MK_COL_SORT },       /* bare JID                  */
	{ "bytes", MK_INT, 0 },
	{ "counted", MK_INT, 0 },                  /* ms since 1970             */
	{ 0 }
};
const struct mk_table service_used_table = { .size = sizeof service_used_table, .version = 1,
	.name = "pubsub_service_used", .columns = columns, .flags = MK_TABLE_OWNED,
	.needs = MK_NEEDS(MK_NEED_BATCH | MK_NEED_CONDITIONS), .group = "pubsub", .feature = "pubsub",
	.traits = MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES({ "creator", MK_ADDRESS_ERASED, NULL }) };

static int count_node(struct call *c, const struct node *n, void *sum)
{
	return n->items != 0 ? items_add_bytes(c, n->name, sum) : 0;
}

static int count(struct call *c, const char *creator, int64_t *out)
{
	*out = 0;
	return nodes_each(c, creator, NULL, NULL, count_node, out);
}

/* At the service of the account's own domain. */
static int measure(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	struct call c = { .inst = i, .st = st, .arena = mk_store_arena(st),
		.at.domain = mk_jid_domain(account) };
	struct mk_str creator = mk_jid_bare(account);

	return count(&c, mk_arena_strndup(c.arena, creator.p, creator.n), &out->bytes);
}

const struct mk_quota service_items_quota = { .size = sizeof service_items_quota, .name = "service_items",
	.what = "items in one creator's nodes", .bytes_setting = "service_quota", .measure = measure };

static struct mk_value *row_of(struct call *c, const char *creator)
{
	struct mk_value *v = mk_arena_alloc(c->arena, U_COLUMNS * sizeof *v);

	v[U_DOMAIN] = mk_text(c->at.domain);
	v[U_USER] = mk_text(MK_STR_NONE);
	v[U_CREATOR] = mk_textz(creator);
	return v;
}

static bool is_administrator(struct call *c, const char *creator)
{
	const struct pubsub_conf *conf = mk_inst_conf(c->inst);

	return text_is_among(creator, conf->admins.v, conf->admins.n);
}

int service_used_change(struct call *c, const char *creator, int64_t more, struct mk_write *w)
{
	int64_t limit = mk_quota_limit(c->inst, &service_items_quota).bytes, bytes = 0, counted = 0;
	struct mk_value *v = row_of(c, creator);
	struct mk_row row = { .version = MK_NEW };
	enum mk_store_status s;
	int err;

	/* Without a limit nothing is counted. The old sum would be wrong when a limit is set again. */
	if (limit < 0 || is_administrator(c, creator)) {
		*w = (struct mk_write){ MK_WRITE_DELETE, &service_used_table, v, 0 };
		return 0;
	}
	s = mk_get(c->st, &service_used_table, v, &row);
	err = mk_store_failure(s);
	if (s == MK_STORE_OK) {
		bytes = row.v[U_BYTES].as.i;
		counted = row.v[U_COUNTED].as.i;
	}
	/* A node of an earlier version may have removed items without changing the sum. */
	if (err == 0 && (s != MK_STORE_OK || (bytes + more > limit && mk_wall_ms() - counted > RECOUNT_MS))) {
		counted = mk_wall_ms();
		err = count(c, creator, &bytes);
	}
	v[U_BYTES] = mk_int(bytes);
	v[U_COUNTED] = mk_int(counted);
	if (err == 0 &&
	    mk_quota_fits(c->inst, &service_items_quota, (struct mk_quota_amount){ -1, bytes }, 0,
	    more) < 0) {
		if (s != MK_STORE_OK || counted != row.v[U_COUNTED].as.i)
			mk_put(c->st, &service_used_table, v, row.version);
		return refuse_quota(c, &service_items_quota, NULL);
	}
	v[U_BYTES] = mk_int(bytes + more);
	*w = (struct mk_write){ MK_WRITE_PUT, &service_used_table, v, row.version };
	return err;
}

int service_used_forget(struct call *c, const char *creator)
{
	if (c->at.is_account || creator == NULL)
		return 0;
	return mk_store_failure(mk_delete(c->st, &service_used_table, row_of(c, creator)));
}
