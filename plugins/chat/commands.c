/*
 * chat/commands.c - meerkatctl chat ..., and the routes below /api/v1/accounts/{user}
 *
 * All names begin with "chat", because a token covers every command with its first word. They run on the
 * node that was asked, so that none of its threads waits for another node. When an account asks, they may run
 * on a worker, with st NULL.
 */
#include "chat.h"

#include <meerkat/address_state.h>
#include <meerkat/region.h>
#include <meerkat/rights.h>
#include <meerkat/send.h>
#include <meerkat/svc/send-guard.h>

#include "../lib/json-members/json_members.h"

#define ID_BYTES 128
#define SEARCH_BYTES 256
#define PAGE_ROWS 100
#define HISTORY_DEPTH 1000 /* entries for one page, with those that have no JSON form */

/* ---- whose chat, and with whom --------------------------------------------------------------- */

struct parties {
	const struct mk_jid *user, *with; /* with may be NULL */
	bool is_group, is_barred;
};

static bool ask_guard(struct mk_inst *giver, const void *fns, void *parties)
{
	struct parties *p = parties;

	p->is_barred = ((const struct mk_send_guard_svc *)fns)->stops_all(giver, p->user, p->with);
	return !p->is_barred;
}

static int read_parties(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct parties *p)
{
	const struct mk_jid *asker = mk_cmd_asked_by(c)->account;

	*p = (struct parties){ .user = mk_cmd_arg_jid(c, "user"), .with = mk_cmd_arg_jid(c, "with") };
	/* Who has logged in exists, also while storage is away. */
	if ((asker == NULL || !mk_jid_eq(asker, p->user)) && mk_cmd_arg_account(c, "user", st) == NULL)
		return -MK_ENOENT;
	const enum chat_type type = p->with != NULL ? chat_type_of(i, p->with) : CHAT_DIRECT;

	if (type == CHAT_UNSUPPORTED)
		return mk_cmd_fail(c, -MK_EINVAL,
			"'with' must be the bare address of a person or a MUC Light group");
	p->is_group = type == CHAT_GROUP;
	if (p->is_group && asker != NULL)
		mk_service_each(i, mk_jid_domain(p->user), MK_SEND_GUARD, 1, ask_guard, p);
	if (p->is_barred)
		return mk_cmd_fail(c, -MK_EPERM, "this server does not let you reach that group");
	return check_characters(c);
}

/* ---- stanzas --------------------------------------------------------------------------------- */

/* Takes s. */
static int pass_stanza(struct mk_inst *i, struct mk_cmd *c, const char *name, struct mk_stanza *s, int err)
{
	const char *excess = err == 0 ? mk_exceeded_limit(mk_stanza_elem(s)) : NULL;

	if (excess != NULL)
		err = mk_cmd_fail(c, -MK_ELIMIT, "%s", excess);
	if (err == 0)
		ask_for_command(i, c, mk_stanza_from(s), name, mk_stanza_write(mk_stanza_arena(s), s));
	mk_stanza_unref(&s);
	return err;
}

/* Administrators always learn that a recipient does not exist. Users do if XMPP tells them (send.c). */
static bool lacks_recipient(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *with)
{
	return mk_cmd_asked_by(c)->account == NULL && mk_domain_type(with) != NULL &&
		!mk_region_is_remote(with) && mk_address_has_owner(st, with) == 0;
}

