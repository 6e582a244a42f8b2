/*
 * move.c - `region move`: the steps of a move, and how it ends after a fault
 *
 * The old region leads. Each region has a row about the move, and takes part in one move at a time.
 *
 * 1. Every other region holds the account's stanzas, and flushes its queue to the old one.
 * 2. The old region holds them, too, ends the sessions, and flushes its own queues.
 * 3. It copies the rows, and reads them again to see that none has changed.
 * 4. It changes the directory. Before that, a fault ends the move; after that, nothing does.
 * 5. Every region routes what it has held. Of the two, the one that is not the home erases its rows.
 *
 * Step 5 is the same for both outcomes. A region that misses it asks the old one again and again.
 */
#include "move.h"

#include <meerkat/async.h>
#include <meerkat/backoff.h>
#include <meerkat/carry.h>
#include <meerkat/move.h>
#include <meerkat/account.h>
#include <meerkat/placement.h>
#include <meerkat/rights.h>
#include <pthread.h>
#include <unistd.h>

#include "directory.h"
#include "members.h"
#include "move_rows.h"
#include "placement.h"
#include "queue.h"
#include "rpc.h"

#define RESUME_MS 1000
#define ASK_MS 5000
#define FLUSH_MS 20000
#define STEP_MS 120000
#define ERASE_MS 3600000
#define MOVE_MS (24 * INT64_C(3600000))
#define COPIES 3
#define BUSY_TRIES 20
#define BUSY_USEC 250000
#define ADDRESS_MAX 2047

/* Whoever works on the row on this node has it. The leader has it for the whole move. */
static pthread_mutex_t working = PTHREAD_MUTEX_INITIALIZER;

static bool is_other_member(region_id r) { return r != region_self() && (region_members() >> r & 1); }

static const char *name_of(struct mk_store *st, region_id r)
{
	char *name = mk_arena_alloc(mk_store_arena(st), REGION_NAME);

	region_name(r, name);
	return name;
}

/* A request that names the move, with one number. */
static int ask(struct mk_store *st, region_id to, const char *name, const struct move *m, int64_t number,
	struct mk_str *reply_out, int64_t limit_ms)
{
	struct mk_buf w = { 0 };

	move_put_id(&w, m);
	put_u64(&w, (uint64_t)number);
	*reply_out = MK_STR_NONE;
	return rpc_call(st, to, name, writer_finish(&w, mk_store_arena(st)), reply_out, limit_ms);
}

static int put_serial(struct mk_store *st, struct mk_str *reply_out)
{
	struct mk_buf w = { 0 };

	put_u64(&w, (uint64_t)directory_serial());
	*reply_out = writer_finish(&w, mk_store_arena(st));
	return 0;
}

/* ---- the end of a move, in any region -------------------------------------------------- */

/* The new region is first, because the others' stanzas go there. */
static void tell_end(struct mk_store *st, const struct move *m)
{
	struct mk_str reply;

	ask(st, m->to, "move-end", m, m->serial, &reply, STEP_MS);
	for (region_id r = 1; r <= REGION_MAX; r++)
		if (r != m->to && is_other_member(r))
			ask(st, r, "move-end", m, m->serial, &reply, STEP_MS);
}

static int erase(struct mk_store *st, const struct mk_jid *user)
{
	int r = mk_move_erase(st, user);

	return r < 0 ? r : move_on_nodes(st, NODE_FORGET, user, 0);
}

/* With `working`. From m->serial on, the directory tells where the account lives. */
static int end_move(struct mk_store *st, struct move *m)
{
	const region_id self = region_self();
	int r = move_advance(st, m, MOVE_OVER);

	if (r < 0 || (r = directory_catch_up(st, m->serial)) < 0 ||
	    (r = move_on_nodes(st, NODE_FOLLOW, m->user, 0)) < 0)
		return r;
	if (self == m->from)
		tell_end(st, m);
	if ((self == m->from || self == m->to) && directory_home(m->user) != self &&
	    (r = erase(st, m->user)) < 0)
		return r;
	if (self == m->from)
		mk_log(region_inst, MK_NOTICE, directory_home(m->user) != self ? "account moved"
			: "a move was rolled back", "user=%s to=%s", mk_jid_full(m->user),
			name_of(st, m->to));
	return move_delete(st);
}

/* ---- the other regions ----------------------------------------------------------------- */

