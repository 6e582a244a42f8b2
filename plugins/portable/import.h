/*
 * portable/import.h - what the files of an import share
 */
#ifndef MK_PORTABLE_IMPORT_H
#define MK_PORTABLE_IMPORT_H

#include "baseline.h"
#include "census.h"
#include "inner.h"

#define ACCOUNTS 4000                  /* made at a time                        */

#define IMPORT_CONFLICT "left out: they were changed here and at the source; 'import verify' names them"
#define IMPORT_GONE     "left as they are: they are gone at the source; 'import verify' names them"
#define IMPORT_GONE_SUSPENSION "the server that it was imported from no longer has it"

#define IMPORT_FEW 10                  /* so many may be gone, whatever their share */
static inline bool import_are_many(uint64_t gone, uint64_t all)
{
	return gone > IMPORT_FEW && gone > all / 2;
}

/* The addresses that a document has (gone.c). */
struct seen { struct mk_buf hashes; uint64_t last_host; struct domains domains; };

enum state { NOT_ASKED, IS_NEW, IS_HERE, IS_REFUSED };

/* What the source says of a name's holder: digests of MK_PORTABLE_CREATED and the others, or 0. */
struct holder {
	uint64_t created, archive;
	uint64_t domain;               /* CREATED of its <domain/>              */
	int64_t oldest_ms, newest_ms, oldest_of_all_ms;        /* -1: the source does not tell */
	bool is_revision;              /* created is of MK_PORTABLE_REVISION    */
};

/* Also a room or a service. */
struct account {
	struct mk_jid *user;
	struct mk_arena *arena;        /* of start tags; may hold a password    */
	const char *password;          /* or NULL                               */
	struct mk_jid *domain;         /* whose plugins have its parts          */
	bool is_claimed;               /* by a plugin: it is a room or a service */
	struct mk_elem *room;          /* what that plugin makes the room from  */
	struct mk_elem *outsiders;     /* to remove from a room once it has its new members; or NULL */
	uint8_t keys[MK_SCRAM_KEYS_MAX];
	size_t keys_n;
	bool is_at_work;               /* under the lock: a piece of it         */
	bool must_exist;               /* MK_PORTABLE_EXISTING                  */
	bool has_name_as_password;     /* which was not taken                   */
	bool is_service;               /* it is never made                      */
	bool has_secret;               /* in its arena                          */
	bool is_absent;                /* additions that the document no longer has at all */
	bool is_cut;                   /* the document ended within it: nobody knows what it had */
	bool is_damaged;               /* at the source, which may have more of it */
	struct holder holder;
	struct census census;          /* of its pieces so far                  */
	/* of the thread that has a piece of it */
	enum state state;
	char *suspended;               /* why, which may be ""; NULL: it is not */
	struct last_uid last;
	const struct mk_portable_svc *end[32];
	uint32_t ends;
	struct comparison *comparison; /* until its last piece                  */
	struct baseline baseline;   /* from then on                          */
	bool has_new_baseline;         /* which is still to be written          */
	bool has_other_password;       /* than the account that is here         */
	/* Of its archive. The document has only the rows behind `after`, unless that is 0. */
	struct { const char *source; int64_t after, at; bool is_refused; } mark;
	const char *digest;            /* of all else that the source has; or NULL */
	uint64_t local_digest;         /* 0: it is not known to equal the source */
	bool is_finished;              /* all its pieces are stored or compared */
	bool may_differ;               /* from the source, after this run       */
	bool has_note, is_made;        /* mk_import_note                        */
	mk_usec noted;
	bool has_changes;              /* with --sync                           */
};

