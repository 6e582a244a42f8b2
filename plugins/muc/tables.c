/*
 * muc/tables.c - the tables of rooms, and their rows
 *
 * The partition of each table is the domain, so that a room and its affiliations change in one transaction,
 * and rooms are listed by name. Only persistent rooms have rows.
 */
#include "tables.h"

#include <meerkat/table_home.h>

#define COLUMN(member, kind, place, name, flags, ...) \
	[place] = { name, FIELD_##kind <= FIELD_SECRET ? MK_TEXT : MK_INT, flags },
static const struct mk_column room_columns[R_COLUMNS + 1] = { [R_DOMAIN] = { "domain", MK_TEXT,
								      MK_COL_PARTITION },
	[R_ROOM] = { "room", MK_TEXT, MK_COL_SORT }, /* bare JID */
	[R_SUBJECT] = { "subject", MK_TEXT, MK_COL_NULL },
	[R_SUBJECT_NICK] = { "subject_nick", MK_TEXT, MK_COL_NULL },
	[R_SUBJECT_TIME] = { "subject_time", MK_INT, 0 },        /* ms since 1970 */
	[R_SECRET] = { "secret", MK_BLOB, 0 },                   /* of occupant ids */
	[R_HATS] = { "hats", MK_TEXT, MK_COL_NULL },             /* as hats_write has them */
	[R_VERSION] = { "affiliations", MK_INT, 0 },             /* their version (mav_hash) */
	[R_SUBJECT_ID] = { "subject_id", MK_TEXT, MK_COL_NULL }, /* occupant id (XEP-0421) */
	[R_PASSWORD_ID] = { "password_id", MK_INT, MK_COL_NULL },
	ROOM_FIELDS(COLUMN, FIELD_SKIP, FIELD_SKIP) };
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
	for (const struct field *f = room_fields; f->var != NULL; f++)
		if (f->column != 0)
			v[f->column] = field_is_text(f) ? text_or_none(field_text(c, f))
							: mk_int(field_stored(c, f));
	v[R_SUBJECT] = text_or_none(r->subject);
	v[R_SUBJECT_NICK] = text_or_none(r->subject_nick);
	v[R_SUBJECT_TIME] = mk_int(r->subject_ms);
	v[R_SECRET] = mk_blob(r->secret, sizeof r->secret);
	v[R_HATS] = hats.n != 0 ? mk_text(hats) : mk_absent();
	v[R_VERSION] = mk_int(r->affil_version);
	v[R_SUBJECT_ID] = text_or_none(r->subject_id);
	v[R_PASSWORD_ID] = mk_int(c->password_id);
}

void row_config(struct config *c, const struct mk_value *v)
{
	*c = (struct config){ .is_persistent = true,
		.password_id = v[R_PASSWORD_ID].type != 0 ? v[R_PASSWORD_ID].as.i : 0 };
	for (const struct field *f = room_fields; f->var != NULL; f++) {
		const struct mk_value *value = &v[f->column];

		if (f->column != 0 && field_is_text(f))
			field_set_text(c, f, value_text(value));
		else if (f->column != 0)
			field_set_stored(c, f, value->type != 0 ? value->as.i : f->if_absent);
	}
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