static int begin_to_hold(struct mk_store *st, struct move *m, int64_t serial, const char **why_out)
{
	int r;

	if (directory_catch_up(st, serial) < 0 || directory_home(m->user) != m->from) {
		*why_out = "its directory is not up to date";
		return -MK_EAGAIN;
	}
	if (m->to == region_self() && mk_domain_type(m->user) == NULL) {
		*why_out = "it does not serve the domain";
		return -MK_ENOENT;
	}
	if (pthread_mutex_trylock(&working) != 0)
		return -MK_ECONFLICT;
	r = move_insert(st, m);
	pthread_mutex_unlock(&working);
	if (r < 0)
		return r;
	r = move_on_nodes(st, NODE_FOLLOW, m->user, 0);
	if (r == 0 && (r = queue_flush(m->from, FLUSH_MS)) < 0)
		*why_out = "it still has stanzas for the old region";
	return r;
}

static int serve_hold(struct mk_store *st, region_id from, struct mk_str request, struct mk_str *reply_out)
{
	struct reader in = reader_of(request);
	struct move m = { .id = (int64_t)get_u64(&in), .from = from, .stage = MOVE_HELD };
	int64_t serial = (int64_t)get_u64(&in);
	const char *why = NULL;
	int r = -MK_EINVAL;

	m.to = get_u8(&in);
	if (mk_jid_parse(get_text(&in, ADDRESS_MAX), &m.user) == 0 && !in.is_bad && m.to <= REGION_MAX &&
	    m.to != from && mk_jid_is_bare(m.user) && mk_jid_local(m.user).n != 0)
		r = begin_to_hold(st, &m, serial, &why);
	*reply_out = mk_strz(why);
	mk_jid_unref(&m.user);
	return r;
}

/* -MK_ENOENT: the row is not that of this move. */
static int read_by_id(struct mk_store *st, int64_t id, struct move *out)
{
	int r = move_read(st, out);

	if (r == 0 && out->id != id) {
		mk_jid_unref(&out->user);
		return -MK_ENOENT;
	}
	return r;
}

typedef int step_fn(struct mk_store *st, struct move *m, struct reader *in, struct mk_str *why_out);

/* Runs fn with `working`, if the request is about the move that `from` leads. */
static int serve_step(struct mk_store *st, region_id from, struct mk_str request, struct mk_str *reply_out,
	step_fn *fn)
{
	struct reader in = reader_of(request);
	int64_t id = (int64_t)get_u64(&in);
	struct move m;
	int r = read_by_id(st, id, &m);

	mk_jid_unref(&m.user);
	/* Without this look, a region that leads a move of its own would wait for itself. */
	if (r < 0 || m.from != from || from == region_self())
		return r < 0 ? r : -MK_ENOENT;
	pthread_mutex_lock(&working);
	r = read_by_id(st, id, &m);
	if (r == 0)
		r = fn(st, &m, &in, reply_out);
	pthread_mutex_unlock(&working);
	mk_jid_unref(&m.user);
	return r;
}

static bool is_arriving(const struct move *m)
{
	return m->to == region_self() && m->stage == MOVE_HELD && directory_home(m->user) == m->from;
}

/* An earlier copy, or a restored backup, may have left rows. */
static int clear(struct mk_store *st, struct move *m, struct reader *, struct mk_str *)
{
	return is_arriving(m) ? mk_move_erase(st, m->user) : -MK_ENOENT;
}

static int store_rows(struct mk_store *st, struct move *m, struct reader *in, struct mk_str *why_out)
{
	return is_arriving(m) ? move_rows_store(st, m, in, why_out) : -MK_ENOENT;
}

static int get_ready(struct mk_store *st, struct move *m, struct reader *in, struct mk_str *why_out)
{
	int64_t newest_id = (int64_t)get_u64(in);
	int r = in->is_bad || !is_arriving(m) ? -MK_EINVAL
		: move_on_nodes(st, NODE_FORGET, m->user, newest_id);

	enum mk_auth_answer exists = r == 0 ? mk_account_exists(st, m->user) : MK_AUTH_YES;

	if (exists == MK_AUTH_LATER)
		return -MK_EAGAIN;
	if (exists != MK_AUTH_YES) {
		*why_out = MK_STR("none of its credential sources knows the account");
		return -MK_ENOENT;
	}
	return r < 0 ? r : move_advance(st, m, MOVE_COPIED);
}

