/*
 * muc/form.h - what can be set of a room, and the form it is set by
 * (XEP-0045 10.1, 10.2, 15.5.3; XEP-0004)
 *
 * Pure: elements in, struct config out, and back.
 */
#ifndef MUC_FORM_H
#define MUC_FORM_H

#include <meerkat/form.h>

#include "rules.h"

#define FORM_CONFIG   "http://jabber.org/protocol/muc#roomconfig"

enum allow_pm { PM_ANYONE, PM_PARTICIPANTS, PM_MODERATORS, PM_NONE };
enum whois { WHOIS_MODERATORS, WHOIS_ANYONE };

/* Bit of a role or affiliation in the sets below. */
#define ROLE_BIT(r)  (1u << (r))
#define ALL_ROLES    (ROLE_BIT(ROLE_VISITOR) | ROLE_BIT(ROLE_PARTICIPANT) | ROLE_BIT(ROLE_MODERATOR))

/* Texts are NULL when not set, else the config's own (mk_alloc). */
struct config {
	char *name, *desc, *lang, *pubsub;
	char *password;                /* NULL: no password is needed           */
	int64_t password_id;           /* grows with each new password; 0: an older one */
	int64_t max_users;             /* 0: as many as the service allows      */
	int64_t history;               /* messages kept for those who enter     */
	int64_t slow_mode_s;           /* XEP-0500; 0: off                      */
	bool is_persistent, is_public, is_members_only, is_moderated;
	bool is_logged;                /* kept in the archive: status 170, 171  */
	bool has_temporary_archive;    /* not persistent, but an owner has enabled logging */
	bool strangers_speak;          /* in a moderated room, without affiliation */
	bool several_clients;          /* of one user under one nickname        */
	bool occupants_set_subject, members_invite;
	bool visitors_change_nick, visitors_send_status;
	uint8_t allow_pm, whois;       /* enum allow_pm, enum whois             */
	uint8_t broadcast;             /* ROLE_BIT of whose presence all get    */
	uint8_t get_members;           /* ROLE_BIT of who may get the member list */
	bool was_anonymous;            /* its archive may have authors who were hidden */
	bool admits_servers;           /* anybody, although it is not listed    */
	bool admits_domains;           /* the users of this server's other domains */
	bool is_undecided;             /* those two; see undecided.c            */
	bool has_read_archive;         /* for that decision; not stored         */
	/* These count only with the workarounds muc.public-list and muc.form. */
	bool lists_occupants;          /* in disco#items, for those outside     */
	bool passes_requests;          /* from one occupant to another          */
};

/* get_members and what follows it are stored and packed as one byte, of which older releases see a part. */
enum {
	ACCESS_UNDECIDED = 0, ACCESS_OWN_DOMAIN = 1 << 0, ACCESS_DOMAINS = 1 << 4,
	ACCESS_SERVERS = ACCESS_OWN_DOMAIN | ACCESS_DOMAINS, ACCESS_REACH = ACCESS_SERVERS
};
enum { ACCESS_WAS_ANONYMOUS = 1 << 5, ACCESS_LISTS_OCCUPANTS = 1 << 6, ACCESS_NO_REQUESTS = 1 << 7 };
static inline uint8_t config_access(const struct config *c)
{
	const int reach = c->admits_servers ? ACCESS_SERVERS : c->is_undecided ? ACCESS_UNDECIDED
		: c->admits_domains ? ACCESS_DOMAINS : ACCESS_OWN_DOMAIN;

	return (uint8_t)(c->get_members | reach | (c->lists_occupants ? ACCESS_LISTS_OCCUPANTS : 0) |
		(c->passes_requests ? 0 : ACCESS_NO_REQUESTS) |
		(c->was_anonymous ? ACCESS_WAS_ANONYMOUS : 0));
}
static inline void config_set_access(struct config *c, int64_t access)
{
	c->get_members = (uint8_t)(access & ALL_ROLES);
	c->admits_servers = (access & ACCESS_REACH) == ACCESS_SERVERS;
	c->admits_domains = (access & ACCESS_REACH) == ACCESS_DOMAINS;
	c->is_undecided = (access & ACCESS_REACH) == ACCESS_UNDECIDED;
	c->was_anonymous = (access & ACCESS_WAS_ANONYMOUS) != 0;
	c->lists_occupants = (access & ACCESS_LISTS_OCCUPANTS) != 0;
	c->passes_requests = (access & ACCESS_NO_REQUESTS) == 0;
}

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
	/* The workarounds muc.cut-lists, muc.password-checkbox and muc.private-archive. */
	bool may_cut_lists, may_miss_checkbox, keeps_private_archive;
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
	bool may_be_cut;               /* the app may have dropped further addresses */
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

/* What a change means to those inside (10.2.1): status codes, ended by 0. Archiving is not
 * among them: it depends on more than the configuration (archive_tell). */
void config_changes(const struct config *from, const struct config *to, int codes_out[4]);

#endif
