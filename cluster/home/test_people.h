/*
 * home/test_people.h - simulated users who log in and out
 *
 * Each simulated process has one struct people. Like a server, it requests an account at a login, and
 * releases it some time after the last logout, or after it has lost a conflict.
 */
#ifndef MK_CLUSTER_HOME_TEST_PEOPLE_H
#define MK_CLUSTER_HOME_TEST_PEOPLE_H

#include "base/assert.h"
#include "cluster/home/home.h"
#include "cluster/sim/world.h"

enum { PEOPLE = 30, PEOPLE_SETTLES = 200 };

struct person {
	struct people *of;
	bool is_open, is_lost;                 /* open here; lost a conflict and must be closed */
	bool is_expected;                      /* another node has redirected a login here */
	mk_usec opened, ends;                  /* ends 0: it stays open */
	unsigned requests;                     /* without an answer           */
	mk_usec requested;
};

struct people {
	struct mk_world *w;
	struct mk_homes *homes;
	mk_usec resumed;                       /* when the process last ended a stall, or a wait for a peer */
	bool keeps_all;                        /* losing a conflict is an error */
	struct person person[PEOPLE];
	struct { uint64_t ticket; mk_usec at; } settle[PEOPLE_SETTLES];
	unsigned settles;
	const char *wrong;
	/* Redirects a login to that peer. */
	void *arg;
	void (*send)(void *arg, int peer, unsigned k);
};

static uint64_t person_account(unsigned k) { return (k + 1) * UINT64_C(0xd6e8feb86659fd93) >> 8; }

static void person_answered(void *arg, void *context, int home)
{
	struct people *p = arg;
	struct person *x = context;

	if (x->requests-- == 0)
		p->wrong = "got an answer without a question";
	if (home != MK_HOME_HERE) {
		p->send(p->arg, home, (unsigned)(x - p->person));
		return;
	}
	if (x->is_lost)
		p->wrong = "got what it has to end first";
	if (!x->is_open)
		x->opened = mk_world_now(p->w);
	x->is_open = true;
	x->ends = 0;
}

static void person_settle(void *arg, uint64_t, uint64_t ticket)
{
	struct people *p = arg;
	struct mk_dice *d = mk_world_dice(p->w);

	/* Most accounts have no work in progress. A few take very long. */
	if (mk_dice_is(d, 60) || p->settles == PEOPLE_SETTLES) {
		mk_homes_settled(p->homes, ticket);
		return;
	}
	p->settle[p->settles].ticket = ticket;
	p->settle[p->settles++].at = mk_world_now(p->w) +
		mk_dice_in(d, 0, mk_dice_is(d, 5) ? 10000000 : 100000);
}

static void person_lost(void *arg, uint64_t account)
{
	struct people *p = arg;
	unsigned k = 0;

	while (k < PEOPLE && person_account(k) != account)
		k++;
	if (k == PEOPLE || !p->person[k].is_open || p->person[k].is_lost) {
		p->wrong = "lost what it did not have";
		return;
	}
	if (p->keeps_all)
		p->wrong = "lost an account that nobody else should have got";
	p->person[k].is_lost = true;
	p->person[k].ends = mk_world_now(p->w) + mk_dice_in(mk_world_dice(p->w), 1, 400000);
}

static void person_comes(struct people *p, unsigned k)
{
	struct person *x = &p->person[k];

	if (x->is_open && !x->is_lost) {
		x->ends = 0;
		return;
	}
	if (x->requests++ == 0)
		x->requested = mk_world_now(p->w);
	mk_homes_acquire(p->homes, person_account(k), x);
}

/* Runs what is due, and lets random users log in and out. */
static void people_live(struct people *p, bool is_quiet)
{
	struct mk_dice *d = mk_world_dice(p->w);
	mk_usec now = mk_world_now(p->w);

	for (unsigned k = 0; k < p->settles;) {
		uint64_t ticket = p->settle[k].ticket;

		if (p->settle[k].at > now) {
			k++;
			continue;
		}
		p->settle[k] = p->settle[--p->settles];
		mk_homes_settled(p->homes, ticket);
	}
	for (unsigned k = 0; k < PEOPLE; k++) {
		struct person *x = &p->person[k];

		if (x->is_open && x->ends != 0 && now >= x->ends) {
			x->is_open = x->is_lost = false;
			mk_homes_release(p->homes, person_account(k));
		}
		if (x->is_expected)
			person_comes(p, k);
		x->is_expected = false;
		if (x->requests > 0 &&
		    now - (x->requested > p->resumed ? x->requested : p->resumed) > 10200000)
			p->wrong = "got no answer";
	}
	for (int n = 0; n < 2 && !is_quiet; n++) {
		unsigned k = (unsigned)mk_dice_in(d, 0, PEOPLE - 1);

		if (mk_dice_is(d, 5))
			person_comes(p, k);
		else if (mk_dice_is(d, 10) && p->person[k].is_open && p->person[k].ends == 0)
			p->person[k].ends = now + mk_dice_in(d, 0, 100000);
	}
}

static void people_begin(struct people *p, struct mk_homes_conf *c)
{
	c->arg = p;
	c->answered = person_answered;
	c->settle = person_settle;
	c->lost = person_lost;
	p->homes = mk_homes_new(c);
}

#endif
