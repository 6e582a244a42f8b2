/*
 * scenario/plan_test.c - the parser of scenario files, and the timer heap
 */
#include "../bench.h"
#include "plan.h"
#include "timers.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#define GROUPS "groups: [ { name: g, users: 10 } ]\n"
#define PHASE(activity) "phases: [ { name: p, activities: [ { group: g, " activity " } ] } ]\n"
#define STEPS(steps) GROUPS PHASE("steps: [ " steps " ]")
#define LIMIT(limit) STEPS("login") "limits: [ " limit " ]\n"

static const char whole[] =
	"variables: { users: 100, wait: 1.5m, tls: direct, share: 29% }\n"
	"tls: $tls\n"
	"domain: d%d.example\n"
	"groups:\n"
	"  - { name: a, users: $users, circle: 4, contacts: yes, muc_rooms: 2, on_login: [ presence ] }\n"
	"  - { name: b, users: $users * $share, light_rooms: 1 }\n"
	"phases:\n"
	"  - name: talk\n"
	"    cost_per: messages\n"
	"    activities:\n"
	"      - group: a\n"
	"        skip: $users / 4\n"
	"        arrival_rate: 2.5\n"
	"        steps:\n"
	"          - login\n"
	"          - repeat: { times: 3, steps: [ chat: { bytes: 7, receipt: yes }, pause: $wait / 2 ] }\n"
	"      - { group: b, rate: 5, duration: 250ms, steps: [ archive: { of: light_rooms } ] }\n"
	"limits:\n"
	"  - { latency: b.archive, percentile: 99.9, max: 2s, phase: talk }\n"
	"  - { count: lost, of: expected, max: 0.5% }\n";

/* main.c has the real one. */
void *bench_grow(void *p, size_t n)
{
	return realloc(p, n);
}

static uint32_t next_random(uint64_t *state)
{
	*state = *state * 6364136223846793005u + 1;
	return (uint32_t)(*state >> 33);
}

static void a_file_becomes_a_plan(void **)
{
	struct plan p;
	const struct activity *a;
	const struct step *s;

	assert_true(plan_parse(&p, "x.yml", whole, strlen(whole), NULL, 0));
	assert_int_equal(p.tls, TLS_DIRECT);
	assert_int_equal(p.users, 129);
	assert_int_equal(p.groups[1].first, 100);
	assert_int_equal(p.groups[0].on_login.steps[0].kind, STEP_PRESENCE);
	assert_int_equal(p.phases[0].cost_per, METRIC_MESSAGES);
	a = p.phases[0].activities;
	assert_true(a[0].skip == 25 && a[0].users == 75 && !a[0].is_random && a[0].arrival_rate == 2.5);
	assert_true(a[1].group == 1 && a[1].is_random && a[1].duration == 250000000);
	s = a[0].script.steps;
	assert_int_equal(a[0].script.n_steps, 5);
	assert_true(s[1].kind == STEP_REPEAT && s[1].times == 3 && s[1].other_end == 4);
	assert_true(s[2].kind == STEP_CHAT && s[2].bytes == 7 && s[2].wants_receipt && !s[2].wants_marker);
	assert_int_equal(s[3].duration, 45 * NS_PER_S);
	assert_true(s[4].kind == STEP_REPEAT_END && s[4].other_end == 1);
	assert_string_equal(p.limits[0].metric, "b.archive");
	assert_float_equal(p.limits[0].quantile, 0.999, 1e-6);
	assert_float_equal(p.limits[0].max, 2000, 1e-3);
	assert_int_equal(p.limits[1].kind, STATS_LIMIT_SHARE);
	assert_float_equal(p.limits[1].max, 0.005, 1e-6);
	plan_free(&p);
}

static void variables_are_overridden(void **)
{
	static const char *const good[] = { "users=8", "tls=none", "users=200" };
	static const struct { const char *override, *error; } bad[] = {
		{ "user=1", "x.yml:1: there is no variable 'user'; add it to 'variables', or use one of: users" },
		{ "users", "x.yml:1: write --set users=VALUE" },
		{ "users=many", "x.yml:5: 'users' cannot be 'many'; write a number" },
		{ "tls=1", "x.yml:2: 'tls' cannot be '1'; choose one of: none, starttls, direct" },
	};
	struct plan p;

	assert_true(plan_parse(&p, "x.yml", whole, strlen(whole), good, 3));
	assert_true(p.users == 258 && p.tls == TLS_NONE);
	plan_free(&p);
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		assert_false(plan_parse(&p, "x.yml", whole, strlen(whole), &bad[i].override, 1));
		p.error[strlen(bad[i].error)] = '\0';
		assert_string_equal(p.error, bad[i].error);
		plan_free(&p);
	}
}

