/*
 * convert/tables.c - accounts and rooms whose data is in tables, as with ejabberd and MongooseIM
 *
 * All tables are read side by side, in the order of domains and users (rows.c). The reader of each
 * source opens the tables that exist, with the columns listed in struct tables.
 */
#include "convert.h"

#include <stdio.h>
#include <stdlib.h>

#include <meerkat/escape.h>

#include "archives.h"
#include "compressed.h"
#include "marks.h"
#include "base/ban.h"

#define NS_MAM    "urn:xmpp:mam:2"
#define NS_PUBSUB "http://jabber.org/protocol/pubsub"
#define NS_INBOX  "erlang-solutions.com:xmpp:inbox:0"
#define NS_LIGHT  "urn:xmpp:muclight:0"

struct tables tables;

const char *table_content(const char *table)
{
	static const char *const known[][2] = {
		{ "muc_room_subscribers", " (MUC/Sub subscribers)" },
		{ "pubsub_subscription_opt", " (options of PubSub subscriptions)" },
		{ "ofPubsubItem", " (also bookmarks, private data and OMEMO keys)" },
		{ "ofMucConversationLog", " (history of rooms)" }, { "ofPresence", " (last activity)" },
		{ "ofRemoteServerConf", " (allowed and blocked servers)" },
		{ "motd", " (message of the day)" }, { "motd_users", " (message of the day)" },
	};

	for (size_t k = 0; k < sizeof known / sizeof *known; k++)
		if (strcasecmp(table, known[k][0]) == 0)
			return known[k][1];
	return "";
}

const char *tables_lacking(struct mk_arena *a, bool (*has_table)(const char *name))
{
	static const struct { const char *elements, *tables[3]; } kinds[] = {
		{ "jabber:iq:roster presence", { "rosterusers", "roster" } },
		{ "vcard-temp", { "vcard" } },
		{ "jabber:iq:last", { "last", "last_activity" } },
		{ "jabber:iq:private", { "private_storage" } },
		{ "jabber:iq:privacy", { "privacy_list_data", "privacy" } },
		{ "offline-messages", { "spool", "offline_message", "offline_msg" } },
		{ "enable", { "push_session", "event_pusher_push_subscription", "push_subscription" } },
		{ "prefs", { "archive_prefs", "mam_config", "mam_prefs" } },
		{ "pubsub", { "pubsub_node", "pubsub_nodes" } },
		{ "inbox", { "inbox" } },
		{ "markers", { "smart_markers" } },
		{ "nickname", { "muc_registered" } },
		/* ejabberd's bans are in private storage, or in the password. */
		{ "suspended", { "blocklist" } },
		{ NS_FAST, { "fast_auth_token" } },
		{ NS_LIGHT "#blocking", { "muc_light_blocking" } },
	};
	const char *all = "";

	for (size_t k = 0; k < sizeof kinds / sizeof *kinds; k++) {
		bool has = mk_streq(kinds[k].elements, "suspended") && !tables.is_mongooseim &&
			has_table("private_storage");

		for (size_t t = 0; t < 3 && kinds[k].tables[t] != NULL; t++)
			has |= has_table(kinds[k].tables[t]);
		if (!has)
			all = mk_arena_printf(a, "%s%s%s", all, *all != '\0' ? " " : "", kinds[k].elements);
	}
	return all;
}

struct mk_elem *stored_elem(struct mk_arena *a, const char *xml)
{
	struct mk_elem *e = NULL;

	if (mk_elem_read(a, mk_strz(xml), &e) < 0)
		out_left("stored elements that are no XML");
	return e;
}

/* Stanzas are stored as they stand in a client's stream. */
static struct mk_elem *parsed_stanza(struct mk_arena *a, const char *xml)
{
	struct mk_elem *e = stored_elem(a, xml);

	if (e == NULL || *mk_elem_xmlns(e) != '\0')
		return e;
	/* Parse again with a default namespace, which the children inherit too. */
	xml += strcspn(xml, "<") + 1;
	int name = (int)strcspn(xml, " />\t\r\n");
	return stored_elem(a, mk_arena_printf(a, "<%.*s xmlns='jabber:client'%s", name, xml, xml + name));
}

/* ---- passwords -------------------------------------------------------------------------------- */

static void put_keys(struct mk_arena *a, const char *mechanism, const char *rounds, struct mk_str salt,
	struct mk_str stored, struct mk_str server_key)
{
	struct mk_elem *e = mk_elem_new(a, "scram-credentials", NS_SCRAM);

