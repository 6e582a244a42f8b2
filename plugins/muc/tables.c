/*
 * muc/tables.c - the tables of rooms, and their rows
 *
 * The partition of each table is the domain, so that a room and its affiliations change in one transaction,
 * and rooms are listed by name. Only persistent rooms have rows.
 */
#include "tables.h"

#include <meerkat/table_home.h>

static const struct mk_column room_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "room", MK_TEXT, MK_COL_SORT }, /* bare JID */
	{ "name", MK_TEXT, MK_COL_NULL },
	{ "description", MK_TEXT, MK_COL_NULL },
	{ "lang", MK_TEXT, MK_COL_NULL },
	{ "pubsub", MK_TEXT, MK_COL_NULL },
	{ "password", MK_TEXT, MK_COL_NULL },
	{ "max_users", MK_INT, 0 }, /* 0 = the service's */
	{ "history", MK_INT, 0 },
	{ "slow_mode", MK_INT, 0 }, /* seconds */
	{ "is_public", MK_INT, MK_COL_INDEX },
	{ "members_only", MK_INT, 0 },
	{ "moderated", MK_INT, 0 },
	{ "logged", MK_INT, 0 },
	{ "occupants_set_subject", MK_INT, 0 },
	{ "members_invite", MK_INT, 0 },
	{ "visitors_change_nick", MK_INT, 0 },
	{ "visitors_send_status", MK_INT, 0 },
	{ "allow_pm", MK_INT, 0 },    /* enum allow_pm */
	{ "whois", MK_INT, 0 },       /* enum whois */
	{ "broadcast", MK_INT, 0 },   /* ROLE_BITs */
	{ "get_members", MK_INT, 0 }, /* config_access */
	{ "subject", MK_TEXT, MK_COL_NULL },
	{ "subject_nick", MK_TEXT, MK_COL_NULL },
	{ "subject_time", MK_INT, 0 },              /* ms since 1970 */
	{ "secret", MK_BLOB, 0 },                   /* of occupant ids */
	{ "hats", MK_TEXT, MK_COL_NULL },           /* as hats_write has them */
	{ "affiliations", MK_INT, 0 },              /* their version (mav_hash) */
	{ "subject_id", MK_TEXT, MK_COL_NULL },     /* occupant id (XEP-0421); since version 2 */
	{ "strangers_speak", MK_INT, MK_COL_NULL }, /* since version 3 */
	{ "several_clients", MK_INT, MK_COL_NULL }, /* since version 4 */
	{ "password_id", MK_INT, MK_COL_NULL },     /* since version 5 */
	{ 0 },
};
const struct mk_table room_table = {
	.size = sizeof room_table,
	.version = 5,
	.name = "muc_room",
	.columns = room_columns,
	.needs = MK_NEEDS(MK_NEED_BATCH | MK_NEED_CONDITIONS),
	.group = "muc",
	.feature = "rooms",
	.traits = MK_HOME_ROOM | MK_TRAIT_NO_SWEEP,
	.addresses = MK_ADDRESSES(
		{ "room name description lang pubsub password subject subject_nick subject_id secret",
			MK_ADDRESS_NONE, NULL },
		{ "hats", MK_ADDRESS_ERASED, NULL }),
};

static const struct mk_column affil_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "room", MK_TEXT, MK_COL_SORT },
	{ "jid", MK_TEXT, MK_COL_SORT },         /* bare, or a domain */
	{ "user", MK_TEXT, MK_COL_INDEX },       /* the same, to look for */
	{ "affiliation", MK_INT, MK_COL_INDEX }, /* enum affil */
	{ "nick", MK_TEXT, MK_COL_NULL },        /* reserved */
	{ "reason", MK_TEXT, MK_COL_NULL },
	{ "password_id", MK_INT, MK_COL_NULL }, /* since version 2 */
	{ 0 },
};
const struct mk_table affil_table = {
	.size = sizeof affil_table,
	.version = 2,
	.name = "muc_affiliation",
	.columns = affil_columns,
	.user = "user",
	.needs = MK_NEEDS(MK_NEED_BATCH),
	.group = "muc",
	.feature = "rooms",
	.traits = MK_HOME_ROOM | MK_TRAIT_NO_SWEEP | MK_TRAIT_SURVIVES_ERASE,
	.addresses = MK_ADDRESSES({ "jid", MK_ADDRESS_ERASED, NULL },
		{ "room nick reason", MK_ADDRESS_NONE, NULL }),
};

