/*
 * muc/form.c - what can be set of a room, and the form it is set by
 *
 * One table has the fields; the form that is shown, what is taken from the one that
 * comes back, copies and comparisons all come from it.
 */
#include "form.h"

#include <ctype.h>
#include <stdio.h>
#include <meerkat/jid.h>

#define NS_VALIDATE "http://jabber.org/protocol/xdata-validate"

/* Members of a list that are more are no list a person wrote. */
#define JIDS_MAX 500
#define SLOW_MAX 86400         /* seconds                               */

enum kind {
	TEXT,                          /* char *                                */
	LANG,                          /* the same, a tag of RFC 5646           */
	SECRET,                        /* char *; goes with the boolean before it */
	PROTECTED,                     /* whether there is a SECRET             */
	BOOL,                          /* bool                                  */
	USERS,                         /* int64_t of a list; 0 is "none"       */
	NUMBER,                        /* int64_t                               */
	CHOICE,                        /* uint8_t: index of words               */
	ROLES,                         /* uint8_t: ROLE_BIT                     */
};
enum { NEEDS_ARCHIVE = 1, NEEDS_PUBLIC_LIST = 2, NEEDS_EXTRA_FIELDS = 4 };
struct word { const char *word, *label; };
struct field {
	const char *var, *label;
	enum kind kind;
	size_t offset;
	const struct word *words;
	unsigned flags;
};

static const struct word pm_words[] = {
	[PM_ANYONE] = { "anyone", "Anyone" },
	[PM_PARTICIPANTS] = { "participants", "Anyone with Voice" },
	[PM_MODERATORS] = { "moderators", "Moderators Only" },
	[PM_NONE] = { "none", "Nobody" },
	{ NULL, NULL }
};
static const struct word whois_words[] = {
	[WHOIS_MODERATORS] = { "moderators", "Moderators Only" },
	[WHOIS_ANYONE] = { "anyone", "Anyone" },
	{ NULL, NULL }
};
static const struct { enum role role; const char *label; } roles[] = {
	{ ROLE_MODERATOR, "Moderator" }, { ROLE_PARTICIPANT, "Participant" },
	{ ROLE_VISITOR, "Visitor" },
};
static const int64_t users_options[] = { 10, 20, 30, 50, 100, 200, 500, 1000, 5000, 20000 };