	mk_elem_set(e, "mechanism", mechanism);
	mk_elem_add_text(e, "iter-count", NULL, mk_strz(rounds));
	mk_elem_add_text(e, "salt", NULL, salt);
	mk_elem_add_text(e, "server-key", NULL, server_key);
	mk_elem_add_text(e, "stored-key", NULL, stored);
	mk_portable_put(out, e);
}

/* ejabberd: "sha256:KEY" or KEY, whose length tells the hash as well. */
static void put_ejabberd_keys(struct mk_arena *a, const struct rows *r)
{
	const char *key = strrchr(r->col[2], ':') != NULL ? strrchr(r->col[2], ':') + 1 : r->col[2];
	size_t n = strlen(key);

	put_keys(a, n <= 28 ? "SCRAM-SHA-1" : n <= 44 ? "SCRAM-SHA-256" : "SCRAM-SHA-512", r->col[5],
		mk_strz(r->col[4]), mk_strz(key), mk_strz(r->col[3]));
}

/* MongooseIM: "==MULTI_SCRAM==,ITERATIONS,===SHA1===SALT|STORED|SERVER,..." or
 * "==SCRAM==,STORED,SERVER,SALT,ITERATIONS". */
void put_mongooseim_keys(struct mk_arena *a, char *details)
{
	static const char *const hashes[][2] = { { "===SHA1===", "SCRAM-SHA-1" },
		{ "==SHA224==", "SCRAM-SHA-224" }, { "==SHA256==", "SCRAM-SHA-256" },
		{ "==SHA384==", "SCRAM-SHA-384" }, { "==SHA512==", "SCRAM-SHA-512" } };
	char *part[8], *rest = details;
	int n = 0;

	while (n < 8 && (part[n] = strsep(&rest, ",")) != NULL)
		n++;
	if (n == 5 && strcmp(part[0], "==SCRAM==") == 0)
		put_keys(a, "SCRAM-SHA-1", part[4], mk_strz(part[3]), mk_strz(part[1]), mk_strz(part[2]));
	for (int k = 2; k < n && strcmp(part[0], "==MULTI_SCRAM==") == 0; k++)
		for (size_t h = 0; h < sizeof hashes / sizeof *hashes; h++) {
			char *keys = part[k] + 10, *salt, *stored;
			if (strncmp(part[k], hashes[h][0], 10) != 0)
				continue;
			salt = strsep(&keys, "|");
			stored = keys != NULL ? strsep(&keys, "|") : NULL;
			if (keys != NULL)
				put_keys(a, hashes[h][1], part[1], mk_strz(salt), mk_strz(stored),
					mk_strz(keys));
		}
}

/* ---- parts ------------------------------------------------------------------------------------ */

static void put_roster(struct mk_arena *a, const char *host, const char *name)
{
	struct mk_elem *query = mk_elem_new(a, "query", "jabber:iq:roster"),
		*requests = mk_elem_new(a, "r", "");

	for (; rows_of(&tables.roster, host, name); rows_next(&tables.roster)) {
		char **c = tables.roster.col, *groups = c[6], *group;
		const char *state = *c[4] == 'B' ? "both" : *c[4] == 'T' ? "to" : *c[4] == 'F'
			? "from" : "none";
		if (*c[5] == 'I' || *c[5] == 'B') {
			struct mk_elem *e = mk_elem_add(requests, "presence", "jabber:client");
			mk_elem_set(e, "type", "subscribe");
			mk_elem_set(e, "from", c[2]);
			if (*c[7] != '\0')
				mk_elem_add_text(e, "status", NULL, mk_strz(c[7]));
			if (*c[5] == 'I' && *c[4] == 'N')
				continue;
		}
		struct mk_elem *item = mk_elem_add(query, "item", NULL);
		mk_elem_set(item, "jid", c[2]);
		mk_elem_set(item, "name", c[3]);
		mk_elem_set(item, "subscription", state);
		if (*c[5] == 'O' || *c[5] == 'B' || *c[5] == 'S')
			mk_elem_set(item, "ask", "subscribe");
		while (*c[6] != '\0' && (group = strsep(&groups, "\x01")) != NULL)
			mk_elem_add_text(item, "group", NULL, mk_strz(group));
	}
	if (mk_elem_first(query) != NULL)
		mk_portable_put(out, query);
	for (const struct mk_elem *e = mk_elem_first(requests); e != NULL; e = mk_elem_next(e))
		mk_portable_put(out, e);
}

