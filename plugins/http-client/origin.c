/*
 * http-client/origin.c - circuit breakers and Retry-After, by origin and share
 *
 * An entry is made at the first failure, so a healthy origin costs no memory.
 */
#include "origin.h"

#include <meerkat/backoff.h>
#include <meerkat/hash.h>

#define ENTRIES_MAX 10000
#define OPEN_FIRST_MS 1000
#define OPEN_MAX_MS 10000
#define UNAVAILABLE_MAX 5              /* responses 502 to 504 in a row that open the breaker */

struct origin {
	struct mk_map_item item;
	struct mk_list node;
	struct mk_breaker *breaker;
	mk_usec held_until;
	unsigned unavailable;
	uint64_t last_share;           /* hash of the one whose request has failed last */
	char key[];
};

void origins_init(struct origins *all)
{
	*all = (struct origins){ 0 };
	mk_list_init(&all->by_age);
}

static void forget_oldest(struct origins *all)
{
	struct origin *o = MK_CONTAINER(all->by_age.next, struct origin, node);

	mk_list_remove(&o->node);
	mk_map_remove(&all->by_key, &o->item.node);
	mk_breaker_free(&o->breaker);
	mk_free(o);
}

void origins_fini(struct origins *all)
{
	while (all->by_key.count != 0)
		forget_oldest(all);
	mk_map_fini(&all->by_key);
}

static struct mk_str key_of(struct request *r, bool is_shared)
{
	const char *key = is_shared || *r->q.share == '\0' ? r->origin
		: mk_arena_printf(r->arena, "%s %s", r->origin, r->q.share);

	return (struct mk_str){ key, strlen(key) };
}

static struct origin *find(struct origins *all, struct request *r, bool is_shared)
{
	if (all->by_key.count == 0)
		return NULL;
	return MK_MAP_GET(&all->by_key, key_of(r, is_shared), struct origin, item);
}

static struct origin *find_or_add(struct origins *all, struct request *r, bool is_shared)
{
	struct origin *o = find(all, r, is_shared);

	if (o == NULL) {
		struct mk_str key = key_of(r, is_shared);

		if (all->by_key.count >= ENTRIES_MAX)
			forget_oldest(all);
		o = mk_alloc(sizeof *o + key.n + 1);
		memcpy(o->key, key.p, key.n);
		o->breaker = mk_breaker_new(OPEN_FIRST_MS, OPEN_MAX_MS);
		mk_map_add(&all->by_key, &o->item, mk_strz(o->key));
	}
	mk_list_remove(&o->node);
	mk_list_push(&all->by_age, &o->node);
	return o;
}

static bool has_shared_breaker(const struct request *r)
{
	return r->q.flags & MK_HTTP_CLIENT_SHARED_BREAKER;
}

/* ---- Retry-After ------------------------------------------------------------------------- */

/* A 429 may be about one user, so it holds only that share: otherwise one user could lock out all.
 * After a 503, the policy's delay is for the retry of that request alone. */
void origin_hold(struct origins *all, struct request *r)
{
	int64_t wanted_ms = r->res.status == 429 ? r->res.retry_after_ms : r->asked_ms;
	int64_t ms = wanted_ms < HOLD_MAX_MS ? wanted_ms : HOLD_MAX_MS;
	mk_usec until = mk_now_usec() + ms * 1000;
	struct origin *o;

	if (ms == 0 || (r->res.status != 429 && r->res.status != 503))
		return;
	o = find_or_add(all, r, r->res.status == 503 && has_shared_breaker(r));
	if (o->held_until < until)
		o->held_until = until;
}

int64_t origin_held_ms(struct origins *all, struct request *r)
{
	const struct origin *own = find(all, r, false), *shared = find(all, r, has_shared_breaker(r));
	mk_usec until = own != NULL ? own->held_until : 0, now = mk_now_usec();

	if (shared != NULL && shared->held_until > until)
		until = shared->held_until;
	return until > now ? (until - now + 999) / 1000 : 0;
}

/* ---- the circuit breaker ----------------------------------------------------------------- */

int64_t origin_admit(struct origins *all, struct request *r, int64_t timeout_ms, size_t active)
{
	const bool is_exempt = (r->q.flags & MK_HTTP_CLIENT_NO_BREAKER) ||
		((r->q.flags & MK_HTTP_CLIENT_LATE_BREAKER) && active < r->q.max_active / 2);
	const struct origin *o = is_exempt ? NULL : find(all, r, has_shared_breaker(r));

	r->started = mk_now_usec();
	if (o == NULL || mk_breaker_allow(o->breaker, timeout_ms, &r->started))
		return 0;
	return mk_breaker_wait_ms(o->breaker) + 1;
}

/* A request that spent most of its time in our own queue says nothing about the origin. */
static bool had_too_little_time(const struct request *r)
{
	return r->res.error == -MK_ETIMEOUT && r->started - r->created > r->deadline - r->started;
}

/* Counts a failure. True: the origin is taken to be down. */
static bool count_failure(struct origin *o, const struct request *r, bool has_no_response)
{
	if (!(r->q.flags & MK_HTTP_CLIENT_LATE_BREAKER))
		return has_no_response || ++o->unavailable >= UNAVAILABLE_MAX;
	const uint64_t share = mk_fnv64(MK_FNV64_INIT, mk_strz(r->q.share));

	o->unavailable += share != o->last_share;
	o->last_share = share;
	return o->unavailable >= UNAVAILABLE_MAX;
}

void origin_report(struct origins *all, struct request *r)
{
	const struct mk_http_client_response *res = &r->res;
	bool is_down = res->error == -MK_EIO || res->error == -MK_ETIMEOUT;
	bool is_shared = has_shared_breaker(r), is_about_all = is_shared || *r->q.share == '\0';
	struct origin *o;

	if (r->q.flags & MK_HTTP_CLIENT_NO_BREAKER || had_too_little_time(r))
		return;
	if (is_down || (res->status >= 502 && res->status <= 504)) {
		o = find_or_add(all, r, is_shared);
		if (count_failure(o, r, is_down)) {
			o->unavailable = UNAVAILABLE_MAX;      /* so that a probe with 503 fails */
			if (mk_breaker_failed(o->breaker, r->started))
				mk_log(r->caller, is_about_all ? MK_WARN : MK_INFO,
					"the web server does not answer", "url=%s reason=%s", r->origin,
					is_down ? res->reason
					: mk_arena_printf(r->arena, "status %d", res->status));
		}
	} else if (res->status != 0 && (o = find(all, r, is_shared)) != NULL) {
		o->unavailable = 0;
		if (mk_breaker_succeeded(o->breaker, r->started))
			mk_log(r->caller, is_about_all ? MK_NOTICE : MK_INFO, "the web server is back",
				"url=%s", r->origin);
	}
}