struct importing {
	const struct portable_conf *c;
	struct mk_store *st;
	struct mk_buf *error;
	struct mk_document *doc;
	struct tally tally;
	struct mk_jid *domain;         /* whose accounts come                   */
	struct account *account[ACCOUNTS];
	uint32_t n;
	uint64_t begun;                /* accounts and rooms                    */
	uint64_t flushed;              /* mk_document_used at the last flush    */
	_Atomic bool cannot_note;      /* storage has failed in release_accounts */
	struct source source;
	bool has_named_source;         /* so the document has all that the source has */
	char *lacks, *unread;          /* MK_PORTABLE_LACKS and UNREAD, or NULL */
	int64_t oldest_of_all_ms;      /* of the root, or -1                    */
	struct seen seen;
	struct domains listed;         /* with a <domain/> or accounts in the document */
	struct domains tenants;        /* a named source's dynamic domains, with their holder.domain */
	struct domains disabled;       /* at the source and here                */
	struct domains skipped;        /* moved ones, and disabled ones that were not asked for */
	struct domains planned;        /* a trial has not added them            */
	pthread_mutex_t lock;
	pthread_cond_t done;
	unsigned at_work;              /* pieces                                */
	_Atomic int failed;            /* of one of them                        */
	char why[256];
};

/* A call of plugins for an account. */
struct storing {
	struct importing *x;
	struct account *a;
	struct mk_store *st;
	const struct mk_elem *e;       /* NULL: the end of the account          */
	bool is_taken;
	int result;
};

/* ---- import.c ------------------------------------------------------------------------------- */

bool import_takes(const struct mk_portable_svc *s, const struct mk_elem *e, uint32_t *cut_out);
/* Whether this plugin stores what it takes of a. */
bool import_owns(const struct account *a, const struct mk_inst *i, const struct mk_portable_svc *s);
/* The domain of the plugin that claims j, as a reference; NULL if none does. */
struct mk_jid *import_claim_domain(const struct mk_jid *j);
/* Whether only part of the document is wanted, and the address, which is of domain d, lies outside it. */
bool import_is_passed_over(const struct importing *x, const struct mk_jid *address, const struct mk_jid *d);
/* Whether to make attempt k, when the one before gave r; it waits before a repetition. */
bool import_retries(int r, int k);
/* Treats the additions to an account, or a service, as if the document had them without content. */
int import_absent(struct importing *x, const struct mk_jid *user, const struct mk_jid *domain);
/* Waits until the pending accounts' data is stored, and then creates them. */
int import_settle(struct importing *x);
/* Whether the document has only a part of it, and does not make it. */
static inline bool import_is_addition(const struct account *a) { return a->must_exist || a->is_service; }
/* Whether --sync or `import verify` compares it with what is here. */
static inline bool import_compares(const struct importing *x, const struct account *a)
{
	return a->state == IS_HERE && (x->c->sync || x->c->differs != NULL);
}
static inline const char *import_kind(const struct account *a)
{
	return a->is_service ? "services" : a->is_claimed ? "rooms" : "accounts";
}

/* ---- source.c ------------------------------------------------------------------------------- */

/* From the document's root. */
void source_read(struct importing *x, const struct mk_elem *root);
/* Whether it is known, and no file that names no source. */
bool source_is_named(const struct source *s);
/* Whether the source has no table for the elements of this name or namespace. */
bool source_lacks(const struct importing *x, const char *word);
/* Whether MK_PORTABLE_UNREAD has this word. */
bool source_has_lost(const struct importing *x, const char *word);
/* Which section of a's baseline tells what this source had at the last import; SIZE_MAX: none. */
size_t source_find_section(const struct importing *x, const struct account *a, const struct baseline *b);

/* ---- check.c -------------------------------------------------------------------------------- */

/* Before anything is changed. has_survey: it is the current element. 0, or an error. */
int check_source(struct importing *x, bool has_survey);

/* ---- limits.c ------------------------------------------------------------------------------- */

/* Before s reads t->e, from which it may remove messages. *expired_out: how many new ones are older than the
 * retention. 0, or a failure of storage. */
int limits_prepare(struct mk_inst *i, const struct mk_portable_svc *s, struct storing *t,
	uint32_t *expired_out);

/* ---- compare.c; those that return a number: 0, or a failure of storage ---------------------------- */