static void put_private(struct mk_arena *a, const char *host, const char *name)
{
	struct mk_elem *query = mk_elem_new(a, "query", "jabber:iq:private"), *e;

	for (; rows_of(&tables.private_data, host, name); rows_next(&tables.private_data))
		if ((e = stored_elem(a, tables.private_data.col[2])) != NULL)
			mk_elem_adopt(query, e);
	if (mk_elem_first(query) != NULL)
		mk_portable_put(out, query);
}

static void put_lists(struct mk_arena *a, const char *host, const char *name)
{
	static const char *const kinds[] = { "iq", "message", "presence-in", "presence-out" };
	struct mk_elem *query = mk_elem_new(a, "query", "jabber:iq:privacy"), *list = NULL;
	const char *dflt = "";

	for (; rows_of(&tables.lists, host, name); rows_next(&tables.lists)) {
		char **c = tables.lists.col;
		if (list == NULL || !mk_streq(mk_elem_attr(list, "name"), c[2])) {
			list = mk_elem_add(query, "list", NULL);
			mk_elem_set(list, "name", c[2]);
			/* An emptied block list stays the default, but has no rows. */
			if (mk_streq(c[2], c[12]))
				dflt = mk_arena_strdup(a, c[12]);
		}
		struct mk_elem *item = mk_elem_add(list, "item", NULL);
		if (*c[3] != 'n') {
			mk_elem_set(item, "type", *c[3] == 'j' ? "jid" : *c[3] == 'g' ? "group"
				: "subscription");
			mk_elem_set(item, "value", c[4]);
		}
		mk_elem_set(item, "action", *c[5] == 'a' ? "allow" : "deny");
		mk_elem_set(item, "order", c[6]);
		for (int k = 0; k < 4 && *c[7] != 't'; k++)
			if (*c[8 + k] == 't')
				mk_elem_add(item, kinds[k], NULL);
	}
	if (*dflt != '\0')
		mk_elem_set(mk_elem_add(query, "default", NULL), "name", dflt);
	if (list != NULL)
		mk_portable_put(out, query);
}

struct mk_elem *push_device(struct mk_arena *a, const char *jid, const char *node, const struct term *options)
{
	struct mk_elem *e = mk_elem_new(a, "enable", "urn:xmpp:push:0");
	const struct term *option = term_at(options, 0);
	struct mk_elem *form = option != NULL ? mk_form_add(e, "submit", NS_PUBSUB "#publish-options") : NULL;

	mk_elem_set(e, "jid", jid);
	mk_elem_set(e, "node", node);
	for (; option != NULL; option = option->next)
		if (strcmp(term_text(a, term_at(option, 0)), "FORM_TYPE") != 0)
			mk_form_add_field(form, term_text(a, term_at(option, 0)), NULL, NULL,
				term_text(a, term_at(option, 1)));
	return e;
}

static void put_push_devices(struct mk_arena *a, const char *host, const char *name)
{
	for (struct rows *r = &tables.push_devices; rows_of(r, host, name); rows_next(r)) {
		bool is_xml = *r->col[4] == '<';
		struct mk_elem *form = is_xml ? stored_elem(a, r->col[4]) : NULL;
		struct mk_elem *e = push_device(a, r->col[2], r->col[3],
			is_xml ? NULL : term_options(a, r->col[4]));

		if (form != NULL)
			mk_elem_adopt(e, form);
		mk_portable_put(out, e);
	}
}

static void put_light_blocked(struct mk_arena *a, const char *host, const char *name)
{
	struct mk_elem *query = mk_elem_new(a, "query", NS_LIGHT "#blocking");

	for (struct rows *r = &tables.light_blocked; rows_of(r, host, name); rows_next(r))
		mk_elem_set(mk_elem_add_text(query, strcmp(r->col[2], "room") == 0 ? "room" : "user", NULL,
			mk_strz(r->col[3])), "action", "deny");
	if (mk_elem_first(query) != NULL)
		mk_portable_put(out, query);
}

/* ---- messages --------------------------------------------------------------------------------- */

static int64_t number_of(const char *text) { return strtoll(text, NULL, 10); }

struct mk_elem *stored_stanza(struct mk_arena *a, struct mk_str bytes)
{
	struct mk_elem *e;

	if (bytes.n == 0 || (unsigned char)bytes.p[0] != 131)
		return parsed_stanza(a, bytes.n != 0 ? mk_arena_strndup(a, bytes.p, bytes.n) : "");
	e = term_elem(a, term_decode(a, bytes.p, bytes.n), "jabber:client");
	if (e == NULL)
		out_left("archived messages in a form that is not known");
	return e;
}

