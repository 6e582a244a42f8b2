/*
 * directory.c - keeps this node's copy of the directory up to date, and answers from it
 */
#include "directory.h"

#include <meerkat/start.h>
#include <stdatomic.h>

#include "changes.h"
#include "decide.h"
#include "homes.h"
#include "members.h"
#include "rpc.h"

#define POLL_MS 2000
#define PULL_MS 10000
/* A job keeps all that it has read until it ends. */
#define PAGES_PER_JOB 40
/* An announcement repeats this many changes, because announcements may overtake each other. */
#define OVERLAP 16
#define ANNOUNCE_MS 2000

static _Atomic bool has_diverged;

/* ---- reading --------------------------------------------------------------------------- */

int64_t directory_serial(void) { return changes_serial(); }

/* The primary inherits the entries of a removed region, so the names of its accounts stay reserved. */
static region_id or_primary(region_id r) { return region_is_removed(r) ? REGION_PRIMARY : r; }

region_id directory_placed(struct mk_str host) { return or_primary(homes_host(host)); }

region_id directory_entry(const struct mk_jid *user)
{
	uint64_t fingerprint;

	return changes_fingerprint(user, &fingerprint) ? or_primary(homes_account(fingerprint)) : REGION_NONE;
}

region_id directory_room_entry(const struct mk_jid *room)
{
	uint64_t fingerprint;

	return mk_jid_local(room).n != 0 && homes_room_count() != 0 && changes_fingerprint(room, &fingerprint)
		? or_primary(homes_room(fingerprint)) : REGION_NONE;
}

region_id directory_domain_home(struct mk_str domain)
{
	region_id r = directory_placed(domain);

	return r != REGION_NONE ? r : REGION_PRIMARY;
}

region_id directory_home(const struct mk_jid *user)
{
	region_id r = directory_entry(user);

	return r != REGION_NONE ? r : directory_domain_home(mk_jid_domain(user));
}

region_id directory_locate(const struct mk_jid *j, enum mk_region_address kind)
{
	region_id r;

	if (kind == MK_REGION_ACCOUNT)
		return directory_home(j);
	if (kind == MK_REGION_STATEFUL && (r = directory_room_entry(j)) != REGION_NONE)
		return r;
	r = directory_placed(mk_jid_domain(j));
	/* Each region answers for the domain itself, wherever that is placed. */
	if (r != REGION_NONE && mk_domain_type(j) == NULL)
		return r;
	return kind == MK_REGION_STATEFUL ? directory_domain_home(mk_claim_domain(j)) : region_self();
}

/* ---- copying changes ------------------------------------------------------------------- */

int directory_read(struct mk_store *st)
{
	int r = 1;

	for (int k = 0; r > 0 && k < PAGES_PER_JOB; k++)
		r = changes_read(st);
	return r == 0 ? 0 : -MK_EAGAIN;
}

static void read_job(struct mk_inst *, struct mk_store *st, void *)
{
	directory_read(st);
}

static void on_stored(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (m->node != MK_CLUSTER_HERE)
		mk_job(i, read_job, NULL, NULL);
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

static void tell_nodes(void)
{
	mk_cluster_tell(region_inst, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = 1, .name = "directory", .node = MK_CLUSTER_ALL });
}

int directory_import(struct mk_store *st, region_id from, struct mk_str page)
{
	int r = changes_import(st, page);
	char name[REGION_NAME];

	if (r > 0)
		tell_nodes();
	if (r == -MK_ECONFLICT && !atomic_exchange(&has_diverged, true)) {
		region_name(from, name);
		mk_log(region_inst, MK_ERROR, "the directory of regions contradicts that of another region, "
			"and is no longer updated from there", "region=%s", name);
	}
	return r;
}

static int pull_page(struct mk_store *st, region_id from)
{
	struct mk_buf w = { 0 };
	struct position end;
	struct mk_str page;
	int r = changes_end(st, &end);

	if (r < 0)
		return r;
	put_u64(&w, (uint64_t)end.serial);
	r = rpc_call(st, from, "directory-read", writer_finish(&w, mk_store_arena(st)), &page, PULL_MS);
	return r < 0 ? -MK_EAGAIN : directory_import(st, from, page);
}

int directory_pull(struct mk_store *st, region_id from)
{
	int r = 1;

	for (int k = 0; r > 0 && k < PAGES_PER_JOB; k++)
		r = pull_page(st, from);
	return r > 0 ? -MK_EAGAIN : r;
}

int directory_catch_up(struct mk_store *st, int64_t serial)
{
	if (changes_serial() < serial)
		directory_read(st);
	if (changes_serial() < serial && region_self() != REGION_PRIMARY)
		directory_pull(st, REGION_PRIMARY);
	return changes_serial() >= serial ? 0 : -MK_EAGAIN;
}

static int serve_read(struct mk_store *st, region_id from, struct mk_str request, struct mk_str *reply_out)
{
	struct reader in = reader_of(request);
	int64_t serial = (int64_t)get_u64(&in);
	struct mk_buf w = { 0 };
	int r;

	if (in.is_bad || serial < 0)
		return -MK_EINVAL;
	r = changes_export(st, serial, &w);
	if (r == 0 && w.n == 0 && serial != 0)
		decide_lags_behind(from);
	*reply_out = writer_finish(&w, mk_store_arena(st));
	return r;
}

void directory_announce(struct mk_store *st, int64_t serial, region_id except)
{
	struct mk_buf w = { 0 };
	struct mk_str page, reply;
	int r = changes_export(st, serial - OVERLAP, &w);

	page = writer_finish(&w, mk_store_arena(st));
	tell_nodes();
	for (region_id to = REGION_PRIMARY + 1; r == 0 && to <= REGION_MAX; to++)
		if ((region_members() >> to & 1) && to != except)
			rpc_call(st, to, "directory-changed", page, &reply, ANNOUNCE_MS);
}

static int serve_changed(struct mk_store *st, region_id from, struct mk_str request, struct mk_str *)
{
	int r = from == REGION_PRIMARY ? directory_import(st, from, request) : -MK_EPERM;

	return r < 0 ? r : 0;
}

/* For the changes whose announcement was missed. */
static void poll_changes(struct mk_inst *, struct mk_store *st)
{
	if (region_self() == REGION_NONE)
		return;
	directory_read(st);
	if (region_self() == REGION_PRIMARY)
		decide_recover(st);
	else
		directory_pull(st, REGION_PRIMARY);
}

/* ---- start and stop -------------------------------------------------------------------- */

static int read_page(struct mk_inst *, struct mk_store *st, void *)
{
	return changes_read(st);
}

int directory_start(struct mk_inst *i)
{
	int r;

	changes_forget();
	has_diverged = false;
	r = mk_start_job(i, read_page, NULL);
	if (r < 0) {
		mk_log(i, MK_ERROR, "the directory of regions can't be read", "why=%s", mk_strerror(-r));
		return r;
	}
	rpc_serve("directory-read", serve_read);
	rpc_serve("directory-changed", serve_changed);
	decide_start();
	r = mk_cluster_handle(i, "directory", 1, on_stored);
	return r < 0 ? r : mk_every(i, POLL_MS, poll_changes);
}

void directory_stop(void) { changes_forget(); }
