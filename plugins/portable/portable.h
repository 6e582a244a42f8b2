/*
 * portable/portable.h - accounts as XML (XEP-0227), to another server and from one
 *
 * Both ways are streams: what is in memory is about as large as one account, or as the pieces of a large
 * one. Plugins have the parts of an account (meerkat/svc/portable.h); credentials are the core's.
 */
#ifndef MK_PORTABLE_PORTABLE_H
#define MK_PORTABLE_PORTABLE_H

#include <meerkat/buf.h>
#include <meerkat/pool.h>
#include <meerkat/svc/portable.h>

extern const struct mk_table baseline_table, marks_table, source_domain_table;
extern const struct mk_command csv_command, csv_text_command;

#define NOT_IMPORTED "left out: they are here already, and no import has made them; --update takes them over"

/* One line of the summary, such as how many contacts were stored, or left out, and why. */
typedef void portable_row_fn(void *arg, const char *what, uint64_t n, const char *result,
	const char *example);

/* The doubts that the operator has settled with --accept. That of UNREADABLE is the converter's. */
enum { ACCEPT_OTHER_SOURCE = 1, ACCEPT_OLDER_SOURCE = 2, ACCEPT_REMOVALS = 4, ACCEPT_EXPIRY = 8,
	ACCEPT_SAME_HOLDERS = 16, ACCEPT_NEW_HOLDERS = 32, ACCEPT_UNREADABLE = 64 };

struct portable_conf {
	struct mk_inst *inst;          /* its data is the pool that imports     */
	struct mk_cmd *cmd;
	const struct mk_jid *only;     /* an account or a domain; NULL: all     */
	bool is_trial;
	bool accounts_only;            /* an export without rooms, services and files */
	bool update;                   /* also import into existing accounts */
	bool sync;                     /* accounts that were imported get what has changed since */
	bool sends_marks;              /* the file is a socket to meerkat-convert (marks.c) */
	bool closes_gone;              /* with sync: what the source no longer has is closed */
	bool senders;                  /* only mk_portable_svc.add_senders is called */
	unsigned accepts;              /* ACCEPT_OTHER_SOURCE and the others    */
	const char *source;            /* replaces the NAME of MK_PORTABLE_SOURCE; or NULL */
	/* Not NULL: nothing is stored, and each difference between the document and what is here is told.
	 * item may be NULL. From any thread, one call at a time. */
	void (*differs)(void *arg, const struct mk_jid *user, const char *what, const char *item,
		const char *result);
	/* Called often, by the caller's thread: so many accounts were begun, and bytes read or written. */
	void (*progress)(void *arg, uint64_t accounts, uint64_t bytes);
	portable_row_fn *row;       /* at the end                            */
	void *arg;
};

/* Writes accounts to fd, from front to back. 0, or after a line in error -MK_ENOENT (there is no such account
 * or domain), -MK_EIO, -MK_ECLOSED (the command was cancelled). 1: the file can be imported, but the rows
 * name data that it lacks. In the command's job. */
int portable_export(struct mk_store *st, int fd, const struct portable_conf *c, struct mk_buf *error);

/*
 * Reads accounts from fd, which may be a pipe. An account appears when all that it had is stored.
 * So an interrupted import can be repeated: existing accounts are skipped. -MK_EINVAL: the document
 * is malformed or truncated; the accounts before that point were imported. -MK_EPERM: check.c has refused
 * the source. Other errors as above.
 */
int portable_import(struct mk_store *st, int fd, const struct portable_conf *c, struct mk_buf *error);

#endif
