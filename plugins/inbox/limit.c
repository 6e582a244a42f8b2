/*
 * inbox/limit.c - conversations go when there are too many, or when the archive no longer has their time
 *
 * An inbox holds the last message of each conversation, so it follows the retention of the archive. Both
 * limits are applied when a user reads the inbox, and each hour by a walk that merges the deltas of
 * users who never read theirs. For inboxes without deltas, the archive calls copies.c. In jobs.
 */
#include <meerkat/batched.h>
#include <meerkat/cursor.h>
#include <meerkat/move.h>
#include <meerkat/region.h>

#include "inbox.h"

#include <meerkat/svc/archive.h>

#define OWNERS   100                   /* in a step of the walk                 */
#define STEP_MS  (5 * 1000)
#define PAUSE_MS (60 * 60 * 1000)
#define FRESH_MS (10 * 60 * 1000)      /* younger doubts are left to the user's next read */

struct walk {
	char *domain, *user;           /* the last owner that is done, or NULL  */
	mk_usec next;                  /* when the next round begins            */
	int64_t retention;             /* of the last round                     */
};

static int64_t retention_of(struct mk_inst *i)
{
	struct mk_inst *giver;
	const struct mk_archive_svc *svc = mk_service_get(i, "archive", 1, &giver);

	return svc != NULL ? svc->retention(giver) : 0;
}

/* ---- one account ------------------------------------------------------------------------ */

static enum mk_store_status count(struct mk_store *st, const struct mk_value *owner, uint64_t *out)
{
	const struct mk_range all = { .size = sizeof all };
	uint64_t in_bin = 0;
	enum mk_store_status s;

	*out = 0;
	s = mk_count_rows(st, &inbox_entry, owner, &all, out);
	if (s == MK_STORE_OK)
		s = mk_count_rows(st, &inbox_bin, owner, &all, &in_bin);
	*out += in_bin;
	return s;
}

static int measure(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct mk_quota_amount *out)
{
	const struct mk_value owner[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)) };
	uint64_t n = 0;
	enum mk_store_status s = settle_within_limits(i, st, account);

	if (s == MK_STORE_OK)
		s = count(st, owner, &n);
	out->count = (int64_t)n;
	return mk_store_code(s);
}

static const struct mk_quota quota = { .size = sizeof quota, .name = "conversations",
	.what = "conversations in the inbox", .count_setting = "max_conversations", .measure = measure };

/* -1: none. */
static int64_t limit_of(struct mk_inst *i, const struct mk_value *owner)
{
	return mk_domain_keeps_all(mk_value_str(&owner[0])) ? -1 : mk_quota_limit(i, &quota).count;
}

/* Those in the bin go first, then the oldest. */
static enum mk_store_status drop_surplus(struct mk_inst *i, struct mk_store *st, const struct mk_value *owner)
{
	int64_t limit = limit_of(i, owner);
	const struct mk_table *t = &inbox_bin;
	uint64_t n = 0, gone;
	enum mk_store_status s = limit >= 0 ? count(st, owner, &n) : MK_STORE_OK;

	while (s == MK_STORE_OK && limit >= 0 && n > (uint64_t)limit) {
		const struct mk_range oldest = { .size = sizeof oldest,
			.limit = n - (uint64_t)limit < 1000 ? (uint32_t)(n - (uint64_t)limit) : 1000 };

		gone = 0;
		s = mk_delete_range(st, t, owner, &oldest, &gone);
		mk_metric_add(i, OVER_QUOTA, (int64_t)gone);
		n -= gone;
		if (gone == 0 && t == &inbox_entry)
			break;
		if (gone == 0)
			t = &inbox_entry;
	}
	return s;
}

enum mk_store_status settle_within_limits(struct mk_inst *i, struct mk_store *st,
	const struct mk_jid *account)
{
	const struct mk_value owner[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)) };
	int64_t retention = retention_of(i);
	enum mk_store_status s = settle(st, account, NULL, NULL, NULL, NULL);

	if (s == MK_STORE_OK && retention != 0)
		s = copies_expire(i, st, owner, mk_retention_uid(retention) - 1);
	return s == MK_STORE_OK ? drop_surplus(i, st, owner) : s;
}

/* ---- all accounts ----------------------------------------------------------------------- */

static void walk_move(struct walk *w, const struct mk_value *owner)
{
	mk_free(w->domain);
	mk_free(w->user);
	w->domain = owner != NULL ? mk_strndup(owner[0].as.b.p, owner[0].as.b.n) : NULL;
	w->user = owner != NULL ? mk_strndup(owner[1].as.b.p, owner[1].as.b.n) : NULL;
}

