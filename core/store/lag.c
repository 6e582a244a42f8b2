/*
 * store/lag.c - see lag.h
 */
#include "store/lag.h"

#include "base/log.h"
#include "base/metric.h"
#include "loop/job_wait.h"
#include "store/capacity.h"
#include "base/ban.h"

#define SECOND INT64_C(1000000)
#define BEHIND_USEC (5 * SECOND)
#define EVEN_USEC (2 * SECOND)

void mk_lag_open(struct mk_store_backend *b, const char *label)
{
	b->metric_lag = mk_metric_id("meerkat_storage_append_lag_seconds",
		"How long the oldest row had waited for write-behind at its last attempt to write, "
		"or for how long bulk senders have been slowed down",
		MK_GAUGE, label);
}

mk_usec mk_lag_of(const struct mk_store_backend *b)
{
	mk_usec since = b->append_since;

	return since != 0 ? mk_now_usec() - since : 0;
}

/* Admission keeps the queue short, so messages may wait at their senders instead. */
static mk_usec time_behind(const struct mk_store_backend *b)
{
	const mk_usec lag = mk_lag_of(b), since = b->queue->long_since, now = mk_now_usec();

	return since != 0 && now - since > lag ? now - since : lag;
}

void mk_lag_note(struct mk_store_backend *b, bool has_failed)
{
	mk_usec lag = time_behind(b), now = mk_now_usec();

	mk_metric_set(b->metric_lag, lag);
	/* The rows that have waited for an outage say nothing about the speed. */
	if (has_failed || lag < EVEN_USEC)
		b->append_late_since = 0;
	else if (b->append_late_since == 0)
		b->append_late_since = now;
	if (b->is_behind && lag < EVEN_USEC) {
		b->is_behind = false;
		mk_log(b->inst, MK_NOTICE, "a storage backend has caught up", "backend=%s", b->name);
	} else if (!b->is_behind && lag >= BEHIND_USEC && b->append_late_since != 0 &&
		now - b->append_late_since >= BEHIND_USEC - EVEN_USEC) {
		b->is_behind = true;
		mk_log(b->inst, MK_WARN,
			"a storage backend writes more slowly than messages arrive; "
			"'meerkatctl check' has advice",
			"backend=%s lag_seconds=%lld", b->name, (long long)(lag / SECOND));
	}
}

/* is_behind changes only when a batch ends, which can take long on a very slow database server. */
static bool is_limiting(const struct mk_store_backend *b)
{
	return b->open_until == 0 &&
		(b->is_behind ||
			(b->conns != NULL && !b->is_read_only && !mk_usage_is_full(b) &&
				mk_lag_of(b) >= 2 * BEHIND_USEC));
}

bool mk_store_capacity(unsigned index, struct mk_store_capacity *out)
{
	if (index >= mk_store_backend_count())
		return false;

	const struct mk_store_backend *b = mk_store_backend_at(index);

	*out = (struct mk_store_capacity){ .name = b->name,
		.threads = b->threads,
		.connections = b->conns != NULL ? mk_conns_limit(b->conns) : 0,
		.has_several_writers = (b->caps & MK_CAP_PARALLEL_APPEND) != 0,
		.lag = is_limiting(b) ? time_behind(b) : 0,
		.congested_at = b->pool != NULL ? mk_pool_congested_at(b->pool) : 0 };
	return true;
}