#define AT(member)  offsetof(struct config, member)
#define ROOM(name) "muc#roomconfig_" name
static const struct field fields[] = {
	{ ROOM("roomname"), "Natural-Language Room Name", TEXT, AT(name), NULL, 0 },
	{ ROOM("roomdesc"), "Short Description of Room", TEXT, AT(desc), NULL, 0 },
	{ ROOM("lang"), "Natural Language for Room Discussions", LANG, AT(lang), NULL, 0 },
	{ ROOM("pubsub"), "XMPP URI of Associated Publish-Subscribe Node", TEXT, AT(pubsub), NULL,
	  0 },
	{ ROOM("enablelogging"), "Keep the Discussion in the Room's Archive?", BOOL, AT(is_logged),
	  NULL, NEEDS_ARCHIVE },
	{ ROOM("changesubject"), "Allow Occupants to Change Subject?", BOOL, AT(occupants_set_subject),
	  NULL, 0 },
	{ ROOM("allowinvites"), "Allow Members to Invite Others?", BOOL, AT(members_invite), NULL,
	  0 },
	/* So MongooseIM names it. */
	{ ROOM("allowmultisessions"), "Allow Users to Enter with Several Clients?", BOOL,
	  AT(several_clients), NULL, 0 },
	{ ROOM("allowvisitornickchange"), "Allow Visitors to Change Their Nicknames?", BOOL,
	  AT(visitors_change_nick), NULL, 0 },
	{ ROOM("allowvisitorstatus"), "Allow Visitors to Send Status Texts?", BOOL,
	  AT(visitors_send_status), NULL, 0 },
	{ ROOM("allowpm"), "Who Can Send Private Messages?", CHOICE, AT(allow_pm), pm_words, 0 },
	{ ROOM("maxusers"), "Maximum Number of Occupants", USERS, AT(max_users), NULL, 0 },
	{ ROOM("presencebroadcast"), "Roles for which Presence is Broadcasted", ROLES,
	  AT(broadcast), NULL, 0 },
	{ ROOM("getmemberlist"), "Roles that May Retrieve Member List", ROLES, AT(get_members),
	  NULL, 0 },
	{ ROOM("publicroom"), "Make Room Publicly Searchable?", BOOL, AT(is_public), NULL, 0 },
	{ ROOM("persistentroom"), "Make Room Persistent?", BOOL, AT(is_persistent), NULL, 0 },
	{ ROOM("moderatedroom"), "Make Room Moderated?", BOOL, AT(is_moderated), NULL, 0 },
	/* So ejabberd and MongooseIM name it. */
	{ "members_by_default", "Let Everybody Who Enters a Moderated Room Speak?", BOOL,
	  AT(strangers_speak), NULL, 0 },
	{ ROOM("membersonly"), "Make Room Members-Only?", BOOL, AT(is_members_only), NULL, 0 },
	{ "allow_other_servers", "Admit Anybody from Other Servers, Even If the Room Is Not Listed?", BOOL,
	  AT(admits_servers), NULL, 0 },
	{ "allow_other_domains", "Admit the Users of This Server's Other Domains?", BOOL, AT(admits_domains),
	  NULL, 0 },
	{ ROOM("passwordprotectedroom"), "Password Required to Enter?", PROTECTED, AT(password),
	  NULL, 0 },
	{ ROOM("roomsecret"), "Password", SECRET, AT(password), NULL, 0 },
	{ ROOM("whois"), "Who May Discover Real JIDs?", CHOICE, AT(whois), whois_words, 0 },
	{ "muc#maxhistoryfetch", "Maximum Number of History Messages Returned by Room", NUMBER,
	  AT(history), NULL, 0 },
	{ ROOM("slow_mode_duration"), "Slow Mode", NUMBER, AT(slow_mode_s), NULL, 0 },
	{ "public_list", "Show Occupants to Those Outside?", BOOL, AT(lists_occupants), NULL,
	  NEEDS_PUBLIC_LIST },
	{ "allow_query_users", "Pass Requests from One Occupant to Another?", BOOL, AT(passes_requests), NULL,
	  NEEDS_EXTRA_FIELDS },
};
#define FIELDS     (sizeof fields / sizeof *fields)
#define VAR_ADMINS ROOM("roomadmins")
#define VAR_OWNERS ROOM("roomowners")
/* MongooseIM's boolean for allowpm. */
#define VAR_PRIVATE "allow_private_messages"
/* Two names of one setting; see apply_archiving. */
#define VAR_LOGGING   ROOM("enablelogging")
#define VAR_ARCHIVING ROOM("enablearchiving")
/* Hidden: what the form has shown. The room's settings are already the new ones if it is submitted twice. */
#define VAR_SHOWS_ARCHIVING "{urn:meerkat:muc}shows_archiving"
#define VAR_SHOWS_PASSWORD  "{urn:meerkat:muc}shows_password"
#define VAR_SHOWS_PRIVATE   "{urn:meerkat:muc}shows_private_messages"

static const char *lacking(unsigned needs, const struct config_limits *l)
{
	if ((needs & NEEDS_ARCHIVE) && !l->has_archive)
		return "the plugin mam";
	if ((needs & NEEDS_PUBLIC_LIST) && !l->has_public_list)
		return "the workaround muc.public-list";
	return (needs & NEEDS_EXTRA_FIELDS) && !l->has_extra_fields ? "the workaround muc.form" : NULL;
}

static bool is_offered(const struct field *f, const struct config_limits *l)
{
	return lacking(f->flags, l) == NULL;
}

static bool is_shown(const struct field *f, const struct config *c, const struct config_limits *l)
{
	const bool is_moot = l->is_always_open && l->is_for_app;

	if (f->offset == AT(admits_domains))
		return c->admits_domains && !is_moot;
	return f->offset == AT(admits_servers) ? !is_moot : is_offered(f, l);
}

static bool is_named(const char *var, const char *name)
{
	const char *prefix = strstr(var, ROOM("")) == var ? ROOM("") : "muc#";

	return mk_streq(var, name) || (strstr(var, prefix) == var && mk_streq(var + strlen(prefix), name));
}

