/*
 * pgsql/standby.c - sends no further writes while commits wait for a synchronous standby
 *
 * Neither statement_timeout nor a closed socket ends that wait, so each write that times out would leave a
 * process behind. Cancelling it is no cure: that makes the rows visible without a second copy, and a repeated
 * append, which then finds them, would report them as durable.
 */
#include "pgsql.h"

static void read_flag(void *arg, unsigned index, const PGresult *r)
{
	(void)index;
	*(bool *)arg = PQntuples(r) > 0;
}

enum mk_store_status standby_is_awaited(struct mk_backend_conn *c, bool *out)
{
	if (!trip_begin(c, TRIP_OTHER, 1))
		return MK_STORE_RETRY;
	trip_text(c, "SELECT 1 FROM pg_catalog.pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = "
		"session_user AND query_start < clock_timestamp() - interval '1 s' LIMIT 1", 0, NULL);
	return trip_end(c, END_READS, read_flag, out);
}

bool standby_admits(struct mk_backend_conn *c, enum trip kind)
{
	unsigned unanswered = c->db->unanswered;
	bool is_awaited = false;

	c->is_held_back = false;
	if (unanswered == 0 || c->is_open || !trip_may_write(kind))
		return true;
	/* A role that may not read the view must still be able to write. */
	if (standby_is_awaited(c, &is_awaited) != MK_STORE_OK && c->lost)
		return false;
	if (!is_awaited)
		atomic_compare_exchange_strong(&c->db->unanswered, &unanswered, 0);
	c->is_held_back = is_awaited;
	return !is_awaited;
}
