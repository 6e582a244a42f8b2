/*
 * http-api/shapes.c - the exact types of chat entries and webhooks, for OpenAPI
 *
 * A command declares only flat fields that may be null. A shape with the name of a generated schema, such as
 * chat_list_item, replaces the types of the fields that it lists. The others become schemas of their own.
 * mk_chat_json and the plugin events write these forms, and test_openapi_chat.py compares them.
 */
#include "http-api.h"

/* clang-format off */
#define FIELDS(...) (const struct field[]){ __VA_ARGS__, { 0 } }
#define CONTENT "text reply_to data files encrypted deleted"

#define SENT_IDS FIELDS( \
	{ "client_id", "text", "The id that the request has named, or a new one." }, \
	{ "id", "text?", "The id by which others name it." })
#define NAMED \
	{ "name", "text?", "A person's name, or a group's title." }, \
	{ "picture", "text?", "The URL of a person's picture." }
#define OWN_PROFILE FIELDS({ "jid", "text", NULL }, NAMED, { "data", "object?", "The app's own." })
#define WITH_FILES FIELDS({ "files?", "NewFile[]", NULL })

#define WEBHOOK(kinds) \
	{ "event", kinds, NULL }, \
	{ "id", "text", "Shared by the events of one message. Drop repeats by the header webhook-id." }, \
	{ "time", "time", NULL }
#define ADDRESSED \
	{ "type", "chat|groupchat", NULL }, \
	{ "from_user_id", "text", "An XMPP address, which may have a resource." }, \
	{ "to_user_id", "text", "Likewise." }