/* The SQL programs give what may be binary as hexadecimal digits. */
static struct mk_str from_hex(struct mk_arena *a, const char *hex)
{
	size_t n = strlen(hex) / 2;
	char *bytes = mk_arena_alloc(a, n + 1);

	for (size_t k = 0; k < n; k++) {
		int64_t byte = mk_hex_number(hex + 2 * k, 2);
		bytes[k] = byte >= 0 ? (char)byte : 0;
	}
	return (struct mk_str){ bytes, n };
}

struct mk_elem *message_in(struct mk_arena *a, const char *column, const char *owner, const char *peer)
{
	struct mk_str bytes = *column == '<' ? mk_strz(column) : from_hex(a, column);
	struct mk_buf xml = { 0 };
	struct mk_elem *e = NULL;

	if (!is_compressed(bytes))
		return stored_stanza(a, bytes);
	if (compressed_read(bytes, owner, peer, &xml))
		e = stored_elem(a, mk_buf_z(&xml));
	else
		out_left("compressed messages that are damaged");
	mk_buf_free(&xml);
	return e;
}

/* Expands an address that omits what it shares with the archive's owner: "", "user", "domain:user"
 * (mod_mam_utils:jid_to_opt_binary). */
static const char *whole_jid(struct mk_arena *a, const char *jid, const char *host, const char *name)
{
	const char *colon = strchr(jid, ':');

	return strchr(jid, '@') != NULL ? jid : *jid == '\0' ? mk_arena_printf(a, "%s@%s", name, host)
		: colon == NULL ? mk_arena_printf(a, "%s@%s", jid, host)
		: strcmp(jid, ":") == 0 ? host
		: colon[1] == '\0' ? mk_arena_strndup(a, jid, (size_t)(colon - jid))
		: mk_arena_printf(a, "%s@%.*s", colon + 1, (int)(colon - jid), jid);
}

/* MongooseIM stores a stanza as its client sent it, and the addresses in columns. Each of its formats for
 * the sender ends with the resource. */
static void add_addresses(struct mk_arena *a, struct mk_elem *message, const struct rows *r,
	const char *owner)
{
	const char *peer = whole_jid(a, r->col[5], r->col[0], r->col[1]), *resource = strchr(r->col[6], '/');
	bool is_incoming = mk_streq(r->col[4], "I");

	if (mk_elem_attr(message, "from") == NULL)
		mk_elem_setf(message, "from", "%s%s", is_incoming ? peer : owner,
			resource != NULL ? resource : "");
	if (!is_incoming && mk_elem_attr(message, "to") == NULL)
		mk_elem_set(message, "to", peer);
}

static void put_waiting(const char *host, const char *name)
{
	struct mk_arena *a = mk_arena_new();
	bool is_open = false;
	int64_t there;

	for (struct rows *r = &tables.offline; rows_of(r, host, name); rows_next(r)) {
		struct mk_elem *e = parsed_stanza(a, r->col[2]);
		if (e == NULL)
			continue;
		if (number_of(r->col[4]) > 0 && number_of(r->col[4]) / 1000 < mk_wall_ms()) {
			out_left("waiting messages that have expired");
			continue;
		}
		if (mk_elem_attr(e, "from") == NULL && *r->col[5] != '\0')
			mk_elem_set(e, "from", r->col[5]);
		if (mk_delay_find(e, MK_STR_NONE, &there) < 0 && number_of(r->col[3]) > 0)
			mk_delay_add(e, MK_STR_NONE, number_of(r->col[3]) / 1000);
		if (!is_open)
			mk_portable_open(out, mk_elem_new(a, "offline-messages", NS_PIE));
		is_open = true;
		mk_portable_put(out, e);
	}
	if (is_open)
		mk_portable_close(out);
	mk_arena_free(&a);
}

/* Times are in microseconds. MongooseIM's ids hold one, shifted left by eight bits. */
static int64_t ms_of(const char *id)
{
	return tables.is_mongooseim ? (number_of(id) >> 8) / 1000 : number_of(id) / 1000;
}

/* As clients have seen it: ejabberd's in decimal, MongooseIM's in base 32. */
static const char *archive_id(struct mk_arena *a, const char *column)
{
	uint64_t n = (uint64_t)number_of(column), base = tables.is_mongooseim ? 32 : 10;
	char digits[24], *p = digits + sizeof digits;

	*--p = '\0';
	do {
		*--p = "0123456789ABCDEFGHIJKLMNOPQRSTUV"[n % base];
		n /= base;
	} while (n != 0);
	return mk_arena_strdup(a, p);
}

