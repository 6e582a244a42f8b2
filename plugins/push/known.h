/*
 * push/known.h - the devices of accounts, in memory at the account's home worker
 *
 * A connected account has them in a slot, and an offline one in the worker's cache, for a minute.
 * So not every message costs a storage read. A connected account without devices costs nothing
 * (mk_entity_skip).
 */
#ifndef PUSH_KNOWN_H
#define PUSH_KNOWN_H

#include <meerkat/plugin.h>

#include "device.h"

int known_load(struct mk_module *m);
int known_start(struct mk_inst *i);
/* Returns the cached devices, or NULL if they must be read. e: the open entity of user, or NULL. */
const struct devices *known_find(const struct mk_inst *i, const struct mk_entity *e,
	const struct mk_jid *user);
/* A value that changes with each known_forget of user, so that devices read earlier are not cached. */
uint64_t known_state(const struct mk_inst *i, const struct mk_jid *user);
/* Takes and clears *d, unless the state is no longer the one from before d was read. */
void known_keep(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *user,
	struct devices **d, uint64_t state);
/* A client of e sends s to a room, which will return it, or a notice with its id, to the account. */
void known_note_sent(struct mk_entity *e, const struct mk_jid *room, const struct mk_stanza *s);
/* Whether s, from a room, is one of the latest of those. e may be NULL. */
bool known_was_sent(const struct mk_entity *e, const struct mk_stanza *s);
/* Invalidates the user's cached devices. */
void known_forget(struct mk_inst *i, const struct mk_jid *user);
/* The same on all nodes, after a change that is not in the table of devices. Any thread. */
void known_forget_everywhere(struct mk_inst *i, const struct mk_jid *user);

#endif
