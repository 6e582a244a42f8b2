/*
 * invite/invite.h - what the plugin's files share
 *
 * table.c      invitations as rows of a table
 * terms.c      an invitation's maker and group; invitations of administrators; reset links
 * check.c      whether the people that an invitation depends on still have their rights
 * contacts.c   makes contacts of those who were invited
 * commands.c   invitations by clients' menus and by meerkatctl
 * page.c       the page that a browser shows
 * receipt.c    which browser has used a link
 * regions.c    invitations that were made in another region
 * invite.c     the service for registration, and the plugin
 */
#ifndef INVITE_H
#define INVITE_H

#include <meerkat/account.h>
#include <meerkat/carry.h>
#include <meerkat/maker.h>
#include <meerkat/plugin.h>
#include <meerkat/quota.h>
#include <meerkat/rights.h>
#include <meerkat/svc/registration.h>

#define NS_PARS "urn:xmpp:pars:0"

struct invites_conf {
	bool accounts;
	struct mk_conf_list operators;
	int64_t keep, keep_reset, per_user;
	const char *page;
};

/* ---- table.c: in jobs; 0, -MK_EAGAIN, -MK_EIO, or what is named ------------------------------ */

enum invite_flag {
	INVITE_ACCOUNT = 1,            /* an account can be made with it        */
	INVITE_CONTACT = 2,            /* makes a contact of the inviter        */
	INVITE_TERMS = 4,              /* has a struct terms                    */
	INVITE_ADMIN = 8,              /* the account will administer the server */
	INVITE_RESET = 16,             /* replaces the password of username     */
	INVITE_BY_TOKEN = 32,          /* its maker is the name of an API token */
	INVITE_BY_USER = 64,           /* the inviter made it in a client       */
	INVITE_BY_OPERATOR = 128,      /* likewise, as one of `operators`       */
	INVITE_PRIVILEGED = INVITE_ADMIN | INVITE_RESET,
	INVITE_SETS_PASSWORD = INVITE_ACCOUNT | INVITE_RESET,
};
#define INVITE_TOKEN 32
struct invite {
	struct mk_str domain;
	const char *token;
	const char *inviter;           /* bare JID; of an operator: the domain  */
	const char *username;          /* that the account will have; "": any   */
	uint32_t flags;                /* enum invite_flag                      */
	int64_t uses;                  /* that are left                         */
	int64_t expires;               /* wall time; 0 = never                  */
	/* Of the account that it resets, or else of the inviter. Absent in rows of version 1. */
	struct mk_value generation;
	uint64_t version;
};

extern const struct mk_table invite_table;
extern const struct mk_quota invite_quota;

/* Whether it has uses and time left. */
bool invite_is_open(const struct invite *v);
/* Fills in the token, which is of the job's arena. -MK_ELIMIT: the inviter has too many. */
int invite_create(struct mk_inst *i, struct mk_store *st, struct invite *v);
/* -MK_ENOENT. Texts are of the job's arena. */
int invite_read(struct mk_store *st, struct mk_str domain, const char *token, struct invite *out);
/* The same for a token from outside; -MK_ENOENT also if the invitation can't be used now. */
int invite_find(struct mk_inst *i, struct mk_store *st, struct mk_str domain, const char *token,
	struct invite *out);
/* Adds n (-1 or 1) to the remaining uses. -MK_EPERM: none was left; -MK_ENOENT. */
int invite_use(struct mk_store *st, struct mk_str domain, const char *token, int n);
/* Returns -MK_ENOENT if there is no such invitation. */
int invite_delete(struct mk_store *st, struct mk_str domain, const char *token);
int invite_delete_resets(struct mk_store *st, const struct mk_jid *user);
/* Returns 1 if a valid invitation other than token reserves the user's name, else 0. */
int invite_keeps(struct mk_store *st, const struct mk_jid *user, const char *token);
int invite_each(struct mk_store *st, struct mk_str domain,
	void (*fn)(const struct invite *v, void *arg), void *arg);
int invite_each_of(struct mk_store *st, const struct mk_jid *inviter,
	void (*fn)(const struct invite *v, void *arg), void *arg);