static void put_inbox(const char *host, const char *name)
{
	struct mk_arena *a = mk_arena_new();
	bool is_open = false;
	char until[32];

	for (struct rows *r = &tables.inbox; rows_of(r, host, name); rows_next(r)) {
		struct mk_arena *row = mk_arena_new();
		struct mk_elem *message = message_in(row, r->col[7], "", "");
		struct mk_elem *e = mk_elem_new(row, "result", NS_INBOX);
		struct mk_elem *forwarded = mk_elem_add(e, "forwarded", "urn:xmpp:forward:0");

		mk_elem_set(e, "jid", r->col[2]);
		mk_elem_set(e, "box", r->col[3]);
		mk_elem_set(e, "unread", r->col[4]);
		mk_delay_add(forwarded, MK_STR_NONE, number_of(r->col[5]) / 1000);
		if (number_of(r->col[6]) / 1000 > mk_wall_ms()) {
			mk_time_format(until, number_of(r->col[6]) / 1000);
			mk_elem_set(e, "muted-until", until);
		}
		if (message != NULL) {
			if (!is_open)
				mk_portable_open(out, mk_elem_new(a, "inbox", NS_INBOX));
			is_open = true;
			mk_elem_adopt(forwarded, message);
			mk_portable_put(out, e);
		}
		mk_arena_free(&row);
	}
	if (is_open)
		mk_portable_close(out);
	mk_arena_free(&a);
}

static void put_archive(const char *host, const char *name)
{
	struct mk_arena *a = mk_arena_new();
	const char *owner = mk_arena_printf(a, "%s@%s", name, host);
	struct mk_elem *archive = mk_elem_new(a, "archive", NS_PIE "#mam");
	bool is_open = false;

	if (tables.deletes_retracted)
		mk_elem_set(archive, "meerkat-deletes-retracted", "true");
	marks_open(host, name);
	for (struct rows *r = archive_rows(&tables.archive, host, name); rows_of(r, host, name);
	     rows_next(r)) {
		struct mk_arena *row = mk_arena_new();
		marks_note(number_of(r->col[2]), ms_of(r->col[2]));
		struct mk_elem *e = message_in(row, r->col[3], owner, r->col[5]);
		if (e != NULL && *r->col[4] != '\0')
			add_addresses(row, e, r, owner);
		if (e != NULL && !is_open)
			mk_portable_open(out, archive);
		is_open = is_open || e != NULL;
		if (e != NULL)
			put_result(row, archive_id(row, r->col[2]), ms_of(r->col[2]), e);
		mk_arena_free(&row);
	}
	if (is_open)
		mk_portable_close(out);
	mk_arena_free(&a);
}

/* ejabberd has a row with two lists of addresses, MongooseIM one for each address. */
static void put_prefs(struct mk_arena *a, const char *host, const char *name)
{
	struct mk_elem *e = mk_elem_new(a, "prefs", NS_MAM), *list[] = { mk_elem_add(e, "always", NULL),
		mk_elem_add(e, "never", NULL) };

	for (struct rows *r = &tables.prefs; rows_of(r, host, name); rows_next(r)) {
		char **c = r->col;
		if (*c[2] != '\0') {
			mk_elem_add_text(list[*c[3] == 'N'], "jid", NULL, mk_strz(c[2]));
			continue;
		}
		mk_elem_set(e, "default", *c[3] == 'A' || *c[3] == 'a' ? "always"
			: *c[3] == 'N' || *c[3] == 'n' ? "never" : "roster");
		for (int k = 0; k < 2; k++) {
			const struct term *t = term_at(term_options(a, c[4 + k]), 0);
			for (; t != NULL; t = t->next)
				mk_elem_add_text(list[k], "jid", NULL, mk_strz(term_jid(a, t)));
		}
	}
	if (mk_elem_attr(e, "default") == NULL &&
	    (mk_elem_first(list[0]) != NULL || mk_elem_first(list[1]) != NULL))
		mk_elem_set(e, "default", "roster");
	if (mk_elem_attr(e, "default") != NULL)
		mk_portable_put(out, e);
}

/* ---- rooms ------------------------------------------------------------------------------------- */

/* Maps MongooseIM's number of an affiliation to its name. */
static const char *affiliation(const char *number)
{
	static const char *const names[] = { "none", "owner", "member", "admin", "outcast" };
	int64_t n = number_of(number);

	return names[n >= 0 && n < (int64_t)(sizeof names / sizeof *names) ? n : 0];
}

