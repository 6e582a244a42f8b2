/*
 * chat/compose.c - turns a command's arguments into the children of a stanza
 *
 * For messages it is the reverse of mk_chat_json. They have a body for apps that know none of the
 * extensions, in which XEP-0428 marks what only stands in for those. In the command's job.
 */
#include "chat.h"

#include <meerkat/buf.h>
#include <meerkat/utf8.h>

#include "../lib/json-members/json_members.h"

#define DATA_TYPE "urn:meerkat:chat:data"
#define FILES_MAX 10
#define REACTIONS_MAX 20
#define REACTION_BYTES 64
#define REPORT_BYTES 4096 /* what `blocking` keeps */
#define MUTE_MAX 2000000000

/* ---- arguments ------------------------------------------------------------------------------- */

/* The writer would replace the others by U+FFFD. text may be NULL. */
static bool fits_xml(const char *text)
{
	for (const unsigned char *p = (const unsigned char *)text; p != NULL && *p != '\0'; p++)
		if ((*p < ' ' && *p != '\t' && *p != '\n' && *p != '\r') ||
			(p[0] == 0xef && p[1] == 0xbf && p[2] >= 0xbe))
			return false;
	return true;
}

static int refuse_characters(struct mk_cmd *c, const char *name)
{
	return mk_cmd_fail(c, -MK_EINVAL, "'%s' has a control character, which a message can't carry", name);
}

int check_characters(struct mk_cmd *c)
{
	static const char *const names[] = { "text", "data", "reply_to", "id", "client_id", "node",
		"cursor" };

	for (size_t k = 0; k < sizeof names / sizeof *names; k++)
		if (!fits_xml(mk_cmd_arg(c, names[k])))
			return refuse_characters(c, names[k]);
	return 0;
}

/* *out stays NULL if the argument was left out. The caller frees it. */
static int json_arg(struct mk_cmd *c, const char *name, enum mk_json_type type, struct mk_json **out)
{
	const char *text = mk_cmd_arg(c, name);

	if (text == NULL || (mk_json_read(mk_strz(text), NULL, out) == 0 && mk_json_type_of(*out) == type))
		return 0;
	return mk_cmd_fail(c, -MK_EINVAL, "'%s' must be a JSON %s", name,
		type == MK_JSON_ARRAY ? "array" : "object");
}

/* ---- files ----------------------------------------------------------------------------------- */

struct file_check {
	struct mk_cmd *cmd;
	int err;
};

static bool check_field(void *check, const char *key, const struct mk_json *value)
{
	const bool is_null = mk_json_type_of(value) == MK_JSON_NULL;
	const char *text = mk_json_text(value, NULL);
	struct file_check *f = check;

	if (mk_streq(key, "size")) {
		if (!is_null && mk_json_int(value, -1) < 0)
			f->err = mk_cmd_fail(f->cmd, -MK_EINVAL,
				"the size of a file must be a number of bytes");
	} else if (!mk_streq(key, "url") && !mk_streq(key, "name") && !mk_streq(key, "type")) {
		f->err = mk_cmd_fail(f->cmd, -MK_EINVAL, "a file has no field '%s'", key);
	} else if (text == NULL && !is_null) {
		f->err = mk_cmd_fail(f->cmd, -MK_EINVAL, "the %s of a file must be text", key);
	} else if (!fits_xml(text)) {
		f->err = refuse_characters(f->cmd, key);
	}
	return f->err == 0;
}

static int check_files(struct mk_cmd *c, const struct mk_json *files)
{
	if (mk_json_count(files) > FILES_MAX)
		return mk_cmd_fail(c, -MK_ELIMIT, "a message can have %d files", FILES_MAX);
	for (size_t k = 0; k < mk_json_count(files); k++) {
		struct file_check check = { c, 0 };

		mk_json_each(mk_json_at(files, k), check_field, &check);
		if (check.err < 0)
			return check.err;
		if (!mk_chat_is_file_url(json_optional_at(mk_json_at(files, k), "url")))
			return mk_cmd_fail(c, -MK_EINVAL,
				"each file needs a 'url' with http or https, without spaces");
	}
	return 0;
}

