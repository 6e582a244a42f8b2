/*
 * polls.h - "svc:polls/1", which old-polls offers and old-stamps uses
 */
#ifndef POLLS_H
#define POLLS_H

#include <meerkat/plugin.h>

struct polls_svc {
	uint32_t size;
	/* In jobs: how many polls a domain has, or -MK_EIO. */
	int64_t (*count)(struct mk_inst *i, struct mk_store *st, struct mk_str domain);
};

#endif