const struct shape shapes[] = {
	{ "Entry", "A message, or a change to a chat. Skip kinds that you don't know.", FIELDS(
		{ "kind", "message|edit|delete|reactions|read|members|failed",
			"Decides which of the optional fields it has." },
		{ "id", "text", "The id by which others name it." },
		{ "client_id", "text", "The id that its sender gave it." },
		{ "cursor", "text", "Its place in the history, for the argument after." },
		{ "chat", "text", "The address of the other person, or of the group." },
		{ "type", "ChatType", NULL },
		{ "from", "text?", "The author; null for the group itself." },
		{ "time", "time", "When the server got it." },
		{ "target?", "text", "The client_id of the message for edit and failed, otherwise its id." },
		{ "text?", "text?", NULL },
		{ "reply_to?", "text?", "The id of the message that it answers." },
		{ "data?", "object?", "The app's own." },
		{ "files?", "Attachment[]", NULL },
		{ "encrypted?", "bool", NULL },
		{ "deleted?", "bool", NULL },
		{ "reactions?", "text[]", "All of the author's reactions to the target." },
		{ "members?", "MemberChange[]", NULL },
		{ "reason?", "text", "Why the target was refused, such as service-unavailable." }),
		(const struct variant[]){ { "message", CONTENT }, { "edit", "target " CONTENT },
			{ "delete", "target" }, { "reactions", "target reactions" }, { "read", "target" },
			{ "members", "members" }, { "failed", "target reason" }, { 0 } } },
	{ "Attachment", "A file of a message.", FIELDS(
		{ "url", "text", NULL },
		{ "name", "text?", NULL },
		{ "type", "text?", "Its media type." },
		{ "size", "int?", "In bytes." }), NULL },
	{ "NewFile", "A file to attach.", FIELDS(
		{ "url", "text", "With http or https." },
		{ "name?", "text?", NULL },
		{ "type?", "text?", "Its media type." },
		{ "size?", "int?", "In bytes." }), NULL },
	{ "MemberChange", "A user's new role in a group.", FIELDS(
		{ "jid", "text", NULL },
		{ "role", "owner|member|none", NULL }), NULL },
	{ "Typing", "Somebody has begun or stopped typing.", FIELDS(
		{ "chat", "text", "The address of the other person, or of the group." },
		{ "type", "ChatType", NULL },
		{ "from", "text", NULL },
		{ "typing", "bool", NULL }), NULL },
	{ "OnlineState", "Somebody has come or gone.", FIELDS(
		{ "jid", "text", NULL },
		{ "online", "bool", NULL }), NULL },
	{ "ChangedChat", "A chat whose title, data or settings have changed.", FIELDS(
		{ "chat", "text", "The address of the other person, or of the group." },
		{ "type", "ChatType", NULL }), NULL },
	{ "ChangedGroups", "What a resumed event stream knows of the user's groups.", FIELDS(
		{ "changed", "text[]", "Those that may have new entries." },
		{ "groups", "text[]", "All that she is in." }), NULL },

	{ "chat_list_result", NULL, FIELDS({ "items", "chat_list_item[]", NULL }), NULL },
	{ "chat_list_item", NULL, FIELDS(
		{ "chat", "text", "The address of the other person, or of the group." },
		{ "type", "ChatType", NULL },
		{ "unread", "int", NULL },
		{ "muted_until", "time?", NULL },
		{ "archived", "bool", NULL },
		{ "last", "Entry?", NULL }, NAMED), NULL },
	{ "chat_unread_result", NULL, FIELDS({ "chats", "int", NULL }, { "messages", "int", NULL }), NULL },
	{ "chat_history_result", NULL, FIELDS({ "items", "Entry[]", NULL }), NULL },
	{ "chat_search_result", NULL, FIELDS({ "items", "Entry[]", NULL }), NULL },
	{ "blocking_reports_item", NULL, FIELDS({ "message", "Entry?", NULL }), NULL },
	{ "chat_positions_result", NULL, FIELDS({ "items", "chat_positions_item[]", NULL }), NULL },
	{ "chat_positions_item", NULL, FIELDS(
		{ "from", "text", NULL },
		{ "target", "text", "The id of the entry up to which that person has read." },
		{ "time", "time", NULL }), NULL },
	{ "chat_send_request", NULL, WITH_FILES, NULL },
	{ "chat_edit_request", NULL, WITH_FILES, NULL },
	{ "chat_react_request", NULL, FIELDS({ "reactions", "text[]", NULL }), NULL },
	{ "chat_send_result", NULL, SENT_IDS, NULL },
	{ "chat_edit_result", NULL, SENT_IDS, NULL },
	{ "chat_delete_result", NULL, SENT_IDS, NULL },
	{ "chat_react_result", NULL, SENT_IDS, NULL },
	{ "chat_read_result", NULL, SENT_IDS, NULL },

	{ "account_put_result", NULL, FIELDS({ "jid", "text", NULL }, { "created", "bool", NULL }), NULL },
	{ "vcard_profile_result", NULL, OWN_PROFILE, NULL },
	{ "vcard_update_result", NULL, OWN_PROFILE, NULL },
	{ "vcard_lookup_result", NULL, FIELDS({ "jid", "text", NULL }, NAMED), NULL },
	{ "vcard_picture_result", NULL, FIELDS({ "put", "text", NULL }, { "get", "text", NULL }), NULL },
	{ "muc_light_start_request", NULL, FIELDS({ "members?", "text[]", NULL }), NULL },
	{ "muc_light_start_result", NULL, FIELDS({ "room", "text", NULL }), NULL },
	{ "muc_light_member_result", NULL, FIELDS(
		{ "affiliation", "owner|member", NULL },
		{ "name", "text", "The group's title." },
		{ "data", "object?", "The app's own." }), NULL },
	{ "muc_light_members_result", NULL, FIELDS({ "items", "muc_light_members_item[]", NULL }), NULL },
	{ "muc_light_members_item", NULL, FIELDS(
		{ "jid", "text", NULL },
		{ "affiliation", "owner|member", NULL }, NAMED), NULL },

	{ "ChatWebhook", "An entry was accepted for a user.", FIELDS(
		WEBHOOK("chat|members"), ADDRESSED,
		{ "online", "bool", "Whether that user had a client that was online." },
		{ "data", "Entry", NULL }), NULL },
	{ "TextWebhook", "A user has sent or got a message with a text.", FIELDS(
		WEBHOOK("sent|received|unacknowledged"), ADDRESSED,
		{ "message", "text", "Empty if it was deleted while the event waited." }), NULL },
	{ "SessionWebhook", "A client has come or gone.", FIELDS(
		WEBHOOK("online|offline"),
		{ "user_id", "text", "The client's full address." },
		{ "present", "bool", NULL }), NULL },
	{ "AccountWebhook", "An account was created or removed.", FIELDS(
		WEBHOOK("account"), { "data", "AccountChange", NULL }), NULL },
	{ "AccountChange", "What has happened to which account.", FIELDS(
		{ "kind", "created|removed", NULL },
		{ "jid", "text", NULL }), NULL },
	{ "ReportWebhook", "A user has reported abuse.", FIELDS(
		WEBHOOK("report"), { "data", "Report", NULL }), NULL },
	{ "Report", "Who reports whom.", FIELDS(
		{ "reporter", "text", NULL },
		{ "about", "text", NULL },
		{ "reason", "text", "Such as urn:xmpp:reporting:spam." },
		{ "text", "text", "May be empty." },
		{ "messages", "text", "The cursors that the reporter has named, with spaces between them." },
		{ "chat?", "text", "The author or the group, if the server has found the message." },
		{ "cursor?", "text", "That message's cursor in the reporter's history." }), NULL },
	{ 0 },
};
/* clang-format on */
