/*
 * account/person_round.c - asks the outside sources about their people every few minutes
 *
 * One node walks a domain's records, and asks in batches. Whoever seems to have changed is asked about again,
 * alone, before anything is done. Each node also makes sure that its sessions' accounts have a record. A
 * timer of worker 0 starts the job, which has a thread of its own because a source may be slow.
 */
#include <meerkat/array.h>
#include <meerkat/table_home.h>

#include "account/inner.h"
#include "account/person.h"
#include "base/cluster_ops.h"
#include "plugin/async.h"
#include "session/session.h"
#include "session/walk.h"
#include "store/cursor.h"
#include "store/store.h"
#include "base/ban.h"

#define FIRST_MS 60000
#define PERIOD_MS 180000
#define ROUNDS_PER_HOUR 20
#define BATCH 512
#define IN_USE_DAYS 2

static const struct mk_column columns[] = {
	[MK_DOUBT_DOMAIN] = { "domain", MK_TEXT, MK_COL_PARTITION },
	[MK_DOUBT_PEOPLE] = { "people", MK_INT, 0 },
	[MK_DOUBT_MISSING] = { "missing", MK_INT, 0 },
	[MK_DOUBT_REPLACED] = { "replaced", MK_INT, 0 },
	{ 0 },
};
const struct mk_table mk_person_doubt_table = { .size = sizeof mk_person_doubt_table,
	.version = 1,
	.name = "person_doubt",
	.columns = columns,
	.needs = MK_NEEDS(0),
	.traits = MK_HOME_REGION };

static _Atomic unsigned round_count;

struct accounts {
	struct mk_jid **v;
	size_t n;
};

static void accounts_add(struct accounts *a, const struct mk_jid *user)
{
	MK_PUSH(a->v, a->n) = mk_jid_ref(user);
}

static void accounts_clear(struct accounts *a)
{
	while (a->n != 0)
		mk_jid_unref(&a->v[--a->n]);
	mk_free(a->v);
	a->v = NULL;
}

/* Then a wrong setting or a rebuilt directory is the likelier cause. */
static bool are_too_many(size_t leavers, size_t people)
{
	return leavers > 10 && leavers > people / 5;
}

static int update(struct mk_store *st, const struct mk_jid *user, unsigned flags,
	struct mk_person_result *out)
{
	MK_SCRATCH(st);

	return mk_is_cancelled() ? -MK_EAGAIN : mk_person_update(st, user, flags, out);
}

/* ---- the records of a domain ----------------------------------------------------------------- */

struct round {
	struct mk_store *st;
	struct mk_str domain;
	size_t people, unanswered;         /* of those who are not suspended */
	struct accounts missing, replaced; /* likewise */
	struct accounts suspended;         /* whose suspension gets another reason */
};

/*
 * A source without states takes a request for each person, so it is asked only about accounts in use. Former
 * staff add up over the years, so they are asked about once an hour. A login checks all of these at once.
 */
static bool is_due(const struct mk_dispatch *d, const struct mk_jid *user, const struct mk_person_record *r)
{
	if (mk_person_dispatch(user) == NULL)
		return false;
	if (!mk_source_has_states(mk_source_named(d, r->source)))
		return mk_person_was_seen(r, IN_USE_DAYS);
	return !mk_account_is_suspended(user) || mk_person_was_seen(r, IN_USE_DAYS) ||
		(mk_jid_hash(user) + round_count) % ROUNDS_PER_HOUR == 0;
}

static void take(struct round *x, const struct mk_lookup *l)
{
	const struct mk_jid *user = l->person.user;
	const enum mk_standing s = mk_person_standing(l);
	const bool is_suspended = mk_account_is_suspended(user);
	struct mk_person_result result;

	x->people += !is_suspended;
	x->unanswered += !is_suspended && l->has_failed && s == MK_STANDING_UNDECIDED;
	if (!mk_person_has_changed(l))
		return;
	if (s != MK_STANDING_MISSING && s != MK_STANDING_REPLACED)
		update(x->st, user, 0, &result); /* the next round repeats a failure */
	else if (is_suspended)
		accounts_add(&x->suspended, user);
	else
		accounts_add(s == MK_STANDING_MISSING ? &x->missing : &x->replaced, user);
}