struct form_field form_find(const char *name, const struct config_limits *l)
{
	if (is_named(VAR_ARCHIVING, name))
		name = VAR_LOGGING;
	for (const struct field *f = fields; f < fields + FIELDS; f++)
		if (is_named(f->var, name))
			return (struct form_field){ f->var, lacking(f->flags, l),
				.is_bool = f->kind == BOOL || f->kind == PROTECTED,
				.is_list = f->kind == ROLES };
	if (is_named(VAR_PRIVATE, name))
		return (struct form_field){ VAR_PRIVATE, lacking(NEEDS_EXTRA_FIELDS, l), .is_bool = true };
	if (is_named(VAR_ADMINS, name))
		return (struct form_field){ VAR_ADMINS, .is_list = true };
	return (struct form_field){ is_named(VAR_OWNERS, name) ? VAR_OWNERS : NULL, .is_list = true };
}

static char **text_of(const struct config *c, const struct field *f)
{
	return (char **)((char *)(uintptr_t)c + f->offset);
}
static bool *bool_of(const struct config *c, const struct field *f)
{
	return (bool *)((char *)(uintptr_t)c + f->offset);
}
static int64_t *number_of(const struct config *c, const struct field *f)
{
	return (int64_t *)(void *)((char *)(uintptr_t)c + f->offset);
}
static uint8_t *byte_of(const struct config *c, const struct field *f)
{
	return (uint8_t *)((char *)(uintptr_t)c + f->offset);
}

static bool has_text(const struct field *f)
{
	return f->kind == TEXT || f->kind == LANG || f->kind == SECRET;
}

static void set_text(char **at, struct mk_str v)
{
	mk_free(*at);
	*at = v.n != 0 ? mk_strndup(v.p, v.n) : NULL;
}

/* ---- the struct -------------------------------------------------------------------------- */

void config_copy(struct config *to, const struct config *from)
{
	*to = *from;
	for (size_t k = 0; k < FIELDS; k++)
		if (has_text(&fields[k]) && *text_of(from, &fields[k]) != NULL)
			*text_of(to, &fields[k]) = mk_strdup(*text_of(from, &fields[k]));
}

void config_clear(struct config *c)
{
	for (size_t k = 0; k < FIELDS; k++)
		if (has_text(&fields[k]))
			set_text(text_of(c, &fields[k]), MK_STR_NONE);
}

static bool is_same(const struct config *a, const struct config *b, const struct field *f)
{
	switch (f->kind) {
	case TEXT: case LANG: case SECRET: case PROTECTED:
		return mk_streq(*text_of(a, f), *text_of(b, f));
	case BOOL:
		return *bool_of(a, f) == *bool_of(b, f);
	case USERS: case NUMBER:
		return *number_of(a, f) == *number_of(b, f);
	default:
		return *byte_of(a, f) == *byte_of(b, f);
	}
}

void config_changes(const struct config *from, const struct config *to, int codes_out[4])
{
	unsigned n = 0;

	if (from->whois != to->whois)
		codes_out[n++] = to->whois == WHOIS_ANYONE ? 172 : 173;
	for (size_t k = 0; k < FIELDS; k++)
		if (fields[k].offset != AT(is_logged) && fields[k].offset != AT(whois) &&
		    !is_same(from, to, &fields[k])) {
			codes_out[n++] = 104;
			break;
		}
	codes_out[n] = 0;
}

void form_jids_clear(struct form_jids *j)
{
	for (uint32_t k = 0; k < j->n; k++)
		mk_jid_unref(&j->v[k]);
	mk_free(j->v);
	*j = (struct form_jids){ 0 };
}

/* ---- the form that is shown --------------------------------------------------------------- */

static const char *users_text(char out[24], int64_t n)
{
	if (n == 0)
		return "none";
	snprintf(out, 24, "%lld", (long long)n);
	return out;
}

