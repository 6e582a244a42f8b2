/*
 * account/self_service.c - decides what a user may do to her own account, on every way in
 *
 * A plugin's restriction holds while the configuration has it. So an instance that stops without a reload of
 * the configuration stays on a list here, and is still asked.
 */
#include "account/self_service.h"

#include <meerkat/svc/self-service.h>
#include <meerkat/utf8.h>
#include <pthread.h>

#include "domain/domain.h"
#include "base/ban.h"

#define PASSWORD_MIN 8 /* characters, where no plugin has rules for passwords */

struct stopped {
	struct stopped *next;
	struct mk_inst *inst; /* ref */
	const struct mk_self_service_svc *svc;
	bool is_for_commands, judges_passwords;
};

/* The main thread changes the list, and jobs read it. */
static struct stopped *stopped;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static bool judges_passwords(const struct mk_inst *i)
{
	MK_LIST_EACH(n, &i->services)
		if (mk_streq(MK_CONTAINER(n, struct mk_reg_service, node)->name, "registration"))
			return true;
	return false;
}

void mk_self_service_keep(struct mk_inst *i)
{
	MK_LIST_EACH(n, &i->services) {
		const struct mk_reg_service *r = MK_CONTAINER(n, struct mk_reg_service, node);
		const bool is_for_commands = mk_streq(r->name, MK_SELF_SERVICE);

		if (r->version != 1 || !(is_for_commands || mk_streq(r->name, MK_SELF_SERVICE_IN_BAND)) ||
			!((const struct mk_self_service_svc *)r->fns)->outlasts_plugin)
			continue;
		struct stopped *s = mk_alloc(sizeof *s);
		*s = (struct stopped){ stopped, i, r->fns, is_for_commands, judges_passwords(i) };
		mk_inst_ref(i);
		pthread_mutex_lock(&lock);
		stopped = s;
		pthread_mutex_unlock(&lock);
	}
}

void mk_self_service_release(const struct mk_inst *successor)
{
	pthread_mutex_lock(&lock);
	for (struct stopped **at = &stopped, *s; (s = *at) != NULL;) {
		if (successor != NULL &&
			(s->inst->module != successor->module || s->inst->type != successor->type)) {
			at = &s->next;
			continue;
		}
		*at = s->next;
		mk_inst_unref(s->inst);
		mk_free(s);
	}
	pthread_mutex_unlock(&lock);
}

static const char *refusal_of_running(const struct mk_self_service_request *r, enum mk_self_service_way way)
{
	const char *why = way == MK_SELF_BY_COMMAND ? mk_self_service_refusal(NULL, MK_SELF_SERVICE, r)
						    : NULL;

	return why != NULL ? why : mk_self_service_refusal(NULL, MK_SELF_SERVICE_IN_BAND, r);
}

static bool is_for_domain(const struct stopped *s, const struct mk_domain *domain)
{
	return domain != NULL && (s->inst->type == domain->type || s->inst->type == mk_global_type);
}

static const char *refusal_of_stopped(const struct mk_self_service_request *r, enum mk_self_service_way way)
{
	const struct mk_domain *domain = mk_domain_of(r->account);
	const char *why = NULL;

	pthread_mutex_lock(&lock);
	for (const struct stopped *s = stopped; s != NULL && why == NULL; s = s->next)
		if (is_for_domain(s, domain) && (way == MK_SELF_BY_COMMAND || !s->is_for_commands))
			why = s->svc->refusal(s->inst, r);
	pthread_mutex_unlock(&lock);
	return why;
}

/* The stopped plugins are asked twice, so that none is missed while it starts or stops. */
static const char *refusal(const struct mk_self_service_request *r, enum mk_self_service_way way)
{
	const char *why = refusal_of_stopped(r, way);

	if (why == NULL)
		why = refusal_of_running(r, way);
	return why != NULL ? why : refusal_of_stopped(r, way);
}

static bool note_found(struct mk_inst *, const void *, void *is_found)
{
	*(bool *)is_found = true;
	return false;
}

static bool has_password_rules(const struct mk_jid *account)
{
	const struct mk_domain *domain = mk_domain_of(account);
	bool is_found = false;

	mk_service_each(NULL, mk_jid_domain(account), "registration", 1, note_found, &is_found);
	pthread_mutex_lock(&lock);
	for (const struct stopped *s = stopped; s != NULL; s = s->next)
		is_found |= s->judges_passwords && is_for_domain(s, domain);
	pthread_mutex_unlock(&lock);
	return is_found;
}

static bool is_short(const char *password)
{
	return mk_utf8_count(mk_strz(password)) < PASSWORD_MIN;
}

int mk_self_service_check(const struct mk_self_service_request *r, enum mk_self_service_way way,
	const char **why_out)
{
	struct mk_self_service_request q = { sizeof q, r->action, r->account, NULL, false };

	if (r->action == MK_SELF_DELETION || r->action == MK_SELF_INVITATION)
		*why_out = mk_self_service_allows(r->account, r->action) ? NULL : MK_SELF_SERVICE_IS_OFF;
	else
		*why_out = refusal(&q, way);
	if (*why_out != NULL)
		return -MK_EPERM;
	/* An empty password is malformed, which the caller reports. */
	if (r->action != MK_SELF_PASSWORD_CHANGE || r->password == NULL || *r->password == '\0')
		return 0;
	q.password = r->password;
	*why_out = refusal(&q, way);
	if (*why_out == NULL && is_short(r->password) && !has_password_rules(r->account))
		*why_out = "the password is too short";
	if (*why_out != NULL)
		return -MK_EINVAL;
	q.action = MK_SELF_PASSWORD_COUNT;
	q.password = NULL;
	*why_out = mk_self_service_refusal(NULL, MK_SELF_SERVICE_IN_BAND, &q);
	return *why_out != NULL ? -MK_ELIMIT : 0;
}
