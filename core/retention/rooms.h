/*
 * retention/rooms.h - whether the archives have been used with rooms that this server does not see
 *
 * The backend of the rooms holds a random id, and the backend of the archives lists the ids that it has been
 * used with. Both follow their data through a copy or a restore. If the list has a further id, a room that
 * storage lacks may still exist in another backend.
 */
#ifndef MK_RETENTION_ROOMS_H
#define MK_RETENTION_ROOMS_H

#include <meerkat/store.h>

extern const struct mk_table mk_rooms_id_table, mk_rooms_seen_table;

/* As of the last refresh. Any thread. */
bool mk_rooms_may_be_missing(void);

/* These block, and return 0 or an error. */
int mk_rooms_refresh(struct mk_store *st);
/* The operator says that missing rooms have ended. */
int mk_rooms_accept(struct mk_store *st);

#endif