/* {{User, Server, Resource}, Affiliation}, or {..., {Affiliation, Reason}} */
static void put_person(struct mk_arena *a, const struct term *t)
{
	const struct term *is = term_at(t, 1), *reason = NULL;

	if (is != NULL && is->type == TERM_TUPLE) {
		reason = term_at(is, 1);
		is = term_at(is, 0);
	}
	room_person(term_jid(a, term_at(t, 0)), term_text(a, is), NULL, term_text(a, reason));
}

/* What a room of both servers has unless its options say otherwise; the service here may have others. */
static void put_defaults(const struct term *options)
{
	static const char *const defaults[][2] = { { "anonymous", "true" }, { "allow_user_invites", "false" },
		{ "allow_change_subj", "true" }, { "public", "true" }, { "moderated", "true" },
		{ "members_by_default", "true" }, { "members_only", "false" } };

	for (size_t k = 0; k < sizeof defaults / sizeof *defaults; k++)
		if (term_get(options, defaults[k][0]) == NULL)
			room_option(defaults[k][0], defaults[k][1]);
	/* MongooseIM's rooms, which all have maygetmemberlist, have no switch for their archive. */
	if (!tables.is_mongooseim && term_get(options, "maygetmemberlist") == NULL &&
	    term_get(options, "mam") == NULL)
		room_option("mam", "false");
}

static void put_option(struct mk_arena *a, const char *name, const struct term *value)
{
	bool has_roles = strcmp(name, "presence_broadcast") == 0 || strcmp(name, "maygetmemberlist") == 0;
	const struct mk_elem *vcard;

	if (strcmp(name, "affiliations") == 0) {
		for (const struct term *t = value->first; t != NULL; t = t->next)
			put_person(a, t);
	} else if (strcmp(name, "vcard") == 0) {
		if (*value->text != '\0' && (vcard = stored_elem(a, value->text)) != NULL)
			room_vcard(vcard);
	} else if (value->type != TERM_LIST) {
		room_option(name, value->type == TERM_TUPLE ? "?" : term_text(a, value));
	} else if (value->first == NULL) {
		room_option(name, has_roles ? "none" : "");
	} else {
		for (const struct term *t = value->first; t != NULL; t = t->next)
			room_option(name, t->first != NULL ? "?" : term_text(a, t));
	}
}

static void put_options(struct mk_arena *a, const struct term *options)
{
	/* Newer versions have texts in many languages: {text, Language, Text}. */
	const struct term *subject = term_get(options, "subject");
	const struct term *author = term_get(options, "subject_author");
	/* A room keeps its password when the owner turns the protection off. */
	bool is_unprotected = strcmp(term_text(a, term_get(options, "password_protected")), "false") == 0;

	if (options == NULL || options->type != TERM_LIST) {
		out_left("unreadable settings of rooms; these rooms are hidden and for members only now");
		room_option("members_only", "true");
		room_option("public", "false");
		return;
	}
	for (const struct term *pair = options->first; pair != NULL; pair = pair->next) {
		const char *name = term_text(a, term_at(pair, 0));

		if (term_at(pair, 1) != NULL && strncmp(name, "subject", 7) != 0 &&
		    !(is_unprotected && strcmp(name, "password") == 0))
			put_option(a, name, term_at(pair, 1));
	}
	put_defaults(options);
	while (subject != NULL && subject->type == TERM_LIST && subject->first != NULL)
		subject = subject->first;
	if (subject != NULL && subject->type == TERM_TUPLE)
		subject = term_at(subject, 2);
	room_subject(term_text(a, subject), term_text(a, author != NULL && author->type == TERM_TUPLE
		? term_at(author, 0) : author), 0);
}

static void put_said(const char *host, const char *name)
{
	put_markers(&tables.room_markers, host, name);
	marks_open(host, name);
	for (struct rows *r = archive_rows(&tables.said, host, name); rows_of(r, host, name); rows_next(r)) {
		struct mk_arena *row = mk_arena_new();
		marks_note(number_of(r->col[2]), ms_of(r->col[2]));
		struct mk_elem *e = message_in(row, r->col[3], mk_arena_printf(row, "%s@%s", name, host),
			r->col[5]);
		if (e != NULL)
			room_said(archive_id(row, r->col[2]), ms_of(r->col[2]), r->col[4], r->col[5], e);
		mk_arena_free(&row);
	}
}

