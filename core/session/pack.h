/*
 * session/pack.h - serialises an account or a room with its state, for another process
 *
 * The old process packs entities while nothing else runs, and can still continue with them. The new
 * one recreates them on their home workers. It serves them only once it has all, so that no stanza
 * can miss its recipient.
 */
#ifndef MK_SESSION_PACK_H
#define MK_SESSION_PACK_H

#include "session/session.h"
#include "xml/pack.h"

/*
 * Adds e with its sessions and slots to p, and what p->with_streams asks for. e stays as it is.
 * -MK_EAGAIN: a job is at work for it, or stanzas wait; retry in a later loop iteration.
 * -MK_ENOENT: it has no state. In both cases p has nothing of it. Its home worker.
 *
 * With p->is_forced there is no -MK_EAGAIN. Slots that are not ready are left out, and a session that has
 * one ends in the other process. A session whose input is still being handled loses its connection.
 */
int  mk_entity_pack(const struct mk_entity *e, struct mk_pack *p);
/*
 * Like mk_entity_pack, for the sessions that are replicated on another node, even if e is busy.
 * Only durable stanzas from their clients are counted; *is_behind_out is set if more are pending.
 * After an error, p is unusable.
 */
int  mk_entity_copy(const struct mk_entity *e, struct mk_pack *p, bool *is_behind_out);
/* Restores the sessions of such a replica into e, which has none. Call mk_entity_go_on next. */
void mk_entity_inherit(struct mk_entity *e, struct mk_str bytes);
/* Marks e's sessions as not handed over after all, so that their clients are told if this process ends. */
void mk_entity_stays_here(const struct mk_entity *e);
/* Whether all slots of s can be packed now. p is scratch space, and stays as it is. */
bool mk_session_slots_are_ready(const struct mk_session *s, struct mk_pack *p);
/* A plugin whose MK_SLOT_KEEPS slot of e is neither packed nor rebuilt; or NULL. With p, as above, also one
 * whose slot is not ready now. */
const struct mk_module *mk_entity_dropped_by(const struct mk_entity *e, struct mk_pack *p);
/* The instance of that plugin that serves e, or NULL. */
struct mk_inst *mk_entity_inst(const struct mk_entity *e, struct mk_str plugin);
/* Adds m's slots of s, or of e if s is NULL. Returns the error of a slot that is not ready. */
int  mk_slots_pack_of(const struct mk_module *m, const struct mk_entity *e, const struct mk_session *s,
	struct mk_pack *p);
/* Restores them. False: a plugin could not read one. */
bool mk_slots_unpack(struct mk_entity *e, struct mk_session *s, struct mk_unpack *u);
/* The slots of this worker; only NULL: of all plugins. The main thread waits meanwhile. */
void mk_worker_slots_pack_of(const struct mk_module *only, struct mk_pack *p);
/* Sets the descriptors that slots take to -1. Several workers may read one record at a time. */
void mk_worker_slots_unpack(struct mk_unpack *all);
/* The worker for mk_entity_unpack, or NULL: the bytes are not from mk_entity_pack. Any thread. */
struct mk_worker *mk_packed_home(struct mk_str bytes);
/*
 * Makes the entity that is packed in bytes. fds are those of the packing in their order, and are
 * taken: those that nobody needs are closed. -MK_ECONFLICT: there is one already; -MK_ENOENT: its domain
 * is not served here. Then nothing of it is here. -MK_EINVAL: it can't be read as a whole; sessions that were
 * made of it end in mk_entities_go_on.
 */
int  mk_entity_unpack(struct mk_str bytes, int *fds, uint32_t fds_n);
/* Call this once all entities are unpacked: each worker starts serving its own. A session whose
 * connection did not come along has lost it now. */
void mk_entities_go_on(void);
/* The same for one that has come alone, from another node. */
void mk_entity_go_on(struct mk_entity *e);

/* session/session.c: XEP-0198's counts. -MK_EAGAIN: some stanzas are not durable yet, and p is neither a copy
 * nor forced. */
int  mk_acks_pack(struct mk_session *s, struct mk_pack *p);
void mk_acks_unpack(struct mk_session *s, struct mk_unpack *u);

#endif