static int send_message(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, compose_fn *compose)
{
	const char *id = mk_cmd_arg(c, "client_id");
	struct parties p;
	char new_id[32];
	int r = read_parties(i, c, st, &p);

	if (r < 0)
		return r;
	/* It must be usable in a path. */
	if (id != NULL &&
		(*id == '\0' || strlen(id) > ID_BYTES || strpbrk(id, "/\t\r\n") != NULL ||
			id[strspn(id, ".")] == '\0'))
		return mk_cmd_fail(c, -MK_EINVAL,
			"'client_id' must be a line of 1 to %d bytes without '/', and not only dots",
			ID_BYTES);
	if (mk_streq(mk_cmd_arg(c, "id"), ""))
		return mk_cmd_fail(c, -MK_EINVAL, "'id' is empty");
	/* What somebody has written before his account was removed can still be read. */
	if (compose != compose_marker && lacks_recipient(c, st, p.with))
		return mk_cmd_fail(c, -MK_ENOENT, "%s: no such account", mk_jid_full(p.with));
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, p.is_group ? "groupchat" : "chat", p.user, p.with);

	if (id == NULL)
		mk_token(new_id, sizeof new_id, 16);
	mk_stanza_set_id(s, id != NULL ? id : new_id);
	r = compose(c, s);
	mk_elem_add(mk_stanza_root(s), "store", "urn:xmpp:hints");
	return pass_stanza(i, c, id != NULL ? ASK_SEND_ONCE : ASK_SEND, s, r);
}

static int send_request(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const char *type,
	compose_fn *compose)
{
	struct parties p;
	const int r = read_parties(i, c, st, &p);

	if (r < 0)
		return r;
	struct mk_stanza *s = mk_stanza_new(MK_IQ, type, p.user, p.user);

	return pass_stanza(i, c, ASK_REQUEST, s, compose(c, s));
}

#define RUN(name, call)                                                                 \
	static int run_##name(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st) \
	{                                                                               \
		return call;                                                            \
	}
RUN(send, send_message(i, c, st, compose_message))
RUN(edit, send_message(i, c, st, compose_edit))
RUN(delete, send_message(i, c, st, compose_deletion))
RUN(react, send_message(i, c, st, compose_reactions))
RUN(read, send_message(i, c, st, compose_marker))
RUN(set, send_request(i, c, st, "set", compose_settings))
RUN(positions, send_request(i, c, st, "get", compose_positions))
RUN(blocks, send_request(i, c, st, "get", compose_blocklist))
RUN(block, send_request(i, c, st, "set", compose_block))
RUN(unblock, send_request(i, c, st, "set", compose_unblock))
RUN(report, send_request(i, c, st, "set", compose_report))
RUN(push, send_request(i, c, st, "set", compose_push))

/* ---- reading --------------------------------------------------------------------------------- */

static struct mk_arena *scratch(struct mk_store *st)
{
	return st != NULL ? mk_store_arena(st) : mk_turn_arena();
}

struct page {
	struct parties parties;
	int64_t limit, after;
};

static int read_page(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, struct page *out)
{
	const char *after = mk_cmd_arg(c, "after");

	*out = (struct page){ .limit = mk_cmd_arg_int(c, "limit", PAGE_ROWS) };
	if (out->limit < 1 || out->limit > PAGE_ROWS)
		return mk_cmd_fail(c, -MK_EINVAL, "the limit must be from 1 to %d", PAGE_ROWS);
	if (after != NULL && mk_parse_int(mk_strz(after), 1, INT64_MAX - 1, &out->after) < 0)
		return mk_cmd_fail(c, -MK_EINVAL, "'after' must be a cursor");
	return read_parties(i, c, st, &out->parties);
}

static int run_history(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const bool is_forward = mk_streq(mk_cmd_arg(c, "order"), "oldest");
	const bool counts_messages = mk_cmd_arg(c, "messages") != NULL;
	const int64_t messages = mk_cmd_arg_int(c, "messages", 0);
	struct mk_str question;
	struct page p;
	const int r = read_page(i, c, st, &p);

	if (r < 0)
		return r;
	if (counts_messages && (messages < 1 || messages > PAGE_ROWS))
		return mk_cmd_fail(c, -MK_EINVAL, "'messages' must be from 1 to %d", PAGE_ROWS);
	const struct history_query h = {
		.user = p.parties.user,
		.with = p.parties.with,
		.is_group = p.parties.is_group,
		.is_forward = is_forward,
		.after = is_forward ? p.after : 0,
		.before = is_forward ? 0 : p.after,
		.limit = counts_messages && mk_cmd_arg(c, "limit") == NULL ? HISTORY_DEPTH : p.limit,
		.messages = messages,
		.depth = HISTORY_DEPTH,
	};
	const struct mk_jid *owner = history_question(scratch(st), &h, &question);

	return ask_for_command(i, c, owner, ASK_HISTORY, question);
}

