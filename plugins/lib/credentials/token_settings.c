/*
 * credentials/token_settings.c - see token_settings.h
 */
#include "token_settings.h"

int token_check_audience(const struct mk_conf_view *v, struct mk_diag *d, const char *audience)
{
	if (audience != NULL && *audience != '\0')
		return 0;
	mk_conf_refuse(v, d, "audience",
		"is required: write 'audience: NAME' with the claim aud of the tokens for this server, or "
		"'audience: none' if they have no such claim");
	return -MK_EINVAL;
}

const char *token_audience(const char *audience)
{
	return mk_streq(audience, "none") ? NULL : audience;
}

void token_require_domains(struct mk_requirements *r, const struct mk_conf_list *bare_name_domains)
{
	if (bare_name_domains->n == 0)
		mk_require_first_domain(r, "bare_name_domains",
			"at which a token with only a name may log in, or 'bare_name_domains: none' if "
			"tokens have whole addresses");
}

static bool matches(const char *pattern, struct mk_str domain)
{
	if (*pattern != '*')
		return mk_str_eqz(domain, pattern);
	const size_t n = strlen(pattern + 1);
	return domain.n > n && memcmp(domain.p + domain.n - n, pattern + 1, n) == 0;
}

const char *token_user(const struct mk_inst *i, const struct mk_conf_list *bare_name_domains,
	const struct mk_json *claims, const char *key, struct mk_str domain, struct mk_jid **user_out)
{
	bool is_allowed = bare_name_domains->n == 0 && mk_is_first_domain(i, domain);

	for (uint32_t k = 0; k < bare_name_domains->n; k++)
		is_allowed |= matches(bare_name_domains->v[k], domain);
	*user_out = claims_user(claims, key, domain);
	if (*user_out == NULL)
		return CLAIMS_NO_USER;
	if (is_allowed || strchr(mk_json_text(mk_json_get(claims, key), ""), '@') != NULL)
		return NULL;
	mk_jid_unref(user_out);
	return "it has only a name, and this domain is not in bare_name_domains";
}
