/*
 * setup.h - the commands that make servers regions: `region ca`, `join`, `address` and `listen`
 */
#ifndef REGION_SETUP_H
#define REGION_SETUP_H

#include "region.h"

extern const struct mk_command setup_ca, setup_join, setup_address, setup_listen;

/*
 * In a command's job on the primary region: gives a region, new or not, a new certificate and these
 * addresses. *token_out is in st's arena; for the primary itself it is NULL, as that needs none. Returns 0,
 * or an error after mk_cmd_fail.
 */
int setup_issue(struct mk_cmd *c, struct mk_store *st, const char *name, const char *addresses,
	const char **token_out);

#endif
