/*
 * account/login.c - the hook login_failed (meerkat/hook.h), and login guards (meerkat/login.h)
 *
 * Handlers are called directly, on the caller's worker. Holds no state.
 */
#include <meerkat/login.h>
#include "account/inner.h"

#include <meerkat/credential.h>
#include <meerkat/svc/login-tokens.h>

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

struct attempt { const char *address, *mechanism, *name; uint32_t wait; };

static bool ask_guard(struct mk_inst *i, const void *fns, void *arg)
{
	const struct mk_login_guard_svc *guard = fns;
	struct attempt *a = arg;

	a->wait = guard->wait(i, a->address, a->mechanism, a->name);
	return a->wait == 0;
}

uint32_t mk_login_wait(const char *address, const char *mechanism, const char *name)
{
	struct attempt a = { address, mechanism, name, 0 };

	mk_service_each(NULL, MK_STR_NONE, MK_LOGIN_GUARD, 1, ask_guard, &a);
	return a.wait;
}

static bool notify_guard(struct mk_inst *i, const void *fns, void *arg)
{
	const struct mk_login_guard_svc *guard = fns;
	const struct attempt *a = arg;

	guard->succeeded(i, a->address, a->mechanism, a->name);
	return true;
}

void mk_login_succeeded(const char *address, const char *mechanism, const char *name)
{
	struct attempt a = { address, mechanism, name, 0 };

	mk_service_each(NULL, MK_STR_NONE, MK_LOGIN_GUARD, 1, notify_guard, &a);
}

struct sharing { const char *address; bool is_shared; };

static bool ask_whether_shared(struct mk_inst *i, const void *fns, void *arg)
{
	const struct mk_login_guard_svc *guard = fns;
	struct sharing *s = arg;

	s->is_shared = guard->is_shared != NULL && guard->is_shared(i, s->address);
	return !s->is_shared;
}

bool mk_login_address_is_shared(const char *address)
{
	struct sharing s = { address, false };

	mk_service_each(NULL, MK_STR_NONE, MK_LOGIN_GUARD, 1, ask_whether_shared, &s);
	return s.is_shared;
}

struct token { struct mk_str text; bool is_one; };

static bool ask_whether_token(struct mk_inst *i, const void *fns, void *arg)
{
	const struct mk_login_tokens_svc *tokens = fns;
	struct token *t = arg;

	t->is_one = tokens->claimed_user(i, mk_turn_arena(), t->text) != NULL;
	return !t->is_one;
}

bool mk_login_is_saved(struct mk_str domain, struct mk_str secret)
{
	struct token t = { secret, false };

	if (mk_credential_is_password(secret))
		return true;
	mk_service_each(NULL, domain, MK_LOGIN_TOKENS, 1, ask_whether_token, &t);
	return t.is_one;
}

int mk_logon_name_find(struct mk_store *st, struct mk_str domain, const char *name, struct mk_jid **user_out)
{
	const struct mk_dispatch *d = mk_dispatch_of_domain(domain);
	int r = -MK_ENOENT;

	for (uint32_t k = 0; d != NULL && k < d->service_count && r == -MK_ENOENT; k++) {
		const struct mk_logon_names_svc *svc = d->services[k].r->fns;
		struct mk_inst *i = d->services[k].inst;

		if (d->services[k].r->version != 1 || !mk_streq(d->services[k].r->name, MK_LOGON_NAMES))
			continue;
		if (mk_source_enter(i, MK_ASKS_OTHER) != MK_AUTH_YES)
			return -MK_EAGAIN;
		r = svc->find(i, st, domain, name, user_out);
		mk_source_leave(i);
	}
	return r;
}

struct admission { const struct mk_jid *account; bool is_denied; };

static bool ask_account_guard(struct mk_inst *i, const void *fns, void *arg)
{
	struct admission *a = arg;

	a->is_denied = ((const struct mk_account_guard_svc *)fns)->denies(i, a->account);
	return !a->is_denied;
}

bool mk_login_is_denied(const struct mk_jid *account)
{
	struct admission a = { account, false };

	mk_service_each(NULL, MK_STR_NONE, MK_ACCOUNT_GUARD, 1, ask_account_guard, &a);
	return a.is_denied;
}