/* Where an item is, or was at the last import: BASE at this source, OTHER at another one, UNKNOWN at one that
 * was not recorded. */
enum side { BASE, OTHER, UNKNOWN, HERE, SOURCE, HERE_AGAIN, SIDES };
/* These keys of the baseline are stored, and are no items. The digests of the first two are times. */
enum { FIRST_MESSAGE = 1, LAST_MESSAGE = 2, SUSPENSION = 3 };
/* The digests of a key, by side. That of SOURCE goes into the next baseline. */
uint64_t *compare_digests(const struct account *a, uint64_t key);

/* 1 if an import has made an account or room of this name, else 0. */
int compare_has_baseline(struct storing *t);
/* Counts an account or room that is here and stays as it is, and says if it lacks the source's data. */
int compare_pass_over(struct storing *t);
/* When its state is known. --sync refuses an account that no import has made. */
int compare_begin(struct storing *t);
/* Removes from the children of all what is not to be stored. A failure is in t->result. */
void compare_elements(struct storing *t, struct mk_elem *all);
/* The source has an archived message of this time. The baseline keeps the first and the last one. */
void compare_note_time(const struct account *a, int64_t wall_ms);
/* The document lacks the older messages, so the times of the last import still count. */
void compare_keep_times(const struct account *a);
/* Whether the time lies between those of the last import. */
bool compare_had_time(const struct account *a, int64_t wall_ms);
/* After the last piece is compared, and before it is stored, so that its items find room. */
void compare_remove_gone(struct storing *t);
/* For mk_portable_displaced. */
void compare_displaced(struct mk_portable *p, struct mk_elem *e, const char *why);
/* Behind its last piece. */
int compare_end(struct storing *t);
/* Writes the baseline, when all that it tells of is stored. */
int compare_remember(struct mk_store *st, struct account *a);
void compare_free(struct comparison **c);
/* A row of `import verify`. */
void compare_report(struct importing *x, const struct mk_jid *user, const char *what, const char *item,
	const char *result);

/* ---- marks.c; those that return a number: 0, or a failure of storage ------------------------------ */

/* Before the document is read from fd. */
int marks_send(struct importing *x, int fd);
/* Whether e, which lasts as long as a, is its mark or its digest. */
bool marks_read(struct account *a, const struct mk_elem *e);
/* No plugin has stored t->e. If that is an archive, it gets no mark. */
void marks_refuse(const struct storing *t);
/* When all else of the pending accounts is stored: sets their local_digest. */
void marks_digest_pending(struct importing *x);
/* When the archive's rows are durable, and its owner is made. */
bool marks_are_due(const struct importing *x, const struct account *a);
int marks_remember(struct importing *x, struct mk_store *st, struct account *a);

/* ---- local.c -------------------------------------------------------------------------------- */

struct local_digest {
	struct mk_jid *address;
	bool is_room;
	bool has_keys;                 /* in the table of the internal credential source */
	uint64_t sum, pending;
};
/* Fills in the digests of n accounts and rooms of a domain. False if they can't be had. */
bool local_digests(const struct importing *x, const struct mk_jid *domain, struct local_digest *all,
	size_t n);

/* ---- holder.c ------------------------------------------------------------------------------- */

/* Stored keys of the baseline. NEWEST is the time of the newest message that the source has ever had. */
enum { HOLDER_CREATED = 8, HOLDER_ARCHIVE, HOLDER_NEWEST, HOLDER_DOUBT, HOLDER_DOMAIN };
/* Those of its census at the last import. The keys behind CENSUS_VERSION have the versions before that one,
 * from the newest to the oldest. */
enum { CENSUS_NEWEST = HOLDER_DOMAIN + 1, CENSUS_FIRST, CENSUS_ACTIVE = CENSUS_FIRST + CENSUS_KINDS };
enum { CENSUS_VERSION = CENSUS_ACTIVE + 1, CENSUS_LAST = CENSUS_VERSION + 8 };

