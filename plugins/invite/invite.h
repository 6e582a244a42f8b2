/*
 * invite/invite.h - what the plugin's files share
 *
 * table.c      invitations as rows of a table
 * contacts.c   makes contacts of those who were invited
 * commands.c   invitations by clients' menus and by meerkatctl
 * page.c       the page that a browser shows
 * regions.c    invitations that were made in another region
 * invite.c     the service for who makes accounts, and the plugin
 */
#ifndef INVITE_H
#define INVITE_H

#include <meerkat/plugin.h>
#include <meerkat/quota.h>

#define NS_PARS "urn:xmpp:pars:0"

struct invites_conf {
	bool accounts;
	struct mk_conf_list operators;
	int64_t keep, per_user;
	const char *page;
};

/* ---- table.c: in jobs; 0, -MK_EAGAIN, -MK_EIO, or what is named ------------------------------ */

enum invite_flag {
	INVITE_ACCOUNT = 1,            /* an account can be made with it        */
	INVITE_CONTACT = 2,            /* makes a contact of the inviter        */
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
	uint64_t version;
};

extern const struct mk_table invite_table;
extern const struct mk_quota invite_quota;

/* Whether its inviter is. */
bool invite_is_suspended(const struct invite *v);
bool invite_is_valid(const struct invite *v);
/* Fills in the token, which is of the job's arena. -MK_ELIMIT: the inviter has too many. */
int invite_create(struct mk_inst *i, struct mk_store *st, struct invite *v);
/* -MK_ENOENT. Texts are of the job's arena. */
int invite_read(struct mk_store *st, struct mk_str domain, const char *token, struct invite *out);
/* n -1: one use less; 1: one more. -MK_EPERM: there was none left; -MK_ENOENT. */
int invite_use(struct mk_store *st, struct mk_str domain, const char *token, int n);
/* -MK_ENOENT. */
int invite_delete(struct mk_store *st, struct mk_str domain, const char *token);
/* Whether a valid invitation other than token keeps the name: 1, 0. */
int invite_keeps(struct mk_store *st, const struct mk_jid *user, const char *token);
int invite_each(struct mk_store *st, struct mk_str domain,
	void (*fn)(const struct invite *v, void *arg), void *arg);
int invite_start(struct mk_inst *i);

/* The addresses that people get; of a. */
const char *invite_uri(struct mk_arena *a, const struct invite *v);
/* NULL: there is no page. */
const char *invite_page_url(const struct mk_inst *i, struct mk_arena *a, const struct invite *v);

/* ---- contacts.c -------------------------------------------------------------------------------- */

/* In a job: each sees the other from now on. */
void contacts_make(struct mk_inst *i, struct mk_store *st, const struct mk_jid *a,
	const struct mk_jid *b);
int contacts_start(struct mk_inst *i);

/* ---- regions.c --------------------------------------------------------------------------------- */

/* In a mk_region_job: the region that has this valid invitation, -MK_ENOENT or -MK_EAGAIN. *out lacks uses
 * and expires. */
int invite_find_elsewhere(struct mk_inst *i, struct mk_store *st, struct mk_str domain, const char *token,
	struct invite *out);
int regions_start(struct mk_inst *i);

/* ---- commands.c, page.c -------------------------------------------------------------------------- */

extern const struct mk_command *const invite_commands[];
int commands_start(struct mk_inst *i);
int page_start(struct mk_inst *i);

#endif
