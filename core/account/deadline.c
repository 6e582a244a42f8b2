/*
 * account/deadline.c - until when a node of a cluster trusts what it remembers about accounts
 *
 * The cluster moves the deadline forward for as long as this node misses no change. Any thread.
 */
#include <meerkat/server.h>
#include <stdatomic.h>

#include "account/account.h"
#include "base/ban.h"

static _Atomic mk_usec deadline, last_refresh;

void mk_accounts_note_refresh(mk_usec began)
{
	mk_usec last = atomic_load(&last_refresh);

	while (last < began && !atomic_compare_exchange_weak(&last_refresh, &last, began))
		;
}

mk_usec mk_accounts_last_refresh(void) { return atomic_load(&last_refresh); }

void mk_logins_accept_until(mk_usec until) { atomic_store(&deadline, until); }

bool mk_logins_are_refused(void)
{
	mk_usec until = atomic_load_explicit(&deadline, memory_order_relaxed);

	return until != 0 && mk_now_usec() > until;
}
