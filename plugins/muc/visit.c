/*
 * muc/visit.c - what users do in rooms without an XMPP client of their own: meerkatctl muc enter ...
 *
 * A command enters, leaves and speaks as one of the user's clients that are connected, so the room
 * sees nothing new. The room decides at its home what the user may see, by the same rules as for
 * clients.
 */
#include "requests.h"

#include <meerkat/auth.h>
#include <meerkat/rights.h>
#include <meerkat/send.h>
#include <meerkat/svc/room-owners.h>
#include <meerkat/svc/rooms.h>

/* ---- at the room's home ---------------------------------------------------------------- */

/* For a bare address, returns the seat of its first client. */
static struct seat *seat_of(struct room *r, const struct mk_jid *who)
{
	if (!mk_jid_is_bare(who))
		return room_seat(r, who);
	const struct occupant *o = room_next_occupant(r, who, NULL);

	return o != NULL ? o->seats : NULL;
}

struct view { struct mk_elem *all; const char *only; };

static uint16_t show_people(struct room *r, const struct mk_jid *who, struct view *v)
{
	if (!room_allows(r, who, RIGHT_OCCUPANTS))
		return MK_ERR_FORBIDDEN;
	const bool shows_jids = room_allows(r, who, RIGHT_ADDRESSES);

	EACH_OCCUPANT(o, r, NULL) {
		if (!presence_is_visible(r, o->role))
			continue;
		struct mk_elem *item = mk_elem_add(v->all, "item", NULL);

		mk_elem_set(item, "nick", o->nick);
		mk_elem_set(item, "jid", shows_jids ? mk_jid_full(o->seats->jid) : NULL);
		mk_elem_set(item, "role", role_name((enum role)o->role));
		mk_elem_set(item, "affiliation", affil_name((enum affil)o->affil));
	}
	return 0;
}

static uint16_t show_members(struct room *r, const struct mk_jid *who, struct view *v)
{
	static const enum affil all[] = { AFFIL_OUTCAST, AFFIL_MEMBER, AFFIL_ADMIN, AFFIL_OWNER };
	uint32_t shown = 0;

	for (size_t k = 0; k < sizeof all / sizeof *all; k++)
		if (may_list_affil(r, room_standing(r, who), all[k]) == 0 &&
		    (v->only == NULL || mk_streq(v->only, affil_name(all[k]))))
			shown |= 1u << all[k];
	EACH_AFFIL(a, r) {
		if (!(shown & (1u << a->affil)))
			continue;
		struct mk_elem *item = mk_elem_add(v->all, "item", NULL);

		mk_elem_set(item, "jid", mk_jid_full(a->jid));
		mk_elem_set(item, "affiliation", affil_name((enum affil)a->affil));
	}
	return shown != 0 ? 0 : MK_ERR_FORBIDDEN;
}

static uint16_t show_reader(struct room *r, const struct mk_jid *who, struct view *v)
{
	mk_elem_set(v->all, "hides", room_allows(r, who, RIGHT_ALL_AUTHORS) ? "0" : "1");
	return room_allows(r, who, RIGHT_READ) ? 0 : MK_ERR_FORBIDDEN;
}

static uint16_t show_owner(struct room *r, const struct mk_jid *who, struct view *)
{
	return room_affil(r, who) == AFFIL_OWNER ? 0 : MK_ERR_FORBIDDEN;
}

static uint16_t show_seat(struct room *r, const struct mk_jid *who, struct view *v)
{
	const struct seat *s = seat_of(r, who);

	if (s == NULL)
		return MK_ERR_CONFLICT;
	mk_elem_set(v->all, "jid", mk_jid_full(s->jid));
	mk_elem_set(v->all, "nick", s->occupant->nick);
	mk_elem_set(v->all, "role", role_name((enum role)s->occupant->role));
	return 0;
}

static uint16_t show_invitation(struct room *r, const struct mk_jid *who, struct view *v)
{
	if (room_allows(r, who, RIGHT_PASSWORD))
		mk_elem_set(v->all, "password", r->conf.password);
	return 0;
}

static uint16_t show_listed(struct room *r, const struct mk_jid *who, struct view *)
{
	return r->conf.is_public || room_allows(r, who, RIGHT_OCCUPANTS) ? 0 : MK_ERR_ITEM_NOT_FOUND;
}

