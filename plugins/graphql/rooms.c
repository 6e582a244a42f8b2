/*
 * graphql/rooms.c - rooms as the schema has them, from the rows of commands and back
 */
#include "rooms.h"
#include "../lib/json-members/json_members.h"
#include "../lib/text/order.h"
#include "json.h"

#include <meerkat/form.h>
#include <stdlib.h>

static struct mk_json *text(const char *z) { return mk_json_new_text(mk_strz(z)); }

/* ---- settings of muc ---------------------------------------------------------------------- */

enum kind { PLAIN, FLAG, ROLES };
#define ROOM(name) "muc#roomconfig_" name
static const struct setting {
	const char *name, *var;
	enum kind kind;
	const char *yes, *no;          /* of a FLAG: the values of the field    */
} settings[] = {
	{ "title", ROOM("roomname"), PLAIN, NULL, NULL },
	{ "description", ROOM("roomdesc"), PLAIN, NULL, NULL },
	{ "allowChangeSubject", ROOM("changesubject"), FLAG, "1", "0" },
	{ "allowQueryUsers", "allow_query_users", FLAG, "1", "0" },
	{ "allowPrivateMessages", ROOM("allowpm"), FLAG, "anyone", "none" },
	{ "allowVisitorStatus", ROOM("allowvisitorstatus"), FLAG, "1", "0" },
	{ "allowVisitorNickchange", ROOM("allowvisitornickchange"), FLAG, "1", "0" },
	{ "public", ROOM("publicroom"), FLAG, "1", "0" },
	{ "publicList", "public_list", FLAG, "1", "0" },
	{ "persistent", ROOM("persistentroom"), FLAG, "1", "0" },
	{ "moderated", ROOM("moderatedroom"), FLAG, "1", "0" },
	{ "membersByDefault", "members_by_default", FLAG, "1", "0" },
	{ "membersOnly", ROOM("membersonly"), FLAG, "1", "0" },
	{ "allowUserInvites", ROOM("allowinvites"), FLAG, "1", "0" },
	{ "allowMultipleSession", ROOM("allowmultisessions"), FLAG, "1", "0" },
	{ "passwordProtected", ROOM("passwordprotectedroom"), FLAG, "1", "0" },
	{ "password", ROOM("roomsecret"), PLAIN, NULL, NULL },
	{ "anonymous", ROOM("whois"), FLAG, "moderators", "anyone" },
	{ "mayGetMemberList", ROOM("getmemberlist"), ROLES, NULL, NULL },
	{ "maxUsers", ROOM("maxusers"), PLAIN, NULL, NULL },
};
#define SETTINGS (sizeof settings / sizeof *settings)

/* NULL: the form has no such field. */
static const char *field_value(const struct mk_json *rows, const char *var)
{
	for (size_t k = 0; k < mk_json_count(rows); k++)
		if (strcmp(json_text_at(mk_json_at(rows, k), "field"), var) == 0)
			return json_text_at(mk_json_at(rows, k), "value");
	return NULL;
}

static bool is_on(const struct setting *s, const char *value)
{
	return strcmp(value, s->no) != 0 && strcmp(value, "false") != 0;
}

/* Only forms for MongooseIM's clients have these two. What other rooms do follows from `public`. */
static bool is_implied(const struct setting *s, const struct mk_json *rows, bool is_public, bool *value_out)
{
	if (field_value(rows, s->var) != NULL)
		return false;
	*value_out = is_public || strcmp(s->name, "publicList") != 0;
	return strcmp(s->name, "publicList") == 0 || strcmp(s->name, "allowQueryUsers") == 0;
}

struct mk_json *room_config(struct mk_arena *, const struct mk_json *v)
{
	const struct mk_json *rows = mk_json_at(v, 0);
	bool is_public = mk_streq(field_value(rows, ROOM("publicroom")), "1"), implied;
	struct mk_json *o = mk_json_object();

