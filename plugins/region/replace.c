/*
 * replace.c - brings a region whose database is an old copy in line with the others
 *
 * The directory decides. Each step does nothing in a region that has lost nothing, so the command can be
 * repeated.
 */
#include "replace.h"

#include <meerkat/address_state.h>
#include <meerkat/account.h>
#include <meerkat/async.h>
#include <meerkat/map.h>
#include <meerkat/move.h>
#include <meerkat/removal.h>
#include <stdatomic.h>

#include "codec.h"
#include "directory.h"
#include "domains.h"
#include "homes.h"
#include "members.h"
#include "move.h"
#include "removal.h"

#define NAMES_SHOWN 10
#define COMPARE_MS 5000

struct tally { const char *outcome; int64_t n; struct mk_buf names; };
struct removed { struct mk_map_item item; char name[]; };
struct replacing {
	bool is_trial;
	struct tally removed, moved;
	struct mk_arena *arena;
	struct mk_map removed_names;   /* of struct removed, in the arena       */
	uint64_t with_entry;           /* accounts here that the directory gives to this region */
};

/* ---- whether the command is needed ----------------------------------------------------- */

/* The regions whose removals are all known here, and those that know more. Each start may follow a restore.
 * Nothing is erased unasked, since the operator may have restored in order to get an account back. */
static _Atomic uint64_t agreeing, ahead;
/* The regions whose removed accounts have been suspended. That is done once, so the operator can undo it. */
static _Atomic uint64_t suspended;

static int stop_at_removal(void *, struct mk_store *, const struct mk_jid *)
{
	return -MK_EEXIST;
}

static int suspend_removed(void *, struct mk_store *st, const struct mk_jid *user)
{
	int r;

	if (directory_home(user) != region_self() || mk_account_is_suspended(user))
		return 0;
	r = mk_account_suspend(st, user, "This account was removed, and a restore has brought it back.");
	/* The command may have erased it meanwhile. */
	if (r == 0 && mk_address_has_owner(st, user) == 0)
		r = mk_account_resume(st, user);
	return r == -MK_ENOENT ? 0 : r;
}

static void compare(struct mk_inst *i, struct mk_store *st)
{
	for (region_id k = 1; k <= REGION_MAX; k++) {
		const uint64_t bit = UINT64_C(1) << k;
		int r;

		if (k == region_self() || !(region_members() & ~agreeing & bit) || !region_is_reachable(k))
			continue;
		r = removal_catch_up(st, k, CATCH_UP_CHECK, stop_at_removal, NULL);
		if (r == -MK_EEXIST && !(suspended & bit) &&
		    removal_catch_up(st, k, CATCH_UP_CHECK, suspend_removed, NULL) == 0)
			suspended |= bit;
		if (r == 0)
			agreeing |= bit;
		else if (r == -MK_EEXIST && atomic_fetch_or(&ahead, bit) == 0)
			mk_log(i, MK_WARN, "this region has missed removals of accounts; after a restore, "
				"run 'meerkatctl region replace'", NULL);
	}
}

bool replace_is_needed(void) { return (ahead & ~agreeing & region_members()) != 0; }

int replace_start(struct mk_inst *i)
{
	agreeing = ahead = suspended = 0;
	return mk_every(i, COMPARE_MS, compare);
}

/* ---- the command ----------------------------------------------------------------------- */

static void count(const struct replacing *x, struct tally *t, const struct mk_jid *user)
{
	if (t->n != 0 && t->n <= NAMES_SHOWN)
		put_bytes(&t->names, t->n < NAMES_SHOWN ? MK_STR(" ") : MK_STR(" ..."));
	if (t->n++ < NAMES_SHOWN)
		put_bytes(&t->names, mk_jid_bare(user));
	if (!x->is_trial)
		mk_log(region_inst, MK_NOTICE, "restored data of an account is erased", "user=%s why=%s",
			mk_jid_full(user), t->outcome);
}

static int note_removal(void *replacing, struct mk_store *, const struct mk_jid *user)
{
	struct replacing *x = replacing;
	struct mk_str name = mk_jid_bare(user);
	struct removed *entry;

	if (mk_map_get(&x->removed_names, name) == NULL) {
		entry = mk_arena_alloc(x->arena, sizeof *entry + name.n);
		memcpy(entry->name, name.p, name.n);
		mk_map_add(&x->removed_names, &entry->item, (struct mk_str){ entry->name, name.n });
		count(x, &x->removed, user);
	}
	return 0;
}

static int repeat_removal(void *replacing, struct mk_store *st, const struct mk_jid *user)
{
	int r;

	note_removal(replacing, st, user);
	if (directory_home(user) != region_self())
		return move_erase_stale(st, user);
	/* The name was registered again after its removal, and that account is lost. */
	r = directory_entry(user) == region_self() ? removal_end_contacts(st, user) : 0;
	if (r < 0)
		return r;
	r = mk_address_has_owner(st, user) != 0 ? mk_account_remove(st, user) : 0;
	return r == -MK_ENOENT ? 0 : r;
}

static int stop_at_row(void *, const struct mk_table *, const struct mk_row *)
{
	return -MK_EEXIST;
}

