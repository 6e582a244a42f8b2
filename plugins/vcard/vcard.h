/*
 * vcard/vcard.h - what the files of this plugin share
 *
 * fields.c reads vCards, store.c keeps them, photo.c adds the picture's hash to presence, commands.c
 * is for operators, profile.c for apps that use HTTP, names.c keeps users from changing their names, and
 * vcard.c answers clients.
 */
#ifndef VCARD_H
#define VCARD_H

#include <meerkat/auth.h>
#include <meerkat/plugin.h>
#include <meerkat/svc/profiles.h>
#include <meerkat/svc/vcard.h>

#define NS_VCARD  "vcard-temp"
#define NS_UPDATE "vcard-temp:x:update"

struct vcard_conf { bool hashes, empty_if_missing, name_change; };
enum { READ, STORED, TOLD };

/* ---- fields.c; any thread --------------------------------------------------------------- */

/* The text of the fields, one a line, in the order of enum mk_vcard_field. Then each further e-mail address
 * has a line that begins with '@'. Search terms may follow, after a space. */
struct mk_str fields_join(struct mk_arena *a, const struct mk_jid *user, const struct mk_elem *vcard);
void fields_split(struct mk_str lines, struct mk_str out[MK_VCARD_FIELD_COUNT]);
/* The first e-mail address that matches: of `known`, which has one a line, or else of fields_join's text. */
struct mk_str fields_email(struct mk_str known, struct mk_str lines, struct mk_str asked);
/* Whether each word of asked begins a word of text. */
bool fields_match(struct mk_str text, struct mk_str asked);
/* SHA-1 of the first picture, in hexadecimal digits; false: there is none. */
bool fields_photo(const struct mk_elem *vcard, char out[41]);
/* Whether an app can load this URL as a picture. */
bool fields_is_picture(const char *url);
/* As a profile shows it: one line of limited length, in a. NULL if it is empty. */
const char *fields_name(struct mk_arena *a, struct mk_str name);
/* Sets the name and picture, in a. A picture whose bytes are in the vCard has no URL. */
void fields_profile(struct mk_arena *a, const struct mk_elem *vcard, struct mk_profile *out);

/* ---- store.c; in jobs --------------------------------------------------------------------- */

extern const struct mk_table vcard_table, vcard_person_table;

int store_get(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_elem **out);
int store_set(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *vcard, bool by_plugin);
/* The user's own change, which keeps names that are fixed. */
int store_set_own(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *vcard);
/* Replaces only these. NULL keeps one, and "" removes it. */
int store_update(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const char *name,
	const char *picture);
/* At most MK_PROFILES_BATCH, whoever asks. */
int store_profiles(struct mk_store *st, struct mk_profile *const *profiles, uint32_t n);
int store_set_from(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *vcard, const struct mk_inst *source, struct mk_str words);
int store_search(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
	const struct mk_vcard_search *s, void (*fn)(void *arg, const struct mk_vcard_person *p), void *arg,
	bool *more_out);
/* "" if there is none. */
int store_photo(struct mk_store *st, const struct mk_jid *user, char out[41]);

/* ---- photo.c ------------------------------------------------------------------------------ */

int  photo_load(struct mk_module *m);
/* Handler of a client's presence, at the user's home. */
enum mk_verdict photo_on_presence(struct mk_inst *i, struct mk_ev_stanza *ev);
int photo_start(struct mk_inst *i);

/* ---- names.c ------------------------------------------------------------------------------ */

bool has_fixed_names(struct mk_inst *i);
/* In a job: publishes the vCard's full name as the nickname. only_corrects: only in place of a nickname that
 * the vCard lacks. */
int nickname_publish(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, bool only_corrects);
/* Corrects it if names are fixed. */
void nickname_correct(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);
extern const struct mk_pubsub_watch_svc nickname_watch;

/* ---- profile.c ---------------------------------------------------------------------------- */

extern const struct mk_profiles_svc profiles_service;
extern const struct mk_command command_profile, command_update, command_lookup, command_picture;

extern const struct mk_command *const vcard_commands[];        /* commands.c */

#endif
