/*
 * xml/retraction.c - see retraction.h. No state; any thread
 */
#include "xml/retraction.h"

#include <meerkat/form.h>
#include <meerkat/map.h>
#include <meerkat/svc/rooms.h>
#include "xml/elem.h"
#include "base/ban.h"

#define NS_RETRACT     "urn:xmpp:message-retract:1"
#define NS_RETRACT_0   "urn:xmpp:message-retract:0"
#define NS_RETRACT_ESL "urn:esl:message-retract-by-stanza-id:0"
#define NS_CORRECT     "urn:xmpp:message-correct:0"
#define NS_OCCUPANT    "urn:xmpp:occupant-id:0"
#define NS_MUC_USER    "http://jabber.org/protocol/muc#user"
#define NS_SID         "urn:xmpp:sid:0"

static __attribute__((noinline)) const char *find_target(const struct mk_elem *message,
	const char **xmlns_out)
{
	const struct mk_elem *e = mk_elem_child(message, "retract", NS_RETRACT);
	const char *xmlns = NS_RETRACT;

	if (e == NULL) {
		e = mk_elem_child(message, "apply-to", "urn:xmpp:fasten:0");
		if (e == NULL)
			return NULL;
		xmlns = mk_elem_child(e, "retract", NS_RETRACT_ESL) != NULL ? NS_RETRACT_ESL : NS_RETRACT_0;
		if (mk_elem_child(e, "retract", xmlns) == NULL)
			return NULL;
	}
	if (xmlns_out != NULL)
		*xmlns_out = xmlns;
	return mk_elem_attr(e, "id");
}

/* Every message comes here several times, and few have a child that begins like "retract" or "apply-to". */
const char *mk_retraction_target(const struct mk_elem *message, const char **xmlns_out)
{
	for (const struct mk_elem *c = message->first; c != NULL; c = c->next)
		if (c->name != NULL && (c->name[0] == 'r' || c->name[0] == 'a'))
			return find_target(message, xmlns_out);
	return NULL;
}

/* ---- keys ------------------------------------------------------------------------------------ */

static const char *address_of(const struct mk_elem *message, const char *attribute)
{
	const char *address = mk_elem_attr(message, attribute);

	return address != NULL ? address : "";
}

static const char *bare_of(struct mk_arena *a, const char *address)
{
	return mk_arena_strndup(a, address, strcspn(address, "/"));
}

static const char *child_id(const struct mk_elem *message, const char *name, const char *xmlns)
{
	const struct mk_elem *e = mk_elem_child(message, name, xmlns);

	return e != NULL ? mk_elem_attr(e, "id") : NULL;
}

static bool is_groupchat(const struct mk_elem *message)
{
	return mk_streq(mk_elem_attr(message, "type"), "groupchat");
}

/* Who wrote it, in which of the owner's conversations. An occupant id outlasts a change of the nickname. */
static const char *author_of(struct mk_arena *a, struct mk_str owner, const struct mk_elem *message)
{
	const char *from = address_of(message, "from"), *bare = bare_of(a, from);
	const char *occupant = child_id(message, "occupant-id", NS_OCCUPANT);

	if (is_groupchat(message))
		return occupant != NULL ? mk_arena_printf(a, "%s %s", bare, occupant) : from;
	if (mk_str_eqz(owner, bare))
		return mk_arena_printf(a, ">%s", bare_of(a, address_of(message, "to")));
	return mk_elem_child(message, "x", NS_MUC_USER) != NULL ? from : bare;
}

static const char *key_of(struct mk_arena *a, const char *kind, const char *author, const char *id)
{
	return id != NULL ? mk_arena_printf(a, "%s %zu %s %s", kind, strlen(author), author, id) : NULL;
}

const char *mk_retraction_key(struct mk_arena *a, struct mk_str owner, const struct mk_elem *retraction)
{
	const char *xmlns = NULL, *id = mk_retraction_target(retraction, &xmlns), *kind = "id";

	if (mk_streq(xmlns, NS_RETRACT_0))
		kind = "origin";
	else if (mk_streq(xmlns, NS_RETRACT_ESL) || is_groupchat(retraction))
		kind = "stanza";
	return key_of(a, kind, author_of(a, owner, retraction), id);
}

const char *mk_retraction_second_key(struct mk_arena *a, struct mk_str owner,
	const struct mk_elem *retraction)
{
	const char *xmlns = NULL, *id = mk_retraction_target(retraction, &xmlns);

	if (!mk_streq(xmlns, NS_RETRACT) || !is_groupchat(retraction) ||
	    strchr(address_of(retraction, "from"), '/') == NULL)
		return NULL;
	return key_of(a, "id", author_of(a, owner, retraction), id);
}

static const char *stanza_id_of(struct mk_arena *a, const struct mk_elem *message, const char *room,
	int64_t uid)
{
	for (const struct mk_elem *c = mk_elem_first(message); room != NULL && c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, "stanza-id", NS_SID) && mk_streq(mk_elem_attr(c, "by"), room))
			return mk_elem_attr(c, "id");
	return mk_arena_printf(a, "%lld", (long long)uid);
}

