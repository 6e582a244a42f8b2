/*
 * meerkat/descriptors.h - the node's budget of file descriptors
 *
 * A part of the limit on open files is reserved for storage, the cluster and the control socket. When the
 * rest runs short, the core closes links of the consumers that have the most, with MK_LINK_ERROR. An accepted
 * link counts for its peer's address, and an outgoing one for its plugin, unless the plugin knows better.
 */
#ifndef MK_DESCRIPTORS_H
#define MK_DESCRIPTORS_H

#include <meerkat/jid.h>

MK_BEGIN_DECLS

struct mk_link;

/* From now on l counts for this account or domain (borrowed); NULL: as at first. The link's worker. */
MK_API void mk_link_set_consumer(struct mk_link *l, const struct mk_jid *consumer);
/* l connects parts of this installation, and is never closed for lack of descriptors. The link's worker. */
MK_API void mk_link_set_essential(struct mk_link *l);

/*
 * For a file or socket that stays open on a user's behalf: pass the result of open() or socket(). Takes fd,
 * and returns the descriptor to use, or -1 with errno EMFILE if only the reserve is left. Any thread; one
 * that is no worker may wait up to 0.1 s for room.
 */
MK_API int mk_descriptor_admit(int fd);
/* How many descriptors a pool that serves all users, such as a library's, may keep open. Any thread. */
MK_API unsigned mk_descriptors_per_pool(void);

MK_END_DECLS
#endif