static const struct mk_column vcard_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "room", MK_TEXT, MK_COL_SORT },
	{ "vcard", MK_TEXT, 0 },
	{ "avatar", MK_TEXT, 0 }, /* SHA-1 of photos, a line each */
	{ 0 },
};
const struct mk_table vcard_table = {
	.size = sizeof vcard_table,
	.version = 1,
	.name = "muc_vcard",
	.columns = vcard_columns,
	.needs = MK_NEEDS(MK_NEED_BATCH),
	.group = "muc",
	.feature = "rooms",
	.traits = MK_HOME_ROOM,
	.addresses = MK_ADDRESSES({ "room vcard avatar", MK_ADDRESS_NONE, NULL }),
};

/* XEP-0502; apart from the room, as it is written while the room goes on. */
static const struct mk_column activity_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION },
	{ "room", MK_TEXT, MK_COL_SORT },
	{ "hour", MK_INT, 0 },      /* since 1970 */
	{ "messages", MK_TEXT, 0 }, /* in it, and in those before */
	{ 0 },
};
const struct mk_table activity_table = {
	.size = sizeof activity_table,
	.version = 1,
	.name = "muc_activity",
	.columns = activity_columns,
	.needs = MK_NEEDS(0),
	.feature = "rooms",
	.traits = MK_HOME_ROOM,
	.addresses = MK_ADDRESSES({ "room messages", MK_ADDRESS_NONE, NULL }),
};

struct mk_value text_or_none(const char *z)
{
	return z != NULL ? mk_textz(z) : mk_absent();
}

char *value_dup(const struct mk_value *v)
{
	struct mk_str s = mk_value_str(v);
	return v->type == 0 ? NULL : mk_strndup(s.p, s.n);
}

struct mk_str value_text(const struct mk_value *v)
{
	return v->type != 0 ? mk_value_str(v) : MK_STR_NONE;
}

const char *value_copy(struct mk_store *st, const struct mk_value *v)
{
	struct mk_str s = value_text(v);

	return s.n != 0 ? mk_arena_strndup(mk_store_arena(st), s.p, s.n) : "";
}

struct mk_str key_behind(struct mk_arena *a, struct mk_str room)
{
	return mk_strz(mk_arena_printf(a, "%.*s\x01", (int)room.n, room.p));
}

