/*
 * session/shut.c - ending all that is open of a domain
 */
#include "session/session.h"

#include "loop/worker.h"
#include "plugin/inst.h"
#include "session/walk.h"
#include "base/ban.h"

void (*mk_account_ends)(const struct mk_jid *user);

static bool end_session(struct mk_session *s, void *arg)
{
	(void)arg;
	mk_session_end(s, "host-gone", NULL);
	return true;
}

static bool end_sessions(struct mk_entity *e, void *arg)
{
	return e->domain != arg || mk_entity_each_session(e, end_session, NULL);
}

/* What has no sessions, but state: rooms of its service addresses. Left in memory it would
 * still be there when the domain is added anew, for somebody else. */
static bool end_state(struct mk_entity *e, void *arg)
{
	if (e->domain == arg)
		mk_slots_let_go(e);
	return true;
}

struct shut { struct mk_domain *domain; bool has_ended_sessions; };

static void on_worker(struct mk_worker *w, void *arg)
{
	struct shut *x = arg;

	(void)w;
	if (mk_account_ends != NULL)
		mk_account_ends(x->domain->jid);
	if (!x->has_ended_sessions)
		x->has_ended_sessions = mk_entities_slice(mk_call_cursor(), end_sessions, x->domain);
	if (x->has_ended_sessions && mk_entities_slice(mk_call_cursor(), end_state, x->domain))
		x->has_ended_sessions = false; /* for the next worker           */
}

void mk_sessions_shut(struct mk_str domain)
{
	struct mk_domain *d = mk_domain_named(domain);

	if (d != NULL)
		mk_workers_call(on_worker, &(struct shut){ d, false });
}