static void ask_batch(struct round *x, const struct mk_row *rows, uint32_t n)
{
	MK_SCRATCH(x->st);
	const struct mk_dispatch *d = mk_dispatch_of_domain(x->domain);
	struct mk_lookup *all = mk_arena_alloc(mk_store_arena(x->st), n * sizeof *all);
	struct accounts users = { 0 };

	for (uint32_t k = 0; d != NULL && k < n; k++) {
		const struct mk_person_record r = mk_person_record_of(rows[k].v);
		struct mk_jid *user = NULL;

		if (mk_jid_make(mk_value_str(&rows[k].v[1]), x->domain, MK_STR_NONE, &user) == 0 &&
			is_due(d, user, &r)) {
			all[users.n] = (struct mk_lookup){ .person.user = user, .record = r };
			accounts_add(&users, user);
		}
		mk_jid_unref(&user);
	}
	if (users.n != 0)
		mk_people_ask(d, x->st, all, (uint32_t)users.n);
	for (size_t k = 0; k < users.n; k++)
		take(x, &all[k]);
	accounts_clear(&users);
}

static void round_clear(struct round *x)
{
	x->people = x->unanswered = 0;
	accounts_clear(&x->missing);
	accounts_clear(&x->replaced);
	accounts_clear(&x->suspended);
}

static int walk(struct round *x)
{
	struct mk_cursor c = { .table = &mk_person_table, .domain = x->domain, .first_page = BATCH };

	round_clear(x);
	MK_EACH_PAGE(page, x->st, &c)
		for (uint32_t at = 0; at < page->n; at += BATCH)
			ask_batch(x, page->row + at, page->n - at < BATCH ? page->n - at : BATCH);
	return c.status == MK_STORE_OK ? 0 : -MK_EAGAIN;
}

/* For `check` on any node. */
static int store_doubt(const struct round *x, bool has_doubt)
{
	const struct mk_value row[] = { mk_text(x->domain), mk_int((int64_t)x->people),
		mk_int((int64_t)x->missing.n), mk_int((int64_t)x->replaced.n) };
	struct mk_row old;
	enum mk_store_status s = mk_get(x->st, &mk_person_doubt_table, row, &old);

	if (has_doubt && s == MK_STORE_NOTFOUND)
		mk_log(NULL, MK_ERROR, "too many people are missing or replaced, so nobody is suspended",
			"domain=%.*s people=%zu missing=%zu replaced=%zu", (int)x->domain.n, x->domain.p,
			x->people, x->missing.n, x->replaced.n);
	if (has_doubt)
		s = mk_put(x->st, &mk_person_doubt_table, row, MK_ANY);
	else if (s == MK_STORE_OK)
		s = mk_delete(x->st, &mk_person_doubt_table, row);
	return s <= MK_STORE_NOTFOUND ? 0 : -MK_EAGAIN;
}

/* Empties the list. Returns whether all have succeeded. */
static bool update_all(struct mk_store *st, struct accounts *a, unsigned flags)
{
	struct mk_person_result result;
	bool ok = true;

	for (size_t k = 0; k < a->n; k++)
		ok &= update(st, a->v[k], flags, &result) == 0;
	accounts_clear(a);
	return ok;
}

static size_t leavers_of(const struct round *x)
{
	return x->missing.n + x->replaced.n;
}

static int conclude(struct round *x, enum mk_round_mode mode)
{
	const size_t leavers = leavers_of(x);
	bool ok = x->unanswered == 0;

	if (mode == MK_ROUND_CONFIRM_REPLACED) {
		ok &= update_all(x->st, &x->replaced, MK_UPDATE_CONFIRM);
	} else if (mode == MK_ROUND_SUSPEND_ALL || !are_too_many(leavers + x->unanswered, x->people)) {
		ok &= update_all(x->st, &x->missing, MK_UPDATE_SUSPEND);
		ok &= update_all(x->st, &x->replaced, MK_UPDATE_SUSPEND);
		ok &= update_all(x->st, &x->suspended, MK_UPDATE_SUSPEND);
	}
	/* During an outage, the last report stays. */
	if (!are_too_many(x->unanswered, x->people))
		ok &= store_doubt(x, are_too_many(leavers_of(x), x->people)) == 0;
	return ok ? (int)(leavers - leavers_of(x)) : -MK_EAGAIN;
}

int mk_people_follow(struct mk_store *st, struct mk_str domain, enum mk_round_mode mode)
{
	struct round x = { .st = st, .domain = domain };
	int r = walk(&x);

	/* If the directory broke late in the walk, only a second one sees how many it has lost. */
	if (r == 0 && leavers_of(&x) != 0 && !are_too_many(leavers_of(&x), x.people))
		r = walk(&x);
	if (r == 0)
		r = conclude(&x, mode);
	round_clear(&x);
	return r;
}