static int end_as_told(struct mk_store *st, struct move *m, struct reader *in, struct mk_str *)
{
	if (m->stage == MOVE_OVER)
		return 0;
	m->serial = (int64_t)get_u64(in);
	return in->is_bad ? -MK_EINVAL : end_move(st, m);
}

static int serve_clear(struct mk_store *st, region_id from, struct mk_str request, struct mk_str *reply_out)
{
	return serve_step(st, from, request, reply_out, clear);
}

static int serve_rows(struct mk_store *st, region_id from, struct mk_str request, struct mk_str *reply_out)
{
	return serve_step(st, from, request, reply_out, store_rows);
}

static int serve_ready(struct mk_store *st, region_id from, struct mk_str request, struct mk_str *reply_out)
{
	return serve_step(st, from, request, reply_out, get_ready);
}

static int serve_end(struct mk_store *st, region_id from, struct mk_str request, struct mk_str *reply_out)
{
	return serve_step(st, from, request, reply_out, end_as_told);
}

/* 0: the move is under way here, and has reached the stage that the request names. -MK_ENOENT: it has not, or
 * is over; the reply then has this region's serial. */
static int serve_stage(struct mk_store *st, region_id, struct mk_str request, struct mk_str *reply_out)
{
	struct reader in = reader_of(request);
	struct move m;
	int r = read_by_id(st, (int64_t)get_u64(&in), &m);

	if (r == 0 && (m.stage == MOVE_OVER || m.stage < get_u64(&in)))
		r = directory_catch_up(st, m.serial) < 0 ? -MK_EAGAIN : -MK_ENOENT;
	mk_jid_unref(&m.user);
	put_serial(st, reply_out);
	return r;
}

static int serve_serial(struct mk_store *st, region_id, struct mk_str, struct mk_str *reply_out)
{
	return directory_read(st) < 0 ? -MK_EAGAIN : put_serial(st, reply_out);
}

static int take_serial(struct mk_str reply, struct move *m)
{
	struct reader in = reader_of(reply);

	m->serial = (int64_t)get_u64(&in);
	return in.is_bad ? -MK_EAGAIN : 0;
}

static int take_latest_serial(struct mk_store *st, struct move *m)
{
	struct mk_str reply;

	return ask(st, REGION_PRIMARY, "move-serial", m, 0, &reply, ASK_MS) < 0 ? -MK_EAGAIN
		: take_serial(reply, m);
}

/* Sets m->serial if the move is over; -MK_EAGAIN if it is not, or that is not known. */
static int learn_outcome(struct mk_store *st, struct move *m)
{
	struct mk_str reply;

	/* The primary has inherited the entry, but the only copy is here. */
	if (region_is_removed(m->from) && m->stage == MOVE_COPIED && m->to == region_self() &&
	    directory_entry(m->user) == REGION_PRIMARY)
		return directory_change(st, m->user, REGION_PRIMARY, m->to, &m->serial);
	if (directory_home(m->user) != m->from) {
		m->serial = directory_serial();
		return 0;
	}
	if (ask(st, m->from, "move-stage", m, MOVE_BEGUN, &reply, ASK_MS) != -MK_ENOENT)
		return -MK_EAGAIN;
	/* The old region may have been restored, and a whole copy is erased only on the primary's word. */
	return m->stage == MOVE_COPIED ? take_latest_serial(st, m) : take_serial(reply, m);
}

/* ---- the old region -------------------------------------------------------------------- */

/* The new region is asked first, because it may have been restored from a backup since it had the rows. */
static int change_directory(struct mk_store *st, struct move *m)
{
	struct mk_str reply;
	int r = directory_home(m->user) != m->from ? 0 : region_is_removed(m->to) ? -MK_ENOENT
		: ask(st, m->to, "move-stage", m, MOVE_COPIED, &reply, ASK_MS);

	if (r == 0 && directory_home(m->user) == m->from)
		r = directory_change(st, m->user, m->from, m->to, &m->serial);
	else if (r == 0)
		m->serial = directory_serial();
	return r == -MK_ENOENT || r == -MK_ECONFLICT ? take_latest_serial(st, m) : r;
}

