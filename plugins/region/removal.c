/*
 * removal.c - see removal.h
 *
 * The home notes the removal with the regions that have yet to confirm it, and asks them until they have.
 * Each region keeps its note for a while afterwards. So a request that comes twice does nothing, and a region
 * that was restored can find the removals that it has forgotten.
 *
 * Each region dates the removal by its own clock, and takes older grants for the removed account's. So
 * request and reply end with a new id, which lets all regions date the next owner's grants later.
 */
#include "removal.h"

#include <meerkat/address_state.h>
#include <meerkat/async.h>
#include <meerkat/map.h>
#include <meerkat/removal.h>
#include <meerkat/retention.h>
#include <meerkat/rights.h>
#include <meerkat/table_home.h>
#include <pthread.h>
#include <stdio.h>

#include "codec.h"
#include "directory.h"
#include "members.h"
#include "queue.h"
#include "rpc.h"

#define DAY_MS INT64_C(86400000)
#define RETRY_MS 2000
#define EXPIRE_MS 3600000
#define FLUSH_MS 5000
#define ERASE_MS 60000
/* Until then, a removal that is unfinished here is probably still running. */
#define RUNNING_MS 10000
#define PAGE 200
#define ADDRESS_MAX 2047

enum { SCOPE, USER, ID, REGIONS, WAITING, PENDING, COLUMNS };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },      /* "*", so that it stays when a domain goes */
	[USER] = { "account", MK_TEXT, MK_COL_SORT },
	[ID] = { "id", MK_INT, 0 },                            /* mk_uid of the home    */
	[REGIONS] = { "regions", MK_INT, 0 },                  /* a bit for each that existed then */
	[WAITING] = { "waiting", MK_INT, 0 },                  /* at the home: those yet to confirm */
	[PENDING] = { "pending", MK_INT, MK_COL_INDEX },       /* at the home: 1 until the name is free */
	{ 0 }
};
const struct mk_table removal_table = { .size = sizeof removal_table, .version = 1, .name = "region_removal",
	.columns = columns, .needs = MK_NEEDS(MK_NEED_CONDITIONS), .traits = MK_HOME_REGION,
	.addresses = MK_ADDRESSES({ "account", MK_ADDRESS_KEPT,
		"for regions that are away or get restored; expires after 30 days" }) };

struct removal {
	const struct mk_jid *user;
	int64_t id;                    /* 0: there is no row                    */
	uint64_t regions, waiting, version;
	bool is_pending;
};

/* A name is freed only once, and not after it was registered again. */
static pthread_mutex_t freeing = PTHREAD_MUTEX_INITIALIZER;

static uint64_t bit(region_id r) { return UINT64_C(1) << r; }

