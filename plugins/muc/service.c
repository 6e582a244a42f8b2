/*
 * muc/service.c - what the service's settings mean for its rooms, and what its workers share
 */
#include "room.h"

static bool is_chosen(int choice, bool if_auto)
{
	return choice == CHOICE_AUTO ? if_auto : choice == CHOICE_YES;
}

void config_init(struct config *c, const struct mk_inst *i)
{
	const struct muc_conf *m = mk_inst_conf(i);
	bool emulates = mk_workaround(i, &wa_new_rooms), is_open = mk_workaround(i, &wa_open_rooms);
	int64_t users = m->new_max_users == 0 && emulates ? 200 : m->new_max_users;

	*c = (struct config){
		.max_users = users < m->max_users ? users : m->max_users,
		.history = m->new_history < m->history ? m->new_history : m->history,
		.is_persistent = is_chosen(m->is_persistent, !is_open),
		.is_public = is_chosen(m->is_public, is_open),
		.is_members_only = m->is_members_only,
		.is_moderated = m->is_moderated,
		.is_logged = m->is_logged,
		.several_clients = m->several_clients,
		.strangers_speak = m->strangers_speak,
		.members_invite = m->members_invite,
		.visitors_change_nick = true,
		.visitors_send_status = true,
		.allow_pm = (uint8_t)m->allow_pm,
		.whois = m->shows_jids ? WHOIS_ANYONE : WHOIS_MODERATORS,
		.broadcast = ALL_ROLES,
		.get_members = emulates ? 0 : ALL_ROLES,
		.lists_occupants = mk_workaround(i, &wa_public_list),
		.passes_requests = true,
		.occupants_set_subject = is_chosen(m->occupants_set_subject, emulates),
	};
	if (m->is_protected)
		config_protect(c);
}

static void set_affils(struct room *r, const struct mk_conf_list *users, enum affil a,
	const struct mk_jid *creator)
{
	for (uint32_t k = 0; k < users->n; k++) {
		struct mk_jid *user = NULL;

		if (mk_jid_parsez(users->v[k], &user) == 0 && !mk_jid_bare_eq(user, creator))
			room_set_affil(r, user, a, NULL, NULL);
		mk_jid_unref(&user);
	}
}

void affils_init(struct room *r, const struct mk_jid *creator)
{
	const struct muc_conf *m = mk_inst_conf(r->inst);

	/* Of two lists that name a user, the one with fewer rights counts. */
	set_affils(r, &m->new_owners, AFFIL_OWNER, creator);
	set_affils(r, &m->new_admins, AFFIL_ADMIN, creator);
	set_affils(r, &m->new_members, AFFIL_MEMBER, creator);
	set_affils(r, &m->new_outcasts, AFFIL_OUTCAST, creator);
}

bool owns_new_rooms(const struct muc_conf *m, const struct mk_jid *user)
{
	for (uint32_t k = 0; k < m->new_owners.n; k++)
		if (mk_str_eqz(mk_jid_bare(user), m->new_owners.v[k]))
			return true;
	return false;
}

struct config_limits muc_limits(struct mk_inst *i)
{
	const struct muc_conf *m = mk_inst_conf(i);
	struct mk_inst *archive = NULL;

	return (struct config_limits){
		.max_users = m->max_users,
		.max_history = m->history,
		.max_name = m->max_name,
		.max_desc = m->max_desc,
		.max_password = m->max_password,
		.has_archive = mk_service_get(i, "archive", 1, &archive) != NULL,
		.has_public_list = mk_workaround(i, &wa_public_list),
		.is_always_open = mk_workaround(i, &wa_open_rooms),
		.has_extra_fields = mk_workaround(i, &wa_form),
		.has_password_url = m->password_url != NULL,
	};
}

bool is_service_admin(const struct muc_conf *c, const struct mk_jid *jid)
{
	bool is = false;

	for (uint32_t k = 0; k < c->admins.n && !is; k++) {
		struct mk_jid *admin = NULL;
		is = mk_jid_parsez(c->admins.v[k], &admin) == 0 && mk_jid_bare_eq(jid, admin);
		mk_jid_unref(&admin);
	}
	return is;
}

bool nick_is_ok(const struct muc_conf *c, struct mk_str nick)
{
	size_t k = 0;

	while (k < nick.n && nick.p[k] == ' ')
		k++;
	return k < nick.n && nick.n <= (size_t)c->max_nick;
}

bool may_create(struct mk_inst *i, const struct mk_jid *who)
{
	const struct muc_conf *c = mk_inst_conf(i);
	const char *type = mk_domain_type(who);
	const int create = c->create != CREATE_AUTO ? c->create
		: mk_workaround(i, &wa_open_rooms)  ? CREATE_ANYBODY
						    : CREATE_USERS;

	if (create == CREATE_NOBODY)
		return false;
	return create == CREATE_ANYBODY || is_service_admin(c, who) ||
		(create == CREATE_USERS && mk_claim_is_here(who)) ||
		(create == CREATE_HOST_TYPE && type != NULL && strcmp(type, mk_inst_type(i)) == 0);
}

struct mk_rate *muc_rates(const struct mk_inst *i)
{
	return ((const struct shared *)mk_inst_data(i))->rates;
}

struct listings *muc_listings(const struct mk_inst *i)
{
	return ((const struct shared *)mk_inst_data(i))->listings;
}

struct mk_replica_set *muc_replicas(const struct mk_inst *i)
{
	return ((const struct shared *)mk_inst_data(i))->replicas;
}

bool muc_is_clustered(const struct mk_inst *i)
{
	return muc_replicas(i) != NULL;
}
