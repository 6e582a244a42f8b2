/*
 * muc/members.c - lets other plugins give and take membership ("room-members/1" of svc/groups.h)
 *
 * In jobs, which ask the room as an operator's command does.
 */
#include "members.h"

#include <meerkat/svc/groups.h>

#include "requests.h"

static int ask(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, bool is_set,
	const struct mk_elem *payload, const struct mk_elem **out)
{
	const struct mk_elem *answer, *error;

	if (!mk_claim_is_of(i, room) || mk_jid_local(room).n == 0)
		return -MK_ENOENT;
	answer = operator_question(i, st, room, is_set, payload);
	if (answer == NULL)
		return -MK_EAGAIN;
	error = mk_elem_child(answer, "error", NULL);
	if (error == NULL) {
		*out = mk_elem_first(answer);
		return 0;
	}
	if (mk_elem_child(error, "item-not-found", NS_STANZAS) != NULL ||
	    mk_elem_child(error, "gone", NS_STANZAS) != NULL)
		return -MK_ENOENT;
	return mk_elem_child(error, "resource-constraint", NS_STANZAS) != NULL ? -MK_ELIMIT : -MK_EAGAIN;
}

static int is_persistent(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room)
{
	const struct mk_elem *info;
	int r = ask(i, st, room, false, mk_elem_new(mk_store_arena(st), "info", NS_OPERATOR), &info);

	return r < 0 ? r : mk_streq(mk_elem_attr(info, "persistent"), "1");
}

static int read_standing(const struct mk_elem *e)
{
	int64_t value;

	return mk_parse_int(mk_strz(mk_elem_attr(e, "value")), 0, MK_ROOM_ADMIN_OR_OWNER, &value) < 0
		? -MK_EIO : (int)value;
}

static int standing(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *user)
{
	struct mk_elem *question = mk_elem_new(mk_store_arena(st), "standing", NS_OPERATOR);
	const struct mk_elem *answer;
	int r;

	mk_elem_set(question, "jid", mk_jid_full(user));
	r = ask(i, st, room, false, question, &answer);
	return r < 0 ? r : read_standing(answer);
}

/* Version 0.4.0 answers without the items. */
static int standings(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *const *users, uint32_t n, enum mk_room_standing *out)
{
	struct mk_elem *question = mk_elem_new(mk_store_arena(st), "standing", NS_OPERATOR);
	const struct mk_elem *answer;
	uint32_t count = 0;
	int r;

	for (uint32_t k = 0; k < n; k++)
		mk_elem_set(mk_elem_add(question, "item", NULL), "jid", mk_jid_full(users[k]));
	if ((r = ask(i, st, room, false, question, &answer)) < 0)
		return r;
	for (const struct mk_elem *e = mk_elem_first(answer); e != NULL && count < n; e = mk_elem_next(e)) {
		if ((r = read_standing(e)) < 0)
			return r;
		out[count++] = (enum mk_room_standing)r;
	}
	return count == n ? 0 : -MK_EVERSION;
}

static void tell_standing(const struct room *r, const struct mk_elem *question, struct mk_elem *answer)
{
	struct mk_jid *user = NULL;
	enum affil a;

	if (mk_jid_parse(mk_strz(mk_elem_attr(question, "jid")), &user) < 0)
		return;
	a = room_affil(r, user);
	mk_elem_set_int(answer, "value", a == AFFIL_NONE ? MK_ROOM_STRANGER
		: a == AFFIL_OUTCAST ? MK_ROOM_BANNED
		: a == AFFIL_MEMBER ? MK_ROOM_MEMBER : MK_ROOM_ADMIN_OR_OWNER);
	mk_jid_unref(&user);
}

void members_answer(struct room *r, const struct mk_elem *question, struct mk_elem *answer)
{
	tell_standing(r, question, answer);
	for (const struct mk_elem *e = mk_elem_first(question); e != NULL; e = mk_elem_next(e))
		tell_standing(r, e, mk_elem_add(answer, "item", NULL));
}

static int set_affiliations(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *const *users, uint32_t n, const char *affiliation)
{
	struct mk_elem *query = mk_elem_new(mk_store_arena(st), "query", NS_MUC_ADMIN);
	const struct mk_elem *answer;

	for (uint32_t k = 0; k < n; k++) {
		struct mk_elem *item = mk_elem_add(query, "item", NULL);

		mk_elem_set(item, "jid", mk_jid_full(users[k]));
		mk_elem_set(item, "affiliation", affiliation);
	}
	return n != 0 ? ask(i, st, room, true, query, &answer) : 0;
}

static int set_members(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *const *users, uint32_t n, bool is_member)
{
	return set_affiliations(i, st, room, users, n, is_member ? "member" : "none");
}

static int set_member(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *user, bool is_member)
{
	return set_members(i, st, room, &user, 1, is_member);
}

static int set_missing_owner(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *user)
{
	struct mk_elem *query = mk_elem_new(mk_store_arena(st), "query", NS_MUC_ADMIN);
	const struct mk_elem *owners;

	mk_elem_set(mk_elem_add(query, "item", NULL), "affiliation", "owner");
	int r = ask(i, st, room, false, query, &owners);

	if (r < 0 || mk_elem_child(owners, "item", NULL) != NULL)
		return r;
	r = set_affiliations(i, st, room, &user, 1, "owner");
	return r < 0 ? r : 1;
}

static int describe(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, const char **name_out,
	const char **password_out)
{
	const struct muc_conf *conf = mk_inst_conf(i);
	const struct mk_elem *info, *password = NULL;
	int r = ask(i, st, room, false, mk_elem_new(mk_store_arena(st), "info", NS_OPERATOR), &info);

	/* With password_url, each user has a password of her own. */
	if (r == 0 && conf->password_url == NULL && mk_streq(mk_elem_attr(info, "password"), "1"))
		r = ask(i, st, room, false, mk_elem_new(mk_store_arena(st), "password", NS_OPERATOR),
			&password);
	if (r < 0)
		return r;
	*name_out = mk_elem_attr(info, "name");
	*password_out = password != NULL ? mk_elem_attr(password, "value") : NULL;
	return 0;
}

int members_start(struct mk_inst *i)
{
	static const struct mk_room_members_svc svc = { sizeof svc, is_persistent, standing, set_member,
		describe, set_missing_owner, standings, set_members };

	return mk_service_offer(i, "room-members", 1, &svc);
}