static void put_room(void)
{
	struct mk_arena *a = mk_arena_new();
	const char *host = mk_arena_strdup(a, tables.rooms.col[0]);
	const char *name = mk_arena_strdup(a, tables.rooms.col[1]);

	out_host(host);
	room_begin(mk_arena_printf(a, "%s@%s", name, host));
	put_options(a, term_options(a, tables.rooms.col[2]));
	for (struct rows *r = &tables.people; rows_of(r, host, name); rows_next(r))
		room_person(r->col[2], affiliation(r->col[3]), NULL, NULL);
	put_said(host, name);
	room_end();
	rows_next(&tables.rooms);
	mk_arena_free(&a);
}

/* MUC Light: its people and settings are the request that would create it. */
static void put_light_room(void)
{
	struct mk_arena *a = mk_arena_new();
	const char *host = mk_arena_strdup(a, tables.light.col[0]);
	const char *name = mk_arena_strdup(a, tables.light.col[1]);
	struct mk_elem *query = mk_elem_new(a, "query", NS_LIGHT "#create");
	struct mk_elem *settings = mk_elem_add(query, "configuration", NULL);
	struct mk_elem *people = mk_elem_add(query, "occupants", NULL);

	for (struct rows *r = &tables.light_settings; rows_of(r, host, name); rows_next(r))
		if (name_ok(r->col[2]))
			mk_elem_add_text(settings, r->col[2], NULL, mk_strz(r->col[3]));
		else
			out_left("settings of MUC Light rooms whose names can't be those of elements");
	for (struct rows *r = &tables.light_people; rows_of(r, host, name); rows_next(r))
		mk_elem_set(mk_elem_add_text(people, "user", NULL, mk_strz(r->col[2])), "affiliation",
			*r->col[3] == '1' ? "owner" : "member");
	out_host(host);
	room_begin(mk_arena_printf(a, "%s@%s", name, host));
	mk_portable_put(out, query);
	put_said(host, name);
	room_end();
	rows_next(&tables.light);
	mk_arena_free(&a);
}

/* ---- all of it --------------------------------------------------------------------------------- */

static void put_parts(struct mk_arena *a, const char *host, const char *name)
{
	const struct mk_elem *e;

	for (struct rows *r = &tables.suspended; rows_of(r, host, name); rows_next(r))
		put_suspension(a, r->col[2]);
	put_roster(a, host, name);
	for (struct rows *r = &tables.vcards; rows_of(r, host, name); rows_next(r))
		if ((e = stored_elem(a, r->col[2])) != NULL)
			mk_portable_put(out, e);
	for (struct rows *r = &tables.last; rows_of(r, host, name); rows_next(r))
		if ((e = last_activity(a, number_of(r->col[2]), mk_strz(r->col[3]))) != NULL)
			mk_portable_put(out, e);
	put_push_devices(a, host, name);
	put_light_blocked(a, host, name);
	put_private(a, host, name);
	put_lists(a, host, name);
	put_waiting(host, name);
	put_markers(&tables.markers, host, name);
	put_tokens(a, host, name);
	put_prefs(a, host, name);
	put_archive(host, name);
	put_nodes(&tables.personal, host, name);
	/* Behind the nodes, as a displayed position (XEP-0490) among their items would change it. */
	put_inbox(host, name);
}

/* Writes the current user, from all of that user's rows in `users`. */
static void put_user(struct mk_arena *a, const char *host, const char *name)
{
	struct rows *users = &tables.users;
	struct mk_elem *tag = mk_elem_new(a, "user", NS_PIE);
	bool is_plain = *users->col[3] == '\0' && *users->col[4] == '\0';

	mk_elem_set(tag, "name", name);
	set_holder(tag, &holders_of_accounts, host, name);
	if (is_plain && *users->col[2] != '\0')
		set_password(tag, users->col[2]);
	out_host(host);
	out_user(tag);
	for (; !users->is_over && rows_compare(users, host, name) == 0; rows_next(users))
		if (strncmp(users->col[3], "==", 2) == 0)
			put_mongooseim_keys(a, users->col[3]);
		else if (!is_plain)
			put_ejabberd_keys(a, users);
	put_parts(a, host, name);
	out_user_end();
}

static void put_existing_user(struct mk_arena *a, const char *host, const char *name)
{
	struct mk_elem *tag = mk_elem_new(a, "user", NS_PIE);

	mk_elem_set(tag, "name", name);
	set_holder(tag, &holders_of_accounts, host, name);
	mk_elem_set(tag, MK_PORTABLE_EXISTING, "true");
	out_host(host);
	out_user(tag);
	put_parts(a, host, name);
	out_user_end();
}

