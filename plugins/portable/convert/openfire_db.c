/*
 * convert/openfire_db.c - accounts, groups and rooms from a copy of Openfire's tables (sqlite.h)
 *
 * Times are milliseconds since 1970. The logs of rooms stay behind: Openfire shows only their last messages,
 * and an archive would show all of them to everybody who can enter.
 */
#include <stdlib.h>

#include "groups.h"
#include "sqlite.h"
#include "base/ban.h"

const char *const openfire_tables[] = { "ofProperty", "ofUser", "ofUserScram", "ofUserFlag", "ofRoster",
	"ofRosterGroups", "ofVCard", "ofPrivacyList", "ofOffline", "ofGroup", "ofGroupProp", "ofGroupUser",
	"ofMucService", "ofMucRoom", "ofMucAffiliation", "ofMucMember", "ofMucRoomRetiree", NULL };

#define NOW "strftime('%s') * 1000"
#define LOCKS "ofUserFlag WHERE name = 'lockout' AND (endTime = '' OR endTime + 0 > " NOW ")"
#define ESCAPED(text) "replace(replace(replace(" text ", '&', '&amp;'), '<', '&lt;'), '\"', '&quot;')"
#define EACH(r, select) for (sqlite_query(&(r), select); !(r).is_over; rows_next(&(r)))

static struct mk_arena *arena;

/* Of the last row, or "". */
static const char *value_of(const char *column, const char *from)
{
	const char *value = "";
	struct rows r;

	EACH(r, mk_arena_printf(arena, "SELECT '', %s FROM %s", column, from))
		value = mk_arena_strdup(arena, r.col[1]);
	return value;
}

static void leave_out(const char *from, const char *what)
{
	out_left_many(strtoul(value_of("count(*)", from), NULL, 10), what);
}

static bool has_table(const char *name)
{
	return *value_of("name", mk_arena_printf(arena, "sqlite_master WHERE name LIKE '%s'", name)) != '\0';
}

/* With another provider, such as LDAP, Openfire ignores what its own tables still have. */
static bool is_in_database(const char *provider)
{
	const char *class = value_of("propValue",
		mk_arena_printf(arena, "ofProperty WHERE name = 'provider.%s.className'", provider));

	if (*class == '\0' || strstr(class, mk_arena_printf(arena, "openfire.%s.Default", provider)) != NULL)
		return true;
	out_left(mk_arena_printf(arena,
		"source outside the database, and all that it has: provider.%s.className", provider));
	return false;
}

/* ---- accounts ---- */

static void open_users(void)
{
	const char *from = has_table("ofUserScram") ? "ofUser LEFT JOIN ofUserScram USING (username)"
						    : "ofUser";
	const bool has_passwords = is_in_database("auth");

	if (!is_in_database("user")) {
		leave_out("ofUser", "rows of the table ofUser");
		return;
	}
	leave_out("ofUser WHERE name <> '' OR email <> ''",
		"names and email addresses of accounts; those in vCards are taken");
	if (!has_passwords) {
		sqlite_query(&tables.users, "SELECT '', username FROM ofUser ORDER BY 2");
		return;
	}
	leave_out(mk_arena_printf(arena, "%s WHERE encryptedPassword <> '' AND concat(storedKey) = ''", from),
		"passwords that are only encrypted; a login to Openfire with SCRAM adds their keys");
	/* Operators reset a password by writing it into the table, which leaves the former keys there. */
	sqlite_query(&tables.users,
		mk_arena_printf(arena,
			"SELECT '', username, storedKey, serverKey, salt, iterations FROM %s "
			"WHERE plainPassword = '' OR encryptedPassword <> '' "
			"UNION ALL SELECT '', username, plainPassword, '', '', '' FROM ofUser "
			"WHERE plainPassword <> '' AND encryptedPassword = '' ORDER BY 2",
			from));
}

static void open_accounts(void)
{
	open_users();
	is_in_database("lockout");
	leave_out(LOCKS " AND (endTime <> '' OR startTime + 0 > " NOW ")",
		"times at which locks begin or end; these accounts are suspended until 'account resume'");
	sqlite_query(&tables.suspended, "SELECT '', username, '' FROM " LOCKS " ORDER BY 2");
	sqlite_query(&tables.roster,
		"SELECT '', username, jid, nick, substr('NTFB', sub + 1, 1), "
		"substr('NOIB', 1 + (ask = 0) + 2 * (recv = 1), 1), group_concat(groupName, char(1)) "
		"FROM ofRoster LEFT JOIN ofRosterGroups USING (rosterID) "
		"WHERE sub <> -1 GROUP BY rosterID ORDER BY 2");
	sqlite_query(&tables.offline,
		"SELECT '', username, stanza, creationDate * 1000 FROM ofOffline "
		"ORDER BY 2, 4, messageID + 0");
	/* Privacy lists are stored as XML, too. */
	sqlite_query(&tables.vcards,
		"SELECT '', username, vcard FROM ofVCard UNION ALL "
		"SELECT '', username, concat('<query xmlns=\"jabber:iq:privacy\">', group_concat(list, ''), "
		"max(CASE isDefault WHEN 1 THEN '<default name=\"' || " ESCAPED(
			"name") " || '\"/>' END), "
				"'</query>') FROM ofPrivacyList GROUP BY username ORDER BY 2");
}

