/*
 * convert/unreadable.c - groups tables into parts, each of which is read whole or not at all
 *
 * Half a privacy list or a room without its bans would be less restricted than at the source.
 */
#include "unreadable.h"

#include <fnmatch.h>

#include "convert.h"
#include "base/ban.h"

#define PATTERNS 4

const struct source_part other_tables = { "a table that is not imported", "" };

/* A query may name the tables of several parts. The first of them is blamed. */
static const struct part {
	struct source_part part;
	const char *tables[PATTERNS];
	const char *followers[PATTERNS]; /* tables that make no sense without those */
} parts[] = {
	{ .part = { "the archive of accounts", "" }, .tables = { "mam_message" } },
	{ .part = { "the archive of rooms", "" }, .tables = { "mam_muc_message" } },
	{ .part = { "the archive", "" }, .tables = { "archive" } },
	{ .part = { "the table of read markers", "" }, .tables = { "smart_markers" } },
	{ .part = { "a table of rooms", "rooms" },
		.tables = { "muc_room*", "muc_light_rooms", "muc_light_occupants", "muc_light_config" },
		.followers = { "mam_muc_message", "smart_markers" } },
	{ .part = { "a table of contacts", "" }, .tables = { "rosterusers", "rostergroups" } },
	{ .part = { "a table of privacy lists", "" }, .tables = { "privacy_*" } },
	{ .part = { "a table of PubSub", "" }, .tables = { "pubsub_*" } },
	{ .part = { "a table of groups", "" }, .tables = { "sr_*" } },
	{ .part = { "the table of suspended users", "suspensions" }, .tables = { "blocklist" } },
	/* ejabberd keeps its bans there. */
	{ .part = { "the table of private data", "suspensions" }, .tables = { "private_storage" } },
	{ .part = { "the table of vCards", "" }, .tables = { "vcard" } },
	{ .part = { "the table of last activity", "" }, .tables = { "last" } },
	{ .part = { "the table of waiting messages", "" }, .tables = { "spool", "offline_message" } },
	{ .part = { "the table of push devices", "" }, .tables = { "push_session", "event_pusher_push_*" } },
	{ .part = { "the table of archive preferences", "" }, .tables = { "archive_prefs", "mam_config" } },
	{ .part = { "the table of inboxes", "" }, .tables = { "inbox" } },
	{ .part = { "the table of nicknames", "" }, .tables = { "muc_registered" } },
	{ .part = { "the table of MUC Light's blocks", "" }, .tables = { "muc_light_blocking" } },
	{ .part = { "a table of tokens", "" }, .tables = { "auth_token", "fast_auth_token" } },
};
#define PARTS (sizeof parts / sizeof *parts)

static bool matches(const char *const *patterns, const char *table)
{
	for (int k = 0; k < PATTERNS && patterns[k] != NULL; k++)
		if (fnmatch(patterns[k], table, 0) == 0)
			return true;
	return false;
}

static const struct part *first_part_behind(const char *select, const char *keyword, const struct part *first)
{
	for (const char *p = select; (p = strstr(p, keyword)) != NULL;) {
		p += strlen(keyword);
		char *table = mk_strndup(p, strcspn(p, " )"));

		for (const struct part *part = parts; part < first; part++)
			if (matches(part->tables, table))
				first = part;
		mk_free(table);
	}
	return first;
}

const struct source_part *part_of_query(const char *select)
{
	const struct part *first = first_part_behind(select, "JOIN ",
		first_part_behind(select, "FROM ", parts + PARTS));

	return first < parts + PARTS ? &first->part : NULL;
}

bool table_is_skipped(const char *table)
{
	for (const struct part *p = parts; p < parts + PARTS; p++)
		if (survey_skips(p->part.name) && (matches(p->tables, table) || matches(p->followers, table)))
			return true;
	return false;
}
