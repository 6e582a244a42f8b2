/*
 * check/capacity.c - whether storage limits the server, and which setting helps
 */
#include "check/checks.h"

#include "loop/worker.h"
#include "store/capacity.h"
#include "base/ban.h"

#define RECENT_USEC (600 * INT64_C(1000000))

static const char *follow_workers(struct mk_check *c, const struct mk_store_capacity *s)
{
	return mk_arena_printf(c->arena, "set storage.backends.%s.threads to 0, and restart", s->name);
}

static const char *write_faster(struct mk_check *c, const struct mk_store_capacity *s, unsigned threads)
{
	if (!s->has_several_writers)
		return "give it a faster disk or machine, or move to PostgreSQL or MariaDB";
	if (s->threads < threads && s->connections <= s->threads + 2)
		return follow_workers(c, s);
	return mk_arena_printf(c->arena,
		"raise storage.backends.%s.connections if the database has capacity left, or else give it a "
		"larger machine",
		s->name);
}

void mk_check_capacity(struct mk_check *c)
{
	const unsigned threads = mk_threads_for_workers(mk_worker_count);
	struct mk_store_capacity s;

	for (unsigned k = 0; mk_store_capacity(k, &s); k++) {
		bool is_small = s.threads < threads && mk_worker_count > 4;

		if (s.lag != 0)
			mk_check_report(c, MK_CHECK_WARNING, "storage", s.name, write_faster(c, &s, threads),
				"limits the server: messages wait to be written, and it has been "
				"behind for %lld s",
				(long long)(s.lag / 1000000));
		else if (is_small && s.congested_at != 0 && mk_now_usec() - s.congested_at < RECENT_USEC)
			mk_check_report(c, MK_CHECK_WARNING, "storage", s.name, follow_workers(c, &s),
				"limits the server: requests have lately waited over a second for one of "
				"its %u threads",
				s.threads);
		else if (is_small && s.connections != 0)
			mk_check_report(c, MK_CHECK_OK, "storage", s.name, follow_workers(c, &s),
				"keeps up so far, but has only %u threads for %u workers", s.threads,
				mk_worker_count);
	}
}