/* ---- groups ---- */

/* A group has affiliations under an address whose local part is its name in base32hex (RFC 4648 7). */
static char *local_part_of(const char *group)
{
	const size_t n = strlen(group), length = (n + 4) / 5 * 8;
	char *text = memset(mk_arena_alloc(arena, length + 1), '=', length);

	for (size_t bit = 0; bit < 8 * n; bit += 5) {
		const unsigned pair = (uint8_t)group[bit / 8] * 256u + (uint8_t)group[bit / 8 + 1];

		text[bit / 5] = "0123456789abcdefghijklmnopqrstuv"[pair >> (11 - bit % 8) & 31];
	}
	return text;
}

/* Also fills the table `member`, for rooms. */
static void read_groups(void)
{
	struct rows r;

	sqlite_run("CREATE TEMP TABLE member (local TEXT, jid TEXT)", NULL, 0);
	if (!is_in_database("group"))
		return;
	EACH(r,
		"SELECT '', groupName, "
		"max(CASE name WHEN 'sharedRoster.showInRoster' THEN propValue END), "
		"max(CASE name WHEN 'sharedRoster.displayName' THEN propValue END), "
		"max(CASE name WHEN 'sharedRoster.groupList' THEN propValue END) "
		"FROM ofGroup LEFT JOIN ofGroupProp USING (groupName) GROUP BY 2") {
		const bool is_public = mk_streq(r.col[2], "everybody");

		if (!is_public && !mk_streq(r.col[2], "onlyGroup")) {
			out_left("groups that are not displayed to their own members");
			continue;
		}
		groups_add(rows_domain, r.col[1], r.col[3], false);
		if (is_public || (*r.col[4] != '\0' && !mk_streq(r.col[4], r.col[1])))
			out_left("rules that show a group to others; only its members see it now");
	}
	EACH(r, "SELECT DISTINCT '', groupName, username FROM ofGroupUser") {
		char *jid = strchr(r.col[2], '@') != NULL
			? r.col[2]
			: mk_arena_printf(arena, "%s@%s", r.col[2], rows_domain);

		groups_add_member(rows_domain, r.col[1], jid);
		sqlite_insert("member", (char *[]){ local_part_of(r.col[1]), jid }, 2);
	}
}

/* ---- rooms ---- */

#define ROOMS "ofMucRoom r JOIN ofMucService USING (serviceID)"
/* rank: an index into `affiliations`. */
#define AFFILIATIONS                                                                                        \
	"(SELECT roomID, jid, CASE affiliation WHEN 10 THEN 0 WHEN 20 THEN 1 ELSE 2 END rank, '' nickname " \
	"FROM ofMucAffiliation UNION ALL SELECT roomID, jid, 3, nickname FROM ofMucMember)"

/* Of a user's own affiliation and those of her groups, Openfire takes the first in this order. */
static const char *const affiliations[] = { "owner", "admin", "outcast", "member" };
enum { SERVICE, NAME, IS_LOCKED, IS_MEMBERS_ONLY, ROLES, SUBJECT, FIRST_OPTION };
#define FLAG(condition) "CASE WHEN " condition " THEN 'true' ELSE 'false' END"
static const struct {
	const char *name, *value;
} options[] = {
	{ "name", "naturalName" },
	{ "description", "r.description" },
	{ "changesubject", FLAG("canChangeSubject") },
	{ "max_users", "CASE maxUsers WHEN 0 THEN 'none' ELSE maxUsers END" },
	{ "public", FLAG("publicRoom AND NOT isHidden AND NOT lockedDate") },
	{ "moderated", FLAG("moderated") },
	{ "members_by_default", "'false'" },
	{ "allow_member_invites", FLAG("canInvite") },
	{ "password", "roomPassword" },
	{ "anonymous", FLAG("NOT canDiscoverJID") },
	{ "archiving", FLAG("logEnabled") },
	{ "allowpm", "split_part('anyone participants moderators none', ' ', allowpm + 1)" },
	/* Rooms have none of these here, so room_option reports them. */
	{ "useReservedNick", "nullif(useReservedNick, '0')" },
	{ "canChangeNick", "nullif(canChangeNick, '1')" },
	{ "canRegister", "nullif(canRegister, '1')" },
};