static void build_users(struct mk_elem *x, const struct field *f, int64_t now, int64_t most)
{
	char text[24];
	struct mk_elem *e = mk_form_add_field(x, f->var, "list-single", f->label, users_text(text, now));
	bool is_listed = now == 0;

	for (size_t k = 0; k < sizeof users_options / sizeof *users_options; k++) {
		/* What is set is among the options, in its place. */
		if (!is_listed && now <= users_options[k]) {
			users_text(text, now);
			mk_form_add_option(e, text, text);
			is_listed = true;
			if (now == users_options[k])
				continue;
		}
		if (most == 0 || users_options[k] <= most) {
			users_text(text, users_options[k]);
			mk_form_add_option(e, text, text);
		}
	}
	if (!is_listed) {
		users_text(text, now);
		mk_form_add_option(e, text, text);
	}
	mk_form_add_option(e, "None", "none");
}

static void build_field(struct mk_elem *x, const struct field *f, const struct config *c)
{
	char text[24];
	struct mk_elem *e;

	switch (f->kind) {
	case TEXT: case LANG:
		mk_form_add_field(x, f->var, "text-single", f->label, *text_of(c, f));
		break;
	case SECRET:
		mk_form_add_field(x, f->var, "text-private", f->label, *text_of(c, f));
		break;
	case PROTECTED:
		mk_form_add_field(x, f->var, "boolean", f->label, *text_of(c, f) != NULL ? "1" : "0");
		e = mk_elem_add(x, "field", MK_NS_FORM);
		mk_elem_set(e, "type", "fixed");
		mk_form_add_value(e, MK_STR("If a password is required to enter this room, you must specify "
			"the password below."));
		break;
	case BOOL:
		mk_form_add_field(x, f->var, "boolean", f->label, *bool_of(c, f) ? "1" : "0");
		break;
	case NUMBER:
		snprintf(text, sizeof text, "%lld", (long long)*number_of(c, f));
		e = mk_form_add_field(x, f->var, "text-single", f->label, text);
		if (f->offset == AT(slow_mode_s)) {      /* XEP-0500 4.1          */
			struct mk_elem *v = mk_elem_add(e, "validate", NS_VALIDATE);
			mk_elem_set(v, "datatype", "xs:integer");
			v = mk_elem_add(v, "range", NS_VALIDATE);
			mk_elem_set(v, "min", "0");
			mk_elem_setf(v, "max", "%d", SLOW_MAX);
			mk_elem_add_text(e, "desc", MK_NS_FORM,
				MK_STR("Seconds between two messages of one user; 0 is off."));
		}
		break;
	case CHOICE:
		e = mk_form_add_field(x, f->var, "list-single", f->label,
			f->words[*byte_of(c, f)].word);
		for (const struct word *w = f->words; w->word != NULL; w++)
			mk_form_add_option(e, w->label, w->word);
		break;
	case ROLES:
		e = mk_form_add_field(x, f->var, "list-multi", f->label, NULL);
		for (size_t k = 0; k < sizeof roles / sizeof *roles; k++)
			if (*byte_of(c, f) & ROLE_BIT(roles[k].role))
				mk_form_add_value(e, mk_strz(role_name(roles[k].role)));
		for (size_t k = 0; k < sizeof roles / sizeof *roles; k++)
			mk_form_add_option(e, roles[k].label, role_name(roles[k].role));
		break;
	case USERS:
		break;
	}
}

static void build_archiving(struct mk_elem *x, const struct field *f, const struct config *c)
{
	const char *value = c->is_logged ? "1" : "0";

	mk_form_add_field(x, VAR_ARCHIVING, "boolean", f->label, value);
	mk_form_add_field(x, VAR_LOGGING, "boolean",
		"Logging (the Same Setting, but It Can't Turn Off a Private Room's Archive)", value);
	mk_form_add_field(x, VAR_SHOWS_ARCHIVING, "hidden", NULL, value);
}

static void build_jids(struct mk_elem *x, const struct config_limits *l, const char *var, const char *label,
	const char *explained, const struct form_jids *j)
{
	/* An app could not submit the form with such a list. */
	if (l->is_for_app && j->n > JIDS_MAX)
		return;
	struct mk_elem *e = mk_elem_add(x, "field", MK_NS_FORM);

	mk_elem_set(e, "type", "fixed");
	mk_form_add_value(e, mk_strz(explained));
	e = mk_form_add_field(x, var, "jid-multi", label, NULL);
	for (uint32_t k = 0; k < j->n; k++)
		mk_form_add_value(e, mk_strz(mk_jid_full(j->v[k])));
}