void mk_message_keys(struct mk_arena *a, struct mk_str owner, const struct mk_elem *message, int64_t uid,
	const char *keys_out[MK_KEYS])
{
	const char *room = is_groupchat(message) ? bare_of(a, address_of(message, "from")) : NULL;
	const char *author = author_of(a, owner, message), *stanza_id = stanza_id_of(a, message, room, uid);

	keys_out[MK_KEY_ID] = key_of(a, "id", author, mk_elem_attr(message, "id"));
	keys_out[MK_KEY_CORRECTED] = key_of(a, "id", author, child_id(message, "replace", NS_CORRECT));
	keys_out[MK_KEY_ORIGIN] = key_of(a, "origin", author, child_id(message, "origin-id", NS_SID));
	keys_out[MK_KEY_STANZA] = key_of(a, "stanza", author, stanza_id);
	keys_out[MK_KEY_MODERATED] = room != NULL ? key_of(a, "stanza", room, stanza_id) : NULL;
}

struct mk_elem *mk_retraction_outline(struct mk_arena *a, const struct mk_elem *message)
{
	static const char *const attributes[] = { "from", "to", "type", "id" };
	struct mk_elem *copy = mk_elem_new(a, "message", mk_elem_xmlns(message)), *child;

	for (size_t k = 0; k < sizeof attributes / sizeof *attributes; k++)
		mk_elem_set(copy, attributes[k], mk_elem_attr(message, attributes[k]));
	for (const struct mk_elem *c = mk_elem_first(message); c != NULL; c = mk_elem_next(c)) {
		if (mk_elem_attr(c, "id") == NULL && !mk_elem_is(c, "x", NULL))
			continue;
		child = mk_elem_add(copy, mk_elem_name(c), mk_elem_xmlns(c));
		mk_elem_set(child, "id", mk_elem_attr(c, "id"));
		mk_elem_set(child, "by", mk_elem_attr(c, "by"));
	}
	return copy;
}

int64_t mk_retraction_target_uid(const struct mk_retraction *r)
{
	const char *xmlns = NULL, *id = mk_retraction_target(r->message, &xmlns);
	int64_t uid = 0;

	return !mk_streq(xmlns, NS_RETRACT_0) && mk_parse_int(mk_strz(id), 1, r->uid, &uid) == 0 ? uid : 0;
}

/* ---- the versions of a message --------------------------------------------------------------- */

/* The newest message with an id, and the index of its first version. */
struct version { struct mk_map_item item; uint32_t first; };

static struct version *version_of(struct mk_arena *a, struct mk_map *by_id, const char *key, uint32_t first)
{
	struct version *v = MK_MAP_GET(by_id, mk_strz(key), struct version, item);

	if (v == NULL) {
		v = mk_arena_alloc(a, sizeof *v);
		v->first = first;
		mk_map_add(by_id, &v->item, mk_strz(key));
	}
	return v;
}

bool mk_retraction_select(const struct mk_retraction *r, struct mk_retractable *v, uint32_t n)
{
	struct mk_arena *a = mk_arena_new();
	const char *wanted = mk_retraction_key(a, mk_jid_bare(r->owner), r->message), *keys[MK_KEYS];
	const char *second = mk_retraction_second_key(a, mk_jid_bare(r->owner), r->message);
	uint32_t *first = mk_arena_alloc(a, (n + 1) * sizeof *first), found = n;
	struct mk_map by_id = { 0 };

	for (uint32_t k = 0; k < n; k++) {
		first[k] = k;
		if (v[k].message == NULL)
			continue;
		mk_message_keys(a, mk_jid_bare(r->owner), v[k].message, v[k].uid, keys);
		if (keys[MK_KEY_CORRECTED] != NULL)
			first[k] = version_of(a, &by_id, keys[MK_KEY_CORRECTED], k)->first;
		if (keys[MK_KEY_ID] != NULL)
			version_of(a, &by_id, keys[MK_KEY_ID], k)->first = first[k];
		for (int x = 0; x < MK_KEYS; x++)
			if (keys[x] != NULL && (mk_streq(keys[x], wanted) || mk_streq(keys[x], second)))
				found = first[k];
	}
	for (uint32_t k = 0; k < n; k++)
		v[k].is_retracted = first[k] == found;
	mk_map_fini(&by_id);
	mk_arena_free(&a);
	return found != n;
}

static bool is_content(const struct mk_elem *e, void *)
{
	static const char *const kept[] = { NS_SID, NS_OCCUPANT, NS_CORRECT, MK_NS_DELAY, MK_NS_ROOM_NOTICE };

	for (size_t k = 0; k < sizeof kept / sizeof *kept; k++)
		if (mk_streq(mk_elem_xmlns(e), kept[k]))
			return false;
	return !mk_elem_is(e, "x", NS_MUC_USER);
}

void mk_retraction_strip(struct mk_elem *message, const char *by_id, int64_t by_uid)
{
	struct mk_elem *retracted;
	char stamp[32];

	mk_elem_remove_if(message, is_content, NULL);
	retracted = mk_elem_add(message, "retracted", NS_RETRACT);
	mk_time_format(stamp, mk_uid_time(by_uid));
	mk_elem_set(retracted, "stamp", stamp);
	mk_elem_set(retracted, "id", by_id);
	/* It takes the message's place in archives, because a client may page from its id. */
	mk_elem_add(message, "store", "urn:xmpp:hints");
}
