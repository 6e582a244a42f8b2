/*
 * meerkat/rate.h - rate limits, counted in time windows
 */
#ifndef MK_RATE_H
#define MK_RATE_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/* A table of counters by key. It takes at most 16 MB. With more than about 200,000 keys at once, the
 * ones counted longest ago may be forgotten. All calls from any thread. */
struct mk_rate;
MK_API MK_MUST_USE struct mk_rate *mk_rate_new(void);
/*
 * Like mk_rate_new, but the cluster's nodes share the counts of tables with the same
 * name, such as "PLUGIN/HOST-TYPE". mk_rate_take does not wait for them, so attempts at several
 * nodes within the same moment can exceed the limit. A node knows only what was counted while it
 * was running and reachable.
 */
MK_API MK_MUST_USE struct mk_rate *mk_rate_new_shared(const char *name);
/* Clears *r, which may be NULL. */
MK_API void mk_rate_free(struct mk_rate **r);
/*
 * Counts one attempt for key, or in a global counter that is never evicted if key is NULL. Returns
 * false, without counting, if the key has reached max in its window, which starts at its first
 * attempt. max 0: no limit. now_ms is monotonic.
 */
MK_API bool mk_rate_take(struct mk_rate *r, const char *key, int64_t max, int64_t window_ms,
	int64_t now_ms);
/* Whether the key has reached max. It counts nothing, and is for limits on attempts that have failed. */
MK_API bool mk_rate_is_reached(struct mk_rate *r, const char *key, int64_t max, int64_t now_ms);
/*
 * mk_rate_take for a stanza, which counts at written_ms, its mk_stanza_time. So stanzas that were
 * written within the limit also pass if they arrive at once, after a cut between regions or a failover.
 * Those from before the key's current window are counted in windows of their own. Other nodes hear of a
 * stanza unless it is more than window_ms old.
 */
MK_API bool mk_rate_take_written(struct mk_rate *r, const char *key, int64_t max, int64_t window_ms,
	int64_t written_ms);
/* Makes the key for an IP address. IPv6 addresses are grouped by /64, since one customer has a whole
 * such network. IPv4-mapped addresses count as IPv4. */
#define MK_RATE_KEY 64
MK_API void mk_rate_key_of_address(char out[MK_RATE_KEY], const char *address);

MK_END_DECLS
#endif
