/*
 * admin.h - what the files of the plugin share
 */
#ifndef ADMIN_H
#define ADMIN_H

#include <meerkat/rights.h>
#include <meerkat/svc/adhoc.h>

#include "grants.h"

#define NS_ADMIN "http://jabber.org/protocol/admin"

/* The domain that the caller may administer; NULL: the whole server. */
const struct mk_jid *admin_of(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c);
/* All values of a field, joined by line ends. */
struct mk_str admin_lines(const struct mk_adhoc *h, struct mk_adhoc_call *c, const char *var);
/* admin_failed turns a failed server command into a matching error, and returns the result for run(). */
/* Tells the administrator if the answer's list is not whole, and how to go on. */
void admin_note_more(const struct mk_adhoc *h, struct mk_adhoc_call *c, const char *command,
	const struct mk_json *answer);
int admin_failed(const struct mk_adhoc *h, struct mk_adhoc_call *c, const struct mk_json *answer);

/* any.c: any command of meerkatctl, by a form that its table makes. */
int run_any(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st);

/* edit_admins.c, stats.c, shutdown.c: use cases that take more than one command. */
int run_edit_admin(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st);
int run_user_stats(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st);
int run_restart(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st);
int run_shutdown(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st);

/* password.c: svc/logins.h */
enum mk_auth_answer admin_password(struct mk_inst *i, struct mk_store *st, const struct mk_jid *name,
	struct mk_str password);
/* Also ends the streams and tokens that rest on it. 0, -MK_ENOENT or -MK_EAGAIN. */
int admin_password_remove(struct mk_store *st, const struct mk_jid *domain);
int admin_password_start(struct mk_inst *i);
extern const struct mk_table *const admin_tables[];
extern const struct mk_command *const admin_commands[];

/* admin.c */
extern const struct mk_command admin_command_configured;

/* setter.c: in jobs; 0 or -MK_EAGAIN */
extern const struct mk_table admin_setter_table;
/* account NULL: the password rests on no account. */
int admin_setter_put(struct mk_store *st, const struct mk_jid *domain, const struct mk_jid *account);
int admin_setter_get(struct mk_inst *i, struct mk_store *st, const struct mk_jid *domain,
	struct mk_jid **account_out);
/* Whether the account that set the password of the domain could still do so: MK_AUTH_YES, _NO or _LATER. */
enum mk_auth_answer admin_setter_check(struct mk_store *st, const struct mk_jid *name);
int admin_setter_revoke(struct mk_inst *i, struct mk_store *st, const struct mk_rights_change *c);

/* code.c: svc/logins.h */
enum mk_auth_answer admin_code(struct mk_inst *i, struct mk_store *st, struct mk_arena *a,
	const struct mk_jid *who, const char *code, const char **grant_out);
extern const struct mk_table admin_code_table;
extern const struct mk_command admin_command_code, admin_command_code_prepare, admin_command_code_status,
	admin_command_code_remove;
int  admin_code_start(struct mk_inst *i);
void admin_code_stop(struct mk_inst *i);
/* True: this session has to give a code first, and the call has failed. */
bool admin_lacks_code(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c,
	struct mk_store *st);
int  run_code(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st);

#endif