	for (const struct setting *s = settings; s < settings + SETTINGS; s++) {
		const char *value = field_value(rows, s->var);

		if (is_implied(s, rows, is_public, &implied))
			mk_json_put(o, s->name, mk_json_new_bool(implied));
		else if (value != NULL)
			mk_json_put(o, s->name, s->kind == FLAG ? mk_json_new_bool(is_on(s, value))
				: s->kind == ROLES ? json_split(value, " ") : text(value));
	}
	if (!json_is_null(mk_json_at(v, 1)))
		mk_json_put(o, "password", json_copy(mk_json_at(v, 1)));
	else if (mk_json_get(o, "password") == NULL)   /* hidden from a read-only token, and never null */
		mk_json_put(o, "password", text(""));
	return o;
}

struct mk_json *room_fields(struct mk_arena *, const struct mk_json *v)
{
	const struct mk_json *config = mk_json_at(v, 0), *rows = mk_json_at(v, 1);
	bool was_public = mk_streq(field_value(rows, ROOM("publicroom")), "1"), implied;
	bool is_public = mk_json_bool(mk_json_get(config, "public"), was_public);
	struct mk_json *o = mk_json_object();

	for (const struct setting *s = settings; s < settings + SETTINGS; s++) {
		const struct mk_json *wish = mk_json_get(config, s->name);

		if (json_is_null(wish))
			continue;
		if (!is_implied(s, rows, is_public, &implied)) {
			mk_json_put(o, s->var, s->kind != FLAG ? json_copy(wish)
				: text(mk_json_bool(wish, false) ? s->yes : s->no));
		} else if (mk_json_bool(wish, false) != implied) {
			mk_json_free(&o);
			return mk_json_new_null();
		}
	}
	return o;
}

struct writing { struct mk_arena *arena; struct mk_elem *parent; bool is_bad; };

static bool add_field(void *arg, const char *var, const struct mk_json *value)
{
	struct writing *w = arg;
	struct mk_elem *field = mk_form_add_field(w->parent, var, NULL, NULL, NULL);
	bool is_list = mk_json_type_of(value) == MK_JSON_ARRAY;

	for (size_t k = 0; k < (is_list ? mk_json_count(value) : 1); k++)
		mk_form_add_value(field,
			mk_strz(json_text(w->arena, is_list ? mk_json_at(value, k) : value)));
	return true;
}

struct mk_json *room_form(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_elem *parent = mk_elem_new(a, "x", "jabber:client");
	struct writing w = { a, mk_form_add(parent, "submit", "http://jabber.org/protocol/muc#roomconfig"),
		false };

	mk_json_each(v, add_field, &w);
	return json_of_children(a, parent);
}

/* ---- lists of muc ------------------------------------------------------------------------- */

/* The row of that room, if it is the next one of rows; both lists have the same order. */
static const struct mk_json *next_of(const struct mk_json *rows, size_t *at, const char *room)
{
	return strcmp(json_text_at(mk_json_at(rows, *at), "room"), room) == 0
		? mk_json_at(rows, (*at)++) : NULL;
}

struct mk_json *room_visible(struct mk_arena *, const struct mk_json *v)
{
	const struct mk_json *rooms = mk_json_at(v, 0);
	struct mk_json *all = mk_json_array();
	size_t at = 0;

	for (size_t k = 0; k < mk_json_count(rooms); k++) {
		const struct mk_json *room = mk_json_at(rooms, k);

		if (mk_json_bool(mk_json_get(room, "public"), true) ||
		    next_of(mk_json_at(v, 1), &at, json_text_at(room, "room")) != NULL)
			mk_json_put(all, NULL, json_copy(room));
	}
	return all;
}

/* Of `muc list`, or of service discovery. */
static const char *address_of(const struct mk_json *room)
{
	return mk_json_text(mk_json_get(room, "room"), json_text_at(room, "jid"));
}

static struct mk_json *local_part(const struct mk_json *room)
{
	const char *z = address_of(room);

	return room != NULL ? mk_json_new_text((struct mk_str){ z, strcspn(z, "@") }) : mk_json_new_null();
}

struct mk_json *room_list(struct mk_arena *, const struct mk_json *v)
{
	const struct mk_json *page = mk_json_at(v, 0);
	struct mk_json *o = mk_json_object(), *rooms = mk_json_array();
	size_t n = mk_json_count(page), at = 0;

