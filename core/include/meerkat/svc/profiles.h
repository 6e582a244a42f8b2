/*
 * meerkat/svc/profiles.h - the names and pictures of people, and the titles of groups, for lists in apps
 *
 * All functions are for jobs, and return 0, or -MK_EAGAIN or -MK_EIO if storage can't be used.
 */
#ifndef MK_SVC_PROFILES_H
#define MK_SVC_PROFILES_H

#include <meerkat/app_command.h>
#include <meerkat/plugin.h>
#include <meerkat/region.h>

MK_BEGIN_DECLS

#define MK_PROFILE_NAME_BYTES 256
#define MK_PROFILE_PICTURE_BYTES 1024
#define MK_PROFILES_BATCH 100

struct mk_profile {
	const struct mk_jid *jid; /* bare; set by the caller */
	/* In the job's arena, and not longer than the limits above. NULL: there is none, or it is hidden. */
	const char *name, *picture;
};

/* The arguments of a command that calls `update`. */
/* clang-format off */
#define MK_PROFILE_ARGS \
	{ "name", MK_ARG_TEXT | MK_ARG_PRIVATE | MK_ARG_REMOVABLE, true, \
		"the name that others see; empty removes it" }, \
	{ "picture", MK_ARG_TEXT | MK_ARG_PRIVATE | MK_ARG_REMOVABLE, true, \
		"the URL of a picture; empty removes it" }, \
	{ "data", MK_ARG_OBJECT | MK_ARG_PRIVATE | MK_ARG_REMOVABLE, true, \
		"a JSON object of the app's own, of up to 4 KB; empty removes it" }
/* clang-format on */

/* Both in version 1. The first is for accounts, and the second for rooms, of the giver's host type. */
#define MK_PROFILES "profiles"
#define MK_ROOM_PROFILES "room-profiles"
struct mk_profiles_svc {
	uint32_t size;
	/* Fills in what viewer may see of at most MK_PROFILES_BATCH addresses of this region. For
	 * accounts it may be NULL, which stands for an administrator. */
	int (*read)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *viewer,
		struct mk_profile *const *profiles, uint32_t n);

	/* ---- only for accounts ---- */

	/* At the account's home node: stores those arguments that were given, or fails the command. With user
	 * NULL, it only checks them. */
	int (*update)(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct mk_jid *user);
	/* Whether users can't change their names. A plugin that keeps a copy of them has to respect that. */
	bool (*has_fixed_names)(struct mk_inst *i);
};

struct mk_profiles_giver {
	struct mk_inst *inst;
	const struct mk_profiles_svc *svc;
};

static inline bool mk_profiles_take_(struct mk_inst *giver, const void *fns, void *arg)
{
	struct mk_profiles_giver *g = (struct mk_profiles_giver *)arg;

	g->inst = giver;
	g->svc = (const struct mk_profiles_svc *)fns;
	return false;
}

/* The service for an account or a room. Both members are NULL if there is none. */
static inline struct mk_profiles_giver mk_profiles_find(const struct mk_jid *j)
{
	struct mk_profiles_giver g = { NULL, NULL };

	if (mk_jid_local(j).n == 0)
		return g;
	if (mk_domain_type(j) != NULL)
		mk_service_each(NULL, mk_jid_domain(j), MK_PROFILES, 1, mk_profiles_take_, &g);
	else if (mk_claim_domain(j).n != 0)
		mk_service_each(NULL, mk_claim_domain(j), MK_ROOM_PROFILES, 1, mk_profiles_take_, &g);
	return g;
}

/* Reads any number of profiles in batches. Addresses of other servers and regions are left as they are. */
static inline int mk_profiles_read(struct mk_store *st, const struct mk_jid *viewer, struct mk_profile *all,
	uint32_t n)
{
	struct mk_profiles_giver *givers = (struct mk_profiles_giver *)mk_arena_alloc(mk_store_arena(st),
		(n + 1) * sizeof *givers);
	int err = 0;

	for (uint32_t k = 0; k < n; k++)
		if (!mk_region_is_remote(all[k].jid))
			givers[k] = mk_profiles_find(all[k].jid);
	for (uint32_t first = 0; first < n && err == 0; first++) {
		const struct mk_profiles_giver g = givers[first];
		struct mk_profile *batch[MK_PROFILES_BATCH];
		uint32_t count = 0;

		if (g.svc == NULL)
			continue;
		for (uint32_t k = first; k < n && count < MK_PROFILES_BATCH; k++)
			if (givers[k].svc == g.svc && givers[k].inst == g.inst) {
				batch[count++] = &all[k];
				givers[k].svc = NULL;
			}
		err = g.svc->read(g.inst, st, viewer, batch, count);
	}
	return err;
}

MK_END_DECLS
#endif
