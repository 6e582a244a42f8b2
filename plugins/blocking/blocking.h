/*
 * blocking/blocking.h - what the plugin's files share
 *
 * document.c   a user's lists as an element
 * rules.c      the same, compiled for matching
 * memory.c     lists in storage, and in memory at the account's home
 * owners.c     which accounts may have lists, without asking storage
 * guard.c      blocks stanzas, and answers their senders
 * change.c     a change of the lists, and who is told
 * reconcile.c  changes that another node of the cluster has made
 * privacy.c    privacy lists (XEP-0016)
 * report.c     reports of abuse (XEP-0377)
 * reported.c   the message that a report names
 * portable.c   lists that come from another server, or go there (XEP-0227)
 * blocking.c   the block list (XEP-0191), and the plugin
 */
#ifndef BLOCKING_H
#define BLOCKING_H

#include "document.h"
#include "rules.h"

struct blocking_conf { bool privacy_lists; int64_t max_items, max_reports, keep_reports; };

enum blocking_metric { STOPPED_IN, STOPPED_OUT, LOADS, CHANGES, REPORTS };

/* ---- memory.c ------------------------------------------------------------------------- */

extern const struct mk_table blocking_table;
extern const struct mk_quota blocking_quota;

int memory_load(struct mk_module *m);
int memory_start(struct mk_inst *i);
int removal_start(struct mk_inst *i);  /* removal.c                             */
/* false: not in memory, or out of date. *out NULL: the account has no lists. At its home; e may be
 * NULL. */
bool memory_find(const struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *account,
	const struct lists **out);
/* The same, also if it is out of date. */
const struct lists *memory_last(const struct mk_entity *e);
/* In a cluster: whether memory_last is known, also if it is NULL. */
bool memory_has_last(const struct mk_entity *e);
/* The same as memory_last for an account that may be offline. NULL: memory has no lists of it. */
const struct lists *memory_stale(const struct mk_inst *i, const struct mk_entity *e,
	const struct mk_jid *account);
/* Take a mark before reading lists, and pass it to memory_put, which does not cache them if they have
 * changed since. memory_put clears *l if it takes the lists, as it always does for an account with a
 * session. */
uint64_t memory_mark(const struct mk_inst *i, const struct mk_jid *account);
void memory_put(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *account,
	struct lists **l, uint64_t mark);
/* After a failed change of an account that had no lists. memory_had_none says so until they are read
 * again. */
void memory_change_failed(struct mk_entity *e);
bool memory_had_none(const struct mk_entity *e);

/* In a job: the lists as an element of the job's arena, and the version of their row. They are written
 * as text; n 0: there are none any more. */
enum mk_store_status document_read(struct mk_store *st, const struct mk_jid *account,
	struct mk_elem **out, uint64_t *version_out);
enum mk_store_status document_write(struct mk_store *st, const struct mk_jid *account,
	struct mk_str text, uint64_t version);
/* Gives l, which may be NULL, the contacts if it needs them. 0, or -MK_E... */
int lists_read_contacts(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct lists *l);
/* The lists of a document, with the contacts if they need them. 0, or -MK_E... */
int lists_make(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	const struct mk_elem *d, struct lists **out);
int lists_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *account,
	struct lists **out);

/* ---- owners.c ------------------------------------------------------------------------- */

int  owners_start(struct mk_inst *i);
void owners_stop(struct mk_inst *i);
/* The table is scanned again soon. Any thread, like those below. */
void owners_rescan(void);
void owners_add(const struct mk_jid *account);
/* The account may have got its first list: the other nodes learn that in about a minute. */
void owners_announce(struct mk_inst *i, const struct mk_jid *account);
/* Whether the account certainly has no lists. On workers and in jobs. */
bool owners_exclude(const struct mk_jid *account);
bool owners_may_have(const struct mk_jid *account);

/* ---- guard.c -------------------------------------------------------------------------- */

int guard_load(struct mk_module *m);
int guard_start(struct mk_inst *i);
/* The name of the active list of a session (XEP-0016 2.4), or NULL. */
const char *active_of(const struct mk_session *s);
void active_set(struct mk_session *s, const char *name);
/* Whether s has asked for privacy lists. */
bool active_is_used(const struct mk_session *s);

