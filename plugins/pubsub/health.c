/*
 * pubsub/health.c - `check` names the service's subscriptions that an owner has to decide about; in a job
 */
#include "pubsub.h"

#include <meerkat/check.h>
#include <meerkat/cursor.h>

/* A check without probes also runs every few minutes, so it reads only so many nodes and subscriptions. */
enum { MOST_NAMED = 20, MOST_ROWS_UNATTENDED = 5000 };

#define ADVICE \
	"let an owner of the node add the subscriber again, or end the subscription; see docs/chat/pubsub.md"

struct survey {
	struct mk_check *check;
	mk_usec until;
	uint32_t rows, named;
};

static bool is_over(const struct survey *s)
{
	return s->named == MOST_NAMED || mk_now_usec() > s->until ||
		(s->rows >= MOST_ROWS_UNATTENDED && !mk_check_may_probe(s->check));
}

static int survey_page(struct call c, const struct node *n, struct survey *s, const char **after)
{
	struct mk_arena *lasting = c.arena;
	enum sub_right *rights = NULL;
	struct sub *subs = NULL;
	uint32_t count = 0;
	MK_SCRATCH(c.st);

	c.arena = mk_store_arena(c.st);
	int err = subs_read(&c, n->name, after, PAGE, &subs, &count);

	if (*after != NULL)
		*after = mk_arena_strdup(lasting, *after);
	if (err == 0)
		err = subs_judge(&c, n, subs, count, &rights);
	s->rows += count;
	for (uint32_t k = 0; err == 0 && k < count && s->named < MOST_NAMED; k++) {
		const bool is_served = rights[k] == SUB_INHERITED && subs[k].origin == ORIGIN_UNKNOWN;

		if (subs[k].is_pending || (!is_served && rights[k] != SUB_WITHHELD))
			continue;
		s->named++;
		mk_check_report(s->check, MK_CHECK_WARNING, "subscriptions", mk_jid_full(c.at.jid), ADVICE,
			"%s is subscribed to the node '%s' without the right to read it, and %s", subs[k].jid,
			n->name, is_served ? "still gets its events" : "gets no events");
	}
	return err;
}

/* Returns 1 to end the survey early. */
static int survey_node(struct call *c, const struct node *n, void *arg)
{
	struct survey *s = arg;
	const char *after = NULL;
	int err;

	s->rows++;
	if (n->config.access == ACCESS_OPEN || n->config.access == ACCESS_AUTHORIZE)
		return is_over(s);
	do
		err = survey_page(*c, n, s, &after);
	while (err == 0 && after != NULL && !is_over(s));
	return err < 0 ? err : is_over(s);
}

static void domain_health(struct mk_inst *i, struct mk_check *check, const struct mk_jid *domain,
	struct mk_store *st)
{
	const struct pubsub_conf *conf = mk_inst_conf(i);
	struct survey s = { .check = check, .until = mk_now_usec() + 1000 * mk_check_timeout_ms(check) };
	struct mk_jid *service = NULL;
	struct call c;

	if (mk_claim_address(conf->host, mk_jid_domain(domain), &service) == 0 &&
		call_begin(&c, i, st, service, NULL) &&
		nodes_each(&c, NULL, NULL, NULL, survey_node, &s) != 0 &&
		(mk_check_may_probe(check) || s.named == MOST_NAMED))
		mk_check_report(check, MK_CHECK_SKIPPED, "subscriptions", mk_jid_full(service), NULL,
			"not all subscriptions were examined");
	mk_jid_unref(&service);
}

const struct mk_checks pubsub_checks = { .size = sizeof pubsub_checks, .domain_health = domain_health };
