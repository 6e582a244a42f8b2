/*
 * account/login.c - the hook login_failed (meerkat/hook.h)
 *
 * Handlers are called directly, on the caller's worker. Holds no state.
 */
#include "account/inner.h"

#include "loop/worker.h"
#include "base/ban.h"

void mk_raise_login_failed(const struct mk_ev_login *given)
{
	struct mk_ev_login ev = { 0 };
	const struct mk_dispatch *d = NULL;

	if (!mk_hook_is_used(MK_HOOK_login_failed))
		return;
	mk_assert(mk_self != NULL);
	memcpy(&ev, given, given->size < sizeof ev ? given->size : sizeof ev);
	ev.size = sizeof ev;
	if (ev.domain.n != 0)
		d = mk_dispatch_of_domain(ev.domain);
	mk_dispatch_notify(d != NULL ? d : mk_dispatch_global(), MK_HOOK_login_failed, &ev);
}
