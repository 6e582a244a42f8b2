/*
 * scenario/setup.c - creates the accounts, contacts, PEP nodes and rooms of a scenario
 *
 * A few circles are prepared at a time, so that the server can batch its writes but needs little memory.
 * All members of a circle finish a stage before the next begins. What exists already is left as it is.
 */
#include "run.h"

#include <stdio.h>
#include <stdlib.h>

#define ROUNDS_WITHOUT_PROGRESS 6
#define ROUND_DELAY (50 * NS_PER_MS)

enum stage { ACCOUNTS, ROOMS, SUBSCRIBE, APPROVE, VERIFY, LOG_OUT, STAGES };

static struct step account_steps[] = {
	{ .kind = STEP_LOGIN },
	{ .kind = STEP_PUBLISH, .node = NODE_AVATAR },
	{ .kind = STEP_PUBLISH, .node = NODE_DEVICES },
	{ .kind = STEP_READ_CONTACTS },
};
static struct step room_steps[] = { { .kind = STEP_CREATE_MUC_ROOMS }, { .kind = STEP_CREATE_LIGHT_ROOMS } };

static const struct script scripts[STAGES] = {
	[ACCOUNTS] = { account_steps, sizeof(account_steps) / sizeof(account_steps[0]) },
	[ROOMS] = { room_steps, sizeof(room_steps) / sizeof(room_steps[0]) },
	[SUBSCRIBE] = { &(struct step){ .kind = STEP_SUBSCRIBE }, 1 },
	[APPROVE] = { &(struct step){ .kind = STEP_APPROVE }, 1 },
	[VERIFY] = { &(struct step){ .kind = STEP_READ_CONTACTS }, 1 },
	[LOG_OUT] = { &(struct step){ .kind = STEP_LOGOUT }, 1 },
};

/* The progress of one circle. */
struct preparation {
	struct run *run;
	struct circle *circle;
	enum stage stage;
	uint32_t started, running;      /* members, in this stage             */
	uint64_t missing;               /* subscriptions, after the last round */
	int idle_rounds;
};

struct setup {
	struct preparation *circles;
	uint32_t next_circle, circles_under_way, users_under_way;
	struct stats_metric *prepared;
};

static void member_done(void *owner, bool has_failed);
static void admit_circles(struct run *r);

static void give_up(struct run *r, const char *why)
{
	if (!r->is_aborted)
		fprintf(stderr, "meerkat-bench: the set-up has failed: %s\n", why);
	r->is_aborted = r->bench->is_done = true;
}

static void start_members(struct preparation *p, uint64_t due)
{
	while (p->started < p->circle->size && p->running < p->run->bench->o.concurrency) {
		p->running++;
		task_start(&p->circle->members[p->started++], &scripts[p->stage], due, member_done, p);
	}
}

static void begin_stage(struct preparation *p, enum stage stage, uint64_t delay)
{
	p->stage = stage;
	p->started = 0;
	start_members(p, p->run->bench->now + delay);
}

/* An approval that overtakes its request has no effect, so some subscriptions may need another round. */
static void verified(struct preparation *p)
{
	uint64_t missing = 0;

	for (uint32_t i = 0; i < p->circle->size; i++)
		missing += contacts_missing(&p->circle->members[i]);
	p->idle_rounds = missing == p->missing ? p->idle_rounds + 1 : 0;
	p->missing = missing;
	if (missing == 0)
		begin_stage(p, LOG_OUT, 0);
	else if (p->idle_rounds < ROUNDS_WITHOUT_PROGRESS)
		begin_stage(p, SUBSCRIBE, ROUND_DELAY << p->idle_rounds);
	else
		give_up(p->run, "the server does not accept all subscriptions; raise its limits on contacts "
		        "and on requests to strangers");
}

static void circle_done(struct preparation *p)
{
	struct setup *s = p->run->setup;

	for (struct user *u = p->circle->members; u < p->circle->members + p->circle->size; u++) {
		free(u->subscriptions);
		u->subscriptions = NULL;
		u->gap_start = 0;
	}
	stats_count(s->prepared, p->circle->size);
	s->circles_under_way--;
	s->users_under_way -= p->circle->size;
	admit_circles(p->run);
}

static void member_done(void *owner, bool has_failed)
{
	struct preparation *p = owner;

	p->running--;
	if (has_failed)
		give_up(p->run, "allow in-band registration, or give --import-command or "
		        "--account-command; give --starttls or --direct-tls if the server requires TLS; "
		        "and check that the server offers what the scenario uses");
	else if (p->started < p->circle->size || p->running > 0)
		start_members(p, p->run->bench->now);
	else if (p->stage == VERIFY)
		verified(p);
	else if (p->stage == LOG_OUT)
		circle_done(p);
	else
		begin_stage(p, p->stage + 1, 0);
}

static void admit_circles(struct run *r)
{
	const struct options *o = &r->bench->o;
	struct setup *s = r->setup;

	while (s->next_circle < r->n_circles && s->users_under_way < o->concurrency) {
		struct circle *c = &r->circles[s->next_circle];
		struct preparation *p = &s->circles[s->next_circle++];

		for (struct user *u = c->members; u < c->members + c->size; u++) {
			u->subscriptions = bench_zeroed(c->size, 1);
			u->conn->registers = !o->account_command && !o->import_command;
		}
		*p = (struct preparation){ .run = r, .circle = c };
		s->circles_under_way++;
		s->users_under_way += c->size;
		begin_stage(p, ACCOUNTS, 0);
	}
	if (s->circles_under_way > 0)
		return;
	if (o->setup_only)
		r->bench->is_done = true;
	else
		phases_start(r);
}

void setup_start(struct run *r)
{
	r->setup = bench_zeroed(1, sizeof(*r->setup));
	r->setup->circles = bench_zeroed(r->n_circles, sizeof(*r->setup->circles));
	r->setup->prepared = stats_metric(r->stats, "prepared", STATS_COUNTER);
	stats_phase(r->stats, "setup", r->bench->now);
	admit_circles(r);
}

void setup_free(struct run *r)
{
	for (uint32_t i = 0; i < r->n_users; i++)
		free(r->users[i].subscriptions);
	if (r->setup)
		free(r->setup->circles);
	free(r->setup);
}
