/*
 * client-api/json.c - messages as JSON, as MongooseIM's clients know them
 */
#include "../lib/json-members/json_members.h"
#include "../lib/text/text.h"
#include "client-api.h"

#define NS_MARKERS "urn:xmpp:chat-markers:0"
#define NS_SMACK   "http://www.jivesoftware.com/xmlns/xmpp/properties"

/* A message without an id is known by that of the archive. */
static void put_id(struct mk_json *o, const struct mk_elem *m, int64_t id)
{
	const char *given = mk_elem_attr(m, "id");
	char digits[24], *p = digits + sizeof digits - 1;

	*p = '\0';
	for (uint64_t n = (uint64_t)id; n != 0; n /= 10)
		*--p = (char)('0' + n % 10);
	json_put_str(o, "id", mk_strz(given != NULL ? given : p));
	mk_json_put(o, "timestamp", mk_json_new_int(mk_uid_time(id)));
}

/* Copies the message properties of the Smack library, all as strings. */
static void put_properties(struct mk_json *o, const struct mk_elem *m)
{
	const struct mk_elem *all = mk_elem_child(m, "properties", NS_SMACK), *p;
	struct mk_json *to;

	if (all == NULL)
		return;
	to = mk_json_object();
	for (p = mk_elem_first(all); p != NULL; p = mk_elem_next(p)) {
		struct mk_str name = mk_elem_child_text(p, "name", NULL);
		char key[256];

		if (!mk_elem_is(p, "property", NULL) || name.n == 0 || name.n >= sizeof key)
			continue;
		memcpy(key, name.p, name.n);
		key[name.n] = '\0';
		json_put_str(to, key, mk_elem_child_text(p, "value", NULL));
	}
	mk_json_put(o, "properties", to);
}

struct mk_json *message_json(const struct mk_elem *m, int64_t id, bool is_mongooseim)
{
	const struct mk_elem *body = mk_elem_child(m, "body", NULL);
	const struct mk_elem *thread = mk_elem_child(m, "thread", NULL);
	const char *from = mk_elem_attr(m, "from"), *to = mk_elem_attr(m, "to");
	struct mk_json *o;

	if (body == NULL || mk_streq(mk_elem_attr(m, "type"), "groupchat"))
		return NULL;
	o = mk_json_object();
	json_put_str(o, "from", is_mongooseim ? mk_strz(from) : bare_part(from));
	json_put_str(o, "to", is_mongooseim ? mk_strz(to) : bare_part(to));
	put_id(o, m, id);
	json_put_str(o, "body", mk_elem_text(body));
	if (thread != NULL) {
		json_put_str(o, "thread", mk_elem_text(thread));
		if (!is_mongooseim || mk_elem_attr(thread, "parent") != NULL)
			json_put_str(o, "parent", mk_strz(mk_elem_attr(thread, "parent")));
	}
	put_properties(o, m);
	return o;
}

/* Converts a notice that a user has joined, left, or become an owner. */
static bool put_change(struct mk_json *o, const struct mk_elem *m)
{
	const struct mk_elem *x = mk_elem_child(m, "x", NS_LIGHT "#affiliations");
	const struct mk_elem *user = x != NULL ? mk_elem_child(x, "user", NULL) : NULL;

	if (user == NULL)
		return false;
	json_put_str(o, "type", MK_STR("affiliation"));
	json_put_str(o, "affiliation", mk_strz(mk_elem_attr(user, "affiliation")));
	json_put_str(o, "user", mk_elem_text(user));
	return true;
}

static void put_marker(struct mk_json *o, const struct mk_elem *m)
{
	const struct mk_elem *e = mk_elem_child(m, NULL, NS_MARKERS);
	struct mk_json *marker;

	if (e == NULL)
		return;
	if (mk_elem_is(e, "markable", NULL)) {
		mk_json_put(o, "markable", mk_json_new_bool(true));
		return;
	}
	marker = mk_json_object();
	json_put_str(marker, "type", mk_strz(mk_elem_name(e)));
	json_put_str(marker, "id", mk_strz(mk_elem_attr(e, "id")));
	mk_json_put(o, "chat_marker", marker);
}

struct mk_json *room_message_json(const struct mk_elem *m, int64_t id, bool)
{
	const char *from = mk_elem_attr(m, "from"), *who = from != NULL ? strchr(from, '/') : NULL;
	const struct mk_elem *body = mk_elem_child(m, "body", NULL);
	struct mk_json *o = mk_json_object();

	json_put_str(o, "from", mk_strz(who != NULL ? who + 1 : from));
	put_id(o, m, id);
	if (put_change(o, m))
		return o;
	json_put_str(o, "type", MK_STR("message"));
	if (body != NULL)
		json_put_str(o, "body", mk_elem_text(body));
	put_marker(o, m);
	return o;
}