static const struct {
	const char *name;
	uint16_t (*fn)(struct room *r, const struct mk_jid *who, struct view *v);
	const char *refusal;
} views[] = {
	{ "people", show_people, "only who is inside sees who is there" },
	{ "members", show_members, "the room does not show its members to this user" },
	{ "reader", show_reader, "a user who may not enter the room can't read its messages" },
	{ "invitation", show_invitation, NULL },
	{ "owner", show_owner, NULL },
	{ "listed", show_listed, NULL },
	{ "seat", show_seat, "this user is not in the room" },
};

static void show(struct room *r, struct mk_iq_req *q, const struct mk_jid *who)
{
	const char *name = mk_elem_name(mk_iq_payload(q));
	const struct seat *s = seat_of(r, who);
	struct view v = { .all = mk_elem_new(mk_iq_arena(q), name, NS_OPERATOR),
		.only = mk_elem_attr(mk_iq_payload(q), "only") };

	for (size_t k = 0; k < sizeof views / sizeof *views; k++) {
		uint16_t error;

		if (strcmp(views[k].name, name) != 0)
			continue;
		/* Ask as the user's client in the room, if there is one. */
		error = views[k].fn(r, s != NULL ? s->jid : who, &v);
		if (error != 0)
			mk_iq_error(q, error, views[k].refusal);
		else
			mk_iq_result(q, v.all);
		return;
	}
	mk_iq_error(q, MK_ERR_BAD_REQUEST, NULL);
}

static enum mk_verdict open_for(struct mk_inst *i, struct room *r, struct mk_iq_req *q,
	const struct mk_jid *who)
{
	if (r == NULL && may_create(i, who))
		return operator_make(i, q, mk_jid_full(who));
	return room_refuse_iq(q, r != NULL ? MK_ERR_CONFLICT : MK_ERR_NOT_ALLOWED,
		r != NULL ? "the room exists already" : "this user may not make rooms here");
}

enum mk_verdict visitor_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q, const char *text)
{
	enum mk_verdict v = MK_DONE;
	struct mk_jid *who;

	if (mk_jid_parsez(text, &who) < 0)
		return MK_FAIL;
	if (mk_streq(mk_elem_name(mk_iq_payload(q)), "open"))
		v = open_for(i, r, q, who);
	else if (!room_exists_for(r, who))
		mk_iq_error(q, MK_ERR_ITEM_NOT_FOUND, NULL);
	else
		show(r, q, who);
	mk_jid_unref(&who);
	return v;
}

/* ---- in jobs ------------------------------------------------------------------------------ */

static struct mk_elem *question(struct mk_store *st, const char *name, const struct mk_jid *who)
{
	struct mk_elem *e = mk_elem_new(mk_store_arena(st), name, NS_OPERATOR);

	mk_elem_set(e, "for", mk_jid_full(who));
	return e;
}

/* Whether the room shows this view to the user: 1, 0, -MK_ENOENT or -MK_EAGAIN. */
static int may_view(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, const char *view,
	const struct mk_jid *who, bool *hides_out)
{
	const struct mk_elem *answer, *e;

	if (!mk_claim_is_of(i, room) || mk_jid_local(room).n == 0)
		return -MK_ENOENT;
	answer = operator_question(i, st, room, false, question(st, view, who));
	if (answer == NULL)
		return -MK_EAGAIN;
	if (!mk_streq(mk_elem_attr(answer, "type"), "error")) {
		*hides_out = !mk_streq(mk_elem_attr(mk_elem_first(answer), "hides"), "0");
		return 1;
	}
	e = mk_elem_child(answer, "error", NULL);
	return e != NULL && mk_elem_child(e, "forbidden", NULL) != NULL ? 0
		: e != NULL && mk_elem_child(e, "item-not-found", NULL) != NULL ? -MK_ENOENT : -MK_EAGAIN;
}

/* svc/rooms.h */
static int may_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *who, bool *hides_out)
{
	return may_view(i, st, room, "reader", who, hides_out);
}

static int is_owner(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	const struct mk_jid *user)
{
	int r = may_view(i, st, room, "owner", user, &(bool){ false });

	return r == -MK_ENOENT ? 0 : r;
}

int visit_start(struct mk_inst *i)
{
	static const struct mk_room_readers_svc svc = { .size = sizeof svc, .may_read = may_read,
		.name = store_name };
	static const struct mk_room_owners_svc owners = { sizeof owners, is_owner, store_each_owned };
	int r = mk_service_offer(i, MK_ROOM_OWNERS, 1, &owners);

	return r < 0 ? r : mk_service_offer(i, "room-readers", 1, &svc);
}

