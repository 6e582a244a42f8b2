/*
 * convert/room.c - rooms of other servers, as the requests that would make them
 *
 * XEP-0227 does not cover rooms, so they are written beside the accounts as <room jid='...'/>, see
 * meerkat/svc/portable.h.
 */
#include "convert.h"

#include <stdio.h>

#include "base/ban.h"

#define NS_MUC "http://jabber.org/protocol/muc"
#define PEOPLE 1000                    /* in one list                           */

static struct {
	struct mk_arena *arena;
	const char *jid;
	struct mk_elem *form, *people; /* people NULL: both are written         */
	uint32_t n;
	bool is_open;                  /* the room's <archive/> is open         */
	bool has_captcha, has_quiet_visitors;      /* rules that a stricter one replaces */
} room;

static void begin(const char *jid, bool is_existing)
{
	struct mk_elem *tag;

	room.arena = mk_arena_new();
	room.jid = mk_arena_strdup(room.arena, jid);
	room.n = 0;
	room.is_open = room.has_captcha = room.has_quiet_visitors = false;
	tag = mk_elem_new(room.arena, "room", MK_NS_PORTABLE_ROOM);
	mk_elem_set(tag, "jid", jid);
	if (is_existing)
		mk_elem_set(tag, MK_PORTABLE_EXISTING, "true");
	const char *at = strchr(jid, '@');
	if (at != NULL)
		set_holder(tag, &holders_of_rooms, at + 1,
			mk_arena_strndup(room.arena, jid, (size_t)(at - jid)));
	out_user(tag);
	room.form = mk_form_add(mk_elem_new(room.arena, "form", ""), "submit", NS_MUC "#roomconfig");
	room.people = mk_elem_new(room.arena, "query", NS_MUC "#admin");
}

void room_begin(const char *jid)
{
	begin(jid, false);
}

void room_begin_existing(const char *jid)
{
	begin(jid, true);
}

/* ---- settings --------------------------------------------------------------------------------- */

/* The names of room options in ejabberd, MongooseIM and Prosody. */
static const struct { const char *name, *field; bool is_opposite; } options[] = {
	{ "title", "roomname", false }, { "name", "roomname", false },
	{ "description", "roomdesc", false }, { "lang", "lang", false }, { "language", "lang", false },
	{ "pubsub", "pubsub", false },
	{ "allow_change_subj", "changesubject", false }, { "changesubject", "changesubject", false },
	{ "allow_user_invites", "allowinvites", false }, { "allow_member_invites", "allowinvites", false },
	{ "allow_multiple_sessions", "allowmultisessions", false },
	{ "allow_visitor_nickchange", "allowvisitornickchange", false },
	{ "allow_visitor_status", "allowvisitorstatus", false },
	{ "allowpm", "allowpm", false }, { "max_users", "maxusers", false },
	{ "presence_broadcast", "presencebroadcast", false }, { "maygetmemberlist", "getmemberlist", false },
	{ "public", "publicroom", false }, { "hidden", "publicroom", true },
	{ "moderated", "moderatedroom", false }, { "members_only", "membersonly", false },
	{ "password", "roomsecret", false }, { "whois", "whois", false },
	{ "mam", "enablelogging", false }, { "archiving", "enablelogging", false },
	{ "slow_mode_duration", "slow_mode_duration", false },
};

/* Settings that need no field: with this value a room behaves as it does here; NULL: with any. */
static const struct { const char *name, *value; } implied[] = {
	{ "persistent", NULL }, { "password_protected", NULL }, { "vcard_xupdate", NULL },
	{ "hibernation_time", NULL }, { "salt", NULL }, { "enable_hats", NULL },
	{ "subject", NULL }, { "subject_from", NULL }, { "subject_time", NULL },
	{ "allow_query_users", "true" }, { "allow_private_messages_from_visitors", "anyone" },
	{ "allow_voice_requests", "true" }, { "voice_request_min_interval", "1800" },
	{ "public_list", "true" }, { "logging", "false" }, { "captcha_protected", "false" },
	{ "allow_subscription", "false" },
};

static bool is_implied(const char *name, const char *value)
{
	for (size_t k = 0; k < sizeof implied / sizeof *implied; k++)
		if (strcmp(name, implied[k].name) == 0)
			return implied[k].value == NULL || strcmp(value, implied[k].value) == 0;
	return false;
}

static void add_field(const char *var, const char *value)
{
	struct mk_elem *field = mk_form_field(room.form, var);

	if (field == NULL)
		mk_form_add_field(room.form, var, NULL, NULL, value);
	else
		mk_form_add_value(field, mk_strz(value));
}