	for (size_t k = 0; k < n; k++) {
		const struct mk_json *room = mk_json_at(page, k), *name = mk_json_get(room, "name");
		struct mk_json *one = mk_json_object();

		mk_json_put(one, "jid", text(address_of(room)));
		mk_json_put(one, "title", json_is_null(name) ? local_part(room) : json_copy(name));
		mk_json_put(one, "private",
			mk_json_new_bool(!mk_json_bool(mk_json_get(room, "public"), true)));
		mk_json_put(one, "usersNumber",
			json_copy(mk_json_get(next_of(mk_json_at(v, 1), &at, address_of(room)), "count")));
		mk_json_put(rooms, NULL, one);
	}
	mk_json_put(o, "rooms", rooms);
	mk_json_put(o, "count", json_copy(mk_json_at(v, 2)));
	mk_json_put(o, "index", json_copy(mk_json_at(v, 3)));
	mk_json_put(o, "first", local_part(mk_json_at(page, 0)));
	mk_json_put(o, "last", local_part(n != 0 ? mk_json_at(page, n - 1) : NULL));
	return o;
}

struct mk_json *room_moderator(struct mk_arena *a, const struct mk_json *v)
{
	const struct mk_json *user = mk_json_at(v, 0), *occupants = mk_json_at(v, 1);

	for (size_t k = 0; k < mk_json_count(occupants); k++) {
		const char *jid = json_text_at(mk_json_at(occupants, k), "jid");

		if (strcmp(json_text_at(mk_json_at(occupants, k), "role"), "moderator") == 0 &&
		    (json_is_null(user) ||
		     mk_str_eqz((struct mk_str){ jid, strcspn(jid, "/") }, json_text(a, user))))
			return text(jid);
	}
	return mk_json_new_null();
}

/* ---- muc-light ---------------------------------------------------------------------------- */

static struct mk_json *object_of(const struct mk_json *rows, const char *key)
{
	struct mk_json *o = mk_json_object();

	for (size_t k = 0; k < mk_json_count(rows); k++)
		mk_json_put(o, json_text_at(mk_json_at(rows, k), key),
			text(json_text_at(mk_json_at(rows, k), "value")));
	return o;
}

struct mk_json *light_fields(struct mk_arena *, const struct mk_json *v)
{
	struct mk_json *o = object_of(mk_json_at(v, 2), "key");

	if (!json_is_null(mk_json_at(v, 0)))
		mk_json_put(o, "roomname", json_copy(mk_json_at(v, 0)));
	if (!json_is_null(mk_json_at(v, 1)))
		mk_json_put(o, "subject", json_copy(mk_json_at(v, 1)));
	return o;
}

struct mk_json *light_config(struct mk_arena *, const struct mk_json *v)
{
	return object_of(v, "field");
}

static bool add_element(void *arg, const char *name, const struct mk_json *value)
{
	struct writing *w = arg;

	w->is_bad = !xml_is_name(name);
	if (!w->is_bad)
		mk_elem_add_text(w->parent, name, NULL, mk_strz(json_text(w->arena, value)));
	return !w->is_bad;
}

struct mk_json *light_xml(struct mk_arena *a, const struct mk_json *v)
{
	struct writing w = { a, mk_elem_new(a, "x", "jabber:client"), false };

	mk_json_each(v, add_element, &w);
	return w.is_bad ? mk_json_new_null() : json_of_children(a, w.parent);
}

static bool note_key(void *arg, const char *key, const struct mk_json *)
{
	const char ***next = arg;

	*(*next)++ = key;
	return true;
}

struct mk_json *light_pairs(struct mk_arena *a, const struct mk_json *v)
{
	const char **keys = mk_arena_alloc(a, (mk_json_count(v) + 1) * sizeof *keys), **end = keys;
	struct mk_json *all = mk_json_array();

	mk_json_each(v, note_key, (void *)&end);
	qsort((void *)keys, (size_t)(end - keys), sizeof *keys, order_texts);
	for (; keys < end; keys++) {
		struct mk_json *o = mk_json_object();

		mk_json_put(o, "key", text(*keys));
		mk_json_put(o, "value", json_copy(mk_json_get(v, *keys)));
		mk_json_put(all, NULL, o);
	}
	return all;
}

