/*
 * vcard/vcard.h - what the files of this plugin share
 *
 * fields.c reads vCards, store.c keeps them, photo.c adds the picture's hash to presence, commands.c
 * is for operators, vcard.c answers clients.
 */
#ifndef VCARD_H
#define VCARD_H

#include <meerkat/auth.h>
#include <meerkat/plugin.h>
#include <meerkat/svc/vcard.h>

#define NS_VCARD  "vcard-temp"
#define NS_UPDATE "vcard-temp:x:update"

struct vcard_conf { bool hashes; bool empty_if_missing; };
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

/* ---- store.c; in jobs --------------------------------------------------------------------- */

extern const struct mk_table vcard_table, vcard_person_table;

int store_get(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_elem **out);
int store_set(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *vcard, bool by_plugin);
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

extern const struct mk_command *const vcard_commands[];        /* commands.c */

#endif