static void errors_name_the_line_and_the_remedy(void **)
{
	static const struct { const char *text, *error; } bad[] = {
		{ "", "x.yml:1: the file is empty; add 'groups' and 'phases'" },
		{ "a: 1\nb: [\n", "x.yml:3: not valid YAML" },
		{ "words", "x.yml:1: a scenario must be a mapping" },
		{ STEPS("login") "---\na: 1\n", "x.yml:4: a second document begins" },
		{ GROUPS "fases: []", "x.yml:2: a scenario has no key 'fases'; its keys are: variables, domain" },
		{ GROUPS GROUPS, "x.yml:2: 'groups' is given twice; remove one" },
		{ GROUPS, "x.yml:1: 'phases' is missing; add it" },
		{ "groups: []", "x.yml:1: 'groups' must be a list of 1 to 100 items" },
		{ "groups: [ { name: g } ]", "x.yml:1: a group needs 'users'; add it" },
		{ "groups: [ { name: g, users: 0 } ]", "x.yml:1: 'users' is 0; choose from 1 to 10000000" },
		{ "groups: [ { name: g, users: 1s } ]", "x.yml:1: 'users' cannot be '1s'; write a number" },
		{ "groups: [ { name: g, users: 1 / 0 } ]", "x.yml:1: 'users' divides by zero" },
		{ "groups: [ { name: g, users: $n } ]", "x.yml:1: there is no variable 'n'; add it" },
		{ "groups: [ { name: <g>, users: 1 } ]", "x.yml:1: 'name' cannot be '<g>'; use 1 to 63 letters" },
		{ "groups: [ &g { name: g, users: 1 }, *g ]", "x.yml:1: two groups are called 'g'; rename one" },
		{ "groups: [ { name: g, users: 1, on_login: [ resume ] } ]", "x.yml:1: step 'resume' cannot be part" },
		{ "groups: [ { name: h, users: 1 } ]\n" PHASE("steps: [ login ]"),
		  "x.yml:2: there is no group 'g'; the groups are: h" },
		{ GROUPS PHASE("skip: 6, users: 5"), "x.yml:2: 'skip' and 'users' add up to 11" },
		{ GROUPS PHASE("rate: 6"), "x.yml:2: give either 'arrival_rate'" },
		{ STEPS("dance"), "x.yml:2: there is no step 'dance'; the steps are: login, logout" },
		{ STEPS("pause"), "x.yml:2: give a duration, as in 'pause: 10s'" },
		{ STEPS("pause: -1s"), "x.yml:2: 'pause' cannot be '-1s'; write a duration" },
		{ STEPS("ping: 1"), "x.yml:2: step 'ping' has no keys" },
		{ STEPS("{ chat: , bytes: 1 }"), "x.yml:2: a step has one name" },
		{ STEPS("join"), "x.yml:2: step 'join' needs rooms; give group 'g' some 'muc_rooms'" },
		{ STEPS("repeat: { steps: [ ping ] }"), "x.yml:2: write 'repeat: { times: N" },
		{ STEPS("&r { repeat: { times: 1, steps: [ *r ] } }"), "x.yml:2: nest 'repeat' at most 4 deep" },
		{ LIMIT("{ max: 1 }"), "x.yml:3: write a limit as" },
		{ LIMIT("{ count: lost }"), "x.yml:3: a limit needs 'max'" },
		{ LIMIT("{ latency: lost, max: 1 }"), "x.yml:3: there is no latency 'lost'; choose one of: login" },
		{ LIMIT("{ count: h.lost, max: 1 }"), "x.yml:3: there is no group 'h'" },
		{ LIMIT("{ count: failed, max: 1, phase: q }"), "x.yml:3: there is no phase 'q'; the phases are: p" },
		{ LIMIT("{ count: g.lost, max: 1, phase: p }"), "x.yml:3: loss is known only at the end" },
	};
	struct plan p;

	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		assert_false(plan_parse(&p, "x.yml", bad[i].text, strlen(bad[i].text), NULL, 0));
		p.error[strlen(bad[i].error)] = '\0';
		assert_string_equal(p.error, bad[i].error);
		plan_free(&p);
	}
}