struct mk_elem *form_begin(struct mk_elem *parent, const char *title, const char *instructions,
	const char *form_type)
{
	struct mk_elem *x = mk_form_add(parent, "form", NULL);

	mk_elem_add_text(x, "title", MK_NS_FORM, mk_strz(title));
	mk_elem_add_text(x, "instructions", MK_NS_FORM, mk_strz(instructions));
	mk_form_add_field(x, "FORM_TYPE", "hidden", NULL, form_type);
	return x;
}

struct mk_elem *form_build(struct mk_elem *parent, const char *room, const struct config *c,
	const struct config_limits *l, const struct form_jids *admins,
	const struct form_jids *owners)
{
	char title[1100];              /* a localpart has 1023 bytes at most    */
	struct mk_elem *x;

	snprintf(title, sizeof title, "Configuration for \"%s\" Room", room);
	x = form_begin(parent, title,
		"Complete this form to modify the configuration of your room.", FORM_CONFIG);
	for (size_t k = 0; k < FIELDS; k++) {
		const struct field *f = &fields[k];
		if (!is_shown(f, c, l))
			continue;
		if (f->kind == USERS)
			build_users(x, f, *number_of(c, f), l->max_users);
		else if (f->offset == AT(is_logged) && l->is_for_app)
			build_archiving(x, f, c);
		else
			build_field(x, f, c);
	}
	if (l->may_miss_checkbox)
		mk_form_add_field(x, VAR_SHOWS_PASSWORD, "hidden", NULL, c->password != NULL ? "1" : "0");
	if (l->has_extra_fields && l->is_for_app)
		mk_form_add_field(x, VAR_SHOWS_PRIVATE, "hidden", NULL, c->allow_pm != PM_NONE ? "1" : "0");
	if (l->has_extra_fields)
		mk_form_add_field(x, VAR_PRIVATE, "boolean", "Allow Private Messages?",
			c->allow_pm != PM_NONE ? "1" : "0");
	build_jids(x, l, VAR_ADMINS, "Room Admins", "You may specify additional people who have admin "
		"status in the room. Please provide one Jabber ID per line.", admins);
	build_jids(x, l, VAR_OWNERS, "Room Owners", "You may specify additional owners for this room. "
		"Please provide one Jabber ID per line.", owners);
	return x;
}

void form_add_rights(struct mk_elem *x, const struct config *c)
{
	mk_form_add_field(x, ROOM("allowinvites"), "boolean", "Members may invite others",
		c->members_invite ? "1" : "0");
	mk_form_add_field(x, ROOM("allowpm"), "list-single", "Who may send private messages",
		pm_words[c->allow_pm].word);
}

/* ---- the form that comes back ---------------------------------------------------------------- */

static bool is_lang(struct mk_str v)
{
	for (size_t k = 0; k < v.n; k++)
		if (!isalnum((unsigned char)v.p[k]) && v.p[k] != '-')
			return false;
	return true;
}

static const char *apply_roles(const struct mk_elem *e, uint8_t *out)
{
	uint8_t bits = 0;
	enum role r;

	for (const struct mk_elem *v = mk_elem_first(e); v != NULL; v = mk_elem_next(v)) {
		if (!mk_elem_is(v, "value", MK_NS_FORM))
			continue;
		struct mk_str s = mk_elem_text(v);
		if (s.n == 0 || mk_str_eqz(s, "none"))
			continue;
		if (!role_parse(s.p, &r) || r == ROLE_NONE)
			return "a role must be moderator, participant or visitor";
		bits |= (uint8_t)ROLE_BIT(r);
	}
	*out = bits;
	return NULL;
}

static size_t longest(const struct field *f, const struct config_limits *l)
{
	switch (f->offset) {
	case AT(name): return (size_t)l->max_name;
	case AT(desc): return (size_t)l->max_desc;
	case AT(password): return (size_t)l->max_password;
	case AT(lang): return 35;
	default: return 1024;
	}
}

static const char *apply_number(struct mk_str v, int64_t min, int64_t max, int64_t *out)
{
	return mk_parse_int(v, min, max, out) < 0 ? "a number is out of range" : NULL;
}

