/*
 * client-api/rooms.c - rooms of MUC Light, by the requests that its XMPP clients send
 *
 * The room enforces permissions. To non-members, it appears not to exist.
 */
#include "../lib/json-members/json_members.h"
#include "client-api.h"

#include <meerkat/escape.h>

static const char *text_in(struct ask *a, const struct mk_elem *e, const char *name)
{
	struct mk_str s = e != NULL ? mk_elem_child_text(e, name, NULL) : MK_STR_NONE;

	return mk_arena_strndup(a->arena, s.n != 0 ? s.p : "", s.n);
}

static const char *id_of(struct ask *a, const struct mk_jid *room)
{
	struct mk_str local = mk_jid_local(room);

	return mk_arena_strndup(a->arena, local.p, local.n);
}

static struct mk_elem *query(struct ask *a, const char *xmlns)
{
	return mk_elem_new(a->arena, "query", xmlns);
}

/* ---- making and changing one -------------------------------------------------------------- */

/* Reads the configuration from the body. False after sending an error response. */
static bool add_config(struct ask *a, struct mk_elem *to)
{
	const char *name = body_text(a, "name"), *subject = body_text(a, "subject");

	if (name == NULL || subject == NULL) {
		say_text(a, 400, "The body needs 'name' and 'subject' as strings");
		return false;
	}
	mk_elem_add_text(to, "roomname", NULL, mk_strz(name));
	mk_elem_add_text(to, "subject", NULL, mk_strz(subject));
	return true;
}

static void created(struct ask *a, uint16_t error, const struct mk_elem *)
{
	if (error == 0)
		say_id(a, a->status, id_of(a, a->other));
	else
		say_error(a, error);
}

static void create(struct ask *a, int status)
{
	struct mk_elem *q = query(a, NS_LIGHT "#create");

	a->status = status;
	if (add_config(a, mk_elem_add(q, "configuration", NULL)))
		ask_iq(a, a->other, true, q, created);
}

void room_create(struct ask *a) { create(a, 201); }

void rooms_create(struct ask *a)
{
	const struct client_conf *c = mk_inst_conf(a->inst);
	struct mk_jid *service;
	char id[40];

	if (mk_claim_address(c->rooms, mk_jid_domain(a->me), &service) < 0) {
		say_nothing(a, 404);
		return;
	}
	if (a->is_mongooseim && !mk_claim_is_here(service)) {
		mk_jid_unref(&service);
		say_text(a, 404, "This domain has no service for MUC Light");
		return;
	}
	mk_token(id, sizeof id, 16);
	mk_jid_make(mk_strz(id), mk_jid_domain(service), MK_STR_NONE, &a->other);
	mk_jid_unref(&service);
	create(a, a->is_mongooseim ? 201 : 200);
}

void room_config(struct ask *a)
{
	struct mk_elem *q = query(a, NS_LIGHT "#configuration");

	if (add_config(a, q))
		ask_iq(a, a->other, true, q, say_done);
}

static void set_user(struct ask *a, const char *user, const char *affiliation)
{
	struct mk_elem *q = query(a, NS_LIGHT "#affiliations");

	mk_elem_set(mk_elem_add_text(q, "user", NULL, mk_strz(user)), "affiliation", affiliation);
	ask_iq(a, a->other, true, q, say_done);
}

void room_add(struct ask *a)
{
	const char *user = body_text(a, "user");

	if (user != NULL)
		set_user(a, user, "member");
	else
		say_text(a, 400, "The body needs 'user'");
}

void room_remove(struct ask *a) { set_user(a, a->name, "none"); }

/* ---- showing one --------------------------------------------------------------------------- */

static void add_text(struct mk_buf *to, const char *before, struct mk_str text)
{
	mk_buf_addz(to, before);
	mk_buf_add_json_string(to, text);
}

/* As text, since a tree of all members would keep the worker for long. */
static void shown(struct ask *a, uint16_t error, const struct mk_elem *info)
{
	const struct mk_elem *config = info != NULL ? mk_elem_child(info, "configuration", NULL) : NULL;
	const struct mk_elem *occupants = info != NULL ? mk_elem_child(info, "occupants", NULL) : NULL;
	const struct mk_elem *first = occupants != NULL ? mk_elem_first(occupants) : NULL;
	struct mk_buf o = { 0 };

	if (error != 0) {
		say_error(a, error);
		return;
	}
	add_text(&o, "{\"name\":", mk_strz(text_in(a, config, "roomname")));
	add_text(&o, ",\"subject\":", mk_strz(text_in(a, config, "subject")));
	MK_BUF_LIT(&o, ",\"participants\":[");
	for (const struct mk_elem *u = first; u != NULL; u = mk_elem_next(u)) {
		add_text(&o, u == first ? "{\"user\":" : ",{\"user\":", mk_elem_text(u));
		add_text(&o, ",\"role\":", mk_strz(mk_elem_attr(u, "affiliation")));
		mk_buf_addc(&o, '}');
	}
	MK_BUF_LIT(&o, "]}");
	say_json_text(a, 200, (struct mk_str){ o.p, o.n });
	mk_buf_free(&o);
}