int invite_start(struct mk_inst *i);

/* The invitation's links, allocated in a. */
const char *invite_uri(struct mk_arena *a, const struct invite *v);
/* NULL: there is no page. */
const char *invite_page_url(const struct mk_inst *i, struct mk_arena *a, const struct invite *v);
/* The page, or else the URI. */
const char *invite_link(const struct mk_inst *i, struct mk_arena *a, const struct invite *v);

/* ---- terms.c: in jobs; 0, -MK_EAGAIN, or -MK_ENOENT if the invitation is void ------------------ */

struct terms {
	struct mk_maker maker;
	const char *group;             /* or ""                                 */
	enum mk_rights rights;         /* the most that it may give             */
	int64_t made;                  /* mk_uid; set by terms_write            */
};
extern const struct mk_table terms_table;

int terms_write(struct mk_store *st, const struct invite *v, const struct terms *t);
/* *out is empty on failure, and without INVITE_TERMS. */
int terms_read(struct mk_store *st, const struct invite *v, struct terms *out);
/* Whether it names a group, and that has not been deleted. */
bool terms_have_group(struct mk_inst *i, const struct invite *v, const struct terms *t);
/* Gives a new account its group and its rights. */
void terms_apply(struct mk_inst *i, struct mk_store *st, const struct invite *v, const struct mk_jid *user);
/* mk_invites_svc.reset */
int terms_reset_password(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const char *token, struct mk_str password);
/* Deletes the rows of invitations that are gone. */
void terms_expire(struct mk_store *st);
int terms_start(struct mk_inst *i);

/* ---- check.c: in jobs ---------------------------------------------------------------------------- */

/* For a new invitation. 0 or -MK_EAGAIN. */
int invite_set_generation(struct mk_store *st, struct invite *v);
/* Checks its maker, its inviter, and the account that it resets. Returns as mk_maker_check. */
int invite_check_people(struct mk_store *st, const struct invite *v);
/* Before each use: the same, and the settings. It may clear INVITE_ACCOUNT. 0, -MK_ENOENT or -MK_EAGAIN. */
int invite_check(struct mk_inst *i, struct mk_store *st, struct invite *v);
/* Any thread. */
bool invite_is_operator(struct mk_inst *i, struct mk_str account);

/* ---- invite.c ---------------------------------------------------------------------------------- */

/* The form of the web page. */
struct submission { struct mk_jid *user; const char *token, *password, *address; };
/* In a job. */
enum mk_registration_result invite_submit(struct mk_inst *i, struct mk_store *st, const struct submission *s);
/* Overwrites a copy of a password. */
void invite_wipe(struct mk_str secret);

/* ---- contacts.c -------------------------------------------------------------------------------- */

/* In a job: subscribes a and b to each other's presence. */
void contacts_make(struct mk_inst *i, struct mk_store *st, const struct mk_jid *a,
	const struct mk_jid *b);
int contacts_start(struct mk_inst *i);

/* ---- regions.c --------------------------------------------------------------------------------- */

/* In a mk_region_job: the region that has this valid invitation, -MK_ENOENT or -MK_EAGAIN. *out lacks uses
 * and expires. */
int invite_find_elsewhere(struct mk_inst *i, struct mk_store *st, struct mk_str domain, const char *token,
	struct invite *out);
enum mk_registration_result invite_submit_elsewhere(struct mk_inst *i, struct mk_store *st, unsigned region,
	const struct submission *s);
int regions_start(struct mk_inst *i);

/* ---- own.c ------------------------------------------------------------------------------------ */

extern const struct mk_command own_create_command, own_list_command, own_revoke_command;
/* The invitation that a user may make, for invite_create. It borrows from user. */
struct invite invite_of_user(struct mk_inst *i, struct mk_arena *a, const struct mk_jid *user);
int own_start(struct mk_inst *i);

/* ---- commands.c, page.c -------------------------------------------------------------------------- */

extern const struct mk_command *const invite_commands[];
int commands_start(struct mk_inst *i);
int page_start(struct mk_inst *i);

#endif