/* With `working`: ends the move as its row says. */
static int conclude(struct mk_store *st, int64_t id)
{
	struct move m;
	int r = read_by_id(st, id, &m);

	if (r == 0 && m.stage == MOVE_COPIED)
		r = change_directory(st, &m);
	if (r == 0)
		r = end_move(st, &m);
	mk_jid_unref(&m.user);
	return r;
}

struct attempt {
	struct mk_store *st;
	struct move move;
	struct move_sum sum;
	const char *why;
};

static int fail_at(struct attempt *a, int r, region_id region, struct mk_str reason)
{
	if (reason.n == 0 || !mk_utf8_valid(reason.p, reason.n))
		reason = mk_strz(r == -MK_ECONFLICT ? "it takes part in another move"
			: r == -MK_ETIMEOUT || !region_is_reachable(region) ? "it can't be reached"
			: r == -MK_ECLOSED ? "a server is stopping" : mk_strerror(-r));
	a->why = mk_arena_printf(mk_store_arena(a->st), "region %s: %.*s", name_of(a->st, region),
		(int)reason.n, reason.p);
	return r;
}

static int ask_step(struct attempt *a, const char *name, int64_t number, int64_t limit_ms)
{
	struct mk_str reply;
	int r = ask(a->st, a->move.to, name, &a->move, number, &reply, limit_ms);

	return r < 0 ? fail_at(a, r, a->move.to, reply) : 0;
}

static int hold_everywhere(struct attempt *a)
{
	struct move *m = &a->move;
	struct mk_buf w = { 0 };
	struct mk_str request;
	int r;

	move_put_id(&w, m);
	put_u64(&w, (uint64_t)directory_serial());
	put_u8(&w, m->to);
	put_str(&w, mk_jid_bare(m->user));
	request = writer_finish(&w, mk_store_arena(a->st));
	for (region_id to = 1; to <= REGION_MAX; to++) {
		struct mk_str reply = MK_STR_NONE;

		r = is_other_member(to) ? rpc_call(a->st, to, "move-hold", request, &reply, STEP_MS) : 0;
		if (r < 0)
			return fail_at(a, r, to, reply);
	}
	if ((r = move_advance(a->st, m, MOVE_HELD)) < 0 ||
	    (r = move_on_nodes(a->st, NODE_FOLLOW, m->user, 0)) < 0 ||
	    (r = move_on_nodes(a->st, NODE_SETTLE, m->user, 0)) < 0)
		return fail_at(a, r, m->from, MK_STR("the account does not come to rest"));
	/* What it has sent must arrive before what it sends from its new region. */
	for (region_id to = 1; to <= REGION_MAX; to++)
		if (is_other_member(to) && (r = queue_flush(to, FLUSH_MS)) < 0)
			return fail_at(a, r, to, MK_STR("stanzas for it are still queued"));
	return 0;
}

/* 1: a row has changed meanwhile, as by retention or by a command that was running already. */
static int copy(struct attempt *a)
{
	struct move_sum after = { 0 };
	char *why = NULL;
	int r = ask_step(a, "move-clear", 0, ERASE_MS);

	if (r == 0 && (r = move_rows_send(a->st, &a->move, &a->sum, &why)) < 0)
		fail_at(a, r, r == -MK_EIO && why == NULL ? a->move.from : a->move.to, mk_strz(why));
	mk_free(why);
	if (r == 0 && (r = move_rows_sum(a->st, &a->move, &after)) < 0)
		fail_at(a, r, a->move.from, MK_STR_NONE);
	return r < 0 ? r : after.checksum != a->sum.checksum;
}

static int prepare(struct attempt *a)
{
	int r = hold_everywhere(a);

	if (r < 0)
		return r;
	enum mk_auth_answer exists = mk_account_exists(a->st, a->move.user);

	if (exists == MK_AUTH_LATER)
		return fail_at(a, -MK_EAGAIN, a->move.from, MK_STR_NONE);
	if (exists != MK_AUTH_YES)
		return fail_at(a, -MK_ENOENT, a->move.from, MK_STR("the account was removed meanwhile"));
	if ((r = placement_check_region(a->st, a->move.to)) < 0)
		return fail_at(a, r, a->move.to, MK_STR_NONE);
	if ((r = mk_move_prepare(a->st, a->move.user)) < 0)
		return fail_at(a, r, a->move.from, MK_STR_NONE);
	for (int k = 0; k < COPIES && (r = copy(a)) > 0; k++)
		;
	if (r > 0)
		return fail_at(a, -MK_EAGAIN, a->move.from, MK_STR("the account's data keeps changing"));
	if (r == 0)
		r = ask_step(a, "move-ready", mk_uid(), STEP_MS);
	if (r == 0 && (r = move_advance(a->st, &a->move, MOVE_COPIED)) < 0)
		fail_at(a, r, a->move.from, MK_STR("its storage fails"));
	return r;
}