void room_option(const char *name, const char *value)
{
	bool is_true = strcmp(value, "true") == 0, is_bool = is_true || strcmp(value, "false") == 0;

	if (*value == '\0' || is_implied(name, value))
		return;
	for (size_t k = 0; k < sizeof options / sizeof *options; k++)
		if (strcmp(name, options[k].name) == 0) {
			/* A name, a description or a password may be the word "true". */
			bool is_text = !is_bool || strncmp(options[k].field, "room", 4) == 0;

			add_field(mk_arena_printf(room.arena, "muc#roomconfig_" "%s", options[k].field),
				is_text ? value : is_true != options[k].is_opposite ? "1" : "0");
			return;
		}
	if (strcmp(name, "members_by_default") == 0 && is_bool)
		add_field(name, is_true ? "1" : "0");
	else if (strcmp(name, "history_length") == 0)
		add_field("muc#maxhistoryfetch", value);
	else if (strcmp(name, "anonymous") == 0 && is_bool)
		add_field("muc#roomconfig_" "whois", is_true ? "moderators" : "anyone");
	else if (strcmp(name, "allow_private_messages") == 0 && is_bool)
		add_field("muc#roomconfig_" "allowpm", is_true ? "anyone" : "none");
	else if (strcmp(name, "captcha_protected") == 0)
		room.has_captcha = true;
	else if (strcmp(name, "allow_private_messages_from_visitors") == 0)
		room.has_quiet_visitors = true;
	else
		out_left(mk_arena_printf(room.arena, "values of the room setting %.64s",
			name_ok(name) ? name : "?"));
}

static void replace_field(const char *var, const char *value)
{
	struct mk_elem *field = mk_form_field(room.form, var);

	if (field != NULL)
		mk_elem_remove(room.form, field);
	add_field(var, value);
}

/* A rule that rooms don't have here becomes the next stricter one. */
static void tighten(void)
{
	struct mk_str private_messages = mk_form_value(room.form, "muc#roomconfig_" "allowpm", 0);

	if (room.has_captcha &&
	    !mk_str_eqz(mk_form_value(room.form, "muc#roomconfig_" "membersonly", 0), "1")) {
		replace_field("muc#roomconfig_" "membersonly", "1");
		out_left("CAPTCHAs of rooms; these rooms are for members only now");
	}
	if (room.has_quiet_visitors && (private_messages.n == 0 || mk_str_eqz(private_messages, "anyone"))) {
		replace_field("muc#roomconfig_" "allowpm", "participants");
		out_left("rules for the private messages of a room's visitors; they can send none now");
	}
}

void room_vcard(const struct mk_elem *vcard)
{
	mk_portable_put(out, vcard);
}

/* ---- people ------------------------------------------------------------------------------------- */

void room_person(const char *jid, const char *affiliation, const char *nick, const char *reason)
{
	struct mk_elem *item = mk_elem_add(room.people, "item", NULL);

	mk_elem_set(item, "jid", jid);
	mk_elem_set(item, "affiliation", affiliation);
	mk_elem_set(item, "nick", nick);
	if (reason != NULL && *reason != '\0')
		mk_elem_add_text(item, "reason", NULL, mk_strz(reason));
	if (++room.n % PEOPLE == 0) {
		mk_portable_put(out, room.people);
		room.people = mk_elem_new(room.arena, "query", NS_MUC "#admin");
	}
}

void room_subject(const char *text, const char *nick, int64_t wall_ms)
{
	struct mk_elem *e = mk_elem_new(room.arena, "message", "jabber:client");

	if (text == NULL || *text == '\0')
		return;
	mk_elem_set(e, "type", "groupchat");
	mk_elem_setf(e, "from", nick != NULL && *nick != '\0' ? "%s/%s" : "%s", room.jid, nick);
	mk_elem_add_text(e, "subject", NULL, mk_strz(text));
	if (wall_ms > 0)
		mk_delay_add(e, mk_strz(room.jid), wall_ms);
	mk_portable_put(out, e);
}

/* ---- what was said -------------------------------------------------------------------------------- */

static void put_settings(void)
{
	tighten();
	if (mk_elem_next(mk_elem_first(room.form)) != NULL)
		mk_portable_put(out, room.form);
	if (mk_elem_first(room.people) != NULL)
		mk_portable_put(out, room.people);
	room.people = NULL;
}

void room_said(const char *id, int64_t wall_ms, const char *nick, const char *author, struct mk_elem *message)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *x = mk_elem_child(message, "x", NS_MUC "#user"), *item;

	if (nick != NULL && *nick != '\0')
		mk_elem_setf(message, "from", "%s/%s", room.jid, nick);
	mk_elem_set(message, "to", NULL);
	if (author != NULL && *author != '\0' && (x == NULL || mk_elem_child(x, "item", NULL) == NULL)) {
		item = mk_elem_add(mk_elem_add(message, "x", NS_MUC "#user"), "item", NULL);
		mk_elem_set(item, "jid", author);
	}
	if (room.people != NULL)
		put_settings();
	if (!room.is_open)
		mk_portable_open(out, mk_elem_new(room.arena, "archive", NS_PIE "#mam"));
	room.is_open = true;
	put_result(a, id, wall_ms, message);
	mk_arena_free(&a);
}

void room_end(void)
{
	if (room.people != NULL)
		put_settings();
	if (room.is_open)
		mk_portable_close(out);
	out_user_end();
	mk_arena_free(&room.arena);
}
