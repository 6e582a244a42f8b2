/*
 * meerkat/svc/self-service.h - limits what users may do to their own accounts
 *
 * A plugin that forbids something offers struct mk_self_service_svc in start(), version 1, under one of the
 * two names. Code that does something for a user asks mk_self_service_check first.
 */
#ifndef MK_SVC_SELF_SERVICE_H
#define MK_SVC_SELF_SERVICE_H

#include <meerkat/jid.h>
#include <meerkat/slot.h>

MK_BEGIN_DECLS

/* Rules only for commands that a user runs who is no administrator, by any API or page. */
#define MK_SELF_SERVICE "self-service"
/* Rules for XMPP clients. They also hold for those commands. */
#define MK_SELF_SERVICE_IN_BAND "self-service-in-band"

/* For mk_plugin.gives: the plugin has the commands behind that field of `account features`, which
 * is then true for the domains that it serves. The account page shows a section for each. */
#define MK_GIVES_ACCOUNT_FEATURE(field) ("svc:account-feature." field "/1")

enum mk_self_service_action {
	MK_SELF_PASSWORD_CHANGE = 1,
	MK_SELF_REMOVAL,
	/* Asked of MK_SELF_SERVICE_IN_BAND by the core: a change that is allowed is about to be
	 * made. The plugin counts it, and refuses it if there were too many. */
	MK_SELF_PASSWORD_COUNT,
	/* Only for MK_SELF_SERVICE_PERMIT. */
	MK_SELF_DELETION,              /* of history and files; also a shorter retention */
	MK_SELF_INVITATION,            /* to a new account                      */
};

struct mk_self_service_request {
	uint32_t size;
	uint32_t action;               /* enum mk_self_service_action           */
	const struct mk_jid *account;
	const char *password;          /* the new one; NULL: ask for any        */
	bool skips_defaults;           /* unused; the core passes false         */
};
struct mk_self_service_svc {
	uint32_t size;
	/* A static text for the user, or NULL if it is allowed or the action is unknown. Runs in a job. */
	const char *(*refusal)(struct mk_inst *i, const struct mk_self_service_request *r);
	/* `refusal` uses nothing of i but mk_inst_conf, and does not block. Then it is still asked
	 * after the plugin has stopped, until the configuration is reloaded, except for
	 * MK_SELF_PASSWORD_COUNT. */
	bool outlasts_plugin;
};

enum mk_self_service_way { MK_SELF_BY_STANZA = 1, MK_SELF_BY_COMMAND };
/*
 * In a job: whether the user may do that, by the rules of all plugins. A password change that
 * has a password is counted. Returns 0, or with a static text in *why_out: -MK_EPERM if the action is
 * forbidden, -MK_EINVAL if this password is, or -MK_ELIMIT after too many changes.
 */
MK_API int mk_self_service_check(const struct mk_self_service_request *r, enum mk_self_service_way way,
	const char **why_out);

#define MK_SELF_SERVICE_IS_OFF "on this server only administrators may do that"
/* The refusal of MK_SELF_PASSWORD_COUNT. */
#define MK_SELF_TOO_MANY_CHANGES "too many password changes; try again later"

struct mk_self_service_walk_ { const struct mk_self_service_request *request; const char *refusal; };
static inline bool mk_self_service_ask_(struct mk_inst *giver, const void *fns, void *arg)
{
	struct mk_self_service_walk_ *w = (struct mk_self_service_walk_ *)arg;

	w->refusal = ((const struct mk_self_service_svc *)fns)->refusal(giver, w->request);
	return w->refusal == NULL;
}
/* The first refusal among the services of that name for the account's domain, or NULL. Jobs only. */
static inline const char *mk_self_service_refusal(struct mk_inst *i, const char *name,
	const struct mk_self_service_request *r)
{
	struct mk_self_service_walk_ w = { r, NULL };

	mk_service_each(i, mk_jid_domain(r->account), name, 1, mk_self_service_ask_, &w);
	return w.refusal;
}

/* Version 1: for actions that are forbidden unless a plugin of the domain allows them. */
#define MK_SELF_SERVICE_PERMIT "self-service-permit"
struct mk_self_service_permit_svc {
	uint32_t size;
	bool (*allows)(struct mk_inst *i, uint32_t action);
};

struct mk_self_service_permit_ { uint32_t action; bool is_allowed; };
static inline bool mk_self_service_permit_ask_(struct mk_inst *giver, const void *fns, void *arg)
{
	struct mk_self_service_permit_ *p = (struct mk_self_service_permit_ *)arg;

	p->is_allowed = ((const struct mk_self_service_permit_svc *)fns)->allows(giver, p->action);
	return !p->is_allowed;
}
/* Workers and jobs. */
static inline bool mk_self_service_allows(const struct mk_jid *account, enum mk_self_service_action action)
{
	struct mk_self_service_permit_ p = { (uint32_t)action, false };

	mk_service_each(NULL, mk_jid_domain(account), MK_SELF_SERVICE_PERMIT, 1, mk_self_service_permit_ask_,
		&p);
	return p.is_allowed;
}

MK_END_DECLS
#endif
