/*
 * component/health.c - whether each component of the settings is connected, and why it was refused
 */
#include "component.h"

#include <meerkat/check.h>
#include <pthread.h>
#include <stdio.h>

#define REFUSALS 16                    /* anybody can cause one, so only the last are kept */

static struct refusal { char host[256], reason[128]; } refusals[REFUSALS];
static unsigned next;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* Under the lock. */
static struct refusal *find(const char *host)
{
	for (unsigned k = 0; k < REFUSALS; k++)
		if (mk_streq(refusals[k].host, host))
			return &refusals[k];
	return NULL;
}

void health_note(const struct mk_jid *host, const char *refusal)
{
	struct refusal *r;

	pthread_mutex_lock(&lock);
	r = find(mk_jid_full(host));
	if (r == NULL)
		r = &refusals[next++ % REFUSALS];
	(void)snprintf(r->host, sizeof r->host, "%s", mk_jid_full(host));
	(void)snprintf(r->reason, sizeof r->reason, "%s", refusal != NULL ? refusal : "");
	pthread_mutex_unlock(&lock);
}

static const char *last_refusal(struct mk_arena *a, const char *host)
{
	const struct refusal *r;
	const char *text = "";

	pthread_mutex_lock(&lock);
	r = find(host);
	if (r != NULL && r->reason[0] != '\0')
		text = mk_arena_printf(a, "; its last attempt was refused: %s", r->reason);
	pthread_mutex_unlock(&lock);
	return text;
}

static void report(struct mk_check *c, const char *setting, const struct mk_jid *host)
{
	const char *name = mk_jid_full(host);

	mk_check_cause(c, "component", setting);
	if (mk_claim_is_here(host))
		mk_check_report(c, MK_CHECK_OK, "component", name, NULL, "is connected");
	else
		mk_check_report(c, MK_CHECK_WARNING, "component", name, "start it, and give it this name, "
			"its secret, and the port of the listener of kind component", "is not connected%s",
			last_refusal(mk_check_arena(c), name));
}

void health_of_domain(struct mk_inst *i, struct mk_check *c, const struct mk_jid *domain, struct mk_store *)
{
	const struct settings *s = mk_inst_conf(i);

	/* Without a listener, the requirement has been reported. */
	if (mk_check_may_probe(c) || mk_transport_port(i) == 0)
		return;
	for (uint32_t k = 0; k < s->components.n; k++) {
		const struct mk_conf_entry *e = &s->components.v[k];
		struct mk_jid *host = NULL;

		if (settings_label(e->name) != 0)
			host = settings_address(e->name, e->values, domain);
		else
			mk_jid_parsez(e->name, &host);
		if (host != NULL)
			report(c, e->name, host);
		mk_jid_unref(&host);
	}
}