/* Asks a local room about the command's user. */
static int ask(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct mk_elem *e, bool is_set,
	const struct mk_elem **out)
{
	const struct mk_jid *room = mk_cmd_arg_jid(c, "room");

	if (mk_jid_local(room).n == 0 || !mk_jid_is_bare(room) || mk_claim_domain(room).n == 0)
		return mk_cmd_fail(c, -MK_EJID, "%s is not the address of a room here", mk_jid_full(room));
	return operator_ask_room(i, c, st, room, is_set, e, out);
}

/* The user, or the client of his that the command names. */
static int who_arg(struct mk_cmd *c, struct mk_store *st, struct mk_jid **out)
{
	const struct mk_jid *user = mk_cmd_arg_account(c, "user", st);
	const char *client = mk_cmd_arg(c, "client");
	struct mk_str resource = mk_strz(client);

	if (user == NULL)
		return -MK_ENOENT;
	/* The session's resource was normalized in the same way. */
	if (mk_domain_workaround(user, &wa_nfkc_resources))
		(void)mk_saslprep(mk_store_arena(st), resource, &resource);
	if (mk_jid_make(mk_jid_local(user), mk_jid_domain(user), resource, out) < 0)
		return mk_cmd_fail(c, -MK_EJID, "'%s' can't be the name of a client", client);
	return 0;
}

/* Takes s. */
static int send(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct mk_stanza *s)
{
	struct mk_jid *from = mk_jid_ref(mk_stanza_from(s));
	const char *why = "the server is stopping, or the room does not answer; the outcome is unknown";
	int r = mk_send_and_wait(i, st, &s, &why);

	if (r == -MK_ENOENT)
		mk_cmd_fail(c, r, "%s is not connected", mk_jid_full(from));
	else if (r < 0)
		mk_cmd_fail(c, r, "%s", why);
	mk_jid_unref(&from);
	return r;
}

/* room/nick */
static int seat_arg(struct mk_cmd *c, const char *nick, struct mk_jid **out)
{
	const struct mk_jid *room = mk_cmd_arg_jid(c, "room");

	if (mk_jid_local(room).n == 0 || !mk_jid_is_bare(room) ||
	    (mk_claim_domain(room).n == 0 && mk_domain_type(room) != NULL))
		return mk_cmd_fail(c, -MK_EJID, "%s is not the address of a room", mk_jid_full(room));
	if (*nick == '\0' || mk_jid_make(mk_jid_local(room), mk_jid_domain(room), mk_strz(nick), out) < 0)
		return mk_cmd_fail(c, -MK_EINVAL, "'%s' can't be a nickname", nick);
	return 0;
}

/* ---- the commands ---------------------------------------------------------------------------- */

#define COMMAND(id, words, route, text, arg_list, ...)                         \
	static int run_##id(struct mk_inst *, struct mk_cmd *, struct mk_store *); \
	const struct mk_command command_##id = { .size = sizeof(struct mk_command), \
		.name = (words), .rest = (route), .doc = (text), .args = (arg_list), .run = run_##id, \
		.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT, __VA_ARGS__ };              \
	static int run_##id(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)

#define USER_ARG { "user", MK_ARG_JID, false, "the user's bare JID" }
#define ROOM_ARG { "room", MK_ARG_JID | MK_ARG_ANYBODY, false, "the room's address" }

static bool administers_room(const struct mk_cmd *c)
{
	const struct mk_cmd_asker *asker = mk_cmd_asked_by(c);

	return asker->account == NULL && (asker->domain == NULL ||
		mk_str_eq(mk_jid_domain(asker->domain), mk_claim_domain(mk_cmd_arg_jid(c, "room"))));
}

static struct mk_elem *creation(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *owner,
	const struct mk_jid *seat)
{
	struct mk_elem *e = mk_cmd_flag(c, "force") ? mk_elem_new(mk_store_arena(st), "create", NS_OPERATOR)
		: question(st, "open", owner);

	mk_elem_set(e, "owner", mk_jid_full(owner));
	if (seat != NULL)
		mk_elem_setf(e, "nick", "%.*s", (int)mk_jid_resource(seat).n, mk_jid_resource(seat).p);
	return e;
}

static const struct mk_arg visit_args[] = { USER_ARG, ROOM_ARG, { 0 } };
static const struct mk_arg open_args[] = { USER_ARG, ROOM_ARG,
	{ "nick", MK_ARG_TEXT, true, "a nickname that the room reserves for him" },
	{ "force", MK_ARG_FLAG, true, "whatever the settings say; for administrators of the room's domain" },
	{ 0 } };
