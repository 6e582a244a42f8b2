/*
 * stream/credential.c - logins with a further password, or with one of its tokens (meerkat/credential.h)
 *
 * The credential's id is a note of the exchange, and so reaches the account's home node.
 */
#include "account/credential.h"

#include <meerkat/person.h>
#include <meerkat/svc/login-tokens.h>
#include <stdlib.h>

#include "stream/sasl.h"
#include "base/ban.h"

int64_t mk_stream_credential(const struct mk_stream *st)
{
	const char *id;

	if (st->session != NULL)
		return mk_session_credential(st->session);
	id = mk_stream_noted(st, MK_NOTE_CREDENTIAL);
	return id != NULL ? strtoll(id, NULL, 10) : 0;
}

/* failure: the reason for the log, or NULL. */
static enum mk_auth_answer log_in(struct mk_sasl *x, struct mk_store *st, const struct mk_jid *user,
	struct mk_credential_search s, const char *failure)
{
	s.is_login = true;
	int r = mk_credential_find(st, user, &s);

	if (r == 1)
		mk_sasl_note(x, MK_NOTE_CREDENTIAL, mk_arena_printf(x->arena, "%lld", (long long)s.id));
	else if (r == 0 && failure != NULL)
		mk_sasl_note(x, "failure-reason", failure);
	return r == 1 ? MK_AUTH_YES : r == 0 ? MK_AUTH_NO : MK_AUTH_LATER;
}

static bool has_password(void *password, const struct mk_credential *c)
{
	return mk_credential_has_password(c, *(const struct mk_str *)password);
}

enum mk_auth_answer mk_sasl_credential_plain(struct mk_sasl *x, struct mk_store *st,
	const struct mk_jid *user, struct mk_str password)
{
	return log_in(x, st, user, (struct mk_credential_search){ .fits = has_password, .arg = &password },
		"wrong or revoked device password");
}

struct proof { enum mk_hash hash; bool (*fits)(void *arg, const struct mk_scram_keys *keys); void *arg; };

static bool fits_proof(void *proof, const struct mk_credential *c)
{
	const struct proof *p = proof;
	struct mk_scram_long k;
	bool fits = mk_credential_keys(c, p->hash, &k) && p->fits(p->arg, &k.keys);

	explicit_bzero(&k, sizeof k);
	return fits;
}

enum mk_auth_answer mk_sasl_credential_scram(struct mk_sasl *x, struct mk_store *st,
	const struct mk_jid *user, enum mk_hash h, bool (*fits)(void *arg, const struct mk_scram_keys *keys),
	void *arg)
{
	struct proof p = { h, fits, arg };

	return log_in(x, st, user, (struct mk_credential_search){ .fits = fits_proof, .arg = &p }, NULL);
}

void mk_sasl_credential_token(struct mk_sasl *x, const struct mk_jid *user, struct mk_str secret)
{
	if (!mk_login_token_is_confined(user, secret))
		return;
	mk_sasl_note(x, MK_NOTE_CREDENTIAL, mk_arena_printf(x->arena, "%d", MK_CREDENTIAL_LOGIN_TOKEN));
	mk_sasl_note(x, MK_NOTE_NO_TOKEN, "yes");
}

enum mk_auth_answer mk_sasl_credential_grant(struct mk_sasl *x, struct mk_store *st,
	const struct mk_jid *user, int64_t id)
{
	if (id == 0)
		return MK_AUTH_YES;
	return log_in(x, st, user, (struct mk_credential_search){ .id = id },
		"the token's device password is no longer valid");
}
