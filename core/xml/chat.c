/*
 * xml/chat.c - the JSON form of a message (meerkat/chat.h). No state; any thread
 *
 * Any client may have written the message, so each part may be missing or malformed. A part that can't be
 * read is left out, and its fallback then stays in the text.
 */
#include <meerkat/buf.h>
#include <meerkat/chat.h>
#include <meerkat/content.h>
#include <meerkat/svc/inbox.h>
#include <meerkat/tombstone.h>

#include <stdio.h>
#include <strings.h>
#include "base/ban.h"

#define RANGES_MAX 64 /* of fallback text; further ones stay in the text */

static struct mk_json *text_or_null(struct mk_str s)
{
	return s.n != 0 ? mk_json_new_text(s) : mk_json_new_null();
}

static void put_text(struct mk_json *o, const char *key, const char *text)
{
	mk_json_put(o, key, text_or_null(mk_strz(text)));
}

static const char *child_id(const struct mk_elem *message, const char *name, const char *xmlns)
{
	const struct mk_elem *e = mk_elem_child(message, name, xmlns);

	return e != NULL ? mk_elem_attr_nonempty(e, "id") : NULL;
}

/* ---- files and data -------------------------------------------------------------------------- */

bool mk_chat_is_file_url(const char *url)
{
	return url != NULL && (strncasecmp(url, "https://", 8) == 0 || strncasecmp(url, "http://", 7) == 0) &&
		strpbrk(url, " \t\r\n") == NULL;
}

static struct mk_str file_field(const struct mk_elem *file, const char *name)
{
	return file != NULL ? mk_elem_child_text(file, name, MK_NS_FILE_METADATA) : MK_STR_NONE;
}

/* file may be NULL. */
static void add_file(struct mk_json *files, const char *url, const struct mk_elem *file)
{
	struct mk_json *o;
	int64_t size;

	if (!mk_chat_is_file_url(url))
		return;
	o = mk_json_object();
	put_text(o, "url", url);
	mk_json_put(o, "name", text_or_null(file_field(file, "name")));
	mk_json_put(o, "type", text_or_null(file_field(file, "media-type")));
	mk_json_put(o, "size",
		mk_parse_int(file_field(file, "size"), 0, INT64_MAX, &size) == 0 ? mk_json_new_int(size)
										 : mk_json_new_null());
	mk_json_put(files, NULL, o);
}

/* Links (XEP-0066) beside shared files only repeat them for older apps. */
static struct mk_json *files_of(const struct mk_elem *message)
{
	struct mk_json *files = mk_json_array();
	const struct mk_elem *c, *source;

	for (c = mk_elem_first(message); c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, "file-sharing", MK_NS_FILE_SHARING) &&
			(source = mk_elem_child(c, "sources", MK_NS_FILE_SHARING)) != NULL &&
			(source = mk_elem_child(source, "url-data", MK_NS_URL_DATA)) != NULL)
			add_file(files, mk_elem_attr(source, "target"),
				mk_elem_child(c, "file", MK_NS_FILE_METADATA));
	if (mk_json_count(files) != 0)
		return files;
	for (c = mk_elem_first(message); c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, "x", MK_NS_FILE_LINK))
			add_file(files, mk_elem_child_text(c, "url", MK_NS_FILE_LINK).p, NULL);
	return files;
}

/* An object, or NULL. */
static struct mk_json *data_of(const struct mk_elem *message)
{
	const struct mk_elem *payload = mk_elem_child(message, "payload", MK_NS_JSON_PAYLOAD);
	struct mk_json *data = NULL;

	if (payload != NULL &&
		mk_json_read(mk_elem_child_text(payload, "json", MK_NS_JSON), NULL, &data) == 0 &&
		mk_json_type_of(data) != MK_JSON_OBJECT)
		mk_json_free(&data);
	return data;
}

/* ---- the text -------------------------------------------------------------------------------- */

struct content {
	const char *reply_to;
	struct mk_json *data, *files;
	bool is_encrypted;
};

/* Code points of the body, the end excluded (XEP-0426). */
struct range {
	int64_t start, end;
};

static bool is_understood(const struct content *c, const char *xmlns)
{
	if (mk_streq(xmlns, MK_NS_FILE_SHARING) || mk_streq(xmlns, MK_NS_FILE_LINK))
		return mk_json_count(c->files) != 0;
	return mk_streq(xmlns, MK_NS_REPLY) ? c->reply_to != NULL
					    : mk_streq(xmlns, MK_NS_JSON_PAYLOAD) && c->data != NULL;
}

