/*
 * main/retention_clock.c - loads and stores the retention clock, and logs its leaps
 *
 * All nodes write one row. While a node whose clock has not leapt keeps writing it, the others take its
 * time, and begin their wait anew. So one node's wrong clock deletes nothing, however long it lasts.
 */
#include "main/retention_clock.h"

#include <meerkat/table_home.h>
#include "base/log.h"
#include "base/retention.h"
#include "base/uid.h"
#include "ctl/cmd.h"
#include "store/store.h"
#include "base/ban.h"

#define TICK_MS  60000
#define STORE_MS (10 * TICK_MS)        /* during a wait: at each tick           */

enum { SCOPE, TIME, LEAP, WAITED };
static const struct mk_column columns[] = {
	[SCOPE] = { "scope", MK_TEXT, MK_COL_PARTITION },      /* always "*"    */
	[TIME] = { "time_ms", MK_INT, 0 },
	[LEAP] = { "leap_ms", MK_INT, 0 },
	[WAITED] = { "waited_ms", MK_INT, 0 },
	{ NULL, 0, 0 }
};
const struct mk_table mk_retention_table = { .size = sizeof mk_retention_table, .version = 1,
	.name = "retention_clock", .columns = columns, .needs = MK_NEEDS(0), .traits = MK_HOME_REGION };

/* The timer on worker 0 and the job take turns. */
static struct mk_wtimer timer;
static struct mk_job job;
static struct mk_retention stored;     /* as this node has last read or written it */
static bool was_waiting;

static enum mk_store_status read_row(struct mk_store *st, struct mk_retention *out)
{
	const struct mk_value scope = mk_textz("*");
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &mk_retention_table, &scope, &row);

	if (s == MK_STORE_OK)
		*out = (struct mk_retention){ row.v[TIME].as.i, row.v[LEAP].as.i, row.v[WAITED].as.i };
	return s;
}

void mk_retention_load(struct mk_store *st)
{
	enum mk_store_status s = read_row(st, &stored);

	if (s == MK_STORE_OK)
		mk_retention_set(stored);
	else if (mk_uid_last_run_ms() != 0)
		mk_retention_set((struct mk_retention){ .time_ms = mk_uid_last_run_ms() });
	if (s != MK_STORE_OK && s != MK_STORE_NOTFOUND)
		mk_log(NULL, MK_WARN, "the retention clock can't be read from storage", NULL);
}

/* After a failure, the next tick tries again. */
static void store(struct mk_job *, void *st)
{
	const struct mk_retention own = mk_retention_get();
	const struct mk_value row[] = { mk_textz("*"), mk_int(own.time_ms), mk_int(own.leap_ms),
		mk_int(own.waited_ms) };
	struct mk_retention found;

	if (own.leap_ms != 0 && read_row(st, &found) == MK_STORE_OK && found.leap_ms == 0 &&
	    found.time_ms != stored.time_ms)
		mk_retention_set(stored = found);
	else if (mk_put(st, &mk_retention_table, row, MK_ANY) == MK_STORE_OK)
		stored = own;
	mk_store_job_end(st);
}

static void log_change(const struct mk_retention *own)
{
	char time[32];

	mk_time_format(time, own->time_ms);
	if (own->leap_ms != 0)
		mk_log(NULL, MK_WARN, "the clock has leapt, or the server was off for long; nothing is "
			"deleted by the new time until it has held for 24 hours of running",
			"old_time=%s leap_seconds=%lld", time, (long long)own->leap_ms / 1000);
	else
		mk_log(NULL, MK_NOTICE, "retention follows the system clock again", NULL);
}

static void tick(struct mk_wtimer *t);

static void await_tick(struct mk_job *)
{
	mk_wtimer_start(&timer, TICK_MS, tick);
}

static void tick(struct mk_wtimer *)
{
	const struct mk_retention own = mk_retention_get();
	const bool is_waiting = own.leap_ms != 0;

	if (is_waiting != was_waiting)
		log_change(&own);
	was_waiting = is_waiting;
	job = (struct mk_job){ .run = store, .done = await_tick };
	if (is_waiting || stored.leap_ms != 0 || own.time_ms - stored.time_ms >= STORE_MS)
		mk_pool_submit(mk_cmd_pool, &job);
	else
		await_tick(NULL);
}

static void begin(struct mk_worker *w, void *)
{
	if (w->index == 0)
		tick(NULL);
}

void mk_retention_keep(void) { mk_workers_call(begin, NULL); }