void room_row(struct mk_arena *a, struct mk_value *v, const struct room *r, const struct config *c)
{
	struct mk_str hats = hats_write(a, r->hats);

	v[R_DOMAIN] = mk_text(r->domain);
	v[R_ROOM] = mk_textz(mk_jid_full(r->jid));
	v[R_NAME] = text_or_none(c->name);
	v[R_DESC] = text_or_none(c->desc);
	v[R_LANG] = text_or_none(c->lang);
	v[R_PUBSUB] = text_or_none(c->pubsub);
	v[R_PASSWORD] = text_or_none(c->password);
	v[R_MAX_USERS] = mk_int(c->max_users);
	v[R_HISTORY] = mk_int(c->history);
	v[R_SLOW] = mk_int(c->slow_mode_s);
	v[R_PUBLIC] = mk_int(c->is_public);
	v[R_MEMBERS_ONLY] = mk_int(c->is_members_only);
	v[R_MODERATED] = mk_int(c->is_moderated);
	v[R_LOGGED] = mk_int(c->is_logged);
	v[R_SUBJECT_BY_ALL] = mk_int(c->occupants_set_subject);
	v[R_INVITE] = mk_int(c->members_invite);
	v[R_VISITOR_NICK] = mk_int(c->visitors_change_nick);
	v[R_VISITOR_STATUS] = mk_int(c->visitors_send_status);
	v[R_ALLOW_PM] = mk_int(c->allow_pm);
	v[R_WHOIS] = mk_int(c->whois);
	v[R_BROADCAST] = mk_int(c->broadcast);
	v[R_GET_MEMBERS] = mk_int(config_access(c));
	v[R_SUBJECT] = text_or_none(r->subject);
	v[R_SUBJECT_NICK] = text_or_none(r->subject_nick);
	v[R_SUBJECT_TIME] = mk_int(r->subject_ms);
	v[R_SECRET] = mk_blob(r->secret, sizeof r->secret);
	v[R_HATS] = hats.n != 0 ? mk_text(hats) : mk_absent();
	v[R_VERSION] = mk_int(r->affil_version);
	v[R_SUBJECT_ID] = text_or_none(r->subject_id);
	v[R_STRANGERS_SPEAK] = mk_int(c->strangers_speak);
	v[R_SEVERAL_CLIENTS] = mk_int(c->several_clients);
	v[R_PASSWORD_ID] = mk_int(c->password_id);
}

void row_config(struct config *c, const struct mk_value *v)
{
	*c = (struct config){
		.name = value_dup(&v[R_NAME]),
		.desc = value_dup(&v[R_DESC]),
		.lang = value_dup(&v[R_LANG]),
		.pubsub = value_dup(&v[R_PUBSUB]),
		.password = value_dup(&v[R_PASSWORD]),
		.max_users = v[R_MAX_USERS].as.i,
		.history = v[R_HISTORY].as.i,
		.slow_mode_s = v[R_SLOW].as.i,
		.is_persistent = true,
		.is_public = v[R_PUBLIC].as.i != 0,
		.is_members_only = v[R_MEMBERS_ONLY].as.i != 0,
		.is_moderated = v[R_MODERATED].as.i != 0,
		.is_logged = v[R_LOGGED].as.i != 0,
		.strangers_speak = v[R_STRANGERS_SPEAK].type != 0 && v[R_STRANGERS_SPEAK].as.i != 0,
		.several_clients = v[R_SEVERAL_CLIENTS].type == 0 || v[R_SEVERAL_CLIENTS].as.i != 0,
		.occupants_set_subject = v[R_SUBJECT_BY_ALL].as.i != 0,
		.members_invite = v[R_INVITE].as.i != 0,
		.visitors_change_nick = v[R_VISITOR_NICK].as.i != 0,
		.visitors_send_status = v[R_VISITOR_STATUS].as.i != 0,
		.allow_pm = (uint8_t)v[R_ALLOW_PM].as.i,
		.whois = (uint8_t)v[R_WHOIS].as.i,
		.broadcast = (uint8_t)v[R_BROADCAST].as.i,
		.password_id = v[R_PASSWORD_ID].type != 0 ? v[R_PASSWORD_ID].as.i : 0,
	};
	config_set_access(c, v[R_GET_MEMBERS].as.i);
}

void affil_row(struct mk_value *v, const struct room *r, const struct mk_jid *jid, uint8_t affil,
	const char *nick, const char *reason, int64_t password_id)
{
	v[A_DOMAIN] = mk_text(r->domain);
	v[A_ROOM] = mk_textz(mk_jid_full(r->jid));
	v[A_JID] = v[A_USER] = mk_text(mk_jid_bare(jid));
	v[A_AFFILIATION] = mk_int(affil);
	v[A_NICK] = text_or_none(nick);
	v[A_REASON] = text_or_none(reason);
	v[A_PASSWORD_ID] = mk_int(password_id);
}