struct mk_json *light_page(struct mk_arena *a, const struct mk_json *v)
{
	const struct mk_json *rows = mk_json_at(v, 0);
	const char *after = json_text(a, mk_json_at(v, 1));
	struct mk_json *o = mk_json_object(), *rooms = mk_json_array();
	int64_t left = mk_json_int(mk_json_at(v, 2), INT64_MAX);

	for (size_t k = 0; k < mk_json_count(rows) && left >= 0; k++)
		if (strcmp(json_text_at(mk_json_at(rows, k), "room"), after) > 0 && left-- > 0)
			mk_json_put(rooms, NULL, json_copy(mk_json_at(rows, k)));
	mk_json_put(o, "rooms", rooms);
	mk_json_put(o, "count", mk_json_new_int((int64_t)mk_json_count(rows)));
	mk_json_put(o, "more", mk_json_new_bool(left < 0));
	return o;
}

struct mk_json *light_list(struct mk_arena *, const struct mk_json *v)
{
	const struct mk_json *rooms = mk_json_at(v, 0);
	struct mk_json *all = mk_json_array();
	size_t at = 0;

	for (size_t k = 0; k < mk_json_count(rooms); k++) {
		const struct mk_json *room = mk_json_at(rooms, k);
		const struct mk_json *info = next_of(mk_json_at(v, 1), &at, json_text_at(room, "room"));
		struct mk_json *o = mk_json_object();

		mk_json_put(o, "jid", json_copy(mk_json_get(room, "room")));
		/* The list has the room's id for a name where rooms have no such field. */
		if (json_is_null(mk_json_at(v, 2)) || info == NULL || *json_text_at(info, "name") != '\0' ||
		    *json_text_at(room, "name") == '\0')
			mk_json_put(o, "name", json_copy(mk_json_get(room, "name")));
		mk_json_put(o, "subject", json_copy(mk_json_get(info, "subject")));
		mk_json_put(o, "usersNumber", mk_json_new_int(mk_json_int(mk_json_get(info, "members"), 0)));
		mk_json_put(all, NULL, o);
	}
	return all;
}

struct mk_json *light_changes(struct mk_arena *, const struct mk_json *v)
{
	const struct mk_json *before = mk_json_at(v, 0), *after = mk_json_at(v, 1);
	struct mk_json *all = mk_json_array();
	size_t at = 0;

	for (size_t k = 0; k < mk_json_count(before); k++) {
		const char *jid = json_text_at(mk_json_at(before, k), "jid"), *is = "none";

		while (at < mk_json_count(after) &&
		       strcmp(json_text_at(mk_json_at(after, at), "jid"), jid) < 0)
			at++;
		if (mk_streq(json_text_at(mk_json_at(after, at), "jid"), jid))
			is = json_text_at(mk_json_at(after, at), "affiliation");
		if (mk_streq(is, json_text_at(mk_json_at(before, k), "affiliation")))
			continue;
		struct mk_json *o = mk_json_object();

		mk_json_put(o, "jid", text(jid));
		mk_json_put(o, "affiliation", text(is));
		mk_json_put(all, NULL, o);
	}
	return all;
}

struct mk_json *light_blocks(struct mk_arena *a, const struct mk_json *v)
{
	struct mk_elem *parent = mk_elem_new(a, "x", "jabber:client");

	for (size_t k = 0; k < mk_json_count(v); k++) {
		const struct mk_json *item = mk_json_at(v, k);
		const char *entity = json_text_at(item, "entity");
		struct mk_elem *e = mk_elem_add_text(parent,
			strcmp(json_text_at(item, "entityType"), "ROOM") == 0 ? "room" : "user", NULL,
			(struct mk_str){ entity, strcspn(entity, "/") });

		mk_elem_set(e, "action", strcmp(json_text_at(item, "action"), "ALLOW") == 0
			? "allow" : "deny");
	}
	return json_of_children(a, parent);
}
