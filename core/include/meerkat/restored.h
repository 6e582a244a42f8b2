/*
 * meerkat/restored.h - whether stored rows may be old copies from a backup
 */
#ifndef MK_RESTORED_H
#define MK_RESTORED_H

#include <meerkat/store.h>

MK_BEGIN_DECLS

/*
 * When `meerkatctl restore` last replaced the rows, in ms since 1970. 0: never. -MK_EAGAIN: storage fails. A
 * restore restarts the server, so it is enough to ask in mk_start_job. One with other tools is not noticed.
 */
MK_API int64_t mk_store_restored_ms(struct mk_store *st);

MK_END_DECLS
#endif
