/*
 * muc/nicks.h - nicknames that are registered with the service: nobody else has them in any
 * of its rooms
 */
#ifndef MUC_NICKS_H
#define MUC_NICKS_H

#include <meerkat/plugin.h>
#include <meerkat/svc/portable.h>

#define NICK_TAKEN_TEXT "Another user has registered this nickname"

extern const struct mk_table nicks_table;

int nicks_start(struct mk_inst *i);

/* True if nick is known to be unregistered at the service of address. Needs no job; after false, ask
 * nicks_check. Workers only. */
bool nicks_is_free(const struct mk_jid *address, struct mk_str nick);
/* In a job: whether somebody other than jid's user has registered it. 0, or -MK_EAGAIN, -MK_EIO. */
int nicks_check(struct mk_store *st, const struct mk_jid *address, struct mk_str nick,
	const struct mk_jid *jid, bool *is_taken_out);
/* In a job: the nickname that jid's user has registered; n 0: none. */
int nicks_of(struct mk_store *st, const struct mk_jid *address, const struct mk_jid *jid,
	struct mk_str *out);
/* In a job: registers a prepared nickname in place of the user's old one; n 0: none. -MK_ECONFLICT: it is
 * another user's. */
int nicks_set(struct mk_store *st, const struct mk_jid *service,
	const struct mk_jid *user, struct mk_str nick);

/* In a job: exports those of other domains' users, or all for a comparison. An account's own is
 * exported with the account. */
int nicks_export(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service, struct mk_portable *p);

/* jabber:iq:register at the service. */
enum mk_verdict nicks_iq(struct mk_inst *i, struct mk_iq_req *q);

#endif
