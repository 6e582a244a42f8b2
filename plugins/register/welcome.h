/*
 * register/welcome.h - a domain's own welcome message, which replaces the setting `welcome`
 */
#ifndef REGISTER_WELCOME_H
#define REGISTER_WELCOME_H

#include <meerkat/plugin.h>

extern const struct mk_table *const welcome_tables[];
extern const struct mk_command *const welcome_commands[];

/* Job. The message of the user's domain, in the job's arena; `configured` if it has none. */
const char *welcome_text(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const char *configured);

#endif