static void add_if_given(struct mk_elem *parent, const char *name, const char *text)
{
	if (text != NULL)
		mk_elem_add_text(parent, name, NULL, mk_strz(text));
}

static void add_file(struct mk_stanza *s, const struct mk_json *file, size_t number)
{
	struct mk_elem *root = mk_stanza_root(s),
		       *sharing = mk_elem_add(root, "file-sharing", MK_NS_FILE_SHARING);
	struct mk_elem *metadata = mk_elem_add(sharing, "file", MK_NS_FILE_METADATA);
	const struct mk_json *size = mk_json_get(file, "size");
	const char *url = json_optional_at(file, "url");

	mk_elem_set_int(sharing, "id", (int64_t)number);
	add_if_given(metadata, "media-type", json_optional_at(file, "type"));
	add_if_given(metadata, "name", json_optional_at(file, "name"));
	if (mk_json_type_of(size) == MK_JSON_INT)
		add_if_given(metadata, "size", mk_json_write(mk_stanza_arena(s), size).p);
	mk_elem_set(mk_elem_add(mk_elem_add(sharing, "sources", NULL), "url-data", MK_NS_URL_DATA), "target",
		url);
	add_if_given(mk_elem_add(root, "x", MK_NS_FILE_LINK), "url", url);
}

/* ---- content --------------------------------------------------------------------------------- */

/* Returns the child <body/>, which covers the whole body unless it gets a range. */
static struct mk_elem *add_fallback(struct mk_elem *message, const char *xmlns)
{
	struct mk_elem *fallback = mk_elem_add(message, "fallback", MK_NS_FALLBACK);

	mk_elem_set(fallback, "for", xmlns);
	return mk_elem_add(fallback, "body", NULL);
}

/* The body is the text, and then a line for each file. */
static void add_text_and_files(struct mk_stanza *s, struct mk_str text, const struct mk_json *files)
{
	struct mk_buf body = { 0 };

	if (text.n != 0)
		mk_buf_add(&body, text.p, text.n);
	for (size_t k = 0; k < mk_json_count(files); k++)
		mk_buf_printf(&body, "%s%s", body.n != 0 ? "\n" : "",
			json_optional_at(mk_json_at(files, k), "url"));
	add_if_given(mk_stanza_root(s), "body", mk_buf_z(&body));
	for (size_t k = 0; k < mk_json_count(files); k++)
		add_file(s, mk_json_at(files, k), k + 1);
	if (mk_json_count(files) != 0) {
		struct mk_elem *range = add_fallback(mk_stanza_root(s), MK_NS_FILE_SHARING);

		mk_elem_set_int(range, "start", (int64_t)mk_utf8_count(text));
		mk_elem_set_int(range, "end", (int64_t)mk_utf8_count((struct mk_str){ body.p, body.n }));
	}
	mk_buf_free(&body);
}

static int add_parts(struct mk_cmd *c, struct mk_stanza *s, const struct mk_json *files,
	const struct mk_json *data)
{
	const struct mk_str text = mk_strz(mk_cmd_arg(c, "text"));
	const bool is_data_alone = text.n == 0 && mk_json_count(files) == 0;
	const char *reply_to = mk_cmd_arg(c, "reply_to");
	struct mk_elem *root = mk_stanza_root(s);

	if (is_data_alone && data == NULL)
		return mk_cmd_fail(c, -MK_EINVAL, "a message needs text, files or data");
	if (mk_streq(reply_to, ""))
		return mk_cmd_fail(c, -MK_EINVAL, "'reply_to' is empty");
	add_text_and_files(s, is_data_alone ? MK_STR("This app cannot show this message.") : text, files);
	if (reply_to != NULL)
		mk_elem_set(mk_elem_add(root, "reply", MK_NS_REPLY), "id", reply_to);
	if (data != NULL) {
		struct mk_elem *payload = mk_elem_add(root, "payload", MK_NS_JSON_PAYLOAD);

		mk_elem_set(payload, "datatype", DATA_TYPE);
		mk_elem_add_text(payload, "json", MK_NS_JSON, mk_json_write(mk_stanza_arena(s), data));
	}
	if (is_data_alone)
		add_fallback(root, MK_NS_JSON_PAYLOAD);
	return 0;
}