/* ---- change.c -------------------------------------------------------------------------- */

struct change {
	struct mk_arena *arena;        /* holds it                              */
	struct mk_jid *account;        /* bare; ref                             */
	/* Changes d, which ends with the job. 0, or enum mk_stanza_error. May run again. */
	uint16_t (*edit)(struct change *c, struct mk_elem *d);
	const struct mk_elem *request; /* copy of the payload                   */
	const char *const *jid;        /* of a block command                    */
	uint32_t jids_n;
	/* About the user's other sessions: whether any uses the default list, and the names of their
	 * active lists. */
	bool is_default_used;
	const char *const *active;
	uint32_t active_n;
	bool had_none;                 /* memory knew that there were no lists  */
	/* The result. */
	int refused_reports;           /* negative: storage failed              */
	uint16_t error;
	const char *error_text;        /* or NULL                               */
	uint64_t mark;
	struct lists *before, *after;
	struct mk_elem *block, *unblock;       /* to be pushed, or NULL         */
	const char *list;              /* that has changed, or NULL             */
};

/* For a request that changes the lists; fill in edit and what it needs. */
struct change *change_new(struct mk_iq_req *r);
void change_free(struct change **c);
enum mk_verdict change_run(struct mk_inst *i, struct mk_iq_req *r, struct change *c);
/* Adds to *push, which is made in a if needed, the addresses that `blocks` blocks and `other` does not. */
void change_add_difference(struct mk_arena *a, const struct lists *blocks, const struct lists *other,
	const char *name, struct mk_elem **push);
/* Pushes payload, unless it is NULL, to all sessions of e, or only to those that use privacy lists. */
void change_push(const struct mk_entity *e, const struct mk_elem *payload, bool is_for_all);
/* Sends the presence updates that follow from a change of the list in force for s alone. */
void change_tell_presence(struct mk_inst *i, struct mk_session *s, const struct lists *before,
	const char *active_before, const struct lists *after, const char *active_after);

#define LISTS_MAX (256u << 10)         /* bytes of all lists of a user          */

/* ---- reconcile.c ----------------------------------------------------------------------- */

int reconcile_start(struct mk_inst *i);
/* Call it before memory_put, with lists that were read from storage. e and now may be NULL. */
void reconcile_tell(struct mk_inst *i, const struct mk_entity *e, const struct lists *now);

/* ---- privacy.c, report.c, portable.c ------------------------------------------------------------------ */

int privacy_start(struct mk_inst *i);
int portable_start(struct mk_inst *i);

extern const struct mk_table report_table;
extern const struct mk_command *const report_commands[];
/* Stores the reports among the items of a <block/>; in a job. Returns how many were beyond the user's
 * quota, or an error. */
int reports_keep(struct mk_inst *i, struct mk_store *st, const struct mk_jid *reporter,
	const struct mk_elem *block);
/* The request r has succeeded, so a message tells its sender of reports that were not stored. */
void reports_refuse(struct mk_inst *i, struct mk_iq_req *r);
int report_start(struct mk_inst *i);

/* ---- reported.c: in jobs ---------------------------------------------------------------- */

struct reported {
	struct mk_str archive;         /* the reporter's bare address, or a group's */
	int64_t id, edit;              /* 0: there is none                      */
	struct mk_jid *author;         /* ref; only from reported_find          */
};
/*
 * Finds the message that a <stanza-id/> names. That and `about` may be NULL. *out is zeroed after an error,
 * and if the archive is not one that we can read. -MK_ENOENT: the reporter can read no such message of
 * another person, or it is not by `about`.
 */
int reported_find(struct mk_store *st, const struct mk_jid *reporter, const struct mk_jid *about,
	const struct mk_elem *stanza_id, struct reported *out);
/* The JSON forms for n reports of one domain, which the caller frees; NULL for a message that is gone. */
int reported_read(struct mk_store *st, struct mk_str domain, const struct reported *v, uint32_t n,
	struct mk_json **out);

/* ---- regions.c ------------------------------------------------------------------------- */

/* In a job, which waits for that region: as mk_blocking_svc.check. */
int regions_check(struct mk_inst *i, struct mk_store *st, unsigned region, const struct mk_jid *account,
	const struct mk_jid *other, unsigned what);
int regions_start(struct mk_inst *i);

#endif
