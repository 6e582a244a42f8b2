/*
 * muc/tables.h - the rows of rooms, for the files that read or write them
 */
#ifndef MUC_TABLES_H
#define MUC_TABLES_H

#include "storage.h"

/* The columns of settings are named after their members: R_is_public. */
#define COLUMN_PLACE(member, kind, place, ...) R_##member = (place),
/* clang-format off */
enum {
	ROOM_FIELDS(COLUMN_PLACE, FIELD_SKIP, FIELD_SKIP)
	R_DOMAIN = 0, R_ROOM, R_SUBJECT = 22, R_SUBJECT_NICK, R_SUBJECT_TIME, R_SECRET, R_HATS, R_VERSION,
	R_SUBJECT_ID, R_PASSWORD_ID = 31, R_COLUMNS
};
/* clang-format on */
enum { A_DOMAIN, A_ROOM, A_JID, A_USER, A_AFFILIATION, A_NICK, A_REASON, A_PASSWORD_ID, A_COLUMNS };
enum { V_DOMAIN, V_ROOM, V_VCARD, V_AVATAR, V_COLUMNS };
enum { M_DOMAIN, M_ROOM, M_HOUR, M_MESSAGES, M_COLUMNS };

/* Absent for NULL. */
struct mk_value text_or_none(const char *z);
/* The text of v: borrowed; from mk_alloc, or NULL if it is absent; in st's arena, or "" if it is absent. */
struct mk_str value_text(const struct mk_value *v);
char *value_dup(const struct mk_value *v);
const char *value_copy(struct mk_store *st, const struct mk_value *v);
/* The affiliations of a room lie between its address and this key: no address has a control character. */
struct mk_str key_behind(struct mk_arena *a, struct mk_str room);

/* These fill in a whole row. The room has the settings c. */
void room_row(struct mk_arena *a, struct mk_value *v, const struct room *r, const struct config *c);
void affil_row(struct mk_value *v, const struct room *r, const struct mk_jid *jid, uint8_t affil,
	const char *nick, const char *reason, int64_t password_id);
void row_config(struct config *c, const struct mk_value *v);

/* load.c: l takes what the room's own row has, or that of an affiliation. */
void loaded_set_row(struct loaded *l, const struct mk_value *v);
void loaded_add_affil(struct loaded *l, struct mk_inst *i, const struct mk_value *v);
/* ownerless.c: v is the affiliation of a removed account, which is still stored. */
void warn_if_last_owner(struct mk_inst *i, struct mk_store *st, const struct mk_value *v);

#endif