COMMAND(open, "muc open", "PUT /accounts/{user}/rooms/{room}",
	"Makes a persistent room for a user, if the settings let him make one. Nobody is in it yet.",
	open_args)
{
	const char *nick = mk_cmd_arg(c, "nick");
	struct mk_jid *who = NULL, *seat = NULL;
	const struct mk_elem *e;
	int r = who_arg(c, st, &who);

	if (r == 0 && mk_cmd_flag(c, "force") && !administers_room(c))
		r = mk_cmd_fail(c, -MK_EPERM, "only an administrator of the room's domain may force this");
	if (r == 0 && nick != NULL)
		r = seat_arg(c, nick, &seat);
	if (r == 0)
		r = ask(i, c, st, creation(c, st, who, seat), true, &e);
	mk_jid_unref(&who);
	mk_jid_unref(&seat);
	return r;
}

static const struct mk_arg enter_args[] = { USER_ARG, ROOM_ARG,
	{ "client", MK_ARG_TEXT, false, "which of his clients: its resource. It must be connected" },
	{ "nick", MK_ARG_TEXT, false, "the nickname" },
	{ "password", MK_ARG_SECRET, true, "the room's password" }, { 0 } };
COMMAND(enter, "muc enter", "POST /accounts/{user}/rooms/{room}/clients",
	"Lets one of a user's clients enter a room. The room answers to the client.", enter_args)
{
	const char *password = mk_cmd_arg(c, "password");
	struct mk_jid *who = NULL, *to = NULL;
	struct mk_stanza *s;
	struct mk_elem *x;
	int r = seat_arg(c, mk_cmd_arg(c, "nick"), &to);

	if (r == 0)
		r = who_arg(c, st, &who);
	if (r == 0) {
		s = mk_stanza_new(MK_PRESENCE, NULL, who, to);
		x = mk_elem_add(mk_stanza_root(s), "x", NS_MUC);
		if (password != NULL)
			mk_elem_add_text(x, "password", NULL, mk_strz(password));
		r = send(i, c, st, s);
	}
	mk_jid_unref(&who);
	mk_jid_unref(&to);
	return r;
}

/* The client that is in the room, and its nickname. */
static int find_seat(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct mk_jid **who_out,
	const struct mk_elem **seat_out)
{
	struct mk_jid *who;
	int r = who_arg(c, st, &who);

	if (r < 0)
		return r;
	r = ask(i, c, st, question(st, "seat", who), false, seat_out);
	mk_jid_unref(&who);
	if (r == 0 && mk_jid_parsez(mk_elem_attr(*seat_out, "jid"), who_out) < 0)
		r = mk_cmd_fail(c, -MK_EAGAIN, "the room does not answer");
	return r;
}

#define CLIENT { "client", MK_ARG_TEXT, true, \
	"which of his clients: its resource (the first one in the room)" }
static const struct mk_arg leave_args[] = { USER_ARG, ROOM_ARG, CLIENT,
	{ "nick", MK_ARG_TEXT, true, "the nickname that the presence goes to (his own)" }, { 0 } };
COMMAND(leave, "muc leave", "DELETE /accounts/{user}/rooms/{room}",
	"Has one of a user's clients leave a room.", leave_args)
{
	const struct mk_elem *seat;
	struct mk_jid *who = NULL, *to = NULL;
	int r = find_seat(i, c, st, &who, &seat);

	if (r == 0)
		r = seat_arg(c, mk_cmd_arg(c, "nick") != NULL ? mk_cmd_arg(c, "nick")
			: mk_elem_attr(seat, "nick"), &to);
	if (r == 0)
		r = send(i, c, st, mk_stanza_new(MK_PRESENCE, "unavailable", who, to));
	mk_jid_unref(&who);
	mk_jid_unref(&to);
	return r;
}

static const struct mk_arg say_args[] = { USER_ARG, ROOM_ARG,
	{ "text", MK_ARG_TEXT | MK_ARG_PRIVATE, false, "the text" },
	{ "to", MK_ARG_TEXT, true, "only to the occupant with this nickname" },
	CLIENT, { 0 } };