/* A value that a running source never has again once it has replaced it, or 0. A new password has a new
 * salt, even if it is a former one. */
static inline uint64_t holder_version(const struct holder *h, int64_t keys)
{
	return keys != 0 ? (uint64_t)keys : h->created;
}

/* tag may be NULL, for a name that the document lacks. */
void holder_read(const struct importing *x, struct holder *h, const struct mk_elem *tag);
/* Whether retention at the source can explain that a message of this time is gone. */
bool holder_may_have_expired(int64_t oldest_of_all_ms, int64_t message_ms);
void holder_read_domain(struct importing *x, const struct mk_jid *domain, const struct mk_elem *tag);
/* After compare_begin. 1: the name has a new holder, and all of the former one is set aside; begin again. 0,
 * or a failure of storage. It may refuse the account. */
int holder_check(struct storing *t);
/* Before the account is looked up. 1 if a sync must not bring it back, 0, or a failure of storage. */
int holder_was_removed(struct storing *t);
/* Behind the last piece: notes its census for the baseline. */
void holder_note_census(const struct importing *x, struct account *a);

/* ---- closing.c; those that return a number: 0, or an error ---------------------------------- */

/* Files that name no source may be from anywhere. */
static inline bool closing_knows_source(const struct importing *x)
{
	return x->has_named_source || x->c->source != NULL;
}
/* The document has the <domain/>, which exists here. Enables it if --close-gone has disabled it. 1: it
 * has moved, so the source's data is out of date. */
int closing_read_domain(struct importing *x, const struct mk_jid *domain);
/* After the whole document: names or closes the domains that are gone. An error has a line in x->error. */
int closing_domains(struct importing *x);
/* Closes an account or a room, or without --close-gone suspends an account. gone, all: how many of that kind
 * the domain has lost, and has imported. */
int closing_address(struct importing *x, const struct mk_jid *domain, const char *name, uint64_t gone,
	uint64_t all);
/* 1 if only this source has brought the account or room. */
int closing_is_own(struct importing *x, const struct mk_jid *domain, const struct mk_jid *address);
/* 1 if people are in the room, or it has a message that no import has brought. */
int room_is_used(struct mk_store *st, const struct mk_jid *domain, const struct mk_jid *room);

/* ---- login.c -------------------------------------------------------------------------------- */

void key_digests(struct mk_str keys, struct key_digests *out);
/* For an account that is here, before and after its keys are replaced. If they are of another password, its
 * logins end. 0 or -MK_EAGAIN. */
int import_before_password(struct mk_store *st, const struct importing *x, struct account *a);
int import_after_password(struct mk_store *st, const struct importing *x, const struct account *a);
/* Likewise for a plain password, which it also sets. Errors as of mk_account_set_password. */
int import_replace_password(struct mk_store *st, const struct importing *x, struct account *a);
/* For every import. With --sync, it drops the account's password and suspension unless they are to be
 * stored, and ends a suspension that the source has ended. */
int compare_login(struct storing *t, const struct baseline *base);

/* ---- tenants.c; those that return a number: 0, or an error with a line in x->error ------------ */

/* Imports the current element, a <domain/>. */
int tenant_read(struct importing *x);
/* The domain of l that is host, or is directly above it; or NULL. */
const struct mk_jid *tenant_of(const struct domains *l, const struct mk_jid *host);
/* For MK_PORTABLE_DISABLED. */
int tenant_read_disabled(struct importing *x, const struct mk_jid *domain);
/* A disabled domain has no plugins or credential sources, so it is enabled while its data is stored. */
int tenant_enable(struct importing *x, const struct mk_jid *domain, bool is_enabled);

/* ---- gone.c --------------------------------------------------------------------------------- */

void gone_note(struct seen *s, const struct account *a);
/* After the whole document: calls import_absent, and names the accounts and rooms that are gone. */
int gone_report(struct importing *x);
void gone_fini(struct seen *s);

#endif
