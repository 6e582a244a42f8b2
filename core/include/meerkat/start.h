/*
 * meerkat/start.h - reading storage before a plugin gets its first stanza
 */
#ifndef MK_START_H
#define MK_START_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

/*
 * From start(): calls fn on this thread, which may use st as a job does. The start of the server waits for
 * it, so it is for what the plugin can't work without. While fn returns more than 0, it is called again with
 * an empty arena, for the next page. Returns fn's last result; -MK_EINVAL outside of start().
 */
MK_API int mk_start_job(struct mk_inst *i, int (*fn)(struct mk_inst *i, struct mk_store *st, void *data),
	void *data);

MK_END_DECLS
#endif