/* A directory service lists the accounts of all regions, so only those with rows count. */
static int on_account(void *replacing, struct mk_store *st, const struct mk_jid *user)
{
	struct replacing *x = replacing;
	int r;

	x->with_entry += directory_entry(user) == region_self();
	if (directory_home(user) == region_self() || mk_map_get(&x->removed_names, mk_jid_bare(user)) != NULL)
		return 0;
	r = mk_move_read(st, user, stop_at_row, NULL);
	if (r != -MK_EEXIST)
		return r;
	count(x, &x->moved, user);
	return x->is_trial ? 0 : move_erase_stale(st, user);
}

static int failed_at(struct mk_cmd *c, int r, region_id region, const char *what)
{
	char name[REGION_NAME];

	region_name(region, name);
	return mk_cmd_fail(c, r, "region %s: %s; repeat the command later", name,
		r == -MK_ECONFLICT ? "a move is under way" : what);
}

static int pull_directory(struct mk_cmd *c, struct mk_store *st, region_id from)
{
	int64_t before;
	int r;

	do {
		before = directory_serial();
		r = directory_pull(st, from);
	} while (r == -MK_EAGAIN && directory_serial() > before);
	if (r == -MK_ECONFLICT)
		return mk_cmd_fail(c, r, "the regions' directories contradict each other; see the log");
	return r < 0 ? failed_at(c, r, from, "its directory can't be read") : 0;
}

static int catch_up(struct mk_cmd *c, struct mk_store *st, struct replacing *x)
{
	const region_id self = region_self();
	const uint64_t others = region_members() & ~(UINT64_C(1) << self);
	int r = 0;

	for (region_id k = 1; k <= REGION_MAX; k++)
		if ((others >> k & 1) && !region_is_reachable(k))
			return failed_at(c, -MK_EAGAIN, k, "it can't be reached, and this needs all regions");
	for (region_id k = 1; r == 0 && k <= REGION_MAX; k++)
		if ((others >> k & 1) && (self == REGION_PRIMARY || k == REGION_PRIMARY))
			r = pull_directory(c, st, k);
	for (region_id k = 1; r == 0 && k <= REGION_MAX; k++)
		if ((others >> k & 1) && (r = domains_pull(st, k)) < 0)
			failed_at(c, r, k, "its changes of domains can't be repeated here");
	for (region_id k = 1; r == 0 && k <= REGION_MAX; k++)
		if ((others >> k & 1) && (r = removal_catch_up(st, k, CATCH_UP_LIST, note_removal, x)) < 0)
			failed_at(c, r, k, "its removals of accounts can't be read");
	/* First, because a removal that has been repeated is not found again. */
	if (r == 0 && !x->is_trial && x->removed.n != 0 && (r = mk_removal_missed(st, &x->removed_names)) < 0)
		failed_at(c, r, self, "its storage fails");
	for (region_id k = 1; r == 0 && !x->is_trial && k <= REGION_MAX; k++)
		if ((others >> k & 1) &&
		    (r = removal_catch_up(st, k, CATCH_UP_REPEAT, repeat_removal, x)) < 0)
			failed_at(c, r, k, "its removals of accounts can't be repeated here");
	if (r == 0 && (r = mk_move_each_account(st, on_account, x)) < 0)
		failed_at(c, r, self, "its storage fails");
	return r;
}

static void add_row(struct mk_cmd *c, struct tally *t, const char *action)
{
	put_u8(&t->names, 0);
	mk_cmd_row(c);
	mk_cmd_str(c, "outcome", t->outcome);
	mk_cmd_int(c, "accounts", t->n);
	mk_cmd_str(c, "action", t->n != 0 ? action : "");
	mk_cmd_str(c, "names", t->names.p);
}

static int run_replace(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct replacing x = { .is_trial = mk_cmd_flag(c, "dry-run"), .removed.outcome = "removed",
		.moved.outcome = "moved away" };
	struct tally missing = { .outcome = "missing" };
	int r;

	if (region_self() == REGION_NONE)
		return mk_cmd_fail(c, -MK_ENOENT, "this server is no region; restore the backup first");
	x.arena = mk_arena_new();
	r = catch_up(c, st, &x);
	if (r == 0) {
		uint64_t entries = homes_count(region_self());

		compare(i, st);
		missing.n = entries > x.with_entry ? (int64_t)(entries - x.with_entry) : 0;
		add_row(c, &x.removed, x.is_trial ? "would be erased here" : "erased here");
		add_row(c, &x.moved, x.is_trial ? "would be erased here" : "erased here");
		add_row(c, &missing, "register them here again");
	}
	mk_buf_free(&x.removed.names);
	mk_buf_free(&x.moved.names);
	mk_buf_free(&missing.names);
	mk_map_fini(&x.removed_names);
	mk_arena_free(&x.arena);
	return r;
}

static const struct mk_arg replace_args[] = {
	{ "dry-run", MK_ARG_FLAG, true, "only report; erase no account" }, { 0 }
};
const struct mk_command replace_command = { .size = sizeof replace_command, .name = "region replace",
	.doc = "In a region that was restored from a backup or a replica: repeats the moves and removals "
	"that it has forgotten, and counts the accounts that it lacks.", .args = replace_args,
	.run = run_replace, .place = MK_CMD_HERE, .rest = "POST /regions/replace",
	.result = "[outcome, accounts:int, action, names]" };
