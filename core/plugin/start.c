/*
 * plugin/start.c - storage for a plugin's start() (meerkat/start.h)
 */
#include <meerkat/start.h>

#include "plugin/inst.h"
#include "store/store.h"
#include "base/ban.h"

int mk_start_job(struct mk_inst *i, int (*fn)(struct mk_inst *i, struct mk_store *st, void *data), void *data)
{
	struct mk_store *st;
	int r;

	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	st = mk_store_new();
	while ((r = fn(i, st, data)) > 0)
		mk_store_job_end(st);
	mk_store_free(&st);
	return r;
}