/* The parts of the body that only stand in for what the form has in other fields (XEP-0428). */
static size_t find_fallbacks(const struct mk_elem *message, const struct content *c, struct range *out)
{
	const struct range whole = { 0, INT64_MAX };
	size_t n = 0;

	for (const struct mk_elem *f = mk_elem_first(message); f != NULL; f = mk_elem_next(f)) {
		if (!mk_elem_is(f, "fallback", MK_NS_FALLBACK) || !is_understood(c, mk_elem_attr(f, "for")))
			continue;
		if (mk_elem_first(f) == NULL && n < RANGES_MAX)
			out[n++] = whole;
		for (const struct mk_elem *b = mk_elem_first(f); b != NULL && n < RANGES_MAX;
			b = mk_elem_next(b)) {
			const struct mk_str start = mk_strz(mk_elem_attr(b, "start"));
			const struct mk_str end = mk_strz(mk_elem_attr(b, "end"));

			out[n] = whole;
			n += mk_elem_is(b, "body", MK_NS_FALLBACK) &&
				(start.n + end.n == 0 ||
					(mk_parse_int(start, 0, INT64_MAX, &out[n].start) == 0 &&
						mk_parse_int(end, 0, INT64_MAX, &out[n].end) == 0));
		}
	}
	return n;
}

static struct mk_json *text_of(const struct mk_elem *message, const struct content *c)
{
	const struct mk_str body = mk_elem_child_text(message, "body", mk_elem_xmlns(message));
	struct range ranges[RANGES_MAX];
	const size_t n = find_fallbacks(message, c, ranges);
	struct mk_buf kept = { 0 };
	struct mk_json *text;
	int64_t at = -1;

	/* Older apps send a file as its URL alone. */
	if (c->is_encrypted ||
		(n == 0 && mk_str_eqz(body, mk_json_text(mk_json_get(mk_json_at(c->files, 0), "url"), ""))))
		return mk_json_new_null();
	if (n == 0)
		return text_or_null(body);
	for (size_t k = 0; k < body.n; k++) {
		size_t r = 0;

		at += (body.p[k] & 0xc0) != 0x80;
		while (r < n && (at < ranges[r].start || at >= ranges[r].end))
			r++;
		if (r == n)
			mk_buf_addc(&kept, body.p[k]);
	}
	text = text_or_null((struct mk_str){ kept.p, kept.n });
	mk_buf_free(&kept);
	return text;
}

/* ---- the kinds ------------------------------------------------------------------------------- */

/* Of a message or an edit. False if there is nothing to show. */
static bool put_content(struct mk_json *o, const struct mk_elem *message)
{
	const struct content c = { child_id(message, "reply", MK_NS_REPLY), data_of(message),
		files_of(message), mk_message_contains(message, MK_CONTENT_ENCRYPTED) };
	const bool is_deleted = mk_elem_child(message, "retracted", NULL) != NULL &&
		!mk_message_contains(message, MK_CONTENT_BODY | MK_CONTENT_FILE) && c.data == NULL;

	mk_json_put(o, "text", text_of(message, &c));
	put_text(o, "reply_to", c.reply_to);
	mk_json_put(o, "data", c.data != NULL ? c.data : mk_json_new_null());
	mk_json_put(o, "files", c.files);
	mk_json_put(o, "encrypted", mk_json_new_bool(c.is_encrypted));
	mk_json_put(o, "deleted", mk_json_new_bool(is_deleted));
	return mk_json_text(mk_json_get(o, "text"), NULL) != NULL || c.data != NULL ||
		mk_json_count(c.files) != 0 || c.is_encrypted || is_deleted;
}

void mk_chat_apply_edit(struct mk_json *message, const struct mk_json *edit)
{
	static const char *const content[] = { "text", "reply_to", "data", "files", "encrypted", "deleted" };

	for (size_t k = 0; k < sizeof content / sizeof *content; k++)
		if (mk_json_get(edit, content[k]) != NULL)
			mk_json_put(message, content[k], mk_json_share(mk_json_get(edit, content[k])));
}

static struct mk_json *reactions_of(const struct mk_elem *reactions)
{
	struct mk_json *all = mk_json_array();

