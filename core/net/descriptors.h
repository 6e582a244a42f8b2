/*
 * net/descriptors.h - who may have which file descriptors (the core's side of meerkat/descriptors.h)
 *
 * The kernel always hands out the lowest free number, so a new descriptor with the number n proves that n
 * others are open, including those of libraries. The budget is therefore a set of bounds on that number, and
 * nothing is counted until descriptors run short. Any thread.
 */
#ifndef MK_NET_DESCRIPTORS_H
#define MK_NET_DESCRIPTORS_H

#include <meerkat/descriptors.h>

/* In rising order. */
struct mk_descriptor_bounds {
	int reclaim;                   /* from here on, the largest consumers give way */
	int accept;                    /* listeners refuse clients              */
	int reserve;                   /* mk_descriptor_admit refuses           */
	int limit;                     /* RLIMIT_NOFILE                         */
};
struct mk_descriptor_bounds mk_descriptor_bounds(void);
/* True if the new descriptor fd shows that few are left. Then some are being freed (net/reclaim.h). */
bool mk_descriptors_make_room(int fd);
/* After that, true while waiting may bring room. Moves *fd to a lower number if one has become free. */
bool mk_descriptor_awaits_room(int *fd);
/* mk_descriptor_admit for a new client, which must leave room for the files and outgoing connections of
 * those who are here. */
int mk_descriptor_admit_client(int fd);
/* How many the process has open. It may block. */
int64_t mk_descriptors_open(void);

#endif