static void put_existing_room(struct mk_arena *a, const char *host, const char *name)
{
	out_host(host);
	room_begin_existing(mk_arena_printf(a, "%s@%s", name, host));
	put_said(host, name);
	room_end();
}

static void put_service(const char *host)
{
	out_host(host);
	service_begin(host);
	for (struct rows *r = &tables.nicknames; rows_of(r, host, ""); rows_next(r)) {
		struct mk_arena *a = mk_arena_new();

		put_nickname(a, r->col[2], r->col[3]);
		mk_arena_free(&a);
	}
	put_nodes(&tables.service, host, "");
	service_end();
}

/* Of the tables from first to last, the one whose row comes first; NULL: all have ended. */
static struct rows *next_table(struct rows *first, const struct rows *last)
{
	struct rows *next = NULL;

	for (struct rows *r = first; r <= last; r++)
		if (!r->is_over && (next == NULL || rows_compare(r, next->col[0], next->col[1]) < 0))
			next = r;
	return next;
}

static bool is_at_host(const struct rows *r, const char *host)
{
	return !r->is_over && strcmp(r->col[0], host) == 0;
}

static bool is_at(const struct rows *r, const char *host, const char *name)
{
	return !r->is_over && rows_compare(r, host, name) == 0;
}

static void leave_out(struct rows *first, const struct rows *last, const char *host, const char *name,
	const char *why)
{
	for (struct rows *r = first; r <= last; r++)
		for (; is_at(r, host, name); rows_next(r))
			out_left(why);
}

static void put_users(void)
{
	struct mk_buf listed = { 0 };      /* the last domain that had a row in `users` */

	for (struct rows *r; (r = next_table(&tables.users, &tables.personal.items)) != NULL; ) {
		struct mk_arena *a = mk_arena_new();
		const char *host = mk_arena_strdup(a, r->col[0]), *name = mk_arena_strdup(a, r->col[1]);

		if (is_at_host(&tables.users, host)) {
			mk_buf_clear(&listed);
			mk_buf_addz(&listed, host);
		}
		if (is_at(&tables.users, host, name))
			put_user(a, host, name);
		else if (strcmp(mk_buf_z(&listed), host) != 0 && *name != '\0')
			put_existing_user(a, host, name);
		leave_out(&tables.users, &tables.personal.items, host, name,
			"records that belong to no account");
		mk_arena_free(&a);
	}
	mk_buf_free(&listed);
}

static void put_rooms(void)
{
	struct mk_buf listed = { 0 };      /* the last domain that had a row in `rooms` or `light` */

	for (struct rows *r; (r = next_table(&tables.rooms, &tables.light_settings)) != NULL; ) {
		struct mk_arena *a = mk_arena_new();
		const char *host = mk_arena_strdup(a, r->col[0]), *name = mk_arena_strdup(a, r->col[1]);

		if (is_at_host(&tables.rooms, host) || is_at_host(&tables.light, host)) {
			mk_buf_clear(&listed);
			mk_buf_addz(&listed, host);
		}
		if (is_at(&tables.rooms, host, name))
			put_room();
		else if (is_at(&tables.light, host, name))
			put_light_room();
		else if (strcmp(mk_buf_z(&listed), host) != 0 && is_at(&tables.said, host, name))
			put_existing_room(a, host, name);
		leave_out(&tables.rooms, &tables.light_settings, host, name,
			"records that belong to no room");
		mk_arena_free(&a);
	}
	mk_buf_free(&listed);
}

static void put_services(void)
{
	for (struct rows *r; (r = next_table(&tables.nicknames, &tables.service.items)) != NULL; ) {
		struct mk_arena *a = mk_arena_new();
		const char *host = mk_arena_strdup(a, r->col[0]), *name = mk_arena_strdup(a, r->col[1]);

		/* Newer versions of ejabberd register nicknames with rooms, too. */
		if (strchr(host, '@') != NULL)
			leave_out(&tables.nicknames, &tables.nicknames, host, name,
				"nicknames that are registered with one room");
		else if (*name == '\0')
			put_service(host);
		leave_out(&tables.nicknames, &tables.service.items, host, name,
			"records that belong to no service");
		mk_arena_free(&a);
	}
}

void tables_begin(void)
{
	struct rows *all = (struct rows *)&tables.users;

	/* A table is empty unless a reader opens it. */
	for (size_t k = 0; k < TABLES; k++)
		all[k].is_over = true;
}

void tables_convert(void)
{
	put_users();
	put_rooms();
	put_services();
	holders_end();
}