static int add_content(struct mk_cmd *c, struct mk_stanza *s)
{
	struct mk_json *files = NULL, *data = NULL;
	int r;

	if ((r = json_arg(c, "files", MK_JSON_ARRAY, &files)) == 0 && (r = check_files(c, files)) == 0 &&
		(r = json_arg(c, "data", MK_JSON_OBJECT, &data)) == 0)
		r = add_parts(c, s, files, data);
	mk_json_free(&files);
	mk_json_free(&data);
	return r;
}

/* ---- messages -------------------------------------------------------------------------------- */

/* An element that names the message in the argument `id`. */
static struct mk_elem *add_target(struct mk_cmd *c, struct mk_stanza *s, const char *name, const char *xmlns)
{
	struct mk_elem *e = mk_elem_add(mk_stanza_root(s), name, xmlns);

	mk_elem_set(e, "id", mk_cmd_arg(c, "id"));
	return e;
}

int compose_message(struct mk_cmd *c, struct mk_stanza *s)
{
	const int r = add_content(c, s);

	mk_elem_add(mk_stanza_root(s), "markable", MK_NS_CHAT_MARKERS);
	if (mk_cmd_flag(c, "automatic"))
		mk_elem_add(mk_stanza_root(s), "automatic", MK_NS_AUTOMATIC);
	return r;
}

int compose_edit(struct mk_cmd *c, struct mk_stanza *s)
{
	const int r = add_content(c, s);

	add_target(c, s, "replace", MK_NS_CORRECTION);
	return r;
}

int compose_deletion(struct mk_cmd *c, struct mk_stanza *s)
{
	add_if_given(mk_stanza_root(s), "body", "This message was deleted.");
	add_target(c, s, "retract", NS_RETRACT);
	add_fallback(mk_stanza_root(s), NS_RETRACT);
	return 0;
}

int compose_marker(struct mk_cmd *c, struct mk_stanza *s)
{
	add_target(c, s, "displayed", MK_NS_CHAT_MARKERS);
	return 0;
}

int compose_reactions(struct mk_cmd *c, struct mk_stanza *s)
{
	struct mk_elem *reactions = add_target(c, s, "reactions", MK_NS_REACTIONS);
	struct mk_json *all = NULL;
	int r = json_arg(c, "reactions", MK_JSON_ARRAY, &all);

	if (r == 0 && mk_json_count(all) > REACTIONS_MAX)
		r = mk_cmd_fail(c, -MK_ELIMIT, "a user can have %d reactions to a message", REACTIONS_MAX);
	for (size_t k = 0; r == 0 && k < mk_json_count(all); k++) {
		const char *one = mk_json_text(mk_json_at(all, k), "");

		if (*one == '\0' || strlen(one) > REACTION_BYTES || !fits_xml(one))
			r = mk_cmd_fail(c, -MK_EINVAL, "each reaction must be a text of 1 to %d bytes",
				REACTION_BYTES);
		else
			add_if_given(reactions, "reaction", one);
	}
	mk_json_free(&all);
	return r;
}

/* ---- requests -------------------------------------------------------------------------------- */

int compose_settings(struct mk_cmd *c, struct mk_stanza *s)
{
	struct mk_elem *query = mk_elem_add(mk_stanza_root(s), "query", NS_CONVERSATION);
	const int64_t seconds = mk_cmd_arg_int(c, "mute", INT64_MIN);

	mk_elem_set(query, "jid", mk_cmd_arg(c, "with"));
	add_if_given(query, "box", mk_cmd_arg(c, "box"));
	if (seconds == INT64_MIN)
		return mk_elem_first(query) != NULL ? 0 : mk_cmd_fail(c, -MK_EINVAL, "give 'mute' or 'box'");
	if (seconds < 0 || seconds > MUTE_MAX)
		return mk_cmd_fail(c, -MK_EINVAL, "'mute' must be from 0 to %d seconds", MUTE_MAX);
	add_if_given(query, "mute", mk_arena_printf(mk_stanza_arena(s), "%d", (int)seconds));
	return 0;
}

