/*
 * muc/fields.h - the settings of a room. Its form, its row, its commands and its packing come from one table.
 */
#ifndef MUC_FIELDS_H
#define MUC_FIELDS_H

#include "rules.h"

enum allow_pm { PM_ANYONE, PM_PARTICIPANTS, PM_MODERATORS, PM_NONE };
enum whois { WHOIS_MODERATORS, WHOIS_ANYONE };

/* Bit of a role or affiliation in the sets below. */
#define ROLE_BIT(r) (1u << (r))
#define ALL_ROLES (ROLE_BIT(ROLE_VISITOR) | ROLE_BIT(ROLE_PARTICIPANT) | ROLE_BIT(ROLE_MODERATOR))

/*
 * The settings, in the order of the form. Each entry has the member of struct config and its kind, and ends
 * with struct field from `var` on.
 *
 * COLUMN also has the place, the name and the flags of a column of muc_room. MEMBER has no column of its own,
 * and VIEW is another field for the member of a later entry. Released places stay. A new column or packed
 * place comes last, and raises the version of the table (tables.c) or of the slot (slot.c).
 */
/* clang-format off */
#define ROOM_FIELDS(COLUMN, MEMBER, VIEW) \
	COLUMN(name, TEXT, 2, "name", MK_COL_NULL, "muc#roomconfig_roomname", "Natural-Language Room Name", \
		.packed = 1, .command = "name") \
	COLUMN(desc, TEXT, 3, "description", MK_COL_NULL, "muc#roomconfig_roomdesc", \
		"Short Description of Room", .packed = 2, .command = "description") \
	COLUMN(lang, LANG, 4, "lang", MK_COL_NULL, "muc#roomconfig_lang", \
		"Natural Language for Room Discussions", .packed = 3) \
	COLUMN(pubsub, TEXT, 5, "pubsub", MK_COL_NULL, "muc#roomconfig_pubsub", \
		"XMPP URI of Associated Publish-Subscribe Node", .packed = 4) \
	COLUMN(is_logged, BOOL, 13, "logged", 0, "muc#roomconfig_enablelogging", \
		"Keep the Discussion in the Room's Archive?", .packed = 10, .command = "archived", \
		.needs = NEEDS_ARCHIVE) \
	COLUMN(occupants_set_subject, BOOL, 14, "occupants_set_subject", 0, "muc#roomconfig_changesubject", \
		"Allow Occupants to Change Subject?", .packed = 13) \
	COLUMN(members_invite, BOOL, 15, "members_invite", 0, "muc#roomconfig_allowinvites", \
		"Allow Members to Invite Others?", .packed = 14) \
	/* Of one user under one nickname. MongooseIM has this name for it. */ \
	COLUMN(several_clients, BOOL, 30, "several_clients", MK_COL_NULL, \
		"muc#roomconfig_allowmultisessions", "Allow Users to Enter with Several Clients?", \
		.packed = 12, .if_absent = 1) \
	COLUMN(visitors_change_nick, BOOL, 16, "visitors_change_nick", 0, \
		"muc#roomconfig_allowvisitornickchange", "Allow Visitors to Change Their Nicknames?", \
		.packed = 15) \
	COLUMN(visitors_send_status, BOOL, 17, "visitors_send_status", 0, \
		"muc#roomconfig_allowvisitorstatus", "Allow Visitors to Send Status Texts?", .packed = 16) \
	COLUMN(allow_pm, CHOICE, 18, "allow_pm", 0, "muc#roomconfig_allowpm", \
		"Who Can Send Private Messages?", .packed = 20, .words = pm_words) \
	COLUMN(max_users, USERS, 7, "max_users", 0, "muc#roomconfig_maxusers", \
		"Maximum Number of Occupants", .packed = 17) \
	COLUMN(broadcast, ROLES, 20, "broadcast", 0, "muc#roomconfig_presencebroadcast", \
		"Roles for which Presence is Broadcasted", .packed = 22) \
	COLUMN(get_members, ROLES, 21, "get_members", 0, "muc#roomconfig_getmemberlist", \
		"Roles that May Retrieve Member List", .packed = 23) \
	COLUMN(is_public, BOOL, 10, "is_public", MK_COL_INDEX, "muc#roomconfig_publicroom", \
		"Make Room Publicly Searchable?", .packed = 7, .command = "public") \
	MEMBER(is_persistent, BOOL, "muc#roomconfig_persistentroom", "Make Room Persistent?", .packed = 6, \
		.command = "persistent") \
	COLUMN(is_moderated, BOOL, 12, "moderated", 0, "muc#roomconfig_moderatedroom", \
		"Make Room Moderated?", .packed = 9, .command = "moderated") \
	/* ejabberd and MongooseIM have this name for it. */ \
	COLUMN(strangers_speak, BOOL, 29, "strangers_speak", MK_COL_NULL, "members_by_default", \
		"Let Everybody Who Enters a Moderated Room Speak?", .packed = 11) \
	COLUMN(is_members_only, BOOL, 11, "members_only", 0, "muc#roomconfig_membersonly", \
		"Make Room Members-Only?", .packed = 8, .command = "members_only") \
	MEMBER(admits_servers, BOOL, "allow_other_servers", \
		"Admit Anybody from Other Servers, Even If the Room Is Not Listed?") \
	MEMBER(admits_domains, BOOL, "allow_other_domains", \
		"Admit the Users of This Server's Other Domains?") \
	VIEW(password, PROTECTED, "muc#roomconfig_passwordprotectedroom", "Password Required to Enter?", \
		.command = "password") \
	COLUMN(password, SECRET, 6, "password", MK_COL_NULL, "muc#roomconfig_roomsecret", "Password", \
		.packed = 5) \
	COLUMN(whois, CHOICE, 19, "whois", 0, "muc#roomconfig_whois", "Who May Discover Real JIDs?", \
		.packed = 21, .words = whois_words, .command = "shows_addresses") \
	COLUMN(history, NUMBER, 8, "history", 0, "muc#maxhistoryfetch", \
		"Maximum Number of History Messages Returned by Room", .packed = 18) \
	/* XEP-0500; 0 is off. */ \
	COLUMN(slow_mode_s, NUMBER, 9, "slow_mode", 0, "muc#roomconfig_slow_mode_duration", "Slow Mode", \
		.packed = 19) \
	MEMBER(lists_occupants, BOOL, "public_list", "Show Occupants to Those Outside?", \
		.needs = NEEDS_PUBLIC_LIST) \
	MEMBER(passes_requests, BOOL, "allow_query_users", "Pass Requests from One Occupant to Another?", \
		.needs = NEEDS_EXTRA_FIELDS)
