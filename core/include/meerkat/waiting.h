/*
 * meerkat/waiting.h - answering health checks while the start of the server waits
 */
#ifndef MK_WAITING_H
#define MK_WAITING_H

#include <meerkat/types.h>

MK_BEGIN_DECLS

/*
 * In `gives` of a plugin with listeners. If the start of the server takes long, these listeners open early.
 * If plugins don't run yet, the plugin gets a temporary instance, which has no storage and no other plugins.
 * Its transport also needs accepts_in_pause (transport.h).
 */
#define MK_GIVES_HEALTH_CHECKS "svc:health-checks/1"

/* True from then until the start is complete. The plugin must refuse all other requests meanwhile, and must
 * not call storage. Any thread. */
MK_API bool mk_server_is_starting(void);

/*
 * Why the server waits, as one line in a, or NULL if it does not. Unlike the text of mk_server_is_serving,
 * it may name nodes and quote the database, so show it only to operators. Any thread.
 */
MK_API const char *mk_server_wait_reason(struct mk_arena *a);

MK_END_DECLS
#endif
