/*
 * account/credential.c - finds and ends the further passwords that plugins store (meerkat/credential.h)
 *
 * Nothing is cached here, so a revocation holds on all nodes as soon as it is stored.
 */
#include "account/credential.h"

#include <meerkat/cursor.h>
#include <meerkat/rights.h>
#include <meerkat/svc/login-tokens.h>

#include "account/inner.h"
#include "base/ban.h"

static const struct mk_credentials_svc *service_at(const struct mk_dispatch *d, uint32_t k)
{
	const struct mk_reg_service *r = d->services[k].r;

	return r->version == 1 && strcmp(r->name, "credentials") == 0 ? r->fns : NULL;
}

static bool has_flags(struct mk_inst *i, const struct mk_credentials_svc *svc, uint32_t flags)
{
	return flags == 0 || (svc->flags != NULL && (svc->flags(i) & flags) == flags);
}

static bool has_service(const struct mk_dispatch *d, uint32_t flags)
{
	for (uint32_t k = 0; d != NULL && k < d->service_count; k++)
		if (service_at(d, k) != NULL && has_flags(d->services[k].inst, service_at(d, k), flags))
			return true;
	return false;
}

bool mk_credentials_are_enabled(struct mk_str domain)
{
	return has_service(mk_dispatch_of_domain(domain), 0);
}

/* ---- which mechanisms work ------------------------------------------------------------------- */

static bool has_any_keys(const struct mk_dispatch *d, uint32_t index)
{
	const struct mk_source *s = d->sources[index].s;

	for (int h = MK_SHA1; h < MK_HASH_LAST_ && s->has_scram != NULL; h++)
		if (s->has_scram(d->sources[index].inst, (enum mk_hash)h))
			return true;
	return false;
}

bool mk_credentials_are_for_apps(const struct mk_dispatch *d)
{
	return has_service(d, MK_CREDENTIALS_FOR_APPS);
}

/* Apps choose the strongest hash, so a further one would lock out the passwords that have keys. */
bool mk_credentials_offer_scram(const struct mk_dispatch *d)
{
	for (uint32_t k = 0; k < d->source_count; k++)
		if (has_any_keys(d, k))
			return false;
	return mk_credentials_are_for_apps(d);
}

bool mk_source_needs_plain(const struct mk_dispatch *d, uint32_t index)
{
	const struct mk_source *s = d->sources[index].s;
	const bool takes_typed = s->plain_typed != NULL;
	const bool takes_tokens = s->token != NULL;

	return (s->plain != NULL || takes_typed) && !takes_tokens &&
		mk_list_empty(&d->sources[index].inst->mechs) && !has_any_keys(d, index);
}

/* ---- finding one ----------------------------------------------------------------------------- */

static int note_login(struct mk_inst *i, const struct mk_credentials_svc *svc, struct mk_store *st,
	const struct mk_jid *user, int64_t id)
{
	enum mk_auth_answer exists = mk_account_exists(st, user);

	if (exists != MK_AUTH_YES)
		return exists == MK_AUTH_LATER ? -MK_EAGAIN : 0;
	if (svc->used != NULL)
		svc->used(i, st, user, id);
	return 1;
}

static int find_in(struct mk_inst *i, const struct mk_credentials_svc *svc, struct mk_store *st,
	const struct mk_jid *user, struct mk_credential_search *s)
{
	struct mk_credential *all = NULL;
	int n = has_flags(i, svc, s->flags) ? svc->list(i, st, user, &all) : 0;

	for (int k = 0; k < n; k++)
		if (s->fits != NULL ? s->fits(s->arg, &all[k]) : all[k].id == s->id) {
			s->id = all[k].id;
			return s->is_login ? note_login(i, svc, st, user, s->id) : 1;
		}
	return n < 0 ? -MK_EAGAIN : 0;
}

int mk_credential_find(struct mk_store *st, const struct mk_jid *user, struct mk_credential_search *s)
{
	const struct mk_dispatch *d = mk_dispatch_of_domain(mk_jid_domain(user));
	struct mk_jid *bare = mk_jid_to_bare(user);
	int result = 0;

	for (uint32_t k = 0; d != NULL && k < d->service_count && result != 1; k++) {
		struct mk_inst *i = d->services[k].inst;
		int r = -MK_EAGAIN;            /* a plugin that stops may start again   */

		if (service_at(d, k) == NULL)
			continue;
		if (mk_inst_enter(i)) {
			r = find_in(i, service_at(d, k), st, bare, s);
			mk_inst_leave(i);
		}
		if (r != 0)
			result = r;
	}
	mk_jid_unref(&bare);
	return result;
}

int mk_credential_check(struct mk_store *st, const struct mk_jid *user, int64_t id)
{
	struct mk_credential_search s = { .id = id };

	return mk_credential_is_listed(id) ? mk_credential_find(st, user, &s) : 1;
}

int mk_credential_is_of_app(struct mk_store *st, const struct mk_jid *user, int64_t id)
{
	struct mk_credential_search s = { .id = id, .flags = MK_CREDENTIALS_FOR_APPS };

	return mk_credential_is_listed(id) ? mk_credential_find(st, user, &s) : 1;
}

/* ---- login tokens ---------------------------------------------------------------------------- */

struct confinement { struct mk_str secret; bool is_confined; };

static bool ask_confinement(struct mk_inst *i, const void *fns, void *arg)
{
	struct confinement *c = arg;

	c->is_confined = ((const struct mk_login_tokens_svc *)fns)->is_confined(i, c->secret);
	return !c->is_confined;
}

bool mk_login_token_is_confined(const struct mk_jid *user, struct mk_str secret)
{
	struct confinement c = { secret, false };

	mk_service_each(NULL, mk_jid_domain(user), MK_LOGIN_TOKENS, 1, ask_confinement, &c);
	return c.is_confined;
}

/* ---- ending one ------------------------------------------------------------------------------ */

struct ending { struct mk_store *st; const struct mk_jid *user; int64_t id; bool has_failed; };

static bool delete_grants(struct mk_inst *, const void *fns, void *arg)
{
	const struct mk_credential_grants *g = fns;
	struct ending *e = arg;
	const struct mk_value owner[] = { mk_text(mk_jid_domain(e->user)), mk_text(mk_jid_local(e->user)) };
	struct mk_cursor c = { .table = g->table, .partition = owner, .must_finish = true };

	MK_EACH_ROW(row, e->st, &c)
		if (row->v[g->column].type == MK_INT && row->v[g->column].as.i == e->id)
			e->has_failed |= mk_delete(e->st, g->table, row->v) > MK_STORE_NOTFOUND;
	e->has_failed |= c.status > MK_STORE_NOTFOUND;
	return true;
}

int mk_credential_end(struct mk_store *st, const struct mk_jid *user, int64_t id)
{
	struct ending e = { st, user, id, false };

	mk_service_each_stored(mk_jid_domain(user), "credential-grants", 1, delete_grants, &e);
	mk_rights_changed(user, MK_CHANGE_OTHER);
	return e.has_failed ? -MK_EAGAIN : 0;
}