static int follow_domain(void *, struct mk_store *st, struct mk_str domain)
{
	const struct mk_inst *i = mk_outside_source(mk_dispatch_of_domain(domain));

	if (i != NULL && (mk_cluster == NULL || mk_cluster->runs_shared_timers(i)))
		mk_people_follow(st, domain, MK_ROUND_CAREFUL);
	return 0;
}

/* ---- this node's sessions, which may be days old, or older than the records ------------------- */

static bool add_if_online(struct mk_entity *e, void *accounts)
{
	if (e->sessions != NULL && mk_person_dispatch(e->jid) != NULL)
		accounts_add(accounts, e->jid);
	return true;
}

static void add_online(struct mk_worker *, void *accounts)
{
	mk_entities_slice(mk_call_cursor(), add_if_online, accounts);
}

static bool may_be_guest(const struct mk_jid *user)
{
	const struct mk_dispatch *d = mk_dispatch_of_user(user);

	for (uint32_t k = 0; d != NULL && k < d->mech_count; k++)
		if (d->mechs[k].m->flags & MK_MECH_ANONYMOUS)
			return true;
	return false;
}

/* Returns 1 if she has no record and no source knows her, or else 0 or -MK_EAGAIN. */
static int record_session(struct mk_store *st, const struct mk_jid *user)
{
	MK_SCRATCH(st);
	struct mk_person_result result;
	struct mk_person_record r;

	if (mk_is_cancelled() || mk_person_read(st, user, &r) < 0)
		return -MK_EAGAIN;
	if (mk_person_was_seen(&r, 1) ||
		mk_source_has_states(mk_source_named(mk_dispatch_of_user(user), r.source)))
		return 0;
	if (mk_person_update(st, user, MK_UPDATE_SEEN, &result) < 0)
		return -MK_EAGAIN;
	return !r.exists && !result.is_known && !may_be_guest(user);
}

static void record_sessions(struct mk_store *st)
{
	static unsigned next_round;
	struct accounts online = { 0 }, unknown = { 0 };
	size_t failures = 0;

	if (round_count < next_round)
		return;
	mk_workers_call(add_online, &online);
	for (size_t k = 0; k < online.n && failures <= 10; k++) {
		const int r = record_session(st, online.v[k]);

		failures += r < 0;
		if (r > 0)
			accounts_add(&unknown, online.v[k]);
	}
	/* They left before the upgrade, or their source hides names. Only the latter can come back. */
	if (unknown.n != 0 && failures == 0 && !are_too_many(unknown.n, online.n))
		mk_account_end_here(unknown.v, unknown.n, "reset", "log in again", NULL);
	/* In the first hours after an upgrade, sessions may still arrive from older nodes. */
	const unsigned hours = round_count < 6 * ROUNDS_PER_HOUR ? 1 : 12;

	next_round = round_count + (failures != 0 ? 1 : hours * ROUNDS_PER_HOUR);
	accounts_clear(&online);
	accounts_clear(&unknown);
}

/* ---- the timer ------------------------------------------------------------------------------- */

static struct mk_pool *pool;
static struct mk_wtimer timer;
static _Atomic bool is_stopped;

static bool must_end(const void *arg)
{
	return is_stopped || mk_inst_is_overdue(arg);
}

static void run(struct mk_job *, void *st)
{
	mk_people_may_wait = true;
	mk_cancel = (struct mk_cancel){ must_end, NULL };
	mk_store_each_domain(st, &mk_person_table, follow_domain, NULL);
	record_sessions(st);
	round_count++;
	mk_store_job_end(st);
}

static void submit(struct mk_wtimer *t);

static void done(struct mk_job *)
{
	if (!is_stopped)
		mk_wtimer_start(&timer, PERIOD_MS, submit);
}

static void submit(struct mk_wtimer *)
{
	static struct mk_job job;

	job = (struct mk_job){ .run = run, .done = done };
	mk_pool_submit(pool, &job);
}

static void set_timer(struct mk_worker *w, void *)
{
	if (w->index == 0 && is_stopped)
		mk_wtimer_stop(&timer);
	else if (w->index == 0)
		mk_wtimer_start(&timer, FIRST_MS, submit);
}

static void begin(void)
{
	pool = mk_store_pool_new("people", 1);
	mk_workers_call(set_timer, NULL);
}

void mk_people_start(void)
{
	mk_on_first_outside_source = begin;
	if (mk_has_outside_sources)
		begin();
}

void mk_people_stop(void)
{
	is_stopped = true;
	if (pool != NULL)
		mk_workers_call(set_timer, NULL);
}

void mk_people_free(void)
{
	if (pool != NULL)
		mk_pool_free(&pool);
}
