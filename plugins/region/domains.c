/*
 * domains.c - see domains.h
 *
 * Each region has a row for each domain that was ever added, and the change with the highest stamp wins. So
 * any region can make a change, also while it is cut off. A row also remembers the last removal that erased
 * the domain's data, because a region that was away must erase it even if the domain has been added again.
 *
 * A change is sent to the regions that can be reached. Besides, each region logs the names whose rows have
 * changed, also by others' changes, and reads on in the logs of all others.
 */
#include "domains.h"

#include <meerkat/async.h>
#include <meerkat/domains.h>
#include <meerkat/table_home.h>
#include <pthread.h>
#include <stdatomic.h>

#include "../lib/text/text.h"
#include "codec.h"
#include "members.h"
#include "rpc.h"

#define PULL_MS 3000
#define ASK_MS 30000
/* Entries of the log may become visible out of order, so the newest are read again for this long. */
#define SETTLE_MS 30000
#define PAGE 500
#define TEXT_MAX 1023
/* Of domains that are older than the regions, so that any command wins. */
#define OLDEST_STAMP 1

enum { SCOPE, NAME, TYPE, STATE, STAMP, ERASED, ENTRY, COLUMNS };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },      /* "*", so that it stays when a domain goes */
	[NAME] = { "name", MK_TEXT, MK_COL_SORT },
	[TYPE] = { "type", MK_TEXT, 0 },
	[STATE] = { "state", MK_INT, 0 },                      /* enum mk_domain_state  */
	[STAMP] = { "stamp", MK_INT, 0 },                      /* mk_uid of the change  */
	[ERASED] = { "erased", MK_INT, 0 },                    /* the same of the last erasure, or 0 */
	[ENTRY] = { "entry", MK_INT, 0 },                      /* its id in the log     */
	{ 0 }
};
const struct mk_table domains_table = { .size = sizeof domains_table, .version = 1, .name = "region_domain",
	.columns = columns, .needs = MK_NEEDS(0), .traits = MK_HOME_DOMAIN,
	.addresses = MK_ADDRESSES({ "name type", MK_ADDRESS_NONE, NULL }) };

enum { LOG_ID = 1, LOG_NAME, LOG_COLUMNS };
static const struct mk_column log_columns[] = {
	{ "scope", MK_TEXT, MK_COL_PARTITION }, { "id", MK_INT, MK_COL_SORT }, { "name", MK_TEXT, 0 }, { 0 }
};
const struct mk_table domain_log_table = { .size = sizeof domain_log_table, .version = 1,
	.name = "region_domain_log", .columns = log_columns, .needs = MK_NEEDS(0), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "name", MK_ADDRESS_NONE, NULL }) };

/* Up to which id this region has applied the log of another. */
static const struct mk_column cursor_columns[] = {
	{ "scope", MK_TEXT, MK_COL_PARTITION }, { "region", MK_INT, MK_COL_SORT }, { "id", MK_INT, 0 }, { 0 }
};
const struct mk_table domain_cursor_table = { .size = sizeof domain_cursor_table, .version = 1,
	.traits = MK_HOME_REGION,
	.name = "region_domain_cursor", .columns = cursor_columns, .needs = MK_NEEDS(0) };

struct change {
	struct mk_domain_info domain;  /* state 0: there is no row              */
	int64_t stamp, erased, entry;
};

/* Around the reading and writing of rows. A command takes it, so it is not held while one runs. */
static pthread_mutex_t writing = PTHREAD_MUTEX_INITIALIZER;
static pthread_mutex_t applying = PTHREAD_MUTEX_INITIALIZER;
static _Atomic bool has_adopted;

/* ---- rows ------------------------------------------------------------------------------ */

static struct change change_of(struct mk_arena *a, const struct mk_value *v)
{
	return (struct change){ { str_text(a, mk_value_str(&v[NAME])), str_text(a, mk_value_str(&v[TYPE])),
		(uint32_t)v[STATE].as.i }, v[STAMP].as.i, v[ERASED].as.i, v[ENTRY].as.i };
}

