/*
 * registry.h - the membership in the region's database, and this node's copy of it
 *
 * It is one row, so each change is atomic. The copy only moves forward. Other parts read it through
 * members.h. Any thread, unless a function takes a store.
 */
#ifndef REGION_REGISTRY_H
#define REGION_REGISTRY_H

#include <meerkat/transport.h>

#include "members.h"
#include "membership.h"

extern const struct mk_table registry_table;

/* Reads the row. changed runs on worker 0 when the copy may have changed. */
int registry_start(struct mk_inst *i, void (*changed)(void));
void registry_stop(void);

/* Fills m, which is empty; it stays so if there is no row. 0, -MK_EAGAIN, or -MK_EIO if it is damaged. */
int registry_read(struct mk_store *st, struct membership *m);
/*
 * Lets fn change what is stored. fn returns 1 to store it, 0 to leave it, or an error, which is returned. It
 * is called again if somebody else wrote meanwhile. On success this node's copy has the change.
 */
int registry_change(struct mk_store *st, int (*fn)(struct membership *m, void *arg), void *arg);
/* Stores what is newer in the list of another region. */
int registry_merge(struct mk_store *st, struct membership *heard);

/* Grows with each change of the copy. */
uint64_t registry_serial(void);
/* generation is 0 if there is no such region. */
void registry_member(region_id r, struct member *out);
int64_t registry_generation(region_id r);
void registry_put_members(struct mk_buf *w);
/* Whether m has anything about the members that the copy lacks. */
bool registry_lacks(const struct membership *m);
/* This region's certificate and CA, valid until stop; NULL without region_self. */
const struct mk_link_tls *registry_tls(void);
/* 0, or -MK_EINVAL if these are no certificates, or the key does not fit. In a job. */
int registry_check(const struct identity *own);

#endif
