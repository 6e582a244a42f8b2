/*
 * muc/form.h - the form by which a room is configured
 * (XEP-0045 10.1, 10.2, 15.5.3; XEP-0004)
 *
 * Pure: elements in, struct config out, and back.
 */
#ifndef MUC_FORM_H
#define MUC_FORM_H

#include <meerkat/form.h>

#include "fields.h"

#define FORM_CONFIG   "http://jabber.org/protocol/muc#roomconfig"

/* What the service lays down. */
struct config_limits {
	int64_t max_users, max_history;
	int64_t max_name, max_desc, max_password;      /* bytes                 */
	bool has_archive;              /* is_logged means something             */
	bool has_public_list;          /* the workaround muc.public-list        */
	bool has_extra_fields;         /* the workaround muc.form               */
	bool is_always_open;           /* the workaround muc.open-rooms         */
	bool has_password_url;         /* a protected room needs no password of its own */
	bool is_for_app;               /* not for a command or an export        */
	/* The workarounds muc.password-checkbox and muc.private-archive. */
	bool may_miss_checkbox, keeps_private_archive;
};

struct form_field {
	const char *var;               /* NULL: there is no such field          */
	const char *lacks;             /* what it needs to take effect, or NULL */
	bool is_bool, is_list;
};
/* name may leave out "muc#roomconfig_" or "muc#". */
struct form_field form_find(const char *name, const struct config_limits *l);

/* A list of addresses in a form (roomadmins, roomowners); in the arena. */
struct form_jids {
	bool is_given;
	struct mk_jid **v;             /* refs, bare; freed by form_jids_clear  */
	uint32_t n;
	bool only_adds;                /* whom it leaves out keeps the rank     */
};
void form_jids_clear(struct form_jids *j);

/* A form to be filled in, as the last child of parent; its fields follow. */
struct mk_elem *form_begin(struct mk_elem *parent, const char *title, const char *instructions,
	const char *form_type);

/* <x type='form'/> of a room as the last child of parent. */
struct mk_elem *form_build(struct mk_elem *parent, const char *room,
	const struct config *c, const struct config_limits *l,
	const struct form_jids *admins, const struct form_jids *owners);

/* Adds who may invite and send private messages to a room's information, where apps look for it. */
void form_add_rights(struct mk_elem *x, const struct config *c);

/*
 * Applies what <x type='submit'/> says to *c; fields that are not in it stay, and
 * those that are not known are left. admins and owners are set if the form has them
 * (references; to be cleared either way). 0, or a stanza error and *text_out why
 * (static); then *c may have changed in part.
 */
uint16_t form_apply(const struct mk_elem *x, const struct config_limits *l, struct config *c,
	struct form_jids *admins, struct form_jids *owners, const char **text_out);

#endif