static int get(struct mk_store *st, struct mk_arena *a, const char *name, struct change *out)
{
	const struct mk_value key[] = { mk_textz("*"), mk_textz(name) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &domains_table, key, &row);

	*out = s == MK_STORE_OK ? change_of(a, row.v) : (struct change){ .domain = { name, "", 0 } };
	return s <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

static struct mk_write write_of(struct mk_store *st, uint32_t op, const struct mk_table *t,
	const struct mk_value *v, size_t n)
{
	struct mk_value *row = memcpy(mk_arena_alloc(mk_store_arena(st), n * sizeof *v), v, n * sizeof *v);

	return (struct mk_write){ op, t, row, MK_ANY };
}

/* Each `entry` is that of the row that is replaced. The log comes first, so that no row is missing in it. */
static int put_all(struct mk_store *st, const struct change *v, uint32_t n)
{
	struct mk_write *w = mk_arena_alloc(mk_store_arena(st), (3 * (size_t)n + 1) * sizeof *w);
	uint32_t writes = 2 * n;

	for (uint32_t k = 0; k < n; k++) {
		const struct mk_domain_info *d = &v[k].domain;
		const struct mk_value scope = mk_textz("*"), id = mk_int(mk_uid());
		const struct mk_value row[COLUMNS] = { scope, mk_textz(d->name), mk_textz(d->type),
			mk_int(d->state), mk_int(v[k].stamp), mk_int(v[k].erased), id };
		const struct mk_value entry[LOG_COLUMNS] = { scope, id, row[NAME] };
		const struct mk_value old[] = { scope, mk_int(v[k].entry) };

		w[k] = write_of(st, MK_WRITE_PUT, &domain_log_table, entry, LOG_COLUMNS);
		w[n + k] = write_of(st, MK_WRITE_PUT, &domains_table, row, COLUMNS);
		if (v[k].entry != 0)
			w[writes++] = write_of(st, MK_WRITE_DELETE, &domain_log_table, old, 2);
	}
	return mk_write_each(st, w, writes, NULL) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

/* ---- between regions ------------------------------------------------------------------- */

static void put_change(struct mk_buf *w, const struct change *c)
{
	put_str(w, mk_strz(c->domain.name));
	put_str(w, mk_strz(c->domain.type));
	put_u8(w, (uint8_t)c->domain.state);
	put_u64(w, (uint64_t)c->stamp);
	put_u64(w, (uint64_t)c->erased);
}

static bool is_domain(const char *name)
{
	struct mk_jid *j = NULL;
	bool is = mk_jid_parsez(name, &j) == 0 && mk_str_eqz(mk_jid_domain(j), name);

	mk_jid_unref(&j);
	return is;
}

static struct change get_change(struct reader *in, struct mk_arena *a)
{
	struct change c = { 0 };

	c.domain.name = str_text(a, get_text(in, TEXT_MAX));
	c.domain.type = str_text(a, get_text(in, TEXT_MAX));
	c.domain.state = get_u8(in);
	c.stamp = (int64_t)get_u64(in);
	c.erased = (int64_t)get_u64(in);
	if (c.domain.state < MK_DOMAIN_ENABLED || c.domain.state > MK_DOMAIN_ERASED || c.erased < 0 ||
	    c.stamp < c.erased || c.stamp == INT64_MAX || !is_domain(c.domain.name))
		in->is_bad = true;
	return c;
}

/* ---- changes of other regions ---------------------------------------------------------- */

static bool wins(const struct change *a, const struct change *b)
{
	return a->stamp != b->stamp ? a->stamp > b->stamp : a->domain.state > b->domain.state;
}

static struct change merge(const struct change *own, const struct change *theirs)
{
	struct change c = wins(theirs, own) ? *theirs : *own;

	c.erased = theirs->erased > own->erased ? theirs->erased : own->erased;
	c.entry = own->entry;
	return c;
}

/* A failure comes again with each pull, and is logged once a minute. */
static int bring_about(struct mk_store *st, const struct mk_domain_info *d)
{
	static mk_usec next_log;       /* under `applying`                      */
	const char *why = "";
	int r = mk_domains_apply(st, d, &why);

	if (r < 0 && mk_now_usec() >= next_log) {
		next_log = mk_now_usec() + 60000000;
		mk_log(region_inst, MK_ERROR, "a change of a domain in another region can't be repeated here",
			"domain=%s why=%s", d->name, why);
	}
	return r;
}

/* The row is written last, so a crash leads to another try. 1: a command here has come in between. */
static int apply_once(struct mk_store *st, struct mk_arena *a, const struct change *theirs, bool is_again)
{
	const struct mk_domain_info erasure = { theirs->domain.name, "", MK_DOMAIN_ERASED };
	struct change own, now, merged;
	int r = get(st, a, theirs->domain.name, &own);

	if (r < 0 || (!is_again && !wins(theirs, &own) && theirs->erased <= own.erased))
		return r;
	merged = merge(&own, theirs);
	if ((merged.erased > own.erased && (r = bring_about(st, &erasure)) < 0) ||
	    (r = bring_about(st, &merged.domain)) < 0)
		return r;
	pthread_mutex_lock(&writing);
	r = get(st, a, theirs->domain.name, &now);
	if (r == 0)
		r = now.entry != own.entry ? 1 : put_all(st, &merged, 1);
	pthread_mutex_unlock(&writing);
	if (r == 0)
		mk_log(region_inst, MK_INFO, "a change of a domain has come from another region", "domain=%s",
			merged.domain.name);
	return r;
}

/* One domain that fails keeps no other back. It empties st's arena, in which the changes may be. */
static int apply_all(struct mk_store *st, struct mk_str changes)
{
	struct mk_arena *a = mk_arena_new();
	struct reader in = reader_of((struct mk_str){ str_text(a, changes), changes.n });
	int result = 0;

	pthread_mutex_lock(&applying);
	while (in.n != 0 && !in.is_bad && mk_inst_deadline(region_inst) == 0) {
		const struct change theirs = get_change(&in, a);
		int r = in.is_bad ? -MK_EINVAL : apply_once(st, a, &theirs, false);

		while (r > 0)
			r = apply_once(st, a, &theirs, true);
		result = result < 0 ? result : r;
	}
	pthread_mutex_unlock(&applying);
	mk_arena_free(&a);
	return result == 0 && in.n != 0 ? -MK_EAGAIN : result;
}

static int serve_changed(struct mk_store *st, region_id, struct mk_str request, struct mk_str *)
{
	return apply_all(st, request);
}

/* The reply has the last id of the page, or 0 if it is empty; the id up to which no entry can appear any
 * more; and the changes. */
static int serve_log(struct mk_store *st, region_id, struct mk_str request, struct mk_str *reply_out)
{
	struct reader in = reader_of(request);
	const struct mk_value scope = mk_textz("*"), after = mk_int((int64_t)get_u64(&in));
	const struct mk_range range = { .size = sizeof range, .after = &after, .limit = PAGE };
	struct mk_arena *a = mk_store_arena(st);
	struct mk_buf w = { 0 };
	struct mk_rows rows;
	int r = 0;

	if (in.is_bad)
		return -MK_EINVAL;
	if (mk_query(st, &domain_log_table, &scope, &range, &rows) != MK_STORE_OK)
		return -MK_EAGAIN;
	put_u64(&w, rows.n != 0 ? (uint64_t)rows.row[rows.n - 1].v[LOG_ID].as.i : 0);
	put_u64(&w, (uint64_t)mk_uid_since(mk_wall_ms() - SETTLE_MS));
	for (uint32_t k = 0; r == 0 && k < rows.n; k++) {
		struct change c;

		r = get(st, a, str_text(a, mk_value_str(&rows.row[k].v[LOG_NAME])), &c);
		if (r == 0 && c.domain.state != 0)
			put_change(&w, &c);
	}
	*reply_out = writer_finish(&w, a);
	return r;
}

int domains_pull(struct mk_store *st, region_id from)
{
	struct mk_value cursor[] = { mk_textz("*"), mk_int(from), mk_int(0) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &domain_cursor_table, cursor, &row);
	int64_t after = s == MK_STORE_OK ? row.v[2].as.i : 0;
	int result = 0;

	if (s > MK_STORE_NOTFOUND)
		return -MK_EAGAIN;
	for (;;) {
		struct mk_buf w = { 0 };
		struct mk_str reply;
		struct reader in;
		int64_t last, settled;
		int r;

		put_u64(&w, (uint64_t)after);
		r = rpc_call(st, from, "domain-log", writer_finish(&w, mk_store_arena(st)), &reply, ASK_MS);
		if (r < 0)
			return r;
		in = reader_of(reply);
		last = (int64_t)get_u64(&in);
		settled = (int64_t)get_u64(&in);
		if (in.is_bad || last <= after)
			return in.is_bad ? -MK_EINVAL : result;
		r = apply_all(st, get_bytes(&in, in.n));
		result = result < 0 ? result : r;
		cursor[2] = mk_int(last);
		if (result == 0 && last < settled)
			mk_put(st, &domain_cursor_table, cursor, MK_ANY);
		after = last;
	}
}

/* ---- changes of this region ------------------------------------------------------------ */

static bool is_among(const struct change *v, uint32_t n, const char *name)
{
	while (n > 0 && !mk_streq(v[n - 1].domain.name, name))
		n--;
	return n > 0;
}

/* Stores those of up to PAGE domains that differ from their rows, or with is_adoption those that have none,
 * and writes them to w. */
static int note_page(struct mk_store *st, const struct mk_domain_info *v, uint32_t n, bool is_adoption,
	struct mk_buf *w)
{
	struct change *changes = mk_arena_alloc(mk_store_arena(st), n * sizeof *changes), own;
	uint32_t changed = 0;
	int r = 0;

	pthread_mutex_lock(&writing);
	for (uint32_t k = 0; k < n && (r = get(st, mk_store_arena(st), v[k].name, &own)) == 0; k++) {
		int64_t now = mk_uid(), later = now > own.stamp ? now : own.stamp + 1;
		int64_t stamp = is_adoption ? OLDEST_STAMP : later;

		if ((is_adoption ? own.domain.state != 0 : own.domain.state == v[k].state) ||
		    is_among(changes, changed, v[k].name))
			continue;
		changes[changed] = (struct change){ v[k], stamp,
			v[k].state == MK_DOMAIN_ERASED ? stamp : own.erased, own.entry };
		put_change(w, &changes[changed++]);
	}
	if (r == 0)
		r = put_all(st, changes, changed);
	pthread_mutex_unlock(&writing);
	return r;
}

static bool is_reachable_other(region_id r)
{
	return r != region_self() && (region_members() >> r & 1) && region_is_reachable(r);
}

/* A region that misses the request finds the changes in the log. */
static int note(struct mk_store *st, const struct mk_domain_info *v, uint32_t n, bool is_adoption)
{
	struct mk_buf w = { 0 };
	struct mk_str reply;
	int r = 0;

	for (uint32_t at = 0; r == 0 && at < n; at += PAGE) {
		w.n = 0;
		r = note_page(st, v + at, n - at < PAGE ? n - at : PAGE, is_adoption, &w);
		for (region_id to = 1; r == 0 && w.n != 0 && at == 0 && to <= REGION_MAX; to++)
			if (is_reachable_other(to))
				rpc_call(st, to, "domain-changed", writer_str(&w), &reply, ASK_MS);
	}
	mk_buf_free(&w);
	return r;
}

static int on_changed(struct mk_inst *, struct mk_store *st, const struct mk_domain_info *v, uint32_t n)
{
	return region_self() != REGION_NONE ? note(st, v, n, false) : 0;
}

static void pull_all(struct mk_inst *, struct mk_store *st)
{
	struct mk_domain_info *all;

	if (region_self() == REGION_NONE)
		return;
	if (!has_adopted) {
		uint32_t n = mk_domains_list(mk_store_arena(st), &all);

		has_adopted = note(st, all, n, true) == 0;
	}
	for (region_id from = 1; from <= REGION_MAX; from++)
		if (is_reachable_other(from))
			domains_pull(st, from);
}

int domains_start(struct mk_inst *i)
{
	static const struct mk_domain_watch_svc watch = { sizeof watch, on_changed };
	int r = mk_service_offer(i, MK_DOMAIN_WATCH, 1, &watch);

	has_adopted = false;
	rpc_serve("domain-changed", serve_changed);
	rpc_serve("domain-log", serve_log);
	return r < 0 ? r : mk_cluster_every(i, PULL_MS, pull_all);
}
