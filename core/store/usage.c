/*
 * store/usage.c - backends with a size limit: their metrics, and warnings before and when they are full
 *
 * Called after each call of a backend; any thread.
 */
#include "store/inner.h"

#include <meerkat/full.h>

#include "base/log.h"
#include "base/metric.h"
#include "base/ban.h"

#define WARN_PERCENT  80
#define CLEAR_PERCENT 75               /* below this, the next rise warns again */

void mk_usage_open(struct mk_store_backend *b, const char *label)
{
	if (b->be->usage == NULL)
		return;
	b->metric_bytes = mk_metric_id("meerkat_storage_used_bytes",
		"Size of a database that has a size limit", MK_GAUGE, label);
	b->metric_limit = mk_metric_id("meerkat_storage_limit_bytes",
		"Size at which that database takes no more rows", MK_GAUGE, label);
}

static void read_usage(struct mk_store_backend *b)
{
	uint64_t bytes = 0, limit = 0;

	b->be->usage(b->db, &bytes, &limit);
	mk_metric_set(b->metric_bytes, (int64_t)bytes);
	mk_metric_set(b->metric_limit, (int64_t)limit);
	if (limit == 0 || bytes * 100 < limit * CLEAR_PERCENT)
		atomic_store(&b->is_nearly_full, false);
	else if (bytes * 100 >= limit * WARN_PERCENT && !atomic_exchange(&b->is_nearly_full, true))
		mk_log(b->inst, MK_WARN, "a storage backend is nearly full; raise its limit, delete old "
			"messages, or move the archive to another backend",
			"backend=%s bytes=%llu limit=%llu", b->name, (unsigned long long)bytes,
			(unsigned long long)limit);
}

uint64_t mk_partition_bytes(const struct mk_table *t)
{
	const struct mk_table_info *i = mk_table_find(t);

	return i != NULL ? i->backend->be->partition_bytes : 0;
}

bool mk_usage_is_full(const struct mk_store_backend *b)
{
	uint64_t bytes = 0, limit = 0;

	if (b->be->usage != NULL)
		b->be->usage(b->db, &bytes, &limit);
	return limit != 0 ? bytes >= limit : atomic_load(&b->is_full);
}

bool mk_storage_is_full(void)
{
	for (unsigned k = 0; k < mk_store_backend_count(); k++)
		if (mk_usage_is_full(mk_store_backend_at(k)))
			return true;
	return false;
}

enum mk_store_status mk_usage_note(struct mk_store_backend *b, enum mk_store_op op, enum mk_store_status s)
{
	if (b->be->usage != NULL)
		read_usage(b);
	if (op == MK_OP_APPEND)
		atomic_store(&b->is_read_only, s == MK_BACKEND_READ_ONLY);
	if (op == MK_OP_APPEND || op == MK_OP_WRITE)
		atomic_store(&b->refuses_writes, s == MK_BACKEND_READ_ONLY);
	if (s == MK_BACKEND_READ_ONLY) {
		mk_metric_bump(b->metric_failures, 1);
		return MK_STORE_RETRY;
	}
	if (s == MK_BACKEND_FULL) {
		mk_usec now = mk_now_usec(), last = atomic_load(&b->full_logged_at);

		if (op == MK_OP_APPEND)
			atomic_store(&b->is_full, true);
		if ((last == 0 || now - last >= 60 * INT64_C(1000000)) &&
		    atomic_compare_exchange_strong(&b->full_logged_at, &last, now))
			mk_log(b->inst, MK_ERROR, "a storage backend is full: writes fail, and messages "
				"wait until there is room", "backend=%s", b->name);
		return MK_STORE_RETRY;
	}
	if (op == MK_OP_APPEND)
		atomic_store(&b->is_full, false);
	return s;
}
