/*
 * lib/kept-logins/kept_logins.h - the site's back end sets passwords without ending logins
 */
#ifndef MK_LIB_KEPT_LOGINS_H
#define MK_LIB_KEPT_LOGINS_H

#include <meerkat/plugin.h>

/* graphql offers version 1 of this service, so that a sync treats the source's new passwords alike. */
#define KEPT_LOGINS "kept-logins"
struct kept_logins_svc {
	uint32_t size;
	bool (*are_kept)(struct mk_inst *i); /* any thread */
};

#endif