static int run_search(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const char *text = mk_cmd_arg(c, "text");
	struct page p;
	const int r = read_page(i, c, st, &p);

	if (r < 0)
		return r;
	if (*text == '\0' || strlen(text) > SEARCH_BYTES)
		return mk_cmd_fail(c, -MK_EINVAL, "'text' must have 1 to %d bytes", SEARCH_BYTES);
	const struct parties *of = &p.parties;
	struct mk_json *question = mk_json_object();

	put_text(question, "text", text);
	put_text(question, "other",
		of->with == NULL ? NULL : mk_jid_full(of->is_group ? of->user : of->with));
	mk_json_put(question, "is_group", mk_json_new_bool(of->is_group));
	mk_json_put(question, "limit", mk_json_new_int(p.limit));
	mk_json_put(question, "before", mk_json_new_int(p.after));
	return ask_for_command(i, c, of->is_group ? of->with : of->user, ASK_SEARCH,
		json_finish(scratch(st), &question));
}

static int run_list(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct page p;
	const int r = read_page(i, c, st, &p);

	if (r < 0)
		return r;
	return ask_for_command(i, c, p.parties.user, ASK_LIST,
		mk_strz(mk_arena_printf(scratch(st), "{\"limit\":%lld,\"before\":%lld}", (long long)p.limit,
			(long long)p.after)));
}

static int run_unread(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct parties p;
	const int r = read_parties(i, c, st, &p);

	return r < 0 ? r : ask_for_command(i, c, p.user, ASK_LIST, MK_STR("{}"));
}

/* ---- the event stream ------------------------------------------------------------------------ */

static int run_typing(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct parties p;
	const int r = read_parties(i, c, st, &p);

	if (r < 0)
		return r;
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, p.is_group ? "groupchat" : "chat", p.user, p.with);

	mk_elem_add(mk_stanza_root(s), mk_cmd_flag(c, "stopped") ? "paused" : "composing", NS_CHAT_STATES);
	return pass_stanza(i, c, ASK_TYPING, s, 0);
}

/* http-api then hands the request to stream.c. */
static int run_events(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	struct parties p;
	const int r = read_parties(i, c, st, &p);

	if (r == 0)
		mk_cmd_str(c, "user", mk_jid_full(p.user));
	return r;
}

/* ---- declarations ---------------------------------------------------------------------------- */

/* clang-format off */
#define SAID(type) ((type) | MK_ARG_PRIVATE)
#define USER { "user", MK_ARG_JID, false, "the bare JID of the account" }
#define CHAT USER, { "with", MK_ARG_JID | MK_ARG_ANYBODY, false, "a person, or a MUC Light group" }
#define MESSAGE CHAT, { "id", MK_ARG_TEXT, false, "the id of a message in that chat" }
#define CLIENT_ID { "client_id", MK_ARG_TEXT, true, "a unique id; a repeat with it is not sent again" }
#define CURSOR { "cursor", MK_ARG_TEXT, false, "the cursor of a message in her history of that chat" }
#define BLOCKED USER, { "blocked", MK_ARG_JID | MK_ARG_ANYBODY, false, "an address, or a whole domain" }
#define PAGE \
	{ "after", MK_ARG_TEXT, true, "continue behind this cursor" }, \
	{ "limit", MK_ARG_INT, true, "the largest number of lines, up to 100 (100)" }
