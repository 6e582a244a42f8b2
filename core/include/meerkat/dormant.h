/*
 * meerkat/dormant.h - for a plugin that serves an account's client without an XMPP stream
 *
 * Both functions are for the account's worker, as in a callback of mk_cluster_handle or mk_entity_post.
 */
#ifndef MK_DORMANT_H
#define MK_DORMANT_H

#include <meerkat/session.h>

MK_BEGIN_DECLS

/*
 * Makes this node the account's home, as a login does, and then calls fn once. To stay the home, give e a
 * slot with MK_SLOT_KEEPS; a drain clears that slot. e is NULL if another node is the home, if the domain
 * is not served, or if i stops. The caller has checked that the account exists.
 */
MK_API void mk_account_open(struct mk_inst *i, const struct mk_jid *account, mk_post_fn *fn, void *data);

/*
 * Gives e a session that never has a stream. It is dormant (delivery.h) and has the priority -1, so it takes
 * no message from offline storage or push. The plugin sends its presence with mk_send_as_client, and sees
 * what it gets in stanza_out. It ends with mk_session_end, an upgrade, or a login that needs its place.
 *
 * Returns a reference. The session is open in the next mk_entity_post. NULL: the resource is taken, or the
 * account has `max_resources` sessions.
 */
MK_API struct mk_session *mk_session_open_dormant(struct mk_entity *e, struct mk_str resource);

MK_END_DECLS
#endif