/* clang-format on */
#define FIELD_SKIP(...)

enum field_kind {
	FIELD_TEXT,
	FIELD_LANG,      /* a tag of RFC 5646 */
	FIELD_SECRET,    /* the last kind of text */
	FIELD_PROTECTED, /* whether there is a SECRET */
	FIELD_BOOL,
	FIELD_USERS, /* a number from a list; 0 is as many as the service allows */
	FIELD_NUMBER,
	FIELD_CHOICE, /* an index of words */
	FIELD_ROLES,  /* ROLE_BITs */
};
/* A text is NULL if it is not set, else the config's own (mk_alloc). */
typedef char *field_TEXT, *field_LANG, *field_SECRET;
typedef bool field_BOOL;
typedef int64_t field_USERS, field_NUMBER;
typedef uint8_t field_CHOICE, field_ROLES;

#define FIELD_MEMBER(member, kind, ...) field_##kind member;
struct config {
	ROOM_FIELDS(FIELD_MEMBER, FIELD_MEMBER, FIELD_SKIP)
	/* No form has these. */
	int64_t password_id;        /* grows with each new password; 0: an older one */
	bool has_temporary_archive; /* not persistent, but an owner has enabled logging */
	bool was_anonymous;         /* its archive may have authors who were hidden */
	bool is_undecided;          /* admits_servers and admits_domains; see undecided.c */
	bool has_read_archive;      /* for that decision; not stored */
};
#define CONFIG_AT(member) offsetof(struct config, member)

enum { NEEDS_ARCHIVE = 1, NEEDS_PUBLIC_LIST = 2, NEEDS_EXTRA_FIELDS = 4 };
struct word {
	const char *word, *label;
};
struct field {
	size_t offset;
	enum field_kind kind;
	unsigned column;          /* 0: none */
	const char *var, *label;  /* of the form; var is NULL at the end of the table */
	unsigned packed;          /* its place in a packed room, from 1 on; 0: none of its own */
	const char *command;      /* its name in `muc info`, or NULL */
	unsigned needs;           /* without which it has no effect */
	const struct word *words; /* ended by NULL */
	int64_t if_absent;        /* in a row that is older than the column */
};
extern const struct field room_fields[];
extern const struct word pm_words[];

static inline bool field_is_text(const struct field *f)
{
	return f->kind <= FIELD_SECRET;
}
const char *field_text(const struct config *c, const struct field *f);
/* text.p NULL: none. */
void field_set_text(struct config *c, const struct field *f, struct mk_str text);
/* For all other kinds. */
int64_t field_number(const struct config *c, const struct field *f);
void field_set_number(struct config *c, const struct field *f, int64_t n);
/* The same as rows and packed rooms have it. */
int64_t field_stored(const struct config *c, const struct field *f);
void field_set_stored(struct config *c, const struct field *f, int64_t n);
/* NULL after the last. */
const struct field *field_packed_at(unsigned place);

/* Whether entering takes neither membership nor a password. */
static inline bool config_is_open(const struct config *c)
{
	return !c->is_members_only && c->password == NULL;
}

/* Deep; what to held before is not freed. */
void config_copy(struct config *to, const struct config *from);
/* Frees the texts, not c. */
void config_clear(struct config *c);
/* Sets a random password. With `password_url` it only marks the room as protected. */
void config_protect(struct config *c);
/* What a change means to those inside (10.2.1): status codes, ended by 0. Archiving is not
 * among them: it depends on more than the configuration (archive_tell). */
void config_changes(const struct config *from, const struct config *to, int codes_out[4]);

#endif