	for (const struct mk_elem *e = mk_elem_first(reactions); e != NULL; e = mk_elem_next(e))
		if (mk_elem_is(e, "reaction", MK_NS_REACTIONS) && mk_elem_text(e).n != 0)
			mk_json_put(all, NULL, mk_json_new_text(mk_elem_text(e)));
	return all;
}

static struct mk_json *members_of(const struct mk_elem *changes)
{
	struct mk_json *all = mk_json_array();

	for (const struct mk_elem *e = mk_elem_first(changes); e != NULL; e = mk_elem_next(e)) {
		if (!mk_elem_is(e, "user", MK_NS_LIGHT_AFFILIATIONS))
			continue;
		struct mk_json *member = mk_json_object();

		mk_json_put(member, "jid", text_or_null(mk_elem_text(e)));
		put_text(member, "role", mk_elem_attr(e, "affiliation"));
		mk_json_put(all, NULL, member);
	}
	return all;
}

/* Adds the fields of the message's kind, and returns that; NULL if it has none. */
static const char *put_kind(struct mk_json *o, const struct mk_elem *message, bool is_from_room)
{
	const struct mk_elem *changes = mk_elem_child(message, "x", MK_NS_LIGHT_AFFILIATIONS);
	const char *target;

	if (is_from_room && changes != NULL) {
		mk_json_put(o, "members", members_of(changes));
		return "members";
	}
	if ((target = mk_retraction_target(message, NULL)) != NULL) {
		put_text(o, "target", target);
		return "delete";
	}
	if ((target = child_id(message, "reactions", MK_NS_REACTIONS)) != NULL) {
		put_text(o, "target", target);
		mk_json_put(o, "reactions",
			reactions_of(mk_elem_child(message, "reactions", MK_NS_REACTIONS)));
		return "reactions";
	}
	if ((target = child_id(message, "displayed", MK_NS_CHAT_MARKERS)) != NULL &&
		!mk_message_contains(message, MK_CONTENT_BODY)) {
		put_text(o, "target", target);
		return "read";
	}
	if ((target = child_id(message, "replace", MK_NS_CORRECTION)) != NULL)
		put_text(o, "target", target);
	if (!put_content(o, message))
		return NULL;
	return target != NULL ? "edit" : "message";
}

static struct mk_str bare_of(const char *address, struct mk_str otherwise)
{
	return address != NULL ? (struct mk_str){ address, strcspn(address, "/") } : otherwise;
}

/* Tombstones and archived notices lack the element; the id of their entry is the same. */
static const char *id_in_room(const struct mk_elem *message, struct mk_str room, const char *cursor)
{
	for (const struct mk_elem *c = mk_elem_first(message); c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, "stanza-id", "urn:xmpp:sid:0") && mk_str_eqz(room, mk_elem_attr(c, "by")))
			return mk_elem_attr(c, "id");
	return cursor;
}

struct mk_json *mk_chat_json(const struct mk_elem *message, struct mk_str account, int64_t uid)
{
	const char *type = mk_elem_attr(message, "type"), *from = mk_elem_attr(message, "from");
	const char *client_id = mk_elem_attr_nonempty(message, "id"), *id, *kind;
	const bool is_group = mk_streq(type, "groupchat");
	struct mk_str author = bare_of(from, account), chat = author;
	char cursor[24], time[32];
	struct mk_json *o;

	if (mk_streq(type, "error") || mk_streq(type, "headline"))
		return NULL;
	snprintf(cursor, sizeof cursor, "%lld", (long long)uid);
	mk_time_format(time, mk_uid_time(uid));
	id = client_id != NULL ? client_id : cursor;
	if (from == NULL || mk_str_eq(author, account)) {
		chat = bare_of(mk_elem_attr(message, "to"), account);
		id = is_group ? NULL : id;
	} else if (is_group) {
		author = from[chat.n] == '/' ? mk_strz(from + chat.n + 1) : MK_STR_NONE;
		id = id_in_room(message, chat, cursor);
	}
	o = mk_json_object();
	put_text(o, "kind", NULL); /* so that it comes first */
	put_text(o, "id", id);
	put_text(o, "client_id", client_id != NULL ? client_id : id);
	put_text(o, "cursor", cursor);
	mk_json_put(o, "chat", text_or_null(chat));
	put_text(o, "type", is_group ? "group" : "direct");
	mk_json_put(o, "from", text_or_null(author));
	put_text(o, "time", time);
	if ((kind = put_kind(o, message, is_group && author.n == 0)) != NULL)
		put_text(o, "kind", kind);
	else
		mk_json_free(&o);
	return o;
}