static int check(struct attempt *a)
{
	const struct move *m = &a->move;
	enum mk_auth_answer exists = mk_account_exists(a->st, m->user);

	if (directory_home(m->user) != m->from)
		return fail_at(a, -MK_EAGAIN, m->from, MK_STR("it is no longer the account's home"));
	if (exists != MK_AUTH_YES)
		return exists == MK_AUTH_LATER ? fail_at(a, -MK_EAGAIN, m->from, MK_STR_NONE)
			: fail_at(a, -MK_ENOENT, m->from, MK_STR("there is no such account"));
	for (region_id r = 1; r <= REGION_MAX; r++)
		if (is_other_member(r) && !region_is_reachable(r))
			return fail_at(a, -MK_EAGAIN, r, MK_STR("it can't be reached, and a move needs all"));
	return 0;
}

/* -MK_ECONFLICT: another move is in the way. */
static int attempt(struct attempt *a)
{
	struct move *m = &a->move;
	int r = check(a), ended;

	if (r < 0)
		return r;
	if (pthread_mutex_trylock(&working) != 0)
		return fail_at(a, -MK_ECONFLICT, m->from, MK_STR_NONE);
	m->id = mk_uid();
	m->stage = MOVE_BEGUN;
	r = move_insert(a->st, m);
	if (r < 0)
		fail_at(a, r, m->from, MK_STR_NONE);
	else
		r = prepare(a);
	ended = conclude(a->st, m->id);
	pthread_mutex_unlock(&working);
	if (r < 0 || directory_home(m->user) == m->to)
		return r;
	a->why = ended < 0 ? "a region does not answer; the move goes on by itself when that is back"
		: "the new region has lost the copy";
	return -MK_EAGAIN;
}

/* In a region where an administrator has no rights, a token could set his password. */
static bool is_allowed(struct attempt *a, struct reader *in)
{
	if (get_u8(in) == 0 || mk_account_rank(a->move.user) == MK_RIGHTS_NONE)
		return true;
	a->why = "for an administrator's account, that needs a password instead of a token";
	return false;
}

/* The reply has the numbers of rows and bytes, or after a failure its reason. */
static int serve_move(struct mk_store *st, region_id, struct mk_str request, struct mk_str *reply_out)
{
	struct reader in = reader_of(request);
	struct attempt a = { .st = st, .move = { .from = region_self(), .to = get_u8(&in) } };
	struct mk_buf w = { 0 };
	int r = -MK_EINVAL;

	if (mk_jid_parse(get_text(&in, ADDRESS_MAX), &a.move.user) == 0 && mk_jid_is_bare(a.move.user) &&
	    a.move.to <= REGION_MAX && is_other_member(a.move.to))
		r = is_allowed(&a, &in) ? attempt(&a) : -MK_EPERM;
	for (int k = 0; k < BUSY_TRIES && r == -MK_ECONFLICT && mk_inst_deadline(region_inst) == 0; k++) {
		usleep((useconds_t)mk_jitter(2 * BUSY_USEC));
		r = attempt(&a);
	}
	mk_jid_unref(&a.move.user);
	put_u64(&w, a.sum.rows);
	put_u64(&w, a.sum.bytes);
	*reply_out = writer_finish(&w, mk_store_arena(st));
	if (r < 0)
		*reply_out = mk_strz(a.why);
	return r;
}

/* ---- after a fault --------------------------------------------------------------------- */

static void resume(struct mk_inst *, struct mk_store *st)
{
	const region_id self = region_self();
	struct mk_jid *held;
	struct move m;

	if (self == REGION_NONE)
		return;
	held = mk_move_held();
	if (move_read(st, &m) == 0 || held != NULL)
		move_follow(st);
	mk_jid_unref(&held);
	if (m.user == NULL)
		return;
	bool is_owned = m.from == self || m.stage == MOVE_OVER;
	if ((is_owned ? !move_is_at_other_node(&m) : learn_outcome(st, &m) == 0) &&
	    pthread_mutex_trylock(&working) == 0) {
		if (m.from == self)
			conclude(st, m.id);
		else
			end_move(st, &m);
		pthread_mutex_unlock(&working);
	}
	mk_jid_unref(&m.user);
}