/* Returns false if the room would let in somebody whom it kept out. */
static bool put_people(char *const *room, struct rows *people)
{
	const bool is_locked = *room[IS_LOCKED] == '1';
	bool has_all_bans = true;

	for (; rows_of(people, room[SERVICE], room[NAME]); rows_next(people)) {
		const char *affiliation = affiliations[*people->col[3] - '0'], *nick = people->col[4];
		const bool is_ban = mk_streq(affiliation, "outcast");

		if (strchr(people->col[2], '/') != NULL)
			has_all_bans &= !is_ban;
		else if (is_locked && !is_ban && !mk_streq(affiliation, "owner"))
			out_left("members and admins of locked rooms");
		else
			room_person(people->col[2], affiliation, *nick != '\0' ? nick : NULL, NULL);
	}
	return has_all_bans && !is_locked;
}

static void put_room(char *const *room, struct rows *people)
{
	static const char *const roles[] = { "visitor", "participant", "moderator" };
	const long shown = strtol(room[ROLES], NULL, 10);
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *message;

	out_host(mk_arena_printf(a, "%s.%s", room[SERVICE], rows_domain));
	room_begin(mk_arena_printf(a, "%s@%s.%s", room[NAME], room[SERVICE], rows_domain));
	for (size_t k = 0; k < sizeof options / sizeof *options; k++)
		room_option(options[k].name, room[FIRST_OPTION + k]);
	for (int k = 0; k < 3; k++)
		room_option("presence_broadcast", shown >> k & 1 ? roles[k] : "");
	room_option("presence_broadcast", shown == 0 ? "none" : "");
	const bool must_close = !put_people(room, people);

	out_left_many(must_close,
		"locks of rooms, or bans of unknown groups; these rooms are for members only now");
	room_option("members_only", must_close || *room[IS_MEMBERS_ONLY] == '1' ? "true" : "false");
	/* Since 5.1, the column has the message that set the subject. */
	if (strncmp(room[SUBJECT], "<message", 8) == 0 &&
		mk_elem_read(a, mk_strz(room[SUBJECT]), &message) == 0)
		room_subject(mk_elem_child_text(message, "subject", NULL).p, NULL, 0);
	else
		room_subject(room[SUBJECT], NULL, 0);
	room_end();
	mk_arena_free(&a);
}

static void put_rooms(void)
{
	const char *select =
		"SELECT subdomain, name, lockedDate + 0 > 0, membersOnly, rolesToBroadcast, subject";
	struct rows room, people;

	leave_out(AFFILIATIONS " WHERE jid LIKE '%/%'",
		"affiliations of groups with rooms; the members in the database have their own now");
	sqlite_query(&people,
		"SELECT subdomain, name, coalesce(m.jid, a.jid), min(rank), "
		"max(CASE WHEN m.jid IS NULL THEN nickname END) FROM " ROOMS " JOIN " AFFILIATIONS
		" a USING (roomID) LEFT JOIN member m ON a.jid LIKE '%/%' "
		"AND m.local = split_part(a.jid, '@', 1) GROUP BY 1, 2, 3 ORDER BY 1, 2");
	for (size_t k = 0; k < sizeof options / sizeof *options; k++)
		select = mk_arena_printf(arena, "%s, %s", select, options[k].value);
	EACH(room, mk_arena_printf(arena, "%s FROM " ROOMS " ORDER BY 1, 2", select))
		put_room(room.col, &people);
}

static void put_retired_rooms(void)
{
	struct rows r;

	sqlite_query(&r,
		"SELECT subdomain, '', name FROM ofMucRoomRetiree JOIN ofMucService USING (serviceID) "
		"ORDER BY 1");
	while (!r.is_over) {
		const char *label = mk_arena_strdup(arena, r.col[0]);
		const char *service = mk_arena_printf(arena, "%s.%s", label, rows_domain);

		out_host(service);
		service_begin(service);
		for (; rows_of(&r, label, ""); rows_next(&r)) {
			struct mk_elem *e = mk_elem_new(arena, "destroyed", MK_NS_PORTABLE_SERVICE);

			mk_elem_setf(e, "jid", "%s@%s", r.col[2], service);
			mk_portable_put(out, e);
		}
		service_end();
	}
}

void openfire_convert(const char *domain)
{
	arena = mk_arena_new();
	rows_domain = value_of("propValue", "ofProperty WHERE name = 'xmpp.domain'");
	if (*rows_domain == '\0' && domain == NULL)
		fail("this database does not tell whose accounts it has: name the domain behind it");
	if (*rows_domain == '\0')
		rows_domain = strchr(domain, '@') != NULL ? strchr(domain, '@') + 1 : domain;
	leave_out("ofProperty", "settings of the server, such as its administrators and who may connect");
	read_groups();
	tables_begin();
	open_accounts();
	tables_convert();
	put_rooms();
	if (has_table("ofMucRoomRetiree"))
		put_retired_rooms();
	rows_domain = "";
	mk_arena_free(&arena);
}