/* What the engine relies on without checking it. */
static void check_script(const struct script *script, const struct group *g)
{
	int depth = 0;

	for (uint32_t i = 0; i < script->n_steps; i++) {
		const struct step *s = &script->steps[i];

		depth += (s->kind == STEP_REPEAT) - (s->kind == STEP_REPEAT_END);
		assert_in_range(depth, 0, PLAN_REPEAT_DEPTH);
		assert_in_range(s->kind, 0, STEP_REPEAT_END);
		if (s->kind == STEP_REPEAT || s->kind == STEP_REPEAT_END)
			assert_int_equal(script->steps[s->other_end].other_end, i);
		assert_true(s->kind != STEP_MUC_MESSAGE || g->muc_rooms > 0);
		assert_true(s->kind != STEP_LIGHT_MESSAGE || g->light_rooms > 0);
	}
	assert_int_equal(depth, 0);
}

static void check_plan(const struct plan *p)
{
	assert_true(p->n_groups > 0 && p->n_phases > 0 && p->domains > 0);
	for (const struct group *g = p->groups; g < p->groups + p->n_groups; g++) {
		assert_true(g->circle > 0 && g->reconnect_delay > 0 && g->first + g->users <= p->users);
		check_script(&g->on_login, g);
	}
	for (const struct phase *phase = p->phases; phase < p->phases + p->n_phases; phase++) {
		for (size_t i = 0; i < phase->n_activities; i++) {
			const struct activity *a = &phase->activities[i];

			assert_in_range(a->group, 0, p->n_groups - 1);
			assert_true(a->skip + a->users <= p->groups[a->group].users);
			check_script(&a->script, &p->groups[a->group]);
		}
	}
}

/* Replaces up to 7 bytes by a word, by a piece of the file, or by any byte. */
static size_t mutate(char *text, size_t len, uint64_t *seed)
{
	static const char *const words[] = {
		"", "0", "9999999999", "$wait", "&a ", "*a", " / ", "[", "}", ": ", "\n", "\"\\0\"", "muc_message",
	};
	size_t at = next_random(seed) % (len - 8), removed = next_random(seed) % 8, n = 1;
	char byte = (char)next_random(seed);
	const char *piece = &byte;

	if (next_random(seed) % 2) {
		piece = words[next_random(seed) % (sizeof(words) / sizeof(words[0]))];
		n = strlen(piece);
	} else if (next_random(seed) % 2) {
		n = next_random(seed) % 40;
		piece = whole + next_random(seed) % (sizeof(whole) - 40);
	}
	memmove(text + at + n, text + at + removed, len - at - removed);
	memcpy(text + at, piece, n);
	return len + n - removed;
}

static void a_damaged_file_gives_an_error_or_a_sound_plan(void **)
{
	const char *given = getenv("SEED");
	uint64_t seed = given != NULL ? strtoull(given, NULL, 10) : 1;
	int accepted = 0;

	for (int round = 0; round < 3000; round++) {
		char text[sizeof(whole) + 200], *end;
		size_t len = strlen(whole);
		struct plan p;

		memcpy(text, whole, len + 1);
		for (int i = 0; i <= round % 3; i++)
			len = mutate(text, len, &seed);
		if (plan_parse(&p, "x.yml", text, len, NULL, 0)) {
			check_plan(&p);
			accepted++;
		} else {
			assert_memory_equal(p.error, "x.yml:", 6);
			assert_in_range(strtoul(p.error + 6, &end, 10), 1, 40);
			assert_true(strlen(end) > 10);
		}
		plan_free(&p);
	}
	assert_in_range(accepted, 10, 1500);
}

static uint64_t last_fired;
static int n_fired;

static void fire(void *owner)
{
	const struct timer *t = owner;

	assert_true(t->at >= last_fired);
	last_fired = t->at;
	n_fired++;
}

static void timers_fire_in_order(void **)
{
	struct timer t[200] = { 0 };
	struct timers all = { 0 };
	uint64_t seed = 1;
	int running = 0;

	for (int i = 0; i < 2000; i++) {
		struct timer *one = &t[next_random(&seed) % 200];

		one->fire = fire;
		one->owner = one;
		if (i % 4 == 0)
			timer_cancel(&all, one);
		else
			timer_set(&all, one, next_random(&seed) % 1000);
	}
	for (int i = 0; i < 200; i++)
		running += t[i].position != 0;
	assert_in_range(timers_run(&all, 499, 1000), 500, 999);
	assert_true(last_fired <= 499 && timers_run(&all, 1000, 1000) == NEVER);
	assert_int_equal(n_fired, running);
	free(all.heap);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_file_becomes_a_plan),
		cmocka_unit_test(variables_are_overridden),
		cmocka_unit_test(errors_name_the_line_and_the_remedy),
		cmocka_unit_test(a_damaged_file_gives_an_error_or_a_sound_plan),
		cmocka_unit_test(timers_fire_in_order),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
