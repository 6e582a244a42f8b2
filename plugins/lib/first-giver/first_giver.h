/*
 * first-giver/first_giver.h - finds a service in the host type of any domain
 */
#ifndef FIRST_GIVER_H
#define FIRST_GIVER_H

#include <meerkat/slot.h>

struct first_giver {
	struct mk_inst *inst;
	const void *fns;
};

static inline bool first_giver_take(struct mk_inst *giver, const void *fns, void *found)
{
	*(struct first_giver *)found = (struct first_giver){ giver, fns };
	return false;
}

/* As mk_service_get for version 1, but looks where mk_service_each does. If nobody offers the service, both
 * results are NULL. */
static inline const void *service_at(struct mk_str domain, const char *name, struct mk_inst **giver_out)
{
	struct first_giver found = { 0 };

	mk_service_each(NULL, domain, name, 1, first_giver_take, &found);
	*giver_out = found.inst;
	return found.fns;
}

/* Only the instance that offers it, or NULL. */
static inline struct mk_inst *giver_at(struct mk_str domain, const char *name)
{
	struct mk_inst *giver;

	service_at(domain, name, &giver);
	return giver;
}

#endif