int compose_positions(struct mk_cmd *c, struct mk_stanza *s)
{
	mk_elem_set(mk_elem_add(mk_stanza_root(s), "query", NS_POSITIONS), "peer", mk_cmd_arg(c, "with"));
	return 0;
}

int compose_blocklist(struct mk_cmd *, struct mk_stanza *s)
{
	mk_elem_add(mk_stanza_root(s), "blocklist", NS_BLOCKING);
	return 0;
}

static struct mk_elem *add_item(struct mk_cmd *c, struct mk_stanza *s, const char *action)
{
	struct mk_elem *item = mk_elem_add(mk_elem_add(mk_stanza_root(s), action, NS_BLOCKING), "item", NULL);

	mk_elem_set(item, "jid", mk_cmd_arg(c, "blocked"));
	return item;
}

static int add_report(struct mk_cmd *c, struct mk_elem *parent, const char *reason)
{
	struct mk_elem *report = mk_elem_add(parent, "report", NS_REPORTING);
	const char *text = mk_cmd_arg(c, "text");

	if (mk_strz(text).n > REPORT_BYTES)
		return mk_cmd_fail(c, -MK_ELIMIT, "the text of a report can have %d bytes", REPORT_BYTES);
	mk_elem_setf(report, "reason", "urn:xmpp:reporting:%s", reason);
	add_if_given(report, "text", text);
	return 0;
}

int compose_block(struct mk_cmd *c, struct mk_stanza *s)
{
	struct mk_elem *item = add_item(c, s, "block");

	if (mk_cmd_arg(c, "report") != NULL)
		return add_report(c, item, mk_cmd_arg(c, "report"));
	return mk_cmd_arg(c, "text") == NULL ? 0 : mk_cmd_fail(c, -MK_EINVAL, "'text' needs 'report'");
}

/* In a group, `blocking` takes the author from the message. */
int compose_report(struct mk_cmd *c, struct mk_stanza *s)
{
	const bool is_group = mk_claim_writes_to_accounts(mk_cmd_arg_jid(c, "with"));
	const int r = add_report(c, mk_stanza_root(s), mk_cmd_arg(c, "reason"));
	struct mk_elem *report = mk_elem_first(mk_stanza_root(s));
	struct mk_elem *id = mk_elem_add(report, "stanza-id", "urn:xmpp:sid:0");

	mk_elem_set(id, "by", mk_cmd_arg(c, is_group ? "with" : "user"));
	mk_elem_set(id, "id", mk_cmd_arg(c, "cursor"));
	if (!is_group)
		mk_elem_add_text(report, "jid", "urn:xmpp:jid:0", mk_strz(mk_cmd_arg(c, "with")));
	return r;
}

int compose_unblock(struct mk_cmd *c, struct mk_stanza *s)
{
	add_item(c, s, "unblock");
	return 0;
}

struct options {
	struct mk_elem *form;
	bool is_valid;
};

static bool add_option(void *options, const char *key, const struct mk_json *value)
{
	const char *text = mk_json_text(value, NULL);
	struct options *o = options;

	o->is_valid = text != NULL && fits_xml(key) && fits_xml(text);
	if (o->is_valid)
		mk_form_add_field(o->form, key, NULL, NULL, text);
	return o->is_valid;
}

int compose_push(struct mk_cmd *c, struct mk_stanza *s)
{
	struct mk_elem *enable = mk_elem_add(mk_stanza_root(s), "enable", NS_PUSH);
	struct mk_json *given = NULL;
	struct options o = { NULL, true };
	int r = json_arg(c, "options", MK_JSON_OBJECT, &given);

	mk_elem_set(enable, "jid", mk_cmd_arg(c, "service"));
	mk_elem_set(enable, "node", mk_cmd_arg(c, "node"));
	if (!mk_cmd_flag(c, "shared"))
		mk_elem_add(enable, "exclusive", "urn:meerkat:push:0");
	if (r == 0 && given != NULL) {
		o.form = mk_form_add(enable, "submit", "http://jabber.org/protocol/pubsub#publish-options");
		mk_json_each(given, add_option, &o);
	}
	mk_json_free(&given);
	return o.is_valid ? r
			  : mk_cmd_fail(c, -MK_EINVAL, "each option must be text without control characters");
}
