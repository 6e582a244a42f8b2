/*
 * scenario/population.c - divides the users into circles, and the circles among domains and processes
 *
 * Names depend only on the file and the options, so all parts and later runs agree on them.
 */
#include "run.h"

#include <stdio.h>
#include <string.h>

/* Visits the circles of this part. Without arrays it only counts. */
static void deal_out(struct run *r)
{
	const struct options *o = &r->bench->o;
	uint32_t number = 0;

	r->n_circles = r->n_users = 0;
	for (const struct group *g = r->plan.groups; g < r->plan.groups + r->plan.n_groups; g++) {
		for (uint32_t first = 0; first < g->users; first += g->circle, number++) {
			uint32_t size = g->users - first < g->circle ? g->users - first : g->circle;

			if (number % o->parts != o->part - 1)
				continue;
			if (r->circles) {
				struct circle *c = &r->circles[r->n_circles];

				*c = (struct circle){ g, &r->users[r->n_users], size, "" };
				options_name(o->domain, number % r->plan.domains + 1, c->domain,
				             sizeof(c->domain));
				for (uint32_t i = 0; i < size; i++)
					c->members[i] = (struct user){
						.run = r, .circle = c, .index = g->first + first + i };
			}
			r->n_circles++;
			r->n_users += size;
		}
	}
}

bool population_create(struct run *r)
{
	const struct options *o = &r->bench->o;
	char first[NAME_MAX_BYTES], last[NAME_MAX_BYTES];

	if (options_name(o->domain, 1, first, sizeof(first)) <= 0 ||
	    options_name(o->domain, r->plan.domains, last, sizeof(last)) <= 0) {
		fprintf(stderr, "meerkat-bench: '%s' is no domain; write a name, with %%d for its number\n",
		        o->domain);
		return false;
	}
	if (r->plan.domains > 1 && strcmp(first, last) == 0) {
		fprintf(stderr, "meerkat-bench: the scenario has %u domains, but '%s' names one; give a "
		        "--domain with %%d for the number, or set 'domains' to 1\n", r->plan.domains,
		        o->domain);
		return false;
	}
	deal_out(r);
	if (r->n_circles == 0) {
		fprintf(stderr, "meerkat-bench: no circle of users is left for part %u; use fewer parts\n",
		        o->part);
		return false;
	}
	r->circles = bench_zeroed(r->n_circles, sizeof(*r->circles));
	r->users = bench_zeroed(r->n_users, sizeof(*r->users));
	deal_out(r);
	return true;
}

bool circle_is_first_of_domain(const struct run *r, const struct circle *c)
{
	for (const struct circle *other = r->circles; other < c; other++) {
		if (strcmp(other->domain, c->domain) == 0)
			return false;
	}
	return true;
}

const char *user_address(const struct user *u, char *out)
{
	const struct options *o = &u->run->bench->o;
	char name[NAME_MAX_BYTES] = "";

	options_name(o->user_format, o->first_user + u->index, name, sizeof(name));
	snprintf(out, ADDRESS_MAX, "%s@%s", name, u->circle->domain);
	return out;
}

/* A room is named after the first member of its circle, who owns it. */
const char *room_address(const struct user *u, int of, uint32_t room, char *out)
{
	const struct options *o = &u->run->bench->o;
	const char *service = of == OF_MUC_ROOMS ? o->service : o->light_service;
	const char *prefix = of == OF_MUC_ROOMS ? "conference." : "muclight.";
	char name[NAME_MAX_BYTES] = "";

	options_name(o->user_format, o->first_user + u->circle->members->index, name, sizeof(name));
	snprintf(out, ADDRESS_MAX, "%s-room%u@%s%s", name, room + 1, service ? "" : prefix,
	         service ? service : u->circle->domain);
	return out;
}