/* What is wrong with it, or NULL. */
static const char *apply_field(const struct field *f, const struct mk_elem *e,
	const struct config_limits *l, struct config *c)
{
	struct mk_str v = mk_elem_child_text(e, "value", MK_NS_FORM);

	switch (f->kind) {
	case TEXT: case LANG: case SECRET:
		if (v.n > longest(f, l))
			return "a text is too long";
		if (f->kind == LANG && !is_lang(v))
			return "this is not a language tag";
		set_text(text_of(c, f), v);
		return NULL;
	case BOOL:
		return mk_form_bool(v, bool_of(c, f)) == 0 ? NULL : "a value must be 0 or 1";
	case USERS:
		if (v.n != 0 && !mk_str_eqz(v, "none") && !mk_str_eqz(v, "0"))
			return apply_number(v, 1, l->max_users != 0 ? l->max_users : INT32_MAX,
				number_of(c, f));
		*number_of(c, f) = 0;
		return NULL;
	case NUMBER:
		return apply_number(v, 0, f->offset == AT(history) ? l->max_history : SLOW_MAX,
			number_of(c, f));
	case CHOICE:
		for (uint8_t k = 0; f->words[k].word != NULL; k++)
			if (mk_str_eqz(v, f->words[k].word)) {
				*byte_of(c, f) = k;
				return NULL;
			}
		return "a value is not among the options";
	case ROLES:
		return apply_roles(e, byte_of(c, f));
	case PROTECTED:
		break;
	}
	return NULL;
}

static uint16_t apply_jids(const struct mk_elem *e, struct form_jids *out)
{
	uint32_t most = 0;

	out->is_given = true;
	for (const struct mk_elem *v = mk_elem_first(e); v != NULL; v = mk_elem_next(v))
		most += mk_elem_is(v, "value", MK_NS_FORM);
	if (most > JIDS_MAX)
		return MK_ERR_RESOURCE_CONSTRAINT;
	out->v = mk_alloc((most != 0 ? most : 1) * sizeof(struct mk_jid *));
	for (const struct mk_elem *v = mk_elem_first(e); v != NULL; v = mk_elem_next(v)) {
		struct mk_jid *j = NULL;
		if (!mk_elem_is(v, "value", MK_NS_FORM) || mk_elem_text(v).n == 0)
			continue;
		if (mk_jid_parse(mk_elem_text(v), &j) < 0)
			return MK_ERR_JID_MALFORMED;
		out->v[out->n++] = mk_jid_to_bare(j);
		mk_jid_unref(&j);
	}
	return 0;
}

void config_protect(struct config *c)
{
	char token[40];

	mk_token(token, sizeof token, 16);
	set_text(&c->password, mk_strz(token));
}

/* The value of a boolean field. An app may leave out any field, even a hidden one. */
static bool bool_or(const struct mk_elem *x, const char *var, bool otherwise)
{
	bool value;

	return mk_form_field(x, var) != NULL && mk_form_bool(mk_form_value(x, var, 0), &value) == 0 ? value
		: otherwise;
}

/* The boolean and the secret are two fields of one thing. Where only the secret is given, it
 * switches protection on, and, empty, off. */
static const char *apply_protection(const struct mk_elem *x, bool was_protected,
	const struct config_limits *l, struct config *c)
{
	bool is_protected = mk_form_field(x, ROOM("roomsecret")) != NULL ? c->password != NULL
	                                                                 : was_protected;

	if (mk_form_field(x, ROOM("passwordprotectedroom")) != NULL &&
	    mk_form_bool(mk_form_value(x, ROOM("passwordprotectedroom"), 0), &is_protected) < 0)
		return "a value must be 0 or 1";
	/* Apps submit the whole form, also if their user has typed a password and missed the checkbox. */
	if (l->may_miss_checkbox && !bool_or(x, VAR_SHOWS_PASSWORD, was_protected) && c->password != NULL)
		is_protected = true;
	if (is_protected && c->password == NULL && l->has_password_url)
		config_protect(c);
	if (is_protected && c->password == NULL)
		return "a password is missing";
	if (!is_protected)
		set_text(&c->password, MK_STR_NONE);
	return NULL;
}

