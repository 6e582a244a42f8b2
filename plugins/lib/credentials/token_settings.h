/*
 * credentials/token_settings.h - the settings that limit a token, for the sources jwt and oauthbearer
 */
#ifndef CREDENTIALS_TOKEN_SETTINGS_H
#define CREDENTIALS_TOKEN_SETTINGS_H

#include <meerkat/first_domain.h>

#include "claims.h"

#define TOKEN_BARE_NAME_DOMAINS(S)                                                                    \
	MK_CONF_LST(S, bare_name_domains, NULL, MK_SYNTAX_DOMAIN_PATTERN,                             \
		"Domains at which a token logs in if it has only a name, and no whole address. Also " \
		"*.DOMAIN, * or none. Not set: the domain that the host type had when it had only one.")
#define TOKEN_LASTING_CREDENTIALS(S)                                                                   \
	MK_CONF_B(S, lasting_credentials, "no",                                                        \
		"Whether a user who has logged in with a token can set a password, get other tokens, " \
		"remove her account, or act as an administrator.")

/* For mk_plugin.check. Returns 0 or -MK_EINVAL. */
int token_check_audience(const struct mk_conf_view *v, struct mk_diag *d, const char *audience);
/* The setting as claims_rules.audience. */
const char *token_audience(const char *audience);
/* For mk_checks.requirements. */
void token_require_domains(struct mk_requirements *r, const struct mk_conf_list *bare_name_domains);
/* As claims_user, but a bare name counts only at those domains. Returns NULL, or why there is no user. */
const char *token_user(const struct mk_inst *i, const struct mk_conf_list *bare_name_domains,
	const struct mk_json *claims, const char *key, struct mk_str domain, struct mk_jid **user_out);

#endif
