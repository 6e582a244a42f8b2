/*
 * convert/prosody_room.c - Prosody's rooms: the store "config" of their service, their avatars and archives
 */
#include "prosody.h"

#include "base/ban.h"

static bool is_set(struct lua *table, const char *key)
{
	const struct lua *v = lua_get(table, key);

	return v != NULL && v->type == LUA_TRUE;
}

static void add_options(struct mk_arena *a, struct lua *data)
{
	/* Prosody stores nothing for an option that is off, and our defaults may allow more. */
	static const char *const defaults[][2] = { { "hidden", "false" }, { "members_only", "false" },
		{ "moderated", "false" }, { "changesubject", "false" }, { "whois", "moderators" } };

	LUA_EACH(x, data) {
		if (x->key.type != LUA_TEXT || x->value.is_used)
			continue;
		if (strcmp(x->key.text, "presence_broadcast") == 0) {
			LUA_EACH(role, lua_use(&x->value))
				if (role->key.type == LUA_TEXT && role->value.type == LUA_TRUE) {
					room_option(x->key.text, role->key.text);
					lua_use(&role->value);
				}
		} else if (lua_scalar(a, &x->value) != NULL) {
			room_option(x->key.text, lua_scalar(a, &x->value));
		}
	}
	for (size_t k = 0; k < sizeof defaults / sizeof *defaults; k++)
		if (lua_get(data, defaults[k][0]) == NULL)
			room_option(defaults[k][0], defaults[k][1]);
	/* In an open room everybody may invite. */
	if (is_set(data, "members_only") && lua_get(data, "allow_member_invites") == NULL)
		room_option("allow_member_invites", "false");
}

/* Newer versions have the affiliations beside the room's own keys. */
static void add_people(struct lua *t)
{
	struct lua *older = lua_get(t, "_affiliations"), *more = lua_get(t, "_affiliation_data");

	LUA_EACH(x, older != NULL ? older : t)
		if (x->key.type == LUA_TEXT && x->value.type == LUA_TEXT && !x->value.is_used)
			room_person(x->key.text, lua_use(&x->value)->text,
				lua_text(lua_get(more, x->key.text), "reserved_nickname"),
				lua_text(lua_get(more, x->key.text), "reason"));
}

static void add_vcard(struct mk_arena *a, struct lua *t, void *)
{
	struct mk_elem *e = lua_elem(a, t, "vcard-temp");

	if (e != NULL)
		room_vcard(e);
}

static void add_said(struct mk_arena *a, struct lua *t, void *)
{
	struct mk_elem *e = store_item_elem(a, t, "jabber:client");

	if (e != NULL && mk_streq(mk_elem_name(e), "message")) {
		lua_skip(lua_get(t, "with"));
		room_said(lua_text(t, "key"), store_item_ms(t), NULL, NULL, e);
		return;
	}
	if (e != NULL)
		out_left("presences in the archives of rooms");
	lua_skip(t);
}

static void add_room(struct mk_arena *a, struct lua *t, void *arg)
{
	const char *const *name = arg;
	struct lua *data = lua_get(t, "_data");
	const char *jid = lua_text(t, "_jid") != NULL ? lua_text(t, "_jid") : lua_text(t, "jid");
	const char *subject = lua_text(data, "subject"), *from = lua_text(data, "subject_from");
	int64_t subject_ms = lua_time_ms(data, "subject_time");

	if (is_set(data, "destroyed") || jid == NULL || !is_set(data, "persistent")) {
		out_left(is_set(data, "destroyed") ? "rooms that were destroyed"
			: "rooms that end with their last occupant");
		lua_skip(t);
		return;
	}
	room_begin(jid);
	add_options(a, data);
	add_people(t);
	from = from != NULL ? strchr(from, '/') : NULL;
	room_subject(subject, from != NULL ? from + 1 : NULL, subject_ms);
	/* The second is of a module for older versions. */
	if (store_table("vcard", *name, add_vcard, NULL) == 0)
		store_table("vcard_muc", *name, add_vcard, NULL);
	store_list("muc_log", *name, add_said, NULL);
	room_end();
}

static void read_room(struct mk_arena *, const char *name)
{
	store_table("config", name, add_room, &name);
}

bool prosody_rooms(const char *domain)
{
	if (!store_has_user("config", NULL))
		return false;
	out_host(domain);
	store_each_user("config", read_room);
	return true;
}