#define CONTENT \
	{ "text", SAID(MK_ARG_TEXT), true, "the text" }, \
	{ "files", SAID(MK_ARG_LIST), true, "up to 10 objects with url, and optionally name, type, size" }, \
	{ "reply_to", MK_ARG_TEXT, true, "the id of the message that it answers" }, \
	{ "data", SAID(MK_ARG_OBJECT), true, "a JSON object of the app's own" }

static const struct mk_arg user_args[] = { USER, { 0 } };
static const struct mk_arg chat_args[] = { CHAT, { 0 } };
static const struct mk_arg list_args[] = { USER, PAGE, { 0 } };
static const struct mk_arg send_args[] = { CHAT, CONTENT, CLIENT_ID,
	{ "automatic", MK_ARG_FLAG, true, "a program sends it, so her unread messages stay unread" }, { 0 } };
static const struct mk_arg edit_args[] = { MESSAGE, CONTENT, CLIENT_ID, { 0 } };
static const struct mk_arg message_args[] = { MESSAGE, CLIENT_ID, { 0 } };
static const struct mk_arg unblock_args[] = { BLOCKED, { 0 } };
static const struct mk_arg history_args[] = { CHAT, PAGE,
	{ "order", MK_ARG_TEXT, true, "which come first (newest)" },
	{ "messages", MK_ARG_INT, true, "in place of a limit: up to 100 messages, and what lies between" },
	{ 0 } };
static const struct mk_arg react_args[] = { MESSAGE,
	{ "reactions", SAID(MK_ARG_LIST), false, "all of the user's emojis for it" }, CLIENT_ID, { 0 } };
static const struct mk_arg set_args[] = { CHAT,
	{ "mute", MK_ARG_INT, true, "send no pushes for so many seconds; 0 ends that" },
	{ "box", MK_ARG_TEXT, true, "archive it until its next message, or bring it back" }, { 0 } };
static const struct mk_arg typing_args[] = { CHAT,
	{ "stopped", MK_ARG_FLAG, true, "she no longer types" }, { 0 } };
static const struct mk_arg events_args[] = { USER,
	{ "after", MK_ARG_TEXT, true, "resume behind the event with this id" }, { 0 } };
static const struct mk_arg block_args[] = { BLOCKED,
	{ "report", MK_ARG_TEXT, true, "also report it to the operator" },
	{ "text", SAID(MK_ARG_TEXT), true, "what the report says" }, { 0 } };
static const struct mk_arg search_args[] = { USER,
	{ "text", SAID(MK_ARG_TEXT), false, "words, or their beginnings, which a message must all have" },
	{ "with", MK_ARG_JID | MK_ARG_ANYBODY, true, "only in the chat with this person or group" }, PAGE,
	{ 0 } };
static const struct mk_arg report_args[] = { CHAT, CURSOR,
	{ "reason", MK_ARG_TEXT, false, "what is wrong with it" },
	{ "text", SAID(MK_ARG_TEXT), true, "what the report says" }, { 0 } };
static const struct mk_arg remove_args[] = { USER,
	{ "with", MK_ARG_JID | MK_ARG_ANYBODY, false, "the message's author" }, CURSOR, { 0 } };
static const struct mk_arg push_args[] = { USER,
	{ "service", MK_ARG_JID | MK_ARG_ANYBODY, false, "the address of the push service" },
	{ "node", SAID(MK_ARG_TEXT), false, "the device's name at that service" },
	{ "options", SAID(MK_ARG_OBJECT), true, "texts by name, such as the device's token" },
	{ "shared", MK_ARG_FLAG, true, "other accounts keep their devices with this device_id" }, { 0 } };

static const struct mk_arg_values values[] = {
	{ "order", "newest|oldest", NULL, NULL },
	{ "box", "inbox|archive", NULL, NULL },
	{ "report", "spam|abuse", NULL, NULL },
	{ "reason", "spam|abuse", NULL, NULL },
	{ 0 },
};

