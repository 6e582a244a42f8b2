/*
 * portable/census.c - counts the elements of an account or a room by kind
 */
#include "census.h"

#include <meerkat/hash.h>

#include "inner.h"

#define DEPTH 3 /* nothing that counts lies deeper in <user/> or <room/> */

const struct census_kind census_kinds[CENSUS_KINDS] = {
	[CENSUS_CONTACTS] = { "contacts", "contacts", "jabber:iq:roster" },
	[CENSUS_BLOCKS] = { "blocks", "entries of block and privacy lists", "jabber:iq:privacy" },
	[CENSUS_ITEMS] = { "items", "items of personal nodes", "pubsub" },
	[CENSUS_MEMBERS] = { "members", "members of rooms", "" },
};

static const struct {
	const char *name, *xmlns;
	int kind;
} counted[] = {
	{ "item", "jabber:iq:roster", CENSUS_CONTACTS },
	{ "item", "jabber:iq:privacy", CENSUS_BLOCKS },
	{ "item", "urn:xmpp:blocking", CENSUS_BLOCKS },
	{ "user", "urn:xmpp:muclight:0#blocking", CENSUS_BLOCKS },
	{ "item", "http://jabber.org/protocol/pubsub", CENSUS_ITEMS },
	{ "item", "http://jabber.org/protocol/muc#admin", CENSUS_MEMBERS },
	{ "user", "urn:xmpp:muclight:0#create", CENSUS_MEMBERS },
};

int64_t import_time_of(const struct mk_elem *m)
{
	const struct mk_elem *stamped = mk_elem_is(m, "result", NULL) ? mk_elem_child(m, "forwarded", NULL)
								      : m;
	int64_t ms;

	return stamped != NULL && mk_delay_find(stamped, MK_STR_NONE, &ms) == 0 ? ms : INT64_MAX;
}

static void add_message(struct census *c, const struct mk_elem *m, bool is_archived)
{
	const int64_t ms = import_time_of(m);

	if (ms == INT64_MAX || ms <= 0)
		return;
	if (c->oldest_ms == 0 || ms < c->oldest_ms)
		c->oldest_ms = ms;
	if (is_archived && ms > c->newest_ms)
		c->newest_ms = ms;
}

static void add(struct census *c, const char *parent, const struct mk_elem *e, int depth)
{
	if (mk_streq(parent, "archive") || mk_streq(parent, "offline-messages")) {
		add_message(c, e, mk_streq(parent, "archive"));
		return;
	}
	for (size_t k = 0; k < sizeof counted / sizeof *counted; k++) {
		if (mk_elem_is(e, counted[k].name, counted[k].xmlns)) {
			c->n[counted[k].kind]++;
			return;
		}
	}
	/* Users choose what is in there. */
	if (depth == DEPTH || mk_streq(mk_elem_xmlns(e), "jabber:iq:private") ||
		mk_streq(mk_elem_xmlns(e), "vcard-temp") || mk_streq(mk_elem_xmlns(e), "jabber:client"))
		return;
	for (const struct mk_elem *child = mk_elem_first(e); child != NULL; child = mk_elem_next(child))
		add(c, mk_elem_name(e), child, depth + 1);
}

static void add_key(struct census *c, struct mk_str stored_key)
{
	if (c->keys == 0 && stored_key.n != 0)
		c->keys = (int64_t)(mk_fnv64(MK_FNV64_INIT, stored_key) >> 1 | 1);
}

void census_add_password(struct census *c, const char *password)
{
	static const char *const prefixes[] = { "scram:sha256,", "scram:sha512,", "scram:" };

	for (size_t k = 0; password != NULL && k < sizeof prefixes / sizeof *prefixes; k++) {
		const size_t n = strlen(prefixes[k]);

		if (strncmp(password, prefixes[k], n) == 0)
			add_key(c, (struct mk_str){ password + n, strcspn(password + n, ",") });
	}
}

void census_add(struct census *c, const char *parent, const struct mk_elem *e)
{
	const bool is_of_user = parent == NULL || mk_streq(parent, "user");
	int64_t ms;

	if (is_of_user && mk_elem_is(e, "scram-credentials", NS_SCRAM))
		add_key(c, mk_elem_child_text(e, "stored-key", NULL));
	if (is_of_user && mk_elem_is(e, "query", "jabber:iq:last") &&
		mk_time_parse(mk_strz(mk_elem_attr(e, "stamp")), &ms) == 0 && ms > 0)
		c->active_ms = ms;
	add(c, parent, e, 1);
}
