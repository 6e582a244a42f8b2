/*
 * chat/recipients.c - remembers whose messages to whom have lately passed without an error
 *
 * Such a send need not wait for the recipient's side. An entry is about a pair, because who is told that a
 * name has no account depends on the sender. All host types share the table, and a newer pair may take the
 * place of an older one.
 */
#include "chat.h"

#include <stdatomic.h>

#define PLACES 65536
#define PERIOD_USEC UINT64_C(600000000)

static _Atomic uint64_t tags[PLACES];
static _Atomic uint64_t removals;

struct pair recipients_pair(const struct mk_jid *user, const struct mk_jid *with)
{
	const uint64_t hash = mk_jid_hash(user) * UINT64_C(0x9e3779b97f4a7c15) + mk_jid_hash(with);
	/* The pairs' periods end at different times. */
	const uint64_t period = ((uint64_t)mk_now_usec() + hash % PERIOD_USEC) / PERIOD_USEC;

	return (struct pair){ (hash >> 32) % PLACES, hash + period + atomic_load(&removals) };
}

bool recipients_has_passed(struct pair p)
{
	return atomic_load_explicit(&tags[p.place], memory_order_relaxed) == p.tag;
}

void recipients_note(struct pair p, bool has_passed)
{
	atomic_store_explicit(&tags[p.place], has_passed ? p.tag : 0, memory_order_relaxed);
}

void recipients_forget(struct mk_inst *, const struct mk_jid *)
{
	atomic_fetch_add(&removals, 1);
}