#define COMMAND(verb, method, path, arguments, fields, text) \
	static const struct mk_command command_##verb = { \
		.size = sizeof(struct mk_command), .name = "chat " #verb, .doc = (text), \
		.rest = method " /accounts/{user}" path, .args = (arguments), .values = values, \
		.result = (fields), .run = run_##verb, .place = MK_CMD_HERE, \
		.who = MK_CMD_FOR_DOMAIN | MK_CMD_FOR_ACCOUNT | MK_CMD_UNLOGGED_FOR_ACCOUNT | \
			MK_CMD_INLINE_FOR_ACCOUNT }
#define IDS "client_id, id"

COMMAND(list, "GET", "/chats", list_args,
	"[chat, type, unread:int, muted_until, archived:bool, last:object, name, picture]",
	"Lists an account's chats, the latest first.");
COMMAND(unread, "GET", "/unread", user_args, "chats:int, messages:int",
	"Counts an account's unread messages, and the chats that have some.");
COMMAND(set, "PATCH", "/chats/{with}", set_args, NULL, "Mutes or archives a chat.");
COMMAND(history, "GET", "/chats/{with}/messages", history_args,
	"[kind, id, client_id, cursor, chat, type, from, time, target, text, reply_to, data:object, "
	"files:list, encrypted:bool, deleted:bool, reactions:list, members:list, reason]",
	"Lists the messages of a chat, and the changes to them.");
COMMAND(send, "POST", "/chats/{with}/messages", send_args, IDS, "Sends a message in an account's name.");
COMMAND(edit, "PUT", "/chats/{with}/messages/{id}", edit_args, IDS,
	"Replaces the whole content of one of the account's own messages.");
COMMAND(delete, "DELETE", "/chats/{with}/messages/{id}", message_args, IDS,
	"Deletes one of the account's own messages for everybody.");
COMMAND(react, "PUT", "/chats/{with}/messages/{id}/reactions", react_args, IDS,
	"Replaces an account's reactions to a message.");
COMMAND(read, "PUT", "/chats/{with}/read", message_args, IDS, "Marks a chat as read up to a message.");
COMMAND(positions, "GET", "/chats/{with}/read", chat_args, "[from, target, time]",
	"Lists how far each person has read a chat.");
COMMAND(typing, "PUT", "/chats/{with}/typing", typing_args, NULL, "Tells a chat that an account is typing.");
COMMAND(events, "GET", "/events", events_args, "user",
	"Streams an account's events over REST. In other ways, it only checks the right to do so.");
COMMAND(blocks, "GET", "/blocks", user_args, "[jid]", "Lists whom an account blocks.");
COMMAND(block, "PUT", "/blocks/{blocked}", block_args, NULL, "Adds an address to an account's block list.");
COMMAND(unblock, "DELETE", "/blocks/{blocked}", unblock_args, NULL,
	"Removes an address from an account's block list.");
COMMAND(push, "POST", "/push", push_args, NULL, "Registers a device for an account's push notifications.");
COMMAND(search, "GET", "/search", search_args,
	"[kind, id, client_id, cursor, chat, type, from, time, text, reply_to, data:object, files:list, "
	"encrypted:bool, deleted:bool]", "Finds messages in an account's chats, the newest first.");
COMMAND(report, "POST", "/chats/{with}/reports", report_args, NULL,
	"Reports a message to the operator, without blocking its author.");
static const struct mk_command command_remove = { .size = sizeof command_remove, .name = "chat remove",
	.doc = "Deletes a message that an account has got in a direct chat, also if its author is gone.",
	.rest = "DELETE /accounts/{user}/chats/{with}/received/{cursor}", .args = remove_args,
	.run = run_remove, .place = MK_CMD_HOME, .who = MK_CMD_FOR_DOMAIN };
/* clang-format on */

const struct mk_command *const chat_commands[] = { &command_typing, &command_events, &command_list,
	&command_unread, &command_set, &command_history, &command_send, &command_edit, &command_delete,
	&command_react, &command_read, &command_positions, &command_blocks, &command_block, &command_unblock,
	&command_push, &command_search, &command_report, &command_remove, NULL };
