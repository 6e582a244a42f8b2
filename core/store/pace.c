/*
 * store/pace.c - see pace.h
 */
#include "store/pace.h"

#include <meerkat/hash.h>
#include <meerkat/jid.h>

#include "loop/worker.h"
#include "base/ban.h"

#define MESSAGE_BYTES 4096
#define BURST_USEC 100000    /* at least, since a stream that waits is asked only so often */
#define ACCOUNT_USEC 1000000 /* beyond the shortage, for mk_admission_slow_down */
#define BUCKET_BITS 12

struct pace {
	_Atomic uint32_t shortage;
	_Atomic mk_usec until;
};

_Atomic mk_usec mk_pace_until;
static struct pace of_all;
/* Senders may share a bucket, and a race only loses a few messages from it. */
static struct bucket {
	struct pace own;
	_Atomic mk_usec paid_until; /* his messages so far have used up the shares until then */
	_Atomic mk_usec period;     /* by which that was counted */
} buckets[1 << BUCKET_BITS];

static struct bucket *bucket_of(uint64_t sender)
{
	return &buckets[sender * UINT64_C(0x9e3779b97f4a7c15) >> (64 - BUCKET_BITS)];
}

static void set(struct pace *p, uint32_t shortage, mk_usec until)
{
	p->shortage = shortage < MK_SHORTAGE_MAX ? shortage : MK_SHORTAGE_MAX;
	p->until = until;
	for (mk_usec seen = mk_pace_until;
		seen < until && !atomic_compare_exchange_weak(&mk_pace_until, &seen, until);)
		;
}

static uint32_t get(const struct pace *p, mk_usec now)
{
	return now < p->until ? p->shortage : 0;
}

void mk_pace_all(uint32_t shortage, mk_usec duration)
{
	set(&of_all, shortage, mk_now_usec() + duration);
}

uint32_t mk_pace_of_all(void)
{
	return get(&of_all, mk_now_usec());
}

bool mk_admission_slow_down(const struct mk_jid *sender, uint32_t shortage)
{
	struct pace *p = &bucket_of(mk_hash_str(mk_jid_bare(sender)))->own;
	const mk_usec now = mk_now_usec(), duration = ACCOUNT_USEC + shortage * INT64_C(1000);

	if (p->until - now > duration / 2 && p->shortage >= shortage)
		return false;
	set(p, shortage, now + duration);
	return true;
}

/* The time that b's share must last, or 0. */
static mk_usec period_of(const struct bucket *b, mk_usec now)
{
	const uint32_t own = get(&b->own, now), all = get(&of_all, now);
	mk_usec until = mk_pace_until;

	if (until != 0 && now >= until)
		atomic_compare_exchange_strong(&mk_pace_until, &until, 0);
	return (own > all ? own : all) * INT64_C(1000);
}

/* It shrinks with the period, so that a sender does not wait for a shortage that has eased. */
static mk_usec debt_of(const struct bucket *b, mk_usec period, mk_usec now)
{
	const mk_usec debt = b->paid_until - now, charged = b->period;

	return debt <= 0 ? 0 : period < charged ? debt * period / charged : debt;
}

void mk_pace_charge(uint64_t sender, size_t bytes, uint32_t most)
{
	struct bucket *b = bucket_of(sender);
	const mk_usec now = mk_now_usec(), period = period_of(b, now);

	b->paid_until = now + debt_of(b, period, now) + period * (mk_usec)(1 + bytes / MESSAGE_BYTES) / most;
	b->period = period;
}

bool mk_pace_allows(uint64_t sender)
{
	const struct bucket *b = bucket_of(sender);
	const mk_usec now = mk_now_usec(), period = period_of(b, now);

	return debt_of(b, period, now) < (period > BURST_USEC ? period : BURST_USEC);
}