static int get(struct mk_store *st, const struct mk_jid *user, struct removal *out)
{
	const struct mk_value key[] = { mk_textz("*"), mk_text(mk_jid_bare(user)) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &removal_table, key, &row);

	*out = (struct removal){ .user = user, .version = MK_NEW };
	if (s == MK_STORE_OK)
		*out = (struct removal){ user, row.v[ID].as.i, (uint64_t)row.v[REGIONS].as.i,
			(uint64_t)row.v[WAITING].as.i, row.version, row.v[PENDING].as.i != 0 };
	return s <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

/* Fails if the row has changed since it was read. */
static int put(struct mk_store *st, const struct removal *x)
{
	const struct mk_value row[COLUMNS] = { mk_textz("*"), mk_text(mk_jid_bare(x->user)), mk_int(x->id),
		mk_int((int64_t)x->regions), mk_int((int64_t)x->waiting), mk_int(x->is_pending) };

	return mk_put(st, &removal_table, row, x->version) == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

static void put_removal(struct mk_buf *w, struct mk_str user, int64_t id, uint64_t regions)
{
	put_str(w, user);
	put_u64(w, (uint64_t)id);
	put_u64(w, regions);
}

/* Returns a reference that out borrows, or NULL if the input is malformed. */
static struct mk_jid *get_removal(struct reader *in, struct removal *out)
{
	struct mk_jid *user = NULL;

	if (mk_jid_parse(get_text(in, ADDRESS_MAX), &user) < 0)
		return NULL;
	*out = (struct removal){ .user = user, .id = (int64_t)get_u64(in), .version = MK_ANY };
	out->regions = get_u64(in);
	if (in->is_bad || out->id <= 0 || !mk_jid_is_bare(user) || mk_jid_local(user).n == 0)
		mk_jid_unref(&user);
	return user;
}

/* Continues above the id that ends a message. True if it was ahead of this node. */
static bool follow_id(struct reader *in)
{
	int64_t id = (int64_t)get_u64(in);
	bool is_ahead = id > mk_uid();

	mk_uid_seen(id);
	return is_ahead;
}

/* ---- the other regions ----------------------------------------------------------------- */

/* What this region has queued for the account must not reach the next owner of the name. */
static int erase_here(struct mk_store *st, region_id home, const struct removal *x, int64_t serial)
{
	struct removal known;
	int r = get(st, x->user, &known);

	if (r < 0 || known.id == x->id)
		return r;
	if (directory_catch_up(st, serial) < 0 || directory_home(x->user) != home)
		return -MK_EAGAIN;
	if (queue_flush(home, FLUSH_MS) < 0 || mk_removal_repeat(st, x->user) < 0)
		return -MK_EAGAIN;
	return put(st, x);
}

static int serve_erase(struct mk_store *st, region_id from, struct mk_str request, struct mk_str *reply_out)
{
	struct reader in = reader_of(request);
	int64_t serial = (int64_t)get_u64(&in);
	struct removal x;
	struct mk_jid *user = get_removal(&in, &x);
	struct mk_buf w = { 0 };
	int r = -MK_EINVAL;

	if (user != NULL && from != region_self()) {
		follow_id(&in);
		r = erase_here(st, from, &x, serial);
	}
	put_u64(&w, (uint64_t)mk_uid());
	*reply_out = writer_finish(&w, mk_store_arena(st));
	mk_jid_unref(&user);
	return r;
}

/* ---- the home -------------------------------------------------------------------------- */

static int note_removal(struct mk_store *st, const struct mk_jid *user)
{
	const region_id self = region_self();
	struct removal x;
	int r;

	if (self == REGION_NONE || directory_home(user) != self)
		return 0;
	/* If this plugin was off at the removal, the name may have a new owner, who must keep it. */
	if (mk_domain_type(user) != NULL && mk_removal_is_unfinished(st, user) != 1) {
		r = mk_address_has_owner(st, user);
		if (r != 0)
			return r < 0 ? r : 0;
	}
	r = get(st, user, &x);
	if (r < 0 || x.is_pending)
		return r;
	x.id = mk_uid() > x.id ? mk_uid() : x.id + 1;
	x.regions = region_members();
	x.waiting = x.regions & ~bit(self);
	x.is_pending = true;
	return put(st, &x);
}

/* The account's own stanzas arrive first, so that none of them gives the name a right afterwards. Returns 1
 * if that region's ids were ahead, otherwise 0 or an error. */
static int ask_to_erase(struct mk_store *st, region_id to, const struct removal *x)
{
	struct mk_buf w = { 0 };
	struct mk_str reply;
	struct reader in;
	int r;

	/* Reading the removal makes the next mk_uid newer than it, on any node. */
	if (!region_is_reachable(to) || queue_flush(to, FLUSH_MS) < 0 ||
	    mk_account_removed_since(st, x->user, 0) < 0)
		return -MK_EAGAIN;
	put_u64(&w, (uint64_t)directory_serial());
	put_removal(&w, mk_jid_bare(x->user), x->id, x->regions);
	put_u64(&w, (uint64_t)mk_uid());
	r = rpc_call(st, to, "removal", writer_finish(&w, mk_store_arena(st)), &reply, ERASE_MS);
	if (r < 0)
		return r;
	in = reader_of(reply);
	return follow_id(&in);
}

/* Clears the regions that confirm from x->waiting. After one whose ids are ahead, those that have confirmed
 * before are asked once more, only to pass that id on. */
static void ask_regions(struct mk_store *st, struct removal *x)
{
	uint64_t behind = 0;

	x->waiting &= region_members();
	for (region_id to = 1; to <= REGION_MAX; to++) {
		int r = x->waiting & bit(to) ? ask_to_erase(st, to, x) : -MK_ENOENT;

		if (r > 0)
			behind = x->regions & region_members() & ~x->waiting & ~bit(region_self());
		if (r >= 0)
			x->waiting &= ~bit(to);
	}
	for (region_id to = 1; to <= REGION_MAX; to++)
		if ((behind & bit(to)) && ask_to_erase(st, to, x) < 0)
			x->waiting |= bit(to);
}

static int free_name(struct mk_store *st, const struct mk_jid *user)
{
	const region_id self = region_self();
	struct removal x;
	int r;

	pthread_mutex_lock(&freeing);
	r = get(st, user, &x);
	if (r == 0 && x.is_pending && x.waiting != 0)
		r = -MK_EAGAIN;
	if (r == 0 && x.is_pending && directory_entry(user) == self) {
		r = mk_address_has_owner(st, user);
		r = r == 0 ? directory_change(st, user, self, REGION_NONE, NULL) : r < 0 ? r : 0;
	}
	if ((r == 0 || r == -MK_ECONFLICT) && x.is_pending) {
		x.is_pending = false;
		r = put(st, &x);
	}
	pthread_mutex_unlock(&freeing);
	return r;
}

/* 0: no removal of the name is pending any more. The removal here must have ended. */
static int advance(struct mk_store *st, const struct mk_jid *user)
{
	struct removal x;
	uint64_t waiting;
	int r = get(st, user, &x);

	if (r < 0 || !x.is_pending)
		return r;
	waiting = x.waiting;
	ask_regions(st, &x);
	if (x.waiting != waiting)
		put(st, &x);           /* or another job has got as far */
	return free_name(st, user) < 0 ? -MK_EAGAIN : 0;
}

int removal_check(struct mk_store *st, const struct mk_jid *user)
{
	return region_self() != REGION_NONE ? advance(st, user) : 0;
}

int removal_is_pending(struct mk_store *st, const struct mk_jid *user)
{
	struct removal x;
	int r = mk_removal_is_unfinished(st, user);

	return r != 0 ? r : get(st, user, &x) < 0 ? -MK_EAGAIN : x.is_pending;
}

static int on_removal(struct mk_inst *i, struct mk_store *st, const struct mk_removal *r)
{
	if (r->reason == MK_REMOVAL_ACCOUNT)
		return note_removal(st, r->user);
	if (removal_check(st, r->user) < 0)
		mk_log(i, MK_NOTICE, "the name of a removed account is free when all regions have erased it",
			"user=%s", mk_jid_full(r->user));
	return 0;
}

static bool may_advance(const struct mk_value *row)
{
	for (region_id r = 1; r <= REGION_MAX; r++)
		if (((uint64_t)row[WAITING].as.i & bit(r)) && region_is_reachable(r))
			return true;
	return row[WAITING].as.i == 0 && region_is_reachable(REGION_PRIMARY);
}

static void retry_one(struct mk_store *st, const struct mk_value *row)
{
	bool is_old = mk_wall_ms() - mk_uid_time(row[ID].as.i) > RUNNING_MS;
	struct mk_jid *user = NULL;

	if (may_advance(row) && mk_jid_parse(mk_value_str(&row[USER]), &user) == 0 &&
	    (is_old ? mk_removal_finish(st, user) : mk_removal_is_unfinished(st, user)) == 0)
		advance(st, user);
	mk_jid_unref(&user);
}

/* One page each time. The next begins behind it, so that names which wait for one region block no others. */
static void retry(struct mk_inst *i, struct mk_store *st)
{
	static char last[ADDRESS_MAX + 1];
	const struct mk_value scope = mk_textz("*"), after = mk_textz(last);
	const struct mk_value equals[COLUMNS] = { [PENDING] = mk_int(1) };
	const struct mk_range pending = { .size = sizeof pending, .after = &after, .equals = equals,
		.limit = PAGE };
	struct mk_rows rows;
	struct mk_str name = MK_STR("");

	if (region_self() == REGION_NONE ||
	    mk_query(st, &removal_table, &scope, &pending, &rows) != MK_STORE_OK)
		return;
	for (uint32_t k = 0; k < rows.n && mk_inst_deadline(i) == 0; k++)
		retry_one(st, rows.row[k].v);
	if (rows.more && rows.n != 0 && mk_value_str(&rows.row[rows.n - 1].v[USER]).n < sizeof last)
		name = mk_value_str(&rows.row[rows.n - 1].v[USER]);
	snprintf(last, sizeof last, "%.*s", (int)name.n, name.n != 0 ? name.p : "");
}

/* ---- accounts that were lost with a region or by a restore ----------------------------- */

static int serve_lost(struct mk_store *st, region_id, struct mk_str address, struct mk_str *)
{
	struct mk_map_item name = { 0 };
	struct mk_map names = { 0 };
	int r;

	if (address.n == 0)
		return -MK_EINVAL;
	mk_map_add(&names, &name, address);
	r = mk_removal_missed(st, &names);
	mk_map_remove(&names, &name.node);
	mk_map_fini(&names);
	return r;
}

/* No roster names the contacts of such an account, so each region searches for them. */
int removal_end_contacts(struct mk_store *st, const struct mk_jid *user)
{
	struct mk_str reply;
	int r = 0;

	for (region_id to = 1; r == 0 && to <= REGION_MAX; to++)
		if (region_members() & bit(to))
			r = rpc_call(st, to, "removal-lost", mk_jid_bare(user), &reply, ERASE_MS);
	return r;
}

int removal_give_up_lost(struct mk_store *st, const struct mk_jid *user)
{
	enum mk_auth_answer exists;
	int r;

	if (region_self() == REGION_NONE || directory_entry(user) != region_self())
		return 0;
	if ((exists = mk_account_exists(st, user)) != MK_AUTH_UNKNOWN)
		return exists == MK_AUTH_LATER ? -MK_EAGAIN : 0;
	if ((r = removal_is_pending(st, user)) != 0)
		return r < 0 ? r : 0;
	return removal_end_contacts(st, user) < 0 ? -MK_EAGAIN : 1;
}

/* ---- old notes ------------------------------------------------------------------------- */

static int64_t id_days_ago(int days) { return mk_uid_at(mk_retention_ms() - days * DAY_MS); }

/* Notes last a day longer than others ask for them, because clocks differ. */
static int expire_row(void *, struct mk_store *st, const struct mk_row *row)
{
	if (row->v[PENDING].as.i != 0 || row->v[ID].as.i >= id_days_ago(REMOVAL_DAYS + 1))
		return 0;
	return mk_delete(st, &removal_table, row->v) <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

static void expire(struct mk_inst *, struct mk_store *st)
{
	mk_removal_each_row(st, &removal_table, expire_row, NULL);
}

/* The request is the name after which the page begins, and a byte for CATCH_UP_CHECK. An empty page is the
 * last. */
static int serve_notes(struct mk_store *st, region_id from, struct mk_str request, struct mk_str *reply_out)
{
	struct reader in = reader_of(request);
	const struct mk_value scope = mk_textz("*"), after = mk_text(get_text(&in, ADDRESS_MAX));
	const struct mk_range range = { .size = sizeof range, .after = &after, .limit = 10 * PAGE };
	const uint64_t asker = get_u8(&in) != 0 ? bit(from) : 0;
	struct mk_buf w = { 0 };
	struct mk_rows rows;

	if (in.is_bad)
		return -MK_EINVAL;
	if (mk_query(st, &removal_table, &scope, &range, &rows) != MK_STORE_OK)
		return -MK_EAGAIN;
	for (const struct mk_row *row = rows.row; row < rows.row + rows.n; row++)
		put_removal(&w, mk_value_str(&row->v[USER]), row->v[ID].as.i,
			(uint64_t)row->v[REGIONS].as.i & ~((uint64_t)row->v[WAITING].as.i & asker));
	*reply_out = writer_finish(&w, mk_store_arena(st));
	return 0;
}

struct catching_up {
	bool is_trial;
	int (*fn)(void *arg, struct mk_store *st, const struct mk_jid *user);
	void *arg;
};

static int repeat_if_forgotten(struct mk_store *st, const struct removal *x, const struct catching_up *c)
{
	struct removal known;
	int r = get(st, x->user, &known);

	if (r < 0 || known.id >= x->id || !(x->regions & bit(region_self())) ||
	    x->id < id_days_ago(REMOVAL_DAYS))
		return r;
	if ((r = c->fn(c->arg, st, x->user)) < 0 || c->is_trial)
		return r;
	/* If this region is the name's home, that makes a newer note, and the others erase it once more. */
	if ((r = mk_removal_repeat(st, x->user)) < 0 || (r = get(st, x->user, &known)) < 0)
		return r;
	return known.is_pending ? advance(st, x->user) : known.id >= x->id ? 0 : put(st, x);
}

int removal_catch_up(struct mk_store *st, region_id from, enum catch_up_mode mode,
	int (*fn)(void *arg, struct mk_store *st, const struct mk_jid *user), void *arg)
{
	const struct catching_up c = { mode != CATCH_UP_REPEAT, fn, arg };
	struct mk_buf request = { 0 };
	struct mk_str page;
	int r;

	put_str(&request, MK_STR_NONE);
	put_u8(&request, mode == CATCH_UP_CHECK);
	while ((r = rpc_call(st, from, "removal-notes", writer_str(&request), &page, ERASE_MS)) == 0 &&
	       page.n != 0) {
		for (struct reader in = reader_of(page); r == 0 && in.n != 0; ) {
			struct removal x;
			struct mk_jid *user = get_removal(&in, &x);

			r = user != NULL ? repeat_if_forgotten(st, &x, &c) : -MK_EINVAL;
			request.n = 0;
			put_str(&request, user != NULL ? mk_jid_bare(user) : MK_STR_NONE);
			put_u8(&request, mode == CATCH_UP_CHECK);
			mk_jid_unref(&user);
		}
		if (r < 0)
			break;
	}
	mk_buf_free(&request);
	return r;
}

int removal_start(struct mk_inst *i)
{
	static const struct mk_removal_handler removal = { .size = sizeof removal,
		.reasons = MK_REMOVAL_ACCOUNT | MK_REMOVAL_FINISHED, .erase = on_removal };
	int r;

	rpc_serve("removal", serve_erase);
	rpc_serve("removal-lost", serve_lost);
	rpc_serve("removal-notes", serve_notes);
	if ((r = mk_removal_handle(i, &removal)) < 0 || (r = mk_cluster_every(i, RETRY_MS, retry)) < 0)
		return r;
	return mk_cluster_every(i, EXPIRE_MS, expire);
}