/* The inboxes of one step, which share their storage calls. */
struct inboxes {
	struct mk_inst *inst;
	struct mk_store *st;
	int64_t expired; /* the last id that retention covers; 0: none */
	uint32_t n;
	struct mk_jid *accounts[OWNERS];
	struct merge merges[OWNERS];
	bool is_done[OWNERS];
};

/* Otherwise its rows are being copied or erased. */
static bool is_here(struct mk_inst *i, const struct mk_jid *account)
{
	return mk_streq(mk_domain_type(account), mk_inst_type(i)) && !mk_account_is_moving(account) &&
		!mk_region_is_remote(account);
}

static int merge_one(void *inboxes, uint32_t k)
{
	struct inboxes *x = inboxes;
	struct merge *m = &x->merges[k];
	MK_SCRATCH(x->st);

	if (!is_here(x->inst, m->account) || settle_later(x->st, m, NULL, NULL) != MK_STORE_OK)
		m->status = MK_STORE_RETRY;
	return 0;
}

/* A shared count may be too old to delete by. */
static int check_one(void *inboxes, uint32_t k)
{
	struct inboxes *x = inboxes;
	const struct mk_jid *account = x->accounts[k];
	const struct mk_value owner[] = { mk_text(mk_jid_domain(account)), mk_text(mk_jid_local(account)) };
	const int64_t limit = limit_of(x->inst, owner);
	uint64_t n = 0;
	MK_SCRATCH(x->st);

	x->is_done[k] = x->merges[k].status == MK_STORE_OK &&
		(x->expired == 0 || copies_expire(x->inst, x->st, owner, x->expired) == MK_STORE_OK) &&
		(limit < 0 || (count(x->st, owner, &n) == MK_STORE_OK && n <= (uint64_t)limit));
	return 0;
}

/* An inbox that fails is left for the next round. */
static void visit(struct inboxes *x)
{
	mk_each_batched(x->st, (const struct mk_jid *const *)x->accounts, x->n, merge_one, x);
	mk_each_batched(x->st, (const struct mk_jid *const *)x->accounts, x->n, check_one, x);
	for (uint32_t k = 0; k < x->n; k++) {
		MK_SCRATCH(x->st);

		if (!x->is_done[k] && is_here(x->inst, x->accounts[k]))
			settle_within_limits(x->inst, x->st, x->accounts[k]);
		mk_jid_unref(&x->accounts[k]);
	}
}

static void step(struct mk_inst *i, struct mk_store *st)
{
	struct walk *w = mk_inst_data(i);

	if (mk_now_usec() < w->next && retention_of(i) == w->retention)
		return;
	w->next = 0;
	w->retention = retention_of(i);
	const struct mk_value after[] = { mk_text(mk_str_copy(mk_store_arena(st), mk_strz(w->domain))),
		mk_text(mk_str_copy(mk_store_arena(st), mk_strz(w->user))), mk_int(INT64_MAX) };
	struct mk_cursor c = { .table = &inbox_news,
		.after = w->domain != NULL ? after : NULL,
		.first_of_partitions = true };
	struct inboxes x = { i, st, w->retention != 0 ? mk_retention_uid(w->retention) - 1 : 0, .n = 0 };
	uint32_t seen = 0;

	MK_EACH_ROW(row, st, &c) {
		struct mk_jid *account = account_of(row->v);

		if (account != NULL && is_here(i, account)) {
			x.merges[x.n] = (struct merge){ account, MK_STORE_OK,
				mk_uid_wall_ms(row->v[NEWS_ID].as.i) < mk_wall_ms() - FRESH_MS };
			x.accounts[x.n++] = mk_jid_ref(account);
		}
		mk_jid_unref(&account);
		walk_move(w, row->v);
		if (++seen == OWNERS)
			break;
	}
	visit(&x);
	if (seen < OWNERS && c.status == MK_STORE_OK) {
		walk_move(w, NULL);
		w->next = mk_now_usec() + PAUSE_MS * INT64_C(1000);
	}
}

int limit_start(struct mk_inst *i)
{
	int r = mk_quota_add(i, &quota);

	if (r == 0)
		r = mk_cluster_every(i, STEP_MS, step);
	if (r == 0)
		mk_inst_set_data(i, mk_alloc(sizeof(struct walk)));
	return r;
}

void limit_stop(struct mk_inst *i)
{
	struct walk *w = mk_inst_data(i);

	if (w != NULL)
		walk_move(w, NULL);
	mk_free(w);
}
