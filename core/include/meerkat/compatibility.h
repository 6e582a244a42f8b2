/*
 * meerkat/compatibility.h - the setting `compatibility` of a host type
 *
 * With `compatibility: mongooseim`, clients and scripts get the answers that MongooseIM gives, also where
 * these depart from a specification. A plugin declares each difference (workaround.h), so that operators can
 * turn it off.
 */
#ifndef MK_COMPATIBILITY_H
#define MK_COMPATIBILITY_H

#include <meerkat/jid.h>
#include <meerkat/types.h>

MK_BEGIN_DECLS

/*
 * Whether s counts for messages to the bare address: it is available, or, with core.before-presence, has not
 * sent any presence yet. Its priority is 0 then. The session's worker.
 */
MK_API bool mk_session_is_reachable(const struct mk_session *s);

/* Whether a groupchat message with these addresses is one of a MUC Light room to a member, by
 * mk_claim_writes_to_accounts, or from another server with core.remote-light-rooms. Any thread. */
MK_API bool mk_room_writes_to_account(const struct mk_jid *from, const struct mk_jid *to);

/* Like mk_wall_ms, in the microseconds of MongooseIM's stamps. */
MK_API int64_t mk_wall_usec(void);

/* For mk_mech.flags, with MK_MECH_INLINE: it is announced only with core.extra-mechanisms. */
#define MK_MECH_MONGOOSEIM 0x10000u

MK_END_DECLS
#endif
