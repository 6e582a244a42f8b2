/*
 * oidc/name.c - the address that a person's claims ask for, unless she is from outside the company
 */
#include "../../plugins/lib/json-members/json_members.h"
#include "oidc.h"

static bool is_same_domain(const char *text, struct mk_str domain)
{
	struct mk_jid *j = NULL;
	const bool is_same = mk_jid_make(MK_STR_NONE, mk_strz(text), MK_STR_NONE, &j) == 0 &&
		mk_str_eq(mk_jid_domain(j), domain);

	mk_jid_unref(&j);
	return is_same;
}

/* Anybody can open a private Google account with a company's address. Only a managed one has `hd`. */
struct refusal name_check_workspace(const struct conf *c, const struct identity *id, struct mk_str domain)
{
	const struct mk_str hd = mk_strz(json_text_at(id->claims, "hd"));
	bool is_ours = is_same_domain(hd.p, domain);

	for (uint32_t k = 0; k < c->domains.n; k++)
		is_ours |= is_same_domain(c->domains.v[k], hd);
	return is_ours ? ACCEPTED : INVALID("the claim 'hd' names no Google Workspace of oidc.domains");
}

/* Entra ID names the home of a guest in `idp`. Her name was chosen there. */
static bool is_guest(const struct identity *id, const char *name)
{
	const char *tenant = json_optional_at(id->claims, "tid"), *home = json_optional_at(id->claims, "idp");

	return strstr(name, "#EXT#") != NULL ||
		(tenant != NULL && home != NULL && strstr(home, tenant) == NULL);
}

/* The people of a domain that is served here get their accounts there. */
static struct mk_jid *user_from(const struct mk_json *claims, const char *key, const char *accepted,
	struct mk_str domain)
{
	struct mk_jid *from = NULL, *named = NULL, *user = NULL;

	if (mk_jid_parsez(accepted, &from) == 0 && mk_domain_type(from) == NULL)
		named = claims_user(claims, key, mk_jid_domain(from));
	if (named != NULL)
		mk_jid_make(mk_jid_local(named), domain, MK_STR_NONE, &user);
	mk_jid_unref(&named);
	mk_jid_unref(&from);
	return user;
}

/* For a message. Only a valid domain is shown, because a stranger may have chosen the name. */
static const char *describe_suffix(struct mk_arena *a, const char *name)
{
	const char *at = strrchr(name, '@'), *text = "";
	struct mk_jid *domain = NULL;

	if (at != NULL && mk_jid_make(MK_STR_NONE, mk_strz(at + 1), MK_STR_NONE, &domain) == 0)
		text = mk_arena_printf(a, ", which ends in @%s,", mk_jid_full(domain));
	mk_jid_unref(&domain);
	return text;
}

struct refusal name_find(struct mk_inst *i, struct mk_arena *a, struct identity *id, struct mk_str domain,
	struct mk_jid **user_out, bool *may_link_out)
{
	const struct conf *c = mk_inst_conf(i);
	const struct provider *p = provider_get(i, a);
	const struct mk_json *claims;

	if (p == NULL)
		return NO_PROVIDER;
	const bool is_auto = c->username_key == NULL || mk_streq(c->username_key, AUTO);
	const char *key = is_auto ? "preferred_username" : c->username_key;
	bool uses_email = is_auto && p->lacks_username;
	struct refusal no = ACCEPTED;

	/* A provider need not list all claims that it sends. Google has no such claim. */
	if (uses_email && c->username_key == NULL && !p->is_google) {
		no = identity_find(i, a, id, key, &claims);
		uses_email = json_optional_at(claims, key) == NULL;
	}
	if (uses_email)
		key = "email";
	if (no.code == NULL)
		no = identity_find(i, a, id, key, &claims);
	if (no.code == NULL && p->is_google)
		no = name_check_workspace(c, id, domain);
	if (no.code != NULL)
		return no;
	const char *name = json_optional_at(claims, key);
	if (name == NULL)
		return INVALID(
			mk_arena_printf(a, "the provider has sent no claim '%s'; see username_key", key));
	if (is_guest(id, name))
		return INVALID("the person is a guest at the provider; `meerkatctl oidc link` can admit her");
	if (uses_email && !mk_json_bool(mk_json_get(claims, "email_verified"), false))
		return INVALID("the provider does not say that it has verified the e-mail address");
	uint32_t tried = 0;
	*user_out = claims_user(claims, key, domain);
	while (*user_out == NULL && tried < c->domains.n)
		*user_out = user_from(claims, key, c->domains.v[tried++], domain);
	/* A namesake at a further domain is probably somebody else. */
	*may_link_out = c->link_existing && tried <= 1;
	if (*user_out != NULL)
		return ACCEPTED;
	return INVALID(mk_arena_printf(a,
		"the claim '%s'%s gives no address: " CLAIMS_NO_USER "; oidc.domains accepts further domains",
		key, describe_suffix(a, name)));
}
