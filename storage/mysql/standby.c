/*
 * mysql/standby.c - sends no further writes while commits wait for a semi-synchronous replica
 *
 * Only the replication's own timeout ends that wait. If it is long, each write that we give up would leave a
 * connection behind.
 */
#include "inner.h"

static void read_flag(void *arg, unsigned index, const struct answer *a)
{
	(void)index;
	*(bool *)arg = a->rows != NULL && mysql_fetch_row(a->rows) != NULL;
}

enum mk_store_status standby_is_awaited(struct mk_backend_conn *c, bool *out)
{
	if (!trip_begin(c, TRIP_OTHER, 1))
		return MK_STORE_RETRY;
	trip_text(c, "SELECT 1 FROM information_schema.processlist WHERE state LIKE "
		"'Waiting for semi-sync ACK%' AND time > 0 LIMIT 1", NULL);
	return trip_end(c, END_READS, read_flag, out);
}

bool standby_admits(struct mk_backend_conn *c, enum trip kind)
{
	unsigned unanswered = c->db->unanswered;
	bool is_awaited = false;

	c->is_held_back = false;
	if (unanswered == 0 || c->is_open || !trip_may_write(kind))
		return true;
	/* A user that may not read the view must still be able to write. */
	if (standby_is_awaited(c, &is_awaited) != MK_STORE_OK && c->lost)
		return false;
	if (!is_awaited)
		atomic_compare_exchange_strong(&c->db->unanswered, &unanswered, 0);
	c->is_held_back = is_awaited;
	return !is_awaited;
}
