/*
 * session/dormant.c - accounts and sessions that a plugin opens (meerkat/dormant.h). On the account's worker
 */
#include <meerkat/dormant.h>

#include "base/cluster_ops.h"
#include "plugin/inst.h"
#include "session/event.h"
#include "session/session.h"
#include "session/tables.h"
#include "base/ban.h"

struct opening {
	struct mk_inst *inst; /* entered */
	struct mk_jid *account;
	mk_post_fn *fn;
	void *data;
};

static void home_found(void *opening, struct mk_away *elsewhere)
{
	struct opening *o = opening;
	struct mk_entity *e = mk_entity_get(o->account);
	const bool is_served = elsewhere == NULL && e->domain != NULL && atomic_load(&e->domain->enabled) &&
		atomic_load(&o->inst->state) == MK_INST_RUNNING;

	mk_entity_keep(e);
	o->fn(o->inst, is_served ? e : NULL, o->account, o->data);
	mk_entity_unkeep(e);
	if (mk_cluster != NULL && elsewhere == NULL)
		mk_cluster->login_ended(o->account);
	mk_inst_leave(o->inst);
	mk_jid_unref(&o->account);
	mk_free(o);
}

void mk_account_open(struct mk_inst *i, const struct mk_jid *account, mk_post_fn *fn, void *data)
{
	if (!mk_inst_enter(i)) {
		fn(i, NULL, account, data);
		return;
	}
	struct opening *o = mk_alloc(sizeof *o);

	*o = (struct opening){ i, mk_jid_to_bare(account), fn, data };
	if (mk_cluster != NULL)
		mk_cluster->find_home(o->account, home_found, o);
	else
		home_found(o, NULL);
}

/* mk_session_close leaves a session to us while session_open runs. */
static void opened(struct mk_event *ev, enum mk_verdict)
{
	struct mk_session *s = ev->ses.session;

	s->flags |= MK_SES_OPEN;
	if (s->flags & MK_SES_CLOSING) {
		s->flags &= (uint16_t)~MK_SES_CLOSING;
		mk_session_close(s, MK_CLOSE_LOST, NULL, NULL);
	}
}

struct mk_session *mk_session_open_dormant(struct mk_entity *e, struct mk_str resource)
{
	struct mk_jid *full = NULL;
	struct mk_event ev;

	if (e->sessions_n >= atomic_load(&e->domain->type->max_resources) ||
		mk_entity_session(e, resource) != NULL || mk_jid_with_resource(e->jid, resource, &full) < 0)
		return NULL;
	struct mk_session *s = mk_session_ref(mk_session_add(e, full, NULL));

	s->flags |= MK_SES_DORMANT;
	s->priority = -1;
	mk_event_init(&ev, MK_HOOK_session_open, opened, NULL);
	ev.ses = (struct mk_ev_session){ s, e, 0 };
	mk_event_run(&ev, mk_dispatch(e->domain->type));
	return s;
}
