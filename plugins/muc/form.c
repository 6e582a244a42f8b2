/*
 * muc/form.c - the form by which a room is configured; fields.h has its fields
 */
#include "form.h"

#include <ctype.h>
#include <stdio.h>
#include <meerkat/jid.h>

#define NS_VALIDATE "http://jabber.org/protocol/xdata-validate"

/* Members of a list that are more are no list a person wrote. */
#define JIDS_MAX 500
#define SLOW_MAX 86400         /* seconds                               */

static const struct { enum role role; const char *label; } roles[] = {
	{ ROLE_MODERATOR, "Moderator" }, { ROLE_PARTICIPANT, "Participant" },
	{ ROLE_VISITOR, "Visitor" },
};
static const int64_t users_options[] = { 10, 20, 30, 50, 100, 200, 500, 1000, 5000, 20000 };

#define ROOM(name) "muc#roomconfig_" name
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
	return lacking(f->needs, l) == NULL;
}

static bool is_shown(const struct field *f, const struct config *c, const struct config_limits *l)
{
	const bool is_moot = l->is_always_open && l->is_for_app;

	if (f->offset == CONFIG_AT(admits_domains))
		return c->admits_domains && !is_moot;
	return f->offset == CONFIG_AT(admits_servers) ? !is_moot : is_offered(f, l);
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
	for (const struct field *f = room_fields; f->var != NULL; f++)
		if (is_named(f->var, name))
			return (struct form_field){ f->var, lacking(f->needs, l),
				.is_bool = f->kind == FIELD_BOOL || f->kind == FIELD_PROTECTED,
				.is_list = f->kind == FIELD_ROLES };
	if (is_named(VAR_PRIVATE, name))
		return (struct form_field){ VAR_PRIVATE, lacking(NEEDS_EXTRA_FIELDS, l), .is_bool = true };
	if (is_named(VAR_ADMINS, name))
		return (struct form_field){ VAR_ADMINS, .is_list = true };
	return (struct form_field){ is_named(VAR_OWNERS, name) ? VAR_OWNERS : NULL, .is_list = true };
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
	case FIELD_TEXT: case FIELD_LANG:
		mk_form_add_field(x, f->var, "text-single", f->label, field_text(c, f));
		break;
	case FIELD_SECRET:
		mk_form_add_field(x, f->var, "text-private", f->label, field_text(c, f));
		break;
	case FIELD_PROTECTED:
		mk_form_add_field(x, f->var, "boolean", f->label, field_number(c, f) ? "1" : "0");
		e = mk_elem_add(x, "field", MK_NS_FORM);
		mk_elem_set(e, "type", "fixed");
		mk_form_add_value(e, MK_STR("If a password is required to enter this room, you must specify "
			"the password below."));
		break;
	case FIELD_BOOL:
		mk_form_add_field(x, f->var, "boolean", f->label, field_number(c, f) ? "1" : "0");
		break;
	case FIELD_NUMBER:
		snprintf(text, sizeof text, "%lld", (long long)field_number(c, f));
		e = mk_form_add_field(x, f->var, "text-single", f->label, text);
		if (f->offset == CONFIG_AT(slow_mode_s)) {      /* XEP-0500 4.1          */
			struct mk_elem *v = mk_elem_add(e, "validate", NS_VALIDATE);
			mk_elem_set(v, "datatype", "xs:integer");
			v = mk_elem_add(v, "range", NS_VALIDATE);
			mk_elem_set(v, "min", "0");
			mk_elem_setf(v, "max", "%d", SLOW_MAX);
			mk_elem_add_text(e, "desc", MK_NS_FORM,
				MK_STR("Seconds between two messages of one user; 0 is off."));
		}
		break;
	case FIELD_CHOICE:
		e = mk_form_add_field(x, f->var, "list-single", f->label,
			f->words[field_number(c, f)].word);
		for (const struct word *w = f->words; w->word != NULL; w++)
			mk_form_add_option(e, w->label, w->word);
		break;
	case FIELD_ROLES:
		e = mk_form_add_field(x, f->var, "list-multi", f->label, NULL);
		for (size_t k = 0; k < sizeof roles / sizeof *roles; k++)
			if (field_number(c, f) & ROLE_BIT(roles[k].role))
				mk_form_add_value(e, mk_strz(role_name(roles[k].role)));
		for (size_t k = 0; k < sizeof roles / sizeof *roles; k++)
			mk_form_add_option(e, roles[k].label, role_name(roles[k].role));
		break;
	case FIELD_USERS:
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
	for (const struct field *f = room_fields; f->var != NULL; f++) {
		if (!is_shown(f, c, l))
			continue;
		if (f->kind == FIELD_USERS)
			build_users(x, f, field_number(c, f), l->max_users);
		else if (f->offset == CONFIG_AT(is_logged) && l->is_for_app)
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

static const char *apply_roles(const struct mk_elem *e, int64_t *bits)
{
	enum role r;

	for (const struct mk_elem *v = mk_elem_first(e); v != NULL; v = mk_elem_next(v)) {
		if (!mk_elem_is(v, "value", MK_NS_FORM))
			continue;
		struct mk_str s = mk_elem_text(v);
		if (s.n == 0 || mk_str_eqz(s, "none"))
			continue;
		if (!role_parse(s.p, &r) || r == ROLE_NONE)
			return "a role must be moderator, participant or visitor";
		*bits |= ROLE_BIT(r);
	}
	return NULL;
}

static size_t longest(const struct field *f, const struct config_limits *l)
{
	switch (f->offset) {
	case CONFIG_AT(name): return (size_t)l->max_name;
	case CONFIG_AT(desc): return (size_t)l->max_desc;
	case CONFIG_AT(password): return (size_t)l->max_password;
	case CONFIG_AT(lang): return 35;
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
	const char *wrong = NULL;
	int64_t n = 0;
	bool flag;

	switch (f->kind) {
	case FIELD_TEXT: case FIELD_LANG: case FIELD_SECRET:
		if (v.n > longest(f, l))
			return "a text is too long";
		if (f->kind == FIELD_LANG && !is_lang(v))
			return "this is not a language tag";
		field_set_text(c, f, v.n != 0 ? v : MK_STR_NONE);
		return NULL;
	case FIELD_BOOL:
		if (mk_form_bool(v, &flag) != 0)
			return "a value must be 0 or 1";
		n = flag;
		break;
	case FIELD_USERS:
		if (v.n != 0 && !mk_str_eqz(v, "none") && !mk_str_eqz(v, "0"))
			wrong = apply_number(v, 1, l->max_users != 0 ? l->max_users : INT32_MAX, &n);
		break;
	case FIELD_NUMBER:
		wrong = apply_number(v, 0, f->offset == CONFIG_AT(history) ? l->max_history : SLOW_MAX, &n);
		break;
	case FIELD_CHOICE:
		while (f->words[n].word != NULL && !mk_str_eqz(v, f->words[n].word))
			n++;
		wrong = f->words[n].word == NULL ? "a value is not among the options" : NULL;
		break;
	case FIELD_ROLES:
		wrong = apply_roles(e, &n);
		break;
	case FIELD_PROTECTED:
		return NULL;
	}
	if (wrong == NULL)
		field_set_number(c, f, n);
	return wrong;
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
	if (!is_protected) {
		mk_free(c->password);
		c->password = NULL;
	}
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
	for (const struct field *f = room_fields; f->var != NULL; f++) {
		e = submitted(x, f->var);
		if (e == NULL || !is_offered(f, l) || (f->kind == FIELD_SECRET && keeps_password(x, l)))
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
	return error;
}
