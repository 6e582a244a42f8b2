/*
 * route/retractions.h - notes retractions, and keeps them for plugins that are off (meerkat/tombstone.h)
 */
#ifndef MK_ROUTE_RETRACTIONS_H
#define MK_ROUTE_RETRACTIONS_H

#include <meerkat/copies.h>
#include "xml/retraction.h"

extern const struct mk_table mk_postponed_retractions_table;

/* The retractions that wait for mk_copies_catch_up. */
#define MK_IN_OTHER_COPIES ((enum mk_message_store)(MK_IN_OFFLINE + 1))

/* If h belongs to a service, it carries out the purges that this service has missed. */
void mk_retractions_set_holder(const struct mk_copy_holder *h);
/* In a job: stores a purge or a retraction for each service that is off. 0 or -MK_EAGAIN. */
int mk_deletion_postpone(struct mk_store *st, const struct mk_deletion *d);

/* At the start: finds out which services have stored messages, and whether retractions wait. Main thread. */
void mk_retractions_load(struct mk_store *st);
/* Storage has archives, but no plugin keeps that of this account or room now. */
bool mk_archive_is_off(const struct mk_jid *owner);
/* The account has sent or accepted s, which is sealed. At its home. */
void mk_retraction_seen(const struct mk_jid *account, struct mk_stanza *s);
/* The same for one that has passed the guards, but that no session or storage has taken. */
void mk_retraction_untaken(const struct mk_jid *account, struct mk_stanza *s);
/* The account has accepted s, a groupchat message from a room's bare address. */
void mk_room_announcement_seen(const struct mk_jid *account, struct mk_stanza *s);

#endif