int move_erase_stale(struct mk_store *st, const struct mk_jid *user)
{
	struct move m;
	int r;

	if (pthread_mutex_trylock(&working) != 0)
		return -MK_ECONFLICT;
	r = move_read(st, &m);
	r = r == 0 ? -MK_ECONFLICT : r == -MK_ENOENT ? directory_read(st) : r;
	if (r == 0 && directory_home(user) != region_self())
		r = erase(st, user);
	pthread_mutex_unlock(&working);
	mk_jid_unref(&m.user);
	return r;
}

/* ---- the command ----------------------------------------------------------------------- */

static int run_move(struct mk_inst *, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_jid *user = mk_cmd_arg_jid(c, "account");
	region_id to = region_by_name(mk_strz(mk_cmd_arg(c, "region"))), from = directory_home(user);
	struct mk_str reply = MK_STR_NONE;
	struct mk_buf w = { 0 };
	struct reader in;
	int r = 0;

	if (mk_region_address_of(user) != MK_REGION_ACCOUNT || !mk_jid_is_bare(user))
		return mk_cmd_fail(c, -MK_EJID, "%s is no account of this server", mk_jid_full(user));
	if (to == REGION_NONE)
		return mk_cmd_fail(c, -MK_ENOENT, "there is no region '%s'; see 'meerkatctl region status'",
			mk_cmd_arg(c, "region"));
	if (from != to && !region_is_reachable(from))
		return mk_cmd_fail(c, -MK_EAGAIN, "%s has not moved: its region %s can't be reached",
			mk_jid_full(user), name_of(st, from));
	if (from == to && mk_region_account_exists(st, user) == MK_AUTH_UNKNOWN)
		return mk_cmd_fail(c, -MK_ENOENT, "%s has not moved: there is no such account",
			mk_jid_full(user));
	put_u8(&w, to);
	put_str(&w, mk_jid_bare(user));
	put_u8(&w, mk_cmd_asked_by(c)->is_token);
	if (from != to)
		r = rpc_call(st, from, "move", writer_str(&w), &reply, MOVE_MS);
	mk_buf_free(&w);
	if (r < 0 && reply.n != 0)
		return mk_cmd_fail(c, r, "%s has not moved: %.*s", mk_jid_full(user), (int)reply.n, reply.p);
	if (r < 0)
		return mk_cmd_fail(c, -MK_EAGAIN, "region %s does not answer; a move that it has begun ends "
			"by itself, and 'meerkatctl region where' then tells the outcome", name_of(st, from));
	in = reader_of(reply);
	mk_cmd_str(c, "account", mk_jid_full(user));
	mk_cmd_str(c, "from", name_of(st, from));
	mk_cmd_str(c, "to", name_of(st, to));
	mk_cmd_int(c, "rows", (int64_t)get_u64(&in));
	mk_cmd_int(c, "bytes", (int64_t)get_u64(&in));
	return 0;
}

static const struct mk_arg move_args[] = {
	{ "account", MK_ARG_JID, false, "the account" },
	{ "region", MK_ARG_TEXT, false, "its new home" }, { 0 }
};
const struct mk_command move_command = { .size = sizeof move_command, .name = "region move",
	.doc = "Moves an account to another region, with all its data.", .args = move_args, .run = run_move,
	.place = MK_CMD_HERE, .rest = "POST /regions/{region}/accounts",
	.result = "account, from, to, rows:int, bytes:int" };

int move_start(struct mk_inst *i)
{
	int r = move_state_start(i);

	rpc_serve("move", serve_move);
	rpc_serve("move-hold", serve_hold);
	rpc_serve("move-clear", serve_clear);
	rpc_serve("move-rows", serve_rows);
	rpc_serve("move-ready", serve_ready);
	rpc_serve("move-end", serve_end);
	rpc_serve("move-stage", serve_stage);
	rpc_serve("move-serial", serve_serial);
	return r < 0 ? r : mk_every(i, RESUME_MS, resume);
}