/* With `password_url`, the checkbox alone protects a room. A new random password would be a change. */
static bool keeps_password(const struct mk_elem *x, const struct config_limits *l)
{
	return l->has_password_url && mk_form_value(x, ROOM("roomsecret"), 0).n == 0 &&
	       bool_or(x, ROOM("passwordprotectedroom"), false);
}

/* A form that comes back whole has allowpm too, so only a changed value counts. */
static const char *apply_private(const struct mk_elem *x, bool was_allowed, struct config *c)
{
	bool is_allowed = was_allowed;

	if (mk_form_field(x, VAR_PRIVATE) != NULL &&
	    mk_form_bool(mk_form_value(x, VAR_PRIVATE, 0), &is_allowed) < 0)
		return "a value must be 0 or 1";
	if (is_allowed != was_allowed && is_allowed != (c->allow_pm != PM_NONE))
		c->allow_pm = is_allowed ? PM_ANYONE : PM_NONE;
	return NULL;
}

static const struct mk_elem *submitted(const struct mk_elem *x, const char *var)
{
	const struct mk_elem *e = mk_streq(var, VAR_LOGGING) ? mk_form_field(x, VAR_ARCHIVING) : NULL;

	return e != NULL ? e : mk_form_field(x, var);
}

/*
 * If a form has both names of the setting, the changed one counts; without the hidden field that tells which,
 * enablearchiving does. Conversations and Monal take enablelogging for a public log, and clear it in each
 * private group.
 */
static const char *apply_archiving(const struct mk_elem *x, const struct config_limits *l, struct config *c)
{
	bool logs;

	if (!l->is_for_app || !l->has_archive || mk_form_field(x, VAR_LOGGING) == NULL ||
	    c->is_logged != bool_or(x, VAR_SHOWS_ARCHIVING, !c->is_logged))
		return NULL;
	if (mk_form_bool(mk_form_value(x, VAR_LOGGING, 0), &logs) < 0)
		return "a value must be 0 or 1";
	if (logs || config_is_open(c) || !l->keeps_private_archive)
		c->is_logged = logs;
	return NULL;
}

uint16_t form_apply(const struct mk_elem *x, const struct config_limits *l,
	struct config *c, struct form_jids *admins, struct form_jids *owners,
	const char **text_out)
{
	bool was_protected = c->password != NULL, had_private = c->allow_pm != PM_NONE;
	const struct mk_elem *e;
	uint16_t error = 0;

	if (mk_form_field(x, "FORM_TYPE") != NULL && !mk_form_is(x, FORM_CONFIG)) {
		*text_out = "this is not a room's configuration form";
		return MK_ERR_BAD_REQUEST;
	}
	for (size_t k = 0; k < FIELDS; k++) {
		const struct field *f = &fields[k];
		e = submitted(x, f->var);
		if (e == NULL || !is_offered(f, l) || (f->kind == SECRET && keeps_password(x, l)))
			continue;
		*text_out = apply_field(f, e, l, c);
		if (*text_out != NULL)
			return MK_ERR_NOT_ACCEPTABLE;
	}
	*text_out = apply_protection(x, was_protected, l, c);
	if (*text_out == NULL)
		*text_out = apply_archiving(x, l, c);
	if (*text_out == NULL && l->has_extra_fields)
		*text_out = apply_private(x, bool_or(x, VAR_SHOWS_PRIVATE, had_private), c);
	if (*text_out != NULL)
		return MK_ERR_NOT_ACCEPTABLE;
	/* The service's default for logging applies to persistent rooms only. */
	if (c->is_persistent)
		c->has_temporary_archive = false;
	else if (l->has_archive && c->is_logged && submitted(x, VAR_LOGGING) != NULL)
		c->has_temporary_archive = true;
	e = mk_form_field(x, VAR_ADMINS);
	if (e != NULL)
		error = apply_jids(e, admins);
	e = mk_form_field(x, VAR_OWNERS);
	if (error == 0 && e != NULL)
		error = apply_jids(e, owners);
	if (error != 0)
		*text_out = "the lists of admins and owners may contain only addresses";
	/* Movim returns both lists, but only one address of each. */
	if (l->may_cut_lists && admins->is_given && owners->is_given && admins->n <= 1 && owners->n <= 1) {
		admins->may_be_cut = admins->n == 1;
		owners->may_be_cut = owners->n == 1;
	}
	return error;
}
