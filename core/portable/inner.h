/*
 * portable/inner.h - what the files of this folder share
 */
#ifndef MK_PORTABLE_INNER_H
#define MK_PORTABLE_INNER_H

#include <pthread.h>

#include "portable/portable.h"
#include "account/account.h"
#include "domain/domain.h"
#include "xml/elem.h"

#define NS_PIE   "urn:xmpp:pie:0"
/* Of the first drafts; older versions of ejabberd write it. */
#define NS_PIE_OLD "http://www.xmpp.org/extensions/xep-0227.html#ns"
#define NS_SCRAM NS_PIE "#scram"
/* With the value "true" on <user/> or <room/>: the children are additions to an account or a room that
 * exists. It is never created, and keeps its password or its settings. */
#define MK_PORTABLE_EXISTING "meerkat-existing"
/* With the value "true" on <user/>: the password is the real one, although it is the account's name. */
#define MK_PORTABLE_REAL_PASSWORD "meerkat-real-password"
/* Of <suspended>REASON</suspended> in <user/>. */
#define MK_PORTABLE_NS_ACCOUNT "urn:meerkat:portable:account"

/* ---- part.c: plugins that have parts --------------------------------------------------- */

/* Calls fn for each that the domain's plugins give, until it returns false. Jobs. */
void mk_parts_each(const struct mk_domain *d, bool (*fn)(struct mk_inst *i, const struct mk_portable_svc *s,
	void *arg), void *arg);

/* ---- tally.c: what came of it ------------------------------------------------------------ */

struct mk_tally {
	pthread_mutex_t lock;
	struct line { struct line *next; const char *what, *result, *example; uint64_t n; } *lines;
	struct mk_arena *arena;
	struct line *last;             /* that was added                        */
	uint32_t kinds;
};
void mk_tally_begin(struct mk_tally *t);
/* user: whose they are, the first time. Any thread. */
void mk_tally_add(struct mk_tally *t, const char *what, const char *result, uint64_t n,
	const struct mk_jid *user);
void mk_tally_end(struct mk_tally *t, mk_portable_row_fn *row, void *arg);

/* ---- credentials.c ------------------------------------------------------------------------ */

/* The keys of a table's value as <scram-credentials/>. */
void mk_credentials_write(struct mk_str keys, struct mk_portable *p);
/* Adds those of e to keys, which has room for MK_SCRAM_KEYS_MAX bytes, *n of which are used. NULL, or
 * why not. */
const char *mk_credentials_read(const struct mk_elem *e, uint8_t *keys, size_t *n);
/* What ejabberd writes in the place of a password: "scram:..." */
const char *mk_credentials_read_old(struct mk_str text, uint8_t *keys, size_t *n);

/* ---- suspension.c ------------------------------------------------------------------------- */

/* <suspended/>, if the user is. */
void mk_suspension_write(const struct mk_jid *user, struct mk_portable *p);
/* The reason, if ejabberd or MongooseIM has set this password to ban somebody; else NULL. */
const char *mk_suspension_in_password(const char *password);
/* Removes from <user/> what tells of a suspension, and then replaces *reason, which is for mk_free. */
void mk_suspension_take(struct mk_elem *user, char **reason);

/* ---- an account -------------------------------------------------------------------------- */

/* The id that was made last, and the first one of its time. */
struct mk_last_uid { int64_t first, uid; };

struct mk_portable {
	/* export */
	struct mk_buf *out;
	const char *ns[8];             /* namespaces of what is open            */
	const char *name[8];
	unsigned open;
	struct mk_arena *arena;        /* of those                              */
	bool (*flush)(struct mk_portable *p);
	void *state;                   /* mk_portable_state                     */
	struct mk_elem *into;          /* for a comparison: gets what is put, in the place of out */
	/* import */
	const struct mk_jid *user;
	uint32_t took, lefts;          /* counted when the call has succeeded   */
	struct { const char *why; uint32_t n; } left[24];
	bool is_trial, is_new, is_sync;
	void (*differs)(struct mk_portable *p, const char *item, bool is_missing);
	struct comparison *comparison; /* in read, with the part that reads     */
	const struct mk_portable_svc *part;
	struct mk_last_uid *last;      /* of the account                        */
};

/* Counts what a call of a plugin has said. */
void mk_parts_count(const struct mk_portable *p, const char *what, struct mk_tally *t);
/* The same with another word for what it took. */
void mk_parts_count_as(const struct mk_portable *p, const char *what, const char *result, struct mk_tally *t);

#endif