COMMAND(say, "muc say", "POST /accounts/{user}/rooms/{room}/messages",
	"Sends a message to a room in which the user is, or to one of its occupants.", say_args)
{
	const char *nick = mk_cmd_arg(c, "to");
	const struct mk_elem *seat;
	struct mk_jid *who = NULL, *to = NULL;
	struct mk_stanza *s;
	char id[32];
	int r = find_seat(i, c, st, &who, &seat);

	if (r == 0 && nick != NULL)
		r = seat_arg(c, nick, &to);
	if (r == 0) {
		s = mk_stanza_new(MK_MESSAGE, nick != NULL ? "chat" : "groupchat", who,
			nick != NULL ? to : mk_cmd_arg_jid(c, "room"));
		mk_token(id, sizeof id, 16);
		mk_stanza_set_id(s, id);
		mk_elem_add_text(mk_stanza_root(s), "body", NULL, mk_strz(mk_cmd_arg(c, "text")));
		if (nick != NULL)
			mk_elem_add(mk_stanza_root(s), "x", NS_MUC_USER);
		r = send(i, c, st, s);
	}
	mk_jid_unref(&who);
	mk_jid_unref(&to);
	return r;
}

static const struct mk_arg invite_args[] = { USER_ARG, ROOM_ARG,
	{ "guest", MK_ARG_JID | MK_ARG_ANYBODY, false, "the user to invite" },
	{ "reason", MK_ARG_TEXT | MK_ARG_PRIVATE, true, "why" }, { 0 } };
COMMAND(invite, "muc invite", "POST /accounts/{user}/rooms/{room}/invitations",
	"Sends a direct invitation (XEP-0249) from a user. It has the room's password if the user is an "
	"occupant or an owner.", invite_args, .result = NULL)
{
	const struct mk_elem *room;
	struct mk_jid *who = NULL;
	struct mk_stanza *s;
	struct mk_elem *x;
	char id[32];
	int r = who_arg(c, st, &who);

	if (r == 0)
		r = ask(i, c, st, question(st, "invitation", who), false, &room);
	if (r == 0) {
		s = mk_stanza_new(MK_MESSAGE, NULL, who, mk_cmd_arg_jid(c, "guest"));
		mk_token(id, sizeof id, 16);
		mk_stanza_set_id(s, id);
		x = mk_elem_add(mk_stanza_root(s), "x", "jabber:x:conference");
		mk_elem_set(x, "jid", mk_jid_full(mk_cmd_arg_jid(c, "room")));
		mk_elem_set(x, "password", mk_elem_attr(room, "password"));
		mk_elem_set(x, "reason", mk_cmd_arg(c, "reason"));
		r = send(i, c, st, s);
	}
	mk_jid_unref(&who);
	return r;
}

COMMAND(listed, "muc listed", "GET /accounts/{user}/rooms/{room}",
	"Shows a room's address if the room is public, or the user is its occupant, admin or owner.",
	visit_args, .result = "room")
{
	const struct mk_elem *e;
	struct mk_jid *who = NULL;
	int r = who_arg(c, st, &who);

	if (r == 0)
		r = ask(i, c, st, question(st, "listed", who), false, &e);
	if (r == 0)
		mk_cmd_str(c, "room", mk_jid_full(mk_cmd_arg_jid(c, "room")));
	mk_jid_unref(&who);
	return r;
}

static int list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const char *name, const char *only,
	const char *const *keys)
{
	const struct mk_elem *e;
	struct mk_elem *ask_for;
	struct mk_jid *who;
	int r = who_arg(c, st, &who);

	if (r < 0)
		return r;
	ask_for = question(st, name, who);
	mk_elem_set(ask_for, "only", only);
	r = ask(i, c, st, ask_for, false, &e);
	mk_jid_unref(&who);
	return r < 0 ? r : operator_rows(c, e, keys);
}

COMMAND(people, "muc people", "GET /accounts/{user}/rooms/{room}/occupants",
	"Lists who is in a room, as far as this user may see it.", visit_args,
	.result = "[nick, jid, role, affiliation]")
{
	static const char *const keys[] = { "nick", "jid", "role", "affiliation", NULL };

	return list(i, c, st, "people", NULL, keys);
}

static const struct mk_arg members_args[] = { USER_ARG, ROOM_ARG,
	{ "affiliation", MK_ARG_TEXT, true, "only owner, admin, member or outcast" }, { 0 } };
COMMAND(members, "muc members", "GET /accounts/{user}/rooms/{room}/affiliations",
	"Lists the affiliations of a room, as far as this user may see them.", members_args,
	.result = "[jid, affiliation]")
{
	static const char *const keys[] = { "jid", "affiliation", NULL };

	return list(i, c, st, "members", mk_cmd_arg(c, "affiliation"), keys);
}