void room_show(struct ask *a) { ask_iq(a, a->other, false, query(a, NS_LIGHT "#info"), shown); }

/* ---- the account's rooms --------------------------------------------------------------------- */

static void on_rooms(struct mk_inst *, const struct mk_cmd_told *told, void *data)
{
	struct ask *a = data;
	struct mk_json *rows = NULL;
	struct mk_buf o = { 0 };

	if (told == NULL || (told->code != NULL && strcmp(told->code, "not-found") != 0)) {
		say_nothing(a, 503);
		return;
	}
	if (told->rows.n != 0)
		mk_json_read(told->rows, NULL, &rows);
	mk_buf_addc(&o, '[');
	for (size_t k = 0; k < mk_json_count(rows); k++) {
		const struct mk_json *row = mk_json_at(rows, k);
		const char *room = json_text_at(row, "room");

		add_text(&o, k == 0 ? "{\"id\":" : ",{\"id\":", (struct mk_str){ room, strcspn(room, "@") });
		add_text(&o, ",\"name\":", mk_strz(json_text_at(row, "name")));
		add_text(&o, ",\"subject\":", mk_strz(json_text_at(row, "subject")));
		mk_buf_addc(&o, '}');
	}
	mk_buf_addc(&o, ']');
	mk_json_free(&rows);
	say_json_text(a, 200, (struct mk_str){ o.p, o.n });
	mk_buf_free(&o);
}

void rooms_list(struct ask *a)
{
	struct mk_json *args = mk_json_object();

	json_put_str(args, "domain", mk_jid_domain(a->me));
	json_put_str(args, "user", mk_jid_bare(a->me));
	mk_json_put(args, "limit", mk_json_new_int(10000));
	/* Users may list their own rooms, although the command is for administrators. */
	mk_command_ask(a->inst, &(struct mk_cmd_asker){ .size = sizeof(struct mk_cmd_asker),
		.name = mk_jid_full(a->me) }, "muc-light list", args, on_rooms, a);
}

/* ---- what is said there ---------------------------------------------------------------------------- */

/* Why the body is no message, or NULL. */
static const char *add_content(const struct ask *a, struct mk_elem *m)
{
	static const char *const markers[] = { "received", "displayed", "acknowledged" };
	const struct mk_json *body = mk_json_get(a->body, "body");
	const struct mk_json *marker = mk_json_get(a->body, "chat_marker");
	const char *type = json_optional_at(marker, "type");
	const char *id = json_optional_at(marker, "id");
	size_t k = 0;

	if (body != NULL && mk_json_text(body, NULL) == NULL)
		return "'body' takes a string";
	while (marker != NULL && k < 3 && !mk_streq(type, markers[k]))
		k++;
	if (marker != NULL && (k == 3 || id == NULL))
		return "A marker needs an id, and the type received, displayed or acknowledged";
	if (body == NULL && marker == NULL)
		return "The message needs a body or a marker";
	if (body != NULL)
		mk_elem_add_text(m, "body", NULL, mk_strz(mk_json_text(body, "")));
	if (marker != NULL)
		mk_elem_set(mk_elem_add(m, type, "urn:xmpp:chat-markers:0"), "id", id);
	else if (mk_json_bool(mk_json_get(a->body, "markable"), false))
		mk_elem_add(m, "markable", "urn:xmpp:chat-markers:0");
	return NULL;
}

/* Membership is checked first: the room would refuse a non-member by a message, which nothing here
 * awaits. */
static void may_say(struct ask *a, uint16_t error, const struct mk_elem *)
{
	struct mk_stanza *s;
	const char *why;

	if (error != 0) {
		say_error(a, error);
		return;
	}
	s = mk_stanza_new(MK_MESSAGE, "groupchat", a->me, a->other);
	a->id = new_id(a->arena);
	mk_stanza_set_id(s, a->id);
	why = add_content(a, mk_stanza_root(s));
	if (why == NULL) {
		ask_send(a, &s, say_sent);
		return;
	}
	mk_stanza_unref(&s);
	say_text(a, 400, why);
}

void room_say(struct ask *a) { ask_iq(a, a->other, false, query(a, NS_LIGHT "#configuration"), may_say); }

static void may_read(struct ask *a, uint16_t error, const struct mk_elem *)
{
	if (error == 0)
		archive_list(a, a->other, NULL, room_message_json);
	else
		say_error(a, error);
}

void room_messages(struct ask *a)
{
	ask_iq(a, a->other, false, query(a, NS_LIGHT "#configuration"), may_read);
}
